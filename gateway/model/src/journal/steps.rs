//! What becomes of something that takes several steps: a stay, a pairing, the staff, the backup.

use protocol::id::{ClientId, KeyId, PatientId};
use serde::{Deserialize, Serialize};

use super::text;
use crate::actor::{Actor, Role};

/// How a heart is, where that is news.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Heart {
    /// It does not beat.
    Stopped,
    /// It beats again.
    Beats,
    /// Nobody knows any more: the patient is on standby, has left, or has no wearable.
    Unwatched,
}

/// What becomes of a patient's stay.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", rename_all = "snake_case")]
pub enum Stay {
    /// Entered, or admitted again.
    Admitted {},
    /// Something about them was changed.
    Edited {},
    /// They have another room or bed.
    Moved {},
    /// Nobody needs to watch over them for a while.
    Standby {
        /// Until then, RFC 3339.
        until: String,
    },
    /// Somebody does again.
    Watched {},
    /// They left.
    Discharged {},
}

/// What becomes of a member of the staff, or of a token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", rename_all = "snake_case")]
pub enum StaffStep {
    /// They work here from now on, or again.
    Added {
        /// As what.
        role: Role,
    },
    /// They have another PIN.
    PinChanged {},
    /// After wrong PINs nobody logs in under their name for a while from where those came.
    Locked {},
    /// They do not work here any more.
    Removed {},
    /// Whoever has this token may ask.
    TokenMade {
        /// As what.
        role: Role,
        /// Until then, RFC 3339.
        expires: String,
    },
    /// It is worth nothing any more.
    TokenRevoked {},
}

/// How far a pairing is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", rename_all = "snake_case")]
pub enum Step {
    /// A code waits for a client.
    Offered {
        /// Who offered it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        by: Option<Actor>,
        /// The network that a wearable is given with it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        network: Option<String>,
    },
    /// The code is good for nothing any more.
    Cancelled {
        /// Who called it off.
        by: Actor,
    },
    /// A client has taken it.
    Enrolled {
        /// Its id.
        #[serde(default, with = "text::option", skip_serializing_if = "Option::is_none")]
        client: Option<ClientId>,
        /// The fingerprint of its key.
        #[serde(default, with = "text::option", skip_serializing_if = "Option::is_none")]
        key: Option<KeyId>,
        /// The address that it came from.
        #[serde(default)]
        source: String,
    },
    /// The client may not log in any more.
    Revoked {
        /// Its id.
        #[serde(default, with = "text::option", skip_serializing_if = "Option::is_none")]
        client: Option<ClientId>,
        /// Who took that back.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        by: Option<Actor>,
        /// Whether they said that it is lost.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        lost: bool,
    },
}

/// What happened to the backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", rename_all = "snake_case")]
pub enum BackupStep {
    /// Somebody chose where it lies.
    SetUp {
        /// The folder that its folder is in.
        folder: String,
        /// Who.
        by: Actor,
    },
    /// Nothing can be copied.
    Fails {
        /// Why, and what to do.
        reason: String,
    },
    /// It goes on.
    Works {},
    /// All of it was read, and something was damaged.
    Damaged {
        /// What, and what to do.
        found: String,
    },
    /// Somebody saw the recovery key.
    KeyShown {
        /// Who.
        by: Actor,
    },
    /// Somebody made another recovery key, and saw it.
    KeyMade {
        /// Who.
        by: Actor,
    },
}

/// What became of an old device.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", rename_all = "snake_case")]
pub enum LegacyStep {
    /// Its key was taken, or another one.
    Imported {
        /// By whom.
        by: Actor,
    },
    /// It sends, and is nobody's.
    Waiting {
        /// From which address.
        source: String,
    },
    /// It is a patient's.
    Assigned {
        /// Whose.
        patient: PatientId,
        /// By whom.
        by: Actor,
    },
    /// Its key is forgotten.
    Removed {
        /// By whom.
        by: Actor,
    },
}

/// What became of the key of a hospital's device.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", rename_all = "snake_case")]
pub enum KeyStep {
    /// It was made here.
    Provisioned {},
    /// It was taken from a file.
    Imported {},
    /// It is another one.
    Rotated {
        /// For how many seconds the one before is taken.
        grace_s: u64,
    },
    /// It opens nothing any more.
    Revoked {},
    /// Somebody was given it.
    Exported {},
    /// What it opens is a patient's.
    Assigned {
        /// Whose.
        patient: PatientId,
    },
}
