//! The conversation in sentences. A message is announced when it comes, and read out, and so counts as read, when somebody asks for it.

use std::{io, mem};

use host::{
    plain::print,
    text::{begin, harmless},
};
use protocol::{
    consult::{FileState, Status},
    id::MessageId,
    time::Now,
};

use crate::{
    console::{
        input::Act,
        state::Screen,
        talk::{Typed, cannot_write, enclosed, heading, in_full, progress, waiting, wish},
        trouble::clinic,
        typing::{is_cry, source},
    },
    conversation::{Draft, Letter, Wish},
};

/// Messages that are read out at once, where none is new.
const AT_ONCE: usize = 5;
/// Columns of a message by which it is named.
const QUOTED: usize = 40;

/// What was said of one clinic's conversation.
#[derive(Default)]
pub(super) struct Told {
    unread: usize,
    answers: u64,
    /// The oldest message that was read out last.
    oldest: Option<MessageId>,
    /// Messages that were read out before their files had come.
    awaited: Vec<MessageId>,
    /// What waits for a yes.
    asked: Option<Wish>,
}

impl Told {
    /// For a clinic that is turned to: what it refused before is no news.
    pub(super) fn of(screen: &Screen) -> Self {
        Self { answers: screen.talk.answers, ..Self::default() }
    }

    pub(super) fn tell(&mut self, screen: &mut Screen) -> io::Result<()> {
        if mem::replace(&mut self.unread, screen.talk.unread) < screen.talk.unread
            && let Some((said, _)) = waiting(screen)
        {
            print(&harmless(&format!("{said} Type m to read it.")))?;
        }
        if mem::replace(&mut self.answers, screen.talk.answers) != screen.talk.answers
            && let Some(why) = &screen.talk.refused
        {
            print(&format!("NOT SENT. {why}"))?;
            if !screen.talk.typed.text.is_empty() {
                print("Type w alone to send the same words again.")?;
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
                    print(&harmless(&format!("{} is in {}", enclosed(file), file.path.display())))?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// What a line means, if it is about the conversation.
    pub(super) fn take(&mut self, screen: &mut Screen, line: &str, now: Now) -> io::Result<Option<Act>> {
        let (word, rest) = line.split_once(' ').map_or((line, ""), |(word, rest)| (word, rest.trim()));
        let word = word.to_lowercase();
        if matches!(&*word, "y" | "yes")
            && let Some(asked) = self.asked.take()
        {
            return Ok(Some(self.carry_out(screen, asked)));
        }
        self.drop_question()?;
        let said = |text: &str| print(&harmless(text)).map(|()| Some(Act::Nothing));
        let file = source(&screen.talk.typed.file);
        match (&*word, rest) {
            ("m" | "o", "") => self.read_out(screen, word == "o", now).map(Some),
            ("w", text) if is_cry(text) => Ok(Some(screen.call_for_help(now))),
            ("w", _) if !screen.can_write() => said(&cannot_write(screen)),
            ("w", "") if file.is_none() && screen.talk.typed.text.is_empty() => {
                said("Type w, a space, and then what you want to say.")
            }
            ("w", text) => {
                print("Messages are not for emergencies: h calls for help.")?;
                // Whatever becomes of this message, its file goes with no other.
                let kept = mem::take(&mut screen.talk.typed);
                let with =
                    if file.is_some() { format!(" with the file {}", kept.file) } else { String::new() };
                let say = Wish::Say(Draft {
                    text: if text.is_empty() { kept.text } else { text.to_owned() },
                    file,
                });
                if screen.clinics.is_empty() {
                    return Ok(Some(self.carry_out(screen, say)));
                }
                // Another clinic may have come to the front while this was typed.
                self.asked = Some(say);
                said(&format!(
                    "Send this{with} to {}? Type y for yes; anything else drops it.",
                    clinic(screen)
                ))
            }
            ("f", path) => {
                path.clone_into(&mut screen.talk.typed.file);
                said(if path.is_empty() {
                    "No file is sent."
                } else {
                    "It goes with the next message: type w and your words."
                })
            }
            ("t", back) if back.chars().all(|c| c.is_ascii_digit()) => {
                let Some(letter) = screen.talk.own().nth(back.parse().unwrap_or(1_usize).saturating_sub(1))
                else {
                    return said("There is no such message of yours.");
                };
                self.asked = Some(Wish::Withdraw(letter.id));
                said(&format!("Withdraw {}? It may have been read. Type y for yes.", quoted(letter)))
            }
            _ => Ok(None),
        }
    }

    /// Anything but a yes is a no, also that another clinic comes to the front.
    pub(super) fn drop_question(&mut self) -> io::Result<()> {
        match self.asked.take() {
            Some(Wish::Say(_)) => print("NOT SENT. The message is dropped, with its file if it had one."),
            Some(_) => print("Nothing was done."),
            None => Ok(()),
        }
    }

    fn carry_out(&mut self, screen: &mut Screen, wanted: Wish) -> Act {
        if let Wish::Say(draft) = &wanted {
            screen.talk.sent.get_or_insert_with(|| Typed { text: draft.text.clone(), file: String::new() });
        }
        self.oldest = None;
        wish(wanted)
    }

    /// What is new, else the last ones; `older`: those before what was read out.
    fn read_out(&mut self, screen: &Screen, older: bool, now: Now) -> io::Result<Act> {
        let letters = &screen.talk.letters;
        let end = letters
            .iter()
            .position(|letter| older && Some(letter.id) == self.oldest)
            .unwrap_or(letters.len());
        let first_new = letters.iter().position(Letter::is_new).filter(|_| !older);
        let first = first_new.unwrap_or_else(|| end.saturating_sub(AT_ONCE));
        let told = letters.get(first..end).unwrap_or_default();
        for letter in told {
            print(harmless(&format!("{}. {}", heading(screen, letter, now), progress(letter))).trim_end())?;
            in_full(letter).lines().try_for_each(print)?;
            self.awaited
                .extend(letter.file.iter().filter(|file| file.state != FileState::Whole).map(|_| letter.id));
        }
        self.oldest = told.first().map(|letter| letter.id).or(self.oldest);
        let has_older = first > 0 || screen.talk.older > 0;
        print(if has_older {
            "Type o for older ones, or w and your words to write."
        } else {
            "That is all. Type w and your words to write."
        })?;
        let new: Vec<_> = told.iter().filter(|letter| letter.is_new()).map(|letter| letter.id).collect();
        Ok(match new.is_empty() {
            false => wish(Wish::Read(new)),
            // Before they are asked for.
            true if first < AT_ONCE && screen.talk.older > 0 => wish(Wish::Older),
            true => Act::Nothing,
        })
    }
}

fn quoted(letter: &Letter) -> String {
    let name = letter.file.as_ref().map(|file| file.attachment.file_name()).unwrap_or_default();
    format!("\"{}\"", begin(letter.text().filter(|text| !text.is_empty()).unwrap_or(&name), QUOTED))
}
