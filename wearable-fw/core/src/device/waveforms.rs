//! Bounded buffers for the waveforms that the gateway requested. They are polled only after pending vital signs have
//! been sent.

use alloc::vec::Vec;
use core::time::Duration;

use protocol::{
    id::BootId,
    time::Monotonic,
    vitals::{Decimal, SampleTime},
    waveform::{MAX_SAMPLES, Packed, Signal, Waveform, WaveformRequest},
};

/// A waveform signal that a board can stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Track {
    /// The signal's identifier.
    pub signal: Signal,
    /// Samples per 1000 s.
    pub rate_millihertz: u32,
    /// The value of one sample count, in `unit`.
    pub scale: Decimal,
    /// UCUM unit.
    pub unit: &'static str,
}

impl Track {
    fn duration(&self, samples: u64) -> Duration {
        Duration::from_millis(samples.saturating_mul(1_000_000) / u64::from(self.rate_millihertz.max(1)))
    }
}

#[derive(Debug)]
struct ActiveStream {
    until: Monotonic,
    /// The index of the first buffered sample.
    first: u64,
    /// The time of the last buffered sample, in milliseconds since boot.
    last_ms: u64,
    simulated: bool,
    waiting: Vec<i32>,
}

#[derive(Debug)]
struct Channel {
    track: Track,
    /// Samples taken since boot, whether or not they were streamed.
    taken: u64,
    running: Option<ActiveStream>,
}

#[derive(Debug)]
pub(super) struct Waveforms(Vec<Channel>);

impl Waveforms {
    pub(super) fn new(tracks: &[Track]) -> Self {
        Self(tracks.iter().map(|track| Channel { track: *track, taken: 0, running: None }).collect())
    }

    /// Starts, extends or stops a waveform stream. Returns false if the device lacks the signal.
    pub(super) fn request(&mut self, request: WaveformRequest, now: Monotonic) -> bool {
        let Some(channel) = self.0.iter_mut().find(|channel| channel.track.signal == request.signal) else {
            return false;
        };
        let until = now + Duration::from_secs(request.seconds.into());
        match (&mut channel.running, request.seconds) {
            (running, 0) => *running = None,
            (Some(running), _) => running.until = until,
            (running @ None, _) => {
                let first = channel.taken;
                *running =
                    Some(ActiveStream { until, first, last_ms: 0, simulated: false, waiting: Vec::new() });
            }
        }
        true
    }

    /// Stops all waveform streams when the session ends.
    pub(super) fn stop(&mut self) {
        self.0.iter_mut().for_each(|channel| channel.running = None);
    }

    /// Buffers new samples if their signal is being streamed. On overflow, older samples are dropped, leaving a gap in
    /// the sample indices.
    pub(super) fn take(
        &mut self,
        signal: Signal,
        samples: &[i32],
        simulated: bool,
        since_boot_ms: u64,
        now: Monotonic,
    ) {
        let Some(channel) = self.0.iter_mut().find(|channel| channel.track.signal == signal) else { return };
        let first = channel.taken;
        channel.taken += samples.len() as u64;
        let Some(running) = &mut channel.running else { return };
        if now >= running.until {
            channel.running = None;
            return;
        }
        if running.simulated != simulated || running.waiting.len() + samples.len() > MAX_SAMPLES {
            running.waiting.clear();
        }
        if running.waiting.is_empty() {
            running.first = first;
        }
        let skipped = samples.len().saturating_sub(MAX_SAMPLES);
        running.first += skipped as u64;
        running.waiting.extend(samples.iter().skip(skipped));
        running.last_ms = since_boot_ms;
        running.simulated = simulated;
    }

    /// Returns a batch from the first signal with at least 250 ms of buffered samples.
    pub(super) fn poll(&mut self, boot: BootId, wall: impl Fn(u64) -> SampleTime) -> Option<Waveform> {
        let channel = self.0.iter_mut().find(|channel| {
            let waiting = channel.running.as_ref().map_or(0, |running| running.waiting.len() as u64);
            waiting > 0 && channel.track.duration(waiting) >= Duration::from_millis(250)
        })?;
        let running = channel.running.as_mut()?;
        let length = channel.track.duration(running.waiting.len() as u64);
        let (samples, packed) = Packed::pack(&running.waiting);
        let since_boot_ms =
            running.last_ms.saturating_sub(u64::try_from(length.as_millis()).unwrap_or(u64::MAX));
        let Track { signal, rate_millihertz, scale, unit } = channel.track;
        let waveform = Waveform {
            signal,
            boot,
            first: running.first,
            taken: wall(since_boot_ms),
            rate_millihertz,
            scale,
            unit: unit.into(),
            simulated: running.simulated,
            samples,
        };
        running.waiting.drain(..packed);
        running.first += packed as u64;
        Some(waveform)
    }

    /// Returns the empty waveform that reports an unsupported signal.
    pub(super) fn unsupported(signal: Signal, boot: BootId, taken: SampleTime) -> Waveform {
        let (samples, _) = Packed::pack(&[]);
        let scale = Decimal { mantissa: 1, exponent: 0 };
        Waveform {
            signal,
            boot,
            first: 0,
            taken,
            rate_millihertz: 1_000,
            scale,
            unit: "1".into(),
            simulated: false,
            samples,
        }
    }

    /// Returns whether `signal` is being streamed.
    pub(super) fn wanted(&self, signal: Signal) -> bool {
        self.0.iter().any(|channel| channel.track.signal == signal && channel.running.is_some())
    }
}
