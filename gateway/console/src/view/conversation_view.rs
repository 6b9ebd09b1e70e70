//! Draws an open conversation: the messages, newest at the bottom, above the input field.

use alarms::Priority;
use gateway_model::{
    text,
    view::{Computer, MessageKind, MessageView},
};
use ratatui::{
    Frame,
    layout::{Constraint, Layout, Rect},
    style::{Modifier, Style},
    text::{Line, Span},
    widgets::{Block, Clear, Padding, Paragraph},
};

use super::{
    Context,
    fit::{Row, cells, cut, truncate_middle},
    palette::strong,
    window::WindowArea,
};
use crate::{conversations::OpenConversation, input::name_with_room, message_format};

/// Minimum height of a conversation; with less free space, it covers the beds.
const LEAST: u16 = 18;
/// Maximum height of the input field.
const TYPED: usize = 3;
const INDENT: &str = "   ";

/// Draws the conversation, and returns its maximum scroll offset.
pub(super) fn draw(
    frame: &mut Frame<'_>,
    room: WindowArea,
    talk: &OpenConversation,
    cx: Context<'_>,
) -> usize {
    let Context { state, palette, .. } = cx;
    let place = if room.free.height >= LEAST { room.free } else { room.whole };
    let name = state.names.get(&talk.patient);
    let patient_label =
        state.patient(&talk.patient).map_or_else(|| name.to_owned(), |bed| name_with_room(state, bed));
    let title =
        cut(&format!(" Conversation with {patient_label} "), usize::from(place.width.saturating_sub(2)));
    let block = Block::bordered().padding(Padding::horizontal(1)).title(Span::styled(title, strong()));
    let inner = block.inner(place);
    frame.render_widget(Clear, place);
    frame.render_widget(block, place);
    let width = usize::from(inner.width);
    let below = below(talk, width, cx);
    let height = cells(below.len());
    let [messages, typing] = Layout::vertical([Constraint::Fill(1), Constraint::Length(height)]).areas(inner);
    frame.render_widget(Paragraph::new(below), typing);
    let height = usize::from(messages.height);
    // Lay out messages from the newest backwards, stopping once the visible area is filled.
    let mut lines: Vec<Line<'_>> = Vec::new();
    let mut earlier = talk.messages().iter().rev();
    while lines.len() <= talk.up.saturating_add(height)
        && let Some(message) = earlier.next()
    {
        lines.extend(of_message(message, name, width, cx).into_iter().rev());
    }
    let last = lines.len().saturating_sub(height);
    let up = talk.up.min(last);
    let mut seen: Vec<Line<'_>> = lines.into_iter().skip(up).take(height).collect();
    if seen.is_empty() {
        let text = if talk.shown.is_some() { "No messages yet." } else { "Loading messages ..." };
        seen.push(Line::styled(text, palette.faint()));
    }
    seen.resize(height, Line::default());
    seen.reverse();
    frame.render_widget(Paragraph::new(seen), messages);
    if (up < last || talk.earlier().is_some()) && !state.is_small {
        let unread = talk.shown.as_ref().and_then(message_format::unread_before);
        let text = unread.map_or_else(
            || Line::from(" Up: earlier "),
            |unread| Line::styled(format!(" Up: {unread} "), palette.warning()),
        );
        frame.render_widget(text.right_aligned(), Rect { y: place.y, height: 1, ..inner });
    }
    last
}

fn of_message(message: &MessageView, name: &str, width: usize, cx: Context<'_>) -> Vec<Line<'static>> {
    let style = match message {
        MessageView { kind: MessageKind::EmergencyAccess, .. } => cx.palette.warning(),
        MessageView { waits: true, .. } => cx.palette.priority(Priority::Low).patch(strong()),
        MessageView { by: None, .. } => strong(),
        _ => Style::new(),
    };
    let mut lines = Row::new(message_format::heading(message, name, cx.now.wall), style).lines(width);
    let body = message_format::body(message, width.saturating_sub(INDENT.len()));
    lines.extend(body.iter().map(|row| Line::from(format!("{INDENT}{row}"))));
    lines
}

/// The lines below the messages: a rule with a delivery warning or scroll hint, the attachment and the input field.
fn below(talk: &OpenConversation, width: usize, cx: Context<'_>) -> Vec<Line<'static>> {
    let Context { state, palette, .. } = cx;
    let (text, style) = match state.computer(&talk.patient) {
        _ if talk.up > 0 && talk.is_stale => ("End: show new activity".into(), palette.warning()),
        _ if talk.up > 0 => ("End: back to the last message".into(), Style::new()),
        Computer::Connected => (String::new(), palette.faint()),
        Computer::CannotAnswer => {
            ("Outdated app: gets text only, as a notice; cannot reply".into(), palette.warning())
        }
        computer => (text::capitalise_first(message_format::computer(computer)), palette.warning()),
    };
    let text = if text.is_empty() { text } else { cut(&format!("── {text} "), width) };
    let rule = "─".repeat(width.saturating_sub(host::text::columns(&text)));
    let mut lines = vec![Line::styled(text + &rule, style)];
    lines.extend(
        talk.file
            .iter()
            .map(|file| Line::from(format!("with {}", truncate_middle(file, width.saturating_sub(5))))),
    );
    let typed = Row::typed("> ".into(), &talk.field, true).lines(width);
    let has_cursor =
        |line: &Line<'_>| line.spans.iter().any(|span| span.style.add_modifier.contains(Modifier::REVERSED));
    let first = typed.iter().position(has_cursor).map_or(0, |at| (at + 1).saturating_sub(TYPED));
    lines.extend(typed.into_iter().skip(first).take(TYPED));
    lines
}
