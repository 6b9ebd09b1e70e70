//! Combines the detectors into one finding.

use super::{
    HZ, Rhythm,
    circulation::Circulation,
    complexes::{Class, Complexes},
    oscillation::{Context, Oscillation},
    pulses::Pulses,
    rate_of,
    rates::Rates,
    standstill::Standstill,
    trace::Trace,
    ventricular::Ventricular,
};
use crate::dsp::{
    Measurement, Method, Quality, Rate, Reading, Reason,
    ecg::{Ecg, Interval, Tick},
    irregularity::Irregularity,
};

/// Ticks after which the beat detector has decided on any complex.
const DECIDED: u32 = 176;
/// A monomorphic oscillation with a shorter period (200 /min) and no pulse is flutter.
const FLUTTER_MS: u32 = 300;
/// Seconds without a pulse that make a ventricular tachycardia pulseless.
const STOPPED: u8 = 4;
/// The rate of a ventricular tachycardia rests on few beats: the lowest trusted quality, and their typical age.
const VT_QUALITY: i64 = 50;
const VT_DELAY_MS: u32 = 2500;
/// A heart rate below this (0.1 /min) is checked against the pulse.
const SLOW: u16 = 500;

#[derive(Clone, Debug)]
pub(in crate::dsp) struct Analysis {
    trace: Trace,
    oscillation: Oscillation,
    standstill: Standstill,
    complexes: Complexes,
    rates: Rates,
    ventricular: Ventricular,
    irregularity: Irregularity,
    pulses: Pulses,
    circulation: Circulation,
    now: u32,
    /// Normal beats less other beats in this second.
    normal: i8,

    /// Stays set until the oscillation ends, because fibrillation has monomorphic seconds too.
    is_fibrillating: bool,
}

impl Analysis {
    pub(in crate::dsp) fn new() -> Self {
        Self {
            trace: Trace::new(),
            oscillation: Oscillation::default(),
            standstill: Standstill::default(),
            complexes: Complexes::default(),
            rates: Rates::new(),
            ventricular: Ventricular::default(),
            irregularity: Irregularity::new(),
            pulses: Pulses::default(),
            circulation: Circulation::default(),
            now: 0,
            normal: 0,

            is_fibrillating: false,
        }
    }

    /// Returns whether a second is complete, so that [`Self::step`] is due.
    pub(in crate::dsp) fn push_ecg(&mut self, tick: Tick) -> bool {
        if tick.is_first {
            *self =
                Self { pulses: self.pulses.clone(), circulation: self.circulation.clone(), ..Self::new() };
        }
        self.now = self.now.wrapping_add(1);
        self.trace.push(tick.microvolt);
        self.standstill.push(self.trace.slope(0), self.complexes.usual_slope());
        if let Some(interval) = tick.interval {
            self.push_beat(interval);
        }
        // The beat detector looks for steep complexes, and so misses some ventricular ones.
        let passed = self.now.wrapping_sub(DECIDED);
        if self.ventricular.expects(passed) && self.complexes.repeats_at(&self.trace, DECIDED) {
            self.ventricular.push(passed, Class::Ventricular { repeats: true }, &self.pulses);
        }
        self.now.is_multiple_of(HZ)
    }

    pub(in crate::dsp) fn push_light(&mut self, infrared: i32, is_moving: bool) {
        self.pulses.push(infrared, is_moving);
    }

    pub(in crate::dsp) fn lose_light(&mut self) {
        (self.pulses, self.circulation) = Default::default();
    }

    fn push_beat(&mut self, Interval { ms, age, is_trusted, is_doubtful }: Interval) {
        self.irregularity.push(ms, is_trusted);
        let is_complete = !is_doubtful && !self.standstill.is_refuted() && !self.pulses.outpaces(rate_of(ms));
        self.rates.push(ms, is_trusted, is_complete);
        let tick = self.now.wrapping_sub(age);
        if self.ventricular.is_new(tick) {
            let may_teach = is_trusted
                && self.ventricular.finding().is_none()
                && (self.pulses.is_present() || !self.standstill.is_faint());
            let class = self.complexes.classify(&self.trace, age, ms, may_teach);
            self.normal += if class == Class::Normal { 1 } else { -1 };
            self.ventricular.push(tick, class, &self.pulses);
        }
    }

    /// Evaluates the last second.
    pub(in crate::dsp) fn step(&mut self, ecg: &Ecg, has_pulse_rate: bool, is_moving: bool) {
        self.circulation.step(&self.pulses, has_pulse_rate, is_moving);
        self.standstill.step(ecg, &self.pulses);
        let context = if core::mem::take(&mut self.normal) > 0 || self.pulses.regular().is_some() {
            Context::Beats
        } else if self.circulation.has_stopped_for(2) {
            Context::PulseStopped
        } else {
            Context::Unknown
        };
        self.oscillation.step(&self.trace, context, &self.pulses);
        self.ventricular.step(self.now, self.circulation.has_stopped_for(STOPPED));
        self.rates.step();
        if !self.oscillation.is_confirmed() {
            self.is_fibrillating = false;
        } else if self.oscillation.is_active() {
            match self.oscillation.period_ms() {
                Some(period) if period >= FLUTTER_MS || self.pulses.regular().is_some() => {
                    self.ventricular.confirm(self.now, 4 * HZ, period)
                }
                _ => self.is_fibrillating = true,
            }
        }
    }

    /// The most serious finding, or why the ECG cannot be analysed.
    pub(in crate::dsp) fn rhythm(&self, ecg: &Ecg) -> Result<Rhythm, Reason> {
        let state = ecg.state();
        match state {
            Err(reason @ (Reason::NoSignal | Reason::LeadOff)) => return Err(reason),
            _ if self.is_fibrillating => return Ok(Rhythm::VentricularFibrillation),
            Err(Reason::Saturated) => return Err(Reason::Saturated),
            _ if self.standstill.is_asystole(ecg, &self.pulses) => return Ok(Rhythm::Asystole),
            _ => {}
        }
        match (self.ventricular.finding().max(self.circulation.finding).max(self.rates.finding()), state) {
            (Some(finding), _) => Ok(finding),
            (None, Err(reason)) => Err(reason),
            _ if self.irregularity.is_fibrillation() => Ok(Rhythm::AtrialFibrillation),
            _ => Ok(Rhythm::NoFinding),
        }
    }

    /// The heart rate that goes with a finding, given the one that the beat detector `counted`.
    pub(in crate::dsp) fn heart_rate(
        &self,
        rhythm: Result<Rhythm, Reason>,
        counted: Reading<Rate>,
    ) -> Reading<Rate> {
        match rhythm {
            Ok(Rhythm::Asystole | Rhythm::VentricularFibrillation) => Err(Reason::NoBeat),
            Ok(Rhythm::VentricularTachycardia(value) | Rhythm::SustainedVt(value)) => Ok(Measurement {
                value,
                quality: Quality::clamped(VT_QUALITY),
                method: Method::EcgBeats,
                calibration: 0,
                delay_ms: VT_DELAY_MS,
            }),
            _ if counted.is_ok_and(|rate| rate.value.tenths() < SLOW && self.pulses.outpaces(rate.value)) => {
                Err(Reason::LowQuality)
            }
            _ => counted,
        }
    }
}
