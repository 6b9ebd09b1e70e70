//! Filters one ECG lead to the QRS band and finds the peaks of its energy.
//!
//! The filters follow Hamilton (2002) at a fixed 100 Hz, so that every window is a whole number of samples at any
//! sensor rate: area resampling (a QRS lies within 5 to 25 Hz), a 30 ms low-pass, subtraction of a 130 ms mean, the
//! absolute 10 ms difference and an 80 ms mean.
#![expect(
    clippy::indexing_slicing,
    reason = "indices are internal and wrap at the buffer length, so they are in bounds"
)]

use super::spikes::Spikes;
use crate::dsp::filter::Boxcar;

/// Ticks per second.
pub(in crate::dsp) const HZ: u32 = 100;
/// Fractional bits in a beat's time, giving a resolution of 1/16 tick.
pub(super) const TIME_FRACTION_BITS: u32 = 4;
/// Delay of the band-pass filter in ticks: half the low-pass length plus half the moving average length.
const BAND_DELAY: u32 = 1 + MEAN_TICKS / 2;
const MEAN_TICKS: u32 = 13;
/// Delay of the 80 ms energy window in ticks, from its centre to its newest sample.
const ENERGY_DELAY: u32 = 4;
/// A peak must be the maximum within this many ticks on either side, because QRS complexes are at least 100 ms apart.
const PEAK_RADIUS: u32 = 9;
/// Ticks searched on each side of a peak for its slopes and main deflection. Covers the widest QRS (160 ms).
const HALF_COMPLEX: u32 = 8;
/// Limit of the band-passed signal in microvolts: three times the largest QRS. Twice the largest difference fits in 16
/// bits.
const BAND_LIMIT: i32 = 16_383;
/// Minimum beat height (twice the mean slope over 80 ms, in microvolts per 10 ms), equal to a filtered QRS of 0.1 mV.
/// IEC 60601-2-27 requires detecting 0.5 mV and ignoring 0.15 mV, which the low-pass reduces by a third. Without this
/// minimum, adaptive thresholds would find beats in baseline noise.
pub(super) const MIN_BEAT_HEIGHT: i32 = 30;
/// Minimum peak height. It is far below any beat, because the detector also needs statistics on non-beat peaks.
const MIN_PEAK_HEIGHT: u16 = 10;
/// Ticks of band-passed signal retained: the decision delay plus room for template matching.
const HISTORY: u32 = 192;

/// A peak in the QRS energy, which may or may not be a beat.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Peak {
    /// Tick of the peak's centre.
    pub(super) middle: u32,
    /// Offset from the peak's centre to its main deflection, in 1/16 tick.
    pub(super) main: i8,
    /// Correlation with the best beat template, at most 127.
    pub(super) likeness: i8,
    /// Absolute band-passed amplitude at the main deflection, in microvolts.
    pub(super) amplitude: u16,
    /// The QRS energy at the peak.
    pub(super) height: u16,
    /// The smaller of the peak's steepest rise and steepest fall, in microvolts per 10 ms. A QRS has two steep edges,
    /// whereas an electrode artefact has one.
    pub(super) flank: u16,
}

impl Peak {
    /// Returns the time of the main deflection, in 1/16 tick.
    pub(super) const fn place(&self) -> u32 {
        (self.middle << TIME_FRACTION_BITS).wrapping_add_signed(self.main as i32)
    }
}

/// The ECG filter state and recent signal history.
#[derive(Clone, Debug)]
pub(super) struct Signal {
    rate_hz: u32,
    spikes: Spikes,
    /// Input accumulated in `area` for the next tick, in hundredths of a sample.
    filled: u32,
    area: i32,
    low: Option<[i32; 2]>,
    /// The newest output of the low-pass.
    smooth: i32,
    mean: Boxcar<13>,
    means: [i32; 10],
    /// Baseline swing: the change of the 130 ms mean over 100 ms, averaged over 1 s, in 1/16 microvolt.
    swing: i32,
    /// The lowest baseline swing in recent minutes, taken as normal for this patient.
    usual_swing: i32,
    energy: Boxcar<8>,
    energies: [u16; 2 * PEAK_RADIUS as usize + 1],
    band: [i16; HISTORY as usize],
    /// Ticks since start.
    now: u32,
}

impl Signal {
    pub(super) fn new(rate_hz: u16) -> Self {
        Self {
            rate_hz: rate_hz.into(),
            spikes: Spikes::new(rate_hz),
            filled: 0,
            area: 0,
            low: None,
            smooth: 0,
            mean: Boxcar::new(),
            means: [0; 10],
            swing: 0,
            usual_swing: i32::MAX,
            energy: Boxcar::new(),
            energies: [0; 2 * PEAK_RADIUS as usize + 1],
            band: [0; HISTORY as usize],
            now: 0,
        }
    }

    /// Processes one sample within +-1 V and returns whether it completed a 100 Hz tick.
    pub(super) fn push(&mut self, microvolt: i32) -> bool {
        let microvolt = self.spikes.push(microvolt);
        let take = HZ.min(self.rate_hz - self.filled);
        self.area += microvolt * take.cast_signed();
        self.filled += take;
        if self.filled < self.rate_hz {
            return false;
        }
        let sample = self.area / self.rate_hz.cast_signed();
        self.filled = HZ - take;
        self.area = microvolt * self.filled.cast_signed();
        self.tick(sample);
        true
    }

    fn tick(&mut self, sample: i32) {
        self.now = self.now.wrapping_add(1);
        let [before, middle] = self.low.unwrap_or([sample; 2]);
        self.low = Some([middle, sample]);
        self.smooth = (before + 2 * middle + sample) / 4;
        let mean = self.mean.push(self.smooth);
        let band = (self.mean.middle() - mean).clamp(-BAND_LIMIT, BAND_LIMIT);
        let slope = (band - self.band(self.now.wrapping_sub(1))).abs();
        self.band[(self.now % HISTORY) as usize] = i16::try_from(band).unwrap_or(0);
        let height = self.energy.push(2 * slope);
        self.energies[self.now as usize % self.energies.len()] = u16::try_from(height).unwrap_or(u16::MAX);
        let position = self.now as usize % self.means.len();
        let earlier = core::mem::replace(&mut self.means[position], mean);
        if self.now > HZ {
            self.swing += ((mean - earlier).abs() * 16 - self.swing) / 100;
        }
    }

    /// Updates the patient's normal baseline swing once a second if it is unset or the heart is `beating`. Learning from
    /// a flat pause would make the next beats look like movement.
    pub(super) fn follow_swing(&mut self, beating: bool) {
        let usual = self.usual_swing;
        if self.now > 3 * HZ && (beating || usual == i32::MAX) {
            // The estimate can at most double in 3 minutes.
            self.usual_swing = usual.saturating_add(usual / 256 + 1).min(self.swing);
        }
    }

    /// Accepts the current baseline swing as normal for this patient.
    pub(super) fn adopt_swing(&mut self) {
        self.usual_swing = self.usual_swing.max(self.swing);
    }

    pub(super) const fn smooth(&self) -> i32 {
        self.smooth
    }

    pub(super) const fn now(&self) -> u32 {
        self.now
    }

    #[cfg(test)]
    pub(super) const fn set_tick(&mut self, tick: u32) {
        self.now = tick;
    }

    /// Returns baseline movement beyond that caused by the patient's wide complexes and T waves, in microvolts per 100
    /// ms.
    pub(super) fn swing(&self) -> i32 {
        (self.swing - self.usual_swing.min(self.swing)) / 16
    }

    /// Movement of the baseline, microvolt per 100 ms.
    pub(super) const fn whole_swing(&self) -> i32 {
        self.swing / 16
    }

    /// Returns the band-passed signal at `tick`, which must be among the last 192.
    pub(super) fn band(&self, tick: u32) -> i32 {
        self.band[(tick % HISTORY) as usize].into()
    }

    /// Returns the greatest height 90 to 320 ms before the beat at `middle`, where its P wave is.
    pub(super) fn height_before(&self, middle: u32) -> i32 {
        let mut energy = Boxcar::<8>::new();
        let mut height = energy.push(0);
        for age in 9..32 {
            let tick = middle.wrapping_sub(age);
            height = energy.push(2 * (self.band(tick) - self.band(tick.wrapping_sub(1))).abs()).max(height);
        }
        height
    }

    /// Whether the signal around `tick` is still in the history buffer.
    pub(super) const fn is_in_history(&self, tick: u32) -> bool {
        self.now.wrapping_sub(tick) < HISTORY - 16
    }

    /// Returns the age in ticks of a peak's main deflection, as seen in the low-pass filtered ECG.
    pub(super) const fn age(&self, peak: &Peak) -> u32 {
        ((self.now << TIME_FRACTION_BITS).wrapping_sub(peak.place()) >> TIME_FRACTION_BITS) + MEAN_TICKS / 2
    }

    /// Returns the number of input samples since `place`, a time in 1/16 tick.
    pub(super) const fn samples_since(&self, place: u32) -> u32 {
        let places = (self.now.wrapping_add(BAND_DELAY) << TIME_FRACTION_BITS).wrapping_sub(place)
            + (1 << TIME_FRACTION_BITS) / 2;
        (((places * self.rate_hz) >> TIME_FRACTION_BITS) + self.filled) / HZ + self.spikes.delay
    }

    /// Returns the energy peak that this tick confirms as a local maximum, if any.
    pub(super) fn peak(&self) -> Option<Peak> {
        let top = self.now.wrapping_sub(PEAK_RADIUS);
        let energy = |tick: u32| self.energies[tick as usize % self.energies.len()];
        let height = energy(top);
        let alone = (1..=PEAK_RADIUS)
            .all(|step| energy(top.wrapping_sub(step)) < height && energy(top.wrapping_add(step)) <= height);
        if !alone || height < MIN_PEAK_HEIGHT || self.now < 2 * PEAK_RADIUS + HALF_COMPLEX {
            return None;
        }
        let middle = top.wrapping_sub(ENERGY_DELAY);
        let [mut rise, mut fall, mut amplitude, mut main] = [0; 4];
        for offset in 0..=2 * HALF_COMPLEX {
            let tick = middle.wrapping_sub(HALF_COMPLEX).wrapping_add(offset);
            let band = self.band(tick);
            let slope = band - self.band(tick.wrapping_sub(1));
            (rise, fall) = (slope.max(rise), (-slope).max(fall));
            if band.abs() > amplitude {
                (amplitude, main) = (band.abs(), offset.cast_signed() - HALF_COMPLEX.cast_signed());
            }
        }
        let main = (main << TIME_FRACTION_BITS) + self.vertex(middle.wrapping_add_signed(main));
        Some(Peak {
            middle,
            main: i8::try_from(main.clamp(i8::MIN.into(), i8::MAX.into())).unwrap_or(0),
            likeness: 0,
            amplitude: u16::try_from(amplitude).unwrap_or(u16::MAX),
            height,
            flank: u16::try_from(rise.min(fall)).unwrap_or(u16::MAX),
        })
    }

    /// Returns the offset from `tick` to the true peak by parabolic interpolation, in 1/16 tick.
    fn vertex(&self, tick: u32) -> i32 {
        let [before, at, after] =
            [tick.wrapping_sub(1), tick, tick.wrapping_add(1)].map(|tick| self.band(tick));
        let bend = 2 * at - before - after;
        if bend == 0 { 0 } else { (8 * (after - before) / bend).clamp(-8, 8) }
    }
}
