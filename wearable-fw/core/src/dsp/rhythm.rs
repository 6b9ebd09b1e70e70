//! Rhythm analysis: the most serious finding that the ECG and the pulse wave support.
//!
//! `trace` filters the ECG. `oscillation`, `standstill` and `obscured` read it without relying on beats; `complexes` classifies the beats
//! of `ecg`, and `ventricular` and `rates` count them. `pulses` can contradict a finding, and `circulation` notices when
//! they stop. `analysis` combines the results. Method and limits: docs/reference/rhythms.md.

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
    /// Irregular intervals for 30 s.
    AtrialFibrillation,
    /// 17 beats above 140 /min.
    Tachycardia(Rate),
    /// Five beats below 40 /min, or two intervals over 3 s.
    Bradycardia(Rate),
    /// 4 to 7 s without a QRS complex, reported once they are over.
    Pause,
    /// A good pulse has vanished while the ECG continues.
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
