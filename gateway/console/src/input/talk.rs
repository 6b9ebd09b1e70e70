//! Keys in a conversation. Letters are text there; all else, alarms too, is behind Tab.

use crossterm::event::{KeyCode, KeyEvent};
use gateway_model::{text, text::Tone, view::MessageView};
use protocol::time::Now;

use super::{Act, PAGE, anywhere, asked, confirm, hint, show};
use crate::{
    ask::Ask,
    field::Field,
    said,
    screen::{Menu, Question, Screen},
    state::State,
    talk::{Deed, Prompt, Talk},
};

/// Opens the conversation of the chosen bed.
pub(super) fn open(state: &mut State, now: Now) -> Act {
    let Some(patient) = state.chosen().map(|patient| patient.id.clone()) else {
        return hint(state, "Nobody is chosen: Esc goes back to the ward.", now);
    };
    asked(state, Ask::Talk { patient, deed: Deed::Open { at: now.mono, reason: None } }, now)
}

/// What the screen does as a wish goes out.
pub(super) fn begin(state: &mut State, ask: &Ask) {
    let Ask::Talk { patient, deed } = ask else { return };
    if let Deed::Open { .. } = deed {
        let reader = state.desk.asks(ask).map(str::to_owned);
        state.over(Screen::Talk(Box::new(Talk::opening(patient.clone(), reader, deed.clone()))));
    } else if let (Deed::Write { .. }, Some(talk)) = (deed, state.talk_mut()) {
        talk.field.clear();
        (talk.file, talk.up) = (None, 0);
    }
}

/// A key in it.
pub(super) fn within(state: &mut State, mut talk: Box<Talk>, key: KeyEvent, now: Now) -> Act {
    let is_typed = !talk.field.text().is_empty() || talk.file.is_some();
    match key.code {
        KeyCode::Up => talk.up = talk.up.saturating_add(1),
        KeyCode::PageUp => talk.up = talk.up.saturating_add(PAGE),
        KeyCode::Down => talk.up = talk.up.saturating_sub(1),
        KeyCode::PageDown => talk.up = talk.up.saturating_sub(PAGE),
        KeyCode::End => talk.up = 0,
        KeyCode::Esc if !is_typed => return Act::Nothing,
        _ => {}
    }
    if !talk.field.press(key) && matches!(key.code, KeyCode::Char(_)) && key.modifiers.is_empty() {
        state.say(Tone::Warning, "The text is as long as it can be.", now);
    }
    let (patient, is_given) = (talk.patient.clone(), talk.shown.is_some());
    state.screens.push(Screen::Talk(talk));
    match key.code {
        KeyCode::Esc => confirm(state, Question::Forget),
        KeyCode::Tab => show(state, [Screen::Menu(Menu::Talk)]),
        KeyCode::Enter if !is_given => Act::Nothing,
        KeyCode::Enter if is_typed => {
            show(state, state.writing().map(|deed| Screen::ask(Question::Talk { patient, deed })))
        }
        KeyCode::Enter => hint(state, "Type a message; Tab shows what else can be done.", now),
        _ => Act::Nothing,
    }
}

fn has_file(message: &MessageView) -> bool {
    message.attachment.as_ref().is_some_and(said::is_here)
}

/// What can be done now, alarms first.
pub(super) fn choices(state: &State) -> Vec<(char, String)> {
    let Some(talk) = state.talk() else { return Vec::new() };
    let calls = state.in_line().is_some_and(|alarm| alarm.owner.is_none());
    let all = [
        ('a', "take the ALARM", calls),
        ('r', "pass the alarm on", calls),
        ('s', "silence, or sound again", calls),
        ('f', "attach a file", talk.shown.is_some()),
        ('v', "save the file of a message", talk.messages().iter().any(has_file)),
        ('x', "withdraw a message of yours", talk.messages().iter().any(|message| talk.is_own(message))),
        ('n', "what they wrote needs no answer", talk.waits()),
        ('e', "EMERGENCY to all; it closes the conversation", true),
    ];
    all.into_iter()
        .filter(|(.., is_possible)| *is_possible)
        .map(|(key, said, _)| (key, said.into()))
        .collect()
}

/// One of these is chosen.
pub(super) fn decide(state: &mut State, letter: char, now: Now) -> Act {
    let Some(talk) = state.talk() else { return Act::Nothing };
    let newest = |is_it: &dyn Fn(&MessageView) -> bool| {
        talk.messages().iter().rfind(|message| is_it(message)).map(|message| message.number.to_string())
    };
    let prompt =
        |what, usual: Option<String>| Screen::prompt(&talk.patient, what, &usual.unwrap_or_default());
    let next = match letter {
        'f' => prompt(Prompt::Attach, talk.file.clone()),
        'v' => prompt(Prompt::Save, newest(&has_file)),
        'x' => prompt(Prompt::Withdraw, newest(&|message| talk.is_own(message))),
        'n' => Screen::ask(Question::Talk { patient: talk.patient.clone(), deed: Deed::NeedsNoAnswer }),
        _ => return anywhere(state, KeyCode::Char(letter).into(), now),
    };
    show(state, [next])
}

/// Submits a prompt.
pub(super) fn prompted(state: &mut State, patient: String, what: Prompt, field: Field, now: Now) -> Act {
    let typed = Some(field.text().to_owned()).filter(|typed| !typed.is_empty());
    let numbered = state.talk().zip(field.text().parse().ok());
    let numbered = numbered.and_then(|(talk, number)| Some((talk, talk.message(number)?)));
    let ask = |deed| Screen::ask(Question::Talk { patient: patient.clone(), deed });
    let next = match (what, typed, numbered) {
        (Prompt::Attach, file, _) => {
            if let Some(talk) = state.talk_mut() {
                talk.file = file;
            }
            return Act::Nothing;
        }
        (Prompt::SaveAs(message), Some(to), _) => {
            return asked(state, Ask::Talk { patient, deed: Deed::Save { message, to } }, now);
        }
        (Prompt::Save, _, Some((_, MessageView { number, attachment: Some(file), .. }))) => {
            Ok(Screen::prompt(&patient, Prompt::SaveAs(*number), &file.name))
        }
        (Prompt::Withdraw, _, Some((talk, message))) if talk.is_own(message) => {
            Ok(ask(Deed::Withdraw(message.number)))
        }
        (Prompt::Reason, reason @ Some(_), _) => Ok(ask(Deed::Open { at: now.mono, reason })),
        (Prompt::Save, ..) => Err("No message of this number is shown with a file."),
        (Prompt::Withdraw, ..) => Err("No message of yours is shown with this number."),
        (Prompt::SaveAs(_) | Prompt::Reason, None, _) => Err("Type it, or Esc to leave."),
    };
    // A reason that the gateway refuses comes back.
    if next.is_err() || what == Prompt::Reason {
        state.screens.push(Screen::Prompt { patient, what, field });
    }
    match next {
        Ok(next) => show(state, [next]),
        Err(why) => hint(state, why, now),
    }
}

/// What is asked before it is done, and what one should know.
pub(super) fn wording(patient: &str, deed: &Deed, state: &State) -> (String, Vec<String>) {
    let name = state.names.get(patient);
    match deed {
        Deed::Write { text, file, .. } => {
            let mut lines = vec![format!("It is confidential; {}.", said::computer(state.computer(patient)))];
            lines.extend(file.iter().map(|file| format!("With the file {file}")));
            lines.extend([String::new(), text::quoted(text)].into_iter().filter(|_| !text.is_empty()));
            (format!("Send this message to {name}? y/N"), lines)
        }
        Deed::Withdraw(number) => {
            let message = state.talk().and_then(|talk| talk.message(*number));
            let known = "They may have read it, and see that there was one.".to_owned();
            let body = message.into_iter().flat_map(|message| said::body(message, usize::MAX));
            (
                format!("Withdraw message {number}? y/N"),
                [known, String::new()].into_iter().chain(body).collect(),
            )
        }
        Deed::Open { reason, .. } => {
            let told = "You have it for an hour. The patient and the journal are told who, and why:".into();
            let reason = text::quoted(reason.as_deref().unwrap_or_default());
            (format!("Take EMERGENCY ACCESS to {name}? y/N"), vec![told, reason])
        }
        _ => (
            format!("What {name} wrote needs no answer? y/N"),
            vec!["Then it waits no more, and becomes no alarm.".into()],
        ),
    }
}
