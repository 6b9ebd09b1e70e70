//! Evaluates one patient's samples against their alarm limits. Each channel of each device is evaluated separately, and
//! the worst result counts.

use std::{collections::BTreeMap, time::Duration};

use protocol::{
    id::DeviceId,
    reading::{Method, Reason},
    time::Monotonic,
    vitals::{KnownQuantity, Quantity, Sample},
};

use super::{
    Alarm, Condition, Finding, Priority, Range, UNMEASURED_AFTER,
    channel::{Channel, Channels, Rules, Sensor},
    course::{LateEpisode, MeasurementTracks, Timing, episode},
    heart::{ASYSTOLE_AFTER, Asystole, NO_BEAT_AFTER, Report, UNCONFIRMED_AFTER},
    late::STILL_GOING,
    limits::{Level, LimitZone, Limits, Rule, Side, Sign},
    rhythm::Analysis,
    track::{At, Delays, JITTER, Reading, Track},
};

/// How long impossible values must persist before they raise a technical alarm.
pub const IMPLAUSIBLE: Duration = Duration::from_secs(60);
/// A sample that is older than this on arrival was buffered on the device rather than sent live.
const WAITED: Duration = Duration::from_secs(3);
/// Cardiac arrest in late data: the condition, how long the device takes to report it, and the further delay. For live data
/// `heart` compares all devices.
const ARRESTS: [(Condition, Duration, Delays); 3] = [
    (Condition::NoHeartbeat, NO_BEAT_AFTER, Delays([ASYSTOLE_AFTER.saturating_sub(NO_BEAT_AFTER); 3])),
    (Condition::NoPulse, Duration::ZERO, Delays([Condition::NoPulse.held(); 3])),
    (Condition::HeartbeatUnconfirmed, UNCONFIRMED_AFTER, Delays([Duration::ZERO; 3])),
];

/// The result of an evaluation.
#[derive(Debug, Default)]
pub(crate) struct Evaluated {
    /// Signs that are in alarm, or were until now.
    pub(crate) signs: Vec<Sign>,
    /// Whether a rhythm is in alarm, or was until now.
    pub(crate) has_rhythm: bool,
    /// Episodes in late data, with their onset and end, and their sensor.
    pub(crate) late: Vec<(Condition, Finding, [At; 2], Option<Sensor>)>,
}

impl Evaluated {
    pub(crate) fn add_limit(
        &mut self,
        device: DeviceId,
        (sign, sensor): (Sign, Option<Sensor>),
        rule: &Rule,
        episode: Option<LateEpisode>,
    ) {
        let Some(episode @ LateEpisode { side, onset, until, .. }) = episode else { return };
        let condition = if side == Side::Low { Condition::TooLow(sign) } else { Condition::TooHigh(sign) };
        self.late.push((
            condition,
            Finding { limit: rule.limit(side), ..episode.finding(device) },
            [onset, until],
            sensor,
        ));
    }

    fn add_arrest(
        &mut self,
        device: DeviceId,
        condition: Condition,
        lead: Duration,
        episode: Option<LateEpisode>,
    ) {
        self.late.extend(episode.map(|episode| {
            (condition, episode.finding(device), [episode.onset.minus(lead), episode.until], None)
        }));
    }
}

/// Evaluates one patient's vital signs against their alarm limits.
#[derive(Debug)]
pub struct SignEvaluator {
    limits: Limits,
    rules: Rules,
    /// Boxed, because the map allocates room for eleven values at once.
    pub(crate) devices: BTreeMap<DeviceId, Box<DeviceSigns>>,
    pub(crate) asystole: Option<Asystole>,
    restored: Vec<RestoredEpisode>,
}

/// An accepted alarm that was ongoing before a restart.
#[derive(Debug)]
struct RestoredEpisode {
    condition: Condition,
    device: Option<DeviceId>,
    onset: At,
    /// A backlog that starts later than this may follow an unseen recovery.
    continues_until: At,
}

/// The evaluation state of one of a patient's devices.
#[derive(Debug, Default)]
pub(crate) struct DeviceSigns {
    channels: Channels,
    arrests: [MeasurementTracks; ARRESTS.len()],
    pub(crate) analysis: Analysis,
    /// The early warning score of the device's samples, for finding episodes in late data.
    pub(crate) score: MeasurementTracks,
    /// The cardiac findings of the device's newest sample.
    pub(crate) report: Option<(At, Report)>,
    pub(crate) oximeter: Option<(At, Result<bool, Reason>)>,
    /// The age up to which the device's values count as current.
    pub(crate) limit: Duration,
    /// The time of the oldest sample evaluated.
    oldest: Option<At>,
}

impl DeviceSigns {
    fn add_heart(
        &mut self,
        (device, sample): (DeviceId, &Sample),
        report: Report,
        limits: Range,
        timing: Timing,
        evaluated: &mut Evaluated,
    ) {
        let (at, is_current) = (timing.at, timing.is_current());
        if is_current && self.report.is_none_or(|(newest, _)| at >= newest || newest.since(at) <= JITTER) {
            self.report = Some((at, report));
            self.oximeter = report.oximeter.map(|reading| (at, reading)).or(self.oximeter);
        }
        if let Some(rhythm) = report.rhythm {
            self.analysis.add((device, sample), rhythm, limits, timing, evaluated);
        }
        for (index, (course, rule)) in self.arrests.iter_mut().zip(&ARRESTS).enumerate() {
            if is_current && report.has_pulse && course.add_normal(LimitZone::Within, at) {
                continue;
            }
            let ((condition, lead, delays), is_present) =
                (*rule, report.arrests().get(index).copied().flatten());
            let arrest = Reading {
                place: if condition == Condition::HeartbeatUnconfirmed {
                    LimitZone::Beyond(Side::Low)
                } else {
                    LimitZone::Far(Side::Low)
                },
                is_spot: report.confirms_asystole(),
                ..Reading::NORMAL
            };
            let reading = is_present.map(|is_present| if is_present { arrest } else { Reading::NORMAL });
            evaluated.add_arrest(device, condition, lead, course.add(reading, timing, delays));
            // Report an episode within a buffered upload as late, because live detection sees only the upload's newest
            // sample.
            if condition != Condition::NoHeartbeat
                && course.live.reported == Some(at)
                && timing.now.since(at) > WAITED
            {
                evaluated.add_arrest(device, condition, lead, episode(&course.live));
            }
        }
    }
}

impl Default for SignEvaluator {
    fn default() -> Self {
        Self::new(Limits::default())
    }
}

impl SignEvaluator {
    /// Creates an evaluator that has received no samples yet.
    #[must_use]
    pub fn new(limits: Limits) -> Self {
        let rules = Sign::ALL.map(|sign| limits.rule(sign));
        Self { limits, rules, devices: BTreeMap::new(), asystole: None, restored: Vec::new() }
    }

    /// The alarm limits in force.
    #[must_use]
    pub const fn limits(&self) -> &Limits {
        &self.limits
    }

    /// Applies new limits. Findings within them are dropped at once, because a clinician has deemed those values
    /// acceptable.
    pub fn limit(&mut self, limits: Limits) {
        let Self { limits, rules, .. } = Self::new(limits);
        for worn in self.devices.values_mut() {
            for (sign, channel) in worn.channels.all_mut() {
                let Some(rule) =
                    rules.get(sign as usize).filter(|new| Some(*new) != self.rules.get(sign as usize))
                else {
                    continue;
                };
                let MeasurementTracks { live, late, suspended, .. } = &mut channel.course;
                let value = live.abnormal.and_then(|(_, value)| value);
                let side = value.zip(rule.as_ref()).and_then(|(value, rule)| rule.place(value).beyond());
                if side.is_none() || live.alarm.is_some_and(|(of, _)| Some(of) != side) {
                    live.dismiss();
                }
                channel.is_implausible &= rule.is_some();
                (*late, *suspended) = (None, None);
            }
        }
        (self.limits, self.rules) = (limits, rules);
        let range = self.heart_rate_limits();
        self.devices.values_mut().for_each(|worn| worn.analysis.limit(range));
    }

    fn heart_rate_limits(&self) -> Range {
        let [heart, ..] = &self.rules;
        heart.map(|rule| rule.range).unwrap_or_default()
    }

    /// Restores the finding of an alarm that was ongoing before a restart, so that only a recovery ends it.
    pub fn restore(&mut self, alarm: &Alarm, now: Monotonic) {
        let Alarm { priority, value, limit, device, .. } = *alarm;
        let found = Finding { value, limit, device, ..Finding::of(priority) };
        if let Some(accepted) = alarm.call.accepted() {
            let began = alarm.returned.unwrap_or(alarm.began);
            let (restart, age) = (At::from(now), began.elapsed(now));
            self.restored.push(RestoredEpisode {
                condition: alarm.condition,
                device,
                onset: restart.minus(age),
                continues_until: restart.minus((began.wall + age).since(accepted + STILL_GOING)),
            });
        }
        match (alarm.condition, device) {
            (Condition::NoHeartbeat, _) => self.asystole = Some(Asystole::noticed(alarm.began)),
            (Condition::TooLow(sign), _) => self.resume_on(sign, alarm.sensor, Side::Low, found, now),
            (Condition::TooHigh(sign), _) => self.resume_on(sign, alarm.sensor, Side::High, found, now),
            (Condition::Rhythm(kind), Some(device)) => {
                if let Some(MeasurementTracks { live, .. }) =
                    self.devices.entry(device).or_default().analysis.course(kind)
                {
                    (live.alarm, live.abnormal) = (Some((Side::High, priority)), Some((now.into(), value)));
                }
            }
            _ => {}
        }
    }

    /// Restores a limit alarm that was open before a restart, so that only a clear recovery ends it.
    pub fn resume(&mut self, sign: Sign, side: Side, found: Finding, now: Monotonic) {
        self.resume_on(sign, None, side, found, now);
    }

    fn resume_on(&mut self, sign: Sign, sensor: Option<Sensor>, side: Side, found: Finding, now: Monotonic) {
        let Some(device) = found.device else { return };
        if let Some(channel) = self.devices.entry(device).or_default().channels.of_sensor(sign, sensor) {
            let live = &mut channel.course.live;
            (live.alarm, live.abnormal) = (Some((side, found.priority)), Some((now.into(), found.value)));
            live.is_isolated = false;
        }
    }

    /// Evaluates a sample that is current for `limit` from `at`. Returns the signs that are in alarm, or were until now.
    pub fn hear(&mut self, device: DeviceId, sample: &Sample, at: Monotonic, limit: Duration) -> Vec<Sign> {
        self.evaluate(device, sample, Report::of(sample), Timing { at: at.into(), now: at.into(), limit })
            .signs
    }

    pub(crate) fn evaluate(
        &mut self,
        device: DeviceId,
        sample: &Sample,
        report: Report,
        timing: Timing,
    ) -> Evaluated {
        let mut evaluated = Evaluated::default();
        if self.channels(Sign::Temperature).any(|(_, _, channel)| channel.is_notable()) && is_replayed(sample)
        {
            return evaluated;
        }
        let range = self.heart_rate_limits();
        let worn = self.devices.entry(device).or_default();
        worn.limit = timing.limit;
        worn.add_heart((device, sample), report, range, timing, &mut evaluated);
        worn.channels.add((device, sample), &self.rules, timing, &mut evaluated);
        let oldest = *worn.oldest.insert(worn.oldest.unwrap_or(timing.at).min(timing.at));
        // A backlog that starts in mid-episode continues the alarm from before the restart.
        for (condition, _, [onset, _], _) in &mut evaluated.late {
            if let Some(restored) = self.restored.iter().find(|restored| restored.condition == *condition)
                && restored.device.is_none_or(|own| own == device)
                && *onset <= oldest.min(restored.continues_until)
            {
                *onset = restored.onset.min(*onset);
            }
        }
        // A missing finger pulse is not a cardiac arrest if another device measured the heart rate meanwhile.
        evaluated.late.retain(|(condition, _, span, _)| {
            *condition != Condition::NoPulse
                || !self
                    .channels(Sign::HeartRate)
                    .any(|(other, _, channel)| other != device && channel.course.covers(*span))
        });
        evaluated
    }

    /// Confirms isolated readings whose delay has passed.
    pub(crate) fn advance(&mut self, now: At) -> Evaluated {
        let mut evaluated = Evaluated::default();
        for (device, worn) in &mut self.devices {
            for (sign, Channel { course, sensor, .. }) in worn.channels.all_mut() {
                let Some(Some(rule)) = self.rules.get(sign as usize) else { continue };
                evaluated.signs.extend(course.live.advance(now, rule.into()).then_some(sign));
                evaluated.add_limit(*device, (sign, *sensor), rule, course.finish_backlog(now, rule.into()));
            }
            for (course, (condition, lead, delays)) in worn.arrests.iter_mut().zip(ARRESTS) {
                evaluated.add_arrest(*device, condition, lead, course.finish_backlog(now, delays));
            }
        }
        evaluated
    }

    /// Each channel for a sign, with its device and that device's age limit.
    fn channels(&self, sign: Sign) -> impl Iterator<Item = (DeviceId, Duration, &Channel)> {
        self.devices
            .iter()
            .flat_map(move |(id, worn)| worn.channels.of(sign).map(|channel| (*id, worn.limit, channel)))
    }

    /// The finding for a sign that is too low or too high. A silent device counts only until another one measures the sign.
    #[must_use]
    pub fn beyond(&self, sign: Sign, side: Side, now: Monotonic) -> Option<Finding> {
        self.worst(sign, side, now).map(|(found, _)| found)
    }

    /// [`Self::beyond`], with the sensor if the patient has two for this sign.
    pub(crate) fn worst(&self, sign: Sign, side: Side, now: Monotonic) -> Option<(Finding, Option<Sensor>)> {
        let (limit, now) = (self.rules.get(sign as usize)?.as_ref()?.limit(side), At::from(now));
        let is_line = |channel: &Channel| channel.sensor == Some(Sensor::ArterialLine);
        let found = self.channels(sign).filter_map(|(device, age_limit, own)| {
            let (_, priority) = own.course.live.alarm.filter(|(known, _)| *known == side)?;
            let (at, value) = own.course.live.abnormal?;
            // A cuff is silent between its measurements, and either it or the line may be the wrong one.
            let is_recent_cuff = !is_line(own) && now.since(at) <= UNMEASURED_AFTER;
            let replaces = |(other_device, _, other): (DeviceId, Duration, &Channel)| {
                // An ECG can go on after the pulse has stopped.
                let is_own_ecg = own.sensor == Some(Sensor::Pulse) && other_device == device;
                other.course.live.last > own.course.live.last
                    && other.course.live.last.is_some_and(|(time, _)| time >= at)
                    && !(is_own_ecg || is_recent_cuff && is_line(other))
            };
            let counts = own.course.is_measured(now, age_limit)
                || own.course.live.awaits_device(now)
                || !self.channels(sign).any(replaces);
            let has_line = self
                .channels(sign)
                .any(|(_, limit, other)| is_line(other) && other.course.is_measured(now, limit));
            let found = Finding { value, limit, device: Some(device), ..Finding::of(priority) };
            counts.then_some((found, own.sensor.or_else(|| has_line.then_some(Sensor::Cuff))))
        });
        found.max_by_key(|(found, _)| {
            (
                found.priority,
                found.value.map(|value| if side == Side::Low { Level::whole(0).below(value) } else { value }),
            )
        })
    }

    /// Whether a finding rests on a reading from before a long outage of its device.
    pub(crate) fn is_stale(&self, sign: Sign, found: Finding) -> bool {
        self.channels(sign).filter(|(device, ..)| Some(*device) == found.device).any(|(_, _, channel)| {
            let Track { reported, abnormal, alarm, .. } = channel.course.live;
            let is_old =
                |(now, (then, value)): (At, _)| value == found.value && now.since(then) > UNMEASURED_AFTER;
            found.value.is_some() && alarm.is_some() && reported.zip(abnormal).is_some_and(is_old)
        })
    }

    /// Whether a device has been sending impossible values of a sign for too long.
    #[must_use]
    pub fn implausible(&self, sign: Sign) -> Option<Finding> {
        let (device, ..) = self.channels(sign).find(|(_, _, channel)| channel.is_implausible)?;
        Some(Finding { device: Some(device), ..Finding::of(Priority::Low) })
    }

    /// Whether a device has a current, usable value of a sign.
    #[must_use]
    pub fn is_measured(&self, sign: Sign, now: Monotonic) -> bool {
        self.channels(sign).any(|(_, limit, channel)| channel.course.is_measured(now.into(), limit))
    }

    /// Whether the sensor behind a limit alarm has a current, usable value of its sign.
    #[must_use]
    pub fn measures(&self, alarm: &Alarm, sign: Sign, now: Monotonic) -> bool {
        let is_source = |channel: &Channel| {
            matches!(alarm.sensor, None | Some(Sensor::Cuff)) || channel.sensor == alarm.sensor
        };
        self.channels(sign)
            .any(|(_, limit, channel)| is_source(channel) && channel.course.is_measured(now.into(), limit))
    }

    /// Extends the age up to which a device's values count as current to `limit`, after it announces longer intervals.
    pub fn extend_age_limit(&mut self, device: DeviceId, limit: Duration, now: Monotonic) {
        if let Some(worn) = self.devices.get_mut(&device)
            && worn.report.is_some_and(|(at, _)| At::from(now).since(at) <= worn.limit)
        {
            worn.limit = worn.limit.max(limit);
        }
    }

    /// Whether a device sends a sign as a series, not as spot readings. An arterial line does not count.
    #[must_use]
    pub fn streams(&self, device: DeviceId, sign: Sign) -> bool {
        self.channels(sign)
            .any(|(id, _, channel)| id == device && channel.sensor.is_none() && channel.is_continuous(sign))
    }

    pub(crate) fn is_continuous(&self, sign: Sign) -> bool {
        self.channels(sign).any(|(_, _, channel)| channel.is_continuous(sign))
    }

    /// Whether a sensor is trying to measure a sign, even if it has never produced a value. Dangerously abnormal
    /// breathing may be unmeasurable from the start.
    pub(crate) fn has_sensor(&self, sign: Sign) -> bool {
        matches!(sign, Sign::HeartRate | Sign::SpO2 | Sign::Respiration)
            && self.channels(sign).any(|(_, _, channel)| channel.has_sensor)
    }

    pub(crate) fn has_rule(&self, sign: Sign) -> bool {
        self.rules.get(sign as usize).is_some_and(Option::is_some)
    }

    /// Drops the last readings of a sign from the devices that no longer measure it.
    pub fn supersede(&mut self, sign: Sign, now: Monotonic) {
        for DeviceSigns { channels, limit, analysis, .. } in self.devices.values_mut().map(Box::as_mut) {
            if sign == Sign::HeartRate {
                analysis.supersede(now.into(), *limit);
            }
            for (own, Channel { course, .. }) in channels.all_mut() {
                if own == sign && !course.is_measured(now.into(), *limit) {
                    course.live.dismiss();
                }
            }
        }
    }

    /// Drops the state of a device that was unassigned or has been silent for too long.
    pub fn forget(&mut self, device: DeviceId) {
        self.devices.remove(&device);
    }
}

/// Whether a real device is repeating an earlier sample. Replay detection can be wrong, so such a sample may raise an
/// alarm, but never clears one.
pub fn is_replayed(sample: &Sample) -> bool {
    !sample.simulated && sample.insecure_origin() == Some(Method::REPLAYED)
}

/// Whether the sample shows that the device has body contact; `None` if it has no quantity that could show it.
pub fn has_body_contact(sample: &Sample) -> Option<bool> {
    const SIGNS: [KnownQuantity; 5] = [
        KnownQuantity::HEART_RATE,
        KnownQuantity::PULSE_RATE,
        KnownQuantity::SPO2,
        KnownQuantity::RESPIRATION,
        KnownQuantity::RHYTHM,
    ];
    let is_sign = |quantity: &&Quantity| SIGNS.iter().any(|sign| quantity.code == sign.code);
    let mut signs = sample.quantities.iter().filter(is_sign).peekable();
    signs.peek()?;
    // "No beat" also implies body contact, because it requires attached electrodes.
    Some(signs.any(|quantity| quantity.reading.is_ok() || quantity.reading == Err(Reason::NO_BEAT)))
}

#[cfg(test)]
mod tests;
