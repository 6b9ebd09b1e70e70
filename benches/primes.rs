//! Benchmarks deriving the signature group and generating safe primes. Prime searches are random, so their times vary
//! widely. crypto-primes uses the same seeds in every run; num-primes uses its own randomness, and its "n-bit" primes
//! may be shorter.

use bench_kit::{
    cpu_time::{CpuTime, criterion},
    groups,
};
use criterion::{
    BatchSize, BenchmarkId, Criterion, SamplingMode, Throughput, criterion_group, criterion_main,
};
use crypto_bigint::{RandomBits, RandomMod, U256, U512, U1024, UnsignedWithMontyForm};
use crypto_primes::{Flavor, random_prime};
use rand_chacha::{ChaCha20Rng, rand_core::SeedableRng};

/// Number of random seeds that each benchmark cycles through.
const SEEDS: u64 = 10;

/// Whether this is a smoke test, which uses small primes because large ones would dominate CI time.
fn is_smoke_test() -> bool {
    std::env::args().any(|argument| argument == "--test")
}

pub(crate) fn measure(c: &mut Criterion<CpuTime>) {
    signature_group(c, "check at its counter", groups::is_shipped_candidate);
    if is_smoke_test() {
        with_crypto_primes::<U256>(c, 64);
        return with_num_primes(c, 64);
    }
    with_crypto_primes::<U256>(c, 256);
    with_crypto_primes::<U512>(c, 512);
}

/// Runs the slow prime searches. They take a minute in total, so plain `cargo bench` skips them.
fn long_searches(c: &mut Criterion<CpuTime>) {
    if !is_smoke_test() {
        signature_group(c, "from the sentence", groups::signature_group);
        with_crypto_primes::<U1024>(c, 1024);
        with_num_primes(c, 256);
    }
}

fn signature_group<T>(c: &mut Criterion<CpuTime>, name: &str, work: fn() -> T) {
    let mut group = c.benchmark_group("signature group");
    group.sample_size(10).sampling_mode(SamplingMode::Flat).throughput(Throughput::Bytes(384));
    group.bench_function(BenchmarkId::new("FIPS 186-4", name), |b| b.iter(work));
}

fn with_crypto_primes<T: UnsignedWithMontyForm + RandomBits + RandomMod>(
    c: &mut Criterion<CpuTime>,
    bits: u32,
) {
    let mut seeds = (0..SEEDS).cycle();
    safe_prime(c, "crypto-primes", bits, move |b| {
        b.iter_batched(
            || ChaCha20Rng::seed_from_u64(seeds.next().unwrap_or_default()),
            |mut rng| random_prime::<T, _>(&mut rng, Flavor::Safe, bits),
            BatchSize::PerIteration,
        );
    });
}

fn with_num_primes(c: &mut Criterion<CpuTime>, bits: u32) {
    let size = usize::try_from(bits).unwrap_or_default();
    safe_prime(c, "num-primes", bits, move |b| b.iter(|| num_primes::Generator::safe_prime(size)));
}

fn safe_prime(
    c: &mut Criterion<CpuTime>,
    by: &str,
    bits: u32,
    work: impl FnMut(&mut criterion::Bencher<'_, CpuTime>),
) {
    let mut group = c.benchmark_group("safe prime");
    group
        .sample_size(10)
        .sampling_mode(SamplingMode::Flat)
        .throughput(Throughput::Bytes(u64::from(bits / 8)));
    group.bench_function(BenchmarkId::new(by, format!("{bits} bits")), work);
}

criterion_group!(name = benches; config = criterion(); targets = measure, long_searches);
criterion_main!(benches);
