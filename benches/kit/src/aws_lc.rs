//! The baseline for modular exponentiation: AWS-LC's `BN_mod_exp_mont_consttime` with a precomputed Montgomery context,
//! as in AWS-LC's own RSA and DH code.

#![expect(unsafe_code, reason = "calls AWS-LC's C API, because aws-lc-rs does not offer bare exponentiation")]

use aws_lc_sys::{
    BIGNUM, BN_CTX, BN_CTX_free, BN_CTX_new, BN_MONT_CTX, BN_MONT_CTX_free, BN_MONT_CTX_new_for_modulus,
    BN_bin2bn, BN_bn2bin_padded, BN_clear_free, BN_mod_exp_mont_consttime,
};

/// A modular exponentiation that can be run repeatedly. It exclusively owns all its pointers, which stay valid until it
/// is dropped.
#[derive(Debug)]
pub struct ModExp {
    base: *mut BIGNUM,
    exponent: *mut BIGNUM,
    modulus: *mut BIGNUM,
    power: *mut BIGNUM,
    prepared: *mut BN_MONT_CTX,
    scratch: *mut BN_CTX,
    length: usize,
}

impl ModExp {
    /// Prepares `base ^ exponent` modulo an odd `modulus`. All are big-endian, and `base < modulus`.
    ///
    /// # Panics
    /// If allocation fails or a number is out of range.
    #[must_use]
    pub fn new(base: &[u8], exponent: &[u8], modulus: &[u8]) -> Self {
        let number = |bytes: &[u8]| {
            // SAFETY: the pointer and length come from one slice. Passing null allocates a new number, which `Self`
            // then owns.
            let number = unsafe { BN_bin2bn(bytes.as_ptr(), bytes.len(), std::ptr::null_mut()) };
            assert!(!number.is_null());
            number
        };
        let modulus_number = number(modulus);
        // SAFETY: the call has no arguments, and `Self` owns the result.
        let scratch = unsafe { BN_CTX_new() };
        assert!(!scratch.is_null());
        // SAFETY: both pointers are valid (checked above) and only read or used as scratch space. `Self` owns the
        // result.
        let prepared = unsafe { BN_MONT_CTX_new_for_modulus(modulus_number, scratch) };
        assert!(!prepared.is_null());
        Self {
            base: number(base),
            exponent: number(exponent),
            modulus: modulus_number,
            power: number(&[]),
            prepared,
            scratch,
            length: modulus.len(),
        }
    }

    /// Computes the power once, without converting the result to bytes, as AWS-LC's own protocols do.
    ///
    /// # Panics
    /// If AWS-LC runs out of memory.
    pub fn run(&mut self) {
        // SAFETY: all six pointers are valid and owned by `self`, which is borrowed exclusively. `prepared` was built
        // from `modulus`.
        let done = unsafe {
            BN_mod_exp_mont_consttime(
                self.power,
                self.base,
                self.exponent,
                self.modulus,
                self.scratch,
                self.prepared,
            )
        };
        assert_eq!(done, 1);
    }

    /// Returns the last computed power, big-endian and padded to the length of the modulus.
    ///
    /// # Panics
    /// Never, because the power is less than the modulus.
    #[must_use]
    pub fn power(&self) -> Vec<u8> {
        let mut bytes = vec![0; self.length];
        // SAFETY: the pointer and length come from one vector, and `power` is valid.
        let done = unsafe { BN_bn2bin_padded(bytes.as_mut_ptr(), bytes.len(), self.power) };
        assert_eq!(done, 1);
        bytes
    }
}

impl Drop for ModExp {
    fn drop(&mut self) {
        // SAFETY: each pointer was allocated by the matching function in `new`, is freed once and is not used
        // afterwards.
        unsafe {
            for number in [self.base, self.exponent, self.modulus, self.power] {
                BN_clear_free(number);
            }
            BN_MONT_CTX_free(self.prepared);
            BN_CTX_free(self.scratch);
        }
    }
}

#[cfg(test)]
mod tests {
    use num_bigint::BigUint;

    use super::*;

    #[test]
    fn modexp_matches_num_bigint() {
        let [base, exponent, modulus] = [[0x31_u8; 48], [0xa5; 48], [0xc7; 48]];
        let mut power = ModExp::new(&base, &exponent[..32], &modulus);
        power.run();
        let expected = BigUint::from_bytes_be(&base)
            .modpow(&BigUint::from_bytes_be(&exponent[..32]), &BigUint::from_bytes_be(&modulus));
        assert_eq!(BigUint::from_bytes_be(&power.power()), expected);
    }
}
