//! Anomaly detection by machine learning: scores how unusual a reading is, using an isolation forest trained on
//! SIMULATED readings at first use. Model card: docs/guides/integrations/anomaly-score.md.

mod forest;
mod prng;
mod training_set;

use std::sync::LazyLock;

pub use self::training_set::simulated;
use self::{forest::Forest, prng::SplitMix64};

/// The model version, stored with each score. Increase it with any change that affects scores.
pub const VERSION: u16 = 1;
/// The random seed for the training set and the trees.
pub const SEED: u64 = 42;
/// The disclaimer to show with an anomaly score.
pub const NOTICE: &str =
    "The score replaces neither NEWS2 nor an alarm. Trained on SIMULATED data; not a medical device.";

/// One in this many training rows exceeds the anomaly threshold, equivalent to scikit-learn's `contamination` of 0.2.
const ROWS_PER_ANOMALY: usize = 5;

/// Values in the order of [`INPUTS`](crate::INPUTS).
pub type Row = [f64; 11];

/// An anomaly score. Higher is more unusual.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Score {
    /// 1 minus scikit-learn's `decision_function`. Values above 1 are unusual.
    pub original: f64,
    /// The score scaled to the range 0 to 1. Values above 0.5 are unusual.
    pub normalized: f64,
}

struct Model {
    forest: Forest,
    /// The lowest isolation score in the training set.
    floor: f64,
    /// The isolation score above which a reading is unusual.
    border: f64,
}

static MODEL: LazyLock<Model> = LazyLock::new(|| {
    let set = simulated(SEED);
    let forest = Forest::grow(&set, &mut SplitMix64(SEED + 1));
    let mut all: Vec<f64> = set.iter().map(|row| forest.isolation(row)).collect();
    all.sort_by(f64::total_cmp);
    let at = |rank: usize| all.get(rank).copied().unwrap_or_default();
    Model { forest, floor: at(0), border: at(all.len() - all.len() / ROWS_PER_ANOMALY) }
});

/// Scores values given in the order of [`INPUTS`](crate::INPUTS). Returns `None` if any is missing or not finite.
#[must_use]
pub fn of(values: &[Option<f64>; 11]) -> Option<Score> {
    let mut row = Row::default();
    for (place, value) in row.iter_mut().zip(values) {
        *place = value.filter(|value| value.is_finite())?;
    }
    let Model { forest, floor, border } = &*MODEL;
    let isolation = forest.isolation(&row);
    // Raw scores lie close together. Spread them without clipping, which would give all very ill patients the same
    // score.
    let distance = ((isolation - floor) / (border - floor)).max(0.0);
    Some(Score { original: 1.0 + isolation - border, normalized: 1.0 - (-distance).exp2() })
}

#[cfg(test)]
mod tests {
    use super::*;

    const WELL: Row = [72.0, 98.0, 120.0, 80.0, 16.0, 38.0, 21.0, 37.0, 7.0, 1.0, 95.0];
    const RESTLESS: Row = [88.0, 96.0, 130.0, 85.0, 18.0, 41.0, 21.0, 37.2, 9.0, 1.5, 110.0];
    const SEPTIC: Row = [135.0, 86.0, 80.0, 45.0, 30.0, 26.0, 50.0, 39.5, 19.0, 5.0, 190.0];

    fn score_with_input(input: usize, value: Option<f64>) -> Option<f64> {
        let mut values = WELL.map(Some);
        values[input] = value;
        of(&values).map(|score| score.normalized)
    }

    #[test]
    fn scores_are_fixed_for_the_model_version() {
        let scores = [WELL, RESTLESS, SEPTIC].map(|row| of(&row.map(Some)).unwrap());
        let scores = scores.map(|score| format!("{:.6} {:.4}", score.original, score.normalized)).join(", ");
        assert_eq!((VERSION, scores.as_str()), (1, "0.934437 0.0040, 0.989553 0.4420, 1.391764 0.9919"));
    }

    #[test]
    fn single_outlier_raises_score_but_may_stay_below_threshold() {
        let beyond = [
            (0, 180.0),
            (1, 70.0),
            (2, 220.0),
            (3, 130.0),
            (4, 40.0),
            (5, 15.0),
            (6, 100.0),
            (7, 41.0),
            (8, 30.0),
            (9, 10.0),
            (10, 400.0),
        ];
        for (input, value) in beyond {
            assert!(score_with_input(input, Some(value)).unwrap() > 0.5, "{input}: {value}");
        }
        // These dangerous values score below the threshold; the model card warns about them.
        for (input, value) in [(0, 30.0), (0, 0.0), (2, 60.0), (4, 4.0), (10, 30.0)] {
            assert!((0.35..0.5).contains(&score_with_input(input, Some(value)).unwrap()), "{input}: {value}");
        }
    }

    #[test]
    fn score_requires_all_inputs_to_be_finite() {
        for input in 0..11 {
            for lacking in [None, Some(f64::NAN), Some(f64::INFINITY)] {
                assert_eq!(score_with_input(input, lacking), None);
            }
            assert!((0.0..1.0).contains(&score_with_input(input, Some(f64::MAX)).unwrap()));
        }
    }
}
