//! Handles the Telegram bot's button presses, commands and sign-in codes. Every action goes through the API as the
//! chat's staff member.

use std::{sync::Arc, time::Duration};

use gateway_api::{Api, channels::is_code};
use gateway_model::{
    actor::Actor,
    exit,
    journal::{JournalEvent, ViewedData},
    request::Request,
    time,
    view::{AlarmView, ChannelKind, EntryView, PatientView},
};
use gateway_ward::personal_channel_name;
use governor::{DefaultDirectRateLimiter, DefaultKeyedRateLimiter, RateLimiter};
use host::exit::ExitError;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, sleep_until},
};

use super::{
    Pagers,
    delivery::{DeliveryError, FailureKind, Notification, backoff},
    messages,
    messages::Recipient,
    notified::{ACCEPT_ACTION, ESCALATE_ACTION, may_escalate},
    pager::Pager,
    telegram::{BLOCKED, Bot, CONFLICT, UPDATES, quota},
};

/// Alarm buttons are invalidated after this long without a successful poll. Presses have no timestamp, and a delayed
/// one could assign an alarm to a staff member who is no longer available.
const STALE: Duration = Duration::from_secs(60);
/// Minimum interval between two empty polls.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Maximum replies in flight; further replies are dropped.
const MAX_PENDING_REPLIES: usize = 64;
const LOG_LINES: u32 = 15;

struct Chats {
    api: Arc<Api>,
    bot: Arc<Bot>,
    pagers: Arc<Pagers>,
    replies: JoinSet<()>,
    /// Rate limit for staff commands, whose replies share a chat's one message per second with alarms.
    commands: DefaultKeyedRateLimiter<i64>,
    /// Rate limit for each unknown chat's messages, including its sign-in attempts.
    tries: DefaultKeyedRateLimiter<i64>,
    /// Rate limit for replies to all unknown chats combined. The next field rate-limits the journal entries for these
    /// refusals.
    refusal_replies: DefaultDirectRateLimiter,
    refusals_noted: DefaultDirectRateLimiter,
    unnoted: u64,
}

/// Polls Telegram and handles its updates forever.
pub(super) async fn listen(api: Arc<Api>, bot: Arc<Bot>, pagers: Arc<Pagers>) {
    let seconds = Duration::from_secs;
    let (ward, channel) = (Arc::clone(&api.ward), ChannelKind::Telegram.to_string());
    let mut chats = Chats {
        api,
        bot,
        pagers,
        replies: JoinSet::new(),
        commands: RateLimiter::keyed(quota(5, seconds(3))),
        tries: RateLimiter::keyed(quota(5, seconds(180))),
        refusal_replies: RateLimiter::direct(quota(10, seconds(1))),
        refusals_noted: RateLimiter::direct(quota(10, seconds(300))),
        unnoted: 0,
    };
    let (mut offset, mut failures, mut heard, mut waits) = (None, 0_u32, ward.now().mono, false);
    loop {
        let began = Instant::now();
        let updates = match chats.poll(offset, waits).await {
            Ok(updates) => updates,
            Err(DeliveryError { why, kind, wait, code }) => {
                // If another program was polling the same bot, retry with a long poll: one that returns immediately
                // would not detect that the conflict persists.
                (failures, waits) = (failures.saturating_add(1), code == Some(CONFLICT));
                ward.notifications().report_channel(&channel, Some(why));
                let longest_s = if kind == FailureKind::Login { 300 } else { 4 };
                sleep(wait.max(backoff(failures, longest_s))).await;
                continue;
            }
        };
        ward.notifications().report_channel(&channel, None);
        host::lock(&chats.bot.throttle).clear_rejections();
        let now = ward.now().mono;
        if now.since(heard) > STALE {
            chats.pagers.all().iter().for_each(|(pager, _)| pager.notified().invalidate_buttons());
        }
        // Send an offset only to confirm updates. Telegram renumbers after a week of inactivity, and a stale offset
        // would hide all new updates.
        let last = updates.iter().filter_map(|update| update.get("update_id")?.as_i64()).max();
        (offset, failures, heard, waits) = (last.map(|last| last.saturating_add(1)), 0, now, true);
        for update in &updates {
            chats.handle_update(update).await;
        }
        chats.tidy();
        if offset.is_none() {
            sleep_until(began + MIN_POLL_INTERVAL).await;
        }
    }
}

fn text<'a>(of: &'a Value, path: &str) -> &'a str {
    of.pointer(path).and_then(Value::as_str).unwrap_or_default()
}

impl Chats {
    async fn poll(&self, offset: Option<i64>, waits: bool) -> Result<Vec<Value>, DeliveryError> {
        if self.api.ward.failover().replaced_since().is_some() {
            return Err(DeliveryError::new(
                "this gateway is superseded, so only the current primary uses the bot",
            ));
        }
        if host::lock(&self.api.chats.bot_name).is_none() {
            let name = self.bot.name().await?;
            *host::lock(&self.api.chats.bot_name) = Some(name);
        }
        self.bot.updates(offset, waits).await
    }

    async fn handle_update(&mut self, update: &Value) {
        let mut kinds = UPDATES.into_iter();
        let Some((kind, what)) = kinds.find_map(|kind| Some((kind, update.get(kind)?))) else { return };
        let place = what.get("chat").or_else(|| what.pointer("/message/chat")).unwrap_or(&Value::Null);
        let (chat, from) =
            (place.get("id").and_then(Value::as_i64), what.pointer("/from/id").and_then(Value::as_i64));
        let Some(chat) = chat.or(from) else { return };
        // Accept only private chats: in a group, any member could read alarms and press buttons.
        let is_private = text(place, "/type") == "private" && from == Some(chat);
        let member = self.api.chat_actor(chat).filter(|_| is_private);
        let reader = |by: &Actor, names| Recipient {
            name: by.to_string(),
            names,
            kind: ChannelKind::Telegram,
            web: None,
            now: self.api.ward.now().wall,
        };
        let member = member.map(|(by, names)| (reader(&by, names), by));
        let message = text(what, "/text");
        let (command, rest) = message.trim().split_once(' ').unwrap_or_else(|| (message.trim(), ""));
        let command = command.split('@').next().unwrap_or_default().to_lowercase();
        match (kind, member) {
            ("callback_query", member) => {
                let (response, is_bad) = match member {
                    Some((reader, by)) => self.press(chat, text(what, "/data"), &reader, &by).await,
                    None if self.refuse(chat, "button pressed in a chat that is not signed in") => {
                        ("Nothing was done: this chat is not signed in.".into(), true)
                    }
                    None => return,
                };
                let (bot, query) = (Arc::clone(&self.bot), text(what, "/id").chars().take(64).collect());
                self.spawn_reply(async move { bot.answer(query, &response, is_bad).await });
            }
            ("my_chat_member", Some((reader, _))) => {
                let error = (text(what, "/new_chat_member/status") == "kicked").then(|| BLOCKED.into());
                let channel = personal_channel_name(&reader.name, ChannelKind::Telegram);
                self.api.ward.notifications().report_channel(&channel, error);
            }
            ("message", member) if is_private && command == "/start" && !rest.is_empty() => {
                self.sign_in(chat, rest, member.map(|(_, by)| by)).await;
            }
            ("message", None) if is_private && is_code(message) => self.sign_in(chat, message, None).await,
            (_, Some(_)) if self.commands.check_key(&chat).is_err() => {}
            ("edited_message", Some(_)) => {
                self.send_text(chat, "Edited messages are ignored. Send a new message instead.".into());
            }
            (_, Some((reader, by))) => {
                let (api, bot, rest) = (Arc::clone(&self.api), Arc::clone(&self.bot), rest.trim().to_owned());
                self.spawn_reply(async move {
                    let response = run_command(&api, &command, &rest, &reader, &by).await;
                    let text = response.unwrap_or_else(|stop| format!("The command failed: {stop}"));
                    bot.send(chat, &Notification { text, ..Notification::default() }).await.ok();
                });
            }
            (_, None) if !is_private => _ = self.refuse(chat, "group chats are not allowed"),
            (_, None) => {
                let may_answer = self.refuse(chat, "the chat is not signed in");
                if may_answer && kind == "message" && self.tries.check_key(&chat).is_ok() {
                    let hint =
                        "This chat is not signed in. If you work here, ask for a code and send: /start CODE";
                    self.send_text(chat, hint.into());
                }
            }
        }
    }

    async fn sign_in(&mut self, chat: i64, code: &str, before: Option<Actor>) {
        if self.tries.check_key(&chat).is_err() {
            self.refuse(chat, "too many sign-in attempts");
            return;
        }
        let response = match (self.api.sign_in(chat, code).await, before) {
            (Ok(Some(by)), _) => format!("This chat is signed in as {by}.\n{}", messages::HELP),
            (Err(_), _) => {
                "Not signed in: the gateway cannot write to its disk. Ask for a new code later.".into()
            }
            (Ok(None), Some(by)) => {
                format!("This code is wrong, already used or expired. This chat stays signed in as {by}.")
            }
            (Ok(None), None) if self.refuse(chat, "wrong sign-in code") => {
                "This code is wrong, already used or expired. Ask for a new sign-in code.".into()
            }
            (Ok(None), None) => return,
        };
        self.send_text(chat, response);
    }

    /// Performs a button's action if the button is still valid. Returns the reply text and whether the press was
    /// rejected.
    async fn press(&self, chat: i64, data: &str, reader: &Recipient, by: &Actor) -> (String, bool) {
        let read = || match data.splitn(4, ':').collect::<Vec<_>>()[..] {
            [what @ (ACCEPT_ACTION | ESCALATE_ACTION), alarm, began, ticket] => {
                Some((what, alarm.parse().ok()?, began.parse().ok()?, ticket))
            }
            _ => None,
        };
        let Some((what, alarm, began, ticket)) = read() else {
            return ("Nothing was done: the gateway does not recognise this button.".into(), true);
        };
        let calls = self.api.ward.notifications().calls().unwrap_or_default();
        let call = calls.iter().find(|call| (call.alarm.alarm, call.began.0) == (alarm, began));
        let Some(call) = call.filter(|_| by.role().is_clinical()) else {
            return ("This alarm is closed.".into(), true);
        };
        let with = reader.response_status(&call.alarm);
        if what == ACCEPT_ACTION && call.alarm.owner.is_some()
            || what == ESCALATE_ACTION && !may_escalate(call, &reader.name)
        {
            return (format!("{with}."), call.alarm.owner.as_ref() != Some(&reader.name));
        }
        let spends_ticket = |pager: &Pager| {
            pager.contact.kind == ChannelKind::Telegram
                && pager.contact.address == chat.to_string()
                && pager.notified().redeem_ticket((alarm, began), ticket)
        };
        if !self.pagers.all().iter().any(|(pager, _)| spends_ticket(pager)) {
            return (format!("Nothing was done: this button has expired. {with}. Press again."), true);
        }
        let request = if what == ACCEPT_ACTION {
            Request::TakeAlarm { alarm, name: None }
        } else {
            Request::PassAlarm { alarm, name: None }
        };
        match call_api::<AlarmView>(&self.api, request, by).await {
            Ok(now) if what == ACCEPT_ACTION => (format!("{}.", reader.response_status(&now)), false),
            Ok(now) => (format!("Escalated. {}.", reader.response_status(&now)), false),
            Err(stop) if stop.code() == Some("over") => ("This alarm is closed.".into(), true),
            Err(stop) => (format!("Nothing was done: {stop}"), true),
        }
    }

    /// Journals a refusal, or only counts it when rate-limited. Returns whether a reply may be sent.
    fn refuse(&mut self, chat: i64, why: &str) -> bool {
        if self.unnoted == 0 && self.refusals_noted.check().is_ok() {
            let source = format!("Telegram chat {chat}");
            self.api.ward.log_event(JournalEvent::Refused { source, client: None, reason: why.into() });
        } else {
            self.unnoted += 1;
        }
        self.refusal_replies.check().is_ok()
    }

    fn send_text(&mut self, chat: i64, text: String) {
        let bot = Arc::clone(&self.bot);
        self.spawn_reply(async move {
            drop(bot.send(chat, &Notification { text, ..Notification::default() }).await);
        });
    }

    /// Sends a reply in the background, so that it cannot delay other users' button presses.
    fn spawn_reply(&mut self, reply: impl Future<Output = ()> + Send + 'static) {
        while self.replies.try_join_next().is_some() {}
        if self.replies.len() < MAX_PENDING_REPLIES {
            self.replies.spawn(reply);
        }
    }

    fn tidy(&mut self) {
        self.commands.retain_recent();
        self.tries.retain_recent();
        if self.unnoted > 0 && self.refusals_noted.check().is_ok() {
            self.api.ward.log_event(JournalEvent::MoreRefused { count: std::mem::take(&mut self.unnoted) });
        }
    }
}

async fn call_api<T: DeserializeOwned>(api: &Api, request: Request, by: &Actor) -> Result<T, ExitError> {
    let answer = api.carry_out(request, by).await?;
    serde_json::from_value(answer).map_err(exit::failed)
}

async fn run_command(
    api: &Api,
    command: &str,
    rest: &str,
    reader: &Recipient,
    by: &Actor,
) -> Result<String, ExitError> {
    let beds = || call_api::<Vec<PatientView>>(api, Request::Patients {}, by);
    let alarms = |past| call_api::<Vec<AlarmView>>(api, Request::Alarms { past, patient: None }, by);
    Ok(match command {
        "/status" => messages::status(
            &call_api(api, Request::Status {}, by).await?,
            &alarms(None).await?,
            &beds().await?,
            api.ward.personnel().is_on_duty(&reader.name, None),
            reader,
        ),
        "/bed" => {
            let mut beds = beds().await?;
            beds.retain(|bed| {
                !messages::matches_bed(bed, rest, reader)
                    || api.check_and_audit_read(&bed.id, ViewedData::Vitals, by)
            });
            messages::beds(&beds, rest, reader)
        }
        "/log" => match call_api::<Vec<EntryView>>(api, Request::Journal { last: LOG_LINES }, by).await {
            Ok(rows) => rows.iter().map(|row| journal_line(row, reader)).collect::<Vec<_>>().join("\n"),
            // Only administrators may read the journal; other staff get the alarm history.
            Err(_) => messages::log(&alarms(Some(LOG_LINES)).await?, &beds().await?, reader),
        },
        "/help" | "/start" => format!("This chat is signed in as {by}.\n{}", messages::HELP),
        _ => format!(
            "Nothing was done: this chat is automated, and staff do not read it. To accept an alarm, press its button.\n{}",
            messages::HELP
        ),
    })
}

fn journal_line(EntryView { time, happening, .. }: &EntryView, reader: &Recipient) -> String {
    // Omit free text, which could contain a patient's name.
    let text = match happening {
        JournalEvent::Alert { .. } if !reader.names => "an alert was sent".into(),
        JournalEvent::Access { patient, by, .. } if !reader.names => {
            format!("access to {patient}, by {by}; for details, run: gateway journal")
        }
        _ => happening.sentence(|device| format!("{:.8}", device.to_string())).1,
    };
    format!("{} {text}", time::shortly(time, reader.now))
}
