//! The format of `database.key.sealed`: the database key encrypted with AES-256-GCM, using a key derived by Argon2id or
//! held in a PKCS#11 token.

use std::{
    io::ErrorKind,
    path::{Path, PathBuf},
};

use argon2::{Algorithm, Argon2, Params, Version};
use crypto::{Secret, aead::AeadKey, purpose};
use host::{entropy::system_rng, exit::ExitError, file};
use rand_core::Rng;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::{Key, Password, SEALED, WRONG_SECRET, config_error, parse, token};

/// The sealed key's format version. It fixes the cipher and Argon2 costs, so that a file cannot request others.
const FORMAT: u8 = 1;
/// Argon2 memory (KiB), passes and lanes: the second recommendation of RFC 9106, which a single-board computer can
/// afford.
const COSTS: (u32, u32, u32) = (64 * 1_024, 3, 4);
/// Associated data authenticated with every sealed key.
pub(super) const LABEL: &[u8] = b"vitalward database key 1";
/// Minimum length of a new passphrase. An attacker with the data directory gets unlimited guesses.
const MIN_PASSPHRASE_CHARS: usize = 12;
/// Maximum size of the sealed key file in bytes.
const MAX_FILE_BYTES: usize = 16 << 10;
pub(super) const RESTORE_ADVICE: &str =
    "move the data directory away and restore the backup with the recovery key: gateway restore DIR";

/// The mechanism that protects a sealed database key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SealMethod {
    Passphrase,
    Credential,
    Pkcs11(Token),
}

/// Identifies a key in a PKCS#11 token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    /// Path of the token manufacturer's PKCS#11 library.
    pub module: PathBuf,
    /// The token's label.
    pub token: String,
    /// The key's label.
    pub key: String,
}

impl SealMethod {
    /// The name of the systemd credential that supplies this kind of secret.
    #[must_use]
    pub const fn credential(&self) -> &'static str {
        match self {
            Self::Passphrase => "vitalward-database-passphrase",
            Self::Credential => "vitalward-database-key",
            Self::Pkcs11(_) => "vitalward-database-pin",
        }
    }

    /// The prompt for this secret, or `None` for a credential, which is never typed.
    #[must_use]
    pub fn question(&self) -> Option<String> {
        match self {
            Self::Passphrase => Some("Passphrase of the database: ".into()),
            Self::Credential => None,
            Self::Pkcs11(Token { token, .. }) => Some(format!("PIN of the token {token:?}: ")),
        }
    }

    /// Builds the error for a secret that was not supplied.
    #[must_use]
    pub fn missing(&self) -> ExitError {
        let credential = self.credential();
        let secret = match self {
            Self::Passphrase => "its passphrase",
            Self::Pkcs11(_) => "the PIN of its token",
            Self::Credential => {
                return config_error(format!(
                    "unlocking the database requires the systemd credential {credential}; start the service that has it, or supply it in a file: --secret-file FILE"
                ));
            }
        };
        config_error(format!(
            "the database needs {secret}; run this command in a terminal and type it, supply it in a file (--secret-file FILE), or give the service the systemd credential {credential}"
        ))
    }

    /// Checks that this build and machine support the protection.
    ///
    /// # Errors
    /// If the PKCS#11 module cannot be used.
    pub fn is_usable(&self) -> Result<(), ExitError> {
        if let Self::Pkcs11(token) = self { token::module(token).map(drop) } else { Ok(()) }
    }

    /// Validates a newly chosen secret.
    ///
    /// # Errors
    /// If the passphrase is too short or the credential is malformed.
    pub fn accepts(&self, password: &Password) -> Result<(), ExitError> {
        match self {
            Self::Passphrase if password.expose().chars().count() < MIN_PASSPHRASE_CHARS => {
                Err(config_error(format!(
                    "a passphrase must have at least {MIN_PASSPHRASE_CHARS} characters; five random words make a good one"
                )))
            }
            Self::Credential if parse(password.expose().as_bytes()).is_err() => Err(config_error(
                "a credential must be 64 hexadecimal digits; generate one with: openssl rand -hex 32",
            )),
            _ => Ok(()),
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Sealed {
    format: u8,
    pub(super) guard: SealMethod,
    /// Whether the key has not been rotated since its protection changed.
    pub(super) is_inherited: bool,
    /// The random Argon2 salt, or the nonce for a PKCS#11 token, in hexadecimal.
    salt: String,
    /// The encrypted key and its authentication tag, in hexadecimal.
    key: String,
}

fn damaged() -> ExitError {
    config_error(format!(
        "{SEALED} is damaged or was written by a later version; replace it with a good copy, or {RESTORE_ADVICE}"
    ))
}

impl Sealed {
    pub(super) fn new(
        guard: &SealMethod,
        password: &Password,
        key: &Key,
        is_inherited: bool,
    ) -> Result<Self, ExitError> {
        let mut salt = vec![0; if matches!(guard, SealMethod::Pkcs11(_)) { 12 } else { 16 }];
        system_rng().fill_bytes(&mut salt);
        let sealed = if let SealMethod::Pkcs11(token) = guard {
            token::seal(token, password, &salt, key.expose())?
        } else {
            let cipher = derive_wrapping_key(password, &salt)?;
            cipher
                .seal(cipher.only_nonce(), LABEL, key.expose())
                .map_err(|error| config_error(error.to_string()))?
        };
        let (salt, key) = (hex::encode(salt), hex::encode(sealed));
        Ok(Self { format: FORMAT, guard: guard.clone(), is_inherited, salt, key })
    }

    pub(super) fn read(text: &[u8]) -> Result<Self, ExitError> {
        serde_json::from_slice(text).ok().filter(|sealed: &Self| sealed.format == FORMAT).ok_or_else(damaged)
    }

    /// Reads the sealed key file without locking the data directory.
    pub(super) fn in_folder(folder: &Path) -> Result<Option<Self>, ExitError> {
        match file::read(&folder.join(SEALED), MAX_FILE_BYTES) {
            Ok(text) => Self::read(&text).map(Some),
            Err(error) if error.kind() == ErrorKind::FileTooLarge => Err(damaged()),
            // Other errors are reported when the data directory is opened.
            Err(_) => Ok(None),
        }
    }

    pub(super) fn text(&self) -> Vec<u8> {
        serde_json::to_vec_pretty(self).unwrap_or_default()
    }

    pub(super) fn open(&self, password: &Password) -> Result<Key, ExitError> {
        let (Ok(salt), Ok(sealed)) = (hex::decode(&self.salt), hex::decode(&self.key)) else {
            return Err(damaged());
        };
        let opened = if let SealMethod::Pkcs11(token) = &self.guard {
            token::open(token, password, &salt, &sealed)?
        } else {
            let cipher = derive_wrapping_key(password, &salt)?;
            let secret = if self.guard == SealMethod::Passphrase { "passphrase" } else { "credential" };
            let other = |_| {
                config_error(format!("wrong {secret} for the database. If it is lost, {RESTORE_ADVICE}"))
                    .coded(WRONG_SECRET)
            };
            Zeroizing::new(cipher.open(cipher.only_nonce(), LABEL, &sealed).map_err(other)?)
        };
        Ok(Secret::new(opened.as_slice().try_into().map_err(|_| damaged())?))
    }
}

/// Derives a wrapping key with Argon2id. Each has its own salt and encrypts only one database key.
fn derive_wrapping_key(password: &Password, salt: &[u8]) -> Result<AeadKey, ExitError> {
    let (mut key, (memory, passes, lanes)) = (Zeroizing::new([0; 32]), COSTS);
    let argon2 = Params::new(memory, passes, lanes, None)
        .map(|costs| Argon2::new(Algorithm::Argon2id, Version::V0x13, costs));
    match argon2.and_then(|argon2| argon2.hash_password_into(password.expose().as_bytes(), salt, &mut *key)) {
        Ok(()) => Ok(AeadKey::new(&Secret::<purpose::WrapKey>::new(*key))),
        Err(argon2::Error::OutOfMemory) => {
            Err(config_error("unlocking the database key needs 64 MiB of free memory"))
        }
        Err(_) => Err(damaged()),
    }
}
