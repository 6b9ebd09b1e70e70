//! Tests of exports that start while a device's samples are still queued.

use std::pin::pin;

use gateway_reports::record::Entry;

use super::{
    inputs::{attach, shock},
    people::{admit_patient, id},
    *,
};
use crate::{
    export::ExportScope,
    fixtures::{by, started},
};

/// Returns the number of exported samples, and whether the export is complete.
async fn export(ward: &Ward, patient: &str) -> (usize, bool) {
    let span = UnixMillis(0)..UnixMillis(u64::MAX);
    let scope = ExportScope { patient: id(patient), span, conversation: true, files: true };
    let (mut export, first) = ward.records().export(scope, &by()).await.unwrap();
    let (mut parts, mut samples, mut is_complete) = (vec![first], 0, true);
    while !export.is_over() {
        parts.push(ward.records().export_more(&mut export).await.unwrap());
    }
    for part in parts {
        let count = |entry: &Entry| {
            samples += usize::from(matches!(entry, Entry::Sample(_)));
            is_complete &= !matches!(entry, Entry::LeftOut { damaged: true, .. });
            Ok(())
        };
        part.unpack(&id(patient), count).unwrap();
    }
    (samples, is_complete)
}

#[tokio::test]
async fn export_after_a_discharge_includes_queued_samples() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    admit_patient(&ward, "A").await;
    admit_patient(&ward, "B").await;
    let feed = attach(&ward, "P001").await;
    let sample = feed.submit(shock(&ward));
    // A sample taken in the same millisecond as the discharge would belong to no patient.
    while Some(ward.now().wall) == sample.taken.wall {
        tokio::task::yield_now().await;
    }
    ward.admissions().discharge(&id("P001"), &by()).await.unwrap();
    let mut waiting = pin!(export(&ward, "P001"));
    tokio::select! {
        biased;
        early = &mut waiting => panic!("the export did not wait: {early:?}"),
        other = export(&ward, "P002") => assert_eq!(other, (0, true)),
    }
    feed.store(vec![sample], Duration::ZERO, |_| Ok(())).await.unwrap();
    drop(feed);
    assert_eq!(waiting.await, (1, true));
}

#[tokio::test]
async fn export_is_incomplete_while_an_ended_session_is_stuck() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    admit_patient(&ward, "A").await;
    let _feed = attach(&ward, "P001").await;
    assert_eq!(export(&ward, "P001").await, (0, true), "an open session does not delay an export");
    ward.pairing().revoke(ClientKind::Wearable, "cuff", &by()).await.unwrap();
    tokio::time::pause();
    assert_eq!(export(&ward, "P001").await, (0, false));
}
