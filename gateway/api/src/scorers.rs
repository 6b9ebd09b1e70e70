//! Authenticates callers of the anomaly score API: programs with a scorer token, and a legacy service with the
//! configured HS256 secret.

use std::{path::PathBuf, time::Duration};

use crypto::sha256;
use gateway_model::{
    exit,
    settings::{UnsafeSetting, is_default_secret},
};
use host::{entropy::random_bytes, exit::ExitError, file};
use jsonwebtoken::DecodingKey;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::{
    Api,
    jwt::{Hs256Secret, Keys, Signer, TokenError},
};

/// Minimum length of an HS256 secret in bytes: the size of the hash (RFC 7518, section 3.2).
const MIN_SECRET_BYTES: usize = 32;
const MAX_SECRET_BYTES: usize = 4_096;

/// The `[score]` section: lets a legacy service call the anomaly score API with its own HS256 tokens.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScoreSettings {
    /// Path of the file with the secret that the legacy service uses to sign its HS256 tokens.
    pub hs256_secret_file: PathBuf,
}

impl ScoreSettings {
    fn secret(&self) -> Result<Zeroizing<String>, ExitError> {
        let text = file::read_text(&self.hs256_secret_file, MAX_SECRET_BYTES).map(Zeroizing::new);
        let text = text.map_err(|error| self.secret_error(&error.to_string()))?;
        Ok(Zeroizing::new(text.trim_end_matches('\n').to_owned()))
    }

    fn secret_error(&self, why: &str) -> ExitError {
        let path = self.hs256_secret_file.display();
        let message = format!(
            "hs256_secret_file {path}: {why}; put the legacy service's secret in this file, or remove [score]"
        );
        exit::configuration(message)
    }

    /// Why the `production` profile rejects this section, if it does.
    pub fn production_violation(&self) -> Option<UnsafeSetting> {
        let secret = self.secret().ok()?;
        (secret.len() < MIN_SECRET_BYTES || is_default_secret(&secret)).then_some((
            "hs256_secret_file",
            "the secret is too short, or copied from an example; use at least 32 random characters in this file and in the calling service",
        ))
    }
}

/// Hashes a scorer token under its own label, so that it cannot be used to sign in as staff.
fn hash(token: &str) -> [u8; 32] {
    sha256("token of a scorer", &[token.as_bytes()])
}

impl Api {
    /// Also accepts HS256 tokens, if `[score]` is configured.
    ///
    /// # Errors
    /// If the configured secret is unusable.
    pub fn with_hs256_secret(mut self, settings: Option<&ScoreSettings>) -> Result<Self, ExitError> {
        if let Some(settings) = settings {
            let key = DecodingKey::from_secret(settings.secret()?.as_bytes());
            self.old_peer = Some(Hs256Secret(key.map_err(|_| settings.secret_error("it is empty"))?));
        }
        Ok(self)
    }

    /// Generates a scorer token and the hash to store for it.
    pub(crate) fn new_scorer_token(&self, valid: Duration) -> Result<(String, [u8; 32]), ExitError> {
        let (id, now) = (hex::encode(random_bytes::<16>()), self.now().wall.0 / 1_000);
        let expires = now.saturating_add(valid.as_secs());
        let token = Keys::new(self.ward.keyring().alert_key(), None).issue(&id, now, expires);
        let token = token.ok_or_else(|| exit::failed("cannot sign the token; try again"))?;
        let hash = hash(&token);
        Ok((token, hash))
    }

    /// Checks that a bearer token may call the anomaly score API.
    ///
    /// # Errors
    /// If the token is invalid or may not score.
    pub fn authenticate_scorer(&self, token: Option<&str>) -> Result<(), TokenError> {
        let token = token.ok_or(TokenError::Missing)?;
        let (keyring, now) = (self.ward.keyring(), self.now().wall.0 / 1_000);
        // Rotated keys are still accepted: a token forged with a stolen key fails the lookup of issued tokens below.
        let mut verdicts =
            keyring.alert_keys().map(|key| Keys::new(key, self.old_peer.as_ref()).verify(token, now));
        match verdicts.find(|verdict| *verdict != Err(TokenError::Foreign)).ok_or(TokenError::Foreign)?? {
            Signer::Gateway => {
                self.ward.personnel().access(&hash(token)).map(drop).ok_or(TokenError::Revoked)
            }
            Signer::OldPeer => Ok(()),
        }
    }
}
