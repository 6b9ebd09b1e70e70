//! The entry point of signal processing: takes samples from all sensors and produces readings.
//!
//! There is no clock, so a stalled stream is detected by counting the other streams' samples. The caller must stop
//! requesting readings if all streams stall.

use super::ecg::{Beat, Ecg, Electrodes};
use super::motion::{Accelerometer, Motion};
use super::optics::Optics;
use super::pulse::Pulse;
use super::respiration::{ImpedanceRespiration, PulseRespiration};
use super::rhythm::{Analysis, Rhythm};
use super::spo2::{Calibration, Oximeter};
use super::variability::Variability;
use super::{Method, PerfusionIndex, Quality, Rate, Reading, Reason, Saturation, UnsupportedRate};

/// A sensor stream counts as stalled once it is this many seconds behind another.
const SILENT_SECONDS: u16 = 3;
/// A respiratory rate within 1/20 of the heart rate is treated as a cardiac artefact. Monitors measure heart rate to 5
/// %.
const CARDIOGENIC_TOLERANCE_DIVISOR: u16 = 20;
/// A pulse below this rate (in 0.1 /min) does not contradict an ECG without beats: it implies long pauses, or comes
/// from ventilation.
const SLOW_PULSE: u16 = 290;

/// The sample rate of each sensor stream. For an unused stream, any supported rate will do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SampleRates {
    /// ECG sample rate, 100 to 500 Hz.
    pub ecg_hz: u16,
    /// PPG sample rate, 25 to 400 Hz.
    pub ppg_hz: u16,
    /// Accelerometer sample rate, 25 to 200 Hz.
    pub acceleration_hz: u16,
    /// Chest impedance sample rate, 25 to 250 Hz.
    pub impedance_hz: u16,
}

impl Default for SampleRates {
    fn default() -> Self {
        Self { ecg_hz: 360, ppg_hz: 100, acceleration_hz: 100, impedance_hz: 100 }
    }
}

/// The patient's current vital signs and signal quality.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Readings {
    /// Heart rate from the ECG, 3 to 300 bpm, averaged over the last 10 s.
    pub heart_rate: Reading<Rate>,
    /// Heart rate variability.
    pub variability: Reading<Variability>,
    /// Pulse rate from the PPG: about 6 to 300 bpm over up to 19 s at rest, or 29 to 240 bpm in motion.
    pub pulse_rate: Reading<Rate>,
    /// Oxygen saturation from the PPG, 50 to 100 %, over the last 8 s.
    pub spo2: Reading<Saturation>,
    /// Perfusion index from the PPG.
    pub perfusion: Reading<PerfusionIndex>,
    /// Respiratory rate per minute, from chest impedance if available, otherwise from the PPG.
    pub respiration: Reading<Rate>,
    /// Motion state from the accelerometer.
    pub motion: Motion,
    /// ECG signal quality, if available.
    pub ecg_quality: Option<Quality>,
    /// PPG signal quality, if available.
    pub ppg_quality: Option<Quality>,
    /// The most serious finding of rhythm analysis, or why the ECG cannot be analysed.
    pub rhythm: Result<Rhythm, Reason>,
}

/// A sensor's stream of samples.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stream {
    /// The ECG.
    Ecg,
    /// Red and infrared light.
    Ppg,
    /// The accelerometer.
    Acceleration,
    /// The chest's impedance.
    Impedance,
}

/// Streaming signal processing for all of one patient's sensors.
#[derive(Clone, Debug)]
#[repr(C)] // Small fields come first to reduce code size.
pub struct Monitor {
    silences: StallDetector,
    ecg: Ecg,
    optics: Optics,
    analysis: Analysis,
    accelerometer: Accelerometer,
    pulse: Pulse,
    oximeter: Oximeter,
    pulse_respiration: PulseRespiration,
    impedance: ImpedanceRespiration,
}

impl Monitor {
    /// Creates a monitor that has received no samples yet.
    ///
    /// # Errors
    /// [`UnsupportedRate`] outside the ranges of [`SampleRates`].
    // Inlined to build the monitor in place, because a board's stack cannot hold a second copy.
    #[inline(always)]
    pub fn new(rates: SampleRates, calibration: Calibration) -> Result<Self, UnsupportedRate> {
        Ok(Self {
            ecg: Ecg::new(rates.ecg_hz)?,
            analysis: Analysis::new(),
            optics: Optics::new(rates.ppg_hz)?,
            pulse: Pulse::new(),
            oximeter: Oximeter::new(calibration),
            pulse_respiration: PulseRespiration::new(),
            accelerometer: Accelerometer::new(rates.acceleration_hz)?,
            impedance: ImpedanceRespiration::new(rates.impedance_hz)?,
            silences: StallDetector::new(rates),
        })
    }

    /// Sets the electrode state reported by the ECG front end.
    pub const fn set_electrodes(&mut self, electrodes: Electrodes) {
        self.ecg.set_electrodes(electrodes);
    }

    /// Processes one ECG sample in microvolts, clamped to +-1 V. Returns a beat if this sample confirms one.
    #[inline(never)] // Not inlining saves flash.
    pub fn push_ecg(&mut self, microvolt: i32) -> Option<Beat> {
        if self.silences.end(Stream::Ecg) {
            self.ecg.relearn();
        }
        let beat = self.ecg.push(microvolt);
        if let Some(tick) = self.ecg.tick()
            && self.analysis.push_ecg(tick, &self.ecg)
        {
            if self.silences.is_silent(Stream::Ppg) {
                self.analysis.reset_ppg(Reason::NoSignal);
            }
            self.analysis.step(&self.ecg);
        }
        beat
    }

    /// Processes one PPG sample, in 18-bit ADC counts. Out-of-range values are clamped.
    pub fn push_ppg(&mut self, red: i32, infrared: i32) {
        if self.silences.end(Stream::Ppg) {
            self.optics.restart();
            self.reset_ppg(Reason::NoSignal);
        }
        match self.optics.push(red, infrared) {
            None => {}
            Some(Err(reason)) => self.reset_ppg(reason),
            Some(Ok(light)) => {
                let accelerometer =
                    self.require_signal(Stream::Acceleration).is_ok().then_some(&self.accelerometer);
                self.pulse.push(light, accelerometer);

                self.ecg.compare_with_pulse(|| {
                    self.pulse.rate().is_ok_and(|pulse| {
                        pulse.method == Method::PulsePeriod && pulse.value.tenths() >= SLOW_PULSE
                    })
                });
                let is_moving = accelerometer.is_some_and(Accelerometer::is_vigorous);
                self.analysis.push_light(light.infrared, &self.pulse, is_moving);
                self.oximeter.push(light, is_moving);
                if accelerometer.is_some_and(Accelerometer::came_to_rest) {
                    // After movement, restarting the respiration window is faster than waiting for the artefacts to
                    // leave it.
                    self.pulse_respiration.invalidate(Reason::Motion);
                }
                self.pulse_respiration.push(light);
            }
        }
    }

    /// Processes one accelerometer sample (x, y and z in mg). Out-of-range values are clamped.
    pub fn push_acceleration(&mut self, milli_g: [i32; 3]) {
        if self.silences.end(Stream::Acceleration) {
            self.accelerometer.restart();
        }
        self.accelerometer.push(milli_g);
    }

    /// Processes one chest impedance sample, in any unit.
    pub fn push_impedance(&mut self, impedance: i32) {
        if self.silences.end(Stream::Impedance) {
            self.impedance.restart();
        }
        self.impedance.push(impedance);
    }

    /// Marks a gap in `stream`. It reports no signal until the next sample, which restarts its analysis.
    pub const fn interrupt(&mut self, stream: Stream) {
        self.silences.begin(stream);
    }

    /// Returns the current readings.
    #[must_use]
    #[inline(never)] // Not inlining saves flash.
    pub fn readings(&self) -> Readings {
        let ecg = self.require_signal(Stream::Ecg);
        let light = self.require_signal(Stream::Ppg);
        let rhythm = ecg.and_then(|()| self.analysis.rhythm(&self.ecg));
        let is_arrest = rhythm.is_ok_and(|rhythm| rhythm >= Rhythm::Asystole);
        let heart_rate = self.analysis.heart_rate(rhythm, ecg.and_then(|()| self.ecg.heart_rate()));
        // Suppress PPG readings during a cardiac arrest, because averages from before it would look like signs of
        // life.
        let circulation = if is_arrest { Err(Reason::LowPerfusion) } else { Ok(()) };
        let impedance =
            self.require_signal(Stream::Impedance).and_then(|()| self.impedance.rate()).and_then(|breaths| {
                let from_heart = heart_rate.is_ok_and(|heart| is_near(breaths.value, heart.value));
                if from_heart { Err(Reason::LowQuality) } else { Ok(breaths) }
            });
        Readings {
            heart_rate,
            variability: ecg.and_then(|()| self.ecg.variability()),
            pulse_rate: light.and_then(|()| self.pulse.rate()).and_then(|pulse| {
                let in_pause = heart_rate == Err(Reason::NoBeat) && pulse.value.tenths() < SLOW_PULSE;
                if in_pause { Err(Reason::LowPerfusion) } else { circulation.and(Ok(pulse)) }
            }),
            spo2: light.and_then(|()| self.oximeter.saturation()).and_then(|spo2| circulation.and(Ok(spo2))),
            perfusion: light.and_then(|()| self.oximeter.perfusion()),
            respiration: match impedance {
                Err(Reason::NoSignal) => light
                    .and_then(|()| self.pulse_respiration.rate())
                    .and_then(|rate| circulation.and(Ok(rate))),
                reading => reading,
            },
            motion: match self.require_signal(Stream::Acceleration) {
                Ok(()) => self.accelerometer.motion(),
                Err(_) => Motion::Unknown,
            },
            ecg_quality: ecg.ok().and_then(|()| self.ecg.signal_quality()),
            ppg_quality: light.ok().and_then(|()| self.pulse.signal_quality()),
            rhythm,
        }
    }

    fn reset_ppg(&mut self, reason: Reason) {
        self.analysis.reset_ppg(reason);
        self.pulse.invalidate(reason);
        self.oximeter.invalidate(reason);
        self.pulse_respiration.invalidate(reason);
    }

    const fn require_signal(&self, stream: Stream) -> Result<(), Reason> {
        if self.silences.is_silent(stream) { Err(Reason::NoSignal) } else { Ok(()) }
    }
}

/// Whether the respiratory rate matches the heart rate, which indicates cardiogenic oscillation rather than breathing.
const fn is_near(breaths: Rate, heart: Rate) -> bool {
    breaths.tenths().abs_diff(heart.tenths()) <= heart.tenths() / CARDIOGENIC_TOLERANCE_DIVISOR
}

/// Detects stalled sensor streams by counting the samples that arrive on the others.
#[derive(Clone, Debug)]
struct StallDetector {
    rates_hz: [u16; 4],
    /// `since[stream][other]`: samples of `other` since the last one of `stream`.
    since: [[u16; 4]; 4],
}

#[expect(clippy::indexing_slicing, reason = "a stream is 0..=3")]
impl StallDetector {
    const fn new(rates: SampleRates) -> Self {
        let SampleRates { ecg_hz, ppg_hz, acceleration_hz, impedance_hz } = rates;
        // All streams start as stalled.
        Self { rates_hz: [ecg_hz, ppg_hz, acceleration_hz, impedance_hz], since: [[u16::MAX; 4]; 4] }
    }

    /// Records a sample of `stream` and returns whether the stream had stalled.
    const fn end(&mut self, stream: Stream) -> bool {
        let silent = self.is_silent(stream);
        let this = stream as usize;
        let mut other = 0;
        while other < 4 {
            self.since[other][this] = self.since[other][this].saturating_add(1);
            other += 1;
        }
        self.since[this] = [0; 4];
        silent
    }

    /// Marks `stream` as stalled.
    const fn begin(&mut self, stream: Stream) {
        self.since[stream as usize] = [u16::MAX; 4];
    }

    const fn is_silent(&self, stream: Stream) -> bool {
        let mut other = 0;
        while other < 4 {
            if self.since[stream as usize][other] > SILENT_SECONDS * self.rates_hz[other] {
                return true;
            }
            other += 1;
        }
        false
    }
}

#[cfg(test)]
mod tests;
