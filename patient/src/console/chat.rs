//! The user interface state and wording of the conversation with the clinic. The draft is preserved while other pages
//! are shown.

use host::text::sanitise_line;
use protocol::{
    consult::{FileState, Status},
    id::MessageId,
    time::Now,
};

use super::{
    input::UiAction,
    problems::clinic,
    reading::{DISPLAY_SLEEP_AFTER, Page, Reading, VisibleText},
    state::Screen,
    typing::TypingTracker,
};
use crate::{
    agent::AgentCommand,
    conversation::{ChatMessage, Conversation, ConversationAction, LocalAttachment, MESSAGE_BATCH},
    wording::{NO_CONVERSATION, moment, sentence},
};

/// A scroll position: a message ID and a row index within that message.
pub(super) type Row = (MessageId, usize);

/// The part of the conversation that the last render displayed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct VisibleMessages {
    /// The row to scroll to on Up, or `None` if already at the top.
    pub(super) up: Option<Row>,
    /// The row to scroll to on Down, or `None` to scroll to the end.
    pub(super) down: Option<Row>,
    /// The first visible row, or `None` if the view follows the end of the conversation.
    pub(super) top: Option<Row>,
    /// The first and last messages whose final rows were visible.
    pub(super) ended: Option<(MessageId, MessageId)>,
}

/// The input mode of the conversation page.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Mode {
    #[default]
    Text,
    File,
    /// Awaiting confirmation to withdraw this message.
    Withdraw(MessageId),
}

/// The message that the patient is composing.
#[derive(Clone, Default)]
pub(super) struct DraftInput {
    pub(super) text: String,
    /// The path of the file to attach.
    pub(super) file: String,
}

#[derive(Default)]
pub(super) struct ChatState {
    /// The newest messages, oldest first.
    pub(super) letters: Vec<ChatMessage>,
    pub(super) older: usize,
    pub(super) unread: usize,
    /// Recently changed messages, for plain mode to announce.
    pub(super) changed: Vec<ChatMessage>,
    pub(super) fault: Option<String>,
    pub(super) is_deaf: bool,
    pub(super) typed: DraftInput,
    /// The submitted draft awaiting the agent's response. It returns to the input field if rejected.
    pub(super) sent: Option<DraftInput>,
    /// How many times the agent has confirmed storing a message or rejected a request. `refused` holds the reason if
    /// the last response was a rejection.
    pub(super) answers: u64,
    pub(super) refused: Option<String>,
    /// The value of `answers` at the last response that rejected an attachment.
    pub(super) file_refused: Option<u64>,
    /// Warnings about lost messages, shown until the patient next sends a message.
    pub(super) losses: Vec<String>,
    pub(super) mode: Mode,
    pub(super) top: Option<Row>,
    /// Whether a key was pressed since the last render, which shows that the patient is present to read.
    pub(super) is_looked_at: bool,
    pub(super) run: TypingTracker,
}

impl std::fmt::Debug for ChatState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Talk({} messages)", self.letters.len())
    }
}

impl ChatState {
    /// Applies a conversation update and returns whether a new unread message arrived.
    pub(super) fn apply_update(&mut self, conversation: &Conversation) -> bool {
        let is_known = |letter: &ChatMessage| self.letters.iter().any(|known| known.id == letter.id);
        let first_new = conversation.changed.iter().find(|letter| letter.is_new() && !is_known(letter));
        let has_come = conversation.unread > self.unread;
        // Scroll to the start of the first new message, in case it is longer than the window.
        self.top = self.top.or_else(|| first_new.map(|letter| (letter.id, 0)));
        self.letters.clone_from(&conversation.shown);
        (self.older, self.unread) = (conversation.older, conversation.unread);
        self.changed.extend(conversation.changed.iter().rev().take(MESSAGE_BATCH).rev().cloned());
        self.changed.drain(..self.changed.len().saturating_sub(MESSAGE_BATCH));
        has_come
    }

    /// Clears the conversation after this computer's keys are replaced or erased, but keeps the draft.
    pub(super) fn forget(&mut self) {
        self.restore_draft();
        *self = Self { typed: std::mem::take(&mut self.typed), answers: self.answers, ..Self::default() };
    }

    /// Returns a submitted but unconfirmed draft to the input field.
    fn restore_draft(&mut self) {
        if let Some(DraftInput { text, file }) = self.sent.take() {
            self.typed = DraftInput { text: text + &self.typed.text, file };
        }
    }

    pub(super) fn answer(&mut self, mut refused: Option<String>) {
        self.answers += 1;
        if let Some(why) = &mut refused {
            self.restore_draft();
            if self.file_refused == Some(self.answers) {
                self.typed.file.clear();
                why.push_str(" The file was removed; your text is still here.");
            }
        } else {
            self.sent = None;
            self.losses.clear();
        }
        self.refused = refused;
    }

    /// The patient's messages that can be withdrawn, the newest first.
    pub(super) fn own(&self) -> impl Iterator<Item = &ChatMessage> {
        self.letters.iter().rev().filter(|letter| letter.is_own() && letter.status != Status::Withdrawn)
    }

    /// Returns a notice if the gateway is too old to receive messages. It appears only on the conversation page,
    /// because nothing else is affected.
    pub(super) fn unsupported_notice(&self) -> Option<String> {
        self.is_deaf.then(|| NO_CONVERSATION.to_owned())
    }
}

impl Screen {
    /// Whether the patient can send messages to this clinic. After discharge, the conversation is read-only.
    pub(super) const fn can_write(&self) -> bool {
        self.has_active_agent() && !self.is_revoked()
    }

    /// Opens the conversation at the first unread message.
    pub(super) fn open_chat(&mut self, now: Now) {
        let talk = &mut self.talk;
        talk.top = talk.letters.iter().find(|letter| letter.is_new()).map(|letter| (letter.id, 0));
        (talk.mode, talk.is_looked_at, talk.run) = (Mode::Text, true, TypingTracker::begun(now));
        self.open(Page::Talk, now);
    }

    /// Returns from an idle conversation page to the home page, where the h key calls for help instead of typing a
    /// letter.
    pub(super) fn leave_idle_chat(&mut self, now: Now) {
        if self.reading.page == Page::Talk && now.mono.since(self.pressed) >= DISPLAY_SLEEP_AFTER {
            self.reading = Reading::opened_automatically(Page::Home, now);
        }
    }

    /// Records which content the last render displayed.
    pub(super) fn record_render(&mut self, shown: VisibleText) {
        self.reading.record_render(shown);
        // Adopt the rendered scroll position, unless the user is at the top waiting for older messages to load.
        if self.reading.page == Page::Talk && (shown.talk.up.is_some() || self.talk.older == 0) {
            self.talk.top = shown.talk.top;
        }
    }

    /// Returns a command to mark the visible messages as read, but only if a key press brought them into view.
    pub(super) fn take_read(&mut self) -> Option<ConversationAction> {
        let is_looked_at = std::mem::take(&mut self.talk.is_looked_at) && self.reading.page == Page::Talk;
        self.read_in_view().filter(|_| is_looked_at)
    }

    /// Returns a command to mark as read the unread messages that the last render displayed.
    pub(super) fn read_in_view(&self) -> Option<ConversationAction> {
        let (first, last) = self.reading.seen().ended?;
        let at = |id| self.talk.letters.iter().position(|letter| letter.id == id);
        let shown = self.talk.letters.get(at(first)?..=at(last)?)?;
        let new: Vec<_> = shown.iter().filter(|letter| letter.is_new()).map(|letter| letter.id).collect();
        (!new.is_empty()).then_some(ConversationAction::Read(new))
    }
}

pub(super) const fn conversation_action(wish: ConversationAction) -> UiAction {
    UiAction::Tell(AgentCommand::Talk(wish))
}

/// Returns the notice that replaces the input field when messages cannot be sent.
pub(super) fn cannot_write(screen: &Screen) -> String {
    format!("You can no longer write to {}.", clinic(screen))
}

/// Returns the unread-messages notice, if any, and whether it reports emergency access to the patient's record.
pub(super) fn unread_notice(screen: &Screen) -> Option<(String, bool)> {
    let is_access = screen.talk.letters.iter().any(|letter| letter.is_new() && letter.is_access());
    let text = match screen.talk.unread {
        0 => return None,
        _ if is_access => format!("Staff at {} opened your record in an emergency.", clinic(screen)),
        1 => format!("{} has written to you.", clinic(screen)),
        new => format!("{} has written you {new} messages.", clinic(screen)),
    };
    Some((text, is_access))
}

/// Formats a message's author and time.
pub(super) fn heading(screen: &Screen, letter: &ChatMessage, now: Now) -> String {
    let who = match letter.by() {
        _ if letter.is_own() => "You".to_owned(),
        Some(name) => format!("{}, {}", sanitise_line(name), clinic(screen)),
        None => clinic(screen),
    };
    format!("{who}, {}", moment(letter.time, now.wall))
}

/// Returns a message's delivery status. Messages from the clinic show only whether they are new.
pub(super) fn progress(letter: &ChatMessage) -> String {
    let is_going = letter.file.as_ref().is_some_and(|file| file.state != FileState::Whole);
    match letter.status {
        Status::Withdrawn => "",
        _ if letter.is_new() => "NEW",
        _ if !letter.is_own() => "",
        Status::Waiting => "not sent yet",
        Status::Rejected(why) => return format!("NOT SENT. {}", sentence(&why.to_string())),
        _ if is_going => "the file is still being sent",
        Status::Delivered => "at the clinic",
        Status::Read => "read",
    }
    .to_owned()
}

/// Returns a message's display text, or the notice for a withdrawal or emergency access.
pub(super) fn message_text(letter: &ChatMessage) -> String {
    match letter.text() {
        None => "(This message was withdrawn.)".to_owned(),
        Some(reason) if letter.is_access() => {
            let who = letter.by().map_or_else(|| "A staff member".to_owned(), sanitise_line);
            let reason = sanitise_line(reason);
            format!(
                "EMERGENCY ACCESS: {who}, who is not on your care team, has opened your record.\nThe reason given: {reason}"
            )
        }
        Some(text) => text.lines().map(sanitise_line).collect::<Vec<_>>().join("\n"),
    }
}

/// Describes an attachment, for example `Picture rash.png, 1.2 MB, 40 % sent`.
pub(super) fn describe_attachment(file: &LocalAttachment) -> String {
    let size = file.attachment.size();
    let share = |bytes: u32| u64::from(bytes) * 100 / u64::from(size.max(1));
    let far = match file.state {
        FileState::Sending(bytes) => format!(", {} % sent", share(bytes)),
        FileState::Receiving(bytes) => format!(", {} % received", share(bytes)),
        FileState::Whole => String::new(),
    };
    let size = match size {
        ..1_000_000 => format!("{} kB", size.div_ceil(1_000)),
        _ => format!("{:.1} MB", f64::from(size) / 1e6),
    };
    let kind = sentence(file.attachment.kind().said());
    format!("{} {}, {size}{far}", kind.trim_end_matches('.'), sanitise_line(&file.attachment.file_name()))
}

/// Formats a message body for the terminal. An attachment is described but never opened.
pub(super) fn message_body(letter: &ChatMessage) -> String {
    let file = letter.file.iter().flat_map(|file| {
        let is_here = !matches!(file.state, FileState::Receiving(_));
        [Some(describe_attachment(file)), is_here.then(|| sanitise_line(&file.path.to_string_lossy()))]
            .into_iter()
            .flatten()
    });
    std::iter::once(message_text(letter)).chain(file).collect::<Vec<_>>().join("\n").trim().to_owned()
}
