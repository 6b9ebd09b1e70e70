//! Tests of wearable status reports, firmware updates and waveforms.

use super::*;
use crate::fixtures::{DEVICE, admitted, connection_at, pair_as, started, verified_login};

#[tokio::test]
async fn update_progress_is_throttled_without_losing_the_last() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let mut events = ward.subscribe();
    let ClientId::Wearable(device) = DEVICE else { unreachable!() };
    let update = |received| FirmwareStatus {
        state: UpdateState::RECEIVING,
        version: 2,
        received,
        length: 9_999,
        refusal: None,
    };
    let of = |received| move |event: &WardEvent| matches!(event, WardEvent::Happened(JournalEvent::Firmware { update, .. }) if update.received == received);
    let begin = ward.now().mono;
    for received in 1..=1_000 {
        ward.updates().handle_firmware_status(device, update(received));
        ward.updates().publish_updates(begin).await;
    }
    assert_eq!(count_events(&mut events, |_| true), 1);
    ward.updates().publish_updates(begin + Duration::from_secs(1)).await;
    assert_eq!(count_events(&mut events, of(1_000)), 1);
    ward.updates().publish_updates(begin + Duration::from_secs(9)).await;
    assert_eq!(count_events(&mut events, |_| true), 0);
}

#[tokio::test]
async fn wearable_silent_after_login_is_reported_overdue() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let _device = admitted(&ward, "ABC-DEF-GH2").await;
    let mut events = ward.subscribe();
    let overdue = |event: &WardEvent| matches!(event, WardEvent::Happened(JournalEvent::Overdue { .. }));
    ward.devices().find_overdue(ward.now().mono);
    assert_eq!(count_events(&mut events, overdue), 0);
    for _ in 0..2 {
        ward.devices().find_overdue(ward.now().mono + Duration::from_secs(13));
    }
    assert_eq!(count_events(&mut events, overdue), 1, "once");
}

#[tokio::test]
async fn repeated_update_result_is_logged_once() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let ClientId::Wearable(device) = DEVICE else { unreachable!() };
    let mut now = ward.now().mono;
    let mut report_update = async |state, refusal| {
        let update = FirmwareStatus { state, version: 2, received: 0, length: 9, refusal };
        ward.updates().handle_firmware_status(device, update);
        now = now + Duration::from_secs(1);
        ward.updates().publish_updates(now).await;
    };
    for _ in 0..3 {
        report_update(UpdateState::RECEIVING, None).await;
        report_update(UpdateState::REFUSED, Some(Unfit::BATTERY)).await;
    }
    report_update(UpdateState::TRYING, None).await;
    report_update(UpdateState::CONFIRMED, None).await;
    let refused = format!("W1: firmware 2 refused: the image {}", Unfit::BATTERY);
    assert_eq!(
        journal_messages(&ward, |h| matches!(h, JournalEvent::Firmware { .. })).await,
        [&refused[..], "W1: firmware 2 confirmed"]
    );
}

#[tokio::test]
async fn update_result_is_retained_if_its_write_fails() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let ClientId::Wearable(device) = DEVICE else { unreachable!() };
    let mut events = ward.subscribe();
    let update = |state, version| FirmwareStatus { state, version, received: 0, length: 9, refusal: None };
    ward.updates().handle_firmware_status(device, update(UpdateState::ROLLED_BACK, 2));
    ward.updates().handle_firmware_status(device, update(UpdateState::RECEIVING, 3));
    ward.updates().publish_updates(ward.now().mono).await;
    assert_eq!(
        journal_messages(&ward, |h| matches!(h, JournalEvent::Firmware { .. })).await,
        ["W1: firmware 2 rolled back"]
    );
    assert_eq!(
        count_events(&mut events, |event| matches!(
            event,
            WardEvent::Happened(JournalEvent::Firmware { .. })
        )),
        2,
        "both, in one tick"
    );
    ward.store.clone().close().await;
    ward.updates().handle_firmware_status(device, update(UpdateState::CONFIRMED, 3));
    ward.updates().publish_updates(ward.now().mono + Duration::from_secs(2)).await;
    assert_eq!(count_events(&mut events, |_| true), 0);
    let again = ward.state().devices.entry(device, Monotonic(0)).update.poll_progress(Monotonic(u64::MAX));
    assert_eq!(again, [update(UpdateState::CONFIRMED, 3)]);
}

#[tokio::test]
async fn waveform_request_is_logged_only_if_sent() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let device = admitted(&ward, "ABC-DEF-GH2").await;
    let ask = async |seconds| {
        ward.devices()
            .ask_waveform(&DEVICE.to_string(), Signal::ECG, seconds, &Actor::program("a test"))
            .await
    };
    ask(10).await.unwrap();
    ask(0).await.unwrap();
    for _renewed in 0..2 {
        ask(10).await.unwrap();
    }
    let leaving = LeavingSession { client: DEVICE, patient: device.patient, session: device.session_id };
    ward.sessions().leave(&leaving, &SessionEnd::Lost("gone".into())).await;
    ask(10).await.unwrap_err();
    assert_eq!(
        journal_messages(&ward, |h| matches!(h, JournalEvent::WaveformAsked { .. })).await,
        [
            "a test watched the ECG of P001",
            "a test stopped watching the ECG of P001",
            "a test watched the ECG of P001"
        ]
    );
    assert_eq!(
        journal_messages(&ward, |h| h.shown_to().is_some()).await.len(),
        1,
        "the patient's access log gets one row per hour"
    );
    // An audit search by patient shows who viewed the waveform.
    let filter = gateway_model::arguments::Filter {
        patient: Some("P001".into()),
        readings: true,
        ..Default::default()
    };
    let rows = ward.store().list(move |view| view.search(&filter, u64::MAX >> 1, 9)).await.unwrap();
    assert_eq!(format!("{rows:?}").matches("WaveformAsked").count(), 2, "{rows:?}");
}

#[tokio::test]
async fn update_refused_for_low_battery_is_offered_again() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let ClientId::Wearable(id) = DEVICE else { unreachable!() };
    let mut device = admitted(&ward, "ABC-DEF-GH2").await;
    let hardware: HardwareId = "board".parse().unwrap();
    let refused = FirmwareStatus {
        state: UpdateState::REFUSED,
        version: 2,
        received: 0,
        length: 0,
        refusal: Some(Unfit::BATTERY),
    };
    let status = DeviceStatus {
        cadence: Settings::LIVE.cadence(),
        battery: None,
        link: LinkQuality::default(),
        waiting: 0,
        lost: 0,
        firmware: Firmware { name: String::new(), version: 1, hardware: hardware.clone() },
        update: Some(refused),
    };
    ward.devices().handle_status(id, &"P001".parse().unwrap(), &status);
    assert_eq!(ward.updates().firmware_offer(id, status.firmware).await, Ok(None));
    let maker = SigningKey::generate(&mut system_rng());
    let header = Header::sign(&[1, 2, 3], &hardware, 2, &maker).unwrap();
    ward.updates()
        .publish_firmware(&[&header.bytes()[..], &[1, 2, 3]].concat(), None, &[], &Actor::program("a test"))
        .await
        .unwrap();
    let mut offers = || {
        let queued = std::iter::from_fn(|| device.queue.try_recv().ok()).map(|outbound| *outbound);
        queued.filter(|outbound| matches!(outbound, Outbound::Instruction(Instruction::Offer(_)))).count()
    };
    assert_eq!(offers(), 1, "the image is offered on publication");
    let now = ward.now().mono;
    ward.updates().offer_again(now + Duration::from_secs(590)).await;
    assert_eq!(offers(), 0);
    ward.updates().offer_again(now + Duration::from_secs(601)).await;
    assert_eq!(offers(), 1);
}

#[tokio::test]
async fn trial_image_reaches_only_the_named_wearables() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    let (named, other) = (DeviceId::from_bytes([7; 16]), DeviceId::from_bytes([8; 16]));
    let runs = Firmware { name: String::new(), version: 1, hardware: "board".parse().unwrap() };
    let mut sessions = Vec::new();
    for (device, code) in [(named, "ABC-DEF-GH2"), (other, "JKM-NPQ-RS3")] {
        let client = pair_as(&ward, code, "P001", ClientId::Wearable(device)).await;
        sessions.push(
            ward.sessions().admit(verified_login(&ward, client).await, connection_at(1)).await.unwrap().0,
        );
        let status = DeviceStatus {
            cadence: Settings::LIVE.cadence(),
            battery: None,
            link: LinkQuality::default(),
            waiting: 0,
            lost: 0,
            firmware: runs.clone(),
            update: None,
        };
        ward.devices().handle_status(device, &"P001".parse().unwrap(), &status);
    }
    let mut offers = || -> Vec<usize> {
        let is_offer = |outbound: &Outbound| matches!(outbound, Outbound::Instruction(Instruction::Offer(_)));
        let count = |session: &mut ClientSession| {
            std::iter::from_fn(|| session.queue.try_recv().ok()).filter(|outbound| is_offer(outbound)).count()
        };
        sessions.iter_mut().map(count).collect()
    };
    let (maker, by) = (SigningKey::generate(&mut system_rng()), Actor::program("a test"));
    let publish = async |body: &[u8], only: &[&str]| {
        let header = Header::sign(body, &runs.hardware, 2, &maker).unwrap();
        let only: Vec<String> = only.iter().map(ToString::to_string).collect();
        ward.updates().publish_firmware(&[&header.bytes()[..], body].concat(), None, &only, &by).await
    };
    let is_offered = async |ward: &Ward, device| {
        ward.updates().firmware_offer(device, runs.clone()).await.unwrap().is_some()
    };

    publish(b"new", &["0707", "nobody"]).await.unwrap_err();
    let image = publish(b"new", &["0707"]).await.unwrap().image;
    assert_eq!(offers(), [1, 0]);
    assert_eq!([is_offered(&ward, named).await, is_offered(&ward, other).await], [true, false]);
    for (device, wanted) in [(named, &b"ew"[..]), (other, b"")] {
        let request = protocol::firmware::FirmwareRequest { image, offset: 1, length: 9 };
        let Ok(Instruction::Chunk(piece)) = ward.updates().firmware_piece(device, request).await else {
            panic!()
        };
        assert_eq!(piece.bytes, wanted);
    }
    publish(b"another of that version", &[]).await.unwrap_err();
    assert_eq!(ward.store.list(|view| view.firmware()).await.unwrap(), [], "a trial image is not stored");
    ward.updates().withdraw_firmware(image, &by).await.unwrap();
    assert!(!is_offered(&ward, named).await);

    let newer = Header::sign(b"bad", &runs.hardware, 5, &maker).unwrap();
    let newer = ward
        .updates()
        .publish_firmware(&[&newer.bytes()[..], b"bad"].concat(), None, &[], &by)
        .await
        .unwrap();
    offers();
    assert_eq!(publish(b"new", &["0707"]).await.unwrap().behind, Some(newer.image));
    assert_eq!(offers(), [0, 0]);
    ward.updates().withdraw_firmware(newer.image, &by).await.unwrap();
    assert_eq!(offers(), [1, 0], "the older image is offered once the newer is withdrawn");
    assert_eq!(
        publish(b"new", &["0808"]).await.unwrap().only.len(),
        2,
        "a trial can be extended to more devices"
    );
    offers();
    publish(b"new", &[]).await.unwrap();
    assert_eq!(offers(), [1, 1]);
    assert_eq!(ward.updates().firmware().await.unwrap().len(), 1);
    assert!(
        publish(b"new", &["0707"])
            .await
            .unwrap_err()
            .to_string()
            .contains("already offered to all wearables")
    );
    let messages = journal_messages(&ward, |h| matches!(h, JournalEvent::FirmwarePublished { .. })).await;
    assert!(messages[0].contains("was published to W1 only"), "{messages:?}");
}

#[tokio::test]
async fn a_wearable_is_kept_live_while_its_patients_limits_are_narrower() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let mut device = admitted(&ward, "ABC-DEF-GH2").await;
    let ClientId::Wearable(id) = DEVICE else { unreachable!() };
    let (by, patient) = (Actor::program("a test"), "P001".parse().unwrap());
    ward.overview().paired().await.unwrap();
    let mut sent = || match *device.queue.try_recv().ok()? {
        Outbound::Instruction(Instruction::Settings(settings)) => Some(settings),
        _ => None,
    };
    assert!(!ward.devices().set(&DEVICE.to_string(), every(300), &by).await.unwrap().kept_live);
    assert_eq!(sent(), Some(every(300)));
    for (range, expected) in [("60..100", Settings::LIVE), ("40..130", every(300))] {
        let own = [(::alarms::Sign::HeartRate, Some(range.parse().unwrap()))];
        ward.monitoring().limit(&patient, None, own.into(), &by).await.unwrap();
        ward.devices().follow_limits().await;
        ward.devices().follow_limits().await;
        assert_eq!([sent(), sent()], [Some(expected), None]);
        assert_eq!(ward.devices().initial_settings(id).await, Ok(Some(Instruction::Settings(expected))));
        let set = ward.devices().set(&DEVICE.to_string(), every(300), &by).await.unwrap();
        assert_eq!((sent(), set.kept_live), (Some(expected), expected == Settings::LIVE));
    }
}
