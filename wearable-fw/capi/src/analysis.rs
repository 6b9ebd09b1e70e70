//! The firmware's signal processing, fed with a C device's raw signals.

use core::time::Duration;

use protocol::{
    time::Monotonic,
    vitals::{KnownQuantity as Known, Quantity},
};
use wearable_core::{
    dsp::{Monitor, Reason, SampleRates, Stream, ecg::Electrodes, spo2::Calibration},
    sensing::{Second, quantities},
};

/// A signal counts as interrupted after this long without samples.
const SIGNAL_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the quantities derived from a signal. SpO2 is left to the caller, because it needs the sensor's calibration.
const fn results(stream: Stream) -> &'static [Known] {
    match stream {
        Stream::Ecg => &[Known::HEART_RATE, Known::RHYTHM, Known::RHYTHM_RATE, Known::ECG_QUALITY],
        Stream::Ppg => &[Known::PULSE_RATE, Known::PPG_QUALITY],
        Stream::Acceleration => &[Known::MOTION],
        Stream::Impedance => &[],
    }
}

/// Total number of quantities that can be derived from all signals.
pub(crate) const MAX_RESULTS: usize =
    results(Stream::Ecg).len() + results(Stream::Ppg).len() + results(Stream::Acceleration).len();

pub(crate) struct Analysis {
    monitor: Box<Monitor>,
    /// The device's signals, each with the time of its latest samples.
    streams: Vec<(Stream, Monotonic)>,
    pub(crate) ecg_hz: u16,
    pub(crate) simulated: bool,
}

impl Analysis {
    /// Creates the signal analysis, or returns `None` if a sample rate is unsupported. A PPG or acceleration rate of 0
    /// means that the device lacks that sensor.
    pub(crate) fn new([ecg_hz, ppg_hz, acceleration_hz]: [u16; 3], simulated: bool) -> Option<Self> {
        let mut rates = SampleRates { ecg_hz, ..SampleRates::default() };
        let mut streams = vec![(Stream::Ecg, Monotonic(0))];
        for (stream, rate, hz) in [
            (Stream::Ppg, &mut rates.ppg_hz, ppg_hz),
            (Stream::Acceleration, &mut rates.acceleration_hz, acceleration_hz),
        ] {
            if hz > 0 {
                *rate = hz;
                streams.push((stream, Monotonic(0)));
            }
        }
        let mut monitor = Box::new(Monitor::new(rates, Calibration::V1).ok()?);
        monitor.set_electrodes(Electrodes::On);
        Some(Self { monitor, streams, ecg_hz, simulated })
    }

    /// Feeds interleaved samples to the analysis. Returns `None` if the device has no such signal or the last sample is
    /// incomplete.
    pub(crate) fn push(&mut self, stream: Stream, numbers: &[i32], now: Monotonic) -> Option<()> {
        let (_, heard) = self.streams.iter_mut().find(|(known, _)| *known == stream)?;
        match (stream, numbers.as_chunks::<2>(), numbers.as_chunks::<3>()) {
            (Stream::Ecg, ..) => {
                for microvolt in numbers {
                    self.monitor.push_ecg(*microvolt);
                }
            }
            (Stream::Ppg, (lights, []), _) => {
                for [red, infrared] in lights {
                    self.monitor.push_ppg(*red, *infrared);
                }
            }
            (Stream::Acceleration, _, (moves, [])) => {
                for axes in moves {
                    self.monitor.push_acceleration(*axes);
                }
            }
            _ => return None,
        }
        if !numbers.is_empty() {
            *heard = now;
        }
        Some(())
    }

    pub(crate) fn set_electrodes(&mut self, are_on: bool) {
        self.monitor.set_electrodes(if are_on { Electrodes::On } else { Electrodes::Off });
    }

    /// Returns the current analysis results plus the caller's quantities, which override results with the same code.
    pub(crate) fn sample(&mut self, own: Vec<Quantity>, now: Monotonic) -> Vec<Quantity> {
        for (stream, _) in self.streams.iter().filter(|(_, heard)| now.since(*heard) >= SIGNAL_TIMEOUT) {
            self.monitor.interrupt(*stream);
        }
        let none = Reason::NoSignal;
        let mut all = quantities(&Second {
            readings: self.monitor.readings(),
            body: Err(none),
            mcu: Err(none),
            imu: Err(none),
            acceleration: Err(none),
            raw_pulse: Err(none),
        });
        all.retain(|quantity| {
            self.streams
                .iter()
                .flat_map(|(stream, _)| results(*stream))
                .any(|known| quantity.code == known.code)
                && own.iter().all(|own| own.code != quantity.code)
        });
        all.extend(own);
        all
    }
}

#[cfg(test)]
mod tests {
    use protocol::{reading::Reason, rhythm::Rhythm};

    use super::*;

    #[test]
    fn flat_ecg_is_asystole_unless_lead_off_or_interrupted() {
        for (are_on, count, expected) in [
            (true, 250, Ok(Rhythm::ASYSTOLE)),
            (false, 250, Err(Reason::LEAD_OFF)),
            (true, 0, Err(Reason::NO_SIGNAL)),
        ] {
            let mut analysis = Analysis::new([250, 0, 0], true).unwrap();
            let beats: Vec<i32> =
                (0..5_000_i32).map(|n| (1_000 - 100 * (n % 200 - 100).abs()).max(0)).collect();
            analysis.push(Stream::Ecg, &beats, Monotonic(20_000)).unwrap();
            let own = Known::HEART_RATE.measured(74, 0);
            let sample = analysis.sample(vec![own.clone()], Monotonic(20_000));
            assert_eq!(
                (Rhythm::of(&sample), sample.len(), sample.last()),
                (Some(Ok(Rhythm::NO_FINDING)), 3, Some(&own))
            );
            if !are_on {
                analysis.set_electrodes(false);
            }
            analysis.push(Stream::Ecg, &vec![0; 10 * count], Monotonic(30_000)).unwrap();
            assert_eq!(Rhythm::of(&analysis.sample(Vec::new(), Monotonic(30_000))), Some(expected));
        }
    }
}
