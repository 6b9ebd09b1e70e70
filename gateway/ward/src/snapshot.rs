//! Snapshots of the beds, wearables and gateway status. They combine the stored pairings, which rarely change, with the
//! ward's live state.

use std::collections::{BTreeMap, BTreeSet};

use gateway_model::{
    event::rfc3339,
    load::Load,
    view::{
        LastDrillView, NoVitalsReason, PatientView, Status, WearableView, reach::LastDrill,
        wearables::PublishedImage,
    },
};
use gateway_reports::proof::Fingerprint;
use gateway_store::{Integrity, StoreError, clients::EnrolledClient};
use protocol::{
    cadence::Settings,
    credential::{ClientKind, Suite},
    id::{ClientId, DeviceId, PatientId},
    reading::Method,
    time::Monotonic,
};

use crate::{
    devices::name_of,
    elapsed_ms,
    services::OverviewService,
    state::{broadcasts::Broadcasts, sessions::Sessions},
};

/// Number of patients processed each time the ward's lock is taken. Incoming samples wait while it is held.
pub const BEDS_PER_LOCK: usize = 25;

/// The paired clients, their settings and related data, as read from the store.
#[derive(Debug)]
pub struct PairedClients {
    pub(crate) clients: Vec<EnrolledClient>,
    /// The positions of each patient's clients.
    by_patient: BTreeMap<PatientId, Vec<usize>>,
    settings: BTreeMap<DeviceId, Settings>,
    last_drill: Option<LastDrill>,
    images: Vec<PublishedImage>,
}

impl PairedClients {
    pub const fn count(&self) -> usize {
        self.clients.len()
    }

    /// The patient of each client that is not revoked.
    pub(crate) fn owners(&self, sessions: &Sessions) -> BTreeMap<&ClientId, &PatientId> {
        sessions.valid(&self.clients).map(|client| (&client.id, &client.patient)).collect()
    }
}

impl OverviewService<'_> {
    /// Reads the paired clients and refreshes the cached device assignments.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn paired(self) -> Result<PairedClients, StoreError> {
        let version = self.ward.state().devices.version();
        let read = self.ward.store.list(|view| {
            let clients: Vec<_> = view.clients()?.into_iter().filter(EnrolledClient::is_paired).collect();
            let (mut settings, mut by_patient) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
            for (at, client) in clients.iter().enumerate() {
                by_patient.entry(client.patient.clone()).or_default().push(at);
                if let ClientId::Wearable(device) = client.id {
                    settings.extend(view.settings(device)?.map(|set| (device, set)));
                }
            }
            // A corrupt firmware image must not blank the screens. The firmware list reports the error.
            let images = view.firmware().unwrap_or_default();
            Ok(PairedClients { clients, by_patient, settings, last_drill: view.last_drill()?, images })
        });
        let paired = read.await?;
        self.ward.with_alarms(|state, now| state.load_assignments(&paired.clients, version, now));
        Ok(paired)
    }

    /// The beds that have a computer, a device, an alarm or an observation, by patient.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn patients(self) -> Result<Vec<PatientView>, StoreError> {
        let paired = self.paired().await?;
        let all = self.all_beds(&paired);
        let mut beds: Vec<PatientView> =
            all.chunks(BEDS_PER_LOCK).flat_map(|some| self.beds_of(&paired, some, true)).collect();
        beds.retain(|bed| {
            bed.has_computer
                || bed.without != Some(NoVitalsReason::NoWearable)
                || !bed.needs.is_empty()
                || !bed.monitoring.spot.is_empty()
        });
        Ok(beds)
    }

    /// The paired wearables.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn wearables(self) -> Result<Vec<WearableView>, StoreError> {
        Ok(self.wearables_of(&self.paired().await?))
    }

    /// Returns the sorted ids of all patients who are admitted or have a paired client.
    pub fn all_beds(self, paired: &PairedClients) -> Vec<PatientId> {
        let state = self.ward.state();
        let with_clients = state.sessions.valid(&paired.clients).map(|client| &client.patient);
        let all = state.directory.people().keys().chain(with_clients);
        all.collect::<BTreeSet<_>>().into_iter().cloned().collect()
    }

    /// Returns a batch of beds that have received values since the last call. `wanted` turns this tracking on or off.
    pub fn fresh_beds(self, wanted: bool) -> Vec<PatientId> {
        self.ward.state().monitor.fresh_beds(wanted, BEDS_PER_LOCK)
    }

    /// Returns these patients' bed views. `with_samples` adds each bed's latest raw sample. Pass at most [`BEDS_PER_LOCK`]
    /// patients per call, so that the lock does not delay alarms. Omits patients who have been discharged meanwhile.
    pub fn beds_of(
        self,
        paired: &PairedClients,
        patients: &[PatientId],
        with_samples: bool,
    ) -> Vec<PatientView> {
        // Re-evaluate first, because the periodic check for missing data may be a second old.
        self.ward.monitoring().check_patients(patients);
        let state = self.ward.state();
        let bed = |patient: &PatientId| {
            let clients =
                paired.by_patient.get(patient).into_iter().flatten().filter_map(|at| paired.clients.get(*at));
            let clients: Vec<_> =
                clients.filter(|one| !state.sessions.is_revoked(&one.id, one.key_id)).collect();
            // Pairing connects a client before it loads the patient's record.
            let is_present = state.directory.contains(patient)
                || !state.devices.worn_by(patient).is_empty()
                || state.sessions.get(&ClientId::Patient(patient.clone())).is_some();
            is_present
                .then(|| state.monitor.bed(state.context(), patient, &clients, with_samples, self.ward.now()))
        };
        let mut beds: Vec<_> = BTreeSet::from_iter(patients).into_iter().filter_map(bed).collect();
        drop(state);
        beds.iter_mut().for_each(gateway_model::bed::resolve_tiles);
        beds
    }

    /// Returns, for each patient, whether they have a computer and the names of their wearables.
    pub(crate) fn equipment(self, paired: &PairedClients) -> BTreeMap<PatientId, (bool, Vec<String>)> {
        let mut equipment: BTreeMap<PatientId, (bool, Vec<String>)> = BTreeMap::new();
        for client in self.ward.state().sessions.valid(&paired.clients) {
            let (has_computer, wearables) = equipment.entry(client.patient.clone()).or_default();
            match &client.id {
                ClientId::Patient(_) => *has_computer = true,
                ClientId::Wearable(_) => wearables.push(name_of(client)),
            }
        }
        equipment
    }

    pub fn wearables_of(self, paired: &PairedClients) -> Vec<WearableView> {
        let now = self.ward.now().mono;
        let state = self.ward.state();
        let is_on_body = |client: &EnrolledClient| match client.id {
            ClientId::Wearable(id) => state.devices.capabilities(id).detects_contact,
            ClientId::Patient(_) => false,
        };
        let mut worn = BTreeMap::<&PatientId, usize>::new();
        for client in state.sessions.valid(&paired.clients).filter(|client| is_on_body(client)) {
            *worn.entry(&client.patient).or_default() += 1;
        }
        let view = |client: &EnrolledClient| {
            let ClientId::Wearable(id) = client.id else { return None };
            let (session, device) = (state.sessions.get(&client.id), state.devices.get(&id));
            let heard = device.and_then(|device| device.heard);
            let status = device.and_then(|device| device.view(now));
            let tried = state.trials.iter().filter(|trial| trial.only.contains(&id));
            let offered = paired.images.iter().chain(tried.map(|trial| &trial.image));
            let capabilities = state.devices.capabilities(id);
            Some(WearableView {
                id: id.to_string(),
                name: client.name.as_ref().map(ToString::to_string),
                patient: client.patient.to_string(),
                connected: session.is_some(),
                since: session.map(|s| s.since).or(client.last_seen).map(rfc3339),
                overdue: session.is_some() && device.is_some_and(|device| device.is_overdue(now)),
                update_withdrawn: status.as_ref().is_some_and(|status| status.is_update_withdrawn(offered)),
                status,
                worn_with_another: is_on_body(client) && worn.get(&client.patient) > Some(&1),
                has_dead_sensor: state.monitor.has_dead_sensor(&client.patient, id, now),
                set: paired.settings.get(&id).map(|set| (set.cadence().sample_ms, set.cadence().upload_ms)),
                kept_live: state.monitor.needs_live(state.context(), &client.patient, id),
                suite: client.suite.map(Suite::number),
                post_quantum: client.suite.map(Suite::is_post_quantum),
                origin: (capabilities.has_insecure_link && !capabilities.uses_hl7)
                    .then(|| Method::INSECURE_LINK.to_string()),
                brokered: capabilities.uses_broker,
                hl7: capabilities.uses_hl7,
                copied: device.is_some_and(|device| device.copies.has_recent_clone(now)),
                has_no_time: device.is_some_and(|device| device.uptime.has_no_time()),
                takes_clock: device.is_some_and(|device| device.takes_clock),
                data_age_ms: heard.map(|(at, _)| elapsed_ms(now, at)),
                simulated: heard.is_some_and(|(_, simulated)| simulated),
            })
        };
        state.sessions.valid(&paired.clients).filter_map(view).collect()
    }

    /// Returns the gateway's status. The caller adds the addresses, data directory and key protection, which the ward
    /// does not know.
    pub fn status_of(self, paired: &PairedClients) -> Status {
        let now = self.ward.now();
        let legacy = self.ward.legacy().legacy_state().status(&self.ward.state().sessions, paired, now.mono);
        let hospital = self.ward.mqtt().hospital_status(now.mono);
        let hl7 = self.ward.hl7().status(now.mono);
        let (storage, storage_damaged) = self.ward.storage();
        let storage_checking = match &*self.ward.store.integrity().borrow() {
            Integrity::Checking(table) => Some(table.clone()),
            Integrity::Good | Integrity::Damaged(_) => None,
        };
        let state = self.ward.state();
        let connected =
            |kind| state.sessions.roster().sessions().filter(|(client, _)| client.kind() == kind).count();
        let count =
            |kind| state.sessions.valid(&paired.clients).filter(|client| client.id.kind() == kind).count();
        Status {
            doctor: self.ward.identity.doctor.to_string(),
            clinic: state.directory.clinic().clone(),
            gateway: self.ward.identity.gateway.to_string(),
            version: env!("CARGO_PKG_VERSION").into(),
            certificates_ending: state.sessions.certificates_ending(),
            unattended: state.directory.unattended(|patient| {
                state.messaging.waits_since(patient).is_some()
                    || state.monitor.alarms().of(patient).next().is_some()
                        && (!state.directory.is_open_to_duty(patient)
                            || state.directory.on_duty(Some(patient)).is_empty())
            }),
            coverage: state.coverage(now),
            liveness: state.liveness_view(now),
            legacy,
            hospital,
            hl7,
            profile: self.ward.profile(),
            mqtt: state.health.brokers(),
            central: state.health.central(),
            channels: state.health.channel_views(&state.directory, |_| false),
            uptime_ms: elapsed_ms(now.mono, Monotonic(0)),
            patients_connected: connected(ClientKind::Patient),
            patients_paired: count(ClientKind::Patient),
            wearables_connected: connected(ClientKind::Wearable),
            wearables_paired: count(ClientKind::Wearable),
            reach: Some(Broadcasts::reach(state.context(), now)),
            portal: state.phones.portal.clone(),
            retention: Some(self.ward.maintenance().retention()),
            portal_warnings: state.phone_warnings(now.wall),
            last_drill: paired.last_drill.map(LastDrillView::from),
            alert_key: Fingerprint::of(&self.ward.keyring().alert_key().verifying_key()).to_string(),
            epoch: state.sessions.roster().epoch().to_string(),
            storage,
            storage_checking,
            storage_damaged,
            damaged_files: self.ward.store.damaged_files().numbers(),
            keys_withheld: self.ward.keys().are_withheld(),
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
            replaced_since: state.sessions.incarnations().replaced_since().map(rfc3339),
            audit_disputed: state.audit.disputed(now.wall),
            second: self.ward.replica_view(),
            reconciliation: state.reconciliation_status(),
            load: Load::on_disk(self.ward.store.longest_commit()),
            ..Status::default()
        }
    }
}
