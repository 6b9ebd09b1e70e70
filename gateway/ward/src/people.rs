//! Patient admission, transfer, standby and discharge. Personal details appear only in the encrypted store and on
//! screens; journal events contain only ids.

use std::collections::BTreeMap;

use alarms::{Limits, Profile, Range, Sign};
use gateway_model::{
    actor::Actor,
    event::rfc3339,
    journal::{JournalEvent, Stay, Step},
    person,
    person::{Details, InvalidDetails, LONGEST_STANDBY, Person},
    record::{Field, Fields},
    view::{ClinicView, FactsView, PersonView},
};
use gateway_store::{StoreError, WriteTx, clients::BindingState};
use protocol::{
    id::{ClientId, PatientId},
    time::{Readable, UnixMillis},
};
use thiserror::Error;
use tokio::time::timeout;

use crate::{
    journal::DISK_TIMEOUT,
    pairing::PeopleError,
    record::{check_current, check_number, check_returning, tidied},
    services::PatientService,
};

/// Number of patients read per query.
const PAGE: u32 = 1_000;

/// An error from admitting, editing or discharging a patient, or from setting standby.
#[derive(Debug, Error)]
pub enum StayError {
    /// An admitted patient already has this id.
    #[error("{id} already belongs to {}; edit their details instead: gateway patient edit {id}", .name.as_deref().unwrap_or("an admitted patient"))]
    Here {
        /// The requested patient id.
        id: PatientId,
        /// The name of the patient who has this id.
        name: Option<String>,
    },
    /// The id belonged to a different patient.
    #[error("{id} belonged to {name}, and patient ids are never reused; omit the id to assign a new one")]
    SomebodyElse {
        /// The requested patient id.
        id: PatientId,
        /// The name of the patient who had this id.
        name: String,
    },
    /// The patient has been discharged.
    #[error("{id} was discharged; admit them again first: gateway patient add \"NAME\" --patient {id}")]
    Gone {
        /// The discharged patient's id.
        id: PatientId,
    },
    /// No patient name was given.
    #[error("enter the patient's name, for example: gateway patient add \"NAME\" --room 12")]
    Nameless,
    /// The standby end time is in the past or too far ahead.
    #[error("standby must end in the future and within {}", Readable(LONGEST_STANDBY))]
    Standby,
    /// An entered value is invalid.
    #[error(transparent)]
    Unfit(#[from] InvalidDetails),
    /// A record has a different date of birth or hospital number, so it may be a namesake's.
    #[error(
        "the {field} of {id} is {value}, so this may be a different person; if that is wrong, correct the record of {id} first"
    )]
    OtherIdentifier {
        /// The id of that record.
        id: PatientId,
        /// The identifier that differs.
        field: Field,
        /// Its recorded value.
        value: String,
    },
    /// Another record has this hospital number from the same issuer.
    #[error("this hospital number belongs to {id}; check the number, or readmit or link that record")]
    NumberTaken {
        /// The id of that record.
        id: PatientId,
    },
    /// Another user changed a field after the caller had read it.
    #[error("not saved, because the record was changed meanwhile: {0}")]
    Stale(String),
    /// A note, link or correction cannot be added or withdrawn.
    #[error("{0}")]
    Entry(String),
}

/// Picks the patient from the case-insensitive matches for an id. Returns `None` for no match and an error for several.
fn unique_match<'a>(
    typed: &PatientId,
    mut alike: impl ExactSizeIterator<Item = &'a PatientId>,
) -> Option<Result<PatientId, PeopleError>> {
    match alike.len() {
        0 => None,
        1 => alike.next().cloned().map(Ok),
        _ => {
            let found = alike.map(ToString::to_string).collect();
            Some(Err(PeopleError::Capitals { typed: typed.to_string(), found }))
        }
    }
}

impl PatientService<'_> {
    /// Resolves an entered patient id: an exact match among current and past patients, or else a case-insensitive one.
    /// An unknown id is returned unchanged.
    ///
    /// # Errors
    /// [`PeopleError::Capitals`], [`PeopleError::Id`], [`PeopleError::Store`].
    pub async fn named(self, typed: &str) -> Result<PatientId, PeopleError> {
        let typed: PatientId = typed.trim().parse().map_err(|_| PeopleError::Id(typed.to_owned()))?;
        if self.ward.state().directory.is_here(&typed) {
            return Ok(typed);
        }
        let id = typed.clone();
        let alike = self.ward.store.read(move |view| view.alike(&id)).await?;
        if alike.contains(&typed) {
            return Ok(typed);
        }
        let here = unique_match(&typed, self.ward.state().directory.alike(&typed).into_iter());
        here.or_else(|| unique_match(&typed, alike.iter())).unwrap_or(Ok(typed))
    }

    /// Resolves an entered patient id for an urgent operation, using the cached patients if the store is slow or
    /// failing.
    ///
    /// # Errors
    /// See [`PeopleError`] for the possible causes.
    pub async fn resolve_id_urgently(self, typed: &str) -> Result<PatientId, PeopleError> {
        match timeout(DISK_TIMEOUT, self.named(typed)).await {
            Ok(Err(PeopleError::Store(_))) | Err(_) => {
                let typed: PatientId = typed.trim().parse().map_err(|_| PeopleError::Id(typed.to_owned()))?;
                unique_match(&typed, self.ward.state().directory.alike(&typed).into_iter())
                    .unwrap_or(Ok(typed))
            }
            Ok(found) => found,
        }
    }

    /// Loads the admitted patients and the clinic's name and telephone number.
    pub(crate) async fn load_people(self) -> Result<(), StoreError> {
        let read = self.ward.store.read(|view| {
            let people = view.present_people()?.into_iter().map(|person| (facts_of(view, &person), person));
            Ok((people.collect::<Vec<_>>(), view.clinic()?))
        });
        let (people, (name, phone)) = read.await?;
        let directory = &mut self.ward.state().directory;
        for (facts, person) in people {
            directory.set_facts(&person.patient, facts);
            directory.insert(person);
        }
        directory.set_clinic(ClinicView { name, phone });
        Ok(())
    }

    /// Reloads a patient's cached record; call this after every change. Reloads are serialised, so the later one wins.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`], [`PeopleError::Store`].
    pub async fn refresh(self, patient: &PatientId) -> Result<PersonView, PeopleError> {
        self.refresh_by(patient, None).await
    }

    /// Like [`Self::refresh`], but names `by` in the history of any alarm that the change interrupts.
    pub(crate) async fn refresh_by(
        self,
        patient: &PatientId,
        by: Option<&Actor>,
    ) -> Result<PersonView, PeopleError> {
        let _alone = self.ward.refreshing.lock().await;
        let (id, was_admitted) = (patient.clone(), self.ward.state().directory.contains(patient));
        let read = self.ward.store.read(move |view| {
            view.refuse_if_erased(&id)?;
            let person = view.person(&id)?.map(|person| (facts_of(view, &person), person));
            Ok((person, view.equipment(&id)?, view.last_unread(&id).ok().flatten()))
        });
        let (person, equipment, unread) = read.await?;
        let (facts, person) = person.ok_or_else(|| PeopleError::NoPatient(patient.clone()))?;
        let view = self.view(&person, equipment, facts.clone());
        let mut state = self.ward.state();
        let was_discharged_during_read = was_admitted && !state.directory.contains(patient);
        if person.discharged.is_none() && !was_discharged_during_read {
            // A readmitted patient may have unread messages that were not loaded at start-up.
            state.messaging.set_unread(patient, unread);
            state.directory.set_facts(patient, facts);
            state.update_person(&person, by, self.ward.now());
            state.send_names(patient);
        } else {
            state.directory.remove(patient);
        }
        self.ward.publish_alarms(state);
        Ok(view)
    }

    /// Like [`Self::refresh_by`], and also reloads the linked records, which show this one's allergies.
    pub(crate) async fn refresh_with_linked(
        self,
        patient: &PatientId,
        by: Option<&Actor>,
    ) -> Result<PersonView, PeopleError> {
        let view = self.refresh_by(patient, by).await?;
        for other in view.facts.linked.iter().filter_map(|id| id.parse().ok()) {
            self.refresh(&other).await?;
        }
        Ok(view)
    }

    fn view(self, person: &Person, equipment: (bool, Vec<String>), facts: FactsView) -> PersonView {
        let facts = FactsView { gateway: Some(self.ward.identity.gateway.to_string()), ..facts };
        PersonView { facts, ..PersonView::new(person, equipment, self.ward.now().wall) }
    }

    /// Lists the admitted patients, ordered by id. `all` includes discharged patients.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn people(self, all: bool) -> Result<Vec<PersonView>, StoreError> {
        if all {
            return self.stored_views(self.all_people().await?).await;
        }
        let people: Vec<_> = {
            let directory = &self.ward.state().directory;
            directory
                .people()
                .values()
                .map(|person| (person.clone(), directory.facts(&person.patient)))
                .collect()
        };
        self.views(people).await
    }

    /// Reads all current and former patients, a page at a time.
    pub(crate) async fn all_people(self) -> Result<Vec<Person>, StoreError> {
        let mut people = Vec::<Person>::new();
        loop {
            let after = people.last().map(|last| last.patient.to_string()).unwrap_or_default();
            let more = self.ward.store.list(move |view| view.people_after(&after, PAGE)).await?;
            if more.is_empty() {
                return Ok(people);
            }
            people.extend(more);
        }
    }

    pub(crate) async fn stored_views(self, people: Vec<Person>) -> Result<Vec<PersonView>, StoreError> {
        let mut all = Vec::new();
        for page in people.chunks(PAGE as usize).map(<[Person]>::to_vec) {
            let read = self.ward.store.list(|view| {
                Ok(Vec::from_iter(page.into_iter().map(|person| (facts_of(view, &person), person))))
            });
            all.extend(read.await?.into_iter().map(|(facts, person)| (person, facts)));
        }
        self.views(all).await
    }

    async fn views(self, people: Vec<(Person, FactsView)>) -> Result<Vec<PersonView>, StoreError> {
        if people.is_empty() {
            return Ok(Vec::new());
        }
        let equipment = self.ward.overview().equipment(&self.ward.overview().paired().await?);
        let view = |(person, facts): (Person, _)| {
            self.view(&person, equipment.get(&person.patient).cloned().unwrap_or_default(), facts)
        };
        Ok(people.into_iter().map(view).collect())
    }

    /// Admits a patient, under the next free id if none is given. A readmitted patient retains their personal details.
    ///
    /// # Errors
    /// [`PeopleError::Stay`], [`PeopleError::Store`].
    pub async fn admit_person(
        self,
        patient: Option<PatientId>,
        details: Details,
        by: &Actor,
    ) -> Result<PersonView, PeopleError> {
        self.admit_with(patient, details.into_fields(), by).await
    }

    /// Like [`Self::admit_person`], with any fields of the record.
    ///
    /// # Errors
    /// [`PeopleError::Stay`], [`PeopleError::Store`].
    pub async fn admit_with(
        self,
        patient: Option<PatientId>,
        fields: Fields,
        by: &Actor,
    ) -> Result<PersonView, PeopleError> {
        let now = self.ward.now().wall;
        let (mut fields, by) = (tidied(fields, now)?, by.clone());
        fields.get(&Field::Name).filter(|name| !name.is_empty()).ok_or(StayError::Nameless)?;
        let admitted = self.ward.store.write(move |ledger| {
            let patient = patient.map_or_else(|| ledger.free_id(), Ok)?;
            let known = ledger.person(&patient)?.unwrap_or_else(|| Person::new(patient.clone(), now));
            if known.discharged.is_none() && known.details.name.is_some() {
                return Ok(Err(StayError::Here { id: patient, name: known.details.name }));
            }
            if let Err(refusal) = check_returning(ledger, &known, &mut fields)? {
                return Ok(Err(refusal));
            }
            ledger.change_fields(&mut ledger.admit(&patient, now)?, fields, &by.to_string(), now)?;
            let event = stay_event(Stay::Admitted {}, &patient, &by);
            ledger.note(&event, now).map(|()| Ok((patient, event)))
        });
        let (patient, event) = admitted.await??;
        let view = self.refresh_with_linked(&patient, None).await?;
        self.ward.publish(event);
        Ok(view)
    }

    /// Updates a patient's details.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`], [`PeopleError::Stay`], [`PeopleError::Store`].
    pub async fn edit_person(
        self,
        patient: &PatientId,
        details: Details,
        by: &Actor,
    ) -> Result<PersonView, PeopleError> {
        self.edit_record(patient, details.into_fields(), Fields::new(), by).await
    }

    /// Changes fields of a current or former patient's record, unless one of them no longer has its `expected` value.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`], [`PeopleError::Stay`], [`PeopleError::Store`].
    pub async fn edit_record(
        self,
        patient: &PatientId,
        changes: Fields,
        expected: Fields,
        by: &Actor,
    ) -> Result<PersonView, PeopleError> {
        let (id, now, author) = (patient.clone(), self.ward.now().wall, by.to_string());
        let step = if changes.keys().eq([&Field::Room]) { Stay::Moved {} } else { Stay::Edited {} };
        let (changes, event) = (tidied(changes, now)?, stay_event(step, patient, by));
        let noted = event.clone();
        let changed = self.ward.store.write(move |ledger| {
            let mut person = ledger.person(&id)?.ok_or(StoreError::UnknownClient)?;
            let checked = check_current(ledger, &person, &changes, &expected)?
                .and(check_number(ledger, &person, &changes)?);
            if checked.is_ok() {
                ledger.change_fields(&mut person, changes, &author, now)?;
                ledger.note(&noted, now)?;
            }
            Ok(checked)
        });
        changed.await.map_err(|error| PeopleError::of_patient(error, patient))??;
        let view = self.refresh_with_linked(patient, Some(by)).await?;
        self.ward.publish(event);
        Ok(view)
    }

    /// Puts a patient on standby until the given time, or resumes monitoring if `until` is `None`.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`], [`PeopleError::Stay`], [`PeopleError::Store`].
    pub async fn standby(
        self,
        patient: &PatientId,
        until: Option<UnixMillis>,
        by: &Actor,
    ) -> Result<PersonView, PeopleError> {
        let now = self.ward.now().wall;
        if until.is_some_and(|until| until <= now || until > now + LONGEST_STANDBY) {
            return Err(StayError::Standby.into());
        }
        let step = until.map_or(Stay::Watched {}, |until| Stay::Standby { until: rfc3339(until) });
        let event = stay_event(step, patient, by);
        self.change(patient, event, by, move |person, _| person.standby = until).await
    }

    /// Changes an admitted patient's settings and logs `event`.
    pub(crate) async fn change(
        self,
        patient: &PatientId,
        event: JournalEvent,
        by: &Actor,
        change: impl FnOnce(&mut Person, UnixMillis) + Send + 'static,
    ) -> Result<PersonView, PeopleError> {
        let (id, now, noted) = (patient.clone(), self.ward.now().wall, event.clone());
        let changed = self.ward.store.write(move |ledger| {
            let mut person = ledger.person(&id)?.ok_or(StoreError::UnknownClient)?;
            if person.discharged.is_some() {
                return Ok(Err(StayError::Gone { id }));
            }
            change(&mut person, now);
            ledger.keep_person(&person)?;
            ledger.note(&noted, now)?;
            Ok(Ok(()))
        });
        changed.await.map_err(|error| PeopleError::of_patient(error, patient))??;
        let view = self.refresh_by(patient, Some(by)).await?;
        self.ward.publish(event);
        Ok(view)
    }

    /// Discharges a patient, revoking their devices and freeing their bed. Their measurements are retained.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`], [`PeopleError::Stay`], [`PeopleError::Store`].
    pub async fn discharge(self, patient: &PatientId, by: &Actor) -> Result<PersonView, PeopleError> {
        // The discharge revokes the app, which then cannot resend the readings that a crash would lose.
        self.ward.home().store(patient).await;
        let (id, now, author) = (patient.clone(), self.ward.now().wall, by.clone());
        let discharged = self.ward.store.write(move |ledger| {
            let mut person = ledger.person(&id)?.ok_or(StoreError::UnknownClient)?;
            if person.discharged.is_some() {
                return Ok(Err(StayError::Gone { id }));
            }
            (person.discharged, person.standby) = (Some(now), None);
            ledger.keep_person(&person)?;
            ledger.end_duties_for(&id)?;
            let (gone, mut happened) = revoke_all_clients(ledger, &id, &author, now)?;
            happened.push(JournalEvent::Patient { step: Stay::Discharged {}, patient: id, by: author });
            ledger.append_events(&happened, now)?;
            Ok(Ok((gone, happened)))
        });
        let (gone, happened) =
            discharged.await.map_err(|error| PeopleError::of_patient(error, patient))??;
        self.ward.state().discharge(patient, &gone, by, self.ward.now());
        let view = self.refresh(patient).await?;
        self.ward.personnel().load_staff().await?;
        happened.into_iter().for_each(|event| self.ward.publish(event));
        Ok(view)
    }

    /// Reads a patient from the store, even after discharge.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`], [`PeopleError::Store`].
    pub(crate) async fn stored(self, patient: &PatientId) -> Result<Person, PeopleError> {
        let id = patient.clone();
        let person = self.ward.store.read(move |view| view.person(&id)).await?;
        person.ok_or_else(|| PeopleError::NoPatient(patient.clone()))
    }

    /// Changes a patient's alarm limits, by profile or per vital sign. A `None` range resets that sign to the profile's
    /// limits.
    pub(crate) async fn change_limits(
        self,
        patient: &PatientId,
        profile: Option<Profile>,
        own: BTreeMap<Sign, Option<Range>>,
        by: &Actor,
    ) -> Result<Limits, PeopleError> {
        let (id, now, author) = (patient.clone(), self.ward.now().wall, by.clone());
        let changed = self.ward.store.write(move |ledger| {
            let mut person = ledger.person(&id)?.ok_or(StoreError::UnknownClient)?;
            person.limits = person.limits.changed(profile, &own);
            ledger.keep_person(&person)?;
            let event = JournalEvent::Limits { patient: id, limits: person.limits.clone(), by: author };
            ledger.note(&event, now)?;
            Ok((person.limits, event))
        });
        let (limits, event) = changed.await.map_err(|error| PeopleError::of_patient(error, patient))?;
        self.refresh_by(patient, Some(by)).await?;
        self.ward.publish(event);
        Ok(limits)
    }

    /// Returns the clinic's name and telephone number.
    #[must_use]
    pub fn clinic(self) -> ClinicView {
        self.ward.state().directory.clinic().clone()
    }

    /// Changes the clinic's name or telephone number and updates connected patient clients.
    ///
    /// # Errors
    /// [`PeopleError::Stay`], [`PeopleError::Store`].
    pub async fn name_clinic(
        self,
        name: Option<String>,
        phone: Option<String>,
        by: &Actor,
    ) -> Result<ClinicView, PeopleError> {
        let tidied = |text: Option<String>, what| text.map(|text| person::name(&text, what)).transpose();
        let name = tidied(name, "name").map_err(StayError::from)?;
        let phone = tidied(phone, "telephone number").map_err(StayError::from)?;
        let (now, event) = (self.ward.now().wall, JournalEvent::ClinicNamed { by: by.clone() });
        let _alone = self.ward.refreshing.lock().await;
        let named = self.ward.record(&event, now, move |ledger| {
            let (before, number) = ledger.clinic()?;
            let changed = |change: Option<String>, before| {
                change.map_or(before, |change| Some(change).filter(|text| !text.is_empty()))
            };
            let clinic = ClinicView { name: changed(name, before), phone: changed(phone, number) };
            ledger.name_clinic(clinic.name.as_deref(), clinic.phone.as_deref())?;
            Ok(clinic)
        });
        let clinic = named.await?;
        {
            let mut state = self.ward.state();
            state.directory.set_clinic(clinic.clone());
            state.directory.paired().iter().for_each(|patient| state.send_names(patient));
        }
        self.ward.publish(event);
        Ok(clinic)
    }

    /// Returns an admitted patient's cached record.
    pub(crate) fn known(self, patient: &PatientId) -> Option<Person> {
        self.ward.state().directory.get(patient).cloned()
    }

    /// Enables or disables access to the web interface from the clinic's network.
    ///
    /// # Errors
    /// [`PeopleError::Store`].
    pub async fn let_network_in(self, on_network: bool, by: &Actor) -> Result<(), PeopleError> {
        let (now, event) = (self.ward.now().wall, JournalEvent::Pages { on_network, by: by.clone() });
        let kept = self.ward.commit_if_changed(now, move |ledger| {
            if ledger.is_on_network()? == Some(on_network) {
                return Ok(None);
            }
            ledger.let_network_in(on_network).map(|()| Some(event))
        });
        kept.await?;
        Ok(())
    }
}

/// An unreadable entry must not stop monitoring. Without facts, screens show no resuscitation status or allergies at all.
fn facts_of(view: &gateway_store::ReadTx<'_>, person: &Person) -> FactsView {
    view.facts(person)
        .inspect_err(|error| tracing::error!(%error, "a patient's record entries cannot be read"))
        .unwrap_or_default()
}

/// Revokes all of a patient's clients and cancels their pairing codes.
pub(crate) fn revoke_all_clients(
    ledger: &WriteTx<'_>,
    patient: &PatientId,
    by: &Actor,
    now: UnixMillis,
) -> Result<(Vec<ClientId>, Vec<JournalEvent>), StoreError> {
    let (mut gone, mut happened) = (Vec::new(), Vec::new());
    for client in ledger.clients()?.into_iter().filter(|client| client.patient == *patient) {
        if client.standing == BindingState::Active {
            let step = Step::Revoked { client: Some(client.id.clone()), by: Some(by.clone()), lost: false };
            happened.push(JournalEvent::Pairing { step, kind: client.id.kind(), patient: patient.clone() });
            ledger.revoke(&client.id, now)?;
            gone.push(client.id);
        } else if !matches!(client.standing, BindingState::Revoked(_)) {
            // Until its pairing completes, the device may still monitor another patient.
            ledger.drop_pending(&client.id)?;
        }
    }
    ledger.cancel_offers_for(patient, now)?;
    Ok((gone, happened))
}

pub(crate) fn stay_event(step: Stay, patient: &PatientId, by: &Actor) -> JournalEvent {
    JournalEvent::Patient { step, patient: patient.clone(), by: by.clone() }
}
