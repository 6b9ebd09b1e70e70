//! The ECG strips that a device has stored reach the right alarms.

use gateway_model::view::EcgView;
use protocol::{
    vitals::Decimal,
    waveform::{Packed, Waveform},
};

use super::{
    alarms::{BODY, Bed, HEART, TestReading},
    people::{admit_patient, id},
    *,
};
use crate::fixtures::{admitted, connection_at, pair_for, restarted, verified_login};

const ANALYSED: TestReading = (KnownQuantity::RHYTHM, Ok(0));

fn is_asked(bed: &mut Bed) -> bool {
    bed.ward.monitoring().check_all();
    std::iter::from_fn(|| bed.session.queue.try_recv().ok()).any(|outbound| {
        matches!(*outbound, Outbound::Instruction(Instruction::Waveform(asked)) if asked.signal == Signal::ECG_STRIPS)
    })
}

/// Sends 30 seconds of tachycardia that ended `ago` seconds ago, and returns the alarm's number.
fn episode(bed: &mut Bed, patient: &str, ago: u64) -> u64 {
    for second in (0..30).rev() {
        let sample = bed.sample(ago + second, &[(HEART, Ok(170)), ANALYSED]);
        bed.ward.show_vitals(BODY, &id(patient), UnixMillis(0), &[sample], false);
    }
    let state = bed.ward.state();
    let mut alarms = state.monitor.alarms().iter();
    alarms.find(|alarm| alarm.condition.is_cardiac() && alarm.patient == Some(id(patient))).unwrap().number
}

/// Builds a 30-second ECG strip in one-second batches, followed by the empty batch that ends it.
fn strip(bed: &Bed, began_ago: u64) -> Vec<Waveform> {
    let start = bed.ward.now().wall.0 - began_ago * 1_000;
    let batch = |second: u64| Waveform {
        signal: Signal::ECG_STRIPS,
        boot: BootId(1),
        first: second * 100,
        taken: SampleTime {
            since_boot_ms: start + second * 1_000,
            wall: Some(UnixMillis(start + second * 1_000)),
        },
        rate_millihertz: 100_000,
        scale: Decimal { mantissa: 1, exponent: 0 },
        unit: "uV".into(),
        simulated: true,
        samples: Packed::pack(if second < 30 { &[7; 100] } else { &[] }).0,
    };
    (0..=30).map(batch).collect()
}

async fn deliver(bed: &mut Bed, strip: &[Waveform]) {
    assert!(is_asked(bed));
    strip.iter().try_for_each(|batch| bed.ward.devices().handle_waveform(BODY, batch)).unwrap();
    bed.wait(3);
    assert!((0..3).all(|_| !is_asked(bed)), "a request would confirm a strip that is not stored");
    bed.ward.write_journal().await.unwrap();
}

async fn ecg(bed: &Bed, alarm: u64) -> Option<EcgView> {
    bed.ward.write_journal().await.unwrap();
    bed.ward.monitoring().alarm(alarm).await.unwrap().ecg
}

#[tokio::test]
async fn strips_require_rhythm_analysis_and_are_bounded() {
    let mut bed = Bed::new().await;
    let strip = strip(&bed, 30);
    bed.send_readings(BODY, &[(HEART, Ok(70))]).await;
    assert!(!is_asked(&mut bed) && bed.ward.devices().handle_waveform(BODY, &strip[0]).is_err());
    bed.send_readings(BODY, &[ANALYSED]).await;
    assert!(is_asked(&mut bed));
    bed.ward.devices().handle_waveform(BODY, &strip[30]).unwrap();
    bed.wait(5);
    assert!(!is_asked(&mut bed), "the device has no stored strips");
    assert_eq!((0..99).filter(|_| bed.ward.devices().handle_waveform(BODY, &strip[0]).is_ok()).count(), 64);
}

#[tokio::test]
async fn a_late_alarm_gets_the_strip_of_each_episode_also_after_a_restart() {
    let mut bed = Bed::new().await;
    bed.wait(10_000);
    let alarm = episode(&mut bed, "P001", 7_200);
    assert_eq!(episode(&mut bed, "P001", 3_600), alarm);
    let [first, second, unrelated] = [7_245, 3_645, 1_000].map(|ago| strip(&bed, ago));
    deliver(&mut bed, &second).await;
    bed.ward = restarted(&bed.ward).await;
    bed.session = admitted(&bed.ward, "BBC-DEF-GH2").await;
    bed.send_readings(BODY, &[ANALYSED]).await;
    for strip in [second, first, unrelated] {
        deliver(&mut bed, &strip).await;
    }
    let ecg = ecg(&bed, alarm).await.unwrap();
    assert!((15.0..30.0).contains(&ecg.onset_s.unwrap()), "{:?}", ecg.onset_s);
    let exported = gateway_reports::fhir::observation::ecg("P001", (0, 1), &ecg);
    assert!(matches!(&exported[..], [(_, first), (_, second)] if first["id"] != second["id"]));
    assert_eq!((ecg.samples, ecg.later.len()), (vec![Some(7); 3_000], 1));
}

#[tokio::test]
async fn a_strip_is_never_attached_to_the_alarm_of_another_wearer() {
    let mut bed = Bed::new().await;
    admit_patient(&bed.ward, "B").await;
    bed.wait(100);
    let former = episode(&mut bed, "P001", 0);
    let established = verified_login(&bed.ward, pair_for(&bed.ward, "BBC-DEF-GH2", "P002").await).await;
    bed.session = bed.ward.sessions().admit(established, connection_at(2)).await.unwrap().0;
    let [before, across] = [35, 10].map(|ago| strip(&bed, ago));
    bed.wait(30);
    let present = episode(&mut bed, "P002", 0);
    deliver(&mut bed, &before).await;
    assert_eq!(ecg(&bed, present).await, None);
    deliver(&mut bed, &across).await;
    assert_eq!(ecg(&bed, former).await.unwrap().samples.len(), 3_000);
    assert!((2_000..2_500).contains(&ecg(&bed, present).await.unwrap().samples.len()));
}

#[tokio::test]
async fn backdated_strip_of_a_reassigned_device_reaches_the_current_wearers_alarm() {
    let mut bed = Bed::new().await;
    admit_patient(&bed.ward, "B").await;
    bed.wait(10_000);
    episode(&mut bed, "P001", 7_200);
    let established = verified_login(&bed.ward, pair_for(&bed.ward, "BBC-DEF-GH2", "P002").await).await;
    bed.session = bed.ward.sessions().admit(established, connection_at(2)).await.unwrap().0;
    bed.wait(30);
    let sample = bed.sample(0, &[(HEART, Ok(70)), ANALYSED]);
    bed.ward.show_vitals(BODY, &id("P002"), UnixMillis(0), &[sample], false);
    let (alarm, [own, ambiguous]) =
        (episode(&mut bed, "P002", 3_600), [3_645, 7_260].map(|ago| strip(&bed, ago)));
    deliver(&mut bed, &own).await;
    episode(&mut bed, "P002", 7_230);
    deliver(&mut bed, &ambiguous).await;
    let ecg = ecg(&bed, alarm).await.unwrap();
    assert_eq!((ecg.samples.len(), ecg.later.len()), (3_000, 0));
}

#[tokio::test]
async fn an_alarm_gets_the_strip_of_its_escalation() {
    let mut bed = Bed::new().await;
    for (seconds, spo2) in [(120, 87), (7, 70)] {
        for _ in 0..seconds {
            bed.wait(1);
            bed.send_readings(BODY, &[(KnownQuantity::SPO2, Ok(spo2)), ANALYSED]).await;
        }
    }
    let (alarm, strip) = (bed.ward.monitoring().alarms()[0].alarm, strip(&bed, 30));
    deliver(&mut bed, &strip).await;
    assert_eq!(ecg(&bed, alarm).await.unwrap().samples.len(), 3_000);
}
