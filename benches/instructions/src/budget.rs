//! The budgets of the instruction counts: `budgets.toml` holds what was measured when somebody last decided that it is
//! right.

use std::{collections::BTreeMap, fs};

/// How far a count may be over its budget before the run fails.
pub const TOLERANCE_PERCENT: u64 = 5;

/// Seconds of signal behind a count whose name begins with `signals`.
pub const SIGNAL_SECONDS: u32 = 10;

/// Instructions by name.
pub type Counts = BTreeMap<String, u64>;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/budgets.toml");

/// The budgets as they are committed.
#[must_use]
pub fn committed() -> Counts {
    toml::from_str(&fs::read_to_string(FILE).unwrap()).unwrap()
}

/// Whether a count passes.
#[must_use]
pub const fn allows(budget: u64, count: u64) -> bool {
    count <= budget * (100 + TOLERANCE_PERCENT) / 100
}

/// Makes these the budgets.
pub fn accept(counts: &Counts) {
    let head =
        format!("# Instructions of one operation; a count more than {TOLERANCE_PERCENT} % over fails CI.\n");
    let head = head + "# Written by: cargo instructions --accept\n";
    fs::write(FILE, head + &toml::to_string(counts).unwrap()).unwrap();
}
