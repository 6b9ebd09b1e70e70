//! JSON Web Tokens for the score: this gateway's own (EdDSA), and those that an old peer makes itself (HS256).

use std::fmt;

use crypto::{Secret, identity::SigningKey, sha256};
use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey, Header, Validation, errors::ErrorKind};
use serde::Deserialize;
use serde_json::json;
use thiserror::Error;
use zeroize::Zeroizing;

const AUDIENCE: &str = "vitalward/predict";
/// What stands before the seed in an Ed25519 key's PKCS #8 (RFC 8410, section 10.3).
const PKCS8: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
/// Seconds that an old peer's clock may be ahead.
const AHEAD: u64 = 60;
/// Seconds that its tokens may live: as long as any other.
const LONGEST: u64 = 366 * 86_400;

/// Why a token is not taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum Refused {
    #[error("there is no Authorization: Bearer TOKEN")]
    Missing,
    #[error("this is no JWT that this gateway has signed")]
    Foreign,
    #[error("HS256 is taken only with [score] hs256_secret_file in the settings")]
    NoOldPeer,
    #[error("this token is for another audience")]
    Audience,
    #[error("this token has expired")]
    Expired,
    #[error(
        "an HS256 token names its service, has begun by this gateway's clock, and lives for at most 366 days"
    )]
    Claims,
    #[error("this token was taken back")]
    Revoked,
}

/// Who signed a token that is good.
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

/// Each serves one algorithm, so that no header can make a secret of the public key.
pub(crate) struct Keys<'a> {
    own: SigningKey,
    old_peer: Option<&'a OldPeer>,
}

/// The secret of an old peer.
pub(crate) struct OldPeer(pub(crate) DecodingKey);

impl fmt::Debug for OldPeer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OldPeer(..)")
    }
}

impl<'a> Keys<'a> {
    /// The key follows from an alert key, and so is in every backup.
    pub(crate) fn new(identity: &SigningKey, old_peer: Option<&'a OldPeer>) -> Self {
        let seed = Secret::new(sha256("tokens for the score", &[identity.to_secret().expose()]));
        Self { own: SigningKey::from_secret(&seed), old_peer }
    }

    /// Times are seconds since 1970.
    pub(crate) fn issue(&self, id: &str, now: u64, expires: u64) -> Option<String> {
        self.sign(&json!({ "aud": AUDIENCE, "jti": id, "iat": now, "exp": expires }))
    }

    fn sign(&self, claims: &serde_json::Value) -> Option<String> {
        let der = Zeroizing::new([PKCS8, self.own.to_secret().expose()].concat());
        jsonwebtoken::encode(&Header::new(Algorithm::EdDSA), claims, &EncodingKey::from_ed_der(&der)).ok()
    }

    pub(crate) fn verify(&self, token: &str, now: u64) -> Result<Signer, Refused> {
        let algorithm = jsonwebtoken::decode_header(token).map_err(|_| Refused::Foreign)?.alg;
        let own = DecodingKey::from_ed_der(&self.own.verifying_key().to_bytes());
        let (signer, key, required) = match algorithm {
            Algorithm::EdDSA => (Signer::Gateway, &own, &["aud"][..]),
            Algorithm::HS256 => (Signer::OldPeer, &self.old_peer.ok_or(Refused::NoOldPeer)?.0, &[][..]),
            _ => return Err(Refused::Foreign),
        };
        // The library would read a clock of its own.
        let mut rules = Validation { validate_exp: false, ..Validation::new(algorithm) };
        rules.set_audience(&[AUDIENCE]);
        rules.set_required_spec_claims(required);
        let read = jsonwebtoken::decode(token, key, &rules).map_err(|error| match error.kind() {
            ErrorKind::InvalidAudience | ErrorKind::MissingRequiredClaim(_) => Refused::Audience,
            ErrorKind::Json(_) if signer == Signer::OldPeer => Refused::Claims,
            _ => Refused::Foreign,
        });
        let Claims { service, iat, nbf, exp } = read?.claims;
        if exp <= now {
            return Err(Refused::Expired);
        }
        let is_early = iat.max(nbf.unwrap_or_default()) > now + AHEAD;
        if signer == Signer::OldPeer && (service.is_none() || is_early || exp.saturating_sub(iat) > LONGEST) {
            return Err(Refused::Claims);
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
    fn a_token_is_good_at_one_gateway_for_one_audience_until_it_expires() {
        let token = keys(1).issue("a", 100, 200).unwrap();
        assert_eq!(keys(1).verify(&token, 199), Ok(Signer::Gateway));
        assert_eq!(keys(1).verify(&token, 200), Err(Refused::Expired));
        assert_eq!(keys(2).verify(&token, 199), Err(Refused::Foreign));
        for claims in [json!({ "aud": "other", "iat": 100, "exp": 200 }), json!({ "iat": 100, "exp": 200 })] {
            assert_eq!(keys(1).verify(&keys(1).sign(&claims).unwrap(), 199), Err(Refused::Audience));
        }
    }

    #[test]
    fn the_public_key_is_no_secret_for_hs256() {
        let peer = OldPeer(DecodingKey::from_secret(&[7; 32]).unwrap());
        let mut keys = keys(1);
        let public = EncodingKey::from_secret(&keys.own.verifying_key().to_bytes()).unwrap();
        let claims = json!({ "aud": AUDIENCE, "service": "a", "iat": 100, "exp": 200 });
        let token = jsonwebtoken::encode(&Header::new(Algorithm::HS256), &claims, &public).unwrap();
        assert_eq!(keys.verify(&token, 150), Err(Refused::NoOldPeer));
        keys.old_peer = Some(&peer);
        assert_eq!(keys.verify(&token, 150), Err(Refused::Foreign));
    }
}
