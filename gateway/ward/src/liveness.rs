//! Self-monitoring. Every sign of life that the gateway gives follows from a completed pass of the alarm loop, so a
//! process that runs without evaluating alarms counts as down.

use std::time::Duration;

use gateway_model::{
    journal::JournalEvent,
    time::millis,
    view::{ChannelKind, Downtime, LivenessView, PingView},
};
use gateway_store::{ReadTx, StoreError, channels::Contact, staff::key};
use protocol::time::{Now, UnixMillis};

use crate::{
    Ward,
    services::LivenessService,
    state::{
        directory::{Directory, StaffRecords},
        liveness::{DOWNTIME_SHOWN, STALL},
    },
};

/// The alarm loop, which runs every second, is overdue after this long without a pass.
const OVERDUE: Duration = Duration::from_secs(5);

/// Held by the alarm loop for as long as it exists.
pub(crate) struct AlarmLoop<'a>(pub(crate) &'a Ward);

impl AlarmLoop<'_> {
    pub(crate) fn complete_pass(&self) {
        let (ward, now) = (self.0, self.0.now());
        let gap = ward.last_pass.send_replace(Some(now)).map(|last| now.mono.since(last.mono));
        if let Some(gap) = gap.filter(|gap| *gap >= STALL) {
            let downtime = Downtime::new(ago(gap, now), now.wall);
            ward.state().liveness.add_downtime(vec![downtime.clone()], now);
            ward.log_event(JournalEvent::Stalled { downtime });
        }
    }
}

impl Drop for AlarmLoop<'_> {
    fn drop(&mut self) {
        self.0.last_pass.send_replace(None);
    }
}

fn ago(time: Duration, now: Now) -> UnixMillis {
    UnixMillis(now.wall.0.saturating_sub(millis(time)))
}

impl LivenessService<'_> {
    /// Waits until the alarm loop completes its next pass, and returns the time of that pass.
    pub async fn next_pass(self) -> Now {
        let mut passes = self.ward.last_pass.subscribe();
        loop {
            // The ward owns the sender, so the channel stays open.
            passes.changed().await.ok();
            if let Some(now) = *passes.borrow_and_update() {
                return now;
            }
        }
    }

    /// Whether the alarm loop has started but is not making progress. Does not take the ward's lock.
    pub fn is_overdue(self) -> bool {
        self.ward.last_pass.borrow().is_some_and(|last| self.ward.now().mono.since(last.mono) >= OVERDUE)
    }

    pub fn view(self) -> LivenessView {
        self.ward.state().liveness_view(self.ward.now())
    }

    /// Records that a connected screen can sound alarms.
    pub fn report_audible(self) {
        self.ward.state().liveness.report_audible(self.ward.now().mono);
    }

    pub fn report_ping(self, ping: PingView) {
        self.ward.state().liveness.report_ping(ping);
    }

    /// The contacts to notify of an outage, on channels of these `kinds`.
    pub fn outage_contacts(self, kinds: &[ChannelKind]) -> Vec<Contact> {
        self.ward.state().directory.outage_contacts(kinds)
    }

    pub(crate) async fn load_downtime(self) {
        let now = self.ward.now();
        match self.ward.store.read(move |view| view.downtime_since(ago(DOWNTIME_SHOWN, now))).await {
            Ok(periods) => self.ward.state().liveness.add_downtime(periods, now),
            // A damaged journal must not prevent monitoring.
            Err(error) => tracing::warn!(%error, "cannot read the recent downtime"),
        }
    }
}

/// The staff and rota in a replica's database.
#[derive(Debug)]
pub struct StoredStaff(Directory);

impl StoredStaff {
    /// # Errors
    /// If the store fails.
    pub fn read(view: &ReadTx<'_>) -> Result<Self, StoreError> {
        let mut directory = Directory::default();
        directory.load_staff(StaffRecords {
            members: view.staff()?.into_iter().map(|member| (key(&member.name), member)).collect(),
            duties: view.duties()?,
            contacts: view.contacts()?,
            timetables: view.timetables()?,
            ..StaffRecords::default()
        });
        Ok(Self(directory))
    }

    /// Like [`LivenessService::outage_contacts`]. It applies the shift changes that the primary has missed.
    pub fn outage_contacts(&mut self, kinds: &[ChannelKind], now: Now) -> Vec<Contact> {
        self.0.change_shifts(now);
        self.0.outage_contacts(kinds)
    }
}
