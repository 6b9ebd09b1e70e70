//! Formats agent events as JSON lines for scripts that run the client headless.

use protocol::{
    alert::Priority,
    consult::{FileState, Status as Sent},
};
use provision::{certificate::Status, state::State, view::View};
use serde_json::{Value, json};

use crate::{
    agent::{AgentEvent, AlertNotice, HelpCallStatus},
    audit::{
        AuditStatus, Verdict,
        formatting::{RESTORED, audit_warning},
    },
    conversation::ChatMessage,
    wording,
};

/// Converts an event to zero or more JSON lines.
#[must_use]
pub fn lines(event: &AgentEvent) -> Vec<Value> {
    match event {
        AgentEvent::Conversation(conversation) => conversation.changed.iter().map(message).collect(),
        AgentEvent::Identified { kept, .. } => {
            kept.iter().filter(|alert| !alert.acknowledged).map(unread).collect()
        }
        event => line(event).into_iter().collect(),
    }
}

/// Builds the line for an unread alert from an earlier run, which may have crashed after sending the receipt but before
/// printing the alert.
fn unread(alert: &AlertNotice) -> Value {
    json!({
        "event": "unread",
        "alert": alert.id.to_string(),
        "text": alert.text,
        "priority": priority(alert.priority),
        "created": alert.created.0,
        "cancels": alert.cancels.map(|id| id.to_string()),
        "cancelled": alert.cancelled,
    })
}

fn message(letter: &ChatMessage) -> Value {
    let attachment = letter.file.as_ref().map(|file| {
        json!({
            "name": file.attachment.file_name(),
            "kind": file.attachment.kind(),
            "size": file.attachment.size(),
            "complete": file.state == FileState::Whole && !matches!(letter.status, Sent::Rejected(_)),
            "path": file.path.to_string_lossy(),
        })
    });
    let (state, reason) = match letter.status {
        Sent::Waiting => ("waiting", None),
        Sent::Delivered => ("delivered", None),
        Sent::Read => ("read", None),
        Sent::Rejected(why) => ("rejected", Some(wording::sentence(&why.to_string()))),
        Sent::Withdrawn => ("withdrawn", None),
    };
    json!({
        "event": "message",
        "id": letter.id.to_string(),
        "from": if letter.is_own() { "patient" } else { "clinic" },
        "by": letter.by(),
        "kind": if letter.is_access() { "emergency_access" } else { "text" },
        "text": letter.text(),
        "state": state,
        "reason": reason,
        "attachment": attachment,
    })
}

/// Converts an event to a JSON line, or `None` if only the interactive interface uses it.
#[must_use]
pub fn line(event: &AgentEvent) -> Option<Value> {
    Some(match event {
        // These events need no line, because the event that follows each of them carries the error message.
        AgentEvent::GatewayRefused(_) | AgentEvent::Ends(_) | AgentEvent::FileRefused => return None,
        AgentEvent::Conversation(_) | AgentEvent::MessageKept => return None,
        AgentEvent::MessageRefused { reason } => json!({"event": "message_refused", "reason": reason}),
        AgentEvent::MessagesLost { reason } => json!({"event": "messages_lost", "reason": reason}),
        AgentEvent::Audit(AuditStatus { verdict, size, named }) => {
            let reason =
                if *verdict == Verdict::Restored { Some(RESTORED) } else { audit_warning(*verdict, false) };
            json!({"event": "audit", "verdict": verdict, "size": size, "named": named, "reason": reason})
        }
        AgentEvent::LeftOut(doctors) => json!({
            "event": "left_out",
            "doctors": doctors.iter().map(ToString::to_string).collect::<Vec<_>>(),
            "reason": wording::skipped_clinics(doctors),
        }),
        AgentEvent::ConversationFault(Some(reason)) => json!({"event": "messages_held", "reason": reason}),
        AgentEvent::Converses(false) => json!({"event": "messages_held", "reason": wording::NO_CONVERSATION}),
        AgentEvent::ConversationFault(None) | AgentEvent::Converses(true) => {
            json!({"event": "messages_go_on"})
        }
        // Patient names and vital signs must not appear in logs.
        AgentEvent::CodeWanted { .. }
        | AgentEvent::Identified { .. }
        | AgentEvent::Names(_)
        | AgentEvent::Worn(_)
        | AgentEvent::OwnVitals(_) => return None,
        AgentEvent::Connecting { gateway } => json!({"event": "connecting", "gateway": gateway}),
        AgentEvent::Paired { patient, doctor, gateway, folder } => json!({
            "event": "paired",
            "patient": patient.as_str(),
            "doctor": doctor.as_str(),
            "gateway": gateway.to_string(),
            "folder": folder,
        }),
        AgentEvent::Session { session, resumed, protected } => json!({
            "event": "session",
            "resumed": resumed,
            "session": session.to_string(),
            "protected": protected,
        }),
        AgentEvent::Group(epoch) => json!({"event": "group", "epoch": epoch.to_string()}),
        AgentEvent::Alert(alert) => json!({
            "event": "alert",
            "alert": alert.id.to_string(),
            "text": alert.text,
            "priority": priority(alert.priority),
            "created": alert.created.0,
            "age_ms": u64::try_from(alert.age.as_millis()).unwrap_or(u64::MAX),
            "epoch": alert.epoch.map(|epoch| epoch.to_string()),
            "late": alert.late,
            "repeated": alert.repeated,
            "cancels": alert.cancels.map(|id| id.to_string()),
            "cancelled": alert.cancelled,
        }),
        AgentEvent::AlertRefused { reason } => json!({"event": "alert_refused", "reason": reason}),
        AgentEvent::Acknowledged(alert) => json!({"event": "acknowledged", "alert": alert.to_string()}),
        AgentEvent::Receipt { alert, stage } => {
            json!({"event": "receipt", "alert": alert.to_string(), "stage": stage.to_string()})
        }
        AgentEvent::Help(call) => match call {
            HelpCallStatus::Sent => json!({"event": "help", "state": "sent"}),
            HelpCallStatus::NotReached { phone } => {
                json!({"event": "help", "state": "not_reached", "phone": phone})
            }
            HelpCallStatus::Unanswered { phone } => {
                json!({"event": "help", "state": "unanswered", "phone": phone})
            }
            HelpCallStatus::Heard => json!({"event": "help", "state": "heard"}),
            HelpCallStatus::Coming { by } => json!({"event": "help", "state": "coming", "by": by}),
            HelpCallStatus::Over => json!({"event": "help", "state": "over"}),
        },
        AgentEvent::Storage { fault: None } => json!({"event": "stores_again"}),
        AgentEvent::Refused { reason } | AgentEvent::Storage { fault: Some(reason) } => {
            json!({"event": "refused", "reason": reason})
        }
        AgentEvent::Disconnected { reason, .. } => json!({"event": "disconnected", "reason": reason}),
        AgentEvent::Waiting { reason, retry } => json!({
            "event": "waiting",
            "reason": reason,
            "retry_ms": u64::try_from(retry.as_millis()).unwrap_or(u64::MAX),
        }),
        AgentEvent::Stopped { message } => json!({"event": "stopped", "reason": message}),
    })
}

/// The provisioning status that was last printed.
#[derive(Debug, Default)]
pub(crate) struct Provisioning(Option<View>);

impl Provisioning {
    /// Returns a JSON line if the provisioning status changed, ignoring the countdown. Clients that never use
    /// provisioning print none.
    pub(crate) fn line(&mut self, view: &View) -> Option<Value> {
        let is_unused = matches!(view.provisioning_state, State::NotProvisioned | State::Provisioned)
            && view.certificate_status == Status::None;
        let timeless = View { expiration_time: 0, ..view.clone() };
        if self.0.as_ref().map_or(is_unused, |previous| *previous == timeless) {
            return None;
        }
        self.0 = Some(timeless);
        let mut line = json!(view);
        line.as_object_mut()?.insert("event".to_owned(), "provisioning".into());
        Some(line)
    }
}

/// Returns a priority's name in JSON output.
#[must_use]
pub const fn priority(priority: Priority) -> &'static str {
    match priority {
        Priority::Low => "low",
        Priority::Medium => "medium",
        Priority::High => "high",
    }
}
