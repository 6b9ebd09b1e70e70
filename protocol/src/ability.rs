//! What an end of a conversation can take beyond the first release. Each side announces it, and is sent nothing else: a program
//! of any age understands all that it hears.

use alloc::vec::Vec;

use crate::{credential::ClientKind, error::Fault, opcode::Opcode};

/// Most messages that can be announced.
pub const MAX_ABILITIES: usize = 64;

/// Messages that are taken although the first release does not know them, each by the number of its opcode. Unknown numbers are
/// kept: a later version of this program may know them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Abilities(Vec<u8>);

impl Abilities {
    /// What this build's clients take.
    #[must_use]
    pub fn of(kind: ClientKind) -> Self {
        let taken: &[Opcode] = match kind {
            ClientKind::Patient => &[
                Opcode::Abilities,
                Opcode::Notice,
                Opcode::Life,
                Opcode::Names,
                Opcode::OwnVitals,
                Opcode::Keys,
                Opcode::Probe,
                Opcode::HelpState,
                Opcode::Consult,
                Opcode::Audit,
            ],
            ClientKind::Wearable => &[Opcode::Abilities, Opcode::Clock, Opcode::Life, Opcode::Keys],
        };
        taken.iter().copied().collect()
    }

    /// What this build's gateway takes.
    pub(crate) fn of_gateway(kind: ClientKind) -> Self {
        let taken: &[Opcode] = match kind {
            ClientKind::Patient => {
                &[Opcode::NoReceipt, Opcode::Life, Opcode::Help, Opcode::Consult, Opcode::Audit]
            }
            ClientKind::Wearable => &[Opcode::LiveSample, Opcode::Life],
        };
        taken.iter().copied().collect()
    }

    /// These, and one more message.
    #[must_use]
    pub fn and(mut self, opcode: Opcode) -> Self {
        self.0.push(opcode as u8);
        self
    }

    /// Reads what a peer announces, or what was kept of it.
    ///
    /// # Errors
    /// [`Fault::PeerLimit`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, Fault> {
        if bytes.len() > MAX_ABILITIES {
            return Err(Fault::PeerLimit("at most 64 messages are announced"));
        }
        Ok(Self(bytes.to_vec()))
    }

    /// One byte for each message.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Whether a message may be sent to whoever announced this.
    #[must_use]
    pub fn takes(&self, opcode: Opcode) -> bool {
        !opcode.is_announced() || self.0.contains(&(opcode as u8))
    }
}

impl FromIterator<Opcode> for Abilities {
    fn from_iter<T: IntoIterator<Item = Opcode>>(opcodes: T) -> Self {
        Self(opcodes.into_iter().map(|opcode| opcode as u8).collect())
    }
}
