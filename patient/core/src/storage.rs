//! What the client stores, and how it continues after each storage request.

use alloc::{string::String, vec::Vec};
use core::{mem, time::Duration};

use protocol::{
    alert::Alert,
    handshake::{Channel, resume::Ticket},
    patient_info::Names,
    time::{Monotonic, UnixMillis},
};
use rand_core::CryptoRng;

use crate::{Client, Credentials, Report, StoredAlert, alerts::Arrival};

/// How long the client waits for storage, so that a stalled disk cannot drop the session or hide an emergency alert.
pub const STORAGE_TIMEOUT: Duration = Duration::from_secs(1);

/// The stored state from which a client starts.
#[derive(Debug, Clone)]
pub struct Saved {
    pub credentials: Credentials,
    /// The alerts within [`crate::ALERT_RETENTION`].
    pub alerts: Vec<StoredAlert>,
    pub names: Names,
    pub is_worn: bool,
    /// The time of a call for help that staff had not accepted.
    pub called: Option<UnixMillis>,
}

/// An operation on the client's storage.
#[derive(Debug)]
pub enum StorageRequest {
    /// Check that writing works.
    Check,
    /// Add or replace this alert in [`Saved::alerts`].
    Alert(StoredAlert),
    /// Replace [`Saved::called`].
    Call(Option<UnixMillis>),
    /// Replace [`Saved::credentials`].
    Credentials(Credentials),
    /// Replace [`Saved::names`].
    Names(Names),
    /// Replace [`Saved::is_worn`].
    Worn(bool),
    /// Keep this single-use session ticket and its expiry time.
    Ticket(Ticket, UnixMillis),
    /// Delete the ticket. Return it if it was deleted and has not expired by this time.
    TakeTicket(UnixMillis),
    /// Delete the ticket.
    DropTicket,
}

/// Identifies a storage request, so that a late answer cannot be taken for the answer to a newer one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestId(pub u64);

/// Why alerts cannot be stored. They are still shown, but get no receipt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StorageFault {
    /// The shell's check at start-up failed with this error.
    Unwritable(String),
    /// A request failed with this error.
    Failed(String),
    /// A request had no answer within [`STORAGE_TIMEOUT`].
    Stalled,
}

/// What the client does with the result of a storage request.
#[derive(Debug)]
pub(crate) enum Then {
    /// Nothing depends on the result.
    Continue,
    LogIn(Channel),
    Deliver(Arrival),
    MarkRead(StoredAlert),
    /// Stores the next unstored alert. Holds the previous one, or `None` after the initial check.
    Rewrite(Option<StoredAlert>),
    AnswerProbe(Alert),
    StoreKeys(Credentials),
    UseKeys(Credentials),
}

#[derive(Debug, Default)]
pub(crate) struct Storage {
    /// Whether the last attempt to store an alert failed.
    pub(crate) is_failing: bool,
    requests: u64,
    answers: u64,
    /// The continuation and the deadline of the latest request, while the client waits for it.
    awaited: Option<(Then, Monotonic)>,
    result: Option<Result<Option<Ticket>, String>>,
}

impl Storage {
    pub(crate) fn begin(&mut self, then: Then, now: Monotonic) -> RequestId {
        (self.awaited, self.result) = (Some((then, now + STORAGE_TIMEOUT)), None);
        self.requests += 1;
        RequestId(self.requests)
    }

    pub(crate) fn answer(&mut self, id: RequestId, result: Result<Option<Ticket>, String>) {
        self.answers += 1;
        if id == RequestId(self.requests) {
            self.result = Some(result);
        }
    }

    pub(crate) const fn deadline(&self) -> Option<Monotonic> {
        match self.awaited {
            Some((_, deadline)) => Some(deadline),
            None => None,
        }
    }

    /// Whether a request that timed out is still unanswered. Retries are skipped meanwhile, so that they do not pile up.
    pub(crate) const fn is_stalled(&self) -> bool {
        self.answers < self.requests
    }
}

impl Client {
    /// Continues after the awaited request. Returns `None` if it has neither an answer nor timed out.
    pub(crate) fn finish_request(&mut self, rng: &mut impl CryptoRng) -> Option<()> {
        let result = match self.storage.result.take() {
            Some(result) => result.map_err(StorageFault::Failed),
            None if self.now.mono >= self.storage.deadline()? => Err(StorageFault::Stalled),
            None => return None,
        };
        let (then, _) = self.storage.awaited.take()?;
        // The continuation's steps come before those that were queued behind the request.
        let later = mem::take(&mut self.steps);
        match (then, result) {
            (Then::LogIn(channel), result) => self.log_in(channel, result.ok().flatten(), rng),
            (Then::Deliver(arrival), result) => {
                let is_stored = self.note_alert_write(result);
                self.deliver(arrival, is_stored);
            }
            (Then::MarkRead(kept), result) => {
                let is_stored = self.note_alert_write(result);
                self.mark_read(kept, is_stored);
            }
            (Then::Rewrite(None), Ok(_)) => self.rewrite_next(),
            (Then::Rewrite(Some(kept)), result) => {
                if self.note_alert_write(result) {
                    self.inbox.record(kept, true);
                    self.rewrite_next();
                }
            }
            (Then::AnswerProbe(probe), result) => self.answer_probe(&probe, result.is_ok()),
            (Then::StoreKeys(next), Ok(_)) => {
                self.store(StorageRequest::Credentials(next.clone()), Then::UseKeys(next));
            }
            (Then::UseKeys(next), Ok(_)) => self.use_keys(next),
            (Then::Continue, _) | (Then::Rewrite(None) | Then::StoreKeys(_) | Then::UseKeys(_), Err(_)) => {}
        }
        self.steps.extend(later);
        Some(())
    }

    /// Reports the state of storage after writing an alert, and returns whether the write succeeded.
    fn note_alert_write(&mut self, result: Result<Option<Ticket>, StorageFault>) -> bool {
        self.report_storage(result.err());
        !self.storage.is_failing
    }

    /// Reports that storing alerts started failing or recovered, once per change.
    pub(crate) fn report_storage(&mut self, fault: Option<StorageFault>) {
        if mem::replace(&mut self.storage.is_failing, fault.is_some()) != fault.is_some() {
            self.show(Report::Storage(fault));
        }
    }

    /// Retries failed alert writes if storage works again.
    pub(crate) fn retry_failed_writes(&mut self) {
        // A later write may have succeeded, which ends the fault but leaves the earlier alert unstored.
        let has_failed = self.storage.is_failing || self.inbox.first_unstored().is_some();
        if has_failed && !self.storage.is_stalled() {
            self.store(StorageRequest::Check, Then::Rewrite(None));
        }
    }

    fn rewrite_next(&mut self) {
        match self.inbox.first_unstored() {
            Some(kept) => self.store(StorageRequest::Alert(kept.clone()), Then::Rewrite(Some(kept))),
            None => self.report_storage(None),
        }
    }
}
