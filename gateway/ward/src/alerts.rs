//! An emergency alert from the doctor's word to the last receipt: recorded, then sealed once and sent, then counted. An
//! absent patient gets it after the next login; a missing receipt makes the ward send again. It waits for no disk: what that does
//! not take at once is written later, from `unwritten`.

mod report;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use crypto::identity::VerifyingKey;
use gateway_model::{actor::Actor, errors::ErrorCode, journal::JournalEvent, time::millis, view::AlertKind};
use gateway_store::{StoreError, WriteTx, alerts::ReceiptOutcome};
use host::entropy::random_bytes;
use protocol::{
    alert::{Alert, Audience, Draft, NoReceipt, Priority, UnverifiedReceipt},
    error::Fault,
    id::{AlertId, PatientId},
};
use thiserror::Error;

use crate::{
    journal::{DISK_LIMIT, while_committing},
    services::BroadcastService,
    state::{
        State,
        broadcasts::pending::{Raised, Received},
    },
};

/// Receipts that wait for one commit.
pub(crate) const RECEIPTS_AT_ONCE: usize = 512;
/// What the doctor asks for.
#[derive(Debug, Clone)]
pub struct AlertRequest {
    /// What people will read.
    pub text: String,
    /// Whether it is an emergency or a message.
    pub kind: AlertKind,
    /// Whom it is for; `None`: the whole ward.
    pub to: Option<BTreeSet<PatientId>>,
    /// How long it matters.
    pub expires_in: Duration,
    /// The alert that it calls off.
    pub cancels: Option<AlertId>,
    /// Who asked.
    pub by: Actor,
}

/// Why an alert was not raised.
#[derive(Debug, Error)]
pub enum AlertError {
    /// The text is empty or too long.
    #[error("an alert's text has 1 to {} bytes", protocol::alert::MAX_ALERT_TEXT)]
    Text,
    /// There are no such patients.
    #[error("no patients here: {}; `gateway patient list` lists them", .0.join(", "))]
    Unknown(Vec<String>),
    /// There is no such alert.
    #[error("there is no alert {0}; `gateway alerts` lists them")]
    NoSuchAlert(AlertId),
    /// What is recorded of alerts cannot be read.
    #[error("the record of alerts cannot be read: {0}")]
    Store(#[from] StoreError),
    /// It could not be sealed.
    #[error("the alert could not be sealed")]
    Seal,
    /// No id begins as it was typed.
    #[error("no alert or drill has an id that begins with {0}; `gateway alerts` lists them")]
    NotFound(String),
    /// Several do.
    #[error("type more of the id; it may be: {}", .0.join(", "))]
    Several(Vec<String>),
    /// Nothing can be proved of it yet.
    #[error(
        "the gateway's disk does not have all of this alert yet; try again when `gateway alerts` does not say so any more"
    )]
    NotRecorded,
}

impl AlertError {
    /// The cause in a word, for programs.
    pub const fn code(&self) -> &'static str {
        self.kind().as_str()
    }

    pub(crate) const fn kind(&self) -> ErrorCode {
        match self {
            Self::Text => ErrorCode::Usage,
            Self::Unknown(_) | Self::NoSuchAlert(_) | Self::NotFound(_) | Self::Several(_) => {
                ErrorCode::Unknown
            }
            Self::Store(_) | Self::NotRecorded => ErrorCode::Storage,
            Self::Seal => ErrorCode::Internal,
        }
    }
}

/// Whom an alert is for, and the least number that it may have.
pub(crate) struct Addressed {
    audience: Audience,
    pub(crate) recipients: BTreeSet<PatientId>,
    /// Those without a computer.
    pub(crate) without: BTreeSet<PatientId>,
    /// Above those that the disk has.
    sequence: u64,
}

impl BroadcastService<'_> {
    /// Raises an alert: recorded with its recipients, sealed once, queued for every member; the others get it when
    /// they come. Where the disk does not take it, it goes out all the same and is recorded later. Returns its id as soon as
    /// that is done; [`Self::await_receipts`] waits for the proof.
    ///
    /// # Errors
    /// [`AlertError`]; then nothing was sent.
    pub async fn raise_alert(self, request: AlertRequest) -> Result<AlertId, AlertError> {
        let AlertRequest { text, kind, to, expires_in, cancels, by } = request;
        if text.trim().is_empty() {
            return Err(AlertError::Text);
        }
        let now = self.ward.now();
        let id = AlertId::new(now.wall, random_bytes());
        let Addressed { audience, recipients, without, sequence } = self.address(to, cancels).await?;
        let sequence = self.ward.state().broadcasts.next_sequence(sequence);
        let draft = Draft {
            id,
            sequence,
            created: now.wall,
            expires: now.wall + expires_in.min(LONGEST_LIFE),
            priority: match kind {
                AlertKind::Emergency => Priority::High,
                AlertKind::Message => Priority::Low,
            },
            audience,
            cancels,
            text,
        };
        let alert = Arc::new(draft.sign(self.ward.keyring().alert_key()).map_err(|_| AlertError::Text)?);
        let raised = Raised { alert, recipients, without, by: Some(by) };
        // A record that is late may still be made: it is made once.
        let recorded = tokio::time::timeout(DISK_LIMIT, self.record(raised.clone())).await;
        let is_recorded = matches!(recorded, Ok(Ok(())));
        if !is_recorded {
            tracing::error!(alert = %id, ?recorded, "an alert is sent before it is recorded");
            self.ward.state().broadcasts.queue(raised.clone());
        }
        self.send(raised, is_recorded)?;
        Ok(id)
    }

    /// Whom an alert concerns.
    pub(crate) async fn address(
        self,
        to: Option<BTreeSet<PatientId>>,
        cancels: Option<AlertId>,
    ) -> Result<Addressed, AlertError> {
        let looked = self.ward.store.read(move |view| {
            let cancelled = match cancels {
                Some(id) => view.alert(id)?.zip(view.progress(id)?),
                None => None,
            };
            Ok((view.paired_patients()?, cancelled, view.next_alert_sequence()?))
        });
        let looked = tokio::time::timeout(DISK_LIMIT, looked).await;
        let now = self.ward.now().wall;
        let mut state = self.ward.state();
        let (mut paired, cancelled, next) = match looked {
            Ok(Ok(found)) => found,
            unanswered => {
                tracing::error!(
                    ?unanswered,
                    "the disk does not say who is paired; what was known last counts"
                );
                // Above every number that was ever drawn.
                (state.directory.paired().clone(), None, now.0)
            }
        };
        // Who logs in for the first time at this moment may not have been there for the disk.
        paired.extend(state.sessions.roster().patients().map(|(patient, _)| patient.clone()));
        for revoked in state.sessions.revoked_patients() {
            paired.remove(revoked);
        }
        state.directory.load_paired(paired.clone());
        let all = || paired.iter().chain(state.directory.people().keys()).cloned().collect::<BTreeSet<_>>();
        let (audience, concerned) = match (to, cancels) {
            (Some(chosen), _) => (Audience::Selected, chosen),
            // Calling off concerns those whom the alert concerned, and nobody else may hear of it.
            (None, Some(id)) => match (cancelled, state.broadcasts.pending().alert(id)) {
                (Some((alert, progress)), _) => {
                    // Who lost the computer since cannot hear of it.
                    let concerned = progress.recipients.into_iter();
                    let concerned =
                        concerned.filter(|recipient| recipient.is_paired || !recipient.had_computer);
                    (alert.audience(), concerned.map(|recipient| recipient.patient).collect())
                }
                (None, Some(raised)) => (raised.alert.audience(), &raised.recipients | &raised.without),
                (None, None) if state.broadcasts.may_have_gone_to_all(id) => (Audience::Ward, all()),
                (None, None) => return Err(AlertError::NoSuchAlert(id)),
            },
            (None, None) => (Audience::Ward, all()),
        };
        // Who was discharged since need not be told that it is over.
        let concerned = if cancels.is_some() { &concerned & &all() } else { concerned };
        let unknown: Vec<String> = concerned.difference(&all()).map(ToString::to_string).collect();
        if !unknown.is_empty() {
            return Err(AlertError::Unknown(unknown));
        }
        let (recipients, without) = concerned.into_iter().partition(|patient| paired.contains(patient));
        Ok(Addressed { audience, recipients, without, sequence: next })
    }

    /// Records an alert, unless that was done.
    async fn record(self, Raised { alert, recipients, without, by }: Raised) -> Result<(), StoreError> {
        let recorded = self.ward.store.write_here(move |ledger| {
            let id = alert.id();
            if ledger.alert(id)?.is_some() {
                return Ok(());
            }
            // Who has no computer yet gets it with the first one; so does who was admitted while the disk was slow.
            let mut concerned = &recipients | &without;
            if alert.audience() == Audience::Ward && alert.cancels().is_none() {
                concerned.extend(ledger.present_patients()?);
            }
            ledger.record_alert(&alert, &concerned)?;
            ledger.note(&raised(&alert, recipients.len(), by), alert.created())
        });
        recorded.await
    }

    /// Learns who is paired, for the case that the disk does not say so when it matters.
    pub(crate) async fn load_paired(self) {
        if let Ok(paired) = self.ward.store.read(|view| view.paired_patients()).await {
            self.ward.state().directory.load_paired(paired);
        }
    }

    /// Writes what the disk did not take at its time, as far as it does now.
    pub async fn write_pending(self) {
        let revocations = self.ward.state().sessions.revocations();
        for revoked in revocations {
            match self.ward.pairing().write_revocation(revoked.clone()).await {
                Err(error) if error.is_of_the_disk() => return,
                Err(error) => tracing::error!(%error, "a revocation cannot be recorded"),
                Ok(()) => self.ward.state().sessions.revocation_is_written(&revoked),
            }
        }
        let alerts: Vec<Raised> = self.ward.state().broadcasts.pending().alerts().rev().cloned().collect();
        for raised in alerts {
            let id = raised.alert.id();
            if self.record(raised).await.is_ok() {
                tracing::info!(alert = %id, "an alert that was sent before is recorded");
                self.ward.state().broadcasts.pending_mut().is_written(id);
            }
        }
        let receipts = self.ward.state().broadcasts.pending().receipts();
        if receipts.is_empty() {
            return;
        }
        let recorded = self.ward.store.write(move |ledger| {
            for (patient, received) in &receipts {
                match record_receipt(ledger, patient, received) {
                    // Another content, or nobody's: as if it had come now, that is worth nothing.
                    Ok(_) | Err(StoreError::UnknownAlert | StoreError::OtherContent) => {}
                    Err(error) => return Err(error),
                }
            }
            Ok(receipts)
        });
        if let Ok(written) = recorded.await {
            self.ward.state().broadcasts.pending_mut().are_written(&written);
        }
    }

    fn send(self, Raised { alert, recipients, by, .. }: Raised, is_recorded: bool) -> Result<(), AlertError> {
        let now = self.ward.now();
        let (epoch, sent) = {
            let State { broadcasts, sessions, .. } = &mut *self.ward.state();
            broadcasts
                .send(sessions.roster_mut(), &alert, &recipients, now.mono)
                .map_err(|_| AlertError::Seal)?
        };
        let mut told = raised(&alert, recipients.len(), by);
        if let JournalEvent::Alert { epoch: in_epoch, sent: to, recorded, .. } = &mut told {
            (*in_epoch, *to, *recorded) =
                (epoch.map(|epoch| epoch.to_string()), Some(sent.len()), is_recorded);
        }
        self.ward.publish(told);
        Ok(())
    }

    /// Queues for a patient that came in what it missed.
    ///
    /// # Errors
    /// [`Fault::LocalStorage`]: then it must not stay in session as if it had missed nothing.
    pub(crate) async fn catch_up(self, patient: &PatientId) -> Result<(), Fault> {
        let (id, now) = (patient.clone(), self.ward.now());
        // First: what is written down meanwhile would be in neither.
        let unwritten = self.ward.state().broadcasts.pending().undelivered(patient, now.wall);
        let missed = self.ward.store.read(move |view| view.undelivered(&id, now.wall)).await?;
        let State { broadcasts, sessions, .. } = &mut *self.ward.state();
        let missed = missed.into_iter().map(Arc::new).chain(unwritten);
        broadcasts.catch_up(sessions.roster(), patient, missed, now);
        Ok(())
    }

    /// Stores a receipt if it is the patient's.
    ///
    /// # Errors
    /// [`Fault::DeniedProof`], [`Fault::LocalStorage`].
    pub async fn take_receipt(
        self,
        patient: PatientId,
        key: VerifyingKey,
        gateway: &VerifyingKey,
        receipt: UnverifiedReceipt,
    ) -> Result<(), Fault> {
        let receipt = receipt.verify(&patient, &key, gateway)?;
        let (alert, stage) = (receipt.alert(), receipt.stage());
        let now = self.ward.now();
        let (after, is_unwritten) = {
            let State { broadcasts, sessions, .. } = &mut *self.ward.state();
            if broadcasts.receive_probe_receipt(sessions.roster_mut(), &patient, &receipt, now.mono) {
                return Ok(());
            }
            let unwritten = broadcasts.pending().alert(alert);
            let is_unwritten = unwritten.map(|raised| raised.alert.content_hash() == receipt.content_hash());
            (broadcasts.hear(alert, &patient, now.mono), is_unwritten)
        };
        // It was delivered before this start, or long ago.
        let after_ms = millis(after.unwrap_or_else(|| now.wall.since(alert.made())));
        let happening = JournalEvent::Receipt { alert, patient: patient.clone(), stage, after_ms };
        let received = Received { receipt, at: now.wall, happenings: vec![happening.clone()] };
        let stored = match is_unwritten {
            Some(true) => Err(StoreError::Reserved),
            Some(false) => Err(StoreError::OtherContent),
            None => {
                let (id, received) = (patient.clone(), received.clone());
                let stored = async {
                    let _place = self.ward.receipts.acquire().await;
                    self.ward.store.write(move |ledger| record_receipt(ledger, &id, &received)).await
                };
                // It may still be written; then it was written once.
                while_committing(self.ward.store.commits(), stored).await.unwrap_or(Err(StoreError::Reserved))
            }
        };
        let outcome = match stored {
            Ok(outcome) => outcome,
            Err(error) if error.is_of_the_disk() => {
                self.ward.state().broadcasts.pending_mut().receive(patient.clone(), received)
            }
            // Somebody who came into the ward between recording and sending, or whom a cancellation reached who had
            // not been meant by the alert: nothing is expected of it. Or it was a message of their conversation.
            Err(StoreError::UnknownAlert) => {
                self.ward.messaging().take_notice_receipt(&patient, alert, stage).await;
                return Ok(());
            }
            Err(error) => return Err(error.into()),
        };
        self.ward.state().broadcasts.confirm(alert, &patient, stage, self.ward.now().mono);
        if outcome == ReceiptOutcome::New {
            self.ward.publish(happening);
        }
        Ok(())
    }

    /// Keeps why a patient's program gives no receipt, for the report.
    pub fn take_no_receipt(self, alert: AlertId, patient: &PatientId, why: NoReceipt) {
        let State { broadcasts, sessions, .. } = &mut *self.ward.state();
        broadcasts.explain(sessions.roster_mut(), patient, alert, why);
    }
}

/// That an alert was raised, before it is sent.
fn raised(alert: &Alert, recipients: usize, by: Option<Actor>) -> JournalEvent {
    JournalEvent::Alert {
        alert: alert.id(),
        text: alert.text().to_owned(),
        epoch: None,
        recipients,
        sent: None,
        cancels: alert.cancels(),
        recorded: true,
        kind: Some(AlertKind::of(alert.priority())),
        by,
    }
}

fn record_receipt(
    ledger: &WriteTx<'_>,
    patient: &PatientId,
    Received { receipt, at, happenings }: &Received,
) -> Result<ReceiptOutcome, StoreError> {
    let outcome = ledger.record_receipt(patient, receipt, *at)?;
    if outcome == ReceiptOutcome::New {
        ledger.note_all(happenings, *at)?;
    }
    Ok(outcome)
}
/// The same, as people type it.
pub const LIFE_TYPED: &str = "24h";
/// The same, as people type it.
pub const MESSAGE_LIFE_TYPED: &str = "7d";

/// A time limit that no alert exceeds, so that no client has forgotten its id by then: 30 days.
pub const LONGEST_LIFE: Duration = Duration::from_secs(30 * 24 * 3_600);
