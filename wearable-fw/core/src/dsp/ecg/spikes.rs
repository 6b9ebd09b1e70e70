//! Removes pacing spikes, which would count as beats and hide an arrest.
//!
//! A spike leaves the trace and returns to it within 20 ms. The tip of an R wave does too, but lies between steep flanks.
#![expect(clippy::indexing_slicing, reason = "positions are reduced modulo the length")]

/// Holds 20 ms at 500 Hz and a sample on each side. A power of two saves divisions.
const LENGTH: usize = 16;
/// The smallest pacing spike removed, in microvolts. The low-pass filter makes smaller ones harmless.
const SMALLEST: u32 = 200;
/// Time constant of the noise level, in samples.
const NOISE_SAMPLES: u32 = 128;

#[derive(Clone, Debug)]
pub(super) struct Spikes {
    samples: Option<[i32; LENGTH]>,
    newest: usize,
    /// Noise level: the running mean slope on either side of the window, scaled by [`NOISE_SAMPLES`]. It is averaged
    /// because noise can be flat by chance.
    noise: u32,
    /// For this many more samples, the window holds a step that is steep enough for a spike.
    steep_for: u32,
    /// Remaining samples of the 20 ms after a spike, in which the pacemaker recharges.
    tail: u32,
    /// Samples in 20 ms.
    pub(super) delay: u32,
}

impl Spikes {
    pub(super) fn new(rate_hz: u16) -> Self {
        Self {
            samples: None,
            newest: 0,
            noise: 0,
            steep_for: 0,
            tail: 0,
            delay: (u32::from(rate_hz) + 25) / 50,
        }
    }

    /// Takes a sample within +-1 V, and returns the one from [`Self::delay`] samples ago.
    pub(super) fn push(&mut self, microvolt: i32) -> i32 {
        let samples = match &mut self.samples {
            Some(samples) => samples,
            empty => empty.insert([microvolt; LENGTH]),
        };
        self.newest = (self.newest + LENGTH - 1) % LENGTH;
        let at = |age: u32| (self.newest + age as usize) % LENGTH;
        samples[at(0)] = microvolt;
        let (before, after) = (samples[at(self.delay + 1)], samples[at(1)]);
        let flanks = before.abs_diff(samples[at(self.delay + 2)]) + after.abs_diff(microvolt);
        let noise = self.noise / NOISE_SAMPLES;
        self.noise = self.noise - noise + flanks;
        if after.abs_diff(microvolt) * (self.delay - 1) > SMALLEST {
            self.steep_for = self.delay + 1;
        }
        let Some(left) = self.steep_for.checked_sub(1) else { return samples[at(self.delay)] };
        self.steep_for = left;
        // A recharge tail decays, whereas a QRS complex would grow.
        if self.tail > 0 && after.abs_diff(before) < samples[at(2)].abs_diff(before) {
            self.tail -= 1;
            samples[at(2)] = before;
            return before;
        }
        self.tail = 0;
        let limit = SMALLEST + noise + 2 * before.abs_diff(after) + self.delay * flanks;
        let between = 2..self.delay + 1;
        if between.clone().any(|age| samples[at(age)].abs_diff(before) > limit) {
            between.for_each(|age| samples[at(age)] = before);
            (self.steep_for, self.tail) = (self.delay, self.delay - 1);
        }
        samples[at(self.delay)]
    }
}
