//! Property test: in any order of events, no alarm is lost and every urgent alarm is escalated. `VITALWARD_TRACES` sets
//! the number of random sequences.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use proptest::{collection::vec, prelude::*, sample::select, test_runner::Config};
use protocol::time::UnixMillis;

use super::*;

/// The default number of random sequences. A million take a few minutes in an optimised build.
const TRACES: u32 = 2_000;
const STAFF: [&str; 3] = ["A", "B", "C"];

/// One step of a random sequence.
#[derive(Debug, Clone)]
enum Event {
    Found { patient: u8, condition: Condition, priority: Option<Priority> },
    LostSight { patient: u8, condition: Condition },
    Seconds(u16),
    Taken { alarm: u8, by: &'static str },
    Passed { alarm: u8, by: &'static str },
    Duty { who: &'static str, is_on: bool },
    Silenced,
    Dismissed { patient: u8 },
    Restart { seconds: u16 },
}

fn event() -> impl Strategy<Value = Event> {
    let condition =
        || select(vec![Condition::NoHeartbeat, Condition::TooHigh(Sign::HeartRate), Condition::NoData]);
    let priority = select(vec![
        None,
        Some(Priority::Low),
        Some(Priority::Medium),
        Some(Priority::High),
        Some(Priority::High),
    ]);
    let seconds = || select(vec![0_u16, 1, 29, 30, 90, 120, 300]);
    prop_oneof![
        4 => (0..2_u8, condition(), priority)
            .prop_map(|(patient, condition, priority)| Event::Found { patient, condition, priority }),
        1 => (0..2_u8, condition()).prop_map(|(patient, condition)| Event::LostSight { patient, condition }),
        3 => seconds().prop_map(Event::Seconds),
        2 => (0..6_u8, select(&STAFF[..])).prop_map(|(alarm, by)| Event::Taken { alarm, by }),
        2 => (0..6_u8, select(&STAFF[..])).prop_map(|(alarm, by)| Event::Passed { alarm, by }),
        2 => (select(&STAFF[..]), any::<bool>()).prop_map(|(who, is_on)| Event::Duty { who, is_on }),
        1 => Just(Event::Silenced),
        1 => (0..2_u8).prop_map(|patient| Event::Dismissed { patient }),
        1 => seconds().prop_map(|seconds| Event::Restart { seconds }),
    ]
}

/// The simulated ward, with the state that the test expects.
struct World {
    alarms: Alarms,
    now: Now,
    on_duty: Vec<String>,
    /// High-priority physiological alarms that have not been accepted.
    unseen: BTreeSet<u64>,
    /// The staff member who last accepted each alarm.
    owners: BTreeMap<u64, &'static str>,
}

impl World {
    fn new() -> Self {
        let now = Now { wall: UnixMillis(1_000_000), mono: Monotonic(0) };
        Self {
            alarms: Alarms::default(),
            now,
            on_duty: Vec::new(),
            unseen: BTreeSet::new(),
            owners: BTreeMap::new(),
        }
    }

    fn wait(&mut self, seconds: u16) {
        let time = Duration::from_secs(seconds.into());
        (self.now.wall, self.now.mono) = (self.now.wall + time, self.now.mono + time);
    }

    fn standing(&self, alarm: &Alarm) -> EscalationStage {
        let all = STAFF.map(str::to_owned);
        alarm.call.standing(&self.on_duty, &all, &EscalationTimes::default(), self.now.mono)
    }

    fn apply(&mut self, event: &Event) {
        let (now, patient) = (self.now, |n: &u8| format!("P{n}").parse::<PatientId>().unwrap());
        let number = |alarms: &Alarms, n: &u8| alarms.iter().nth(usize::from(*n)).map(|alarm| alarm.number);
        match event {
            Event::Found { patient: n, condition, priority } => {
                let was_silent = self.alarms.silent_for(now.mono).is_some();
                let before = self.alarms.get(Some(&patient(n)), *condition).map(|alarm| alarm.priority);
                self.alarms.find(Some(&patient(n)), *condition, priority.map(Finding::of), now);
                let is_news = *priority == Some(Priority::High) && before != Some(Priority::High);
                assert!(
                    !(was_silent && is_news) || self.alarms.silent_for(now.mono).is_none(),
                    "a new high-priority alarm stayed silenced"
                );
            }
            Event::LostSight { patient: n, condition } => {
                self.alarms.lose_sight(Some(&patient(n)), *condition, now);
            }
            Event::Seconds(seconds) => self.wait(*seconds),
            Event::Taken { alarm, by } => {
                let Some(number) = number(&self.alarms, alarm) else { return };
                let owner = self.alarms.iter().find(|alarm| alarm.number == number);
                let owner = owner.and_then(|alarm| alarm.call.owner()).map(str::to_owned);
                let taken = self.alarms.take(number, by, now);
                assert_eq!(
                    taken.is_ok(),
                    owner.is_none_or(|owner| owner == *by),
                    "accepting an alarm must fail if and only if another person owns it"
                );
                if taken.is_ok() {
                    self.unseen.remove(&number);
                    self.owners.insert(number, by);
                }
            }
            Event::Passed { alarm, by } => {
                let Some(number) = number(&self.alarms, alarm) else { return };
                self.alarms.pass(number, by, now).ok();
            }
            Event::Duty { who, is_on } => {
                self.on_duty.retain(|name| name != who);
                if *is_on {
                    self.on_duty.push((*who).to_owned());
                } else {
                    self.alarms.release(who, |_| false, now);
                }
            }
            Event::Silenced => {
                assert!(self.alarms.silence(Duration::from_secs(3_600), now.mono) <= LONGEST_SILENCE);
            }
            Event::Dismissed { patient: n } => {
                self.alarms.dismiss(&patient(n), now);
            }
            Event::Restart { seconds } => self.restart(*seconds),
        }
    }

    /// Simulates a restart: serialises the alarms, lets time pass and restores them.
    fn restart(&mut self, seconds: u16) {
        let kept: Vec<String> =
            self.alarms.iter().map(|alarm| serde_json::to_string(alarm).unwrap()).collect();
        self.wait(seconds);
        let before: Vec<(u64, State, EscalationStage)> =
            self.alarms.iter().map(|alarm| (alarm.number, alarm.state(), self.standing(alarm))).collect();
        let kept = kept.iter().map(|alarm| serde_json::from_str(alarm).unwrap()).collect();
        // The monotonic clock starts again after a restart.
        self.now.mono = Monotonic(5);
        self.alarms = Alarms::resumed(kept, self.alarms.last, self.now);
        let after = self.alarms.iter().map(|alarm| (alarm.number, alarm.state(), self.standing(alarm)));
        assert!(after.eq(before), "the restart changed an alarm's owner or timers");
    }

    /// Asserts the invariants that must hold after every event.
    fn check(&mut self) {
        let all = STAFF.map(str::to_owned);
        self.alarms.tick(|_| self.on_duty.as_slice(), &all, &EscalationTimes::default(), self.now);
        for alarm in self.alarms.iter().filter(|alarm| alarm.priority == Priority::High) {
            if alarm.call.owner().is_none() && alarm.condition.is_of_body() {
                self.unseen.insert(alarm.number);
            }
            match self.standing(alarm) {
                EscalationStage::Taken { by } => {
                    assert_eq!(self.owners.get(&alarm.number), Some(&&*by), "the alarm has the wrong owner");
                }
                EscalationStage::Asked { who } => {
                    assert!(self.on_duty.contains(&who), "{who} was called while off duty");
                }
                EscalationStage::Everybody {} | EscalationStage::Unanswered {} => {}
            }
            assert_eq!(
                alarm.told.as_ref(),
                Some(&self.standing(alarm)),
                "the alarm's current escalation stage was not published"
            );
        }
        let active: BTreeSet<u64> = self.alarms.iter().map(|alarm| alarm.number).collect();
        assert!(self.unseen.is_subset(&active), "an unaccepted alarm was lost: {:?}", self.unseen);
        let ended = self
            .alarms
            .take_changes()
            .into_iter()
            .filter(|change| matches!(change.step, Some(Step::Ended {})));
        for Change { alarm, .. } in ended {
            assert!(!active.contains(&alarm.number) && alarm.gone.is_some());
        }
    }
}

#[test]
fn urgent_alarms_are_never_lost_or_left_unescalated() {
    let traces = std::env::var("VITALWARD_TRACES").ok().and_then(|traces| traces.parse().ok());
    let config = Config { failure_persistence: None, ..Config::with_cases(traces.unwrap_or(TRACES)) };
    proptest!(config, |(events in vec(event(), 1..40))| {
        let mut world = World::new();
        for event in &events {
            world.apply(event);
            world.check();
        }
    });
}
