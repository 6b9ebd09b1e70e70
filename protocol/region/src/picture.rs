//! How a ward stands now, and the centre's answer. In JSON, so that either may learn more. It has ages and no times: nobody's clock has to
//! be right.

use protocol::{id::GatewayId, time::UnixMillis};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{Both, HIGHEST, pack, unpack};

/// Beds in a picture.
pub const MOST_BEDS: usize = 500;
/// Alarms in a picture.
pub const MOST_ALARMS: usize = 200;
/// Bytes of its JSON.
const LONGEST: usize = 256 << 10;

/// A ward, without the names and rooms of its patients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Picture {
    pub gateway: GatewayId,
    pub life: u64,
    /// Whether another copy is the gateway now.
    pub is_replaced: bool,
    /// The gateway's clock.
    pub clock: UnixMillis,
    /// What the clinic calls itself.
    pub title: Option<String>,
    /// About how many records the centre's database lacks, by its last answer.
    pub behind: Both,
    /// Why they do not go out.
    pub trouble: Option<String>,
    /// How many beds there are.
    pub patients: usize,
    /// The first of them.
    pub beds: Vec<Bed>,
    /// How many alarms there are.
    pub open_alarms: usize,
    /// The most urgent of them.
    pub alarms: Vec<Alarm>,
}

/// A patient's newest values.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bed {
    pub patient: String,
    /// Heart rate, SpO2, respiration and temperature as screens show them; `None`: there is none that is current.
    pub signs: [Option<String>; 4],
    /// Of the oldest of these, or of the last sample that there was.
    pub age_ms: Option<u64>,
    /// Why values are missing, and what must be known of those that are there: `SIMULATED`, `SpO2 -- finger off`.
    pub notes: Vec<String>,
}

/// An alarm that is not over.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alarm {
    /// `None`: the gateway's own.
    pub patient: Option<String>,
    pub priority: Priority,
    pub text: String,
    /// Who has taken it.
    pub owner: Option<String>,
    /// `asking Ann`, `Ann has it`; `None`: nobody has to answer it.
    pub with: Option<String>,
    pub for_ms: u64,
}

/// How soon somebody must come; the most urgent is the least.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Priority {
    High,
    Medium,
    Low,
}

/// What the centre's database has of the gateway that sent a picture.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    pub gateway: GatewayId,
    pub life: u64,
    /// All up to these cursors; `None`: no batch of this life has come yet.
    pub has: Option<Both>,
    /// The round whose batches begin beyond that: what lies between was lost on the way.
    pub hole: Option<u32>,
    /// Why its batches are refused.
    pub refusal: Option<String>,
}

impl Picture {
    /// # Errors
    /// There was no memory to compress it.
    pub fn encode(&self) -> Result<Vec<u8>, String> {
        encode(self)
    }

    /// # Errors
    /// Why it is none.
    pub fn decode(message: &[u8]) -> Result<Self, String> {
        let picture: Self = decode(message)?;
        let fits =
            picture.beds.len() <= MOST_BEDS && picture.alarms.len() <= MOST_ALARMS && picture.life <= HIGHEST;
        fits.then_some(picture)
            .ok_or_else(|| "a picture has too many beds or alarms, or too high a number".into())
    }
}

impl Answer {
    /// # Errors
    /// There was no memory to compress it.
    pub fn encode(&self) -> Result<Vec<u8>, String> {
        encode(self)
    }

    /// # Errors
    /// Why it is none.
    pub fn decode(message: &[u8]) -> Result<Self, String> {
        decode(message)
    }
}

fn encode(value: &impl Serialize) -> Result<Vec<u8>, String> {
    pack(&serde_json::to_vec(value).map_err(|error| error.to_string())?)
}

fn decode<T: DeserializeOwned>(message: &[u8]) -> Result<T, String> {
    serde_json::from_slice(&unpack(message, LONGEST)?)
        .map_err(|_| "a message is no picture and no answer".into())
}
