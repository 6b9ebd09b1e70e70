//! Tests the method that generated the signature group (FIPS 186-4, L = 3072, N = 256, SHA-256) against NIST's vectors:
//! prime generation (A.1.1.2), prime validation (A.1.1.3) and generator derivation (A.2.3). Also tests the Baillie-PSW
//! primality test on numbers designed to fool weaker tests. `tests/groups.rs` derives the shipped group with
//! independent code.

use alloc::vec::Vec;

use crypto_bigint::{
    NonZero, Odd, U256, U3072,
    modular::{FixedMontyForm, FixedMontyParams},
};
use crypto_primes::{Flavor, is_prime};
use sha2::{Digest, Sha256};

use super::case::{Case, Outcome, VectorError, Verdict, ensure};

pub(super) fn primes(case: &Case) -> Result<Outcome, VectorError> {
    let (p, q) = prime_candidates(&case.integer("domain_parameter_seed")?, case.number("counter")?);
    ensure(q == case.integer("Q")?, "prime q mismatch")?;
    ensure(p == case.integer("P")?, "prime p mismatch")?;
    ensure(is_prime(Flavor::Any, &q) && is_prime(Flavor::Any, &p), "p or q is not prime")?;
    Ok(Outcome::Right)
}

pub(super) fn verdict(case: &Case) -> Result<Outcome, VectorError> {
    let (p, q) = (case.integer("P")?, case.integer("Q")?);
    let derived = prime_candidates(&case.integer("Seed")?, case.number("c")?) == (p, q);
    let accepted = derived && is_prime(Flavor::Any, &q) && is_prime(Flavor::Any, &p);
    ensure(accepted == case.text("Result")?.starts_with('P'), "validation result mismatch")?;
    Ok(Outcome::Right)
}

pub(super) fn generator(case: &Case) -> Result<Outcome, VectorError> {
    let seed = match case.bytes("domain_parameter_seed") {
        Ok(seed) => seed,
        // Shawe-Taylor primes have three seeds, which are concatenated.
        Err(_) => [case.bytes("firstseed")?, case.bytes("pseed")?, case.bytes("qseed")?].concat(),
    };
    let (p, q) = (case.integer("P")?, case.integer::<{ U256::LIMBS }>("Q")?);
    let (p, q) = (Odd::new(p).into_option(), NonZero::new(q.resize::<{ U3072::LIMBS }>()).into_option());
    let (p, q) = p.zip(q).ok_or_else(|| VectorError::new("p is even or q is 0"))?;
    let cofactor = p.wrapping_sub(&U3072::ONE).wrapping_div(&q);
    let p = FixedMontyParams::new_vartime(p);
    let index = case.bytes("index")?;
    let power = |count: u16| {
        let digest = Sha256::digest([&seed, b"ggen".as_slice(), &index, &count.to_be_bytes()].concat());
        FixedMontyForm::new(&U256::from_be_slice(&digest).resize(), &p).pow(&cofactor).retrieve()
    };
    let generator = (1..).map(power).find(|power| *power > U3072::ONE);
    ensure(generator == Some(case.integer("G")?), "generator mismatch")?;
    Ok(Outcome::Right)
}

pub(super) fn primality(case: &Case) -> Result<Outcome, VectorError> {
    // Values are in two's complement, so a set top bit means negative.
    if case.bytes("value")?.first().is_some_and(|byte| byte & 0x80 != 0) {
        return Ok(Outcome::Skipped("negative number"));
    }
    const Q: usize = U256::LIMBS;
    let widths = [
        is_prime_if_fits::<Q>,
        is_prime_if_fits::<{ 5 * Q }>,
        is_prime_if_fits::<{ 9 * Q }>,
        is_prime_if_fits::<{ 12 * Q }>,
    ];
    let prime = widths
        .iter()
        .find_map(|is_prime| is_prime(case))
        .ok_or_else(|| VectorError::new("the number is too large"))?;
    ensure(prime == (case.verdict()? == Verdict::Valid), "validation result mismatch")?;
    Ok(Outcome::Right)
}

/// Tests primality, or returns `None` if the number does not fit in `LIMBS` limbs. Narrower types make small numbers
/// faster to test.
fn is_prime_if_fits<const LIMBS: usize>(case: &Case) -> Option<bool> {
    case.integer::<LIMBS>("value").ok().map(|number| is_prime(Flavor::Any, &number))
}

/// Derives the candidates for p and q from a seed and counter, without testing primality (FIPS 186-4 A.1.1.2, steps 6
/// to 11.6).
fn prime_candidates(seed: &U256, counter: usize) -> (U3072, U256) {
    let digest_of = |number: U256| Sha256::digest(number.to_be_bytes());
    let top_and_one = U256::ONE.shl(U256::BITS - 1) | U256::ONE;
    let q = U256::from_be_slice(&digest_of(*seed)) | top_and_one;
    // Each counter value hashes the next 12 integers after the seed. The digests form x, least significant first.
    let number = |j: usize| seed.wrapping_add(&U256::from_u64((12 * counter + j) as u64));
    let digests: Vec<_> = (1..=12).rev().map(|j| digest_of(number(j))).collect();
    let x = U3072::from_be_slice(&digests.concat()) | U3072::ONE.shl(U3072::BITS - 1);
    let twice_q = NonZero::new(q.resize::<{ U3072::LIMBS }>().shl(1)).expect("q is odd");
    (x.wrapping_sub(&x.rem(&twice_q)).wrapping_add(&U3072::ONE), q)
}
