//! A simulated wearable connected to the gateway's alarm rules, with standard limits and a live link.

use std::error::Error;

use alarms::{Alarms, Change, Condition, Limits, Priority, ReceivedSample, SignEvaluator, Step};
use protocol::{
    cadence::Settings,
    id::{BootId, DeviceId, PatientId, Seq},
    reading::Reason,
    rhythm::Rhythm,
    time::{Monotonic, Now, UnixMillis},
    vitals::{Sample, SampleTime},
};
use serde::Serialize;
use wearable::{act::Body, patient::Patient, recording::Recording, sampling::Wearer, scenario::Scenario};
use wearable_core::sensing::quantities;

/// One alarm, from its start or recurrence until its condition ends. Times are seconds into the record.
#[derive(Debug, Clone, Serialize)]
pub(super) struct RaisedAlarm {
    #[serde(skip)]
    pub(super) number: u64,
    pub(super) condition: Condition,
    pub(super) began_s: f64,
    pub(super) medium_s: Option<f64>,
    pub(super) high_s: Option<f64>,
    pub(super) ended_s: Option<f64>,
}

impl RaisedAlarm {
    /// Returns the time at which the alarm first reached at least `priority`.
    pub(super) const fn reached(&self, priority: Priority) -> Option<f64> {
        match priority {
            Priority::Low => Some(self.began_s),
            Priority::Medium => self.medium_s,
            Priority::High => self.high_s,
        }
    }

    pub(super) fn outlasts(&self, time: f64) -> bool {
        self.ended_s.is_none_or(|ended| ended > time)
    }
}

/// The alarms and rhythm findings produced while playing a case.
#[derive(Debug, Default)]
pub(super) struct Log {
    pub(super) alarms: Vec<RaisedAlarm>,
    /// The device's rhythm finding at the end of each second.
    pub(super) findings: Vec<Result<Rhythm, Reason>>,
}

/// Plays recordings through the wearable and the alarm rules. Each change to the patient in `acts` applies at the start
/// of its second.
pub(super) fn play(
    recordings: Vec<Recording>,
    acts: &[(u32, Body)],
    seconds: u32,
) -> Result<Log, Box<dyn Error>> {
    let mut scenario = Scenario::default();
    scenario.recordings = recordings;
    let mut wearer = Wearer::new(Patient::new(None, scenario, None)?)?;
    let (patient, device) = (&"P001".parse::<PatientId>()?, DeviceId::from_random([0; 16]));
    let (mut alarms, mut watch) = (Alarms::default(), SignEvaluator::new(Limits::default()));
    let limit = Settings::LIVE.cadence().age_limit();
    let (mut log, mut felt) = (Log::default(), None);
    for second in 1..=seconds {
        acts.iter().filter(|(at, _)| at + 1 == second).for_each(|(_, act)| wearer.act(*act));
        let millis = u64::from(second) * 1_000;
        let now = Now { wall: UnixMillis(millis), mono: Monotonic(millis) };
        let sample = &Sample {
            seq: Seq(second.into()),
            boot: BootId(1),
            taken: SampleTime { since_boot_ms: millis, wall: Some(now.wall) },
            simulated: true,
            quantities: quantities(&wearer.next_second().1.sensed.second),
        };
        felt = alarms
            .hear(&mut watch, &ReceivedSample { patient, device, sample, taken: Some(now.wall), limit }, now)
            .or(felt);
        alarms.advance(patient, &mut watch, now);
        if !watch.is_in_arrest(now.mono) {
            let condition = Condition::HeartbeatUnconfirmed;
            let found = watch.unconfirmed_heartbeat(alarms.get(Some(patient), condition), now.mono);
            alarms.find(Some(patient), condition, found, now);
        }
        alarms.judge_again(patient, Some(&watch), felt, now);
        log.findings.push(Rhythm::of(&sample.quantities).unwrap_or(Err(Reason::NO_SIGNAL)));
        alarms.take_changes().iter().for_each(|change| log.record_change(change, second.into()));
        // Accept latched alarms immediately, so that a recurrence counts as a new alarm with its own priority.
        let latched: Vec<u64> =
            alarms.iter().filter(|alarm| alarm.gone.is_some()).map(|alarm| alarm.number).collect();
        for number in latched {
            alarms.take(number, "evaluation", now)?;
        }
    }
    Ok(log)
}

impl Log {
    fn record_change(&mut self, Change { alarm, step }: &Change, time: f64) {
        let (number, condition) = (alarm.number, alarm.condition);
        let is_open = |raised: &RaisedAlarm| raised.number == number && raised.ended_s.is_none();
        if matches!(step, Some(Step::Began {} | Step::Again {} | Step::Worse {}))
            && !self.alarms.iter().any(is_open)
        {
            self.alarms.push(RaisedAlarm {
                number,
                condition,
                began_s: time,
                medium_s: None,
                high_s: None,
                ended_s: None,
            });
        }
        let Some(raised) = self.alarms.iter_mut().find(|raised| is_open(raised)) else { return };
        for (since, is_so) in [
            (&mut raised.medium_s, alarm.priority >= Priority::Medium),
            (&mut raised.high_s, alarm.priority == Priority::High),
            (&mut raised.ended_s, alarm.gone.is_some() || *step == Some(Step::Ended {})),
        ] {
            *since = since.or_else(|| is_so.then_some(time));
        }
    }

    /// The cardiac alarms that reached a priority, each with the time at which it did.
    pub(super) fn cardiac(&self, priority: Priority) -> impl Iterator<Item = (&RaisedAlarm, f64)> {
        let cardiac = self.alarms.iter().filter(|raised| raised.condition.is_cardiac());
        cardiac.filter_map(move |raised| Some((raised, raised.reached(priority)?)))
    }
}
