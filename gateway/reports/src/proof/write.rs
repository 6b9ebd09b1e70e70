//! Makes the file.

use crypto::identity::{SigningKey, VerifyingKey};
use gateway_model::event::rfc3339;
use protocol::{
    alert::{Alert, Receipt},
    id::PatientId,
    time::UnixMillis,
};
use serde::Serialize;

use super::{BEGIN, END, FORM, Head, MIDDLE, PURPOSE, Place, Recipient, Signed, VERSION};

/// A receipt whose key is known.
#[derive(Debug, Clone)]
pub struct Proved {
    /// As the patient's program signed it.
    pub receipt: Receipt,
    /// The key that verifies it.
    pub key: VerifyingKey,
    /// Since when that was the patient's.
    pub enrolled: UnixMillis,
    /// The gateway's key that it names, if that is not the alert's: the computer had an earlier or a later one.
    pub gateway: Option<VerifyingKey>,
}

/// How far an alert has come with one of its recipients.
#[derive(Debug, Clone)]
pub struct Entry {
    /// Who.
    pub patient: PatientId,
    /// None: it has not arrived.
    pub receipts: Vec<Proved>,
    /// Why it was not read, if so.
    pub missing: Option<String>,
}

/// The whole file: lines of JSON.
#[must_use]
pub fn write(alert: &Alert, entries: &[Entry], exported: UnixMillis, key: &SigningKey) -> String {
    let place =
        |line| Place { alert: alert.id().to_string(), exported: rfc3339(exported), line, of: entries.len() };
    let head = Head {
        file: FORM.into(),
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
        let receipts = receipts.iter().map(|Proved { receipt, key, enrolled, gateway }| Signed {
            stage: receipt.stage().to_string(),
            time: rfc3339(receipt.time()),
            signed: hex::encode(receipt.encode()),
            key: hex::encode(key.to_bytes()),
            enrolled: rfc3339(*enrolled),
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
    // Texts and numbers always have a JSON form.
    let content = serde_json::to_string(content).unwrap_or_default();
    let signature = hex::encode(key.sign(PURPOSE, &[content.as_bytes()]).to_bytes());
    format!("{BEGIN}{content}{MIDDLE}{signature}{END}\n")
}
