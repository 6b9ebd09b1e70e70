//! Derives the ElGamal groups at run time, using the test code of `crypto`.

#[path = "../../../crypto/tests/common/derivation.rs"]
mod derivation;

use crypto::{elgamal::params, sha256};
use num_bigint::BigUint;

/// Derives the signature group's p, q and g from its public seed phrase.
#[must_use]
pub fn signature_group() -> [BigUint; 3] {
    (0_u32..)
        .find_map(|round| {
            let seed = sha256("elgamal/group", &[params::SENTENCE.as_bytes(), &round.to_be_bytes()]);
            let q = Some(derivation::order(&seed)).filter(derivation::is_prime)?;
            let (_, p) = derivation::first_prime(&seed, &q)?;
            let g = derivation::generator(&p, &q, &seed, 1);
            Some([p, q, g])
        })
        .unwrap()
}

/// Whether the signature group's published seed index and counter yield primes p and q. This is quicker than repeating
/// the full search.
#[must_use]
pub fn is_shipped_candidate() -> bool {
    let seed = sha256("elgamal/group", &[params::SENTENCE.as_bytes(), &params::ROUND.to_be_bytes()]);
    let q = derivation::order(&seed);
    let p = derivation::prime_candidate(&seed, &q, params::COUNTER);
    p.is_some_and(|p| derivation::is_prime(&q) && derivation::is_prime(&p))
}

/// The RFC 7919 groups under comparison: prime size in bits, offset in the RFC's formula, and exponent size in bits.
const FFDHE: [(u32, u32, u32); 3] = [(2048, 560_316, 225), (3072, 2_625_351, 275), (4096, 5_736_041, 325)];

fn rfc_7919(bits: u32) -> (u32, u32) {
    FFDHE.iter().find(|group| group.0 == bits).map(|group| (group.1, group.2)).unwrap()
}

/// RFC 7919's prime of 2048, 3072 or 4096 bits.
#[must_use]
pub fn ffdhe(bits: u32) -> BigUint {
    derivation::ffdhe(bits, rfc_7919(bits).0)
}

/// Returns RFC 7919's exponent length, in bits, for a prime of `bits` bits.
#[must_use]
pub fn exponent_bits(bits: u32) -> u32 {
    rfc_7919(bits).1
}
