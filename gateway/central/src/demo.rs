//! `central demo`: runs a local central server and two clinics with real gateways and SIMULATED wearables.

use std::{
    io::{Write, stdout},
    path::Path,
};

use anyhow::Context;
use host::{Clock, events::EventLines, signals::Signals};
use serde_json::Value;

use crate::{
    Central,
    local_cluster::{
        LocalCluster,
        process::{Process, command, output},
    },
    settings::Settings,
};

/// Each demo clinic's name on the central server, display name and number of patients.
const CLINICS: [(&str, &str, usize); 2] = [("north", "North clinic", 3), ("south", "South practice", 2)];
/// A spare clinic name under which the user can connect their own gateway.
const USER_CLINIC: &str = "yours";
/// Simulates a cardiac arrest so that the demo shows an alarm.
const SCENARIO: &str = "format = \"vitalward-scenario 1\"\ntitle = \"The heart stops\"\n[[timeline]]\nat = 20\ndo = \"heart stop\"\n";

/// Runs the demo until Ctrl-C, then stops its processes and removes its files.
///
/// # Errors
/// Fails if a required program is missing or does not start.
pub async fn run(clock: Clock) -> anyhow::Result<()> {
    let (mut signals, mut out) = (Signals::listen(true)?, stdout());
    LocalCluster::needs()?;
    writeln!(
        out,
        "Starting three NATS nodes, PostgreSQL with a standby, and a leaf node for each clinic ..."
    )?;
    let stage = LocalCluster::open(&[CLINICS[0].0, CLINICS[1].0, USER_CLINIC])?;
    let mut central = Central::start(Settings::read(&stage.settings())?, EventLines::silent(), clock).await?;
    let (programs, mut clinics) = (std::env::current_exe()?.with_file_name(""), Vec::new());
    if ["gateway", "wearable"].iter().all(|program| programs.join(program).exists()) {
        for clinic in CLINICS {
            open_clinic(&stage, &programs, clinic, &mut clinics)?;
        }
        writeln!(
            out,
            "Two clinics send SIMULATED vitals; in each, one patient has a cardiac arrest after 20 s."
        )?;
    } else {
        writeln!(
            out,
            "No clinics are simulated: gateway and wearable are not in this program's directory (cargo build --release)."
        )?;
    }
    writeln!(out, "\nThe region:      http://{}", central.web.context("the web interface is off")?)?;
    writeln!(out, "Its token:       {}", stage.token)?;
    writeln!(out, "In a terminal:   central status --config {}", stage.settings().display())?;
    let (folder, [port, _]) = (stage.path().display(), stage.ports.postgres);
    let keys = format!(
        "sslrootcert={folder}/centre-ca.crt sslcert={folder}/central.crt sslkey={folder}/central.key"
    );
    writeln!(
        out,
        "By SQL:          psql 'host={} port={port} user=central sslmode=verify-full {keys}'",
        stage.address
    )?;
    writeln!(
        out,
        "Your own clinic: gateway --id D001 --config {}",
        stage.settings_of(USER_CLINIC).display()
    )?;
    writeln!(out, "\nPress Ctrl-C to stop the demo and remove {}.", stage.path().display())?;
    tokio::select! {
        () = signals.next() => Ok(()),
        error = central.failed() => Err(error),
    }
}

fn open_clinic(
    stage: &LocalCluster,
    programs: &Path,
    clinic: (&str, &str, usize),
    running: &mut Vec<Process>,
) -> anyhow::Result<()> {
    let (name, title, patients) = clinic;
    let home = stage.settings_of(name).with_file_name("");
    let program = |program: &str, words: &[&str]| {
        let mut command = command(&programs.join(program), &home, None);
        command
            .args(words)
            .env("VITALWARD_HOME", &home)
            .env("VITALWARD_MDNS", "off")
            .env("PULSE_SERVER", "none");
        command
    };
    let ask = |words: &[&str], key: &str| {
        let result: Value = serde_json::from_str(&output(program("gateway", words).arg("--json"))?)?;
        anyhow::Ok(result.get(key).and_then(Value::as_str).unwrap_or_default().to_owned())
    };
    let mut line =
        program("gateway", &["--id", "D001", "--headless", "--config", "gateway.toml", "--web", "off"]);
    line.args(["--listen", "127.0.0.1:0", "--wearable-listen", "127.0.0.1:0"]);
    let mut gateway = Process::start(&mut line, home.join("gateway.log"))?;
    let port = gateway.until(|| ask(&["status"], "wearables_listen").ok())?;
    running.push(gateway);
    for words in [
        &["clinic", "--name", title][..],
        &["staff", "add", "Ann", "--role", "nurse"],
        &["duty", "Ann", "on"],
    ] {
        ask(words, "")?;
    }
    std::fs::write(home.join("stops.toml"), SCENARIO)?;
    for n in 1..=patients {
        ask(&["patient", "add", &format!("Simulated patient {n}")], "")?;
        let (code, device) =
            (ask(&["pair", "--wearable", "--patient", &format!("P00{n}")], "code")?, format!("W00{n}"));
        let mut line = program(
            "wearable",
            &["--name", &device, "--gateway", &port, "--headless", "--create", "--pair", &code],
        );
        line.args(if n == patients { &["--scenario", "stops.toml"][..] } else { &[] });
        running.push(Process::start(&mut line, home.join(format!("{device}.log")))?);
    }
    Ok(())
}
