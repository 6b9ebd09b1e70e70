//! Tests of gateway-initiated provisioning: binding validation, host data and provisioning commands.

use std::time::Duration;

use crypto::identity::SigningKey;
use protocol::{
    credential::{ClientIdentity, ClientKind, LoginKey},
    message::Instruction,
    pairing::initiator::Granted,
};
use wearable_core::mode::{Link, Mode};

use crate::{power::cuts, world::World};

const SETTLE_TIME: Duration = Duration::from_secs(35);

/// Provisions the device with a new key, which replaces any previous one at `gateway`.
pub(crate) fn push_binding(world: &mut World, gateway: usize, note: &[u8]) {
    let login = LoginKey::Ed25519(SigningKey::generate(&mut world.rng));
    let identity = ClientIdentity { id: world.id(), login, receipts: None };
    world.gateways[gateway].enrol(&identity);
    let (gateway, now) = (world.gateways[gateway].identity.pinned(ClientKind::Wearable), world.now());
    world.device().adopt(Granted { identity, gateway, network: None }, note.to_vec(), now);
}

fn provisioned() -> World {
    let mut world = World::new(210);
    push_binding(&mut world, 0, b"old");
    assert!(world.run_until(SETTLE_TIME, World::is_online), "{:?}", world.events);
    world
}

#[test]
fn provisioning_is_atomic_under_power_cuts() {
    let start = || {
        let mut world = provisioned();
        world.set_network(false);
        world.sample_for(3);
        (world.answers, world.network) = (1, true);
        world
    };
    let life = |world: &mut World| {
        push_binding(world, 1, b"new");
        world.run(SETTLE_TIME);
    };
    let mut seen = [0; 2];
    for cut in cuts(life, start) {
        let mut world = start();
        world.cut_power_at(cut);
        life(&mut world);
        assert!(!world.has_power(), "{cut:?}");
        world.boot();
        // Like a real host, connect to the gateway named in the binding's note.
        let device = world.device();
        let note = device.tested_note().or_else(|| device.note()).unwrap().to_vec();
        world.answers = usize::from(note == b"new");
        seen[world.answers] += 1;
        world.run(SETTLE_TIME);
        assert!(world.is_online(), "{cut:?}: {:?}", world.events);
        assert_eq!(world.device().note().unwrap(), note, "{cut:?}");
        assert_eq!(world.stored_at(world.answers), [1, 2, 3], "{cut:?}");
    }
    assert!(seen.iter().all(|times| *times > 0), "{seen:?}");
}

#[test]
fn binding_test_stops_after_three_attempts() {
    for (network, stranger, seconds) in [(false, None, 2), (true, None, 3), (true, Some(Vec::new()), 32)] {
        let mut world = World::new(211);
        (world.network, world.stranger) = (network, stranger);
        push_binding(&mut world, 1, b"new");
        assert!(world.run_until(Duration::from_secs(seconds), |world| world.mode() == Mode::Error));
        world.run(10 * SETTLE_TIME);
        assert_eq!(world.dials, 3);

        let now = world.now();
        world.device().cancel(now);
        assert_eq!([world.mode(), world.boot().mode], [Mode::Unprovisioned; 2]);
    }
}

#[test]
fn failed_binding_test_keeps_old_binding_and_help_call() {
    let mut world = provisioned();
    push_binding(&mut world, 1, b"new");
    let now = world.now();
    [true, false, true, false].into_iter().for_each(|down| world.device().button(down, now));
    assert!(world.device().is_calling());
    world.sample_for(6);
    assert_eq!(world.stored_at(0), [1, 2, 3, 4, 5, 6]);
    assert_eq!(world.boot().mode, Mode::Working(Link::Connecting));
    assert_eq!(world.device().note().unwrap(), b"old");
}

#[test]
fn device_retries_new_binding_when_old_one_stops_working() {
    let mut world = provisioned();
    world.set_network(false);
    push_binding(&mut world, 0, b"new");
    world.run(SETTLE_TIME);
    assert_eq!(world.mode(), Mode::Working(Link::Offline));
    world.set_network(true);
    assert!(world.run_until(3 * SETTLE_TIME, World::is_online), "{:?}", world.events);
    assert_eq!(world.device().note().unwrap(), b"new");
}

#[test]
fn revoking_old_session_does_not_affect_new_binding() {
    let mut world = provisioned();
    let (id, at) = (world.id(), world.gateway_now());
    world.gateways[0].revoke(&id, at);
    push_binding(&mut world, 0, b"new");
    assert!(world.run_until(SETTLE_TIME, World::is_online), "{:?}", world.events);
    assert_eq!(world.device().note().unwrap(), b"new");
}

#[test]
fn provisioning_orders_require_host_opt_in() {
    for takes in [false, true] {
        let mut world = World::new(212);
        if takes {
            world.device().take_orders();
        }
        world.pair();
        let (id, at) = (world.id(), world.gateway_now());
        world.gateways[0].instruct(&id, &Instruction::Provision(vec![7]), at);
        world.run(SETTLE_TIME);
        assert_eq!(world.device().poll_order(), takes.then(|| vec![7]));
    }
}

#[test]
fn first_binding_waits_for_late_gateway_after_power_cut() {
    let mut world = World::new(213);
    world.network = false;
    push_binding(&mut world, 0, b"new");
    world.boot();
    world.run(3 * SETTLE_TIME);
    world.set_network(true);
    assert!(world.run_until(3 * SETTLE_TIME, World::is_online), "{:?}", world.events);
}
