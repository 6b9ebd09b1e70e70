//! Rhythm analysis: the most serious finding that the ECG and the pulse wave support.

mod oscillation;
mod pulses;
mod trace;

use self::{oscillation::Oscillation, pulses::Pulses, trace::Trace};
use super::{
    Rate, Reason,
    ecg::{Beat, Ecg, HZ},
    irregularity::Irregularity,
};

/// Ticks without a QRS complex that make an asystole.
const ASYSTOLE: u32 = 7 * HZ;

/// A confirmed result of rhythm analysis, in ascending order of urgency.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Rhythm {
    /// The ECG was analysed and shows none of the others.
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

#[derive(Clone, Debug)]
pub(super) struct Analysis {
    trace: Trace,
    oscillation: Oscillation,
    irregularity: Irregularity,
    pulses: Pulses,
    now: u32,
}

impl Analysis {
    pub(super) fn new() -> Self {
        Self {
            trace: Trace::new(),
            oscillation: Oscillation::default(),
            irregularity: Irregularity::new(),
            pulses: Pulses::default(),
            now: 0,
        }
    }

    /// Follows `ecg` after each of its samples.
    pub(super) fn push_ecg(&mut self, ecg: &Ecg, beat: Option<Beat>) {
        let Some(tick) = ecg.tick() else { return };
        if tick.is_first {
            *self = Self { pulses: self.pulses.clone(), ..Self::new() };
        }
        self.trace.push(tick.microvolt);
        self.now = self.now.wrapping_add(1);
        if let (Some(beat), Some(interval)) = (beat, tick.interval_ms) {
            self.irregularity.push(interval, beat.trusted);
        }
        if self.now.is_multiple_of(HZ) {
            self.oscillation.step(&self.trace, self.pulses.is_steady_for(4 * HZ));
        }
    }

    pub(super) fn push_light(&mut self, infrared: i32) {
        self.pulses.push(infrared);
    }

    pub(super) fn lose_light(&mut self) {
        self.pulses = Pulses::default();
    }

    pub(super) fn rhythm(&self, ecg: &Ecg) -> Result<Rhythm, Reason> {
        match ecg.state() {
            Err(reason @ (Reason::NoSignal | Reason::LeadOff)) => Err(reason),
            _ if self.oscillation.is_confirmed() => Ok(Rhythm::VentricularFibrillation),
            Err(Reason::NoBeat) if self.pulses.regular().is_some() => Err(Reason::LowQuality),
            Err(Reason::NoBeat) if ecg.silence() >= ASYSTOLE => Ok(Rhythm::Asystole),
            Err(reason) => Err(reason),
            Ok(_) if self.irregularity.is_fibrillation() => Ok(Rhythm::AtrialFibrillation),
            Ok(_) => Ok(Rhythm::NoFinding),
        }
    }
}
