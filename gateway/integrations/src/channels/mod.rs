//! Notification channels: alarms to staff and journal events to other programs. The ward never waits for them.
//!
//! - Staff get the current alarm state: `notified` decides what is due, `messages` formats it, `pager` sends it and `chat`
//!   handles responses.
//! - `throttle` applies each server's rate limit and backs off after rejections.
//! - `outage` and `dead_mans_switch` report failures of the gateway itself.
//! - Programs get every subscribed journal event through `webhook`.
//! - `telegram`, `ntfy`, `mail` and `http` are the transports, with shared types in `delivery`.
//!
//! This module defines the common `Channel` type and supervises the tasks.

mod chat;
pub mod dead_mans_switch;
mod delivery;
mod http;
mod mail;
mod messages;
mod notified;
mod ntfy;
mod outage;
mod pager;
mod telegram;
mod throttle;
mod webhook;

pub use self::http::{pooled_client, retry_after};

use std::{
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use gateway_api::{Api, channels::ChannelTestRequest};
use gateway_model::{exit, journal::JournalEvent, view::ChannelKind};
use gateway_store::StoreError;
use gateway_ward::{StaffCall, Ward};
use host::{exit::ExitError, lock};
use tokio::{
    sync::{mpsc, watch},
    task::{AbortHandle, JoinSet},
    time::{Instant, MissedTickBehavior, interval, sleep},
};

use self::{
    delivery::{DeliveryError, Notification, Sent},
    mail::Mail,
    ntfy::Ntfy,
    pager::Pager,
    telegram::Bot,
    throttle::{Attempt, Throttle, WHOLE_SERVER},
    webhook::Webhook,
};
use crate::channel_settings::ChannelSettings;

/// Interval between server health checks, so that an outage is detected before an alarm must be sent.
const PROBE_EVERY: Duration = Duration::from_secs(60);
const PROBE_RETRY_DELAY: Duration = Duration::from_secs(5);
/// Maximum concurrent channel tests.
const MAX_CONCURRENT_TESTS: usize = 8;

/// A configured notification server.
#[derive(Clone)]
enum Channel {
    Telegram(Arc<Bot>),
    Ntfy(Arc<Ntfy>),
    Mail(Arc<Mail>),
    Webhook(Arc<Webhook>),
}

impl Channel {
    /// Returns the channel's kind and server address.
    fn kind_and_address(&self) -> (ChannelKind, &str) {
        match self {
            Self::Telegram(bot) => (ChannelKind::Telegram, &bot.server.shown),
            Self::Ntfy(ntfy) => (ChannelKind::Ntfy, &ntfy.server.shown),
            Self::Mail(mail) => (ChannelKind::Mail, &mail.shown),
            Self::Webhook(webhook) => (ChannelKind::Webhook, &webhook.server.shown),
        }
    }

    fn display_name(&self) -> String {
        match self {
            Self::Webhook(webhook) => webhook.display_name(),
            _ => self.kind_and_address().0.to_string(),
        }
    }

    /// Locks the server's throttle. A webhook has none, because it has only one sender.
    fn throttle(&self) -> Option<MutexGuard<'_, Throttle>> {
        match self {
            Self::Telegram(bot) => Some(lock(&bot.throttle)),
            Self::Ntfy(ntfy) => Some(lock(&ntfy.throttle)),
            Self::Mail(mail) => Some(lock(&mail.throttle)),
            Self::Webhook(_) => None,
        }
    }

    /// Returns whether the caller may make this attempt now. [`Self::send`] itself never waits for the throttle.
    fn admit(&self, attempt: Attempt, to: &str) -> bool {
        self.throttle().is_none_or(|mut throttle| throttle.admit(attempt, to, Instant::now()))
    }

    /// Reads the password or token again. If it changed, rejected requests may be retried at once.
    async fn reload_secret(&self) {
        let secret = match self {
            Self::Ntfy(ntfy) => ntfy.token.as_ref(),
            Self::Mail(mail) => mail.password.as_ref(),
            Self::Telegram(_) | Self::Webhook(_) => None,
        };
        let Some(secret) = secret else { return };
        let has_changed = secret.reload().await;
        if has_changed && let Some(mut throttle) = self.throttle() {
            throttle.clear_rejections();
        }
    }

    /// Sends a notification and waits until the server confirms it or the request times out.
    async fn send(&self, to: &str, note: &Notification) -> Result<Sent, DeliveryError> {
        if let Some(mut throttle) = self.throttle() {
            throttle.start_message(Instant::now());
        }
        let result = match self {
            Self::Telegram(bot) => bot.send(to.parse().unwrap_or_default(), note).await,
            Self::Ntfy(ntfy) => ntfy.send(to, note).await,
            Self::Mail(mail) => mail.send(to, note).await,
            Self::Webhook(webhook) => webhook.send(note).await,
        };
        if let Some(mut throttle) = self.throttle() {
            throttle.finish_message(to, result.as_ref().err().map(|error| error.kind), Instant::now());
        }
        result
    }

    /// Checks the server without notifying staff and returns its response. A webhook is sent a test event.
    async fn probe(&self) -> Result<String, DeliveryError> {
        let result = match self {
            Self::Telegram(bot) => bot.name().await.map(|name| format!("the bot is @{name}")),
            Self::Ntfy(ntfy) => ntfy.probe().await,
            Self::Mail(mail) => mail.probe().await,
            Self::Webhook(_) => self.send("", &messages::test()).await.map(|sent| sent.answer),
        };
        if let Some(mut throttle) = self.throttle() {
            throttle.record_result(
                WHOLE_SERVER,
                result.as_ref().err().map(|error| error.kind),
                Instant::now(),
            );
        }
        result
    }

    /// Runs the channel's background work forever: polling, journal delivery or health checks.
    async fn run(self, api: Arc<Api>, pagers: Arc<Pagers>) {
        match &self {
            Self::Telegram(bot) => chat::listen(api, Arc::clone(bot), pagers).await,
            Self::Webhook(webhook) => webhook.follow(&api.ward).await,
            Self::Ntfy(_) | Self::Mail(_) => {
                self.check_health(|error| {
                    api.ward.notifications().report_channel(&self.display_name(), error);
                })
                .await;
            }
        }
    }

    /// Probes the server forever, and reports each error or success.
    async fn check_health(&self, mut report: impl FnMut(Option<String>)) {
        loop {
            self.reload_secret().await;
            if !self.admit(Attempt::Probe, WHOLE_SERVER) {
                sleep(PROBE_RETRY_DELAY).await;
                continue;
            }
            let error = self.probe().await.err().map(|error| error.why);
            let pause = if error.is_some() { PROBE_RETRY_DELAY } else { PROBE_EVERY };
            report(error);
            sleep(pause).await;
        }
    }
}

/// The running notification senders, one per staff member and channel.
#[derive(Default)]
struct Pagers(Mutex<Vec<(Arc<Pager>, AbortHandle)>>);

impl Pagers {
    fn all(&self) -> MutexGuard<'_, Vec<(Arc<Pager>, AbortHandle)>> {
        lock(&self.0)
    }
}

/// All notification channels.
#[expect(missing_debug_implementations, reason = "`Debug` output could leak the channels' secrets into logs")]
pub struct Channels {
    servers: Vec<Channel>,
    /// Notification senders restored from the state saved by the previous run.
    resumed: Vec<Pager>,
}

impl Channels {
    /// Validates the channel settings and reads their files, without connecting to any server.
    ///
    /// # Errors
    /// If a setting is invalid or names an unreadable file.
    pub fn of(
        ChannelSettings { telegram, ntfy, mail, webhooks }: &ChannelSettings,
    ) -> Result<Self, ExitError> {
        let telegram = telegram
            .iter()
            .map(|one| ("[telegram]".into(), Bot::of(one).map(Arc::new).map(Channel::Telegram)));
        let ntfy = ntfy.iter().map(|one| ("[ntfy]".into(), Ntfy::of(one).map(Arc::new).map(Channel::Ntfy)));
        let mail = mail.iter().map(|one| ("[mail]".into(), Mail::of(one).map(Arc::new).map(Channel::Mail)));
        let webhooks = (1..).zip(webhooks).map(|(number, one)| {
            (format!("[[webhook]] number {number}"), Webhook::of(one).map(Arc::new).map(Channel::Webhook))
        });
        let mut servers = Vec::<Channel>::new();
        for (table, server) in telegram.chain(ntfy).chain(mail).chain(webhooks) {
            let wrong = |why: String| exit::configuration(format!("{table}: {why}"));
            let server = server.map_err(wrong)?;
            if servers.iter().any(|other| other.display_name() == server.display_name()) {
                return Err(wrong("two webhooks have the same name; give each a unique name".into()));
            }
            servers.push(server);
        }
        Ok(Self { servers, resumed: Vec::new() })
    }

    /// Loads each channel's saved state. A new webhook starts at the end of the journal.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn open(mut self, ward: &Ward) -> Result<Self, StoreError> {
        for server in &self.servers {
            if let Channel::Webhook(webhook) = server {
                webhook.join(ward).await?;
            }
        }
        for contact in ward.notifications().contacts() {
            let of = contact.clone();
            let saved_state = ward.store().read(move |view| view.delivery_state(&of)).await?;
            self.resumed.extend(Pager::new(ward, &self.servers, contact, &saved_state));
        }
        Ok(self)
    }

    /// Lists these servers in the ward's status, in place of any others.
    pub(crate) fn announce(&self, ward: &Ward) {
        ward.report_health(|health| {
            health.clear_channel_servers();
            for server in &self.servers {
                let (kind, address) = server.kind_and_address();
                health.add_channel_server(&server.display_name(), kind, address);
            }
        });
    }

    /// Checks that every server responds.
    pub(crate) async fn probe(&self) -> Result<(), String> {
        for server in &self.servers {
            server.probe().await.map_err(|error| error.why)?;
        }
        Ok(())
    }

    /// Runs all channels, and returns only if one of their tasks panics. `is_start` is false after a change of settings.
    pub async fn run(mut self, api: Arc<Api>, is_start: bool) {
        *lock(&api.chats.bot_name) = None;
        if self.servers.is_empty() {
            return std::future::pending().await;
        }
        let (ward, pagers, mut tasks) = (&api.ward, Arc::<Pagers>::default(), JoinSet::new());
        for server in &self.servers {
            tasks.spawn(server.clone().run(Arc::clone(&api), Arc::clone(&pagers)));
        }
        tasks.spawn(outage::report_downtime(Arc::clone(ward), self.servers.clone(), is_start));
        let ((asking, mut trials), mut testing) = (mpsc::channel(MAX_CONCURRENT_TESTS), JoinSet::new());
        *lock(&api.chats.trials) = Some(asking);
        let (calls, mut events) =
            (watch::Sender::<Option<Arc<[StaffCall]>>>::new(None), ward.subscribe_to_journal());
        let mut second = interval(Duration::from_secs(1));
        second.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = second.tick() => {}
                happened = events.recv() => {
                    if !matches!(happened, Ok(JournalEvent::Alarm { .. } | JournalEvent::Channel { .. } | JournalEvent::Staff { .. })) {
                        continue;
                    }
                    // Skip the queued events: one read of the ward's state covers them all.
                    events = events.resubscribe();
                }
                Some(trial) = trials.recv(), if testing.len() < MAX_CONCURRENT_TESTS => {
                    testing.spawn(test_channel(Arc::clone(ward), self.servers.clone(), trial));
                }
                Some(_) = testing.join_next() => {}
                Some(ended) = tasks.join_next() => if !ended.is_err_and(|error| error.is_cancelled()) { return },
            }
            let (contacts, mut running) = (ward.notifications().contacts(), pagers.all());
            running
                .extract_if(.., |(pager, _)| !contacts.contains(&pager.contact))
                .for_each(|(_, task)| task.abort());
            if !contacts.is_empty() {
                calls.send_replace(ward.notifications().calls().map(Arc::from));
            }
            for contact in contacts {
                if running.iter().any(|(pager, _)| pager.contact == contact) {
                    continue;
                }
                let resumed = self.resumed.extract_if(.., |pager| pager.contact == contact).next();
                if let Some(pager) =
                    resumed.or_else(|| Pager::new(ward, &self.servers, contact, "")).map(Arc::new)
                {
                    let task = tasks.spawn(Arc::clone(&pager).run(Arc::clone(&api), calls.subscribe()));
                    running.push((pager, task));
                }
            }
        }
    }
}

/// Runs one test for `gateway channel test`.
async fn test_channel(ward: Arc<Ward>, servers: Vec<Channel>, (view, answer): ChannelTestRequest) {
    let is_it = |server: &&Channel| {
        server.kind_and_address().0 == view.kind
            && (view.who.is_some() || server.display_name() == view.channel)
    };
    let Some(server) = servers.iter().find(is_it) else { return };
    server.reload_secret().await;
    let answered = match view.who.and(view.address) {
        Some(to) => server.send(&to, &messages::test()).await.map(|sent| sent.answer),
        None => server.probe().await,
    };
    let answered = answered.map_err(|error| error.why);
    // The Telegram test does not prove that button presses arrive, so `chat` reports that channel's health.
    if view.channel != ChannelKind::Telegram.to_string() {
        ward.notifications().report_channel(&view.channel, answered.clone().err());
    }
    answer.send(answered).ok();
}
