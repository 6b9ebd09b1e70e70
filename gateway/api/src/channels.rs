//! Telegram authentication: links a chat to a staff member when the chat sends that member's sign-in code.

use std::{collections::BTreeMap, sync::Mutex, time::Duration};

use crypto::sha256;
use gateway_model::{
    actor::{Actor, Via},
    view::{ChannelKind, ChannelView},
};
use gateway_store::staff::Member;
use host::{entropy::random_bytes, exit::ExitError, lock};
use protocol::time::{Monotonic, UnixMillis};
use tokio::sync::{mpsc, oneshot};

use crate::Api;

/// Lifetime of a chat sign-in code.
pub(crate) const CHAT_CODE_LIFETIME: Duration = Duration::from_secs(600);
/// The code alphabet: five bits per character, without look-alike characters.
const LETTERS: &[u8; 32] = b"ABCDEFGHJKLMNPQRSTUVWXYZ23456789";

/// A request to test a notification channel, with the sender for its result.
pub type ChannelTestRequest = (ChannelView, oneshot::Sender<Result<String, String>>);

/// Chat sign-in state. Codes are held in memory, so a restart invalidates them.
#[derive(Debug, Default)]
pub struct Chats {
    /// Pending sign-in codes by staff member, at most one each.
    codes: Mutex<BTreeMap<String, Code>>,
    pub bot_name: Mutex<Option<String>>,
    pub trials: Mutex<Option<mpsc::Sender<ChannelTestRequest>>>,
}

#[derive(Debug)]
struct Code {
    hash: [u8; 32],
    made: Monotonic,
    /// When the member was added, so that the code is invalid for a re-created account of the same name.
    member_since: UnixMillis,
    names: bool,
}

impl Chats {
    /// Creates a member's sign-in code, which replaces their previous one.
    pub(crate) fn issue_code(&self, member: &Member, names: bool, made: Monotonic) -> String {
        let code = [random_letters::<4>(), random_letters::<4>(), random_letters::<4>()].join("-");
        let issued = Code { hash: code_hash(&code), made, member_since: member.added, names };
        lock(&self.codes).insert(member.name.clone(), issued);
        code
    }

    /// Revokes a member's sign-in code. Returns whether they had one.
    pub(crate) fn revoke_code(&self, name: &str) -> bool {
        lock(&self.codes).remove(name).is_some()
    }
}

impl Api {
    /// Returns the staff member linked to a Telegram chat, and whether the chat may receive patient names.
    pub fn chat_actor(&self, chat: i64) -> Option<(Actor, bool)> {
        let address = chat.to_string();
        let mut contacts = self.ward.notifications().contacts().into_iter();
        let contact =
            contacts.find(|contact| contact.kind == ChannelKind::Telegram && contact.address == address)?;
        let member = self.ward.personnel().member(&contact.member)?;
        Some((Actor::authenticated(&member.name, member.role, Via::Chat(chat)), contact.names))
    }

    /// Links a chat to the staff member whose sign-in code it sent. Returns `Ok(None)` if the code is invalid.
    ///
    /// # Errors
    /// If the channel cannot be stored.
    pub async fn sign_in(&self, chat: i64, typed: &str) -> Result<Option<Actor>, ExitError> {
        let (hash, now) = (code_hash(typed), self.ward.now().mono);
        let found = lock(&self.chats.codes).extract_if(.., |_, code| code.hash == hash).next();
        let Some((name, code)) = found.filter(|(_, code)| now.since(code.made) < CHAT_CODE_LIFETIME) else {
            return Ok(None);
        };
        let member = self.ward.personnel().member(&name);
        let Some(member) = member.filter(|member| member.added == code.member_since) else {
            return Ok(None);
        };
        let by = Actor::authenticated(&member.name, member.role, Via::Chat(chat));
        let contact = (ChannelKind::Telegram, chat.to_string());
        self.ward.notifications().add_contact(&name, contact, code.names, &by).await?;
        Ok(Some(by))
    }
}

pub(crate) fn random_letters<const N: usize>() -> String {
    let bytes = random_bytes::<N>();
    bytes.iter().filter_map(|byte| LETTERS.get(usize::from(byte % 32))).copied().map(char::from).collect()
}

fn code_hash(typed: &str) -> [u8; 32] {
    let letters: String = typed.chars().filter(char::is_ascii_alphanumeric).collect();
    sha256("chat code", &[letters.to_ascii_uppercase().as_bytes()])
}

/// Whether the text has the format of a sign-in code: three groups of four characters.
pub fn is_code(typed: &str) -> bool {
    typed.trim().split('-').map(str::len).eq([4; 3])
}
