//! Notifies staff that the gateway itself is down (from the replica) or was down (from the primary).

use std::{sync::Arc, time::Duration};

use alarms::Priority;
use gateway_model::{text::capitalise_first, time, view::ChannelKind};
use gateway_replication::primary_watch::PrimaryWatch;
use gateway_store::channels::Contact;
use gateway_ward::Ward;
use protocol::time::{Monotonic, Now, UnixMillis};
use tokio::{task::JoinSet, time::sleep};

use super::{
    Channel, Channels,
    delivery::{Notification, backoff},
    throttle::Attempt,
};

/// Shorter outages, such as a single restart, ring no phone.
const MIN_OUTAGE: Duration = Duration::from_secs(15);
/// Interval between notifications while an outage lasts.
const REPEAT: Duration = Duration::from_secs(300);
/// How long the primary must respond before an outage ends. One that fails during start-up responds briefly each time.
const STABLE: Duration = Duration::from_secs(6);
const MAX_BACKOFF_SECONDS: u64 = 8;
/// Maximum number of unmonitored periods in one message.
const MAX_PERIODS: usize = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Notice {
    Lost { since: UnixMillis },
    Back { since: UnixMillis },
}

#[derive(Debug)]
struct Outage {
    began: Monotonic,
    last_silent: Monotonic,
    notified: Option<Monotonic>,
}

/// Decides when the replica notifies staff. No I/O.
#[derive(Debug, Default)]
struct Detector(Option<Outage>);

impl Detector {
    fn update(&mut self, silence: Option<Duration>, now: Now) -> Option<Notice> {
        let wall = |began| UnixMillis(now.wall.0.saturating_sub(time::millis(now.mono.since(began))));
        let Some(silence) = silence else {
            let ended = self.0.take_if(|outage| now.mono.since(outage.last_silent) > STABLE)?;
            return ended.notified.map(|_| Notice::Back { since: wall(ended.began) });
        };
        let began = Monotonic(now.mono.0.saturating_sub(time::millis(silence)));
        let outage = self.0.get_or_insert(Outage { began, last_silent: now.mono, notified: None });
        outage.last_silent = now.mono;
        let due = outage.notified.map_or(outage.began + MIN_OUTAGE, |last| last + REPEAT);
        (now.mono >= due).then(|| {
            outage.notified = Some(now.mono);
            Notice::Lost { since: wall(outage.began) }
        })
    }
}

impl Notice {
    fn message(self, id: &str, now: UnixMillis) -> Notification {
        let (Self::Lost { since } | Self::Back { since }) = self;
        let since = time::moment(since, now);
        let (title, text, priority) = match self {
            Self::Lost { .. } => (
                format!("!!! GATEWAY {id} IS NOT RESPONDING"),
                format!(
                    "The replica lost contact at {since}. Assume that NO ALARMS will reach you: check the patients, and call your administrator. If the gateway cannot be restarted, run on the replica: gateway take-over"
                ),
                Priority::High,
            ),
            Self::Back { .. } => (
                format!("Gateway {id} is responding again"),
                format!("The interruption began at {since}. Check the open alarms."),
                Priority::Low,
            ),
        };
        Notification { title, text, rings: Some(priority), ..Notification::default() }
    }
}

fn kinds(servers: &[Channel]) -> Vec<ChannelKind> {
    servers.iter().map(|server| server.kind_and_address().0).collect()
}

/// Sends a message to all contacts concurrently, and retries until it is delivered or the returned set is dropped.
fn deliver(servers: &[Channel], contacts: &[Contact], note: &Notification) -> JoinSet<()> {
    let delivery = |contact: &Contact| {
        let server = servers.iter().find(|server| server.kind_and_address().0 == contact.kind)?;
        Some(send_with_retries(server.clone(), contact.clone(), note.clone()))
    };
    contacts.iter().filter_map(delivery).collect()
}

async fn send_with_retries(server: Channel, contact: Contact, note: Notification) {
    let retry = Attempt::Retry { priority: note.rings.unwrap_or(Priority::Low), is_repeat: false };
    for attempt in 1..=u32::MAX {
        let mut pause = backoff(attempt, MAX_BACKOFF_SECONDS);
        if attempt == 1 || server.admit(retry, &contact.address) {
            let Err(error) = server.send(&contact.address, &note).await else { return };
            if attempt == 1 {
                tracing::warn!(?contact, "cannot send an outage notification; will retry: {}", error.why);
            }
            pause = pause.max(error.wait);
        }
        sleep(pause).await;
    }
}

/// Detects a broken setting before an outage does. Never returns.
async fn probe_from_replica(server: Channel, primary: PrimaryWatch) {
    server.check_health(|error| primary.report_channel(&server.display_name(), error.as_deref())).await;
}

impl Channels {
    /// Notifies staff, from a replica, while the primary does not respond. Never returns.
    pub async fn watch_primary(self, primary: PrimaryWatch) {
        let (mut detector, mut contacts, mut _sending) = (Detector::default(), Vec::new(), JoinSet::new());
        // A webhook gets no outage notifications, and probing it would send an event.
        let probed = self.servers.iter().filter(|server| !matches!(server, Channel::Webhook(_)));
        let _probing: JoinSet<()> =
            probed.map(|server| probe_from_replica(server.clone(), primary.clone())).collect();
        let mut due = None;
        loop {
            sleep(Duration::from_millis(500)).await;
            due = detector.update(primary.silence(), primary.now()).or(due);
            let Some(notice) = due else { continue };
            // The end of an outage goes to the recipients of its last notification.
            if let Notice::Lost { .. } = notice {
                match primary.contacts(kinds(&self.servers)).await {
                    Ok(current) => contacts = current,
                    Err(error) => {
                        tracing::error!(%error, "cannot read which staff to notify of the outage; will retry");
                        sleep(STABLE).await;
                        continue;
                    }
                }
                tracing::warn!(recipients = contacts.len(), "the primary is not responding");
            }
            let note = notice.message(primary.id().as_str(), primary.now().wall);
            (_sending, due) = (deliver(&self.servers, &contacts, &note), None);
        }
    }
}

/// Notifies staff after an unmonitored period. The last hour's periods are added up, so that repeated short crashes are
/// reported too. Never returns.
pub(super) async fn report_downtime(ward: Arc<Ward>, servers: Vec<Channel>, is_start: bool) {
    let (mut newest, mut _sending) =
        (ward.liveness().view().downtime.pop().filter(|_| !is_start), JoinSet::new());
    loop {
        let now = ward.liveness().next_pass().await;
        let periods = ward.liveness().view().downtime;
        let total: Duration = periods.iter().map(|period| period.length().unwrap_or(MIN_OUTAGE)).sum();
        if std::mem::replace(&mut newest, periods.last().cloned()) == newest || total < MIN_OUTAGE {
            continue;
        }
        let lines = periods.iter().rev().take(MAX_PERIODS);
        let lines =
            lines.map(|period| capitalise_first(&time::localised(&period.to_string(), now.wall)) + ".\n");
        let note = Notification {
            title: format!("Gateway {} is running again", ward.identity().doctor),
            text: lines.collect::<String>() + "Check the patients and the open alarms.",
            rings: Some(Priority::Medium),
            ..Notification::default()
        };
        _sending = deliver(&servers, &ward.liveness().outage_contacts(&kinds(&servers)), &note);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOST: Notice = Notice::Lost { since: UnixMillis(100_000) };
    const BACK: Notice = Notice::Back { since: UnixMillis(100_000) };

    /// The notices of 1,000 seconds, given the seconds in which the primary sends a message.
    fn notices(responds: impl Fn(u64) -> bool) -> Vec<(u64, Notice)> {
        let (mut detector, mut last) = (Detector::default(), 0);
        let notice = |second: u64| {
            last = if responds(second) { second } else { last };
            let silence = (second - last >= 3).then(|| Duration::from_secs(second - last));
            let now = Now { wall: UnixMillis(second * 1_000), mono: Monotonic(second * 1_000) };
            Some((second, detector.update(silence, now)?))
        };
        (0..1_000).filter_map(notice).collect()
    }

    #[test]
    fn outage_is_reported_repeated_and_ended() {
        assert_eq!(notices(|second| !(101..500).contains(&second)), [(115, LOST), (415, LOST), (506, BACK)]);
    }

    #[test]
    fn quick_restart_rings_no_phone() {
        assert_eq!(notices(|second| !(101..114).contains(&second)), []);
    }

    #[test]
    fn crash_loop_is_one_outage() {
        assert_eq!(
            notices(|second| second <= 100 || second % 6 == 4),
            [(115, LOST), (415, LOST), (715, LOST)]
        );
    }
}
