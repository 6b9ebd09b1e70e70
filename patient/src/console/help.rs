//! The call for help in the user interface. One key calls from any page, and the call's status is shown above
//! everything else.

use protocol::time::Now;

use super::{
    input::UiAction,
    problems,
    reading::{Page, Reading},
    state::Screen,
};
use crate::agent::{AgentCommand, HelpCallStatus};

impl Screen {
    /// Calls for help immediately, without a confirmation prompt.
    pub(super) fn call_for_help(&mut self, now: Now) -> UiAction {
        self.question = None;
        if !self.shows_auto_opened_alert() {
            self.open(Page::Home, now);
        }
        if self.can_call() {
            return UiAction::Tell(AgentCommand::Help(true));
        }
        if self.is_revoked() {
            self.show_hint(
                format!("This computer cannot call for help. Please {}.", problems::call_advice(self)),
                now,
            );
        } else {
            self.update_call_status(&HelpCallStatus::NotReached { phone: self.names.phone.clone() }, now);
        }
        UiAction::Nothing
    }

    /// Cancels the patient's active call for help.
    pub(super) fn end_call(&mut self, now: Now) -> UiAction {
        if !self.has_active_agent() {
            self.update_call_status(&HelpCallStatus::Over, now);
        }
        if self.can_call() { UiAction::Tell(AgentCommand::Help(false)) } else { UiAction::Nothing }
    }

    /// Whether the open page is an unread alert that opened automatically.
    const fn shows_auto_opened_alert(&self) -> bool {
        matches!(self.reading.page, Page::Message(_)) && self.reading.came_by_itself
    }

    /// Whether any clinic's agent can send a call for help. Calls go to all clinics, so that the patient need not
    /// choose.
    pub(super) fn can_call(&self) -> bool {
        self.has_active_agent() || self.others().any(|other| other.can_call)
    }

    /// Whether this clinic's agent is paired and running, and so can send a call for help.
    pub(super) const fn has_active_agent(&self) -> bool {
        self.patient.is_some() && !self.is_stopped()
    }

    pub(super) fn update_call_status(&mut self, call: &HelpCallStatus, now: Now) {
        // If access was revoked, report the call as failed at once instead of making the patient wait for a timeout.
        let lost = HelpCallStatus::NotReached { phone: self.names.phone.clone() };
        let call = if *call == HelpCallStatus::Sent && self.is_revoked() { &lost } else { call };
        self.log_event(now, format!("Call for help: {}", status_label(call)));
        let is_lost = matches!(call, HelpCallStatus::NotReached { .. } | HelpCallStatus::Unanswered { .. });
        self.unheard = is_lost.then_some(now.mono);
        self.bell |= matches!(call, HelpCallStatus::Heard | HelpCallStatus::Coming { .. });
        // Clear the call after a discharge. A client that is rejected but still retrying, as with an expired
        // certificate, keeps its call.
        let is_gone = self.is_revoked() && self.is_stopped();
        self.call = Some(call.clone()).filter(|call| *call != HelpCallStatus::Over && !is_gone);
        if is_lost && !self.shows_auto_opened_alert() {
            // Return to the home page, so that anyone responding to the sound sees the number to call.
            self.reading = Reading::opened_automatically(Page::Home, now);
        }
    }
}

/// Returns a short label of the call's status for the event log.
const fn status_label(call: &HelpCallStatus) -> &'static str {
    match call {
        HelpCallStatus::Sent => "sent",
        HelpCallStatus::NotReached { .. } => "the clinic was not reached",
        HelpCallStatus::Heard => "received by the clinic",
        HelpCallStatus::Unanswered { .. } => "not answered by staff",
        HelpCallStatus::Coming { .. } => "accepted by staff",
        HelpCallStatus::Over => "ended",
    }
}

/// Returns the call's status as a headline for large letters, and a fallback in case the headline cannot be drawn.
pub(super) fn status_headline(call: &HelpCallStatus) -> [String; 2] {
    let [label, otherwise] = match call {
        HelpCallStatus::Sent => ["Calling for help", "Calling"],
        HelpCallStatus::NotReached { phone } | HelpCallStatus::Unanswered { phone } if !phone.is_empty() => {
            [&*format!("Call\n{phone}"), "Call your clinic"]
        }
        HelpCallStatus::NotReached { .. } | HelpCallStatus::Unanswered { .. } => ["Call your clinic", "Call"],
        HelpCallStatus::Heard | HelpCallStatus::Over => ["Help requested", "Called"],
        HelpCallStatus::Coming { by } if !by.is_empty() => [&*format!("{by} has your call"), "Call answered"],
        HelpCallStatus::Coming { .. } => ["Call answered", "Answered"],
    };
    [label.to_owned(), otherwise.to_owned()]
}

/// Returns the full status text of the call for help, with instructions for the patient.
pub(super) fn status_text(screen: &Screen) -> Option<String> {
    let tries = if screen.is_stopped() || screen.is_revoked() {
        ""
    } else {
        " This app keeps trying and will show when your clinic gets the call."
    };
    let contact =
        |phone: &str| if phone.is_empty() { "your clinic by telephone".into() } else { phone.to_owned() };
    let text = match screen.call.as_ref()? {
        HelpCallStatus::Sent => "CALLING YOUR CLINIC FOR HELP ..".to_owned(),
        HelpCallStatus::NotReached { phone } => {
            let contact = contact(phone);
            format!("YOUR CLINIC WAS NOT REACHED. Call {contact}.{tries} Press x if you no longer need help.")
        }
        HelpCallStatus::Unanswered { phone } => {
            let contact = contact(phone);
            format!(
                "NO ONE HAS ANSWERED YET. Call {contact}. Your clinic is still alerting staff. Press x if you no longer need help."
            )
        }
        HelpCallStatus::Heard | HelpCallStatus::Over => {
            let contact = contact(&screen.names.phone);
            format!(
                "HELP REQUESTED. Your clinic received your call and is alerting staff. If no one responds, \
                 call {contact}. Press x if it was a mistake."
            )
        }
        HelpCallStatus::Coming { by } => {
            let who = if by.is_empty() { "A staff member" } else { by };
            // The client does not know whether the patient is on the ward or at home, so the text covers both.
            let contact = contact(&screen.names.phone);
            format!(
                "{who} has your call, and will come or telephone you. If you cannot wait, call {contact}. Press \
                 x if you no longer need help, or h to call again."
            )
        }
    };
    Some(screen.with_clinic_name(&text))
}
