//! What a record of an old device costs, stored and at a broker, beside a loop that only reads and decrypts it.
//!
//! ```text
//! cargo bench -p benches --bench legacy              1 000 devices, and 100 with mosquitto; some six minutes
//! cargo bench -p benches --bench legacy -- --test    few, to see that it runs
//! ```

#![expect(clippy::print_stdout, reason = "the table is what this program is for")]

use benches::{legacy, markdown::aligned, table};

fn main() {
    let is_smoke = std::env::args().any(|argument| argument == "--test");
    let mut table = format!("{}\n", legacy::HEAD);
    for (devices, has_bridge) in [(1_000, false), (100, true)] {
        // Long enough for samples to be moved into files, which begins each minute.
        let (devices, seconds) = if is_smoke { (devices / 100, 1) } else { (devices, 150) };
        table += &(legacy::measure(devices, seconds, has_bridge) + "\n");
    }
    print!("{}", aligned(&table));
    if !is_smoke {
        table::save("legacy", &table);
    }
}
