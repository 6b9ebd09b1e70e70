//! Conversations in plain mode. Each message is printed once. An input line is a message, unless it is a single letter,
//! which is a command.

use crossterm::event::KeyCode;
use gateway_model::{text, text::Tone};
use protocol::{consult::MAX_TEXT, time::Now};

use crate::{
    field::Field,
    input,
    input::{KeyOutcome, choices, matching},
    message_format,
    screen::{Menu, Screen},
    state::State,
};

/// Returns the open conversation's unprinted lines. `is_first` adds the heading and the key help.
pub(super) fn news(state: &mut State, is_first: bool, now: Now) -> Vec<String> {
    let Some(patient) = state.conversation().map(|talk| talk.patient.clone()) else { return Vec::new() };
    let name = state.names.get(&patient).to_owned();
    let (mut lines, width) = (Vec::new(), host::plain::width().unwrap_or(usize::MAX));
    if is_first {
        lines.push(format!(
            "Conversation with {name}; {}.",
            message_format::computer(state.computer(&patient))
        ));
    }
    if let Some(talk) = state.conversation_mut() {
        for message in talk.shown.iter().flat_map(|shown| &shown.messages) {
            let heading = message_format::heading(message, &name, now.wall);
            let file = message
                .attachment
                .as_ref()
                .filter(|file| message_format::is_fully_received(file))
                .map(message_format::file);
            let stands = format!("{:?} {} {file:?}", message.state, message.waits);
            match talk.printed.insert(message.number, stands.clone()) {
                None => lines.extend([heading].into_iter().chain(message_format::body(message, width))),
                Some(previous) if previous != stands => lines.extend([heading].into_iter().chain(file)),
                Some(_) => {}
            }
        }
    }
    lines.extend(is_first.then(|| keys(state)));
    lines
}

fn keys(state: &State) -> String {
    let shown =
        state.conversation().and_then(|talk| talk.shown.as_ref()).filter(|shown| shown.before.is_some());
    let unread = shown
        .and_then(message_format::unread_before)
        .map_or_else(String::new, |unread| format!(", {unread}"));
    let earlier = shown.map(|_| ('b', format!("earlier messages{unread}")));
    let all = choices(&Menu::Talk, state).into_iter().filter(|(key, _)| *key != 'e').chain(earlier);
    let all: Vec<String> = all.map(|(key, label)| format!("{key}: {label}")).collect();
    format!("Type a message, or one letter. {}; q: close the conversation.", all.join("; "))
}

/// Selects the one patient who matches `words`, and presses `key` for their bed.
pub(super) fn at_bed(state: &mut State, key: char, words: &str, now: Now) -> KeyOutcome {
    let mut found = matching(state, words);
    if let Some(exact) = found.iter().copied().find(|patient| patient.id.eq_ignore_ascii_case(words)) {
        found = vec![exact];
    }
    let [patient] = found.as_slice() else {
        let message = format!(
            "Your input matches {}. Type {key} and one patient's name or id: {key} P001",
            text::patients(found.len())
        );
        state.show_notice(Tone::Plain, message, now);
        return KeyOutcome::Nothing;
    };
    state.choose(&patient.id.clone());
    input::press(state, KeyCode::Char(key).into(), now)
}

/// Handles a line of input in an open conversation.
pub(super) fn handle_line(state: &mut State, line: &str, now: Now) -> KeyOutcome {
    let press = |state: &mut State, code: KeyCode| input::press(state, code.into(), now);
    state.desk.press(now.mono);
    if let Some(Screen::Prompt { field, .. }) = state.screens.last_mut() {
        if !line.is_empty() {
            *field = Field::with(line.len(), line);
        }
        let leaves = line.eq_ignore_ascii_case("q");
        return press(state, if leaves { KeyCode::Esc } else { KeyCode::Enter });
    }
    let letter = line.to_lowercase().parse::<char>().ok();
    let is_choice = choices(&Menu::Talk, state).iter().any(|(key, _)| Some(*key) == letter && *key != 'e');
    let keys = keys(state);
    let Some(talk) = state.conversation_mut() else { return KeyOutcome::Nothing };
    match letter {
        Some('q') => drop(state.screens.pop()),
        Some('b') if talk.earlier().is_some() => talk.wants_earlier = true,
        Some(letter) if is_choice => {
            press(state, KeyCode::Tab);
            return press(state, KeyCode::Char(letter));
        }
        Some(_) => state.show_notice(Tone::Plain, keys, now),
        None if line.is_empty() && talk.file.is_none() => state.show_notice(Tone::Plain, keys, now),
        None => {
            talk.field = Field::with(MAX_TEXT, line);
            return press(state, KeyCode::Enter);
        }
    }
    KeyOutcome::Nothing
}

#[cfg(test)]
mod tests {
    use gateway_model::fixtures::{START, written};

    use super::*;
    use crate::{
        conversations::ConversationAction,
        fixtures::{keys as pressed, respond_with_messages, ward},
        requests::ConsoleRequest,
    };

    #[test]
    fn plain_conversation_prints_once_and_confirms_sending() {
        let mut state = ward();
        assert_eq!(at_bed(&mut state, 'c', "p009", START), KeyOutcome::Nothing);
        let KeyOutcome::Ask(ask) = at_bed(&mut state, 'c', "p001", START) else {
            panic!("{:?}", state.screens)
        };
        respond_with_messages(&mut state, &ask, vec![written(5, None, "It hurts")]);
        let message = news(&mut state, true, START).join("\n");
        assert!(
            message.contains("| It hurts") && message.contains("n: mark as needing no answer"),
            "{message}"
        );
        assert!(news(&mut state, false, START).is_empty());
        assert_eq!(handle_line(&mut state, "Come in", START), KeyOutcome::Nothing);
        let sent = pressed(&mut state, "y");
        assert!(
            matches!(sent, KeyOutcome::Ask(ConsoleRequest::Talk { deed: ConversationAction::Write { text, .. }, .. }) if text == "Come in")
        );
        handle_line(&mut state, "b", START);
        assert!(matches!(
            state.next_conversation_request(),
            Some(ConsoleRequest::Talk { deed: ConversationAction::Earlier(5), .. })
        ));
        handle_line(&mut state, "q", START);
        assert!(state.conversation().is_none());
    }
}
