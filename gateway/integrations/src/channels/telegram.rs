//! A rate-limited client for Telegram's Bot API: <https://core.telegram.org/bots/api>. Text is sent without a
//! `parse_mode`, so it is never interpreted as markup.

use std::{num::NonZeroU32, sync::Mutex, time::Duration};

use governor::{DefaultDirectRateLimiter, DefaultKeyedRateLimiter, Quota, RateLimiter};
use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::{
    delivery::{DELIVERY_TIMEOUT, DeliveryError, FailureKind, Notification, Sent, sanitise_response, secret},
    http::Server,
    throttle::Throttle,
};
use crate::channel_settings::TelegramSettings;

const API: &str = "https://api.telegram.org";
/// Maximum message length in UTF-16 code units. The next constant limits the reply to a button press.
const MAX_TEXT_LEN: usize = 4_096;
const MAX_CALLBACK_TEXT_LEN: usize = 200;
/// Long-poll timeout in seconds.
const POLL_S: u32 = 20;
/// Minimum interval between messages, to stay below Telegram's overall limit of 30 a second. Each chat is also limited
/// to one a second.
const MIN_SEND_INTERVAL: Duration = Duration::from_millis(40);
/// The update types requested from Telegram.
pub(super) const UPDATES: [&str; 4] = ["callback_query", "message", "edited_message", "my_chat_member"];
/// The error code when another program polls the same bot.
pub(super) const CONFLICT: u64 = 409;
pub(super) const BLOCKED: &str = "the bot is blocked in that chat; unblock it in Telegram";

pub(super) struct Bot {
    pub(super) server: Server,
    token: Zeroizing<String>,
    pub(super) throttle: Mutex<Throttle>,
    of_chat: DefaultKeyedRateLimiter<i64>,
    of_all: DefaultDirectRateLimiter,
}

/// Returns a rate limit with a burst of `at_once`, refilled by one per `period`.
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
            return Err("token_file must contain the token from @BotFather: digits, a colon, letters".into());
        }
        let api = api.as_ref().map_or(API, |api| &api.0);
        Ok(Self {
            server: Server::of("api", api, ca.as_deref(), proxy.as_ref(), *allow_plain)?,
            token,
            throttle: Mutex::default(),
            of_chat: RateLimiter::keyed(quota(1, Duration::from_secs(1))),
            of_all: RateLimiter::direct(quota(1, MIN_SEND_INTERVAL)),
        })
    }

    /// Calls a Bot API method and returns its `result`.
    async fn call(&self, method: &str, params: Value, patience: Duration) -> Result<Value, DeliveryError> {
        let (path, body) =
            (Zeroizing::new(format!("/bot{}/{method}", *self.token)), serde_json::to_vec(&params).ok());
        let answer = self.server.fetch(&path, &[], body, patience).await?;
        let mut response: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
        if answer.status.is_success() && response.get("ok") == Some(&Value::Bool(true)) {
            return Ok(response.get_mut("result").map(Value::take).unwrap_or_default());
        }
        let Some(code) = response.get("error_code").and_then(Value::as_u64) else {
            return Err(answer.to_error("not a valid Telegram response; check api in the settings"));
        };
        let hidden = self.token.split_once(':').map_or("", |(_, secret)| secret);
        let words = sanitise_response(
            response.get("description").and_then(Value::as_str).unwrap_or_default(),
            &[hidden],
        );
        let what = match code {
            401 | 404 => {
                "the token is wrong; put the one from @BotFather into token_file, and start the gateway again"
            }
            403 => BLOCKED,
            CONFLICT => {
                "another program is polling this bot, so buttons fail; give each gateway a bot of its own"
            }
            429 => "Telegram's rate limit was reached; retrying after the requested delay",
            _ => "Telegram rejected the request; retrying",
        };
        let wait = response.pointer("/parameters/retry_after").and_then(Value::as_u64).or(answer.retry_after);
        Err(DeliveryError {
            code: Some(code),
            kind: if code == 401 { FailureKind::Login } else { FailureKind::Transient },
            ..DeliveryError::new(format!("{what} ({code} {words})")).with_retry_after(wait)
        })
    }

    /// Fetches the bot's user name, without the `@`.
    pub(super) async fn name(&self) -> Result<String, DeliveryError> {
        let me = self.call("getMe", json!({}), DELIVERY_TIMEOUT).await?;
        let is_name =
            |name: &&str| name.len() <= 64 && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let name = me.get("username").and_then(Value::as_str).filter(is_name);
        name.map(str::to_owned)
            .ok_or_else(|| DeliveryError::new("the bot has no name; check api in the settings"))
    }

    pub(super) async fn send(&self, chat: i64, note: &Notification) -> Result<Sent, DeliveryError> {
        self.of_chat.until_key_ready(&chat).await;
        self.of_all.until_ready().await;
        let text = truncate_text(format!("{}\n{}", note.title, note.text).trim(), MAX_TEXT_LEN);
        let row: Vec<Value> =
            note.buttons.iter().map(|(label, data)| json!({"text": label, "callback_data": data})).collect();
        let buttons = json!({"inline_keyboard": Vec::from_iter((!row.is_empty()).then_some(row))});
        let preview = json!({"is_disabled": true});
        if let Some(message) = note.replaces {
            let params = json!({
                "chat_id": chat, "message_id": message, "text": text, "link_preview_options": preview, "reply_markup": buttons,
            });
            return match self.call("editMessageText", params, DELIVERY_TIMEOUT).await {
                // Error 400 means that the message is unchanged or deleted, so a retry would not help.
                Ok(_) | Err(DeliveryError { code: Some(400), .. }) => {
                    Ok(Sent { message, answer: String::new() })
                }
                Err(error) => Err(error),
            };
        }
        let params = json!({
            "chat_id": chat, "text": text, "link_preview_options": preview, "reply_markup": buttons,
            "protect_content": true, "disable_notification": note.rings.is_none(),
        });
        let sent = self.call("sendMessage", params, DELIVERY_TIMEOUT).await?;
        let message = sent.get("message_id").and_then(Value::as_i64).and_then(|id| i32::try_from(id).ok());
        let message =
            message.ok_or_else(|| DeliveryError::new("Telegram's response has no message id; retrying"))?;
        Ok(Sent { message, answer: format!("Telegram accepted it as message {message}") })
    }

    /// Replies to a button press; `is_bad` shows a dialogue that must be dismissed. Errors are ignored because Telegram
    /// rejects replies to old presses.
    pub(super) async fn answer(&self, query: String, text: &str, is_bad: bool) {
        let params = json!({"callback_query_id": query, "text": truncate_text(text, MAX_CALLBACK_TEXT_LEN), "show_alert": is_bad});
        self.call("answerCallbackQuery", params, DELIVERY_TIMEOUT).await.ok();
    }

    /// Fetches updates from `offset` on, which makes Telegram discard earlier ones. Each is left as JSON so that a
    /// malformed update cannot affect the others.
    pub(super) async fn updates(
        &self,
        offset: Option<i64>,
        waits: bool,
    ) -> Result<Vec<Value>, DeliveryError> {
        const PAGE: u32 = 20;
        self.of_chat.retain_recent();
        let wait = if waits { POLL_S } else { 0 };
        let params = json!({"offset": offset.unwrap_or_default(), "limit": PAGE, "timeout": wait, "allowed_updates": UPDATES});
        match self.call("getUpdates", params, DELIVERY_TIMEOUT + Duration::from_secs(POLL_S.into())).await? {
            Value::Array(updates) => Ok(updates.into_iter().take(PAGE as usize).collect()),
            _ => Err(DeliveryError::new(
                "Telegram's response is not a list of updates; check api in the settings",
            )),
        }
    }
}

/// Truncates text to `most` UTF-16 code units, at a line break if possible, so that `SpO2 97` never becomes `SpO2 9`.
fn truncate_text(text: &str, most: usize) -> String {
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
    fn long_text_is_truncated_at_a_line_break() {
        let text = truncate_text(&"🫀 SpO2 97\n".repeat(999), MAX_TEXT_LEN);
        assert!((MAX_TEXT_LEN - 11..=MAX_TEXT_LEN).contains(&text.encode_utf16().count()));
        assert!(text.ends_with("SpO2 97\n(and more)"));
        assert!(
            truncate_text(&"🫀".repeat(101), MAX_CALLBACK_TEXT_LEN).encode_utf16().count()
                <= MAX_CALLBACK_TEXT_LEN
        );
    }
}
