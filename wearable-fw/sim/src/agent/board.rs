//! The simulated board: its identity and flash in the data directory, and its bootloader.
//!
//! A device created by `wearable factory` has the manufacturer's key in its directory and firmware images in flash. The
//! real bootloader logic selects an image. The simulator reports that image's version, but always runs the same code.

use std::{io, time::Duration};

use crypto::identity::VerifyingKey;
use host::{SystemRng, datadir::DataDir, entropy::system_rng};
use protocol::{
    credential::Suite, firmware::Firmware, id::WearableName, image::Refusal, time::Monotonic,
    vitals::Decimal, waveform::Signal,
};
use rand_core::Rng;
use wearable_core::{
    device::{BootError, BootReport, Device, Setup, StripSetup, Track, UpdateSetup},
    flash::Layout,
    mode::Switch,
    proximity::Label,
    update::{self, Trust},
    uplink::Limits,
};

use super::DeviceError;
use crate::{
    flash::{Durable, FaultInjector, FileFlash, PAGE},
    identity::{FLASH, Identity, IdentityError, MAKER, forget_gateway, parse_maker, save_gateway, seal_keys},
};

/// The simulator's hardware ID in firmware images.
pub const HARDWARE: &str = "vitalward-sim";

/// The firmware's device type with the simulator's flash and random number generator.
pub(super) type Wearable = Device<FileFlash, Label, SystemRng>;

/// Flash pages for the configuration: two slots of two pages each.
const CONFIG_PAGES: u32 = 4;
/// Flash pages per firmware slot: 1 MiB for the image plus a page for its header.
const SLOT_PAGES: u32 = 257;
/// Name of the file that stores ECG strips. It is separate from the main flash file, because earlier releases reject
/// that file if its size changes.
const STRIPS: &str = "strips";
/// Flash pages for ECG strips, one per strip.
const STRIP_PAGES: u32 = 64;
/// Sample rate of the ECG front end.
const ECG_HZ: u16 = 256;
/// Batch limits. Memory is plentiful, so only the [window](protocol::pacing) restricts a batch's size.
const LIMITS: Limits = Limits { in_flight: 4, samples_per_batch: 64, batch_bytes: 48 * 1_024 };

/// How much flash a device has, in pages of 4 KiB.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FlashSize {
    /// Pages for full-resolution samples, at least 3.
    pub samples: u32,
    /// Pages for downsampled older samples, at least 3.
    pub thinned: u32,
    pub durable: Durable,
}

impl Default for FlashSize {
    /// Fits an 8 MiB flash chip, leaving room for firmware images.
    fn default() -> Self {
        Self { samples: 1_024, thinned: 256, durable: Durable::Disk }
    }
}

impl FlashSize {
    const fn layout(self) -> Layout {
        let config = CONFIG_PAGES * PAGE;
        let samples = config + self.samples * PAGE;
        Layout {
            config: 0..config,
            samples: config..samples,
            thinned: samples..samples + self.thinned * PAGE,
        }
    }

    /// Returns the layout of the firmware slots, which follow the sample queues in flash.
    const fn images(self) -> update::Layout {
        let first = self.layout().thinned.end;
        let second = first + SLOT_PAGES * PAGE;
        let record = second + SLOT_PAGES * PAGE;
        update::Layout {
            slots: [first..second, second..record],
            record: [record..record + PAGE, record + PAGE..record + 2 * PAGE],
        }
    }

    const fn capacity(self) -> u32 {
        self.images().record[1].end
    }
}

/// Installs the factory firmware image in a new device's flash.
///
/// # Errors
/// The outer error is an I/O failure. The inner one is the reason for rejecting the image.
pub fn install_first(dir: &DataDir, maker: VerifyingKey, image: &[u8]) -> io::Result<Result<u32, Refusal>> {
    let size = FlashSize::default();
    let mut flash = FileFlash::open(&dir.path().join(FLASH), size.capacity(), size.durable)?;
    Ok(update::factory(&mut flash, &size.images(), &Trust { maker, hardware: HARDWARE }, image))
}

/// The simulated hardware, which persists across reboots.
pub(super) struct Board {
    dir: DataDir,
    made: BoardSettings,
    faults: FaultInjector,
}

/// The fixed settings of a simulated board.
#[derive(Debug)]
pub(super) struct BoardSettings {
    pub(super) name: WearableName,
    pub(super) size: FlashSize,
    pub(super) suites: Vec<Suite>,
    pub(super) refused_wait: Duration,
}

impl Board {
    /// Opens the board in a data directory, creating its identity if needed.
    pub(super) fn open(dir: DataDir, made: BoardSettings) -> Result<Self, DeviceError> {
        Identity::open(&dir)?;
        let flash = FileFlash::open(&dir.path().join(FLASH), made.size.capacity(), made.size.durable)?;
        Ok(Self { dir, made, faults: flash.trouble() })
    }

    /// Saves the gateway's address.
    pub(super) fn save_gateway(&self, address: &str) {
        save_gateway(&self.dir, address);
    }

    /// Deletes the saved gateway address.
    pub(super) fn forget_gateway(&self) {
        forget_gateway(&self.dir);
    }

    /// Encrypts the device's keys so that its data directory works only on this machine.
    pub(super) fn seal(&self) -> Result<(), IdentityError> {
        seal_keys(&self.dir)
    }

    /// Returns the flash fault injector.
    pub(super) const fn fault_injector(&self) -> &FaultInjector {
        &self.faults
    }

    /// Flips the given flash bit, or a random bit in the sample region.
    pub(super) fn flip(&self, bit: Option<u32>) -> io::Result<()> {
        let samples = self.made.size.layout().samples;
        let by_chance = || samples.start * 8 + system_rng().next_u32() % ((samples.end - samples.start) * 8);
        self.faults.flip(bit.unwrap_or_else(by_chance))
    }

    /// Boots the device from flash, with no state carried over in RAM.
    pub(super) fn boot(&self, switch: Switch, now: Monotonic) -> Result<(Wearable, BootReport), DeviceError> {
        let Identity { device, storage_key } = Identity::open(&self.dir)?;
        let mut flash = FileFlash::power_on(&self.faults, self.made.size.durable)
            .with_second(self.dir.path().join(STRIPS), STRIP_PAGES * PAGE)?;
        let (update, version) = self.start_image(&mut flash)?.unzip();
        let setup = Setup {
            id: device,
            name: self.made.name.clone(),
            suites: self.made.suites.clone(),
            firmware: firmware(version.unwrap_or(1))?,
            storage_key,
            layout: self.made.size.layout(),
            limits: LIMITS,
            switch,
            tracks: tracks(),
            update,
            refused_wait: self.made.refused_wait,
        };
        let (mut device, report) = Device::boot(flash, Label, system_rng(), setup, now)?;
        let start = self.made.size.capacity();
        device.keep_strips(&StripSetup {
            region: start..start + STRIP_PAGES * PAGE,
            ecg_hz: ECG_HZ,
            seconds: 32,
        })?;
        Ok((device, report))
    }

    /// Runs the bootloader and returns the update settings and firmware version, or `None` if the board has no
    /// manufacturer key.
    fn start_image(&self, flash: &mut FileFlash) -> Result<Option<(UpdateSetup, u32)>, DeviceError> {
        let Some(key) = self.dir.read(MAKER)? else { return Ok(None) };
        let maker = parse_maker(&key).ok_or(IdentityError::Damaged(MAKER))?;
        let (layout, trust) = (self.made.size.images(), Trust { maker, hardware: HARDWARE });
        let started = update::boot(flash, &layout, &trust).map_err(BootError::from)?;
        let started = started.ok_or(DeviceError::NoImage)?;
        Ok(Some((UpdateSetup { layout, trust, running: started.slot }, started.header.version())))
    }
}

/// Returns the firmware details that the device reports to the gateway.
fn firmware(version: u32) -> Result<Firmware, DeviceError> {
    let hardware = HARDWARE.parse().map_err(DeviceError::Hardware)?;
    Ok(Firmware { name: concat!("vitalward-sim ", env!("CARGO_PKG_VERSION")).into(), version, hardware })
}

/// Returns the waveforms that the device can stream, at the sensors' native rates.
fn tracks() -> Vec<Track> {
    let microvolt = Decimal { mantissa: 1, exponent: 0 };
    let counts = microvolt;
    vec![
        Track {
            signal: Signal::ECG,
            rate_millihertz: u32::from(ECG_HZ) * 1_000,
            scale: microvolt,
            unit: "uV",
        },
        Track { signal: Signal::PPG_INFRARED, rate_millihertz: 100_000, scale: counts, unit: "1" },
        Track { signal: Signal::PPG_RED, rate_millihertz: 100_000, scale: counts, unit: "1" },
    ]
}

impl From<io::Error> for DeviceError {
    fn from(error: io::Error) -> Self {
        Self::Flash(error)
    }
}
