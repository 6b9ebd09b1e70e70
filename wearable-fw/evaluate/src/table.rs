//! Prints the results as a table of at most 100 columns, optionally with a line per record. Colour never conveys
//! information that the text lacks.

use std::io::{self, Write};

use super::{
    goals::{Description, Goal, Set},
    play::Quantity,
    report::{ClipResult, Figure, Scored},
    score::percent,
};

/// Whether the output uses ANSI colours.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Colours(pub bool);

impl Colours {
    fn paint(self, code: &str, text: &str) -> String {
        if self.0 { format!("\x1b[{code}m{text}\x1b[0m") } else { text.to_owned() }
    }

    fn bold(self, text: &str) -> String {
        self.paint("1", text)
    }

    fn dim(self, text: &str) -> String {
        self.paint("2", text)
    }
}

const fn title(set: Set) -> &'static str {
    match set {
        Set::Ecg => "ECG",
        Set::Noise => "ECG with electrode noise",
        Set::Spo2 => "Oxygen saturation",
        Set::Pulse => "Pulse at rest",
        Set::Running => "Pulse in motion",
        Set::Respiration => "Respiration",
        Set::Desaturation => "Desaturation (* semi-synthetic: real pulse waves with synthesised saturation)",
        Set::Alarm => "Around an alarm",
        Set::Cost => "Cost on this machine",
        Set::Rhythm => "Rhythm alarms (false: not justified by the annotations of the preceding 30 s)",
    }
}

/// The table's footnote, which explains the peer and coverage columns.
const FOOTNOTE: &str = "\
Peers: other open-source software, run offline on similar recordings; see docs/reference/signals.md.
Coverage: the percentage of the reference data that a result covers. Not a medical device.";

/// Writes the table of metrics, grouped by set.
///
/// # Errors
/// Fails if writing to `out` fails.
pub fn write(out: &mut impl Write, figures: &[Figure], colours: Colours) -> io::Result<()> {
    let head = format!(
        "{:<36}{:>5}{:>9}{:>12}  {:<9}{:<8}{}",
        "", "recs", "coverage", "ours", "goal", "", "best open peer"
    );
    writeln!(out, "{}", colours.bold(head.trim_end()))?;
    let mut last = None;
    for figure in figures {
        let set = figure.metric.set();
        if last.replace(set) != Some(set) {
            writeln!(out, "{}", colours.bold(title(set)))?;
        }
        writeln!(out, "{}", line(figure, colours))?;
    }
    writeln!(out, "{}", colours.dim(FOOTNOTE))
}

fn line(figure: &Figure, colours: Colours) -> String {
    let about = figure.metric.description();
    let Description { title, unit, decimals, goal, peer, .. } = about;
    let number = |value: f64| format!("{value:.decimals$}");
    let records = if figure.records > 0 { figure.records.to_string() } else { String::new() };
    let coverage = figure.coverage.map_or_else(String::new, |share| format!("{share:.1} %"));
    let ours = figure.value.map_or_else(
        || colours.dim(&format!("{:>12}", "no record")),
        |value| format!("{:>12}", format!("{} {unit}", number(value)).trim_end()),
    );
    let wanted = goal.map_or_else(String::new, |goal| match goal {
        Goal::AtMost(limit) => format!("<= {}", short(limit)),
        Goal::AtLeast(limit) => format!(">= {}", short(limit)),
    });
    let verdict = match figure.is_met() {
        Some(true) => colours.paint("32", &format!("{:<8}", "met")),
        Some(false) => colours.paint("1;31", &format!("{:<8}", "MISSED")),
        None => format!("{:<8}", ""),
    };
    let peer =
        peer.map_or_else(String::new, |peer| format!("{} {}", short(peer.value), colours.dim(peer.source)));
    format!("  {title:<34}{records:>5}{coverage:>9}{ours}  {wanted:<9}{verdict}{peer}").trim_end().to_owned()
}

fn short(number: f64) -> String {
    format!("{number}")
}

/// Writes one line of results per record.
///
/// # Errors
/// Fails if writing to `out` fails.
pub fn write_records(out: &mut impl Write, records: &[Scored], colours: Colours) -> io::Result<()> {
    let note = colours.dim("(unscored records show the percentage of time with a reading)");
    writeln!(out, "\n{} {note}", colours.bold("Records"))?;
    let width = records.iter().map(|record| record.name.len()).max().unwrap_or(0).clamp(20, 30);
    for record in records {
        writeln!(out, "  {:<width$} {}", record.name, details(record, colours))?;
    }
    Ok(())
}

fn details(record: &Scored, colours: Colours) -> String {
    let scores = &record.scores;
    let mut parts = Vec::new();
    if let Some(beats) = &scores.beats {
        let [se, ppv] =
            [beats.sensitivity(), beats.positive_predictivity()].map(|share| share.unwrap_or(0.0));
        let (missed, invented) = (beats.missed.len(), beats.invented.len());
        parts.push(format!("Se {se:.2} PPV {ppv:.2}, {missed} missed, {invented} false"));
    }
    for (quantity, trend) in &scores.trends {
        // Omit the mean error for clips, whose final value is more informative.
        if let (None, Some(mae)) = (scores.answer, trend.mae()) {
            let coverage = trend.coverage().unwrap_or(0.0);
            parts.push(format!("{} MAE {mae:.2} ({coverage:.0} %)", name(*quantity)));
        }
    }
    if let Some(episodes) = &scores.episodes {
        let slowest = episodes.slowest_s().map_or_else(String::new, |delay| format!(", {delay:.0} s"));
        parts.push(format!(
            "{} of {} drops found{slowest}, {} false",
            episodes.found, episodes.episodes, episodes.false_alarms
        ));
    }
    match scores.answer {
        Some(ClipResult::Value(error)) => parts.push(format!("SpO2 {error:+.1}")),
        Some(ClipResult::Flagged) => parts.push("SpO2 flagged".into()),
        Some(ClipResult::Unanswered) => parts.push(colours.paint("33", "SpO2 unanswered")),
        None => {}
    }
    if !scores.is_scored() {
        let pieces = scores.said.iter().map(|(quantity, measured, reasons)| {
            let share = percent(*measured, measured + reasons.values().sum::<usize>()).unwrap_or(0.0);
            format!("{} {share:.0} %", name(*quantity))
        });
        let pieces: Vec<String> = pieces.collect();
        parts.push(format!("{} {}", colours.dim("unscored:"), pieces.join(", ")));
    }
    parts.join("; ")
}

/// Returns a quantity's display name.
#[must_use]
pub const fn name(quantity: Quantity) -> &'static str {
    match quantity {
        Quantity::HeartRate => "heart rate",
        Quantity::PulseRate => "pulse",
        Quantity::Spo2 => "SpO2",
        Quantity::Respiration => "respiration",
    }
}
