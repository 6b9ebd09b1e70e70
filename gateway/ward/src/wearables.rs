//! A wearable's status, intervals, clock and waveforms.

use gateway_model::{
    actor::Actor,
    errors::ErrorCode,
    event::{WardEvent, rfc3339},
    journal::JournalEvent,
    text::gateway_clock_warning,
    view::{ClockSet, SettingsView, WaveformAsked},
};
use gateway_store::{StoreError, clients::EnrolledClient};
use protocol::{
    cadence::{Cadence, Settings},
    credential::ClientKind,
    error::Fault,
    id::{ClientId, DeviceId, PatientId},
    image::Refusal,
    message::Instruction,
    reading::Method,
    status::DeviceStatus,
    time::Monotonic,
    waveform::{Signal, Waveform, WaveformRequest},
};
use thiserror::Error;

use crate::{
    pairing::PeopleError,
    services::DeviceService,
    state::{State, audit::DataAccess},
};

/// An error from sending a command to a wearable or publishing firmware.
#[derive(Debug, Error)]
pub enum WearableError {
    /// No such wearable, or the store failed.
    #[error(transparent)]
    People(#[from] PeopleError),
    /// The wearable is not connected.
    #[error("wearable {0} is not connected; try again when `gateway wearables` shows it connected")]
    NotConnected(String),
    /// The wearable's firmware does not support forcing its clock.
    #[error(
        "the firmware of wearable {0} cannot set its clock back; pair it again: gateway pair --wearable --patient {1}"
    )]
    KeepsItsTime(String, PatientId),
    /// The gateway's own clock appears to be wrong.
    #[error("{}", gateway_clock_warning(*.0))]
    OwnClock(i64),
    /// The file is not a valid firmware image, or is not signed by this manufacturer.
    #[error("the image {0}")]
    Image(Refusal),
    /// This version is already published to all wearables, so it cannot be limited to a trial.
    #[error(
        "this version is already offered to all wearables; you can withdraw it: gateway firmware withdraw {0}"
    )]
    ForAll(u32),
    /// No firmware image has this number.
    #[error("no image {0} is published; `gateway firmware list` lists them")]
    NoSuchImage(u32),
}

impl WearableError {
    /// The machine-readable error code.
    pub const fn code(&self) -> &'static str {
        self.kind().as_str()
    }

    pub(crate) const fn kind(&self) -> ErrorCode {
        match self {
            Self::People(error) => error.kind(),
            Self::NotConnected(_) => ErrorCode::NotConnected,
            Self::KeepsItsTime(..) => ErrorCode::NotSupported,
            Self::OwnClock(_) => ErrorCode::OwnClock,
            Self::Image(_) | Self::ForAll(_) => ErrorCode::BadImage,
            Self::NoSuchImage(_) => ErrorCode::Unknown,
        }
    }
}

impl From<StoreError> for WearableError {
    fn from(error: StoreError) -> Self {
        Self::People(error.into())
    }
}

impl DeviceService<'_> {
    /// Returns the settings to send to a wearable right after its login.
    ///
    /// # Errors
    /// [`Fault::LocalStorage`].
    pub async fn initial_settings(self, device: DeviceId) -> Result<Option<Instruction>, Fault> {
        let stored = self.ward.store.read(move |view| view.settings(device)).await?;
        Ok(self.effective_settings(device, stored).map(Instruction::Settings))
    }

    /// Handles a wearable's status report.
    pub fn handle_status(self, device: DeviceId, patient: &PatientId, status: &DeviceStatus) {
        if let Some(waiting) = self.ward.state().sessions.link_mut(&ClientId::Wearable(device)).unsent.take()
        {
            // The requester may have timed out.
            waiting.send(status.waiting).ok();
        }
        let now = self.ward.now().mono;
        let mut state = self.ward.state();
        state.monitor.set_cadence(patient, device, status.cadence, now);
        state.devices.entry(device, now).record_status(status.clone(), now);
    }

    /// Handles a batch of a live waveform or of a stored ECG strip.
    ///
    /// # Errors
    /// Fails, and drops the batch, if it was not requested or exceeds the rate or size limit.
    pub fn handle_waveform(self, device: DeviceId, waveform: &Waveform) -> Result<(), Fault> {
        if self.ward.state().devices.receive_waveform(device, waveform, self.ward.now().mono)? {
            self.publish_waveform(device, waveform, None);
        }
        Ok(())
    }

    /// Publishes a waveform batch to subscribers. `origin` is set if it arrived over an insecure link.
    pub fn publish_waveform(self, device: DeviceId, waveform: &Waveform, origin: Option<Method>) {
        self.ward.publish(WardEvent::Waveform {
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

    /// Stores a wearable's sampling and upload intervals. They are sent immediately if it is connected, and again after
    /// each login.
    ///
    /// # Errors
    /// [`WearableError::People`].
    pub async fn set(
        self,
        name: &str,
        settings: Settings,
        by: &Actor,
    ) -> Result<SettingsView, WearableError> {
        let device = self.controllable(name).await?;
        let now = self.ward.now().wall;
        let Cadence { sample_ms, upload_ms } = settings.cadence();
        let event = JournalEvent::Settings { device, sample_ms, upload_ms, by: Some(by.clone()) };
        let _in_order = self.ward.setting.lock().await;
        self.ward.commit(event, now, move |ledger| ledger.set(device, settings)).await?;
        let effective = self.effective_settings(device, Some(settings)).unwrap_or(settings);
        let was_notified = self.instruct(device, Instruction::Settings(effective));
        let kept_live = effective != settings;
        Ok(SettingsView { wearable: device.to_string(), sample_ms, upload_ms, told: was_notified, kept_live })
    }

    /// Forces a wearable's clock to the gateway's time, even if that sets it back. `None` selects all connected
    /// wearables whose clock is unset.
    ///
    /// # Errors
    /// [`WearableError::NotConnected`], [`WearableError::KeepsItsTime`], [`WearableError::OwnClock`],
    /// [`WearableError::People`].
    pub async fn set_clock(self, name: Option<&str>, by: &Actor) -> Result<Vec<ClockSet>, WearableError> {
        let chosen = match name {
            Some(name) => Some((name.to_owned(), self.find(name).await?)),
            None => None,
        };
        let now = self.ward.now();
        let state = self.ward.state();
        state.clocks.own_error(now).map_or(Ok(()), |ahead| Err(WearableError::OwnClock(ahead)))?;
        let devices = match chosen {
            Some((name, (_, client))) if client.only_sends() => {
                return Err(PeopleError::OnlySends(name).into());
            }
            Some((name, (id, _))) if !state.sessions.is_connected(id) => {
                return Err(WearableError::NotConnected(name));
            }
            Some((_, (id, _))) if state.devices.get(&id).is_some_and(|device| device.takes_clock) => vec![id],
            Some((name, (_, client))) => return Err(WearableError::KeepsItsTime(name, client.patient)),
            None => {
                let connected = state.devices.iter().filter(|(id, _)| state.sessions.is_connected(**id));
                let unset = connected.filter(|(_, device)| device.uptime.has_no_time() && device.takes_clock);
                Vec::from_iter(unset.map(|(id, _)| *id).collect::<std::collections::BTreeSet<_>>())
            }
        };
        for &device in &devices {
            state.sessions.instruct(device, Instruction::Clock(now.wall));
        }
        drop(state);
        let time = rfc3339(now.wall);
        for &device in &devices {
            self.ward.log_event(JournalEvent::ClockSet { device, set_to: time.clone(), by: by.clone() });
        }
        Ok(devices.iter().map(|id| ClockSet { wearable: id.to_string(), time: time.clone() }).collect())
    }

    /// Starts a wearable's waveform stream, or stops it if `seconds` is 0. The data is published as
    /// [`WardEvent::Waveform`].
    ///
    /// # Errors
    /// [`WearableError::NotConnected`], [`WearableError::People`].
    pub async fn ask_waveform(
        self,
        name: &str,
        signal: Signal,
        seconds: u16,
        by: &Actor,
    ) -> Result<WaveformAsked, WearableError> {
        let (device, EnrolledClient { patient, .. }) = self.find(name).await?;
        if !self.ward.state().devices.capabilities(device).sends_waveforms {
            return Err(PeopleError::OnlySends(name.to_owned()).into());
        }
        let not_connected = || WearableError::NotConnected(name.to_owned());
        let now = self.ward.now().mono;
        let mut state = self.ward.state();
        state.sessions.get(&ClientId::Wearable(device)).ok_or_else(not_connected)?;
        let waveforms = &mut state.devices.entry(device, now).waveforms;
        let goes_on = seconds > 0 && waveforms.are_watched_by(signal, by, now);
        let request = waveforms.update_request(WaveformRequest { signal, seconds }, by, now);
        if !state.sessions.instruct(device, Instruction::Waveform(request)) {
            return Err(not_connected());
        }
        drop(state);
        let again = seconds > 0
            && self.ward.audit().reads_again(Some(patient.clone()), DataAccess::Signal(signal), by);
        let signal = signal.to_string();
        // An open page renews its request repeatedly, so log renewals only once an hour.
        if !(goes_on && again) {
            self.ward.log_event(JournalEvent::WaveformAsked {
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

    /// Finds a wearable by its name or the start of its UUID. Fails if it accepts no commands.
    pub(crate) async fn controllable(self, name: &str) -> Result<DeviceId, PeopleError> {
        let (device, _) = self.find(name).await?;
        let only_sends = self.ward.state().devices.only_sends(device);
        if only_sends { Err(PeopleError::OnlySends(name.to_owned())) } else { Ok(device) }
    }

    /// Finds a wearable by name or UUID prefix, and returns its id and pairing.
    async fn find(self, name: &str) -> Result<(DeviceId, EnrolledClient), PeopleError> {
        let client = self.ward.pairing().find(ClientKind::Wearable, name).await?;
        match client.id {
            ClientId::Wearable(device) => Ok((device, client)),
            ClientId::Patient(_) => {
                Err(PeopleError::NoSuchClient { kind: ClientKind::Wearable, name: name.to_owned() })
            }
        }
    }

    /// Queues an instruction for a wearable. Returns `false` if it is not connected or its queue is full.
    pub fn instruct(self, device: DeviceId, instruction: Instruction) -> bool {
        self.ward.state().sessions.instruct(device, instruction)
    }

    /// Logs an event for each connected wearable whose upload has just become overdue.
    pub(crate) fn find_overdue(self, now: Monotonic) {
        let overdue = {
            let State { devices, sessions, .. } = &mut *self.ward.state();
            devices.newly_overdue(sessions, now)
        };
        for device in overdue {
            self.ward.log_event(JournalEvent::Overdue { device });
        }
    }

    /// The settings that the caller must send to a wearable now, given the stored ones.
    pub(crate) fn effective_settings(self, device: DeviceId, stored: Option<Settings>) -> Option<Settings> {
        let mut state = self.ward.state();
        let kept_live = state
            .devices
            .wearer(device)
            .is_some_and(|patient| state.monitor.needs_live(state.context(), patient, device));
        state.devices.set_kept_live(device, kept_live);
        if kept_live { Some(Settings::LIVE) } else { stored }
    }

    /// Sends a wearable its effective settings, if it is connected.
    pub(crate) async fn send_settings(self, device: DeviceId) -> Result<(), StoreError> {
        let _in_order = self.ward.setting.lock().await;
        let stored = self.ward.store.read(move |view| view.settings(device)).await?;
        let settings = self.effective_settings(device, stored).unwrap_or(Settings::LIVE);
        self.instruct(device, Instruction::Settings(settings));
        Ok(())
    }

    /// Resends the settings of wearables that must start or stop uploading continuously, for example after a change of
    /// alarm limits.
    pub(crate) async fn follow_limits(self) {
        let changed: Vec<DeviceId> = {
            let state = self.ward.state();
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
