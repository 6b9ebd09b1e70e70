//! An isolation forest (Liu, Ting and Zhou, 2008): a reading is anomalous if few random splits separate it from the
//! rest.

use super::{Row, prng::SplitMix64};

const TREES: usize = 200;
/// The number of training rows per tree, which also sets the depth. The paper and scikit-learn use the same value.
const SAMPLE: usize = 256;
const DEPTH: u32 = SAMPLE.ilog2();

/// An isolation tree with root 1. A row moves from node n to 2n, or to 2n + 1 if its value exceeds the threshold. All
/// paths have equal length to avoid branch mispredictions.
struct Tree {
    /// Each node's input index and split threshold.
    cuts: [(u8, f64); SAMPLE],
    /// For each leaf, the estimated number of splits needed to isolate a row.
    ends: [f64; SAMPLE],
}

impl Tree {
    const EMPTY: Self = Self { cuts: [(0, f64::INFINITY); SAMPLE], ends: [0.0; SAMPLE] };

    fn grow(&mut self, node: usize, rows: Vec<&Row>, dice: &mut SplitMix64) {
        let mut inputs: Vec<u8> = (0..11).collect();
        while let Some(cut) = self.cuts.get_mut(node)
            && let Some(input) = dice.draw(&mut inputs)
        {
            let values = rows.iter().map(|row| value(row, input));
            let (low, high) = (values.clone().fold(f64::MAX, f64::min), values.fold(f64::MIN, f64::max));
            if low < high {
                *cut = (input, dice.between(low, high));
                let (above, below) = rows.into_iter().partition(|row| value(row, input) > cut.1);
                self.grow(2 * node, below, dice);
                self.grow(2 * node + 1, above, dice);
                return;
            }
        }
        let depth = node.ilog2();
        if let Some(end) = self.ends.get_mut((node << (DEPTH - depth)) - SAMPLE) {
            *end = f64::from(depth) + usual_cuts(rows.len());
        }
    }

    fn next(&self, node: usize, row: &Row) -> usize {
        2 * node + usize::from(self.cuts.get(node).is_some_and(|&(input, at)| value(row, input) > at))
    }
}

fn value(row: &Row, input: u8) -> f64 {
    row.get(usize::from(input)).copied().unwrap_or_default()
}

/// The average number of splits needed to isolate one of `rows` rows: c(n) in the isolation forest paper.
fn usual_cuts(rows: usize) -> f64 {
    (2..=rows).map(|n| 2.0 / n as f64).sum()
}

pub(super) struct Forest {
    trees: Vec<Tree>,
    /// The average path length, summed over all trees.
    usual_cuts: f64,
}

impl Forest {
    pub(super) fn grow(set: &[Row], dice: &mut SplitMix64) -> Self {
        let tree = |_| {
            let mut left = Vec::from_iter(set);
            let sample = (0..SAMPLE).filter_map(|_| dice.draw(&mut left)).collect();
            let mut tree = Tree::EMPTY;
            tree.grow(1, sample, dice);
            tree
        };
        Self { trees: (0..TREES).map(tree).collect(), usual_cuts: TREES as f64 * usual_cuts(SAMPLE) }
    }

    /// The anomaly score s of the isolation forest paper, from 0 to 1. Higher is more unusual.
    pub(super) fn isolation(&self, row: &Row) -> f64 {
        let mut nodes = [1; TREES];
        for _ in 0..DEPTH {
            for (node, tree) in nodes.iter_mut().zip(&self.trees) {
                *node = tree.next(*node, row);
            }
        }
        let cuts = nodes.iter().zip(&self.trees).filter_map(|(node, tree)| tree.ends.get(node - SAMPLE));
        (-cuts.sum::<f64>() / self.usual_cuts).exp2()
    }
}
