//! Tests of pairing and factory reset, and of the user actions that they require.

use std::time::Duration;

use protocol::{
    credential::Suite,
    error::{Fault, Refusal},
    id::ClientId,
    pairing::network::NetworkCredentials,
};
use wearable_core::{
    device::{Event, HOLD, RESET_CONFIRM_TIMEOUT, RESET_HOLD, RecordError, TRIES, VALIDATION_LIMIT, WINDOW},
    mode::{Link, Mode, Switch},
};

use crate::world::World;

const SETTLE_TIME: Duration = Duration::from_secs(30);

fn states(world: &World) -> Vec<Mode> {
    let changes = world.events.iter().filter_map(|event| match event {
        Event::Mode { to, .. } => Some(*to),
        _ => None,
    });
    changes.collect()
}

fn has_refusal(world: &World, text: &str) -> bool {
    world.events.iter().any(|event| matches!(event, Event::Refused(why) if why.contains(text)))
}

#[test]
fn button_and_code_pair_device_and_samples_arrive() {
    let mut world = World::new(1);
    assert_eq!(world.mode(), Mode::Unprovisioned);
    assert!(matches!(world.sample(), Err(RecordError::NotBound)));
    let code = world.open_window().unwrap();
    assert_eq!(world.mode(), Mode::PairingOpen);
    assert!(world.events.contains(&Event::Code(code)));
    world.enter_at_gateway(0, code);
    assert!(world.run_until(SETTLE_TIME, World::is_online));
    assert_eq!(states(&world), [Mode::PairingOpen, Mode::Validating, Mode::Working(Link::Online)]);
    world.sample_for(5);
    assert_eq!(world.stored_at(0), [1, 2, 3, 4, 5]);
    assert_eq!(world.device().uplink().waiting(), 0);
    assert_eq!(world.boot().mode, Mode::Working(Link::Connecting), "the binding is committed");
}

#[test]
fn gateway_code_requires_open_pairing_window() {
    let mut world = World::new(2);
    let code = world.offer(0);
    let now = world.now();
    world.device().enter_code(code, now);
    world.run(SETTLE_TIME);
    assert_eq!((world.mode(), world.dials), (Mode::Unprovisioned, 0));
    assert!(has_refusal(&world, "no pairing window is open"));
    world.open_window();
    let now = world.now();
    world.device().enter_code(code, now);
    assert!(world.run_until(SETTLE_TIME, World::is_online));
}

#[test]
fn a_code_may_come_over_a_short_range_channel() {
    let mut world = World::new(3);
    let code = world.offer(0);
    world.near.borrow_mut().code = Some(code);
    world.open_window();
    assert!(world.run_until(SETTLE_TIME, World::is_online));
}

#[test]
fn login_uses_the_boards_preferred_suite() {
    for suites in [vec![Suite::Wearable], vec![Suite::Ascon], vec![Suite::Hybrid, Suite::Wearable]] {
        let mut world = World::new(16);
        world.suites.clone_from(&suites);
        world.boot();
        world.pair();
        let session = world.events.iter().find_map(|event| match event {
            Event::Session { suite, .. } => Some(*suite),
            _ => None,
        });
        assert_eq!(session, suites.first().copied());
        world.sample_for(2);
        assert_eq!(world.stored_at(0), [1, 2]);
    }
}

#[test]
fn pairing_window_requires_hold_and_proximity() {
    let mut world = World::new(4);
    world.hold(HOLD - Duration::from_millis(1));
    assert_eq!((world.mode(), world.device().code()), (Mode::Unprovisioned, None));
    world.near.borrow_mut().near = false;
    world.hold(HOLD);
    assert_eq!((world.mode(), world.device().code()), (Mode::Unprovisioned, None));
    assert!(has_refusal(&world, "out of range"));
    world.run(SETTLE_TIME);
    assert_eq!(world.dials, 0, "an unpaired device does not connect");
}

#[test]
fn unused_pairing_window_closes_after_ten_minutes() {
    let mut world = World::new(5);
    world.open_window();
    world.run(WINDOW - Duration::from_secs(1));
    assert_eq!(world.mode(), Mode::PairingOpen);
    world.run(Duration::from_secs(2));
    assert_eq!((world.mode(), world.device().code()), (Mode::Error, None));
    let dials = world.dials;
    world.run(SETTLE_TIME);
    assert_eq!(world.dials, dials);
    // The user can start pairing again immediately.
    world.pair();
}

#[test]
fn peer_gets_three_guesses_at_pairing_code() {
    let mut world = World::new(6);
    let shown = world.open_window().unwrap();
    // Use a code with the right public selector but the wrong secret.
    let mut wrong = world.offer(0);
    wrong.selector = shown.selector;
    world.enter_at_gateway(0, wrong);
    assert!(world.run_until(SETTLE_TIME, |world| world.mode() == Mode::Error));
    let guesses =
        world.gateways[0].refusals.iter().filter(|fault| matches!(fault, Fault::DeniedCodeWrong { .. }));
    assert_eq!(guesses.count(), usize::from(TRIES));
    assert!(has_refusal(&world, "another code was entered"));
}

#[test]
fn aborted_pairing_attempt_counts_as_guess() {
    let mut world = World::new(7);
    let shown = world.open_window().unwrap();
    let guesses = |world: &World| {
        let wrong = |fault: &&Fault| matches!(fault, Fault::DeniedCodeWrong { .. });
        world.gateways[0].refusals.iter().filter(wrong).count()
    };
    while world.mode() == Mode::PairingOpen {
        let mut wrong = world.offer(0);
        wrong.selector = shown.selector;
        world.enter_at_gateway(0, wrong);
        // The peer tests its guess against the device's confirmation, then disconnects without sending a refusal.
        let before = guesses(&world);
        assert!(world.run_until(SETTLE_TIME, |world| guesses(world) > before));
        world.set_network(false);
        world.set_network(true);
        world.run(Duration::from_millis(1));
    }
    assert_eq!((guesses(&world), world.mode()), (TRIES.into(), Mode::Error));
}

#[test]
fn re_pairing_requires_configuration_switch() {
    let mut world = World::bound(8);
    world.hold(HOLD);
    assert!(world.is_online() && has_refusal(&world, "slide the switch to Configuration"));
    world.slide(Switch::Configuration);
    assert!(world.open_window().is_some());
    assert_eq!(world.mode(), Mode::PairingOpen);
}

#[test]
fn old_binding_and_samples_remain_until_validation() {
    let mut world = World::bound(9);
    world.sample_for(2);
    let old = world.device().gateway().cloned();
    world.set_network(false);
    world.sample_for(3);
    world.slide(Switch::Configuration);
    let code = world.open_window().unwrap();
    world.sample_for(2);
    assert_eq!(world.device().gateway().cloned(), old);
    // The code is never entered, so the device returns to its old gateway.
    world.set_network(true);
    world.run(WINDOW);
    assert!(world.run_until(SETTLE_TIME, World::is_online));
    assert_eq!(world.stored_at(0), [1, 2, 3, 4, 5, 6, 7]);
    // Pair with a new gateway, which receives the samples recorded in the meantime.
    world.set_network(false);
    world.sample_for(3);
    world.set_network(true);
    world.answers = 1;
    assert_ne!(world.open_window().unwrap(), code);
    let code = world.device().code().unwrap();
    world.enter_at_gateway(1, code);
    assert!(world.run_until(SETTLE_TIME, World::is_online));
    assert_ne!(world.device().gateway().cloned(), old);
    world.run(SETTLE_TIME);
    assert_eq!(world.stored_at(1), [8, 9, 10]);
}

#[test]
fn failed_validation_falls_back_to_old_binding() {
    let mut world = World::bound(10);
    let old = world.device().gateway().cloned();
    world.slide(Switch::Configuration);
    world.answers = 1;
    let code = world.open_window().unwrap();
    world.enter_at_gateway(1, code);
    assert!(world.run_until(SETTLE_TIME, |world| world.mode() == Mode::Validating));
    // The new gateway forgets the binding before the login.
    world.set_network(false);
    world.gateways[1].clients.clear();
    world.answers = 0;
    world.set_network(true);
    world.run(VALIDATION_LIMIT - Duration::from_secs(5));
    assert_eq!(world.mode(), Mode::Validating);
    assert!(world.run_until(Duration::from_secs(10), World::is_online));
    assert_eq!(world.device().gateway().cloned(), old);
    // After a login with the old binding, the pending one is not retried.
    assert_eq!(world.boot().mode, Mode::Working(Link::Connecting));
}

#[test]
fn failed_first_validation_waits_for_manual_retry() {
    let mut world = World::new(11);
    let code = world.open_window().unwrap();
    world.enter_at_gateway(0, code);
    assert!(world.run_until(SETTLE_TIME, |world| world.mode() == Mode::Validating));
    world.set_network(false);
    world.run(VALIDATION_LIMIT + Duration::from_secs(1));
    assert_eq!(world.mode(), Mode::Error);
    world.set_network(true);
    world.run(SETTLE_TIME);
    assert_eq!(world.mode(), Mode::Error);
    world.hold(Duration::from_millis(200));
    assert!(world.run_until(SETTLE_TIME, World::is_online), "a short press tries the granted binding again");
}

#[test]
fn network_credentials_are_encrypted_and_never_logged() {
    let mut world = World::new(12);
    let network =
        NetworkCredentials::new("ward-7".into(), String::from("correct horse battery").into()).unwrap();
    world.gateways[0].network = Some(network.clone());
    assert_eq!(world.device().network(), None);
    world.pair();
    assert_eq!(world.device().network(), Some(&network));
    world.boot();
    assert_eq!(world.device().network(), Some(&network), "kept over a restart");
    let secret = b"correct horse battery";
    let shows = |bytes: &[u8]| bytes.windows(secret.len()).any(|window| window == secret);
    assert!(!shows(world.flash.borrow().bytes()), "in clear on flash");
    assert!(!shows(&world.heard), "in clear on the wire");
    let shown = format!("{:?} {:?}", world.device.as_ref().unwrap(), world.events);
    assert!(!shows(shown.as_bytes()), "{shown}");
}

#[test]
fn confirmed_factory_reset_erases_all_but_identity() {
    let mut world = World::bound(13);
    world.set_network(false);
    world.sample_for(4);
    let id = world.device().id();
    // With the switch in Working, a long press does not request a factory reset.
    world.hold(RESET_HOLD);
    assert!(!world.events.contains(&Event::ResetAsked));
    world.slide(Switch::Configuration);
    world.hold(RESET_HOLD);
    assert!(world.events.contains(&Event::ResetAsked));
    world.run(RESET_CONFIRM_TIMEOUT + Duration::from_secs(1));
    let now = world.now();
    world.device().confirm(now);
    assert_eq!(world.device().uplink().waiting(), 4, "too late");
    world.hold(RESET_HOLD);
    let now = world.now();
    world.device().confirm(now);
    world.settle();
    assert!(world.events.contains(&Event::ResetDone));
    assert_eq!((world.mode(), world.device().uplink().waiting()), (Mode::Unprovisioned, 0));
    let erased = world.flash.borrow().bytes()[..2 * 4096].iter().all(|byte| *byte == 0xff);
    assert!(erased, "keys stay on flash");
    assert_eq!(world.boot().mode, Mode::Unprovisioned);
    assert_eq!(world.device().id(), id);
    // Sequence numbers continue, because the gateway would treat reused ones as duplicates.
    world.set_network(true);
    world.pair();
    world.sample_for(2);
    assert_eq!(world.stored_at(0), [5, 6]);
}

#[test]
fn short_press_confirms_reset_and_switch_cancels_it() {
    let mut world = World::bound(14);
    world.slide(Switch::Configuration);
    world.hold(RESET_HOLD);
    world.slide(Switch::Working);
    world.slide(Switch::Configuration);
    world.hold(Duration::from_millis(100));
    assert!(world.is_online());
    world.hold(RESET_HOLD);
    world.hold(Duration::from_millis(100));
    assert_eq!(world.mode(), Mode::Unprovisioned);
}

#[test]
fn code_issued_for_another_device_is_refused() {
    let mut world = World::new(15);
    let code = world.open_window().unwrap();
    let other = ClientId::Wearable(protocol::id::DeviceId::from_random([3; 16]));
    world.gateways[0].offer_code(other, code);
    world.run(SETTLE_TIME);
    assert!(!world.is_online());
    let refusal = Refusal::CodeForAnother.to_string();
    assert!(has_refusal(&world, &refusal) || has_refusal(&world, "another code"), "{:?}", world.events);
}
