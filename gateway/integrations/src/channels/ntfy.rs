//! Sends push notifications through ntfy: <https://docs.ntfy.sh/publish/>. Messages use a JSON body, so that no text
//! ends up in an HTTP header.

use alarms::Priority;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::{
    delivery::{DELIVERY_TIMEOUT, DeliveryError, Notification, Sent, sanitise_response, secret},
    http::Server,
};
use crate::channel_settings::NtfySettings;

pub(super) struct Ntfy {
    pub(super) server: Server,
    token: Option<Zeroizing<String>>,
}

impl Ntfy {
    pub(super) fn of(settings: &NtfySettings) -> Result<Self, String> {
        let NtfySettings { server, token_file, ca, proxy, allow_plain } = settings;
        let token = token_file.as_ref().map(|path| secret("token_file", path)).transpose()?;
        let server = Server::of("server", &server.0, ca.as_deref(), proxy.as_ref(), *allow_plain)?;
        Ok(Self { server, token })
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
        let token = self.token.as_ref().map_or("", |token| token);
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
            answer.to_error(&format!("{error}; check server and token_file in the configuration file"))
        })
    }
}
