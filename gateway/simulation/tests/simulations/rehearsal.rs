//! Compares the alarm-limit preview, which replays stored samples, with the alarms that were really raised.

use std::time::Duration;

use gateway::ward::alarms::{Condition, Priority, Range, Sign, State};
use gateway_model::{
    actor::Actor,
    view::{AlarmView, BacktestView},
};
use protocol::{time::UnixMillis, vitals::KnownQuantity};
use simulation::Sim;

const WEARABLE: usize = 1;

/// The patient's vital signs in phases: (duration in seconds, heart rate, oxygen saturation).
const COURSE: [(usize, i32, i32); 9] = [
    (20, 70, 97),
    (70, 135, 97),
    (90, 70, 97),
    (20, 170, 97),
    (70, 135, 87),
    (20, 70, 83),
    (30, 72, 97),
    (5, 135, 97),
    (70, 70, 89),
];

/// Returns a ward that has played `COURSE`, with each alarm accepted immediately.
fn ward() -> Sim {
    let mut sim = Sim::ward(1, 1, 1);
    for (seconds, rate, oxygen) in COURSE {
        for _ in 0..seconds {
            let signs = [(KnownQuantity::HEART_RATE, rate), (KnownQuantity::SPO2, oxygen)];
            sim.feel(WEARABLE, signs.map(|(sign, value)| sign.measured(value, 0)).into());
            sim.run_for(Duration::from_secs(1));
            sim.node.ask(async |ward| {
                let open = ward.monitoring().alarms().into_iter().filter(|alarm| alarm.state == State::On);
                for AlarmView { alarm, .. } in open {
                    ward.monitoring().take_alarm(alarm, &Actor::program("a test"), None).await.unwrap();
                }
            });
        }
    }
    sim
}

fn preview_limits(sim: &mut Sim, own: &[(Sign, &str)]) -> BacktestView {
    let own = own.iter().map(|(sign, range)| (*sign, Some(range.parse::<Range>().unwrap()))).collect();
    let last = sim.node.look(|view| view.last_vitals(&"P001".parse().unwrap(), 1));
    let since = UnixMillis(last[0].received.0.saturating_sub(3_600_000));
    sim.node
        .ask(async |ward| ward.monitoring().rehearse(Vec::new(), since, None, &own).await.unwrap().remove(0))
}

#[test]
fn limit_preview_reproduces_the_real_alarms() {
    let mut sim = ward();
    let all = preview_limits(&mut sim, &[(Sign::HeartRate, "off"), (Sign::SpO2, "off")]);
    let is_by_limits = |condition| matches!(condition, Condition::TooLow(_) | Condition::TooHigh(_));
    let journal = sim.node.ask(async |ward| ward.monitoring().past_alarms(None, 100).await.unwrap());
    let mut there: Vec<_> = journal.iter().filter(|alarm| is_by_limits(alarm.condition)).collect();
    there.sort_by_key(|alarm| (std::cmp::Reverse(alarm.priority), std::cmp::Reverse(alarm.since.clone())));
    let expected_alarm =
        |condition, priority, since: &str, worst: Option<f64>| (condition, priority, since.to_owned(), worst);
    let there: Vec<_> = there
        .iter()
        .map(|alarm| expected_alarm(alarm.condition, alarm.priority, &alarm.since, alarm.worst))
        .collect();
    let found: Vec<_> = all
        .missed
        .iter()
        .map(|spell| expected_alarm(spell.condition, spell.priority, &spell.since, spell.worst))
        .collect();
    assert_eq!(found, there);
    let urgent = there.iter().filter(|(_, priority, ..)| *priority == Priority::High).count();
    assert_eq!((there.len(), urgent), (4, 2), "{there:?}");
    let seconds: usize = COURSE.iter().map(|(seconds, ..)| seconds).sum();
    assert_eq!(all.measured_ms / 1_000, seconds as u64 - 1);
}

#[test]
fn limit_preview_reports_alarms_that_wider_limits_miss() {
    let mut sim = ward();
    let same = preview_limits(&mut sim, &[]);
    assert!(same.alarms.iter().all(|count| count.before == count.after && count.missed == 0), "{same:?}");
    assert!(same.missed.is_empty() && same.later.is_empty());
    let wider = preview_limits(&mut sim, &[(Sign::HeartRate, "50..140"), (Sign::SpO2, "88..100")]);
    let missed: Vec<_> = wider.missed.iter().map(|spell| (spell.condition, spell.priority)).collect();
    let fast = Condition::TooHigh(Sign::HeartRate);
    let low = Condition::TooLow(Sign::SpO2);
    // The wider limits raise no high-priority alarm: a saturation of 83 % is too close to the limit of 88 %, and a
    // heart rate of 170 is not more than 30 above the limit of 140.
    assert_eq!(
        missed,
        [(low, Priority::High), (fast, Priority::High), (low, Priority::Medium), (fast, Priority::Medium)]
    );
}
