//! Tests hashing, MACs and key derivation, including their input framing, against vectors computed in Python.

use alloc::vec::Vec;

use super::case::{Case, Outcome, VectorError, ensure};
use crate::{
    Prk, Secret, framed, mac, public_mac,
    purpose::{MacKey, TrafficKey},
    sha256, verify_mac,
};

pub(super) fn check(case: &Case) -> Result<Outcome, VectorError> {
    let purpose = case.text("purpose")?;
    let parts = case.list("parts")?;
    let parts: Vec<_> = parts.iter().map(Vec::as_slice).collect();
    let (key, salt) = (Secret::<MacKey>::new(case.array("key")?), case.bytes("salt")?);
    ensure(framed(purpose, &parts) == case.bytes("framed")?, "encoding mismatch")?;
    ensure(sha256(purpose, &parts).as_slice() == case.bytes("sha256")?, "digest mismatch")?;

    let tag = case.bytes("mac")?;
    ensure(mac(&key, purpose, &parts).as_slice() == tag, "tag mismatch")?;
    ensure(
        public_mac(key.expose(), purpose, &parts).as_slice() == tag,
        "tag mismatch with a non-secret key",
    )?;
    ensure(verify_mac(&key, purpose, &parts, &tag).is_ok(), "a valid tag was rejected")?;

    let prk = Prk::extract(&salt, &parts);
    let expands = |prk: &Prk, to: &str| -> Result<bool, VectorError> {
        Ok(prk.expand::<TrafficKey, 80>(purpose, &parts).expose().as_slice() == case.bytes(to)?)
    };
    ensure(expands(&prk, "expanded")?, "derived key mismatch")?;
    ensure(expands(&prk.chain(&salt), "chained")?, "key mismatch after chaining")?;
    ensure(expands(&Prk::from_secret(&key), "ratcheted")?, "key mismatch after a ratchet step")?;
    Ok(Outcome::Right)
}
