//! Measures the time and memory needed to export samples as CSV and FHIR.
//!
//! ```text
//! cargo bench -p benches --bench export               1.7 million samples; a few minutes, mostly to generate them
//! cargo bench -p benches --bench export -- --test     smoke test with one hour of samples
//! ```
#![expect(clippy::print_stdout, reason = "this program prints its results")]

use benches::{export, markdown::aligned};

fn main() {
    let is_smoke = std::env::args().any(|argument| argument == "--test");
    print!("{}", aligned(&if is_smoke { export::measure(2, 1) } else { export::measure(20, 24) }));
}
