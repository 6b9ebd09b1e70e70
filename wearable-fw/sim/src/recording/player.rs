//! Plays a recording in a loop at variable speed, one second at a time. Integer arithmetic makes the output identical
//! on every platform.

use std::{ops::Range, sync::Arc};

use super::file::Recording;

/// Playback position steps per sample.
const PARTS: u64 = 100;

/// A recording with its playback position.
#[derive(Clone, Debug)]
pub(super) struct Player {
    recording: Arc<Recording>,
    /// The loop covers the sample indices `begin..end`.
    begin: u64,
    end: u64,
    /// The playback position, in hundredths of a sample.
    at: u64,
}

impl Player {
    /// Starts at second `start`, and loops over `length` seconds or, for `None`, the whole recording.
    pub(super) fn new(recording: Arc<Recording>, start: u32, length: Option<u32>) -> Self {
        let rate = u64::from(recording.rate_hz());
        let samples = u64::from(recording.seconds()) * rate;
        let start = u64::from(start % recording.seconds()) * rate;
        let (begin, end) = match length {
            Some(length) => (start, (start + u64::from(length.max(1)) * rate).min(samples)),
            None => (0, samples),
        };
        Self { recording, begin, end, at: start * PARTS }
    }

    /// Loops over a range of samples, starting `start` seconds into it.
    pub(super) fn within(recording: Arc<Recording>, samples: Range<u64>, start: u32) -> Self {
        let Range { start: begin, end } = samples;
        let at = begin + u64::from(start) * u64::from(recording.rate_hz()) % (end - begin);
        Self { recording, begin, end, at: at * PARTS }
    }

    /// Returns a player of a synthetic pulse wave that is synchronised with this ECG.
    pub(super) fn following_pulse(&self) -> Option<Self> {
        let recording = Arc::new(self.recording.following_pulse()?);
        let [begin, end, at] = [self.begin, self.end, self.at]
            .map(|place| place * u64::from(recording.rate_hz()) / u64::from(self.recording.rate_hz()));
        Some(Self { recording, begin, end, at })
    }

    /// Whether the next second falls in a gap in the recording.
    pub(super) fn is_in_gap(&self) -> bool {
        self.recording.is_gap(self.at / PARTS)
    }

    /// Returns the next second of samples, played at `percent` of the recorded speed.
    pub(super) fn second(&mut self, percent: u32) -> Vec<i32> {
        (0..self.recording.rate_hz()).map(|_| self.sample(percent)).collect()
    }

    fn sample(&mut self, percent: u32) -> i32 {
        let (place, part) = (self.at / PARTS, self.at % PARTS);
        let after = if place + 1 < self.end { place + 1 } else { self.begin };
        let [from, to] = [place, after].map(|place| i64::from(self.recording.value(place)));
        let between = from + (to - from) * part.cast_signed() / PARTS.cast_signed();
        self.at += u64::from(percent);
        let (begin, end) = (self.begin * PARTS, self.end * PARTS);
        if self.at >= end {
            self.at = begin + (self.at - end) % (end - begin);
        }
        i32::try_from(between).unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a 10 s ramp sampled at 100 Hz.
    fn ramp() -> Arc<Recording> {
        let mut bytes = b"vitalward-recording 1\ntitle: t\norigin: o\nlicence: l\nkind: ppg\nrate-hz: 100\nzero: 0\nstep: 10\nsamples: 1000\n\n".to_vec();
        bytes.extend((0_u16..1_000).flat_map(u16::to_le_bytes));
        Arc::new(Recording::parse(&bytes).unwrap())
    }

    #[test]
    fn normal_speed_reproduces_the_recording() {
        let mut player = Player::new(ramp(), 9, None);
        assert_eq!(player.second(100), (900..1_000).map(|value| value * 10).collect::<Vec<_>>());
        assert_eq!(player.second(100), (0..100).map(|value| value * 10).collect::<Vec<_>>());
    }

    #[test]
    fn speed_scales_the_playback_position() {
        let mut player = Player::new(ramp(), 0, None);
        let fast = player.second(150);
        assert_eq!((fast[1], fast[2], fast[99]), (15, 30, 1_485));
        let slow = player.second(50);
        assert_eq!((slow[0], slow[1]), (1_500, 1_505));
    }

    #[test]
    fn excerpt_loops() {
        let mut player = Player::new(ramp(), 2, Some(1));
        assert_eq!(player.second(100), player.second(100));
        assert_eq!(
            Player::new(ramp(), 12, Some(1)).second(100)[0],
            2_000,
            "a start past the end wraps around"
        );
    }
}
