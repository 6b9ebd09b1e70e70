//! The browser sessions that were signed out, on this gateway or on its superseded primary. Users are identified by
//! the name of their sign-in record.

use std::collections::{BTreeMap, VecDeque};

use gateway_store::StoreError;
use host::lock;
use protocol::time::UnixMillis;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::Ward;

/// Number of sign-outs that are stored per user.
const MAX_SIGN_OUTS: usize = 100;
/// Distinguishes sign-outs from other sign-in records.
const RECORD_PREFIX: &str = "sign-outs of ";

/// A user's latest sign-outs, oldest first, as session id and time.
type Latest = VecDeque<([u8; 16], UnixMillis)>;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct SignOuts(BTreeMap<String, Latest>);

impl SignOuts {
    /// Adds a sign-out, and returns the content of the record to store.
    fn add(&mut self, who: &str, session: [u8; 16], now: UnixMillis) -> String {
        let latest = self.0.entry(who.into()).or_default();
        if latest.len() >= MAX_SIGN_OUTS {
            latest.pop_front();
        }
        latest.push_back((session, now));
        json!(latest).to_string()
    }

    /// Whether a session is signed out. A session last renewed before all entries of a full list may have been dropped
    /// from it, so it counts too. That rule is suspended while the clock is behind, when it would reject new sessions.
    fn has(&self, who: &str, session: [u8; 16], renewed: UnixMillis, now: UnixMillis) -> bool {
        self.0.get(who).is_some_and(|latest| {
            let oldest = latest.front().filter(|_| latest.len() >= MAX_SIGN_OUTS);
            latest.iter().any(|(ended, _)| *ended == session)
                || oldest.is_some_and(|(_, time)| (renewed..now).contains(time))
        })
    }
}

impl Ward {
    /// Loads the stored sign-outs. Call this before serving requests or starting replication.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn load_sign_outs(&self) -> Result<(), StoreError> {
        let (records, mut stored) =
            (self.store.read(|view| view.sign_in_records()).await?, SignOuts::default());
        for (who, content) in records.into_iter().filter(|(name, _)| name.starts_with(RECORD_PREFIX)) {
            let latest = serde_json::from_str(&content)
                .map_err(|error| StoreError::Damaged(format!("{who}: {error}")))?;
            stored.0.insert(who, latest);
        }
        *lock(&self.sign_outs) = stored;
        Ok(())
    }

    /// Signs a session out at once, and stores that in the background.
    pub fn sign_out(&self, who: String, session: [u8; 16]) {
        let mut sign_outs = lock(&self.sign_outs);
        let content = sign_outs.add(&who, session, self.now().wall);
        self.personnel().save_sign_in_record(who, content);
    }

    pub fn is_signed_out(&self, who: &str, session: [u8; 16], renewed: UnixMillis) -> bool {
        lock(&self.sign_outs).has(who, session, renewed, self.now().wall)
    }

    /// Adds a superseded primary's sign-outs. They cannot overwrite other kinds of sign-in record.
    pub(crate) fn merge_sign_outs(&self, theirs: SignOuts) {
        let mut own = lock(&self.sign_outs);
        for (who, mut added) in theirs.0.into_iter().filter(|(who, _)| who.starts_with(RECORD_PREFIX)) {
            let latest = own.0.entry(who.clone()).or_default();
            added.retain(|entry| !latest.contains(entry));
            latest.extend(added);
            latest.make_contiguous().sort_by_key(|(_, time)| *time);
            latest.drain(..latest.len().saturating_sub(MAX_SIGN_OUTS));
            self.personnel().save_sign_in_record(who, json!(latest).to_string());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_sign_outs_neither_revive_a_session_nor_affect_other_users() {
        let (mut sign_outs, [one, other]) = (SignOuts::default(), ["one", "other"]);
        let day = |n: u8| UnixMillis(u64::from(n) * 86_400_000);
        for n in 0..250 {
            sign_outs.add(one, [n; 16], day(n));
        }
        assert_eq!(sign_outs.0[one].len(), MAX_SIGN_OUTS);
        assert!((0..250).all(|n| sign_outs.has(one, [n; 16], day(n), day(250))));
        assert!(!sign_outs.has(one, [255; 16], day(249), day(250)));
        assert!(!sign_outs.has(other, [255; 16], day(0), day(250)));
        assert!(!sign_outs.has(one, [255; 16], day(1), day(1)), "a wrong clock must not prevent a sign-in");
    }
}
