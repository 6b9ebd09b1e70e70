//! Samples on the whole way of `gateway export` but the socket, beside what it takes merely to read them out of their files.

use std::{
    io::{BufWriter, Seek},
    time::Duration,
};

use gateway::{
    fhir::Resources,
    record::{Decimals, Entry, Part, Table, Writer},
    store::Store,
    ward::export::samples,
};
use host::Clock;
use protocol::{id::PatientId, time::UnixMillis};
use serde_json::Value;

use crate::{
    past::cpu_time,
    rehearsal::a_past,
    table,
    years::{memory, patient},
};

/// A table of what so many hours of so many wearables take.
///
/// # Panics
/// If the store or the disk fails, or a sample is missing.
#[must_use]
pub fn measure(beds: u8, hours: u64) -> String {
    let (ward, count) = (a_past(beds, hours), u64::from(beds) * hours * 3_600);
    let timed = |work: &mut dyn FnMut(PatientId) -> u64| {
        let (clock, cpu) = (Clock::start(), cpu_time());
        let begin = clock.now().mono;
        assert_eq!((1..=beds).map(patient).map(work).sum::<u64>(), count);
        (clock.now().mono.since(begin), cpu_time().saturating_sub(cpu))
    };
    let read = timed(&mut |patient| ward.runtime.block_on(read(ward.store(), patient)));
    let row = |what: &str, (wall, cpu): (Duration, Duration)| {
        format!("| {what} | {:.2} s | {:.2} s |\n", cpu.as_secs_f64(), wall.as_secs_f64())
    };
    let mut said = format!("| {count} samples of {beds} wearables | CPU time | took |\n|---|---:|---:|\n")
        + &row("read", read);
    let (before, mut most) = (memory(), 0);
    for (is_fhir, format, goal) in [(false, "CSV", "30 s"), (true, "FHIR", "2 min")] {
        let mut bytes = 0;
        let exported = timed(&mut |patient| {
            let (samples, size) = ward.runtime.block_on(export(ward.store(), patient, is_fhir, &mut most));
            bytes += size;
            samples
        });
        said += &row(
            &format!("exported as {format}, {} MB (goal: 1.7 million in {goal})", bytes >> 20),
            exported,
        );
        said +=
            &format!("| that over reading | {:.1} | |\n", exported.1.as_secs_f64() / read.1.as_secs_f64());
    }
    said + &format!(
        "| more memory meanwhile, gateway and verb together | {} MB | |\n",
        most.saturating_sub(before) >> 20
    )
}

async fn read(store: &Store, patient: PatientId) -> u64 {
    let counted = store.list(move |view| {
        let (mut walk, mut count) = (view.walk(&patient, UnixMillis(0)..UnixMillis(u64::MAX))?, 0);
        while !walk.is_over() {
            walk.read(&walk.stretch(view)?, usize::MAX, |_| count += 1)?;
        }
        Ok(count)
    });
    counted.await.unwrap()
}

/// How many samples, and bytes.
async fn export(store: &Store, patient: PatientId, is_fhir: bool, most_memory: &mut u64) -> (u64, u64) {
    let whose = patient.clone();
    let mut walk =
        store.list(move |view| view.walk(&whose, UnixMillis(0)..UnixMillis(u64::MAX))).await.unwrap();
    let mut file = BufWriter::with_capacity(1 << 18, tempfile::tempfile_in(table::target()).unwrap());
    let mut writer: Box<dyn Writer> = if is_fhir {
        Box::new(Resources::new(&mut file))
    } else {
        Box::new(Table::new(&mut file, Decimals::Any).unwrap())
    };
    let mut count = 0;
    while !walk.is_over() {
        let mut part = samples(store, &mut walk).await.unwrap();
        part.export = (!walk.is_over()).then_some(1);
        let line = serde_json::to_value(part).unwrap().to_string();
        let part: Part = serde_json::from_value(serde_json::from_str::<Value>(&line).unwrap()).unwrap();
        *most_memory = memory().max(*most_memory);
        let written = part.unpack(&patient, |entry| {
            count += u64::from(matches!(entry, Entry::Sample(_)));
            writer.write(entry)
        });
        written.unwrap();
    }
    drop(writer);
    let bytes = file.stream_position().unwrap();
    file.into_inner().unwrap().sync_all().unwrap();
    (count, bytes)
}
