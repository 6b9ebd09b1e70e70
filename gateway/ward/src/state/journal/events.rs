//! Delivery of events to subscribers. It never blocks, so it may be used under the ward's lock.

use gateway_model::{event::WardEvent, journal::JournalEvent};
use tokio::sync::{Mutex, Notify, broadcast, watch};

/// Number of events by which a slow subscriber may lag before it loses some.
const CAPACITY: usize = 4_096;

#[derive(Debug)]
pub(crate) struct EventBus {
    all: broadcast::Sender<WardEvent>,
    journal_only: broadcast::Sender<JournalEvent>,
    /// Signals the events that need an immediate backup.
    pub(crate) backup_needed: watch::Sender<()>,
    /// Notified when the journal queue has new entries.
    pub(crate) queued: Notify,
    /// Notified when the journal queue becomes empty.
    pub(crate) drained: Notify,
    /// Held while the journal queue is being written to the store.
    pub(crate) writing: Mutex<()>,
}

impl Default for EventBus {
    fn default() -> Self {
        Self {
            all: broadcast::Sender::new(CAPACITY),
            journal_only: broadcast::Sender::new(CAPACITY),
            backup_needed: watch::Sender::default(),
            queued: Notify::new(),
            drained: Notify::new(),
            writing: Mutex::default(),
        }
    }
}

impl EventBus {
    pub(crate) fn publish(&self, event: impl Into<WardEvent>) {
        let event = event.into();
        // Sending fails only if there is no subscriber.
        if let WardEvent::Happened(journal_event) = &event {
            self.journal_only.send(journal_event.clone()).ok();
            if journal_event.needs_backup_now() {
                self.backup_needed.send_replace(());
            }
        }
        self.all.send(event).ok();
    }

    pub(crate) fn subscribe(&self) -> broadcast::Receiver<WardEvent> {
        self.all.subscribe()
    }

    pub(crate) fn subscribe_to_journal(&self) -> broadcast::Receiver<JournalEvent> {
        self.journal_only.subscribe()
    }

    pub(crate) fn has_subscribers(&self) -> bool {
        self.all.receiver_count() > 0
    }

    pub(crate) fn wake_writer(&self) {
        self.queued.notify_one();
    }
}
