//! Publishes a device's events, state and JSON event lines without ever blocking on a subscriber.

use std::sync::Arc;

use provision::hotspot::View;
use serde_json::{Value, json};
use tokio::sync::{broadcast, mpsc, watch};

use super::{CommandRequest, DeviceEvent, DeviceState};
use crate::{control::RequestHandler, headless};

/// Number of event lines buffered for control socket subscribers.
const LINES: usize = 256;

/// The channels that publish a device's events and state.
pub(super) struct EventPublisher {
    events: mpsc::Sender<DeviceEvent>,
    missed: u64,
    pub(super) state: watch::Sender<DeviceState>,
    lines: broadcast::Sender<Value>,
}

impl EventPublisher {
    pub(super) fn new(events: mpsc::Sender<DeviceEvent>, state: watch::Sender<DeviceState>) -> Self {
        Self { events, missed: 0, state, lines: broadcast::channel(LINES).0 }
    }

    /// Creates the request handler for the control socket.
    pub(super) fn control_handler(
        &self,
        orders: mpsc::WeakSender<CommandRequest>,
        state: watch::Receiver<DeviceState>,
    ) -> Arc<RequestHandler<DeviceState>> {
        RequestHandler::new(orders, state, self.lines.clone())
    }

    /// Returns the callback through which the Wi-Fi task publishes its status.
    pub(super) fn radio_callback(&self) -> impl Fn(&View) + Send + Sync + use<> {
        let (events, lines) = (self.events.downgrade(), self.lines.clone());
        move |view| {
            lines.send(json!(view)).ok();
            if let Some(events) = events.upgrade() {
                events.try_send(DeviceEvent::Hotspot(view.clone())).ok();
            }
        }
    }

    /// Publishes an event without blocking, so that a stalled subscriber cannot stall the device.
    pub(super) fn emit(&mut self, event: DeviceEvent) {
        if self.lines.receiver_count() > 0 {
            for line in headless::lines(&event) {
                // Sending fails if the last subscriber has just disconnected.
                self.lines.send(line).ok();
            }
        }
        if self.missed > 0 && self.events.try_send(DeviceEvent::Missed(self.missed)).is_ok() {
            self.missed = 0;
        }
        if self.missed > 0 || self.events.try_send(event).is_err() {
            self.missed += 1;
        }
    }
}
