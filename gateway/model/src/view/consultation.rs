//! What is told of conversations, and of who may see whom.

use std::fmt;

use protocol::consult::FileKind;
use serde::{Deserialize, Serialize};

/// The conversation with a patient.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ConversationView {
    /// With whom.
    pub patient: String,
    /// What people call them.
    pub name: Option<String>,
    /// How their computer stands.
    pub computer: Computer,
    /// When the last message came, RFC 3339; null: there is none.
    pub last: Option<String>,
    /// How many of the patient's nobody at the clinic has read.
    pub unread: usize,
    /// Since when one of them waits for an answer, RFC 3339.
    pub question_since: Option<String>,
    /// Those that were asked for, the oldest first.
    #[serde(default)]
    pub messages: Vec<MessageView>,
    /// What to ask for as `before` to get the ones before these; null: there are none.
    pub before: Option<u64>,
}

/// How a patient's computer stands for a conversation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Computer {
    /// It is in session.
    Connected,
    /// It is in session with an older program, which shows text as notices, gets no files and cannot answer.
    CannotAnswer,
    /// It gets them when it is back.
    Away,
    /// None is paired; the next one gets them.
    None,
}

/// An entry of a conversation. A withdrawal is told at the message that it takes back, so numbers may skip.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct MessageView {
    /// Its place in the conversation.
    pub number: u64,
    /// Its UUID.
    pub id: String,
    /// When it came to the gateway, RFC 3339.
    pub time: String,
    /// When it was written, by its author's clock, if that was more than five minutes before.
    pub written: Option<String>,
    /// Who at the clinic wrote it, empty for the owner of the data folder; null: the patient did.
    pub by: Option<String>,
    /// What it is.
    pub kind: MessageKind,
    /// What it says, without what would turn its direction or move a cursor; null: it was withdrawn.
    pub text: Option<String>,
    /// Its file.
    pub attachment: Option<AttachmentView>,
    /// How far it has come.
    pub state: MessageState,
    /// Since when it is so, RFC 3339.
    pub state_since: String,
    /// Who at the clinic read it first.
    pub read_by: Option<String>,
    /// Whether it went, or goes now, as a notice to an older program: without its file, and the patient cannot answer.
    pub as_notice: bool,
    /// Whether it waits for an answer.
    pub waits: bool,
}

// By hand: what is confidential must not reach a log.
impl fmt::Debug for MessageView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MessageView({}, {:?})", self.number, self.state)
    }
}

/// What an entry is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MessageKind {
    /// A message.
    Text,
    /// Its author took access in an emergency; the text is the reason.
    EmergencyAccess,
}

/// How far a message has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MessageState {
    /// The patient's computer does not have it yet.
    Waiting,
    /// It is with the other side, where nobody has read it.
    Delivered,
    /// Somebody has.
    Read,
    /// Its author took it back.
    Withdrawn,
}

/// The file of a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct AttachmentView {
    /// A name under which it is safe to save.
    pub name: String,
    /// What it is.
    #[schema(value_type = String)]
    pub kind: FileKind,
    /// Its bytes.
    pub size: u32,
    /// How many of them are here; null: what came was not this file.
    pub received: Option<u32>,
}

/// A piece of a file.
#[derive(Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct PieceView {
    /// Of which.
    #[serde(flatten)]
    pub of: AttachmentView,
    /// Its bytes, in base64.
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
    /// Which.
    pub patient: String,
    /// What people call them; null also where who asks may not see them.
    pub name: Option<String>,
    /// Whether they are the whole ward's: nobody was given them.
    pub whole_ward: bool,
    /// Who was, and who has taken access in an emergency.
    pub grants: Vec<GrantView>,
}

/// Somebody has access to a patient.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct GrantView {
    /// Who.
    pub name: String,
    /// Since when, RFC 3339.
    pub since: String,
    /// Who said so.
    pub by: String,
    /// Until when, if it was taken in an emergency.
    pub emergency_until: Option<String>,
}

/// What all staff are told of patients whom nobody on duty can see.
pub(super) fn unattended(patients: &[String]) -> Option<String> {
    const NAMED: usize = 5;
    let more = if patients.len() > NAMED { " and more" } else { "" };
    let named = patients.chunks(NAMED).next()?.join(", ");
    Some(format!(
        "{named}{more}: a question or an alarm waits, and nobody on duty has access. See: gateway access list"
    ))
}
