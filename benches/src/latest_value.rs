//! Measures the FHIR search for a patient's latest blood pressure after an hour and after a longer, simulated stay.
//!
//! The only blood pressure is the first sample, so the search must get past everything else. The first and the last
//! hour have a sample each second; the hours between have one sample file each, with a sample a minute.

use gateway_model::arguments::Kind;
use gateway_reports::{fhir::query::Query, search};
use protocol::vitals::KnownQuantity;

use crate::{
    history_cost::{START, cpu_time},
    long_term_storage::{HOUR, Ward, patient},
};

const ROUNDS: usize = 31;

/// Returns a Markdown table that compares one hour with `hours`.
#[must_use]
pub fn measure(hours: u64) -> String {
    let wards = [1, hours].map(monitored_for);
    let mut rounds = [Vec::new(), Vec::new()];
    for _ in 0..ROUNDS {
        wards.iter().zip(&mut rounds).for_each(|(ward, times)| times.push(time_search(ward)));
    }
    let [short, long] = rounds.map(|mut times| {
        times.sort_by(f64::total_cmp);
        times[ROUNDS / 2]
    });
    format!(
        "| CPU time of | after 1 hour | after {hours} hours | ratio | goal |\n|---|---:|---:|---:|---:|\n\
         | the latest blood pressure | {short:.2} ms | {long:.2} ms | {:.2} | 2 |\n",
        long / short
    )
}

fn monitored_for(hours: u64) -> Ward {
    let mut ward = Ward::new(1);
    let (device, mut cuff) = ward.batch(0, 1, 0);
    cuff.samples[0].quantities =
        vec![KnownQuantity::SYSTOLIC.measured(120, 0), KnownQuantity::DIASTOLIC.measured(80, 0)];
    ward.devices[0].2 = cuff.hash();
    ward.append(vec![(device, cuff)], 0);
    for hour in 0..hours {
        let count = if hour == 0 || hour == hours - 1 { 60 } else { 1 };
        let batches = (1..=60).map(|minute| ward.batch(0, count, hour * HOUR + minute * 60)).collect();
        ward.append(batches, (hour + 1) * HOUR);
        ward.compact(START + (hour + 1) * HOUR * 1_000);
    }
    // Seal the last hour too, so that both wards read the value from a sample file.
    ward.compact(START + (hours + 2) * HOUR * 1_000);
    ward
}

/// The CPU time of one search, in milliseconds.
fn time_search(ward: &Ward) -> f64 {
    let parameters = [("code", "85354-9"), ("status", "final"), ("_sort", "-date"), ("_count", "1")];
    let query =
        Query::read(Kind::Observation, &parameters.map(|(name, value)| (name.into(), value.into()))).unwrap();
    let begin = cpu_time();
    let page =
        ward.runtime.block_on(ward.store().list(move |view| search::observations(view, &patient(1), &query)));
    assert_eq!(page.unwrap().resources.len(), 1, "the first page has the value");
    cpu_time().saturating_sub(begin).as_secs_f64() * 1e3
}
