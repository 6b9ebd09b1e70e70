//! A well-behaved test gateway that tracks the device's keys, status and samples. Each test case reuses its protocol
//! steps and injects one fault.

use std::{collections::BTreeMap, time::Duration};

use host::{Clock, entropy::system_rng};
use protocol::{
    cadence::Settings,
    credential::{GatewayIdentity, PinnedClient},
    endpoint::gateway::{Event, Next, Work},
    error::Fault,
    handshake::{
        responder::{ClaimedProof, Login},
        resume::TOKEN_LIFETIME,
    },
    id::{DoctorId, Seq, WearableName},
    image::Header,
    incarnation::SignedIncarnation,
    message::{FromGateway, Instruction},
    pairing::{code::PairingCode, responder::Enrolment},
    status::DeviceStatus,
    vitals::{Sample, VitalsBatch},
};
use rand_core::Rng as _;
use tokio::net::TcpListener;

use super::device_connection::{DeviceConnection, Incoming};

/// Timeout for the device's next login message or its next sample, which is expected once a second.
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);

/// A test case's pass or fail result, with the observed behaviour for the report.
pub(super) type Outcome = Result<String, String>;

/// The well-behaved test gateway and its record of the device under test.
#[derive(Debug)]
pub(super) struct TestGateway {
    listener: TcpListener,
    clock: Clock,
    code: PairingCode,
    wait: Duration,
    pub(super) identity: GatewayIdentity,
    pub(super) old_image: Option<Header>,
    pinned: Option<PinnedClient>,
    name: Option<WearableName>,
    pub(super) status: Option<DeviceStatus>,
    came: bool,
    /// Whether waiting for the device to connect has timed out.
    pub(super) is_gone: bool,
    /// The highest sequence number acknowledged to the device.
    acknowledged: Seq,
    /// Samples received but not yet acknowledged.
    owed: BTreeMap<Seq, Sample>,
    /// The last sequence number received in this session, or 0 if none.
    sent: Seq,
}

impl TestGateway {
    pub(super) fn new(
        listener: TcpListener,
        code: Option<PairingCode>,
        old_image: Option<Header>,
        wait: Duration,
    ) -> Result<Self, String> {
        Ok(Self {
            listener,
            clock: Clock::start(),
            code: code.unwrap_or_else(|| PairingCode::generate(&mut system_rng())),
            wait,
            identity: new_identity()?,
            old_image,
            pinned: None,
            name: None,
            status: None,
            came: false,
            is_gone: false,
            acknowledged: Seq(0),
            owed: BTreeMap::new(),
            sent: Seq(0),
        })
    }

    pub(super) const fn code(&self) -> PairingCode {
        self.code
    }

    /// Returns whether no device has connected at all.
    pub(super) const fn never_connected(&self) -> bool {
        !self.came
    }

    /// Returns a one-line description of the device.
    pub(super) fn device(&self) -> Option<String> {
        let name = self
            .name
            .as_ref()
            .map(ToString::to_string)
            .or_else(|| self.pinned.as_ref().map(|pinned| pinned.id.to_string()))?;
        Some(match &self.status {
            Some(DeviceStatus { firmware, .. }) => {
                format!("{name} ({} for {})", firmware.name, firmware.hardware)
            }
            None => name,
        })
    }

    /// Waits for the device's next connection.
    pub(super) async fn accept(&mut self) -> Result<DeviceConnection, String> {
        match tokio::time::timeout(self.wait, self.listener.accept()).await {
            Ok(Ok((stream, _))) => {
                self.came = true;
                stream.set_nodelay(true).ok();
                Ok(DeviceConnection::new(stream, self.clock))
            }
            Ok(Err(error)) => Err(format!("cannot accept the connection: {error}")),
            Err(_) => {
                self.is_gone = true;
                Err(format!("the device did not reconnect within {} s", self.wait.as_secs()))
            }
        }
    }

    /// Pairs the device and completes its first login.
    pub(super) async fn pair(&mut self) -> Result<DeviceConnection, String> {
        loop {
            let mut talk = self.accept().await?;
            match talk.receive(RESPONSE_TIMEOUT).await {
                Incoming::Event(Event::Work(Work::Pair(pairing))) => {
                    if pairing.selector() != self.code.selector {
                        talk.endpoint.refuse(Fault::DeniedCodeUnknown, talk.now());
                        talk.flush().await;
                        continue;
                    }
                    let answered = pairing.answer(&self.code.password, 2, &mut system_rng());
                    let (state, frame) = answered.map_err(|fault| fault.to_string())?;
                    talk.endpoint.proceed(Next::Enrol(state), frame, talk.now());
                    match talk.receive(RESPONSE_TIMEOUT).await {
                        Incoming::Event(Event::Work(Work::Enrol(enrolment))) => {
                            self.enrol(&mut talk, &enrolment)?;
                        }
                        other => return Err(unexpected("the device's keys (PAIR_ENROL)", &other)),
                    }
                    return self.log_in_after_pairing(talk).await;
                }
                // The device is still paired with another gateway.
                Incoming::Event(Event::Work(_)) => {
                    return Err("the device logs in instead of pairing: open its pairing window first".into());
                }
                Incoming::HungUp => {}
                other => return Err(unexpected("PAIR_START", &other)),
            }
        }
    }

    fn enrol(&mut self, talk: &mut DeviceConnection, enrolment: &Enrolment) -> Result<(), String> {
        let client = enrolment.wanted().cloned().ok_or("the device sent no device id")?;
        let pinned = enrolment.binding(client.clone()).map_err(|fault| fault.to_string())?;
        let granted = enrolment.grant(client, &self.identity, None, &mut system_rng());
        let frame = granted.map_err(|fault| fault.to_string())?;
        self.name = enrolment.name().cloned();
        self.pinned = Some(pinned);
        talk.endpoint.proceed(Next::Login, frame, talk.now());
        Ok(())
    }

    /// Completes the login that follows pairing, on the same connection or a new one.
    async fn log_in_after_pairing(&mut self, mut talk: DeviceConnection) -> Result<DeviceConnection, String> {
        match talk.receive(RESPONSE_TIMEOUT).await {
            Incoming::Event(Event::Work(Work::Login(login))) => self.complete(&mut talk, login).await?,
            Incoming::HungUp => return self.connect().await,
            other => return Err(unexpected("a login with the new keys", &other)),
        }
        Ok(talk)
    }

    /// Accepts the next connection and waits for its HELLO. Resumption tokens are rejected to force a full login.
    pub(super) async fn accept_hello(&mut self) -> Result<(DeviceConnection, Login), String> {
        let mut talk = self.accept().await?;
        loop {
            match talk.receive(RESPONSE_TIMEOUT).await {
                Incoming::Event(Event::Work(Work::Login(login))) => return Ok((talk, login)),
                Incoming::Event(Event::Work(Work::Resume(_))) => {
                    talk.endpoint.refuse(Fault::DeniedToken, talk.now());
                }
                // The device abandoned this connection, so wait for the next.
                Incoming::HungUp => talk = self.accept().await?,
                other => return Err(unexpected("HELLO", &other)),
            }
        }
    }

    /// Establishes a normal session in live streaming mode.
    pub(super) async fn connect(&mut self) -> Result<DeviceConnection, String> {
        let (mut talk, login) = self.accept_hello().await?;
        self.complete(&mut talk, login).await?;
        Ok(talk)
    }

    async fn complete(&mut self, talk: &mut DeviceConnection, login: Login) -> Result<(), String> {
        let answered = login.answer(&self.identity, talk.now(), &mut system_rng());
        let (state, frame) = answered.map_err(|fault| fault.to_string())?;
        talk.endpoint.proceed(Next::Proof(state), frame, talk.now());
        let proof = self.proof(talk).await?;
        let (established, frame) = self.verify(talk, proof)?;
        talk.endpoint.proceed(established, frame, talk.now());
        self.sent = Seq(0);
        let (token, expires) = (token(), talk.now().wall + TOKEN_LIFETIME);
        talk.endpoint.welcome(token, expires, talk.now()).map_err(|fault| fault.to_string())?;
        talk.queue_message(&FromGateway::Life(SignedIncarnation::default()))
            .map_err(|fault| fault.to_string())?;
        let live = FromGateway::Instruction(&Instruction::Settings(Settings::LIVE));
        talk.queue_message(&live).map_err(|fault| fault.to_string())
    }

    pub(super) async fn proof(&self, talk: &mut DeviceConnection) -> Result<ClaimedProof, String> {
        match talk.receive(RESPONSE_TIMEOUT).await {
            Incoming::Event(Event::Work(Work::Proof(proof))) => Ok(proof),
            other => Err(unexpected("the login proof", &other)),
        }
    }

    /// Verifies the device's login proof and returns the session and its confirmation record.
    pub(super) fn verify(
        &self,
        talk: &DeviceConnection,
        proof: ClaimedProof,
    ) -> Result<(Next, Vec<u8>), String> {
        let verified = proof.verify(self.pinned.as_ref(), talk.now());
        let (established, frame) =
            verified.map_err(|fault| format!("the device's login proof is invalid: {fault}"))?;
        Ok((Next::Session(established.session), frame))
    }

    /// Receives the next batch and checks that no sample is missing since the last acknowledgement and that resent
    /// samples are unchanged.
    pub(super) async fn vitals(&mut self, talk: &mut DeviceConnection) -> Result<VitalsBatch, String> {
        loop {
            match talk.receive(RESPONSE_TIMEOUT).await {
                Incoming::Event(Event::Vitals(batch)) => {
                    self.check_batch(&batch)?;
                    return Ok(batch);
                }
                Incoming::Event(Event::Status(status)) => self.status = Some(status),
                Incoming::Event(Event::FirmwareStatus(_) | Event::Waveform(_)) => {}
                other => return Err(unexpected("vitals", &other)),
            }
        }
    }

    fn check_batch(&mut self, batch: &VitalsBatch) -> Result<(), String> {
        let owed = self.owed.first_key_value().map_or(self.acknowledged.0 + 1, |(owed, _)| owed.0);
        // A session must start with the unacknowledged samples; further batches may follow before they are
        // acknowledged.
        let mut next = if self.sent > Seq(0) { self.sent.0 + 1 } else { owed };
        for sample in batch.samples.iter().filter(|_| self.acknowledged > Seq(0)) {
            if sample.seq.0 > next {
                return Err(format!("sample {next} is missing: the device continued with {}", sample.seq.0));
            }
            next = sample.seq.0 + 1;
        }
        self.sent = batch.last().unwrap_or(self.sent);
        for sample in batch.samples.iter().filter(|sample| sample.seq > self.acknowledged) {
            if self.owed.get(&sample.seq).is_some_and(|before| before != sample) {
                return Err(format!("sample {} was resent with different content", sample.seq.0));
            }
            self.owed.insert(sample.seq, sample.clone());
        }
        Ok(())
    }

    /// Acknowledges all samples up to `seq`, which allows the device to delete them.
    pub(super) fn acknowledge(&mut self, talk: &mut DeviceConnection, seq: Seq) -> Result<(), String> {
        self.acknowledged = self.acknowledged.max(seq);
        self.owed.retain(|owed, _| *owed > seq);
        talk.queue_message(&FromGateway::VitalsAck(seq)).map_err(|fault| fault.to_string())
    }

    /// Receives and acknowledges batches until a new sample has arrived and none is outstanding. Returns the last
    /// sequence number.
    pub(super) async fn receive_new_vitals(&mut self, talk: &mut DeviceConnection) -> Result<Seq, String> {
        loop {
            let batch = self.vitals(talk).await?;
            let last = batch.last().unwrap_or(Seq(0));
            let is_new = last > self.acknowledged;
            self.acknowledge(talk, last)?;
            if is_new && self.owed.is_empty() {
                return Ok(last);
            }
        }
    }

    /// Receives and acknowledges the next batch. Fails if it repeats a sample that was acknowledged or already sent in
    /// this session.
    pub(super) async fn receive_without_repeats(
        &mut self,
        talk: &mut DeviceConnection,
    ) -> Result<Seq, String> {
        let had = self.sent.max(self.acknowledged);
        let batch = self.vitals(talk).await?;
        if let Some(again) = batch.samples.iter().find(|sample| sample.seq <= had) {
            return Err(format!(
                "sample {} was resent although all samples up to {} had been received",
                again.seq.0, had.0
            ));
        }
        let last = batch.last().unwrap_or(had);
        self.acknowledge(talk, last)?;
        Ok(last)
    }

    /// Checks that after a fault the device reconnects automatically and has lost no samples.
    pub(super) async fn recover(&mut self) -> Result<(), String> {
        let mut talk = self
            .connect()
            .await
            .map_err(|error| format!("during recovery with the good gateway: {error}"))?;
        let taken = self.receive_new_vitals(&mut talk).await;
        talk.flush().await;
        talk.disconnect().await;
        taken.map(drop).map_err(|error| format!("during recovery with the good gateway: {error}"))
    }

    /// Waits for the device to disconnect. Fails if it stays connected or continues the exchange.
    pub(super) async fn expect_disconnect(
        &mut self,
        talk: &mut DeviceConnection,
        so_far: &str,
    ) -> Result<(), String> {
        loop {
            match talk.receive(RESPONSE_TIMEOUT).await {
                Incoming::HungUp => return Ok(()),
                // This batch may have been sent before the device saw the fault.
                Incoming::Event(Event::Vitals(batch)) if talk.endpoint.is_established() => {
                    self.check_batch(&batch)?;
                }
                Incoming::Event(Event::Status(_) | Event::FirmwareStatus(_) | Event::Waveform(_))
                    if talk.endpoint.is_established() => {}
                Incoming::Event(Event::Disconnected(_)) => return Ok(()),
                Incoming::Nothing => return Err(format!("{so_far}, but the device stayed connected")),
                Incoming::Event(event) => {
                    return Err(format!(
                        "{so_far}, but the device continued with {}",
                        describe_event(&event)
                    ));
                }
            }
        }
    }
}

/// Generates temporary gateway keys for one run.
pub(super) fn new_identity() -> Result<GatewayIdentity, String> {
    let doctor = "CHECK".parse::<DoctorId>().map_err(|error| error.to_string())?;
    Ok(GatewayIdentity::generate(doctor, [0; 32], &mut system_rng()))
}

fn describe_event(event: &Event) -> String {
    match event {
        Event::Work(Work::Login(_)) => "HELLO".into(),
        Event::Work(Work::Resume(_)) => "RESUME".into(),
        Event::Work(Work::Pair(_)) => "PAIR_START".into(),
        Event::Work(Work::Enrol(_)) => "PAIR_ENROL".into(),
        Event::Work(Work::Proof(_)) => "a login proof".into(),
        Event::Vitals(batch) => format!("vitals up to {}", batch.last().unwrap_or(Seq(0)).0),
        Event::Closed(fault) => format!("unreadable data: {fault}"),
        Event::Disconnected(farewell) => format!("a disconnect message ({farewell})"),
        other => format!("{other:?}"),
    }
}

pub(super) fn unexpected(wanted: &str, heard: &Incoming) -> String {
    match heard {
        Incoming::Nothing => {
            format!("expected {wanted}, but received nothing within {} s", RESPONSE_TIMEOUT.as_secs())
        }
        Incoming::HungUp => format!("expected {wanted}, but the device disconnected"),
        Incoming::Event(event) => format!("expected {wanted}, but received {}", describe_event(event)),
    }
}

/// Returns a random resumption token that is never accepted, so that every login is tested in full.
fn token() -> [u8; 16] {
    let mut token = [0; 16];
    system_rng().fill_bytes(&mut token);
    token
}
