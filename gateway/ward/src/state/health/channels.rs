//! The state of each notification channel.

use std::time::Duration;

use gateway_model::{
    event::rfc3339,
    journal::{ChannelStep, JournalEvent},
    text::shell_text,
    view::{ChannelKind, ChannelView},
};
use gateway_store::channels::Contact;
use protocol::time::{Monotonic, Now, UnixMillis};

use super::Health;
use crate::state::directory::Directory;

/// Minimum interval between journal events for one failing channel. Webhooks receive these events too, so their
/// failures could otherwise cause a loop.
const FAILURE_LOG_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug, Default, Clone)]
pub(super) struct ChannelHealth {
    confirmed: Option<UnixMillis>,
    trouble: Option<String>,
    behind: u64,
    /// Whether the channel's last journal event reported it as down. `noted` is when a failure was last logged.
    is_noted: bool,
    noted: Option<Monotonic>,
}

/// The display name of a staff member's notification channel.
pub fn personal_channel_name(name: &str, kind: ChannelKind) -> String {
    format!("{name}'s {kind}")
}

impl Health {
    pub fn add_channel_server(&mut self, channel: &str, kind: ChannelKind, host: &str) {
        self.servers.push((channel.into(), kind, host.into()));
    }

    pub fn clear_channel_servers(&mut self) {
        self.servers.clear();
    }

    pub fn set_channel_lag(&mut self, channel: &str, rows: u64) {
        self.channels.entry(channel.into()).or_default().behind = rows;
    }

    pub(crate) fn set_channel(&mut self, channel: &str, error: Option<String>, now: Now) {
        let health = self.channels.entry(channel.into()).or_default();
        health.trouble.clone_from(&error);
        let step = match error {
            None => {
                health.confirmed = Some(now.wall);
                std::mem::take(&mut health.is_noted).then_some(ChannelStep::Works {})
            }
            Some(_) if health.is_noted => None,
            Some(_) if health.noted.is_some_and(|at| now.mono.since(at) < FAILURE_LOG_INTERVAL) => None,
            Some(error) => {
                (health.is_noted, health.noted) = (true, Some(now.mono));
                Some(ChannelStep::Down { trouble: error })
            }
        };
        self.events.extend(step.map(|step| JournalEvent::Channel { channel: channel.into(), step }));
    }

    pub(crate) fn reset_channel(&mut self, channel: &str) {
        self.channels.remove(channel);
    }

    pub(crate) fn has_phones(&self) -> bool {
        self.servers.iter().any(|(_, kind, _)| *kind != ChannelKind::Webhook)
    }

    /// Whether a nurse or doctor has a channel on which neither their address nor the server is failing.
    pub(crate) fn reaches_clinician(&self, directory: &Directory) -> bool {
        let (mut working, clinicians) = (self.channel_views(directory, |_| false), directory.clinicians());
        working.retain(|channel| channel.trouble.is_none());
        working.iter().any(|channel| {
            channel.who.as_ref().is_some_and(|who| clinicians.contains(who))
                && working.iter().any(|server| server.who.is_none() && server.kind == channel.kind)
        })
    }

    /// Lists the notification servers, then the staff members' channels. `is_shown` decides whose address is included.
    pub(crate) fn channel_views(
        &self,
        directory: &Directory,
        is_shown: impl Fn(&str) -> bool,
    ) -> Vec<ChannelView> {
        let Self { servers, channels: health, .. } = self;
        let view = |channel: String, kind, address| {
            let ChannelHealth { confirmed, trouble, behind, .. } =
                health.get(&channel).cloned().unwrap_or_default();
            let confirmed = confirmed.map(rfc3339);
            ChannelView { channel, kind, who: None, address, names: false, confirmed, trouble, behind }
        };
        let personal = |Contact { member, kind, address, names, .. }: &Contact| {
            let who = directory.name_of(member)?;
            let mut view =
                view(personal_channel_name(who, *kind), *kind, is_shown(who).then(|| address.clone()));
            if !servers.iter().any(|(_, known, _)| known == kind) {
                view.trouble = Some(format!(
                    "no [{kind}] server is set up; add it under Administration, or: gateway channel remove {} {kind}",
                    shell_text(who)
                ));
            }
            Some(ChannelView { who: Some(who.to_owned()), names: *names, ..view })
        };
        let own =
            servers.iter().map(|(channel, kind, host)| view(channel.clone(), *kind, Some(host.clone())));
        own.chain(directory.staff().contacts.iter().filter_map(personal)).collect()
    }
}
