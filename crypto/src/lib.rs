//! Vitalward's cryptographic primitives. The crate has no protocol logic, clock or I/O, and callers supply all
//! randomness.
//!
//! | purpose | API | algorithm |
//! |---|---|---|
//! | patient login | `elgamal` (feature `elgamal`) | ElGamal signatures, 3072-bit p, 256-bit q |
//! | patient session key | `elgamal::kem` (feature `elgamal`) | ElGamal KEM in ffdhe3072, ephemeral on both sides |
//! | wearable login, alerts, receipts | `identity` | Ed25519, strict |
//! | wearable session key, resumption | `exchange` | X25519, ephemeral |
//! | hybrid wearable session key | `ml_kem` (feature `ml-kem`) | ML-KEM-768 with X25519, ephemeral |
//! | pairing code | `pake` (feature `pake`) | SPAKE2 over the Ed25519 group |
//! | key derivation | [`Prk`] | HKDF-SHA256 |
//! | records, broadcasts, wrapped keys | [`AeadKey`] | AES-256-GCM, or Ascon-AEAD128 (feature `ascon`) |
//! | proof of a shared key | [`mac()`], [`verify_mac`] | HMAC-SHA256 |
//! | transcripts, fingerprints | [`sha256`] | SHA-256 |
//!
//! The input of every signature, MAC, hash and key expansion is encoded by [`framed`], which prefixes its purpose.
//! Every secret is a [`Secret`], whose type identifies its purpose.
#![no_std]
#![warn(missing_docs)]
extern crate alloc;

pub mod aead;
#[cfg(feature = "elgamal")]
pub mod elgamal;
mod error;
pub mod exchange;
mod framing;
mod hash;
pub mod identity;
mod kdf;
pub mod mac;
#[cfg(feature = "ml-kem")]
pub mod ml_kem;
#[cfg(feature = "pake")]
pub mod pake;
mod secret;
#[cfg(feature = "selftest")]
pub mod selftest;

pub use aead::{Aead, AeadKey};
pub use error::{InvalidKey, InvalidShare, OpenFailed, PakeFailed, SealFailed, VerificationFailed};
pub use framing::framed;
pub use hash::{PartHash, sha256};
pub use kdf::Prk;
pub use mac::{mac, public_mac, verify_mac};
pub use secret::{Purpose, Secret, purpose};
