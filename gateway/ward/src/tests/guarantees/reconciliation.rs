//! Reconciliation between two wards that diverged in a partition.

use gateway_model::{actor::Role, person::Details, pin::Hash, view::ChannelKind};
use protocol::help::Help;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::json;

use super::*;
use crate::{
    fixtures::{hold_disk, restarted},
    mqtt_monitors::{GRACE, KeyChange},
    tests::people::pair_computer,
};

const HELP: Help = Help { is_needed: true, ms_ago: 0 };

/// Copies the scene's database and promotes the copy.
async fn promote_copy(scene: &Scene) -> Arc<Ward> {
    scene.ward.write_journal().await.unwrap();
    let source = scene._resources.1.path();
    let folder = tempfile::tempdir_in(source).unwrap().keep();
    for file in ["ward.db", "ward.db-wal"] {
        std::fs::copy(source.join(file), folder.join(file)).unwrap();
    }
    let (store, now) = (ward(&folder).store.clone(), scene.ward.now().wall);
    store.write(move |ledger| ledger.record_fork(now).and_then(|()| ledger.begin_life(now))).await.unwrap();
    restarted(&Ward::new(Arc::clone(&scene.ward.identity), store, scene.ward.clock)).await
}

fn transmitted<T: Serialize + DeserializeOwned>(message: &T) -> T {
    serde_json::from_slice(&serde_json::to_vec(message).unwrap()).unwrap()
}

/// Delivers every message repeatedly, as a retry would.
async fn reconcile(old: &Ward, new: &Ward) {
    let fork = new.store.read(|view| view.fork()).await.unwrap().unwrap();
    let summary = old.failover().export_summary(fork.position).await.unwrap();
    let page = old.failover().export_samples(fork.cursor).await.unwrap();
    let observations = old.failover().export_observations(fork.observations, 0).await.unwrap();
    // A revocation reports an error if a busy machine delays its write, and the retry completes it.
    Box::pin(new.failover().merge_summary(transmitted(&summary))).await.ok();
    for _ in 0..2 {
        Box::pin(new.failover().merge_summary(transmitted(&summary))).await.unwrap();
        if let Some(page) = &observations {
            Box::pin(new.failover().merge_observations(transmitted(page))).await.unwrap();
        }
        if let Some(page) = &page {
            new.failover().merge_samples(transmitted(page)).await.unwrap();
        }
    }
}

async fn store_samples(ward: &Ward, samples: &[Sample]) {
    let (batch, now) = (VitalsBatch { previous: [0; 32], samples: samples.into() }, ward.now().wall);
    ward.store.write(move |ledger| ledger.append_vitals(BODY, &batch, None, now)).await.unwrap();
}

async fn stored_numbers(ward: &Ward, patient: PatientId) -> Vec<u64> {
    let stored = ward.store.read(move |view| view.last_vitals(&patient, 999)).await.unwrap();
    let mut numbers: Vec<_> = stored.iter().map(|stored| stored.sample.seq.0).collect();
    numbers.sort_unstable();
    numbers
}

async fn admit_as(ward: &Ward, patient: &str, name: &str) {
    let details = Details { name: Some(name.into()), ..Details::default() };
    ward.admissions().admit_person(Some(id(patient)), details, &by()).await.unwrap();
}

async fn erase(ward: &Ward, patient: &str) {
    ward.admissions().discharge(&id(patient), &by()).await.unwrap();
    ward.records().erase(&id(patient), &by()).await.unwrap();
}

async fn add_token(ward: &Ward, byte: u8) {
    ward.personnel()
        .create_token([byte; 32], Role::Nurse, Duration::from_secs(999), None, &by())
        .await
        .unwrap();
}

#[tokio::test]
async fn call_for_help_is_raised_once_across_restarts() {
    let mut scene = Scene::new().await;
    let new = promote_copy(&scene).await;
    let old = std::mem::replace(&mut scene.ward, new);
    old.monitoring().handle_help(&id("P001"), HELP);
    reconcile(&old, &scene.ward).await;
    assert_eq!(scene.call()["condition"], "help");
    // Accept the call and then its reminder, after which it closes.
    for _ in 0..2 {
        scene.accept("A");
        scene.run(1_000, &normal());
    }
    scene.restart().await;
    old.write_journal().await.unwrap();
    reconcile(&*restarted(&old).await, &scene.ward).await;
    scene.assert_quiet();
}

#[tokio::test]
async fn alarms_do_not_wait_for_the_new_primarys_disk() {
    let mut scene = Scene::new().await;
    let new = promote_copy(&scene).await;
    let old = std::mem::replace(&mut scene.ward, Arc::clone(&new));
    admit_as(&old, "P002", "Patient B").await;
    for patient in ["P001", "P002"] {
        old.monitoring().handle_help(&id(patient), HELP);
    }
    let (disk, mut events) = (hold_disk(&new).await, new.subscribe_to_journal());
    let has_call = |patient| scene.calls().iter().any(|call| call["patient"].as_str() == patient);
    let called = async {
        while !(has_call(Some("P001")) && has_call(None)) {
            tokio::time::timeout(Duration::from_secs(60), events.recv()).await.unwrap().unwrap();
        }
        drop(disk);
    };
    tokio::join!(reconcile(&old, &new), called);
    assert!(has_call(Some("P002")));
}

#[tokio::test]
async fn unreadable_credential_does_not_hold_back_alarms() {
    let mut scene = Scene::new().await;
    add_token(&scene.ward, 1).await;
    let new = promote_copy(&scene).await;
    let old = std::mem::replace(&mut scene.ward, new);
    old.store.write(|ledger| ledger.execute("UPDATE access SET role = 'damaged'", [])).await.unwrap();
    assert!(old.store.read(|view| view.rights(UnixMillis(0))).await.is_err());
    old.monitoring().handle_help(&id("P001"), HELP);
    reconcile(&old, &scene.ward).await;
    assert_eq!(scene.call()["condition"], "help");
    assert!(scene.ward.personnel().member("A").is_some());
}

#[tokio::test]
async fn revoking_or_replacing_a_device_calls_staff_once() {
    let mut scene = Scene::new().await;
    let new = promote_copy(&scene).await;
    let old = std::mem::replace(&mut scene.ward, new);
    scene.run(20, &normal());
    let now = old.now().wall;
    old.store.write(move |ledger| ledger.revoke(&ClientId::Wearable(BODY), now)).await.unwrap();
    reconcile(&old, &scene.ward).await;
    scene.run(60, &[]);
    assert_eq!(scene.call()["condition"], "no_data");

    let (name, key) = ("W2".parse().unwrap(), protocol::id::KeyId::from_bytes([1; 16]));
    old.store.write(move |ledger| ledger.bind_sender(BODY, &name, key, &id("P001"), now)).await.unwrap();
    reconcile(&old, &scene.ward).await;
    assert_eq!(scene.call()["condition"], "no_data");
}

#[tokio::test]
async fn ongoing_alarm_is_not_duplicated_in_any_order() {
    for (is_replicated, device_moves_first) in [(true, true), (true, false), (false, true), (false, false)] {
        let mut scene = Scene::new().await;
        scene.run(if is_replicated { 30 } else { 0 }, &arrest());
        let new = promote_copy(&scene).await;
        scene.run(30, &arrest());
        let old = std::mem::replace(&mut scene.ward, new);
        scene.run(if device_moves_first { 30 } else { 0 }, &arrest());
        reconcile(&old, &scene.ward).await;
        let number = scene.call()["alarm"].clone();
        scene.run(30, &[]);
        scene.run(30, &arrest());
        let call = scene.call();
        assert!(
            call["alarm"] == number && call["condition"] == "no_heartbeat" && call["state"] == "on",
            "{call}"
        );
    }
}

#[tokio::test]
async fn accepted_alarm_covers_its_copy_but_not_a_relapse() {
    for relapses in [false, true] {
        let mut scene = Scene::new().await;
        scene.run(30, &arrest());
        let new = promote_copy(&scene).await;
        let old = std::mem::replace(&mut scene.ward, Arc::clone(&new));
        scene.accept("A");
        scene.ward = Arc::clone(&old);
        scene.run(90, &normal());
        scene.run(if relapses { 30 } else { 0 }, &arrest());
        reconcile(&old, &new).await;
        scene.ward = new;
        let calls = scene.calls().into_iter().filter(|call| call["condition"] == "no_heartbeat");
        assert_eq!(calls.count(), usize::from(relapses));
    }
}

#[tokio::test]
async fn patients_with_the_same_id_are_not_confused() {
    let mut scene = Scene::new().await;
    let new = promote_copy(&scene).await;
    let old = std::mem::replace(&mut scene.ward, Arc::clone(&new));
    for patient in ["P002", "P003"] {
        admit_as(&old, patient, "Old side").await;
        admit_as(&new, patient, "New side").await;
    }
    erase(&old, "P003").await;
    let (name, key, now) = ("W1".parse().unwrap(), protocol::id::KeyId::from_bytes([1; 16]), old.now().wall);
    old.store.write(move |ledger| ledger.bind_sender(BODY, &name, key, &id("P002"), now)).await.unwrap();
    let sample = scene.sample(0, &normal());
    store_samples(&old, std::slice::from_ref(&sample)).await;
    old.monitoring().handle_help(&id("P002"), HELP);
    reconcile(&old, &new).await;

    let calls = scene.calls();
    let imported = id(calls[0]["patient"].as_str().unwrap());
    assert_eq!(new.admissions().known(&imported).unwrap().details.name.unwrap(), "Old side");
    assert!(
        calls.iter().map(|call| call["condition"].as_str().unwrap()).eq(["help", "no_data", "no_data"]),
        "{calls:?}"
    );
    assert_eq!(calls[2]["patient"], "P001", "the previous wearer is unmonitored too");
    assert_eq!(stored_numbers(&new, imported).await, [sample.seq.0]);
    assert!(stored_numbers(&new, id("P002")).await.is_empty());
    assert!(new.failover().pending_erasures().await.unwrap().is_empty());
    assert_eq!(beds(&new).await.len(), 4);
}

#[tokio::test]
async fn rights_are_removed_but_never_granted() {
    let scene = Scene::new().await;
    let (old, monitor) = (&scene.ward, ["H_1".to_owned()]);
    add_token(old, 1).await;
    admit_as(old, "P002", "Patient B").await;
    old.grants().grant("B", &id("P001"), true, &by()).await.unwrap();
    old.mqtt().change_keys(&monitor, KeyChange::Provision, &by()).await.unwrap();
    old.mqtt().change_keys(&monitor, KeyChange::Rotate { grace: GRACE }, &by()).await.unwrap();
    pair_computer(old, "P002").await;
    for name in ["A", "B"] {
        old.notifications().add_contact(name, (ChannelKind::Ntfy, name.into()), false, &by()).await.unwrap();
    }
    let legacy = [("box".parse().unwrap(), pico::Key::new([1; 16], [2; 16]))];
    old.legacy().import_legacy(legacy.into(), [].into(), &by()).await.unwrap();
    let new = promote_copy(&scene).await;

    let disk = hold_disk(old).await;
    let unsaved = old.pairing().revoke_lost(ClientKind::Wearable, &BODY.to_string(), &by()).await;
    assert!(matches!(unsaved, Err(PeopleError::NotRecorded(_))));
    reconcile(old, &new).await;
    assert_eq!(new.store.read(|view| view.lost_keys()).await.unwrap().len(), 1);
    drop(disk);
    old.mqtt().change_keys(&monitor, KeyChange::Revoke, &by()).await.unwrap();
    old.admissions().discharge(&id("P002"), &by()).await.unwrap();
    old.notifications().remove_contact("B", ChannelKind::Ntfy, &by()).await.unwrap();
    old.legacy().remove_legacy("box", &by()).await.unwrap();
    old.personnel().remove_member("A", &by()).await.unwrap();
    old.personnel().change_pin("B", Hash("changed".into()), &by()).await.unwrap();
    old.grants().grant("B", &id("P001"), false, &by()).await.unwrap();
    old.grants().allow_duty(&id("P001"), false, &by()).await.unwrap();
    old.grants().grant("B", &id("P002"), true, &by()).await.unwrap();
    add_nurse_on_duty(old, "C").await;
    add_token(old, 2).await;
    add_token(old, 3).await;
    add_token(&new, 4).await;
    for number in [1, 2] {
        old.personnel().revoke_token(number, &by()).await.unwrap();
    }
    reconcile(old, &new).await;
    let rights = new.store.read(|view| view.rights(UnixMillis(0))).await.unwrap();
    let mut rights: Vec<_> = rights.values().map(|right| format!("{right:?}")).collect();
    rights.sort();
    assert_eq!(rights, ["Account(\"B\")", "Token(2)"]);
    assert_eq!(new.state().reconciliation_status().disabled_pins, ["B"]);

    new.personnel().change_pin("B", Hash("reset".into()), &by()).await.unwrap();
    new.grants().open_access(&id("P002"), &by()).await.unwrap();
    reconcile(old, &new).await;
    assert_eq!(new.store.read(|view| view.rights(UnixMillis(0))).await.unwrap().len(), 4);
}

#[tokio::test]
async fn rolled_back_primary_revokes_nothing() {
    let scene = Scene::new().await;
    let rolled_back = promote_copy(&scene).await;
    add_nurse_on_duty(&scene.ward, "C").await;
    let new = promote_copy(&scene).await;
    reconcile(&rolled_back, &new).await;
    assert!(new.personnel().member("C").is_some());
    let messages = journal_messages(&new, |event| matches!(event, JournalEvent::Reconciliation { .. })).await;
    assert!(messages.len() == 1 && messages[0].contains("does not match"), "{messages:?}");
}

#[tokio::test]
async fn erasures_await_confirmation_and_are_never_undone() {
    let mut scene = Scene::new().await;
    let old = Arc::clone(&scene.ward);
    admit_as(&old, "P002", "Patient B").await;
    admit_as(&old, "P003", "Patient C").await;
    // These patients were admitted before identities existed.
    old.store.write(|ledger| ledger.execute("DELETE FROM patient_identities", [])).await.unwrap();
    let new = promote_copy(&scene).await;
    erase(&old, "P002").await;
    erase(&old, "P003").await;
    erase(&new, "P001").await;
    store_samples(&old, &[scene.sample(0, &normal())]).await;
    reconcile(&old, &new).await;
    let new = restarted(&new).await;
    assert_eq!(new.state().reconciliation_status().pending_erasures, 2);
    assert_eq!((beds(&new).await.len(), new.store.read(|view| view.samples()).await), (2, Ok(0)));

    new.failover().reject_erasure(id("P002"), &by()).await.unwrap();
    erase(&new, "P003").await;
    assert!(new.state().reconciliation_status().is_empty());
    reconcile(&old, &new).await;
    assert!(new.state().reconciliation_status().is_empty());
}

#[tokio::test]
async fn each_sample_is_stored_once_whatever_the_device_resends() {
    for seed in 0..12 {
        let (mut scene, mut rng) = (Scene::silent().await, ChaCha8Rng::seed_from_u64(seed));
        let samples: Vec<_> = (0..60).map(|_| scene.sample(0, &normal())).collect();
        let mut cuts = [0; 3].map(|_| 1 + rng.next_u32() as usize % 59);
        cuts.sort_unstable();
        let [replicated, acknowledged, stored] = cuts;
        let resent = acknowledged + rng.next_u32() as usize % (60 - acknowledged);
        store_samples(&scene.ward, &samples[..replicated]).await;
        let new = promote_copy(&scene).await;
        store_samples(&scene.ward, &samples[replicated..stored]).await;
        store_samples(&new, &samples[acknowledged..resent]).await;
        reconcile(&scene.ward, &new).await;
        store_samples(&new, &samples[resent..]).await;
        assert_eq!(stored_numbers(&new, id("P001")).await, Vec::from_iter(1..=60), "seed {seed}");
    }
}

#[tokio::test]
async fn observations_and_withdrawals_are_merged_once_and_the_newest_value_counts() {
    let mut scene = Scene::new().await;
    scene.observe(json!({"consciousness": "V"})).await;
    let new = promote_copy(&scene).await;
    scene.run(60, &normal());
    scene.ward.observations().withdraw_observation(&id("P001"), 1, &by()).await.unwrap();
    scene.observe(json!({"temperature": 39.5, "oxygen": true})).await;
    let old = std::mem::replace(&mut scene.ward, new);
    scene.run(60, &normal());
    scene.observe(json!({"temperature": 37})).await;
    reconcile(&old, &scene.ward).await;

    let listed = scene.ward.observations().observed(&id("P001")).await.unwrap();
    let entries = listed.iter().map(|entry| (entry.observation.temperature, entry.withdrawn_by.is_some()));
    assert_eq!(Vec::from_iter(entries), [(Some(37.0), false), (Some(39.5), false), (None, true)]);
    let points =
        |ward: &Ward| json!(ward.observations().news2(Some(&id("P001"))).unwrap()[0])["shown"].clone();
    assert_eq!(points(&scene.ward), 2, "only the oxygen scores");
    scene.restart().await;
    assert_eq!(points(&scene.ward), 2);
}

#[tokio::test]
async fn merged_observation_outweighs_a_device_reading_and_survives_a_withdrawal() {
    let mut scene = Scene::new().await;
    let new = promote_copy(&scene).await;
    let old = std::mem::replace(&mut scene.ward, Arc::clone(&new));
    for _ in 0..2 {
        scene.observe(json!({"consciousness": "A"})).await;
        scene.run(60, &normal());
    }
    let observation = serde_json::from_value(json!({"consciousness": "V", "pulse": 135})).unwrap();
    old.observations().observe(&id("P001"), observation, &by()).await.unwrap();
    scene.run(60, &normal());
    reconcile(&old, &new).await;
    scene.run(5, &normal());
    assert_eq!(new.observations().news2(Some(&id("P001"))).unwrap()[0].shown, 6);
    assert_eq!(new.observations().withdraw_observation(&id("P001"), 2, &by()).await.unwrap().shown, 6);
}

#[tokio::test]
async fn merged_score_alarm_stays_open_after_acceptance() {
    let mut scene = Scene::silent().await;
    let new = promote_copy(&scene).await;
    scene.observe(news2_of_7()).await;
    let old = std::mem::replace(&mut scene.ward, new);
    reconcile(&old, &scene.ward).await;
    assert_eq!(scene.call()["state"], "on", "it is live, and not latched");
    scene.accept("A");
    assert_eq!(scene.alarms().len(), 1);
}

#[tokio::test]
async fn differing_oxygen_scale_is_reported_once() {
    let scene = Scene::new().await;
    let new = promote_copy(&scene).await;
    let mut events = new.subscribe_to_journal();
    reconcile(&scene.ward, &new).await;
    scene.ward.observations().order_scale(&id("P001"), true, &by()).await.unwrap();
    reconcile(&scene.ward, &new).await;
    let all = std::iter::from_fn(|| events.try_recv().ok()).map(|event| format!("{event:?}"));
    assert_eq!(all.filter(|event| event.contains("LimitsDiffer")).count(), 1);
}

#[tokio::test]
async fn copies_of_one_database_issue_different_patient_ids() {
    let mut scene = Scene::new().await;
    let mut issued = std::collections::BTreeSet::new();
    for _ in 0..3 {
        scene.run(1, &normal());
        let copy = promote_copy(&scene).await;
        for _ in 0..2 {
            let patient = admit_patient(&copy, "Patient B").await.id;
            assert!(patient.len() == 9 && issued.insert(patient));
        }
    }
    assert_eq!(admit_patient(&scene.ward, "Patient B").await.id, "P002");
}

#[tokio::test]
async fn sign_outs_on_both_servers_apply_and_are_stored() {
    const WHO: &str = "sign-outs of the owner";
    let scene = Scene::new().await;
    let new = promote_copy(&scene).await;
    scene.ward.sign_out(WHO.into(), [1; 16]);
    new.sign_out(WHO.into(), [2; 16]);
    reconcile(&scene.ward, &new).await;
    assert_eq!([1, 2, 3].map(|n| new.is_signed_out(WHO, [n; 16], new.now().wall)), [true, true, false]);
    let stored = new.store.read(|view| view.sign_in_records()).await.unwrap();
    assert_eq!(serde_json::from_str::<Vec<Value>>(&stored[0].1).unwrap().len(), 2);
}

#[tokio::test]
async fn merged_home_reading_is_shown_unless_it_is_marked_as_another_persons() {
    let mut scene = Scene::silent().await;
    scene.measure(0, &[(protocol::home::Field::Weight, 80)]).await;
    let new = promote_copy(&scene).await;
    scene.measure(0, &[(protocol::home::Field::Spo2, 80)]).await;
    let merged_spots = async || {
        reconcile(&scene.ward, &new).await;
        beds(&new).await[0].monitoring.spot.len()
    };
    assert_eq!(merged_spots().await, 1);
    new.pairing().revoke_wrong_patient("patient-app", Some(id("P001")), None, &by()).await.unwrap();
    new.store.write(|ledger| ledger.update_fork(|fork| fork.cursor = 0)).await.unwrap();
    assert_eq!(merged_spots().await, 0);
}

#[tokio::test]
async fn merged_home_reading_is_shown_only_in_its_own_stay() {
    let (mut scene, patient) = (Scene::silent().await, id("P001"));
    scene.measure(0, &[(protocol::home::Field::Weight, 80)]).await;
    let new = promote_copy(&scene).await;
    scene.measure(0, &[(protocol::home::Field::Spo2, 97)]).await;
    scene.run(1, &[]);
    new.admissions().discharge(&patient, &by()).await.unwrap();
    scene.run(1, &[]);
    let details = Details { name: Some("Patient A".into()), ..Details::default() };
    new.admissions().admit_person(Some(patient), details, &by()).await.unwrap();
    reconcile(&scene.ward, &new).await;
    assert!(beds(&new).await[0].monitoring.spot.is_empty());

    scene.measure(0, &[(protocol::home::Field::Spo2, 80)]).await;
    reconcile(&scene.ward, &new).await;
    assert_eq!(beds(&new).await[0].monitoring.spot.len(), 1);
}
