//! How each patient is monitored: which signs are expected, the last spot readings, the plan, and the standby periods. It is stored, so that
//! a restart neither forgets a missing sign nor mistakes a silent cuff for a lost monitor.

use std::collections::BTreeMap;

use alarms::{
    Alarm, Alarms, Condition, Coverage, EscalationTimes, Finding, Limits, Reminders, Sign, SignEvaluator,
};
use gateway_model::{
    news2::Total,
    person::Person,
    view::{MonitoringView, OwnLimit},
};
use gateway_store::alarms::Episode;
use protocol::{
    id::{DeviceId, PatientId},
    time::{Now, UnixMillis},
};
use serde::{Deserialize, Serialize};

use super::{
    Monitor, help::Answered, plan::Progress, saved_chart::SavedChart, spot::Spots, unreadable::Unreadable,
    weight::Weights,
};
use crate::state::context::Context;

/// The alarm conditions which mean that the ECG cannot be analysed.
pub(super) const ECG_LOST: [Condition; 2] = [Condition::CannotAnalyse, Condition::HeartbeatUnconfirmed];

/// Number of past standby periods retained for evaluating a backlog.
const STANDBYS: usize = 16;
/// Maximum number of patients whose monitoring state is written per transaction.
const AT_ONCE: usize = 500;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Monitoring {
    pub(crate) coverage: Coverage,
    pub(crate) spots: Spots,
    pub(crate) progress: Progress,
    pub(super) weights: Weights,
    /// The newest first.
    pub(super) unreadable: Vec<Unreadable>,
    pub(super) chart: SavedChart,
    /// The end of each standby, by its start.
    standbys: BTreeMap<u64, UnixMillis>,
    /// The previous alarm limits, if they changed during a standby. Spot readings are re-evaluated when the standby
    /// ends.
    pub(super) rated_by: Option<Limits>,
}

impl Monitoring {
    pub(super) fn standby_start(&self) -> Option<UnixMillis> {
        self.standbys.last_key_value().map(|(start, _)| UnixMillis(*start))
    }

    /// Records that a standby starts, changes or ends now.
    pub(super) fn set_standby(&mut self, until: Option<UnixMillis>, now: UnixMillis) {
        self.standbys.values_mut().for_each(|end| *end = now.min(*end));
        self.standbys.extend(until.map(|until| (now.0, until)));
        if self.standbys.len() > STANDBYS {
            self.standbys.pop_first();
        }
        self.coverage.reset();
    }
}

/// The stored alarms and settings that the monitor restores at start-up.
pub(crate) struct StoredAlarms {
    pub(crate) alarms: Vec<Alarm>,
    /// The highest alarm number.
    pub(crate) last: u64,
    pub(crate) times: EscalationTimes,
    pub(crate) reminders: Reminders,
    pub(crate) default_limits: Vec<Limits>,
    pub(crate) monitoring: BTreeMap<PatientId, Monitoring>,
    pub(crate) departed: Vec<Person>,
    /// The ward's most recent alarms. `of_spots` has those of patients with spot readings.
    pub(crate) recent: Vec<Episode>,
    pub(crate) of_spots: Vec<Episode>,
}

impl Monitor {
    pub(crate) fn restore(&mut self, cx: Context<'_>, loaded: StoredAlarms, now: Now) {
        let StoredAlarms {
            alarms,
            last,
            times,
            reminders,
            default_limits,
            monitoring,
            departed,
            recent,
            of_spots,
        } = loaded;
        self.default_limits = default_limits;
        (self.times, self.reminders, self.monitoring) = (times, reminders, monitoring.into_iter().collect());

        self.departed = departed.into_iter().map(|person| (person.patient.clone(), person)).collect();
        let open = alarms.iter().map(|alarm| Episode { alarm: alarm.clone(), ended: None });
        let stored: Vec<Episode> = open.chain(of_spots).collect();
        let mut resumed = Alarms::resumed(alarms, last, now);
        for episode in recent.into_iter().rev().filter(|episode| episode.ended.is_some()) {
            // The patient client repeats a call for help until it learns that staff have accepted it.
            if episode.alarm.condition == Condition::Help {
                self.last
                    .answered
                    .extend(episode.alarm.patient.clone().zip(Answered::of(&episode.alarm, now)));
            }
            resumed.remember(episode.alarm, now);
        }
        for alarm in resumed.iter().filter(|alarm| alarm.is_ongoing() && !alarm.is_of_single_reading()) {
            let Some(patient) = &alarm.patient else { continue };
            // Physiological alarms stay active until the devices reconnect.
            if alarm.condition.is_of_body() {
                self.last.felt.insert(patient.clone(), now.mono);
            }
            match alarm.condition {
                Condition::Help => {
                    self.last.called.insert(patient.clone(), alarm.began);
                    let taken = Answered::of(alarm, now);
                    self.last.answered.extend(taken.map(|taken| (patient.clone(), taken)));
                }
                Condition::Score => {
                    self.charts.entry(patient.clone()).or_default().floor = Total::of_alarm(alarm.value);
                }
                condition if condition.is_of_body() => {
                    let limits = cx.directory.limits(patient);
                    let Self { watches, monitoring, .. } = self;
                    let watch = watches.entry(patient.clone()).or_insert_with(|| SignEvaluator::new(limits));
                    watch.restore(alarm, now.mono);
                    if monitoring.get(patient).is_some_and(|known| known.coverage.expects_analysis()) {
                        watch.confirm_asystole();
                    }
                }
                _ => {}
            }
        }
        for (patient, chart) in &mut self.charts {
            if let Some(known) = self.monitoring.get(patient) {
                chart.resume(&known.chart, cx.directory.scale(patient), now);
            }
        }
        self.alarms = resumed;
        for patient in Vec::from_iter(self.monitoring.keys().cloned()) {
            self.resume_contact(&patient, now.mono);
        }
        if !cx.sessions.is_inactive() {
            self.resume_spots(cx, &stored, now);
        }
    }

    pub(crate) fn stored_state(&self, patient: &PatientId) -> Option<Monitoring> {
        self.monitoring.get(patient).cloned()
    }

    /// Takes one transaction's worth of changed monitoring states.
    pub(crate) fn take_unsaved(&mut self) -> Vec<(Option<Monitoring>, PatientId)> {
        let patients = std::iter::from_fn(|| self.unsaved.pop_first()).take(AT_ONCE);
        patients.map(|patient| (self.monitoring.get(&patient).cloned(), patient)).collect()
    }

    pub(crate) fn mark_unsaved(&mut self, patients: Vec<PatientId>) {
        self.unsaved.extend(patients);
    }

    pub(crate) fn take_unsaved_spot(&mut self, device: DeviceId) -> bool {
        self.unsaved_spots.remove(&device)
    }

    pub(crate) fn mark_unsaved_spot(&mut self, device: DeviceId) {
        self.unsaved_spots.insert(device);
    }

    /// Returns a patient's monitoring state for modification, and marks it as unsaved.
    pub(super) fn change_monitoring(&mut self, patient: &PatientId) -> &mut Monitoring {
        self.unsaved.insert(patient.clone());
        self.monitoring.entry(patient.clone()).or_default()
    }

    pub(crate) fn monitoring_view(
        &self,
        cx: Context<'_>,
        Person { patient, limits, .. }: &Person,
        now: Now,
    ) -> MonitoringView {
        let own = |sign| {
            let (range, risk) =
                (limits.rule(sign).map(|rule| rule.range).unwrap_or_default(), limits.risk(sign));
            let is_default =
                self.default_limits.last().is_some_and(|ward| ward.own.get(&sign) == limits.own.get(&sign));
            (limits.own.contains_key(&sign) && !is_default || risk.is_some()).then_some(OwnLimit {
                sign,
                range,
                risk,
            })
        };
        let known = self.monitoring.get(patient);
        MonitoringView {
            spot: self.spot_views(cx, patient, now),
            limits: [Sign::HeartRate, Sign::SpO2, Sign::Respiration, Sign::Temperature]
                .into_iter()
                .filter_map(|sign| Some((sign, limits.rule(sign)?.range)))
                .collect(),
            own_limits: Sign::ALL.into_iter().filter_map(own).collect(),
            not_monitored: known.into_iter().flat_map(|known| known.coverage.not_monitored()).collect(),
            adult_limits: (limits.own.is_empty() || self.default_limits.contains(limits))
                && cx.directory.is_child(patient, now),
            observed_without_score: self.has_chart(patient) && cx.directory.is_child(patient, now),
            alarm_delay_ms: self.alarm_delay_ms(cx, patient),
            planned: self.planned(patient, now.wall),
            weight: known.and_then(|known| known.weight_view(now.wall)).map(Box::new),
        }
    }

    /// Whether a sample was taken during a standby, when the device may have been on a table.
    pub(super) fn was_on_standby(
        &self,
        cx: Context<'_>,
        patient: &PatientId,
        taken: UnixMillis,
        now: UnixMillis,
    ) -> bool {
        let periods = || self.monitoring.get(patient).into_iter().flat_map(|known| &known.standbys);
        let is_now = cx.directory.is_on_standby(patient, now);
        // Count only finished standby periods by their times, so that a wrong clock cannot start a standby.
        periods().any(|(start, end)| *end <= now && (*start..end.0).contains(&taken.0))
            || is_now && periods().next_back().is_none_or(|(start, _)| taken.0 >= *start || now.0 < *start)
    }

    pub(super) fn is_spot_device(&self, patient: &PatientId, device: DeviceId) -> bool {
        self.monitoring.get(patient).is_some_and(|known| known.spots.is_spot_device(device))
    }

    /// Adds findings for vital signs that are no longer measured. `is_paused` means that a data outage or a cardiac
    /// arrest already explains the missing values.
    pub(super) fn check_signs(
        &mut self,
        patient: &PatientId,
        is_paused: bool,
        now: Now,
        found: &mut Vec<(Condition, Option<Finding>)>,
    ) {
        let Self { watches, monitoring, unsaved, alarms, times, .. } = self;
        let Some((watch, Monitoring { coverage, .. })) =
            watches.get(patient).zip(monitoring.get_mut(patient))
        else {
            return;
        };
        if coverage.update_expected(watch, now.mono) {
            unsaved.insert(patient.clone());
        }
        if is_paused {
            return coverage.pause();
        }
        let has_alarms = alarms.concern(patient);
        for condition in Sign::ALL.map(Condition::SignLost).into_iter().chain(ECG_LOST) {
            let open = has_alarms.then(|| alarms.get(Some(patient), condition)).flatten();
            let open_for =
                open.filter(|alarm| alarm.is_ongoing()).map(|alarm| alarm.onset().elapsed(now.mono));
            let lost = match condition {
                Condition::SignLost(sign) => coverage.sign(sign, watch, open_for, times, now.mono),
                Condition::CannotAnalyse => coverage.analysis(watch, open_for, times, now.mono),
                _ => watch.unconfirmed_heartbeat(open, now.mono).filter(|_| coverage.expects_analysis()),
            };
            if open.is_some() || lost.is_some() {
                found.push((condition, lost));
            }
        }
    }
}
