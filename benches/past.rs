//! Measures how the cost of common database operations depends on the amount of stored history. The databases are
//! measured in turn, so that machine load affects them equally.
//!
//! ```text
//! cargo bench -p benches --bench past              0, 10 000 and 1 000 000 samples; a few minutes and 2 GB of disk
//! cargo bench -p benches --bench past -- --latest  only the latest blood pressure, after an hour and a year
//! cargo bench -p benches --bench past -- --test    smoke test
//! ```

#![expect(clippy::print_stdout, reason = "this program prints its results")]

use benches::{history_cost, latest_value, markdown::aligned, table};

fn main() {
    let is_smoke = std::env::args().any(|argument| argument == "--test");
    let is_latest_only = std::env::args().any(|argument| argument == "--latest");
    let pasts: &[u64] = if is_smoke { &[0, 100, 1_000] } else { &[0, 10_000, 1_000_000] };
    let operations = if is_latest_only { String::new() } else { history_cost::measure(pasts) + "\n" };
    let table = operations + &latest_value::measure(if is_smoke { 3 } else { 365 * 24 });
    print!("{}", aligned(&table));
    if !is_smoke {
        table::save("past", &table);
    }
}
