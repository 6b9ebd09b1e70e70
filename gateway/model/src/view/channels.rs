//! What is told of channels, rotas and quiet hours.

use std::{fmt, str::FromStr};

use serde::{
    Deserialize, Serialize,
    de::{IntoDeserializer, value::Error},
};

/// By what somebody is told.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    clap::ValueEnum,
    utoipa::ToSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum ChannelKind {
    /// A chat with the gateway's bot, with buttons.
    Telegram,
    /// A topic of an ntfy server.
    Ntfy,
    /// A mailbox.
    Mail,
    /// Another program; it is nobody's.
    #[value(skip)]
    Webhook,
}

/// What some hours of a week are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum HoursKind {
    /// Somebody is on duty.
    Rota,
    /// Off duty, their phone stays quiet.
    Quiet,
}

macro_rules! by_their_names_in_json {
    ($($kind:ty),*) => {$(
        impl fmt::Display for $kind {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.serialize(f)
            }
        }

        impl FromStr for $kind {
            type Err = Error;

            fn from_str(name: &str) -> Result<Self, Error> {
                Self::deserialize(name.into_deserializer())
            }
        }
    )*};
}
by_their_names_in_json!(ChannelKind, HoursKind);

/// How a server of the settings stands, or the way through it to one person.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ChannelView {
    /// `telegram`, `Ann's telegram`, `webhook archive`.
    pub channel: String,
    /// By what.
    pub kind: ChannelKind,
    /// Whose; null: it is the server itself.
    pub who: Option<String>,
    /// A server's host. A person's chat, topic or mailbox is told only to them and to administrators.
    pub address: Option<String>,
    /// Whether it gets names of patients, and not only their initials.
    pub names: bool,
    /// When it last confirmed something since the gateway started, RFC 3339.
    pub confirmed: Option<String>,
    /// Why it is down, and what to do; null: it is not known to be.
    pub trouble: Option<String>,
    /// Rows of the journal that a webhook has yet to go through.
    pub behind: u64,
}

impl ChannelView {
    /// What a person should know of all of them. A server that is down speaks for all who are behind it.
    pub fn worries(all: &[Self]) -> impl Iterator<Item = String> {
        let mut sorted = Vec::from_iter(all);
        // A screen has room for the first few.
        sorted.sort_by_key(|one| (one.kind == ChannelKind::Webhook, one.kind != ChannelKind::Telegram));
        sorted.into_iter().filter_map(|one| {
            let is_its_server = |other: &Self| other.kind == one.kind && other.who.is_none();
            let is_said =
                one.who.is_some() && all.iter().any(|other| is_its_server(other) && other.trouble.is_some());
            let why = one.trouble.as_ref().filter(|_| !is_said)?;
            let means = if one.kind == ChannelKind::Webhook { "" } else { ", alarms may not arrive" };
            Some(format!("{} is DOWN{means}: {why}", one.channel))
        })
    }

    /// In a few words.
    pub fn said(&self) -> String {
        let stands = match (&self.trouble, &self.confirmed) {
            (Some(_), _) => "DOWN",
            (None, Some(_)) => "works",
            (None, None) => "not tried yet",
        };
        if self.behind > 0 { format!("{stands}, {} behind", self.behind) } else { stands.into() }
    }
}

/// Gaps that staff, rota and channel settings leave between them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Coverage {
    /// Hours that the rotas leave with no one on duty, such as `14:00-06:00`.
    pub uncovered: Option<String>,
    /// Rotas or quiet hours are set, and no one is on duty for the ward now.
    pub none_on_duty: bool,
    /// A server for phones is configured, but no nurse or doctor has a channel.
    pub no_phone: bool,
}

impl Coverage {
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        let phone = self.no_phone.then(|| {
            "alarms reach no phone, because no nurse or doctor has a channel: gateway channel add".into()
        });
        let now = self
            .none_on_duty
            .then(|| "no one is on duty now, so alarms call all staff: gateway duty NAME on".into());
        let hours = self.uncovered.as_ref().map(|hours| {
            format!("no rota covers {hours}; alarms then call all staff, even in quiet hours: gateway rota")
        });
        [phone, now, hours].into_iter().flatten()
    }
}

/// Somebody's rota or quiet hours.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct HoursView {
    /// Whose.
    pub who: String,
    /// Which.
    pub kind: HoursKind,
    /// Such as `Mon-Fri 06:00-14:00`, by the gateway's local time.
    pub hours: String,
    /// Whether they are now.
    pub now: bool,
    /// When they were set, RFC 3339.
    pub changed: String,
    /// By whom.
    pub by: String,
}

/// A channel that was added, or waits for its chat.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct AddedChannel {
    /// Whose.
    pub who: String,
    /// The topic or mailbox.
    pub address: Option<String>,
    /// What they send to the bot, once.
    pub code: Option<String>,
    /// Until when it works, RFC 3339.
    pub expires: Option<String>,
    /// The link that sends it, or that of the topic; null also while the bot's name is not known.
    pub link: Option<String>,
}

// By hand: codes and topics must not reach a log.
impl fmt::Debug for AddedChannel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "AddedChannel({})", self.who)
    }
}

/// How a test message went.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ChannelTest {
    /// As in [`ChannelView`].
    pub channel: String,
    /// Whether the other side confirmed it.
    pub confirmed: bool,
    /// What it answered, or why there is no answer.
    pub answer: String,
    /// After how many milliseconds.
    pub after_ms: u64,
}
