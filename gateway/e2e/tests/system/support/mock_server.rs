//! A minimal mock HTTP server on loopback, with state that tests can change and wait for.

use std::{
    collections::BTreeMap,
    fmt::Debug,
    io::{BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    sync::{Arc, Condvar, Mutex},
    time::Duration,
};

use serde_json::Value;

use super::program::WAIT_TIMEOUT;

#[derive(Debug, Clone)]
pub(crate) struct MockRequest {
    pub(crate) path: String,
    pub(crate) headers: BTreeMap<String, String>,
    pub(crate) text: String,
    pub(crate) body: Value,
}

pub(crate) struct MockServer<S> {
    pub(crate) url: String,
    state: Mutex<S>,
    changed: Condvar,
}

impl<S: Default + Debug + Send + 'static> MockServer<S> {
    pub(crate) fn start(answer: fn(&Self, &MockRequest) -> (u16, Value)) -> Arc<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let server = Arc::new(Self { url, state: Mutex::default(), changed: Condvar::new() });
        let serving = Arc::clone(&server);
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let server = Arc::clone(&serving);
                std::thread::spawn(move || {
                    let (status, body) = answer(&server, &read(&stream)?);
                    let (body, more) = (body.to_string(), "connection: close\r\nlocation: /elsewhere");
                    write!(
                        stream,
                        "HTTP/1.1 {status} X\r\n{more}\r\ncontent-length: {}\r\n\r\n{body}",
                        body.len()
                    )
                    .ok()
                });
            }
        });
        server
    }

    pub(crate) fn with<T>(&self, change: impl FnOnce(&mut S) -> T) -> T {
        let done = change(&mut self.state.lock().unwrap());
        self.changed.notify_all();
        done
    }

    pub(crate) fn within<T>(&self, limit: Duration, mut pick: impl FnMut(&mut S) -> Option<T>) -> Option<T> {
        let mut found = None;
        let is_missing = |state: &mut S| {
            found = pick(state);
            found.is_none()
        };
        drop(self.changed.wait_timeout_while(self.state.lock().unwrap(), limit, is_missing));
        found
    }

    #[track_caller]
    pub(crate) fn wait<T>(&self, what: &str, pick: impl FnMut(&mut S) -> Option<T>) -> T {
        let Some(found) = self.within(WAIT_TIMEOUT, pick) else {
            panic!("timed out waiting for {what}: {}", self.with(|all| format!("{all:?}")))
        };
        found
    }
}

fn read(stream: &TcpStream) -> Option<MockRequest> {
    let mut reader = BufReader::new(stream);
    let head: Vec<String> =
        reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let fields = head.iter().filter_map(|line| line.split_once(": "));
    let headers: BTreeMap<_, _> =
        fields.map(|(name, value)| (name.to_lowercase(), value.to_owned())).collect();
    let mut text = String::new();
    reader
        .take(headers.get("content-length").map_or(0, |length| length.parse().unwrap()))
        .read_to_string(&mut text)
        .ok()?;
    let body = serde_json::from_str(&text).unwrap_or_default();
    Some(MockRequest { path: head.first()?.split(' ').nth(1)?.into(), headers, text, body })
}
