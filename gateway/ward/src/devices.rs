//! Device management (fleet management) for technicians: inventory, commands and resets for wearables and patients'
//! computers.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use gateway_model::{
    actor::Actor,
    event::rfc3339,
    journal::JournalEvent,
    text::pluralise,
    view::{DeviceView, ResetView},
};
use gateway_store::{
    StoreError,
    clients::{BindingState, EnrolledClient},
};
use protocol::{credential::ClientKind, id::ClientId, message::Instruction};
use provision::{
    certificate::Status,
    message::{ProvisionCommand, encode},
    state::State as Provisioning,
};
use tokio::{sync::oneshot, time::timeout};

use crate::{
    certificates,
    pairing::PeopleError,
    provisioning::ProvisionError,
    services::ProvisioningService,
    state::sessions::{Link, Sessions, roster::Outbound},
};

/// Maximum time to wait for a connected device to respond.
pub(crate) const DEVICE_REPLY_TIMEOUT: Duration = Duration::from_secs(8);

/// The name that identifies a client in commands: its assigned name, or else its id.
pub fn name_of(client: &EnrolledClient) -> String {
    client.name.as_ref().map_or_else(|| client.id.to_string(), ToString::to_string)
}

/// Describes a client for use in a sentence, such as "P001's app".
pub fn described(client: &EnrolledClient) -> String {
    match client.id {
        ClientId::Patient(_) => format!("{}'s app", client.patient),
        ClientId::Wearable(_) => format!("{}'s wearable {}", client.patient, name_of(client)),
    }
}

impl ProvisioningService<'_> {
    /// Finds a computer by its patient's id, or else a wearable by its name or UUID prefix.
    ///
    /// # Errors
    /// See [`ProvisionError`] for the possible causes.
    pub async fn find_device(self, name: &str) -> Result<EnrolledClient, ProvisionError> {
        for kind in [ClientKind::Patient, ClientKind::Wearable] {
            match self.ward.pairing().find(kind, name).await {
                Err(PeopleError::NoSuchClient { .. }) => {}
                Ok(found) if found.only_sends() => return Err(PeopleError::OnlySends(name_of(&found)).into()),
                found => return Ok(found?),
            }
        }
        Err(ProvisionError::NoDevice(name.to_owned()))
    }

    /// Sends a provisioning command to a connected device.
    ///
    /// # Errors
    /// Fails if the device is not connected or does not support commands.
    pub fn order(self, client: &ClientId, order: &ProvisionCommand) -> Result<(), ProvisionError> {
        let mut state = self.ward.state();
        link_for_orders(&mut state.sessions, client)?;
        state.sessions.roster().send(client, Outbound::Instruction(Instruction::Provision(encode(order))));
        Ok(())
    }

    /// Revokes a device and its certificates. The device retains its unsent data.
    ///
    /// # Errors
    /// See [`ProvisionError`] for the possible causes.
    pub async fn reset_device(
        self,
        name: &str,
        confirmed: bool,
        by: &Actor,
    ) -> Result<ResetView, ProvisionError> {
        let device = self.find_device(name).await?;
        if !confirmed {
            let message = format!(
                "This revokes {} until it is provisioned again. No alarm will report it as missing. If it is lost, revoke it as lost instead: under Devices, or with gateway revoke --lost.",
                described(&device)
            );
            return Err(ProvisionError::Unconfirmed(message));
        }
        self.ward.pairing().revoke_client(device.clone(), false, by).await?;
        Ok(ResetView { name: name_of(&device), erased_samples: None })
    }

    /// Orders a connected device to erase all its data, then revokes it. Unless `confirmed` is set, only returns an
    /// error describing what would be lost.
    ///
    /// # Errors
    /// See [`ProvisionError`] for the possible causes.
    pub async fn factory_reset(
        self,
        name: &str,
        confirmed: bool,
        by: &Actor,
    ) -> Result<ResetView, ProvisionError> {
        let device = self.find_device(name).await.map_err(|error| match error {
            ProvisionError::NoDevice(name) => ProvisionError::NoneToErase(name),
            other => other,
        })?;
        let unsent = self.unsent_samples(&device.id).await?;
        if !confirmed {
            let lost = match (&device.id, unsent) {
                (ClientId::Patient(_), _) => "its keys and the messages on it".into(),
                (_, 0) => "its keys and settings; it has no unsent samples".into(),
                (_, count) => {
                    format!(
                        "its keys, its settings and {}, which cannot be recovered",
                        pluralise(count, "unsent sample")
                    )
                }
            };
            return Err(ProvisionError::Unconfirmed(format!("This erases {}: {lost}.", described(&device))));
        }
        // Log the reset before ordering it, because the device may erase itself without its confirmation arriving.
        let (client, patient) = (device.id.clone(), Some(device.patient.clone()));
        self.ward
            .commit_event(JournalEvent::FactoryReset { client, patient, unsent, by: by.clone() })
            .await?;
        let (sender, receiver) = oneshot::channel();
        self.ward.state().sessions.link_mut(&device.id).erasing = Some(sender);
        self.order(&device.id, &ProvisionCommand::Erase)?;
        let heard = await_reply(receiver).await;
        self.ward.pairing().revoke_client(device.clone(), false, by).await?;
        heard.map_err(|_| ProvisionError::PerhapsNotErased)?;
        Ok(ResetView { name: name_of(&device), erased_samples: Some(unsent) })
    }

    pub(crate) fn confirm_erasing(self, client: &ClientId) {
        if let Some(waiting) = self.ward.state().sessions.link_mut(client).erasing.take() {
            // The requester may have timed out.
            waiting.send(()).ok();
        }
    }

    /// Queries a device's number of unsent samples. The device does not report changes to it, so this resends the
    /// settings, which triggers a status reply.
    async fn unsent_samples(self, client: &ClientId) -> Result<u64, ProvisionError> {
        let (sender, receiver) = oneshot::channel();
        link_for_orders(&mut self.ward.state().sessions, client)?.unsent = Some(sender);
        let ClientId::Wearable(device) = *client else { return Ok(0) };
        self.ward.devices().send_settings(device).await?;
        await_reply(receiver).await
    }

    /// Lists admitted patients' devices, however they were paired; then open pairing codes; then devices known only
    /// from a manifest.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn devices(self) -> Result<Vec<DeviceView>, StoreError> {
        let now = self.ward.now().wall;
        let read = self.ward.store.list(move |view| {
            Ok((view.clients()?, view.issued_certificates()?, view.open_offers(now)?, view.manifests()?))
        });
        let (mut clients, issued, offers, manifests) = read.await?;
        let newest: BTreeMap<_, _> =
            issued.iter().map(|issued| ((&issued.client, issued.login), issued)).collect();
        clients.retain(|client| !client.only_sends());
        // If a client has several pairings, show the active one, or else the pending one.
        clients.sort_by_cached_key(|client| {
            (
                client.id.clone(),
                client.standing != BindingState::Active,
                client.standing != BindingState::Pending,
            )
        });
        clients.dedup_by(|later, first| later.id == first.id);
        let (mut devices, mut left) = (Vec::new(), BTreeMap::new());
        for client in clients {
            let issued = newest.get(&(&client.id, client.key_id));
            let certificate = issued.map(|issued| certificates::view(issued, now));
            // Lock once per client, so that a long list does not delay alarms.
            let state = self.ward.state();
            let how_far = match client.standing {
                BindingState::Active => Provisioning::Provisioned,
                BindingState::Pending => Provisioning::Validating,
                BindingState::Revoked(_) if state.directory.contains(&client.patient) => {
                    Provisioning::NotProvisioned
                }
                BindingState::Revoked(_) => {
                    left.insert(client.id, client.last_seen);
                    continue;
                }
            };
            let (session, link) = (state.sessions.get(&client.id), state.sessions.link(&client.id));
            let restarts = match &client.id {
                ClientId::Wearable(id) => state.devices.get(id).map_or(0, |device| device.update.unannounced),
                ClientId::Patient(_) => 0,
            };
            devices.push(DeviceView {
                id: client.id.to_string(),
                patient: Some(client.patient.to_string()),
                serial: issued.map(|issued| issued.origin.device_serial.clone()),
                code_group: issued.map(|issued| issued.origin.selector.clone()),
                server_url: issued.map(|issued| issued.origin.server_url.clone()),
                certificate_status: certificate
                    .as_ref()
                    .map_or(Status::None, |certificate| certificate.status),
                certificate_expires: certificate.map(|certificate| certificate.expires),
                connected: session.is_some(),
                last_connected: client.last_seen.map(rfc3339),
                uptime_ms: session.map(|session| now.0.saturating_sub(session.since.0)),
                bytes_sent: link.map_or(0, |link| link.bytes),
                errors: link.map_or(0, |link| link.errors.saturating_sub(restarts)),
                ..unknown(name_of(&client), client.id.kind(), how_far)
            });
        }
        devices.sort_by(|one, other| (&one.patient, &one.name).cmp(&(&other.patient, &other.name)));
        let listed: BTreeSet<String> = devices.iter().map(|device| device.id.clone()).collect();
        devices.extend(offers.iter().map(|offer| DeviceView {
            patient: Some(offer.patient.to_string()),
            ..unknown(String::new(), offer.kind, Provisioning::ReadyToPair)
        }));
        let made = manifests.into_iter().map(|(serial, device)| DeviceView {
            id: device.to_string(),
            serial: Some(serial.clone()),
            last_connected: left.get(&ClientId::Wearable(device)).copied().flatten().map(rfc3339),
            ..unknown(serial, ClientKind::Wearable, Provisioning::NotProvisioned)
        });
        devices.extend(made.filter(|made| !listed.contains(&made.id)));
        Ok(devices)
    }
}

async fn await_reply<T>(receiver: oneshot::Receiver<T>) -> Result<T, ProvisionError> {
    timeout(DEVICE_REPLY_TIMEOUT, receiver).await.ok().and_then(Result::ok).ok_or(ProvisionError::NoAnswer)
}

/// The view of a device that has never connected.
fn unknown(name: String, kind: ClientKind, state: Provisioning) -> DeviceView {
    DeviceView {
        id: String::new(),
        name,
        kind: kind.to_string(),
        patient: None,
        state,
        serial: None,
        code_group: None,
        server_url: None,
        certificate_status: Status::None,
        certificate_expires: None,
        connected: false,
        last_connected: None,
        uptime_ms: None,
        bytes_sent: 0,
        errors: 0,
    }
}

/// Returns the link of a connected client that accepts provisioning commands.
pub(crate) fn link_for_orders<'a>(
    sessions: &'a mut Sessions,
    client: &ClientId,
) -> Result<&'a mut Link, ProvisionError> {
    sessions.get(client).ok_or(ProvisionError::NotConnected)?;
    Some(sessions.link_mut(client)).filter(|link| link.takes_orders).ok_or(ProvisionError::TakesNoOrders)
}
