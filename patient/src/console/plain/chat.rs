//! The conversation in plain-text mode. A message is announced on arrival, but printed and marked as read only on
//! request.

use std::{io, mem};

use host::{
    plain::print,
    text::{sanitise_line, truncate_to_width},
};
use protocol::{
    consult::{FileState, Status},
    id::MessageId,
    time::Now,
};

use crate::{
    console::{
        chat::{
            DraftInput, cannot_write, conversation_action, describe_attachment, heading, message_body,
            progress, unread_notice,
        },
        input::UiAction,
        problems::clinic,
        state::Screen,
        typing::{is_help_request, source},
    },
    conversation::{ChatMessage, ConversationAction, Draft},
};

/// The number of messages printed at a time when none is unread.
const BATCH_SIZE: usize = 5;
/// Maximum width, in columns, of the excerpt that identifies a message.
const QUOTED: usize = 40;

/// Tracks what has been printed of one clinic's conversation.
#[derive(Default)]
pub(super) struct PrintedConversation {
    unread: usize,
    answers: u64,
    /// The oldest message in the batch printed last.
    oldest: Option<MessageId>,
    /// Messages that were printed before their attachments finished downloading.
    awaited: Vec<MessageId>,
    /// The action that is awaiting the user's confirmation.
    asked: Option<ConversationAction>,
}

impl PrintedConversation {
    /// Creates the state after switching to a clinic, without reporting its earlier rejections again.
    pub(super) fn of(screen: &Screen) -> Self {
        Self { answers: screen.talk.answers, ..Self::default() }
    }

    pub(super) fn print_changes(&mut self, screen: &mut Screen) -> io::Result<()> {
        if mem::replace(&mut self.unread, screen.talk.unread) < screen.talk.unread
            && let Some((text, _)) = unread_notice(screen)
        {
            print(&sanitise_line(&format!("{text} Type m to read it.")))?;
        }
        if mem::replace(&mut self.answers, screen.talk.answers) != screen.talk.answers
            && let Some(why) = &screen.talk.refused
        {
            print(&format!("NOT SENT. {why}"))?;
            if !screen.talk.typed.text.is_empty() {
                print("Type w alone to send the same text again.")?;
            }
        }
        for letter in mem::take(&mut screen.talk.changed) {
            match &letter.file {
                _ if letter.status == Status::Withdrawn => print("A message was withdrawn.")?,
                _ if letter.is_own() => {
                    print(&format!("Your message {}: {}", quoted(&letter), progress(&letter)))?;
                }
                Some(file) if file.state == FileState::Whole && self.awaited.contains(&letter.id) => {
                    self.awaited.retain(|id| *id != letter.id);
                    print(&sanitise_line(&format!(
                        "{} is saved at {}",
                        describe_attachment(file),
                        file.path.display()
                    )))?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Handles a typed conversation command. Returns `None` for any other line.
    pub(super) fn handle_line(
        &mut self,
        screen: &mut Screen,
        line: &str,
        now: Now,
    ) -> io::Result<Option<UiAction>> {
        let (word, rest) = line.split_once(' ').map_or((line, ""), |(word, rest)| (word, rest.trim()));
        let word = word.to_lowercase();
        if matches!(&*word, "y" | "yes")
            && let Some(asked) = self.asked.take()
        {
            return Ok(Some(self.execute(screen, asked)));
        }
        self.drop_question()?;
        let print_line = |text: &str| print(&sanitise_line(text)).map(|()| Some(UiAction::Nothing));
        let file = source(&screen.talk.typed.file);
        match (&*word, rest) {
            ("m" | "o", "") => self.print_messages(screen, word == "o", now).map(Some),
            ("w", text) if is_help_request(text) => Ok(Some(screen.call_for_help(now))),
            ("w", _) if !screen.can_write() => print_line(&cannot_write(screen)),
            ("w", "") if file.is_none() && screen.talk.typed.text.is_empty() => {
                print_line("Type w, a space, and then what you want to say.")
            }
            ("w", text) => {
                print("Messages are not for emergencies: h calls for help.")?;
                // Clear the attachment now, so that it cannot be sent with a later message by accident.
                let kept = mem::take(&mut screen.talk.typed);
                let with =
                    if file.is_some() { format!(" with the file {}", kept.file) } else { String::new() };
                let action = ConversationAction::Say(Draft {
                    text: if text.is_empty() { kept.text } else { text.to_owned() },
                    file,
                });
                if screen.clinics.is_empty() {
                    return Ok(Some(self.execute(screen, action)));
                }
                // Confirm the recipient, because the current clinic may have changed while the patient was typing.
                self.asked = Some(action);
                print_line(&format!(
                    "Send this{with} to {}? Type y for yes; anything else discards it.",
                    clinic(screen)
                ))
            }
            ("f", path) => {
                path.clone_into(&mut screen.talk.typed.file);
                print_line(if path.is_empty() {
                    "No file is attached."
                } else {
                    "The file will be attached to your next message. Type w and your message."
                })
            }
            ("t", back) if back.chars().all(|c| c.is_ascii_digit()) => {
                let Some(letter) = screen.talk.own().nth(back.parse().unwrap_or(1_usize).saturating_sub(1))
                else {
                    return print_line("There is no such message to withdraw.");
                };
                self.asked = Some(ConversationAction::Withdraw(letter.id));
                print_line(&format!("Withdraw {}? It may have been read. Type y for yes.", quoted(letter)))
            }
            _ => Ok(None),
        }
    }

    /// Cancels the action awaiting confirmation. Called for any answer but yes, and when the clinic changes.
    pub(super) fn drop_question(&mut self) -> io::Result<()> {
        match self.asked.take() {
            Some(ConversationAction::Say(_)) => {
                print("NOT SENT. The message and any attached file were discarded.")
            }
            Some(_) => print("The message was not withdrawn."),
            None => Ok(()),
        }
    }

    fn execute(&mut self, screen: &mut Screen, wanted: ConversationAction) -> UiAction {
        if let ConversationAction::Say(draft) = &wanted {
            screen
                .talk
                .sent
                .get_or_insert_with(|| DraftInput { text: draft.text.clone(), file: String::new() });
        }
        self.oldest = None;
        conversation_action(wanted)
    }

    /// Prints the unread messages, or the latest if all are read. With `older`, prints the batch before the one printed
    /// last.
    fn print_messages(&mut self, screen: &Screen, older: bool, now: Now) -> io::Result<UiAction> {
        let letters = &screen.talk.letters;
        let end = letters
            .iter()
            .position(|letter| older && Some(letter.id) == self.oldest)
            .unwrap_or(letters.len());
        let first_new = letters.iter().position(ChatMessage::is_new).filter(|_| !older);
        let first = first_new.unwrap_or_else(|| end.saturating_sub(BATCH_SIZE));
        let shown = letters.get(first..end).unwrap_or_default();
        for letter in shown {
            print(
                sanitise_line(&format!("{}. {}", heading(screen, letter, now), progress(letter))).trim_end(),
            )?;
            message_body(letter).lines().try_for_each(print)?;
            self.awaited
                .extend(letter.file.iter().filter(|file| file.state != FileState::Whole).map(|_| letter.id));
        }
        self.oldest = shown.first().map(|letter| letter.id).or(self.oldest);
        let has_older = first > 0 || screen.talk.older > 0;
        print(if has_older {
            "Type o for older messages, or w and your message to write."
        } else {
            "No older messages. Type w and your message to write."
        })?;
        let new: Vec<_> = shown.iter().filter(|letter| letter.is_new()).map(|letter| letter.id).collect();
        Ok(match new.is_empty() {
            false => conversation_action(ConversationAction::Read(new)),
            // Prefetch older messages before the user asks for them.
            true if first < BATCH_SIZE && screen.talk.older > 0 => {
                conversation_action(ConversationAction::Older)
            }
            true => UiAction::Nothing,
        })
    }
}

fn quoted(letter: &ChatMessage) -> String {
    let name = letter.file.as_ref().map(|file| file.attachment.file_name()).unwrap_or_default();
    format!(
        "\"{}\"",
        truncate_to_width(letter.text().filter(|text| !text.is_empty()).unwrap_or(&name), QUOTED)
    )
}
