//! Tests of samples: bed readings, history, and the journal events about uploads.

use super::*;
use crate::fixtures::{DEVICE, admitted, connection_at, pair_for, verified_login};

#[tokio::test]
async fn bed_with_a_wearable_is_listed_without_a_computer() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let ClientId::Wearable(device) = DEVICE else { unreachable!() };
    let _session = admitted(&ward, "ABC-DEF-GH2").await;
    let taken = SampleTime { since_boot_ms: 1, wall: Some(ward.now().wall) };
    let sample = Sample {
        seq: Seq(1),
        boot: BootId(1),
        taken,
        simulated: true,
        quantities: vec![KnownQuantity::HEART_RATE.measured(72, 0)],
    };
    let batch = VitalsBatch { previous: [0; 32], samples: vec![sample] };
    ward.commit_vitals(device, Arc::new(vec![batch])).await.unwrap().unwrap();
    let beds = ward.overview().patients().await.unwrap();
    assert_eq!((beds.len(), beds[0].has_computer, beds[0].readings[0].current), (1, false, true));
    assert_eq!(beds[0].without, None, "the bed has a current reading");
}

#[tokio::test]
async fn undated_samples_of_a_found_device_are_dropped_for_a_day() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let ClientId::Wearable(device) = DEVICE else { unreachable!() };
    let _before = admitted(&ward, "ABC-DEF-GH2").await;
    ward.pairing()
        .revoke_lost(ClientKind::Wearable, &DEVICE.to_string(), &Actor::program("a test"))
        .await
        .unwrap();
    let _found = [admitted(&ward, "BCD-EFG-HJ3").await, admitted(&ward, "CDE-FGH-JK4").await];
    for (seq, hours, unworn) in [(1, 1, 1), (2, 25, 0)] {
        let taken = SampleTime { since_boot_ms: seq, wall: None };
        let sample =
            Sample { seq: Seq(seq), boot: BootId(1), taken, simulated: true, quantities: Vec::new() };
        let batch = VitalsBatch { previous: [0; 32], samples: vec![sample] };
        let received = ward.now().wall + Duration::from_secs(hours * 3_600);
        let appended = ward.store.write(move |ledger| ledger.append_vitals(device, &batch, None, received));
        let appended = appended.await.unwrap();
        assert_eq!((appended.unworn, appended.stored.len()), (unworn, 1 - unworn));
    }
}

#[tokio::test]
async fn no_samples_are_pruned_right_after_start_up() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let ClientId::Wearable(device) = DEVICE else { unreachable!() };
    let _session = admitted(&ward, "ABC-DEF-GH2").await;
    let taken = SampleTime { since_boot_ms: 1, wall: None };
    let sample = Sample { seq: Seq(1), boot: BootId(1), taken, simulated: true, quantities: Vec::new() };
    let batch = VitalsBatch { previous: [0; 32], samples: vec![sample] };
    // Store a sample dated 1970, as if the gateway's clock had since jumped 50 years ahead.
    let then = UnixMillis(1);
    ward.store.write(move |ledger| ledger.append_vitals(device, &batch, None, then)).await.unwrap();
    while ward.store.keep_up(then, true).await.unwrap() {}
    let measured = async {
        while ward.state().health.storage().bytes == 0 {
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        () = ward.maintenance().run_store_upkeep() => unreachable!("store upkeep never returns"),
        () = measured => {}
    }
    assert_eq!(ward.state().health.storage().samples, 1);
}

#[tokio::test]
async fn compaction_finishes_while_samples_arrive() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let ClientId::Wearable(device) = DEVICE else { unreachable!() };
    let _session = admitted(&ward, "ABC-DEF-GH2").await;
    let store = async |seq| {
        let taken = SampleTime { since_boot_ms: seq, wall: None };
        let sample =
            Sample { seq: Seq(seq), boot: BootId(1), taken, simulated: true, quantities: Vec::new() };
        let batch = VitalsBatch { previous: [0; 32], samples: vec![sample] };
        let now = ward.now().wall;
        let append = move |ledger: &WriteTx<'_>| ledger.append_vitals(device, &batch, None, now);
        ward.store.write(append).await.unwrap();
    };
    // Without a sample, compaction could finish before it has anything to write.
    store(1).await;
    let come = async {
        for seq in 2..u64::MAX {
            store(seq).await;
        }
    };
    let compacted = tokio::select! {
        () = come => unreachable!("the sample loop never ends"),
        compacted = ward.maintenance().compact() => compacted.unwrap(),
    };
    assert!(compacted.done);
    assert!(std::fs::read_dir(folder.path().join("samples")).unwrap().count() <= 2);
}

#[test]
fn out_of_range_sample_time_round_trips_for_paging() {
    for wild in [UnixMillis(u64::MAX), UnixMillis(1 << 60), UnixMillis(1_790_000_000_123)] {
        let taken = SampleTime { since_boot_ms: 1, wall: Some(wild) };
        let sample = Sample { seq: Seq(1), boot: BootId(1), taken, simulated: true, quantities: Vec::new() };
        let view = event::SampleView::new("W", UnixMillis(1), &sample, None);
        assert_eq!(view.taken_ms(), Some(wild.0));
    }
}

#[tokio::test]
async fn sample_history_is_read_in_bounded_pages() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let ClientId::Wearable(device) = DEVICE else { unreachable!() };
    let _session = admitted(&ward, "ABC-DEF-GH2").await;
    let sample = |seq| Sample {
        seq: Seq(seq),
        boot: BootId(1),
        taken: SampleTime { since_boot_ms: seq, wall: None },
        simulated: true,
        quantities: Vec::new(),
    };
    let batch = VitalsBatch { previous: [0; 32], samples: (1..=8).map(sample).collect() };
    ward.commit_vitals(device, Arc::new(vec![batch])).await.unwrap().unwrap();
    let patient = "P001".parse().unwrap();
    let (mut parts, mut before) = (Vec::new(), None);
    while parts.len() < 3 {
        let part = ward.records().vitals(&patient, before, 3).await.unwrap();
        before = part.last().unwrap().cursor;
        parts.push(part.iter().map(|sample| sample.seq).collect::<Vec<_>>());
    }
    assert_eq!(parts, [&[8, 7, 6][..], &[5, 4, 3], &[2, 1]]);
    assert!(matches!(ward.records().vitals(&patient, None, 100_000).await, Err(PeopleError::TooMany)));
}

#[tokio::test]
async fn late_and_discarded_samples_are_logged_once_per_batch() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let ClientId::Wearable(device) = DEVICE else { unreachable!() };
    let _first = admitted(&ward, "ABC-DEF-GH2").await;
    let handed_on = ward.now().wall;
    let next = pair_for(&ward, "BCD-EFG-HJ3", "P002").await;
    ward.sessions().admit(verified_login(&ward, next).await, connection_at(1)).await.unwrap();
    let sample = |seq, wall, since_boot_ms| Sample {
        seq: Seq(seq),
        boot: BootId(1),
        taken: SampleTime { since_boot_ms, wall },
        simulated: true,
        quantities: Vec::new(),
    };
    let late = UnixMillis(handed_on.0 - 1);
    let (gone, taken) = (sample(1, Some(late), 1), sample(2, None, 2));
    let conflict = sample(1, Some(late), 99);
    let mut events = ward.subscribe();
    for _ in 0..2 {
        for samples in [vec![gone.clone(), taken.clone()], vec![conflict.clone()]] {
            let batch = VitalsBatch { previous: [0; 32], samples };
            ward.commit_vitals(device, Arc::new(vec![batch])).await.unwrap().unwrap();
        }
    }
    let messages = journal_messages(&ward, is_about_samples).await;
    assert_eq!(
        messages,
        [
            "1 sample of W1 NOT stored: undated, and possibly from a wearer other than P002; reset the device between patients",
            "1 late sample of W1 stored for P001, who wore the device at the time",
            "P002: W1 restarted its sample numbering (its memory was rolled back or wiped); nothing is lost",
            "1 late sample of W1 stored for P001, who wore the device at the time",
        ]
    );
    let late = |event: &WardEvent| matches!(event, WardEvent::Happened(JournalEvent::LateSamples { patient, count: 1, .. }) if patient.as_str() == "P001");
    assert_eq!(count_events(&mut events, late), 2, "the renumbered sample is also reported");
    assert!(ward.sessions().refusals(9)[0].reason.contains("sequence numbers restarted"));
}

#[tokio::test]
async fn broken_hash_chain_is_reported_once() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let ClientId::Wearable(device) = DEVICE else { unreachable!() };
    let _admitted = admitted(&ward, "ABC-DEF-GH2").await;
    let mut events = ward.subscribe();
    for _ in 0..2 {
        let taken = SampleTime { since_boot_ms: 1, wall: Some(ward.now().wall) };
        let sample = Sample { seq: Seq(1), boot: BootId(1), taken, simulated: true, quantities: Vec::new() };
        let batch = VitalsBatch { previous: [9; 32], samples: vec![sample] };
        ward.commit_vitals(device, Arc::new(vec![batch.clone()])).await.unwrap().unwrap();
        ward.commit_vitals(device, Arc::new(vec![batch])).await.unwrap().unwrap();
    }
    let is_broken_chain =
        |event: &WardEvent| matches!(event, WardEvent::Happened(JournalEvent::BrokenChain { .. }));
    assert_eq!(count_events(&mut events, is_broken_chain), 1, "a resent batch is not reported again");
    let [listed] = &ward.sessions().refusals(9)[..] else {
        panic!("the error must also be listed in the refusals")
    };
    assert!(listed.reason.contains("hash") && listed.client == DEVICE.to_string(), "{listed:?}");
    assert_eq!(journal_messages(&ward, is_about_samples).await.len(), 1);
}

#[tokio::test]
async fn trend_uses_hourly_summaries_and_includes_late_samples() {
    const HOUR: u64 = 3_600_000;
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let ClientId::Wearable(device) = DEVICE else { unreachable!() };
    let _session = admitted(&ward, "ABC-DEF-GH2").await;
    let patient: PatientId = "P001".parse().unwrap();
    // Start on an hour boundary, 30 days ago.
    let began = (ward.now().wall.0 / HOUR - 720) * HOUR;
    let keep = async |seqs: std::ops::Range<u64>, rate: fn(u64) -> i32| {
        let sample = |seq: u64| Sample {
            seq: Seq(seq),
            boot: BootId(1),
            taken: SampleTime {
                since_boot_ms: seq,
                wall: Some(UnixMillis(began + seq * 60_000 % (3 * HOUR))),
            },
            simulated: true,
            quantities: vec![KnownQuantity::HEART_RATE.measured(rate(seq), 0)],
        };
        let batch = VitalsBatch { previous: [0; 32], samples: seqs.map(sample).collect() };
        let now = ward.now().wall;
        ward.store.write(move |ledger| ledger.append_vitals(device, &batch, None, now)).await.unwrap();
        while ward.store.keep_up(now, true).await.unwrap() {}
    };
    let heart = async |step: u64| {
        let (since, until) = (UnixMillis(began), UnixMillis(began + 3 * HOUR));
        let trend = ward.records().trend(&patient, since, until, Duration::from_millis(step)).await.unwrap();
        trend.signs[0].points.clone()
    };
    for first in (1..180).step_by(50) {
        keep(first..180.min(first + 50), |seq| 60 + i32::try_from(seq % 50).unwrap()).await;
    }
    let read = heart(600_000).await;
    ward.records().summarise_hours().await.unwrap();
    assert_eq!(heart(600_000).await, read, "the summaries match the raw samples");
    assert_eq!(read[..3], [Some((61.0, 69.0)), Some((70.0, 79.0)), Some((80.0, 89.0))]);
    keep(180..181, |_| 200).await;
    assert_eq!(heart(600_000).await[0], Some((61.0, 200.0)), "a late sample appears immediately");
    ward.records().summarise_hours().await.unwrap();
    assert_eq!(heart(600_000).await[0], Some((61.0, 200.0)));
    let year = ward
        .records()
        .trend(&patient, UnixMillis(began - 365 * 24 * HOUR), ward.now().wall, Duration::from_hours(12))
        .await;
    assert_eq!(year.unwrap().signs[0].points.iter().flatten().count(), 1);
}
