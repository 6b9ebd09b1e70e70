//! Alarms to phones, and the journal to other programs. Nothing waits for any of it.
//!
//! - people are told the state: `told` says what is due, `pager` brings it, `words` says it; `chat` hears what they answer
//! - programs are told every row of the journal: `webhook`
//! - the other sides: `telegram`, `ntfy`, `mail`, over `http`; what they share is `wire`
//!
//! Here: the one `Channel` that they all are, and who runs beside whom.

mod chat;
mod http;
mod mail;
mod ntfy;
mod pager;
mod telegram;
mod told;
mod webhook;
mod wire;
mod words;

use std::{
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use gateway_api::{Api, channels::Trial};
use gateway_model::{exit, journal::JournalEvent, view::ChannelKind};
use gateway_store::StoreError;
use gateway_ward::{Calling, Ward};
use host::{exit::Stop, lock};
use tokio::{
    sync::{mpsc, watch},
    task::{AbortHandle, JoinSet},
    time::{MissedTickBehavior, interval, sleep},
};

use self::{
    mail::Mail,
    ntfy::Ntfy,
    pager::Pager,
    telegram::Bot,
    webhook::Webhook,
    wire::{DeliveryError, Note, Sent},
};
use crate::channel_settings::ChannelSettings;

/// How often a server is asked whether it is there: nobody shall learn by an alarm that it is not.
const PROBE_EVERY: Duration = Duration::from_secs(60);
const PROBE_AGAIN: Duration = Duration::from_secs(5);
/// Tests at once.
const TRIALS: usize = 8;

/// A server of the settings.
#[derive(Clone)]
enum Channel {
    Telegram(Arc<Bot>),
    Ntfy(Arc<Ntfy>),
    Mail(Arc<Mail>),
    Webhook(Arc<Webhook>),
}

impl Channel {
    /// Its kind and its host.
    fn place(&self) -> (ChannelKind, &str) {
        match self {
            Self::Telegram(bot) => (ChannelKind::Telegram, &bot.server.shown),
            Self::Ntfy(ntfy) => (ChannelKind::Ntfy, &ntfy.server.shown),
            Self::Mail(mail) => (ChannelKind::Mail, &mail.shown),
            Self::Webhook(webhook) => (ChannelKind::Webhook, &webhook.server.shown),
        }
    }

    fn called(&self) -> String {
        match self {
            Self::Webhook(webhook) => webhook.called(),
            _ => self.place().0.to_string(),
        }
    }

    /// Returns when the other side has confirmed it, or is silent for `wire::PATIENCE`.
    async fn send(&self, to: &str, note: &Note) -> Result<Sent, DeliveryError> {
        match self {
            Self::Telegram(bot) => bot.send(to.parse().unwrap_or_default(), note).await,
            Self::Ntfy(ntfy) => ntfy.send(to, note).await,
            Self::Mail(mail) => mail.send(to, note).await,
            Self::Webhook(webhook) => webhook.send(note).await,
        }
    }

    /// Tries the server alone, and says what it answered. A webhook can only be sent something.
    async fn probe(&self) -> Result<String, DeliveryError> {
        match self {
            Self::Telegram(bot) => bot.name().await.map(|name| format!("the bot is @{name}")),
            Self::Ntfy(ntfy) => ntfy.probe().await,
            Self::Mail(mail) => mail.probe().await,
            Self::Webhook(_) => self.send("", &words::test()).await.map(|sent| sent.answer),
        }
    }

    /// Never returns.
    async fn run(self, api: Arc<Api>, pagers: Arc<Pagers>) {
        match &self {
            Self::Telegram(bot) => chat::listen(api, Arc::clone(bot), pagers).await,
            Self::Webhook(webhook) => webhook.follow(&api.ward).await,
            Self::Ntfy(_) | Self::Mail(_) => loop {
                let trouble = self.probe().await.err().map(|trouble| trouble.why);
                let pause = if trouble.is_some() { PROBE_AGAIN } else { PROBE_EVERY };
                api.ward.notifications().report_channel(&self.called(), trouble);
                sleep(pause).await;
            },
        }
    }
}

/// Those that run.
#[derive(Default)]
struct Pagers(Mutex<Vec<(Arc<Pager>, AbortHandle)>>);

impl Pagers {
    fn all(&self) -> MutexGuard<'_, Vec<(Arc<Pager>, AbortHandle)>> {
        lock(&self.0)
    }
}

/// All of a settings file.
#[expect(missing_debug_implementations, reason = "its content must not reach a log")]
pub struct Channels {
    servers: Vec<Channel>,
    /// With what they remembered when the gateway ended.
    resumed: Vec<Pager>,
}

impl Channels {
    /// Checks the settings and reads their files. Nobody is called yet.
    ///
    /// # Errors
    /// If a setting is invalid or names an unreadable file.
    pub fn of(ChannelSettings { telegram, ntfy, mail, webhooks }: &ChannelSettings) -> Result<Self, Stop> {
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
            if servers.iter().any(|other| other.called() == server.called()) {
                return Err(wrong("an earlier one has this name; choose another".into()));
            }
            servers.push(server);
        }
        Ok(Self { servers, resumed: Vec::new() })
    }

    /// Finds where each was; a new webhook begins now.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn open(mut self, ward: &Ward) -> Result<Self, StoreError> {
        for server in &self.servers {
            ward.report_health(|health| {
                health.add_channel_server(&server.called(), server.place().0, server.place().1);
            });
            if let Channel::Webhook(webhook) = server {
                webhook.join(ward).await?;
            }
        }
        for contact in ward.notifications().contacts() {
            let of = contact.clone();
            let told = ward.store().read(move |view| view.told(&of)).await?;
            self.resumed.extend(Pager::new(ward, &self.servers, contact, &told));
        }
        Ok(self)
    }

    /// Returns only when a part of it has panicked.
    pub async fn run(mut self, api: Arc<Api>) {
        let (ward, pagers, mut tasks) = (&api.ward, Arc::<Pagers>::default(), JoinSet::new());
        for server in &self.servers {
            tasks.spawn(server.clone().run(Arc::clone(&api), Arc::clone(&pagers)));
        }
        let ((asking, mut trials), mut testing) = (mpsc::channel(TRIALS), JoinSet::new());
        api.chats.trials.set(asking).ok();
        let (calls, mut happenings) = (watch::Sender::<Option<Arc<[Calling]>>>::new(None), ward.happenings());
        let mut second = interval(Duration::from_secs(1));
        second.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = second.tick() => {}
                happened = happenings.recv() => {
                    if !matches!(happened, Ok(JournalEvent::Alarm { .. } | JournalEvent::Channel { .. } | JournalEvent::Staff { .. })) {
                        continue;
                    }
                    // One look at the ward does for all that wait.
                    happenings = happenings.resubscribe();
                }
                Some(trial) = trials.recv(), if testing.len() < TRIALS => {
                    testing.spawn(try_out(Arc::clone(ward), self.servers.clone(), trial));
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
                    let task = tasks.spawn(Arc::clone(&pager).run(Arc::clone(ward), calls.subscribe()));
                    running.push((pager, task));
                }
            }
        }
    }
}

/// `gateway channel test`.
async fn try_out(ward: Arc<Ward>, servers: Vec<Channel>, (view, answer): Trial) {
    let is_it = |server: &&Channel| {
        server.place().0 == view.kind && (view.who.is_some() || server.called() == view.channel)
    };
    let Some(server) = servers.iter().find(is_it) else { return };
    let answered = match view.who.and(view.address) {
        Some(to) => server.send(&to, &words::test()).await.map(|sent| sent.answer),
        None => server.probe().await,
    };
    let answered = answered.map_err(|trouble| trouble.why);
    // That a bot has a name does not say that its buttons are heard: `chat` knows that.
    if view.channel != ChannelKind::Telegram.to_string() {
        ward.notifications().report_channel(&view.channel, answered.clone().err());
    }
    answer.send(answered).ok();
}
