//! Readings of a hospital's devices become samples: scored, shown and judged at once, and stored in one commit with their marks. So
//! what a broker gives again after a crash is stored once.

use std::{collections::BTreeMap, mem, time::Duration};

use futures_util::future::join_all;
use gateway_model::settings::Profile;
use gateway_store::{WriteTx, hospital::Marks};
use hospital::{Bed, Refusal, envelope::Content, score, score::Score};
use protocol::{
    error::Fault,
    id::{ClientId, DeviceId, WearableName},
    reading::Method,
    time::UnixMillis,
    vitals::Sample,
};
use tokio::time::sleep;

use super::{Device, Hospital, Message, Source, opening::Opened, seating::Session};
use crate::{
    inputs::{Feed, RETRY, Report},
    services::MqttService,
};

/// Enough for the samples of all devices to share a commit.
const TOGETHER: Duration = Duration::from_millis(2);

/// What came of one device.
struct Unsaved {
    feed: Feed,
    samples: Vec<Sample>,
    marks: Vec<Marks>,
    sent: Vec<UnixMillis>,
    begins_session: bool,
}

type ByDevice = BTreeMap<(DeviceId, WearableName), Unsaved>;

impl MqttService<'_> {
    /// When this returns, each is on the disk or counted as dropped, and may be acknowledged. It waits for as long as the disk takes
    /// nothing, and must not be given up. Gives the median age of the readings, which one slow clock does not move.
    ///
    /// # Errors
    /// None may be acknowledged: the gateway stops, or the store fails.
    pub async fn take_messages(self, messages: &[Message<'_>], source: &Source) -> Result<Duration, Fault> {
        let opened: Vec<Opened> =
            messages.iter().filter_map(|message| self.open_and_count(message)).collect();
        let mut ages: Vec<Duration> = opened.iter().map(Opened::age).collect();
        ages.sort_unstable();
        let Some(&median) = ages.get(ages.len() / 2) else { return Ok(Duration::ZERO) };
        let _alone = self.ward.taking.lock().await;
        while let Err(error) = self.greet(&opened).await {
            if !error.is_of_the_disk() {
                return Err(error.into());
            }
            sleep(RETRY).await;
        }
        let damaged = self.open_sessions(&opened, source).await?;
        let mut unsaved = ByDevice::new();
        let mut is_whole = true;
        for opened in opened {
            let hospital = &mut *self.hospital();
            match self.take_reading(hospital, &opened, &mut unsaved) {
                Ok(()) => {}
                Err(Refusal::Replay) if opened.is_repeat => {}
                Err(Refusal::NoPatient) if damaged.contains(&opened.bed.device) => {
                    hospital.drop_message(Some(opened.bed.device), Refusal::NotStored, self.ward.now().mono);
                }
                // Its session ended just now; the broker gives it again.
                Err(Refusal::NoPatient)
                    if hospital.devices.get(&opened.bed.device).is_some_and(|device| !device.is_nobodys) =>
                {
                    is_whole = false;
                }
                Err(why) => hospital.drop_message(Some(opened.bed.device), why, self.ward.now().mono),
            }
        }
        let saved = unsaved.into_iter().map(|((id, name), unsaved)| self.save_readings(id, name, unsaved));
        if join_all(saved).await.contains(&false) {
            // What failed because the whole store has ended is not one device's fault.
            self.ward.store.write(|_| Ok(())).await?;
        }
        if is_whole { Ok(median) } else { Err(Fault::DeniedBusy) }
    }

    /// Shows and judges what waits behind others at the broker. Nothing is stored or counted: that comes with its turn.
    pub async fn preview_messages(self, messages: &[Message<'_>], source: &Source) {
        let open = |message: &Message<'_>| {
            let (bed, hospital) = (Bed::of(message.topic)?, self.hospital());
            hospital.open(message, &bed, hospital.unwrap(message, &bed).ok()?, self.ward.profile()).ok()
        };
        let opened: Vec<Opened> = messages.iter().filter_map(open).collect();
        self.open_sessions(&opened, source).await.ok();
        for opened in &opened {
            let hospital = &mut *self.hospital();
            let Ok((device, session)) = self.session_for(hospital, opened) else { continue };
            let time = opened.vitals.time.unwrap_or(opened.arrived);
            let was_set_right = |last| last > opened.arrived && opened.dated().is_some();
            if session.previewed.is_none_or(|(last, _)| time > last || was_set_right(last)) {
                session.previewed = Some((time, opened.arrived));
                let report = self.report(device, session, opened, score::of(&opened.vitals.values));
                session.feed.preview(report);
            }
        }
    }

    fn open_and_count(self, message: &Message<'_>) -> Option<Opened> {
        let (bed, began, mut hospital) = (Bed::of(message.topic), self.ward.clock.elapsed(), self.hospital());
        let opened = bed.as_ref().ok_or(Refusal::Malformed).and_then(|bed| {
            let envelope = hospital.unwrap(message, bed)?;
            match envelope.content {
                Content::Sealed(_) => hospital.encrypted += 1,
                Content::Plain(_) => hospital.plain += 1,
            }
            hospital.open(message, bed, envelope, self.ward.profile())
        });
        match opened {
            Ok(Opened { mark: Some(_), .. }) => {
                hospital.latencies.decryption.observe(self.ward.clock.elapsed() - began);
            }
            Ok(_) => {}
            Err(Refusal::Replay) if message.is_repeat => {}
            Err(why) => hospital.drop_message(bed.map(|bed| bed.device), why, self.ward.now().mono),
        }
        opened.ok()
    }

    /// The session in which a reading is taken. Since it was opened, its key may have been revoked or its twin taken.
    fn session_for<'a>(
        self,
        hospital: &'a mut Hospital,
        opened: &Opened,
    ) -> Result<(&'a mut Device, &'a mut Session), Refusal> {
        hospital.refuse_replay(opened)?;
        let device =
            hospital.devices.get_mut(&opened.bed.device).filter(|device| device.stored.revoked.is_none());
        let device = device.ok_or(Refusal::Revoked)?;
        let session = hospital.sessions.get_mut(&opened.bed.device).filter(|session| session.is_open());
        let is_made_up = |session: &Session| self.is_made_up(&device.stored, session.feed.patient());
        if opened.vitals.simulated && self.ward.is_production() && !session.as_deref().is_some_and(is_made_up)
        {
            return Err(Refusal::Simulated);
        }
        Ok((device, session.ok_or(Refusal::NoPatient)?))
    }

    fn take_reading(
        self,
        hospital: &mut Hospital,
        opened: &Opened,
        unsaved: &mut ByDevice,
    ) -> Result<(), Refusal> {
        let began = self.ward.clock.elapsed();
        let (device, session) = self.session_for(hospital, opened)?;
        let score = score::of(&opened.vitals.values);
        let report = self.report(device, session, opened, score);
        let sample = session.feed.submit(report);
        let heard = &mut device.heard;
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
            Marks { key, new: Some(mark), forgotten }
        }));
        if let Some(sent) = opened.sent.filter(|sent| *sent <= opened.arrived) {
            hospital.latencies.receive.observe(opened.arrived.since(sent));
            unsaved.sent.push(sent);
        }
        hospital.latencies.processing.observe(self.ward.clock.elapsed() - began);
        Ok(())
    }

    /// Converts a message, and records that its device was heard.
    fn report(
        self,
        device: &mut Device,
        session: &mut Session,
        opened: &Opened,
        score: Option<Score>,
    ) -> Report {
        device.heard.last = Some((opened.bed.clone(), opened.arrived));
        session.heard = self.ward.now().mono;
        (session.is_late, session.is_undated) = (opened.age() > session.limit, opened.dated().is_none());
        let method = if opened.is_protected() { Method::MONITOR } else { Method::INSECURE_LINK };
        Report {
            taken: opened.taken_beside(session.previewed),
            simulated: opened.vitals.simulated,
            quantities: opened.vitals.quantities(method, score),
        }
    }

    /// Whether they are stored.
    async fn save_readings(
        self,
        id: DeviceId,
        name: WearableName,
        Unsaved { feed, samples, marks, sent, begins_session }: Unsaved,
    ) -> bool {
        let now = self.ward.now().wall;
        let with_them = move |ledger: &WriteTx<'_>| {
            if begins_session {
                ledger.seen(&ClientId::Wearable(id), None, now)?;
            }
            marks.iter().try_for_each(|marks| ledger.keep_marks(marks))
        };
        let stored = feed.store(&samples, TOGETHER, with_them).await;
        let (now, mut hospital) = (self.ward.now(), self.hospital());
        match &stored {
            Ok(_) => {
                sent.iter().for_each(|sent| hospital.latencies.end_to_end.observe(now.wall.since(*sent)));
            }
            // Waiting for one device's damaged rows would hold up all others.
            Err(fault) => {
                let why =
                    if *fault == Fault::DeniedUnknown { Refusal::NoPatient } else { Refusal::NotStored };
                samples.iter().for_each(|_| hospital.drop_message(Some(name.clone()), why, now.mono));
            }
        }
        stored.is_ok()
    }
}

/// `is_usual`: without `VITALWARD_LOG=hospital=debug`, too.
fn log(opened: &Opened, score: Option<Score>, is_usual: bool) {
    let Opened { bed: Bed { device, patient, .. }, vitals, mark, .. } = opened;
    if is_usual || tracing::enabled!(target: "hospital", tracing::Level::DEBUG) {
        let (verb, form) = if mark.is_some() { ("Decrypted", "encrypted") } else { ("PLAIN", "plain") };
        let score = score.map_or_else(|| "no score".into(), |score| format!("{:.2}", score.normalized));
        let simulated = if vitals.simulated { " | SIMULATED" } else { "" };
        tracing::info!(target: "hospital", "{verb} vitals from {device} | Patient: {patient}{simulated}");
        tracing::info!(target: "hospital", "{form} | {device} | Score: {score}{simulated}");
    }
}
