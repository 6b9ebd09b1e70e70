//! The pairing code that a user copies between devices: `XXX-XXX-XXX`. The first group is public and selects the
//! pairing offer. The other six characters are the PAKE password (29.7 bits), for which three attempts are allowed.

use core::{fmt, str::FromStr};

use rand_core::CryptoRng;
use thiserror::Error;

/// The 31 characters used in pairing codes. The easily confused 0, O, 1, I and L are excluded.
pub const ALPHABET: &[u8; 31] = b"23456789ABCDEFGHJKMNPQRSTUVWXYZ";

/// The public part of a pairing code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Selector([u8; 3]);

/// The secret part of a pairing code, which `Debug` never shows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Password([u8; 6]);

/// A complete pairing code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PairingCode {
    /// The public part, which selects the pairing offer.
    pub selector: Selector,
    /// The secret part, which is the PAKE password.
    pub password: Password,
}

/// The reason why text is not a valid pairing code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum InvalidCode {
    /// The pairing code is incomplete.
    #[error("{count} {} missing", if *.count == 1 { "character is" } else { "characters are" })]
    Missing {
        /// The number of missing characters.
        count: usize,
    },
    /// The text is empty, is too long or contains an invalid character.
    #[error("a code looks like ABC-DEF-GH2: nine letters and digits, without 0 O 1 I L")]
    Other,
}

impl PairingCode {
    /// Generates a pairing code with uniformly random characters.
    pub fn generate(rng: &mut (impl CryptoRng + ?Sized)) -> Self {
        let mut characters = [0; 9];
        for character in &mut characters {
            *character = loop {
                let mut byte = [0];
                rng.fill_bytes(&mut byte);
                // Discard bytes from 248 (8 x 31) upwards to avoid modulo bias.
                if let [byte @ 0..248] = byte
                    && let Some(found) = ALPHABET.get(usize::from(byte % 31))
                {
                    break *found;
                }
            };
        }
        Self::from_characters(characters)
    }

    const fn from_characters([a, b, c, d, e, f, g, h, i]: [u8; 9]) -> Self {
        Self { selector: Selector([a, b, c]), password: Password([d, e, f, g, h, i]) }
    }
}

impl FromStr for PairingCode {
    type Err = InvalidCode;
    fn from_str(text: &str) -> Result<Self, InvalidCode> {
        let mut characters = [0; 9];
        let mut given = text.bytes().filter(|c| !matches!(c, b'-' | b' ')).map(|c| c.to_ascii_uppercase());
        let mut missing = characters.len();
        for (character, typed) in characters.iter_mut().zip(&mut given) {
            *character = Some(typed).filter(|c| is_in_alphabet(*c)).ok_or(InvalidCode::Other)?;
            missing -= 1;
        }
        match missing {
            0 if given.next().is_none() => Ok(Self::from_characters(characters)),
            1..9 => Err(InvalidCode::Missing { count: missing }),
            _ => Err(InvalidCode::Other),
        }
    }
}

#[expect(clippy::manual_contains, reason = "`contains` would add `memchr` to a board's image")]
fn is_in_alphabet(character: u8) -> bool {
    ALPHABET.iter().any(|known| *known == character)
}

/// Converts characters of [`ALPHABET`] to text.
fn text(characters: &[u8]) -> &str {
    str::from_utf8(characters).unwrap_or_default()
}

impl fmt::Display for PairingCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (a, b) = self.password.0.split_at(3);
        write!(f, "{}-{}-{}", self.selector, text(a), text(b))
    }
}

impl Selector {
    /// Creates a selector from three characters.
    ///
    /// # Errors
    /// [`InvalidCode`] if a character is not allowed in pairing codes.
    pub fn from_bytes(bytes: [u8; 3]) -> Result<Self, InvalidCode> {
        if bytes.iter().all(|c| is_in_alphabet(*c)) { Ok(Self(bytes)) } else { Err(InvalidCode::Other) }
    }

    /// The selector's three characters.
    #[must_use]
    pub const fn as_bytes(&self) -> &[u8; 3] {
        &self.0
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(text(&self.0))
    }
}

impl Password {
    /// Creates a password from six characters.
    ///
    /// # Errors
    /// [`InvalidCode`] if a character is not allowed in pairing codes.
    pub fn from_bytes(bytes: [u8; 6]) -> Result<Self, InvalidCode> {
        if bytes.iter().all(|c| is_in_alphabet(*c)) { Ok(Self(bytes)) } else { Err(InvalidCode::Other) }
    }

    /// Exposes the password's six secret characters.
    #[must_use]
    pub const fn expose(&self) -> &[u8; 6] {
        &self.0
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(..)")
    }
}

#[cfg(test)]
mod tests {
    use alloc::{format, string::ToString};

    use rand_chacha::{ChaCha20Rng, rand_core::SeedableRng};

    use super::*;

    #[test]
    fn code_parsing_ignores_case_and_separators() {
        let code: PairingCode = "ABC-DEF-GH2".parse().unwrap();
        for same in ["abc-def-gh2", "abcdefgh2", " AbC DeF gH2 "] {
            assert_eq!(same.parse::<PairingCode>().unwrap(), code);
        }
        assert_eq!(code.to_string(), "ABC-DEF-GH2");
        for bad in ["", "ABC-DEF-GH22", "ABC-DEF-GH0", "ABC-DEF-GHI", "ÄBC-DEF-GH2", "ABC-0"] {
            assert_eq!(bad.parse::<PairingCode>(), Err(InvalidCode::Other), "{bad}");
        }
        let parse_error = |typed: &str| typed.parse::<PairingCode>().unwrap_err().to_string();
        assert_eq!(parse_error("ABC-DEF-GH"), "1 character is missing");
        assert_eq!(parse_error("ABC-DEF"), "3 characters are missing");
    }

    #[test]
    fn debug_hides_the_password() {
        let code: PairingCode = "ABC-DEF-GH2".parse().unwrap();
        assert!(!format!("{code:?}").contains("DEF"));
    }

    #[test]
    fn generated_characters_are_uniform() {
        let mut rng = ChaCha20Rng::seed_from_u64(1);
        let mut counts = [0_i32; 256];
        for _ in 0..10_000 {
            let code = PairingCode::generate(&mut rng);
            for byte in code.selector.0.iter().chain(&code.password.0) {
                counts[usize::from(*byte)] += 1;
            }
        }
        // With 90,000 draws from 31 characters, each count has mean 2903 and standard deviation 53.
        assert!(ALPHABET.iter().all(|c| (counts[usize::from(*c)] - 2903).abs() < 6 * 53));
    }
}
