//! What is told of the gateway's own keys; nothing of it is secret.

use serde::{Deserialize, Serialize};

/// Whether a key is in use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum KeyState {
    /// The newest of its name.
    Current,
    /// Served for clients that do not have the newest yet.
    Old,
    /// Served no more; what it signed is still verified.
    Retired,
}

/// A key of the gateway.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct OwnKeyView {
    /// What `gateway keys rotate` calls it.
    pub name: String,
    /// `gateway`, in a list that has the keys of devices too.
    pub kind: String,
    /// Whether it is in use.
    pub status: KeyState,
    /// When it was made, RFC 3339; null: at the first start, or it is not known.
    pub made: Option<String>,
    /// Of its public half; null if it has none.
    pub fingerprint: Option<String>,
    /// What is to be said of one without that.
    pub note: Option<String>,
    /// How many clients have pinned it; null if none pins such a key.
    pub clients: Option<usize>,
    /// Who they are, unless it is the current one.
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
    /// `patient` or `wearable`.
    pub kind: String,
    /// A wearable's name; for a computer its patient's id.
    pub client: String,
    /// Whose it is.
    pub patient: String,
    /// Whether its program takes new keys by itself, as far as its last login showed.
    pub takes_keys: bool,
}

/// What a rotation came to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct RotationView {
    /// Why the backup does not have the new keys; null: it has, or none is set up.
    pub not_backed_up: Option<String>,
}
