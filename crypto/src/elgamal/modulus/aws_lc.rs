//! Montgomery arithmetic using AWS-LC, and this library's only `unsafe` code. It uses a few functions from
//! `openssl/bn.h`, on fixed-width numbers only.
#![expect(unsafe_code, reason = "calls AWS-LC's C API; each block has a SAFETY comment")]

use core::{ffi::c_int, marker::PhantomData, ptr::NonNull};

use aws_lc_sys::{
    BIGNUM, BN_CTX, BN_CTX_free, BN_CTX_new, BN_FLG_STATIC_DATA, BN_MONT_CTX, BN_MONT_CTX_free,
    BN_MONT_CTX_new_for_modulus, BN_mod_exp_mont_consttime, BN_mod_mul_montgomery, bignum_st,
};
use crypto_bigint::{Odd, U3072, Uint, modular::FixedMontyParams};

use super::{LIMBS, Modulus};

/// A modulus with AWS-LC's precomputed Montgomery context.
pub(in crate::elgamal) struct AwsLc {
    modulus: U3072,
    montgomery: NonNull<BN_MONT_CTX>,
    r_squared: U3072,
}

// SAFETY: this value exclusively owns `montgomery` and never modifies it after `new`. The methods use it only through
// `const` pointers, for which AWS-LC documents `BN_MONT_CTX` as thread-safe.
unsafe impl Send for AwsLc {}
// SAFETY: shared access only reads the `BN_MONT_CTX`, which AWS-LC documents as thread-safe.
unsafe impl Sync for AwsLc {}

impl Modulus for AwsLc {
    fn new(modulus: &Odd<U3072>) -> Self {
        let scratch = Scratch::new();
        // SAFETY: the `BIGNUM` and `scratch` are valid for the whole call, and AWS-LC copies the modulus.
        let montgomery =
            unsafe { BN_MONT_CTX_new_for_modulus(Number::read(modulus.as_ref()).as_ptr(), scratch.as_ptr()) };
        let parameters = FixedMontyParams::new_vartime(*modulus);
        Self { modulus: *modulus.as_ref(), montgomery: allocated(montgomery), r_squared: *parameters.r2() }
    }

    fn mul(&self, a: &U3072, b: &U3072) -> U3072 {
        let scratch = Scratch::new();
        let mut product = U3072::ZERO;
        // SAFETY: all three numbers are valid and as wide as the modulus. Only `product` is written, and it is not
        // aliased. Both contexts are valid, and `montgomery` is only read.
        let done = unsafe {
            BN_mod_mul_montgomery(
                Number::write(&mut product).as_mut_ptr(),
                Number::read(a).as_ptr(),
                Number::read(b).as_ptr(),
                self.montgomery.as_ptr(),
                scratch.as_ptr(),
            )
        };
        succeeded(done);
        product
    }

    fn pow<const E: usize>(&self, base: &U3072, exponent: &Uint<E>) -> U3072 {
        let scratch = Scratch::new();
        let mut power = U3072::ZERO;
        // SAFETY: all numbers and contexts are valid, and the only number written is the unaliased `power`. AWS-LC
        // rejects a `base` that is not below the modulus, and wipes its own table.
        let done = unsafe {
            BN_mod_exp_mont_consttime(
                Number::write(&mut power).as_mut_ptr(),
                Number::read(base).as_ptr(),
                Number::read(exponent).as_ptr(),
                Number::read(&self.modulus).as_ptr(),
                scratch.as_ptr(),
                self.montgomery.as_ptr(),
            )
        };
        succeeded(done);
        power
    }

    fn to_montgomery(&self, ordinary: &U3072) -> U3072 {
        self.mul(ordinary, &self.r_squared)
    }
}

impl Drop for AwsLc {
    fn drop(&mut self) {
        // SAFETY: `new` allocated the context, this value owns it exclusively, and it is not used again.
        unsafe { BN_MONT_CTX_free(self.montgomery.as_ptr()) }
    }
}

/// A `BIGNUM` backed by borrowed words. `BN_FLG_STATIC_DATA` stops AWS-LC from reallocating or freeing them, and `dmax`
/// bounds its writes, so an oversized result is an error rather than a buffer overflow.
struct Number<'words> {
    bignum: BIGNUM,
    words: PhantomData<&'words mut [u64]>,
}

impl<'words> Number<'words> {
    /// Borrows `number` read-only. Pass the result only to `const` parameters of AWS-LC.
    fn read<const N: usize>(number: &'words Uint<N>) -> Self {
        Self::over::<N>(number.as_words().as_ptr().cast_mut())
    }

    fn write(number: &'words mut U3072) -> Self {
        Self::over::<LIMBS>(number.as_mut_words().as_mut_ptr())
    }

    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_possible_wrap,
        reason = "the word count N is at most 48, so it fits in a C int"
    )]
    fn over<const N: usize>(words: *mut u64) -> Self {
        let bignum = bignum_st {
            d: words,
            width: N as c_int,
            dmax: N as c_int,
            neg: 0,
            flags: BN_FLG_STATIC_DATA as c_int,
        };
        Self { bignum, words: PhantomData }
    }

    fn as_ptr(&self) -> *const BIGNUM {
        &raw const self.bignum
    }

    fn as_mut_ptr(&mut self) -> *mut BIGNUM {
        &raw mut self.bignum
    }
}

/// AWS-LC's scratch space for temporary numbers, which it wipes when freed.
struct Scratch(NonNull<BN_CTX>);

impl Scratch {
    fn new() -> Self {
        // SAFETY: `BN_CTX_new` has no preconditions.
        Self(allocated(unsafe { BN_CTX_new() }))
    }

    fn as_ptr(&self) -> *mut BN_CTX {
        self.0.as_ptr()
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // SAFETY: `new` allocated the context, this value owns it exclusively, and it is not used again.
        unsafe { BN_CTX_free(self.0.as_ptr()) }
    }
}

/// Panics if an AWS-LC allocation returned null. Running out of memory is fatal, as for Rust's own allocations.
fn allocated<T>(pointer: *mut T) -> NonNull<T> {
    #[expect(clippy::expect_used, reason = "allocation failure is fatal, as elsewhere in Rust")]
    NonNull::new(pointer).expect("out of memory")
}

/// Asserts that an AWS-LC call succeeded. With inputs in range, only allocation can fail.
fn succeeded(done: c_int) {
    assert_eq!(done, 1, "AWS-LC failed: out of memory or input out of range");
}
