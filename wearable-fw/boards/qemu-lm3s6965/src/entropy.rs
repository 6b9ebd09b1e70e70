//! TEST ONLY random number generator, because this board has no entropy source. A real board must replace this file
//! with its hardware generator; as a safeguard, the build fails unless a test seed is set.
//!
//! The output is SHA-256 over the seed, the boot count stored in EEPROM and a counter. Nonces never repeat, but anyone
//! with the image can derive every key.

use core::convert::Infallible;

use rand_core::{TryCryptoRng, TryRng};
use sha2::{Digest, Sha256};

const SEED: &str = env!(
    "VITALWARD_TEST_ONLY_SEED",
    "no source of randomness: use the chip's true random number generator in src/entropy.rs. For an insecure test \
     image, build in the board's folder, whose .cargo/config.toml sets a publicly known seed"
);

/// A predictable substitute for a random number generator.
#[derive(Debug)]
pub(crate) struct Known {
    purpose: &'static str,
    start: u32,
    blocks: u64,
}

/// Returns the random number generator for the given boot count.
pub(crate) const fn of_start(start: u32) -> Known {
    Known { purpose: "start", start, blocks: 0 }
}

/// Returns the generator for values that a manufacturer sets per device. On this board, all devices get the same
/// values.
pub(crate) const fn of_maker(purpose: &'static str) -> Known {
    Known { purpose, start: 0, blocks: 0 }
}

impl Known {
    fn words<const N: usize>(&mut self) -> Result<[u8; N], Infallible> {
        let mut bytes = [0; N];
        self.try_fill_bytes(&mut bytes).map(|()| bytes)
    }
}

impl TryRng for Known {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        self.words().map(u32::from_le_bytes)
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        self.words().map(u64::from_le_bytes)
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        for bytes in bytes.chunks_mut(32) {
            let mut hash = Sha256::new();
            for part in [SEED.as_bytes(), self.purpose.as_bytes()] {
                hash.update(part.len().to_le_bytes());
                hash.update(part);
            }
            hash.update(self.start.to_le_bytes());
            hash.update(self.blocks.to_le_bytes());
            self.blocks += 1;
            bytes.iter_mut().zip(hash.finalize()).for_each(|(byte, random)| *byte = random);
        }
        Ok(())
    }
}

impl TryCryptoRng for Known {}
