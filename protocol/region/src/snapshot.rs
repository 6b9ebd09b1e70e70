//! A snapshot of a ward's current state, and the central server's reply. Both use JSON so that fields can be added.
//! Values carry ages instead of timestamps, so clocks need not agree.

use protocol::{id::GatewayId, time::UnixMillis};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{MAX_CURSOR, PerStream, pack, unpack};

/// The maximum number of beds in a ward snapshot.
pub const MAX_SNAPSHOT_BEDS: usize = 500;
/// The maximum number of alarms in a ward snapshot.
pub const MAX_SNAPSHOT_ALARMS: usize = 200;
/// The maximum length of a snapshot's or reply's JSON, in bytes.
const MAX_JSON_LEN: usize = 256 << 10;

/// A snapshot of a ward, without patients' names or rooms.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClinicSnapshot {
    pub gateway: GatewayId,
    pub life: u64,
    /// Whether this gateway has been superseded by a newer incarnation.
    pub is_replaced: bool,
    /// The current time by the gateway's clock.
    pub clock: UnixMillis,
    /// The clinic's display name.
    pub title: Option<String>,
    /// The approximate number of records not yet stored by the central server, according to its last reply.
    pub behind: PerStream,
    /// The error that prevents the gateway from sending records, if any.
    pub trouble: Option<String>,
    /// The total number of beds in the ward.
    pub patients: usize,
    /// The ward's beds, truncated to the snapshot's limit.
    pub beds: Vec<Bed>,
    /// The total number of open alarms.
    pub open_alarms: usize,
    /// The most urgent open alarms.
    pub alarms: Vec<Alarm>,
}

/// A patient's newest values.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bed {
    pub patient: String,
    /// Heart rate, SpO2, respiration and temperature, formatted for display. `None` means no current value.
    pub signs: [Option<String>; 4],
    /// The age of the oldest displayed vital sign, or of the last sample if none is current.
    pub age_ms: Option<u64>,
    /// Reasons for missing values and caveats about the others, such as `SIMULATED` or `SpO2 -- finger off`.
    pub notes: Vec<String>,
}

/// An unresolved alarm.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alarm {
    /// The patient concerned, or `None` for an alarm about the gateway itself.
    pub patient: Option<String>,
    pub priority: Priority,
    pub text: String,
    /// The staff member who accepted the alarm.
    pub owner: Option<String>,
    /// Display text naming who is being notified or has accepted the alarm. `None` if the alarm needs no response.
    pub with: Option<String>,
    pub for_ms: u64,
}

/// An alarm's urgency. The most urgent sorts first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Priority {
    High,
    Medium,
    Low,
}

/// The central server's reply to a snapshot, stating which of the gateway's records it has stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotReply {
    pub gateway: GatewayId,
    pub life: u64,
    /// The cursors up to which all records are stored. `None` if no batch of this incarnation has arrived.
    pub has: Option<PerStream>,
    /// Set if the server detected records lost in transit: the `round` of the batches that start beyond its stored
    /// cursors.
    pub hole: Option<u32>,
    /// The reason why the central server rejects this gateway's batches, if it does.
    pub refusal: Option<String>,
}

impl ClinicSnapshot {
    /// Encodes and compresses the snapshot.
    ///
    /// # Errors
    /// Fails if compression runs out of memory.
    pub fn encode(&self) -> Result<Vec<u8>, String> {
        encode(self)
    }

    /// Decodes and validates a snapshot.
    ///
    /// # Errors
    /// Fails if the message is malformed or exceeds a limit.
    pub fn decode(message: &[u8]) -> Result<Self, String> {
        let picture: Self = decode(message)?;
        let fits = picture.beds.len() <= MAX_SNAPSHOT_BEDS
            && picture.alarms.len() <= MAX_SNAPSHOT_ALARMS
            && picture.life <= MAX_CURSOR;
        fits.then_some(picture)
            .ok_or_else(|| "a ward snapshot has too many beds or alarms, or an invalid incarnation".into())
    }
}

impl SnapshotReply {
    /// Encodes and compresses the reply.
    ///
    /// # Errors
    /// Fails if compression runs out of memory.
    pub fn encode(&self) -> Result<Vec<u8>, String> {
        encode(self)
    }

    /// Decodes a reply to a snapshot.
    ///
    /// # Errors
    /// Fails if the message is malformed.
    pub fn decode(message: &[u8]) -> Result<Self, String> {
        decode(message)
    }
}

fn encode(value: &impl Serialize) -> Result<Vec<u8>, String> {
    pack(&serde_json::to_vec(value).map_err(|error| error.to_string())?)
}

fn decode<T: DeserializeOwned>(message: &[u8]) -> Result<T, String> {
    serde_json::from_slice(&unpack(message, MAX_JSON_LEN)?)
        .map_err(|_| "the message is not a valid ward snapshot or reply".into())
}
