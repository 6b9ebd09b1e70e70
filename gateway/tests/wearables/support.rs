//! Test fixtures: a gateway with one patient, a command runner and a scripted wearable.

use std::{path::PathBuf, process::Stdio, sync::Arc, time::Duration};

use crypto::{Secret, identity::SigningKey};
use gateway::{
    app::{DATABASE, Gateway},
    config::Config,
    keyfile,
};
use gateway_model::{actor::Actor, event::WardEvent};
use gateway_store::{Store, offers::Offer};
use host::{
    Clock,
    datadir::DataDir,
    drive::{self, ClientLink},
    entropy::system_rng,
};
use protocol::{
    cadence::Cadence,
    credential::{ClientIdentity, ClientKind, LoginKey, PinnedClient, PinnedGateway},
    endpoint::{
        client::{ClientEndpoint, Event},
        pairing::{Outcome, PairingEndpoint},
    },
    firmware::Firmware,
    handshake::{Channel, ClientOptions},
    id::{BootId, ClientId, DeviceId},
    image::Header,
    message::{FromClient, Instruction},
    pairing::initiator::Candidate,
    status::{DeviceStatus, LinkQuality},
    time::ClockFlag,
    vitals::{Decimal, SampleTime},
    waveform::{Packed, Signal, Waveform},
};
use serde_json::Value;
use tempfile::TempDir;
use tokio::{
    io::AsyncWriteExt,
    net::TcpStream,
    process::{Child, Command},
    sync::broadcast::Receiver,
};

pub(crate) const PATIENT: &str = "P001";
pub(crate) const BOARD: &str = "board";

/// The timeout for every wait in these tests.
const TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) fn maker(seed: u8) -> SigningKey {
    SigningKey::from_secret(&Secret::new([seed; 32]))
}

/// Returns the status report of a [`BOARD`] device that runs firmware `version`.
pub(crate) fn status(version: u32) -> DeviceStatus {
    DeviceStatus {
        cadence: Cadence::UNTOLD,
        battery: None,
        link: LinkQuality::default(),
        waiting: 0,
        lost: 0,
        firmware: Firmware { name: format!("fw {version}"), version, hardware: BOARD.parse().unwrap() },
        update: None,
    }
}

pub(crate) struct Clinic {
    gateway: Gateway,
    folder: TempDir,
    clock: Clock,
}

impl Clinic {
    pub(crate) async fn open() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let home = folder.path().join("gateway-D001");
        enrol_patient(&home).await;
        let mut config = Config::new("D001".parse().unwrap(), home);
        config.listen = "127.0.0.1:0".parse().unwrap();
        config.wearable_listen = config.listen;
        let clock = Clock::start();
        Self { gateway: Gateway::start(&config, clock).await.unwrap(), folder, clock }
    }

    /// Runs a gateway command and returns its exit status, standard output and standard error.
    pub(crate) async fn run_command(&self, arguments: &[&str], input: &str) -> (i32, String, String) {
        let mut child = self.start(arguments);
        // A command that reads no input may have exited already.
        child.stdin.take().unwrap().write_all(input.as_bytes()).await.ok();
        command_output(child).await
    }

    /// Starts a gateway command without waiting for it.
    pub(crate) fn start(&self, arguments: &[&str]) -> Child {
        let mut command = Command::new(env!("CARGO_BIN_EXE_gateway"));
        command.args(arguments).arg("--data-dir").arg(&self.gateway.facts().data_dir);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        command.spawn().unwrap()
    }

    /// Runs a gateway command that must succeed, and returns its JSON output.
    pub(crate) async fn json(&self, arguments: &[&str]) -> Value {
        let (code, stdout, err) = self.run_command(&[arguments, &["--json"]].concat(), "").await;
        assert_eq!(code, 0, "{arguments:?}: {err}");
        serde_json::from_str(&stdout).unwrap()
    }

    pub(crate) fn file(&self, name: &str, content: &[u8]) -> String {
        let path: PathBuf = self.folder.path().join(name);
        std::fs::write(&path, content).unwrap();
        path.to_str().unwrap().to_owned()
    }

    /// Writes a firmware image signed by the test manufacturer and returns its path.
    pub(crate) fn image(&self, body: &[u8], hardware: &str, version: u32) -> String {
        let header = Header::sign(body, &hardware.parse().unwrap(), version, &maker(1)).unwrap();
        self.file("image", &[header.bytes(), body].concat())
    }

    /// Writes the test manufacturer's public key and returns its path.
    pub(crate) fn maker(&self) -> String {
        let key = hex::encode(maker(1).verifying_key().to_bytes());
        self.file("maker.pub", format!("{key}\n").as_bytes())
    }

    /// Requests a waveform from wearable W001.
    pub(crate) async fn ask_waveform(&self, signal: &str, seconds: u16) {
        let signal = Signal::ALL.iter().find(|known| known.to_string() == signal).unwrap();
        self.gateway
            .ward()
            .devices()
            .ask_waveform("W001", *signal, seconds, &Actor::program("a test"))
            .await
            .unwrap();
    }

    /// Subscribes to the ward's events.
    pub(crate) fn watch(&self) -> Receiver<WardEvent> {
        self.gateway.ward().subscribe()
    }

    async fn dial(&self) -> TcpStream {
        TcpStream::connect(self.gateway.facts().wearables).await.unwrap()
    }

    async fn pairing(&self, name: &str, code: &str) -> (TcpStream, Outcome) {
        let candidate = Candidate {
            kind: ClientKind::Wearable,
            wanted: Some(ClientId::Wearable(DeviceId::from_random([7; 16]))),
            name: Some(name.parse().unwrap()),
            login: LoginKey::generate(ClientKind::Wearable, &mut system_rng()).unwrap(),
            receipts: None,
        };
        let code = code.parse().unwrap();
        let endpoint =
            PairingEndpoint::start(candidate, code, Channel::Plain, self.clock.now(), &mut system_rng());
        drive::pair(self.dial().await, endpoint, self.clock).await.unwrap()
    }

    pub(crate) async fn try_pair(&self, name: &str, code: &str) -> Outcome {
        self.pairing(name, code).await.1
    }

    /// Pairs a wearable for the patient and logs it in.
    pub(crate) async fn pair(&self, name: &str, more: &[&str]) -> Device {
        let ask = [&["pair", "--wearable", "--patient", PATIENT][..], more].concat();
        let offer = self.json(&ask).await;
        let (stream, outcome) = self.pairing(name, offer["code"].as_str().unwrap()).await;
        let granted = outcome.unwrap();
        self.log_in(stream, Arc::new(granted.identity), granted.gateway).await
    }

    async fn log_in(
        &self,
        stream: TcpStream,
        identity: Arc<ClientIdentity>,
        pinned: PinnedGateway,
    ) -> Device {
        let terms = ClientOptions::of(ClientKind::Wearable, Channel::Plain, ClockFlag::None);
        let (known, now) = (Arc::clone(&identity), self.clock.now());
        let endpoint = ClientEndpoint::connect(known, pinned.clone(), None, terms, now, &mut system_rng());
        let link = ClientLink::new(stream, endpoint.unwrap(), self.clock);
        let mut device = Device { link, identity, pinned, standing: None };
        while !matches!(device.next().await, Event::Ticket { .. }) {}
        // The gateway sends the device's settings as the last step of a login.
        device.standing = Some(device.instruction().await);
        device
    }

    pub(crate) async fn log_in_again(&self, device: Device) -> Device {
        let Device { identity, pinned, .. } = device;
        self.log_in(self.dial().await, identity, pinned).await
    }

    /// Waits until no wearable is connected.
    pub(crate) async fn wait_until_gone(&self) {
        let gone = async {
            while self.json(&["status"]).await["wearables_connected"] != 0 {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(TIMEOUT, gone).await.unwrap();
    }
}

/// Waits for a command and returns its exit status, standard output and standard error.
pub(crate) async fn command_output(process: Child) -> (i32, String, String) {
    let ended = tokio::time::timeout(TIMEOUT, process.wait_with_output()).await.unwrap().unwrap();
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
    (ended.status.code().unwrap(), text(ended.stdout), text(ended.stderr))
}

/// Enrols a patient client directly in the store. The client never connects.
async fn enrol_patient(home: &std::path::Path) {
    let data_dir = DataDir::open(home).unwrap();
    let key = keyfile::obtain(&data_dir).unwrap().key;
    let store = Store::open(&home.join(DATABASE), &key, &"D001".parse().unwrap()).unwrap();
    let client = PinnedClient {
        id: ClientId::Patient(PATIENT.parse().unwrap()),
        login: LoginKey::generate(ClientKind::Patient, &mut system_rng()).unwrap().verifying_key(),
        receipts: Some(maker(2).verifying_key()),
    };
    let now = Clock::start().now().wall;
    let offer = Offer {
        code: "BCD-EFG-HJ3".parse().unwrap(),
        kind: ClientKind::Patient,
        patient: PATIENT.parse().unwrap(),
        replaces: false,
        created: now,
        expires: now + Duration::from_secs(600),
        tries_left: 3,
        network: None,
    };
    let paired = store.write(move |ledger| {
        ledger.create_offer(&offer)?;
        ledger.enrol_pending(&client, None, offer.code.selector, now)?;
        ledger.confirm_enrolment(&client.id, client.login.key_id(), now)
    });
    paired.await.unwrap();
    store.close().await;
}

pub(crate) struct Device {
    link: ClientLink<TcpStream>,
    identity: Arc<ClientIdentity>,
    pinned: PinnedGateway,
    /// The instruction that the gateway sent immediately after login.
    pub(crate) standing: Option<Instruction>,
}

impl Device {
    async fn next(&mut self) -> Event {
        tokio::time::timeout(TIMEOUT, self.link.next_event())
            .await
            .expect("timed out waiting for the gateway")
            .unwrap()
    }

    pub(crate) fn send(&mut self, message: &FromClient<'_>) {
        self.link.say(message).unwrap();
    }

    /// Waits for the gateway's next instruction.
    pub(crate) async fn instruction(&mut self) -> Instruction {
        loop {
            match self.next().await {
                Event::Instruction(instruction) => return instruction,
                Event::GatewayTime(_) => {}
                other => panic!("{other:?}"),
            }
        }
    }

    /// Waits until the gateway has processed all earlier messages, and asserts that it sent no instruction. A dummy
    /// firmware request acts as the barrier, because messages are handled in order.
    pub(crate) async fn settle(&mut self) {
        let request = protocol::firmware::FirmwareRequest { image: 0, offset: 0, length: 1 };
        self.send(&FromClient::FirmwareRequest(request));
        let Instruction::Chunk(chunk) = self.instruction().await else {
            panic!("unexpected instruction from the gateway")
        };
        assert_eq!(chunk.image, 0);
    }

    /// Sends `count` waveform samples, numbered from `first`.
    pub(crate) fn wave(&mut self, signal: Signal, first: u64, count: usize) {
        let samples: Vec<i32> = (0..count).map(|n| i32::try_from(n).unwrap()).collect();
        let wave = Waveform {
            signal,
            boot: BootId(7),
            first,
            taken: SampleTime { since_boot_ms: first * 10, wall: None },
            rate_millihertz: 100_000,
            scale: Decimal { mantissa: 5, exponent: -3 },
            unit: "mV".into(),
            simulated: true,
            samples: Packed::pack(&samples).0,
        };
        self.send(&FromClient::Waveform(&wave));
    }

    /// Receives an instruction and, if it requests a waveform, sends `batches`, each given as (first sample number,
    /// count).
    pub(crate) async fn instruction_then_waves(&mut self, batches: &[(u64, usize)]) -> Instruction {
        let asked = self.instruction().await;
        let Instruction::Waveform(request) = &asked else { return asked };
        for (first, count) in batches {
            self.wave(request.signal, *first, *count);
        }
        self.settle().await;
        asked
    }
}
