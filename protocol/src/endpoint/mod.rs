//! Connection state machines without I/O: they take bytes and the time, and produce bytes and events. The client and
//! the gateway have separate types because their permitted actions differ. Heartbeats serve as the keepalive.
//!
//! The call order follows quinn-proto: call `handle_bytes` or `handle_timeout`, drain and handle `poll_event`, drain
//! `poll_transmit`, then wait for `poll_timeout` or more input.

pub mod client;
pub mod gateway;
pub mod pairing;

use alloc::{collections::VecDeque, vec::Vec};
use core::time::Duration;

use crate::{
    frame::{FrameReader, MAX_BODY, MAX_BODY_BEFORE_LOGIN},
    time::{Monotonic, Now},
};

/// The heartbeat interval. A client sends a heartbeat after being idle this long; a gateway sends one at this interval
/// regardless of other traffic.
pub const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
/// A peer that is silent for this long counts as disconnected. The value is below the required detection time of 10 s.
pub const SILENCE_LIMIT: Duration = Duration::from_secs(9);
/// The timeout for each message before a session is established. Partial messages do not extend it.
pub const LOGIN_LIMIT: Duration = Duration::from_secs(10);

/// The input and output buffers and last-activity times that every endpoint has.
#[derive(Debug)]
struct Link {
    reader: FrameReader,
    outgoing: VecDeque<Vec<u8>>,
    last_sent: Monotonic,
    last_heard: Monotonic,
}

impl Link {
    const fn new(now: Now) -> Self {
        Self {
            reader: FrameReader::new(MAX_BODY_BEFORE_LOGIN),
            outgoing: VecDeque::new(),
            last_sent: now.mono,
            last_heard: now.mono,
        }
    }

    /// Restarts the silence timeout.
    const fn mark_alive(&mut self, now: Now) {
        self.last_heard = now.mono;
    }

    fn send(&mut self, frame: Vec<u8>, now: Now) {
        self.outgoing.push_back(frame);
        self.last_sent = now.mono;
    }

    const fn allow_large_frames(&mut self) {
        self.reader.set_limit(MAX_BODY);
    }

    fn heartbeat_due(&self) -> Monotonic {
        self.last_sent + HEARTBEAT_INTERVAL
    }

    fn silence_due(&self) -> Monotonic {
        self.last_heard + SILENCE_LIMIT
    }
}
