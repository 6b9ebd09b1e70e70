//! API handlers for FHIR search, data retention and the journal (audit log).

use std::time::Duration;

use gateway_model::{
    actor::Actor,
    arguments::RECENT_EVENTS,
    errors::{ErrorCode, usage},
    journal::{JournalEvent, ViewedData},
    request::{Handle, Request, operations as op},
    view,
    view::{AuditMatches, AuditPage, FhirPage, HeadView},
};
use gateway_ward::audit::ArchiveError;
use host::exit::ExitError;
use serde::{Serialize, de::DeserializeOwned};

use super::Reply;
use crate::{Api, LONGEST_WAIT, MAX_LISTED_ROWS, MAX_READER, value};

impl Handle<op::Fhir> for Api {
    async fn handle(&self, op::Fhir { kind, patient, parameters }: op::Fhir, by: &Actor) -> Reply<FhirPage> {
        crate::fhir::search(self, kind, patient, &parameters, by).await
    }
}

impl Handle<op::Compact> for Api {
    async fn handle(&self, _: op::Compact, _: &Actor) -> Reply<view::Compacted> {
        Ok(self.ward.maintenance().compact().await?)
    }
}

impl Handle<op::Holds> for Api {
    async fn handle(&self, _: op::Holds, _: &Actor) -> Reply<Vec<view::HoldView>> {
        Ok(self.ward.maintenance().holds().await?)
    }
}

impl Handle<op::Hold> for Api {
    async fn handle(&self, op::Hold { patient, held }: op::Hold, by: &Actor) -> Reply<Vec<view::HoldView>> {
        Ok(self.ward.maintenance().hold(&self.resolve_patient(&patient).await?, held, by).await?)
    }
}

impl Handle<op::Journal> for Api {
    async fn handle(&self, op::Journal { last }: op::Journal, _: &Actor) -> Reply<Vec<view::EntryView>> {
        if last > MAX_LISTED_ROWS {
            return Err(usage(format!(
                "at most {MAX_LISTED_ROWS} rows can be listed at once; follow the journal to read all: gateway follow --reader NAME --after 0 --once"
            )));
        }
        Ok(self.ward.audit().journal(last).await?)
    }
}

impl Handle<op::RecentEvents> for Api {
    async fn handle(&self, _: op::RecentEvents, _: &Actor) -> Reply<Vec<view::EntryView>> {
        Ok(self.ward.records().recent_events(RECENT_EVENTS, JournalEvent::is_for_ward).await?)
    }
}

impl Handle<op::VerifyJournal> for Api {
    async fn handle(&self, _: op::VerifyJournal, _: &Actor) -> Reply<view::JournalProof> {
        Ok(self.ward.audit().verify_journal().await?)
    }
}

impl Handle<op::AuditList> for Api {
    async fn handle(&self, op: op::AuditList, _: &Actor) -> Reply<AuditMatches> {
        let op::AuditList { filter, before, last } = op;
        convert(&self.read_audit(Request::AuditList { filter, before, last }).await?)
    }
}

impl Handle<op::AuditRows> for Api {
    async fn handle(&self, op::AuditRows { after }: op::AuditRows, by: &Actor) -> Reply<AuditPage> {
        self.ward.audit().log_read(None, ViewedData::Journal, by);
        convert(&self.read_audit(Request::AuditRows { after }).await?)
    }
}

impl Handle<op::AuditHead> for Api {
    async fn handle(&self, op::AuditHead { size }: op::AuditHead, _: &Actor) -> Reply<HeadView> {
        convert(&self.read_audit(Request::AuditHead { size }).await?)
    }
}

impl Handle<op::AuditArchive> for Api {
    async fn handle(&self, op: op::AuditArchive, by: &Actor) -> Reply<()> {
        let op::AuditArchive { last, root, even_unread } = op;
        let mut hash = [0; 32];
        hex::decode_to_slice(root, &mut hash)
            .map_err(|_| usage("the root hash must have 64 hexadecimal digits"))?;
        self.ward.audit().archive(last, hash, even_unread, by).await.map_err(|error| {
            let code = match error {
                ArchiveError::Store(error) => return ExitError::from(error),
                ArchiveError::Another => ErrorCode::AnotherJournal,
                ArchiveError::Unread(_) => ErrorCode::Unread,
            };
            code.error(format!("no row was removed: {error}"))
        })
    }
}

impl Handle<op::Follow> for Api {
    async fn handle(&self, op: op::Follow, _: &Actor) -> Reply<Vec<view::Row>> {
        let op::Follow { reader, stream, done, limit, wait_ms } = op;
        let is_name = !reader.trim().is_empty() && !reader.contains(char::is_control);
        if !is_name || reader.len() > MAX_READER {
            return Err(usage(format!(
                "the name of the event stream's reader (--reader) must be 1 to {MAX_READER} bytes, without control characters"
            )));
        }
        let wait = Duration::from_millis(wait_ms).min(LONGEST_WAIT);
        Ok(self.ward.audit().follow(reader, stream, done, limit, wait).await?)
    }
}

impl Handle<op::IntactRows> for Api {
    async fn handle(&self, op: op::IntactRows, _: &Actor) -> Reply<view::IntactRows> {
        Ok(self.ward.records().intact_rows(&op.reader, op.done, op.limit).await?)
    }
}

/// Converts a result from `reports`, whose public types cannot change, to the operation's response type. Both serialise
/// to the same JSON.
pub(super) fn convert<T: DeserializeOwned>(result: &impl Serialize) -> Reply<T> {
    serde_json::from_value(value(result)?).map_err(|error| ErrorCode::Internal.error(error.to_string()))
}
