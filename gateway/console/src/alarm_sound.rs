//! Decides when the console plays the alarm sound.
//!
//! A new alarm sounds immediately, and repeats for as long as the gateway requests a sound. The console also sounds
//! when the gateway is unreachable. A key press mutes that only temporarily, because the user may not have seen the
//! warning.

use std::{collections::BTreeSet, time::Duration};

use alarms::Priority;
use gateway_model::view::AlarmList;
use protocol::time::Monotonic;

/// How long a key press mutes the gateway outage sound. Further presses do not extend it.
const MUTE_DURATION: Duration = Duration::from_secs(120);

/// The interval at which an alarm sound repeats; `None` if it plays only once.
const fn repeat_interval(priority: Priority) -> Option<Duration> {
    match priority {
        Priority::High => Some(Duration::from_secs(10)),
        Priority::Medium => Some(Duration::from_secs(30)),
        Priority::Low => None,
    }
}

/// The state that determines when to play the alarm sound.
#[derive(Debug, Default)]
pub(crate) struct AlarmSound {
    /// Numbers and priorities of the unaccepted alarms.
    alarms: BTreeSet<(u64, Priority)>,
    /// The priority of the sound that the gateway requests, if any.
    sound: Option<Priority>,
    /// Whether the gateway is unreachable, so that no alarms can arrive.
    is_deaf: bool,
    /// Whether a new alarm or outage has yet to sound.
    is_new: bool,
    last: Option<Monotonic>,
    /// When the muting of the outage sound ends.
    quiet: Option<Monotonic>,
}

impl AlarmSound {
    /// Updates the set of unaccepted alarms, and returns whether one is new.
    pub(crate) fn update_alarms(&mut self, list: &AlarmList) -> bool {
        let untaken = list.alarms.iter().filter(|alarm| alarm.owner.is_none());
        let alarms: BTreeSet<_> = untaken.map(|alarm| (alarm.alarm, alarm.priority)).collect();
        // A new alarm of lower priority than the current sound triggers no extra sound.
        let is_new = alarms.difference(&self.alarms).any(|(_, priority)| Some(*priority) >= list.sound);
        (self.alarms, self.sound) = (alarms, list.sound);
        self.is_new = (self.is_new || is_new) && list.sound.is_some();
        is_new
    }

    /// Records whether the gateway is disconnected or unresponsive.
    pub(crate) const fn set_outage(&mut self, is_deaf: bool) {
        if is_deaf && !self.is_deaf {
            (self.is_new, self.quiet) = (true, None);
        }
        self.is_deaf = is_deaf;
    }

    /// Whether the gateway outage sound has played and is not muted.
    pub(crate) fn is_outage_sounding(&self) -> bool {
        self.is_deaf && !self.is_new && self.quiet.is_none()
    }

    /// Mutes the outage sound after a key press, provided that it has played at least once.
    pub(crate) fn mute(&mut self, now: Monotonic) {
        if self.is_outage_sounding() {
            self.quiet = Some(now + MUTE_DURATION);
        }
    }

    /// Returns the priority of the sound that is due, if any, and records it as played.
    pub(crate) fn rings(&mut self, now: Monotonic) -> Option<Priority> {
        self.quiet.take_if(|quiet| !self.is_deaf || *quiet <= now);
        let sound = if self.is_deaf { self.quiet.is_none().then_some(Priority::High)? } else { self.sound? };
        let is_over = |again| self.last.is_none_or(|last| now.since(last) >= again);
        if !self.is_new && !repeat_interval(sound).is_some_and(is_over) {
            return None;
        }
        (self.is_new, self.last) = (false, Some(now));
        Some(sound)
    }
}

#[cfg(test)]
mod tests {
    use alarms::Condition;
    use gateway_model::{
        fixtures::{alarm_fixture, calls, patient},
        view::PatientView,
    };

    use super::*;

    /// Builds an alarm list from pairs of a condition and whether its alarm is accepted.
    fn alarm_list(alarms: &[(Condition, bool)]) -> AlarmList {
        let owned = |(what, is_taken): &(Condition, bool)| {
            let owner = is_taken.then(|| "Ann".into());
            gateway_model::view::AlarmView { owner, ..alarm_fixture(*what, "x") }
        };
        calls(&[PatientView { needs: alarms.iter().map(owned).collect(), ..patient("P001") }])
    }

    /// Returns the seconds in the range at which a sound plays.
    fn rings(bell: &mut AlarmSound, seconds: std::ops::Range<u64>) -> Vec<u64> {
        seconds.filter(|second| bell.rings(Monotonic(second * 1_000)).is_some()).collect()
    }

    const HIGH: (Condition, bool) = (Condition::NoHeartbeat, false);
    const MEDIUM: (Condition, bool) = (Condition::NoPulse, false);
    const LOW: (Condition, bool) = (Condition::FingerOff, false);

    #[test]
    fn sound_repeats_by_priority_until_accepted() {
        let mut bell = AlarmSound::default();
        assert!(bell.update_alarms(&alarm_list(&[LOW])), "an alarm seen for the first time counts as new");
        assert_eq!(rings(&mut bell, 0..60), [0]);
        bell.update_alarms(&alarm_list(&[LOW, MEDIUM]));
        assert_eq!(rings(&mut bell, 60..125), [60, 90, 120]);
        bell.update_alarms(&alarm_list(&[LOW, MEDIUM, HIGH]));
        for second in 125..150 {
            bell.mute(Monotonic(second * 1_000));
        }
        assert_eq!(
            rings(&mut bell, 125..150),
            [125, 135, 145],
            "key presses must not mute a patient's alarm"
        );
        bell.update_alarms(&alarm_list(&[LOW, MEDIUM, (HIGH.0, true)]));
        assert_eq!(rings(&mut bell, 150..180), [175]);
        bell.update_alarms(&alarm_list(&[]));
        assert!(rings(&mut bell, 180..400).is_empty());
    }

    #[test]
    fn sound_resumes_when_the_silence_ends() {
        let mut bell = AlarmSound::default();
        let silent = AlarmList { sound: None, ..alarm_list(&[HIGH]) };
        bell.update_alarms(&silent);
        assert!(rings(&mut bell, 0..100).is_empty());
        bell.update_alarms(&alarm_list(&[HIGH]));
        assert_eq!(rings(&mut bell, 100..115), [100, 110]);
    }

    #[test]
    fn key_press_mutes_outage_sound_for_two_minutes() {
        let mut bell = AlarmSound::default();
        bell.set_outage(true);
        bell.mute(Monotonic(0));
        assert_eq!(
            bell.rings(Monotonic(1)),
            Some(Priority::High),
            "the sound must play once before it can be muted"
        );
        for second in 5..50 {
            bell.mute(Monotonic(second * 1_000));
        }
        assert_eq!(rings(&mut bell, 50..136), [125, 135], "muting is timed from the first key press");
        bell.set_outage(false);
        assert!(rings(&mut bell, 136..200).is_empty());
    }
}
