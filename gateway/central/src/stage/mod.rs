//! The production layout on one machine, for the demo, the measurement and the stories: the files of `deploy/central` as they are, with
//! Debian's programs, in a temporary folder, on a loopback address of its own.
#![expect(
    clippy::missing_errors_doc,
    reason = "always the same: a program of the stage has failed, with what it said"
)]

mod postgres;
pub(crate) mod process;

use std::{
    collections::BTreeMap,
    fs::{self, Permissions},
    net::TcpListener,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Context;
use host::{
    entropy::system_rng,
    exit::{Exit, Stop},
    file::write_private,
};
use rand_core::Rng;
use tempfile::TempDir;

use self::{
    postgres::Postgres,
    process::{Process, command, output},
};

const ADMIT: &str = include_str!("../../../../deploy/central/admit");
const NODE: &str = include_str!("../../../../deploy/central/nats.conf");
const LEAF: &str = include_str!("../../../../deploy/central/leaf.conf");
const CENTRAL: &str = include_str!("../../../../deploy/central/central.toml");

/// Three nodes of NATS, a leaf node for each clinic, and PostgreSQL with its standby. All ends when it is dropped, or its thread ends.
#[derive(Debug)]
pub struct Stage {
    /// Where all of them listen.
    pub address: String,
    pub ports: Ports,
    /// For the pages.
    pub token: String,
    nodes: BTreeMap<usize, Process>,
    leaves: Vec<Process>,
    postgres: Postgres,
    nats: PathBuf,
    folder: TempDir,
}

/// Of each node, and of primary and standby.
#[derive(Debug, Clone, Copy)]
pub struct Ports {
    pub clients: [u16; 3],
    pub leaves: [u16; 3],
    pub cluster: [u16; 3],
    pub postgres: [u16; 2],
}

impl Stage {
    /// Where NATS is, if all is installed.
    pub fn needs() -> Result<PathBuf, Stop> {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let find = |name| {
            let folders = std::env::split_paths(&path).chain(["/usr/sbin".into()]);
            folders.map(|folder| folder.join(name)).find(|file| file.exists())
        };
        let has_others = [find("openssl"), find("setpriv"), postgres::programs()].iter().all(Option::is_some);
        find("nats-server").filter(|_| has_others).ok_or_else(|| {
            Stop::new(
                Exit::Unavailable,
                "programs are missing; first: sudo apt-get install nats-server postgresql openssl util-linux",
            )
        })
    }

    /// With these clinics admitted.
    pub fn open(clinics: &[&str]) -> anyhow::Result<Self> {
        let nats = Self::needs()?;
        // The user of PostgreSQL must get through it; every key in it is its owner's alone.
        let folder = tempfile::Builder::new()
            .prefix("vitalward-central-")
            .tempdir()
            .context("no temporary folder; set TMPDIR")?;
        fs::set_permissions(folder.path(), Permissions::from_mode(0o711))?;
        let [a, b, c, _] = system_rng().next_u32().to_be_bytes();
        let address = format!("127.{}.{b}.{}", a.clamp(1, 254), c.clamp(1, 254));
        let mut held = Vec::new();
        let ports = Ports {
            clients: free(&address, &mut held)?,
            leaves: free(&address, &mut held)?,
            cluster: free(&address, &mut held)?,
            postgres: free(&address, &mut held)?,
        };
        let leaves: Vec<[u16; 1]> =
            clinics.iter().map(|_| free(&address, &mut held)).collect::<Result<_, _>>()?;
        drop(held);
        let servers = ["nats", "postgresql", "central"].map(|name| ("server", name));
        for (kind, name) in servers.into_iter().chain(clinics.iter().map(|name| ("clinic", *name))) {
            output(
                Command::new("sh").args(["-c", ADMIT, "admit", kind, name, &address]).current_dir(&folder),
            )?;
        }
        fs::write(folder.path().join("nats.conf"), NODE)?;
        let mut token = [0; 16];
        system_rng().fill_bytes(&mut token);
        let mut stage = Self {
            postgres: Postgres::start(folder.path(), &address, ports.postgres)?,
            token: hex::encode(token),
            nodes: BTreeMap::new(),
            leaves: Vec::new(),
            address,
            ports,
            nats,
            folder,
        };
        (0..3).try_for_each(|node| stage.start_node(node))?;
        for (name, [port]) in clinics.iter().zip(leaves) {
            stage.start_leaf(name, port)?;
        }
        stage.write_settings()?;
        Ok(stage)
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        self.folder.path()
    }

    /// The settings of `central`.
    #[must_use]
    pub fn settings(&self) -> PathBuf {
        self.path().join("central.toml")
    }

    /// The settings of a clinic's gateway.
    #[must_use]
    pub fn settings_of(&self, clinic: &str) -> PathBuf {
        self.path().join("clinics").join(clinic).join("gateway.toml")
    }

    /// Starts one of the three, with what it had on its disk.
    pub fn start_node(&mut self, node: usize) -> anyhow::Result<()> {
        let (name, Ports { clients, leaves, cluster, .. }) = (format!("nats{node}"), self.ports);
        let mut server = command(&self.nats, self.path(), None);
        server
            .args(["-c", "nats.conf"])
            .env("NODE", &name)
            .env("STORE", &name)
            .env("ROUTES", self.urls("nats", &cluster));
        for (variable, ports) in [("CLIENTS", clients), ("LEAVES", leaves), ("CLUSTER", cluster)] {
            server.env(
                variable,
                format!("{}:{}", self.address, ports.get(node).context("there are three nodes")?),
            );
        }
        let mut server = Process::start(&mut server, self.path().join(format!("{name}.log")))?;
        server.says("Server is ready")?;
        self.nodes.insert(node, server);
        Ok(())
    }

    /// kill -9.
    pub fn kill_node(&mut self, node: usize) {
        self.nodes.remove(&node);
    }

    /// kill -9.
    pub fn kill_primary(&mut self) {
        self.postgres.kill_primary();
    }

    /// Makes the standby the primary, once that was killed.
    pub fn promote(&self) -> anyhow::Result<()> {
        self.postgres.promote()
    }

    /// What `psql` prints for it: a line for each row, `|` between columns.
    pub fn ask(&self, sql: &str) -> anyhow::Result<String> {
        output(self.postgres.psql("central")?.args(["-c", sql]))
    }

    fn start_leaf(&mut self, name: &str, port: u16) -> anyhow::Result<()> {
        let (settings, listen) = (self.settings_of(name), format!("{}:{port}", self.address));
        let folder = settings.with_file_name("");
        fs::write(folder.join("leaf.conf"), LEAF)?;
        let mut leaf = command(&self.nats, &folder, None);
        leaf.args(["-c", "leaf.conf"])
            .env("CLIENTS", &listen)
            .env("CENTRE", self.urls("tls", &self.ports.leaves));
        let mut leaf = Process::start(&mut leaf, folder.join("leaf.log"))?;
        leaf.says("Server is ready")?;
        self.leaves.push(leaf);
        let usual = format!("{}:4222", self.address);
        Ok(fs::write(&settings, fs::read_to_string(&settings)?.replace(&usual, &listen))?)
    }

    fn write_settings(&self) -> anyhow::Result<()> {
        write_private(&self.path().join("token"), self.token.as_bytes())?;
        let (address, [first, second]) = (&self.address, self.ports.postgres);
        let line = |line: &str| match line.split_once(" = ") {
            Some(("nats", _)) => format!("nats = {}\n", self.urls("tls", &self.ports.clients)),
            _ => {
                line.replace("db1.region,db2.region", &format!("{address},{address} port={first},{second}"))
                    + "\n"
            }
        };
        let text: String = CENTRAL.lines().map(line).collect();
        Ok(fs::write(self.settings(), text + "web = \"127.0.0.1:0\"\nstream_megabytes = 200\n")?)
    }

    /// A list that both NATS and TOML read.
    fn urls(&self, scheme: &str, ports: &[u16]) -> String {
        format!(
            "{:?}",
            Vec::from_iter(ports.iter().map(|port| format!("{scheme}://{}:{port}", self.address)))
        )
    }
}

/// Ports that stay taken as long as `held` lives, so that none is given twice.
fn free<const N: usize>(address: &str, held: &mut Vec<TcpListener>) -> std::io::Result<[u16; N]> {
    let mut ports = [0; N];
    for port in &mut ports {
        let listener = TcpListener::bind((address, 0))?;
        *port = listener.local_addr()?.port();
        held.push(listener);
    }
    Ok(ports)
}
