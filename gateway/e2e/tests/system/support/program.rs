//! Runs a child process, collects its event lines, sends it signals and waits for its exit.

use std::{
    fmt::{Debug, Write as _},
    io::{BufRead, BufReader, Read, Write as _},
    path::PathBuf,
    process::{Child, Command, Stdio},
    sync::{Arc, Condvar, LazyLock, Mutex, MutexGuard},
    thread::JoinHandle,
    time::{Duration, Instant},
};

use serde_json::Value;

/// The default timeout for any wait in an end-to-end test.
pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(45);

/// The directory of the programs under test; `VITALWARD_PROGRAMS` overrides it.
///
/// They are built here because Cargo does not build other packages' binaries for a test. These arguments select the
/// same features as `cargo test --workspace`, so nothing is compiled twice.
static PROGRAMS: LazyLock<PathBuf> = LazyLock::new(|| match std::env::var_os("VITALWARD_PROGRAMS") {
    Some(folder) => folder.into(),
    None => cargo_build(&["--workspace", "--bins", "--test", "system"]),
});

/// Runs `cargo build` with this test's profile and returns the output directory.
pub(crate) fn cargo_build(what: &[&str]) -> PathBuf {
    let folder = prerequisites::profile_directory().unwrap();
    let profile = match folder.file_name().and_then(|name| name.to_str()).unwrap() {
        "debug" => "dev",
        other => other,
    };
    let build = escargot::CargoBuild::new().args(what).profile(profile).target_dir(folder.parent().unwrap());
    for message in build.exec().expect("cannot run cargo") {
        message.expect("the build failed");
    }
    folder
}

/// Returns the path of a program under test.
pub(crate) fn path_of(program: &str) -> PathBuf {
    PROGRAMS.join(program)
}

#[derive(Default)]
struct Log {
    /// Each stdout line, and whether a wait has already matched it.
    lines: Vec<(Value, bool)>,
    stderr: String,
    closed: bool,
}

/// A child process whose output is collected in the background. It is killed when dropped.
pub(crate) struct Program {
    name: String,
    child: Child,
    log: Arc<(Mutex<Log>, Condvar)>,
    readers: Vec<JoinHandle<()>>,
}

/// The exit status and output of a finished program.
#[derive(Debug)]
pub(crate) struct ProgramOutput {
    /// The exit status, or `None` if a signal ended the program.
    pub(crate) code: Option<i32>,
    /// The stdout lines, parsed as JSON where possible and otherwise stored as strings.
    pub(crate) lines: Vec<Value>,
    /// Everything written to stderr.
    pub(crate) err: String,
}

impl ProgramOutput {
    /// Returns stdout as text.
    pub(crate) fn text(&self) -> String {
        let line = |line: &Value| line.as_str().map_or_else(|| line.to_string(), str::to_owned);
        self.lines.iter().map(line).collect::<Vec<_>>().join("\n")
    }

    /// Asserts that stdout has exactly one line, and returns it.
    pub(crate) fn json(&self) -> &Value {
        assert_eq!(self.lines.len(), 1, "expected one line of JSON: {self:?}");
        &self.lines[0]
    }

    /// Asserts the exit status, and that stderr contains all of `parts`.
    #[track_caller]
    pub(crate) fn assert_exit(&self, code: i32, parts: &[&str]) {
        assert_eq!(self.code, Some(code), "{self:?}");
        for part in parts {
            assert!(self.err.contains(part), "{part:?} is not in {self:?}");
        }
    }
}

/// Whether `line` has every field of `wanted` with the same value, recursively.
pub(crate) fn json_includes(line: &Value, wanted: &Value) -> bool {
    match (line, wanted) {
        (Value::Object(line), Value::Object(wanted)) => {
            wanted.iter().all(|(key, value)| line.get(key).is_some_and(|found| json_includes(found, value)))
        }
        _ => line == wanted,
    }
}

/// Polls until the result satisfies `is`, and returns that result.
///
/// Use it when the polled program prints no event for the change. Another program's event does not prove that this one
/// has seen it.
#[track_caller]
#[expect(
    clippy::disallowed_methods,
    reason = "tests need a real deadline, and sleep between polls to save CPU"
)]
pub(crate) fn until<T: Debug>(what: &str, mut ask: impl FnMut() -> T, is: impl Fn(&T) -> bool) -> T {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        let answer = ask();
        if is(&answer) {
            return answer;
        }
        assert!(Instant::now() < deadline, "timed out waiting for: {what}; last result: {answer:?}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

impl Program {
    /// Starts a command, writes `input` (if any) to its stdin and closes that.
    pub(crate) fn start(command: Command, input: Option<&str>) -> Self {
        let mut program = Self::begin(command, if input.is_some() { Stdio::piped() } else { Stdio::null() });
        if let (Some(input), Some(mut stdin)) = (input, program.child.stdin.take()) {
            stdin.write_all(input.as_bytes()).unwrap();
        }
        program
    }

    /// Starts a command and keeps its stdin open for interactive input.
    pub(crate) fn interactive(command: Command) -> Self {
        Self::begin(command, Stdio::piped())
    }

    /// Writes a line to the program's stdin.
    pub(crate) fn type_line(&mut self, line: &str) {
        writeln!(self.child.stdin.as_mut().unwrap(), "{line}").unwrap();
    }

    fn begin(mut command: Command, stdin: Stdio) -> Self {
        let name = format!("{command:?}");
        command.stdin(stdin).stdout(Stdio::piped()).stderr(Stdio::piped());
        command.env_remove("RUST_LOG").env_remove("VITALWARD_LOG").env_remove("CREDENTIALS_DIRECTORY");
        let mut child = command.spawn().unwrap_or_else(|error| panic!("{name}: {error}"));
        let log = Arc::new((Mutex::new(Log::default()), Condvar::new()));
        let (out, err) = (child.stdout.take().unwrap(), child.stderr.take().unwrap());
        let (to_lines, to_stderr) = (Arc::clone(&log), Arc::clone(&log));
        let readers = vec![
            std::thread::spawn(move || {
                for line in BufReader::new(out).lines().map_while(Result::ok) {
                    let line = serde_json::from_str(&line).unwrap_or(Value::String(line));
                    to_lines.0.lock().unwrap().lines.push((line, false));
                    to_lines.1.notify_all();
                }
                to_lines.0.lock().unwrap().closed = true;
                to_lines.1.notify_all();
            }),
            std::thread::spawn(move || {
                let mut err = BufReader::new(err);
                let mut line = Vec::new();
                while err.by_ref().read_until(b'\n', &mut line).is_ok_and(|count| count > 0) {
                    to_stderr.0.lock().unwrap().stderr += &String::from_utf8_lossy(&line);
                    line.clear();
                }
            }),
        ];
        Self { name, child, log, readers }
    }

    fn log(&self) -> MutexGuard<'_, Log> {
        self.log.0.lock().unwrap()
    }

    /// Waits until `pick` returns a value. Panics with all the program's output on timeout or exit.
    #[track_caller]
    #[expect(clippy::disallowed_methods, reason = "tests need a real deadline")]
    fn wait_with<T>(
        &self,
        what: &str,
        limit: Duration,
        mut pick: impl FnMut(&mut [(Value, bool)]) -> Option<T>,
    ) -> T {
        let deadline = Instant::now() + limit;
        let mut log = self.log();
        loop {
            if let Some(found) = pick(&mut log.lines) {
                return found;
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() || log.closed {
                let why = if log.closed { "the program exited" } else { "timed out" };
                let output = Self::everything(&log);
                drop(log);
                panic!("{}\nfailed while waiting for {what} ({why}). Output:\n{output}", self.name);
            }
            log = self.log.1.wait_timeout(log, left).unwrap().0;
        }
    }

    fn everything(log: &Log) -> String {
        let mut output = String::new();
        for (line, taken) in &log.lines {
            writeln!(output, "{} {line}", if *taken { '+' } else { ' ' }).unwrap();
        }
        output + "standard error:\n" + &log.stderr
    }

    /// Waits for a line that includes the fields of `wanted`. Lines matched by earlier waits are skipped.
    #[track_caller]
    pub(crate) fn wait(&self, wanted: &Value) -> Value {
        self.wait_for(&wanted.to_string(), |line| json_includes(line, wanted))
    }

    /// Like `wait`, with a specific time limit.
    #[track_caller]
    pub(crate) fn wait_within(&self, limit: Duration, wanted: &Value) -> Value {
        self.take(&wanted.to_string(), limit, |line| json_includes(line, wanted))
    }

    /// Waits for a line that satisfies `is`. Lines matched by earlier waits are skipped.
    #[track_caller]
    pub(crate) fn wait_for(&self, what: &str, is: impl Fn(&Value) -> bool) -> Value {
        self.take(what, WAIT_TIMEOUT, is)
    }

    #[track_caller]
    fn take(&self, what: &str, limit: Duration, is: impl Fn(&Value) -> bool) -> Value {
        self.wait_with(what, limit, |lines| {
            let found = lines.iter_mut().find(|(line, taken)| !*taken && is(line))?;
            found.1 = true;
            Some(found.0.clone())
        })
    }

    /// Waits until `pick`, given all lines so far, returns a value.
    #[track_caller]
    pub(crate) fn wait_until<T>(&self, what: &str, mut pick: impl FnMut(&[Value]) -> Option<T>) -> T {
        self.wait_with(what, WAIT_TIMEOUT, |lines| {
            let lines: Vec<Value> = lines.iter().map(|(line, _)| line.clone()).collect();
            pick(&lines)
        })
    }

    /// Returns all lines so far that include the fields of `wanted`, even those that a wait has matched.
    pub(crate) fn all(&self, wanted: &Value) -> Vec<Value> {
        self.log()
            .lines
            .iter()
            .filter(|(line, _)| json_includes(line, wanted))
            .map(|(line, _)| line.clone())
            .collect()
    }

    /// Removes and returns all lines, waiting up to `limit` for the first. Returns `None` once the program has exited
    /// and no lines remain.
    pub(crate) fn drain(&self, limit: Duration) -> Option<Vec<Value>> {
        let is_quiet = |log: &mut Log| log.lines.is_empty() && !log.closed;
        let mut log = self.log.1.wait_timeout_while(self.log(), limit, is_quiet).unwrap().0;
        let lines: Vec<Value> = log.lines.drain(..).map(|(line, _)| line).collect();
        (!lines.is_empty() || !log.closed).then_some(lines)
    }

    /// Waits for the program to exit and returns its output.
    #[track_caller]
    pub(crate) fn end(self) -> ProgramOutput {
        self.end_within(WAIT_TIMEOUT)
    }

    /// Like `end`, with a specific time limit.
    #[track_caller]
    pub(crate) fn end_within(mut self, limit: Duration) -> ProgramOutput {
        // Wait for stdout to close, which allows a timeout; the exit follows immediately.
        let log = Arc::clone(&self.log);
        let (guard, waited) =
            log.1.wait_timeout_while(log.0.lock().unwrap(), limit, |log| !log.closed).unwrap();
        let output = Self::everything(&guard);
        drop(guard);
        assert!(!waited.timed_out(), "{}\ndid not exit. Output:\n{output}", self.name);
        let code = self.child.wait().unwrap().code();
        for reader in self.readers.drain(..) {
            reader.join().unwrap();
        }
        let mut log = self.log();
        let lines = std::mem::take(&mut log.lines).into_iter().map(|(line, _)| line).collect();
        ProgramOutput { code, lines, err: std::mem::take(&mut log.stderr) }
    }

    /// Sends a signal by name, for instance `TERM`.
    pub(crate) fn signal(&self, signal: &str) {
        let sent = Command::new("sh").args(["-c", &format!("kill -{signal} {}", self.child.id())]).status();
        assert!(sent.unwrap().success());
        // SIGSTOP is asynchronous. On a busy machine, threads could still respond after the test assumes them frozen.
        if signal == "STOP" {
            until("all threads have stopped", || self.running_threads(), |running| *running == 0);
        }
    }

    fn running_threads(&self) -> usize {
        let threads = std::fs::read_dir(format!("/proc/{}/task", self.child.id())).unwrap();
        let states =
            threads.flatten().filter_map(|thread| std::fs::read_to_string(thread.path().join("status")).ok());
        states.filter(|status| !["State:\tT", "State:\tZ"].iter().any(|state| status.contains(state))).count()
    }

    /// Kills the program with SIGKILL and returns its output.
    pub(crate) fn kill(mut self) -> ProgramOutput {
        self.child.kill().unwrap();
        self.end()
    }

    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    /// Returns a field of `/proc/PID/status` in kB, such as `VmHWM` (peak memory use).
    pub(crate) fn memory(&self, field: &str) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.child.id())).unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':')).unwrap();
        line.trim().trim_end_matches(" kB").parse().unwrap()
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        // Ignore errors: the process has usually exited already.
        self.child.kill().ok();
        self.child.wait().ok();
        if std::thread::panicking() && std::env::var_os("STORY_LOGS").is_some() {
            let output =
                Self::everything(&self.log.0.lock().unwrap_or_else(std::sync::PoisonError::into_inner));
            std::io::stderr().write_all(format!("=== {}\n{output}\n", self.name).as_bytes()).ok();
        }
    }
}
