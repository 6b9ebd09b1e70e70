//! Measures disk space and write volume per sample, and the cost of using a long patient history.
//!
//! ```text
//! cargo bench -p benches --bench years               an hour of 20 wearables, then a month of one; a few minutes
//! cargo bench -p benches --bench years -- --year     a year of one wearable: 31 million samples, 2 GB of disk
//! cargo bench -p benches --bench years -- --sizing   disk space per sample, by number of wearables
//! cargo bench -p benches --bench years -- --test     smoke test
//! ```

#![expect(clippy::print_stdout, reason = "this program prints its results")]

use benches::{
    long_term_storage::{self, Size},
    markdown::aligned,
    table,
};

fn main() {
    let has = |flag: &str| std::env::args().any(|argument| argument == flag);
    if has("--sizing") {
        for wearables in [30, 1_000, 5_000] {
            println!(
                "{wearables} wearables: {} bytes per sample",
                long_term_storage::bytes_per_sample(wearables)
            );
        }
        return;
    }
    let size = if has("--test") {
        Size { wearables: 3, seconds: 20, days: 0 }
    } else {
        Size { wearables: 20, seconds: 3_600, days: if has("--year") { 365 } else { 30 } }
    };
    let table = long_term_storage::measure(size);
    print!("{}", aligned(&table));
    if !has("--test") {
        table::save("years", &table);
    }
}
