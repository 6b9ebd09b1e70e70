//! Sends alerts (emergency broadcasts and announcements) to patients and collects their delivery and read receipts.
//!
//! An alert is stored, encrypted once and sent. Offline patients receive it at their next login, and it is resent if no
//! receipt arrives. If the disk is slow or failing, the alert is sent anyway and stored later.

mod report;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use crypto::identity::VerifyingKey;
use gateway_model::{actor::Actor, errors::ErrorCode, journal::JournalEvent, time::millis, view::AlertKind};
use gateway_store::{
    StoreError, WriteTx,
    alerts::{AlertProgress, ReceiptOutcome},
};
use host::entropy::random_bytes;
use protocol::{
    alert::{Alert, Audience, Draft, NoReceipt, Priority, UnverifiedReceipt},
    error::Fault,
    id::{AlertId, PatientId},
    time::UnixMillis,
};
use thiserror::Error;

use crate::{
    journal::{DISK_TIMEOUT, while_committing},
    services::BroadcastService,
    state::{
        State,
        broadcasts::{
            delivery::is_emergency,
            pending::{RaisedAlert, ReceivedReceipt},
        },
    },
};

/// Maximum number of receipts in the store's write queue at one time.
pub(crate) const MAX_QUEUED_RECEIPTS: usize = 512;
/// A request to send an alert to patients.
#[derive(Debug, Clone)]
pub struct AlertRequest {
    /// The text shown to patients.
    pub text: String,
    /// Whether the alert is an emergency or an announcement.
    pub kind: AlertKind,
    /// The recipients, or `None` for the whole ward.
    pub to: Option<BTreeSet<PatientId>>,
    /// How long the alert stays valid.
    pub expires_in: Duration,
    /// The earlier alert that this one cancels.
    pub cancels: Option<AlertId>,
    /// The user or program that requested the alert.
    pub by: Actor,
}

/// An error from sending or looking up an alert.
#[derive(Debug, Error)]
pub enum AlertError {
    /// The text is empty or too long.
    #[error("the alert text must be 1 to {} bytes long", protocol::alert::MAX_ALERT_TEXT)]
    Text,
    /// These recipients are not patients of this ward.
    #[error("unknown patients: {}; `gateway patient list` lists the admitted patients", .0.join(", "))]
    Unknown(Vec<String>),
    /// There is no such alert.
    #[error("there is no alert {0}; `gateway alerts` lists them")]
    NoSuchAlert(AlertId),
    /// The stored alerts cannot be read.
    #[error("cannot read the stored alerts: {0}")]
    Store(#[from] StoreError),
    /// The alert could not be encrypted or signed.
    #[error("cannot encrypt or sign the alert")]
    Seal,
    /// No alert id starts with the given prefix.
    #[error("no alert or drill has an id that begins with {0}; `gateway alerts` lists them")]
    NotFound(String),
    /// More than one alert id starts with the given prefix.
    #[error("several alerts match; type more of the id: {}", .0.join(", "))]
    Several(Vec<String>),
    /// The alert or its receipts are not stored yet, so no delivery proof can be created.
    #[error("this alert or its receipts are not stored yet; check `gateway alerts` and try again later")]
    NotRecorded,
}

impl AlertError {
    /// The machine-readable error code.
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

/// An alert's resolved recipients and its lowest permitted sequence number.
pub(crate) struct AlertRecipients {
    audience: Audience,
    pub(crate) recipients: BTreeSet<PatientId>,
    /// Addressed patients who have no paired computer.
    pub(crate) without: BTreeSet<PatientId>,
    /// A sequence number higher than that of every stored alert.
    sequence: u64,
    /// When the cancelled alert expires, if this one is a cancellation.
    cancelled_expires: Option<UnixMillis>,
}

impl BroadcastService<'_> {
    /// Stores an alert, queues it for all connected recipients and returns its id. Offline recipients receive it at
    /// their next login. If the write fails, the alert is sent anyway and stored later. Use [`Self::await_receipts`] to
    /// wait for delivery.
    ///
    /// # Errors
    /// Returns [`AlertError`] if nothing was sent.
    pub async fn raise_alert(self, request: AlertRequest) -> Result<AlertId, AlertError> {
        let AlertRequest { text, kind, to, expires_in, cancels, by } = request;
        if text.trim().is_empty() {
            return Err(AlertError::Text);
        }
        let now = self.ward.now();
        let id = AlertId::new(now.wall, random_bytes());
        let AlertRecipients { audience, recipients, without, sequence, cancelled_expires } =
            self.address(to, cancels).await?;
        let sequence = self.ward.state().broadcasts.next_sequence(sequence);
        let draft = Draft {
            id,
            sequence,
            created: now.wall,
            // An offline patient must receive a cancellation for as long as the cancelled alert is shown as valid.
            expires: (now.wall + expires_in.min(MAX_ALERT_LIFETIME))
                .max(cancelled_expires.unwrap_or(now.wall)),
            priority: match kind {
                AlertKind::Emergency => Priority::High,
                AlertKind::Message => Priority::Low,
            },
            audience,
            cancels,
            text,
        };
        let alert = Arc::new(draft.sign(self.ward.keyring().alert_key()).map_err(|_| AlertError::Text)?);
        let raised = RaisedAlert { alert, recipients, without, by: Some(by) };
        // A write that times out may still commit. Retrying is safe because `record` is idempotent.
        let recorded = tokio::time::timeout(DISK_TIMEOUT, self.record(raised.clone())).await;
        let is_recorded = matches!(recorded, Ok(Ok(())));
        if !is_recorded {
            tracing::error!(alert = %id, ?recorded, "sending an alert that could not be stored yet");
            self.ward.state().broadcasts.queue(raised.clone());
        }
        self.send(raised, is_recorded)?;
        Ok(id)
    }

    /// Resolves the recipients of an alert.
    pub(crate) async fn address(
        self,
        to: Option<BTreeSet<PatientId>>,
        cancels: Option<AlertId>,
    ) -> Result<AlertRecipients, AlertError> {
        let looked = self.ward.store.read(move |view| {
            let cancelled = match cancels {
                Some(id) => view.alert(id)?.zip(view.progress(id)?),
                None => None,
            };
            Ok((view.paired_patients()?, cancelled, view.next_alert_sequence()?))
        });
        let looked = tokio::time::timeout(DISK_TIMEOUT, looked).await;
        let now = self.ward.now().wall;
        let mut state = self.ward.state();
        let (mut paired, cancelled, next) = match looked {
            Ok(Ok(found)) => found,
            unanswered => {
                tracing::error!(?unanswered, "cannot read the paired patients; using the cached list");
                // The current time in milliseconds exceeds every sequence number used so far.
                (state.directory.paired().clone(), None, now.0)
            }
        };
        // The read may have missed a patient whose first login is completing right now.
        paired.extend(state.sessions.roster().patients().map(|(patient, _)| patient.clone()));
        for revoked in state.sessions.revoked_patients() {
            paired.remove(revoked);
        }
        state.directory.load_paired(paired.clone());
        let all = paired.iter().chain(state.directory.people().keys()).cloned().collect::<BTreeSet<_>>();
        let cancelled_expires = (cancelled.as_ref().map(|(alert, _)| alert.expires()))
            .or_else(|| Some(state.broadcasts.pending().alert(cancels?)?.alert.expires()));
        let (audience, concerned) = match (to, cancels) {
            (Some(chosen), _) => (Audience::Selected, chosen),
            // A cancellation goes only to the recipients of the original alert.
            (None, Some(id)) => match (cancelled, state.broadcasts.pending().alert(id)) {
                (Some((alert, progress)), _) => {
                    // Skip patients whose computer has since been unpaired.
                    let concerned = progress.recipients.into_iter();
                    let concerned =
                        concerned.filter(|recipient| recipient.is_paired || !recipient.had_computer);
                    (alert.audience(), concerned.map(|recipient| recipient.patient).collect())
                }
                (None, Some(raised)) => (raised.alert.audience(), &raised.recipients | &raised.without),
                (None, None) if state.broadcasts.may_have_gone_to_all(id) => (Audience::Ward, all.clone()),
                (None, None) => return Err(AlertError::NoSuchAlert(id)),
            },
            (None, None) => (Audience::Ward, all.clone()),
        };
        // Patients discharged since the original alert do not need its cancellation.
        let concerned = if cancels.is_some() { &concerned & &all } else { concerned };
        let unknown: Vec<String> = concerned.difference(&all).map(ToString::to_string).collect();
        if !unknown.is_empty() {
            return Err(AlertError::Unknown(unknown));
        }
        let (recipients, without) = concerned.into_iter().partition(|patient| paired.contains(patient));
        Ok(AlertRecipients { audience, recipients, without, sequence: next, cancelled_expires })
    }

    /// Stores an alert, unless it is already stored.
    async fn record(
        self,
        RaisedAlert { alert, recipients, without, by }: RaisedAlert,
    ) -> Result<(), StoreError> {
        let recorded = self.ward.store.write_local(move |ledger| {
            let id = alert.id();
            if ledger.alert(id)?.is_some() {
                return Ok(());
            }
            // Include patients who have no computer yet, or were admitted while this write was pending. They receive
            // the alert when they connect.
            let mut concerned = &recipients | &without;
            if alert.audience() == Audience::Ward && alert.cancels().is_none() {
                concerned.extend(ledger.present_patients()?);
            }
            ledger.record_alert(&alert, &concerned)?;
            ledger.note(&raised(&alert, recipients.len(), by), alert.created())
        });
        recorded.await
    }

    /// Caches the paired patients, so that an alert can be addressed even if the store cannot be read.
    pub(crate) async fn load_paired(self) {
        if let Ok(paired) = self.ward.store.read(|view| view.paired_patients()).await {
            self.ward.state().directory.load_paired(paired);
        }
    }

    /// Resumes tracking the valid alerts after a restart, for their push messages and alarms. Announcements matter only
    /// to phones.
    pub(crate) async fn load_outstanding(self) {
        let (now, has_phones) = (self.ward.now(), self.ward.state().phones.iter().next().is_some());
        let read = self.ward.store.list(move |view| {
            let mut outstanding = Vec::new();
            for alert in
                view.valid_alerts(now.wall)?.into_iter().filter(|alert| has_phones || is_emergency(alert))
            {
                if view.cancelled_by(alert.id())?.is_none()
                    && let Some(AlertProgress { recipients }) = view.progress(alert.id())?
                {
                    let unread =
                        recipients.into_iter().filter(|one| one.had_computer && one.acknowledged.is_none());
                    outstanding
                        .push((alert, unread.map(|one| (one.patient, one.decrypted.is_some())).collect()));
                }
            }
            Ok(outstanding)
        });
        match read.await {
            Ok(outstanding) => {
                for (alert, unread) in outstanding {
                    self.ward.state().broadcasts.resume(&Arc::new(alert), unread, now);
                }
            }
            // A damaged alert must not prevent monitoring.
            Err(error) => {
                tracing::error!(%error, "cannot read the valid alerts, so unread ones raise no alarm");
            }
        }
    }

    /// Retries the pending writes of revocations, alerts and receipts.
    pub async fn write_pending(self) {
        let revocations = self.ward.state().sessions.revocations();
        for revoked in revocations {
            match self.ward.pairing().write_revocation(revoked.clone()).await {
                Err(error) if error.is_of_the_disk() => return,
                Err(error) => tracing::error!(%error, "cannot store a revocation"),
                Ok(()) => self.ward.state().sessions.revocation_is_written(&revoked),
            }
        }
        let alerts: Vec<RaisedAlert> =
            self.ward.state().broadcasts.pending().alerts().rev().cloned().collect();
        for raised in alerts {
            let id = raised.alert.id();
            if self.record(raised).await.is_ok() {
                tracing::info!(alert = %id, "stored a pending alert that had already been sent");
                self.ward.state().broadcasts.pending_mut().mark_alert_stored(id);
            }
        }
        let receipts = self.ward.state().broadcasts.pending().receipts();
        if receipts.is_empty() {
            return;
        }
        let recorded = self.ward.store.write(move |ledger| {
            for (patient, received) in &receipts {
                match record_receipt(ledger, patient, received) {
                    // Discard a receipt for an unknown alert or for different content, as would be done on arrival.
                    Ok(_) | Err(StoreError::UnknownAlert | StoreError::OtherContent) => {}
                    Err(error) => return Err(error),
                }
            }
            Ok(receipts)
        });
        if let Ok(written) = recorded.await {
            self.ward.state().broadcasts.pending_mut().mark_receipts_stored(&written);
        }
    }

    fn send(
        self,
        RaisedAlert { alert, recipients, by, .. }: RaisedAlert,
        is_recorded: bool,
    ) -> Result<(), AlertError> {
        let now = self.ward.now();
        let (epoch, sent) = {
            let State { broadcasts, sessions, .. } = &mut *self.ward.state();
            broadcasts
                .send(sessions.roster_mut(), &alert, &recipients, now.mono)
                .map_err(|_| AlertError::Seal)?
        };
        let mut event = raised(&alert, recipients.len(), by);
        if let JournalEvent::Alert { epoch: in_epoch, sent: to, recorded, .. } = &mut event {
            (*in_epoch, *to, *recorded) =
                (epoch.map(|epoch| epoch.to_string()), Some(sent.len()), is_recorded);
        }
        self.ward.publish(event);
        Ok(())
    }

    /// Queues the alerts that a patient missed while offline.
    ///
    /// # Errors
    /// [`Fault::LocalStorage`]. The caller must then end the session, or the patient would not receive these alerts.
    pub(crate) async fn catch_up(self, patient: &PatientId) -> Result<(), Fault> {
        let (id, now) = (patient.clone(), self.ward.now());
        // Read pending alerts before the store; in the other order, one committed in between would be missed.
        let unwritten = self.ward.state().broadcasts.pending().undelivered(patient, now.wall);
        let missed = self.ward.store.read(move |view| view.undelivered(&id, now.wall)).await?;
        let State { broadcasts, sessions, .. } = &mut *self.ward.state();
        let missed = missed.into_iter().map(Arc::new).chain(unwritten);
        broadcasts.catch_up(sessions.roster(), patient, missed, now);
        Ok(())
    }

    /// Verifies the patient's signature on a receipt and stores the receipt.
    ///
    /// # Errors
    /// [`Fault::DeniedProof`], [`Fault::LocalStorage`].
    pub async fn handle_receipt(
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
            (broadcasts.receipt_arrived(alert, &patient, now.mono), is_unwritten)
        };
        // Use the wall clock if the alert is no longer tracked in memory, for example after a restart.
        let after_ms = millis(after.unwrap_or_else(|| now.wall.since(alert.made())));
        let event = JournalEvent::Receipt { alert, patient: patient.clone(), stage, after_ms };
        let received = ReceivedReceipt { receipt, at: now.wall, journal_events: vec![event.clone()] };
        let stored = match is_unwritten {
            Some(true) => Err(StoreError::Reserved),
            Some(false) => Err(StoreError::OtherContent),
            None => {
                let (id, received) = (patient.clone(), received.clone());
                let stored = async {
                    let _place = self.ward.receipts.acquire().await;
                    self.ward.store.write(move |ledger| record_receipt(ledger, &id, &received)).await
                };
                // A write that times out may still commit. The retry does not store the receipt twice.
                while_committing(self.ward.store.commits(), stored).await.unwrap_or(Err(StoreError::Reserved))
            }
        };
        let outcome = match stored {
            Ok(outcome) => outcome,
            Err(error) if error.is_of_the_disk() => {
                self.ward.state().broadcasts.pending_mut().receive(patient.clone(), received)
            }
            // The receipt may be for a conversation message that was sent as an alert. Otherwise it is ignored: the
            // patient joined between storing and sending, or received the cancellation of an alert meant for others.
            Err(StoreError::UnknownAlert) => {
                self.ward.messaging().handle_notice_receipt(&patient, alert, stage).await;
                return Ok(());
            }
            Err(error) => return Err(error.into()),
        };
        self.ward.state().broadcasts.confirm(alert, &patient, stage, self.ward.now().mono);
        if outcome == ReceiptOutcome::New {
            self.ward.publish(event);
        }
        Ok(())
    }

    /// Records a patient client's reason for sending no receipt, for the delivery report.
    pub fn handle_no_receipt(self, alert: AlertId, patient: &PatientId, why: NoReceipt) {
        let State { broadcasts, sessions, .. } = &mut *self.ward.state();
        broadcasts.record_no_receipt(sessions.roster_mut(), patient, alert, why);
    }
}

/// Builds the journal event for an alert that has not been sent yet.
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
    ReceivedReceipt { receipt, at, journal_events }: &ReceivedReceipt,
) -> Result<ReceiptOutcome, StoreError> {
    let outcome = ledger.record_receipt(patient, receipt, *at)?;
    if outcome == ReceiptOutcome::New {
        ledger.append_events(journal_events, *at)?;
    }
    Ok(outcome)
}
/// The default lifetime of an emergency alert, in command-line syntax.
pub const DEFAULT_EMERGENCY_LIFETIME: &str = "24h";
/// The default lifetime of an announcement, in command-line syntax.
pub const MESSAGE_LIFE_TYPED: &str = "7d";

/// Maximum lifetime of an alert: 30 days, so that it expires before clients forget its id.
pub const MAX_ALERT_LIFETIME: Duration = Duration::from_secs(30 * 24 * 3_600);
