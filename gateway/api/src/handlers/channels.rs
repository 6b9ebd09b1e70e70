//! API handlers for notification channels, on-call rotas and quiet hours.

use gateway_model::{
    actor::Actor,
    errors::{ErrorCode, usage},
    event::rfc3339,
    hours::Hours,
    journal::{ChannelStep, JournalEvent},
    permission::{DutyRelation, Permission},
    request::{Handle, operations as op},
    view::{AddedChannel, ChannelKind, ChannelTest, ChannelView, HoursKind, HoursView},
};
use gateway_store::staff::{Member, key};
use gateway_ward::{personal_channel_name, staff::StaffError};
use host::{exit::ExitError, lock};
use tokio::sync::oneshot;

use super::Reply;
use crate::{
    Api,
    channels::{CHAT_CODE_LIFETIME, random_letters},
};

impl Handle<op::Channels> for Api {
    async fn handle(&self, _: op::Channels, by: &Actor) -> Reply<Vec<ChannelView>> {
        Ok(channels(self, by))
    }
}

impl Handle<op::AddChannel> for Api {
    async fn handle(&self, op: op::AddChannel, by: &Actor) -> Reply<AddedChannel> {
        let op::AddChannel { name, kind, address, names } = op;
        let member = editable_member(self, &name, by)?;
        let who = &member.name;
        let mut added =
            AddedChannel { who: who.clone(), address: None, code: None, expires: None, link: None };
        added.address = match (kind, address) {
            (ChannelKind::Telegram, None) => None,
            (ChannelKind::Telegram, _) => {
                return Err(usage("a Telegram channel is linked with a sign-in code; omit the address"));
            }
            (ChannelKind::Ntfy, None) => Some(format!("vitalward-{}", random_letters::<24>().to_lowercase())),
            (ChannelKind::Ntfy, Some(topic)) if is_topic(&topic) => Some(topic),
            (ChannelKind::Ntfy, _) => {
                return Err(usage(
                    "an ntfy topic must be at most 64 letters, digits, - and _; omit it to generate a random one",
                ));
            }
            (ChannelKind::Mail, Some(mailbox)) if is_email_address(&mailbox) => Some(mailbox),
            (ChannelKind::Mail, _) => {
                return Err(usage("enter one email address, such as ann@clinic.example"));
            }
            (ChannelKind::Webhook, _) => {
                return Err(usage(
                    "add webhooks under Administration, or as [[webhook]] sections in the configuration file",
                ));
            }
        };
        let Some(server) = channels(self, by).into_iter().find(|one| one.kind == kind && one.who.is_none())
        else {
            let message = format!(
                "no [{kind}] server is set up; add it under Administration in the web interface, or see docs/guides/administration/notifications.md"
            );
            return Err(ErrorCode::NotSetUp.error(message));
        };
        if let Some(address) = &added.address {
            added.link =
                server.address.filter(|_| kind == ChannelKind::Ntfy).map(|at| format!("{at}/{address}"));
            self.ward.notifications().add_contact(who, (kind, address.clone()), names, by).await?;
            return Ok(added);
        }
        if let Some(error) = server.trouble {
            return Err(ErrorCode::Down
                .error(format!("no sign-in code was created, because the Telegram bot is down: {error}")));
        }
        let now = self.ward.now();
        let offered = JournalEvent::Channel {
            channel: personal_channel_name(who, kind),
            step: ChannelStep::Offered { by: by.clone() },
        };
        self.ward.commit_event(offered).await?;
        let code = self.chats.issue_code(&member, names, now.mono);
        added.link =
            lock(&self.chats.bot_name).as_ref().map(|bot| format!("https://t.me/{bot}?start={code}"));
        Ok(AddedChannel { code: Some(code), expires: Some(rfc3339(now.wall + CHAT_CODE_LIFETIME)), ..added })
    }
}

impl Handle<op::RemoveChannel> for Api {
    async fn handle(&self, op::RemoveChannel { name, kind }: op::RemoveChannel, by: &Actor) -> Reply<String> {
        let who = editable_member(self, &name, by)?.name;
        let had_code = kind == ChannelKind::Telegram && self.chats.revoke_code(&who);
        if self.ward.notifications().remove_contact(&who, kind, by).await? || had_code {
            return Ok(personal_channel_name(&who, kind));
        }
        Err(ErrorCode::Unknown
            .error(format!("{who} has no {kind} channel; gateway channel list shows all channels")))
    }
}

impl Handle<op::TestChannel> for Api {
    async fn handle(&self, op::TestChannel { name }: op::TestChannel, by: &Actor) -> Reply<Vec<ChannelTest>> {
        let is_it = |view: &ChannelView| {
            let names = [view.who.as_deref(), Some(&view.channel), view.channel.strip_prefix("webhook ")];
            names.into_iter().flatten().any(|known| key(known) == key(name.trim()))
        };
        let views: Vec<ChannelView> = channels(self, by).into_iter().filter(is_it).collect();
        if views.is_empty() {
            let message = format!(
                "no notification channel matches {name}; a Telegram chat must send its sign-in code first. gateway channel lists all channels"
            );
            return Err(ErrorCode::Unknown.error(message));
        }
        let mut tests = Vec::new();
        for view in views {
            match &view.who {
                Some(who) if !may_manage_channels(by, who) => return Err(channel_denied(who)),
                None if !by.role().may(Permission::Maintain, DutyRelation::Other) => {
                    return Err(ErrorCode::NotAllowed.error(
                        "not done: only a doctor, technician or administrator may test a notification server",
                    ));
                }
                _ => {}
            }
            let (began, (answer, answered)) = (self.ward.now().mono, oneshot::channel());
            if let Some(trials) = lock(&self.chats.trials).as_ref() {
                trials.try_send((view.clone(), answer)).ok();
            } else {
                drop(answer);
            }
            let busy =
                || view.trouble.unwrap_or_else(|| "too many channel tests are running; try again".into());
            let answered = answered.await.unwrap_or_else(|_| Err(busy()));
            let (confirmed, channel) = (answered.is_ok(), view.channel);
            let step = ChannelStep::Tested { confirmed, by: by.clone() };
            self.ward.log_event(JournalEvent::Channel { channel: channel.clone(), step });
            let after_ms = gateway_ward::elapsed_ms(self.ward.now().mono, began);
            let answer = answered.unwrap_or_else(|why| why);
            tests.push(ChannelTest { channel, confirmed, answer, after_ms });
        }
        Ok(tests)
    }
}

impl Handle<op::Hours> for Api {
    async fn handle(&self, op::Hours { kind }: op::Hours, _: &Actor) -> Reply<Vec<HoursView>> {
        Ok(self.ward.personnel().timetables().into_iter().filter(|one| one.kind == kind).collect())
    }
}

impl Handle<op::Rota> for Api {
    async fn handle(&self, op::Rota { name, hours }: op::Rota, by: &Actor) -> Reply<Option<HoursView>> {
        set_hours(self, &name, HoursKind::Rota, &hours, by).await
    }
}

impl Handle<op::CheckRota> for Api {
    async fn handle(&self, op::CheckRota { hours }: op::CheckRota, _: &Actor) -> Reply<Option<String>> {
        Ok(Hours::doubt_about(&hours))
    }
}

impl Handle<op::QuietHours> for Api {
    async fn handle(&self, op: op::QuietHours, by: &Actor) -> Reply<Option<HoursView>> {
        editable_member(self, &op.name, by)?;
        set_hours(self, &op.name, HoursKind::Quiet, &op.hours, by).await
    }
}

fn channels(api: &Api, by: &Actor) -> Vec<ChannelView> {
    api.ward.notifications().channels(|name| may_manage_channels(by, name))
}

/// The named member, if the caller may change their channels and quiet hours.
fn editable_member(api: &Api, name: &str, by: &Actor) -> Reply<Member> {
    let member = api.ward.personnel().member(name).ok_or_else(|| StaffError::Unknown(name.into()))?;
    if may_manage_channels(by, &member.name) { Ok(member) } else { Err(channel_denied(&member.name)) }
}

async fn set_hours(
    api: &Api,
    name: &str,
    kind: HoursKind,
    typed: &str,
    by: &Actor,
) -> Reply<Option<HoursView>> {
    let hours = (!typed.trim().eq_ignore_ascii_case("off")).then(|| typed.parse::<Hours>());
    api.ward.personnel().set_hours(name, kind, hours.transpose().map_err(usage)?, by).await?;
    let timetables = api.ward.personnel().timetables();
    Ok(timetables.into_iter().find(|one| one.kind == kind && key(&one.who) == key(name.trim())))
}

/// Whether the caller may manage this member's channels. A phone accepts alarms in the member's name, so only the
/// member and users who manage staff may.
fn may_manage_channels(by: &Actor, name: &str) -> bool {
    by.is_member() && by.to_string() == name || by.role().may(Permission::Staff, DutyRelation::Other)
}

fn channel_denied(name: &str) -> ExitError {
    ErrorCode::NotAllowed
        .error(format!("not done: this may only be done by {name} (--as {name:?}) or an administrator"))
}

fn is_topic(typed: &str) -> bool {
    (1..=64).contains(&typed.len()) && typed.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
}

/// Validates an email address. Stricter than the standard, to exclude characters that are special in a header.
fn is_email_address(typed: &str) -> bool {
    let is_plain = |part: &str, more: &str| {
        part.split('.').all(|word| {
            !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || more.contains(c))
        })
    };
    let parts = typed.split_once('@').filter(|(user, _)| user.len() <= 64 && typed.len() <= 254);
    parts.is_some_and(|(user, domain)| is_plain(user, "-_+'") && is_plain(domain, "-"))
}
