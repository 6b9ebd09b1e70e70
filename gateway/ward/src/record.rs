//! A patient's record beyond the current stay: finding returning patients, notes, links and withdrawals.

use std::cmp::Reverse;

use gateway_model::{
    actor::Actor,
    journal::{JournalEvent, RecordStep},
    person::{Details, Person, paragraphs},
    record::{AlarmOutcome, Field, Fields, RecordItem, combined_allergies, may_be_same, name_key},
    view::{AlarmView, AssignmentView, PersonView, RecordEntryView, RecordView},
};
use gateway_store::{
    ReadTx, StoreError, WriteTx,
    entries::{MAX_LINKED, PAGE, RecordEntry},
    exclusions::Assignment,
    record::DeviceAssignment,
};
use protocol::{
    id::{ClientId, PatientId},
    time::UnixMillis,
};

use crate::{pairing::PeopleError, people::StayError, services::PatientService};

/// The most patients that a search returns.
const MAX_FOUND: usize = 100;

impl PatientService<'_> {
    /// Returns a patient with their stays, and the entries numbered below `before`.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`], [`PeopleError::Store`].
    pub async fn record(self, patient: &PatientId, before: Option<u64>) -> Result<RecordView, PeopleError> {
        let (person, stored) = (self.refresh(patient).await?, self.stored(patient).await?);
        let read = self.ward.store.list(move |view| {
            let entries = view.entries_before(&stored.patient, before.unwrap_or(u64::MAX))?;
            Ok((view.stays(&stored)?, assignments(view, &stored.patient)?, entries))
        });
        let (stays, assignments, entries) = read.await?;
        let before = entries.get(PAGE - 1).map(|last| last.number);
        let entries = entries.iter().filter(|entry| !matches!(entry.item, RecordItem::Stay { .. }));
        let stays = stays.into_iter().map(|(stay, _)| stay).collect();
        Ok(RecordView {
            person,
            stays,
            assignments,
            entries: entries.map(RecordEntry::view).collect(),
            before,
        })
    }

    /// Finds current and former patients by id, date of birth, hospital number, or the start of each word of their name.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn find(
        self,
        text: &str,
        is_visible: impl Fn(&str) -> bool,
    ) -> Result<Vec<PersonView>, StoreError> {
        let (words, text) = (name_key(text), text.trim().to_owned());
        let born = Field::Born.tidied(text.clone(), self.ward.now().wall).ok();
        let number = text.clone();
        let numbered = self.ward.store.list(move |view| view.with_hospital_number(&number)).await?;
        let mut found = self.all_people().await?;
        found.retain(|person| {
            let name = name_key(person.details.name.as_deref().unwrap_or_default());
            let is_match = words.iter().all(|word| name.iter().any(|known| known.starts_with(word)))
                || person.patient.as_str().eq_ignore_ascii_case(&text)
                || born.is_some() && person.details.born == born
                || numbered.contains(person);
            is_match && is_visible(person.patient.as_str())
        });
        self.latest_views(found).await
    }

    /// For each set of fields, lists the patients who may be that person.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn similar(self, wanted: Vec<Fields>) -> Result<Vec<Vec<PersonView>>, StoreError> {
        let (all, now) = (self.all_people().await?, self.ward.now().wall);
        let matched = tokio::task::spawn_blocking(move || {
            let names: Vec<_> = all
                .iter()
                .map(|person| name_key(person.details.name.as_deref().unwrap_or_default()))
                .collect();
            let matches = |fields: Fields| {
                let born =
                    fields.get(&Field::Born).and_then(|born| Field::Born.tidied(born.clone(), now).ok());
                let typed = Details {
                    name: fields.get(&Field::Name).cloned(),
                    born: born.filter(|born| !born.is_empty()),
                    ..Details::default()
                };
                let words = name_key(typed.name.as_deref().unwrap_or_default());
                let alike =
                    all.iter().zip(&names).filter(|(_, name)| name.iter().any(|word| words.contains(word)));
                let found: Vec<Person> = alike
                    .map(|(person, _)| person)
                    .filter(|person| may_be_same(&typed, &person.details))
                    .cloned()
                    .collect();
                (fields, found)
            };
            wanted.into_iter().map(matches).collect::<Vec<_>>()
        });
        let mut similar = Vec::new();
        for (fields, mut found) in matched.await.map_err(|_| StoreError::Closed)? {
            let value = |field| fields.get(&field).map(|value| value.trim().to_owned()).unwrap_or_default();
            let (number, issuer) = (value(Field::HospitalNumber), value(Field::Issuer));
            let holders = self.ward.store.list(move |view| holders(view, &number, &issuer)).await?;
            found.retain(|person| !holders.contains(person));
            similar.push(self.latest_views([holders, found].concat()).await?);
        }
        Ok(similar)
    }

    async fn latest_views(self, mut people: Vec<Person>) -> Result<Vec<PersonView>, StoreError> {
        people.sort_by_key(|person| Reverse(person.admitted));
        people.truncate(MAX_FOUND);
        self.stored_views(people).await
    }

    /// Appends an alarm's outcome.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`], [`PeopleError::Stay`], [`PeopleError::Store`].
    pub async fn add_alarm_outcome(
        self,
        patient: &PatientId,
        AlarmView { condition, since, .. }: AlarmView,
        outcome: AlarmOutcome,
        text: &str,
        by: &Actor,
    ) -> Result<RecordEntryView, PeopleError> {
        let text = paragraphs(text, "outcome").map_err(StayError::from)?;
        let item = RecordItem::AlarmOutcome { condition, since, outcome, text };
        self.write_entries(patient, by, |ledger, person, by, now| {
            Ok(Ok(vec![ledger.add_entry(&person, item, by, now)?]))
        })
        .await
    }

    /// Appends a clinical note. The patient may be discharged.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`], [`PeopleError::Stay`], [`PeopleError::Store`].
    pub async fn add_note(
        self,
        patient: &PatientId,
        text: &str,
        by: &Actor,
    ) -> Result<RecordEntryView, PeopleError> {
        let text = paragraphs(text, "note").map_err(StayError::from)?;
        if text.is_empty() {
            return Err(StayError::Entry("the note is empty".into()).into());
        }
        self.write_entries(patient, by, |ledger, person, by, now| {
            Ok(Ok(vec![ledger.add_entry(&person, RecordItem::Note { text }, by, now)?]))
        })
        .await
    }

    /// Links two records of the same person.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`], [`PeopleError::Stay`], [`PeopleError::Store`].
    pub async fn link(
        self,
        patient: &PatientId,
        other: &PatientId,
        by: &Actor,
    ) -> Result<RecordEntryView, PeopleError> {
        let other = self.stored(other).await?;
        let linked = self.write_entries(patient, by, move |ledger, person, by, now| {
            let mut group = ledger.linked(&person.patient)?;
            group.insert(person.patient.clone());
            if !group.insert(other.patient.clone()) {
                return Ok(Err(StayError::Entry(format!(
                    "{} is already a record of this person",
                    other.patient
                ))));
            }
            group.extend(ledger.linked(&other.patient)?);
            if group.len() > MAX_LINKED {
                return Ok(Err(StayError::Entry(format!("at most {MAX_LINKED} records can be linked"))));
            }
            let mut births = Vec::new();
            for id in group {
                births.extend(
                    ledger.person(&id)?.and_then(|person| person.details.born).map(|born| (id, born)),
                );
            }
            if let Some((id, born)) =
                births.iter().find(|(_, born)| births.first().is_some_and(|(_, first)| first != born))
            {
                return Ok(Err(StayError::OtherIdentifier {
                    id: id.clone(),
                    field: Field::Born,
                    value: born.clone(),
                }));
            }
            let link = |(one, other): (&Person, &Person)| {
                ledger.add_entry(one, RecordItem::Link { other: other.patient.to_string() }, by, now)
            };
            Ok(Ok([(&person, &other), (&other, &person)].into_iter().map(link).collect::<Result<_, _>>()?))
        });
        linked.await
    }

    /// Withdraws a note, a link or a wrong-patient mark.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`], [`PeopleError::Stay`], [`PeopleError::Store`].
    pub async fn withdraw_entry(
        self,
        patient: &PatientId,
        number: u64,
        by: &Actor,
    ) -> Result<RecordEntryView, PeopleError> {
        let withdrawn = self.write_entries(patient, by, move |ledger, person, by, now| {
            let entry = ledger.record_entry(&person.patient, number)?;
            let Some(entry) = entry.filter(|entry| entry.item.can_be_withdrawn() && entry.withdrawn.is_none()) else {
                let id = person.patient;
                let message = format!("{id} has no note, link or correction {number} to withdraw; gateway patient show {id} lists them");
                return Ok(Err(StayError::Entry(message)));
            };
            let mut reverse = entry.linked().map_or(Ok(Vec::new()), |other| ledger.entries_about(&other, "link", 1_000))?;
            reverse.retain(|link| link.linked().as_ref() == Some(&person.patient));
            let all = [entry].into_iter().chain(reverse).map(|entry| ledger.withdraw_entry(entry, by, now));
            Ok(Ok(all.collect::<Result<_, _>>()?))
        });
        let entry = withdrawn.await?;
        if matches!(entry.content, RecordItem::WrongPatient { .. }) {
            self.ward.pairing().reclaim(patient).await?;
        }
        Ok(entry)
    }

    /// Commits the entries that `write` adds or withdraws, with their journal events. Returns the first.
    pub(crate) async fn write_entries(
        self,
        patient: &PatientId,
        by: &Actor,
        write: impl FnOnce(
            &WriteTx<'_>,
            Person,
            &str,
            UnixMillis,
        ) -> Result<Result<Vec<RecordEntry>, StayError>, StoreError>
        + Send
        + 'static,
    ) -> Result<RecordEntryView, PeopleError> {
        let (id, by, now) = (patient.clone(), by.clone(), self.ward.now().wall);
        let written = self.ward.store.write(move |ledger| {
            ledger.refuse_if_erased(&id)?;
            let person = ledger.person(&id)?.ok_or(StoreError::UnknownClient)?;
            let entries = match write(ledger, person, &by.to_string(), now)? {
                Ok(entries) => entries,
                Err(refusal) => return Ok(Err(refusal)),
            };
            let events: Vec<_> = entries.iter().map(|entry| entry_event(entry, &by)).collect();
            ledger.append_events(&events, now).map(|()| Ok((entries, events)))
        });
        let (entries, events) = written.await.map_err(|error| PeopleError::of_patient(error, patient))??;
        for entry in &entries {
            self.refresh_with_linked(&entry.patient, None).await?;
        }
        events.into_iter().for_each(|event| self.ward.publish(event));
        entries.first().map(RecordEntry::view).ok_or_else(|| PeopleError::NoPatient(patient.clone()))
    }
}

/// A patient's device assignments, oldest first, as a wrong-patient mark selects them.
fn assignments(view: &ReadTx<'_>, patient: &PatientId) -> Result<Vec<AssignmentView>, StoreError> {
    let mut all = Vec::new();
    for DeviceAssignment { client, name, since, .. } in view.device_assignments(patient)? {
        let ClientId::Wearable(device) = client else { continue };
        // A pairing that only continues an assignment starts none.
        let started =
            view.assignments(device)?.into_iter().find(|one| one.since == since && one.patient == *patient);
        all.extend(started.map(|Assignment { until, .. }| AssignmentView {
            device: device.to_string(),
            name,
            since_ms: since.0,
            until_ms: until.map(|until| until.0),
        }));
    }
    Ok(all)
}

pub(crate) fn entry_event(entry: &RecordEntry, by: &Actor) -> JournalEvent {
    let step = match (&entry.item, entry.withdrawn.is_some()) {
        (RecordItem::WrongPatient { device, since_ms, until_ms, whole, .. }, is_withdrawn) => {
            let [since, until] =
                [since_ms, until_ms].map(|ms| gateway_model::event::rfc3339(UnixMillis(*ms)));
            let (device, whole) = (device.clone(), *whole);
            if is_withdrawn {
                RecordStep::ReadingsRestored { device, since }
            } else {
                RecordStep::WrongPatient { device, since, until, whole }
            }
        }
        (_, true) => RecordStep::Withdrawn {},
        (RecordItem::Link { .. }, _) => RecordStep::Link {},
        _ => RecordStep::Note {},
    };
    JournalEvent::RecordEntry { patient: entry.patient.clone(), number: entry.number, step, by: by.clone() }
}

/// The patients who have this hospital number from this issuer.
pub(crate) fn holders(view: &ReadTx<'_>, number: &str, issuer: &str) -> Result<Vec<Person>, StoreError> {
    let mut holders = Vec::new();
    for person in view.with_hospital_number(number)? {
        if view.value_of(&person, Field::Issuer)?.to_lowercase() == issuer.to_lowercase() {
            holders.push(person);
        }
    }
    Ok(holders)
}

/// Validates and normalises changes.
pub(crate) fn tidied(fields: Fields, now: UnixMillis) -> Result<Fields, StayError> {
    fields.into_iter().map(|(field, value)| Ok((field, field.tidied(value, now)?))).collect()
}

/// Refuses changes that would give a person the hospital number of an unlinked record.
pub(crate) fn check_number(
    view: &ReadTx<'_>,
    person: &Person,
    changes: &Fields,
) -> Result<Result<(), StayError>, StoreError> {
    if ![Field::HospitalNumber, Field::Issuer].iter().any(|field| changes.contains_key(field)) {
        return Ok(Ok(()));
    }
    let value = |field| changes.get(&field).cloned().map_or_else(|| view.value_of(person, field), Ok);
    let (holders, linked) = (
        holders(view, &value(Field::HospitalNumber)?, &value(Field::Issuer)?)?,
        view.linked(&person.patient)?,
    );
    let other = holders
        .into_iter()
        .map(|holder| holder.patient)
        .find(|id| *id != person.patient && !linked.contains(id));
    Ok(other.map_or(Ok(()), |id| Err(StayError::NumberTaken { id })))
}

/// Refuses to readmit a record whose identifiers contradict the typed ones, and adds its allergies to the typed ones.
/// Only an edit, which shows the allergies, can remove one.
pub(crate) fn check_returning(
    view: &ReadTx<'_>,
    known: &Person,
    typed: &mut Fields,
) -> Result<Result<(), StayError>, StoreError> {
    let id = known.patient.clone();
    // Whether a typed value agrees with the recorded one, if there are both.
    let agrees = |field| {
        let (recorded, typed) =
            (view.value_of(known, field)?, typed.get(&field).filter(|value| !value.is_empty()));
        Ok::<_, StoreError>(
            typed
                .filter(|_| !recorded.is_empty())
                .map(|typed| typed.to_lowercase() == recorded.to_lowercase()),
        )
    };
    let (born, number) = (agrees(Field::Born)?, agrees(Field::HospitalNumber)?);
    let number = number.filter(|_| !matches!(agrees(Field::Issuer), Ok(Some(false))));
    let name = known.details.name.clone().unwrap_or_default();
    // Another spelling of the name needs a second identifier.
    let is_respelt = [born, number].contains(&Some(true))
        && typed.get(&Field::Name).is_some_and(|typed| name_key(typed) == name_key(&name));
    if agrees(Field::Name)? == Some(false) && !is_respelt {
        return Ok(Err(StayError::SomebodyElse { id, name }));
    }
    for (field, agrees) in [(Field::Born, born), (Field::HospitalNumber, number)] {
        if agrees == Some(false) {
            return Ok(Err(StayError::OtherIdentifier { id, field, value: view.value_of(known, field)? }));
        }
    }
    if let Some(allergies) = typed.get_mut(&Field::Allergies) {
        *allergies = combined_allergies(&view.value_of(known, Field::Allergies)?, allergies);
    }
    check_number(view, known, typed)
}

/// Refuses changes to fields that no longer have the `expected` value.
pub(crate) fn check_current(
    view: &ReadTx<'_>,
    person: &Person,
    changes: &Fields,
    expected: &Fields,
) -> Result<Result<(), StayError>, StoreError> {
    let mut newer = Vec::new();
    for (field, value) in changes {
        let current = view.value_of(person, *field)?;
        // A status that is not recorded is stored as an empty value.
        let differs = |seen: &String| field.describe(seen) != field.describe(&current);
        if *value != current && expected.get(field).is_some_and(differs) {
            newer.push(format!("{field} is now {}", field.describe(&current)));
        }
    }
    Ok(if newer.is_empty() { Ok(()) } else { Err(StayError::Stale(newer.join("; "))) })
}
