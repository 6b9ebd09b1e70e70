//! Exposes this crate's private decoders to the `replication` fuzz target. Not a stable interface.

use serde::{Serialize, de::DeserializeOwned};

use crate::{
    backup::folder::BackupLabel,
    folder::{InheritedSettings, ReplicaRecord},
    message::{FromPrimary, FromReplica},
    operations::ReplicaRequest,
    recode_reconciliation, recoded,
    repair::Report,
    wire::Handshake,
};

/// A decoder for a message or file.
#[derive(Debug)]
pub struct Codec {
    pub name: &'static str,
    /// Decodes the bytes and encodes the result again.
    pub recode: fn(&[u8]) -> Option<Vec<u8>>,
    /// Converts an example from JSON to the codec's format.
    pub from_json: fn(&[u8]) -> Option<Vec<u8>>,
}

/// All decoders. Append new ones, because the corpus selects them by position.
pub const CODECS: &[Codec] = &[
    Codec {
        name: "frame",
        recode: |bytes| recoded(bytes)[0].take(),
        from_json: |json| serde_json::from_slice(json).ok(),
    },
    binary::<Handshake>("handshake"),
    binary::<FromPrimary>("from primary"),
    binary::<FromReplica>("from replica"),
    binary::<Report>("repair report"),
    text("reconciliation request", |bytes| recode_reconciliation(bytes)[0].take()),
    text("reconciliation response", |bytes| recode_reconciliation(bytes)[1].take()),
    text("replica request", recode_json::<ReplicaRequest>),
    text("replica state", recode_json::<ReplicaRecord>),
    text("inherited settings", recode_json::<InheritedSettings>),
    text("backup label", recode_json::<BackupLabel>),
];

const fn binary<T: Serialize + DeserializeOwned>(name: &'static str) -> Codec {
    Codec {
        name,
        recode: |bytes| postcard::to_allocvec(&postcard::from_bytes::<T>(bytes).ok()?).ok(),
        from_json: |json| postcard::to_allocvec(&serde_json::from_slice::<T>(json).ok()?).ok(),
    }
}

const fn text(name: &'static str, recode: fn(&[u8]) -> Option<Vec<u8>>) -> Codec {
    Codec { name, recode, from_json: recode }
}

fn recode_json<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Option<Vec<u8>> {
    serde_json::to_vec(&serde_json::from_slice::<T>(bytes).ok()?).ok()
}
