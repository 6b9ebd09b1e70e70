//! What is told of patients: beds, what needs somebody, who they are, trends.

use std::time::Duration;

use alarms::{LimitRisk, Range, Sign};
use protocol::time::{Readable, UnixMillis};
use serde::{Deserialize, Serialize};

use super::{AlarmView, News2View, RhythmView};
use crate::{
    event::{QuantityView, SampleView, rfc3339},
    person::{Details, Person},
};

/// A patient's bed: there until the patient is discharged.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct PatientView {
    /// Its id.
    pub id: String,
    /// What people call the patient; null: the clinic has not entered it.
    #[serde(default)]
    pub name: Option<String>,
    /// Room or bed.
    #[serde(default)]
    pub room: Option<String>,
    /// Whether it is in session.
    pub connected: bool,
    /// Since when (in session), or when it was last seen; RFC 3339.
    pub since: Option<String>,
    /// The session.
    pub session: Option<String>,
    /// The address that it came from.
    pub source: Option<String>,
    /// The group epoch in force, if it is a member.
    pub epoch: Option<String>,
    /// Whether a computer is paired that shows alerts.
    #[serde(default = "super::yes")]
    pub has_computer: bool,
    /// The newest of each quantity, from whichever device has it.
    #[serde(default)]
    pub readings: Vec<Reading>,
    /// Why none of these is current; null if one is.
    #[serde(default)]
    pub without: Option<Without>,
    /// What needs somebody, the most urgent first.
    #[serde(default)]
    pub needs: Vec<AlarmView>,
    /// Signs of which somebody has switched off the alarm.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub no_alarm: Vec<Sign>,
    /// Which of heart rate, SpO2, respiration and temperature are beyond their limits now, also if that is no alarm yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub beyond: Vec<Sign>,
    /// Until when nobody needs to watch over the patient, RFC 3339; null: somebody does.
    #[serde(default)]
    pub standby_until: Option<String>,
    /// The newest sample, whatever its age.
    pub last_vitals: Option<SampleView>,
    /// Its age in milliseconds.
    pub vitals_age_ms: Option<u64>,
    /// False when they are past their age limit: then they must not be shown as current.
    pub vitals_current: bool,
    /// Whether its traffic stays closed to a later quantum computer.
    pub post_quantum: Option<bool>,
    /// Whether the patient left on purpose.
    pub away: bool,
    /// Milliseconds by which its computer's clock is ahead of the gateway's, when it is off by more than 30 s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_ahead_ms: Option<i64>,
    /// Whether this gateway's clock was set just now: vitals that are not current then are so again within seconds.
    #[serde(default)]
    pub clock_was_set: bool,
    /// Whether the device of these vitals waits for the gateway's disk, which takes no more; some send nothing new meanwhile.
    #[serde(default)]
    pub waits_for_disk: bool,
    /// The score, without its parts; absent: nobody has observed anything that it needs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub news2: Option<Box<News2View>>,
    /// Since when a message of the patient waits for an answer, RFC 3339; absent: none does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub question_since: Option<String>,
    /// When the clinic wrote its last message, RFC 3339; absent: the patient has read that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_unread: Option<String>,
    /// The heart rhythm, or why it is not known; absent: no device has sent anything.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rhythm: Option<RhythmView>,
    /// Spot readings, and where monitoring differs from the defaults.
    #[serde(flatten)]
    pub monitoring: MonitoringView,
}

/// How a patient is monitored. Each field is absent in JSON unless it applies.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(default)]
pub struct MonitoringView {
    /// The newest spot reading of each sign, measured or typed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub spot: Vec<SpotView>,
    /// The limits that were prescribed or are risky.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub own_limits: Vec<OwnLimit>,
    /// Signs that staff marked as no longer monitored.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub not_monitored: Vec<Sign>,
    /// The patient is a child, and still has an adult's default limits.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub adult_limits: bool,
    /// A wearable with long intervals and older firmware can delay alarms by this many milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alarm_delay_ms: Option<u64>,
}

/// A single measurement, always shown with its age.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct SpotView {
    /// What was measured.
    pub sign: Sign,
    /// The value, in the sign's unit.
    pub value: f64,
    /// When, RFC 3339.
    pub time: String,
    /// Its age in milliseconds.
    pub age_ms: u64,
    /// Who typed it; null: a device sent it.
    pub by: Option<String>,
    /// Whether it is beyond the patient's limits.
    pub beyond: bool,
    /// Whether it was simulated.
    pub simulated: bool,
}

/// Limits of one sign that differ from the defaults.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct OwnLimit {
    /// The sign.
    pub sign: Sign,
    /// The values that raise no alarm.
    #[schema(value_type = String)]
    pub range: Range,
    /// Why they need a confirmation; null: they do not.
    #[schema(value_type = Option<String>)]
    pub risk: Option<LimitRisk>,
}

/// The newest of a quantity.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Reading {
    /// The device that sent it.
    pub device: String,
    /// The number of the sample that it came with.
    pub seq: u64,
    /// What it sent.
    pub quantity: QuantityView,
    /// How old it is, in milliseconds.
    pub age_ms: u64,
    /// Whether it may be shown as what is so now.
    pub current: bool,
    /// How old it may grow until it must not be any more, in milliseconds; absent: nobody knows when it was taken.
    pub limit_ms: Option<u64>,
    /// Whether it was simulated.
    pub simulated: bool,
    /// `insecure link` or `insecure link, replayed`; absent: the link protected it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// Set if a bed shows this reading for one of its four vital signs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tile: Option<Tile>,
}

/// How a vital sign is shown while its reading is current.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[non_exhaustive]
pub struct Tile {
    pub sign: Sign,
    /// The rounded value, `VF` or `--`.
    pub text: String,
    /// `?` for a doubtful value; otherwise `*` for a pulse in place of the heart rate, and `!` beyond a limit.
    pub mark: String,
}

/// Why a bed has no current vitals.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Without {
    /// There should be some: nobody watches over the patient.
    Lost,
    /// The wearable waits for the gateway's disk, and sends nothing new meanwhile.
    Disk,
    /// This gateway's clock was set just now: there are new ones within seconds.
    ClockChanged,
    /// The clinic said that nobody needs to watch over the patient for a while.
    Standby,
    /// The first have not come yet.
    Waiting,
    /// No wearable is paired.
    NoWearable,
    /// The patient's devices take only spot readings.
    SpotOnly,
}

impl Without {
    /// What people are told; `last`: how old the last vitals are.
    #[must_use]
    pub fn sentence(self, last: Option<Duration>) -> String {
        match (self, last) {
            (Self::Lost, Some(age)) => format!("NO DATA for {}", Readable(age)),
            (Self::Lost, None) => "NO DATA since the start".into(),
            (Self::Disk, _) => "waits for the gateway's disk".into(),
            (Self::ClockChanged, _) => "clock changed: new values in seconds".into(),
            (Self::Standby, _) => "on standby".into(),
            (Self::Waiting, _) => "waiting for vitals".into(),
            (Self::NoWearable, _) => "no device, not watched".into(),
            (Self::SpotOnly, _) => "spot readings only".into(),
        }
    }
}

/// Somebody whom the clinic looks after, or did.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct PersonView {
    /// The id.
    pub id: String,
    /// What people call them; null: not entered.
    pub name: Option<String>,
    /// Room or bed.
    pub room: Option<String>,
    /// Telephone number.
    pub phone: Option<String>,
    /// Date of birth, such as `1950-02-01`.
    pub born: Option<String>,
    /// Whatever the clinic wrote down.
    pub notes: Option<String>,
    /// When they were admitted, RFC 3339.
    pub admitted: String,
    /// Until when nobody needs to watch over them, RFC 3339; null: somebody does.
    pub standby_until: Option<String>,
    /// When they were discharged, RFC 3339; null: they are here.
    pub discharged: Option<String>,
    /// Whether a computer is paired that shows messages.
    pub has_computer: bool,
    /// Their paired wearables, by name, or UUID where they have none.
    pub wearables: Vec<String>,
}

/// What the clinic is called, for its patients.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ClinicView {
    /// Its name; null: not entered.
    pub name: Option<String>,
    /// Its telephone number.
    pub phone: Option<String>,
}

/// A patient's vital signs over a time, for drawing.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct TrendView {
    /// Where the first point begins, in milliseconds since 1970.
    pub since_ms: u64,
    /// How much time a point stands for, in milliseconds.
    pub step_ms: u64,
    /// Whether some of it cannot be read, since a file is damaged.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub damaged: bool,
    /// Heart rate (or the pulse in its place), SpO2, respiration, body temperature, systolic pressure; one that was not measured is left out.
    pub signs: Vec<SignTrend>,
}

/// One vital sign over a time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct SignTrend {
    /// Its name, as that of a quantity.
    pub name: String,
    /// UCUM unit.
    pub unit: String,
    /// `insecure link`: some of its values are those of an old device.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// The least and the greatest value of each point; null: nothing was measured then.
    pub points: Vec<Option<(f32, f32)>>,
}

impl PersonView {
    pub fn new(person: &Person, (has_computer, wearables): (bool, Vec<String>), now: UnixMillis) -> Self {
        let Details { name, room, phone, born, notes } = person.details.clone();
        Self {
            id: person.patient.to_string(),
            name,
            room,
            phone,
            born,
            notes,
            admitted: rfc3339(person.admitted),
            standby_until: person.on_standby(now).map(rfc3339),
            discharged: person.discharged.map(rfc3339),
            has_computer,
            wearables,
        }
    }
}
