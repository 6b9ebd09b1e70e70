//! Calling a broker: under which name, whether at all, and how soon again.

use std::time::Duration;

use gateway_ward::Ward;
use mqtt::Trouble;
use tokio::time::{Instant, sleep};

/// Between two calls of a broker; it doubles up to the longest.
const FIRST_PAUSE: Duration = Duration::from_millis(500);
const LONGEST_PAUSE: Duration = Duration::from_secs(8);
/// After a connection that held so long, pauses are short again.
const STEADY: Duration = Duration::from_secs(60);

pub(super) struct Pause {
    next: Duration,
    called: Instant,
}

impl Pause {
    pub(super) fn new() -> Self {
        Self { next: FIRST_PAUSE, called: Instant::now() }
    }

    /// After a call.
    pub(super) async fn wait(&mut self) {
        let pause = if self.called.elapsed() >= STEADY { FIRST_PAUSE } else { self.next };
        sleep(pause).await;
        *self = Self { next: LONGEST_PAUSE.min(2 * pause), called: Instant::now() };
    }
}

/// Always the same for a purpose and something of this gateway's `own`: the broker then ends a connection that was left behind, and finds the session that it has kept.
pub(super) fn client_id(own: &[u8], purpose: &str) -> String {
    // Every broker must take 23 letters and digits.
    format!("vitalward{:.14}", hex::encode(crypto::sha256("mqtt client", &[own, purpose.as_bytes()])))
}

pub(super) fn refuse_if_replaced(ward: &Ward) -> Result<(), Trouble> {
    match ward.failover().replaced_since() {
        Some(_) => Err(Trouble::Local("this gateway is an old copy, and publishes and reads nothing".into())),
        None => Ok(()),
    }
}
