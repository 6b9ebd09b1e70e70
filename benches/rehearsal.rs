//! What it takes to rehearse other limits over what is stored.
//!
//! ```text
//! cargo bench -p benches --bench rehearsal               a day of 12 wearables; some minutes, most of them to make it
//! cargo bench -p benches --bench rehearsal -- --test     a small one, to see that it runs
//! ```

#![expect(clippy::print_stdout, reason = "the table is what this program is for")]

use benches::{markdown::aligned, rehearsal};

fn main() {
    let is_smoke = std::env::args().any(|argument| argument == "--test");
    print!("{}", aligned(&if is_smoke { rehearsal::measure(2, 1) } else { rehearsal::measure(12, 24) }));
}
