//! Carries the time at which monitoring last ran over to the next start.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use gateway_model::view::Downtime;
use gateway_store::{Store, downtime::LastAlive};
use gateway_ward::Ward;
use protocol::time::UnixMillis;

/// Returns the unmonitored period that ends with this start.
pub(super) async fn downtime(store: &Store, data_dir: &Path, now: UnixMillis) -> Option<Downtime> {
    let file = LastAlive::new(data_dir);
    let from = match file.read() {
        Some(from) => Some(from),
        None => store.read(|view| view.last_activity()).await.ok().flatten(),
    };
    // If this start fails, the next one must report the same beginning.
    if let Err(error) = file.write(from.unwrap_or(now)) {
        tracing::warn!(%error, "cannot record uptime, so the next start may overstate the downtime");
    }
    Some(Downtime::new(from?, now))
}

/// Records each pass of the alarm loop. Never returns.
pub(super) async fn record(ward: Arc<Ward>, data_dir: PathBuf) {
    loop {
        let (now, file) = (ward.liveness().next_pass().await, LastAlive::new(&data_dir));
        // The store reports a failing disk, and the next pass retries.
        tokio::task::spawn_blocking(move || file.write(now.wall).ok()).await.ok();
    }
}
