//! Views of NEWS2 scores and observations.

use serde::{Deserialize, Serialize};

use crate::{
    news2::{Part, Risk},
    observation::Observation,
};

/// A patient's National Early Warning Score 2.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct News2View {
    /// The patient's id.
    pub patient: String,
    /// The patient's name.
    #[serde(default)]
    pub name: Option<String>,
    /// The total score; null if a parameter is missing.
    pub total: Option<u8>,
    /// The score to display. While a parameter is missing, this is a lower bound, and never less than the last complete
    /// score.
    pub shown: u8,
    /// The clinical risk band; `incomplete` if a parameter is missing.
    pub risk: Risk,
    /// The clinical risk band of the displayed score.
    pub shown_risk: Risk,
    /// The recommended clinical response.
    pub response: String,
    /// The parameters that are missing or out of date.
    pub missing: Vec<Part>,
    /// The parameters whose observations have expired and must be repeated.
    pub due: Vec<Part>,
    /// The change from the last score of an earlier hour; null if there is none.
    #[serde(default)]
    pub trend: Option<Trend>,
    /// When the next observations are due, in RFC 3339; null if there are no valid observations.
    #[serde(default)]
    pub next: Option<String>,
    /// The SpO2 scale in use: 1 or 2.
    pub scale: u8,
    /// Who prescribed SpO2 scale 2.
    #[serde(default)]
    pub ordered_by: Option<String>,
    /// The score's parameters. Present only when a single patient is requested.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parts: Vec<PartView>,
    /// The patient's observations, newest first. Present only when a single patient is requested.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub observed: Vec<ObservedView>,
    /// The patient is too young for NEWS2: observations are checked against limits, and there is no score.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub child: bool,
}

impl News2View {
    pub fn without_score(self) -> Self {
        Self {
            total: None,
            shown: 0,
            risk: Risk::Incomplete,
            shown_risk: Risk::Incomplete,
            response: "NEWS2 does not apply to children; observations are checked against the alarm limits"
                .into(),
            missing: Vec::new(),
            due: Vec::new(),
            trend: None,
            next: None,
            parts: Vec::new(),
            child: true,
            ..self
        }
    }
}

/// A recorded set of observations.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ObservedView {
    /// The entry's number, used to withdraw it.
    #[serde(default)]
    pub number: u64,
    /// When the observations were made, in RFC 3339.
    pub time: String,
    /// When they were entered, in RFC 3339; absent unless that was later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entered: Option<String>,
    /// Whether they were made before the current stay. Set only in lists of the current stay.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub earlier_stay: bool,
    /// The oxygen flow in litres per minute.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oxygen_flow: Option<f64>,
    /// Who recorded the observations.
    pub by: String,
    /// The observed values.
    pub observation: Observation,
    /// The resulting NEWS2 score; null if it was incomplete.
    pub total: Option<u8>,
    /// The resulting clinical risk band.
    pub risk: Risk,
    /// The NEWS2 points of each observed value, on the patient's current SpO2 scale. Only `observations` lists them.
    #[serde(default, skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    pub points: std::collections::BTreeMap<Part, u8>,
    /// Who withdrew the entry as an error. A withdrawn entry no longer counts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub withdrawn_by: Option<String>,
}

impl ObservedView {
    /// Lists the observed values, including the oxygen flow.
    pub fn describe(&self) -> String {
        self.observation.describe(self.oxygen_flow)
    }
}

/// The value and points of one NEWS2 parameter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct PartView {
    /// The NEWS2 parameter.
    pub part: Part,
    /// The value with its unit; null if it is missing or out of date.
    pub value: Option<String>,
    /// The points that the value scores.
    pub points: Option<u8>,
    /// Who observed the value; null if a device measured it.
    pub by: Option<String>,
    /// When the value was observed, in RFC 3339.
    pub time: Option<String>,
}

/// The direction in which a NEWS2 score is changing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Trend {
    /// The score is rising: the patient is deteriorating.
    Rising,
    /// The score is unchanged.
    Same,
    /// The score is falling: the patient is improving.
    Falling,
}

impl Trend {
    /// The trend as an arrow character.
    #[must_use]
    pub const fn arrow(self) -> char {
        match self {
            Self::Rising => '↑',
            Self::Same => '→',
            Self::Falling => '↓',
        }
    }
}

impl News2View {
    /// The score in short form: `7↑` with its trend, or `7?` if it is incomplete.
    #[must_use]
    pub fn short(&self) -> String {
        let mark = match self.total {
            None => Some('?'),
            Some(_) => self.trend.map(Trend::arrow),
        };
        self.shown.to_string() + &mark.map_or_else(|| " ".into(), String::from)
    }
}
