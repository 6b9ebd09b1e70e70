//! Runs external programs as child processes that exit with their parent.

use std::{
    fs::File,
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::Duration,
};

use anyhow::{Context, bail, ensure};
use host::Clock;
use rustix::process::{Pid, Signal, kill_process};

/// Start-up timeout for a server, long enough for a busy machine.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(60);

/// Builds a command that runs `program` in `folder`, optionally as `user`. The kernel kills the process when the thread
/// that started it exits for any reason.
pub(crate) fn command(program: &Path, folder: &Path, user: Option<&str>) -> Command {
    let mut command = Command::new("setpriv");
    command.args(user.iter().flat_map(|user| ["--reuid", user, "--regid", user, "--clear-groups"]));
    // A separate process group shields the child from Ctrl-C, so that children are stopped in order.
    command
        .args(["--pdeathsig", "KILL"])
        .arg(program)
        .current_dir(folder)
        .stdin(Stdio::null())
        .process_group(0);
    command
}

/// Runs a command to completion and returns its standard output.
pub(crate) fn output(command: &mut Command) -> anyhow::Result<String> {
    let output = command.output().with_context(|| format!("{command:?}"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// A child process that is killed on drop.
#[derive(Debug)]
pub(crate) struct Process {
    child: Child,
    log: PathBuf,
    /// The signal that stops the process immediately.
    pub(crate) end: Signal,
}

impl Process {
    /// Starts the process with its standard error redirected to the file `log`.
    pub(crate) fn start(command: &mut Command, log: PathBuf) -> anyhow::Result<Self> {
        let child = command.stdout(Stdio::null()).stderr(File::create(&log)?).spawn();
        Ok(Self { child: child.with_context(|| format!("{command:?}"))?, log, end: Signal::KILL })
    }

    /// Waits until the process's log contains `words`.
    pub(crate) fn wait_for_log(&mut self, words: &str) -> anyhow::Result<()> {
        let log = self.log.clone();
        self.until(|| std::fs::read_to_string(&log).ok().filter(|text| text.contains(words))).map(drop)
    }

    /// Polls `ask` until it returns a value. Fails if the process exits or the start-up timeout passes.
    #[expect(
        clippy::disallowed_methods,
        reason = "the servers do not signal readiness, so they must be polled"
    )]
    pub(crate) fn until<T>(&mut self, mut ask: impl FnMut() -> Option<T>) -> anyhow::Result<T> {
        let clock = Clock::start();
        while self.child.try_wait()?.is_none() && clock.elapsed() < STARTUP_TIMEOUT {
            if let Some(answer) = ask() {
                return Ok(answer);
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        bail!(
            "a server did not start; {} contains:\n{}",
            self.log.display(),
            std::fs::read_to_string(&self.log)?
        )
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Ok(None) = self.child.try_wait() {
            kill_process(Pid::from_child(&self.child), self.end).ok();
            self.child.wait().ok();
        }
    }
}
