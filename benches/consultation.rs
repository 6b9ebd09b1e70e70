//! What a picture of 20 MB on its way does to the times of vitals, alarms and emergencies; and how soon a long conversation opens.
//!
//! ```text
//! cargo bench -p benches --bench consultation              some two minutes
//! cargo bench -p benches --bench consultation -- --test    little, to see that it runs
//! ```

#![expect(clippy::print_stdout, reason = "the table is what this program is for")]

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
