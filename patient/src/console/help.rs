//! The call for help in the user interface. One key calls from any page, and the call's status is shown above
//! everything else.

use protocol::time::Now;

use super::{
    input::Act,
    reading::{Page, Reading},
    state::Screen,
    trouble,
};
use crate::agent::{AgentCommand, Call};

impl Screen {
    /// Calls for help immediately, without a confirmation prompt.
    pub(super) fn call_for_help(&mut self, now: Now) -> Act {
        self.question = None;
        if !self.came_with_message() {
            self.open(Page::Home, now);
        }
        if self.can_call() {
            return Act::Tell(AgentCommand::Help(true));
        }
        if self.is_shut_out() {
            self.say(format!("This computer cannot call for help. Please {}.", trouble::call(self)), now);
        } else {
            self.hear_of_call(&Call::NotReached { phone: self.names.phone.clone() }, now);
        }
        Act::Nothing
    }

    /// Cancels the call for help.
    pub(super) fn end_call(&mut self, now: Now) -> Act {
        if !self.has_line() {
            self.hear_of_call(&Call::Over, now);
        }
        if self.can_call() { Act::Tell(AgentCommand::Help(false)) } else { Act::Nothing }
    }

    /// Whether the open page is an unread alert that opened automatically.
    const fn came_with_message(&self) -> bool {
        matches!(self.reading.page, Page::Message(_)) && self.reading.came_by_itself
    }

    /// Whether any clinic's agent can send a call for help. Calls go to all clinics, so that the patient need not
    /// choose.
    pub(super) fn can_call(&self) -> bool {
        self.has_line() || self.others().any(|other| other.can_call)
    }

    /// Whether this clinic's agent is paired and running, and so can send a call for help.
    pub(super) const fn has_line(&self) -> bool {
        self.patient.is_some() && !self.is_stopped()
    }

    pub(super) fn hear_of_call(&mut self, call: &Call, now: Now) {
        // If access was revoked, report the call as failed at once instead of making the patient wait for a timeout.
        let lost = Call::NotReached { phone: self.names.phone.clone() };
        let call = if *call == Call::Sent && self.is_shut_out() { &lost } else { call };
        self.note(now, format!("Call for help: {}", in_a_word(call)));
        let is_lost = matches!(call, Call::NotReached { .. } | Call::Unanswered { .. });
        self.unheard = is_lost.then_some(now.mono);
        self.bell |= matches!(call, Call::Heard | Call::Coming { .. });
        // Clear the call after a discharge. A client that is rejected but still retrying, as with an expired
        // certificate, keeps its call.
        let is_gone = self.is_shut_out() && self.is_stopped();
        self.call = Some(call.clone()).filter(|call| *call != Call::Over && !is_gone);
        if is_lost && !self.came_with_message() {
            // Return to the home page, so that anyone responding to the sound sees the number to call.
            self.reading = Reading::came(Page::Home, now);
        }
    }
}

/// Returns a short label of the call's status for the event log.
const fn in_a_word(call: &Call) -> &'static str {
    match call {
        Call::Sent => "sent",
        Call::NotReached { .. } => "the clinic was not reached",
        Call::Heard => "received by the clinic",
        Call::Unanswered { .. } => "not answered by staff",
        Call::Coming { .. } => "accepted by staff",
        Call::Over => "ended",
    }
}

/// Returns the call's status as a headline for large letters, and a fallback in case the headline cannot be drawn.
pub(super) fn in_short(call: &Call) -> [String; 2] {
    let [said, otherwise] = match call {
        Call::Sent => ["Calling for help", "Calling"],
        Call::NotReached { phone } | Call::Unanswered { phone } if !phone.is_empty() => {
            [&*format!("Call\n{phone}"), "Call your clinic"]
        }
        Call::NotReached { .. } | Call::Unanswered { .. } => ["Call your clinic", "Call"],
        Call::Heard | Call::Over => ["Help requested", "Called"],
        Call::Coming { by } if !by.is_empty() => [&*format!("{by} has your call"), "Call answered"],
        Call::Coming { .. } => ["Call answered", "Answered"],
    };
    [said.to_owned(), otherwise.to_owned()]
}

/// Returns the full status text of the call for help, with instructions for the patient.
pub(super) fn in_full(screen: &Screen) -> Option<String> {
    let tries = if screen.is_stopped() || screen.is_shut_out() {
        ""
    } else {
        " This app keeps trying and will show when your clinic gets the call."
    };
    let whom =
        |phone: &str| if phone.is_empty() { "your clinic by telephone".into() } else { phone.to_owned() };
    let said = match screen.call.as_ref()? {
        Call::Sent => "CALLING YOUR CLINIC FOR HELP ..".to_owned(),
        Call::NotReached { phone } => {
            let whom = whom(phone);
            format!("YOUR CLINIC WAS NOT REACHED. Call {whom}.{tries} Press x to cancel the call.")
        }
        Call::Unanswered { phone } => {
            let whom = whom(phone);
            format!(
                "NOBODY HAS ANSWERED YET. Call {whom}. Your clinic is still alerting staff. Press x to cancel the call."
            )
        }
        Call::Heard | Call::Over => {
            let whom = whom(&screen.names.phone);
            format!(
                "HELP REQUESTED. Your clinic received your call and is alerting staff. If no one responds, \
                 call {whom}. Press x if it was a mistake."
            )
        }
        Call::Coming { by } => {
            let who = if by.is_empty() { "A staff member" } else { by };
            // The client does not know whether the patient is on the ward or at home, so the text covers both.
            let whom = whom(&screen.names.phone);
            format!(
                "{who} has your call, and will come or telephone you. If you cannot wait, call {whom}. Press \
                 x if you no longer need help, or h to call again."
            )
        }
    };
    Some(screen.named(&said))
}
