//! Measures the CPU cost of valid and forged MQTT monitor messages, against a baseline loop that only decrypts and
//! inserts.
//!
//! ```text
//! cargo bench -p benches --bench hospital              1 000 devices, 1 000 under a flood, and 10 000; about five minutes
//! cargo bench -p benches --bench hospital -- 5000      only this many devices
//! cargo bench -p benches --bench hospital -- --test    smoke test
//! ```

#![expect(clippy::print_stdout, reason = "this program prints its results")]

use benches::{hospital, markdown::aligned, table};

/// The gateway runs in this process, so it needs the program's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() {
    let is_smoke = std::env::args().any(|argument| argument == "--test");
    // Run long enough for replay-detection entries to expire and for samples to be compacted into files.
    let only = std::env::args().find_map(|argument| argument.parse().ok());
    let runs: &[_] = match only {
        _ if is_smoke => &[(100, 200, 1)],
        Some(devices) => &[(devices, 0, 90)],
        None => &[(1_000, 0, 90), (1_000, 20_000, 90), (10_000, 0, 90)],
    };
    let mut table = format!("{}\n", hospital::HEAD);
    for (devices, wrong, seconds) in runs {
        table += &(hospital::measure(*devices, *wrong, *seconds) + "\n");
    }
    print!("{}", aligned(&table));
    if !is_smoke && only.is_none() {
        table::save("hospital", &table);
    }
}
