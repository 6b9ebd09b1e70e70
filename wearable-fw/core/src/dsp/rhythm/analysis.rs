//! Combines the results of all arrhythmia detectors into one rhythm finding.

use super::{
    HZ, Rhythm,
    circulation::Circulation,
    complexes::{Class, Complexes},
    obscured::Obscured,
    oscillation::{Context, FLUTTER_MS, Oscillation},
    overload::Overload,
    pulses::Pulses,
    rate_of,
    rates::Rates,
    standstill::Standstill,
    trace::Trace,
    unconfirmed::Unconfirmed,
    ventricular::{SLOWEST_MS, SUSTAINED, Ventricular},
};
use crate::dsp::{
    Measurement, Method, Quality, Rate, Reading, Reason,
    ecg::{Ecg, Interval, Tick},
    irregularity::Irregularity,
    optics::RATE_HZ,
    pulse::Pulse,
};

/// Ticks after which the beat detector has classified every complex.
const DECISION_DELAY: u32 = 176;
/// Minimum ticks needed to confirm an ECG oscillation.
const CONFIRMATION: u32 = 4 * HZ;
/// A pause can no longer be blamed on amplifier overload after this many ticks without a beat, or `PAUSED` seconds
/// without a pulse.
const RECOVERY: u32 = 6 * HZ;
const PAUSED: u8 = 3;

/// Ticks of similar pulses, regular or not, that confirm a heartbeat.
const CIRCULATING: u32 = 3 * HZ;
/// Seconds without a pulse that make a ventricular tachycardia pulseless.
const STOPPED: u8 = 4;
/// Seconds without a normal beat after which the ECG no longer counts as evidence that the heart is pumping.
const ABNORMAL: u8 = 15;
/// Seconds without a normal beat after which an arrest hidden by artefacts is reported: as asystole, unless VF or VT
/// was found.
const OBSCURED: u8 = 24;

/// The quality and delay reported with a ventricular tachycardia's rate. It rests on few beats, so it gets the lowest
/// trusted quality.
const VT_QUALITY: i64 = 50;
const VT_DELAY_MS: u32 = 2500;
/// A heart rate below this (0.1 /min) is checked against the pulse.
const SLOW: u16 = 500;
/// During VT, the beat detector's heart rate is preferred if it is this close to the VT rate (in 0.1 /min), because it
/// averages more beats.
const SAME_RATE: u16 = 100;

#[derive(Clone, Debug)]
#[repr(C)] // Small fields come first to reduce code size.
pub(in crate::dsp) struct Analysis {
    /// Seconds since the last normal beat.
    since_normal: u8,
    /// Trusted normal beats minus abnormal beats in the current second.
    normal: i8,
    unconfirmed: Unconfirmed,
    now: u32,
    light_samples: u32,
    oscillation: Oscillation,
    obscured: Obscured,
    standstill: Standstill,
    ventricular: Ventricular,
    circulation: Circulation,
    overload: Overload,
    pulses: Pulses,
    rates: Rates,
    complexes: Complexes,
    irregularity: Irregularity,
    trace: Trace,
}

impl Analysis {
    pub(in crate::dsp) fn new() -> Self {
        Self {
            trace: Trace::new(),
            overload: Overload::default(),
            oscillation: Oscillation::default(),
            standstill: Standstill::default(),
            obscured: Obscured::default(),
            complexes: Complexes::default(),
            rates: Rates::new(),
            ventricular: Ventricular::default(),
            irregularity: Irregularity::new(),
            pulses: Pulses::default(),
            circulation: Circulation::default(),
            unconfirmed: Unconfirmed::default(),
            now: 0,
            light_samples: 0,
            since_normal: 0,
            normal: 0,
        }
    }

    /// Processes one ECG tick. Returns `true` at the end of each second, when the caller must call [`Self::step`].
    #[inline(never)] // Not inlining saves flash.
    pub(in crate::dsp) fn push_ecg(&mut self, tick: Tick, ecg: &Ecg) -> bool {
        if tick.is_first {
            // Retain the learnt normal beat shape across a short signal gap. Otherwise, a VT in progress would be
            // learnt as normal.
            let (complexes, unconfirmed) =
                if ecg.is_reapplied() { Default::default() } else { (self.complexes, self.unconfirmed) };
            let kept = (complexes, unconfirmed, self.pulses, self.circulation);
            *self = Self::new(); // Struct update syntax takes more flash.
            (self.complexes, self.unconfirmed, self.pulses, self.circulation) = kept;
        }
        self.now = self.now.wrapping_add(1);
        self.trace.push(tick.microvolt);
        self.overload.push(tick.microvolt, tick.is_first);
        self.standstill.push(self.trace.slope(0), self.complexes.usual_slope());
        if let Some(interval) = tick.interval {
            self.push_beat(interval);
        }
        // The beat detector looks for steep complexes, and so misses some ventricular ones.
        let passed = self.now.wrapping_sub(DECISION_DELAY);
        if self.ventricular.expects(passed)
            && !self.oscillation.is_artefact()
            && self.complexes.repeats_at(&self.trace, DECISION_DELAY)
        {
            self.ventricular.push(passed, Class::Ventricular { repeats: true }, &self.pulses);
        }
        // After noise, the beat detector rejects or distrusts real beats until it has adapted, so match them by shape
        // here.
        if self.since_normal > 1 && self.complexes.recognises(&self.trace, DECISION_DELAY) {
            self.obscured.push_beat();
            self.unconfirmed.has_beat = true;
            if self.ventricular.is_new(passed) {
                self.standstill.push_missed_beat();
            }
        }
        self.now.is_multiple_of(HZ)
    }

    #[inline(never)] // Not inlining saves flash.
    pub(in crate::dsp) fn push_light(&mut self, infrared: i32, pulse: &Pulse, is_moving: bool) {
        self.pulses.push(infrared, is_moving);
        self.light_samples = (self.light_samples + 1) % RATE_HZ;
        if self.light_samples == 0 {
            self.pulses.average = pulse.rate().ok().filter(|_| !is_moving).map(|rate| rate.value);
            if pulse.rate().is_ok() || self.pulses.has_continued_for(CIRCULATING) {
                self.unconfirmed.push_pulse();
            }
            // Movement can hide or imitate a pulse, so skip the loss-of-pulse check while the patient moves.
            if !is_moving {
                self.circulation.step(&self.pulses, self.since_normal < ABNORMAL);
            }
        }
    }

    pub(in crate::dsp) fn reset_ppg(&mut self, reason: Reason) {
        (self.pulses, self.light_samples) = (Pulses::default(), 0);
        self.circulation.interrupt(reason);
    }

    #[inline(never)] // Not inlining saves flash.
    fn push_beat(&mut self, Interval { ms, age, is_trusted, is_doubtful }: Interval) {
        let is_trusted = is_trusted && !self.oscillation.is_artefact();
        self.irregularity.push(ms, is_trusted);
        if is_trusted {
            self.obscured.push_beat();
        }
        let is_complete = !is_doubtful && !self.standstill.is_refuted() && !self.pulses.outpaces(rate_of(ms));
        let mut is_recognised = false;
        let tick = self.now.wrapping_sub(age);
        if self.ventricular.is_new(tick) && !self.oscillation.is_artefact() {
            let may_teach = is_trusted
                && (!self.unconfirmed.is_in_doubt() || self.complexes.usual_slope().is_none())
                && self.ventricular.finding(self.now).is_none()
                && !self.circulation.has_stopped_for(STOPPED)
                && !self.standstill.is_quiet_for(age + HZ / 2, &self.pulses);
            let class = self.complexes.classify(&self.trace, age, ms, may_teach);
            if class == Class::Normal {
                (is_recognised, self.since_normal) = (true, 0);
            }
            // Count a beat as normal only if it is also trusted and slower than flutter, because fibrillation and
            // flutter waves can resemble a wide normal complex.
            self.normal += if is_recognised { (is_trusted && ms >= FLUTTER_MS).into() } else { -1 };
            self.ventricular.push(tick, class, &self.pulses);
        }
        self.unconfirmed.has_beat |= (is_trusted || is_recognised) && !self.complexes.is_diminished;
        // A sudden rise in rate lowers the beat detector's confidence, so also trust complexes with a normal shape.
        self.rates.push(ms, is_trusted || (is_recognised && ms < SLOWEST_MS), is_complete);
        self.rates.is_overloaded = self.overload.is_recent();
    }

    /// Updates all arrhythmia detectors at the end of each second.
    #[inline(never)] // Not inlining saves flash.
    pub(in crate::dsp) fn step(&mut self, ecg: &Ecg) {
        self.standstill.step(ecg, &self.pulses);
        let has_beats = core::mem::take(&mut self.normal) > 0;
        if self.since_normal == 0 || self.pulses.is_present() {
            self.obscured = Obscured::default();
        } else {
            self.obscured
                .step(&self.trace, ecg.state().is_err() && !self.standstill.is_asystole(ecg, &self.pulses));
        }
        let context = match (has_beats, self.circulation.has_stopped_for(2) || self.has_no_complexes()) {
            _ if self.pulses.regular().is_some() => Context::Beats,
            (true, false) => Context::Beats,
            (false, true) => Context::PulseStopped,
            _ => Context::Unknown,
        };
        self.since_normal = self.since_normal.saturating_add(1);
        // VT that follows fibrillation counts as sustained immediately, so that the finding stays urgent.
        let span = if self.oscillation.is_fibrillation() { SUSTAINED } else { CONFIRMATION };
        self.oscillation.step(&self.trace, context, &self.pulses);
        let is_arrest = self.since_normal >= OBSCURED && self.obscured.suggests_arrest;
        self.ventricular.step(self.now, is_arrest || self.circulation.has_stopped_for(STOPPED));
        let has_no_beat = self.standstill.has_no_beat(ecg, &self.pulses);
        let is_asystole = self.is_asystole(ecg);
        if ecg.ticks_without_beat() >= RECOVERY || self.circulation.has_stopped_for(PAUSED) {
            self.rates.is_overloaded = false;
        }
        self.rates.step(has_no_beat, is_asystole);
        if is_asystole || self.oscillation.is_fibrillation() {
            self.circulation.defer();
            self.irregularity = Irregularity::new();
        }
        if self.oscillation.is_fibrillation() {
            self.rates = Rates::new();
        }
        if let Some(period) = self.oscillation.tachycardia_ms() {
            self.ventricular.confirm(self.now, span, period);
        }
        self.unconfirmed.step();
        // This finding already raises an alarm. Reset the unconfirmed-heartbeat check so that the recovery does not
        // raise another.
        if !matches!(self.rhythm(ecg), Err(_) | Ok(Rhythm::NoFinding | Rhythm::AtrialFibrillation)) {
            self.unconfirmed = Unconfirmed::default();
        }
    }

    /// Whether an ECG obscured by artefacts shows neither sharp QRS complexes nor VT.
    fn has_no_complexes(&self) -> bool {
        self.obscured.suggests_arrest && self.ventricular.finding(self.now).is_none()
    }

    fn is_asystole(&self, ecg: &Ecg) -> bool {
        (self.since_normal >= OBSCURED && self.has_no_complexes())
            || self.oscillation.agonal.is_reported
            || self.standstill.is_asystole(ecg, &self.pulses)
    }

    /// The most serious finding, or why the ECG cannot be analysed.
    #[inline(never)] // Not inlining saves flash.
    pub(in crate::dsp) fn rhythm(&self, ecg: &Ecg) -> Result<Rhythm, Reason> {
        let state = ecg.state();
        match state {
            Err(reason @ (Reason::NoSignal | Reason::LeadOff)) => return Err(reason),
            _ if self.oscillation.is_fibrillation() => return Ok(Rhythm::VentricularFibrillation),
            Err(Reason::Saturated) if self.unconfirmed.is_reported => return Err(Reason::LowPerfusion),
            Err(Reason::Saturated) => return Err(Reason::Saturated),
            _ if self.is_asystole(ecg) => return Ok(Rhythm::Asystole),
            _ => {}
        }
        match (
            self.ventricular.finding(self.now).max(self.circulation.finding()).max(self.rates.finding()),
            state,
        ) {
            (Some(finding), _) => Ok(finding),
            _ if self.unconfirmed.is_reported => Err(Reason::LowPerfusion),
            (None, Err(reason)) => Err(reason),
            _ if self.oscillation.is_artefact() => Err(Reason::LowQuality),
            _ if self.irregularity.is_fibrillation() => Ok(Rhythm::AtrialFibrillation),
            _ => Ok(Rhythm::NoFinding),
        }
    }

    /// Returns the heart rate to report: the beat detector's rate (`counted`), replaced or withheld if rhythm analysis
    /// contradicts it.
    #[inline(never)] // Not inlining saves flash.
    pub(in crate::dsp) fn heart_rate(
        &self,
        rhythm: Result<Rhythm, Reason>,
        counted: Reading<Rate>,
    ) -> Reading<Rate> {
        match rhythm {
            Ok(Rhythm::Asystole | Rhythm::VentricularFibrillation) => Err(Reason::NoBeat),
            Ok(Rhythm::VentricularTachycardia(value) | Rhythm::SustainedVt(value))
                if !counted.is_ok_and(|rate| rate.value.tenths().abs_diff(value.tenths()) < SAME_RATE) =>
            {
                Ok(Measurement {
                    value,
                    quality: Quality::clamped(VT_QUALITY),
                    method: Method::EcgBeats,
                    calibration: 0,
                    delay_ms: VT_DELAY_MS,
                })
            }
            Err(Reason::LowQuality) if self.oscillation.is_artefact() => Err(Reason::LowQuality),
            // Withhold the rate: without a confirmed heartbeat, it may come from noise and mask a cardiac arrest.
            Err(Reason::LowPerfusion) if counted.is_ok() => Err(Reason::LowQuality),
            // The detector missed a real beat. Report low quality, because "no beat" would make the gateway raise an
            // Asystole alarm.
            _ if matches!(counted, Err(Reason::NoBeat)) && self.standstill.has_missed_beat() => {
                Err(Reason::LowQuality)
            }
            _ if counted.is_ok_and(|rate| rate.value.tenths() < SLOW && self.pulses.outpaces(rate.value)) => {
                Err(Reason::LowQuality)
            }
            _ => counted,
        }
    }
}
