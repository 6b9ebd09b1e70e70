//! Tests of samples, pairings and screen updates that are in flight when staff revoke a device or discharge its patient.

use std::{
    future::poll_fn,
    pin::{Pin, pin},
    task::Poll,
};

use gateway_model::{observation::Observation, person::Details};
use gateway_store::vitals::Arrival;

use super::{
    alarms::{BODY, Bed, HEART},
    people::{admit_patient, beds, id},
    *,
};
use crate::fixtures::{DEVICE, by, connection_at, hold_disk, pair_for, verified_login};

impl Ward {
    /// Stores batches that have just arrived in a session of the device's latest patient.
    pub(super) async fn commit_vitals(
        &self,
        device: DeviceId,
        batches: Arc<Vec<VitalsBatch>>,
    ) -> Result<Option<Seq>, Fault> {
        let patient = self.store.read(move |view| view.assignments(device)).await?.pop().unwrap().patient;
        self.commit_upload(device, batches, Arrival { patient, time: self.now().wall }).await
    }
}

/// Polls `work` once, which queues its first job in the store.
async fn start(mut work: Pin<&mut impl Future>) {
    assert!(poll_fn(|cx| Poll::Ready(work.as_mut().poll(cx))).await.is_pending());
}

/// Runs `change` while a heart rate of 178 is being stored, and checks that the reading no longer counts.
async fn assert_reading_is_removed_by(change: impl AsyncFnOnce(&Ward)) {
    let (mut bed, patient) = (Bed::new().await, id("P001"));
    bed.wait(60);
    let (samples, ward) = (vec![bed.sample(0, &[(HEART, Ok(178))])], &bed.ward);
    let batch = VitalsBatch { previous: [0; 32], samples: samples.clone() };
    let arrival = Arrival { patient: patient.clone(), time: ward.now().wall };
    let disk = hold_disk(ward).await;
    let mut commit = pin!(ward.commit_upload(BODY, Arc::new(vec![batch]), arrival));
    start(commit.as_mut()).await;
    drop(disk);
    bed.wait(1);
    change(ward).await;
    assert_eq!(commit.await, Ok(Some(Seq(1))), "the sample is still stored");
    ward.show_vitals(BODY, &patient, UnixMillis(0), &samples, true);

    let round = Observation { pulse: Some(115.0), ..Observation::default() };
    assert_eq!(record::observe(ward, round, 0).await.unwrap().shown, 2);
    assert!(beds(ward).await[0].readings.is_empty());
}

#[tokio::test]
async fn commit_does_not_restore_another_persons_reading() {
    assert_reading_is_removed_by(async |ward| {
        ward.pairing().revoke_wrong_patient(&BODY.to_string(), None, None, &by()).await.unwrap();
    })
    .await;
}

#[tokio::test]
async fn commit_does_not_restore_a_revoked_devices_reading() {
    assert_reading_is_removed_by(async |ward| {
        ward.pairing().revoke(ClientKind::Wearable, &BODY.to_string(), &by()).await.unwrap();
    })
    .await;
}

#[tokio::test]
async fn reading_does_not_carry_over_to_the_next_stay() {
    assert_reading_is_removed_by(async |ward| {
        ward.admissions().discharge(&id("P001"), &by()).await.unwrap();
        let details = Details { name: Some("A".into()), ..Details::default() };
        ward.admissions().admit_person(Some(id("P001")), details, &by()).await.unwrap();
    })
    .await;
}

#[tokio::test]
async fn discharge_during_a_snapshot_leaves_no_nameless_bed() {
    let bed = Bed::new().await;
    admit_patient(&bed.ward, "Without a device").await;
    admit_patient(&bed.ward, "Stays").await;
    let overview = bed.ward.overview();
    let paired = overview.paired().await.unwrap();
    let listed = overview.all_beds(&paired);
    for patient in ["P001", "P002"] {
        bed.ward.admissions().discharge(&id(patient), &by()).await.unwrap();
    }
    let shown = overview.beds_of(&paired, &listed, false);
    assert_eq!(Vec::from_iter(shown.into_iter().map(|bed| bed.id)), ["P003"]);
}

#[tokio::test]
async fn discharge_with_a_pending_pairing_leaves_the_wearer_monitored() {
    let mut bed = Bed::new().await;
    admit_patient(&bed.ward, "B").await;
    pair_for(&bed.ward, "ABC-DEF-GH3", "P002").await;
    bed.ward.admissions().discharge(&id("P002"), &by()).await.unwrap();
    let clients = bed.ward.store.read(|view| view.clients()).await.unwrap();
    assert_eq!(
        Vec::from_iter(clients.iter().map(|one| (one.patient.as_str(), one.is_paired()))),
        [("P001", true)]
    );
    assert!(bed.ward.state().sessions.is_connected(BODY));
    assert!(bed.send_readings(BODY, &[(HEART, Ok(70))]).await.vitals_current);
}

#[tokio::test]
async fn discharge_succeeds_while_the_device_is_being_paired_again() {
    let bed = Bed::new().await;
    pair_for(&bed.ward, "ABC-DEF-GH3", "P001").await;
    bed.ward.admissions().discharge(&id("P001"), &by()).await.unwrap();
    assert!(beds(&bed.ward).await.is_empty());
}

#[tokio::test]
async fn first_login_does_not_assign_a_device_that_was_expelled_meanwhile() {
    let bed = Bed::new().await;
    let ward = &bed.ward;
    let login = verified_login(ward, pair_for(ward, "ABC-DEF-GH3", "P002").await).await;
    let reload = ward.refreshing.lock().await;
    let expel = async {
        while ward.state().sessions.get(&DEVICE).is_none_or(|session| session.patient != id("P002")) {
            tokio::task::yield_now().await;
        }
        ward.state().expel(&DEVICE);
        drop(reload);
    };
    let admit = async { ward.sessions().admit(login, connection_at(2)).await.unwrap() };
    let _session = tokio::join!(Box::pin(admit), expel);
    assert!(!ward.state().devices.wears(&id("P002"), BODY));
}

#[tokio::test]
async fn stale_reload_does_not_restore_a_discharged_patient() {
    let (bed, patient) = (Bed::new().await, id("P001"));
    let (ward, (release, held)) = (&bed.ward, std::sync::mpsc::channel::<()>());
    start(pin!(ward.store.read(move |_| Ok(held.recv())))).await;
    let mut reload = pin!(ward.admissions().refresh(&patient));
    start(reload.as_mut()).await;
    ward.state().discharge(&patient, &[DEVICE], &by(), ward.now());
    drop(release);
    reload.await.unwrap();
    assert!(ward.admissions().known(&patient).is_none());
}

#[tokio::test]
async fn late_assignment_does_not_outlast_a_discharge() {
    let (bed, patient) = (Bed::new().await, id("P001"));
    let (ward, device, name) = (&bed.ward, DeviceId::from_bytes([99; 16]), "monitor".parse().unwrap());
    let event = JournalEvent::ClinicNamed { by: by() };
    let disk = hold_disk(ward).await;
    let mut assign = pin!(ward.inputs().assign(device, &name, &patient, event, |_| Ok(())));
    start(assign.as_mut()).await;
    drop(disk);
    ward.admissions().discharge(&patient, &by()).await.unwrap();
    assign.await.unwrap();
    assert!(!ward.state().devices.wears(&patient, device));
}

#[tokio::test]
async fn queued_samples_are_stored_up_to_the_end_of_the_assignment() {
    for is_discharge in [false, true] {
        let (mut bed, patient) = (Bed::new().await, id("P001"));
        bed.wait(400);
        if is_discharge {
            bed.ward.admissions().discharge(&patient, &by()).await.unwrap();
        } else {
            bed.ward.pairing().revoke(ClientKind::Wearable, &BODY.to_string(), &by()).await.unwrap();
        }
        bed.wait(10);
        let [old, last, late, later] = [300, 11, 9, 8].map(|ago| VitalsBatch {
            previous: [0; 32],
            samples: vec![bed.sample(ago, &[(HEART, Ok(178))])],
        });
        let ward = &bed.ward;
        assert_eq!(ward.commit_vitals(BODY, Arc::new(vec![old, last, late])).await, Ok(Some(Seq(3))));
        assert_eq!(ward.commit_vitals(BODY, Arc::new(vec![later])).await, Err(Fault::DeniedUnknown));
        let stored = ward.store.read(move |view| view.last_vitals(&patient, 9)).await.unwrap();
        assert_eq!(Vec::from_iter(stored.iter().map(|one| one.sample.seq.0)), [2, 1]);
        let shown = Vec::from_iter(beds(ward).await.iter().map(|bed| bed.readings.len()));
        assert_eq!(shown, if is_discharge { vec![] } else { vec![0] });
    }
}

#[tokio::test]
async fn queued_sample_from_a_fast_clock_is_not_the_next_wearers() {
    let mut bed = Bed::new().await;
    admit_patient(&bed.ward, "B").await;
    let arrival = Arrival { patient: id("P001"), time: bed.ward.now().wall };
    bed.wait(60);
    bed.ward.pairing().revoke(ClientKind::Wearable, &BODY.to_string(), &by()).await.unwrap();
    let login = verified_login(&bed.ward, pair_for(&bed.ward, "ABD-DEF-GH2", "P002").await).await;
    let _session = bed.ward.sessions().admit(login, connection_at(100_000)).await.unwrap();
    bed.wait(60);
    let batch = VitalsBatch { previous: [0; 32], samples: vec![bed.sample(0, &[(HEART, Ok(178))])] };
    bed.ward.commit_upload(BODY, Arc::new(vec![batch]), arrival).await.unwrap();
    for (patient, count) in [("P001", 1), ("P002", 0)] {
        assert_eq!(bed.ward.records().vitals(&id(patient), None, 9).await.unwrap().len(), count);
    }
    assert!(beds(&bed.ward).await.iter().all(|bed| bed.readings.is_empty()));
}
