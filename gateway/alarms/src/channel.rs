//! Sorts a device's values into channels, and evaluates each against its limits. A sign has a second channel if the device
//! measures it in two independent ways, so that a normal value from one never hides a dangerous one from the other.

use std::{collections::VecDeque, time::Duration};

use protocol::{
    id::DeviceId,
    reading::{Method, Reason},
    vitals::{Quantity, Sample},
};
use serde::{Deserialize, Serialize};

use super::{
    Alarm, Condition, Priority,
    course::{MeasurementTracks, Timing},
    dwell::Dwell,
    limits::{Level, LimitZone, Rule, Side, Sign, SourceKind},
    track::{At, Delays, ISOLATED, Reading},
    watch::{Evaluated, IMPLAUSIBLE, has_body_contact},
};

/// The median window for legacy devices, which send 19 raw readings a second. Unfiltered noise would hide a fever.
const MEDIAN_WINDOW: usize = 19;
/// The number of consecutive readings after which a measurement counts as continuous. Blood pressure needs more,
/// because a cuff measurement is often repeated a few times.
const SERIES: u8 = 3;
const CUFF_SERIES: u8 = 10;
/// The pulse takes the place of the ECG rate unless there is one within this time.
const SIMULTANEOUS: Duration = Duration::from_secs(3);
/// A pulse below this percentage of the ECG rate is a pulse deficit: some beats pump no blood.
const DEFICIT_PERCENT: i32 = 80;

pub(crate) type Rules = [Option<Rule>; Sign::ALL.len()];

/// The sensor behind a limit alarm, where the patient's other sensor for that sign may show a different value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Sensor {
    /// The pulse beside an ECG.
    Pulse,
    /// A cuff beside an arterial line.
    Cuff,
    /// An arterial line.
    ArterialLine,
}

/// Whether a value comes from an arterial line.
#[must_use]
pub fn is_arterial(quantity: &Quantity) -> bool {
    quantity.reading.is_ok_and(|measured| measured.method == Method::ARTERIAL_LINE)
}

impl Alarm {
    /// Whether the alarm's value comes from an arterial line.
    #[must_use]
    pub fn is_arterial(&self) -> bool {
        self.sensor == Some(Sensor::ArterialLine)
    }

    /// Keeps the worse of a value of this priority and the worst so far, with its sensor.
    pub(crate) fn note_worst(&mut self, value: Option<Level>, priority: Priority, sensor: Option<Sensor>) {
        let worst = match self.condition {
            // An observed value may be too low or too high. Between the two sides, the priority decides.
            Condition::Observed(_) if self.worst.and(value).is_some() => {
                match (self.worst < self.limit, value < self.limit) {
                    (true, true) => self.worst.min(value),
                    (false, false) => self.worst.max(value),
                    _ if priority < self.priority => self.worst,
                    _ => value,
                }
            }
            condition => condition.worse(self.worst, value),
        };
        if worst != self.worst || value == worst && sensor.is_some() {
            (self.worst, self.worst_sensor) = (worst, sensor);
        }
    }

    /// The display label of the alarm's latest or worst value, with its sensor, such as `ART SYS`.
    #[must_use]
    pub fn label(&self, sign: Sign, of_worst: bool) -> String {
        match if of_worst { self.worst_sensor } else { self.sensor } {
            None => sign.label().into(),
            Some(Sensor::Pulse) => "PULSE".into(),
            Some(Sensor::Cuff) => format!("NIBP {}", sign.label()),
            Some(Sensor::ArterialLine) => format!("ART {}", sign.label()),
        }
    }
}

/// The evaluation state of one measurement.
#[derive(Debug, Default)]
pub(crate) struct Channel {
    pub(crate) course: MeasurementTracks,
    impossible: Dwell,
    pub(crate) is_implausible: bool,
    /// The device has reported a sensor that works but gives no value.
    pub(crate) has_sensor: bool,
    /// `None` for a sign's first channel.
    pub(crate) sensor: Option<Sensor>,
}

impl Channel {
    pub(crate) const fn is_notable(&self) -> bool {
        self.course.live.alarm.is_some() || self.is_implausible
    }

    pub(crate) const fn is_continuous(&self, sign: Sign) -> bool {
        self.course.has_series(if sign.is_pressure() { CUFF_SERIES } else { SERIES })
    }
}

/// A quantity, how well it represents its sign, and its usable value.
type Source<'a> = (&'a Quantity, SourceKind, Option<Level>);

/// The channels of one device.
#[derive(Debug, Default)]
pub(crate) struct Channels {
    first: [Channel; Sign::ALL.len()],
    second: Vec<(Sign, Channel)>,
    /// The last ECG rate, unless the ECG has failed since.
    ecg_rate: Option<(At, Level)>,
    /// A legacy device's most recent temperatures, for the median filter.
    raw: VecDeque<Level>,
}

impl Channels {
    pub(crate) fn of(&self, sign: Sign) -> impl Iterator<Item = &Channel> {
        let second = self.second.iter().filter(move |(own, _)| *own == sign).map(|(_, channel)| channel);
        self.first.get(sign as usize).into_iter().chain(second)
    }

    pub(crate) fn all_mut(&mut self) -> impl Iterator<Item = (Sign, &mut Channel)> {
        let second = self.second.iter_mut().map(|(sign, channel)| (*sign, channel));
        Sign::ALL.into_iter().zip(&mut self.first).chain(second)
    }

    /// Finds or adds the channel of a sensor.
    #[inline]
    pub(crate) fn of_sensor(&mut self, sign: Sign, sensor: Option<Sensor>) -> Option<&mut Channel> {
        match sensor {
            None | Some(Sensor::Cuff) => self.first.get_mut(sign as usize),
            _ => self.of_second_sensor(sign, sensor),
        }
    }

    /// Not inlined, so that the common case in [`Self::of_sensor`] is.
    #[inline(never)]
    fn of_second_sensor(&mut self, sign: Sign, sensor: Option<Sensor>) -> Option<&mut Channel> {
        if self.second.iter().all(|(own, _)| *own != sign) {
            self.second.reserve_exact(1);
            self.second.push((sign, Channel { sensor, ..Channel::default() }));
        }
        self.second.iter_mut().find(|(own, _)| *own == sign).map(|(_, channel)| channel)
    }

    #[inline]
    pub(crate) fn add(
        &mut self,
        from: (DeviceId, &Sample),
        rules: &Rules,
        timing: Timing,
        evaluated: &mut Evaluated,
    ) {
        let ((mut sources, pulse), [heart_rule, ..]) = (sources(from.1), rules);
        let [heart, ..] = &mut sources;
        if let Some((.., rate)) = *heart {
            self.ecg_rate = rate.map(|rate| (timing.at, rate));
        }
        if let Some(pulse @ (.., value)) = pulse {
            let ecg = self.ecg_rate.map(|(at, rate)| (timing.at.distance(at), rate));
            let rate = ecg.filter(|(age, _)| *age <= timing.limit).map(|(_, rate)| rate);
            let is_slower = |value: &Level| {
                rate.is_none_or(|rate| value.tenths() * 100 < rate.tenths() * DEFICIT_PERCENT)
            };
            let place =
                value.filter(is_slower).zip(heart_rule.as_ref()).map(|(value, rule)| rule.place(value));
            let place = place.filter(|place| place.beyond() == Some(Side::Low));
            // The channel exists only from the first deficit on, which saves its cost for nearly all patients.
            if place.and(rate).is_some() || self.second.iter().any(|(sign, _)| *sign == Sign::HeartRate) {
                let channel = (Sign::HeartRate, Some(Sensor::Pulse));
                let place_of = |_| place.unwrap_or(LimitZone::Within);
                self.add_value(from, channel, (pulse, &place_of), heart_rule.as_ref(), timing, evaluated);
            }
            if ecg.is_none_or(|(age, _)| age > SIMULTANEOUS)
                && heart.is_none_or(|heart| rank(pulse) > rank(heart))
            {
                *heart = Some(pulse);
            }
        }
        let beats = heart.is_some_and(|(.., rate)| rate > Some(Level::whole(0)));
        let is_ordinary = timing.is_current() && beats && self.raw.is_empty();
        for ((sign, rule), source) in Sign::ALL.into_iter().zip(rules).zip(&sources) {
            let Some(source @ (quantity, witness, value)) = *source else { continue };
            let place_of = |value| match rule.as_ref().map_or(LimitZone::Within, |rule| rule.place(value)) {
                // A low skin temperature does not imply a low body temperature.
                place if witness == SourceKind::OnlyHigh && place.beyond() == Some(Side::Low) => {
                    LimitZone::Within
                }
                place => place,
            };
            let sensor = (sign.is_pressure() && is_arterial(quantity)).then_some(Sensor::ArterialLine);
            let Some(channel) = self.of_sensor(sign, sensor) else { continue };
            let is_normal = is_ordinary
                && channel.impossible.is_empty()
                && value.is_some_and(|value| channel.course.add_normal(place_of(value), timing.at));
            if !is_normal {
                self.add_value(from, (sign, sensor), (source, &place_of), rule.as_ref(), timing, evaluated);
            }
        }
    }

    fn add_value(
        &mut self,
        (device, sample): (DeviceId, &Sample),
        (sign, sensor): (Sign, Option<Sensor>),
        ((quantity, _, mut value), place_of): (Source<'_>, &dyn Fn(Level) -> LimitZone),
        rule: Option<&Rule>,
        timing: Timing,
        evaluated: &mut Evaluated,
    ) {
        let before = self.of_sensor(sign, sensor).and_then(|channel| channel.course.live.reported);
        let elapsed = before.map_or(Duration::MAX, |before| timing.at.since(before));
        let is_impossible = quantity.reading.is_ok() && value.is_none();
        if sign == Sign::Temperature {
            // Without body contact, the thermometer measures its surroundings.
            value = value.filter(|_| has_body_contact(sample) != Some(false));
            if elapsed > timing.limit {
                self.raw.clear();
            }
            if quantity.reading.is_ok_and(|measured| measured.method.is_insecure()) {
                value = value.map(|value| median(&mut self.raw, value));
            }
        }
        let Some(channel) = self.of_sensor(sign, sensor) else { return };
        let (was_notable, is_continuous) = (channel.is_notable(), channel.is_continuous(sign));
        let is_streamed = is_continuous && elapsed < ISOLATED;
        let reading = value.map(|value| {
            let place = place_of(value);
            // A line's readings need the alarm delay, because flushing it gives extreme values for a moment.
            let may_be_cuff = sensor.is_none() && matches!(place, LimitZone::Far(_));
            let is_spot = sign.is_pressure() && (!is_streamed || may_be_cuff);
            Reading { place, value: Some(value), is_spot, is_continuous }
        });
        let late = channel.course.add(reading, timing, rule.map(Delays::from).unwrap_or_default());
        let Some(rule) = rule else { return };
        evaluated.add_limit(device, (sign, sensor), rule, late);
        if channel.course.live.reported == Some(timing.at) {
            let counts = is_impossible && has_body_contact(sample) != Some(false);
            channel.is_implausible = channel.impossible.add(counts, elapsed, IMPLAUSIBLE);
            channel.has_sensor |= match quantity.reading {
                Ok(_) | Err(Reason::NO_SIGNAL | Reason::SETTLING) => false,
                // Monitors also report this for sensors that are not in use.
                Err(Reason::NO_VALUE) => channel.course.live.last.is_some(),
                Err(_) => true,
            };
            evaluated.signs.extend((was_notable || channel.is_notable()).then_some(sign));
        }
    }
}

/// Adds `next` to the window of recent values and returns their median.
fn median(last: &mut VecDeque<Level>, next: Level) -> Level {
    last.push_front(next);
    last.truncate(MEDIAN_WINDOW);
    *Vec::from(last.clone()).select_nth_unstable(last.len() / 2).1
}

fn rank((quantity, witness, value): Source<'_>) -> impl Ord {
    (value.is_some(), quantity.reading.is_ok(), witness == SourceKind::Own)
}

/// The best quantity of a sample for each sign, and its pulse.
fn sources(sample: &Sample) -> ([Option<Source<'_>>; Sign::ALL.len()], Option<Source<'_>>) {
    let (mut sources, mut pulse) = ([None; Sign::ALL.len()], None);
    for quantity in &sample.quantities {
        let Some((sign, witness)) = Sign::of(&quantity.code) else { continue };
        let best =
            if witness == SourceKind::StandsIn { Some(&mut pulse) } else { sources.get_mut(sign as usize) };
        let Some(best) = best else { continue };
        if !matches!(best, Some((_, SourceKind::Own, Some(_)))) {
            let source = (quantity, witness, sign.value_of(quantity));
            if best.is_none_or(|best| rank(source) > rank(best)) {
                *best = Some(source);
            }
        }
    }
    (sources, pulse)
}
