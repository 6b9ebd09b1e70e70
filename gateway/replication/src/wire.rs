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
    message::{CHUNK, Ended, FromPrimary, FromReplica},
    tls,
};

/// Replication protocol version. Both peers must use the same one.
const VERSION: u32 = 1;
/// Maximum message sizes before and after authentication.
const LONGEST_GREETING: usize = 256;
const LONGEST: usize = 2 * CHUNK;
/// Total timeout for the TLS handshake and mutual authentication.
const GREETING: Duration = Duration::from_secs(3);
/// Default timeout for one message.
pub(crate) const USUAL: Duration = Duration::from_secs(5);
/// Maximum number of concurrent connections.
const CALLERS: usize = 16;

/// The pairing code or secret shared by both peers.
pub(crate) type Known = Zeroizing<Vec<u8>>;

#[derive(Serialize, Deserialize)]
enum Greeting {
    Begin { version: u32, doctor: String, by_code: bool, share: Vec<u8> },
    Share(Vec<u8>),
    Proof([u8; 32]),
    No(No),
}

/// The reason a handshake was refused. These are fixed codes instead of text, because the sender is unauthenticated.
#[derive(Serialize, Deserialize)]
enum No {
    Version,
    OtherDoctor,
    /// The code or secret was not accepted. After a wrong proof, a one-byte payload gives the attempts remaining.
    Unknown,
}

/// A socket with a deadline for all reads and writes.
#[derive(Debug)]
struct Timed {
    socket: TcpStream,
    clock: Clock,
    until: Duration,
}

impl Timed {
    fn left(&self) -> Option<Duration> {
        self.until.checked_sub(self.clock.elapsed()).filter(|left| !left.is_zero())
    }
}

impl Read for Timed {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.socket.set_read_timeout(Some(self.left().ok_or(ErrorKind::TimedOut)?))?;
        self.socket.read(into)
    }
}

impl Write for Timed {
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
    socket: Timed,
    /// Timeout per message. `None` during the handshake, which has one overall deadline.
    patience: Option<Duration>,
}

/// An authenticated connection and, after pairing by code, the new shared secret.
pub(crate) struct Met {
    pub(crate) wire: Wire,
    pub(crate) secret: Option<Secret<purpose::PartnerKey>>,
}

impl Wire {
    /// Completes the TLS handshake, and returns the connection with its channel binding value.
    fn over(socket: TcpStream, mut tls: Connection) -> Result<(Self, [u8; 32]), Ended> {
        socket.set_nonblocking(false)?;
        socket.set_nodelay(true)?;
        let mut socket = Timed { socket, clock: Clock::start(), until: GREETING };
        while tls.is_handshaking() {
            tls.complete_io(&mut socket)?;
        }
        let binding = tls.export_keying_material([0; 32], b"EXPORTER-Channel-Binding", None)?;
        Ok((Self { tls, socket, patience: None }, binding))
    }

    /// Performs the handshake as the primary.
    pub(crate) fn call(
        socket: TcpStream,
        doctor: &DoctorId,
        known: &[u8],
        by_code: bool,
    ) -> Result<Met, Ended> {
        let (mut wire, binding) = Self::over(socket, tls::calling()?)?;
        let (pake, share) = Pake::start_a(&mut system_rng(), known, doctor.as_str().as_bytes(), &binding);
        wire.send(&Greeting::Begin { version: VERSION, doctor: doctor.to_string(), by_code, share }, &[])?;
        let refused = |answer| match answer {
            Greeting::No(No::Version) => {
                Ended::said("it runs another version; install the same version on both servers")
            }
            Greeting::No(No::OtherDoctor) => Ended::said(format!("it was not set up with --id {doctor}")),
            Greeting::No(No::Unknown) if by_code => Ended::said(
                "it has no valid pairing code; for a new one, run on the replica: gateway second follow",
            ),
            Greeting::No(No::Unknown) => Ended::said(
                "it is not paired with this gateway; on the replica, run: gateway second follow, then run the command it prints here",
            ),
            _ => Ended::nonsense(),
        };
        let key = match wire.receive()?.0 {
            Greeting::Share(share) => pake.finish(&share).map_err(|_| Ended::nonsense())?,
            other => return Err(refused(other)),
        };
        wire.send(&Greeting::Proof(mac(&key, "first machine", &[&binding])), &[])?;
        let (answer, tries_left) = wire.receive()?;
        match answer {
            Greeting::Proof(proof) if verify_mac(&key, "second machine", &[&binding], &proof).is_ok() => {
                Ok(wire.met(&key, by_code))
            }
            Greeting::No(No::Unknown) if by_code => Err(Ended::said(match tries_left[..] {
                [1] => "the code is wrong; 1 try is left".into(),
                [left] if left > 1 => format!("the code is wrong; {left} tries are left"),
                _ => "the code is wrong; for a new one, run on the replica: gateway second follow".into(),
            })),
            other => Err(refused(other)),
        }
    }

    /// Performs the handshake as the replica. `known` is called once, with true when pairing by code, and returns the
    /// credential and the attempts remaining.
    pub(crate) fn answer(
        socket: TcpStream,
        own: &DoctorId,
        known: &dyn Fn(bool) -> Option<(Known, u8)>,
    ) -> Result<Met, Ended> {
        let (mut wire, binding) = Self::over(socket, tls::called()?)?;
        let Greeting::Begin { version, doctor, by_code, share } = wire.receive()?.0 else {
            return Err(Ended::nonsense());
        };
        if version != VERSION || doctor != own.as_str() {
            return Err(wire.refuse(if version == VERSION { No::OtherDoctor } else { No::Version }, &[]));
        }
        let Some((known, tries_left)) = known(by_code) else { return Err(wire.refuse(No::Unknown, &[])) };
        let (pake, own_share) = Pake::start_b(&mut system_rng(), &known, doctor.as_bytes(), &binding);
        let key = pake.finish(&share).map_err(|_| Ended::nonsense())?;
        wire.send(&Greeting::Share(own_share), &[])?;
        match wire.receive()?.0 {
            Greeting::Proof(proof) if verify_mac(&key, "first machine", &[&binding], &proof).is_ok() => {
                wire.send(&Greeting::Proof(mac(&key, "second machine", &[&binding])), &[])?;
                Ok(wire.met(&key, by_code))
            }
            _ => Err(wire.refuse(No::Unknown, &[tries_left])),
        }
    }

    fn refuse(mut self, no: No, bytes: &[u8]) -> Ended {
        self.send(&Greeting::No(no), bytes)
            .err()
            .unwrap_or_else(|| Ended::said("the peer's handshake was refused"))
    }

    fn met(mut self, key: &Secret<purpose::PakeKey>, by_code: bool) -> Met {
        self.wait_up_to(USUAL);
        Met { wire: self, secret: by_code.then(|| Prk::from_secret(key).expand("partner", &[])) }
    }

    /// Sets the timeout for each subsequent message.
    pub(crate) const fn wait_up_to(&mut self, patience: Duration) {
        self.patience = Some(patience);
    }

    fn begin_message(&mut self) {
        if let Some(patience) = self.patience {
            self.socket.until = self.socket.clock.elapsed() + patience;
        }
    }

    pub(crate) fn send(&mut self, message: &impl Serialize, bytes: &[u8]) -> Result<(), Ended> {
        let head = postcard::to_allocvec(message).map_err(|_| Ended::nonsense())?;
        let length = u32::try_from(head.len() + bytes.len()).map_err(|_| Ended::nonsense())?;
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
    pub(crate) fn receive<T: DeserializeOwned>(&mut self) -> Result<(T, Vec<u8>), Ended> {
        let frame = self.read()?;
        let (message, bytes) = postcard::take_from_bytes(&frame).map_err(|_| Ended::nonsense())?;
        Ok((message, bytes.to_vec()))
    }

    fn read(&mut self) -> io::Result<Vec<u8>> {
        self.begin_message();
        let longest = if self.patience.is_some() { LONGEST } else { LONGEST_GREETING };
        match &mut self.tls {
            Connection::Client(tls) => frame(&mut Stream::new(tls, &mut self.socket), longest),
            Connection::Server(tls) => frame(&mut Stream::new(tls, &mut self.socket), longest),
        }
    }

    /// Receives the replica's response, converting those that end the connection into errors.
    pub(crate) fn answered(&mut self) -> Result<(FromReplica, Vec<u8>), Ended> {
        match self.receive()? {
            (FromReplica::HoldOn, _) => Err(Ended::HoldOn),
            (FromReplica::Lives(began), _) => Err(Ended::Lives(began)),
            (FromReplica::Cannot(why), _) => Err(Ended::said(format!(
                "it reports: {}",
                host::text::begin(&host::text::harmless(&why), 200)
            ))),
            answer => Ok(answer),
        }
    }

    pub(crate) fn done(&mut self) -> Result<(), Ended> {
        matches!(self.answered()?.0, FromReplica::Done).then_some(()).ok_or_else(Ended::nonsense)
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
    fn anew<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Option<Vec<u8>> {
        postcard::to_allocvec(&postcard::take_from_bytes::<T>(bytes).ok()?.0).ok()
    }
    let framed = frame(&mut &*bytes, LONGEST).ok();
    let framed =
        framed.and_then(|body| Some([&u32::try_from(body.len()).ok()?.to_be_bytes(), &body[..]].concat()));
    [framed, anew::<Greeting>(bytes), anew::<FromPrimary>(bytes), anew::<FromReplica>(bytes)]
}

/// Serves each connection on a detached thread. Never returns.
pub(crate) async fn listen(listener: TcpListener, serve: Arc<dyn Fn(TcpStream) + Send + Sync>) {
    let places = Arc::new(Semaphore::new(CALLERS));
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
    fn greet(calls_with: &[u8], knows: &'static [u8], relayed: bool) -> [Result<Met, Ended>; 2] {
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
                    let mut first = Wire::over(between, tls::called().unwrap()).unwrap().0;
                    let mut second = Wire::over(onward, tls::calling().unwrap()).unwrap().0;
                    for _ in 0..2 {
                        second.send(&first.receive::<Greeting>().unwrap().0, &[]).unwrap();
                        first.send(&second.receive::<Greeting>().unwrap().0, &[]).unwrap();
                    }
                });
            }
            let second = scope.spawn(|| Wire::answer(far, &doctor, &|_| Some((knows.to_vec().into(), 0))));
            [Wire::call(near, &doctor, calls_with, true), second.join().unwrap()]
        })
    }

    #[test]
    fn pairing_derives_shared_secret_and_limits_message_size() {
        let [Ok(mut first), Ok(mut second)] = greet(b"code", b"code", false) else {
            panic!("the handshake failed")
        };
        assert!(first.secret.is_some() && first.secret == second.secret);
        first.wire.write(&u32::try_from(LONGEST + 1).unwrap().to_be_bytes()).unwrap();
        assert_eq!(second.wire.read().unwrap_err().kind(), ErrorKind::InvalidData);
    }

    #[test]
    fn handshake_rejects_wrong_code_and_man_in_the_middle() {
        assert!(greet(b"guess", b"code", false).iter().all(Result::is_err));
        assert!(greet(b"code", b"code", true).iter().all(Result::is_err));
    }
}
