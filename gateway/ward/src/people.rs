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
    view::{ClinicView, PersonView},
};
use gateway_store::{StoreError, WriteTx, clients::BindingState};
use protocol::{
    id::{ClientId, PatientId},
    time::{Readable, UnixMillis},
};
use thiserror::Error;
use tokio::time::timeout;

use crate::{journal::DISK_TIMEOUT, pairing::PeopleError, services::PatientService};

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
        let (people, (name, phone)) =
            self.ward.store.read(|view| Ok((view.present_people()?, view.clinic()?))).await?;
        let directory = &mut self.ward.state().directory;
        people.into_iter().for_each(|person| drop(directory.insert(person)));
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
        let id = patient.clone();
        let read = self.ward.store.read(move |view| {
            view.refuse_if_erased(&id)?;
            Ok((view.person(&id)?, view.equipment(&id)?, view.last_unread(&id).ok().flatten()))
        });
        let (person, equipment, unread) = read.await?;
        let person = person.ok_or_else(|| PeopleError::NoPatient(patient.clone()))?;
        let view = PersonView::new(&person, equipment, self.ward.now().wall);
        let mut state = self.ward.state();
        if person.discharged.is_none() {
            // A readmitted patient may have unread messages that were not loaded at start-up.
            state.messaging.set_unread(patient, unread);
            state.update_person(&person, by, self.ward.now());
            state.send_names(patient);
        } else {
            state.directory.remove(patient);
        }
        self.ward.publish_alarms(state);
        Ok(view)
    }

    /// Lists the admitted patients, ordered by id. `all` includes discharged patients.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn people(self, all: bool) -> Result<Vec<PersonView>, StoreError> {
        let (paired, now) = (self.ward.overview().paired().await?, self.ward.now().wall);
        let equipment = self.ward.overview().equipment(&paired);
        let view = |person: &Person| {
            let equipment = equipment.get(&person.patient).cloned().unwrap_or_default();
            PersonView::new(person, equipment, now)
        };
        if !all {
            return Ok(self.ward.state().directory.people().values().map(view).collect());
        }
        let (mut people, mut after) = (Vec::new(), String::new());
        loop {
            let more = self.ward.store.list(move |view| view.people_after(&after, PAGE)).await?;
            let Some(newest) = more.last() else { return Ok(people) };
            after = newest.patient.to_string();
            people.extend(more.iter().map(view));
        }
    }

    /// Admits a patient, under the next free id if none is given. A readmitted patient retains their earlier details.
    ///
    /// # Errors
    /// [`PeopleError::Stay`], [`PeopleError::Store`].
    pub async fn admit_person(
        self,
        patient: Option<PatientId>,
        details: Details,
        by: &Actor,
    ) -> Result<PersonView, PeopleError> {
        let now = self.ward.now().wall;
        let (details, by) = (details.tidied(now).map_err(StayError::from)?, by.clone());
        if details.name.as_ref().is_none_or(String::is_empty) {
            return Err(StayError::Nameless.into());
        }
        let admitted = self.ward.store.write(move |ledger| {
            let patient = patient.map_or_else(|| ledger.free_id(), Ok)?;
            if let Some(known) = ledger.person(&patient)? {
                let name = known.details.name;
                let is_other = |name: &String| {
                    details.name.as_ref().is_some_and(|new| new.to_lowercase() != name.to_lowercase())
                };
                if known.discharged.is_none() && name.is_some() {
                    return Ok(Err(StayError::Here { id: patient, name }));
                }
                if let Some(name) = name.filter(is_other) {
                    return Ok(Err(StayError::SomebodyElse { id: patient, name }));
                }
            }
            let mut person = ledger.admit(&patient, now)?;
            person.details.change(details);
            ledger.keep_person(&person)?;
            ledger.note(&stay_event(Stay::Admitted {}, &patient, &by), now)?;
            Ok(Ok((person, by)))
        });
        let (person, by) = admitted.await??;
        let view = self.refresh(&person.patient).await?;
        self.ward.publish(JournalEvent::Patient { step: Stay::Admitted {}, patient: person.patient, by });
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
        let details = details.tidied(self.ward.now().wall).map_err(StayError::from)?;
        let moves =
            details.room.is_some() && (Details { room: None, ..details.clone() } == Details::default());
        let step = if moves { Stay::Moved {} } else { Stay::Edited {} };
        let event = stay_event(step, patient, by);
        self.change(patient, event, by, true, move |person, _| person.details.change(details)).await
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
        self.change(patient, event, by, false, move |person, _| person.standby = until).await
    }

    /// Changes a patient's record and logs `event`. `also_gone` allows changes to a discharged patient.
    pub(crate) async fn change(
        self,
        patient: &PatientId,
        event: JournalEvent,
        by: &Actor,
        also_gone: bool,
        change: impl FnOnce(&mut Person, UnixMillis) + Send + 'static,
    ) -> Result<PersonView, PeopleError> {
        let (id, now, noted) = (patient.clone(), self.ward.now().wall, event.clone());
        let changed = self.ward.store.write(move |ledger| {
            let mut person = ledger.person(&id)?.ok_or(StoreError::UnknownClient)?;
            if person.discharged.is_some() && !also_gone {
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
        }
        if !matches!(client.standing, BindingState::Revoked(_)) {
            ledger.revoke(&client.id, now)?;
            gone.push(client.id);
        }
    }
    ledger.cancel_offers_for(patient, now)?;
    Ok((gone, happened))
}

pub(crate) fn stay_event(step: Stay, patient: &PatientId, by: &Actor) -> JournalEvent {
    JournalEvent::Patient { step, patient: patient.clone(), by: by.clone() }
}
