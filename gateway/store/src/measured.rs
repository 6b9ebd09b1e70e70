//! An index of the hours in which a patient's sample files hold each quantity, so that a search for a rare quantity
//! opens only those files.

use std::collections::BTreeSet;

use protocol::{
    id::PatientId,
    vitals::{Code, Sample},
};
use rusqlite::params;

use crate::{
    ReadTx, Result, WriteTx,
    blocks::HOUR,
    column::{Text, damaged, integer, text, unsigned},
};

/// The most quantities indexed per patient and file. Beyond that, the file counts as holding every quantity.
const MAX_QUANTITIES: usize = 64;

/// The quantities in one patient's part of a sample file, and their hours.
#[derive(Debug, Default)]
pub struct Measured(Vec<(Code, String, BTreeSet<u64>)>, BTreeSet<u64>);

impl Measured {
    pub(crate) fn add(&mut self, hour: u64, sample: &Sample) {
        let Self(quantities, overflow) = self;
        for quantity in &sample.quantities {
            match quantities
                .iter()
                .position(|(code, unit, _)| *code == quantity.code && *unit == quantity.unit)
            {
                Some(at) => quantities.get_mut(at).into_iter().for_each(|(.., hours)| hours.extend([hour])),
                None if quantities.len() < MAX_QUANTITIES => {
                    quantities.push((quantity.code.clone(), quantity.unit.clone(), [hour].into()));
                }
                None => drop(overflow.insert(hour)),
            }
        }
    }
}

impl ReadTx<'_> {
    /// The index keys of the patient's quantities that `is_wanted`, given their code and unit.
    pub(crate) fn quantities_of(
        &self,
        patient: &PatientId,
        mut is_wanted: impl FnMut(&Code, &str) -> bool,
    ) -> Result<Vec<Vec<u8>>> {
        // The empty key stands for any quantity.
        let (mut wanted, mut last) = (vec![Vec::new()], Vec::new());
        let sql =
            "SELECT quantity FROM measured WHERE patient = ?1 AND quantity > ?2 ORDER BY quantity LIMIT 1";
        while let Some(key) = self.value::<Vec<u8>>(sql, params![Text(patient), last])? {
            let (code, unit): (Code, &str) = postcard::from_bytes(&key).map_err(damaged)?;
            wanted.extend(is_wanted(&code, unit).then(|| key.clone()));
            last = key;
        }
        Ok(wanted)
    }

    /// The latest hour before `before` whose files may hold one of the quantities.
    pub(crate) fn last_hour_with(
        &self,
        patient: &PatientId,
        quantities: &[Vec<u8>],
        before: u64,
    ) -> Result<Option<u64>> {
        let sql = "SELECT hour FROM unindexed WHERE patient = ?1 AND hour < ?2 ORDER BY hour DESC LIMIT 1";
        let mut latest = self.number(sql, params![Text(patient), integer(before)])?;
        for quantity in quantities {
            latest = latest
                .max(self.last_measured(patient, quantity, before)?.map(|(_, last)| last.min(before - 1)));
        }
        Ok(latest)
    }

    /// The last run of hours that starts before `before`.
    fn last_measured(&self, patient: &PatientId, quantity: &[u8], before: u64) -> Result<Option<(u64, u64)>> {
        let sql = "SELECT first, last FROM measured WHERE patient = ?1 AND quantity = ?2 AND first < ?3 ORDER BY first DESC LIMIT 1";
        self.first(sql, params![Text(patient), quantity, integer(before)], |row| {
            Ok((unsigned(row, "first")?, unsigned(row, "last")?))
        })
    }

    /// The next sample file and patient below `before` that are not indexed, newest first.
    ///
    /// # Errors
    /// If the store fails.
    pub fn next_unindexed(&self, before: Option<&(u64, PatientId)>) -> Result<Option<(u64, PatientId)>> {
        let sql = "SELECT run, patient FROM unindexed WHERE (run, patient) < (?1, ?2) ORDER BY run DESC, patient DESC LIMIT 1";
        let (run, patient) = before.map_or((u64::MAX, ""), |(run, patient)| (*run, patient.as_str()));
        self.first(sql, params![integer(run), patient], |row| {
            Ok((unsigned(row, "run")?, text(row, "patient")?))
        })
    }

    /// Reads which quantities a sample file holds of a patient.
    ///
    /// # Errors
    /// If the file is damaged, or the store fails.
    pub fn measured_in(&self, run: u64, patient: &PatientId) -> Result<Measured> {
        let mut measured = Measured::default();
        for stored in self.samples_in_file(patient, run)? {
            measured.add(stored.taken().0 / HOUR, &stored.sample);
        }
        Ok(measured)
    }
}

impl WriteTx<'_> {
    /// Indexes a patient's quantities in a sample file.
    ///
    /// # Errors
    /// If the store fails.
    pub fn index_quantities(
        &self,
        run: u64,
        patient: &PatientId,
        Measured(quantities, overflow): &Measured,
    ) -> Result<()> {
        if self.erasure(patient)?.is_some() {
            return Ok(());
        }
        let keys = quantities
            .iter()
            .map(|(code, unit, hours)| Ok((postcard::to_allocvec(&(code, unit)).map_err(damaged)?, hours)));
        for indexed in keys.chain([Ok::<_, crate::StoreError>((Vec::new(), overflow))]) {
            let (key, hours) = indexed?;
            for &hour in hours {
                let first = match self.last_measured(patient, &key, hour + 1)? {
                    Some((_, last)) if last >= hour => continue,
                    Some((first, last)) if last + 1 == hour => first,
                    _ => hour,
                };
                let sql = "INSERT OR REPLACE INTO measured VALUES (?1, ?2, ?3, ?4)";
                self.run(sql, params![Text(patient), key, integer(first), integer(hour)])?;
            }
        }
        self.run(
            "DELETE FROM unindexed WHERE run = ?1 AND patient = ?2",
            params![integer(run), Text(patient)],
        )
    }
}
