//! The centre of a region: writes what its gateways send into PostgreSQL, each record once, and shows all clinics.
//!
//! Three parts run side by side, each with connections of its own, and each begins again by itself: `intake` follows the stream,
//! `listener` takes the wards' pictures and answers them, `keeper` erases and lets old weeks go. `status` and `web` only read the database.

mod books;
mod database;
pub mod demo;
mod intake;
mod keeper;
mod listener;
pub mod measure;
mod rows;
pub mod settings;
pub mod stage;
pub mod status;
mod web;
mod writer;

use std::{
    collections::BTreeMap,
    convert::Infallible,
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use host::{Clock, events::EventLines, exit::Stop};
use serde_json::json;
use tokio::task::JoinSet;

use crate::settings::Settings;

/// How soon a part that has failed begins again.
const AGAIN: Duration = Duration::from_secs(1);

/// A centre that runs, until it is dropped. It may end at any moment: nothing is acknowledged that is not committed.
#[derive(Debug)]
pub struct Central {
    /// Where browsers are served.
    pub web: Option<SocketAddr>,
    parts: JoinSet<Infallible>,
}

/// What its parts share.
#[derive(Debug)]
struct Shared {
    settings: Settings,
    lines: EventLines,
    /// Of each part that has tried: what keeps it from its work.
    troubles: Mutex<BTreeMap<&'static str, Option<String>>>,
}

impl Central {
    /// Neither NATS nor PostgreSQL has to run yet.
    ///
    /// # Errors
    /// The port for browsers is taken, or the token cannot be read.
    pub async fn start(settings: Settings, lines: EventLines, clock: Clock) -> Result<Self, Stop> {
        let shared = Arc::new(Shared { settings, lines, troubles: Mutex::default() });
        let pages = web::Pages::open(&shared, clock).await?;
        let web = pages.as_ref().map(|pages| pages.address);
        shared
            .lines
            .emit(&json!({"event": "listening", "web": web.map(|address| format!("http://{address}"))}));
        let mut parts = JoinSet::new();
        parts.spawn(keep(Arc::clone(&shared), intake::PART, intake::run));
        parts.spawn(keep(Arc::clone(&shared), listener::PART, listener::run));
        parts.spawn(keep(shared, keeper::PART, keeper::run));
        if let Some(pages) = pages {
            parts.spawn(pages.serve());
        }
        Ok(Self { web, parts })
    }

    /// Waits until a part has panicked. What is left would look as if it worked: end the program.
    pub async fn failed(&mut self) -> anyhow::Error {
        self.parts.join_next().await;
        anyhow::anyhow!("a part died, so central ends; start it again")
    }
}

async fn keep<F>(shared: Arc<Shared>, part: &'static str, run: fn(Arc<Shared>) -> F) -> Infallible
where
    F: Future<Output = anyhow::Result<Infallible>>,
{
    loop {
        let Err(error) = Box::pin(run(Arc::clone(&shared))).await;
        shared.stands(part, Some(format!("{error:#}")));
        tokio::time::sleep(AGAIN).await;
    }
}

impl Shared {
    fn troubles(&self) -> MutexGuard<'_, BTreeMap<&'static str, Option<String>>> {
        self.troubles.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Tells it if it is news.
    fn stands(&self, part: &'static str, trouble: Option<String>) {
        let line = json!({"event": "part", "part": part, "works": trouble.is_none(), "trouble": trouble});
        let mut troubles = self.troubles();
        if troubles.get(part) != Some(&trouble) {
            troubles.insert(part, trouble);
            self.lines.emit(&line);
        }
    }
}
