//! Golden tests of the wire format, which also serve as test vectors for third-party clients.
//!
//! `tests/golden/NN-NAME.hex` holds one frame per opcode. `tests/golden/session.json` holds complete exchanges with
//! every random value, frame, key and hash, and `suites.json` does the same for suites 3 and 4. Keys and hashes are
//! recomputed from the frames and random values with the formulas in `docs/reference/protocol.md`, independently of the code
//! under test.
//!
//! `BLESS=1 cargo test -p vitalward-protocol --test golden` rewrites the files; review the diff.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "test helpers may panic"
)]

mod common;
#[path = "golden/formulas.rs"]
mod formulas;
#[path = "golden/play.rs"]
mod play;
#[path = "golden/refused.rs"]
mod refused;
#[path = "golden/studio.rs"]
mod studio;

use std::{collections::BTreeMap, convert::Infallible, fs, path::PathBuf, sync::Arc, time::Duration};

use common::*;
use crypto::{
    AeadKey, Prk, Secret, elgamal, exchange, framed, identity::SigningKey, ml_kem, pake::Pake, purpose,
    sha256,
};
use rand_chacha::{
    ChaCha20Rng,
    rand_core::{Rng, SeedableRng, TryCryptoRng, TryRng},
};
use serde_json::{Value, json};
use vitalward_protocol::{
    VERSION,
    ability::Abilities,
    alert::{Audience, Draft, NoReceipt, Priority, Receipt, Stage},
    cadence::{Cadence, Interval, Settings},
    consult,
    credential::{ClientIdentity, ClientKind, GatewayIdentity, LoginKey, PinnedClient, PinnedGateway, Suite},
    endpoint::{
        client::{ClientEndpoint, Event},
        gateway::{self, GatewayEndpoint, Next, Work},
        pairing::PairingEndpoint,
    },
    error::Fault,
    firmware::{Firmware, FirmwareChunk, FirmwareOffer, FirmwareRequest, FirmwareStatus, UpdateState},
    frame::{FrameReader, HEADER_LEN, MAX_BODY_BEFORE_LOGIN},
    group::GroupOwner,
    handshake::{
        Channel, ClientOptions,
        responder::Login,
        resume::{ResumeRecord, TOKEN_LIFETIME, Ticket, token_hash},
    },
    help::{Help, HelpStage, HelpState},
    id::MessageId,
    id::{AlertId, ClientId, GatewayId, KeyId, PatientId, Seq, SessionId},
    image::Refusal,
    incarnation::SignedIncarnation,
    keys::NextKeys,
    message::{DisconnectReason, FromClient, FromGateway, Instruction},
    opcode::Opcode,
    pairing::{
        code::PairingCode,
        initiator::{Candidate, Granted},
        network::NetworkCredentials,
    },
    patient_info::{Names, OwnVitals},
    status::{Battery, DeviceStatus, LinkQuality},
    time::{ClockFlag, Monotonic, Now, UnixMillis},
    waveform::{Signal, WaveformRequest},
};

use self::{formulas::*, play::*, studio::*};

const START: Now = Now { wall: UnixMillis(1_790_000_000_000), mono: Monotonic(0) };
const EXPORTER: [u8; 32] = [0xe7; 32];
const TOLERANCE: Duration = Duration::from_secs(30);

fn folder() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/golden")
}

fn matches_golden(file: &str, text: &str) {
    let path = folder().join(file);
    if std::env::var_os("BLESS").is_some() {
        fs::write(&path, text).unwrap();
    }
    let golden = fs::read_to_string(&path).unwrap_or_default();
    assert!(golden == text, "{} differs; BLESS=1 rewrites it", path.display());
}

#[test]
fn session_vectors_match_golden_file() {
    let text = serde_json::to_string_pretty(&play().json).unwrap();
    matches_golden("session.json", &(text + "\n"));
}

#[test]
fn suite_3_and_4_vectors_match_golden_file() {
    let hybrid = [Suite::Hybrid, Suite::Wearable, Suite::Ascon];
    let scenes = [play_suite(Suite::Ascon, &[Suite::Ascon]), play_suite(Suite::Hybrid, &hybrid)].concat();
    let json = json!({ "protocol": VERSION, "now_ms": START.wall.0, "scenes": scenes });
    matches_golden("suites.json", &(serde_json::to_string_pretty(&json).unwrap() + "\n"));
}

#[test]
fn every_opcode_has_a_golden_frame() {
    let recording = play();
    for opcode in Opcode::ALL {
        let number = *opcode as u8;
        let (frame, plaintext) =
            recording.frames.get(&number).unwrap_or_else(|| panic!("no {opcode:?} frame was recorded"));
        let mut text = format!("frame {}\n", hex::encode(frame));
        if let Some(plaintext) = plaintext {
            text.push_str(&format!("plain {}\n", hex::encode(plaintext)));
        }
        matches_golden(&format!("{number:02}-{opcode:?}.hex"), &text);
    }
}

#[test]
fn refusal_and_disconnect_codes_are_stable() {
    let since = UnixMillis(1);
    let clock = Fault::DeniedClock { client: since, gateway: UnixMillis(2), tolerance: TOLERANCE };
    let refusals = [
        (Fault::PeerVersion(9), "0001"),
        (Fault::PeerSuite, "01"),
        (Fault::DeniedOtherGateway, "02"),
        (Fault::DeniedUnknown, "03"),
        (clock, "040102b0ea01"),
        (Fault::DeniedToken, "05"),
        (Fault::DeniedCodeUnknown, "06"),
        (Fault::DeniedCodeWrong { tries_left: 2 }, "0702"),
        (Fault::DeniedCodeForAnother, "08"),
        (Fault::DeniedPairedElsewhere { since, last_seen: Some(since) }, "09010101"),
        (Fault::DeniedBusy, "0a"),
        (Fault::LocalStorage, "0b"),
        (Fault::PeerLimit("x"), "0c"),
        (Fault::DeniedNotPostQuantum, "0d"),
        (Fault::DeniedOldCopy { since }, "0e01"),
    ];
    for (fault, body) in refusals {
        assert_eq!(hex::encode(&error_frame(fault.clone())[HEADER_LEN..]), body, "{fault:?}");
    }
    let farewells = [
        DisconnectReason::EndedByDoctor,
        DisconnectReason::EndedByPatient,
        DisconnectReason::Shutdown,
        DisconnectReason::Displaced,
        DisconnectReason::Revoked,
        DisconnectReason::Spent,
    ];
    for (number, farewell) in farewells.into_iter().enumerate() {
        assert_eq!(postcard::to_allocvec(&farewell).unwrap(), [u8::try_from(number).unwrap()]);
    }
}
