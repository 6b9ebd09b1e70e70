//! Renders the key help page (`?`) and the details page (`d`). Technical terms belong here, not on the patient's main
//! pages.

use protocol::time::Now;
use ratatui::{layout::Rect, style::Style, text::Line};

use super::{BOLD, Palette, foot, rows, scroll_page::ScrollPage};
use crate::{
    console::state::{ConnectionState, Screen},
    wording::{local_time, time_of_day},
};

const KEYS: &str = "\
h            call for help now; while writing: Esc, then h
x            cancel the call if no help is needed
m            read and write: your conversation with the clinic
Left, Right  switch clinic, if you have several
Up, Down     select a message, or scroll a long one
Enter        read the selected message
Space        confirm that you have read it (or Enter, or a)
Esc          back
r            try to connect now, or resume messages
d            technical details, for support
p            set-up, for your clinic's technician
q or 2       close this app and stop receiving messages
1            pause messages until you press r
?            this page

Closing or pausing asks you to confirm; any key but y means no.
To see who read your data, type this in another window:  patient audit";

pub(super) fn keys(screen: &Screen, area: Rect, palette: Palette, now: Now) -> ScrollPage {
    page("Keys", &screen.offered(KEYS).join("\n"), area, |keys| foot(screen, keys, area, palette, now))
}

pub(super) fn details(screen: &Screen, area: Rect, palette: Palette, now: Now) -> ScrollPage {
    page("Details", &detailed(screen), area, |keys| foot(screen, keys, area, palette, now))
}

/// Returns the connection details and recent events, for technical support.
pub(in crate::console) fn detailed(screen: &Screen) -> String {
    let standing = match &screen.standing {
        ConnectionState::Asking { .. } => "waiting for a pairing code",
        ConnectionState::Connecting => "connecting",
        ConnectionState::Connected => "connected",
        ConnectionState::Waiting { .. } => "NOT connected",
        ConnectionState::Out { reason } => reason,
        ConnectionState::Stopped { .. } => "stopped",
    };
    let unknown = || "none".to_owned();
    let events = screen.log.iter().rev().map(|(time, text)| format!("{}  {text}", time_of_day(*time)));
    format!(
        "Patient      {}\nDoctor       {}\nGateway      {}\nConnection   {standing} since {}\nSession      {}\n\
         Group epoch  {}\n\nLast events, the newest first\n{}",
        screen.patient.clone().unwrap_or_else(unknown),
        screen.doctor,
        screen.gateway,
        local_time(screen.since),
        screen.session.clone().unwrap_or_else(unknown),
        screen.epoch.clone().unwrap_or_else(unknown),
        events.collect::<Vec<_>>().join("\n"),
    )
}

fn page(title: &str, text: &str, area: Rect, foot: impl Fn(&str) -> Vec<Line<'static>>) -> ScrollPage {
    ScrollPage {
        title: Line::styled(format!(" {title}"), BOLD),
        text: rows(text, area, Style::new()),
        foot: [foot("Down\u{a0}shows\u{a0}the\u{a0}rest    Esc\u{a0}back"), foot("Esc\u{a0}back")],
        ..ScrollPage::default()
    }
}
