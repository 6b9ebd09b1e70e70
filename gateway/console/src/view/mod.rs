//! How the console looks: a pure drawing of a `State` into a frame. The head with what is worst, the beds (`ward`) and what is `below`
//! them, or an opened `bed`; what lies `over` these; the `foot` with the keys.

mod bed;
mod below;
mod chart;
mod fit;
mod foot;
mod glyphs;
mod legacy;
mod line;
mod lists;
mod over;
mod palette;
mod talk;
#[cfg(test)]
mod tests;
mod ward;
mod window;

use std::{ops::Range, rc::Rc};

use alarms::Priority;
use gateway_model::{bed::Rank, text, time, view::PatientView};
use host::text::harmless;
use protocol::time::Now;
use ratatui::{
    Frame,
    layout::{Alignment, Constraint, Flex, Layout, Rect},
    text::{Line, Span},
    widgets::{Block, Clear, Paragraph, Wrap},
};

pub(crate) use self::palette::Palette;
use self::{
    fit::cut,
    palette::{marked, strong},
    window::Room,
};
use crate::{names, screen::Screen, state::State};

/// What only drawing knows.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Drawn {
    /// How far what lies over the ward can be scrolled.
    pub(crate) last: usize,
    /// Which beds there was room for.
    pub(crate) beds: Range<usize>,
}

/// Draws everything.
pub(crate) fn draw(frame: &mut Frame<'_>, state: &State, palette: Palette, now: Now) -> Drawn {
    let area = frame.area();
    if state.gone.is_some() {
        draw_gone(frame, area, state, now);
        return Drawn::default();
    }
    let foot = if state.is_small { 1 } else { 2 };
    let [head, alarm, middle, foot] = Layout::vertical([
        Constraint::Length(1),
        Constraint::Length(1),
        Constraint::Fill(1),
        Constraint::Length(foot),
    ])
    .areas(area);
    draw_head(frame, head, state, palette, now);
    let has_keys = line::draw(frame, alarm, state, palette, now);
    let mut drawn = Drawn { last: 0, beds: state.seen.clone() };
    // Windows lie below the beds, or below the numbers of the opened one, if there is room.
    let hides_nobody = if let Some(open) = state.open_bed() {
        bed::draw(frame, middle, state, open, palette, now);
        Layout::vertical([Constraint::Length(bed::NUMBERS), Constraint::Fill(1)]).split(middle)
    } else {
        let areas = ward_areas(middle, state);
        if let [beds, below] = areas.as_ref() {
            drawn.beds = ward::draw(frame, *beds, state, palette, now);
            if !state.is_small {
                below::draw(frame, *below, state, palette, now);
            }
        }
        areas
    };
    if let (Some(screen), Some(free)) = (state.screens.last(), hides_nobody.last()) {
        let room = Room { whole: middle, free: *free };
        // What is asked about a conversation lies over it.
        if let Some(open) = state.talk().filter(|_| !matches!(screen, Screen::Talk(_))) {
            talk::draw(frame, room, open, state, palette, now);
        }
        drawn.last = over::draw(frame, room, screen, state, palette, now);
    }
    foot::draw(frame, foot, state, has_keys, palette, now);
    drawn
}

/// For the beds, and for what is below them. How many lines the beds have goes by their number and the screen alone: nothing that
/// happens moves them.
fn ward_areas(area: Rect, state: &State) -> Rc<[Rect]> {
    let beds = u16::try_from(state.patients.len()).unwrap_or(u16::MAX).max(2).saturating_add(1);
    let most = if state.is_small { area.height } else { area.height - area.height * 3 / 10 };
    let beds = if state.is_small { most } else { beds.min(most) };
    Layout::vertical([Constraint::Length(beds), Constraint::Fill(1)]).split(area)
}

fn draw_gone(frame: &mut Frame<'_>, area: Rect, state: &State, now: Now) {
    let command = state.status.as_ref().map_or_else(|| "gateway".into(), |status| status.start_command());
    // Whoever has just sent one must not believe that it went out.
    let unsent = state.unsent().map(|text| format!("Perhaps NOT SENT: {}", text::quoted(text)));
    let unsent = state.wishes.said(now.mono).into_iter().chain(unsent).take(3);
    let unsent =
        unsent.map(|said| Line::styled(cut(&said, usize::from(area.width).saturating_sub(2)), strong()));
    let mut lines = vec![
        Line::styled("The gateway is not there any more.", strong()),
        Line::default(),
        Line::from("NOBODY is watched over from here. It was stopped, or it crashed."),
        Line::from(crate::IF_LOST),
        Line::from(format!("Start it again with: {command}")),
        Line::from("The ward is shown again as soon as it runs."),
        Line::default(),
        Line::from("q, Esc or Enter leaves."),
    ];
    let second = state.status.as_ref().and_then(|status| status.second.as_ref()?.way_out()).map(Line::from);
    lines.splice(5..5, second.into_iter().chain(unsent));
    let height = u16::try_from(lines.len() + 3).unwrap_or(u16::MAX);
    let [middle] = Layout::vertical([Constraint::Length(height)]).flex(Flex::Center).areas(area);
    frame.render_widget(Clear, area);
    frame.render_widget(
        Paragraph::new(lines).alignment(Alignment::Center).wrap(Wrap { trim: true }).block(Block::bordered()),
        middle,
    );
}

/// Whose ward or bed it is, how many need somebody, and the clock.
fn draw_head(frame: &mut Frame<'_>, area: Rect, state: &State, palette: Palette, now: Now) {
    let is_low = |patient: &&PatientView| state.bed(patient, now).rank() == Rank::Low;
    let open = state.open_bed().and_then(|(patient, _)| state.patient(patient));
    let (title, more) = match (open, &state.status) {
        (Some(patient), _) => {
            let name = text::bare(patient);
            let room = names::room(patient);
            let id = Some(patient.id.clone()).filter(|id| *id != name);
            (name, room.into_iter().chain(id).collect::<Vec<_>>().join("  "))
        }
        (None, Some(status)) => {
            let clinic = status.clinic.name.as_deref().map(harmless);
            (clinic.unwrap_or_else(|| status.doctor.clone()), text::patients(state.patients.len()))
        }
        (None, None) => ("Vitalward".into(), String::new()),
    };
    let mut parts = Vec::new();
    if let Some(count) = state.calls.count() {
        let worst = state.calls.untaken().next();
        let style =
            worst.map_or_else(|| palette.priority(Priority::High), |worst| palette.ground(worst.priority));
        parts.push(Span::styled(format!(" {count} "), style));
    }
    match state.patients.iter().filter(is_low).count() {
        0 => {}
        count => {
            let said = if state.is_small { format!("{count} !") } else { format!("{count} to look at") };
            parts.push(Span::styled(said, palette.priority(Priority::Low)));
        }
    }
    let is_simulated = match open {
        Some(patient) => state.bed(patient, now).is_simulated(),
        None => state.is_simulated() && !state.is_partly_simulated(),
    };
    if is_simulated {
        parts.push(Span::styled(" SIMULATED ", marked()));
    }
    let clock = format!(" {} ", time::clock(now.wall));
    let gap = if state.is_small { " " } else { "  " };
    let room = |parts: &[Span<'_>]| {
        let needed: usize = parts.iter().map(|part| part.width() + gap.len()).sum();
        usize::from(area.width).saturating_sub(needed + clock.len() + 1)
    };
    let reach = if open.is_some() { Vec::new() } else { state.reach(now) };
    if let Some(said) = reach.into_iter().find(|said| room(&parts) >= said.len() + gap.len() + title.len()) {
        parts.insert(0, Span::raw(said));
    }
    // Where it is narrow, how many there are can be counted.
    let least = if open.is_some() { 12 } else { (host::text::columns(&title) + gap.len()).max(12) };
    if !more.is_empty() && room(&parts) >= more.len() + least {
        parts.insert(0, Span::raw(more));
    }
    let room = room(&parts);
    let mut spans = vec![Span::styled(format!(" {}", cut(&title, room)), strong())];
    for part in parts {
        spans.extend([Span::raw(gap), part]);
    }
    frame.render_widget(Line::from(spans), area);
    frame.render_widget(Line::from(clock).right_aligned(), area);
}
