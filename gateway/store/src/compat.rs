//! The first release's deprecated audit API, implemented on top of the journal.

#![expect(deprecated, reason = "this module implements the deprecated items")]

use std::fmt;

use gateway_model::{
    arguments::Filter,
    journal::{Entry, JournalEvent},
};
use protocol::time::UnixMillis;

use crate::{ReadTx, Result, StoreError, WriteTx};

/// Number of journal rows read per query.
const PAGE: u32 = 256;

/// The kind of an audit event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[deprecated(note = "use `Happening`")]
pub enum AuditEvent {
    /// The gateway started.
    Started,
    /// An offer to pair was made or cancelled.
    Offered,
    /// A client was enrolled.
    Paired,
    /// A client logged in, in full or with a token.
    LoggedIn,
    /// A connection, login, pairing or message was refused.
    Refused,
    /// A session ended.
    Disconnected,
    /// A client was revoked.
    Revoked,
    /// An alert was raised or called off.
    Alerted,
    /// An operator used the control socket, the console, or a command that changes the data directory.
    Controlled,
    /// Storage failed or recovered.
    Storage,
    /// Received samples were discarded, or were stored for the device's previous wearer.
    Samples,
    /// A wearable reported the result of a firmware update.
    Updated,
}

impl fmt::Display for AuditEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Started => "started",
            Self::Offered => "offered",
            Self::Paired => "paired",
            Self::LoggedIn => "logged in",
            Self::Refused => "refused",
            Self::Disconnected => "disconnected",
            Self::Revoked => "revoked",
            Self::Alerted => "alerted",
            Self::Controlled => "controlled",
            Self::Storage => "storage",
            Self::Samples => "samples",
            Self::Updated => "updated",
        })
    }
}

/// A row of the audit log.
#[derive(Debug, Clone, PartialEq, Eq)]
#[deprecated(note = "use `journal::Entry`")]
#[non_exhaustive]
pub struct AuditEntry {
    /// The row number, starting at 1.
    pub n: u64,
    /// When the event occurred.
    pub time: UnixMillis,
    /// The event name: an [`AuditEvent`] as displayed, or the journal's name for it.
    pub event: String,
    /// The patient, client or object that the event concerns. May be empty.
    pub subject: String,
    /// The network address or process that caused the event. May be empty.
    pub source: String,
    /// The details; for a typed event other than a refusal, its JSON.
    pub detail: String,
}

fn untyped(Entry { n, time, happening }: Entry) -> AuditEntry {
    let (event, subject, source, detail) = match happening {
        JournalEvent::Audited { what, subject, source, detail } => (what, subject, source, detail),
        JournalEvent::Refused { source, client, reason } => {
            let subject = client.map(|client| client.to_string()).unwrap_or_default();
            (AuditEvent::Refused.to_string(), subject, source, reason)
        }
        typed => {
            let json = serde_json::to_value(typed).unwrap_or_default();
            let text = |key: &str| json.get(key).and_then(|it| it.as_str()).unwrap_or_default().to_owned();
            (text("event"), text("patient"), text("source"), json.to_string())
        }
    };
    AuditEntry { n, time, event, subject, source, detail }
}

impl ReadTx<'_> {
    /// Returns the last `limit` audit rows, newest first.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    #[deprecated(note = "use `last_of_journal`")]
    pub fn audit_entries(&self, limit: u32) -> Result<Vec<AuditEntry>> {
        self.last_matching(limit, |_| true)
    }

    /// The last `limit` refusals, newest first. May read the whole journal.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    #[deprecated(note = "use `Ward::refusals` or `search`")]
    pub fn refusals(&self, limit: u32) -> Result<Vec<AuditEntry>> {
        let refused = AuditEvent::Refused.to_string();
        self.last_matching(limit, |entry| entry.event == refused)
    }

    /// Verifies the journal's hash chain.
    ///
    /// # Errors
    /// [`StoreError::AuditBroken`] with the number of the first altered row.
    #[deprecated(note = "use `verify_journal`")]
    pub fn verify_audit(&self) -> Result<()> {
        match self.verify_journal() {
            Err(StoreError::JournalBroken(n)) => Err(StoreError::AuditBroken(n)),
            other => other.map(|_| ()),
        }
    }

    fn last_matching(&self, limit: u32, matches: impl Fn(&AuditEntry) -> bool) -> Result<Vec<AuditEntry>> {
        let (mut found, mut next) = (Vec::new(), Some(u64::MAX));
        while let Some(before) = next.filter(|_| found.len() < limit as usize) {
            let (page, rest) = self.search(&Filter::default(), before, PAGE)?;
            found.extend(page.into_iter().map(untyped).filter(&matches));
            next = rest;
        }
        found.truncate(limit as usize);
        Ok(found)
    }
}

impl WriteTx<'_> {
    /// Adds an untyped row to the journal.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    #[deprecated(note = "use `note`")]
    pub fn audit(
        &self,
        event: AuditEvent,
        subject: &str,
        source: &str,
        detail: &str,
        now: UnixMillis,
    ) -> Result<()> {
        let [subject, source, detail] = [subject, source, detail].map(str::to_owned);
        self.note(&JournalEvent::Audited { what: event.to_string(), subject, source, detail }, now)
    }

    /// Adds a row unless the last one of this kind and subject has the same detail. May read the whole journal.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    #[deprecated(note = "use `note`")]
    pub fn audit_change(
        &self,
        event: AuditEvent,
        subject: &str,
        detail: &str,
        now: UnixMillis,
    ) -> Result<()> {
        let name = event.to_string();
        let last = self.last_matching(1, |entry| entry.event == name && entry.subject == subject)?;
        if last.iter().any(|entry| entry.detail == detail) {
            return Ok(());
        }
        self.audit(event, subject, "", detail, now)
    }
}
