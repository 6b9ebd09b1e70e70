//! Tests of the simulated device through its library API.

use std::time::Duration;

use protocol::{
    cadence::Settings, error::Fault, id::Seq, opcode::Opcode, pairing::code::PairingCode, time::UnixMillis,
    vitals::Sample,
};
use wearable::{
    act::{NetworkFault, SimCommand},
    agent::{self, DeviceConfig, DeviceError, FlashSize, Pairing, Speed, StopReason},
    flash::Durable,
};
use wearable_core::device::Event;

use crate::{
    helpers::{CODE, DeviceDir, WRONG_GATEWAY_MESSAGE, ended, event, kill, refused, resumed, stop},
    mock_gateway::{BatchResponse, CapturedTraffic, Forged, MockGateway, WAIT_TIMEOUT},
};

/// Returns the clock-skew error sent by a gateway whose clock reads 1970.
fn clock_fault() -> Fault {
    let client = host::Clock::start().now().wall;
    Fault::DeniedClock { client, gateway: UnixMillis(7), tolerance: Duration::from_secs(30) }
}

#[tokio::test]
async fn pairs_with_gateway_code_and_delivers_samples() {
    let (ward, home) = (MockGateway::open().await, DeviceDir::new());
    let mut device = home.pair(&ward, Some(300));
    assert!(device.is_new);
    let doctor = event(&mut device, |event| match event {
        Event::Bound { doctor, .. } => Some(doctor.clone()),
        _ => None,
    });
    assert_eq!(doctor.await.as_str(), "D001");
    assert!(!event(&mut device, resumed).await);
    assert_eq!(ended(device).await.unwrap(), StopReason::Delivered);

    assert_eq!(ward.numbers(), (1..=300).collect::<Vec<_>>());
    let memory = ward.memory();
    assert!(memory.batches.iter().all(|batch| batch.samples.len() <= 64));
    assert_eq!(memory.batches[0].previous, [0; 32]);
    assert!(memory.stored.iter().all(|sample| sample.simulated && sample.boot == memory.stored[0].boot));
    let status = &memory.statuses[0];
    assert_eq!((status.cadence, status.battery.unwrap().percent), (Settings::LIVE.cadence(), 100));
    assert!(status.firmware.name.starts_with("vitalward-sim "));
}

#[tokio::test]
async fn pairs_with_device_code_entered_at_gateway() {
    let (mut ward, home) = (MockGateway::open().await, DeviceDir::new());
    let config = DeviceConfig { pairing: Some(Pairing::Show), samples: Some(5), ..home.config(&ward) };
    let mut device = agent::start(config).unwrap();
    let code = event(&mut device, |event| match event {
        Event::Code(code) => Some(*code),
        _ => None,
    });
    let code = code.await;
    assert_eq!(device.state.borrow().code, Some(code));
    ward.wait_until(|memory| memory.refused.contains(&Fault::DeniedCodeUnknown)).await;
    ward.memory().offers.push(code);
    assert_eq!(ended(device).await.unwrap(), StopReason::Delivered);
    assert_eq!(ward.numbers(), [1, 2, 3, 4, 5]);
}

#[tokio::test]
async fn unknown_code_fails_pairing_with_advice() {
    let (ward, home) = (MockGateway::open().await, DeviceDir::new());
    let pairing = Some(Pairing::Enter(CODE.parse().unwrap()));
    let device = agent::start(DeviceConfig { pairing, ..home.config(&ward) }).unwrap();
    let refused = ended(device).await.unwrap_err();
    assert!(refused.to_string().contains("ask for a new one"), "{refused}");
    // After the failed pairing, the device has an identity but no gateway.
    let unpaired = agent::start(home.config(&ward)).unwrap_err();
    assert!(matches!(unpaired, DeviceError::Unpaired) && unpaired.exit().code() == 78);
}

#[tokio::test]
async fn dropped_connection_loses_and_reorders_nothing() {
    let (ward, home) = (MockGateway::open().await, DeviceDir::new());
    ward.memory().script = [
        BatchResponse::Acknowledge,
        BatchResponse::StoreAndCut,
        BatchResponse::Acknowledge,
        BatchResponse::Cut,
    ]
    .into_iter()
    .collect();
    let mut device = home.pair(&ward, Some(500));
    let mut sessions = vec![];
    for _ in 0..3 {
        sessions.push(event(&mut device, resumed).await);
    }
    assert_eq!(sessions, [false, true, true]);
    assert_eq!(ended(device).await.unwrap(), StopReason::Delivered);
    assert_eq!(ward.numbers(), (1..=500).collect::<Vec<_>>());
    assert_eq!(ward.memory().unchained, 0);
}

#[tokio::test]
async fn restart_continues_sequence_with_new_boot_id() {
    let (mut ward, home) = (MockGateway::open().await, DeviceDir::new());
    let device = home.pair(&ward, Some(70));
    let id = device.id;
    assert_eq!(ended(device).await.unwrap(), StopReason::Delivered);
    let device = home.restart(&ward, Some(30));
    assert_eq!((device.id, device.is_new), (id, false));
    assert_eq!(ended(device).await.unwrap(), StopReason::Delivered);
    assert_eq!(ward.numbers(), (1..=100).collect::<Vec<_>>());
    assert_eq!(ward.memory().sessions, [false, false], "the resumption ticket must not survive a restart");
    let boots = [0, 99].map(|at| ward.memory().stored[at].boot);
    assert_ne!(boots[0], boots[1]);

    // After a crash, the samples and the hash chain continue, and no sequence number is reused.
    ward.memory().script = [BatchResponse::StoreAndCut].into_iter().collect();
    let device = home.restart(&ward, None);
    ward.wait_until(|memory| memory.stored.len() > 100).await;
    kill(device, &home).await;
    let device = home.restart(&ward, Some(10));
    assert_eq!(ended(device).await.unwrap(), StopReason::Delivered);
    let memory = ward.memory();
    assert!(memory.stored.windows(2).all(|pair| pair[0].seq < pair[1].seq));
    assert_eq!(memory.unchained, 0);
}

#[tokio::test]
async fn offline_samples_are_delivered_after_reconnecting() {
    let (mut ward, home) = (MockGateway::open().await, DeviceDir::new());
    assert_eq!(ended(home.pair(&ward, Some(1))).await.unwrap(), StopReason::Delivered);
    let mut device = home.restart(&ward, None);
    // Wait for the first acknowledgement, by which time the resumption ticket has arrived.
    event(&mut device, |event| matches!(event, Event::Acknowledged(_)).then_some(())).await;
    device.order(SimCommand::Wire(NetworkFault::Network(false))).await;
    let offline =
        device.state.wait_for(|state| !state.condition.plugged && state.waiting >= 256).await.unwrap().taken;
    device.order(SimCommand::Wire(NetworkFault::Network(true))).await;
    assert!(event(&mut device, resumed).await);
    ward.wait_until(|memory| memory.stored.last().is_some_and(|sample| sample.seq > offline)).await;
    stop(device).await;
    let numbers = ward.numbers();
    assert_eq!(numbers, (1..=numbers.len() as u64).collect::<Vec<_>>());
}

#[tokio::test]
async fn samples_have_wall_time_only_after_clock_sync() {
    let (ward, home) = (MockGateway::open().await, DeviceDir::new());
    assert_eq!(ended(home.pair(&ward, Some(1))).await.unwrap(), StopReason::Delivered);
    let device = home.restart(&ward, Some(299));
    assert_eq!(ended(device).await.unwrap(), StopReason::Delivered);
    let memory = ward.memory();
    // At unlimited speed, the device takes its first samples before it connects.
    assert_eq!(memory.stored[1].taken.wall, None);
    let now = host::Clock::start().now().wall;
    for sample in [&memory.stored[0], &memory.stored[299]] {
        assert!(sample.taken.wall.unwrap().abs_diff(now).as_secs() < 60);
    }
    let mut restarted = memory.stored[1..].windows(2);
    assert!(restarted.all(|pair| pair[0].taken.since_boot_ms <= pair[1].taken.since_boot_ms));
}

#[tokio::test]
async fn acknowledgement_of_unsent_samples_deletes_nothing() {
    let (ward, home) = (MockGateway::open().await, DeviceDir::new());
    ward.memory().script = [BatchResponse::AcknowledgeTheFuture, BatchResponse::Cut].into_iter().collect();
    assert_eq!(ended(home.pair(&ward, Some(400))).await.unwrap(), StopReason::Delivered);
    assert_eq!(ward.numbers(), (1..=400).collect::<Vec<_>>());
}

#[tokio::test]
async fn wrong_gateway_gets_no_data_and_device_continues() {
    let (ward, home) = (MockGateway::open().await, DeviceDir::new());
    let mut device = home.pair(&ward, None);
    event(&mut device, |event| matches!(event, Event::Acknowledged(_)).then_some(())).await;
    let (mut other, own) = ward.replace().await;
    let reason = event(&mut device, refused).await;
    assert!(reason.starts_with(WRONG_GATEWAY_MESSAGE), "{reason}");
    // The device keeps sampling and shows why it is not sending.
    let state = device.state.wait_for(|state| state.waiting >= 256).await.unwrap().clone();
    assert_eq!(state.refusal, Some(reason));
    other.wait_until(|memory| memory.refused.contains(&Fault::DeniedOtherGateway)).await;
    assert!(other.memory().stored.is_empty() && other.memory().sessions.is_empty());

    let mut ward = other.replace_with(own).await;
    device.order(SimCommand::Retry).await;
    event(&mut device, resumed).await;
    assert_eq!(device.state.borrow().refusal, None);
    ward.wait_until(|memory| memory.stored.last().is_some_and(|sample| sample.seq > state.taken)).await;
    stop(device).await;
    let numbers = ward.numbers();
    assert_eq!(numbers, (1..=numbers.len() as u64).collect::<Vec<_>>());
}

#[tokio::test]
async fn samples_survive_pairing_with_another_gateway() {
    let (ward, home) = (MockGateway::open().await, DeviceDir::new());
    assert_eq!(ended(home.pair(&ward, Some(3))).await.unwrap(), StopReason::Delivered);
    let (other, _) = ward.replace().await;
    let mut device = home.restart(&other, Some(20));
    assert!(event(&mut device, refused).await.starts_with(WRONG_GATEWAY_MESSAGE));
    device.state.wait_for(|state| state.waiting == 20).await.unwrap();
    stop(device).await;
    assert_eq!(ended(home.pair(&other, Some(1))).await.unwrap(), StopReason::Delivered);
    assert_eq!(other.numbers(), (4..=24).collect::<Vec<_>>());
}

#[tokio::test]
async fn forged_login_replies_cause_no_exit_or_data_loss() {
    let (ward, home) = (MockGateway::open().await, DeviceDir::new());
    assert_eq!(ended(home.pair(&ward, Some(1))).await.unwrap(), StopReason::Delivered);
    let faults = [Fault::DeniedUnknown, Fault::DeniedOtherGateway, clock_fault(), Fault::PeerVersion(9)];
    ward.memory().forged = [Forged::Garbage, Forged::HelloReply].into();
    ward.memory().forged.extend(faults.map(Forged::Refusal));
    let refused_wait = Duration::from_millis(1);
    let mut device =
        agent::start(DeviceConfig { samples: Some(499), refused_wait, ..home.config(&ward) }).unwrap();
    let mut output = vec![];
    while output.len() < 5 {
        output.push(event(&mut device, refused).await);
    }
    let parts =
        [WRONG_GATEWAY_MESSAGE, "not paired", WRONG_GATEWAY_MESSAGE, "1970-01-01 00:00:00 UTC", "version"];
    assert!(output.iter().zip(parts).all(|(line, part)| line.contains(part)), "{output:?}");
    event(&mut device, resumed).await;
    assert_eq!(ended(device).await.unwrap(), StopReason::Delivered);

    assert_eq!(ward.numbers(), (1..=500).collect::<Vec<_>>());
    let memory = ward.memory();
    assert_eq!(memory.overheard.len(), 6);
    let only_hello = CapturedTraffic { opcode: Opcode::Hello as u8, bytes_after: 0 };
    assert!(memory.overheard.iter().all(|heard| *heard == only_hello), "{:?}", memory.overheard);
}

#[tokio::test]
async fn forged_clock_error_does_not_affect_timestamps() {
    let (mut ward, home) = (MockGateway::open().await, DeviceDir::new());
    let mut device = home.pair(&ward, None);
    event(&mut device, |event| matches!(event, Event::Acknowledged(_)).then_some(())).await;
    {
        let mut memory = ward.memory();
        memory.forged.push_back(Forged::Refusal(clock_fault()));
        memory.script.push_back(BatchResponse::Cut);
    }
    let journal_event = event(&mut device, refused).await;
    assert!(
        journal_event.contains("1970-01-01 00:00:00 UTC") && journal_event.contains("the limit is 30 s"),
        "{journal_event}"
    );
    let taken = device.state.wait_for(|state| state.waiting >= 256).await.unwrap().taken;
    device.order(SimCommand::Retry).await;
    assert!(!event(&mut device, resumed).await, "the ticket was consumed by the forged connection");
    ward.wait_until(|memory| memory.stored.last().is_some_and(|sample| sample.seq > taken)).await;
    stop(device).await;
    let memory = ward.memory();
    let now = host::Clock::start().now().wall;
    let mut dated = memory.stored.iter().map(|sample| sample.taken.wall).skip_while(Option::is_none);
    assert!(dated.all(|wall| wall.is_some_and(|wall| wall.abs_diff(now) < WAIT_TIMEOUT)));
    assert_eq!(memory.overheard, [CapturedTraffic { opcode: Opcode::Resume as u8, bytes_after: 0 }]);
}

#[tokio::test]
async fn device_adopts_gateway_time_at_next_login() {
    let (mut ward, home) = (MockGateway::open().await, DeviceDir::new());
    let mut device = home.pair(&ward, None);
    event(&mut device, |event| matches!(event, Event::Acknowledged(_)).then_some(())).await;
    let hour = Duration::from_secs(3_600);
    {
        let mut memory = ward.memory();
        memory.ahead = hour;
        memory.script.push_back(BatchResponse::Cut);
    }
    event(&mut device, resumed).await;
    let now = host::Clock::start().now().wall + hour;
    let is_set = |sample: &Sample| sample.taken.wall.is_some_and(|wall| wall.abs_diff(now) < WAIT_TIMEOUT);
    ward.wait_until(|memory| memory.stored.last().is_some_and(is_set)).await;
    stop(device).await;
}

#[tokio::test]
async fn revoked_device_stops_with_pairing_advice() {
    let (ward, home) = (MockGateway::open().await, DeviceDir::new());
    ward.memory().script = [BatchResponse::Revoke].into_iter().collect();
    let revoked = ended(home.pair(&ward, Some(3))).await.unwrap_err();
    assert!(matches!(revoked, DeviceError::Revoked) && revoked.to_string().contains("--pair CODE"));
    assert_eq!(revoked.exit().code(), 78);
    assert!(ward.numbers().is_empty());
    // Samples taken before the revocation are still stored.
    assert_eq!(ended(home.pair(&ward, Some(1))).await.unwrap(), StopReason::Delivered);
    assert_eq!(ward.numbers(), [1, 2, 3, 4]);
}

#[tokio::test]
async fn full_flash_drops_oldest_samples_and_reports_gap() {
    let (ward, home) = (MockGateway::open().await, DeviceDir::new());
    let flash = FlashSize { samples: 3, thinned: 3, durable: Durable::Program };
    let code: PairingCode = CODE.parse().unwrap();
    ward.memory().offers.push(code);
    let pairing = Some(Pairing::Enter(code));
    let paired = agent::start(DeviceConfig { pairing, flash, samples: Some(1), ..home.config(&ward) });
    assert_eq!(ended(paired.unwrap()).await.unwrap(), StopReason::Delivered);
    let config = DeviceConfig { flash, speed: Speed::new(1_000.0).unwrap(), ..home.config(&ward) };
    ward.close().await;
    let mut device = agent::start(config).unwrap();
    let gap = event(&mut device, |event| match event {
        Event::Lost(gap) => Some(*gap),
        _ => None,
    });
    let gap = gap.await;
    assert!(gap.first >= Seq(2) && gap.samples > 0 && gap.last >= gap.first, "{gap:?}");
    device.state.wait_for(|state| state.lost >= gap.samples).await.unwrap();
    stop(device).await;
}

#[tokio::test]
async fn data_directory_is_locked_to_one_device() {
    let (ward, home) = (MockGateway::open().await, DeviceDir::new());
    let device = home.pair(&ward, None);
    let second = agent::start(home.config(&ward)).unwrap_err();
    assert_eq!(second.exit().code(), 69, "{second}");
    stop(device).await;
}
