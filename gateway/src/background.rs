//! A gateway that goes on when the window is closed in which somebody started it: a process of its own, which says on its standard
//! error why it cannot start, or that it runs.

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
use host::exit::{Exit, Stop};

use crate::cli::Start;

/// In the data folder: what the gateway has to say to nobody.
pub const LOG: &str = "gateway.log";
/// The last word on the pipe.
const READY: &str = "ready\n";
/// The log begins anew when it is longer.
const LONGEST_LOG: u64 = 1 << 20;
/// How often that is looked at.
pub const LOG_INTERVAL: Duration = Duration::from_secs(600);

/// Starts a gateway and waits until it answers. The secret of its database goes through a pipe.
///
/// # Errors
/// A [`Stop`] with what it says of why it cannot start.
pub async fn start(start: &Start, secret: Option<Password>) -> Result<(), Stop> {
    let line = start.command_line();
    let started = tokio::task::spawn_blocking(move || spawn(&line, secret.as_ref()));
    started.await.unwrap_or_else(|error| Err(exit::failed(error)))
}

fn spawn(line: &[std::ffi::OsString], secret: Option<&Password>) -> Result<(), Stop> {
    let failed = |error: io::Error| exit::failed(format!("the gateway cannot be started: {error}"));
    let program = std::env::current_exe().map_err(failed)?;
    let mut command = Command::new(program);
    command.args(line).arg("--background").stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut gateway = command.spawn().map_err(failed)?;
    if let Some((mut stdin, secret)) = gateway.stdin.take().zip(secret) {
        // One that has ended already says why.
        stdin.write_all(secret.expose().as_bytes()).ok();
    }
    let mut said = String::new();
    if let Some(stderr) = &mut gateway.stderr {
        stderr.read_to_string(&mut said).map_err(failed)?;
    }
    if let Some(before) = said.strip_suffix(READY) {
        // What it has to say of its start is for whoever started it.
        io::stderr().write_all(before.as_bytes()).ok();
        return Ok(());
    }
    let ended = gateway.wait().map_err(failed)?;
    let exit = ended.code().and_then(|code| u8::try_from(code).ok());
    let why = said.rsplit_once("gateway: ").map_or(&*said, |(_, why)| why).trim();
    let why =
        if why.is_empty() { format!("the gateway ended at its start ({ended})") } else { why.to_owned() };
    Err(Stop::new(exit.map_or(Exit::Failed, Exit::from_code), why))
}

/// Leaves the terminal, so that closing it ends nothing here.
///
/// # Errors
/// The system's.
pub fn leave_terminal() -> io::Result<()> {
    rustix::process::setsid()?;
    Ok(())
}

/// Tells whoever waits that the gateway runs. What it has to say from now on is in its [`LOG`].
///
/// # Errors
/// The system's.
pub fn tell_ready(data_dir: &Path) -> io::Result<Log> {
    let mut options = OpenOptions::new();
    let log = options.create(true).append(true).mode(0o600).open(data_dir.join(LOG))?;
    let log = Log(log);
    log.shorten()?;
    io::stderr().write_all(READY.as_bytes())?;
    rustix::stdio::dup2_stderr(&log.0)?;
    // No disk that somebody wants to unplug is held by where the gateway was started.
    std::env::set_current_dir("/")?;
    Ok(log)
}

/// The file that standard error goes to.
#[derive(Debug)]
pub struct Log(File);

impl Log {
    /// Begins anew if it is long: a disk that refuses for days must not be filled by saying so.
    ///
    /// # Errors
    /// The disk's.
    pub fn shorten(&self) -> io::Result<()> {
        if self.0.metadata()?.len() > LONGEST_LOG { self.0.set_len(0) } else { Ok(()) }
    }
}
