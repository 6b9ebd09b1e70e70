//! Tests of alarms from legacy devices.

use ::alarms::{Condition, Sign, State};
use protocol::vitals::Decimal;

use super::{
    alarms::{BODY, Bed, HEART},
    people::{beds, id},
    *,
};
use crate::fixtures::by;

const FEVER: Condition = Condition::TooHigh(Sign::Temperature);

/// Gives P001 a wearable that never sends, and assigns a legacy device to `patient`.
async fn with_legacy_device(patient: &str) -> Bed {
    let bed = Bed::new().await;
    let (name, key) = (|| "box".parse().unwrap(), pico::Key::new([1; 16], [2; 16]));
    bed.ward
        .legacy()
        .import_legacy([(name(), key)].into(), [(name(), id(patient))].into(), &by())
        .await
        .unwrap();
    bed
}

/// Sends a temperature (in tenths of a degree) from the legacy device for `seconds`, with one 37 °C outlier per second.
/// Returns the active alarm conditions.
async fn send_temperature(
    bed: &mut Bed,
    patient: &str,
    seconds: u32,
    tenths: i32,
    is_replayed: bool,
) -> Vec<Condition> {
    let device = *bed.ward.legacy().watch_legacy().borrow().keys().next().unwrap();
    for _ in 0..seconds {
        bed.wait(1);
        for mantissa in [370].into_iter().chain([tenths; 18]) {
            let quantities = pico::Record([Decimal { mantissa, exponent: -1 }; 7]).quantities(is_replayed);
            let sample = Sample { quantities, simulated: false, ..bed.sample(0, &[]) };
            bed.ward.show_vitals(device, &id(patient), UnixMillis(0), &[sample], true);
        }
    }
    let seen = beds(&bed.ward).await.into_iter().find(|bed| bed.id == patient).unwrap();
    seen.needs.iter().filter(|need| need.state == State::On).map(|need| need.condition).collect()
}

#[tokio::test]
async fn noise_and_replayed_records_do_not_hide_fever() {
    let mut bed = with_legacy_device("P002").await;
    assert_eq!(send_temperature(&mut bed, "P002", 400, 395, false).await, [FEVER]);
    assert!(
        send_temperature(&mut bed, "P002", 100, 300, true).await.contains(&FEVER),
        "a replayed low value does not end the fever alarm"
    );
    let replayed = send_temperature(&mut bed, "P002", 400, 370, true).await;
    assert!(replayed.contains(&FEVER) && replayed.contains(&Condition::NoData), "{replayed:?}");
    assert_eq!(send_temperature(&mut bed, "P002", 10, 370, false).await, []);
}

#[tokio::test]
async fn legacy_device_does_not_hide_a_missing_wearable() {
    let mut bed = with_legacy_device("P001").await;
    assert!(send_temperature(&mut bed, "P001", 400, 370, false).await.contains(&Condition::NoData));
}

#[tokio::test]
async fn legacy_device_does_not_end_no_data_after_a_restart() {
    let mut bed = with_legacy_device("P001").await;
    for _ in 0..6 {
        bed.wait(10);
        bed.send_readings(BODY, &[(HEART, Ok(70))]).await;
    }
    assert!(send_temperature(&mut bed, "P001", 130, 370, false).await.contains(&Condition::NoData));
    bed.restart().await;
    assert!(send_temperature(&mut bed, "P001", 90, 370, false).await.contains(&Condition::NoData));
}

#[tokio::test]
async fn legacy_device_that_never_sends_raises_no_data() {
    let mut bed = with_legacy_device("P002").await;
    bed.wait(60);
    assert_eq!(send_temperature(&mut bed, "P002", 0, 370, false).await, []);
    bed.wait(300);
    assert_eq!(send_temperature(&mut bed, "P002", 0, 370, false).await, [Condition::NoData]);
}
