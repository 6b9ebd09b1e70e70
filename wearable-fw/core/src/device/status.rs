//! Device status reports, sent after each login and whenever the status changes.

use protocol::{
    message::FromClient,
    status::{Battery, DeviceStatus, LinkQuality},
    time::Monotonic,
};
use rand_core::CryptoRng;

use super::Device;
use crate::{flash::Flash, proximity::Proximity};

/// Status updates are deferred while this many frames are waiting to be sent.
const MAX_OUTBOX_FRAMES: usize = 8;

#[derive(Debug, Default)]
pub(super) struct Status {
    battery: Option<Battery>,
    signal_dbm: Option<i8>,
    sessions: u32,
    /// The last status sent to the gateway in this session.
    last_sent: Option<DeviceStatus>,
}

impl Status {
    pub(super) fn begin_session(&mut self) {
        self.sessions = self.sessions.saturating_add(1);
        self.last_sent = None;
    }
}

impl<F: Flash, P: Proximity, R: CryptoRng> Device<F, P, R> {
    /// Updates the battery state reported to the gateway.
    pub fn set_battery(&mut self, battery: Option<Battery>, now: Monotonic) {
        self.status.battery = battery;
        self.send_status_if_changed(now);
    }

    /// Updates the reported signal strength in dBm. Pass `None` if the link is not wireless.
    pub fn set_link_quality(&mut self, signal_dbm: Option<i8>, now: Monotonic) {
        self.status.signal_dbm = signal_dbm;
        self.send_status_if_changed(now);
    }

    /// Returns the current device status.
    #[must_use]
    pub fn status(&self) -> DeviceStatus {
        let Status { battery, signal_dbm, sessions, .. } = self.status;
        DeviceStatus {
            cadence: self.settings().cadence(),
            battery,
            link: LinkQuality { signal_dbm, reconnects: sessions.saturating_sub(1) },
            waiting: self.uplink.waiting(),
            lost: self.uplink.lost(),
            firmware: self.setup.firmware.clone(),
            update: self.updates.status(),
        }
    }

    pub(super) const fn battery(&self) -> Option<Battery> {
        self.status.battery
    }

    pub(super) fn send_status(&mut self, now: Monotonic) {
        let status = self.status();
        self.send_message(&FromClient::Status(&status), now);
        self.status.last_sent = Some(status);
    }

    /// Sends the status if it changed, unless the outbox is congested. The count of queued samples changes constantly,
    /// so it does not trigger a report by itself.
    pub(super) fn send_status_if_changed(&mut self, now: Monotonic) {
        self.drain();
        if !self.line.is_established() || self.outbox.len() >= MAX_OUTBOX_FRAMES {
            return;
        }
        let status = self.status();
        let previous = self.status.last_sent.as_ref();
        if previous.is_none_or(|previous| *previous != DeviceStatus { waiting: previous.waiting, ..status }) {
            self.send_status(now);
        }
    }
}
