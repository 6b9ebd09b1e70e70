//! A text that may be longer than the window: it scrolls, and says at its foot whether it goes on. Every text has at least
//! half of the window, however small that is.

use ratatui::{
    Frame,
    layout::{Constraint, Layout, Margin, Rect},
    style::Style,
    text::Line,
    widgets::Block,
};

use super::{put, share};
use crate::console::reading::Shown;

/// What is drawn. All rows fit the width.
#[derive(Debug, Default)]
pub(super) struct Sheet {
    /// What it is: the last to go where there is little room.
    pub(super) title: Line<'static>,
    pub(super) text: Vec<Line<'static>>,
    /// The text in large letters, for where it fits as a whole.
    pub(super) large: Option<Vec<Line<'static>>>,
    /// The foot while the text goes on, and once its end is shown.
    pub(super) foot: [Vec<Line<'static>>; 2],
    pub(super) style: Style,
}

/// Draws it from the place `top` on, with what must be seen beside the text.
pub(super) fn draw(
    frame: &mut Frame<'_>,
    area: Rect,
    sheet: &Sheet,
    beside: Vec<Line<'static>>,
    top: usize,
) -> Shown {
    let [more, end] = &sheet.foot;
    let wanted = [more.len().max(end.len()), 1, beside.len(), 2];
    let [foot, title, under, gaps] = share(area.height / 2, wanted);
    let gap = if gaps == 2 { 1 } else { 0 };
    let [foot, title, under] = [foot, title + 2 * gap, under].map(Constraint::Length);
    let [title, text, under, foot] = Layout::vertical([title, Constraint::Fill(1), under, foot]).areas(area);
    let room = usize::from(text.height);
    let mut letters = 0;
    let starts = sheet.text.iter().map(|row| {
        let start = letters;
        letters += length(row);
        start
    });
    let starts: Vec<_> = starts.collect();
    let start = |row: usize| starts.get(row).copied().unwrap_or_default();
    let large = sheet.large.as_ref().filter(|large| large.len() <= room);
    let rows = large.unwrap_or(&sheet.text);
    let last = rows.len().saturating_sub(room);
    let first = starts.partition_point(|start| *start <= top).saturating_sub(1).min(last);
    let step = room.saturating_sub(1).max(1);
    let shown = Shown {
        top: start(first),
        up: start(first.saturating_sub(step)),
        down: start((first + step).min(last)),
        is_end: first == last,
        letters,
        ..Shown::default()
    };

    frame.render_widget(Block::new().style(sheet.style), area);
    put(frame, title.inner(Margin::new(0, gap)), vec![sheet.title.clone()]);
    put(frame, text, rows.iter().skip(first).take(room).cloned().collect());
    put(frame, under, beside);
    put(frame, foot, if shown.is_end { end.clone() } else { more.clone() });
    shown
}

/// Letters of a row. An empty one counts as one, so that no two rows begin at the same place.
fn length(row: &Line<'_>) -> usize {
    let letters = row.spans.iter().flat_map(|span| span.content.chars()).filter(|c| !c.is_whitespace());
    letters.count().max(1)
}
