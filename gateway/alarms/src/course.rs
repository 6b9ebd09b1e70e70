//! Tracks the readings of one measurement from one device. After an outage a device sends its newest sample first and
//! its backlog afterwards, so readings are sorted into two tracks: live and late.

use std::time::Duration;

use protocol::id::DeviceId;

use super::{
    Finding, Level, Priority, Side,
    limits::LimitZone,
    track::{At, Delays, ISOLATED, JITTER, Reading, Track},
};

/// A longer interval between two reports counts as a gap, which a backlog may fill later.
const GAP: Duration = Duration::from_millis(1_750);
/// The late track reads this far into live data, to find an episode that spans the end of an outage.
const OVERLAP: Duration = Duration::from_secs(60);
/// A backlog is complete when nothing has been added for this long.
const IDLE: Duration = Duration::from_secs(5);
/// For this long, a suspended episode is not replaced by one in the newer readings.
const SUSPENDED_FOR: Duration = Duration::from_secs(120);
/// Readings that are at most this far apart, or within the device's age limit, form a series.
const SERIES_GAP: Duration = Duration::from_secs(45);

/// When a sample was taken and received.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Timing {
    pub(crate) at: At,
    pub(crate) now: At,
    /// The age up to which a sample is current.
    pub(crate) limit: Duration,
}

impl Timing {
    pub(crate) fn is_current(self) -> bool {
        self.now.since(self.at) <= self.limit
    }
}

/// An alarm episode found in the part of a backlog that has been evaluated so far.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LateEpisode {
    pub(crate) side: Side,
    pub(crate) priority: Priority,
    pub(crate) onset: At,
    pub(crate) until: At,
    pub(crate) value: Option<Level>,
}

impl LateEpisode {
    pub(crate) const fn finding(self, device: DeviceId) -> Finding {
        Finding { value: self.value, device: Some(device), ..Finding::of(self.priority) }
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct MeasurementTracks {
    pub(crate) live: Track,
    pub(crate) late: Option<Box<Track>>,
    /// The late track as it was when newer readings interrupted an episode in it, and the time of that interruption.
    pub(crate) suspended: Option<Box<(Track, At)>>,
    /// When the last late report arrived.
    late_arrival: Option<At>,
    /// The time since which the live track has seen every report.
    unbroken_since: At,
    /// The time of the last abnormal live reading.
    last_abnormal: Option<At>,
    /// The number of usable readings in the current series, and the time of the last.
    series: (u8, At),
    /// The interval between the last two live reports.
    interval: Duration,
}

impl MeasurementTracks {
    /// The fast path of [`Self::add`] for nearly all readings: current, normal, and directly after other normal ones. Returns
    /// whether it applied.
    #[inline]
    pub(crate) fn add_normal(&mut self, place: LimitZone, at: At) -> bool {
        let (count, previous) = self.series;
        let follows = u128::try_from(at.0.wrapping_sub(previous.0))
            .is_ok_and(|ms| JITTER.as_millis() < ms && ms <= GAP.as_millis());
        let applies = follows
            && self.live.reported == Some(previous)
            && self.live.is_calm()
            && place.beyond().is_none();
        if applies {
            (self.series, self.interval) = ((count.saturating_add(1), at), GAP);
            (self.live.reported, self.live.last, self.live.is_isolated) =
                (Some(at), Some((at, place)), false);
        }
        applies
    }

    pub(crate) fn add(
        &mut self,
        reading: Option<Reading>,
        timing: Timing,
        delays: Delays,
    ) -> Option<LateEpisode> {
        let Timing { at, now, limit } = timing;
        let (count, previous) = self.series;
        if reading.is_some() && (count == 0 || at.distance(previous) > JITTER) {
            let continues = at.distance(previous) <= limit.max(SERIES_GAP);
            self.series = (if continues { count.saturating_add(1) } else { 1 }, at);
        }
        let newest = self.live.reported;
        let follows_gap = newest.is_none_or(|newest| at.since(newest) > GAP);
        let is_current = timing.is_current();
        let is_abnormal = reading.is_some_and(|reading| reading.place.beyond().is_some());
        if (follows_gap || !is_current && Some(at) > newest)
            && self.is_idle(now)
            && self.late.as_ref().and_then(|late| late.reported) < newest
        {
            self.suspend_late(timing);
            // Start the late track from the live track's state, because the backlog continues where the live data
            // stopped.
            self.late.insert(Box::new(self.live)).is_isolated = false;
        }
        let adjoins = |late: &&Track| late.reported.is_some_and(|last| at.distance(last) <= GAP);
        let adjoining = self.late.as_deref().filter(adjoins);
        if is_current && newest.is_none_or(|newest| newest.since(at) <= JITTER) {
            if follows_gap {
                self.unbroken_since = at;
                // The late track may lack the readings behind the live alarm, as after a restart. So it may update that
                // alarm, but only live readings end it.
                let live = self.live;
                let keeps_alarm =
                    |late: &Track| live.alarm.is_none() || late.alarm.is_some() && late.last >= live.last;
                self.live = adjoining.copied().filter(keeps_alarm).unwrap_or(live);
            }
            self.interval = newest.map_or(Duration::ZERO, |newest| at.since(newest));
            self.live.add(reading, at, delays);
            self.last_abnormal = is_abnormal.then_some(at).or(self.last_abnormal);
            return None;
        }
        let was_seen = self.unbroken_since.since(at) <= JITTER && Some(at) <= newest;
        if was_seen && is_abnormal && self.last_abnormal.is_none_or(|last| at.since(last) > JITTER) {
            // The live data was normal then, so this is no duplicate: a clock step has backdated new readings.
            self.unbroken_since = now;
        } else if was_seen && (adjoining.is_none() || at.since(self.unbroken_since) > OVERLAP) {
            return None;
        }
        self.late_arrival = Some(now);
        if self.late.as_ref().and_then(|late| late.reported).is_some_and(|last| at.since(last) > limit) {
            self.suspend_late(timing);
        }
        let late = self.late.get_or_insert_default();
        if late.reported.is_some_and(|last| last.since(at) > JITTER) {
            let continues =
                |track: &Track| track.reported.is_some_and(|last| last < at && at.since(last) <= limit);
            **late = self.suspended.take().map(|saved| saved.0).filter(continues).unwrap_or_default();
        }
        let isolated = late.advance(at, delays).then(|| episode(late)).flatten();
        late.add(reading, at, delays);
        late.is_isolated &= newest.is_none_or(|newest| at.distance(newest) >= ISOLATED);
        isolated.or_else(|| episode(late))
    }

    /// Saves an episode in the late track, because its backlog may continue after the newer readings.
    fn suspend_late(&mut self, Timing { at, now, .. }: Timing) {
        // The late track holds the backlog's progress if it is nearer to the saved episode than to the newer reading.
        let is_progress = |late: &Track, saved: &Track| {
            late.reported
                .zip(saved.reported)
                .is_some_and(|(late, saved)| late.distance(saved) < late.distance(at))
        };
        if let Some(late) = self.late.as_deref().filter(|late| !late.is_calm())
            && self
                .suspended
                .as_ref()
                .is_none_or(|saved| now.since(saved.1) > SUSPENDED_FOR || is_progress(late, &saved.0))
        {
            self.suspended = Some(Box::new((*late, now)));
        }
    }

    /// Confirms an isolated reading at the end of a backlog.
    pub(crate) fn finish_backlog(&mut self, now: At, delays: Delays) -> Option<LateEpisode> {
        let is_idle = self.is_idle(now);
        let late = self.late.as_mut().filter(|_| is_idle)?;
        late.advance(now, delays).then(|| episode(late))?
    }

    fn is_idle(&self, now: At) -> bool {
        self.late_arrival.is_none_or(|arrival| now.since(arrival) >= IDLE)
    }

    /// Whether live data covers a period, with a usable value at its end or later.
    pub(crate) fn covers(&self, [onset, end]: [At; 2]) -> bool {
        self.unbroken_since <= onset && self.live.last.is_some_and(|(last, _)| last >= end)
    }

    /// Whether the last `count` readings form one series.
    pub(crate) const fn has_series(&self, count: u8) -> bool {
        self.series.0 >= count
    }

    /// Whether there is a current usable value. A device may report one sign less often than the others.
    pub(crate) fn is_measured(&self, now: At, limit: Duration) -> bool {
        let own = if self.interval <= SERIES_GAP { self.interval + GAP } else { Duration::ZERO };
        self.live.last.is_some_and(|(last, _)| now.since(last) <= limit.max(own))
    }
}

/// The alarm episode that the track's last reading belongs to, if any.
pub(crate) fn episode(track: &Track) -> Option<LateEpisode> {
    let ((side, priority), (until, value), (_, place)) = (track.alarm?, track.abnormal?, track.last?);
    let onset = track.onset?;
    (place.beyond() == Some(side)).then_some(LateEpisode { side, priority, onset, until, value })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newer_readings_do_not_restart_the_delay_of_an_episode_in_a_backlog() {
        let low = Reading { place: LimitZone::Beyond(Side::Low), ..Reading::NORMAL };
        // A delayed preview interrupts a fast backlog, or live readings interrupt a slow one.
        for (pause, age) in [(1, 20), (6, 0)] {
            let mut tracks = MeasurementTracks::default();
            let mut add = |reading, at: i64, now: i64| {
                let timing =
                    Timing { at: At(at * 1_000), now: At(now * 1_000), limit: Duration::from_secs(12) };
                tracks.add(Some(reading), timing, Delays([Duration::from_secs(30); 3]))
            };
            // An earlier episode ends in a gap.
            add(low, -100, 999);
            (-40..0).for_each(|at| _ = add(Reading::NORMAL, at, 999));
            add(low, 0, 999);
            let found = (1..40).find_map(|second| {
                let now = 1_000 + second * pause;
                add(Reading::NORMAL, now - age, now);
                add(low, second, now)
            });
            assert_eq!(found.map(|episode| episode.onset), Some(At(0)), "{pause} s, {age} s");
        }
    }
}
