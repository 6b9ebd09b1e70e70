//! Judges a file that may have passed through anybody's hands.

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

use super::{BEGIN, END, FORM, Fingerprint, Head, MIDDLE, PURPOSE, Place, Recipient, Signed, VERSION};

/// Far more than a clinic has patients.
const MOST_LINES: usize = 100_000;

/// What a file says of an alert, and whether that is proved.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Verdict {
    /// The alert's id.
    pub alert: String,
    /// What patients read.
    pub text: String,
    /// When it was raised, RFC 3339.
    pub created: String,
    /// When the file was made, RFC 3339.
    pub exported: String,
    /// Whether it was a drill, which nobody reads.
    pub drill: bool,
    /// The fingerprint of the gateway's key.
    pub gateway_key: String,
    /// Whether that is the key that was asked for. If none was, anybody may have made up the file.
    pub gateway_known: bool,
    /// Whom it concerned.
    pub recipients: usize,
    /// Whether it was an emergency or a message.
    pub kind: AlertKind,
    /// Those whose devices signed that they opened it or that somebody has read it, and when by their clocks.
    pub received: Vec<Received>,
    /// Those whose device opened it.
    pub decrypted: usize,
    /// Those who confirmed having read it.
    pub acknowledged: usize,
    /// Those who did not, or in a drill whose device did not open it, and why.
    pub missing: Vec<Missing>,
    /// What is not as the gateway wrote it. Nothing: all is proved.
    pub wrong: Vec<Wrong>,
}

/// How far an alert has come with somebody.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Received {
    /// Who.
    pub patient: String,
    /// `acknowledged` once it was read.
    pub stage: String,
    /// When, RFC 3339.
    pub time: String,
}

/// Something that is not as the gateway wrote it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wrong {
    /// Whom it concerns; null: nobody on the list.
    pub patient: Option<String>,
    /// What it is.
    pub reason: String,
}

/// Why a file proves nothing at all.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum NotProved {
    /// It is none.
    #[error(
        "this is no file of receipts as `gateway alerts export` writes it: {0}. One of the journal is for: gateway audit verify FILE"
    )]
    NoProof(&'static str),
    /// It is of a form that this program does not know.
    #[error("a later version made this file (form {0}); verify it with that version")]
    Version(u32),
    /// Another key signed it.
    #[error(
        "NOT PROVED: the file names the gateway whose key is {found}, not {expected}. If it is older than that key, `gateway keys list alert` shows the earlier ones"
    )]
    OtherGateway {
        /// The file's.
        found: Fingerprint,
        /// The one that was asked for.
        expected: Fingerprint,
    },
    /// Its first line is not what the gateway wrote; these patients are not on its list any more.
    #[error("NOT PROVED: the first line was changed, which says what was sent and to whom{}", struck_out(.0))]
    Head(Vec<String>),
}

fn struck_out(patients: &[String]) -> String {
    if patients.is_empty() {
        return String::new();
    }
    format!("; its list lacks {}", patients.join(", "))
}

/// A recipient's line that the gateway signed.
struct Found {
    line: Recipient,
    /// How far the alert has come, as the patient's signatures say.
    progress: Result<Option<Stage>, &'static str>,
}

/// Judges a file on all cores. `expected` is what the gateway's key must be, if that is known.
///
/// # Errors
/// [`NotProved`] if not even its first line can be believed.
pub fn verify(file: &str, expected: Option<Fingerprint>) -> Result<Verdict, NotProved> {
    let mut lines = file.lines().map(str::trim).filter(|line| !line.is_empty());
    let first = lines.next().ok_or(NotProved::NoProof("it is empty"))?;
    let lines: Vec<&str> = lines.take(MOST_LINES + 1).collect();
    if lines.len() > MOST_LINES {
        return Err(NotProved::NoProof("it has too many lines"));
    }
    let key = gateway_key(first).ok_or(NotProved::NoProof("its first line names no gateway's key"))?;
    let fingerprint = Fingerprint::of(&key);
    if let Some(expected) = expected.filter(|expected| *expected != fingerprint) {
        return Err(NotProved::OtherGateway { found: fingerprint, expected });
    }
    let Some(head) = opened::<Head>(first, &key) else {
        let others = each(&lines, |line| opened::<Recipient>(line, &key)).into_iter().flatten();
        let listed: BTreeSet<&str> = first.split('"').collect();
        let mut lacks: Vec<String> = others.map(|line| line.patient).collect();
        lacks.retain(|patient| !listed.contains(patient.as_str()));
        return Err(NotProved::Head(lacks));
    };
    if head.file != FORM {
        return Err(NotProved::NoProof("it says that it is something else"));
    }
    if head.version != VERSION {
        return Err(NotProved::Version(head.version));
    }
    let alert = hex::decode(&head.signed).ok().and_then(|bytes| UnverifiedAlert::decode(&bytes).ok());
    let alert = alert.and_then(|alert| alert.verify(&key).ok());
    let alert = alert.filter(|alert| alert.id().to_string() == head.place.alert);
    let alert = alert.ok_or(NotProved::NoProof("the gateway did not sign its alert"))?;
    let found = each(&lines, |line| {
        let line: Recipient = opened(line, &key)?;
        Some(Found { progress: progress(&line, &alert, &key), line })
    });
    Ok(Verdict { gateway_known: expected.is_some(), ..verdict(head, &alert, found, fingerprint.to_string()) })
}

/// The key that the first line names, also if the rest of it is damaged. In texts, quotes are escaped.
fn gateway_key(first: &str) -> Option<VerifyingKey> {
    let (_, digits) = first.split_once("\"gateway_key\":\"")?;
    parse_key(digits.get(..64)?)
}

fn parse_key(digits: &str) -> Option<VerifyingKey> {
    VerifyingKey::from_bytes(&hex::decode(digits).ok()?).ok()
}

/// The content of a line, if the gateway signed it to the letter.
fn opened<T: DeserializeOwned>(line: &str, gateway: &VerifyingKey) -> Option<T> {
    let (content, digits) = line.strip_prefix(BEGIN)?.strip_suffix(END)?.rsplit_once(MIDDLE)?;
    let bytes = hex::decode(digits).ok().filter(|bytes| hex::encode(bytes) == digits)?;
    let signature = Signature::from_bytes(&bytes).ok()?;
    gateway.verify(PURPOSE, &[content.as_bytes()], &signature).ok()?;
    serde_json::from_str(content).ok()
}

/// How far the alert has come by a patient's own signatures.
fn progress(
    Recipient { patient, receipts, .. }: &Recipient,
    alert: &Alert,
    gateway: &VerifyingKey,
) -> Result<Option<Stage>, &'static str> {
    let patient: PatientId = patient.parse().map_err(|_| "this is no patient's id")?;
    let mut furthest = None;
    for Signed { stage, time, signed, key, gateway_key, .. } in receipts {
        let (key, named) = (parse_key(key), gateway_key.as_deref().and_then(parse_key));
        let gateway = named.as_ref().unwrap_or(gateway);
        let receipt = hex::decode(signed).ok().and_then(|bytes| UnverifiedReceipt::decode(&bytes).ok());
        let receipt =
            receipt.zip(key).and_then(|(receipt, key)| receipt.verify(&patient, &key, gateway).ok());
        let receipt = receipt.ok_or("a receipt is not signed by the patient's computer")?;
        if receipt.alert() != alert.id() || receipt.content_hash() != alert.content_hash() {
            return Err("a receipt is of another alert");
        }
        if (stage, time) != (&receipt.stage().to_string(), &rfc3339(receipt.time())) {
            return Err("a receipt says something else than stands beside it");
        }
        furthest = furthest.max(Some(receipt.stage()));
    }
    Ok(furthest)
}

/// Puts together what was found, line by line.
fn verdict(head: Head, alert: &Alert, found: Vec<Option<Found>>, gateway_key: String) -> Verdict {
    let Head { place, recipients, text, created, .. } = head;
    let drill = alert.audience() == Audience::Drill;
    let is_whole = found.len() == recipients.len();
    let (mut wrong, mut moved, mut unreadable) = (Vec::new(), Vec::new(), 0_isize);
    let because =
        |patient: &str, reason: &str| Wrong { patient: Some(patient.into()), reason: reason.into() };
    let mut lines: Vec<Option<Found>> = recipients.iter().map(|_| None).collect();
    for (at, found) in (1..).zip(found) {
        let Some(found) = found else {
            unreadable += 1;
            continue;
        };
        let Recipient { place: said, patient, .. } = &found.line;
        let is_of_this = *said == Place { line: said.line, ..place.clone() };
        match said.line.checked_sub(1).and_then(|line| lines.get_mut(line)).filter(|_| is_of_this) {
            Some(Some(_)) => wrong.push(because(patient, "the line is there twice")),
            Some(line) => {
                if is_whole && said.line != at {
                    moved.push(because(patient, "the line was moved"));
                }
                *line = Some(found);
            }
            None => wrong.push(because(patient, "the line is of another file")),
        }
    }
    let (mut decrypted, mut acknowledged, mut missing, mut received) = (0, 0, Vec::new(), Vec::new());
    for (patient, found) in recipients.iter().zip(lines) {
        let Some(Found { line, progress }) = found.filter(|found| found.line.patient == *patient) else {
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
                received.extend(furthest.map(|Signed { stage, time, .. }| Received {
                    patient: patient.clone(),
                    stage: stage.clone(),
                    time: time.clone(),
                }));
                if stage < Some(if drill { Stage::Decrypted } else { Stage::Acknowledged }) {
                    let usual = stage.map_or("there is no receipt", |_| "it arrived, and nobody answered");
                    let reason = line.missing.unwrap_or_else(|| usual.into());
                    missing.push(Missing { patient: line.patient, reason, cause: None });
                }
            }
            Err(reason) => wrong.push(because(patient, reason)),
        }
    }
    if unreadable > 0 {
        wrong.push(Wrong { patient: None, reason: "there are lines that the gateway did not write".into() });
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

/// Judges all lines, in their order.
fn each<T: Send>(lines: &[&str], judge: impl Fn(&str) -> Option<T> + Sync) -> Vec<Option<T>> {
    let threads = thread::available_parallelism().map_or(1, NonZero::get);
    let judge = &judge;
    thread::scope(|scope| {
        let shares = lines.chunks(lines.len().div_ceil(threads).max(1));
        let shares = shares.map(|share| {
            scope.spawn(move || share.iter().map(|line| judge(line)).collect::<Vec<Option<T>>>())
        });
        // All begin before the first is waited for.
        let shares: Vec<_> = shares.collect();
        shares
            .into_iter()
            .flat_map(|share| share.join().unwrap_or_else(|panic| resume_unwind(panic)))
            .collect()
    })
}
