//! The rhythm test cases: those listed in `cases.csv`, and synthetic ones.

use std::path::{Component, Path, PathBuf};

use host::table::{Table, finite, number};
use wearable::{
    act::{Body, Rhythm},
    recording::{Hints, Record, Recording},
};

use super::{
    bed::{self, Log},
    reference::Reference,
};
use crate::file::{self, BadFile, Fault};

/// Seconds of normal rhythm at the start of a synthetic case. The abnormal rhythm then lasts equally long.
const SYNTHETIC_ONSET: u32 = 60;
/// Seconds between the synthetic pulses before an arrest: 80 /min.
const PULSE_INTERVAL: f64 = 0.75;

/// The category of a case, which determines the metrics that it contributes to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Group {
    Vf,
    VfWithoutFinger,
    VfAsPlayed,
    Vt,
    Asystole,
    SyntheticArrest,
    SyntheticSlow,
    /// A bedside monitor's alarm that experts labelled true or false. A long record continues after the alarm.
    Challenge {
        is_true: bool,
        is_arrest: bool,
        is_long: bool,
    },
    /// An ECG with annotated beats and rhythms.
    Ordinary,
    OrdinaryWithoutFinger,
}

/// The source of a case's pulse signal. Every variant except `Synthetic` uses a recorded ECG.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    RecordedPulse,
    PulseStops,
    PulseOfBeats,
    FingerOff,
    /// The synthetic pulse that the simulator's `--recording` option adds to an ECG.
    DefaultPulse,
    Synthetic(Body),
}

#[derive(Debug, Clone)]
pub(super) struct Case {
    /// The record's name, as `directory/name`.
    pub(super) name: String,
    pub(super) group: Group,
    pub(super) source: Source,
    /// Start of the labelled event, in seconds into the record.
    pub(super) onset: f64,
    pub(super) end: f64,
}

/// A played case with its resulting alarms and reference annotations.
#[derive(Debug)]
pub(super) struct Outcome {
    pub(super) case: Case,
    pub(super) log: Log,
    pub(super) reference: Reference,
}

/// Finds `cases.csv` in `root`, or in a subdirectory whose name starts with `rhythms`.
pub(super) fn find(root: &Path) -> Option<PathBuf> {
    let entries = root.read_dir().ok()?.flatten();
    let below = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with("rhythms"));
    let folders = below.map(|entry| entry.path()).chain([root.to_owned()]);
    folders.map(|folder| folder.join("cases.csv")).filter(|list| list.exists()).min()
}

pub(super) fn read(list: &Path) -> Result<Vec<Case>, Fault> {
    let table = Table::parse(&file::read_text(list)?)?;
    let rows = table.columns(["record", "rhythm", "truth", "onset_s", "end_s", "seconds", "pulse"])?;
    let mut cases = Vec::new();
    for (line, [name, rhythm, truth, onset, end, seconds, pulse]) in rows {
        let wrong = |what| Err(Fault::Line { line, what });
        if name.contains(char::is_control)
            || !Path::new(name).components().all(|part| matches!(part, Component::Normal(_)))
        {
            return wrong(format!(
                "record {name:?} must be a relative path inside the directory of cases.csv"
            ));
        }
        let source = match pulse.to_lowercase().as_str() {
            "recorded" => Source::RecordedPulse,
            "stops" => Source::PulseStops,
            "beats" => Source::PulseOfBeats,
            "none" => Source::FingerOff,
            _ => return wrong(format!("pulse {pulse:?} must be one of: recorded, stops, beats, none")),
        };
        let rhythm = rhythm.to_lowercase();
        if rhythm == "ordinary" {
            for (group, source) in
                [(Group::Ordinary, source), (Group::OrdinaryWithoutFinger, Source::FingerOff)]
            {
                cases.push(Case { name: name.into(), group, source, onset: 0.0, end: 0.0 });
            }
            continue;
        }
        let (onset, end, seconds) = (finite(line, onset)?, finite(line, end)?, finite(line, seconds)?);
        if !(0.0..end).contains(&onset) {
            return wrong(format!("onset_s {onset} is not between 0 and end_s"));
        }
        let group = match (rhythm.as_str(), number(truth), source) {
            ("asystole" | "vf" | "vt" | "bradycardia" | "tachycardia", Some(0.0 | 1.0), _)
                if name.starts_with("challenge") =>
            {
                Group::Challenge {
                    is_true: number(truth) == Some(1.0),
                    is_arrest: rhythm == "asystole" || rhythm == "vf",
                    is_long: seconds > end,
                }
            }
            ("vf", Some(1.0), Source::FingerOff) => Group::VfWithoutFinger,
            ("vf", Some(1.0), _) => Group::Vf,
            ("vt", Some(1.0), _) => Group::Vt,
            ("asystole", Some(1.0), _) => Group::Asystole,
            _ => {
                return wrong(format!(
                    "the combination of rhythm {rhythm:?} and truth {truth:?} is not supported"
                ));
            }
        };
        let case = Case { name: name.into(), group, source, onset, end };
        cases.push(case.clone());
        if group == Group::Vf {
            cases.push(Case { group: Group::VfWithoutFinger, source: Source::FingerOff, ..case.clone() });
            cases.push(Case { group: Group::VfAsPlayed, source: Source::DefaultPulse, ..case });
        }
    }
    Ok(cases)
}

pub(super) fn synthetic() -> Vec<Case> {
    let case = |name: &str, group, act| Case {
        name: format!("synthetic/{name}"),
        group,
        source: Source::Synthetic(act),
        onset: SYNTHETIC_ONSET.into(),
        end: (2 * SYNTHETIC_ONSET).into(),
    };
    let mut cases = vec![
        case("vf", Group::SyntheticArrest, Body::Rhythm(Rhythm::VentricularFibrillation)),
        case("asystole", Group::SyntheticArrest, Body::Heart(false)),
        case("p-waves", Group::SyntheticArrest, Body::Rhythm(Rhythm::PWavesOnly)),
    ];
    cases.extend(
        [12, 18, 24, 28].map(|rate| {
            case(&format!("rate-{rate}"), Group::SyntheticSlow, Body::Rhythm(Rhythm::Sinus(rate)))
        }),
    );
    cases
}

impl Case {
    pub(super) const fn is_recorded(&self) -> bool {
        !matches!(self.source, Source::Synthetic(_))
    }

    pub(super) fn play(&self, folder: &Path) -> Result<Outcome, BadFile> {
        let header = folder.join(format!("{}.hea", self.name));
        let is_annotated = matches!(self.group, Group::Ordinary | Group::OrdinaryWithoutFinger)
            || self.source == Source::PulseOfBeats;
        let reference = if is_annotated { Reference::read(&header)? } else { Reference::default() };
        let log = if let Source::Synthetic(act) = self.source {
            let acts = [(0, Body::Rhythm(Rhythm::Sinus(75))), (SYNTHETIC_ONSET, act)];
            bed::play(Vec::new(), &acts, 2 * SYNTHETIC_ONSET)
        } else {
            let record = Record::open(&header, &Hints { signal: Some("ecg".into()), rate_hz: None })?;
            let seconds = record.main.seconds();
            let acts = (self.source == Source::FingerOff).then_some((0, Body::Finger(false)));
            bed::play(
                self.signals(record, &reference).map_err(|fault| fault.of(&header))?,
                acts.as_slice(),
                seconds,
            )
        };
        let log = log.map_err(|error| Fault::Header(error.to_string()).of(&header))?;
        Ok(Outcome { case: self.clone(), log, reference })
    }

    fn signals(&self, record: Record, reference: &Reference) -> Result<Vec<Recording>, Fault> {
        let Record { main: ecg, companion, .. } = record;
        if self.onset >= f64::from(ecg.seconds()) {
            return Err(Fault::Header(format!("ends before the onset at {} s", self.onset)));
        }
        let pulse = match self.source {
            Source::RecordedPulse => {
                Some(companion.ok_or_else(|| Fault::Header("has no usable pulse wave".into()))?)
            }
            Source::PulseStops => {
                let beats = (0_u32..).map(|beat| f64::from(beat) * PULSE_INTERVAL);
                Some(ecg.synthetic_pulse(&beats.take_while(|time| *time < self.onset).collect::<Vec<_>>())?)
            }
            Source::PulseOfBeats => Some(ecg.synthetic_pulse(&reference.beat_times())?),
            Source::FingerOff | Source::DefaultPulse | Source::Synthetic(_) => None,
        };
        Ok([ecg].into_iter().chain(pulse).collect())
    }
}
