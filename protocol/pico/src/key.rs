//! A box's key, and the file in which a server has those of all boxes.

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

/// Longest file of keys, in bytes: some ten thousand boxes.
pub const MAX_FILE: usize = 1 << 20;

/// An AES-128 key with the IV that all its records have.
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
    /// Of these bytes.
    #[must_use]
    pub fn new(secret: Block, iv: Block) -> Self {
        Self { cipher: Aes128::new(&secret.into()), secret: Zeroizing::new(secret), iv }
    }

    /// As files have it; `None` unless both are 16 ASCII characters.
    #[must_use]
    pub fn of_text(secret: &str, iv: &str) -> Option<Self> {
        let bytes = |text: &str| text.as_bytes().try_into().ok().filter(|_| text.is_ascii());
        Some(Self::new(bytes(secret)?, bytes(iv)?))
    }

    /// Key and IV, to be kept.
    #[must_use]
    pub fn expose(&self) -> (&Block, &Block) {
        (&self.secret, &self.iv)
    }

    /// What stands before the first block.
    #[must_use]
    pub const fn iv(&self) -> &Block {
        &self.iv
    }

    /// Whether it is one that boxes come with, or like them one character throughout: everybody knows it.
    #[must_use]
    pub fn is_sample(&self) -> bool {
        let [first, ..] = *self.secret;
        [*b"1234567890123456", [first; 16]].contains(&self.secret)
    }

    /// Whether a record that begins with this block is under this key.
    #[must_use]
    pub fn opens(&self, first: &Block) -> bool {
        record::begins(&self.decrypt(first, &self.iv))
    }

    /// What [`Self::opens`] goes by. Two boxes that have the same cannot be told apart.
    #[must_use]
    pub fn telltale(&self) -> Block {
        let mut known = self.iv;
        known.iter_mut().skip(record::KNOWN_BYTES).for_each(|byte| *byte = 0);
        self.encrypt(&known, &[0; 16])
    }

    /// One step of CBC; `before`: the IV, or the encrypted block before this one.
    #[must_use]
    pub fn encrypt(&self, plain: &Block, before: &Block) -> Block {
        let mut block = xor(plain, before).into();
        self.cipher.encrypt_block(&mut block);
        block.into()
    }

    /// The same step back.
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

/// Why a file of keys is not taken. It quotes nothing of the file but ids.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum BadKeys {
    /// A line is something else.
    #[error(r#"line {0} is not like {{"id":"iot_med_dev_01", "key":"16 characters", "iv":"16 characters"}}"#)]
    Line(usize),
    /// An id cannot be a name.
    #[error("line {0}: an id has 1 to 32 characters of A-Z a-z 0-9 - _ .")]
    Id(usize),
    /// A key or IV is none.
    #[error("line {0}: key and iv have 16 ASCII characters each")]
    Length(usize),
    /// An id has two keys.
    #[error("line {0}: {1} has another key in an earlier line")]
    Twice(usize, WearableName),
    /// No line has one.
    #[error("there is no key in it")]
    Empty,
}

/// The keys of a `DEVICES_KEYS.txt`: a JSON object in each line.
///
/// # Errors
/// The first line that is wrong.
pub fn parse_file(text: &str) -> Result<BTreeMap<WearableName, Key>, BadKeys> {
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
        let Line { id, key, iv } = serde_json::from_str(line).map_err(|_| BadKeys::Line(n))?;
        let key = Key::of_text(&Zeroizing::new(key), &iv).ok_or(BadKeys::Length(n))?;
        let name: WearableName = id.trim().parse().map_err(|_| BadKeys::Id(n))?;
        if keys.insert(name.clone(), key.clone()).is_some_and(|earlier| earlier != key) {
            return Err(BadKeys::Twice(n, name));
        }
    }
    if keys.is_empty() { Err(BadKeys::Empty) } else { Ok(keys) }
}
