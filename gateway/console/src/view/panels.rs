//! Draws the panels below the beds: alarms without a bed, gateway warnings, the selected bed's trends, broadcasts and
//! the event log.

use std::time::Duration;

use gateway_model::{
    bed::{Bed, Sign},
    storage::StoreHealth,
    time,
    view::{LegacyStatus, PatientView},
};
use host::text::{columns, wrap};
use ratatui::{
    Frame,
    layout::{
        Constraint::{Fill, Length},
        Layout, Rect,
    },
    style::Style,
    text::{Line, Span},
    widgets::{Block, Borders, Paragraph},
};

use super::{
    Context,
    bed::{equipment, label},
    chart,
    fit::{Row, cells, cut, pad, shorten, truncate_name},
    palette::{Palette, strong},
};
use crate::{
    names, screen,
    state::State,
    trends::{middles, points, typical_range},
};

/// Maximum number of lines for gateway warnings, and for alarms without a bed.
const MAX_WARNING_LINES: usize = 3;
/// Minimum height of the event log at which an entry may wrap to two lines.
const TALL: u16 = 14;

/// Draws as many of the panels as fit.
pub(super) fn draw(frame: &mut Frame<'_>, area: Rect, cx: Context<'_>) {
    let width = usize::from(area.width);
    let about =
        cx.state.about.iter().flat_map(|text| Row::after(vec![Span::raw(" ")], text, strong()).lines(width));
    let worries: Vec<Line<'_>> =
        alarms_without_a_bed(area, cx).into_iter().chain(gateway_warnings(width, cx)).chain(about).collect();
    let [above, area] = Layout::vertical([Length(cells(worries.len())), Fill(1)]).areas(area);
    frame.render_widget(Paragraph::new(worries), above);
    let [left, right] = if cx.state.is_wide {
        Layout::horizontal([Fill(1), Fill(1)]).spacing(2).areas(area)
    } else {
        let lines = if area.height >= 14 { 5 } else { 3 };
        let lines = if area.height >= 5 { lines } else { 0 };
        Layout::vertical([Length(lines), Fill(1)]).areas(area)
    };
    draw_chosen(frame, left, cx);
    let text_lines = broadcast_lines(right, cx);
    // Give the event log at least two lines or omit it, since its title alone is useless.
    let needed = if text_lines.is_empty() { 0 } else { cells(text_lines.len()) + 1 };
    let height = if needed + 2 > right.height && right.height < 8 {
        right.height
    } else {
        needed.min(right.height.saturating_sub(3))
    };
    let [above, below] = Layout::vertical([Length(height), Fill(1)]).areas(right);
    frame.render_widget(Paragraph::new(text_lines).block(titled("Messages", cx.palette)), above);
    if below.height > 1 {
        draw_event_log(frame, below, None, cx);
    }
}

/// A horizontal rule with a title.
pub(super) fn titled(title: &str, palette: Palette) -> Block<'static> {
    let title =
        Line::from(vec![Span::styled("── ", palette.faint()), Span::styled(format!("{title} "), strong())]);
    Block::new().borders(Borders::TOP).border_style(palette.faint()).title(title)
}

/// The unaccepted alarms of discharged patients, who have no row. The banner may be showing another alarm.
pub(super) fn alarms_without_a_bed(area: Rect, cx: Context<'_>) -> Vec<Line<'static>> {
    let Context { state, palette, .. } = cx;
    let width = usize::from(area.width);
    let mut lines: Vec<Line<'_>> = state
        .calls
        .unaccepted()
        .filter(|alarm| alarm.patient.as_deref().is_some_and(|id| state.patient(id).is_none()))
        .map(|alarm| {
            let text = cut(&format!(" {}", state.alarm_line(alarm)), width);
            Line::from(Span::styled(text, palette.highlight(alarm.priority)))
        })
        .collect();
    let rest = format!("all {}: gateway alarms", lines.len());
    shorten(&mut lines, MAX_WARNING_LINES.min(area.height.into()), &rest, width);
    lines
}

/// The gateway's warnings. They are drawn below the beds, so that a new warning never moves a bed.
fn gateway_warnings(width: usize, cx: Context<'_>) -> Vec<Line<'static>> {
    /// How long after start-up the console warns about data that the previous run failed to record. `gateway status`
    /// always shows it.
    const LOSS_SHOWN_MS: u64 = 3_600_000;
    let Context { state, palette, now } = cx;
    let Some(status) = &state.status else { return Vec::new() };
    let mut status = status.clone();
    status.left_unrecorded = status.left_unrecorded.filter(|_| status.uptime_ms < LOSS_SHOWN_MS);
    let is_severe = status.storage != StoreHealth::Ok || status.replaced_since.is_some();
    let style = if is_severe { palette.severe() } else { palette.warning() };
    let old = status.legacy.as_mut().map(for_nurses).unwrap_or_default();
    let mut warnings: Vec<_> =
        status.all_worries().iter().map(|worry| time::localised(worry, now.wall)).collect();
    let at = if is_severe { warnings.len() } else { 0 };
    warnings.splice(at..at, old);
    warnings.extend(
        state.reload_error.as_ref().map(|error| format!("the message list may be out of date: {error}")),
    );
    let worry = |worry| Row::after(vec![Span::styled(" ! ", style)], worry, style).lines(width);
    let mut lines: Vec<Line<'_>> = warnings.into_iter().flat_map(worry).collect();
    shorten(&mut lines, MAX_WARNING_LINES, "all: gateway status", width);
    lines
}

/// Removes the technical legacy device warnings from the status, and returns versions for nurses that name console
/// keys.
fn for_nurses(legacy: &mut LegacyStatus) -> Vec<String> {
    let waiting = match std::mem::take(&mut legacy.waiting).as_slice() {
        [] => None,
        [name] => Some(format!("device {name} is sending but unassigned: press g to assign it")),
        all => Some(format!("{} devices are sending but unassigned: press g to assign them", all.len())),
    };
    let is_refused = !std::mem::take(&mut legacy.refused).is_empty();
    let refused =
        is_refused.then(|| "a legacy device was refused: inform a technician; press f for details".into());
    waiting.into_iter().chain(refused).collect()
}

fn draw_chosen(frame: &mut Frame<'_>, area: Rect, cx: Context<'_>) {
    let Context { state, palette, now } = cx;
    let Some(patient) = state.chosen() else { return };
    const OPENS: &str = " Enter opens ";
    // Reserve space for the border and the ", last hour" suffix.
    let room = usize::from(area.width).saturating_sub(OPENS.len() + 16);
    let title = format!("{}, last hour", truncate_name(state.names.get(&patient.id), room));
    let block = titled(&title, palette).title(Line::from(OPENS).right_aligned());
    let inner = block.inner(area);
    frame.render_widget(block, area);
    let mut lines = Vec::new();
    let mut height = 1;
    if state.is_wide {
        lines = equipment(state, patient, now, usize::from(inner.width));
        let room = usize::from(inner.height).saturating_sub(lines.len() + 1);
        height = (room / Sign::ALL.len()).clamp(1, 3);
        lines.push(Line::default());
    }
    lines.extend(trend_lines(&patient.id, screen::Span::Hour, inner, height, cx));
    frame.render_widget(Paragraph::new(lines), inner);
}

/// The signs whose trends are drawn. A temperature-only bed shows temperature first, then only signs that have data.
pub(super) fn trend_signs(state: &State, patient: &str, span: screen::Span) -> Vec<Sign> {
    if !state.patient(patient).is_some_and(|bed| Bed::new(bed, Duration::ZERO).has_only_temperature()) {
        return Sign::ALL.into();
    }
    let trend = state.trends.get(patient, span);
    let was_measured = |sign: &Sign| trend.is_some_and(|trend| !points(trend, sign.quantity()).is_empty());
    let others = [Sign::Heart, Sign::Oxygen, Sign::Respiration].into_iter().filter(was_measured);
    [Sign::Temperature].into_iter().chain(others).collect()
}

/// Draws each sign's trend and typical range, `height` lines per sign.
pub(super) fn trend_lines(
    patient: &str,
    span: screen::Span,
    area: Rect,
    height: usize,
    cx: Context<'_>,
) -> Vec<Line<'static>> {
    const USUAL: usize = 20;
    let Some(trend) = cx.state.trends.get(patient, span) else {
        return vec![Line::styled("  not known yet", cx.palette.faint())];
    };
    let width = usize::from(area.width).saturating_sub(7 + USUAL);
    let mut lines = Vec::new();
    for sign in trend_signs(cx.state, patient, span) {
        let points = points(trend, sign.quantity());
        let format_value = |value: f32| sign.said(value.into());
        // Exclude the last point: it is incomplete and would differ between consoles.
        let whole = points.split_last().map_or(&[][..], |(_, whole)| whole);
        // The label avoids "usual", which would make a deterioration look like the patient's baseline.
        let word = if typical_range(whole).is_some() { "mostly" } else { "so far" };
        let usual = typical_range(whole)
            .or_else(|| typical_range(points))
            .map(|(low, high)| (format_value(low), format_value(high)));
        let drawn = trend.signs.iter().find(|drawn| drawn.name == sign.quantity());
        let mark = if drawn.is_some_and(|drawn| drawn.origin.is_some()) { "~" } else { "" };
        let usual = match usual {
            None => "no trend data".into(),
            Some((low, high)) if low == high => format!("{word} {low}{mark}"),
            Some((low, high)) => format!("{word} {low} to {high}{mark}"),
        };
        // The trend includes thermometer readings, which must not be labelled as skin temperature.
        let is_mixed = |bed: &Bed<'_>| {
            drawn.is_some_and(|drawn| !drawn.typed.is_empty())
                || bed.patient.monitoring.spot.iter().any(|spot| {
                    spot.sign == alarms::Sign::Temperature
                        && Duration::from_millis(spot.age_ms) <= span.length()
                })
        };
        let bed = cx.state.patient(patient).map(|patient| Bed::new(patient, Duration::ZERO));
        let label = bed.filter(|bed| !is_mixed(bed)).map_or_else(|| sign.label(), |bed| label(&bed, sign));
        let bars = match height {
            1 => vec![chart::bars(&middles(points), sign, width)],
            height => chart::ranges(points, sign, width, height),
        };
        for (row, bar) in bars.into_iter().enumerate() {
            let (label, usual) = if row + 1 == height { (label, usual.as_str()) } else { ("", "") };
            lines.push(Line::from(format!("  {} {bar} {usual}", pad(label, 4))));
        }
    }
    lines
}

/// The broadcasts panel: unread broadcasts and their outstanding recipients, emergencies first, then other recent ones.
fn broadcast_lines(area: Rect, cx: Context<'_>) -> Vec<Line<'static>> {
    let Context { state, palette, now } = cx;
    let width = usize::from(area.width);
    // Use one line in a short panel, so that the "more" hint is not clipped.
    let most = if area.height > 3 { 2 } else { 1 };
    let mut lines = Vec::new();
    let shown = state.in_order(now).into_iter().filter(|message| !state.put_away.contains(&message.alert));
    let shown: Vec<_> = shown.take(8).collect();
    // Wrap long titles if there are few broadcasts; otherwise use one line each.
    let has_room = shown.len() * 5 <= usize::from(area.height);
    for message in shown {
        let is_open = state.is_open(message, now.wall);
        let progress = state.progress(message, now.wall);
        let room = width.saturating_sub(progress.len() + 10);
        let time = time::parsed(&message.created)
            .map_or_else(String::new, |time| time::shortly(&message.created, now.wall.max(time)));
        let style = if is_open { strong() } else { Style::new() };
        let (mut before, mut title) = (format!("  {} ", pad(&time, 6)), state.title(message));
        if has_room && columns(&title) > room {
            let mut rows = wrap(&title, width.saturating_sub(before.len()).max(1)).into_iter();
            let first = rows.next().unwrap_or_default();
            title = rows.collect::<Vec<_>>().join(" ");
            let below = " ".repeat(before.len());
            lines.push(Line::from(vec![Span::raw(before), Span::styled(first, style)]));
            before = below;
        }
        lines.push(Line::from(vec![
            Span::raw(before),
            Span::styled(pad(&title, room), style),
            Span::raw(format!(" {progress}")),
        ]));
        if is_open {
            let text = unread_recipients(state, state.unread(message, now.wall), width);
            let before = vec![Span::styled("          unread: ", palette.warning())];
            let mut unread = Row::after(before, text, palette.warning()).lines(width);
            shorten(&mut unread, most, "l: all", width);
            lines.extend(unread);
        }
    }
    lines
}

/// Lists the patients who have not read a broadcast, with room and reason. Stops just past two lines, to stay cheap on
/// a large ward.
fn unread_recipients<'a>(
    state: &State,
    unread: impl Iterator<Item = (&'a PatientView, String)>,
    width: usize,
) -> String {
    let mut text = String::new();
    for (patient, why) in unread {
        if text.chars().count() > 2 * width {
            break;
        }
        let comma = if text.is_empty() { "" } else { ", " };
        let place = names::room(patient).map_or_else(String::new, |room| format!("{room}; "));
        text += &format!("{comma}{} ({place}{why})", state.names.get(&patient.id));
    }
    text
}

/// Draws the event log, newest first, for one patient or the whole ward.
pub(super) fn draw_event_log(frame: &mut Frame<'_>, area: Rect, patient: Option<&str>, cx: Context<'_>) {
    let Context { state, palette, now } = cx;
    let width = usize::from(area.width);
    let entries = state.log.newest_first().filter(|entry| match entry.patient() {
        // Omit receipts: the broadcasts panel shows them, and they would crowd out other events.
        _ if patient.is_none() => !entry.is_receipt(),
        about => about.map(|id| id.as_str()) == patient,
    });
    let lines = entries.take(usize::from(area.height)).flat_map(|entry| {
        let time = format!("{:<8}", time::moment(entry.at, now.wall));
        let room = width.saturating_sub(4 + time.len());
        let name = |id: &str| state.names.get(id).to_owned();
        let (tone, mut text) = entry.describe(state, name);
        if columns(&text) > room {
            // Shorten long names, so that the event itself stays visible.
            text = entry.describe(state, |id| short(&name(id), id, (room / 3).max(12))).1;
        }
        let before = Span::raw(format!("  {time}  "));
        if area.height < TALL {
            return vec![Line::from(vec![before, Span::styled(cut(&text, room), palette.tone(tone))])];
        }
        let mut lines = Row::after(vec![before], text, palette.tone(tone)).lines(width);
        shorten(&mut lines, 2, "", width);
        lines
    });
    let mut lines: Vec<Line<'_>> = lines.collect();
    if lines.is_empty() {
        lines.push(Line::styled("  nothing yet", palette.faint()));
    }
    frame.render_widget(Paragraph::new(lines).block(titled("Event log", palette)), area);
}

/// Truncates a name to `width` columns, keeping an appended patient id.
fn short(name: &str, id: &str, width: usize) -> String {
    match name.split_once(" (") {
        Some((bare, _)) if columns(name) > width => {
            format!("{} {id}", cut(bare, width.saturating_sub(id.len() + 1)))
        }
        _ => truncate_name(name, width),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::ward;

    #[test]
    fn unread_list_stops_after_two_lines() {
        let state = ward();
        // The iterator is infinite, so this returns only if the list is cut off.
        let text = unread_recipients(
            &state,
            std::iter::repeat_with(|| (&state.patients[0], "computer off".into())),
            80,
        );
        assert!((160..200).contains(&text.len()), "{text}");
        assert!(text.starts_with("P001 (computer off), P001"));
    }
}
