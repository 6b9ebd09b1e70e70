//! The `[telegram]`, `[ntfy]`, `[mail]` and `[[webhook]]` configuration sections. Paths are relative to the
//! configuration file. Builds without the `chat` feature also parse them, to report that they are unsupported.

use std::path::PathBuf;

use gateway_model::settings::UnsafeSetting;
use serde::{Deserialize, Serialize};

/// The `[telegram]` section: alarm notifications through a Telegram bot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TelegramSettings {
    /// A file with the bot's token. Each gateway needs its own bot.
    pub token_file: PathBuf,
    /// The URL of another Bot API server. Default: Telegram's.
    pub(crate) api: Option<Url>,
    /// A PEM file with the server's CA certificate. Default: the system's trusted CAs.
    pub ca: Option<PathBuf>,
    /// An outgoing proxy for an `https://` server: `http://[USER:PASSWORD@]HOST:PORT`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) proxy: Option<Url>,
    /// Allow a connection without TLS. The `production` profile rejects this. Default: `false`.
    #[serde(default)]
    pub(crate) allow_plain: bool,
}

/// The `[ntfy]` section: alarm notifications through an ntfy server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NtfySettings {
    /// The ntfy server's URL.
    pub(crate) server: Url,
    /// A file with an access token. The `production` profile requires one.
    pub token_file: Option<PathBuf>,
    /// A PEM file with the server's CA certificate. Default: the system's trusted CAs.
    pub ca: Option<PathBuf>,
    /// An outgoing proxy for an `https://` server: `http://[USER:PASSWORD@]HOST:PORT`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) proxy: Option<Url>,
    /// Allow a connection without TLS. The `production` profile rejects this. Default: `false`.
    #[serde(default)]
    pub(crate) allow_plain: bool,
    /// How many messages the server accepts at once, or 0 for no rate limit. Default: 60.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rate_burst: Option<u32>,
    /// How many messages per minute the server accepts after a burst. Default: 12.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rate_per_minute: Option<u32>,
    /// How many messages per day the server accepts, or 0 for no limit. Default: 250 for ntfy.sh, otherwise 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rate_per_day: Option<u32>,
}

/// The `[mail]` section: alarm notifications by email.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MailSettings {
    /// The mail server: `smtp+starttls://HOST` (port 587), `smtps://HOST` (465) or `smtp://HOST` (25, no TLS).
    pub(crate) server: Url,
    /// The sender's email address.
    pub(crate) from: String,
    /// The user name for signing in to the server. Requires `password_file`.
    pub(crate) user: Option<String>,
    /// A file that contains the user's password.
    pub password_file: Option<PathBuf>,
    /// A PEM file with the server's CA certificate. Default: the system's trusted CAs.
    pub ca: Option<PathBuf>,
    /// Allow a connection without TLS. The `production` profile rejects this. Default: `false`.
    #[serde(default)]
    pub(crate) allow_plain: bool,
    /// The host name in the SMTP greeting (EHLO). Default: the domain of `from`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) hello_name: Option<String>,
    /// How many messages the server accepts at once, or 0 for no rate limit. Default: 30.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rate_burst: Option<u32>,
    /// How many messages per minute the server accepts after a burst. Default: 30.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rate_per_minute: Option<u32>,
    /// How many messages per day the server accepts, or 0 for no limit. Default: 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rate_per_day: Option<u32>,
}

/// A `[[webhook]]` section: journal events posted to a URL.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WebhookSettings {
    /// The webhook's name in the status and the journal.
    pub(crate) name: String,
    /// The URL to which events are posted.
    pub(crate) url: Url,
    /// A file with the signing secret, which starts with `whsec_`.
    pub secret_file: PathBuf,
    /// The journal events to post, such as `["alarm", "duty"]`, or `["*"]` for all.
    pub(crate) events: Vec<String>,
    /// A PEM file with the server's CA certificate. Default: the system's trusted CAs.
    pub ca: Option<PathBuf>,
    /// An outgoing proxy for an `https://` server: `http://[USER:PASSWORD@]HOST:PORT`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) proxy: Option<Url>,
    /// Allow a connection without TLS. The `production` profile rejects this. Default: `false`.
    #[serde(default)]
    pub(crate) allow_plain: bool,
}

/// The `[dead_mans_switch]` section: pings to an external service that raises an alert when they stop.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeadMansSwitchSettings {
    /// The ping URL of a Healthchecks check, or the push URL of an Uptime Kuma monitor.
    pub(crate) url: Url,
    /// Also stop pinging while no screen or channel could sound an alarm. Default: `false`.
    #[serde(default)]
    pub(crate) require_audible: bool,
    /// A PEM file with the server's CA certificate. Default: the system's trusted CAs.
    pub ca: Option<PathBuf>,
    /// An outgoing proxy for an `https://` server: `http://[USER:PASSWORD@]HOST:PORT`.
    pub(crate) proxy: Option<Url>,
    /// Allow a connection without TLS. The `production` profile rejects this. Default: `false`.
    #[serde(default)]
    pub(crate) allow_plain: bool,
}

/// An unvalidated URL from the configuration file.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Url(pub(crate) String);

// Implemented by hand to hide the URL, whose path may be a secret.
impl std::fmt::Debug for Url {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Url(..)")
    }
}

pub(crate) fn webhook_reader(name: &str) -> String {
    format!("webhook\t{name}")
}

/// The configuration of all notification channels.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ChannelSettings {
    pub telegram: Option<TelegramSettings>,
    pub ntfy: Option<NtfySettings>,
    pub mail: Option<MailSettings>,
    pub webhooks: Vec<WebhookSettings>,
}

impl ChannelSettings {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// # Errors
    /// If a channel is configured, because this build has none.
    #[cfg(not(feature = "chat"))]
    pub fn refuse(&self) -> Result<(), host::exit::ExitError> {
        let message = "this program was built without Telegram, ntfy, mail and webhooks; remove them from the configuration file, or build it with --features chat";
        if self.is_empty() { Ok(()) } else { Err(gateway_model::exit::configuration(message)) }
    }

    /// Returns the settings that the `production` profile rejects, each with its section name and index.
    pub fn unfit(&self) -> Vec<(&'static str, usize, UnsafeSetting)> {
        let plain =
            ("allow_plain", "alarms and secrets would be sent unencrypted; use TLS, and remove allow_plain");
        let open = (
            "server",
            "without token_file, anyone who knows a topic can read its alarms; use a server that requires a token",
        );
        let ntfy = self.ntfy.as_ref();
        let all = [
            ("telegram", 0, plain, self.telegram.as_ref().is_some_and(|telegram| telegram.allow_plain)),
            ("ntfy", 0, plain, ntfy.is_some_and(|ntfy| ntfy.allow_plain)),
            ("ntfy", 0, open, ntfy.is_some_and(|ntfy| ntfy.token_file.is_none())),
            ("mail", 0, plain, self.mail.as_ref().is_some_and(|mail| mail.allow_plain)),
        ];
        let webhooks =
            self.webhooks.iter().enumerate().map(|(at, webhook)| ("webhook", at, plain, webhook.allow_plain));
        let found = all.into_iter().chain(webhooks).filter(|(.., is_so)| *is_so);
        found.map(|(table, at, unfit, _)| (table, at, unfit)).collect()
    }
}
