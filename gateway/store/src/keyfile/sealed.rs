//! A database key as it lies in `database.key.sealed`: under AES-256-GCM, with a key from Argon2id or one that stays in a token.

use std::{
    io::ErrorKind,
    path::{Path, PathBuf},
};

use argon2::{Algorithm, Argon2, Params, Version};
use crypto::{Secret, aead::AeadKey, purpose};
use host::{entropy::system_rng, exit::Stop, file};
use rand_core::Rng;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::{Key, Password, SEALED, WRONG_SECRET, parse, token, wrong};

/// The only one so far. It fixes the cipher and the costs below, so that no file can ask for others.
const FORMAT: u8 = 1;
/// KiB, passes and lanes: the second recommendation of RFC 9106, which a small board can afford.
const COSTS: (u32, u32, u32) = (64 * 1_024, 3, 4);
/// Authenticated with every sealed key.
pub(super) const LABEL: &[u8] = b"vitalward database key 1";
/// Characters of a new passphrase: whoever has the folder can guess without a limit.
const SHORTEST: usize = 12;
/// Bytes of the file.
const LONGEST: usize = 16 << 10;
pub(super) const WAY_OUT: &str =
    "move the data folder away and restore the backup with the recovery key: gateway restore DIR";

/// What a key is sealed by.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Guard {
    Passphrase,
    Credential,
    Pkcs11(Token),
}

/// A key in a token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    /// The library of the token's maker.
    pub module: PathBuf,
    /// The token's label.
    pub token: String,
    /// The key's label.
    pub key: String,
}

impl Guard {
    /// The name of the systemd credential with its secret.
    #[must_use]
    pub const fn credential(&self) -> &'static str {
        match self {
            Self::Passphrase => "vitalward-database-passphrase",
            Self::Credential => "vitalward-database-key",
            Self::Pkcs11(_) => "vitalward-database-pin",
        }
    }

    /// What to ask a person for; nobody types a credential.
    #[must_use]
    pub fn question(&self) -> Option<String> {
        match self {
            Self::Passphrase => Some("Passphrase of the database: ".into()),
            Self::Credential => None,
            Self::Pkcs11(Token { token, .. }) => Some(format!("PIN of the token {token:?}: ")),
        }
    }

    /// What is said where nobody gave its secret.
    #[must_use]
    pub fn missing(&self) -> Stop {
        let credential = self.credential();
        let secret = match self {
            Self::Passphrase => "its passphrase",
            Self::Pkcs11(_) => "the PIN of its token",
            Self::Credential => {
                return wrong(format!(
                    "the database key is the systemd credential {credential}, or sealed by it; start the service that has it, or name a file with it: --secret-file FILE"
                ));
            }
        };
        wrong(format!(
            "the database needs {secret}; start this in a terminal and type it, or name a file with it (--secret-file FILE), or give the service the systemd credential {credential}"
        ))
    }

    /// Whether this program can use it at all.
    ///
    /// # Errors
    /// A [`Stop`] that says what to do.
    pub fn is_usable(&self) -> Result<(), Stop> {
        if let Self::Pkcs11(token) = self { token::module(token).map(drop) } else { Ok(()) }
    }

    /// Whether a secret is good enough to be chosen.
    ///
    /// # Errors
    /// A [`Stop`] that says what one must be like.
    pub fn accepts(&self, password: &Password) -> Result<(), Stop> {
        match self {
            Self::Passphrase if password.expose().chars().count() < SHORTEST => Err(wrong(format!(
                "a passphrase has at least {SHORTEST} characters; five words drawn by chance make a good one"
            ))),
            Self::Credential if parse(password.expose().as_bytes()).is_err() => {
                Err(wrong("a credential is 64 hexadecimal digits; make one with: openssl rand -hex 32"))
            }
            _ => Ok(()),
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Sealed {
    format: u8,
    pub(super) guard: Guard,
    /// Whether the key is the one that was kept in another way before.
    pub(super) is_inherited: bool,
    /// Hexadecimal, drawn for this file: Argon2's salt, or the nonce for a token.
    salt: String,
    /// Hexadecimal, with its tag.
    key: String,
}

fn damaged() -> Stop {
    wrong(format!("{SEALED} is damaged, or of a later version; put a copy of it back, or {WAY_OUT}"))
}

impl Sealed {
    pub(super) fn new(
        guard: &Guard,
        password: &Password,
        key: &Key,
        is_inherited: bool,
    ) -> Result<Self, Stop> {
        let mut salt = vec![0; if matches!(guard, Guard::Pkcs11(_)) { 12 } else { 16 }];
        system_rng().fill_bytes(&mut salt);
        let sealed = if let Guard::Pkcs11(token) = guard {
            token::seal(token, password, &salt, key.expose())?
        } else {
            let cipher = stretched(password, &salt)?;
            cipher.seal(cipher.only_nonce(), LABEL, key.expose()).map_err(|error| wrong(error.to_string()))?
        };
        let (salt, key) = (hex::encode(salt), hex::encode(sealed));
        Ok(Self { format: FORMAT, guard: guard.clone(), is_inherited, salt, key })
    }

    pub(super) fn read(text: &[u8]) -> Result<Self, Stop> {
        serde_json::from_slice(text).ok().filter(|sealed: &Self| sealed.format == FORMAT).ok_or_else(damaged)
    }

    /// Without the folder's lock.
    pub(super) fn in_folder(folder: &Path) -> Result<Option<Self>, Stop> {
        match file::read(&folder.join(SEALED), LONGEST) {
            Ok(text) => Self::read(&text).map(Some),
            Err(error) if error.kind() == ErrorKind::FileTooLarge => Err(damaged()),
            // What else is wrong with the folder, whoever opens it says.
            Err(_) => Ok(None),
        }
    }

    pub(super) fn text(&self) -> Vec<u8> {
        serde_json::to_vec_pretty(self).unwrap_or_default()
    }

    pub(super) fn open(&self, password: &Password) -> Result<Key, Stop> {
        let (Ok(salt), Ok(sealed)) = (hex::decode(&self.salt), hex::decode(&self.key)) else {
            return Err(damaged());
        };
        let opened = if let Guard::Pkcs11(token) = &self.guard {
            token::open(token, password, &salt, &sealed)?
        } else {
            let cipher = stretched(password, &salt)?;
            let secret = if self.guard == Guard::Passphrase { "passphrase" } else { "credential" };
            let other = |_| {
                wrong(format!("wrong {secret} for the database. If it is lost, {WAY_OUT}"))
                    .coded(WRONG_SECRET)
            };
            Zeroizing::new(cipher.open(cipher.only_nonce(), LABEL, &sealed).map_err(other)?)
        };
        Ok(Secret::new(opened.as_slice().try_into().map_err(|_| damaged())?))
    }
}

/// With a salt of its own, each seals one key.
fn stretched(password: &Password, salt: &[u8]) -> Result<AeadKey, Stop> {
    let (mut key, (memory, passes, lanes)) = (Zeroizing::new([0; 32]), COSTS);
    let argon2 = Params::new(memory, passes, lanes, None)
        .map(|costs| Argon2::new(Algorithm::Argon2id, Version::V0x13, costs));
    match argon2.and_then(|argon2| argon2.hash_password_into(password.expose().as_bytes(), salt, &mut *key)) {
        Ok(()) => Ok(AeadKey::new(&Secret::<purpose::WrapKey>::new(*key))),
        Err(argon2::Error::OutOfMemory) => {
            Err(wrong("the database key needs 64 MiB of free memory to be opened"))
        }
        Err(_) => Err(damaged()),
    }
}
