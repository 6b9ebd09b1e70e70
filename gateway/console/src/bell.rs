//! When this screen sounds: as the gateway says, at once when an alarm begins or is first seen, and again and again until somebody takes it,
//! passes it on or wants silence. When there is no gateway to say anything, this screen sounds by itself; then any key makes it quiet for a
//! while, and never for good: whoever was typing may not have looked.

use std::{collections::BTreeSet, time::Duration};

use alarms::Priority;
use gateway_model::view::AlarmList;
use protocol::time::Monotonic;

/// For how long a key makes it quiet; further keys do not make it longer.
const QUIET: Duration = Duration::from_secs(120);

/// How soon it sounds again; absent: once is enough.
const fn again(priority: Priority) -> Option<Duration> {
    match priority {
        Priority::High => Some(Duration::from_secs(10)),
        Priority::Medium => Some(Duration::from_secs(30)),
        Priority::Low => None,
    }
}

/// What there is to sound for.
#[derive(Debug, Default)]
pub(crate) struct Bell {
    /// Alarms that nobody has taken.
    alarms: BTreeSet<(u64, Priority)>,
    /// What the gateway wants to be heard.
    sound: Option<Priority>,
    /// Whether there is no gateway to tell of an alarm.
    is_deaf: bool,
    /// Whether something has begun that was not heard yet.
    is_new: bool,
    last: Option<Monotonic>,
    /// Until when a key has made it quiet.
    quiet: Option<Monotonic>,
}

impl Bell {
    /// Takes in which alarms there are; whether one is new.
    pub(crate) fn watch(&mut self, list: &AlarmList) -> bool {
        let untaken = list.alarms.iter().filter(|alarm| alarm.owner.is_none());
        let alarms: BTreeSet<_> = untaken.map(|alarm| (alarm.alarm, alarm.priority)).collect();
        // Of less than what is heard already, nobody hears.
        let is_new = alarms.difference(&self.alarms).any(|(_, priority)| Some(*priority) >= list.sound);
        (self.alarms, self.sound) = (alarms, list.sound);
        self.is_new = (self.is_new || is_new) && list.sound.is_some();
        is_new
    }

    /// Takes in whether the gateway is gone or silent.
    pub(crate) const fn hear(&mut self, is_deaf: bool) {
        if is_deaf && !self.is_deaf {
            (self.is_new, self.quiet) = (true, None);
        }
        self.is_deaf = is_deaf;
    }

    /// Whether it sounds because there is no gateway, and nobody has made it quiet.
    pub(crate) fn is_loud(&self) -> bool {
        self.is_deaf && !self.is_new && self.quiet.is_none()
    }

    /// Somebody has pressed a key. What has not sounded yet still does.
    pub(crate) fn quiet(&mut self, now: Monotonic) {
        if self.is_loud() {
            self.quiet = Some(now + QUIET);
        }
    }

    /// How urgent it must sound now; then it has.
    pub(crate) fn rings(&mut self, now: Monotonic) -> Option<Priority> {
        self.quiet.take_if(|quiet| !self.is_deaf || *quiet <= now);
        let sound = if self.is_deaf { self.quiet.is_none().then_some(Priority::High)? } else { self.sound? };
        let is_over = |again| self.last.is_none_or(|last| now.since(last) >= again);
        if !self.is_new && !again(sound).is_some_and(is_over) {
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
        fixtures::{calls, need, patient},
        view::PatientView,
    };

    use super::*;

    /// What is heard of these alarms, each a condition and whether somebody has it.
    fn heard(alarms: &[(Condition, bool)]) -> AlarmList {
        let owned = |(what, is_taken): &(Condition, bool)| {
            let owner = is_taken.then(|| "Ann".into());
            gateway_model::view::AlarmView { owner, ..need(*what, "x") }
        };
        calls(&[PatientView { needs: alarms.iter().map(owned).collect(), ..patient("P001") }])
    }

    /// At which of these seconds it sounds.
    fn rings(bell: &mut Bell, seconds: std::ops::Range<u64>) -> Vec<u64> {
        seconds.filter(|second| bell.rings(Monotonic(second * 1_000)).is_some()).collect()
    }

    const HIGH: (Condition, bool) = (Condition::NoHeartbeat, false);
    const MEDIUM: (Condition, bool) = (Condition::NoPulse, false);
    const LOW: (Condition, bool) = (Condition::FingerOff, false);

    #[test]
    fn the_more_urgent_an_alarm_is_the_more_often_it_sounds_until_somebody_takes_it() {
        let mut bell = Bell::default();
        assert!(bell.watch(&heard(&[LOW])), "first seen is new");
        assert_eq!(rings(&mut bell, 0..60), [0]);
        bell.watch(&heard(&[LOW, MEDIUM]));
        assert_eq!(rings(&mut bell, 60..125), [60, 90, 120]);
        bell.watch(&heard(&[LOW, MEDIUM, HIGH]));
        for second in 125..150 {
            bell.quiet(Monotonic(second * 1_000));
        }
        assert_eq!(rings(&mut bell, 125..150), [125, 135, 145], "whatever is typed");
        bell.watch(&heard(&[LOW, MEDIUM, (HIGH.0, true)]));
        assert_eq!(rings(&mut bell, 150..180), [175]);
        bell.watch(&heard(&[]));
        assert!(rings(&mut bell, 180..400).is_empty());
    }

    #[test]
    fn a_silence_is_the_gateways_and_what_was_silent_is_heard_after_it() {
        let mut bell = Bell::default();
        let silent = AlarmList { sound: None, ..heard(&[HIGH]) };
        bell.watch(&silent);
        assert!(rings(&mut bell, 0..100).is_empty());
        bell.watch(&heard(&[HIGH]));
        assert_eq!(rings(&mut bell, 100..115), [100, 110]);
    }

    #[test]
    fn without_a_gateway_it_sounds_as_for_the_worst_and_a_key_makes_it_quiet_for_two_minutes() {
        let mut bell = Bell::default();
        bell.hear(true);
        bell.quiet(Monotonic(0));
        assert_eq!(bell.rings(Monotonic(1)), Some(Priority::High), "nobody has heard it yet");
        for second in 5..50 {
            bell.quiet(Monotonic(second * 1_000));
        }
        assert_eq!(rings(&mut bell, 50..136), [125, 135], "after the first key, not the last");
        bell.hear(false);
        assert!(rings(&mut bell, 136..200).is_empty());
    }
}
