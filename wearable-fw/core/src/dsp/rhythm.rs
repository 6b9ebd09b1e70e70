//! Arrhythmia detection: reports the most serious rhythm finding that the ECG and the pulse wave support.
//!
//! `trace` filters the ECG. `oscillation`, `standstill`, `agonal` and `obscured` analyse it without beat detection.
//! `complexes` classifies the beats from `ecg`, and `ventricular` and `rates` count them. `pulses` cross-checks findings
//! against the PPG, and `circulation` detects loss of pulse. `analysis` combines the results. Method and limits:
//! docs/reference/rhythms.md.

mod agonal;
mod analysis;
mod circulation;
mod complexes;
mod obscured;
mod oscillation;
mod overload;
mod pulses;
mod rates;
mod standstill;
mod trace;
mod unconfirmed;
mod ventricular;

pub(super) use self::analysis::Analysis;
use super::{Rate, ecg::HZ};

const TICK_MS: u32 = 1000 / HZ;

/// A confirmed result of rhythm analysis, in ascending order of urgency.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Rhythm {
    /// The ECG was analysed and no arrhythmia was found.
    NoFinding,
    /// Irregular beat intervals for 30 s.
    AtrialFibrillation,
    /// Extreme tachycardia: 17 beats at a rate above 140 /min.
    Tachycardia(Rate),
    /// Extreme bradycardia: five beats at a rate below 40 /min, or two beat intervals over 3 s.
    Bradycardia(Rate),
    /// A pause of 4 to 7 s without a QRS complex, reported after it ends.
    Pause,
    /// A previously clear optical pulse is no longer detected, although the ECG still shows beats.
    PulseLost,
    /// Five ventricular beats above 100 /min.
    VentricularTachycardia(Rate),
    /// The pulse has been lost for 60 s.
    Pulseless,
    /// Ventricular tachycardia for 10 s, or without a pulse.
    SustainedVt(Rate),
    /// No QRS complex for 7 s.
    Asystole,
    /// Ventricular fibrillation or flutter.
    VentricularFibrillation,
}

fn rate_of(interval_ms: u32) -> Rate {
    Rate::clamped((600_000 / interval_ms.max(1)).into(), 30..=3000)
}
