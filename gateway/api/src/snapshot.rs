//! Pushes ward snapshots to screens: shortly after each event, and otherwise once a second. Screens never poll.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use gateway_model::{
    event::{Beds, Latest, WardEvent, WardSnapshot},
    journal::JournalEvent,
    view::{PatientView, Status},
};
use gateway_ward::{
    elapsed_ms,
    snapshot::{BEDS_PER_LOCK, PairedClients},
};
use protocol::{id::PatientId, time::Monotonic};
use serde::Serialize;
use tokio::{
    sync::{Notify, broadcast, broadcast::error::RecvError},
    task::JoinSet,
    time::{Instant, Interval, MissedTickBehavior},
};

use crate::{Api, backpressure::Backpressure};

/// Number of events buffered for a slow screen.
const EVENT_CAPACITY: usize = 1_024;
/// Number of vitals updates buffered for a slow screen.
const VALUES_CAPACITY: usize = 16;
/// Interval between live vitals updates.
const VALUES_INTERVAL: Duration = Duration::from_millis(100);
/// Interval between checks for changes that need a new snapshot.
const CHANGE_INTERVAL: Duration = Duration::from_millis(250);
/// Interval between snapshots when no event occurs.
const SNAPSHOT_INTERVAL: Duration = Duration::from_secs(1);
/// Delay between the parts of a large ward's snapshot, once all screens have received the previous part. An alarm
/// therefore queues behind at most one part.
const NEXT_PART: Duration = Duration::from_millis(5);
/// For each paired client, the pause between two reads of them all.
const RELOAD_PAUSE_PER_CLIENT: Duration = Duration::from_micros(250);
/// How long the next snapshot part waits for a screen that has stopped reading.
const SLOW_SCREEN_TIMEOUT: Duration = Duration::from_millis(25);

/// The beds whose vitals have changed.
#[derive(Debug, Clone, Serialize)]
pub struct Values {
    /// When the values were read, on the clock of [`Status::uptime_ms`].
    pub uptime_ms: u64,
    pub patients: Vec<PatientView>,
}

/// The broadcast channels that feed all screens.
#[derive(Debug)]
pub(crate) struct Snapshots {
    to: broadcast::Sender<WardEvent>,
    /// Beds with new vitals, for screens that update between snapshots.
    values: broadcast::Sender<Latest<Values>>,
    newcomer: Notify,
}

impl Snapshots {
    pub(crate) fn new() -> Self {
        Self {
            to: broadcast::channel(EVENT_CAPACITY).0,
            values: broadcast::channel(VALUES_CAPACITY).0,
            newcomer: Notify::new(),
        }
    }
}

/// An interval that does not catch up on missed ticks.
fn ticker(period: Duration) -> Interval {
    let mut interval = tokio::time::interval(period);
    interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
    interval
}

impl Api {
    /// Subscribes to ward events and periodic snapshots.
    pub fn watch_snapshots(&self) -> broadcast::Receiver<WardEvent> {
        let events = self.pictures.to.subscribe();
        self.pictures.newcomer.notify_one();
        events
    }

    /// Subscribes to live vitals updates. A subscriber that lags catches up with the next snapshot.
    pub fn watch_values(&self) -> broadcast::Receiver<Latest<Values>> {
        self.pictures.values.subscribe()
    }

    /// Publishes snapshots and events to screens until the ward is dropped.
    pub async fn publish_snapshots(&self) {
        let mut events = self.ward.subscribe_to_journal();
        let mut tick = ticker(CHANGE_INTERVAL);
        // Paired clients are loaded in a separate task, so that a slow query does not blank the screens.
        let (mut paired, mut reading) = (None::<PairedClients>, JoinSet::new());
        let (mut is_old, mut last, mut loaded) = (true, None::<Instant>, Instant::now());
        let mut queue = Backpressure::default();
        // The number of beds already sent in this snapshot, and the beds still to send.
        let (mut beds_sent, mut rest) = (0, None::<VecDeque<PatientId>>);
        let (mut next_part, mut sent) = (ticker(NEXT_PART), Instant::now());
        let mut values = ticker(VALUES_INTERVAL);
        // Only the newest snapshot is kept alive, so lagging screens skip older ones.
        let (mut parts, mut _newest, mut _values) =
            (Vec::new(), None::<Arc<WardSnapshot>>, None::<Arc<Values>>);
        loop {
            if queue.has_unsent_alarms()
                && queue.is_list_due(!events.is_empty(), self.pictures.to.len(), Instant::now())
            {
                let list = self.ward.monitoring().alarm_list();
                queue.list_sent(list.alarms.len(), Instant::now());
                self.pictures.to.send(WardEvent::Alarms(list)).ok();
            }
            tokio::select! {
                happened = events.recv() => {
                    let is_alarm = matches!(happened, Ok(JournalEvent::Alarm { .. } | JournalEvent::Silenced { .. }));
                    // Alarms and receipts come in thousands, and change no pairing.
                    is_old |= !is_alarm && !matches!(happened, Ok(JournalEvent::Receipt { .. }));
                    if is_alarm || happened.is_err() {
                        queue.alarms_changed(Instant::now());
                    }
                    // Send errors are ignored: they only mean that no screen is subscribed.
                    match happened {
                        Ok(JournalEvent::Receipt { .. }) if !queue.admits_receipt(self.pictures.to.len()) => {}
                        Ok(happened) => drop(self.pictures.to.send(happened.into())),
                        Err(RecvError::Lagged(count)) => drop(self.pictures.to.send(WardEvent::LinesLost { count })),
                        Err(RecvError::Closed) => return,
                    }
                    continue;
                }
                Some(read) = reading.join_next() => {
                    paired = read.ok().flatten().or(paired);
                    (last, loaded) = (None, Instant::now());
                }
                () = self.pictures.newcomer.notified() => last = None,
                _ = values.tick() => {
                    let fresh = self.ward.overview().fresh_beds(self.pictures.values.receiver_count() > 0);
                    _values = paired.as_ref().filter(|_| !fresh.is_empty()).map(|paired| {
                        let uptime_ms = elapsed_ms(self.ward.now().mono, Monotonic(0));
                        let values = Arc::new(Values { uptime_ms, patients: self.ward.overview().beds_of(paired, &fresh, false) });
                        self.pictures.values.send(Latest::passing(&values)).ok();
                        values
                    });
                    continue;
                }
                _ = tick.tick() => {
                    if let count @ 1.. = queue.next_interval() {
                        self.pictures.to.send(WardEvent::LinesLost { count }).ok();
                    }
                }
                _ = next_part.tick(), if rest.is_some() || queue.has_unsent_alarms() => {}
            }
            if self.pictures.to.receiver_count() == 0 {
                rest = None;
                continue;
            }
            // Under overload, clients reconnect all the time, and reading them all again each time would add to it.
            let pause = RELOAD_PAUSE_PER_CLIENT
                * paired.as_ref().map_or(0, |paired| paired.count().try_into().unwrap_or_default());
            if is_old && reading.is_empty() && loaded.elapsed() >= pause {
                let ward = Arc::clone(&self.ward);
                reading.spawn(async move { ward.overview().paired().await.ok() });
                is_old = false;
            }
            let Some(paired) = &paired else { continue };
            if rest.is_none() && last.is_none_or(|last| last.elapsed() >= SNAPSHOT_INTERVAL) {
                (beds_sent, rest, last) =
                    (0, Some(self.ward.overview().all_beds(paired).into()), Some(Instant::now()));
                parts.clear();
            }
            let Some(beds) = &mut rest else { continue };
            if (queue.has_unsent_alarms() || !self.pictures.to.is_empty())
                && sent.elapsed() < SLOW_SCREEN_TIMEOUT
            {
                continue;
            }
            sent = Instant::now();
            let some: Vec<PatientId> = beds.drain(..beds.len().min(BEDS_PER_LOCK)).collect();
            let (before, patients) = (beds_sent, self.ward.overview().beds_of(paired, &some, false));
            beds_sent += patients.len();
            if !beds.is_empty() {
                let part = Arc::new(Beds { before, patients });
                self.pictures.to.send(WardEvent::Beds(Latest::passing(&part))).ok();
                parts.push(part);
                continue;
            }
            let picture = Arc::new(WardSnapshot {
                status: self.status(paired),
                patients,
                before,
                wearables: self.ward.overview().wearables_of(paired),
                calls: self.ward.monitoring().alarm_list(),
            });
            self.pictures.to.send(WardEvent::Picture(Latest::passing(&picture))).ok();
            (_newest, rest) = (Some(picture), None);
        }
    }

    /// Collects the gateway's overall status.
    pub(crate) fn status(&self, paired: &PairedClients) -> Status {
        let (mut status, facts) = (self.ward.overview().status_of(paired), self.facts.borrow().clone());
        status.patients_listen = facts.patients.to_string();
        status.wearables_listen = facts.wearables.to_string();
        status.patients_address = facts.reached_at(facts.patients, true);
        status.wearables_address = facts.reached_at(facts.wearables, false);
        status.web = self.web_listener().borrow().url();
        status.metrics = facts.metrics.map(|address| address.to_string());
        status.pid = std::process::id();
        status.data_dir = facts.data_dir.display().to_string();
        status.key_protection = facts.key_protection.into();
        let left = facts.left_unrecorded;
        status.left_unrecorded = (!left.is_nothing()).then_some(left);
        let backup = self.backup.view();
        (status.last_backup, status.backup) = (backup.last.clone(), (!facts.is_temporary).then_some(backup));
        status.load.count(&self.limits);
        status.web_certificate_warnings.clone_from(&self.web_listener().borrow().warnings);
        status.web_trouble.clone_from(&self.web_listener().borrow().trouble);
        status.unused_settings = self.configuration.view.borrow().warnings();
        status.resolve_warnings();
        status
    }
}

#[cfg(test)]
mod tests {
    use gateway_model::{actor::Actor, event::SnapshotAssembler, person::Details};

    use super::*;
    use crate::fixtures::api;

    #[tokio::test]
    async fn snapshots_continue_during_a_slow_query() {
        let folder = tempfile::tempdir().unwrap();
        let api = Arc::new(api(folder.path()).await);
        let ward = Arc::clone(&api.ward);
        let keeping = Arc::clone(&api);
        let keeping = tokio::spawn(async move { keeping.publish_snapshots().await });
        let mut events = api.watch_snapshots();
        let mut pictures = async || while !matches!(events.recv().await, Ok(WardEvent::Picture(_))) {};
        pictures().await;
        let held = ward.hold_lists().await;
        ward.publish(JournalEvent::MoreRefused { count: 1 });
        for _ in 0..2 {
            pictures().await;
        }
        drop(held);
        keeping.abort();
    }

    #[tokio::test]
    async fn large_snapshot_is_reassembled_only_from_all_its_parts() {
        let folder = tempfile::tempdir().unwrap();
        let api = Arc::new(api(folder.path()).await);
        let count = 2 * BEDS_PER_LOCK + 1;
        for _ in 0..count {
            let details = Details { name: Some("A".into()), ..Details::default() };
            api.ward.admissions().admit_person(None, details, &Actor::program("a test")).await.unwrap();
        }
        let keeping = Arc::clone(&api);
        let keeping = tokio::spawn(async move { keeping.publish_snapshots().await });
        let mut events = api.watch_snapshots();
        let (mut whole, mut torn, mut parts) =
            (SnapshotAssembler::default(), SnapshotAssembler::default(), 0);
        let picture = loop {
            // Round-trip the event through JSON. A superseded snapshot cannot be serialised, so skip it.
            let Ok(line) = serde_json::to_string(&events.recv().await.unwrap()) else { continue };
            let event = || WardEvent::of_line(&line).unwrap();
            let is_second =
                matches!(event(), WardEvent::Beds(part) if part.get().unwrap().before == BEDS_PER_LOCK);
            parts += usize::from(is_second);
            if !is_second {
                let joined = torn.join(event());
                if matches!(event(), WardEvent::Picture(_)) {
                    assert!(
                        matches!(joined, Some(WardEvent::Alarms(_))),
                        "without all beds, only the alarms count"
                    );
                }
            }
            if let Some(WardEvent::Picture(picture)) = whole.join(event()) {
                break picture.take().unwrap();
            }
        };
        let beds: Vec<&str> = picture.patients.iter().map(|bed| bed.id.as_str()).collect();
        assert!(parts > 0 && beds.len() == count && beds.is_sorted(), "{parts} {beds:?}");
        keeping.abort();
    }
}
