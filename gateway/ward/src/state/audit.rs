//! Recent reads of patient data, and disputes of the journal.

use std::{collections::BTreeMap, time::Duration};

use gateway_model::{actor::Actor, event::rfc3339, journal::Shown};
use protocol::{
    id::PatientId,
    time::{Monotonic, UnixMillis},
    waveform::Signal,
};

/// Who reads the same again within this time gets no second row.
const SAME: Duration = Duration::from_secs(3_600);

/// For how long the status tells of a rewritten journal; `gateway audit verify` does for ever.
const WORRIES: Duration = Duration::from_secs(30 * 86_400);

/// What somebody looks at.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reading {
    Data(Shown),
    Signal(Signal),
}

/// What is known of the audit besides the disk.
#[derive(Debug, Default)]
pub(crate) struct Audit {
    /// When somebody's reading was last journalled.
    read: BTreeMap<(String, Option<PatientId>, Reading), Monotonic>,
    /// When a patient's computer last proved that the journal was rewritten.
    disputed: Option<UnixMillis>,
}

impl Audit {
    /// Records a read. Returns whether the same one was recorded within the last hour.
    pub(crate) fn reads_again(
        &mut self,
        patient: Option<PatientId>,
        what: Reading,
        by: &Actor,
        now: Monotonic,
    ) -> bool {
        let (key, read) = ((by.to_string(), patient, what), &mut self.read);
        let again = read.get(&key).is_some_and(|at| now.since(*at) < SAME);
        if !again {
            read.insert(key, now);
        }
        again
    }

    pub(crate) fn expire(&mut self, now: Monotonic) {
        self.read.retain(|_, at| now.since(*at) < SAME);
    }

    pub(crate) fn record_dispute(&mut self, shown: Option<UnixMillis>) {
        self.disputed = self.disputed.max(shown);
    }

    /// That time, RFC 3339, while the status tells it.
    pub(crate) fn disputed(&self, now: UnixMillis) -> Option<String> {
        self.disputed.filter(|shown| now.since(*shown) < WORRIES).map(rfc3339)
    }
}
