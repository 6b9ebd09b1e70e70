//! The last seconds of an opened bed's signals, as they come. What does not come any more is not shown as if it were now.

use std::{collections::VecDeque, time::Duration};

use gateway_model::event::{WardEvent, millivolts};
use protocol::{time::Monotonic, waveform::Signal};

/// Slower changes than this are no heartbeat: the baseline wanders with breath and movement, and starts somewhere. Monitors cut there, too.
const SLOWEST_HZ: f64 = 0.5;
/// What a beat's ECG spans, in millivolts. What spans less is drawn smaller: magnified, the noise of a heart that has stopped would look like
/// a wild one.
const BEAT_MV: f64 = 1.0;
/// The same for a pulse, as a part of the light: a weak one. Below a third of it oximeters find none.
const PULSE: f64 = 0.01;
/// A sensor that sees no finger has less light than this, in counts of its converter; that flickers.
const DARK: f64 = 10_000.0;
/// The least that an old device's pulse signal is drawn to span, in volts.
const OLD_VOLTS: f64 = 0.5;
/// How many seconds are kept: more than any screen shows.
const SECONDS: f64 = 12.0;
/// After so long without samples there is no signal. Devices send some four times a second.
const SILENCE: Duration = Duration::from_secs(5);

/// The signals of one bed.
#[derive(Debug, Default)]
pub(crate) struct Waves {
    pub(crate) ecg: Wave,
    pub(crate) pulse: Wave,
    /// The pulse signal of an old device.
    pub(crate) old: Wave,
}

/// One signal.
#[derive(Debug, Default)]
pub(crate) struct Wave {
    /// Oldest first.
    pub(crate) samples: VecDeque<f64>,
    pub(crate) rate_hz: f64,
    /// The least that is drawn over the whole height.
    pub(crate) least: f64,
    /// Whether the device said that it has no such signal.
    pub(crate) is_missing: bool,
    /// Whether no samples come.
    pub(crate) is_silent: bool,
    /// When the last came, or since when they are waited for.
    came: Option<Monotonic>,
    /// The last sample as it came, and as it is kept.
    last: Option<(f64, f64)>,
    /// The device's run, and the number of the next sample in it.
    next: (String, u64),
}

impl Waves {
    /// Takes the next samples in.
    pub(crate) fn take(&mut self, event: WardEvent, now: Monotonic) {
        let WardEvent::Waveform { signal, boot, first, rate_hz, scale, unit, samples, .. } = event else {
            return;
        };
        // More blood swallows more light: upside down it is the pulse as people know it.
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
        // Across a gap no line is drawn that nobody measured.
        if wave.next != (boot.clone(), first) {
            wave.samples.clear();
            wave.last = None;
        }
        wave.next = (boot, first.saturating_add(count));
        wave.rate_hz = rate_hz;
        let kept = 1.0 / (1.0 + std::f64::consts::TAU * SLOWEST_HZ / rate_hz.max(1.0));
        for sample in samples {
            let sample = f64::from(sample) * worth;
            let (before, drawn) = wave.last.unwrap_or((sample, 0.0));
            // An old device's beats may be as slow as what is cut off, and its sensor has a fixed baseline.
            let drawn = if is_old { sample } else { kept * (drawn + sample - before) };
            wave.last = Some((sample, drawn));
            wave.samples.push_back(drawn);
        }
        let light = wave.last.map_or(0.0, |(light, _)| light.abs());
        wave.least = match (is_ecg, is_old) {
            (true, _) => BEAT_MV,
            (_, true) => OLD_VOLTS,
            _ => light.max(DARK) * PULSE,
        };
        while wave.samples.len() as f64 > rate_hz * SECONDS {
            wave.samples.pop_front();
        }
    }

    /// Takes note of the time.
    pub(crate) fn tick(&mut self, now: Monotonic) {
        for wave in [&mut self.ecg, &mut self.pulse, &mut self.old] {
            let came = *wave.came.get_or_insert(now);
            if !wave.is_silent && now.since(came) >= SILENCE {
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
    fn a_gap_begins_a_new_line_and_old_samples_go() {
        let mut waves = Waves::default();
        waves.take(wave(0, vec![0; 512]), Monotonic(0));
        waves.take(wave(512, vec![0; 512]), Monotonic(0));
        assert_eq!(waves.ecg.samples.len(), 1_024);
        waves.take(wave(1_024, vec![0; 512]), Monotonic(0));
        assert_eq!(waves.ecg.samples.len(), 1_200);
        waves.take(wave(1_600, vec![1, 2]), Monotonic(0));
        assert_eq!(waves.ecg.samples.len(), 2, "nobody measured what lies between");
    }

    #[test]
    fn a_beat_stands_out_of_a_baseline_far_away() {
        let mut waves = Waves::default();
        let beat = |n: i32| if n == 400 { 50 } else { 0 };
        waves.take(wave(0, (0..500).map(|n| 9_000 - n + beat(n)).collect()), Monotonic(0));
        let highest = waves.ecg.samples.iter().copied().fold(f64::MIN, f64::max);
        assert!(waves.ecg.samples.get(400).is_some_and(|beat| *beat > 10.0 && (beat - highest).abs() < 0.1));
    }

    #[test]
    fn an_old_line_does_not_look_live() {
        let mut waves = Waves::default();
        waves.take(wave(0, vec![0, 9]), Monotonic(1_000));
        waves.tick(Monotonic(5_999));
        assert!(!waves.ecg.samples.is_empty() && !waves.ecg.is_silent);
        waves.tick(Monotonic(6_000));
        assert!(waves.ecg.samples.is_empty() && waves.ecg.is_silent);
        waves.take(wave(2, vec![0, 9]), Monotonic(7_000));
        assert!(waves.ecg.samples.len() == 2 && !waves.ecg.is_silent, "it is back");
    }
}
