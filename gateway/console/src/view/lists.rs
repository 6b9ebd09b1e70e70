//! Draws the list windows: broadcasts, receipts, patient apps, refused connections, alarm statistics and help.

use gateway_model::{
    text, time,
    view::{AlertReport, PatientView, RefusalView},
};
use protocol::time::Now;
use ratatui::{
    Frame,
    style::Style,
    text::{Line, Span},
};

use super::{
    Context,
    fit::{Row, cut, pad, truncate_middle},
    palette::{marked, strong},
    window::{WindowArea, list},
};
use crate::{names, shifts, state::State};

/// The help screen's entries, as two columns that are drawn side by side if they fit.
const KEYS: [&[(&str, &str)]; 2] = [
    &[
        ("", "Everywhere"),
        ("m", "message to patients"),
        ("e", "EMERGENCY to all"),
        ("n", "new patient or device"),
        ("g", "assign a legacy device"),
        ("/", "find a patient"),
        ("l", "messages and receipts"),
        ("f", "refused connections"),
        ("w", "alarms of the last 7 days"),
        ("h", "hide a message"),
        ("x", "cancel a pairing code"),
        ("u", "sign in or out"),
        ("q", "close this view"),
        ("Esc", "go back"),
        ("", "On the ward"),
        ("Up Down", "select a bed"),
        ("Tab", "next bed that needs you"),
        ("Enter", "open the bed"),
    ],
    &[
        ("", "The alarm in the banner"),
        ("a, r", "accept, escalate"),
        ("s", "silence or unsilence"),
        ("", "On a bed screen"),
        ("c", "conversation (ward, too)"),
        ("b", "hand back accepted alarm"),
        ("Up Down", "the next bed"),
        ("Left Right", "hour, 8 hours, 3 days"),
        ("o, z", "record, withdraw obs"),
        ("t", "standby: suspend alarms"),
        ("i", "name, room, phone, notes"),
        ("d", "discharge"),
        ("", "Other keys"),
        ("1", "patient apps"),
        ("3", "disconnect all"),
        ("4", "stop the gateway"),
        ("", "Limits, handover: browser, or type"),
        ("", " gateway limits, gateway handover"),
    ],
];

/// Width of the name column in lists.
const NAME: usize = 28;

/// Draws the list of keyboard shortcuts.
pub(super) fn help(frame: &mut Frame<'_>, room: WindowArea, first: usize) -> usize {
    /// Width of the help screen's left column.
    const HALF: usize = 38;
    let row = |(key, label): &(&str, &str)| match *key {
        "" => Row::new(*label, strong()),
        key => Row::labelled(format!(" {key:<12}"), *label),
    };
    let [left, right] = KEYS;
    let rows: Vec<Row> = if usize::from(room.whole.width) < 2 * HALF + 4 {
        left.iter().chain(right).map(row).collect()
    } else {
        let spans = |key| row(key).lines(HALF).into_iter().flat_map(|line| line.spans);
        let both = left.iter().enumerate().map(|(at, key)| {
            let mut both: Line<'static> = spans(key).collect();
            both.push_span(" ".repeat(HALF.saturating_sub(both.width())));
            both.spans.extend(right.get(at).into_iter().flat_map(spans));
            Row::after(both.spans, "", Style::new())
        });
        both.collect()
    };
    // Help may cover the beds, so that all keys fit on one page.
    list(frame, WindowArea { free: room.whole, ..room }, "Keys", &rows, first)
}

/// Draws the connection status of all patient apps.
pub(super) fn computers(
    frame: &mut Frame<'_>,
    room: WindowArea,
    state: &State,
    first: usize,
    now: Now,
) -> usize {
    if state.patients.is_empty() {
        let placeholder = Row::plain("There are no patients: press n to admit one.");
        return list(frame, room, "Patient apps", &[placeholder], 0);
    }
    let id = state.patients.iter().map(|patient| patient.id.len()).max().unwrap_or_default();
    let row = |patient: &PatientView| {
        let since = super::bed::since(&patient.since, now);
        let text = match (patient.connected, patient.has_computer) {
            _ if let Some(phone) = &patient.phone_app => phone.state.label().into(),
            (true, _) => format!("on{since}"),
            (false, true) => format!("OFF{since}"),
            (false, false) => "none".into(),
        };
        let name = format!("{}  ", pad(state.names.get(&patient.id), NAME));
        let id = format!("{}  ", pad(&patient.id, id));
        Row::after(vec![Span::styled(name, strong()), Span::raw(id)], text, Style::new())
    };
    let on = state.patients.iter().filter(|patient| patient.connected).count();
    let title = format!("Patient apps: {on} of {} online", state.patients.len());
    list(frame, room, &title, &state.patients.iter().map(row).collect::<Vec<_>>(), first)
}

/// Draws the list of refused connections.
pub(super) fn refusals(
    frame: &mut Frame<'_>,
    room: WindowArea,
    state: &State,
    first: usize,
    now: Now,
) -> usize {
    let row = |refusal: &RefusalView| {
        let client = if refusal.client.is_empty() { "unknown" } else { state.names.get(&refusal.client) };
        let before = vec![
            Span::raw(format!("{}  ", time::moment_of(&refusal.time, now.wall))),
            Span::styled(format!("{}  ", cut(client, NAME)), strong()),
        ];
        let text =
            format!("from {}: {}", refusal.source, time::localised(text::refusal(&refusal.reason), now.wall));
        Row::after(before, text, Style::new())
    };
    let mut rows: Vec<Row> = state.refusals.iter().map(row).collect();
    if rows.is_empty() {
        rows.push(Row::plain("No connection was refused since the gateway started."));
    }
    list(frame, room, "Refused connections, newest first", &rows, first)
}

/// Draws the recent alarm statistics.
pub(super) fn shifts(frame: &mut Frame<'_>, room: WindowArea, state: &State, first: usize) -> usize {
    let rows: Vec<Row> = match &state.shifts {
        Some(view) => shifts::shifts(view).into_iter().map(Row::plain).collect(),
        None => vec![Row::plain("Loading alarm statistics ...")],
    };
    list(frame, room, "Alarms sent to staff, by shift", &rows, first)
}

/// Draws the list of broadcasts.
pub(super) fn messages(
    frame: &mut Frame<'_>,
    room: WindowArea,
    chosen: Option<&str>,
    cx: Context<'_>,
) -> usize {
    let Context { state, palette, now } = cx;
    if state.messages.is_empty() {
        let placeholder = Row::plain("No broadcasts yet. To see private messages, select a bed and press c.");
        return list(frame, room, "Messages", &[placeholder], 0);
    }
    let order = state.in_order(now);
    let at = order.iter().position(|report| Some(report.alert.as_str()) == chosen);
    let width = usize::from(room.whole.width.saturating_sub(4));
    let first = (at.unwrap_or_default() + 1).saturating_sub(room.lines().max(1));
    let row = |report: &&AlertReport| {
        let is_chosen = Some(report.alert.as_str()) == chosen;
        let progress = state.progress(report, now.wall);
        let title = pad(&state.title(report), width.saturating_sub(progress.len() + 10));
        let style = if state.is_open(report, now.wall) { palette.warning() } else { Style::new() };
        let before = vec![
            Span::raw(if is_chosen { "> " } else { "  " }),
            Span::raw(pad(&time::shortly(&report.created, now.wall), 6)),
            Span::styled(title, if is_chosen { marked() } else { Style::new() }),
            Span::raw(" "),
            Span::styled(progress, style),
        ];
        Row::after(before, "", Style::new())
    };
    let rows: Vec<Row> = order.iter().skip(first).take(room.lines().max(1)).map(row).collect();
    let at = at.map_or_else(String::new, |at| format!("{} of ", at + 1));
    list(frame, room, &format!("Messages: {at}{}", order.len()), &rows, 0)
}

/// Draws a broadcast's receipts: patients who have not read it, with room and phone, then those who have, then its
/// text.
pub(super) fn receipts(
    frame: &mut Frame<'_>,
    room: WindowArea,
    report: &AlertReport,
    first: usize,
    cx: Context<'_>,
) -> usize {
    let Context { state, palette, now } = cx;
    let mut rows = vec![Row::new(state.progress(report, now.wall), strong())];
    let unread: Vec<(&PatientView, String)> = state.unread(report, now.wall).collect();
    let places: Vec<String> =
        unread.iter().map(|(patient, _)| names::room(patient).unwrap_or_default()).collect();
    let widest = |texts: &mut dyn Iterator<Item = &str>, most: usize| {
        texts.map(host::text::columns).max().unwrap_or_default().min(most)
    };
    // Limit the room and name columns, to leave space for the reason and phone number.
    let width = usize::from(room.whole.width);
    let place = widest(&mut places.iter().map(String::as_str), width / 7);
    let name = widest(&mut unread.iter().map(|(patient, _)| state.names.get(&patient.id)), width / 4);
    rows.extend((!unread.is_empty()).then(|| Row::plain("Not read by:")));
    rows.extend(unread.iter().zip(&places).map(|((patient, why), at)| {
        let person = state.people.iter().find(|person| person.id == patient.id);
        let phone = person.and_then(|person| person.phone.as_ref());
        let phone = phone.map_or_else(String::new, |phone| format!("; phone {phone}"));
        let before = vec![
            Span::raw(format!("  {}  ", pad(&truncate_middle(at, place), place))),
            Span::styled(
                format!("{}  ", pad(state.names.get(&patient.id), name)),
                palette.warning().patch(strong()),
            ),
        ];
        Row::after(before, format!("{why}{phone}"), Style::new())
    }));
    let read: Vec<&str> = report.read.iter().map(|id| state.names.get(id)).collect();
    rows.extend((!read.is_empty()).then(|| Row::plain(format!("Read by: {}", read.join(", ")))));
    let [sent, until] = [&report.created, &report.expires].map(|time| time::moment_of(time, now.wall));
    rows.extend([
        Row::default(),
        Row::plain(format!("Sent {sent}; delivered to apps that reconnect by {until}.")),
        Row::plain(text::quoted(&report.text)),
    ]);
    let title = cut(&state.title(report), usize::from(room.whole.width.saturating_sub(4)));
    list(frame, room, &title, &rows, first)
}
