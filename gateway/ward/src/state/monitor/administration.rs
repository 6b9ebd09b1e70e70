//! The effect of administrative changes on a patient's alarms. Each goes through `Monitor::administer`, which keeps
//! unaccepted alarms latched.

use std::{collections::BTreeSet, ops::RangeInclusive};

use alarms::{Alarm, Condition, Coverage, Latch, Sign};
use gateway_model::{actor::Actor, news2::Total, person::Person};
use gateway_store::exclusions::Exclusions;
use protocol::{
    id::{ClientId, DeviceId, PatientId},
    time::{Now, UnixMillis},
    vitals::KnownQuantity,
};

use super::{
    LastSeen, Monitor,
    monitoring::{ECG_LOST, Monitoring},
    score::SOURCES,
};
use crate::state::context::Context;

impl Monitor {
    /// Applies an administrative change and re-evaluates the patient's values. Alarms that the change would end are
    /// marked as interrupted instead of resolved.
    pub(crate) fn administer(
        &mut self,
        cx: Context<'_>,
        patient: &PatientId,
        reason: Latch,
        by: Option<&Actor>,
        now: Now,
        change: impl FnOnce(&mut Self),
    ) {
        self.alarms.administer(Some((reason, by.map(ToString::to_string))));
        change(self);
        if let Some(person) = cx.directory.monitored(patient, now.wall) {
            let Self { watches, alarms, .. } = self;
            watches.get(patient).into_iter().for_each(|watch| alarms.update_rhythms(patient, watch, now));
            for sign in Sign::ALL {
                if person.limits.rule(sign).is_none() {
                    alarms.find(Some(patient), Condition::SignLost(sign), None, now);
                }
                if let Some(watch) = watches.get(patient)
                    && alarms.of(patient).any(|alarm| alarm.condition.sign() == Some(sign))
                {
                    alarms.tell_sign(patient, watch, sign, now);
                }
            }
        }
        self.check_score(cx, patient, now);
        self.alarms.administer(None);
    }

    /// Applies the changes in a patient's record to their alarms.
    pub(crate) fn update_person(
        &mut self,
        cx: Context<'_>,
        before: &Person,
        person: &Person,
        by: Option<&Actor>,
        now: Now,
    ) {
        let patient = &person.patient;

        if before.standby != person.standby {
            self.change_monitoring(patient).set_standby(person.standby, now.wall);
            if person.standby.is_some() {
                self.suspend(cx, patient, by, now);
                // A high NEWS2 score must alarm again as soon as the standby ends.
                self.alarms.expect(patient, Condition::Score, now);
            }
        }
        if before.limits != person.limits {
            self.administer(cx, patient, Latch::Limits, by, now, |monitor| {
                if let Some(watch) = monitor.watches.get_mut(patient) {
                    watch.limit(person.limits.clone());
                }
                monitor.reevaluate_spots(cx, patient, &before.limits, now);
            });
        }
        if (&before.low_oxygen, &before.details.born) != (&person.low_oxygen, &person.details.born) {
            self.administer(cx, patient, Latch::Edit, by, now, |_| ());
        }
    }

    /// Stops monitoring a patient who is on standby or has been discharged.
    pub(crate) fn suspend(&mut self, cx: Context<'_>, patient: &PatientId, by: Option<&Actor>, now: Now) {
        let has_left = !cx.directory.contains(patient);
        let reason = if has_left { Latch::Discharge } else { Latch::Standby };
        self.administer(cx, patient, reason, by, now, |monitor| {
            monitor.forget(patient);
            monitor.alarms.dismiss(patient, now);
            if has_left {
                monitor.alarms.find(Some(patient), Condition::Help, None, now);
                monitor.alarms.find(Some(patient), Condition::Question, None, now);
                monitor.alarms.end_singles(patient, |_| true, now);
            }
        });
        if has_left && self.monitoring.remove(patient).is_some() {
            self.unsaved.insert(patient.clone());
        }
    }

    /// Updates a patient's alarms and monitoring state after a device is unassigned.
    pub(crate) fn unassign_source(
        &mut self,
        cx: Context<'_>,
        patient: &PatientId,
        device: DeviceId,
        by: Option<&Actor>,
        now: Now,
    ) {
        self.administer(cx, patient, Latch::DeviceRemoved, by, now, |monitor| {
            let is_last = cx.devices.worn_by(patient).is_empty();
            let Self { watches, last: LastSeen { changed, .. }, alarms, monitoring, unsaved, .. } = monitor;
            if let Some(watch) = watches.get_mut(patient) {
                alarms.remove_device(patient, watch, device, now);
            }
            changed.insert(patient.clone(), now.mono);
            // These alarms may depend on the removed device. They are raised again if they still apply.
            for condition in [Condition::DevicesDisagree, Condition::NoPulse].into_iter().chain(ECG_LOST) {
                alarms.find(Some(patient), condition, None, now);
            }
            if let Some(monitoring) = monitoring.get_mut(patient) {
                unsaved.insert(patient.clone());
                monitoring.spots.remove(device);
                monitoring.unreadable.retain(|one| one.device != device);
                monitoring.coverage.reset_expected_analysis();
                if is_last {
                    monitoring.coverage = Coverage::default();
                }
            }
            if is_last {
                changed.remove(patient);
                alarms.leave(patient, now);
                monitor.forget(patient);
            }
        });
    }

    /// Discards what a device that was on another person during `period` has contributed, and latches its alarms.
    /// Unless this was its latest assignment, its current readings are valid.
    pub(crate) fn disown(
        &mut self,
        cx: Context<'_>,
        patient: &PatientId,
        (device, is_latest): (DeviceId, bool),
        period: &RangeInclusive<UnixMillis>,
        by: &Actor,
        now: Now,
    ) {
        self.administer(cx, patient, Latch::WrongPatient, Some(by), now, |monitor| {
            let Self { charts, watches, alarms, monitoring, beds, unsaved, .. } = monitor;
            if is_latest {
                beds.forget(&ClientId::Wearable(device));
            }
            // The chart does not record which device measured a value, so it keeps those that another one may have.
            let others = beds.readings(patient, now.mono);
            let is_measured =
                |known: &KnownQuantity| others.iter().any(|other| other.quantity.code == known.code);
            let is_shared = |part| SOURCES.iter().any(|(fed, known)| *fed == part && is_measured(known));
            let is_wrong = |part, at| period.contains(&at) && !is_shared(part);
            let has_scored = charts.get_mut(patient).is_some_and(|chart| {
                chart.forget_readings(cx.directory.scale(patient), is_wrong, others.is_empty())
            });
            let is_source = |condition: Condition| match condition {
                Condition::Score => has_scored,
                other => {
                    (other.is_cardiac() || other == Condition::HeartbeatUnconfirmed)
                        && !is_measured(&KnownQuantity::HEART_RATE)
                }
            };
            if let Some(known) = monitoring.get_mut(patient) {
                known.weights.disown(device, period);
                known.progress.disown(device, period);
                known.spots.disown_singles(device, period);
                unsaved.insert(patient.clone());
            }
            alarms.disown(patient, device, period, is_source, now);
            alarms.expect(patient, Condition::Score, now);
            if is_latest {
                watches
                    .get_mut(patient)
                    .into_iter()
                    .for_each(|watch| alarms.remove_device(patient, watch, device, now));
                monitoring
                    .get_mut(patient)
                    .into_iter()
                    .for_each(|monitoring| monitoring.spots.remove(device));
            }
        });
    }

    /// Reopens closed alarms that came from another person. They still show the name of a discharged patient.
    pub(crate) fn reopen_for_wearer(
        &mut self,
        person: Option<Person>,
        closed: Vec<Alarm>,
        exclusions: &Exclusions,
        marked: UnixMillis,
        by: &Actor,
        now: Now,
    ) {
        self.departed.extend(
            person
                .filter(|person| person.discharged.is_some())
                .map(|person| (person.patient.clone(), person)),
        );
        self.alarms.reopen_for_wearer(
            closed,
            |device, time| exclusions.cover(device, time, time),
            marked,
            &by.to_string(),
            now,
        );
    }

    /// Undoes [`Self::disown`]. NEWS2 stays at its alarm's value until staff have observed every parameter again.
    pub(crate) fn reclaim(
        &mut self,
        cx: Context<'_>,
        patient: &PatientId,
        still_wrong: &[u64],
        exclusions: &Exclusions,
        now: Now,
    ) {
        if let Some(chart) = self.charts.get_mut(patient) {
            chart.restore_readings(|time| exclusions.cover_live(time), cx.directory.scale(patient), now.mono);
        }
        let score = self.alarms.get(Some(patient), Condition::Score);
        let score = score
            .filter(|alarm| alarm.latch == Some(Latch::WrongPatient) && !still_wrong.contains(&alarm.number));
        if let Some((chart, alarm)) = self.charts.get_mut(patient).zip(score) {
            chart.floor = Total::of_alarm(alarm.value);
        }
        self.alarms.reclaim(patient, still_wrong, now);
        if self.monitoring.contains_key(patient) {
            self.check_gain_after(patient, now, |known| {
                known.weights.reclaim(|device, taken| exclusions.cover(device, taken, taken));
            });
        }
    }

    /// Drops what devices have reported about a patient.
    fn forget(&mut self, patient: &PatientId) {
        self.watches.remove(patient);
        self.last.felt.remove(patient);
        self.last.resumed.remove(patient);
        self.last.gaps.remove(patient);
    }

    pub(crate) fn discharge(
        &mut self,
        cx: Context<'_>,
        patient: &PatientId,
        record: Option<Person>,
        by: &Actor,
        now: Now,
    ) {
        self.departed.extend(record.map(|record| (patient.clone(), record)));
        self.charts.remove(patient);
        self.suspend(cx, patient, Some(by), now);
    }

    /// Stops monitoring one of a patient's vital signs. Returns all signs that are no longer monitored.
    pub(crate) fn unmonitor(
        &mut self,
        cx: Context<'_>,
        patient: &PatientId,
        sign: Sign,
        by: &Actor,
        now: Now,
    ) -> Vec<Sign> {
        self.administer(cx, patient, Latch::Unmonitored, Some(by), now, |monitor| {
            monitor.watches.get_mut(patient).into_iter().for_each(|watch| watch.supersede(sign, now.mono));
            monitor.alarms.find(Some(patient), Condition::SignLost(sign), None, now);
            for condition in ECG_LOST.into_iter().filter(|_| sign == Sign::HeartRate) {
                monitor.alarms.find(Some(patient), condition, None, now);
            }
        });
        let worn = cx.devices.worn_by(patient).iter().map(|worn| worn.device);
        let spot_devices: Vec<_> =
            worn.filter(|device| cx.devices.capabilities(*device).may_send_spots).collect();
        let Monitoring { coverage, spots, .. } = self.change_monitoring(patient);
        coverage.stop(sign, now.mono);
        if !coverage.expects_any() {
            spots.mark_as_spot(|device| spot_devices.contains(device));
        }
        coverage.stopped().collect()
    }

    /// Releases a staff member's accepted alarms for the patients whom they are no longer on duty for.
    pub(crate) fn release(&mut self, cx: Context<'_>, name: &str, now: Now) {
        self.alarms.release(
            name,
            |patient| cx.directory.on_duty(patient).iter().any(|known| known == name),
            now,
        );
    }

    /// After a clinician is added, releases the alarms accepted by users who are not clinical staff, so that they go to
    /// the staff.
    pub(crate) fn release_non_staff_alarms(&mut self, cx: Context<'_>, now: Now) {
        let all = cx.directory.clinicians();
        let owners = self.alarms.iter().filter_map(|alarm| alarm.call.owner().map(str::to_owned));
        let strangers: BTreeSet<String> = owners.filter(|owner| !all.contains(owner)).collect();
        strangers.iter().for_each(|stranger| self.alarms.release(stranger, |_| false, now));
    }
}
