//! Journal verification for `gateway audit`. The gateway, running or stopped, only supplies its stored data
//! ([`handle_request`]). The command's own process checks that data for consistency and against an exported [`mod@file`].

pub mod file;
mod redactions;
pub mod verify;

use audit::{Head, tree::Subtrees};
use crypto::identity::{SigningKey, VerifyingKey};
use gateway_model::{
    request::Request,
    view::{AuditMatches, AuditPage, EntryView, HeadView},
};
use gateway_store::{self, Store, StoreError};
use protocol::{id::GatewayId, time::UnixMillis};
use serde_json::Value;

/// Journal rows per page. A shorter page is the last one.
pub const PAGE: u32 = 1_000;

/// Returns the gateway's alert key that signed this tree head, if any did.
pub fn signer<'a>(head: &Head, gateway: GatewayId, keys: &'a [VerifyingKey]) -> Option<&'a VerifyingKey> {
    keys.iter().find(|key| head.gateway == *gateway.as_bytes() && head.is_signed_by(key))
}

/// Handles a read-only `gateway audit` request. Returns null for any other request.
///
/// # Errors
/// If the store fails.
pub async fn handle_request(
    request: Request,
    store: &Store,
    gateway: GatewayId,
    now: UnixMillis,
) -> Result<Value, StoreError> {
    let answer = match request {
        Request::AuditList { filter, before, last } => {
            let found =
                store.list(move |view| view.search(&filter, before.unwrap_or(u64::MAX), last.clamp(1, PAGE)));
            let (rows, before) = found.await?;
            serde_json::to_value(AuditMatches {
                rows: rows.into_iter().map(EntryView::new).collect(),
                before,
            })
        }
        Request::AuditRows { after } => {
            let page = store.list(move |view| {
                Ok(AuditPage { places: view.places_after(after, PAGE)?, archived: view.archived()?.n })
            });
            serde_json::to_value(page.await?)
        }
        Request::AuditHead { size } => {
            let read = store.list(move |view| {
                let head = view.head(gateway, size.map_or_else(|| view.tree_size(), Ok)?, now)?;
                Ok((view.frontier(head.size)?.to_bytes(), head, view.archived()?.n, view.disputes()?))
            });
            let (frontier, head, archived, mut disputes) = read.await?;
            let (own, restores) = store.list(|view| Ok((view.alert_keys()?, view.restores()?))).await?;
            let newest =
                own.first().ok_or_else(|| StoreError::Damaged("the gateway's identity is missing".into()))?;
            let size = head.size;
            let redacted = store.list(move |view| view.redacted_after(size)).await?;
            let redactions = (!redacted.is_empty()).then(|| redactions::sign(&head, &redacted, newest));
            let public: Vec<_> = own.iter().map(SigningKey::verifying_key).collect();
            disputes.retain(|dispute| signer(&dispute.head, gateway, &public).is_some());
            let (head, key) = (head.signed(newest), newest.verifying_key().to_bytes());
            let keys = public.iter().map(|key| hex::encode(key.to_bytes())).collect();
            serde_json::to_value(HeadView {
                head,
                key,
                keys,
                frontier,
                archived,
                disputes,
                restores,
                redactions,
            })
        }
        Request::DeviceNames {} => serde_json::to_value(store.list(|view| view.device_names()).await?),
        _ => Ok(Value::Null),
    };
    answer.map_err(|error| StoreError::Damaged(error.to_string()))
}
