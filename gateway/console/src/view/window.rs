//! Draws windows sized to their content, placed so that they cover no bed where possible. Longer content scrolls.

use host::text::columns;
use ratatui::{
    Frame,
    layout::{Alignment, Flex, Layout, Rect},
    style::{Modifier, Style},
    text::{Line, Span},
    widgets::{Block, Clear, Padding, Paragraph},
};

use super::{
    fit::{Row, cells},
    palette::strong,
};

/// Minimum height of a list window; with less free space, it covers beds.
const LIST: u16 = 10;

/// The screen areas available for windows.
#[derive(Debug, Clone, Copy)]
pub(super) struct WindowArea {
    /// The whole area between the header and the footer.
    pub(super) whole: Rect,
    /// The area in which a window covers no bed.
    pub(super) free: Rect,
}

impl WindowArea {
    /// The maximum number of visible lines in a list window.
    pub(super) fn lines(self) -> usize {
        let height = if self.free.height >= LIST { self.free.height } else { self.whole.height };
        usize::from(height.saturating_sub(2))
    }

    fn for_list(self, lines: usize) -> Rect {
        let height = cells(lines.min(self.lines()) + 2).min(self.whole.height);
        // Anchor the list at the footer, so that the first beds stay visible.
        Rect { y: self.whole.bottom() - height, height, ..self.whole }
    }

    fn for_dialog(self, width: u16, height: u16) -> Rect {
        let (area, flex) =
            if height <= self.free.height { (self.free, Flex::Center) } else { (self.whole, Flex::End) };
        let [row] = Layout::vertical([height.min(area.height)]).flex(flex).areas(area);
        let [place] = Layout::horizontal([width.min(area.width)]).flex(Flex::Center).areas(row);
        place
    }
}

/// Draws a full-width list window, and returns its maximum scroll offset.
pub(super) fn list(
    frame: &mut Frame<'_>,
    room: WindowArea,
    title: &str,
    rows: &[Row],
    first: usize,
) -> usize {
    let width = usize::from(room.whole.width.saturating_sub(4));
    let lines: Vec<Line<'_>> = rows.iter().flat_map(|row| row.lines(width)).collect();
    window(frame, room.for_list(lines.len()), title, lines, first, Padding::horizontal(1))
}

/// Draws a dialog sized to its content, and returns its maximum scroll offset.
pub(super) fn dialog(
    frame: &mut Frame<'_>,
    room: WindowArea,
    title: &str,
    rows: &[Row],
    first: usize,
) -> usize {
    let longest = rows.iter().map(Row::width).max().unwrap_or_default().max(columns(title));
    let width = cells(longest + 4).clamp(44, 84).min(room.whole.width);
    let inner = usize::from(width.saturating_sub(4));
    // Move a long title into the body, because truncating it would hide the question.
    let (title, above) = if columns(title) > inner {
        ("", vec![Row::new(title, strong()), Row::default()])
    } else {
        (title, Vec::new())
    };
    let lines: Vec<Line<'_>> = above.iter().chain(rows).flat_map(|row| row.lines(inner)).collect();
    // Add vertical padding only if the content still fits.
    let air = u16::from(cells(lines.len() + 4) <= room.whole.height);
    let place = room.for_dialog(width, cells(lines.len() + 2).saturating_add(2 * air));
    window(frame, place, title, lines, first, Padding::symmetric(1, air))
}

fn window(
    frame: &mut Frame<'_>,
    place: Rect,
    title: &str,
    lines: Vec<Line<'static>>,
    first: usize,
    padding: Padding,
) -> usize {
    let mut block = Block::bordered().padding(padding);
    let (total, room) = (lines.len(), usize::from(block.inner(place).height));
    let last = total.saturating_sub(room);
    // Scroll to keep the cursor or selection visible.
    let is_marked = |span: &Span<'_>| span.style.add_modifier.contains(Modifier::REVERSED);
    let active = lines.iter().position(|line| line.spans.iter().any(is_marked));
    let first = active.map_or(first, |at| (at + 1).saturating_sub(room)).min(last);
    if !title.is_empty() {
        block = block.title(Span::styled(format!(" {title} "), strong()));
    }
    if last > 0 {
        let text = format!(" line {} of {total} ", first + room);
        block = block.title_bottom(Line::styled(text, Style::new()).alignment(Alignment::Right));
    }
    frame.render_widget(Clear, place);
    frame.render_widget(Paragraph::new(lines).scroll((cells(first), 0)).block(block), place);
    last
}
