//! Fuzzes a whole ward on a network that disconnects, delays and drops traffic. It covers pairing, full logins, group
//! key epochs, grace periods and retransmission. `gateway/simulation` defines the faults and invariants; the fuzz input
//! chooses the operations.

use std::sync::{LazyLock, Mutex, PoisonError};

use arbitrary::{Arbitrary, Unstructured};
use simulation::{Operation, Sim, Ward};

const MAX_OPERATIONS: usize = 32;

/// Template wards with one or two patients, a wearable and a stopped gateway, copied for each fuzz input.
static WARDS: LazyLock<[Mutex<Sim>; 2]> = LazyLock::new(|| {
    [1, 2].map(|patients| {
        let mut sim = Sim::ward(1, patients, 1);
        sim.crash_gateway();
        Mutex::new(sim)
    })
});

/// Applies fuzzed operations to a simulated ward, checking the invariants of [`Ward::check`] and [`Ward::settle`].
pub fn ward(data: &[u8]) {
    let mut input = Unstructured::new(data);
    let are_two = bool::arbitrary(&mut input).unwrap_or(false);
    let ward = &WARDS[usize::from(are_two)];
    let mut ward = Ward::of(1, || ward.lock().unwrap_or_else(PoisonError::into_inner).copy(1));
    for _ in 0..MAX_OPERATIONS {
        if input.is_empty() {
            break;
        }
        let Ok(operation) = Operation::arbitrary(&mut input) else { break };
        ward.apply(operation);
    }
    ward.settle();
}
