//! Sends push notifications through ntfy: <https://docs.ntfy.sh/publish/>. Messages use a JSON body, so that no text
//! ends up in an HTTP header.

use std::sync::Mutex;

use alarms::Priority;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::{
    delivery::{
        DELIVERY_TIMEOUT, DeliveryError, FailureKind, Notification, SecretFile, Sent, sanitise_response,
    },
    http::Server,
    throttle::{RateLimit, Throttle},
};
use crate::channel_settings::NtfySettings;

/// ntfy's error code for too many failed logins, which it sends with HTTP status 429.
const TOO_MANY_LOGINS: u64 = 42_909;

pub(super) struct Ntfy {
    pub(super) server: Server,
    pub(super) token: Option<SecretFile>,
    pub(super) throttle: Mutex<Throttle>,
}

impl Ntfy {
    pub(super) fn of(settings: &NtfySettings) -> Result<Self, String> {
        let NtfySettings { server, token_file, ca, proxy, allow_plain, .. } = settings;
        let token = token_file.as_ref().map(|path| SecretFile::open("token_file", path)).transpose()?;
        let server = Server::of("server", &server.0, ca.as_deref(), proxy.as_ref(), *allow_plain)?;
        // The defaults are from <https://docs.ntfy.sh/publish/#limitations>.
        let per_day = if server.shown.eq_ignore_ascii_case("https://ntfy.sh") { 250 } else { 0 };
        let limit = RateLimit {
            burst: settings.rate_burst.unwrap_or(60),
            per_minute: settings.rate_per_minute.unwrap_or(12),
            per_day: settings.rate_per_day.unwrap_or(per_day),
        };
        Ok(Self { server, token, throttle: Mutex::new(Throttle::new(limit)) })
    }

    pub(super) async fn send(&self, topic: &str, note: &Notification) -> Result<Sent, DeliveryError> {
        let priority = match note.rings {
            Some(Priority::High) => 5,
            Some(Priority::Medium) => 4,
            Some(Priority::Low) => 3,
            None => 2,
        };
        // A server that supports sequence ids replaces the earlier message with this one.
        let sequence = note.thread.as_deref().unwrap_or_default();
        let body = json!({"topic": topic, "title": note.title, "message": note.text, "priority": priority, "sequence_id": sequence});
        let id = self.request("/", Some(body), "id", topic).await?;
        Ok(Sent { message: 0, answer: format!("ntfy accepted it as message {id}") })
    }

    pub(super) async fn probe(&self) -> Result<String, DeliveryError> {
        match &*self.request("/v1/health", None, "healthy", "").await? {
            "true" => Ok("ntfy is up; to check delivery, test a staff member who has a topic".into()),
            _ => Err(DeliveryError::new("ntfy says that it is not healthy; look at its log")),
        }
    }

    /// Sends a request and returns the response's `field`, which confirms success.
    async fn request(
        &self,
        path: &str,
        body: Option<Value>,
        field: &str,
        topic: &str,
    ) -> Result<String, DeliveryError> {
        let token = self.token.as_ref().map(SecretFile::value).unwrap_or_default();
        let token = token.as_str();
        let bearer = Zeroizing::new(format!("Bearer {token}"));
        let headers = Vec::from_iter(self.token.as_ref().map(|_| ("authorization", bearer.as_str())));
        let answer = self
            .server
            .fetch(path, &headers, body.map(|body| body.to_string().into()), DELIVERY_TIMEOUT)
            .await?;
        let response: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
        let text = |field| {
            let found: &Value = response.get(field)?;
            Some(sanitise_response(
                &found.as_str().map_or_else(|| found.to_string(), str::to_owned),
                &[token, topic],
            ))
        };
        text(field).filter(|_| answer.status.is_success()).ok_or_else(|| {
            let error = text("error").unwrap_or_else(|| "not a valid ntfy response".into());
            let kind = match (answer.status.as_u16(), response.get("code").and_then(Value::as_u64)) {
                (401, _) | (_, Some(TOO_MANY_LOGINS)) => FailureKind::Login,
                (429, _) => FailureKind::RateLimited,
                // This includes 403, which a busy ntfy occasionally returns for a valid token.
                _ => FailureKind::Transient,
            };
            let advice = match kind {
                FailureKind::RateLimited => "exempt the gateway from the ntfy server's rate limits",
                _ => "check server and token_file in the settings",
            };
            DeliveryError { kind, ..answer.to_error(&format!("{error}; {advice}")) }
        })
    }
}
