//! Wards, paired devices and a slow disk for tests.
#![allow(clippy::unwrap_used, clippy::missing_panics_doc, reason = "test helpers fail by panicking")]

use std::{
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use alarms::{Condition, Finding, Priority};
use crypto::{Secret, identity::SigningKey};
use futures_util::FutureExt;
use gateway_model::{
    actor::{Actor, Role},
    pin::Hash,
    view::{Coverage, HoursKind},
};
use gateway_store::{Store, WriteTx, offers::Offer, unrecorded::UnsavedWrites};
use host::{Clock, clock::TimeSource, entropy::system_rng};
use protocol::{
    credential::{ClientIdentity, ClientKind, LoginKey, PinnedClient},
    frame::FrameReader,
    handshake::{Channel, ClientOptions, Established, initiator::AwaitReply, responder::Login},
    id::{ClientId, DeviceId},
    time::{ClockFlag, Monotonic, UnixMillis},
};

use crate::{
    Ward,
    identity::new_identity,
    login::{ClientSession, LoginConnection},
    pairing::OFFER_LIFETIME,
    state::State,
};

pub(crate) const DEVICE: ClientId = ClientId::Wearable(DeviceId::from_bytes([7; 16]));

pub fn ward(folder: &Path) -> Arc<Ward> {
    let doctor = "D001".parse().unwrap();
    let store = Store::open(&folder.join("ward.db"), &Secret::new([1; 32]), &doctor).unwrap();
    let identity = new_identity(&doctor).unwrap();
    Ward::new(Arc::new(identity.keys), store, Clock::start())
}

impl Ward {
    /// Makes sample writes fail as on a full disk, or succeed again. Returns the store's health.
    pub async fn set_disk_full(
        &self,
        is_full: bool,
    ) -> tokio::sync::watch::Receiver<gateway_model::storage::StoreHealth> {
        // SQLite reports exhausted row ids as a full disk.
        let statements: &[&str] = if is_full {
            &[
                "CREATE TABLE exhausted (id INTEGER PRIMARY KEY AUTOINCREMENT)",
                "INSERT INTO exhausted VALUES (9223372036854775807)",
                "CREATE TRIGGER fails BEFORE INSERT ON recent BEGIN INSERT INTO exhausted VALUES (NULL); END",
            ]
        } else {
            &["DROP TRIGGER fails", "DROP TABLE exhausted"]
        };
        let written = self.store.write_alone(move |ledger| {
            statements.iter().try_for_each(|sql| ledger.execute(sql, []).map(drop))
        });
        written.await.unwrap();
        self.store.health()
    }

    /// Blocks the store's list queries until the returned sender is dropped.
    pub async fn hold_lists(&self) -> std::sync::mpsc::Sender<()> {
        let (hold, held) = std::sync::mpsc::channel::<()>();
        let (begin, begun) = tokio::sync::oneshot::channel();
        let store = self.store.clone();
        tokio::spawn(async move {
            let job = move |_: &gateway_store::ReadTx<'_>| {
                begin.send(()).unwrap();
                // Blocks until the sender is dropped.
                assert!(held.recv().is_err());
                Ok(())
            };
            store.list(job).await
        });
        begun.await.unwrap();
        hold
    }
}

/// Blocks the store's writer until the returned sender is dropped.
pub async fn hold_disk(ward: &Ward) -> std::sync::mpsc::Sender<()> {
    let (hold, held) = std::sync::mpsc::channel();
    let (begin, begun) = tokio::sync::oneshot::channel();
    let store = ward.store.clone();
    tokio::spawn(async move {
        let job = move |_: &WriteTx<'_>| {
            begin.send(()).unwrap();
            // Blocks until the sender is dropped.
            assert!(held.recv().is_err());
            Ok(())
        };
        store.write(job).await
    });
    begun.await.unwrap();
    hold
}

pub(crate) fn offer(code: &str) -> Offer {
    Offer {
        code: code.parse().unwrap(),
        kind: ClientKind::Wearable,
        patient: "P001".parse().unwrap(),
        replaces: false,
        created: UnixMillis(0),
        expires: UnixMillis(0),
        tries_left: 3,
        network: None,
    }
}

/// Creates a pairing code for a client of patient P001.
pub async fn open_offer(ward: &Ward, code: &str, kind: ClientKind) {
    let now = ward.now().wall;
    let offer = Offer { kind, created: now, expires: now + OFFER_LIFETIME, ..offer(code) };
    ward.store.write(move |ledger| ledger.create_offer(&offer)).await.unwrap();
}

/// Pairs the test wearable with a new key, leaving it pending until its first login.
pub async fn pair(ward: &Ward, code: &str) -> ClientIdentity {
    pair_for(ward, code, "P001").await
}

pub(crate) async fn pair_for(ward: &Ward, code: &str, patient: &str) -> ClientIdentity {
    pair_as(ward, code, patient, DEVICE).await
}

pub(crate) async fn pair_as(ward: &Ward, code: &str, patient: &str, id: ClientId) -> ClientIdentity {
    let kind = id.kind();
    let login = LoginKey::generate(kind, &mut system_rng()).unwrap();
    let receipts = (kind == ClientKind::Patient).then(|| SigningKey::generate(&mut system_rng()));
    let pinned = PinnedClient {
        id: id.clone(),
        login: login.verifying_key(),
        receipts: receipts.as_ref().map(SigningKey::verifying_key),
    };
    let now = ward.now().wall;
    let patient = patient.parse().unwrap();
    let offer = Offer { kind, patient, created: now, expires: now + OFFER_LIFETIME, ..offer(code) };
    let pending = ward.store.write(move |ledger| {
        ledger.create_offer(&offer)?;
        ledger.enrol_pending(&pinned, None, offer.code.selector, now)
    });
    pending.await.unwrap();
    ClientIdentity { id, login, receipts }
}

/// Returns the details of a test connection accepted at monotonic time `connected`.
pub(crate) fn connection_at(connected: u64) -> LoginConnection {
    LoginConnection {
        source: "here".into(),
        post_quantum: false,
        connected: Monotonic(connected),
        token: None,
        is_first: false,
        is_phone: false,
        certificate: None,
        login_key: None,
        tls_key: None,
    }
}

/// Runs a valid login handshake and verifies it against the client's current pairing.
pub(crate) async fn verified_login(ward: &Ward, client: ClientIdentity) -> Established {
    let body = |frame: &[u8]| {
        let mut reader = FrameReader::new(frame.len());
        reader.push(frame);
        reader.next_frame().unwrap().unwrap().body
    };
    let (now, rng) = (ward.now(), &mut system_rng());
    let kind = client.id.kind();
    let (channel, clock) = if kind == ClientKind::Patient {
        (Channel::Tls { exporter: [1; 32] }, ClockFlag::Synced)
    } else {
        (Channel::Plain, ClockFlag::None)
    };
    let pinned = ward.identity().pinned(kind);
    let terms = ClientOptions::of(kind, channel, clock);
    let (waiting, hello) = AwaitReply::start(Arc::new(client), pinned, terms, now, rng).unwrap();
    let login = Login::parse(hello, kind, channel).unwrap();
    let (expected, reply) = login.answer(ward.identity(), now, rng).unwrap();
    let (_, proof) = waiting.handle_reply(&body(&reply), rng).unwrap();
    let claimed = expected.open(proof).unwrap();
    let enrolled = ward.sessions().enrolled(claimed.client(), claimed.key()).await.unwrap().unwrap();
    claimed.verify(Some(&enrolled.pinned().unwrap()), now).unwrap().0
}

/// Pairs a wearable and opens its session.
pub async fn admitted(ward: &Arc<Ward>, code: &str) -> ClientSession {
    let client = pair(ward, code).await;
    let established = verified_login(ward, client).await;
    ward.sessions().admit(established, connection_at(1)).await.unwrap().0
}

/// Returns a ward that has a stored gateway identity and has completed start-up.
pub(crate) async fn started(folder: &Path) -> Arc<Ward> {
    let ward = ward(folder);
    let identity = new_identity(&"D001".parse().unwrap()).unwrap();
    ward.store.write(move |ledger| ledger.save_identity(&identity)).await.unwrap();
    restarted(&ward).await
}

pub(crate) async fn restarted(ward: &Ward) -> Arc<Ward> {
    let keys = ward.store.read(|view| view.identity()).await.unwrap().unwrap().keys;
    let ward = Ward::new(Arc::new(keys), ward.store.clone(), ward.clock);
    ward.take_over(&UnsavedWrites::default()).await.unwrap();
    ward
}

pub fn by() -> Actor {
    Actor::program("a test")
}

/// A manually advanced test clock, in seconds since a fixed local midnight.
#[derive(Debug, Default)]
struct Time(AtomicU64);

impl TimeSource for Time {
    fn age(&self) -> Duration {
        Duration::from_secs(self.0.load(Ordering::Relaxed))
    }
    fn wall(&self) -> UnixMillis {
        let midnight =
            jiff::civil::date(2027, 1, 11).to_zoned_datetime(jiff::tz::TimeZone::system()).unwrap();
        UnixMillis(midnight.timestamp().as_millisecond().try_into().unwrap()) + self.age()
    }
}

/// A ward with at most one alarm. Its clock starts at midnight.
#[derive(Debug)]
pub struct Clinic {
    pub ward: Arc<Ward>,
    time: &'static Time,
    _folder: tempfile::TempDir,
}

/// A monitor's open session keeps its ward alive. Without this, table-driven tests would exceed the usual limit of 1,024
/// open files.
impl Drop for Clinic {
    fn drop(&mut self) {
        // Polling once asks the store's threads to end, and does not wait for a disk that the test still blocks.
        tokio::task::unconstrained(self.ward.store.clone().close()).now_or_never();
    }
}

impl Clinic {
    pub async fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let time: &Time = Box::leak(Box::default());
        let first = started(folder.path()).await;
        let ward = Ward::new(Arc::clone(&first.identity), first.store.clone(), Clock::start_by(time));
        Self { ward, time, _folder: folder }
    }

    pub async fn hire(&self, name: &str) {
        self.ward
            .personnel()
            .add_member(name, Role::Nurse, Hash("a hash".into()), false, &by())
            .await
            .unwrap();
    }

    pub async fn set_hours(&self, name: &str, kind: HoursKind, hours: &str) {
        self.ward.personnel().set_hours(name, kind, Some(hours.parse().unwrap()), &by()).await.unwrap();
    }

    pub fn wait_without_disk(&self, seconds: u64) {
        self.time.0.fetch_add(seconds, Ordering::Relaxed);
        self.ward.with_alarms(State::change_shifts);
    }

    /// Restart the ward afterwards, because its monotonic time also goes back.
    pub fn set_clock_back(&self, seconds: u64) {
        self.time.0.fetch_sub(seconds, Ordering::Relaxed);
    }

    pub async fn wait(&self, seconds: u64) {
        self.wait_without_disk(seconds);
        self.ward.personnel().follow_rotas().await;
    }

    /// Raises the test alarm with this priority, or clears its condition if `None`.
    pub fn find(&self, priority: Option<Priority>) {
        self.ward.with_alarms(|state, now| {
            state.monitor.alarms_mut().find(None, Condition::Help, priority.map(Finding::of), now);
        });
    }

    pub fn accept(&self, name: &str) {
        self.ward.with_alarms(|state, now| state.monitor.alarms_mut().take(1, name, now)).unwrap();
    }

    pub async fn restart(&mut self) {
        self.ward.write_journal().await.unwrap();
        self.ward = restarted(&self.ward).await;
    }

    pub fn coverage(&self) -> Coverage {
        self.ward.state().coverage(self.ward.now())
    }
}
