//! Runs the production deployment on one machine for the demo, the benchmark and end-to-end tests. It uses the
//! unmodified files of `deploy/central`, Debian's programs, a temporary directory and a dedicated loopback address.
#![expect(
    clippy::missing_errors_doc,
    reason = "these functions fail when a child process fails, and the error includes its output"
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
    exit::{Exit, ExitError},
    file::write_private,
};
use rand_core::Rng;
use tempfile::TempDir;

use self::{
    postgres::Postgres,
    process::{Process, command, output},
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::LocalCluster as Stage;

const ADMIT: &str = include_str!("../../../../deploy/central/admit");
const NODE: &str = include_str!("../../../../deploy/central/nats.conf");
const LEAF: &str = include_str!("../../../../deploy/central/leaf.conf");
const CENTRAL: &str = include_str!("../../../../deploy/central/central.toml");

/// A local cluster: three NATS nodes, a leaf node per clinic, and PostgreSQL with a standby. The processes stop when
/// this is dropped or the thread that started them exits.
#[derive(Debug)]
pub struct LocalCluster {
    /// The loopback address on which all the cluster's servers listen.
    pub address: String,
    pub ports: Ports,
    /// The access token for the web interface.
    pub token: String,
    nodes: BTreeMap<usize, Process>,
    leaves: Vec<Process>,
    postgres: Postgres,
    nats: PathBuf,
    folder: TempDir,
}

/// The ports of the three NATS nodes and of the PostgreSQL primary and standby.
#[derive(Debug, Clone, Copy)]
pub struct Ports {
    pub clients: [u16; 3],
    pub leaves: [u16; 3],
    pub cluster: [u16; 3],
    pub postgres: [u16; 2],
}

impl LocalCluster {
    /// Checks that all required programs are installed and returns the path of `nats-server`.
    pub fn needs() -> Result<PathBuf, ExitError> {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let find = |name| {
            let folders = std::env::split_paths(&path).chain(["/usr/sbin".into()]);
            folders.map(|folder| folder.join(name)).find(|file| file.exists())
        };
        let has_others = [find("openssl"), find("setpriv"), postgres::programs()].iter().all(Option::is_some);
        find("nats-server").filter(|_| has_others).ok_or_else(|| {
            ExitError::new(
                Exit::Unavailable,
                "required programs are missing; install them: sudo apt-get install nats-server postgresql openssl util-linux",
            )
        })
    }

    /// Starts the cluster and issues credentials for `clinics`.
    pub fn open(clinics: &[&str]) -> anyhow::Result<Self> {
        let nats = Self::needs()?;
        // The `postgres` user must be able to traverse this directory. Each key inside is readable only by its owner.
        let folder = tempfile::Builder::new()
            .prefix("vitalward-central-")
            .tempdir()
            .context("cannot create a temporary directory; set TMPDIR")?;
        fs::set_permissions(folder.path(), Permissions::from_mode(0o711))?;
        let [a, b, c, _] = system_rng().next_u32().to_be_bytes();
        let address = format!("127.{}.{b}.{}", a.clamp(1, 254), c.clamp(1, 254));
        let mut held = Vec::new();
        let ports = Ports {
            clients: reserve_ports(&address, &mut held)?,
            leaves: reserve_ports(&address, &mut held)?,
            cluster: reserve_ports(&address, &mut held)?,
            postgres: reserve_ports(&address, &mut held)?,
        };
        let leaves: Vec<[u16; 1]> =
            clinics.iter().map(|_| reserve_ports(&address, &mut held)).collect::<Result<_, _>>()?;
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

    /// Returns the path of the central server's configuration file.
    #[must_use]
    pub fn settings(&self) -> PathBuf {
        self.path().join("central.toml")
    }

    /// Returns the path of the configuration file for a clinic's gateway.
    #[must_use]
    pub fn settings_of(&self, clinic: &str) -> PathBuf {
        self.path().join("clinics").join(clinic).join("gateway.toml")
    }

    /// Starts one of the three NATS nodes, reusing any data that it has on disk.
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
                format!("{}:{}", self.address, ports.get(node).context("the node number must be 0, 1 or 2")?),
            );
        }
        let mut server = Process::start(&mut server, self.path().join(format!("{name}.log")))?;
        server.wait_for_log("Server is ready")?;
        self.nodes.insert(node, server);
        Ok(())
    }

    /// Kills a NATS node with SIGKILL.
    pub fn kill_node(&mut self, node: usize) {
        self.nodes.remove(&node);
    }

    /// Kills the PostgreSQL primary with SIGKILL.
    pub fn kill_primary(&mut self) {
        self.postgres.kill_primary();
    }

    /// Promotes the PostgreSQL standby after the primary has been killed.
    pub fn promote(&self) -> anyhow::Result<()> {
        self.postgres.promote()
    }

    /// Runs `sql` with `psql` and returns one line per row, with `|` between columns.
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
        leaf.wait_for_log("Server is ready")?;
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

    /// Formats a list of URLs in a syntax valid in both NATS configuration and TOML.
    fn urls(&self, scheme: &str, ports: &[u16]) -> String {
        format!(
            "{:?}",
            Vec::from_iter(ports.iter().map(|port| format!("{scheme}://{}:{port}", self.address)))
        )
    }
}

/// Allocates free ports. Their listeners stay in `held` so that no port is allocated twice.
fn reserve_ports<const N: usize>(address: &str, held: &mut Vec<TcpListener>) -> std::io::Result<[u16; N]> {
    let mut ports = [0; N];
    for port in &mut ports {
        let listener = TcpListener::bind((address, 0))?;
        *port = listener.local_addr()?.port();
        held.push(listener);
    }
    Ok(ports)
}
