//! Unattended operation: remembered flags, gateway discovery, and running in the background or as a service.

use std::{
    io::Write,
    process::{Child, Command, Stdio},
};

use serde_json::{Value, json};

use crate::{
    support::{Program, TestHost, Ward, program::path_of, ward::wait_for_group_key},
    vitals::more_acknowledgements,
};

/// A simulated machine with its own Linux namespaces; see `unshare`(1).
pub(crate) struct Machine {
    first: Program,
    parts: &'static str,
    spot: TestHost,
}

impl Machine {
    /// Creates the namespaces and runs the setup `script` in them. Returns `None` if either fails.
    pub(crate) fn new(parts: &'static str, script: &str) -> Option<Self> {
        let script = format!("{{ {script}; }} && echo ready || echo none; exec sleep 600");
        let spot = TestHost::new();
        spot.run("unshare", &[parts, "true"]).code.filter(|code| *code == 0)?;
        let first = spot.start("unshare", &[parts, "bash", "-c", &script]);
        let first_line = first.wait_for("the namespace setup", |line| line == "ready" || line == "none");
        (first_line == "ready").then_some(Self { first, parts, spot })
    }

    /// Returns the process id that identifies this machine's namespaces.
    pub(crate) fn id(&self) -> u32 {
        self.first.id()
    }

    pub(crate) const fn spot(&self) -> &TestHost {
        &self.spot
    }

    fn command(&self, program: &str, arguments: &[&str]) -> Command {
        let program = match program {
            "gateway" | "patient" | "wearable" => path_of(program).display().to_string(),
            other => other.to_owned(),
        };
        let id = self.first.id().to_string();
        self.spot.command("nsenter", &[&["-t", &id, self.parts, &program], arguments].concat())
    }

    pub(crate) fn start(&self, program: &str, arguments: &[&str]) -> Program {
        let mut command = self.command(program, arguments);
        command.env_remove("VITALWARD_MDNS");
        Program::start(command, None)
    }

    /// Runs a gateway command on this machine and returns its JSON output.
    #[track_caller]
    pub(crate) fn ask(&self, arguments: &[&str]) -> Value {
        let output = self.start("gateway", &[arguments, &["--json"]].concat()).end();
        assert_eq!(output.code, Some(0), "{output:?}");
        output.json().clone()
    }
}

#[test]
fn programs_restart_without_flags_and_reconnect() {
    let mut ward = Ward::open();
    let patient = ward.pair("P001", &[]);
    let wearable = ward.pair_wearable("W7", "P001", &[]);
    for program in [patient, wearable, ward.take_gateway()] {
        program.signal("TERM");
        program.end().assert_exit(0, &[]);
    }
    let patient = ward.spot.start("patient", &[]);
    let wearable = ward.spot.start("wearable", &[]);
    let gateway = ward.spot.start("gateway", &[]);
    let listening = json!({"event": "listening", "patients": ward.patients, "wearables": ward.wearables});
    gateway.wait(&listening);
    wait_for_group_key(&patient);
    more_acknowledgements(&wearable, 1);
    ward.cli(&["stop", "--yes"]).assert_exit(0, &[]);
    gateway.wait(&json!({"event": "stopping"}));
    gateway.end().assert_exit(0, &[]);
}

/// Runs `gateway` in a pseudo-terminal. Killing the returned process closes the terminal.
fn window(spot: &TestHost, arguments: &str) -> Child {
    let line = format!("{} {arguments}", path_of("gateway").display());
    let mut window = spot.command("script", &["-qec", &line, "/dev/null"]);
    window.env("TERM", "xterm").stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap()
}

#[test]
fn gateway_survives_closed_terminal_and_failed_reconfigure() {
    let spot = TestHost::new();
    let status = |is_meant: &dyn Fn(&Value) -> bool| {
        let run_status = || spot.run("gateway", &["status", "--json"]);
        let answers = std::iter::repeat_with(run_status).take(4_000).filter(|output| output.code == Some(0));
        answers.map(|output| output.json().clone()).find(is_meant).expect("the gateway answers")
    };
    let any = prerequisites::own_address();
    let mut first = window(&spot, &format!("--id D001 --listen {any} --wearable-listen {any}"));
    let begun = status(&|_| true);
    first.kill().unwrap();
    first.wait().unwrap();
    assert_eq!(status(&|_| true)["pid"], begun["pid"], "the gateway must outlive its terminal");

    // This address is not local, so listening on it fails.
    let mut second = window(&spot, "--listen 192.0.2.77:7300");
    second.stdin.as_mut().unwrap().write_all(b"y\n").unwrap();
    let again = status(&|status| status["pid"] != begun["pid"]);
    assert_eq!(again["patients_listen"], begun["patients_listen"]);
    let ended = second.wait().unwrap();
    assert_eq!(ended.code(), Some(69), "the failed restart must be reported");
    spot.run("gateway", &["stop", "--yes"]).assert_exit(0, &[]);
}

#[test]
fn clients_rediscover_a_gateway_whose_address_changed() {
    let clinic = "ip link set lo up && ip link add clinic type veth peer name home && ip link set clinic up && \
                  ip address add 192.0.2.1/24 dev clinic && ip route add 224.0.0.0/4 dev clinic";
    let (Some(clinic), Some(home)) =
        (Machine::new("--net", clinic), Machine::new("--net", "ip link set lo up"))
    else {
        return prerequisites::skip(prerequisites::NETWORK_NAMESPACES);
    };
    let run =
        |machine: &Machine, script: &str| machine.start("sh", &["-ec", script]).end().assert_exit(0, &[]);
    run(&clinic, &format!("ip link set home netns {}", home.first.id()));
    run(
        &home,
        "ip link set home up; ip address add 192.0.2.100/24 dev home; ip route add 224.0.0.0/4 dev home",
    );
    let gateway = clinic.start("gateway", &["--id", "D001", "--headless", "--lan"]);
    gateway.wait(&json!({"event": "listening", "patients": "0.0.0.0:7300"}));

    // The patient client gets only the code and must discover the gateway's address.
    let invited = clinic.ask(&["invite", "P001"]);
    assert_eq!(invited["address"], "192.0.2.1:7300");
    let patient = home.start("patient", &["--invite", invited["code"].as_str().unwrap()]);
    wait_for_group_key(&patient);
    let code = clinic.ask(&["pair", "--wearable", "--patient", "P001"])["code"].as_str().unwrap().to_owned();
    let wearable = home.start("wearable", &["--gateway", "192.0.2.1:7301", "--pair", &code]);
    more_acknowledgements(&wearable, 1);

    gateway.signal("TERM");
    gateway.end().assert_exit(0, &[]);
    run(&clinic, "ip address del 192.0.2.1/24 dev clinic; ip address add 192.0.2.9/24 dev clinic");
    let gateway = clinic.start("gateway", &[]);
    gateway.wait(&json!({"event": "listening", "patients": "0.0.0.0:7300"}));
    wait_for_group_key(&patient);
    more_acknowledgements(&wearable, 1);
}

#[test]
fn service_restarts_after_a_signal_but_not_after_stop() {
    let systemd = "[ -x /lib/systemd/systemd ] && umount -l /sys/fs/cgroup && mount -t cgroup2 none /sys/fs/cgroup && \
                   mkdir /sys/fs/cgroup/test-$$ && echo $$ > /sys/fs/cgroup/test-$$/cgroup.procs && \
                   mount -t tmpfs none /run && mkdir -p /run/systemd/system /run/user/0 && \
                   export XDG_RUNTIME_DIR=/run/user/0 HOME=$VITALWARD_HOME && \
                   { setpriv --pdeathsig KILL /lib/systemd/systemd --user >&2 & } && \
                   for i in $(seq 100); do systemctl --user is-system-running >&2 && break; sleep 0.1; done; \
                   systemctl --user is-system-running >&2";
    let Some(machine) = Machine::new("--mount", systemd) else {
        return prerequisites::skip("a private systemd: apt install systemd, and run as root");
    };
    let home = machine.spot.path().display().to_string();
    let run = |program: &str, arguments: &[&str]| {
        let mut command = machine.command(program, arguments);
        command.env("XDG_RUNTIME_DIR", "/run/user/0").env("HOME", &home);
        Program::start(command, None).end()
    };
    let until = |done: &str| {
        run("bash", &["-c", &format!("until {done}; do sleep 0.1; done")]).assert_exit(0, &[]);
    };
    let unit = "vitalward-gateway-D001";
    let any = prerequisites::own_address().to_string();
    let own = ["--id", "D001", "--listen", &any, "--wearable-listen", &any];
    let installed = run("gateway", &[&["install", "--user", "--json"], &own[..]].concat());
    installed.assert_exit(0, &[]);
    assert_eq!(installed.json()["service"], unit);
    let pid = || run("gateway", &["status", "--json"]).json()["pid"].as_u64().unwrap();
    let first = pid();
    // SIGTERM gives exit status 0, so a unit that restarts after it also restarts after a crash.
    run("kill", &[&first.to_string()]).assert_exit(0, &[]);
    until(&format!("[ $(systemctl --user show -p NRestarts --value {unit}) = 1 ]"));
    until(&format!("{} status", path_of("gateway").display()));
    assert_ne!(pid(), first, "systemd must restart the gateway");

    run("gateway", &["--id", "D001", "--headless"]).assert_exit(69, &["in use"]);
    run("gateway", &["stop", "--yes"]).assert_exit(0, &[]);
    until(&format!("[ $(systemctl --user show -p ActiveState --value {unit}) = inactive ]"));
    run("gateway", &["uninstall", "--yes"]).assert_exit(0, &[]);
    assert!(!machine.spot.path().join(format!(".config/systemd/user/{unit}.service")).exists());
}
