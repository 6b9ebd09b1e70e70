//! The evaluation metrics, their goals, and the results of the best open-source software on similar recordings.

use clap::ValueEnum;
use serde::Serialize;

pub use crate::rhythm::Measure;

/// A group of metrics, selected with `--set`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Set {
    /// Beat detection and heart rate in 30-minute and one-minute ECGs.
    Ecg,
    /// Beat detection in ECGs with electrode motion noise.
    Noise,
    /// Oxygen saturation in short finger sensor recordings.
    Spo2,
    /// Pulse rate at rest.
    Pulse,
    /// Pulse rate while running.
    Running,
    /// Respiratory rate from the PPG and from chest impedance.
    Respiration,
    /// Detection of oxygen desaturation in semi-synthetic recordings.
    Desaturation,
    /// Readings around a bedside monitor's false alarm.
    Alarm,
    /// Memory use and processing speed.
    Cost,
    /// Rhythm alarms, from the recording to the gateway's alarm rules.
    Rhythm,
}

/// A metric in the evaluation report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Metric {
    /// Percentage of reference beats detected in the 30-minute ECGs.
    EcgSensitivity,
    /// Percentage of detections that are real beats in the 30-minute ECGs.
    EcgPredictivity,
    /// F1 score of beat detection in the 30-minute ECGs.
    EcgF1,
    /// 95th percentile of the beat timing error in the 30-minute ECGs.
    EcgTiming,
    /// Number of missed and false beats in the worst 30-minute ECG.
    EcgWorst,
    /// F1 score of beat detection in the one-minute ECGs.
    EcgMinuteF1,
    /// Mean absolute error of the heart rate, relative to the reference beats.
    HeartRate,
    /// F1 score of beat detection over all noisy ECGs.
    NoiseF1,
    /// Percentage of trusted detections that are real beats in the noisiest ECG.
    NoiseGatedPredictivity,
    /// Percentage of reference beats detected and trusted in the noisiest ECG.
    NoiseGatedCoverage,
    /// Root mean square error of the oxygen saturation.
    Spo2Arms,
    /// Percentage of clips that end with a saturation value or a reason for withholding it.
    Spo2Answered,
    /// Mean absolute error of the pulse rate at rest.
    PulseMae,
    /// Percentage of the time at rest with a pulse rate reading.
    PulseCoverage,
    /// Mean absolute error of the pulse rate while running.
    RunningMae,
    /// Mean absolute error of the respiratory rate derived from the PPG.
    RespirationMae,
    /// Mean absolute error of the respiratory rate derived from chest impedance.
    ImpedanceMae,
    /// Percentage of desaturation episodes detected.
    DesaturationFound,
    /// The longest delay from a desaturation to its alarm.
    DesaturationDelay,
    /// Number of false desaturation alarms.
    DesaturationFalse,
    /// Beats counted in the shipped ECG.
    ShippedBeats,
    /// Mean pulse rate in the shipped PPG.
    ShippedPulse,
    /// Seconds of the alarm recordings in which the ECG shows no beat but the PPG shows a pulse.
    ContradictedAsystole,
    /// Size of the ECG processor's state in bytes.
    EcgState,
    /// Size of all signal-processing state in bytes.
    MonitorState,
    /// Processing speed as a multiple of real time.
    Speed,
    /// A metric of rhythm alarm performance.
    Rhythm(Measure),
}

/// The target value of a metric.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Goal {
    /// The metric must not exceed this value.
    AtMost(f64),
    /// The metric must be at least this value.
    AtLeast(f64),
}

impl Goal {
    /// Whether `value` meets the goal.
    #[must_use]
    pub fn is_met(self, value: f64) -> bool {
        match self {
            Self::AtMost(limit) => value <= limit,
            Self::AtLeast(limit) => value >= limit,
        }
    }
}

/// The best result of other open-source software on a metric.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Peer {
    /// The other software's result on the same kind of recording.
    pub value: f64,
    /// The name of the other software or method.
    pub source: &'static str,
}

/// A metric's identifier, display format and goal.
#[derive(Debug, Clone, Copy)]
pub struct Description {
    /// The metric's stable identifier in JSON output.
    pub id: &'static str,
    /// The metric's label in the table.
    pub title: &'static str,
    /// The unit shown after the value.
    pub unit: &'static str,
    /// Number of decimal places shown.
    pub decimals: usize,
    /// The metric's target value, if it has one.
    pub goal: Option<Goal>,
    /// The best result of other software, if known.
    pub peer: Option<Peer>,
}

impl Metric {
    /// Returns the metric's name, unit, goal and comparison result.
    #[must_use]
    pub const fn description(self) -> Description {
        use Goal::{AtLeast, AtMost};
        const fn row(
            id: &'static str,
            title: &'static str,
            unit: &'static str,
            decimals: usize,
        ) -> Description {
            Description { id, title, unit, decimals, goal: None, peer: None }
        }
        match self {
            Self::EcgSensitivity => {
                row("ecg.sensitivity", "Beats found (Se), 30-min records", "%", 2).goal(AtLeast(99.3))
            }
            Self::EcgPredictivity => {
                row("ecg.predictivity", "Detections that are beats (PPV)", "%", 2).goal(AtLeast(99.3))
            }
            Self::EcgF1 => row("ecg.f1", "Both (F1)", "%", 2).goal(AtLeast(99.4)).peer(99.38, "best tried"),
            Self::EcgTiming => row("ecg.timing_p95", "Timing error, p95", "ms", 1).goal(AtMost(40.0)),
            Self::EcgWorst => {
                row("ecg.worst_mistakes", "Mistakes in the worst record", "", 0).goal(AtMost(197.0))
            }
            Self::EcgMinuteF1 => row("ecg.minute_f1", "F1, 60-s records", "%", 2).goal(AtLeast(99.8)),
            Self::HeartRate => row("ecg.heart_rate_mae", "Heart rate, MAE", "/min", 2),
            Self::NoiseF1 => row("noise.f1", "F1, all noise levels", "%", 2).goal(AtLeast(95.1)),
            Self::NoiseGatedPredictivity => {
                row("noise.gated_predictivity", "PPV of trusted beats, noisiest", "%", 2).goal(AtLeast(97.0))
            }
            Self::NoiseGatedCoverage => {
                row("noise.gated_coverage", "Beats found and trusted, noisiest", "%", 1).goal(AtLeast(50.0))
            }
            Self::Spo2Arms => row("spo2.arms", "SpO2, Arms", "%", 2).goal(AtMost(3.3)).peer(4.5, "Maxim"),
            Self::Spo2Answered => {
                row("spo2.answered", "Clips answered or flagged", "%", 1).goal(AtLeast(95.0))
            }
            Self::PulseMae => {
                row("pulse.mae", "Pulse at rest, MAE", "/min", 2).goal(AtMost(1.2)).peer(2.86, "HeartPy")
            }
            Self::PulseCoverage => {
                row("pulse.coverage", "Pulse at rest, coverage", "%", 1).goal(AtLeast(99.0))
            }
            Self::RunningMae => row("running.mae", "Pulse while running, MAE", "/min", 2)
                .goal(AtMost(2.4))
                .peer(17.0, "FFT peak"),
            Self::RespirationMae => {
                row("respiration.pulse_mae", "Respiration from PPG, MAE", "/min", 2).goal(AtMost(1.6))
            }
            Self::ImpedanceMae => {
                row("respiration.impedance_mae", "Respiration from impedance, MAE", "/min", 2)
                    .goal(AtMost(0.7))
            }
            Self::DesaturationFound => {
                row("desaturation.found", "Desaturations below 90 % found *", "%", 1).goal(AtLeast(100.0))
            }
            Self::DesaturationDelay => {
                row("desaturation.slowest", "Slowest alarm *", "s", 1).goal(AtMost(20.0))
            }
            Self::DesaturationFalse => row("desaturation.false", "False alarms *", "", 0).goal(AtMost(0.0)),
            Self::ShippedBeats => row("shipped.beats", "Beats, shipped ECG (true: 508)", "", 0),
            Self::ShippedPulse => row("shipped.pulse_mean", "Mean pulse, shipped PPG (about 97)", "/min", 1),
            Self::ContradictedAsystole => {
                row("alarm.contradicted", "No beat in the ECG, but a pulse", "s", 0)
            }
            Self::Rhythm(measure) => measure.description(),
            Self::EcgState => row("cost.ecg_state", "Memory, ECG processing", "B", 0).goal(AtMost(2048.0)),
            Self::MonitorState => row("cost.state", "Memory, all signal processing", "B", 0),
            Self::Speed => {
                row("cost.speed", "ECG 360 Hz + PPG 100 Hz, real time", "x", 0).goal(AtLeast(5000.0))
            }
        }
    }

    /// Returns the set that this metric belongs to.
    #[must_use]
    pub const fn set(self) -> Set {
        match self {
            Self::EcgSensitivity
            | Self::EcgPredictivity
            | Self::EcgF1
            | Self::EcgTiming
            | Self::EcgWorst
            | Self::EcgMinuteF1
            | Self::ShippedBeats
            | Self::HeartRate => Set::Ecg,
            Self::NoiseF1 | Self::NoiseGatedPredictivity | Self::NoiseGatedCoverage => Set::Noise,
            Self::Spo2Arms | Self::Spo2Answered => Set::Spo2,
            Self::PulseMae | Self::PulseCoverage | Self::ShippedPulse => Set::Pulse,
            Self::RunningMae => Set::Running,
            Self::RespirationMae | Self::ImpedanceMae => Set::Respiration,
            Self::DesaturationFound | Self::DesaturationDelay | Self::DesaturationFalse => Set::Desaturation,
            Self::ContradictedAsystole => Set::Alarm,
            Self::EcgState | Self::MonitorState | Self::Speed => Set::Cost,
            Self::Rhythm(_) => Set::Rhythm,
        }
    }
}

impl Description {
    const fn goal(self, goal: Goal) -> Self {
        Self { goal: Some(goal), ..self }
    }

    const fn peer(self, value: f64, source: &'static str) -> Self {
        Self { peer: Some(Peer { value, source }), ..self }
    }
}
