//! Writes the signed receipts file of an alert.

use std::collections::BTreeSet;

use crypto::identity::{SigningKey, VerifyingKey};
use gateway_model::event::rfc3339;
use protocol::{
    alert::{Alert, Receipt},
    id::PatientId,
    time::UnixMillis,
};
use serde::Serialize;

use super::{
    BEGIN, END, FORMAT_NAME, Head, LinePosition, MIDDLE, PURPOSE, Recipient, SignedReceipt, VERSION,
};

/// A receipt with the patient key that verifies it.
#[derive(Debug, Clone)]
pub struct KeyedReceipt {
    /// The receipt as signed by the patient client.
    pub receipt: Receipt,
    /// The patient's public key that verifies the receipt.
    pub key: VerifyingKey,
    /// When the patient's key was enrolled.
    pub enrolled: UnixMillis,
    /// The gateway key named in the receipt, if the client had an earlier or later key than the alert's.
    pub gateway: Option<VerifyingKey>,
}

/// An alert's delivery status for one recipient.
#[derive(Debug, Clone)]
pub struct Entry {
    /// The recipient's patient id.
    pub patient: PatientId,
    /// The patient's receipts. Empty if the alert was not delivered.
    pub receipts: Vec<KeyedReceipt>,
    /// The reason the alert is unread, if it is.
    pub missing: Option<String>,
}

/// Returns the complete receipts file as JSON lines.
#[must_use]
pub fn write(alert: &Alert, entries: &[Entry], exported: UnixMillis, key: &SigningKey) -> String {
    write_with_phones(alert, entries, &BTreeSet::new(), exported, key)
}

/// Like [`write()`], and marks the receipts whose key is one of `phones`.
#[must_use]
pub fn write_with_phones(
    alert: &Alert,
    entries: &[Entry],
    phones: &BTreeSet<[u8; 32]>,
    exported: UnixMillis,
    key: &SigningKey,
) -> String {
    let place = |line| LinePosition {
        alert: alert.id().to_string(),
        exported: rfc3339(exported),
        line,
        of: entries.len(),
    };
    let head = Head {
        file: FORMAT_NAME.into(),
        version: VERSION,
        place: place(0),
        gateway_key: hex::encode(key.verifying_key().to_bytes()),
        text: alert.text().to_owned(),
        created: rfc3339(alert.created()),
        expires: rfc3339(alert.expires()),
        signed: hex::encode(alert.encode()),
        recipients: entries.iter().map(|entry| entry.patient.to_string()).collect(),
    };
    let mut file = signed(&head, key);
    for (at, Entry { patient, receipts, missing }) in entries.iter().enumerate() {
        let receipts =
            receipts.iter().map(|KeyedReceipt { receipt, key, enrolled, gateway }| SignedReceipt {
                stage: receipt.stage().to_string(),
                time: rfc3339(receipt.time()),
                signed: hex::encode(receipt.encode()),
                key: hex::encode(key.to_bytes()),
                enrolled: rfc3339(*enrolled),
                client: phones.contains(&key.to_bytes()).then(|| "phone".into()),
                gateway_key: gateway.as_ref().map(|key| hex::encode(key.to_bytes())),
            });
        let recipient = Recipient {
            place: place(at + 1),
            patient: patient.to_string(),
            receipts: receipts.collect(),
            missing: missing.clone(),
        };
        file += &signed(&recipient, key);
    }
    file
}

fn signed(content: &impl Serialize, key: &SigningKey) -> String {
    // Serialising strings and numbers cannot fail.
    let content = serde_json::to_string(content).unwrap_or_default();
    let signature = hex::encode(key.sign(PURPOSE, &[content.as_bytes()]).to_bytes());
    format!("{BEGIN}{content}{MIDDLE}{signature}{END}\n")
}
