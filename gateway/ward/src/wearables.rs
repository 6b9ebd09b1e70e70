//! Wearables beyond their vitals: what they tell about themselves, what they are told, waveforms that somebody asked for,
//! and firmware. Settings and images are in the store; what a device told is in `device`. Whoever asked for something is in
//! the journal.

use std::collections::BTreeSet;

use crypto::identity::VerifyingKey;
use gateway_model::{
    actor::By,
    event::{WardEvent, rfc3339},
    journal::Happening,
    text::own_clock,
    view::{ClockSet, ImageView, SettingsView, UpdateView, WaveformAsked, wearables::PublishedImage},
};
use gateway_store::StoreError;
use protocol::{
    cadence::{Cadence, Settings},
    credential::ClientKind,
    error::Fault,
    firmware::{Firmware, FirmwareChunk, FirmwareOffer, FirmwareRequest, FirmwareStatus},
    id::{ClientId, DeviceId, PatientId},
    image,
    image::{Header, Refusal},
    message::Instruction,
    reading::Method,
    status::DeviceStatus,
    time::Monotonic,
    waveform::{Signal, Waveform, WaveformRequest},
};
use thiserror::Error;

use crate::{
    Ward, local,
    pairing::PeopleError,
    state::{
        State,
        audit::Reading,
        devices::{device::Device, update::is_end},
        sessions::roster::Outbound,
        trials::Trial,
    },
};

/// Why a wearable was not told something, or an image not published.
#[derive(Debug, Error)]
pub enum WearableError {
    /// No such wearable, or the store failed.
    #[error(transparent)]
    People(#[from] PeopleError),
    /// It cannot be asked now.
    #[error("wearable {0} is not connected; ask again when `gateway wearables` shows it connected")]
    NotConnected(String),
    /// Its firmware cannot be told the time.
    #[error(
        "the firmware of wearable {0} takes no earlier time than it remembers; pair it again: gateway pair --wearable --patient {1}"
    )]
    KeepsItsTime(String, PatientId),
    /// This gateway's own clock is the odd one out.
    #[error("{}", own_clock(*.0))]
    OwnClock(i64),
    /// The file is no image, or not one of this maker's.
    #[error("the image {0}")]
    Image(Refusal),
    /// An image of this version cannot be tried on a few: all are offered one.
    #[error("this version is offered to all already; to end that: gateway firmware withdraw {0}")]
    ForAll(u32),
    /// No image of this number.
    #[error("no image {0} is published; `gateway firmware list` lists them")]
    NoSuchImage(u32),
}

impl WearableError {
    /// The cause in a word, for programs.
    pub const fn code(&self) -> &'static str {
        match self {
            Self::People(error) => error.code(),
            Self::NotConnected(_) => "not_connected",
            Self::KeepsItsTime(..) => "not_supported",
            Self::OwnClock(_) => "own_clock",
            Self::Image(_) | Self::ForAll(_) => "bad_image",
            Self::NoSuchImage(_) => "unknown",
        }
    }
}

impl From<StoreError> for WearableError {
    fn from(error: StoreError) -> Self {
        Self::People(error.into())
    }
}

impl Ward {
    /// What a wearable is told as soon as it is in.
    ///
    /// # Errors
    /// [`Fault::LocalStorage`].
    pub async fn standing_instruction(&self, device: DeviceId) -> Result<Option<Instruction>, Fault> {
        let settings = self.store.read(move |view| view.settings(device)).await;
        let stored = settings.map_err(|error| local(&error))?;
        Ok(self.effective_settings(device, stored).map(Instruction::Settings))
    }

    /// A wearable told about itself.
    pub fn take_status(&self, device: DeviceId, patient: &PatientId, status: &DeviceStatus) {
        if let Some(waiting) = self.state().sessions.link_mut(&ClientId::Wearable(device)).unsent.take() {
            // They may have given up.
            waiting.send(status.waiting).ok();
        }
        let now = self.now().mono;
        let mut state = self.state();
        state.monitor.set_cadence(patient, device, status.cadence, now);
        state.devices.entry(device, now).tell(status.clone(), now);
    }

    /// What a wearable that runs this may be offered.
    ///
    /// # Errors
    /// [`Fault::LocalStorage`].
    pub async fn firmware_offer(
        &self,
        device: DeviceId,
        runs: Firmware,
    ) -> Result<Option<FirmwareOffer>, Fault> {
        let tried =
            self.state().trials.newest_for(device, &runs).map(|trial| (trial.image.version, trial.offer()));
        let (above, tried) = tried.map_or((runs.version, None), |(version, offer)| (version, Some(offer)));
        let newer = self.store.read(move |view| view.firmware_for(&runs.hardware, above)).await;
        Ok(newer.map_err(|error| local(&error))?.or(tried))
    }

    /// How far a wearable is with an image.
    pub fn take_firmware_status(&self, device: DeviceId, update: FirmwareStatus) {
        let now = self.now().mono;
        self.state().devices.entry(device, now).update.hear(Some(update), now);
    }

    /// Tells of updates what is due; how one ended is written down first.
    pub(crate) async fn tell_updates(&self, now: Monotonic) {
        let mut news: Vec<(DeviceId, Vec<FirmwareStatus>)> = {
            let mut state = self.state();
            let news = |(id, device): (&DeviceId, &mut Device)| (*id, device.update.poll_news(now));
            state.devices.iter_mut().map(news).filter(|(_, news)| !news.is_empty()).collect()
        };
        let ends = |(device, news): &(DeviceId, Vec<FirmwareStatus>)| -> Vec<(DeviceId, Happening)> {
            let ends = news.iter().filter(|update| is_end(update));
            ends.map(|update| (*device, updated(*device, *update))).collect()
        };
        let ends: Vec<(DeviceId, Happening)> = news.iter().flat_map(ends).collect();
        if !ends.is_empty() {
            let now = self.now().wall;
            let noted = self.store.write(move |ledger| {
                let mut ends = ends.iter();
                ends.try_for_each(|(device, end)| ledger.note_update(*device, end, now))
            });
            if let Err(error) = noted.await {
                tracing::warn!(%error, "the ends of updates could not be noted; they will be");
                news.retain(|(_, news)| !news.iter().any(is_end));
            }
        }
        for (device, news) in news {
            self.state().devices.entry(device, now).update.told(&news);
            for update in news {
                self.publish(updated(device, update));
            }
        }
    }

    /// Offers images again to those in session that could not take them at their time.
    pub(crate) async fn offer_again(&self, now: Monotonic) {
        let due: Vec<(DeviceId, Firmware)> = {
            let mut state = self.state();
            let State { sessions, devices, .. } = &mut *state;
            let due = |(id, device): (&DeviceId, &mut Device)| {
                sessions.get(&ClientId::Wearable(*id))?;
                device.update.poll_offer(now).then(|| Some((*id, device.firmware()?.clone())))?
            };
            devices.iter_mut().filter_map(due).collect()
        };
        self.offer(due).await;
    }

    /// Offers each the newest that there is for it.
    async fn offer(&self, devices: Vec<(DeviceId, Firmware)>) {
        for (device, runs) in devices {
            match self.firmware_offer(device, runs).await {
                Ok(Some(offer)) => drop(self.instruct(device, Instruction::Offer(offer))),
                Ok(None) => {}
                Err(error) => tracing::warn!(%error, "an image could not be offered again"),
            }
        }
    }

    /// A piece of an image that may be offered to the wearable; an empty one of any other.
    ///
    /// # Errors
    /// [`Fault::LocalStorage`].
    pub async fn firmware_piece(
        &self,
        device: DeviceId,
        request: FirmwareRequest,
    ) -> Result<Instruction, Fault> {
        let runs = self.state().devices.get(&device).and_then(Device::firmware).cloned();
        let tried = runs.as_ref().and_then(|runs| self.state().trials.piece(device, runs, request));
        let bytes = match (tried, runs) {
            (Some(piece), _) => Ok(piece),
            (None, Some(runs)) => {
                self.store.read(move |view| view.firmware_piece(&runs.hardware, runs.version, request)).await
            }
            (None, None) => Ok(Vec::new()),
        };
        let FirmwareRequest { image, offset, .. } = request;
        Ok(Instruction::Chunk(FirmwareChunk { image, offset, bytes: bytes.map_err(|error| local(&error))? }))
    }

    /// Samples of a live signal or of a stored ECG strip.
    ///
    /// # Errors
    /// Those of `Waveforms::take`; then they are dropped.
    pub fn take_waveform(&self, device: DeviceId, waveform: &Waveform) -> Result<(), Fault> {
        if self.state().devices.receive_waveform(device, waveform, self.now().mono)? {
            self.tell_waveform(device, waveform, None);
        }
        Ok(())
    }

    /// `origin`: the insecure link that it came over, if it did.
    pub fn tell_waveform(&self, device: DeviceId, waveform: &Waveform, origin: Option<Method>) {
        self.publish(WardEvent::Waveform {
            device: device.to_string(),
            signal: waveform.signal.to_string(),
            boot: format!("{:016x}", waveform.boot.0),
            first: waveform.first,
            time: waveform.taken.wall.map(rfc3339),
            rate_hz: f64::from(waveform.rate_millihertz) / 1_000.0,
            scale: waveform.scale.to_f64(),
            unit: waveform.unit.clone(),
            simulated: waveform.simulated,
            origin: origin.map(|origin| origin.to_string()),
            samples: waveform.samples.unpack(),
        });
    }

    /// Sets how often a wearable measures and sends: kept, then told at once if it is there, and after each login.
    ///
    /// # Errors
    /// [`WearableError::People`].
    pub async fn set(&self, name: &str, settings: Settings, by: &By) -> Result<SettingsView, WearableError> {
        let device = self.wearable(name).await?;
        if self.state().devices.only_sends(device) {
            return Err(PeopleError::OnlySends(name.to_owned()).into());
        }
        let now = self.now().wall;
        let Cadence { sample_ms, upload_ms } = settings.cadence();
        let told = Happening::Settings { device, sample_ms, upload_ms, by: Some(by.clone()) };
        let _in_order = self.setting.lock().await;
        let noted = told.clone();
        let kept = self.store.write(move |ledger| {
            ledger.set(device, settings)?;
            ledger.note(&noted, now)
        });
        kept.await?;
        self.publish(told);
        let effective = self.effective_settings(device, Some(settings)).unwrap_or(settings);
        let told = self.instruct(device, Instruction::Settings(effective));
        Ok(SettingsView {
            wearable: device.to_string(),
            sample_ms,
            upload_ms,
            told,
            kept_live: effective != settings,
        })
    }

    /// Vouches for this gateway's clock: the wearable takes its time, also when it remembers a later one. `None`: all that are
    /// connected and have no time.
    ///
    /// # Errors
    /// [`WearableError::NotConnected`], [`WearableError::KeepsItsTime`], [`WearableError::OwnClock`],
    /// [`WearableError::People`].
    pub async fn set_clock(&self, name: Option<&str>, by: &By) -> Result<Vec<ClockSet>, WearableError> {
        let chosen = match name {
            Some(name) => Some((name.to_owned(), self.find(ClientKind::Wearable, name).await?)),
            None => None,
        };
        let now = self.now();
        let told: Vec<ClientId> = {
            let state = self.state();
            state.clocks.own_error(now).map_or(Ok(()), |ahead| Err(WearableError::OwnClock(ahead)))?;
            let device = |id: &ClientId| match id {
                ClientId::Wearable(device) => state.devices.get(device),
                ClientId::Patient(_) => None,
            };
            let takes_clock = |id: &ClientId| device(id).is_some_and(|device| device.takes_clock);
            let told = match chosen {
                Some((name, client)) if client.only_sends() => {
                    return Err(PeopleError::OnlySends(name).into());
                }
                Some((name, client)) if state.sessions.get(&client.id).is_none() => {
                    return Err(WearableError::NotConnected(name));
                }
                Some((name, client)) if !takes_clock(&client.id) => {
                    return Err(WearableError::KeepsItsTime(name, client.patient));
                }
                Some((_, client)) => vec![client.id],
                None => {
                    let has_no_time =
                        |id: &&ClientId| device(id).is_some_and(|device| device.uptime.has_no_time());
                    let connected = state.sessions.roster().sessions().map(|(id, _)| id);
                    connected.filter(has_no_time).filter(|id| takes_clock(id)).cloned().collect()
                }
            };
            for id in &told {
                state.sessions.roster().send(id, Outbound::Instruction(Instruction::Clock(now.wall)));
            }
            told
        };
        let time = rfc3339(now.wall);
        for id in &told {
            if let ClientId::Wearable(device) = id {
                self.happened(Happening::ClockSet { device: *device, set_to: time.clone(), by: by.clone() });
            }
        }
        Ok(told.iter().map(|id| ClockSet { wearable: id.to_string(), time: time.clone() }).collect())
    }

    /// Asks a wearable for a signal, or to stop; what comes is published as [`WardEvent::Waveform`].
    ///
    /// # Errors
    /// [`WearableError::NotConnected`], [`WearableError::People`].
    pub async fn ask_waveform(
        &self,
        name: &str,
        signal: Signal,
        seconds: u16,
        by: &By,
    ) -> Result<WaveformAsked, WearableError> {
        let (device, patient) = self.worn(name).await?;
        if !self.state().devices.capabilities(device).sends_waveforms {
            return Err(PeopleError::OnlySends(name.to_owned()).into());
        }
        let mut goes_on = false;
        let asked = {
            let now = self.now().mono;
            let mut state = self.state();
            let client = ClientId::Wearable(device);
            state.sessions.get(&client).is_some() && {
                let request = WaveformRequest { signal, seconds };
                goes_on =
                    seconds > 0 && state.devices.entry(device, now).waveforms.are_watched_by(signal, by, now);
                let request = state.devices.entry(device, now).waveforms.ask(request, by, now);
                state.sessions.roster().send(&client, Outbound::Instruction(Instruction::Waveform(request)))
            }
        };
        if !asked {
            return Err(WearableError::NotConnected(name.to_owned()));
        }
        let again = seconds > 0 && self.reads_again(Some(patient.clone()), Reading::Signal(signal), by);
        let signal = signal.to_string();
        // A page that is open for a day asks again and again: it gets a row an hour.
        if !(goes_on && again) {
            self.happened(Happening::WaveformAsked {
                patient: Some(patient),
                again,
                device,
                signal: signal.clone(),
                seconds,
                by: by.clone(),
            });
        }
        Ok(WaveformAsked { device: device.to_string(), signal })
    }

    /// Publishes an image: kept, then offered to the wearables that it fits and whose version is lower. If `only` names some, it
    /// is offered to them alone, beside those named for it before, until the gateway ends. Without the maker's key only its form and
    /// its digest are judged; each device judges the signature.
    ///
    /// # Errors
    /// [`WearableError::Image`], [`WearableError::ForAll`], [`WearableError::People`].
    pub async fn publish_firmware(
        &self,
        file: &[u8],
        maker: Option<&VerifyingKey>,
        only: &[String],
        by: &By,
    ) -> Result<ImageView, WearableError> {
        let (header, body) = image::split(file).map_err(WearableError::Image)?;
        header.check_body(body).map_err(WearableError::Image)?;
        maker.map_or(Ok(()), |key| header.verify(key)).map_err(WearableError::Image)?;
        let mut named = BTreeSet::new();
        for name in only {
            let device = self.wearable(name).await?;
            if self.state().devices.only_sends(device) {
                return Err(PeopleError::OnlySends(name.clone()).into());
            }
            named.insert(device);
        }
        let _in_order = self.setting.lock().await;
        if self.state().trials.have_another(&header) {
            return Err(StoreError::SameVersion.into());
        }
        let (published, told) =
            self.keep_image(header.clone(), body.to_vec(), maker.is_some(), &named, by).await?;
        self.publish(told);
        let fitting: Vec<(DeviceId, Firmware)> = {
            let mut state = self.state();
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
        let for_all = self.store.read(move |view| view.firmware_for(&hardware, version - 1)).await?;
        let kept = self.store.list(|view| view.firmware()).await?;
        let state = self.state();
        for (device, runs) in fitting {
            let tried = state.trials.newest_for(device, &runs).filter(|trial| trial.image.version >= version);
            let offer = if named.is_empty() {
                for_all.clone().filter(|_| tried.is_none())
            } else {
                tried.map(Trial::offer).filter(|_| for_all.is_none())
            };
            // Whom a newer image is offered has heard of that.
            if let Some(offer) = offer.filter(|offer| offer.image == published.image) {
                state.sessions.instruct(device, Instruction::Offer(offer));
            }
        }
        Ok(image_view(&published, &named, &kept))
    }

    /// Writes down that an image is published. Of one that is only tried the store keeps nothing but that its number is taken.
    async fn keep_image(
        &self,
        header: Header,
        body: Vec<u8>,
        verified: bool,
        only: &BTreeSet<DeviceId>,
        by: &By,
    ) -> Result<(PublishedImage, Happening), WearableError> {
        let (now, by, only) = (self.now().wall, by.clone(), only.iter().copied().collect::<Vec<_>>());
        if !only.is_empty() {
            let is_it = |kept: &PublishedImage| {
                kept.hardware.as_str() == header.hardware() && kept.version == header.version()
            };
            if let Some(kept) = self.store.list(|view| view.firmware()).await?.into_iter().find(is_it) {
                return Err(WearableError::ForAll(kept.image));
            }
        }
        let kept = self.store.write(move |ledger| {
            let published = ledger.publish_firmware(&header, &body, verified, now)?;
            let PublishedImage { image, version, hardware, .. } = published.clone();
            if !only.is_empty() {
                ledger.withdraw_firmware(image)?;
            }
            let told = Happening::FirmwarePublished { image, hardware, version, verified, only, by };
            ledger.note(&told, now)?;
            Ok((published, told))
        });
        Ok(kept.await?)
    }

    /// The published images, then those that are tried.
    ///
    /// # Errors
    /// [`WearableError::People`].
    pub async fn firmware(&self) -> Result<Vec<ImageView>, WearableError> {
        let kept = self.store.list(|view| view.firmware()).await?;
        let for_all = kept.iter().map(|image| image_view(image, &BTreeSet::new(), &kept));
        Ok(for_all
            .chain(self.state().trials.iter().map(|trial| image_view(&trial.image, &trial.only, &kept)))
            .collect())
    }

    /// Offers an image no more. A device that is fetching it is told at its next piece.
    ///
    /// # Errors
    /// [`WearableError::NoSuchImage`], [`WearableError::People`].
    pub async fn withdraw_firmware(&self, image: u32, by: &By) -> Result<u32, WearableError> {
        let now = self.now().wall;
        let told = Happening::FirmwareWithdrawn { image, by: by.clone() };
        let noted = told.clone();
        let gone =
            self.firmware().await?.into_iter().find(|known| known.image == image && known.behind.is_none());
        let was_tried = self.state().trials.withdraw(image);
        let withdrawn = self.store.write(move |ledger| {
            let is_gone = was_tried || ledger.withdraw_firmware(image)?;
            if is_gone { ledger.note(&noted, now).map(|()| true) } else { Ok(false) }
        });
        if !withdrawn.await? {
            return Err(WearableError::NoSuchImage(image));
        }
        self.publish(told);
        // An older one may have waited behind it.
        let was_offered = |(id, device): (&DeviceId, &Device)| {
            let (runs, gone) = (device.firmware()?, gone.as_ref()?);
            let is_for_it = gone.only.is_empty() || gone.only.contains(&id.to_string());
            (is_for_it && runs.hardware.as_str() == gone.hardware && runs.version < gone.version)
                .then(|| (*id, runs.clone()))
        };
        let devices = self.state().devices.iter().filter_map(was_offered).collect();
        self.offer(devices).await;
        Ok(image)
    }

    /// The wearable of a name or the start of a UUID.
    async fn wearable(&self, name: &str) -> Result<DeviceId, PeopleError> {
        Ok(self.worn(name).await?.0)
    }

    /// A wearable, and who wears it.
    async fn worn(&self, name: &str) -> Result<(DeviceId, PatientId), PeopleError> {
        let client = self.find(ClientKind::Wearable, name).await?;
        match client.id {
            ClientId::Wearable(device) => Ok((device, client.patient)),
            ClientId::Patient(_) => {
                Err(PeopleError::NoSuchClient { kind: ClientKind::Wearable, name: name.to_owned() })
            }
        }
    }

    /// Whether the wearable is in session, and so is being told.
    pub fn instruct(&self, device: DeviceId, instruction: Instruction) -> bool {
        self.state().sessions.instruct(device, instruction)
    }

    /// Tells once of every wearable in session whose upload is overdue.
    pub(crate) fn find_overdue(&self, now: Monotonic) {
        let overdue = {
            let State { devices, sessions, .. } = &mut *self.state();
            devices.newly_overdue(sessions, now)
        };
        for device in overdue {
            self.happened(Happening::Overdue { device });
        }
    }

    /// The settings that the caller must send to a wearable now, given the stored ones.
    pub(crate) fn effective_settings(&self, device: DeviceId, stored: Option<Settings>) -> Option<Settings> {
        let mut state = self.state();
        let kept_live = state
            .devices
            .worn_devices()
            .any(|(patient, id)| id == device && state.monitor.needs_live(state.context(), patient, id));
        state.devices.set_kept_live(device, kept_live);
        if kept_live { Some(Settings::LIVE) } else { stored }
    }

    /// Sends a wearable its effective settings, if it is connected.
    pub(crate) async fn send_settings(&self, device: DeviceId) -> Result<(), StoreError> {
        let _in_order = self.setting.lock().await;
        let stored = self.store.read(move |view| view.settings(device)).await?;
        let settings = self.effective_settings(device, stored).unwrap_or(Settings::LIVE);
        self.instruct(device, Instruction::Settings(settings));
        Ok(())
    }

    /// Updates the wearables whose patient, or whose patient's limits, changed.
    pub(crate) async fn follow_limits(&self) {
        let changed: Vec<DeviceId> = {
            let state = self.state();
            let changed = state.devices.worn_devices().filter(|(patient, id)| {
                state.devices.get(id).is_some_and(|device| {
                    device.kept_live != state.monitor.needs_live(state.context(), patient, *id)
                })
            });
            changed.map(|(_, id)| id).collect()
        };
        for device in changed {
            if let Err(error) = self.send_settings(device).await {
                tracing::warn!(%error, "a wearable's intervals could not be updated; retrying");
            }
        }
    }
}

fn updated(device: DeviceId, update: FirmwareStatus) -> Happening {
    Happening::Firmware { device, update: UpdateView::new(update) }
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
