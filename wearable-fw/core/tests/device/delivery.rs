//! Tests of sample delivery (order, acknowledgement and intervals), status reports and waveform streaming.

use std::{collections::BTreeSet, time::Duration};

use embedded_storage::nor_flash::NorFlash;
use protocol::{
    cadence::{Interval, Settings},
    endpoint::client::ClientEndpoint,
    message::Instruction,
    reading::Reason,
    status::Battery,
    time::UnixMillis,
    vitals::{KnownQuantity, Quantity, Sample},
    waveform::{Signal, WaveformRequest},
};
use rand_chacha::rand_core::Rng;
use wearable_core::{
    device::{Event, RecordError},
    flash::{Layout, ram::Cut},
};

use crate::world::{Wearable, World, layout};

const SETTLE_TIME: Duration = Duration::from_secs(30);

pub(crate) fn settings(sample_s: u32, upload_s: u32) -> Settings {
    let interval = |seconds: u32| Interval::try_from(seconds * 1_000).unwrap();
    Settings::new(interval(sample_s), interval(upload_s)).unwrap()
}

pub(crate) fn instruct(world: &mut World, instruction: &Instruction) {
    let (id, now) = (world.id(), world.gateway_now());
    assert!(world.gateways[0].instruct(&id, instruction, now));
    world.run(Duration::from_secs(1));
}

#[test]
fn device_state_fits_in_5_kib() {
    let size = size_of::<Wearable>();
    assert!(
        size <= 5 * 1024,
        "{size} bytes; a connection has up to {} more on the heap",
        size_of::<ClientEndpoint>()
    );
}

#[test]
fn backlog_is_uploaded_oldest_first_after_outage() {
    let mut world = World::bound(51);
    world.sample_for(3);
    world.set_network(false);
    world.sample_for(100);
    assert_eq!(world.device().uplink().waiting(), 100);
    world.set_network(true);
    assert!(world.run_until(SETTLE_TIME, World::is_online));
    world.run(SETTLE_TIME);
    let all: Vec<u64> = (1..=103).collect();
    assert_eq!((world.stored_at(0), world.received_by(0)), (all.clone(), all));
    assert_eq!(world.device().uplink().waiting(), 0);
}

#[test]
fn full_gateway_disk_gets_live_samples_and_loses_none() {
    let mut world = World::bound(57);
    world.sample_for(3);
    world.gateways[0].full = true;
    world.sample_for(20);
    let shown: Vec<u64> = world.gateways[0].live.iter().map(|sample| sample.seq.0).collect();
    assert_eq!(shown, (8..=23).collect::<Vec<_>>(), "samples queued behind the four unacknowledged batches");
    assert_eq!(world.stored_at(0), [1, 2, 3]);
    world.gateways[0].full = false;
    world.set_network(false);
    world.set_network(true);
    assert!(world.run_until(SETTLE_TIME, World::is_online));
    world.run(SETTLE_TIME);
    world.sample_for(1);
    assert_eq!(world.stored_at(0), (1..=24).collect::<Vec<_>>());
    assert_eq!(world.gateways[0].live.len(), shown.len(), "live samples stop once the backlog clears");
}

#[test]
fn clock_instruction_resets_a_future_time_floor() {
    let mut world = World::bound(58);
    let now = world.gateway_now();
    let ahead = UnixMillis(now.wall.0 + 10 * 86_400_000);
    instruct(&mut world, &Instruction::Clock(ahead));
    instruct(&mut world, &Instruction::Settings(settings(30, 30)));
    world.run(Duration::from_secs(12));
    let refused =
        |event: &Event| matches!(event, Event::Refused(why) if why.contains("check the gateway's clock"));
    assert!(world.events.iter().any(refused), "the heartbeat's time is before the floor: {:?}", world.events);
    let now = world.gateway_now().wall;
    instruct(&mut world, &Instruction::Clock(now));
    world.events.clear();
    world.run(Duration::from_secs(12));
    assert!(!world.events.iter().any(refused), "{:?}", world.events);
    world.sample_for(1);
    world.run(Duration::from_secs(60));
    let taken = world.gateways[0].batches.last().unwrap().samples.last().unwrap().taken.wall;
    assert!(taken.is_some_and(|taken| taken.abs_diff(now) < Duration::from_secs(60)));
}

#[test]
fn long_outage_thins_oldest_samples_and_reports_loss() {
    let mut world = World::bound(52);
    world.set_network(false);
    let taken = 2_000;
    for _ in 0..taken {
        world.sample().unwrap();
        world.time += 1_000;
    }
    let lost: u64 = world
        .events
        .iter()
        .filter_map(|event| match event {
            Event::Lost(gap) => Some(gap.samples),
            _ => None,
        })
        .sum();
    let waiting = world.device().uplink().waiting();
    assert_eq!((lost, lost + waiting), (world.device().uplink().lost(), taken));
    assert!(lost > 0);
    world.set_network(true);
    world.run(Duration::from_secs(120));
    assert_eq!(world.stored_at(0).len() as u64, waiting);
    let heard = world.received_by(0);
    assert!(heard.is_sorted() && *heard.last().unwrap() == taken);
    let reported_count = world.gateways[0].statuses.last().unwrap().lost;
    assert_eq!(reported_count, lost, "the gateway knows of the gap");
}

#[test]
fn unreliable_network_delivers_all_samples_in_order() {
    for seed in 60..72 {
        let mut world = World::bound(seed);
        world.cut_one_in = 4 + seed % 9;
        world.sample_for(120);
        world.cut_one_in = 0;
        world.run(Duration::from_secs(60));
        let all: Vec<u64> = (1..=120).collect();
        assert_eq!((world.stored_at(0), world.received_by(0)), (all.clone(), all), "seed {seed}");
        assert_eq!(world.device().uplink().waiting(), 0);
    }
}

#[test]
fn pairing_survives_a_bad_network() {
    for seed in 80..90 {
        let mut world = World::new(seed);
        world.cut_one_in = 6;
        for _ in 0..20 {
            let code = world.device().code();
            let Some(code) = code.or_else(|| world.open_window()) else { break };
            world.enter_at_gateway(0, code);
            if world.run_until(Duration::from_secs(10), World::is_online) {
                break;
            }
        }
        world.cut_one_in = 0;
        assert!(world.run_until(SETTLE_TIME, World::is_online), "seed {seed}: {:?}", world.mode());
        world.sample_for(3);
        assert_eq!(world.stored_at(0), [1, 2, 3], "seed {seed}");
    }
}

#[test]
fn nothing_is_deleted_before_the_gateway_has_committed() {
    let mut world = World::bound(53);
    for _ in 0..5 {
        world.sample().unwrap();
        // The gateway crashes before committing the batch.
        world.gateways[0].lose_all();
        world.set_network(false);
        assert!(world.device().uplink().waiting() > 0);
        world.set_network(true);
        assert!(world.run_until(SETTLE_TIME, World::is_online));
        world.run(Duration::from_secs(2));
        assert_eq!(world.device().uplink().waiting(), 0);
    }
    assert_eq!(world.stored_at(0), [1, 2, 3, 4, 5]);
}

#[test]
fn upload_interval_is_applied_reported_and_persisted() {
    let mut world = World::bound(54);
    let wanted = settings(1, 30);
    instruct(&mut world, &Instruction::Settings(wanted));
    assert!(world.events.contains(&Event::Settings(wanted)));
    assert_eq!(world.gateways[0].statuses.last().unwrap().cadence, wanted.cadence());
    world.run(SETTLE_TIME);
    world.sample_for(20);
    let waiting = world.device().uplink().waiting();
    assert!(waiting >= 10, "{waiting}");
    world.sample_for(15);
    assert!(world.device().uplink().waiting() < 15);
    // The settings survive a restart.
    world.boot();
    assert_eq!(world.device().settings(), wanted);
    let now = world.now();
    assert_eq!(world.device().sample_due(now), now);
    world.sample().unwrap();
    assert_eq!(world.device().sample_due(now).since(now), Duration::from_secs(1));
}

#[test]
fn asystole_bypasses_upload_interval() {
    let mut world = World::bound(56);
    instruct(&mut world, &Instruction::Settings(settings(1, 300)));
    world.run(SETTLE_TIME);
    world.sample_for(20);
    assert!(world.device().uplink().waiting() >= 10);
    let now = world.now();
    let stopped = KnownQuantity::HEART_RATE.reading(Err(Reason::NO_BEAT));
    world.device().record(vec![stopped], true, now).unwrap();
    world.run(SETTLE_TIME);
    assert_eq!(world.device().uplink().waiting(), 0);
}

/// Processes one second's measurement as a board would, and returns whether it reached the gateway within that second.
pub(crate) fn arrives_at_once(world: &mut World, quantity: Quantity) -> bool {
    let (now, quantities) = (world.now(), vec![quantity]);
    let device = world.device();
    let seq = device.uplink().next_seq().0;
    if now >= device.sample_due(now) || device.is_urgent(&quantities, now) {
        device.record(quantities, true, now).unwrap();
    }
    world.settle();
    world.run(Duration::from_secs(1));
    world.received_by(0).contains(&seq)
}

#[test]
fn low_spo2_or_lost_pulse_bypasses_upload_interval() {
    let spo2 = KnownQuantity::SPO2;
    for danger in [spo2.measured(70, 0), spo2.reading(Err(Reason::LOW_PERFUSION))] {
        let mut world = World::bound(60);
        instruct(&mut world, &Instruction::Settings(settings(1, 300)));
        world.sample_for(20);
        assert!(!arrives_at_once(&mut world, spo2.measured(97, 0)));
        assert!(arrives_at_once(&mut world, danger));
    }
}

#[test]
fn abnormal_values_and_recovery_bypass_intervals() {
    // Each row is a vital sign, its normal limit in tenths, and the direction in which it becomes abnormal.
    let limits = [
        (KnownQuantity::HEART_RATE, 500, -1),
        (KnownQuantity::HEART_RATE, 1200, 1),
        (KnownQuantity::PULSE_RATE, 500, -1),
        (KnownQuantity::PULSE_RATE, 1200, 1),
        (KnownQuantity::SPO2, 900, -1),
        (KnownQuantity::RESPIRATION, 100, -1),
        (KnownQuantity::RESPIRATION, 250, 1),
        (KnownQuantity::BODY_TEMPERATURE, 360, -1),
        (KnownQuantity::SKIN_TEMPERATURE, 385, 1),
        (KnownQuantity::SYSTOLIC, 900, -1),
        (KnownQuantity::DIASTOLIC, 950, 1),
        (KnownQuantity::MEAN_PRESSURE, 600, -1),
        (KnownQuantity::ETCO2, 450, 1),
    ];
    for (seed, (sign, limit, worse)) in (100..).zip(limits) {
        let mut world = World::bound(seed);
        let upload = 30 + world.rng.next_u32() % 271;
        let sample = [1, 30, upload][world.rng.next_u32() as usize % 3];
        instruct(&mut world, &Instruction::Settings(settings(sample, upload)));
        world.sample_for(3);
        for _ in 0..3 {
            for second in 0..=world.rng.next_u32() % 70 {
                let beyond = 1 + (world.rng.next_u32() % (second + 1)).cast_signed();
                assert!(
                    arrives_at_once(&mut world, sign.measured(limit + worse * beyond, -1)),
                    "seed {seed}"
                );
            }
            let normal = 0..world.rng.next_u32() % 240;
            let arrived: Vec<bool> =
                normal.map(|_| arrives_at_once(&mut world, sign.measured(limit, -1))).collect();
            assert!(arrived.iter().take(60).all(|arrived| *arrived), "seed {seed}: the recovery was delayed");
            let later = arrived.iter().skip(120).filter(|arrived| **arrived).count();
            assert!(later <= 8, "seed {seed}: the intervals do not resume");
        }
    }
}

#[test]
fn normal_values_that_add_up_to_four_news2_points_are_urgent() {
    let mut world = World::bound(61);
    let signs = [
        KnownQuantity::HEART_RATE,
        KnownQuantity::PULSE_RATE,
        KnownQuantity::SPO2,
        KnownQuantity::RESPIRATION,
    ];
    for (values, points) in [
        ([111, 111, 95, 20], 3),
        ([111, 111, 93, 20], 4),
        ([90, 90, 94, 24], 3),
        ([91, 91, 94, 21], 4),
        ([70, 70, 91, 11], 4),
        ([50, 50, 96, 25], 4),
    ] {
        let quantities: Vec<_> =
            signs.iter().zip(values).map(|(sign, value)| sign.measured(value, 0)).collect();
        let now = world.now();
        for quantities in [&quantities[..], &quantities[1..]] {
            assert_eq!(world.device().is_urgent(quantities, now), points >= 4, "{values:?}");
        }
    }
}

/// Returns the sequence numbers of the received samples that contain a call for help.
fn calls(world: &World) -> Vec<u64> {
    let samples = world.gateways[0].batches.iter().flat_map(|batch| &batch.samples);
    let is_call = |sample: &&Sample| {
        sample.quantities.iter().any(|quantity| quantity.code == KnownQuantity::CALL_FOR_HELP.code)
    };
    let numbers: BTreeSet<u64> = samples.filter(is_call).map(|sample| sample.seq.0).collect();
    numbers.into_iter().collect()
}

fn press(world: &mut World, pause: Duration) {
    world.hold(Duration::from_millis(200));
    world.run(pause);
}

#[test]
fn double_press_sends_call_for_help_immediately() {
    let mut world = World::bound(58);
    instruct(&mut world, &Instruction::Settings(settings(300, 300)));
    world.sample().unwrap();
    press(&mut world, Duration::from_secs(2));
    press(&mut world, Duration::from_secs(2));
    let now = world.now();
    assert!(
        !world.device().is_calling() && world.device().sample_due(now) > now,
        "two separate presses do not call for help"
    );
    press(&mut world, Duration::from_millis(300));
    press(&mut world, Duration::ZERO);
    let now = world.now();
    assert!(world.device().is_calling());
    assert_eq!(world.device().sample_due(now), now);
    world.sample().unwrap();
    world.sample().unwrap();
    world.run(Duration::from_secs(2));
    assert_eq!(calls(&world), [2], "a double press makes exactly one call");
}

#[test]
fn call_for_help_survives_outage_and_reboot() {
    let mut world = World::bound(59);
    world.set_network(false);
    press(&mut world, Duration::from_millis(300));
    press(&mut world, Duration::ZERO);
    world.sample_for(3);
    world.boot();
    world.set_network(true);
    assert!(world.run_until(SETTLE_TIME, World::is_online));
    world.run(SETTLE_TIME);
    assert_eq!(calls(&world), [1]);
}

#[test]
fn status_is_sent_after_login_and_on_change() {
    let mut world = World::bound(55);
    let statuses = |world: &World| world.gateways[0].statuses.len();
    world.sample_for(5);
    assert_eq!(statuses(&world), 1, "samples do not trigger a status report");
    for (percent, expected) in [(80, 2), (80, 2), (79, 3)] {
        let now = world.now();
        world.device().set_battery(Some(Battery { percent, charging: Some(false) }), now);
        world.run(Duration::from_secs(1));
        assert_eq!(statuses(&world), expected);
    }
    let now = world.now();
    world.device().set_link_quality(Some(-71), now);
    world.set_network(false);
    world.set_network(true);
    assert!(world.run_until(SETTLE_TIME, World::is_online));
    world.run(Duration::from_secs(1));
    let status = world.gateways[0].statuses.last().unwrap();
    assert_eq!((status.link.reconnects, status.link.signal_dbm), (1, Some(-71)));
    assert_eq!(status.battery.map(|battery| battery.percent), Some(79));
}

#[test]
fn invalid_sample_is_rejected_before_storage() {
    let mut world = World::bound(56);
    let now = world.now();
    let twice = vec![KnownQuantity::SPO2.measured(97, 0), KnownQuantity::SPO2.measured(98, 0)];
    let refused = world.device().record(twice, true, now);
    assert!(matches!(refused, Err(RecordError::Unfit(_))), "{refused:?}");
    assert!(matches!(
        world.device().record(vec![KnownQuantity::SPO2.measured(9, 10)], true, now),
        Err(RecordError::Unfit(_))
    ));
    world.sample_for(1);
    assert_eq!(world.stored_at(0), [1], "a rejected sample uses no sequence number");
}

#[test]
fn queues_stay_bounded_when_host_does_not_poll() {
    let mut world = World::bound(59);
    world.sample_for(1);
    for second in 1..9_u8 {
        world.time += 1_000;
        let now = world.now();
        let device = world.device();
        for percent in 0..100 {
            device.set_battery(Some(Battery { percent, charging: None }), now);
        }
        device.record(vec![KnownQuantity::HEART_RATE.measured(second.into(), 0)], true, now).unwrap();
        device.waveform(Signal::ECG, &[1; 1_000], true, now);
        device.handle_timeout(now);
    }
    let device = world.device();
    let frames = std::iter::from_fn(|| device.poll_transmit()).count();
    assert!(frames <= 16, "{frames}");
    let events = std::iter::from_fn(|| device.poll_event()).count();
    assert!(events <= 33, "{events}");
}

#[test]
fn session_resumes_after_reconnect_but_not_after_reboot() {
    let mut world = World::bound(49);
    let last = |world: &World| {
        world.events.iter().rev().find_map(|event| match event {
            Event::Session { resumed, .. } => Some(*resumed),
            _ => None,
        })
    };
    assert_eq!(last(&world), Some(false));
    world.run(Duration::from_secs(1));
    world.set_network(false);
    world.set_network(true);
    assert!(world.run_until(SETTLE_TIME, World::is_online));
    assert_eq!(last(&world), Some(true));
    world.run(Duration::from_secs(1));
    world.boot();
    assert!(world.run_until(SETTLE_TIME, World::is_online));
    assert_eq!(last(&world), Some(false), "a restart logs in fully");
}

#[test]
fn running_device_survives_flash_corruption() {
    let mut reopened = 0;
    for seed in 200..220 {
        let mut world = World::bound(seed);
        world.set_network(false);
        for _ in 0..60 {
            world.sample().unwrap();
        }
        // Corrupt either a few random bits or one whole page.
        let page = 2 + usize::try_from(seed % 10).unwrap();
        for flip in 0..if seed < 210 { 40 } else { 4096 } {
            let anywhere = usize::try_from(world.rng.next_u64() % (10 * 4096)).unwrap();
            let at = if seed < 210 { 2 * 4096 + anywhere } else { page * 4096 + flip };
            world.flash.borrow_mut().flip(at, if seed < 210 { 1 << (seed % 8) } else { 0xff });
        }
        for _ in 0..300 {
            world.sample().unwrap();
        }
        world.set_network(true);
        world.run(SETTLE_TIME);
        world.sample_for(3);
        world.run(SETTLE_TIME);
        let (stored, taken) = (world.stored_at(0), world.device().uplink().taken().0);
        assert!((taken - 2..=taken).all(|seq| stored.contains(&seq)), "seed {seed}: {taken}");
        assert!(stored.len() > 250, "seed {seed}: {} of 363", stored.len());
        assert_eq!(world.device().uplink().waiting(), 0, "seed {seed}");
        reopened += u32::from(world.events.iter().any(|event| matches!(event, Event::Storage(_))));
    }
    assert!(reopened > 0, "no corruption was detected");
}

#[test]
fn wiped_sample_store_does_not_reuse_numbers() {
    let mut world = World::bound(222);
    world.sample_for(5);
    world.run(SETTLE_TIME);
    assert_eq!(world.stored_at(0), [1, 2, 3, 4, 5]);
    let Layout { samples, thinned, .. } = layout();
    world.flash.borrow_mut().erase(samples.start, thinned.end).unwrap();
    world.boot();
    assert!(world.run_until(SETTLE_TIME, World::is_online));
    world.sample_for(3);
    world.run(SETTLE_TIME);
    let stored = world.stored_at(0);
    assert_eq!(stored.len(), 8, "no sample may be treated as a duplicate: {stored:?}");
    assert_eq!(world.device().uplink().waiting(), 0);
}

#[test]
fn failed_sequence_reservation_is_retried() {
    let mut world = World::bound(223);
    world.set_network(false);
    // Use up the sequence numbers reserved at pairing.
    for _ in 0..4_096 {
        world.sample().unwrap();
    }
    let operation = world.flash.borrow().operations();
    world.cut_power_at(Cut::Before(operation));
    assert!(world.sample().is_err() && !world.has_power());
    world.flash.borrow_mut().power_on();
    world.sample().unwrap();
    let taken = world.device().uplink().taken();
    assert_eq!(taken.0, 4_097);
    let Layout { samples, thinned, .. } = layout();
    world.flash.borrow_mut().erase(samples.start, thinned.end).unwrap();
    world.boot();
    assert!(world.device().uplink().next_seq() > taken, "a sequence number would be reused");
}

#[test]
fn record_succeeds_exactly_when_sample_is_stored() {
    let mut world = World::bound(221);
    world.set_network(false);
    world.sample_for(10);
    let (mut kept, mut refused) = (0, 0);
    for number in 0..1_500 {
        let operation = world.flash.borrow().operations() + number % 7;
        world.cut_power_at(Cut::Before(operation));
        let before = world.device().uplink().taken();
        let taken = world.sample();
        let failed = !world.has_power();
        world.flash.borrow_mut().power_on();
        let after = world.device().uplink().taken();
        assert_eq!(taken.is_ok(), after > before, "{number}: {taken:?}");
        kept += u32::from(failed && taken.is_ok());
        refused += u32::from(failed && taken.is_err());
    }
    assert!(kept > 3 && refused > 3, "{kept} {refused}");
}

/// Feeds `seconds` of ECG in quarter-second chunks.
fn feed_ecg(world: &mut World, seconds: u32) {
    for second in 0..seconds {
        for piece in 0..4 {
            let now = world.now();
            let from = i32::try_from(second * 360 + piece * 90).unwrap();
            let samples: Vec<i32> = (from..from + 90).collect();
            world.device().waveform(Signal::ECG, &samples, true, now);
            world.run(Duration::from_millis(250));
        }
    }
}

#[test]
fn waveform_streams_without_gaps_only_while_requested() {
    let mut world = World::bound(57);
    feed_ecg(&mut world, 2);
    assert_eq!(world.gateways[0].waveforms.len(), 0);
    instruct(&mut world, &Instruction::Waveform(WaveformRequest { signal: Signal::ECG, seconds: 3 }));
    assert!(world.device().is_wanted(Signal::ECG));
    feed_ecg(&mut world, 5);
    assert!(!world.device().is_wanted(Signal::ECG));
    let waveforms = &world.gateways[0].waveforms;
    assert!(waveforms.iter().all(|waveform| waveform.simulated && waveform.taken.wall.is_some()));
    assert!(waveforms.windows(2).all(|pair| pair[0].first + pair[0].samples.len() as u64 == pair[1].first));
    let shown: Vec<i32> = waveforms.iter().flat_map(|waveform| waveform.samples.unpack()).collect();
    assert!((360..=3 * 360).contains(&shown.len()), "{}", shown.len());
    assert_eq!(shown, (0..i32::try_from(shown.len()).unwrap()).collect::<Vec<_>>());
    assert_eq!(waveforms[0].first, 720, "indices include samples from before the request");
    instruct(&mut world, &Instruction::Waveform(WaveformRequest { signal: Signal::ECG, seconds: 600 }));
    instruct(&mut world, &Instruction::Waveform(WaveformRequest { signal: Signal::ECG, seconds: 0 }));
    assert!(!world.device().is_wanted(Signal::ECG));
    instruct(&mut world, &Instruction::Waveform(WaveformRequest { signal: Signal::PPG_RED, seconds: 9 }));
    let none = world.gateways[0].waveforms.last().unwrap();
    assert!(
        none.signal == Signal::PPG_RED && none.samples.is_empty(),
        "an unsupported signal returns an empty waveform"
    );
}

#[test]
fn vitals_take_priority_over_waveforms() {
    let mut world = World::bound(58);
    instruct(&mut world, &Instruction::Waveform(WaveformRequest { signal: Signal::ECG, seconds: 600 }));
    let now = world.now();
    let device = world.device();
    while device.poll_transmit().is_some() {}
    device.record(vec![KnownQuantity::HEART_RATE.measured(70, 0)], true, now).unwrap();
    device.waveform(Signal::ECG, &[1; 200], true, now);
    let frames: Vec<u8> = std::iter::from_fn(|| device.poll_transmit()).map(|frame| frame[1]).collect();
    assert_eq!(frames.len(), 1, "the signal waits until the sample is out: {frames:?}");
    device.waveform(Signal::ECG, &[1; 200], true, now);
    assert!(device.poll_transmit().is_some());
}
