//! Auditing: logs reads of patient data, proves the journal's integrity to patient clients, records their disputes, and
//! archives old rows.

use std::time::Duration;

use audit::{
    Head,
    tree::Subtrees,
    wire,
    wire::{Reply, Request},
};
use crypto::identity::SigningKey;
use gateway_model::{
    actor::Actor,
    arguments::Stream,
    event::rfc3339,
    journal::{AuditStep, JournalEvent, ViewedData},
    view::{Dispute, EntryView, JournalProof, Row},
};
use gateway_reports::audit::signer;
use gateway_store::{StoreError, WriteTx, journal::Chain};
use protocol::{
    consult::Private,
    error::Fault,
    id::{ClientId, PatientId},
};
use thiserror::Error;
use tokio::time::timeout;

use crate::{journal::DISK_TIMEOUT, services::AuditService, state::audit::DataAccess};

/// How often to check that the journal's Merkle tree covers all rows.
const TREE_CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of rows returned to a reader per request.
const PAGE: u32 = 1_000;

/// The reason why journal rows could not be archived.
#[derive(Debug, Error)]
pub enum ArchiveError {
    #[error(
        "the exported file does not match this journal, so nothing was archived; export the journal again"
    )]
    Another,
    #[error("cannot archive journal rows that these consumers have not received yet: {} (gateway follow, MQTT, a webhook or the central server); wait for them, or add --even-unread, in which case they never receive these rows", .0.join(", ").replace('\t', " "))]
    Unread(Vec<String>),
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl AuditService<'_> {
    /// Logs a read of patient data in the journal, without waiting for the write.
    pub fn log_read(self, patient: Option<PatientId>, what: ViewedData, by: &Actor) {
        if !self.reads_again(patient.clone(), DataAccess::Data(what), by) {
            self.ward.log_event(JournalEvent::Read { patient, what, by: by.clone() });
        }
    }

    /// Whether the same read was already logged within the last hour. If not, the caller must log it.
    pub(crate) fn reads_again(self, patient: Option<PatientId>, what: DataAccess, by: &Actor) -> bool {
        self.ward.state().audit.reads_again(patient, what, by, self.ward.now().mono)
    }

    /// Handles a patient client's audit request, signing the reply with the alert key that the client trusts. A store
    /// error gives no reply, and the client retries; the session stays open because emergency alerts need it.
    ///
    /// # Errors
    /// [`Fault::PeerMalformed`].
    pub async fn prove(
        self,
        patient: PatientId,
        key: &SigningKey,
        body: &Private,
    ) -> Result<Option<Private>, Fault> {
        let (gateway, now) = (self.ward.identity.gateway, self.ward.now().wall);
        let reply = match wire::decode(body)? {
            Request::Prove { since } => {
                let proved = self.ward.store.read(move |view| {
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
                let page = self.ward.store.list(move |view| {
                    (size <= view.tree_size()?).then(|| view.rows_about(&patient, after, size)).transpose()
                });
                page.await
            }
            // Limit the wait, because the client's receipts and calls for help queue behind this request. A slow write
            // still completes.
            Request::Show(head) => timeout(DISK_TIMEOUT, self.check_disputed_head(patient, head))
                .await
                .unwrap_or(Ok(()))
                .map(|()| None),
        };
        let reply = reply.inspect_err(
            |error| tracing::warn!(%error, "cannot answer a patient client's request for a journal proof"),
        );
        Ok(reply.ok().flatten().map(|reply| wire::encode(&reply)))
    }

    /// Checks a signed tree head that a patient client presents as evidence of a rewritten journal. Records a dispute
    /// only if this gateway signed the head and its own Merkle tree contradicts it.
    async fn check_disputed_head(self, patient: PatientId, head: Head) -> Result<(), StoreError> {
        let keyring = self.ward.keyring();
        let Some(key) = signer(&head, self.ward.identity.gateway, &keyring.verifiers()).cloned() else {
            let fault = Fault::DeniedProof("signature of the tree head in AUDIT");
            self.ward.sessions().refused("its session", Some(&ClientId::Patient(patient)), &fault);
            return Ok(());
        };
        // Ignore heads signed with a retired key, which may have been stolen.
        if !keyring.served_logins().any(|login| login.key.alerts.verifying_key() == key) {
            return Ok(());
        }
        let dispute = Dispute { patient, head, shown: self.ward.now().wall };
        let shown = dispute.shown;
        let outcome = self.ward.store.write(move |ledger| {
            let Dispute { patient, head, .. } = &dispute;
            let is_there = if head.size <= ledger.tree_size()? {
                ledger.frontier(head.size)?.root() == head.root
            } else {
                ledger.is_tree_behind()?
            };
            let restored = head.life < ledger.lives()?.own;
            if is_there || !ledger.save_dispute(&dispute, restored, &key)? {
                return Ok(None);
            }
            let step = AuditStep::Disputed {
                patient: patient.clone(),
                rows: head.size,
                signed: rfc3339(head.time),
                restored,
            };
            let event = JournalEvent::Audit { step };
            ledger.note(&event, shown)?;
            Ok(Some((event, restored)))
        });
        if let Some((event, restored)) = outcome.await? {
            if !restored {
                self.ward.state().audit.record_dispute(Some(shown));
            }
            self.ward.publish(event);
        }
        Ok(())
    }

    /// Deletes the journal rows up to `last`, provided that `root`, the Merkle root of the caller's export, matches.
    ///
    /// # Errors
    /// See [`ArchiveError`] for the possible causes.
    pub async fn archive(
        self,
        last: u64,
        root: [u8; 32],
        even_unread: bool,
        by: &Actor,
    ) -> Result<(), ArchiveError> {
        let (by, now) = (by.clone(), self.ward.now().wall);
        let closed = self.ward.store.write(move |ledger| {
            let (first, unread) = (ledger.archived()?.n + 1, ledger.readers_before(last)?);
            if last < first || last > ledger.tree_size()? || ledger.frontier(last)?.root() != root {
                return Ok(Err(ArchiveError::Another));
            }
            if !even_unread && !unread.is_empty() {
                return Ok(Err(ArchiveError::Unread(unread)));
            }
            ledger.close_segment(last)?;
            let event = JournalEvent::Audit { step: AuditStep::Archived { first, last, by } };
            ledger.note(&event, now)?;
            Ok(Ok(event))
        });
        self.ward.publish(closed.await??);
        Ok(self.run_in_steps(|ledger| ledger.drop_archived()).await?)
    }

    /// Periodically adds missing journal rows to the Merkle tree and finishes interrupted archiving. Never returns.
    pub(crate) async fn run_tree_upkeep(self) {
        let mut tick = tokio::time::interval(TREE_CHECK_INTERVAL);
        loop {
            tick.tick().await;
            let now = self.ward.now().mono;
            self.ward.state().audit.expire(now);
            if let Err(error) = self.maintain_tree().await {
                tracing::warn!(%error, "cannot update the journal's Merkle tree; will retry");
            }
        }
    }

    async fn maintain_tree(self) -> Result<(), StoreError> {
        let found = self
            .ward
            .store
            .read(|view| Ok((view.is_tree_behind()?, view.has_archived_rows()?, view.disputes()?)));
        let (is_behind, has_archived, disputes) = found.await?;
        self.ward.state().audit.record_dispute(disputes.last().map(|dispute| dispute.shown));
        if is_behind {
            self.run_in_steps(|ledger| ledger.grow_tree()).await?;
        }
        if has_archived {
            self.run_in_steps(|ledger| ledger.drop_archived()).await?;
        }
        Ok(())
    }

    /// Repeats a write job until it is finished. Pauses after each step for as long as the step took, so that other
    /// writes get half of the time.
    async fn run_in_steps(self, job: fn(&WriteTx<'_>) -> Result<bool, StoreError>) -> Result<(), StoreError> {
        loop {
            let began = self.ward.now().mono;
            if !self.ward.store.write_alone(job).await? {
                return Ok(());
            }
            tokio::time::sleep(self.ward.now().mono.since(began)).await;
        }
    }

    /// The last `limit` rows of the journal, the newest first.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn journal(self, limit: u32) -> Result<Vec<EntryView>, StoreError> {
        let entries = self.ward.store.list(move |view| view.last_of_journal(limit)).await?;
        Ok(entries.into_iter().map(EntryView::new).collect())
    }

    /// Verifies the journal's hash chain.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn verify_journal(self) -> Result<JournalProof, StoreError> {
        let mut chain = Chain::default();
        loop {
            match self.ward.store.list(move |view| view.verify_more(chain)).await {
                Ok(Some(further)) => chain = further,
                Ok(None) => break,
                Err(StoreError::JournalBroken(n)) => {
                    return Ok(JournalProof { rows: n - 1, hash: String::new(), broken_at: Some(n) });
                }
                Err(error) => return Err(error),
            }
        }
        Ok(JournalProof { rows: chain.n, hash: hex::encode(chain.hash), broken_at: None })
    }

    /// Returns a stream's rows after position `done`, or after the reader's stored position if `done` is `None`. If
    /// there are none yet, waits up to `wait` for new rows.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn follow(
        self,
        reader: String,
        stream: Stream,
        done: Option<u64>,
        limit: u32,
        wait: Duration,
    ) -> Result<Vec<Row>, StoreError> {
        let after = match done {
            Some(done) => {
                match self.ward.store.write(move |ledger| ledger.advance(&reader, stream, done)).await {
                    // The reader tracks its own position. If it restarts, it receives some rows again.
                    Err(error) if error.is_of_the_disk() => {
                        tracing::warn!(%error, "cannot store a reader's position");
                    }
                    kept => kept?,
                }
                done
            }
            None => self.ward.store.list(move |view| view.reader(&reader, stream)).await?,
        };
        let mut commits = self.ward.store.commits();
        let end = tokio::time::Instant::now() + wait;
        loop {
            commits.mark_unchanged();
            let rows = self.ward.store.list(move |view| match stream {
                Stream::Journal => {
                    let entries = view.journal_after(after, limit.min(PAGE))?.into_iter();
                    Ok(entries.map(EntryView::new).map(Row::Happened).collect::<Vec<_>>())
                }
                Stream::Samples => {
                    let samples = view.outbox_after(after, limit.min(PAGE))?;
                    let exclusions = view.stream_exclusions(&samples)?;
                    Ok(samples.iter().map(|sample| exclusions.row(sample)).collect())
                }
            });
            let rows = rows.await?;
            if !rows.is_empty() || tokio::time::timeout_at(end, commits.changed()).await.is_err() {
                return Ok(rows);
            }
        }
    }
}
