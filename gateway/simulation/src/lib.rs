//! The real ward in simulated time. [`Node`] is the gateway's program: the ward, store and connections that are shipped, over
//! pipes instead of sockets. [`Sim`] puts clients around it, and a network with a seed that cuts, delays and swallows. [`Ward`]
//! lets all kinds of trouble happen to them and checks the rules meanwhile.
//!
//! The same seed gives the same trouble. The gateway's keys are not seeded, and what it does at one moment it does in any order:
//! the rules hold in all of them.
#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::missing_panics_doc,
    reason = "a broken rule stops the run, and that is the whole purpose"
)]

mod client;
mod conversation;
mod network;
mod node;
mod trouble;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use gateway::{
    api::By,
    store::{alerts::RecipientProgress, clients::Standing},
    ward::{
        alerts::AlertRequest,
        pairing::{Invitation, OFFER_LIFETIME, PeopleError},
        view::AlertKind,
    },
};
use protocol::{
    alert::Stage,
    endpoint::client::{ClientEndpoint, Event},
    frame::{self, FrameReader, MAX_BODY},
    group::Epoch,
    handshake::Channel,
    id::{AlertId, ClientId, DeviceId, PatientId, Seq},
    message::Farewell,
    opcode::Opcode,
    pairing::code::PairingCode,
    testkit::{ConnId, WALL_START, ledger},
    time::{Monotonic, Now, UnixMillis},
    vitals::Quantity,
};
use rand_chacha::{
    ChaCha20Rng,
    rand_core::{Rng, SeedableRng},
};

use self::network::{Connection, End};
pub use self::{
    client::{PatientMemory, Role, SimClient, WearableMemory},
    conversation::Conversation,
    node::Node,
    trouble::{Operation, Ward},
};

/// A time by which everything that was going on has come to rest.
const QUIET_LIMIT: Duration = Duration::from_secs(120);
const ALERT_LIFETIME: Duration = Duration::from_secs(24 * 3_600);
/// Samples that are looked up at once.
const PAGE: u32 = 500;

/// A broadcast as it was seen on the wires.
#[derive(Debug, Clone)]
pub struct Broadcast {
    /// Its epoch.
    pub epoch: Epoch,
    /// The ENC_MSG frame.
    frame: Vec<u8>,
    /// When it was first seen.
    seen: u64,
    /// The connections that the gateway sent it on: those of the group's members.
    members: BTreeSet<ConnId>,
}

/// A client's number in [`Sim::clients`].
pub type Index = usize;

/// A ward, its clients, their wires and the time.
#[derive(Debug)]
pub struct Sim {
    /// The doctor's gateway.
    pub node: Node,
    /// Patients and wearables.
    pub clients: Vec<SimClient>,
    /// Every broadcast that was sent.
    pub broadcasts: Vec<Broadcast>,
    /// Longest delay of a segment on the network, in milliseconds.
    pub max_delay_ms: u64,
    /// How often each sample is stored, as far as that was looked up.
    rows: BTreeMap<(DeviceId, Seq), u32>,
    /// The last sample that was looked up.
    cursor: u64,
    /// Rules that were broken.
    violations: Vec<String>,
    /// Endpoints of clients that were thrown out: they hold old keys and listen on.
    outsiders: Vec<ClientEndpoint>,
    connections: BTreeMap<ConnId, (Connection, FrameReader)>,
    next_connection: u64,
    rng: ChaCha20Rng,
}

impl Sim {
    fn new(seed: u64, node: Node, clients: Vec<SimClient>) -> Self {
        Self {
            node,
            clients,
            broadcasts: Vec::new(),
            max_delay_ms: 40,
            rows: BTreeMap::new(),
            cursor: 0,
            violations: Vec::new(),
            outsiders: Vec::new(),
            connections: BTreeMap::new(),
            next_connection: 1,
            rng: ChaCha20Rng::seed_from_u64(seed),
        }
    }

    /// A ward of `patients` and `wearables`, paired and in session.
    #[must_use]
    pub fn ward(seed: u64, patients: usize, wearables: usize) -> Self {
        let mut sim = Self::new(seed, Node::new(1_000_000), Vec::new());
        for n in 1..=patients {
            sim.clients.push(SimClient::patient(&format!("P{n:03}")));
        }
        for n in 0..wearables {
            let ClientId::Patient(wearer) = sim.clients[n % patients].id.clone() else { unreachable!() };
            sim.clients.push(SimClient::wearable(wearer, &mut sim.rng));
        }
        for client in 0..sim.clients.len() {
            sim.pair(client);
            sim.run_until_quiet();
            let paired = &sim.clients[client];
            assert!(paired.is_in_session(), "{} did not pair: {:?}", paired.id, paired.faults);
        }
        sim
    }

    /// A ward in which the same clients are paired as in this one, whose gateway must be down: pairing takes most of the time.
    #[must_use]
    pub fn copy(&self, seed: u64) -> Self {
        let clients = self.clients.iter().map(|client| client.copy(self.time())).collect();
        let mut copy = Self::new(seed, self.node.copy(), clients);
        copy.run_until_quiet();
        copy
    }

    /// Milliseconds of simulated time.
    #[must_use]
    pub const fn time(&self) -> u64 {
        self.node.time()
    }

    /// The patients.
    #[must_use]
    pub fn patients(&self) -> Vec<PatientId> {
        let ids = self.clients.iter().filter_map(|client| match &client.id {
            ClientId::Patient(patient) => Some(patient.clone()),
            ClientId::Wearable(_) => None,
        });
        ids.collect()
    }

    /// Opens an offer for a client, in place of the computer that it has if it has one; the client, with fresh keys, is given the
    /// code. False if nobody may be invited: a wearable whose wearer is not paired.
    pub fn pair(&mut self, client: Index) -> bool {
        let SimClient { id, wearer, .. } = &self.clients[client];
        let invitation = Invitation {
            kind: id.kind(),
            patient: wearer.clone(),
            replaces: true,
            code: None,
            network: None,
            lifetime: OFFER_LIFETIME,
            by: By::program("a simulation"),
        };
        let code: PairingCode = match self.node.ask(async |ward| ward.pairing().invite(invitation).await) {
            Ok(offer) => offer.code.parse().unwrap(),
            Err(PeopleError::NoPatient(_)) => return false,
            Err(error) => panic!("{error}"),
        };
        self.drop_connection_of(client);
        let time = self.time();
        self.clients[client].enter_code(code, time);
        true
    }

    /// Whether a client may log in.
    pub fn is_enrolled(&mut self, client: Index) -> bool {
        let id = self.clients[client].id.clone();
        self.node.look(move |view| view.client(&id)).is_some_and(|client| client.standing == Standing::Active)
    }

    /// The connection of a client breaks; both ends notice at once.
    pub fn cut(&mut self, client: Index) {
        self.drop_connection_of(client);
        let time = self.time();
        self.clients[client].connection_lost(time, &mut self.rng);
    }

    /// A client is switched off, or its radio is, until it comes back. It says nothing, and keeps what it has.
    pub fn switch_off(&mut self, client: Index) {
        self.drop_connection_of(client);
        self.clients[client].stay_out();
    }

    /// The connection of a client swallows everything from now on; both ends have to notice by themselves.
    pub fn swallow(&mut self, client: Index) {
        let wire = self.clients[client].connection().and_then(|id| self.connections.get_mut(&id));
        if let Some((wire, _)) = wire {
            wire.swallow();
        }
    }

    /// A client's program dies and starts again: what it stored stays, the rest goes.
    pub fn crash_client(&mut self, client: Index) {
        self.drop_connection_of(client);
        let time = self.time();
        self.clients[client].crash(time, &mut self.rng);
    }

    /// The gateway's program dies. It serves again after [`Node::start`].
    pub fn crash_gateway(&mut self) {
        self.node.crash();
        self.connections.clear();
        let time = self.time();
        for client in &mut self.clients {
            client.connection_lost(time, &mut self.rng);
        }
    }

    /// Takes a client's right to log in away. Its endpoint is kept as an eavesdropper that never hears of its end.
    pub fn revoke(&mut self, client: Index) {
        self.outsiders.extend(self.clients[client].defect());
        let (kind, name) = (self.clients[client].id.kind(), self.clients[client].id.to_string());
        match self
            .node
            .ask(async |ward| ward.pairing().revoke(kind, &name, &By::program("a simulation")).await)
        {
            Ok(_) | Err(PeopleError::NoSuchClient { .. }) => {}
            Err(error) => panic!("{error}"),
        }
        self.collect();
        self.clients[client].stay_out();
    }

    /// The person at the patient's computer leaves.
    pub fn leave(&mut self, client: Index) {
        let time = self.time();
        self.clients[client].disconnect(Farewell::EndedByPatient, time);
        self.collect();
    }

    /// A client that stayed out comes back.
    pub fn come_back(&mut self, client: Index) {
        let time = self.time();
        self.clients[client].come_back(time);
    }

    /// The doctor raises an alert for the whole ward, for these patients, or for those whom the alert that it cancels was for.
    pub fn raise(
        &mut self,
        text: &str,
        to: Option<BTreeSet<PatientId>>,
        cancels: Option<AlertId>,
    ) -> AlertId {
        let (text, by) = (text.to_owned(), By::program("a simulation"));
        let request =
            AlertRequest { text, kind: AlertKind::Emergency, to, expires_in: ALERT_LIFETIME, cancels, by };
        let id = self.node.ask(async |ward| ward.broadcasts().raise_alert(request).await).unwrap();
        // Whoever is thrown out next was meant by it.
        self.node.settle();
        self.collect();
        id
    }

    /// A wearable measures `samples` more values.
    pub fn measure(&mut self, client: Index, samples: usize) {
        let time = self.time();
        self.clients[client].measure(samples, time);
        self.collect();
    }

    /// A wearable says what it knows at this moment.
    pub fn feel(&mut self, client: Index, quantities: Vec<Quantity>) {
        let time = self.time();
        self.clients[client].feel(quantities, time);
        self.collect();
    }

    /// The person at the patient's computer confirms having read an alert.
    pub fn acknowledge(&mut self, client: Index, alert: AlertId) {
        let time = self.time();
        self.clients[client].acknowledge(alert, time);
        self.collect();
    }

    /// Lets everything happen that is next, but not later than `limit`.
    pub fn step(&mut self, limit: u64) {
        let wires = self.connections.values().filter_map(|(wire, _)| wire.next_arrival());
        let next = wires.chain(self.clients.iter().filter_map(SimClient::next_time)).min();
        self.node.work_until(next.unwrap_or(limit).min(limit));
        self.collect();
        self.deliver();
        self.wake();
        self.collect();
    }

    /// Lets `duration` pass.
    pub fn run_for(&mut self, duration: Duration) {
        let end = self.time() + u64::try_from(duration.as_millis()).unwrap();
        while self.time() < end {
            self.step(end);
        }
    }

    /// Runs until nothing is under way: no bytes on a wire, nobody logging in or about to.
    pub fn run_until_quiet(&mut self) {
        let limit = self.time() + u64::try_from(QUIET_LIMIT.as_millis()).unwrap();
        self.collect();
        loop {
            // What has arrived at the gateway may be answered.
            self.node.settle();
            self.collect();
            if self.is_quiet() {
                return;
            }
            assert!(self.time() < limit, "the ward does not come to rest: {:?}", self.clients);
            self.step(limit);
        }
    }

    fn is_quiet(&self) -> bool {
        self.connections.values().all(|(wire, _)| wire.is_empty())
            && self.clients.iter().all(SimClient::is_settled)
    }

    /// Brings what has arrived to the ends.
    fn deliver(&mut self) {
        let time = self.time();
        let ids: Vec<ConnId> = self.connections.keys().copied().collect();
        for id in ids {
            while let Some((end, bytes)) =
                self.connections.get_mut(&id).and_then(|(wire, _)| wire.arrived(time))
            {
                match end {
                    End::Gateway => self.node.deliver(id, &bytes),
                    End::Client => {
                        if let Some(client) = self.clients.iter_mut().find(|c| c.connection() == Some(id)) {
                            client.handle_bytes(&bytes, time, &mut self.rng);
                        }
                    }
                }
                self.collect();
            }
        }
    }

    /// Does what is due by time: heartbeats, silence, reconnects.
    fn wake(&mut self) {
        let time = self.time();
        for index in 0..self.clients.len() {
            self.clients[index].handle_timeout(time, &mut self.rng);
            if self.clients[index].wants_connection(time) {
                self.open_connection(index);
            }
        }
    }

    fn open_connection(&mut self, index: Index) {
        let time = self.time();
        if !self.node.is_up() {
            return self.clients[index].connection_lost(time, &mut self.rng);
        }
        let id = ConnId(self.next_connection);
        self.next_connection += 1;
        let kind = self.clients[index].id.kind();
        let channel = match &self.clients[index].role {
            Role::Patient(_) => {
                let mut exporter = [0; 32];
                self.rng.fill_bytes(&mut exporter);
                Channel::Tls { exporter }
            }
            Role::Wearable(_) => Channel::Plain,
        };
        self.connections.insert(id, (Connection::default(), FrameReader::new(MAX_BODY)));
        self.node.accept(id, kind, channel);
        self.clients[index].connected(id, channel, time, &mut self.rng);
    }

    /// Takes what the ends want to say and puts it on the wires; judges what the clients saw.
    fn collect(&mut self) {
        loop {
            let mut moved = false;
            for (id, bytes) in self.node.take_output() {
                moved = true;
                match bytes {
                    Some(bytes) => {
                        self.overhear(id, &bytes);
                        self.transmit(id, End::Client, &bytes);
                    }
                    None => self.close(id, End::Gateway),
                }
            }
            for index in 0..self.clients.len() {
                let id = self.clients[index].connection();
                for bytes in self.clients[index].take_output() {
                    moved = true;
                    if let Some(id) = id {
                        self.transmit(id, End::Gateway, &bytes);
                    }
                }
                for (connection, event) in self.clients[index].take_events() {
                    self.judge(index, connection, &event);
                }
                if self.clients[index].take_hangup()
                    && let Some(id) = id
                {
                    moved = true;
                    self.close(id, End::Client);
                }
            }
            moved |= self.hang_up();
            if !moved {
                return;
            }
        }
    }

    fn close(&mut self, id: ConnId, by: End) {
        if let Some((wire, _)) = self.connections.get_mut(&id) {
            wire.close(by);
        }
    }

    /// Connections that one end closed and whose last bytes have arrived end for the other one too.
    fn hang_up(&mut self) -> bool {
        let over = self.connections.iter().filter_map(|(id, (wire, _))| wire.is_over().map(|end| (*id, end)));
        let over: Vec<(ConnId, End)> = over.collect();
        let time = self.time();
        for (id, closed_by) in &over {
            self.connections.remove(id);
            self.node.cut(*id);
            if let End::Gateway = closed_by
                && let Some(client) = self.clients.iter_mut().find(|c| c.connection() == Some(*id))
            {
                client.connection_lost(time, &mut self.rng);
            }
        }
        !over.is_empty()
    }

    fn transmit(&mut self, id: ConnId, to: End, bytes: &[u8]) {
        let time = self.time();
        if let Some((wire, _)) = self.connections.get_mut(&id) {
            wire.send(to, bytes, time, self.max_delay_ms, &mut self.rng);
        }
    }

    fn drop_connection_of(&mut self, client: Index) {
        if let Some(id) = self.clients[client].connection() {
            self.connections.remove(&id);
            self.node.cut(id);
            self.collect();
        }
    }

    /// Looks for broadcasts in what the gateway says. Each is shown to everyone who must not be able to open it.
    fn overhear(&mut self, id: ConnId, bytes: &[u8]) {
        let Some((_, reader)) = self.connections.get_mut(&id) else { return };
        reader.push(bytes);
        while let Some(said) = reader.next_frame().unwrap() {
            if said.opcode != Opcode::EncMsg {
                continue;
            }
            let frame = frame::encode(said.opcode, &said.body);
            if let Some(known) = self.broadcasts.iter_mut().rev().find(|known| known.frame == frame) {
                known.members.insert(id);
                continue;
            }
            let seen = self.node.time();
            let now = now_at(seen, 0);
            for outsider in &mut self.outsiders {
                outsider.handle_bytes(&frame, now, &mut self.rng);
                while let Some(event) = outsider.poll_event() {
                    if let Event::Alert { alert, epoch } = event {
                        self.violations.push(format!("an outsider opened {} of epoch {epoch:?}", alert.id()));
                    }
                }
            }
            // Its epoch comes first, in clear.
            let (epoch, _) = postcard::take_from_bytes(&said.body).unwrap();
            self.broadcasts.push(Broadcast { epoch, frame, seen, members: [id].into() });
        }
    }

    /// Shows a newcomer the latest broadcasts of the time before it; `judge` sees what it can open.
    fn try_the_past(&mut self, index: Index, connection: ConnId) {
        let time = self.time();
        // What was sent at this very moment may be on its way to it.
        let is_past = |sent: &&Broadcast| sent.seen < time && !sent.members.contains(&connection);
        let past = self.broadcasts.iter().rev().take(3).filter(is_past);
        let past: Vec<Vec<u8>> = past.map(|sent| sent.frame.clone()).collect();
        for frame in past {
            self.clients[index].handle_bytes(&frame, time, &mut self.rng);
        }
    }

    fn judge(&mut self, index: Index, connection: ConnId, event: &Event) {
        match event {
            Event::GroupKey(_) => self.try_the_past(index, connection),
            Event::Alert { alert, epoch: Some(epoch) } => {
                let is_theirs = |sent: &Broadcast| sent.epoch == *epoch && sent.members.contains(&connection);
                if !self.broadcasts.iter().any(is_theirs) {
                    let id = &self.clients[index].id;
                    self.violations.push(format!("{id} opened {} of {epoch} without membership", alert.id()));
                }
            }
            Event::VitalsAcked(_) => {
                self.look_for_samples();
                let SimClient { role: Role::Wearable(memory), id: ClientId::Wearable(device), .. } =
                    &mut self.clients[index]
                else {
                    return;
                };
                for seq in std::mem::take(&mut memory.just_acked) {
                    if self.rows.get(&(*device, seq)) != Some(&1) {
                        self.violations.push(format!("acknowledged {seq:?} is not stored exactly once"));
                    }
                }
            }
            _ => {}
        }
    }

    /// Counts the samples that were stored since the last look.
    fn look_for_samples(&mut self) {
        loop {
            let cursor = self.cursor;
            let new = self.node.look(move |view| view.outbox_after(cursor, PAGE));
            let Some(last) = new.last() else { return };
            self.cursor = last.cursor;
            for row in new {
                *self.rows.entry((row.device, row.sample.seq)).or_default() += 1;
            }
        }
    }

    /// How often each sample is stored.
    pub fn samples(&mut self) -> &BTreeMap<(DeviceId, Seq), u32> {
        self.look_for_samples();
        &self.rows
    }

    /// Checks everything that must hold at any moment, and returns all that was ever broken.
    pub fn check(&mut self) -> &[String] {
        for client in &self.clients {
            if let Role::Patient(memory) = &client.role {
                let distinct: BTreeSet<&AlertId> = memory.shown.iter().collect();
                if distinct.len() != memory.shown.len() {
                    self.violations.push(format!("{} was shown an alert twice", client.id));
                }
            }
        }
        self.violations.extend(ledger::take_violations());
        &self.violations
    }

    /// How far an alert is with each patient of its audience who is still paired: `None` before the first receipt.
    pub fn receipts(&mut self, alert: AlertId) -> BTreeMap<PatientId, Option<Stage>> {
        let progress = self.node.look(move |view| view.progress(alert)).expect("an alert that was raised");
        let paired = progress.recipients.into_iter().filter(|recipient| recipient.is_paired);
        let stage = |r: &RecipientProgress| {
            r.acknowledged.map(|_| Stage::Acknowledged).or_else(|| r.decrypted.map(|_| Stage::Decrypted))
        };
        paired.map(|recipient| (recipient.patient.clone(), stage(&recipient))).collect()
    }
}

/// Both clocks at a simulated time, for a machine whose wall clock is `skew_ms` off.
pub(crate) const fn now_at(time: u64, skew_ms: i64) -> Now {
    Now { wall: UnixMillis((WALL_START + time).saturating_add_signed(skew_ms)), mono: Monotonic(time) }
}
