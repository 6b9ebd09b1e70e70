//! ElGamal signatures and key encapsulation (KEM), used for patient logins. The module is independent of the login
//! messages: the caller supplies the role and the keys that a signature binds.
//!
//! Signatures use ElGamal's equation in a DSA group, which short exponents require to be safe. The hash covers the key,
//! the role and the commitment. Constructing a [`VerifyingKey`] or [`Signature`] enforces the checks that prevent the
//! known attacks; `tests/attacks.rs` runs those attacks against weaker variants. Neither the signatures nor the KEM are
//! quantum-resistant.
//!
//! Exponents, nonces and their inverses are handled in constant time and wiped. The stack temporaries of crypto-bigint
//! are not wiped.

pub(crate) mod group;
pub mod kem;
mod modulus;
pub(crate) mod nonce;
pub mod params;
mod powers;
mod signature;

pub use group::prepare;
pub use signature::{Signature, SigningKey, VerifyingKey};
