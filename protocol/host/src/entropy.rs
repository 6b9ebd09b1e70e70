//! The only module that obtains entropy from the operating system's CSPRNG.

use rand_core::{Rng, UnwrapErr};

/// The operating system's random number generator. It panics if randomness is unavailable, because no key could be
/// generated safely.
pub type SystemRng = UnwrapErr<getrandom::SysRng>;

/// Returns a handle to the operating system's random number generator.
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
