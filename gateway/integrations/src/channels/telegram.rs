//! Telegram's Bot API, within its limits: <https://core.telegram.org/bots/api>. No text is ever sent with a `parse_mode`.

use std::{num::NonZeroU32, time::Duration};

use governor::{DefaultDirectRateLimiter, DefaultKeyedRateLimiter, Quota, RateLimiter};
use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::{
    http::Server,
    wire::{DeliveryError, Note, PATIENCE, Sent, quote, secret},
};
use crate::channel_settings::TelegramSettings;

const API: &str = "https://api.telegram.org";
/// Of a message and of the answer to a button, in UTF-16 units.
const LONGEST_TEXT: usize = 4_096;
const LONGEST_ANSWER: usize = 200;
/// For how long Telegram holds a poll while nothing happens.
const POLL_S: u32 = 20;
/// Below its 30 messages a second for all chats together; a chat gets one.
const BETWEEN_ANY: Duration = Duration::from_millis(40);
/// The kinds that are asked for.
pub(super) const UPDATES: [&str; 4] = ["callback_query", "message", "edited_message", "my_chat_member"];
/// The error code when another program polls the same bot.
pub(super) const CONFLICT: u64 = 409;
pub(super) const BLOCKED: &str = "the bot is blocked in that chat; unblock it in Telegram";

pub(super) struct Bot {
    pub(super) server: Server,
    token: Zeroizing<String>,
    of_chat: DefaultKeyedRateLimiter<i64>,
    of_all: DefaultDirectRateLimiter,
}

/// So many at once, and then one in each period.
pub(super) fn quota(at_once: u32, period: Duration) -> Quota {
    let quota = Quota::with_period(period).unwrap_or(const { Quota::per_second(NonZeroU32::MIN) });
    quota.allow_burst(NonZeroU32::new(at_once).unwrap_or(NonZeroU32::MIN))
}

impl Bot {
    pub(super) fn of(settings: &TelegramSettings) -> Result<Self, String> {
        let TelegramSettings { token_file, api, ca, proxy, allow_plain } = settings;
        let token = secret("token_file", token_file)?;
        let is_token = token.split_once(':').is_some_and(|(bot, rest)| {
            bot.parse::<u64>().is_ok()
                && !rest.is_empty()
                && rest.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
        });
        if !is_token {
            return Err("token_file must have what @BotFather gave: digits, a colon, letters".into());
        }
        let api = api.as_ref().map_or(API, |api| &api.0);
        Ok(Self {
            server: Server::of("api", api, ca.as_deref(), proxy.as_ref(), *allow_plain)?,
            token,
            of_chat: RateLimiter::keyed(quota(1, Duration::from_secs(1))),
            of_all: RateLimiter::direct(quota(1, BETWEEN_ANY)),
        })
    }

    /// Calls a method and returns its `result`.
    async fn call(&self, method: &str, params: Value, patience: Duration) -> Result<Value, DeliveryError> {
        let (path, body) =
            (Zeroizing::new(format!("/bot{}/{method}", *self.token)), serde_json::to_vec(&params).ok());
        let answer = self.server.ask(&path, &[], body, patience).await?;
        let mut said: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
        if answer.status.is_success() && said.get("ok") == Some(&Value::Bool(true)) {
            return Ok(said.get_mut("result").map(Value::take).unwrap_or_default());
        }
        let Some(code) = said.get("error_code").and_then(Value::as_u64) else {
            return Err(answer.trouble("that is not Telegram's way; check api in the settings"));
        };
        let hidden = self.token.split_once(':').map_or("", |(_, secret)| secret);
        let words = quote(said.get("description").and_then(Value::as_str).unwrap_or_default(), &[hidden]);
        let what = match code {
            401 | 404 => {
                "the token is wrong; put the one from @BotFather into token_file, and start the gateway again"
            }
            403 => BLOCKED,
            CONFLICT => {
                "another program reads this bot's answers, so buttons fail; give each gateway a bot of its own"
            }
            429 => "Telegram wants fewer messages; it is tried again when it says",
            _ => "Telegram refuses; it is tried again",
        };
        let wait = said.pointer("/parameters/retry_after").and_then(Value::as_u64).or(answer.retry_after);
        Err(DeliveryError {
            code: Some(code),
            ..DeliveryError::new(format!("{what} ({code} {words})")).waiting(wait)
        })
    }

    /// Its name, without the `@`.
    pub(super) async fn name(&self) -> Result<String, DeliveryError> {
        let me = self.call("getMe", json!({}), PATIENCE).await?;
        let is_name =
            |name: &&str| name.len() <= 64 && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let name = me.get("username").and_then(Value::as_str).filter(is_name);
        name.map(str::to_owned)
            .ok_or_else(|| DeliveryError::new("the bot has no name; check api in the settings"))
    }

    pub(super) async fn send(&self, chat: i64, note: &Note) -> Result<Sent, DeliveryError> {
        self.of_chat.until_key_ready(&chat).await;
        self.of_all.until_ready().await;
        let text = cut(format!("{}\n{}", note.title, note.text).trim(), LONGEST_TEXT);
        let row: Vec<Value> =
            note.buttons.iter().map(|(label, data)| json!({"text": label, "callback_data": data})).collect();
        let buttons = json!({"inline_keyboard": Vec::from_iter((!row.is_empty()).then_some(row))});
        let preview = json!({"is_disabled": true});
        if let Some(message) = note.replaces {
            let params = json!({
                "chat_id": chat, "message_id": message, "text": text, "link_preview_options": preview, "reply_markup": buttons,
            });
            return match self.call("editMessageText", params, PATIENCE).await {
                // It says so already, or was deleted: no other try ends otherwise.
                Ok(_) | Err(DeliveryError { code: Some(400), .. }) => {
                    Ok(Sent { message, answer: String::new() })
                }
                Err(trouble) => Err(trouble),
            };
        }
        let params = json!({
            "chat_id": chat, "text": text, "link_preview_options": preview, "reply_markup": buttons,
            "protect_content": true, "disable_notification": note.rings.is_none(),
        });
        let sent = self.call("sendMessage", params, PATIENCE).await?;
        let message = sent.get("message_id").and_then(Value::as_i64).and_then(|id| i32::try_from(id).ok());
        let message = message
            .ok_or_else(|| DeliveryError::new("Telegram's answer names no message; it is tried again"))?;
        Ok(Sent { message, answer: format!("Telegram has it as message {message}") })
    }

    /// Says what came of a button; `is_bad`: so that it has to be tapped away. One that is too old takes no answer.
    pub(super) async fn answer(&self, query: String, text: &str, is_bad: bool) {
        let params =
            json!({"callback_query_id": query, "text": cut(text, LONGEST_ANSWER), "show_alert": is_bad});
        self.call("answerCallbackQuery", params, PATIENCE).await.ok();
    }

    /// What people did, from `offset` on; Telegram forgets all before it. Each is left as JSON, so that one that cannot be read costs
    /// no other.
    pub(super) async fn updates(
        &self,
        offset: Option<i64>,
        waits: bool,
    ) -> Result<Vec<Value>, DeliveryError> {
        const PAGE: u32 = 20;
        self.of_chat.retain_recent();
        let wait = if waits { POLL_S } else { 0 };
        let params = json!({"offset": offset.unwrap_or_default(), "limit": PAGE, "timeout": wait, "allowed_updates": UPDATES});
        match self.call("getUpdates", params, PATIENCE + Duration::from_secs(POLL_S.into())).await? {
            Value::Array(updates) => Ok(updates.into_iter().take(PAGE as usize).collect()),
            _ => Err(DeliveryError::new("Telegram's answer is no list; check api in the settings")),
        }
    }
}

/// At most so many UTF-16 units, and no half of a line where there are several: `SpO2 9` is not `SpO2 97`.
fn cut(text: &str, most: usize) -> String {
    const MORE: &str = "\n(and more)";
    if text.encode_utf16().count() <= most {
        return text.into();
    }
    let mut units = MORE.len();
    let fits = |c: &char| {
        units += c.len_utf16();
        units <= most
    };
    let begin: String = text.chars().take_while(fits).collect();
    begin.rsplit_once('\n').map_or(&*begin, |(lines, _)| lines).to_owned() + MORE
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_text_ends_at_a_line_within_telegrams_limit() {
        let said = cut(&"🫀 SpO2 97\n".repeat(999), LONGEST_TEXT);
        assert!((LONGEST_TEXT - 11..=LONGEST_TEXT).contains(&said.encode_utf16().count()));
        assert!(said.ends_with("SpO2 97\n(and more)"));
        assert!(cut(&"🫀".repeat(101), LONGEST_ANSWER).encode_utf16().count() <= LONGEST_ANSWER);
    }
}
