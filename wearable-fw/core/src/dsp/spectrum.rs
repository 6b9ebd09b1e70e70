//! Power spectra of the last 8 s over the range of pulse rates.
//!
//! Signals are decimated to 12.5 Hz, and 100 samples are Hann-windowed. Two real signals share one complex 256-point
//! FFT. Bins are 2.93 /min apart, and the main lobe is 30 /min wide (Harris 1978, "On the use of windows for harmonic
//! analysis").
#![expect(
    clippy::indexing_slicing,
    clippy::cast_possible_truncation,
    reason = "indices are internal and wrap at fixed array lengths; values are bounded before they are cast"
)]

/// The number of spectrum bins, covering 29.3 to 240.2 /min.
pub(super) const BINS: usize = 73;
/// The FFT index of the first spectrum bin.
pub(super) const FIRST: usize = 10;
/// Samples in the spectral analysis window.
pub(super) const LENGTH: usize = 100;
const POINTS: usize = 256;

/// The power in each frequency bin.
pub(super) type Spectrum = [u32; BINS];

/// Converts a position in 1/256 bin to a rate in tenths per minute.
pub(super) const fn tenths(bin: u64) -> u64 {
    // 600 x 12.5 Hz / 256 points.
    (bin + FIRST as u64 * 256) * 1875 / (64 * 256)
}

/// A ring buffer that decimates a 25 Hz signal to 12.5 Hz and holds the last `N` values.
#[derive(Clone, Debug)]
pub(super) struct DecimatedBuffer<const N: usize> {
    before: [i32; 2],
    odd: bool,
    next: u8,
    filled: u8,
    values: [i16; N],
}

impl<const N: usize> DecimatedBuffer<N> {
    pub(super) const fn new() -> Self {
        Self { before: [0; 2], odd: false, next: 0, filled: 0, values: [0; N] }
    }

    /// Adds a sample, clamped to 16 bits. Every second call stores a 1-2-1 weighted mean.
    pub(super) fn push(&mut self, value: i32) {
        let value = value.clamp(i16::MIN.into(), i16::MAX.into());
        if self.odd {
            self.values[usize::from(self.next)] = ((self.before[0] + 2 * self.before[1] + value) / 4) as i16;
            self.next = ((usize::from(self.next) + 1) % N) as u8;
            self.filled = N.min(usize::from(self.filled) + 1) as u8;
        }
        self.before = [self.before[1], value];
        self.odd = !self.odd;
    }

    /// Returns the number of stored values.
    pub(super) fn len(&self) -> usize {
        self.filled.into()
    }

    /// Returns the newest `count` values, oldest first, padded with leading zeros if necessary.
    pub(super) fn newest(&self, count: usize) -> impl Iterator<Item = i32> + Clone {
        let (late, early) = self.values.split_at(self.next.into());
        early.iter().chain(late).skip(N - count).copied().map(i32::from)
    }

    /// Returns the newest samples with their mean removed and a Hann window applied.
    fn windowed(&self) -> impl Iterator<Item = i32> {
        let mean = self.newest(LENGTH).sum::<i32>() / LENGTH as i32;
        self.newest(LENGTH).zip(&HANN).map(move |(value, weight)| ((value - mean) * i32::from(*weight)) >> 15)
    }
}

/// Computes the power spectra of two signals with one FFT.
pub(super) fn spectra<const N: usize, const M: usize>(
    first: &DecimatedBuffer<N>,
    second: &DecimatedBuffer<M>,
) -> [Spectrum; 2] {
    let mut points = [[0; 2]; POINTS];
    for (point, (real, imaginary)) in points.iter_mut().zip(first.windowed().zip(second.windowed())) {
        *point = [real, imaginary];
    }
    spectra_of(&mut points)
}

/// The part of [`spectra`] that is not generic, so that the firmware holds one copy of it.
fn spectra_of(points: &mut [[i32; 2]; POINTS]) -> [Spectrum; 2] {
    transform(points);
    let mut spectra = [[0; BINS]; 2];
    for bin in 0..BINS {
        let [real, imaginary] = points[FIRST + bin];
        let [mirrored_real, mirrored_imaginary] = points[POINTS - FIRST - bin];
        spectra[0][bin] = power(real + mirrored_real, imaginary - mirrored_imaginary);
        spectra[1][bin] = power(imaginary + mirrored_imaginary, mirrored_real - real);
    }
    spectra
}

/// Returns a bin's scaled power. It always fits in 32 bits, because one signal's FFT stays below 2^21.7.
fn power(real: i32, imaginary: i32) -> u32 {
    let power = i64::from(real).pow(2) + i64::from(imaginary).pow(2);
    u32::try_from(power >> 14).unwrap_or(u32::MAX)
}

/// Fourier transform in place, radix 2, decimation in time. No scaling: 100 values of 16 bit stay below 2^23.
fn transform(points: &mut [[i32; 2]; POINTS]) {
    for at in 0..POINTS {
        let reversed = at.reverse_bits() >> (usize::BITS - POINTS.ilog2());
        if at < reversed {
            points.swap(at, reversed);
        }
    }
    let mut half = 1;
    while half < POINTS {
        for offset in 0..half {
            let at = offset * (POINTS / 2 / half);
            let (cosine, sine) = (-i64::from(TWIDDLES[at]), -i64::from(TWIDDLES[at.abs_diff(POINTS / 4)]));
            for upper in (offset..POINTS).step_by(2 * half) {
                let lower = upper + half;
                let [real, imaginary] = points[lower].map(i64::from);
                let turned = [real * cosine + imaginary * sine, imaginary * cosine - real * sine];
                let turned = turned.map(|part| (part >> 15) as i32);
                let [real, imaginary] = points[upper];
                points[upper] = [real + turned[0], imaginary + turned[1]];
                points[lower] = [real - turned[0], imaginary - turned[1]];
            }
        }
        half *= 2;
    }
}

/// FFT twiddle factors: `cos(2 pi at / 256)` in Q15, negated so that 1 fits in 16 bits.
const TWIDDLES: [i16; POINTS / 2] = {
    let mut turns = [0; POINTS / 2];
    let mut point = [1 << 30, 0];
    let mut at = 0;
    while at < turns.len() {
        turns[at] = -((point[0] + (1 << 14)) >> 15) as i16;
        point = rotate(point, [1_073_418_433, 26_350_943]); // rotate by 2 pi / 256
        at += 1;
    }
    turns
};

/// The Hann window, `(1 - cos(2 pi (at + 1/2) / 100)) / 2`, in Q15.
const HANN: [i16; LENGTH] = {
    let mut hann = [0; LENGTH];
    let mut point = [1_073_211_997, 33_727_046]; // start at angle pi / 100
    let mut at = 0;
    while at < hann.len() {
        hann[at] = (((1 << 30) - point[0]) >> 16) as i16;
        point = rotate(point, [1_071_623_040, 67_420_807]); // rotate by 2 pi / 100
        at += 1;
    }
    hann
};

/// Rotates `point` by the angle whose cosine and sine are `by`. All values are Q30.
const fn rotate(point: [i64; 2], by: [i64; 2]) -> [i64; 2] {
    [(point[0] * by[0] - point[1] * by[1]) >> 30, (point[0] * by[1] + point[1] * by[0]) >> 30]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a sum of sines, each given as a rate per minute and an amplitude.
    fn sines(parts: &[(f64, f64)]) -> DecimatedBuffer<LENGTH> {
        let mut span = DecimatedBuffer::new();
        for sample in 0..300 {
            let turns = f64::from(sample) / 1500.0 * std::f64::consts::TAU;
            let value: f64 = parts.iter().map(|(rate, amplitude)| amplitude * (turns * rate).sin()).sum();
            span.push(super::super::synthetic::integer(value));
        }
        span
    }

    fn strongest(spectrum: &Spectrum) -> u64 {
        let bin = (0..BINS).max_by_key(|bin| spectrum[*bin]).unwrap();
        tenths(bin as u64 * 256)
    }

    #[test]
    fn shared_fft_separates_two_signals() {
        for (one, other) in [(40.0, 200.0), (90.0, 95.0), (150.0, 60.0), (230.0, 32.0)] {
            let [first, second] = spectra(&sines(&[(one, 20_000.0)]), &sines(&[(other, 300.0)]));
            assert!((strongest(&first) as f64 - 10.0 * one).abs() < 20.0, "{one}");
            assert!((strongest(&second) as f64 - 10.0 * other).abs() < 20.0, "{other}");
        }
    }

    #[test]
    fn a_full_scale_signal_does_not_overflow() {
        let mut span = DecimatedBuffer::<LENGTH>::new();
        (0..300).for_each(|sample| span.push(if sample % 12 < 6 { i32::MAX } else { i32::MIN }));
        for spectrum in spectra(&span, &span) {
            assert!(strongest(&spectrum).abs_diff(1250) < 20, "{spectrum:?}");
        }
    }
}
