//! Self-monitoring, in simulated time.

use gateway_model::{
    person::Details,
    view::{
        ChannelKind::{Mail, Ntfy},
        Downtime, HoursKind,
    },
};
use gateway_reports::handover::Style;

use super::*;
use crate::{
    fixtures::{Clinic, by},
    liveness::{AlarmLoop, StoredStaff},
};

async fn warnings(ward: &Ward) -> String {
    let status = ward.overview().status_of(&ward.overview().paired().await.unwrap());
    gateway_model::time::localised(&status.all_worries().join(" "), ward.now().wall)
}

#[tokio::test]
async fn stall_is_reported_in_status_journal_and_handover() {
    let mut clinic = Clinic::new().await;
    let (alarm_loop, midnight) = (AlarmLoop(&clinic.ward), clinic.ward.now().wall);
    for (seconds, is_overdue) in [(59, false), (1, false), (180, true)] {
        clinic.wait(seconds).await;
        assert_eq!(clinic.ward.liveness().is_overdue(), is_overdue);
        alarm_loop.complete_pass();
    }
    drop(alarm_loop);
    let period = "NOT MONITORED from 00:01:00 to 00:04:00";
    assert!(warnings(&clinic.ward).await.contains(period));
    let stalls = journal_messages(&clinic.ward, |event| matches!(event, JournalEvent::Stalled { .. })).await;
    assert!(matches!(&stalls[..], [only] if only.contains("(3 min")), "{stalls:?}");
    clinic.restart().await;
    assert!(warnings(&clinic.ward).await.contains(period));
    clinic.wait(3_600).await;
    assert_eq!(warnings(&clinic.ward).await, "");
    for (since, is_listed) in [(midnight, true), (midnight + Duration::from_secs(241), false)] {
        let page =
            handover::page(&clinic.ward, |_| true, true, since, Language::English, Style::Linked).await;
        assert_eq!(page.unwrap().contains(period), is_listed);
    }
}

#[tokio::test]
async fn failed_starts_extend_one_period() {
    let mut clinic = Clinic::new().await;
    let from = clinic.ward.now().wall;
    for _ in 0..3 {
        clinic.wait(5).await;
        let downtime = Some(Downtime::new(from, clinic.ward.now().wall));
        clinic.ward.log_event(JournalEvent::Started {
            version: "1".into(),
            is_new: false,
            left_unrecorded: None,
            downtime,
        });
    }
    clinic.restart().await;
    assert_eq!(clinic.ward.liveness().view().downtime, [Downtime::new(from, clinic.ward.now().wall)]);
}

#[tokio::test]
async fn status_warns_while_no_screen_or_channel_can_sound() {
    let clinic = Clinic::new().await;
    let ward = &clinic.ward;
    let warns = async || warnings(ward).await.contains("NO SCREEN OR PHONE");
    clinic.wait(60).await;
    assert!(!warns().await, "an empty ward needs no screen");
    let details = Details { name: Some("A".into()), ..Details::default() };
    ward.admissions().admit_person(None, details, &by()).await.unwrap();
    assert!(warns().await);
    ward.liveness().report_audible();
    clinic.wait(29).await;
    assert!(!warns().await);
    clinic.wait(1).await;
    clinic.hire("Ann").await;
    ward.notifications().add_contact("Ann", (Ntfy, "topic".into()), false, &by()).await.unwrap();
    assert!(warns().await, "the screen is gone, and the channel has no server");
    ward.report_health(|health| health.add_channel_server("ntfy", Ntfy, "localhost"));
    for channel in ["ntfy", "Ann's ntfy"] {
        assert!(!warns().await);
        ward.notifications().report_channel(channel, Some("down".into()));
        assert!(warns().await, "{channel}");
        ward.notifications().report_channel(channel, None);
    }
}

#[tokio::test]
async fn outage_contacts_follow_the_rota_without_the_primary() {
    let clinic = Clinic::new().await;
    for (name, hours, kind) in [("Ann", "0-6", Ntfy), ("Bob", "6-14", Ntfy), ("Cy", "14-22", Mail)] {
        clinic.hire(name).await;
        clinic.set_hours(name, HoursKind::Rota, hours).await;
        clinic.ward.notifications().add_contact(name, (kind, name.into()), false, &by()).await.unwrap();
    }
    clinic.wait(1).await;
    // Cy cannot be reached through ntfy, and no rota covers 23:00.
    for (hours, expected) in [(1, "Ann"), (6, "Bob"), (8, "AnnBob"), (8, "AnnBob")] {
        clinic.wait_without_disk(hours * 3_600);
        let now = clinic.ward.now();
        let contacts = clinic
            .ward
            .store
            .read(move |view| Ok(StoredStaff::read(view)?.outage_contacts(&[Ntfy], now)))
            .await;
        assert_eq!(
            contacts.unwrap().into_iter().map(|contact| contact.address).collect::<String>(),
            expected
        );
    }
}
