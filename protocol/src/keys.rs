//! Gateway key rotation. The gateway signs its newest keys with the client's pinned alert key and sends them in a
//! session authenticated by the pinned login key. An attacker who steals only one of the two cannot install new keys.

use alloc::{format, string::String, vec::Vec};

use crypto::identity::{Signature, VerifyingKey};

use crate::{
    credential::{GatewayIdentity, LoginVerifyingKey, PinnedGateway},
    error::Fault,
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::SERVER_NAME_SUFFIX as NAME_ENDS;

const PURPOSE: &str = "next keys";
/// The suffix of every TLS server name (SNI) with which a patient client selects a certificate.
pub const SERVER_NAME_SUFFIX: &str = ".vitalward.invalid";

/// Body of KEYS: the gateway's new keys, not yet verified by the client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NextKeys(pub(crate) Vec<u8>);

impl NextKeys {
    /// Signs the `next` keys for a client that has pinned the keys of `present`.
    #[must_use]
    pub fn sign(present: &GatewayIdentity, next: &PinnedGateway) -> Self {
        let keys = [&next.alerts.to_bytes()[..], &next.tls_spki, &next.login.to_bytes()].concat();
        let login = present.login_key(next.login.kind()).verifying_key().key_id();
        let signature = present.alerts.sign(PURPOSE, &[login.as_bytes(), &keys]).to_bytes();
        Self([&keys, &signature[..]].concat())
    }

    /// Verifies the new keys against the currently pinned `present`, and returns the keys to pin.
    ///
    /// # Errors
    /// [`Fault::DeniedProof`] if the message or its signature is invalid.
    pub fn verify(&self, present: &PinnedGateway) -> Result<PinnedGateway, Fault> {
        let next = || {
            let (keys, signature) = self.0.split_last_chunk::<64>()?;
            let signature = Signature::from_bytes(signature).ok()?;
            present.alerts.verify(PURPOSE, &[present.login.key_id().as_bytes(), keys], &signature).ok()?;
            let (alerts, keys) = keys.split_first_chunk::<32>()?;
            let (tls_spki, login) = keys.split_first_chunk()?;
            Some(PinnedGateway {
                gateway: present.gateway,
                doctor: present.doctor.clone(),
                login: LoginVerifyingKey::from_bytes(present.login.kind(), login).ok()?,
                alerts: VerifyingKey::from_bytes(alerts).ok()?,
                tls_spki: *tls_spki,
            })
        };
        next().ok_or(Fault::DeniedProof("signature of KEYS"))
    }
}

/// The TLS server name (SNI) that selects the certificate with the pinned hash `tls_spki`, or the newest certificate
/// for `None`.
#[must_use]
pub fn server_name(tls_spki: Option<&[u8; 32]>) -> String {
    match tls_spki.and_then(|hash| hash.first_chunk()) {
        Some(start) => format!("{:016x}{SERVER_NAME_SUFFIX}", u64::from_be_bytes(*start)),
        None => format!("newest{SERVER_NAME_SUFFIX}"),
    }
}

#[cfg(test)]
mod tests {
    use rand_chacha::{ChaCha20Rng, rand_core::SeedableRng};

    use super::*;
    use crate::credential::ClientKind;

    fn identity(seed: u8) -> GatewayIdentity {
        GatewayIdentity::generate(
            "D001".parse().unwrap(),
            [seed; 32],
            &mut ChaCha20Rng::seed_from_u64(seed.into()),
        )
    }

    #[test]
    fn key_rotation_requires_pinned_alert_and_login_keys() {
        for kind in
            [ClientKind::Patient, ClientKind::Wearable].into_iter().filter(|kind| !kind.suites().is_empty())
        {
            let (old, pinned) = (identity(1), identity(1).pinned(kind));
            let next = PinnedGateway { gateway: old.gateway, ..identity(2).pinned(kind) };
            let handed = NextKeys::sign(&old, &next);
            assert_eq!(handed.verify(&pinned).as_ref(), Ok(&next));
            let thief_of_the_login = GatewayIdentity { alerts: identity(3).alerts, ..identity(1) };
            assert!(NextKeys::sign(&thief_of_the_login, &next).verify(&pinned).is_err());
            let moved_on = PinnedGateway { login: identity(4).pinned(kind).login, ..pinned.clone() };
            assert!(handed.verify(&moved_on).is_err(), "a replay must not roll back the keys");
            for at in 0..handed.0.len() {
                let mut edited = handed.clone();
                edited.0[at] ^= 1;
                assert!(edited.verify(&pinned).is_err(), "byte {at}");
                assert!(NextKeys(handed.0[..at].to_vec()).verify(&pinned).is_err());
            }
        }
    }
}
