//! Vital sign trends for charts: the minimum and maximum of each interval, with gaps where nothing was measured.
//! Samples are read an hour at a time, so that other queries can run in between.

use std::{collections::BTreeSet, time::Duration};

use gateway_model::{
    time::{millis, parsed},
    view::{SignTrend, TrendView},
};
use gateway_reports::signs::{NEWS2, SIGNS, typed_values, value};
use gateway_store::{StoreError, hourly_trends::PendingTrendHour, vitals::StoredSample};
use host::lock;
use protocol::{
    id::PatientId,
    reading::{Measurement, Method},
    time::UnixMillis,
};

use crate::{pairing::PeopleError, services::RecordService};

/// Maximum number of points in a trend.
pub(crate) const MAX_POINTS: u64 = 2_000;
/// One hour in milliseconds: the span of each sample read and of each cached trend summary.
const HOUR: u64 = 3_600_000;
/// Maximum number of samples per query. A legacy device produces about 69,000 an hour.
const PAGE: u32 = 25_000;
/// Longest trend period that can be built from cached summaries. Finer steps need raw samples and have the shorter
/// limit below, because one wearable's day costs about 0.5 s of CPU time.
const LONGEST: Duration = Duration::from_secs(400 * 86_400);
const LONGEST_OF_SAMPLES: Duration = Duration::from_secs(31 * 86_400);
/// The interval covered by each cached trend point, in milliseconds.
const CACHED_STEP_MS: u64 = 600_000;
/// Hours more recent than this may still change, so they are read from samples and summarised later.
const RECENT_MS: u64 = 2 * HOUR;
/// A trend request is deferred if this many of its hours have no cached summary yet.
const MAX_UNCACHED_HOURS: usize = 800;
/// Number of hours summarised before pausing for other work. `ALL` bounds the hours for one patient, at more than a
/// year.
const AT_ONCE: usize = 50;
const ALL: usize = 10_000;

impl RecordService<'_> {
    /// A patient's vital signs from `since` to `until`, a point for each `step`.
    ///
    /// # Errors
    /// [`PeopleError::Trend`], [`PeopleError::NoPatient`], [`PeopleError::Store`].
    pub async fn trend(
        self,
        patient: &PatientId,
        since: UnixMillis,
        until: UnixMillis,
        step: Duration,
    ) -> Result<TrendView, PeopleError> {
        let step_ms = millis(step);
        let length = until.0.saturating_sub(since.0);
        let points = length.checked_div(step_ms).filter(|points| *points <= MAX_POINTS);
        let longest = if step_ms >= CACHED_STEP_MS { LONGEST } else { LONGEST_OF_SAMPLES };
        let points = points.filter(|_| until.since(since) <= longest).ok_or(PeopleError::Trend)?;
        let id = patient.clone();
        if !self.ward.store.list(move |view| view.is_patient(&id)).await? {
            return Err(PeopleError::NoPatient(patient.clone()));
        }
        let count = usize::try_from(points).unwrap_or_default() + 1;
        let mut drawn = TrendPoints::new(since.0, step_ms, count);
        let hours = since.0 / HOUR..until.0.div_ceil(HOUR);
        // Read raw samples for hours with no cached summary, or for all hours if the step is finer than the cache.
        let mut to_read: BTreeSet<u64> = hours.clone().collect();
        if step_ms >= CACHED_STEP_MS {
            let id = patient.clone();
            let known = self.ward.store.list(move |view| {
                let fresh = view.hours_in_no_file(&id, hours.start)?;
                Ok((view.drawn(&id, &hours)?, view.undrawn(&id, &hours, MAX_UNCACHED_HOURS)?, fresh))
            });
            let (kept, undrawn, fresh) = known.await?;
            if undrawn.len() >= MAX_UNCACHED_HOURS {
                *lock(&self.ward.year_wanted) = Some(patient.clone());
                return Err(PeopleError::NotDrawn);
            }
            let young = self.ward.now().wall.0.saturating_sub(RECENT_MS) / HOUR;
            let undrawn: BTreeSet<u64> = undrawn.iter().map(|undrawn| undrawn.hour).chain(fresh).collect();
            to_read.retain(|hour| *hour >= young || undrawn.contains(hour));
            for (hour, points) in kept.iter().filter(|(hour, _)| !to_read.contains(hour)) {
                drawn.merge_encoded(hour * HOUR, points);
            }
        }
        let mut damaged = false;
        for hour in to_read {
            let (from, to) = (since.0.max(hour * HOUR), until.0.min((hour + 1) * HOUR));
            let read = self.samples_of(patient, UnixMillis(from), UnixMillis(to), |at, sign, value| {
                drawn.measure(at, sign, value);
            });
            damaged |= read.await?;
        }
        // The score follows the vital signs.
        drawn.signs.push(vec![None; count]);
        let mut typed = vec![Vec::new(); drawn.signs.len()];
        let observed =
            self.ward.observations().observed_between(patient, since..UnixMillis(until.0 + 1)).await?;
        for one in observed.iter().rev().filter(|one| one.withdrawn_by.is_none()) {
            let values = typed_values(&one.observation).into_iter().chain([one.total.map(f64::from)]);
            for ((sign, value), typed) in values.enumerate().zip(&mut typed) {
                #[expect(clippy::cast_possible_truncation, reason = "f32 is precise enough for a chart")]
                let Some((UnixMillis(at), value)) = parsed(&one.time).zip(value.map(|value| value as f32))
                else {
                    continue;
                };
                drawn.take(at, sign, (value, value));
                typed.push((at, value));
            }
        }
        let TrendPoints { signs, insecure, .. } = drawn;
        let names = SIGNS.iter().map(|(sign, _)| (sign.name, sign.unit)).chain([(NEWS2, "{score}")]);
        let signs =
            names.zip(signs).zip(typed).enumerate().map(|(at, (((name, unit), points), typed))| SignTrend {
                name: name.into(),
                unit: unit.into(),
                origin: (insecure & (1 << at) != 0).then(|| Method::INSECURE_LINK.to_string()),
                points,
                typed,
            });
        let signs = signs.filter(|sign| sign.points.iter().any(Option::is_some)).collect();
        Ok(TrendView { since_ms: since.0, step_ms, damaged, signs })
    }

    /// Calls `take` with the time, sign index and value of each measurement between `from` and `to`. Returns whether
    /// damaged samples were skipped.
    async fn samples_of(
        self,
        patient: &PatientId,
        from: UnixMillis,
        to: UnixMillis,
        mut take: impl FnMut(u64, usize, Measurement),
    ) -> Result<bool, StoreError> {
        let (mut next, mut is_damaged) = (Some((to, 0)), false);
        while let Some(until) = next {
            let id = patient.clone();
            let read = self
                .ward
                .store
                .list(move |view| view.intact(|view| view.vitals_between(&id, from, until, PAGE)));
            let (read, skipped) = read.await?;
            is_damaged |= !skipped.is_empty();
            // A sample without a timestamp cannot be plotted.
            let dated = |stored: &&StoredSample| stored.sample.taken.wall.or(stored.dated).is_some();
            for stored in read.iter().filter(dated) {
                for (at, sign) in SIGNS.iter().enumerate() {
                    if let Some(value) = value(&stored.sample, sign) {
                        take(stored.taken().0, at, value);
                    }
                }
            }
            next = read.get(PAGE as usize - 1).map(|last| (last.taken(), last.cursor));
        }
        Ok(is_damaged)
    }

    /// Caches trend summaries for hours whose samples have moved to files, newest first. A patient whose long trend was
    /// requested takes priority. Unreadable hours are retried on the next run.
    pub(crate) async fn summarise_hours(self) -> Result<(), StoreError> {
        let young = self.ward.now().wall.0.saturating_sub(RECENT_MS) / HOUR;
        let mut before = young;
        loop {
            let wanted = lock(&self.ward.year_wanted).take();
            let next = match wanted {
                Some(patient) => {
                    self.ward.store.list(move |view| view.undrawn(&patient, &(0..young), ALL)).await?
                }
                None => {
                    let next = self.ward.store.list(move |view| view.undrawn_before(before)).await?;
                    let Some(first) = next.first() else { return Ok(()) };
                    before = first.hour;
                    next
                }
            };
            for some in next.chunks(AT_ONCE) {
                let (began, mut drawn) = (self.ward.now().mono, Vec::new());
                for undrawn in some {
                    match self.summarise_hour(undrawn).await {
                        Ok(points) => drawn.extend(points.map(|points| (undrawn.clone(), points))),
                        Err(error) => {
                            tracing::warn!(%error, "cannot compute an hourly trend summary; will retry");
                        }
                    }
                }
                let saved = self.ward.store.write(move |ledger| {
                    drawn.iter().try_for_each(|(hour, points)| ledger.draw(hour, points))
                });
                saved.await?;
                // Pause for as long as the work took, leaving half of the time for live monitoring.
                tokio::time::sleep(self.ward.now().mono.since(began)).await;
            }
        }
    }

    /// Returns `None` if samples are damaged, because a cached summary would hide that it is incomplete.
    async fn summarise_hour(
        self,
        PendingTrendHour { patient, hour, .. }: &PendingTrendHour,
    ) -> Result<Option<Vec<u8>>, StoreError> {
        let since = hour * HOUR;
        let count = usize::try_from(HOUR / CACHED_STEP_MS).unwrap_or_default();
        let mut drawn = TrendPoints::new(since, CACHED_STEP_MS, count);
        let (from, to) = (UnixMillis(since), UnixMillis(since + HOUR));
        let is_damaged =
            self.samples_of(patient, from, to, |at, sign, value| drawn.measure(at, sign, value)).await?;
        Ok((!is_damaged).then(|| drawn.encode()))
    }
}

/// The trend points of all vital signs. Each point holds the minimum and maximum of its interval.
struct TrendPoints {
    since: u64,
    step_ms: u64,
    signs: Vec<Vec<Option<(f32, f32)>>>,
    /// One bit per vital sign, set if any of its values arrived over an insecure link.
    insecure: u8,
}

impl TrendPoints {
    fn new(since: u64, step_ms: u64, points: usize) -> Self {
        Self { since, step_ms, signs: vec![vec![None; points]; SIGNS.len()], insecure: 0 }
    }

    #[expect(clippy::cast_possible_truncation, reason = "f32 is precise enough for a chart")]
    fn measure(&mut self, at: u64, sign: usize, Measurement { value, method, .. }: Measurement) {
        let value = value.to_f64() as f32;
        self.insecure |= u8::from(method.is_insecure()) << sign;
        self.take(at, sign, (value, value));
    }

    fn take(&mut self, at: u64, sign: usize, (least, most): (f32, f32)) {
        let place = at.checked_sub(self.since).and_then(|after| usize::try_from(after / self.step_ms).ok());
        let points = self.signs.get_mut(sign);
        if let Some(place) = points.zip(place).and_then(|(points, place)| points.get_mut(place)) {
            let (low, high) = place.unwrap_or((least, most));
            *place = Some((low.min(least), high.max(most)));
        }
    }

    /// Encodes the points for the cache: for each sign, each point's minimum and maximum as little-endian `f32`, with
    /// NaN for gaps. The `insecure` byte follows unless it is 0.
    fn encode(&self) -> Vec<u8> {
        let points = self.signs.iter().flatten().map(|point| point.unwrap_or((f32::NAN, f32::NAN)));
        let points = points.flat_map(|(least, most)| [least, most]).flat_map(f32::to_le_bytes);
        points.chain((self.insecure != 0).then_some(self.insecure)).collect()
    }

    fn merge_encoded(&mut self, since: u64, kept: &[u8]) {
        let (values, insecure) = kept.as_chunks::<4>();
        self.insecure |= insecure.first().copied().unwrap_or_default();
        let values: Vec<f32> = values.iter().copied().map(f32::from_le_bytes).collect();
        let in_an_hour = usize::try_from(HOUR / CACHED_STEP_MS).unwrap_or(1);
        let (points, _) = values.as_chunks::<2>();
        for (at, &[least, most]) in points.iter().enumerate().filter(|(_, [least, _])| !least.is_nan()) {
            self.take(since + (at % in_an_hour) as u64 * CACHED_STEP_MS, at / in_an_hour, (least, most));
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::vitals::KnownQuantity;

    use super::*;

    #[test]
    fn four_sign_summary_decodes_without_pressure() {
        let mut read = TrendPoints::new(0, CACHED_STEP_MS, 6);
        read.merge_encoded(0, &[37_f32.to_le_bytes().repeat(4 * 6 * 2), vec![0b1000]].concat());
        assert_eq!((read.signs[3][5], read.signs[4][0], read.insecure), (Some((37.0, 37.0)), None, 0b1000));
    }

    #[test]
    fn summary_preserves_the_insecure_link_flag() {
        let measured = KnownQuantity::BODY_TEMPERATURE.measured(366, -1).reading.unwrap();
        for (method, insecure) in [(measured.method, 0), (Method::REPLAYED, 0b1000)] {
            let (mut hour, mut read) =
                (TrendPoints::new(0, CACHED_STEP_MS, 6), TrendPoints::new(0, CACHED_STEP_MS, 6));
            hour.measure(HOUR - 1, 3, Measurement { method, ..measured });
            read.merge_encoded(0, &hour.encode());
            assert_eq!((read.signs, read.insecure), (hour.signs, insecure));
        }
    }
}
