//! Enforces the end of access: across restarts, by storing sign-outs and lockouts, and on open streams, by checking
//! their credentials again.

use std::time::Duration;

use crypto::sha256;
use gateway_model::control::Login;
use gateway_store::{
    StoreError,
    staff::{Member, key},
};
use serde::{Deserialize, Serialize};

use crate::{
    Api,
    login::{Attempts, FAILED_PINS},
};

/// How often an open stream checks its credentials. Polling also detects expiry, which has no event.
pub(crate) const RECHECK_INTERVAL: Duration = Duration::from_millis(500);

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
    pub(crate) fn record_name(&self) -> String {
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

impl Api {
    /// Loads the stored lockouts. Call this before serving requests.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn load_sign_in_records(&self) -> Result<(), StoreError> {
        for (name, content) in self.ward.store().read(|view| view.sign_in_records()).await? {
            let damaged = |error: serde_json::Error| StoreError::Damaged(format!("{name}: {error}"));
            if name == FAILED_PINS {
                let attempts = Attempts::load(&content, self.ward.now()).map_err(damaged)?;
                *self.tries.lock().await = attempts;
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
