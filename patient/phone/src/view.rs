//! Describes the client's state for the screen, as values. The app's catalogues supply the words.

use patient_core::{AlertNotice, Auditor, Cause, DamagedDownloads, HelpCallStatus};
use protocol::{
    consult::{Author, Body, FileState, Line, MAX_FILE, Rejection, Status, Thread},
    error::Refusal,
    message::DisconnectReason,
    time::UnixMillis,
};
use serde_json::{Value, json};

use crate::conversation::file_key;

/// Names the connection's state while the client waits to connect again. `before` is its previous state.
pub(crate) fn waiting(cause: &Cause, before: &'static str) -> &'static str {
    match cause {
        Cause::Refused(Refusal::NotPaired) => "revoked",
        Cause::Refused(Refusal::Clock { .. }) => "clock",
        cause if cause.is_lasting() => "refused",
        Cause::NewKeys | Cause::Ended(DisconnectReason::Spent) => "connecting",
        _ if before == "revoked" => before,
        _ => "offline",
    }
}

/// Names the connection's state once the client has stopped.
pub(crate) const fn stopped(cause: &Cause) -> &'static str {
    match cause {
        Cause::Ended(DisconnectReason::Revoked) => "revoked",
        Cause::Ended(DisconnectReason::Displaced) => "displaced",
        _ => "refused",
    }
}

pub(crate) fn call(status: &HelpCallStatus) -> Option<Value> {
    let (stage, by) = match status {
        HelpCallStatus::Sent => ("sending", ""),
        HelpCallStatus::NotReached { .. } => ("unsent", ""),
        HelpCallStatus::Heard => ("heard", ""),
        HelpCallStatus::Unanswered { .. } => ("unanswered", ""),
        HelpCallStatus::Coming { by } => ("accepted", by.as_str()),
        HelpCallStatus::Over => return None,
    };
    Some(json!({"stage": stage, "by": by}))
}

pub(crate) fn alerts(all: &[AlertNotice]) -> Value {
    let alert = |notice: &AlertNotice| {
        let cancelled = all.iter().find(|earlier| Some(earlier.id) == notice.cancels);
        json!({
            "id": notice.id.to_string(),
            "kind": match notice.cancels {
                Some(_) => "cancellation",
                None if notice.is_emergency() => "emergency",
                None => "announcement",
            },
            "text": notice.text,
            "time": notice.created,
            "unread": notice.is_new(),
            "cancelled": notice.cancelled,
            "cancelledText": cancelled.map(|earlier| &earlier.text),
            "takesScreen": notice.takes_screen(cancelled),
        })
    };
    json!({"alerts": all.iter().map(alert).collect::<Vec<_>>()})
}

pub(crate) fn messages(thread: &Thread, damaged: &DamagedDownloads) -> Value {
    let message = |line: Line<'_>| {
        let file = thread.attachment(line.id).zip(line.file).map(|(attachment, state)| {
            let (state, bytes) = match state {
                _ if damaged.is_abandoned(line.id) => ("damaged", 0),
                FileState::Sending(bytes) => ("sending", bytes),
                FileState::Receiving(bytes) => ("receiving", bytes),
                FileState::Whole => ("whole", attachment.size()),
            };
            json!({
                "key": file_key(line.id),
                "name": attachment.file_name(),
                "type": attachment.kind().media_type(),
                "isImage": attachment.kind().is_drawn(),
                "state": state,
                "percent": u64::from(bytes) * 100 / u64::from(attachment.size().max(1)),
            })
        });
        json!({
            "id": line.id.to_string(),
            "time": line.time,
            "by": match line.author {
                Author::Patient => None,
                Author::Staff(name) => Some(name),
            },
            "text": match line.body {
                Some(Body::Text { text, .. } | Body::EmergencyAccess(text)) => text.as_str(),
                Some(Body::Withdrawal(_)) | None => "",
            },
            "isAccess": matches!(line.body, Some(Body::EmergencyAccess(_))),
            "status": match line.status {
                Status::Waiting => "waiting",
                Status::Delivered => "delivered",
                Status::Read => "read",
                Status::Rejected(Rejection::TOO_MUCH) => "quota",
                Status::Rejected(_) => "rejected",
                Status::Withdrawn => "withdrawn",
            },
            "file": file,
        })
    };
    json!({"messages": thread.lines().map(message).collect::<Vec<_>>(), "maxFile": MAX_FILE})
}

pub(crate) fn access_log(auditor: &Auditor, now: UnixMillis) -> Value {
    let memory = auditor.memory();
    let entry = |(_, row): &(u64, audit::Row)| json!({"time": row.time, "event": row.text});
    json!({"accessLog": {
        "verdict": auditor.verdict(None),
        "recentVerdict": auditor.verdict(Some(now)),
        "checked": memory.head.as_ref().map(|head| head.time),
        "restored": memory.head.as_ref().map(|head| head.life).filter(|life| life.0 > 0),
        "hasOlder": memory.forgotten > 0 || memory.archived > 0,
        "entries": memory.rows.iter().map(entry).collect::<Vec<_>>(),
    }})
}
