//! How each patient is monitored: which signs are expected, the last spot readings, and the standby periods. It is stored, so that
//! a restart neither forgets a missing sign nor mistakes a silent cuff for a lost monitor.

use std::collections::BTreeMap;

use alarms::{Condition, Coverage, Finding, Limits, Sign};
use gateway_model::{
    person::Person,
    view::{MonitoringView, OwnLimit},
};
use gateway_store::StoreError;
use protocol::{
    id::{DeviceId, PatientId},
    time::{Now, UnixMillis},
};
use serde::{Deserialize, Serialize};

use super::{Watching, spot::Spots};
use crate::{State, Ward};

/// Standby periods that are remembered for evaluating a backlog.
const STANDBYS: usize = 16;
/// Patients whose changes are written in one transaction.
const AT_ONCE: usize = 500;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Monitoring {
    pub(crate) coverage: Coverage,
    pub(crate) spots: Spots,
    /// The end of each standby, by its start.
    standbys: BTreeMap<u64, UnixMillis>,
    /// The limits that last rated the spot readings, if they changed during a standby.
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

impl Watching {
    /// A patient's monitoring state, marked for writing.
    pub(super) fn change_monitoring(&mut self, patient: &PatientId) -> &mut Monitoring {
        self.unsaved.insert(patient.clone());
        self.monitoring.entry(patient.clone()).or_default()
    }
}

impl State {
    pub(crate) fn monitoring_view(
        &self,
        Person { patient, limits, .. }: &Person,
        now: Now,
    ) -> MonitoringView {
        let own = |sign| {
            let (range, risk) =
                (limits.rule(sign).map(|rule| rule.range).unwrap_or_default(), limits.risk(sign));
            (limits.own.contains_key(&sign) || risk.is_some()).then_some(OwnLimit { sign, range, risk })
        };
        let known = self.watching.monitoring.get(patient);
        MonitoringView {
            spot: self.spot_views(patient, now),
            own_limits: Sign::ALL.into_iter().filter_map(own).collect(),
            not_monitored: known.into_iter().flat_map(|known| known.coverage.stopped()).collect(),
            adult_limits: limits.own.is_empty() && self.is_child(patient, now),
            alarm_delay_ms: self.alarm_delay_ms(patient),
        }
    }

    /// Whether a sample was taken during a standby, when the device may have been on a table.
    pub(super) fn was_on_standby(&self, patient: &PatientId, taken: UnixMillis, now: UnixMillis) -> bool {
        let periods = || self.watching.monitoring.get(patient).into_iter().flat_map(|known| &known.standbys);
        let is_now = self.people.get(patient).is_some_and(|person| person.on_standby(now).is_some());
        // Only a period that is over counts by itself, so a wrong clock cannot start a standby.
        periods().any(|(start, end)| *end <= now && (*start..end.0).contains(&taken.0))
            || is_now && periods().next_back().is_none_or(|(start, _)| taken.0 >= *start || now.0 < *start)
    }

    pub(super) fn is_spot_device(&self, patient: &PatientId, device: DeviceId) -> bool {
        self.watching.monitoring.get(patient).is_some_and(|known| known.spots.is_spot_device(device))
    }

    /// Adds the findings about lost signs. `is_paused`: no data or a cardiac arrest explains why values are missing.
    pub(super) fn look_at_signs(
        &mut self,
        patient: &PatientId,
        is_paused: bool,
        now: Now,
        found: &mut Vec<(Condition, Option<Finding>)>,
    ) {
        let Watching { watches, monitoring, unsaved, alarms, times, .. } = &mut self.watching;
        let Some((watch, Monitoring { coverage, .. })) =
            watches.get(patient).zip(monitoring.get_mut(patient))
        else {
            return;
        };
        if coverage.learn(watch, now.mono) {
            unsaved.insert(patient.clone());
        }
        if is_paused {
            return coverage.pause();
        }
        let has_alarms = alarms.concern(patient);
        for condition in Sign::ALL.map(Condition::SignLost).into_iter().chain([Condition::CannotAnalyse]) {
            let open = has_alarms.then(|| alarms.get(Some(patient), condition)).flatten();
            let open_for =
                open.filter(|alarm| alarm.is_ongoing()).map(|alarm| alarm.onset().elapsed(now.mono));
            let lost = match condition {
                Condition::SignLost(sign) => coverage.sign(sign, watch, open_for, times, now.mono),
                _ => coverage.analysis(watch, open_for, times, now.mono),
            };
            if open.is_some() || lost.is_some() {
                found.push((condition, lost));
            }
        }
    }
}

impl Ward {
    /// Writes the monitoring states that have changed. After a failure the next call tries again.
    pub(crate) async fn save_monitoring(&self) -> Result<(), StoreError> {
        let (patients, rows): (Vec<_>, Vec<_>) = {
            let Watching { unsaved, monitoring, .. } = &mut self.state().watching;
            let patients = std::iter::from_fn(|| unsaved.pop_first()).take(AT_ONCE);
            patients.map(|patient| (patient.clone(), (monitoring.get(&patient).cloned(), patient))).unzip()
        };
        if rows.is_empty() {
            return Ok(());
        }
        let written = self.store.write(move |ledger| {
            rows.iter()
                .try_for_each(|(monitoring, patient)| ledger.save_monitoring(patient, monitoring.as_ref()))
        });
        written.await.inspect_err(|_| self.state().watching.unsaved.extend(patients))
    }
}
