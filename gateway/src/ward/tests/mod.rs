//! The ward by its own functions, without connections: what the tests share.

mod alarms;
mod alerts;
mod answering;
mod consultation;
mod guarantees;
mod help;
mod hospital;
mod legacy;
mod lives;
mod logins;
mod observing;
mod pairing;
mod past;
mod pending;
mod people;
mod reach;
pub(crate) mod rota;
mod staff;
mod strips;
mod vitals;
mod wearables;

use std::path::Path;

use crypto::{Secret, identity::SigningKey};
use protocol::{
    alert::{Audience, Draft, Priority, Receipt, Stage},
    cadence::{Interval, Settings},
    credential::{ClientIdentity, ClientKind, LoginKey, PinnedClient},
    firmware::{Firmware, FirmwareStatus, UpdateState},
    frame::FrameReader,
    handshake::{Channel, Established, Terms, initiator::AwaitReply, responder::Login, resume::token_hash},
    id::{AlertId, BootId, HardwareId, Seq},
    image::{Header, Refusal as Unfit},
    life::Life,
    message::{Farewell, Instruction},
    pairing::{code::Selector, network::NetworkCredentials},
    status::{DeviceStatus, LinkQuality},
    time::{ClockFlag, UnixMillis},
    vitals::{KnownQuantity, Sample, SampleTime, VitalsBatch},
    waveform::Signal,
};

use super::{
    alerts::AlertRequest,
    pairing::{Invitation, OFFER_LIFETIME, PeopleError},
    unwritten::{Raised, Received},
    *,
};
use crate::{
    api::By,
    happening::Step,
    net::tls::new_identity,
    store::{Ledger, journal::Entry, offers::Offer},
};

const DEVICE: ClientId = ClientId::Wearable(DeviceId::from_bytes([7; 16]));

pub(crate) fn ward(folder: &Path) -> Arc<Ward> {
    let doctor = "D001".parse().unwrap();
    let store = Store::open(&folder.join("ward.db"), &Secret::new([1; 32]), &doctor).unwrap();
    let identity = new_identity(&doctor).unwrap();
    Ward::new(Arc::new(identity.keys), store, Clock::start())
}

impl Ward {
    /// Keeps the store's lists busy until what is returned is dropped.
    pub(crate) async fn hold_lists(&self) -> std::sync::mpsc::Sender<()> {
        let (hold, held) = std::sync::mpsc::channel::<()>();
        let (begin, begun) = tokio::sync::oneshot::channel();
        let store = self.store.clone();
        tokio::spawn(async move {
            let job = move |_: &crate::store::View<'_>| {
                begin.send(()).unwrap();
                // Ends when the other end is dropped.
                assert!(held.recv().is_err());
                Ok(())
            };
            store.list(job).await
        });
        begun.await.unwrap();
        hold
    }
}

/// Keeps the store busy with one write until what is returned is dropped.
pub(crate) async fn hold_disk(ward: &Ward) -> std::sync::mpsc::Sender<()> {
    let (hold, held) = std::sync::mpsc::channel();
    let (begin, begun) = tokio::sync::oneshot::channel();
    let store = ward.store.clone();
    tokio::spawn(async move {
        let job = move |_: &Ledger<'_>| {
            begin.send(()).unwrap();
            // Ends when the other end is dropped.
            assert!(held.recv().is_err());
            Ok(())
        };
        store.write(job).await
    });
    begun.await.unwrap();
    hold
}

fn offer(code: &str) -> Offer {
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

/// A code for a client of P001.
pub(crate) async fn open_offer(ward: &Ward, code: &str, kind: ClientKind) {
    let now = ward.now().wall;
    let offer = Offer { kind, created: now, expires: now + OFFER_LIFETIME, ..offer(code) };
    ward.store.write(move |ledger| ledger.create_offer(&offer)).await.unwrap();
}

/// Pairs the device with a new key, as far as its first login.
pub(crate) async fn pair(ward: &Ward, code: &str) -> ClientIdentity {
    pair_for(ward, code, "P001").await
}

async fn pair_for(ward: &Ward, code: &str, patient: &str) -> ClientIdentity {
    pair_as(ward, code, patient, DEVICE).await
}

async fn pair_as(ward: &Ward, code: &str, patient: &str, id: ClientId) -> ClientIdentity {
    let login = LoginKey::generate(ClientKind::Wearable, &mut system_rng()).unwrap();
    let pinned = PinnedClient { id: id.clone(), login: login.verifying_key(), receipts: None };
    let now = ward.now().wall;
    let patient = patient.parse().unwrap();
    let offer = Offer { patient, created: now, expires: now + OFFER_LIFETIME, ..offer(code) };
    let pending = ward.store.write(move |ledger| {
        ledger.create_offer(&offer)?;
        ledger.enrol_pending(&pinned, None, offer.code.selector, now)
    });
    pending.await.unwrap();
    ClientIdentity { id, login, receipts: None }
}

/// On the connection that was accepted at that time.
fn here(connected: u64) -> Arrival {
    Arrival {
        source: "here".into(),
        post_quantum: false,
        connected: Monotonic(connected),
        token: None,
        is_first: false,
        certificate: None,
        login_key: None,
        tls_key: None,
    }
}

/// A login with a good proof, checked against the binding of this moment.
async fn proved(ward: &Ward, client: ClientIdentity) -> Established {
    let body = |frame: &[u8]| {
        let mut reader = FrameReader::new(frame.len());
        reader.push(frame);
        reader.next_frame().unwrap().unwrap().body
    };
    let (now, rng) = (ward.now(), &mut system_rng());
    let pinned = ward.identity().pinned(ClientKind::Wearable);
    let terms = Terms::of(ClientKind::Wearable, Channel::Plain, ClockFlag::None);
    let (waiting, hello) = AwaitReply::start(Arc::new(client), pinned, terms, now, rng).unwrap();
    let login = Login::parse(hello, ClientKind::Wearable, Channel::Plain).unwrap();
    let (expected, reply) = login.answer(ward.identity(), now, rng).unwrap();
    let (_, proof) = waiting.handle_reply(&body(&reply), rng).unwrap();
    let claimed = expected.open(proof).unwrap();
    let enrolled = ward.enrolled(claimed.client(), claimed.key()).await.unwrap().unwrap();
    claimed.verify(Some(&enrolled.pinned().unwrap()), now).unwrap().0
}

/// The events so far of one kind.
fn told(events: &mut broadcast::Receiver<WardEvent>, wanted: impl Fn(&WardEvent) -> bool) -> usize {
    std::iter::from_fn(|| events.try_recv().ok()).filter(wanted).count()
}

/// A wearable in session.
pub(crate) async fn admitted(ward: &Arc<Ward>, code: &str) -> Admitted {
    let client = pair(ward, code).await;
    let established = proved(ward, client).await;
    ward.admit(established, here(1)).await.unwrap().0
}

/// Every so many seconds a sample and an upload.
fn every(seconds: u32) -> Settings {
    let interval = Interval::try_from(seconds * 1_000).unwrap();
    Settings::new(interval, interval).unwrap()
}

const fn is_about_samples(happening: &Happening) -> bool {
    use Happening::*;
    matches!(happening, NobodysSamples { .. } | LateSamples { .. } | Renumbered { .. } | BrokenChain { .. })
}

/// A ward whose store knows who it is, as after a start.
async fn started(folder: &Path) -> Arc<Ward> {
    let ward = ward(folder);
    let identity = new_identity(&"D001".parse().unwrap()).unwrap();
    ward.store.write(move |ledger| ledger.save_identity(&identity)).await.unwrap();
    restarted(&ward).await
}

async fn restarted(ward: &Ward) -> Arc<Ward> {
    let keys = ward.store.read(|view| view.identity()).await.unwrap().unwrap().keys;
    let ward = Ward::new(Arc::new(keys), ward.store.clone(), ward.clock);
    ward.take_over(&Left::default()).await.unwrap();
    ward
}

/// What the journal says of some happenings, the oldest first.
async fn noted(ward: &Ward, wanted: impl Fn(&Happening) -> bool) -> Vec<String> {
    ward.write_journal().await.unwrap();
    let entries = ward.store.read(|view| view.journal_after(0, 99)).await.unwrap().into_iter();
    let said = |entry: Entry| entry.happening.sentence(|_| "W1".into()).1;
    entries.filter(|entry| wanted(&entry.happening)).map(said).collect()
}
