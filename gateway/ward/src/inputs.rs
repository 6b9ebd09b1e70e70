//! The adapter interface for sources of readings that do not log in, such as legacy devices and monitors. An
//! adapter authenticates and decodes the readings; its [`Feed`] numbers, displays, evaluates and stores them. A
//! source of single readings needs no session, and uses [`InputService::submit_single`] instead.

use std::{
    slice,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use gateway_model::journal::{Client, JournalEvent};
use gateway_store::{StoreError, WriteTx, vitals::Arrival};
use host::{entropy::random_bytes, lock};
use protocol::{
    cadence::Cadence,
    error::Fault,
    id::{BootId, ClientId, DeviceId, KeyId, PatientId, Seq, SessionId, WearableName},
    message::DisconnectReason,
    time::{Monotonic, UnixMillis},
    vitals::{MAX_SAMPLES, Quantity, Sample, SampleTime, VitalsBatch},
};
use tokio::sync::{SetOnce, mpsc};

use crate::{
    login::SessionGuard,
    pairing::PeopleError,
    people::StayError,
    services::InputService,
    state::{
        devices::{
            capabilities::{Capabilities, SINGLE_READINGS},
            device::Device,
        },
        monitor::Incoming,
        sessions::{
            SessionEnd,
            roster::{CloseReason, OUTBOUND_CAPACITY, Outbound, SessionHandle},
        },
    },
};

/// The delay before a failed write is repeated.
pub(crate) const RETRY: Duration = Duration::from_secs(1);

/// Values that were measured together.
#[derive(Debug, Clone)]
pub struct Report {
    pub taken: UnixMillis,
    pub simulated: bool,
    pub quantities: Vec<Quantity>,
}

impl Report {
    fn into_sample(self, seq: Seq, boot: BootId, now: Monotonic) -> Sample {
        let taken = SampleTime { since_boot_ms: now.0, wall: Some(self.taken) };
        Sample { seq, boot, taken, simulated: self.simulated, quantities: self.quantities }
    }
}

/// The hash chain stays empty: the gateway would compute it itself, so it would prove nothing about the source.
fn batches(samples: Vec<Sample>) -> Arc<Vec<VitalsBatch>> {
    let (count, mut samples) = (samples.len().div_ceil(MAX_SAMPLES), samples.into_iter());
    let batch = |_| VitalsBatch { previous: [0; 32], samples: samples.by_ref().take(MAX_SAMPLES).collect() };
    Arc::new((0..count).map(batch).collect())
}

/// A source's session for one patient. Gateway shutdown waits until all clones of it are dropped.
#[derive(Debug, Clone)]
pub struct Feed {
    seat: Arc<SessionGuard>,
    device: DeviceId,
    boot: BootId,
    assigned: UnixMillis,
    next: Arc<AtomicU64>,
    inbox: Arc<Mutex<mpsc::Receiver<Box<Outbound>>>>,
    end: Arc<SetOnce<CloseReason>>,
}

impl Feed {
    pub fn patient(&self) -> &PatientId {
        &self.seat.of.patient
    }

    /// The boot id that marks the samples of this session.
    pub const fn boot(&self) -> BootId {
        self.boot
    }

    /// When the source was assigned to the patient.
    pub const fn assigned(&self) -> UnixMillis {
        self.assigned
    }

    pub fn next_seq(&self) -> Seq {
        Seq(self.next.load(Ordering::Relaxed))
    }

    /// Displays and evaluates a report immediately. Pass the returned sample to [`Self::store`], or it is journalled as
    /// a gap.
    #[must_use]
    pub fn submit(&self, report: Report) -> Sample {
        let sample = self.number(report);
        self.show(&sample);
        sample
    }

    /// Shows and evaluates a report that is stored later, or not at all.
    pub fn preview(&self, report: Report) {
        self.show(&self.sample(self.next_seq(), report));
    }

    /// Turns a report that was previewed into a sample for [`Self::store`], without evaluating it again.
    #[must_use]
    pub fn number(&self, report: Report) -> Sample {
        self.sample(Seq(self.next.fetch_add(1, Ordering::Relaxed)), report)
    }

    /// Records a gap before the next report, which was taken at `until`, if the source measures continuously.
    /// Returns whether it recorded one.
    pub(crate) fn report_loss(&self, length: Duration, until: UnixMillis, cadence: Cadence) -> bool {
        let mut state = self.seat.ward.state();
        let is_continuous = state.monitor.is_continuous(self.patient(), self.device);
        if is_continuous {
            let length = u64::try_from(length.as_millis()).unwrap_or_default();
            let count = (length / u64::from(cadence.sample_ms.max(1))).saturating_sub(1);
            let first = Seq(self.next.fetch_add(count, Ordering::Relaxed));
            let period = [UnixMillis(until.0.saturating_sub(length)), until];
            state.devices.lost_periods.insert((self.device, first), period);
        }
        is_continuous
    }

    fn sample(&self, seq: Seq, report: Report) -> Sample {
        report.into_sample(seq, self.boot, self.seat.ward.now().mono)
    }

    /// A revoked source must raise no alarms, because another patient may be wearing it now.
    fn is_revoked(&self) -> bool {
        self.end.get() == Some(&CloseReason::Farewell(DisconnectReason::Revoked))
    }

    fn show(&self, sample: &Sample) {
        if !self.is_revoked() {
            self.seat.ward.show_vitals(
                self.device,
                self.patient(),
                self.assigned,
                slice::from_ref(sample),
                false,
            );
        }
    }

    /// Reports that the source measures continuously. Its silence then raises an alarm, even before it has sent a series.
    pub fn expect_continuous(&self) {
        if !self.is_revoked() {
            self.seat.ward.state().monitor.expect_continuous(self.patient(), self.device);
        }
    }

    /// Reports a stable key for each of a message's possible vital signs that cannot be read. They raise an alarm until a later
    /// message's value of the same key `is_readable`.
    pub fn report_unreadable(&self, keys: &[u64], is_readable: impl Fn(u64) -> bool) {
        if !self.is_revoked() {
            let now = self.seat.ward.now();
            self.seat.ward.state().monitor.report_unreadable(
                (self.patient(), self.device),
                keys,
                is_readable,
                now,
            );
        }
    }

    /// Reports that one of the source's own high-priority alarms is active or has ended.
    pub fn relay_alarm(&self, name: &str, is_active: bool) {
        if !self.is_revoked() {
            let source = (self.patient(), self.device);
            self.seat.ward.with_monitor(|monitor, cx, now| monitor.relay(cx, source, name, is_active, now));
        }
    }

    /// Stores samples in one transaction with the adapter's own rows, retrying while the disk is full. They wait up to `delay` to share
    /// a commit. Acknowledge them to the source only after this returns. Without samples, it stores the patient's alarms.
    ///
    /// # Errors
    /// [`Fault::DeniedUnknown`] if the source was unassigned before it took the samples; [`Fault::LocalStorage`] if
    /// its rows are damaged.
    pub async fn store(
        &self,
        samples: Vec<Sample>,
        delay: Duration,
        own_rows: impl FnOnce(&WriteTx<'_>) -> Result<(), StoreError> + Clone + Send + 'static,
    ) -> Result<(), Fault> {
        let (ward, batches) = (&self.seat.ward, batches(samples));
        let alarms = batches.is_empty().then(|| (Arc::clone(&ward.state), self.patient().clone()));
        let own_rows = move |ledger: &WriteTx<'_>| {
            own_rows(ledger)?;
            alarms.map_or(Ok(()), |(state, patient)| crate::vitals::save_alarms(&state, &patient, ledger))
        };
        let arrival = Arrival { patient: self.patient().clone(), time: ward.now().wall };
        while ward
            .store_vitals(self.device, Arc::clone(&batches), arrival.clone(), delay, own_rows.clone())
            .await?
            .is_none()
        {
            tokio::time::sleep(RETRY).await;
        }
        Ok(())
    }

    /// The ward's next request to the source. Call it regularly: a full queue ends the session.
    pub fn next_request(&self) -> Option<Outbound> {
        lock(&self.inbox).try_recv().ok().map(|request| *request)
    }

    /// Why the ward has ended the session, if it has.
    pub fn ended(&self) -> Option<SessionEnd> {
        Some(match self.end.get()? {
            CloseReason::Farewell(farewell) => SessionEnd::ByWard(*farewell),
            CloseReason::NotReading => SessionEnd::Lost("the device's request queue overflowed".into()),
        })
    }

    /// Ends the session without waiting for the disk.
    pub fn close(self, reason: SessionEnd) {
        let seat = self.seat;
        tokio::spawn(async move { seat.ward.sessions().leave(&seat.of, &reason).await });
    }
}

impl InputService<'_> {
    /// Registers the capabilities of these sources. At start-up, call this for stored sources before the ward loads its
    /// alarms.
    pub fn register(self, devices: impl IntoIterator<Item = DeviceId>, capabilities: Capabilities) {
        self.ward.state().devices.register(devices, capabilities);
    }

    /// Shows and evaluates a report from a source that does not monitor its patient. The report is evaluated once, and
    /// neither ends nor delays another source's alarm.
    pub fn submit_single(self, device: DeviceId, patient: &PatientId, report: Report) {
        self.register([device], SINGLE_READINGS);
        self.ward.with_monitor(|monitor, cx, now| {
            let sample = &report.into_sample(Seq(0), BootId(0), now.mono);
            monitor.evaluate_single(cx, Incoming { device, patient, sample }, now);
        });
    }

    /// Stores submitted single reports in one transaction with their alarms and the adapter's own rows. An unassigned
    /// source is assigned under this name, until the discharge if there was one. Make one call at a time for each source.
    ///
    /// # Errors
    /// [`Fault::DeniedUnknown`] if the patient was erased, or discharged before the reports; others if the write fails.
    pub async fn store_singles(
        self,
        (device, name): (DeviceId, &str),
        patient: &PatientId,
        reports: Vec<Report>,
        own_rows: impl FnOnce(&WriteTx<'_>) -> Result<(), StoreError> + Send + 'static,
    ) -> Result<(), Fault> {
        let name: WearableName = name.parse().map_err(|_| Fault::DeniedUnknown)?;
        self.ward.pairing().write_revocations().await?;
        let Seq(first) = self.ward.store.read(move |view| view.next_seq(device)).await?;
        let (now, boot) = (self.ward.now(), BootId(u64::from_le_bytes(random_bytes())));
        let earliest = reports.iter().map(|report| report.taken).fold(now.wall, Ord::min);
        let samples: Vec<_> = (first..)
            .zip(reports)
            .map(|(seq, report)| report.into_sample(Seq(seq), boot, now.mono))
            .collect();
        let arrival = Arrival { patient: patient.clone(), time: now.wall };
        let (state, patient) = (Arc::clone(&self.ward.state), patient.clone());
        let rows = move |ledger: &WriteTx<'_>| {
            if ledger.client(&ClientId::Wearable(device))?.is_none() {
                let since = ledger.start_of_single_source(device, &patient, earliest)?;
                let discharged = ledger.person(&patient)?.and_then(|person| person.discharged);
                if discharged.is_none_or(|end| since <= end) {
                    ledger.bind_sender(device, &name, KeyId::from_bytes(random_bytes()), &patient, since)?;
                    discharged.map_or(Ok(()), |end| ledger.revoke(&ClientId::Wearable(device), end))?;
                }
            }
            own_rows(ledger)?;
            crate::vitals::save_alarms(&state, &patient, ledger)
        };
        self.ward
            .store_vitals(device, batches(samples), arrival, Duration::ZERO, rows)
            .await?
            .map(drop)
            .ok_or(Fault::LocalStorage)
    }

    /// Sets or clears the doubt whether a source measures its patient. While it has one, staff are called, and its alarms
    /// carry a caveat with this name for the source.
    pub fn doubt_identity(self, device: DeviceId, name: Option<String>) {
        let doubted = &mut self.ward.state().devices.doubted;
        doubted.remove(&device);
        doubted.extend(name.map(|name| (device, name)));
    }

    /// Removes the caveat from the patient's open alarms, once staff have confirmed whom the source measures.
    pub fn confirm_identity(self, device: DeviceId, patient: &PatientId) {
        self.ward.with_monitor(|monitor, _, now| monitor.clear_caveat(patient, device, now));
    }

    /// Assigns a source to a patient, in one transaction with `event` and the adapter's own rows. Does nothing if it is
    /// already assigned to that patient.
    ///
    /// # Errors
    /// If the patient is not admitted, or the source is another patient's.
    pub async fn assign(
        self,
        device: DeviceId,
        name: &WearableName,
        patient: &PatientId,
        event: JournalEvent,
        own_rows: impl FnOnce(&WriteTx<'_>) -> Result<(), StoreError> + Send + 'static,
    ) -> Result<(), PeopleError> {
        self.ward.pairing().write_revocations().await?;
        let (called, to, now) = (name.clone(), patient.clone(), self.ward.now().wall);
        let version = self.ward.state().devices.version();
        let assigned = self.ward.store.write(move |ledger| {
            let wearer = ledger.client(&ClientId::Wearable(device))?.map(|client| client.patient);
            Ok(match (ledger.person(&to)?, wearer) {
                (None, _) => Err(PeopleError::NoPatient(to)),
                (Some(person), _) if person.discharged.is_some() => Err(StayError::Gone { id: to }.into()),
                (_, Some(wearer)) if wearer == to => Ok(None),
                (_, Some(wearer)) => Err(PeopleError::Worn(called, wearer)),
                (_, None) => {
                    ledger.bind_sender(device, &called, KeyId::from_bytes(random_bytes()), &to, now)?;
                    ledger.note(&event, now)?;
                    own_rows(ledger)?;
                    Ok(Some(event))
                }
            })
        });
        if let Some(event) = assigned.await?? {
            self.apply_assignment(device, name, patient, version);
            self.ward.publish(event);
        }
        Ok(())
    }

    /// Applies a stored assignment, unless a discharge or revocation has already ended it. `version` is that of the
    /// cached assignments before the write.
    pub(crate) fn apply_assignment(
        self,
        device: DeviceId,
        name: &WearableName,
        patient: &PatientId,
        version: u64,
    ) {
        self.ward.with_alarms(|state, now| {
            if !state.devices.was_unassigned_since(version, patient, device) {
                state.assign_source(patient, device, Some(name.to_string()), now);
            }
        });
    }

    /// Opens a session for a source that sends at this cadence, or returns `None` if it is unassigned. `source` is its
    /// address. Nothing is written, so values reach the screens even if the disk is full.
    ///
    /// # Errors
    /// If the gateway is stopping or superseded, or the store cannot be read.
    pub async fn attach(
        self,
        device: DeviceId,
        source: &str,
        cadence: Cadence,
    ) -> Result<Option<Feed>, Fault> {
        // Hold the sequence counter across the read, which may miss an earlier session's last samples.
        let _pending = self.ward.state().devices.get(&device).and_then(Device::pending_counter);
        let read = self.ward.store.read(move |view| {
            Ok((view.client(&ClientId::Wearable(device))?, view.next_seq(device)?, view.wearers_of(device)?))
        });
        let (enrolled, next, wearers) = read.await?;
        let (client, now) = (ClientId::Wearable(device), self.ward.now());
        let enrolled = enrolled.filter(|enrolled| {
            enrolled.only_sends() && !self.ward.state().sessions.is_revoked(&client, enrolled.key_id)
        });
        let Some(enrolled) = enrolled else { return Ok(None) };
        let ((queue, inbox), end) = (mpsc::channel(OUTBOUND_CAPACITY), Arc::new(SetOnce::new()));
        let session = SessionId::from_bytes(random_bytes());
        let handle = SessionHandle {
            patient: enrolled.patient.clone(),
            session,
            since: now.wall,
            order: (enrolled.paired_at, now.mono),
            source: source.into(),
            post_quantum: false,
            takes_probes: false,
            asked: None,
            trusts: None,
            has_next_keys: false,
            queue,
            end: Arc::clone(&end),
        };
        let (seat, next) = {
            let mut state = self.ward.state();
            if state.sessions.is_stopping() || state.sessions.is_inactive() {
                return Err(Fault::DeniedBusy);
            }
            state.sessions.open(&client, enrolled.key_id, handle, None, now.mono)?;
            let known = state.devices.entry(device, now.mono);
            known.start_session(false, wearers, now.mono);
            known.expected = cadence;
            let seat = SessionGuard::new(self.ward, client.clone(), enrolled.patient.clone(), session);
            (Arc::new(seat), known.counter(enrolled.key_id, next))
        };
        self.ward.sessions().refuse_if_ended_meanwhile(&client, enrolled.key_id).await?;
        self.ward.log_event(JournalEvent::Session {
            client: Client { id: client, patient: enrolled.patient },
            session,
            resumed: false,
            post_quantum: false,
            source: source.into(),
        });
        let (boot, inbox) = (BootId(u64::from_le_bytes(random_bytes())), Arc::new(inbox.into()));
        Ok(Some(Feed { seat, device, boot, assigned: enrolled.paired_at, next, inbox, end }))
    }
}
