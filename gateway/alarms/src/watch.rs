//! Samples against limits. One bad value is no alarm: a sign has to stay beyond its limit for a while, in at least two samples, and just
//! so to be back. Each device is followed by itself; the worst of them counts.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use protocol::{
    id::DeviceId,
    reading::{Method, Reason},
    time::Monotonic,
    vitals::{KnownQuantity, Quantity, Sample},
};

use super::{
    Finding, Priority,
    limits::{Level, Limits, Place, Rule, Side, Sign, Witness},
};

/// For so long a value is well back before its alarm is over.
pub const BACK: Duration = Duration::from_secs(5);
/// For so long values cannot be true before that is said.
pub const IMPLAUSIBLE: Duration = Duration::from_secs(60);
/// Values that are farther apart say nothing of the time between: a device measures at least every 5 minutes.
const APART: Duration = Duration::from_secs(660);
/// Old devices send raw readings, 19 a second. The median of so many is judged, or noise would never let a fever last.
const RAW: usize = 19;

/// Something that has to be so for a while.
#[derive(Debug, Clone, Copy, Default)]
struct Held(Option<(Monotonic, Monotonic)>);

impl Held {
    /// Takes in whether it is so; for how long it has been.
    fn hear(&mut self, is_so: bool, at: Monotonic) -> Duration {
        let since = self.0.filter(|(_, last)| at.since(*last) <= APART).map_or(at, |(since, _)| since);
        self.0 = is_so.then_some((since, at));
        if is_so { at.since(since) } else { Duration::ZERO }
    }
}

/// How a sign goes on one device, by the time at which samples were taken.
#[derive(Debug, Clone, Copy, Default)]
struct Course {
    low: Held,
    high: Held,
    clear: Held,
    far: Held,
    back: Held,
    untrue: Held,
    is_implausible: bool,
    alarm: Option<(Side, Priority)>,
    /// The last beyond its limit.
    value: Option<Level>,
    /// When a value came last, true or not.
    last: Option<Monotonic>,
}

impl Course {
    fn hear(&mut self, value: Level, rule: &Rule, witness: Witness, at: Monotonic) {
        let place = match rule.place(value) {
            Place::Barely(Side::Low) | Place::Beyond(Side::Low) | Place::Far(Side::Low)
                if witness == Witness::OnlyHigh =>
            {
                Place::Within
            }
            place => place,
        };
        let is_on = |side| place.beyond() == Some(side);
        let held = [(Side::Low, &mut self.low), (Side::High, &mut self.high)];
        let held = held.map(|(side, held)| (side, held.hear(is_on(side), at)));
        let is_clear = matches!(place, Place::Beyond(_) | Place::Far(_));
        let clear = self.clear.hear(is_clear, at) >= rule.held && is_clear;
        let far = self.far.hear(matches!(place, Place::Far(_)), at) >= rule.held_far;
        for (side, held) in held.into_iter().filter(|(side, _)| is_on(*side)) {
            let before = self.alarm.filter(|(known, _)| *known == side).map(|(_, priority)| priority);
            let is_long = clear || held >= rule.held_barely;
            let now = if far { Some(Priority::High) } else { is_long.then_some(Priority::Medium) };
            if let Some(priority) = before.max(now) {
                self.alarm = Some((side, priority));
            }
            self.value = Some(value);
        }
        let is_back = match place {
            Place::Within => true,
            // 99 % is far from 88, also where 100 is a limit.
            Place::Near(side) => self.alarm.is_some_and(|(of, _)| of != side),
            Place::Barely(_) | Place::Beyond(_) | Place::Far(_) => false,
        };
        if self.back.hear(is_back, at) >= BACK {
            self.alarm = None;
        }
    }
}

/// A patient's signs, and their limits.
#[derive(Debug)]
pub struct Watch {
    limits: Limits,
    rules: [Option<Rule>; Sign::ALL.len()],
    devices: BTreeMap<DeviceId, Worn>,
}

/// A device, and how its signs go.
#[derive(Debug, Default)]
struct Worn {
    courses: [Course; Sign::ALL.len()],
    /// How old its values may grow and still be what is so now.
    limit: Duration,
    /// Its last temperatures, if it is an old device.
    raw: VecDeque<f64>,
}

impl Worn {
    fn course(&self, sign: Sign) -> Option<&Course> {
        self.courses.get(sign as usize)
    }

    fn measures(&self, sign: Sign, now: Monotonic) -> bool {
        let last = self.course(sign).and_then(|course| course.last);
        last.is_some_and(|last| now.since(last) <= self.limit)
    }
}

impl Default for Watch {
    fn default() -> Self {
        Self::new(Limits::default())
    }
}

impl Watch {
    /// With nothing heard yet.
    #[must_use]
    pub fn new(limits: Limits) -> Self {
        let rules = Sign::ALL.map(|sign| limits.rule(sign));
        Self { limits, rules, devices: BTreeMap::new() }
    }

    /// What is judged by.
    #[must_use]
    pub const fn limits(&self) -> &Limits {
        &self.limits
    }

    /// From now on by other limits. What is not beyond these is no alarm any more: a person decided so.
    pub fn limit(&mut self, limits: Limits) {
        let Self { limits, rules, .. } = Self::new(limits);
        for worn in self.devices.values_mut() {
            for (course, rule) in worn.courses.iter_mut().zip(&rules) {
                let place = course.value.zip(rule.as_ref()).map(|(value, rule)| rule.place(value));
                course.alarm = course.alarm.filter(|_| place.and_then(Place::beyond).is_some());
            }
        }
        (self.limits, self.rules) = (limits, rules);
    }

    /// An alarm stood when the gateway ended: only values that are well back end it.
    pub fn resume(&mut self, sign: Sign, side: Side, found: Finding, now: Monotonic) {
        let Some(device) = found.device else { return };
        if let Some(course) = self.devices.entry(device).or_default().courses.get_mut(sign as usize) {
            let alarm = Some((side, found.priority));
            *course = Course { alarm, value: found.value, last: Some(now), ..Course::default() };
        }
    }

    /// Takes in what a device measured then; `limit`: for how long that is so. The signs of which there is, or was, something to be said.
    pub fn hear(&mut self, device: DeviceId, sample: &Sample, at: Monotonic, limit: Duration) -> Vec<Sign> {
        let mut courses = self.devices.values().filter_map(|worn| worn.course(Sign::Temperature));
        if is_replayed(sample) && courses.any(|course| course.alarm.is_some() || course.is_implausible) {
            return Vec::new();
        }
        let is_on_body = feels_body(sample) != Some(false);
        let mut notable = Vec::new();
        let has = |known: KnownQuantity| has(sample, known);
        let has_better = |sign| match sign {
            Sign::HeartRate => has(KnownQuantity::HEART_RATE),
            _ => has(KnownQuantity::BODY_TEMPERATURE),
        };
        let rules = self.rules;
        let worn = self.devices.entry(device).or_default();
        worn.limit = limit;
        let courses = &mut worn.courses;
        for quantity in &sample.quantities {
            let Some((sign, witness)) = Sign::of(&quantity.code) else { continue };
            let (Some(course), Some(Some(rule))) = (courses.get_mut(sign as usize), rules.get(sign as usize))
            else {
                continue;
            };
            let Ok(measured) = quantity.reading else { continue };
            // A device on a table measures its temperature.
            let is_of_body = is_on_body || sign != Sign::Temperature;
            // What waited on a device comes after its newest sample.
            let is_old = course.last.is_some_and(|last| at < last);
            if is_old || !is_of_body || witness != Witness::Own && has_better(sign) {
                continue;
            }
            let before = (course.alarm, course.is_implausible);
            if course.last.replace(at).is_none_or(|last| at.since(last) > limit) {
                worn.raw.clear();
            }
            let is_true = quantity.is_plausible();
            course.is_implausible = course.untrue.hear(!is_true, at) >= IMPLAUSIBLE;
            if is_true {
                let mut value = measured.value.to_f64();
                if measured.method.is_insecure() && sign == Sign::Temperature {
                    value = median(&mut worn.raw, value);
                }
                course.hear(Level::of(value), rule, witness, at);
            }
            if before != (None, false) || (course.alarm, course.is_implausible) != (None, false) {
                notable.push(sign);
            }
        }
        notable
    }

    /// What is to be said of a sign being too low or too high; absent: it is not. A device that is silent counts only where no other
    /// measures the sign.
    #[must_use]
    pub fn beyond(&self, sign: Sign, side: Side, now: Monotonic) -> Option<Finding> {
        let limit = self.rules.get(sign as usize)?.as_ref()?.limit(side);
        let is_measured = self.is_measured(sign, now);
        let counts = |worn: &Worn| !is_measured || worn.measures(sign, now);
        let found = self.devices.iter().filter(|(_, worn)| counts(worn)).filter_map(|(device, worn)| {
            let course = worn.course(sign)?;
            let (_, priority) = course.alarm.filter(|(known, _)| *known == side)?;
            Some(Finding { value: course.value, limit, device: Some(*device), ..Finding::of(priority) })
        });
        found.max_by_key(|finding| finding.priority)
    }

    /// Whether a device has been sending values of a sign that cannot be true for too long.
    #[must_use]
    pub fn implausible(&self, sign: Sign) -> Option<Finding> {
        let is_it = |worn: &Worn| worn.course(sign).is_some_and(|course| course.is_implausible);
        let device = self.devices.iter().find(|(_, worn)| is_it(worn))?.0;
        Some(Finding { device: Some(*device), ..Finding::of(Priority::Low) })
    }

    /// Whether some device measures a sign now.
    #[must_use]
    pub fn is_measured(&self, sign: Sign, now: Monotonic) -> bool {
        self.devices.values().any(|worn| worn.measures(sign, now))
    }

    /// A device is not the patient's any more, or silent for too long to say anything of now.
    pub fn forget(&mut self, device: DeviceId) {
        self.devices.remove(&device);
    }
}

/// Of the last values with this next one.
fn median(last: &mut VecDeque<f64>, next: f64) -> f64 {
    last.push_front(next);
    last.truncate(RAW);
    *Vec::from(last.clone()).select_nth_unstable_by(last.len() / 2, f64::total_cmp).1
}

/// Whether a real device has sent it before. It may raise an alarm, since that finding can be wrong, but it reassures nobody.
pub fn is_replayed(sample: &Sample) -> bool {
    !sample.simulated && sample.insecure_origin() == Some(Method::REPLAYED)
}

fn has(sample: &Sample, known: KnownQuantity) -> bool {
    sample.quantities.iter().any(|quantity| quantity.code == known.code && quantity.reading.is_ok())
}

/// Whether a device feels a body; absent: it has nothing to tell that by.
pub fn feels_body(sample: &Sample) -> Option<bool> {
    const SIGNS: [KnownQuantity; 4] = [
        KnownQuantity::HEART_RATE,
        KnownQuantity::PULSE_RATE,
        KnownQuantity::SPO2,
        KnownQuantity::RESPIRATION,
    ];
    let is_sign = |quantity: &&Quantity| SIGNS.iter().any(|sign| quantity.code == sign.code);
    let mut signs = sample.quantities.iter().filter(is_sign).peekable();
    signs.peek()?;
    // Good electrodes that see no beat are on a body, too.
    Some(signs.any(|quantity| quantity.reading.is_ok() || quantity.reading == Err(Reason::NO_BEAT)))
}

#[cfg(test)]
mod tests {
    use protocol::{
        id::{BootId, Seq},
        vitals::SampleTime,
    };

    use super::*;

    const DEVICE: DeviceId = DeviceId::from_bytes([1; 16]);
    const LIMIT: Duration = Duration::from_secs(12);

    fn sample(quantities: &[(KnownQuantity, Result<i32, Reason>)]) -> Sample {
        let quantity = |(known, said): &(KnownQuantity, Result<i32, Reason>)| {
            let measured = known.measured(said.unwrap_or_default(), 0);
            Quantity { reading: said.and(measured.reading), ..measured }
        };
        let taken = SampleTime { since_boot_ms: 0, wall: None };
        let quantities = quantities.iter().map(quantity).collect();
        Sample { seq: Seq(1), boot: BootId(1), taken, simulated: true, quantities }
    }

    /// The highest heart rate alarm after each of these, a second apart from `from`.
    fn hear(watch: &mut Watch, from: u64, rates: impl IntoIterator<Item = i32>) -> Vec<Option<Priority>> {
        let rates = rates.into_iter().enumerate();
        let heard = rates.map(|(second, rate)| {
            let at = Monotonic((from + u64::try_from(second).unwrap()) * 1_000);
            watch.hear(DEVICE, &sample(&[(KnownQuantity::HEART_RATE, Ok(rate))]), at, LIMIT);
            [Side::Low, Side::High]
                .map(|side| watch.beyond(Sign::HeartRate, side, Monotonic(0)).map(|found| found.priority))
                .into_iter()
                .max()
                .unwrap()
        });
        heard.collect()
    }

    #[test]
    fn one_bad_value_is_no_alarm_and_one_good_value_ends_none() {
        let mut watch = Watch::default();
        assert_eq!(hear(&mut watch, 0, [70, 130, 70, 45, 70, 200, 70]), [None; 7]);
        let held = hear(&mut watch, 10, [130; 12]);
        assert_eq!(held.iter().position(Option::is_some), Some(10), "after 10 s");
        assert_eq!(held[10], Some(Priority::Medium));
        assert_eq!(
            hear(&mut watch, 22, [100, 130, 118, 118, 118, 118, 118, 118, 118]),
            [Some(Priority::Medium); 9]
        );
        let back = hear(&mut watch, 40, [100; 7]);
        assert_eq!(back.iter().position(Option::is_none), Some(5), "after 5 s");
    }

    #[test]
    fn far_beyond_is_of_high_priority_sooner_and_stays_so() {
        let mut watch = Watch::default();
        let far = hear(&mut watch, 0, [170; 7]);
        assert_eq!(far[4..], [None, Some(Priority::High), Some(Priority::High)]);
        assert_eq!(hear(&mut watch, 7, [130; 20]), [Some(Priority::High); 20]);
    }

    #[test]
    fn a_value_barely_beyond_its_limit_has_to_last_a_minute_and_one_far_beyond_is_as_urgent_as_soon() {
        let mut watch = Watch::default();
        let barely = hear(&mut watch, 0, [125; 62]);
        assert_eq!(barely.iter().position(Option::is_some), Some(60), "after 60 s");
        let mut watch = Watch::default();
        let rates = [[124; 12], [126; 12]].concat();
        assert_eq!(hear(&mut watch, 0, rates).iter().position(Option::is_some), Some(22), "10 s of 126");
        let mut watch = Watch::default();
        let far = hear(&mut watch, 0, [[124; 30], [151; 30]].concat());
        assert_eq!(far.iter().position(|alarm| *alarm == Some(Priority::High)), Some(35), "5 s of 151");
    }

    #[test]
    fn a_value_near_its_other_limit_is_back() {
        let own = [(Sign::SpO2, "88..100".parse().unwrap())].into();
        let mut watch = Watch::new(Limits { own, ..Limits::default() });
        let mut hear = |from: u64, percent: i32| {
            for second in from..from + 12 {
                let sample = sample(&[(KnownQuantity::SPO2, Ok(percent))]);
                watch.hear(DEVICE, &sample, Monotonic(second * 1_000), LIMIT);
            }
            watch.beyond(Sign::SpO2, Side::Low, Monotonic(0)).is_some()
        };
        assert!(hear(0, 85));
        assert!(!hear(12, 99));
    }

    #[test]
    fn a_device_that_measures_every_five_minutes_alarms_with_its_second_value() {
        let mut watch = Watch::default();
        assert_eq!(hear(&mut watch, 0, [130]), [None]);
        assert_eq!(hear(&mut watch, 300, [130]), [Some(Priority::Medium)]);
        let mut watch = Watch::default();
        hear(&mut watch, 0, [130]);
        assert_eq!(hear(&mut watch, 3_600, [130]), [None], "nobody knows of the hour between");
    }

    #[test]
    fn values_that_cannot_be_true_are_no_alarm_of_the_body_and_in_the_end_one_of_the_device() {
        let mut watch = Watch::default();
        assert_eq!(hear(&mut watch, 0, [290; 62]), [None; 62]);
        assert_eq!(watch.implausible(Sign::HeartRate).unwrap().priority, Priority::Low);
        hear(&mut watch, 62, [70]);
        assert_eq!(watch.implausible(Sign::HeartRate), None);
    }

    #[test]
    fn the_temperature_of_a_device_on_a_table_is_nobodys() {
        let hear = |heart, expected: bool| {
            let mut watch = Watch::default();
            for second in 0..20 {
                let said = [(KnownQuantity::HEART_RATE, heart), (KnownQuantity::BODY_TEMPERATURE, Ok(25))];
                watch.hear(DEVICE, &sample(&said), Monotonic(second * 1_000), LIMIT);
            }
            assert_eq!(watch.beyond(Sign::Temperature, Side::Low, Monotonic(0)).is_some(), expected);
        };
        hear(Err(Reason::LEAD_OFF), false);
        hear(Ok(70), true);
    }

    #[test]
    fn hot_skin_is_a_fever_and_cool_skin_is_nothing() {
        for (tenths, expected) in [(394, true), (310, false), (370, false)] {
            let mut watch = Watch::default();
            for second in 0..20 {
                let skin = KnownQuantity::SKIN_TEMPERATURE.measured(tenths, -1);
                let heart = sample(&[(KnownQuantity::HEART_RATE, Ok(70))]);
                let quantities = heart.quantities.iter().cloned().chain([skin]).collect();
                watch.hear(DEVICE, &Sample { quantities, ..heart }, Monotonic(second * 1_000), LIMIT);
            }
            let sides = [Side::High, Side::Low]
                .map(|side| watch.beyond(Sign::Temperature, side, Monotonic(0)).is_some());
            assert_eq!(sides, [expected, false], "{tenths}");
        }
    }

    #[test]
    fn the_pulse_stands_in_for_a_heart_rate_that_is_not_known() {
        let mut watch = Watch::default();
        for second in 0..20 {
            let said =
                [(KnownQuantity::HEART_RATE, Err(Reason::LEAD_OFF)), (KnownQuantity::PULSE_RATE, Ok(130))];
            watch.hear(DEVICE, &sample(&said), Monotonic(second * 1_000), LIMIT);
        }
        assert_eq!(
            watch.beyond(Sign::HeartRate, Side::High, Monotonic(0)).unwrap().value,
            Some(Level::of(130.0))
        );
    }

    #[test]
    fn a_device_that_was_taken_off_says_nothing_beside_one_that_measures() {
        let mut watch = Watch::default();
        let other = DeviceId::from_bytes([2; 16]);
        hear(&mut watch, 0, [130; 12]);
        let high =
            |watch: &Watch, second: u64| watch.beyond(Sign::HeartRate, Side::High, Monotonic(second * 1_000));
        assert!(high(&watch, 600).is_some(), "nobody knows better");
        let well = sample(&[(KnownQuantity::HEART_RATE, Ok(70))]);
        watch.hear(other, &well, Monotonic(20_000), LIMIT);
        assert!(high(&watch, 21).is_some(), "both measure");
        watch.hear(other, &well, Monotonic(30_000), LIMIT);
        assert_eq!(high(&watch, 31), None);
    }
}
