//! Known-answer tests for computing and verifying unframed HMAC-SHA256 tags.

use hmac::Mac;

use super::case::{Case, Outcome, VectorError, Verdict, ensure};
use crate::mac;

pub(super) fn wycheproof(case: &Case) -> Result<Outcome, VectorError> {
    if case.number("tagSize")? != 256 {
        return Ok(Outcome::Skipped("truncated tag"));
    }
    check_vector(case, ["key", "msg", "tag"], case.verdict()? == Verdict::Valid)
}

pub(super) fn rfc_4231(case: &Case) -> Result<Outcome, VectorError> {
    check_vector(case, ["Key", "Msg", "MD"], true)
}

fn check_vector(case: &Case, [key, message, tag]: [&str; 3], valid: bool) -> Result<Outcome, VectorError> {
    let (message, tag) = (case.bytes(message)?, case.bytes(tag)?);
    let mac = mac::bare(&case.bytes(key)?).chain_update(&message);
    ensure((mac.clone().finalize().into_bytes().as_slice() == tag) == valid, "tag mismatch")?;
    ensure(mac.verify_slice(&tag).is_ok() == valid, "tag verification result mismatch")?;
    Ok(Outcome::Right)
}
