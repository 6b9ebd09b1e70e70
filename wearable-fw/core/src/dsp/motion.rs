//! Derives the wearer's motion state from the accelerometer, and the movement spectrum that `tracker` uses to reject
//! motion artefacts in the PPG.
//!
//! Pipeline: area resampling to 25 Hz, the 0.5 to 5 Hz pulse band (which removes gravity and posture), then the energy
//! per second.

use super::UnsupportedRate;
use super::filter::{Resampler, Ring};
use super::optics::{PulseBand, RATE_HZ};
use super::spectrum::{DecimatedBuffer, LENGTH, Spectrum, spectra};

/// Acceleration (mg rms over one second) above which the wearer is moving. Sedentary wrists stay below 45 mg
/// (Hildebrand et al. 2014, "Age group comparability of raw accelerometer output", Med Sci Sports Exerc 46:1816).
const MOVING_MILLI_G: i64 = 45;
/// Acceleration (mg rms over one second) above which oximetry is unreliable: a wrist in moderate activity (101 mg in
/// Hildebrand et al. 2014). A hand held still against a sensor produces 25 to 100 mg.
const VIGOROUS_MILLI_G: i64 = 100;
/// Input limit in mg, far above any body movement.
const LIMIT_MILLI_G: i32 = 1 << 15;
/// Seconds of history behind [`Motion`], equal to the analysis windows that movement corrupts.
const SECONDS: usize = 8;

/// The wearer's motion state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Motion {
    /// There is no accelerometer, or not enough data yet.
    #[default]
    Unknown,
    /// At rest for 8 s.
    Still,
    /// The wearer moved in the last 8 s, so methods that assume rest are unreliable.
    Moving,
}

#[derive(Clone, Debug)]
struct Axis {
    band: PulseBand,
    span: DecimatedBuffer<LENGTH>,
}

/// Streaming motion state.
#[derive(Clone, Debug)]
pub struct Accelerometer {
    resamplers: [Resampler; 2],
    axes: Option<[Axis; 3]>,
    energy: i64,
    samples: u32,
    /// Mean square acceleration for each recent second, in mg^2.
    seconds: Ring<SECONDS>,
}

impl Accelerometer {
    /// Creates a motion detector for a sample rate of 25 to 200 Hz.
    ///
    /// # Errors
    /// [`UnsupportedRate`] outside that range.
    pub fn new(rate_hz: u16) -> Result<Self, UnsupportedRate> {
        if !(25..=200).contains(&rate_hz) {
            return Err(UnsupportedRate { signal: "accelerometer", hz: rate_hz, low: 25, high: 200 });
        }
        let resampler = Resampler::new(rate_hz.into(), RATE_HZ);
        Ok(Self {
            resamplers: [resampler.clone(), resampler],
            axes: None,
            energy: 0,
            samples: 0,
            seconds: Ring::new(),
        })
    }

    /// Processes one sample (x, y and z in mg), clamped to +-32.8 g.
    pub(super) fn push(&mut self, milli_g: [i32; 3]) {
        let [x, y, z] =
            milli_g.map(|axis| axis.clamp(-LIMIT_MILLI_G, LIMIT_MILLI_G).abs_diff(-LIMIT_MILLI_G));
        let [first, second] = &mut self.resamplers;
        let (Some([x, y]), Some([z, _])) = (first.push([x, y]), second.push([z, z])) else { return };
        let values = [x, y, z].map(|value| i32::try_from(value >> Resampler::FRACTION).unwrap_or(0));
        let axes = self.axes.get_or_insert_with(|| {
            values.map(|value| Axis { band: PulseBand::new(value), span: DecimatedBuffer::new() })
        });
        for (axis, value) in axes.iter_mut().zip(values) {
            let movement = axis.band.push(value);
            axis.span.push(movement);
            self.energy += i64::from(movement).pow(2);
        }
        self.samples += 1;
        if self.samples == RATE_HZ {
            self.seconds.push(i32::try_from(self.energy / i64::from(RATE_HZ)).unwrap_or(i32::MAX));
            (self.energy, self.samples) = (0, 0);
        }
    }

    /// Resets all state after a gap in the samples.
    pub(super) fn restart(&mut self) {
        self.resamplers.iter_mut().for_each(Resampler::restart);
        (self.axes, self.seconds) = (None, Ring::new());
        (self.energy, self.samples) = (0, 0);
    }

    pub(super) fn motion(&self) -> Motion {
        let moved = |second: i32| i64::from(second) > MOVING_MILLI_G * MOVING_MILLI_G;
        match self.seconds.iter().map(moved).reduce(|before, now| before || now) {
            Some(true) => Motion::Moving,
            Some(false) if self.seconds.is_full() => Motion::Still,
            _ => Motion::Unknown,
        }
    }

    /// Whether the last second contained vigorous movement.
    pub(super) fn is_vigorous(&self) -> bool {
        self.seconds
            .iter()
            .next_back()
            .is_some_and(|second| i64::from(second) > VIGOROUS_MILLI_G * VIGOROUS_MILLI_G)
    }

    /// Whether sustained vigorous movement ended in the last second.
    pub(super) fn came_to_rest(&self) -> bool {
        let is_much = |second: i32| i64::from(second) > VIGOROUS_MILLI_G * VIGOROUS_MILLI_G;
        self.seconds.is_full() && !self.is_vigorous() && self.seconds.iter().take(SECONDS - 1).all(is_much)
    }

    /// Returns the summed power spectrum of the three axes, or `None` until the window is full.
    pub(super) fn spectrum(&self) -> Option<Spectrum> {
        let [x, y, z] =
            self.axes.as_ref().filter(|axes| axes.iter().all(|axis| axis.span.len() == LENGTH))?;
        let [x, y, z] = [&x.span, &y.span, &z.span];
        let ([mut sum, of_y], [of_z, _]) = (spectra(x, y), spectra(z, z));
        for (sum, (y, z)) in sum.iter_mut().zip(of_y.into_iter().zip(of_z)) {
            *sum = sum.saturating_add(y).saturating_add(z);
        }
        Some(sum)
    }
}

#[cfg(test)]
mod tests {
    use super::super::synthetic;
    use super::*;

    #[test]
    fn stillness_takes_eight_seconds_and_movement_one() {
        let mut accelerometer = Accelerometer::new(100).unwrap();
        let mut states = [Motion::Unknown; 40];
        let mut walk = synthetic::walk(100, 20..25);
        for state in &mut states {
            walk.by_ref().take(100).for_each(|milli_g| accelerometer.push(milli_g));
            *state = accelerometer.motion();
        }
        let count = |state| states.iter().filter(|other| **other == state).count();
        assert_eq!([count(Motion::Unknown), count(Motion::Moving)], [7, 13]);
        assert!(states[20] == Motion::Moving && states[33] == Motion::Still, "{states:?}");
    }

    #[test]
    fn posture_is_not_motion_and_extreme_input_is_safe() {
        let mut accelerometer = Accelerometer::new(25).unwrap();
        (0..25 * 60).for_each(|sample| accelerometer.push([sample, 1000 - sample / 2, 0]));
        assert_eq!(accelerometer.motion(), Motion::Still);
        (0..25 * 20).for_each(|sample| accelerometer.push([i32::MIN, i32::MAX, sample]));
        (0..25 * 20).for_each(|sample| {
            accelerometer.push([i32::MAX; 3].map(|rail| if sample % 8 < 4 { rail } else { !rail }));
        });
        assert!(accelerometer.motion() == Motion::Moving && accelerometer.spectrum().is_some());
    }
}
