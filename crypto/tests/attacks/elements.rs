//! Tests that invalid keys, signatures and key shares are rejected, and demonstrates the harm of accepting them.

use num_bigint::BigUint;
use sha2::{Digest, Sha256, Sha512};
use vitalward_crypto::{
    InvalidKey, InvalidShare, Secret, VerificationFailed,
    elgamal::{Signature, SigningKey, VerifyingKey, kem, params},
    exchange, framed, identity,
};

use super::{Group, number, one, read, rng, scalar, wire};

#[test]
fn public_keys_outside_the_subgroup_are_rejected() {
    let Group { p, q, g } = Group::ours();
    let good = wire(&g);
    assert!(VerifyingKey::from_bytes(&good).is_ok());
    let two = BigUint::from(2u32);
    let cofactor = two.modpow(&q, &p);
    for outside in [BigUint::ZERO, one(), &p - 1u32, p.clone(), &p + 1u32, two, &p - &g, g * cofactor % &p] {
        assert_eq!(VerifyingKey::from_bytes(&wire(&outside)), Err(InvalidKey));
    }
    assert_eq!(VerifyingKey::from_bytes(&good[1..]), Err(InvalidKey));
    assert_eq!(VerifyingKey::from_bytes(&[&[0], good.as_slice()].concat()), Err(InvalidKey));
    assert_eq!(VerifyingKey::from_bytes(&[]), Err(InvalidKey));
    assert_eq!(VerifyingKey::from_kept_bytes(&good), VerifyingKey::from_bytes(&good));
    assert_eq!(
        VerifyingKey::from_kept_bytes(&[0; 384]),
        Err(InvalidKey),
        "stored keys are range-checked too"
    );
}

#[test]
fn out_of_range_private_keys_are_rejected() {
    let refused = |x: &BigUint| SigningKey::from_secret(&Secret::new(scalar(x))).is_err();
    let q = number(params::Q);
    assert!(refused(&BigUint::ZERO) && refused(&q) && refused(&(&q + 1u32)));
    assert!(!refused(&one()) && !refused(&(q - 1u32)));
}

#[test]
fn signatures_out_of_range_are_refused() {
    let Group { p, q, g } = Group::ours();
    assert!(read(&(g.clone(), one())).is_ok() && read(&(g.clone(), &q - 1u32)).is_ok());
    for s in [BigUint::ZERO, q.clone(), &q + 1u32] {
        assert_eq!(read(&(g.clone(), s)), Err(VerificationFailed));
    }
    for r in [BigUint::ZERO, one(), &p - 1u32, p.clone(), &p + 1u32, &q * 5u32] {
        assert_eq!(read(&(r, one())), Err(VerificationFailed));
    }
    let bytes = [wire(&g), scalar(&one()).to_vec()].concat();
    assert!(Signature::from_bytes(&bytes).is_ok());
    assert_eq!(Signature::from_bytes(&bytes[1..]), Err(VerificationFailed));
    assert_eq!(Signature::from_bytes(&[bytes.as_slice(), &[0]].concat()), Err(VerificationFailed));
    assert_eq!(Signature::from_bytes(&[]), Err(VerificationFailed));
}

/// A key exchange responder with selectable defences. It replies to each share with a hash of the shared secret.
#[derive(Clone, Copy)]
struct Exchange {
    /// Uses a safe prime, whose only small subgroup has order 2, instead of the signature group's p.
    safe_prime: bool,
    /// Requires 1 < share < p - 1.
    ranges: bool,
    /// Uses a new private exponent for each exchange.
    fresh: bool,
}

impl Exchange {
    fn group(self) -> Group {
        if self.safe_prime { Group::safe_prime() } else { Group::ours() }
    }

    /// Returns the responder's reply to `share` in exchange `n`, as the attacker observes it.
    fn answer(self, n: usize, share: &BigUint) -> Option<[u8; 32]> {
        let p = self.group().p;
        let inside = *share > one() && *share < &p - 1u32;
        (inside || !self.ranges).then(|| tag(&share.modpow(&self.exponent(n), &p)))
    }

    fn exponent(self, n: usize) -> BigUint {
        let n = if self.fresh { u8::try_from(n).unwrap() } else { 0 };
        BigUint::from_bytes_be(&Sha256::digest([n]))
    }

    /// Runs the small-subgroup attack (Lim and Lee 1997). Returns m, where the attacker learns the next private
    /// exponent modulo m.
    fn leaks(self) -> u32 {
        let Group { p, .. } = self.group();
        let orders = [2u32, 3, 11, 401].into_iter().filter(|order| (&p - 1u32) % order == BigUint::ZERO);
        let mut learned = 1;
        for (n, order) in orders.enumerate() {
            let share = self.group().root_of_one(order);
            let Some(seen) = self.answer(n, &share) else { continue };
            let residue = (0..order).find(|e| tag(&share.modpow(&BigUint::from(*e), &p)) == seen).unwrap();
            if self.exponent(100) % order == BigUint::from(residue) {
                learned *= order;
            }
        }
        learned
    }
}

fn tag(secret: &BigUint) -> [u8; 32] {
    Sha256::digest(secret.to_bytes_be()).into()
}

/// Each reply reveals a reused private exponent modulo one more small factor of p - 1.
#[test]
fn small_order_shares_leak_a_static_exponent() {
    let none = Exchange { safe_prime: false, ranges: false, fresh: false };
    assert_eq!(none.leaks(), 2 * 3 * 11 * 401);
    assert_eq!(
        Exchange { ranges: true, ..none }.leaks(),
        3 * 11 * 401,
        "shares of odd order pass the range check"
    );
    assert_eq!(Exchange { safe_prime: true, ..none }.leaks(), 2);
    assert_eq!(Exchange { safe_prime: true, ranges: true, ..none }.leaks(), 1);
    assert!(Exchange { fresh: true, ..none }.leaks() < 401, "a leak does not apply to a fresh exponent");
}

/// Shares in the subgroup of order 2, or outside the field, would give a predictable secret.
#[test]
fn small_order_shares_are_refused() {
    let p = number(params::FFDHE3072);
    let agree = |share: &[u8]| kem::Ephemeral::generate(&mut rng()).agree(share);
    let nameable = [BigUint::ZERO, one(), &p - 1u32];
    for share in [BigUint::ZERO, one(), &p - 1u32, p.clone(), &p + 1u32] {
        let unchecked = share.modpow(&BigUint::from_bytes_be(&Sha256::digest("any exponent")), &p);
        assert!(nameable.contains(&unchecked));
        assert_eq!(agree(&wire(&share)), Err(InvalidShare));
    }
    assert_eq!(agree(&wire(&((one() << 3072) - 1u32))), Err(InvalidShare));
    assert!(agree(&wire(&BigUint::from(2u32))).is_ok() && agree(&wire(&(&p - 2u32))).is_ok());
    assert_eq!(agree(&[2; 383]), Err(InvalidShare));
    assert_eq!(agree(&[2; 385]), Err(InvalidShare));
}

/// Covers every encoding of the points that give an all-zero secret, from Langley's and Bernstein's list.
#[test]
fn x25519_shares_of_small_order_are_refused() {
    for point in [
        "0000000000000000000000000000000000000000000000000000000000000000",
        "0100000000000000000000000000000000000000000000000000000000000000",
        "e0eb7a7c3b41b8ae1656e3faf19fc46ada098deb9c32b1fd866205165f49b800",
        "5f9c95bca3508c24b1d0b1559c83ef5b04445cc4581c8e86d8224eddd09f1157",
        "ecffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
        "edffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
        "eeffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
    ] {
        let mut share: [u8; 32] = hex::decode(point).unwrap().try_into().unwrap();
        for _ in 0..2 {
            assert_eq!(x25519_dalek::x25519([9; 32], share), [0; 32]);
            assert_eq!(exchange::Ephemeral::generate(&mut rng()).agree(&share), Err(InvalidShare));
            share[31] ^= 0x80;
        }
    }
    assert_eq!(exchange::Ephemeral::generate(&mut rng()).agree(&[9; 31]), Err(InvalidShare));
}

/// Without strict verification, anyone can forge signatures for the identity point as a public key.
#[test]
fn ed25519_keys_of_small_order_are_refused() {
    let mut neutral = [0; 32];
    neutral[0] = 1;
    let mut forged = [0x66; 64]; // R = the base point, s = 1
    forged[0] = 0x58;
    forged[32..].copy_from_slice(&neutral);
    let lax = ed25519_dalek::VerifyingKey::from_bytes(&neutral).unwrap();
    assert!(ed25519_dalek::Verifier::verify(&lax, b"anything", &forged.into()).is_ok());
    assert_eq!(identity::VerifyingKey::from_bytes(&neutral), Err(InvalidKey));

    // y = p + 3 is a non-canonical encoding of the point with y = 3.
    let mut canonical = [0; 32];
    canonical[0] = 3;
    let mut alias = [0xff; 32];
    (alias[0], alias[31]) = (0xf0, 0x7f);
    assert!(ed25519_dalek::VerifyingKey::from_bytes(&alias).is_ok());
    assert!(identity::VerifyingKey::from_bytes(&canonical).is_ok());
    assert_eq!(identity::VerifyingKey::from_bytes(&alias), Err(InvalidKey));
    assert_eq!(identity::VerifyingKey::from_bytes(&canonical[1..]), Err(InvalidKey));
}

/// A signer can choose the identity point as R. Implementations disagree on such signatures; strict verification
/// rejects them.
#[test]
fn ed25519_commitments_of_small_order_are_refused() {
    let key = identity::SigningKey::generate(&mut rng());
    let dalek = ed25519_dalek::SigningKey::from_bytes(key.to_secret().expose());
    let order = (one() << 252) + number("14def9dea2f79cd65812631a5cf5d3ed");
    let message = framed("test", &[b"message"]);
    let mut neutral = [0; 32];
    neutral[0] = 1;

    let hashed = [&neutral, dalek.verifying_key().as_bytes(), message.as_slice()].concat();
    let h = BigUint::from_bytes_le(&Sha512::digest(hashed));
    let mut a = dalek.to_scalar_bytes();
    a[0] &= 0xf8;
    a[31] = a[31] & 0x7f | 0x40;
    let s = h * BigUint::from_bytes_le(&a) % order;
    let mut bytes = [neutral, scalar(&s)].concat();
    bytes[32..].reverse();

    let signature = ed25519_dalek::Signature::from_slice(&bytes).unwrap();
    assert!(ed25519_dalek::Verifier::verify(&dalek.verifying_key(), &message, &signature).is_ok());
    let signature = identity::Signature::from_bytes(&bytes).unwrap();
    assert_eq!(key.verifying_key().verify("test", &[b"message"], &signature), Err(VerificationFailed));
}
