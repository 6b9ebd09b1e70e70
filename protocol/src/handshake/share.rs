//! The key exchange of each suite. Key shares are unauthenticated; the proofs that follow them authenticate the peers.
//!
//! A wearable's share is an X25519 key (32 bytes), followed by an ML-KEM-768 encapsulation key (1184 bytes) exactly
//! when suite 4 is offered. One HELLO therefore works for every suite that it offers.

use alloc::vec::Vec;

use crypto::{InvalidShare, Prk, Secret, exchange, purpose::SharedSecret};
use rand_core::CryptoRng;

use crate::{
    client_error::ClientProtocolError,
    credential::{ClientKind, Suite},
    error::Fault,
};

/// The length of an ffdhe3072 key share, in bytes.
const ELGAMAL_LEN: usize = 384;
/// The length of an X25519 key share, in bytes.
const X25519_LEN: usize = 32;
/// The length of an ML-KEM-768 encapsulation key in bytes (FIPS 203, table 3). Builds without suite 4 also need it to
/// check offers.
const ML_KEM_LEN: usize = 1184;

/// A client's ephemeral secrets between HELLO and its answer.
pub(crate) enum Offer {
    #[cfg(feature = "elgamal")]
    ElGamal(crypto::elgamal::kem::Ephemeral),
    Wearable {
        x25519: exchange::Ephemeral,
        #[cfg(feature = "ml-kem")]
        ml_kem: Option<crypto::ml_kem::Ephemeral>,
    },
}

/// The shared secrets produced by the key exchange.
pub(crate) enum Shared {
    #[cfg(feature = "elgamal")]
    ElGamal(Secret<SharedSecret, 384>),
    X25519(Secret<SharedSecret>),
    /// The X25519 secret, followed by the ML-KEM secret.
    #[cfg(feature = "ml-kem")]
    Hybrid(Secret<SharedSecret>, Secret<SharedSecret>),
}

impl core::fmt::Debug for Offer {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Offer(..)")
    }
}

impl Offer {
    /// Generates ephemeral keys for all of `suites`, which must be for the same kind of client.
    pub(crate) fn generate(suites: &[Suite], rng: &mut (impl CryptoRng + ?Sized)) -> Result<Self, Fault> {
        match suites.first().map(|suite| suite.kind()) {
            #[cfg(feature = "elgamal")]
            Some(ClientKind::Patient) => Ok(Self::ElGamal(crypto::elgamal::kem::Ephemeral::generate(rng))),
            Some(ClientKind::Wearable) => Ok(Self::Wearable {
                x25519: exchange::Ephemeral::generate(rng),
                #[cfg(feature = "ml-kem")]
                ml_kem: suites.contains(&Suite::Hybrid).then(|| crypto::ml_kem::Ephemeral::generate(rng)),
            }),
            _ => Err(Fault::PeerSuite),
        }
    }

    /// The public key share to send in HELLO.
    pub(crate) fn public(&self) -> Vec<u8> {
        match self {
            #[cfg(feature = "elgamal")]
            Self::ElGamal(own) => own.public().to_vec(),
            #[cfg(feature = "ml-kem")]
            Self::Wearable { x25519, ml_kem: Some(ml_kem) } => {
                [&x25519.public()[..], &ml_kem.public()].concat()
            }
            Self::Wearable { x25519, .. } => x25519.public().to_vec(),
        }
    }

    /// Derives the shared secrets from the gateway's key share. `suite` must be one of the offered suites.
    pub(crate) fn agree(self, suite: Suite, peer: &[u8]) -> Result<Shared, Fault> {
        let shared = match (self, suite) {
            #[cfg(feature = "elgamal")]
            (Self::ElGamal(own), Suite::Patient) => own.agree(peer).map(Shared::ElGamal),
            (Self::Wearable { x25519, .. }, Suite::Wearable | Suite::Ascon) => {
                x25519.agree(peer).map(Shared::X25519)
            }
            #[cfg(feature = "ml-kem")]
            (Self::Wearable { x25519, ml_kem: Some(ml_kem) }, Suite::Hybrid) => {
                peer.split_at_checked(X25519_LEN).ok_or(InvalidShare).and_then(|(point, ciphertext)| {
                    Ok(Shared::Hybrid(x25519.agree(point)?, ml_kem.decapsulate(ciphertext)?))
                })
            }
            _ => return Err(Fault::PeerSuite),
        };
        shared.map_err(refused)
    }
}

/// Answers the client's key `share` for `suite`, returning the gateway's share and the shared secrets. `offered` is the
/// HELLO's suite list.
pub(crate) fn answer(
    suite: Suite,
    offered: &[u8],
    share: &[u8],
    rng: &mut (impl CryptoRng + ?Sized),
) -> Result<(Vec<u8>, Shared), Fault> {
    let wanted = match suite {
        Suite::Patient => ELGAMAL_LEN,
        _ if offered.contains(&Suite::Hybrid.number()) => X25519_LEN + ML_KEM_LEN,
        _ => X25519_LEN,
    };
    if share.len() != wanted {
        return Err(Fault::Mistake(ClientProtocolError::Share { wanted, came: share.len() }));
    }
    #[cfg(feature = "elgamal")]
    if suite == Suite::Patient {
        let own = crypto::elgamal::kem::Ephemeral::generate(rng);
        let public = own.public().to_vec();
        return Ok((public, Shared::ElGamal(own.agree(share).map_err(refused)?)));
    }
    let own = exchange::Ephemeral::generate(rng);
    let public = own.public().to_vec();
    let shared = own.agree(share.get(..X25519_LEN).unwrap_or_default()).map_err(refused)?;
    match suite {
        Suite::Wearable | Suite::Ascon => Ok((public, Shared::X25519(shared))),
        #[cfg(feature = "ml-kem")]
        Suite::Hybrid => {
            let ml_kem = share.get(X25519_LEN..).unwrap_or_default();
            let (ciphertext, secret) = crypto::ml_kem::encapsulate(ml_kem, rng).map_err(refused)?;
            Ok(([&public[..], &ciphertext].concat(), Shared::Hybrid(shared, secret)))
        }
        _ => Err(Fault::PeerSuite),
    }
}

fn refused(_: InvalidShare) -> Fault {
    Fault::PeerLimit("invalid group element in key share")
}

impl Shared {
    /// Derives PRK1 from the shared secrets, binding it to the transcript and the channel.
    pub(crate) fn extract(&self, transcript: &[u8; 32], exporter: &[u8; 32]) -> Prk {
        match self {
            #[cfg(feature = "elgamal")]
            Self::ElGamal(secret) => Prk::extract(transcript, &[secret.expose(), exporter]),
            Self::X25519(secret) => Prk::extract(transcript, &[secret.expose(), exporter]),
            #[cfg(feature = "ml-kem")]
            Self::Hybrid(x25519, ml_kem) => {
                Prk::extract(transcript, &[x25519.expose(), ml_kem.expose(), exporter])
            }
        }
    }
}
