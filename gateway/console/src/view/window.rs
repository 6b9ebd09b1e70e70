//! Windows over the ward: as large as their words, and where they hide no bed if there is room for them. What does not fit is counted
//! and can be scrolled to.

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

/// Lines that a list should have: where fewer are free, it lies over beds.
const LIST: u16 = 10;

/// Where windows may lie.
#[derive(Debug, Clone, Copy)]
pub(super) struct Room {
    /// All between head and foot.
    pub(super) whole: Rect,
    /// What of it hides no bed.
    pub(super) free: Rect,
}

impl Room {
    /// How many lines a list may have.
    pub(super) fn lines(self) -> usize {
        let height = if self.free.height >= LIST { self.free.height } else { self.whole.height };
        usize::from(height.saturating_sub(2))
    }

    fn for_list(self, lines: usize) -> Rect {
        let height = cells(lines.min(self.lines()) + 2).min(self.whole.height);
        // Upwards from the foot: the first beds stay in sight.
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

/// Lines over the whole width. How far they can be scrolled.
pub(super) fn list(frame: &mut Frame<'_>, room: Room, title: &str, rows: &[Row], first: usize) -> usize {
    let width = usize::from(room.whole.width.saturating_sub(4));
    let lines: Vec<Line<'_>> = rows.iter().flat_map(|row| row.lines(width)).collect();
    window(frame, room.for_list(lines.len()), title, lines, first, Padding::horizontal(1))
}

/// A box as large as its words. How far it can be scrolled.
pub(super) fn dialog(frame: &mut Frame<'_>, room: Room, title: &str, said: &[Row], first: usize) -> usize {
    let longest = said.iter().map(Row::width).max().unwrap_or_default().max(columns(title));
    let width = cells(longest + 4).clamp(44, 84).min(room.whole.width);
    let inner = usize::from(width.saturating_sub(4));
    // A title that is cut would hide what is asked.
    let (title, above) = if columns(title) > inner {
        ("", vec![Row::new(title, strong()), Row::default()])
    } else {
        (title, Vec::new())
    };
    let lines: Vec<Line<'_>> = above.iter().chain(said).flat_map(|row| row.lines(inner)).collect();
    // Words need the room more than air does.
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
    // What is being typed or chosen stays in sight.
    let is_marked = |span: &Span<'_>| span.style.add_modifier.contains(Modifier::REVERSED);
    let active = lines.iter().position(|line| line.spans.iter().any(is_marked));
    let first = active.map_or(first, |at| (at + 1).saturating_sub(room)).min(last);
    if !title.is_empty() {
        block = block.title(Span::styled(format!(" {title} "), strong()));
    }
    if last > 0 {
        let said = format!(" line {} of {total} ", first + room);
        block = block.title_bottom(Line::styled(said, Style::new()).alignment(Alignment::Right));
    }
    frame.render_widget(Clear, place);
    frame.render_widget(Paragraph::new(lines).scroll((cells(first), 0)).block(block), place);
    last
}
