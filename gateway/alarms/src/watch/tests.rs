//! Samples against limits.

use protocol::{
    id::{BootId, Seq},
    vitals::SampleTime,
};

use super::*;

const DEVICE: DeviceId = DeviceId::from_bytes([1; 16]);
const LIMIT: Duration = Duration::from_secs(12);

fn sample(quantities: &[(KnownQuantity, Result<i32, Reason>)]) -> Sample {
    let quantity = |(known, said): &(KnownQuantity, Result<i32, Reason>)| {
        let measured = known.measured(said.unwrap_or_default(), 0);
        Quantity { reading: said.and(measured.reading), ..measured }
    };
    let taken = SampleTime { since_boot_ms: 0, wall: None };
    let quantities = quantities.iter().map(quantity).collect();
    Sample { seq: Seq(1), boot: BootId(1), taken, simulated: true, quantities }
}

/// The highest heart rate alarm after each of these, a second apart from `from`.
fn hear(watch: &mut Watch, from: u64, rates: impl IntoIterator<Item = i32>) -> Vec<Option<Priority>> {
    let rates = rates.into_iter().enumerate();
    let heard = rates.map(|(second, rate)| {
        let at = Monotonic((from + u64::try_from(second).unwrap()) * 1_000);
        watch.hear(DEVICE, &sample(&[(KnownQuantity::HEART_RATE, Ok(rate))]), at, LIMIT);
        [Side::Low, Side::High]
            .map(|side| watch.beyond(Sign::HeartRate, side, Monotonic(0)).map(|found| found.priority))
            .into_iter()
            .max()
            .unwrap()
    });
    heard.collect()
}

#[test]
fn one_bad_value_is_no_alarm_and_one_good_value_ends_none() {
    let mut watch = Watch::default();
    assert_eq!(hear(&mut watch, 0, [70, 130, 70, 45, 70, 200, 70]), [None; 7]);
    let mut watch = Watch::default();
    let held = hear(&mut watch, 10, [130; 12]);
    assert_eq!(held.iter().position(Option::is_some), Some(10), "after 10 s");
    assert_eq!(held[10], Some(Priority::Medium));
    assert_eq!(
        hear(&mut watch, 22, [100, 130, 118, 118, 118, 118, 118, 118, 118]),
        [Some(Priority::Medium); 9]
    );
    let back = hear(&mut watch, 40, [100; 7]);
    assert_eq!(back.iter().position(Option::is_none), Some(5), "after 5 s");
}

#[test]
fn far_beyond_is_of_high_priority_sooner_and_stays_so() {
    let mut watch = Watch::default();
    let far = hear(&mut watch, 0, [170; 7]);
    assert_eq!(far[4..], [None, Some(Priority::High), Some(Priority::High)]);
    assert_eq!(hear(&mut watch, 7, [130; 20]), [Some(Priority::High); 20]);
}

#[test]
fn a_value_barely_beyond_its_limit_has_to_last_a_minute_and_one_far_beyond_is_as_urgent_as_soon() {
    let mut watch = Watch::default();
    let barely = hear(&mut watch, 0, [125; 62]);
    assert_eq!(barely.iter().position(Option::is_some), Some(60), "after 60 s");
    let mut watch = Watch::default();
    let rates = [[124; 12], [126; 12]].concat();
    assert_eq!(hear(&mut watch, 0, rates).iter().position(Option::is_some), Some(22), "10 s of 126");
    let mut watch = Watch::default();
    let far = hear(&mut watch, 0, [[124; 30], [151; 30]].concat());
    assert_eq!(far.iter().position(|alarm| *alarm == Some(Priority::High)), Some(35), "5 s of 151");
}

#[test]
fn a_value_near_its_other_limit_is_back() {
    let own = [(Sign::SpO2, "88..100".parse().unwrap())].into();
    let mut watch = Watch::new(Limits { own, ..Limits::default() });
    let mut hear = |from: u64, percent: i32| {
        for second in from..from + 12 {
            let sample = sample(&[(KnownQuantity::SPO2, Ok(percent))]);
            watch.hear(DEVICE, &sample, Monotonic(second * 1_000), LIMIT);
        }
        watch.beyond(Sign::SpO2, Side::Low, Monotonic(0)).is_some()
    };
    assert!(hear(0, 85));
    assert!(!hear(12, 99));
}

#[test]
fn a_device_that_measures_every_five_minutes_alarms_with_its_second_value() {
    let mut watch = Watch::default();
    assert_eq!(hear(&mut watch, 0, [130]), [None]);
    assert_eq!(hear(&mut watch, 300, [130]), [Some(Priority::Medium)]);
    let mut watch = Watch::default();
    hear(&mut watch, 0, [70, 70, 70, 130]);
    assert_eq!(hear(&mut watch, 3_600, [130]), [None], "nobody knows of the hour between");
}

#[test]
fn values_that_cannot_be_true_are_no_alarm_of_the_body_and_in_the_end_one_of_the_device() {
    let mut watch = Watch::default();
    assert_eq!(hear(&mut watch, 0, [900; 62]), [None; 62]);
    assert_eq!(watch.implausible(Sign::HeartRate).unwrap().priority, Priority::Low);
    hear(&mut watch, 62, [70]);
    assert_eq!(watch.implausible(Sign::HeartRate), None);
}

#[test]
fn the_temperature_of_a_device_on_a_table_is_nobodys() {
    let hear = |heart, expected: bool| {
        let mut watch = Watch::default();
        for second in 0..20 {
            let said = [(KnownQuantity::HEART_RATE, heart), (KnownQuantity::BODY_TEMPERATURE, Ok(25))];
            watch.hear(DEVICE, &sample(&said), Monotonic(second * 1_000), LIMIT);
        }
        assert_eq!(watch.beyond(Sign::Temperature, Side::Low, Monotonic(0)).is_some(), expected);
    };
    hear(Err(Reason::LEAD_OFF), false);
    hear(Ok(70), true);
}

#[test]
fn hot_skin_is_a_fever_and_cool_skin_is_nothing() {
    for (tenths, expected) in [(394, true), (310, false), (370, false)] {
        let mut watch = Watch::default();
        for second in 0..20 {
            let skin = KnownQuantity::SKIN_TEMPERATURE.measured(tenths, -1);
            let heart = sample(&[(KnownQuantity::HEART_RATE, Ok(70))]);
            let quantities = heart.quantities.iter().cloned().chain([skin]).collect();
            watch.hear(DEVICE, &Sample { quantities, ..heart }, Monotonic(second * 1_000), LIMIT);
        }
        let sides =
            [Side::High, Side::Low].map(|side| watch.beyond(Sign::Temperature, side, Monotonic(0)).is_some());
        assert_eq!(sides, [expected, false], "{tenths}");
    }
}

#[test]
fn the_pulse_stands_in_for_a_heart_rate_that_is_not_known() {
    let mut watch = Watch::default();
    for second in 0..20 {
        let said = [(KnownQuantity::HEART_RATE, Err(Reason::LEAD_OFF)), (KnownQuantity::PULSE_RATE, Ok(130))];
        watch.hear(DEVICE, &sample(&said), Monotonic(second * 1_000), LIMIT);
    }
    assert_eq!(
        watch.beyond(Sign::HeartRate, Side::High, Monotonic(0)).unwrap().value,
        Some(Level::of(130.0))
    );
}

#[test]
fn a_device_that_was_taken_off_says_nothing_beside_one_that_measures() {
    let mut watch = Watch::default();
    let other = DeviceId::from_bytes([2; 16]);
    hear(&mut watch, 0, [130; 12]);
    let high =
        |watch: &Watch, second: u64| watch.beyond(Sign::HeartRate, Side::High, Monotonic(second * 1_000));
    assert!(high(&watch, 600).is_some(), "nobody knows better");
    let well = sample(&[(KnownQuantity::HEART_RATE, Ok(70))]);
    watch.hear(other, &well, Monotonic(20_000), LIMIT);
    assert!(high(&watch, 21).is_some(), "both measure");
    watch.hear(other, &well, Monotonic(30_000), LIMIT);
    assert_eq!(high(&watch, 31), None);
}
