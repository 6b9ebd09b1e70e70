//! Adds or removes a gateway's replica.

use std::sync::Arc;

use gateway_model::{
    actor::Actor,
    errors::ErrorCode,
    event::rfc3339,
    exit::{failed, usage},
    journal::{JournalEvent, ReplicaStep},
    text::superseded_warning,
    view::{ReplicaState, ReplicaView},
};
use gateway_store::partners::{Partner, Role};
use gateway_ward::Ward;
use host::{command_line::parse_address, exit::ExitError};
use protocol::pairing::code::PairingCode;
use tokio::task::spawn_blocking;

use crate::{
    PORT,
    message::{FromPrimary, LinkEnd},
    primary::{Primary, dial},
    wire,
    wire::{Authenticated, Wire},
};

/// Connects to a replica, either to pair by code or, using the shared secret, to notify it of its removal.
async fn contact_replica(
    ward: &Ward,
    address: &str,
    known: wire::SharedCredential,
    by_code: bool,
) -> Result<Authenticated, LinkEnd> {
    let doctor = ward.identity().doctor.clone();
    let socket = dial(address).await.map_err(|error| match LinkEnd::from(error) {
        LinkEnd::Trouble(why) => {
            LinkEnd::failure(format!("{why}; on the replica, run: gateway second follow --id {doctor}"))
        }
        ended => ended,
    })?;
    let visited = spawn_blocking(move || {
        let mut met = Wire::connect(socket, &doctor, &known, by_code)?;
        if !by_code {
            met.wire.send(&FromPrimary::Dismissed, &[])?;
        }
        met.wire.expect_done().map(|()| met)
    });
    visited.await.map_err(|error| LinkEnd::failure(error.to_string()))?
}

/// Notifies a replica of its removal. Returns whether it acknowledged.
async fn notify_removed(ward: &Ward, second: &Partner) -> bool {
    contact_replica(ward, &second.address, second.secret.expose().to_vec().into(), false).await.is_ok()
}

fn refuse_if_replaced(ward: &Ward) -> Result<(), ExitError> {
    let refusal =
        |since| ErrorCode::OldCopy.error(format!("not done: {}", superseded_warning(&rfc3339(since))));
    ward.failover().replaced_since().map(refusal).map_or(Ok(()), Err)
}

/// Pairs with the replica that displays `code`, replacing any existing replica.
///
/// # Errors
/// If the address or code is wrong, or another replica is in sync.
pub async fn add(
    ward: &Ward,
    primary: &Primary,
    address: &str,
    code: &str,
    by: &Actor,
) -> Result<Option<ReplicaView>, ExitError> {
    let address =
        parse_address(address).or_else(|why| parse_address(&format!("{address}:{PORT}")).or(Err(why)));
    let address = address.map_err(usage)?;
    let code = code.parse::<PairingCode>().map_err(gateway_model::errors::invalid_code_error)?;
    let _changing = primary.changing.lock().await;
    refuse_if_replaced(ward)?;
    if let Some(second) =
        ward.replica_view().filter(|it| it.state == ReplicaState::InStep && it.address != address)
    {
        let message = format!(
            "{} is already the replica and is in sync; remove it first: gateway second remove",
            second.address
        );
        return Err(ErrorCode::HasSecond.error(message));
    }
    let secret = match contact_replica(ward, &address, code.to_string().into_bytes().into(), true).await {
        Ok(Authenticated { secret: Some(secret), .. }) => secret,
        Err(LinkEnd::Trouble(why)) => {
            let message = format!("{address} was not added: {why}");
            return Err(ErrorCode::SecondRefused.error(message));
        }
        Ok(_) | Err(LinkEnd::HoldOn | LinkEnd::Lives(_)) => {
            return Err(usage(format!("{address} is a primary gateway, not a replica")));
        }
    };
    let step = ReplicaStep::Added { address: address.clone(), by: by.clone() };
    if let Some(before) = replace(ward, primary, Some(Arc::new(Partner { address, secret })), step).await? {
        // If the same server was paired again, it no longer accepts the old secret and ignores this removal.
        notify_removed(ward, &before).await;
    }
    Ok(ward.replica_view())
}

/// Removes the replica and returns whether it was notified. If there is none but this gateway has taken over from
/// another, stops listening for that superseded primary.
///
/// # Errors
/// If there is no replica, or the change cannot be stored.
pub async fn remove(ward: &Ward, primary: &Primary, by: &Actor) -> Result<bool, ExitError> {
    let _changing = primary.changing.lock().await;
    refuse_if_replaced(ward)?;
    if ward.replica_view().is_some() {
        let before = replace(ward, primary, None, ReplicaStep::Removed { by: by.clone() }).await?;
        return Ok(match before {
            Some(before) => notify_removed(ward, &before).await,
            None => false,
        });
    }
    let forgotten = ward.store().write(|ledger| {
        let was_there = ledger.partner(Role::Former)?.is_some();
        ledger.delete_partner(Role::Former).map(|()| was_there)
    });
    if !forgotten.await.map_err(failed)? {
        return Err(ErrorCode::NoSecond.error("this gateway has no replica"));
    }
    primary.former_is_forgotten.notify_one();
    Ok(true)
}

/// Replaces the stored replica pairing and returns the previous one. Replication stops first; otherwise the change
/// would be replicated and overwrite the old replica's shared secret.
async fn replace(
    ward: &Ward,
    primary: &Primary,
    next: Option<Arc<Partner>>,
    step: ReplicaStep,
) -> Result<Option<Arc<Partner>>, ExitError> {
    let (before, _turn) = primary.disconnect(ward).await;
    let (event, now) = (JournalEvent::Second { step }, ward.now().wall);
    let (kept, noted) = (next.clone(), event.clone());
    let written = ward.store().write(move |ledger| {
        match &kept {
            Some(second) => ledger.save_partner(Role::Second, second)?,
            None => ledger.delete_partner(Role::Second)?,
        }
        ledger.note(&noted, now)
    });
    if let Err(error) = written.await {
        primary.set_replica(ward, before);
        return Err(failed(error));
    }
    primary.set_replica(ward, next);
    ward.publish(event);
    Ok(before)
}
