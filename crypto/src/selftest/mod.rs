//! The cryptographic self-test: known-answer vectors for every primitive, mostly from third parties, run against the
//! production code. [`SUITES`] lists all tests, and each [`Suite`] embeds its vectors.
//!
//! This crate frames its inputs, but third-party vectors are unframed, so they run through the `*_bare` functions.
//! Vectors from independent Python scripts test the constructions built on top. Vectors for unsupported features, such
//! as other nonce lengths or truncated tags, are skipped and counted by reason. Timing is left to the caller.

mod aead;
mod case;
mod dsa;
mod ed25519;
mod elgamal;
mod framing;
mod group;
mod hash;
mod hkdf;
mod hmac;
mod ml_kem;
mod pake;
mod suites;
mod x25519;

use alloc::{collections::BTreeMap, string::String, vec::Vec};

use thiserror::Error;

use self::case::{Case, Outcome, VectorError};
pub use self::suites::SUITES;

/// The known-answer vectors for one primitive from one source.
#[derive(Debug, Clone, Copy)]
pub struct Suite {
    /// The name of the primitive under test.
    pub name: &'static str,
    /// The source of the test vectors.
    pub origin: &'static str,
    /// The primitive's use in Vitalward.
    pub used_for: &'static str,
    /// The sizes of the primitive's keys, nonces, tags, shares or signatures, in bytes.
    pub sizes: &'static str,
    vectors: &'static str,
    read: fn(&str) -> Result<Vec<Case>, VectorError>,
    check: fn(&Case) -> Result<Outcome, VectorError>,
}

impl Suite {
    /// Checks every vector, stopping at the first mismatch.
    ///
    /// # Errors
    /// [`Failure`] if a result is wrong, the vectors cannot be parsed, or no vector was run.
    pub fn run(&self) -> Result<Tally, Failure> {
        let failure = |case: &str, wrong: VectorError| Failure {
            suite: self.name,
            origin: self.origin,
            case: case.into(),
            what: wrong.0,
        };
        let mut tally = Tally::default();
        for case in (self.read)(self.vectors).map_err(|wrong| failure("all vectors", wrong))? {
            match (self.check)(&case).map_err(|wrong| failure(&case.name, wrong))? {
                Outcome::Right => tally.run += 1,
                Outcome::Skipped(reason) => *tally.skipped.entry(reason).or_default() += 1,
            }
        }
        if tally.run == 0 {
            return Err(failure("all vectors", VectorError::new("no vector was run")));
        }
        Ok(tally)
    }

    /// Replaces the suite's vectors with others in the same format, so that tests can make it fail.
    #[must_use]
    pub const fn with_vectors(self, vectors: &'static str) -> Self {
        Self { vectors, ..self }
    }

    /// Returns the unparsed vectors: JSON or `NAME = value` lines.
    #[must_use]
    pub const fn vectors(&self) -> &'static str {
        self.vectors
    }
}

/// The numbers of passed and skipped test vectors.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tally {
    /// Number of vectors that passed.
    pub run: usize,
    /// Number of vectors skipped as unsupported, by reason.
    pub skipped: BTreeMap<&'static str, usize>,
}

/// A failed self-test. The affected primitive must not be used.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{suite} ({origin}), {case}: {what}")]
pub struct Failure {
    /// The suite's name.
    pub suite: &'static str,
    /// The source of the test vectors.
    pub origin: &'static str,
    /// The vector's number and its author's comment.
    pub case: String,
    /// A description of the mismatch.
    pub what: String,
}
