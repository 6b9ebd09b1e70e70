//! Tests of MQTT monitor messages: spot checks, large batches, a corrupt store and an erased patient.

use ::hospital::{
    Bed, Envelope, Key, Refusal, Vitals,
    envelope::{Content, Sealed},
};
use futures_util::FutureExt;
use gateway_model::{event::rfc3339, record::Field};
use host::entropy::random_bytes;
use protocol::cadence::Cadence;

use super::*;
use crate::mqtt_monitors::{KeyChange, Message, Source};

fn source() -> Source {
    Source { url: "mqtt".into(), cadence: Cadence::UNTOLD, spot_devices: vec!["h_spot".parse().unwrap()] }
}

pub(super) async fn send(ward: &Arc<Ward>, bed: &Bed, key: &Key, vitals: &Vitals) {
    let (content, arrived) = (Content::Sealed(Sealed::new(vitals, key, random_bytes())), ward.now().wall);
    let (topic, payload) = (bed.topic(), Envelope { content, sent: None }.write(bed, Duration::ZERO));
    let message = Message { topic: topic.as_bytes(), payload: payload.as_bytes(), is_repeat: false, arrived };
    ward.mqtt().ingest_messages(&[message], &source()).await.unwrap();
}

#[tokio::test]
async fn silence_after_one_reading_raises_no_data_except_for_cuffs_and_spot_devices() {
    let [rate, spo2, systolic, diastolic] = [72.0, 97.0, 120.0, 80.0].map(Some);
    for (name, values, is_monitor) in [
        ("set", [rate, spo2, systolic, diastolic], true),
        ("ecg", [rate, None, None, None], true),
        ("oximeter", [None, spo2, None, None], true),
        ("nibp", [rate, None, systolic, diastolic], true),
        ("cuff", [None, None, systolic, diastolic], false),
        ("spot", [rate, spo2, None, None], false),
    ] {
        let (clinic, bed) = (fixtures::Clinic::new().await, Bed::new("h", "w", name).unwrap());
        let (ward, by) = (&clinic.ward, Actor::program("a test"));
        let keys =
            ward.mqtt().change_keys(&[bed.device.to_string()], KeyChange::Provision, &by).await.unwrap();
        let mut vitals = Vitals { time: Some(ward.now().wall), ..Vitals::default() };
        vitals.values[..4].copy_from_slice(&values);
        send(ward, &bed, &keys[&bed.device].key, &vitals).await;
        for _ in 0..200 {
            clinic.wait_without_disk(1);
            ward.monitoring().check_all();
        }
        let is_raised =
            ward.monitoring().alarms().iter().any(|alarm| alarm.condition == ::alarms::Condition::NoData);
        assert_eq!(is_raised, is_monitor, "{name}");
    }
}

#[tokio::test]
async fn unused_device_does_not_hide_a_monitor_that_is_missing_after_a_restart() {
    for sender in [Some("bed"), Some("spot"), None] {
        let mut clinic = fixtures::Clinic::new().await;
        let (ward, by) = (&clinic.ward, Actor::program("a test"));
        let names = ["h_bed".into(), "h_spot".into()];
        let keys = ward.mqtt().change_keys(&names, KeyChange::Provision, &by).await.unwrap();
        ward.admissions().admit_with(None, [(Field::Name, "Patient A".into())].into(), &by).await.unwrap();
        for name in &names {
            ward.mqtt().assign_device(name, &"P001".parse().unwrap(), &by).await.unwrap();
        }
        if let Some(bed) = sender.map(|name| Bed::new("h", "w", name).unwrap()) {
            let mut vitals = Vitals { time: Some(ward.now().wall), ..Vitals::default() };
            vitals.values[..2].copy_from_slice(&[Some(72.0), Some(97.0)]);
            send(ward, &bed, &keys[&bed.device].key, &vitals).await;
        }
        ward.monitoring().save_monitoring().await.unwrap();
        clinic.restart().await;
        for _ in 0..60 {
            clinic.wait_without_disk(1);
            clinic.ward.monitoring().check_all();
        }
        let alarms = clinic.ward.monitoring().alarms();
        let is_raised = alarms.iter().any(|alarm| alarm.condition == ::alarms::Condition::NoData);
        assert_eq!(is_raised, sender == Some("bed"), "{sender:?}");
    }
}

#[tokio::test]
async fn readings_lost_at_the_broker_are_reported_as_a_gap() {
    // Each reading is (seconds since the previous arrival, age in seconds).
    let overflow = [(600, 600), (0, 599), (0, 0)];
    let steady_backlog = [&[(600, 600)][..], &[(1, 600); 70], &[(0, 599), (0, 0)]].concat();
    let two_outliers = [&[(3_600, 0), (5, -600)][..], &[(5, 0); 200], &[(5, -600)]].concat();
    let unsteady_outlier = [&[(10, 8), (10, 0)].repeat(10)[..], &[(10, -9_000)]].concat();
    for (name, readings, is_gap) in [
        ("overflow", &overflow[..], true),
        ("cuff_next", &overflow, true),
        ("once_ahead", &[(0, -9_000), (600, 600), (0, 599), (0, 0)], true),
        ("after_an_hour", &[(3_600, 0), (600, 600), (0, 599), (0, 0)], true),
        ("steady_backlog", &steady_backlog, true),
        ("clock_jump", &[(3_600, 0), (1, -600), (1, -600)], false),
        ("jump_while_off", &[(3_600, 0), (100, -600), (1, -600)], false),
        ("two_outliers", &two_outliers, false),
        ("unsteady_outlier", &unsteady_outlier, false),
        ("jump_in_loss", &[(3_600, 0), (599, 599), (0, -60)], true),
        ("complete", &[(12, 12), (0, 6), (0, 0)], false),
        ("paused", &[(1, 0), (600, 0), (1, 0)], false),
        ("spot", &[(7_200, 3_600), (0, 0)], false),
    ] {
        for clock_error in [0, 100, 600, 3_600] {
            let (clinic, bed) = (fixtures::Clinic::new().await, Bed::new("h", "w", name).unwrap());
            let (ward, names) = (&clinic.ward, [bed.device.to_string()]);
            let keys = ward.mqtt().change_keys(&names, KeyChange::Provision, &fixtures::by()).await.unwrap();
            for (at, &(wait, age)) in [(0, 0), (1, 0)].iter().chain(readings).enumerate() {
                clinic.wait_without_disk(wait);
                let time = UnixMillis(ward.now().wall.0.saturating_add_signed((clock_error - age) * 1_000));
                let mut vitals = Vitals { time: Some(time), ..Vitals::default() };
                let signs = if name == "cuff_next" && at == 4 { 2..4 } else { 0..2 };
                vitals.values[signs].fill(Some(95.0));
                send(ward, &bed, &keys[&bed.device].key, &vitals).await;
            }
            ward.monitoring().check_all();
            let is_raised =
                ward.monitoring().alarms().iter().any(|alarm| alarm.condition == ::alarms::Condition::Gap);
            assert_eq!(is_raised, is_gap, "{name}, {clock_error}");
            let gaps = journal_messages(ward, |event| matches!(event, JournalEvent::Gap { .. })).await;
            let [from, to] = [599_000, 0].map(|ago| rfc3339(UnixMillis(ward.now().wall.0 - ago)));
            let has_period = matches!(&gaps[..], [gap] if gap.ends_with(&format!("{from} and {to}")));
            assert_eq!(has_period, is_gap, "{name}, {clock_error}: {gaps:?}");
            assert!(ward.state().devices.lost_periods.is_empty(), "{name}");
            let status = ward.mqtt().hospital_status(ward.now().mono).unwrap().said();
            let loss = if is_gap { "; 1 gap in the readings" } else { "" };
            assert!(status.ends_with(&format!("0 messages dropped since start{loss}")), "{name}: {status}");
        }
    }
}

#[tokio::test]
async fn overtaken_preview_alarms_only_for_signs_without_a_later_value() {
    for (age, clock_error) in [0, 3, 40].into_iter().flat_map(|age| [0, 2, 100].map(|error| (age, error))) {
        let (clinic, bed) = (fixtures::Clinic::new().await, Bed::new("h", "w", "p").unwrap());
        let (ward, names, topic) = (&clinic.ward, [bed.device.to_string()], bed.topic());
        let keys = ward.mqtt().change_keys(&names, KeyChange::Provision, &fixtures::by()).await.unwrap();
        let key = &keys[&bed.device].key;
        let vitals = |age: u64, values: &[f64]| Vitals {
            values: std::array::from_fn(|at| values.get(at).copied()),
            time: Some(UnixMillis(ward.now().wall.0 + clock_error * 1_000 - age * 1_000)),
            ..Vitals::default()
        };
        let preview = async |age, values: &[f64]| {
            let content = Content::Sealed(Sealed::new(&vitals(age, values), key, [2; 16]));
            let payload = Envelope { content, sent: None }.write(&bed, Duration::ZERO);
            let arrived = UnixMillis(ward.now().wall.0 - age * 1_000);
            let message =
                Message { topic: topic.as_bytes(), payload: payload.as_bytes(), is_repeat: false, arrived };
            ward.mqtt().preview_messages(&[message], &source(), false).await;
        };
        send(ward, &bed, key, &vitals(0, &[72.0, 97.0])).await;
        for second in 0..80 {
            clinic.wait_without_disk(1);
            preview(0, &[72.0, 97.0]).await;
            if second == 50 {
                preview(age, &[72.0, 60.0, 60.0, 30.0]).await;
                let seen = ward.mqtt().hospital().devices[&bed.device].heard.last.clone();
                assert_eq!(seen.unwrap().1, ward.now().wall, "the last-seen time does not go back");
            }
            ward.monitoring().check_all();
        }
        let alarms = ward.monitoring().alarms();
        let low = alarms.iter().filter_map(|alarm| match alarm.condition {
            ::alarms::Condition::TooLow(sign) => Some((sign.is_pressure(), alarm.call.is_some())),
            _ => None,
        });
        let low = Vec::from_iter(low);
        assert!(
            low.contains(&(true, true)) && low.iter().all(|one| one.0),
            "{age}, {clock_error}: {alarms:?}"
        );
    }
}

fn calls_about_backlog(ward: &Ward) -> bool {
    ward.monitoring().check_all();
    let alarms = ward.monitoring().alarms();
    alarms.iter().any(|alarm| alarm.condition == ::alarms::Condition::MqttBacklog && alarm.call.is_some())
}

#[tokio::test]
async fn repeated_overload_calls_staff_urgently_even_if_no_reading_gets_through() {
    let clinic = fixtures::Clinic::new().await;
    for second in 0..70 {
        clinic.ward.mqtt().preview_messages(&[], &source(), second % 16 == 0).await;
        assert_eq!(calls_about_backlog(&clinic.ward), second >= 30, "{second} s");
        let priority = clinic.ward.monitoring().alarms().first().map(|alarm| alarm.priority);
        assert_eq!(priority == Some(::alarms::Priority::High), second >= 60, "{second} s");
        clinic.wait_without_disk(1);
    }
}

#[tokio::test]
async fn lasting_backlog_calls_staff_whatever_the_devices_clock_says() {
    for (clock_error, delay, preview_lag) in [
        (0, 15, Some(0)),
        (0, 15, Some(10)),
        (0, 15, None),
        (100, 15, Some(0)),
        (-100, 15, Some(0)),
        (-100, 15, Some(10)),
        (-100, 0, Some(0)),
        (-100, 0, None),
        (0, 5, Some(0)),
    ] {
        let clinic = fixtures::Clinic::new().await;
        let beds: [_; 2] = std::array::from_fn(|n| Bed::new("h", "w", &format!("p{n}")).unwrap());
        let (ward, names) = (&clinic.ward, beds.each_ref().map(|bed| bed.device.to_string()));
        let keys = ward.mqtt().change_keys(&names, KeyChange::Provision, &fixtures::by()).await.unwrap();
        let mut calls = Vec::new();
        for second in 0..70 {
            clinic.wait_without_disk(1);
            let (topics, arrived) = (beds.each_ref().map(Bed::topic), ward.now().wall);
            let delays = [preview_lag.unwrap_or(0), delay]
                .map(|most| if (1..50).contains(&second) { i64::from(second - 1).min(most) } else { 0 });
            let [live, queued] = delays.map(|delay| {
                let time = Some(UnixMillis(arrived.0.saturating_add_signed((clock_error - delay) * 1_000)));
                let vitals = Vitals { values: [Some(70.0); 11], time, ..Vitals::default() };
                beds.each_ref().map(|bed| {
                    let content = Content::Sealed(Sealed::new(&vitals, &keys[&bed.device].key, [second; 16]));
                    Envelope { content, sent: None }.write(bed, Duration::ZERO)
                })
            });
            let [live, queued] = [&live, &queued].map(|payloads| {
                Vec::from_iter(topics.iter().zip(payloads).map(|(topic, payload)| Message {
                    topic: topic.as_bytes(),
                    payload: payload.as_bytes(),
                    is_repeat: false,
                    arrived,
                }))
            });
            if preview_lag.is_some() {
                ward.mqtt().preview_messages(&live, &source(), delays[0] >= 10).await;
            }
            if second == 35 && (clock_error, delay) == (0, 15) {
                let status = ward.mqtt().hospital_status(ward.now().mono).unwrap();
                assert_eq!(status.late.len(), beds.len(), "the preview does not hide the warning");
            }
            ward.mqtt().ingest_messages(&queued, &source()).await.unwrap();
            calls.push(calls_about_backlog(ward));
        }
        assert_eq!([calls[35], calls[45], calls[69]], [false, delay > 10, false], "{clock_error}, {delay}");
    }
}

#[tokio::test]
async fn large_batch_is_evaluated_while_the_disk_stalls_and_then_stored_in_order() {
    let (clinic, beds) =
        (fixtures::Clinic::new().await, ["a", "b", "c"].map(|name| Bed::new("h", "w", name).unwrap()));
    let (ward, names) = (&clinic.ward, beds.each_ref().map(|bed| bed.device.to_string()));
    let keys = ward.mqtt().change_keys(&names, KeyChange::Provision, &fixtures::by()).await.unwrap();
    let vitals = |spo2| {
        let mut vitals = Vitals { time: Some(ward.now().wall), ..Vitals::default() };
        vitals.values[1] = Some(spo2);
        vitals
    };
    for bed in &beds {
        send(ward, bed, &keys[&bed.device].key, &vitals(97.0)).await;
    }
    let (mut sent, mut times) = (Vec::new(), vec![Some(ward.now().wall)]);
    for nonce in 2..=50 {
        clinic.wait_without_disk(1);
        times.push(Some(ward.now().wall));
        sent.extend(beds.iter().map(|bed| {
            let content = Content::Sealed(Sealed::new(&vitals(70.0), &keys[&bed.device].key, [nonce; 16]));
            (bed.topic(), Envelope { content, sent: None }.write(bed, Duration::ZERO), ward.now().wall)
        }));
    }
    let messages = Vec::from_iter(sent.iter().map(|(topic, payload, arrived)| Message {
        topic: topic.as_bytes(),
        payload: payload.as_bytes(),
        is_repeat: false,
        arrived: *arrived,
    }));
    let (held, source) = (fixtures::hold_disk(ward).await, source());
    let mut ingesting = Box::pin(ward.mqtt().ingest_messages(&messages, &source));
    for _ in 0..100 {
        assert!(ingesting.as_mut().now_or_never().is_none(), "nothing is acknowledged before its commit");
    }
    let low = ::alarms::Condition::TooLow(::alarms::Sign::SpO2);
    assert_eq!(ward.monitoring().alarms().iter().filter(|alarm| alarm.condition == low).count(), 3);
    let called = (1..60).find(|_| {
        clinic.wait_without_disk(1);
        calls_about_backlog(ward)
    });
    assert_eq!(called, Some(40), "the broker's queue grows meanwhile");
    drop(held);
    ingesting.await.unwrap();
    let stored = ward.store.list(|view| view.outbox_after(0, 999)).await.unwrap();
    for bed in &beds {
        let own = stored.iter().filter(|one| one.patient == bed.patient);
        assert_eq!(Vec::from_iter(own.map(|one| one.sample.taken.wall)), times);
    }
}

#[tokio::test]
async fn corrupt_device_rows_do_not_block_other_devices() {
    let folder = tempfile::tempdir().unwrap();
    let beds = ["a", "b"].map(|patient| Bed::new("h", "w", patient).unwrap());
    let (before, names) = (ward(folder.path()), ["h_a".into(), "h_b".into()]);
    let keys =
        before.mqtt().change_keys(&names, KeyChange::Provision, &Actor::program("a test")).await.unwrap();
    let send = async |ward: &Arc<Ward>| {
        let arrived = ward.now().wall;
        let vitals = Vitals { values: [Some(70.0); 11], time: Some(arrived), ..Vitals::default() };
        let sent = beds.each_ref().map(|bed| {
            let sealed =
                Sealed::new(&vitals, &keys[&bed.device].key, *Key::random(&mut system_rng()).expose());
            (
                bed.topic(),
                Envelope { content: Content::Sealed(sealed), sent: None }.write(bed, Duration::ZERO),
            )
        });
        let messages = sent.each_ref().map(|(topic, payload)| Message {
            topic: topic.as_bytes(),
            payload: payload.as_bytes(),
            is_repeat: false,
            arrived,
        });
        ward.mqtt().ingest_messages(&messages, &source()).await
    };
    send(&before).await.unwrap();
    let damaged = before.mqtt().hospital().devices[&beds[0].device].stored.id;
    before.store.clone().close().await;
    assert!(send(&before).await.is_err(), "messages are not acknowledged while the store is closed");

    let db = rusqlite::Connection::open(folder.path().join("ward.db")).unwrap();
    db.execute_batch(&format!("PRAGMA key = \"x'{}'\"", hex::encode([1; 32]))).unwrap();
    assert_eq!(
        db.execute("UPDATE senders SET state = x'ff' WHERE device = ?1", [damaged.to_string()]),
        Ok(1)
    );
    drop(db);
    let after = ward(folder.path());
    after.take_over(&UnsavedWrites::default()).await.unwrap();
    send(&after).await.unwrap();
    assert_eq!(after.records().vitals(&beds[1].patient, None, 9).await.unwrap().len(), 2);
    assert_eq!(after.mqtt().keys(Some("h_a")).await.unwrap()[0].dropped, [(Refusal::NotStored, 1)].into());
}

#[tokio::test]
async fn new_device_does_not_recreate_an_erased_patient() {
    let folder = tempfile::tempdir().unwrap();
    let (ward, bed, by) = (ward(folder.path()), Bed::new("h", "w", "a").unwrap(), Actor::program("a test"));
    let keys = ward.mqtt().change_keys(&["h_a".into()], KeyChange::Provision, &by).await.unwrap();
    let (patient, arrived) = (bed.patient.clone(), ward.now().wall);
    ward.store.write(move |ledger| ledger.erase(&patient, arrived)).await.unwrap();
    let vitals = Vitals { values: [Some(70.0); 11], time: Some(arrived), ..Vitals::default() };
    send(&ward, &bed, &keys[&bed.device].key, &vitals).await;
    assert_eq!(
        (ward.admissions().people(true).await.unwrap().len(), ward.store.read(|view| view.samples()).await),
        (0, Ok(0))
    );
}
