//! One ward of real programs, to which the faults of some cycles are done while the account is kept.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::Write,
    path::{Path, PathBuf},
    time::Duration,
};

use host::Clock;
use serde_json::Value;

use super::{
    account::{Account, Answer, Emergency, joined},
    judge::Record,
    plan::{BEDS, Cycle, Fault, Harm, Who},
};
use crate::support::{Disk, Program, SetClock, Spot, Ward};

/// Longest wait for a ward to be well again: a wearable that was refused waits a minute, and the machine may be busy.
const RECOVERY: Duration = Duration::from_secs(150);
/// Longest wait for the gateway to take an emergency, before a fault comes all the same.
const TAKEN: Duration = Duration::from_secs(3);
/// The programs' lines are read whenever the gateway says something, and at least so often.
const LOOK: Duration = Duration::from_millis(40);
/// Samples a second of each wearable.
const SPEED: &str = "2";

/// Where a program runs.
struct Computer {
    spot: Spot,
    /// A wearable has no time of day.
    clock: Option<SetClock>,
    disk: Disk,
}

impl Computer {
    fn new(home: &Spot, who: Who) -> Self {
        let clock = (!matches!(who, Who::Wearable(_))).then(SetClock::new);
        let disk = Disk::new(home, &format!("disk-{who}"));
        let spot = clock.as_ref().map_or_else(|| home.clone(), |clock| home.with(clock)).on(&disk);
        Self { spot, clock, disk }
    }

    fn mend_disk(&self) {
        for switch in ["full", "crammed", "slow", "stalled"] {
            fs::remove_file(self.disk.switch(switch)).ok();
        }
    }
}

pub(crate) struct Clinic {
    home: Spot,
    ward: Ward,
    computers: BTreeMap<Who, Computer>,
    /// Those that run.
    clients: BTreeMap<Who, Program>,
    /// Emergencies whose verbs have not ended, and what they have answered.
    raising: Vec<(String, Program, Answer)>,
    /// The last emergency that the gateway said it took.
    taken: String,
    recovery_key: String,
    lacks_backup: bool,
    starts: u64,
    cycle: u32,
    time: Clock,
    log: File,
    account: Account,
    record: Record,
}

fn clients() -> impl Iterator<Item = Who> {
    (0..BEDS).flat_map(|bed| [Who::Patient(bed), Who::Wearable(bed)])
}

impl Clinic {
    /// Everybody is paired, there is a backup, and a copy of each client's folder.
    pub(crate) fn open(home: &Spot, cycle: u32) -> Self {
        let computers = clients().chain([Who::Gateway]).map(|who| (who, Computer::new(home, who)));
        let computers: BTreeMap<_, _> = computers.collect();
        let ward = Ward::launched(computers[&Who::Gateway].spot.clone(), &[], &["--web", "off"]);
        fs::create_dir(home.path().join("stick")).unwrap();
        let mut clinic = Self {
            home: home.clone(),
            recovery_key: ward.ask(&["recovery-key"])["words"].as_str().unwrap().into(),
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
            account: Account::default(),
            record: Record::default(),
        };
        for bed in 0..BEDS {
            let patient = Who::Patient(bed).to_string();
            clinic.ward.pair(&patient, &[]).kill();
            let code = clinic.ward.code(&["--wearable", "--patient", &patient]);
            clinic.start(Who::Wearable(bed), &["--pair", &code, "--create"]);
        }
        clinic.rest();
        for who in clients() {
            clinic.begin(Fault(Harm::Kill, who));
            clinic.start(who, &[]);
        }
        clinic.back_up();
        clinic
    }

    /// An emergency, the first fault, another emergency, the other faults; then their ends, the last one's first.
    pub(crate) fn play(&mut self, cycle: &Cycle) {
        self.cycle = cycle.number;
        self.note("campaign", &cycle.to_string());
        let text = self.raise("before");
        if let Some(after) = cycle.after {
            self.listen(TAKEN, |clinic| clinic.taken == text);
            self.listen(after, |_| false);
        }
        let share = cycle.lasts / u32::try_from(cycle.faults.len()).unwrap();
        for (at, fault) in cycle.faults.iter().enumerate() {
            self.begin(*fault);
            if at == 0 {
                self.raise("amid");
            }
            self.listen(share, |_| false);
        }
        cycle.faults.iter().rev().for_each(|fault| self.end(*fault));
        if cycle.rests {
            self.rest();
        }
        if self.lacks_backup || cycle.rests && cycle.backs_up {
            self.back_up();
        }
    }

    /// The wearables deliver what they have and end; then the gateway is asked what it has.
    pub(crate) fn close(mut self) -> (Account, Record) {
        self.rest();
        // What comes twice has come before this one.
        self.raise("after");
        self.rest();
        for bed in 0..BEDS {
            let who = Who::Wearable(bed);
            // It may have ended before its answer is out; how it ended counts.
            self.home.run("wearable", &["ctl", "--name", &who.to_string(), "finish"]);
            let said = self.clients.remove(&who).unwrap().end();
            said.lines.iter().for_each(|line| self.hear(who, line));
            said.ended(0, &[]);
            self.record.samples[bed] = self.stored(bed);
        }
        self.record.journal = self.ask(&["follow", "--reader", "campaign", "--after", "0", "--once"]);
        clients().chain([Who::Gateway]).for_each(|who| self.kill(who));
        (self.account, self.record)
    }

    /// Number and values of a bed's samples, in the order in which they were stored.
    fn stored(&self, bed: usize) -> Vec<(u64, String)> {
        let patient = Who::Patient(bed).to_string();
        let stored = self.ask(&["vitals", &patient, "--last", "1000000", "--json"]).remove(0);
        let mut stored: Vec<&Value> = stored.as_array().unwrap().iter().collect();
        stored.sort_by_key(|sample| sample["cursor"].as_u64().unwrap());
        let sample = |sample: &&Value| {
            let values = sample["quantities"].as_array().unwrap().iter().map(|quantity| &quantity["text"]);
            (sample["seq"].as_u64().unwrap(), joined(values))
        };
        stored.iter().map(sample).collect()
    }

    // Faults.

    fn begin(&mut self, Fault(harm, who): Fault) {
        self.note("campaign", &format!("{harm:?} of {who} begins"));
        let computer = &self.computers[&who];
        let switch = |name| drop(File::create(computer.disk.switch(name)).unwrap());
        match harm {
            Harm::Stop => self.program(who).into_iter().for_each(|program| program.signal("STOP")),
            Harm::FullDisk => ["full", "crammed"].into_iter().for_each(switch),
            Harm::SlowDisk => switch("slow"),
            Harm::StalledDisk => switch("stalled"),
            Harm::Clock(by) => computer.clock.as_ref().unwrap().set(by, 0),
            Harm::Kill => {
                self.kill(who);
                self.copy(who);
            }
            Harm::Restore => {
                self.kill(who);
                self.restore(who);
            }
        }
    }

    fn end(&mut self, Fault(harm, who): Fault) {
        self.note("campaign", &format!("{harm:?} of {who} ends"));
        let computer = &self.computers[&who];
        match harm {
            Harm::Stop => self.program(who).into_iter().for_each(|program| program.signal("CONT")),
            Harm::FullDisk | Harm::SlowDisk | Harm::StalledDisk => computer.mend_disk(),
            Harm::Clock(_) => computer.clock.as_ref().unwrap().set(0, 0),
            Harm::Kill | Harm::Restore if self.program(who).is_some() => {}
            Harm::Kill | Harm::Restore => self.start(who, &[]),
        }
    }

    fn program(&self, who: Who) -> Option<&Program> {
        if who == Who::Gateway { self.ward.running() } else { self.clients.get(&who) }
    }

    fn folder(&self, who: Who) -> PathBuf {
        self.home.path().join(format!("{}-{who}", who.program()))
    }

    fn start(&mut self, who: Who, more: &[&str]) {
        let (computer, name) = (&self.computers[&who], who.to_string());
        // Another patient each time: no two samples have the same number and the same values.
        self.starts += 1;
        let seed = self.starts.to_string();
        let program = match who {
            Who::Gateway => {
                // On a full disk it ends and says so, and its service starts it again.
                computer.mend_disk();
                return self.ward.start();
            }
            Who::Patient(_) => self.ward.patient_at(&computer.spot, &name, more),
            Who::Wearable(_) => {
                let line =
                    ["--name", &name, "--gateway", &self.ward.wearables, "--headless", "--tell-samples"];
                computer
                    .spot
                    .start("wearable", &[&line, &["--speed", SPEED, "--seed", &seed][..], more].concat())
            }
        };
        self.clients.insert(who, program);
    }

    fn kill(&mut self, who: Who) {
        let gateway =
            (who == Who::Gateway && self.ward.running().is_some()).then(|| self.ward.take_gateway());
        let Some(program) = gateway.or_else(|| self.clients.remove(&who)) else { return };
        let said = program.kill();
        said.lines.iter().for_each(|line| self.hear(who, line));
        said.err.lines().for_each(|line| self.note(&format!("{who} (standard error)"), line));
        assert_eq!(said.code, None, "{who} had ended by itself: {}", said.err);
        match who {
            Who::Gateway => self.account.gateway_is_killed(),
            Who::Patient(bed) => self.account.patients[bed].is_killed(),
            Who::Wearable(bed) => self.account.wearables[bed].is_killed(),
        }
    }

    /// Keeps the folder of a client as its death left it.
    fn copy(&mut self, who: Who) {
        match who {
            Who::Gateway => return,
            Who::Patient(bed) => self.account.patients[bed].is_copied(),
            Who::Wearable(bed) => self.account.wearables[bed].is_copied(),
        }
        self.replace(&self.home.path().join(format!("copy-{who}")), &self.folder(who));
    }

    fn restore(&mut self, who: Who) {
        match who {
            Who::Gateway => return self.restore_gateway(),
            Who::Patient(bed) => self.account.patients[bed].is_set_back(),
            Who::Wearable(bed) => self.account.wearables[bed].is_set_back(self.cycle),
        }
        self.replace(&self.folder(who), &self.home.path().join(format!("copy-{who}")));
    }

    fn replace(&self, folder: &Path, by: &Path) {
        fs::remove_dir_all(folder).ok();
        self.home.run("cp", &["-a", by.to_str().unwrap(), folder.to_str().unwrap()]).ended(0, &[]);
    }

    fn restore_gateway(&mut self) {
        if std::mem::replace(&mut self.lacks_backup, true) {
            return;
        }
        self.computers[&Who::Gateway].mend_disk();
        // A last look, where it finds neither its clients nor its backup.
        let (stick, away) = (self.home.path().join("stick"), self.home.path().join("stick away"));
        fs::rename(&stick, &away).unwrap();
        let ports = ["--listen", "127.0.0.1:0", "--wearable-listen", "127.0.0.1:0", "--web", "off"];
        let alone = self.ward.spot.start("gateway", &[&["--id", "D001", "--headless"], &ports[..]].concat());
        alone.wait_within(RECOVERY, &serde_json::json!({"event": "listening"}));
        let had = std::array::from_fn(|bed| self.stored(bed));
        alone.kill();
        fs::rename(&away, &stick).unwrap();
        fs::remove_dir_all(self.folder(Who::Gateway)).unwrap();
        let restore =
            self.ward.spot.command("gateway", &["restore", stick.to_str().unwrap(), "--recovery-key", "-"]);
        Program::start(restore, Some(&self.recovery_key)).end().ended(0, &[]);
        self.listen(Duration::ZERO, |_| false);
        self.account.gateway_is_restored(&had);
    }

    // What people do.

    /// A verb gives up after 10 s, which a busy machine may take for some hundred samples; it is asked again, as it says.
    fn ask(&self, arguments: &[&str]) -> Vec<Value> {
        let begun = self.time.now().mono;
        loop {
            let said = self.ward.verb(arguments);
            if !said.err.contains("runs but does not answer") || self.time.now().mono.since(begun) > RECOVERY
            {
                said.ended(0, &[]);
                return said.lines;
            }
        }
    }

    fn back_up(&mut self) {
        self.account.is_backed_up();
        let stick = self.home.path().join("stick");
        let place = if std::mem::take(&mut self.lacks_backup) { stick.to_str().unwrap() } else { "--now" };
        let backup = self.ask(&["backup", place, "--json"]).remove(0);
        assert!(backup["trouble"].is_null(), "no backup: {backup}");
        self.note("campaign", "backed up");
    }

    fn raise(&mut self, when: &str) -> String {
        let text = format!("Emergency {when} cycle {}", self.cycle);
        // It outlasts every step of a clock.
        let verb = self
            .home
            .start("gateway", &["alert", &text, "--yes", "--json", "--wait", "0ms", "--expires", "7d"]);
        self.account.emergencies.insert(text.clone(), Emergency::raised(self.cycle));
        self.raising.push((text.clone(), verb, Answer::Failed));
        text
    }

    // Listening.

    /// Waits until each wearable has delivered a sample of now, and each patient has every emergency.
    fn rest(&mut self) {
        let now = self.account.wearables.each_ref().map(|wearable| wearable.samples.len());
        let silent = |account: &Account| -> Vec<String> {
            let beds = (0..BEDS).filter(|bed| !account.wearables[*bed].has_delivered(now[*bed]));
            beds.map(|bed| Who::Wearable(bed).to_string()).collect()
        };
        self.listen(RECOVERY, |clinic| {
            silent(&clinic.account).is_empty() && clinic.account.awaited().is_empty()
        });
        // An emergency that does not come is counted in the end.
        let silent = silent(&self.account);
        assert!(silent.is_empty(), "nothing of {silent:?} is acknowledged within {RECOVERY:?}");
        self.account.has_rested();
    }

    /// Keeps the account until it is as wanted, for at most so long.
    fn listen(&mut self, limit: Duration, is_enough: impl Fn(&Self) -> bool) {
        let begun = self.time.now().mono;
        loop {
            let left = limit.saturating_sub(self.time.now().mono.since(begun));
            let mut patience = left.min(LOOK);
            for who in std::iter::once(Who::Gateway).chain(clients()) {
                match self.program(who).map(|program| program.drain(std::mem::take(&mut patience))) {
                    Some(Some(lines)) => lines.iter().for_each(|line| self.hear(who, line)),
                    Some(None) => self.kill(who),
                    None => {}
                }
            }
            self.hear_answers();
            if left.is_zero() || is_enough(self) {
                return;
            }
        }
    }

    fn hear_answers(&mut self) {
        for (text, verb, answer) in std::mem::take(&mut self.raising) {
            if let Some(lines) = verb.drain(Duration::ZERO) {
                let said = |report: &Value| {
                    if report["recorded"] == true { Answer::Recorded } else { Answer::NotRecorded }
                };
                self.raising.push((text, verb, lines.first().map_or(answer, said)));
                continue;
            }
            let said = verb.end();
            self.note("campaign", &format!("{text}: {answer:?} {}", said.err.trim()));
            // Only a gateway that is away may refuse one.
            assert!(answer != Answer::Failed || said.code == Some(69), "{text} is refused: {}", said.err);
            self.account.emergencies.get_mut(&text).unwrap().answer = answer;
        }
    }

    fn hear(&mut self, who: Who, line: &Value) {
        if line["event"] == "vitals" {
            return;
        }
        self.note(&who.to_string(), &line.to_string());
        assert!(line["event"] != "lines_lost" && line["event"] != "missed", "{who} lost lines");
        match who {
            Who::Patient(bed) => self.account.patients[bed].hear(self.cycle, line),
            Who::Wearable(bed) => self.account.wearables[bed].hear(self.cycle, line),
            Who::Gateway if line["event"] == "alert" => {
                self.taken = line["text"].as_str().unwrap_or_default().into();
            }
            Who::Gateway if line["event"] == "renumbered" => {
                let bed = (0..BEDS).find(|bed| line["patient"] == Who::Patient(*bed).to_string());
                self.record.renumbered[bed.unwrap()].push(self.cycle);
            }
            Who::Gateway => {}
        }
    }

    fn note(&mut self, who: &str, what: &str) {
        self.log.write_all(format!("{} {who} {what}\n", self.time.now().mono.0).as_bytes()).unwrap();
    }
}
