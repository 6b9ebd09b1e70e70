//! Draws the ward overview: one row per bed, with the priority mark on the left and the alarm text on the right.

use std::{collections::HashMap, ops::Range, time::Duration};

use alarms::Priority;
use gateway_model::{
    bed::{Bed, BedLabel, Rank, Sign},
    text::priority_mark,
    view::{NoVitalsReason, PatientView, RhythmStatus},
};
use host::text::columns;
use protocol::vitals::KnownQuantity;
use ratatui::{
    Frame,
    layout::{Alignment, Rect},
    style::Style,
    text::{Line, Span},
    widgets::{Paragraph, Wrap},
};

use super::{
    Context, chart,
    fit::{cut, pad, truncate_middle, truncate_name},
    palette::{marked, strong},
};
use crate::{
    screen,
    state::State,
    trends::{middles, points},
};

/// Width of the heart rate sparkline.
const TREND: usize = 20;
/// Width of a vital sign column, including its mark.
const SIGN: usize = 5;
/// Width to which an alarm owner's name is truncated when space is short.
const OWNER: usize = 7;
/// Width of the column for a reading's age, such as `12min`.
const AGE: usize = 6;
/// Legends for the marks on readings, each in a long and a short form.
const PULSE: [&str; 2] = ["  * pulse", " *pulse"];
const INSECURE: [&str; 2] = ["  ~ insecure link", " ~insecure"];
const SKIN: [&str; 2] = ["  ^ skin", " ^skin"];
const SPOT: [&str; 2] = ["  @ spot reading", " @spot"];
/// The heading of the alarm text column.
const ALARMS_HEADING: &str = "ALARMS / NOTES";
/// Minimum and maximum width reserved for alarm text before names and rooms are sized. It grows to fit each bed's most
/// urgent alarm.
const ALARM_TEXT_WIDTH: (usize, usize) = (26, 34);
/// Width of the blood pressure column, including its mark.
const PRESSURE: usize = 8;
/// Minimum widths of alarm text and names when the blood pressure or anomaly column is shown: enough for
/// `TEMP 39.5 > 38.5;+1` and `patient_12`.
const COMPACT_WIDTHS: (usize, usize) = (20, 10);
/// The same for the NEWS2 column: enough for `TEMP 39.6@;+1`.
const NARROWEST_WIDTHS: (usize, usize) = (13, 9);

/// The ward table's visible columns and their widths.
#[derive(Default)]
struct Columns {
    name: usize,
    room: usize,
    signs: &'static [Sign],
    has_age: bool,
    has_trend: bool,
    /// Whether the NEWS2 column is shown, which requires a patient with a score.
    has_score: bool,
    has_pressure: bool,
    has_anomaly: bool,
    /// Whether the ward has both simulated and real readings.
    is_mixed: bool,
    /// Whether any readings arrive over an insecure link.
    has_insecure: bool,
    /// Whether any bed reports skin temperature; `has_body` is the same for body temperature.
    has_skin: bool,
    has_body: bool,
}

impl Columns {
    /// Chooses the columns that fit `width`. `name` is the width of the longest patient name.
    fn new(width: u16, state: &State, name: usize) -> Self {
        let is_narrow = width < 60;
        let beds = || state.patients.iter().map(|patient| Bed::new(patient, Duration::ZERO));
        let mut found = Self {
            signs: if is_narrow { &[Sign::Heart, Sign::Oxygen] } else { &Sign::ALL },
            has_age: !is_narrow,
            has_trend: state.is_wide,
            is_mixed: state.is_partly_simulated(),
            has_insecure: !is_narrow
                && (state.wearables.iter().any(|wearable| wearable.origin.is_some())
                    || beds().any(|bed| bed.origin().is_some())),
            has_skin: !is_narrow && beds().any(|bed| bed.has(KnownQuantity::SKIN_TEMPERATURE)),
            has_body: beds().any(|bed| bed.has(KnownQuantity::BODY_TEMPERATURE)),
            ..Self::default()
        };
        let has_rooms = state.patients.iter().any(|patient| patient.room.is_some());
        let beside_rooms = usize::from(width).saturating_sub(if has_rooms { 5 } else { 0 });
        found.has_score = !is_narrow
            && found.used() + SIGN + NARROWEST_WIDTHS.0 + NARROWEST_WIDTHS.1 <= beside_rooms
            && state.patients.iter().any(|patient| patient.news2.is_some());
        let free = beside_rooms.saturating_sub(COMPACT_WIDTHS.0 + COMPACT_WIDTHS.1);
        found.has_pressure =
            !is_narrow && found.used() + PRESSURE <= free && beds().any(|bed| bed.has_pressure());
        found.has_anomaly =
            !is_narrow && found.used() + SIGN <= free && beds().any(|bed| bed.has_mqtt_monitor());
        let least = if found.has_pressure || found.has_anomaly {
            COMPACT_WIDTHS
        } else {
            (ALARM_TEXT_WIDTH.0, NARROWEST_WIDTHS.1)
        };
        // Measure alarm text without its duration, so that the columns do not shift as time passes.
        let first = state.patients.iter().filter_map(|patient| patient.needs.first());
        let words = first
            .map(|need| columns(&need.text))
            .max()
            .unwrap_or_default()
            .clamp(least.0, ALARM_TEXT_WIDTH.1);
        let words =
            if found.has_insecure { words.max(ALARMS_HEADING.len() + INSECURE[0].len()) } else { words };
        let left = usize::from(width).saturating_sub(found.used() + words);
        let rooms = state.patients.iter().filter_map(|patient| patient.room.as_deref());
        let room = rooms.map(columns).max().filter(|_| !is_narrow);
        found.room = room.map_or(0, |room| room.clamp(4, (left / 3).max(4)));
        let room = if found.room > 0 { found.room + 1 } else { 0 };
        found.name = name.clamp(7, left.saturating_sub(room).max(least.1));
        found
    }

    /// Total width of the columns before the alarm text.
    const fn used(&self) -> usize {
        let room = if self.room > 0 { self.room + 1 } else { 0 };
        let age = if self.has_age { AGE } else { 0 };
        let trend = if self.has_trend { TREND + 10 } else { 0 };
        let score = if self.has_score { SIGN } else { 0 };
        let pressure = if self.has_pressure { PRESSURE } else { 0 };
        let anomaly = if self.has_anomaly { SIGN } else { 0 };
        5 + self.name + 1 + room + self.signs.len() * SIGN + pressure + score + age + anomaly + trend
    }
}

/// Each bed's label: the truncated patient name, plus the id if two labels would be identical.
fn labels(beds: &[&PatientView], width: usize) -> Vec<String> {
    let shown: Vec<String> =
        beds.iter().map(|patient| truncate_name(&gateway_model::text::name_or_id(patient), width)).collect();
    let mut count: HashMap<String, usize> = HashMap::new();
    for name in &shown {
        *count.entry(name.to_lowercase()).or_default() += 1;
    }
    let label = |(name, patient): (&String, &&PatientView)| {
        if count.get(&name.to_lowercase()).is_some_and(|count| *count > 1) {
            let room = width.saturating_sub(patient.id.len() + 1);
            format!("{} {}", cut(&gateway_model::text::name_or_id(patient), room), patient.id)
        } else {
            name.clone()
        }
    };
    shown.iter().zip(beds).map(label).collect()
}

/// Draws the ward table, and returns the range of beds that fitted.
pub(super) fn draw(frame: &mut Frame<'_>, area: Rect, cx: Context<'_>) -> Range<usize> {
    let Context { state, palette, now } = cx;
    let order = state.order();
    if order.is_empty() {
        draw_empty(frame, area, state);
        return 0..0;
    }
    // Measure the display names, which include the id for duplicate names.
    let name = order.iter().map(|patient| columns(state.names.get(&patient.id))).max().unwrap_or_default();
    let columns = Columns::new(area.width, state, name.min((usize::from(area.width) / 5).max(12)));
    let names = labels(&order, columns.name);
    let titles = u16::from(!state.is_small);
    let room = usize::from(area.height.saturating_sub(titles));
    // If the beds do not all fit, reserve a line for the page indicator. Paging, unlike scrolling, keeps each bed in a
    // fixed row.
    let rows = if order.len() > room { room.saturating_sub(1) } else { room }.max(1);
    let chosen = state.chosen().map(|patient| patient.id.as_str());
    let at = order.iter().position(|patient| Some(patient.id.as_str()) == chosen);
    let at = at.filter(|_| state.is_led || !state.is_small).unwrap_or_default();
    // Start the last page early enough to fill it.
    let first = (at / rows * rows).min(order.len().saturating_sub(rows));
    let seen = first..(first + rows).min(order.len());
    let mut lines = Vec::new();
    let (mut has_pulse, mut has_spot) = (false, false);
    for (patient, name) in order.iter().zip(&names).skip(first).take(rows) {
        let bed = state.bed(patient, now);
        has_pulse |= bed.number(Sign::Heart).is_pulse;
        has_spot |= columns.has_pressure && bed.pressure_cell().ends_with('@');
        let is_chosen = Some(patient.id.as_str()) == chosen;
        lines.push(line(&bed, name, is_chosen, &columns, area.width, cx));
    }
    if !state.is_small {
        lines.insert(0, title(&columns, has_pulse, has_spot, area.width).style(palette.faint()));
    }
    if order.len() > room {
        lines.push(page_indicator(&order, &seen, area.width, cx));
    }
    frame.render_widget(Paragraph::new(lines), area);
    seen
}

fn draw_empty(frame: &mut Frame<'_>, area: Rect, state: &State) {
    let lines = if state.status.is_none() {
        vec![Line::from("Waiting for the gateway ...")]
    } else {
        vec![Line::styled("There are no patients.", strong()), Line::from("Press n to admit one.")]
    };
    frame.render_widget(Paragraph::new(lines).alignment(Alignment::Center).wrap(Wrap { trim: true }), area);
}

fn title(columns: &Columns, has_pulse: bool, has_spot: bool, width: u16) -> Line<'static> {
    let mut text = format!("     {} ", pad("PATIENT", columns.name));
    if columns.room > 0 {
        text += &format!("{} ", pad("ROOM", columns.room));
    }
    for sign in columns.signs {
        let is_skin = *sign == Sign::Temperature && columns.has_skin && !columns.has_body;
        text += &format!("{:>width$} ", if is_skin { "SKIN" } else { sign.label() }, width = SIGN - 1);
    }
    let optional = [
        (columns.has_pressure, "     BP "),
        (columns.has_score, "NEWS2"),
        (columns.has_age, "  AGE "),
        (columns.has_anomaly, "ANOM "),
    ];
    text.extend(optional.into_iter().filter_map(|(is_shown, heading)| is_shown.then_some(heading)));
    if columns.has_trend {
        text += &format!("{} BATTERY  ", pad("HR, LAST HOUR", TREND));
    }
    text += ALARMS_HEADING;
    let room = usize::from(width).saturating_sub(text.len());
    let marks = [
        (has_pulse, PULSE),
        (columns.has_insecure, INSECURE),
        (has_spot, SPOT),
        (columns.has_skin && columns.has_body, SKIN),
    ];
    let (long, short): (Vec<_>, Vec<_>) =
        marks.into_iter().filter(|(is_used, _)| *is_used).map(|(_, [long, short])| (long, short)).unzip();
    let first = |count| [&long, &short].map(|all| all.iter().take(count).copied().collect::<String>());
    let explained = (1..=long.len()).rev().flat_map(first).find(|way| way.len() <= room).unwrap_or_default();
    Line::from(format!("{text}{explained:>room$}"))
}

fn line(
    bed: &Bed<'_>,
    name: &str,
    is_chosen: bool,
    columns: &Columns,
    width: u16,
    cx: Context<'_>,
) -> Line<'static> {
    let Context { state, palette, now } = cx;
    let priority = bed.priority();
    let asks = bed.patient.question_since.as_ref().map(|_| Priority::Low);
    let style = priority.or(asks).map_or_else(Style::new, |priority| palette.priority(priority));
    // Only unaccepted medium and high alarms get a background colour.
    let ground = match bed.rank() {
        Rank::High => palette.highlight(Priority::High),
        Rank::Medium => palette.highlight(Priority::Medium),
        Rank::Taken | Rank::Low | Rank::Fine => style,
    };
    let mark = priority.map_or("", priority_mark);
    let pointer = if is_chosen { ">" } else { " " };
    let chosen = if is_chosen { strong().patch(marked()) } else { strong() };
    let mut spans = vec![
        Span::raw(pointer),
        Span::styled(mark, ground),
        Span::raw(" ".repeat(3 - mark.len())),
        Span::styled(bed.limits_mark(), palette.warning()),
        Span::styled(pad(name, columns.name), chosen),
        Span::raw(" "),
    ];
    if columns.room > 0 {
        let room = truncate_middle(bed.patient.room.as_deref().unwrap_or_default(), columns.room);
        spans.push(Span::raw(format!("{} ", pad(&room, columns.room))));
    }
    for sign in columns.signs {
        let number = bed.number(*sign);
        let short = number.marked_as_skin().filter(|_| columns.has_body).unwrap_or_else(|| number.short());
        let calm = if number.is_beyond { palette.warning() } else { Style::new() };
        let style = bed.alarm_of(*sign).map_or(calm, |priority| palette.priority(priority));
        spans.push(Span::styled(format!("{short:>SIGN$}"), style));
    }
    let mut rest = String::new();
    if columns.has_pressure {
        rest += &format!("{:>PRESSURE$}", bed.pressure_cell());
    }
    if columns.has_score {
        let score = bed.patient.news2.as_ref().map_or_else(|| "-- ".into(), |score| score.short());
        rest += &format!("{score:>width$}", width = SIGN);
    }
    if columns.has_age {
        rest += &format!("{:>5} ", bed.age().map_or_else(String::new, short));
    }
    if columns.has_anomaly {
        rest += &format!("{:>4} ", bed.anomaly().as_deref().unwrap_or("--"));
    }
    if columns.has_trend {
        let trend = state.trends.get(&bed.patient.id, screen::Span::Hour);
        let points = trend.map_or(&[][..], |trend| points(trend, Sign::Heart.quantity()));
        let battery = state.wearables_of(&bed.patient.id).filter(|wearable| wearable.connected);
        let battery = battery.filter_map(|wearable| wearable.status.as_ref()?.battery).min();
        let battery = battery.map_or_else(String::new, |percent| format!("{percent} %"));
        rest += &format!("{} {battery:>7}  ", chart::bars(&middles(points), Sign::Heart, TREND));
    }
    // Show STANDBY even if a latched alarm fills the text column, so that staff see that monitoring is suspended.
    if bed.patient.standby_until.is_some() && !bed.patient.needs.is_empty() {
        rest += "STANDBY ";
    }
    spans.push(Span::raw(rest));
    let used: usize = spans.iter().map(Span::width).sum();
    let (mut words, mut style) = (bed.words(now.wall), style);
    let mut notes: Vec<BedLabel> = bed.notes().iter().map(|note| BedLabel::new(note, None)).collect();
    let mut rhythm = bed.rhythm_note().map(|note| BedLabel::new(&note, None));
    if priority.or(asks).is_none() && bed.patient.without == Some(NoVitalsReason::SpotOnly) {
        // Put the spot readings first, as they are more useful than the label "spot readings only".
        words.splice(..0, notes.drain(..));
    } else if words.is_empty() {
        style = if notes.is_empty() && rhythm.is_none() { palette.faint() } else { style };
        // A result of the analysis matters more than the notes, but the lack of an analysis does not.
        let is_result = bed.rhythm().is_some_and(|rhythm| rhythm.status != RhythmStatus::NoAnalysis);
        let at = if is_result { 0 } else { notes.len() };
        words = notes.drain(..).chain(bed.gaps()).collect();
        // The rhythm note goes after "only TEMP", but before other notes about missing readings.
        let at = if bed.has_only_temperature() { words.len() } else { at };
        words.splice(at..at, rhythm.take());
        let nameless = if is_chosen { "no name yet: press i" } else { "no name yet" };
        words.extend(bed.wants_name().then(|| BedLabel::new(nameless, None)));
    }
    notes.extend(rhythm);
    let room = usize::from(width).saturating_sub(used);
    // Add the trailing labels (SIMULATED, insecure link) only if they do not displace alarm text.
    let first = words.first().map_or(0, |word| host::text::columns(&word.text));
    let first = first.max(host::text::columns(&tersely(words.iter().filter(|word| word.calls.is_some()))));
    let simulated = (columns.is_mixed && bed.is_simulated()).then_some("SIMULATED");
    let mut behind = String::new();
    for label in simulated.into_iter().chain(bed.origin()) {
        if first + behind.len() + 2 + label.len() <= room {
            behind += &format!("  {label}");
        }
    }
    let words = Span::styled(fitting(&words, room - behind.len()), style);
    let left = room.saturating_sub(behind.len() + words.width() + 2);
    spans.push(words);
    // Show notes only if the first fits whole, so that a spot reading never appears without its age.
    if notes.first().is_some_and(|note| note.text.len() + ";+9".len() <= left) {
        spans.push(Span::raw(format!("; {}", fitting(&notes, left))));
    }
    spans.push(Span::raw(behind));
    Line::from(spans)
}

/// The shortest form of an alarm with its owner, whose name is cut to `width` columns: `VF (Ann)`.
fn with_owner(word: &BedLabel, width: usize) -> String {
    let owner = word.owner.as_deref().map(gateway_model::text::short_owner);
    owner.map_or_else(|| word.terse.clone(), |owner| format!("{} ({})", word.terse, cut(&owner, width)))
}

fn tersely<'a>(words: impl Iterator<Item = &'a BedLabel>) -> String {
    words.map(|word| word.terse.as_str()).collect::<Vec<_>>().join("; ")
}

/// Fits a bed's alarms into `width` columns, most urgent first. Durations are dropped first, then trailing entries.
/// Urgent alarms lose their values and owner before any is hidden, and hidden ones leave a count and priority mark:
/// `2 more!!!` or `+2!!!`.
pub(super) fn fitting(words: &[BedLabel], width: usize) -> String {
    // Omit owners after an unaccepted alarm, because it would read as accepted too.
    let mut words = words.to_vec();
    words.iter_mut().skip_while(|word| word.owner.is_some()).for_each(|word| word.owner = None);
    let hidden =
        |count: usize| words.iter().skip(count).filter_map(|word| word.calls).max().map_or("", priority_mark);
    let more = |count: usize| match words.len().saturating_sub(count) {
        0 => [String::new(), String::new()],
        more => [format!("; {more} more{}", hidden(count)), format!(";+{more}{}", hidden(count))],
    };
    let describe = |count: usize, lasting: usize| {
        let word = |(at, word): (usize, &BedLabel)| if at < lasting { word.short() } else { word.brief() };
        words.iter().enumerate().take(count).map(word).collect::<Vec<_>>().join("; ")
    };
    let terse = |count: usize| {
        let shown = || words.iter().take(count);
        let owned = |width| shown().map(|word| with_owner(word, width)).collect::<Vec<_>>().join("; ");
        [owned(width), owned(OWNER), tersely(shown())]
    };
    let calling = words.iter().filter(|word| word.calls.is_some()).count();
    let ways = (1..=words.len()).rev().flat_map(|count| {
        let last = (calling > 1 && count <= calling).then(|| terse(count)).into_iter().flatten();
        let texts = [count, 1, 0].map(|lasting| describe(count, lasting)).into_iter().chain(last);
        texts.flat_map(move |text| more(count).map(|more| text.clone() + &more))
    });
    let Some(first) = words.first() else { return String::new() };
    // As a last resort, the first alarm's name matters more than the priority mark of the others.
    let count = if words.len() > 1 { format!(";+{}", words.len() - 1) } else { String::new() };
    let alone = [first.least(), with_owner(first, OWNER), first.terse.clone()].map(|text| text + &count);
    ways.chain(alone)
        .find(|message| columns(message) <= width)
        .unwrap_or_else(|| cut(&first.terse, width.saturating_sub(count.len())) + &count)
}

/// The page indicator: the range of visible beds, and the alarms of beds on other pages.
fn page_indicator(order: &[&PatientView], seen: &Range<usize>, width: u16, cx: Context<'_>) -> Line<'static> {
    let Context { state, palette, now } = cx;
    let hidden = order.iter().enumerate().filter(|(at, _)| !seen.contains(at)).map(|(_, patient)| patient);
    let of = |rank| hidden.clone().filter(move |patient| state.bed(patient, now).rank() == rank);
    let alarms = of(Rank::High).chain(of(Rank::Medium));
    let alarms: Vec<&str> = alarms.map(|patient| state.names.get(&patient.id)).collect();
    let mut spans = vec![Span::raw(format!(" {} to {} of {}  ", seen.start + 1, seen.end, order.len()))];
    if !alarms.is_empty() {
        let room = usize::from(width).saturating_sub(45);
        let text = format!(" ALARM off screen (Tab): {} ", cut(&alarms.join(", "), room));
        let worst = if of(Rank::High).next().is_some() { Priority::High } else { Priority::Medium };
        spans.push(Span::styled(text, palette.highlight(worst)));
    }
    match of(Rank::Low).count() {
        0 => {}
        count => spans.push(Span::styled(format!("  {count} low priority"), palette.priority(Priority::Low))),
    }
    Line::from(spans)
}

/// Formats an age in at most five columns, such as `14 s` or `12min`.
fn short(age: Duration) -> String {
    match age.as_secs() {
        seconds @ 0..100 => format!("{seconds} s"),
        seconds @ 100..6_000 => format!("{}min", seconds / 60),
        seconds @ 6_000..172_800 => format!("{} h", seconds / 3_600),
        seconds => format!("{} d", seconds / 86_400),
    }
}
