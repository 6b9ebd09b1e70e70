//! A record's annotated beats and rhythms, and whether they justify an alarm.

use std::{ops::Range, path::Path};

use alarms::{Arrhythmia, Condition, Level, Limits, Priority, Sign};
use wearable::recording::wfdb;

use crate::{
    file::{self, BadFile},
    truth::BEAT_CODES,
};

/// An alarm is true only if its cause is annotated within this many seconds before it.
const LOOK_BACK: f64 = 30.0;

#[derive(Debug, Clone, Copy)]
struct Beat {
    time: f64,
    is_ventricular: bool,
}

#[derive(Debug, Default)]
pub(super) struct Reference {
    beats: Vec<Beat>,
    /// Each rhythm episode's time range in seconds and its label, such as `(AFIB`.
    rhythms: Vec<(Range<f64>, String)>,
}

impl Reference {
    /// Reads the `.atr` annotation file that belongs to a WFDB header.
    pub(super) fn read(header: &Path) -> Result<Self, BadFile> {
        let parsed = file::read_text(header).and_then(|text| wfdb::Header::parse(&text));
        let rate_hz = parsed.map_err(|fault| fault.of(header))?.rate_hz;
        let path = header.with_extension("atr");
        let marks = file::read(&path).and_then(|bytes| wfdb::annotations_with_text(&bytes));
        let mut marks = marks.map_err(|fault| fault.of(&path))?;
        marks.sort_by_key(|(sample, ..)| *sample);
        let mut reference = Self::default();
        for (sample, code, text) in marks {
            reference.add(sample as f64 / rate_hz, code, text);
        }
        Ok(reference)
    }

    pub(super) fn add(&mut self, time: f64, code: char, text: String) {
        if BEAT_CODES.contains(code) {
            self.beats.push(Beat { time, is_ventricular: "VFEr".contains(code) });
        } else if code == '+' {
            if let Some((previous, _)) = self.rhythms.last_mut() {
                previous.end = time;
            }
            self.rhythms.push((time..f64::INFINITY, text));
        }
    }

    pub(super) fn beat_times(&self) -> Vec<f64> {
        self.beats.iter().map(|beat| beat.time).collect()
    }

    /// The label of the rhythm at a time, and the length of its episode in seconds.
    pub(super) fn rhythm_at(&self, time: f64) -> (&str, f64) {
        let episode = self.rhythms.iter().find(|(span, _)| span.contains(&time));
        episode.map_or(("", 0.0), |(span, label)| (label.as_str(), span.end - span.start))
    }

    /// Whether the annotations before `time` meet the clinical definition of a condition at a priority.
    pub(super) fn justifies(&self, condition: Condition, priority: Priority, time: f64) -> bool {
        let from = time - LOOK_BACK;
        let had = |labels: [&str; 2]| {
            self.rhythms.iter().any(|(span, label)| {
                span.start <= time && span.end > from && labels.contains(&label.as_str())
            })
        };
        let beats: Vec<Beat> =
            self.beats.iter().filter(|beat| (from..=time).contains(&beat.time)).copied().collect();
        let paused = |seconds: f64| {
            let times = || beats.iter().map(|beat| beat.time);
            [from.max(0.0)]
                .into_iter()
                .chain(times())
                .zip(times().chain([time]))
                .any(|(last, next)| next - last >= seconds)
        };
        let is_high = priority == Priority::High;
        match condition {
            Condition::Rhythm(Arrhythmia::AtrialFibrillation) => had(["(AFIB", "(AFL"]),
            _ if had(["(VF", "(VFL"]) => true,
            Condition::Rhythm(Arrhythmia::VentricularTachycardia) => {
                beats.split(|beat| !beat.is_ventricular).any(|run| {
                    run.windows(5).any(|five| rate(five) > 100.0)
                        && (!is_high || span(run) + 60.0 / rate(run) >= 10.0)
                })
            }
            Condition::Rhythm(Arrhythmia::Bradycardia) => {
                beats.windows(5).any(|five| rate(five) < 40.0)
                    || beats.windows(3).any(|three| three.windows(2).all(|two| span(two) > 3.0))
            }
            Condition::Rhythm(Arrhythmia::Tachycardia) => {
                beats.windows(17).any(|run| rate(run) > if is_high { 150.0 } else { 140.0 })
            }
            Condition::Rhythm(Arrhythmia::Pause) => paused(4.0),
            Condition::NoHeartbeat | Condition::NoPulse => paused(7.0),
            Condition::TooLow(Sign::HeartRate) | Condition::TooHigh(Sign::HeartRate) => {
                violates_limit(&beats, condition, is_high)
            }
            _ => false,
        }
    }
}

/// Whether the mean heart rate violated the default alarm limit for as long as that limit's delay.
fn violates_limit(beats: &[Beat], condition: Condition, is_high: bool) -> bool {
    let Some(rule) = Limits::default().rule(Sign::HeartRate) else { return false };
    let (range, delay) = if is_high { (rule.far(), rule.held_far) } else { (rule.range, rule.held) };
    let stretch = |from: usize| {
        (from..beats.len()).filter_map(|to| beats.get(from..=to)).find(|run| span(run) >= delay.as_secs_f64())
    };
    (0..beats.len()).filter_map(stretch).map(|run| Level::of(rate(run))).any(|rate| match condition {
        Condition::TooLow(_) => range.low.is_some_and(|low| rate < low),
        _ => range.high.is_some_and(|high| rate > high),
    })
}

fn span(beats: &[Beat]) -> f64 {
    beats.first().zip(beats.last()).map_or(0.0, |(first, last)| last.time - first.time)
}

/// Returns the mean heart rate in beats per minute.
fn rate(beats: &[Beat]) -> f64 {
    60.0 * (beats.len() as f64 - 1.0) / span(beats)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the highest alarm priority justified by a normal minute, then `run` (beat count, annotation code, rate),
    /// then `later` normal seconds.
    fn justified(condition: Condition, run: (usize, char, f64), later: usize) -> Option<Priority> {
        let (mut reference, mut time) = (Reference::default(), 0.0);
        for (count, code, rate) in [(60, 'N', 60.0), run, (later, 'N', 60.0)] {
            for _ in 0..count {
                time += 60.0 / rate;
                reference.add(time, code, String::new());
            }
        }
        [Priority::High, Priority::Medium]
            .into_iter()
            .find(|priority| reference.justifies(condition, *priority, time))
    }

    #[test]
    fn alarm_is_true_only_if_recent_beats_justify_it() {
        let (medium, high) = (Some(Priority::Medium), Some(Priority::High));
        let vt = Condition::Rhythm(Arrhythmia::VentricularTachycardia);
        for (condition, run, expected) in [
            (vt, (4, 'V', 160.0), None),
            (vt, (5, 'V', 160.0), medium),
            (vt, (30, 'V', 160.0), high),
            (vt, (30, 'V', 90.0), None),
            (vt, (30, 'N', 160.0), None),
            (Condition::Rhythm(Arrhythmia::VentricularFibrillation), (30, 'V', 160.0), None),
            (Condition::Rhythm(Arrhythmia::Tachycardia), (17, 'N', 145.0), medium),
            (Condition::Rhythm(Arrhythmia::Bradycardia), (5, 'N', 38.0), high),
            (Condition::NoHeartbeat, (1, 'N', 10.0), None),
            (Condition::NoHeartbeat, (1, 'N', 8.0), high),
            (Condition::TooHigh(Sign::HeartRate), (30, 'N', 130.0), medium),
            (Condition::TooHigh(Sign::HeartRate), (8, 'N', 130.0), None),
            (Condition::TooLow(Sign::HeartRate), (30, 'N', 130.0), None),
        ] {
            assert_eq!(justified(condition, run, 2), expected, "{condition:?} {run:?}");
            assert_eq!(justified(condition, run, 31), None, "{condition:?} {run:?}");
        }
    }
}
