//! Known-answer tests for SHA-256 and SHA-512.

use alloc::vec::Vec;

use sha2::{Digest, Sha256, Sha512};

use super::case::{Case, Outcome, VectorError, ensure};

pub(super) fn sha256(case: &Case) -> Result<Outcome, VectorError> {
    check::<Sha256>(case)
}

pub(super) fn sha512(case: &Case) -> Result<Outcome, VectorError> {
    check::<Sha512>(case)
}

fn check<D: Digest>(case: &Case) -> Result<Outcome, VectorError> {
    let mut message: Vec<u8> = case.bytes("Msg")?;
    // The vector file represents the empty message as one zero byte.
    message.truncate(case.number("Len")? / 8);
    let mut in_pieces = D::new();
    message.chunks(7).for_each(|piece| in_pieces.update(piece));
    let digest = case.bytes("MD")?;
    ensure(D::digest(&message).as_slice() == digest, "digest mismatch")?;
    ensure(in_pieces.finalize().as_slice() == digest, "digest mismatch with incremental hashing")?;
    Ok(Outcome::Right)
}
