//! Rotas, in simulated time.

use ::alarms::{EscalationStage, Priority};
use gateway_model::view::{ChannelKind, HoursKind};

use super::*;
use crate::fixtures::{Clinic, by, hold_disk};

#[tokio::test]
async fn a_shift_change_does_not_wait_for_the_disk() {
    let clinic = Clinic::new().await;
    for (name, hours) in [("Ann", "0-6"), ("Bob", "6-14")] {
        clinic.hire(name).await;
        clinic.set_hours(name, HoursKind::Rota, hours).await;
    }
    clinic.wait(6 * 3_600 - 1).await;
    clinic.find(Some(Priority::High));
    clinic.accept("Ann");
    let _held = hold_disk(&clinic.ward).await;
    clinic.wait_without_disk(1);
    assert_eq!(clinic.ward.monitoring().alarms()[0].call, Some(EscalationStage::Asked { who: "Bob".into() }));
    clinic.wait_without_disk(8 * 3_600);
    assert!(clinic.coverage().none_on_duty);
}

#[tokio::test]
async fn status_warns_of_settings_that_leave_no_one_to_call() {
    let clinic = Clinic::new().await;
    let ward = &clinic.ward;
    let warnings =
        async || ward.overview().status_of(&ward.overview().paired().await.unwrap()).all_worries().concat();
    clinic.hire("Ann").await;
    assert_eq!(warnings().await, "");
    clinic.set_hours("Ann", HoursKind::Rota, "6-14").await;
    ward.report_health(|health| health.add_channel_server("ntfy", ChannelKind::Ntfy, "localhost"));
    for part in ["no rota covers 14:00-06:00", "no one is on duty now", "alarms reach no phone"] {
        assert!(warnings().await.contains(part), "{part}");
    }
    alarms::add_nurse_on_duty(ward, "Bob").await;
    ward.notifications().add_contact("Bob", (ChannelKind::Ntfy, "topic".into()), false, &by()).await.unwrap();
    assert_eq!(warnings().await, "");
}
