//! The replication status, as reported by the primary or the replica.

use serde::{Deserialize, Serialize};

/// The replica's status.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[schema(as = SecondView)]
pub struct ReplicaView {
    /// Whether the replica itself is reporting this status.
    pub is_this_machine: bool,
    /// The replica's network address.
    pub address: String,
    pub state: ReplicaState,
    /// The time up to which the replica has all of the primary's data, in RFC 3339; null if unknown.
    pub whole_until: Option<String>,
    /// Why the replica is lagging; null while it is catching up.
    pub trouble: Option<String>,
    /// The replica's progress in catching up.
    pub copying: Option<ReplicaProgress>,
    /// Features that are configured on the primary but not on the replica.
    pub lacks: Vec<String>,
    /// The replica's data directory, if the replica itself is reporting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_dir: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = SecondState)]
pub enum ReplicaState {
    /// No primary has added the replica yet.
    Waiting,
    /// The replica is in sync: it has every acknowledged write.
    InStep,
    /// The replica is lagging, and the primary continues without waiting for it.
    Behind,
    /// The replica is becoming the primary.
    TakingOver,
    /// The primary has removed the replica.
    Removed,
    /// The primary has been superseded.
    Replaced,
}

/// The bytes copied or compared so far, and the total.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[schema(as = SecondProgress)]
pub struct ReplicaProgress {
    pub done: u64,
    pub all: u64,
}

impl ReplicaView {
    /// A short summary of the replica's status.
    #[must_use]
    pub fn said(&self) -> String {
        let whole = self.whole_until.as_ref().map(|time| format!("; it has everything up to {time}"));
        let whole = whole.unwrap_or_default();
        match (self.state, &self.trouble, self.copying) {
            (ReplicaState::Waiting, ..) => {
                "not yet added to a primary; to show the code to enter there, run: gateway second follow"
                    .into()
            }
            (ReplicaState::InStep, ..) => "in sync".into(),
            (ReplicaState::Behind, Some(error), _) => format!("LAGGING: {error}{whole}"),
            (ReplicaState::Behind, None, Some(ReplicaProgress { done, all })) => {
                format!("LAGGING, catching up ({} %){whole}", (done * 100).checked_div(all).unwrap_or(0))
            }
            (ReplicaState::Behind, None, None) if self.is_this_machine => {
                format!("LAGGING: catching up, or the primary has just gone offline{whole}")
            }
            (ReplicaState::Behind, None, None) => format!("LAGGING, catching up{whole}"),
            (ReplicaState::TakingOver, ..) => "TAKING OVER".into(),
            (ReplicaState::Removed, ..) => format!("REMOVED, no longer replicating{whole}"),
            (ReplicaState::Replaced, ..) => "not replicating, because this gateway is superseded".into(),
        }
    }

    /// Failover advice for when the primary is down and cannot be restarted.
    #[must_use]
    pub fn way_out(&self) -> Option<String> {
        (self.state != ReplicaState::Replaced)
            .then(|| format!("If that fails, run on the replica ({}): gateway take-over", self.address))
    }

    /// Warnings about the replica, one message each.
    #[must_use]
    pub fn worries(&self) -> Vec<String> {
        let behind = (self.state == ReplicaState::Behind)
            .then(|| format!("the replica is {}. New data is stored only on this machine", self.said()));
        let lacks = (!self.lacks.is_empty()).then(|| {
            format!("the replica lacks {}: configure it to match the primary", self.lacks.join(", "))
        });
        behind.into_iter().chain(lacks).collect()
    }
}
