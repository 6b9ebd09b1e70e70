//! Instruction budgets: the most recently accepted instruction counts, stored in `budgets.toml`.

use std::{collections::BTreeMap, fs};

/// How far an instruction count may exceed its budget before the run fails.
pub const TOLERANCE_PERCENT: u64 = 5;

/// Seconds of signal processed by each operation whose name begins with `signals`.
pub const SIGNAL_SECONDS: u32 = 10;

/// Instruction counts by operation name.
pub type Counts = BTreeMap<String, u64>;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/budgets.toml");

/// Reads the budgets from `budgets.toml`.
#[must_use]
pub fn committed() -> Counts {
    toml::from_str(&fs::read_to_string(FILE).unwrap()).unwrap()
}

/// Whether an instruction count is within its budget plus the tolerance.
#[must_use]
pub const fn allows(budget: u64, count: u64) -> bool {
    count <= budget * (100 + TOLERANCE_PERCENT) / 100
}

/// Writes `counts` to `budgets.toml` as the new budgets.
pub fn accept(counts: &Counts) {
    let head =
        format!("# Instructions of one operation; a count more than {TOLERANCE_PERCENT} % over fails CI.\n");
    let head = head + "# Written by: cargo instructions --accept\n";
    fs::write(FILE, head + &toml::to_string(counts).unwrap()).unwrap();
}
