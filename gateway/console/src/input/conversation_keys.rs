//! Key handling in a conversation. Letters enter text, so all actions, including alarm responses, are in the Tab menu.

use crossterm::event::{KeyCode, KeyEvent};
use gateway_model::{text, text::Tone, view::MessageView};
use protocol::time::Now;

use super::{KeyOutcome, PAGE, confirm, handle_global_key, hint, show, submit_request};
use crate::{
    conversations::{ConversationAction, OpenConversation, Prompt},
    field::Field,
    message_format,
    requests::ConsoleRequest,
    screen::{Confirmation, Menu, Screen},
    state::State,
};

/// Opens the conversation with the selected patient.
pub(super) fn open(state: &mut State, now: Now) -> KeyOutcome {
    let Some(patient) = state.chosen().map(|patient| patient.id.clone()) else {
        return hint(state, "No patient is selected: Esc goes back to the ward.", now);
    };
    submit_request(
        state,
        ConsoleRequest::Talk { patient, deed: ConversationAction::Open { at: now.mono, reason: None } },
        now,
    )
}

/// Updates the screen when a conversation request is submitted: opens the conversation, or clears the sent draft.
pub(super) fn begin(state: &mut State, ask: &ConsoleRequest) {
    let ConsoleRequest::Talk { patient, deed } = ask else { return };
    if let ConversationAction::Open { .. } = deed {
        let reader = state.desk.requester(ask).map(str::to_owned);
        state.open_screen(Screen::Talk(Box::new(OpenConversation::opening(
            patient.clone(),
            reader,
            deed.clone(),
        ))));
    } else if let (ConversationAction::Write { .. }, Some(talk)) = (deed, state.conversation_mut()) {
        talk.field.clear();
        (talk.file, talk.up) = (None, 0);
    }
}

/// Handles a key in an open conversation.
pub(super) fn handle_key(
    state: &mut State,
    mut talk: Box<OpenConversation>,
    key: KeyEvent,
    now: Now,
) -> KeyOutcome {
    let is_typed = !talk.field.text().is_empty() || talk.file.is_some();
    match key.code {
        KeyCode::Up => talk.up = talk.up.saturating_add(1),
        KeyCode::PageUp => talk.up = talk.up.saturating_add(PAGE),
        KeyCode::Down => talk.up = talk.up.saturating_sub(1),
        KeyCode::PageDown => talk.up = talk.up.saturating_sub(PAGE),
        KeyCode::End => talk.up = 0,
        KeyCode::Esc if !is_typed => return KeyOutcome::Nothing,
        _ => {}
    }
    if !talk.field.press(key) && matches!(key.code, KeyCode::Char(_)) && key.modifiers.is_empty() {
        state.show_notice(Tone::Warning, "The text has reached its maximum length.", now);
    }
    let (patient, is_given) = (talk.patient.clone(), talk.shown.is_some());
    state.screens.push(Screen::Talk(talk));
    match key.code {
        KeyCode::Esc => confirm(state, Confirmation::Forget),
        KeyCode::Tab => show(state, [Screen::Menu(Menu::Talk)]),
        KeyCode::Enter if !is_given => KeyOutcome::Nothing,
        KeyCode::Enter if is_typed => {
            show(state, state.writing().map(|deed| Screen::ask(Confirmation::Talk { patient, deed })))
        }
        KeyCode::Enter => hint(state, "Type a message, or press Tab for other actions.", now),
        _ => KeyOutcome::Nothing,
    }
}

fn has_file(message: &MessageView) -> bool {
    message.attachment.as_ref().is_some_and(message_format::is_fully_received)
}

/// The available entries of the conversation menu, alarm actions first.
pub(super) fn choices(state: &State) -> Vec<(char, String)> {
    let Some(talk) = state.conversation() else { return Vec::new() };
    let calls = state.banner_alarm().is_some_and(|alarm| alarm.owner.is_none());
    let all = [
        ('a', "accept the ALARM", calls),
        ('r', "escalate the alarm", calls),
        ('s', "silence or unsilence alarms", calls),
        ('f', "attach a file", talk.shown.is_some()),
        ('v', "save an attachment", talk.messages().iter().any(has_file)),
        ('x', "withdraw one of your messages", talk.messages().iter().any(|message| talk.is_own(message))),
        ('n', "mark as needing no answer", talk.waits()),
        ('e', "EMERGENCY to all; it closes the conversation", true),
    ];
    all.into_iter()
        .filter(|(.., is_possible)| *is_possible)
        .map(|(key, label, _)| (key, label.into()))
        .collect()
}

/// Runs the conversation menu entry for `letter`.
pub(super) fn decide(state: &mut State, letter: char, now: Now) -> KeyOutcome {
    let Some(talk) = state.conversation() else { return KeyOutcome::Nothing };
    let newest = |is_it: &dyn Fn(&MessageView) -> bool| {
        talk.messages().iter().rfind(|message| is_it(message)).map(|message| message.number.to_string())
    };
    let prompt =
        |what, usual: Option<String>| Screen::prompt(&talk.patient, what, &usual.unwrap_or_default());
    let next = match letter {
        'f' => prompt(Prompt::Attach, talk.file.clone()),
        'v' => prompt(Prompt::Save, newest(&has_file)),
        'x' => prompt(Prompt::Withdraw, newest(&|message| talk.is_own(message))),
        'n' => Screen::ask(Confirmation::Talk {
            patient: talk.patient.clone(),
            deed: ConversationAction::NeedsNoAnswer,
        }),
        _ => return handle_global_key(state, KeyCode::Char(letter).into(), now),
    };
    show(state, [next])
}

/// Submits a prompt.
pub(super) fn prompted(
    state: &mut State,
    patient: String,
    what: Prompt,
    field: Field,
    now: Now,
) -> KeyOutcome {
    let typed = Some(field.text().to_owned()).filter(|typed| !typed.is_empty());
    let numbered = state.conversation().zip(field.text().parse().ok());
    let numbered = numbered.and_then(|(talk, number)| Some((talk, talk.message(number)?)));
    let ask = |deed| Screen::ask(Confirmation::Talk { patient: patient.clone(), deed });
    let next = match (what, typed, numbered) {
        (Prompt::Attach, file, _) => {
            if let Some(talk) = state.conversation_mut() {
                talk.file = file;
            }
            return KeyOutcome::Nothing;
        }
        (Prompt::SaveAs(message), Some(to), _) => {
            return submit_request(
                state,
                ConsoleRequest::Talk { patient, deed: ConversationAction::Save { message, to } },
                now,
            );
        }
        (Prompt::Save, _, Some((_, MessageView { number, attachment: Some(file), .. }))) => {
            Ok(Screen::prompt(&patient, Prompt::SaveAs(*number), &file.name))
        }
        (Prompt::Withdraw, _, Some((talk, message))) if talk.is_own(message) => {
            Ok(ask(ConversationAction::Withdraw(message.number)))
        }
        (Prompt::Reason, reason @ Some(_), _) => Ok(ask(ConversationAction::Open { at: now.mono, reason })),
        (Prompt::Save, ..) => Err("No displayed message with this number has an attachment."),
        (Prompt::Withdraw, ..) => Err("None of your displayed messages has this number."),
        (Prompt::SaveAs(_) | Prompt::Reason, None, _) => Err("This field is required; press Esc to leave."),
    };
    // Keep the emergency access prompt, so that its text is restored if the gateway rejects the reason.
    if next.is_err() || what == Prompt::Reason {
        state.screens.push(Screen::Prompt { patient, what, field });
    }
    match next {
        Ok(next) => show(state, [next]),
        Err(why) => hint(state, why, now),
    }
}

/// The title and explanation of the dialog that confirms a conversation action.
pub(super) fn wording(patient: &str, deed: &ConversationAction, state: &State) -> (String, Vec<String>) {
    let name = state.names.get(patient);
    match deed {
        ConversationAction::Write { text, file, .. } => {
            let mut lines = vec![format!(
                "This message is confidential; {}.",
                message_format::computer(state.computer(patient))
            )];
            lines.extend(file.iter().map(|file| format!("Attachment: {file}")));
            lines.extend([String::new(), text::quoted(text)].into_iter().filter(|_| !text.is_empty()));
            (format!("Send this message to {name}? y/N"), lines)
        }
        ConversationAction::Withdraw(number) => {
            let message = state.conversation().and_then(|talk| talk.message(*number));
            let known =
                "The patient may have read it already, and will see that it was withdrawn.".to_owned();
            let body = message.into_iter().flat_map(|message| message_format::body(message, usize::MAX));
            (
                format!("Withdraw message {number}? y/N"),
                [known, String::new()].into_iter().chain(body).collect(),
            )
        }
        ConversationAction::Open { reason, .. } => {
            let notice =
                "Access lasts one hour. Your name and reason are logged and shown to the patient:".into();
            let reason = text::quoted(reason.as_deref().unwrap_or_default());
            (format!("Take EMERGENCY ACCESS to {name}? y/N"), vec![notice, reason])
        }
        _ => (
            format!("Mark the messages from {name} as needing no answer? y/N"),
            vec!["The messages will no longer count as unanswered or raise an alarm.".into()],
        ),
    }
}
