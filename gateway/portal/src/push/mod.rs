//! Sends the ward's due push messages to the phones' push services (Web Push, RFC 8030).

mod encryption;
mod message;

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use gateway_ingest::context::Context;
use gateway_integrations::channels::{pooled_client, retry_after};
use gateway_model::{exit, journal::JournalEvent};
use gateway_ward::{
    Ward,
    phones::{Push, PushOutcome},
};
use host::{exit::ExitError, lock};
use protocol::time::Monotonic;
use reqwest::{StatusCode, header};
use tokio::{
    sync::Semaphore,
    task::JoinSet,
    time::{sleep, timeout},
};

use self::encryption::{Vapid, encrypt};
use crate::settings::{Origin, PortalSettings, PushServices};

/// How often due messages are looked for. A new alert does not wait for this.
const INTERVAL: Duration = Duration::from_secs(1);
/// Concurrent requests to each service, for emergencies and again for all other messages. Neither a slow service nor
/// a large announcement can therefore delay an emergency.
const CONCURRENCY: usize = 48;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a service's failure is reported if no later message succeeds.
const FAILURE_SHOWN: Duration = Duration::from_secs(300);

#[derive(Debug)]
pub(crate) struct Sender {
    ward: Arc<Ward>,
    client: reqwest::Client,
    services: PushServices,
    url: String,
    vapid: Vapid,
    /// Whether messages may carry alerts. Their encryption is not post-quantum.
    with_alerts: bool,
    lanes: Mutex<HashMap<(String, bool), Arc<Semaphore>>>,
    /// The `Authorization` header for each origin, and the period in which they were all made.
    tokens: Mutex<(u64, HashMap<String, String>)>,
    /// When each failing service last failed.
    failures: Mutex<HashMap<String, Monotonic>>,
}

impl Sender {
    pub(crate) async fn open(
        settings: &PortalSettings,
        origin: &Origin,
        context: &Context,
    ) -> Result<Self, ExitError> {
        let ward = Arc::clone(&context.ward);
        let key = if let Some(key) = ward.store().read(|view| view.portal_secret("vapid")).await? {
            key
        } else {
            let key = Vapid::generate().map_err(exit::failed)?;
            ward.store().write(move |ledger| ledger.save_portal_secret("vapid", &key).map(|()| key)).await?
        };
        let client = pooled_client(settings.ca.as_deref(), settings.proxy.as_deref());
        Ok(Self {
            ward,
            client: client.map_err(|why| exit::configuration(format!("[portal]: {why}")))?,
            services: settings.push_services(),
            url: origin.to_string(),
            vapid: Vapid::from_pkcs8(&key)
                .map_err(|_| exit::failed("the portal's stored push key is invalid"))?,
            with_alerts: !context.require_post_quantum,
            lanes: Mutex::default(),
            tokens: Mutex::default(),
            failures: Mutex::default(),
        })
    }

    pub(crate) fn public_key(&self) -> &str {
        &self.vapid.public
    }

    /// Never returns.
    pub(crate) async fn run(self) {
        let (sender, mut requests) = (Arc::new(self), JoinSet::new());
        let ward = &sender.ward;
        loop {
            let alert = ward.next_journal_event(|event| matches!(event, JournalEvent::Alert { .. }));
            for push in ward.phones().due_pushes().await {
                let sender = Arc::clone(&sender);
                requests.spawn(async move {
                    if let Some(outcome) = sender.send_in_turn(&push).await {
                        sender.ward.phones().finish_push(&push, &outcome);
                    }
                });
            }
            while requests.try_join_next().is_some() {}
            let now = ward.now().mono;
            for (service, _) in lock(&sender.failures).extract_if(|_, at| now.since(*at) >= FAILURE_SHOWN) {
                ward.phones().report_problem(&service, None);
            }
            timeout(INTERVAL, alert).await.ok();
            // A burst of alerts must not make the search run without a pause.
            sleep(INTERVAL / 50).await;
        }
    }

    /// Returns `None` if the message is no longer due when its turn comes.
    async fn send_in_turn(&self, push: &Push) -> Option<PushOutcome> {
        // The list of services may have changed since the phone subscribed.
        let Some((service, origin)) = self.services.find(&push.subscription.endpoint) else {
            return Some(PushOutcome::Gone);
        };
        let lane = (service.to_owned(), push.is_urgent());
        let lane = Arc::clone(
            lock(&self.lanes).entry(lane).or_insert_with(|| Arc::new(Semaphore::new(CONCURRENCY))),
        );
        let _turn = lane.acquire().await;
        if self.ward.phones().is_still_due(push) {
            Some(self.send(push, service, &origin).await)
        } else {
            None
        }
    }

    async fn send(&self, push: &Push, service: &str, origin: &str) -> PushOutcome {
        let Some(request) = self.request(push, origin) else { return PushOutcome::Gone };
        let (why, retry_after) = match Box::pin(request.send()).await {
            Ok(response) if matches!(response.status(), StatusCode::NOT_FOUND | StatusCode::GONE) => {
                return PushOutcome::Gone;
            }
            Ok(response) if response.status().is_success() => {
                if lock(&self.failures).remove(service).is_some() {
                    self.ward.phones().report_problem(service, None);
                }
                return PushOutcome::Accepted;
            }
            Ok(response) => (format!("it returned {}", response.status()), retry_after(response.headers())),
            // The error itself would show the endpoint, which identifies the phone.
            Err(error) if error.is_timeout() => ("it did not respond in time".into(), None),
            Err(_) => ("it cannot be reached".into(), None),
        };
        lock(&self.failures).insert(service.into(), self.ward.now().mono);
        let problem = format!(
            "notifications to patients' phones through {service} are FAILING ({why}); check the gateway's internet access and clock"
        );
        self.ward.phones().report_problem(service, Some(problem));
        PushOutcome::Failed { retry_after: Duration::from_secs(retry_after.unwrap_or_default()) }
    }

    /// Returns `None` if the subscription's key is invalid.
    fn request(&self, push: &Push, origin: &str) -> Option<reqwest::RequestBuilder> {
        let now = self.ward.now().wall;
        let body =
            encrypt(&push.subscription, &message::plaintext(push, &self.url, self.with_alerts, now)).ok()?;
        let authorization = {
            let (period, tokens) = &mut *lock(&self.tokens);
            if std::mem::replace(period, Vapid::period(now)) != *period {
                tokens.clear();
            }
            if !tokens.contains_key(origin) {
                tokens.insert(origin.into(), self.vapid.authorization(origin, &self.url, *period).ok()?);
            }
            tokens.get(origin)?.clone()
        };
        let request = self.client.post(&push.subscription.endpoint).timeout(REQUEST_TIMEOUT).body(body);
        Some(
            request
                .header(header::AUTHORIZATION, authorization)
                .header(header::CONTENT_ENCODING, "aes128gcm")
                .header(header::CONTENT_TYPE, "application/octet-stream")
                .header("ttl", message::lifetime(push, now).as_secs())
                // Every message shows a notification, and a lower urgency would wait until the phone wakes.
                .header("urgency", "high")
                .header("topic", message::topic(push)),
        )
    }
}
