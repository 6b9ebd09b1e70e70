//! Verifies an untrusted receipts file.

use std::{collections::BTreeSet, num::NonZero, panic::resume_unwind, thread};

use crypto::identity::{Signature, VerifyingKey};
use gateway_model::{
    event::rfc3339,
    view::{AlertKind, Missing},
};
use protocol::{
    alert::{Alert, Audience, Stage, UnverifiedAlert, UnverifiedReceipt},
    id::PatientId,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use thiserror::Error;

use super::{
    BEGIN, END, FORMAT_NAME, Fingerprint, Head, LinePosition, MIDDLE, PURPOSE, Recipient, SignedReceipt,
    VERSION,
};

/// Line limit for a receipts file, far above any clinic's number of patients.
const MAX_LINES: usize = 100_000;

/// The contents of a receipts file and the result of verifying it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Verdict {
    /// The alert's id.
    pub alert: String,
    /// The alert's text as shown to patients.
    pub text: String,
    /// When the alert was created, RFC 3339.
    pub created: String,
    /// When the file was exported, RFC 3339.
    pub exported: String,
    /// Whether the alert was a test broadcast, which patients do not read.
    pub drill: bool,
    /// The fingerprint of the gateway's key.
    pub gateway_key: String,
    /// Whether the key was checked against an expected fingerprint. If not, the whole file could be forged.
    pub gateway_known: bool,
    /// Number of recipients.
    pub recipients: usize,
    /// Whether the alert was an emergency or an announcement.
    pub kind: AlertKind,
    /// Recipients with a valid receipt, each with the furthest delivery stage and its time.
    pub received: Vec<Received>,
    /// Number of recipients whose device decrypted the alert.
    pub decrypted: usize,
    /// Number of recipients who confirmed reading the alert.
    pub acknowledged: usize,
    /// Recipients who did not confirm the alert (or, for a test broadcast, did not receive it), with reasons.
    pub missing: Vec<Missing>,
    /// Evidence of tampering. Empty if the whole file is verified.
    pub wrong: Vec<Discrepancy>,
}

/// The furthest delivery stage of an alert for one patient.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Received {
    /// The patient's id.
    pub patient: String,
    /// The delivery stage: `decrypted`, or `acknowledged` once the alert was read.
    pub stage: String,
    /// When the stage was reached, by the patient's clock, RFC 3339.
    pub time: String,
}

/// A part of a receipts file that failed verification.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Discrepancy {
    /// The affected patient, or null if the problem concerns no listed recipient.
    pub patient: Option<String>,
    /// The reason verification failed.
    pub reason: String,
}

/// The reason a whole receipts file is rejected.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum NotProved {
    /// The file is not a receipts file.
    #[error(
        "this is not a receipts file from `gateway alerts export`: {0}. To verify a journal export: gateway audit verify FILE"
    )]
    NoProof(&'static str),
    /// The file's format version is unsupported.
    #[error("a later version made this file (format {0}); verify it with that version")]
    Version(u32),
    /// The file names a different gateway key than expected.
    #[error(
        "NOT PROVED: the file names the gateway key {found}, not {expected}. If the file predates a key rotation, `gateway keys list alert` shows the earlier keys"
    )]
    OtherGateway {
        /// The fingerprint of the key in the file.
        found: Fingerprint,
        /// The fingerprint that the caller expected.
        expected: Fingerprint,
    },
    /// The file's header was modified. Lists the patients who were removed from its recipient list.
    #[error("NOT PROVED: the first line, which holds the alert and its recipients, was changed{}", struck_out(.0))]
    Head(Vec<String>),
}

fn struck_out(patients: &[String]) -> String {
    if patients.is_empty() {
        return String::new();
    }
    format!("; its recipient list lacks {}", patients.join(", "))
}

/// A recipient's line that the gateway signed.
struct VerifiedLine {
    line: Recipient,
    /// The furthest delivery stage proved by the patient's signatures.
    progress: Result<Option<Stage>, &'static str>,
}

/// Verifies a receipts file using all cores. `expected` is the gateway's key fingerprint, if known.
///
/// # Errors
/// [`NotProved`] if the file's header cannot be verified.
pub fn verify(file: &str, expected: Option<Fingerprint>) -> Result<Verdict, NotProved> {
    let mut lines = file.lines().map(str::trim).filter(|line| !line.is_empty());
    let first = lines.next().ok_or(NotProved::NoProof("it is empty"))?;
    let lines: Vec<&str> = lines.take(MAX_LINES + 1).collect();
    if lines.len() > MAX_LINES {
        return Err(NotProved::NoProof("it has too many lines"));
    }
    let key = gateway_key(first).ok_or(NotProved::NoProof("its first line contains no gateway key"))?;
    let fingerprint = Fingerprint::of(&key);
    if let Some(expected) = expected.filter(|expected| *expected != fingerprint) {
        return Err(NotProved::OtherGateway { found: fingerprint, expected });
    }
    let Some(head) = verified_content::<Head>(first, &key) else {
        let others =
            map_parallel(&lines, |line| verified_content::<Recipient>(line, &key)).into_iter().flatten();
        let listed: BTreeSet<&str> = first.split('"').collect();
        let mut lacks: Vec<String> = others.map(|line| line.patient).collect();
        lacks.retain(|patient| !listed.contains(patient.as_str()));
        return Err(NotProved::Head(lacks));
    };
    if head.file != FORMAT_NAME {
        return Err(NotProved::NoProof("its first line names a different format"));
    }
    if head.version != VERSION {
        return Err(NotProved::Version(head.version));
    }
    let alert = hex::decode(&head.signed).ok().and_then(|bytes| UnverifiedAlert::decode(&bytes).ok());
    let alert = alert.and_then(|alert| alert.verify(&key).ok());
    let alert = alert.filter(|alert| alert.id().to_string() == head.place.alert);
    let alert = alert.ok_or(NotProved::NoProof("the gateway did not sign its alert"))?;
    let found = map_parallel(&lines, |line| {
        let line: Recipient = verified_content(line, &key)?;
        Some(VerifiedLine { progress: progress(&line, &alert, &key), line })
    });
    Ok(Verdict { gateway_known: expected.is_some(), ..verdict(head, &alert, found, fingerprint.to_string()) })
}

/// Extracts the gateway key from a possibly damaged header. Alert text cannot imitate the field, because its quotes are
/// escaped.
fn gateway_key(first: &str) -> Option<VerifyingKey> {
    let (_, digits) = first.split_once("\"gateway_key\":\"")?;
    parse_key(digits.get(..64)?)
}

fn parse_key(digits: &str) -> Option<VerifyingKey> {
    VerifyingKey::from_bytes(&hex::decode(digits).ok()?).ok()
}

/// Parses a line's content if the gateway's signature over its exact text is valid.
fn verified_content<T: DeserializeOwned>(line: &str, gateway: &VerifyingKey) -> Option<T> {
    let (content, digits) = line.strip_prefix(BEGIN)?.strip_suffix(END)?.rsplit_once(MIDDLE)?;
    let bytes = hex::decode(digits).ok().filter(|bytes| hex::encode(bytes) == digits)?;
    let signature = Signature::from_bytes(&bytes).ok()?;
    gateway.verify(PURPOSE, &[content.as_bytes()], &signature).ok()?;
    serde_json::from_str(content).ok()
}

/// Verifies a patient's receipts and returns the furthest delivery stage.
fn progress(
    Recipient { patient, receipts, .. }: &Recipient,
    alert: &Alert,
    gateway: &VerifyingKey,
) -> Result<Option<Stage>, &'static str> {
    let patient: PatientId = patient.parse().map_err(|_| "the patient id is invalid")?;
    let mut furthest = None;
    for SignedReceipt { stage, time, signed, key, gateway_key, .. } in receipts {
        let (key, named) = (parse_key(key), gateway_key.as_deref().and_then(parse_key));
        let gateway = named.as_ref().unwrap_or(gateway);
        let receipt = hex::decode(signed).ok().and_then(|bytes| UnverifiedReceipt::decode(&bytes).ok());
        let receipt =
            receipt.zip(key).and_then(|(receipt, key)| receipt.verify(&patient, &key, gateway).ok());
        let receipt = receipt.ok_or("a receipt is not signed by the patient's app")?;
        if receipt.alert() != alert.id() || receipt.content_hash() != alert.content_hash() {
            return Err("a receipt belongs to another alert");
        }
        if (stage, time) != (&receipt.stage().to_string(), &rfc3339(receipt.time())) {
            return Err("the stated stage or time differs from the signed receipt");
        }
        furthest = furthest.max(Some(receipt.stage()));
    }
    Ok(furthest)
}

/// Combines the per-line results into the result for the whole file.
fn verdict(head: Head, alert: &Alert, found: Vec<Option<VerifiedLine>>, gateway_key: String) -> Verdict {
    let Head { place, recipients, text, created, .. } = head;
    let drill = alert.audience() == Audience::Drill;
    let is_whole = found.len() == recipients.len();
    let (mut wrong, mut moved, mut unreadable) = (Vec::new(), Vec::new(), 0_isize);
    let because =
        |patient: &str, reason: &str| Discrepancy { patient: Some(patient.into()), reason: reason.into() };
    let mut lines: Vec<Option<VerifiedLine>> = recipients.iter().map(|_| None).collect();
    for (at, found) in (1..).zip(found) {
        let Some(found) = found else {
            unreadable += 1;
            continue;
        };
        let Recipient { place: claimed_place, patient, .. } = &found.line;
        let is_of_this = *claimed_place == LinePosition { line: claimed_place.line, ..place.clone() };
        match claimed_place.line.checked_sub(1).and_then(|line| lines.get_mut(line)).filter(|_| is_of_this) {
            Some(Some(_)) => wrong.push(because(patient, "the line is duplicated")),
            Some(line) => {
                if is_whole && claimed_place.line != at {
                    moved.push(because(patient, "the line was moved"));
                }
                *line = Some(found);
            }
            None => wrong.push(because(patient, "the line comes from another file")),
        }
    }
    let (mut decrypted, mut acknowledged, mut missing, mut received) = (0, 0, Vec::new(), Vec::new());
    for (patient, found) in recipients.iter().zip(lines) {
        let Some(VerifiedLine { line, progress }) = found.filter(|found| found.line.patient == *patient)
        else {
            unreadable -= 1;
            wrong.push(because(patient, "the line is missing or was changed"));
            continue;
        };
        match progress {
            Ok(stage) => {
                decrypted += usize::from(stage.is_some());
                acknowledged += usize::from(stage == Some(Stage::Acknowledged));
                let name = stage.map(|stage| stage.to_string());
                let furthest = line.receipts.iter().find(|signed| Some(&signed.stage) == name.as_ref());
                received.extend(furthest.map(|SignedReceipt { stage, time, .. }| Received {
                    patient: patient.clone(),
                    stage: stage.clone(),
                    time: time.clone(),
                }));
                if stage < Some(if drill { Stage::Decrypted } else { Stage::Acknowledged }) {
                    let usual = stage.map_or("there is no receipt", |_| "delivered, but not confirmed");
                    let reason = line.missing.unwrap_or_else(|| usual.into());
                    missing.push(Missing { patient: line.patient, reason, cause: None });
                }
            }
            Err(reason) => wrong.push(because(patient, reason)),
        }
    }
    if unreadable > 0 {
        wrong.push(Discrepancy {
            patient: None,
            reason: "there are lines that the gateway did not write".into(),
        });
    }
    if wrong.is_empty() {
        wrong = moved;
    }
    Verdict {
        alert: place.alert,
        text,
        created,
        exported: place.exported,
        drill,
        kind: AlertKind::of(alert.priority()),
        received,
        gateway_key,
        gateway_known: false,
        recipients: recipients.len(),
        decrypted,
        acknowledged,
        missing,
        wrong,
    }
}

/// Applies a check to all lines in parallel, and returns the results in order.
fn map_parallel<T: Send>(lines: &[&str], judge: impl Fn(&str) -> Option<T> + Sync) -> Vec<Option<T>> {
    let threads = thread::available_parallelism().map_or(1, NonZero::get);
    let judge = &judge;
    thread::scope(|scope| {
        let shares = lines.chunks(lines.len().div_ceil(threads).max(1));
        let shares = shares.map(|share| {
            scope.spawn(move || share.iter().map(|line| judge(line)).collect::<Vec<Option<T>>>())
        });
        // Collect first, so that all threads start before any is joined.
        let shares: Vec<_> = shares.collect();
        shares
            .into_iter()
            .flat_map(|share| share.join().unwrap_or_else(|panic| resume_unwind(panic)))
            .collect()
    })
}
