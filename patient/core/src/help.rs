//! The patient's call for help (nurse call). It is resent, across reconnections, until the gateway confirms it. Without
//! confirmation, the patient is advised to telephone.

use alloc::string::String;
use core::time::Duration;

use protocol::{
    help::{Help, HelpStage, HelpState},
    time::{Monotonic, Now, UnixMillis},
};

use crate::{Client, Message, Report, StorageRequest, storage::Then};

/// How long to wait, while connected, for the gateway to confirm a call for help.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a new call for help waits for a connection before the patient is advised to telephone.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a call that the gateway has confirmed waits for reconnection before the patient is warned. Its alarm stays
/// active meanwhile.
const CONFIRMED_OFFLINE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a call that staff have accepted waits for reconnection before the patient is warned.
const ACCEPTED_OFFLINE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a call may go unaccepted before the patient is advised to telephone. The gateway reports it as unanswered
/// only after its whole escalation, which is too long to wait at home.
const LONGEST_WAIT: Duration = Duration::from_secs(120);
/// Maximum age of an unaccepted call for help that is resumed after a restart.
const MAX_RESUME_AGE: Duration = Duration::from_secs(86_400);
/// Interval at which an unconfirmed call for help is resent.
const RESEND_INTERVAL: Duration = Duration::from_secs(2);
/// Presses of the help key within this interval count as one, because the key is probably held down.
const KEY_REPEAT_WINDOW: Duration = Duration::from_secs(2);

/// The status of a patient's call for help.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HelpCallStatus {
    /// The call for help is being sent to the clinic.
    Sent,
    /// The gateway has not confirmed the call for help. The client resends it until confirmed.
    NotReached {
        /// The clinic's telephone number; empty if it is not known.
        phone: String,
    },
    /// The gateway received the call for help and is notifying staff.
    Heard,
    /// No staff member has accepted the call for help within two minutes, or after its whole escalation.
    Unanswered {
        /// The clinic's telephone number; empty if unknown.
        phone: String,
    },
    /// A staff member accepted the call for help.
    Coming {
        /// The staff member's name; empty if unknown.
        by: String,
    },
    /// The call for help was resolved or cancelled.
    Over,
}

/// The state of an active call for help.
#[derive(Debug)]
pub(crate) struct ActiveCall {
    /// False if the patient cancelled the call and the gateway has not confirmed that yet.
    is_needed: bool,
    /// When this process made the call for help or resumed it after a restart. `before` is the call's age when it was
    /// resumed.
    sent_at: Monotonic,
    before: Duration,
    /// When the wait for the gateway's confirmation began; `None` once confirmed.
    waits: Option<Monotonic>,
    /// When to resend the call; `None` while there is no session.
    next: Option<Monotonic>,
    /// Whether the gateway has already reported once that no call is active. The first such report is ignored, because
    /// it may predate this call.
    is_denied: bool,
    /// When the call counts as unanswered; `None` while it is accepted.
    overdue_at: Option<Monotonic>,
    status: HelpCallStatus,
}

impl Client {
    /// Whether a call for help, its cancellation or a read receipt has yet to reach the gateway.
    #[must_use]
    pub fn has_unsent(&self) -> bool {
        self.call.as_ref().is_some_and(|call| call.waits.is_some())
            || !self.inbox.pending_receipts().is_empty()
    }

    /// Starts or cancels a call for help.
    pub(crate) fn want_help(&mut self, is_needed: bool) {
        let now = self.now.mono;
        let status = if is_needed { HelpCallStatus::Sent } else { HelpCallStatus::Over };
        let is_same = self.call.as_ref().is_some_and(|call| {
            // Calling again after the call was accepted, undelivered or unanswered means that help has not arrived, so
            // start a new call.
            let waits = matches!(
                call.status,
                HelpCallStatus::Coming { .. }
                    | HelpCallStatus::NotReached { .. }
                    | HelpCallStatus::Unanswered { .. }
            );
            call.is_needed == is_needed
                && (!is_needed || !waits || now.since(call.sent_at) < KEY_REPEAT_WINDOW)
        });
        if is_same || (self.call.is_none() && !is_needed) {
            return;
        }
        self.call = Some(ActiveCall {
            is_needed,
            sent_at: now,
            before: Duration::ZERO,
            waits: Some(now),
            next: self.connection.is_online().then_some(now),
            is_denied: false,
            overdue_at: Some(now + LONGEST_WAIT),
            status: status.clone(),
        });
        self.report_call(status);
    }

    /// Shows the call's new status. The call stays stored until staff accept it, because until then the gateway could
    /// lose it in a power cut.
    fn report_call(&mut self, status: HelpCallStatus) {
        self.show(Report::Help(status));
        let open = self
            .call
            .as_ref()
            .filter(|call| call.is_needed && !matches!(call.status, HelpCallStatus::Coming { .. }));
        self.store(StorageRequest::Call(open.map(|call| call.made(self.now))), Then::Continue);
    }

    /// Resumes a call for help that staff had not accepted when the client last exited.
    pub(crate) fn resume_call(&mut self, called: Option<UnixMillis>) {
        let now = self.now;
        let Some(called) = called.filter(|called| now.wall.since(*called) < MAX_RESUME_AGE) else {
            return;
        };
        self.call = Some(ActiveCall {
            is_needed: true,
            sent_at: now.mono,
            before: now.wall.since(called),
            waits: Some(now.mono),
            next: None,
            is_denied: false,
            overdue_at: Some(now.mono + LONGEST_WAIT.saturating_sub(now.wall.since(called))),
            status: HelpCallStatus::Sent,
        });
        self.show(Report::Help(HelpCallStatus::Sent));
    }

    /// Whether a call for help is awaiting the gateway's confirmation.
    pub(crate) fn is_calling(&self) -> bool {
        self.call.as_ref().is_some_and(|call| call.is_needed && call.waits.is_some())
    }

    /// Resends an unconfirmed call for help, and warns the patient if confirmation or acceptance times out.
    pub(crate) fn resend_call(&mut self) {
        let now = self.now.mono;
        let is_due = |time: Option<Monotonic>| time.is_some_and(|time| now >= time);
        if let Some(call) = self.call.as_mut().filter(|call| is_due(call.resend_at())) {
            call.next = Some(now + RESEND_INTERVAL);
            let ms_ago = u64::try_from(call.ago(now).as_millis()).unwrap_or(u64::MAX);
            let help = Help { is_needed: call.is_needed, ms_ago };
            // Nothing is sent to an older gateway that does not support calls for help, so the call times out.
            self.send(Message::Help(help));
        }
        if let Some(call) = self.call.as_mut().filter(|call| is_due(call.warning_deadline())) {
            let status = HelpCallStatus::NotReached { phone: self.names.phone.clone() };
            call.status = status.clone();
            self.report_call(status);
        }
        if let Some(call) = self.call.as_mut().filter(|call| is_due(call.answer_deadline())) {
            let status = HelpCallStatus::Unanswered { phone: self.names.phone.clone() };
            call.status = status.clone();
            self.report_call(status);
        }
    }

    /// Schedules an unaccepted call for help to be resent in a new session, in case the gateway lost it.
    pub(crate) fn call_again(&mut self) {
        let now = self.now.mono;
        if let Some(call) = &mut self.call {
            let waits = (!matches!(call.status, HelpCallStatus::Coming { .. })).then_some(now);
            (call.next, call.waits, call.is_denied) = (Some(now), waits, false);
        }
    }

    /// Marks the call for help as unconfirmed after the session is lost.
    pub(crate) fn mark_call_unconfirmed(&mut self) {
        let now = self.now.mono;
        if let Some(call) = &mut self.call {
            (call.next, call.is_denied) = (None, false);
            call.waits.get_or_insert(now);
        }
    }

    /// Applies the gateway's status update for a call for help, which may have been made from a wearable.
    pub(crate) fn handle_help_state(&mut self, HelpState { stage, by }: HelpState) {
        let (is_over, now) = (stage == HelpStage::OVER, self.now.mono);
        let overdue_at = self.call.as_ref().and_then(|call| call.overdue_at).unwrap_or(now + LONGEST_WAIT);
        let status = match &mut self.call {
            None if is_over => return,
            Some(call) if !call.is_needed => {
                if is_over {
                    self.call = None;
                }
                return;
            }
            Some(call) if is_over && call.waits.is_some() && !call.is_denied => {
                call.is_denied = true;
                return;
            }
            _ if is_over => HelpCallStatus::Over,
            _ if stage == HelpStage::COMING => HelpCallStatus::Coming { by },
            _ if stage == HelpStage::UNANSWERED || now >= overdue_at => {
                HelpCallStatus::Unanswered { phone: self.names.phone.clone() }
            }
            _ => HelpCallStatus::Heard,
        };
        let before = self.call.take();
        if !is_over {
            let known = before.as_ref().map(|call| (call.sent_at, call.before));
            let (sent_at, before_then) = known.unwrap_or((now, Duration::ZERO));
            let next = before.as_ref().and_then(|call| call.next);
            self.call = Some(ActiveCall {
                is_needed: true,
                sent_at,
                before: before_then,
                waits: None,
                next,
                is_denied: false,
                overdue_at: (stage != HelpStage::COMING).then_some(overdue_at),
                status: status.clone(),
            });
        }
        let before = before.map(|call| call.status);
        if before.as_ref() != Some(&status) {
            self.report_call(status);
        }
    }
}

impl ActiveCall {
    /// Returns the wall-clock time at which the patient called for help.
    fn made(&self, now: Now) -> UnixMillis {
        let ago = u64::try_from(self.ago(now.mono).as_millis()).unwrap_or(u64::MAX);
        UnixMillis(now.wall.0.saturating_sub(ago))
    }

    /// Returns the time elapsed since the patient made or cancelled the call.
    fn ago(&self, now: Monotonic) -> Duration {
        now.since(self.sent_at).saturating_add(self.before)
    }

    /// Returns the deadline after which the patient is warned that the clinic was not reached.
    fn warning_deadline(&self) -> Option<Monotonic> {
        let wait = match (&self.status, self.next) {
            (HelpCallStatus::NotReached { .. }, _) => return None,
            (_, Some(_)) => CONFIRMATION_TIMEOUT,
            (HelpCallStatus::Coming { .. }, None) => ACCEPTED_OFFLINE_TIMEOUT,
            (HelpCallStatus::Heard | HelpCallStatus::Unanswered { .. }, None) => CONFIRMED_OFFLINE_TIMEOUT,
            (HelpCallStatus::Sent | HelpCallStatus::Over, None) => CONNECTION_TIMEOUT,
        };
        Some(self.waits.filter(|_| self.is_needed)? + wait)
    }

    fn answer_deadline(&self) -> Option<Monotonic> {
        self.overdue_at.filter(|_| self.status == HelpCallStatus::Heard)
    }

    fn resend_at(&self) -> Option<Monotonic> {
        self.waits.and(self.next)
    }

    /// When the call is next due to be resent or to time out.
    pub(crate) fn due(&self) -> Option<Monotonic> {
        [self.warning_deadline(), self.answer_deadline(), self.resend_at()].into_iter().flatten().min()
    }
}
