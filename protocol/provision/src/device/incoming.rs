//! Accepts gateway connections while the device's pairing window is open. They are handled one at a time and are
//! untrusted until the peer proves that it knows the pairing code.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use crypto::identity::SigningKey;
use host::{discovery, entropy::system_rng};
use protocol::{
    credential::{ClientKind, LoginKey},
    frame,
    handshake::Channel,
    id::ClientId,
    opcode::Opcode,
    pairing::{
        code::PairingCode,
        initiator::{AwaitPairReply, Candidate},
    },
    time::UnixMillis,
};
use tokio::{net::TcpListener, task::JoinSet};

use super::{Progress, Push, Shared};
use crate::{
    certificate::signing_request,
    failure::Failure,
    message::{Call, Identity, PROOF, Report, Request, Verdict, decode, encode},
    state::{Input, State},
    wire::{SealedWire, Wire, network_failure},
};

/// Maximum number of connections that have not yet sent their first message.
const MAX_PENDING_CONNECTIONS: usize = 64;

/// Announces the device and accepts connections until the pairing window for `code` closes.
pub(super) async fn listen(shared: Arc<Shared>, listener: TcpListener, at: SocketAddr, code: PairingCode) {
    let _announced = discovery::announce_device(code.selector, at).inspect_err(|error| {
        tracing::warn!("cannot announce this device on the network, so scan its QR code instead of typing the pairing code: {error}");
    });
    let mut changes = shared.progress.subscribe();
    let is_closed = |progress: &Progress| progress.window.as_ref().is_none_or(|window| window.code != code);
    tokio::select! {
        biased;
        _ = changes.wait_for(is_closed) => {}
        () = accept_calls(&shared, listener) => {}
    }
}

async fn accept_calls(shared: &Shared, listener: TcpListener) {
    let mut callers = JoinSet::new();
    let mut second = tokio::time::interval(Duration::from_secs(1));
    loop {
        tokio::select! {
            _ = second.tick() => shared.expire(),
            Ok((stream, _)) = listener.accept(), if callers.len() < MAX_PENDING_CONNECTIONS => {
                callers.spawn(async move {
                    let mut wire = Wire::new(stream);
                    let call: Call = decode(&wire.body_of(Opcode::Provision).await.ok()?)?;
                    Some((wire, call))
                });
            }
            Some(caller) = callers.join_next() => {
                if let Ok(Some((wire, call))) = caller {
                    Box::pin(handle_call(shared, wire, &call)).await;
                }
            }
        }
    }
}

async fn handle_call(shared: &Shared, mut wire: Wire, call: &Call) {
    let taken = shared.change(|Progress { machine, window, .. }| {
        let window = window.as_mut().filter(|_| machine.allows(Input::Call)).ok_or(Failure::CodeInvalid)?;
        window.consume_attempt(call, shared.clock.now().mono)?;
        machine.take(Input::Call).map_err(network_failure)
    });
    if let Err(failure) = taken {
        // Ignore send errors: the caller may already have disconnected.
        wire.send(&frame::encode(Opcode::Provision, &encode(&failure))).await.ok();
        return;
    }
    let outcome = run_exchange(shared, wire).await;
    shared.progress.send_modify(|progress| {
        let Some(window) = &mut progress.window else { return };
        // Refund the attempt if the gateway knew the code but declined the device.
        window.attempts_left += u8::from(outcome == Ok(CallOutcome::Refused));
        let was_last = progress.window.take_if(|window| window.attempts_left == 0).is_some();
        match outcome {
            Ok(CallOutcome::Tested) => {}
            Err(failure) if was_last => progress.fail(failure),
            Ok(CallOutcome::Refused) | Err(_) => drop(progress.machine.take(Input::Miss)),
        }
    });
}

#[derive(PartialEq)]
enum CallOutcome {
    /// The gateway proved that it knows the code, then declined the device.
    Refused,
    /// The device's program reported the result of its connection test.
    Tested,
}

async fn run_exchange(shared: &Shared, mut wire: Wire) -> Result<CallOutcome, Failure> {
    let (identity, code, key, opened, latest) = {
        let progress = shared.progress.borrow();
        let window = progress.window.as_ref().ok_or(Failure::CodeExpired)?;
        let latest = progress.standing.as_ref().map_or(UnixMillis(0), |standing| standing.timestamp);
        (progress.identity.clone(), window.code, copy(&window.key), window.opened.mono, latest)
    };
    let (pairing, start) =
        AwaitPairReply::start(candidate(&identity, &key)?, code, Channel::Plain, &mut system_rng());
    wire.send(&frame::encode(Opcode::PairStart, &start)).await?;
    let reply = wire.body_of(Opcode::PairReply).await?;
    let (pairing, enrol) = pairing.handle_reply(&reply, &mut system_rng()).map_err(network_failure)?;
    wire.send(&frame::encode(Opcode::PairEnrol, &enrol)).await?;

    let mut wire = SealedWire { wire, channel: pairing.channel() };
    let request = Request {
        identity: identity.clone(),
        age_ms: shared.clock.now().mono.0.saturating_sub(opened.0),
        latest,
        signing_request: signing_request(&key)?,
        proof: key.sign(PROOF, &[wire.channel.transcript()]).to_bytes().to_vec(),
    };
    wire.send(&request).await?;
    let Verdict::Configure(grant, signed) = wire.next().await? else { return Ok(CallOutcome::Refused) };

    shared.change(|progress| progress.machine.take(Input::Accept)).map_err(network_failure)?;
    let check = || {
        let granted = pairing.handle_grant(&grant).map_err(|_| Failure::Configuration)?;
        if !matches_typed_id(identity.id.as_ref(), &granted.identity.id)
            || !matches_typed_id(shared.doctor.as_ref(), &granted.gateway.doctor)
        {
            return Err(Failure::Configuration);
        }
        let configuration = signed.verify(&granted, &key.verifying_key(), latest, shared.clock.now().wall)?;
        Ok(Push { granted, configuration, key })
    };
    let checked = check();
    wire.send(&checked.as_ref().map(drop)).await?;
    let push = checked?;
    let Verdict::Apply = wire.next().await? else { return Ok(CallOutcome::Refused) };

    shared.change(|progress| progress.machine.take(Input::Apply)).map_err(network_failure)?;
    if shared.pushes.send(push).await.is_err() {
        shared.progress.send_modify(|progress| progress.fail(Failure::Configuration));
    }
    let mut changes = shared.progress.subscribe();
    let tested = changes.wait_for(|progress| progress.machine.state() != State::Validating);
    let failure = tested
        .await
        .ok()
        .and_then(|progress| progress.failure.filter(|_| progress.machine.state() == State::Error));
    if let Some(failure) = failure {
        // If this failure report is lost, the gateway times out.
        wire.send(&Report::Err(failure)).await.ok();
    }
    Ok(CallOutcome::Tested)
}

fn candidate(identity: &Identity, key: &SigningKey) -> Result<Candidate, Failure> {
    Ok(match &identity.id {
        Some(id @ ClientId::Wearable(_)) => Candidate {
            kind: ClientKind::Wearable,
            wanted: Some(id.clone()),
            name: Some(identity.serial.clone()),
            login: LoginKey::Ed25519(copy(key)),
            receipts: None,
        },
        // Let the gateway supply the patient ID, because the one that the user typed may differ in case.
        _ => Candidate {
            kind: ClientKind::Patient,
            wanted: None,
            name: None,
            login: LoginKey::generate(ClientKind::Patient, &mut system_rng())
                .map_err(|_| Failure::Configuration)?,
            receipts: Some(SigningKey::generate(&mut system_rng())),
        },
    })
}

/// Whether `id` matches the ID that the user typed, ignoring case. True if none was typed.
fn matches_typed_id<T: ToString>(typed: Option<&T>, id: &T) -> bool {
    typed.is_none_or(|typed| typed.to_string().eq_ignore_ascii_case(&id.to_string()))
}

fn copy(key: &SigningKey) -> SigningKey {
    SigningKey::from_secret(&key.to_secret())
}
