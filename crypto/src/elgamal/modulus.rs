//! Multiplication and exponentiation modulo a 3072-bit prime, with two interchangeable backends.
//!
//! `AwsLc` (feature `aws-lc`) is faster but needs a C compiler; `Portable` is `no_std` Rust. Both use Montgomery form
//! with R = 2^3072, so their precomputed tables are compatible.

use crypto_bigint::{Odd, U3072, Uint};

#[cfg(feature = "aws-lc")]
mod aws_lc;
#[cfg(any(test, not(feature = "aws-lc")))]
mod portable;

#[cfg(feature = "aws-lc")]
pub(super) use aws_lc::AwsLc as Backend;
#[cfg(not(feature = "aws-lc"))]
pub(super) use portable::Portable as Backend;

const LIMBS: usize = U3072::LIMBS;

/// Arithmetic modulo an odd number of exactly 3072 bits. Operations are constant-time in all inputs except the modulus,
/// unless their name indicates otherwise.
pub(super) trait Modulus: Sized {
    fn new(modulus: &Odd<U3072>) -> Self;

    /// The product of two numbers in Montgomery form.
    fn mul(&self, a: &U3072, b: &U3072) -> U3072;

    /// The square of a number in Montgomery form.
    fn square(&self, a: &U3072) -> U3072 {
        self.mul(a, a)
    }

    /// Computes `base ^ exponent` for a base below the modulus. Neither the base nor the result is in Montgomery form.
    /// The running time depends on the exponent's type, not its value.
    fn pow<const E: usize>(&self, base: &U3072, exponent: &Uint<E>) -> U3072;

    fn to_montgomery(&self, ordinary: &U3072) -> U3072;

    fn to_ordinary(&self, montgomery: &U3072) -> U3072 {
        self.mul(montgomery, &U3072::ONE)
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use crypto_bigint::{U256, U320};
    use num_bigint::BigUint;
    use proptest::prelude::*;

    use super::{portable::Portable, *};
    use crate::elgamal::{
        params,
        powers::{FixedBase, OddPowers, public_product},
    };

    /// Returns the result of each backend operation and table-based exponentiation, for inputs below p.
    fn answers<M: Modulus>(p: &Odd<U3072>, [a, b]: [&U3072; 2], e: &U256, f: &U320) -> [U3072; 8] {
        let modulus = M::new(p);
        let (x, y) = (modulus.to_montgomery(a), modulus.to_montgomery(b));
        let bases = [a, b].map(|base| OddPowers::new(&modulus, base, 5));
        [
            modulus.to_ordinary(&modulus.mul(&x, &y)),
            modulus.to_ordinary(&modulus.square(&x)),
            modulus.pow(a, e),
            modulus.pow(b, f),
            FixedBase::<1>::new(&modulus, a, U320::BITS).pow(&modulus, f),
            FixedBase::<8>::new(&modulus, b, U320::BITS).pow(&modulus, f),
            FixedBase::<8>::new(&modulus, a, U256::BITS).pow(&modulus, e),
            public_product(&modulus, [(&bases[0], e), (&bases[1], &f.resize())]),
        ]
    }

    /// Computes the expected results with num-bigint, which shares no code with either backend.
    fn expected(p: &Odd<U3072>, [a, b]: [&U3072; 2], e: &U256, f: &U320) -> [U3072; 8] {
        fn big<const N: usize>(number: &Uint<N>) -> BigUint {
            BigUint::from_bytes_be(&number.to_be_bytes())
        }
        let low = big(&f.resize::<{ U256::LIMBS }>());
        let (p, a, b, e, f) = (big(p.as_ref()), big(a), big(b), big(e), big(f));
        [
            &a * &b % &p,
            &a * &a % &p,
            a.modpow(&e, &p),
            b.modpow(&f, &p),
            a.modpow(&f, &p),
            b.modpow(&f, &p),
            a.modpow(&e, &p),
            a.modpow(&e, &p) * b.modpow(&low, &p) % &p,
        ]
        .map(|number| U3072::from_be_hex(&alloc::format!("{number:0768x}")))
    }

    fn agree(p: &str, numbers: [U3072; 2], e: U256, f: U320) {
        let p = Odd::new(U3072::from_be_hex(p)).unwrap();
        let [a, b] = numbers.map(|number| number.rem(p.as_nz_ref()));
        let expected = expected(&p, [&a, &b], &e, &f);
        assert_eq!(answers::<Portable>(&p, [&a, &b], &e, &f), expected);
        #[cfg(feature = "aws-lc")]
        assert_eq!(answers::<Backend>(&p, [&a, &b], &e, &f), expected);
    }

    #[test]
    fn backends_agree_on_boundary_values() {
        for p in [params::P, params::FFDHE3072] {
            for number in
                [U3072::ZERO, U3072::ONE, U3072::from_u8(2), U3072::from_be_hex(p).wrapping_sub(&U3072::ONE)]
            {
                for exponent in [U256::ZERO, U256::ONE, U256::from_u8(31), U256::from_u8(32), U256::MAX] {
                    agree(p, [number, U3072::from_u8(3)], exponent, exponent.resize());
                    agree(p, [U3072::MAX, number], exponent, U320::MAX);
                }
            }
        }
    }

    fn number<const N: usize>() -> impl Strategy<Value = Uint<N>> {
        proptest::collection::vec(any::<u8>(), Uint::<N>::BYTES)
            .prop_map(|bytes: Vec<u8>| Uint::from_be_slice(&bytes))
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(24) })]

        #[test]
        fn the_backends_agree(ours: bool, a in number(), b in number(), e in number(), f in number()) {
            agree(if ours { params::P } else { params::FFDHE3072 }, [a, b], e, f);
        }
    }
}
