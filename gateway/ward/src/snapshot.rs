//! How everything stands now: beds, wearables, the gateway. Made from who is paired, which changes seldom, and from what the ward
//! knows at the moment.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use gateway_model::{
    event::{QuantityView, rfc3339},
    load::Load,
    view::{
        LastDrillView, PatientView, Reading, Status, WearableView, Without, reach::LastDrill,
        wearables::PublishedImage,
    },
};
use gateway_reports::proof::Fingerprint;
use gateway_store::{
    Integrity, StoreError,
    clients::{EnrolledClient, Standing},
};
use protocol::{
    cadence::Settings,
    credential::{ClientKind, Suite},
    id::{ClientId, DeviceId, PatientId},
    reading::Method,
    time::Monotonic,
};

use crate::{State, Ward, beds, beds::Newest, elapsed_ms};

/// Wearables need so long to come back to a gateway that has just started.
pub(crate) const COMING_BACK: Monotonic = Monotonic(15_000);

/// Patients who are looked at before somebody else has a turn: samples wait meanwhile.
pub const AT_ONCE: usize = 25;

/// Who is paired, as the store has it.
#[derive(Debug)]
pub struct Paired {
    pub(crate) clients: Vec<EnrolledClient>,
    settings: BTreeMap<DeviceId, Settings>,
    last_drill: Option<LastDrill>,
    images: Vec<PublishedImage>,
}

impl Ward {
    /// Reads who is paired.
    ///
    /// # Errors
    /// The store's.
    pub async fn paired(&self) -> Result<Paired, StoreError> {
        let read = self.store.list(|view| {
            let clients = view.clients()?.into_iter().filter(|client| client.standing == Standing::Active);
            let clients: Vec<EnrolledClient> = clients.collect();
            let mut settings = BTreeMap::new();
            for client in &clients {
                if let ClientId::Wearable(device) = client.id {
                    settings.extend(view.settings(device)?.map(|set| (device, set)));
                }
            }
            // A damaged image must not blank the screens; the list of images tells of it.
            let images = view.firmware().unwrap_or_default();
            Ok(Paired { clients, settings, last_drill: view.last_drill()?, images })
        });
        let paired = read.await?;
        self.learn_worn(&paired);
        Ok(paired)
    }

    /// The beds that have a computer, a device, an alarm or an observation, by patient.
    ///
    /// # Errors
    /// The store's.
    pub async fn patients(&self) -> Result<Vec<PatientView>, StoreError> {
        let paired = self.paired().await?;
        let all = self.all_beds(&paired);
        let mut beds: Vec<PatientView> =
            all.chunks(AT_ONCE).flat_map(|some| self.beds_of(&paired, some, true)).collect();
        beds.retain(|bed| {
            bed.has_computer
                || bed.without != Some(Without::NoWearable)
                || !bed.needs.is_empty()
                || !bed.monitoring.spot.is_empty()
        });
        Ok(beds)
    }

    /// The paired wearables.
    ///
    /// # Errors
    /// The store's.
    pub async fn wearables(&self) -> Result<Vec<WearableView>, StoreError> {
        Ok(self.wearables_of(&self.paired().await?))
    }

    /// Whose beds there are, by id.
    pub fn all_beds(&self, paired: &Paired) -> Vec<PatientId> {
        let state = self.state();
        let all = state.people.keys().chain(state.valid(paired).map(|client| &client.patient));
        all.collect::<BTreeSet<_>>().into_iter().cloned().collect()
    }

    /// Some beds to which values came since this was asked last; `wanted`: whether somebody wants to know from now on.
    pub fn fresh_beds(&self, wanted: bool) -> Vec<PatientId> {
        let mut state = self.state();
        if !wanted {
            state.fresh = None;
            return Vec::new();
        }
        let [next, later] = state.fresh.get_or_insert_default();
        if next.is_empty() {
            std::mem::swap(next, later);
        }
        std::iter::from_fn(|| next.pop_first()).take(AT_ONCE).collect()
    }

    /// The beds of some patients; `with_samples`: with the last sample of each, which repeats what the readings say. Of many, ask for
    /// [`AT_ONCE`], so that no alarm has to wait for all of them.
    pub fn beds_of(&self, paired: &Paired, patients: &[PatientId], with_samples: bool) -> Vec<PatientView> {
        // What is missing at this moment, and not a second ago.
        self.look_after(patients);
        let state = self.state();
        let mut beds: BTreeMap<&PatientId, Vec<&EnrolledClient>> =
            patients.iter().map(|patient| (patient, Vec::new())).collect();
        for client in state.valid(paired) {
            if let Some(clients) = beds.get_mut(&client.patient) {
                clients.push(client);
            }
        }
        let bed = |(patient, clients): (&PatientId, Vec<&EnrolledClient>)| {
            self.bed(&state, patient, &clients, with_samples)
        };
        beds.into_iter().map(bed).collect()
    }

    /// Whether patients have a computer, and their wearables, by name.
    pub(crate) fn equipment(&self, paired: &Paired) -> BTreeMap<PatientId, (bool, Vec<String>)> {
        let mut equipment: BTreeMap<PatientId, (bool, Vec<String>)> = BTreeMap::new();
        for client in self.state().valid(paired) {
            let (has_computer, wearables) = equipment.entry(client.patient.clone()).or_default();
            match &client.id {
                ClientId::Patient(_) => *has_computer = true,
                ClientId::Wearable(device) => {
                    wearables
                        .push(client.name.as_ref().map_or_else(|| device.to_string(), ToString::to_string));
                }
            }
        }
        equipment
    }

    fn bed(
        &self,
        state: &State,
        patient: &PatientId,
        clients: &[&EnrolledClient],
        with_samples: bool,
    ) -> PatientView {
        let time = self.now();
        let now = time.mono;
        let person = state.people.get(patient);
        let computer = clients.iter().find(|client| client.id.kind() == ClientKind::Patient);
        let session = computer.and_then(|computer| state.roster.session(&computer.id));
        let newest = state.beds.newest(patient, now);
        let clock_was_set = state.clocks.was_just_set(time);
        let waits_for_disk = clients.iter().any(|client| state.waits_for_disk(&client.id, now));
        let away = state.away.contains(patient);
        let standby = person.and_then(|person| person.on_standby(time.wall));
        let readings = state.beds.readings(patient, now);
        // On standby a device may lie on a table.
        let watched = person.filter(|_| standby.is_none());
        let beyond = watched.map(|person| beds::beyond(&readings, &person.limits, now)).unwrap_or_default();
        let rhythm = beds::rhythm(&readings, now);
        let mut readings: Vec<Reading> = readings.iter().map(|reading| reading_view(reading, now)).collect();
        state.add_spot_readings(patient, &mut readings, time);
        let mut needs: Vec<_> =
            state.watching.alarms.of(patient).map(|alarm| state.alarm_view(alarm, time)).collect();
        needs.sort_by_key(gateway_model::view::AlarmView::place_at_bed);
        PatientView {
            id: patient.to_string(),
            name: person.and_then(|person| person.details.name.clone()),
            room: person.and_then(|person| person.details.room.clone()),
            needs,
            no_alarm: person.iter().flat_map(|person| person.limits.off()).collect(),
            beyond,
            standby_until: standby.map(rfc3339),
            connected: session.is_some(),
            since: session.map(|s| s.since).or_else(|| computer.and_then(|c| c.last_seen)).map(rfc3339),
            session: session.map(|s| s.session.to_string()),
            source: session.map(|s| s.source.clone()),
            epoch: session.map(|_| state.roster.epoch().to_string()),
            has_computer: computer.is_some(),
            without: state.without(patient, time),
            rhythm: (!readings.is_empty()).then_some(rhythm),
            readings,
            last_vitals: newest.filter(|_| with_samples).map(Newest::view),
            vitals_age_ms: newest.map(|newest| millis(newest.age(now))),
            vitals_current: newest.is_some_and(|newest| newest.is_current(now)),
            post_quantum: session.map(|s| s.post_quantum),
            away,
            clock_ahead_ms: computer.and_then(|computer| state.clocks.of(&computer.id, time)),
            clock_was_set,
            waits_for_disk,
            news2: state.score_view(patient, time).map(Box::new),
            question_since: state.consultations.waits_since(patient).map(rfc3339),
            last_unread: state.consultations.last_unread(patient).map(rfc3339),
            monitoring: person.map(|person| state.monitoring_view(person, time)).unwrap_or_default(),
        }
    }

    pub fn wearables_of(&self, paired: &Paired) -> Vec<WearableView> {
        let now = self.now().mono;
        let state = self.state();
        let is_on_body = |client: &EnrolledClient| match client.id {
            ClientId::Wearable(id) => state.capabilities(id).detects_contact,
            ClientId::Patient(_) => false,
        };
        let mut worn = BTreeMap::<&PatientId, usize>::new();
        for client in state.valid(paired).filter(|client| is_on_body(client)) {
            *worn.entry(&client.patient).or_default() += 1;
        }
        let view = |client: &EnrolledClient| {
            let ClientId::Wearable(id) = client.id else { return None };
            let (session, device) = (state.roster.session(&client.id), state.devices.get(&id));
            let heard = device.and_then(|device| device.heard);
            let status = device.and_then(|device| device.view(now));
            let tried = state.trials.iter().filter(|trial| trial.only.contains(&id));
            let offered = paired.images.iter().chain(tried.map(|trial| &trial.image));
            Some(WearableView {
                id: id.to_string(),
                name: client.name.as_ref().map(ToString::to_string),
                patient: client.patient.to_string(),
                connected: session.is_some(),
                since: session.map(|s| s.since).or(client.last_seen).map(rfc3339),
                overdue: session.is_some() && device.is_some_and(|device| device.is_overdue(now)),
                update_withdrawn: status.as_ref().is_some_and(|status| status.waits_in_vain(offered)),
                status,
                worn_with_another: is_on_body(client) && worn.get(&client.patient) > Some(&1),
                has_dead_sensor: state.has_dead_sensor(&client.patient, id, now),
                set: paired.settings.get(&id).map(|set| (set.cadence().sample_ms, set.cadence().upload_ms)),
                kept_live: state.needs_live(&client.patient, id),
                suite: client.suite.map(Suite::number),
                post_quantum: client.suite.map(Suite::is_post_quantum),
                origin: state.capabilities(id).has_insecure_link.then(|| Method::INSECURE_LINK.to_string()),
                brokered: state.brokered.contains(&id),
                copied: device.is_some_and(|device| device.copies.are_known(now)),
                has_no_time: device.is_some_and(|device| device.uptime.has_no_time()),
                takes_clock: device.is_some_and(|device| device.takes_clock),
                data_age_ms: heard.map(|(at, _)| elapsed_ms(now, at)),
                simulated: heard.is_some_and(|(_, simulated)| simulated),
            })
        };
        state.valid(paired).filter_map(view).collect()
    }

    /// The gateway as a whole; the caller adds what the ward does not know (addresses, folder, key protection).
    pub fn status_of(&self, paired: &Paired) -> Status {
        let now = self.now();
        let hospital = self.hospital_status(now.mono);
        let (storage, storage_damaged) = self.storage();
        let storage_checking = match &*self.store.integrity().borrow() {
            Integrity::Checking(table) => Some(table.clone()),
            Integrity::Good | Integrity::Damaged(_) => None,
        };
        let state = self.state();
        let connected = |kind| state.roster.sessions().filter(|(client, _)| client.kind() == kind).count();
        let count = |kind| state.valid(paired).filter(|client| client.id.kind() == kind).count();
        Status {
            doctor: self.identity.doctor.to_string(),
            clinic: state.clinic.clone(),
            gateway: self.identity.gateway.to_string(),
            version: env!("CARGO_PKG_VERSION").into(),
            patients_listen: String::new(),
            wearables_listen: String::new(),
            patients_address: None,
            wearables_address: None,
            worries: Vec::new(),
            certificates_ending: state.certificates.ending,
            unattended: state.unattended(),
            coverage: state.coverage(),
            legacy: state.legacy_status(paired, now.mono),
            hospital,
            profile: self.profile(),
            mqtt: state.health.brokers(),
            central: state.health.central(),
            channels: state.channel_views(|_| false),
            web: None,
            web_trouble: None,
            metrics: None,
            pid: 0,
            data_dir: String::new(),
            uptime_ms: elapsed_ms(now.mono, Monotonic(0)),
            patients_connected: connected(ClientKind::Patient),
            patients_paired: count(ClientKind::Patient),
            wearables_connected: connected(ClientKind::Wearable),
            wearables_paired: count(ClientKind::Wearable),
            reach: Some(state.reach(now.mono)),
            last_drill: paired.last_drill.map(LastDrillView::from),
            alert_key: Fingerprint::of(&self.keyring().alert_key().verifying_key()).to_string(),
            epoch: state.roster.epoch().to_string(),
            storage,
            storage_checking,
            storage_damaged,
            key_protection: String::new(),
            samples_stored: state.health.samples_stored(),
            samples: state.health.storage().samples,
            store_bytes: state.health.storage().bytes,
            days_left: state.health.storage().days_left,
            to_take_over: state.health.storage().to_take_over,
            refused: state.refusals.total(),
            refused_resumptions: state.refusals.resumptions(),
            refused_before_pairing: state.refusals.before_pairing(),
            not_paired: state.refusals.not_paired(now.mono),
            gateway_clock_ahead_ms: state.clocks.own_error(now),
            replaced_since: state.lives.replaced_since().map(rfc3339),
            audit_disputed: state.audit.disputed(now.wall),
            left_unrecorded: None,
            last_backup: None,
            backup: None,
            second: self.second_view(),
            load: Load::on_disk(self.store.longest_commit()),
        }
    }
}

impl State {
    /// The clients whose pairing holds, also where the disk does not know yet that it was revoked.
    pub(crate) fn valid<'a>(&'a self, paired: &'a Paired) -> impl Iterator<Item = &'a EnrolledClient> {
        paired.clients.iter().filter(|client| !self.unwritten.is_revoked(&client.id, client.key_id))
    }

    pub(crate) fn waits_for_disk(&self, client: &ClientId, now: Monotonic) -> bool {
        let ClientId::Wearable(id) = client else { return false };
        self.devices.get(id).and_then(|device| device.late_from).is_some_and(|late| now >= late)
            && self.roster.session(client).is_some()
    }
}

fn reading_view(beds::Reading { from, quantity }: &beds::Reading<'_>, now: Monotonic) -> Reading {
    Reading {
        device: from.device.to_string(),
        seq: from.sample.seq.0,
        quantity: QuantityView::new(quantity),
        age_ms: millis(from.age(now)),
        current: from.is_current(now),
        limit_ms: from.limit().map(millis),
        simulated: from.sample.simulated,
        origin: from.sample.insecure_origin().map(|origin| origin.to_string()),
    }
}

fn millis(age: Duration) -> u64 {
    u64::try_from(age.as_millis()).unwrap_or(u64::MAX)
}
