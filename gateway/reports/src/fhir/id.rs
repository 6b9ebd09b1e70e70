//! FHIR resource ids: at most 64 letters, digits, `-` and `.`. An Observation or Communication id encodes its patient
//! and position, so access can be checked before the lookup. The format must stay stable, because other systems store
//! these ids.

use std::fmt;

use protocol::id::PatientId;
use serde_json::{Value, json};

/// Punctuation allowed in patient ids. It needs encoding, because FHIR forbids `_` and resource ids use `.` as a
/// separator.
const PUNCTUATION: [char; 3] = ['-', '_', '.'];

/// Converts a patient id to a FHIR id. All punctuation becomes `-`, and a suffix encodes the original characters if
/// they differ: `P001` is unchanged, and `patient_1` becomes `patient-1.1`.
pub(crate) fn of_patient(patient: &str) -> String {
    let marks =
        patient.chars().rev().filter_map(|letter| PUNCTUATION.iter().position(|mark| *mark == letter));
    match marks.fold(0_u64, |which, mark| which.wrapping_mul(3).wrapping_add(mark as u64)) {
        0 => patient.to_owned(),
        which => format!("{}.{}", patient.replace(PUNCTUATION, "-"), Base36(which)),
    }
}

/// Converts a FHIR id back to the patient id.
pub(crate) fn patient(id: &str) -> Option<PatientId> {
    let (plain, which) = id.split_once('.').unwrap_or((id, "0"));
    let mut which = u64::from_str_radix(which, 36).ok()?;
    let unmarked = plain.chars().map(|letter| {
        if letter != '-' {
            return Some(letter);
        }
        let mark = PUNCTUATION.get(usize::try_from(which % 3).ok()?);
        which /= 3;
        mark.copied()
    });
    unmarked.collect::<Option<String>>().filter(|patient| of_patient(patient) == id)?.parse().ok()
}

pub(crate) fn reference(patient: &str) -> Value {
    json!({ "reference": format!("Patient/{}", of_patient(patient)) })
}

/// Letters that identify the kind of source data in a resource id.
pub const ALERT: char = 'a';
pub const ECG: char = 'e';
pub(super) const HOUR: char = 'h';
pub const SAMPLE: char = 's';
pub const MANUAL: char = 't';

/// A resource's stable sort position among its patient's resources. Search results are paged in descending order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ResourceKey {
    /// The resource's time in Unix milliseconds.
    pub time: u64,
    pub source: char,
    /// Number of the source sample, row or alarm.
    pub number: u64,
    /// Index among the resources derived from the same source.
    pub part: u64,
}

impl ResourceKey {
    /// Returns the key that sorts immediately before all resources with timestamp `time`.
    pub const fn at(time: u64) -> Self {
        Self { time, source: '0', number: 0, part: 0 }
    }

    pub(super) fn id(self, patient: &str) -> String {
        format!("{}.{self}", of_patient(patient))
    }

    pub fn read(text: &str) -> Option<Self> {
        let mut rest = text.chars();
        let source = rest.next()?;
        let mut numbers = rest.as_str().split('-').map(|digits| u64::from_str_radix(digits, 36).ok());
        let place = Self { source, time: numbers.next()??, number: numbers.next()??, part: numbers.next()?? };
        (source.is_ascii_alphanumeric() && place.to_string() == text).then_some(place)
    }

    /// Parses a resource id into its patient and position.
    pub fn of_id(id: &str) -> Option<(PatientId, Self)> {
        let (owner, place) = id.rsplit_once('.')?;
        Some((patient(owner)?, Self::read(place)?))
    }
}

impl fmt::Display for ResourceKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}-{}-{}", self.source, Base36(self.time), Base36(self.number), Base36(self.part))
    }
}

/// Displays a number in base 36.
struct Base36(u64);

impl fmt::Display for Base36 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 >= 36 {
            Self(self.0 / 36).fmt(f)?;
        }
        let digit = u32::try_from(self.0 % 36).ok().and_then(|digit| char::from_digit(digit, 36));
        write!(f, "{}", digit.ok_or(fmt::Error)?)
    }
}
