//! A patient's observation chart: the latest value of each vital sign, its source and validity, and the resulting NEWS2
//! score. Uses no store or clock.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use alarms::{Level, Moment, Sign};
use gateway_model::{
    news2::{LONGEST, Part, Scale, Score, Signs, Total},
    observation::Observation,
    view::Trend,
};
use protocol::time::{Monotonic, Now, UnixMillis};

/// Number of hourly NEWS2 scores retained for the trend.
const HOURS: usize = 24;
pub(crate) const HOUR: u64 = 3_600_000;

/// The last known value of a vital sign.
#[derive(Debug, Clone)]
pub(crate) struct ChartValue {
    pub(crate) value: i16,
    pub(crate) at: Moment,
    /// The staff member who observed the value. `None` for a device reading, which counts only while the device keeps
    /// measuring.
    pub(crate) by: Option<String>,
    /// How long the observation is valid, as determined by the highest NEWS2 score since it was made.
    pub(crate) lasts: Duration,
}

impl ChartValue {
    /// Converts a value from `Chart::found`, which is in tenths, to a level.
    pub(crate) fn level(&self) -> Level {
        Level::of(f64::from(self.value) / 10.0)
    }

    /// Whether this manual observation is due to be repeated.
    pub(crate) fn is_due(&self, now: Monotonic) -> bool {
        self.by.is_some() && self.at.elapsed(now) >= self.lasts
    }
}

/// A patient's last known vital signs and NEWS2 history.
#[derive(Debug, Clone, Default)]
pub(crate) struct Chart {
    pub(crate) known: BTreeMap<Part, ChartValue>,
    /// For each sign, the time of its last observation and the value that it replaced, so that a withdrawal can restore
    /// that value.
    pub(super) replaced: BTreeMap<Part, (UnixMillis, Option<ChartValue>)>,
    /// The time of the last observation, and the validity periods that earlier observations (keyed by time) had before
    /// it. A withdrawal restores them.
    unhurried: Option<(UnixMillis, BTreeMap<UnixMillis, Duration>)>,
    /// The last manually observed value, in tenths, of each sign that has alarm limits. Device readings do not replace
    /// these.
    pub(crate) found: BTreeMap<Sign, ChartValue>,
    /// The score of the NEWS2 alarm that was open before a restart. The displayed score does not drop below it until
    /// all parameters are known again.
    pub(crate) floor: Total,
    /// The device readings that a wrong-patient mark removed. Withdrawing the mark restores them.
    pub(super) disowned: BTreeMap<Part, ChartValue>,
    /// The last NEWS2 score of each hour.
    pub(crate) hours: VecDeque<(u64, u8)>,
}

/// The result of assessing a patient's NEWS2.
pub(crate) struct Assessment {
    pub(crate) signs: Signs,
    pub(crate) score: Score,
    /// The score to display, in which missing parameters count at their last known values.
    pub(crate) shown: Total,
    /// The parameters that staff are due to observe again.
    pub(crate) due: Vec<Part>,
    /// When the next observation is due.
    pub(crate) next: Option<UnixMillis>,
}

impl Chart {
    pub(super) fn consciousness(&self) -> Option<i16> {
        self.known.get(&Part::Consciousness).map(|known| known.value)
    }

    pub(crate) fn record_signs(&mut self, signs: &Signs, at: Moment, by: Option<&str>) {
        for part in Part::ALL {
            if let Some(value) = signs.get(part) {
                let by = by.map(str::to_owned);
                self.known.insert(part, ChartValue { value, at, by, lasts: LONGEST });
            }
        }
    }

    /// Adds a manual observation to the chart.
    pub(crate) fn observe(&mut self, observation: &Observation, at: Moment, by: &str) {
        let signs = observation.signs().unwrap_or_default();
        self.unhurried = Some((at.wall, self.observed().map(|known| (known.at.wall, known.lasts)).collect()));
        // A new blood pressure replaces the whole of the last one.
        if observation.systolic.is_some() {
            self.found.retain(|sign, _| !matches!(sign, Sign::Diastolic | Sign::MeanPressure));
        }
        for part in Part::ALL.into_iter().filter(|part| signs.get(*part).is_some()) {
            self.replaced.insert(part, (at.wall, self.known.remove(&part)));
        }
        self.record_signs(&signs, at, Some(by));
        let known = |value| ChartValue { value, at, by: Some(by.to_owned()), lasts: LONGEST };
        self.found.extend(observation.limited().map(|(sign, tenths)| (sign, known(tenths))));
    }

    /// Merges a chart built from all stored observations. An observation replaces an older value, and while it is valid,
    /// a device reading that scores better.
    pub(crate) fn merge(&mut self, mut stored: Self, scale: Scale, now: Monotonic) {
        stored.known.retain(|part, value| {
            let points = |value| Signs::default().with(*part, Some(value)).score(scale).points(*part);
            self.known.get(part).is_none_or(|own| {
                own.at.wall < value.at.wall
                    || own.by.is_none() && !value.is_due(now) && points(value.value) > points(own.value)
            })
        });
        stored.found.retain(|sign, value| self.found.get(sign).is_none_or(|own| own.at.wall < value.at.wall));
        if stored.found.contains_key(&Sign::Systolic) {
            self.found.retain(|sign, _| !matches!(sign, Sign::Diastolic | Sign::MeanPressure));
        }
        stored.replaced.retain(|part, (at, _)| self.replaced.get(part).is_none_or(|(own, _)| own <= at));
        self.known.append(&mut stored.known);
        self.found.append(&mut stored.found);
        self.replaced.append(&mut stored.replaced);
    }

    /// Removes the signs observed at `then`. `without` is the chart built from the other observations. Earlier due
    /// times are restored only if the withdrawn observation was the latest and scored points; otherwise another cause
    /// may have shortened them.
    pub(crate) fn withdraw(&mut self, signs: &Signs, then: UnixMillis, mut without: Self) {
        let has_points = signs.score(Scale::One).at_least().points > 0;
        let unhurried = self.unhurried.take_if(|(at, _)| *at == then).filter(|_| has_points);
        let lasts = unhurried.map(|(_, lasts)| lasts).unwrap_or_default();
        for part in Part::ALL {
            let other = without.known.remove(&part);
            let before = if signs.get(part).is_none() {
                // The withdrawn observation may have made this sign expire early, so that a device reading replaced
                // it.
                let is_lost = self.known.get(&part).is_some_and(|known| known.by.is_none());
                let Some(lost) = other.filter(|other| is_lost && lasts.contains_key(&other.at.wall)) else {
                    continue;
                };
                Some(lost)
            } else if let Some((_, before)) = self.replaced.get_mut(&part).filter(|(at, _)| *at > then) {
                // This sign was observed again after the withdrawn observation.
                before.take_if(|known| known.by.is_some() && known.at.wall == then);
                continue;
            } else {
                self.replaced
                    .remove(&part)
                    .filter(|(at, _)| *at == then)
                    .and_then(|(_, before)| before)
                    .or(other)
            };
            // A newer device reading replaces a restored device reading. A restored manual observation wins if it
            // scores worse.
            let since = self.known.remove(&part).filter(|known| known.by.is_none());
            let is_worse = |known: &ChartValue| {
                let points = |value| Signs::default().with(part, Some(value)).score(Scale::One).points(part);
                since
                    .as_ref()
                    .is_none_or(|since| known.by.is_some() && points(known.value) > points(since.value))
            };
            self.known.extend(before.filter(is_worse).or(since).map(|known| (part, known)));
        }
        self.found.retain(|_, known| known.at.wall != then);
        for (sign, known) in without.found {
            self.found.entry(sign).or_insert(known);
        }
        // Clear the trend, because it is unknown which hourly scores included the withdrawn observation.
        self.hours.clear();
        for known in self.observed() {
            known.lasts = lasts.get(&known.at.wall).copied().unwrap_or(known.lasts);
        }
    }

    /// Removes the device readings that are wrong, and the scores that they went into. Returns whether any of them
    /// scored points. The floor goes only if `is_sole_device`.
    pub(crate) fn forget_readings(
        &mut self,
        scale: Scale,
        is_wrong: impl Fn(Part, UnixMillis) -> bool,
        is_sole_device: bool,
    ) -> bool {
        let is_wrong = |part: Part, known: &ChartValue| known.by.is_none() && is_wrong(part, known.at.wall);
        let readings: Vec<_> = self.known.extract_if(.., |part, known| is_wrong(*part, known)).collect();
        self.disowned.extend(readings.iter().cloned());
        self.replaced
            .iter_mut()
            .for_each(|(part, (_, before))| drop(before.take_if(|known| is_wrong(*part, known))));
        self.hours.clear();
        let had_floor = is_sole_device && std::mem::take(&mut self.floor).points > 0;
        readings.into_iter().any(|(part, known)| {
            Signs::default().with(part, Some(known.value)).score(scale).points(part) > Some(0)
        }) || had_floor
    }

    /// Restores the readings that [`Self::forget_readings`] removed, unless they are still wrong or have been superseded.
    pub(crate) fn restore_readings(
        &mut self,
        is_wrong: impl Fn(UnixMillis) -> bool,
        scale: Scale,
        now: Monotonic,
    ) {
        let restored = self.disowned.extract_if(.., |_, reading| !is_wrong(reading.at.wall)).collect();
        let current = std::mem::replace(&mut self.known, restored);
        self.merge(Self { known: current, ..Self::default() }, scale, now);
    }

    /// Iterates over all manually observed values in the chart.
    pub(super) fn observed(&mut self) -> impl Iterator<Item = &mut ChartValue> {
        let replaced = self.replaced.values_mut().filter_map(|(_, known)| known.as_mut());
        self.known
            .values_mut()
            .chain(self.found.values_mut())
            .chain(replaced)
            .filter(|known| known.by.is_some())
    }

    /// Shortens the validity of all observations to the interval that this NEWS2 score requires.
    pub(crate) fn shorten_validity(&mut self, total: Total) {
        self.observed().for_each(|known| known.lasts = known.lasts.min(total.due()));
    }

    /// Returns the device readings that count towards NEWS2. A reading is excluded while a still-valid manual
    /// observation scores worse.
    pub(crate) fn counted(&self, measured: &Signs, scale: Scale, now: Monotonic) -> Signs {
        let points = |part: Part, value: i16| measured.with(part, Some(value)).score(scale).points(part);
        let is_worse = |(part, known): &(&Part, &ChartValue)| {
            let device = measured.get(**part).and_then(|value| points(**part, value));
            known.by.is_some() && !known.is_due(now) && points(**part, known.value) > device
        };
        self.known.iter().filter(is_worse).fold(*measured, |signs, (part, _)| signs.with(*part, None))
    }

    /// Updates the chart with the current device readings.
    pub(crate) fn apply_readings(&mut self, measured: &Signs, scale: Scale, now: Now) {
        let measured = &self.counted(measured, scale, now.mono);
        self.record_signs(measured, Moment::of(now), None);
        self.shorten_validity(self.assess(measured, scale, now.mono).shown);
        if let Some(total) = self.assess(measured, scale, now.mono).score.total() {
            self.floor = Total::default();
            self.record_score(total, now.wall);
        }
    }

    /// Records a complete NEWS2 score in the hourly history.
    pub(crate) fn record_score(&mut self, total: Total, now: UnixMillis) {
        let hour = now.0 / HOUR;
        match self.hours.back_mut() {
            Some((last, points)) if *last == hour => *points = total.points,
            _ => self.hours.push_back((hour, total.points)),
        }
        if self.hours.len() > HOURS {
            self.hours.pop_front();
        }
    }

    /// Compares a score with the last score from an earlier hour.
    pub(crate) fn trend(&self, points: u8, now: UnixMillis) -> Option<Trend> {
        let hour = now.0 / HOUR;
        let (_, before) = self.hours.iter().rev().find(|(known, _)| *known < hour)?;
        Some(match points.cmp(before) {
            std::cmp::Ordering::Less => Trend::Falling,
            std::cmp::Ordering::Equal => Trend::Same,
            std::cmp::Ordering::Greater => Trend::Rising,
        })
    }

    /// Returns the minimum NEWS2 score at `time`, from `measured` plus the observations made by then and the last cuff
    /// pressure.
    pub(crate) fn score_at(&self, measured: Signs, scale: Scale, time: UnixMillis) -> Total {
        let complete = |signs: Signs, part: Part| {
            let earlier =
                self.replaced.get(&part).filter(|(at, _)| *at > time).and_then(|(_, known)| known.as_ref());
            let counts = |known: &&ChartValue| {
                if known.by.is_some() { known.at.wall <= time } else { part == Part::Systolic }
            };
            let known = self.known.get(&part).into_iter().chain(earlier).find(counts);
            signs.with(part, signs.get(part).or_else(|| known.map(|known| known.value)))
        };
        Part::ALL.into_iter().fold(measured, complete).score(scale).at_least()
    }

    /// Computes NEWS2 from the current device readings (`measured`) and the observations. For each parameter, the worse
    /// value counts.
    pub(crate) fn assess(&self, measured: &Signs, scale: Scale, now: Monotonic) -> Assessment {
        let measured = &self.counted(measured, scale, now);
        let others = self.known.iter().filter(|(part, _)| measured.get(**part).is_none());
        let with = |signs: Signs, (part, known): (&Part, &ChartValue)| signs.with(*part, Some(known.value));
        let latest = others.clone().fold(*measured, with).score(scale).at_least();
        let observed = others.filter(|(_, known)| known.by.is_some());
        let (due, counting): (Vec<_>, Vec<_>) = observed.partition(|(_, known)| known.is_due(now));
        let next = counting.iter().map(|(_, known)| known.at.wall + known.lasts).min();
        let signs = counting.into_iter().fold(*measured, with);
        let score = signs.score(scale);
        Assessment {
            signs,
            score,
            shown: score.total().unwrap_or_else(|| latest.max(self.floor)),
            due: due.into_iter().map(|(part, _)| *part).collect(),
            next,
        }
    }
}

#[cfg(test)]
mod tests {
    use gateway_model::news2::Consciousness;
    use proptest::prelude::*;

    use super::*;

    const NOW: UnixMillis = UnixMillis(1_797_840_000_000);

    fn well() -> Observation {
        Observation {
            respiration: Some(16.0),
            spo2: Some(97.0),
            oxygen: Some(false),
            systolic: Some(120.0),
            diastolic: Some(80.0),
            pulse: Some(75.0),
            consciousness: Some(Consciousness::Alert),
            temperature: Some(37.0),
        }
    }

    fn minutes(minutes: u64) -> Now {
        let later = Duration::from_secs(minutes * 60);
        Now { wall: NOW + later, mono: Monotonic(0) + later }
    }

    /// Builds a chart with one observation made at minute 0.
    fn chart(observation: &Observation) -> Chart {
        let mut chart = Chart::default();
        chart.record_signs(&observation.signs().unwrap(), Moment::of(minutes(0)), Some("Nurse A"));
        chart.apply_readings(&Signs::default(), Scale::One, minutes(0));
        chart
    }

    fn points(chart: &Chart, measured: &Signs, minute: u64) -> (Option<u8>, u8) {
        let assessed = chart.assess(measured, Scale::One, minutes(minute).mono);
        (assessed.score.total().map(|total| total.points), assessed.shown.points)
    }

    #[test]
    fn observation_validity_depends_on_the_score() {
        for (observation, total, due) in [
            (well(), 0, 12 * 60),
            (Observation { pulse: Some(95.0), ..well() }, 1, 6 * 60),
            (Observation { pulse: Some(135.0), ..well() }, 3, 60),
            (Observation { pulse: Some(115.0), respiration: Some(26.0), ..well() }, 5, 60),
            (
                Observation { pulse: Some(135.0), respiration: Some(26.0), oxygen: Some(true), ..well() },
                8,
                30,
            ),
        ] {
            let chart = chart(&observation);
            let at = |minute| chart.assess(&Signs::default(), Scale::One, minutes(minute).mono);
            assert_eq!(points(&chart, &Signs::default(), due - 1), (Some(total), total));
            assert_eq!((at(due - 1).next, at(due - 1).due.len()), (Some(minutes(due).wall), 0));
            assert_eq!(
                points(&chart, &Signs::default(), due),
                (None, total),
                "the score stays displayed until a new observation"
            );
            assert_eq!(at(due).due.len(), 7);
        }
    }

    #[test]
    fn observation_stays_due_when_device_readings_improve() {
        let ill = Signs::default().with(Part::Pulse, Some(135)).with(Part::Respiration, Some(26));
        let mut chart = chart(&Observation { oxygen: Some(true), ..well() });
        chart.apply_readings(&ill, Scale::One, minutes(1));
        let better = Signs::default().with(Part::Pulse, Some(75)).with(Part::Respiration, Some(16));
        chart.apply_readings(&better, Scale::One, minutes(45));
        assert_eq!(points(&chart, &better, 45), (None, 2));
    }

    #[test]
    fn worse_of_measured_and_observed_value_counts() {
        // A nurse counts 26 breaths per minute, then a device briefly reports 14.
        let mut counted = chart(&Observation { respiration: Some(26.0), ..well() });
        let better = Signs::default().with(Part::Respiration, Some(14));
        counted.apply_readings(&better, Scale::One, minutes(1));
        for measured in [better, Signs::default()] {
            assert_eq!(points(&counted, &measured, 2), (Some(3), 3));
        }
        let mut chart = chart(&well());
        let measured = Signs::default().with(Part::Pulse, Some(135));
        assert_eq!(points(&chart, &measured, 1), (Some(3), 3));
        chart.apply_readings(&measured, Scale::One, minutes(1));
        assert_eq!(points(&chart, &Signs::default(), 2), (None, 3), "the device slipped");
    }

    #[test]
    fn lost_sensor_does_not_lower_an_incomplete_score() {
        let mut chart = Chart::default();
        let oxygen = Observation { oxygen: Some(true), ..Observation::default() };
        chart.record_signs(&oxygen.signs().unwrap(), Moment::of(minutes(0)), Some("Nurse A"));
        let ill = Signs::default().with(Part::Pulse, Some(135)).with(Part::Respiration, Some(26));
        chart.apply_readings(&ill, Scale::One, minutes(0));
        assert_eq!(points(&chart, &ill, 1), (None, 8));
        assert_eq!(points(&chart, &Signs::default(), 1), (None, 8));
    }

    #[test]
    fn a_score_is_compared_with_that_of_an_earlier_hour() {
        let mut chart = Chart::default();
        let total = |points| Total { points, has_three: false };
        chart.record_score(total(2), NOW);
        assert_eq!(chart.trend(5, NOW), None);
        let later = NOW + Duration::from_secs(3_600);
        for (points, trend) in [(1, Trend::Falling), (2, Trend::Same), (5, Trend::Rising)] {
            chart.record_score(total(points), later);
            assert_eq!(chart.trend(points, later), Some(trend));
        }
        (0..100).for_each(|hour| chart.record_score(total(1), NOW + Duration::from_secs(hour * 3_600)));
        assert_eq!(chart.hours.len(), HOURS);
    }

    proptest! {
        #[test]
        fn missing_sign_never_lowers_the_displayed_score(
            values in prop::array::uniform7(0..1_000_u16),
            order in Just(Part::ALL.to_vec()).prop_shuffle(),
            later in prop::collection::vec(0..200_u64, 7),
            is_two: bool,
        ) {
            let ranges = [(0, 40), (60, 100), (0, 1), (60, 250), (30, 180), (0, 4), (340, 410)];
            let mut all = Signs::default();
            for ((part, value), (least, most)) in Part::ALL.into_iter().zip(values).zip(ranges) {
                let value = least + i16::try_from(value).unwrap() % (most - least + 1);
                all = all.with(part, Some(value));
            }
            let scale = if is_two { Scale::Two } else { Scale::One };
            let (mut chart, mut minute) = (chart(&well()), 0);
            // Start from normal observations; then devices measure half of the parameters, and staff observe the rest
            // again.
            let (mut measured, mut observed) = (Signs::default(), Signs::default());
            for (at, part) in Part::ALL.into_iter().enumerate() {
                let signs = if at % 2 == 0 { &mut measured } else { &mut observed };
                *signs = signs.with(part, all.get(part));
            }
            chart.record_signs(&observed, Moment::of(minutes(0)), Some("Nurse A"));
            chart.apply_readings(&measured, scale, minutes(0));
            let mut shown = chart.assess(&measured, scale, minutes(0).mono).shown;
            for (part, later) in order.into_iter().zip(later) {
                minute += later;
                measured = measured.with(part, None);
                chart.apply_readings(&measured, scale, minutes(minute));
                let assessed = chart.assess(&measured, scale, minutes(minute).mono);
                prop_assert!(assessed.shown >= shown, "without {:?}", part);
                shown = assessed.shown;
            }
        }
    }
}
