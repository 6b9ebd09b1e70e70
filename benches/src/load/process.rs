//! Runs a server as a child process and reads its CPU and memory use from `/proc`.

use std::{
    collections::BTreeMap,
    ffi::OsString,
    fs,
    io::{self, BufRead, BufReader},
    process::{Child, Command, Stdio},
    thread,
    time::Duration,
};

use rustix::time::{ClockId, clock_gettime};

/// A child process that is killed when dropped.
pub(crate) struct Process(Child);

impl Process {
    /// Starts a program and reads its output until `ready` matches a line. Returns `None` if the program is not
    /// installed.
    pub(crate) fn start<T>(command: &mut Command, ready: impl Fn(&str) -> Option<T>) -> Option<(Self, T)> {
        let mut process = Self(command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().ok()?);
        let mut output = BufReader::new(process.0.stdout.take()?);
        let found = (&mut output).lines().map_while(Result::ok).find_map(|line| ready(&line));
        thread::spawn(move || io::copy(&mut output, &mut io::sink()));
        Some((process, found.expect("the server exited without printing its address")))
    }

    /// Starts a program and discards its output.
    pub(super) fn start_silent(command: &mut Command) -> Self {
        Self(command.stdin(Stdio::null()).stdout(Stdio::null()).spawn().unwrap())
    }

    /// Starts a program, and passes each line of its output to the callback on another thread.
    pub(super) fn follow(command: &mut Command, on_line: impl FnMut(String) + Send + 'static) -> Self {
        let spawned = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn();
        let mut child =
            spawned.unwrap_or_else(|error| panic!("cannot start {:?}: {error}", command.get_program()));
        let output = BufReader::with_capacity(1 << 16, child.stdout.take().unwrap());
        thread::spawn(move || output.lines().map_while(Result::ok).for_each(on_line));
        Self(child)
    }

    pub(super) fn has_ended(&mut self) -> bool {
        self.0.try_wait().unwrap().is_some()
    }

    pub(crate) fn usage(&self) -> Usage {
        Usage(self.0.id())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).ok();
    }
}

/// Reads the resource usage of the process with this id.
#[derive(Clone, Copy)]
pub(crate) struct Usage(pub(crate) u32);

impl Usage {
    /// Returns the process's resident memory in KiB, excluding file-backed pages such as its code.
    pub(super) fn kib(self) -> f64 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.0)).unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap();
        line.trim_end_matches("kB").trim().parse().unwrap()
    }

    /// Returns the CPU time that the process uses while `work` runs. Also prints the `perf report` arguments that
    /// select this interval in a recording made with the monotonic clock.
    #[expect(clippy::print_stderr, reason = "progress")]
    pub(super) async fn cpu_time_during(self, what: &str, work: impl Future) -> Duration {
        let now = || Duration::try_from(clock_gettime(ClockId::Monotonic)).unwrap().as_secs_f64();
        let (before, begin) = (self.threads(), now());
        work.await;
        let (after, end) = (self.threads(), now());
        let spent = |(thread, ns): (_, u64)| ns.saturating_sub(before.get(&thread).copied().unwrap_or(0));
        let spent = Duration::from_nanos(after.into_iter().map(spent).sum());
        eprintln!("{what:<16}{:>6} ms   --pid {} --time {begin:.3},{end:.3}", spent.as_millis(), self.0);
        spent
    }

    /// Returns each thread's CPU time in nanoseconds. The process-wide counter has a resolution of only 10 ms.
    fn threads(self) -> BTreeMap<OsString, u64> {
        let time = |thread: fs::DirEntry| {
            let figures = fs::read_to_string(thread.path().join("schedstat")).ok()?;
            Some((thread.file_name(), figures.split(' ').next()?.parse().ok()?))
        };
        fs::read_dir(format!("/proc/{}/task", self.0)).unwrap().flatten().filter_map(time).collect()
    }
}
