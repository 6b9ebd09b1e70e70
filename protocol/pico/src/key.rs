//! The keys of legacy devices, and the server's key file.

use std::{collections::BTreeMap, fmt};

use aes::{
    Aes128,
    cipher::{BlockCipherDecrypt, BlockCipherEncrypt, KeyInit},
};
use protocol::id::WearableName;
use serde::Deserialize;
use thiserror::Error;
use zeroize::Zeroizing;

use crate::{Block, record};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::KeyListError as BadKeys;

/// The maximum size of a key file in bytes, enough for about 10,000 devices.
pub const MAX_FILE: usize = 1 << 20;

/// A legacy device's AES-128 key and the fixed IV used for all its records.
#[derive(Clone)]
pub struct Key {
    secret: Zeroizing<Block>,
    iv: Block,
    cipher: Aes128,
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(..)")
    }
}

impl PartialEq for Key {
    fn eq(&self, other: &Self) -> bool {
        self.expose() == other.expose()
    }
}

impl Key {
    /// Creates a key from the raw key and IV bytes.
    #[must_use]
    pub fn new(secret: Block, iv: Block) -> Self {
        Self { cipher: Aes128::new(&secret.into()), secret: Zeroizing::new(secret), iv }
    }

    /// Parses a key and IV as written in key files. Returns `None` unless both are 16 ASCII characters.
    #[must_use]
    pub fn of_text(secret: &str, iv: &str) -> Option<Self> {
        let bytes = |text: &str| text.as_bytes().try_into().ok().filter(|_| text.is_ascii());
        Some(Self::new(bytes(secret)?, bytes(iv)?))
    }

    /// Exposes the secret key and IV for storage.
    #[must_use]
    pub fn expose(&self) -> (&Block, &Block) {
        (&self.secret, &self.iv)
    }

    /// The CBC initialisation vector.
    #[must_use]
    pub const fn iv(&self) -> &Block {
        &self.iv
    }

    /// Whether the key is easily guessed: the factory default, or one repeated character.
    #[must_use]
    pub fn is_sample(&self) -> bool {
        let [first, ..] = *self.secret;
        [*b"1234567890123456", [first; 16]].contains(&self.secret)
    }

    /// Whether this key decrypts `first` to the start of a record.
    #[must_use]
    pub fn opens(&self, first: &Block) -> bool {
        record::starts_record(&self.decrypt(first, &self.iv))
    }

    /// A fingerprint of the key and the IV bytes that [`Self::opens`] depends on. Devices with the same fingerprint
    /// cannot be distinguished.
    #[must_use]
    pub fn telltale(&self) -> Block {
        let mut known = self.iv;
        known.iter_mut().skip(record::KNOWN_BYTES).for_each(|byte| *byte = 0);
        self.encrypt(&known, &[0; 16])
    }

    /// Encrypts one block in CBC mode. `before` is the IV or the previous ciphertext block.
    #[must_use]
    pub fn encrypt(&self, plain: &Block, before: &Block) -> Block {
        let mut block = xor(plain, before).into();
        self.cipher.encrypt_block(&mut block);
        block.into()
    }

    /// Decrypts one block in CBC mode. `before` is the IV or the previous ciphertext block.
    #[must_use]
    pub fn decrypt(&self, encrypted: &Block, before: &Block) -> Block {
        let mut block = (*encrypted).into();
        self.cipher.decrypt_block(&mut block);
        xor(&block.into(), before)
    }
}

const fn xor(one: &Block, other: &Block) -> Block {
    (u128::from_ne_bytes(*one) ^ u128::from_ne_bytes(*other)).to_ne_bytes()
}

/// The reason for rejecting a key file. Messages quote only device IDs, never keys.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum KeyListError {
    /// A line is not a JSON object with `id`, `key` and `iv`.
    #[error(
        r#"line {0} must look like {{"id":"iot_med_dev_01", "key":"16 characters", "iv":"16 characters"}}"#
    )]
    Line(usize),
    /// An ID is not a valid device name.
    #[error("line {0}: the id must have 1 to 32 characters of A-Z a-z 0-9 - _ .")]
    Id(usize),
    /// A key or IV is not 16 ASCII characters.
    #[error("line {0}: key and iv must have 16 ASCII characters each")]
    Length(usize),
    /// A device ID is listed with two different keys.
    #[error("line {0}: {1} is already listed with a different key")]
    Twice(usize, WearableName),
    /// The file contains no keys.
    #[error("the file contains no keys")]
    Empty,
}

/// Parses a `DEVICES_KEYS.txt` file, which has one JSON object per line.
///
/// # Errors
/// Fails at the first invalid line, or if there are no keys.
pub fn parse_file(text: &str) -> Result<BTreeMap<WearableName, Key>, KeyListError> {
    #[derive(Deserialize)]
    struct Line {
        id: String,
        key: String,
        iv: String,
    }
    let mut keys = BTreeMap::new();
    for (n, line) in (1..).zip(text.trim_start_matches('\u{feff}').lines()) {
        if line.trim().is_empty() {
            continue;
        }
        let Line { id, key, iv } = serde_json::from_str(line).map_err(|_| KeyListError::Line(n))?;
        let key = Key::of_text(&Zeroizing::new(key), &iv).ok_or(KeyListError::Length(n))?;
        let name: WearableName = id.trim().parse().map_err(|_| KeyListError::Id(n))?;
        if keys.insert(name.clone(), key.clone()).is_some_and(|earlier| earlier != key) {
            return Err(KeyListError::Twice(n, name));
        }
    }
    if keys.is_empty() { Err(KeyListError::Empty) } else { Ok(keys) }
}
