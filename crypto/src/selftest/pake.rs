//! Tests SPAKE2 against vectors from the Python package `spake2`.

use super::case::{Case, FixedRng, Outcome, VectorError, ensure};
use crate::pake::Pake;

pub(super) fn check(case: &Case) -> Result<Outcome, VectorError> {
    let (password, a, b) =
        (case.bytes("password")?, case.bytes("identities/0")?, case.bytes("identities/1")?);
    let (alice, to_b) = Pake::start_a(&mut FixedRng(&case.bytes("random/0")?), &password, &a, &b);
    let (bob, to_a) = Pake::start_b(&mut FixedRng(&case.bytes("random/1")?), &password, &a, &b);
    ensure(to_b == case.bytes("messages/0")? && to_a == case.bytes("messages/1")?, "message mismatch")?;
    for key in [alice.finish(&to_a), bob.finish(&to_b)] {
        let key = key.map_err(|_| VectorError::new("a valid message was rejected"))?;
        ensure(key.expose().as_slice() == case.bytes("key")?, "key mismatch")?;
    }
    Ok(Outcome::Right)
}
