//! How a verb talks to a running program of this machine: one JSON request per line over a Unix socket in the program's
//! data folder, one JSON reply per line back, or from a request to watch on, events. Only the program's own user and root
//! are let in. Knows no verb.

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
    exit::{Exit, Stop},
    running,
};

/// Longest request, in bytes: a firmware image in hexadecimal, and some.
const MAX_REQUEST: usize = 3 * 1024 * 1024;
/// Longest wait of a verb for an answer, besides the time that what it asked for takes: it comes within milliseconds, and within some
/// seconds where the disk is busy.
pub const ANSWER_LIMIT: Duration = Duration::from_secs(10);

/// An answer.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    /// What was asked for.
    Done(Value),
    /// Why not, with the exit code of the verb.
    Refused {
        /// Exit code.
        exit: u8,
        /// The sentence.
        message: String,
        /// The cause in a word, for programs.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        code: Option<String>,
    },
}

// By hand: replies carry pairing codes and vitals, which must not reach a log.
impl fmt::Debug for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Done(_) => f.write_str("Done(..)"),
            Self::Refused { exit, message, .. } => write!(f, "Refused({exit}, {message:?})"),
        }
    }
}

/// What a watcher may know of an event.
pub type Filter<'a, E> = Box<dyn FnMut(E) -> Option<E> + Send + 'a>;

/// The program behind a socket.
pub trait Desk: Send + Sync + 'static {
    /// What can be asked.
    type Request: DeserializeOwned + Send + Sync;
    /// What a watcher is told.
    type Event: Serialize + Clone + Send + Sync + 'static;
    /// What people call the program.
    const PROGRAM: &'static str;

    /// Whether this asks for every event from now on.
    fn watches(request: &Self::Request) -> bool;

    /// Whether whoever asked so is told events, and how much of each.
    fn may_watch(
        &self,
        _request: &Self::Request,
        _caller: &UCred,
    ) -> impl Future<Output = Result<Filter<'_, Self::Event>, Stop>> + Send {
        async { Ok(Box::new(Some) as Filter<'_, Self::Event>) }
    }

    /// Events from now on, as the request wants them.
    fn subscribe(&self, request: &Self::Request) -> broadcast::Receiver<Self::Event>;

    /// Whether whoever asked so wants to be told this one.
    fn tells(_request: &Self::Request, _event: &Self::Event) -> bool {
        true
    }

    /// Does what was asked.
    fn carry_out(
        &self,
        request: Self::Request,
        caller: &UCred,
    ) -> impl Future<Output = Result<Value, Stop>> + Send;
}

/// The socket in a data folder, by a path that is always short enough for a socket (107 bytes on Linux): it leads through
/// a descriptor of the folder, so the folder's own permissions guard it, however long its path is.
#[derive(Debug)]
struct SocketPath {
    folder: File,
}

impl SocketPath {
    fn in_folder(data_dir: &Path) -> io::Result<Self> {
        Ok(Self { folder: File::open(data_dir)? })
    }

    /// Valid while `self` lives.
    fn path(&self) -> PathBuf {
        PathBuf::from(format!("/proc/self/fd/{}/control.sock", self.folder.as_raw_fd()))
    }
}

/// A bound socket; removed when dropped.
#[derive(Debug)]
pub struct ControlSocket {
    listener: UnixListener,
    /// Where the program is found without its folder.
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
    /// Binds the socket of a data folder whose lock the caller holds: a socket that lies there is stale.
    ///
    /// # Errors
    /// A [`Stop`] naming the path.
    pub fn bind(data_dir: &Path) -> Result<Self, Stop> {
        let bound = (|| {
            let socket = SocketPath::in_folder(data_dir)?;
            match fs::remove_file(socket.path()) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
            let listener = UnixListener::bind(socket.path())?;
            // Not the folder's owner, who is somebody else on some network file systems.
            Ok(Self { listener, announced: None, socket, own_uid: rustix::process::geteuid().as_raw() })
        })();
        bound.map_err(|error: io::Error| {
            let advice = advice(data_dir);
            let message =
                format!("cannot make the control socket in {}: {error}{advice}", data_dir.display());
            Stop::new(Exit::Configuration, message)
        })
    }

    /// From now on [`Caller::running`] finds the program, wherever its folder is.
    ///
    /// # Errors
    /// The socket's.
    pub fn announce(&mut self, program: &str, id: &str) -> io::Result<()> {
        self.announced = Some(running::announce(program, id)?);
        Ok(())
    }

    /// Answers until this future is dropped.
    pub async fn serve<D: Desk>(self, desk: Arc<D>) {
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
                        // Whoever goes away in the middle is not answered.
                        callers.spawn(async move { answer(stream, own_uid, &*desk).await.ok() });
                    }
                    // Out of descriptors, mostly: wait until some are given back.
                    Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
                },
                Some(_) = callers.join_next() => {}
            }
        }
    }
}

async fn answer<D: Desk>(stream: UnixStream, own_uid: u32, desk: &D) -> io::Result<()> {
    let caller = stream.peer_cred()?;
    let (reader, mut writer) = stream.into_split();
    if caller.uid() != own_uid && caller.uid() != 0 {
        let message = format!("only the {}'s own user may control it", D::PROGRAM);
        return send(&mut writer, &Reply::Refused { exit: Exit::Failed.code(), message, code: None }).await;
    }
    let mut reader = BufReader::new(reader);
    loop {
        let Some(line) = next_line(&mut reader).await? else { return Ok(()) };
        let request = match &line {
            Line::Whole(line) => serde_json::from_slice::<D::Request>(line)
                .map_err(|error| Stop::new(Exit::Usage, format!("no request: {error}"))),
            Line::TooLong => {
                let message = format!("no request: a line has at most {MAX_REQUEST} bytes; send less");
                Err(Stop::new(Exit::Usage, message))
            }
        };
        let done = match request {
            Ok(request) if D::watches(&request) => match desk.may_watch(&request, &caller).await {
                Ok(mut filter) => {
                    let told =
                        |event| Some(event).filter(|event| D::tells(&request, event)).and_then(&mut filter);
                    return watch(&mut writer, desk.subscribe(&request), told).await;
                }
                Err(stop) => Err(stop),
            },
            Ok(request) => desk.carry_out(request, &caller).await,
            Err(stop) => Err(stop),
        };
        let reply = done.map_or_else(
            |stop| Reply::Refused {
                exit: Stop::exit_of(&stop).code(),
                message: stop.to_string(),
                code: stop.code().map(str::to_owned),
            },
            Reply::Done,
        );
        send(&mut writer, &reply).await?;
    }
}

/// A caller's line.
enum Line {
    Whole(Vec<u8>),
    /// Nothing of it is kept.
    TooLong,
}

/// The next line to its end; `None` if the caller went away.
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
    mut told: impl FnMut(E) -> Option<E>,
) -> io::Result<()> {
    loop {
        match events.recv().await {
            // An event that cannot be written is over by now.
            Ok(event) => {
                if let Some(Ok(line)) = told(event).map(|event| serde_json::to_vec(&event)) {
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

/// A verb's end of the socket.
#[derive(Debug)]
pub struct Caller {
    program: &'static str,
    lines: Lines<BufReader<OwnedReadHalf>>,
    writer: OwnedWriteHalf,
}

impl Caller {
    /// Connects to the program of a data folder.
    ///
    /// # Errors
    /// The socket's; mostly that nobody listens.
    pub async fn connect(program: &'static str, data_dir: &Path) -> io::Result<Self> {
        let socket = SocketPath::in_folder(data_dir)?;
        Ok(Self::new(program, UnixStream::connect(socket.path()).await?))
    }

    /// Connects to all such programs of this machine that are [announced](ControlSocket::announce), each with the id that it gives
    /// itself. Ask for the [peer](Self::peer) before anything else: it may be anybody's.
    pub async fn running(program: &'static str) -> Vec<(String, Self)> {
        let found = running::running(program).await.into_iter();
        found.map(|(id, stream)| (id, Self::new(program, stream))).collect()
    }

    fn new(program: &'static str, stream: UnixStream) -> Self {
        let (reader, writer) = stream.into_split();
        Self { program, lines: BufReader::new(reader).lines(), writer }
    }

    /// The process that listens at the other end, as the kernel knows it.
    ///
    /// # Errors
    /// The socket's.
    pub fn peer(&self) -> io::Result<UCred> {
        self.writer.as_ref().peer_cred()
    }

    /// Asks for something and waits for the answer.
    ///
    /// # Errors
    /// A [`Stop`] with the exit code that the program gave, or [`Exit::Unavailable`] if it went away.
    pub async fn request<T: DeserializeOwned>(
        &mut self,
        request: &(impl Serialize + Sync),
    ) -> Result<T, Stop> {
        let program = self.program;
        let went_away =
            |error: io::Error| Stop::new(Exit::Unavailable, format!("the {program} went away: {error}"));
        self.send(request).await.map_err(went_away)?;
        let line = self.lines.next_line().await.map_err(went_away)?;
        let line = line.ok_or_else(|| went_away(io::ErrorKind::UnexpectedEof.into()))?;
        let misunderstood = |error: serde_json::Error| {
            Stop::new(Exit::Failed, format!("the {program} is of another version than this program: {error}"))
        };
        match serde_json::from_str(&line).map_err(misunderstood)? {
            Reply::Done(value) => serde_json::from_value(value).map_err(misunderstood),
            Reply::Refused { exit, message, code } => {
                let stop = Stop::new(Exit::from_code(exit), message);
                Err(match code {
                    Some(code) => stop.coded(code),
                    None => stop,
                })
            }
        }
    }

    /// As [`Self::request`], but waits no longer than `limit`. After that ask nothing more here: the answer may still come.
    ///
    /// # Errors
    /// As [`Self::request`], and [`Exit::Unavailable`] if there is no answer in time.
    pub async fn request_within<T: DeserializeOwned>(
        &mut self,
        limit: Duration,
        request: &(impl Serialize + Sync),
    ) -> Result<T, Stop> {
        answered_within(self.program, limit, self.request(request)).await
    }

    /// Says something whose answer is not one reply.
    ///
    /// # Errors
    /// The socket's.
    pub async fn send(&mut self, request: &(impl Serialize + Sync)) -> io::Result<()> {
        send(&mut self.writer, request).await
    }

    /// The next line of a program that is watched; `None` when it went away. May be cancelled.
    pub async fn next_line(&mut self) -> Option<String> {
        self.lines.next_line().await.ok().flatten()
    }

    /// The next event of a program that is watched; `None` when it went away. May be cancelled.
    pub async fn next_event<E: DeserializeOwned>(&mut self) -> Option<E> {
        loop {
            if let Ok(event) = serde_json::from_str(&self.next_line().await?) {
                return Some(event);
            }
        }
    }
}

/// An answer of a program, or after `limit` that it gives none.
///
/// # Errors
/// The answer's, and [`Exit::Unavailable`] if there is none in time.
pub async fn answered_within<T>(
    program: &str,
    limit: Duration,
    answer: impl Future<Output = Result<T, Stop>>,
) -> Result<T, Stop> {
    timeout(limit, answer).await.unwrap_or_else(|_| {
        let message = format!(
            "the {program} runs but does not answer, and may still do what was asked; ask again, and if it stays so, end it and start it again"
        );
        Err(Stop::new(Exit::Unavailable, message))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_shows_no_content() {
        let reply = Reply::Done(serde_json::json!({ "code": "ABC-DEF-GH2" }));
        assert!(!format!("{reply:?}").contains("DEF"));
    }

    /// Echoes numbers; a watcher has lagged behind before it begins.
    struct Echo(broadcast::Sender<u32>);

    impl Desk for Echo {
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

        async fn carry_out(&self, request: Value, _caller: &UCred) -> Result<Value, Stop> {
            Ok(request)
        }
    }

    /// What is answered to these bytes, by line.
    async fn answers(said: &[u8], count: usize) -> Vec<String> {
        let (ours, theirs) = UnixStream::pair().unwrap();
        let uid = theirs.peer_cred().unwrap().uid();
        let desk = Echo(broadcast::channel(2).0);
        let (reader, mut writer) = ours.into_split();
        let talk = async {
            writer.write_all(said).await.unwrap();
            let mut lines = BufReader::new(reader).lines();
            let mut heard = Vec::new();
            for _ in 0..count {
                heard.push(lines.next_line().await.unwrap().unwrap());
            }
            heard
        };
        tokio::select! {
            heard = talk => heard,
            _ = answer(theirs, uid, &desk) => panic!("it hung up"),
        }
    }

    #[tokio::test]
    async fn a_line_that_is_too_long_is_refused_as_a_whole_and_the_next_one_is_heard() {
        // Its tail alone would be a request.
        let said = [&vec![b' '; MAX_REQUEST][..], b"1\n2\n"].concat();
        let heard = answers(&said, 2).await;
        assert!(heard[0].contains("at most 3145728 bytes"), "{heard:?}");
        assert_eq!(heard[1], r#"{"done":2}"#);
        let longest = [&vec![b' '; MAX_REQUEST - 2][..], b"1\n\xff\n2\n"].concat();
        let heard = answers(&longest, 3).await;
        assert!(heard[1].contains("no request"), "{heard:?}");
        assert_eq!((&heard[0][..], &heard[2][..]), (r#"{"done":1}"#, r#"{"done":2}"#));
    }

    #[tokio::test]
    async fn a_program_that_does_not_answer_is_told_from_one_that_is_gone() {
        let folder = tempfile::tempdir().unwrap();
        let socket = ControlSocket::bind(folder.path()).unwrap();
        let mut caller = Caller::connect("echo", folder.path()).await.unwrap();
        let stuck = caller.request_within::<u32>(Duration::from_millis(1), &1).await.unwrap_err();
        assert_eq!(Stop::exit_of(&stuck), Exit::Unavailable);
        assert!(stuck.to_string().contains("does not answer"), "{stuck}");
        drop(socket);
        let gone = caller.request_within::<u32>(Duration::from_secs(60), &1).await.unwrap_err();
        assert_eq!(Stop::exit_of(&gone), Exit::Unavailable);
        assert!(gone.to_string().contains("went away"), "{gone}");
    }

    #[tokio::test]
    async fn a_watcher_that_lagged_is_told_how_many_events_it_missed() {
        let heard = answers(b"\"watch\"\n", 3).await;
        assert_eq!(heard, [r#"{"count":3,"event":"lines_lost"}"#, "3", "4"]);
    }
}
