//! Renders the pairing code prompt.

use host::exit::strip_os_error_codes;
use protocol::time::Now;
use ratatui::{Frame, layout::Rect, style::Style, text::Line};

use super::{BOLD, put, rows};
use crate::console::{state::Screen, typing::HOW_TO_CALL};

pub(super) fn draw(
    frame: &mut Frame<'_>,
    area: Rect,
    screen: &Screen,
    typed: &str,
    why: Option<&str>,
    now: Now,
) {
    let render = |text: &str| rows(text, area, Style::new());
    let mut all = rows(&screen.with_clinic_name("Type the code that your clinic gave you:"), area, BOLD);
    all.extend([Line::default(), Line::styled(format!("     {typed}_"), BOLD), Line::default()]);
    // Show the error directly below the typed code.
    let hint = screen.hint(now).map(str::to_owned).or_else(|| why.map(strip_os_error_codes));
    if let Some(hint) = hint {
        all.extend(rows(&hint, area, BOLD));
        all.push(Line::default());
    }
    all.extend(render("Enter\u{a0}continue    Ctrl-U\u{a0}clear    Ctrl-C\u{a0}close"));
    all.push(Line::default());
    if screen.can_call() {
        all.extend(rows(HOW_TO_CALL, area, BOLD));
    }
    if why.is_none() {
        all.extend(render("No code yet? Ask your clinic for one."));
        all.extend(render("Technicians: press Tab to set up this computer."));
    }
    put(frame, area, all);
}
