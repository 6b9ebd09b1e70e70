//! Recent reads of patient data, and disputes of the journal.

use std::{collections::BTreeMap, time::Duration};

use gateway_model::{actor::Actor, event::rfc3339, journal::ViewedData};
use protocol::{
    id::PatientId,
    time::{Monotonic, UnixMillis},
    waveform::Signal,
};

/// Repeated reads of the same data by the same user within this time are logged only once.
const READ_DEDUP_WINDOW: Duration = Duration::from_secs(3_600);

/// How long the status warns of a rewritten journal. `gateway audit verify` reports it permanently.
const DISPUTE_WARNING_PERIOD: Duration = Duration::from_secs(30 * 86_400);

/// The kind of patient data that a user viewed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum DataAccess {
    Data(ViewedData),
    Signal(Signal),
}

/// The in-memory audit state.
#[derive(Debug, Default)]
pub(crate) struct Audit {
    /// When each combination of user, patient and kind of data was last logged as read.
    read: BTreeMap<(String, Option<PatientId>, DataAccess), Monotonic>,
    /// When a patient's computer last proved that the journal was rewritten.
    disputed: Option<UnixMillis>,
}

impl Audit {
    /// Records a read. Returns whether the same one was recorded within the last hour.
    pub(crate) fn reads_again(
        &mut self,
        patient: Option<PatientId>,
        what: DataAccess,
        by: &Actor,
        now: Monotonic,
    ) -> bool {
        let (key, read) = ((by.to_string(), patient, what), &mut self.read);
        let again = read.get(&key).is_some_and(|at| now.since(*at) < READ_DEDUP_WINDOW);
        if !again {
            read.insert(key, now);
        }
        again
    }

    pub(crate) fn expire(&mut self, now: Monotonic) {
        self.read.retain(|_, at| now.since(*at) < READ_DEDUP_WINDOW);
    }

    pub(crate) fn record_dispute(&mut self, shown: Option<UnixMillis>) {
        self.disputed = self.disputed.max(shown);
    }

    /// The time of the last journal dispute in RFC 3339 format, if it is recent enough to show in the status.
    pub(crate) fn disputed(&self, now: UnixMillis) -> Option<String> {
        self.disputed.filter(|shown| now.since(*shown) < DISPUTE_WARNING_PERIOD).map(rfc3339)
    }
}
