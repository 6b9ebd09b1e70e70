//! Benchmarks alarms in a ward of 1 000 patients: asystole alarm latency with a working disk, a full disk and a
//! flooded portal, the CPU cost of monitoring, and the effect of losing all devices at once.
//!
//! ```text
//! cargo bench -p benches --bench alarms              1 000 patients; about three minutes
//! cargo bench -p benches --bench alarms -- --small   100 patients, for an unoptimised build
//! cargo bench -p benches --bench alarms -- --test    smoke test
//! ```

#![expect(clippy::print_stdout, reason = "this program prints its results")]

use benches::{
    alarms::{self, Size},
    markdown::aligned,
    table,
};

fn main() {
    let [is_smoke, is_small] =
        ["--test", "--small"].map(|flag| std::env::args().any(|argument| argument == flag));
    let size = if is_smoke {
        Size { patients: 10, hearts: 3, seconds: 1 }
    } else if is_small {
        Size { patients: 100, hearts: 100, seconds: 2 }
    } else {
        Size { patients: 1_000, hearts: 300, seconds: 20 }
    };
    let table = alarms::measure(size);
    print!("{}", aligned(&table));
    if !is_smoke && !is_small {
        table::save("alarms", &table);
    }
}
