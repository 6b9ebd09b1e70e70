//! Tests of who may accept an alarm without a PIN, and of what the alarm's history records.

use protocol::{reading::Reason, vitals::KnownQuantity};

use super::alarms::{BODY, Bed, add_nurse_on_duty};
use crate::fixtures::by;

/// Sets up an asystole alarm with Ann and Bob on duty.
async fn stopped() -> Bed {
    let mut bed = Bed::new().await;
    for name in ["Ann", "Bob"] {
        add_nurse_on_duty(&bed.ward, name).await;
    }
    bed.send_readings(BODY, &[(KnownQuantity::HEART_RATE, Err(Reason::NO_BEAT))]).await;
    bed
}

#[tokio::test]
async fn off_duty_nurse_needs_a_pin_when_all_staff_are_called() {
    let bed = stopped().await;
    bed.ward.monitoring().take_alarm(1, &by(), Some("Ann")).await.unwrap();
    bed.ward.personnel().set_duty("Ann", false, None, &by()).await.unwrap();
    bed.ward.monitoring().pass_alarm(1, &by(), Some("Bob")).await.unwrap();
    assert_eq!(bed.ward.monitoring().alarms()[0].with().unwrap(), "asking all staff");
    assert_eq!(
        bed.ward.monitoring().take_alarm(1, &by(), Some("Ann")).await.unwrap_err().code(),
        "pin_needed"
    );
    bed.ward.monitoring().take_alarm(1, &by(), Some("Bob")).await.unwrap();
    bed.ward.write_journal().await.unwrap();
    assert_eq!(bed.ward.monitoring().alarm(1).await.unwrap().accepted_by().unwrap().0, ["Ann", "Bob"]);
}

#[tokio::test]
async fn asystole_duration_excludes_the_wait_for_acceptance() {
    let mut bed = stopped().await;
    for _ in 0..100 {
        bed.wait(1);
        bed.send_readings(BODY, &[(KnownQuantity::HEART_RATE, Ok(70))]).await;
    }
    bed.ward.write_journal().await.unwrap();
    let unseen = bed.ward.monitoring().alarm(1).await.unwrap().alarm;
    bed.ward.monitoring().take_alarm(1, &by(), Some("Bob")).await.unwrap();
    bed.ward.write_journal().await.unwrap();
    let seen = bed.ward.monitoring().alarm(1).await.unwrap().alarm;
    assert!(unseen.ended.is_none() && seen.ended.is_some());
    assert!(seen.for_ms == unseen.for_ms && (10_000..30_000).contains(&seen.for_ms), "{seen:?}");
}
