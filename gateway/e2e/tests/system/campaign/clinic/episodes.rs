//! Gives each patient repeated cardiac arrests during the faults, and answers the alarms as a nurse.
//!
//! An arrest starts only after the previous alarm has closed, so that each one needs an alarm of its own.

use std::time::Duration;

use serde_json::Value;

use super::{BEDS, Clinic, Program, Target};

/// The simulator's command, the rhythm's code in a sample, and the alarm's condition.
const ARRESTS: [[&str; 3]; 2] = [["vf", "10", "ventricular_fibrillation"], ["stop", "9", "no_heartbeat"]];
/// How long an alarm may take to appear after the ward has recovered.
const ALARM_TIMEOUT: Duration = Duration::from_secs(20);
pub(super) const NURSE: &str = "Nurse";

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    /// The patient is in arrest, but the wearable has not stored a finding yet.
    #[default]
    Arrest,
    /// The sample with this index has the finding.
    Measured(usize),
    /// The alarm was checked, and has yet to close.
    Recovering,
}

#[derive(Default)]
pub(super) struct Heart {
    phase: Phase,
    arrests: usize,
    /// Whether the running simulator is playing an arrest.
    is_stopped: bool,
    command: Option<Program>,
}

impl Heart {
    /// Follows a wearable's output. `samples` counts the samples that it stored before this line.
    pub(super) fn record_event(&mut self, line: &Value, samples: usize) {
        let rhythm = line["values"].as_array().and_then(|values| values.last()?.as_str());
        if line["event"] == "started" || line["what"] == "heart beat" {
            self.is_stopped = false;
        } else if line["event"] == "did" {
            self.is_stopped = true;
        } else if self.phase == Phase::Arrest && rhythm == Some(self.arrest()[1]) {
            self.phase = Phase::Measured(samples);
        }
    }

    const fn arrest(&self) -> [&'static str; 3] {
        ARRESTS[self.arrests % ARRESTS.len()]
    }
}

impl Clinic {
    /// Starts or ends each arrest. The command runs in the background, because a fault may have frozen the wearable.
    pub(super) fn control_hearts(&mut self) {
        for (bed, heart) in self.hearts.iter_mut().enumerate() {
            let (who, is_due) = (Target::Wearable(bed), heart.phase == Phase::Arrest);
            if heart.command.is_some() {
                heart.command.take_if(|command| command.drain(Duration::ZERO).is_none());
            } else if heart.is_stopped != is_due && self.clients.contains_key(&who) {
                let action = if is_due { heart.arrest()[0] } else { "beat" };
                let line = ["ctl", "--name", &who.to_string(), "heart", action];
                heart.command = Some(self.home.start("wearable", &line));
            }
        }
    }

    /// Records whether each delivered arrest is calling staff, then accepts its alarm. The gateway must be healthy.
    pub(super) fn answer_alarms(&mut self) {
        for bed in 0..BEDS {
            match self.hearts[bed].phase {
                Phase::Measured(at) if self.account.wearables[bed].has_delivered(at) => {
                    self.check_alarm(bed, at);
                }
                Phase::Recovering => {}
                _ => continue,
            }
            let open = self.arrest_alarms(bed);
            for alarm in open.iter().filter(|alarm| alarm["owner"].is_null()) {
                // This fails harmlessly if accepting a related alarm has closed this one.
                self.ward.cli(&["alarm", "accept", &alarm["alarm"].to_string(), "--as", NURSE]);
            }
            let heart = &mut self.hearts[bed];
            if open.is_empty() && !heart.is_stopped {
                (heart.phase, heart.arrests) = (Phase::Arrest, heart.arrests + 1);
            }
        }
    }

    fn check_alarm(&mut self, bed: usize, at: usize) {
        let condition = self.hearts[bed].arrest()[2];
        let is_offered = |clinic: &Self| {
            let calls = |alarm: &Value| alarm["owner"].is_null() && !alarm["call"].is_null();
            clinic.arrest_alarms(bed).iter().any(|alarm| alarm["condition"] == condition && calls(alarm))
        };
        if !is_offered(self) && !self.account.wearables[bed].samples[at].may_be_lost() {
            self.collect_output(ALARM_TIMEOUT, is_offered);
        }
        let offered = is_offered(self);
        self.write_log("campaign", &format!("{condition} of {} offered: {offered}", Target::Patient(bed)));
        self.account.wearables[bed].episodes.push(at);
        self.record.offered[bed].extend(offered.then_some(at));
        self.hearts[bed].phase = Phase::Recovering;
    }

    fn arrest_alarms(&self, bed: usize) -> Vec<Value> {
        let mut alarms: Vec<Value> =
            serde_json::from_value(self.ask(&["alarms", "--json"]).remove(0)).unwrap();
        alarms.retain(|alarm| {
            alarm["patient"] == *Target::Patient(bed).to_string()
                && ARRESTS.iter().any(|[.., condition]| alarm["condition"] == *condition)
        });
        alarms
    }
}
