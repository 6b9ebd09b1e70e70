//! Renders a [`Screen`] (the open page and any confirmation prompt) and reports how much text was visible. Colour is
//! never the only carrier of information.

mod chat;
mod code;
mod dialog;
mod home;
mod large_font;
mod message;
mod pages;
mod scroll_page;
mod setup;
#[cfg(test)]
mod tests;

use host::{terminal::has_colours, text::wrap};
use protocol::time::Now;
use ratatui::{
    Frame,
    layout::Rect,
    style::{Color, Modifier, Style},
    text::Line,
    widgets::Paragraph,
};

pub(super) use self::{message::title_and_text, pages::detailed};
use super::{
    chat::VisibleMessages,
    formatting::unread_summary,
    help,
    problems::connection_problem,
    reading::{Page, VisibleText},
    state::{ConnectionState, Screen},
};

/// Whether to render with or without colours (<https://no-color.org>).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Palette {
    Colours,
    Plain,
}

impl Palette {
    pub(super) fn of_environment() -> Self {
        if has_colours() { Self::Colours } else { Self::Plain }
    }

    /// The emergency style: white on red, or reverse video without colours.
    fn emergency(self) -> Style {
        self.strong(Color::White, Color::Red)
    }

    /// The warning style, which stands out even on a red background.
    fn warning(self) -> Style {
        self.strong(Color::Black, Color::Yellow)
    }

    fn strong(self, text: Color, ground: Color) -> Style {
        let bold = Style::new().add_modifier(Modifier::BOLD);
        match self {
            Self::Colours => bold.fg(text).bg(ground),
            Self::Plain => bold.add_modifier(Modifier::REVERSED),
        }
    }
}

const BOLD: Style = Style::new().add_modifier(Modifier::BOLD);

/// Draws the whole screen and returns which content was visible.
pub(super) fn draw(frame: &mut Frame<'_>, screen: &Screen, palette: Palette, now: Now) -> VisibleText {
    let area = other_clinics(frame, screen, palette);
    let mut talk = VisibleMessages::default();
    let sheet = match (&screen.standing, screen.reading.page) {
        (ConnectionState::Asking { typed, why }, Page::Home) => {
            code::draw(frame, area, screen, typed, why.as_deref(), now);
            None
        }
        (_, Page::Home) => {
            home::draw(frame, area, screen, palette, now);
            None
        }
        (_, Page::Talk) => {
            talk = chat::draw(frame, area, screen, palette, now);
            None
        }
        (_, Page::Setup) => {
            setup::draw(frame, area, screen, palette, now);
            None
        }
        (_, Page::Message(_)) => Some(message::sheet(screen, area, palette, now)),
        (_, Page::Keys) => Some(pages::keys(screen, area, palette, now)),
        (_, Page::Details) => Some(pages::details(screen, area, palette, now)),
    };
    let shown = sheet.map_or_else(VisibleText::default, |sheet| {
        scroll_page::draw(
            frame,
            area,
            &sheet,
            persistent_notices(screen, area, palette, now),
            screen.reading.top,
        )
    });
    if let Some(question) = screen.question {
        dialog::draw(frame, area, question, screen.call.as_ref(), palette);
    }
    VisibleText { talk, ..shown }
}

/// Draws a summary line for each of the other clinics and returns the remaining area.
fn other_clinics(frame: &mut Frame<'_>, screen: &Screen, palette: Palette) -> Rect {
    let area = frame.area();
    // The arrow keys switch clinics only on the home page.
    let how = if screen.reading.page == Page::Home { "    Right\u{a0}arrow\u{a0}to\u{a0}switch" } else { "" };
    let lines = screen.others().flat_map(|other| {
        let style = if other.is_notable { palette.warning() } else { Style::new() };
        rows(&format!("Also {}: {}{how}", other.name, other.stands), area, style)
    });
    let lines: Vec<_> = lines.collect();
    let [height] = allocate_rows(area.height / 3, [lines.len()]);
    put(frame, Rect { height, ..area }, lines);
    Rect { y: area.y + height, height: area.height - height, ..area }
}

/// Builds the notices shown on every page: call status, unread messages and connection problems.
fn persistent_notices(screen: &Screen, area: Rect, palette: Palette, now: Now) -> Vec<Line<'static>> {
    // While composing, x enters text, so the instruction must mention Esc first.
    let is_writing = screen.is_typing() && screen.reading.page == Page::Talk;
    let call = help::status_text(screen)
        .map(|text| if is_writing { text.replace("Press x", "Press Esc, then x") } else { text });
    let beside = [call, unread_summary(screen), connection_problem(screen, now)].into_iter().flatten();
    beside.flat_map(|text| rows(&text, area, palette.warning())).collect()
}

/// Wraps text with a one-column margin, padding each row so that its background spans the window.
fn rows(text: &str, area: Rect, style: Style) -> Vec<Line<'static>> {
    let width = usize::from(area.width);
    let row = |row: String| Line::styled(format!(" {row:<width$}"), style);
    wrap(text, width.saturating_sub(2)).into_iter().map(row).collect()
}

/// Builds the footer: the current hint, if any, above the key help.
fn foot(screen: &Screen, keys: &str, area: Rect, palette: Palette, now: Now) -> Vec<Line<'static>> {
    let hint = screen.hint(now).map(|hint| rows(hint, area, palette.warning()));
    hint.into_iter().flatten().chain(rows(keys, area, Style::new())).collect()
}

/// Draws rows starting at the top of an area.
fn put(frame: &mut Frame<'_>, area: Rect, rows: Vec<Line<'_>>) {
    frame.render_widget(Paragraph::new(rows), area);
}

/// Allocates the spare rows among sections, in priority order.
fn allocate_rows<const N: usize>(mut spare: u16, wanted: [usize; N]) -> [u16; N] {
    wanted.map(|rows| {
        let given = u16::try_from(rows).unwrap_or(u16::MAX).min(spare);
        spare -= given;
        given
    })
}
