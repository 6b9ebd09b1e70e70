//! Generates readings from a simulated wearable for benchmarks that need samples.

use protocol::{
    delta::DeltaCodec,
    id::{BootId, Seq},
    time::UnixMillis,
    vitals::{KnownQuantity, Quantity, Sample, SampleTime, VitalsBatch},
};
use wearable::{patient::Patient, sampling, scenario::Scenario};
use wearable_core::sensing;

use crate::live_wearables::FRAME_OVERHEAD;

/// Creates a wearable that replays the recordings with their artefacts, as used for the published storage sizes.
pub(crate) fn recorded() -> sampling::Wearer {
    let mut scenario = Scenario::load("normal").unwrap();
    scenario.start = Some(561);
    sampling::Wearer::new(Patient::new(None, scenario, Some(3)).unwrap().worn_for(400)).unwrap()
}

/// Returns one second of a healthy simulated patient's readings.
pub(crate) fn healthy_readings() -> Vec<Quantity> {
    let mut worn = recorded();
    (0..60).for_each(|_| drop(worn.next_second()));
    let mut quantities = sensing::quantities(&worn.next_second().1.sensed.second);
    // The recording has no respiratory rate in this second. Repeated for a minute, that would raise an alarm.
    for quantity in quantities.iter_mut().filter(|one| one.code == KnownQuantity::RESPIRATION.code) {
        *quantity = KnownQuantity::RESPIRATION.measured(15, 0);
    }
    quantities
}

/// The mean bytes per sample as VITALS and as DELTA, with frame headers and tags, for ten recorded minutes.
pub(crate) fn wire_bytes(per_batch: usize) -> [f64; 2] {
    const SECONDS: u32 = 600;
    let (mut worn, mut codec) = (recorded(), DeltaCodec::default());
    let sample = |second: u64| Sample {
        seq: Seq(second),
        boot: BootId(u64::MAX),
        taken: SampleTime {
            since_boot_ms: second * 1_000,
            wall: Some(UnixMillis(1_800_000_000_000 + second * 1_000)),
        },
        simulated: true,
        quantities: sensing::quantities(&worn.next_second().1.sensed.second),
    };
    let mut sums = [0; 2];
    for samples in Vec::from_iter((0..SECONDS.into()).map(sample)).chunks(per_batch) {
        let batch = VitalsBatch { previous: [0; 32], samples: samples.into() };
        sums[0] += batch.encode().len() + FRAME_OVERHEAD;
        sums[1] += codec.encode(&batch).len() + FRAME_OVERHEAD;
    }
    sums.map(|sum| f64::from(u32::try_from(sum).unwrap()) / f64::from(SECONDS))
}

#[cfg(test)]
mod tests {
    #[test]
    fn sample_in_a_delta_batch_takes_at_most_60_bytes() {
        let [_, delta] = super::wire_bytes(5);
        assert!(delta <= 60.0, "{delta}");
    }
}
