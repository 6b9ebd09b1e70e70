//! Fixed-point building blocks shared by ECG and PPG processing: ring buffer, moving average, quantile, biquad,
//! resampler, square root and logarithm.
//!
//! To prevent overflow, callers must respect the input bounds stated on each item.
#![expect(
    clippy::indexing_slicing,
    reason = "ring buffer indices are internal and wrap at the buffer length, so they are in bounds"
)]

/// The last `N` (at most 255) values, oldest first in [`Ring::iter`].
#[derive(Clone, Debug)]
pub(super) struct Ring<const N: usize> {
    values: [i32; N],
    next: u8,
    len: u8,
}

impl<const N: usize> Ring<N> {
    pub(super) const fn new() -> Self {
        Self { values: [0; N], next: 0, len: 0 }
    }

    pub(super) const fn push(&mut self, value: i32) {
        self.values[self.next as usize] = value;
        self.next = if self.next as usize + 1 == N { 0 } else { self.next + 1 };
        if !self.is_full() {
            self.len += 1;
        }
    }

    pub(super) const fn is_full(&self) -> bool {
        self.len as usize == N
    }

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = i32> + Clone {
        let end = usize::from(self.next) + N;
        (end - usize::from(self.len)..end).map(|at| self.values[at % N])
    }
}

/// Mean of the last `N` values; the first value fills the window, so a constant has no transient.
///
/// The sum of `N + 1` inputs must fit in 31 bits.
#[derive(Clone, Debug)]
pub(super) struct Boxcar<const N: usize> {
    values: [i32; N],
    next: usize,
    sum: i32,
    primed: bool,
}

impl<const N: usize> Boxcar<N> {
    pub(super) const fn new() -> Self {
        Self { values: [0; N], next: 0, sum: 0, primed: false }
    }

    /// Adds a value and returns the moving average.
    #[expect(clippy::cast_possible_truncation, clippy::cast_possible_wrap, reason = "N is a small constant")]
    pub(super) const fn push(&mut self, value: i32) -> i32 {
        if !self.primed {
            (self.primed, self.values, self.sum) = (true, [value; N], value * N as i32);
        }
        self.sum += value - core::mem::replace(&mut self.values[self.next], value);
        self.next = (self.next + 1) % N;
        self.sum / N as i32
    }

    /// The value half a window ago: the centre of the mean [`Boxcar::push`] just returned.
    pub(super) const fn middle(&self) -> i32 {
        self.values[(self.next + N / 2) % N]
    }
}

/// Insertion sort for up to about 100 values (at worst 4560 swaps for 96). The standard library's sort takes 3 to 5 KB
/// of flash per type.
pub(super) fn sort<T: Ord>(values: &mut [T]) {
    for mut at in 1..values.len() {
        while at > 0 && values[at - 1] > values[at] {
            values.swap(at - 1, at);
            at -= 1;
        }
    }
}

/// Returns the `part`/8 quantile of the newest eight values (4 is the median), or 0 if there are none.
pub(super) fn octile<const N: usize>(ring: &Ring<N>, part: usize) -> i32 {
    let mut sorted = [0; 8];
    let mut filled = 0;
    for (slot, value) in sorted.iter_mut().zip(ring.iter().rev()) {
        *slot = value;
        filled += 1;
    }
    let sorted = &mut sorted[..filled];
    sort(sorted);
    sorted.get((filled * part / 8).saturating_sub(1)).copied().unwrap_or(0)
}

/// Second-order section, direct form 1, coefficients in Q28, `a0 = 1`.
///
/// Input within +-2^30: with the coefficients of `optics` every product stays below 2^61.
#[derive(Clone, Debug)]
pub(super) struct Biquad {
    b: [i64; 3],
    a: [i64; 2],
    x: [i64; 2],
    y: [i64; 2],
}

impl Biquad {
    pub(super) const fn new(b: [i64; 3], a: [i64; 2]) -> Self {
        Self { b, a, x: [0; 2], y: [0; 2] }
    }

    pub(super) const fn push(&mut self, input: i64) -> i64 {
        let sum = self.b[0] * input + self.b[1] * self.x[0] + self.b[2] * self.x[1]
            - self.a[0] * self.y[0]
            - self.a[1] * self.y[1];
        self.x = [input, self.x[0]];
        self.y = [sum >> 28, self.y[0]];
        self.y[0]
    }
}

/// Area resampler to a lower or equal rate: each output is the mean over its own span of time, so no ratio of
/// rates drifts or jitters. Works on two channels that share a clock.
#[derive(Clone, Debug)]
pub(super) struct Resampler {
    from_hz: u32,
    to_hz: u32,
    filled: u32,
    sums: [u32; 2],
}

impl Resampler {
    /// Fraction bits of the output.
    pub(super) const FRACTION: u32 = 4;

    pub(super) const fn new(from_hz: u32, to_hz: u32) -> Self {
        Self { from_hz, to_hz, filled: 0, sums: [0; 2] }
    }

    /// Discards the input accumulated for the next output sample.
    pub(super) const fn restart(&mut self) {
        *self = Self::new(self.from_hz, self.to_hz);
    }

    /// Adds one sample per channel and returns an output when one is complete. To keep sums below 2^31, `values` must
    /// be below 2^18 (the MAX30102's ADC width) and rates at most 400 Hz.
    pub(super) fn push(&mut self, values: [u32; 2]) -> Option<[u32; 2]> {
        let take = self.to_hz.min(self.from_hz - self.filled);
        for (sum, value) in self.sums.iter_mut().zip(values) {
            *sum += (value * take) << Self::FRACTION;
        }
        self.filled += take;
        if self.filled < self.from_hz {
            return None;
        }
        let left = self.to_hz - take;
        let output = self.sums.map(|sum| sum / self.from_hz);
        self.filled = left;
        self.sums = values.map(|value| (value * left) << Self::FRACTION);
        Some(output)
    }
}

/// Square root, rounded down, by Newton's method; 0 for a negative value. The standard `isqrt` takes 1 KB of flash.
pub(super) const fn sqrt(value: i64) -> i64 {
    if value <= 0 {
        return 0;
    }
    let value = value.cast_unsigned();
    let half = value.ilog2().div_ceil(2);
    let mut root = ((1 << half) + (value >> half)) >> 1;
    while root * root > value {
        root = (root + value / root) >> 1;
    }
    root.cast_signed()
}

/// Natural logarithm in Q20, error below 2^-18; `ln(0)` counts as `ln(1)`.
#[expect(
    clippy::cast_possible_truncation,
    reason = "the largest result, ln(2^32) = 22.2, needs 25 bits in Q20 fixed point and fits in an i32"
)]
pub(super) fn ln(value: u32) -> i32 {
    const LN_2: u64 = 744_261_118; // Q30 fixed point
    let value = value.max(1);
    let mut mantissa = u64::from(value) << value.leading_zeros(); // Q31 fixed point, between 1 and 2
    let mut log2 = u64::from(31 - value.leading_zeros());
    for _ in 0..20 {
        mantissa = (mantissa * mantissa) >> 31;
        let bit = mantissa >> 32;
        mantissa >>= bit;
        log2 = log2 << 1 | bit;
    }
    ((log2 * LN_2) >> 30) as i32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_square_root_is_exact() {
        let squares = (1..3_037_000_499_i64).step_by(99_991).flat_map(|root| [root * root - 1, root * root]);
        for value in (-1..70_000).chain(squares).chain([i64::MAX]) {
            assert_eq!(sqrt(value), value.max(0).isqrt(), "{value}");
        }
    }

    #[test]
    fn logarithm_matches_floating_point() {
        for value in [1_u32, 2, 3, 10, 1000, 57_964, 262_143, u32::MAX] {
            let exact = f64::from(value).ln();
            assert!((f64::from(ln(value)) / f64::from(1 << 20) - exact).abs() < 4e-6, "{value}");
        }
    }

    #[test]
    fn resampler_keeps_time_and_level_at_an_odd_ratio() {
        let mut resampler = Resampler::new(64, 25);
        let outputs: usize = (0..64 * 60)
            .filter_map(|_| resampler.push([1000, 7]))
            .map(|out| assert_eq!(out, [16_000, 112]))
            .count();
        assert_eq!(outputs, 25 * 60);
    }

    #[test]
    fn boxcar_reports_mean_and_centre_without_a_start_transient() {
        let mut boxcar = Boxcar::<5>::new();
        assert_eq!(boxcar.push(10), 10);
        let means: [i32; 5] = core::array::from_fn(|step| boxcar.push(15 + 5 * i32::try_from(step).unwrap()));
        assert_eq!(means, [11, 13, 16, 20, 25]);
        assert_eq!(boxcar.middle(), 25);
    }

    #[test]
    fn ring_yields_oldest_first() {
        let mut ring = Ring::<3>::new();
        (1..=5).for_each(|value| ring.push(value));
        assert!(ring.iter().eq([3, 4, 5]));
    }
}
