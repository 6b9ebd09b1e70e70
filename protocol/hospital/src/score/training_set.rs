//! The SIMULATED training set for the isolation forest.

use super::{Row, prng::SplitMix64};

const ROWS: usize = 4_096;
/// The fraction of training values drawn uniformly from their whole range. A forest splits only between values that it
/// has seen, so with healthy data alone an SpO2 of 70 would score the same as 93.
const OUTLIER_FRACTION: f64 = 0.03;

/// For each input: the mean and standard deviation for a resting adult, then the minimum and maximum. These are chosen,
/// not measured.
const VALUES: [[f64; 4]; 11] = [
    [75.0, 9.0, 25.0, 160.0],
    [97.5, 1.2, 78.0, 100.0],
    [120.0, 10.0, 60.0, 210.0],
    [78.0, 7.0, 30.0, 130.0],
    [16.0, 2.0, 4.0, 36.0],
    [38.0, 2.5, 15.0, 65.0],
    [21.0, 0.5, 21.0, 80.0],
    [36.8, 0.3, 33.0, 41.0],
    [7.0, 1.3, 0.5, 20.0],
    [1.1, 0.3, 0.3, 6.0],
    [98.0, 12.0, 30.0, 240.0],
];

/// Generates 4,096 SIMULATED readings. [`SEED`](super::SEED) gives the model's training set.
#[must_use]
pub fn simulated(seed: u64) -> Vec<Row> {
    let mut dice = SplitMix64(seed);
    let mut value = |[mean, deviation, low, high]: [f64; 4]| {
        let is_astray = dice.between(0.0, 1.0) < OUTLIER_FRACTION;
        let value = if is_astray { dice.between(low, high) } else { dice.around(mean, deviation) };
        (value.clamp(low, high) * 10.0).round() / 10.0
    };
    (0..ROWS).map(|_| VALUES.map(&mut value)).collect()
}
