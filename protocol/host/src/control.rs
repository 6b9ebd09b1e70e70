//! The control socket through which CLI commands reach a running program. It is a Unix socket in the data directory,
//! carrying one JSON request or reply per line, or a stream of events after a watch request. Only the program's own
//! user and root may connect. Each program defines its own requests.

use std::{
    fmt,
    fs::{self, File},
    io,
    os::fd::AsRawFd,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value;
use tokio::{
    io::{AsyncBufRead, AsyncBufReadExt, AsyncWriteExt, BufReader, Lines},
    net::{
        UnixListener, UnixStream,
        unix::{OwnedReadHalf, OwnedWriteHalf, UCred},
    },
    sync::broadcast::{self, error::RecvError},
    task::JoinSet,
    time::timeout,
};

use crate::{
    datadir::advice,
    events::lines_lost,
    exit::{Exit, ExitError},
    instances,
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{CONTROL_REPLY_TIMEOUT as ANSWER_LIMIT, ControlClient as Caller, ControlHandler as Desk};

/// Maximum request size in bytes: enough for a hex-encoded firmware image plus overhead.
const MAX_REQUEST: usize = 3 * 1024 * 1024;
/// How long a command waits for a reply, on top of the operation's own duration. Replies normally take milliseconds, or
/// seconds on a busy disk.
pub const CONTROL_REPLY_TIMEOUT: Duration = Duration::from_secs(10);

/// A reply to a control request.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    /// The result of a successful request.
    Done(Value),
    /// The request failed.
    Refused {
        /// The exit status for the calling command.
        exit: u8,
        /// The error message for the user.
        message: String,
        /// A machine-readable error code.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        code: Option<String>,
    },
}

// Implement `Debug` manually: replies carry pairing codes and vital signs, which must not be logged.
impl fmt::Debug for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Done(_) => f.write_str("Done(..)"),
            Self::Refused { exit, message, .. } => write!(f, "Refused({exit}, {message:?})"),
        }
    }
}

/// Redacts or drops each event according to what a subscriber may see.
pub type Filter<'a, E> = Box<dyn FnMut(E) -> Option<E> + Send + 'a>;

/// Handles the requests that arrive on a program's control socket.
pub trait ControlHandler: Send + Sync + 'static {
    /// The type of the requests that the program accepts.
    type Request: DeserializeOwned + Send + Sync;
    /// The type of the events sent to subscribers.
    type Event: Serialize + Clone + Send + Sync + 'static;
    /// The program's name in error messages.
    const PROGRAM: &'static str;

    /// Whether the request subscribes to the event stream.
    fn watches(request: &Self::Request) -> bool;

    /// Authorises a subscription and returns the filter to apply to its events.
    fn may_watch(
        &self,
        _request: &Self::Request,
        _caller: &UCred,
    ) -> impl Future<Output = Result<Filter<'_, Self::Event>, ExitError>> + Send {
        async { Ok(Box::new(Some) as Filter<'_, Self::Event>) }
    }

    /// Completes when the request's credentials are no longer valid, which closes its subscription. It is called before
    /// [`Self::may_watch`], so that no change is missed, and awaited afterwards.
    fn watch_revoked(&self, _request: &Self::Request) -> impl Future<Output = ()> + Send {
        std::future::pending()
    }

    /// Subscribes to the future events that the request selects.
    fn subscribe(&self, request: &Self::Request) -> broadcast::Receiver<Self::Event>;

    /// Whether an event matches the subscriber's request.
    fn tells(_request: &Self::Request, _event: &Self::Event) -> bool {
        true
    }

    /// Executes a request and returns its result.
    fn carry_out(
        &self,
        request: Self::Request,
        caller: &UCred,
    ) -> impl Future<Output = Result<Value, ExitError>> + Send;
}

/// Addresses the control socket through a descriptor of its data directory. This keeps the path within the socket limit
/// (107 bytes on Linux), while the directory's permissions still protect it.
#[derive(Debug)]
struct SocketPath {
    folder: File,
}

impl SocketPath {
    fn in_folder(data_dir: &Path) -> io::Result<Self> {
        Ok(Self { folder: File::open(data_dir)? })
    }

    /// Returns the socket's path, which is valid only while `self` is alive.
    fn path(&self) -> PathBuf {
        PathBuf::from(format!("/proc/self/fd/{}/control.sock", self.folder.as_raw_fd()))
    }
}

/// A listening control socket, whose file is removed on drop.
#[derive(Debug)]
pub struct ControlSocket {
    listener: UnixListener,
    /// An abstract socket that lets clients find the program without knowing its data directory.
    announced: Option<UnixListener>,
    socket: SocketPath,
    own_uid: u32,
}

impl Drop for ControlSocket {
    fn drop(&mut self) {
        fs::remove_file(self.socket.path()).ok();
    }
}

impl ControlSocket {
    /// Binds the control socket in a data directory. The caller must hold the directory's lock, so any existing socket
    /// is stale and is replaced.
    ///
    /// # Errors
    /// An [`ExitError`] naming the path.
    pub fn bind(data_dir: &Path) -> Result<Self, ExitError> {
        let bound = (|| {
            let socket = SocketPath::in_folder(data_dir)?;
            match fs::remove_file(socket.path()) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
            let listener = UnixListener::bind(socket.path())?;
            // Use the process's user ID, because the directory's owner differs on some network file systems.
            Ok(Self { listener, announced: None, socket, own_uid: rustix::process::geteuid().as_raw() })
        })();
        bound.map_err(|error: io::Error| {
            let advice = advice(data_dir);
            let message =
                format!("cannot create the control socket in {}: {error}{advice}", data_dir.display());
            ExitError::new(Exit::Configuration, message)
        })
    }

    /// Makes the program discoverable by [`ControlClient::running`], regardless of its data directory.
    ///
    /// # Errors
    /// Fails if the discovery socket cannot be bound.
    pub fn announce(&mut self, program: &str, id: &str) -> io::Result<()> {
        self.announced = Some(instances::announce(program, id)?);
        Ok(())
    }

    /// Serves control requests until this future is dropped.
    pub async fn serve<D: ControlHandler>(self, desk: Arc<D>) {
        let mut callers = JoinSet::new();
        let announced = async || match &self.announced {
            Some(listener) => listener.accept().await,
            None => std::future::pending().await,
        };
        loop {
            let accepted = async {
                tokio::select! {
                    accepted = self.listener.accept() => accepted,
                    accepted = announced() => accepted,
                }
            };
            tokio::select! {
                accepted = accepted => match accepted {
                    Ok((stream, _)) => {
                        let (desk, own_uid) = (Arc::clone(&desk), self.own_uid);
                        // Ignore I/O errors from clients that disconnect mid-request.
                        callers.spawn(async move { answer(stream, own_uid, &*desk).await.ok() });
                    }
                    // `accept` usually fails for lack of file descriptors, so wait for some to be freed.
                    Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
                },
                Some(_) = callers.join_next() => {}
            }
        }
    }
}

async fn answer<D: ControlHandler>(stream: UnixStream, own_uid: u32, desk: &D) -> io::Result<()> {
    let caller = stream.peer_cred()?;
    let (reader, mut writer) = stream.into_split();
    if caller.uid() != own_uid && caller.uid() != 0 {
        let message = format!("permission denied: only the user who runs the {} may control it", D::PROGRAM);
        return send(&mut writer, &Reply::Refused { exit: Exit::Failed.code(), message, code: None }).await;
    }
    let mut reader = BufReader::new(reader);
    loop {
        let Some(line) = next_line(&mut reader).await? else { return Ok(()) };
        let request = match &line {
            Line::Whole(line) => serde_json::from_slice::<D::Request>(line)
                .map_err(|error| ExitError::new(Exit::Usage, format!("no request: {error}"))),
            Line::TooLong => {
                let message = format!("request too large: a line must be at most {MAX_REQUEST} bytes");
                Err(ExitError::new(Exit::Usage, message))
            }
        };
        let done = match request {
            Ok(request) if D::watches(&request) => {
                let revoked = desk.watch_revoked(&request);
                match desk.may_watch(&request, &caller).await {
                    Ok(mut filter) => {
                        let select_event = |event| {
                            Some(event).filter(|event| D::tells(&request, event)).and_then(&mut filter)
                        };
                        return tokio::select! {
                            biased;
                            () = revoked => Ok(()),
                            ended = watch(&mut writer, desk.subscribe(&request), select_event) => ended,
                        };
                    }
                    Err(stop) => Err(stop),
                }
            }
            Ok(request) => desk.carry_out(request, &caller).await,
            Err(stop) => Err(stop),
        };
        let reply = done.map_or_else(
            |stop| Reply::Refused {
                exit: ExitError::exit_of(&stop).code(),
                message: stop.to_string(),
                code: stop.code().map(str::to_owned),
            },
            Reply::Done,
        );
        send(&mut writer, &reply).await?;
    }
}

/// A request line read from a client.
enum Line {
    Whole(Vec<u8>),
    /// The line exceeded the size limit and was discarded.
    TooLong,
}

/// Reads the next complete line, or returns `None` if the client disconnected.
async fn next_line(reader: &mut (impl AsyncBufRead + Unpin)) -> io::Result<Option<Line>> {
    let mut line = Vec::new();
    let mut is_too_long = false;
    loop {
        let buffered = reader.fill_buf().await?;
        let (part, ends) = match buffered.iter().position(|byte| *byte == b'\n') {
            Some(end) => (buffered.get(..=end).unwrap_or_default(), true),
            None => (buffered, buffered.is_empty()),
        };
        is_too_long |= line.len() + part.len() > MAX_REQUEST;
        if is_too_long {
            line = Vec::new();
        } else {
            line.extend_from_slice(part);
        }
        let taken = part.len();
        reader.consume(taken);
        if ends {
            let whole = (!line.is_empty()).then_some(Line::Whole(line));
            return Ok(if is_too_long { Some(Line::TooLong) } else { whole });
        }
    }
}

async fn watch<E: Serialize + Clone>(
    writer: &mut OwnedWriteHalf,
    mut events: broadcast::Receiver<E>,
    mut select_event: impl FnMut(E) -> Option<E>,
) -> io::Result<()> {
    loop {
        match events.recv().await {
            // Skip events that the subscriber's filter drops or that cannot be serialised.
            Ok(event) => {
                if let Some(Ok(line)) = select_event(event).map(|event| serde_json::to_vec(&event)) {
                    send_line(writer, line).await?;
                }
            }
            Err(RecvError::Lagged(missed)) => send(writer, &lines_lost(missed)).await?,
            Err(RecvError::Closed) => return Ok(()),
        }
    }
}

async fn send(writer: &mut OwnedWriteHalf, line: &impl Serialize) -> io::Result<()> {
    send_line(writer, serde_json::to_vec(line)?).await
}

async fn send_line(writer: &mut OwnedWriteHalf, mut bytes: Vec<u8>) -> io::Result<()> {
    bytes.push(b'\n');
    writer.write_all(&bytes).await
}

/// The client end of a control socket.
#[derive(Debug)]
pub struct ControlClient {
    program: &'static str,
    lines: Lines<BufReader<OwnedReadHalf>>,
    writer: OwnedWriteHalf,
}

impl ControlClient {
    /// Connects to the program that is using a data directory.
    ///
    /// # Errors
    /// Returns the socket error, usually because the program is not running.
    pub async fn connect(program: &'static str, data_dir: &Path) -> io::Result<Self> {
        let socket = SocketPath::in_folder(data_dir)?;
        Ok(Self::new(program, UnixStream::connect(socket.path()).await?))
    }

    /// Connects to every [announced](ControlSocket::announce) instance of `program` on this machine, and returns each
    /// with its self-declared ID. Check the [peer](Self::peer) first, because any user can announce an instance.
    pub async fn running(program: &'static str) -> Vec<(String, Self)> {
        let found = instances::running(program).await.into_iter();
        found.map(|(id, stream)| (id, Self::new(program, stream))).collect()
    }

    fn new(program: &'static str, stream: UnixStream) -> Self {
        let (reader, writer) = stream.into_split();
        Self { program, lines: BufReader::new(reader).lines(), writer }
    }

    /// Returns the server process's credentials, as reported by the kernel.
    ///
    /// # Errors
    /// Fails if the socket cannot be queried.
    pub fn peer(&self) -> io::Result<UCred> {
        self.writer.as_ref().peer_cred()
    }

    /// Sends a request and waits for the reply.
    ///
    /// # Errors
    /// An [`ExitError`] with the exit status from the program, or [`Exit::Unavailable`] if the connection was lost.
    pub async fn request<T: DeserializeOwned>(
        &mut self,
        request: &(impl Serialize + Sync),
    ) -> Result<T, ExitError> {
        let program = self.program;
        let went_away = |error: io::Error| {
            ExitError::new(Exit::Unavailable, format!("lost the connection to the {program}: {error}"))
        };
        self.send(request).await.map_err(went_away)?;
        let line = self.lines.next_line().await.map_err(went_away)?;
        let line = line.ok_or_else(|| went_away(io::ErrorKind::UnexpectedEof.into()))?;
        let misunderstood = |error: serde_json::Error| {
            ExitError::new(
                Exit::Failed,
                format!("the running {program} is a different version from this program: {error}"),
            )
        };
        match serde_json::from_str(&line).map_err(misunderstood)? {
            Reply::Done(value) => serde_json::from_value(value).map_err(misunderstood),
            Reply::Refused { exit, message, code } => {
                let stop = ExitError::new(Exit::from_code(exit), message);
                Err(match code {
                    Some(code) => stop.coded(code),
                    None => stop,
                })
            }
        }
    }

    /// Like [`Self::request`], with a timeout. Do not reuse the connection after a timeout, because the late reply may
    /// still arrive.
    ///
    /// # Errors
    /// As [`Self::request`], and [`Exit::Unavailable`] if there is no answer in time.
    pub async fn request_within<T: DeserializeOwned>(
        &mut self,
        limit: Duration,
        request: &(impl Serialize + Sync),
    ) -> Result<T, ExitError> {
        answered_within(self.program, limit, self.request(request)).await
    }

    /// Sends a request without reading a reply, as for a subscription.
    ///
    /// # Errors
    /// Fails if writing to the socket fails.
    pub async fn send(&mut self, request: &(impl Serialize + Sync)) -> io::Result<()> {
        send(&mut self.writer, request).await
    }

    /// Reads the next line of the event stream, or `None` once the program disconnects. Cancel-safe.
    pub async fn next_line(&mut self) -> Option<String> {
        self.lines.next_line().await.ok().flatten()
    }

    /// Reads the next event that parses as `E`, or `None` once the program disconnects. Cancel-safe.
    pub async fn next_event<E: DeserializeOwned>(&mut self) -> Option<E> {
        loop {
            if let Ok(event) = serde_json::from_str(&self.next_line().await?) {
                return Some(event);
            }
        }
    }
}

/// Waits up to `limit` for a program's reply.
///
/// # Errors
/// Returns the reply's error, or [`Exit::Unavailable`] on timeout.
pub async fn answered_within<T>(
    program: &str,
    limit: Duration,
    answer: impl Future<Output = Result<T, ExitError>>,
) -> Result<T, ExitError> {
    timeout(limit, answer).await.unwrap_or_else(|_| {
        let message = format!(
            "the {program} is running but does not answer, and may still complete the request; try again, \
             and restart it if this continues"
        );
        Err(ExitError::new(Exit::Unavailable, message))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_hides_reply_content() {
        let reply = Reply::Done(serde_json::json!({ "code": "ABC-DEF-GH2" }));
        assert!(!format!("{reply:?}").contains("DEF"));
    }

    /// A test handler that echoes requests. Its subscribers start out having already missed events.
    struct Echo(broadcast::Sender<u32>);

    impl ControlHandler for Echo {
        type Request = Value;
        type Event = u32;
        const PROGRAM: &'static str = "echo";

        fn watches(request: &Value) -> bool {
            request == "watch"
        }

        fn subscribe(&self, _: &Value) -> broadcast::Receiver<u32> {
            let events = self.0.subscribe();
            (0..5).for_each(|n| drop(self.0.send(n)));
            events
        }

        async fn carry_out(&self, request: Value, _caller: &UCred) -> Result<Value, ExitError> {
            Ok(request)
        }
    }

    /// Sends raw bytes to a test server and returns the first `count` reply lines.
    async fn answers(bytes: &[u8], count: usize) -> Vec<String> {
        let (ours, theirs) = UnixStream::pair().unwrap();
        let uid = theirs.peer_cred().unwrap().uid();
        let desk = Echo(broadcast::channel(2).0);
        let (reader, mut writer) = ours.into_split();
        let talk = async {
            writer.write_all(bytes).await.unwrap();
            let mut lines = BufReader::new(reader).lines();
            let mut heard = Vec::new();
            for _ in 0..count {
                heard.push(lines.next_line().await.unwrap().unwrap());
            }
            heard
        };
        tokio::select! {
            heard = talk => heard,
            _ = answer(theirs, uid, &desk) => panic!("the server closed the connection"),
        }
    }

    #[tokio::test]
    async fn oversized_line_is_rejected_and_next_request_is_served() {
        // The end of the oversized line is valid JSON, but must not be treated as a request.
        let bytes = [&vec![b' '; MAX_REQUEST][..], b"1\n2\n"].concat();
        let heard = answers(&bytes, 2).await;
        assert!(heard[0].contains("at most 3145728 bytes"), "{heard:?}");
        assert_eq!(heard[1], r#"{"done":2}"#);
        let longest = [&vec![b' '; MAX_REQUEST - 2][..], b"1\n\xff\n2\n"].concat();
        let heard = answers(&longest, 3).await;
        assert!(heard[1].contains("no request"), "{heard:?}");
        assert_eq!((&heard[0][..], &heard[2][..]), (r#"{"done":1}"#, r#"{"done":2}"#));
    }

    #[tokio::test]
    async fn timeout_and_disconnect_give_different_errors() {
        let folder = tempfile::tempdir().unwrap();
        let socket = ControlSocket::bind(folder.path()).unwrap();
        let mut caller = ControlClient::connect("echo", folder.path()).await.unwrap();
        let stuck = caller.request_within::<u32>(Duration::from_millis(1), &1).await.unwrap_err();
        assert_eq!(ExitError::exit_of(&stuck), Exit::Unavailable);
        assert!(stuck.to_string().contains("does not answer"), "{stuck}");
        drop(socket);
        let gone = caller.request_within::<u32>(Duration::from_secs(60), &1).await.unwrap_err();
        assert_eq!(ExitError::exit_of(&gone), Exit::Unavailable);
        assert!(gone.to_string().contains("lost the connection"), "{gone}");
    }

    #[tokio::test]
    async fn lagging_subscriber_receives_missed_event_count() {
        let heard = answers(b"\"watch\"\n", 3).await;
        assert_eq!(heard, [r#"{"count":3,"event":"lines_lost"}"#, "3", "4"]);
    }
}
