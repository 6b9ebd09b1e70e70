//! Pages one staff member on one channel: sends their due notifications, retries failures and reports the results to
//! the ward. Alarms are read from memory and state is saved concurrently, so the disk never delays a notification.

use std::{
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use gateway_store::channels::Contact;
use gateway_ward::{StaffCall, Ward, personal_channel_name};
use host::lock;
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use super::{
    Channel,
    delivery::{DeliveryError, backoff},
    messages::Recipient,
    notified::{DueNotification, NotificationKind, Notified, UndeliveredReason, json_of},
    throttle::Attempt,
};

/// Maximum retry backoff in seconds: for alarms, and for all other messages.
const MAX_BACKOFF_SECONDS: (u64, u64) = (4, 30);

/// The ward's escalating alarms, updated on every alarm event and once a second.
type Calls = watch::Receiver<Option<Arc<[StaffCall]>>>;

pub(super) struct Pager {
    pub(super) contact: Contact,
    name: String,
    /// Whether the staff member is a nurse or doctor. Other roles can use chat commands but receive no alarms.
    is_clinical: bool,
    channel: Channel,
    notified: Mutex<Notified>,
}

impl Pager {
    /// Creates a sender from its saved state. Returns `None` if the staff member is unknown or the channel is not
    /// configured.
    pub(super) fn new(ward: &Ward, servers: &[Channel], contact: Contact, saved_state: &str) -> Option<Self> {
        let member = ward.personnel().member(&contact.member)?;
        let channel = servers.iter().find(|server| server.kind_and_address().0 == contact.kind)?.clone();
        // If the saved state is unreadable, start empty and resend the notifications.
        let notified = Mutex::new(serde_json::from_str(saved_state).unwrap_or_default());
        Some(Self { contact, name: member.name, is_clinical: member.role.is_clinical(), channel, notified })
    }

    pub(super) fn notified(&self) -> MutexGuard<'_, Notified> {
        lock(&self.notified)
    }

    /// Sends notifications and saves their state forever.
    pub(super) async fn run(self: Arc<Self>, api: Arc<gateway_api::Api>, calls: Calls) {
        let remembered = watch::Sender::new(json_of(&*self.notified()));
        let saving = self.save_state_loop(&api.ward, remembered.subscribe());
        tokio::join!(saving, self.notify_loop(&api, calls, &remembered));
    }

    async fn notify_loop(&self, api: &gateway_api::Api, mut news: Calls, remembered: &watch::Sender<String>) {
        let ward = &*api.ward;
        let Contact { member, kind, address, names, .. } = &self.contact;
        // The number of consecutive failures, and the time and error of the last one.
        let mut failed: Option<(u32, Instant, DeliveryError)> = None;
        loop {
            let calls = news.borrow_and_update().clone().filter(|_| self.is_clinical);
            let Some(calls) = calls else {
                news.changed().await.ok();
                continue;
            };
            let web = (*kind == gateway_model::view::ChannelKind::Mail).then(|| api.network_url()).flatten();
            let reader =
                Recipient { name: self.name.clone(), names: *names, kind: *kind, now: ward.now().wall, web };
            let is_quiet = ward.personnel().has_quiet_hours_now(member);
            let excuse = |excuse, why: &str| {
                let alarms = self.notified().mark_undelivered(excuse, &calls, &reader, is_quiet);
                alarms.into_iter().for_each(|alarm| {
                    ward.notifications().record_notification(alarm, &self.name, *kind, Some(why.into()));
                });
            };
            self.notified().update(&calls, &reader);
            excuse(UndeliveredReason::Quiet, "quiet hours, and not on duty");
            let mut due = self.notified().next(&calls, &reader, is_quiet);
            if let Some((failures, at, failure)) = &failed {
                let pause = match due.as_ref().map(|due| &due.what) {
                    Some(NotificationKind::Ring { is_new: true, .. }) => Duration::ZERO,
                    Some(NotificationKind::Ring { .. }) => backoff(*failures, MAX_BACKOFF_SECONDS.0),
                    _ => backoff(*failures, MAX_BACKOFF_SECONDS.1),
                };
                if at.elapsed() < pause.max(failure.wait) {
                    excuse(UndeliveredReason::Down, &failure.why);
                    due = None;
                }
            }
            if due.take_if(|due| !self.channel.admit(self.attempt(ward, due), address)).is_some() {
                self.notified().drop_excess_updates(&calls);
            }
            let kept = json_of(&*self.notified());
            remembered.send_if_modified(|before| std::mem::replace(before, kept) != *before);
            let Some(due) = due else {
                news.changed().await.ok();
                continue;
            };
            let sent = self.channel.send(address, &due.note).await;
            let error = sent.as_ref().err().map(|failure| failure.why.clone());
            ward.notifications().report_channel(&personal_channel_name(&self.name, *kind), error);
            match sent {
                Ok(sent) => {
                    if let NotificationKind::Ring { alarm, is_repeat: false, .. } = due.what {
                        ward.notifications().record_notification(alarm, &self.name, *kind, None);
                    }
                    self.notified().confirm(due, sent.message);
                    failed = None;
                }
                Err(failure) => {
                    excuse(UndeliveredReason::Down, &failure.why);
                    let failures = failed.map_or(1, |(failures, ..)| failures.saturating_add(1));
                    failed = Some((failures, Instant::now(), failure));
                }
            }
        }
    }

    fn attempt(&self, ward: &Ward, due: &DueNotification) -> Attempt {
        match (&due.what, due.note.rings) {
            (&NotificationKind::Ring { is_new: false, is_repeat, .. }, Some(priority)) => {
                Attempt::Retry { priority, is_repeat }
            }
            (_, Some(_)) => Attempt::Alarm,
            (_, None) => {
                let contacts = ward.notifications().contacts();
                Attempt::Update {
                    recipients: contacts.iter().filter(|other| other.kind == self.contact.kind).count(),
                }
            }
        }
    }

    async fn save_state_loop(&self, ward: &Ward, mut remembered: watch::Receiver<String>) {
        while remembered.changed().await.is_ok() {
            let (contact, saved_state) = (self.contact.clone(), remembered.borrow_and_update().clone());
            // The store reports write failures itself, so just retry.
            if ward
                .store()
                .write(move |ledger| ledger.save_delivery_state(&contact, &saved_state))
                .await
                .is_err()
            {
                remembered.mark_changed();
                sleep(Duration::from_secs(1)).await;
            }
        }
    }
}
