//! `maker check-device` and `gateway check-device`: lets manufacturers test a wearable against one correct gateway and
//! many faulty ones. It needs no data directory and uses temporary keys.
//!
//! `cases` lists the test cases, `test_gateway` is the correct gateway, `image` tests firmware offers and `device_connection` wraps a
//! connection. After each fault, the correct gateway checks that no sample was lost.

mod cases;
mod device_connection;
mod image;
mod test_gateway;

use std::{
    io::{self, Write},
    net::SocketAddr,
    path::PathBuf,
    time::Duration,
};

use clap::Args;
use host::{
    LocalBoxed,
    command_line::parse_duration,
    exit::{Exit, ExitError, written},
};
use protocol::pairing::code::PairingCode;
use serde::Serialize;
use tokio::net::TcpListener;

use self::{
    cases::Case,
    test_gateway::{Outcome, TestGateway},
};

/// Options for testing a device.
#[derive(Debug, Args)]
#[command(
    after_help = "Open the device's pairing window and give it the code, or pass its own code with --code. Then leave it running:\n\
                  it must reconnect automatically after every faulty gateway, and every sample must arrive.\n\
                  Exit status 0: passed; 1: failed; 69: no device connected."
)]
pub struct CheckArgs {
    /// Address to listen on for the device; port 0 picks a free port.
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:7301")]
    listen: SocketAddr,
    /// Pairing code shown by the device [default: generate and print a new one].
    #[arg(long)]
    code: Option<PairingCode>,
    /// Run only these test cases, separated by commas. The case `good` always runs.
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', value_parser = Case::named)]
    only: Vec<Case>,
    /// Signed firmware image, no newer than the device's, that the device must refuse [default: a newer, unsigned
    /// image].
    #[arg(long, value_name = "FILE")]
    old_image: Option<PathBuf>,
    /// How long to wait for the device to connect or reconnect.
    #[arg(long, default_value = "90s", value_parser = parse_duration)]
    wait: Duration,
    /// Print JSON lines: the address and code, each test case's result, and the verdict.
    #[arg(long)]
    json: bool,
}

/// The result of one test case.
#[derive(Debug, Serialize)]
struct CaseResult {
    name: &'static str,
    /// The gateway's behaviour in the test case.
    gateway: &'static str,
    /// The behaviour required of the device.
    device_must: &'static str,
    /// Whether the device behaved as required.
    passed: bool,
    /// The observed behaviour.
    seen: String,
}

impl CaseResult {
    fn of(case: Case, outcome: Outcome) -> Self {
        let (passed, seen) = outcome.map_or_else(|seen| (false, seen), |seen| (true, seen));
        Self { name: case.name(), gateway: case.gateway(), device_must: case.device_must(), passed, seen }
    }
}

/// The summary that `--json` prints as its last line.
#[derive(Debug, Serialize)]
struct Verdict {
    /// The name and firmware that the device reported.
    device: Option<String>,
    /// Number of test cases passed.
    passed: usize,
    /// Number of test cases failed.
    failed: usize,
    /// Number of test cases skipped because the device did not pair or reconnect.
    not_played: usize,
}

/// The address and pairing code that `--json` prints as its first line.
#[derive(Debug, Serialize)]
struct Listening {
    listening: SocketAddr,
    code: String,
}

impl CheckArgs {
    /// Runs the test cases against the first device that connects.
    ///
    /// # Errors
    /// Returns a [`ExitError`] if the address is in use, the image cannot be read, or no device connects.
    pub fn carry_out(self) -> LocalBoxed<'static, Result<Exit, ExitError>> {
        Box::pin(self.run_cases())
    }

    async fn run_cases(self) -> Result<Exit, ExitError> {
        let image = self.old_image.as_deref().map(image::read).transpose();
        let image = image.map_err(|failure| ExitError::new(Exit::Usage, failure))?;
        let listener = TcpListener::bind(self.listen).await;
        let listener = listener.map_err(|error| {
            let message = format!("cannot listen on {}: {error}; choose another with --listen", self.listen);
            ExitError::new(Exit::Unavailable, message)
        })?;
        let address = listener.local_addr().unwrap_or(self.listen);
        let bench = TestGateway::new(listener, self.code, image, self.wait);
        let mut bench = bench.map_err(|failure| ExitError::new(Exit::Failed, failure))?;
        self.print_instructions(address, &bench)?;

        let chosen = |case: &&Case| **case == Case::Good || self.only.is_empty() || self.only.contains(case);
        let (mut rows, all) = (Vec::new(), Case::ALL.iter().filter(chosen).count());
        for case in Case::ALL.iter().filter(chosen) {
            self.print_text(&format!("{:>2}/{all}  {:<18} ", rows.len() + 1, case.name()))?;
            let outcome = case.run(&mut bench).await;
            if *case == Case::Good && bench.never_connected() {
                self.print_text("no device\n")?;
                let message = format!("no device connected within {} s", self.wait.as_secs());
                self.print_json(&CaseResult::of(*case, Err(message.clone())))?;
                self.print_json(&Verdict { device: None, passed: 0, failed: 1, not_played: all - 1 })?;
                return Err(ExitError::new(Exit::Unavailable, message));
            }
            let row = CaseResult::of(*case, outcome);
            self.print_text(&format!("{}  {}\n", if row.passed { "pass" } else { "FAIL" }, row.seen))?;
            self.print_json(&row)?;
            let passed = row.passed;
            rows.push(row);
            // The remaining cases need a paired, reachable device.
            if (*case == Case::Good && !passed) || bench.is_gone {
                break;
            }
        }
        self.print_verdict(&rows, all - rows.len(), &bench)
    }

    fn print_instructions(&self, address: SocketAddr, bench: &TestGateway) -> Result<(), ExitError> {
        let code = bench.code().to_string();
        self.print_text(&format!("Waiting for a wearable on {address}. Pair it with the code {code}.\nThe full check takes several minutes, because a device backs off for a minute after some faults.\n\n"))?;
        self.print_json(&Listening { listening: address, code })
    }

    fn print_json(&self, value: &impl Serialize) -> Result<(), ExitError> {
        if !self.json {
            return Ok(());
        }
        written(writeln!(io::stdout(), "{}", serde_json::to_string(value).unwrap_or_default()))
    }

    fn print_text(&self, text: &str) -> Result<(), ExitError> {
        if self.json {
            return Ok(());
        }
        let mut out = io::stdout().lock();
        written(write!(out, "{text}").and_then(|()| out.flush()))
    }

    fn print_verdict(
        &self,
        rows: &[CaseResult],
        not_played: usize,
        bench: &TestGateway,
    ) -> Result<Exit, ExitError> {
        let device = bench.device();
        let failed: Vec<&CaseResult> = rows.iter().filter(|row| !row.passed).collect();
        let passed = rows.len() - failed.len();
        let who = device.as_deref().unwrap_or("the device");
        let untried = rows.iter().find(|row| row.seen == image::NO_UPDATES);
        let untried = untried.map_or_else(String::new, |row| format!(", but {}", row.seen));
        self.print_text(&format!("\n{who}: {passed} of {} passed{untried}\n", rows.len()))?;
        for CaseResult { name, gateway, device_must, seen, .. } in &failed {
            self.print_text(&format!(
                "\n{name}: the gateway {gateway}.\n  The device must {device_must}.\n  Seen: {seen}.\n"
            ))?;
        }
        if bench.is_gone && not_played > 0 {
            self.print_text(&format!(
                "\nThe device did not reconnect, so the check stopped with {not_played} cases not run. Keep it running and \
                 measuring throughout; if it needs longer to reconnect, raise --wait.\n"
            ))?;
        }
        self.print_json(&Verdict { device, passed, failed: failed.len(), not_played })?;
        Ok(if failed.is_empty() { Exit::Done } else { Exit::Failed })
    }
}
