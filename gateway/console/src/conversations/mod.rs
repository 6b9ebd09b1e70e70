//! The state of an open conversation with a patient. Fetching messages marks them as read and is audited, so they are
//! fetched only while visible and are discarded when the reader leaves.

mod actions;

use std::{collections::BTreeMap, mem};

use gateway_model::{
    event::rfc3339,
    journal::{AccessStep, ConsultationStep, JournalEvent},
    text::Tone,
    view::{Computer, ConversationView, MessageKind, MessageState, MessageView},
};
use protocol::{consult::MAX_TEXT, time::Now};

pub(crate) use self::actions::{ConversationAction, ConversationResult, execute_action};
use crate::{
    field::Field,
    requests::{ConsoleRequest, ConsoleResponse},
    screen::Screen,
    state::State,
};

/// An open conversation.
#[derive(Debug, Default)]
pub(crate) struct OpenConversation {
    pub(crate) patient: String,
    /// The staff member who opened the conversation; `None` if the gateway has no staff accounts.
    reader: Option<String>,
    /// The loaded messages; `None` until the gateway responds.
    pub(crate) shown: Option<ConversationView>,
    pub(crate) field: Field,
    /// The path of the file to attach to the next message.
    pub(crate) file: Option<String>,
    /// The scroll offset, in lines from the end of the conversation.
    pub(crate) up: usize,
    /// Whether the conversation has changed since it was loaded.
    pub(crate) is_stale: bool,
    pub(crate) wants_earlier: bool,
    /// The pending request for messages, if any.
    awaits: Option<ConversationAction>,
    /// The state of each message as last printed in plain mode. Stored here so that it is discarded with the
    /// conversation.
    pub(crate) printed: BTreeMap<u64, String>,
}

/// The value that a conversation prompt asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Prompt {
    /// The path of a file to send.
    Attach,
    /// The number of the message whose attachment is to be saved.
    Save,
    /// The path at which to save this message's attachment.
    SaveAs(u64),
    /// The number of the message to withdraw.
    Withdraw,
    /// The reason for emergency access to a patient.
    Reason,
}

impl Prompt {
    /// The prompt's title and hint. `name` is the patient's name.
    pub(crate) fn wording(self, name: &str) -> (String, &'static str) {
        match self {
            Self::Attach => (
                "Attach which file?".into(),
                "Type the path of a picture, PDF or .txt file up to 20 MB, or leave empty for none.",
            ),
            Self::Save => ("Save the attachment of which message?".into(), "Type the message's number."),
            Self::SaveAs(_) => {
                ("Save the attachment as?".into(), "A file or a folder. Nothing is overwritten.")
            }
            Self::Withdraw => ("Withdraw which of your messages?".into(), "Type the message's number."),
            Self::Reason => (
                format!("You have no access to {name}. Reason for emergency access?"),
                "EMERGENCY ACCESS lasts one hour, and the patient is notified. Esc cancels. To see the care team: gateway access list",
            ),
        }
    }
}

impl OpenConversation {
    /// Creates an empty conversation that is shown while messages load, so that early typing does not trigger
    /// shortcuts.
    pub(crate) fn opening(patient: String, reader: Option<String>, deed: ConversationAction) -> Self {
        Self { patient, reader, field: Field::new(MAX_TEXT), awaits: Some(deed), ..Self::default() }
    }

    /// The loaded messages, oldest first.
    pub(crate) fn messages(&self) -> &[MessageView] {
        self.shown.as_ref().map_or(&[], |shown| &shown.messages)
    }

    pub(crate) fn message(&self, number: u64) -> Option<&MessageView> {
        self.messages().iter().find(|message| message.number == number)
    }

    /// Whether the current reader wrote the message and can withdraw it.
    pub(crate) fn is_own(&self, message: &MessageView) -> bool {
        message.by.as_deref() == Some(self.reader.as_deref().unwrap_or_default())
            && message.kind == MessageKind::Text
            && message.state != MessageState::Withdrawn
    }

    pub(crate) fn waits(&self) -> bool {
        self.shown.as_ref().is_some_and(|shown| shown.question_since.is_some())
    }

    /// The message number from which to load the previous page, if there is one.
    pub(crate) fn earlier(&self) -> Option<u64> {
        self.shown.as_ref()?.before
    }

    /// Limits the scroll offset to the loaded messages. Scrolling past them requests the previous page.
    pub(crate) fn clamp(&mut self, last: usize) {
        self.wants_earlier |= self.up > last;
        self.up = self.up.min(last);
    }

    fn take(&mut self, deed: &ConversationAction, mut given: ConversationView) {
        if let (ConversationAction::Earlier(_), Some(shown)) = (deed, &mut self.shown) {
            given.messages.append(&mut shown.messages);
        }
        (self.shown, self.wants_earlier) = (Some(given), false);
    }

    /// Restores a rejected message's text and attachment to the editor.
    fn restore_draft(&mut self, text: &str, file: Option<&String>) {
        self.field = Field::with(MAX_TEXT, format!("{text} {}", self.field.text()).trim());
        self.file = self.file.take().or_else(|| file.cloned());
    }
}

impl State {
    pub(crate) fn conversation(&self) -> Option<&OpenConversation> {
        self.screens
            .iter()
            .find_map(|screen| if let Screen::Talk(talk) = screen { Some(&**talk) } else { None })
    }

    pub(crate) fn conversation_mut(&mut self) -> Option<&mut OpenConversation> {
        let mut screens = self.screens.iter_mut();
        screens.find_map(|screen| if let Screen::Talk(talk) = screen { Some(&mut **talk) } else { None })
    }

    /// Closes the conversation and all dialogs above it.
    fn close_conversation(&mut self) {
        if let Some(at) = self.screens.iter().position(|screen| matches!(screen, Screen::Talk(_))) {
            self.screens.truncate(at);
        }
    }

    /// The patient app's current status. An outdated app is detected only while the conversation is open.
    pub(crate) fn computer(&self, patient: &str) -> Computer {
        let conversation =
            self.conversation().filter(|talk| talk.patient == patient).and_then(|talk| talk.shown.as_ref());
        match self.patient(patient) {
            Some(bed) if bed.connected => match conversation.map(|conversation| conversation.computer) {
                Some(Computer::CannotAnswer) => Computer::CannotAnswer,
                _ => Computer::Connected,
            },
            Some(bed) if bed.has_computer => Computer::Away,
            _ => Computer::None,
        }
    }

    /// Closes the conversation when its reader signs out or the console is idle, so that an unattended console marks
    /// nothing as read.
    pub(crate) fn close_unattended_conversation(&mut self, now: Now) {
        let Some(talk) = self.conversation().filter(|talk| talk.shown.is_some()) else { return };
        let is_other = !self.calls.list.staff.is_empty()
            && (talk.reader.is_none() || talk.reader.as_deref() != self.desk.name());
        if is_other || self.desk.is_idle(now.mono) {
            self.close_conversation();
            self.show_notice(
                Tone::Plain,
                "The conversation was closed for privacy. Press c to reopen it.",
                now,
            );
        }
    }

    /// Applies a journal event to the open conversation. Reads by staff cause no reload, or two consoles would trigger
    /// each other forever.
    pub(crate) fn apply_conversation_event(&mut self, event: &JournalEvent, now: Now) {
        let Some(talk) = self.conversation_mut() else { return };
        match event {
            JournalEvent::Consultation { patient, step, by } if patient.as_str() == talk.patient => {
                let is_looking =
                    matches!(step, ConsultationStep::Read { .. } | ConsultationStep::FileOpened { .. });
                talk.is_stale |= !(is_looking && by.is_some());
                // Blank a withdrawn message locally, because nothing is reloaded while the user is scrolled up.
                if let (ConsultationStep::Withdrawn { message }, Some(shown)) = (step, &mut talk.shown)
                    && let Some(gone) = shown.messages.iter_mut().find(|known| known.number == *message)
                {
                    (gone.text, gone.attachment, gone.waits) = (None, None, false);
                    gone.state = MessageState::Withdrawn;
                    gone.state_since = rfc3339(now.wall);
                }
            }
            JournalEvent::Access { patient, step: AccessStep::Revoked { who }, .. }
                if patient.as_str() == talk.patient && talk.reader.as_ref() == Some(who) =>
            {
                self.close_revoked_conversation(now);
            }
            // A patient's first access grant removes ward-wide access, so reload to check whether the reader still has
            // it.
            JournalEvent::Access { patient, step: AccessStep::Granted { .. }, .. } => {
                talk.is_stale |= patient.as_str() == talk.patient;
            }
            _ => {}
        }
    }

    fn close_revoked_conversation(&mut self, now: Now) {
        self.close_conversation();
        self.show_notice(
            Tone::Warning,
            "The conversation was closed: you no longer have access to this patient.",
            now,
        );
    }

    /// The next request for messages, if any. New messages are not fetched while the user is scrolled up, so they stay
    /// unread.
    pub(crate) fn next_conversation_request(&mut self) -> Option<ConsoleRequest> {
        let is_gone = self.gone.is_some();
        let talk = self.conversation_mut().filter(|talk| talk.awaits.is_none() && !is_gone)?;
        let deed = match mem::take(&mut talk.wants_earlier).then(|| talk.earlier()).flatten() {
            Some(before) => ConversationAction::Earlier(before),
            None if talk.up == 0 && mem::take(&mut talk.is_stale) => ConversationAction::Latest,
            None => return None,
        };
        talk.awaits = Some(deed.clone());
        Some(ConsoleRequest::Talk { patient: talk.patient.clone(), deed })
    }

    /// Applies a response to the open conversation. It is ignored if the conversation has since been closed or
    /// reopened.
    pub(crate) fn apply_conversation_response(
        &mut self,
        patient: &str,
        deed: &ConversationAction,
        answer: &ConsoleResponse,
        now: Now,
    ) {
        let Some(talk) = self.conversation_mut().filter(|talk| talk.patient == patient) else { return };
        let is_awaited = talk.awaits.take_if(|awaited| awaited == deed).is_some();
        match (deed, answer) {
            (_, ConsoleResponse::Talked(ConversationResult::Shown(given))) if is_awaited => {
                talk.take(deed, given.clone());
            }
            (ConversationAction::Open { .. }, ConsoleResponse::Talked(ConversationResult::NoAccess))
                if is_awaited =>
            {
                self.close_conversation();
                self.screens.push(Screen::prompt(patient, Prompt::Reason, ""));
            }
            (ConversationAction::Open { .. }, _) if is_awaited => self.close_conversation(),
            (_, ConsoleResponse::Talked(ConversationResult::NoAccess)) if is_awaited => {
                self.close_revoked_conversation(now);
            }
            (ConversationAction::Write { text, file, reader }, ConsoleResponse::Refused(_))
                if *reader == talk.reader =>
            {
                talk.restore_draft(text, file.as_ref());
            }
            _ => {}
        }
    }

    /// The action that sends the open conversation's draft.
    pub(crate) fn writing(&self) -> Option<ConversationAction> {
        let OpenConversation { field, file, reader, .. } = self.conversation()?;
        Some(ConversationAction::Write {
            text: field.text().to_owned(),
            file: file.clone(),
            reader: reader.clone(),
        })
    }
}
