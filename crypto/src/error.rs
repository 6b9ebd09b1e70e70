//! Cryptographic errors. They deliberately omit the cause, which could give an attacker an oracle. Callers add context
//! such as the peer and the message.

use thiserror::Error;

/// A signature or MAC is malformed, or does not match the key and message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("verification failed")]
pub struct VerificationFailed;

/// Decryption failed: the key, nonce or associated data is wrong, or the ciphertext was modified.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("decryption failed")]
pub struct OpenFailed;

/// Encryption failed: the nonce has the wrong length, the plaintext is too long for AES-GCM, or its offset is out of
/// bounds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("encryption failed")]
pub struct SealFailed;

/// The bytes are not a valid key for the algorithm.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("invalid key")]
pub struct InvalidKey;

/// A peer's key-exchange share that is malformed or would give a predictable secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("invalid key-exchange share")]
pub struct InvalidShare;

/// A peer's PAKE message is malformed or comes from the wrong side. A wrong password does *not* cause this error; it
/// results in different keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("pairing message refused")]
pub struct PakeFailed;
