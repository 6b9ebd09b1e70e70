//! A RAM buffer of the most recent ECG, compressed to one byte per sample at 100 Hz.
//!
//! Each byte is the signed square root of the change from the previous decoded sample, in microvolts. Errors therefore
//! do not accumulate, and are small where the trace is flat: at most 10 uV for a change of 0.1 mV, and 32 uV for 1 mV.

use alloc::vec::Vec;

use super::slot::WORD;

pub(super) const HZ: u16 = 100;
pub(super) const PERIOD_MS: u64 = 10;
/// The ECG amplifier's input limit in microvolts.
const RAIL: i32 = 1_000_000;
/// ECG samples that arrive this late indicate a gap. The history is then cleared, because its timestamps would be
/// wrong.
const GAP_MS: u64 = 2_000;

#[derive(Debug, Default)]
pub(super) struct History {
    input_hz: u16,
    /// The delta-encoded ECG samples. The buffer never grows beyond its initial capacity.
    codes: Vec<u8>,
    /// The newest sample, decoded.
    level: i32,
    /// The time of the newest sample, in milliseconds since boot.
    pub(super) end_ms: u64,
    /// The resampling accumulator: a weighted sum of inputs that yields one 100 Hz sample when `weight` reaches
    /// `input_hz`.
    sum: i32,
    weight: u16,
}

impl History {
    pub(super) fn new(input_hz: u16, seconds: u8) -> Self {
        let codes = Vec::with_capacity(usize::from(seconds) * usize::from(HZ));
        Self { input_hz, codes, ..Self::default() }
    }

    pub(super) fn clear(&mut self) {
        self.codes.clear();
    }

    pub(super) fn push(&mut self, microvolts: &[i32], end_ms: u64) {
        let length_ms = microvolts.len().saturating_mul(1_000) / usize::from(self.input_hz);
        if end_ms.saturating_sub(self.end_ms) > length_ms as u64 + GAP_MS {
            self.clear();
        }
        for microvolt in microvolts {
            let microvolt = (*microvolt).clamp(-RAIL, RAIL);
            self.end_ms = end_ms;
            self.sum += microvolt * i32::from(HZ);
            self.weight += HZ;
            if let Some(excess) = self.weight.checked_sub(self.input_hz) {
                let carried = microvolt * i32::from(excess);
                self.encode((self.sum - carried) / i32::from(self.input_hz));
                (self.sum, self.weight) = (carried, excess);
            }
        }
    }

    fn encode(&mut self, microvolt: i32) {
        if self.codes.len() == self.codes.capacity() {
            self.codes.drain(..WORD);
        }
        let wanted = microvolt - self.level;
        let mut root = 0;
        while root < i8::MAX && i32::from(root) * (i32::from(root) + 1) < wanted.abs() {
            root += 1;
        }
        let code = if wanted < 0 { -root } else { root }.cast_unsigned();
        self.level += step(code);
        self.codes.push(code);
    }

    /// Returns up to `most` of the newest encoded samples, rounded down to whole flash words, and the signal level
    /// preceding them.
    pub(super) fn newest(&self, most: usize) -> (&[u8], i32) {
        let count = self.codes.len().min(most) / WORD * WORD;
        let codes = self.codes.get(self.codes.len() - count..).unwrap_or_default();
        (codes, codes.iter().fold(self.level, |level, code| level - step(*code)))
    }
}

/// Decodes one byte into a change of signal level, in microvolts.
pub(super) fn step(code: u8) -> i32 {
    let root = i32::from(code.cast_signed());
    root * root.abs()
}
