//! Runs a real gateway in this process, with one wearable per patient sending a sample each second over TCP.

use std::{net::SocketAddr, path::Path, sync::Arc, time::Duration};

use gateway::{
    app::{DATABASE, Gateway},
    config::{Config, ConfigFile},
    keyfile,
};
use gateway_store::Store;
use host::{Clock, datadir::DataDir, entropy::system_rng};
use protocol::{
    credential::{ClientIdentity, ClientKind, LoginKey, PinnedClient},
    id::{ClientId, DeviceId, PatientId},
};
use tempfile::TempDir;
use tokio::{
    net::TcpListener,
    runtime::{Builder, Runtime},
};

use crate::{cpu_time, history_cost, live_wearables::LiveWearables, table};

/// A gateway and its wearables.
#[derive(Debug)]
pub struct Clinic {
    /// The gateway's clock, used for all measurements.
    pub clock: Clock,
    gateway: Gateway,
    /// The runtime that runs the gateway.
    runtime: Runtime,
    /// The wearables' runtime. It runs on the measuring thread, so that its CPU time is not attributed to the gateway.
    wearables: Runtime,
    hearts: LiveWearables,
    patients: usize,
    _folder: TempDir,
}

impl Clinic {
    /// Starts a gateway and connects one wearable per patient. Samples are backdated by `late`.
    #[must_use]
    pub fn open(patients: usize, late: Duration) -> Self {
        // Use the target directory: the default temporary directory may be in RAM, where commits are unrealistically
        // fast.
        let folder = tempfile::tempdir_in(table::target()).unwrap();
        let home = folder.path().join("gateway-D001");
        let runtime = Runtime::new().unwrap();
        let devices: Vec<Arc<ClientIdentity>> = runtime.block_on(pair(&home, patients));
        let mut config = Config::new("D001".parse().unwrap(), home);
        config.listen = "127.0.0.1:0".parse().unwrap();
        config.wearable_listen = config.listen;
        let file = folder.path().join("gateway.toml");
        let portal =
            "[portal]\nlisten = '127.0.0.1:0'\nurl = 'https://app.clinic.example'\npush_services = []";
        std::fs::write(&file, portal).unwrap();
        let (clock, (_, extra)) = (Clock::start(), ConfigFile::read_with_extra(&file).unwrap());
        let gateway = runtime.block_on(Gateway::start_with(&config, extra, clock)).unwrap();

        let wearables = Builder::new_current_thread().enable_all().build().unwrap();
        let (address, pinned) =
            (gateway.facts().wearables, gateway.ward().identity().pinned(ClientKind::Wearable));
        let hearts = wearables.block_on(LiveWearables::connect(address, &pinned, &devices, clock, late));
        Self { clock, gateway, runtime, wearables, hearts, patients, _folder: folder }
    }

    /// Returns the running gateway.
    #[must_use]
    pub const fn gateway(&self) -> &Gateway {
        &self.gateway
    }

    /// Returns the number of patients.
    #[must_use]
    pub const fn patients(&self) -> usize {
        self.patients
    }

    /// Runs `work` on the wearables' runtime. The wearables send samples only during this call.
    pub fn run<T>(&self, work: impl Future<Output = T>) -> T {
        self.wearables.block_on(work)
    }

    /// Returns the gateway's CPU time: that of all threads except the caller's.
    #[must_use]
    pub fn cpu_time() -> Duration {
        history_cost::cpu_time().saturating_sub(cpu_time::now())
    }

    /// Makes a patient's wearable report asystole. Returns the time when sending began and the frame size in bytes.
    pub async fn stop_heart(&self, patient: usize) -> (Duration, usize) {
        self.hearts.stop_heart(patient).await
    }

    /// Starts a TCP echo server for one connection on the gateway's runtime, and returns its address.
    #[must_use]
    pub fn echo(&self) -> SocketAddr {
        let listener = self.runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let address = listener.local_addr().unwrap();
        self.runtime.spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.set_nodelay(true).unwrap();
            let (mut reader, mut writer) = stream.split();
            tokio::io::copy(&mut reader, &mut writer).await.ok();
        });
        address
    }
}

/// Writes the wearables' pairings to the database before the gateway starts.
async fn pair(home: &Path, patients: usize) -> Vec<Arc<ClientIdentity>> {
    let data_dir = DataDir::open(home).unwrap();
    let key = keyfile::obtain(&data_dir).unwrap().key;
    let store = Store::open(&home.join(DATABASE), &key, &"D001".parse().unwrap()).unwrap();
    let identity = |number: usize| ClientIdentity {
        id: ClientId::Wearable(DeviceId::from_random((number as u128).to_be_bytes())),
        login: LoginKey::generate(ClientKind::Wearable, &mut system_rng()).unwrap(),
        receipts: None,
    };
    let devices: Vec<_> = (0..patients).map(identity).map(Arc::new).collect();
    let paired = devices.clone();
    let write = store.write(move |ledger| {
        for (number, device) in paired.iter().enumerate() {
            let patient: PatientId = format!("P{number:04}").parse().unwrap();
            let client =
                PinnedClient { id: device.id.clone(), login: device.login.verifying_key(), receipts: None };
            history_cost::enrol(ledger, &client, &patient)?;
        }
        Ok(())
    });
    write.await.unwrap();
    store.close().await;
    devices
}
