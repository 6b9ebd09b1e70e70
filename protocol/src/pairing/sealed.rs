//! An encrypted, ordered channel derived from a pairing's key. It carries provisioning requests, configuration and
//! reports.

use alloc::vec::Vec;

use crypto::{AeadKey, Prk, Secret, purpose};

use super::PairingKeys;
use crate::{error::Fault, frame, opcode::Opcode};

/// One end of the encrypted provisioning channel.
#[derive(Debug)]
pub struct SealedChannel {
    transcript: [u8; 32],
    outgoing: Direction,
    incoming: Direction,
}

#[derive(Debug)]
struct Direction {
    key: AeadKey,
    count: u8,
}

impl Direction {
    fn next_nonce(&mut self) -> Result<[u8; 12], Fault> {
        let count = self.count;
        self.count = count.checked_add(1).ok_or(Fault::LocalSessionSpent)?;
        Ok([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, count])
    }
}

impl SealedChannel {
    pub(super) fn new(keys: &PairingKeys, outgoing: &str, incoming: &str) -> Self {
        let prk = Prk::extract(&keys.transcript, &[keys.confirm.expose()]);
        let direction = |label| {
            let key: Secret<purpose::TrafficKey> = prk.expand(label, &[&keys.transcript]);
            Direction { key: AeadKey::new(&key), count: 0 }
        };
        Self { transcript: keys.transcript, outgoing: direction(outgoing), incoming: direction(incoming) }
    }

    /// The transcript hash, which is unique to this pairing. A signature that covers it cannot be reused elsewhere.
    #[must_use]
    pub const fn transcript(&self) -> &[u8; 32] {
        &self.transcript
    }

    /// Encrypts `plaintext` as the next PROVISION frame.
    ///
    /// # Errors
    /// [`Fault::LocalSessionSpent`] after 255 frames.
    pub fn seal(&mut self, plaintext: &[u8]) -> Result<Vec<u8>, Fault> {
        let nonce = self.outgoing.next_nonce()?;
        let sealed = self.outgoing.key.seal(&nonce, &self.transcript, plaintext);
        Ok(frame::encode(Opcode::Provision, &sealed.map_err(|_| Fault::LocalSessionSpent)?))
    }

    /// Decrypts the body of the peer's next PROVISION frame.
    ///
    /// # Errors
    /// [`Fault::PeerRecord`] if the frame is altered, out of order, or from a sender without the pairing code.
    pub fn open(&mut self, body: &[u8]) -> Result<Vec<u8>, Fault> {
        let nonce = self.incoming.next_nonce()?;
        self.incoming
            .key
            .open(&nonce, &self.transcript, body)
            .map_err(|_| Fault::PeerRecord(Opcode::Provision))
    }
}
