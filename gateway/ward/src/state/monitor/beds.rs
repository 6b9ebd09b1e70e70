//! The authoritative readings of each bed: the newest value of each quantity across devices, its age, and whether it is
//! still current. Front ends only render this, so a stale value is never shown as current.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use alarms::{Limits, Sign, has_body_contact, is_arterial};
use gateway_model::{
    event::SampleView,
    view::{RhythmStatus, RhythmView},
};
use protocol::{
    cadence::Cadence,
    id::{ClientId, DeviceId, PatientId},
    reading::Reason,
    rhythm::Rhythm,
    time::{Monotonic, Now, UnixMillis},
    vitals::{Code, KnownQuantity, Quantity, Sample},
};

use crate::state::IdMap;

/// A sample timestamp further in the future than this is not trusted. The device probably got its time from a wrong
/// gateway clock.
const MAX_FUTURE_SKEW: Duration = Duration::from_secs(60);
/// Maximum number of samples retained per device. More than one is needed only if it measures some quantities less
/// often than others.
const MAX_SAMPLES_PER_DEVICE: usize = 8;

/// A sample that holds a device's latest value of at least one quantity.
#[derive(Debug, Clone)]
pub(crate) struct LatestSample {
    pub(crate) device: DeviceId,
    pub(crate) sample: Sample,
    /// The gateway's estimate of the measurement time, if the device's clock was unset.
    dated: Option<UnixMillis>,
    received: UnixMillis,
    /// The measurement time, if it is known and plausible.
    taken: Option<UnixMillis>,
    /// When the sample arrived.
    at: Monotonic,
    /// The sample's age on arrival.
    lag: Duration,
    limit: Duration,
}

impl LatestSample {
    /// The time since the sample was measured, or since it arrived if it has no timestamp.
    pub(crate) fn age(&self, now: Monotonic) -> Duration {
        now.since(self.at).saturating_add(self.lag)
    }

    /// The maximum age at which the sample is shown as current. `None` for a sample without a timestamp, which is never
    /// current.
    pub(crate) fn limit(&self) -> Option<Duration> {
        self.taken.map(|_| self.limit)
    }

    /// The age that the sample normally reaches before the next one arrives.
    pub(crate) fn due(&self) -> Duration {
        self.limit.saturating_sub(Duration::from_secs(10)) / 2
    }

    /// Whether the sample is recent enough to be shown as current.
    pub(crate) fn is_current(&self, now: Monotonic) -> bool {
        self.limit().is_some_and(|limit| self.age(now) <= limit)
    }

    /// Builds the sample's view on demand, because most samples are never displayed.
    pub(crate) fn view(&self) -> SampleView {
        SampleView::new(&self.device.to_string(), self.received, &self.sample, self.dated)
    }

    /// Whether the sample shows that the device is in contact with a body.
    pub(crate) fn is_worn(&self) -> bool {
        has_body_contact(&self.sample) == Some(true)
    }

    fn rank(&self, is_worn: bool, now: Monotonic) -> (bool, bool, Reverse<Duration>) {
        let is_current = self.is_current(now);
        (is_current, is_current && is_worn, Reverse(if is_current { Duration::ZERO } else { self.age(now) }))
    }
}

/// The latest value of one quantity, with the sample that it came from.
pub(crate) struct Reading<'a> {
    pub(crate) from: &'a LatestSample,
    pub(crate) quantity: &'a Quantity,
}

/// The latest samples of each patient since start-up, by device and newest first.
#[derive(Debug, Default)]
pub(crate) struct Beds(IdMap<PatientId, BTreeMap<DeviceId, Vec<LatestSample>>>);

impl Beds {
    pub(crate) fn update(
        &mut self,
        patient: &PatientId,
        device: DeviceId,
        sample: &Sample,
        dated: Option<UnixMillis>,
        cadence: Cadence,
        now: Now,
    ) {
        let limit = cadence.age_limit();
        let taken = sample.taken.wall.or(dated).filter(|taken| taken.since(now.wall) <= MAX_FUTURE_SKEW);
        let lag = taken.map_or(Duration::ZERO, |taken| now.wall.since(taken));
        let is_current = taken.is_some() && lag <= limit;
        // Older backlog samples must not replace newer ones. A sample dated in the future by a fast clock, however,
        // must not hide current values.
        let gives_way = |newest: &LatestSample| {
            taken >= newest.taken || (is_current && newest.taken.is_some_and(|ahead| ahead > now.wall))
        };
        if !self.0.contains_key(patient) {
            self.0.insert(patient.clone(), BTreeMap::new());
        }
        let Some(kept) = self.0.get_mut(patient).map(|devices| devices.entry(device).or_default()) else {
            return;
        };
        // Ignore a sample that was already shown live and now arrives again for storage.
        let is_news = |newest: &LatestSample| newest.taken != taken || newest.sample != *sample;
        // A current sample that arrives out of order may still have the latest value of an occasional quantity.
        let position = kept.iter().position(gives_way).unwrap_or(kept.len());
        if position > 0 && !is_current || !kept.get(position).is_none_or(is_news) {
            return;
        }
        let newest = |sample| LatestSample {
            device,
            sample,
            dated,
            received: now.wall,
            taken,
            at: now.mono,
            lag,
            limit,
        };
        // Most devices send the same quantities every time, so reuse the allocated codes and units.
        if let Some(before) =
            kept.first_mut().filter(|before| position == 0 && kinds(&before.sample).eq(kinds(sample)))
        {
            let mut quantities = std::mem::take(&mut before.sample.quantities);
            quantities.iter_mut().zip(&sample.quantities).for_each(|(kept, new)| kept.reading = new.reading);
            *before = newest(Sample { quantities, ..*sample });
            return;
        }
        kept.insert(position, newest(sample.clone()));
        let mut known = BTreeSet::new();
        kept.retain(|newest| {
            let codes = kinds(&newest.sample).map(|(code, is_line, _)| (code.clone(), is_line));
            codes.fold(known.is_empty(), |has_news, code| known.insert(code) || has_news)
        });
        kept.truncate(MAX_SAMPLES_PER_DEVICE);
    }

    /// Removes a wearable's readings after it is unassigned or reassigned.
    pub(crate) fn forget(&mut self, client: &ClientId) {
        if let ClientId::Wearable(device) = client {
            self.0.values_mut().for_each(|devices| drop(devices.remove(device)));
        }
    }

    /// Updates the age limit of a device's current samples after its intervals change. Stale samples stay stale.
    pub(crate) fn set_cadence(
        &mut self,
        patient: &PatientId,
        device: DeviceId,
        cadence: Cadence,
        now: Monotonic,
    ) {
        let kept = self.0.get_mut(patient).and_then(|devices| devices.get_mut(&device));
        for newest in kept.into_iter().flatten().filter(|newest| newest.is_current(now)) {
            newest.limit = cadence.age_limit();
        }
    }

    /// Returns a patient's best sample: a current one from a worn device, or else any current one, or else the most
    /// recent.
    pub(crate) fn newest(&self, patient: &PatientId, now: Monotonic) -> Option<&LatestSample> {
        let newest = self.0.get(patient)?.values().filter_map(|kept| kept.first());
        newest.rev().max_by_key(|newest| newest.rank(newest.is_worn(), now))
    }

    /// Whether one of this device's sensors currently has a signal, regardless of other devices. `None` if the device
    /// does not report that quantity.
    pub(crate) fn has_signal(
        &self,
        patient: &PatientId,
        device: DeviceId,
        known: KnownQuantity,
        now: Monotonic,
    ) -> Option<bool> {
        let kept = self.0.get(patient).and_then(|devices| devices.get(&device)).into_iter().flatten();
        let mut quantities =
            kept.filter(|kept| kept.is_current(now)).flat_map(|kept| &kept.sample.quantities);
        quantities
            .find(|quantity| quantity.code == known.code)
            .map(|quantity| quantity.reading != Err(Reason::NO_SIGNAL))
    }

    /// Returns a patient's latest reading of each quantity, in the order that devices send them. Prefers a current
    /// value, then a current reason for having none, then a stale value. Among several devices, a worn one wins, and
    /// the choice is stable.
    pub(crate) fn readings(&self, patient: &PatientId, now: Monotonic) -> Vec<Reading<'_>> {
        let mut readings = self.readings_of(patient, |code| *code != KnownQuantity::RHYTHM_RATE.code, now);
        // The rhythm rate is valid only with its rhythm finding, so take both from the same sample.
        if let Some(from) = rhythm_source(&readings) {
            let rate = find_quantity(&from.sample, &KnownQuantity::RHYTHM_RATE);
            readings.extend(rate.map(|quantity| Reading { from, quantity }));
        }
        readings
    }

    /// Returns a patient's latest reading of one quantity, if it is current.
    pub(crate) fn current(
        &self,
        patient: &PatientId,
        known: KnownQuantity,
        now: Monotonic,
    ) -> Option<Reading<'_>> {
        let mut samples = self.0.get(patient)?.values().flatten();
        // Nearly every patient has one sample of one device, which needs no ranking.
        let reading = if let (Some(from), None) = (samples.next(), samples.next()) {
            find_quantity(&from.sample, &known).map(|quantity| Reading { from, quantity })
        } else {
            self.readings_of(patient, |code| *code == known.code, now).pop()
        };
        reading.filter(|reading| reading.from.is_current(now))
    }

    fn readings_of(
        &self,
        patient: &PatientId,
        is_wanted: impl Fn(&Code) -> bool,
        now: Monotonic,
    ) -> Vec<Reading<'_>> {
        let mut best: Vec<(Rank, Reading<'_>)> = Vec::new();
        for kept in self.0.get(patient).into_iter().flat_map(BTreeMap::values) {
            let is_worn = kept.first().is_some_and(|newest| newest.is_current(now) && newest.is_worn());
            let mut seen = BTreeSet::new();
            for from in kept {
                for quantity in from.sample.quantities.iter().filter(|quantity| is_wanted(&quantity.code)) {
                    // Skip this device's older values of the same quantity.
                    if kept.len() > 1 && !seen.insert((&quantity.code, is_arterial(quantity))) {
                        continue;
                    }
                    let has_value = quantity.reading.is_ok() && from.is_current(now);
                    let finding = Rhythm::of(std::slice::from_ref(quantity)).and_then(Result::ok);
                    // A cuff beside a line is shown as a spot reading.
                    let is_line = has_value && is_arterial(quantity);
                    let rank = (has_value, is_line, finding.filter(|_| has_value), from.rank(is_worn, now));
                    let reading = Reading { from, quantity };
                    match best.iter_mut().find(|(_, known)| known.quantity.code == quantity.code) {
                        Some(known) if rank > known.0 => *known = (rank, reading),
                        Some(_) => {}
                        None => best.push((rank, reading)),
                    }
                }
            }
        }
        best.into_iter().map(|(_, reading)| reading).collect()
    }
}

fn rhythm_source<'a>(readings: &[Reading<'a>]) -> Option<&'a LatestSample> {
    Some(readings.iter().find(|reading| reading.quantity.code == KnownQuantity::RHYTHM.code)?.from)
}

/// Derives a bed's heart rhythm display from its readings.
pub(crate) fn rhythm(readings: &[Reading<'_>], now: Monotonic) -> RhythmView {
    match rhythm_source(readings) {
        Some(from) if from.is_current(now) => RhythmView::of(&from.sample.quantities),
        Some(_) if !readings.iter().any(|reading| reading.from.is_current(now)) => {
            RhythmView::unknown(RhythmStatus::Stale)
        }
        _ => RhythmView::unknown(RhythmStatus::NoAnalysis),
    }
}

/// Returns which of a bed's four main vital signs and arterial pressures are outside their limits now. Unlike an alarm,
/// the display applies no delay.
pub(crate) fn beyond(readings: &[Reading<'_>], limits: &Limits, now: Monotonic) -> Vec<Sign> {
    const SHOWN: [(Sign, &[KnownQuantity]); 4] = [
        (Sign::HeartRate, &[KnownQuantity::HEART_RATE, KnownQuantity::PULSE_RATE]),
        (Sign::SpO2, &[KnownQuantity::SPO2]),
        (Sign::Respiration, &[KnownQuantity::RESPIRATION]),
        (Sign::Temperature, &[KnownQuantity::BODY_TEMPERATURE, KnownQuantity::SKIN_TEMPERATURE]),
    ];
    let is_beyond = |sign: Sign, known: &KnownQuantity| {
        let Reading { from, quantity } = readings
            .iter()
            .find(|reading| reading.quantity.code == known.code && reading.from.is_current(now))?;
        let (value, range) = (Sign::measured(quantity)?.1, limits.rule(sign)?.range);
        // As for alarms, ignore a low skin temperature and any value from a device that is not being worn.
        let is_low =
            range.low.is_some_and(|low| value < low) && quantity.code != KnownQuantity::SKIN_TEMPERATURE.code;
        let counts = has_body_contact(&from.sample) != Some(false);
        Some(counts && (is_low || range.high.is_some_and(|high| value > high)))
    };
    let found = SHOWN
        .into_iter()
        .filter(|(sign, shown)| shown.iter().find_map(|known| is_beyond(*sign, known)) == Some(true));
    let arterial = readings.iter().filter(|one| is_arterial(one.quantity) && one.from.is_current(now));
    let arterial = arterial.filter_map(|one| {
        let (sign, value) = Sign::measured(one.quantity)?;
        limits.rule(sign)?.passed_by(value).map(|_| sign)
    });
    found.map(|(sign, _)| sign).chain(arterial).collect()
}

pub(super) fn find_quantity<'a>(sample: &'a Sample, known: &KnownQuantity) -> Option<&'a Quantity> {
    sample.quantities.iter().find(|quantity| quantity.code == known.code)
}

/// What a sample measures, whether by an arterial line, and in which units.
fn kinds(sample: &Sample) -> impl Iterator<Item = (&Code, bool, &String)> {
    sample.quantities.iter().map(|quantity| (&quantity.code, is_arterial(quantity), &quantity.unit))
}

/// Sort key for competing readings: has a current value, is arterial, rhythm severity, is current, is worn, and age if
/// stale.
type Rank = (bool, bool, Option<Rhythm>, (bool, bool, Reverse<Duration>));

#[cfg(test)]
mod tests {
    use protocol::{
        id::{BootId, Seq},
        vitals::SampleTime,
    };

    use super::*;

    const DEVICE: DeviceId = DeviceId::from_bytes([1; 16]);
    const OTHER: DeviceId = DeviceId::from_bytes([2; 16]);

    /// Returns the test patient's newest sample.
    fn of(live: &Beds) -> &LatestSample {
        live.newest(&"P1".parse().unwrap(), Monotonic(0)).unwrap()
    }

    fn sample(seq: u64, wall: Option<UnixMillis>) -> Sample {
        let taken = SampleTime { since_boot_ms: 0, wall };
        Sample { seq: Seq(seq), boot: BootId(1), taken, simulated: true, quantities: Vec::new() }
    }

    fn at(ms: u64) -> Now {
        Now { wall: UnixMillis(1_000_000 + ms), mono: Monotonic(ms) }
    }

    fn live(taken: Option<UnixMillis>, cadence: Cadence, now: Now) -> (Beds, PatientId) {
        let patient: PatientId = "P1".parse().unwrap();
        let mut live = Beds::default();
        live.update(&patient, DEVICE, &sample(1, taken), None, cadence, now);
        (live, patient)
    }

    #[test]
    fn a_value_past_its_age_limit_is_not_current() {
        let (live, _) = live(Some(at(0).wall), Cadence { sample_ms: 30_000, upload_ms: 30_000 }, at(0));
        let newest = of(&live);
        assert!(newest.is_current(Monotonic(70_000)));
        assert!(!newest.is_current(Monotonic(70_001)));
    }

    #[test]
    fn backlog_retains_its_age_and_replaces_nothing_newer() {
        let (mut live, patient) = live(Some(at(0).wall), Cadence::UNTOLD, at(600_000));
        assert_eq!(of(&live).age(Monotonic(600_000)), Duration::from_secs(600));
        assert!(!of(&live).is_current(Monotonic(600_000)));
        live.update(&patient, DEVICE, &sample(1, Some(at(600_000).wall)), None, Cadence::UNTOLD, at(600_000));
        live.update(&patient, DEVICE, &sample(1, Some(at(1_000).wall)), None, Cadence::UNTOLD, at(600_100));
        live.update(&patient, DEVICE, &sample(1, None), None, Cadence::UNTOLD, at(600_100));
        assert!(of(&live).is_current(Monotonic(600_200)));
    }

    #[test]
    fn overtaken_sample_updates_only_quantities_without_a_later_value() {
        let (mut live, patient) = live(Some(at(0).wall), Cadence::UNTOLD, at(0));
        let signs = [KnownQuantity::SPO2, KnownQuantity::RESPIRATION];
        for (ms, values) in [(1, &[97, 16][..]), (3, &[98]), (2, &[90, 35])] {
            let quantities = signs.iter().zip(values).map(|(sign, value)| sign.measured(*value, 0)).collect();
            let sample = Sample { quantities, ..sample(ms, Some(at(ms).wall)) };
            live.update(&patient, DEVICE, &sample, None, Cadence::UNTOLD, at(3));
        }
        assert_eq!(
            signs.map(|sign| live.current(&patient, sign, Monotonic(3)).unwrap().from.sample.seq.0),
            [3, 2]
        );
    }

    #[test]
    fn changed_unit_replaces_the_previous_unit() {
        let (mut live, patient) = live(Some(at(0).wall), Cadence::UNTOLD, at(0));
        for (n, value, unit) in [(2, 90, "mg/dL"), (3, 95, "mg/dL"), (4, 5, "mmol/L")] {
            let glucose = Quantity { unit: unit.into(), ..KnownQuantity::GLUCOSE.measured(value, 0) };
            let sample = Sample { quantities: vec![glucose], ..sample(n, Some(at(n).wall)) };
            live.update(&patient, DEVICE, &sample, None, Cadence::UNTOLD, at(n));
            assert_eq!(of(&live).sample, sample);
        }
    }

    #[test]
    fn a_sample_without_a_time_is_never_current() {
        let (live, _) = live(None, Cadence::UNTOLD, at(0));
        assert!(!of(&live).is_current(Monotonic(0)));
    }

    #[test]
    fn longer_interval_extends_the_age_limit_of_current_values() {
        let (mut live, patient) = live(Some(at(0).wall), Cadence::UNTOLD, at(0));
        let slower = Cadence { sample_ms: 1_000, upload_ms: 30_000 };
        live.set_cadence(&patient, OTHER, slower, Monotonic(2_000));
        assert!(!of(&live).is_current(Monotonic(18_000)));
        live.set_cadence(&patient, DEVICE, slower, Monotonic(18_000));
        assert!(!of(&live).is_current(Monotonic(18_000)), "stale stays stale");
        live.set_cadence(&patient, DEVICE, slower, Monotonic(2_000));
        assert!(of(&live).is_current(Monotonic(18_000)));
    }

    #[test]
    fn future_sample_is_not_current_and_is_replaced() {
        let (mut live, patient) = live(Some(at(3_600_000).wall), Cadence::UNTOLD, at(0));
        assert!(!of(&live).is_current(Monotonic(0)));
        live.update(&patient, DEVICE, &sample(1, Some(at(1_000).wall)), None, Cadence::UNTOLD, at(1_000));
        assert!(of(&live).is_current(Monotonic(1_000)));
    }

    #[test]
    fn fast_clock_sample_does_not_hide_current_values() {
        let (mut live, patient) = live(Some(at(50_000).wall), Cadence::UNTOLD, at(0));
        assert!(of(&live).is_current(Monotonic(0)));
        let mut hear = |taken, seq, now| {
            let sample = sample(seq, Some(at(taken).wall));
            live.update(&patient, DEVICE, &sample, None, Cadence::UNTOLD, at(now));
            of(&live).sample.seq.0
        };
        assert_eq!(hear(1_000, 2, 15_000), 1, "a stale backlog sample does not replace it");
        assert_eq!(hear(15_000, 3, 16_000), 3);
        assert_eq!(hear(67_000, 4, 17_000), 4);
        assert_eq!(hear(18_000, 5, 18_000), 5);
        assert_eq!(hear(17_000, 6, 19_000), 5);
    }

    #[test]
    fn correct_sample_is_current_after_a_clock_change() {
        for by in [20_i64, -20, -90, 3_600, -3_600, 172_800, -172_800].map(|seconds| seconds * 1_000) {
            let wall = |ms: u64| UnixMillis(1_000_000_000 + ms);
            let set = |ms: u64| UnixMillis(wall(ms).0.saturating_add_signed(by));
            let (mut live, patient) =
                live(Some(wall(0)), Cadence::UNTOLD, Now { wall: wall(0), mono: Monotonic(0) });
            // The device measures the first of these samples before it receives the new time.
            for (ms, taken) in [(1_000, wall(1_000)), (2_000, set(2_000)), (3_000, set(3_000))] {
                let now = Now { wall: set(ms), mono: Monotonic(ms) };
                live.update(&patient, DEVICE, &sample(ms, Some(taken)), None, Cadence::UNTOLD, now);
                let newest = of(&live);
                let is_right = newest.sample.seq == Seq(ms) && newest.age(now.mono).is_zero();
                assert!(
                    ms == 1_000 || (is_right && newest.is_current(now.mono)),
                    "{by} ms, {ms}: {newest:?}"
                );
            }
        }
    }

    #[test]
    fn sample_is_current_until_the_next_upload_is_overdue() {
        let reported = Cadence { sample_ms: 1_000, upload_ms: 300_000 };
        let (live, _) = live(Some(at(0).wall), reported, at(1_000));
        let newest = of(&live);
        assert!(newest.is_current(Monotonic(301_000)), "still current after one upload interval");
        assert!(!newest.is_current(Monotonic(612_001)));
    }

    /// A sample with these values, or `None` where the lead is off.
    fn with(ms: u64, quantities: &[(&str, Option<i32>)]) -> Sample {
        let quantity = |(name, value): &(&str, Option<i32>)| {
            let known = KnownQuantity::ALL.iter().find(|known| known.name == *name);
            let quantity = known.unwrap_or(&KnownQuantity::SDNN).measured(value.unwrap_or_default(), 0);
            Quantity {
                code: known.map_or_else(|| Code::Loinc((*name).into()), |known| known.code.into()),
                reading: quantity
                    .reading
                    .and_then(|measured| value.map(|_| measured).ok_or(Reason::LEAD_OFF)),
                ..quantity
            }
        };
        Sample { quantities: quantities.iter().map(quantity).collect(), ..sample(1, Some(at(ms).wall)) }
    }

    fn shown(live: &Beds, now: Monotonic) -> Vec<(String, Option<i32>, bool)> {
        let readings = live.readings(&"P1".parse().unwrap(), now);
        let shown = |reading: &Reading<'_>| {
            let code = &reading.quantity.code;
            let name = KnownQuantity::of(code).map_or_else(|| code.to_string(), |known| known.name.into());
            let value = reading.quantity.reading.ok().map(|measured| measured.value.mantissa);
            (name, value, reading.from.is_current(now))
        };
        readings.iter().map(shown).collect()
    }

    #[test]
    fn unworn_device_does_not_displace_worn_values() {
        let patient = "P1".parse().unwrap();
        let worn =
            |ms| with(ms, &[("heart rate", Some(72)), ("body temperature", Some(36)), ("respiration", None)]);
        let forgotten =
            |ms| with(ms, &[("heart rate", None), ("body temperature", Some(24)), ("respiration", None)]);
        for (body, drawer) in [(DEVICE, OTHER), (OTHER, DEVICE)] {
            let mut live = Beds::default();
            let mut hear = |device, sample: Sample, ms| {
                live.update(&patient, device, &sample, None, Cadence::UNTOLD, at(ms));
            };
            for ms in (0..5_000).step_by(1_000) {
                hear(body, worn(ms), ms);
                hear(drawer, forgotten(ms + 500), ms + 500);
            }
            let now = Monotonic(4_500);
            let seen = [("heart rate".into(), Some(72), true), ("body temperature".into(), Some(36), true)];
            assert_eq!(shown(&live, now)[..2], seen);
            assert!(live.newest(&patient, now).unwrap().is_worn());
            // Once only the unworn device is sending, its lead-off status is the current reading.
            live.update(&patient, drawer, &forgotten(20_000), None, Cadence::UNTOLD, at(20_000));
            assert_eq!(shown(&live, Monotonic(20_000))[0], ("heart rate".into(), None, true));
        }
    }

    #[test]
    fn lost_value_is_not_revived_by_an_older_sample() {
        let (patient, mut live) = ("P1".parse().unwrap(), Beds::default());
        for (ms, sample) in [
            (0, with(0, &[("systolic", Some(120)), ("heart rate", Some(70))])),
            (1_000, with(1_000, &[("heart rate", None)])),
        ] {
            live.update(&patient, DEVICE, &sample, None, Cadence::UNTOLD, at(ms));
        }
        let seen = shown(&live, Monotonic(1_000));
        assert_eq!(seen, [("heart rate".into(), None, true), ("LOINC systolic".into(), Some(120), true)]);
    }

    #[test]
    fn infrequent_pressure_is_shown_with_frequent_heart_rate() {
        let (patient, mut live) = ("P1".parse().unwrap(), Beds::default());
        let mut hear = |quantities: &[_], ms| {
            live.update(&patient, DEVICE, &with(ms, quantities), None, Cadence::UNTOLD, at(ms));
        };
        hear(&[("systolic", Some(120)), ("heart rate", Some(70))], 0);
        for second in 1..=5 {
            hear(&[("heart rate", Some(71))], second * 1_000);
        }
        let now = Monotonic(5_000);
        assert_eq!(
            shown(&live, now),
            [("heart rate".into(), Some(71), true), ("LOINC systolic".into(), Some(120), true)]
        );
        assert_eq!(
            shown(&live, Monotonic(13_000))[1],
            ("LOINC systolic".into(), Some(120), false),
            "each reading has its own age"
        );
        // Memory stays bounded however many different quantities a device sends.
        for odd in 0..100_u64 {
            let sample = with(odd, &[(&format!("q{odd}"), None)]);
            live.update(&patient, DEVICE, &sample, None, Cadence::UNTOLD, at(20_000 + odd));
        }
        assert!(live.readings(&patient, now).len() <= MAX_SAMPLES_PER_DEVICE + 1);
    }

    #[test]
    fn most_serious_current_rhythm_is_shown_with_its_rate() {
        let (patient, mut live) = ("P1".parse().unwrap(), Beds::default());
        let normal = [("rhythm", Some(0))];
        for (device, ms, quantities, text, count) in [
            (
                OTHER,
                0,
                &[("rhythm", Some(6)), ("rhythm rate", Some(180))][..],
                "rhythm: ventricular tachycardia 180 /min",
                2,
            ),
            (DEVICE, 1_000, &normal, "rhythm: ventricular tachycardia 180 /min", 2),
            (OTHER, 2_000, &normal, "rhythm: no finding", 1),
            (DEVICE, 20_000, &[("heart rate", Some(70))], "no rhythm analysis", 2),
        ] {
            live.update(&patient, device, &with(ms, quantities), None, Cadence::UNTOLD, at(ms));
            let readings = live.readings(&patient, Monotonic(ms));
            assert_eq!((&*rhythm(&readings, Monotonic(ms)).to_string(), readings.len()), (text, count));
        }
        let later = Monotonic(60_000);
        assert_eq!(rhythm(&live.readings(&patient, later), later), RhythmView::unknown(RhythmStatus::Stale));
    }
}
