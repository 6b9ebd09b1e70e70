//! A region's central (multi-site) server: stores each record from its gateways exactly once in PostgreSQL, and shows
//! the status of all clinics.
//!
//! Three tasks run concurrently, each with its own connections, and restart after an error. `intake` consumes the
//! record stream, `listener` stores and answers ward snapshots, and `retention` applies erasure and retention. `web`
//! shows the `status` to holders of `tokens`, and writes the `access_log`.

pub mod access_log;
mod database;
pub mod demo;
mod flood;
#[doc(hidden)]
pub mod fuzzing;
mod intake;
mod listener;
pub mod local_cluster;
pub mod measure;
mod progress;
mod retention;
mod rows;
pub mod settings;
pub mod status;
mod stream_timeout;
pub mod tokens;
mod web;
mod writer;

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use host::{Clock, events::EventLines, exit::ExitError};
use serde_json::json;
use tokio::task::JoinSet;

use crate::{settings::Settings, stream_timeout::StreamTimeout};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::local_cluster as stage;

/// Delay before a failed task restarts.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// A running central server, which stops when dropped. Stopping is always safe because only committed records are
/// acknowledged.
#[derive(Debug)]
pub struct Central {
    /// The address of the web interface, if enabled.
    pub web: Option<SocketAddr>,
    parts: JoinSet<!>,
}

/// State shared by the central server's tasks.
#[derive(Debug)]
struct Shared {
    settings: Settings,
    lines: EventLines,
    /// The current error, if any, of each task that has reported its state.
    task_errors: Mutex<BTreeMap<&'static str, Option<String>>>,
    stream_timeout: StreamTimeout,
}

impl Central {
    /// Starts the central server. NATS and PostgreSQL need not be running yet.
    ///
    /// # Errors
    /// Fails if the web port is in use or the token cannot be read.
    pub async fn start(settings: Settings, lines: EventLines, _clock: Clock) -> Result<Self, ExitError> {
        let shared = Arc::new(Shared {
            settings,
            lines,
            task_errors: Mutex::default(),
            stream_timeout: StreamTimeout::default(),
        });
        let pages = web::WebServer::open(&shared).await?;
        let web = pages.as_ref().map(|pages| pages.address);
        shared
            .lines
            .emit(&json!({"event": "listening", "web": web.map(|address| format!("http://{address}"))}));
        let mut parts = JoinSet::new();
        parts.spawn(supervise(Arc::clone(&shared), intake::PART, intake::run));
        parts.spawn(supervise(Arc::clone(&shared), listener::PART, listener::run));
        parts.spawn(supervise(shared, retention::PART, retention::run));
        if let Some(pages) = pages {
            parts.spawn(pages.serve());
        }
        Ok(Self { web, parts })
    }

    /// Waits until a task panics. The caller must then exit, because the remaining tasks would make the server look
    /// healthy.
    pub async fn failed(&mut self) -> anyhow::Error {
        self.parts.join_next().await;
        anyhow::anyhow!("a task stopped unexpectedly, so central is shutting down; restart it")
    }
}

async fn supervise<F>(shared: Arc<Shared>, part: &'static str, run: fn(Arc<Shared>) -> F) -> !
where
    F: Future<Output = anyhow::Result<!>>,
{
    loop {
        let Err(error) = Box::pin(run(Arc::clone(&shared))).await;
        shared.report_task_health(part, Some(format!("{error:#}")));
        tokio::time::sleep(RESTART_DELAY).await;
    }
}

impl Shared {
    fn task_errors(&self) -> MutexGuard<'_, BTreeMap<&'static str, Option<String>>> {
        self.task_errors.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a task's health and emits an event if it changed.
    fn report_task_health(&self, part: &'static str, error: Option<String>) {
        let line = json!({"event": "part", "part": part, "works": error.is_none(), "trouble": error});
        let mut errors = self.task_errors();
        if errors.get(part) != Some(&error) {
            errors.insert(part, error);
            self.lines.emit(&line);
        }
    }
}
