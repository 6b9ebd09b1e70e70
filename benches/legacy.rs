//! Measures the CPU cost of storing a legacy device's record and forwarding it to MQTT, against a baseline loop that
//! only reads and decrypts.
//!
//! ```text
//! cargo bench -p benches --bench legacy              1 000 devices, and 100 with mosquitto; about six minutes
//! cargo bench -p benches --bench legacy -- --test    smoke test
//! ```

#![expect(clippy::print_stdout, reason = "this program prints its results")]

use benches::{legacy, markdown::aligned, table};

fn main() {
    let is_smoke = std::env::args().any(|argument| argument == "--test");
    let mut table = format!("{}\n", legacy::HEAD);
    for (devices, has_bridge) in [(1_000, false), (100, true)] {
        // Run long enough to include the compaction of samples into files, which starts every minute.
        let (devices, seconds) = if is_smoke { (devices / 100, 1) } else { (devices, 150) };
        table += &(legacy::measure(devices, seconds, has_bridge) + "\n");
    }
    print!("{}", aligned(&table));
    if !is_smoke {
        table::save("legacy", &table);
    }
}
