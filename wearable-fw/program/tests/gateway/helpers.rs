//! Helpers that start a device in a temporary directory, send it commands and wait for its events.

use std::path::PathBuf;

use protocol::pairing::code::PairingCode;
use tokio::sync::oneshot;
use wearable::{
    act::SimCommand,
    agent::{
        self, CommandRequest, Device, DeviceConfig, DeviceError, DeviceEvent, Pairing, Speed, StopReason,
    },
};
use wearable_core::device::Event;

use crate::mock_gateway::{MockGateway, WAIT_TIMEOUT};

pub(crate) const CODE: &str = "ABC-DEF-GH2";
pub(crate) const WRONG_GATEWAY_MESSAGE: &str =
    "This is NOT the gateway that you paired with. Nothing was sent.";

/// A temporary data directory that outlives restarts of a device.
pub(crate) struct DeviceDir {
    _parent: tempfile::TempDir,
    pub(crate) folder: PathBuf,
}

impl DeviceDir {
    pub(crate) fn new() -> Self {
        let parent = tempfile::tempdir().unwrap();
        let folder = parent.path().join("wearable-W001");
        Self { _parent: parent, folder }
    }

    pub(crate) fn config(&self, ward: &MockGateway) -> DeviceConfig {
        let base = DeviceConfig::new("W001".parse().unwrap(), ward.address.to_string(), self.folder.clone());
        DeviceConfig { speed: Speed::UNLIMITED, ..base }
    }

    /// Starts the device and pairs it using the gateway's code.
    pub(crate) fn pair(&self, ward: &MockGateway, samples: Option<u64>) -> Device {
        let code: PairingCode = CODE.parse().unwrap();
        ward.memory().offers.push(code);
        let pairing = Some(Pairing::Enter(code));
        agent::start(DeviceConfig { pairing, samples, ..self.config(ward) }).unwrap()
    }

    pub(crate) fn restart(&self, ward: &MockGateway, samples: Option<u64>) -> Device {
        agent::start(DeviceConfig { samples, ..self.config(ward) }).unwrap()
    }
}

pub(crate) async fn ended(device: Device) -> Result<StopReason, DeviceError> {
    tokio::time::timeout(WAIT_TIMEOUT, device.task).await.expect("the device did not stop in time").unwrap()
}

/// Waits for the first event for which `wanted` returns a value.
pub(crate) async fn event<T>(device: &mut Device, wanted: impl Fn(&Event) -> Option<T>) -> T {
    let mut seen = vec![];
    let waiting = async {
        loop {
            let event = device.events.recv().await.expect("the device ended");
            if let DeviceEvent::Device(event) = &event
                && let Some(found) = wanted(event)
            {
                return found;
            }
            if !matches!(event, DeviceEvent::Taken(..)) {
                seen.push(event);
            }
        }
    };
    let came = tokio::time::timeout(WAIT_TIMEOUT, waiting).await;
    came.unwrap_or_else(|_| panic!("timed out waiting for the event; received: {seen:#?}"))
}

pub(crate) fn resumed(event: &Event) -> Option<bool> {
    match event {
        Event::Session { resumed, .. } => Some(*resumed),
        _ => None,
    }
}

pub(crate) fn refused(event: &Event) -> Option<String> {
    match event {
        Event::Refused(reason) => Some(reason.clone()),
        _ => None,
    }
}

pub(crate) async fn stop(device: Device) {
    device.order(SimCommand::Stop).await;
    assert_eq!(ended(device).await.unwrap(), StopReason::Stopped);
}

/// Simulates a crash by aborting the device's task without a clean shutdown.
pub(crate) async fn kill(device: Device, home: &DeviceDir) {
    device.task.abort();
    assert!(device.task.await.unwrap_err().is_cancelled());
    // A write in progress holds the data directory's lock until it completes.
    while host::datadir::DataDir::open(&home.folder).is_err() {
        tokio::task::yield_now().await;
    }
}

/// Sends a command to the device and waits for its result.
pub(crate) async fn execute(device: &Device, words: &str) -> Result<(), String> {
    let outcome = send_command(device, words).await;
    tokio::time::timeout(WAIT_TIMEOUT, outcome).await.expect(words).expect("every command gets a reply")
}

/// Sends a command to the device and returns a receiver for its result.
pub(crate) async fn send_command(device: &Device, words: &str) -> oneshot::Receiver<Result<(), String>> {
    let (done, outcome) = oneshot::channel();
    let order = CommandRequest { act: words.parse().unwrap(), done: Some(done) };
    device.orders.send(order).await.unwrap();
    outcome
}

/// Starts a paired device in interactive mode and waits until it is online.
pub(crate) async fn attended(ward: &MockGateway, home: &DeviceDir) -> Device {
    assert_eq!(ended(home.pair(ward, Some(1))).await.unwrap(), StopReason::Delivered);
    let config = DeviceConfig { attended: true, speed: Speed::new(50.0).unwrap(), ..home.config(ward) };
    let mut device = agent::start(config).unwrap();
    event(&mut device, resumed).await;
    device
}
