//! What it takes to export samples as CSV and as FHIR.
//!
//! ```text
//! cargo bench -p benches --bench export               1.7 million samples; some minutes, most of them to make them
//! cargo bench -p benches --bench export -- --test     an hour, to see that it runs
//! ```
#![expect(clippy::print_stdout, reason = "the table is what this program is for")]

use benches::{export, markdown::aligned};

fn main() {
    let is_smoke = std::env::args().any(|argument| argument == "--test");
    print!("{}", aligned(&if is_smoke { export::measure(2, 1) } else { export::measure(20, 24) }));
}
