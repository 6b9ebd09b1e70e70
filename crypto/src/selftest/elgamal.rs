//! Tests ElGamal signatures and the KEM against vectors from an independent Python implementation.

use alloc::vec::Vec;

use super::case::{Case, FixedRng, Outcome, VectorError, ensure, objects};
use crate::{
    Secret,
    elgamal::{Signature, SigningKey, VerifyingKey, kem::Ephemeral},
};

pub(super) fn signatures(json: &str) -> Result<Vec<Case>, VectorError> {
    objects(json, "/signatures")
}

pub(super) fn exchanges(json: &str) -> Result<Vec<Case>, VectorError> {
    objects(json, "/kem")
}

pub(super) fn signature(case: &Case) -> Result<Outcome, VectorError> {
    let key = SigningKey::from_secret(&Secret::new(case.array("x")?));
    let key = key.map_err(|_| VectorError::new("a valid private key was rejected"))?;
    let y = case.bytes("y")?;
    ensure(key.verifying_key().to_bytes().as_slice() == y, "public key mismatch")?;
    let public =
        VerifyingKey::from_bytes(&y).map_err(|_| VectorError::new("a valid public key was rejected"))?;

    let (role, key_ids, message) = (case.text("role")?, case.bytes("key_ids")?, case.bytes("message")?);
    let known = case.bytes("signature")?;
    let made = key.sign(role, &key_ids, &message, &mut FixedRng(&case.bytes("fresh")?));
    ensure(made.to_bytes().as_slice() == known, "signature mismatch")?;
    let read = Signature::from_bytes(&known)
        .map_err(|_| VectorError::new("a valid signature could not be parsed"))?;
    ensure(public.verify(role, &key_ids, &message, &read).is_ok(), "a valid signature was rejected")?;
    Ok(Outcome::Right)
}

pub(super) fn kem(case: &Case) -> Result<Outcome, VectorError> {
    let a = Ephemeral::generate(&mut FixedRng(&case.bytes("random/0")?));
    let b = Ephemeral::generate(&mut FixedRng(&case.bytes("random/1")?));
    let (to_b, to_a) = (a.public(), b.public());
    ensure(to_b.as_slice() == case.bytes("public/0")?, "first party's key share mismatch")?;
    ensure(to_a.as_slice() == case.bytes("public/1")?, "second party's key share mismatch")?;
    for shared in [a.agree(&to_a), b.agree(&to_b)] {
        let shared = shared.map_err(|_| VectorError::new("a valid share was rejected"))?;
        ensure(shared.expose().as_slice() == case.bytes("shared")?, "shared secret mismatch")?;
    }
    Ok(Outcome::Right)
}
