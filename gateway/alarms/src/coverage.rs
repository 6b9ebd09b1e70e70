//! Loss of monitoring: of a patient's link, and of each vital sign that was measured continuously.

use std::{collections::BTreeMap, time::Duration};

use protocol::time::Monotonic;
use serde::{Deserialize, Serialize};

use super::{Finding, Priority, Sign, Times, Watch, dwell::Timer};

/// This much of each outage does not add up: any reconnect takes it.
const RECONNECT: Duration = Duration::from_secs(2);

/// Which of a patient's signs are expected, and for how long they have been missing.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Coverage {
    signs: BTreeMap<Sign, Expected>,
    /// Data that a link delays is still evaluated, so a link escalates only if it is down for more than half of the time.
    #[serde(skip)]
    link: Timer<1>,
    #[serde(skip)]
    is_down: bool,
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
struct Expected {
    /// Staff marked the sign as no longer monitored.
    is_stopped: bool,
    /// It has been missing since then, so its return restarts monitoring.
    #[serde(skip, default = "yes")]
    was_missing: bool,
    #[serde(skip)]
    missing: Timer,
}

const fn yes() -> bool {
    true
}

impl Coverage {
    /// The finding for a patient who has had no data for `lost`, or has data.
    pub fn link(&mut self, lost: Option<Duration>, times: &Times, now: Monotonic) -> Option<Finding> {
        let delay = Duration::from_millis(times.unwatched_ms);
        match (std::mem::replace(&mut self.is_down, lost.is_some()), lost) {
            (true, None) => self.link.add(false, now, delay),
            // An outage is noticed some seconds after it began.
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
    pub fn learn(&mut self, watch: &Watch, now: Monotonic) -> bool {
        let mut has_changed = false;
        for sign in Sign::ALL.into_iter().filter(|sign| !sign.is_pressure()) {
            let starts = match self.signs.get_mut(&sign) {
                None => watch.is_continuous(sign) || watch.has_sensor(sign),
                Some(stopped) if stopped.is_stopped => {
                    let is_measured = watch.is_measured(sign, now);
                    stopped.was_missing |= !is_measured;
                    stopped.was_missing && is_measured && watch.is_continuous(sign)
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

    /// The finding for one sign: low priority after half of the no-data time, medium after twice that time. `open_for` is the age
    /// of the sign's alarm, which carries the time across a restart.
    pub fn sign(
        &mut self,
        sign: Sign,
        watch: &Watch,
        open_for: Option<Duration>,
        times: &Times,
        now: Monotonic,
    ) -> Option<Finding> {
        let expected = self.signs.get_mut(&sign).filter(|expected| !expected.is_stopped)?;
        let delay = Duration::from_millis(times.unwatched_ms);
        let is_missing = watch.has_rule(sign) && !watch.is_measured(sign, now);
        expected.missing.add(is_missing, now, delay * 2);
        let lost = expected.missing.at_least(open_for.unwrap_or_default());
        let priority = if lost >= delay * 2 { Priority::Medium } else { Priority::Low };
        (is_missing && lost >= delay / 2).then_some(Finding { since: Some(lost), ..Finding::of(priority) })
    }

    /// Stops the signs' timers while another alarm explains why values are missing.
    pub fn pause(&mut self) {
        self.signs.values_mut().for_each(|expected| expected.missing.pause());
    }

    /// Resets all timers, for a standby.
    pub fn reset(&mut self) {
        (self.link, self.is_down) = Default::default();
        self.signs.values_mut().for_each(|expected| expected.missing = Timer::default());
    }

    /// Marks a sign as no longer monitored, until a device measures it again.
    pub fn stop(&mut self, sign: Sign) {
        self.signs.insert(sign, Expected { is_stopped: true, ..Expected::default() });
    }

    /// The signs that are marked as no longer monitored.
    pub fn stopped(&self) -> impl Iterator<Item = Sign> {
        self.signs.iter().filter(|(_, expected)| expected.is_stopped).map(|(sign, _)| *sign)
    }
}
