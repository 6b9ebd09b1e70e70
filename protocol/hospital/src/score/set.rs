//! The SIMULATED readings that the forest is grown from.

use super::{Row, dice::Dice};

const ROWS: usize = 4_096;
/// The share of values that lie anywhere in their range. A forest cuts only between values that it has seen: grown from the healthy
/// alone, it finds an SpO2 of 70 no stranger than one of 93.
const ASTRAY: f64 = 0.03;

/// Mean and deviation for a resting adult, then the range, in the order of the inputs. Chosen by hand, not measured.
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

/// 4 096 SIMULATED readings; those of [`SEED`](super::SEED) are what the model was trained on.
#[must_use]
pub fn simulated(seed: u64) -> Vec<Row> {
    let mut dice = Dice(seed);
    let mut value = |[mean, deviation, low, high]: [f64; 4]| {
        let is_astray = dice.between(0.0, 1.0) < ASTRAY;
        let value = if is_astray { dice.between(low, high) } else { dice.around(mean, deviation) };
        (value.clamp(low, high) * 10.0).round() / 10.0
    };
    (0..ROWS).map(|_| VALUES.map(&mut value)).collect()
}
