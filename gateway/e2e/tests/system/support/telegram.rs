//! A mock of the Telegram Bot API and its users' phones. It stores messages and updates, and enforces the documented
//! limits.

use std::{collections::BTreeMap, sync::LazyLock, time::Duration};

use host::Clock;
use serde_json::{Value, json};

use super::mock_server::{MockRequest, MockServer};

pub(crate) const TOKEN: &str = "4071:SIMULATED-token_of_a_story";

pub(crate) type Telegram = MockServer<State>;

#[derive(Debug, Clone)]
pub(crate) struct Message {
    pub(crate) id: usize,
    pub(crate) chat: i64,
    pub(crate) text: String,
    /// The callback data of each button.
    pub(crate) buttons: Vec<String>,
    pub(crate) rang: bool,
    /// Arrival time, in Unix milliseconds.
    pub(crate) at: u64,
}

#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) messages: Vec<Message>,
    /// The API limits that the bot exceeded.
    pub(crate) broken: Vec<&'static str>,
    /// If set, every call fails with this HTTP status.
    pub(crate) fails: Option<u16>,
    pub(crate) blocked: Vec<i64>,
    /// If set, the next message gets status 429 with this delay in seconds.
    pub(crate) retry_after: Option<u64>,
    /// All requests and updates, each with the name of its type in `@grammyjs/types`.
    pub(crate) traffic: Vec<(String, Value)>,
    not_before: BTreeMap<i64, u64>,
    sent: Vec<(i64, u64)>,
    updates: Vec<Value>,
    last_update: u64,
    polls: u64,
    answers: BTreeMap<String, String>,
}

pub(crate) fn now() -> u64 {
    static CLOCK: LazyLock<Clock> = LazyLock::new(Clock::start);
    CLOCK.now().wall.0
}

fn error(code: u16, description: &str) -> (u16, Value) {
    (code, json!({"ok": false, "error_code": code, "description": description}))
}

fn ok(result: &Value) -> (u16, Value) {
    (200, json!({"ok": true, "result": result}))
}

pub(crate) fn handle_request(
    server: &Telegram,
    MockRequest { path, body, .. }: &MockRequest,
) -> (u16, Value) {
    let Some(method) = path.strip_prefix(&format!("/bot{TOKEN}/")) else { return error(401, "Unauthorized") };
    server.with(|state| state.traffic.push((format!("Opts<never>[{method:?}]"), body.clone())));
    // Echo the path, which contains the token, in the error, as a careless proxy might.
    let failure = |state: &State| state.fails.map(|code| error(code, &format!("no way to {path}")));
    if let Some(failure) = server.with(|state| failure(state)) {
        return failure;
    }
    match method {
        "getMe" => ok(&json!({"id": 4071, "is_bot": true, "first_name": "Ward", "username": "ward_bot"})),
        "getUpdates" => {
            let poll = server.with(|state| {
                state.updates.retain(|update| update["update_id"].as_u64() >= body["offset"].as_u64());
                state.polls += 1;
                state.polls
            });
            let news = server.within(Duration::from_secs(body["timeout"].as_u64().unwrap()), |state| {
                if state.polls != poll {
                    return Some(error(409, "Conflict: terminated by other getUpdates request"));
                }
                let page: Vec<_> =
                    state.updates.iter().take(body["limit"].as_u64()?.try_into().ok()?).collect();
                failure(state).or_else(|| (!page.is_empty()).then(|| ok(&json!(page))))
            });
            news.unwrap_or_else(|| ok(&json!([])))
        }
        "answerCallbackQuery" => server.with(|state| {
            let text = body["text"].as_str().unwrap();
            state.broken.extend((text.chars().count() > 200).then_some("200 characters"));
            state.answers.insert(body["callback_query_id"].as_str().unwrap().into(), text.into());
            ok(&json!(true))
        }),
        "sendMessage" | "editMessageText" => server.with(|state| state.take(body)),
        _ => error(404, "Not Found"),
    }
}

impl State {
    fn take(&mut self, body: &Value) -> (u16, Value) {
        let (chat, text, at) = (body["chat_id"].as_i64().unwrap(), body["text"].as_str().unwrap(), now());
        let row = body["reply_markup"]["inline_keyboard"][0].as_array().into_iter().flatten();
        let buttons: Vec<String> =
            row.map(|button| button["callback_data"].as_str().unwrap().into()).collect();
        let lately = |ms| self.sent.iter().filter(move |(_, then)| at.saturating_sub(*then) < ms);
        let limits = [
            (400, "4096 characters", !(1..=4_096).contains(&text.encode_utf16().count())),
            (400, "64 bytes", buttons.iter().any(|data| !(1..=64).contains(&data.len()))),
            (400, "text that is parsed", !body["parse_mode"].is_null()),
            // Telegram allows one message per second in a chat, with short bursts.
            (429, "the rate of a chat", lately(2_000).filter(|(to, _)| *to == chat).count() >= 3),
            (429, "30 a second", lately(1_000).count() >= 30),
            (429, "retry_after", self.not_before.get(&chat).is_some_and(|then| at < *then)),
        ];
        if let Some((code, limit, _)) = limits.into_iter().find(|(.., is_broken)| *is_broken) {
            self.broken.push(limit);
            return error(code, limit);
        }
        if let Some(seconds) = self.retry_after.take() {
            self.not_before.insert(chat, at + seconds * 1_000);
            let (code, mut response) = error(429, "Too Many Requests");
            response["parameters"] = json!({"retry_after": seconds});
            return (code, response);
        }
        if self.blocked.contains(&chat) {
            return error(403, "Forbidden: bot was blocked by the user");
        }
        self.sent.push((chat, at));
        let id = self.messages.len() + 1;
        if body["message_id"].is_null() {
            self.messages.push(Message {
                id,
                chat,
                text: text.into(),
                buttons,
                rang: body["disable_notification"] != true,
                at,
            });
            return ok(&json!({"message_id": id}));
        }
        match self.messages.iter_mut().find(|old| old.chat == chat && body["message_id"] == old.id) {
            None => error(400, "Bad Request: message to edit not found"),
            Some(old) if old.text == text && old.buttons == buttons => {
                error(400, "Bad Request: message is not modified")
            }
            Some(old) => {
                (old.text, old.buttons) = (text.into(), buttons);
                ok(&json!({"message_id": old.id}))
            }
        }
    }
}

/// Builds a Telegram `Chat` object. Negative ids are groups.
fn chat_object(chat: i64) -> Value {
    if chat < 0 {
        json!({"id": chat, "type": "group", "title": "Group"})
    } else {
        json!({"id": chat, "type": "private", "first_name": "Somebody"})
    }
}

fn user_object(id: i64) -> Value {
    json!({"id": id, "is_bot": false, "first_name": "Somebody"})
}

impl Telegram {
    /// Queues an update for the bot and returns its id. `what` builds the content from that id.
    fn push_update(&self, kind: &str, what: impl FnOnce(u64) -> Value) -> u64 {
        self.with(|state| {
            state.last_update += 1;
            let update = json!({"update_id": state.last_update, kind: what(state.last_update)});
            state.traffic.push(("Update".into(), update.clone()));
            state.updates.push(update);
            state.last_update
        })
    }

    pub(crate) fn send_text(&self, kind: &str, chat: i64, text: &str) {
        self.push_update(kind, |id| {
            let mut message =
                json!({"message_id": id, "date": 1, "chat": chat_object(chat), "from": user_object(chat.abs()), "text": text});
            if kind == "edited_message" {
                message["edit_date"] = 2.into();
            }
            message
        });
    }

    /// Presses a button and returns the bot's reply.
    #[track_caller]
    pub(crate) fn press_button(&self, chat: i64, user: i64, data: &str) -> String {
        let message = json!({"message_id": 1, "date": 1, "chat": chat_object(chat)});
        let press = |id: u64| json!({"id": id.to_string(), "message": message, "from": user_object(user), "chat_instance": "1", "data": data});
        let id = self.push_update("callback_query", press).to_string();
        self.wait("an answer to a button", |state| state.answers.get(&id).cloned())
    }

    /// Waits for a message in the chat that contains `part`, and returns the newest match.
    #[track_caller]
    pub(crate) fn wait_for_message(&self, chat: i64, part: &str) -> Message {
        self.wait(part, |state| {
            state.messages.iter().rfind(|one| one.chat == chat && one.text.contains(part)).cloned()
        })
    }
}
