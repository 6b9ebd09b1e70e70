//! Turns MQTT monitor readings into samples, which are scored, displayed and evaluated immediately. Samples are
//! committed together with their replay markers, so a message redelivered after a crash is stored only once.

use std::{collections::BTreeMap, iter, mem, time::Duration};

use futures_util::{FutureExt, StreamExt, stream::FuturesUnordered};
use gateway_model::settings::Profile;
use gateway_store::{WriteTx, hospital::ReplayWindowUpdate};
use hospital::{Bed, Refusal, envelope::Content, score, score::Score};
use protocol::{
    error::Fault,
    id::{ClientId, DeviceId, WearableName},
    reading::Method,
    time::UnixMillis,
    vitals::{KnownQuantity, Sample},
};
use tokio::{task::yield_now, time::sleep};

use super::{Device, Message, MqttMonitors, Source, assignment::Session, decryption::ValidatedReading};
use crate::{
    inputs::{Feed, RETRY, Report},
    services::MqttService,
};

/// How long a write waits so that the samples of all devices can share one commit.
const GROUP_COMMIT_DELAY: Duration = Duration::from_millis(2);

/// Messages that are processed before other tasks get a turn.
const SLICE: usize = 64;

/// One device's samples that are waiting to be stored.
struct Unsaved {
    feed: Feed,
    samples: Vec<Sample>,
    marks: Vec<ReplayWindowUpdate>,
    sent: Vec<UnixMillis>,
    begins_session: bool,
}

type ByDevice = BTreeMap<(DeviceId, WearableName), Unsaved>;

impl MqttService<'_> {
    /// Processes a batch of MQTT messages. On success, each is stored or counted as dropped, and may be acknowledged.
    /// Waits for as long as writes fail, and must not be cancelled. Returns the readings' median age or queue delay,
    /// whichever is greater.
    ///
    /// # Errors
    /// Fails if the gateway is stopping or the store fails. No message may be acknowledged then.
    pub async fn ingest_messages(self, messages: &[Message<'_>], source: &Source) -> Result<Duration, Fault> {
        let mut opened = Vec::new();
        for slice in messages.chunks(SLICE) {
            opened.extend(slice.iter().filter_map(|message| self.open_and_count(message)));
            yield_now().await;
        }
        let Some(age) = median(opened.iter().map(ValidatedReading::age)) else { return Ok(Duration::ZERO) };
        let _alone = self.ward.taking.lock().await;
        let delay = {
            let MqttMonitors { sessions, backlog, .. } = &mut *self.hospital();
            let delays = opened.iter().filter_map(|one| sessions.get_mut(&one.bed.device)?.queue_delay(one));
            let delay = median(delays).unwrap_or_default();
            let now = self.ward.now();
            let preparation = opened.first().map_or(Duration::ZERO, |first| now.wall.since(first.arrived));
            backlog.begin_batch(delay, preparation, now.mono);
            delay
        };
        let ingested = self.ingest_batch(opened, source).await;
        self.hospital().backlog.end_batch(self.ward.now().mono);
        ingested.map(|()| age.max(delay))
    }

    async fn ingest_batch(self, mut opened: Vec<ValidatedReading>, source: &Source) -> Result<(), Fault> {
        while let Err(error) = self.register_first_contacts(&opened).await {
            if !error.is_of_the_disk() {
                return Err(error.into());
            }
            sleep(RETRY).await;
        }
        let damaged = self.open_sessions(&opened, source).await?;
        // The store's table is sorted by device id, so in this order each commit rewrites only a few pages.
        opened.sort_by_cached_key(|opened| {
            self.hospital().devices.get(&opened.bed.device).map(|one| one.stored.id)
        });
        let (mut opened, mut is_whole) = (opened.into_iter().peekable(), true);
        let (mut saving, mut saved) = (FuturesUnordered::new(), Vec::new());
        loop {
            let mut slice: Vec<_> = opened.by_ref().take(SLICE).collect();
            let Some(last) = slice.last().map(|last| last.bed.device.clone()) else { break };
            // Each device has one write, which keeps its samples in order.
            slice.extend(iter::from_fn(|| opened.next_if(|next| next.bed.device == last)));
            let (unsaved, is_taken) = self.ingest_slice(slice, source, &damaged);
            is_whole &= is_taken;
            saving.extend(
                unsaved.into_iter().map(|((id, name), unsaved)| self.save_readings(id, name, unsaved)),
            );
            // Start the writes without waiting for them, so that the next slice is evaluated in the meantime.
            saved.extend(iter::from_fn(|| saving.next().now_or_never()?));
            yield_now().await;
        }
        while let Some(is_saved) = saving.next().await {
            saved.push(is_saved);
        }
        if saved.contains(&false) {
            // Check whether the whole store is down. If so, fail the batch instead of dropping one device's messages.
            self.ward.store.write(|_| Ok(())).await?;
        }
        if is_whole { Ok(()) } else { Err(Fault::DeniedBusy) }
    }

    /// Evaluates readings. Returns the samples to store, and false if a message must be delivered again.
    fn ingest_slice(
        self,
        slice: Vec<ValidatedReading>,
        source: &Source,
        damaged: &[WearableName],
    ) -> (ByDevice, bool) {
        let (mut unsaved, mut is_whole) = (ByDevice::new(), true);
        for opened in slice {
            let hospital = &mut *self.hospital();
            match self.ingest_reading(hospital, &opened, source, &mut unsaved) {
                Ok(()) => {}
                Err(Refusal::Replay) if opened.is_repeat => {}
                Err(Refusal::NoPatient) if damaged.contains(&opened.bed.device) => {
                    hospital.drop_message(Some(opened.bed.device), Refusal::NotStored, self.ward.now().mono);
                }
                // The device's session has just ended. Fail the batch so that the broker redelivers the message.
                Err(Refusal::NoPatient)
                    if hospital.devices.get(&opened.bed.device).is_some_and(|device| !device.is_nobodys) =>
                {
                    is_whole = false;
                }
                Err(why) => hospital.drop_message(Some(opened.bed.device), why, self.ward.now().mono),
            }
        }
        (unsaved, is_whole)
    }

    /// Displays and evaluates new messages that are still behind a backlog at the broker. They are stored and counted
    /// later, when they arrive in order. `is_overloaded` means that the caller is deferring messages, which counts as a
    /// backlog.
    pub async fn preview_messages(self, messages: &[Message<'_>], source: &Source, is_overloaded: bool) {
        let report = || {
            if is_overloaded {
                self.hospital().backlog.report_overload(self.ward.now().mono);
            }
        };
        report();
        for slice in messages.chunks(SLICE) {
            self.preview_slice(slice, source).await;
            report();
            yield_now().await;
        }
    }

    async fn preview_slice(self, messages: &[Message<'_>], source: &Source) {
        let open = |message: &Message<'_>| {
            let (bed, hospital) = (Bed::of(message.topic)?, self.hospital());
            hospital
                .open(message, &bed, hospital.parse_envelope(message, &bed).ok()?, self.ward.profile())
                .ok()
        };
        let mut opened: Vec<ValidatedReading> = messages.iter().filter_map(open).collect();
        self.open_sessions(&opened, source).await.ok();
        for opened in &mut opened {
            let hospital = &mut *self.hospital();
            let Ok((device, session)) = self.session_for(hospital, opened) else { continue };
            session.base_transit_ms = opened.transit_ms();
            let values = opened.vitals.values;
            if session.retain_newest(opened) {
                let report = self.report(device, session, opened, source, score::of(&values));
                session.feed.preview(report);
            }
        }
    }

    fn open_and_count(self, message: &Message<'_>) -> Option<ValidatedReading> {
        let (bed, began, mut hospital) = (Bed::of(message.topic), self.ward.clock.elapsed(), self.hospital());
        let opened = bed.as_ref().ok_or(Refusal::Malformed).and_then(|bed| {
            let envelope = hospital.parse_envelope(message, bed)?;
            match envelope.content {
                Content::Sealed(_) => hospital.encrypted += 1,
                Content::Plain(_) => hospital.plain += 1,
            }
            hospital.open(message, bed, envelope, self.ward.profile())
        });
        match opened {
            Ok(ValidatedReading { mark: Some(_), .. }) => {
                hospital.latencies.decryption.observe(self.ward.clock.elapsed() - began);
            }
            Ok(_) => {}
            Err(Refusal::Replay) if message.is_repeat => {}
            Err(why) => hospital.drop_message(bed.map(|bed| bed.device), why, self.ward.now().mono),
        }
        opened.ok()
    }

    /// Returns the device and session for a reading. Repeats the revocation and replay checks, because either result
    /// may have changed since decryption.
    fn session_for<'a>(
        self,
        hospital: &'a mut MqttMonitors,
        opened: &ValidatedReading,
    ) -> Result<(&'a mut Device, &'a mut Session), Refusal> {
        hospital.refuse_replay(opened)?;
        let device =
            hospital.devices.get_mut(&opened.bed.device).filter(|device| device.stored.revoked.is_none());
        let device = device.ok_or(Refusal::Revoked)?;
        let session = hospital.sessions.get_mut(&opened.bed.device).filter(|session| session.is_open());
        let is_made_up =
            |session: &Session| self.is_simulated_patient(&device.stored, session.feed.patient());
        if opened.vitals.simulated && self.ward.is_production() && !session.as_deref().is_some_and(is_made_up)
        {
            return Err(Refusal::Simulated);
        }
        Ok((device, session.ok_or(Refusal::NoPatient)?))
    }

    fn ingest_reading(
        self,
        hospital: &mut MqttMonitors,
        opened: &ValidatedReading,
        source: &Source,
        unsaved: &mut ByDevice,
    ) -> Result<(), Refusal> {
        let began = self.ward.clock.elapsed();
        let loss = hospital.loss_before(opened);
        let has_backlog = hospital.backlog.exists(self.ward.now().mono);
        let (device, session) = self.session_for(hospital, opened)?;
        let score = score::of(&opened.vitals.values);
        let report = self.report(device, session, opened, source, score);
        let is_gap =
            loss.is_some_and(|length| session.feed.report_loss(length, report.taken, source.cadence));
        session.is_late = opened.age() > session.limit;
        let sample = session.feed.submit(report);
        let heard = &mut device.heard;
        heard.delivery.record(opened, session.limit, has_backlog);
        heard.key = opened.mark.map(|(key, _)| key);
        heard.taken += 1;
        heard.decrypted += u64::from(opened.mark.is_some());
        let is_usual = self.ward.profile().map_or(session.is_new, |profile| profile == Profile::Development);
        log(opened, score, is_usual);

        let unsaved =
            unsaved.entry((device.stored.id, device.stored.name.clone())).or_insert_with(|| Unsaved {
                feed: session.feed.clone(),
                samples: Vec::new(),
                marks: Vec::new(),
                sent: Vec::new(),
                begins_session: false,
            });
        unsaved.begins_session |= mem::take(&mut session.is_new);
        unsaved.samples.push(sample);
        unsaved.marks.extend(opened.mark.map(|(key, mark)| {
            let forgotten = hospital.windows.entry(key).or_default().take(mark, opened.arrived);
            ReplayWindowUpdate { key, new: Some(mark), forgotten }
        }));
        if let Some(sent) = opened.sent.filter(|sent| *sent <= opened.arrived) {
            hospital.latencies.receive.observe(opened.arrived.since(sent));
            unsaved.sent.push(sent);
        }
        hospital.gaps += u64::from(is_gap);
        hospital.latencies.processing.observe(self.ward.clock.elapsed() - began);
        Ok(())
    }

    /// Converts a message to a report and updates its device's last-seen time.
    fn report(
        self,
        device: &mut Device,
        session: &mut Session,
        opened: &ValidatedReading,
        source: &Source,
        score: Option<Score>,
    ) -> Report {
        let later = device
            .heard
            .last
            .as_ref()
            .map(|(_, at)| *at)
            .filter(|at| (opened.arrived..=self.ward.now().wall).contains(at));
        device.heard.last = Some((opened.bed.clone(), later.unwrap_or(opened.arrived)));
        session.heard = self.ward.now().mono;
        session.is_undated = opened.dated().is_none();
        let method = if opened.is_protected() { Method::MONITOR } else { Method::INSECURE_LINK };
        let quantities = opened.vitals.quantities(method, score);
        let has = |known: &KnownQuantity| quantities.iter().any(|one| one.code == known.code);
        // A cuff's pulse looks like an ECG's heart rate, so only the setting can exempt it.
        let is_monitor = has(&KnownQuantity::SPO2) || has(&KnownQuantity::HEART_RATE);
        if is_monitor && !source.spot_devices.contains(&opened.bed.device) {
            session.feed.expect_continuous();
        }
        Report {
            taken: opened.corrected_time(session.previewed),
            simulated: opened.vitals.simulated,
            quantities,
        }
    }

    /// Stores one device's readings and returns whether that succeeded.
    async fn save_readings(
        self,
        id: DeviceId,
        name: WearableName,
        Unsaved { feed, samples, marks, sent, begins_session }: Unsaved,
    ) -> bool {
        let now = self.ward.now().wall;
        let with_them = move |ledger: &WriteTx<'_>| {
            if begins_session {
                ledger.update_last_seen(&ClientId::Wearable(id), now)?;
            }
            marks.iter().try_for_each(|marks| ledger.update_replay_window(marks))
        };
        let count = samples.len();
        let stored = feed.store(samples, GROUP_COMMIT_DELAY, with_them).await;
        let (now, mut hospital) = (self.ward.now(), self.hospital());
        match &stored {
            Ok(_) => {
                sent.iter().for_each(|sent| hospital.latencies.end_to_end.observe(now.wall.since(*sent)));
            }
            // Drop these samples: retrying one device's corrupt rows would block all other devices.
            Err(fault) => {
                let why =
                    if *fault == Fault::DeniedUnknown { Refusal::NoPatient } else { Refusal::NotStored };
                (0..count).for_each(|_| hospital.drop_message(Some(name.clone()), why, now.mono));
            }
        }
        stored.is_ok()
    }
}

fn median(durations: impl Iterator<Item = Duration>) -> Option<Duration> {
    let mut all = Vec::from_iter(durations);
    all.sort_unstable();
    all.get(all.len() / 2).copied()
}

/// Logs a reading if `is_usual` is set or `VITALWARD_LOG=hospital=debug` is enabled.
fn log(opened: &ValidatedReading, score: Option<Score>, is_usual: bool) {
    let ValidatedReading { bed: Bed { device, patient, .. }, vitals, mark, .. } = opened;
    if is_usual || tracing::enabled!(target: "hospital", tracing::Level::DEBUG) {
        let (action, form) = if mark.is_some() { ("Decrypted", "encrypted") } else { ("PLAIN", "plain") };
        let score = score.map_or_else(|| "no score".into(), |score| format!("{:.2}", score.normalized));
        let simulated = if vitals.simulated { " | SIMULATED" } else { "" };
        tracing::info!(target: "hospital", "{action} vitals from {device} | Patient: {patient}{simulated}");
        tracing::info!(target: "hospital", "{form} | {device} | Score: {score}{simulated}");
    }
}
