//! Ids: at most 64 letters, digits, `-` and `.`. That of an Observation or a Communication says whose it is and where it lies, so
//! that who may read it is known before it is looked for. They are a promise: other systems keep them.

use std::fmt;

use protocol::id::PatientId;
use serde_json::{Value, json};

/// What a patient's id may have between letters and digits. FHIR knows no `_`, and `.` separates here.
const MARKS: [char; 3] = ['-', '_', '.'];

/// `P001` stays. Each mark is written as `-`; if one was another, a number behind a `.` says which: `patient_1` is `patient-1.1`.
pub(crate) fn of_patient(patient: &str) -> String {
    let marks = patient.chars().rev().filter_map(|letter| MARKS.iter().position(|mark| *mark == letter));
    match marks.fold(0_u64, |which, mark| which.wrapping_mul(3).wrapping_add(mark as u64)) {
        0 => patient.to_owned(),
        which => format!("{}.{}", patient.replace(MARKS, "-"), Short(which)),
    }
}

/// Whose id that is.
pub(crate) fn patient(id: &str) -> Option<PatientId> {
    let (plain, which) = id.split_once('.').unwrap_or((id, "0"));
    let mut which = u64::from_str_radix(which, 36).ok()?;
    let unmarked = plain.chars().map(|letter| {
        if letter != '-' {
            return Some(letter);
        }
        let mark = MARKS.get(usize::try_from(which % 3).ok()?);
        which /= 3;
        mark.copied()
    });
    unmarked.collect::<Option<String>>().filter(|patient| of_patient(patient) == id)?.parse().ok()
}

pub(crate) fn reference(patient: &str) -> Value {
    json!({ "reference": format!("Patient/{}", of_patient(patient)) })
}

/// What a resource is made of: a letter of its id.
pub const ALERT: char = 'a';
pub const ECG: char = 'e';
pub(super) const HOUR: char = 'h';
pub const SAMPLE: char = 's';
pub const TYPED: char = 't';

/// Where a resource stands among those of its patient. Pages go from the highest down; nothing that is stored changes its place.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    /// In milliseconds since 1970.
    pub time: u64,
    pub source: char,
    /// Of the sample, the row or the alarm.
    pub number: u64,
    /// Which of the resources that are made of it.
    pub part: u64,
}

impl Place {
    /// Above all of earlier times, and below all of this one.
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

    /// Whose, and where.
    pub fn of_id(id: &str) -> Option<(PatientId, Self)> {
        let (whose, place) = id.rsplit_once('.')?;
        Some((patient(whose)?, Self::read(place)?))
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}-{}-{}", self.source, Short(self.time), Short(self.number), Short(self.part))
    }
}

/// A number to the base 36.
struct Short(u64);

impl fmt::Display for Short {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 >= 36 {
            Self(self.0 / 36).fmt(f)?;
        }
        let digit = u32::try_from(self.0 % 36).ok().and_then(|digit| char::from_digit(digit, 36));
        write!(f, "{}", digit.ok_or(fmt::Error)?)
    }
}
