//! Information for the patient's screen: the names of the clinic and the patient, and the patient's own vitals and
//! device status.

use alloc::{string::String, vec::Vec};
use core::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    error::Fault,
    vitals::{MAX_QUANTITIES, Quantity},
};

/// The maximum length of a name or telephone number, in UTF-8 bytes.
pub const MAX_NAME: usize = 200;

/// Body of NAMES: display names for the patient's screen. Fields that the clinic has not set are empty.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Names {
    /// The clinic's name.
    pub clinic: String,
    /// The clinic's telephone number.
    pub phone: String,
    /// The patient's name.
    pub patient: String,
}

// `Debug` omits the names to keep them out of logs.
impl fmt::Debug for Names {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Names(..)")
    }
}

impl Names {
    pub(crate) fn check(self) -> Result<Self, Fault> {
        if [&self.clinic, &self.phone, &self.patient].iter().any(|name| name.len() > MAX_NAME) {
            return Err(Fault::PeerLimit("name exceeds 200 bytes"));
        }
        Ok(self)
    }
}

/// Body of `OWN_VITALS`: the latest vitals from the patient's own devices.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnVitals {
    /// The age of the newest vitals in milliseconds, or `None` if none have arrived.
    pub age_ms: Option<u64>,
    /// The measuring device's battery charge in percent, if known.
    pub battery: Option<u8>,
    /// Whether the vitals are simulated.
    pub simulated: bool,
    /// The current vital signs, each with a value or the reason why it has none.
    pub quantities: Vec<Quantity>,
}

impl OwnVitals {
    pub(crate) fn check(self) -> Result<Self, Fault> {
        if self.quantities.len() > MAX_QUANTITIES {
            return Err(Fault::PeerLimit("sample exceeds 32 quantities"));
        }
        Ok(self)
    }
}
