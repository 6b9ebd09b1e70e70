//! The gateway's backup and replica, and the faults that need them: restore, failover and damaged files.

use std::{
    fs,
    net::{SocketAddr, TcpListener},
    time::Duration,
};

use serde_json::json;

use super::{Clinic, Link, NetworkFault, Program, RECOVERY_TIMEOUT, Target, TestHost};
use crate::support::until;

const ANY_PORTS: [&str; 4] = ["--listen", "127.0.0.1:0", "--wearable-listen", "127.0.0.1:0"];
/// Long enough for the primary to stop waiting for its replica and acknowledge samples alone.
const PARTITION: Duration = Duration::from_secs(4);

pub(super) struct Replica {
    /// `None` after a failover, when `host` has the superseded primary's data.
    program: Option<Program>,
    host: TestHost,
}

fn start_without_clients(host: &TestHost) -> Program {
    let gateway =
        host.start("gateway", &[&["--id", "D001", "--headless", "--web", "off"], &ANY_PORTS[..]].concat());
    gateway.wait_within(RECOVERY_TIMEOUT, &json!({"event": "listening"}));
    gateway
}

impl Clinic {
    /// Updates the backup. After a restore or failover, sets up a new backup and replica.
    pub(super) fn back_up(&mut self) {
        self.reconcile();
        self.ask(&["compact"]);
        self.account.record_backup();
        let stick = self.home.path().join("stick");
        let place = if std::mem::take(&mut self.lacks_backup) { stick.to_str().unwrap() } else { "--now" };
        let backup = self.ask(&["backup", place, "--json"]).remove(0);
        assert!(backup["trouble"].is_null(), "the backup failed: {backup}");
        self.write_log("campaign", "backed up");
        if self.replica.is_none() {
            self.add_replica();
        }
    }

    fn add_replica(&mut self) {
        let (host, own) = (TestHost::new(), self.ward.patients.parse::<SocketAddr>().unwrap().ip());
        let address = TcpListener::bind((own, 0)).unwrap().local_addr().unwrap().to_string();
        let follow = ["replica", "follow", "--id", "D001", "--on", &address, "--no-start"];
        host.run("gateway", &[&follow[..], &ANY_PORTS].concat()).assert_exit(0, &[]);
        let program = host.start("gateway", &["--headless", "--web", "off"]);
        program.wait(&json!({"event": "following"}));
        let (invitation, link) = (host.run("gateway", &["replica", "follow", "--json"]), Link::to(&address));
        self.ask(&["replica", "add", &link.address, invitation.json()["code"].as_str().unwrap()]);
        self.links.insert(Target::Gateway, link);
        self.replica = Some(Replica { program: Some(program), host });
    }

    /// Kills the primary and promotes the replica. Their data directories then swap places, so that the new primary
    /// gets the ward's addresses.
    pub(super) fn fail_over(&mut self, is_partitioned: bool) {
        if is_partitioned {
            self.links[&Target::Gateway].set(Some(NetworkFault::Partition));
            self.collect_output(PARTITION, |_| false);
        }
        self.kill(Target::Gateway);
        if std::mem::replace(&mut self.lacks_backup, true) {
            return;
        }
        let (primary, spare) = (self.folder(Target::Gateway), self.home.path().join("swap"));
        let Replica { program, host } = self.replica.as_mut().unwrap();
        host.run("gateway", &["failover", "--yes"]).assert_exit(0, &[]);
        program.take().unwrap().kill();
        let replica = host.path().join("gateway-D001");
        for (from, to) in [(&primary, &spare), (&replica, &primary), (&spare, &replica)] {
            fs::rename(from, to).unwrap();
        }
        self.collect_output(Duration::ZERO, |_| false);
        self.account.record_failover();
    }

    /// Restarts a superseded primary, and discards it once it has handed over its data.
    pub(super) fn reconcile(&mut self) {
        let Some(old) = self.replica.take_if(|replica| replica.program.is_none()) else { return };
        self.links[&Target::Gateway].set(None);
        self.is_reconciled = false;
        let program = start_without_clients(&old.host);
        self.collect_output(RECOVERY_TIMEOUT, |clinic| clinic.is_reconciled);
        assert!(self.is_reconciled, "the superseded primary did not hand over: {:?}", program.kill());
        program.kill();
        // The new primary refuses to overwrite a backup that has journal rows which it lacks.
        fs::remove_dir_all(self.home.path().join("stick/vitalward-D001")).unwrap();
    }

    /// Changes a byte in one of the primary's sample files that the backup also has.
    pub(super) fn damage_file(&self) {
        // Until a new backup is set up, this would destroy the only copy.
        if self.lacks_backup {
            return;
        }
        let copies = fs::read_dir(self.home.path().join("stick/vitalward-D001/samples")).unwrap();
        let samples = self.folder(Target::Gateway).join("samples");
        let mut files: Vec<_> = copies.map(|copy| samples.join(copy.unwrap().file_name())).collect();
        files.retain(|file| file.is_file());
        files.sort();
        let file = &files[self.cycle as usize % files.len()];
        let mut bytes = fs::read(file).unwrap();
        let at = self.cycle as usize * 7_919 % bytes.len();
        bytes[at] = bytes[at].wrapping_add(1);
        fs::write(file, bytes).unwrap();
    }

    pub(super) fn wait_for_repairs(&self, bed: usize) {
        until("the damaged files are repaired", || self.vitals(bed).code, |code| *code == Some(0));
    }

    pub(super) fn restore_gateway(&mut self) {
        if std::mem::replace(&mut self.lacks_backup, true) {
            return;
        }
        self.replica = None;
        self.computers[&Target::Gateway].clear_disk_faults();
        // Before restoring, read the samples that the gateway holds. Start it without access to its clients or backup,
        // so that nothing changes.
        let (stick, away) = (self.home.path().join("stick"), self.home.path().join("stick away"));
        fs::rename(&stick, &away).unwrap();
        let alone = start_without_clients(&self.ward.spot);
        let had = std::array::from_fn(|bed| self.stored(bed));
        alone.kill();
        fs::rename(&away, &stick).unwrap();
        fs::remove_dir_all(self.folder(Target::Gateway)).unwrap();
        let restore =
            self.ward.spot.command("gateway", &["restore", stick.to_str().unwrap(), "--recovery-key", "-"]);
        Program::start(restore, Some(&self.recovery_key)).end().assert_exit(0, &[]);
        self.collect_output(Duration::ZERO, |_| false);
        self.account.record_gateway_restore(&had);
    }
}
