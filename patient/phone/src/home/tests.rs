//! Tests of typed and Bluetooth readings, from their entry to their upload.

use serde_json::Value;

use super::*;
use crate::interface::{Change, Effect};

/// 15 January 2027, 09:00 in the phone's time zone, which is an hour ahead of UTC.
const NOW: u64 = 1_800_000_000_000;
const HOUR: u64 = 3_600_000;

#[derive(Default)]
struct App {
    home: Home,
    stored: Entries,
    view: Value,
    steps: u8,
    elapsed_ms: u64,
}

const fn at(ms: u64) -> Now {
    Now { wall: UnixMillis(NOW + ms), mono: Monotonic(ms) }
}

impl App {
    fn step(&mut self, work: impl FnOnce(&mut Self, &mut Turn)) {
        self.steps += 1;
        let mut turn = Turn::new(at(self.elapsed_ms), [self.steps; 32]);
        work(self, &mut turn);
        for (effect, _) in turn.effects {
            match effect {
                Effect::Show { view } => self.view = view["home"].clone(),
                Effect::Store { mut changes, .. } => {
                    let Change::Put { key, value } = changes.remove(0) else { panic!() };
                    self.stored.0.insert(key, value);
                }
                _ => {}
            }
        }
    }

    fn act(&mut self, action: Value, payload: &[u8]) {
        self.step(|app, turn| app.home.act(serde_json::from_value(action).unwrap(), payload, turn));
    }

    fn reload(&mut self) {
        self.step(|app, turn| app.home = Home::open(&app.stored, turn));
    }

    fn notify(&mut self, characteristic: &str, bytes: &[u8]) {
        self.act(
            json!({"notified": {"characteristic": characteristic, "name": "", "zone_minutes": 60}}),
            bytes,
        );
    }

    /// Sends a cuff's records of January 2027, each as systolic pressure, day, hour and user.
    fn replay(&mut self, records: &[[u8; 4]]) {
        for &[systolic, day, hour, user] in records {
            self.notify("pressure", &[0x0a, systolic, 0, 30, 0, 0, 0, 0xeb, 7, 1, day, hour, 0, 0, user]);
        }
    }

    /// Confirms the candidate with its first possible time, and returns its systolic pressure and times.
    fn confirm(&mut self) -> Value {
        let shown = self.view["candidate"].clone();
        self.act(
            json!({"confirm": {"id": shown["id"], "time": usize::from(shown["times"][0].is_null())}}),
            &[],
        );
        json!([shown["values"]["systolic"], shown["times"]])
    }
}

#[test]
fn typed_numbers_are_read_as_people_write_them() {
    let parse =
        |texts: Value, is_imperial| typed::parse(&serde_json::from_value(texts).unwrap(), is_imperial);
    for (field, text, is_imperial, expected) in [
        ("temperature", " 38,5 °C", false, Some(3_850)),
        ("temperature", "104", true, Some(4_000)),
        ("temperature", "98.6", false, None),
        ("weight", "200 LBS", true, Some(9_072)),
        ("weight", "200 lb", false, None),
        ("weight", "80.", false, Some(8_000)),
        ("weight", "8..5", false, None),
        ("weight", "735.36", false, None),
        ("spo2", "62%", true, Some(6_200)),
        ("systolic", "120,80", false, None),
        ("systolic", "120/80", false, None),
        ("pulse", "1e2", false, None),
        ("pulse", "-70", false, None),
        ("pulse", "", false, None),
    ] {
        assert_eq!(json!(parse(json!({field: text}), is_imperial).ok())[field].as_u64(), expected, "{text}");
    }
    assert_eq!(
        parse(json!({"systolic": "80", "diastolic": "120", "pulse": ""}), false),
        Err(Problem::Order(Field::Diastolic))
    );
}

#[test]
fn confirmed_reading_warns_offline_and_is_resent_until_stored() {
    let mut app = App::default();
    let mut status = HomeStatus {
        limits: [(Field::Spo2, [[Some(900), None], [Some(850), None]])].into(),
        ..HomeStatus::default()
    };
    app.step(|app, turn| app.home.update(&status.encode(), turn));
    app.reload();
    app.act(json!({"typed": {"texts": {"spo2": "78"}, "is_imperial": false}}), &[]);
    assert_eq!(app.home.next_upload(at(0)), Some(Upload::default()), "nothing is sent unconfirmed");
    app.confirm();
    app.reload();
    assert_eq!(app.view["advice"]["severity"], "dangerous");
    let ages =
        [HOUR, HOUR + 1, 2 * HOUR].map(|ms| app.home.next_upload(at(ms)).map(|upload| upload.0[0].age_ms));
    assert_eq!(ages, [Some(HOUR), None, Some(2 * HOUR)]);
    status.stored.push(app.home.entries[0].id);
    app.step(|app, turn| app.home.update(&status.encode(), turn));
    app.reload();
    assert!(!app.home.has_unsent() && app.view["advice"]["isStored"] == true);
}

#[test]
fn changing_the_phones_clock_does_not_misdate_a_reading() {
    // The phone's clock in hours at its last contact, the reading and the upload, which are really an hour apart.
    for [contact, reading, upload] in
        [[100, 101, 102], [100, 101, 900], [100, 101, 2], [100, 901, 902], [100, 1, 2]]
    {
        let mut app = App { elapsed_ms: contact * HOUR, ..App::default() };
        app.step(|app, turn| app.home.set_time(UnixMillis(NOW), turn));
        app.elapsed_ms = reading * HOUR;
        app.reload();
        app.act(json!({"typed": {"texts": {"spo2": "97"}, "is_imperial": false}}), &[]);
        app.confirm();
        app.reload();
        let taken =
            app.home.next_upload(at(upload * HOUR)).unwrap().0[0].taken(UnixMillis(NOW + 2 * HOUR), false);
        assert_eq!(taken.0, NOW + HOUR, "{reading} {upload}");
        let corrected = UnixMillis(NOW + 9_000 * HOUR);
        let taken = app.home.unsent().next().unwrap().taken.0 - NOW;
        app.home.lost();
        assert_eq!(
            app.home.next_upload(at(taken)).unwrap().0[0].taken(corrected, false),
            corrected,
            "gateway's clock"
        );
    }
}

#[test]
fn replayed_memory_keeps_its_times_and_is_offered_once() {
    let (mut app, memory) = (App::default(), [[100, 1, 9, 0], [110, 14, 9, 0], [120, 15, 9, 0]]);
    app.replay(&memory);
    app.replay(&memory);
    app.reload();
    assert_eq!(
        [app.confirm(), app.confirm()],
        [json!([12_000, [NOW, null]]), json!([11_000, [null, NOW - 24 * HOUR]])]
    );
    app.reload();
    app.replay(&memory);
    assert_eq!(app.view["candidate"], Value::Null);
}

#[test]
fn wrong_device_clock_loses_no_new_reading() {
    for (day, hour, earlier) in [(15, 8, Some(NOW - HOUR)), (20, 9, None), (1, 0, None), (0, 0, None)] {
        let mut app = App::default();
        app.replay(&[[120, 14, 9, 0]]);
        app.confirm();
        app.replay(&[[120, 14, 9, 0], [60, day, hour, 0]]);
        assert_eq!(app.view["candidate"]["isTimeDoubtful"], true);
        assert_eq!(app.confirm(), json!([6_000, [NOW, earlier]]));
    }
}

#[test]
fn repeated_measurement_on_a_wrong_clock_hides_no_earlier_one() {
    let mut app = App::default();
    app.replay(&[[65, 1, 9, 0], [118, 1, 9, 0]]);
    assert_eq!([app.confirm(), app.confirm()], [11_800, 6_500].map(|value| json!([value, [NOW, null]])));
}

#[test]
fn only_the_latest_record_of_another_user_is_offered_with_a_warning() {
    let mut app = App::default();
    app.replay(&[[150, 13, 9, 1], [160, 14, 9, 1], [120, 15, 9, 0]]);
    assert_eq!(app.confirm()[0], 12_000);
    let shown = &app.view["candidate"];
    assert_eq!(
        json!([shown["values"]["systolic"], shown["isOtherUser"], shown["more"]]),
        json!([16_000, true, 0])
    );
}

#[test]
fn confirming_another_users_record_keeps_the_patients_own() {
    let mut app = App::default();
    app.replay(&[[120, 15, 9, 0]]);
    app.confirm();
    app.replay(&[[70, 14, 9, 0], [160, 15, 9, 1]]);
    assert_eq!([app.confirm(), app.confirm()].map(|shown| shown[0].clone()), [16_000, 7_000]);
    for (systolic, is_other) in [(161, true), (162, true), (163, false)] {
        app.replay(&[[systolic, 15, 9, 1]]);
        assert_eq!(
            app.view["candidate"]["isOtherUser"], is_other,
            "the patient has changed their user number"
        );
        app.confirm();
    }
}

#[test]
fn device_with_a_right_clock_offers_no_old_record_as_new() {
    let mut app = App::default();
    let status = HomeStatus { admitted: Some(UnixMillis(NOW - 30 * HOUR)), ..HomeStatus::default() };
    app.step(|app, turn| app.home.update(&status.encode(), turn));
    app.replay(&[[60, 15, 9, 0], [110, 14, 9, 0], [115, 13, 9, 0], [120, 1, 9, 0]]);
    assert_eq!(
        [app.confirm(), app.confirm()],
        [json!([6_000, [NOW, null]]), json!([11_000, [null, NOW - 24 * HOUR]])]
    );
    assert_eq!(app.view["candidate"], Value::Null, "the others precede the admission");
}

#[test]
fn second_transfer_makes_no_waiting_record_new() {
    let mut app = App::default();
    for elapsed_ms in [0, HOUR] {
        app.elapsed_ms = elapsed_ms;
        app.replay(&[[100, 13, 9, 0], [110, 14, 9, 0]]);
    }
    app.confirm();
    assert_eq!(app.confirm(), json!([10_000, [null, NOW - 48 * HOUR]]));
}

#[test]
fn second_undated_measurement_hides_no_first_one() {
    let mut app = App::default();
    app.replay(&[[65, 0, 0, 0]]);
    app.elapsed_ms = 60_000;
    app.replay(&[[118, 0, 0, 0]]);
    assert_eq!([app.confirm(), app.confirm()].map(|shown| shown[0].clone()), [11_800, 6_500]);
}

#[test]
fn stream_gives_one_candidate_with_its_last_good_value() {
    let mut app = App::default();
    for frame in [[0x85, 0, 0, 70, 96], [0x85, 0, 0, 72, 95], [0x80, 0, 0x50, 127, 127]] {
        app.notify("berry", &frame);
    }
    let shown = &app.view["candidate"];
    assert_eq!(json!([shown["values"], shown["more"]]), json!([{"pulse": 7_200, "spo2": 9_500}, 0]));
}
