//! The gateway in simulated time: the real ward, store and connection code, over pipes. Time advances only while the
//! simulation drives the gateway and all its tasks are idle, so host load and disk speed do not affect it.

use std::{
    collections::BTreeMap,
    fmt, fs,
    net::{IpAddr, Ipv4Addr},
    path::{Path, PathBuf},
    sync::{
        Arc, LazyLock, Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
        mpsc,
    },
    time::Duration,
};

use crypto::Secret;
use gateway::net::connection;
use gateway_ingest::context::Context;
use gateway_model::limits::Limits;
use gateway_store::{ReadTx, Store, StoreError, TimePause, WriteTx, identity::StoredIdentity};
use gateway_ward::{Ward, identity::new_identity};
use host::{Clock, clock::TimeSource};
use protocol::{
    credential::{ClientKind, GatewayIdentity},
    handshake::Channel,
    id::DoctorId,
    replay::ReplayCache,
    testkit::{ConnId, WALL_START, ledger},
    time::{Now, UnixMillis},
};
use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf},
    runtime::{Builder, Runtime},
    sync::Notify,
    task::AbortHandle,
    time::Instant,
};

use crate::now_at;

/// The default of `gateway --clock-tolerance`.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(30);
/// The pipe capacity in bytes, which exceeds what the gateway queues for one socket.
const PIPE: usize = 1 << 20;

/// Keys shared by all simulated gateways, because key generation takes longer than many simulations.
static IDENTITY: LazyLock<StoredIdentity> = LazyLock::new(|| new_identity(&doctor()).unwrap());

fn doctor() -> DoctorId {
    "D001".parse().unwrap()
}

/// One gateway's time source, which follows the paused clock of the current Tokio runtime.
#[derive(Debug, Default)]
struct SimulatedTime {
    /// The wall clock, in Unix milliseconds, when `age()` was zero.
    wall: AtomicU64,
    /// Milliseconds of simulated system suspend, which advance the clock but not the runtime's timers.
    slept: AtomicU64,
}

impl TimeSource for SimulatedTime {
    fn age(&self) -> Duration {
        static BEGINNING: LazyLock<Instant> = LazyLock::new(Instant::now);
        let beginning = *BEGINNING;
        let slept = Duration::from_millis(self.slept.load(Ordering::SeqCst));
        Instant::now().saturating_duration_since(beginning) + slept
    }

    fn wall(&self) -> UnixMillis {
        UnixMillis(self.wall.load(Ordering::SeqCst)) + self.age()
    }
}

/// A pool of unused time sources. They are leaked and reused because a [`Clock`] needs a `'static` reference.
static SPARE: Mutex<Vec<&'static SimulatedTime>> = Mutex::new(Vec::new());

/// A simulated gateway that can be crashed and restarted.
#[derive(Debug)]
pub struct Node {
    /// The simulated time in milliseconds.
    time: u64,
    /// How far the gateway's wall clock is ahead of true time.
    skew_ms: i64,
    source: &'static SimulatedTime,
    disk: TempDir,
    running: Option<Running>,
}

/// The gateway state that is lost in a crash. `runtime` is dropped first, which ends the tasks that use `program`.
#[derive(Debug)]
struct Running {
    runtime: Runtime,
    /// The gateway's start time on the runtime's clock and in simulated milliseconds.
    began: (Instant, u64),
    program: Program,
}

struct Program {
    context: Arc<Context>,
    store: Store,
    lines: BTreeMap<ConnId, ClientPipe>,
    output_queue: Arc<OutputQueue>,
}

/// A client's end of a connection.
struct ClientPipe {
    writer: WriteHalf<DuplexStream>,
    /// The task that reads the gateway's output.
    ear: AbortHandle,
}

impl Drop for ClientPipe {
    fn drop(&mut self) {
        self.ear.abort();
    }
}

/// The gateway's output in order. `None` means that it closed the connection.
#[derive(Debug, Default)]
struct OutputQueue {
    words: Mutex<Vec<(ConnId, Option<Vec<u8>>)>>,
    news: Notify,
}

impl OutputQueue {
    fn put(&self, id: ConnId, bytes: Option<Vec<u8>>) {
        self.words.lock().unwrap_or_else(PoisonError::into_inner).push((id, bytes));
        self.news.notify_one();
    }

    fn take(&self) -> Vec<(ConnId, Option<Vec<u8>>)> {
        std::mem::take(&mut self.words.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl fmt::Debug for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Program").field("lines", &self.lines.len()).finish_non_exhaustive()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.crash();
        SPARE.lock().unwrap_or_else(PoisonError::into_inner).push(self.source);
    }
}

impl Node {
    /// Creates and starts a gateway.
    #[must_use]
    pub fn new(time: u64) -> Self {
        let mut node = Self::installed(time);
        node.start();
        node
    }

    fn installed(time: u64) -> Self {
        // Prefer an in-memory file system, because every commit is synced.
        let memory = Path::new("/dev/shm");
        let disk = if memory.is_dir() { tempfile::tempdir_in(memory) } else { tempfile::tempdir() };
        let spare = SPARE.lock().unwrap_or_else(PoisonError::into_inner).pop();
        let source = spare.unwrap_or_else(|| Box::leak(Box::default()));
        Self { time, skew_ms: 0, source, disk: disk.unwrap(), running: None }
    }

    /// Starts another gateway on a copy of this gateway's data. This gateway must be stopped.
    #[must_use]
    pub fn copy(&self) -> Self {
        assert!(!self.is_up(), "stop the gateway before copying it");
        let mut copy = Self::installed(self.time);
        fs::copy(self.database(), copy.database()).unwrap();
        let [from, to] = [self, &copy].map(|node| node.disk.path().join("samples"));
        fs::create_dir(&to).unwrap();
        for file in fs::read_dir(from).into_iter().flatten().map(Result::unwrap) {
            fs::copy(file.path(), to.join(file.file_name())).unwrap();
        }
        copy.start();
        copy
    }

    /// Returns the database file's contents as a backup. The gateway must be stopped.
    #[must_use]
    pub fn backup(&self) -> Vec<u8> {
        assert!(!self.is_up(), "stop the gateway before backing it up");
        fs::read(self.database()).unwrap()
    }

    /// Restores a backup and starts the gateway as a new incarnation. The gateway must be stopped.
    pub fn restore(&mut self, backup: &[u8]) {
        assert!(!self.is_up(), "stop the gateway before restoring it");
        self.disk = tempfile::tempdir().unwrap();
        fs::write(self.database(), backup).unwrap();
        self.start();
        let now = self.now().wall;
        self.write(move |ledger| ledger.begin_life(now));
    }

    fn database(&self) -> PathBuf {
        self.disk.path().join("ward.db")
    }

    /// Starts the gateway from its stored data.
    pub fn start(&mut self) {
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .on_thread_start(ledger::share())
            .build()
            .unwrap();
        let inside = runtime.enter();
        let began = (Instant::now(), self.time);
        self.set_wall(began.1);
        let store = Store::open(&self.database(), &Secret::new([1; 32]), &doctor()).unwrap();
        let store = store.in_no_time(freeze_time);
        let identity = runtime.block_on(store.write(|ledger| {
            if ledger.identity()?.is_none() {
                ledger.save_identity(&IDENTITY)?;
            }
            ledger.identity()
        }));
        let ward =
            Ward::new(Arc::new(identity.unwrap().unwrap().keys), store.clone(), Clock::start_by(self.source));
        let context = Arc::new(Context {
            ward: Arc::clone(&ward),
            limits: Limits::new(20_000),
            replays: Mutex::new(ReplayCache::new(CLOCK_TOLERANCE)),
            clock_tolerance: CLOCK_TOLERANCE,
            require_post_quantum: false,
        });
        runtime.spawn(async move { ward.run().await });
        drop(inside);
        let (lines, output_queue) = (BTreeMap::new(), Arc::default());
        self.running =
            Some(Running { runtime, began, program: Program { context, store, lines, output_queue } });
    }

    /// Crashes the gateway. Only committed data survives.
    pub fn crash(&mut self) {
        self.running = None;
    }

    /// Whether the gateway is running.
    #[must_use]
    pub const fn is_up(&self) -> bool {
        self.running.is_some()
    }

    /// Returns the gateway's identity keys.
    #[must_use]
    pub fn identity(&self) -> &'static GatewayIdentity {
        &IDENTITY.keys
    }

    /// Returns the simulated time in milliseconds.
    #[must_use]
    pub const fn time(&self) -> u64 {
        self.time
    }

    /// Returns the simulated time without the gateway's clock offset.
    #[must_use]
    pub const fn now(&self) -> Now {
        now_at(self.time, 0)
    }

    /// Sets the gateway's wall clock `ahead_ms` ahead of true time.
    pub fn set_clock(&mut self, ahead_ms: i64) {
        self.skew_ms = ahead_ms;
        if let Some(running) = &self.running {
            let _inside = running.runtime.enter();
            self.set_wall(self.time);
        }
    }

    fn set_wall(&self, time: u64) {
        let wall = (WALL_START + time).saturating_add_signed(self.skew_ms);
        let age = u64::try_from(self.source.age().as_millis()).unwrap();
        self.source.wall.store(wall - age, Ordering::SeqCst);
    }

    /// Runs the gateway until `work` completes.
    fn run<T>(&mut self, work: impl AsyncFnOnce(&mut Program) -> T) -> T {
        let Running { runtime, began, program } = self.running.as_mut().expect("the gateway is down");
        let (done, now) = runtime.block_on(async { (work(program).await, Instant::now()) });
        self.time = began.1 + u64::try_from(now.duration_since(began.0).as_millis()).unwrap();
        done
    }

    /// Runs the gateway until `time` or until it produces output. Time also advances while the gateway is stopped.
    pub fn work_until(&mut self, time: u64) {
        if !self.is_up() {
            self.time = self.time.max(time);
            return;
        }
        let rest = Duration::from_millis(time.saturating_sub(self.time));
        self.run(async |program| {
            tokio::select! {
                biased;
                () = program.output_queue.news.notified() => {}
                () = tokio::time::sleep(rest) => {}
            }
        });
    }

    /// Simulates a system suspend of `ms` milliseconds. Disconnect all clients first.
    pub fn sleep(&mut self, ms: u64) {
        self.source.slept.fetch_add(ms, Ordering::SeqCst);
        self.time += ms;
        if let Some(running) = &mut self.running {
            running.began.1 += ms;
        }
    }

    /// Lets the gateway finish its pending work, which takes one simulated millisecond.
    pub fn settle(&mut self) {
        if self.is_up() {
            self.run(async |_| tokio::time::sleep(Duration::from_millis(1)).await);
        }
    }

    /// Runs `question` against the ward, as an API handler would.
    ///
    /// # Panics
    /// If the gateway is down.
    pub fn ask<T>(&mut self, question: impl AsyncFnOnce(&Ward) -> T) -> T {
        self.run(async |program| question(&program.context.ward).await)
    }

    /// Runs a query against the store's committed data.
    ///
    /// # Panics
    /// If the gateway is down, or the store fails.
    pub fn look<T: Send + 'static>(
        &mut self,
        job: impl FnOnce(&ReadTx<'_>) -> Result<T, StoreError> + Send + 'static,
    ) -> T {
        self.run(async |program| program.store.list(job).await.unwrap())
    }

    /// Commits a write directly to the store, bypassing the ward.
    ///
    /// # Panics
    /// If the gateway is down, or the store fails.
    pub fn write<T: Send + 'static>(
        &mut self,
        job: impl FnOnce(&WriteTx<'_>) -> Result<T, StoreError> + Send + 'static,
    ) -> T {
        self.run(async |program| program.store.write(job).await.unwrap())
    }

    /// Accepts a connection on the port for clients of `kind`.
    pub fn accept(&mut self, id: ConnId, kind: ClientKind, channel: Channel) {
        self.run(async |program| {
            let (ours, theirs) = tokio::io::duplex(PIPE);
            let (reader, writer) = tokio::io::split(ours);
            // Give each connection its own address, because the per-address limit on pairing attempts uses real time.
            let source = IpAddr::from(Ipv4Addr::from_bits(u32::try_from(id.0).unwrap()));
            let place = program.context.limits.place(kind).await.unwrap();
            let context = Arc::clone(&program.context);
            tokio::spawn(connection::serve(
                theirs,
                (source, 1).into(),
                place,
                kind,
                channel,
                gateway_ingest::tls::HandshakeInfo::default(),
                context,
            ));
            let ear = tokio::spawn(listen(id, reader, Arc::clone(&program.output_queue))).abort_handle();
            program.lines.insert(id, ClientPipe { writer, ear });
        });
    }

    /// Delivers bytes to the gateway if the connection still exists.
    pub fn deliver(&mut self, id: ConnId, bytes: &[u8]) {
        if self.is_up() {
            self.run(async |program| {
                if let Some(line) = program.lines.get_mut(&id) {
                    // The write fails harmlessly if the gateway has closed the connection.
                    line.writer.write_all(bytes).await.ok();
                }
            });
        }
    }

    /// Breaks a connection; the gateway notices immediately.
    pub fn cut(&mut self, id: ConnId) {
        if let Some(running) = &mut self.running {
            running.program.lines.remove(&id);
        }
    }

    /// Drains the gateway's output in order. `None` means that it closed the connection.
    pub fn take_output(&mut self) -> Vec<(ConnId, Option<Vec<u8>>)> {
        self.running.as_ref().map(|running| running.program.output_queue.take()).unwrap_or_default()
    }
}

async fn listen(id: ConnId, mut reader: ReadHalf<DuplexStream>, output_queue: Arc<OutputQueue>) {
    let mut buffer = vec![0; 16 * 1024];
    while let Ok(count @ 1..) = reader.read(&mut buffer).await {
        output_queue.put(id, Some(buffer[..count].to_vec()));
    }
    output_queue.put(id, None);
}

/// Freezes simulated time until the guard is dropped: Tokio does not advance a paused clock while a blocking task runs.
fn freeze_time() -> TimePause {
    let (end, ended) = mpsc::channel::<()>();
    tokio::task::spawn_blocking(move || ended.recv());
    Box::new(end)
}
