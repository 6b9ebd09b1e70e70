//! Measures the cost of previewing alarm limits against stored samples.
//!
//! ```text
//! cargo bench -p benches --bench rehearsal               a day of 12 wearables; a few minutes, mostly to generate it
//! cargo bench -p benches --bench rehearsal -- --test     smoke test
//! ```

#![expect(clippy::print_stdout, reason = "this program prints its results")]

use benches::{limit_preview, markdown::aligned};

fn main() {
    let is_smoke = std::env::args().any(|argument| argument == "--test");
    print!(
        "{}",
        aligned(&if is_smoke { limit_preview::measure(2, 1) } else { limit_preview::measure(12, 24) })
    );
}
