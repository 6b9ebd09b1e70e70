//! How soon a heart that stops is an alarm and on a screen in a ward of a thousand patients, on a disk that works and on one that takes
//! nothing; what it costs to watch over them; and what follows when all of them lose their devices at once.
//!
//! ```text
//! cargo bench -p benches --bench alarms              1 000 patients; some two minutes
//! cargo bench -p benches --bench alarms -- --test    few, to see that it runs
//! ```

#![expect(clippy::print_stdout, reason = "the table is what this program is for")]

use benches::{
    alarms::{self, Size},
    markdown::aligned,
    table,
};

fn main() {
    let is_smoke = std::env::args().any(|argument| argument == "--test");
    let size = if is_smoke {
        Size { patients: 10, hearts: 3, seconds: 1 }
    } else {
        Size { patients: 1_000, hearts: 300, seconds: 20 }
    };
    let table = alarms::measure(size);
    print!("{}", aligned(&table));
    if !is_smoke {
        table::save("alarms", &table);
    }
}
