//! Tests a power cut before and during every flash operation of a long scenario.

use super::{
    Step::{self, Batch, Commit, Deliver, LoseAck, Reconnect, Reopen, Take},
    world::World,
    *,
};
use crate::flash::ram::Cut;

/// A scenario with uploads, lost acknowledgements, restarts and configuration commits, then an outage that overflows
/// both queues, and a reconnect.
fn scenario() -> Vec<Step> {
    let mut day = vec![Commit];
    day.extend([Take(0); 7]);
    day.extend([Batch, Batch, Deliver, Take(0), Deliver, Take(0), Batch, LoseAck, Commit, Take(1), Reopen]);
    day.extend([Batch, Take(0), Batch, LoseAck, Reconnect, Batch, Deliver, Batch, Deliver, Batch, Deliver]);
    day.extend([Take(0), Batch, Deliver].repeat(12));
    day.extend((0..300).map(|number| Take(u8::from(number % 37 == 0))));
    day.extend([Commit, Batch, Batch, Take(0), Deliver, Reopen, Take(0), Batch, Batch, Batch]);
    day.extend([Deliver, Take(0), Deliver, Batch, Take(0), LoseAck, Take(0), Reconnect]);
    day.extend([Batch, Batch, Deliver, Deliver].repeat(2));
    day
}

/// Checks that the scenario overflows both queues, so that the power cut tests cover those paths.
#[test]
fn scenario_fills_both_queues() {
    let mut world = World::new();
    scenario().into_iter().for_each(|step| world.step(step).unwrap());
    let lost = world.uplink.lost();
    let reported_count: u64 = world.gaps.iter().map(|gap| gap.samples).sum();
    assert_eq!(lost, reported_count);
    assert!(world.gaps.windows(2).any(|pair| pair[1].first < pair[0].last), "thinned ones were dropped");
    let (acknowledged, waiting) = (world.uplink.acknowledged(), world.uplink.waiting());
    assert!(acknowledged > Seq(60) && waiting > 0, "{acknowledged:?} {waiting}");
    world.drain();
    world.check();
    assert_eq!(world.gateway.samples.len() as u64 + lost, world.uplink.taken().0);
}

#[test]
fn power_cut_at_any_operation_loses_no_stored_sample() {
    let mut world = World::new();
    let (mut cuts, mut nested) = (0, 0);
    for step in scenario() {
        let mut whole = world.clone();
        whole.step(step).unwrap();
        for operation in world.flash.operations()..whole.flash.operations() {
            let torn = [0, 90, 170, 255].map(|done| Cut::Within(operation, done));
            for cut in torn.into_iter().chain([Cut::Before(operation)]) {
                let mut after = world.clone();
                assert!(after.step_with_cut(step, cut), "{cut:?}");
                cuts += 1;
                if cuts % 5 == 0 {
                    nested += cut_while_opening(&after);
                }
                after.recover_and_drain();
            }
        }
        world = whole;
    }
    std::println!("{cuts} cuts, {nested} more while the store was opened again");
    assert!(cuts > 5_000 && nested > 300, "{cuts} {nested}");
}

/// Lists the power cuts while storing the next sample. Excludes its last word, where a cut is indistinguishable from
/// corruption of a sent sample.
fn cuts(flash: &SmallFlash, uplink: &Uplink) -> Vec<Cut> {
    let (mut whole, mut uplink) = (flash.clone(), uplink.clone());
    take(&mut whole, &mut uplink, 1);
    let operations = flash.operations()..whole.operations();
    let within = operations.clone().take(operations.clone().count() - 1).map(|at| Cut::Within(at, 128));
    operations.map(Cut::Before).chain(within).collect()
}

#[test]
fn interrupted_write_reuses_its_number_without_loss() {
    let cut_off = |flash: &SmallFlash, uplink: &Uplink, cut| {
        let (mut flash, mut uplink) = (flash.clone(), uplink.clone());
        let next = uplink.next_seq();
        flash.cut_at(cut);
        uplink.take(&mut flash, &sample(next, next.0)).unwrap_err();
        flash.power_on();
        let (uplink, recovery) = reopened(&mut flash);
        assert_eq!((recovery.lost, recovery.missing, recovery.skipped), (0, None, None), "{next:?} {cut:?}");
        assert_eq!((uplink.next_seq(), recovery.waiting), (next, next.0 - 1), "{cut:?}");
        (flash, uplink)
    };
    let (mut flash, mut uplink) = opened();
    for _ in 0..12 {
        for first in cuts(&flash, &uplink) {
            let (flash, uplink) = cut_off(&flash, &uplink, first);
            // Cut power a second time, except after a torn write: a partial header leaves the next item's position
            // unknown.
            let again = if let Cut::Before(_) = first { cuts(&flash, &uplink) } else { Vec::new() };
            again.into_iter().for_each(|second| drop(cut_off(&flash, &uplink, second)));
        }
        take(&mut flash, &mut uplink, 1);
    }
}

/// Power fails again at every write and erase of the restart.
fn cut_while_opening(world: &World) -> u32 {
    let mut whole = world.clone();
    whole.step(Reopen).unwrap();
    let operations = world.flash.operations()..whole.flash.operations();
    for operation in operations.clone() {
        let mut after = world.clone();
        assert!(after.step_with_cut(Reopen, Cut::Within(operation, 128)));
        after.recover_and_drain();
    }
    operations.count().try_into().unwrap()
}

#[test]
fn interrupted_factory_reset_never_reuses_numbers() {
    let mut world = World::new();
    scenario().into_iter().take(250).for_each(|step| world.step(step).unwrap());
    let taken = world.uplink.taken();
    let operations = {
        let mut whole = world.clone();
        whole.uplink.erase(&mut whole.flash).unwrap();
        world.flash.operations()..whole.flash.operations()
    };
    assert!(operations.clone().count() > 12, "every page is erased");
    for operation in operations {
        for cut in [Cut::Before(operation), Cut::Within(operation, 0), Cut::Within(operation, 128)] {
            let mut cut_off = world.clone();
            cut_off.flash.cut_at(cut);
            cut_off.uplink.erase(&mut cut_off.flash).unwrap_err();
            cut_off.flash.power_on();
            let (mut uplink, _) = reopened(&mut cut_off.flash);
            assert!(uplink.taken() >= taken, "{cut:?}");
            uplink.erase(&mut cut_off.flash).unwrap();
            let (mut uplink, recovery) = reopened(&mut cut_off.flash);
            assert!(uplink.taken() >= taken && recovery.waiting == 0 && recovery.lost == 0, "{cut:?}");
            take(&mut cut_off.flash, &mut uplink, 1);
            assert_eq!(drained(&mut cut_off.flash, &mut uplink), [uplink.taken().0]);
        }
    }
}

/// The device continues after the flash error without reopening the store.
#[test]
fn transient_flash_error_causes_no_loss_or_duplicates() {
    let mut world = World::new();
    for step in scenario() {
        let mut whole = world.clone();
        whole.step(step).unwrap();
        for operation in world.flash.operations()..whole.flash.operations() {
            let mut after = world.clone();
            assert!(after.step_with_cut(step, Cut::Before(operation)), "{operation}");
            after.step_or_reopen(Take(0));
            after.drain();
            after.check();
        }
        world = whole;
    }
}
