//! Plain `cargo bench`: measures every cryptographic primitive briefly and prints the timing table. Accepts criterion's
//! arguments.

#![expect(clippy::print_stdout, reason = "this program prints its results")]
#![allow(dead_code, unreachable_pub, reason = "each module is also a benchmark with its own `main`")]

#[path = "../aead.rs"]
mod aead;
#[path = "../broadcast.rs"]
mod broadcast;
#[path = "../codec.rs"]
mod codec;
#[path = "../curves.rs"]
mod curves;
#[path = "../elgamal.rs"]
mod elgamal;
#[path = "../hash.rs"]
mod hash;
#[path = "../login.rs"]
mod login;
#[path = "../modexp.rs"]
mod modexp;
#[path = "../primes.rs"]
mod primes;
#[path = "../receipts.rs"]
mod receipts;

use std::time::Duration;

use bench_kit::{
    cpu_time::{CpuTime, criterion},
    table::{Table, target},
};
use criterion::Criterion;

type Measure = fn(&mut Criterion<CpuTime>);

const FAMILIES: [(&str, Measure); 10] = [
    ("aead", aead::measure),
    ("broadcast", broadcast::measure),
    ("codec", codec::measure),
    ("curves", curves::measure),
    ("elgamal", elgamal::measure),
    ("hash", hash::measure),
    ("login", login::measure),
    ("modexp", modexp::measure),
    ("primes", primes::measure),
    ("receipts", receipts::measure),
];

fn main() {
    let results = target().join("criterion");
    let mut criterion = criterion()
        .sample_size(10)
        .nresamples(2_000)
        .warm_up_time(Duration::from_millis(50))
        .measurement_time(Duration::from_millis(250))
        .output_directory(&results)
        .configure_from_args();
    for (_, measure) in FAMILIES {
        measure(&mut criterion);
    }
    let table = Table::read(&results);
    println!("{}", table.markdown());
    println!("System benchmarks run by name, such as: cargo bench -p benches --bench load");
    let is_unfiltered = std::env::args().skip(1).eq(["--bench"]);
    if is_unfiltered {
        let missing = table.missing(&FAMILIES.map(|(name, _)| name));
        assert!(missing.is_empty(), "not measured: {missing:?}");
    }
}
