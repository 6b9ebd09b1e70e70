//! The entries of a patient's record. They are appended with author and time, and corrected by a later entry or a
//! withdrawal.

use std::{collections::BTreeMap, fmt};

use alarms::{Condition, Limits};
use protocol::time::UnixMillis;
use serde::{Deserialize, Serialize};

use crate::{
    event::rfc3339,
    person::{Details, InvalidDetails, Order, line, paragraphs},
    text::variant_name,
    time::exactly,
};

/// An editable fact about a person or their stay.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = RecordField)]
#[non_exhaustive]
pub enum Field {
    Name,
    FamilyName,
    Born,
    Phone,
    HospitalNumber,
    /// The organisation that issued the hospital number.
    Issuer,
    Allergies,
    /// General notes, which are kept between stays.
    Notes,
    Room,
    Resuscitation,
    DischargeReason,
}

/// Values by field. In a change, an empty value clears its field.
pub type Fields = BTreeMap<Field, String>;

impl Field {
    /// Whether the value ends with the stay. The other fields belong to the person.
    pub const fn is_of_stay(self) -> bool {
        matches!(self, Self::Room | Self::Resuscitation | Self::DischargeReason)
    }

    /// The field's place in [`Details`], for the fields that are stored there.
    pub const fn of(self, details: &mut Details) -> Option<&mut Option<String>> {
        match self {
            Self::Name => Some(&mut details.name),
            Self::Born => Some(&mut details.born),
            Self::Phone => Some(&mut details.phone),
            Self::Notes => Some(&mut details.notes),
            Self::Room => Some(&mut details.room),
            _ => None,
        }
    }

    /// Validates and normalises a value.
    ///
    /// # Errors
    /// If the value is too long, or is not a valid date or status.
    pub fn tidied(self, value: String, now: UnixMillis) -> Result<String, InvalidDetails> {
        let mut details = Details::default();
        if let Some(place) = self.of(&mut details) {
            *place = Some(value);
            return Ok(self.of(&mut details.tidied(now)?).and_then(Option::take).unwrap_or_default());
        }
        match self {
            Self::Resuscitation => Ok(match value.parse()? {
                Resuscitation::NotRecorded => String::new(),
                status => variant_name(status),
            }),
            Self::Allergies => paragraphs(&value, "list of allergies"),
            Self::FamilyName => line(&value, "family name", 200),
            Self::HospitalNumber => line(&value, "hospital number", 64),
            Self::Issuer => line(&value, "issuer", 200),
            _ => line(&value, "reason", 500),
        }
    }

    /// A stored value in words.
    pub fn describe(self, value: &str) -> String {
        match value.parse::<Resuscitation>() {
            Ok(status) if self == Self::Resuscitation => status.to_string(),
            _ if value.is_empty() => "empty".into(),
            _ => format!("\"{value}\""),
        }
    }
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Born => f.write_str("date of birth"),
            other => f.write_str(&variant_name(other).replace('_', " ")),
        }
    }
}

impl Details {
    /// The fields that are present.
    pub fn into_fields(mut self) -> Fields {
        let all = [Field::Name, Field::Born, Field::Phone, Field::Notes, Field::Room];
        all.into_iter().filter_map(|field| Some((field, field.of(&mut self)?.take()?))).collect()
    }
}

/// Whether to attempt cardiopulmonary resuscitation during one stay.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Resuscitation {
    #[default]
    NotRecorded,
    ForCpr,
    Dnacpr,
}

impl std::str::FromStr for Resuscitation {
    type Err = InvalidDetails;

    /// Accepts neither "yes" nor "no", which are ambiguous beside the term DNACPR.
    fn from_str(typed: &str) -> Result<Self, InvalidDetails> {
        match typed.to_lowercase().replace([' ', '-', '_'], "").as_str() {
            "" | "notrecorded" => Ok(Self::NotRecorded),
            "forcpr" | "cpr" | "full" => Ok(Self::ForCpr),
            "dnacpr" | "dnar" | "dnr" => Ok(Self::Dnacpr),
            _ => Err(InvalidDetails::Resuscitation),
        }
    }
}

impl fmt::Display for Resuscitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotRecorded => "not recorded",
            Self::ForCpr => "for CPR",
            Self::Dnacpr => "DNACPR",
        })
    }
}

/// Whether an alarm was true, and what it led to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum AlarmOutcome {
    /// The alarm was true, and staff intervened.
    Treated,
    /// The alarm was true, but needed no intervention.
    NoAction,
    /// The alarm was false: an artefact or a sensor fault.
    Artefact,
}

impl fmt::Display for AlarmOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Treated => "true alarm, treated",
            Self::NoAction => "true alarm, no action needed",
            Self::Artefact => "false alarm",
        })
    }
}

/// The content of a record entry. It is stored as JSON, so names must stay stable.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
#[non_exhaustive]
pub enum RecordItem {
    /// A field was changed. An empty string means no value.
    Change { field: Field, value: String, previous: String },
    /// A clinical note.
    Note { text: String },
    /// Another record belongs to the same person.
    Link { other: String },
    /// A device's readings were taken from another person, so they count as entered in error.
    WrongPatient {
        device: String,
        name: Option<String>,
        /// The period, in milliseconds since 1970. It extends until the device is paired again.
        since_ms: u64,
        until_ms: u64,
        /// Whether the period is the whole assignment.
        whole: bool,
    },
    /// What staff found when they answered an alarm. Its condition and start identify the alarm, because its number may
    /// change in a failover.
    AlarmOutcome {
        #[schema(value_type = String)]
        condition: Condition,
        /// When the alarm began, in RFC 3339.
        since: String,
        outcome: AlarmOutcome,
        text: String,
    },
    /// A past stay's last settings. The entry's time is that of the discharge.
    Stay {
        room: Option<String>,
        #[schema(ignore)]
        limits: Option<Limits>,
        #[schema(ignore)]
        low_oxygen: Option<Order>,
    },
}

impl RecordItem {
    /// The name under which entries are looked up: the field of a change, or else the kind.
    pub fn topic(&self) -> String {
        match self {
            Self::Change { field, .. } => variant_name(field),
            Self::Note { .. } => "note".into(),
            Self::Link { .. } => "link".into(),
            Self::WrongPatient { .. } => "wrong_patient".into(),
            Self::AlarmOutcome { .. } => "alarm_outcome".into(),
            Self::Stay { .. } => "stay".into(),
        }
    }

    pub const fn can_be_withdrawn(&self) -> bool {
        matches!(
            self,
            Self::Note { .. } | Self::Link { .. } | Self::WrongPatient { .. } | Self::AlarmOutcome { .. }
        )
    }
}

impl fmt::Display for RecordItem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Change { field, value, previous } => {
                write!(f, "{field} changed from {} to {}", field.describe(previous), field.describe(value))
            }
            Self::Note { text } => f.write_str(text),
            Self::Link { other } => write!(f, "linked to {other} as the same person"),
            Self::WrongPatient { device, name, since_ms, until_ms, .. } => {
                let [since, until] = [since_ms, until_ms].map(|ms| exactly(&rfc3339(UnixMillis(*ms))));
                let device = name.as_ref().unwrap_or(device);
                write!(f, "readings of {device} from {since} to {until} were entered in error: wrong patient")
            }
            Self::AlarmOutcome { condition, since, outcome, text } => {
                write!(f, "outcome of the alarm \"{}\" of {}: {outcome}", condition.said(), exactly(since))?;
                if text.is_empty() { Ok(()) } else { write!(f, ". {text}") }
            }
            Self::Stay { room: Some(room), .. } => write!(f, "end of a stay in room {room}"),
            Self::Stay { .. } => f.write_str("end of a stay"),
        }
    }
}

// Implemented manually to keep patient details out of logs.
impl fmt::Debug for RecordItem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RecordItem({})", self.topic())
    }
}

/// Reduces a name to its sorted words, without case, accents or punctuation, for comparison.
pub fn name_key(name: &str) -> Vec<String> {
    let plain = host::ascii::text(name).to_lowercase().replace('\'', "");
    // Müller, Mueller and Muller are spellings of one name.
    let plain = plain.replace("ae", "a").replace("oe", "o").replace("ue", "u");
    let mut words: Vec<String> =
        plain.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()).map(Into::into).collect();
    words.sort();
    words
}

/// The items of a list of allergies that `known` lacks.
pub fn further_allergies<'a>(list: &'a str, known: &str) -> Vec<&'a str> {
    const SEPARATORS: [char; 3] = [';', ',', '\n'];
    let known: Vec<String> = known.split(SEPARATORS).map(|item| item.trim().to_lowercase()).collect();
    // An item may qualify the one before it, as in "penicillin, rash", so only whole entries are dropped.
    let is_known = |entry: &str| {
        entry.split(',').all(|item| item.trim().is_empty() || known.contains(&item.trim().to_lowercase()))
    };
    list.split([';', '\n']).map(str::trim).filter(|entry| !is_known(entry)).collect()
}

/// Adds the further allergies in `list` to `known`. A statement that there are none is dropped beside an allergy.
pub fn combined_allergies(known: &str, list: &str) -> String {
    const NONE: [&str; 7] = ["", "none", "none known", "no known allergies", "nka", "keine", "keine bekannt"];
    let all = [vec![known], further_allergies(list, known)].concat();
    let named =
        Vec::from_iter(all.iter().copied().filter(|item| !NONE.contains(&item.to_lowercase().as_str())));
    if named.is_empty() {
        all.into_iter().find(|item| !item.is_empty()).unwrap_or_default().into()
    } else {
        named.join("; ")
    }
}

/// Whether two records may describe one person. Staff must confirm it: a name alone never identifies a person, and
/// different birth dates rule a match out.
pub fn may_be_same(one: &Details, other: &Details) -> bool {
    let [ours, theirs] = [one, other].map(|details| name_key(details.name.as_deref().unwrap_or_default()));
    match (&one.born, &other.born) {
        (Some(born), Some(their_birth)) => {
            born == their_birth && ours.iter().any(|word| theirs.contains(word))
        }
        _ => !ours.is_empty() && ours == theirs,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn namesakes_with_different_birth_dates_never_match() {
        let person = |(name, born): (&str, &str)| Details {
            name: Some(name.into()),
            born: Some(born.to_owned()).filter(|born| !born.is_empty()),
            ..Details::default()
        };
        let known = person(("Erika Müller", "1950-02-01"));
        for (typed, expected) in [
            (("MUELLER, Erika", ""), true),
            (("Erika Sample", "1950-02-01"), true),
            (("Erika Müller", "1950-01-02"), false),
            (("John Sample", "1950-02-01"), false),
            (("Erika", ""), false),
        ] {
            assert_eq!(may_be_same(&known, &person(typed)), expected, "{typed:?}");
        }
    }

    #[test]
    fn an_allergy_replaces_none_known() {
        for (known, list, expected) in [
            ("None known", "latex", "latex"),
            ("latex", "none", "latex"),
            ("NKDA", "latex", "NKDA; latex"),
            ("", "none", "none"),
        ] {
            assert_eq!(combined_allergies(known, list), expected);
        }
    }

    #[test]
    fn resuscitation_status_is_never_guessed() {
        let tidied = |typed: &str| Field::Resuscitation.tidied(typed.into(), UnixMillis(0));
        assert_eq!(
            ["DNACPR", "for-cpr", "not recorded"].map(|typed| tidied(typed).unwrap()),
            ["dnacpr", "for_cpr", ""]
        );
        assert!(tidied("yes").is_err() && tidied("no").is_err());
    }
}
