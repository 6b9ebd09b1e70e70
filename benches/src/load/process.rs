//! A server as a process of its own, and what the kernel says that it uses.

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

/// Ends when it is dropped.
pub(crate) struct Process(Child);

impl Process {
    /// Starts a program and reads its output until `ready` finds something in a line. `None`: it is not installed.
    pub(crate) fn start<T>(command: &mut Command, ready: impl Fn(&str) -> Option<T>) -> Option<(Self, T)> {
        let mut process = Self(command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().ok()?);
        let mut output = BufReader::new(process.0.stdout.take()?);
        let found = (&mut output).lines().map_while(Result::ok).find_map(|line| ready(&line));
        thread::spawn(move || io::copy(&mut output, &mut io::sink()));
        Some((process, found.expect("a server says where it listens")))
    }

    /// Starts a program whose output goes nowhere.
    pub(super) fn unheard(command: &mut Command) -> Self {
        Self(command.stdin(Stdio::null()).stdout(Stdio::null()).spawn().unwrap())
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

/// Of the process with this id.
#[derive(Clone, Copy)]
pub(crate) struct Usage(pub(crate) u32);

impl Usage {
    /// Its resident memory, without the pages of its program.
    pub(super) fn kib(self) -> f64 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.0)).unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap();
        line.trim_end_matches("kB").trim().parse().unwrap()
    }

    /// Its CPU time while something is done. That is told, as `perf report` takes it of a recording by the monotonic clock.
    #[expect(clippy::print_stderr, reason = "progress")]
    pub(super) async fn during(self, what: &str, work: impl Future) -> Duration {
        let now = || Duration::try_from(clock_gettime(ClockId::Monotonic)).unwrap().as_secs_f64();
        let (before, begin) = (self.threads(), now());
        work.await;
        let (after, end) = (self.threads(), now());
        let spent = |(thread, ns): (_, u64)| ns.saturating_sub(before.get(&thread).copied().unwrap_or(0));
        let spent = Duration::from_nanos(after.into_iter().map(spent).sum());
        eprintln!("{what:<16}{:>6} ms   --pid {} --time {begin:.3},{end:.3}", spent.as_millis(), self.0);
        spent
    }

    /// Nanoseconds of each thread. The figure of the whole process counts hundredths of a second.
    fn threads(self) -> BTreeMap<OsString, u64> {
        let time = |thread: fs::DirEntry| {
            let figures = fs::read_to_string(thread.path().join("schedstat")).ok()?;
            Some((thread.file_name(), figures.split(' ').next()?.parse().ok()?))
        };
        fs::read_dir(format!("/proc/{}/task", self.0)).unwrap().flatten().filter_map(time).collect()
    }
}
