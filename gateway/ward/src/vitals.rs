//! Incoming samples are displayed immediately, then stored, acknowledged and published. Irregularities, such as gaps or
//! samples from a previous wearer, are journalled once per batch.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, atomic::Ordering},
    time::Duration,
};

use gateway_model::{
    event::{SampleView, WardEvent, rfc3339},
    journal::JournalEvent,
    view::RefusalView,
};
use gateway_store::{
    StoreError, WriteTx,
    alarms::Episode,
    vitals::{Appended, Arrival},
};
use host::{Clock, lock};
use protocol::{
    error::Fault,
    id::{ClientId, DeviceId, PatientId, Seq},
    time::{Now, UnixMillis},
    vitals::{Sample, VitalsBatch},
};

use crate::{
    Ward,
    state::{State, monitor::Incoming},
};

/// How long samples wait to share a commit, since commit overhead is most of what they write. Screens already show
/// them, and devices tolerate the delayed acknowledgement.
const GROUP_COMMIT_DELAY: Duration = Duration::from_millis(250);
/// The same delay for a backlog, whose next batches the device sends only after the acknowledgement.
const BACKLOG_COMMIT_DELAY: Duration = Duration::from_millis(10);
/// A commit slower than this is shown as a disk delay, because some wearables send nothing new until they are
/// acknowledged.
const SLOW_COMMIT: Duration = Duration::from_secs(1);

/// Evaluates the samples whose patient only the store could determine, such as renumbered ones. The others are skipped,
/// because evaluating them twice would break a backlog's order. Returns the patients who have an alarm and to whom this
/// batch's undated or previous-wearer samples belong.
fn evaluate_assigned(
    state: &Mutex<State>,
    device: DeviceId,
    batch: &VitalsBatch,
    appended: &Appended,
    clock: Clock,
) -> BTreeSet<PatientId> {
    let mut patients = BTreeSet::new();
    for sample in &batch.samples {
        let former = appended.earlier_wearers.get(&sample.seq);
        if former.is_none() && (sample.taken.wall.is_some() || !appended.stored.contains(&sample.seq)) {
            continue;
        }
        let (mut state, now, patient) = (lock(state), clock.now(), former.unwrap_or(&appended.patient));
        if state.devices.entry(device, now.mono).unassigned.remove(&sample.seq) {
            let is_former = former.is_some() || state.is_former_device(patient, device);
            let (monitor, cx) = state.split();
            monitor.evaluate_late(cx, Incoming { device, patient, sample }, is_former, now);
        }
        if state.monitor.alarms().has_news() {
            state.settle(Some(patient), now);
        }
        patients.extend(state.monitor.alarms().concern(patient).then(|| patient.clone()));
    }
    patients
}

/// Adds a patient's alarms, their events and the spot readings to the transaction of their samples. A device never resends
/// acknowledged samples, so a crash between two transactions would lose the alarm of an episode that is over.
pub(crate) fn save_alarms(
    state: &Mutex<State>,
    patient: &PatientId,
    ledger: &WriteTx<'_>,
) -> Result<(), StoreError> {
    let (alarms, events, monitoring, version) = {
        let State { monitor, journal, .. } = &*lock(state);
        let ended =
            journal.alarms().filter(|one| one.ended.is_some() && one.alarm.patient.as_ref() == Some(patient));
        let open =
            monitor.alarms().of(patient).map(|alarm| Arc::new(Episode { alarm: alarm.clone(), ended: None }));
        let alarms: Vec<_> = ended.cloned().chain(open).collect();
        (alarms, journal.alarm_events(patient), monitor.stored_state(patient), journal.version())
    };
    alarms.iter().try_for_each(|alarm| ledger.keep_alarm(alarm))?;
    events.iter().try_for_each(|event| event.write(ledger))?;
    version.store(ledger.alarms_version()?, Ordering::SeqCst);
    ledger.save_monitoring(patient, monitoring.as_ref())
}

impl Ward {
    /// Displays and evaluates new samples without waiting for the disk. `worn` is when the patient began wearing the
    /// device. `is_live` marks samples sent ahead of a backlog.
    pub fn show_vitals(
        &self,
        device: DeviceId,
        patient: &PatientId,
        worn: UnixMillis,
        samples: &[Sample],
        is_live: bool,
    ) {
        self.state().receive(device, patient, worn, samples, is_live, self.now());
    }

    /// Stores a device's batches in one commit and returns the highest sequence number to acknowledge. Returns `None`
    /// if the disk is full or failing; then acknowledge nothing and retry.
    ///
    /// # Errors
    /// [`Fault::DeniedUnknown`] if the device was revoked before it took the samples; [`Fault::LocalStorage`] for a
    /// store error that is not caused by the disk.
    pub async fn commit_upload(
        &self,
        device: DeviceId,
        batches: Arc<Vec<VitalsBatch>>,
        arrival: Arrival,
    ) -> Result<Option<Seq>, Fault> {
        let samples: usize = batches.iter().map(|batch| batch.samples.len()).sum();
        let delay = if samples > 1 { BACKLOG_COMMIT_DELAY } else { GROUP_COMMIT_DELAY };
        self.store_vitals(device, batches, arrival, delay, |_| Ok(())).await
    }

    /// Stores a device's batches, and runs `with_them` in the same transaction.
    pub(crate) async fn store_vitals(
        &self,
        device: DeviceId,
        batches: Arc<Vec<VitalsBatch>>,
        arrival: Arrival,
        patience: Duration,
        with_them: impl FnOnce(&WriteTx<'_>) -> Result<(), StoreError> + Send + 'static,
    ) -> Result<Option<Seq>, Fault> {
        let now = self.now();
        let (switched_on, has_unsaved_spot, has_pending_alarm) = {
            let mut state = self.state();
            let sender = state.devices.entry(device, now.mono);
            sender.late_from.get_or_insert(now.mono + SLOW_COMMIT);
            (
                sender.uptime.switched_on(now),
                state.monitor.take_unsaved_spot(device),
                state.journal.patients_in_alarm().any(|patient| state.devices.wears(patient, device)),
            )
        };
        let (written, state, clock) = (Arc::clone(&batches), Arc::clone(&self.state), self.clock);
        let appended = self.store.write_within(patience, move |ledger| {
            ledger.leave_reserve()?;
            with_them(ledger)?;
            let mut patients = BTreeSet::new();
            let append = |batch: &VitalsBatch| {
                let mut appended =
                    ledger.append_queued_vitals(device, batch, switched_on, now.wall, &arrival)?;
                let period = |first| lock(&state).devices.lost_periods.get(&(device, first)).copied();
                let periods = appended.gaps.iter().filter_map(|&(first, _)| Some((first, period(first)?)));
                appended.gap_times.extend(periods);
                let remarks = if appended.is_new { remarks(device, &appended) } else { Vec::new() };
                ledger.append_events(&remarks, now.wall)?;
                patients.extend(evaluate_assigned(&state, device, batch, &appended, clock));
                patients.extend((has_unsaved_spot || has_pending_alarm).then(|| appended.patient.clone()));
                Ok(appended)
            };
            let appended = written.iter().map(append).collect::<Result<Vec<_>, StoreError>>()?;
            // A revoked device writes nothing unless it has samples from before the revocation.
            let has_samples = appended.iter().any(|one| !one.stored.is_empty() || !one.earlier.is_empty());
            if !has_samples && !written.is_empty() && ledger.client(&ClientId::Wearable(device))?.is_none() {
                return Err(StoreError::UnknownClient);
            }
            patients.iter().try_for_each(|patient| save_alarms(&state, patient, ledger))?;
            Ok(appended)
        });
        let appended = appended.await;
        let is_refused = appended.as_ref().is_err_and(StoreError::is_of_the_disk);
        let mut state = self.state();
        let sender = state.devices.entry(device, now.mono);
        sender.late_from = is_refused.then_some(now.mono);
        if !is_refused && !sender.unassigned.is_empty() {
            for sample in batches.iter().flat_map(|batch| &batch.samples) {
                sender.unassigned.remove(&sample.seq);
            }
        }
        if !is_refused && let Some(last) = batches.iter().flat_map(|batch| &batch.samples).next_back() {
            state.devices.lost_periods.retain(|&(of, first), _| of != device || first > last.seq);
        }
        if has_unsaved_spot && appended.is_err() {
            state.monitor.mark_unsaved_spot(device);
        }
        self.publish_alarms(state);
        if is_refused {
            return Ok(None);
        }
        let appended = appended?;
        for (batch, appended) in batches.iter().zip(&appended) {
            self.publish_vitals(device, batch, appended, self.now());
        }
        Ok(Some(appended.iter().map(|appended| appended.acknowledged).max().unwrap_or(Seq(0))))
    }

    fn remark(&self, device: DeviceId, mistake: &str, now: Now) {
        let client = ClientId::Wearable(device);
        let mut state = self.state();
        let source = state.sessions.get(&client).map(|session| session.source.clone());
        state.refusals.remark(RefusalView {
            time: rfc3339(now.wall),
            source: source.unwrap_or_default(),
            client: client.to_string(),
            reason: mistake.to_owned(),
        });
    }

    /// Publishes a stored batch's newest sample and any irregularities.
    fn publish_vitals(&self, device: DeviceId, batch: &VitalsBatch, appended: &Appended, now: Now) {
        for remark in remarks(device, appended) {
            tracing::warn!(?remark, "samples");
            if let Some(mistake) = mistake(&remark) {
                self.remark(device, mistake, now);
            }
            if let JournalEvent::Gap { patient, .. } = &remark {
                self.state().monitor.record_gap(patient, now.mono);
            }
            self.publish(remark);
        }
        if let Some(newest) = batch.samples.iter().rfind(|sample| appended.stored.last() == Some(&sample.seq))
        {
            let dated = {
                let mut state = self.state();
                state.health.count_stored(appended.stored.len());
                if state.devices.only_sends(device) {
                    // The source's adapter has already shown what counts as live.
                    None
                } else if state.is_former_device(&appended.patient, device) {
                    state.devices.date(device, newest, now)
                } else {
                    let (monitor, cx) = state.split();
                    monitor.show(cx, Incoming { device, patient: &appended.patient, sample: newest }, now)
                }
            };
            // Skip this without subscribers: formatting a sample costs more than storing it.
            if self.events.has_subscribers() {
                let device = device.to_string();
                self.publish(WardEvent::Vitals {
                    patient: appended.patient.to_string(),
                    sample: SampleView::new(&device, now.wall, newest, dated),
                    device,
                    count: appended.stored.len(),
                });
            }
        }
    }
}

/// Returns a hint for the device's manufacturer if this event suggests a firmware bug.
const fn mistake(remark: &JournalEvent) -> Option<&'static str> {
    match remark {
        JournalEvent::Renumbered { .. } => Some(
            "samples accepted, but their sequence numbers restarted: a device must preserve its counter across resets",
        ),
        JournalEvent::BrokenChain { .. } => {
            Some("samples accepted, but VITALS does not contain the hash of the previous batch")
        }
        _ => None,
    }
}

/// Builds the journal events for a batch's irregularities, such as gaps, renumbering and late samples.
fn remarks(device: DeviceId, appended: &Appended) -> Vec<JournalEvent> {
    let patient = || appended.patient.clone();
    let mut remarks = Vec::new();
    if appended.is_new && !appended.chain_ok {
        remarks.push(JournalEvent::BrokenChain { patient: patient(), device });
    }
    if appended.counted_anew > 0 {
        remarks.push(JournalEvent::Renumbered { patient: patient(), device, count: appended.counted_anew });
    }
    if appended.nobodys > 0 {
        remarks.push(JournalEvent::NobodysSamples { patient: patient(), device, count: appended.nobodys });
    }
    if appended.unworn > 0 {
        remarks.push(JournalEvent::UnwornSamples { device, count: appended.unworn });
    }
    for (patient, count) in &appended.earlier {
        remarks.push(JournalEvent::LateSamples { patient: patient.clone(), device, count: *count });
    }
    for (first, last) in &appended.gaps {
        let between = appended.gap_times.get(first).map(|times| times.map(rfc3339));
        remarks.push(JournalEvent::Gap { patient: patient(), device, first: first.0, last: last.0, between });
    }
    remarks
}
