//! Draws vital sign trends as SVG, for both the web interface and printed pages.

use std::{error::Error, ops::Range};

use alarms::{Priority, Sign};
use gateway_model::{
    messages::Language,
    time,
    view::{AlarmView, LimitsView, SignTrend, TrendView},
};
use host::plain::local_datetime;
use jiff::{Timestamp, ToSpan, tz::TimeZone};
use plotters::{
    coord::{
        Shift,
        ranged1d::{KeyPointHint, NoDefaultFormatting, Ranged, ValueFormatter},
    },
    prelude::{
        ChartBuilder, Circle, Color, DrawingArea, IntoDrawingArea, IntoFont, PathElement, Polygon, RGBAColor,
        RGBColor, Rectangle, SVGBackend, TRANSPARENT,
    },
    series::DashedLineSeries,
};
use protocol::time::UnixMillis;

/// Horizontal position of a panel's title, in pixels.
const LABEL: i32 = 52;
/// Minimum panel height, in pixels, at which the title gets its own row above the plot.
const TITLE_ROW_MIN_HEIGHT: u32 = 56;
/// Candidate intervals between time-axis ticks, in minutes. The smallest that fits is used.
const STEPS: [u32; 11] = [1, 5, 15, 30, 60, 180, 360, 720, 1_440, 10_080, 43_200];
/// Format for a time of day.
const CLOCK: &str = "%H:%M";

/// How a vital sign is drawn.
struct SignStyle {
    /// The vital sign's name in the trend data.
    sign: &'static str,
    label: &'static str,
    /// Minimum range of the value axis, so that noise does not look like a change.
    span: f32,
    /// The sign's colour, as in the web interface, for dark and light backgrounds.
    colours: [RGBColor; 2],
    /// The sign whose alarm limits apply.
    limit: Option<Sign>,
}

impl SignStyle {
    const fn new(
        sign: &'static str,
        label: &'static str,
        span: f32,
        limit: Option<Sign>,
        colours: [RGBColor; 2],
    ) -> Self {
        Self { sign, label, span, colours, limit }
    }
}

const SIGN_STYLES: [SignStyle; 7] = [
    SignStyle::new(
        "heart rate",
        "HR /min",
        40.0,
        Some(Sign::HeartRate),
        [RGBColor(76, 217, 100), RGBColor(21, 115, 43)],
    ),
    SignStyle::new("SpO2", "SpO2 %", 10.0, Some(Sign::SpO2), [RGBColor(90, 200, 250), RGBColor(0, 98, 148)]),
    SignStyle::new(
        "respiration",
        "RESP /min",
        15.0,
        Some(Sign::Respiration),
        [RGBColor(201, 167, 255), RGBColor(98, 54, 176)],
    ),
    SignStyle::new(
        "body temperature",
        "TEMP °C",
        2.0,
        Some(Sign::Temperature),
        [RGBColor(230, 230, 235), RGBColor(70, 70, 80)],
    ),
    SignStyle::new(
        "systolic pressure",
        "SYS mmHg",
        40.0,
        Some(Sign::Systolic),
        [RGBColor(255, 255, 255), RGBColor(28, 33, 40)],
    ),
    SignStyle::new("weight", "kg", 4.0, None, [RGBColor(230, 230, 235), RGBColor(70, 70, 80)]),
    SignStyle::new(crate::signs::NEWS2, "NEWS2", 6.0, None, [RGBColor(142, 199, 255), RGBColor(10, 87, 164)]),
];

/// Draws one panel per measured vital sign, leaving gaps where there is no data. Dots mark staff's observations, and
/// rings mark other single values.
///
/// # Errors
/// A message if drawing fails.
pub fn draw(
    trend: &TrendView,
    alarms: &[AlarmView],
    time: Range<u64>,
    size: (u32, u32),
    light: bool,
    language: Language,
) -> Result<String, String> {
    draw_with_limits(trend, alarms, None, time, size, light, language)
}

/// Like [`draw`], with a dashed line at each alarm limit.
///
/// # Errors
/// A message if drawing fails.
pub fn draw_with_limits(
    trend: &TrendView,
    alarms: &[AlarmView],
    limits: Option<&LimitsView>,
    time: Range<u64>,
    size: (u32, u32),
    light: bool,
    language: Language,
) -> Result<String, String> {
    let mut drawn = String::new();
    {
        let area = SVGBackend::with_string(&mut drawn, size).into_drawing_area();
        let panels = area.split_evenly((trend.signs.len().max(1), 1));
        let (ticks, are_days) = ticks(&time, size.0);
        let ticks = (ticks, if are_days { time::day(language) } else { CLOCK });
        for (at, (panel, sign)) in panels.iter().zip(&trend.signs).enumerate() {
            let is_last = at + 1 == trend.signs.len();
            let chart = Chart { trend, sign, alarms, limits, time: &time, ticks: &ticks, light, is_last };
            chart.draw(panel).map_err(|error| error.to_string())?;
        }
        area.present().map_err(|error| error.to_string())?;
    }
    Ok(drawn)
}

/// The chart panel of one vital sign.
struct Chart<'a> {
    trend: &'a TrendView,
    sign: &'a SignTrend,
    alarms: &'a [AlarmView],
    limits: Option<&'a LimitsView>,
    time: &'a Range<u64>,
    /// Positions of the time-axis ticks, and the format of their labels.
    ticks: &'a (Vec<f64>, &'a str),
    light: bool,
    /// Whether this is the bottom panel, the only one with time labels.
    is_last: bool,
}

type Area<'a> = DrawingArea<SVGBackend<'a>, Shift>;

impl Chart<'_> {
    fn draw(&self, panel: &Area<'_>) -> Result<(), Box<dyn Error>> {
        let Self { trend, sign, time, ticks: (ticks, form), light, .. } = self;
        let look = SIGN_STYLES.iter().find(|look| look.sign == sign.name).ok_or("an unknown vital sign")?;
        let SignStyle { label: name, span, colours: [dark, bright], .. } = *look;
        let colour = if *light { bright } else { dark };
        let text = if *light { RGBColor(60, 66, 74) } else { RGBColor(170, 178, 188) };
        let rule = self.limits.zip(look.limit).and_then(|(all, limit)| all.limits.get(&limit));
        #[expect(clippy::cast_possible_truncation, reason = "a limit has at most four digits")]
        let limits = rule
            .iter()
            .flat_map(|rule| [rule.range.low, rule.range.high])
            .flatten()
            .map(|level| level.to_f64() as f32);
        let limits: Vec<f32> = limits.collect();
        let values = sign.points.iter().flatten().copied().chain(limits.iter().map(|limit| (*limit, *limit)));
        let (low, high) =
            values.fold((f32::MAX, f32::MIN), |(low, high), (least, most)| (low.min(least), high.max(most)));
        let spare = ((span - (high - low)) / 2.0).max((high - low) * 0.05);
        // A score is never negative.
        let lift = if sign.name == crate::signs::NEWS2 { (spare - low - 0.4).max(0.0) } else { 0.0 };
        let (low, high) = (low + lift, high + lift);
        #[expect(clippy::cast_precision_loss, reason = "Unix milliseconds are exact in an f64")]
        let (from, to) = (time.start as f64, time.end as f64);
        let mut chart = ChartBuilder::on(panel)
            .margin(4)
            .margin_top(if panel.dim_in_pixel().1 < TITLE_ROW_MIN_HEIGHT { 4 } else { 16 })
            .x_label_area_size(if self.is_last { 20 } else { 6 })
            .y_label_area_size(40)
            .build_cartesian_2d(TimeAxis { time: from..to, ticks }, (low - spare)..(high + spare))?;
        let label = ("sans-serif", 12).into_font().color(&text);
        chart
            .configure_mesh()
            .light_line_style(TRANSPARENT)
            .bold_line_style(text.mix(0.25))
            .axis_style(text.mix(0.5))
            .label_style(label.clone())
            .x_labels(ticks.len())
            .x_label_formatter(&|at| if self.is_last { format_time(*at, form) } else { String::new() })
            .y_labels(if panel.dim_in_pixel().1 < 2 * TITLE_ROW_MIN_HEIGHT { 3 } else { 4 })
            .y_label_formatter(&|value| {
                if span < 5.0 { format!("{value:.1}") } else { format!("{value:.0}") }
            })
            .draw()?;
        let alarms = self.alarms.iter().filter_map(|alarm| self.alarm(alarm));
        chart.draw_series(alarms.map(|(since, until, colour)| {
            Rectangle::new([(since, low - spare), (until, high + spare)], colour.filled())
        }))?;
        for limit in limits {
            chart.draw_series(DashedLineSeries::new(
                [(from, limit), (to, limit)],
                6,
                6,
                colour.mix(0.8).into(),
            ))?;
        }
        for run in runs(trend, sign) {
            if let [(at, (least, most))] = run[..] {
                chart.draw_series([least, most].map(|value| Circle::new((at, value), 3, colour)))?;
                continue;
            }
            let (least, most): (Vec<_>, Vec<_>) =
                run.iter().map(|(at, (least, most))| ((*at, *least), (*at, *most))).unzip();
            let band = most.iter().copied().chain(least.iter().rev().copied()).collect::<Vec<_>>();
            chart.draw_series([Polygon::new(band, colour.mix(0.35))])?;
            // Both edges are drawn, because a line between them would show values that were never measured.
            chart.draw_series([least, most].map(|edge| PathElement::new(edge, colour.stroke_width(1))))?;
        }
        #[expect(clippy::cast_precision_loss, reason = "Unix milliseconds are exact in an f64")]
        let typed =
            sign.typed.iter().map(|(at, value)| Circle::new((*at as f64, *value), 3, colour.filled()));
        chart.draw_series(typed)?;
        let name = sign.origin.as_ref().map_or_else(|| name.into(), |origin| format!("{name} ({origin})"));
        panel.draw_text(&name, &label, (LABEL, 2))?;
        Ok(())
    }

    /// Returns an alarm's start and end, clipped to the chart, and its colour. Low-priority alarms are not drawn.
    fn alarm(&self, alarm: &AlarmView) -> Option<(f64, f64, RGBAColor)> {
        let at = |time: &str| time.parse::<Timestamp>().ok().map(|time| time.as_millisecond());
        let colour = match alarm.priority {
            Priority::High => RGBColor(229, 72, 77),
            Priority::Medium => RGBColor(224, 176, 63),
            Priority::Low => return None,
        };
        let [from, to] = [self.time.start, self.time.end].map(|time| i64::try_from(time).unwrap_or(i64::MAX));
        let since = at(&alarm.since)?;
        let until = alarm.ended.as_deref().and_then(at).unwrap_or(to);
        #[expect(clippy::cast_precision_loss, reason = "Unix milliseconds are exact in an f64")]
        let drawn = (since.max(from) as f64, until.min(to) as f64);
        (since < to && until > from).then_some((drawn.0, drawn.1, colour.mix(0.2)))
    }
}

type Point = (f64, (f32, f32));

/// Single points at most this far apart are joined, because some monitors send only once a minute.
const SERIES_GAP_MS: f64 = 90_000.0;

/// Splits a trend into runs without gaps.
#[expect(clippy::cast_precision_loss, reason = "Unix milliseconds are exact in an f64")]
fn runs(trend: &TrendView, sign: &SignTrend) -> Vec<Vec<Point>> {
    let (since, step) = (trend.since_ms as f64, trend.step_ms as f64);
    let points =
        sign.points.iter().enumerate().map(|(at, point)| Some((since + (at as f64 + 0.5) * step, (*point)?)));
    let points: Vec<Option<Point>> = points.collect();
    let runs = points.split(Option::is_none).filter(|run| !run.is_empty());
    let runs: Vec<Vec<Point>> = runs.map(|run| run.iter().flatten().copied().collect()).collect();
    let is_series = |one: &Vec<Point>, next: &Vec<Point>| matches!((&one[..], &next[..]), ([(first, _)], [(second, _)]) if second - first <= SERIES_GAP_MS);
    runs.chunk_by(is_series).map(<[_]>::concat).collect()
}

/// A time axis with ticks at round times.
struct TimeAxis<'a> {
    time: Range<f64>,
    ticks: &'a [f64],
}

impl Ranged for TimeAxis<'_> {
    type FormatOption = NoDefaultFormatting;
    type ValueType = f64;

    #[expect(clippy::cast_possible_truncation, reason = "a pixel coordinate fits in an i32")]
    fn map(&self, at: &f64, (left, right): (i32, i32)) -> i32 {
        let part = (at - self.time.start) / (self.time.end - self.time.start);
        left + (f64::from(right - left) * part).round() as i32
    }

    fn key_points<Hint: KeyPointHint>(&self, _: Hint) -> Vec<f64> {
        self.ticks.to_vec()
    }

    fn range(&self) -> Range<f64> {
        self.time.clone()
    }
}

impl ValueFormatter<f64> for TimeAxis<'_> {
    fn format(at: &f64) -> String {
        format_time(*at, CLOCK)
    }
}

/// Returns tick positions at round local times, and whether they are whole days apart.
fn ticks(time: &Range<u64>, width: u32) -> (Vec<f64>, bool) {
    let minutes = u32::try_from((time.end - time.start) / 60_000).unwrap_or(u32::MAX);
    let most = (width / 90).max(2);
    let step = STEPS.into_iter().find(|step| minutes / step < most).unwrap_or(43_200);
    let are_days = step >= 1_440;
    let Some(start) = local_datetime(UnixMillis(time.start)) else { return (Vec::new(), are_days) };
    let Ok(mut at) = start.start_of_day() else { return (Vec::new(), are_days) };
    let mut ticks = Vec::new();
    while u64::try_from(at.timestamp().as_millisecond()).is_ok_and(|at| at < time.end) && ticks.len() < 1_000
    {
        if at >= start {
            #[expect(clippy::cast_precision_loss, reason = "Unix milliseconds are exact in an f64")]
            ticks.push(at.timestamp().as_millisecond() as f64);
        }
        let next = if are_days { i64::from(step / 1_440).days() } else { i64::from(step).minutes() };
        let Ok(next) = at.checked_add(next) else { break };
        at = next;
    }
    (ticks, are_days)
}

#[expect(clippy::cast_possible_truncation, reason = "a chart timestamp fits in an i64")]
pub fn format_time(at: f64, form: &str) -> String {
    let at = Timestamp::from_millisecond(at as i64).map(|at| at.to_zoned_datetime(TimeZone::system()));
    at.map_or_else(|_| String::new(), |at| at.strftime(form).to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn axis_reaches_the_alarm_limits() {
        let points = vec![Some((75.0, 80.0)); 7];
        let sign = SignTrend {
            name: "heart rate".into(),
            unit: "/min".into(),
            origin: None,
            points,
            typed: Vec::new(),
        };
        let trend = TrendView { since_ms: 0, step_ms: 1_000, damaged: false, signs: vec![sign] };
        let limits = LimitsView::new(&alarms::Limits::default());
        let [without, with] = [None, Some(&limits)].map(|limits| {
            draw_with_limits(&trend, &[], limits, 0..7_000, (900, 300), true, Language::English).unwrap()
        });
        assert_eq!(
            [&without, &with].map(|drawn| (drawn.contains("\n120\n"), drawn.contains("opacity=\"0.8\""))),
            [(false, false), (true, true)]
        );
    }

    #[test]
    fn german_chart_has_no_english_months() {
        const DAY: u64 = 86_400_000;
        let since_ms = time::parsed("2026-12-10T12:00:00Z").unwrap().0;
        let points = vec![Some((70.0, 80.0)); 7];
        let sign = SignTrend {
            name: "heart rate".into(),
            unit: "/min".into(),
            origin: None,
            points,
            typed: Vec::new(),
        };
        let trend = TrendView { since_ms, step_ms: DAY, damaged: false, signs: vec![sign] };
        let drawn = |german| {
            draw(&trend, &[], since_ms..since_ms + 7 * DAY, (900, 300), true, Language::german_if(german))
                .unwrap()
        };
        assert!(
            drawn(false).contains("14 Dec") && drawn(true).contains("14.12.") && !drawn(true).contains("Dec")
        );
    }
}
