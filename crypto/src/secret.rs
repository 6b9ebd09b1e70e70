//! Secret bytes tagged with their purpose. A [`Secret`] is stored on the heap, so moving it leaves no copy. It is wiped
//! (zeroised) on drop, compared in constant time and redacted in `Debug`. Its purpose is a type parameter, so using a
//! key for the wrong purpose is a compile error.

use alloc::boxed::Box;
use core::{fmt, marker::PhantomData};

use rand_core::CryptoRng;
use subtle::ConstantTimeEq;
use zeroize::{Zeroize, ZeroizeOnDrop};

/// A marker type that identifies the purpose of a secret.
pub trait Purpose {
    /// The name that `Debug` prints.
    const NAME: &'static str;
}

/// `N` secret bytes with one purpose.
///
/// Using a key for a different purpose does not compile:
/// ```compile_fail,E0308
/// use vitalward_crypto::{Secret, identity::SigningKey, purpose::GroupKey};
/// let key = Secret::<GroupKey>::new([7; 32]);
/// SigningKey::from_secret(&key);
/// ```
pub struct Secret<P, const N: usize = 32> {
    bytes: Box<[u8; N]>,
    purpose: PhantomData<fn() -> P>,
}

impl<P: Purpose, const N: usize> Secret<P, N> {
    /// Copies `bytes` into a new secret and wipes the argument.
    #[must_use]
    pub fn new(mut bytes: [u8; N]) -> Self {
        let secret = Self::filled(|secret| secret.copy_from_slice(&bytes));
        bytes.zeroize();
        secret
    }

    /// Generates a secret of `N` random bytes.
    #[must_use]
    pub fn generate(rng: &mut (impl CryptoRng + ?Sized)) -> Self {
        Self::filled(|secret| rng.fill_bytes(secret))
    }

    /// Creates a secret by letting `fill` write directly into its heap allocation.
    pub(crate) fn filled(fill: impl FnOnce(&mut [u8; N])) -> Self {
        let mut bytes = Box::new([0; N]);
        fill(&mut bytes);
        Self { bytes, purpose: PhantomData }
    }

    /// Returns the raw secret bytes, for a cryptographic operation, an encrypted message or key storage. Never log
    /// them.
    #[must_use]
    pub fn expose(&self) -> &[u8; N] {
        &self.bytes
    }

    /// Copies the secret explicitly. `Clone` is not implemented, because its copies are easy to overlook.
    #[must_use]
    pub fn duplicate(&self) -> Self {
        Self::filled(|secret| secret.copy_from_slice(self.expose()))
    }
}

impl<P, const N: usize> Drop for Secret<P, N> {
    fn drop(&mut self) {
        self.bytes.zeroize();
    }
}

impl<P, const N: usize> ZeroizeOnDrop for Secret<P, N> {}

impl<P, const N: usize> PartialEq for Secret<P, N> {
    fn eq(&self, other: &Self) -> bool {
        self.bytes.ct_eq(&*other.bytes).into()
    }
}

impl<P, const N: usize> Eq for Secret<P, N> {}

impl<P: Purpose, const N: usize> fmt::Debug for Secret<P, N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Secret<{}>(..)", P::NAME)
    }
}

/// Marker types for key purposes. Each key has exactly one purpose.
pub mod purpose {
    use super::Purpose;

    macro_rules! purposes {
        ($($(#[$doc:meta])+ $name:ident),+ $(,)?) => {$(
            $(#[$doc])+
            #[derive(Debug)]
            pub enum $name {}

            impl Purpose for $name {
                const NAME: &'static str = stringify!($name);
            }
        )+};
    }

    purposes! {
        /// Encrypts the records sent in one direction of a session.
        TrafficKey,
        /// Authenticates one side's identity during login.
        MacKey,
        /// Encrypts broadcasts to all group members during one key epoch.
        GroupKey,
        /// Encrypts group keys for delivery to one member.
        WrapKey,
        /// Authenticates the resumption of an earlier session.
        ResumeKey,
        /// Confirms that the other side derived the same keys.
        ConfirmKey,
        /// The raw output of a key exchange, before key derivation.
        SharedSecret,
        /// The seed from which a KEM key pair is derived.
        KemSeed,
        /// The raw output of the pairing code's PAKE, before key derivation.
        PakeKey,
        /// A patient's private ElGamal exponent.
        ElGamalKey,
        /// An Ed25519 seed.
        Ed25519Key,
        /// Encrypts the database at rest.
        DatabaseKey,
        /// Encrypts a patient's sample files.
        SampleKey,
        /// The recovery key, stored on paper, from which the backup database's key is derived.
        RecoveryKey,
        /// Encrypts a wearable's configuration at rest. The board stores this key.
        StorageKey,
        /// Authenticates a gateway's primary and replica to each other.
        PartnerKey,
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;

    #[test]
    fn debug_names_the_purpose_only() {
        assert_eq!(format!("{:?}", Secret::<purpose::GroupKey>::new([7; 32])), "Secret<GroupKey>(..)");
    }

    #[test]
    fn equality_compares_all_bytes() {
        let secret = Secret::<purpose::MacKey, 4>::new([1, 2, 3, 4]);
        assert_eq!(secret, secret.duplicate());
        assert_ne!(secret, Secret::new([1, 2, 3, 5]));
    }
}
