//! Tests that a device trusts only its paired gateway, and only within an authenticated session.

use std::time::Duration;

use protocol::{
    credential::{ClientIdentity, LoginKey},
    error::{Fault, Refusal},
    frame,
    incarnation::SignedIncarnation,
    opcode::Opcode,
    testkit::WALL_START,
    time::UnixMillis,
    vitals::Sample,
};
use rand_chacha::rand_core::SeedableRng;
use wearable_core::{
    device::Event,
    mode::{Link, Mode, Switch},
};

use crate::world::{World, now_at};

const SETTLE_TIME: Duration = Duration::from_secs(30);
const REFUSED_WAIT: Duration = Duration::from_secs(60);

fn has_refusal(world: &World, text: &str) -> bool {
    world.events.iter().any(|event| matches!(event, Event::Refused(why) if why.contains(text)))
}

#[test]
fn samples_go_only_to_the_paired_gateway() {
    let mut world = World::bound(21);
    world.set_network(false);
    world.answers = 1;
    world.set_network(true);
    world.sample_for(5);
    assert_eq!(world.mode(), Mode::Working(Link::Offline));
    assert!(has_refusal(&world, "NOT the gateway that you paired with"));
    assert!(world.device().refusal().is_some());
    let dials = world.dials;
    world.sample_for(30);
    assert_eq!((world.dials, world.gateways[1].batches.len()), (dials, 0), "the device backs off");
    world.answers = 0;
    assert!(world.run_until(REFUSED_WAIT, World::is_online));
    assert_eq!(world.device().refusal(), None);
    world.run(SETTLE_TIME);
    assert_eq!(world.stored_at(0), (1..=35).collect::<Vec<u64>>());
}

#[test]
fn superseded_gateway_is_notified_and_gets_no_samples() {
    let mut world = World::bound(27);
    let began = [7, 8].map(|began| {
        SignedIncarnation::sign(UnixMillis(WALL_START + began), &world.gateways[0].identity.alerts)
    });
    let restart = |world: &mut World, life: &SignedIncarnation| {
        world.set_network(false);
        world.gateways[0].life = life.clone();
        world.boot();
        world.set_network(true);
    };
    // The gateway is restored on a new machine, and then the old machine is switched on again.
    restart(&mut world, &began[1]);
    assert!(world.run_until(SETTLE_TIME, World::is_online));
    world.run(SETTLE_TIME);
    for copy in [&SignedIncarnation::default(), &began[0]] {
        restart(&mut world, copy);
        let waiting = world.device().uplink().waiting();
        world.sample_for(3);
        assert!(!world.is_online() && has_refusal(&world, "is an old copy"));
        assert!(world.device().refusal().unwrap().contains("since 20"));
        assert_eq!(world.device().uplink().waiting(), waiting + 3, "samples stay queued");
        assert_eq!(world.gateways[0].later_lives.pop().as_ref(), Some(&began[1]));
        let dials = world.dials;
        world.run(SETTLE_TIME);
        assert_eq!(world.dials, dials, "the device backs off");
    }
    world.gateways[0].life = began[1].clone();
    assert!(world.run_until(REFUSED_WAIT, World::is_online));
    world.run(SETTLE_TIME);
    assert_eq!((world.device().uplink().waiting(), world.device().refusal()), (0, None));
    // Pairing again makes the device accept the incarnation that the user chose.
    world.gateways[0].life = SignedIncarnation::default();
    world.slide(Switch::Configuration);
    world.pair();
    world.boot();
    assert!(world.run_until(SETTLE_TIME, World::is_online), "{:?}", world.events);
}

#[test]
fn device_with_right_id_but_wrong_key_is_refused() {
    let mut world = World::bound(22);
    // Enrol a different key for this identity, so that the device looks like an impostor.
    let other = LoginKey::Ed25519(crypto::identity::SigningKey::generate(
        &mut rand_chacha::ChaCha20Rng::seed_from_u64(5),
    ));
    let id = world.id();
    world.set_network(false);
    world.gateways[0].enrol(&ClientIdentity { id, login: other, receipts: None });
    world.boot();
    world.set_network(true);
    world.sample_for(5);
    assert!(!world.is_online() && has_refusal(&world, "not paired (any more)"));
    assert!(world.gateways[0].refusals.contains(&Fault::DeniedKey));
    assert_eq!((world.gateways[0].batches.len(), world.device().uplink().waiting()), (0, 5));
    assert!(world.device().gateway().is_some(), "an unauthenticated refusal must not remove the binding");
}

#[test]
fn repeated_displacement_reports_clone_and_backs_off() {
    let mut world = World::bound(24);
    let comes_back = |world: &mut World| {
        let left = world.time;
        world.displace();
        let is_reported =
            world.device().refusal().is_some_and(|why| why.contains("another device with the same keys"));
        assert!(world.run_until(Duration::from_secs(3_600), World::is_online));
        (is_reported, (world.time - left + 30_000) / 60_000)
    };
    // Each pair is (clone reported, minutes until reconnect). The first displacement causes no delay, because it may
    // be the device's own late session.
    assert_eq!([0; 4].map(|_| comes_back(&mut world)), [(false, 0), (true, 1), (true, 1), (true, 1)]);
    world.run(Duration::from_secs(3_600));
    assert_eq!(comes_back(&mut world), (false, 0), "a displacement an hour later is unrelated");
}

#[test]
fn busy_refusal_after_displacement_reports_clone() {
    let mut world = World::bound(26);
    world.displace();
    assert_eq!(world.device().refusal(), None);
    world.stranger = Some(error_frame(&Refusal::Busy));
    let is_reported = |world: &World| has_refusal(world, "another device with the same keys is on");
    assert!(world.run_until(SETTLE_TIME, is_reported) && world.device().refusal().is_some());
    world.stranger = None;
    assert!(world.run_until(REFUSED_WAIT, World::is_online) && world.device().refusal().is_none());
}

#[test]
fn flaky_link_does_not_trigger_long_backoff() {
    let mut world = World::bound(25);
    for _ in 0..20 {
        world.set_network(false);
        world.sample_for(1);
        world.set_network(true);
        assert!(world.run_until(Duration::from_secs(5), World::is_online));
    }
}

#[test]
fn unauthenticated_refusals_change_no_state() {
    let refusals = [
        Refusal::NotPaired,
        Refusal::OtherGateway,
        Refusal::Suite,
        Refusal::Protocol,
        Refusal::Version { supported: 9 },
        Refusal::Clock { client: UnixMillis(0), gateway: UnixMillis(u64::MAX), tolerance_ms: 1 },
        Refusal::Busy,
        Refusal::Storage,
        Refusal::OldCopy { since: UnixMillis(u64::MAX) },
    ];
    for (at, refusal) in (30..).zip(refusals) {
        let mut world = World::bound(at);
        let now = world.now();
        let wall = world.device().wall(now).unwrap();
        world.set_network(false);
        world.stranger = Some(error_frame(&refusal));
        world.set_network(true);
        world.sample_for(3);
        assert_eq!(world.mode(), Mode::Working(Link::Offline), "{refusal:?}");
        let now = world.now();
        assert_eq!(world.device().wall(now), Some(UnixMillis(wall.0 + 3_000)), "{refusal:?}");
        assert_eq!(world.device().uplink().waiting(), 3);
        world.stranger = None;
        assert!(world.run_until(REFUSED_WAIT * 2, World::is_online), "{refusal:?}");
        world.run(SETTLE_TIME);
        assert_eq!(world.stored_at(0), [1, 2, 3]);
    }
}

/// Builds an ERROR frame. These are unauthenticated, so any peer can forge one.
fn error_frame(refusal: &Refusal) -> Vec<u8> {
    frame::encode(Opcode::Error, &postcard::to_allocvec(refusal).unwrap())
}

#[test]
fn device_survives_garbage_and_partial_frames() {
    for (seed, bytes) in (40..).zip([&[0xff; 300][..], &[0; 3], b"HTTP/1.1 400 Bad Request\r\n\r\n", &[]]) {
        let mut world = World::bound(seed);
        world.set_network(false);
        world.stranger = Some(bytes.to_vec());
        world.set_network(true);
        world.sample_for(40);
        assert!(!world.is_online());
        world.stranger = None;
        assert!(world.run_until(REFUSED_WAIT, World::is_online), "{bytes:?}");
    }
}

#[test]
fn authenticated_revocation_removes_binding() {
    let mut world = World::bound(23);
    world.sample_for(2);
    let (id, now) = (world.id(), now_at(world.time));
    world.gateways[0].revoke(&id, now);
    world.run(Duration::from_secs(1));
    assert_eq!((world.mode(), world.device().gateway().is_none()), (Mode::Unprovisioned, true));
    assert!(has_refusal(&world, "revoked"));
    assert_eq!(world.boot().mode, Mode::Unprovisioned);
    let dials = world.dials;
    world.run(SETTLE_TIME);
    assert_eq!(world.dials, dials);
}

#[test]
fn revoked_device_sends_backlog_to_next_gateway() {
    let mut world = World::bound(24);
    let taken = world.sample();
    assert_eq!(taken, Ok(None));
    // The sample is in flight when the gateway revokes the device.
    let (id, now) = (world.id(), now_at(world.time));
    world.gateways[0].batches.clear();
    world.gateways[0].revoke(&id, now);
    world.run(Duration::from_secs(1));
    assert_eq!(world.mode(), Mode::Unprovisioned);
    let waiting = world.device().uplink().waiting();
    world.answers = 1;
    world.pair();
    world.run(SETTLE_TIME);
    assert_eq!(world.stored_at(1).len() as u64, waiting);
}

fn samples(world: &World) -> Vec<&Sample> {
    world.gateways[0].batches.iter().flat_map(|batch| &batch.samples).collect()
}

#[test]
fn samples_have_no_wall_time_until_clock_is_set() {
    let mut world = World::bound(25);
    world.sample_for(1);
    world.set_network(false);
    world.boot();
    world.sample_for(2);
    let now = world.now();
    assert_eq!(world.device().wall(now), None);
    world.boot();
    world.sample_for(1);
    world.set_network(true);
    assert!(world.run_until(SETTLE_TIME, World::is_online));
    world.sample_for(1);
    let dated: Vec<bool> = samples(&world).iter().map(|sample| sample.taken.wall.is_some()).collect();
    assert_eq!(dated[..4], [true, false, false, false]);
    assert_eq!(dated.last(), Some(&true));
    let boots: std::collections::BTreeSet<_> = samples(&world).iter().map(|sample| sample.boot).collect();
    assert_eq!(boots.len(), 3, "each boot has its own ID");
}

#[test]
fn gateway_time_far_in_the_past_is_rejected() {
    let mut world = World::bound(26);
    let now = world.now();
    assert!(world.device().wall(now).is_some());
    // After the reboot, the device has only its stored time floor, and the gateway's clock is a year behind.
    world.set_network(false);
    world.gateways[0].lose_all();
    world.boot();
    world.wall_skew_ms = -365 * 24 * 3_600_000;
    world.set_network(true);
    assert!(world.run_until(SETTLE_TIME, World::is_online), "{:?}", world.events);
    assert!(has_refusal(&world, "check the gateway's clock"));
    let now = world.now();
    assert_eq!(world.device().wall(now), None);
}

#[test]
fn re_pairing_accepts_corrected_gateway_clock() {
    const DAY: i64 = 24 * 3_600_000;
    let mut world = World::new(28);
    world.wall_skew_ms = 40 * DAY;
    world.pair();
    let now = world.now();
    assert_eq!(world.device().wall(now).unwrap().abs_diff(world.gateway_now().wall).as_secs(), 0);
    // The gateway's clock is corrected.
    world.set_network(false);
    world.wall_skew_ms = 0;
    world.set_network(true);
    assert!(world.run_until(REFUSED_WAIT * 3, World::is_online), "{:?}", world.events);
    assert!(has_refusal(&world, "pair this device again"));
    world.sample_for(3);
    world.run(SETTLE_TIME);
    assert!(samples(&world).iter().rev().take(3).all(|sample| sample.taken.wall.is_none()));
    world.slide(Switch::Configuration);
    world.pair();
    let now = world.now();
    assert!(world.device().wall(now).unwrap().abs_diff(world.gateway_now().wall) < Duration::from_secs(1));
    // The corrected time is still accepted after a restart.
    world.boot();
    assert!(world.run_until(SETTLE_TIME, World::is_online));
    let now = world.now();
    assert!(world.device().wall(now).is_some());
}

#[test]
fn device_resynchronises_after_clock_refusal() {
    let mut world = World::bound(27);
    world.set_network(false);
    world.wall_skew_ms = 120_000;
    world.set_network(true);
    world.run(SETTLE_TIME);
    // The first login is refused for its outdated time. The next one claims no time and succeeds.
    assert!(world.run_until(REFUSED_WAIT * 2, World::is_online));
    let (now, right) = (world.now(), world.gateway_now().wall);
    assert!(world.device().wall(now).unwrap().abs_diff(right) < Duration::from_secs(1));
}
