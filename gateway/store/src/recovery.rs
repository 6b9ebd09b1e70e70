//! The recovery key: twelve words on paper that open the backup when nothing else is left. The gateway keeps only what is made of
//! them.

use std::str::FromStr;

use bip39::{Language, Mnemonic};
use crypto::{Prk, Secret, purpose};
use rand_core::CryptoRng;
use thiserror::Error;
use zeroize::Zeroizing;

/// Of a recovery key: 128 bits and a checksum of 4.
pub const WORDS: usize = 12;
/// Words of a saved page that are looked through.
const MOST: usize = 1_000;
/// So many letters tell all words of the list apart.
const TELLING: usize = 4;

/// What a person keeps on paper.
#[derive(Debug, PartialEq, Eq)]
pub struct RecoveryKey(Secret<purpose::RecoveryKey, 16>);

/// Why a text is no recovery key.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum NoRecoveryKey {
    /// There are too many words, or too few.
    #[error("a recovery key has {WORDS} words, and these are {0}")]
    Count(usize),
    /// No recovery key has this word.
    #[error("word {number}, \"{word}\", is in no recovery key{}", .meant.map_or_else(String::new, |meant| format!("; is it \"{meant}\"?")))]
    Unknown {
        /// Its place, from 1.
        number: usize,
        /// As it was typed.
        word: String,
        /// The word that begins like it.
        meant: Option<&'static str>,
    },
    /// All are words of recovery keys, but not of one.
    #[error(
        "these words do not belong together: one is not what was written down, or two have changed places"
    )]
    Checksum,
}

impl RecoveryKey {
    /// Draws one.
    #[must_use]
    pub fn generate(rng: &mut (impl CryptoRng + ?Sized)) -> Self {
        Self(Secret::generate(rng))
    }

    /// As the store keeps it until it was shown.
    #[must_use]
    pub const fn from_secret(secret: Secret<purpose::RecoveryKey, 16>) -> Self {
        Self(secret)
    }

    /// What the store keeps until it was shown.
    #[must_use]
    pub const fn secret(&self) -> &Secret<purpose::RecoveryKey, 16> {
        &self.0
    }

    /// Its words, with a blank between them.
    #[must_use]
    #[expect(clippy::expect_used, clippy::missing_panics_doc, reason = "the length is fixed at compile time")]
    pub fn words(&self) -> Zeroizing<String> {
        let words = Mnemonic::from_entropy(self.0.expose()).expect("16 bytes are twelve words");
        let mut text = Zeroizing::new(String::with_capacity(WORDS * 9));
        for word in words.words() {
            let gap = if text.is_empty() { "" } else { " " };
            text.push_str(gap);
            text.push_str(word);
        }
        text
    }

    /// The key of the backup's database.
    #[must_use]
    pub fn copy_key(&self) -> Secret<purpose::DatabaseKey> {
        Prk::extract(b"vitalward recovery key", &[self.0.expose()]).expand("backup database", &[])
    }

    /// Reads a file that somebody has saved it in, in whichever encoding: the words need ASCII alone, and have it in all of them.
    ///
    /// # Errors
    /// As [`Self::from_str`].
    pub fn read(file: &[u8]) -> Result<Self, NoRecoveryKey> {
        let bytes = Zeroizing::new(file.iter().copied().filter(|byte| *byte != 0).collect::<Vec<u8>>());
        Zeroizing::new(String::from_utf8_lossy(&bytes).into_owned()).parse()
    }

    fn of(typed: &[&str]) -> Result<Self, NoRecoveryKey> {
        let mut whole = Zeroizing::new(String::with_capacity(WORDS * 9));
        for (word, number) in typed.iter().zip(1..) {
            let lower = Zeroizing::new(word.to_lowercase());
            let known = find(&lower).ok_or_else(|| NoRecoveryKey::Unknown {
                number,
                word: (*word).into(),
                meant: lower.get(..TELLING).and_then(find),
            })?;
            whole.extend([known, " "]);
        }
        if typed.len() != WORDS {
            return Err(NoRecoveryKey::Count(typed.len()));
        }
        let words = Mnemonic::parse_in_normalized(Language::English, &whole);
        let (bytes, _) = words.map_err(|_| NoRecoveryKey::Checksum)?.to_entropy_array();
        let bytes = Zeroizing::new(bytes);
        bytes.first_chunk().map(|secret| Self(Secret::new(*secret))).ok_or(NoRecoveryKey::Checksum)
    }
}

impl FromStr for RecoveryKey {
    type Err = NoRecoveryKey;

    /// As people type what they have written down: in capitals or not, with numbers, lines and marks between the words, and of each
    /// word at least its first four letters; or the whole page that `gateway recovery-key` printed.
    fn from_str(text: &str) -> Result<Self, NoRecoveryKey> {
        let typed = text.split(|c: char| !c.is_alphabetic()).filter(|word| !word.is_empty());
        let typed: Vec<&str> = typed.collect();
        let on_a_page = || typed.windows(WORDS).take(MOST).find_map(|words| Self::of(words).ok());
        Self::of(&typed).or_else(|error| on_a_page().ok_or(error))
    }
}

/// The word of the list that this is, or that alone begins so.
fn find(typed: &str) -> Option<&'static str> {
    let list = Language::English.word_list();
    let mut alike = Language::English.words_by_prefix_iter(typed);
    let alone = alike.next().filter(|_| typed.len() >= TELLING && alike.next().is_none());
    list.iter().copied().find(|word| *word == typed).or(alone)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TYPED: &str = "legal winner thank year wave sausage worth useful legal winner thank yellow";

    fn key() -> RecoveryKey {
        RecoveryKey::from_secret(Secret::new([0x7f; 16]))
    }

    #[test]
    fn the_words_are_those_of_the_standard_and_come_back() {
        // From the test vectors of BIP 39.
        assert_eq!(*key().words(), TYPED);
        for byte in 0..=255 {
            let key = RecoveryKey::from_secret(Secret::new([byte; 16]));
            assert_eq!(key.words().parse(), Ok(key));
        }
    }

    #[test]
    fn people_type_words_as_they_wrote_them_down() {
        let numbered = TYPED.split(' ').enumerate();
        let short = TYPED.split(' ').map(|word| word.get(..4).unwrap_or(word));
        for text in [
            TYPED.to_uppercase(),
            format!("\u{feff}\r\n  {}\r\n", TYPED.replace(' ', "\r\n\t")),
            numbered.clone().map(|(n, word)| format!("{}. {word}\n", n + 1)).collect(),
            numbered.map(|(n, word)| format!("{}){word}\u{a0} ", n + 1)).collect(),
            short.collect::<Vec<_>>().join(", "),
            TYPED.replace(' ', "-"),
        ] {
            assert_eq!(text.parse(), Ok(key()), "{text}");
        }
    }

    #[test]
    fn the_printed_page_and_files_of_any_encoding_are_read() {
        let page = format!(
            "RECOVERY KEY of this gateway\n 1. {}\n█▀▄\nWrite these words down",
            TYPED.replace(' ', "\n 2. ")
        );
        let json = format!("{{\"words\":\"{TYPED}\",\"qr\":\"{}\"}}", TYPED.to_uppercase());
        let wide =
            |order: fn(u16) -> [u8; 2]| format!("\u{feff}{TYPED}").encode_utf16().flat_map(order).collect();
        for file in [page.into_bytes(), json.into_bytes(), wide(u16::to_le_bytes), wide(u16::to_be_bytes)] {
            assert_eq!(RecoveryKey::read(&file), Ok(key()), "{}", String::from_utf8_lossy(&file));
        }
    }

    #[test]
    fn what_is_wrong_is_named() {
        let refused = |text: &str| text.parse::<RecoveryKey>().unwrap_err().to_string();
        let wrong = refused(&TYPED.replace("sausage", "sausgae"));
        assert!(wrong.starts_with("word 6, \"sausgae\", is in no recovery key"), "{wrong}");
        assert!(refused(&TYPED.replace("useful", "usefull")).ends_with("; is it \"useful\"?"));
        assert_eq!(refused("legal winner"), "a recovery key has 12 words, and these are 2");
        assert_eq!(refused(""), "a recovery key has 12 words, and these are 0");
        assert!(refused(&TYPED.replace("yellow", "zoo")).contains("do not belong together"));
        // Three letters may be a word, and do not stand for a longer one.
        assert!(refused(&TYPED.replace("thank", "tha")).contains("\"tha\""));
    }

    #[test]
    fn it_does_not_show_in_debug() {
        assert_eq!(format!("{:?}", key()), "RecoveryKey(Secret<RecoveryKey>(..))");
    }
}
