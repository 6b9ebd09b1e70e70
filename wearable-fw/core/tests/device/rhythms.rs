//! Tests that rhythm findings and ECG strips reach the gateway despite long intervals, outages and reboots.

use std::{ops::Range, time::Duration};

use embedded_storage::nor_flash::{NorFlash, ReadNorFlash};
use protocol::{
    message::Instruction,
    reading::Reason,
    rhythm::Rhythm,
    testkit::WALL_START,
    vitals::{Code, KnownQuantity, Quantity},
    waveform::{Signal, WaveformRequest},
};
use rand_chacha::rand_core::Rng;
use wearable_core::{
    device::{BootError, RESET_HOLD, StripSetup},
    mode::Switch,
};

use crate::{
    delivery::{arrives_at_once, instruct, settings},
    world::World,
};

const PAGE: u32 = 4_096;
const STRIPS: StripSetup = StripSetup { region: 16 * PAGE..22 * PAGE, ecg_hz: 250, seconds: 16 };
const NONE: Rhythm = Rhythm::NO_FINDING;
const VF: Rhythm = Rhythm::VENTRICULAR_FIBRILLATION;
const REQUEST: Instruction =
    Instruction::Waveform(WaveformRequest { signal: Signal::ECG_STRIPS, seconds: 600 });

fn with_random_intervals(seed: u64) -> World {
    let mut world = World::bound(seed);
    let upload = 30 + world.rng.next_u32() % 271;
    let sample = [1, 30, upload][world.rng.next_u32() as usize % 3];
    instruct(&mut world, &Instruction::Settings(settings(sample, upload)));
    let quiet = 3 + world.rng.next_u32() % 60;
    sent_at_once(&mut world, Ok(NONE), quiet);
    world
}

/// Feeds `rhythm` for `seconds` and counts the samples that reach the gateway within one second.
fn sent_at_once(world: &mut World, rhythm: Result<Rhythm, Reason>, seconds: u32) -> usize {
    let quantity = rhythm.map_or_else(|why| KnownQuantity::RHYTHM.reading(Err(why)), Rhythm::quantity);
    (0..seconds).filter(|_| arrives_at_once(world, quantity.clone())).count()
}

#[test]
fn every_finding_arrives_within_a_second_at_any_interval() {
    for (seed, &rhythm) in (0..30).zip(Rhythm::ALL[1..].iter().cycle()) {
        let mut world = with_random_intervals(seed);
        assert_eq!(sent_at_once(&mut world, Ok(rhythm), 90), 90, "seed {seed}");
        let later = sent_at_once(&mut world, Ok(rhythm), 60);
        assert!(
            if rhythm == Rhythm::ATRIAL_FIBRILLATION { later < 6 } else { later == 60 },
            "seed {seed}: {later}"
        );
        assert_eq!(sent_at_once(&mut world, Ok(NONE), 30), 30, "seed {seed}");
    }
}

#[test]
fn only_prolonged_unusable_ecg_is_sent_live() {
    for (seed, why) in (0..).zip([Reason::LOW_QUALITY, Reason::LEAD_OFF, Reason::NO_SIGNAL]) {
        let mut world = with_random_intervals(seed);
        sent_at_once(&mut world, Err(why), 5);
        sent_at_once(&mut world, Ok(NONE), 30);
        assert!(sent_at_once(&mut world, Ok(NONE), 40) < 6, "the intervals resume");
        let before = world.device().uplink().taken().0;
        for _ in 0..5 {
            sent_at_once(&mut world, Ok(NONE), 1);
            sent_at_once(&mut world, Err(why), 3);
        }
        assert!(world.received_by(0).contains(&(before + 19)), "the gateway has every second of the spell");
        assert_eq!(sent_at_once(&mut world, Err(why), 670), 670);
        assert!(sent_at_once(&mut world, Err(why), 100) < 15, "the intervals resume");
        assert_eq!(sent_at_once(&mut world, Ok(NONE), 30), 30);
    }
}

#[test]
fn unconfirmed_heartbeat_is_urgent_after_long_unusable_ecg() {
    for (seed, seconds) in [(0, 0), (1, 720)] {
        let mut world = with_random_intervals(seed);
        sent_at_once(&mut world, Err(Reason::LOW_QUALITY), seconds);
        assert_eq!(sent_at_once(&mut world, Err(Reason::LOW_PERFUSION), 120), 120);
    }
}

/// Returns the test ECG in microvolts: a 2 mV triangle wave plus an electrode offset.
fn ecg(ms: u64) -> i32 {
    5_000 + 6 * (i32::try_from(ms % 678).unwrap() - 339).abs()
}

fn monitored(seed: u64) -> World {
    let mut world = World::bound(seed);
    world.device().keep_strips(&STRIPS).unwrap();
    play(&mut world, NONE, 20);
    world
}

/// Feeds `seconds` of ECG and samples with `rhythm`, and returns the time of the first sample.
fn play(world: &mut World, rhythm: Rhythm, seconds: u32) -> u64 {
    let first = world.time + 1_000;
    for _ in 0..seconds {
        let samples: Vec<i32> = (0..250).map(|n| ecg(world.time + 4 * n + 2)).collect();
        world.run(Duration::from_secs(1));
        let now = world.now();
        world.device().push_ecg(&samples, now);
        let filler =
            |code| Quantity { code: Code::Mdc(code), ..KnownQuantity::RAW_PULSE.measured(90_000, 0) };
        let mut quantities: Vec<_> = (1..=24).map(filler).collect();
        quantities.push(rhythm.quantity());
        world.device().record(quantities, true, now).unwrap();
    }
    first
}

fn reconnect(world: &mut World) {
    world.set_network(false);
    world.set_network(true);
    assert!(world.run_until(Duration::from_secs(60), World::is_online));
}

/// Requests a strip, compares it with the signal that was played, and returns the time that it covers.
fn fetch(world: &mut World) -> Option<Range<u64>> {
    instruct(world, &REQUEST);
    world.run(Duration::from_secs(10));
    let batches = std::mem::take(&mut world.gateways[0].waveforms);
    assert!(batches.last()?.samples.is_empty() && batches.iter().all(|batch| batch.simulated));
    let start = batches[0].taken.wall.unwrap().0 - WALL_START;
    let samples: Vec<i32> = batches.iter().flat_map(|batch| batch.samples.unpack()).collect();
    // The device's clock lags by the delay of the link.
    let error = |lag| (0..).zip(&samples).map(|(n, sample)| (sample - ecg(start + lag + 10 * n)).abs()).max();
    assert!((0..90).filter_map(error).min().unwrap() <= 25);
    Some(start..start + 10 * samples.len() as u64)
}

fn leads_up_to(strip: &Range<u64>, detection: u64) -> bool {
    strip.start + 15_500 <= detection && detection <= strip.end + 100
}

fn reported(world: &World, rhythm: Rhythm, at: u64) -> bool {
    world.gateways[0].batches.iter().flat_map(|batch| &batch.samples).any(|sample| {
        Rhythm::of(&sample.quantities) == Some(Ok(rhythm))
            && sample.taken.wall.unwrap().0.abs_diff(WALL_START + at) < 100
    })
}

#[test]
fn strips_surround_finding_and_remain_until_confirmed() {
    let mut world = monitored(1);
    let detection = play(&mut world, VF, 60);
    assert_eq!(world.gateways[0].waveforms, [], "a released gateway does not ask, and gets none");
    let first = fetch(&mut world).unwrap();
    assert!(leads_up_to(&first, detection));
    reconnect(&mut world);
    assert_eq!(fetch(&mut world).as_ref(), Some(&first));
    let second = fetch(&mut world).unwrap();
    assert!(second.start <= first.end && second.end >= first.end + 15_000);
    assert_eq!(fetch(&mut world), None);
    play(&mut world, Rhythm::ASYSTOLE, 3);
    let samples: usize = world.gateways[0].waveforms.iter().map(|batch| batch.samples.len()).sum();
    assert!((1..=100).contains(&samples), "the request stays active, and no strip spans a gap: {samples}");
}

#[test]
fn lethal_findings_and_strips_survive_overflow_and_reboot() {
    for seed in 0..4 {
        let mut world = monitored(seed);
        world.set_network(false);
        let mut lethal = Vec::new();
        for rhythm in [Rhythm::SUSTAINED_VT, VF, Rhythm::ASYSTOLE] {
            for lesser in 0..8 {
                if lesser == 4 {
                    lethal.push((rhythm, play(&mut world, rhythm, 3)));
                }
                let [kind, quiet] = [6, 100].map(|most| world.rng.next_u32() % most);
                play(&mut world, Rhythm::ALL[1 + kind as usize], 2);
                play(&mut world, NONE, 20 + quiet);
            }
        }
        world.boot();
        world.device().keep_strips(&STRIPS).unwrap();
        world.set_network(true);
        world.cut_one_in = 12;
        world.run(Duration::from_secs(120));
        world.cut_one_in = 0;
        reconnect(&mut world);
        for (rhythm, at) in lethal {
            assert!(leads_up_to(&fetch(&mut world).unwrap(), at), "seed {seed}: {rhythm}");
            assert!(reported(&world, rhythm, at), "seed {seed}: {rhythm}");
        }
        assert_eq!(world.device().uplink().waiting(), 0);
    }
}

#[test]
fn non_lethal_findings_save_at_most_six_episodes_per_hour() {
    let saves = |world: &mut World, rhythm| {
        play(world, rhythm, 17);
        let saved = fetch(world).is_some();
        while fetch(world).is_some() {}
        reconnect(world);
        saved
    };
    let mut world = monitored(6);
    for round in 0..8 {
        for rhythm in [Rhythm::ATRIAL_FIBRILLATION, Rhythm::TACHYCARDIA, VF] {
            assert_eq!(saves(&mut world, rhythm), round < 6 || rhythm == VF, "{rhythm} in round {round}");
        }
    }
    assert!(saves(&mut world, Rhythm::PAUSE));
    world.run(Duration::from_secs(3_600));
    assert!(saves(&mut world, Rhythm::TACHYCARDIA));
}

#[test]
fn thinning_keeps_a_finding_of_a_single_second() {
    let mut world = World::bound(2);
    world.set_network(false);
    let pauses = [3, 4, 5].map(|quiet| {
        play(&mut world, NONE, quiet);
        play(&mut world, Rhythm::PAUSE, 1)
    });
    play(&mut world, NONE, 200);
    assert!(world.device().uplink().lost() > 20);
    reconnect(&mut world);
    world.run(Duration::from_secs(10));
    assert!(pauses.iter().all(|at| reported(&world, Rhythm::PAUSE, *at)));
}

#[test]
fn corrupt_strip_is_skipped() {
    for offset in [12, 28, 1_000] {
        let mut world = monitored(3);
        let detection = play(&mut world, VF, 1);
        for slot in STRIPS.region.step_by(PAGE as usize) {
            world.flash.borrow_mut().write(slot + offset, &[0; 4]).unwrap();
        }
        play(&mut world, VF, 20);
        assert!(leads_up_to(&fetch(&mut world).unwrap(), detection + 15_000));
        assert_eq!(fetch(&mut world), None);
    }
}

#[test]
fn a_factory_reset_erases_the_strips() {
    let is_erased = |world: &World| {
        let mut bytes = vec![0; STRIPS.region.len()];
        world.flash.borrow_mut().read(STRIPS.region.start, &mut bytes).unwrap();
        bytes.iter().all(|byte| *byte == 0xff)
    };
    let mut world = monitored(4);
    play(&mut world, VF, 20);
    assert!(!is_erased(&world));
    world.slide(Switch::Configuration);
    world.hold(RESET_HOLD);
    let now = world.now();
    world.device().confirm(now);
    assert!(is_erased(&world));
}

#[test]
fn invalid_strip_setup_is_rejected() {
    let regions =
        [15 * PAGE..17 * PAGE, 31 * PAGE..33 * PAGE, 16 * PAGE + 4..18 * PAGE, 16 * PAGE..16 * PAGE];
    let others = [StripSetup { ecg_hz: 99, ..STRIPS }, StripSetup { seconds: 33, ..STRIPS }];
    for setup in regions.map(|region| StripSetup { region, ..STRIPS }).iter().chain(&others) {
        assert_eq!(World::new(5).device().keep_strips(setup), Err(BootError::Layout), "{setup:?}");
    }
}
