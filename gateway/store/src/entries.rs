//! Stores the entries of patients' records, and derives the current facts and the stays from them.

use std::collections::BTreeSet;

use alarms::Limits;
use gateway_model::{
    event::rfc3339,
    person::Person,
    record::{Field, Fields, RecordItem, further_allergies},
    text::variant_name,
    view::{FactsView, RecordEntryView, StayView},
};
use protocol::{id::PatientId, time::UnixMillis};
use rusqlite::{Row, params};
use serde::{Deserialize, Serialize};

use crate::{
    ReadTx, Result, StoreError, WriteTx,
    column::{Millis, Text, integer, json, optional_time, text, time, to_json, unsigned},
};

/// Number of entries per page.
pub const PAGE: usize = 200;
/// The most records that are treated as one person's.
pub const MAX_LINKED: usize = 20;

/// An entry in a patient's record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordEntry {
    pub number: u64,
    pub(crate) id: String,
    pub patient: PatientId,
    /// The admission time of the stay in which the entry was made.
    pub stay: UnixMillis,
    pub time: UnixMillis,
    pub by: String,
    pub item: RecordItem,
    /// When the entry was withdrawn, and by whom.
    pub withdrawn: Option<(UnixMillis, String)>,
}

impl RecordEntry {
    pub fn view(&self) -> RecordEntryView {
        RecordEntryView {
            number: self.number,
            patient: self.patient.to_string(),
            time: rfc3339(self.time),
            by: self.by.clone(),
            content: self.item.clone(),
            withdrawn_by: self.withdrawn.as_ref().map(|(_, by)| by.clone()),
            withdrawn: self.withdrawn.as_ref().map(|(time, _)| rfc3339(*time)),
        }
    }

    /// The other record, if this is a link that still holds.
    pub fn linked(&self) -> Option<PatientId> {
        let RecordItem::Link { other } = &self.item else { return None };
        other.parse().ok().filter(|_| self.withdrawn.is_none())
    }
}

pub(crate) fn entry(row: &Row<'_>) -> rusqlite::Result<RecordEntry> {
    Ok(RecordEntry {
        number: unsigned(row, "n")?,
        id: row.get("id")?,
        patient: text(row, "patient")?,
        stay: time(row, "stay")?,
        time: time(row, "time")?,
        by: row.get("who")?,
        item: json(row, "content")?,
        withdrawn: optional_time(row, "withdrawn")?.zip(row.get("withdrawn_by")?),
    })
}

impl ReadTx<'_> {
    /// Returns a page of a patient's entries numbered below `before`, newest first.
    ///
    /// # Errors
    /// If the store fails.
    pub fn entries_before(&self, patient: &PatientId, before: u64) -> Result<Vec<RecordEntry>> {
        let sql = "SELECT * FROM record_entries WHERE patient = ?1 AND n < ?2 ORDER BY n DESC LIMIT ?3";
        self.all(sql, params![Text(patient), integer(before), integer(PAGE as u64)], entry)
    }

    /// Returns a page of a patient's entries numbered above `after`, oldest first.
    ///
    /// # Errors
    /// If the store fails.
    pub fn entries_after(&self, patient: &PatientId, after: u64) -> Result<Vec<RecordEntry>> {
        let sql = "SELECT * FROM record_entries WHERE patient = ?1 AND n > ?2 ORDER BY n LIMIT ?3";
        self.all(sql, params![Text(patient), integer(after), integer(PAGE as u64)], entry)
    }

    /// # Errors
    /// If the store fails.
    pub fn record_entry(&self, patient: &PatientId, number: u64) -> Result<Option<RecordEntry>> {
        self.first(
            "SELECT * FROM record_entries WHERE n = ?2 AND patient = ?1",
            params![Text(patient), integer(number)],
            entry,
        )
    }

    /// Returns up to `limit` of a patient's entries with one [`RecordItem::topic`], newest first.
    ///
    /// # Errors
    /// If the store fails.
    pub fn entries_about(&self, patient: &PatientId, topic: &str, limit: u32) -> Result<Vec<RecordEntry>> {
        let sql = "SELECT * FROM record_entries WHERE patient = ?1 AND topic = ?2 ORDER BY time DESC, n DESC LIMIT ?3";
        self.all(sql, params![Text(patient), topic, limit], entry)
    }

    /// The value of a field that is stored in entries. A stay's field counts only if it was set during `stay`.
    fn field(&self, patient: &PatientId, field: Field, stay: UnixMillis) -> Result<Option<String>> {
        let sql = "SELECT content ->> 'value' FROM record_entries WHERE patient = ?1 AND topic = ?2 AND coalesce(stay = ?3, 1)
                   ORDER BY time DESC, n DESC LIMIT 1";
        let stay = field.is_of_stay().then_some(Millis(stay));
        let value: Option<String> = self.value(sql, params![Text(patient), variant_name(field), stay])?;
        Ok(value.filter(|value| !value.is_empty()))
    }

    /// The current value of any field; empty if it has none.
    ///
    /// # Errors
    /// If the store fails.
    pub fn value_of(&self, person: &Person, field: Field) -> Result<String> {
        let value = match field.of(&mut person.details.clone()) {
            Some(value) => value.take(),
            None => self.field(&person.patient, field, person.admitted)?,
        };
        Ok(value.unwrap_or_default())
    }

    /// The same person's other records, including those linked indirectly.
    ///
    /// # Errors
    /// If the store fails.
    pub fn linked(&self, patient: &PatientId) -> Result<BTreeSet<PatientId>> {
        let (mut found, mut next) = (BTreeSet::from([patient.clone()]), vec![patient.clone()]);
        while let Some(record) = next.pop().filter(|_| found.len() <= MAX_LINKED) {
            for other in self.entries_about(&record, "link", 1_000)?.iter().filter_map(RecordEntry::linked) {
                if self.is_patient(&other)? && found.insert(other.clone()) {
                    next.push(other);
                }
            }
        }
        found.remove(patient);
        Ok(found)
    }

    /// # Errors
    /// If the store fails.
    pub fn facts(&self, Person { patient, admitted, .. }: &Person) -> Result<FactsView> {
        let sql = "SELECT max(coalesce(withdrawn, time)) FROM
                   (SELECT * FROM record_entries WHERE patient = ?1 ORDER BY n DESC LIMIT 1000)";
        let updated = self.value::<Option<Millis>>(sql, [Text(patient)])?.flatten();
        // Most records have no entry.
        let field = |field| updated.as_ref().map_or(Ok(None), |_| self.field(patient, field, *admitted));
        let linked = if updated.is_some() { self.linked(patient)? } else { BTreeSet::new() };
        let (allergies, mut linked_allergies) = (field(Field::Allergies)?, Vec::new());
        for other in &linked {
            let theirs = self.field(other, Field::Allergies, *admitted)?.unwrap_or_default();
            let known = allergies.iter().chain(&linked_allergies).cloned().collect::<Vec<String>>().join(";");
            linked_allergies.extend(further_allergies(&theirs, &known).into_iter().map(String::from));
        }
        Ok(FactsView {
            family_name: field(Field::FamilyName)?,
            hospital_number: field(Field::HospitalNumber)?,
            issuer: field(Field::Issuer)?,
            allergies,
            resuscitation: Some(
                field(Field::Resuscitation)?.and_then(|status| status.parse().ok()).unwrap_or_default(),
            ),
            discharge_reason: field(Field::DischargeReason)?,
            linked: linked.iter().map(ToString::to_string).collect(),
            linked_allergies,
            updated: updated.map(|Millis(time)| rfc3339(time)),
            gateway: None,
        })
    }

    /// The patients whose hospital number this is, whatever its issuer.
    ///
    /// # Errors
    /// If the store fails.
    pub fn with_hospital_number(&self, number: &str) -> Result<Vec<Person>> {
        let sql = "SELECT DISTINCT patient FROM record_entries INDEXED BY entries_by_number
                   WHERE topic = 'hospital_number' AND content ->> 'value' = ?1 COLLATE NOCASE AND ?1 != ''";
        let mut found = Vec::new();
        for patient in self.all(sql, [number], |row| text(row, "patient"))? {
            if let Some(person) = self.person(&patient)?
                && self.value_of(&person, Field::HospitalNumber)?.eq_ignore_ascii_case(number)
            {
                found.push(person);
            }
        }
        Ok(found)
    }

    /// A person's stays, oldest first, each with its last alarm limits if they are known.
    ///
    /// # Errors
    /// If the store fails.
    pub fn stays(&self, person: &Person) -> Result<Vec<(StayView, Option<Limits>)>> {
        let mut all = Vec::<(UnixMillis, _, _, _)>::new();
        for past in self.entries_about(&person.patient, "stay", 10_000)?.into_iter().rev() {
            // After a failover, both copies may have recorded the same stay.
            if let RecordItem::Stay { room, limits, .. } = past.item
                && past.stay != person.admitted
                && all.iter().all(|(admitted, ..)| *admitted != past.stay)
            {
                all.push((past.stay, Some(past.time), room, limits));
            }
        }
        all.push((
            person.admitted,
            person.discharged,
            person.details.room.clone(),
            Some(person.limits.clone()),
        ));
        let (count, mut since_ms, mut stays) = (all.len(), None, Vec::new());
        for (number, (admitted, discharged, room, limits)) in (1..).zip(all) {
            let field = |field| self.field(&person.patient, field, admitted);
            let until_ms = discharged.filter(|_| number < count).map(|time| time.0 + 1);
            let stay = StayView {
                number,
                admitted: rfc3339(admitted),
                discharged: discharged.map(rfc3339),
                room,
                resuscitation: field(Field::Resuscitation)?
                    .and_then(|status| status.parse().ok())
                    .unwrap_or_default(),
                discharge_reason: field(Field::DischargeReason)?,
                since_ms: std::mem::replace(&mut since_ms, until_ms),
                until_ms,
            };
            stays.push((stay, limits));
        }
        Ok(stays)
    }

    /// When the patient's previous stay ended, if they had one.
    ///
    /// # Errors
    /// If the store fails.
    pub fn previous_discharge(&self, patient: &PatientId) -> Result<Option<UnixMillis>> {
        Ok(self.entries_about(patient, "stay", 1)?.pop().map(|stay| stay.time))
    }
}

impl WriteTx<'_> {
    /// Appends an entry to a patient's record.
    ///
    /// # Errors
    /// If the store fails.
    pub fn add_entry(
        &self,
        person: &Person,
        item: RecordItem,
        by: &str,
        now: UnixMillis,
    ) -> Result<RecordEntry> {
        // The newest change of a field counts, so a clock that was set back must not date it before the last one.
        let last = self.entries_about(&person.patient, &item.topic(), 1)?.pop().map(|last| last.time);
        let time =
            last.filter(|_| matches!(item, RecordItem::Change { .. })).map_or(now, |last| last.max(now));
        let id = self.value("SELECT lower(hex(randomblob(16)))", [])?.ok_or(StoreError::Closed)?;
        let (patient, stay) = (person.patient.clone(), person.admitted);
        self.insert_entry(RecordEntry {
            number: 0,
            id,
            patient,
            stay,
            time,
            by: by.into(),
            item,
            withdrawn: None,
        })
    }

    pub(crate) fn insert_entry(&self, new: RecordEntry) -> Result<RecordEntry> {
        let RecordEntry { id, patient, stay, time, by, item, .. } = &new;
        let sql = "INSERT INTO record_entries (id, patient, stay, time, who, topic, content, version)
                   VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, (SELECT coalesce(max(version), 0) + 1 FROM record_entries))";
        let number = self.insert(
            sql,
            params![id, Text(patient), Millis(*stay), Millis(*time), by, item.topic(), to_json(item)?],
        )?;
        self.invalidate_trends(&new)?;
        Ok(RecordEntry { number: number.unsigned_abs(), withdrawn: None, ..new })
    }

    /// Marks an entry as withdrawn.
    ///
    /// # Errors
    /// If the store fails.
    pub fn withdraw_entry(&self, entry: RecordEntry, by: &str, now: UnixMillis) -> Result<RecordEntry> {
        let sql = "UPDATE record_entries SET withdrawn = ?2, withdrawn_by = ?3, version = (SELECT max(version) + 1 FROM record_entries)
                   WHERE n = ?1";
        self.run(sql, params![integer(entry.number), Millis(now), by])?;
        self.invalidate_trends(&entry)?;
        Ok(RecordEntry { withdrawn: Some((now, by.into())), ..entry })
    }

    /// Applies validated changes, records each with the value that it replaces, and stores the person.
    ///
    /// # Errors
    /// If the store fails.
    pub fn change_fields(
        &self,
        person: &mut Person,
        changes: Fields,
        by: &str,
        now: UnixMillis,
    ) -> Result<()> {
        for (field, value) in changes {
            let previous = self.value_of(person, field)?;
            if previous == value {
                continue;
            }
            let place = field.of(&mut person.details);
            // The admission itself records the details that it brings.
            let is_implied = place.is_some() && previous.is_empty() && person.admitted == now;
            place
                .into_iter()
                .for_each(|place| *place = Some(value.clone()).filter(|value| !value.is_empty()));
            if !is_implied {
                self.add_entry(person, RecordItem::Change { field, value, previous }, by, now)?;
            }
        }
        self.keep_person(person)
    }
}
