//! Alarms survive a crash before the database has them. No journal task runs here, so they stay pending until a test writes them.

use ::alarms::{Condition, Finding, Priority};
use host::datadir::DataDir;

use super::{people::id, *};
use crate::{fixtures::started, pending::Pending};

async fn start(folder: &Path) -> (Arc<Ward>, DataDir, Pending) {
    let (ward, data_dir) = (started(folder).await, DataDir::open(&folder.join("data")).unwrap());
    let pending = ward.recover(&data_dir).await.unwrap();
    (ward, data_dir, pending)
}

async fn crash(ward: &Ward, data_dir: &DataDir) -> Arc<Ward> {
    let ward = Ward::new(Arc::clone(&ward.identity), ward.store.clone(), ward.clock);
    ward.recover(data_dir).await.unwrap();
    ward.take_over(&UnsavedWrites::default()).await.unwrap();
    ward
}

/// Raises alarms for new patients. Patient and device ids are random, so that the saved data compresses poorly.
fn raise(ward: &Ward, count: usize, priority: Priority) {
    ward.with_alarms(|state, now| {
        for _ in 0..count {
            let patient = id(&format!("P{}", hex::encode(host::entropy::random_bytes::<6>())));
            let found = Finding {
                device: Some(DeviceId::from_bytes(host::entropy::random_bytes())),
                ..Finding::of(priority)
            };
            state.monitor.alarms_mut().find(Some(&patient), Condition::Help, Some(found), now);
        }
    });
}

fn accept(ward: &Ward, number: u64) {
    ward.with_alarms(|state, now| state.monitor.alarms_mut().take(number, "Ann", now)).unwrap();
}

/// Returns the numbers, owners and timers of the alarms that notify staff.
fn calls(ward: &Ward) -> Vec<String> {
    let state = ward.state();
    let called = state.monitor.alarms().iter().filter(|alarm| alarm.is_called());
    called.map(|alarm| serde_json::to_string(&(alarm.number, alarm.began, &alarm.call)).unwrap()).collect()
}

#[tokio::test]
async fn calling_alarms_survive_a_crash_despite_overflow() {
    let folder = tempfile::tempdir().unwrap();
    let (ward, data_dir, pending) = start(folder.path()).await;
    raise(&ward, 1, Priority::High);
    ward.write_journal().await.unwrap();
    raise(&ward, 1_999, Priority::High);
    accept(&ward, 1);
    accept(&ward, 700);
    raise(&ward, 10_000, Priority::Low);
    pending.save(&ward).unwrap();
    let after = crash(&ward, &data_dir).await;
    assert!(calls(&after).len() == 2_000 && calls(&after) == calls(&ward));
    assert!(after.monitoring().alarms().len() < 12_000, "the test must overflow the file");
    raise(&after, 1, Priority::High);
    assert_eq!(after.monitoring().alarms().iter().map(|alarm| alarm.alarm).max(), Some(12_001));
}

#[tokio::test]
async fn a_stale_copy_does_not_undo_what_the_database_stored_later() {
    let folder = tempfile::tempdir().unwrap();
    let (ward, data_dir, pending) = start(folder.path()).await;
    raise(&ward, 1, Priority::High);
    pending.save(&ward).unwrap();
    accept(&ward, 1);
    ward.write_journal().await.unwrap();
    assert_eq!(crash(&ward, &data_dir).await.monitoring().alarms()[0].owner.as_deref(), Some("Ann"));
}

#[tokio::test]
async fn a_copy_from_before_a_failover_is_ignored() {
    let folder = tempfile::tempdir().unwrap();
    let (ward, data_dir, pending) = start(folder.path()).await;
    raise(&ward, 1, Priority::High);
    pending.save(&ward).unwrap();
    ward.store.write(|ledger| ledger.begin_life(UnixMillis(5))).await.unwrap();
    assert!(crash(&ward, &data_dir).await.monitoring().alarms().is_empty());
}
