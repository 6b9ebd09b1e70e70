//! Builds a pulse waveform from a legacy device's records, without I/O. The device cannot receive waveform requests, so
//! the gateway answers them.

use std::time::Duration;

use pico::{Encoding, PERIOD};
use protocol::{
    id::BootId,
    time::Monotonic,
    vitals::{Decimal, SampleTime},
    waveform::{Packed, Signal, Waveform, WaveformRequest},
};

use super::saving::Received;

/// The window over which a device's sample rate is measured; legacy devices do not report it.
const RATE_WINDOW_MS: u64 = 5_000;
/// A longer gap between records counts as a network delay and restarts the rate measurement.
const PAUSE_MS: u64 = 1_500;

/// The pulse waveform state of one legacy session.
#[derive(Debug)]
pub(super) struct Wave {
    boot: BootId,
    wanted_until: Monotonic,
    rate_millihertz: u32,
    /// Time and sequence number of the record at which the current rate measurement began.
    since: Option<(u64, u64)>,
    /// When the last record arrived, in milliseconds.
    last: u64,
}

impl Wave {
    pub(super) fn new(boot: BootId) -> Self {
        Self {
            boot,
            wanted_until: Monotonic(0),
            rate_millihertz: 1_000_000_000 / PERIOD.subsec_micros(),
            since: None,
            last: 0,
        }
    }

    /// Registers a waveform request. Returns an empty waveform if the device lacks the requested signal.
    pub(super) fn handle_request(&mut self, request: WaveformRequest, now: Monotonic) -> Option<Waveform> {
        let WaveformRequest { signal, seconds } = request;
        if signal == Signal::PULSE {
            self.wanted_until = now + Duration::from_secs(seconds.into());
        }
        (signal != Signal::PULSE && seconds > 0).then(|| self.waveform(signal, &[]))
    }

    /// Updates the measured rate and returns the records as a waveform segment if a request is active.
    pub(super) fn push_records(&mut self, records: &[Received], now: Monotonic) -> Option<Waveform> {
        let (at, seq) = records.last().map(|last| (last.at.since_boot_ms, last.seq.0))?;
        if at - std::mem::replace(&mut self.last, at) > PAUSE_MS {
            self.since = None;
        }
        let (since, first) = *self.since.get_or_insert((at, seq));
        if at - since >= RATE_WINDOW_MS {
            let measured = u32::try_from((seq - first) * 1_000_000 / (at - since)).unwrap_or(u32::MAX).max(1);
            // Ignore rate changes of up to 10 %, because displays restart a waveform when its rate changes.
            if measured.abs_diff(self.rate_millihertz) > self.rate_millihertz / 10 {
                self.rate_millihertz = measured;
            }
            self.since = Some((at, seq));
        }
        (now < self.wanted_until).then(|| self.waveform(Signal::PULSE, records))
    }

    fn waveform(&self, signal: Signal, records: &[Received]) -> Waveform {
        #[expect(
            clippy::cast_possible_truncation,
            reason = "the cast saturates only at values far beyond any sensor's range"
        )]
        let millivolts = |received: &Received| (received.record.pulse().to_f64() * 1_000.0).round() as i32;
        let first = records.first();
        Waveform {
            signal,
            boot: self.boot,
            first: first.map_or(0, |first| first.seq.0),
            taken: first.map_or(SampleTime { since_boot_ms: 0, wall: None }, |first| first.at),
            rate_millihertz: self.rate_millihertz,
            scale: Decimal { mantissa: 1, exponent: -3 },
            unit: "V".into(),
            simulated: first.is_some_and(|first| first.encoding == Encoding::Simulator),
            samples: Packed::pack(&records.iter().map(millivolts).collect::<Vec<_>>()).0,
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::id::Seq;

    use super::*;

    #[test]
    fn waveform_is_sent_on_request_at_the_measured_rate() {
        let mut wave = Wave::new(BootId(1));
        let ask = |signal| WaveformRequest { signal, seconds: 10 };
        assert!(wave.handle_request(ask(Signal::ECG), Monotonic(0)).unwrap().samples.is_empty());
        assert_eq!(wave.handle_request(ask(Signal::PULSE), Monotonic(0)), None);
        let record = pico::Record([Decimal { mantissa: 183, exponent: -2 }; 7]);
        let pieces = (0..200).filter_map(|n| {
            let at = SampleTime { since_boot_ms: n * 100, wall: None };
            wave.push_records(
                &[Received { seq: Seq(n), at, record, encoding: Encoding::Device, is_replayed: false }],
                Monotonic(n * 100),
            )
        });
        let pieces: Vec<_> = pieces.map(|piece| (piece.rate_millihertz, piece.samples.unpack())).collect();
        assert_eq!((pieces.len(), &pieces[0], pieces[99].0), (100, &(19_300, vec![1_830]), 10_000));
    }
}
