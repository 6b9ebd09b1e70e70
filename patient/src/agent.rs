//! The agent: the background task that pairs with a gateway once and then stays connected to it. It is the shell around
//! [`patient_core::Client`], to which it adds TLS, the disk, discovery and provisioning. It has no user interface: events
//! leave on one channel and commands arrive on another.
//!
//! Both channels are bounded. The agent waits while the event channel is full, so that it sends no receipt for an alert
//! that the interface has not received. If the event receiver is dropped, the agent keeps running. If all command
//! senders are dropped, it closes the session and exits.

mod credential_trial;
mod discovery;
mod driver;
mod event;
pub(crate) mod login;
mod member;
mod messaging;
mod pairing;
mod provisioned;
mod reports;

use std::{future::pending, time::Duration};

use host::Clock;
pub use patient_core::{AlertNotice, HelpCallStatus};
use patient_core::{Client, Input, Options, STORAGE_TIMEOUT};
use protocol::{
    error::Refusal,
    id::{DoctorId, PatientId},
    pairing::code::PairingCode,
};
use provision::device::{Action, Flags, Provisioner};
use tokio::{sync::mpsc, task::JoinHandle};

pub use self::event::{AgentCommand, AgentError, AgentEvent, StopReason};
use self::{
    credential_trial::{CredentialTrial, VerifiedCredentials},
    discovery::DiscoveryState,
    login::Login,
    member::{Errand, LoadedClient, PairedClient, off_thread},
    messaging::ConversationHandle,
};
use crate::{
    control::Control,
    link::{self, LinkError, LinkSettings},
    provisioning,
    store::StoreLocation,
    wording,
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{HelpCallStatus as Call, StopReason as Ending};

/// How often a second instance of the client checks whether the first has exited.
const INSTANCE_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Capacity of the agent's event channel.
const EVENT_QUEUE: usize = 256;
/// Capacity of the agent's command channel.
const COMMAND_QUEUE: usize = 16;

/// The agent's expected identity and its pairing and acknowledgement options.
#[derive(Debug, Clone)]
pub struct AgentConfig {
    /// The patient ID, if the user specified one.
    pub id: Option<PatientId>,
    /// The expected doctor ID. If set, any other doctor's gateway is rejected.
    pub doctor: Option<DoctorId>,
    /// Pair with this code, even if an identity is stored.
    pub code: Option<PairingCode>,
    /// Whether a user is present to enter a pairing code in response to [`AgentEvent::CodeWanted`].
    pub asks_for_code: bool,
    /// Acknowledge every alert automatically on arrival.
    pub acknowledges: bool,
}

/// The event and command channels of a running agent.
#[derive(Debug)]
pub struct AgentHandle {
    pub events: mpsc::Receiver<AgentEvent>,
    /// Sends commands to the agent. Dropping all senders stops the agent.
    pub commands: mpsc::Sender<AgentCommand>,
}

#[derive(Debug)]
pub struct Agent {
    config: AgentConfig,
    place: StoreLocation,
    link: LinkSettings,
    clock: Clock,
    events: mpsc::Sender<AgentEvent>,
    commands: mpsc::Receiver<AgentCommand>,
    /// Alternative gateway addresses discovered on the local network.
    places: DiscoveryState,
    talk: ConversationHandle,
    provisioner: Provisioner,
    trial: CredentialTrial,
    /// Whether the provisioning code requested by `--provision` has yet to be shown.
    shows_code: bool,
    control: Option<Control>,
}

/// Why the agent's main loop ended: new credentials, a stop request or an error.
enum Halt {
    Provisioned(VerifiedCredentials),
    Asked,
    Error(AgentError),
}

impl<E: Into<AgentError>> From<E> for Halt {
    fn from(error: E) -> Self {
        Self::Error(error.into())
    }
}

impl Agent {
    /// Starts an agent on the current runtime.
    #[must_use]
    pub fn start(
        config: AgentConfig,
        place: StoreLocation,
        link: LinkSettings,
    ) -> (AgentHandle, JoinHandle<Result<(), AgentError>>) {
        let (handle, task, _) = Self::start_with(config, place, link, None);
        (handle, task)
    }

    /// Starts an agent and also returns its provisioner. With `flags`, the agent serves the `patient ctl` socket.
    pub(crate) fn start_with(
        config: AgentConfig,
        place: StoreLocation,
        link: LinkSettings,
        flags: Option<Flags>,
    ) -> (AgentHandle, JoinHandle<Result<(), AgentError>>, Provisioner) {
        let (sender, events) = mpsc::channel(EVENT_QUEUE);
        let (commands, hear) = mpsc::channel(COMMAND_QUEUE);
        let clock = Clock::start();
        let (provisioner, pushes) = provisioning::open(&config, flags.unwrap_or_default(), clock);
        let agent = Self {
            provisioner: provisioner.clone(),
            trial: CredentialTrial::new(provisioner.clone(), pushes, place.clone(), clock),
            shows_code: flags.is_some_and(|flags| flags.provision),
            control: flags.map(|_| Control::new(provisioner.clone())),
            config,
            place,
            link,
            clock,
            events: sender,
            commands: hear,
            places: DiscoveryState::default(),
            talk: ConversationHandle::default(),
        };
        (AgentHandle { events, commands }, tokio::spawn(Box::pin(agent.run())), provisioner)
    }

    async fn run(mut self) -> Result<(), AgentError> {
        let (mut has_reported, mut provisioned, mut predecessor) = (false, None, None);
        loop {
            let Err(halt) = Box::pin(self.run_with_identity(provisioned.take(), &mut predecessor)).await;
            for event in tokio::time::timeout(STORAGE_TIMEOUT, self.talk.close()).await.unwrap_or_default() {
                self.emit(event).await;
            }
            let error = match halt {
                Halt::Provisioned(passed) => {
                    provisioned = Some(passed);
                    continue;
                }
                Halt::Asked => return Ok(()),
                Halt::Error(error) => error,
            };
            self.provisioner.act(Action::Cancel).await.ok();
            // A second instance waits to take over, so that alerts still arrive if the user closes the first window.
            let waits = self.config.asks_for_code && error.ending() == StopReason::RunsAlready;
            if !has_reported || !waits {
                self.emit(AgentEvent::Ends(error.ending())).await;
                self.emit(AgentEvent::Stopped { message: error.to_string() }).await;
                has_reported = true;
            }
            if !waits || self.unless_stopped(tokio::time::sleep(INSTANCE_POLL_INTERVAL)).await.is_err() {
                return Err(error);
            }
        }
    }

    /// Runs a client until it halts, and leaves it in `predecessor` for the client with the next credentials.
    async fn run_with_identity(
        &mut self,
        provisioned: Option<VerifiedCredentials>,
        predecessor: &mut Option<Client>,
    ) -> Result<!, Halt> {
        let (loaded, begun) = if let Some(passed) = provisioned {
            (self.activate_credentials(passed.0).await?, Some(passed.1))
        } else {
            let (loaded, paired_on) = Box::pin(self.identify()).await?;
            self.publish_configuration(&loaded.binding);
            self.enable_provisioning(Some(&loaded.store)).await?;
            let begun = paired_on.map(|connection| Login::begin(&loaded.binding, connection, self.clock));
            (loaded, begun.transpose()?)
        };
        let options = Options {
            is_provisionable: true,
            acknowledges: self.config.acknowledges,
            is_interactive: self.config.asks_for_code,
            patience: self.link.patience,
        };
        let mut member = loaded.start(options, predecessor.take(), self.clock.now());
        let halted = Box::pin(self.run_client(&mut member, begun)).await;
        *predecessor = Some(member.client);
        halted
    }

    /// Runs the client's errands, and serves it between them. A login that has `begun` stands in for the first dial.
    async fn run_client(&mut self, member: &mut PairedClient, begun: Option<Login>) -> Result<!, Halt> {
        self.carry_out_effects(member).await?;
        self.start_conversation_worker(member);
        if let Err(error) = member.store.writable() {
            member.client.handle(Input::Unwritable(error.to_string()));
            self.carry_out_effects(member).await?;
        }
        if begun.is_some() {
            (member.login, member.errand) = (begun, None);
            member.client.handle(Input::LoggingIn);
        }
        loop {
            let answer = match member.errand.take() {
                Some(Errand::Dial) => Box::pin(self.dial(member)).await?,
                Some(Errand::Search) => {
                    let found = self.discover_gateway(member).await?;
                    found.map(|found| found.map_or(Input::Proceed, |connection| member.open(connection)))
                }
                Some(Errand::TryPendingKeys) => self.try_pending(member).await?,
                Some(Errand::Rest) | None => self.serve_during(member, pending()).await?,
            };
            answer.into_iter().for_each(|input| member.client.handle(input));
        }
    }

    /// Connects to the gateway at its known address, or else at a discovered one. Returns `None` if interrupted.
    async fn dial(&mut self, member: &mut PairedClient) -> Result<Option<Input>, Halt> {
        self.emit(AgentEvent::Connecting { gateway: self.link.gateway.clone() }).await;
        let (settings, binding) = (self.link.clone(), member.binding());
        let error = match self.serve_during(member, Box::pin(link::dial_as(&settings, &binding))).await? {
            Some(Ok(connection)) => return Ok(Some(member.open(connection))),
            Some(Err(error)) => error,
            None => return Ok(None),
        };
        Ok(self.discover_gateway(member).await?.map(|found| match (found, error) {
            (Some(connection), _) => member.open(connection),
            (None, LinkError::Stranger { .. }) => Input::WrongGateway,
            (None, error) => Input::TransportFailed(wording::sentence(&error.to_string())),
        }))
    }

    async fn emit(&self, event: AgentEvent) {
        // Ignore a closed channel: the agent keeps running without an event receiver.
        let _unread = self.events.send(event).await.is_err();
    }

    async fn emit_refusal(&self, reason: &str, refusal: Option<Refusal>) {
        if let Some(refusal) = refusal {
            self.emit(AgentEvent::GatewayRefused(refusal)).await;
        }
        self.emit(AgentEvent::Refused { reason: reason.to_owned() }).await;
    }
}
