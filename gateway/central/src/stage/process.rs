//! Other people's programs as children that end with this one.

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

/// For a server to come up, on a busy machine.
const PATIENCE: Duration = Duration::from_secs(60);

/// A program in a folder. The kernel ends it when the thread ends that started it, however that ends. `user`: as whom it runs.
pub(crate) fn command(program: &Path, folder: &Path, user: Option<&str>) -> Command {
    let mut command = Command::new("setpriv");
    command.args(user.iter().flat_map(|user| ["--reuid", user, "--regid", user, "--clear-groups"]));
    // In a group of its own, Ctrl-C does not reach it before its turn.
    command
        .args(["--pdeathsig", "KILL"])
        .arg(program)
        .current_dir(folder)
        .stdin(Stdio::null())
        .process_group(0);
    command
}

/// Runs it to its end; what it printed.
pub(crate) fn output(command: &mut Command) -> anyhow::Result<String> {
    let output = command.output().with_context(|| format!("{command:?}"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// A program that runs until this is dropped.
#[derive(Debug)]
pub(crate) struct Process {
    child: Child,
    log: PathBuf,
    /// What ends it at once.
    pub(crate) end: Signal,
}

impl Process {
    /// What it says goes into the file `log`.
    pub(crate) fn start(command: &mut Command, log: PathBuf) -> anyhow::Result<Self> {
        let child = command.stdout(Stdio::null()).stderr(File::create(&log)?).spawn();
        Ok(Self { child: child.with_context(|| format!("{command:?}"))?, log, end: Signal::KILL })
    }

    /// Waits until it has said this.
    pub(crate) fn says(&mut self, words: &str) -> anyhow::Result<()> {
        let log = self.log.clone();
        self.until(|| std::fs::read_to_string(&log).ok().filter(|said| said.contains(words))).map(drop)
    }

    /// Asks until there is an answer.
    #[expect(clippy::disallowed_methods, reason = "these programs tell nobody that they are ready")]
    pub(crate) fn until<T>(&mut self, mut ask: impl FnMut() -> Option<T>) -> anyhow::Result<T> {
        let clock = Clock::start();
        while self.child.try_wait()?.is_none() && clock.elapsed() < PATIENCE {
            if let Some(answer) = ask() {
                return Ok(answer);
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        bail!(
            "a server does not come up; {} says:\n{}",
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
