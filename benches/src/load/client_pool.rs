//! Simulates thousands of patient clients using the real protocol endpoint and TLS, including heartbeats, probes,
//! tickets, receipts and reconnection backoff. Unlike real clients they share one core, so each broadcast is decrypted
//! once and cached. Every client still signs its own receipt.

use std::{
    collections::HashMap,
    error::Error,
    ops::Range,
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
};

use host::{Clock, entropy::system_rng};
use patient::{
    link::{Connection, LinkSettings, dial},
    trust::Trust,
};
use protocol::{
    alert::{Alert, Receipt, Stage},
    backoff::Backoff,
    credential::{ClientIdentity, ClientKind, PinnedGateway},
    endpoint::client::{ClientEndpoint, Event},
    frame::{self, Frame, FrameReader, MAX_BODY},
    handshake::{ClientOptions, resume::Ticket},
    id::ClientId,
    message::FromClient,
    opcode::Opcode,
    time::ClockFlag,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    runtime::Handle,
    sync::{Semaphore, SemaphorePermit, watch},
    task::JoinSet,
    time::{sleep, timeout},
};

use super::{milestone::Milestone, test_gateway::PortClients};

type SessionError = Box<dyn Error + Send + Sync>;

/// The last stage of alert handling that clients may perform: noting its arrival, signing a receipt or sending it.
/// Pausing them keeps their work out of the gateway's timings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Step {
    Note,
    Sign,
    Send,
}

pub(super) struct ClientPool {
    settings: LinkSettings,
    pinned: PinnedGateway,
    clients: Vec<Arc<ClientIdentity>>,
    clock: Clock,
    tickets: Mutex<HashMap<usize, Ticket>>,
    /// Cache of decrypted alerts, keyed by frame body.
    opened: Mutex<HashMap<Vec<u8>, Alert>>,
    pub(super) step: watch::Sender<Step>,
    /// When each client completed its login by receiving the group key.
    pub(super) entered: Milestone,
    pub(super) alerted: Milestone,
    pub(super) signed: Milestone,
    pub(super) full_logins: AtomicUsize,
    /// Number of sessions that ended unexpectedly.
    pub(super) lost: AtomicUsize,
}

impl ClientPool {
    pub(super) fn new(door: &PortClients, clock: Clock) -> Arc<Self> {
        Arc::new(Self {
            settings: LinkSettings::to(door.address.to_string()),
            pinned: door.pinned.clone(),
            clients: door.clients.clone(),
            clock,
            tickets: Mutex::default(),
            opened: Mutex::default(),
            step: watch::Sender::new(Step::Send),
            entered: Milestone::new("have logged in", clock),
            alerted: Milestone::new("have the alert", clock),
            signed: Milestone::new("have signed a receipt", clock),
            full_logins: AtomicUsize::new(0),
            lost: AtomicUsize::new(0),
        })
    }

    /// Connects a range of clients, `at_once` at a time, resuming sessions where they have tickets. Aborting the
    /// returned tasks drops the connections.
    pub(super) fn connect_clients(
        self: &Arc<Self>,
        who: Range<usize>,
        at_once: usize,
        on: &Handle,
    ) -> JoinSet<()> {
        let (places, mut tasks) = (Arc::new(Semaphore::new(at_once)), JoinSet::new());
        for number in who {
            let (crowd, places) = (Arc::clone(self), Arc::clone(&places));
            let stay = async move {
                let mut backoff = Backoff::default();
                loop {
                    let mut place = places.acquire().await.ok();
                    Box::pin(crowd.run_connection(number, &mut place)).await.ok();
                    if place.take().is_none() {
                        crowd.lost.fetch_add(1, Ordering::Relaxed);
                        backoff.reset();
                    }
                    let wait = backoff.wait(&mut system_rng());
                    sleep(wait).await;
                }
            };
            tasks.spawn_on(stay, on);
        }
        tasks
    }

    /// Runs one connection until it closes. The login permit in `place` is released once the client has logged in.
    async fn run_connection(
        &self,
        number: usize,
        place: &mut Option<SemaphorePermit<'_>>,
    ) -> Result<(), SessionError> {
        let Connection { mut stream, secured } =
            dial(&self.settings, Trust::Pinned(self.pinned.tls_spki)).await?;
        stream.get_ref().0.set_zero_linger()?;
        let terms = ClientOptions::of(ClientKind::Patient, secured.channel, ClockFlag::Synced);
        let (identity, pinned) = (Arc::clone(&self.clients[number]), self.pinned.clone());
        let ticket = self.tickets.lock().unwrap().remove(&number);
        let endpoint =
            ClientEndpoint::connect(identity, pinned, ticket, terms, self.clock.now(), &mut system_rng())?;
        let mut computer = PooledClient { crowd: self, number, endpoint };
        let (mut frames, mut buffer) = (FrameReader::new(MAX_BODY), [0; 2_048]);
        while let Some(due) = computer.endpoint.poll_timeout() {
            while let Some(bytes) = computer.endpoint.poll_transmit() {
                stream.write_all(&bytes).await?;
                stream.flush().await?;
            }
            match timeout(due.since(self.clock.now().mono), stream.read(&mut buffer)).await {
                Ok(Ok(count @ 1..)) => frames.push(&buffer[..count]),
                Ok(_) => break,
                Err(_) => computer.endpoint.handle_timeout(self.clock.now()),
            }
            while let Some(frame) = frames.next_frame()? {
                computer.handle_frame(frame, place).await?;
            }
        }
        Ok(())
    }

    async fn wait_for_step(&self, step: Step) {
        self.step.subscribe().wait_for(|now| *now >= step).await.map(drop).ok();
    }
}

struct PooledClient<'a> {
    crowd: &'a ClientPool,
    number: usize,
    endpoint: ClientEndpoint,
}

impl PooledClient<'_> {
    async fn handle_frame(
        &mut self,
        frame: Frame,
        place: &mut Option<SemaphorePermit<'_>>,
    ) -> Result<(), SessionError> {
        let (crowd, number) = (self.crowd, self.number);
        let is_alert = matches!(frame.opcode, Opcode::EncMsg | Opcode::DirectMsg);
        if is_alert {
            crowd.alerted.set(number);
            crowd.wait_for_step(Step::Sign).await;
        }
        let mut opened = crowd.opened.lock().unwrap().get(&frame.body).cloned();
        if opened.is_none() {
            self.endpoint.handle_bytes(
                &frame::encode(frame.opcode, &frame.body),
                crowd.clock.now(),
                &mut system_rng(),
            );
        }
        while let Some(event) = self.endpoint.poll_event() {
            match event {
                Event::Established { resumed: false, .. } => {
                    crowd.full_logins.fetch_add(1, Ordering::Relaxed);
                }
                Event::Ticket { ticket, .. } => drop(crowd.tickets.lock().unwrap().insert(number, ticket)),
                Event::GroupKey(_) if place.take().is_some() => crowd.entered.set(number),
                Event::Alert { alert, epoch: None } => opened = Some(alert),
                Event::Alert { alert, .. } | Event::Probe(alert) => {
                    crowd.opened.lock().unwrap().insert(frame.body.clone(), alert.clone());
                    opened = Some(alert);
                }
                Event::AlertRefused(fault) => return Err(fault.into()),
                _ => {}
            }
        }
        let identity = &crowd.clients[number];
        if let (Some(alert), ClientId::Patient(patient), Some(key)) =
            (opened, &identity.id, &identity.receipts)
        {
            let now = crowd.clock.now();
            let receipt =
                Receipt::sign(&alert, Stage::Decrypted, now.wall, patient, &crowd.pinned.alerts, key);
            self.endpoint.say(&FromClient::Receipt(&receipt), now)?;
        }
        if is_alert {
            crowd.signed.set(number);
            crowd.wait_for_step(Step::Send).await;
        }
        Ok(())
    }
}
