//! What is told of a second machine, on the gateway and on that machine itself.

use serde::{Deserialize, Serialize};

/// How the second machine stands.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct SecondView {
    /// Whether it is the machine that was asked.
    pub is_this_machine: bool,
    /// Where it is called.
    pub address: String,
    pub state: SecondState,
    /// It has all that the first had at this time, RFC 3339; null: not known.
    pub whole_until: Option<String>,
    /// Why it is behind; null: it is catching up.
    pub trouble: Option<String>,
    /// How far that is.
    pub copying: Option<SecondProgress>,
    /// What is set up on the first and not there.
    pub lacks: Vec<String>,
    /// Its data folder, if it is this machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_dir: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SecondState {
    /// No gateway has added it yet.
    Waiting,
    /// It has all that was acknowledged.
    InStep,
    /// The first goes on alone.
    Behind,
    /// It is taking the first's place.
    TakingOver,
    /// The first does without it.
    Removed,
    /// The first is the gateway no more.
    Replaced,
}

/// Bytes that are copied or compared, and how many there are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct SecondProgress {
    pub done: u64,
    pub all: u64,
}

impl SecondView {
    /// How it stands, in some words.
    #[must_use]
    pub fn said(&self) -> String {
        let whole = self.whole_until.as_ref().map(|time| format!("; it has everything up to {time}"));
        let whole = whole.unwrap_or_default();
        match (self.state, &self.trouble, self.copying) {
            (SecondState::Waiting, ..) => {
                "no gateway has added it yet; for a code: gateway second follow".into()
            }
            (SecondState::InStep, ..) => "in step".into(),
            (SecondState::Behind, Some(trouble), _) => format!("BEHIND: {trouble}{whole}"),
            (SecondState::Behind, None, Some(SecondProgress { done, all })) => {
                format!("BEHIND, catching up ({} %){whole}", (done * 100).checked_div(all).unwrap_or(0))
            }
            (SecondState::Behind, None, None) if self.is_this_machine => {
                format!("BEHIND: it is catching up, or the first has just gone{whole}")
            }
            (SecondState::Behind, None, None) => format!("BEHIND, catching up{whole}"),
            (SecondState::TakingOver, ..) => "TAKING OVER".into(),
            (SecondState::Removed, ..) => format!("REMOVED, it gets nothing new{whole}"),
            (SecondState::Replaced, ..) => "not called, since this gateway is an old copy".into(),
        }
    }

    /// Where to go when the gateway is gone and does not start again.
    #[must_use]
    pub fn way_out(&self) -> Option<String> {
        (self.state != SecondState::Replaced)
            .then(|| format!("If that fails, on the second machine ({}): gateway take-over", self.address))
    }

    /// What a person should know: a sentence for each.
    #[must_use]
    pub fn worries(&self) -> Vec<String> {
        let behind = (self.state == SecondState::Behind).then(|| {
            format!("the second machine is {}. What comes now is on this machine alone", self.said())
        });
        let lacks = (!self.lacks.is_empty())
            .then(|| format!("the second machine lacks {}: set that up there, too", self.lacks.join(", ")));
        behind.into_iter().chain(lacks).collect()
    }
}
