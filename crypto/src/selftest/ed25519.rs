//! Known-answer tests for unframed Ed25519. Verification must accept exactly the signatures that Wycheproof marks as
//! valid.

use alloc::vec::Vec;

use super::case::{Case, Outcome, VectorError, Verdict, columns, ensure};
use crate::{
    Secret,
    identity::{Signature, SigningKey, VerifyingKey},
};

pub(super) fn wycheproof(case: &Case) -> Result<Outcome, VectorError> {
    let accepted = accepts(&case.bytes("publicKey/pk")?, &case.bytes("msg")?, &case.bytes("sig")?);
    ensure(accepted == (case.verdict()? == Verdict::Valid), "validation result mismatch")?;
    Ok(Outcome::Right)
}

/// Parses vectors in the format of ed25519.cr.yp.to's `sign.input`.
pub(super) fn lines(text: &str) -> Result<Vec<Case>, VectorError> {
    columns(text, &["pair", "public", "message", "signed"])
}

pub(super) fn rfc_8032(case: &Case) -> Result<Outcome, VectorError> {
    // `pair` is the seed followed by the public key; `signed` is the signature followed by the message.
    let (pair, public, message) = (case.bytes("pair")?, case.bytes("public")?, case.bytes("message")?);
    let signed = case.bytes("signed")?;
    let (seed, signature) = (pair.first_chunk().copied(), signed.first_chunk::<64>());
    let (seed, signature) = seed.zip(signature).ok_or_else(|| VectorError::new("a column is too short"))?;
    let key = SigningKey::from_secret(&Secret::new(seed));
    ensure(key.verifying_key().to_bytes().as_slice() == public, "public key mismatch")?;
    ensure(key.sign_bare(&message).to_bytes() == *signature, "signature mismatch")?;
    ensure(accepts(&public, &message, signature), "a valid signature was rejected")?;
    Ok(Outcome::Right)
}

fn accepts(public: &[u8], message: &[u8], signature: &[u8]) -> bool {
    let key = VerifyingKey::from_bytes(public).ok();
    let signature = Signature::from_bytes(signature).ok();
    key.zip(signature).is_some_and(|(key, signature)| key.verify_bare(message, &signature).is_ok())
}
