//! Formats conversations for the CLI and the console, removing control characters from user text.

use gateway_model::{
    text::{bytes, pluralise},
    time,
    view::{AttachmentView, Computer, ConversationView, MessageKind, MessageState, MessageView},
};
use host::text::{sanitise_line, wrap};
use protocol::time::UnixMillis;

/// Prefix for each line of a message body, so that its text cannot imitate another message's heading.
const QUOTE: &str = "| ";

/// Explains how the patient app's status affects message delivery.
pub const fn computer(computer: Computer) -> &'static str {
    match computer {
        Computer::Connected => "the patient app is online",
        Computer::CannotAnswer => {
            "the patient app is outdated: it shows text as a notice, gets no files and cannot answer"
        }
        Computer::Away => "the patient app is offline: messages arrive when it reconnects",
        Computer::None => "no patient app is paired: messages are delivered after pairing",
    }
}

/// A message's heading, such as `3  14:03:22  Patient C: not read yet, AWAITING REPLY`. `patient` is the display name.
pub fn heading(message: &MessageView, patient: &str, now: UnixMillis) -> String {
    let who = match message.by.as_deref() {
        None => patient,
        Some("") => "the clinic",
        Some(name) => name,
    };
    let took = if message.kind == MessageKind::EmergencyAccess { " took EMERGENCY ACCESS" } else { "" };
    let written = message.written.as_ref().map(|time| format!("written {}", time::moment_of(time, now)));
    let notice = message.as_notice.then(|| "as a notice, without files or an answer".into());
    let waits = message.waits.then(|| "AWAITING REPLY".into());
    let about: Vec<String> =
        written.into_iter().chain([state(message, now)]).chain(notice).chain(waits).collect();
    let time = time::moment_of(&message.time, now);
    sanitise_line(&format!("{}  {time}  {who}{took}: {}", message.number, about.join(", ")))
}

fn state(message: &MessageView, now: UnixMillis) -> String {
    let since = time::shortly(&message.state_since, now);
    match (message.state, &message.read_by) {
        (MessageState::Waiting, _) => "not delivered yet".into(),
        (MessageState::Delivered, _) if message.by.is_some() => "delivered, not read yet".into(),
        (MessageState::Delivered, _) => "not read yet".into(),
        (MessageState::Read, Some(who)) => format!("read {since} by {who}"),
        (MessageState::Read, None) => format!("read {since}"),
        (MessageState::Withdrawn, _) => format!("WITHDRAWN {since}"),
    }
}

/// A message's text and attachment description, wrapped to `width` columns.
pub fn body(message: &MessageView, width: usize) -> Vec<String> {
    let text = wrap(message.text.as_deref().unwrap_or_default(), width.saturating_sub(QUOTE.len()).max(1));
    let file = message.attachment.iter().flat_map(|attached| wrap(&file(attached), width.max(1)));
    text.iter().map(|row| format!("{QUOTE}{row}").trim_end().to_owned()).chain(file).collect()
}

/// Describes an attachment, such as `picture wound.jpg, 2.1 MB, 40 % received`.
pub(crate) fn file(file: &AttachmentView) -> String {
    let far = match file.received {
        None => ", UNAVAILABLE: the upload was invalid".into(),
        Some(_) if is_fully_received(file) => String::new(),
        Some(received) => format!(", {} % received", percent(received, file.size)),
    };
    format!("{} {}, {}{far}", file.kind.said(), sanitise_line(&file.name), size(file.size))
}

/// Whether the gateway has received the whole attachment.
pub fn is_fully_received(file: &AttachmentView) -> bool {
    file.received == Some(file.size)
}

pub fn size(count: u32) -> String {
    if count < 1_000 { pluralise(count, "byte") } else { bytes(count.into()) }
}

pub fn percent(part: u32, all: u32) -> u64 {
    u64::from(part) * 100 / u64::from(all.max(1))
}

/// A label such as `3 not read` for the unread messages that precede the displayed ones.
pub fn unread_before(shown: &ConversationView) -> Option<String> {
    shown.before.filter(|_| shown.unread > 0).map(|_| format!("{} not read", shown.unread))
}

/// The confirmation after `count` messages were marked as needing no answer.
pub fn settled(count: usize, patient: &str) -> String {
    match count {
        0 => format!("no message from {patient} is awaiting a reply"),
        count => format!("marked {} from {patient} as needing no answer", pluralise(count, "message")),
    }
}

#[cfg(test)]
mod tests {
    use gateway_model::fixtures::written;
    use protocol::consult::FileKind;

    use super::*;

    #[test]
    fn message_text_cannot_inject_escapes_or_forge_a_heading() {
        let forged = written(1, None, "fine\u{1b}[2J\u{202e}\n2  14:00:00  Doctor A: read");
        assert_eq!(body(&forged, 80), ["| fine [2J", "| 2  14:00:00  Doctor A: read"]);
    }

    #[test]
    fn heading_shows_author_and_delivery_state() {
        let (asked, answer) = (written(1, None, "Is it bad?"), written(2, Some("Doctor A"), "No"));
        let read_by = Some("Nurse A".into());
        for (message, part) in [
            (asked.clone(), "Patient C: not read yet, AWAITING REPLY"),
            (MessageView { state: MessageState::Read, read_by, ..asked }, "by Nurse A, AWAITING"),
            (answer.clone(), "Doctor A: delivered, not read yet"),
            (MessageView { as_notice: true, ..answer.clone() }, "as a notice"),
            (MessageView { state: MessageState::Withdrawn, ..answer.clone() }, "Doctor A: WITHDRAWN"),
            (MessageView { kind: MessageKind::EmergencyAccess, ..answer }, "Doctor A took EMERGENCY ACCESS"),
            (written(3, Some(""), "Hello"), "the clinic: "),
        ] {
            let heading_text = heading(&message, "Patient C", UnixMillis(0));
            assert!(heading_text.contains(part), "{part} in {heading_text}");
        }
    }

    #[test]
    fn attachment_shows_type_size_and_progress() {
        let of = |received| {
            file(&AttachmentView { name: "a.png".into(), kind: FileKind::Png, size: 2_000_000, received })
        };
        assert_eq!(of(Some(2_000_000)), "picture a.png, 2.0 MB");
        assert_eq!(of(Some(1_999_999)), "picture a.png, 2.0 MB, 99 % received");
        assert!(of(None).contains("UNAVAILABLE"));
    }
}
