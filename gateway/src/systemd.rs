//! The gateway's side of its systemd units: the watchdog, and the exit status that prevents a restart.

use std::{process::ExitCode, time::Duration};

use sd_notify::NotifyState;

/// The watchdog's timeout during start-up, which may migrate a large database.
pub(crate) const START_TIMEOUT: Duration = Duration::from_secs(1_800);
/// The watchdog's timeout during shutdown, which updates the backup.
pub(crate) const STOP_TIMEOUT: Duration = Duration::from_secs(90);

/// Feeds the watchdog, if there is one, and restores the unit's timeout.
pub(crate) fn feed_watchdog() {
    extend_watchdog(Duration::ZERO);
}

/// Feeds the watchdog, and allows at least `timeout` until the next time.
pub(crate) fn extend_watchdog(timeout: Duration) {
    let Some(configured) = sd_notify::watchdog_enabled() else { return };
    let micros = u32::try_from(timeout.max(configured).as_micros()).unwrap_or(u32::MAX);
    if let Err(error) = sd_notify::notify(&[NotifyState::WatchdogUsec(micros), NotifyState::Watchdog]) {
        tracing::warn!(%error, "cannot feed the systemd watchdog");
    }
}

/// Feeds the watchdog while `work` runs. This is for a replica, which has no alarm loop.
pub(crate) async fn with_watchdog<T>(mut work: impl Future<Output = T> + Unpin) -> T {
    loop {
        feed_watchdog();
        if let Ok(result) = tokio::time::timeout(Duration::from_secs(1), &mut work).await {
            return result;
        }
    }
}

/// The exit status after `gateway stop`. It is 0 unless the unit names the status that it does not restart.
pub(crate) fn stop_status() -> ExitCode {
    let status = std::env::var("VITALWARD_STOP_STATUS").ok().and_then(|status| status.parse::<u8>().ok());
    status.map_or(ExitCode::SUCCESS, ExitCode::from)
}
