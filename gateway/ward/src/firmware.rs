//! Over-the-air (OTA) firmware updates: publishing, offering and serving images, and tracking the rollout.

use std::collections::BTreeSet;

use crypto::identity::VerifyingKey;
use gateway_model::{
    actor::Actor,
    event::rfc3339,
    journal::JournalEvent,
    view::{ImageView, UpdateView, wearables::PublishedImage},
};
use gateway_store::StoreError;
use protocol::{
    error::Fault,
    firmware::{Firmware, FirmwareChunk, FirmwareOffer, FirmwareRequest, FirmwareStatus},
    id::{ClientId, DeviceId},
    image,
    image::Header,
    message::Instruction,
    time::Monotonic,
};

use crate::{
    services::UpdateService,
    state::{
        State,
        devices::{device::Device, update::is_final_status},
        trials::Trial,
    },
    wearables::WearableError,
};

impl UpdateService<'_> {
    /// Returns the newest firmware update available to a wearable that is running `runs`.
    ///
    /// # Errors
    /// [`Fault::LocalStorage`].
    pub async fn firmware_offer(
        self,
        device: DeviceId,
        runs: Firmware,
    ) -> Result<Option<FirmwareOffer>, Fault> {
        let (above, tried) = match self.ward.state().trials.newest_for(device, &runs) {
            Some(trial) => (trial.image.version, Some(trial.offer())),
            None => (runs.version, None),
        };
        let newer = self.ward.store.read(move |view| view.firmware_for(&runs.hardware, above)).await?;
        Ok(newer.or(tried))
    }

    /// Records a wearable's firmware update progress.
    pub fn handle_firmware_status(self, device: DeviceId, update: FirmwareStatus) {
        let now = self.ward.now().mono;
        self.ward.state().devices.entry(device, now).update.record_status(Some(update), now);
    }

    /// Publishes the firmware progress events that are due. An update's final result is stored before it is published.
    pub(crate) async fn publish_updates(self, now: Monotonic) {
        let mut news: Vec<(DeviceId, Vec<FirmwareStatus>)> = {
            let mut state = self.ward.state();
            let news = |(id, device): (&DeviceId, &mut Device)| (*id, device.update.poll_progress(now));
            state.devices.iter_mut().map(news).filter(|(_, news)| !news.is_empty()).collect()
        };
        let updates = news.iter().flat_map(|(device, news)| news.iter().map(|update| (*device, *update)));
        let ends: Vec<_> = updates.filter(|(_, update)| is_final_status(update)).collect();
        if !ends.is_empty() {
            let now = self.ward.now().wall;
            let noted = self.ward.store.write(move |ledger| {
                ends.into_iter().try_for_each(|(id, end)| ledger.note_update(id, &updated(id, end), now))
            });
            if let Err(error) = noted.await {
                tracing::warn!(%error, "cannot store the results of firmware updates; will retry");
                news.retain(|(_, news)| !news.iter().any(is_final_status));
            }
        }
        for (device, news) in news {
            self.ward.state().devices.entry(device, now).update.mark_published(&news);
            for update in news {
                self.ward.publish(updated(device, update));
            }
        }
    }

    /// Repeats firmware offers to connected wearables that could not accept them earlier.
    pub(crate) async fn offer_again(self, now: Monotonic) {
        let due: Vec<(DeviceId, Firmware)> = {
            let State { sessions, devices, .. } = &mut *self.ward.state();
            let due = |(id, device): (&DeviceId, &mut Device)| {
                sessions.get(&ClientId::Wearable(*id))?;
                device.update.poll_offer(now).then(|| Some((*id, device.firmware()?.clone())))?
            };
            devices.iter_mut().filter_map(due).collect()
        };
        self.offer(due).await;
    }

    /// Offers each device the newest firmware image available to it.
    async fn offer(self, devices: Vec<(DeviceId, Firmware)>) {
        for (device, runs) in devices {
            match self.firmware_offer(device, runs).await {
                Ok(Some(offer)) => drop(self.ward.devices().instruct(device, Instruction::Offer(offer))),
                Ok(None) => {}
                Err(error) => tracing::warn!(%error, "cannot repeat a firmware offer"),
            }
        }
    }

    /// Returns the requested chunk of a firmware image, or an empty chunk if the image is not available to this
    /// wearable.
    ///
    /// # Errors
    /// [`Fault::LocalStorage`].
    pub async fn firmware_piece(
        self,
        device: DeviceId,
        request: FirmwareRequest,
    ) -> Result<Instruction, Fault> {
        let runs = self.ward.state().devices.get(&device).and_then(Device::firmware).cloned();
        let tried = runs.as_ref().and_then(|runs| self.ward.state().trials.piece(device, runs, request));
        let bytes = match (tried, runs) {
            (Some(piece), _) => Ok(piece),
            (None, Some(Firmware { hardware, version, .. })) => {
                self.ward.store.read(move |view| view.firmware_piece(&hardware, version, request)).await
            }
            (None, None) => Ok(Vec::new()),
        };
        let FirmwareRequest { image, offset, .. } = request;
        Ok(Instruction::Chunk(FirmwareChunk { image, offset, bytes: bytes? }))
    }

    /// Stores a firmware image and offers it to the wearables with matching hardware and a lower version.
    ///
    /// A non-empty `only` starts a trial: until the gateway stops, the image is offered only to those wearables and any
    /// named for it earlier. Without the manufacturer's key, only the format and digest are checked here; each device
    /// verifies the signature itself.
    ///
    /// # Errors
    /// [`WearableError::Image`], [`WearableError::ForAll`], [`WearableError::People`].
    pub async fn publish_firmware(
        self,
        file: &[u8],
        maker: Option<&VerifyingKey>,
        only: &[String],
        by: &Actor,
    ) -> Result<ImageView, WearableError> {
        let (header, body) = image::split(file).map_err(WearableError::Image)?;
        header.check_body(body).map_err(WearableError::Image)?;
        maker.map_or(Ok(()), |key| header.verify(key)).map_err(WearableError::Image)?;
        let mut named = BTreeSet::new();
        for name in only {
            named.insert(self.ward.devices().controllable(name).await?);
        }
        let _in_order = self.ward.setting.lock().await;
        if self.ward.state().trials.have_another(&header) {
            return Err(StoreError::SameVersion.into());
        }
        let (published, event) =
            self.save_image(header.clone(), body.to_vec(), maker.is_some(), &named, by).await?;
        self.ward.publish(event);
        let fitting: Vec<(DeviceId, Firmware)> = {
            let mut state = self.ward.state();
            let before = state.trials.take(&header);
            if !named.is_empty() {
                named.extend(before.into_iter().flat_map(|trial| trial.only));
                state.trials.begin(Trial {
                    image: published.clone(),
                    header,
                    body: body.to_vec(),
                    only: named.clone(),
                });
            }
            let runs =
                state.devices.iter().filter_map(|(id, device)| Some((*id, device.firmware()?.clone())));
            runs.filter(|(_, runs)| runs.hardware == published.hardware && runs.version < published.version)
                .collect()
        };
        let (hardware, version) = (published.hardware.clone(), published.version);
        let for_all = self.ward.store.read(move |view| view.firmware_for(&hardware, version - 1)).await?;
        let kept = self.ward.store.list(|view| view.firmware()).await?;
        let state = self.ward.state();
        for (device, runs) in fitting {
            let tried = state.trials.newest_for(device, &runs).filter(|trial| trial.image.version >= version);
            let offer = if named.is_empty() {
                for_all.clone().filter(|_| tried.is_none())
            } else {
                tried.map(Trial::offer).filter(|_| for_all.is_none())
            };
            // Skip devices for which a newer image exists: they have already received that offer.
            if let Some(offer) = offer.filter(|offer| offer.image == published.image) {
                state.sessions.instruct(device, Instruction::Offer(offer));
            }
        }
        Ok(image_view(&published, &named, &kept))
    }

    /// Stores a published firmware image and its journal event. For a trial image, the store only reserves the image
    /// number.
    async fn save_image(
        self,
        header: Header,
        body: Vec<u8>,
        verified: bool,
        only: &BTreeSet<DeviceId>,
        by: &Actor,
    ) -> Result<(PublishedImage, JournalEvent), WearableError> {
        let (now, by, only) = (self.ward.now().wall, by.clone(), only.iter().copied().collect::<Vec<_>>());
        if !only.is_empty() {
            let is_it = |kept: &PublishedImage| {
                kept.hardware.as_str() == header.hardware() && kept.version == header.version()
            };
            if let Some(kept) = self.ward.store.list(|view| view.firmware()).await?.into_iter().find(is_it) {
                return Err(WearableError::ForAll(kept.image));
            }
        }
        let kept = self.ward.store.write(move |ledger| {
            let published = ledger.publish_firmware(&header, &body, verified, now)?;
            let PublishedImage { image, version, hardware, .. } = published.clone();
            if !only.is_empty() {
                ledger.withdraw_firmware(image)?;
            }
            let event = JournalEvent::FirmwarePublished { image, hardware, version, verified, only, by };
            ledger.note(&event, now)?;
            Ok((published, event))
        });
        Ok(kept.await?)
    }

    /// Lists the published firmware images, followed by the trial images.
    ///
    /// # Errors
    /// [`WearableError::People`].
    pub async fn firmware(self) -> Result<Vec<ImageView>, WearableError> {
        let kept = self.ward.store.list(|view| view.firmware()).await?;
        let for_all = kept.iter().map(|image| image_view(image, &BTreeSet::new(), &kept));
        Ok(for_all
            .chain(self.ward.state().trials.iter().map(|trial| image_view(&trial.image, &trial.only, &kept)))
            .collect())
    }

    /// Withdraws a firmware image. A device that is downloading it finds out when it requests the next chunk.
    ///
    /// # Errors
    /// [`WearableError::NoSuchImage`], [`WearableError::People`].
    pub async fn withdraw_firmware(self, image: u32, by: &Actor) -> Result<u32, WearableError> {
        let now = self.ward.now().wall;
        let event = JournalEvent::FirmwareWithdrawn { image, by: by.clone() };
        let gone =
            self.firmware().await?.into_iter().find(|known| known.image == image && known.behind.is_none());
        let was_tried = self.ward.state().trials.withdraw(image);
        let withdrawn = self.ward.commit_if_changed(now, move |ledger| {
            Ok((was_tried || ledger.withdraw_firmware(image)?).then_some(event))
        });
        if !withdrawn.await? {
            return Err(WearableError::NoSuchImage(image));
        }
        // With this image withdrawn, an older one may now be the newest available, so repeat the offers.
        let was_offered = |(id, device): (&DeviceId, &Device)| {
            let (runs, gone) = (device.firmware()?, gone.as_ref()?);
            let is_for_it = gone.only.is_empty() || gone.only.contains(&id.to_string());
            (is_for_it && runs.hardware.as_str() == gone.hardware && runs.version < gone.version)
                .then(|| (*id, runs.clone()))
        };
        let devices = self.ward.state().devices.iter().filter_map(was_offered).collect();
        self.offer(devices).await;
        Ok(image)
    }
}

fn updated(device: DeviceId, update: FirmwareStatus) -> JournalEvent {
    JournalEvent::Firmware { device, update: UpdateView::new(update) }
}

fn image_view(image: &PublishedImage, only: &BTreeSet<DeviceId>, for_all: &[PublishedImage]) -> ImageView {
    let newer =
        for_all.iter().filter(|other| other.hardware == image.hardware && other.version > image.version);
    ImageView {
        behind: newer.max_by_key(|other| other.version).map(|other| other.image),
        image: image.image,
        hardware: image.hardware.to_string(),
        version: image.version,
        length: image.length,
        verified: image.verified,
        published: rfc3339(image.published),
        only: only.iter().map(ToString::to_string).collect(),
    }
}
