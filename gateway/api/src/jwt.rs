//! JSON Web Tokens for the anomaly score API: issued by this gateway (EdDSA), or self-issued by a legacy service
//! (HS256).

use std::fmt;

use crypto::{Secret, identity::SigningKey, sha256};
use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey, Header, Validation, errors::ErrorKind};
use serde::Deserialize;
use serde_json::json;
use thiserror::Error;
use zeroize::Zeroizing;

const AUDIENCE: &str = "vitalward/predict";
/// The bytes that precede the seed in an Ed25519 key's PKCS #8 encoding (RFC 8410, section 10.3).
const PKCS8: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
/// How far a legacy service's clock may be ahead, in seconds.
const MAX_CLOCK_SKEW_S: u64 = 60;
/// Maximum lifetime of an HS256 token in seconds, the same as for other tokens.
const MAX_LIFETIME_S: u64 = 366 * 86_400;

/// Why a token was rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum TokenError {
    #[error("the header Authorization: Bearer TOKEN is missing")]
    Missing,
    #[error("the token is not a JWT signed by this gateway")]
    Foreign,
    #[error("HS256 tokens require [score] hs256_secret_file in the configuration file")]
    NoOldPeer,
    #[error("this token was issued for another audience: its aud claim does not match this service")]
    Audience,
    #[error("this token has expired")]
    Expired,
    #[error(
        "an HS256 token must name its service, already be valid by this gateway's clock, and last at most 366 days"
    )]
    Claims,
    #[error("this token was revoked")]
    Revoked,
}

/// The issuer of a valid token.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Signer {
    Gateway,
    OldPeer,
}

#[derive(Deserialize)]
struct Claims {
    service: Option<String>,
    iat: u64,
    nbf: Option<u64>,
    exp: u64,
}

/// JWT keys. Each is used with one algorithm only, so a forged header cannot turn the public key into an HMAC secret.
pub(crate) struct Keys<'a> {
    own: SigningKey,
    old_peer: Option<&'a Hs256Secret>,
}

/// The HS256 secret shared with a legacy service.
pub(crate) struct Hs256Secret(pub(crate) DecodingKey);

impl fmt::Debug for Hs256Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OldPeer(..)")
    }
}

impl<'a> Keys<'a> {
    /// Derives the JWT signing key from an alert key, so every backup can reproduce it.
    pub(crate) fn new(identity: &SigningKey, old_peer: Option<&'a Hs256Secret>) -> Self {
        let seed = Secret::new(sha256("tokens for the score", &[identity.to_secret().expose()]));
        Self { own: SigningKey::from_secret(&seed), old_peer }
    }

    /// Issues a token. Times are Unix seconds.
    pub(crate) fn issue(&self, id: &str, now: u64, expires: u64) -> Option<String> {
        self.sign(&json!({ "aud": AUDIENCE, "jti": id, "iat": now, "exp": expires }))
    }

    fn sign(&self, claims: &serde_json::Value) -> Option<String> {
        let der = Zeroizing::new([PKCS8, self.own.to_secret().expose()].concat());
        jsonwebtoken::encode(&Header::new(Algorithm::EdDSA), claims, &EncodingKey::from_ed_der(&der)).ok()
    }

    pub(crate) fn verify(&self, token: &str, now: u64) -> Result<Signer, TokenError> {
        let algorithm = jsonwebtoken::decode_header(token).map_err(|_| TokenError::Foreign)?.alg;
        let own = DecodingKey::from_ed_der(&self.own.verifying_key().to_bytes());
        let (signer, key, required) = match algorithm {
            Algorithm::EdDSA => (Signer::Gateway, &own, &["aud"][..]),
            Algorithm::HS256 => (Signer::OldPeer, &self.old_peer.ok_or(TokenError::NoOldPeer)?.0, &[][..]),
            _ => return Err(TokenError::Foreign),
        };
        // Expiry is checked below against `now`, because the library would read the system clock.
        let mut rules = Validation { validate_exp: false, ..Validation::new(algorithm) };
        rules.set_audience(&[AUDIENCE]);
        rules.set_required_spec_claims(required);
        let read = jsonwebtoken::decode(token, key, &rules).map_err(|error| match error.kind() {
            ErrorKind::InvalidAudience | ErrorKind::MissingRequiredClaim(_) => TokenError::Audience,
            ErrorKind::Json(_) if signer == Signer::OldPeer => TokenError::Claims,
            _ => TokenError::Foreign,
        });
        let Claims { service, iat, nbf, exp } = read?.claims;
        if exp <= now {
            return Err(TokenError::Expired);
        }
        let is_early = iat.max(nbf.unwrap_or_default()) > now + MAX_CLOCK_SKEW_S;
        if signer == Signer::OldPeer
            && (service.is_none() || is_early || exp.saturating_sub(iat) > MAX_LIFETIME_S)
        {
            return Err(TokenError::Claims);
        }
        Ok(signer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(seed: u8) -> Keys<'static> {
        Keys::new(&SigningKey::from_secret(&Secret::new([seed; 32])), None)
    }

    #[test]
    fn token_is_bound_to_gateway_audience_and_expiry() {
        let token = keys(1).issue("a", 100, 200).unwrap();
        assert_eq!(keys(1).verify(&token, 199), Ok(Signer::Gateway));
        assert_eq!(keys(1).verify(&token, 200), Err(TokenError::Expired));
        assert_eq!(keys(2).verify(&token, 199), Err(TokenError::Foreign));
        for claims in [json!({ "aud": "other", "iat": 100, "exp": 200 }), json!({ "iat": 100, "exp": 200 })] {
            assert_eq!(keys(1).verify(&keys(1).sign(&claims).unwrap(), 199), Err(TokenError::Audience));
        }
    }

    #[test]
    fn public_key_is_rejected_as_hs256_secret() {
        let peer = Hs256Secret(DecodingKey::from_secret(&[7; 32]).unwrap());
        let mut keys = keys(1);
        let public = EncodingKey::from_secret(&keys.own.verifying_key().to_bytes()).unwrap();
        let claims = json!({ "aud": AUDIENCE, "service": "a", "iat": 100, "exp": 200 });
        let token = jsonwebtoken::encode(&Header::new(Algorithm::HS256), &claims, &public).unwrap();
        assert_eq!(keys.verify(&token, 150), Err(TokenError::NoOldPeer));
        keys.old_peer = Some(&peer);
        assert_eq!(keys.verify(&token, 150), Err(TokenError::Foreign));
    }
}
