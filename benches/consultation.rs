//! Measures how a 20 MB photo upload affects the latency of samples, alarms and emergency broadcasts, and how quickly a
//! long conversation opens.
//!
//! ```text
//! cargo bench -p benches --bench consultation              about two minutes
//! cargo bench -p benches --bench consultation -- --test    smoke test
//! ```

#![expect(clippy::print_stdout, reason = "this program prints its results")]

use benches::{consultation, markdown::aligned, table};

fn main() {
    if std::env::args().any(|argument| argument == "--test") {
        print!("{}", aligned(&consultation::measure(100, 1, &[60])));
    } else {
        let table = consultation::measure(1_000, 10, &[50, 10_000, 100_000]);
        print!("{}", aligned(&table));
        table::save("consultation", &table);
    }
}
