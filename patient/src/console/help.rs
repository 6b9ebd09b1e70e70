//! The patient's call for help on the screen: one key calls, whatever is open, and what became of it stands above everything else.

use protocol::time::Now;

use super::{
    input::Act,
    reading::{Page, Reading},
    state::Screen,
    trouble,
};
use crate::agent::{AgentCommand, Call};

impl Screen {
    /// The patient calls for help. Nothing asks first.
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

    /// It was a mistake, or help is there.
    pub(super) fn end_call(&mut self, now: Now) -> Act {
        if !self.has_line() {
            self.hear_of_call(&Call::Over, now);
        }
        if self.can_call() { Act::Tell(AgentCommand::Help(false)) } else { Act::Nothing }
    }

    /// Whether a message is open that the patient did not ask for, and has not read.
    const fn came_with_message(&self) -> bool {
        matches!(self.reading.page, Page::Message(_)) && self.reading.came_by_itself
    }

    /// Whether there is anybody who could pass a call on. It goes to all clinics: who needs help chooses none.
    pub(super) fn can_call(&self) -> bool {
        self.has_line() || self.others().any(|other| other.can_call)
    }

    /// Whether that is so for this clinic.
    pub(super) const fn has_line(&self) -> bool {
        self.patient.is_some() && !self.is_stopped()
    }

    pub(super) fn hear_of_call(&mut self, call: &Call, now: Now) {
        // Who is shut out must not wait for an answer, not even for seconds.
        let lost = Call::NotReached { phone: self.names.phone.clone() };
        let call = if *call == Call::Sent && self.is_shut_out() { &lost } else { call };
        self.note(now, format!("Call for help: {}", in_a_word(call)));
        let is_lost = matches!(call, Call::NotReached { .. } | Call::Unanswered { .. });
        self.unheard = is_lost.then_some(now.mono);
        self.bell |= matches!(call, Call::Heard | Call::Coming { .. });
        // After a discharge there is no call left to end. A computer that is only turned away, as with an expired certificate, keeps its call.
        let is_gone = self.is_shut_out() && self.is_stopped();
        self.call = Some(call.clone()).filter(|call| *call != Call::Over && !is_gone);
        if is_lost && !self.came_with_message() {
            // Whoever comes must see whom to call.
            self.reading = Reading::came(Page::Home, now);
        }
    }
}

/// How the call stands, among the last events.
const fn in_a_word(call: &Call) -> &'static str {
    match call {
        Call::Sent => "sent",
        Call::NotReached { .. } => "the clinic was not reached",
        Call::Heard => "heard",
        Call::Unanswered { .. } => "nobody has answered",
        Call::Coming { .. } => "somebody has it",
        Call::Over => "over",
    }
}

/// How the call stands, for large letters; and the same in other words, for where those have no room or no letters.
pub(super) fn in_short(call: &Call) -> [String; 2] {
    let [said, otherwise] = match call {
        Call::Sent => ["Calling for help", "Calling"],
        Call::NotReached { phone } | Call::Unanswered { phone } if !phone.is_empty() => {
            [&*format!("Call\n{phone}"), "Call your clinic"]
        }
        Call::NotReached { .. } | Call::Unanswered { .. } => ["Call your clinic", "Call"],
        Call::Heard | Call::Over => ["Help is called", "Called"],
        Call::Coming { by } if !by.is_empty() => [&*format!("{by} has your call"), "Call is answered"],
        Call::Coming { .. } => ["Call is answered", "Answered"],
    };
    [said.to_owned(), otherwise.to_owned()]
}

/// The same in full, with what the patient can do.
pub(super) fn in_full(screen: &Screen) -> Option<String> {
    let tries = if screen.is_stopped() || screen.is_shut_out() {
        ""
    } else {
        " This program goes on trying, and says when your clinic has heard you."
    };
    let whom =
        |phone: &str| if phone.is_empty() { "your clinic by telephone".into() } else { phone.to_owned() };
    let said = match screen.call.as_ref()? {
        Call::Sent => "CALLING YOUR CLINIC FOR HELP ..".to_owned(),
        Call::NotReached { phone } => {
            let whom = whom(phone);
            format!("YOUR CLINIC WAS NOT REACHED. Call {whom}.{tries} Press x if you need no help.")
        }
        Call::Unanswered { phone } => {
            let whom = whom(phone);
            format!(
                "NOBODY HAS ANSWERED YET. Call {whom}. Your clinic is still being asked. Press x if you need no help."
            )
        }
        Call::Heard | Call::Over => {
            let whom = whom(&screen.names.phone);
            format!(
                "HELP IS CALLED. Your clinic has heard you and asks somebody to answer. If nobody does, call {whom}. Press x if it was a mistake."
            )
        }
        Call::Coming { by } => {
            let who = if by.is_empty() { "Somebody" } else { by };
            // Nobody here knows whether the patient is next door or at home.
            let whom = whom(&screen.names.phone);
            format!(
                "{who} has your call, and will come or telephone you. If you cannot wait, call {whom}. Press x if you need no help any more, or h to call again."
            )
        }
    };
    Some(screen.named(&said))
}
