//! Asystole, with one device and with several.

use super::*;

#[tokio::test]
async fn asystole_needs_absent_pulse_and_lasts_until_stable_beats() {
    let mut bed = Bed::new().await;
    bed.send_readings(BODY, &[NO_BEAT, (PULSE, Ok(70))]).await;
    bed.wait(5);
    let seen = bed.send_readings(BODY, &[NO_BEAT, (PULSE, Ok(70))]).await;
    assert!(alarms(&seen).is_empty() && seen.needs[0].text.contains("pulse, no beat"), "{:?}", seen.needs);
    assert_eq!(alarms(&bed.send_readings(BODY, &[NO_BEAT, NO_PULSE]).await), [Condition::NoHeartbeat]);
    // Chest compressions produce a pulse, which must not end the alarm.
    assert_eq!(
        alarms(&bed.send_readings(BODY, &[NO_BEAT, (PULSE, Ok(100))]).await),
        [Condition::NoHeartbeat]
    );
    assert_eq!(alarms(&bed.send_readings(BODY, &[LEAD_OFF, NO_PULSE]).await), [Condition::NoHeartbeat]);
    bed.ward.write_journal().await.unwrap();
    // The alarm's onset survives a gateway restart.
    bed.wait(420);
    bed.ward = restarted(&bed.ward).await;
    let seen = bed.send_readings(BODY, &[(HEART, Ok(60)), NO_PULSE]).await;
    assert!(seen.needs[0].for_ms >= 420_000, "{:?}", seen.needs);
    // A single beat may be an artefact, so it does not end the alarm.
    bed.wait(9);
    bed.send_readings(BODY, &[NO_BEAT, NO_PULSE]).await;
    for (wait, left) in [(2, 1), (9, 1), (2, 0)] {
        bed.wait(wait);
        let seen = bed.send_readings(BODY, &[(HEART, Ok(60))]).await;
        assert_eq!(alarms(&seen).len(), left, "{wait}");
        assert_eq!(seen.needs[0].text == "NO HEARTBEAT (heartbeat detected, unconfirmed)", left == 1);
    }
    let over =
        bed.ward.monitoring().alarms().into_iter().find(|alarm| alarm.state == State::Latched).unwrap();
    assert_eq!((&*over.text, over.plain_text()), ("heartbeat returned: check soon", "NO HEARTBEAT"));
    assert_eq!(
        journal_messages(&bed.ward, |event| {
            matches!(event, JournalEvent::Alarm { condition: Condition::NoHeartbeat, .. })
        })
        .await,
        [
            "P001: ALARM: NO HEARTBEAT",
            "P001: alarm escalated to all staff (NO HEARTBEAT)",
            "P001: alarm UNANSWERED (NO HEARTBEAT)",
            "P001: NO HEARTBEAT: condition ended, not yet accepted"
        ]
    );
}

#[tokio::test]
async fn short_pause_is_not_asystole() {
    let mut bed = Bed::new().await;
    let settling = (HEART, Err(Reason::SETTLING));
    for reading in [NO_BEAT, NO_BEAT, settling, settling, settling, settling] {
        let sample = bed.sample(0, &[reading]);
        bed.ward.show_vitals(BODY, &id("P001"), UnixMillis(0), &[sample], true);
        assert_eq!(alarms(&beds(&bed.ward).await[0]), []);
        bed.wait(1);
    }
    assert_eq!(alarms(&bed.send_readings(BODY, &[NO_BEAT]).await), [Condition::NoHeartbeat]);
    let seen = bed.send_readings(BODY, &[settling]).await;
    assert_eq!(alarms(&seen), [Condition::NoHeartbeat], "the alarm lasts until beats are stable");
}

#[tokio::test]
async fn second_device_does_not_hide_asystole() {
    let mut bed = Bed::new().await;
    bed.send_readings(BODY, &[(HEART, Ok(70)), (PULSE, Ok(70))]).await;
    bed.send_readings(DRAWER, &[LEAD_OFF]).await;
    bed.send_readings(BODY, &[NO_BEAT, NO_PULSE]).await;
    assert_eq!(alarms(&bed.send_readings(DRAWER, &[LEAD_OFF]).await), [Condition::NoHeartbeat]);

    // An old pulse reading from another device does not contradict asystole.
    let mut bed = Bed::new().await;
    let cadence = Cadence { sample_ms: 300_000, upload_ms: 300_000 };
    bed.ward.devices().handle_status(DRAWER, &id("P001"), &status(cadence, None));
    let old = bed.sample(60, &[(PULSE, Ok(70))]);
    bed.ward.show_vitals(DRAWER, &id("P001"), UnixMillis(0), &[old], true);
    assert_eq!(alarms(&bed.send_readings(BODY, &[NO_BEAT]).await), [Condition::NoHeartbeat]);
}

#[tokio::test]
async fn backlog_backdates_the_onset_of_asystole() {
    let mut bed = Bed::new().await;
    bed.send_readings(BODY, &[NO_BEAT]).await;
    // The device sends its newest sample first, then its backlog from oldest to newest.
    let late = [(50, NO_BEAT), (45, (HEART, Ok(60))), (40, NO_BEAT), (35, NO_BEAT)];
    let late = late.map(|(ago, reading)| bed.sample(ago, &[reading]));
    bed.ward.show_vitals(BODY, &id("P001"), UnixMillis(0), &late, false);
    let lasts = beds(&bed.ward).await[0].needs[0].for_ms;
    assert!(
        (44_000..50_000).contains(&lasts),
        "{lasts}: four seconds before the first sample without a beat"
    );
}

#[tokio::test]
async fn spo2_counts_as_a_pulse_and_its_loss_raises_no_pulse() {
    let mut bed = Bed::new().await;
    let oxygen = |reading| (KnownQuantity::SPO2, reading);
    assert_eq!(alarms(&bed.send_readings(BODY, &[NO_BEAT, oxygen(Ok(96))]).await), []);
    bed.send_readings(BODY, &[LEAD_OFF, oxygen(Err(Reason::LOW_PERFUSION))]).await;
    bed.wait(10);
    let seen = bed.send_readings(BODY, &[LEAD_OFF, oxygen(Err(Reason::LOW_PERFUSION))]).await;
    let what: Vec<Condition> = seen.needs.iter().map(|need| need.condition).collect();
    assert_eq!(what, [Condition::NoPulse, Condition::ElectrodeOff]);
}

#[tokio::test]
async fn asystole_in_the_middle_of_an_upload_alarms() {
    let mut bed = Bed::new().await;
    let samples =
        [(3, NO_BEAT), (2, NO_BEAT), (1, LEAD_OFF)].map(|(ago, reading)| bed.sample(ago, &[reading]));
    bed.ward.show_vitals(BODY, &id("P001"), UnixMillis(0), &samples, false);
    assert_eq!(alarms(&beds(&bed.ward).await[0]), [Condition::NoHeartbeat]);
}

#[tokio::test]
async fn rate_of_0_on_another_device_does_not_contradict_asystole() {
    for rate in [0, 20] {
        let mut bed = Bed::new().await;
        bed.send_readings(DRAWER, &[(HEART, Ok(rate))]).await;
        assert_eq!(
            alarms(&bed.send_readings(BODY, &[NO_BEAT]).await).contains(&Condition::NoHeartbeat),
            rate == 0
        );
    }
}
