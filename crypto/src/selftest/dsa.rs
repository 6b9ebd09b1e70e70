//! Tests the arithmetic of ElGamal signatures with DSA vectors. DSA differs only in its equation: r = g^k mod p mod q,
//! and s = (h + x r) / k. The 3072-bit exponentiation and RFC 6979 nonces are production code; DSA's equation and range
//! checks are implemented here.

use crypto_bigint::{
    NonZero, Odd, U256, U3072, Uint,
    modular::{FixedMontyForm, FixedMontyParams},
};
use sha2::{Digest, Sha256};

use super::case::{Case, Outcome, VectorError, Verdict, ensure};
use crate::elgamal::{group::SignatureGroup, nonce::Nonces};

type Scalar = FixedMontyForm<{ U256::LIMBS }>;

/// The field names of p and g in NIST's vector files.
const NIST: [&str; 2] = ["P", "G"];

/// Checks public key derivation, y = g^x.
pub(super) fn key_pair(case: &Case) -> Result<Outcome, VectorError> {
    ensure(
        group(case, NIST)?.pow_generator(&case.integer("X")?) == case.integer("Y")?,
        "public key mismatch",
    )?;
    Ok(Outcome::Right)
}

/// Checks signing with the nonce given in the vector.
pub(super) fn signature(case: &Case) -> Result<Outcome, VectorError> {
    let (group, order) = (group(case, NIST)?, Order::read(case, "Q")?);
    let (k, digest) = (case.integer("K")?, digest(case, "Msg")?);
    let [r, s] = [case.integer("R")?, case.integer("S")?];
    ensure(group.pow_generator(&k).rem(order.q()) == r, "signature component r mismatch")?;
    ensure(order.s(&case.integer("X")?, &k, &r, &digest) == Some(s), "signature component s mismatch")?;
    ensure(verify(&group, &order, &case.integer("Y")?, &digest, [r, s]), "a valid signature was rejected")?;
    Ok(Outcome::Right)
}

/// Checks RFC 6979's deterministic nonces and the resulting signatures. The production arithmetic does not support the
/// RFC's 2048-bit p, so crypto-bigint computes g^k here.
pub(super) fn rfc_6979(case: &Case) -> Result<Outcome, VectorError> {
    let (order, digest) = (Order::read(case, "Q")?, digest(case, "Msg")?);
    let k = *Nonces::new(order.q(), &case.array("X")?, &digest, &[]).draw();
    ensure(k == case.integer("K")?, "nonce mismatch")?;
    let p = FixedMontyParams::new_vartime(odd(case, "P")?);
    let r =
        FixedMontyForm::new(&case.integer::<{ U3072::LIMBS }>("G")?, &p).pow(&k).retrieve().rem(order.q());
    ensure(r == case.integer("R")?, "signature component r mismatch")?;
    ensure(
        order.s(&case.integer("X")?, &k, &r, &digest) == Some(case.integer("S")?),
        "signature component s mismatch",
    )?;
    Ok(Outcome::Right)
}

/// Checks signature verification against NIST's expected results.
pub(super) fn verdict(case: &Case) -> Result<Outcome, VectorError> {
    let signature = [case.integer("R")?, case.integer("S")?];
    let (order, y, digest) = (Order::read(case, "Q")?, case.integer("Y")?, digest(case, "Msg")?);
    let accepted = verify(&group(case, NIST)?, &order, &y, &digest, signature);
    ensure(accepted == case.text("Result")?.starts_with('P'), "validation result mismatch")?;
    Ok(Outcome::Right)
}

/// Checks verification of 64-byte signatures against Wycheproof's expected results.
pub(super) fn wycheproof(case: &Case) -> Result<Outcome, VectorError> {
    let (group, order) = (group(case, ["publicKey/p", "publicKey/g"])?, Order::read(case, "publicKey/q")?);
    let (y, digest) = (case.integer("publicKey/y")?, digest(case, "msg")?);
    let accepted = <[u8; 64]>::try_from(case.bytes("sig")?).is_ok_and(|signature| {
        let (r, s) = signature.split_at(32);
        verify(&group, &order, &y, &digest, [U256::from_be_slice(r), U256::from_be_slice(s)])
    });
    ensure(accepted == (case.verdict()? == Verdict::Valid), "validation result mismatch")?;
    Ok(Outcome::Right)
}

/// Verifies a DSA signature: r and s are in range, and g^(h/s) y^(r/s) = r.
fn verify(group: &SignatureGroup, order: &Order, y: &U3072, digest: &[u8; 32], [r, s]: [U256; 2]) -> bool {
    let in_range = |number: &U256| *number != U256::ZERO && number < order.q().as_ref();
    let Some(w) = order.scalar(&s).invert_vartime().into_option() else { return false };
    let (e, f) = ((order.reduced(digest) * w).retrieve(), (order.scalar(&r) * w).retrieve());
    in_range(&r) && in_range(&s) && group.public_product(&e, (y, &f)).rem(order.q()) == r
}

/// Arithmetic modulo the group order q.
struct Order(FixedMontyParams<{ U256::LIMBS }>);

impl Order {
    fn read(case: &Case, q: &str) -> Result<Self, VectorError> {
        Ok(Self(FixedMontyParams::new_vartime(odd(case, q)?)))
    }

    fn q(&self) -> &NonZero<U256> {
        self.0.modulus().as_nz_ref()
    }

    fn scalar(&self, number: &U256) -> Scalar {
        Scalar::new(number, &self.0)
    }

    fn reduced(&self, digest: &[u8; 32]) -> Scalar {
        self.scalar(&U256::from_be_slice(digest).rem(self.q()))
    }

    fn s(&self, x: &U256, k: &U256, r: &U256, digest: &[u8; 32]) -> Option<U256> {
        let inverse = self.scalar(k).invert().into_option()?;
        Some((inverse * (self.reduced(digest) + self.scalar(x) * self.scalar(r))).retrieve())
    }
}

fn group(case: &Case, [p, g]: [&str; 2]) -> Result<SignatureGroup, VectorError> {
    let p = odd(case, p)?;
    ensure(p.bit_width() == U3072::BITS, "p is not 3072 bits long")?;
    Ok(SignatureGroup::new(&p, &case.integer(g)?))
}

fn odd<const LIMBS: usize>(case: &Case, field: &str) -> Result<Odd<Uint<LIMBS>>, VectorError> {
    Odd::new(case.integer(field)?).into_option().ok_or_else(|| VectorError::new("a modulus is even"))
}

fn digest(case: &Case, message: &str) -> Result<[u8; 32], VectorError> {
    Ok(Sha256::digest(case.bytes(message)?).into())
}
