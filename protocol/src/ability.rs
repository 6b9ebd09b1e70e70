//! Capability negotiation for message types added after the first release. Each peer announces those that it supports
//! and is sent no others, so old and new versions interoperate (backward compatibility).

use alloc::vec::Vec;

use crate::{credential::ClientKind, error::Fault, opcode::Opcode};

/// The maximum number of opcodes that a peer may announce.
pub const MAX_ABILITIES: usize = 64;

/// The opcodes that a peer supports beyond those of the first release. Unknown numbers are preserved, because a later
/// version may understand them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Abilities(Vec<u8>);

impl Abilities {
    /// The optional messages that this build's clients of `kind` can receive.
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

    /// The optional messages that this build's gateway can receive from clients of `kind`.
    pub(crate) fn of_gateway(kind: ClientKind) -> Self {
        let taken: &[Opcode] = match kind {
            ClientKind::Patient => {
                &[Opcode::NoReceipt, Opcode::Life, Opcode::Help, Opcode::Consult, Opcode::Audit, Opcode::Home]
            }
            ClientKind::Wearable => &[Opcode::LiveSample, Opcode::Life, Opcode::Delta],
        };
        taken.iter().copied().collect()
    }

    /// Adds `opcode` to the supported messages.
    #[must_use]
    pub fn and(mut self, opcode: Opcode) -> Self {
        self.0.push(opcode as u8);
        self
    }

    /// Decodes an announced or stored list of supported opcodes.
    ///
    /// # Errors
    /// [`Fault::PeerLimit`] if the list is too long.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, Fault> {
        if bytes.len() > MAX_ABILITIES {
            return Err(Fault::PeerLimit("more than 64 abilities announced"));
        }
        Ok(Self(bytes.to_vec()))
    }

    /// The encoded list, with one byte per opcode.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Whether the peer that announced these abilities supports `opcode`.
    #[must_use]
    #[expect(clippy::manual_contains, reason = "`contains` would add `memchr` to a board's image")]
    pub fn takes(&self, opcode: Opcode) -> bool {
        !opcode.is_announced() || self.0.iter().any(|known| *known == (opcode as u8))
    }
}

impl FromIterator<Opcode> for Abilities {
    fn from_iter<T: IntoIterator<Item = Opcode>>(opcodes: T) -> Self {
        Self(opcodes.into_iter().map(|opcode| opcode as u8).collect())
    }
}
