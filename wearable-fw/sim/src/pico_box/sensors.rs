//! The legacy device's simulated sensors: six adjustable values and a looping ECG. Time is derived from the number of
//! records sent.

use std::sync::Arc;

use pico::{PERIOD, Record, SIMULATOR_CYCLE};
use protocol::vitals::Decimal;

use crate::{
    act::Body,
    recording::{Fault, Level, Recording},
};

/// ECG downsampling factor, from 360 Hz to 72 Hz.
const DOWNSAMPLE_FACTOR: usize = 5;
/// Offset added to the ECG, in thousandths of the record's unit.
const ECG_OFFSET: i32 = 2_000;

#[derive(Debug, Clone)]
pub(crate) struct Sensors {
    pub(crate) sent: u64,
    /// Body, MCU and MPU temperatures in 0.01 C, then x, y and z acceleration in mg.
    levels: [Level; 6],
    /// One loop of the ECG, in microvolts.
    ecg: Arc<[i32]>,
}

impl Sensors {
    pub(super) fn new() -> Result<Self, Fault> {
        let length = usize::try_from(SIMULATOR_CYCLE).unwrap_or_default() * DOWNSAMPLE_FACTOR;
        let recorded: Vec<i32> = Recording::shipped_ecg()?.values().take(length).collect();
        let mut sorted = recorded.clone();
        let baseline = *sorted.select_nth_unstable(length / 2).1;
        // Keep each group's most extreme sample, because plain decimation would miss the tip of most R peaks.
        let farthest = |some: &[i32]| some.iter().copied().max_by_key(|value| value.abs_diff(baseline));
        let ecg = recorded.chunks(DOWNSAMPLE_FACTOR).filter_map(farthest).collect();
        Ok(Self { sent: 0, levels: [3_660, 2_370, 2_340, 0, 0, 0].map(Level::new), ecg })
    }

    /// Applies a change to a sensor value. Returns false if the legacy device has no such sensor.
    pub(super) fn act(&mut self, body: Body) -> bool {
        let (at, change) = match body {
            Body::Temperature(change) => (0, change),
            Body::Mcu(change) => (1, change),
            Body::Imu(change) => (2, change),
            Body::Acceleration(axis, change) => (3 + axis, change),
            _ => return false,
        };
        let second = self.second();
        self.levels.get_mut(at).map(|level| level.change(change, second)).is_some()
    }

    /// Builds the next record, adding `noise` thousandths to its pulse signal.
    pub(crate) fn record(&self, noise: i32) -> Record {
        let [body, mcu, mpu, x, y, z] = self.levels.map(|level| level.at(self.second()));
        let pulse = self.coming_ecg().next().unwrap_or_default() + ECG_OFFSET + noise;
        Record(
            [body * 10, mcu * 10, pulse, x, y, z, mpu * 10]
                .map(|mantissa| Decimal { mantissa, exponent: -3 }),
        )
    }

    /// Returns one loop of the ECG, starting at the next sample to be sent.
    pub(crate) fn coming_ecg(&self) -> impl Iterator<Item = i32> {
        let (sent, coming) =
            self.ecg.split_at(usize::try_from(self.sent % SIMULATOR_CYCLE).unwrap_or_default());
        coming.iter().chain(sent).copied()
    }

    fn second(&self) -> u32 {
        u32::try_from(PERIOD.as_micros() * u128::from(self.sent) / 1_000_000).unwrap_or(u32::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_r_peak_keeps_its_height() {
        let peaks = |ecg: Vec<i32>| -> Vec<i32> {
            ecg.split(|value| *value < 900).filter_map(|peak| peak.iter().max().copied()).collect()
        };
        let recorded = peaks(Recording::shipped_ecg().unwrap().values().take(2_000).collect());
        assert!(recorded.len() >= 8, "{recorded:?}");
        assert_eq!(peaks(Sensors::new().unwrap().coming_ecg().collect()), recorded);
    }
}
