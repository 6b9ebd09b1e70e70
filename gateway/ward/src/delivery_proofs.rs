//! Signed proof of delivery, showing which patients received an alert, and test broadcasts (drills), whose results are
//! stored as such proofs. `proof` defines the file format.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use crypto::identity::VerifyingKey;
use gateway_model::{
    actor::Actor,
    event::rfc3339,
    journal::JournalEvent,
    view::{DrillView, Missing, PhoneState, reach::PROBE_VALIDITY},
};
use gateway_reports::{
    proof,
    proof::{Entry, KeyedReceipt},
};
use gateway_store::{clients::Computer, drills::DrillRecord};
use host::entropy::random_bytes;
use protocol::{
    alert::{Alert, Audience, Draft, Priority, UnverifiedReceipt},
    id::{AlertId, PatientId},
    time::{Now, UnixMillis},
};
use tokio::{sync::Notify, time::timeout};

use crate::{
    alerts::{AlertError, AlertRecipients},
    services::BroadcastService,
    state::{
        State,
        broadcasts::{Broadcasts, delivery::Latencies},
    },
};

/// Maximum wait for the store when saving a drill. The result is returned even if saving times out.
const DRILL_STORE_TIMEOUT: Duration = Duration::from_secs(3);

impl BroadcastService<'_> {
    /// Returns the signed delivery proof of an alert or drill. `typed` is its id or a prefix of it.
    ///
    /// # Errors
    /// See [`AlertError`] for the possible causes.
    pub async fn proof(self, typed: &str) -> Result<String, AlertError> {
        let start = typed.trim().to_ascii_lowercase();
        let found = self.ward.store.list(move |view| view.alerts_and_drills(&start)).await?;
        let (id, is_drill) = match found.as_slice() {
            [one] => *one,
            [] => return Err(AlertError::NotFound(typed.to_owned())),
            several => {
                return Err(AlertError::Several(several.iter().map(|(id, _)| id.to_string()).collect()));
            }
        };
        if is_drill {
            let file = self.ward.store.list(move |view| view.drill(id)).await?;
            return file.ok_or_else(|| AlertError::NotFound(typed.to_owned()));
        }
        if self.ward.state().broadcasts.pending().holds(id) {
            return Err(AlertError::NotRecorded);
        }
        let report = self.report(id).await?;
        let without = report.no_computer.into_iter().map(|patient| (patient, "has no computer".to_owned()));
        let because = |Missing { patient, reason, .. }| (patient, reason);
        let mut why: BTreeMap<String, String> = without.collect();
        why.extend(report.missing.into_iter().chain(report.unread).map(because));
        let read = self.ward.store.list(move |view| {
            let receipts = view.receipts(id)?;
            let patients = receipts.iter().map(|(patient, _)| patient);
            Ok((view.alert(id)?, view.computers(patients)?, receipts))
        });
        let (alert, computers, receipts) = read.await?;
        let alert = alert.ok_or(AlertError::NoSuchAlert(id))?;
        for (patient, reason) in &mut why {
            let known = patient.parse().ok().and_then(|patient| self.ward.admissions().known(&patient));
            if known.is_some_and(|person| person.admitted > alert.created()) {
                reason.push_str("; their present stay began after it was sent");
            }
        }
        self.write_proof(alert, receipts.into_iter(), why, computers, self.ward.now().wall).await
    }

    /// Verifies each recipient's encoded receipts and signs the proof. `why` explains the missing ones, by patient.
    async fn write_proof(
        self,
        alert: Alert,
        recipients: impl Iterator<Item = (PatientId, Vec<Vec<u8>>)> + Send + 'static,
        mut why: BTreeMap<String, String>,
        computers: BTreeMap<PatientId, Vec<Computer>>,
        now: UnixMillis,
    ) -> Result<String, AlertError> {
        let keyring = self.ward.keyring();
        // On a large ward, verifying the receipts takes about a second of CPU time.
        let written = tokio::task::spawn_blocking(move || {
            let key = keyring.signer(alert.signer())?;
            let gateway = (key.verifying_key(), keyring.verifiers());
            let entry = |(patient, signed): (PatientId, Vec<Vec<u8>>)| {
                let own = computers.get(&patient).map(Vec::as_slice).unwrap_or_default();
                let receipts =
                    signed.iter().filter_map(|signed| verify_receipt(signed, &patient, own, &gateway));
                let missing = why.remove(patient.as_str());
                Entry { receipts: receipts.collect(), missing, patient }
            };
            let entries: Vec<Entry> = recipients.map(entry).collect();
            let phones = computers.values().flatten().filter(|computer| computer.is_phone);
            let phones = phones.map(|phone| phone.receipts.to_bytes()).collect();
            Some(proof::write_with_phones(&alert, &entries, &phones, now, key))
        });
        written.await.ok().flatten().ok_or(AlertError::Seal)
    }

    /// Runs a test broadcast (drill) and stores the result. It follows the full path of an emergency alert and its
    /// receipts, but patients see nothing.
    ///
    /// # Errors
    /// [`AlertError::Seal`].
    pub async fn drill(self, wait: Duration, by: &Actor) -> Result<DrillView, AlertError> {
        let AlertRecipients { recipients, without, .. } = self.address(None, None).await?;
        let (probe, answered) = self.begin_drill(self.ward.now()).ok_or(AlertError::Seal)?;
        // A timeout is not an error: the result shows which receipts are missing.
        timeout(wait, answered.notified()).await.ok();
        let drill = self.ward.state().broadcasts.end_drill(probe.id()).ok_or(AlertError::Seal)?;
        let all: BTreeSet<PatientId> = &recipients | &without;
        let concerned = all.clone();
        let read = self.ward.store.read(move |view| view.computers(concerned.iter()));
        let computers = timeout(DRILL_STORE_TIMEOUT, read).await.ok().and_then(Result::ok);
        let missing = |patient: &PatientId| {
            let state = self.ward.state();
            let own = computers.iter().filter_map(|all| all.get(patient)).flatten();
            let seen = own.filter_map(|computer| computer.last_seen).max();
            let phone = state.context().phone_view(patient, probe.created()).map(|phone| phone.state);
            let reason = match (state.sessions.roster().patient(patient), seen) {
                _ if without.contains(patient) => "has no computer".into(),
                _ if drill.cannot_keep.contains(patient) => {
                    "the computer can store nothing: its disk is full or read-only".into()
                }
                (Some(session), _) if !session.takes_probes => {
                    "connected, not verified: the patient app is too old for test broadcasts".into()
                }
                (Some(_), _) if !drill.waiting.contains(patient) => "connected after the drill began".into(),
                (Some(_), _) => "connected, no answer".into(),
                (None, _) if phone == Some(PhoneState::Asleep) => {
                    "phone app closed, not tested: an emergency would be sent by notification".into()
                }
                (None, _) if phone.is_some() => "phone app closed, and notifications do not arrive".into(),
                (None, None) => "never connected".into(),
                (None, Some(seen)) => format!("not connected since {}", rfc3339(seen)),
            };
            Missing { patient: patient.to_string(), reason, cause: None }
        };
        let missing: Vec<Missing> =
            all.iter().filter(|patient| !drill.receipts.contains_key(*patient)).map(missing).collect();
        let (recipients, reached, now) = (all.len(), drill.receipts.len(), self.ward.now().wall);
        let latencies = Latencies::of(drill.receipts.values().map(|(_, after)| *after).collect());
        let receipts = all.into_iter().map(move |patient| {
            let signed = drill.receipts.get(&patient).map(|(receipt, _)| receipt.encode());
            (patient, Vec::from_iter(signed))
        });
        let why = missing.iter().map(|one| (one.patient.clone(), one.reason.clone())).collect();
        let keys = computers.clone().unwrap_or_default();
        let file = self.write_proof(probe.clone(), receipts, why, keys, now).await?;
        let event = JournalEvent::Drill { drill: probe.id(), recipients, reached, by: by.clone() };
        let record = DrillRecord { drill: probe.id(), held: probe.created(), recipients, reached, file };
        let keep = || self.ward.record(&event, now, move |ledger| ledger.keep_drill(&record));
        // Do not store the proof if the patients' keys could not be read, because it then has no verified receipts.
        let kept = if computers.is_some() { Some(timeout(DRILL_STORE_TIMEOUT, keep()).await) } else { None };
        let recorded = matches!(kept, Some(Ok(Ok(()))));
        if recorded || matches!(kept, Some(Err(_))) {
            // A write that timed out still commits the event, so only publish it here.
            self.ward.publish(event);
        } else {
            self.ward.log_event(event);
        }
        Ok(DrillView {
            drill: probe.id().to_string(),
            time: rfc3339(probe.created()),
            recipients,
            reached,
            missing,
            p50_ms: latencies.p50,
            p99_ms: latencies.p99,
            last_ms: latencies.last,
            recorded,
        })
    }

    /// Sends a reachability probe to the patient clients that are due for one.
    pub(crate) fn probe(self, now: Now) -> Option<Alert> {
        let due = Broadcasts::probe_targets(self.ward.state().sessions.roster(), Some(now.mono));
        let probe = if due.is_empty() { None } else { self.sign_probe(Priority::Low, now) }?;
        let State { broadcasts, sessions, .. } = &mut *self.ward.state();
        broadcasts.send_probe(sessions.roster_mut(), &probe, &due, now.mono);
        Some(probe)
    }

    /// Sends a drill probe, which also tests the client's storage, to all clients that support it. The returned
    /// `Notify` fires when all have responded.
    pub(crate) fn begin_drill(self, now: Now) -> Option<(Alert, Arc<Notify>)> {
        let probe = self.sign_probe(Priority::High, now)?;
        let State { broadcasts, sessions, .. } = &mut *self.ward.state();
        let answered = broadcasts.begin_drill(sessions.roster_mut(), &probe, now);
        Some((probe, answered))
    }

    fn sign_probe(self, priority: Priority, now: Now) -> Option<Alert> {
        let draft = Draft {
            id: AlertId::new(now.wall, random_bytes()),
            sequence: 0,
            created: now.wall,
            expires: now.wall + PROBE_VALIDITY,
            priority,
            audience: Audience::Drill,
            cancels: None,
            text: "a drill, shown to nobody".into(),
        };
        draft.sign(self.ward.keyring().alert_key()).ok()
    }
}

/// Finds the keys that verify a receipt. Tries every computer that the patient has had, first with the gateway key that
/// signed the alert and then with the others.
fn verify_receipt(
    signed: &[u8],
    patient: &PatientId,
    own: &[Computer],
    (of_alert, all): &(VerifyingKey, Vec<VerifyingKey>),
) -> Option<KeyedReceipt> {
    let others = all.iter().filter(|key| *key != of_alert).map(Some);
    [None].into_iter().chain(others).find_map(|gateway| {
        own.iter().find_map(|Computer { receipts: key, paired, .. }| {
            let unverified = UnverifiedReceipt::decode(signed).ok()?;
            let receipt = unverified.verify(patient, key, gateway.unwrap_or(of_alert)).ok()?;
            Some(KeyedReceipt { receipt, key: key.clone(), enrolled: *paired, gateway: gateway.cloned() })
        })
    })
}
