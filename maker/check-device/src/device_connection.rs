//! A connection to the device under test. It turns input into events and lets tests alter, repeat or withhold outgoing
//! frames. It handles the socket and timeouts but evaluates nothing.

use std::{collections::VecDeque, time::Duration};

use host::Clock;
use protocol::{
    credential::ClientKind,
    endpoint::gateway::{Event, GatewayEndpoint},
    error::Fault,
    handshake::Channel,
    message::{DisconnectReason, FromGateway},
    time::{Monotonic, Now},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

/// The result of waiting for the device.
#[derive(Debug)]
pub(super) enum Incoming {
    /// A protocol event.
    Event(Event),
    /// The device closed the connection.
    HungUp,
    /// Nothing arrived before the timeout.
    Nothing,
}

/// A connection to the device under test.
#[derive(Debug)]
pub(super) struct DeviceConnection {
    stream: TcpStream,
    clock: Clock,
    pub(super) endpoint: GatewayEndpoint,
    /// Frames generated but not yet sent.
    frames: VecDeque<Vec<u8>>,
    hung_up: bool,
}

impl DeviceConnection {
    pub(super) fn new(stream: TcpStream, clock: Clock) -> Self {
        let endpoint = GatewayEndpoint::new(ClientKind::Wearable, Channel::Plain, clock.now());
        Self { stream, clock, endpoint, frames: VecDeque::new(), hung_up: false }
    }

    pub(super) fn now(&self) -> Now {
        self.clock.now()
    }

    /// Waits up to `limit` for the next event, sending the endpoint's pending frames meanwhile.
    pub(super) async fn receive(&mut self, limit: Duration) -> Incoming {
        let until = self.now().mono + limit;
        loop {
            self.flush().await;
            if let Some(event) = self.endpoint.poll_event() {
                return Incoming::Event(event);
            }
            if self.hung_up {
                return Incoming::HungUp;
            }
            let now = self.now().mono;
            if now >= until {
                return Incoming::Nothing;
            }
            self.wait(until).await;
        }
    }

    async fn wait(&mut self, until: Monotonic) {
        let now = self.now().mono;
        let due = self.endpoint.poll_timeout().map_or(until, |due| due.min(until));
        let mut bytes = [0; 4096];
        tokio::select! {
            read = self.stream.read(&mut bytes) => match read {
                Ok(count @ 1..) => {
                    self.endpoint.handle_bytes(bytes.get(..count).unwrap_or_default(), self.clock.now());
                }
                Ok(0) | Err(_) => self.hung_up = true,
            },
            () = tokio::time::sleep(due.since(now)) => self.endpoint.handle_timeout(self.clock.now()),
        }
    }

    /// Removes and returns the unsent frames, oldest first, for the caller to send or discard.
    pub(super) fn take_frames(&mut self) -> Vec<Vec<u8>> {
        self.collect();
        self.frames.drain(..).collect()
    }

    fn collect(&mut self) {
        self.frames.extend(std::iter::from_fn(|| self.endpoint.poll_transmit()));
    }

    /// Writes raw bytes to the socket.
    pub(super) async fn send(&mut self, bytes: &[u8]) {
        self.hung_up |= self.stream.write_all(bytes).await.is_err();
    }

    pub(super) async fn flush(&mut self) {
        for frame in self.take_frames() {
            self.send(&frame).await;
        }
    }

    /// Queues a session message for the device.
    pub(super) fn queue_message(&mut self, message: &FromGateway<'_>) -> Result<(), Fault> {
        self.endpoint.say(message, self.now())
    }

    /// Closes the session as a restarting gateway would.
    pub(super) async fn disconnect(mut self) {
        self.endpoint.disconnect(DisconnectReason::Shutdown, self.now());
        self.flush().await;
        self.stream.shutdown().await.ok();
    }
}
