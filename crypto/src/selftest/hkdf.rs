//! Known-answer tests for unframed HKDF-SHA256.

use alloc::{vec, vec::Vec};

use super::case::{Case, Outcome, VectorError, Verdict, ensure};
use crate::Prk;

pub(super) fn wycheproof(case: &Case) -> Result<Outcome, VectorError> {
    let prk = extract(case, "ikm")?;
    let okm = expand(&prk, &case.bytes("info")?, case.number("size")?);
    if case.verdict()? == Verdict::Valid {
        ensure(okm == Some(case.bytes("okm")?), "output mismatch")?;
    } else {
        ensure(okm.is_none(), "an output length above 255 blocks was accepted")?;
    }
    Ok(Outcome::Right)
}

pub(super) fn rfc_5869(case: &Case) -> Result<Outcome, VectorError> {
    let prk = extract(case, "IKM")?;
    ensure(prk.0.expose().as_slice() == case.bytes("PRK")?, "pseudorandom key mismatch")?;
    let okm = expand(&prk, &case.bytes("info")?, case.number("L")?);
    ensure(okm == Some(case.bytes("OKM")?), "output mismatch")?;
    Ok(Outcome::Right)
}

fn extract(case: &Case, ikm: &str) -> Result<Prk, VectorError> {
    let ikm = case.bytes(ikm)?;
    Ok(Prk::extract_bare(&case.bytes("salt")?, |absorb| absorb(&ikm)))
}

fn expand(prk: &Prk, info: &[u8], length: usize) -> Option<Vec<u8>> {
    let mut okm = vec![0; length];
    prk.expand_bare(info, &mut okm).ok()?;
    Some(okm)
}
