//! Samples that were taken from the wrong patient. They stay stored, and a record entry marks them as entered in error.

use alarms::{Alarm, Latch};
use gateway_model::record::RecordItem;
use protocol::{
    id::{DeviceId, PatientId},
    time::UnixMillis,
};
use rusqlite::params;

use crate::{
    ReadTx, Result, WriteTx,
    blocks::HOUR,
    column::{Text, damaged, integer},
    entries::RecordEntry,
    vitals::StoredSample,
};

#[derive(Debug, Clone)]
struct Exclusion {
    device: DeviceId,
    since: u64,
    /// When the device was paired again. Until then, its backlog is still attributed to this patient.
    until: u64,
    is_whole: bool,
    is_withdrawn: bool,
    changed: UnixMillis,
}

impl Exclusion {
    fn covers(&self, device: DeviceId, taken: UnixMillis, received: UnixMillis) -> bool {
        let period = self.since..self.until;
        // A sample that arrived in the period counts even if the device's clock dates it outside.
        let is_misdated = period.contains(&received.0) && (self.is_whole || taken.0 >= self.until);
        device == self.device && (period.contains(&taken.0) || is_misdated)
    }
}

/// The periods in which one patient's samples were marked as entered in error, including withdrawn marks.
#[derive(Debug, Clone, Default)]
pub struct Exclusions(Vec<Exclusion>);

impl Exclusions {
    pub fn cover(&self, device: DeviceId, taken: UnixMillis, received: UnixMillis) -> bool {
        self.0.iter().any(|one| !one.is_withdrawn && one.covers(device, taken, received))
    }

    pub fn is_in_error(&self, sample: &StoredSample) -> bool {
        self.cover(sample.device, sample.taken(), sample.received)
    }

    /// When a sample was stored, or last marked or unmarked.
    pub fn updated(&self, sample: &StoredSample) -> UnixMillis {
        self.changed(Some(sample.device), sample.taken(), sample.received).max(sample.received)
    }

    /// When the readings at a time were last marked or unmarked; 0 if never. Without a device, any device counts.
    pub fn changed(&self, device: Option<DeviceId>, taken: UnixMillis, received: UnixMillis) -> UnixMillis {
        let covering = self.0.iter().filter(|one| one.covers(device.unwrap_or(one.device), taken, received));
        covering.map(|one| one.changed).max().unwrap_or(UnixMillis(0))
    }

    pub fn have_changed_since(&self, time: UnixMillis) -> bool {
        self.0.iter().any(|one| one.changed >= time)
    }
}

impl ReadTx<'_> {
    /// # Errors
    /// If the store fails.
    pub fn exclusions(&self, patient: &PatientId) -> Result<Exclusions> {
        let mut all = Vec::new();
        for RecordEntry { item, time, withdrawn, .. } in
            self.entries_about(patient, "wrong_patient", 10_000)?
        {
            let RecordItem::WrongPatient { device, since_ms, until_ms, whole, .. } = item else { continue };
            let device = device.parse().map_err(damaged)?;
            let paired_again = self
                .wearers(device)?
                .into_iter()
                .map(|worn| worn.since.0)
                .find(|since| *since >= until_ms && *since > since_ms);
            all.push(Exclusion {
                device,
                since: since_ms,
                until: paired_again.unwrap_or(u64::MAX),
                is_whole: whole,
                is_withdrawn: withdrawn.is_some(),
                changed: withdrawn.map_or(time, |(time, _)| time),
            });
        }
        Ok(Exclusions(all))
    }

    /// Whether an alarm came from readings that were taken from the wrong patient. A NEWS2 alarm counts only if it was
    /// open when they were marked.
    ///
    /// # Errors
    /// If the store fails.
    pub fn is_of_wrong_patient(&self, alarm: &Alarm) -> Result<bool> {
        let Some(patient) = alarm.patient.as_ref().filter(|_| alarm.condition.is_physiological()) else {
            return Ok(false);
        };
        let (exclusions, began) = (self.exclusions(patient)?, alarm.began.wall);
        let is_marked = |device| exclusions.cover(device, began, began);
        let is_score_marked = || exclusions.0.iter().any(|one| is_marked(one.device));
        Ok(alarm
            .device
            .map_or_else(|| alarm.latch == Some(Latch::WrongPatient) && is_score_marked(), is_marked))
    }

    /// When a device's latest assignment to its patient began, and when it ended. Pairing it again with the same
    /// patient continues the assignment only if it was not revoked in between.
    ///
    /// # Errors
    /// If the store fails.
    pub fn latest_assignment(&self, device: DeviceId) -> Result<Option<(UnixMillis, Option<UnixMillis>)>> {
        let wearers = self.wearers(device)?;
        let mut runs = wearers.chunk_by(|one, next| {
            one.patient == next.patient && one.until.is_none_or(|until| until >= next.since)
        });
        Ok(runs.next_back().and_then(|run| Some((run.first()?.since, run.last()?.until))))
    }

    /// Changes whenever a patient's exclusions do.
    pub(crate) fn exclusion_version(&self, patient: &PatientId) -> Result<u64> {
        let sql = "SELECT coalesce(max(version), 0) AS version FROM record_entries WHERE patient = ?1 AND topic = 'wrong_patient'";
        Ok(self.number(sql, [Text(patient)])?.unwrap_or_default())
    }
}

impl WriteTx<'_> {
    /// Has the hourly trends that an entry affects computed again.
    pub(crate) fn invalidate_trends(&self, entry: &RecordEntry) -> Result<()> {
        let RecordItem::WrongPatient { since_ms, .. } = entry.item else { return Ok(()) };
        let sql = "INSERT OR IGNORE INTO undrawn SELECT patient, hour FROM hours WHERE patient = ?1 AND hour >= ?2 LIMIT 100000";
        // A device with a wrong clock may have dated its samples earlier, so start with the first file that could hold them.
        let run = self.first_run_since(&entry.patient, UnixMillis(since_ms))?;
        let earliest = "SELECT hour FROM hours WHERE patient = ?1 AND run >= ?2 ORDER BY hour LIMIT 1";
        let earliest = self.number(earliest, params![Text(&entry.patient), integer(run)])?;
        let first = earliest.unwrap_or(u64::MAX).min(since_ms / HOUR);
        self.run(sql, params![Text(&entry.patient), integer(first)])
    }
}
