//! Renders a `State` into a frame, without side effects: the header, the alarm banner, the ward overview or an opened
//! bed, any dialog, and the footer.

mod banner;
mod bed;
mod chart;
mod conversation_view;
mod fit;
mod footer;
mod glyphs;
mod legacy;
mod lists;
mod overlays;
mod palette;
mod panels;
#[cfg(test)]
mod tests;
mod ward;
mod window;

use std::ops::Range;

use alarms::Priority;
use gateway_model::{bed::Rank, text, time, view::PatientView};
use host::text::sanitise_line;
use protocol::time::Now;
use ratatui::{
    Frame,
    layout::{
        Constraint::{Fill, Length},
        Flex, Layout, Rect,
    },
    text::{Line, Span},
    widgets::{Block, Clear, Paragraph, Wrap},
};

pub(crate) use self::palette::Palette;
use self::{
    fit::{Row, cells, cut},
    palette::{marked, strong},
    window::WindowArea,
};
use crate::{names, screen::Screen, state::State};

/// Layout results that are known only after drawing.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Drawn {
    /// The top screen's maximum scroll offset.
    pub(crate) last: usize,
    /// The range of beds that fitted on the screen.
    pub(crate) beds: Range<usize>,
}

/// The inputs shared by all drawing functions.
#[derive(Clone, Copy)]
struct Context<'a> {
    state: &'a State,
    palette: Palette,
    now: Now,
}

/// Draws the whole console.
pub(crate) fn draw(frame: &mut Frame<'_>, state: &State, palette: Palette, now: Now) -> Drawn {
    let area = frame.area();
    if state.gone.is_some() {
        draw_connection_lost(frame, area, state, now);
        return Drawn::default();
    }
    let cx = Context { state, palette, now };
    let foot = if state.is_small { 1 } else { 2 };
    let [head, alarm, middle, foot] =
        Layout::vertical([Length(1), Length(1), Fill(1), Length(foot)]).areas(area);
    draw_head(frame, head, cx);
    let has_keys = banner::draw(frame, alarm, cx);
    let mut drawn = Drawn { last: 0, beds: state.seen.clone() };
    // Windows open below the beds, or below the opened bed's vital signs, if they fit there.
    let [_, free] = if let Some(open) = state.open_bed() {
        bed::draw(frame, middle, open, cx);
        Layout::vertical([Length(bed::NUMBERS), Fill(1)]).areas(middle)
    } else {
        let [beds, below] = ward_areas(middle, cx);
        drawn.beds = ward::draw(frame, beds, cx);
        panels::draw(frame, below, cx);
        [beds, below]
    };
    if let Some(screen) = state.screens.last() {
        let room = WindowArea { whole: middle, free };
        // Keep the conversation visible behind its dialogs.
        if let Some(open) = state.conversation().filter(|_| !matches!(screen, Screen::Talk(_))) {
            conversation_view::draw(frame, room, open, cx);
        }
        drawn.last = overlays::draw(frame, room, screen, cx);
    }
    footer::draw(frame, foot, has_keys, cx);
    drawn
}

/// Splits the area between the beds and the panels below. The split depends only on the bed count and screen size, so
/// events never move a bed. A small terminal has no panels, except that the alarms of discharged patients take up to a
/// third of it.
fn ward_areas(area: Rect, cx: Context<'_>) -> [Rect; 2] {
    let beds = if cx.state.is_small {
        area.height - cells(panels::alarms_without_a_bed(area, cx).len()).min(area.height / 3)
    } else {
        cells(cx.state.patients.len()).max(2).saturating_add(1).min(area.height - area.height * 3 / 10)
    };
    Layout::vertical([Length(beds), Fill(1)]).areas(area)
}

fn draw_connection_lost(frame: &mut Frame<'_>, area: Rect, state: &State, now: Now) {
    let command = state.status.as_ref().map_or_else(|| "gateway".into(), |status| status.start_command());
    // List unsent messages, so that the user does not assume they were delivered.
    let unsent = state.unsent().map(|text| format!("Perhaps NOT SENT: {}", text::quoted(text)));
    let unsent = state.wishes.status_text(now.mono).into_iter().chain(unsent).take(3);
    let unsent = unsent
        .map(|message| Line::styled(cut(&message, usize::from(area.width).saturating_sub(2)), strong()));
    let mut lines = vec![
        Line::styled("Lost the connection to the gateway.", strong()),
        Line::default(),
        Line::from("This console is NOT MONITORING patients. The gateway stopped or crashed."),
        Line::from(crate::RESTORE_ADVICE),
        Line::from(format!("Start it again with: {command}")),
        Line::from("The console reconnects as soon as the gateway is running."),
        Line::default(),
        Line::from("Press q, Esc or Enter to quit."),
    ];
    let second = state.status.as_ref().and_then(|status| status.second.as_ref()?.way_out()).map(Line::from);
    lines.splice(5..5, second.into_iter().chain(unsent));
    let height = cells(lines.len() + 3);
    let width = usize::from(area.width);
    let wrap = |alarm: String| Row::after(vec![Span::raw(" ")], alarm, strong()).lines(width);
    let alarms: Vec<Line<'_>> = state.last_known_alarms().into_iter().flat_map(wrap).collect();
    // On a small screen, the alarms take precedence over all but the notice's first lines.
    let listed = cells(alarms.len()).min(area.height.saturating_sub(height).max(area.height / 2));
    let heights = [Length(height.min(area.height - listed)), Length(listed)];
    let [middle, below] = Layout::vertical(heights).flex(Flex::Center).areas(area);
    frame.render_widget(Clear, area);
    frame.render_widget(Paragraph::new(alarms), below);
    let page = Paragraph::new(lines).centered().wrap(Wrap { trim: true }).block(Block::bordered());
    frame.render_widget(page, middle);
}

/// Draws the header: the clinic or patient name, the alarm counts and the clock.
fn draw_head(frame: &mut Frame<'_>, area: Rect, cx: Context<'_>) {
    let Context { state, palette, now } = cx;
    let is_low = |patient: &&PatientView| state.bed(patient, now).rank() == Rank::Low;
    let open = state.open_bed().and_then(|(patient, _)| state.patient(patient));
    let (title, more) = match (open, &state.status) {
        (Some(patient), _) => {
            let name = text::name_or_id(patient);
            let room = names::room(patient);
            let id = Some(patient.id.clone()).filter(|id| *id != name);
            (name, room.into_iter().chain(id).collect::<Vec<_>>().join("  "))
        }
        (None, Some(status)) => {
            let clinic = status.clinic.name.as_deref().map(sanitise_line);
            (clinic.unwrap_or_else(|| status.doctor.clone()), text::patients(state.patients.len()))
        }
        (None, None) => ("Vitalward".into(), String::new()),
    };
    let mut parts = Vec::new();
    if let Some(count) = state.calls.count() {
        let worst = state.calls.unaccepted().next();
        let style =
            worst.map_or_else(|| palette.priority(Priority::High), |worst| palette.highlight(worst.priority));
        parts.push(Span::styled(format!(" {count} "), style));
    }
    let count = state.patients.iter().filter(is_low).count();
    if count > 0 {
        let text = if state.is_small { format!("{count} !") } else { format!("{count} low priority") };
        parts.push(Span::styled(text, palette.priority(Priority::Low)));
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
    if let Some(text) = reach.into_iter().find(|text| room(&parts) >= text.len() + gap.len() + title.len()) {
        parts.insert(0, Span::raw(text));
    }
    // On a narrow screen, drop the patient count rather than truncate the title.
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
