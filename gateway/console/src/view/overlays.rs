//! Draws the windows over the ward or bed screen: dialogs, forms, pickers, pairing codes and lists.

use ratatui::{Frame, text::Span};

use super::{
    Context, conversation_view,
    fit::{Row, pad},
    footer::left,
    glyphs, legacy, lists,
    palette::strong,
    window::{WindowArea, dialog},
};
use crate::{
    field::Field,
    input::{choices, matching, recipients_label, wording},
    names,
    pairing::{local_only_warning, short_line},
    screen::{Form, FormKind, Menu, Offered, Picker, Purpose, Screen},
    state::State,
};

/// Draws the top screen, and returns its maximum scroll offset.
pub(super) fn draw(frame: &mut Frame<'_>, room: WindowArea, screen: &Screen, cx: Context<'_>) -> usize {
    let Context { state, palette, now } = cx;
    let typing = |frame: &mut Frame<'_>, title: &str, field: &Field, hint: &str| {
        let content =
            vec![Row::typed(String::new(), field, true), Row::default(), Row::new(hint, palette.faint())];
        dialog(frame, room, title, &content, 0)
    };
    match screen {
        Screen::Bed { .. } => 0,
        Screen::Computers { first } => lists::computers(frame, room, state, *first, now),
        Screen::Refusals { first } => lists::refusals(frame, room, state, *first, now),
        Screen::Shifts { first } => lists::shifts(frame, room, state, *first),
        Screen::Help { first } => lists::help(frame, room, *first),
        Screen::Messages { chosen } => lists::messages(frame, room, chosen.as_deref(), cx),
        Screen::Receipts { message, first } => match state.message(message) {
            Some(report) => lists::receipts(frame, room, report, *first, cx),
            None => dialog(frame, room, "Message", &[Row::plain("This message is no longer listed.")], 0),
        },
        Screen::Ask { question, first } => {
            let (title, lines) = wording(question, state, now);
            dialog(frame, room, &title, &lines.into_iter().map(Row::plain).collect::<Vec<_>>(), *first)
        }
        Screen::Write { draft, field } => {
            let (what, hint) = if draft.is_emergency {
                ("EMERGENCY", "The alert sounds and fills each patient's screen until read.")
            } else if draft.private_recipient().is_some() {
                ("Message", "It goes into the patient's confidential conversation.")
            } else {
                ("Message", "It stays on patients' screens until read. All staff can read it.")
            };
            typing(frame, &format!("{what} to {}", recipients_label(draft, state)), field, hint)
        }
        Screen::Talk(open) => conversation_view::draw(frame, room, open, cx),
        Screen::Prompt { patient, what, field } => {
            let (title, hint) = what.wording(state.names.get(patient));
            typing(frame, &title, field, hint)
        }
        Screen::Menu(menu) => {
            let title = match menu {
                Menu::Whom => "To whom?".into(),
                Menu::Talk => "Actions".into(),
                Menu::New => "What do you want to add?".into(),
                Menu::Connect { patient } => {
                    format!("Pair an app or device for {}", state.names.get(patient))
                }
            };
            let choice = |(key, label): (char, String)| Row::labelled(format!("{key}  "), label);
            let mut rows: Vec<Row> = choices(menu, state).into_iter().map(choice).collect();
            if matches!(menu, Menu::Connect { .. }) {
                let hint = "To pair both, finish one, then press n and c to return here.";
                rows.push(Row::new(hint, palette.faint()));
            }
            dialog(frame, room, &title, &rows, 0)
        }
        Screen::OldDevices { devices, chosen } => legacy::list(frame, room, state, devices, *chosen),
        Screen::Pick(picker) => draw_picker(frame, room, picker, cx),
        Screen::Form(form) => draw_form(frame, room, form, state),
        Screen::Until { patient, field } => {
            let hint = "A time such as 14:30, or a duration: 2 h, 30 min. Until then, only calls for help, observations and unanswered messages raise alarms.";
            typing(frame, &format!("Standby for {}: until when?", state.names.get(patient)), field, hint)
        }
        Screen::Code { patient, field } => {
            let title = format!("Which code does {}'s device show?", state.names.get(patient));
            let hint = "Type the nine letters and digits; dashes are added for you. If the device shows no code, press Enter to get one to type into it.";
            typing(frame, &title, field, hint)
        }
        Screen::Who { ask, names, chosen } => {
            let rows = names.iter().enumerate().map(|(at, name)| {
                let (number, about) = (pad(&(at + 1).to_string(), 2), state.calls.role_label(name));
                Row::choice(format!("{number}  {}  {about}", pad(name, 28)), Some(at) == *chosen)
            });
            dialog(frame, room, &state.staff_picker_title(ask), &rows.collect::<Vec<_>>(), 0)
        }
        Screen::Pin { name, field, .. } => {
            let (before, after) = field.around_cursor();
            let hidden = Field::with(usize::MAX, &"*".repeat(before.chars().chain(after.chars()).count()));
            typing(frame, &format!("PIN of {name}"), &hidden, "The PIN is hidden as you type.")
        }
        Screen::Offered { code } => match state.offered.iter().find(|offered| offered.offer.code == *code) {
            Some(offered) => offer(frame, room, offered, cx),
            None => {
                let text = "The code was used, mistyped too often, or cancelled. Press n for a new one.";
                dialog(frame, room, "This code no longer works", &[Row::plain(text)], 0)
            }
        },
    }
}

fn draw_picker(frame: &mut Frame<'_>, room: WindowArea, picker: &Picker, cx: Context<'_>) -> usize {
    let found = matching(cx.state, picker.field.text());
    let chosen = found.iter().position(|patient| Some(&patient.id) == picker.chosen.as_ref());
    let most = room.lines().saturating_sub(6).clamp(1, 16);
    let first = chosen.unwrap_or_default() / most * most;
    let is_several = picker.purpose == Purpose::Write;
    let title = match &picker.purpose {
        Purpose::Find => "Find a patient".into(),
        Purpose::Connect => "Pair an app or device for which patient?".into(),
        Purpose::Give { device } => format!("Who wears {device}?"),
        Purpose::Write => format!("Recipients (Space to mark): {}", picker.marked.len()),
    };
    let mut rows = vec![Row::typed("name, room or id: ".into(), &picker.field, true), Row::default()];
    rows.extend(found.iter().enumerate().skip(first).take(most).map(|(at, patient)| {
        let mark = match (is_several, picker.marked.contains(&patient.id)) {
            (false, _) => "",
            (true, true) => "[x] ",
            (true, false) => "[ ] ",
        };
        let name = gateway_model::text::name_or_id(patient);
        let id = if name == patient.id { "" } else { &patient.id };
        let place = names::room(patient).unwrap_or_default();
        let text = format!("{mark}{}  {}  {}", pad(&name, 28), pad(id, 8), pad(&place, 12));
        Row::choice(text, Some(at) == chosen)
    }));
    if found.is_empty() {
        rows.push(Row::new("no match", cx.palette.faint()));
    } else if found.len() > most {
        let text = format!("{} of {}", chosen.unwrap_or_default() + 1, found.len());
        rows.push(Row::new(text, cx.palette.faint()));
    }
    dialog(frame, room, &title, &rows, 0)
}

fn draw_form(frame: &mut Frame<'_>, room: WindowArea, form: &Form, state: &State) -> usize {
    let title = match &form.about {
        FormKind::Newcomer => "A new patient".into(),
        FormKind::Patient(patient) => state.names.get(patient).to_owned(),
        FormKind::Observed(patient) => format!("Record observations for {}", state.names.get(patient)),
    };
    let lines = form.lines.iter().enumerate();
    let rows = lines.map(|(at, line)| Row::typed(format!("{:<26}", line.label), &line.field, at == form.at));
    dialog(frame, room, &title, &rows.collect::<Vec<_>>(), 0)
}

fn offer(frame: &mut Frame<'_>, room: WindowArea, offered: &Offered, cx: Context<'_>) -> usize {
    let Offered { offer, is_shown_here, .. } = offered;
    let is_computer = offer.kind == "patient";
    let name = cx.state.names.get(&offer.patient);
    let mut rows = Vec::new();
    if *is_shown_here && room.whole.width >= 74 && room.whole.height >= 16 {
        let large = glyphs::code(&offer.code).into_iter();
        rows.extend(large.map(|line| Row::labelled(line, "")));
        rows.push(Row::default());
    }
    if *is_shown_here {
        rows.push(Row::after(vec![Span::raw("The code is  ")], &offer.code, strong()));
    } else {
        let message = format!("The device that shows {} may connect for {name} now.", offer.code);
        rows.push(Row::new(message, strong()));
    }
    rows.push(Row::default());
    if let Some(status) = cx.state.status.as_ref().filter(|_| *is_shown_here) {
        let whereto =
            if is_computer { "Type on the patient's computer:" } else { "Type on the device's computer:" };
        rows.push(Row::plain(whereto));
        rows.push(Row::after(vec![Span::raw("  ")], short_line(status, offer), strong()));
        let reached = if is_computer { &status.patients_address } else { &status.wearables_address };
        let hint = reached.is_none().then(|| local_only_warning(&status.doctor));
        rows.extend(hint.map(|hint| Row::after(vec![Span::raw("  ")], hint, cx.palette.faint())));
        rows.push(Row::default());
    }
    let tries = if offer.tries_left == 1 { "1 try".into() } else { format!("{} tries", offer.tries_left) };
    rows.push(Row::plain(format!("Valid for {} min and {tries}.", left(offered, cx.now))));
    let what = if is_computer { "patient app" } else { "device" };
    dialog(frame, room, &format!("A {what} for {name}"), &rows, 0)
}
