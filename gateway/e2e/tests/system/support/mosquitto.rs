//! A real mosquitto broker behind a TCP proxy. The proxy holds the port while the broker is down, can block the gateway
//! until subscribers are ready, and can cut a connection mid-message.

use std::{
    fs,
    io::{self, Read},
    net::{Shutdown, TcpListener},
    os::unix::net::UnixStream,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    thread,
};

use serde_json::Value;

use super::{Program, TestHost};

pub(crate) struct Mosquitto {
    process: Option<Program>,
    pub(crate) spot: TestHost,
    pub(crate) port: u16,
    program: PathBuf,
    /// The number of bytes after which the proxy cuts each new connection; 0 blocks connections.
    lets_through: Arc<AtomicU64>,
}

/// Returns mosquitto's path if the broker and its clients are installed.
pub(crate) fn installed() -> Option<PathBuf> {
    let find = |name| prerequisites::program(name, "apt install mosquitto mosquitto-clients");
    find("mosquitto").filter(|_| find("mosquitto_sub").is_some())
}

impl Mosquitto {
    /// Starts a broker that allows anonymous clients, if mosquitto is installed. The proxy blocks until `open` is
    /// called.
    pub(crate) fn new() -> Option<Self> {
        let program = installed()?;
        let (spot, door) = (TestHost::new(), TcpListener::bind("127.0.0.1:0").unwrap());
        let (port, inside) = (door.local_addr().unwrap().port(), spot.path().join("gateways"));
        let lets_through = Arc::new(AtomicU64::new(0));
        let limit = Arc::clone(&lets_through);
        thread::spawn(move || {
            for client in door.incoming().map_while(Result::ok) {
                let limit @ 1.. = limit.load(Ordering::SeqCst) else { continue };
                let Ok(broker) = UnixStream::connect(&inside) else { continue };
                let (from, mut to) = (client.try_clone().unwrap(), broker.try_clone().unwrap());
                thread::spawn(move || {
                    forward(&mut (&from).take(limit), &mut to);
                    to.shutdown(Shutdown::Write).ok();
                    // Drain the socket: closing it with unread data would reset it and lose the broker's last reply.
                    forward(&mut &from, &mut io::sink());
                });
                thread::spawn(move || {
                    forward(&mut &broker, &mut &client);
                    client.shutdown(Shutdown::Write).ok();
                });
            }
        });
        let mut broker = Self { process: None, spot, port, program, lets_through };
        broker.start("allow_anonymous true");
        Some(broker)
    }

    /// Restarts the broker with no stored state and the proxy blocking. `settings` configures the proxied listener.
    pub(crate) fn start(&mut self, settings: &str) {
        self.kill();
        let all = format!(
            "user root\nper_listener_settings true\nmax_queued_messages 100000\nlog_type error\nlog_type information\n\
             log_type subscribe\nlistener 0 subscribers\nallow_anonymous true\nlistener 0 gateways\n{settings}\n"
        );
        fs::write(self.spot.path().join("settings"), all).unwrap();
        let process = self.start_in_directory(
            "sh",
            &["-c", "OPENSSL_CONF=openssl.cnf exec \"$0\" -c settings 2>&1", self.program.to_str().unwrap()],
        );
        process.wait_for("the broker to start", |line| text(line).ends_with(" running"));
        self.process = Some(process);
    }

    pub(crate) fn kill(&mut self) {
        self.open_for(0);
        self.process = None;
    }

    /// Starts a program in the broker's directory.
    pub(crate) fn start_in_directory(&self, program: &str, arguments: &[&str]) -> Program {
        let mut command = self.spot.command(program, arguments);
        command.current_dir(self.spot.path());
        Program::start(command, None)
    }

    pub(crate) fn open(&self) {
        self.open_for(u64::MAX);
    }

    pub(crate) fn open_for(&self, bytes: u64) {
        self.lets_through.store(bytes, Ordering::SeqCst);
    }

    /// Returns an `[[mqtt]]` configuration section for this broker.
    pub(crate) fn settings(&self, topics: &str) -> String {
        format!(
            "\n[[mqtt]]\nbroker = 'mqtt://127.0.0.1:{}'\nallow_plain = true\ntopics = '{topics}'\n",
            self.port
        )
    }

    pub(crate) fn subscribe(&self, filter: &str) -> Subscriber {
        let line = format!("--unix subscribers -V 5 --retain-as-published -q 1 -F %t|%p|q%q|r%r -t {filter}");
        let subscriber = self.start_in_directory("mosquitto_sub", &line.split(' ').collect::<Vec<_>>());
        self.process.as_ref().unwrap().wait_for(filter, |line| text(line).ends_with(&format!(" 1 {filter}")));
        Subscriber(subscriber)
    }
}

/// Copies bytes until either side closes.
fn forward(from: &mut dyn Read, to: &mut dyn io::Write) {
    io::copy(from, to).ok();
}

/// A `mosquitto_sub` process. Its lines are `topic|payload|q0|r0`, with the flags as published.
pub(crate) struct Subscriber(Program);

impl Subscriber {
    /// Waits for the next line that contains `part`, and returns all lines so far.
    #[track_caller]
    pub(crate) fn until(&self, part: &str) -> Vec<String> {
        self.0.wait_for(part, |line| text(line).contains(part));
        self.lines(0)
    }

    /// Waits for at least `count` lines and returns all lines so far.
    #[track_caller]
    pub(crate) fn lines(&self, count: usize) -> Vec<String> {
        self.0.wait_until(&format!("{count} lines"), |lines| {
            (lines.len() >= count).then(|| lines.iter().map(|line| text(line).to_owned()).collect())
        })
    }

    /// Waits for the next message on `topic` whose JSON payload includes the fields of `wanted`.
    #[track_caller]
    pub(crate) fn json(&self, topic: &str, wanted: &Value) -> Value {
        let payload =
            |line: &Value| serde_json::from_str(text(line).strip_prefix(topic)?.split('|').nth(1)?).ok();
        let is_it =
            |line: &Value| payload(line).is_some_and(|payload| super::json_includes(&payload, wanted));
        payload(&self.0.wait_for(&format!("{topic} {wanted}"), is_it)).unwrap()
    }
}

fn text(line: &Value) -> &str {
    line.as_str().unwrap_or_default()
}
