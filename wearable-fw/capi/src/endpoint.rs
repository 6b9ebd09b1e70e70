//! The safe Rust implementation behind the C functions.

use core::time::Duration;

use crypto::{Secret, purpose::StorageKey};
use protocol::{
    credential::ClientKind,
    firmware::Firmware,
    id::{DeviceId, WearableName},
    pairing::code::PairingCode,
    time::Monotonic,
    vitals::{Decimal, Quantity},
    waveform::Signal,
};
use rand_core::CryptoRng;
use wearable_core::{
    device::{BootError, Device, HOLD, LinkWish, RESET_HOLD, RecordError, Setup, StripSetup, Track},
    dsp::Stream,
    flash::{Flash, Layout},
    mode::Switch,
    proximity::Label,
    uplink::Limits,
};

use crate::{analysis::Analysis, report::Report};

/// Page size of the caller's storage, in bytes.
pub(crate) const PAGE: usize = 4096;
/// Minimum number of storage pages: 2 for the configuration and 3 for each of the two sample queues.
pub(crate) const MIN_PAGES: u32 = 8;

/// Batch limits, chosen so that 2 KiB buffers are enough.
const LIMITS: Limits = Limits { in_flight: 4, samples_per_batch: 32, batch_bytes: 2_048 };
const REFUSED_WAIT: Duration = Duration::from_secs(60);

/// A sample may be taken this much early, so that jitter in the caller's one-second timer does not skip it.
const JITTER: Duration = Duration::from_millis(500);

/// The device's ID, name, firmware details and storage key.
pub(crate) struct Identity {
    pub(crate) id: DeviceId,
    pub(crate) name: WearableName,
    pub(crate) firmware: Firmware,
    pub(crate) storage_key: Secret<StorageKey>,
}

/// An action requested by the device's user.
#[derive(Clone, Copy)]
pub(crate) enum Action {
    /// Start pairing, with the gateway's code if given and otherwise with a code that the device generates.
    Pair(Option<PairingCode>),
    /// Retry the connection immediately.
    Retry,
    /// Erase the keys, pairing and samples.
    Reset,
    /// Close the session before power-off.
    Goodbye,
}

/// A device with its buffer of outgoing bytes.
pub(crate) struct Endpoint<F, R> {
    device: Device<F, Label, R>,
    sending: Vec<u8>,
    analysis: Option<Analysis>,
}

impl<F: Flash, R: CryptoRng> Endpoint<F, R> {
    /// Starts the device. Any flash beyond the first `pages` pages stores ECG strips.
    pub(crate) fn boot(
        flash: F,
        pages: u32,
        rng: R,
        identity: Identity,
        analysis: Option<Analysis>,
        now_ms: u64,
    ) -> Result<Self, BootError> {
        let region = layout(pages).samples.end..u32::try_from(flash.capacity()).unwrap_or(0);
        let ecg_hz = analysis.as_ref().map(|analysis| analysis.ecg_hz);
        let track = ecg_hz.map(|hz| Track {
            signal: Signal::ECG,
            rate_millihertz: u32::from(hz) * 1_000,
            scale: Decimal { mantissa: 1, exponent: 0 },
            unit: "uV",
        });
        let Identity { id, name, firmware, storage_key } = identity;
        let setup = Setup {
            id,
            name,
            firmware,
            storage_key,
            layout: layout(pages),
            limits: LIMITS,
            suites: ClientKind::Wearable.suites().to_vec(),
            switch: Switch::Working,
            tracks: track.into_iter().collect(),
            update: None,
            refused_wait: REFUSED_WAIT,
        };
        let (mut device, _) = Device::boot(flash, Label, rng, setup, time(now_ms))?;
        if let Some(ecg_hz) = ecg_hz.filter(|_| !region.is_empty()) {
            device.keep_strips(&StripSetup { region, ecg_hz, seconds: 32 })?;
        }
        Ok(Self { device, sending: Vec::new(), analysis })
    }

    /// Performs a user action. Pairing and reset emulate the switch and button sequence that the firmware expects.
    pub(crate) fn act(&mut self, action: Action, now_ms: u64) {
        let now = time(now_ms);
        let pressed = |held: Duration| Monotonic(now.0.saturating_sub(millis(held)));
        match action {
            Action::Pair(code) => {
                self.device.slide(Switch::Configuration, now);
                self.device.button(true, pressed(HOLD));
                self.device.button(false, now);
                self.device.slide(Switch::Working, now);
                if let Some(code) = code {
                    self.device.enter_code(code, now);
                }
            }
            Action::Reset => {
                self.device.slide(Switch::Configuration, now);
                self.device.button(true, pressed(RESET_HOLD));
                // Confirm the reset automatically, because the C caller is responsible for asking the user.
                self.device.handle_timeout(now);
                self.device.button(false, now);
                self.device.confirm(now);
                self.device.slide(Switch::Working, now);
            }
            Action::Retry => self.device.retry(now),
            Action::Goodbye => self.device.shut_down(now),
        }
    }

    pub(crate) fn link(&mut self, up: bool, now_ms: u64) {
        if up {
            self.sending.clear();
            self.device.handle_connected(time(now_ms));
        } else {
            self.device.handle_closed(time(now_ms));
        }
    }

    pub(crate) fn receive(&mut self, bytes: &[u8], now_ms: u64) {
        self.device.handle_bytes(bytes, time(now_ms));
    }

    /// Moves pending outgoing bytes into `buffer` and returns their count.
    pub(crate) fn send(&mut self, buffer: &mut [u8]) -> usize {
        while self.sending.len() < buffer.len()
            && let Some(more) = self.device.poll_transmit()
        {
            self.sending.extend(more);
        }
        let count = buffer.len().min(self.sending.len());
        buffer.iter_mut().zip(self.sending.drain(..count)).for_each(|(byte, next)| *byte = next);
        count
    }

    /// Runs expired timers. Returns the required connection action and the time of the next tick.
    pub(crate) fn tick(&mut self, now_ms: u64) -> (LinkWish, Option<u64>) {
        let now = time(now_ms);
        if self.device.poll_timeout().is_some_and(|due| due <= now) {
            self.device.handle_timeout(now);
        }
        let wish = self.device.poll_link(now);
        (wish, self.device.poll_timeout().map(|due| due.0.saturating_sub(CLOCK_OFFSET_MS)))
    }

    pub(crate) fn is_urgent(&self, quantities: &[Quantity], now_ms: u64) -> bool {
        self.device.is_urgent(quantities, time(now_ms))
    }

    /// Stores a sample and returns its sequence number.
    pub(crate) fn push(
        &mut self,
        quantities: Vec<Quantity>,
        simulated: bool,
        now_ms: u64,
    ) -> Result<u64, RecordError> {
        self.device.record(quantities, simulated, time(now_ms))?;
        Ok(self.device.uplink().taken().0)
    }

    /// Feeds raw samples to the analysis. Returns `None` if analysis is disabled or rejects them.
    pub(crate) fn signal(&mut self, stream: Stream, numbers: &[i32], now_ms: u64) -> Option<()> {
        let (analysis, now) = (self.analysis.as_mut()?, time(now_ms));
        analysis.push(stream, numbers, now)?;
        if stream == Stream::Ecg {
            self.device.push_ecg(numbers, now);
            self.device.waveform(Signal::ECG, numbers, analysis.simulated, now);
        }
        Some(())
    }

    /// Sets whether the ECG electrodes have contact. Returns `None` if analysis is disabled.
    pub(crate) fn set_electrodes(&mut self, are_on: bool) -> Option<()> {
        self.analysis.as_mut().map(|analysis| analysis.set_electrodes(are_on))
    }

    /// Stores a sample if one is due or urgent, and returns whether it did. Returns `None` if analysis is disabled.
    pub(crate) fn measure(&mut self, own: Vec<Quantity>, now_ms: u64) -> Option<Result<bool, RecordError>> {
        let (analysis, now) = (self.analysis.as_mut()?, time(now_ms));
        let quantities = analysis.sample(own, now);
        if now + JITTER < self.device.sample_due(now) && !self.device.is_urgent(&quantities, now) {
            return Some(Ok(false));
        }
        Some(self.device.record(quantities, analysis.simulated, now).map(|_| true))
    }

    pub(crate) fn event(&mut self) -> Option<Report> {
        self.device.poll_event().map(Report::from)
    }
}

/// Offset added to the caller's clock, so that an emulated button hold can be backdated even at time 0.
const CLOCK_OFFSET_MS: u64 = millis(RESET_HOLD);

const fn millis(duration: Duration) -> u64 {
    duration.as_secs() * 1_000
}

const fn time(now_ms: u64) -> Monotonic {
    Monotonic(now_ms.saturating_add(CLOCK_OFFSET_MS))
}

/// Partitions the flash: two pages for the configuration, a quarter of the rest (at least three) for downsampled
/// history, and the remainder for samples.
fn layout(pages: u32) -> Layout {
    const PAGE_U32: u32 = 4096;
    let thinned = (pages.saturating_sub(2) / 4).max(3);
    let [configuration, first, end] = [2, 2 + thinned, pages].map(|page| page.saturating_mul(PAGE_U32));
    Layout { config: 0..configuration, thinned: configuration..first, samples: first..end }
}
