//! The last 2.5 s of the ECG, filtered to about 1.5..18 Hz. Unlike the QRS band, this keeps wide complexes.
#![expect(clippy::indexing_slicing, reason = "indices wrap at the buffer length, so they are in bounds")]

/// The buffer length in ticks: the beat detector's delay plus half a complex, rounded up to a power of two to avoid
/// divisions.
const LENGTH: usize = 256;
/// Time constant of each high-pass stage, in ticks.
const BASELINE_TICKS: i32 = 16;
/// Amplitude limit in microvolts. It exceeds any ECG, and a sum of 32 squares still fits in 31 bits.
const LIMIT: i32 = 8_000;

#[derive(Clone, Debug)]
pub(super) struct Trace {
    /// The two high-pass stages, scaled by [`BASELINE_TICKS`].
    baselines: Option<[i32; 2]>,
    values: [i16; LENGTH],
    newest: usize,
}

impl Trace {
    pub(super) const fn new() -> Self {
        Self { baselines: None, values: [0; LENGTH], newest: 0 }
    }

    /// Adds one low-pass filtered ECG sample within +-1 V.
    pub(super) fn push(&mut self, mut microvolt: i32) {
        for baseline in self.baselines.get_or_insert([microvolt * BASELINE_TICKS, 0]) {
            *baseline += microvolt - *baseline / BASELINE_TICKS;
            microvolt -= *baseline / BASELINE_TICKS;
        }
        self.newest = (self.newest + LENGTH - 1) % LENGTH;
        self.values[self.newest] = i16::try_from(microvolt.clamp(-LIMIT, LIMIT)).unwrap_or(0);
    }

    pub(super) const fn holds(age: u32) -> bool {
        (age as usize) < LENGTH
    }

    /// The value `age` ticks ago, in microvolts.
    pub(super) fn at(&self, age: u32) -> i32 {
        self.values[(self.newest + age as usize) % LENGTH].into()
    }

    /// Returns the absolute slope `age` ticks ago, in microvolts per tick.
    pub(super) fn slope(&self, age: u32) -> u32 {
        self.at(age).abs_diff(self.at(age + 1))
    }
}
