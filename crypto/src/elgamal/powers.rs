//! Table-based modular exponentiation: fixed-base powers for secret exponents, and multi-exponentiation for public
//! ones.

use alloc::{boxed::Box, vec::Vec};
use core::array;

use crypto_bigint::{U256, U3072, Uint, Word};
use subtle::ConstantTimeEq;

use super::modulus::Modulus;

/// Exponent bits processed per multiplication.
const WINDOW: u32 = 5;
const ROW: usize = 1 << WINDOW;

/// A table of `base ^ (d * 32^(i * STRIDE))` for all d < 32, in Montgomery form. Each 12 KiB row serves `STRIDE` windows
/// of a secret exponent. A power costs one multiplication per window, plus `5 * (STRIDE - 1)` squarings.
pub(super) struct FixedBase<const STRIDE: u32> {
    rows: Box<[[U3072; ROW]]>,
}

impl<const STRIDE: u32> FixedBase<STRIDE> {
    /// Builds the table for `base` (not in Montgomery form) and exponents of up to `exponent_bits` bits.
    pub(super) fn new(modulus: &impl Modulus, base: &U3072, exponent_bits: u32) -> Self {
        let one = modulus.to_montgomery(&U3072::ONE);
        let mut base = modulus.to_montgomery(base);
        let row = |_| {
            let mut power = one;
            let row = array::from_fn(|_| {
                let this = power;
                power = modulus.mul(&power, &base);
                this
            });
            base = (1..STRIDE).fold(power, |power, _| shift_window(modulus, power));
            row
        };
        Self { rows: (0..exponent_bits.div_ceil(WINDOW * STRIDE)).map(row).collect() }
    }

    /// Computes `base ^ exponent` in constant time by reading every table entry. The result is not in Montgomery form.
    pub(super) fn pow<const E: usize>(&self, modulus: &impl Modulus, exponent: &Uint<E>) -> U3072 {
        let mut power = None;
        for window in (0..STRIDE).rev() {
            power = power.map(|power| shift_window(modulus, power));
            let shifts = (window * WINDOW..Uint::<E>::BITS).step_by((WINDOW * STRIDE) as usize);
            for (row, shift) in self.rows.iter().zip(shifts) {
                let digit =
                    exponent.shr_vartime(shift).as_words().first().copied().unwrap_or(0) % ROW as Word;
                let factor = select(row, digit);
                power = Some(power.map_or(factor, |power| modulus.mul(&power, &factor)));
            }
        }
        power.map_or(U3072::ONE, |power| modulus.to_ordinary(&power))
    }
}

/// Computes `power ^ 32`, which shifts its exponent left by one window.
fn shift_window(modulus: &impl Modulus, power: U3072) -> U3072 {
    (0..WINDOW).fold(power, |power, _| modulus.square(&power))
}

/// Returns `row[digit]` in constant time: no branch or memory address depends on `digit`.
fn select(row: &[U3072; ROW], digit: Word) -> U3072 {
    let mut selected = U3072::ZERO;
    for (index, entry) in (0..).zip(row) {
        let mask = Word::from(digit.ct_eq(&index).unwrap_u8()).wrapping_neg();
        for (word, entry) in selected.as_mut_words().iter_mut().zip(entry.as_words()) {
            *word |= entry & mask;
        }
    }
    selected
}

/// A table of the powers of a base for all odd exponents below 2^window, in Montgomery form. For public exponents only.
pub(super) struct OddPowers {
    powers: Vec<U3072>,
    window: u32,
}

impl OddPowers {
    /// Precomputes the 2^(window - 1) odd powers of `base`, which is not in Montgomery form.
    pub(super) fn new(modulus: &impl Modulus, base: &U3072, window: u32) -> Self {
        let base = modulus.to_montgomery(base);
        let square = modulus.square(&base);
        let next = |power: &U3072| Some(modulus.mul(power, &square));
        Self { powers: core::iter::successors(Some(base), next).take(1 << (window - 1)).collect(), window }
    }
}

/// Computes the product of all `base ^ exponent` with shared squarings (Straus's method). The result is not in
/// Montgomery form. For public inputs only: timing and memory accesses depend on the exponents.
pub(super) fn public_product<const N: usize>(
    modulus: &impl Modulus,
    factors: [(&OddPowers, &U256); N],
) -> U3072 {
    let steps = factors.map(|(base, exponent)| sliding_windows(base, exponent));
    let mut product: Option<U3072> = None;
    for position in (0..U256::BITS as usize).rev() {
        product = product.map(|product| modulus.square(&product));
        for factor in steps.iter().filter_map(|steps| *steps.get(position)?) {
            product = Some(product.map_or(*factor, |product| modulus.mul(&product, factor)));
        }
    }
    product.map_or(U3072::ONE, |product| modulus.to_ordinary(&product))
}

/// Splits `exponent` into odd-valued sliding windows. Returns the table entry, if any, to multiply by at each bit
/// position.
fn sliding_windows<'a>(base: &'a OddPowers, exponent: &U256) -> Vec<Option<&'a U3072>> {
    let mut steps = alloc::vec![None; U256::BITS as usize];
    let mut position = 0;
    while let Some(step) = steps.get_mut(position as usize) {
        let rest = exponent.shr_vartime(position);
        if rest.bit_vartime(0) {
            let digit = rest.as_words().first().copied().unwrap_or(0) % (1 << base.window);
            *step = usize::try_from(digit / 2).ok().and_then(|index| base.powers.get(index));
            position += base.window;
        } else {
            position += 1;
        }
    }
    steps
}
