//! A scrollable text page whose footer shows whether more text follows. The text always gets at least half of the
//! window.

use ratatui::{
    Frame,
    layout::{Constraint, Layout, Margin, Rect},
    style::Style,
    text::Line,
    widgets::Block,
};

use super::{allocate_rows, put};
use crate::console::reading::VisibleText;

/// The content of a scrollable page, already wrapped to the window width.
#[derive(Debug, Default)]
pub(super) struct ScrollPage {
    /// The page title, which has priority over notices and spacing in a small window.
    pub(super) title: Line<'static>,
    pub(super) text: Vec<Line<'static>>,
    /// The text in large letters, used only if it fits without scrolling.
    pub(super) large: Option<Vec<Line<'static>>>,
    /// Two footers: one for while more text follows, and one for when the end is visible.
    pub(super) foot: [Vec<Line<'static>>; 2],
    pub(super) style: Style,
}

/// Draws the page from character offset `top`, with the notices in `beside` below the text.
pub(super) fn draw(
    frame: &mut Frame<'_>,
    area: Rect,
    sheet: &ScrollPage,
    beside: Vec<Line<'static>>,
    top: usize,
) -> VisibleText {
    let [more, end] = &sheet.foot;
    let wanted = [more.len().max(end.len()), 1, beside.len(), 2];
    let [foot, title, under, gaps] = allocate_rows(area.height / 2, wanted);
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
    let shown = VisibleText {
        top: start(first),
        up: start(first.saturating_sub(step)),
        down: start((first + step).min(last)),
        is_end: first == last,
        letters,
        ..VisibleText::default()
    };

    frame.render_widget(Block::new().style(sheet.style), area);
    put(frame, title.inner(Margin::new(0, gap)), vec![sheet.title.clone()]);
    put(frame, text, rows.iter().skip(first).take(room).cloned().collect());
    put(frame, under, beside);
    put(frame, foot, if shown.is_end { end.clone() } else { more.clone() });
    shown
}

/// Counts a row's non-whitespace characters. An empty row counts as one, so that every row has a distinct offset.
fn length(row: &Line<'_>) -> usize {
    let letters = row.spans.iter().flat_map(|span| span.content.chars()).filter(|c| !c.is_whitespace());
    letters.count().max(1)
}
