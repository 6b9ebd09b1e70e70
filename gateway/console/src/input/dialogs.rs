//! Key handling for menus, patient pickers, forms and text prompts.

use alarms::Condition;
use crossterm::event::{KeyCode, KeyEvent};
use gateway_model::{
    bed::Sign,
    news2::Part,
    person::Details,
    request::operations as op,
    text,
    text::Tone,
    time,
    view::{PartView, PatientView},
};
use protocol::{
    pairing::code::{InvalidCode, PairingCode},
    time::Now,
};

use super::{
    KeyOutcome, alarm_keys, confirm, confirmation, conversation_keys, hint, legacy, open, show,
    submit_request, warn,
};
use crate::{
    field::Field,
    observed,
    requests::ConsoleRequest,
    screen::{Confirmation, Form, FormKind, Line, Menu, Picker, Purpose, Screen},
    state::State,
};

/// Length of a pairing code, including its dashes.
const CODE: usize = 11;

/// Handles a key in a menu, picker, form or prompt. The caller has popped `step`; it is pushed back if it stays open.
pub(super) fn handle_key(state: &mut State, mut step: Screen, key: KeyEvent, now: Now) -> KeyOutcome {
    if key.code == KeyCode::Esc {
        let is_typed = match &step {
            Screen::Write { field, .. } => !field.text().is_empty(),
            Screen::Form(form) => form.lines.iter().any(|line| line.field.text() != line.was),
            _ => false,
        };
        if is_typed {
            state.screens.extend([step, Screen::ask(Confirmation::Forget)]);
        }
        return KeyOutcome::Nothing;
    }
    if let Screen::Until { field, .. } | Screen::Prompt { field, .. } | Screen::Pin { field, .. } = &mut step
        && key.code != KeyCode::Enter
    {
        field.press(key);
        return show(state, [step]);
    }
    match step {
        Screen::Menu(menu) => decide(state, menu, key, now),
        Screen::Pick(picker) => choose(state, picker, key, now),
        Screen::OldDevices { devices, chosen } => legacy::choose(state, devices, chosen, key, now),
        Screen::Form(form) => fill(state, form, key, now),
        Screen::Write { draft, field } if key.code == KeyCode::Tab => {
            show(state, [Screen::Write { draft, field }, Screen::Menu(Menu::Whom)])
        }
        Screen::Write { mut draft, mut field } => {
            let has_readers = !state.draft_recipients(&draft).is_empty();
            let is_done = key.code == KeyCode::Enter && !field.text().is_empty() && has_readers;
            if key.code == KeyCode::Enter && !has_readers {
                state.show_notice(Tone::Warning, confirmation::NO_RECIPIENTS, now);
            } else if key.code == KeyCode::Enter && !is_done {
                state.show_notice(Tone::Plain, "Type what patients will read, or Esc to leave.", now);
            } else if key.code != KeyCode::Enter && !field.press(key) && matches!(key.code, KeyCode::Char(_))
            {
                state.show_notice(Tone::Warning, "The text has reached its maximum length.", now);
            }
            field.text().clone_into(&mut draft.text);
            let question = is_done.then(|| Screen::ask(Confirmation::Send(draft.clone())));
            state.screens.push(Screen::Write { draft, field });
            show(state, question)
        }
        Screen::Until { patient, field } => {
            if let Some(until) = time::until(field.text(), now.wall) {
                let question = Confirmation::Standby { patient: patient.clone(), until };
                return show(state, [Screen::Until { patient, field }, Screen::ask(question)]);
            }
            let advice = match field.text().parse::<u32>() {
                Ok(n) => format!("{n} could be a time or a duration: type 14:30, {n} h or {n} min."),
                Err(_) => "Type a time such as 14:30, or a duration: 2 h, 30 min.".into(),
            };
            state.show_notice(Tone::Plain, advice, now);
            show(state, [Screen::Until { patient, field }])
        }
        Screen::Prompt { patient, what, field } => {
            conversation_keys::prompted(state, patient, what, field, now)
        }
        Screen::Code { patient, field } => type_code(state, patient, field, key, now),
        Screen::Who { ask, names, chosen } => alarm_keys::choose(state, ask, names, chosen, key, now),
        Screen::Pin { ask, name, field } if !field.text().is_empty() => {
            state.desk.set_pending_login(ask.clone(), name, field.text().to_owned());
            submit_request(state, ask, now)
        }
        other => show(state, [other]),
    }
}

/// A menu's entries, each as its key and label.
pub(crate) fn choices(menu: &Menu, state: &State) -> Vec<(char, String)> {
    match menu {
        Menu::Whom => {
            let describe =
                |patient: &PatientView| format!("{}, the selected bed", state.names.get(&patient.id));
            let chosen = state.chosen().map(|patient| ('c', describe(patient)));
            let all = ('a', format!("all {}", text::patients(state.patients.len())));
            [Some(all), chosen, Some(('s', "several, from a list".into()))].into_iter().flatten().collect()
        }
        Menu::Talk => conversation_keys::choices(state),
        Menu::New => {
            let open = state
                .offered
                .last()
                .map(|offered| ('o', format!("show the pairing code {}", offered.offer.code)));
            let new = [('p', "a new patient"), ('c', "an app or device for an admitted patient")];
            let old = state.unassigned_devices().first().map(|_| ('g', "an unassigned legacy device".into()));
            new.into_iter().map(|(key, label)| (key, label.to_owned())).chain(old).chain(open).collect()
        }
        Menu::Connect { .. } => vec![
            ('c', "the patient app: shows messages and sends read receipts".into()),
            ('d', "a wearable device: sends heart rate, SpO2 and temperature".into()),
        ],
    }
}

fn decide(state: &mut State, menu: Menu, key: KeyEvent, now: Now) -> KeyOutcome {
    let choices = choices(&menu, state);
    let letter = key.code.as_char().unwrap_or(' ').to_ascii_lowercase();
    if !choices.iter().any(|(choice, _)| *choice == letter) {
        let letters: Vec<String> = choices.iter().map(|(choice, _)| choice.to_string()).collect();
        state.screens.push(Screen::Menu(menu));
        return hint(state, format!("Press {}, or Esc to go back.", letters.join(" or ")), now);
    }
    // Keep the menu on the stack, so that Esc returns to it from the next step.
    state.screens.push(Screen::Menu(menu.clone()));
    match (menu, letter) {
        (Menu::Talk, _) => {
            state.screens.pop();
            return conversation_keys::decide(state, letter, now);
        }
        (Menu::Whom, 'a') => address(state, None),
        (Menu::Whom, 'c') => address(state, state.chosen().map(|patient| vec![patient.id.clone()])),
        (Menu::Whom, _) => state.screens.push(pick(state, Purpose::Write)),
        (Menu::New, 'p') => state.screens.push(Screen::Form(form(FormKind::Newcomer, Details::default()))),
        (Menu::New, 'g') => legacy::open(state, now),
        (Menu::New, 'o') => {
            if let Some(code) = state.offered.last().map(|offered| offered.offer.code.clone()) {
                state.open_screen(Screen::Offered { code });
            }
        }
        (Menu::New, _) if state.patients.is_empty() => {
            state.show_notice(Tone::Plain, "There are no patients: press p to admit one.", now);
        }
        (Menu::New, _) => state.screens.push(pick(state, Purpose::Connect)),
        (Menu::Connect { patient }, 'c') => {
            if state.patient(&patient).is_some_and(|patient| patient.has_computer) {
                return confirm(state, Confirmation::Replace { patient });
            }
            return submit_request(state, ConsoleRequest::pair("patient", patient, false, None), now);
        }
        // Go straight to the code field: a user who sees a code on the device starts typing it at once.
        (Menu::Connect { patient }, _) => {
            state.screens.push(Screen::Code { patient, field: Field::new(CODE) });
        }
    }
    KeyOutcome::Nothing
}

/// Sets the draft's recipients and returns to the message editor.
fn address(state: &mut State, recipients: Option<Vec<String>>) {
    while let Some(screen) = state.screens.last_mut() {
        if let Screen::Write { draft, .. } = screen {
            draft.to = recipients;
            return;
        }
        state.screens.pop();
    }
}

/// Builds a patient picker with the opened or selected patient preselected.
pub(super) fn pick(state: &State, purpose: Purpose) -> Screen {
    let chosen = state.chosen().or_else(|| state.patients.first()).map(|patient| patient.id.clone());
    Screen::pick(purpose, chosen)
}

/// Patients whose name, room or id contains all the search words, ignoring case.
pub(crate) fn matching<'a>(state: &'a State, words: &str) -> Vec<&'a PatientView> {
    let words: Vec<String> = words.split_whitespace().map(str::to_lowercase).collect();
    let is_it = |patient: &&PatientView| {
        let room = patient.room.as_deref().unwrap_or_default();
        let known = format!("{} {} {room}", patient.id, text::name_or_id(patient)).to_lowercase();
        words.iter().all(|word| known.contains(word))
    };
    state.patients.iter().filter(is_it).collect()
}

fn choose(state: &mut State, mut picker: Picker, key: KeyEvent, now: Now) -> KeyOutcome {
    let found: Vec<String> = matching(state, picker.field.text()).iter().map(|bed| bed.id.clone()).collect();
    let at = found.iter().position(|patient| Some(patient) == picker.chosen.as_ref());
    match (key.code, picker.purpose.clone(), picker.chosen.clone().filter(|_| at.is_some())) {
        (KeyCode::Enter, Purpose::Find, Some(patient)) => {
            open(state, &patient);
            return KeyOutcome::Nothing;
        }
        (KeyCode::Enter, Purpose::Connect, Some(patient)) => {
            return show(state, [Screen::Pick(picker), Screen::Menu(Menu::Connect { patient })]);
        }
        (KeyCode::Enter, Purpose::Give { device }, Some(patient)) => {
            return show(state, [Screen::Pick(picker), Screen::ask(Confirmation::Give { device, patient })]);
        }
        (KeyCode::Enter, Purpose::Write, _) if !picker.marked.is_empty() => {
            address(state, Some(picker.marked.into_iter().collect()));
            return KeyOutcome::Nothing;
        }
        (KeyCode::Enter, Purpose::Write, _) => {
            state.show_notice(Tone::Plain, "Mark recipients with Space, then press Enter.", now);
        }
        (KeyCode::Enter, _, None) if found.is_empty() => {
            state.show_notice(Tone::Plain, "No patient matches this name, room or id.", now);
        }
        (KeyCode::Enter, Purpose::Give { .. }, None) => {
            state.show_notice(Tone::Plain, "Type the wearer's name, or select with Up and Down.", now);
        }
        (KeyCode::Enter, _, None) => {
            picker.chosen = found.first().cloned();
            state.show_notice(Tone::Plain, "The selected patient has left the ward; select again.", now);
        }
        (KeyCode::Char(' '), Purpose::Write, Some(patient)) => {
            if !picker.marked.remove(&patient) {
                picker.marked.insert(patient);
            }
        }
        (KeyCode::Up | KeyCode::Down | KeyCode::PageUp | KeyCode::PageDown, ..) => {
            let to = super::moved(at, found.len(), key.code, super::PAGE);
            picker.chosen = to.and_then(|to| found.get(to).cloned());
        }
        _ => {
            if picker.field.press(key) {
                picker.chosen = matching(state, picker.field.text()).first().map(|bed| bed.id.clone());
            }
        }
    }
    show(state, [Screen::Pick(picker)])
}

/// Builds the form for editing a patient's details.
pub(super) fn edit(state: &State, patient: &str) -> Screen {
    let person = state.people.iter().find(|person| person.id == patient);
    let details = person.map(|person| Details {
        name: person.name.clone(),
        room: person.room.clone(),
        phone: person.phone.clone(),
        born: person.born.clone(),
        notes: person.notes.clone(),
    });
    let bed = state.patient(patient);
    // If the patient's record is not loaded, use the name and room from the ward snapshot.
    let details = details.unwrap_or_else(|| Details {
        name: bed.and_then(|bed| bed.name.clone()),
        room: bed.and_then(|bed| bed.room.clone()),
        ..Details::default()
    });
    Screen::Form(form(FormKind::Patient(patient.to_owned()), details))
}

/// Builds the observations form. Signs that a device is measuring are omitted, unless an abnormal manual value is in
/// effect, which only a new observation can clear.
pub(super) fn observe(state: &State, patient: &str, now: Now) -> Screen {
    let bed = state.patient(patient).map(|patient| state.bed(patient, now));
    let is_by_hand = |bed: &PatientView| {
        let is_of_device =
            |part: &PartView| matches!(part.part, Part::Respiration | Part::SpO2 | Part::Pulse);
        let mut parts = bed.news2.iter().flat_map(|score| &score.parts);
        bed.needs.iter().any(|need| matches!(need.condition, Condition::Observed(_)))
            || parts.any(|part| part.by.is_some() && is_of_device(part))
    };
    let bed = bed.filter(|bed| !is_by_hand(bed.patient));
    let is_measured = |sign| bed.as_ref().is_some_and(|bed| bed.number(sign).value.is_some());
    let signs = [None, None, None, None, Some(Sign::Respiration), Some(Sign::Oxygen), Some(Sign::Heart)];
    let lines = OBSERVED.into_iter().zip(signs).filter(|(_, sign)| !sign.is_some_and(is_measured));
    let lines = lines.map(|(label, _)| Line { label, field: Field::new(24), was: String::new() });
    Screen::Form(Form { about: FormKind::Observed(patient.to_owned()), lines: lines.collect(), at: 0 })
}

/// The labels of the observations form, in the order that `observed::typed` expects.
const OBSERVED: [&str; 7] = [
    "Blood pressure (120/80)",
    "Consciousness (ACVPU)",
    "On oxygen (yes, no)",
    "Temperature",
    "Respiratory rate /min",
    "SpO2 %",
    "Pulse /min",
];

/// Builds the patient details form. Admission asks only for name, room and phone.
fn form(about: FormKind, Details { name, room, phone, born, notes }: Details) -> Form {
    let line = |label, limit, was: Option<String>| {
        let was = was.unwrap_or_default();
        Line { label, field: Field::with(limit, &was), was }
    };
    let mut lines = vec![line("Name", 128, name), line("Room", 32, room), line("Phone", 64, phone)];
    if about != FormKind::Newcomer {
        lines.extend([line("Born (1950-02-01)", 10, born), line("Notes", 1_024, notes)]);
    }
    Form { about, lines, at: 0 }
}

fn fill(state: &mut State, mut form: Form, key: KeyEvent, now: Now) -> KeyOutcome {
    let last = form.lines.len().saturating_sub(1);
    match key.code {
        // Report an invalid value as soon as its field is entered.
        KeyCode::Enter
            if matches!(form.about, FormKind::Observed(_))
                && (form.at == last || form.lines.get(form.at).is_some_and(is_wrong)) =>
        {
            return observed(state, form, now);
        }
        KeyCode::Enter if form.at == last => {
            // Send only the edited fields, so that concurrent changes to the others are preserved.
            let mut typed = form.lines.iter().map(|line| {
                let text = line.field.text();
                (text != line.was).then(|| text.to_owned())
            });
            let mut next = || typed.next().flatten();
            let person = Details { name: next(), room: next(), phone: next(), born: next(), notes: next() };
            let is_new = form.about == FormKind::Newcomer;
            if is_new && is_duplicate_patient(state, &person) {
                return show(state, [Screen::Form(form), Screen::ask(Confirmation::Again { person })]);
            }
            if person.name.is_some() || !is_new && person != Details::default() {
                let ask = match form.about.clone() {
                    FormKind::Newcomer => ConsoleRequest::AdmitIfNew { person },
                    FormKind::Patient(patient) | FormKind::Observed(patient) => {
                        let mut seen = form.lines.iter().map(|line| Some(line.was.clone()));
                        let mut next = || seen.next().flatten();
                        let seen = Details {
                            name: next(),
                            room: next(),
                            phone: next(),
                            born: next(),
                            notes: next(),
                        };
                        let (changes, mut expected) = (person.into_fields(), seen.into_fields());
                        expected.retain(|field, _| changes.contains_key(field));
                        ConsoleRequest::call(op::EditRecord { patient, changes, expected })
                    }
                };
                state.screens.push(Screen::Form(form));
                return submit_request(state, ask, now);
            }
            if !is_new {
                return hint(state, "Nothing was changed.", now);
            }
            form.at = 0;
            state.show_notice(Tone::Plain, "Type at least a name, or Esc to leave.", now);
        }
        KeyCode::Enter | KeyCode::Down | KeyCode::Tab => form.at = (form.at + 1).min(last),
        KeyCode::Up | KeyCode::BackTab => form.at = form.at.saturating_sub(1),
        _ => {
            if let Some(line) = form.lines.get_mut(form.at) {
                line.field.press(key);
            }
        }
    }
    show(state, [Screen::Form(form)])
}

/// Whether an observation field holds a malformed or impossible value.
fn is_wrong(line: &Line) -> bool {
    let text = line.field.text();
    let alone = OBSERVED.map(|label| if label == line.label { text.to_owned() } else { String::new() });
    !text.is_empty() && observed::typed(&alone).is_err()
}

/// Validates the observations form, and submits it if it is valid.
fn observed(state: &mut State, mut form: Form, now: Now) -> KeyOutcome {
    let FormKind::Observed(patient) = form.about.clone() else { return KeyOutcome::Nothing };
    let text = |label: &str| {
        let line = form.lines.iter().find(|line| line.label == label);
        line.map_or_else(String::new, |line| line.field.text().to_owned())
    };
    let typed = OBSERVED.map(text);
    // Move the cursor to the first invalid field.
    form.at = form.lines.iter().position(is_wrong).unwrap_or(form.at);
    state.screens.push(Screen::Form(form));
    if typed.iter().all(String::is_empty) {
        return hint(state, "Enter at least one observation, or press Esc to leave.", now);
    }
    match observed::typed(&typed) {
        Ok(typed) => submit_request(state, ConsoleRequest::call(typed.request(patient, None)), now),
        Err(why) => warn(state, format!("{}.", text::capitalise_first(&why)), now),
    }
}

/// Whether there is a patient with this name in this room.
fn is_duplicate_patient(state: &State, person: &Details) -> bool {
    let normalised = |text: &Option<String>| text.as_deref().unwrap_or_default().trim().to_lowercase();
    let same = |a: &Option<String>, b: &Option<String>| normalised(a) == normalised(b);
    let is_it = |bed: &PatientView| same(&bed.name, &person.name) && same(&bed.room, &person.room);
    person.name.is_some() && state.patients.iter().any(is_it)
}

fn type_code(state: &mut State, patient: String, mut field: Field, key: KeyEvent, now: Now) -> KeyOutcome {
    match key.code {
        KeyCode::Enter if field.text().is_empty() => {
            return submit_request(state, ConsoleRequest::pair("wearable", patient, false, None), now);
        }
        KeyCode::Enter => match field.text().parse::<PairingCode>() {
            Ok(code) => {
                let code = Some(code.to_string());
                let ask = ConsoleRequest::pair("wearable", patient.clone(), false, code);
                state.screens.push(Screen::Code { patient, field });
                return submit_request(state, ask, now);
            }
            Err(error) => {
                let what = if error == InvalidCode::Other { "Invalid pairing code: " } else { "" };
                state.show_notice(Tone::Plain, format!("{what}{error}."), now);
            }
        },
        KeyCode::Char(character) if key.modifiers.is_empty() || character.is_ascii_uppercase() => {
            if character.is_ascii_alphanumeric() {
                if matches!(field.text().len(), 3 | 7) {
                    field.press(KeyCode::Char('-').into());
                }
                field.press(KeyCode::Char(character.to_ascii_uppercase()).into());
            }
        }
        _ => _ = field.press(key),
    }
    show(state, [Screen::Code { patient, field }])
}
