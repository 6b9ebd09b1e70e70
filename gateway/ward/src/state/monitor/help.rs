//! Calls for help (nurse call, SOS), made with a key on the patient's computer or a double press on a wearable's
//! call button (panic button). A call raises its own alarm, even during standby, and the patient sees who has accepted
//! it.

use std::{borrow::Cow, time::Duration};

use alarms::{Alarm, Condition, EscalationStage, Finding, Moment, Priority, Step};
use protocol::{
    help::{Help, HelpStage, HelpState},
    id::{DeviceId, PatientId},
    time::{Now, UnixMillis},
    vitals::{KnownQuantity, Sample},
};

use super::{Incoming, Monitor};
use crate::state::context::Context;

/// The time allowed for staff to arrive after accepting a call for help. Repeated calls within it notify no further
/// staff.
const ARRIVAL_TIME: Duration = Duration::from_secs(60);
/// A call for help closes automatically this long after it is accepted.
const AUTO_CLOSE_AFTER: Duration = Duration::from_secs(15 * 60);
/// Tolerance for varying network delay when ordering calls and cancellations. The client repeats any message that had
/// no effect.
const JITTER: Duration = Duration::from_secs(2);
/// Upper bound on the age that a client may report for a call for help.
const MAX_CALL_AGE: Duration = Duration::from_secs(30 * 86_400);

/// The last acceptance or cancellation of a patient's call for help. It covers all earlier calls, so repeated or
/// delayed messages raise no new alarm.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Answered {
    at: Moment,
    /// How long after the response further calls count as already answered.
    covers: Duration,
}

impl Answered {
    /// Reconstructs when a call for help was accepted, if it still has an owner.
    pub(crate) fn of(alarm: &Alarm, now: Now) -> Option<Self> {
        alarm.call.owner()?;
        let taken = alarm.accepted_at().unwrap_or(now.wall);
        Some(Self {
            at: Moment::ago(now, now.wall.since(taken)),
            covers: if alarm.gone.is_none() { ARRIVAL_TIME } else { Duration::ZERO },
        })
    }
}

fn is_call(sample: &Sample) -> bool {
    sample
        .quantities
        .iter()
        .any(|quantity| quantity.code == KnownQuantity::CALL_FOR_HELP.code && quantity.reading.is_ok())
}

/// Returns the sample without its call-for-help flag, which would otherwise stay on display after the call has ended.
pub(crate) fn without_call(sample: &Sample) -> Cow<'_, Sample> {
    if !is_call(sample) {
        return Cow::Borrowed(sample);
    }
    let mut measured = sample.clone();
    measured.quantities.retain(|quantity| quantity.code != KnownQuantity::CALL_FOR_HELP.code);
    Cow::Owned(measured)
}

impl Monitor {
    pub(crate) fn receive_help(&mut self, patient: &PatientId, help: Help, now: Now) {
        let ago = Duration::from_millis(help.ms_ago).min(MAX_CALL_AGE);
        if help.is_needed {
            self.call_for_help(patient, ago, None, now);
        } else {
            self.cancel_help_call(patient, ago, now);
        }
    }

    /// Raises an alarm if a sample contains a call for help, however late it arrives. `worn` is when the patient began
    /// wearing the device.
    pub(crate) fn find_help_call(
        &mut self,
        cx: Context<'_>,
        input: Incoming<'_>,
        worn: UnixMillis,
        now: Now,
    ) {
        let Incoming { device, patient, sample } = input;
        if is_call(sample) {
            let taken = sample.taken.wall.or_else(|| cx.devices.date(device, sample, now));
            // Earlier calls belong to the previous wearer. Raise an undated call anyway: a false alarm is safer than a
            // missed one.
            if taken.is_none_or(|taken| taken >= worn || worn > now.wall) {
                let ago = taken.map_or(Duration::ZERO, |taken| now.wall.since(taken));
                self.call_for_help(patient, ago, Some(device), now);
            }
        }
    }

    /// Cancels a patient's call for help. A cancellation right after the call is ignored, so that alternating key
    /// presses cannot flood the journal.
    fn cancel_help_call(&mut self, patient: &PatientId, ago: Duration, now: Now) {
        let called = self.last.called.get(patient).map(|called| called.elapsed(now.mono));
        if called.is_some_and(|called| called < JITTER) {
            return;
        }
        let answered = self.last.answered.get(patient).map(|answered| answered.at.elapsed(now.mono));
        if answered.is_none_or(|answered| answered > ago) {
            let answered = Answered { at: Moment::ago(now, ago), covers: Duration::ZERO };
            self.last.answered.insert(patient.clone(), answered);
        }
        if called.is_none_or(|called| called + JITTER >= ago) {
            self.alarms.find(Some(patient), Condition::Help, None, now);
        }
    }

    fn call_for_help(&mut self, patient: &PatientId, ago: Duration, device: Option<DeviceId>, now: Now) {
        let ago = ago.min(MAX_CALL_AGE);
        let answered = self.last.answered.get(patient);
        if answered.is_some_and(|answered| answered.at.elapsed(now.mono) < ago + answered.covers) {
            return;
        }
        let newest = self.last.called.entry(patient.clone()).or_insert_with(|| Moment::ago(now, ago));
        if newest.elapsed(now.mono) > ago {
            *newest = Moment::ago(now, ago);
        }
        let found = Finding { device, since: Some(ago), ..Finding::of(Priority::High) };
        self.alarms.ask_others(patient, Condition::Help, now);
        self.alarms.find(Some(patient), Condition::Help, Some(found), now);
    }

    /// Records the time at which staff accept a call for help.
    pub(crate) fn answer_call(&mut self, alarm: &Alarm, step: Option<&Step>, now: Now) {
        let Some(patient) = &alarm.patient else { return };
        // Accepting a call that the patient already cancelled must not suppress their next call.
        let is_on = alarm.gone.is_none();
        if let Some(Step::Call { standing: EscalationStage::Taken { .. } }) = step.filter(|_| is_on) {
            let answered = Answered { at: Moment::of(now), covers: ARRIVAL_TIME };
            self.last.answered.insert(patient.clone(), answered);
        }
    }

    /// The status of a patient's call for help, as shown on their screen.
    pub(crate) fn help_state(&self, cx: Context<'_>, patient: &PatientId) -> HelpState {
        let (stage, owner) = self.help_stage(patient);
        // Show only clinicians' names. Without registered staff the owner is a system account, which would mean nothing
        // to a patient.
        let by = owner.and_then(|owner| cx.directory.clinicians().into_iter().find(|name| name == owner));
        HelpState { stage, by: by.unwrap_or_default() }
    }

    /// The stage of a patient's call for help, and who has accepted it.
    pub(crate) fn help_stage(&self, patient: &PatientId) -> (HelpStage, Option<&str>) {
        let call = self.alarms.get(Some(patient), Condition::Help);
        // During a staff reminder, the patient still sees the call as accepted, unless the reminder goes unanswered.
        let reminded = call.filter(|call| !call.is_unanswered()).and_then(|call| call.call.reminded());
        match call.filter(|call| call.gone.is_none()).map(|call| call.call.owner().or(reminded)) {
            None => (HelpStage::OVER, None),
            Some(None) if call.is_some_and(Alarm::is_unanswered) => (HelpStage::UNANSWERED, None),
            Some(None) => (HelpStage::HEARD, None),
            Some(owner) => (HelpStage::COMING, owner),
        }
    }

    /// Closes the calls for help that were accepted at least 15 minutes ago.
    pub(crate) fn end_calls(&mut self, now: Now) {
        let is_over = |call: &&Alarm| {
            let answered = call.patient.as_ref().and_then(|patient| self.last.answered.get(patient));
            call.condition == Condition::Help
                && call.call.owner().is_some()
                && answered.is_some_and(|answered| answered.at.elapsed(now.mono) >= AUTO_CLOSE_AFTER)
        };
        let calls = self.alarms.iter().filter(is_over);
        let over: Vec<PatientId> = calls.filter_map(|call| call.patient.clone()).collect();
        for patient in over {
            self.alarms.find(Some(&patient), Condition::Help, None, now);
        }
    }
}
