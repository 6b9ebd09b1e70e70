//! Synthetic heart rhythms and pulse waves. They are textbook shapes for exercising alarms, not a model of a heart. Only basic
//! arithmetic is used, so a seed gives the same samples on every platform.

use wearable_core::dsp::ecg::Ecg;

use super::{
    fault::Fault,
    file::{Kind, Recording},
    physiology::Random,
};
use crate::act::Rhythm;

/// One deflection of a waveform: its start in seconds after the QRS complex, its width in seconds, and its height.
#[derive(Clone, Copy, Debug)]
struct Wave(f64, f64, f64);

/// ECG waves, in microvolts.
const P: [Wave; 1] = [Wave(-0.2, 0.12, 120.0)];
const NARROW: [Wave; 4] = [
    Wave(-0.045, 0.03, -90.0),
    Wave(-0.03, 0.06, 1_100.0),
    Wave(0.015, 0.04, -220.0),
    Wave(0.12, 0.22, 250.0),
];
const WIDE: [Wave; 2] = [Wave(-0.11, 0.22, -1_500.0), Wave(0.05, 0.23, 700.0)];
/// A finger pulse's shape, in the units of the bundled pulse wave.
const PULSE: [Wave; 2] = [Wave(0.18, 0.34, 300.0), Wave(0.25, 0.62, 140.0)];
/// Sample rate of synthetic pulse waves, equal to the bundled recording's.
const PULSE_HZ: u16 = 100;
/// Maximum time in seconds between a beat and any part of its waveform.
const REACH: f64 = 1.0;
const VT_PER_MINUTE: f64 = 170.0;

/// A heart in a synthetic rhythm.
#[derive(Clone, Debug)]
pub(super) struct Heart {
    rhythm: Rhythm,
    random: Random,
    /// Times of recent and upcoming beats, in seconds from the start of the next simulated second.
    beats: Vec<f64>,
    /// The current half cycle of fibrillation.
    swing: Wave,
}

impl Heart {
    pub(super) fn new(rhythm: Rhythm, seed: u64) -> Self {
        Self { rhythm, random: Random::new(seed), beats: vec![0.3], swing: Wave(0.0, 0.0, 1.0) }
    }

    /// Whether this rhythm produces a pulse.
    pub(super) const fn pumps(&self) -> bool {
        !matches!(self.rhythm, Rhythm::VentricularFibrillation | Rhythm::PWavesOnly)
    }

    /// Fills the buffers with the next second of synthetic ECG and pulse wave.
    pub(super) fn second(&mut self, ecg: &mut [i32], pulse: &mut [i32]) {
        while let Some(last) = self.beats.last().copied().filter(|last| *last < 1.0 + REACH) {
            let interval = self.interval();
            self.beats.push(last + interval);
        }
        fill(ecg, |time| self.microvolts(time) + self.uniform(-4.0, 4.0));
        fill(pulse, |time| sum(&PULSE, &self.beats, time));
        self.beats.iter_mut().chain([&mut self.swing.0]).for_each(|time| *time -= 1.0);
        self.beats.retain(|beat| *beat > -REACH);
    }

    fn interval(&mut self) -> f64 {
        match self.rhythm {
            Rhythm::Sinus(per_minute) => 60.0 / f64::from(per_minute.max(1)),
            Rhythm::AtrialFibrillation => self.uniform(0.45, 0.95),
            Rhythm::VentricularTachycardia => 60.0 / VT_PER_MINUTE,
            Rhythm::PWavesOnly | Rhythm::VentricularFibrillation => 0.8,
        }
    }

    fn microvolts(&mut self, time: f64) -> f64 {
        let waves = |waves: &[Wave]| sum(waves, &self.beats, time);
        match self.rhythm {
            Rhythm::Sinus(_) => waves(&P) + waves(&NARROW),
            Rhythm::PWavesOnly => waves(&P),
            Rhythm::VentricularTachycardia => waves(&WIDE),
            Rhythm::AtrialFibrillation => waves(&NARROW) + self.fibrillation(time, 7.0, 35.0),
            Rhythm::VentricularFibrillation => self.fibrillation(time, 5.0, 450.0),
        }
    }

    /// Returns the fibrillation wave's value at `time`. Each half cycle varies randomly around the frequency `hz` and
    /// the amplitude `height`.
    fn fibrillation(&mut self, time: f64, hz: f64, height: f64) -> f64 {
        let Wave(start, width, last) = self.swing;
        if time >= start + width {
            let height = height.copysign(-last) * self.uniform(0.5, 1.5);
            self.swing = Wave(start + width, self.uniform(0.38, 0.62) / hz, height);
        }
        self.swing.2 * self.swing.arch(time)
    }

    fn uniform(&mut self, from: f64, to: f64) -> f64 {
        from + (to - from) * f64::from(self.random.up_to(1_000)) / 1_000.0
    }
}

impl Wave {
    /// Returns a parabola that rises from 0 to 1 and falls back over the wave's width.
    fn arch(&self, time: f64) -> f64 {
        let phase = (time - self.0) / self.1;
        (4.0 * phase * (1.0 - phase)).max(0.0)
    }
}

fn sum(waves: &[Wave], beats: &[f64], time: f64) -> f64 {
    let mut sum = 0.0;
    for beat in beats {
        for wave in waves {
            let arch = wave.arch(time - beat);
            sum += wave.2 * arch * arch;
        }
    }
    sum
}

#[expect(
    clippy::cast_possible_truncation,
    reason = "synthetic signal values are a few thousand at most, so they fit in an i32"
)]
fn fill(second: &mut [i32], mut value: impl FnMut(f64) -> f64) {
    let rate = second.len() as f64;
    (0_u32..).zip(second).for_each(|(at, sample)| *sample = value(f64::from(at) / rate) as i32);
}

impl Recording {
    /// Returns a synthetic pulse wave as long as this recording, with one pulse at each time in `beats` (seconds,
    /// ascending).
    ///
    /// # Errors
    /// None in practice: every recording is long enough.
    pub fn synthetic_pulse(&self, beats: &[f64]) -> Result<Self, Fault> {
        let mut values = Vec::new();
        for second in (0..self.seconds()).map(f64::from) {
            let [from, to] =
                [second - REACH, second + 1.0].map(|end| beats.partition_point(|beat| *beat < end));
            let near = beats.get(from..to).unwrap_or_default();
            values.extend(
                (0..PULSE_HZ).map(|at| sum(&PULSE, near, second + f64::from(at) / f64::from(PULSE_HZ))),
            );
        }
        Self::of("synthetic pulse".into(), Kind::Ppg, PULSE_HZ.into(), values)
    }

    /// Returns a synthetic pulse wave with a pulse for each clearly detected beat of this ECG, so that it goes flat
    /// during cardiac arrest.
    pub(super) fn following_pulse(&self) -> Option<Self> {
        /// Shortest beat interval that produces a pulse, in seconds. Ventricular flutter is faster and pumps no blood.
        const SHORTEST_INTERVAL: f64 = 0.33;
        let mut detector = Ecg::new(self.rate_hz()).ok()?;
        let mut last = f64::NEG_INFINITY;
        let beats = (0_u32..).zip(self.values()).filter_map(|(at, microvolts)| {
            let beat = detector.push(microvolts)?;
            let time = f64::from(at.saturating_sub(beat.samples_ago)) / f64::from(self.rate_hz());
            (time - std::mem::replace(&mut last, time) >= SHORTEST_INTERVAL && beat.trusted).then_some(time)
        });
        self.synthetic_pulse(&beats.collect::<Vec<_>>()).ok()
    }
}
