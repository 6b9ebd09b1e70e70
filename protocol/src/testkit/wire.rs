//! Every message codec by name, for fuzzers. This includes the codecs of encrypted parts, which unauthenticated input
//! cannot reach.

use alloc::vec::Vec;

use serde::{Serialize, de::DeserializeOwned};

use crate::{
    alert::{Claim, Content},
    cadence::Settings,
    codec, consult,
    error::Refusal,
    firmware::{FirmwareChunk, FirmwareOffer, FirmwareRequest, FirmwareStatus},
    group::{Header, WrappedKey},
    handshake::{
        ClientProof, GatewayProof, Hello, HelloReply,
        resume::{Resume, ResumeReply},
    },
    help::{Help, HelpState},
    id::Seq,
    message::{DisconnectReason, SessionToken},
    pairing::{Enrol, Grant, Reply, Signed, Start},
    patient_info::{Names, OwnVitals},
    status::DeviceStatus,
    time::UnixMillis,
    vitals::UnverifiedBatch,
    waveform::{Waveform, WaveformRequest},
};

/// Decodes the input as exactly one value and re-encodes it.
pub type Recode = fn(&[u8]) -> Option<Vec<u8>>;

/// The codecs of all wire messages, including the plaintexts of their encrypted parts.
pub const CODECS: &[(&str, Recode)] = &[
    ("HELLO", recode::<Hello>),
    ("HELLO_REPLY, clear part", recode::<HelloReply>),
    ("HELLO_REPLY, sealed part", recode::<GatewayProof>),
    ("KEY_VERIFICATION", recode::<ClientProof>),
    ("RESUME without its MAC", recode::<Resume>),
    ("RESUME_REPLY without its MAC", recode::<ResumeReply>),
    ("PAIR_START", recode::<Start>),
    ("PAIR_REPLY", recode::<Reply>),
    ("PAIR_ENROL, sealed part", recode::<Signed<Enrol>>),
    ("PAIR_GRANT, sealed part", recode::<Signed<Grant>>),
    ("SESSION_TOKEN", recode::<SessionToken>),
    ("GROUP_KEY", recode::<WrappedKey>),
    ("ENC_MSG, header", recode::<Header>),
    ("alert without its signature", recode::<Content>),
    ("receipt without its signature", recode::<Claim>),
    ("DISCONNECT", recode::<DisconnectReason>),
    ("VITALS", |bytes| Some(UnverifiedBatch::decode(bytes).ok()?.verify().ok()?.encode())),
    ("VITALS_ACK", recode::<Seq>),
    ("DEVICE_STATUS", recode::<DeviceStatus>),
    ("SETTINGS", recode::<Settings>),
    ("WAVEFORM_REQUEST", recode::<WaveformRequest>),
    ("WAVEFORM", recode::<Waveform>),
    ("FIRMWARE_OFFER", recode::<FirmwareOffer>),
    ("FIRMWARE_REQUEST", recode::<FirmwareRequest>),
    ("FIRMWARE_CHUNK", recode::<FirmwareChunk>),
    ("FIRMWARE_STATUS", recode::<FirmwareStatus>),
    ("HEARTBEAT", recode::<UnixMillis>),
    ("ERROR", recode::<Refusal>),
    ("NAMES", recode::<Names>),
    ("OWN_VITALS", recode::<OwnVitals>),
    ("HELP", recode::<Help>),
    ("HELP_STATE", recode::<HelpState>),
    ("CONSULT, from a patient", recode::<consult::Request>),
    ("CONSULT, from a gateway", recode::<consult::Reply>),
    ("entry of a conversation without its signature", recode::<consult::Content>),
];

fn recode<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Option<Vec<u8>> {
    codec::decode::<T>(bytes).ok().map(|value| codec::encode(&value))
}
