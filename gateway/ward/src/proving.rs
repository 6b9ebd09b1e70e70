//! Files that prove who received an alert, and drills, whose result is kept as such a file. The form is in `proof`.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use crypto::identity::VerifyingKey;
use gateway_model::{
    actor::By,
    event::rfc3339,
    journal::Happening,
    view::{DrillView, Missing, reach::PROVED_FOR},
};
use gateway_reports::{
    proof,
    proof::{Entry, Proved},
};
use gateway_store::{clients::Computer, drills::DrillRecord};
use host::entropy::system_rng;
use protocol::{
    alert::{Alert, Audience, Draft, Priority, UnverifiedReceipt},
    id::{AlertId, ClientId, PatientId},
    time::Now,
};
use rand_core::Rng;
use tokio::{sync::Notify, time::timeout};

use crate::{
    alerts::{Addressed, AlertError},
    services::BroadcastService,
    state::{
        State,
        broadcasts::{Broadcasts, delivery::Latencies},
    },
};

/// Longest wait for the disk to keep a drill: it was held all the same.
const KEEP_LIMIT: Duration = Duration::from_secs(3);

impl BroadcastService<'_> {
    /// The file that proves who received an alert, or how a drill went; `typed` may be the beginning of its id.
    ///
    /// # Errors
    /// [`AlertError`].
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
        let mut why: BTreeMap<String, String> = BTreeMap::new();
        let without = report.no_computer.into_iter().map(|patient| (patient, "has no computer".to_owned()));
        let because = |Missing { patient, reason, .. }| (patient, reason);
        why.extend(without);
        why.extend(report.missing.into_iter().map(because));
        why.extend(report.unread.into_iter().map(because));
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
        let (keyring, now) = (self.ward.keyring(), self.ward.now().wall);
        // Of a large ward that is a second's work for a core.
        let written = tokio::task::spawn_blocking(move || {
            let key = keyring.signer(alert.signer())?;
            let gateway = (key.verifying_key(), keyring.verifiers());
            let entry = |(patient, signed): (PatientId, Vec<Vec<u8>>)| {
                let own = computers.get(&patient).map(Vec::as_slice).unwrap_or_default();
                let receipts = signed.iter().filter_map(|signed| proved(signed, &patient, own, &gateway));
                let missing = why.remove(patient.as_str());
                Entry { receipts: receipts.collect(), missing, patient }
            };
            let entries: Vec<Entry> = receipts.into_iter().map(entry).collect();
            Some(proof::write(&alert, &entries, now, key))
        });
        written.await.ok().flatten().ok_or(AlertError::Seal)
    }

    /// Tries the whole way of an emergency, to all patients and back, with nothing to be seen there. Its result is kept.
    ///
    /// # Errors
    /// [`AlertError::Seal`].
    pub async fn drill(self, wait: Duration, by: &By) -> Result<DrillView, AlertError> {
        let Addressed { recipients, without, .. } = self.address(None, None).await?;
        let (probe, answered) = self.begin_drill(self.ward.now()).ok_or(AlertError::Seal)?;
        // Late or complete, the result says which.
        timeout(wait, answered.notified()).await.ok();
        let drill = self.ward.state().broadcasts.end_drill(probe.id()).ok_or(AlertError::Seal)?;
        let all: BTreeSet<PatientId> = &recipients | &without;
        let concerned = all.clone();
        let read = self.ward.store.read(move |view| view.computers(concerned.iter()));
        let computers = timeout(KEEP_LIMIT, read).await.ok().and_then(Result::ok);
        let of = |patient: &PatientId| {
            let all = computers.as_ref().and_then(|all| all.get(patient));
            all.map(Vec::as_slice).unwrap_or_default()
        };
        let missing = |patient: &PatientId| {
            let state = self.ward.state();
            let session = state.sessions.get(&ClientId::Patient(patient.clone()));
            let seen = of(patient).iter().filter_map(|computer| computer.last_seen).max();
            match session {
                _ if without.contains(patient) => "has no computer".into(),
                _ if drill.cannot_keep.contains(patient) => {
                    "the computer can store nothing: its disk is full or read-only".into()
                }
                Some(session) if !session.takes_probes => {
                    "connected, not proved: the program there is older than drills".into()
                }
                Some(_) if !drill.waiting.contains(patient) => "connected after the drill began".into(),
                Some(_) => "connected, no answer".into(),
                None => seen.map_or_else(
                    || "never connected".into(),
                    |seen| format!("not connected since {}", rfc3339(seen)),
                ),
            }
        };
        let missing: BTreeMap<PatientId, String> = all
            .iter()
            .filter(|patient| !drill.receipts.contains_key(*patient))
            .map(|patient| (patient.clone(), missing(patient)))
            .collect();
        let (keyring, now, held) = (self.ward.keyring(), self.ward.now().wall, probe.clone());
        let (receipts, why) = (drill.receipts.clone(), missing.clone());
        let (concerned, keys) = (all.clone(), computers.clone().unwrap_or_default());
        // Of a large ward that is a second's work for a core.
        let written = tokio::task::spawn_blocking(move || {
            let key = keyring.signer(held.signer())?;
            let gateway = (key.verifying_key(), keyring.verifiers());
            let entry = |patient: PatientId| {
                let own = keys.get(&patient).map(Vec::as_slice).unwrap_or_default();
                let signed = receipts.get(&patient).map(|(receipt, _)| receipt.encode());
                let receipts = signed.and_then(|signed| proved(&signed, &patient, own, &gateway));
                Entry {
                    receipts: receipts.into_iter().collect(),
                    missing: why.get(&patient).cloned(),
                    patient,
                }
            };
            let entries: Vec<Entry> = concerned.into_iter().map(entry).collect();
            Some(proof::write(&held, &entries, now, key))
        });
        let file = written.await.ok().flatten().ok_or(AlertError::Seal)?;
        let happening = Happening::Drill {
            drill: probe.id(),
            recipients: all.len(),
            reached: drill.receipts.len(),
            by: by.clone(),
        };
        let record = DrillRecord {
            drill: probe.id(),
            held: probe.created(),
            recipients: all.len(),
            reached: drill.receipts.len(),
            file,
        };
        let noted = happening.clone();
        let kept = self.ward.store.write(move |ledger| {
            ledger.keep_drill(&record)?;
            ledger.note(&noted, now)
        });
        // Without the patients' keys it would prove nothing.
        let kept = if computers.is_some() { Some(timeout(KEEP_LIMIT, kept).await) } else { None };
        let recorded = matches!(kept, Some(Ok(Ok(()))));
        if recorded || matches!(kept, Some(Err(_))) {
            // What the disk takes late is noted with it.
            self.ward.publish(happening);
        } else {
            self.ward.happened(happening);
        }
        let latencies = Latencies::of(drill.receipts.values().map(|(_, after)| *after).collect());
        Ok(DrillView {
            drill: probe.id().to_string(),
            time: rfc3339(probe.created()),
            recipients: all.len(),
            reached: drill.receipts.len(),
            missing: missing
                .into_iter()
                .map(|(patient, reason)| Missing { patient: patient.to_string(), reason, cause: None })
                .collect(),
            p50_ms: latencies.p50,
            p99_ms: latencies.p99,
            last_ms: latencies.last,
            recorded,
        })
    }

    /// Asks those whose turn it is.
    pub(crate) fn probe(self, now: Now) -> Option<Alert> {
        let due = Broadcasts::can_answer(self.ward.state().sessions.roster(), Some(now.mono));
        let probe = if due.is_empty() { None } else { self.sign_probe(Priority::Low, now) }?;
        let State { broadcasts, sessions, .. } = &mut *self.ward.state();
        broadcasts.ask(sessions.roster_mut(), &probe, &due, now.mono);
        Some(probe)
    }

    /// Asks all who can answer, whose disks are tried as well, and tells when they have.
    pub(crate) fn begin_drill(self, now: Now) -> Option<(Alert, Arc<Notify>)> {
        let probe = self.sign_probe(Priority::High, now)?;
        let State { broadcasts, sessions, .. } = &mut *self.ward.state();
        let answered = broadcasts.begin_drill(sessions.roster_mut(), &probe, now);
        Some((probe, answered))
    }

    fn sign_probe(self, priority: Priority, now: Now) -> Option<Alert> {
        let mut random = [0; 10];
        system_rng().fill_bytes(&mut random);
        let draft = Draft {
            id: AlertId::new(now.wall, random),
            sequence: 0,
            created: now.wall,
            expires: now.wall + PROVED_FOR,
            priority,
            audience: Audience::Drill,
            cancels: None,
            text: "a drill, shown to nobody".into(),
        };
        draft.sign(self.ward.keyring().alert_key()).ok()
    }
}

/// A receipt with the keys that verify it: of all that this patient's computers ever had, and of the gateway that of the alert or another.
fn proved(
    signed: &[u8],
    patient: &PatientId,
    own: &[Computer],
    (of_alert, all): &(VerifyingKey, Vec<VerifyingKey>),
) -> Option<Proved> {
    let others = all.iter().filter(|key| *key != of_alert).map(Some);
    [None].into_iter().chain(others).find_map(|gateway| {
        own.iter().find_map(|Computer { receipts: key, paired, .. }| {
            let receipt = UnverifiedReceipt::decode(signed)
                .ok()?
                .verify(patient, key, gateway.unwrap_or(of_alert))
                .ok()?;
            Some(Proved { receipt, key: key.clone(), enrolled: *paired, gateway: gateway.cloned() })
        })
    })
}
