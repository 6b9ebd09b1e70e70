//! Summarises any number of samples for printing: the minimum, mean and maximum of each vital sign per time bucket.

use std::{collections::BTreeMap, ops::Range};

use gateway_model::view::{SignTrend, TrendView};
use gateway_store::vitals::StoredSample;
use host::plain::local_datetime;
use protocol::{reading::Method, time::UnixMillis};

use crate::signs::{SIGNS, value};

const HOUR: u64 = 3_600_000;
/// Maximum number of time buckets (about 10 MB, or nine years of hours). Beyond it, the buckets are widened.
const MAX_BUCKETS: usize = 80_000;
/// Number of points per chart.
const POINTS: u64 = 500;
/// A gap of this length starts a new chart, because it suggests another stay or a wrong clock.
const PERIOD_GAP: u64 = 7 * 24 * HOUR;
/// Maximum number of hourly rows. Longer records get one row per day.
const HOURS: usize = 72;

/// Running minimum, maximum and mean of one vital sign.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Values {
    pub(super) range: Option<(f32, f32)>,
    sum: f64,
    count: u32,
}

impl Values {
    fn join(&mut self, other: &Self) {
        let both = self.range.zip(other.range).map(|(one, two)| (one.0.min(two.0), one.1.max(two.1)));
        self.range = both.or(self.range).or(other.range);
        (self.sum, self.count) = (self.sum + other.sum, self.count.saturating_add(other.count));
    }

    pub(super) fn mean(&self) -> f64 {
        self.sum / f64::from(self.count)
    }
}

/// Statistics of the samples in one time bucket.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Bucket {
    pub(super) samples: u64,
    pub(super) signs: [Values; SIGNS.len()],
}

impl Bucket {
    fn join(&mut self, other: &Self) {
        self.samples += other.samples;
        self.signs.iter_mut().zip(&other.signs).for_each(|(own, other)| own.join(other));
    }
}

#[derive(Debug)]
pub(super) struct Summary {
    /// The bucket width in milliseconds. `stretches` holds the buckets by start time.
    step: u64,
    stretches: BTreeMap<u64, Bucket>,
    pub(super) all: Bucket,
    /// Number of samples with an unknown measurement time. They count only towards `all`.
    pub(super) undated: u64,
    pub(super) simulated: u64,
    /// For each vital sign, whether any value arrived over an insecure link.
    insecure: [bool; SIGNS.len()],
    /// The observations' times and values.
    pub(super) typed: Vec<(u64, [Option<f32>; SIGNS.len()])>,
}

impl Summary {
    pub(super) fn new() -> Self {
        let (stretches, all, insecure) = Default::default();
        Self { step: 1_000, stretches, all, undated: 0, simulated: 0, insecure, typed: Vec::new() }
    }

    #[expect(clippy::cast_possible_truncation, reason = "f32 is precise enough for a chart")]
    pub(super) fn add_sample(&mut self, StoredSample { dated, sample, .. }: &StoredSample) {
        let mut one = Bucket { samples: 1, ..Bucket::default() };
        for ((values, sign), insecure) in one.signs.iter_mut().zip(&SIGNS).zip(&mut self.insecure) {
            if let Some(measured) = value(sample, sign) {
                let sum = measured.value.to_f64();
                *values = Values { range: Some((sum as f32, sum as f32)), sum, count: 1 };
                *insecure |= measured.method.is_insecure();
            }
        }
        self.all.join(&one);
        self.simulated += u64::from(sample.simulated);
        // A device may report a timestamp outside the range of valid dates.
        let Some(UnixMillis(time)) = sample.taken.wall.or(*dated).filter(|time| time.0 < 1 << 47) else {
            self.undated += 1;
            return;
        };
        self.add(time, &one);
    }

    #[expect(clippy::cast_possible_truncation, reason = "f32 is precise enough for a chart")]
    pub(super) fn add_observation(
        &mut self,
        time: &str,
        observation: &gateway_model::observation::Observation,
    ) {
        let Some(UnixMillis(time)) = gateway_model::time::parsed(time) else { return };
        let typed = crate::signs::typed_values(observation);
        let values = |sum: f64| Values { range: Some((sum as f32, sum as f32)), sum, count: 1 };
        let one = Bucket { samples: 0, signs: typed.map(|value| value.map(values).unwrap_or_default()) };
        self.typed.push((time, typed.map(|value| value.map(|value| value as f32))));
        self.all.join(&one);
        self.add(time, &one);
    }

    fn add(&mut self, time: u64, one: &Bucket) {
        self.stretches.entry(time - time % self.step).or_default().join(one);
        while self.stretches.len() > MAX_BUCKETS {
            // Time zone offsets are multiples of 15 minutes, so buckets up to that width align with local hours.
            let longer = [15_000, 60_000, 300_000, 900_000, HOUR].into_iter().find(|step| *step > self.step);
            self.step = longer.unwrap_or(self.step * 24);
            for (time, stretch) in std::mem::take(&mut self.stretches) {
                self.stretches.entry(time - time % self.step).or_default().join(&stretch);
            }
        }
    }

    /// Returns the periods that contain measurements, split at long gaps.
    pub(super) fn periods(&self) -> Vec<Range<u64>> {
        let mut periods: Vec<Range<u64>> = Vec::new();
        for time in self.stretches.keys() {
            match periods.last_mut().filter(|last| *time < last.end + PERIOD_GAP) {
                Some(last) => last.end = time + self.step,
                None => periods.push(*time..time + self.step),
            }
        }
        periods
    }

    /// Returns the chart data for one period.
    pub(super) fn trend(&self, period: &Range<u64>) -> TrendView {
        let step_ms = (period.end - period.start).div_ceil(POINTS).next_multiple_of(self.step);
        let mut points = vec![Bucket::default(); usize::try_from(POINTS).unwrap_or_default()];
        for (time, stretch) in self.stretches.range(period.clone()) {
            let at = usize::try_from((time - period.start) / step_ms).ok();
            at.and_then(|at| points.get_mut(at)).into_iter().for_each(|point| point.join(stretch));
        }
        let signs =
            SIGNS.iter().zip(self.insecure).enumerate().map(|(at, ((sign, _), insecure))| SignTrend {
                name: sign.name.into(),
                unit: sign.unit.into(),
                origin: insecure.then(|| Method::INSECURE_LINK.to_string()),
                points: points.iter().map(|point| point.signs.get(at)?.range).collect(),
                typed: self
                    .typed
                    .iter()
                    .filter(|(time, _)| period.contains(time))
                    .filter_map(|(time, values)| Some((*time, (*values.get(at)?)?)))
                    .collect(),
            });
        let signs = signs.filter(|sign| sign.points.iter().any(Option::is_some)).collect();
        TrendView { since_ms: period.start, step_ms, damaged: false, signs }
    }

    /// Returns the summary's heading (`Hour` or `Day`) and rows: one per hour with data, or one per day if there are
    /// too many.
    pub(super) fn rows(&self) -> (&'static str, Vec<(String, Bucket)>) {
        let by = |form: &str| {
            let mut rows: Vec<(String, Bucket)> = Vec::new();
            for (time, stretch) in &self.stretches {
                let name = local_datetime(UnixMillis(*time)).map(|time| time.strftime(form).to_string());
                let name = name.unwrap_or_default();
                match rows.last_mut().filter(|(last, _)| *last == name) {
                    Some((_, last)) => last.join(stretch),
                    None => rows.push((name, *stretch)),
                }
            }
            rows
        };
        let hours = by("%Y-%m-%d %H:00");
        if hours.len() <= HOURS { ("Hour", hours) } else { ("Day", by("%Y-%m-%d")) }
    }
}
