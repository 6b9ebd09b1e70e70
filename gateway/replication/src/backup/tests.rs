//! The backup by a clock that is set by hand, on folders that come and go.

use std::{fs, sync::atomic::AtomicU64};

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
    due::last_night,
    restore::{Found, Restored},
    *,
};

/// A clock that somebody sets, in milliseconds.
#[derive(Debug)]
struct Hand(AtomicU64);

/// Noon, UTC.
const START: u64 = 1_795_262_400_000;
const MINUTE: u64 = 60_000;

impl TimeSource for Hand {
    fn age(&self) -> Duration {
        Duration::from_millis(self.0.load(Ordering::Relaxed))
    }

    fn wall(&self) -> UnixMillis {
        UnixMillis(START + self.0.load(Ordering::Relaxed))
    }
}

struct Gateway {
    backup: Arc<Backup>,
    happenings: Receiver<JournalEvent>,
    hand: &'static Hand,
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
        let hand = Box::leak(Box::new(Hand(AtomicU64::new(0))));
        let ward = Ward::new(Arc::new(identity.keys), store, Clock::start_by(hand));
        fs::create_dir_all(data.path().join("samples")).unwrap();
        let backup = Backup::open(Arc::clone(&ward), data.path()).await.unwrap();
        Self { backup, happenings: ward.happenings(), hand, data }
    }

    /// The gateway's database, changed as the store will change it.
    fn by_hand(&self, sql: &str) {
        let db = rusqlite::Connection::open(self.data.path().join(DATABASE)).unwrap();
        db.execute_batch(&format!("PRAGMA key = \"x'{}'\"; {sql}", "01".repeat(32))).unwrap();
    }

    fn add_samples(&self, file: u32, content: &[u8]) {
        fs::write(self.data.path().join("samples").join(file.to_string()), content).unwrap();
        self.by_hand(&format!("INSERT INTO files VALUES ({file}, {file}, {file}, {}, 1, 0)", content.len()));
    }

    async fn set_up(&self, place: &Path) -> Result<u64, BackupError> {
        self.backup.set_up(place.to_owned(), &Actor::program("a test")).await
    }

    fn due(&self) -> Option<Due> {
        let (now, gateway) = (self.backup.ward.now(), self.backup.ward.identity().gateway);
        self.backup.state().due(now, gateway, *self.backup.answered.borrow())
    }

    /// Lets time pass, and does all that is due then.
    async fn after(&self, millis: u64) -> BackupView {
        self.hand.0.fetch_add(millis, Ordering::Relaxed);
        while self.due().is_some() {
            self.backup.do_due().await;
        }
        self.backup.view()
    }

    /// What people were told of the backup since this was last asked.
    fn told(&mut self) -> Vec<BackupStep> {
        let mut told = Vec::new();
        while let Ok(happening) = self.happenings.try_recv() {
            told.extend(match happening {
                JournalEvent::Backup { step } => Some(step),
                _ => None,
            });
        }
        told
    }

    fn opens(&self, place: &Path, key: &Secret<purpose::DatabaseKey>) -> bool {
        gateway_store::fits(&place.join("vitalward-D001").join(DATABASE), key).unwrap()
    }
}

#[tokio::test]
async fn it_is_set_up_once_and_then_goes_on_by_itself() {
    let (mut gateway, stick) = (Gateway::new().await, tempfile::tempdir().unwrap());
    assert!(gateway.backup.view().shortly().1, "without one, the header is red");
    assert!(matches!(gateway.backup.ask(), Err(BackupError::NotSetUp)));
    gateway.add_samples(1, b"an hour");
    gateway.set_up(stick.path()).await.unwrap();
    let view = gateway.after(0).await;
    assert_eq!((view.age_ms, view.copies, &view.trouble), (Some(0), 1, &None));
    assert!(view.same_disk, "both are temporary folders");
    let copied = |file: &str| fs::read(stick.path().join("vitalward-D001/samples").join(file)).unwrap();
    assert_eq!(copied("1"), b"an hour");
    assert!(view.checked.is_some(), "what was written is read again at once");
    assert_eq!(gateway.told().len(), 1);

    assert_eq!(gateway.after(4 * MINUTE).await.age_ms, Some(4 * MINUTE));
    gateway.add_samples(2, b"the next");
    assert_eq!(gateway.after(MINUTE).await.age_ms, Some(0), "samples, every five minutes");
    assert_eq!(copied("2"), b"the next");
    // What must not wait for that.
    let (step, by) = (gateway_model::journal::StaffStep::Removed {}, Actor::program("a test"));
    assert!(JournalEvent::Staff { step, who: "Ann".into(), by }.needs_backup_now());
    gateway.backup.has_changed();
    assert_eq!(gateway.after(500).await.age_ms, Some(0));
    assert_eq!(gateway.told(), []);
}

#[tokio::test]
async fn a_disk_that_is_pulled_out_is_told_once_and_found_again() {
    let (mut gateway, stick) = (Gateway::new().await, tempfile::tempdir().unwrap());
    gateway.set_up(stick.path()).await.unwrap();
    gateway.after(0).await;
    gateway.told();
    let (folder, away) = (stick.path().join("vitalward-D001"), stick.path().join("away"));
    for _ in 0..2 {
        fs::rename(&folder, &away).unwrap();
        for _ in 0..3 {
            let view = gateway.after(5 * MINUTE).await;
            assert!(view.trouble.unwrap().contains("is not there"));
            assert!(!folder.exists(), "nothing is written to the bare mount point");
        }
        fs::rename(&away, &folder).unwrap();
        let view = gateway.after(10_000).await;
        assert_eq!((view.trouble, view.age_ms), (None, Some(0)));
    }
    assert!(matches!(&gateway.told()[..], [BackupStep::Fails { .. }, BackupStep::Works {}]), "no flood");
    fs::rename(&folder, &away).unwrap();
    let view = gateway.after(2 * 86_400_000).await;
    assert_eq!(view.shortly(), ("BACKUP 2 d OLD".into(), true));
}

#[tokio::test]
async fn a_disk_that_hangs_does_not_keep_another_from_being_used() {
    let (gateway, stick) = (Gateway::new().await, tempfile::tempdir().unwrap());
    gateway.set_up(stick.path()).await.unwrap();
    gateway.after(0).await;
    // Whoever reads this waits for ever.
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
    assert!(gateway.backup.view().trouble.unwrap().contains("does not answer"));
    let other = tempfile::tempdir().unwrap();
    gateway.set_up(other.path()).await.unwrap();
    hanging.await.unwrap();
    let view = gateway.after(0).await;
    assert_eq!((view.age_ms, view.trouble), (Some(0), None));
}

#[tokio::test]
async fn a_copy_of_another_gateway_or_of_a_later_life_is_left_alone() {
    let (gateway, stick) = (Gateway::new().await, tempfile::tempdir().unwrap());
    gateway.set_up(stick.path()).await.unwrap();
    gateway.after(0).await;
    let key = gateway.backup.state().record.copy_key.duplicate();
    let other = Gateway::new().await;
    let refused =
        async |gateway: &Gateway, place: &Path| gateway.set_up(place).await.unwrap_err().to_string();
    assert!(refused(&other, stick.path()).await.contains("of another gateway"));
    assert!(refused(&gateway, gateway.data.path()).await.contains("own folder"));
    assert!(refused(&gateway, &stick.path().join("none")).await.contains("is no folder"));
    fs::create_dir_all(other.data.path().join("place/vitalward-D001/photos")).unwrap();
    assert!(refused(&gateway, &other.data.path().join("place")).await.contains("is no backup"));
    assert!(gateway.opens(stick.path(), &key));
    // The folder itself means the same; a restored gateway goes on with its copy, the one before it does not.
    gateway.by_hand("UPDATE identity SET life = 5");
    gateway.set_up(&stick.path().join("vitalward-D001")).await.unwrap();
    assert_eq!(gateway.after(0).await.trouble, None);
    gateway.by_hand("UPDATE identity SET life = 4");
    assert!(gateway.after(5 * MINUTE).await.trouble.unwrap().contains("restored elsewhere"));
}

#[tokio::test]
async fn old_data_that_was_put_back_does_not_take_the_place_of_a_better_copy() {
    let (gateway, stick) = (Gateway::new().await, tempfile::tempdir().unwrap());
    gateway.set_up(stick.path()).await.unwrap();
    let earlier = earlier(&gateway);
    gateway.backup.change(|_| (), Some(BackupStep::Works {})).await.unwrap();
    gateway.after(0).await;
    let put_back = Gateway::at(earlier).await;
    let view = put_back.after(0).await;
    assert!(view.trouble.unwrap().contains("knows what this gateway does not"));
}

/// Puts back what the gateway had when `earlier` was copied from it.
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
async fn old_data_that_was_put_back_leaves_a_copy_alone_that_it_cannot_open() {
    let (gateway, stick) = (Gateway::new().await, tempfile::tempdir().unwrap());
    gateway.set_up(stick.path()).await.unwrap();
    gateway.after(0).await;
    let earlier = earlier(&gateway);
    let newer = gateway.backup.recovery_key(true, &Actor::program("a test")).await.unwrap();
    assert_eq!(gateway.after(MINUTE).await.trouble, None);
    let put_back = Gateway::at(earlier).await;
    let view = put_back.after(0).await;
    assert!(view.trouble.unwrap().contains("knows what this gateway does not"));
    assert!(gateway.opens(stick.path(), &newer.words.parse::<RecoveryKey>().unwrap().copy_key()));
}

#[tokio::test]
async fn a_copy_by_a_newer_version_is_left_alone() {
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
async fn a_set_up_that_was_cut_off_is_done_again() {
    let (gateway, stick) = (Gateway::new().await, tempfile::tempdir().unwrap());
    let folder = stick.path().join("vitalward-D001");
    fs::create_dir_all(folder.join("samples")).unwrap();
    fs::write(folder.join("README.new"), "This is").unwrap();
    gateway.set_up(stick.path()).await.unwrap();
    assert_eq!(gateway.after(0).await.trouble, None);
}

#[tokio::test]
async fn a_file_of_the_life_before_does_not_pass_for_one_of_this_life() {
    let (gateway, stick) = (Gateway::new().await, tempfile::tempdir().unwrap());
    gateway.set_up(stick.path()).await.unwrap();
    gateway.after(0).await;
    // The machine was lost while this file was copied, and before the database was.
    let folder = stick.path().join("vitalward-D001");
    let key = gateway.backup.state().record.copy_key.duplicate();
    let db = rusqlite::Connection::open(folder.join(DATABASE)).unwrap();
    let sql = "INSERT INTO copied_files VALUES (1, zeroblob(32))";
    db.execute_batch(&format!("PRAGMA key = \"x'{}'\"; {sql}", hex::encode(key.expose()))).unwrap();
    drop(db);
    fs::write(folder.join("samples/1"), "lost").unwrap();
    // The restored gateway fills a file before it has the disk.
    gateway.by_hand("UPDATE identity SET life = 5");
    gateway.add_samples(1, b"mine");
    assert_eq!(gateway.after(5 * MINUTE).await.trouble, None);
    assert_eq!(fs::read(folder.join("samples/1")).unwrap(), b"mine");
}

/// What is restored out of the backup in `place`, and the folder for it as somebody has typed it.
async fn restored(gateway: &Gateway, place: &Path, data_dir: &str) -> Restored {
    let key =
        gateway.backup.recovery_key(false, &Actor::program("a test")).await.unwrap().words.parse().unwrap();
    Found::at(place).unwrap().restore(&key, Path::new(data_dir), UnixMillis(START), |_, _| ()).await.unwrap()
}

#[tokio::test]
async fn a_backup_whose_label_is_damaged_is_restored_into_a_folder_with_a_slash() {
    let (gateway, stick) = (Gateway::new().await, tempfile::tempdir().unwrap());
    gateway.set_up(stick.path()).await.unwrap();
    gateway.after(0).await;
    let label = stick.path().join("vitalward-D001/gateway.json");
    fs::write(&label, [0; 75]).unwrap();
    let new = tempfile::tempdir().unwrap();
    for (name, end) in [("a", "/"), ("b", "/.")] {
        let told = restored(&gateway, stick.path(), &format!("{}/{name}{end}", new.path().display())).await;
        assert_eq!(told.doctor, "D001");
        assert!(new.path().join(name).join(DATABASE).exists());
        fs::remove_file(&label).ok();
    }
    assert_eq!(fs::read_dir(new.path()).unwrap().count(), 2, "nothing else is left");
}

#[tokio::test]
async fn a_damaged_backup_is_not_cleared_by_the_gateway_that_came_out_of_it() {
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
async fn each_night_all_is_read_again_and_what_is_damaged_is_mended() {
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
    gateway.told();
    let view = gateway.after(DAY).await;
    assert!(view.found.unwrap().starts_with("2 files of samples were damaged and are copied anew"));
    assert!(matches!(&gateway.told()[..], [BackupStep::Damaged { .. }]));
    assert_eq!(
        (fs::read(sample("3")).unwrap(), fs::read(sample("8")).unwrap()),
        (vec![3; 100], vec![8; 100])
    );
    assert!(!sample("77.new").exists());
    // Its own disk fails: the copy is worth more.
    fs::write(gateway.data.path().join("samples/5"), [0; 100]).unwrap();
    fs::write(sample("6"), [0; 100]).unwrap();
    fs::write(gateway.data.path().join("samples/6"), [0; 100]).unwrap();
    let view = gateway.after(DAY).await;
    assert!(view.found.unwrap().contains("the gateway's own disk has damaged 1 file"));
    assert_eq!(fs::read(sample("5")).unwrap(), [5; 100]);

    let database = folder.join(DATABASE);
    // A page that is in use, and that a copy of what is new does not come across before the night.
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
    assert!(view.found.unwrap().starts_with("its database was damaged and is copied anew"));
    assert!(view.trouble.is_none() && view.age_ms == Some(0));
}

#[tokio::test]
async fn the_recovery_key_is_shown_until_somebody_has_it_and_another_one_locks_the_copy_anew() {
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
fn the_night_is_the_local_one_and_each_gateway_has_its_own_minute() {
    let zone = TimeZone::fixed(jiff::tz::offset(-5));
    let at = |time: &str, last: u8| {
        let now: Timestamp = time.parse().unwrap();
        let mut gateway = [0; 16];
        gateway[15] = last;
        let now = UnixMillis(now.as_millisecond().try_into().unwrap());
        rfc3339(last_night(now, &zone, GatewayId::from_bytes(gateway)).unwrap())
    };
    assert_eq!(at("2026-11-21T07:00:00Z", 0), "2026-11-21T07:00:00.000Z");
    assert_eq!(at("2026-11-21T06:59:59Z", 0), "2026-11-20T07:00:00.000Z");
    assert_eq!(at("2026-11-21T12:00:00Z", 119), "2026-11-21T08:59:00.000Z");
}
