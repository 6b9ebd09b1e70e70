//! Adds or removes a gateway's replica.

use std::sync::Arc;

use gateway_model::{
    actor::Actor,
    errors::ErrorCode,
    event::rfc3339,
    exit::{failed, usage},
    journal::{JournalEvent, SecondStep},
    text::replaced,
    view::{SecondState, SecondView},
};
use gateway_store::partners::{Partner, Role};
use gateway_ward::Ward;
use host::{command_line::parse_address, exit::Stop};
use protocol::pairing::code::PairingCode;
use tokio::task::spawn_blocking;

use crate::{
    PORT,
    message::{Ended, FromPrimary},
    primary::{Primary, dial},
    wire,
    wire::{Met, Wire},
};

/// Connects to a replica, either to pair by code or, using the shared secret, to notify it of its removal.
async fn visit(ward: &Ward, address: &str, known: wire::Known, by_code: bool) -> Result<Met, Ended> {
    let doctor = ward.identity().doctor.clone();
    let socket = dial(address).await.map_err(|error| match Ended::from(error) {
        Ended::Trouble(why) => {
            Ended::said(format!("{why}; on the replica, run: gateway second follow --id {doctor}"))
        }
        ended => ended,
    })?;
    let visited = spawn_blocking(move || {
        let mut met = Wire::call(socket, &doctor, &known, by_code)?;
        if !by_code {
            met.wire.send(&FromPrimary::Dismissed, &[])?;
        }
        met.wire.done().map(|()| met)
    });
    visited.await.map_err(|error| Ended::said(error.to_string()))?
}

/// Notifies a replica of its removal. Returns whether it acknowledged.
async fn dismiss(ward: &Ward, second: &Partner) -> bool {
    visit(ward, &second.address, second.secret.expose().to_vec().into(), false).await.is_ok()
}

fn refuse_if_replaced(ward: &Ward) -> Result<(), Stop> {
    let refusal = |since| ErrorCode::OldCopy.error(format!("not done: {}", replaced(&rfc3339(since))));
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
) -> Result<Option<SecondView>, Stop> {
    let address =
        parse_address(address).or_else(|why| parse_address(&format!("{address}:{PORT}")).or(Err(why)));
    let address = address.map_err(usage)?;
    let code = code.parse::<PairingCode>().map_err(gateway_model::errors::no_code)?;
    let _changing = primary.changing.lock().await;
    refuse_if_replaced(ward)?;
    if let Some(second) =
        ward.second_view().filter(|it| it.state == SecondState::InStep && it.address != address)
    {
        let said = format!(
            "{} is already the replica and is in sync; remove it first: gateway second remove",
            second.address
        );
        return Err(ErrorCode::HasSecond.error(said));
    }
    let secret = match visit(ward, &address, code.to_string().into_bytes().into(), true).await {
        Ok(Met { secret: Some(secret), .. }) => secret,
        Err(Ended::Trouble(why)) => {
            let said = format!("{address} was not added: {why}");
            return Err(ErrorCode::SecondRefused.error(said));
        }
        Ok(_) | Err(Ended::HoldOn | Ended::Lives(_)) => {
            return Err(usage(format!("{address} is a primary gateway, not a replica")));
        }
    };
    let step = SecondStep::Added { address: address.clone(), by: by.clone() };
    if let Some(before) = replace(ward, primary, Some(Arc::new(Partner { address, secret })), step).await? {
        // If the same server was paired again, it no longer accepts the old secret and ignores this removal.
        dismiss(ward, &before).await;
    }
    Ok(ward.second_view())
}

/// Removes the replica and returns whether it was notified. Without a replica, stops listening for the superseded
/// primary instead.
///
/// # Errors
/// If there is no replica, or the change cannot be stored.
pub async fn remove(ward: &Ward, primary: &Primary, by: &Actor) -> Result<bool, Stop> {
    let _changing = primary.changing.lock().await;
    refuse_if_replaced(ward)?;
    if ward.second_view().is_some() {
        let before = replace(ward, primary, None, SecondStep::Removed { by: by.clone() }).await?;
        return Ok(match before {
            Some(before) => dismiss(ward, &before).await,
            None => false,
        });
    }
    let forgotten = ward.store().write(|ledger| {
        let was_there = ledger.partner(Role::Former)?.is_some();
        ledger.forget_partner(Role::Former).map(|()| was_there)
    });
    if !forgotten.await.map_err(failed)? {
        return Err(ErrorCode::NoSecond.error("this gateway has no replica"));
    }
    primary.former_is_forgotten.notify_one();
    Ok(true)
}

/// Replaces the stored replica and returns the previous one. Replication stops first, because the old replica reads its
/// own secret from the row being changed.
async fn replace(
    ward: &Ward,
    primary: &Primary,
    next: Option<Arc<Partner>>,
    step: SecondStep,
) -> Result<Option<Arc<Partner>>, Stop> {
    let (before, _turn) = primary.hang_up(ward).await;
    let (happening, now) = (JournalEvent::Second { step }, ward.now().wall);
    let (kept, noted) = (next.clone(), happening.clone());
    let written = ward.store().write(move |ledger| {
        match &kept {
            Some(second) => ledger.keep_partner(Role::Second, second)?,
            None => ledger.forget_partner(Role::Second)?,
        }
        ledger.note(&noted, now)
    });
    if let Err(error) = written.await {
        primary.want(ward, before);
        return Err(failed(error));
    }
    primary.want(ward, next);
    ward.publish(happening);
    Ok(before)
}
