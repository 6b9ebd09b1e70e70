//! The one place that draws randomness from the operating system.

use rand_core::{Rng, UnwrapErr};

/// The operating system's generator. It panics if the system has no randomness to give: no key may be made then.
pub type SystemRng = UnwrapErr<getrandom::SysRng>;

/// A handle on it.
#[must_use]
pub const fn system_rng() -> SystemRng {
    UnwrapErr(getrandom::SysRng)
}

/// Random bytes from the operating system.
#[must_use]
pub fn random_bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    system_rng().fill_bytes(&mut bytes);
    bytes
}
