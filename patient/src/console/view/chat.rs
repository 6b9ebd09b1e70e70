//! Renders the conversation page: messages above, the input field below. Only messages near the viewport are laid out.

use host::text::{columns, truncate_to_width, wrap};
use protocol::{consult::Status, time::Now};
use ratatui::{
    Frame,
    layout::{Constraint, Layout, Rect},
    style::Style,
    text::Line,
};

use super::{BOLD, Palette, allocate_rows, foot, persistent_notices, put, rows};
use crate::{
    console::{
        chat::{Mode, Row, VisibleMessages, cannot_write, heading, message_body, progress},
        problems::{active_warnings, clinic},
        state::Screen,
        typing::HOW_TO_CALL,
    },
    conversation::ChatMessage,
};

/// Minimum height of the message area, in rows.
const SHORTEST: u16 = 2;
/// Maximum height of the input field. A longer draft shows its last rows.
const TYPED: usize = 3;

pub(super) fn draw(
    frame: &mut Frame<'_>,
    area: Rect,
    screen: &Screen,
    palette: Palette,
    now: Now,
) -> VisibleMessages {
    let line = line(screen, area, palette);
    let keys = match screen.talk.mode {
        _ if !screen.can_write() => "Up older|Esc back",
        Mode::Text => "Enter send|Tab add a file|Up older|Del withdraw|Esc back",
        Mode::File => "Enter done|Ctrl-U no file|Esc back",
        Mode::Withdraw(_) => "y withdraw it|Up an earlier one|N leave it",
    };
    let keys = keys.replace(' ', "\u{a0}").replace('|', "    ");
    let how = if screen.is_revoked() { "" } else { HOW_TO_CALL };
    let mut below = rows(&format!("Messages are not for emergencies. {how}"), area, BOLD);
    below.extend(foot(screen, &keys, area, palette, now));
    let mut warnings = persistent_notices(screen, area, palette, now);
    warnings.extend(
        active_warnings(screen)
            .chain(screen.talk.unsupported_notice())
            .flat_map(|limit| rows(&limit, area, palette.warning())),
    );
    let wanted = [line.len(), below.len(), warnings.len(), 1];
    let [typed, keys, warned, title] =
        allocate_rows(area.height.saturating_sub(SHORTEST), wanted).map(Constraint::Length);
    let [title, list, warned, typed, keys] =
        Layout::vertical([title, Constraint::Fill(1), warned, typed, keys]).areas(area);
    let (shown, seen) = messages(screen, list, palette, now);
    let (older, new) = (screen.talk.older, screen.talk.unread);
    let more = [
        (new > 0).then(|| format!("{new} new")),
        (seen.up.is_none() && older > 0).then(|| format!("Up loads {older} older")),
        seen.top.map(|_| "Down shows more".to_owned()),
    ];
    let more: String = more.into_iter().flatten().map(|text| format!("   ({text})")).collect();
    put(frame, title, rows(&format!("You and {}{more}", clinic(screen)), area, BOLD));
    put(frame, list, shown);
    put(frame, warned, warnings);
    put(frame, typed, line);
    put(frame, keys, below);
    seen
}

/// Builds the input area: the draft, the attachment path or the withdrawal prompt.
fn line(screen: &Screen, area: Rect, palette: Palette) -> Vec<Line<'static>> {
    if !screen.can_write() {
        return rows(&cannot_write(screen), area, palette.warning());
    }
    let (talk, width) = (&screen.talk, usize::from(area.width));
    let typed = |text: &str| {
        let all = rows(&format!("> {text}_"), area, BOLD);
        all.iter().skip(all.len().saturating_sub(TYPED)).cloned().collect::<Vec<_>>()
    };
    let (title, mut body) = match talk.mode {
        Mode::Text => (format!("Write to {}", clinic(screen)), typed(&talk.typed.text)),
        Mode::File => {
            ("Type the path of a picture or document, or drag it here".to_owned(), typed(&talk.typed.file))
        }
        Mode::Withdraw(id) => {
            let text = talk.own().find(|letter| letter.id == id).map(message_body).unwrap_or_default();
            let quoted = format!("\"{}\"", truncate_to_width(&text, width.saturating_sub(4)));
            ("Withdraw this? It may have been read".to_owned(), rows(&quoted, area, palette.warning()))
        }
    };
    if talk.mode == Mode::Text && !talk.typed.file.is_empty() {
        body.extend(rows(
            &format!("Attached file {} (Tab, then Ctrl-U removes it)", talk.typed.file),
            area,
            Style::new(),
        ));
    }
    if let Some(sent) = &talk.sent {
        let stored = format!("Saving: {} {}", sent.text, sent.file);
        body.extend(rows(&truncate_to_width(&stored, width.saturating_sub(2)), area, Style::new()));
    }
    body.extend(
        talk.refused.iter().flat_map(|why| rows(&format!("NOT SENT. {why}"), area, palette.warning())),
    );
    let title = truncate_to_width(&title, width.saturating_sub(4));
    body.insert(
        0,
        Line::from(format!("── {title} {}", "─".repeat(width.saturating_sub(columns(&title) + 4)))),
    );
    body
}

fn messages(
    screen: &Screen,
    area: Rect,
    palette: Palette,
    now: Now,
) -> (Vec<Line<'static>>, VisibleMessages) {
    let (letters, room) = (&screen.talk.letters, usize::from(area.height).max(1));
    if letters.is_empty() {
        let none = if screen.can_write() {
            "No messages yet. Type your message below, then press Enter."
        } else {
            "No messages."
        };
        return (
            [vec![Line::default()], rows(none, area, Style::new())].concat(),
            VisibleMessages::default(),
        );
    }
    let top = screen.talk.top;
    let at =
        top.and_then(|(id, _)| letters.iter().position(|letter| letter.id == id)).unwrap_or(letters.len());
    // Each message takes at least three rows, so this range covers two screens in each direction.
    let near = letters.iter().take(at + room + 1).skip(at.saturating_sub(room));
    let all: Vec<(Row, bool, Line<'static>)> = near
        .flat_map(|letter| {
            let rows = message(screen, letter, area, palette, now);
            let last = rows.len() - 1;
            rows.into_iter().enumerate().map(move |(row, line)| ((letter.id, row), row == last, line))
        })
        .collect();
    let (last, step) = (all.len().saturating_sub(room), room.saturating_sub(1).max(1));
    let first = all.iter().rposition(|((id, row), ..)| top.is_some_and(|top| *id == top.0 && *row <= top.1));
    let first = first.unwrap_or(last).min(last);
    let row = |at: usize| all.get(at).map(|(row, ..)| *row);
    let shown = all.iter().skip(first).take(room);
    let ended: Vec<_> = shown.clone().filter(|(_, is_end, _)| *is_end).map(|((id, _), ..)| *id).collect();
    let seen = VisibleMessages {
        up: row(first.saturating_sub(step)).filter(|_| first > 0),
        down: row(first + step).filter(|_| first + step < last),
        top: row(first).filter(|_| first < last),
        ended: ended.first().copied().zip(ended.last().copied()),
    };
    (shown.map(|(.., line)| line.clone()).collect(), seen)
}

/// Builds the rows of one message. The patient's own messages are indented further.
fn message(
    screen: &Screen,
    letter: &ChatMessage,
    area: Rect,
    palette: Palette,
    now: Now,
) -> Vec<Line<'static>> {
    let width = usize::from(area.width);
    let margin = if letter.is_own() { width / 8 } else { 1 };
    let is_grave = letter.is_access() || matches!(letter.status, Status::Rejected(_));
    let (head, body) = if is_grave { (palette.warning(), palette.warning()) } else { (BOLD, Style::new()) };
    let indented = |text: &str, margin: usize, style| {
        let rows = wrap(text, width.saturating_sub(margin + 1)).into_iter();
        rows.map(move |row| Line::styled(format!("{}{row:<width$}", " ".repeat(margin)), style))
    };
    let title = format!("{}    {}", heading(screen, letter, now), progress(letter));
    let rows = indented(&title, margin, head).chain(indented(&message_body(letter), margin + 2, body));
    std::iter::once(Line::default()).chain(rows).collect()
}
