//! Renders an open message. An unread emergency is on red, in large letters if they fit. A cancelled alert is shown
//! with its cancellation.

use std::time::Duration;

use host::text::{truncate_to_width, wrap};
use patient_core::created;
use protocol::{
    alert::Priority,
    time::{Now, Readable},
};
use ratatui::{layout::Rect, style::Style, text::Line};

use super::{BOLD, Palette, foot, large_font, scroll_page::ScrollPage};
use crate::{
    console::{
        formatting::{ago, cancellation_comment, orphan_cancellation_text},
        messages::Message,
        problems::clinic,
        state::{ConnectionState, Screen},
    },
    wording::moment,
};

/// The heading of an unread emergency alert.
const EMERGENCY: &str = "EMERGENCY";
/// Margin on each side of the message text, in columns.
const MARGIN: u16 = 4;
/// Minimum window width for showing an emergency alert in large letters.
const WIDE: u16 = 120;
/// Minimum window height for a blank row above the footer.
const ROOMY: u16 = 12;
/// Maximum width of the excerpt from a cancelled alert when its cancellation opens automatically.
const QUOTED: usize = 60;
/// An emergency alert at least this old shows its time in the heading.
const OLD: Duration = Duration::from_secs(3_600);

/// Returns a message's title, and its text followed by the sender.
pub(in crate::console) fn title_and_text(screen: &Screen, message: &Message, now: Now) -> (String, String) {
    let is_pressing = message.is_unread_emergency();
    let call_off = screen.messages.cancellation(message.notice.id);
    let title = match call_off {
        Some(_) => "CANCELLED".to_owned(),
        // Date an old emergency alert, so that the patient does not mistake it for a current one.
        None if is_pressing && now.wall.since(message.notice.created) >= OLD => {
            format!("{EMERGENCY} sent {}", moment(message.notice.created, now.wall))
        }
        None if is_pressing => EMERGENCY.to_owned(),
        None if message.notice.priority == Priority::High => "Emergency".to_owned(),
        None => "Message".to_owned(),
    };
    let text = match call_off {
        Some((called_off, by)) => cancellation_text(screen, called_off, by, now),
        None => format!("{}\n\n{}", message.notice.text, origin(screen, message, now)),
    };
    (title, text)
}

pub(super) fn sheet(screen: &Screen, area: Rect, palette: Palette, now: Now) -> ScrollPage {
    let Some(message) = screen.open_message() else { return ScrollPage::default() };
    let is_pressing = message.is_unread_emergency();
    let style = if is_pressing { palette.emergency() } else { Style::new() };
    let (title, text) = title_and_text(screen, message, now);
    let title = title.replace(EMERGENCY, "E M E R G E N C Y  ");
    let large = (is_pressing && area.width >= WIDE).then(|| large(screen, message, area, now)).flatten();
    ScrollPage {
        title: Line::styled(format!("    {title}"), BOLD),
        text: indented(&text, area),
        large,
        foot: [false, true].map(|is_end| {
            let keys = keys(screen, is_end);
            let gap = (area.height >= ROOMY).then(Line::default);
            gap.into_iter().chain(foot(screen, &keys, area, palette, now)).collect()
        }),
        style,
    }
}

/// Returns the footer instructions. Confirmation is offered only once the end of the text has been shown, possibly
/// before the window shrank.
fn keys(screen: &Screen, is_end: bool) -> String {
    let is_seen = is_end || screen.reading.is_end_shown();
    let rest = (!is_end).then_some("Press Down for more.");
    let done = match screen.reading.came_by_itself {
        true => is_seen.then_some("Press SPACE when you have read it."),
        false => Some("Esc\u{a0}back"),
    };
    let mut text = done.into_iter().chain(rest).collect::<Vec<_>>().join("    ");
    if let ConnectionState::Waiting { .. } = screen.standing {
        text.push_str("    r try now");
    } else if is_seen && screen.call.is_none() && !screen.is_revoked() {
        text.push_str("    h\u{a0}call\u{a0}for\u{a0}help");
    }
    text
}

/// Formats a message's sender and time.
fn origin(screen: &Screen, message: &Message, now: Now) -> String {
    let notice = &message.notice;
    let sent = moment(notice.created, now.wall);
    let age = ago(now.wall.since(notice.created));
    let late = if notice.late { format!("; arrived {} late", Readable(notice.age)) } else { String::new() };
    let read = notice.read.map(|read| format!("; read {}", moment(read, now.wall))).unwrap_or_default();
    format!("From {}, {sent} ({age}{late}{read})", clinic(screen))
}

/// Builds the text of a cancellation: the cancelled alert and any explanation from the clinic.
fn cancellation_text(screen: &Screen, called_off: Option<&Message>, by: &Message, now: Now) -> String {
    // Shorten the cancelled text, so that reading it does not delay an emergency alert queued behind it.
    let is_short = screen.reading.came_by_itself;
    let quoted = |text: &str| if is_short { truncate_to_width(text, QUOTED) } else { text.trim().to_owned() };
    let what = match called_off {
        Some(message) => format!(
            "This {} from {} no longer applies:\n\n\"{}\"",
            if message.is_emergency() { "emergency" } else { "message" },
            moment(message.notice.created, now.wall),
            quoted(&message.notice.text)
        ),
        None => {
            let sent = by.notice.cancels.map(|id| format!(" from {}", moment(created(id), now.wall)));
            format!(
                "You need not do anything: a message{} was cancelled and never reached this computer.",
                sent.unwrap_or_default()
            )
        }
    };
    let comment = match called_off {
        Some(message) => {
            cancellation_comment(&by.notice.text, &message.notice.text).map(|own| format!("\"{own}\""))
        }
        None => orphan_cancellation_text(&by.notice.text),
    };
    let comment = comment.map_or_else(|| ".".to_owned(), |comment| format!(":\n\n{comment}"));
    let when = moment(by.notice.created, now.wall);
    format!("{what}\n\n{} cancelled it at {when}{comment}\n\nAll other messages still apply.", clinic(screen))
}

fn indented(text: &str, area: Rect) -> Vec<Line<'static>> {
    let margin = MARGIN.min(area.width / 10);
    let rows = wrap(text, usize::from(area.width.saturating_sub(2 * margin)));
    rows.into_iter().map(|row| Line::from(format!("{}{row}", " ".repeat(margin.into())))).collect()
}

/// Renders the message in large letters, if the font supports its text.
fn large(screen: &Screen, message: &Message, area: Rect, now: Now) -> Option<Vec<Line<'static>>> {
    let width = usize::from(area.width.saturating_sub(2 * MARGIN));
    let rows = large_font::write(&message.notice.text, width)?;
    let drawn = rows.into_iter().map(|row| Line::from(format!("{}{row}", " ".repeat(MARGIN.into()))));
    let origin = indented(&origin(screen, message, now), area);
    Some(drawn.chain([Line::default()]).chain(origin).collect())
}
