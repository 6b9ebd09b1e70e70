//! Draws the footer: notices, the active pairing code and key hints.

use protocol::time::Now;
use ratatui::{
    Frame,
    layout::{Constraint, Layout, Rect},
    text::{Line, Span},
    widgets::{Clear, Paragraph},
};

use super::{
    Context, banner,
    fit::{Row, cells, cut, shorten},
    palette::{marked, strong},
};
use crate::{
    screen::{Confirmation, Offered, Picker, Purpose, Screen},
    state::State,
};

/// Draws the footer. `has_keys` is true if the alarm banner already shows the alarm keys.
pub(super) fn draw(frame: &mut Frame<'_>, area: Rect, has_keys: bool, cx: Context<'_>) {
    let Context { state, palette, now } = cx;
    let [above, last] = Layout::vertical([Constraint::Fill(1), Constraint::Length(1)]).areas(area);
    let corner = corner(state, now, usize::from(area.width));
    let row = if above.height > 0 { above } else { last };
    let mut room = row.width;
    let mut spans = vec![Span::raw(" ")];
    let is_free = matches!(state.screens.last(), None | Some(Screen::Bed { .. } | Screen::Talk(_)));
    let answers = if is_free && !has_keys { banner::keys(state, now) } else { Vec::new() };
    let give_back =
        state.accepted_alarm().filter(|_| is_free && !state.is_typing()).map(|_| ("b", "hand back"));
    for (key, meaning) in answers.into_iter().chain(give_back).chain(keys(state, now)) {
        let part = [Span::styled(key, strong()), Span::raw(format!(" {meaning}  "))];
        // Omit a key hint that does not fit completely; the help screen lists them all.
        if spans.iter().chain(&part).map(Span::width).sum::<usize>() <= usize::from(last.width) + 2 {
            spans.extend(part);
        }
    }
    frame.render_widget(Line::from(spans), last);
    if above.height > 0 && state.calls.has_clinical_staff() {
        let on_duty = &state.calls.list.on_duty;
        let (text, style) = match on_duty.as_slice() {
            [] => (" NO STAFF on duty: gateway duty NAME on".into(), palette.warning()),
            on_duty => (format!(" On duty: {}", on_duty.join(", ")), palette.faint()),
        };
        frame.render_widget(Line::styled(cut(&text, usize::from(above.width)), style), above);
    }
    if let Some(corner) = corner {
        room = room.saturating_sub(cells(Span::raw(&corner).width()));
        let place = Rect { x: row.x + room, width: row.width - room, ..row };
        frame.render_widget(Clear, place);
        frame.render_widget(Line::styled(corner, marked()), place);
    }
    // A long notice grows upwards, briefly covering less urgent content. Pending requests stay at the bottom.
    let fitting = |text: &str, style, most| {
        let width = usize::from(room);
        let mut lines = Row::after(vec![Span::raw(" ")], text, style).lines(width);
        shorten(&mut lines, most, "", width);
        lines
    };
    let notice = state.notice.iter().flat_map(|notice| {
        let most = if state.is_small { 2 } else { 4 };
        fitting(&notice.text, palette.tone(notice.tone).patch(strong()), most)
    });
    let wishes = state.wishes.status_text(now.mono);
    let wishes = wishes.iter().take(2).flat_map(|text| fitting(text, palette.warning().patch(strong()), 2));
    let lines: Vec<Line<'_>> = notice.chain(wishes).collect();
    if !lines.is_empty() {
        let height = cells(lines.len()).min(row.bottom());
        let place = Rect { x: row.x, y: row.bottom() - height, width: room, height };
        frame.render_widget(Clear, place);
        frame.render_widget(Clear, Rect { height: height.saturating_sub(1), width: row.width, ..place });
        frame.render_widget(Paragraph::new(lines), place);
    }
}

/// The key hints for the current screen, most important first.
fn keys(state: &State, now: Now) -> Vec<(&'static str, &'static str)> {
    let back = ("Esc", "back");
    let can_end = |message: Option<&str>| {
        let message = message.and_then(|message| state.message(message));
        message.is_some_and(|message| state.why_not_cancellable(message, now.wall).is_none())
    };
    let (talk, read) = (("c", "conversation"), ("c", "read the question"));
    let asks = state.chosen().is_some_and(|patient| patient.question_since.is_some());
    match state.screens.last() {
        None if asks => {
            vec![read, ("e", "emergency"), ("?", "help"), ("m", "message"), ("Enter", "open"), ("q", "close")]
        }
        None => vec![
            ("m", "message"),
            ("e", "emergency"),
            ("?", "help"),
            ("n", "new"),
            ("Enter", "open"),
            ("/", "find"),
            ("l", "receipts"),
            ("q", "close"),
            talk,
        ],
        Some(Screen::Bed { patient, .. })
            if state
                .calls
                .unaccepted()
                .filter_map(|alarm| alarm.patient.as_ref())
                .any(|id| id != patient) =>
        {
            vec![back, ("Tab", "to the ALARM"), ("m", "message"), ("e", "emergency to all"), ("?", "help")]
        }
        Some(Screen::Bed { .. }) if state.chosen().is_none() => {
            vec![back, ("e", "emergency to all"), ("?", "help")]
        }
        Some(Screen::Bed { .. }) if asks => {
            vec![back, read, ("e", "emergency to all"), ("o", "observe"), ("?", "help")]
        }
        Some(Screen::Bed { .. }) => vec![
            back,
            ("m", "message"),
            ("e", "emergency to all"),
            ("o", "observe"),
            ("t", "standby"),
            ("i", "edit"),
            ("d", "discharge"),
            ("?", "help"),
            talk,
            ("z", "withdraw"),
        ],
        Some(
            Screen::Computers { .. } | Screen::Refusals { .. } | Screen::Shifts { .. } | Screen::Help { .. },
        ) => {
            vec![("Up Down", "scroll"), back]
        }
        Some(Screen::Messages { chosen }) => {
            let is_away = chosen.as_ref().is_some_and(|chosen| state.put_away.contains(chosen));
            let mut keys = vec![("Up Down", "select"), ("Enter", "who has read it")];
            keys.extend(can_end(chosen.as_deref()).then_some(("c", "cancel alert")));
            keys.extend([("h", if is_away { "unhide" } else { "hide" }), back]);
            keys
        }
        Some(Screen::Receipts { message, .. }) => {
            let call_off = can_end(Some(message)).then_some(("c", "cancel alert"));
            [("Up Down", "scroll")].into_iter().chain(call_off).chain([back]).collect()
        }
        Some(Screen::Ask { question: Confirmation::Forget, .. }) => {
            vec![("y Esc", "yes"), ("any other key", "no")]
        }
        Some(Screen::Ask { question: Confirmation::Returning { .. }, .. }) => {
            vec![("y", "readmit"), ("n", "a different person"), back]
        }
        Some(Screen::Ask { .. }) => vec![("y", "yes"), ("Up Down", "scroll"), ("any other key", "no")],
        Some(Screen::OldDevices { devices, chosen }) => {
            let is_worn = devices.get(*chosen).is_some_and(|device| device.patient.is_some());
            vec![("Up Down", "select"), ("Enter", if is_worn { "unassign" } else { "assign" }), back]
        }
        Some(Screen::Menu(_)) => vec![back],
        Some(Screen::Pick(Picker { purpose: Purpose::Write, .. })) => {
            vec![("Up Down", "select"), ("Space", "mark"), ("Enter", "continue"), back]
        }
        Some(Screen::Pick(_)) => vec![("Up Down", "select"), ("Enter", "confirm"), back],
        Some(Screen::Form(_)) => vec![("Enter", "next field, then save"), back],
        Some(Screen::Write { .. }) => vec![("Enter", "continue"), ("Tab", "recipients"), back],
        Some(Screen::Talk(_)) => {
            vec![("Enter", "send"), ("Tab", "files and more"), ("Esc", "close"), ("Up Down", "scroll")]
        }
        Some(Screen::Until { .. } | Screen::Code { .. } | Screen::Prompt { .. } | Screen::Pin { .. }) => {
            vec![("Enter", "continue"), back]
        }
        Some(Screen::Who { .. }) => vec![("Enter", "confirm"), ("Up Down", "select"), back],
        Some(Screen::Offered { .. }) => vec![("Esc", "hide (stays valid)"), ("x", "cancel the code")],
    }
}

/// The footer's corner label: the signed-in user and the active pairing code, truncated to `width`.
fn corner(state: &State, now: Now, width: usize) -> Option<String> {
    let is_shown = matches!(state.screens.last(), Some(Screen::Offered { .. }));
    let code = state.offered.last().filter(|_| !is_shown).map(|offered| {
        let more = state.offered.len() - 1;
        let more = if more > 0 { format!(" (+{more})") } else { String::new() };
        format!(" code {} {}{more} ", offered.offer.code, left(offered, now))
    });
    let who = state.desk.name().map(|name| format!(" {name} is signed in "));
    let text: String = who.into_iter().chain(code).collect();
    Some(cut(&text, width)).filter(|text| !text.is_empty())
}

/// The time until a pairing code expires, such as `8:59`.
pub(super) fn left(offered: &Offered, now: Now) -> String {
    let left = offered.expires.since(now.mono).as_secs();
    format!("{}:{:02}", left / 60, left % 60)
}
