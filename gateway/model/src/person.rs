//! Patient details (demographics) entered by staff, with their normalisation and length limits.

use std::{fmt, time::Duration};

use alarms::Limits;
use jiff::{Timestamp, civil::Date, fmt::strtime, tz::TimeZone};
use protocol::{id::PatientId, patient_info::MAX_NAME, time::UnixMillis};
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// The maximum length of a room name, in bytes.
const MAX_ROOM: usize = 40;
/// The longest standby. A patient who is away for longer should be discharged.
pub const LONGEST_STANDBY: Duration = Duration::from_secs(7 * 86_400);
/// The maximum length of a patient's notes, in bytes.
const MAX_NOTES: usize = 4_000;

/// A patient's details. In an update, an omitted field is unchanged and an empty one is cleared.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(default)]
pub struct Details {
    /// The patient's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Room or bed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub room: Option<String>,
    /// Telephone number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phone: Option<String>,
    /// Date of birth, such as `1950-02-01`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub born: Option<String>,
    /// Free-text notes about the patient.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub notes: Option<String>,
}

// Implemented manually to keep patient details out of logs.
impl fmt::Debug for Details {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Details(..)")
    }
}

/// Why a patient's details were rejected.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum InvalidDetails {
    /// A field is too long.
    #[error("the {what} must be at most {most} bytes long")]
    Long {
        /// The name of the field.
        what: &'static str,
        /// The field's maximum length in bytes.
        most: usize,
    },
    /// The date of birth is not a valid past date.
    #[error("the date of birth must be a past date, such as 1950-02-01")]
    Born,
    /// The date of birth is in the future.
    #[error("the date of birth is in the future; write it as in 1950-02-01")]
    Future,
    /// The resuscitation status is unknown.
    #[error("the resuscitation status must be for-cpr, dnacpr or not-recorded")]
    Resuscitation,
}

/// Normalises text to one trimmed line without control characters, and checks its length.
pub(crate) fn line(text: &str, what: &'static str, most: usize) -> Result<String, InvalidDetails> {
    let words = text.split(|c: char| c.is_whitespace() || c.is_control()).filter(|word| !word.is_empty());
    let line = words.collect::<Vec<_>>().join(" ");
    if line.len() > most { Err(InvalidDetails::Long { what, most }) } else { Ok(line) }
}

/// Normalises free text, which may have several lines.
///
/// # Errors
/// If the text is too long.
pub fn paragraphs(text: &str, what: &'static str) -> Result<String, InvalidDetails> {
    let text: String = text.replace('\t', " ").chars().filter(|c| *c == '\n' || !c.is_control()).collect();
    let text = text.trim();
    if text.len() > MAX_NOTES { Err(InvalidDetails::Long { what, most: MAX_NOTES }) } else { Ok(text.into()) }
}

/// Normalises a name or telephone number of the clinic or a patient.
///
/// # Errors
/// If the text is too long.
pub fn name(text: &str, what: &'static str) -> Result<String, InvalidDetails> {
    line(text, what, MAX_NAME)
}

impl Details {
    /// Validates and normalises the details for storage.
    ///
    /// # Errors
    /// [`InvalidDetails`] if a field is too long or the date of birth is invalid.
    pub fn tidied(self, now: UnixMillis) -> Result<Self, InvalidDetails> {
        let Self { name: called, room, phone, born, notes } = self;
        let notes = notes.map(|notes| paragraphs(&notes, "note")).transpose()?;
        Ok(Self {
            name: called.map(|text| name(&text, "name")).transpose()?,
            room: room.map(|text| line(&text, "room", MAX_ROOM)).transpose()?,
            phone: phone.map(|text| name(&text, "telephone number")).transpose()?,
            born: born.map(|text| birthday(text.trim(), now)).transpose()?,
            notes,
        })
    }

    /// Applies a normalised update to the details.
    pub fn change(&mut self, change: Self) {
        let Self { name, room, phone, born, notes } = change;
        for (field, change) in [
            (&mut self.name, name),
            (&mut self.room, room),
            (&mut self.phone, phone),
            (&mut self.born, born),
            (&mut self.notes, notes),
        ] {
            if let Some(change) = change {
                *field = Some(change).filter(|text| !text.is_empty());
            }
        }
    }
}

fn birthday(text: &str, now: UnixMillis) -> Result<String, InvalidDetails> {
    if text.is_empty() {
        return Ok(String::new());
    }
    let typed = text.parse::<Date>().ok().filter(|_| text.len() == "1950-02-01".len());
    let typed = typed.or_else(|| strtime::parse("%d.%m.%Y", text).ok()?.to_date().ok());
    let today = i64::try_from(now.0).ok().and_then(|now| Timestamp::from_millisecond(now).ok());
    // Allow one day beyond UTC, because some time zones are already on the next date.
    let today = today.and_then(|now| now.to_zoned_datetime(TimeZone::UTC).date().tomorrow().ok());
    match typed.filter(|day| day.year() >= 1880).ok_or(InvalidDetails::Born)? {
        day if today.is_some_and(|today| day > today) => Err(InvalidDetails::Future),
        day => Ok(day.to_string()),
    }
}

/// A patient's details, admission status and prescribed settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Person {
    /// The patient's id.
    pub patient: PatientId,
    /// The patient's name and other details.
    pub details: Details,
    /// When the patient was admitted.
    pub admitted: UnixMillis,
    /// When the patient's standby ends. A time in the past is ignored.
    pub standby: Option<UnixMillis>,
    /// When the patient was discharged.
    pub discharged: Option<UnixMillis>,
    /// The patient's alarm limits.
    pub limits: Limits,
    /// The order for a lower target saturation, if any. NEWS2 then uses SpO2 scale 2.
    pub low_oxygen: Option<Order>,
}

/// The author and time of a clinical order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    /// The clinician who gave the order.
    pub by: String,
    /// When the order was given.
    pub at: UnixMillis,
}

impl Person {
    /// Creates a newly admitted patient with no details and default limits.
    #[must_use]
    pub fn new(patient: PatientId, admitted: UnixMillis) -> Self {
        Self {
            patient,
            details: Details::default(),
            admitted,
            standby: None,
            discharged: None,
            limits: Limits::default(),
            low_oxygen: None,
        }
    }

    /// When the current standby ends, if any. An end beyond `LONGEST_STANDBY` came from a wrong clock and is ignored.
    #[must_use]
    pub fn on_standby(&self, now: UnixMillis) -> Option<UnixMillis> {
        self.standby.filter(|until| *until > now && *until <= now + LONGEST_STANDBY)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: UnixMillis = UnixMillis(1_797_840_000_000);

    #[test]
    fn details_are_normalised() {
        let typed = Details {
            name: Some("  Patient\tA\r\n".into()),
            room: Some("12 a".into()),
            born: Some("1.2.1950".into()),
            notes: Some("walks\u{7}\nwith a stick \n".into()),
            ..Details::default()
        };
        let kept = typed.tidied(NOW).unwrap();
        assert_eq!(
            [kept.name, kept.room, kept.phone, kept.born, kept.notes].map(Option::unwrap_or_default),
            ["Patient A", "12 a", "", "1950-02-01", "walks\nwith a stick"]
        );
    }

    #[test]
    fn invalid_details_are_rejected_with_guidance() {
        let refused = |details: Details| details.tidied(NOW).unwrap_err().to_string();
        let long = Details { name: Some("x".repeat(201)), ..Details::default() };
        assert_eq!(refused(long), "the name must be at most 200 bytes long");
        for born in ["yesterday", "2050-01-01", "1950-02-30", "01/02/1950", "1750-01-01"] {
            let born = Details { born: Some(born.into()), ..Details::default() };
            assert!(refused(born).contains("1950-02-01"));
        }
    }

    #[test]
    fn update_leaves_omitted_fields_unchanged() {
        let mut details = Details { name: Some("A".into()), room: Some("1".into()), ..Details::default() };
        details.change(Details { room: Some(String::new()), phone: Some("12".into()), ..Details::default() });
        let changed = Details { name: Some("A".into()), phone: Some("12".into()), ..Details::default() };
        assert!(details == changed);
    }
}
