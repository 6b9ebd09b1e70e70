//! Measures common database operations with different amounts of stored history: samples, and a proportional number of
//! logins and alerts.

use std::{fmt::Write, time::Duration};

use crypto::{Secret, identity};
use gateway_model::journal::{Client, JournalEvent};
use gateway_store::{
    Store, StoreError, WriteTx, identity::StoredIdentity, offers::Offer, tokens::TokenRecord,
};
use protocol::{
    ability::Abilities,
    alert::{Alert, Audience, Draft, Priority},
    credential::{ClientKind, GatewayIdentity, LoginKey, PinnedClient, Suite},
    id::{AlertId, BootId, ClientId, DeviceId, DoctorId, GatewayId, KeyId, PatientId, Seq, SessionId},
    time::UnixMillis,
    vitals::{KnownQuantity, Sample, SampleTime, VitalsBatch},
};
use rand_chacha::{ChaCha20Rng, rand_core::SeedableRng};
use rustix::time::{ClockId, clock_gettime};
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};

/// Samples per transaction while generating history.
const SAMPLES_PER_TRANSACTION: usize = 5_000;
const SAMPLES_PER_LOGIN: u64 = 1_000;
const SAMPLES_PER_ALERT: u64 = 10_000;
const ROUNDS: usize = 15;
const ITERATIONS_PER_ROUND: u32 = 40;
pub(crate) const START: u64 = 1_790_000_000_000;

type Operation = (&'static str, fn(&mut PopulatedStore));

const OPERATIONS: [Operation; 4] = [
    ("storing a sample", |past| past.append(1)),
    ("a login", PopulatedStore::log_in),
    ("listing the last 10 samples and all clients", PopulatedStore::list),
    ("recording an alert", PopulatedStore::raise_alert),
];

/// A store with a patient and a wearable that has sent a sample each second.
struct PopulatedStore {
    runtime: Runtime,
    store: Store,
    patient: PatientId,
    device: DeviceId,
    key: KeyId,
    signing: identity::SigningKey,
    /// Number of samples stored so far.
    seq: u64,
    logins: u64,
    alerts: u64,
    /// Hash of the last batch.
    previous: [u8; 32],
    _folder: TempDir,
}

/// Measures each operation on databases with the given sample counts, and returns a Markdown table.
#[must_use]
pub fn measure(pasts: &[u64]) -> String {
    let mut stores: Vec<PopulatedStore> = pasts.iter().map(|samples| PopulatedStore::of(*samples)).collect();
    let mut table = String::from("| CPU time of |");
    pasts.iter().for_each(|samples| write!(table, " after {samples} samples |").unwrap());
    table += " slowest / fastest |\n|---|";
    table += &"---:|".repeat(pasts.len() + 1);
    for (name, work) in OPERATIONS {
        let times = medians(&mut stores, work);
        let most = times.iter().copied().fold(f64::MIN, f64::max);
        let least = times.iter().copied().fold(f64::MAX, f64::min);
        write!(table, "\n| {name} |").unwrap();
        times.iter().for_each(|time| write!(table, " {time:.0} us |").unwrap());
        write!(table, " {:.2} |", most / least).unwrap();
    }
    table + "\n"
}

fn medians(stores: &mut [PopulatedStore], work: fn(&mut PopulatedStore)) -> Vec<f64> {
    let mut rounds = vec![Vec::new(); stores.len()];
    for _ in 0..ROUNDS {
        for (past, rounds) in stores.iter_mut().zip(&mut rounds) {
            let begin = cpu_time();
            (0..ITERATIONS_PER_ROUND).for_each(|_| work(past));
            let spent = cpu_time().saturating_sub(begin);
            rounds.push(spent.as_secs_f64() * 1e6 / f64::from(ITERATIONS_PER_ROUND));
        }
    }
    let median = |mut times: Vec<f64>| {
        times.sort_by(f64::total_cmp);
        times[times.len() / 2]
    };
    rounds.into_iter().map(median).collect()
}

/// Returns the CPU time of the whole process, since the store runs on its own threads.
pub(crate) fn cpu_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap_or_default()
}

/// Creates a client record with a new login key.
pub(crate) fn client(id: ClientId, rng: &mut ChaCha20Rng) -> PinnedClient {
    let login = LoginKey::generate(id.kind(), rng).unwrap().verifying_key();
    PinnedClient { id, login, receipts: None }
}

/// Records a client's pairing directly in the database.
///
/// # Errors
/// If the store fails.
pub fn enrol(ledger: &WriteTx<'_>, client: &PinnedClient, patient: &PatientId) -> Result<(), StoreError> {
    let offer = Offer {
        code: "ABC-DEF-GH2".parse().unwrap(),
        kind: client.id.kind(),
        patient: patient.clone(),
        replaces: false,
        created: UnixMillis(START),
        expires: UnixMillis(START + 1),
        tries_left: 3,
        network: None,
    };
    ledger.create_offer(&offer)?;
    ledger.enrol_pending(client, None, offer.code.selector, UnixMillis(START))?;
    ledger.confirm_enrolment(&client.id, client.login.key_id(), UnixMillis(START))
}

impl PopulatedStore {
    fn of(samples: u64) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let doctor: DoctorId = "D001".parse().unwrap();
        let store = Store::open(&folder.path().join("ward.db"), &Secret::new([7; 32]), &doctor).unwrap();
        let runtime = Builder::new_current_thread().build().unwrap();
        let mut rng = ChaCha20Rng::seed_from_u64(1);
        let signing = Secret::generate(&mut rng);
        let (patient, device) = ("P001".parse::<PatientId>().unwrap(), DeviceId::from_random([1; 16]));
        let own = StoredIdentity {
            keys: GatewayIdentity {
                gateway: GatewayId::from_random([3; 16]),
                doctor,
                patient_login: LoginKey::generate(ClientKind::Patient, &mut rng).unwrap(),
                wearable_login: LoginKey::generate(ClientKind::Wearable, &mut rng).unwrap(),
                alerts: identity::SigningKey::from_secret(&signing),
                tls_spki: [5; 32],
            },
            tls_certificate: Vec::new(),
            tls_key: Default::default(),
        };
        let ids = [ClientId::Patient(patient.clone()), ClientId::Wearable(device)];
        let clients = ids.map(|id| client(id, &mut rng));
        let (key, wearer) = (clients[0].login.key_id(), patient.clone());
        let mut past = Self {
            runtime,
            store,
            patient,
            device,
            key,
            signing: identity::SigningKey::from_secret(&signing),
            seq: 0,
            logins: 0,
            alerts: 0,
            previous: [0; 32],
            _folder: folder,
        };
        past.write(move |ledger| {
            ledger.save_identity(&own)?;
            clients.iter().try_for_each(|client| enrol(ledger, client, &wearer))
        });
        while past.seq < samples {
            past.append(SAMPLES_PER_TRANSACTION.min(usize::try_from(samples - past.seq).unwrap()));
            (past.logins..past.seq / SAMPLES_PER_LOGIN).for_each(|_| past.log_in());
            (past.alerts..past.seq / SAMPLES_PER_ALERT).for_each(|_| past.raise_alert());
        }
        past
    }

    fn now(&self) -> UnixMillis {
        UnixMillis(START + self.seq * 1_000)
    }

    fn write(&self, job: impl FnOnce(&WriteTx<'_>) -> Result<(), StoreError> + Send + 'static) {
        self.runtime.block_on(self.store.write(job)).unwrap();
    }

    /// Stores `count` single-sample batches in one transaction.
    fn append(&mut self, count: usize) {
        let (device, mut batches) = (self.device, Vec::with_capacity(count));
        for _ in 0..count {
            self.seq += 1;
            let batch = VitalsBatch { previous: self.previous, samples: vec![sample(self.seq, self.now())] };
            self.previous = batch.hash();
            batches.push((batch, self.now()));
        }
        self.write(move |ledger| {
            batches
                .iter()
                .try_for_each(|(batch, now)| ledger.append_vitals(device, batch, None, *now).map(drop))
        });
    }

    /// Performs the database reads and writes of one login.
    fn log_in(&mut self) {
        self.logins += 1;
        let (id, now) = (ClientId::Patient(self.patient.clone()), self.now());
        let mut hash = [0; 32];
        hash[..8].copy_from_slice(&self.logins.to_be_bytes());
        let token = TokenRecord {
            client: id.clone(),
            suite: Suite::Patient,
            key_id: self.key,
            psk: Secret::new([1; 32]),
            expires: UnixMillis(now.0 + 1_000),
            abilities: Abilities::default(),
        };
        let patient = self.patient.clone();
        self.write(move |ledger| {
            ledger.pending_client(&id)?;
            ledger.client(&id)?;
            ledger.seen(&id, Some(Suite::Patient), now)?;
            ledger.delete_tokens(&id)?;
            ledger.save_token(&hash, &token, now)?;
            ledger.undelivered(&patient, now)?;
            let came = JournalEvent::Session {
                client: Client { id, patient },
                session: SessionId::from_bytes([1; 16]),
                resumed: false,
                post_quantum: true,
                source: "127.0.0.1:1".into(),
            };
            ledger.note(&came, now)
        });
    }

    fn list(&mut self) {
        let patient = self.patient.clone();
        let read = self.store.read(move |view| Ok((view.last_vitals(&patient, 10)?, view.clients()?)));
        assert_eq!(self.runtime.block_on(read).unwrap().1.len(), 2);
    }

    fn raise_alert(&mut self) {
        self.alerts += 1;
        let (now, patient, alert) = (self.now(), self.patient.clone(), self.alert());
        self.write(move |ledger| {
            ledger.next_alert_sequence()?;
            ledger.record_alert(&alert, &[patient].into())?;
            ledger.note(&JournalEvent::MoreRefused { count: 1 }, now)
        });
    }

    fn alert(&self) -> Alert {
        let mut random = [0; 10];
        random[..8].copy_from_slice(&self.alerts.to_be_bytes());
        let draft = Draft {
            id: AlertId::new(self.now(), random),
            sequence: self.alerts,
            created: self.now(),
            expires: UnixMillis(self.now().0 + 1_000),
            priority: Priority::High,
            audience: Audience::Ward,
            cancels: None,
            text: "Leave by the west stairs".into(),
        };
        draft.sign(&self.signing).unwrap()
    }
}

fn sample(seq: u64, now: UnixMillis) -> Sample {
    let signs = [
        KnownQuantity::HEART_RATE,
        KnownQuantity::PULSE_RATE,
        KnownQuantity::SPO2,
        KnownQuantity::RESPIRATION,
        KnownQuantity::BODY_TEMPERATURE,
    ];
    Sample {
        seq: Seq(seq),
        boot: BootId(1),
        taken: SampleTime { since_boot_ms: seq * 1_000, wall: Some(now) },
        simulated: true,
        quantities: signs.into_iter().map(|sign| sign.measured(700, -1)).collect(),
    }
}
