//! What a simulated wearable measures, for the benches that need samples.

use protocol::vitals::Quantity;
use wearable::{patient::Patient, sampling, scenario::Scenario};
use wearable_core::sensing;

/// A wearable on the recordings as they are, with their disturbances: sizes were measured with those.
pub(crate) fn recorded() -> sampling::Wearer {
    let mut scenario = Scenario::load("normal").unwrap();
    scenario.start = Some(561);
    sampling::Wearer::new(Patient::new(None, scenario, Some(3)).unwrap().worn_for(400)).unwrap()
}

/// What a simulated wearable measures of somebody who is well.
pub(crate) fn calm() -> Vec<Quantity> {
    let mut worn = recorded();
    (0..60).for_each(|_| drop(worn.next_second()));
    sensing::quantities(&worn.next_second().1.sensed.second)
}
