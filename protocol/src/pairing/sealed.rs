//! What else is said under the key of a pairing: a provisioning's request, configuration and reports, sealed and in order.

use alloc::vec::Vec;

use crypto::{AeadKey, Prk, Secret, purpose};

use super::PairingKeys;
use crate::{error::Fault, frame, opcode::Opcode};

/// One end of it.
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

    /// Stands for this pairing and no other: what is signed with it cannot be used elsewhere.
    #[must_use]
    pub const fn transcript(&self) -> &[u8; 32] {
        &self.transcript
    }

    /// The next PROVISION frame.
    ///
    /// # Errors
    /// [`Fault::LocalSessionSpent`] after 255 of them.
    pub fn seal(&mut self, plaintext: &[u8]) -> Result<Vec<u8>, Fault> {
        let nonce = self.outgoing.next_nonce()?;
        let sealed = self.outgoing.key.seal(&nonce, &self.transcript, plaintext);
        Ok(frame::encode(Opcode::Provision, &sealed.map_err(|_| Fault::LocalSessionSpent)?))
    }

    /// Opens the body of the other end's next one.
    ///
    /// # Errors
    /// [`Fault::PeerRecord`] if it is altered, out of order, or from somebody who does not know the code.
    pub fn open(&mut self, body: &[u8]) -> Result<Vec<u8>, Fault> {
        let nonce = self.incoming.next_nonce()?;
        self.incoming
            .key
            .open(&nonce, &self.transcript, body)
            .map_err(|_| Fault::PeerRecord(Opcode::Provision))
    }
}
