//! Merges the events of the demo's gateway, patient clients and wearables into one stream.

use std::time::Duration;

use gateway_model::{event::WardEvent, view::AlertReport};
use host::Clock;
use patient::agent::AgentEvent;
use protocol::{
    credential::ClientKind,
    id::{PatientId, WearableName},
    pairing::code::PairingCode,
    time::Monotonic,
};
use tokio::sync::broadcast;
use wearable::agent::DeviceEvent;

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{DemoEvent as News, DemoEventKind as What, EventBus as Board};

/// Number of events that a subscriber may lag behind before it loses some.
const EVENT_CAPACITY: usize = 16_384;

/// A timestamped demo event.
#[derive(Debug, Clone)]
pub struct DemoEvent {
    /// Time since the ward started.
    pub at: Duration,
    pub what: DemoEventKind,
}

/// The source and content of a demo event.
#[derive(Debug, Clone)]
pub enum DemoEventKind {
    /// An event from the gateway.
    Gateway(WardEvent),
    /// An event from a patient client.
    Patient(PatientId, AgentEvent),
    /// An event from a wearable.
    Wearable(WearableName, DeviceEvent),
    /// The gateway issued a pairing code for a client.
    Invited {
        /// Whether the code is for a patient client or a wearable.
        kind: ClientKind,
        patient: PatientId,
        code: PairingCode,
    },
    /// A patient's network cable was pulled.
    Pulled(PatientId),
    /// A patient's network cable was plugged in again.
    PluggedIn(PatientId),
    /// The receipts of an alert were counted.
    Counted(AlertReport),
}

/// The demo's event bus. Clones share one channel.
#[derive(Debug, Clone)]
pub struct EventBus {
    clock: Clock,
    sender: broadcast::Sender<DemoEvent>,
}

impl Default for EventBus {
    fn default() -> Self {
        Self { clock: Clock::start(), sender: broadcast::channel(EVENT_CAPACITY).0 }
    }
}

impl EventBus {
    /// Subscribes to future events. The channel closes when the last clone of the bus is dropped.
    #[must_use]
    pub fn subscribe(&self) -> broadcast::Receiver<DemoEvent> {
        self.sender.subscribe()
    }

    /// Returns the time since the event bus was created.
    #[must_use]
    pub fn age(&self) -> Duration {
        self.clock.now().mono.since(Monotonic(0))
    }

    pub(crate) const fn clock(&self) -> Clock {
        self.clock
    }

    pub(crate) fn post(&self, what: DemoEventKind) {
        // Having no subscribers is not an error.
        self.sender.send(DemoEvent { at: self.age(), what }).ok();
    }
}
