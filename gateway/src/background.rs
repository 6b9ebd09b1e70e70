//! Runs the gateway as a background process (daemon) that survives the closing of its terminal. The process reports
//! readiness, or a start-up error, on standard error.

use std::{
    fs::{File, OpenOptions},
    io::{self, Read, Write},
    os::unix::fs::OpenOptionsExt,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use gateway_model::exit;
use gateway_store::keyfile::Password;
use host::exit::{Exit, ExitError};

use crate::cli::StartPlan;

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{detach_terminal as leave_terminal, report_ready as tell_ready};

/// Name of the background gateway's log file in the data directory.
pub const LOG: &str = "gateway.log";
/// The final line that the background process writes to its parent after a successful start.
const READY: &str = "ready\n";
/// Size in bytes above which the log is truncated.
const MAX_LOG_BYTES: u64 = 1 << 20;
/// Interval between checks of the log's size.
pub const LOG_INTERVAL: Duration = Duration::from_secs(600);

/// Starts a background gateway and waits until it is ready. The database secret is passed through a pipe.
///
/// # Errors
/// An [`ExitError`] with the gateway's start-up error.
pub async fn start(start: &StartPlan, secret: Option<Password>) -> Result<(), ExitError> {
    let line = start.command_line();
    let started = tokio::task::spawn_blocking(move || spawn(&line, secret.as_ref()));
    started.await.unwrap_or_else(|error| Err(exit::failed(error)))
}

fn spawn(line: &[std::ffi::OsString], secret: Option<&Password>) -> Result<(), ExitError> {
    let failed = |error: io::Error| exit::failed(format!("the gateway cannot be started: {error}"));
    let program = std::env::current_exe().map_err(failed)?;
    let mut command = Command::new(program);
    command.args(line).arg("--background").stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut gateway = command.spawn().map_err(failed)?;
    if let Some((mut stdin, secret)) = gateway.stdin.take().zip(secret) {
        // The write fails if the child has already exited. Its error is read from standard error below.
        stdin.write_all(secret.expose().as_bytes()).ok();
    }
    let mut output = String::new();
    if let Some(stderr) = &mut gateway.stderr {
        stderr.read_to_string(&mut output).map_err(failed)?;
    }
    if let Some(before) = output.strip_suffix(READY) {
        // Forward start-up warnings to the user.
        io::stderr().write_all(before.as_bytes()).ok();
        return Ok(());
    }
    let ended = gateway.wait().map_err(failed)?;
    let exit = ended.code().and_then(|code| u8::try_from(code).ok());
    let why = output.rsplit_once("gateway: ").map_or(&*output, |(_, why)| why).trim();
    let why =
        if why.is_empty() { format!("the gateway exited during start-up ({ended})") } else { why.to_owned() };
    Err(ExitError::new(exit.map_or(Exit::Failed, Exit::from_code), why))
}

/// Detaches from the terminal, so that closing it does not stop this process.
///
/// # Errors
/// If `setsid` fails.
pub fn detach_terminal() -> io::Result<()> {
    rustix::process::setsid()?;
    Ok(())
}

/// Reports readiness to the parent process, and redirects standard error to [`LOG`].
///
/// # Errors
/// If the log cannot be opened or a system call fails.
pub fn report_ready(data_dir: &Path) -> io::Result<Log> {
    let mut options = OpenOptions::new();
    let log = options.create(true).append(true).mode(0o600).open(data_dir.join(LOG))?;
    let log = Log(log);
    log.shorten()?;
    io::stderr().write_all(READY.as_bytes())?;
    rustix::stdio::dup2_stderr(&log.0)?;
    // Leave the working directory, so that the gateway does not prevent its drive from being unmounted.
    std::env::set_current_dir("/")?;
    Ok(log)
}

/// The file that standard error goes to.
#[derive(Debug)]
pub struct Log(File);

impl Log {
    /// Empties the log if it is too large, so that days of repeated errors cannot fill the disk.
    ///
    /// # Errors
    /// If the file cannot be inspected or truncated.
    pub fn shorten(&self) -> io::Result<()> {
        if self.0.metadata()?.len() > MAX_LOG_BYTES { self.0.set_len(0) } else { Ok(()) }
    }
}
