//! A shell in simulated time: it connects the core to the protocol's test gateway and to a disk in memory.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use crypto::identity::SigningKey;
use patient_core::{
    Cause, Client, Credentials, Effect, Input, Options, Report, RequestId, Saved, StorageRequest,
};
use protocol::{
    alert::{Alert, Audience, Draft, Priority, Stage},
    credential::{ClientIdentity, ClientKind, LoginKey},
    endpoint::client::ClientEndpoint,
    handshake::{Channel, resume::Ticket},
    id::{AlertId, ClientId},
    incarnation::SignedIncarnation,
    message::FromGateway,
    patient_info::Names,
    testkit::{ConnId, ProtocolTestGateway, WALL_START},
    time::{Monotonic, Now, UnixMillis},
};
use rand_chacha::{ChaCha20Rng, rand_core::SeedableRng};

pub(crate) const PHONE: &str = "112";
pub(crate) const OPTIONS: Options = Options {
    acknowledges: false,
    is_interactive: false,
    is_provisionable: true,
    patience: Duration::from_secs(60),
};
const CHANNEL: Channel = Channel::Tls { exporter: [1; 32] };
/// The resolution of simulated time, and the network's latency in each direction.
pub(crate) const TICK: u64 = 10;

pub(crate) struct World {
    pub(crate) now: Now,
    pub(crate) rng: ChaCha20Rng,
    pub(crate) gateway: ProtocolTestGateway,
    pub(crate) client: Client,
    pub(crate) is_reachable: bool,
    pub(crate) is_disk_full: bool,
    /// How long a storage request takes, in milliseconds.
    pub(crate) disk_delay: u64,
    pub(crate) saved: Saved,
    pub(crate) ticket: Option<Ticket>,
    pub(crate) reports: Vec<(Monotonic, Report)>,
    pub(crate) stopped: Option<Cause>,
    requests: VecDeque<(Monotonic, RequestId, StorageRequest)>,
    line: ConnId,
    endpoint: Option<ClientEndpoint>,
    sequence: u8,
}

impl World {
    /// Starts a paired client and waits for its session.
    pub(crate) fn online(seed: u64) -> Self {
        let mut rng = ChaCha20Rng::seed_from_u64(seed);
        let now = Now { wall: UnixMillis(WALL_START), mono: Monotonic(0) };
        let mut gateway = ProtocolTestGateway::new(now, &mut rng);
        let identity = Arc::new(ClientIdentity {
            id: patient(),
            login: LoginKey::generate(ClientKind::Patient, &mut rng).unwrap(),
            receipts: Some(SigningKey::generate(&mut rng)),
        });
        gateway.enrol(&identity);
        let credentials = Credentials {
            patient: "P001".parse().unwrap(),
            identity,
            gateway: gateway.identity.pinned(ClientKind::Patient),
            former: Vec::new(),
            life: SignedIncarnation::default(),
        };
        let names = Names { phone: PHONE.to_owned(), ..Names::default() };
        let saved = Saved { credentials, alerts: Vec::new(), names, is_worn: false, called: None };
        let mut world = Self {
            client: Client::new(saved.clone(), OPTIONS, None, now),
            now,
            rng,
            gateway,
            is_reachable: true,
            is_disk_full: false,
            disk_delay: 0,
            saved,
            ticket: None,
            reports: Vec::new(),
            stopped: None,
            requests: VecDeque::new(),
            line: ConnId(0),
            endpoint: None,
            sequence: 0,
        };
        world.run(200);
        assert_eq!(world.sessions(), [false]);
        world
    }

    /// Advances time by `millis`.
    pub(crate) fn run(&mut self, millis: u64) {
        for _ in 0..millis / TICK {
            self.step_client();
            let tick = Duration::from_millis(TICK);
            self.now = Now { wall: self.now.wall + tick, mono: self.now.mono + tick };
            self.gateway.handle_timeout(self.now, &mut self.rng);
            self.exchange();
        }
    }

    /// Breaks the connection, losing whatever is in transit.
    pub(crate) fn cut(&mut self) {
        self.gateway.lose_all();
        if self.endpoint.take().is_some() {
            self.client.handle(Input::TransportFailed("cut".to_owned()));
        }
    }

    /// Cuts the power, losing unfinished writes, and starts a new client from the disk.
    pub(crate) fn restart(&mut self) {
        self.cut();
        self.requests.clear();
        self.client = Client::new(self.saved.clone(), OPTIONS, None, self.now);
    }

    pub(crate) fn sign(&mut self, audience: Audience) -> Alert {
        self.sequence += 1;
        let draft = Draft {
            id: AlertId::new(self.now.wall, [self.sequence; 10]),
            sequence: self.sequence.into(),
            created: self.now.wall,
            expires: self.now.wall + Duration::from_secs(3_600),
            priority: Priority::High,
            audience,
            cancels: None,
            text: "SIMULATED fire".to_owned(),
        };
        draft.sign(&self.gateway.identity.alerts).unwrap()
    }

    pub(crate) fn broadcast(&mut self) -> Alert {
        let alert = self.sign(Audience::Ward);
        self.gateway.broadcast(&alert, self.now, &mut self.rng);
        alert
    }

    pub(crate) fn tell(&mut self, message: &FromGateway<'_>) {
        self.gateway.tell(&patient(), message, self.now);
    }

    /// Passes a frame to the client as if the gateway had sent it.
    pub(crate) fn receive(&mut self, bytes: &[u8]) {
        if let Some(endpoint) = &mut self.endpoint {
            endpoint.handle_bytes(bytes, self.now, &mut self.rng);
        }
    }

    /// The stages of the receipts for an alert that the gateway has verified.
    pub(crate) fn receipts(&self, id: AlertId) -> Vec<Stage> {
        self.gateway.receipts.iter().filter(|it| it.alert() == id).map(|it| it.stage()).collect()
    }

    pub(crate) fn stored(&self, id: AlertId) -> Option<Stage> {
        self.saved.alerts.iter().find(|kept| kept.alert.id() == id).map(|kept| kept.stage)
    }

    pub(crate) fn reported<T>(&self, pick: impl Fn(&Report) -> Option<T>) -> Vec<T> {
        self.reports.iter().filter_map(|(_, report)| pick(report)).collect()
    }

    /// How often an alert was shown as new.
    pub(crate) fn shown(&self, id: AlertId) -> usize {
        self.reported(|it| matches!(it, Report::Alert(it) if it.id == id && !it.repeated).then_some(())).len()
    }

    /// For each session so far, whether it was resumed.
    pub(crate) fn sessions(&self) -> Vec<bool> {
        self.reported(|it| if let Report::Session { resumed, .. } = it { Some(*resumed) } else { None })
    }

    fn exchange(&mut self) {
        for (line, bytes) in self.gateway.take_output() {
            if let Some(bytes) = bytes.filter(|_| line == self.line) {
                self.receive(&bytes);
            }
        }
        self.flush();
    }

    fn flush(&mut self) {
        while let Some(bytes) = self.endpoint.as_mut().and_then(ClientEndpoint::poll_transmit) {
            self.gateway.handle_bytes(self.line, &bytes, self.now, &mut self.rng);
        }
    }

    fn step_client(&mut self) {
        if let Some(endpoint) = &mut self.endpoint {
            endpoint.handle_timeout(self.now);
            while let Some(event) = endpoint.poll_event() {
                self.client.handle(Input::Gateway(event));
            }
        }
        if self.client.poll_timeout().is_some_and(|due| due <= self.now.mono) {
            self.client.handle(Input::Timeout);
        }
        loop {
            while let Some((_, id, request)) = self.requests.pop_front_if(|(due, ..)| *due <= self.now.mono) {
                let result =
                    if self.is_disk_full { Err("full".to_owned()) } else { Ok(self.commit(request)) };
                self.client.handle(Input::Stored(id, result));
            }
            let Some(effect) = self.client.poll(self.now, &mut self.rng) else { return };
            self.carry_out(effect);
        }
    }

    fn carry_out(&mut self, effect: Effect) {
        match effect {
            Effect::Dial if self.is_reachable => self.client.handle(Input::Opened(CHANNEL)),
            Effect::Dial => self.client.handle(Input::TransportFailed("unreachable".to_owned())),
            Effect::Search | Effect::TryPendingKeys => self.client.handle(Input::Proceed),
            Effect::LogIn(endpoint) => {
                (self.line, self.endpoint) = (ConnId(self.line.0 + 1), Some(endpoint));
                self.gateway.accept(self.line, ClientKind::Patient, CHANNEL, self.now);
            }
            Effect::Send(message) => {
                if let Some(endpoint) = &mut self.endpoint {
                    endpoint.say(&(&message).into(), self.now).unwrap();
                }
            }
            Effect::Close(farewell) => {
                if let (Some(endpoint), Some(farewell)) = (&mut self.endpoint, farewell) {
                    endpoint.disconnect(farewell, self.now);
                    self.flush();
                }
                self.endpoint = None;
                self.gateway.lose_all();
            }
            Effect::Store(id, request) => {
                self.requests.push_back((
                    self.now.mono + Duration::from_millis(self.disk_delay),
                    id,
                    request,
                ));
            }
            Effect::Show(report) => self.reports.push((self.now.mono, report)),
            Effect::Stop(cause) => self.stopped = Some(cause),
        }
    }

    fn commit(&mut self, request: StorageRequest) -> Option<Ticket> {
        match request {
            StorageRequest::Check => {}
            StorageRequest::Alert(kept) => {
                self.saved.alerts.retain(|old| old.alert.id() != kept.alert.id());
                self.saved.alerts.push(kept);
            }
            StorageRequest::Call(called) => self.saved.called = called,
            StorageRequest::Credentials(credentials) => self.saved.credentials = credentials,
            StorageRequest::Names(names) => self.saved.names = names,
            StorageRequest::Worn(is_worn) => self.saved.is_worn = is_worn,
            StorageRequest::Ticket(ticket, _) => self.ticket = Some(ticket),
            StorageRequest::TakeTicket(_) => return self.ticket.take(),
            StorageRequest::DropTicket => self.ticket = None,
        }
        None
    }
}

pub(crate) fn patient() -> ClientId {
    ClientId::Patient("P001".parse().unwrap())
}
