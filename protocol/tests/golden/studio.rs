//! Runs the real endpoints with seeded randomness and records their frames.

use super::*;

/// A random number generator that records all its output.
pub(super) struct RecordingRng {
    pub(super) source: ChaCha20Rng,
    pub(super) draws: Vec<Vec<u8>>,
}

impl RecordingRng {
    pub(super) fn new(seed: u64) -> Self {
        Self { source: ChaCha20Rng::seed_from_u64(seed), draws: Vec::new() }
    }
}

impl TryRng for RecordingRng {
    type Error = Infallible;
    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        let mut bytes = [0; 4];
        self.try_fill_bytes(&mut bytes).map(|()| u32::from_le_bytes(bytes))
    }
    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        let mut bytes = [0; 8];
        self.try_fill_bytes(&mut bytes).map(|()| u64::from_le_bytes(bytes))
    }
    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        self.source.fill_bytes(bytes);
        self.draws.push(bytes.to_vec());
        Ok(())
    }
}

impl TryCryptoRng for RecordingRng {}

/// A random number generator that replays one recorded value, so that a computation can be repeated.
pub(super) struct ReplayRng(pub(super) Vec<u8>);

impl TryRng for ReplayRng {
    type Error = Infallible;
    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        unreachable!("only byte strings are requested")
    }
    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        unreachable!("only byte strings are requested")
    }
    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        bytes.copy_from_slice(&self.0);
        Ok(())
    }
}

impl TryCryptoRng for ReplayRng {}

/// A recorded frame and its sender.
pub(super) struct Sent {
    pub(super) from: &'static str,
    pub(super) bytes: Vec<u8>,
}

impl Sent {
    pub(super) fn body(&self) -> &[u8] {
        &self.bytes[HEADER_LEN..]
    }
}

pub(super) struct Recorder {
    pub(super) identity: GatewayIdentity,
    pub(super) gateway_tape: RecordingRng,
    pub(super) client_tape: RecordingRng,
    pub(super) sent: Vec<Sent>,
    pub(super) pinned: Option<PinnedClient>,
    pub(super) now: Now,
    /// The optional messages that clients announce.
    pub(super) abilities: Abilities,
}

/// Both endpoints and the session's secrets after a login.
pub(super) struct InSession {
    pub(super) client: ClientEndpoint,
    pub(super) gateway: GatewayEndpoint,
    pub(super) id: SessionId,
    pub(super) wrap: Option<Secret<purpose::WrapKey>>,
    pub(super) resume: Secret<purpose::ResumeKey>,
    pub(super) key: KeyId,
}

/// The session ID, wrapping key, resumption key and login key ID that a gateway retains from a login.
pub(super) type Secrets = (SessionId, Secret<purpose::WrapKey>, Secret<purpose::ResumeKey>, KeyId);

pub(super) fn gateway_identity() -> GatewayIdentity {
    GatewayIdentity {
        gateway: GatewayId::from_random([0x01; 16]),
        doctor: "D001".parse().unwrap(),
        patient_login: LoginKey::from_secret(ClientKind::Patient, [0x02; 32]).unwrap(),
        wearable_login: LoginKey::from_secret(ClientKind::Wearable, [0x03; 32]).unwrap(),
        alerts: SigningKey::from_secret(&Secret::new([0x04; 32])),
        tls_spki: [0x05; 32],
    }
}

pub(super) fn client_login(kind: ClientKind) -> LoginKey {
    let secret = match kind {
        ClientKind::Patient => [0x11; 32],
        ClientKind::Wearable => [0x13; 32],
    };
    LoginKey::from_secret(kind, secret).unwrap()
}

pub(super) fn receipt_key() -> SigningKey {
    SigningKey::from_secret(&Secret::new([0x12; 32]))
}

pub(super) fn code() -> PairingCode {
    "ABC-DEF-GH2".parse().unwrap()
}

pub(super) fn id_of(kind: ClientKind) -> ClientId {
    match kind {
        ClientKind::Patient => patient("P001"),
        ClientKind::Wearable => wearable(0x14),
    }
}

pub(super) fn network_of(kind: ClientKind) -> Option<NetworkCredentials> {
    let given = || NetworkCredentials::new("ward-7".into(), "correct horse".to_owned().into()).unwrap();
    (kind == ClientKind::Wearable).then(given)
}

pub(super) fn channel_of(kind: ClientKind) -> Channel {
    match kind {
        ClientKind::Patient => Channel::Tls { exporter: EXPORTER },
        ClientKind::Wearable => Channel::Plain,
    }
}

impl Recorder {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            identity: gateway_identity(),
            gateway_tape: RecordingRng::new(2 * seed),
            client_tape: RecordingRng::new(2 * seed + 1),
            sent: Vec::new(),
            pinned: None,
            now: START,
            abilities: Abilities::default(),
        }
    }

    /// Drains the recorded frames, the client's random values and the gateway's random values.
    pub(super) fn take(&mut self) -> (Vec<Sent>, Vec<Vec<u8>>, Vec<Vec<u8>>) {
        (
            std::mem::take(&mut self.sent),
            std::mem::take(&mut self.client_tape.draws),
            std::mem::take(&mut self.gateway_tape.draws),
        )
    }

    pub(super) fn pair(&mut self, kind: ClientKind) -> (Arc<ClientIdentity>, GatewayEndpoint) {
        let channel = channel_of(kind);
        let candidate = Candidate {
            kind,
            wanted: (kind == ClientKind::Wearable).then(|| id_of(kind)),
            name: (kind == ClientKind::Wearable).then(|| "wrist-1".parse().unwrap()),
            login: client_login(kind),
            receipts: (kind == ClientKind::Patient).then(receipt_key),
        };
        let mut client = PairingEndpoint::start(candidate, code(), channel, self.now, &mut self.client_tape);
        let mut gateway = GatewayEndpoint::new(kind, channel, self.now);
        loop {
            while let Some(bytes) = client.poll_transmit() {
                gateway.handle_bytes(&bytes, self.now);
                self.sent.push(Sent { from: "client", bytes });
            }
            self.work(&mut gateway);
            while let Some(bytes) = gateway.poll_transmit() {
                client.handle_bytes(&bytes, self.now, &mut self.client_tape);
                self.sent.push(Sent { from: "gateway", bytes });
            }
            if let Some(outcome) = client.poll_outcome() {
                let Granted { identity, gateway: pinned, network } = outcome.unwrap();
                assert_eq!((pinned, network), (self.identity.pinned(kind), network_of(kind)));
                return (Arc::new(identity), gateway);
            }
        }
    }

    pub(super) fn log_in(
        &mut self,
        identity: &Arc<ClientIdentity>,
        mut gateway: GatewayEndpoint,
        suites: &[Suite],
        ticket: Option<(Ticket, ResumeRecord)>,
    ) -> InSession {
        let kind = identity.id.kind();
        let clock = if kind == ClientKind::Patient { ClockFlag::Synced } else { ClockFlag::None };
        let (ticket, mut record) = ticket.unzip();
        let mut client = ClientEndpoint::connect(
            Arc::clone(identity),
            self.identity.pinned(kind),
            ticket,
            ClientOptions {
                suites: suites.to_vec(),
                channel: channel_of(kind),
                clock,
                abilities: self.abilities.clone(),
                life: SignedIncarnation::default(),
            },
            self.now,
            &mut self.client_tape,
        )
        .unwrap();
        loop {
            while let Some(bytes) = client.poll_transmit() {
                gateway.handle_bytes(&bytes, self.now);
                self.sent.push(Sent { from: "client", bytes });
            }
            let established = self.work_or_resume(&mut gateway, record.take());
            while let Some(bytes) = gateway.poll_transmit() {
                client.handle_bytes(&bytes, self.now, &mut self.client_tape);
                self.sent.push(Sent { from: "gateway", bytes });
            }
            if let Some((id, wrap, resume, key)) = established {
                assert!(client.is_established());
                while client.poll_event().is_some() {}
                return InSession { client, gateway, id, wrap: Some(wrap), resume, key };
            }
        }
    }

    pub(super) fn work(&mut self, gateway: &mut GatewayEndpoint) {
        let none = self.work_or_resume(gateway, None);
        assert!(none.is_none());
    }

    pub(super) fn work_or_resume(
        &mut self,
        gateway: &mut GatewayEndpoint,
        record: Option<ResumeRecord>,
    ) -> Option<Secrets> {
        let gateway::Event::Work(work) = gateway.poll_event()? else { panic!("only work is expected") };
        let (now, tape) = (self.now, &mut self.gateway_tape);
        let (next, frame, established) = match work {
            Work::Pair(pairing) => {
                let (state, frame) = pairing.answer(&code().password, 2, tape).unwrap();
                (Next::Enrol(state), frame, None)
            }
            Work::Enrol(enrolment) => {
                let id = id_of(enrolment.wanted().map_or(ClientKind::Patient, ClientId::kind));
                self.pinned = Some(enrolment.binding(id.clone()).unwrap());
                let network = network_of(id.kind());
                (Next::Login, enrolment.grant(id, &self.identity, network, tape).unwrap(), None)
            }
            Work::Login(login) => {
                let (state, frame) = login.answer(&self.identity, now, tape).unwrap();
                (Next::Proof(state), frame, None)
            }
            Work::Proof(claimed) => {
                let (established, frame) = claimed.verify(self.pinned.as_ref(), now).unwrap();
                let secrets =
                    (established.session.id(), established.wrap, established.resume, established.key);
                (Next::Session(established.session), frame, Some(secrets))
            }
            Work::Resume(resumption) => {
                let verified = resumption.verify(record).unwrap();
                let (established, frame) = verified.answer(now, tape).unwrap();
                let secrets =
                    (established.session.id(), established.wrap, established.resume, established.key);
                (Next::Session(established.session), frame, Some(secrets))
            }
        };
        gateway.proceed(next, frame, now);
        established
    }

    pub(super) fn send_from_gateway(
        &mut self,
        session: &mut InSession,
        message: &FromGateway<'_>,
    ) -> Vec<Event> {
        session.gateway.say(message, self.now).unwrap();
        let bytes = session.gateway.poll_transmit().unwrap();
        self.deliver_to_client(session, bytes)
    }

    pub(super) fn deliver_to_client(&mut self, session: &mut InSession, bytes: Vec<u8>) -> Vec<Event> {
        session.client.handle_bytes(&bytes, self.now, &mut self.client_tape);
        self.sent.push(Sent { from: "gateway", bytes });
        std::iter::from_fn(|| session.client.poll_event()).collect()
    }

    pub(super) fn send_from_client(
        &mut self,
        session: &mut InSession,
        message: &FromClient<'_>,
    ) -> Vec<gateway::Event> {
        session.client.say(message, self.now).unwrap();
        self.deliver_to_gateway(session)
    }

    pub(super) fn deliver_to_gateway(&mut self, session: &mut InSession) -> Vec<gateway::Event> {
        let bytes = session.client.poll_transmit().unwrap();
        session.gateway.handle_bytes(&bytes, self.now);
        self.sent.push(Sent { from: "client", bytes });
        std::iter::from_fn(|| session.gateway.poll_event()).collect()
    }
}
