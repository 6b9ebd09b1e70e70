//! The conversation with a patient as this screen has it. Asking for messages marks them as read and stands in the journal, so they are
//! asked for only while somebody looks, and forgotten when that person has gone.

mod asking;

use std::{collections::BTreeMap, mem};

use gateway_model::{
    event::rfc3339,
    journal::{AccessStep, ConsultationStep, JournalEvent},
    text::Tone,
    view::{Computer, ConversationView, MessageKind, MessageState, MessageView},
};
use protocol::{consult::MAX_TEXT, time::Now};

pub(crate) use self::asking::{Deed, Talked, carry_out};
use crate::{
    ask::{Answer, Ask},
    field::Field,
    screen::Screen,
    state::State,
};

/// An open conversation.
#[derive(Debug, Default)]
pub(crate) struct Talk {
    pub(crate) patient: String,
    /// Who has opened it; absent: nobody has a PIN here.
    reader: Option<String>,
    /// Absent: the gateway has not given it yet.
    pub(crate) shown: Option<ConversationView>,
    pub(crate) field: Field,
    /// The path of what goes with the next message.
    pub(crate) file: Option<String>,
    /// How many lines it is scrolled up from its end.
    pub(crate) up: usize,
    /// Whether something has happened in it since it was given.
    pub(crate) is_stale: bool,
    pub(crate) wants_earlier: bool,
    /// The messages that were asked for and have not come.
    awaits: Option<Deed>,
    /// What `plain` has said of each message; here, so that it is forgotten with the rest.
    pub(crate) told: BTreeMap<u64, String>,
}

/// What is typed in a line of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Prompt {
    /// The path of a file to send.
    Attach,
    /// The number of a message whose file is saved.
    Save,
    /// Where the file of this message goes.
    SaveAs(u64),
    /// The number of a message that is taken back.
    Withdraw,
    /// Why somebody needs a patient who is not theirs.
    Reason,
}

impl Prompt {
    /// What is asked, and what one should know. `name`: the patient's.
    pub(crate) fn wording(self, name: &str) -> (String, &'static str) {
        match self {
            Self::Attach => (
                "Which file goes with the message?".into(),
                "Its path: a picture, PDF or .txt file up to 20 MB. Empty: none.",
            ),
            Self::Save => ("The file of which message?".into(), "Its number stands before it."),
            Self::SaveAs(_) => ("Save it as?".into(), "A file or a folder. Nothing is overwritten."),
            Self::Withdraw => ("Withdraw which message of yours?".into(), "Its number stands before it."),
            Self::Reason => (
                format!("{name} is not your patient. Why can it not wait?"),
                "A reason and Enter: EMERGENCY ACCESS for an hour, and the patient is told. Else Esc; who has them: gateway access list",
            ),
        }
    }
}

impl Talk {
    /// It is on the screen before its messages are: what somebody types meanwhile must not be taken for keys.
    pub(crate) fn opening(patient: String, reader: Option<String>, deed: Deed) -> Self {
        Self { patient, reader, field: Field::new(MAX_TEXT), awaits: Some(deed), ..Self::default() }
    }

    /// The oldest first.
    pub(crate) fn messages(&self) -> &[MessageView] {
        self.shown.as_ref().map_or(&[], |shown| &shown.messages)
    }

    pub(crate) fn message(&self, number: u64) -> Option<&MessageView> {
        self.messages().iter().find(|message| message.number == number)
    }

    /// Whether who reads may take it back.
    pub(crate) fn is_own(&self, message: &MessageView) -> bool {
        message.by.as_deref() == Some(self.reader.as_deref().unwrap_or_default())
            && message.kind == MessageKind::Text
            && message.state != MessageState::Withdrawn
    }

    pub(crate) fn waits(&self) -> bool {
        self.shown.as_ref().is_some_and(|shown| shown.question_since.is_some())
    }

    /// The number before which there are more.
    pub(crate) fn earlier(&self) -> Option<u64> {
        self.shown.as_ref()?.before
    }

    /// Keeps it within what is here; whoever scrolls beyond that wants more.
    pub(crate) fn clamp(&mut self, last: usize) {
        self.wants_earlier |= self.up > last;
        self.up = self.up.min(last);
    }

    fn take(&mut self, deed: &Deed, mut given: ConversationView) {
        if let (Deed::Earlier(_), Some(shown)) = (deed, &mut self.shown) {
            given.messages.append(&mut shown.messages);
        }
        (self.shown, self.wants_earlier) = (Some(given), false);
    }

    /// Nobody types it all again.
    fn give_back(&mut self, text: &str, file: Option<&String>) {
        self.field = Field::with(MAX_TEXT, format!("{text} {}", self.field.text()).trim());
        self.file = self.file.take().or_else(|| file.cloned());
    }
}

impl State {
    pub(crate) fn talk(&self) -> Option<&Talk> {
        self.screens
            .iter()
            .find_map(|screen| if let Screen::Talk(talk) = screen { Some(&**talk) } else { None })
    }

    pub(crate) fn talk_mut(&mut self) -> Option<&mut Talk> {
        let mut screens = self.screens.iter_mut();
        screens.find_map(|screen| if let Screen::Talk(talk) = screen { Some(&mut **talk) } else { None })
    }

    /// Forgets it, with all that lies on it.
    fn close_talk(&mut self) {
        if let Some(at) = self.screens.iter().position(|screen| matches!(screen, Screen::Talk(_))) {
            self.screens.truncate(at);
        }
    }

    /// How a patient's computer stands now; that its program is an older one, only the conversation knows.
    pub(crate) fn computer(&self, patient: &str) -> Computer {
        let told = self.talk().filter(|talk| talk.patient == patient).and_then(|talk| talk.shown.as_ref());
        match self.patient(patient) {
            Some(bed) if bed.connected => match told.map(|told| told.computer) {
                Some(Computer::CannotAnswer) => Computer::CannotAnswer,
                _ => Computer::Connected,
            },
            Some(bed) if bed.has_computer => Computer::Away,
            _ => Computer::None,
        }
    }

    /// Closes it when who opened it is not here any more. Also where nobody has a PIN: an empty room reads nothing.
    pub(crate) fn guard_talk(&mut self, now: Now) {
        let Some(talk) = self.talk().filter(|talk| talk.shown.is_some()) else { return };
        let is_other = !self.calls.list.staff.is_empty()
            && (talk.reader.is_none() || talk.reader.as_deref() != self.desk.name());
        if is_other || self.desk.is_idle(now.mono) {
            self.close_talk();
            self.say(Tone::Plain, "The conversation is closed: nobody was here. c opens it again.", now);
        }
    }

    /// Takes note of what happened. That staff have read something is no news, or two screens would keep each other reading.
    pub(crate) fn see_in_talk(&mut self, happening: &JournalEvent, now: Now) {
        let Some(talk) = self.talk_mut() else { return };
        match happening {
            JournalEvent::Consultation { patient, step, by } if patient.as_str() == talk.patient => {
                let is_looking =
                    matches!(step, ConsultationStep::Read { .. } | ConsultationStep::FileOpened { .. });
                talk.is_stale |= !(is_looking && by.is_some());
                // Also far up, where nothing is asked for again.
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
                self.lose_talk(now);
            }
            // A first grant to somebody else ends it, too; the gateway says whether it has.
            JournalEvent::Access { patient, step: AccessStep::Granted { .. }, .. } => {
                talk.is_stale |= patient.as_str() == talk.patient;
            }
            _ => {}
        }
    }

    fn lose_talk(&mut self, now: Now) {
        self.close_talk();
        self.say(Tone::Warning, "The conversation is closed: this is not your patient any more.", now);
    }

    /// The messages that should be asked for now. Who reads far up does not see new ones, so these wait and stay unread.
    pub(crate) fn wanted_in_talk(&mut self) -> Option<Ask> {
        let is_gone = self.gone.is_some();
        let talk = self.talk_mut().filter(|talk| talk.awaits.is_none() && !is_gone)?;
        let deed = match mem::take(&mut talk.wants_earlier).then(|| talk.earlier()).flatten() {
            Some(before) => Deed::Earlier(before),
            None if talk.up == 0 && mem::take(&mut talk.is_stale) => Deed::Latest,
            None => return None,
        };
        talk.awaits = Some(deed.clone());
        Some(Ask::Talk { patient: talk.patient.clone(), deed })
    }

    /// What an answer does to the conversation. One that comes when that is closed, or opened anew, is dropped.
    pub(crate) fn hear_in_talk(&mut self, patient: &str, deed: &Deed, answer: &Answer, now: Now) {
        let Some(talk) = self.talk_mut().filter(|talk| talk.patient == patient) else { return };
        let is_awaited = talk.awaits.take_if(|awaited| awaited == deed).is_some();
        match (deed, answer) {
            (_, Answer::Talked(Talked::Shown(given))) if is_awaited => talk.take(deed, given.clone()),
            (Deed::Open { .. }, Answer::Talked(Talked::NoAccess)) if is_awaited => {
                self.close_talk();
                self.screens.push(Screen::prompt(patient, Prompt::Reason, ""));
            }
            (Deed::Open { .. }, _) if is_awaited => self.close_talk(),
            (_, Answer::Talked(Talked::NoAccess)) if is_awaited => self.lose_talk(now),
            (Deed::Write { text, file, reader }, Answer::Refused(_)) if *reader == talk.reader => {
                talk.give_back(text, file.as_ref());
            }
            _ => {}
        }
    }

    /// Writing this in the open conversation.
    pub(crate) fn writing(&self) -> Option<Deed> {
        let Talk { field, file, reader, .. } = self.talk()?;
        Some(Deed::Write { text: field.text().to_owned(), file: file.clone(), reader: reader.clone() })
    }
}
