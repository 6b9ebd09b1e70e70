//! Scores detections against reference data: beats as in ANSI/AAMI EC57, trends, and episode alarms.
//!
//! The rules match the project's independent scorer, `score.py`. `tests/evaluate.rs` checks that both agree on every
//! metric.

use serde::Serialize;

/// A reference beat within this many seconds of a detection is the same beat (EC57, 4.3.2).
pub const BEAT_WINDOW: f64 = 0.150;
/// Maximum age in seconds at which a measurement still counts as current.
pub const MAX_AGE: f64 = 5.0;
/// Maximum interval in seconds across which reference values are interpolated.
const MAX_GAP: f64 = 10.0;

/// A time series, sorted by time.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Series(Vec<(f64, f64)>);

impl Series {
    /// Creates a series. Returns `None` if the times are out of order or any number is not finite.
    #[must_use]
    pub fn new(points: Vec<(f64, f64)>) -> Option<Self> {
        let finite = points.iter().all(|(time, value)| time.is_finite() && value.is_finite());
        (finite && points.is_sorted_by(|a, b| a.0 <= b.0)).then_some(Self(points))
    }

    /// Returns the points as (time in seconds, value).
    #[must_use]
    pub fn points(&self) -> &[(f64, f64)] {
        &self.0
    }

    /// Interpolates the value at `time` linearly. Returns `None` within a gap or more than a second outside the series.
    #[must_use]
    pub fn at(&self, time: f64) -> Option<f64> {
        let next = self.0.partition_point(|point| point.0 < time);
        match (next.checked_sub(1).and_then(|before| self.0.get(before)), self.0.get(next)) {
            (None, Some(first)) => (time >= first.0 - 1.0).then_some(first.1),
            (Some(last), None) => (time <= last.0 + 1.0).then_some(last.1),
            (Some(before), Some(after)) if after.0 - before.0 <= MAX_GAP => {
                Some(before.1 + (time - before.0) / (after.0 - before.0) * (after.1 - before.1))
            }
            _ => None,
        }
    }
}

/// A record's reference beat annotations.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct TrueBeats {
    /// Beat times in seconds, in ascending order.
    pub beats: Vec<f64>,
    /// Intervals of ventricular flutter or fibrillation in seconds. They have no beats and are not scored.
    pub excluded: Vec<(f64, f64)>,
}

impl TrueBeats {
    /// Returns the scored time range, from the first to the last reference beat. The rest is not annotated.
    #[must_use]
    pub fn span(&self) -> (f64, f64) {
        let first = self.beats.first().map_or(0.0, |first| (first - BEAT_WINDOW).max(0.0));
        (first, self.beats.last().map_or(0.0, |last| last + BEAT_WINDOW))
    }

    fn scores(&self, time: f64) -> bool {
        let (from, to) = self.span();
        (from..=to).contains(&time) && !self.excluded.iter().any(|(from, to)| (*from..=*to).contains(&time))
    }
}

/// Beat detection results: correct, missed and false detections.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Beats {
    /// Number of reference beats detected.
    pub found: usize,
    /// Times of reference beats without a detection.
    pub missed: Vec<f64>,
    /// Times of detections without a reference beat.
    pub invented: Vec<f64>,
    /// Timing error of each matched beat in seconds (detection minus reference).
    pub errors: Vec<f64>,
}

impl Beats {
    /// Matches sorted detection times to reference beats, one to one.
    #[must_use]
    pub fn score(detected: &[f64], truth: &TrueBeats) -> Self {
        let (mut missed, mut invented, mut errors) = (Vec::new(), Vec::new(), Vec::new());
        let (mut detections, mut references) = (detected, truth.beats.as_slice());
        while let ([detection, later @ ..], [reference, others @ ..]) = (detections, references) {
            let error = detection - reference;
            if error < -BEAT_WINDOW {
                invented.push(*detection);
                detections = later;
            } else if error > BEAT_WINDOW {
                missed.push(*reference);
                references = others;
            } else if later.first().is_some_and(|next| {
                // Prefer the next detection if it is closer, unless it could match the next reference beat.
                (next - reference).abs() < error.abs()
                    && !others.first().is_some_and(|other| (next - other).abs() <= BEAT_WINDOW)
            }) {
                invented.push(*detection);
                detections = later;
            } else {
                errors.push(error);
                (detections, references) = (later, others);
            }
        }
        invented.extend(detections);
        missed.extend(references);
        // Drop unscored intervals only after matching, so that their boundaries do not create errors.
        for times in [&mut missed, &mut invented] {
            times.retain(|time| truth.scores(*time));
        }
        let scored = truth.beats.iter().filter(|beat| truth.scores(**beat)).count();
        Self { found: scored - missed.len(), missed, invented, errors }
    }

    /// Merges in another record's results.
    pub fn add(&mut self, other: &Self) {
        self.found += other.found;
        self.missed.extend(&other.missed);
        self.invented.extend(&other.invented);
        self.errors.extend(&other.errors);
    }

    /// Returns the number of missed beats plus false detections.
    #[must_use]
    pub const fn mistakes(&self) -> usize {
        self.missed.len() + self.invented.len()
    }

    /// Percentage of reference beats that were detected.
    #[must_use]
    pub fn sensitivity(&self) -> Option<f64> {
        percent(self.found, self.found + self.missed.len())
    }

    /// Percentage of detections that are real beats.
    #[must_use]
    pub fn positive_predictivity(&self) -> Option<f64> {
        percent(self.found, self.found + self.invented.len())
    }

    /// F1 score in percent: the harmonic mean of sensitivity and positive predictivity.
    #[must_use]
    pub fn f1(&self) -> Option<f64> {
        percent(2 * self.found, 2 * self.found + self.mistakes())
    }

    /// Median beat timing error in milliseconds.
    #[must_use]
    pub fn bias_ms(&self) -> Option<f64> {
        quantile(self.errors.iter().copied(), 0.5).map(|seconds| seconds * 1000.0)
    }

    /// 95th percentile of the absolute beat timing error in milliseconds.
    #[must_use]
    pub fn p95_ms(&self) -> Option<f64> {
        quantile(self.errors.iter().map(|error| error.abs() * 1000.0), 0.95)
    }
}

/// The errors and coverage of a measured time series relative to its reference.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Trend {
    /// The error (measured minus reference) of each measurement that has a reference value.
    pub errors: Vec<f64>,
    /// Number of reference values that have a recent measurement.
    pub covered: usize,
    /// Total number of reference values scored.
    pub asked: usize,
}

impl Trend {
    /// Compares measurements with the reference, ignoring the first `skip` seconds while the device settles.
    #[must_use]
    pub fn score(measured: &Series, truth: &Series, skip: f64) -> Self {
        let compared = measured.0.iter().filter(|point| point.0 >= skip);
        let errors = compared.filter_map(|(time, value)| Some(value - truth.at(*time)?)).collect();
        let asked = truth.0.iter().map(|point| point.0).filter(|time| *time >= skip);
        let covered = asked.clone().filter(|time| {
            let after = measured.0.partition_point(|point| point.0 <= *time);
            let last = after.checked_sub(1).and_then(|last| measured.0.get(last));
            last.is_some_and(|point| time - point.0 <= MAX_AGE)
        });
        Self { errors, covered: covered.count(), asked: asked.count() }
    }

    /// Merges in another record's results.
    pub fn add(&mut self, other: &Self) {
        self.errors.extend(&other.errors);
        self.covered += other.covered;
        self.asked += other.asked;
    }

    /// Mean error.
    #[must_use]
    pub fn bias(&self) -> Option<f64> {
        mean(self.errors.iter().copied())
    }

    /// Standard deviation of the error.
    #[must_use]
    pub fn deviation(&self) -> Option<f64> {
        let bias = self.bias()?;
        mean(self.errors.iter().map(|error| (error - bias).powi(2))).map(f64::sqrt)
    }

    /// Mean absolute error.
    #[must_use]
    pub fn mae(&self) -> Option<f64> {
        mean(self.errors.iter().map(|error| error.abs()))
    }

    /// Root mean square error (Arms).
    #[must_use]
    pub fn rmse(&self) -> Option<f64> {
        mean(self.errors.iter().map(|error| error.powi(2))).map(f64::sqrt)
    }

    /// 95th percentile of the absolute error.
    #[must_use]
    pub fn p95(&self) -> Option<f64> {
        quantile(self.errors.iter().map(|error| error.abs()), 0.95)
    }

    /// Percentage of reference values that have a recent measurement.
    #[must_use]
    pub fn coverage(&self) -> Option<f64> {
        percent(self.covered, self.asked)
    }
}

/// Defines a low-value episode, and which alarms count as detecting it.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct EpisodeRule {
    /// An episode starts when the reference value falls below this threshold.
    pub below: f64,
    /// An episode ends when the reference value recovers to this threshold.
    pub clear: f64,
    /// Minimum duration of an episode in seconds.
    pub hold: f64,
    /// An alarm up to this many seconds before or after an episode counts as detecting it.
    pub within: f64,
}

/// The definition of a desaturation episode, matching the gateway's default alarm limits.
pub const DESATURATION: EpisodeRule = EpisodeRule { below: 90.0, clear: 92.0, hold: 10.0, within: 30.0 };

/// Episode detection results, including false alarms.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Episodes {
    /// Number of episodes in the reference data.
    pub episodes: usize,
    /// Number of episodes that raised an alarm.
    pub found: usize,
    /// Number of alarms that match no episode.
    pub false_alarms: usize,
    /// Seconds from the beginning of each found episode to its first alarm.
    pub delays_s: Vec<f64>,
    /// Duration of the reference data in hours.
    pub hours: f64,
}

impl Episodes {
    /// Compares the times of alarms with the episodes of a 1 Hz reference.
    #[must_use]
    pub fn score(alarms: &[f64], truth: &Series, rule: EpisodeRule) -> Self {
        let spans = episodes(truth, rule);
        let belongs =
            |alarm: f64, (from, to): (f64, f64)| (from - rule.within..=to + rule.within).contains(&alarm);
        let delays_s: Vec<f64> = spans
            .iter()
            .filter_map(|span| {
                alarms.iter().find(|alarm| belongs(**alarm, *span)).map(|alarm| alarm - span.0)
            })
            .collect();
        let false_alarms =
            alarms.iter().filter(|alarm| !spans.iter().any(|span| belongs(**alarm, *span))).count();
        let hours = match (truth.0.first(), truth.0.last()) {
            (Some(first), Some(last)) => (last.0 - first.0) / 3600.0,
            _ => 0.0,
        };
        Self { episodes: spans.len(), found: delays_s.len(), false_alarms, delays_s, hours }
    }

    /// Merges in another record's results.
    pub fn add(&mut self, other: &Self) {
        self.episodes += other.episodes;
        self.found += other.found;
        self.false_alarms += other.false_alarms;
        self.delays_s.extend(&other.delays_s);
        self.hours += other.hours;
    }

    /// Returns the longest alarm delay in seconds.
    #[must_use]
    pub fn slowest_s(&self) -> Option<f64> {
        self.delays_s.iter().copied().max_by(f64::total_cmp)
    }
}

/// Returns the start and end of each episode in seconds.
#[must_use]
pub fn episodes(truth: &Series, rule: EpisodeRule) -> Vec<(f64, f64)> {
    let (mut spans, mut open, mut low_since) = (Vec::new(), None, None);
    for &(time, value) in &truth.0 {
        match open {
            None if value < rule.below => {
                let since = *low_since.get_or_insert(time);
                // Subtract one because each value covers a whole second.
                if time - since >= rule.hold - 1.0 {
                    open = Some(since);
                }
            }
            None => low_since = None,
            Some(since) if value >= rule.clear => {
                spans.push((since, time));
                (open, low_since) = (None, None);
            }
            Some(_) => {}
        }
    }
    spans.extend(open.zip(truth.0.last()).map(|(since, last)| (since, last.0)));
    spans
}

/// Returns `part` as a percentage of `whole`, or `None` if `whole` is zero.
#[must_use]
pub fn percent(part: usize, whole: usize) -> Option<f64> {
    (whole > 0).then(|| 100.0 * part as f64 / whole as f64)
}

/// Returns the arithmetic mean, or `None` if there are no values.
#[must_use]
pub fn mean(values: impl Iterator<Item = f64>) -> Option<f64> {
    let (count, sum) = values.fold((0_u32, 0.0), |(count, sum), value| (count + 1, sum + value));
    (count > 0).then(|| sum / f64::from(count))
}

/// Returns a quantile, interpolating linearly between the sorted values.
#[must_use]
pub fn quantile(values: impl Iterator<Item = f64>, share: f64) -> Option<f64> {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    let place = values.len().checked_sub(1)? as f64 * share;
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the percentile's index is between 0 and len - 1, so it fits in a usize"
    )]
    let below = place as usize;
    let low = values.get(below)?;
    let high = values.get(below + 1).unwrap_or(low);
    Some(low + (high - low) * (place - below as f64))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn truth(beats: &[f64]) -> TrueBeats {
        TrueBeats { beats: beats.to_vec(), excluded: Vec::new() }
    }

    fn series(points: &[(f64, f64)]) -> Series {
        Series::new(points.to_vec()).unwrap()
    }

    #[test]
    fn beats_are_paired_one_to_one_within_the_window() {
        let score = Beats::score(&[1.02, 1.10, 2.2, 2.95, 4.0], &truth(&[1.0, 2.0, 3.0, 4.0]));
        assert_eq!((score.found, score.missed.as_slice()), (3, &[2.0][..]));
        assert_eq!(score.invented, [1.10, 2.2], "a second detection of the same beat is false");
        assert_eq!(score.sensitivity(), Some(75.0));
        assert_eq!(score.positive_predictivity(), Some(60.0));
        assert!((score.f1().unwrap() - 66.666).abs() < 0.001);
        assert!((score.p95_ms().unwrap() - 47.0).abs() < 1e-6 && score.bias_ms().unwrap().abs() < 1e-6);
        assert_eq!(Beats::score(&[1.1, 1.01], &truth(&[1.0])).mistakes(), 1);
    }

    #[test]
    fn closer_detection_wins_unless_it_matches_the_next_beat() {
        let closer = Beats::score(&[0.9, 1.0], &truth(&[1.0]));
        assert_eq!((closer.errors.as_slice(), closer.invented.as_slice()), (&[0.0][..], &[0.9][..]));
        let needed = Beats::score(&[0.9, 1.05], &truth(&[1.0, 1.15]));
        assert_eq!((needed.found, needed.mistakes()), (2, 0));
    }

    #[test]
    fn unannotated_and_flutter_intervals_are_not_scored() {
        let mut truth = truth(&[10.0, 11.0, 15.0, 16.0]);
        truth.excluded.push((11.5, 15.5));
        let score = Beats::score(&[2.0, 9.0, 10.0, 11.0, 12.0, 13.0, 16.0, 17.0], &truth);
        assert_eq!((score.found, score.mistakes()), (3, 0));
        assert_eq!(Beats::score(&[1.0], &TrueBeats::default()).f1(), None);
        assert_eq!(Beats::score(&[], &truth).sensitivity(), Some(0.0));
        assert_eq!(Beats::score(&[], &truth).f1(), Some(0.0));
    }

    #[test]
    fn reference_is_interpolated_except_across_gaps() {
        let truth = series(&[(0.0, 60.0), (1.0, 62.0), (30.0, 80.0)]);
        assert_eq!(
            [0.5, -0.5, -2.0, 15.0, 30.5, 32.0].map(|time| truth.at(time)),
            [Some(61.0), Some(60.0), None, None, Some(80.0), None]
        );
        let score =
            Trend::score(&series(&[(0.0, 61.0), (0.5, 60.0), (29.0, 0.0), (30.5, 83.0)]), &truth, 0.0);
        assert_eq!(score.errors, [1.0, -1.0, 3.0]);
        assert_eq!((score.mae(), score.bias()), (Some(5.0 / 3.0), Some(1.0)));
        assert!((score.rmse().unwrap() - (11.0_f64 / 3.0).sqrt()).abs() < 1e-12);
        assert!((score.deviation().unwrap() - (8.0_f64 / 3.0).sqrt()).abs() < 1e-12);
        assert_eq!(score.coverage(), Some(100.0));
    }

    #[test]
    fn stale_measurements_do_not_count_as_coverage() {
        let truth = series(&(0..20).map(|second| (f64::from(second), 60.0)).collect::<Vec<_>>());
        let score = Trend::score(&series(&[(2.0, 60.0)]), &truth, 0.0);
        assert_eq!((score.covered, score.asked), (6, 20));
        assert!(Trend::score(&series(&[(2.0, 60.0)]), &truth, 5.0).errors.is_empty());
        assert_eq!(Trend::score(&Series::default(), &truth, 5.0).mae(), None);
    }

    #[test]
    fn alarms_outside_sustained_episodes_are_false() {
        let low = |second: i32| match second {
            50..55 | 100..130 | 400..=420 => 85.0,
            130..135 => 91.0,
            _ => 97.0,
        };
        let truth = series(&(0..=420).map(|second| (second.into(), low(second))).collect::<Vec<_>>());
        assert_eq!(episodes(&truth, DESATURATION), [(100.0, 135.0), (400.0, 420.0)]);
        let score = Episodes::score(&[52.0, 112.0, 300.0], &truth, DESATURATION);
        assert_eq!((score.episodes, score.found, score.false_alarms), (2, 1, 2));
        assert_eq!((score.delays_s.as_slice(), score.slowest_s()), (&[12.0][..], Some(12.0)));
    }

    #[test]
    fn series_rejects_unordered_and_non_finite_points() {
        assert_eq!(Series::new(vec![(1.0, 1.0), (0.0, 1.0)]), None);
        assert_eq!(Series::new(vec![(0.0, f64::NAN)]), None);
        assert_eq!(Series::new(vec![(f64::INFINITY, 1.0)]), None);
    }
}
