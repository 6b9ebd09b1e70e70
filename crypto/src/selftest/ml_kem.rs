//! Known-answer tests for ML-KEM-768, as implemented by the `ml-kem` crate.

use alloc::vec::Vec;

use ::ml_kem::{
    FromSeed, MlKem768,
    kem::{Decapsulate, KeyExport},
    ml_kem_768::DecapsulationKey,
};

use super::case::{Case, FixedRng, Outcome, VectorError, Verdict, ensure};
use crate::ml_kem::{Ephemeral, encapsulate};

/// Checks the shared secret decapsulated from a key seed and a ciphertext.
pub(super) fn decapsulation(case: &Case) -> Result<Outcome, VectorError> {
    let seed = case.bytes("seed")?;
    let key = (seed.len() == 64).then(|| Ephemeral::generate(&mut FixedRng(&seed)));
    let shared = key.and_then(|key| key.decapsulate(&case.bytes("c").ok()?).ok());
    let known = (case.verdict()? == Verdict::Valid).then(|| case.bytes("K")).transpose()?;
    ensure(
        shared.map(|shared| shared.expose().to_vec()) == known,
        "shared secret mismatch, or invalid input was accepted",
    )?;
    Ok(Outcome::Right)
}

/// Checks the ciphertext and shared secret produced from a public key and 32 random bytes.
pub(super) fn encapsulation(case: &Case) -> Result<Outcome, VectorError> {
    let answer = encapsulate(&case.bytes("ek")?, &mut FixedRng(&case.bytes("m")?));
    if case.verdict()? == Verdict::Valid {
        let (ciphertext, shared) = answer.map_err(|_| VectorError::new("a valid public key was rejected"))?;
        ensure(ciphertext == *case.bytes("c")?, "ciphertext mismatch")?;
        ensure(shared.expose() == case.bytes("K")?.as_slice(), "shared secret mismatch")?;
    } else {
        ensure(answer.is_err(), "an invalid public key is accepted")?;
    }
    Ok(Outcome::Right)
}

/// Checks the public and private keys derived from a seed.
#[expect(deprecated, reason = "Wycheproof uses expanded private keys; Vitalward stores seeds")]
pub(super) fn key_generation(case: &Case) -> Result<Outcome, VectorError> {
    use ::ml_kem::ExpandedKeyEncoding;

    let seed = case.bytes("seed")?;
    let ours = Ephemeral::generate(&mut FixedRng(&seed));
    ensure(ours.public() == *case.bytes("ek")?, "public key mismatch")?;
    let seed = seed.as_slice().try_into().map_err(|_| VectorError::new("a valid seed was rejected"))?;
    let (key, _) = MlKem768::from_seed(seed);
    ensure(key.encapsulation_key().to_bytes().as_slice() == case.bytes("ek")?, "public key mismatch")?;
    ensure(key.to_expanded_bytes().as_slice() == case.bytes("dk")?, "private key mismatch")?;
    Ok(Outcome::Right)
}

/// Checks decapsulation with an expanded private key, which includes its own integrity check.
#[expect(deprecated, reason = "Wycheproof uses expanded private keys; Vitalward stores seeds")]
pub(super) fn expanded_key(case: &Case) -> Result<Outcome, VectorError> {
    let key = case.bytes("dk")?;
    let key = key.as_slice().try_into().ok();
    let shared = key.and_then(|key| DecapsulationKey::from_expanded(key).ok());
    let shared = shared.and_then(|key| decapsulate(&key, &case.bytes("c").ok()?));
    let known = (case.verdict()? == Verdict::Valid).then(|| case.bytes("K")).transpose()?;
    ensure(shared == known, "shared secret mismatch, or invalid input was accepted")?;
    Ok(Outcome::Right)
}

fn decapsulate(key: &DecapsulationKey, ciphertext: &[u8]) -> Option<Vec<u8>> {
    Some(key.decapsulate(ciphertext.try_into().ok()?).to_vec())
}
