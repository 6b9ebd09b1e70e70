//! Firmware download within a session. Images are requested chunk by chunk so that vital signs keep flowing;
//! [`crate::update`] verifies them.

use core::time::Duration;

use protocol::{
    firmware::{FirmwareChunk, FirmwareOffer, FirmwareRequest, FirmwareStatus, MAX_CHUNK, UpdateState},
    image::{Header, Refusal},
    message::FromClient,
    time::Monotonic,
};
use rand_core::CryptoRng;

use super::{Device, Event};
use crate::{
    flash::Flash,
    proximity::Proximity,
    update::{Layout, LayoutError, Slot, Trust, Updater},
};

/// The time that new firmware has to establish a session with its gateway before the device requests a reboot. After
/// [`crate::update::ATTEMPTS`] such boots, the bootloader rolls back.
pub const TRIAL_LIMIT: Duration = Duration::from_secs(3_600);

/// Minimum battery percentage for accepting an update when not charging. This avoids repeated power loss during flash
/// writes.
pub const MIN_UPDATE_CHARGE: u8 = 20;

/// Bytes downloaded between progress reports.
const PROGRESS_INTERVAL_BYTES: u32 = 16 * 1024;

/// A board's firmware update settings.
#[derive(Debug, Clone)]
pub struct UpdateSetup {
    /// The flash regions for the images and the boot record.
    pub layout: Layout,
    /// The manufacturer's key and the hardware name that images must match.
    pub trust: Trust,
    /// The running image's slot, as selected by [`crate::update::boot`].
    pub running: Slot,
}

#[derive(Debug)]
pub(super) struct Updates {
    updater: Option<Updater>,
    /// The gateway's identifier for the image being downloaded.
    image: Option<u32>,
    reported_at: u32,
    last: Option<FirmwareStatus>,
    /// The deadline for confirming the firmware on trial.
    trial_ends: Option<Monotonic>,
}

impl Updates {
    pub(super) fn open<F: Flash>(
        flash: &mut F,
        setup: Option<&UpdateSetup>,
        now: Monotonic,
    ) -> Result<Self, LayoutError> {
        let updater = setup
            .map(|UpdateSetup { layout, trust, running }| {
                Updater::open(flash, layout.clone(), trust.clone(), *running)
            })
            .transpose()?;
        let mut updates = Self { updater, image: None, reported_at: 0, last: None, trial_ends: None };
        if let Some(updater) = &updates.updater {
            let status = |state, version| {
                Some(FirmwareStatus { state, version, received: 0, length: 0, refusal: None })
            };
            if updater.on_trial() {
                updates.last = status(UpdateState::TRYING, updater.version());
                updates.trial_ends = Some(now + TRIAL_LIMIT);
            } else if let Some(version) = updater.rolled_back() {
                updates.last = status(UpdateState::ROLLED_BACK, version);
            }
        }
        Ok(updates)
    }

    pub(super) const fn status(&self) -> Option<FirmwareStatus> {
        self.last
    }

    pub(super) const fn poll_timeout(&self) -> Option<Monotonic> {
        self.trial_ends
    }

    /// Returns true, once, when the firmware trial times out.
    pub(super) fn handle_timeout(&mut self, now: Monotonic) -> bool {
        self.trial_ends.take_if(|ends| now >= *ends).is_some()
    }
}

impl<F: Flash, P: Proximity, R: CryptoRng> Device<F, P, R> {
    /// Makes the firmware on trial permanent, now that it has reached its gateway.
    pub(super) fn confirm_image(&mut self, now: Monotonic) {
        let Some(updater) = self.updates.updater.as_mut().filter(|updater| updater.on_trial()) else {
            return;
        };
        let version = updater.version();
        let (state, refusal) = match updater.confirm(&mut self.flash) {
            Ok(()) => (UpdateState::CONFIRMED, None),
            Err(refusal) => (UpdateState::TRYING, Some(refusal)),
        };
        if refusal.is_none() {
            self.updates.trial_ends = None;
        }
        self.report_update(FirmwareStatus { state, version, received: 0, length: 0, refusal }, now);
    }

    pub(super) fn handle_offer(&mut self, offer: &FirmwareOffer, now: Monotonic) {
        self.updates.image = None;
        let is_weak = self
            .battery()
            .is_some_and(|battery| battery.percent < MIN_UPDATE_CHARGE && battery.charging != Some(true));
        let wanted = match &mut self.updates.updater {
            None => Err(Refusal::NO_MAKER),
            Some(_) if is_weak => Err(Refusal::BATTERY),
            Some(updater) => updater.offer(&mut self.flash, &offer.header),
        };
        match wanted {
            Ok(offset) => {
                self.updates.image = Some(offer.image);
                self.updates.reported_at = offset;
                self.report_progress(offset, now);
                self.fetch(offset, now);
            }
            Err(refusal) => {
                let version = Header::parse(&offer.header).map_or(0, |header| header.version());
                self.refuse_image(version, refusal, now);
            }
        }
    }

    pub(super) fn handle_chunk(&mut self, chunk: &FirmwareChunk, now: Monotonic) {
        if self.updates.image != Some(chunk.image) {
            return;
        }
        let Some(updater) = &mut self.updates.updater else { return };
        if chunk.bytes.is_empty() {
            // The gateway withdrew the image. Retain the partial download in case it is offered again.
            self.updates.image = None;
            return;
        }
        let (version, wanted) = updater.receiving().map_or((0, 0), |(header, at)| (header.version(), at));
        if chunk.offset != wanted {
            // Ignore a duplicate chunk; the reply to the latest request is still to come.
            return;
        }
        match updater.write(&mut self.flash, chunk.offset, &chunk.bytes) {
            Ok(offset) => {
                if offset.saturating_sub(self.updates.reported_at) >= PROGRESS_INTERVAL_BYTES {
                    self.updates.reported_at = offset;
                    self.report_progress(offset, now);
                }
                self.fetch(offset, now);
            }
            Err(refusal) => self.refuse_image(version, refusal, now),
        }
    }

    /// Requests the next firmware chunk, or installs the image if the download is complete.
    fn fetch(&mut self, offset: u32, now: Monotonic) {
        let Some(image) = self.updates.image else { return };
        let Some(updater) = &mut self.updates.updater else { return };
        let Some((version, length)) =
            updater.receiving().map(|(header, _)| (header.version(), header.length()))
        else {
            return;
        };
        if offset < length {
            let piece = u16::try_from(length - offset).unwrap_or(MAX_CHUNK).min(MAX_CHUNK);
            return self.send_message(
                &FromClient::FirmwareRequest(FirmwareRequest { image, offset, length: piece }),
                now,
            );
        }
        match updater.install(&mut self.flash) {
            Ok(version) => {
                self.updates.image = None;
                let state = UpdateState::VERIFIED;
                self.report_update(
                    FirmwareStatus { state, version, received: length, length, refusal: None },
                    now,
                );
                self.events.emit(Event::Restart);
            }
            Err(refusal) => self.refuse_image(version, refusal, now),
        }
    }

    fn report_progress(&mut self, received: u32, now: Monotonic) {
        let receiving = self.updates.updater.as_ref().and_then(Updater::receiving);
        if let Some((version, length)) = receiving.map(|(header, _)| (header.version(), header.length())) {
            let state = UpdateState::RECEIVING;
            self.report_update(FirmwareStatus { state, version, received, length, refusal: None }, now);
        }
    }

    fn refuse_image(&mut self, version: u32, refusal: Refusal, now: Monotonic) {
        self.updates.image = None;
        let (state, refusal) = (UpdateState::REFUSED, Some(refusal));
        self.report_update(FirmwareStatus { state, version, received: 0, length: 0, refusal }, now);
    }

    fn report_update(&mut self, status: FirmwareStatus, now: Monotonic) {
        self.updates.last = Some(status);
        self.events.emit(Event::Update(status));
        self.send_message(&FromClient::FirmwareStatus(status), now);
    }
}
