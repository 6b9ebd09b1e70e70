//! Two copies of this gateway at once: it was restored on another machine, and the old one was switched on again. Clients follow the
//! copy with the latest life and show that life to the other, which then is the gateway no more.

use crypto::identity::SigningKey;
use gateway_model::{actor::Actor, event::rfc3339, journal::JournalEvent};
use gateway_store::{StoreError, incarnations::Incarnations};
use protocol::{error::Fault, life::Life, time::UnixMillis};

use crate::services::FailoverService;

impl FailoverService<'_> {
    /// What clients that trust this alert key are told of the life that this gateway lives.
    pub fn life(self, key: &SigningKey) -> Life {
        let own = self.own_life();
        if own > UnixMillis(0) { Life::sign(own, key) } else { Life::default() }
    }

    /// Since when another copy is the gateway, if one is.
    pub fn replaced_since(self) -> Option<UnixMillis> {
        self.ward.state().sessions.lives().replaced_since()
    }

    /// A client shows a life of this gateway. If it is a later one than is lived here, nobody is served any more.
    ///
    /// # Errors
    /// [`Fault::DeniedProof`] if this gateway's keys have not signed it.
    pub async fn hear_life(self, life: &Life) -> Result<(), Fault> {
        let keyring = self.ward.keyring();
        let verify = |key: &SigningKey| life.verify(&key.verifying_key());
        let by_older =
            |fault| keyring.served_logins().find_map(|login| verify(&login.key.alerts).ok()).ok_or(fault);
        let began = verify(keyring.alert_key()).or_else(by_older)?;
        self.yield_to(began).await;
        Ok(())
    }

    /// When the life began that is lived here.
    pub fn own_life(self) -> UnixMillis {
        self.ward.state().sessions.lives().own
    }

    /// Another copy has proved that it lives a life which began then.
    pub async fn yield_to(self, began: UnixMillis) {
        if !self.ward.state().sessions.yield_to(began) {
            return;
        }
        let replaced = JournalEvent::Replaced { since: rfc3339(began) };
        self.ward.publish(replaced.clone());
        let kept = self.ward.record(&replaced, self.ward.now().wall, move |ledger| ledger.hear_life(began));
        if let Err(error) = kept.await {
            tracing::warn!(%error, "that this gateway is an old copy could not be kept; after a restart clients say it again");
            self.ward.note_later(replaced);
        }
    }

    /// Makes this copy the one that clients follow. Returns since when it is, RFC 3339.
    ///
    /// # Errors
    /// The store's; then nothing has changed.
    pub async fn begin_life(self, by: &Actor) -> Result<String, StoreError> {
        let (took_over, now) = (JournalEvent::TookOver { by: by.clone() }, self.ward.now().wall);
        let began = self.ward.record(&took_over, now, move |ledger| ledger.begin_life(now)).await?;
        let sessions = &mut self.ward.state().sessions;
        sessions.set_lives(Incarnations { own: began, ..sessions.lives() });
        self.ward.publish(took_over);
        Ok(rfc3339(began))
    }
}
