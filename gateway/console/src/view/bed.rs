//! Draws the bed screen: large vital signs, live waveforms, trends and patient details.

use gateway_model::{
    bed::{Bed, BedLabel, ONLY_TEMPERATURE, Sign, hospital::ABOUT_ANOMALY},
    event::rfc3339,
    news2::Part,
    text, time,
    time::millis,
    view::{News2View, PatientView, WearableView},
};
use host::text::columns;
use protocol::time::{Now, UnixMillis};
use ratatui::{
    Frame,
    layout::{
        Constraint::{Fill, Length},
        Layout, Rect,
    },
    style::Style,
    text::{Line, Span},
    widgets::Paragraph,
};

use super::{
    Context, chart,
    fit::{Row, cells, cut, pad, shorten},
    glyphs, legacy,
    palette::{Palette, strong},
    panels::{draw_event_log, titled, trend_lines, trend_signs},
    ward::fitting,
};
use crate::{screen, state::State};

/// Height of the alarm line and the large vital signs together.
pub(super) const NUMBERS: u16 = 5;
/// Minimum height of the event log: its title and one entry.
const MIN_LOG_HEIGHT: u16 = 2;

/// Draws a patient's bed screen.
pub(super) fn draw(
    frame: &mut Frame<'_>,
    area: Rect,
    (patient, span): (&str, screen::Span),
    cx: Context<'_>,
) {
    let Context { state, palette, now } = cx;
    let Some(view) = state.patient(patient) else {
        let text = "  This patient has left the ward; Esc goes back.";
        return frame.render_widget(Line::styled(text, strong()), area);
    };
    let bed = state.bed(view, now);
    let spare = area.height.saturating_sub(20);
    let height = if spare >= 10 { 2 } else { 1 };
    let further = secondary_readings(&bed, area.width.into());
    let more = cells(further.len()).min(area.height.saturating_sub(NUMBERS));
    let worn = || state.wearables_of(patient);
    let has_no_signals = worn().all(|wearable| wearable.is_monitor());
    let (ecg, pulse) =
        if area.height < 16 || has_no_signals { (0, 0) } else { (4 + spare / 4, 2 + spare / 6) };
    // Use any height that the trend charts do not need for the ECG waveform.
    let lines = u16::try_from(trend_signs(state, patient, span).len()).unwrap_or(4) * height;
    let ecg = if ecg > 0 { ecg + 4 * height - lines } else { 0 };
    let width = if state.is_wide { area.width / 2 - 1 } else { area.width };
    let mut known = details(state, view, now, usize::from(width));
    // When space is short, contact details take priority over the fourth trend line.
    let needed = cells(known.len()).min(4) + MIN_LOG_HEIGHT;
    let left = area.height.saturating_sub(NUMBERS + more + ecg + pulse + 1 + lines);
    let is_tight = !state.is_wide && needed > left;
    let trend = 1 + if is_tight { lines.min(3) } else { lines };
    let ecg = if is_tight && needed > left + 1 { ecg.saturating_sub(1) } else { ecg };
    let trend = trend.min(area.height.saturating_sub(NUMBERS + more + ecg + pulse));
    let heights = [1, NUMBERS - 1, more, ecg, pulse, trend].into_iter().map(Length).chain([Fill(1)]);
    let [words, numbers, more, ecg, pulse, trend, rest] = Layout::vertical(heights).areas(area);
    draw_words(frame, words, &bed, cx);
    draw_numbers(frame, numbers, &bed, palette);
    frame.render_widget(Paragraph::new(further), more);
    draw_signals(frame, [ecg, pulse], &bed, cx);
    let length = millis(span.length());
    let begin = rfc3339(UnixMillis(now.wall.0.saturating_sub(length)));
    let begin = time::shortly(&begin, now.wall);
    let block = titled(&format!("{}, from {begin}", span.label()), palette)
        .title(Line::from(" Left/Right: zoom out/in ").right_aligned());
    let inner = block.inner(trend);
    frame.render_widget(block, trend);
    frame.render_widget(Paragraph::new(trend_lines(patient, span, inner, usize::from(height), cx)), inner);
    let [beside, happened] = if state.is_wide {
        Layout::horizontal([Fill(1), Fill(1)]).spacing(2).areas(rest)
    } else {
        shorten(
            &mut known,
            usize::from(rest.height.saturating_sub(MIN_LOG_HEIGHT)),
            "i: all",
            usize::from(width),
        );
        let lines = cells(known.len());
        Layout::vertical([Length(lines), Fill(1)]).areas(rest)
    };
    frame.render_widget(Paragraph::new(known), beside);
    draw_event_log(frame, happened, Some(patient), cx);
}

/// The lines below the large vital signs: rhythm, monitoring notes, other readings and the anomaly score. Lines never
/// break within a reading.
fn secondary_readings(bed: &Bed<'_>, width: usize) -> Vec<Line<'static>> {
    let mut lines: Vec<Line<'_>> = Vec::new();
    let rhythm = bed.rhythm().map(|rhythm| rhythm.to_string());
    for value in rhythm.into_iter().chain(bed.notes()).chain(bed.extra_values()) {
        let value = Span::raw(format!("  {value} "));
        match lines.last_mut().filter(|line| line.width() + value.width() <= width) {
            Some(line) => line.push_span(value),
            None => lines.push(value.into()),
        }
    }
    if bed.has_mqtt_monitor() {
        let score = bed.anomaly().map_or_else(
            || "no score: all 11 inputs are required".into(),
            |score| format!("{score}: {ABOUT_ANOMALY}"),
        );
        lines.extend(labelled_lines("anomaly", &score, width));
    }
    lines
}

/// Draws the ECG and pulse waveforms. A legacy device's waveform replaces them, or takes half the width if the patient
/// also has a wearable.
fn draw_signals(frame: &mut Frame<'_>, [ecg, pulse]: [Rect; 2], bed: &Bed<'_>, cx: Context<'_>) {
    let Context { state, palette, .. } = cx;
    let mut width = ecg.width;
    if let Some(old) = state.viewed_legacy_device() {
        let is_alone = state.wearables_of(&bed.patient.id).all(WearableView::only_sends);
        width = if is_alone { 0 } else { width / 2 };
        let area = Rect::new(ecg.x + width, ecg.y, ecg.width - width, ecg.height + pulse.height);
        legacy::sent(frame, area, (bed, old), cx);
        width = width.saturating_sub(1);
    }
    if width > 0 {
        chart::wave(frame, Rect { width, ..ecg }, "ECG", &state.waves.ecg, palette);
        chart::wave(frame, Rect { width, ..pulse }, "pulse", &state.waves.pulse, palette);
    }
}

fn draw_words(frame: &mut Frame<'_>, area: Rect, bed: &Bed<'_>, cx: Context<'_>) {
    let style = bed.priority().map_or_else(Style::new, |priority| cx.palette.priority(priority));
    let (all, width) = (bed.words(cx.now.wall), usize::from(area.width).saturating_sub(2));
    let words = BedLabel::in_line(&all).collect::<Vec<_>>().join("; ");
    let words = if columns(&words) <= width { words } else { fitting(&all, width) };
    let words = match bed.origin().filter(|_| words.is_empty() && bed.has_only_temperature()) {
        // Name the insecure link here, because the waveform title that normally does so does not fit.
        Some(origin) if usize::from(area.width) < ONLY_TEMPERATURE.len() + 3 => {
            format!("only TEMP; {origin}")
        }
        Some(_) => text::capitalise_first(ONLY_TEMPERATURE) + ".",
        None if words.is_empty() && bed.wants_name() => "No name yet: press i.".into(),
        None => words,
    };
    frame.render_widget(Line::styled(format!("  {}", cut(&words, width)), style), area);
}

/// The label of a sign. A skin temperature keeps its label when it is stale, because its trend is still shown.
pub(super) fn label(bed: &Bed<'_>, sign: Sign) -> &'static str {
    if bed.number(sign).is_skin { "SKIN" } else { sign.label() }
}

fn draw_numbers(frame: &mut Frame<'_>, area: Rect, bed: &Bed<'_>, palette: Palette) {
    let columns = Layout::horizontal([Fill(1); 4]).split(area);
    for (sign, area) in Sign::ALL.into_iter().zip(columns.iter()) {
        let number = bed.number(sign);
        let label = match (number.is_pulse, number.is_plausible) {
            (_, false) => format!("{} doubtful", sign.label()),
            _ if number.is_insecure => {
                let mark = if area.width >= 20 { " insecure link" } else { "~" };
                let unit =
                    if (20..23).contains(&area.width) { String::new() } else { format!(" {}", sign.unit()) };
                format!("{}{unit}{mark}", sign.label())
            }
            (true, true) => "pulse /min".into(),
            (false, true) => format!("{} {}", label(bed, sign), sign.unit()),
        };
        let shown = number.value.as_deref().unwrap_or("--");
        let (mark, above, large) = if number.is_beyond {
            let style =
                bed.alarm_of(sign).map_or_else(|| palette.warning(), |priority| palette.priority(priority));
            ("! ", style, style.patch(strong()))
        } else {
            ("", palette.faint(), strong())
        };
        let mut lines = vec![Line::styled(format!("  {mark}{label}"), above)];
        if let (None, Some(why)) = (&number.value, &number.why_not) {
            lines.push(Line::styled("  --", strong()));
            lines.push(Line::styled(format!("  {why}"), palette.warning()));
        } else if number.value.is_none() && bed.has_only_temperature() {
            let text = if area.width >= 14 { "  not measured" } else { "  none" };
            lines.extend([Line::default(), Line::raw(text)]);
        } else {
            lines
                .extend(glyphs::number(shown).into_iter().map(|row| Line::styled(format!("  {row}"), large)));
        }
        frame.render_widget(Paragraph::new(lines), *area);
    }
}

/// The patient details panel: NEWS2, phone and date of birth, equipment, and notes.
fn details(state: &State, patient: &PatientView, now: Now, width: usize) -> Vec<Line<'static>> {
    let score = patient.news2.iter().flat_map(|score| labelled_lines("NEWS2", &scored(score, now), width));
    let Some(person) = state.people.iter().find(|person| person.id == patient.id) else {
        return score.chain(equipment(state, patient, now, width)).collect();
    };
    let first = match (&person.phone, &person.born) {
        (Some(phone), Some(born)) => Some(("phone", format!("{phone}, born {born}"))),
        (Some(phone), None) => Some(("phone", phone.clone())),
        (None, born) => born.clone().map(|born| ("born", born)),
    };
    let first = first.into_iter().flat_map(|(label, text)| labelled_lines(label, &text, width));
    let notes = person.notes.iter().flat_map(|notes| labelled_lines("notes", notes, width));
    let status = person
        .facts
        .resuscitation
        .filter(|status| *status != gateway_model::record::Resuscitation::NotRecorded)
        .map(|status| status.to_string());
    let warnings = [("allergy", person.facts.all_allergies()), ("CPR", status)];
    let warnings =
        warnings.into_iter().filter_map(|(label, text)| Some(labelled_lines(label, &text?, width))).flatten();
    score.chain(warnings).chain(first).chain(equipment(state, patient, now, width)).chain(notes).collect()
}

/// Describes a NEWS2 score: its total, the clinical response, when observations are due and the contributing signs.
fn scored(score: &News2View, now: Now) -> String {
    let again = match &score.next {
        _ if !score.due.is_empty() => "observations due NOW (o)".into(),
        Some(next) => format!("observations due by {}", time::moment_of(next, now.wall)),
        None => "press o to record observations".into(),
    };
    let missing: Vec<&str> = score.missing.iter().map(|part| part.said()).collect();
    let missing =
        if missing.is_empty() { String::new() } else { format!("; still needs {}", missing.join(", ")) };
    let why = score.parts.iter().filter_map(|part| {
        let value = part.value.as_ref()?.split(", ").next()?;
        let name = (part.part != Part::Oxygen).then(|| part.part.said());
        Some(name.into_iter().chain([value]).collect::<Vec<_>>().join(" "))
    });
    let why = why.collect::<Vec<_>>().join(", ");
    let why = if why.is_empty() { why } else { format!("; points for {why}") };
    let scale = if score.scale == 2 { "; SpO2 scale 2" } else { "" };
    format!("{}: {}; {again}{missing}{why}{scale}", score.short().trim_end(), score.response)
}

/// The status of a patient's devices and app. It has no personal details, because passers-by can see the ward overview.
pub(super) fn equipment(state: &State, patient: &PatientView, now: Now, width: usize) -> Vec<Line<'static>> {
    let mut lines = Vec::new();
    for wearable in state.wearables_of(&patient.id) {
        let name = state.device_name(&wearable.id);
        let status = wearable.status.as_ref();
        let charging =
            if status.and_then(|status| status.charging) == Some(true) { ", charging" } else { "" };
        let battery = status.and_then(|status| status.battery);
        let battery = battery.map_or_else(String::new, |percent| format!(", battery {percent} %{charging}"));
        let origin = wearable.origin.as_ref().map_or_else(String::new, |origin| format!(", {origin}"));
        let is_on = if wearable.connected { "on" } else { "OFF" };
        let text = format!("{name} {is_on}{}{battery}{origin}", since(&wearable.since, now));
        lines.extend(labelled_lines("device", &text, width));
    }
    let since = since(&patient.since, now);
    let computer = match (patient.connected, patient.has_computer) {
        _ if let Some(phone) = &patient.phone_app => phone.state.label().into(),
        (true, _) => format!("on{since}"),
        (false, true) if patient.away => format!("signed out{since}: gets no messages now"),
        (false, true) => format!("OFF{since}: gets no messages now"),
        (false, false) => "none: gets no messages".into(),
    };
    lines.extend(labelled_lines("app", &computer, width));
    lines
}

fn labelled_lines(label: &str, text: &str, width: usize) -> Vec<Line<'static>> {
    Row::labelled(format!("  {} ", pad(label, 8)), text).lines(width)
}

/// Formats a start time as a suffix such as " since 14:30"; empty if the time is unknown.
pub(super) fn since(start: &Option<String>, now: Now) -> String {
    start.as_ref().map_or_else(String::new, |start| format!(" since {}", time::shortly(start, now.wall)))
}
