//! Whose a hospital's device is, and its session, which lasts while it sends. Its first message gives it the patient of its topic; after
//! that only a person gives it one, so that nobody who was discharged comes back by a device that was left on.

use std::{collections::BTreeMap, time::Duration};

use gateway_model::{
    actor::Actor,
    journal::{JournalEvent, KeyStep, Stay},
    view::KeyView,
};
use gateway_store::{StoreError, WriteTx, hospital::HospitalDevice};
use host::entropy::random_bytes;
use protocol::{
    error::Fault,
    id::{KeyId, PatientId, WearableName},
    time::{Monotonic, UnixMillis},
};

use super::{
    Hospital, Source,
    keys::{KeyError, key_event},
    opening::Opened,
};
use crate::{inputs::Feed, people::stay_event, services::MqttService, state::sessions::SessionEnd};

/// A device is away when its values have been too old for so long.
const SILENCE: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct Session {
    pub(super) feed: Feed,
    /// When its last message came, and how old its values may grow.
    pub(super) heard: Monotonic,
    pub(super) limit: Duration,
    /// Whether that was too old to be shown, or had no time that can be believed.
    pub(super) is_late: bool,
    pub(super) is_undated: bool,
    /// The sealed time of the last that was shown ahead of its turn, and when that came.
    pub(super) previewed: Option<(UnixMillis, UnixMillis)>,
    /// Whether none is stored yet.
    pub(super) is_new: bool,
}

impl Session {
    pub(super) fn is_open(&self) -> bool {
        self.feed.ended().is_none()
    }
}

/// What a device's row has to learn from a message.
struct Greeting {
    hospital: String,
    patient: Option<PatientId>,
    is_simulated: bool,
    taken: UnixMillis,
}

impl Hospital {
    fn greeting(&self, opened @ Opened { bed, vitals, .. }: &Opened) -> Option<(WearableName, Greeting)> {
        let stored = &self.devices.get(&bed.device)?.stored;
        if stored.hospital.is_some() && (vitals.simulated || !stored.is_made_up) {
            return None;
        }
        // Two hospitals may each have a patient of this id; then the device's id is the patient's.
        let ending = format!("_{}", bed.patient);
        let has_ending = |name: &&WearableName| {
            let from = name.as_str().len().saturating_sub(ending.len());
            name.as_str().get(from..).is_some_and(|end| end.eq_ignore_ascii_case(&ending))
        };
        let is_alone = self.devices.keys().filter(has_ending).count() == 1;
        let patient = if is_alone { Some(bed.patient.clone()) } else { bed.device.as_str().parse().ok() };
        let (hospital, taken) = (bed.hospital.clone(), opened.taken());
        Some((bed.device.clone(), Greeting { hospital, patient, is_simulated: vitals.simulated, taken }))
    }
}

impl Greeting {
    /// `is_production`: a SIMULATED device then gets no patient whom somebody has entered.
    fn keep(
        self,
        ledger: &WriteTx<'_>,
        mut device: HospitalDevice,
        is_production: bool,
        now: UnixMillis,
    ) -> Result<Vec<JournalEvent>, StoreError> {
        let (by, mut happened) = (Actor::program("the device's first message"), Vec::new());
        (device.hospital, device.is_made_up) = (Some(self.hospital), false);
        if let (Some(named), false) = (self.patient, ledger.was_worn(device.id)?) {
            let alike = ledger.alike(&named)?;
            let patient = alike.first().filter(|_| !alike.contains(&named)).cloned().unwrap_or(named);
            let person = ledger.person(&patient)?;
            if person.is_some() && is_production && self.is_simulated {
                return Ok(happened);
            }
            let is_new = person.is_none() && ledger.erasure(&patient)?.is_none();
            if is_new {
                ledger.admit(&patient, now)?;
                device.is_made_up = self.is_simulated;
                happened.push(stay_event(Stay::Admitted {}, &patient, &by));
            }
            if is_new || person.is_some_and(|person| person.discharged.is_none()) {
                let assignment = KeyId::from_bytes(random_bytes());
                ledger.bind_sender(device.id, &device.name, assignment, &patient, self.taken)?;
                happened.push(key_event(KeyStep::Assigned { patient }, &device.name, &by));
            }
        }
        ledger.keep_hospital_device(&device)?;
        ledger.note_all(&happened, now)?;
        Ok(happened)
    }
}

impl MqttService<'_> {
    /// Devices that are heard for the first time get their patients, who are entered without a name if they were never here.
    pub(super) async fn greet(self, opened: &[Opened]) -> Result<(), StoreError> {
        let greetings: BTreeMap<_, _> =
            opened.iter().rev().filter_map(|opened| self.hospital().greeting(opened)).collect();
        if greetings.is_empty() {
            return Ok(());
        }
        let (names, now, is_production) =
            (greetings.keys().cloned().collect(), self.ward.now().wall, self.ward.is_production());
        let kept = self.ward.store.write(move |ledger| {
            let mut happened = Vec::new();
            for (name, greeting) in greetings {
                let device = ledger.hospital_device(&name)?.ok_or(StoreError::UnknownClient)?;
                happened.extend(greeting.keep(ledger, device, is_production, now)?);
            }
            Ok(happened)
        });
        for happening in kept.await? {
            match &happening {
                JournalEvent::Patient { patient, .. } => drop(self.ward.admissions().refresh(patient).await),
                JournalEvent::Key { step: KeyStep::Assigned { patient }, device, .. } => {
                    self.hand_over(device, patient);
                }
                _ => {}
            }
            self.ward.publish(happening);
        }
        self.reload_devices(names).await.map(drop)
    }

    fn hand_over(self, name: &WearableName, patient: &PatientId) {
        let Some(id) = self.hospital().devices.get(name).map(|device| device.stored.id) else { return };
        self.ward.with_alarms(|state, now| state.assign_source(patient, id, Some(name.to_string()), now));
    }

    /// Gives a device that is nobody's to a patient, whatever its topic says.
    ///
    /// # Errors
    /// [`KeyError`] names the cause.
    pub async fn assign_device(
        self,
        name: &str,
        patient: &PatientId,
        by: &Actor,
    ) -> Result<Vec<KeyView>, KeyError> {
        let HospitalDevice { id, name, .. } = self.keyed_device(name)?;
        let assigned = key_event(KeyStep::Assigned { patient: patient.clone() }, &name, by);
        let called = name.clone();
        let mark_as_real = move |ledger: &WriteTx<'_>| {
            let device = ledger.hospital_device(&called)?;
            device.map_or(Ok(()), |device| {
                ledger.keep_hospital_device(&HospitalDevice { is_made_up: false, ..device })
            })
        };
        self.ward.inputs().assign(id, &name, patient, assigned, mark_as_real).await?;
        self.reload_devices(vec![name.clone()]).await?;
        self.keys(Some(name.as_str())).await
    }

    /// Begins the sessions of those that are a patient's, as many as can be. Nothing is written. Gives those whose rows are damaged:
    /// waiting for them would hold up all others.
    pub(super) async fn open_sessions(
        self,
        opened: &[Opened],
        source: &Source,
    ) -> Result<Vec<WearableName>, Fault> {
        let _alone = self.ward.seating.lock().await;
        let absent: BTreeMap<_, _> = {
            let hospital = self.hospital();
            let names = opened.iter().map(|opened| &opened.bed.device);
            let absent = names.filter(|name| !hospital.sessions.get(name).is_some_and(Session::is_open));
            let absent = absent.filter_map(|name| Some((name, hospital.devices.get(name)?)));
            let assigned = absent.filter(|(_, device)| !device.is_nobodys);
            assigned.map(|(name, device)| (name, device.stored.id)).collect()
        };
        if !absent.is_empty() {
            self.end_hospital_sessions();
        }
        let (mut all, mut damaged) = (Ok(()), Vec::new());
        for (name, id) in absent {
            let feed = match self.ward.inputs().attach(id, &source.url, source.cadence).await {
                Ok(Some(session)) => session,
                Ok(None) | Err(Fault::DeniedUnknown) => {
                    self.hospital().devices.entry(name.clone()).and_modify(|device| device.is_nobodys = true);
                    continue;
                }
                Err(fault) => {
                    match self.ward.store.read(move |view| view.next_seq(id)).await {
                        Err(StoreError::Damaged(_)) => damaged.push(name.clone()),
                        _ => all = Err(fault),
                    }
                    continue;
                }
            };
            let session = Session {
                feed,
                heard: self.ward.now().mono,
                limit: source.cadence.age_limit(),
                is_late: false,
                is_undated: false,
                previewed: None,
                is_new: true,
            };
            self.hospital().sessions.insert(name.clone(), session);
        }
        all.map(|()| damaged)
    }

    /// Those that the ward has ended, and those of devices that have fallen silent.
    pub(crate) fn end_hospital_sessions(self) {
        let now = self.ward.now().mono;
        let is_over = |_: &WearableName, session: &mut Session| {
            // It can be told nothing.
            while session.feed.next_request().is_some() {}
            !session.is_open() || now.since(session.heard) > session.limit + SILENCE
        };
        for (_, Session { feed, .. }) in self.hospital().sessions.extract_if(.., is_over) {
            let end = feed
                .ended()
                .unwrap_or_else(|| SessionEnd::Lost("nothing of it comes through the broker".into()));
            feed.close(end);
        }
    }

    /// Whether nobody is behind a bed: a simulator brought it about, nobody has named it, and nothing else belongs to it.
    pub(super) fn is_made_up(self, device: &HospitalDevice, patient: &PatientId) -> bool {
        let state = self.ward.state();
        device.is_made_up
            && state.directory.get(patient).is_none_or(|person| person.details.name.is_none())
            && state.devices.worn_by(patient).len() <= 1
            && !state.directory.paired().contains(patient)
    }
}
