//! The agent: the background task that pairs with a gateway once and then stays connected to it. It stores each alert
//! before showing it or sending a receipt, reconnects automatically, and accepts only the pinned gateway. It has no
//! user interface: events leave on one channel and commands arrive on another.
//!
//! Both channels are bounded. The agent waits while the event channel is full, so that it sends no receipt for an alert
//! that the interface has not received. If the event receiver is dropped, the agent keeps running. If all command
//! senders are dropped, it closes the session and exits.

mod alerts;
mod ending;
mod event;
mod help;
mod inbox;
mod keys;
pub(crate) mod login;
mod member;
mod pairing;
mod place;
mod probe;
mod provisioned;
mod talk;
mod trial;

use std::{pin::pin, time::Duration};

use host::{Backoff, Clock, drive::ClientLink, entropy::system_rng};
use protocol::{
    endpoint::{HEARTBEAT_INTERVAL, SILENCE_LIMIT, client::Event},
    error::{Fault, Refusal},
    id::{DoctorId, PatientId},
    message::{Farewell, Instruction},
    pairing::code::PairingCode,
    time::{Monotonic, Now, UnixMillis},
};
use provision::device::{Action, Flags, Provisioner};
use tokio::{net::TcpStream, sync::mpsc, task::JoinHandle};
use tokio_rustls::client::TlsStream;

pub use self::event::{AgentCommand, AgentError, AgentEvent, AlertNotice, Call, Ending};
use self::{
    ending::{connection_lost, farewell},
    help::OwnCall,
    login::Login,
    member::{Member, off_thread},
    place::Places,
    provisioned::Renewal,
    talk::Talk,
    trial::{Passed, Trial},
};
use crate::{
    control::Control,
    conversation::scribe::Order,
    link::{self, Connection, LinkError, LinkSettings},
    provisioning,
    store::{Place, Store},
    wording,
};

/// How often a second instance of the client checks whether the first has exited.
const TAKE_OVER: Duration = Duration::from_secs(2);
/// Capacity of the agent's event channel.
const EVENT_QUEUE: usize = 256;
/// Capacity of the agent's command channel.
const COMMAND_QUEUE: usize = 16;
/// Clock differences below this are ignored, because login latency alone can cause them.
const CLOCK_NOISE: Duration = Duration::from_secs(2);
/// Timeout for disk operations, so that a stalled disk cannot drop the session or delay an emergency alert.
const DISK_LIMIT: Duration = Duration::from_secs(1);
/// How long an abandoned login may still complete on an older gateway with a stalled disk, displacing this client's
/// newer session.
const OWN_LOGIN: Duration = Duration::from_secs(60);
/// Heartbeats without a vital signs report after which the patient is assumed to wear no device. The gateway normally
/// reports every few seconds.
const UNREPORTED: u32 = 12;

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
    place: Place,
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
    places: Places,
    /// The patient's active call for help, if any.
    call: Option<OwnCall>,
    talk: Talk,
    provisioner: Provisioner,
    trial: Trial,
    /// Whether the provisioning code requested by `--provision` has yet to be shown.
    shows_code: bool,
    control: Option<Control>,
}

pub(crate) type Link = ClientLink<TlsStream<TcpStream>>;

/// Why the agent's main loop ended: new credentials, a stop request or an error.
enum Halt {
    Provisioned(Passed),
    Asked,
    Error(AgentError),
}

impl<E: Into<AgentError>> From<E> for Halt {
    fn from(error: E) -> Self {
        Self::Error(error.into())
    }
}

/// What to do after a session or connection attempt ends: retry soon, retry later or stay offline.
enum After {
    Again(String),
    Slowly(String),
    Out,
}

/// The outcome of an operation that a user command can interrupt.
enum Meanwhile<T> {
    Done(T),
    Return,
    Left,
}

impl Agent {
    /// Starts an agent on the current runtime.
    #[must_use]
    pub fn start(
        config: AgentConfig,
        place: Place,
        link: LinkSettings,
    ) -> (AgentHandle, JoinHandle<Result<(), AgentError>>) {
        let (handle, task, _) = Self::start_with(config, place, link, None);
        (handle, task)
    }

    /// Starts an agent and also returns its provisioner. With `flags`, the agent serves the `patient ctl` socket.
    pub(crate) fn start_with(
        config: AgentConfig,
        place: Place,
        link: LinkSettings,
        flags: Option<Flags>,
    ) -> (AgentHandle, JoinHandle<Result<(), AgentError>>, Provisioner) {
        let (tell, events) = mpsc::channel(EVENT_QUEUE);
        let (commands, hear) = mpsc::channel(COMMAND_QUEUE);
        let clock = Clock::start();
        let (provisioner, pushes) = provisioning::open(&config, flags.unwrap_or_default(), clock);
        let agent = Self {
            provisioner: provisioner.clone(),
            trial: Trial::new(provisioner.clone(), pushes, place.clone(), clock),
            shows_code: flags.is_some_and(|flags| flags.provision),
            control: flags.map(|_| Control::new(provisioner.clone())),
            config,
            place,
            link,
            clock,
            backoff: Backoff::default(),
            events: tell,
            commands: hear,
            gateway_clock: clock.now(),
            woke: None,
            given_up: None,
            places: Places::default(),
            call: None,
            talk: Talk::default(),
        };
        (AgentHandle { events, commands }, tokio::spawn(Box::pin(agent.run())), provisioner)
    }

    async fn run(mut self) -> Result<(), AgentError> {
        let (mut has_told, mut provisioned) = (false, None);
        loop {
            let lived = Box::pin(self.live(provisioned.take())).await;
            for event in tokio::time::timeout(DISK_LIMIT, self.talk.close()).await.unwrap_or_default() {
                self.tell(event).await;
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
            let waits = self.config.asks_for_code && error.ending() == Ending::RunsAlready;
            if !has_told || !waits {
                self.tell(AgentEvent::Ends(error.ending())).await;
                self.tell(AgentEvent::Stopped { message: error.to_string() }).await;
                has_told = true;
            }
            if !waits || self.unless_stopped(tokio::time::sleep(TAKE_OVER)).await.is_err() {
                return Err(error);
            }
        }
    }

    async fn live(&mut self, provisioned: Option<Passed>) -> Result<(), Halt> {
        let (mut member, mut begun) = if let Some(passed) = provisioned {
            (self.go_over(passed.0).await?, Some(passed.1))
        } else {
            let (member, paired_on) = Box::pin(self.identify()).await?;
            self.stand(&member.binding);
            self.open_up(Some(&member.store)).await?;
            let begun =
                paired_on.map(|connection| Login::begin(&member.binding, connection, None, self.clock));
            (member, begun.transpose()?)
        };
        let (patient, doctor) = (member.binding.patient.clone(), member.binding.gateway.doctor.clone());
        let kept = member.inbox.iter().map(|kept| member.notice(kept, kept.seen, None)).collect();
        self.tell(AgentEvent::Identified { patient, doctor, kept }).await;
        self.tell(AgentEvent::Names(member.names.clone())).await;
        if member.is_worn {
            self.tell(AgentEvent::Worn(true)).await;
        }
        self.resume_call(&member).await;
        self.open_talk(&member);
        if let Err(error) = member.store.writable() {
            let reason = format!(
                "This computer cannot save data ({error}). Messages and emergency alerts are shown, but the \
                 clinic gets no receipt for them."
            );
            self.tell_storage(&mut member, Some(reason)).await;
        }
        loop {
            self.keep_again(&mut member).await;
            let after = match begun.take() {
                Some(login) => Box::pin(self.attend(&mut member, login)).await?,
                None => Box::pin(self.connect(&mut member)).await?,
            };
            member.inbox.lost();
            self.lose_call();
            self.talk.lost();
            let (reason, retry) = match after {
                After::Again(reason) => {
                    self.trial.again();
                    (reason, self.backoff.wait(&mut system_rng()))
                }
                After::Slowly(reason) => (reason, self.slowly()),
                After::Out => {
                    self.stay_out(&mut member).await?;
                    continue;
                }
            };
            self.tell(AgentEvent::Waiting { reason, retry }).await;
            if let Meanwhile::Left = self.meanwhile(&mut member, tokio::time::sleep(retry), true).await? {
                self.leave_unheard(&member).await?;
                self.stay_out(&mut member).await?;
            }
        }
    }

    /// Makes one attempt to connect and log in, then runs the session until it ends.
    async fn connect(&mut self, member: &mut Member) -> Result<After, Halt> {
        if std::mem::take(&mut self.places.met_old_copy) {
            match self.elsewhere(member).await? {
                Meanwhile::Done(Some(connection)) => {
                    return Box::pin(self.converse(member, connection)).await;
                }
                Meanwhile::Left => return self.out(member).await,
                Meanwhile::Done(None) | Meanwhile::Return => {}
            }
        }
        self.tell(AgentEvent::Connecting { gateway: self.link.gateway.clone() }).await;
        let (settings, binding) = (self.link.clone(), member.binding.clone());
        let dialling = link::dial_as(&settings, &binding);
        match self.meanwhile(member, Box::pin(dialling), false).await? {
            Meanwhile::Done(Ok(connection)) => Box::pin(self.converse(member, connection)).await,
            Meanwhile::Done(Err(error)) => match self.elsewhere(member).await? {
                Meanwhile::Done(Some(connection)) => Box::pin(self.converse(member, connection)).await,
                Meanwhile::Done(None) if matches!(error, LinkError::Stranger { .. }) => {
                    self.not_the_gateway(member).await
                }
                Meanwhile::Done(None) => Ok(After::Again(wording::sentence(&error.to_string()))),
                Meanwhile::Return => Ok(After::Again("Trying again.".to_owned())),
                Meanwhile::Left => self.out(member).await,
            },
            Meanwhile::Return => Ok(After::Again("Trying again.".to_owned())),
            Meanwhile::Left => self.out(member).await,
        }
    }

    async fn out(&self, member: &Member) -> Result<After, Halt> {
        self.leave_unheard(member).await?;
        Ok(After::Out)
    }

    /// Logs in over an open connection to the pinned gateway and runs the session until it ends.
    async fn converse(&mut self, member: &mut Member, connection: Connection) -> Result<After, Halt> {
        let now = self.clock.now();
        let ticket = member.with_store(move |store| Ok(store.take_ticket(now.wall))).await.ok().flatten();
        let login = Login::begin(&member.binding, connection, ticket, self.clock)?;
        Box::pin(self.attend(member, login)).await
    }

    /// Completes a login, then handles gateway events and user commands until the session ends.
    async fn attend(&mut self, member: &mut Member, login: Login) -> Result<After, Halt> {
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
                () = due => match self.go_on_calling(member, Some(&mut link)).await {
                    Ok(()) => continue,
                    Err(fault) => return Ok(self.lost(&fault).await),
                },
                Some(output) = self.talk.next() => match self.pass_on(output, Some(&mut link)).await {
                    Ok(()) => continue,
                    Err(fault) => return Ok(self.lost(&fault).await),
                },
                command = self.commands.recv() => match command {
                    Some(AgentCommand::Talk(wish)) => {
                        self.wish(wish).await;
                        continue;
                    }
                    Some(AgentCommand::Acknowledge(id)) => {
                        self.acknowledge(member, id).await;
                        match self.say_owed(member, &mut link).await {
                            Ok(()) => continue,
                            Err(fault) => return Ok(self.lost(&fault).await),
                        }
                    }
                    Some(AgentCommand::Help(wanted)) => {
                        self.want_help(member, wanted, link.is_established()).await;
                        continue;
                    }
                    Some(AgentCommand::Leave) => return self.leave(member, link).await.map(|()| After::Out),
                    Some(AgentCommand::Code(_) | AgentCommand::Return) => continue,
                    Some(AgentCommand::Stop) | None => {
                        farewell(link, Farewell::Shutdown).await;
                        return Err(Halt::Asked);
                    }
                },
            };
            let event = match event {
                Ok(event) => event,
                Err(error) if link.is_established() => {
                    let reason = connection_lost(&error);
                    self.tell(AgentEvent::Disconnected { reason: reason.clone(), stays_out: false }).await;
                    return Ok(After::Again(reason));
                }
                Err(error) => return self.broken(member, &error).await,
            };
            member.inbox.heard(self.clock.now().mono);
            self.begin_talk(member, &link, matches!(event, Event::GatewayTime(_))).await;
            match event {
                Event::Established { session, resumed, gateway_time, .. } => {
                    was_in = true;
                    self.hear_time(gateway_time);
                    self.backoff.reset();
                    member.inbox.forget(self.gateway_now());
                    let address = self.places.said(&self.link).to_owned();
                    if let Err(error) = member.with_store(move |store| store.keep_address(&address)).await {
                        tracing::warn!(%error, "cannot store the gateway address");
                    }
                    self.stand(&member.binding);
                    self.tell(AgentEvent::Session { session, resumed, protected }).await;
                    self.call_again();
                    if let Err(fault) = self.say_owed(member, &mut link).await {
                        return Ok(self.lost(&fault).await);
                    }
                }
                Event::Ticket { ticket, expires } => {
                    let is_sealed = member.binding.certified.is_some();
                    let keep = if is_sealed { Store::keep_sealed_ticket } else { Store::keep_ticket };
                    let kept = member.with_store(move |store| keep(store, &ticket, expires)).await;
                    // Not fatal: without a session ticket, the next login uses a full handshake.
                    if let Err(error) = kept {
                        tracing::warn!(%error, "cannot store the session ticket");
                    }
                }
                Event::GroupKey(epoch) => self.tell(AgentEvent::Group(epoch)).await,
                Event::Alert { alert, epoch } => {
                    if let Err(fault) = self.take(member, &mut link, alert, epoch).await {
                        return Ok(self.lost(&fault).await);
                    }
                }
                Event::AlertRefused(fault) => {
                    let reason = format!("A message could not be opened or verified ({fault}).");
                    self.tell(AgentEvent::AlertRefused { reason }).await;
                }
                Event::Probe(probe) => {
                    if let Err(fault) = self.answer(member, &mut link, &probe).await {
                        return Ok(self.lost(&fault).await);
                    }
                }
                Event::Notice(why) => {
                    let reason = wording::notice(&why);
                    self.tell_refusal(&reason, Some(why)).await;
                }
                Event::Names(names) => {
                    self.tell(AgentEvent::Names(names.clone())).await;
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
                    self.tell(AgentEvent::OwnVitals(vitals)).await;
                }
                Event::HelpState(state) => self.hear_of_call(member, state).await,
                Event::Life(life) => {
                    member.binding.life = life;
                    let binding = member.binding.clone();
                    if let Err(error) = member.with_store(move |store| store.update_binding(&binding)).await {
                        tracing::warn!(%error, "cannot store the gateway's incarnation record");
                    }
                }
                Event::Keys(gateway) => {
                    if member.adopt(*gateway).await {
                        farewell(link, Farewell::Spent).await;
                        let reason = "the clinic has new keys";
                        self.tell(AgentEvent::Disconnected { reason: reason.into(), stays_out: false }).await;
                        return Ok(After::Again(wording::sentence(reason)));
                    }
                }
                Event::GatewayTime(time) => {
                    self.hear_heartbeat(time);
                    unreported += 1;
                    if unreported == UNREPORTED {
                        self.set_worn(member, false).await;
                    }
                    if self.trial.is_outlived() {
                        // If deleting the pending credentials fails, they are simply tested again at the next start.
                        member.with_store(Store::drop_pending).await.ok();
                    }
                    self.install(member, &mut link, &mut renewal).await;
                    self.keep_again(member).await;
                    if let Err(fault) = self.say_owed(member, &mut link).await {
                        return Ok(self.lost(&fault).await);
                    }
                }
                Event::Instruction(Instruction::Provision(order)) => {
                    self.obey(member, &mut link, &mut renewal, &order).await?;
                }
                Event::Consult(body) => self.talk.hear(Order::Heard(body)),
                Event::Audit(body) => self.talk.hear_audit(body, member),
                // These events apply only to wearables: the patient client sends no vital signs and accepts no other
                // instructions.
                Event::VitalsAcked(_) | Event::Instruction(_) => {}
                Event::Disconnected(said) => return self.disconnected(member, said).await,
                Event::Closed(fault) => {
                    if !was_in && matches!(fault, Fault::PeerSlow | Fault::PeerSilent(_)) {
                        self.given_up = Some(self.clock.now().mono);
                    }
                    if let Fault::DeniedOldCopy { .. } = fault {
                        // Close cleanly to flush the queued message that informs the gateway that it has been
                        // superseded.
                        farewell(link, Farewell::Shutdown).await;
                    }
                    return self.closed(member, fault).await;
                }
            }
        }
    }

    /// Remembers whether a device is worn, so that a run that starts during an outage warns the patient too.
    async fn set_worn(&self, member: &mut Member, is_worn: bool) {
        if std::mem::replace(&mut member.is_worn, is_worn) != is_worn {
            self.tell(AgentEvent::Worn(is_worn)).await;
            if let Err(error) = member.with_store(move |store| store.keep_worn(is_worn)).await {
                tracing::warn!(%error, "could not store whether a device is worn");
            }
        }
    }

    /// Stays offline until the patient asks to reconnect or calls for help.
    async fn stay_out(&mut self, member: &mut Member) -> Result<(), Halt> {
        while !self.is_calling() {
            if let Meanwhile::Return = self.meanwhile(member, std::future::pending::<()>(), true).await? {
                break;
            }
        }
        self.backoff.reset();
        Ok(())
    }

    /// Runs `work` while handling user commands outside a session. If `is_waiting`, `work` is only a delay, and a call
    /// for help cuts it short.
    async fn meanwhile<T>(
        &mut self,
        member: &mut Member,
        work: impl Future<Output = T>,
        is_waiting: bool,
    ) -> Result<Meanwhile<T>, Halt> {
        let mut work = pin!(work);
        loop {
            let due = self.call_due();
            let command = tokio::select! {
                done = &mut work => return Ok(Meanwhile::Done(done)),
                passed = self.trial.passed() => return Err(Halt::Provisioned(passed)),
                () = due => {
                    self.go_on_calling(member, None).await.ok();
                    continue;
                }
                Some(output) = self.talk.next() => {
                    self.pass_on(output, None).await.ok();
                    continue;
                }
                command = self.commands.recv() => command,
            };
            match command {
                Some(AgentCommand::Acknowledge(id)) => self.acknowledge(member, id).await,
                Some(AgentCommand::Help(wanted)) => {
                    self.want_help(member, wanted, false).await;
                    if wanted && is_waiting {
                        return Ok(Meanwhile::Return);
                    }
                }
                Some(AgentCommand::Return) => return Ok(Meanwhile::Return),
                Some(AgentCommand::Leave) => return Ok(Meanwhile::Left),
                Some(AgentCommand::Talk(wish)) => self.wish(wish).await,
                Some(AgentCommand::Code(_)) => {}
                Some(AgentCommand::Stop) | None => return Err(Halt::Asked),
            }
        }
    }

    async fn tell(&self, event: AgentEvent) {
        // Ignore a closed channel: the agent keeps running without an event receiver.
        let _unread = self.events.send(event).await.is_err();
    }

    async fn tell_refusal(&self, reason: &str, refusal: Option<Refusal>) {
        if let Some(refusal) = refusal {
            self.tell(AgentEvent::GatewayRefused(refusal)).await;
        }
        self.tell(AgentEvent::Refused { reason: reason.to_owned() }).await;
    }

    /// Updates the gateway time from a heartbeat. Heartbeats buffered during sleep must not move it backwards, or old
    /// alerts would look new.
    fn hear_heartbeat(&mut self, said: UnixMillis) {
        let now = self.clock.now().mono;
        if now.since(self.gateway_clock.mono) > HEARTBEAT_INTERVAL + CLOCK_NOISE {
            self.woke = Some(now);
        }
        self.hear_time(if self.has_just_woken() { said.max(self.gateway_now()) } else { said });
    }

    /// Whether this computer resumed from sleep so recently that incoming data may be stale.
    fn has_just_woken(&self) -> bool {
        self.woke.is_some_and(|woke| self.clock.now().mono.since(woke) < SILENCE_LIMIT)
    }

    fn hear_time(&mut self, said: UnixMillis) {
        let now = self.clock.now();
        let is_same = said.abs_diff(now.wall) < CLOCK_NOISE;
        self.gateway_clock = if is_same { now } else { Now { wall: said, ..now } };
    }

    /// Estimates the gateway's current time, which alert timestamps use. Changes to the local wall clock do not affect
    /// it.
    fn gateway_now(&self) -> UnixMillis {
        self.gateway_clock.wall + self.clock.now().mono.since(self.gateway_clock.mono)
    }
}
