//! A conversation in the words of people, the same for verbs and screens. What somebody typed stays text.

use gateway_model::{
    text::{bytes, several},
    time,
    view::{AttachmentView, Computer, ConversationView, MessageKind, MessageState, MessageView},
};
use host::text::{harmless, wrap};
use protocol::time::UnixMillis;

/// Stands before each row of a text, so that no text can look like another message.
const QUOTE: &str = "| ";

/// What becomes of a message to a patient whose computer stands so.
pub const fn computer(computer: Computer) -> &'static str {
    match computer {
        Computer::Connected => "their computer is connected",
        Computer::CannotAnswer => {
            "their program is an older one: it gets the text as a notice, no files, and cannot answer"
        }
        Computer::Away => "their computer is off: they get messages when they are back",
        Computer::None => "no computer is paired: nothing reaches them until one is",
    }
}

/// `3  14:03:22  Patient C: read by Nurse A, WAITS FOR AN ANSWER`. `patient`: what they are called.
pub fn heading(message: &MessageView, patient: &str, now: UnixMillis) -> String {
    let who = match message.by.as_deref() {
        None => patient,
        Some("") => "the clinic",
        Some(name) => name,
    };
    let took = if message.kind == MessageKind::EmergencyAccess { " took EMERGENCY ACCESS" } else { "" };
    let written = message.written.as_ref().map(|time| format!("written {}", time::moment_of(time, now)));
    let notice = message.as_notice.then(|| "as a notice, without files or an answer".into());
    let waits = message.waits.then(|| "WAITS FOR AN ANSWER".into());
    let about: Vec<String> =
        written.into_iter().chain([state(message, now)]).chain(notice).chain(waits).collect();
    let time = time::moment_of(&message.time, now);
    harmless(&format!("{}  {time}  {who}{took}: {}", message.number, about.join(", ")))
}

fn state(message: &MessageView, now: UnixMillis) -> String {
    let since = time::shortly(&message.state_since, now);
    match (message.state, &message.read_by) {
        (MessageState::Waiting, _) => "not arrived yet".into(),
        (MessageState::Delivered, _) if message.by.is_some() => "arrived, not read yet".into(),
        (MessageState::Delivered, _) => "not read yet".into(),
        (MessageState::Read, Some(who)) => format!("read {since} by {who}"),
        (MessageState::Read, None) => format!("read {since}"),
        (MessageState::Withdrawn, _) => format!("WITHDRAWN {since}"),
    }
}

/// Its text and its file, in rows of at most so many columns.
pub fn body(message: &MessageView, width: usize) -> Vec<String> {
    let text = wrap(message.text.as_deref().unwrap_or_default(), width.saturating_sub(QUOTE.len()).max(1));
    let file = message.attachment.iter().flat_map(|attached| wrap(&file(attached), width.max(1)));
    text.iter().map(|row| format!("{QUOTE}{row}").trim_end().to_owned()).chain(file).collect()
}

/// `picture wound.jpg, 2.1 MB, 40 % of it is here`.
pub(crate) fn file(file: &AttachmentView) -> String {
    let far = match file.received {
        None => ", NOT HERE: what came was not this file".into(),
        Some(_) if is_here(file) => String::new(),
        Some(received) => format!(", {} % of it is here", percent(received, file.size)),
    };
    format!("{} {}, {}{far}", file.kind.said(), harmless(&file.name), size(file.size))
}

/// Whether it can be saved.
pub fn is_here(file: &AttachmentView) -> bool {
    file.received == Some(file.size)
}

pub fn size(count: u32) -> String {
    if count < 1_000 { several(count, "byte") } else { bytes(count.into()) }
}

pub fn percent(part: u32, all: u32) -> u64 {
    u64::from(part) * 100 / u64::from(all.max(1))
}

/// `3 not read`, of those before the messages that are shown: they go on waiting.
pub fn unread_before(shown: &ConversationView) -> Option<String> {
    shown.before.filter(|_| shown.unread > 0).map(|_| format!("{} not read", shown.unread))
}

/// What came of "needs no answer", for so many messages.
pub fn settled(count: usize, patient: &str) -> String {
    match count {
        0 => format!("nothing of {patient} waits for an answer"),
        count => format!("no answer is needed to {} of {patient}", several(count, "message")),
    }
}

#[cfg(test)]
mod tests {
    use gateway_model::fixtures::written;
    use protocol::consult::FileKind;

    use super::*;

    #[test]
    fn a_text_cannot_move_the_screen_or_pass_for_another_message() {
        let forged = written(1, None, "fine\u{1b}[2J\u{202e}\n2  14:00:00  Doctor A: read");
        assert_eq!(body(&forged, 80), ["| fine [2J", "| 2  14:00:00  Doctor A: read"]);
    }

    #[test]
    fn a_heading_says_who_wrote_how_far_it_is_and_whether_it_waits() {
        let (asked, answer) = (written(1, None, "Is it bad?"), written(2, Some("Doctor A"), "No"));
        let read_by = Some("Nurse A".into());
        for (message, part) in [
            (asked.clone(), "Patient C: not read yet, WAITS FOR AN ANSWER"),
            (MessageView { state: MessageState::Read, read_by, ..asked }, "by Nurse A, WAITS"),
            (answer.clone(), "Doctor A: arrived, not read yet"),
            (MessageView { as_notice: true, ..answer.clone() }, "as a notice"),
            (MessageView { state: MessageState::Withdrawn, ..answer.clone() }, "Doctor A: WITHDRAWN"),
            (MessageView { kind: MessageKind::EmergencyAccess, ..answer }, "Doctor A took EMERGENCY ACCESS"),
            (written(3, Some(""), "Hello"), "the clinic: "),
        ] {
            let said = heading(&message, "Patient C", UnixMillis(0));
            assert!(said.contains(part), "{part} in {said}");
        }
    }

    #[test]
    fn a_file_says_what_it_is_and_how_far() {
        let of = |received| {
            file(&AttachmentView { name: "a.png".into(), kind: FileKind::Png, size: 2_000_000, received })
        };
        assert_eq!(of(Some(2_000_000)), "picture a.png, 2.0 MB");
        assert_eq!(of(Some(1_999_999)), "picture a.png, 2.0 MB, 99 % of it is here");
        assert!(of(None).contains("NOT HERE"));
    }
}
