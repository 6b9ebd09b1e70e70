//! Pulse rate from the PPG.
//!
//! At rest or without an accelerometer, `period` analyses the infrared signal. In motion, `tracker` receives the red,
//! infrared and accelerometer spectra once a second.

use super::motion::{Accelerometer, Motion};
use super::optics::{Light, PulseBand, RATE_HZ};
use super::period::{REST_WINDOW, RestingPulse, rhythm};
use super::spectrum::{DecimatedBuffer, LENGTH, spectra};
use super::tracker::{Estimate, Tracker};
use super::{Measurement, Method, Quality, Rate, Reading, Reason};

const SETTLING: u8 = 50; // 2 s, four time constants of the high-pass
/// Right shift from Q20 to the 16 bits of a [`DecimatedBuffer`], leaving room for a perfusion index of 20 %.
const SPAN_SHIFT: u32 = 2;
/// Signal energy over 8 s at the perfusion index limits of 0.3 % and 20 % (peak-to-peak AC/DC, taken as 2 sqrt(2) rms).
const FAINT: i64 = energy_at_perfusion(3);
const TOO_STRONG: i64 = energy_at_perfusion(200);
/// Delay of the pulse rate in motion: half the spectral window plus the tracker's lag, measured on a known ramp.
const TRACKER_DELAY_MS: u32 = 6500;

const fn energy_at_perfusion(per_mille: i64) -> i64 {
    per_mille * per_mille * (LENGTH as i64 / 4) * ((1 << (39 - 2 * SPAN_SHIFT)) / 1_000_000)
}

#[derive(Clone, Debug)]
struct Window {
    settling: u8,
    bands: [PulseBand; 2],
    red: DecimatedBuffer<LENGTH>,
    infrared: DecimatedBuffer<REST_WINDOW>,
    /// PPG samples since the pulse estimate was last updated.
    samples: u32,
    motion: Motion,
    rhythm: Option<RestingPulse>,
    tracker: Tracker,
}

impl Window {
    const fn new(light: Light) -> Self {
        Self {
            settling: SETTLING,
            bands: [PulseBand::new(light.red), PulseBand::new(light.infrared)],
            red: DecimatedBuffer::new(),
            infrared: DecimatedBuffer::new(),
            samples: 0,
            motion: Motion::Unknown,
            rhythm: None,
            tracker: Tracker::new(),
        }
    }

    fn push(&mut self, light: Light, accelerometer: Option<&Accelerometer>) {
        let [red, infrared] = &mut self.bands;
        let (red, infrared) = (red.push(light.red), infrared.push(light.infrared));
        if self.settling > 0 {
            self.settling -= 1;
            return;
        }
        self.red.push(red >> SPAN_SHIFT);
        self.infrared.push(infrared >> SPAN_SHIFT);
        self.samples += 1;
        if self.samples == RATE_HZ {
            self.samples = 0;
            self.step(accelerometer);
        }
    }

    /// Updates the pulse estimates once a second. The tracker is reset if there is no accelerometer data.
    fn step(&mut self, accelerometer: Option<&Accelerometer>) {
        if self.red.len() < LENGTH {
            return;
        }
        self.motion = accelerometer.map_or(Motion::Unknown, Accelerometer::motion);
        match accelerometer.and_then(Accelerometer::spectrum) {
            Some(movement) => self.tracker.step(&spectra(&self.red, &self.infrared), &movement),
            None => self.tracker = Tracker::new(),
        }
        self.rhythm = if self.motion == Motion::Moving {
            None
        } else {
            rhythm(&self.infrared, self.motion == Motion::Still)
        };
    }

    fn at_rest(&self) -> Reading<Rate> {
        let RestingPulse { tenths, percent } = self.rhythm.ok_or(Reason::LowQuality)?;
        let value = Rate::clamped(tenths, 30..=3000);
        // The delay is half the window, at 80 ms per sample.
        let delay = u32::try_from(self.infrared.len()).unwrap_or(0) * 40;
        Ok(self.measurement(value, percent, Method::PulsePeriod, delay))
    }

    fn in_motion(&self) -> Reading<Rate> {
        let Estimate { tenths, percent } = self.tracker.estimate().ok_or(Reason::Motion)?;
        let value = Rate::clamped(tenths, 290..=2400);
        Ok(self.measurement(value, percent, Method::PulseSpectrum, TRACKER_DELAY_MS))
    }

    fn measurement(&self, value: Rate, percent: i32, method: Method, delay: u32) -> Measurement<Rate> {
        let delay_ms = delay + self.samples * 1000 / RATE_HZ;
        Measurement { value, quality: Quality::clamped(percent.into()), method, calibration: 0, delay_ms }
    }
}

/// Streaming pulse rate.
#[derive(Clone, Debug)]
pub struct Pulse {
    window: Result<Window, Reason>,
}

impl Pulse {
    pub(super) const fn new() -> Self {
        Self { window: Err(Reason::NoSignal) }
    }

    /// Processes one PPG sample. Pass `accelerometer` only if it is delivering data.
    pub(super) fn push(&mut self, light: Light, accelerometer: Option<&Accelerometer>) {
        match &mut self.window {
            Ok(window) => window.push(light, accelerometer),
            Err(_) => self.window = Ok(Window::new(light)),
        }
    }

    /// Resets the pulse analysis because the PPG signal is unusable for `reason`.
    pub(super) const fn invalidate(&mut self, reason: Reason) {
        self.window = Err(reason);
    }

    /// Returns the PPG signal quality, or `None` if there is no pulse rate.
    pub(super) fn signal_quality(&self) -> Option<Quality> {
        self.rate().ok().map(|rate| rate.quality)
    }

    /// Pulse rate, about 6..=300 bpm at rest, 29..=240 bpm in motion, a new one each second. First value 10 s after the finger
    /// is on.
    pub(super) fn rate(&self) -> Reading<Rate> {
        let window = self.window.as_ref().map_err(|reason| *reason)?;
        if window.red.len() < LENGTH {
            return Err(Reason::Settling);
        }
        let energy: i64 = window.infrared.newest(LENGTH).map(|value| i64::from(value).pow(2)).sum();
        // Extreme rates need a lower energy threshold: slow beats have long pauses, and the band-pass attenuates fast
        // ones.
        let is_extreme = window.rhythm.is_some_and(|rhythm| !(290..=2000).contains(&rhythm.tenths));
        match window.motion {
            _ if energy < if is_extreme { FAINT / 8 } else { FAINT } => Err(Reason::LowPerfusion),
            Motion::Moving => window.in_motion(),
            _ if energy > TOO_STRONG => Err(Reason::LowQuality),
            _ => window.at_rest(),
        }
    }
}

#[cfg(test)]
mod tests;
