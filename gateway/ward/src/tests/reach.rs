//! Tests of reachability probes and test broadcasts.

use gateway_model::{person::Details, view::ReachView};
use protocol::{
    alert::{Alert, NoReceipt},
    id::SessionId,
};
use tokio::sync::mpsc;

use super::*;
use crate::{
    fixtures::started,
    state::{broadcasts::reachability::Drill, sessions::roster::SessionHandle},
};

/// A patient client with an open session but no network connection.
struct Computer {
    patient: PatientId,
    key: SigningKey,
    queue: mpsc::Receiver<Box<Outbound>>,
}

async fn enter(ward: &Ward, id: &str, session: u8, takes_probes: bool, now: Monotonic) -> Computer {
    let (queue, inbox) = mpsc::channel(64);
    let handle = SessionHandle {
        patient: id.parse().unwrap(),
        session: SessionId::from_bytes([session; 16]),
        since: UnixMillis(0),
        order: (UnixMillis(0), now),
        source: String::new(),
        post_quantum: true,
        takes_probes,
        asked: None,
        trusts: None,
        has_next_keys: false,
        queue,
        end: Arc::default(),
    };
    let patient: PatientId = id.parse().unwrap();
    if !ward.state().directory.contains(&patient) {
        let details = Details { name: Some("A".into()), ..Details::default() };
        ward.admissions()
            .admit_person(Some(patient.clone()), details, &Actor::program("a test"))
            .await
            .unwrap();
    }
    let (client, rng) = (ClientId::Patient(patient.clone()), &mut system_rng());
    ward.state().sessions.roster_mut().enter(client, handle, Secret::generate(rng), now, rng).unwrap();
    Computer { patient, key: SigningKey::generate(rng), queue: inbox }
}

impl Computer {
    fn was_asked(&mut self) -> bool {
        std::iter::from_fn(|| self.queue.try_recv().ok())
            .any(|outbound| matches!(*outbound, Outbound::Probe(_)))
    }

    fn answer(&self, ward: &Ward, probe: &Alert, now: Monotonic) -> bool {
        let gateway = ward.identity.alerts.verifying_key();
        let stage = Stage::Decrypted;
        let receipt = Receipt::sign(probe, stage, UnixMillis(0), &self.patient, &gateway, &self.key);
        let State { broadcasts, sessions, .. } = &mut *ward.state();
        broadcasts.receive_probe_receipt(sessions.roster_mut(), &self.patient, &receipt, now)
    }
}

fn counts(ward: &Ward, now: Monotonic) -> (usize, usize, usize) {
    let ReachView { patients, proved, unproved, .. } =
        state::broadcasts::Broadcasts::reach(ward.state().context(), Now { mono: now, ..ward.now() });
    (patients, proved, unproved)
}

#[tokio::test]
async fn only_recent_probe_responses_count_as_reachable() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let at = |seconds: u64| Monotonic(1_000_000 + seconds * 1_000);
    let ask = |seconds| ward.broadcasts().probe(Now { wall: UnixMillis(0), mono: at(seconds) });
    let mut good = enter(&ward, "P001", 1, true, at(0)).await;
    let mut silent = enter(&ward, "P002", 2, true, at(0)).await;
    let mut old = enter(&ward, "P003", 3, false, at(0)).await;
    assert_eq!(counts(&ward, at(0)), (3, 0, 3), "no client has been probed yet");
    for second in [0, 10, 20] {
        let probe = ask(second).unwrap();
        assert!(ask(second + 9).is_none(), "no probe is due yet");
        assert!(good.was_asked() && silent.was_asked() && !old.was_asked());
        assert!(good.answer(&ward, &probe, at(second)));
    }
    assert_eq!(counts(&ward, at(20)), (3, 1, 1), "the silent client counts as unreachable");
    assert_eq!(counts(&ward, at(39)), (3, 1, 1));
    assert_eq!(counts(&ward, at(40)), (3, 0, 1), "an old response expires");
    // A new session must prove its reachability again.
    let again = enter(&ward, "P001", 4, true, at(41)).await;
    assert_eq!(counts(&ward, at(41)), (3, 0, 2));
    let probe = ask(41).unwrap();
    assert!(again.answer(&ward, &probe, at(41)));
    assert_eq!(counts(&ward, at(41)), (3, 1, 1));
    let probe = ask(51).unwrap();
    ward.broadcasts().handle_no_receipt(probe.id(), &again.patient, NoReceipt::NOT_KEPT);
    assert_eq!(counts(&ward, at(51)), (3, 0, 2), "the client's disk is now full");
}

#[tokio::test]
async fn drill_ends_when_all_clients_have_responded() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    let now = ward.now().mono;
    let mut good = enter(&ward, "P001", 1, true, now).await;
    let _full = enter(&ward, "P002", 2, true, now).await;
    let (probe, answered) = ward.broadcasts().begin_drill(ward.now()).unwrap();
    assert!(good.was_asked() && good.answer(&ward, &probe, now));
    ward.broadcasts().handle_no_receipt(probe.id(), &"P002".parse().unwrap(), NoReceipt::NOT_KEPT);
    answered.notified().await;
    let Drill { receipts, cannot_keep, .. } = ward.state().broadcasts.end_drill(probe.id()).unwrap();
    assert!(receipts.keys().map(PatientId::as_str).eq(["P001"]));
    assert!(cannot_keep.iter().map(PatientId::as_str).eq(["P002"]));
    assert_eq!(counts(&ward, now), (2, 1, 1), "a client with a full disk can still display an emergency");
}
