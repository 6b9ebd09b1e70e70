//! A simulated patient client or wearable. Its stored state survives a crash; its protocol endpoint and a wearable's
//! session token do not.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use crypto::identity;
use protocol::{
    alert::{Alert, Receipt, Stage},
    credential::{ClientIdentity, LoginKey, PinnedGateway, Suite},
    endpoint::{
        client::{ClientEndpoint, Event},
        pairing::PairingEndpoint,
    },
    error::{Fault, Refusal},
    handshake::{Channel, ClientOptions, resume::Ticket},
    help::Help,
    id::{AlertId, BootId, ClientId, DeviceId, PatientId, Seq},
    message::{DisconnectReason, FromClient},
    pairing::{
        code::PairingCode,
        initiator::{Candidate, Granted},
    },
    testkit::ConnId,
    time::{ClockFlag, Now, UnixMillis},
    vitals::{KnownQuantity, MAX_SAMPLES, Quantity, Sample, SampleTime, VitalsBatch},
};
use rand_chacha::{ChaCha20Rng, rand_core::Rng};

use crate::{conversation::Conversation, now_at};

/// The persistent state of a simulated patient client.
#[derive(Debug, Default)]
pub struct PatientMemory {
    /// The alerts shown to the patient, in order.
    pub shown: Vec<AlertId>,
    /// The number of alerts decrypted with the group key.
    pub by_broadcast: usize,
    /// The patient's conversation with staff; `None` until [`SimClient::converse`] is called.
    pub conversation: Option<Conversation>,
    seen: BTreeMap<AlertId, Alert>,
}

/// The persistent state of a simulated wearable.
#[derive(Debug)]
pub struct WearableMemory {
    /// The sequence numbers of all samples that the gateway acknowledged.
    pub acked: BTreeSet<Seq>,
    /// Acknowledged samples that have not yet been checked against the store.
    pub(crate) just_acked: Vec<Seq>,
    unsent: VecDeque<Sample>,
    in_flight: Option<Seq>,
    next_seq: u64,
    boot: BootId,
    previous: [u8; 32],
}

impl WearableMemory {
    const fn new(boot: BootId) -> Self {
        Self {
            acked: BTreeSet::new(),
            just_acked: Vec::new(),
            unsent: VecDeque::new(),
            in_flight: None,
            next_seq: 1,
            boot,
            previous: [0; 32],
        }
    }

    /// Returns the number of unacknowledged samples.
    #[must_use]
    pub fn unsent(&self) -> usize {
        self.unsent.len()
    }
}

/// The kind of a simulated client, with its persistent state.
#[derive(Debug)]
pub enum Role {
    /// A patient client.
    Patient(PatientMemory),
    /// A wearable.
    Wearable(WearableMemory),
}

#[derive(Debug)]
enum Phase {
    /// Disconnected, with the time of the next connection attempt if one is planned.
    Offline(Option<u64>),
    Pairing(PairingEndpoint),
    Online(ClientEndpoint),
}

#[derive(Debug, Clone)]
struct Paired {
    identity: Arc<ClientIdentity>,
    pinned: PinnedGateway,
}

/// A simulated patient client or wearable.
#[derive(Debug)]
pub struct SimClient {
    /// The client's ID, which it also requests when pairing.
    pub id: ClientId,
    /// The patient to whom the client belongs.
    pub wearer: PatientId,
    /// The client's kind and persistent state.
    pub role: Role,
    /// The cipher suites that the client offers.
    pub suites: Vec<Suite>,
    /// The offset of the client's wall clock from true time, in milliseconds.
    pub skew_ms: i64,
    /// The faults that ended the client's sessions or pairing attempts, in order.
    pub faults: Vec<Fault>,
    /// Session counts: (full logins, resumptions with a token).
    pub logins: (u32, u32),
    code: Option<PairingCode>,
    paired: Option<Paired>,
    ticket: Option<Ticket>,
    phase: Phase,
    link: Option<(ConnId, Channel)>,
    events: Vec<(ConnId, Event)>,
    output: Vec<Vec<u8>>,
    hangup: bool,
}

impl SimClient {
    fn new(id: ClientId, wearer: PatientId, role: Role) -> Self {
        Self {
            suites: id.kind().suites().to_vec(),
            id,
            wearer,
            role,
            skew_ms: 0,
            faults: Vec::new(),
            logins: (0, 0),
            code: None,
            paired: None,
            ticket: None,
            phase: Phase::Offline(None),
            link: None,
            events: Vec::new(),
            output: Vec::new(),
            hangup: false,
        }
    }

    pub(crate) fn patient(id: &str) -> Self {
        let id: PatientId = id.parse().unwrap();
        Self::new(ClientId::Patient(id.clone()), id, Role::Patient(PatientMemory::default()))
    }

    pub(crate) fn wearable(wearer: PatientId, rng: &mut ChaCha20Rng) -> Self {
        let mut bytes = [0; 16];
        rng.fill_bytes(&mut bytes);
        let memory = WearableMemory::new(BootId(rng.next_u64()));
        // Mix three device types: current, without hardware AES, and an older one with only the original cipher suite.
        let suites: [&[Suite]; 3] =
            [&[Suite::Hybrid, Suite::Wearable, Suite::Ascon], &[Suite::Ascon], &[Suite::Wearable]];
        let suites = suites[usize::from(bytes[0]) % suites.len()].to_vec();
        let client =
            Self::new(ClientId::Wearable(DeviceId::from_random(bytes)), wearer, Role::Wearable(memory));
        Self { suites, ..client }
    }

    /// Copies the client with its pairing, but without samples or alerts.
    pub(crate) fn copy(&self, time: u64) -> Self {
        let role = match &self.role {
            Role::Patient(_) => Role::Patient(PatientMemory::default()),
            Role::Wearable(memory) => Role::Wearable(WearableMemory::new(memory.boot)),
        };
        let ticket = self.ticket.as_ref().map(|ticket| Ticket { key: ticket.key.duplicate(), ..*ticket });
        let paired = self.paired.clone();
        let (suites, phase) = (self.suites.clone(), Phase::Offline(Some(time)));
        Self { suites, ticket, paired, phase, ..Self::new(self.id.clone(), self.wearer.clone(), role) }
    }

    /// Whether the client has an established session.
    #[must_use]
    pub fn is_in_session(&self) -> bool {
        matches!(&self.phase, Phase::Online(endpoint) if endpoint.is_established())
    }

    /// Whether the client has an identity and has pinned the gateway's keys.
    #[must_use]
    pub const fn is_paired(&self) -> bool {
        self.paired.is_some()
    }

    /// Whether the client is idle: connected with all samples acknowledged, or offline with no retry planned.
    pub(crate) fn is_settled(&self) -> bool {
        let delivered = !matches!(&self.role, Role::Wearable(memory) if !memory.unsent.is_empty());
        match &self.phase {
            Phase::Offline(retry) => retry.is_none(),
            Phase::Pairing(_) => false,
            Phase::Online(endpoint) => endpoint.is_established() && delivered,
        }
    }

    pub(crate) fn connection(&self) -> Option<ConnId> {
        self.link.map(|(id, _)| id)
    }

    pub(crate) fn enter_code(&mut self, code: PairingCode, time: u64) {
        (self.code, self.paired, self.ticket) = (Some(code), None, None);
        self.go_offline(Some(time));
    }

    pub(crate) fn wants_connection(&self, time: u64) -> bool {
        matches!(self.phase, Phase::Offline(Some(at)) if at <= time)
    }

    pub(crate) fn connected(&mut self, id: ConnId, channel: Channel, time: u64, rng: &mut ChaCha20Rng) {
        self.link = Some((id, channel));
        match self.code {
            Some(code) => {
                let now = self.now(time);
                let candidate = self.candidate(rng);
                self.phase = Phase::Pairing(PairingEndpoint::start(candidate, code, channel, now, rng));
            }
            None => self.log_in(channel, time, rng),
        }
        self.process_endpoint(time, rng);
    }

    fn candidate(&self, rng: &mut ChaCha20Rng) -> Candidate {
        let kind = self.id.kind();
        Candidate {
            kind,
            wanted: Some(self.id.clone()),
            name: None,
            login: LoginKey::generate(kind, rng).unwrap(),
            receipts: matches!(self.role, Role::Patient(_)).then(|| identity::SigningKey::generate(rng)),
        }
    }

    fn log_in(&mut self, channel: Channel, time: u64, rng: &mut ChaCha20Rng) {
        let now = self.now(time);
        let Some(Paired { identity, pinned }) = &self.paired else { return self.go_offline(None) };
        let clock = match self.role {
            Role::Patient(_) => ClockFlag::Synced,
            Role::Wearable(_) => ClockFlag::None,
        };
        let (identity, pinned) = (Arc::clone(identity), pinned.clone());
        let terms = ClientOptions {
            suites: self.suites.clone(),
            ..ClientOptions::of(self.id.kind(), channel, clock)
        };
        let endpoint =
            ClientEndpoint::connect(identity, pinned, self.ticket.take(), terms, now, rng).unwrap();
        self.phase = Phase::Online(endpoint);
    }

    pub(crate) fn handle_bytes(&mut self, bytes: &[u8], time: u64, rng: &mut ChaCha20Rng) {
        let now = self.now(time);
        match &mut self.phase {
            Phase::Offline(_) => {}
            Phase::Pairing(endpoint) => endpoint.handle_bytes(bytes, now, rng),
            Phase::Online(endpoint) => endpoint.handle_bytes(bytes, now, rng),
        }
        self.process_endpoint(time, rng);
    }

    pub(crate) fn next_time(&self) -> Option<u64> {
        match &self.phase {
            Phase::Offline(at) => *at,
            Phase::Pairing(endpoint) => endpoint.poll_timeout().map(|at| at.0),
            Phase::Online(endpoint) => endpoint.poll_timeout().map(|at| at.0),
        }
    }

    pub(crate) fn handle_timeout(&mut self, time: u64, rng: &mut ChaCha20Rng) {
        if self.next_time().is_none_or(|at| at > time) {
            return;
        }
        let now = self.now(time);
        match &mut self.phase {
            Phase::Offline(_) => {}
            Phase::Pairing(endpoint) => endpoint.handle_timeout(now),
            Phase::Online(endpoint) => endpoint.handle_timeout(now),
        }
        self.process_endpoint(time, rng);
    }

    /// Processes the endpoint's pending output and events, then sends queued samples and messages.
    fn process_endpoint(&mut self, time: u64, rng: &mut ChaCha20Rng) {
        self.transmit();
        if let Phase::Pairing(endpoint) = &mut self.phase
            && let Some(outcome) = endpoint.poll_outcome()
        {
            self.code = None;
            match (outcome, self.link) {
                (Ok(Granted { identity, gateway: pinned, .. }), Some((_, channel))) => {
                    self.paired = Some(Paired { identity: Arc::new(identity), pinned });
                    self.log_in(channel, time, rng);
                }
                (outcome, _) => {
                    self.faults.extend(outcome.err());
                    self.hangup = true;
                    self.go_offline(None);
                }
            }
        }
        while let Phase::Online(endpoint) = &mut self.phase
            && let Some(event) = endpoint.poll_event()
        {
            self.handle_event(event, time, rng);
        }
        self.send_vitals(time);
        self.consult(time);
    }

    /// Returns a paired patient's conversation with staff, starting it on first use.
    pub fn converse(&mut self) -> &mut Conversation {
        let (Some(Paired { identity, pinned }), Role::Patient(memory)) = (&self.paired, &mut self.role)
        else {
            panic!("the client is not a paired patient");
        };
        memory.conversation.get_or_insert_with(|| Conversation::new(identity, &pinned.alerts, &self.wearer))
    }

    pub(crate) fn consult(&mut self, time: u64) {
        let now = self.now(time);
        if let (
            Role::Patient(PatientMemory { conversation: Some(conversation), .. }),
            Phase::Online(endpoint),
        ) = (&mut self.role, &mut self.phase)
        {
            conversation.send_next_request(endpoint, now);
        }
        self.transmit();
    }

    fn handle_event(&mut self, event: Event, time: u64, rng: &mut ChaCha20Rng) {
        if let Role::Patient(PatientMemory { conversation: Some(conversation), .. }) = &mut self.role {
            conversation.handle_event(&event);
        }
        let connection = self.link;
        if let Event::Established { suite, resumed, .. } = &event {
            assert_eq!(*suite, self.suites[0], "the session must use the first cipher suite offered");
            let (full, by_token) = self.logins;
            self.logins = if *resumed { (full, by_token + 1) } else { (full + 1, by_token) };
        }
        match &event {
            Event::Alert { alert, epoch } => {
                if let (Role::Patient(memory), Some(_)) = (&mut self.role, epoch) {
                    memory.by_broadcast += 1;
                }
                self.take_alert(alert, time);
            }
            Event::Probe(probe) => self.send_receipt(probe, Stage::Decrypted, self.now(time)),
            Event::VitalsAcked(seq) => {
                if let Role::Wearable(memory) = &mut self.role {
                    memory.in_flight = None;
                    while let Some(sample) = memory.unsent.pop_front_if(|sample| sample.seq <= *seq) {
                        memory.acked.insert(sample.seq);
                        memory.just_acked.push(sample.seq);
                    }
                }
            }
            Event::Disconnected(farewell) => {
                self.transmit();
                self.hangup = true;
                let retry = matches!(farewell, DisconnectReason::Shutdown | DisconnectReason::Spent)
                    .then(|| backoff(time, rng));
                self.go_offline(retry);
            }
            Event::Closed(fault) => {
                self.transmit();
                self.faults.push(fault.clone());
                self.hangup = true;
                let is_final = matches!(
                    fault,
                    Fault::DeniedGateway | Fault::Refused(Refusal::NotPaired | Refusal::OtherGateway)
                );
                self.go_offline((!is_final).then(|| backoff(time, rng)));
            }
            _ => {}
        }
        if let Event::Ticket { ticket, .. } = event {
            self.ticket = Some(ticket);
        } else {
            self.events.extend(connection.map(|(id, _)| (id, event)));
        }
    }

    fn take_alert(&mut self, alert: &Alert, time: u64) {
        let now = self.now(time);
        let Role::Patient(memory) = &mut self.role else { return };
        if alert.expires() <= now.wall {
            return;
        }
        if memory.seen.insert(alert.id(), alert.clone()).is_none() {
            memory.shown.push(alert.id());
        }
        self.send_receipt(alert, Stage::Decrypted, now);
    }

    pub(crate) fn acknowledge(&mut self, alert: AlertId, time: u64) {
        let Role::Patient(memory) = &self.role else { return };
        if let Some(alert) = memory.seen.get(&alert).cloned() {
            self.send_receipt(&alert, Stage::Acknowledged, self.now(time));
            self.transmit();
        }
    }

    pub(crate) fn call_for_help(&mut self, time: u64) {
        let now = self.now(time);
        if let Phase::Online(endpoint) = &mut self.phase {
            endpoint.say(&FromClient::Help(Help { is_needed: true, ms_ago: 0 }), now).unwrap();
        }
        self.transmit();
    }

    fn send_receipt(&mut self, alert: &Alert, stage: Stage, now: Now) {
        let (Some(Paired { identity, pinned }), ClientId::Patient(patient)) = (&self.paired, &self.id) else {
            return;
        };
        let (Some(key), Phase::Online(endpoint)) = (&identity.receipts, &mut self.phase) else { return };
        let receipt = Receipt::sign(alert, stage, now.wall, patient, &pinned.alerts, key);
        endpoint.say(&FromClient::Receipt(&receipt), now).unwrap();
    }

    pub(crate) fn measure(&mut self, samples: usize, time: u64) {
        let heart_rate = || vec![KnownQuantity::HEART_RATE.measured(72, 0)];
        self.take((0..samples).map(|_| (None, heart_rate())), time);
    }

    /// Queues and sends one sample of `quantities`, stamped with the wearable's wall clock.
    pub(crate) fn feel(&mut self, quantities: Vec<Quantity>, time: u64) {
        let wall = self.now(time).wall;
        self.take([(Some(wall), quantities)], time);
    }

    fn take(&mut self, measured: impl IntoIterator<Item = (Option<UnixMillis>, Vec<Quantity>)>, time: u64) {
        let Role::Wearable(memory) = &mut self.role else { return };
        for (wall, quantities) in measured {
            memory.unsent.push_back(Sample {
                seq: Seq(memory.next_seq),
                boot: memory.boot,
                taken: SampleTime { since_boot_ms: time, wall },
                simulated: true,
                quantities,
            });
            memory.next_seq += 1;
        }
        self.send_vitals(time);
        self.transmit();
    }

    /// Sends the oldest samples, one batch at a time. Samples stay queued until they are acknowledged.
    fn send_vitals(&mut self, time: u64) {
        let now = self.now(time);
        let (Role::Wearable(memory), Phase::Online(endpoint)) = (&mut self.role, &mut self.phase) else {
            return;
        };
        if !endpoint.is_established() || memory.in_flight.is_some() || memory.unsent.is_empty() {
            return;
        }
        let samples = memory.unsent.iter().take(MAX_SAMPLES).cloned().collect();
        let batch = VitalsBatch { previous: memory.previous, samples };
        endpoint.say(&FromClient::Vitals(&batch), now).unwrap();
        memory.in_flight = batch.last();
        memory.previous = batch.hash();
    }

    pub(crate) fn disconnect(&mut self, farewell: DisconnectReason, time: u64) {
        let now = self.now(time);
        if let Phase::Online(endpoint) = &mut self.phase {
            endpoint.disconnect(farewell, now);
            self.transmit();
            self.hangup = true;
        }
        self.ticket = None;
        self.go_offline(None);
    }

    /// Takes the client offline and returns its established endpoint, for use as an eavesdropper.
    pub(crate) fn detach_endpoint(&mut self) -> Option<ClientEndpoint> {
        match std::mem::replace(&mut self.phase, Phase::Offline(None)) {
            Phase::Online(endpoint) if endpoint.is_established() => Some(endpoint),
            _ => None,
        }
    }

    pub(crate) fn stay_offline(&mut self) {
        self.go_offline(None);
    }

    pub(crate) fn come_back(&mut self, time: u64) {
        if matches!(self.phase, Phase::Offline(None)) && (self.is_paired() || self.code.is_some()) {
            self.phase = Phase::Offline(Some(time));
        }
    }

    pub(crate) fn connection_lost(&mut self, time: u64, rng: &mut ChaCha20Rng) {
        let stays_out = matches!(self.phase, Phase::Offline(None));
        // A pairing code allows one attempt, and the interrupted attempt may have consumed it.
        let lost_while_pairing = matches!(self.phase, Phase::Pairing(_));
        if lost_while_pairing {
            self.code = None;
        }
        let retry = !stays_out && (self.is_paired() || self.code.is_some());
        self.go_offline(retry.then(|| backoff(time, rng)));
    }

    pub(crate) fn crash(&mut self, time: u64, rng: &mut ChaCha20Rng) {
        if let Role::Wearable(memory) = &mut self.role {
            memory.boot = BootId(rng.next_u64());
            self.ticket = None;
        }
        if let Role::Patient(PatientMemory { conversation: Some(conversation), .. }) = &mut self.role {
            conversation.restart();
        }
        self.events.clear();
        self.connection_lost(time, rng);
    }

    fn go_offline(&mut self, retry: Option<u64>) {
        if let Role::Wearable(memory) = &mut self.role {
            memory.in_flight = None;
        }
        self.phase = Phase::Offline(retry);
        if !self.hangup {
            self.link = None;
            self.output.clear();
        }
    }

    fn transmit(&mut self) {
        match &mut self.phase {
            Phase::Offline(_) => {}
            Phase::Pairing(endpoint) => self.output.extend(std::iter::from_fn(|| endpoint.poll_transmit())),
            Phase::Online(endpoint) => self.output.extend(std::iter::from_fn(|| endpoint.poll_transmit())),
        }
    }

    pub(crate) fn take_output(&mut self) -> Vec<Vec<u8>> {
        std::mem::take(&mut self.output)
    }

    pub(crate) fn take_events(&mut self) -> Vec<(ConnId, Event)> {
        std::mem::take(&mut self.events)
    }

    /// Whether the client has closed its connection since the last call.
    pub(crate) fn take_hangup(&mut self) -> bool {
        let hangup = std::mem::take(&mut self.hangup);
        if hangup {
            self.link = None;
        }
        hangup
    }

    fn now(&self, time: u64) -> Now {
        now_at(time, self.skew_ms)
    }
}

/// Returns the time of the next connection attempt: 500 ms from now plus up to 500 ms of jitter.
fn backoff(time: u64, rng: &mut ChaCha20Rng) -> u64 {
    time + 500 + rng.next_u64() % 500
}
