//! The agent: the background task that pairs with a gateway once and then stays connected to it. It stores each alert
//! before showing it or sending a receipt, reconnects automatically, and accepts only the pinned gateway. It has no
//! user interface: events leave on one channel and commands arrive on another.
//!
//! Both channels are bounded. The agent waits while the event channel is full, so that it sends no receipt for an alert
//! that the interface has not received. If the event receiver is dropped, the agent keeps running. If all command
//! senders are dropped, it closes the session and exits.

mod alerts;
mod credential_trial;
mod disconnect;
mod discovery;
mod event;
mod help;
mod inbox;
mod keys;
pub(crate) mod login;
mod member;
mod messaging;
mod pairing;
mod probe;
mod provisioned;

use std::{pin::pin, time::Duration};

use host::{Backoff, Clock, drive::ClientLink, entropy::system_rng};
use protocol::{
    endpoint::{HEARTBEAT_INTERVAL, SILENCE_LIMIT, client::Event},
    error::{Fault, Refusal},
    id::{DoctorId, PatientId},
    message::{DisconnectReason, Instruction},
    pairing::code::PairingCode,
    time::{Monotonic, Now, UnixMillis},
};
use provision::device::{Action, Flags, Provisioner};
use tokio::{net::TcpStream, sync::mpsc, task::JoinHandle};
use tokio_rustls::client::TlsStream;

pub use self::event::{AgentCommand, AgentError, AgentEvent, AlertNotice, HelpCallStatus, StopReason};
use self::{
    credential_trial::{CredentialTrial, VerifiedCredentials},
    disconnect::{close_session, connection_lost},
    discovery::DiscoveryState,
    help::ActiveCall,
    login::Login,
    member::{PairedClient, off_thread},
    messaging::ConversationHandle,
    provisioned::Renewal,
};
use crate::{
    control::Control,
    conversation::worker::WorkerCommand,
    link::{self, Connection, LinkError, LinkSettings},
    provisioning,
    store::{Store, StoreLocation},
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
/// Clock differences below this are ignored, because login latency alone can cause them.
const CLOCK_NOISE: Duration = Duration::from_secs(2);
/// Timeout for disk operations, so that a stalled disk cannot drop the session or delay an emergency alert.
const DISK_TIMEOUT: Duration = Duration::from_secs(1);
/// How long after this client abandons a login an older gateway with a stalled disk may still complete it, which closes
/// the client's newer session.
const LATE_LOGIN_WINDOW: Duration = Duration::from_secs(60);
/// Heartbeats without a vital signs report after which the patient is assumed to wear no device. The gateway normally
/// reports every few seconds.
const MAX_HEARTBEATS_WITHOUT_VITALS: u32 = 12;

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
    backoff: Backoff,
    events: mpsc::Sender<AgentEvent>,
    commands: mpsc::Receiver<AgentCommand>,
    /// The time last reported by the gateway, or local time until the first report.
    gateway_clock: Now,
    /// When the agent last detected that this computer had resumed from sleep.
    woke: Option<Monotonic>,
    /// When a login last timed out without a response from the gateway.
    given_up: Option<Monotonic>,
    /// Alternative gateway addresses discovered on the local network.
    places: DiscoveryState,
    /// The patient's active call for help, if any.
    call: Option<ActiveCall>,
    talk: ConversationHandle,
    provisioner: Provisioner,
    trial: CredentialTrial,
    /// Whether the provisioning code requested by `--provision` has yet to be shown.
    shows_code: bool,
    control: Option<Control>,
}

pub(crate) type Link = ClientLink<TlsStream<TcpStream>>;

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

/// What to do after a session or connection attempt ends: retry soon, retry later or stay offline.
enum Reconnect {
    Again(String),
    Slowly(String),
    Out,
}

/// The outcome of an operation that a user command can interrupt.
enum Interruptible<T> {
    Done(T),
    Return,
    Left,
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
            backoff: Backoff::default(),
            events: sender,
            commands: hear,
            gateway_clock: clock.now(),
            woke: None,
            given_up: None,
            places: DiscoveryState::default(),
            call: None,
            talk: ConversationHandle::default(),
        };
        (AgentHandle { events, commands }, tokio::spawn(Box::pin(agent.run())), provisioner)
    }

    async fn run(mut self) -> Result<(), AgentError> {
        let (mut has_reported, mut provisioned) = (false, None);
        loop {
            let lived = Box::pin(self.run_with_identity(provisioned.take())).await;
            for event in tokio::time::timeout(DISK_TIMEOUT, self.talk.close()).await.unwrap_or_default() {
                self.emit(event).await;
            }
            let error = match lived {
                Err(Halt::Provisioned(passed)) => {
                    provisioned = Some(passed);
                    continue;
                }
                Ok(()) | Err(Halt::Asked) => return Ok(()),
                Err(Halt::Error(error)) => error,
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

    async fn run_with_identity(&mut self, provisioned: Option<VerifiedCredentials>) -> Result<(), Halt> {
        let (mut member, mut begun) = if let Some(passed) = provisioned {
            (self.activate_credentials(passed.0).await?, Some(passed.1))
        } else {
            let (member, paired_on) = Box::pin(self.identify()).await?;
            self.publish_configuration(&member.binding);
            self.enable_provisioning(Some(&member.store)).await?;
            let begun =
                paired_on.map(|connection| Login::begin(&member.binding, connection, None, self.clock));
            (member, begun.transpose()?)
        };
        let (patient, doctor) = (member.binding.patient.clone(), member.binding.gateway.doctor.clone());
        let kept = member.inbox.iter().map(|kept| member.notice(kept, kept.seen, None)).collect();
        self.emit(AgentEvent::Identified { patient, doctor, kept }).await;
        self.emit(AgentEvent::Names(member.names.clone())).await;
        if member.is_worn {
            self.emit(AgentEvent::Worn(true)).await;
        }
        self.resume_call(&member).await;
        self.start_conversation_worker(&member);
        if let Err(error) = member.store.writable() {
            let reason = format!(
                "This computer cannot save data ({error}). Messages and emergency alerts are shown, but the \
                 clinic gets no receipt for them."
            );
            self.report_storage_state(&mut member, Some(reason)).await;
        }
        loop {
            self.retry_pending_writes(&mut member).await;
            let after = match begun.take() {
                Some(login) => Box::pin(self.run_session(&mut member, login)).await?,
                None => Box::pin(self.connect(&mut member)).await?,
            };
            member.inbox.requeue_unconfirmed();
            self.mark_call_unconfirmed();
            self.talk.lost();
            let (reason, retry) = match after {
                Reconnect::Again(reason) => {
                    self.trial.retry();
                    (reason, self.backoff.wait(&mut system_rng()))
                }
                Reconnect::Slowly(reason) => (reason, self.refusal_delay()),
                Reconnect::Out => {
                    self.stay_offline(&mut member).await?;
                    continue;
                }
            };
            self.emit(AgentEvent::Waiting { reason, retry }).await;
            if let Interruptible::Left =
                self.run_interruptible(&mut member, tokio::time::sleep(retry), true).await?
            {
                self.leave_without_session(&member).await?;
                self.stay_offline(&mut member).await?;
            }
        }
    }

    /// Makes one attempt to connect and log in, then runs the session until it ends.
    async fn connect(&mut self, member: &mut PairedClient) -> Result<Reconnect, Halt> {
        if std::mem::take(&mut self.places.met_old_copy) {
            match self.discover_gateway(member).await? {
                Interruptible::Done(Some(connection)) => {
                    return Box::pin(self.log_in_and_run(member, connection)).await;
                }
                Interruptible::Left => return self.go_offline(member).await,
                Interruptible::Done(None) | Interruptible::Return => {}
            }
        }
        self.emit(AgentEvent::Connecting { gateway: self.link.gateway.clone() }).await;
        let (settings, binding) = (self.link.clone(), member.binding.clone());
        let dialling = link::dial_as(&settings, &binding);
        match self.run_interruptible(member, Box::pin(dialling), false).await? {
            Interruptible::Done(Ok(connection)) => Box::pin(self.log_in_and_run(member, connection)).await,
            Interruptible::Done(Err(error)) => match self.discover_gateway(member).await? {
                Interruptible::Done(Some(connection)) => {
                    Box::pin(self.log_in_and_run(member, connection)).await
                }
                Interruptible::Done(None) if matches!(error, LinkError::Stranger { .. }) => {
                    self.handle_wrong_gateway(member).await
                }
                Interruptible::Done(None) => Ok(Reconnect::Again(wording::sentence(&error.to_string()))),
                Interruptible::Return => Ok(Reconnect::Again("Trying again.".to_owned())),
                Interruptible::Left => self.go_offline(member).await,
            },
            Interruptible::Return => Ok(Reconnect::Again("Trying again.".to_owned())),
            Interruptible::Left => self.go_offline(member).await,
        }
    }

    async fn go_offline(&self, member: &PairedClient) -> Result<Reconnect, Halt> {
        self.leave_without_session(member).await?;
        Ok(Reconnect::Out)
    }

    /// Logs in over an open connection to the pinned gateway and runs the session until it ends.
    async fn log_in_and_run(
        &mut self,
        member: &mut PairedClient,
        connection: Connection,
    ) -> Result<Reconnect, Halt> {
        let now = self.clock.now();
        let ticket = member.with_store(move |store| Ok(store.take_ticket(now.wall))).await.ok().flatten();
        let login = Login::begin(&member.binding, connection, ticket, self.clock)?;
        Box::pin(self.run_session(member, login)).await
    }

    /// Completes a login, then handles gateway events and user commands until the session ends.
    async fn run_session(&mut self, member: &mut PairedClient, login: Login) -> Result<Reconnect, Halt> {
        let Login { mut link, post_quantum: protected, mut heard } = login;
        let mut renewal = Renewal::None;
        let mut was_in = false;
        let mut unreported = 0;
        loop {
            let (due, is_caught_up) = (self.call_due(), heard.is_empty());
            let event = tokio::select! {
                Some(event) = async { heard.pop_front() } => Ok(event),
                event = link.next_event(), if is_caught_up => event,
                passed = self.trial.passed() => return Err(Halt::Provisioned(passed)),
                () = due => match self.resend_call(member, Some(&mut link)).await {
                    Ok(()) => continue,
                    Err(fault) => return Ok(self.lost(&fault).await),
                },
                Some(output) = self.talk.next() => match self.relay_output(output, Some(&mut link)).await {
                    Ok(()) => continue,
                    Err(fault) => return Ok(self.lost(&fault).await),
                },
                command = self.commands.recv() => match command {
                    Some(AgentCommand::Talk(wish)) => {
                        self.submit_conversation_action(wish).await;
                        continue;
                    }
                    Some(AgentCommand::Acknowledge(id)) => {
                        self.acknowledge(member, id).await;
                        match self.send_pending_receipts(member, &mut link).await {
                            Ok(()) => continue,
                            Err(fault) => return Ok(self.lost(&fault).await),
                        }
                    }
                    Some(AgentCommand::Help(wanted)) => {
                        self.want_help(member, wanted, link.is_established()).await;
                        continue;
                    }
                    Some(AgentCommand::Leave) => return self.leave(member, link).await.map(|()| Reconnect::Out),
                    Some(AgentCommand::Code(_) | AgentCommand::Return) => continue,
                    Some(AgentCommand::Stop) | None => {
                        close_session(link, DisconnectReason::Shutdown).await;
                        return Err(Halt::Asked);
                    }
                },
            };
            let event = match event {
                Ok(event) => event,
                Err(error) if link.is_established() => {
                    let reason = connection_lost(&error);
                    self.emit(AgentEvent::Disconnected { reason: reason.clone(), stays_out: false }).await;
                    return Ok(Reconnect::Again(reason));
                }
                Err(error) => return self.handle_connection_error(member, &error).await,
            };
            member.inbox.confirm_delivered(self.clock.now().mono);
            self.begin_conversation_sync(member, &link, matches!(event, Event::GatewayTime(_))).await;
            match event {
                Event::Established { session, resumed, gateway_time, .. } => {
                    was_in = true;
                    self.set_gateway_time(gateway_time);
                    self.backoff.reset();
                    member.inbox.prune(self.gateway_now());
                    let address = self.places.usual_address(&self.link).to_owned();
                    if let Err(error) = member.with_store(move |store| store.keep_address(&address)).await {
                        tracing::warn!(%error, "cannot store the gateway address");
                    }
                    self.publish_configuration(&member.binding);
                    self.emit(AgentEvent::Session { session, resumed, protected }).await;
                    self.call_again();
                    if let Err(fault) = self.send_pending_receipts(member, &mut link).await {
                        return Ok(self.lost(&fault).await);
                    }
                }
                Event::Ticket { ticket, expires } => {
                    let is_sealed = member.binding.certified.is_some();
                    let keep = if is_sealed { Store::save_sealed_ticket } else { Store::keep_ticket };
                    let kept = member.with_store(move |store| keep(store, &ticket, expires)).await;
                    // Not fatal: without a session ticket, the next login uses a full handshake.
                    if let Err(error) = kept {
                        tracing::warn!(%error, "cannot store the session ticket");
                    }
                }
                Event::GroupKey(epoch) => self.emit(AgentEvent::Group(epoch)).await,
                Event::Alert { alert, epoch } => {
                    if let Err(fault) = self.handle_alert(member, &mut link, alert, epoch).await {
                        return Ok(self.lost(&fault).await);
                    }
                }
                Event::AlertRefused(fault) => {
                    let reason = format!("A message could not be opened or verified ({fault}).");
                    self.emit(AgentEvent::AlertRefused { reason }).await;
                }
                Event::Probe(probe) => {
                    if let Err(fault) = self.answer_probe(member, &mut link, &probe).await {
                        return Ok(self.lost(&fault).await);
                    }
                }
                Event::Notice(why) => {
                    let reason = wording::notice(&why);
                    self.emit_refusal(&reason, Some(why)).await;
                }
                Event::Names(names) => {
                    self.emit(AgentEvent::Names(names.clone())).await;
                    if names != member.names {
                        member.names = names.clone();
                        let kept = member.with_store(move |store| store.keep_names(&names)).await;
                        if let Err(error) = kept {
                            tracing::warn!(%error, "cannot store the clinic and patient names");
                        }
                    }
                }
                // Discard vital signs that were buffered while this computer slept, because they are stale.
                Event::OwnVitals(_) if self.has_just_woken() => {}
                Event::OwnVitals(vitals) => {
                    unreported = 0;
                    self.set_worn(member, !vitals.quantities.is_empty()).await;
                    self.emit(AgentEvent::OwnVitals(vitals)).await;
                }
                Event::HelpState(state) => self.handle_help_state(member, state).await,
                Event::Life(life) => {
                    member.binding.life = life;
                    let binding = member.binding.clone();
                    if let Err(error) = member.with_store(move |store| store.update_binding(&binding)).await {
                        tracing::warn!(%error, "cannot store the gateway's incarnation record");
                    }
                }
                Event::Keys(gateway) => {
                    if member.adopt(*gateway).await {
                        close_session(link, DisconnectReason::Spent).await;
                        let reason = "the clinic has new keys";
                        self.emit(AgentEvent::Disconnected { reason: reason.into(), stays_out: false }).await;
                        return Ok(Reconnect::Again(wording::sentence(reason)));
                    }
                }
                Event::GatewayTime(time) => {
                    self.handle_heartbeat(time);
                    unreported += 1;
                    if unreported == MAX_HEARTBEATS_WITHOUT_VITALS {
                        self.set_worn(member, false).await;
                    }
                    if self.trial.is_outlived() {
                        // If deleting the pending credentials fails, they are simply tested again at the next start.
                        member.with_store(Store::drop_pending).await.ok();
                    }
                    self.install(member, &mut link, &mut renewal).await;
                    self.retry_pending_writes(member).await;
                    if let Err(fault) = self.send_pending_receipts(member, &mut link).await {
                        return Ok(self.lost(&fault).await);
                    }
                }
                Event::Instruction(Instruction::Provision(order)) => {
                    self.handle_provision_command(member, &mut link, &mut renewal, &order).await?;
                }
                Event::Consult(body) => self.talk.forward(WorkerCommand::Heard(body)),
                Event::Audit(body) => self.talk.forward_audit(body, member),
                // These events apply only to wearables: the patient client sends no vital signs and accepts no other
                // instructions.
                Event::VitalsAcked(_) | Event::Instruction(_) => {}
                Event::Disconnected(cause) => return self.disconnected(member, cause).await,
                Event::Closed(fault) => {
                    if !was_in && matches!(fault, Fault::PeerSlow | Fault::PeerSilent(_)) {
                        self.given_up = Some(self.clock.now().mono);
                    }
                    if let Fault::DeniedOldCopy { .. } = fault {
                        // Close cleanly to flush the queued message that informs the gateway that it has been
                        // superseded.
                        close_session(link, DisconnectReason::Shutdown).await;
                    }
                    return self.closed(member, fault).await;
                }
            }
        }
    }

    /// Stores whether the patient wears a device, so that the monitoring-lost warning also appears if the app starts
    /// during an outage.
    async fn set_worn(&self, member: &mut PairedClient, is_worn: bool) {
        if std::mem::replace(&mut member.is_worn, is_worn) != is_worn {
            self.emit(AgentEvent::Worn(is_worn)).await;
            if let Err(error) = member.with_store(move |store| store.save_worn(is_worn)).await {
                tracing::warn!(%error, "cannot store whether the patient is wearing a device");
            }
        }
    }

    /// Stays offline until the patient asks to reconnect or calls for help.
    async fn stay_offline(&mut self, member: &mut PairedClient) -> Result<(), Halt> {
        while !self.is_calling() {
            if let Interruptible::Return =
                self.run_interruptible(member, std::future::pending::<()>(), true).await?
            {
                break;
            }
        }
        self.backoff.reset();
        Ok(())
    }

    /// Runs `work` while handling user commands outside a session. If `is_waiting`, `work` is only a delay, and a call
    /// for help cuts it short.
    async fn run_interruptible<T>(
        &mut self,
        member: &mut PairedClient,
        work: impl Future<Output = T>,
        is_waiting: bool,
    ) -> Result<Interruptible<T>, Halt> {
        let mut work = pin!(work);
        loop {
            let due = self.call_due();
            let command = tokio::select! {
                done = &mut work => return Ok(Interruptible::Done(done)),
                passed = self.trial.passed() => return Err(Halt::Provisioned(passed)),
                () = due => {
                    self.resend_call(member, None).await.ok();
                    continue;
                }
                Some(output) = self.talk.next() => {
                    self.relay_output(output, None).await.ok();
                    continue;
                }
                command = self.commands.recv() => command,
            };
            match command {
                Some(AgentCommand::Acknowledge(id)) => self.acknowledge(member, id).await,
                Some(AgentCommand::Help(wanted)) => {
                    self.want_help(member, wanted, false).await;
                    if wanted && is_waiting {
                        return Ok(Interruptible::Return);
                    }
                }
                Some(AgentCommand::Return) => return Ok(Interruptible::Return),
                Some(AgentCommand::Leave) => return Ok(Interruptible::Left),
                Some(AgentCommand::Talk(wish)) => self.submit_conversation_action(wish).await,
                Some(AgentCommand::Code(_)) => {}
                Some(AgentCommand::Stop) | None => return Err(Halt::Asked),
            }
        }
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

    /// Updates the gateway time from a heartbeat. Heartbeats buffered during sleep must not move it backwards, or old
    /// alerts would look new.
    fn handle_heartbeat(&mut self, gateway_time: UnixMillis) {
        let now = self.clock.now().mono;
        if now.since(self.gateway_clock.mono) > HEARTBEAT_INTERVAL + CLOCK_NOISE {
            self.woke = Some(now);
        }
        self.set_gateway_time(if self.has_just_woken() {
            gateway_time.max(self.gateway_now())
        } else {
            gateway_time
        });
    }

    /// Whether this computer resumed from sleep so recently that incoming data may be stale.
    fn has_just_woken(&self) -> bool {
        self.woke.is_some_and(|woke| self.clock.now().mono.since(woke) < SILENCE_LIMIT)
    }

    fn set_gateway_time(&mut self, gateway_time: UnixMillis) {
        let now = self.clock.now();
        let is_same = gateway_time.abs_diff(now.wall) < CLOCK_NOISE;
        self.gateway_clock = if is_same { now } else { Now { wall: gateway_time, ..now } };
    }

    /// Estimates the gateway's current time, which alert timestamps use. Changes to the local wall clock do not affect
    /// it.
    fn gateway_now(&self) -> UnixMillis {
        self.gateway_clock.wall + self.clock.now().mono.since(self.gateway_clock.mono)
    }
}
