//! Removes pacemaker spikes from the ECG, because they would count as beats and hide a cardiac arrest.
//!
//! A spike is a deflection that returns to its starting level within 20 ms. The tip of an R wave does that too, but has
//! steep slopes on both sides.
#![expect(clippy::indexing_slicing, reason = "indices wrap at the buffer length, so they are in bounds")]

/// The filter's delay, which is the longest spike.
pub(super) const DELAY_MS: u32 = 20;
/// The buffer length: 20 ms at 500 Hz plus a sample on each side, rounded up to a power of two to avoid divisions.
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
    /// Samples until the last step steep enough to be a pacing spike leaves the window.
    steep_for: u32,
    /// Remaining samples of the 20 ms after a spike, in which the pacemaker recharges.
    tail: u32,
    /// [`DELAY_MS`] in samples.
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
            delay: (u32::from(rate_hz) + 500 / DELAY_MS) / (1000 / DELAY_MS),
        }
    }

    /// Processes an ECG sample within +-1 V, and returns the sample from [`Self::delay`] samples ago with any pacing
    /// spike removed.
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
        // Distinguish the pacemaker's recharge artefact, which decays after a spike, from a QRS complex, which grows.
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
