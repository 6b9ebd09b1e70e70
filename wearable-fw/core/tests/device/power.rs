//! Tests power cuts at every flash operation: the device must retain its old state or retry the new binding, and
//! deliver every stored sample.

use std::time::Duration;

use protocol::{
    credential::{ClientKind, PinnedGateway},
    keys::NextKeys,
    message::FromGateway,
};
use wearable_core::{
    device::Event,
    flash::ram::Cut,
    mode::{Link, Mode, Switch},
};

use crate::world::World;

const SETTLE_TIME: Duration = Duration::from_secs(30);

/// Lists a power cut before and during each flash operation that the scenario `life` performs.
pub(crate) fn cuts(life: impl Fn(&mut World), start: impl Fn() -> World) -> impl Iterator<Item = Cut> {
    let mut world = start();
    let from = world.flash.borrow().operations();
    life(&mut world);
    let to = world.flash.borrow().operations();
    assert!(to > from);
    (from..to).flat_map(|operation| {
        [Cut::Before(operation), Cut::Within(operation, 0), Cut::Within(operation, 130)]
    })
}

#[test]
fn first_pairing_is_atomic_under_power_cuts() {
    let pair = |world: &mut World| {
        if let Some(code) = world.open_window() {
            world.enter_at_gateway(0, code);
            world.run_until(SETTLE_TIME, |world| !world.has_power() || world.is_online());
            // Recording fails while the device is unpaired or has no power.
            drop(world.sample());
        }
    };
    let mut seen = [0; 3];
    for cut in cuts(pair, || World::new(100)) {
        let mut world = World::new(100);
        world.cut_power_at(cut);
        pair(&mut world);
        assert!(!world.has_power(), "{cut:?}");
        let found = world.boot();
        assert!(!found.configuration_damaged || found.mode == Mode::Unprovisioned, "{cut:?}");
        match found.mode {
            Mode::Unprovisioned => {
                seen[0] += 1;
                world.run(SETTLE_TIME);
                assert!(!world.is_online(), "no keys, no session");
                world.pair();
            }
            Mode::Validating => seen[1] += 1,
            Mode::Working(Link::Connecting) => seen[2] += 1,
            other => panic!("{cut:?}: {other:?}"),
        }
        assert!(world.run_until(SETTLE_TIME, World::is_online), "{cut:?}: {:?}", world.events);
        let kept = world.stored_at(0).len() as u64 + world.device().uplink().waiting();
        world.sample_for(2);
        assert_eq!(world.stored_at(0).len() as u64, kept + 2, "{cut:?}");
    }
    assert!(seen.iter().all(|times| *times > 0), "{seen:?}");
}

#[test]
fn re_pairing_is_atomic_under_power_cuts() {
    let start = || {
        let mut world = World::bound(101);
        world.sample_for(2);
        world.set_network(false);
        world.sample_for(3);
        world.slide(Switch::Configuration);
        world.answers = 1;
        world.set_network(true);
        world
    };
    let pair = |world: &mut World| {
        let code = world.open_window().unwrap();
        world.enter_at_gateway(1, code);
        world.run_until(SETTLE_TIME, |world| !world.has_power() || world.stored_at(1).len() == 3);
    };
    let mut gateways = [0; 2];
    for cut in cuts(pair, start) {
        let mut world = start();
        world.cut_power_at(cut);
        pair(&mut world);
        assert!(!world.has_power(), "{cut:?}");
        let found = world.boot();
        assert!(matches!(found.mode, Mode::Validating | Mode::Working(_)), "{cut:?}: {:?}", found.mode);
        if found.mode == Mode::Working(Link::Connecting) {
            let bound = world.device().gateway().unwrap().gateway;
            world.answers =
                world.gateways.iter().position(|gateway| gateway.identity.gateway == bound).unwrap();
        }
        let answers = world.answers;
        gateways[answers] += 1;
        assert!(world.run_until(SETTLE_TIME, World::is_online), "{cut:?}: {:?}", world.events);
        world.run(Duration::from_secs(5));
        assert_eq!(world.device().uplink().waiting(), 0, "{cut:?}");
        // After a cut during an acknowledgement, a sample may be resent to whichever gateway is now paired.
        assert_eq!(
            world.stored_at(answers),
            if answers == 0 { &[1, 2, 3, 4, 5][..] } else { &[3, 4, 5] },
            "{cut:?}"
        );
        let first = world.gateways[answers].batches.first().unwrap();
        assert_eq!(first.previous, [0; 32], "{cut:?}: each gateway's hash chain starts from zero");
    }
    assert!(gateways.iter().all(|times| *times > 0), "{gateways:?}");
}

#[test]
fn factory_reset_is_atomic_under_power_cuts() {
    let start = || {
        let mut world = World::bound(102);
        world.set_network(false);
        world.sample_for(3);
        world.slide(Switch::Configuration);
        world.hold(wearable_core::device::RESET_HOLD);
        world
    };
    let reset = |world: &mut World| {
        let now = world.now();
        world.device().confirm(now);
        world.settle();
    };
    for cut in cuts(reset, start) {
        let mut world = start();
        world.cut_power_at(cut);
        reset(&mut world);
        let found = world.boot();
        let waiting = world.device().uplink().waiting();
        match found.mode {
            Mode::Unprovisioned => assert_eq!(waiting, 0, "{cut:?}"),
            _ => assert_eq!(waiting, 3, "{cut:?}: not begun"),
        }
    }
}

#[test]
fn failed_factory_reset_completes_before_pairing() {
    for operation in 0..4 {
        let mut world = World::bound(105);
        world.set_network(false);
        world.sample_for(3);
        world.slide(Switch::Configuration);
        world.hold(wearable_core::device::RESET_HOLD);
        let cut = Cut::Before(world.flash.borrow().operations() + operation);
        world.cut_power_at(cut);
        let now = world.now();
        world.device().confirm(now);
        world.settle();
        // The flash recovers without a reboot of the device.
        assert!(!world.events.contains(&Event::ResetDone), "{cut:?}");
        world.flash.borrow_mut().power_on();
        world.set_network(true);
        world.answers = 1;
        world.pair();
        world.sample_for(2);
        assert!(world.events.contains(&Event::ResetDone), "{cut:?}");
        assert_eq!(world.stored_at(1), [4, 5], "{cut:?}: only samples recorded after the reset");
        assert_eq!(world.boot().mode, Mode::Working(Link::Connecting), "{cut:?}: not reset once more");
    }
}

#[test]
fn power_cut_during_delivery_loses_no_sample() {
    let start = || {
        let mut world = World::bound(103);
        world.set_network(false);
        world.sample_for(6);
        world.set_network(true);
        world
    };
    let live = |world: &mut World| {
        for _ in 0..12 {
            let taken = world.device().uplink().taken().0;
            if world.sample().is_err() || !world.has_power() {
                return taken;
            }
            world.run(Duration::from_secs(1));
        }
        world.device().uplink().taken().0
    };
    let all = cuts(
        |world| {
            live(world);
        },
        start,
    );
    for (number, cut) in all.enumerate() {
        let mut world = start();
        world.cut_power_at(cut);
        let taken = live(&mut world);
        assert!(!world.has_power(), "{cut:?}");
        world.boot();
        assert!(world.run_until(SETTLE_TIME, World::is_online), "{cut:?}");
        world.sample_for(2);
        world.run(Duration::from_secs(5));
        let stored = world.stored_at(0);
        assert!((1..=taken).all(|seq| stored.contains(&seq)), "{number} {cut:?}: {stored:?} of {taken}");
        assert!(world.received_by(0).is_sorted(), "{cut:?}");
        assert_eq!(world.device().uplink().waiting(), 0);
        assert!(!world.events.iter().any(|event| matches!(event, Event::Lost(_))), "{cut:?}");
    }
}

#[test]
fn corrupt_configuration_leaves_device_unprovisioned() {
    let mut world = World::bound(104);
    for address in [40, 4096 + 40] {
        world.flash.borrow_mut().flip(address, 0x10);
    }
    let found = world.boot();
    assert_eq!((found.mode, found.configuration_damaged), (Mode::Unprovisioned, true));
    world.run(SETTLE_TIME);
    assert!(!world.is_online());
    world.pair();
}

#[test]
fn key_rotation_is_atomic_under_power_cuts() {
    let keys = |world: &World| {
        let [old, other] = [0, 1].map(|n| world.gateways[n].identity.pinned(ClientKind::Wearable));
        [PinnedGateway { gateway: old.gateway, ..other }, old]
    };
    let hand_over = |world: &mut World| {
        let (next, id, now) =
            (NextKeys::sign(&world.gateways[0].identity, &keys(world)[0]), world.id(), world.gateway_now());
        assert!(world.gateways[0].tell(&id, &FromGateway::Keys(&next), now));
        world.run_until(SETTLE_TIME, |world| !world.has_power() || !world.is_online());
    };
    let mut world = World::bound(108);
    hand_over(&mut world);
    world.boot();
    let [new, _] = keys(&world);
    assert_eq!(world.device().gateway(), Some(&new));
    for cut in cuts(hand_over, || World::bound(108)) {
        let mut world = World::bound(108);
        world.cut_power_at(cut);
        hand_over(&mut world);
        world.boot();
        assert!(keys(&world).contains(world.device().gateway().unwrap()), "{cut:?}");
    }
}
