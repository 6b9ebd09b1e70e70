//! What a sample, a login, a list and an alert cost the store, by what it holds already. The stores take turns, so that
//! whatever slows the machine slows all of them.
//!
//! ```text
//! cargo bench -p benches --bench past              0, 10 000 and 1 000 000 samples; takes some minutes and 2 GB of disk
//! cargo bench -p benches --bench past -- --test    small ones, to see that it runs
//! ```

#![expect(clippy::print_stdout, reason = "the table is what this program is for")]

use benches::{markdown::aligned, past, table};

fn main() {
    let is_smoke = std::env::args().any(|argument| argument == "--test");
    let table = past::measure(if is_smoke { &[0, 100, 1_000] } else { &[0, 10_000, 1_000_000] });
    print!("{}", aligned(&table));
    if !is_smoke {
        table::save("past", &table);
    }
}
