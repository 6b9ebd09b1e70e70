//! Test fixtures: sample screens and alerts, and rendering to text.

use std::time::Duration;

use protocol::{
    alert::Priority,
    error::Refusal,
    group::Epoch,
    id::{AlertId, SessionId},
    time::{Monotonic, Now, UnixMillis},
};
use ratatui::{Terminal, backend::TestBackend};

use super::{
    InitialState,
    state::Screen,
    view::{Palette, draw},
};
use crate::{
    agent::{AgentEvent, AlertNotice, StopReason},
    wording::refusal as refusal_in_words,
};

pub(super) const NOW: Now = Now { wall: UnixMillis(1_800_000_000_000), mono: Monotonic(3_600_000) };

pub(super) fn later(milliseconds: u64) -> Now {
    let time = Duration::from_millis(milliseconds);
    Now { wall: NOW.wall + time, mono: NOW.mono + time }
}

pub(super) fn id(number: u8) -> AlertId {
    AlertId::from_bytes([number; 16])
}

/// Builds an emergency alert.
pub(super) fn notice(number: u8, text: &str) -> AlertNotice {
    AlertNotice {
        id: id(number),
        text: text.to_owned(),
        priority: Priority::High,
        created: NOW.wall,
        age: Duration::ZERO,
        epoch: None,
        late: false,
        repeated: false,
        acknowledged: false,
        read: None,
        cancelled: false,
        cancels: None,
    }
}

pub(super) fn message(number: u8, text: &str) -> AlertNotice {
    AlertNotice { priority: Priority::Low, ..notice(number, text) }
}

/// Builds a screen in its initial state, before any event.
pub(super) fn screen() -> Screen {
    let opening = InitialState {
        patient: None,
        doctor: Some("D001".parse().unwrap()),
        gateway: "127.0.0.1:7300".to_owned(),
    };
    Screen::new(opening, NOW)
}

pub(super) fn connected() -> Screen {
    let mut screen = screen();
    let (patient, doctor) = ("P001".parse().unwrap(), "D001".parse().unwrap());
    let session = SessionId::from_bytes([1; 16]);
    for event in [
        AgentEvent::Identified { patient, doctor, kept: Vec::new() },
        AgentEvent::Session { session, resumed: false, protected: true },
        AgentEvent::Group(Epoch { generation: 7, step: 2 }),
    ] {
        screen.apply_event(&event, NOW);
    }
    screen
}

/// Simulates the agent stopping with an error.
pub(super) fn stop(screen: &mut Screen, ending: StopReason, message: &str) {
    screen.apply_event(&AgentEvent::Ends(ending), NOW);
    screen.apply_event(&AgentEvent::Stopped { message: message.to_owned() }, NOW);
}

/// Simulates the events of a gateway refusal and returns its message.
pub(super) fn refuse(screen: &mut Screen, refusal: Refusal) -> String {
    let reason = refusal_in_words(&refusal, Some(&"P001".parse().unwrap()));
    screen.apply_event(&AgentEvent::GatewayRefused(refusal), NOW);
    screen.apply_event(&AgentEvent::Refused { reason: reason.clone() }, NOW);
    reason
}

/// Renders the screen to text and records which content was displayed.
pub(super) fn render_text(screen: &mut Screen, (width, height): (u16, u16), now: Now) -> String {
    let mut terminal = Terminal::new(TestBackend::new(width, height)).unwrap();
    let mut shown = None;
    terminal.draw(|frame| shown = Some(draw(frame, screen, Palette::Colours, now))).unwrap();
    screen.record_render(shown.unwrap());
    let cells = terminal.backend().buffer().content();
    let rows =
        cells.chunks(width.max(1).into()).map(|row| row.iter().map(|cell| cell.symbol()).collect::<String>());
    rows.map(|row| row.trim_end().to_owned()).collect::<Vec<_>>().join("\n")
}
