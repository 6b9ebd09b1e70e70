//! Views of the gateway's own keys. They contain no secrets.

use serde::{Deserialize, Serialize};

/// The warning for a rotation that waits for the replica.
pub const KEYS_WITHHELD: &str = "the new keys are NOT IN USE yet; they take effect when the replica has caught up. If a key was stolen: gateway keys rotate NAME --compromised";

/// Whether a key is in use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum KeyState {
    /// The newest version of the key.
    Current,
    /// A previous version, still used for clients that do not have the newest yet.
    Old,
    /// No longer used, although its signatures can still be verified.
    Retired,
}

/// A key of the gateway.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct OwnKeyView {
    /// The key's name for `gateway keys rotate`.
    pub name: String,
    /// Always `gateway`, to distinguish the key from device keys in a combined list.
    pub kind: String,
    /// Whether the key is in use.
    pub status: KeyState,
    /// When the key was created, in RFC 3339; null if it dates from the first start or the time is unknown.
    pub made: Option<String>,
    /// The fingerprint of the public key; null if there is no public key.
    pub fingerprint: Option<String>,
    /// A note shown for a key that has no fingerprint.
    pub note: Option<String>,
    /// The number of clients that have pinned the key; null if clients do not pin this kind of key.
    pub clients: Option<usize>,
    /// The clients that have pinned the key; empty for the current key.
    pub held_by: Vec<Holder>,
}

impl OwnKeyView {
    pub fn named(name: &str) -> Self {
        Self {
            name: name.into(),
            kind: "gateway".into(),
            status: KeyState::Current,
            made: None,
            fingerprint: None,
            note: None,
            clients: None,
            held_by: Vec::new(),
        }
    }
}

/// A client that has pinned an old key.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Holder {
    /// The kind of client: `patient` or `wearable`.
    pub kind: String,
    /// A wearable's name, or a patient's id for their computer.
    pub client: String,
    /// The patient to whom the client belongs.
    pub patient: String,
    /// Whether the client supported automatic key updates at its last login.
    pub takes_keys: bool,
}

/// The result of a key rotation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct RotationView {
    /// Why the new keys could not be backed up; null if they were, or if no backup is set up.
    pub not_backed_up: Option<String>,
    /// Whether the new keys are unused until the replica has them.
    #[serde(default)]
    pub withheld: bool,
    /// The address of a replica that lacks keys in use. Clients would reject it after a failover.
    #[serde(default)]
    pub stranded_replica: Option<String>,
}
