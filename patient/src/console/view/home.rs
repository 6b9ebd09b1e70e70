//! Renders the home page: connection status, the patient's device and the message list.

use host::text::{NO_BREAK_SPACE, columns, truncate_to_width, wrap};
use protocol::time::Now;
use ratatui::{
    Frame,
    layout::{Constraint, Layout, Rect},
    style::{Modifier, Style},
    text::Line,
};

use super::{BOLD, Palette, allocate_rows, foot, large_font, put, rows};
use crate::{
    agent::HelpCallStatus,
    console::{
        chat::{heading, message_body, progress, unread_notice},
        formatting::{device, orphan_cancellation_label},
        help,
        messages::Message,
        problems::{active_warnings, clinic, connection_problem, info_notice, unmonitored_headline},
        state::{ConnectionState, Screen},
    },
    wording::{moment, short_time},
};

/// Left margin, in columns.
const MARGIN: usize = 5;
/// Width of the message list's time column.
const WHEN: usize = 11;
/// Minimum height of the message list, in rows.
const SHORTEST: u16 = 3;
/// Rows reserved below a large-letter headline for the full text, the newest messages and the key help.
const BELOW: usize = 9;
/// Below this window width, the message list omits the times at which messages were sent and read.
const NARROW: usize = 60;

pub(super) fn draw(frame: &mut Frame<'_>, area: Rect, screen: &Screen, palette: Palette, now: Now) {
    let head = head(screen, area, now);
    let foot = foot(screen, &keys(screen), area, palette, now);
    let [status, device] = [status(screen, area, palette, now), own_device(screen, area, now)];
    let wanted = [status.len(), foot.len(), head.len(), device.len()];
    // The connection status has priority over the message list when rows are scarce.
    let spare = area.height.saturating_sub(SHORTEST);
    let [status_rows, foot_rows, head_rows, device_rows] = allocate_rows(spare, wanted);
    // Hide the device readings if they do not all fit, because a partial set would mislead.
    let device_rows = if usize::from(device_rows) < device.len() { 0 } else { device_rows };
    let aside = info_notice(screen).map(|text| indented(&text, area, Style::new())).unwrap_or_default();
    let free = spare.saturating_sub(status_rows + foot_rows + head_rows + device_rows);
    let aside_rows = u16::try_from(aside.len()).ok().filter(|rows| *rows <= free).unwrap_or(0);
    let [head_area, status_area, device_area, aside_area, list, foot_area] = Layout::vertical([
        Constraint::Length(head_rows),
        Constraint::Length(status_rows),
        Constraint::Length(device_rows),
        Constraint::Length(aside_rows),
        Constraint::Fill(1),
        Constraint::Length(foot_rows),
    ])
    .areas(area);
    put(frame, head_area, head);
    put(frame, status_area, status);
    put(frame, device_area, device);
    put(frame, aside_area, aside);
    let mut listed = conversation(screen, list, now);
    let rest = Rect { height: list.height.saturating_sub(u16::try_from(listed.len()).unwrap_or(0)), ..list };
    if listed.is_empty() || screen.chosen().is_some() {
        listed.extend(messages(screen, rest, now));
    }
    if let Some(offer) = screen.setup_offer().filter(|_| screen.call.is_none()) {
        let offer =
            rows(&format!("{offer} p\u{a0}shows\u{a0}more."), area, Style::new().add_modifier(Modifier::DIM));
        // Show the set-up hint only in rows that the message list does not need.
        if let Some(above) =
            usize::from(list.height).checked_sub(offer.len()).filter(|above| *above > listed.len())
        {
            listed.resize(above, Line::default());
            listed.extend(offer);
        }
    }
    put(frame, list, listed);
    put(frame, foot_area, foot);
}

/// Builds the header: patient, clinic and current time.
fn head(screen: &Screen, area: Rect, now: Now) -> Vec<Line<'static>> {
    let id = screen.patient.clone().or_else(|| screen.asked_for.clone()).unwrap_or_default();
    let who = if screen.names.patient.is_empty() { id } else { screen.names.patient.clone() };
    let phone = Some(&screen.names.phone).filter(|phone| !phone.is_empty());
    let clinic = phone.map_or_else(|| clinic(screen), |phone| format!("{}, {phone}", clinic(screen)));
    let time = moment(now.wall, now.wall);
    let used = columns(&who) + columns(&clinic) + columns(&time) + 8;
    let mut head = match usize::from(area.width).checked_sub(used) {
        Some(free) => rows(&format!("{who}{}{clinic}      {time}", together(free)), area, BOLD),
        None => rows(&format!("{who}\n{clinic}\n{time}"), area, BOLD),
    };
    head.push(Line::default());
    head
}

fn together(blanks: usize) -> String {
    std::iter::repeat_n(NO_BREAK_SPACE, blanks).collect()
}

/// Builds the status area: any call for help, the connection state, unread messages and warnings.
fn status(screen: &Screen, area: Rect, palette: Palette, now: Now) -> Vec<Line<'static>> {
    let mut lines: Vec<Line<'static>> = Vec::new();
    if let Some(call) = &screen.call {
        let style = match call {
            HelpCallStatus::NotReached { .. } | HelpCallStatus::Unanswered { .. } => palette.emergency(),
            HelpCallStatus::Coming { .. } => BOLD,
            _ => palette.warning(),
        };
        lines.extend(large(&help::status_headline(call), area, style));
        lines.extend(help::status_text(screen).into_iter().flat_map(|text| rows(&text, area, style)));
    }
    // A failed call for help already shows the number to call, so omit the connection warning.
    let is_already_shown = matches!(
        (&screen.call, &screen.standing),
        (Some(HelpCallStatus::NotReached { .. }), ConnectionState::Waiting { .. })
    );
    if let Some(error) = connection_problem(screen, now).filter(|_| !is_already_shown) {
        lines.extend(screen.call.is_some().then(Line::default));
        let is_unseen = screen.is_unmonitored(now) && screen.call.is_none();
        let style = if is_unseen { palette.emergency() } else { palette.warning() };
        lines.extend(
            is_unseen.then(|| large(&unmonitored_headline(screen), area, style)).into_iter().flatten(),
        );
        if screen.is_revoked() && screen.unheard.is_some() {
            // Show the clinic's telephone number in large letters, because the patient may be waiting for help in bed.
            let headline =
                help::status_headline(&HelpCallStatus::NotReached { phone: screen.names.phone.clone() });
            lines.extend(large(&headline, area, style));
        }
        lines.extend(rows(&error, area, style));
    } else if screen.call.is_some() {
        // The status of the call for help replaces the connection status.
    } else if screen.standing == ConnectionState::Connected {
        let new = screen.messages.newest_first().filter(|message| message.is_new()).count();
        let chosen = screen.chosen().and_then(|id| screen.messages.get(id));
        let how = if chosen.is_some_and(Message::is_new) {
            "Press Enter"
        } else {
            "Choose with Up, then press Enter"
        };
        let next = match new {
            0 => "Leave this window open. It rings when there is a message.".to_owned(),
            1 => format!("There is 1 new message. {how} to read it."),
            new => format!("There are {new} new messages. {how} to read them."),
        };
        lines.extend(indented(&screen.with_clinic_name("You are connected to your clinic."), area, BOLD));
        if new > 0 || screen.talk.unread == 0 {
            lines.extend(indented(&next, area, if new > 0 { BOLD } else { Style::new() }));
        }
    } else {
        lines.extend(indented(&screen.with_clinic_name("Connecting to your clinic .."), area, BOLD));
    }
    if let Some((waiting, is_access)) = unread_notice(screen) {
        let waiting = format!("{waiting} Press\u{a0}m\u{a0}to\u{a0}read.");
        lines.extend(if is_access {
            rows(&waiting, area, palette.warning())
        } else {
            indented(&waiting, area, BOLD)
        });
    }
    lines.extend(active_warnings(screen).flat_map(|limit| rows(&limit, area, palette.warning())));
    lines.push(Line::default());
    lines
}

/// Renders the first of `texts` that fits in large letters, readable from a bed.
fn large(texts: &[String], area: Rect, style: Style) -> Vec<Line<'static>> {
    let width = usize::from(area.width);
    let mut drawn = texts.iter().filter_map(|text| large_font::write(text, width.saturating_sub(2)));
    let rows = drawn.find(|rows| rows.len() + BELOW <= area.height.into()).unwrap_or_default();
    rows.into_iter().map(|row| Line::styled(format!(" {row:<width$}"), style)).collect()
}

fn own_device(screen: &Screen, area: Rect, now: Now) -> Vec<Line<'static>> {
    const LABEL: &str = "Your device   ";
    let Some((stands, values)) = device(screen, now) else { return Vec::new() };
    let width = usize::from(area.width).saturating_sub(MARGIN + LABEL.len() + 1);
    let lines = wrap(&format!("{stands}\n{values}"), width);
    let label = |at| if at == 0 { LABEL.to_owned() } else { " ".repeat(LABEL.len()) };
    let row = |(at, line): (usize, String)| Line::from(format!("{}{}{line}", " ".repeat(MARGIN), label(at)));
    lines.into_iter().enumerate().map(row).chain([Line::default()]).collect()
}

fn indented(text: &str, area: Rect, style: Style) -> Vec<Line<'static>> {
    let margin = MARGIN.min(usize::from(area.width / 10));
    let rows = wrap(text, usize::from(area.width).saturating_sub(margin + 1));
    rows.into_iter().map(|row| Line::styled(format!("{}{row}", " ".repeat(margin)), style)).collect()
}

/// Builds a preview of the latest conversation message and any unsent draft, if the message list leaves room.
fn conversation(screen: &Screen, area: Rect, now: Now) -> Vec<Line<'static>> {
    let width = usize::from(area.width);
    let last = screen.talk.letters.last().map(|letter| {
        let far = progress(letter);
        let text = format!("{}: {}", heading(screen, letter, now), message_body(letter));
        format!("{}   {far}", truncate_to_width(&text, width.saturating_sub(columns(&far) + 7)))
    });
    let unsent = (screen.can_write() && !screen.talk.typed.text.is_empty())
        .then(|| "You have begun a message. It is not sent yet.".to_owned());
    let lines: Vec<_> = last.into_iter().chain(unsent).map(|text| Line::from(format!("   {text}"))).collect();
    if lines.is_empty() || usize::from(area.height) < lines.len() + 2 + usize::from(SHORTEST) {
        return Vec::new();
    }
    let title = format!("── Conversation: m opens it {}", "─".repeat(width.saturating_sub(28)));
    [vec![Line::from(title)], lines, vec![Line::default()]].concat()
}

/// Builds the message list, newest first, scrolled to keep the selection visible.
fn messages(screen: &Screen, area: Rect, now: Now) -> Vec<Line<'static>> {
    let width = usize::from(area.width);
    let title = format!("── Messages {}", "─".repeat(width.saturating_sub(12)));
    let chosen = screen.chosen();
    let all: Vec<&Message> = screen.messages.newest_first().collect();
    if screen.patient.is_none() {
        // Do not claim that there are no messages before the identity is loaded: another instance may have them.
        return Vec::new();
    }
    if all.is_empty() {
        return vec![Line::from(title), Line::from("     None yet.")];
    }
    let room = usize::from(area.height).saturating_sub(1).max(1);
    let at = all.iter().position(|message| Some(message.notice.id) == chosen).unwrap_or_default();
    let first = (at + 1).saturating_sub(room);
    let rows = all.into_iter().skip(first).take(room).map(|message| {
        let is_chosen = Some(message.notice.id) == chosen;
        row(screen, message, is_chosen, width, now)
    });
    // If only one row is available, show a message instead of the heading.
    let title = (area.height > 1).then(|| Line::from(title));
    title.into_iter().chain(rows).collect()
}

fn row(screen: &Screen, message: &Message, is_chosen: bool, width: usize, now: Now) -> Line<'static> {
    let notice = &message.notice;
    let read = match (notice.cancelled, notice.acknowledged, notice.read) {
        (true, ..) => "cancelled".to_owned(),
        (_, false, _) => "new".to_owned(),
        (_, true, Some(read)) if width >= NARROW => format!("read {}", short_time(read, now.wall)),
        (_, true, _) => "read".to_owned(),
    };
    let read_width = if width < NARROW { 11 } else { 15 };
    let when_width = if width < NARROW { 0 } else { WHEN };
    let free = width.saturating_sub(3 + when_width + read_width + 1);
    let text = match (notice.cancels, screen.messages.cancellation(notice.id)) {
        (Some(_), Some((Some(called_off), _))) => {
            format!("Cancelled: \"{}\"", truncate_to_width(&called_off.notice.text, free.saturating_sub(14)))
        }
        (Some(_), _) => orphan_cancellation_label(&notice.text).to_owned(),
        (None, _) if message.is_emergency() => format!("Emergency: {}", notice.text),
        (None, _) => notice.text.clone(),
    };
    let text = truncate_to_width(&text, free);
    let gap = " ".repeat(free.saturating_sub(columns(&text)) + 1);
    let mark = if is_chosen { " > " } else { "   " };
    let style = match (message.is_new(), is_chosen) {
        (true, true) => BOLD.add_modifier(Modifier::REVERSED),
        (true, false) => BOLD,
        (false, true) => Style::new().add_modifier(Modifier::REVERSED),
        (false, false) => Style::new(),
    };
    let when = if when_width > 0 { short_time(notice.created, now.wall) } else { String::new() };
    Line::styled(format!("{mark}{when:<when_width$}{text}{gap}{read:<read_width$}"), style)
}

fn keys(screen: &Screen) -> String {
    let is_out = matches!(screen.standing, ConnectionState::Out { .. });
    // After revocation, omit the call-for-help and retry keys from the footer, so that the patient telephones instead.
    // The keys still work, in case access is restored.
    let is_let_in = !screen.is_revoked();
    let reaches_any = (is_let_in && screen.has_active_agent()) || screen.others().any(|other| other.can_call);
    let keys = [
        (screen.call.is_some(), "x no help needed"),
        (screen.call.is_none() && reaches_any, "h call for help"),
        (screen.can_write(), "m write"),
        (screen.messages.newest_first().next().is_some(), "Up Down Enter read"),
        (screen.can_reconnect() && is_let_in, if is_out { "r get messages again" } else { "r try now" }),
        (screen.is_stopped() || screen.is_revoked(), "d details"),
        (true, "? keys"),
        (true, "q close"),
    ];
    let offered = keys.into_iter().filter(|(works, _)| *works).map(|(_, key)| key.replace(' ', "\u{a0}"));
    offered.collect::<Vec<_>>().join("    ")
}
