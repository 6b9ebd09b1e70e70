//! Attributes samples to patients when a wearable has had several wearers.

use std::time::Duration;

use protocol::{
    id::{ClientId, DeviceId, KeyId, PatientId, Seq, WearableName},
    time::UnixMillis,
};
use rusqlite::params;

use crate::{
    ReadTx, Result, WriteTx,
    column::{Millis, Text, optional_time, text, time},
};

/// A period in which a device was assigned to a patient.
#[derive(Debug)]
pub(crate) struct WearPeriod {
    pub(crate) since: UnixMillis,
    pub(crate) until: Option<UnixMillis>,
    pub(crate) patient: PatientId,
    pub(crate) is_now: bool,
    pub(crate) is_erased: bool,
    is_lost: bool,
}

impl WearPeriod {
    /// Fails if this period had ended when a sample was taken. The sample is no newer than its arrival, even if the
    /// device's clock is fast.
    pub(crate) fn check_end(
        &self,
        taken: Option<UnixMillis>,
        received: UnixMillis,
    ) -> Result<(), Unattributed> {
        let taken = taken.map_or(received, |taken| taken.min(received));
        if self.is_now || Some(taken) < self.until { Ok(()) } else { Err(Unattributed::Unworn) }
    }
}

/// Why a measurement belongs to no patient.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unattributed {
    /// It has no time, and the device has had several wearers.
    Undated,
    /// It was taken while the device was unassigned or lost.
    Unworn,
}

/// The period in which the current wearer first received the device, ignoring later re-pairings.
pub(crate) fn present(wearers: &[WearPeriod]) -> Option<&WearPeriod> {
    wearers.chunk_by(|one, next| one.patient == next.patient).next_back()?.first()
}

/// Returns the patient to whom a measurement belongs. `preceding` is the period of a measurement with a lower sequence
/// number. This one cannot be older, even if the device's clock has stepped back.
pub(crate) fn attribute<'a>(
    wearers: &'a [WearPeriod],
    taken: Option<UnixMillis>,
    received: UnixMillis,
    preceding: Option<&'a WearPeriod>,
) -> Result<&'a PatientId, Unattributed> {
    let taken = taken.map(|taken| preceding.map_or(taken, |period| taken.max(period.since)));
    if was_lost(wearers, taken, received) {
        return Err(Unattributed::Unworn);
    }
    let dated = if taken.is_some_and(|taken| was_unworn(wearers, taken, received)) {
        Err(Unattributed::Unworn)
    } else {
        worn_by(wearers, taken, received).ok_or(Unattributed::Undated)
    };
    let is_current = |patient: &&PatientId| wearers.last().is_some_and(|worn| worn.patient == **patient);
    dated.or_else(|why| preceding.map(|period| &period.patient).filter(is_current).ok_or(why))
}

/// Returns the patient who wore the device at `taken`. A device retains its samples when it is paired again, so they
/// may arrive under another patient's pairing. A pairing time after `received` comes from a wrong clock and does not
/// rule that patient out.
fn worn_by(wearers: &[WearPeriod], taken: Option<UnixMillis>, received: UnixMillis) -> Option<&PatientId> {
    let newest = wearers.last()?;
    if wearers.iter().all(|worn| worn.patient == newest.patient) {
        return Some(&newest.patient);
    }
    let taken = taken?;
    let worn = wearers.iter().rev().find(|worn| worn.since <= taken || worn.since > received);
    worn.or_else(|| wearers.first()).map(|worn| &worn.patient)
}

/// Whether `taken` falls between one patient's revocation and the next patient's pairing, when the wearer is unknown.
/// Out-of-order times indicate a wrong clock and are ignored.
fn was_unworn(wearers: &[WearPeriod], taken: UnixMillis, received: UnixMillis) -> bool {
    wearers.iter().zip(wearers.iter().skip(1)).any(|(one, next)| {
        let is_between =
            |until| one.since <= until && until < taken && taken < next.since && next.since <= received;
        one.patient != next.patient && one.until.is_some_and(is_between)
    })
}

/// Whether a sample may have been measured while the device was lost. Undated samples count as such until the recovered
/// device has had time to upload its backlog.
fn was_lost(wearers: &[WearPeriod], taken: Option<UnixMillis>, received: UnixMillis) -> bool {
    const BACKLOG: Duration = Duration::from_secs(86_400);
    wearers.iter().zip(wearers.iter().skip(1)).filter(|(one, _)| one.is_lost).any(
        |(one, found)| match taken {
            Some(taken) => (one.since..found.since).contains(&taken) && found.since <= received,
            None => received.since(found.since) < BACKLOG,
        },
    )
}

/// A device's pairing history, used to attribute its samples to patients before they are stored.
#[derive(Debug, Default)]
pub struct Wearers {
    pairings: Vec<WearPeriod>,
    /// Sequence number of a sample known to be the current wearer's. Numbers only increase, so later samples are theirs
    /// too.
    present_from: Option<Seq>,
}

impl Wearers {
    /// When the current wearer first received the device, ignoring later re-pairings.
    pub fn since(&self) -> Option<UnixMillis> {
        present(&self.pairings).map(|worn| worn.since)
    }

    /// Records that the sample with this sequence number belongs to the current wearer.
    pub fn confirm(&mut self, seq: Seq) {
        self.present_from = Some(self.present_from.map_or(seq, |known| known.min(seq)));
    }

    /// The patient from whom a sample was taken, if that is certain.
    pub fn of(&self, seq: Seq, taken: Option<UnixMillis>, received: UnixMillis) -> Option<&PatientId> {
        let preceding = present(&self.pairings).filter(|_| self.present_from.is_some_and(|from| from < seq));
        attribute(&self.pairings, taken, received, preceding).ok()
    }
}

impl WriteTx<'_> {
    /// Marks a device as lost. It may already be revoked.
    ///
    /// # Errors
    /// If the write fails.
    pub fn lose(&self, id: &ClientId) -> Result<()> {
        let sql = "UPDATE bindings SET is_lost = 1 WHERE doctor = ?1 AND kind = ?2 AND client = ?3 AND state IN ('active', 'revoked')";
        self.run(sql, params![Text(self.doctor), Text(id.kind()), Text(id)])
    }

    /// Assigns a device that has no login to one patient, ending any previous assignment. `binding` identifies this
    /// assignment in place of a login key.
    ///
    /// # Errors
    /// If the store fails.
    pub fn bind_sender(
        &self,
        device: DeviceId,
        name: &WearableName,
        binding: KeyId,
        patient: &PatientId,
        now: UnixMillis,
    ) -> Result<()> {
        self.replace_binding(&ClientId::Wearable(device), now)?;
        // Every binding must reference a pairing offer, so create one that is already used.
        let sql = "INSERT INTO offers (doctor, selector, kind, patient, replaces, created, expires, tries_left, outcome, closed_at)
                   VALUES (?1, '', 'wearable', ?2, 0, ?3, ?3, 0, 'used', ?3)";
        let offer = self.insert(sql, params![Text(self.doctor), Text(patient), Millis(now)])?;
        self.run(
            "INSERT INTO bindings (doctor, kind, client, state, key_id, login_key, name, patient, offer, paired_at)
             VALUES (?1, 'wearable', ?2, 'active', ?3, x'', ?4, ?5, ?6, ?7)",
            params![Text(self.doctor), Text(device), Text(binding), Text(name), Text(patient), offer, Millis(now)],
        )
    }
}

impl ReadTx<'_> {
    /// Loads a device's pairings.
    ///
    /// # Errors
    /// If the store fails.
    pub fn wearers_of(&self, device: DeviceId) -> Result<Wearers> {
        let (pairings, mut sender) = (self.wearers(device)?, self.sender(device)?);
        let last = sender.ends.remove(&sender.series).and_then(|end| end.last);
        let present = last.filter(|last| pairings.last().is_some_and(|worn| worn.patient == last.patient));
        Ok(Wearers { pairings, present_from: present.map(|last| last.seq) })
    }

    /// Returns all of a device's wearers, in pairing order.
    pub(crate) fn wearers(&self, device: DeviceId) -> Result<Vec<WearPeriod>> {
        let sql = "SELECT paired_at, ended_at, patient, state = 'active' AS is_now, is_lost,
                          EXISTS (SELECT 1 FROM erased WHERE erased.patient = bindings.patient) AS is_erased FROM bindings
                   WHERE doctor = ?1 AND kind = 'wearable' AND client = ?2 AND state != 'pending'
                   ORDER BY binding";
        self.all(sql, params![Text(self.doctor), Text(device)], |row| {
            Ok(WearPeriod {
                since: time(row, "paired_at")?,
                until: optional_time(row, "ended_at")?,
                patient: text(row, "patient")?,
                is_now: row.get("is_now")?,
                is_erased: row.get("is_erased")?,
                is_lost: row.get("is_lost")?,
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backdated_sample_of_a_reassigned_device_is_the_current_wearers() {
        let period = |(since, patient): (u64, &str)| WearPeriod {
            since: UnixMillis(since),
            until: None,
            patient: patient.parse().unwrap(),
            is_now: patient == "P002",
            is_erased: false,
            is_lost: false,
        };
        let pairings = [(0, "P001"), (100, "P002")].map(period).into();
        let wearers = Wearers { pairings, present_from: Some(Seq(5)) };
        let wearer = |seq| wearers.of(Seq(seq), Some(UnixMillis(50)), UnixMillis(200)).unwrap().as_str();
        assert_eq!([4, 6].map(wearer), ["P001", "P002"]);
    }
}
