//! The ward's part in the audit: it journals who reads, proves its journal to patients, hears what they hold against it, and lets
//! segments go.

use std::time::Duration;

use audit::{
    Head,
    tree::Subtrees,
    wire,
    wire::{Reply, Request},
};
use crypto::identity::SigningKey;
use gateway_model::{
    actor::By,
    event::rfc3339,
    journal::{AuditStep, Happening, Shown},
};
use gateway_reports::audit::signer;
use gateway_store::{Ledger, StoreError, audit::Dispute};
use protocol::{
    consult::Private,
    error::Fault,
    id::{ClientId, PatientId},
};
use thiserror::Error;
use tokio::time::timeout;

use crate::{Ward, journal::DISK_LIMIT, state::audit::Reading};

/// How often it is looked whether the tree has all rows.
const LOOKED: Duration = Duration::from_secs(60);

/// Why rows stay on the disk.
#[derive(Debug, Error)]
pub enum ArchiveError {
    #[error("the file is not of this journal; export it again")]
    Another,
    #[error("{} did not follow the journal that far yet (gateway follow, MQTT, a webhook or the centre); wait for that, or add --even-unread, with which they never get these rows", .0.join(", ").replace('\t', " "))]
    Unread(Vec<String>),
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl Ward {
    /// Journals that somebody was shown something. It waits for no disk.
    pub fn was_read(&self, patient: Option<PatientId>, what: Shown, by: &By) {
        if !self.reads_again(patient.clone(), Reading::Data(what), by) {
            self.happened(Happening::Read { patient, what, by: by.clone() });
        }
    }

    /// Whether the journal has this reading already, of the last hour. If not, the caller writes it there.
    pub(crate) fn reads_again(&self, patient: Option<PatientId>, what: Reading, by: &By) -> bool {
        self.state().audit.reads_again(patient, what, by, self.now().mono)
    }

    /// Answers a patient's program, which trusts this alert key. What the disk cannot give now it asks for again; its session is needed for emergencies.
    ///
    /// # Errors
    /// [`Fault::PeerMalformed`].
    pub async fn prove(
        &self,
        patient: PatientId,
        key: &SigningKey,
        body: &Private,
    ) -> Result<Option<Private>, Fault> {
        let (gateway, now) = (self.identity.gateway, self.now().wall);
        let reply = match wire::decode(body)? {
            Request::Prove { since } => {
                let proved = self.store.read(move |view| {
                    let size = view.tree_size()?;
                    if since.max(1) > size && view.is_tree_behind()? {
                        return Ok(None);
                    }
                    Ok(Some((view.head(gateway, size, now)?, view.consistency(since, size)?)))
                });
                let signed = |(head, proof): (Head, _)| Reply::Head { since, head: head.signed(key), proof };
                proved.await.map(|proved| proved.map(signed))
            }
            Request::Rows { after, size } => {
                let page = self.store.list(move |view| {
                    (size <= view.tree_size()?).then(|| view.rows_about(&patient, after, size)).transpose()
                });
                page.await
            }
            // Its receipts and calls wait behind this. What the disk takes late is written all the same.
            Request::Show(head) => {
                timeout(DISK_LIMIT, self.hear_head(patient, head)).await.unwrap_or(Ok(())).map(|()| None)
            }
        };
        let reply =
            reply.inspect_err(|error| tracing::warn!(%error, "a patient waits for a proof of the journal"));
        Ok(reply.ok().flatten().map(|reply| wire::encode(&reply)))
    }

    /// The gateway believes its own signature and its own tree, not the patient.
    async fn hear_head(&self, patient: PatientId, head: Head) -> Result<(), StoreError> {
        let keyring = self.keyring();
        let Some(key) = signer(&head, self.identity.gateway, &keyring.verifiers()).cloned() else {
            let fault = Fault::DeniedProof("signature of a head of AUDIT");
            self.refused("its session", Some(&ClientId::Patient(patient)), &fault);
            return Ok(());
        };
        // A key that was retired may have been stolen.
        if !keyring.served_logins().any(|login| login.key.alerts.verifying_key() == key) {
            return Ok(());
        }
        let dispute = Dispute { patient, head, shown: self.now().wall };
        let shown = dispute.shown;
        let told = self.store.write(move |ledger| {
            let Dispute { patient, head, .. } = &dispute;
            let is_there = if head.size <= ledger.tree_size()? {
                ledger.frontier(head.size)?.root() == head.root
            } else {
                ledger.is_tree_behind()?
            };
            let restored = head.life < ledger.lives()?.own;
            if is_there || !ledger.keep_dispute(&dispute, restored, &key)? {
                return Ok(None);
            }
            let step = AuditStep::Disputed {
                patient: patient.clone(),
                rows: head.size,
                signed: rfc3339(head.time),
                restored,
            };
            let happening = Happening::Audit { step };
            ledger.note(&happening, shown)?;
            Ok(Some((happening, restored)))
        });
        if let Some((happening, restored)) = told.await? {
            if !restored {
                self.state().audit.record_dispute(Some(shown));
            }
            self.publish(happening);
        }
        Ok(())
    }

    /// Lets the rows up to `last` leave the disk, for somebody who has them in a file with this root.
    ///
    /// # Errors
    /// [`ArchiveError`] names the cause.
    pub async fn archive(
        &self,
        last: u64,
        root: [u8; 32],
        even_unread: bool,
        by: &By,
    ) -> Result<(), ArchiveError> {
        let (by, now) = (by.clone(), self.now().wall);
        let closed = self.store.write(move |ledger| {
            let (first, unread) = (ledger.archived()?.n + 1, ledger.readers_before(last)?);
            if last < first || last > ledger.tree_size()? || ledger.frontier(last)?.root() != root {
                return Ok(Err(ArchiveError::Another));
            }
            if !even_unread && !unread.is_empty() {
                return Ok(Err(ArchiveError::Unread(unread)));
            }
            ledger.close_segment(last)?;
            let happening = Happening::Audit { step: AuditStep::Archived { first, last, by } };
            ledger.note(&happening, now)?;
            Ok(Ok(happening))
        });
        self.publish(closed.await??);
        Ok(self.in_parts(|ledger| ledger.drop_archived()).await?)
    }

    /// Takes the past into the tree, and ends a removal that was cut off; never returns.
    pub(crate) async fn keep_tree(&self) {
        let mut tick = tokio::time::interval(LOOKED);
        loop {
            tick.tick().await;
            let now = self.now().mono;
            self.state().audit.expire(now);
            if let Err(error) = self.tend_tree().await {
                tracing::warn!(%error, "the tree of the journal waits");
            }
        }
    }

    async fn tend_tree(&self) -> Result<(), StoreError> {
        let found =
            self.store.read(|view| Ok((view.is_tree_behind()?, view.has_archived_rows()?, view.disputes()?)));
        let (is_behind, has_archived, disputes) = found.await?;
        self.state().audit.record_dispute(disputes.last().map(|dispute| dispute.shown));
        if is_behind {
            self.in_parts(|ledger| ledger.grow_tree()).await?;
        }
        if has_archived {
            self.in_parts(|ledger| ledger.drop_archived()).await?;
        }
        Ok(())
    }

    /// Does a job until it has nothing left to do. Half of the time is the ward's.
    async fn in_parts(&self, job: fn(&Ledger<'_>) -> Result<bool, StoreError>) -> Result<(), StoreError> {
        loop {
            let began = self.now().mono;
            if !self.store.write_alone(job).await? {
                return Ok(());
            }
            tokio::time::sleep(self.now().mono.since(began)).await;
        }
    }
}
