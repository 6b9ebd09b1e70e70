//! The recovery key (recovery phrase): twelve words, held on paper, that decrypt the backup if the gateway is lost. The
//! gateway retains only a key derived from them.

use std::str::FromStr;

use bip39::{Language, Mnemonic};
use crypto::{Prk, Secret, purpose};
use rand_core::CryptoRng;
use thiserror::Error;
use zeroize::Zeroizing;

/// Number of words in a recovery key, encoding 128 bits and a 4-bit checksum.
pub const WORDS: usize = 12;
/// Maximum number of words searched for the recovery key in a saved page.
const MAX_SEARCHED_WORDS: usize = 1_000;
/// Prefix length that uniquely identifies every word in the BIP 39 list.
const UNIQUE_PREFIX: usize = 4;

/// The secret that the administrator writes down to be able to restore a backup.
#[derive(Debug, PartialEq, Eq)]
pub struct RecoveryKey(Secret<purpose::RecoveryKey, 16>);

/// The reason an input is not a valid recovery key.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum InvalidRecoveryKey {
    /// There are too many words, or too few.
    #[error("a recovery key must have {WORDS} words, but the input has {0}")]
    Count(usize),
    /// A word is not in the recovery key word list.
    #[error("word {number}, \"{word}\", is not a recovery key word{}", .meant.map_or_else(String::new, |meant| format!("; is it \"{meant}\"?")))]
    Unknown {
        /// The word's position, starting at 1.
        number: usize,
        /// The word as typed.
        word: String,
        /// A suggested valid word with the same prefix.
        meant: Option<&'static str>,
    },
    /// All words are valid, but the checksum does not match.
    #[error("these words do not form a valid recovery key: a word is wrong, or the order has changed")]
    Checksum,
}

impl RecoveryKey {
    /// Generates a random recovery key.
    #[must_use]
    pub fn generate(rng: &mut (impl CryptoRng + ?Sized)) -> Self {
        Self(Secret::generate(rng))
    }

    /// Builds a recovery key from its stored secret.
    #[must_use]
    pub const fn from_secret(secret: Secret<purpose::RecoveryKey, 16>) -> Self {
        Self(secret)
    }

    /// The raw secret, which is stored until the administrator has a copy of the key.
    #[must_use]
    pub const fn secret(&self) -> &Secret<purpose::RecoveryKey, 16> {
        &self.0
    }

    /// Returns the key's words, separated by spaces.
    #[must_use]
    #[expect(
        clippy::expect_used,
        clippy::missing_panics_doc,
        reason = "the key's length is fixed, so encoding it cannot fail"
    )]
    pub fn words(&self) -> Zeroizing<String> {
        let words =
            Mnemonic::from_entropy(self.0.expose()).expect("a 16-byte key must encode as twelve words");
        let mut text = Zeroizing::new(String::with_capacity(WORDS * 9));
        for word in words.words() {
            let gap = if text.is_empty() { "" } else { " " };
            text.push_str(gap);
            text.push_str(word);
        }
        text
    }

    /// Derives the encryption key of the backup database.
    #[must_use]
    pub fn copy_key(&self) -> Secret<purpose::DatabaseKey> {
        Prk::extract(b"vitalward recovery key", &[self.0.expose()]).expand("backup database", &[])
    }

    /// Parses a recovery key from a saved file in any encoding. The words are ASCII, so dropping zero bytes is enough
    /// for UTF-16.
    ///
    /// # Errors
    /// As [`Self::from_str`].
    pub fn read(file: &[u8]) -> Result<Self, InvalidRecoveryKey> {
        let bytes = Zeroizing::new(file.iter().copied().filter(|byte| *byte != 0).collect::<Vec<u8>>());
        Zeroizing::new(String::from_utf8_lossy(&bytes).into_owned()).parse()
    }

    fn of(typed: &[&str]) -> Result<Self, InvalidRecoveryKey> {
        let mut whole = Zeroizing::new(String::with_capacity(WORDS * 9));
        for (word, number) in typed.iter().zip(1..) {
            let lower = Zeroizing::new(word.to_lowercase());
            let known = find(&lower).ok_or_else(|| InvalidRecoveryKey::Unknown {
                number,
                word: (*word).into(),
                meant: lower.get(..UNIQUE_PREFIX).and_then(find),
            })?;
            whole.extend([known, " "]);
        }
        if typed.len() != WORDS {
            return Err(InvalidRecoveryKey::Count(typed.len()));
        }
        let words = Mnemonic::parse_in_normalized(Language::English, &whole);
        let (bytes, _) = words.map_err(|_| InvalidRecoveryKey::Checksum)?.to_entropy_array();
        let bytes = Zeroizing::new(bytes);
        bytes.first_chunk().map(|secret| Self(Secret::new(*secret))).ok_or(InvalidRecoveryKey::Checksum)
    }
}

impl FromStr for RecoveryKey {
    type Err = InvalidRecoveryKey;

    /// Parses a recovery key, ignoring case, numbering and punctuation. Words may be shortened to four letters. The
    /// full output of `gateway recovery-key` is also accepted.
    fn from_str(text: &str) -> Result<Self, InvalidRecoveryKey> {
        let typed = text.split(|c: char| !c.is_alphabetic()).filter(|word| !word.is_empty());
        let typed: Vec<&str> = typed.collect();
        let on_a_page =
            || typed.windows(WORDS).take(MAX_SEARCHED_WORDS).find_map(|words| Self::of(words).ok());
        Self::of(&typed).or_else(|error| on_a_page().ok_or(error))
    }
}

/// Looks up a BIP 39 word by exact match or unique prefix.
fn find(typed: &str) -> Option<&'static str> {
    let list = Language::English.word_list();
    let mut alike = Language::English.words_by_prefix_iter(typed);
    let alone = alike.next().filter(|_| typed.len() >= UNIQUE_PREFIX && alike.next().is_none());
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
    fn words_match_bip39_and_round_trip() {
        // From the test vectors of BIP 39.
        assert_eq!(*key().words(), TYPED);
        for byte in 0..=255 {
            let key = RecoveryKey::from_secret(Secret::new([byte; 16]));
            assert_eq!(key.words().parse(), Ok(key));
        }
    }

    #[test]
    fn parsing_accepts_case_numbering_and_abbreviations() {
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
    fn key_is_read_from_printed_page_json_and_utf16() {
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
    fn parse_errors_identify_the_problem() {
        let refused = |text: &str| text.parse::<RecoveryKey>().unwrap_err().to_string();
        let wrong = refused(&TYPED.replace("sausage", "sausgae"));
        assert!(wrong.starts_with("word 6, \"sausgae\", is not a recovery key word"), "{wrong}");
        assert!(refused(&TYPED.replace("useful", "usefull")).ends_with("; is it \"useful\"?"));
        assert_eq!(refused("legal winner"), "a recovery key must have 12 words, but the input has 2");
        assert_eq!(refused(""), "a recovery key must have 12 words, but the input has 0");
        assert!(refused(&TYPED.replace("yellow", "zoo")).contains("do not form a valid recovery key"));
        // Three letters are accepted only as a complete word, not as an abbreviation.
        assert!(refused(&TYPED.replace("thank", "tha")).contains("\"tha\""));
    }

    #[test]
    fn debug_output_hides_the_key() {
        assert_eq!(format!("{:?}", key()), "RecoveryKey(Secret<RecoveryKey>(..))");
    }
}
