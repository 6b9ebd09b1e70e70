//! Decides whether one time-ordered series of readings is in alarm. Live, late and backtested data all use it.

use std::time::Duration;

use super::{
    Level, Priority, Side,
    dwell::Dwell,
    limits::{LimitZone, Rule},
};

/// An alarm clears when the value has been inside its limit by more than the margin for this long.
pub const RECOVERY_DELAY: Duration = Duration::from_secs(5);
/// An alarm also clears when the value has been inside its limit, however narrowly, for this long.
const INSIDE: Duration = Duration::from_secs(30);
/// Readings farther apart than this are unrelated: a continuous device measures at least every 5 minutes.
const UNRELATED: Duration = Duration::from_secs(660);
/// Time without a usable value counts as abnormal for at most this long, so two widely spaced artefacts raise no alarm.
const BRIDGED: Duration = Duration::from_secs(3);
/// A reading counts as isolated if no other reading preceded it within this time.
pub(crate) const ISOLATED: Duration = Duration::from_secs(15);
/// Two computations of the same sample's time differ by at most this.
pub(crate) const JITTER: Duration = Duration::from_millis(20);

/// When a sample was taken, in monotonic milliseconds. Negative if that was before the gateway started.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct At(pub(crate) i64);

impl At {
    pub(crate) fn since(self, earlier: Self) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0).try_into().unwrap_or_default())
    }

    pub(crate) fn distance(self, other: Self) -> Duration {
        Duration::from_millis(self.0.abs_diff(other.0))
    }

    pub(crate) fn minus(self, time: Duration) -> Self {
        Self(self.0.saturating_sub(time.as_millis().try_into().unwrap_or(i64::MAX)))
    }
}

impl From<protocol::time::Monotonic> for At {
    fn from(time: protocol::time::Monotonic) -> Self {
        Self(time.0.try_into().unwrap_or(i64::MAX))
    }
}

/// The delays for a value that is barely, clearly and far beyond its limit.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Delays(pub(crate) [Duration; 3]);

impl From<&Rule> for Delays {
    fn from(rule: &Rule) -> Self {
        Self([rule.held_barely, rule.held, rule.held_far])
    }
}

/// A usable reading.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reading {
    pub(crate) place: LimitZone,
    pub(crate) value: Option<Level>,
    /// Whether the reading counts without confirmation by further readings.
    pub(crate) is_spot: bool,
    /// Whether the reading is part of a series, so that more are expected.
    pub(crate) is_continuous: bool,
}

impl Reading {
    /// A normal reading in a continuous series.
    pub(crate) const NORMAL: Self =
        Self { place: LimitZone::Within, value: None, is_spot: false, is_continuous: true };
}

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Track {
    /// Time spent beyond the low and the high limit, for each severity in the order of [`Delays`].
    dwells: [[Dwell; 3]; 2],
    /// Whether `dwells` may still hold time from an abnormal reading.
    is_disturbed: bool,
    /// The start of the recovery: when the value returned inside its limit by more than the margin, and when it
    /// returned inside at all.
    recovering: [Option<At>; 2],
    pub(crate) alarm: Option<(Side, Priority)>,
    /// The first abnormal reading of the episode.
    pub(crate) onset: Option<At>,
    /// The last abnormal reading.
    pub(crate) abnormal: Option<(At, Option<Level>)>,
    /// The last usable reading.
    pub(crate) last: Option<(At, LimitZone)>,
    /// The last report, with or without a value.
    pub(crate) reported: Option<At>,
    /// Whether the last reading is isolated. It then counts as a spot reading unless another follows within the alarm
    /// delay.
    pub(crate) is_isolated: bool,
}

impl Track {
    /// Adds the next report. `None`: the device has no usable value, which counts as neither good nor bad.
    pub(crate) fn add(&mut self, reading: Option<Reading>, at: At, delays: Delays) {
        self.advance(at, delays);
        let gap = self.reported.replace(at).map_or(Duration::MAX, |reported| at.since(reported));
        self.is_isolated = reading.is_some_and(|reading| {
            !reading.is_continuous || gap >= ISOLATED || self.is_isolated && gap <= JITTER
        });
        let Some(Reading { place, value, is_spot, .. }) = reading else { return };
        let was_abnormal = self.last.is_some_and(|(_, place)| place.beyond().is_some());
        let elapsed = self.last.replace((at, place)).map_or(Duration::MAX, |(last, _)| at.since(last));
        if elapsed > UNRELATED {
            (self.dwells, self.onset) = Default::default();
        }
        if place.beyond().is_some() {
            self.abnormal = Some((at, value));
            self.onset.get_or_insert(at);
            self.is_disturbed = true;
        } else if self.alarm.is_none() && self.dwells.as_flattened().iter().all(|dwell| dwell.is_empty()) {
            (self.onset, self.is_disturbed) = (None, false);
            return;
        }
        let is_bridged = was_abnormal && place.beyond().is_some();
        let elapsed = if is_bridged { elapsed.min(gap.max(BRIDGED)) } else { elapsed };
        let mut sustained = None;
        for (side, dwells) in [Side::Low, Side::High].into_iter().zip(&mut self.dwells) {
            let grades = [LimitZone::Barely(side), LimitZone::Beyond(side), LimitZone::Far(side)];
            for ((dwell, delay), grade) in dwells.iter_mut().zip(delays.0).zip(grades) {
                if dwell.add(place.beyond() == Some(side) && place >= grade, elapsed, delay) {
                    sustained = Some(grade);
                }
            }
        }
        if let Some(place) = if is_spot { Some(place) } else { sustained } {
            self.confirm(place);
        }
        self.recover(place, at);
    }

    /// Whether the alarm was just restored, so that its device may still be reconnecting.
    pub(crate) fn awaits_device(&self, now: At) -> bool {
        const RECONNECTION: Duration = Duration::from_secs(60);
        self.last.is_none() && self.abnormal.is_some_and(|(restored, _)| now.since(restored) <= RECONNECTION)
    }

    /// Whether the track has no abnormal state, so that a normal reading would only update its timestamps.
    pub(crate) const fn is_calm(&self) -> bool {
        !self.is_disturbed && self.alarm.is_none()
    }

    /// Lets time pass without a report. Returns whether an isolated reading has now been confirmed.
    pub(crate) fn advance(&mut self, now: At, Delays([barely, clearly, far]): Delays) -> bool {
        let Some((last, place)) = self.last.filter(|_| self.is_isolated) else { return false };
        let delay = match place {
            LimitZone::Far(_) => far,
            LimitZone::Beyond(_) => clearly,
            LimitZone::Barely(_) => barely,
            LimitZone::Near(_) | LimitZone::Within => INSIDE,
        };
        self.is_isolated = now.since(last) < delay;
        if !self.is_isolated {
            self.confirm(place);
        }
        !self.is_isolated
    }

    fn confirm(&mut self, place: LimitZone) {
        let Some((side, priority)) = place.beyond().zip(place.priority()) else { return self.clear() };
        let before = self.alarm.filter(|(known, _)| *known == side);
        self.alarm = before.max(Some((side, priority)));
    }

    fn recover(&mut self, place: LimitZone, at: At) {
        let Some((side, _)) = self.alarm else { return };
        let is_back = place.beyond().is_none() && place != LimitZone::Near(side);
        let ways = [(is_back, RECOVERY_DELAY), (place.beyond() != Some(side), INSIDE)];
        let mut has_recovered = false;
        for (since, (is_good, delay)) in self.recovering.iter_mut().zip(ways) {
            *since = is_good.then(|| since.unwrap_or(at));
            has_recovered |= since.is_some_and(|since| at.since(since) >= delay);
        }
        if has_recovered {
            self.clear();
        }
    }

    /// Clears the track's alarm and accumulated abnormal time, after a decision by staff.
    pub(crate) fn dismiss(&mut self) {
        *self = Self { last: self.last, reported: self.reported, ..Self::default() };
    }

    fn clear(&mut self) {
        (self.alarm, self.onset, self.recovering) = Default::default();
        self.dwells.as_flattened_mut().iter_mut().for_each(Dwell::halve);
    }
}
