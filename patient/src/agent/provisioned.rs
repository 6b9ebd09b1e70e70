//! The agent's part in provisioning: switches to new credentials once they pass a login test, and executes the
//! gateway's provisioning commands.

use std::{mem, sync::Arc, time::Duration};

use crypto::identity::SigningKey;
use host::entropy::system_rng;
use patient_core::Input;
use protocol::{
    credential::ClientKind, endpoint::client::Event, id::ClientId, message::FromClient, patient_info::Names,
    time::UnixMillis,
};
use provision::{
    certificate::signing_request,
    configuration::server_url,
    device::{Action, ActiveConfiguration},
    message::{ProvisionCommand, ProvisionResponse, decode, encode},
};

use super::{
    Agent, AgentError, AgentEvent, DiscoveryState, Halt, LoadedClient, Login, PairedClient,
    credential_trial::PendingCredentials, member::with_store, off_thread,
};
use crate::{
    provisioning,
    store::{Binding, ClientCertificate, Store, StoreLocation},
    wording,
};

/// How long to wait for the gateway to close the session after the client confirms a factory reset.
const ERASE_CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The progress of a certificate renewal. It can be discarded with the session, because the old certificate stays valid
/// until the client confirms the new one.
pub(super) enum Renewal {
    None,
    Requested(Arc<SigningKey>),
    /// The new certificate and its serial number, received but not yet stored.
    Issued(ClientCertificate, [u8; 16]),
}

impl Agent {
    /// Opens the control socket for technicians, resumes interrupted provisioning, and starts provisioning if the
    /// command line requests it.
    pub(super) async fn enable_provisioning(&mut self, store: Option<&Arc<Store>>) -> Result<(), Halt> {
        match (&mut self.control, store, &self.place) {
            (Some(control), Some(store), _) => control.serve_in(store),
            (Some(control), None, StoreLocation::Home { home, .. }) => {
                control.serve_below(home, self.config.id.as_ref());
            }
            _ => {}
        }
        let shows_code = mem::take(&mut self.shows_code);
        if shows_code {
            store.map(|store| store.writable()).transpose()?;
            provisioning::act(&self.provisioner, Action::Start).await.map_err(AgentError::NoCode)?;
        }
        let is_first = mem::replace(&mut self.trial.held, store.cloned()).is_none();
        if let Some(store) = store.filter(|_| is_first).cloned()
            && let Some(pending) =
                off_thread(move || Some(PendingCredentials { binding: store.pending()?, store })).await
        {
            self.trial.resume(pending, !shows_code);
        }
        Ok(())
    }

    /// Reports the current patient ID, gateway address and certificate to the provisioner.
    pub(super) fn publish_configuration(&self, binding: &Binding) {
        let server_url = server_url(ClientKind::Patient, self.places.usual_address(&self.link));
        self.provisioner.belongs_to(ClientId::Patient(binding.patient.clone()));
        self.provisioner.stand(Some(match &binding.certified {
            Some(certified) => {
                ActiveConfiguration { server_url, ..ActiveConfiguration::from(&certified.configuration) }
            }
            None => ActiveConfiguration { server_url, expires: None, timestamp: UnixMillis(0) },
        }));
    }

    /// Replaces the old credentials with pending ones that have logged in successfully.
    pub(super) async fn activate_credentials(
        &mut self,
        PendingCredentials { store, binding }: PendingCredentials,
    ) -> Result<LoadedClient, Halt> {
        let now = self.clock.now().wall;
        self.trial.held = Some(Arc::clone(&store));
        let loaded = off_thread(move || LoadedClient::open(store, binding, now)).await?;
        if let Err(error) = with_store(&loaded.store, Store::promote).await {
            tracing::warn!(%error, "cannot replace the stored keys; the old keys may remain until the next start");
        }
        self.enable_provisioning(Some(&loaded.store)).await?;
        if let Some(ClientCertificate { configuration, .. }) = &loaded.binding.certified {
            (self.link.gateway, self.places) =
                (configuration.address().to_owned(), DiscoveryState::default());
            self.provisioner.passed(configuration);
        }
        self.emit_paired(&loaded).await;
        self.emit(AgentEvent::Connecting { gateway: self.link.gateway.clone() }).await;
        Ok(loaded)
    }

    /// Tests any pending credentials, and halts the client if they work. Returns `None` if interrupted.
    pub(super) async fn try_pending(&mut self, member: &mut PairedClient) -> Result<Option<Input>, Halt> {
        if !self.trial.is_open() {
            return Ok(Some(Input::Proceed));
        }
        self.trial.retry();
        self.emit(AgentEvent::Connecting { gateway: self.link.gateway.clone() }).await;
        Ok(self.serve_during(member, self.trial.wait_idle()).await?.map(|()| Input::Proceed))
    }

    pub(super) async fn handle_provision_command(
        &mut self,
        member: &mut PairedClient,
        order: &[u8],
    ) -> Result<(), Halt> {
        match (decode(order), &member.certified) {
            (Some(ProvisionCommand::Show), _) if !self.provisioner.view().provisioning_state.is_ready() => {
                if let Err(stop) = provisioning::act(&self.provisioner, Action::Start).await {
                    self.emit_refusal(
                        &format!("The clinic requested a set-up code, but it cannot be shown: {stop}."),
                        None,
                    )
                    .await;
                }
            }
            // Ignore the error if no provisioning is in progress.
            (Some(ProvisionCommand::Cancel), _) => {
                drop(provisioning::act(&self.provisioner, Action::Cancel).await);
            }
            (Some(ProvisionCommand::Erase), _) => return Err(self.erase(member).await.into()),
            (Some(ProvisionCommand::Renew), Some(_)) => {
                // Reuse the key if renewal is requested twice, because the gateway may certify either signing request.
                let key = match &member.renewal {
                    Renewal::Requested(key) => Arc::clone(key),
                    _ => Arc::new(SigningKey::generate(&mut system_rng())),
                };
                if let Ok(request) = signing_request(&key) {
                    send_reply(member, &ProvisionResponse::SigningRequest(request));
                    member.renewal = Renewal::Requested(key);
                }
            }
            (
                Some(order @ (ProvisionCommand::Certificate(_) | ProvisionCommand::Authority(..))),
                Some(old),
            ) => {
                let key =
                    Arc::clone(if let Renewal::Requested(key) = &member.renewal { key } else { &old.key });
                match old.configuration.renewed(order, &key.verifying_key()) {
                    Ok((configuration, issued)) => {
                        member.renewal =
                            Renewal::Issued(ClientCertificate { configuration, key }, issued.serial);
                    }
                    Err(error) => {
                        tracing::warn!(%error, "certificate renewal failed; keeping the old certificate");
                    }
                }
                self.install(member).await;
            }
            _ => {}
        }
        Ok(())
    }

    /// Stores the renewed key and certificate atomically, and only then confirms them so that the gateway revokes the
    /// old ones.
    pub(super) async fn install(&self, member: &mut PairedClient) {
        let (Renewal::Issued(certified, serial), false) = (&member.renewal, member.is_stalled()) else {
            return;
        };
        let (renewed, serial) = (Binding { certified: Some(certified.clone()), ..member.binding() }, *serial);
        let kept = renewed.clone();
        if let Err(error) = member.with_store(move |store| store.update_binding(&kept)).await {
            return tracing::warn!(%error, "cannot store the new certificate; will retry");
        }
        send_reply(member, &ProvisionResponse::Installed(serial));
        self.publish_configuration(&renewed);
        (member.certified, member.renewal) = (renewed.certified, Renewal::None);
    }

    /// Erases this client's data before confirming, so that a power cut cannot leave data that the clinic believes
    /// erased.
    async fn erase(&mut self, member: &mut PairedClient) -> AgentError {
        self.trial.give_up().await;
        // Stop the conversation worker first, so that it writes nothing after the erase.
        self.talk.close().await;
        let store = Arc::clone(&member.store);
        if let Err(error) = off_thread(move || store.erase()).await {
            return error.into();
        }
        send_reply(member, &ProvisionResponse::Erasing);
        let heard = async {
            let Some(Login { link, .. }) = &mut member.login else { return };
            while !matches!(link.next_event().await, Err(_) | Ok(Event::Disconnected(_) | Event::Closed(_))) {
            }
        };
        tokio::time::timeout(ERASE_CLOSE_TIMEOUT, heard).await.ok();
        self.provisioner.stand(None);
        self.emit(member.identified(Vec::new())).await;
        self.emit(AgentEvent::Names(Names { patient: String::new(), ..member.client.names().clone() })).await;
        AgentError::Revoked(wording::ERASED.to_owned())
    }
}

fn send_reply(member: &mut PairedClient, answer: &ProvisionResponse) {
    // Only log the failure: a session that cannot send closes automatically.
    if let Some(Login { link, .. }) = &mut member.login
        && let Err(fault) = link.say(&FromClient::Provision(&encode(answer)))
    {
        tracing::warn!(%fault, "cannot reply to the gateway's provisioning command");
    }
}
