//! An input that uses only the public interface, as "Add an input" in `docs/development/architecture.md` describes.

use gateway_model::journal::KeyStep;
use protocol::cadence::Cadence;

use super::{
    people::{admit_patient, beds, id},
    *,
};
use crate::{
    fixtures::{by, started},
    inputs::{Feed, Report},
};

const CUFF: DeviceId = DeviceId::from_bytes([9; 16]);

async fn assign(ward: &Ward, patient: &str) {
    let (inputs, name) = (ward.inputs(), "cuff".parse().unwrap());
    inputs.register(
        [CUFF],
        Capabilities { reports_pressure: true, may_send_spots: true, ..Capabilities::default() },
    );
    let event = JournalEvent::Key {
        step: KeyStep::Assigned { patient: id(patient) },
        device: Clone::clone(&name),
        by: by(),
    };
    inputs.assign(CUFF, &name, &id(patient), event, |_| Ok(())).await.unwrap();
}

pub(super) async fn attach(ward: &Ward, patient: &str) -> Feed {
    assign(ward, patient).await;
    ward.inputs().attach(CUFF, "test", Cadence::UNTOLD).await.unwrap().unwrap()
}

pub(super) fn shock(ward: &Ward) -> Report {
    Report {
        taken: ward.now().wall,
        simulated: true,
        quantities: vec![KnownQuantity::SYSTOLIC.measured(55, 0)],
    }
}

#[tokio::test]
async fn new_input_alarms_before_its_sample_is_stored() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    admit_patient(&ward, "A").await;
    let feed = attach(&ward, "P001").await;
    let sample = feed.submit(shock(&ward));
    assert_eq!(beds(&ward).await[0].needs[0].priority, ::alarms::Priority::High);
    feed.store(vec![sample], Duration::ZERO, |_| Ok(())).await.unwrap();
    assert_eq!(ward.records().vitals(&id("P001"), None, 9).await.unwrap().len(), 1);
}

#[tokio::test]
async fn markedly_worse_value_is_listed_before_an_older_alarm() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    for (at, systolic) in [(1, 68), (2, 66), (3, 40)] {
        admit_patient(&ward, "A").await;
        let quantities = vec![KnownQuantity::SYSTOLIC.measured(systolic, 0)];
        let taken = SampleTime { since_boot_ms: 0, wall: Some(ward.now().wall) };
        let sample = Sample { seq: Seq(1), boot: BootId(1), taken, simulated: true, quantities };
        ward.show_vitals(
            DeviceId::from_bytes([at; 16]),
            &id(&format!("P00{at}")),
            UnixMillis(0),
            &[sample],
            false,
        );
    }
    let alarms = ward.monitoring().alarms();
    let values: Vec<_> =
        alarms.iter().filter(|alarm| alarm.sign.is_some()).filter_map(|alarm| alarm.value).collect();
    assert_eq!(values, [40.0, 68.0, 66.0]);
}

#[tokio::test]
async fn numbering_continues_on_reconnect_and_resets_on_reassignment() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    admit_patient(&ward, "A").await;
    admit_patient(&ward, "B").await;
    let first = attach(&ward, "P001").await.submit(shock(&ward)).seq;
    let feed = attach(&ward, "P001").await;
    assert_eq!(feed.next_seq().0, first.0 + 1);
    ward.pairing().revoke(ClientKind::Wearable, "cuff", &by()).await.unwrap();
    let late = feed.submit(shock(&ward));
    assert!(beds(&ward).await[0].readings.is_empty());
    assert_eq!(feed.store(vec![late], Duration::ZERO, |_| Ok(())).await, Err(Fault::DeniedUnknown));
    drop(feed);
    assert_eq!(attach(&ward, "P002").await.next_seq(), first);
}

#[tokio::test]
async fn reading_that_arrives_during_shutdown_is_evaluated() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    admit_patient(&ward, "A").await;
    let feed = attach(&ward, "P001").await;
    ward.shut_down(None);
    assert!(feed.ended().is_some());
    feed.store(vec![feed.submit(shock(&ward))], Duration::ZERO, |_| Ok(())).await.unwrap();
    assert_eq!(ward.monitoring().alarms()[0].priority, ::alarms::Priority::High);
}

#[tokio::test]
async fn numbers_continue_when_the_last_session_finishes_during_a_reassignment() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    admit_patient(&ward, "A").await;
    let old = attach(&ward, "P001").await;
    let last = old.submit(shock(&ward)).seq;
    admit_patient(&ward, "B").await;
    ward.pairing().revoke(ClientKind::Wearable, "cuff", &by()).await.unwrap();
    assign(&ward, "P002").await;
    let (new, ()) = tokio::join!(ward.inputs().attach(CUFF, "test", Cadence::UNTOLD), async { drop(old) });
    assert_eq!(new.unwrap().unwrap().next_seq().0, last.0 + 1);
}
