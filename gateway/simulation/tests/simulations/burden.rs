//! Alarm burden (alarm fatigue): how often ordinary recordings cause a call to staff, and how many alarms unstable
//! links raise. `--nocapture` prints the figures.
#![allow(clippy::print_stderr, reason = "the tests print figures")]

use std::{collections::BTreeMap, time::Duration};

use evaluate::{
    play::play,
    record::{self, Collection},
};
use gateway_model::actor::Actor;
use protocol::vitals::KnownQuantity;
use simulation::Sim;
use wearable_core::{
    dsp::Reason,
    sensing::{self, Second},
};

const COMPUTER: usize = 0;
const WEARABLE: usize = 1;
const SECOND: Duration = Duration::from_secs(1);

/// Whether the record's expert labels show three consecutive ventricular beats in the 20 s before `time`.
fn has_labelled_vt(labels: &str, time: f64) -> bool {
    let beats = labels.lines().skip(1).filter_map(|line| line.split_once(',')?.1.split_once(','));
    let recent = beats.filter(|(at, _)| (time - 20.0..time).contains(&at.parse().unwrap()));
    recent.map(|(_, symbol)| symbol).collect::<String>().contains("VVV")
}

/// Counts all calls to staff except those for labelled VT, giving an upper bound on false calls. Staff accept each
/// alarm immediately.
#[test]
fn ordinary_recordings_call_no_more_often_than_in_the_last_release() {
    const RELEASED: usize = 2;
    let Some(root) = prerequisites::recordings("") else { return };
    let (found, _) = record::find(&root).unwrap();
    let (mut calls, mut seconds) = (BTreeMap::<String, usize>::new(), 0);
    // Skip the collections with induced hypoxia or exercise.
    for found in found.iter().filter(|found| {
        !matches!(found.collection, Collection::Camera | Collection::Clips | Collection::Running)
    }) {
        let labels =
            std::fs::read_to_string(root.join(format!("{}.beats.csv", found.name))).unwrap_or_default();
        let mut true_calls = Vec::new();
        let mut sim = Sim::ward(1, 1, 1);
        for moment in play(&found.read().unwrap()).unwrap().moments {
            let none = Reason::NoSignal;
            let second = Second {
                readings: moment.readings,
                body: Err(none),
                mcu: Err(none),
                imu: Err(none),
                acceleration: Err(none),
                raw_pulse: Err(none),
            };
            sim.feel(WEARABLE, sensing::quantities(&second));
            sim.run_for(SECOND);
            seconds += 1;
            sim.node.ask(async |ward| {
                for alarm in ward
                    .monitoring()
                    .alarms()
                    .iter()
                    .filter(|alarm| alarm.call.is_some() && alarm.owner.is_none())
                {
                    if alarm.condition.to_string() == "ventricular_tachycardia"
                        && has_labelled_vt(&labels, moment.now)
                    {
                        true_calls.push(moment.now);
                    } else {
                        *calls.entry(format!("{} {}", found.name, alarm.condition)).or_default() += 1;
                    }
                    ward.monitoring().take_alarm(alarm.alarm, &Actor::program("a test"), None).await.unwrap();
                }
            });
        }
        let is_called = |onset: &f64| true_calls.iter().any(|at| (*onset..onset + 15.0).contains(at));
        assert!(
            found.name != "mitdb/m223" || [578.0, 1044.0].iter().all(is_called),
            "both slow VTs must call staff: {true_calls:?}"
        );
    }
    let total: usize = calls.values().sum();
    println!("{total} calls in {seconds} s, {} per patient-day: {calls:#?}", total * 86_400 / seconds);
    assert!((1..=RELEASED).contains(&total));
}

/// The connections of a patient client and a wearable fail once a minute for 15 minutes.
#[test]
fn unstable_links_raise_a_tenth_of_the_last_releases_alarms() {
    const RELEASED: [usize; 5] = [30; 5];
    // Outage lengths in seconds. `None` silently drops the traffic instead, leaving a half-open connection.
    let raised = [Some(5), Some(8), Some(15), Some(30), None].map(|outage| {
        let mut sim = Sim::ward(1, 1, 1);
        for second in 30..16 * 60 {
            for client in [COMPUTER, WEARABLE] {
                match (second % 60, outage) {
                    (0, None) => sim.swallow(client),
                    (0, Some(_)) => sim.switch_off(client),
                    (now, Some(end)) if now == end && second > 60 => sim.come_back(client),
                    _ => {}
                }
            }
            sim.feel(WEARABLE, vec![KnownQuantity::HEART_RATE.measured(70, 0)]);
            sim.run_for(SECOND);
        }
        let alarms = sim.node.ask(async |ward| ward.monitoring().past_alarms(None, 1_000).await.unwrap());
        assert!(alarms.iter().all(|alarm| alarm.call.is_none()), "{alarms:?}");
        alarms.len()
    });
    println!("alarms raised: {raised:?}");
    assert!(raised.iter().zip(RELEASED).all(|(now, before)| now * 10 <= before));
}
