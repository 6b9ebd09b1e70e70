//! Views of patients: beds, details and trends.

use std::{collections::BTreeMap, time::Duration};

use alarms::{LimitRisk, Priority, Range, Sign};
use protocol::time::{Readable, UnixMillis};
use serde::{Deserialize, Serialize};

use super::{AlarmView, FactsView, News2View, RhythmView};
use crate::{
    event::{QuantityView, SampleView, rfc3339},
    person::{Details, Person},
};

/// A patient's bed, which exists from admission to discharge.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct PatientView {
    /// The patient's id.
    pub id: String,
    /// The patient's name; null if not entered.
    #[serde(default)]
    pub name: Option<String>,
    /// Room or bed.
    #[serde(default)]
    pub room: Option<String>,
    /// Whether the patient app is connected.
    pub connected: bool,
    /// When the patient app connected, or when it was last seen if offline, in RFC 3339.
    pub since: Option<String>,
    /// The patient app's session id.
    pub session: Option<String>,
    /// The patient app's network address.
    pub source: Option<String>,
    /// The current group key epoch, if the patient app is in the broadcast group.
    pub epoch: Option<String>,
    /// Whether the patient has a paired app that can show alerts.
    #[serde(default = "super::yes")]
    pub has_computer: bool,
    /// The newest reading of each quantity, across the patient's devices.
    #[serde(default)]
    pub readings: Vec<Reading>,
    /// Why there are no current readings; null if there is at least one.
    #[serde(default)]
    pub without: Option<NoVitalsReason>,
    /// The patient's open alarms, most urgent first.
    #[serde(default)]
    pub needs: Vec<AlarmView>,
    /// The signs whose alarms staff have switched off.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub no_alarm: Vec<Sign>,
    /// Which of heart rate, SpO2, respiration, temperature and arterial pressures are outside their limits, even if not
    /// yet in alarm.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub beyond: Vec<Sign>,
    /// When the patient's standby ends, in RFC 3339; null if not on standby.
    #[serde(default)]
    pub standby_until: Option<String>,
    /// The newest sample, whatever its age.
    pub last_vitals: Option<SampleView>,
    /// The age of the newest sample, in milliseconds.
    pub vitals_age_ms: Option<u64>,
    /// False if the newest sample is too old to be shown as current.
    pub vitals_current: bool,
    /// Whether the patient app's session uses post-quantum key exchange.
    pub post_quantum: Option<bool>,
    /// Whether the patient signed out deliberately.
    pub away: bool,
    /// Milliseconds by which the patient's computer clock is ahead of the gateway's, if they differ by more than 30 s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_ahead_ms: Option<i64>,
    /// Whether the gateway's clock has just been changed. Vital signs may then appear stale for a few seconds.
    #[serde(default)]
    pub clock_was_set: bool,
    /// Whether the device's uploads are blocked by a storage failure. Some devices send no new values meanwhile.
    #[serde(default)]
    pub waits_for_disk: bool,
    /// The NEWS2 score without its parameters; absent if no relevant observations have been recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub news2: Option<Box<News2View>>,
    /// Since when a message from the patient has been awaiting a reply, in RFC 3339; absent if none is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub question_since: Option<String>,
    /// When the clinic wrote its last message, in RFC 3339; absent if the patient has read it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_unread: Option<String>,
    /// The heart rhythm, or why it is not known; absent if no device has sent data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rhythm: Option<RhythmView>,
    /// The state of the patient's phone; absent unless the patient paired through the portal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phone_app: Option<super::PhoneView>,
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
    /// The alarm limits of heart rate, SpO2, respiration and temperature, such as `50..120`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(value_type = BTreeMap<String, String>)]
    pub limits: BTreeMap<Sign, Range>,
    /// The limits that were prescribed or are risky.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub own_limits: Vec<OwnLimit>,
    /// Signs that staff stopped monitoring, and SpO2 if the heart rate is monitored without it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub not_monitored: Vec<Sign>,
    /// The patient is a child, and still has an adult's default limits.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub adult_limits: bool,
    /// Staff have recorded observations, but the patient is a child and so has no NEWS2.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub observed_without_score: bool,
    /// A wearable with long intervals and older firmware can delay alarms by this many milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alarm_delay_ms: Option<u64>,
    /// The next deadlines of the measurement plan.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub planned: Vec<super::PlannedView>,
    /// The latest weight.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weight: Option<Box<super::WeightView>>,
}

/// A single measurement, always shown with its age.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct SpotView {
    /// The vital sign that was measured.
    pub sign: Sign,
    /// The value, in the sign's unit.
    pub value: f64,
    /// When the value was measured, in RFC 3339.
    pub time: String,
    /// The reading's age in milliseconds.
    pub age_ms: u64,
    /// Who entered the value; null if a device sent it.
    pub by: Option<String>,
    /// `typed by patient` or `home device`; absent for other sources.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// Whether the value is outside the patient's limits.
    pub beyond: bool,
    /// The alarm priority that this value warrants; absent within the limits. An earlier value's alarm may be higher.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<Priority>,
    /// Whether the value is simulated.
    pub simulated: bool,
}

/// Limits of one sign that differ from the defaults.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct OwnLimit {
    /// The vital sign that the limits apply to.
    pub sign: Sign,
    /// The values that raise no alarm.
    #[schema(value_type = String)]
    pub range: Range,
    /// Why the limits are risky and need confirmation; null if they are not.
    #[schema(value_type = Option<String>)]
    pub risk: Option<LimitRisk>,
}

/// The newest reading of a quantity.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Reading {
    /// The device that sent the reading.
    pub device: String,
    /// The sequence number of the sample that contained the reading.
    pub seq: u64,
    /// The quantity and its value.
    pub quantity: QuantityView,
    /// The reading's age in milliseconds.
    pub age_ms: u64,
    /// Whether the reading is recent enough to show as current.
    pub current: bool,
    /// The age up to which the reading is current, in milliseconds; absent if its time is unknown.
    pub limit_ms: Option<u64>,
    /// Whether the reading is simulated.
    pub simulated: bool,
    /// `insecure link` or `insecure link, replayed`; absent if the link was secure.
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
#[schema(as = Without)]
pub enum NoVitalsReason {
    /// Expected data is not arriving, so the patient is unmonitored.
    Lost,
    /// A storage failure on the gateway is blocking the wearable's uploads.
    Disk,
    /// The gateway's clock has just been changed. New values will arrive within seconds.
    ClockChanged,
    /// The patient is on standby.
    Standby,
    /// The first values have not arrived yet.
    Waiting,
    /// No wearable is paired.
    NoWearable,
    /// The patient's devices take only spot readings.
    SpotOnly,
}

impl NoVitalsReason {
    /// The reason as a display label. `last` is the age of the last vital signs.
    #[must_use]
    pub fn sentence(self, last: Option<Duration>) -> String {
        match (self, last) {
            (Self::Lost, Some(age)) => format!("NO DATA for {}", Readable(age)),
            (Self::Lost, None) => "NO DATA since start-up".into(),
            (Self::Disk, _) => "waiting for gateway storage".into(),
            (Self::ClockChanged, _) => "clock changed: new values in seconds".into(),
            (Self::Standby, _) => "on standby".into(),
            (Self::Waiting, _) => "waiting for vitals".into(),
            (Self::NoWearable, _) => "no device, unmonitored".into(),
            (Self::SpotOnly, _) => "spot readings only".into(),
        }
    }
}

/// A current or former patient.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct PersonView {
    /// The patient's id.
    pub id: String,
    /// The patient's name; null if not entered.
    pub name: Option<String>,
    /// Room or bed.
    pub room: Option<String>,
    /// Telephone number.
    pub phone: Option<String>,
    /// Date of birth, such as `1950-02-01`.
    pub born: Option<String>,
    /// Free-text notes about the patient.
    pub notes: Option<String>,
    /// When the patient was admitted, in RFC 3339.
    pub admitted: String,
    /// When the patient's standby ends, in RFC 3339; null if not on standby.
    pub standby_until: Option<String>,
    /// When the patient was discharged, in RFC 3339; null if still admitted.
    pub discharged: Option<String>,
    /// Whether the patient has a paired app that can show messages.
    pub has_computer: bool,
    /// The patient's paired wearables, by name, or by UUID if unnamed.
    pub wearables: Vec<String>,
    /// Identifiers, allergies and resuscitation status.
    #[serde(flatten)]
    pub facts: FactsView,
}

/// The clinic's contact details, as shown to patients.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ClinicView {
    /// The clinic's name; null if not entered.
    pub name: Option<String>,
    /// The clinic's telephone number.
    pub phone: Option<String>,
}

/// A patient's vital signs over a period, for charts.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct TrendView {
    /// The start of the first point's interval, in milliseconds since 1970.
    pub since_ms: u64,
    /// The interval that each point covers, in milliseconds.
    pub step_ms: u64,
    /// Whether data is missing because a sample file is damaged.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub damaged: bool,
    /// The trends of heart rate (or else pulse), SpO2, respiration, body temperature, systolic pressure and NEWS2,
    /// from measured and typed values. Signs without a value are omitted.
    pub signs: Vec<SignTrend>,
}

/// The trend of one vital sign.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct SignTrend {
    /// The name of the measured quantity.
    pub name: String,
    /// UCUM unit.
    pub unit: String,
    /// `insecure link` if some of the values came from a legacy device.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// The minimum and maximum in each interval; null where nothing was measured.
    pub points: Vec<Option<(f32, f32)>>,
    /// The values that staff typed, as (milliseconds since 1970, value). `points` includes them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub typed: Vec<(u64, f32)>,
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
            facts: FactsView::default(),
        }
    }
}
