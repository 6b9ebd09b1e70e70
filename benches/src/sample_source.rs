//! Generates readings from a simulated wearable for benchmarks that need samples.

use protocol::vitals::{KnownQuantity, Quantity};
use wearable::{patient::Patient, sampling, scenario::Scenario};
use wearable_core::sensing;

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
