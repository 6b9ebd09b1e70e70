//! Backup tests, using a manual clock and directories that disappear like unplugged disks.

use std::{
    fs,
    sync::atomic::AtomicU64,
    task::{Context, Waker},
};

use crypto::{Secret, purpose};
use gateway_model::settings::DATABASE;
use gateway_ward::identity::new_identity;
use host::{Clock, clock::TimeSource};
use jiff::{Timestamp, tz::TimeZone};
use protocol::id::GatewayId;
use rustix::fs::{CWD, FileType, Mode, mknodat};
use tempfile::TempDir;
use tokio::sync::broadcast::Receiver;

use super::{
    restore::{BackupSource, Restored},
    schedule::last_check_due,
    *,
};

/// A manually advanced clock, in milliseconds.
#[derive(Debug)]
struct ManualClock(AtomicU64);

/// Noon, UTC.
const START: u64 = 1_795_262_400_000;
const MINUTE: u64 = 60_000;

impl TimeSource for ManualClock {
    fn age(&self) -> Duration {
        Duration::from_millis(self.0.load(Ordering::Relaxed))
    }

    fn wall(&self) -> UnixMillis {
        UnixMillis(START + self.0.load(Ordering::Relaxed))
    }
}

struct Gateway {
    backup: Arc<Backup>,
    events: Receiver<JournalEvent>,
    hand: &'static ManualClock,
    data: TempDir,
}

impl Gateway {
    async fn new() -> Self {
        Self::at(tempfile::tempdir().unwrap()).await
    }

    async fn at(data: TempDir) -> Self {
        let doctor = "D001".parse().unwrap();
        let store = Store::open(&data.path().join(DATABASE), &Secret::new([1; 32]), &doctor).unwrap();
        if store.read(|view| view.identity()).await.unwrap().is_none() {
            let identity = new_identity(&doctor).unwrap();
            store.write(move |ledger| ledger.save_identity(&identity)).await.unwrap();
        }
        let identity = store.read(|view| view.identity()).await.unwrap().unwrap();
        let hand = Box::leak(Box::new(ManualClock(AtomicU64::new(0))));
        let ward = Ward::new(Arc::new(identity.keys), store, Clock::start_by(hand));
        fs::create_dir_all(data.path().join("samples")).unwrap();
        let backup = Backup::open(Arc::clone(&ward), data.path()).await.unwrap();
        Self { backup, events: ward.subscribe_to_journal(), hand, data }
    }

    /// Runs SQL directly on the gateway's database to simulate a change by the store.
    fn run_sql(&self, sql: &str) {
        let db = rusqlite::Connection::open(self.data.path().join(DATABASE)).unwrap();
        db.execute_batch(&format!("PRAGMA key = \"x'{}'\"; {sql}", "01".repeat(32))).unwrap();
    }

    fn add_samples(&self, file: u32, content: &[u8]) {
        fs::write(self.data.path().join("samples").join(file.to_string()), content).unwrap();
        self.run_sql(&format!("INSERT INTO files VALUES ({file}, {file}, {file}, {}, 1, 0)", content.len()));
    }

    async fn set_up(&self, place: &Path) -> Result<u64, BackupError> {
        self.backup.set_up(place.to_owned(), &Actor::program("a test")).await
    }

    fn due(&self) -> Option<Due> {
        let (now, gateway) = (self.backup.ward.now(), self.backup.ward.identity().gateway);
        self.backup.state().due(now, gateway, *self.backup.answered.borrow())
    }

    /// Advances the clock and runs all backup tasks that are then due.
    async fn after(&self, millis: u64) -> BackupView {
        self.hand.0.fetch_add(millis, Ordering::Relaxed);
        while self.due().is_some() {
            self.backup.do_due().await;
        }
        self.backup.view()
    }

    /// Returns the backup events published since the last call.
    fn take_events(&mut self) -> Vec<BackupStep> {
        let mut steps = Vec::new();
        while let Ok(event) = self.events.try_recv() {
            steps.extend(match event {
                JournalEvent::Backup { step } => Some(step),
                _ => None,
            });
        }
        steps
    }

    fn opens(&self, place: &Path, key: &Secret<purpose::DatabaseKey>) -> bool {
        gateway_store::key_opens(&place.join("vitalward-D001").join(DATABASE), key).unwrap()
    }
}

#[tokio::test]
async fn backup_runs_automatically_after_setup() {
    let (mut gateway, stick) = (Gateway::new().await, tempfile::tempdir().unwrap());
    assert!(gateway.backup.view().shortly().1, "the header is red when no backup is set up");
    assert!(matches!(gateway.backup.ask(), Err(BackupError::NotSetUp)));
    gateway.add_samples(1, b"an hour");
    gateway.set_up(stick.path()).await.unwrap();
    let view = gateway.after(0).await;
    assert_eq!((view.age_ms, view.copies, &view.trouble), (Some(0), 1, &None));
    assert!(view.same_disk, "both are temporary folders");
    let copied = |file: &str| fs::read(stick.path().join("vitalward-D001/samples").join(file)).unwrap();
    assert_eq!(copied("1"), b"an hour");
    assert!(view.checked.is_some(), "the first backup is verified immediately");
    assert_eq!(gateway.take_events().len(), 1);

    assert_eq!(gateway.after(4 * MINUTE).await.age_ms, Some(4 * MINUTE));
    gateway.add_samples(2, b"the next");
    assert_eq!(gateway.after(MINUTE).await.age_ms, Some(0), "samples are backed up every five minutes");
    assert_eq!(copied("2"), b"the next");
    // Urgent changes do not wait for the five-minute interval.
    let (step, by) = (gateway_model::journal::StaffStep::Removed {}, Actor::program("a test"));
    assert!(JournalEvent::Staff { step, who: "Ann".into(), by }.needs_backup_now());
    gateway.backup.mark_changed();
    assert_eq!(gateway.after(500).await.age_ms, Some(0));
    assert_eq!(gateway.take_events(), []);
}

#[tokio::test]
async fn unplugged_disk_is_reported_once_and_backup_resumes() {
    let (mut gateway, stick) = (Gateway::new().await, tempfile::tempdir().unwrap());
    gateway.set_up(stick.path()).await.unwrap();
    gateway.after(0).await;
    gateway.take_events();
    let (folder, away) = (stick.path().join("vitalward-D001"), stick.path().join("away"));
    for _ in 0..2 {
        fs::rename(&folder, &away).unwrap();
        for _ in 0..3 {
            let view = gateway.after(5 * MINUTE).await;
            assert!(view.trouble.unwrap().contains("is missing"));
            assert!(!folder.exists(), "nothing is written to the bare mount point");
        }
        fs::rename(&away, &folder).unwrap();
        let view = gateway.after(10_000).await;
        assert_eq!((view.trouble, view.age_ms), (None, Some(0)));
    }
    assert!(
        matches!(&gateway.take_events()[..], [BackupStep::Fails { .. }, BackupStep::Works {}]),
        "repeated failures are reported once"
    );
    fs::rename(&folder, &away).unwrap();
    let view = gateway.after(2 * 86_400_000).await;
    assert_eq!(view.shortly(), ("BACKUP 2 d OLD".into(), true));
}

#[tokio::test]
async fn hung_disk_does_not_block_switching_to_another() {
    let (gateway, stick) = (Gateway::new().await, tempfile::tempdir().unwrap());
    gateway.set_up(stick.path()).await.unwrap();
    gateway.after(0).await;
    // Reading a FIFO blocks forever, like a hung disk.
    let pipe = stick.path().join("vitalward-D001/gateway.json");
    fs::remove_file(&pipe).unwrap();
    mknodat(CWD, &pipe, FileType::Fifo, Mode::RWXU, 0).unwrap();
    gateway.hand.0.fetch_add(5 * MINUTE, Ordering::Relaxed);
    let backup = Arc::clone(&gateway.backup);
    let hanging = tokio::spawn(async move { backup.do_due().await });
    while gateway.backup.view().copying.is_none() {
        tokio::task::yield_now().await;
    }
    gateway.hand.0.fetch_add(MINUTE, Ordering::Relaxed);
    assert!(gateway.backup.view().trouble.unwrap().contains("is not responding"));
    let other = tempfile::tempdir().unwrap();
    gateway.set_up(other.path()).await.unwrap();
    hanging.await.unwrap();
    let view = gateway.after(0).await;
    assert_eq!((view.age_ms, view.trouble), (Some(0), None));
}

#[tokio::test]
async fn foreign_or_later_incarnation_backup_is_not_overwritten() {
    let (gateway, stick) = (Gateway::new().await, tempfile::tempdir().unwrap());
    gateway.set_up(stick.path()).await.unwrap();
    gateway.after(0).await;
    let key = gateway.backup.state().record.copy_key.duplicate();
    let other = Gateway::new().await;
    let refused =
        async |gateway: &Gateway, place: &Path| gateway.set_up(place).await.unwrap_err().to_string();
    assert!(refused(&other, stick.path()).await.contains("of another gateway"));
    assert!(refused(&gateway, gateway.data.path()).await.contains("inside the gateway's data directory"));
    assert!(refused(&gateway, &stick.path().join("none")).await.contains("is not a directory"));
    fs::create_dir_all(other.data.path().join("place/vitalward-D001/photos")).unwrap();
    assert!(refused(&gateway, &other.data.path().join("place")).await.contains("is not a backup"));
    assert!(gateway.opens(stick.path(), &key));
    // Setup also accepts the backup directory's own path. A restored gateway takes over the backup, and the previous
    // incarnation is refused.
    gateway.run_sql("UPDATE identity SET life = 5");
    gateway.set_up(&stick.path().join("vitalward-D001")).await.unwrap();
    assert_eq!(gateway.after(0).await.trouble, None);
    gateway.run_sql("UPDATE identity SET life = 4");
    assert!(gateway.after(5 * MINUTE).await.trouble.unwrap().contains("restored elsewhere"));
}

#[tokio::test]
async fn rolled_back_gateway_does_not_overwrite_newer_backup() {
    let (gateway, stick) = (Gateway::new().await, tempfile::tempdir().unwrap());
    gateway.set_up(stick.path()).await.unwrap();
    let earlier = earlier(&gateway);
    gateway.backup.change(|_| (), Some(BackupStep::Works {})).await.unwrap();
    gateway.after(0).await;
    let put_back = Gateway::at(earlier).await;
    let view = put_back.after(0).await;
    assert!(view.trouble.unwrap().contains("has data that this gateway lacks"));
}

/// Copies the gateway's database files, for simulating a rollback later.
fn earlier(gateway: &Gateway) -> TempDir {
    let earlier = tempfile::tempdir().unwrap();
    for file in fs::read_dir(gateway.data.path()).unwrap().map(Result::unwrap) {
        if file.file_type().unwrap().is_file() {
            fs::copy(file.path(), earlier.path().join(file.file_name())).unwrap();
        }
    }
    earlier
}

#[tokio::test]
async fn rolled_back_gateway_preserves_backup_with_newer_key() {
    let (gateway, stick) = (Gateway::new().await, tempfile::tempdir().unwrap());
    gateway.set_up(stick.path()).await.unwrap();
    gateway.after(0).await;
    let earlier = earlier(&gateway);
    let newer = gateway.backup.recovery_key(true, &Actor::program("a test")).await.unwrap();
    assert_eq!(gateway.after(MINUTE).await.trouble, None);
    let put_back = Gateway::at(earlier).await;
    let view = put_back.after(0).await;
    assert!(view.trouble.unwrap().contains("has data that this gateway lacks"));
    assert!(gateway.opens(stick.path(), &newer.words.parse::<RecoveryKey>().unwrap().copy_key()));
}

#[tokio::test]
async fn backup_from_newer_version_is_not_overwritten() {
    let (gateway, stick) = (Gateway::new().await, tempfile::tempdir().unwrap());
    gateway.set_up(stick.path()).await.unwrap();
    gateway.after(0).await;
    let key = gateway.backup.state().record.copy_key.duplicate();
    let database = stick.path().join("vitalward-D001").join(DATABASE);
    let version = |sql: &str| {
        let db = rusqlite::Connection::open(&database).unwrap();
        db.execute_batch(&format!("PRAGMA key = \"x'{}'\"; {sql}", hex::encode(key.expose()))).unwrap();
        db.query_row("PRAGMA user_version", [], |row| row.get::<_, i64>(0)).unwrap()
    };
    version("PRAGMA user_version = 99");
    assert!(gateway.after(5 * MINUTE).await.trouble.unwrap().contains("newer version"));
    assert_eq!(version(""), 99);
}

#[tokio::test]
async fn interrupted_setup_can_be_repeated() {
    let (gateway, stick) = (Gateway::new().await, tempfile::tempdir().unwrap());
    let folder = stick.path().join("vitalward-D001");
    fs::create_dir_all(folder.join("samples")).unwrap();
    fs::write(folder.join("README.new"), "This is").unwrap();
    gateway.set_up(stick.path()).await.unwrap();
    assert_eq!(gateway.after(0).await.trouble, None);
}

#[tokio::test]
async fn sample_file_from_previous_incarnation_is_replaced() {
    let (gateway, stick) = (Gateway::new().await, tempfile::tempdir().unwrap());
    gateway.set_up(stick.path()).await.unwrap();
    gateway.after(0).await;
    // The server was lost after this sample file was backed up, but before the database was.
    let folder = stick.path().join("vitalward-D001");
    let key = gateway.backup.state().record.copy_key.duplicate();
    let db = rusqlite::Connection::open(folder.join(DATABASE)).unwrap();
    let sql = "INSERT INTO copied_files VALUES (1, zeroblob(32))";
    db.execute_batch(&format!("PRAGMA key = \"x'{}'\"; {sql}", hex::encode(key.expose()))).unwrap();
    drop(db);
    fs::write(folder.join("samples/1"), "lost").unwrap();
    // The restored gateway reuses the file number before the backup disk is reconnected.
    gateway.run_sql("UPDATE identity SET life = 5");
    gateway.add_samples(1, b"mine");
    assert_eq!(gateway.after(5 * MINUTE).await.trouble, None);
    assert_eq!(fs::read(folder.join("samples/1")).unwrap(), b"mine");
}

/// Restores the backup in `place` into `data_dir`, which is passed exactly as a user would type it.
async fn restored(gateway: &Gateway, place: &Path, data_dir: &str) -> Restored {
    let key =
        gateway.backup.recovery_key(false, &Actor::program("a test")).await.unwrap().words.parse().unwrap();
    BackupSource::at(place)
        .unwrap()
        .restore(&key, Path::new(data_dir), UnixMillis(START), |_, _| ())
        .await
        .unwrap()
}

#[tokio::test]
async fn restore_accepts_damaged_label_and_trailing_slash() {
    let (gateway, stick) = (Gateway::new().await, tempfile::tempdir().unwrap());
    gateway.set_up(stick.path()).await.unwrap();
    gateway.after(0).await;
    let label = stick.path().join("vitalward-D001/gateway.json");
    fs::write(&label, [0; 75]).unwrap();
    let new = tempfile::tempdir().unwrap();
    for (name, end) in [("a", "/"), ("b", "/.")] {
        let report = restored(&gateway, stick.path(), &format!("{}/{name}{end}", new.path().display())).await;
        assert_eq!(report.doctor, "D001");
        assert!(new.path().join(name).join(DATABASE).exists());
        fs::remove_file(&label).ok();
    }
    assert_eq!(fs::read_dir(new.path()).unwrap().count(), 2, "nothing else is left");
}

#[tokio::test]
async fn restored_gateway_does_not_write_to_its_damaged_backup() {
    let (gateway, stick) = (Gateway::new().await, tempfile::tempdir().unwrap());
    gateway.add_samples(1, b"an hour");
    gateway.set_up(stick.path()).await.unwrap();
    gateway.after(0).await;
    let sample = stick.path().join("vitalward-D001/samples/1");
    fs::write(&sample, "half an").unwrap();
    let new = tempfile::tempdir().unwrap();
    let data_dir = new.path().join("gateway-D001");
    assert_eq!(restored(&gateway, stick.path(), data_dir.to_str().unwrap()).await.lost_files, 1);
    let key = fs::read_to_string(data_dir.join("database.key")).unwrap();
    let key = Secret::new(hex::decode(key).unwrap().try_into().unwrap());
    let store = Store::open(&data_dir.join(DATABASE), &key, &"D001".parse().unwrap()).unwrap();
    assert_eq!(store.read(|view| view.backup()).await.unwrap().unwrap().folder, None);
}

#[tokio::test]
async fn restore_reports_a_damaged_database() {
    let (gateway, stick) = (Gateway::new().await, tempfile::tempdir().unwrap());
    gateway.set_up(stick.path()).await.unwrap();
    gateway.after(0).await;
    let database = stick.path().join("vitalward-D001").join(DATABASE);
    let mut bytes = fs::read(&database).unwrap();
    bytes[9 * 4_096 + 500] ^= 1;
    fs::write(&database, bytes).unwrap();
    let key =
        gateway.backup.recovery_key(false, &Actor::program("a test")).await.unwrap().words.parse().unwrap();
    let (source, new) = (BackupSource::at(stick.path()).unwrap(), stick.path().join("new"));
    let error = source.restore(&key, &new, UnixMillis(START), |_, _| ()).await.unwrap_err();
    assert!(error.to_string().starts_with("the backup's database is damaged") && !new.exists(), "{error}");
}

#[tokio::test]
async fn backup_that_cannot_be_written_still_repairs_the_gateway() {
    let (gateway, stick) = (Gateway::new().await, tempfile::tempdir().unwrap());
    gateway.add_samples(1, b"an hour");
    gateway.set_up(stick.path()).await.unwrap();
    gateway.after(0).await;
    gateway.add_samples(2, b"the next");
    fs::create_dir(stick.path().join("vitalward-D001/samples/2.new")).unwrap();
    let original = gateway.data.path().join("samples/1");
    fs::remove_file(&original).unwrap();
    gateway.backup.store.verify_file(1).await.unwrap();
    assert!(gateway.after(5 * MINUTE).await.trouble.is_some());
    assert_eq!(fs::read(original).unwrap(), b"an hour");
}

#[tokio::test]
async fn nightly_check_repairs_damaged_backup() {
    const DAY: u64 = 86_400_000;
    let (mut gateway, stick) = (Gateway::new().await, tempfile::tempdir().unwrap());
    for file in 1..=9 {
        gateway.add_samples(file, &[file.to_be_bytes()[3]; 100]);
    }
    gateway.set_up(stick.path()).await.unwrap();
    assert_eq!(gateway.after(0).await.found, None);
    let folder = stick.path().join("vitalward-D001");
    let sample = |file: &str| folder.join("samples").join(file);
    fs::write(sample("3"), [0; 100]).unwrap();
    fs::remove_file(sample("8")).unwrap();
    fs::write(sample("77.new"), "cut off").unwrap();
    gateway.take_events();
    let view = gateway.after(DAY).await;
    assert!(view.found.unwrap().starts_with("2 files of samples had to be copied again because of damage"));
    assert!(matches!(&gateway.take_events()[..], [BackupStep::Damaged { .. }]));
    assert_eq!(
        (fs::read(sample("3")).unwrap(), fs::read(sample("8")).unwrap()),
        (vec![3; 100], vec![8; 100])
    );
    assert!(!sample("77.new").exists());
    // Corruption on the gateway's own disk must not overwrite the backup.
    fs::write(gateway.data.path().join("samples/5"), [0; 100]).unwrap();
    fs::write(sample("6"), [0; 100]).unwrap();
    fs::write(gateway.data.path().join("samples/6"), [0; 100]).unwrap();
    let view = gateway.after(DAY).await;
    assert!(view.found.unwrap().contains("the gateway's own disk has damaged 1 file"));
    assert_eq!(fs::read(sample("5")).unwrap(), [5; 100]);

    let database = folder.join(DATABASE);
    // Corrupt a page that is in use but that incremental backups never read, so that only the nightly check finds it.
    let end = {
        let key = hex::encode(gateway.backup.state().record.copy_key.expose());
        let db = rusqlite::Connection::open(&database).unwrap();
        db.execute_batch(&format!("PRAGMA key = \"x'{key}'\"")).unwrap();
        let page = "SELECT rootpage FROM sqlite_schema WHERE name = 'gaps'";
        4_096 * db.query_row(page, [], |row| row.get::<_, u32>(0)).unwrap() as usize
    };
    let mut bytes = fs::read(&database).unwrap();
    bytes[end - 4_096..end].fill(0);
    fs::write(&database, bytes).unwrap();
    let view = gateway.after(DAY).await;
    assert!(view.found.unwrap().starts_with("the backup database was damaged and has been rebuilt"));
    assert!(view.trouble.is_none() && view.age_ms == Some(0));
}

#[tokio::test]
async fn recovery_key_is_shown_until_confirmed_and_can_be_replaced() {
    let (gateway, stick) = (Gateway::new().await, tempfile::tempdir().unwrap());
    let by = Actor::program("a test");
    gateway.add_samples(1, b"an hour");
    gateway.set_up(stick.path()).await.unwrap();
    gateway.after(0).await;
    let first = gateway.backup.recovery_key(false, &by).await.unwrap();
    assert_eq!(gateway.backup.recovery_key(false, &by).await.unwrap().words, first.words);
    assert!(gateway.backup.view().recovery_key_waits);
    gateway.backup.forget_recovery_key().await.unwrap();
    assert!(!gateway.backup.view().recovery_key_waits);
    assert!(matches!(gateway.backup.recovery_key(false, &by).await, Err(BackupError::KeyForgotten)));
    let key_of = |key: &RecoveryKeyView| key.qr.parse::<RecoveryKey>().unwrap().copy_key();
    assert!(gateway.opens(stick.path(), &key_of(&first)));

    let second = gateway.backup.recovery_key(true, &by).await.unwrap();
    assert_eq!(gateway.after(500).await.trouble, None);
    assert!(gateway.opens(stick.path(), &key_of(&second)) && !gateway.opens(stick.path(), &key_of(&first)));
}

#[test]
fn nightly_check_uses_local_time_and_per_gateway_offset() {
    let zone = TimeZone::fixed(jiff::tz::offset(-5));
    let at = |time: &str, last: u8| {
        let now: Timestamp = time.parse().unwrap();
        let mut gateway = [0; 16];
        gateway[15] = last;
        let now = UnixMillis(now.as_millisecond().try_into().unwrap());
        rfc3339(last_check_due(now, &zone, GatewayId::from_bytes(gateway)).unwrap())
    };
    assert_eq!(at("2026-11-21T07:00:00Z", 0), "2026-11-21T07:00:00.000Z");
    assert_eq!(at("2026-11-21T06:59:59Z", 0), "2026-11-20T07:00:00.000Z");
    assert_eq!(at("2026-11-21T12:00:00Z", 119), "2026-11-21T08:59:00.000Z");
}

#[tokio::test]
async fn backup_completes_while_the_gateways_writes_are_stalled() {
    let (gateway, stick) = (Gateway::new().await, tempfile::tempdir().unwrap());
    gateway.add_samples(1, b"an hour");
    gateway.set_up(stick.path()).await.unwrap();
    let ((_release, held), (begin, begun)) = (std::sync::mpsc::channel::<()>(), oneshot::channel());
    let store = gateway.backup.store.clone();
    tokio::spawn(async move { store.write(move |_| Ok((begin.send(()), held.recv()))).await });
    begun.await.unwrap();
    gateway.backup.record_event(BackupStep::Works {});
    tokio::time::timeout(Duration::from_secs(60), gateway.backup.copy()).await.unwrap();
    assert_eq!(fs::read(stick.path().join("vitalward-D001/samples/1")).unwrap(), b"an hour");
    assert_eq!(gateway.backup.view().copies, 1);
    assert!(gateway.backup.state().changed.is_some(), "a later run copies the queued event");
}

#[tokio::test]
async fn flood_of_routine_events_neither_starts_a_backup_nor_hides_an_urgent_change() {
    let gateway = Gateway::new().await;
    let (backup, mut running) = (&gateway.backup, Box::pin(gateway.backup.run()));
    let mut is_due_after_flood = || {
        (0..5_000).for_each(|_| backup.ward.publish(JournalEvent::Backup { step: BackupStep::Works {} }));
        let mut unlimited = pin!(tokio::task::unconstrained(&mut running));
        assert!(unlimited.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        backup.state().changed.is_some()
    };
    assert!(!is_due_after_flood(), "the first poll subscribes");
    assert!(!is_due_after_flood());
    let (step, by) = (gateway_model::journal::StaffStep::Removed {}, Actor::program("a test"));
    backup.ward.publish(JournalEvent::Staff { step, who: "Ann".into(), by });
    assert!(is_due_after_flood());
}
