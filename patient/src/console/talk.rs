//! The conversation with the clinic as a screen knows it, and in a patient's words. What is typed stays here, whatever else is shown.

use host::text::harmless;
use protocol::{
    consult::{FileState, Status},
    id::MessageId,
    time::Now,
};

use super::{
    input::Act,
    reading::{DARK, Page, Reading, Shown},
    state::Screen,
    trouble::clinic,
    typing::Run,
};
use crate::{
    agent::AgentCommand,
    conversation::{AT_ONCE, Conversation, Enclosure, Letter, Wish},
    wording::{NO_CONVERSATION, moment, sentence},
};

/// A row of a message: which message, and how many of its rows are above.
pub(super) type Row = (MessageId, usize);

/// What a drawing has shown of the conversation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Seen {
    /// Where Up leads; none: nothing is above.
    pub(super) up: Option<Row>,
    /// Where Down leads; none: to the end.
    pub(super) down: Option<Row>,
    /// The first row; none: the end is shown, and stays so.
    pub(super) top: Option<Row>,
    /// The first and the last message that were shown to their ends.
    pub(super) ended: Option<(MessageId, MessageId)>,
}

/// What keys mean on its page.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Mode {
    #[default]
    Text,
    File,
    /// It asks whether to withdraw this.
    Withdraw(MessageId),
}

/// What is typed.
#[derive(Clone, Default)]
pub(super) struct Typed {
    pub(super) text: String,
    /// The path of a file to go with it.
    pub(super) file: String,
}

#[derive(Default)]
pub(super) struct Talk {
    /// The newest messages, oldest first.
    pub(super) letters: Vec<Letter>,
    pub(super) older: usize,
    pub(super) unread: usize,
    /// The last that changed, for whoever reads them out.
    pub(super) changed: Vec<Letter>,
    pub(super) fault: Option<String>,
    pub(super) is_deaf: bool,
    pub(super) typed: Typed,
    /// What the agent has not answered yet: it comes back into the line if it is refused.
    pub(super) sent: Option<Typed>,
    /// How often the agent has answered, and why it refused last time if it did.
    pub(super) answers: u64,
    pub(super) refused: Option<String>,
    /// The last answer that refused a file, counted like `answers`.
    pub(super) file_refused: Option<u64>,
    /// What is lost. It is said until the patient has written again.
    pub(super) losses: Vec<String>,
    pub(super) mode: Mode,
    pub(super) top: Option<Row>,
    /// Whether a key was pressed since it was drawn last: only then somebody looks.
    pub(super) is_looked_at: bool,
    pub(super) run: Run,
}

impl std::fmt::Debug for Talk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Talk({} messages)", self.letters.len())
    }
}

impl Talk {
    /// Takes in how it stands, and says whether something new has come.
    pub(super) fn see(&mut self, conversation: &Conversation) -> bool {
        let is_known = |letter: &Letter| self.letters.iter().any(|known| known.id == letter.id);
        let first_new = conversation.changed.iter().find(|letter| letter.is_new() && !is_known(letter));
        let has_come = conversation.unread > self.unread;
        // A long one is read from its beginning.
        self.top = self.top.or_else(|| first_new.map(|letter| (letter.id, 0)));
        self.letters.clone_from(&conversation.shown);
        (self.older, self.unread) = (conversation.older, conversation.unread);
        self.changed.extend(conversation.changed.iter().rev().take(AT_ONCE).rev().cloned());
        self.changed.drain(..self.changed.len().saturating_sub(AT_ONCE));
        has_come
    }

    /// The computer has other keys, or none: with them goes what was written, but not what is being typed.
    pub(super) fn forget(&mut self) {
        self.take_back();
        *self = Self { typed: std::mem::take(&mut self.typed), answers: self.answers, ..Self::default() };
    }

    /// What was not answered comes back into the line.
    fn take_back(&mut self) {
        if let Some(Typed { text, file }) = self.sent.take() {
            self.typed = Typed { text: text + &self.typed.text, file };
        }
    }

    pub(super) fn answer(&mut self, mut refused: Option<String>) {
        self.answers += 1;
        if let Some(why) = &mut refused {
            self.take_back();
            if self.file_refused == Some(self.answers) {
                self.typed.file.clear();
                why.push_str(" The file was taken off; your words are kept.");
            }
        } else {
            self.sent = None;
            self.losses.clear();
        }
        self.refused = refused;
    }

    /// The patient's messages that can be withdrawn, the newest first.
    pub(super) fn own(&self) -> impl Iterator<Item = &Letter> {
        self.letters.iter().rev().filter(|letter| letter.is_own() && letter.status != Status::Withdrawn)
    }

    /// That the clinic cannot get messages. It is said where somebody would write: nothing is wrong otherwise.
    pub(super) fn deafness(&self) -> Option<String> {
        self.is_deaf.then(|| NO_CONVERSATION.to_owned())
    }
}

impl Screen {
    /// Whether what is written here can ever reach the clinic. After a discharge it cannot; what was written can still be read.
    pub(super) const fn can_write(&self) -> bool {
        self.has_line() && !self.is_shut_out()
    }

    /// Opens it at the first message that is new.
    pub(super) fn open_talk(&mut self, now: Now) {
        let talk = &mut self.talk;
        talk.top = talk.letters.iter().find(|letter| letter.is_new()).map(|letter| (letter.id, 0));
        (talk.mode, talk.is_looked_at, talk.run) = (Mode::Text, true, Run::begun(now));
        self.open(Page::Talk, now);
    }

    /// Nobody is left for long on the one page where h is a letter.
    pub(super) fn leave_idle_talk(&mut self, now: Now) {
        if self.reading.page == Page::Talk && now.mono.since(self.pressed) >= DARK {
            self.reading = Reading::came(Page::Home, now);
        }
    }

    /// Takes in what was drawn.
    pub(super) fn saw(&mut self, shown: Shown) {
        self.reading.saw(shown);
        // The end stays in view, unless somebody waits there for older messages.
        if self.reading.page == Page::Talk && (shown.talk.up.is_some() || self.talk.older == 0) {
            self.talk.top = shown.talk.top;
        }
    }

    /// What was new in the last drawing, if somebody had asked for that with a key.
    pub(super) fn take_read(&mut self) -> Option<Wish> {
        let is_looked_at = std::mem::take(&mut self.talk.is_looked_at) && self.reading.page == Page::Talk;
        self.read_in_view().filter(|_| is_looked_at)
    }

    /// What is new of what was drawn last.
    pub(super) fn read_in_view(&self) -> Option<Wish> {
        let (first, last) = self.reading.seen().ended?;
        let at = |id| self.talk.letters.iter().position(|letter| letter.id == id);
        let shown = self.talk.letters.get(at(first)?..=at(last)?)?;
        let new: Vec<_> = shown.iter().filter(|letter| letter.is_new()).map(|letter| letter.id).collect();
        (!new.is_empty()).then_some(Wish::Read(new))
    }
}

pub(super) const fn wish(wish: Wish) -> Act {
    Act::Tell(AgentCommand::Talk(wish))
}

/// Stands where somebody would write, and cannot.
pub(super) fn cannot_write(screen: &Screen) -> String {
    format!("{} gets no messages from here.", clinic(screen))
}

/// That something waits to be read, if it does, and whether that tells of an emergency access.
pub(super) fn waiting(screen: &Screen) -> Option<(String, bool)> {
    let is_access = screen.talk.letters.iter().any(|letter| letter.is_new() && letter.is_access());
    let said = match screen.talk.unread {
        0 => return None,
        _ if is_access => format!("Somebody at {} has opened your record in an emergency.", clinic(screen)),
        1 => format!("{} has written to you.", clinic(screen)),
        new => format!("{} has written you {new} messages.", clinic(screen)),
    };
    Some((said, is_access))
}

/// Who wrote it and when.
pub(super) fn heading(screen: &Screen, letter: &Letter, now: Now) -> String {
    let who = match letter.by() {
        _ if letter.is_own() => "You".to_owned(),
        Some(name) => format!("{}, {}", harmless(name), clinic(screen)),
        None => clinic(screen),
    };
    format!("{who}, {}", moment(letter.time, now.wall))
}

/// How far it has come; of the clinic's only whether it is new.
pub(super) fn progress(letter: &Letter) -> String {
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

/// Its words, or what stands in their place.
pub(super) fn words(letter: &Letter) -> String {
    match letter.text() {
        None => "(This message was withdrawn.)".to_owned(),
        Some(reason) if letter.is_access() => {
            let who = letter.by().map_or_else(|| "Somebody".to_owned(), harmless);
            let reason = harmless(reason);
            format!(
                "EMERGENCY ACCESS: {who} has opened your record without being one of those who treat you.\nThe reason given: {reason}"
            )
        }
        Some(text) => text.lines().map(harmless).collect::<Vec<_>>().join("\n"),
    }
}

/// `Picture rash.png, 1.2 MB, 40 % sent`.
pub(super) fn enclosed(file: &Enclosure) -> String {
    let size = file.attachment.size();
    let share = |bytes: u32| u64::from(bytes) * 100 / u64::from(size.max(1));
    let far = match file.state {
        FileState::Sending(bytes) => format!(", {} % sent", share(bytes)),
        FileState::Receiving(bytes) => format!(", {} % here", share(bytes)),
        FileState::Whole => String::new(),
    };
    let size = match size {
        ..1_000_000 => format!("{} kB", size.div_ceil(1_000)),
        _ => format!("{:.1} MB", f64::from(size) / 1e6),
    };
    let kind = sentence(file.attachment.kind().said());
    format!("{} {}, {size}{far}", kind.trim_end_matches('.'), harmless(&file.attachment.file_name()))
}

/// All of it below its heading, for a terminal: a file is named, and never opened.
pub(super) fn in_full(letter: &Letter) -> String {
    let file = letter.file.iter().flat_map(|file| {
        let is_here = !matches!(file.state, FileState::Receiving(_));
        [Some(enclosed(file)), is_here.then(|| harmless(&file.path.to_string_lossy()))].into_iter().flatten()
    });
    std::iter::once(words(letter)).chain(file).collect::<Vec<_>>().join("\n").trim().to_owned()
}
