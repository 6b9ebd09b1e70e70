//! Views of conversations and of access to patients.

use std::fmt;

use protocol::consult::FileKind;
use serde::{Deserialize, Serialize};

/// The conversation with a patient.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ConversationView {
    /// The patient's id.
    pub patient: String,
    /// The patient's name.
    pub name: Option<String>,
    /// The connection state of the patient app.
    pub computer: Computer,
    /// When the last message arrived, in RFC 3339; null if there is none.
    pub last: Option<String>,
    /// The number of the patient's messages that staff have not read.
    pub unread: usize,
    /// Since when a message from the patient has been awaiting a reply, in RFC 3339.
    pub question_since: Option<String>,
    /// The requested messages, oldest first.
    #[serde(default)]
    pub messages: Vec<MessageView>,
    /// The value to pass as `before` to get older messages; null if there are none.
    pub before: Option<u64>,
}

/// Whether the patient app can receive and reply to messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Computer {
    /// The app is connected.
    Connected,
    /// An older app is connected. It shows messages as notices, receives no attachments and cannot reply.
    CannotAnswer,
    /// The app is offline, and receives messages when it reconnects.
    Away,
    /// No app is paired. Messages are delivered once one is.
    None,
}

/// A message in a conversation. Numbers may skip, because a withdrawal is shown on the original message, not
/// separately.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct MessageView {
    /// The message's number in the conversation.
    pub number: u64,
    /// The message's UUID.
    pub id: String,
    /// When the gateway received the message, in RFC 3339.
    pub time: String,
    /// When the message was written, by the author's clock, if that was over five minutes before it was received.
    pub written: Option<String>,
    /// The staff member who wrote the message; empty for the owner of the data directory, null for the patient.
    pub by: Option<String>,
    /// The kind of message.
    pub kind: MessageKind,
    /// The text, without bidirectional or terminal control characters; null if the message was withdrawn.
    pub text: Option<String>,
    /// The attached file, if any.
    pub attachment: Option<AttachmentView>,
    /// The message's delivery state.
    pub state: MessageState,
    /// When the message entered its current state, in RFC 3339.
    pub state_since: String,
    /// The staff member who first read the message.
    pub read_by: Option<String>,
    /// Whether the message is delivered as a notice to an older app, with no attachment and no way to reply.
    pub as_notice: bool,
    /// Whether the message is awaiting a reply.
    pub waits: bool,
}

// Implemented manually to keep message content out of logs.
impl fmt::Debug for MessageView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MessageView({}, {:?})", self.number, self.state)
    }
}

/// The kind of entry in a conversation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MessageKind {
    /// An ordinary message.
    Text,
    /// A notice that the author used emergency access. The text is their reason.
    EmergencyAccess,
}

/// The delivery state of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MessageState {
    /// The message has not reached the patient app yet.
    Waiting,
    /// The message was delivered, but has not been read.
    Delivered,
    /// The message has been read.
    Read,
    /// The author withdrew the message.
    Withdrawn,
}

/// A file attached to a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct AttachmentView {
    /// A sanitised file name that is safe to save under.
    pub name: String,
    /// The file type.
    #[schema(value_type = String)]
    pub kind: FileKind,
    /// The file size in bytes.
    pub size: u32,
    /// The number of bytes received so far; null if the received file failed verification.
    pub received: Option<u32>,
}

/// A chunk of an attachment.
#[derive(Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct PieceView {
    /// The attachment that the chunk belongs to.
    #[serde(flatten)]
    pub of: AttachmentView,
    /// The chunk's content, in base64.
    pub data: String,
}

impl fmt::Debug for PieceView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PieceView(..)")
    }
}

/// Who may see a patient.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct AccessView {
    /// The patient's id.
    pub patient: String,
    /// The patient's name; null if it is not set or the caller has no access.
    pub name: Option<String>,
    /// Whether all ward staff have access, because no care team is assigned.
    pub whole_ward: bool,
    /// Whether staff on duty for the patient can monitor them without being on the care team.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub on_duty: bool,
    /// The care team, and staff with emergency access.
    pub grants: Vec<GrantView>,
}

/// A grant of access to a patient.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct GrantView {
    /// The staff member or token that has access.
    pub name: String,
    /// When access was granted, in RFC 3339.
    pub since: String,
    /// Who granted access.
    pub by: String,
    /// When the grant expires, for emergency access.
    pub emergency_until: Option<String>,
}

/// The warning, shown to all staff, about patients who have an open question or alarm but no care team member on duty.
pub(super) fn unattended(patients: &[String]) -> Option<String> {
    const NAMED: usize = 5;
    let more = if patients.len() > NAMED { " and more" } else { "" };
    let named = patients.chunks(NAMED).next()?.join(", ");
    Some(format!(
        "{named}{more}: a question or alarm is open, but no one on duty has access. See: gateway access list"
    ))
}
