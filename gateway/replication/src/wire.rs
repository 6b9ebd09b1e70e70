//! The connection between primary and replica. Inside TLS, the peers authenticate with SPAKE2: first by a pairing code,
//! afterwards by the secret derived from pairing. I/O is blocking, like the databases at both ends, and every message
//! has a size limit and a timeout.

use std::{
    io,
    io::{ErrorKind, Read, Write},
    net::TcpStream,
    sync::Arc,
    time::Duration,
};

use crypto::{Prk, Secret, mac, pake::Pake, purpose, verify_mac};
use host::{Clock, entropy::system_rng};
use protocol::id::DoctorId;
use rustls::{Connection, Stream};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::{net::TcpListener, sync::Semaphore};
use zeroize::Zeroizing;

use crate::{
    message::{CHUNK, FromPrimary, FromReplica, LinkEnd},
    tls,
};

/// Replication protocol version. Both peers must use the same one.
const VERSION: u32 = 1;
/// Maximum message sizes before and after authentication.
const MAX_HANDSHAKE_BYTES: usize = 256;
const MAX_MESSAGE_BYTES: usize = 2 * CHUNK;
/// Total timeout for the TLS handshake and mutual authentication.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);
/// Default timeout for one message.
pub(crate) const MESSAGE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of concurrent connections.
const MAX_CONNECTIONS: usize = 16;

/// The pairing code or secret shared by both peers.
pub(crate) type SharedCredential = Zeroizing<Vec<u8>>;

#[derive(Serialize, Deserialize)]
pub(crate) enum Handshake {
    Begin { version: u32, doctor: String, by_code: bool, share: Vec<u8> },
    Share(Vec<u8>),
    Proof([u8; 32]),
    No(HandshakeRefusal),
}

/// The reason a handshake was refused. These are fixed codes instead of text, because the sender is unauthenticated.
#[derive(Serialize, Deserialize)]
pub(crate) enum HandshakeRefusal {
    Version,
    OtherDoctor,
    /// The code or secret was not accepted. After a wrong proof, a one-byte payload gives the attempts remaining.
    Unknown,
}

/// A socket with a deadline for all reads and writes.
#[derive(Debug)]
struct DeadlineSocket {
    socket: TcpStream,
    clock: Clock,
    until: Duration,
}

impl DeadlineSocket {
    fn left(&self) -> Option<Duration> {
        self.until.checked_sub(self.clock.elapsed()).filter(|left| !left.is_zero())
    }
}

impl Read for DeadlineSocket {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.socket.set_read_timeout(Some(self.left().ok_or(ErrorKind::TimedOut)?))?;
        self.socket.read(into)
    }
}

impl Write for DeadlineSocket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[io::IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, parts: &[io::IoSlice<'_>]) -> io::Result<usize> {
        self.socket.set_write_timeout(Some(self.left().ok_or(ErrorKind::TimedOut)?))?;
        self.socket.write_vectored(parts)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[derive(Debug)]
pub(crate) struct Wire {
    tls: Connection,
    socket: DeadlineSocket,
    /// Timeout per message. `None` during the handshake, which has one overall deadline.
    patience: Option<Duration>,
}

/// An authenticated connection and, after pairing by code, the new shared secret.
pub(crate) struct Authenticated {
    pub(crate) wire: Wire,
    pub(crate) secret: Option<Secret<purpose::PartnerKey>>,
}

impl Wire {
    /// Completes the TLS handshake, and returns the connection with its channel binding value.
    fn over(socket: TcpStream, mut tls: Connection) -> Result<(Self, [u8; 32]), LinkEnd> {
        socket.set_nonblocking(false)?;
        socket.set_nodelay(true)?;
        let mut socket = DeadlineSocket { socket, clock: Clock::start(), until: HANDSHAKE_TIMEOUT };
        while tls.is_handshaking() {
            tls.complete_io(&mut socket)?;
        }
        let binding = tls.export_keying_material([0; 32], b"EXPORTER-Channel-Binding", None)?;
        Ok((Self { tls, socket, patience: None }, binding))
    }

    /// Performs the handshake as the primary.
    pub(crate) fn connect(
        socket: TcpStream,
        doctor: &DoctorId,
        known: &[u8],
        by_code: bool,
    ) -> Result<Authenticated, LinkEnd> {
        let (mut wire, binding) = Self::over(socket, tls::client()?)?;
        let (pake, share) = Pake::start_a(&mut system_rng(), known, doctor.as_str().as_bytes(), &binding);
        wire.send(&Handshake::Begin { version: VERSION, doctor: doctor.to_string(), by_code, share }, &[])?;
        let refused = |answer| match answer {
            Handshake::No(HandshakeRefusal::Version) => {
                LinkEnd::failure("it runs another version; install the same version on both servers")
            }
            Handshake::No(HandshakeRefusal::OtherDoctor) => {
                LinkEnd::failure(format!("it was not set up with --id {doctor}"))
            }
            Handshake::No(HandshakeRefusal::Unknown) if by_code => LinkEnd::failure(
                "it has no valid pairing code; for a new one, run on the replica: gateway second follow",
            ),
            Handshake::No(HandshakeRefusal::Unknown) => LinkEnd::failure(
                "it is not paired with this gateway; on the replica, run: gateway second follow, then run the command it prints here",
            ),
            _ => LinkEnd::invalid_message(),
        };
        let key = match wire.receive()?.0 {
            Handshake::Share(share) => pake.finish(&share).map_err(|_| LinkEnd::invalid_message())?,
            other => return Err(refused(other)),
        };
        wire.send(&Handshake::Proof(mac(&key, "first machine", &[&binding])), &[])?;
        let (answer, tries_left) = wire.receive()?;
        match answer {
            Handshake::Proof(proof) if verify_mac(&key, "second machine", &[&binding], &proof).is_ok() => {
                Ok(wire.authenticated(&key, by_code))
            }
            Handshake::No(HandshakeRefusal::Unknown) if by_code => {
                Err(LinkEnd::failure(match tries_left[..] {
                    [1] => "the code is wrong; 1 try is left".into(),
                    [left] if left > 1 => format!("the code is wrong; {left} tries are left"),
                    _ => "the code is wrong; for a new one, run on the replica: gateway second follow".into(),
                }))
            }
            other => Err(refused(other)),
        }
    }

    /// Performs the handshake as the replica. `known` is called once, with true when pairing by code, and returns the
    /// credential and the attempts remaining.
    pub(crate) fn accept(
        socket: TcpStream,
        own: &DoctorId,
        known: &dyn Fn(bool) -> Option<(SharedCredential, u8)>,
    ) -> Result<Authenticated, LinkEnd> {
        let (mut wire, binding) = Self::over(socket, tls::server()?)?;
        let Handshake::Begin { version, doctor, by_code, share } = wire.receive()?.0 else {
            return Err(LinkEnd::invalid_message());
        };
        if version != VERSION || doctor != own.as_str() {
            return Err(wire.refuse(
                if version == VERSION { HandshakeRefusal::OtherDoctor } else { HandshakeRefusal::Version },
                &[],
            ));
        }
        let Some((known, tries_left)) = known(by_code) else {
            return Err(wire.refuse(HandshakeRefusal::Unknown, &[]));
        };
        let (pake, own_share) = Pake::start_b(&mut system_rng(), &known, doctor.as_bytes(), &binding);
        let key = pake.finish(&share).map_err(|_| LinkEnd::invalid_message())?;
        wire.send(&Handshake::Share(own_share), &[])?;
        match wire.receive()?.0 {
            Handshake::Proof(proof) if verify_mac(&key, "first machine", &[&binding], &proof).is_ok() => {
                wire.send(&Handshake::Proof(mac(&key, "second machine", &[&binding])), &[])?;
                Ok(wire.authenticated(&key, by_code))
            }
            _ => Err(wire.refuse(HandshakeRefusal::Unknown, &[tries_left])),
        }
    }

    fn refuse(mut self, no: HandshakeRefusal, bytes: &[u8]) -> LinkEnd {
        self.send(&Handshake::No(no), bytes)
            .err()
            .unwrap_or_else(|| LinkEnd::failure("the peer's handshake was refused"))
    }

    fn authenticated(mut self, key: &Secret<purpose::PakeKey>, by_code: bool) -> Authenticated {
        self.set_timeout(MESSAGE_TIMEOUT);
        Authenticated { wire: self, secret: by_code.then(|| Prk::from_secret(key).expand("partner", &[])) }
    }

    /// Sets the timeout for each subsequent message.
    pub(crate) const fn set_timeout(&mut self, patience: Duration) {
        self.patience = Some(patience);
    }

    fn begin_message(&mut self) {
        if let Some(patience) = self.patience {
            self.socket.until = self.socket.clock.elapsed() + patience;
        }
    }

    pub(crate) fn send(&mut self, message: &impl Serialize, bytes: &[u8]) -> Result<(), LinkEnd> {
        let head = postcard::to_allocvec(message).map_err(|_| LinkEnd::invalid_message())?;
        let length = u32::try_from(head.len() + bytes.len()).map_err(|_| LinkEnd::invalid_message())?;
        Ok(self.write(&[&length.to_be_bytes(), &head[..], bytes].concat())?)
    }

    fn write(&mut self, frame: &[u8]) -> io::Result<()> {
        self.begin_message();
        let all = |stream: &mut dyn Write| stream.write_all(frame).and_then(|()| stream.flush());
        match &mut self.tls {
            Connection::Client(tls) => all(&mut Stream::new(tls, &mut self.socket)),
            Connection::Server(tls) => all(&mut Stream::new(tls, &mut self.socket)),
        }
    }

    /// Receives a message and its payload.
    pub(crate) fn receive<T: DeserializeOwned>(&mut self) -> Result<(T, Vec<u8>), LinkEnd> {
        let frame = self.read()?;
        let (message, bytes) = postcard::take_from_bytes(&frame).map_err(|_| LinkEnd::invalid_message())?;
        Ok((message, bytes.to_vec()))
    }

    fn read(&mut self) -> io::Result<Vec<u8>> {
        self.begin_message();
        let longest = if self.patience.is_some() { MAX_MESSAGE_BYTES } else { MAX_HANDSHAKE_BYTES };
        match &mut self.tls {
            Connection::Client(tls) => frame(&mut Stream::new(tls, &mut self.socket), longest),
            Connection::Server(tls) => frame(&mut Stream::new(tls, &mut self.socket), longest),
        }
    }

    /// Receives the replica's response, converting those that end the connection into errors.
    pub(crate) fn receive_response(&mut self) -> Result<(FromReplica, Vec<u8>), LinkEnd> {
        match self.receive()? {
            (FromReplica::HoldOn, _) => Err(LinkEnd::HoldOn),
            (FromReplica::Lives(began), _) => Err(LinkEnd::Lives(began)),
            (FromReplica::Cannot(why), _) => Err(LinkEnd::failure(format!(
                "it reports: {}",
                host::text::truncate_to_width(&host::text::sanitise_line(&why), 200)
            ))),
            answer => Ok(answer),
        }
    }

    pub(crate) fn expect_done(&mut self) -> Result<(), LinkEnd> {
        matches!(self.receive_response()?.0, FromReplica::Done)
            .then_some(())
            .ok_or_else(LinkEnd::invalid_message)
    }
}

fn frame(stream: &mut dyn Read, longest: usize) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let length = Some(u32::from_be_bytes(length) as usize).filter(|length| *length <= longest);
    let mut frame = vec![0; length.ok_or(ErrorKind::InvalidData)?];
    stream.read_exact(&mut frame)?;
    Ok(frame)
}

/// Fuzzing entry point: decodes the bytes as a frame and as each message type, and re-encodes the results.
#[must_use]
pub fn recoded(bytes: &[u8]) -> [Option<Vec<u8>>; 4] {
    fn reencode<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Option<Vec<u8>> {
        postcard::to_allocvec(&postcard::take_from_bytes::<T>(bytes).ok()?.0).ok()
    }
    let framed = frame(&mut &*bytes, MAX_MESSAGE_BYTES).ok();
    let framed =
        framed.and_then(|body| Some([&u32::try_from(body.len()).ok()?.to_be_bytes(), &body[..]].concat()));
    [framed, reencode::<Handshake>(bytes), reencode::<FromPrimary>(bytes), reencode::<FromReplica>(bytes)]
}

/// Serves each connection on a detached thread. Never returns.
pub(crate) async fn listen(listener: TcpListener, serve: Arc<dyn Fn(TcpStream) + Send + Sync>) {
    let places = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    loop {
        let Ok(socket) = listener.accept().await.and_then(|(socket, _)| socket.into_std()) else {
            // Accepting usually fails because the process is out of file descriptors.
            tokio::time::sleep(Duration::from_millis(100)).await;
            continue;
        };
        let (Ok(place), serve) = (Arc::clone(&places).try_acquire_owned(), Arc::clone(&serve)) else {
            continue;
        };
        let served = std::thread::Builder::new().name("second".into()).spawn(move || {
            serve(socket);
            drop(place);
        });
        if let Err(error) = served {
            tracing::warn!(%error, "cannot start a thread for a replication connection");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a handshake and returns the result at both ends.
    fn run_handshake(
        calls_with: &[u8],
        knows: &'static [u8],
        relayed: bool,
    ) -> [Result<Authenticated, LinkEnd>; 2] {
        let doctor: DoctorId = "D001".parse().unwrap();
        let pair = || {
            let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
            (TcpStream::connect(listener.local_addr().unwrap()).unwrap(), listener.accept().unwrap().0)
        };
        let (near, mut far) = pair();
        std::thread::scope(|scope| {
            if relayed {
                // A man in the middle, with a TLS session to each side, relays all four messages.
                let (onward, end) = pair();
                let between = std::mem::replace(&mut far, end);
                scope.spawn(move || {
                    let mut first = Wire::over(between, tls::server().unwrap()).unwrap().0;
                    let mut second = Wire::over(onward, tls::client().unwrap()).unwrap().0;
                    for _ in 0..2 {
                        second.send(&first.receive::<Handshake>().unwrap().0, &[]).unwrap();
                        first.send(&second.receive::<Handshake>().unwrap().0, &[]).unwrap();
                    }
                });
            }
            let second = scope.spawn(|| Wire::accept(far, &doctor, &|_| Some((knows.to_vec().into(), 0))));
            [Wire::connect(near, &doctor, calls_with, true), second.join().unwrap()]
        })
    }

    #[test]
    fn pairing_derives_shared_secret_and_limits_message_size() {
        let [Ok(mut first), Ok(mut second)] = run_handshake(b"code", b"code", false) else {
            panic!("the handshake failed")
        };
        assert!(first.secret.is_some() && first.secret == second.secret);
        first.wire.write(&u32::try_from(MAX_MESSAGE_BYTES + 1).unwrap().to_be_bytes()).unwrap();
        assert_eq!(second.wire.read().unwrap_err().kind(), ErrorKind::InvalidData);
    }

    #[test]
    fn handshake_rejects_wrong_code_and_man_in_the_middle() {
        assert!(run_handshake(b"guess", b"code", false).iter().all(Result::is_err));
        assert!(run_handshake(b"code", b"code", true).iter().all(Result::is_err));
    }
}
