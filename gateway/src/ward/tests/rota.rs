//! Rotas, in simulated time.
#![cfg_attr(not(feature = "chat"), allow(dead_code, reason = "the tests of phones use the rest"))]

use std::sync::atomic::{AtomicU64, Ordering};

use host::clock::TimeSource;

use super::{people::by, *};
use crate::{
    api::Role,
    pin::Hash,
    ward::{
        alarms::{Condition, Finding, Priority, Standing},
        view::{ChannelKind, Coverage, HoursKind},
    },
};

/// Seconds since a local midnight.
#[derive(Debug, Default)]
struct Time(AtomicU64);

impl TimeSource for Time {
    fn age(&self) -> Duration {
        Duration::from_secs(self.0.load(Ordering::Relaxed))
    }
    fn wall(&self) -> UnixMillis {
        let midnight = jiff::civil::date(2027, 1, 11).to_zoned(jiff::tz::TimeZone::system()).unwrap();
        UnixMillis(midnight.timestamp().as_millisecond().try_into().unwrap()) + self.age()
    }
}

/// A ward with at most one alarm. Its clock starts at midnight.
pub(crate) struct Clinic {
    pub(crate) ward: Arc<Ward>,
    time: &'static Time,
    _folder: tempfile::TempDir,
}

impl Clinic {
    pub(crate) async fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let time: &Time = Box::leak(Box::default());
        let first = started(folder.path()).await;
        let ward = Ward::new(Arc::clone(&first.identity), first.store.clone(), Clock::start_by(time));
        Self { ward, time, _folder: folder }
    }

    pub(crate) async fn hire(&self, name: &str) {
        self.ward.add_member(name, Role::Nurse, Hash("a hash".into()), false, &by()).await.unwrap();
    }

    pub(crate) async fn set_hours(&self, name: &str, kind: HoursKind, hours: &str) {
        self.ward.set_hours(name, kind, Some(hours.parse().unwrap()), &by()).await.unwrap();
    }

    fn wait_without_disk(&self, seconds: u64) {
        self.time.0.fetch_add(seconds, Ordering::Relaxed);
        self.ward.with_alarms(State::change_shifts);
    }

    pub(crate) async fn wait(&self, seconds: u64) {
        self.wait_without_disk(seconds);
        self.ward.follow_rotas().await;
    }

    /// Raises the alarm, or ends its cause.
    pub(crate) fn find(&self, priority: Option<Priority>) {
        self.ward.with_alarms(|state, now| {
            state.watching.alarms.find(None, Condition::Help, priority.map(Finding::of), now);
        });
    }

    pub(crate) fn accept(&self, name: &str) {
        self.ward.with_alarms(|state, now| state.watching.alarms.take(1, name, now)).unwrap();
    }

    pub(crate) async fn restart(&mut self) {
        self.ward.write_journal().await.unwrap();
        self.ward = restarted(&self.ward).await;
    }

    pub(crate) fn coverage(&self) -> Coverage {
        self.ward.state().coverage()
    }
}

#[tokio::test]
async fn a_shift_change_does_not_wait_for_the_disk() {
    let clinic = Clinic::new().await;
    for (name, hours) in [("Ann", "0-6"), ("Bob", "6-14")] {
        clinic.hire(name).await;
        clinic.set_hours(name, HoursKind::Rota, hours).await;
    }
    clinic.wait(6 * 3_600 - 1).await;
    clinic.find(Some(Priority::High));
    clinic.accept("Ann");
    let _held = hold_disk(&clinic.ward).await;
    clinic.wait_without_disk(1);
    assert_eq!(clinic.ward.alarms()[0].call, Some(Standing::Asked { who: "Bob".into() }));
    clinic.wait_without_disk(8 * 3_600);
    assert!(clinic.coverage().none_on_duty);
}

#[tokio::test]
async fn status_warns_of_settings_that_leave_no_one_to_call() {
    let clinic = Clinic::new().await;
    let ward = &clinic.ward;
    let warnings = async || ward.status_of(&ward.paired().await.unwrap()).all_worries().concat();
    clinic.hire("Ann").await;
    assert_eq!(warnings().await, "");
    clinic.set_hours("Ann", HoursKind::Rota, "6-14").await;
    ward.add_server("ntfy", ChannelKind::Ntfy, "localhost");
    for part in ["no rota covers 14:00-06:00", "no one is on duty now", "alarms reach no phone"] {
        assert!(warnings().await.contains(part), "{part}");
    }
    alarms::works(ward, "Bob").await;
    ward.add_contact("Bob", (ChannelKind::Ntfy, "topic".into()), false, &by()).await.unwrap();
    assert_eq!(warnings().await, "");
}
