//! The state of an open pairing window: a fixed code and key, a QR code that rotates every 30 seconds, and three
//! attempts. Does no I/O.

use std::{net::SocketAddr, time::Duration};

use crypto::{Prk, Secret, identity::SigningKey, purpose};
use protocol::{
    VERSION,
    pairing::code::PairingCode,
    time::{Monotonic, Now, UnixMillis},
};
use rand_core::CryptoRng;

use crate::{
    ATTEMPTS,
    failure::Failure,
    message::{Call, Identity},
    token::Claims,
};

/// How often the QR code rotates.
pub const QR_INTERVAL: Duration = Duration::from_secs(30);
/// How long a QR code is still accepted after it has been replaced.
pub const QR_GRACE: Duration = Duration::from_secs(15);

#[derive(Debug)]
pub(super) struct Window {
    pub(super) code: PairingCode,
    pub(super) key: SigningKey,
    pub(super) opened: Now,
    pub(super) attempts_left: u8,
    lifetime: Duration,
    address: SocketAddr,
    /// Seed from which each QR code's nonce is derived.
    seed: Prk,
}

impl Window {
    pub(super) fn open(address: SocketAddr, lifetime: Duration, now: Now, rng: &mut impl CryptoRng) -> Self {
        Self {
            code: PairingCode::generate(rng),
            key: SigningKey::generate(rng),
            opened: now,
            attempts_left: ATTEMPTS,
            lifetime,
            address,
            seed: Prk::from_secret(&Secret::<purpose::MacKey>::generate(rng)),
        }
    }

    pub(super) const fn remaining(&self, now: Monotonic) -> Duration {
        self.lifetime.saturating_sub(now.since(self.opened.mono))
    }

    /// Returns the text of the current QR code.
    pub(super) fn qr(&self, identity: &Identity, now: Monotonic) -> String {
        let claims = Claims {
            key: self.key.verifying_key().to_bytes(),
            identity: identity.clone(),
            address: self.address,
            expires: UnixMillis((self.opened.wall + self.lifetime).0 / 1_000 * 1_000),
            random: self.random(now.since(self.opened.mono)),
        };
        claims.sign(self.code, &self.key)
    }

    /// Checks that a gateway's request matches this pairing window, and consumes one attempt if it does.
    pub(super) fn consume_attempt(&mut self, call: &Call, now: Monotonic) -> Result<(), Failure> {
        if call.version != VERSION || call.selector != *self.code.selector.as_bytes() {
            return Err(Failure::CodeInvalid);
        }
        let age = now.since(self.opened.mono);
        let shown = [self.random(age), self.random(age.saturating_sub(QR_GRACE))];
        if age >= self.lifetime || call.scanned.is_some_and(|scanned| !shown.contains(&scanned)) {
            return Err(Failure::CodeExpired);
        }
        self.attempts_left = self.attempts_left.checked_sub(1).ok_or(Failure::CodeInvalid)?;
        Ok(())
    }

    fn random(&self, age: Duration) -> [u8; 16] {
        let turn = age.as_secs() / QR_INTERVAL.as_secs();
        *self.seed.expand::<purpose::MacKey, 16>("provision random", &[&turn.to_be_bytes()]).expose()
    }
}
