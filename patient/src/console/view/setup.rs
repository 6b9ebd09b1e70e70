//! Renders the technician's provisioning page. Notices for the patient appear below it and have priority for space.

use protocol::time::Now;
use ratatui::{
    Frame,
    layout::{Constraint, Layout, Margin, Rect},
};

use super::{Palette, allocate_rows, foot, persistent_notices, put};
use crate::console::state::{ConnectionState, Screen};

pub(super) fn draw(frame: &mut Frame<'_>, area: Rect, screen: &Screen, palette: Palette, now: Now) {
    let keys = match screen.standing {
        ConnectionState::Asking { .. } => "Esc\u{a0}type\u{a0}a\u{a0}code\u{a0}instead    q\u{a0}close",
        ConnectionState::Connected => {
            "For a technician. Messages still arrive.    h\u{a0}call\u{a0}for\u{a0}help    Esc\u{a0}back"
        }
        _ if !screen.can_call() => "Esc\u{a0}back",
        _ => "h\u{a0}call\u{a0}for\u{a0}help    Esc\u{a0}back",
    };
    let below =
        [persistent_notices(screen, area, palette, now), foot(screen, keys, area, palette, now)].concat();
    let [rows] = allocate_rows(area.height.saturating_sub(1), [below.len()]);
    let [page, rest] = Layout::vertical([Constraint::Fill(1), Constraint::Length(rows)]).areas(area);
    if let Some(view) = &screen.setup {
        frame.render_widget(view, page.inner(Margin::new(1, 0)));
    }
    put(frame, rest, below);
}
