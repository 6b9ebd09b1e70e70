//! Draws the alarm banner, which always shows the most urgent alarm and the keys that respond to it.

use alarms::{EscalationStage, Priority};
use gateway_model::{bed::BedLabel, text, text::priority_mark, view::AlarmView};
use host::text::{columns, sanitise_line};
use protocol::time::{Now, Readable};
use ratatui::{
    Frame,
    layout::Rect,
    style::Style,
    text::{Line, Span},
};

use super::{
    Context,
    fit::{cut, truncate_middle, truncate_name},
    palette::strong,
};
use crate::{screen::Screen, state::State};

/// The key hints for the banner's alarm; empty once it is accepted.
pub(super) fn keys(state: &State, now: Now) -> Vec<(&'static str, &'static str)> {
    if state.banner_alarm().is_none_or(|alarm| alarm.owner.is_some()) {
        return Vec::new();
    }
    let sound = if state.calls.silence(now.mono).is_some() { "sound" } else { "silence" };
    if matches!(state.screens.last(), Some(Screen::Talk(_))) {
        // In a conversation, letters enter text, so alarm keys need Tab first.
        return vec![("Tab a", "accept"), ("Tab s", sound)];
    }
    vec![("a", "accept"), ("r", "escalate"), ("s", sound)]
}

/// Preferred width of the room and patient name in the banner.
const LOCATION_WIDTH: usize = 18;
/// Minimum width reserved for the alarm text before the count of other alarms is added.
const TEXT: usize = 25;
/// Minimum width reserved for an unanswered alarm's text, because its status matters more. It fits `NO HEARTBEAT…`.
const UNANSWERED_TEXT: usize = 13;

/// Draws the banner, and returns whether the key hints fitted.
pub(super) fn draw(frame: &mut Frame<'_>, area: Rect, cx: Context<'_>) -> bool {
    let Context { state, palette, now } = cx;
    let width = usize::from(area.width);
    let outage = if state.is_superseded() {
        Some(" NOT MONITORING: another server has taken over, so use its console".to_owned())
    } else {
        state.silence(now.mono).map(|silence| {
            format!(" GATEWAY NOT RESPONDING FOR {}: displayed data is out of date", Readable(silence))
        })
    };
    if let Some(text) = outage {
        frame.render_widget(Line::raw(cut(&text, width)).style(palette.severe_banner()), area);
        return false;
    }
    let silence = state.calls.silence(now.mono).map(|left| {
        let left = left.as_secs() + u64::from(left.subsec_millis() > 0);
        format!(" silent {}:{:02} ", left / 60, left % 60)
    });
    let silence = silence.unwrap_or_default();
    let alarm = state.banner_alarm();
    let is_taken = alarm.is_none_or(|alarm| alarm.owner.is_some());
    let ground = match alarm {
        Some(alarm) if !is_taken => palette.highlight(alarm.priority),
        Some(alarm) if alarm.priority == Priority::High => palette.priority(Priority::High),
        _ => Style::new(),
    };
    let elsewhere = elsewhere(state, alarm);
    let room = width.saturating_sub(columns(&silence) + columns(&elsewhere));
    let text = alarm.map_or_else(String::new, |alarm| banner_text(state, alarm, room, now));
    let keys: String =
        keys(state, now).iter().map(|(key, meaning)| format!("  {key} {meaning}")).collect::<String>() + " ";
    let has_keys = !is_taken && columns(&text) + columns(&keys) <= room;
    frame.render_widget(Line::raw(text).style(ground), area);
    let worst = state.calls.unaccepted().next().map_or(Priority::Low, |alarm| alarm.priority);
    let mut right = vec![Span::styled(elsewhere, palette.highlight(worst))];
    right.extend(has_keys.then(|| Span::raw(keys)));
    right.push(Span::styled(silence, strong()));
    frame.render_widget(Line::from(right).right_aligned(), area);
    has_keys
}

/// A label for another bed's more urgent alarm, shown while the banner has the opened bed's alarm.
fn elsewhere(state: &State, shown: Option<&AlarmView>) -> String {
    let worse = state
        .calls
        .unaccepted()
        .next()
        .filter(|alarm| shown.is_none_or(|shown| shown.patient != alarm.patient));
    worse.map_or_else(String::new, |alarm| {
        let (room, name) = state.alarm_location(alarm);
        format!(
            " {} {} (Tab) ",
            priority_mark(alarm.priority),
            truncate_name(&room.unwrap_or(name), LOCATION_WIDTH)
        )
    })
}

/// The banner text: location, alarm, assignee and the count of other alarms. Shortens names first, then drops details,
/// to fit `width`.
fn banner_text(state: &State, alarm: &AlarmView, width: usize, now: Now) -> String {
    let is_taken = alarm.owner.is_some();
    let word = BedLabel::of_call(alarm, state.age(now));
    let with = state.escalation_label(alarm);
    let others = || state.calls.urgent().filter(|other| other.alarm != alarm.alarm);
    let is_unanswered = |alarm: &&AlarmView| alarm.call == Some(EscalationStage::Unanswered {});
    let unanswered = others().filter(is_unanswered).count();
    let more = others().next().map_or_else(String::new, |_| format!("; +{}", others().count()));
    let [long, short] = match (others().count(), unanswered) {
        (0, _) => [String::new(), String::new()],
        (count, 0) => [format!(", and {count} more"), more.clone()],
        (count, _) => {
            [format!(", and {count} more: {unanswered} UNANSWERED"), format!("; +{unanswered} UNANSWERED")]
        }
    };
    let shortest = if is_unanswered(&alarm) { format!(", UNANSWERED{more}") } else { short.clone() };
    let before = match &with {
        Some(with) if is_taken => format!(" {}: ", text::capitalise_first(with)),
        _ => format!(" {} ", priority_mark(alarm.priority)),
    };
    let with = with.filter(|_| !is_taken).map_or_else(String::new, |with| format!(", {with}"));
    let (room, name) = state.alarm_location(alarm);
    let who = room.as_ref().map_or_else(|| name.clone(), |room| format!("{room}, {name}"));
    let whence = &word.whence;
    let phone = sanitise_line(&alarm.telephone());
    let term = if state.is_wide { alarm.term(&state.calls.list.alarms) } else { "" };
    let ways = [
        format!(": {}{term}{whence}{phone}{with}{}{long}", word.with(" for"), word.ends),
        format!(": {}{whence}{phone}{with}{long}", word.with(" for")),
        format!(": {}{whence}{with}{long}", word.with(" for")),
        format!(": {}{whence}{with}{short}", word.with("")),
        format!(": {}{whence}{with}{short}", word.text),
        format!(": {}{with}{short}", word.text),
        format!(": {}{shortest}", word.with("")),
        format!(": {}{shortest}", word.text),
    ];
    let left = |what: &String| width.saturating_sub(columns(&before) + columns(what));
    let what = ways.iter().find(|what| left(what) >= columns(&who).min(LOCATION_WIDTH)).unwrap_or(&ways[7]);
    // Always leave space to identify the patient, however long the alarm text is.
    let left = left(what).max(LOCATION_WIDTH.min(width / 4));
    let who = match room {
        _ if columns(&who) <= left => who,
        // Show only the room if too little of the name would fit.
        Some(room) if columns(&room) + 5 > left => truncate_middle(&room, left),
        Some(room) => format!("{room}, {}", truncate_name(&name, left - columns(&room) - 2)),
        None => truncate_name(&name, left),
    };
    let whole = format!("{before}{who}{what}");
    if columns(&whole) <= width || shortest.is_empty() {
        return cut(&whole, width);
    }
    // Never truncate the count of other alarms: shorten the alarm text, or use the count's shorter form.
    let start = format!("{before}{who}: ");
    let time = columns(&word.text).saturating_sub(columns(&alarm.text));
    let reserved = if is_unanswered(&alarm) {
        time + UNANSWERED_TEXT
    } else {
        TEXT.max(time + columns(&alarm.condition.said()) + 1)
    };
    let spare = width.saturating_sub(columns(&start) + columns(&word.text).min(reserved));
    let count = [shortest, more].into_iter().find(|count| count.len() <= spare).unwrap_or_default();
    cut(&(start + &word.text), width - count.len()) + &count
}
