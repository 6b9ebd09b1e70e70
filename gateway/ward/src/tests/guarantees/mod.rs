//! The alarm guarantees of `docs/concepts/guarantees.md`, on a real ward and store in simulated time. The tests read alarms as JSON and state
//! their own thresholds, so they share no code with the rules.

mod connections;
mod consciousness;
mod grouping;
mod home;
mod news2;
mod observed;
mod phones;
mod properties;
mod reconciliation;
mod regressions;
mod rhythms;
mod settings;
mod uploads;

use std::sync::atomic::{AtomicU64, Ordering};

use host::clock::TimeSource;
use protocol::{cadence::Cadence, reading::Reason, vitals::Quantity};
use serde_json::Value;

use super::{
    alarms::{BODY, add_nurse_on_duty, status},
    people::{admit_patient, beds, id},
    *,
};
use crate::fixtures::{admitted, by, started};

const HR: KnownQuantity = KnownQuantity::HEART_RATE;
const SPO2: KnownQuantity = KnownQuantity::SPO2;
const RESP: KnownQuantity = KnownQuantity::RESPIRATION;
const TEMP: KnownQuantity = KnownQuantity::BODY_TEMPERATURE;

#[derive(Debug, Default)]
struct Seconds(AtomicU64);

impl TimeSource for Seconds {
    fn age(&self) -> Duration {
        Duration::from_secs(self.0.load(Ordering::Relaxed))
    }
    fn wall(&self) -> UnixMillis {
        UnixMillis(1_800_000_000_000) + self.age()
    }
}

fn normal() -> Vec<Quantity> {
    [(HR, 75), (SPO2, 97), (RESP, 16), (TEMP, 37)].map(|(known, value)| known.measured(value, 0)).into()
}

/// Normal values for every vital sign except `known`.
fn without(known: KnownQuantity) -> Vec<Quantity> {
    normal().into_iter().filter(|quantity| quantity.code != known.code).collect()
}

fn with(known: KnownQuantity, value: i32) -> Vec<Quantity> {
    [without(known), vec![known.measured(value, 0)]].concat()
}

fn failing(known: KnownQuantity, reason: Reason) -> Vec<Quantity> {
    [without(known), vec![known.reading(Err(reason))]].concat()
}

fn arrest() -> Vec<Quantity> {
    vec![HR.reading(Err(Reason::NO_BEAT)), SPO2.reading(Err(Reason::LOW_PERFUSION))]
}

fn cuff(systolic: i32, diastolic: i32) -> Vec<Quantity> {
    vec![
        KnownQuantity::SYSTOLIC.measured(systolic, 0),
        KnownQuantity::DIASTOLIC.measured(diastolic, 0),
        KnownQuantity::MEAN_PRESSURE.measured((systolic + 2 * diastolic + 1) / 3, 0),
    ]
}

/// P001 with one device, and the nurses A and B on duty.
struct Scene {
    ward: Arc<Ward>,
    time: &'static Seconds,
    seq: u64,
    /// Samples that wait on the device while its link is down.
    backlog: Option<Vec<Sample>>,
    _resources: (ClientSession, tempfile::TempDir),
}

impl Scene {
    /// Creates a scene whose device has not sent any samples yet.
    async fn silent() -> Self {
        let (folder, time): (_, &Seconds) = (tempfile::tempdir().unwrap(), Box::leak(Box::default()));
        let first = started(folder.path()).await;
        let ward = Ward::new(Arc::clone(&first.identity), first.store.clone(), Clock::start_by(time));
        admit_patient(&ward, "Patient A").await;
        add_nurse_on_duty(&ward, "A").await;
        add_nurse_on_duty(&ward, "B").await;
        let session = admitted(&ward, "ABC-DEF-GH2").await;
        Self { ward, time, seq: 0, backlog: None, _resources: (session, folder) }
    }

    /// Creates a scene whose device has sent normal values for 20 seconds.
    async fn new() -> Self {
        let mut scene = Self::silent().await;
        scene.run(20, &normal());
        scene
    }

    fn sample(&mut self, age: u64, quantities: &[Quantity]) -> Sample {
        self.seq += 1;
        let now = self.ward.now();
        let taken =
            SampleTime { since_boot_ms: now.mono.0, wall: Some(UnixMillis(now.wall.0 - age * 1_000)) };
        Sample { seq: Seq(self.seq), boot: BootId(1), taken, simulated: true, quantities: quantities.into() }
    }

    fn upload(&self, samples: &[Sample]) {
        samples
            .chunks(64)
            .for_each(|batch| self.ward.show_vitals(BODY, &id("P001"), UnixMillis(0), batch, false));
    }

    /// Sends one sample that is `age` seconds old.
    fn send(&mut self, age: u64, quantities: &[Quantity]) {
        let sample = self.sample(age, quantities);
        self.upload(&[sample]);
    }

    /// Advances time, with the device measuring `quantities` once a second. An empty slice makes it silent.
    fn run(&mut self, seconds: u64, quantities: &[Quantity]) {
        for _ in 0..seconds {
            self.time.0.fetch_add(1, Ordering::Relaxed);
            let sample = self.sample(0, quantities);
            match &mut self.backlog {
                _ if quantities.is_empty() => {}
                Some(backlog) => backlog.push(sample),
                None => self.upload(&[sample]),
            }
            self.ward.monitoring().check_all();
        }
    }

    fn upload_every(&self, seconds: u32) {
        self.ward.devices().handle_status(
            BODY,
            &id("P001"),
            &status(Cadence { sample_ms: 1_000, upload_ms: seconds * 1_000 }, None),
        );
    }

    fn disconnect(&mut self) {
        self.backlog = Some(Vec::new());
    }

    /// Uploads the backlog, after a copy of its newest sample if `newest_first`, and returns it.
    fn reconnect(&mut self, newest_first: bool) -> Vec<Sample> {
        let backlog = self.backlog.take().unwrap();
        self.upload(&backlog[backlog.len() - usize::from(newest_first)..]);
        self.upload(&backlog);
        self.ward.monitoring().check_all();
        backlog
    }

    async fn restart(&mut self) {
        self.ward.write_journal().await.unwrap();
        self.ward.monitoring().save_monitoring().await.unwrap();
        self.crash().await;
    }

    /// Simulates a crash: restarts the ward and loses its pending writes.
    async fn crash(&mut self) {
        self.ward =
            Ward::new(Arc::clone(&self.ward.identity), self.ward.store.clone(), Clock::start_by(self.time));
        self.ward.take_over(&UnsavedWrites::default()).await.unwrap();
    }

    fn alarms(&self) -> Vec<Value> {
        self.ward.monitoring().alarms().iter().map(|alarm| serde_json::to_value(alarm).unwrap()).collect()
    }

    /// The alarms that are calling a person.
    fn calls(&self) -> Vec<Value> {
        self.alarms()
            .into_iter()
            .filter(|alarm| !alarm["call"].is_null() && alarm["owner"].is_null())
            .collect()
    }

    /// Returns the only alarm that is calling staff, and panics if there is not exactly one.
    #[track_caller]
    fn call(&self) -> Value {
        let mut calls = self.calls();
        assert_eq!(calls.len(), 1, "{:?}", self.alarms());
        calls.remove(0)
    }

    #[track_caller]
    fn assert_quiet(&self) {
        assert!(self.calls().is_empty(), "{:?}", self.calls());
    }

    /// Accepts all calling alarms as the named nurse.
    fn accept(&self, name: &str) {
        while let Some(call) = self.calls().first() {
            let number = call["alarm"].as_u64().unwrap();
            self.ward.with_monitor(|monitor, cx, now| monitor.accept(cx, number, name, now)).unwrap();
        }
    }

    async fn observe(&self, observation: Value) {
        self.ward
            .observations()
            .observe(&id("P001"), serde_json::from_value(observation).unwrap(), &by())
            .await
            .unwrap();
    }

    async fn limit(&self, limits: Value) {
        self.ward
            .monitoring()
            .limit(&id("P001"), None, serde_json::from_value(limits).unwrap(), &by())
            .await
            .unwrap();
    }

    async fn standby(&self, seconds: Option<u64>) {
        let until = seconds.map(|seconds| self.ward.now().wall + Duration::from_secs(seconds));
        self.ward.admissions().standby(&id("P001"), until, &by()).await.unwrap();
    }

    async fn make_child(&self) {
        let details = serde_json::from_str(r#"{"born": "2020-01-01"}"#).unwrap();
        self.ward.admissions().edit_person(&id("P001"), details, &by()).await.unwrap();
    }

    async fn bed(&self) -> Value {
        serde_json::to_value(&beds(&self.ward).await[0]).unwrap()
    }
}

/// NEWS2 7, with every value within its limits.
fn news2_of_7() -> Value {
    serde_json::json!({
        "respiration": 25, "spo2": 93, "pulse": 115, "systolic": 120, "diastolic": 80,
        "consciousness": "A", "oxygen": false, "temperature": 36.8,
    })
}
