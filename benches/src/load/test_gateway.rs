//! Runs the `gateway` executable with many paired clients. Each has its own keys, and the pairings are written to the
//! database before start-up.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
    time::Duration,
};

use crypto::identity::SigningKey;
use gateway::{app::DATABASE, keyfile};
use gateway_console::client::Client;
use gateway_model::{
    request::Request,
    view::{AlertReport, BackupView, Status},
};
use gateway_store::Store;
use gateway_ward::identity::new_identity;
use host::{datadir::DataDir, entropy::system_rng};
use protocol::{
    credential::{ClientIdentity, ClientKind, LoginKey, PinnedClient, PinnedGateway},
    id::{ClientId, DeviceId, PatientId},
};
use tempfile::TempDir;
use tokio::time::sleep;

use super::process::{Process, Usage};
use crate::{history_cost, table};

/// Alert text sized so that its frame is as long as the message sent through the comparison servers.
const TEXT: &str = "Fire in the east wing. Leave by the west stairs. Nurses will meet you at the door of the garden, by the old oak.";

/// A gateway port and the clients paired to connect to it.
pub(super) struct PortClients {
    pub(super) address: SocketAddr,
    pub(super) pinned: PinnedGateway,
    pub(super) clients: Vec<Arc<ClientIdentity>>,
}

/// How the gateway's event output on stdout is handled.
#[derive(Clone, Copy)]
pub(super) enum EventOutput {
    /// Event output is discarded, as when the gateway runs as a service or in a terminal.
    Discarded,
    Read,
}

pub(super) struct TestGateway {
    pub(super) patients: PortClients,
    pub(super) wearables: PortClients,
    pub(super) usage: Usage,
    program: PathBuf,
    _process: Process,
    folder: TempDir,
}

impl TestGateway {
    /// Starts a gateway with the given numbers of paired patient clients and wearables. The nth of each belongs to the
    /// nth patient.
    pub(super) async fn open(program: &Path, computers: usize, wearables: usize, lines: EventOutput) -> Self {
        // Use the target directory: the default temporary directory may be in RAM, where commits are unrealistically
        // fast.
        let folder = tempfile::tempdir_in(table::target()).unwrap();
        let home = folder.path().join("data");
        let (doctor, data_dir) = ("D001".parse().unwrap(), DataDir::open(&home).unwrap());
        let store =
            Store::open(&home.join(DATABASE), &keyfile::obtain(&data_dir).unwrap().key, &doctor).unwrap();
        let own = new_identity(&doctor).unwrap();
        let pinned = [ClientKind::Patient, ClientKind::Wearable].map(|kind| own.keys.pinned(kind));
        store.write(move |ledger| ledger.save_identity(&own)).await.unwrap();
        crypto::elgamal::prepare();
        let computers = pair(&store, computers, |number| ClientId::Patient(patient(number))).await;
        let device = |number| ClientId::Wearable(DeviceId::from_random((number as u128).to_be_bytes()));
        let wearables = pair(&store, wearables, device).await;
        store.close().await;
        drop(data_dir);

        let mut command = Command::new(program);
        command.args([
            "--id",
            "D001",
            "--headless",
            "--mdns",
            "no",
            "--web",
            "127.0.0.1:0",
            "--listen",
            "127.0.0.1:0",
        ]);
        command.args(["--wearable-listen", "127.0.0.1:0", "--data-dir"]).arg(&home);
        let mut process = match lines {
            EventOutput::Discarded => Process::start_silent(&mut command),
            EventOutput::Read => Process::start(&mut command, |_| Some(())).unwrap().0,
        };
        let status: Status = loop {
            match Client::connect(&home).await {
                Ok(mut control) => break control.request(&Request::Status {}).await.unwrap(),
                Err(_) => sleep(Duration::from_millis(50)).await,
            }
            assert!(!process.has_ended(), "the gateway exited during start-up");
        };
        let (tls, plain) =
            (status.patients_listen.parse().unwrap(), status.wearables_listen.parse().unwrap());
        let [of_patients, of_wearables] = pinned;
        Self {
            patients: PortClients { address: tls, pinned: of_patients, clients: computers },
            wearables: PortClients { address: plain, pinned: of_wearables, clients: wearables },
            usage: process.usage(),
            program: program.to_owned(),
            _process: process,
            folder,
        }
    }

    /// Runs a gateway command, and returns a text field of its JSON output.
    pub(super) fn ask(&self, arguments: &[&str], field: &str) -> String {
        let mut command = Command::new(&self.program);
        command.args(arguments).args(["--json", "--data-dir"]).arg(self.folder.path().join("data"));
        let output: serde_json::Value = serde_json::from_slice(&command.output().unwrap().stdout).unwrap();
        output[field].as_str().unwrap_or_else(|| panic!("{output}")).to_owned()
    }

    async fn control(&self) -> Client {
        Client::connect(&self.folder.path().join("data")).await.unwrap()
    }

    /// Sets up automatic backups, and waits for the first one.
    pub(super) async fn back_up(&self) {
        let (folder, mut control) =
            (self.folder.path().canonicalize().unwrap().join("backup"), self.control().await);
        std::fs::create_dir(&folder).unwrap();
        let copy =
            control.request(&Request::BackUp { folder: Some(folder.display().to_string()) }).await.unwrap();
        let backup: BackupView = control.request(&Request::Backup { copy, wait_ms: 60_000 }).await.unwrap();
        assert!(backup.last.is_some(), "the first backup failed: {:?}", backup.trouble);
    }

    /// Sends an emergency broadcast to all patients, like `gateway alert`, and returns the report once all receipts are
    /// stored.
    #[expect(clippy::print_stderr, reason = "the warning belongs with the progress output on stderr")]
    pub(super) async fn alert(&self) -> AlertReport {
        let (text, wait_ms, expires_ms) = (TEXT.into(), 120_000, 3_600_000);
        let request = Request::Alert { text, to: None, wait_ms, expires_ms, cancels: None, message: false };
        let mut control = self.control().await;
        let report: AlertReport = control.request(&request).await.unwrap();
        assert_eq!(report.decrypted, self.patients.clients.len(), "every patient must return a receipt");
        if !report.recorded {
            eprintln!(
                "the disk stalled: an alert was sent before it was recorded, so this round is unreliable"
            );
        }
        report
    }
}

fn patient(number: usize) -> PatientId {
    format!("P{number:05}").parse().unwrap()
}

async fn pair(store: &Store, count: usize, id: impl Fn(usize) -> ClientId) -> Vec<Arc<ClientIdentity>> {
    let identity = |id: ClientId| ClientIdentity {
        login: LoginKey::generate(id.kind(), &mut system_rng()).unwrap(),
        receipts: (id.kind() == ClientKind::Patient).then(|| SigningKey::generate(&mut system_rng())),
        id,
    };
    let clients: Vec<_> = (0..count).map(id).map(identity).map(Arc::new).collect();
    let paired = clients.clone();
    let write = store.write(move |ledger| {
        paired.iter().enumerate().try_for_each(|(number, client)| {
            let receipts = client.receipts.as_ref().map(SigningKey::verifying_key);
            let pinned =
                PinnedClient { id: client.id.clone(), login: client.login.verifying_key(), receipts };
            history_cost::enrol(ledger, &pinned, &patient(number))
        })
    });
    write.await.unwrap();
    clients
}
