//! What the clinic writes down about a patient: text as people type it, tidied up and bounded once.

use std::{fmt, time::Duration};

use alarms::Limits;
use jiff::{Timestamp, civil::Date, fmt::strtime, tz::TimeZone};
use protocol::{id::PatientId, own::MAX_NAME, time::UnixMillis};
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// Longest room and longest date, in bytes.
const MAX_ROOM: usize = 40;
/// Longest standby. Somebody who is away for longer is discharged.
pub const LONGEST_STANDBY: Duration = Duration::from_secs(7 * 86_400);
/// Longest notes.
const MAX_NOTES: usize = 4_000;

/// What the clinic knows of a patient. In a change, an absent field is not touched, and an empty one is taken away.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(default)]
pub struct Details {
    /// What people call them.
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
    /// Whatever the clinic wrote down.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub notes: Option<String>,
}

// By hand: names must not reach a log.
impl fmt::Debug for Details {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Details(..)")
    }
}

/// Why something is not written down.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Unfit {
    /// It is too long.
    #[error("the {what} has at most {most} bytes")]
    Long {
        /// Which field.
        what: &'static str,
        /// Its limit.
        most: usize,
    },
    /// It is no day in the past.
    #[error("the date of birth is a day such as 1950-02-01")]
    Born,
}

/// A line that people typed: without line breaks, other control characters, and blanks around it.
fn line(text: &str, what: &'static str, most: usize) -> Result<String, Unfit> {
    let words = text.split(|c: char| c.is_whitespace() || c.is_control()).filter(|word| !word.is_empty());
    let line = words.collect::<Vec<_>>().join(" ");
    if line.len() > most { Err(Unfit::Long { what, most }) } else { Ok(line) }
}

/// A name or telephone number of the clinic or of a patient.
///
/// # Errors
/// If the text is not a valid name.
pub fn name(text: &str, what: &'static str) -> Result<String, Unfit> {
    line(text, what, MAX_NAME)
}

impl Details {
    /// The same as it is kept.
    ///
    /// # Errors
    /// [`Unfit`].
    pub fn tidied(self, now: UnixMillis) -> Result<Self, Unfit> {
        let Self { name: called, room, phone, born, notes } = self;
        let notes = notes.map(|notes| {
            let notes: String = notes.chars().filter(|c| *c == '\n' || !c.is_control()).collect();
            notes.trim().to_owned()
        });
        if notes.as_ref().is_some_and(|notes| notes.len() > MAX_NOTES) {
            return Err(Unfit::Long { what: "note", most: MAX_NOTES });
        }
        Ok(Self {
            name: called.map(|text| name(&text, "name")).transpose()?,
            room: room.map(|text| line(&text, "room", MAX_ROOM)).transpose()?,
            phone: phone.map(|text| name(&text, "telephone number")).transpose()?,
            born: born.map(|text| birthday(text.trim(), now)).transpose()?,
            notes,
        })
    }

    /// Takes over what a tidied change says.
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

fn birthday(text: &str, now: UnixMillis) -> Result<String, Unfit> {
    if text.is_empty() {
        return Ok(String::new());
    }
    let typed = text.parse::<Date>().ok().filter(|_| text.len() == "1950-02-01".len());
    let typed = typed.or_else(|| strtime::parse("%d.%m.%Y", text).ok()?.to_date().ok());
    let today = i64::try_from(now.0).ok().and_then(|now| Timestamp::from_millisecond(now).ok());
    // Somewhere it is tomorrow already.
    let today = today.and_then(|now| now.to_zoned(TimeZone::UTC).date().tomorrow().ok());
    let is_past = |day: &Date| day.year() >= 1880 && today.is_none_or(|today| *day <= today);
    typed.filter(is_past).map(|day| day.to_string()).ok_or(Unfit::Born)
}

/// A patient, and how their stay is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Person {
    /// Who.
    pub patient: PatientId,
    /// What the clinic knows of them.
    pub details: Details,
    /// When they were admitted.
    pub admitted: UnixMillis,
    /// Until when nobody needs to watch over them; a time that is past means nothing.
    pub standby: Option<UnixMillis>,
    /// When they were discharged.
    pub discharged: Option<UnixMillis>,
    /// Beyond which values there is an alarm.
    pub limits: Limits,
    /// Who ordered that they should have less oxygen in the blood than others; NEWS2 then judges it by its second scale.
    pub low_oxygen: Option<Order>,
}

/// Something that a clinician ordered.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    /// Who.
    pub by: String,
    /// When.
    pub at: UnixMillis,
}

impl Person {
    /// Somebody of whom only the id is known.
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

    /// Until when nobody needs to watch over them, if that is so now. One that is longer than any was set by a clock that was wrong.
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
    fn what_people_type_is_tidied_up() {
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
    fn what_does_not_fit_is_refused_with_the_limit() {
        let refused = |details: Details| details.tidied(NOW).unwrap_err().to_string();
        let long = Details { name: Some("x".repeat(201)), ..Details::default() };
        assert_eq!(refused(long), "the name has at most 200 bytes");
        for born in ["yesterday", "2050-01-01", "1950-02-30", "01/02/1950", "1750-01-01"] {
            let born = Details { born: Some(born.into()), ..Details::default() };
            assert!(refused(born).contains("1950-02-01"));
        }
    }

    #[test]
    fn a_change_touches_only_what_it_names() {
        let mut details = Details { name: Some("A".into()), room: Some("1".into()), ..Details::default() };
        details.change(Details { room: Some(String::new()), phone: Some("12".into()), ..Details::default() });
        let changed = Details { name: Some("A".into()), phone: Some("12".into()), ..Details::default() };
        assert!(details == changed);
    }
}
