//! Failover and split-brain protection (fencing): handles two copies of a gateway running at once, for example when the
//! old machine restarts after a restore elsewhere. Clients follow the copy with the newest incarnation and present that
//! incarnation to the other copy, which then stops serving.

use crypto::identity::SigningKey;
use gateway_model::{actor::Actor, event::rfc3339, journal::JournalEvent};
use gateway_store::{StoreError, incarnations::Incarnations};
use protocol::{error::Fault, incarnation::SignedIncarnation, time::UnixMillis};

use crate::services::FailoverService;

impl FailoverService<'_> {
    /// Returns this gateway's incarnation, signed for clients that trust this alert key.
    pub fn life(self, key: &SigningKey) -> SignedIncarnation {
        let own = self.own_incarnation();
        if own > UnixMillis(0) { SignedIncarnation::sign(own, key) } else { SignedIncarnation::default() }
    }

    /// When another copy superseded this gateway, if one has.
    pub fn replaced_since(self) -> Option<UnixMillis> {
        self.ward.state().sessions.incarnations().replaced_since()
    }

    /// Handles a signed incarnation presented by a client. If it is newer than this gateway's, this gateway stops
    /// serving clients.
    ///
    /// # Errors
    /// [`Fault::DeniedProof`] if this gateway's keys have not signed it.
    pub async fn hear_life(self, life: &SignedIncarnation) -> Result<(), Fault> {
        let keyring = self.ward.keyring();
        let verify = |key: &SigningKey| life.verify(&key.verifying_key());
        let by_older =
            |fault| keyring.served_logins().find_map(|login| verify(&login.key.alerts).ok()).ok_or(fault);
        let began = verify(keyring.alert_key()).or_else(by_older)?;
        self.yield_to(began).await;
        Ok(())
    }

    /// When this gateway's current incarnation began.
    pub fn own_incarnation(self) -> UnixMillis {
        self.ward.state().sessions.incarnations().own
    }

    /// Steps down as primary if another copy's verified incarnation, started at `began`, is newer than this one's.
    pub async fn yield_to(self, began: UnixMillis) {
        if !self.ward.state().sessions.yield_to(began) {
            return;
        }
        let replaced = JournalEvent::Replaced { since: rfc3339(began) };
        self.ward.publish(replaced.clone());
        let kept = self.ward.record(&replaced, self.ward.now().wall, move |ledger| ledger.hear_life(began));
        if let Err(error) = kept.await {
            tracing::warn!(%error, "cannot store that this gateway is superseded; clients will report it again after a restart");
            self.ward.queue_event(replaced);
        }
    }

    /// Starts a new incarnation, making this copy the primary. Returns the start time in RFC 3339 format.
    ///
    /// # Errors
    /// Fails without changing anything if the write fails.
    pub async fn begin_life(self, by: &Actor) -> Result<String, StoreError> {
        let (took_over, now) = (JournalEvent::TookOver { by: by.clone() }, self.ward.now().wall);
        let began = self.ward.record(&took_over, now, move |ledger| ledger.begin_life(now)).await?;
        let sessions = &mut self.ward.state().sessions;
        sessions.set_incarnations(Incarnations { own: began, ..sessions.incarnations() });
        self.ward.publish(took_over);
        Ok(rfc3339(began))
    }
}
