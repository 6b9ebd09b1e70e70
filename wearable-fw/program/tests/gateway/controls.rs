//! Tests of the device's button, and of power, network and clock faults.

use protocol::id::Seq;
use wearable::agent::{self, DeviceConfig, Speed};
use wearable_core::{
    device::Event,
    mode::{Link, Mode},
};

use crate::{
    helpers::{
        CODE, DeviceDir, WRONG_GATEWAY_MESSAGE, attended, event, execute, refused, resumed, send_command,
        stop,
    },
    mock_gateway::MockGateway,
};

#[tokio::test]
async fn power_cut_loses_at_most_the_interrupted_write() {
    let (mut ward, home) = (MockGateway::open().await, DeviceDir::new());
    let mut device = attended(&ward, &home).await;
    for write in 1..=6 {
        execute(&device, &format!("power-cut {write}")).await.unwrap();
        event(&mut device, resumed).await;
    }
    let taken = device.state.borrow().taken;
    ward.wait_until(|memory| memory.stored.last().is_some_and(|sample| sample.seq > taken)).await;
    stop(device).await;
    let memory = ward.memory();
    assert!(
        memory.stored.windows(2).all(|pair| pair[0].seq < pair[1].seq),
        "sequence numbers must not repeat"
    );
    let skipped: u64 = memory.stored.windows(2).map(|pair| pair[1].seq.0 - pair[0].seq.0 - 1).sum();
    assert!(skipped <= 12, "{skipped}");
    let boots: Vec<_> = memory.stored.iter().map(|sample| sample.boot).collect();
    assert!(
        boots.iter().collect::<std::collections::HashSet<_>>().len() >= 4,
        "the device must have rebooted"
    );
}

#[tokio::test]
async fn a_reboot_loses_memory_and_keeps_flash() {
    let (mut ward, home) = (MockGateway::open().await, DeviceDir::new());
    let mut device = attended(&ward, &home).await;
    execute(&device, "network off").await.unwrap();
    device.state.wait_for(|state| state.waiting >= 5).await.unwrap();
    let before = device.state.borrow().taken;
    execute(&device, "reboot").await.unwrap();
    assert!(device.state.borrow().taken >= before);
    execute(&device, "network on").await.unwrap();
    assert!(!event(&mut device, resumed).await, "the resumption ticket must not survive a reboot");
    ward.wait_until(|memory| memory.stored.last().is_some_and(|sample| sample.seq > before)).await;
    stop(device).await;
    let numbers = ward.numbers();
    assert_eq!(numbers, (1..=numbers.len() as u64).collect::<Vec<_>>(), "nothing is missing");
}

#[tokio::test]
async fn network_and_clock_faults_lose_no_samples() {
    let (mut ward, home) = (MockGateway::open().await, DeviceDir::new());
    let mut device = attended(&ward, &home).await;
    execute(&device, "gateway wrong").await.unwrap();
    assert!(event(&mut device, refused).await.starts_with(WRONG_GATEWAY_MESSAGE));
    execute(&device, "gateway right").await.unwrap();
    execute(&device, "retry").await.unwrap();
    event(&mut device, resumed).await;
    execute(&device, "network delay 20").await.unwrap();
    execute(&device, "network corrupt").await.unwrap();
    event(&mut device, resumed).await;
    execute(&device, "clock skew 90").await.unwrap();
    event(&mut device, resumed).await;
    let taken = device.state.borrow().taken;
    ward.wait_until(|memory| memory.stored.last().is_some_and(|sample| sample.seq > taken)).await;
    stop(device).await;
    let numbers = ward.numbers();
    assert_eq!(numbers, (1..=numbers.len() as u64).collect::<Vec<_>>());
}

#[tokio::test]
async fn button_holds_start_pairing_and_factory_reset() {
    let (ward, home) = (MockGateway::open().await, DeviceDir::new());
    let config = DeviceConfig { attended: true, speed: Speed::REAL, ..home.config(&ward) };
    let mut device = agent::start(config).unwrap();
    assert_eq!(device.state.borrow().mode, Mode::Unprovisioned);
    // A short press does not open the pairing window, so the code is rejected.
    execute(&device, "button press").await.unwrap();
    event(&mut device, refused).await;
    execute(&device, &format!("code {CODE}")).await.unwrap();
    assert!(event(&mut device, refused).await.contains("no pairing window is open"));
    execute(&device, "button hold 2.1").await.unwrap();
    ward.memory().offers.push(CODE.parse().unwrap());
    execute(&device, &format!("code {CODE}")).await.unwrap();
    event(&mut device, resumed).await;
    let online = |state: &agent::DeviceState| state.mode == Mode::Working(Link::Online);
    device.state.wait_for(online).await.unwrap();
    execute(&device, "slide configuration").await.unwrap();
    execute(&device, "button hold 10.1").await.unwrap();
    event(&mut device, |event| (*event == Event::ResetAsked).then_some(())).await;
    execute(&device, "confirm").await.unwrap();
    event(&mut device, |event| (*event == Event::ResetDone).then_some(())).await;
    assert_eq!((device.state.borrow().mode, device.state.borrow().waiting), (Mode::Unprovisioned, 0));
    stop(device).await;
}

#[tokio::test]
async fn interrupted_button_hold_still_gets_a_reply() {
    let (ward, home) = (MockGateway::open().await, DeviceDir::new());
    let device = agent::start(DeviceConfig { attended: true, ..home.config(&ward) }).unwrap();
    let held = send_command(&device, "button hold 60").await;
    let second = execute(&device, "button press").await.unwrap_err();
    assert!(second.contains("already held"), "{second}");
    execute(&device, "reboot").await.unwrap();
    let held = held.await.unwrap().unwrap_err();
    assert!(held.contains("restarted (reboot) while its button was held"), "{held}");
    execute(&device, "button press").await.unwrap();
    stop(device).await;
}

#[tokio::test]
async fn battery_drains_with_time_even_without_samples() {
    let (ward, home) = (MockGateway::open().await, DeviceDir::new());
    let speed = Speed::new(1_000.0).unwrap();
    let mut device = agent::start(DeviceConfig { attended: true, speed, ..home.config(&ward) }).unwrap();
    // The device is unpaired, so it takes no samples.
    let state = device.state.wait_for(|state| state.battery < 100).await.unwrap().clone();
    assert_eq!((state.battery, state.taken), (99, Seq(0)));
    assert!((599..1_199).contains(&state.step.unwrap().second), "one percent in ten minutes");
    stop(device).await;
}
