//! Renders a confirmation prompt at the bottom of the window, leaving the page above it visible.

use ratatui::{
    Frame,
    layout::Rect,
    text::Line,
    widgets::{Block, Clear},
};

use super::{Palette, put, rows};
use crate::{agent::HelpCallStatus, console::state::ConfirmPrompt};

pub(super) fn draw(
    frame: &mut Frame<'_>,
    area: Rect,
    question: ConfirmPrompt,
    call: Option<&HelpCallStatus>,
    palette: Palette,
) {
    let keys = match question {
        ConfirmPrompt::Close => "y\u{a0}close    N\u{a0}stay",
        ConfirmPrompt::Leave => "y\u{a0}pause    N\u{a0}keep\u{a0}receiving",
    };
    let text = format!("{}\n\n{keys}", question.prompt_text(call));
    let style = palette.warning();
    let rows: Vec<Line<'_>> = [Line::default()].into_iter().chain(rows(&text, area, style)).collect();
    let height = u16::try_from(rows.len() + 1).unwrap_or(u16::MAX).min(area.height);
    let place = Rect { y: area.bottom() - height, height, ..area };
    frame.render_widget(Clear, place);
    frame.render_widget(Block::new().style(style), place);
    put(frame, place, rows);
}
