//! What an old device means for alarms.

use ::alarms::{Condition, Sign, State};
use protocol::vitals::Decimal;

use super::{
    alarms::Bed,
    people::{beds, id},
    *,
};
use crate::fixtures::by;

const FEVER: Condition = Condition::TooHigh(Sign::Temperature);

/// P001 has a wearable that never sends; this patient has a box.
async fn with_box(patient: &str) -> Bed {
    let bed = Bed::new().await;
    let (name, key) = (|| "box".parse().unwrap(), pico::Key::new([1; 16], [2; 16]));
    bed.ward
        .legacy()
        .import_legacy([(name(), key)].into(), [(name(), id(patient))].into(), &by())
        .await
        .unwrap();
    bed
}

/// For so many seconds the box sends this temperature, in tenths, and once a second 37 °C; what stands then.
async fn hear(bed: &mut Bed, patient: &str, seconds: u32, tenths: i32, is_replayed: bool) -> Vec<Condition> {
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
async fn noise_hides_no_fever_and_a_replay_ends_none_and_is_no_monitoring() {
    let mut bed = with_box("P002").await;
    assert_eq!(hear(&mut bed, "P002", 400, 395, false).await, [FEVER]);
    assert!(hear(&mut bed, "P002", 100, 300, true).await.contains(&FEVER), "nor by the other limit");
    let replayed = hear(&mut bed, "P002", 400, 370, true).await;
    assert!(replayed.contains(&FEVER) && replayed.contains(&Condition::NoData), "{replayed:?}");
    assert_eq!(hear(&mut bed, "P002", 10, 370, false).await, []);
}

#[tokio::test]
async fn a_box_does_not_hide_that_the_wearable_beside_it_is_missing() {
    let mut bed = with_box("P001").await;
    assert!(hear(&mut bed, "P001", 400, 370, false).await.contains(&Condition::NoData));
}

#[tokio::test]
async fn a_box_that_never_sends_is_missed() {
    let mut bed = with_box("P002").await;
    bed.wait(60);
    assert_eq!(hear(&mut bed, "P002", 0, 370, false).await, []);
    bed.wait(300);
    assert_eq!(hear(&mut bed, "P002", 0, 370, false).await, [Condition::NoData]);
}
