//! The client core against the protocol's test gateway, in simulated time.
#![allow(clippy::unwrap_used, reason = "unwrap is acceptable in tests")]

mod world;

use crypto::identity::SigningKey;
use patient_core::{Cause, Client, HelpCallStatus, Input, Outlook, Report, StorageFault};
use protocol::{
    alert::{Audience, Stage},
    credential::PinnedGateway,
    error::Refusal,
    help::{HelpStage, HelpState},
    keys::NextKeys,
    message::{DisconnectReason, FromGateway},
};
use rand_core::Rng;

use self::world::{OPTIONS, PHONE, TICK, World, patient};

fn storage(world: &World) -> Vec<Option<StorageFault>> {
    world.reported(|it| if let Report::Storage(fault) = it { Some(fault.clone()) } else { None })
}

fn waits(world: &World) -> Vec<(Cause, u128)> {
    world.reported(|it| match it {
        Report::Waiting { cause, retry } => Some((cause.clone(), retry.as_millis())),
        _ => None,
    })
}

/// Each status of the call for help, with the milliseconds since the first.
fn call(world: &World) -> Vec<(u64, HelpCallStatus)> {
    let mut first = None;
    let statuses = world.reports.iter().filter_map(|(at, report)| match report {
        Report::Help(status) => Some((at.0 - *first.get_or_insert(at.0), status.clone())),
        _ => None,
    });
    statuses.collect()
}

fn not_reached() -> HelpCallStatus {
    HelpCallStatus::NotReached { phone: PHONE.to_owned() }
}

fn answer_call(world: &mut World, stage: HelpStage) {
    world.tell(&FromGateway::HelpState(&HelpState { stage, by: String::new() }));
    world.run(100);
}

#[test]
fn each_receipt_waits_for_its_write() {
    let mut world = World::online(1);
    world.disk_delay = 900;
    let id = world.broadcast().id();
    world.run(850);
    assert_eq!((world.shown(id), world.receipts(id)), (0, vec![]));
    world.run(150);
    assert_eq!((world.shown(id), world.receipts(id)), (1, vec![Stage::Decrypted]));
    world.client.handle(Input::Acknowledge(id));
    world.run(850);
    assert_eq!(world.receipts(id), [Stage::Decrypted]);
    world.run(150);
    assert_eq!(world.receipts(id), [Stage::Decrypted, Stage::Acknowledged]);
}

#[test]
fn stalled_disk_shows_alerts_in_time_and_a_late_answer_earns_no_receipt() {
    let mut world = World::online(1);
    // The first answer arrives while the client waits for the second.
    world.disk_delay = 1_500;
    let (first, second) = (world.broadcast().id(), world.broadcast().id());
    world.run(1_050);
    assert_eq!((world.shown(first), world.shown(second)), (1, 0));
    world.run(2_000);
    assert_eq!((world.shown(second), world.gateway.receipts.len()), (1, 0));
    assert_eq!(storage(&world), [Some(StorageFault::Stalled)]);
}

#[test]
fn alert_read_on_a_full_disk_gets_its_receipt_after_recovery() {
    let mut world = World::online(1);
    world.is_disk_full = true;
    let id = world.broadcast().id();
    world.run(100);
    world.client.handle(Input::Acknowledge(id));
    world.run(20_000);
    assert_eq!((world.shown(id), world.receipts(id)), (1, vec![]));
    world.is_disk_full = false;
    world.run(5_100);
    assert_eq!(
        (world.stored(id), world.receipts(id)),
        (Some(Stage::Acknowledged), vec![Stage::Acknowledged])
    );
    assert_eq!(storage(&world), [Some(StorageFault::Failed("full".to_owned())), None]);
}

#[test]
fn failed_write_is_retried_although_a_later_write_succeeded() {
    let mut world = World::online(1);
    let id = world.broadcast().id();
    world.run(100);
    world.is_disk_full = true;
    world.client.handle(Input::Acknowledge(id));
    world.run(100);
    world.is_disk_full = false;
    world.broadcast();
    world.run(5_100);
    assert_eq!(world.receipts(id), [Stage::Decrypted, Stage::Acknowledged]);
}

#[test]
fn probe_is_invisible_and_gets_a_receipt_only_if_storage_works() {
    for (is_disk_full, receipts) in [(false, vec![Stage::Decrypted]), (true, vec![])] {
        let mut world = World::online(1);
        world.is_disk_full = is_disk_full;
        let probe = world.sign(Audience::Drill);
        let frame = world.gateway.seal(&probe, world.now, &mut world.rng);
        world.run(100);
        world.receive(&frame);
        world.run(100);
        let id = probe.id();
        assert_eq!((world.receipts(id), world.shown(id), world.stored(id)), (receipts, 0, None));
    }
}

#[test]
fn offline_call_is_reported_after_two_seconds_and_delivered_on_reconnection() {
    let mut world = World::online(1);
    world.is_reachable = false;
    world.cut();
    world.client.handle(Input::Help(true));
    world.run(30_000);
    assert_eq!(call(&world), [(0, HelpCallStatus::Sent), (2_000, not_reached())]);
    world.is_reachable = true;
    world.client.handle(Input::Proceed);
    world.run(200);
    let [help] = world.gateway.calls[..] else { panic!("{:?}", world.gateway.calls) };
    assert!(help.is_needed && (30_000..30_200).contains(&help.ms_ago), "{help:?}");
    answer_call(&mut world, HelpStage::HEARD);
    assert_eq!(call(&world).pop().unwrap().1, HelpCallStatus::Heard);
}

#[test]
fn unconfirmed_call_is_resent_and_reported_after_five_seconds() {
    let mut world = World::online(1);
    world.client.handle(Input::Help(true));
    world.run(5_500);
    assert_eq!(call(&world), [(0, HelpCallStatus::Sent), (5_000, not_reached())]);
    assert_eq!(world.gateway.calls.len(), 3);
    answer_call(&mut world, HelpStage::HEARD);
    world.run(20_000);
    assert_eq!(world.gateway.calls.len(), 3, "a confirmed call is not resent");
}

#[test]
fn call_is_unanswered_after_two_minutes_without_acceptance() {
    let mut world = World::online(1);
    world.client.handle(Input::Help(true));
    world.run(100);
    let status = |world: &World| call(world).pop().unwrap().1;
    for _ in 0..2 {
        answer_call(&mut world, HelpStage::HEARD);
        world.run(119_000);
        assert_eq!(status(&world), HelpCallStatus::Heard);
        world.run(2_000);
        answer_call(&mut world, HelpStage::HEARD);
        assert!(matches!(status(&world), HelpCallStatus::Unanswered { .. }));
        answer_call(&mut world, HelpStage::COMING);
        world.run(130_000);
        assert!(matches!(status(&world), HelpCallStatus::Coming { .. }));
    }
}

#[test]
fn call_survives_restarts_until_staff_accept_it() {
    let mut world = World::online(1);
    world.client.handle(Input::Help(true));
    for (stage, calls_again) in [(HelpStage::HEARD, true), (HelpStage::COMING, false)] {
        world.run(100);
        answer_call(&mut world, stage);
        world.gateway.calls.clear();
        world.restart();
        world.run(500);
        assert_eq!(!world.gateway.calls.is_empty(), calls_again, "{stage:?}");
    }
}

#[test]
fn unstored_call_passes_to_the_client_with_new_credentials() {
    let mut world = World::online(1);
    world.is_disk_full = true;
    world.client.handle(Input::Help(true));
    world.run(100);
    world.cut();
    world.gateway.calls.clear();
    world.client = Client::new(world.saved.clone(), OPTIONS, Some(world.client), world.now);
    world.run(500);
    assert_eq!(world.gateway.calls.len(), 1);
}

#[test]
fn client_that_left_stays_offline_until_a_call_for_help() {
    let mut world = World::online(1);
    world.client.handle(Input::Leave);
    world.run(120_000);
    assert!(world.gateway.in_session().is_empty());
    world.client.handle(Input::Help(true));
    world.run(200);
    assert_eq!(world.sessions(), [false, false], "leaving deletes the ticket");
    assert_eq!(world.gateway.calls.len(), 1);
}

#[test]
fn backoff_grows_during_an_outage_and_resets_after_resumption() {
    let mut world = World::online(1);
    world.is_reachable = false;
    world.cut();
    world.run(60_000);
    for ((_, wait), limit) in waits(&world).iter().zip([500, 1_000, 2_000, 4_000, 8_000, 15_000, 15_000]) {
        assert!((limit / 2..=limit).contains(wait), "{wait} of {limit}");
    }
    world.is_reachable = true;
    world.run(15_200);
    world.cut();
    world.run(700);
    assert_eq!(world.sessions(), [false, true, true]);
}

#[test]
fn revocation_stops_the_client_unless_it_expects_new_keys() {
    let revoked = Cause::Ended(DisconnectReason::Revoked);
    for expects_keys in [false, true] {
        let mut world = World::online(1);
        world.client.set_outlook(Outlook { expects_keys, next_search: None });
        world.gateway.revoke(&patient(), world.now);
        world.run(10_000);
        assert_eq!(world.stopped, (!expects_keys).then(|| revoked.clone()));
        assert_eq!(waits(&world).pop(), expects_keys.then_some((Cause::Refused(Refusal::NotPaired), 60_000)));
        assert!(world.ticket.is_none());
    }
}

#[test]
fn rotated_keys_are_used_only_once_stored() {
    let mut world = World::online(1);
    let (old, key) = (world.saved.credentials.gateway.clone(), SigningKey::generate(&mut world.rng));
    let new = PinnedGateway { alerts: key.verifying_key(), ..old.clone() };
    let keys = NextKeys::sign(&world.gateway.identity, &new);
    world.is_disk_full = true;
    world.tell(&FromGateway::Keys(&keys));
    world.run(1_000);
    assert_eq!((&world.client.credentials().gateway, world.sessions()), (&old, vec![false]));
    world.is_disk_full = false;
    world.tell(&FromGateway::Keys(&keys));
    world.gateway.identity.alerts = key;
    world.run(1_000);
    assert_eq!(world.sessions(), [false, false], "the old ticket is not used");
    assert_eq!(
        (&world.saved.credentials.gateway, &world.saved.credentials.former),
        (&new, &vec![old.alerts])
    );
    let id = world.broadcast().id();
    world.run(100);
    assert_eq!(world.receipts(id), [Stage::Decrypted]);
}

#[test]
fn random_disconnections_never_lose_or_duplicate_an_alert() {
    let mut duplicates = 0;
    for seed in 0..20 {
        let mut world = World::online(seed);
        let (mut alerts, mut read) = (Vec::new(), Vec::new());
        for round in 0..400 {
            let is_calm = round >= 300;
            let [action, delay, pause, _] = world.rng.next_u32().to_le_bytes().map(u64::from);
            // One write in sixteen outlasts the timeout, and as many fail.
            world.disk_delay = if is_calm { 0 } else { [delay, 1_200][usize::from(delay < 16)] };
            world.is_disk_full = !is_calm && delay >= 240;
            match action % 8 {
                _ if is_calm => world.run(1_000),
                0 => world.cut(),
                1 => alerts.push(world.broadcast()),
                2 => {
                    let mut unread = alerts.iter().map(|alert| alert.id());
                    read.extend(unread.rfind(|id| world.shown(*id) > 0 && !read.contains(id)));
                    read.last().into_iter().for_each(|id| world.client.handle(Input::Acknowledge(*id)));
                }
                _ => {}
            }
            // Like the ward, resend what lacks a receipt.
            if let Some(alert) = alerts.iter().find(|alert| world.receipts(alert.id()).is_empty()) {
                world.tell(&FromGateway::DirectMsg(alert));
            }
            world.run(TICK * (pause % 8).pow(2));
            for receipt in &world.gateway.receipts {
                assert!(world.stored(receipt.alert()) >= Some(receipt.stage()), "seed {seed}: receipt first");
            }
        }
        for id in alerts.iter().map(|alert| alert.id()) {
            let stage = if read.contains(&id) { Stage::Acknowledged } else { Stage::Decrypted };
            assert_eq!(
                (world.shown(id), world.receipts(id).into_iter().max()),
                (1, Some(stage)),
                "seed {seed}"
            );
        }
        assert!(world.sessions().len() > 5 && !read.is_empty(), "seed {seed} tests too little");
        duplicates += world.reported(|it| matches!(it, Report::Alert(it) if it.repeated).then_some(())).len();
    }
    assert!(duplicates > 0, "no alert arrived twice");
}
