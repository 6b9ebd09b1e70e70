//! Runs a mosquitto broker on a free port until it is dropped.

use std::{
    fs::{self, File},
    io::{self, BufRead, BufReader},
    net::TcpListener,
    os::fd::AsFd,
    path::Path,
    process::{Child, ChildStderr, Command, Stdio},
    thread,
};

pub(crate) struct Mosquitto {
    pub(crate) port: u16,
    process: Child,
    log: BufReader<ChildStderr>,
}

impl Mosquitto {
    /// Starts mosquitto. Returns `None` if it is not installed.
    pub(crate) fn start(folder: &Path, settings: &str) -> Option<Self> {
        let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let usual = "user root\nallow_anonymous true\nmax_queued_messages 0\nlog_type information\nlog_type subscribe";
        fs::write(folder.join("mosquitto.conf"), format!("{usual}\nlistener {port} 127.0.0.1\n{settings}\n"))
            .unwrap();
        let start = |program| {
            Command::new(program)
                .args(["-c", "mosquitto.conf"])
                .current_dir(folder)
                .stderr(Stdio::piped())
                .spawn()
                .ok()
        };
        let mut process = ["mosquitto", "/usr/sbin/mosquitto"].into_iter().find_map(start)?;
        let mut broker = Self { port, log: BufReader::new(process.stderr.take()?), process };
        broker.wait_for_log("running");
        Some(broker)
    }

    pub(crate) fn pid(&self) -> u32 {
        self.process.id()
    }

    /// Discards the rest of the broker's log, so that a full pipe cannot block it.
    pub(crate) fn drain_log(&self) {
        let mut log = File::from(self.log.get_ref().as_fd().try_clone_to_owned().unwrap());
        thread::spawn(move || io::copy(&mut log, &mut io::sink()));
    }

    /// Waits for a broker log line that ends with `end`. A subscription's line ends with its topic filter.
    pub(crate) fn wait_for_log(&mut self, end: &str) {
        (&mut self.log).lines().map_while(Result::ok).find(|line| line.ends_with(end)).unwrap();
    }
}

impl Drop for Mosquitto {
    fn drop(&mut self) {
        self.process.kill().and_then(|()| self.process.wait()).ok();
    }
}
