//! Detects loss of monitoring (signal loss, "no data"): a patient's data link is down, rhythm analysis has stopped, or
//! a continuously measured vital sign is missing.

use std::{collections::BTreeMap, time::Duration};

use protocol::time::Monotonic;
use serde::{Deserialize, Serialize};

use super::{EscalationTimes, Finding, Priority, Sign, SignEvaluator, dwell::Timer};

/// The part of each outage that is not counted as downtime, because any reconnect takes this long.
const RECONNECT: Duration = Duration::from_secs(2);
/// How long staff have to remove a sensor after they stop monitoring its sign. Monitoring then resumes.
const REMOVAL: Duration = Duration::from_secs(600);

/// Which of a patient's signs are expected, and for how long they have been missing.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Coverage {
    signs: BTreeMap<Sign, Expected>,
    /// The link's accumulated downtime. Delayed data is still evaluated, so an intermittent link reaches high priority
    /// only if it is down for more than half of the time.
    #[serde(skip)]
    link: Timer<1>,
    /// How long rhythm analysis has been missing, if it is expected. Movement interrupts it often, so it raises an
    /// alarm only if it is missing for more than half of the time.
    #[serde(default)]
    analysis: Option<Expected<1>>,
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
struct Expected<const SLOWER: u32 = 2> {
    /// Staff marked the sign as no longer monitored.
    is_stopped: bool,
    /// When staff did so, while the sensor's removal is awaited. A measurement does not restart monitoring meanwhile.
    #[serde(skip)]
    awaits_removal: Option<Monotonic>,
    #[serde(skip)]
    missing: Timer<SLOWER>,
}

impl<const SLOWER: u32> Expected<SLOWER> {
    fn stopped(now: Monotonic) -> Self {
        Self { is_stopped: true, awaits_removal: Some(now), ..Self::default() }
    }

    /// Whether a measurement that was marked as stopped has returned, or has never ended.
    fn has_returned(&mut self, is_measured: bool, now: Monotonic) -> bool {
        self.awaits_removal.take_if(|since| !is_measured || now.since(*since) >= REMOVAL);
        self.is_stopped && self.awaits_removal.is_none() && is_measured
    }

    fn finding(
        &mut self,
        is_missing: bool,
        open_for: Option<Duration>,
        [low, medium]: [Duration; 2],
        now: Monotonic,
    ) -> Option<Finding> {
        self.missing.add(is_missing, now, medium);
        let lost = self.missing.at_least(open_for.unwrap_or_default());
        let priority = if lost >= medium { Priority::Medium } else { Priority::Low };
        (is_missing && !self.is_stopped && lost >= low)
            .then_some(Finding { since: Some(lost), ..Finding::of(priority) })
    }
}

impl Coverage {
    /// The no-data finding for a patient whose data has been missing for `lost`. Pass `None` while data is arriving.
    pub fn link(
        &mut self,
        lost: Option<Duration>,
        times: &EscalationTimes,
        now: Monotonic,
    ) -> Option<Finding> {
        let delay = Duration::from_millis(times.unwatched_ms);
        match (self.link.is_bad(), lost) {
            (true, None) => self.link.add(false, now, delay),
            // Backdate the outage, because it is noticed some seconds after it began.
            (false, Some(lost)) => {
                let ago = lost.saturating_sub(RECONNECT).as_millis().try_into().unwrap_or(u64::MAX);
                self.link.add(true, Monotonic(now.0.saturating_sub(ago)), delay)
            }
            _ => false,
        };
        let is_long = (lost? >= delay) | self.link.add(true, now, delay);
        Some(Finding { since: lost, ..Finding::of(if is_long { Priority::High } else { Priority::Low }) })
    }

    /// Starts to expect the signs that devices measure continuously. Returns whether that changed anything.
    pub fn update_expected(&mut self, watch: &SignEvaluator, now: Monotonic) -> bool {
        let mut has_changed = self
            .analysis
            .as_mut()
            .map_or_else(|| watch.has_electrodes(), |known| known.has_returned(watch.is_analysed(now), now));
        if has_changed {
            self.analysis = Some(Expected::default());
        }
        for sign in Sign::ALL.into_iter().filter(|sign| !sign.is_pressure()) {
            let starts = match self.signs.get_mut(&sign) {
                None => watch.is_continuous(sign) || watch.has_sensor(sign),
                Some(stopped) if stopped.is_stopped => {
                    stopped.has_returned(watch.is_measured(sign, now), now) && watch.is_continuous(sign)
                }
                Some(_) => false,
            };
            if starts {
                self.signs.insert(sign, Expected::default());
                has_changed = true;
            }
        }
        has_changed
    }

    /// The finding for a missing vital sign: low priority after half of `times.unwatched_ms`, medium after twice that
    /// time. `open_for` is the age of the sign's open alarm, which restores the timer after a restart.
    pub fn sign(
        &mut self,
        sign: Sign,
        watch: &SignEvaluator,
        open_for: Option<Duration>,
        times: &EscalationTimes,
        now: Monotonic,
    ) -> Option<Finding> {
        let expected = self.signs.get_mut(&sign)?;
        let delay = Duration::from_millis(times.unwatched_ms);
        let is_missing = watch.has_rule(sign) && !watch.is_measured(sign, now);
        expected.finding(is_missing, open_for, [delay / 2, delay * 2], now)
    }

    /// The finding for missing rhythm analysis: low priority after half of `times.unwatched_ms`, medium after 2.5 times
    /// that time.
    pub fn analysis(
        &mut self,
        watch: &SignEvaluator,
        open_for: Option<Duration>,
        times: &EscalationTimes,
        now: Monotonic,
    ) -> Option<Finding> {
        let delay = Duration::from_millis(times.unwatched_ms);
        self.analysis.as_mut()?.finding(!watch.is_analysed(now), open_for, [delay / 2, delay * 5 / 2], now)
    }

    /// Stops the signs' timers while another alarm explains why values are missing.
    pub fn pause(&mut self) {
        self.signs.values_mut().for_each(|expected| expected.missing.pause());
        self.analysis.iter_mut().for_each(|expected| expected.missing.pause());
    }

    /// Resets all timers, for a standby.
    pub fn reset(&mut self) {
        self.link = Timer::default();
        self.analysis.iter_mut().for_each(|expected| expected.missing = Timer::default());
        self.signs.values_mut().for_each(|expected| expected.missing = Timer::default());
    }

    /// Marks a sign as no longer monitored, until a device measures it again. Stopping the heart rate also stops
    /// expecting rhythm analysis.
    pub fn stop(&mut self, sign: Sign, now: Monotonic) {
        self.signs.insert(sign, Expected::stopped(now));
        if sign == Sign::HeartRate {
            self.analysis = Some(Expected::stopped(now));
        }
    }

    /// After a device was removed, rhythm analysis is expected only if another one provides it.
    pub fn reset_expected_analysis(&mut self) {
        self.analysis.take_if(|expected| !expected.is_stopped);
    }

    /// Whether one of the patient's devices provides rhythm analysis.
    #[must_use]
    pub fn expects_analysis(&self) -> bool {
        self.analysis.is_some_and(|expected| !expected.is_stopped)
    }

    /// Whether any sign is still expected.
    #[must_use]
    pub fn expects_any(&self) -> bool {
        self.signs.values().any(|expected| !expected.is_stopped)
    }

    /// Whether a sign that shows body contact is still expected.
    #[must_use]
    pub fn expects_contact(&self) -> bool {
        [Sign::HeartRate, Sign::SpO2, Sign::Respiration]
            .iter()
            .any(|sign| self.signs.get(sign).is_some_and(|expected| !expected.is_stopped))
    }

    /// The signs that are marked as no longer monitored.
    pub fn stopped(&self) -> impl Iterator<Item = Sign> {
        self.signs.iter().filter(|(_, expected)| expected.is_stopped).map(|(sign, _)| *sign)
    }

    /// The signs that a bed shows as not monitored: the stopped ones, and SpO2 if the heart rate is monitored without
    /// it. An ECG alone does not detect pulseless electrical activity.
    pub fn not_monitored(&self) -> impl Iterator<Item = Sign> {
        let has_heart_rate = self.signs.get(&Sign::HeartRate).is_some_and(|expected| !expected.is_stopped);
        let lacks_oximeter = has_heart_rate && !self.signs.contains_key(&Sign::SpO2);
        lacks_oximeter.then_some(Sign::SpO2).into_iter().chain(self.stopped())
    }
}
