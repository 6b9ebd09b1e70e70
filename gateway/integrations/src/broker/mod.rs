//! Generates a mosquitto configuration directory for MQTT monitors. Each command updates the stored [`Plan`] and
//! regenerates the files from it. No gateway needs to be running, and the broker is never started or signalled.

mod authority;
mod folder;
mod templates;

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    path::{Path, PathBuf},
};

use anyhow::{Context, bail, ensure};
use hospital::Bed;
use host::entropy::random_bytes;
use jiff::Timestamp;
use protocol::{id::WearableName, time::UnixMillis};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use self::{
    authority::{CertificateAuthority, Serial, Subject},
    folder::{BrokerDir, FileAccess},
};

const PLAN: &str = "broker.json";
pub const CONFIGURATION: &str = "mosquitto.conf";
pub const SETTINGS: &str = "gateway.toml";
pub const PID: &str = "data/mosquitto.pid";
/// The name of the broker's certificate; `CLIENT` names that of a remote gateway. Neither can clash with a device id,
/// which contains an underscore.
pub const SERVER: &str = "server";
pub const CLIENT: &str = "client";

/// The broker's desired configuration, stored in `broker.json`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Plan {
    /// The port of the loopback listener.
    pub port: u16,
    pub network: Option<SocketAddr>,
    /// Additional host names for the broker's certificate.
    pub names: Vec<String>,
    /// The allowed devices, each with the topic that it may publish to.
    pub devices: BTreeMap<WearableName, String>,
    /// All serial numbers issued to each holder. Renewal leaves earlier certificates valid.
    issued: BTreeMap<String, Vec<Serial>>,
    revoked: Vec<Serial>,
}

/// The state of the broker directory after a command.
#[derive(Debug, Serialize)]
pub struct Outcome {
    pub(crate) folder: PathBuf,
    pub broker: String,
    pub network: Option<SocketAddr>,
    /// The user that mosquitto switches to when started as root.
    pub user: Option<String>,
    /// Whether the configuration changed, so that a running broker must be restarted.
    pub needs_restart: bool,
    pub certificates: Vec<CertificateInfo>,
}

/// Details of a certificate in the broker directory.
#[derive(Debug, Serialize)]
pub struct CertificateInfo {
    pub name: String,
    pub file: String,
    pub expires: String,
    pub is_new: bool,
}

/// Pending changes to a broker directory. No file changes until [`Self::write`].
#[derive(Debug)]
pub struct Setup {
    pub plan: Plan,
    folder: BrokerDir,
    url_before: String,
    renewed: Vec<String>,
    withdrawn: Vec<String>,
}

impl Plan {
    fn url(&self) -> String {
        format!("mqtts://127.0.0.1:{}", self.port)
    }

    fn holders(&self) -> Vec<String> {
        let devices = self.devices.keys().map(WearableName::as_str);
        [SERVER, CLIENT].into_iter().chain(devices).map(Into::into).collect()
    }

    fn subject(&self, holder: &str) -> Subject {
        match holder {
            SERVER => {
                let address = self.network.map(|network| network.ip()).filter(|ip| !ip.is_unspecified());
                let own = ["localhost", "127.0.0.1", "::1"].map(String::from).into_iter();
                let hosts = own.chain(address.map(|ip| ip.to_string())).chain(self.names.clone());
                Subject { name: "Vitalward broker".into(), hosts: hosts.collect() }
            }
            CLIENT => Subject { name: "gateway".into(), hosts: Vec::new() },
            device => Subject { name: device.into(), hosts: Vec::new() },
        }
    }

    fn check(&self) -> anyhow::Result<()> {
        for (device, topic) in &self.devices {
            let is_its = Bed::of(topic.as_bytes()).is_some_and(|bed| bed.device == *device);
            ensure!(
                is_its,
                "{PLAN} has a wrong topic for {device}; to set the correct one, run: gateway broker allow"
            );
        }
        let Some(network) = self.network else { return Ok(()) };
        let is_all = network.ip().is_unspecified();
        ensure!(
            network != ([127, 0, 0, 1], self.port).into() && !(is_all && network.port() == self.port),
            "--network {network} conflicts with the loopback listener; use this machine's network address, or another port"
        );
        ensure!(
            !is_all || !self.names.is_empty(),
            "--network {network} gives no host name for the broker's certificate; add --name HOST"
        );
        Ok(())
    }
}

/// Returns the paths of a holder's certificate and key.
fn files_of(holder: &str) -> [String; 2] {
    let folder = if [SERVER, CLIENT].contains(&holder) { "certs" } else { "devices" };
    ["crt", "key"].map(|kind| format!("{folder}/{holder}.{kind}"))
}

impl Setup {
    /// Opens an existing broker directory.
    ///
    /// # Errors
    /// If its files cannot be read, created or written.
    pub fn open(path: &Path) -> anyhow::Result<Self> {
        ensure!(
            path.join(PLAN).exists(),
            "no broker is set up in that directory; run this first: gateway broker setup DIR"
        );
        Self::begin(path)
    }

    /// Opens a broker directory, creating it if necessary.
    ///
    /// # Errors
    /// If its files cannot be read, created or written.
    pub fn begin(path: &Path) -> anyhow::Result<Self> {
        let folder = BrokerDir::open(path)?;
        let plan = if let Some(text) = folder.read(PLAN)? {
            serde_json::from_str(&text)
                .with_context(|| format!("{PLAN} is damaged; repair it, or set up another directory"))?
        } else {
            let own = [CONFIGURATION, SETTINGS, "acl", "passwords", "certs", "data", "devices", ".gitignore"];
            if let Some(name) = own.iter().find(|name| folder.path.join(name).exists()) {
                bail!(
                    "the existing {name} was not created by this command and will not be overwritten; choose a new directory"
                );
            }
            let (names, devices, issued, revoked) = Default::default();
            Plan { port: 8883, network: None, names, devices, issued, revoked }
        };
        Ok(Self { url_before: plan.url(), plan, folder, renewed: Vec::new(), withdrawn: Vec::new() })
    }

    /// Schedules a new certificate for the holder's existing key.
    ///
    /// # Errors
    /// Fails if the holder is unknown.
    pub fn renew(&mut self, holder: String) -> anyhow::Result<()> {
        self.require_holder(&holder)?;
        self.renewed.push(holder);
        Ok(())
    }

    /// Schedules the revocation of all the holder's certificates and the deletion of its key.
    ///
    /// # Errors
    /// Fails if the holder is unknown or is the broker itself.
    pub fn revoke(&mut self, holder: String) -> anyhow::Result<()> {
        ensure!(
            holder != SERVER,
            "cannot revoke the broker's certificate: devices do not check revocation lists; if its key was stolen, set up a new directory"
        );
        self.require_holder(&holder)?;
        self.plan.devices.retain(|device, _| device.as_str() != holder);
        self.plan.revoked.extend(self.plan.issued.remove(&holder).unwrap_or_default());
        self.withdrawn.push(holder);
        Ok(())
    }

    fn require_holder(&self, holder: &String) -> anyhow::Result<()> {
        let is_known = self.plan.holders().contains(holder);
        ensure!(
            is_known,
            "{holder:?} has no certificate here; `gateway broker setup DIR` lists the certificates"
        );
        Ok(())
    }

    /// Updates the files to match the plan. The next run completes an interrupted update.
    ///
    /// # Errors
    /// If its files cannot be read, created or written.
    pub fn write(mut self, now: UnixMillis) -> anyhow::Result<Outcome> {
        self.plan.check()?;
        for file in self.withdrawn.iter().flat_map(|holder| files_of(holder)) {
            self.folder.remove(&file)?;
        }
        self.save_plan()?;
        self.folder.prepare()?;
        let certificates = self.certify(now)?;
        self.write_passwords()?;
        let Self { plan, folder, url_before, .. } = self;
        let rewrite = |name, text: String, reader| {
            let before = folder.read(name)?;
            let text = templates::with_custom_lines(&text, before.as_ref().map(|text| text.as_str()));
            folder.write(name, &text, reader).map(|()| before.is_some_and(|before| *before != text))
        };
        rewrite("acl", templates::access_list(&plan), FileAccess::Broker)?;
        let needs_restart =
            rewrite(CONFIGURATION, templates::configuration(&plan, &folder), FileAccess::Anybody)?;
        let broker = plan.url();
        let settings = folder.read(SETTINGS)?.map_or_else(
            || templates::settings(&broker),
            |kept| kept.replace(&format!("{url_before:?}"), &format!("{broker:?}")),
        );
        folder.write(SETTINGS, &settings, FileAccess::Owner)?;
        let BrokerDir { path: folder, user, .. } = folder;
        Ok(Outcome { folder, broker, network: plan.network, user, needs_restart, certificates })
    }

    fn save_plan(&self) -> anyhow::Result<()> {
        self.folder.write(PLAN, &serde_json::to_string_pretty(&self.plan)?, FileAccess::Owner)
    }

    fn certify(&mut self, now: UnixMillis) -> anyhow::Result<Vec<CertificateInfo>> {
        let authority = CertificateAuthority::of(&self.folder, now)?;
        let (mut all, mut unwritten) = (Vec::new(), Vec::new());
        for name in self.plan.holders() {
            let ([file, key], subject) = (files_of(&name), self.plan.subject(&name));
            let reader = if name == SERVER { FileAccess::Broker } else { FileAccess::Owner };
            let key = authority::key(&self.folder, &key, reader)?;
            let kept = self.folder.read(&file)?.filter(|_| !self.renewed.contains(&name));
            let kept = kept.and_then(|pem| authority.valid_until(&pem, &subject, &key));
            let until = if let Some(until) = kept {
                until
            } else {
                let (pem, serial, until) = authority.issue(&subject, &key)?;
                self.plan.issued.entry(name.clone()).or_default().push(serial);
                unwritten.push((file.clone(), pem));
                until
            };
            let expires = Timestamp::from_second(until)?.to_string();
            all.push(CertificateInfo { name, file, expires, is_new: kept.is_none() });
        }
        // Save the serial numbers first, so that every certificate on disk can be revoked.
        self.save_plan()?;
        unwritten.push(("certs/revoked.crl".into(), authority.revocations(&self.plan.revoked)?));
        for (file, pem) in unwritten {
            self.folder.write(&file, &pem, FileAccess::Anybody)?;
        }
        Ok(all)
    }

    /// Writes the password file, preserving users added with `mosquitto_passwd`.
    fn write_passwords(&self) -> anyhow::Result<()> {
        let kept = self.folder.read("passwords")?.unwrap_or_default();
        let mut lines: Vec<String> = kept.lines().map(Into::into).collect();
        for user in ["gateway", "simulator"] {
            let file = format!("{user}.password");
            let password = self.folder.read(&file)?.filter(|password| !password.trim().is_empty());
            let password = password.unwrap_or_else(|| Zeroizing::new(hex::encode(random_bytes::<24>())));
            self.folder.write(&file, &password, FileAccess::Owner)?;
            lines.retain(|line| line.split(':').next() != Some(user));
            lines.push(templates::password_line(user, password.trim_end_matches('\n'), random_bytes()));
        }
        self.folder.write("passwords", &(lines.join("\n") + "\n"), FileAccess::Broker)
    }
}
