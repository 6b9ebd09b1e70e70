//! Runs a local PostgreSQL primary and its synchronous standby.

use std::{
    fs,
    os::unix::fs::{MetadataExt, chown},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Context;
use rustix::process::{Signal, geteuid};

use super::process::{Process, command, output};

const SETTINGS: &str = include_str!("../../../../deploy/central/postgresql.conf");
const ACCESS: &str = include_str!("../../../../deploy/central/pg_hba.conf");
const SETUP: &str = include_str!("../../../../deploy/central/setup.sql");
/// Extra PostgreSQL settings so that a killed server leaves nothing outside its data directory.
const LOCAL_SETTINGS: &str = "dynamic_shared_memory_type = mmap\nshared_buffers = '64MB'\n";

/// Returns the `bin` directory of the newest PostgreSQL version in Debian's layout.
pub(super) fn programs() -> Option<PathBuf> {
    let versions = fs::read_dir("/usr/lib/postgresql").ok()?.flatten().map(|entry| entry.path().join("bin"));
    versions.filter(|folder| folder.join("initdb").exists()).max()
}

#[derive(Debug)]
pub(super) struct Postgres {
    /// Each server's process, directory name and port, with the primary first.
    servers: Vec<(Process, &'static str, u16)>,
    programs: PathBuf,
    folder: PathBuf,
    address: String,
}

impl Postgres {
    /// Starts the primary and the standby with the certificates in the directory `stage`.
    pub(super) fn start(stage: &Path, address: &str, [first, second]: [u16; 2]) -> anyhow::Result<Self> {
        let (programs, folder) = (programs().context("PostgreSQL is not installed")?, stage.join("postgres"));
        let mut postgres =
            Self { servers: Vec::new(), programs, folder: folder.clone(), address: address.into() };
        output(
            Command::new("install")
                .args(["-d", "-m", "700"])
                .args(user().iter().flat_map(|user| ["-o", user]))
                .arg(&folder),
        )?;
        output(postgres.command("initdb").args(["--no-sync", "--no-locale", "--encoding=UTF8", "primary"]))?;
        let (primary, owner) = (folder.join("primary"), fs::metadata(&folder)?.uid());
        for file in ["postgresql.crt", "postgresql.key", "centre-ca.crt", "centre-ca.crl"] {
            fs::copy(stage.join(file), primary.join(file))?;
            chown(primary.join(file), Some(owner), None)?;
        }
        let usual = fs::read_to_string(primary.join("postgresql.conf"))?;
        fs::write(primary.join("postgresql.conf"), usual + SETTINGS + LOCAL_SETTINGS)?;
        fs::write(primary.join("pg_hba.conf"), ACCESS)?;
        postgres.serve("primary", first)?;
        let statements = SETUP.lines().filter(|line| !line.starts_with("--"));
        output(postgres.psql("postgres")?.args(statements.flat_map(|statement| ["-c", statement])))?;
        let from = format!(
            "host={address} port={first} user=postgresql application_name=vitalward_standby sslmode=verify-full sslrootcert=centre-ca.crt sslcert=postgresql.crt sslkey=postgresql.key"
        );
        let copy =
            ["--write-recovery-conf", "--no-sync", "--checkpoint=fast", "-D", "../standby", "-d", &from];
        output(postgres.command("pg_basebackup").current_dir(&primary).args(copy))?;
        postgres.serve("standby", second)?;
        Ok(postgres)
    }

    fn command(&self, program: &str) -> Command {
        command(&self.programs.join(program), &self.folder, user())
    }

    fn serve(&mut self, name: &'static str, port: u16) -> anyhow::Result<()> {
        let mut postgres = self.command("postgres");
        postgres.args(["-D", name, "-h", &self.address, "-p", &port.to_string(), "-k"]).arg(&self.folder);
        let mut server = Process::start(&mut postgres, self.folder.with_file_name(format!("{name}.log")))?;
        server.end = Signal::QUIT;
        server.wait_for_log("ready to accept")?;
        self.servers.push((server, name, port));
        Ok(())
    }

    /// Returns a `psql` command that connects to the primary as its owner.
    pub(super) fn psql(&self, database: &str) -> anyhow::Result<Command> {
        let (.., port) = self.servers.first().context("no PostgreSQL server is running")?;
        let mut psql = self.command("psql");
        psql.args(["-XqAt", "-v", "ON_ERROR_STOP=1", "-d", database, "-p", &port.to_string(), "-h"])
            .arg(&self.folder);
        Ok(psql)
    }

    pub(super) fn kill_primary(&mut self) {
        for (mut server, ..) in self.servers.drain(..self.servers.len().min(1)) {
            server.end = Signal::KILL;
            drop(server);
        }
    }

    pub(super) fn promote(&self) -> anyhow::Result<()> {
        let (_, name, _) = self.servers.first().context("no PostgreSQL server is running")?;
        // The promoted server has no standby, so its commits must not wait for one.
        let alone =
            ["-c", "ALTER SYSTEM SET synchronous_standby_names = ''", "-c", "SELECT pg_reload_conf()"];
        output(self.psql("postgres")?.args(alone))?;
        output(self.command("pg_ctl").args(["promote", "-D", name])).map(drop)
    }
}

/// PostgreSQL refuses to run as root.
fn user() -> Option<&'static str> {
    geteuid().is_root().then_some("postgres")
}
