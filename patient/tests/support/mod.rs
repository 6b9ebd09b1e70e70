//! Test harness: a local gateway behind real TLS, with breakable connections and an adjustable clock, and helpers that
//! await agent events.
#![allow(dead_code, reason = "each test file uses only some of these helpers")]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "unwrap, expect and indexing are acceptable in tests"
)]

mod staff;
mod tls_identity;

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering},
    },
    time::Duration,
};

use crypto::Secret;
use gateway::{
    api::By,
    net::{
        connection::{self, Context},
        limits::Limits,
        tls,
    },
    proof::{Fingerprint, Verdict, verify},
    store::{Store, identity::StoredIdentity},
    ward::{
        alarms::{Condition, EscalationTimes},
        alerts::AlertRequest,
        pairing::{Invitation, OFFER_LIFETIME},
        view::{AlertKind, DrillView},
    },
};
use host::{
    Clock,
    clock::{SystemTimeSource, TimeSource},
    entropy::system_rng,
};
use patient::{
    agent::{Agent, AgentCommand, AgentConfig, AgentError, AgentEvent, AgentHandle},
    link::LinkSettings,
    store::StoreLocation,
};
use protocol::{
    alert::Stage,
    credential::{ClientKind, GatewayIdentity, PinnedClient},
    endpoint::gateway::{Event, GatewayEndpoint, Next, Work},
    id::{AlertId, ClientId},
    incarnation::SignedIncarnation,
    message::{DisconnectReason, FromGateway},
    pairing::code::PairingCode,
    patient_info::{Names, OwnVitals},
    replay::ReplayCache,
    time::UnixMillis,
};
use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::watch,
    task::JoinHandle,
};
use tokio_rustls::TlsAcceptor;

pub(crate) use self::tls_identity::TlsIdentity;

/// Timeout for every wait in these tests.
pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

/// The system clock with an adjustable wall-clock offset.
#[derive(Debug, Default)]
struct Skewed {
    ahead_ms: AtomicI64,
}

impl TimeSource for Skewed {
    fn age(&self) -> Duration {
        SystemTimeSource.age()
    }

    fn wall(&self) -> UnixMillis {
        UnixMillis(SystemTimeSource.wall().0.saturating_add_signed(self.ahead_ms.load(Ordering::SeqCst)))
    }
}

/// A test gateway listening on a loopback port.
#[derive(Clone)]
pub(crate) struct Ward {
    pub(crate) address: SocketAddr,
    pub(crate) tls: Arc<TlsIdentity>,
    context: Arc<Context>,
    store: Store,
    _disk: Arc<TempDir>,
    clock: Clock,
    time: &'static Skewed,
    deaf: Arc<AtomicBool>,
    cut: Arc<watch::Sender<()>>,
    /// Bytes of application data that clients sent.
    pub(crate) heard: Arc<AtomicUsize>,
    /// The number of TLS handshakes attempted.
    pub(crate) tried: Arc<AtomicUsize>,
}

impl Ward {
    pub(crate) async fn start() -> Self {
        Self::start_as("D001").await
    }

    pub(crate) async fn start_as(doctor: &str) -> Self {
        let tls = TlsIdentity::new();
        let acceptor = tls.acceptor();
        Self::open(doctor, tls, acceptor).await
    }

    pub(crate) async fn start_with(tls: TlsIdentity, acceptor: TlsAcceptor) -> Self {
        Self::open("D001", tls, acceptor).await
    }

    async fn open(doctor: &str, tls: TlsIdentity, acceptor: TlsAcceptor) -> Self {
        let doctor = doctor.parse().unwrap();
        let disk = tempfile::tempdir().unwrap();
        let store = Store::open(&disk.path().join("ward.db"), &Secret::new([1; 32]), &doctor).unwrap();
        let made = tls::new_identity(&doctor).unwrap();
        let keys = GatewayIdentity { tls_spki: tls.spki, ..made.keys };
        let (tls_certificate, tls_key) = (tls.certificate.to_vec(), tls.key.secret_der().to_vec().into());
        let identity = StoredIdentity { keys, tls_certificate, tls_key };
        let keys = store.write(move |ledger| {
            ledger.save_identity(&identity)?;
            Ok(identity.keys)
        });
        let time: &Skewed = Box::leak(Box::default());
        let clock = Clock::start_by(time);
        let ward = gateway::ward::Ward::new(Arc::new(keys.await.unwrap()), store.clone(), clock);
        let clock_tolerance = Duration::from_secs(30);
        let context = Arc::new(Context {
            ward: Arc::clone(&ward),
            limits: Limits::new(1_000),
            replays: Mutex::new(ReplayCache::new(clock_tolerance)),
            clock_tolerance,
            require_post_quantum: false,
        });
        tokio::spawn(async move { ward.run().await });
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let ward = Self {
            address: listener.local_addr().unwrap(),
            tls: Arc::new(tls),
            context,
            store,
            _disk: Arc::new(disk),
            clock,
            time,
            deaf: Arc::default(),
            cut: Arc::new(watch::channel(()).0),
            heard: Arc::default(),
            tried: Arc::default(),
        };
        tokio::spawn(ward.clone().serve(listener, acceptor));
        ward
    }

    async fn serve(self, listener: TcpListener, acceptor: TlsAcceptor) {
        loop {
            let (stream, source) = listener.accept().await.unwrap();
            tokio::spawn(self.clone().connection(stream, source, acceptor.clone()));
        }
    }

    async fn connection(self, stream: TcpStream, source: SocketAddr, acceptor: TlsAcceptor) {
        let mut cut = self.cut.subscribe();
        // Disable Nagle's algorithm as the real gateway does, or each file chunk would wait for a delayed ACK.
        stream.set_nodelay(true).ok();
        let accepted = acceptor.accept(stream).await;
        self.tried.fetch_add(1, Ordering::SeqCst);
        let Ok(mut stream) = accepted else { return };
        let (channel, post_quantum) = tls::channel(&stream).unwrap();
        let (mut wire, end) = tokio::io::duplex(64 * 1024);
        let context = Arc::clone(&self.context);
        let place = context.limits.place(ClientKind::Patient).await.unwrap();
        tokio::spawn(connection::serve(
            end,
            source,
            place,
            ClientKind::Patient,
            channel,
            post_quantum,
            context,
        ));
        let (mut up, mut down) = ([0; 4096], [0; 4096]);
        loop {
            tokio::select! {
                read = stream.read(&mut up) => match read {
                    Ok(count @ 1..) => {
                        self.heard.fetch_add(count, Ordering::SeqCst);
                        if !self.deaf.load(Ordering::SeqCst) {
                            // If the gateway has closed, the other branch still has to deliver its last message.
                            wire.write_all(&up[..count]).await.ok();
                        }
                    }
                    _ => break,
                },
                read = wire.read(&mut down) => match read {
                    Ok(count @ 1..) => if stream.write_all(&down[..count]).await.is_err() { break },
                    _ => {
                        let _closed = stream.shutdown().await;
                        break;
                    }
                },
                _ = cut.changed() => break,
            }
        }
    }

    /// Puts the gateway's clock this many milliseconds ahead.
    pub(crate) fn skew(&self, milliseconds: i64) {
        self.time.ahead_ms.store(milliseconds, Ordering::SeqCst);
    }

    /// Waits until a condition holds. It polls, because not every change emits an event.
    pub(crate) async fn until(&self, what: &str, mut is: impl AsyncFnMut(&gateway::ward::Ward) -> bool) {
        let reached = async {
            let mut tick = tokio::time::interval(Duration::from_millis(10));
            while !is(&self.context.ward).await {
                tick.tick().await;
            }
        };
        tokio::time::timeout(WAIT_TIMEOUT, reached)
            .await
            .unwrap_or_else(|_| panic!("timed out waiting for {what}"));
    }

    /// Waits until `count` TLS handshakes have been attempted.
    pub(crate) async fn until_tried(&self, count: usize) {
        self.until("a TLS handshake", async |_| self.tried.load(Ordering::SeqCst) >= count).await;
    }

    /// Waits until P001's receipt for an alert has reached at least `stage`.
    pub(crate) async fn until_receipt(&self, alert: AlertId, stage: Stage) {
        self.until("a receipt", async |_| self.stage(alert).await >= Some(stage)).await;
    }

    /// Waits until no patient is connected.
    pub(crate) async fn until_empty(&self) {
        let is_empty = async |ward: &gateway::ward::Ward| {
            ward.overview().patients().await.unwrap().iter().all(|patient| !patient.connected)
        };
        self.until("all patients to disconnect", is_empty).await;
    }

    /// Starts or stops discarding all data that clients send.
    pub(crate) fn drop_client_data(&self, deaf: bool) {
        self.deaf.store(deaf, Ordering::SeqCst);
    }

    /// Cuts all connections.
    pub(crate) fn cut(&self) {
        self.cut.send_replace(());
    }

    pub(crate) async fn code_for(&self, patient: &str) -> PairingCode {
        self.invite(patient, false).await
    }

    /// Creates a pairing code. With `replaces`, the new computer may replace the patient's current one.
    pub(crate) async fn invite(&self, patient: &str, replaces: bool) -> PairingCode {
        let invitation = Invitation {
            kind: ClientKind::Patient,
            patient: patient.parse().unwrap(),
            replaces,
            code: None,
            network: None,
            lifetime: OFFER_LIFETIME,
            by: By::program("a test"),
        };
        self.context.ward.pairing().invite(invitation).await.unwrap().code.parse().unwrap()
    }

    pub(crate) async fn raise(&self, text: &str, cancels: Option<AlertId>) -> AlertId {
        let (text, by, expires_in) = (text.into(), By::program("a test"), Duration::from_secs(24 * 3_600));
        let request = AlertRequest { text, kind: AlertKind::Emergency, to: None, expires_in, cancels, by };
        self.context.ward.broadcasts().raise_alert(request).await.unwrap()
    }

    pub(crate) async fn drill(&self) -> DrillView {
        self.context.ward.broadcasts().drill(WAIT_TIMEOUT, &By::program("a test")).await.unwrap()
    }

    /// Exports and verifies the delivery proof of an alert or test broadcast.
    pub(crate) async fn proof(&self, alert: &str) -> Verdict {
        let file = self.context.ward.broadcasts().proof(alert).await.unwrap();
        let key = Fingerprint::of(&self.context.ward.identity().alerts.verifying_key());
        verify(&file, Some(key)).unwrap()
    }

    /// Returns P001's stored receipt stage for an alert. On a slow disk, the alert itself may not be stored yet.
    pub(crate) async fn stage(&self, alert: AlertId) -> Option<Stage> {
        let progress = self.store.read(move |view| view.progress(alert)).await.unwrap()?;
        let recipient = &progress.recipients[0];
        let acknowledged = recipient.acknowledged.map(|_| Stage::Acknowledged);
        acknowledged.or_else(|| recipient.decrypted.map(|_| Stage::Decrypted))
    }

    /// Sets all escalation times to zero, so that alarms count as unanswered immediately.
    pub(crate) async fn escalate_immediately(&self) {
        let times = EscalationTimes { next_ms: 0, all_ms: 0, nobody_ms: 0, ..EscalationTimes::default() };
        self.context.ward.monitoring().set_alarm_times(times, &By::program("a test")).await.unwrap();
    }

    /// Accepts the active call for help as a staff member.
    pub(crate) async fn accept_call(&self) {
        let ward = &self.context.ward;
        let call =
            ward.monitoring().alarms().into_iter().find(|alarm| alarm.condition == Condition::Help).unwrap();
        ward.monitoring().take_alarm(call.alarm, &By::program("a test"), None).await.unwrap();
    }

    pub(crate) async fn revoke(&self, patient: &str) {
        self.context
            .ward
            .pairing()
            .revoke(ClientKind::Patient, patient, &By::program("a test"))
            .await
            .unwrap();
    }

    /// Signs an incarnation record, as a successor of this gateway started at `began` would.
    pub(crate) fn incarnation(&self, began: UnixMillis) -> SignedIncarnation {
        SignedIncarnation::sign(began, &self.context.ward.identity().alerts)
    }

    /// Returns the keys that the gateway has pinned for a patient's computer.
    pub(crate) async fn pinned(&self, patient: &str) -> PinnedClient {
        let id = client(patient);
        let known = self.store.read(move |view| view.client(&id)).await.unwrap();
        known.unwrap().pinned().unwrap()
    }

    /// Pairs a patient client directly on the gateway, using the given public keys.
    pub(crate) async fn enrol(&self, computer: PinnedClient) {
        let ClientId::Patient(patient) = &computer.id else {
            panic!("expected a patient client, not a wearable")
        };
        let (code, now) = (self.code_for(patient.as_str()).await, self.clock.now().wall);
        let enrolled = self.store.write(move |ledger| {
            ledger.enrol_pending(&computer, None, code.selector, now)?;
            ledger.confirm_enrolment(&computer.id, computer.login.key_id(), now)
        });
        enrolled.await.unwrap();
    }
}

pub(crate) fn client(patient: &str) -> ClientId {
    ClientId::Patient(patient.parse().unwrap())
}

/// Sample display names for the clinic and patient P001.
pub(crate) fn names() -> Names {
    Names { clinic: "Clinic West".into(), phone: "030 1234".into(), patient: "Name C".into() }
}

/// Sample device readings for patient P001.
pub(crate) fn vitals() -> OwnVitals {
    let quantities = vec![protocol::vitals::KnownQuantity::HEART_RATE.measured(72, 0)];
    OwnVitals { age_ms: Some(2_000), battery: Some(80), simulated: true, quantities }
}

/// Starts a stub gateway that logs P001 in, sends names and vital signs, and disconnects at once, using each of
/// `reasons` in turn.
pub(crate) async fn disconnecting_gateway(ward: &Ward, reasons: &'static [DisconnectReason]) -> SocketAddr {
    let listener = TcpListener::bind(prerequisites::own_address()).await.unwrap();
    let address = listener.local_addr().unwrap();
    let (ward, acceptor) = (ward.clone(), ward.tls.acceptor());
    tokio::spawn(async move {
        for reason in reasons {
            let (stream, _) = listener.accept().await.unwrap();
            let mut stream = acceptor.accept(stream).await.unwrap();
            let (channel, _) = tls::channel(&stream).unwrap();
            let mut endpoint = GatewayEndpoint::new(ClientKind::Patient, channel, ward.clock.now());
            let mut buffer = [0; 4096];
            while !endpoint.is_closed() {
                let count = stream.read(&mut buffer).await.unwrap();
                endpoint.handle_bytes(&buffer[..count], ward.clock.now());
                while let Some(event) = endpoint.poll_event() {
                    answer(&ward, &mut endpoint, event).await;
                }
                if endpoint.is_established() {
                    for message in [FromGateway::Names(&names()), FromGateway::OwnVitals(&vitals())] {
                        endpoint.say(&message, ward.clock.now()).unwrap();
                    }
                    endpoint.disconnect(*reason, ward.clock.now());
                }
                while let Some(bytes) = endpoint.poll_transmit() {
                    stream.write_all(&bytes).await.unwrap();
                }
            }
            stream.shutdown().await.unwrap();
        }
    });
    address
}

async fn answer(ward: &Ward, endpoint: &mut GatewayEndpoint, event: Event) {
    let now = ward.clock.now();
    let done = match event {
        Event::Work(Work::Login(login)) => {
            let answered = login.answer(ward.context.ward.identity(), now, &mut system_rng());
            answered.map(|(state, frame)| (Next::Proof(state), frame))
        }
        Event::Work(Work::Proof(proof)) => {
            let verified = proof.verify(Some(&ward.pinned("P001").await), now);
            verified.map(|(established, frame)| (Next::Session(established.session), frame))
        }
        Event::Work(Work::Resume(resumption)) => {
            resumption.verify(None).map(|_| unreachable!("resumption cannot succeed without a stored token"))
        }
        other => panic!("{other:?}"),
    };
    match done {
        Ok((next, frame)) => endpoint.proceed(next, frame, now),
        Err(fault) => endpoint.refuse(fault, now),
    }
}

/// Returns a temporary path for a patient's data directory, which does not exist yet.
pub(crate) fn folder() -> (TempDir, PathBuf) {
    let parent = tempfile::tempdir().unwrap();
    let path = parent.path().join("patient-P001");
    (parent, path)
}

pub(crate) fn config(code: Option<PairingCode>) -> AgentConfig {
    AgentConfig {
        id: None,
        doctor: Some("D001".parse().unwrap()),
        code,
        asks_for_code: false,
        acknowledges: false,
    }
}

/// A running agent and the events that it has emitted so far.
pub(crate) struct Patient {
    pub(crate) handle: AgentHandle,
    pub(crate) task: JoinHandle<Result<(), AgentError>>,
    pub(crate) seen_events: Vec<AgentEvent>,
}

impl Patient {
    pub(crate) fn start(config: AgentConfig, folder: &Path, address: SocketAddr) -> Self {
        let link =
            LinkSettings { patience: Duration::from_millis(20), ..LinkSettings::to(address.to_string()) };
        let (handle, task) = Agent::start(config, StoreLocation::Folder(folder.to_owned()), link);
        Self { handle, task, seen_events: Vec::new() }
    }

    /// Starts an agent, pairs it as P001 with the test gateway, and waits until it has the group key.
    pub(crate) async fn paired(ward: &Ward, folder: &Path) -> Self {
        let mut patient = Self::start(config(Some(ward.code_for("P001").await)), folder, ward.address);
        patient.until_in_group().await;
        patient
    }

    pub(crate) async fn until_in_group(&mut self) {
        self.next("a group key", |event| matches!(event, AgentEvent::Group(_)).then_some(())).await;
    }

    /// Waits for the next event that `pick` matches, recording every event received.
    pub(crate) async fn next<T>(&mut self, what: &str, mut pick: impl FnMut(&AgentEvent) -> Option<T>) -> T {
        let waiting = async {
            loop {
                let event = self.handle.events.recv().await?;
                let picked = pick(&event);
                self.seen_events.push(event);
                if picked.is_some() {
                    return picked;
                }
            }
        };
        let found = tokio::time::timeout(WAIT_TIMEOUT, waiting).await.ok().flatten();
        found.unwrap_or_else(|| panic!("timed out waiting for {what}; received {:#?}", self.seen_events))
    }

    pub(crate) async fn next_alert(&mut self) -> patient::agent::AlertNotice {
        let pick = |event: &AgentEvent| match event {
            AgentEvent::Alert(alert) => Some(alert.clone()),
            _ => None,
        };
        self.next("an alert", pick).await
    }

    pub(crate) async fn next_session(&mut self) -> (bool, bool) {
        let pick = |event: &AgentEvent| match event {
            AgentEvent::Session { resumed, protected, .. } => Some((*resumed, *protected)),
            _ => None,
        };
        self.next("a session", pick).await
    }

    pub(crate) async fn next_refusal(&mut self) -> String {
        let pick = |event: &AgentEvent| match event {
            AgentEvent::Refused { reason } | AgentEvent::Storage { fault: Some(reason) } => {
                Some(reason.clone())
            }
            _ => None,
        };
        self.next("a refusal", pick).await
    }

    pub(crate) async fn next_disconnect(&mut self) -> (String, bool) {
        let pick = |event: &AgentEvent| match event {
            AgentEvent::Disconnected { reason, stays_out } => Some((reason.clone(), *stays_out)),
            _ => None,
        };
        self.next("a disconnect", pick).await
    }

    pub(crate) async fn send_command(&self, command: AgentCommand) {
        self.handle.commands.send(command).await.unwrap();
    }

    /// Stops the agent cleanly and returns its events.
    pub(crate) async fn stop(self) -> Vec<AgentEvent> {
        self.send_command(AgentCommand::Stop).await;
        let (events, ended) = self.end().await;
        ended.unwrap();
        events
    }

    /// Waits for the agent to exit and returns its events and result.
    pub(crate) async fn end(mut self) -> (Vec<AgentEvent>, Result<(), AgentError>) {
        let draining = async {
            while let Some(event) = self.handle.events.recv().await {
                self.seen_events.push(event);
            }
            self.task.await.unwrap()
        };
        let ended = tokio::time::timeout(WAIT_TIMEOUT, draining).await;
        let ended =
            ended.unwrap_or_else(|_| panic!("the agent never ended; received {:#?}", self.seen_events));
        (self.seen_events, ended)
    }
}
