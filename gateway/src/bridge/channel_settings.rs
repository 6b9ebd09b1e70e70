//! `[telegram]`, `[ntfy]`, `[mail]` and `[[webhook]]` of the settings file. Their files lie beside it. A build without the feature `chat`
//! reads them, too, to say that it cannot follow them.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::{config::ConfigFile, production::Unfit};

/// `[telegram]`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TelegramSettings {
    pub(super) token_file: PathBuf,
    pub(super) api: Option<Url>,
    pub(super) ca: Option<PathBuf>,
    #[serde(default)]
    pub(super) allow_plain: bool,
}

/// `[ntfy]`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NtfySettings {
    pub(super) server: Url,
    pub(super) token_file: Option<PathBuf>,
    pub(super) ca: Option<PathBuf>,
    #[serde(default)]
    pub(super) allow_plain: bool,
}

/// `[mail]`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MailSettings {
    pub(super) server: Url,
    pub(super) from: String,
    pub(super) user: Option<String>,
    pub(super) password_file: Option<PathBuf>,
    pub(super) ca: Option<PathBuf>,
    #[serde(default)]
    pub(super) allow_plain: bool,
}

/// `[[webhook]]`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WebhookSettings {
    pub(super) name: String,
    pub(super) url: Url,
    pub(super) secret_file: PathBuf,
    pub(super) events: Vec<String>,
    pub(super) ca: Option<PathBuf>,
    #[serde(default)]
    pub(super) allow_plain: bool,
}

/// As it was typed.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Url(pub(super) String);

// By hand: its path may be a secret.
impl std::fmt::Debug for Url {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Url(..)")
    }
}

/// All of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ChannelSettings {
    pub(super) telegram: Option<TelegramSettings>,
    pub(super) ntfy: Option<NtfySettings>,
    pub(super) mail: Option<MailSettings>,
    pub(super) webhooks: Vec<WebhookSettings>,
}

impl ChannelSettings {
    /// What it does not name stays: flags come as such a file, too.
    pub(crate) fn take_from(&mut self, file: &ConfigFile) {
        self.telegram = file.telegram.clone().or_else(|| self.telegram.take());
        self.ntfy = file.ntfy.clone().or_else(|| self.ntfy.take());
        self.mail = file.mail.clone().or_else(|| self.mail.take());
        file.webhook.iter().for_each(|webhooks| self.webhooks.clone_from(webhooks));
    }

    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    #[cfg(not(feature = "chat"))]
    pub(crate) fn refuse(&self) -> Result<(), host::exit::Stop> {
        let said = "this program was built without Telegram, ntfy, mail and webhooks; take them out of the settings file, or build it with --features chat";
        if self.is_empty() {
            Ok(())
        } else {
            Err(host::exit::Stop::new(host::exit::Exit::Configuration, said))
        }
    }

    /// What is not fit for patients: in which table, and in which of several.
    pub(crate) fn unfit(&self) -> Vec<(&'static str, usize, Unfit)> {
        let plain = ("allow_plain", "the network can read alarms and secrets; use TLS, and delete this line");
        let open = (
            "server",
            "without token_file, who learns a topic reads its alarms; use a server that asks for a token",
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
        all.into_iter()
            .chain(webhooks)
            .filter_map(|(table, at, unfit, is_so)| is_so.then_some((table, at, unfit)))
            .collect()
    }
}

impl ConfigFile {
    /// They lie beside the settings file at `path`.
    pub(crate) fn find_channel_files(&mut self, path: &Path) {
        let telegram =
            self.telegram.iter_mut().flat_map(|one| one.ca.iter_mut().chain([&mut one.token_file]));
        let ntfy = self.ntfy.iter_mut().flat_map(|one| one.ca.iter_mut().chain(&mut one.token_file));
        let mail = self.mail.iter_mut().flat_map(|one| one.ca.iter_mut().chain(&mut one.password_file));
        let webhooks =
            self.webhook.iter_mut().flatten().flat_map(|one| one.ca.iter_mut().chain([&mut one.secret_file]));
        for named in telegram.chain(ntfy).chain(mail).chain(webhooks) {
            *named = path.with_file_name("").join(&named);
        }
    }
}
