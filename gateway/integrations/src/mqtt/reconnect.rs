//! Helpers for connecting to an MQTT broker: client ids, reconnection backoff and the superseded-primary check.

use std::time::Duration;

use gateway_ward::Ward;
use mqtt::BrokerError;
use tokio::time::{Instant, sleep};

/// Initial reconnection delay. It doubles after each attempt, up to the maximum.
const INITIAL_BACKOFF: Duration = Duration::from_millis(500);
const MAX_BACKOFF: Duration = Duration::from_secs(8);
/// The backoff resets after a connection has lasted this long.
const BACKOFF_RESET_AFTER: Duration = Duration::from_secs(60);

pub(super) struct ReconnectBackoff {
    next: Duration,
    called: Instant,
}

impl ReconnectBackoff {
    pub(super) fn new() -> Self {
        Self { next: INITIAL_BACKOFF, called: Instant::now() }
    }

    /// Waits before the next connection attempt and increases the backoff.
    pub(super) async fn wait(&mut self) {
        let pause = if self.called.elapsed() >= BACKOFF_RESET_AFTER { INITIAL_BACKOFF } else { self.next };
        sleep(pause).await;
        *self = Self { next: MAX_BACKOFF.min(2 * pause), called: Instant::now() };
    }
}

/// Derives a stable MQTT client id from `purpose` and the gateway-specific bytes `own`, so that the broker closes any
/// stale connection and resumes the stored session.
pub(super) fn client_id(own: &[u8], purpose: &str) -> String {
    // MQTT requires every broker to accept ids of up to 23 letters and digits.
    format!("vitalward{:.14}", hex::encode(crypto::sha256("mqtt client", &[own, purpose.as_bytes()])))
}

pub(super) fn refuse_if_replaced(ward: &Ward) -> Result<(), BrokerError> {
    match ward.failover().replaced_since() {
        Some(_) => Err(BrokerError::Local(
            "this gateway is superseded, so it neither publishes nor subscribes".into(),
        )),
        None => Ok(()),
    }
}
