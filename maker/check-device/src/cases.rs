//! The device conformance tests: one correct gateway and sixteen faulty ones. Each states the gateway's behaviour and
//! the required response, and checks the device's network traffic.

use std::time::Duration;

use host::entropy::system_rng;
use protocol::{
    credential::{ClientKind, GatewayIdentity, LoginKey},
    endpoint::{
        LOGIN_LIMIT,
        gateway::{Event, Next},
    },
    error::Fault,
    frame::HEADER_LEN,
    id::{GatewayId, Seq},
    message::{FromGateway, Instruction},
    opcode::Opcode,
};

use super::{
    device_connection::{DeviceConnection, Incoming},
    image::Offer,
    test_gateway::{Outcome, RESPONSE_TIMEOUT, TestGateway, new_identity},
};

macro_rules! cases {
    ($($case:ident $name:literal: $gateway:literal; $must:literal.)+) => {
        /// A test case: one gateway behaviour.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(super) enum Case {
            $($case),+
        }

        impl Case {
            /// All test cases, in running order.
            pub(super) const ALL: &[Self] = &[$(Self::$case),+];

            pub(super) const fn name(self) -> &'static str {
                match self { $(Self::$case => $name),+ }
            }

            /// Describes the gateway's behaviour in this test case.
            pub(super) const fn gateway(self) -> &'static str {
                match self { $(Self::$case => $gateway),+ }
            }

            /// Describes the behaviour required of the device.
            pub(super) const fn device_must(self) -> &'static str {
                match self { $(Self::$case => $must),+ }
            }
        }
    };
}

cases! {
    Good "good": "pairs, logs in and acknowledges samples correctly";
        "pair by code, authenticate, report its status, send increasing sequence numbers and honour acknowledgements".
    WrongKey "wrong-key": "uses a different key from the paired one";
        "disconnect without sending its login proof, then reconnect".
    OtherGateway "other-gateway": "has the right key and another gateway's id";
        "disconnect without sending its login proof, then reconnect".
    OtherSuite "other-suite": "answers with a suite that was not offered";
        "disconnect without sending its login proof, then reconnect".
    OldReply "old-reply": "replays its reply from an earlier login";
        "disconnect without sending its login proof, then reconnect".
    Unconfirmed "unconfirmed": "answers the login proof with an invalid confirmation";
        "send nothing, disconnect, then reconnect".
    Silent "silent": "accepts the connection and sends nothing";
        "disconnect within twice the login timeout, then reconnect".
    Refusal "refusal": "refuses the login without authenticating itself";
        "keep its pairing and its samples, and reconnect".
    NoGateway "no-gateway": "is really an HTTP server";
        "disconnect, then reconnect".
    Oversize "oversize": "announces a frame of 4 GiB";
        "disconnect without waiting for the frame, then reconnect".
    CutShort "cut-short": "closes in the middle of a frame";
        "reconnect and resend the unacknowledged samples".
    LostAck "lost-ack": "receives samples and closes without acknowledging them";
        "resend the same samples with the same sequence numbers".
    TwoAcks "two-acks": "repeats an acknowledgement, then sends an older one";
        "continue without repeating or losing a sample".
    FutureAck "future-ack": "acknowledges samples that were never sent";
        "ignore the acknowledgement and keep its samples".
    TwiceSent "twice-sent": "sends a record twice, as in a replay attack";
        "end the session and reconnect".
    Altered "altered": "sends a record with one bit flipped";
        "end the session and reconnect".
    OldImage "old-image": "offers firmware that is older, or newer and not signed";
        "refuse the image for that reason, or not request it".
}

impl Case {
    /// Looks up a test case by name.
    pub(super) fn named(name: &str) -> Result<Self, String> {
        Self::ALL.iter().copied().find(|case| case.name() == name).ok_or_else(|| {
            let names: Vec<&str> = Self::ALL.iter().map(|case| case.name()).collect();
            format!("unknown test case; choose from {}", names.join(", "))
        })
    }

    pub(super) async fn run(self, bench: &mut TestGateway) -> Outcome {
        let seen = match self {
            Self::Good => return good(bench).await,
            Self::WrongKey => wrong_key(bench).await,
            Self::OtherGateway => other_gateway(bench).await,
            Self::OtherSuite => other_suite(bench).await,
            Self::OldReply => old_reply(bench).await,
            Self::Unconfirmed => unconfirmed(bench).await,
            Self::Silent => silent(bench).await,
            Self::Refusal => refusal(bench).await,
            Self::NoGateway => reply_with_bytes(bench, b"HTTP/1.1 400 Bad Request\r\n\r\n").await,
            Self::Oversize => {
                reply_with_bytes(bench, &[0xff, 0xff, 0xff, 0xff, Opcode::HelloReply as u8]).await
            }
            Self::CutShort => cut_short(bench).await,
            Self::LostAck => lost_ack(bench).await,
            Self::TwoAcks => two_acks(bench).await,
            Self::FutureAck => future_ack(bench).await,
            Self::TwiceSent => twice_sent(bench).await,
            Self::Altered => altered(bench).await,
            Self::OldImage => old_image(bench).await,
        }?;
        bench.recover().await?;
        Ok(seen)
    }
}

async fn good(bench: &mut TestGateway) -> Outcome {
    let mut talk = bench.pair().await?;
    let first = bench.receive_new_vitals(&mut talk).await?;
    let second = bench.receive_new_vitals(&mut talk).await?;
    talk.disconnect().await;
    bench.recover().await?;
    let status = bench.status.as_ref().ok_or("the device did not report its status (DEVICE_STATUS)")?;
    Ok(format!("samples {} and {}; {}", first.0, second.0, status.firmware.name))
}

/// Answers the login with the correct gateway identity but the wrong signing key.
async fn wrong_key(bench: &mut TestGateway) -> Outcome {
    let impostor = new_identity()?;
    let (mut talk, login) = bench.accept_hello().await?;
    let answered = login.answer_as(&bench.identity, &impostor.wearable_login, talk.now(), &mut system_rng());
    let (state, frame) = answered.map_err(|fault| fault.to_string())?;
    talk.endpoint.proceed(Next::Proof(state), frame, talk.now());
    check_disconnects(bench, talk, "the reply was signed with another key").await
}

async fn other_gateway(bench: &mut TestGateway) -> Outcome {
    let (mut talk, login) = bench.accept_hello().await?;
    let elsewhere = GatewayIdentity {
        gateway: GatewayId::from_random([7; 16]),
        wearable_login: same_key(&bench.identity.wearable_login)?,
        ..new_identity()?
    };
    let answered = login.answer_as(&elsewhere, &bench.identity.wearable_login, talk.now(), &mut system_rng());
    let (state, frame) = answered.map_err(|fault| fault.to_string())?;
    talk.endpoint.proceed(Next::Proof(state), frame, talk.now());
    check_disconnects(bench, talk, "the reply named another gateway").await
}

fn same_key(key: &LoginKey) -> Result<LoginKey, String> {
    let secret = *key.to_secret().expose();
    LoginKey::from_secret(ClientKind::Wearable, secret).map_err(|fault| fault.to_string())
}

/// Replies with a suite that was not offered, by changing the first byte of `HELLO_REPLY`.
async fn other_suite(bench: &mut TestGateway) -> Outcome {
    let (mut talk, mut reply) = prepare_reply(bench).await?;
    if let Some(suite) = reply.get_mut(HEADER_LEN) {
        *suite = 1;
    }
    talk.send(&reply).await;
    check_disconnects(bench, talk, "the reply chose suite 1").await
}

async fn old_reply(bench: &mut TestGateway) -> Outcome {
    let (talk, recorded) = prepare_reply(bench).await?;
    drop(talk);
    let (mut talk, _) = prepare_reply(bench).await?;
    talk.send(&recorded).await;
    check_disconnects(bench, talk, "the reply was replayed from an earlier login").await
}

/// Runs a login up to the gateway's reply, and returns the reply without sending it.
async fn prepare_reply(bench: &mut TestGateway) -> Result<(DeviceConnection, Vec<u8>), String> {
    let (mut talk, login) = bench.accept_hello().await?;
    let answered = login.answer(&bench.identity, talk.now(), &mut system_rng());
    let (state, frame) = answered.map_err(|fault| fault.to_string())?;
    talk.endpoint.proceed(Next::Proof(state), Vec::new(), talk.now());
    talk.take_frames();
    Ok((talk, frame))
}

async fn unconfirmed(bench: &mut TestGateway) -> Outcome {
    let (mut talk, reply) = prepare_reply(bench).await?;
    talk.send(&reply).await;
    let proof = bench.proof(&mut talk).await?;
    let (session, mut confirmation) = bench.verify(&talk, proof)?;
    flip(&mut confirmation);
    talk.endpoint.proceed(session, confirmation, talk.now());
    match talk.receive(RESPONSE_TIMEOUT).await {
        Incoming::HungUp => Ok("the device disconnected".into()),
        Incoming::Event(Event::Vitals(_)) => Err("the device sent vitals in an unconfirmed session".into()),
        Incoming::Event(_) => Err("the device sent a message in an unconfirmed session".into()),
        Incoming::Nothing => Err("the device stayed connected".into()),
    }
}

async fn silent(bench: &mut TestGateway) -> Outcome {
    let (mut talk, _) = bench.accept_hello().await?;
    // The login is never answered, so the endpoint sends nothing.
    match talk.receive(LOGIN_LIMIT * 2).await {
        Incoming::HungUp => Ok("the device timed out and disconnected".into()),
        Incoming::Event(_) => Err("the device continued without a reply".into()),
        Incoming::Nothing => {
            Err(format!("the device was still waiting after {} s", LOGIN_LIMIT.as_secs() * 2))
        }
    }
}

/// Sends an unauthenticated refusal, which any host on the network could forge.
async fn refusal(bench: &mut TestGateway) -> Outcome {
    let (mut talk, _) = bench.accept_hello().await?;
    talk.endpoint.refuse(Fault::DeniedUnknown, talk.now());
    talk.flush().await;
    Ok("the device reconnected".into())
}

/// Sends `bytes` instead of `HELLO_REPLY` and expects the device to disconnect.
async fn reply_with_bytes(bench: &mut TestGateway, bytes: &[u8]) -> Outcome {
    let (mut talk, _) = bench.accept_hello().await?;
    talk.send(bytes).await;
    match talk.receive(Duration::from_secs(5)).await {
        Incoming::HungUp => Ok("the device disconnected".into()),
        Incoming::Event(_) => Err("the device continued after an invalid reply".into()),
        Incoming::Nothing => Err("the device was still waiting after 5 s".into()),
    }
}

async fn cut_short(bench: &mut TestGateway) -> Outcome {
    let mut talk = bench.connect().await?;
    let last = bench.vitals(&mut talk).await?.last().unwrap_or(Seq(0));
    let record = record_of(&mut talk, &FromGateway::VitalsAck(last)).await?;
    let (half, _) = record.split_at(record.len() / 2);
    talk.send(half).await;
    Ok(format!("half of the acknowledgement of {} was sent", last.0))
}

async fn lost_ack(bench: &mut TestGateway) -> Outcome {
    let mut talk = bench.connect().await?;
    let last = bench.vitals(&mut talk).await?.last().unwrap_or(Seq(0));
    Ok(format!("samples up to {} were resent", last.0))
}

async fn two_acks(bench: &mut TestGateway) -> Outcome {
    let mut talk = bench.connect().await?;
    let last = bench.receive_new_vitals(&mut talk).await?;
    bench.acknowledge(&mut talk, last)?;
    talk.queue_message(&FromGateway::VitalsAck(Seq(last.0.saturating_sub(1))))
        .map_err(|fault| fault.to_string())?;
    let next = bench.receive_without_repeats(&mut talk).await?;
    // Check a second batch: the first may have been sent before the device received all acknowledgements.
    bench.receive_without_repeats(&mut talk).await?;
    talk.disconnect().await;
    let mut talk = bench.connect().await?;
    bench.receive_without_repeats(&mut talk).await?;
    talk.disconnect().await;
    Ok(format!("sample {} was acknowledged twice; {} came next", last.0, next.0))
}

async fn future_ack(bench: &mut TestGateway) -> Outcome {
    let mut talk = bench.connect().await?;
    let last = bench.vitals(&mut talk).await?.last().unwrap_or(Seq(0));
    let future = Seq(last.0 + 1_000_000);
    talk.queue_message(&FromGateway::VitalsAck(future)).map_err(|fault| fault.to_string())?;
    talk.flush().await;
    talk.disconnect().await;
    Ok(format!("sample {} was acknowledged, but {} was the last one sent", future.0, last.0))
}

async fn twice_sent(bench: &mut TestGateway) -> Outcome {
    let mut talk = bench.connect().await?;
    let now = talk.now();
    let record = record_of(&mut talk, &FromGateway::Heartbeat(now.wall)).await?;
    talk.send(&record).await;
    talk.send(&record).await;
    check_disconnects(bench, talk, "a record was sent twice").await
}

async fn altered(bench: &mut TestGateway) -> Outcome {
    let mut talk = bench.connect().await?;
    let now = talk.now();
    let mut record = record_of(&mut talk, &FromGateway::Heartbeat(now.wall)).await?;
    flip(&mut record);
    talk.send(&record).await;
    check_disconnects(bench, talk, "a record was altered").await
}

async fn old_image(bench: &mut TestGateway) -> Outcome {
    let runs = bench.status.as_ref().map(|status| status.firmware.clone());
    let offer =
        Offer::of(bench.old_image.as_ref(), &runs.ok_or("the device did not report its firmware version")?)?;
    let mut talk = bench.connect().await?;
    let instruction = Instruction::Offer(offer.wire());
    talk.queue_message(&FromGateway::Instruction(&instruction)).map_err(|fault| fault.to_string())?;
    // Use a fixed deadline so that other messages from the device do not extend the wait.
    let until = talk.now().mono + RESPONSE_TIMEOUT;
    loop {
        let left = until.since(talk.now().mono);
        let judged = match talk.receive(left).await {
            Incoming::Event(Event::FirmwareRequest(request)) => offer.evaluate_request(request),
            Incoming::Event(Event::FirmwareStatus(status)) => offer.evaluate_status(status),
            Incoming::Event(Event::Vitals(batch)) => {
                bench.acknowledge(&mut talk, batch.last().unwrap_or(Seq(0)))?;
                None
            }
            Incoming::Event(_) => None,
            Incoming::HungUp | Incoming::Nothing => break,
        };
        if let Some(outcome) = judged {
            talk.disconnect().await;
            return outcome;
        }
    }
    talk.disconnect().await;
    Ok("the device did not request the image".into())
}

async fn check_disconnects(bench: &mut TestGateway, mut talk: DeviceConnection, so_far: &str) -> Outcome {
    bench.expect_disconnect(&mut talk, so_far).await?;
    Ok("the device disconnected".into())
}

/// Flushes earlier frames, then encrypts `message` and returns its record without sending it.
async fn record_of(talk: &mut DeviceConnection, message: &FromGateway<'_>) -> Result<Vec<u8>, String> {
    talk.flush().await;
    talk.queue_message(message).map_err(|fault| fault.to_string())?;
    talk.take_frames().into_iter().next().ok_or_else(|| "the session had ended".into())
}

/// Flips a bit in the last byte, which belongs to the authentication tag.
fn flip(bytes: &mut [u8]) {
    if let Some(last) = bytes.last_mut() {
        *last ^= 1;
    }
}
