//! Enforces the end of access: across restarts, by storing sign-outs and lockouts, and on open streams, by checking
//! their credentials again.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use crypto::sha256;
use gateway_model::control::Login;
use gateway_store::{
    StoreError,
    staff::{Member, key},
};
use host::lock;
use protocol::time::UnixMillis;
use serde::{Deserialize, Serialize};

use crate::{
    Api,
    login::{Attempts, FAILED_PINS},
};

/// How often an open stream checks its credentials. Polling also detects expiry, which has no event.
pub(crate) const RECHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Number of sign-outs that are stored per user.
const MAX_SIGN_OUTS: usize = 100;

/// A user, and the credential with which they signed in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Principal {
    /// The owner of the data directory, by user name.
    Owner(String),
    /// A staff member's name, and the hash of their PIN at sign-in.
    Member(String, [u8; 32]),
    /// The hash of an access token.
    Token([u8; 32]),
}

impl Principal {
    fn record_name(&self) -> String {
        match self {
            Self::Owner(_) => "sign-outs of the owner".into(),
            Self::Member(name, _) => format!("sign-outs of member {}", key(name)),
            Self::Token(hash) => format!("sign-outs of token {}", hex::encode(hash)),
        }
    }
}

/// A hash of the member's stored PIN hash, which ties a session to their current PIN.
pub(crate) fn pin_hash(member: &Member) -> [u8; 32] {
    sha256("pin of a session", &[member.pin.as_ref().map_or(&[][..], |pin| pin.0.as_bytes())])
}

/// Each user's latest sign-outs, oldest first, as session id and time.
#[derive(Debug, Default)]
pub(crate) struct SignOuts(BTreeMap<String, VecDeque<([u8; 16], UnixMillis)>>);

impl SignOuts {
    /// Adds a sign-out, and returns the name and content of the record to store.
    pub(crate) fn add(&mut self, who: &Principal, session: [u8; 16], now: UnixMillis) -> (String, String) {
        let latest = self.0.entry(who.record_name()).or_default();
        if latest.len() >= MAX_SIGN_OUTS {
            latest.pop_front();
        }
        latest.push_back((session, now));
        (who.record_name(), serde_json::json!(latest).to_string())
    }

    /// Whether a session is signed out. A session last renewed before all entries of a full list may have been dropped
    /// from it, so it counts too. That rule is suspended while the clock is behind, when it would reject new sessions.
    pub(crate) fn has(
        &self,
        who: &Principal,
        session: [u8; 16],
        renewed: UnixMillis,
        now: UnixMillis,
    ) -> bool {
        self.0.get(&who.record_name()).is_some_and(|latest| {
            let oldest = latest.front().filter(|_| latest.len() >= MAX_SIGN_OUTS);
            latest.iter().any(|(ended, _)| *ended == session)
                || oldest.is_some_and(|(_, time)| (renewed..now).contains(time))
        })
    }
}

impl Api {
    /// Loads the stored sign-outs and lockouts. Call this before serving requests.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn load_sign_in_records(&self) -> Result<(), StoreError> {
        for (name, content) in self.ward.store().read(|view| view.sign_in_records()).await? {
            let damaged = |error: serde_json::Error| StoreError::Damaged(format!("{name}: {error}"));
            if name == FAILED_PINS {
                let attempts = Attempts::load(&content, self.ward.now()).map_err(damaged)?;
                *self.tries.lock().await = attempts;
            } else {
                let latest = serde_json::from_str(&content).map_err(damaged)?;
                lock(&self.browsers.sign_outs).0.insert(name, latest);
            }
        }
        Ok(())
    }

    /// Returns a future that completes when a control socket login is no longer valid. Call it before verifying the
    /// login, so that a PIN change during the verification is noticed. The owner's access never ends.
    pub(crate) fn login_revoked(&self, login: Option<Login>) -> impl Future<Output = ()> + Send {
        let is_owner = login.is_none();
        let credential = move || match login.as_ref()? {
            Login::Pin { name, .. } => self.ward.personnel().member(name).as_ref().map(pin_hash),
            Login::Token { token } => self.access(token).ok().map(|(_, hash)| hash),
        };
        let verified = credential();
        async move {
            if is_owner {
                return std::future::pending().await;
            }
            while verified.is_some() && credential() == verified {
                tokio::time::sleep(RECHECK_INTERVAL).await;
            }
        }
    }
}

#[cfg(test)]
mod tests;
