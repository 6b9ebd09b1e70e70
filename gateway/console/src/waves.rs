//! Buffers the last seconds of the opened bed's waveforms. A waveform that stops is cleared, so that it does not look
//! live.

use std::{collections::VecDeque, time::Duration};

use gateway_model::event::{WardEvent, millivolts};
use protocol::{time::Monotonic, waveform::Signal};

/// High-pass cutoff that removes the offset and the baseline wander from breathing and movement, as bedside monitors
/// do.
const HIGH_PASS_HZ: f64 = 0.5;
/// Minimum vertical span of the ECG, in millivolts, so that noise during asystole is not magnified to look like
/// fibrillation.
const BEAT_MV: f64 = 1.0;
/// Minimum vertical span of the pulse waveform, as a fraction of the sensor's light level. This is the amplitude of a
/// weak pulse; oximeters cannot detect a pulse below a third of it.
const PULSE: f64 = 0.01;
/// Minimum light level used for scaling, in ADC counts. Without a finger the sensor reads less, and its noise would be
/// magnified.
const DARK: f64 = 10_000.0;
/// Minimum vertical span of a legacy device's pulse waveform, in volts.
const LEGACY_SPAN_VOLTS: f64 = 0.5;
/// Seconds of waveform to buffer.
const SECONDS: f64 = 12.0;
/// A waveform shows "no signal" after this long without samples. Devices send about four times a second.
const SIGNAL_TIMEOUT: Duration = Duration::from_secs(5);

/// The waveforms of one bed.
#[derive(Debug, Default)]
pub(crate) struct Waves {
    pub(crate) ecg: Wave,
    pub(crate) pulse: Wave,
    /// A legacy device's pulse waveform.
    pub(crate) old: Wave,
}

/// One buffered waveform.
#[derive(Debug, Default)]
pub(crate) struct Wave {
    /// The filtered samples, oldest first.
    pub(crate) samples: VecDeque<f64>,
    pub(crate) rate_hz: f64,
    /// The chart's minimum vertical span.
    pub(crate) least: f64,
    /// Whether the device reported that it lacks this waveform.
    pub(crate) is_missing: bool,
    /// Whether samples have stopped arriving.
    pub(crate) is_silent: bool,
    /// When samples last arrived or, before the first, when waiting began.
    came: Option<Monotonic>,
    /// The last sample before and after filtering.
    last: Option<(f64, f64)>,
    /// The device's boot id and the next expected sample number.
    next: (String, u64),
}

impl Waves {
    /// Filters and buffers the samples of a waveform event.
    pub(crate) fn take(&mut self, event: WardEvent, now: Monotonic) {
        let WardEvent::Waveform { signal, boot, first, rate_hz, scale, unit, samples, .. } = event else {
            return;
        };
        // Invert the PPG signal so that pulses point up: more blood absorbs more light.
        let is_ecg = signal == Signal::ECG.to_string();
        let is_old = signal == Signal::PULSE.to_string();
        let (wave, worth) = if is_ecg {
            (&mut self.ecg, scale * millivolts(&unit))
        } else if signal == Signal::PPG_INFRARED.to_string() {
            (&mut self.pulse, -scale)
        } else if is_old {
            (&mut self.old, scale)
        } else {
            return;
        };
        (wave.is_missing, wave.is_silent, wave.came) = (samples.is_empty(), false, Some(now));
        let count = u64::try_from(samples.len()).unwrap_or_default();
        // Restart the trace after a gap, rather than draw a line through missing data.
        if wave.next != (boot.clone(), first) {
            wave.samples.clear();
            wave.last = None;
        }
        wave.next = (boot, first.saturating_add(count));
        wave.rate_hz = rate_hz;
        let kept = 1.0 / (1.0 + std::f64::consts::TAU * HIGH_PASS_HZ / rate_hz.max(1.0));
        for sample in samples {
            let sample = f64::from(sample) * worth;
            let (before, drawn) = wave.last.unwrap_or((sample, 0.0));
            // Do not filter a legacy device's signal: its beats may be slower than the cutoff, and its baseline is
            // fixed.
            let drawn = if is_old { sample } else { kept * (drawn + sample - before) };
            wave.last = Some((sample, drawn));
            wave.samples.push_back(drawn);
        }
        let light = wave.last.map_or(0.0, |(light, _)| light.abs());
        wave.least = match (is_ecg, is_old) {
            (true, _) => BEAT_MV,
            (_, true) => LEGACY_SPAN_VOLTS,
            _ => light.max(DARK) * PULSE,
        };
        while wave.samples.len() as f64 > rate_hz * SECONDS {
            wave.samples.pop_front();
        }
    }

    /// Clears waveforms whose samples have stopped arriving.
    pub(crate) fn tick(&mut self, now: Monotonic) {
        for wave in [&mut self.ecg, &mut self.pulse, &mut self.old] {
            let came = *wave.came.get_or_insert(now);
            if !wave.is_silent && now.since(came) >= SIGNAL_TIMEOUT {
                *wave = Wave {
                    is_missing: wave.is_missing,
                    is_silent: true,
                    came: Some(came),
                    ..Wave::default()
                };
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wave(first: u64, samples: Vec<i32>) -> WardEvent {
        WardEvent::Waveform {
            device: String::new(),
            signal: "ecg".into(),
            boot: "1".into(),
            first,
            time: None,
            rate_hz: 100.0,
            scale: 1.0,
            unit: "mV".into(),
            simulated: true,
            origin: None,
            samples,
        }
    }

    #[test]
    fn buffer_is_bounded_and_restarts_after_a_gap() {
        let mut waves = Waves::default();
        waves.take(wave(0, vec![0; 512]), Monotonic(0));
        waves.take(wave(512, vec![0; 512]), Monotonic(0));
        assert_eq!(waves.ecg.samples.len(), 1_024);
        waves.take(wave(1_024, vec![0; 512]), Monotonic(0));
        assert_eq!(waves.ecg.samples.len(), 1_200);
        waves.take(wave(1_600, vec![1, 2]), Monotonic(0));
        assert_eq!(waves.ecg.samples.len(), 2, "a gap restarts the trace");
    }

    #[test]
    fn filter_removes_baseline_drift_and_keeps_beats() {
        let mut waves = Waves::default();
        let beat = |n: i32| if n == 400 { 50 } else { 0 };
        waves.take(wave(0, (0..500).map(|n| 9_000 - n + beat(n)).collect()), Monotonic(0));
        let highest = waves.ecg.samples.iter().copied().fold(f64::MIN, f64::max);
        assert!(waves.ecg.samples.get(400).is_some_and(|beat| *beat > 10.0 && (beat - highest).abs() < 0.1));
    }

    #[test]
    fn stale_waveform_is_cleared() {
        let mut waves = Waves::default();
        waves.take(wave(0, vec![0, 9]), Monotonic(1_000));
        waves.tick(Monotonic(5_999));
        assert!(!waves.ecg.samples.is_empty() && !waves.ecg.is_silent);
        waves.tick(Monotonic(6_000));
        assert!(waves.ecg.samples.is_empty() && waves.ecg.is_silent);
        waves.take(wave(2, vec![0, 9]), Monotonic(7_000));
        assert!(waves.ecg.samples.len() == 2 && !waves.ecg.is_silent, "the waveform resumes");
    }
}
