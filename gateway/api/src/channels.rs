//! Requests about channels, and who is in a chat: the member of the staff who sent a code from it.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, OnceLock, PoisonError},
    time::Duration,
};

use crypto::sha256;
use gateway_model::{
    actor::{By, Via},
    errors::{ErrorCode, usage},
    event::rfc3339,
    hours::Hours,
    journal::{ChannelStep, Happening},
    permission::{Right, Whose},
    view::{AddedChannel, ChannelKind, ChannelTest, ChannelView, HoursKind, HoursView},
};
use gateway_store::staff::{Member, key};
use gateway_ward::{called, staff::StaffError};
use host::{entropy::system_rng, exit::Stop};
use protocol::time::{Monotonic, UnixMillis};
use rand_core::Rng;
use tokio::sync::{mpsc, oneshot};

use crate::Api;

/// For how long a code signs a chat in.
const CODE_LIFE: Duration = Duration::from_secs(600);
/// Five bits each, and none that looks like another.
const LETTERS: &[u8; 32] = b"ABCDEFGHJKLMNPQRSTUVWXYZ23456789";

/// A channel with its address, and who waits for what it answers to a test.
pub type Trial = (ChannelView, oneshot::Sender<Result<String, String>>);

/// What the door knows of chats. Codes end with the gateway.
#[derive(Debug, Default)]
pub struct Chats {
    /// By the name of their member, who has one at a time.
    codes: Mutex<BTreeMap<String, Code>>,
    pub bot_name: OnceLock<String>,
    pub trials: OnceLock<mpsc::Sender<Trial>>,
}

#[derive(Debug)]
struct Code {
    hash: [u8; 32],
    made: Monotonic,
    /// When its member came: it is not for who left and came back.
    member_since: UnixMillis,
    names: bool,
}

impl Chats {
    fn codes(&self) -> MutexGuard<'_, BTreeMap<String, Code>> {
        self.codes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Api {
    /// Who is in a chat.
    pub fn in_chat(&self, chat: i64) -> Option<(By, bool)> {
        let address = chat.to_string();
        let mut contacts = self.ward.notifications().contacts().into_iter();
        let contact =
            contacts.find(|contact| contact.kind == ChannelKind::Telegram && contact.address == address)?;
        let member = self.ward.personnel().member(&contact.member)?;
        Some((By::authenticated(&member.name, member.role, Via::Chat(chat)), contact.names))
    }

    /// A chat becomes that of the member whose code it has sent. `Ok(None)`: it is nobody's code.
    ///
    /// # Errors
    /// If the channel cannot be stored.
    pub async fn sign_in(&self, chat: i64, typed: &str) -> Result<Option<By>, Stop> {
        let (hash, now) = (code_hash(typed), self.ward.now().mono);
        let found = self.chats.codes().extract_if(.., |_, code| code.hash == hash).next();
        let Some((name, code)) = found.filter(|(_, code)| now.since(code.made) < CODE_LIFE) else {
            return Ok(None);
        };
        let Some(member) =
            self.ward.personnel().member(&name).filter(|member| member.added == code.member_since)
        else {
            return Ok(None);
        };
        let by = By::authenticated(&member.name, member.role, Via::Chat(chat));
        self.ward
            .notifications()
            .add_contact(&name, (ChannelKind::Telegram, chat.to_string()), code.names, &by)
            .await?;
        Ok(Some(by))
    }

    pub(crate) fn channels(&self, by: &By) -> Vec<ChannelView> {
        self.ward.notifications().channels(|name| is_for(by, name))
    }

    /// The member whose channels somebody wants to change, if they may.
    fn own(&self, name: &str, by: &By) -> Result<Member, Stop> {
        let member =
            self.ward.personnel().member(name).ok_or_else(|| Stop::from(StaffError::Unknown(name.into())))?;
        if is_for(by, &member.name) { Ok(member) } else { Err(not_theirs(&member.name)) }
    }

    pub(crate) async fn add_channel(
        &self,
        name: &str,
        (kind, address): (ChannelKind, Option<String>),
        names: bool,
        by: &By,
    ) -> Result<AddedChannel, Stop> {
        let Member { name: who, added: member_since, .. } = self.own(name, by)?;
        let mut added =
            AddedChannel { who: who.clone(), address: None, code: None, expires: None, link: None };
        added.address = match (kind, address) {
            (ChannelKind::Telegram, None) => None,
            (ChannelKind::Telegram, _) => {
                return Err(usage("a chat signs in with a code; leave the address out"));
            }
            (ChannelKind::Ntfy, None) => Some(format!("vitalward-{}", drawn::<24>().to_lowercase())),
            (ChannelKind::Ntfy, Some(topic)) if is_topic(&topic) => Some(topic),
            (ChannelKind::Ntfy, _) => {
                return Err(usage(
                    "a topic has up to 64 letters, digits, - and _; leave it out, and one is made up",
                ));
            }
            (ChannelKind::Mail, Some(mailbox)) if is_mailbox(&mailbox) => Some(mailbox),
            (ChannelKind::Mail, _) => return Err(usage("say one mailbox, such as ann@clinic.example")),
            (ChannelKind::Webhook, _) => {
                return Err(usage("a webhook is a [[webhook]] in the settings file"));
            }
        };
        let Some(server) = self.channels(by).into_iter().find(|one| one.kind == kind && one.who.is_none())
        else {
            let said = format!(
                "the settings file has no [{kind}]; add it as docs/phones.md shows, and start the gateway again"
            );
            return Err(ErrorCode::NotSetUp.error(said));
        };
        if let Some(address) = &added.address {
            added.link =
                server.address.filter(|_| kind == ChannelKind::Ntfy).map(|at| format!("{at}/{address}"));
            self.ward.notifications().add_contact(&who, (kind, address.clone()), names, by).await?;
            return Ok(added);
        }
        if let Some(trouble) = server.trouble {
            return Err(
                ErrorCode::Down.error(format!("no code was made, as the bot would not hear it: {trouble}"))
            );
        }
        let (letters, now) = (drawn::<12>(), self.ward.now());
        let code = [..4, ..8, ..12].map(|to| letters.get(to.end - 4..to.end).unwrap_or_default()).join("-");
        let offered =
            Happening::Channel { channel: called(&who, kind), step: ChannelStep::Offered { by: by.clone() } };
        self.ward.note_now(offered).await?;
        self.chats.codes().insert(who, Code { hash: code_hash(&code), made: now.mono, member_since, names });
        added.link = self.chats.bot_name.get().map(|bot| format!("https://t.me/{bot}?start={code}"));
        Ok(AddedChannel { code: Some(code), expires: Some(rfc3339(now.wall + CODE_LIFE)), ..added })
    }

    pub(crate) async fn remove_channel(
        &self,
        name: &str,
        kind: ChannelKind,
        by: &By,
    ) -> Result<String, Stop> {
        let who = self.own(name, by)?.name;
        let had_code = kind == ChannelKind::Telegram && self.chats.codes().remove(&who).is_some();
        if self.ward.notifications().remove_contact(&who, kind, by).await? || had_code {
            return Ok(called(&who, kind));
        }
        Err(ErrorCode::Unknown.error(format!("{who} has no {kind}; gateway channel list says what there is")))
    }

    /// Tries all channels of a member, or a server of the settings.
    pub(crate) async fn test_channel(&self, name: &str, by: &By) -> Result<Vec<ChannelTest>, Stop> {
        let is_it = |view: &ChannelView| {
            let names = [view.who.as_deref(), Some(&view.channel), view.channel.strip_prefix("webhook ")];
            names.into_iter().flatten().any(|known| key(known) == key(name.trim()))
        };
        let views: Vec<ChannelView> = self.channels(by).into_iter().filter(is_it).collect();
        if views.is_empty() {
            let said = format!(
                "there is no channel of {name}; a chat counts once it has sent its code. gateway channel lists all"
            );
            return Err(ErrorCode::Unknown.error(said));
        }
        let mut tests = Vec::new();
        for view in views {
            match &view.who {
                Some(who) if !is_for(by, who) => return Err(not_theirs(who)),
                None if !by.role().may(Right::Maintain, Whose::Other) => {
                    return Err(ErrorCode::NotAllowed
                        .error("not done: a server is tested by a doctor, technician or administrator"));
                }
                _ => {}
            }
            let (began, (answer, answered)) = (self.ward.now().mono, oneshot::channel());
            if let Some(trials) = self.chats.trials.get() {
                trials.try_send((view.clone(), answer)).ok();
            } else {
                drop(answer);
            }
            let busy = || view.trouble.unwrap_or_else(|| "too many tests at once; try again".into());
            let answered = answered.await.unwrap_or_else(|_| Err(busy()));
            let (confirmed, channel) = (answered.is_ok(), view.channel);
            let step = ChannelStep::Tested { confirmed, by: by.clone() };
            self.ward.happened(Happening::Channel { channel: channel.clone(), step });
            let after_ms = gateway_ward::elapsed_ms(self.ward.now().mono, began);
            tests.push(ChannelTest {
                channel,
                confirmed,
                answer: answered.unwrap_or_else(|why| why),
                after_ms,
            });
        }
        Ok(tests)
    }

    pub(crate) async fn set_hours(
        &self,
        name: &str,
        kind: HoursKind,
        typed: &str,
        by: &By,
    ) -> Result<Option<HoursView>, Stop> {
        if kind == HoursKind::Quiet {
            self.own(name, by)?;
        }
        let hours = (!typed.trim().eq_ignore_ascii_case("off")).then(|| typed.parse::<Hours>());
        self.ward.personnel().set_hours(name, kind, hours.transpose().map_err(usage)?, by).await?;
        Ok(self
            .ward
            .personnel()
            .timetables()
            .into_iter()
            .find(|one| one.kind == kind && key(&one.who) == key(name.trim())))
    }
}

/// A phone answers in its member's name, so it is a matter for them and for who gives out PINs.
fn is_for(by: &By, name: &str) -> bool {
    by.is_member() && by.to_string() == name || by.role().may(Right::Staff, Whose::Other)
}

fn not_theirs(name: &str) -> Stop {
    ErrorCode::NotAllowed
        .error(format!("not done: this may only be done by {name} (--as {name:?}) or an administrator"))
}

fn drawn<const N: usize>() -> String {
    let mut bytes = [0; N];
    system_rng().fill_bytes(&mut bytes);
    bytes.iter().filter_map(|byte| LETTERS.get(usize::from(byte % 32))).copied().map(char::from).collect()
}

fn code_hash(typed: &str) -> [u8; 32] {
    let letters: String = typed.chars().filter(char::is_ascii_alphanumeric).collect();
    sha256("chat code", &[letters.to_ascii_uppercase().as_bytes()])
}

/// Whether it has the form in which a code is shown.
pub fn is_code(typed: &str) -> bool {
    typed.trim().split('-').map(str::len).eq([4; 3])
}

fn is_topic(typed: &str) -> bool {
    (1..=64).contains(&typed.len()) && typed.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
}

/// Fewer than the standard allows: nothing that means something in a header.
fn is_mailbox(typed: &str) -> bool {
    let is_plain = |part: &str, more: &str| {
        part.split('.').all(|word| {
            !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || more.contains(c))
        })
    };
    let parts = typed.split_once('@').filter(|(user, _)| user.len() <= 64 && typed.len() <= 254);
    parts.is_some_and(|(user, domain)| is_plain(user, "-_+'") && is_plain(domain, "-"))
}
