//! An invitation: one line of text with a pairing code and the gateway's address. The gateway writes it, and the
//! patient client extracts it from any surrounding text.

use std::{fmt, str::FromStr};

use protocol::{id::DoctorId, pairing::code::PairingCode};

use crate::command_line::parse_address;

/// The information that the patient client needs to pair.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Invitation {
    /// The doctor ID and gateway address, if included.
    pub place: Option<(DoctorId, String)>,
    /// The pairing code.
    pub code: PairingCode,
}

impl fmt::Display for Invitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some((doctor, address)) = &self.place {
            write!(f, "{doctor}@{address} ")?;
        }
        write!(f, "{}", self.code)
    }
}

impl FromStr for Invitation {
    type Err = String;

    /// Parses a bare pairing code in any accepted format, or finds an invitation in longer text such as an HTML page.
    fn from_str(text: &str) -> Result<Self, String> {
        if let Ok(code) = text.trim().parse() {
            return Ok(Self { place: None, code });
        }
        let words = || text.split(|c: char| c.is_whitespace() || "<>\"'`,;()".contains(c));
        let place = |word: &str| {
            let (doctor, address) = word.split_once('@')?;
            Some((doctor.parse().ok()?, parse_address(address).ok()?))
        };
        // Require the dashes when searching text, because an ordinary nine-letter word could parse as a code.
        let code = words().filter(|word| word.len() == 11 && word.matches('-').count() == 2);
        let code = code.filter_map(|word| word.parse().ok()).next();
        match code {
            Some(code) => Ok(Self { place: words().find_map(place), code }),
            None => Err(
                "the invitation contains no code such as ABC-DEF-GH2; ask the clinic for a new invitation"
                    .into(),
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invitation_is_extracted_from_surrounding_text() {
        let line = "D001@192.0.2.7:7300 ABC-DEF-GH2";
        let invitation: Invitation = line.parse().unwrap();
        assert_eq!(invitation.to_string(), line);
        let page = format!("\u{feff}<html><p>Dear clinician,</p>\r\n<code>{line}</code></html>");
        for text in [page.as_str(), &format!("Type this:\n  patient --invite \"{line}\"\n")] {
            assert_eq!(text.parse(), Ok(invitation.clone()), "{text}");
        }
        let code = Invitation { place: None, ..invitation };
        for text in ["abcdefgh2", " ABC-DEF-GH2\n", "abc def gh2"] {
            assert_eq!(text.parse(), Ok(code.clone()), "{text}");
        }
        assert!("Dear clinician".parse::<Invitation>().is_err());
    }
}
