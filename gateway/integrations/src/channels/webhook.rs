//! Posts subscribed journal events to a webhook (HTTP callback), in order and at least once, signed according to
//! <https://www.standardwebhooks.com>. The journal is the only queue.

use std::{sync::OnceLock, time::Duration};

use base64::{Engine, engine::general_purpose::STANDARD};
use gateway_model::{
    arguments::Stream,
    event::rfc3339,
    journal::{Entry, JournalEvent},
    view::EntryView,
};
use gateway_store::{StoreError, WriteTx};
use gateway_ward::Ward;
use hmac::{Hmac, KeyInit, Mac};
use host::Clock;
use protocol::time::UnixMillis;
use serde_json::{Value, json};
use sha2::Sha256;
use tokio::{sync::watch, time::sleep};
use zeroize::Zeroizing;

use super::{
    delivery::{DELIVERY_TIMEOUT, DeliveryError, Notification, Sent, backoff, secret},
    http::{HttpResponse, Server},
    notified::random_id,
};
use crate::channel_settings::WebhookSettings;

/// Journal rows read per query.
const PAGE: u32 = 200;
/// Interval for saving the cursor and retrying failed reads. Events delivered since the last save are resent after a
/// restart.
const CURSOR_SAVE_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum backoff between delivery attempts, in seconds.
const MAX_BACKOFF_SECONDS: u64 = 30;

pub(super) struct Webhook {
    name: String,
    pub(super) server: Server,
    key: Hmac<Sha256>,
    events: Vec<String>,
    clock: Clock,
    /// The journal cursor at start-up; delivery resumes after it.
    joined: OnceLock<u64>,
}

impl Webhook {
    pub(super) fn of(settings: &WebhookSettings) -> Result<Self, String> {
        let WebhookSettings { name, url, secret_file, events, ca, proxy, allow_plain } = settings;
        if !(1..=32).contains(&name.len())
            || !name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
        {
            return Err("name must have 1 to 32 characters, using only letters, digits, - and _".into());
        }
        let is_unknown = |event: &&String| {
            let read = serde_json::from_value::<JournalEvent>(json!({ "event": event }));
            *event != "*" && read.is_err_and(|error| error.to_string().starts_with("unknown variant"))
        };
        let unknown = events.iter().find(is_unknown).map(|event| format!("unknown event {event:?}; "));
        if events.is_empty() || unknown.is_some() {
            return Err(format!(
                "events: {}use the `event` values of gateway journal --json, such as [\"alarm\"], or [\"*\"] for all",
                unknown.unwrap_or_default()
            ));
        }
        Ok(Self {
            name: name.clone(),
            server: Server::of("url", &url.0, ca.as_deref(), proxy.as_ref(), *allow_plain)?,
            key: key(&secret("secret_file", secret_file)?)
                .ok_or("secret_file must have 24 random bytes or more in base64; make it with: echo whsec_$(head -c 32 /dev/urandom | base64)")?,
            events: events.clone(),
            clock: Clock::start(),
            joined: OnceLock::new(),
        })
    }

    pub(super) fn display_name(&self) -> String {
        format!("webhook {}", self.name)
    }

    /// Returns the name of this webhook's cursor. The tab prevents clashes with `gateway follow`, which rejects tabs in
    /// names.
    fn reader(&self) -> String {
        crate::channel_settings::webhook_reader(&self.name)
    }

    pub(super) async fn join(&self, ward: &Ward) -> Result<(), StoreError> {
        let reader = self.reader();
        self.joined
            .set(ward.store().write(move |ledger| ledger.register_reader(&reader, Stream::Journal)).await?)
            .ok();
        Ok(())
    }

    /// Posts a test event, which is not in the journal.
    pub(super) async fn send(&self, note: &Notification) -> Result<Sent, DeliveryError> {
        let body =
            json!({"type": "test", "timestamp": rfc3339(self.clock.now().wall), "data": {"text": note.text}});
        self.post(&format!("test_{}", random_id()), &body.to_string()).await
    }

    async fn post(&self, id: &str, body: &str) -> Result<Sent, DeliveryError> {
        let now = (self.clock.now().wall.0 / 1_000).to_string();
        let signature = signature(&self.key, id, &now, body);
        let headers = [("webhook-id", id), ("webhook-timestamp", &now), ("webhook-signature", &signature)];
        let answer = HttpResponse::without_body(
            &self.server.send("", &headers, Some(body.into()), DELIVERY_TIMEOUT).await?,
        );
        if !answer.status.is_success() {
            return Err(answer.to_error("check the receiver's log; the event will be retried, not skipped"));
        }
        Ok(Sent { message: 0, answer: format!("the server returned {}", answer.status) })
    }

    /// Delivers journal events and saves the cursor forever.
    pub(super) async fn follow(&self, ward: &Ward) {
        let done = watch::Sender::new(self.joined.get().copied().unwrap_or_default());
        tokio::join!(self.save_cursor_loop(ward, &done), self.delivery_loop(ward, &done));
    }

    async fn delivery_loop(&self, ward: &Ward, done: &watch::Sender<u64>) {
        let mut commits = ward.store().commits();
        loop {
            commits.mark_unchanged();
            let after = *done.borrow();
            let rows = ward.store().list(move |view| view.journal_after(after, PAGE)).await;
            let Some(rows) = rows.ok().filter(|_| ward.failover().replaced_since().is_none()) else {
                sleep(CURSOR_SAVE_INTERVAL).await;
                continue;
            };
            if rows.is_empty() {
                commits.changed().await.ok();
            }
            for row in rows {
                let n = row.n;
                self.deliver(ward, row).await;
                done.send_replace(n);
            }
        }
    }

    /// Posts a journal row, retrying until it is accepted. Events that the webhook has not subscribed to are skipped.
    async fn deliver(&self, ward: &Ward, row: Entry) {
        // Include the time in the id, because a restored gateway reuses journal numbers.
        let (n, UnixMillis(at)) = (row.n, row.time);
        let id = format!("{}_{n}_{at}", ward.identity().gateway);
        let data = json!(EntryView::new(row));
        let event = data.get("event").and_then(Value::as_str).unwrap_or_default();
        if !self.events.iter().any(|wanted| wanted == event || wanted == "*") {
            return;
        }
        let body = json!({"type": event, "timestamp": rfc3339(UnixMillis(at)), "data": data}).to_string();
        let mut failures = 0_u32;
        while let Err(DeliveryError { why, wait, .. }) = self.post(&id, &body).await {
            failures = failures.saturating_add(1);
            ward.notifications().report_channel(&self.display_name(), Some(why));
            sleep(wait.max(backoff(failures, MAX_BACKOFF_SECONDS))).await;
        }
        ward.notifications().report_channel(&self.display_name(), None);
    }

    /// Saves the cursor and reports the lag, concurrently with delivery so that delivery never waits for a commit.
    async fn save_cursor_loop(&self, ward: &Ward, done: &watch::Sender<u64>) {
        let mut kept = *done.borrow();
        loop {
            let (reader, cursor) = (self.reader(), *done.borrow());
            if let Ok(end) = ward.store().read(|view| view.end_of(Stream::Journal)).await {
                ward.report_health(|health| {
                    health.set_channel_lag(&self.display_name(), end.saturating_sub(cursor));
                });
            }
            let advance = move |ledger: &WriteTx<'_>| ledger.advance(&reader, Stream::Journal, cursor);
            if cursor != kept && ward.store().write(advance).await.is_ok() {
                kept = cursor;
            }
            sleep(CURSOR_SAVE_INTERVAL).await;
        }
    }
}

fn key(secret: &str) -> Option<Hmac<Sha256>> {
    let bytes = Zeroizing::new(STANDARD.decode(secret.trim().trim_start_matches("whsec_")).ok()?);
    Hmac::new_from_slice(&bytes).ok().filter(|_| bytes.len() >= 24)
}

fn signature(key: &Hmac<Sha256>, id: &str, seconds: &str, body: &str) -> String {
    let mac = key.clone().chain_update(format!("{id}.{seconds}.{body}")).finalize();
    format!("v1,{}", STANDARD.encode(mac.into_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signature_matches_the_standard_webhooks_example() {
        let example = key("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();
        let signed =
            signature(&example, "msg_p5jXN8AQM9LWM0D4loKWxJek", "1614265330", r#"{"test": 2432232314}"#);
        assert_eq!(signed, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
        assert!(key("whsec_c2hvcnQ=").is_none() && key("no base64").is_none());
    }
}
