//! Runs one ward of real processes, injects each cycle's faults and records the expected history.

mod copies;
mod episodes;

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::Write,
    path::{Path, PathBuf},
    time::Duration,
};

use host::Clock;
use serde_json::Value;

use self::{
    copies::Replica,
    episodes::{Heart, NURSE},
};
use super::{
    evaluation::GatewayRecord,
    history::{AlertOutcome, Emergency, ExpectedHistory, joined},
    network::{Link, NetworkFault},
    plan::{BEDS, Cycle, Fault, FaultKind, Target},
};
use crate::support::{AdjustableClock, Disk, Program, ProgramOutput, TestHost, Ward};

/// Timeout for recovery from faults. A refused wearable backs off for a minute, and the machine may be busy.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(150);
/// How long to wait for the gateway to accept an alert before injecting the fault anyway.
const ALERT_TIMEOUT: Duration = Duration::from_secs(3);
/// The longest interval between reads of the programs' output. Gateway output triggers a read sooner.
const POLL_INTERVAL: Duration = Duration::from_millis(40);
/// Samples per second from each wearable.
const SPEED: &str = "2";

/// One program's simulated machine, with its own clock and disk.
struct Computer {
    spot: TestHost,
    /// `None` for a wearable, which has no wall clock of its own.
    clock: Option<AdjustableClock>,
    disk: Disk,
}

impl Computer {
    fn new(home: &TestHost, who: Target) -> Self {
        let clock = (!matches!(who, Target::Wearable(_))).then(AdjustableClock::new);
        let disk = Disk::new(home, &format!("disk-{who}"));
        let spot = clock.as_ref().map_or_else(|| home.clone(), |clock| home.with(clock)).on(&disk);
        Self { spot, clock, disk }
    }

    fn clear_disk_faults(&self) {
        for switch in ["full", "crammed", "slow", "stalled"] {
            fs::remove_file(self.disk.switch(switch)).ok();
        }
    }
}

pub(crate) struct Clinic {
    home: TestHost,
    ward: Ward,
    computers: BTreeMap<Target, Computer>,
    /// The running client processes.
    clients: BTreeMap<Target, Program>,
    /// Each client's link to the gateway, and the gateway's link to its replica.
    links: BTreeMap<Target, Link>,
    replica: Option<Replica>,
    is_reconciled: bool,
    hearts: [Heart; BEDS],
    /// Running `gateway alert` commands: alert text, process and outcome so far.
    raising: Vec<(String, Program, AlertOutcome)>,
    /// Text of the last alert that the gateway accepted.
    taken: String,
    recovery_key: String,
    lacks_backup: bool,
    starts: u64,
    cycle: u32,
    time: Clock,
    log: File,
    account: ExpectedHistory,
    record: GatewayRecord,
}

fn clients() -> impl Iterator<Item = Target> {
    (0..BEDS).flat_map(|bed| [Target::Patient(bed), Target::Wearable(bed)])
}

impl Clinic {
    /// Starts a ward, pairs all clients, copies their data directories and makes a first backup.
    pub(crate) fn open(home: &TestHost, cycle: u32) -> Self {
        let computers = clients().chain([Target::Gateway]).map(|who| (who, Computer::new(home, who)));
        let computers: BTreeMap<_, _> = computers.collect();
        let ward = Ward::launched(computers[&Target::Gateway].spot.clone(), &[], &["--web", "off"]);
        fs::create_dir(home.path().join("stick")).unwrap();
        ward.cli_json(&["staff", "add", NURSE, "--role", "nurse"]);
        ward.cli_json(&["duty", NURSE, "on"]);
        let port = |who| if matches!(who, Target::Patient(_)) { &ward.patients } else { &ward.wearables };
        let mut clinic = Self {
            links: clients().map(|who| (who, Link::to(port(who)))).collect(),
            replica: None,
            is_reconciled: false,
            hearts: Default::default(),
            home: home.clone(),
            recovery_key: ward.cli_json(&["recovery-key"])["words"].as_str().unwrap().into(),
            ward,
            computers,
            clients: BTreeMap::new(),
            raising: Vec::new(),
            taken: String::new(),
            lacks_backup: true,
            starts: 0,
            cycle,
            time: Clock::start(),
            log: File::create(home.path().join("campaign.log")).unwrap(),
            account: ExpectedHistory::default(),
            record: GatewayRecord::default(),
        };
        for bed in 0..BEDS {
            let patient = Target::Patient(bed).to_string();
            clinic.ward.pair(&patient, &[]).kill();
            let code = clinic.ward.code(&["--wearable", "--patient", &patient]);
            clinic.start(Target::Wearable(bed), &["--pair", &code, "--create"]);
        }
        clinic.settle();
        for who in clients() {
            clinic.begin(Fault(FaultKind::Kill, who));
            clinic.start(who, &[]);
        }
        clinic.back_up();
        clinic
    }

    /// Runs a cycle: an alert, the first fault, a second alert, then the other faults. Faults end in reverse order.
    pub(crate) fn play(&mut self, cycle: &Cycle) {
        self.cycle = cycle.number;
        self.write_log("campaign", &cycle.to_string());
        let text = self.raise("before");
        if let Some(after) = cycle.after {
            self.collect_output(ALERT_TIMEOUT, |clinic| clinic.taken == text);
            self.collect_output(after, |_| false);
        }
        let share = cycle.lasts / u32::try_from(cycle.faults.len()).unwrap();
        for (at, fault) in cycle.faults.iter().enumerate() {
            self.begin(*fault);
            if at == 0 {
                self.raise("amid");
            }
            self.collect_output(share, |_| false);
        }
        cycle.faults.iter().rev().for_each(|fault| self.end(*fault));
        if cycle.rests {
            self.settle();
            self.reconcile();
            self.answer_alarms();
        }
        if self.lacks_backup || cycle.rests && cycle.backs_up {
            self.back_up();
        }
    }

    /// Lets the wearables finish uploading, then reads the gateway's samples and journal.
    pub(crate) fn close(mut self) -> (ExpectedHistory, GatewayRecord) {
        self.settle();
        // Once this final alert has arrived, any duplicate of an earlier one has arrived too.
        self.raise("after");
        self.settle();
        for bed in 0..BEDS {
            let who = Target::Wearable(bed);
            // The wearable may exit before it replies, so check its own exit status instead of the command's.
            self.home.run("wearable", &["ctl", "--name", &who.to_string(), "finish"]);
            let output = self.clients.remove(&who).unwrap().end();
            output.lines.iter().for_each(|line| self.record_event(who, line));
            output.assert_exit(0, &[]);
            self.wait_for_repairs(bed);
            self.record.samples[bed] = self.stored(bed);
        }
        self.answer_alarms();
        self.record.journal = self.ask(&["follow", "--reader", "campaign", "--after", "0", "--once"]);
        clients().chain([Target::Gateway]).for_each(|who| self.kill(who));
        (self.account, self.record)
    }

    fn vitals(&self, bed: usize) -> ProgramOutput {
        self.run(&["vitals", &Target::Patient(bed).to_string(), "--last", "1000000", "--json"])
    }

    /// Returns the sequence number and values of a bed's intact samples, in storage order.
    fn stored(&self, bed: usize) -> Vec<(u64, String)> {
        let stored = self.vitals(bed);
        let mut stored: Vec<&Value> = stored.json().as_array().unwrap().iter().collect();
        stored.sort_by_key(|sample| sample["cursor"].as_u64().unwrap());
        let sample = |sample: &&Value| {
            let values = sample["quantities"].as_array().unwrap().iter().map(|quantity| &quantity["text"]);
            (sample["seq"].as_u64().unwrap(), joined(values))
        };
        stored.iter().map(sample).collect()
    }

    // Fault injection.

    fn begin(&mut self, Fault(harm, who): Fault) {
        self.write_log("campaign", &format!("{harm:?} of {who} begins"));
        let computer = &self.computers[&who];
        let switch = |name| drop(File::create(computer.disk.switch(name)).unwrap());
        match harm {
            FaultKind::Stop => self.program(who).into_iter().for_each(|program| program.signal("STOP")),
            FaultKind::FullDisk => ["full", "crammed"].into_iter().for_each(switch),
            FaultKind::SlowDisk => switch("slow"),
            FaultKind::StalledDisk => switch("stalled"),
            FaultKind::Clock(by) => computer.clock.as_ref().unwrap().set(by, 0),
            FaultKind::Network(fault) => self.links[&who].set(Some(fault)),
            FaultKind::Failover { is_partitioned } => self.fail_over(is_partitioned),
            FaultKind::DamagedFile => self.damage_file(),
            FaultKind::Kill => {
                self.kill(who);
                self.copy(who);
            }
            FaultKind::Restore => {
                self.kill(who);
                self.restore(who);
            }
        }
    }

    fn end(&mut self, Fault(harm, who): Fault) {
        self.write_log("campaign", &format!("{harm:?} of {who} ends"));
        let computer = &self.computers[&who];
        match harm {
            FaultKind::Stop => self.program(who).into_iter().for_each(|program| program.signal("CONT")),
            FaultKind::FullDisk | FaultKind::SlowDisk | FaultKind::StalledDisk => {
                computer.clear_disk_faults();
            }
            FaultKind::Clock(_) => computer.clock.as_ref().unwrap().set(0, 0),
            FaultKind::Network(_) => self.links[&who].set(None),
            FaultKind::DamagedFile => {}
            FaultKind::Kill | FaultKind::Restore | FaultKind::Failover { .. } => {
                if self.program(who).is_none() {
                    self.start(who, &[]);
                }
            }
        }
    }

    fn program(&self, who: Target) -> Option<&Program> {
        if who == Target::Gateway { self.ward.running() } else { self.clients.get(&who) }
    }

    fn folder(&self, who: Target) -> PathBuf {
        self.home.path().join(format!("{}-{who}", who.program()))
    }

    fn start(&mut self, who: Target, more: &[&str]) {
        let (computer, name) = (&self.computers[&who], who.to_string());
        // Use a new simulation seed at each start, so that samples with the same sequence number differ in value.
        self.starts += 1;
        let seed = self.starts.to_string();
        let program = match who {
            Target::Gateway => {
                // The gateway cannot start on a full disk; in production its service would retry until there is space.
                computer.clear_disk_faults();
                return self.ward.start();
            }
            Target::Patient(_) => computer.spot.start(
                "patient",
                &["--id", &name, "--doctor_id", "D001", "--gateway", &self.links[&who].address, "--headless"],
            ),
            Target::Wearable(_) => {
                let line =
                    ["--name", &name, "--gateway", &self.links[&who].address, "--headless", "--tell-samples"];
                computer
                    .spot
                    .start("wearable", &[&line, &["--speed", SPEED, "--seed", &seed][..], more].concat())
            }
        };
        self.clients.insert(who, program);
    }

    fn kill(&mut self, who: Target) {
        let gateway =
            (who == Target::Gateway && self.ward.running().is_some()).then(|| self.ward.take_gateway());
        let Some(program) = gateway.or_else(|| self.clients.remove(&who)) else { return };
        let output = program.kill();
        output.lines.iter().for_each(|line| self.record_event(who, line));
        output.err.lines().for_each(|line| self.write_log(&format!("{who} (standard error)"), line));
        assert_eq!(output.code, None, "{who} exited unexpectedly: {}", output.err);
        match who {
            Target::Gateway => self.account.record_gateway_kill(),
            Target::Patient(bed) => self.account.patients[bed].record_kill(),
            Target::Wearable(bed) => self.account.wearables[bed].record_kill(),
        }
    }

    /// Copies a killed client's data directory, for a later rollback.
    fn copy(&mut self, who: Target) {
        match who {
            Target::Gateway => return,
            Target::Patient(bed) => self.account.patients[bed].record_copy(),
            Target::Wearable(bed) => self.account.wearables[bed].record_copy(),
        }
        self.replace(&self.home.path().join(format!("copy-{who}")), &self.folder(who));
    }

    fn restore(&mut self, who: Target) {
        match who {
            Target::Gateway => return self.restore_gateway(),
            Target::Patient(bed) => self.account.patients[bed].record_rollback(),
            Target::Wearable(bed) => self.account.wearables[bed].record_rollback(self.cycle),
        }
        self.replace(&self.folder(who), &self.home.path().join(format!("copy-{who}")));
    }

    fn replace(&self, folder: &Path, by: &Path) {
        fs::remove_dir_all(folder).ok();
        self.home.run("cp", &["-a", by.to_str().unwrap(), folder.to_str().unwrap()]).assert_exit(0, &[]);
    }

    // Staff actions.

    /// Runs a gateway command, retrying after its 10 s timeout, which a busy machine can exceed.
    fn run(&self, arguments: &[&str]) -> ProgramOutput {
        let begun = self.time.now().mono;
        loop {
            let output = self.ward.cli(arguments);
            if !output.err.contains("is running but does not answer")
                || self.time.now().mono.since(begun) > RECOVERY_TIMEOUT
            {
                return output;
            }
        }
    }

    /// Runs a gateway command that must succeed.
    fn ask(&self, arguments: &[&str]) -> Vec<Value> {
        let output = self.run(arguments);
        output.assert_exit(0, &[]);
        output.lines
    }

    fn raise(&mut self, when: &str) -> String {
        let text = format!("Emergency {when} cycle {}", self.cycle);
        // The 7-day expiry exceeds the largest injected clock step.
        let process = self
            .home
            .start("gateway", &["alert", &text, "--yes", "--json", "--wait", "0ms", "--expires", "7d"]);
        self.account.emergencies.insert(text.clone(), Emergency::raised(self.cycle));
        self.raising.push((text.clone(), process, AlertOutcome::Failed));
        text
    }

    // Output processing.

    /// Waits until each wearable has delivered a new sample and each patient has received every alert.
    fn settle(&mut self) {
        let now = self.account.wearables.each_ref().map(|wearable| wearable.samples.len());
        let silent = |account: &ExpectedHistory| -> Vec<String> {
            let beds = (0..BEDS).filter(|bed| !account.wearables[*bed].has_delivered(now[*bed]));
            beds.map(|bed| Target::Wearable(bed).to_string()).collect()
        };
        self.collect_output(RECOVERY_TIMEOUT, |clinic| {
            silent(&clinic.account).is_empty() && clinic.account.awaited().is_empty()
        });
        // Missing alerts do not fail here; the final evaluation counts them.
        let silent = silent(&self.account);
        assert!(
            silent.is_empty(),
            "no new samples from {silent:?} were acknowledged within {RECOVERY_TIMEOUT:?}"
        );
        self.account.record_settled();
    }

    /// Records the programs' output until `is_enough` returns true or `limit` elapses.
    fn collect_output(&mut self, limit: Duration, is_enough: impl Fn(&Self) -> bool) {
        let begun = self.time.now().mono;
        loop {
            let left = limit.saturating_sub(self.time.now().mono.since(begun));
            let mut patience = left.min(POLL_INTERVAL);
            for who in std::iter::once(Target::Gateway).chain(clients()) {
                match self.program(who).map(|program| program.drain(std::mem::take(&mut patience))) {
                    Some(Some(lines)) => lines.iter().for_each(|line| self.record_event(who, line)),
                    Some(None) => self.kill(who),
                    None => {}
                }
            }
            self.collect_alert_outcomes();
            self.control_hearts();
            if left.is_zero() || is_enough(self) {
                return;
            }
        }
    }

    fn collect_alert_outcomes(&mut self) {
        for (text, process, answer) in std::mem::take(&mut self.raising) {
            if let Some(lines) = process.drain(Duration::ZERO) {
                let outcome_of = |report: &Value| {
                    if report["recorded"] == true {
                        AlertOutcome::Recorded
                    } else {
                        AlertOutcome::NotRecorded
                    }
                };
                self.raising.push((text, process, lines.first().map_or(answer, outcome_of)));
                continue;
            }
            let output = process.end();
            self.write_log("campaign", &format!("{text}: {answer:?} {}", output.err.trim()));
            // An alert may fail only because the gateway is unavailable (status 69).
            assert!(
                answer != AlertOutcome::Failed || output.code == Some(69),
                "{text} is refused: {}",
                output.err
            );
            self.account.emergencies.get_mut(&text).unwrap().answer = answer;
        }
    }

    fn record_event(&mut self, who: Target, line: &Value) {
        if line["event"] == "vitals" {
            return;
        }
        self.write_log(&who.to_string(), &line.to_string());
        assert!(line["event"] != "lines_lost" && line["event"] != "missed", "{who} lost lines");
        match who {
            Target::Patient(bed) => self.account.patients[bed].record_event(self.cycle, line),
            Target::Wearable(bed) => {
                self.hearts[bed].record_event(line, self.account.wearables[bed].samples.len());
                self.account.wearables[bed].record_event(self.cycle, line);
            }
            Target::Gateway if line["event"] == "reconciliation" => {
                self.is_reconciled |= line["step"] == "completed";
            }
            Target::Gateway if line["event"] == "alert" => {
                self.taken = line["text"].as_str().unwrap_or_default().into();
            }
            Target::Gateway if line["event"] == "renumbered" => {
                let bed = (0..BEDS).find(|bed| line["patient"] == Target::Patient(*bed).to_string());
                self.record.renumbered[bed.unwrap()].push(self.cycle);
            }
            Target::Gateway => {}
        }
    }

    fn write_log(&mut self, who: &str, what: &str) {
        self.log.write_all(format!("{} {who} {what}\n", self.time.now().mono.0).as_bytes()).unwrap();
    }
}
