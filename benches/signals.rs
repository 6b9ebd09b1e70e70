//! Benchmarks the wearable's signal processing, in CPU time per second of signal. 200 us is 5 000 times faster than
//! real time.

use benches::cpu_time::{CpuTime, criterion};
use criterion::{BenchmarkId, Criterion, criterion_group, criterion_main};
use instructions::wearer::{ActiveSensors, Wearer};

fn one_second(c: &mut Criterion<CpuTime>) {
    let mut group = c.benchmark_group("1 s of signal");
    for (name, worn) in ActiveSensors::EACH {
        let mut wearer = Wearer::new(worn);
        group.bench_function(BenchmarkId::new("ours", name), |b| b.iter(|| wearer.seconds(1)));
    }
}

criterion_group!(name = benches; config = criterion(); targets = one_second);
criterion_main!(benches);
