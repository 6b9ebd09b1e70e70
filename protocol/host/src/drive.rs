//! Runs a client's protocol state machine over a byte stream, handling reads, writes and timeouts, and yields its
//! events.

use std::{io, time::Duration};

use protocol::{
    endpoint::{
        client::{ClientEndpoint, Event},
        pairing::{Outcome, PairingEndpoint},
    },
    error::Fault,
    message::{DisconnectReason, FromClient},
    opcode::Opcode,
    time::{Monotonic, Now},
};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadHalf, WriteHalf};

use crate::{clock::Clock, entropy::system_rng};

/// Timeout for sending or receiving the disconnect message when a connection closes.
const CLOSE_LIMIT: Duration = Duration::from_secs(2);

/// A split stream with its buffers. Every step is cancel-safe and loses no data.
#[derive(Debug)]
struct Pipe<S> {
    reader: ReadHalf<S>,
    writer: WriteHalf<S>,
    outgoing: Vec<u8>,
    unflushed: bool,
    /// A write error, held back until the peer's last bytes have been read. They may say why it closed the connection.
    write_error: Option<io::Error>,
    incoming: Box<[u8; 16 * 1024]>,
}

/// The result of one I/O step of a [`Pipe`].
enum IoStep {
    Read(usize),
    Wrote,
    TimedOut,
}

impl<S: AsyncRead + AsyncWrite> Pipe<S> {
    fn new(stream: S) -> Self {
        let (reader, writer) = tokio::io::split(stream);
        Self {
            reader,
            writer,
            outgoing: Vec::new(),
            unflushed: false,
            write_error: None,
            incoming: Box::new([0; 16 * 1024]),
        }
    }

    /// Reads, writes pending output, or sleeps until `due`, whichever completes first.
    async fn turn(&mut self, now: Now, due: Option<Monotonic>) -> io::Result<IoStep> {
        let sleep = due.map_or(Duration::MAX, |due| due.since(now.mono));
        let Self { reader, writer, outgoing, unflushed, write_error, incoming } = self;
        if let Some(error) = write_error {
            return match tokio::time::timeout(CLOSE_LIMIT, reader.read(&mut incoming[..])).await {
                Ok(Ok(count @ 1..)) => Ok(IoStep::Read(count)),
                // A TLS alert explains more than the failed write.
                Ok(Err(alert)) if alert.kind() == io::ErrorKind::InvalidData => Err(alert),
                _ => Err(std::mem::replace(error, error.kind().into())),
            };
        }
        let sends = *unflushed || !outgoing.is_empty();
        let sending = async {
            if outgoing.is_empty() { writer.flush().await.map(|()| 0) } else { writer.write(outgoing).await }
        };
        tokio::select! {
            biased;
            sent = sending, if sends => {
                *unflushed = !outgoing.is_empty();
                match sent {
                    Ok(count) => drop(outgoing.drain(..count)),
                    Err(error) => *write_error = Some(error),
                }
                Ok(IoStep::Wrote)
            }
            read = reader.read(&mut incoming[..]) => match read? {
                0 => Err(io::ErrorKind::UnexpectedEof.into()),
                count => Ok(IoStep::Read(count)),
            },
            () = tokio::time::sleep(sleep) => Ok(IoStep::TimedOut),
        }
    }

    async fn flush(&mut self) -> io::Result<()> {
        let outgoing = std::mem::take(&mut self.outgoing);
        self.writer.write_all(&outgoing).await?;
        self.writer.flush().await
    }
}

/// A client's connection to the gateway.
#[derive(Debug)]
pub struct ClientLink<S> {
    pipe: Pipe<S>,
    endpoint: ClientEndpoint,
    clock: Clock,
}

impl<S: AsyncRead + AsyncWrite> ClientLink<S> {
    /// Creates a link that runs the protocol state machine `endpoint` over `stream`.
    pub fn new(stream: S, endpoint: ClientEndpoint, clock: Clock) -> Self {
        Self { pipe: Pipe::new(stream), endpoint, clock }
    }

    /// Waits for the next protocol event. No further events arrive after an error or the end of the session.
    /// Cancel-safe.
    ///
    /// # Errors
    /// Returns the stream's I/O error.
    pub async fn next_event(&mut self) -> io::Result<Event> {
        loop {
            self.collect();
            if let Some(event) = self.endpoint.poll_event() {
                return Ok(event);
            }
            let now = self.clock.now();
            match self.pipe.turn(now, self.endpoint.poll_timeout()).await? {
                IoStep::Read(count) => {
                    let bytes = self.pipe.incoming.get(..count).unwrap_or_default();
                    self.endpoint.handle_bytes(bytes, self.clock.now(), &mut system_rng());
                }
                IoStep::Wrote => {}
                IoStep::TimedOut => self.endpoint.handle_timeout(self.clock.now()),
            }
        }
    }

    fn collect(&mut self) {
        while let Some(bytes) = self.endpoint.poll_transmit() {
            self.pipe.outgoing.extend_from_slice(&bytes);
        }
    }

    /// Queues a message in an established session; [`Self::next_event`] transmits it.
    ///
    /// # Errors
    /// [`Fault`] of [`ClientEndpoint::say`].
    pub fn say(&mut self, message: &FromClient<'_>) -> Result<(), Fault> {
        self.endpoint.say(message, self.clock.now())
    }

    /// Whether a session is established.
    #[must_use]
    pub const fn is_established(&self) -> bool {
        self.endpoint.is_established()
    }

    /// Whether the connected gateway has announced support for this message type.
    #[must_use]
    pub fn takes(&self, opcode: Opcode) -> bool {
        self.endpoint.takes(opcode)
    }

    /// Sends a disconnect message and closes the stream, waiting at most two seconds.
    ///
    /// # Errors
    /// Fails on an I/O error or timeout.
    pub async fn close(mut self, farewell: DisconnectReason) -> io::Result<()> {
        self.endpoint.disconnect(farewell, self.clock.now());
        self.collect();
        let closing = async {
            self.pipe.flush().await?;
            self.pipe.writer.shutdown().await
        };
        tokio::time::timeout(CLOSE_LIMIT, closing).await?
    }
}

/// Pairs over `stream` and returns the stream for the login that follows.
///
/// # Errors
/// Fails only on I/O errors. A rejected pairing is reported in the returned outcome.
pub async fn pair<S: AsyncRead + AsyncWrite + Unpin>(
    stream: S,
    mut endpoint: PairingEndpoint,
    clock: Clock,
) -> io::Result<(S, Outcome)> {
    let mut pipe = Pipe::new(stream);
    loop {
        while let Some(bytes) = endpoint.poll_transmit() {
            pipe.outgoing.extend_from_slice(&bytes);
        }
        if let Some(outcome) = endpoint.poll_outcome() {
            return Ok((pipe.reader.unsplit(pipe.writer), outcome));
        }
        match pipe.turn(clock.now(), endpoint.poll_timeout()).await? {
            IoStep::Read(count) => {
                let bytes = pipe.incoming.get(..count).unwrap_or_default();
                endpoint.handle_bytes(bytes, clock.now(), &mut system_rng());
            }
            IoStep::Wrote => {}
            IoStep::TimedOut => endpoint.handle_timeout(clock.now()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn failed_write_does_not_hide_the_peers_last_message() {
        let (stream, mut peer) = tokio::io::duplex(64);
        peer.write_all(b"revoked").await.unwrap();
        drop(peer);
        let (mut pipe, mut received) = (Pipe::new(stream), Vec::new());
        pipe.outgoing.extend(b"heartbeat");
        let error = loop {
            match pipe.turn(Clock::start().now(), None).await {
                Ok(IoStep::Read(count)) => received.extend_from_slice(&pipe.incoming[..count]),
                Ok(_) => {}
                Err(error) => break error,
            }
        };
        assert_eq!((&received[..], error.kind()), (&b"revoked"[..], io::ErrorKind::BrokenPipe));
    }
}
