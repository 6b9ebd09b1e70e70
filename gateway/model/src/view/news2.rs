//! What is told of a patient's score.

use serde::{Deserialize, Serialize};

use crate::{
    news2::{Part, Risk},
    observation::Observation,
};

/// A patient's National Early Warning Score 2.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct News2View {
    /// Whose.
    pub patient: String,
    /// What people call the patient.
    #[serde(default)]
    pub name: Option<String>,
    /// The score; null: something is missing.
    pub total: Option<u8>,
    /// What is shown: the score, or as long as something is missing how high it is at least, and never less than the last whole one.
    pub shown: u8,
    /// What the score means; `incomplete`: something is missing.
    pub risk: Risk,
    /// What is shown means.
    pub shown_risk: Risk,
    /// What it calls for.
    pub response: String,
    /// What is missing or too old.
    pub missing: Vec<Part>,
    /// What of it people had observed, and must observe again.
    pub due: Vec<Part>,
    /// How it stands against the last score of an earlier hour; null: there is none.
    #[serde(default)]
    pub trend: Option<Trend>,
    /// When people must observe again, RFC 3339; null: they have observed nothing that counts.
    #[serde(default)]
    pub next: Option<String>,
    /// By which scale oxygen is judged, 1 or 2.
    pub scale: u8,
    /// Who ordered the second one.
    #[serde(default)]
    pub ordered_by: Option<String>,
    /// What it is made of; only where one patient was asked for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parts: Vec<PartView>,
    /// What was observed of them, the newest first; only where one patient was asked for.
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

/// What somebody observed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ObservedView {
    /// By which it is withdrawn.
    #[serde(default)]
    pub number: u64,
    /// When, RFC 3339.
    pub time: String,
    /// Who did.
    pub by: String,
    /// What.
    pub observation: Observation,
    /// The score that it gave; null: something was missing.
    pub total: Option<u8>,
    /// What that meant.
    pub risk: Risk,
    /// Who said that it was entered by mistake; it counts no more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub withdrawn_by: Option<String>,
}

/// One of the seven signs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct PartView {
    /// Which.
    pub part: Part,
    /// Its value with its unit; null: missing or too old.
    pub value: Option<String>,
    /// Its points.
    pub points: Option<u8>,
    /// Who observed it; null: a device measures it.
    pub by: Option<String>,
    /// When they did, RFC 3339.
    pub time: Option<String>,
}

/// How a score goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Trend {
    /// The patient gets worse.
    Rising,
    /// As before.
    Same,
    /// The patient gets better.
    Falling,
}

impl Trend {
    /// As an arrow.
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
    /// `7↑`, or `7?` as long as something is missing.
    #[must_use]
    pub fn short(&self) -> String {
        let mark = match self.total {
            None => Some('?'),
            Some(_) => self.trend.map(Trend::arrow),
        };
        self.shown.to_string() + &mark.map_or_else(|| " ".into(), String::from)
    }
}
