//! The long-term keys of gateways and clients.
//!
//! A credential is pinned with its kind: a patient's key works only with suite 1 on the TLS port, and a wearable's only
//! with suites 2 to 4 on the plain port. Keys are looked up by ID among pinned keys, never read from a login message.

use alloc::vec::Vec;
use core::{fmt, str::FromStr};

use crypto::{Aead, Secret, VerificationFailed, identity, purpose, sha256};
use rand_core::CryptoRng;
use serde::{Deserialize, Serialize};

use crate::{
    error::Fault,
    id::{ClientId, DoctorId, GatewayId, KeyId},
};

/// A cipher suite for logging in. A build contains only the suites whose Cargo features are enabled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[repr(u8)]
pub enum Suite {
    /// Patients: ElGamal signatures (p 3072, q 256 bits), ElGamal KEM in ffdhe3072, AES-256-GCM. On TLS only.
    Patient = 1,
    /// Wearables: Ed25519, X25519, AES-256-GCM.
    Wearable = 2,
    /// Wearables without AES in hardware: as suite 2 with Ascon-AEAD128 (NIST SP 800-232). Feature `ascon`.
    Ascon = 3,
    /// Wearables, post-quantum: suite 2 with X25519 and ML-KEM-768 combined, so that a future quantum computer cannot
    /// decrypt recorded traffic. Feature `ml-kem`.
    Hybrid = 4,
}

impl Suite {
    /// The suite's number on the wire.
    #[must_use]
    pub const fn number(self) -> u8 {
        self as u8
    }

    /// Returns the suite with this number, if any.
    #[must_use]
    pub const fn from_number(number: u8) -> Option<Self> {
        match number {
            1 => Some(Self::Patient),
            2 => Some(Self::Wearable),
            3 => Some(Self::Ascon),
            4 => Some(Self::Hybrid),
            _ => None,
        }
    }

    /// The only kind of client that may use this suite.
    #[must_use]
    pub const fn kind(self) -> ClientKind {
        match self {
            Self::Patient => ClientKind::Patient,
            Self::Wearable | Self::Ascon | Self::Hybrid => ClientKind::Wearable,
        }
    }

    /// Whether the suite's key exchange is post-quantum. The patient suite's is not, although the enclosing TLS
    /// connection's may be.
    #[must_use]
    pub const fn is_post_quantum(self) -> bool {
        matches!(self, Self::Hybrid)
    }

    /// The suite's cipher for handshake messages and records.
    ///
    /// # Errors
    /// [`Fault::PeerSuite`] if this build does not include the cipher.
    pub(crate) const fn aead(self) -> Result<Aead, Fault> {
        match self {
            #[cfg(feature = "ascon")]
            Self::Ascon => Ok(Aead::AsconAead128),
            #[cfg(not(feature = "ascon"))]
            Self::Ascon => Err(Fault::PeerSuite),
            Self::Patient | Self::Wearable | Self::Hybrid => Ok(Aead::Aes256Gcm),
        }
    }
}

/// Whether a client is a patient client or a wearable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ClientKind {
    /// A patient's client.
    Patient,
    /// A wearable.
    Wearable,
}

impl ClientKind {
    /// The suites that this build supports for this kind of client, most preferred first.
    #[must_use]
    pub const fn suites(self) -> &'static [Suite] {
        match self {
            Self::Patient => &[
                #[cfg(feature = "elgamal")]
                Suite::Patient,
            ],
            Self::Wearable => &[
                #[cfg(feature = "ml-kem")]
                Suite::Hybrid,
                Suite::Wearable,
                #[cfg(feature = "ascon")]
                Suite::Ascon,
            ],
        }
    }

    /// The number that identifies this kind of client during pairing.
    pub(crate) const fn number(self) -> u8 {
        match self {
            Self::Patient => 1,
            Self::Wearable => 2,
        }
    }
}

impl fmt::Display for ClientKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Patient => "patient",
            Self::Wearable => "wearable",
        })
    }
}

impl FromStr for ClientKind {
    type Err = &'static str;
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "patient" => Ok(Self::Patient),
            "wearable" => Ok(Self::Wearable),
            _ => Err("expected patient or wearable"),
        }
    }
}

/// A key that signs logins.
#[derive(Debug)]
pub enum LoginKey {
    /// A signing key for patient logins.
    #[cfg(feature = "elgamal")]
    ElGamal(crypto::elgamal::SigningKey),
    /// A signing key for wearable logins.
    Ed25519(identity::SigningKey),
}

impl LoginKey {
    /// Generates a login key for a kind of client.
    ///
    /// # Errors
    /// [`Fault::PeerSuite`] if this build has no suite for that kind.
    pub fn generate(kind: ClientKind, rng: &mut (impl CryptoRng + ?Sized)) -> Result<Self, Fault> {
        match kind {
            #[cfg(feature = "elgamal")]
            ClientKind::Patient => Ok(Self::ElGamal(crypto::elgamal::SigningKey::generate(rng))),
            #[cfg(not(feature = "elgamal"))]
            ClientKind::Patient => Err(Fault::PeerSuite),
            ClientKind::Wearable => Ok(Self::Ed25519(identity::SigningKey::generate(rng))),
        }
    }

    /// Restores a login key from its 32 secret bytes.
    ///
    /// # Errors
    /// [`Fault::DeniedKey`] if the bytes are not a valid key for `kind`.
    pub fn from_secret(kind: ClientKind, bytes: [u8; 32]) -> Result<Self, Fault> {
        match kind {
            #[cfg(feature = "elgamal")]
            ClientKind::Patient => {
                crypto::elgamal::SigningKey::from_secret(&Secret::<purpose::ElGamalKey>::new(bytes))
                    .map(Self::ElGamal)
                    .map_err(|_| Fault::DeniedKey)
            }
            #[cfg(not(feature = "elgamal"))]
            ClientKind::Patient => Err(Fault::PeerSuite),
            ClientKind::Wearable => {
                Ok(Self::Ed25519(identity::SigningKey::from_secret(&Secret::<purpose::Ed25519Key>::new(
                    bytes,
                ))))
            }
        }
    }

    /// Exports the secret bytes for storage.
    #[must_use]
    pub fn to_secret(&self) -> Secret<purpose::Ed25519Key> {
        match self {
            #[cfg(feature = "elgamal")]
            Self::ElGamal(key) => Secret::new(*key.to_secret().expose()),
            Self::Ed25519(key) => key.to_secret(),
        }
    }

    /// The corresponding public key.
    #[must_use]
    pub fn verifying_key(&self) -> LoginVerifyingKey {
        match self {
            #[cfg(feature = "elgamal")]
            Self::ElGamal(key) => LoginVerifyingKey::ElGamal(key.verifying_key().clone()),
            Self::Ed25519(key) => LoginVerifyingKey::Ed25519(key.verifying_key()),
        }
    }

    /// Signs `parts` for `purpose`.
    #[cfg_attr(not(feature = "elgamal"), expect(unused_variables, reason = "Ed25519 needs no randomness"))]
    pub(crate) fn sign(
        &self,
        purpose: &str,
        parts: &[&[u8]],
        rng: &mut (impl CryptoRng + ?Sized),
    ) -> Vec<u8> {
        match self {
            #[cfg(feature = "elgamal")]
            Self::ElGamal(key) => {
                let own = self.verifying_key().key_id();
                key.sign(purpose, own.as_bytes(), &crypto::framed(purpose, parts), rng).to_bytes().to_vec()
            }
            Self::Ed25519(key) => key.sign(purpose, parts).to_bytes().to_vec(),
        }
    }
}

/// The validated public key of a [`LoginKey`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LoginVerifyingKey {
    /// A public key for patient logins.
    #[cfg(feature = "elgamal")]
    ElGamal(crypto::elgamal::VerifyingKey),
    /// A public key for wearable logins.
    Ed25519(identity::VerifyingKey),
}

impl LoginVerifyingKey {
    /// Parses and fully validates a public login key.
    ///
    /// # Errors
    /// [`Fault::DeniedKey`] if the bytes are not a valid key for `kind`.
    pub fn from_bytes(kind: ClientKind, bytes: &[u8]) -> Result<Self, Fault> {
        match kind {
            #[cfg(feature = "elgamal")]
            ClientKind::Patient => crypto::elgamal::VerifyingKey::from_bytes(bytes)
                .map(Self::ElGamal)
                .map_err(|_| Fault::DeniedKey),
            #[cfg(not(feature = "elgamal"))]
            ClientKind::Patient => Err(Fault::PeerSuite),
            ClientKind::Wearable => {
                identity::VerifyingKey::from_bytes(bytes).map(Self::Ed25519).map_err(|_| Fault::DeniedKey)
            }
        }
    }

    /// Encodes the key: 384 bytes for a patient, 32 for a wearable.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        match self {
            #[cfg(feature = "elgamal")]
            Self::ElGamal(key) => key.to_bytes().to_vec(),
            Self::Ed25519(key) => key.to_bytes().to_vec(),
        }
    }

    /// The kind of client that this key is for.
    #[must_use]
    pub const fn kind(&self) -> ClientKind {
        match self {
            #[cfg(feature = "elgamal")]
            Self::ElGamal(_) => ClientKind::Patient,
            Self::Ed25519(_) => ClientKind::Wearable,
        }
    }

    /// The key's fingerprint.
    #[must_use]
    pub fn key_id(&self) -> KeyId {
        let kind = match self {
            #[cfg(feature = "elgamal")]
            Self::ElGamal(_) => "elgamal",
            Self::Ed25519(_) => "ed25519",
        };
        key_id_of(kind, &self.to_bytes())
    }

    /// Checks a signature over `parts` for `purpose`.
    pub(crate) fn verify(
        &self,
        purpose: &str,
        parts: &[&[u8]],
        signature: &[u8],
    ) -> Result<(), VerificationFailed> {
        match self {
            #[cfg(feature = "elgamal")]
            Self::ElGamal(key) => crypto::elgamal::Signature::from_bytes(signature).and_then(|s| {
                key.verify(purpose, self.key_id().as_bytes(), &crypto::framed(purpose, parts), &s)
            }),
            Self::Ed25519(key) => {
                identity::Signature::from_bytes(signature).and_then(|s| key.verify(purpose, parts, &s))
            }
        }
    }
}

/// Computes the fingerprint of a public key. `kind` names its algorithm.
pub(crate) fn key_id_of(kind: &str, public: &[u8]) -> KeyId {
    let hash = sha256("key id", &[kind.as_bytes(), public]);
    let (id, _) = hash.split_first_chunk::<16>().map_or(([0; 16], &[][..]), |(id, rest)| (*id, rest));
    KeyId::from_bytes(id)
}

/// A gateway's identity and private keys: one login key per kind of client, and one key for signing alerts.
#[derive(Debug)]
pub struct GatewayIdentity {
    /// The ID of this gateway installation.
    pub gateway: GatewayId,
    /// The doctor whom the gateway serves.
    pub doctor: DoctorId,
    /// The key that authenticates the gateway to patient clients.
    #[cfg(feature = "elgamal")]
    pub patient_login: LoginKey,
    /// The key that authenticates the gateway to wearables.
    pub wearable_login: LoginKey,
    /// The key that signs alerts.
    pub alerts: identity::SigningKey,
    /// The SHA-256 hash of the `SubjectPublicKeyInfo` in the gateway's TLS certificate.
    pub tls_spki: [u8; 32],
}

impl GatewayIdentity {
    /// Generates the ID and keys for a new gateway installation.
    pub fn generate(doctor: DoctorId, tls_spki: [u8; 32], rng: &mut impl CryptoRng) -> Self {
        let mut id = [0; 16];
        rng.fill_bytes(&mut id);
        Self {
            gateway: GatewayId::from_random(id),
            doctor,
            #[cfg(feature = "elgamal")]
            patient_login: LoginKey::ElGamal(crypto::elgamal::SigningKey::generate(rng)),
            wearable_login: LoginKey::Ed25519(identity::SigningKey::generate(rng)),
            alerts: identity::SigningKey::generate(rng),
            tls_spki,
        }
    }

    /// The login key that a client of this kind has pinned.
    pub(crate) const fn login_key(&self, kind: ClientKind) -> &LoginKey {
        match kind {
            #[cfg(feature = "elgamal")]
            ClientKind::Patient => &self.patient_login,
            _ => &self.wearable_login,
        }
    }

    /// The gateway's IDs and public keys for a client of `kind` to pin.
    #[must_use]
    pub fn pinned(&self, kind: ClientKind) -> PinnedGateway {
        PinnedGateway {
            gateway: self.gateway,
            doctor: self.doctor.clone(),
            login: self.login_key(kind).verifying_key(),
            alerts: self.alerts.verifying_key(),
            tls_spki: self.tls_spki,
        }
    }
}

/// The gateway IDs and public keys that a client pins when it pairs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PinnedGateway {
    /// The ID of the gateway installation.
    pub gateway: GatewayId,
    /// The doctor whom the gateway serves.
    pub doctor: DoctorId,
    /// The key that verifies the gateway's login signatures.
    pub login: LoginVerifyingKey,
    /// The key that verifies the gateway's alerts.
    pub alerts: identity::VerifyingKey,
    /// The SHA-256 hash of the `SubjectPublicKeyInfo` in the gateway's TLS certificate.
    pub tls_spki: [u8; 32],
}

/// A client's ID and private keys.
#[derive(Debug)]
pub struct ClientIdentity {
    /// The client's ID.
    pub id: ClientId,
    /// The key that signs the client's logins.
    pub login: LoginKey,
    /// The key that signs a patient's receipts. Wearables have none.
    pub receipts: Option<identity::SigningKey>,
}

/// The client ID and public keys that a gateway pins when the client pairs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PinnedClient {
    /// The client's ID.
    pub id: ClientId,
    /// The key that verifies the client's login signatures.
    pub login: LoginVerifyingKey,
    /// The key that verifies a patient's receipts. Wearables have none.
    pub receipts: Option<identity::VerifyingKey>,
}

impl ClientId {
    /// Whether this ID belongs to a patient or a wearable.
    #[must_use]
    pub const fn kind(&self) -> ClientKind {
        match self {
            Self::Patient(_) => ClientKind::Patient,
            Self::Wearable(_) => ClientKind::Wearable,
        }
    }
}
