//! Tests of the alarm for a patient whose data has stopped.

use super::*;

#[tokio::test]
async fn no_data_alarms_despite_sign_out_or_open_session() {
    let mut bed = Bed::new().await;
    bed.send_readings(BODY, &[(HEART, Ok(70))]).await;
    bed.ward.state().sessions.mark_absent(&id("P001"), state::sessions::Absence::SignedOut);
    bed.wait(60);
    assert_eq!(beds(&bed.ward).await[0].needs[0].condition, Condition::NoData);
    // The device is connected but has never sent a sample.
    let silent = Bed::new().await;
    assert!(beds(&silent.ward).await[0].needs.is_empty(), "the first sample is not overdue yet");
    silent.wait(60);
    assert_eq!(beds(&silent.ward).await[0].needs[0].condition, Condition::NoData);
}

#[tokio::test]
async fn no_data_alarm_rises_from_low_to_high_priority() {
    let mut bed = Bed::new().await;
    bed.send_readings(BODY, &[(HEART, Ok(70))]).await;
    let lost = LeavingSession { client: DEVICE, patient: id("P001"), session: bed.session.session_id };
    bed.ward.sessions().leave(&lost, &SessionEnd::Lost("cable".into())).await;
    assert!(found(&beds(&bed.ward).await[0]).is_empty(), "a brief disconnection raises no alarm");
    bed.wait(5);
    let no_data = |priority| [(Condition::NoData, priority, State::On)];
    assert_eq!(found(&beds(&bed.ward).await[0]), no_data(Priority::Low));
    bed.wait(110);
    assert_eq!(found(&beds(&bed.ward).await[0]), no_data(Priority::Low));
    // The time without data keeps counting while the gateway is stopped.
    bed.ward.write_journal().await.unwrap();
    bed.wait(10);
    bed.ward = restarted(&bed.ward).await;
    bed.wait(16);
    assert_eq!(found(&beds(&bed.ward).await[0]), no_data(Priority::High));
}

#[tokio::test]
async fn new_device_is_missed_only_from_its_assignment() {
    for is_revoked_first in [true, false] {
        let mut bed = Bed::new().await;
        bed.wait(360);
        bed.send_readings(BODY, &[(HEART, Ok(70))]).await;
        if is_revoked_first {
            bed.ward.pairing().revoke(ClientKind::Wearable, "0707", &by()).await.unwrap();
        }
        let next = verified_login(&bed.ward, pair(&bed.ward, "JKM-NPQ-RS3").await).await;
        let next = bed.ward.sessions().admit(next, connection_at(2)).await.unwrap().0;
        bed.ward.devices().handle_status(
            BODY,
            &id("P001"),
            &status(Cadence { sample_ms: 30_000, upload_ms: 60_000 }, None),
        );
        let lost = LeavingSession { client: DEVICE, patient: id("P001"), session: next.session_id };
        bed.ward.sessions().leave(&lost, &SessionEnd::Lost("an update".into())).await;
        bed.wait(10);
        assert_eq!(found(&beds(&bed.ward).await[0]), [], "nothing is due yet");
        // The device never reconnects.
        for (wait, priority) in [(90, Priority::Low), (120, Priority::High)] {
            bed.wait(wait);
            assert_eq!(found(&beds(&bed.ward).await[0]), [(Condition::NoData, priority, State::On)]);
        }
    }
}

#[tokio::test]
async fn no_data_counts_from_removal_of_the_working_device() {
    let mut bed = Bed::new().await;
    let spare = pair_as(&bed.ward, "JKM-NPQ-RS3", "P001", ClientId::Wearable(DRAWER)).await;
    let _spare =
        bed.ward.sessions().admit(verified_login(&bed.ward, spare).await, connection_at(2)).await.unwrap();
    bed.wait(360);
    bed.send_readings(BODY, &[(HEART, Ok(70))]).await;
    bed.ward.pairing().revoke(ClientKind::Wearable, "0707", &by()).await.unwrap();
    for (wait, priority) in [(10, Priority::Low), (120, Priority::High)] {
        bed.wait(wait);
        assert_eq!(found(&beds(&bed.ward).await[0]), [(Condition::NoData, priority, State::On)]);
    }
}

#[tokio::test]
async fn device_without_body_contact_raises_no_data() {
    let mut bed = Bed::new().await;
    bed.send_readings(BODY, &[(HEART, Ok(70))]).await;
    for _ in 0..13 {
        bed.wait(10);
        bed.send_readings(BODY, &[LEAD_OFF]).await;
    }
    let seen = beds(&bed.ward).await.remove(0);
    assert_eq!(found(&seen)[0], (Condition::NoData, Priority::High, State::On));
    assert!(seen.needs[0].for_ms >= 120_000, "counted from the last body contact, not the last sample");
}

/// Sends one reading every 10 s, and returns the priority of the `no data` alarm.
async fn no_data_after(
    bed: &mut Bed,
    seconds: u64,
    device: DeviceId,
    reading: TestReading,
) -> Option<Priority> {
    for _ in 0..seconds / 10 {
        bed.wait(10);
        bed.send_readings(device, &[reading]).await;
    }
    let seen = beds(&bed.ward).await.remove(0);
    seen.needs.iter().find(|need| need.condition == Condition::NoData).map(|need| need.priority)
}

#[tokio::test]
async fn body_contact_is_still_expected_after_a_restart_or_standby() {
    let (heart, skin) = ((HEART, Ok(70)), (KnownQuantity::SKIN_TEMPERATURE, Ok(36)));
    for is_restart in [true, false] {
        for (before, device, after, alarm) in [
            (heart, BODY, LEAD_OFF, Some(Priority::High)),
            (heart, DRAWER, skin, Some(Priority::High)),
            (heart, BODY, heart, None),
            (skin, BODY, skin, None),
        ] {
            let mut bed = Bed::new().await;
            assert_eq!(no_data_after(&mut bed, 60, BODY, before).await, None);
            if is_restart {
                bed.restart().await;
            } else {
                let until = bed.ward.now().wall + Duration::from_secs(600);
                bed.ward.admissions().standby(&id("P001"), Some(until), &by()).await.unwrap();
                assert_eq!(no_data_after(&mut bed, 590, device, after).await, None);
            }
            assert_ne!(no_data_after(&mut bed, 110, device, after).await, Some(Priority::High));
            assert_eq!(no_data_after(&mut bed, 30, device, after).await, alarm, "{after:?}, {is_restart}");
        }
    }
}

#[tokio::test]
async fn only_body_contact_ends_no_data_after_a_restart() {
    // The higher rate leaves a physiological alarm open as well.
    for rate in [70, 190] {
        let mut bed = Bed::new().await;
        no_data_after(&mut bed, 60, BODY, (HEART, Ok(rate))).await;
        assert_eq!(no_data_after(&mut bed, 130, BODY, LEAD_OFF).await, Some(Priority::High));
        bed.restart().await;
        assert_eq!(no_data_after(&mut bed, 90, BODY, LEAD_OFF).await, Some(Priority::High), "{rate}");
        assert_eq!(no_data_after(&mut bed, 90, BODY, (HEART, Ok(70))).await, None);
    }
}

#[tokio::test]
async fn body_contact_is_not_expected_after_staff_stop_monitoring() {
    let mut bed = Bed::new().await;
    no_data_after(&mut bed, 60, BODY, (HEART, Ok(70))).await;
    bed.restart().await;
    bed.ward.monitoring().unmonitor(&id("P001"), Sign::HeartRate, &by()).await.unwrap();
    assert_eq!(no_data_after(&mut bed, 200, BODY, (KnownQuantity::SKIN_TEMPERATURE, Ok(36))).await, None);
}

#[tokio::test]
async fn no_data_counts_from_the_end_of_standby() {
    let mut bed = Bed::new().await;
    bed.send_readings(BODY, &[(HEART, Ok(70))]).await;
    let until = bed.ward.now().wall + Duration::from_secs(3_600);
    bed.ward.admissions().standby(&id("P001"), Some(until), &by()).await.unwrap();
    bed.wait(3_590);
    assert!(found(&beds(&bed.ward).await[0]).is_empty());
    bed.wait(20);
    assert_eq!(found(&beds(&bed.ward).await[0]), [(Condition::NoData, Priority::Low, State::On)]);
}
