//! Formats the list of conversations, and a single conversation.

use gateway_console::{message_format, table::table};
use gateway_model::{
    time,
    view::{Computer, ConversationView},
};
use host::{plain, text::wrap};
use protocol::time::UnixMillis;

use super::{name_and_id, or_dash, with_label};

const INDENT: &str = "   ";

/// Formats the list of conversations, without any message text.
pub(in crate::cli) fn conversations(all: &[ConversationView], now: UnixMillis) -> String {
    let Some(first) = all.first() else {
        return "no messages yet; to write one: gateway message \"TEXT\" --to P001".into();
    };
    let time =
        |time: &Option<String>| time.as_ref().map_or_else(|| "-".into(), |at| time::moment_of(at, now));
    let rows = all.iter().map(|one| {
        let computer = match one.computer {
            Computer::Connected => "connected",
            Computer::CannotAnswer => "cannot answer",
            Computer::Away => "off",
            Computer::None => "NONE",
        };
        let unread = if one.unread == 0 { "-".into() } else { one.unread.to_string() };
        let name = or_dash(&one.name);
        [one.patient.clone(), name, time(&one.question_since), unread, time(&one.last), computer.into()]
    });
    let table = table(["PATIENT", "NAME", "WAITS SINCE", "UNREAD", "LAST", "COMPUTER"], rows);
    format!("{table}\nTo read: gateway messages {}", first.patient)
}

/// Formats a conversation, oldest message first, followed by suggested commands. `before` is the value of `--before`.
pub(in crate::cli) fn conversation(one: &ConversationView, before: Option<u64>, now: UnixMillis) -> String {
    let (id, width) = (&one.patient, plain::width().unwrap_or(usize::MAX));
    let mut lines =
        wrap(&format!("{}: {}", name_and_id(&one.name, id), message_format::computer(one.computer)), width);
    let label = message_format::unread_before(one)
        .map_or_else(|| "Earlier: ".into(), |unread| format!("Earlier, {unread}: "));
    let earlier =
        one.before.map(|first| with_label(&label, &format!("gateway messages {id} --before {first}")));
    lines.extend(earlier.into_iter().chain([String::new()]));
    for message in &one.messages {
        let heading = message_format::heading(message, one.name.as_deref().unwrap_or(id), now);
        lines.push(wrap(&heading, width - INDENT.len()).join(&format!("\n{INDENT}")));
        lines.extend(
            message_format::body(message, width - INDENT.len()).iter().map(|row| format!("{INDENT}{row}")),
        );
    }
    if one.messages.is_empty() {
        lines.push(
            before.map_or_else(
                || "no messages yet".into(),
                |first| format!("no messages before message {first}"),
            ),
        );
    }
    lines.push(String::new());
    let with_file = one
        .messages
        .iter()
        .rfind(|message| message.attachment.as_ref().is_some_and(message_format::is_fully_received));
    lines.extend(
        with_file.map(|message| format!("To save a file: gateway messages {id} --save {}", message.number)),
    );
    if let Some(since) = &one.question_since {
        lines.extend([
            format!("{id} has been awaiting a reply since {}.", time::moment_of(since, now)),
            format!("To answer: gateway message \"TEXT\" --to {id}"),
            format!("If no answer is needed: gateway messages {id} --done"),
        ]);
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use gateway_model::{fixtures, fixtures::written};

    use super::*;

    #[test]
    fn conversations_show_open_questions_and_next_commands() {
        let one = fixtures::conversation("P001", vec![written(21, None, "It hurts")]);
        let list = conversations(std::slice::from_ref(&one), UnixMillis(0));
        assert!(list.contains("WAITS SINCE") && list.contains("Nov") && !list.contains("hurts"), "{list}");
        let output = conversation(&ConversationView { unread: 3, ..one }, None, UnixMillis(0));
        for part in [
            "| It hurts",
            "3 not read: gateway messages P001 --before 21",
            "P001 has been awaiting a reply",
            "--to P001",
            "P001 --done",
        ] {
            assert!(output.contains(part), "{part} in {output}");
        }
    }
}
