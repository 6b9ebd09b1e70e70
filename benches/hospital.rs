//! What a message of a hospital's device costs, beside a loop that only decrypts and inserts it; and what a wrong one costs.
//!
//! ```text
//! cargo bench -p benches --bench hospital              1 000 devices, the same in a flood, and 10 000; some five minutes
//! cargo bench -p benches --bench hospital -- --test    few, to see that it runs
//! ```

#![expect(clippy::print_stdout, reason = "the table is what this program is for")]

use benches::{hospital, markdown::aligned, table};

fn main() {
    let is_smoke = std::env::args().any(|argument| argument == "--test");
    // Long enough for marks to be forgotten, and samples to be moved into files.
    let runs: &[_] =
        if is_smoke { &[(100, 200, 1)] } else { &[(1_000, 0, 90), (1_000, 20_000, 90), (10_000, 0, 90)] };
    let mut table = format!("{}\n", hospital::HEAD);
    for (devices, wrong, seconds) in runs {
        table += &(hospital::measure(*devices, *wrong, *seconds) + "\n");
    }
    print!("{}", aligned(&table));
    if !is_smoke {
        table::save("hospital", &table);
    }
}
