//! Staff PINs. They are short enough to type, so only a deliberately slow password hash is stored.

use std::{fmt, str::FromStr};

use argon2::{
    Argon2,
    password_hash::{PasswordHasher, PasswordVerifier},
};
use host::entropy::{random_bytes, system_rng};
use rand_core::Rng;
use thiserror::Error;
use zeroize::Zeroizing;

/// The number of digits in a generated PIN.
const GENERATED_DIGITS: usize = 6;

/// A staff member's secret PIN.
#[derive(Clone)]
pub struct Pin(Zeroizing<String>);

impl fmt::Debug for Pin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Pin(..)")
    }
}

/// Why a PIN was rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum InvalidPin {
    /// The PIN is too short, too long or not all digits.
    #[error("a PIN has 4 to 12 digits")]
    Form,
    /// The PIN is too easy to guess.
    #[error(
        "this PIN is too easy to guess; use at least three different digits, and avoid repeats or equal steps such as 1212, 1234 and 4826"
    )]
    Trivial,
}

impl FromStr for Pin {
    type Err = InvalidPin;

    fn from_str(typed: &str) -> Result<Self, InvalidPin> {
        let typed = typed.trim();
        if !(4..=12).contains(&typed.len()) || !typed.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(InvalidPin::Form);
        }
        if is_trivial(typed.as_bytes()) {
            Err(InvalidPin::Trivial)
        } else {
            Ok(Self(typed.to_owned().into()))
        }
    }
}

/// Whether a PIN has fewer than three different digits, a constant step between digits, or two equal halves.
fn is_trivial(digits: &[u8]) -> bool {
    let different = (b'0'..=b'9').filter(|digit| digits.contains(digit)).count();
    let mut steps = digits.windows(2).map(|pair| match pair {
        [one, next] => (next + 10 - one) % 10,
        _ => 0,
    });
    let first = steps.next();
    let (half, other) = digits.split_at(digits.len() / 2);
    different < 3 || steps.all(|step| Some(step) == first) || half == other
}

impl Pin {
    /// Generates a random PIN that is not trivial.
    #[must_use]
    pub fn made_up() -> Self {
        loop {
            let mut rng = system_rng();
            let digits = (0..GENERATED_DIGITS).map(|_| char::from(b'0' + digit(&mut rng)));
            if let Ok(pin) = digits.collect::<String>().parse() {
                return pin;
            }
        }
    }

    /// The PIN in clear text, for showing to its owner.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.0
    }

    /// Hashes the PIN for storage. This is deliberately slow, so do not call it on a latency-sensitive thread.
    #[must_use]
    pub fn hash(&self) -> Hash {
        hash(self.0.as_bytes())
    }
}

/// A uniformly distributed random digit.
fn digit(rng: &mut impl Rng) -> u8 {
    loop {
        let mut byte = [0];
        rng.fill_bytes(&mut byte);
        if let [byte @ 0..250] = byte {
            return byte % 10;
        }
    }
}

/// A stored PIN hash: an argon2id PHC string with the parameters that OWASP recommends (19 MiB, 2 passes).
#[derive(Clone, PartialEq, Eq)]
pub struct Hash(pub String);

impl fmt::Debug for Hash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Hash(..)")
    }
}

fn hash(typed: &[u8]) -> Hash {
    let salt = random_bytes::<16>();
    // If hashing fails, the result is an empty hash, which matches no PIN.
    let made = Argon2::default().hash_password_with_salt(typed, &salt);
    Hash(made.map(|made| made.to_string()).unwrap_or_default())
}

/// Verifies a PIN against its hash. Without a hash it fails equally slowly, so timing does not reveal unknown users.
#[must_use]
pub fn matches_hash(typed: &str, kept: Option<&Hash>) -> bool {
    match kept {
        Some(kept) => Argon2::default().verify_password(typed.trim().as_bytes(), kept.0.as_str()).is_ok(),
        None => {
            hash(typed.as_bytes());
            false
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trivial_and_malformed_pins_are_rejected() {
        for typed in ["1234", "0000", "4321", "7890", "2468", "1212", "1122", "123123", "000001", "987654"] {
            assert_eq!(typed.parse::<Pin>().err(), Some(InvalidPin::Trivial), "{typed}");
        }
        for typed in ["", "123", "1234567890123", "12a4", "١٢٣٤", "-123"] {
            assert_eq!(typed.parse::<Pin>().err(), Some(InvalidPin::Form), "{typed}");
        }
        for typed in ["4071", " 2580\n", "190455", "603918274455"] {
            assert!(typed.parse::<Pin>().is_ok(), "{typed}");
        }
    }

    #[test]
    fn hash_verifies_only_its_pin_and_debug_hides_both() {
        let pin = Pin::made_up();
        assert_eq!(pin.expose().len(), 6);
        let kept = pin.hash();
        assert!(kept.0.starts_with("$argon2id$v=19$m=19456,t=2,p=1$"), "{}", kept.0);
        assert!(
            matches_hash(pin.expose(), Some(&kept))
                && matches_hash(&format!("{} ", pin.expose()), Some(&kept))
        );
        assert!(!matches_hash("4071", Some(&kept)) && !matches_hash(pin.expose(), None));
        assert!(!matches_hash("", Some(&Hash(String::new()))));
        assert_eq!(format!("{pin:?} {kept:?}"), "Pin(..) Hash(..)");
    }
}
