//! A wearable's status report, including its battery level and firmware version. Interpreting it is left to the ward.

use serde::{Deserialize, Serialize};

use crate::{
    cadence::Cadence,
    error::Fault,
    firmware::{Firmware, FirmwareStatus},
};

/// Body of `DEVICE_STATUS`, which a wearable sends after login and whenever its status changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceStatus {
    /// The device's sampling and upload intervals, from which the gateway decides when values are stale.
    pub cadence: Cadence,
    /// The battery state, if the device can measure it.
    pub battery: Option<Battery>,
    /// The quality of the device's network link.
    pub link: LinkQuality,
    /// The number of samples stored on the device that the gateway has not acknowledged.
    pub waiting: u64,
    /// The number of samples taken but never delivered, over the device's lifetime.
    pub lost: u64,
    /// The firmware that the device is running.
    pub firmware: Firmware,
    /// The status of the device's latest firmware update, if any.
    pub update: Option<FirmwareStatus>,
}

/// A wearable's battery state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Battery {
    /// Charge in percent, 0 to 100.
    pub percent: u8,
    /// Whether the battery is charging, if the device can detect that.
    pub charging: Option<bool>,
}

/// Network link quality, as measured by the device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct LinkQuality {
    /// The signal strength (RSSI) in dBm, for wireless links.
    pub signal_dbm: Option<i8>,
    /// The number of reconnections since the device was last reset.
    pub reconnects: u32,
}

impl DeviceStatus {
    pub(crate) fn check(self) -> Result<Self, Fault> {
        if self.battery.is_some_and(|battery| battery.percent > 100) {
            return Err(Fault::PeerLimit("battery charge exceeds 100 %"));
        }
        self.firmware.check()?;
        Ok(self)
    }
}
