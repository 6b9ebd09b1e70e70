//! SIMULATED: the signals of a person who is not there. Owns a few seconds of the shipped recordings, whole beats and whole
//! pulses, played over and over; they say nothing about anybody.

use crate::clock::TICKS_PER_SECOND;

static ECG: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/ecg.i8"));
static INFRARED: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/infrared.i8"));

pub(crate) const ECG_HZ: u16 = 360;
/// Microvolt per count.
const ECG_STEP: i32 = 5;
/// Infrared counts per stored step.
const INFRARED_STEP: i32 = 3;
/// Red and infrared without a pulse, counts of 18 bits.
const LAMPS: [i32; 2] = [60_000, 90_000];
/// What the blood of 97 % saturation takes of the red for each thousand that it takes of the infrared: ratio 0.427 of the
/// calibration 111.3 - 33.5 R, times the lamps'.
const RED: i32 = 427 * 60 / 90;

/// Where in the signals the person is.
#[derive(Debug, Default)]
pub(crate) struct Signals {
    ecg: Cursor,
    light: Cursor,
    /// ECG samples that are due, in hundredths.
    due: u32,
}

impl Signals {
    /// The ECG of a tick, 3 or 4 samples, microvolt.
    pub(crate) fn ecg(&mut self) -> impl Iterator<Item = i32> {
        self.due += u32::from(ECG_HZ);
        let samples = self.due / TICKS_PER_SECOND;
        self.due %= TICKS_PER_SECOND;
        (0..samples).map(|_| self.ecg.next(ECG) * ECG_STEP)
    }

    /// The light of a tick, red and infrared, counts of 18 bits.
    pub(crate) fn light(&mut self) -> [i32; 2] {
        let [red, infrared] = LAMPS;
        let pulse = self.light.next(INFRARED) * INFRARED_STEP;
        [red + pulse * RED / 1_000, infrared + pulse]
    }
}

/// A position in a signal that is stored as changes, and the level there.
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
