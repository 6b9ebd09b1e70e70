//! Attaches live ECG recordings and device-recorded strips to the alarms they belong to.

use std::time::Duration;

use alarms::Latch;
use protocol::{id::DeviceId, time::UnixMillis, waveform::Waveform};

use crate::{
    Result, WriteTx,
    alarms::Episode,
    column::{Millis, damaged, integer},
    wearers::{attribute, present},
};

/// Limit on the ECG samples stored per alarm: about six strips and their continuations.
const MAX_SAMPLES: usize = 30_000;
/// Time tolerance for matching an ECG strip to an alarm.
const MATCH_TOLERANCE: Duration = Duration::from_secs(10);
/// An ECG strip is matched against this many of the patient's latest alarms.
const CANDIDATES: u32 = 200;
/// When a device uploads its backlog, the ECG strips arrive within this time of the resulting alarms.
const BACKLOG: Duration = Duration::from_secs(600);

/// Where an ECG comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// A live recording for the alarm with this number.
    Live(u64),
    /// A strip recorded and stored by this device.
    Strip(DeviceId),
}

impl WriteTx<'_> {
    /// # Errors
    /// If the store fails.
    pub fn add_ecg(&self, source: Source, batches: &[Waveform], now: UnixMillis) -> Result<()> {
        match source {
            Source::Live(alarm) => self.extend_ecg(alarm, batches, MAX_SAMPLES, now),
            Source::Strip(device) => self.add_strip(device, batches, now),
        }
    }

    /// Attaches an ECG strip to the matching alarms of the patient who wore the device at the end of the strip. Any
    /// part recorded before that patient received the device is omitted.
    fn add_strip(&self, device: DeviceId, strip: &[Waveform], now: UnixMillis) -> Result<()> {
        let wearers = self.wearers(device)?;
        let end = strip.last().and_then(end_of);
        // A damaged old alarm must not block the journal, which is written in the same transaction.
        let episodes_of = |patient| self.past_alarms(Some(patient), CANDIDATES).unwrap_or_default();
        let has_alarm = |patient, began_before| {
            episodes_of(patient).iter().any(|Episode { alarm, .. }| {
                let began = alarm.began.wall;
                alarm.device == Some(device)
                    && began + MATCH_TOLERANCE < began_before
                    && overlaps(strip, began, alarm.gone.map_or(began, |gone| gone.wall))
            })
        };
        // An alarm can predate its patient's pairing only if the device's clock stepped back. Its strip has the same
        // wrong time.
        let backdated = present(&wearers)
            .filter(|worn| end.is_some_and(|end| end < worn.since) && has_alarm(&worn.patient, worn.since));
        // If the wearer at that time had an alarm too, the strip could be either patient's.
        if let (Some(worn), Ok(former)) = (backdated, attribute(&wearers, end, now, None))
            && *former != worn.patient
            && has_alarm(former, now)
        {
            tracing::warn!(%device, "an ECG strip was not stored: its device's clock leaves the patient ambiguous");
            return Ok(());
        }
        let wearer = |taken| attribute(&wearers, taken, now, backdated).ok();
        let Some(patient) = wearer(end) else { return Ok(()) };
        let own: Vec<_> =
            strip.iter().filter(|batch| wearer(batch.taken.wall) == Some(patient)).cloned().collect();
        let episodes = episodes_of(patient);
        for episode in episodes.iter().filter(|episode| episode.alarm.condition.is_of_body()) {
            let alarm = &episode.alarm;
            let (began, until) =
                (alarm.began.wall, alarm.gone.map(|gone| gone.wall).or(episode.ended).unwrap_or(now));
            let is_undated = alarm.latch == Some(Latch::Undated)
                && alarm.device == Some(device)
                && now.since(until) < BACKLOG;
            if [began, alarm.raised()].into_iter().any(|time| overlaps(&own, time, time)) {
                // Double the sample limit for a strip that covers the alarm's onset or escalation, because other
                // strips may have used up the normal limit.
                self.extend_ecg(alarm.number, &own, 2 * MAX_SAMPLES, now)?;
            } else if alarm.condition.is_cardiac()
                && alarm.is_called()
                && (is_undated || overlaps(&own, began, until))
            {
                self.extend_ecg(alarm.number, &own, MAX_SAMPLES, now)?;
            }
        }
        Ok(())
    }

    fn extend_ecg(&self, alarm: u64, batches: &[Waveform], most: usize, now: UnixMillis) -> Result<()> {
        let mut all: Vec<Waveform> =
            self.ecg(alarm)?.and_then(|stored| postcard::from_bytes(&stored).ok()).unwrap_or_default();
        let is_repeated = batches.iter().all(|batch| all.contains(batch));
        if is_repeated || all.iter().map(|batch| batch.samples.len()).sum::<usize>() >= most {
            return Ok(());
        }
        all.extend_from_slice(batches);
        self.run("UPDATE alarms SET ecg_stored = ?2 WHERE alarm = ?1", (integer(alarm), Millis(now)))?;
        self.keep_ecg(alarm, &postcard::to_allocvec(&all).map_err(damaged)?)
    }
}

fn overlaps(strip: &[Waveform], from: UnixMillis, until: UnixMillis) -> bool {
    let span = strip.first().and_then(|first| first.taken.wall).zip(strip.last().and_then(end_of));
    span.is_some_and(|(start, end)| from <= end + MATCH_TOLERANCE && start <= until + MATCH_TOLERANCE)
}

fn end_of(batch: &Waveform) -> Option<UnixMillis> {
    let length_ms = (batch.samples.len() as u64 * 1_000_000).checked_div(batch.rate_millihertz.into())?;
    Some(batch.taken.wall? + Duration::from_millis(length_ms))
}
