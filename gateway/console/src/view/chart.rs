//! Terminal charts: sparklines, range charts and live waveforms. Gaps in the data are left blank.

use std::ops::Range;

use gateway_model::bed::Sign;
use ratatui::{
    Frame,
    layout::{Constraint, Layout, Rect},
    style::Color,
    symbols::Marker,
    text::Line,
    widgets::{canvas, canvas::Canvas},
};

use super::palette::Palette;
use crate::waves::Wave;

/// Columns per second of waveform, which makes a heartbeat about ten columns wide.
const SECOND: u16 = 12;

/// Vertical position of a flat waveform, as a fraction of the chart's height. It is below the middle because beats
/// point up, and inside one row of Braille dots so that noise does not make it flicker.
const REST: f64 = 0.44;

/// A sign's default sparkline range, widened for values outside it. A fixed range keeps small changes from looking
/// large.
const fn range(sign: Sign) -> (f32, f32) {
    match sign {
        Sign::Heart => (40.0, 140.0),
        Sign::Oxygen => (84.0, 100.0),
        Sign::Respiration => (4.0, 32.0),
        Sign::Temperature => (35.0, 40.0),
    }
}

/// Minimum vertical span of a range chart, so that stable values look stable.
const fn span(sign: Sign) -> f32 {
    match sign {
        Sign::Heart => 40.0,
        Sign::Oxygen => 8.0,
        Sign::Respiration => 16.0,
        Sign::Temperature => 2.0,
    }
}

/// The indices of the points that fall into `column`, when `all` points are spread over `width` columns.
fn part(column: usize, width: usize, all: usize) -> Range<usize> {
    let start = column * all / width.max(1);
    start..((column + 1) * all / width.max(1)).max(start + 1)
}

/// Draws each period's minimum to maximum as Braille rows, top row first, so that a brief drop stays visible over days.
pub(super) fn ranges(points: &[Option<(f32, f32)>], sign: Sign, width: usize, height: usize) -> Vec<String> {
    /// The bits of a Braille character's dots, top to bottom, for its left and right column.
    const DOTS: [[u32; 4]; 2] = [[0x01, 0x02, 0x04, 0x40], [0x08, 0x10, 0x20, 0x80]];
    let known = |part: Range<usize>| {
        let known = points.get(part).unwrap_or_default().iter().copied().flatten();
        known.reduce(|(low, high), (least, greatest)| (low.min(least), high.max(greatest)))
    };
    let (low, high) = known(0..points.len()).unwrap_or_default();
    let spare = (span(sign) - (high - low)).max(0.0) / 2.0;
    let (low, high) = (low - spare, high + spare);
    let dots = height * 4;
    let level = |value: f32| {
        let share = (high - value) / (high - low);
        (0..dots).find(|dot| share * (dots as f32 - 1.0) <= *dot as f32 + 0.5).unwrap_or(dots - 1)
    };
    // Each character is two dots wide. Adjacent values are joined into a continuous line.
    let levels: Vec<Option<(usize, usize)>> = (0..width * 2)
        .map(|dot| {
            known(part(dot, width * 2, points.len())).map(|(least, greatest)| (level(greatest), level(least)))
        })
        .collect();
    let joined = |at: usize| {
        let (top, bottom) = levels.get(at).copied().flatten()?;
        let before = at.checked_sub(1).and_then(|before| levels.get(before).copied().flatten());
        let (before_top, before_bottom) = before.unwrap_or((top, bottom));
        Some((top.min(before_bottom), bottom.max(before_top)))
    };
    let row = |row: usize| {
        let character = |column: usize| {
            let mut bits = 0x2800;
            for (side, dots) in DOTS.iter().enumerate() {
                let Some((top, bottom)) = joined(column * 2 + side) else { continue };
                let drawn =
                    dots.iter().enumerate().filter(|(dot, _)| (top..=bottom).contains(&(row * 4 + dot)));
                bits |= drawn.fold(0, |bits, (_, bit)| bits | bit);
            }
            char::from_u32(bits).filter(|_| bits != 0x2800).unwrap_or(' ')
        };
        (0..width).map(character).collect()
    };
    (0..height).map(row).collect()
}

/// Draws a one-line sparkline, `width` columns wide.
pub(super) fn bars(points: &[Option<f32>], sign: Sign, width: usize) -> String {
    const EIGHTHS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let known = || points.iter().copied().flatten();
    let (low, high) = range(sign);
    let (low, high) = (known().fold(low, f32::min), known().fold(high, f32::max));
    let bar = |column: usize| {
        let part = points.get(part(column, width, points.len())).unwrap_or_default();
        let part: Vec<f32> = part.iter().copied().flatten().collect();
        let count = u16::try_from(part.len()).ok().filter(|count| *count > 0)?;
        let share = (part.iter().sum::<f32>() / f32::from(count) - low) / (high - low);
        let steps = EIGHTHS.iter().enumerate();
        // Even the lowest value gets a visible bar.
        let reached = steps.rev().find(|(step, _)| *step == 0 || share * 8.0 >= *step as f32 + 0.5);
        reached.map(|(_, block)| *block)
    };
    (0..width).map(|column| bar(column).unwrap_or(' ')).collect()
}

/// Draws a waveform, with the newest sample on the right.
pub(super) fn wave(frame: &mut Frame<'_>, area: Rect, name: &str, wave: &Wave, palette: Palette) {
    let indent = if name.is_empty() { 2 } else { 8 };
    let [label, area] = Layout::horizontal([Constraint::Length(indent), Constraint::Fill(1)]).areas(area);
    frame.render_widget(Line::styled(format!("  {name}"), palette.faint()), first_line(label));
    let seconds = f64::from(area.width) / f64::from(SECOND);
    let shown = (seconds * wave.rate_hz).max(2.0);
    let points = || {
        let newest_first = wave.samples.iter().rev().enumerate();
        newest_first.map(|(age, value)| (shown - age as f64, *value)).take_while(|(x, _)| *x >= 0.0)
    };
    let values = || points().map(|(_, value)| value);
    let (low, high) = (values().fold(f64::MAX, f64::min), values().fold(f64::MIN, f64::max));
    if low <= high {
        let spare = (wave.least - (high - low)).max(0.0);
        let bounds = [low - spare * REST, high + spare * (1.0 - REST)];
        let canvas = Canvas::default().marker(Marker::Braille).x_bounds([0.0, shown]).y_bounds(bounds);
        let canvas = canvas.paint(|context| {
            for ((x1, y1), (x2, y2)) in points().zip(points().skip(1)) {
                context.draw(&canvas::Line { x1, y1, x2, y2, color: Color::Reset });
            }
        });
        frame.render_widget(canvas, area);
    }
    let (text, style) = if wave.is_missing {
        ("not available on this device", palette.faint())
    } else if wave.is_silent {
        ("no signal", palette.warning())
    } else if wave.samples.is_empty() {
        ("waiting for the device ...", palette.faint())
    } else {
        return;
    };
    frame.render_widget(Line::styled(text, style), first_line(area));
}

fn first_line(area: Rect) -> Rect {
    Rect { height: area.height.min(1), ..area }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sparkline_scales_values_and_leaves_gaps() {
        let points = [Some(40.0), Some(90.0), None, Some(140.0)];
        assert_eq!(bars(&points, Sign::Heart, 4), "▁▄ █");
        assert_eq!(bars(&points, Sign::Heart, 8), "▁▁▄▄  ██", "over the whole width");
        assert_eq!(bars(&points, Sign::Heart, 2), "▂█", "the mean ignores missing values");
        assert_eq!(bars(&[], Sign::Heart, 3), "   ");
    }

    #[test]
    fn range_chart_preserves_brief_drops_and_gaps() {
        let mut points = vec![Some((97.0, 98.0)); 40];
        points[9] = Some((80.0, 98.0));
        points[20..30].fill(None);
        let drawn = ranges(&points, Sign::Oxygen, 20, 2);
        assert_eq!(drawn.iter().map(|line| line.chars().count()).collect::<Vec<_>>(), [20, 20]);
        assert_eq!(drawn[1].trim().chars().count(), 1, "{drawn:?}");
        assert_eq!(drawn[0].chars().skip(10).take(5).collect::<String>(), "     ", "{drawn:?}");
        assert_eq!(ranges(&[], Sign::Oxygen, 2, 2), ["  ", "  "]);
    }
}
