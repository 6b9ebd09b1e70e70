//! Tests a ward under random faults: clients join, leave, crash and are revoked, while the network cuts connections and
//! delays or drops data. The invariants are checked after every event.
//!
//! `VITALWARD_SIM_RUNS=5000` runs more seeds than CI does; `VITALWARD_SEED=n` reproduces one run.

use std::collections::BTreeSet;

use protocol::{alert::Stage, testkit::ledger};
use rand_chacha::{
    ChaCha20Rng,
    rand_core::{Rng, SeedableRng},
};
use simulation::{Operation, PatientMemory, Role, Sim, Ward, WearableMemory};

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|text| text.parse().expect("the environment variable must be a number"))
}

fn patient(sim: &Sim, client: usize) -> &PatientMemory {
    match &sim.clients[client].role {
        Role::Patient(memory) => memory,
        Role::Wearable(_) => panic!("expected a patient, found a wearable"),
    }
}

fn wearable(sim: &Sim, client: usize) -> &WearableMemory {
    match &sim.clients[client].role {
        Role::Wearable(memory) => memory,
        Role::Patient(_) => panic!("expected a wearable, found a patient"),
    }
}

#[test]
fn invariants_hold_under_random_faults() {
    let seeds = match number("VITALWARD_SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..number("VITALWARD_SIM_RUNS").unwrap_or(30),
    };
    for seed in seeds {
        let mut rng = ChaCha20Rng::seed_from_u64(seed ^ 0x7761_7264);
        let mut below = |bound: u64| usize::try_from(rng.next_u64() % bound).unwrap();
        let (patients, wearables) = (1 + below(4), below(3));
        let mut ward = Ward::new(seed, patients, wearables);
        for _ in 0..60 {
            ward.apply(Operation::random(&mut rng));
        }
        ward.settle();
        assert!(ledger::len() > 0, "nonce tracking must be active");
    }
}

#[test]
fn clients_pair_exchange_data_and_resume_sessions() {
    let mut sim = Sim::ward(1, 1, 1);
    assert!(sim.is_enrolled(0) && sim.is_enrolled(1));

    sim.measure(1, 3);
    sim.run_until_quiet();
    assert_eq!(sim.samples().len(), 3);

    let alert = sim.raise("evacuate", None, None);
    sim.run_until_quiet();
    let receipt = |sim: &mut Sim, alert| sim.receipts(alert).into_values().next().unwrap();
    assert_eq!(receipt(&mut sim, alert), Some(Stage::Decrypted));
    sim.acknowledge(0, alert);
    sim.run_until_quiet();
    assert_eq!(receipt(&mut sim, alert), Some(Stage::Acknowledged));

    sim.cut(0);
    sim.cut(1);
    sim.run_until_quiet();
    assert_eq!(sim.clients[0].logins, (1, 1), "the second session is resumed");
    assert_eq!(sim.clients[1].logins, (1, 1));
    let after = sim.raise("all clear", None, Some(alert));
    sim.run_until_quiet();
    assert_eq!(receipt(&mut sim, after), Some(Stage::Decrypted));
    assert_eq!(patient(&sim, 0).shown, [alert, after]);
    assert_eq!(sim.check(), [""; 0]);
}

#[test]
fn one_ward_serves_wearables_of_all_cipher_suites() {
    let mut ward = Ward::new(1_500, 1, 12);
    let lists: BTreeSet<Vec<u8>> = ward.sim.clients[1..]
        .iter()
        .map(|client| client.suites.iter().map(|suite| suite.number()).collect())
        .collect();
    assert_eq!(lists, BTreeSet::from([vec![4, 2, 3], vec![3], vec![2]]));
    for who in 1..=12 {
        ward.apply(Operation::Measure { who, samples: 5 });
        ward.apply(Operation::Cut { who });
    }
    ward.settle();
    for client in 1..=12 {
        assert!(wearable(&ward.sim, client).acked.len() >= 5, "{:?}", ward.sim.clients[client].id);
    }
}

#[test]
fn broadcasts_reach_1_10_and_100_patients() {
    for patients in [1, 10, 100] {
        let mut ward = Ward::new(1_000 + u64::try_from(patients).unwrap(), patients, 0);
        for _ in 0..3 {
            ward.apply(Operation::Raise);
        }
        ward.sim.run_until_quiet();
        ward.check();
        for id in ward.alerts.clone() {
            let receipts = ward.sim.receipts(id);
            assert_eq!(receipts.len(), patients);
            assert!(receipts.values().all(|stage| *stage == Some(Stage::Decrypted)));
        }
        for client in 0..patients {
            let by_broadcast = patient(&ward.sim, client).by_broadcast;
            assert_eq!(
                by_broadcast,
                ward.alerts.len(),
                "alerts must arrive under the group key, not by a resend"
            );
        }
    }
}

#[test]
fn alert_immediately_after_revocation_excludes_revoked_client() {
    let mut ward = Ward::new(2_000, 3, 0);
    let time = ward.sim.time();
    ward.sim.revoke(1);
    assert_eq!(ward.sim.time(), time);
    ward.apply(Operation::Raise);
    ward.sim.run_until_quiet();
    ward.check();
    let alert = ward.alerts[0];
    assert_eq!(ward.sim.receipts(alert).len(), 2);
    assert!(ward.is_received_by_all(alert));
    assert!(!ward.sim.clients[1].is_in_session());
    assert_eq!(ward.sim.broadcasts[0].epoch.step, 0, "the alert must use the first key of a new generation");
}

#[test]
fn group_key_rotates_before_first_alert_after_a_client_leaves() {
    let mut ward = Ward::new(2_500, 3, 0);
    let is_in = async |ward: &gateway_ward::Ward| ward.overview().patients().await.unwrap()[1].connected;
    ward.sim.leave(1);
    while ward.sim.node.ask(is_in) {
        let soon = ward.sim.time() + 1;
        ward.sim.step(soon);
    }
    // Raise the alert while the group key rotation is still pending; rotations are delayed so that they can be
    // batched.
    ward.apply(Operation::Raise);
    assert_eq!(ward.sim.broadcasts[0].epoch.step, 0);
    ward.sim.run_until_quiet();
    ward.check();
    for stayed in [0, 2] {
        assert_eq!(patient(&ward.sim, stayed).by_broadcast, 1);
    }
    assert!(patient(&ward.sim, 1).shown.is_empty());
}

#[test]
fn samples_resent_after_lost_ack_are_stored_once() {
    let mut ward = Ward::new(2_700, 1, 1);
    for _ in 0..5 {
        let stored = ward.sim.samples().len();
        ward.sim.measure(1, 3);
        while ward.sim.samples().len() == stored {
            let soon = ward.sim.time() + 1;
            ward.sim.step(soon);
        }
        // Cut the connection after the commit, while the acknowledgement is in transit.
        ward.sim.cut(1);
        ward.sim.run_until_quiet();
        ward.check();
    }
    let memory = wearable(&ward.sim, 1);
    assert_eq!((memory.acked.len(), memory.unsent()), (15, 0));
    assert_eq!(ward.sim.samples().len(), 15);
}

#[test]
fn client_restarting_within_grace_period_gets_alert_once() {
    let mut ward = Ward::new(3_000, 2, 0);
    ward.apply(Operation::Cut { who: 0 });
    ward.apply(Operation::Raise);
    ward.apply(Operation::CrashClient { who: 0 });
    ward.sim.run_until_quiet();
    ward.run(10_000);
    let alert = ward.alerts[0];
    assert!(ward.is_received_by_all(alert));
    let memory = patient(&ward.sim, 0);
    assert_eq!(memory.shown, ward.alerts);
    assert_eq!(memory.by_broadcast, 0, "the alert must arrive in the patient's own session");
}

#[test]
fn silent_peer_is_detected_within_ten_seconds() {
    let mut ward = Ward::new(4_000, 1, 1);
    let connected = async |ward: &gateway_ward::Ward| {
        ward.overview().patients().await.unwrap()[0].connected
            || ward.overview().wearables().await.unwrap()[0].connected
    };
    ward.apply(Operation::Swallow { who: 0 });
    ward.apply(Operation::Swallow { who: 1 });
    ward.run(10_000);
    let has_noticed = ward.sim.clients.iter().all(|client| !client.faults.is_empty());
    assert!(has_noticed || !ward.sim.node.ask(connected));
    ward.run(10_000);
    assert!(ward.sim.clients.iter().all(|client| client.is_in_session()));
}
