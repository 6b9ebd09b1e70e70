//! A bed's heart rhythm, or the reason why it is not known.

use std::fmt;

use protocol::{
    reading::Reason,
    rhythm::Rhythm,
    vitals::{KnownQuantity, Quantity},
};
use serde::{Deserialize, Serialize};

/// What screens show in place of a heart rate during ventricular fibrillation.
pub const VF: &str = "VF";

/// The state of a bed's rhythm analysis.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum RhythmStatus {
    /// There is a current result.
    Analysed,
    /// No device that is sending analyses rhythms.
    NoAnalysis,
    /// The device's ECG is switched off or gives no signal.
    EcgOff,
    /// The analysis has just started.
    Settling,
    /// The ECG is too noisy, or an electrode is off.
    CannotAnalyse,
    /// The last result is too old to be shown.
    Stale,
}

/// A bed's current rhythm.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
#[non_exhaustive]
pub struct RhythmView {
    /// Whether the rhythm is known, and if not, why.
    pub status: RhythmStatus,
    /// The detected rhythm, such as `no finding` or `atrial fibrillation`; null unless the ECG was analysed.
    pub finding: Option<String>,
    /// The rate of a bradycardia or tachycardia, per minute.
    pub rate: Option<f64>,
}

impl RhythmView {
    pub const fn unknown(status: RhythmStatus) -> Self {
        Self { status, finding: None, rate: None }
    }

    /// The rhythm of a current sample.
    pub fn of(quantities: &[Quantity]) -> Self {
        let rate = quantities.iter().find(|quantity| quantity.code == KnownQuantity::RHYTHM_RATE.code);
        match Rhythm::of(quantities) {
            Some(Ok(rhythm)) => Self {
                status: RhythmStatus::Analysed,
                finding: Some(rhythm.to_string()),
                rate: rate.and_then(|rate| rate.reading.ok()).map(|rate| rate.value.to_f64()),
            },
            Some(Err(Reason::NO_SIGNAL)) => Self::unknown(RhythmStatus::EcgOff),
            Some(Err(Reason::SETTLING)) => Self::unknown(RhythmStatus::Settling),
            Some(Err(_)) => Self::unknown(RhythmStatus::CannotAnalyse),
            None => Self::unknown(RhythmStatus::NoAnalysis),
        }
    }

    pub fn is(&self, rhythm: Rhythm) -> bool {
        self.finding == Some(rhythm.to_string())
    }

    /// Whether the ward overview shows this rhythm. Missing data has its own alarm.
    pub fn is_notable(&self) -> bool {
        !self.is(Rhythm::NO_FINDING) && !matches!(self.status, RhythmStatus::Settling | RhythmStatus::Stale)
    }
}

impl fmt::Display for RhythmView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.status {
            RhythmStatus::Analysed => {
                let finding = self.finding.as_deref().unwrap_or_default();
                return write!(f, "rhythm: {finding}{}", per_minute(self.rate));
            }
            RhythmStatus::NoAnalysis => "no rhythm analysis",
            RhythmStatus::EcgOff => "ECG OFF: no rhythm analysis",
            RhythmStatus::Settling => "rhythm analysis starting",
            RhythmStatus::CannotAnalyse => "cannot analyse ECG",
            RhythmStatus::Stale => "no current rhythm",
        })
    }
}

/// Formats a rate as a suffix, such as ` 180 /min`; empty if there is no rate.
pub fn per_minute(rate: Option<f64>) -> String {
    rate.map_or_else(String::new, |rate| format!(" {rate:.0} /min"))
}
