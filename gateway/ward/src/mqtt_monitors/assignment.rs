//! Patient assignment and sessions for MQTT monitors. A session lasts while the device sends.
//!
//! A device's first message assigns it to the patient named in its topic. Later assignments are manual, so that a
//! device left switched on cannot readmit a discharged patient.

use std::{collections::BTreeMap, time::Duration};

use gateway_model::{
    actor::Actor,
    journal::{JournalEvent, KeyStep, Stay},
    view::KeyView,
};
use gateway_store::{StoreError, WriteTx, hospital::HospitalDevice};
use hospital::Bed;
use host::entropy::random_bytes;
use protocol::{
    error::Fault,
    id::{KeyId, PatientId, WearableName},
    time::{Monotonic, UnixMillis},
};

use super::{
    MqttMonitors, Source,
    decryption::ValidatedReading,
    keys::{KeyError, key_event},
};
use crate::{inputs::Feed, people::stay_event, services::MqttService, state::sessions::SessionEnd};

/// A monitor counts as disconnected once its values have been stale for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct Session {
    pub(super) feed: Feed,
    /// When the last message arrived. `limit` is the age at which values become stale.
    pub(super) heard: Monotonic,
    pub(super) limit: Duration,
    /// Whether the last reading was too old to display. `is_undated` means that it had no plausible timestamp.
    pub(super) is_late: bool,
    pub(super) is_undated: bool,
    /// The device timestamp and arrival time of the last reading that was displayed ahead of a backlog.
    pub(super) previewed: Option<(UnixMillis, UnixMillis)>,
    /// The device timestamp of each sign's last previewed value.
    previewed_signs: [Option<UnixMillis>; hospital::vitals::INPUTS.len()],
    /// The device's transit time without a queue: that of its last preview, or a shorter one since.
    pub(super) base_transit_ms: Option<i64>,
    /// Whether no sample of this session has been stored yet.
    pub(super) is_new: bool,
}

impl Session {
    /// Records a preview, and removes the values that a later reading has superseded. Returns whether any remain.
    pub(super) fn retain_newest(&mut self, reading: &mut ValidatedReading) -> bool {
        let (time, arrived) = (reading.vitals.time.unwrap_or(reading.arrived), reading.arrived);
        let was_clock_corrected = reading.dated().is_some()
            && self.previewed.is_some_and(|(last, came)| last > time.max(arrived) && arrived > came);
        if was_clock_corrected {
            (self.previewed, self.previewed_signs) = Default::default();
        }
        if self.previewed.is_none_or(|(last, _)| time > last) {
            self.previewed = Some((time, arrived));
        }
        for (value, last) in reading.vitals.values.iter_mut().zip(&mut self.previewed_signs) {
            *value = value.filter(|_| Some(time) > *last);
            *last = value.map(|_| time).or(*last);
        }
        reading.vitals.values.iter().any(Option::is_some)
    }

    /// How long a reading waited at the broker, regardless of the device's clock.
    pub(super) fn queue_delay(&mut self, reading: &ValidatedReading) -> Option<Duration> {
        let transit = reading.transit_ms()?;
        let base = self.base_transit_ms.insert(self.base_transit_ms.unwrap_or(transit).min(transit));
        Some(Duration::from_millis(transit.abs_diff(*base)))
    }

    pub(super) fn is_open(&self) -> bool {
        self.feed.ended().is_none()
    }
}

/// The details from a device's first message that are saved in its stored record.
struct FirstContact {
    hospital: String,
    patient: Option<PatientId>,
    is_simulated: bool,
    taken: UnixMillis,
}

impl MqttMonitors {
    /// The first contacts among these readings.
    fn first_contacts(&self, opened: &[ValidatedReading]) -> BTreeMap<WearableName, FirstContact> {
        let is_first = |ValidatedReading { bed, vitals, .. }: &&ValidatedReading| {
            let stored = self.devices.get(&bed.device).map(|device| &device.stored);
            stored.is_some_and(|stored| stored.hospital.is_none() || !vitals.simulated && stored.is_made_up)
        };
        let first: Vec<_> = opened.iter().filter(is_first).collect();
        // If two hospitals use the same patient id, use the device's name as the patient id to keep them apart.
        let key = |bed: &Bed| bed.patient.as_str().to_ascii_lowercase();
        let mut uses: BTreeMap<_, _> = first.iter().map(|opened| (key(&opened.bed), 0)).collect();
        if uses.is_empty() {
            return BTreeMap::new();
        }
        for name in self.devices.keys().map(|name| name.as_str().to_ascii_lowercase()) {
            for ending in name.match_indices('_').filter_map(|(at, _)| name.get(at + 1..)) {
                uses.get_mut(ending).into_iter().for_each(|count| *count += 1);
            }
        }
        let contact = |opened @ ValidatedReading { bed, vitals, .. }: &ValidatedReading| {
            let is_alone = uses.get(&key(bed)) == Some(&1);
            let patient = if is_alone { Some(bed.patient.clone()) } else { bed.device.as_str().parse().ok() };
            let (hospital, taken) = (bed.hospital.clone(), opened.taken());
            (bed.device.clone(), FirstContact { hospital, patient, is_simulated: vitals.simulated, taken })
        };
        first.into_iter().rev().map(contact).collect()
    }
}

impl FirstContact {
    /// Stores a device's first contact and assigns its patient. In production, a SIMULATED device is never assigned to
    /// an existing patient.
    fn save(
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
        ledger.save_hospital_device(&device)?;
        ledger.append_events(&happened, now)?;
        Ok(happened)
    }
}

impl MqttService<'_> {
    /// Assigns patients to devices that are sending for the first time. Unknown patients are admitted without a name.
    pub(super) async fn register_first_contacts(self, opened: &[ValidatedReading]) -> Result<(), StoreError> {
        let greetings = self.hospital().first_contacts(opened);
        if greetings.is_empty() {
            return Ok(());
        }
        let (names, now, is_production) =
            (greetings.keys().cloned().collect(), self.ward.now().wall, self.ward.is_production());
        let version = self.ward.state().devices.version();
        let kept = self.ward.store.write(move |ledger| {
            let mut happened = Vec::new();
            for (name, greeting) in greetings {
                let device = ledger.hospital_device(&name)?.ok_or(StoreError::UnknownClient)?;
                happened.extend(greeting.save(ledger, device, is_production, now)?);
            }
            Ok(happened)
        });
        for event in kept.await? {
            match &event {
                JournalEvent::Patient { patient, .. } => drop(self.ward.admissions().refresh(patient).await),
                JournalEvent::Key { step: KeyStep::Assigned { patient }, device, .. } => {
                    self.apply_assignment(device, patient, version);
                }
                _ => {}
            }
            self.ward.publish(event);
        }
        self.reload_devices(names).await.map(drop)
    }

    fn apply_assignment(self, name: &WearableName, patient: &PatientId, version: u64) {
        let Some(id) = self.hospital().devices.get(name).map(|device| device.stored.id) else { return };
        self.ward.inputs().apply_assignment(id, name, patient, version);
    }

    /// Assigns an unassigned MQTT monitor to a patient, regardless of the patient named in its topic.
    ///
    /// # Errors
    /// See [`KeyError`] for the possible causes.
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
                ledger.save_hospital_device(&HospitalDevice { is_made_up: false, ..device })
            })
        };
        self.ward.inputs().assign(id, &name, patient, assigned, mark_as_real).await?;
        self.reload_devices(vec![name.clone()]).await?;
        self.keys(Some(name.as_str())).await
    }

    /// Opens sessions for as many assigned devices as possible, without writing to the store. Returns the devices
    /// skipped because their rows are corrupt; retrying them would block the others.
    pub(super) async fn open_sessions(
        self,
        opened: &[ValidatedReading],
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
                base_transit_ms: None,
                is_undated: false,
                previewed: None,
                previewed_signs: Default::default(),
                is_new: true,
            };
            self.hospital().sessions.insert(name.clone(), session);
        }
        all.map(|()| damaged)
    }

    /// Closes the MQTT monitor sessions that the ward has ended or whose device has stopped sending.
    pub(crate) fn end_hospital_sessions(self) {
        let now = self.ward.now().mono;
        let is_over = |_: &WearableName, session: &mut Session| {
            // Discard queued requests, because an MQTT monitor cannot receive commands.
            while session.feed.next_request().is_some() {}
            !session.is_open() || now.since(session.heard) > session.limit + IDLE_TIMEOUT
        };
        for (_, Session { feed, .. }) in self.hospital().sessions.extract_if(.., is_over) {
            let end = feed.ended().unwrap_or_else(|| {
                SessionEnd::Lost("no messages from the device are arriving through the broker".into())
            });
            feed.close(end);
        }
    }

    /// Whether the patient exists only in a simulation: a simulated device created the record, which has no name, no
    /// other device and no computer.
    pub(super) fn is_simulated_patient(self, device: &HospitalDevice, patient: &PatientId) -> bool {
        let state = self.ward.state();
        device.is_made_up
            && state.directory.get(patient).is_none_or(|person| person.details.name.is_none())
            && state.devices.worn_by(patient).len() <= 1
            && !state.directory.paired().contains(patient)
    }
}
