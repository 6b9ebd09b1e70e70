//! SIMULATED ECG and PPG signals: a few seconds of the shipped recordings, cut at whole beats and played in a loop.

use crate::clock::TICKS_PER_SECOND;

static ECG: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/ecg.i8"));
static INFRARED: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/infrared.i8"));

pub(crate) const ECG_HZ: u16 = 360;
/// Microvolts per stored ECG step.
const ECG_STEP: i32 = 5;
/// Infrared counts per stored step.
const INFRARED_STEP: i32 = 3;
/// Baseline red and infrared levels, in 18-bit sensor counts.
const LAMPS: [i32; 2] = [60_000, 90_000];
/// Red pulse amplitude per 1000 of infrared amplitude at 97 % saturation: R = 0.427 (from the calibration 111.3 - 33.5
/// R), times the ratio of the baseline levels.
const RED: i32 = 427 * 60 / 90;

/// Playback position in the simulated signals.
#[derive(Debug, Default)]
pub(crate) struct Signals {
    ecg: Cursor,
    light: Cursor,
    /// ECG samples that are due, in hundredths.
    due: u32,
}

impl Signals {
    /// Returns one tick's ECG samples (3 or 4), in microvolts.
    pub(crate) fn ecg(&mut self) -> impl Iterator<Item = i32> {
        self.due += u32::from(ECG_HZ);
        let samples = self.due / TICKS_PER_SECOND;
        self.due %= TICKS_PER_SECOND;
        (0..samples).map(|_| self.ecg.next(ECG) * ECG_STEP)
    }

    /// Returns one tick's red and infrared sample, in 18-bit sensor counts.
    pub(crate) fn light(&mut self) -> [i32; 2] {
        let [red, infrared] = LAMPS;
        let pulse = self.light.next(INFRARED) * INFRARED_STEP;
        [red + pulse * RED / 1_000, infrared + pulse]
    }
}

/// The current position and value in a delta-encoded signal.
#[derive(Debug, Default)]
struct Cursor {
    at: usize,
    level: i32,
}

impl Cursor {
    fn next(&mut self, changes: &[u8]) -> i32 {
        self.level += changes.get(self.at).map_or(0, |change| i32::from(change.cast_signed()));
        self.at = (self.at + 1) % changes.len();
        self.level
    }
}
