//! Rendering tests: the text that must be visible at each screen size.

mod alarms;
mod conversation_tests;
mod first_use;
mod hospital;
mod legacy;
mod messages;

use ::alarms::Condition;
use gateway_model::{
    event::{SampleView, WardEvent, rfc3339},
    fixtures::{
        START, WORN, after, alarm_fixture, ecg, measured, named, no_reading, offer, patient, report, sample,
        snapshot_event, trend, wearable,
    },
    journal::JournalEvent,
    news2::{Part, Risk},
    request::{Request, operations as op},
    storage::StoreHealth,
    text::Tone,
    view::{
        AlarmView, AlertKind, AlertReport, BackupView, BedCallsView, CallsView, ConditionCallsView,
        News2View, NoVitalsReason, PatientView, PersonView, ReachView, ShiftView, ShiftsView, Trend,
    },
};
use protocol::reading::Reason;
use ratatui::{Terminal, backend::TestBackend, buffer::Buffer, style::Color};

use super::*;
use crate::{
    fixtures::{key, keys, lists, receive_sample, sent, state, ward},
    input::KeyOutcome,
    requests::{ConsoleRequest, ConsoleResponse},
    screen,
};

const SIZES: [(u16, u16); 3] = [(40, 12), (80, 24), (120, 40)];

fn buffer(state: &mut State, (width, height): (u16, u16), palette: Palette, now: Now) -> Buffer {
    state.fit(width, height);
    let mut terminal = Terminal::new(TestBackend::new(width, height)).unwrap();
    let mut drawn = Drawn::default();
    terminal.draw(|frame| drawn = draw(frame, state, palette, now)).unwrap();
    state.clamp(drawn.last);
    state.seen = drawn.beds;
    terminal.backend().buffer().clone()
}

fn drawn(state: &mut State, size: (u16, u16), now: Now) -> String {
    let buffer = buffer(state, size, Palette::Plain, now);
    let rows = buffer.content().chunks(usize::from(size.0));
    rows.map(|row| row.iter().map(|cell| cell.symbol()).collect::<String>() + "\n").collect()
}

fn has_red(state: &mut State, now: Now) -> bool {
    let buffer = buffer(state, (80, 24), Palette::Colours, now);
    buffer.content().iter().any(|cell| cell.fg == Color::Red || cell.bg == Color::Red)
}

fn assert_shows(screen: &str, parts: &[&str]) {
    for part in parts {
        assert!(screen.contains(part), "{part:?} in\n{screen}");
    }
}

/// The index of the first line below the header and alarm banner that contains `part`.
fn row(screen: &str, part: &str) -> usize {
    let below = screen.lines().skip(2).position(|line| line.contains(part) && !line.contains("ALARM"));
    2 + below.unwrap_or_else(|| panic!("{part} in\n{screen}"))
}

/// `count` beds, of which the third has no heartbeat and the fifth a low battery.
fn beds(count: usize) -> State {
    let bed = |n: usize| {
        let bed =
            measured(named(&format!("P{n:03}"), &format!("Name {n}"), &n.to_string()), sample(1, START));
        match n {
            3 => PatientView {
                needs: vec![
                    alarm_fixture(Condition::NoHeartbeat, "NO HEARTBEAT"),
                    alarm_fixture(Condition::Battery, "device battery 4 %"),
                ],
                ..bed
            },
            5 => PatientView { needs: vec![alarm_fixture(Condition::Battery, "device battery 4 %")], ..bed },
            _ => bed,
        }
    };
    let mut state = state(snapshot_event((1..=count).map(bed).collect(), vec![wearable("P001")]));
    state.trends.take("P001".into(), screen::Span::Hour, Some(trend()), START);
    state
}

#[test]
fn twelve_beds_fit_in_80_by_24() {
    let mut beds = beds(12);
    let screen = drawn(&mut beds, (80, 24), START);
    assert_shows(
        &screen,
        &["12 patients", " 1 ALARM ", "1 low priority", "!!! room 3, Name 3: NO HEARTBEAT for 7 min"],
    );
    assert_shows(
        &screen,
        &["!!! Name 3", "!   Name 5", "device battery 4 %", "Name 12", "72", "98", "14", "36.8"],
    );
    assert_shows(&screen, &["Name 1, last hour", "▄", "mostly 95 to 104", "m message", "? help"]);
    let mut begun = trend();
    begun.signs[0].points = [vec![None; 59], vec![Some((87.0, 87.0))]].concat();
    beds.trends.take("P001".into(), screen::Span::Hour, Some(begun), START);
    assert_shows(&drawn(&mut beds, (80, 24), START), &["so far 87"]);
}

#[test]
fn news2_column_appears_only_with_a_score() {
    let without = drawn(&mut beds(3), (80, 24), START);
    assert!(!without.contains("NEWS"), "{without}");
    let score = |total: Option<u8>| News2View {
        child: false,
        observed: Vec::new(),
        patient: "P001".into(),
        name: None,
        total,
        shown: 7,
        risk: total.map_or(Risk::Incomplete, |_| Risk::High),
        shown_risk: Risk::High,
        response: Risk::High.response().into(),
        missing: if total.is_none() { vec![Part::Systolic] } else { Vec::new() },
        due: Vec::new(),
        trend: Some(Trend::Rising),
        next: Some("2027-01-15T08:30:00Z".into()),
        scale: 1,
        ordered_by: None,
        parts: Vec::new(),
    };
    for (total, shown) in [(Some(7), "7↑"), (None, "7?")] {
        let mut beds = beds(3);
        beds.patients[0].news2 = Some(Box::new(score(total)));
        let screen = drawn(&mut beds, (80, 24), START);
        assert_shows(&screen, &["TEMP NEWS2  AGE"]);
        assert!(
            screen.lines().nth(row(&screen, "    Name 1")).unwrap().contains(&format!("36.8    {shown}")),
            "{screen}"
        );
        key(&mut beds, crossterm::event::KeyCode::Enter);
        assert_shows(&drawn(&mut beds, (120, 40), START), &["NEWS2", "call critical care NOW"]);
    }
    // The column gives way to the value of an alarm.
    let mut beds = beds(3);
    let fever = Condition::Observed(::alarms::Sign::Temperature);
    let fever = AlarmView { value: Some(39.6), ..alarm_fixture(fever, "observed TEMP 39.6: outside limits") };
    let low = AlarmView { priority: Priority::Low, ..alarm_fixture(Condition::FingerOff, "SpO2 sensor off") };
    (beds.patients[0].news2, beds.patients[0].needs) = (Some(Box::new(score(Some(7)))), vec![fever, low]);
    for width in 40..=80 {
        assert_shows(&drawn(&mut beds, (width, 24), START), &["TEMP 39.6"]);
    }
}

#[test]
fn header_shortens_broadcast_reach_to_fit() {
    let mut beds = beds(12);
    let reach = ReachView { patients: 12, proved: 12, proved_ago_ms: Some(4_000), ..ReachView::default() };
    beds.status.as_mut().unwrap().reach = Some(reach);
    let mut head = |size, now| drawn(&mut beds, size, now).lines().next().unwrap().to_owned();
    assert_shows(&head((120, 40), START), &["12 of 12 reachable, verified 4 s ago"]);
    assert_shows(&head((72, 24), START), &["12 of 12 reachable  ", " 1 ALARM "]);
    assert_shows(&head((120, 40), after(16)), &["12 connected, unverified"]);
}

#[test]
fn small_screens_sort_by_urgency_and_wide_ones_show_trends() {
    let mut beds = beds(12);
    let small = drawn(&mut beds, (40, 12), START);
    assert!(row(&small, "!!! Name 3") < row(&small, "!   Name 5"), "{small}");
    assert!(row(&small, "!   Name 5") < row(&small, "    Name 1"), "{small}");
    let wide = drawn(&mut beds, (120, 40), START);
    assert_shows(&wide, &["HR, LAST HOUR", "BATTERY", "87 %", " app  ", "Event log"]);
    assert!(wide.lines().nth(row(&wide, "    Name 1")).unwrap().contains('▄'), "{wide}");
}

#[test]
fn events_do_not_move_bed_rows() {
    for size in [(80, 24), (120, 40)] {
        let mut beds = beds(12);
        let before = drawn(&mut beds, size, START);
        beds.messages = vec![report(3, &["P002"])];
        beds.apply_event(
            WardEvent::Happened(JournalEvent::Storage { health: StoreHealth::Full, damaged: None }),
            START,
        );
        beds.apply_response(ConsoleResponse::Offered { offer: offer("patient"), is_shown_here: true }, START);
        key(&mut beds, crossterm::event::KeyCode::Esc);
        beds.show_notice(Tone::Warning, "long ".repeat(40), START);
        let after = drawn(&mut beds, size, after(8));
        assert_shows(&after, &["STORAGE IS FULL", "FYE-VGV-MVB 9:52"]);
        for name in ["Name 1 ", "Name 3 ", "Name 12 "] {
            assert_eq!(row(&before, name), row(&after, name), "{after}");
        }
    }
}

#[test]
fn large_ward_is_paged_and_names_off_screen_alarms() {
    let mut many = beds(300);
    assert_shows(&drawn(&mut many, (80, 24), START), &[" 1 to 12 of 300", "Name 12"]);
    key(&mut many, crossterm::event::KeyCode::End);
    let last = drawn(&mut many, (80, 24), START);
    assert_shows(&last, &["Name 289", "Name 300", "289 to 300 of 300", "ALARM off screen (Tab): Name 3 "]);
    key(&mut many, crossterm::event::KeyCode::Tab);
    assert_shows(&drawn(&mut many, (80, 24), START), &[">!!! Name 3"]);
}

#[test]
fn truncated_names_stay_distinguishable() {
    let long = "Maximiliana Theodora von und zu Hohenstein";
    let patients = vec![
        named("P001", &format!("{long}-Anna"), ""),
        named("P002", &format!("{long}-Berta"), ""),
        named("P003", "漢字漢字漢字漢字漢字漢字", "長い部屋"),
        named("P004", "", ""),
        named("P005", "Al\u{1b}[31mA\u{7}", ""),
    ];
    let mut ward = state(snapshot_event(patients, Vec::new()));
    for size in SIZES {
        let screen = drawn(&mut ward, size, START);
        assert_shows(&screen, &["… P001", "… P002", "漢", "P004"]);
        assert!(!screen.contains("P003") && !screen.contains('\u{1b}'), "{screen}");
    }
}

#[test]
fn stale_readings_are_hidden_without_turning_red() {
    let mut ward = ward();
    for size in SIZES {
        let screen = drawn(&mut ward, size, after(20));
        assert!(screen.contains("--") && !screen.contains("72") && !screen.contains("36.8"), "{screen}");
    }
    ward.apply_response(ConsoleResponse::Listed(lists(Vec::new(), after(20))), after(20));
    assert_shows(&drawn(&mut ward, (80, 24), after(20)), &["!   P001", "no data 20 s"]);
    assert!(!has_red(&mut ward, after(20)));
    assert!(has_red(&mut beds(3), START));
}

#[test]
fn legend_explains_pulse_in_place_of_heart_rate() {
    let mut ward = ward();
    assert!(!drawn(&mut ward, (80, 24), START).contains("* pulse"));
    let mut newer = sample(2, START);
    newer.quantities[0] = gateway_model::fixtures::quantity("pulse rate", "96", "/min");
    receive_sample(&mut ward, "P001", newer, START);
    assert_shows(&drawn(&mut ward, (80, 24), START), &[" 96*", "ALARMS / NOTES  ", "  * pulse"]);
}

#[test]
fn simulated_label_appears_once_per_screen() {
    let mut simulated = ward();
    receive_sample(&mut simulated, "P001", SampleView { simulated: true, ..sample(2, START) }, START);
    for steps in ["", "\n"] {
        keys(&mut simulated, steps);
        for size in SIZES {
            assert_eq!(drawn(&mut simulated, size, START).matches("SIMULATED").count(), 1, "{size:?}");
        }
    }
    simulated.screens.clear();
    receive_sample(&mut simulated, "P002", sample(3, START), START);
    let mixed = drawn(&mut simulated, (80, 24), START);
    assert!(mixed.lines().nth(row(&mixed, "P001")).unwrap().contains("SIMULATED"), "{mixed}");
}

#[test]
fn bed_screen_shows_vitals_waveforms_and_details() {
    let mut ward = ward();
    keys(&mut ward, "\n");
    ward.trends.take("P001".into(), screen::Span::Hour, Some(trend()), START);
    for size in [(80, 24), (120, 40)] {
        let screen = drawn(&mut ward, size, START);
        assert_shows(
            &screen,
            &["P001", "▀▀█ ▀▀█", "HR /min", "ECG   waiting", "mostly 95 to 104", "last hour"],
        );
        assert_shows(&screen, &["W001 on since", "battery 87 %", " app  ", "Event log", "Esc back"]);
    }
    let is_drawn = |screen: &str| screen.contains(|c| ('\u{2801}'..='\u{28ff}').contains(&c));
    ward.apply_waveform(ecg(&WORN.to_string()), START);
    let screen = drawn(&mut ward, (80, 24), START);
    assert!(is_drawn(&screen), "{screen}");
    // The waveform must expire even when no further events arrive.
    ward.tick(after(6));
    let screen = drawn(&mut ward, (80, 24), after(6));
    assert!(!is_drawn(&screen) && screen.contains("no signal"), "{screen}");
}

#[test]
fn asystole_is_drawn_flat_despite_noise() {
    let rows = |unit: &str, samples: Vec<i32>| {
        let WardEvent::Waveform { device, signal, boot, rate_hz, .. } = ecg(&WORN.to_string()) else {
            panic!()
        };
        let (first, time, scale, simulated) = (0, None, 1.0, true);
        let unit = unit.into();
        let mut ward = ward();
        keys(&mut ward, "\n");
        ward.apply_waveform(
            WardEvent::Waveform {
                origin: None,
                device,
                signal,
                boot,
                first,
                time,
                rate_hz,
                scale,
                unit,
                simulated,
                samples,
            },
            START,
        );
        let screen = drawn(&mut ward, (120, 40), START);
        let is_drawn = |line: &&str| line.contains(|c| ('\u{2801}'..='\u{28ff}').contains(&c));
        screen.lines().filter(is_drawn).count()
    };
    assert_eq!(rows("uV", (0..900).map(|n| n * 7 % 9).collect()), 1);
    assert!(
        rows("uV", (0..900).map(|n| if n % 80 == 0 { 1_200 } else { n % 9 }).collect()) > 3,
        "a beating heart spans several rows"
    );
}

#[test]
fn bed_screen_explains_a_missing_reading() {
    let mut missing = ward();
    let mut newer = sample(2, START);
    newer.quantities[1] = no_reading("SpO2", Reason::FINGER_OFF);
    receive_sample(&mut missing, "P001", newer, START);
    keys(&mut missing, "\n");
    assert_shows(&drawn(&mut missing, (80, 24), START), &["finger off", "--"]);
}

#[test]
fn gateway_problems_are_displayed() {
    let mut ward = ward();
    assert_shows(&drawn(&mut ward, (80, 24), after(9)), &["GATEWAY NOT RESPONDING FOR 9.0 s"]);
    ward.status.as_mut().unwrap().backup = Some(BackupView::default());
    assert_shows(&drawn(&mut ward, (80, 24), START), &["NO BACKUP"]);
    assert!(!has_red(&mut ward, START), "no alarm");
    ward.status.as_mut().unwrap().gateway_clock_ahead_ms = Some(-10_800_000);
    assert_shows(&drawn(&mut ward, (120, 40), START), &["clock is probably 3 h behind"]);
    ward.status.as_mut().unwrap().replaced_since = Some("2026-12-21T12:10:00.000Z".into());
    assert_shows(&drawn(&mut ward, (120, 40), START), &["SUPERSEDED", "NOT MONITORING"]);
    ward.gone = Some(START.mono);
    assert_shows(
        &drawn(&mut ward, (80, 24), START),
        &["Lost the connection", "gateway --id D001 --data-dir /tmp/"],
    );
    ward.status.as_mut().unwrap().data_dir = "/var/lib/vitalward/gateway-D001".into();
    assert_shows(&drawn(&mut ward, (80, 24), START), &["sudo systemctl start vitalward-gateway@D001"]);
}

#[test]
fn pairing_dialog_shows_code_command_and_expiry() {
    let mut pairing = ward();
    pairing.apply_response(ConsoleResponse::Offered { offer: offer("patient"), is_shown_here: true }, START);
    assert_shows(
        &drawn(&mut pairing, (80, 24), after(61)),
        &["█▀▀▀▀ █   █ █▀▀▀▀", "patient --pair FYE-VGV-MVB", "8:59 min and 3 tries"],
    );
    assert_shows(&drawn(&mut pairing, (40, 12), after(61)), &["FYE-VGV-MVB"]);
}

#[test]
fn help_fits_on_one_page() {
    let mut ward = ward();
    keys(&mut ward, "?");
    assert_shows(
        &drawn(&mut ward, (80, 24), START),
        &[
            "EMERGENCY to all",
            "standby",
            "stop the gateway",
            "open the bed",
            "gateway limits, gateway handover",
        ],
    );
}

#[test]
fn plain_palette_uses_no_colour() {
    let mut beds = beds(12);
    let mut is_coloured = |palette| {
        let buffer = buffer(&mut beds, (100, 30), palette, START);
        buffer.content().iter().any(|cell| cell.fg != Color::Reset || cell.bg != Color::Reset)
    };
    assert!(is_coloured(Palette::Colours));
    assert!(!is_coloured(Palette::Plain));
}

#[test]
fn rendering_survives_any_size_and_control_characters() {
    let mut beds = beds(30);
    let mut alert = report(7, &["P001", "P002", "P003", "P004", "P005"]);
    alert.text = format!("{}\u{1b}[31m \u{7} {}", "Äöü 漢字 ".repeat(60), "x".repeat(300));
    beds.messages = vec![alert.clone(), alert];
    beds.patients.push(PatientView {
        id: "p".repeat(32),
        without: Some(NoVitalsReason::Waiting),
        ..patient("P")
    });
    for steps in [
        "",
        "\n",
        "1",
        "2some text\n",
        "3",
        "n",
        "np",
        "nc",
        "/",
        "ms",
        "f",
        "l",
        "l\n",
        "lc",
        "?",
        "\nt",
        "\nd",
        "\ni",
    ] {
        beds.screens.clear();
        keys(&mut beds, steps);
        beds.show_notice(Tone::Warning, "a notice", START);
        for width in [1, 40, 60, 110, 200] {
            for height in [0, 1, 2, 12, 16, 40] {
                let screen = drawn(&mut beds, (width, height), after(3));
                assert!(!screen.contains('\u{1b}') && !screen.contains('\u{7}'));
            }
        }
    }
}

#[test]
fn simulated_label_does_not_hide_an_alarm() {
    let bed = |id: &str, simulated| PatientView {
        needs: vec![
            alarm_fixture(Condition::NoHeartbeat, "NO HEARTBEAT"),
            alarm_fixture(Condition::Battery, "device: battery 4 %"),
        ],
        ..measured(named(id, &format!("Somebody {id}"), "12"), SampleView { simulated, ..sample(1, START) })
    };
    let mut ward = state(snapshot_event(vec![bed("P001", true), bed("P002", false)], Vec::new()));
    for size in [(80, 24), (120, 40)] {
        let screen = drawn(&mut ward, size, START);
        let line = screen.lines().nth(row(&screen, "P001 12")).unwrap();
        assert!(line.contains("NO HEARTBEAT") && line.contains("SIMULATED"), "{screen}");
    }
    let screen = drawn(&mut ward, (40, 12), START);
    assert!(screen.lines().nth(row(&screen, "P001")).unwrap().contains("NO HEA"), "{screen}");
}

#[test]
fn confirmation_is_complete_on_a_small_screen() {
    let mut beds = beds(3);
    keys(&mut beds, "\nt30 min\n");
    assert_shows(&drawn(&mut beds, (40, 12), START), &["No alarms for Name 1 until", "min)? y/N"]);
}

#[test]
fn long_names_and_rooms_do_not_truncate_alarms() {
    let long = |id: &str, needs| PatientView {
        needs,
        ..measured(named(id, &format!("Maximiliana {id}"), &format!("Intensive care {id}")), sample(1, START))
    };
    let heart = AlarmView { for_ms: 104_000, ..alarm_fixture(Condition::NoHeartbeat, "NO HEARTBEAT") };
    let silent = AlarmView { for_ms: 600_000, ..alarm_fixture(Condition::NoData, "no data") };
    let battery = alarm_fixture(Condition::Battery, "battery 9 %");
    let patients = vec![
        long("P001", vec![heart.clone(), battery.clone()]),
        long("P002", vec![heart.clone(), silent.clone()]),
        long("P003", vec![heart, silent, battery]),
    ];
    let mut ward = state(snapshot_event(patients, Vec::new()));
    let alarm = "!!! Intensive care P001, M";
    let tight = ["NO HEARTBEAT; battery 9 %", "NO HEARTBEAT; no data ", "NO HEARTBEAT; no data;+1", alarm];
    assert_shows(&drawn(&mut ward, (80, 24), START), &tight);
    let roomy = ["NO HEARTBEAT 104 s; battery 9 %", "NO HEARTBEAT 104 s; no data 10 min", alarm];
    assert_shows(&drawn(&mut ward, (140, 40), START), &roomy);
    assert_shows(&drawn(&mut ward, (40, 12), START), &["NO HEARTBEAT;+1", "re P001: NO HEARTBEAT"]);
}

#[test]
fn ward_row_explains_a_missing_reading() {
    let mut missing = ward();
    let mut newer = sample(2, START);
    newer.quantities[1] = no_reading("SpO2", Reason::LOW_PERFUSION);
    receive_sample(&mut missing, "P001", newer, START);
    assert_shows(&drawn(&mut missing, (80, 24), START), &["SpO2: weak or no pulse"]);
    assert!(!has_red(&mut missing, START));
}

/// Three beds, the first with a phone number, date of birth and notes.
fn known() -> State {
    let mut beds = beds(3);
    let person = PersonView {
        id: "P001".into(),
        phone: Some("555 1234".into()),
        born: Some("1950-02-01".into()),
        notes: Some(format!("Allergic to penicillin.{}", " Walks slowly.".repeat(30))),
        ..PersonView::default()
    };
    beds.apply_response(ConsoleResponse::People(vec![person]), START);
    beds
}

#[test]
fn bed_screen_shows_phone_birth_date_and_notes() {
    let mut beds = known();
    keys(&mut beds, "\n");
    for size in [(80, 24), (120, 40)] {
        let parts = ["555 1234, born 1950-02-01", "Allergic to penicillin", " app  ", "Event log"];
        assert_shows(&drawn(&mut beds, size, START), &parts);
    }
}

#[test]
fn long_names_do_not_hide_event_text() {
    let name = "Maximiliana Theodora von und zu Hohenstein-Sonderburg-Augustenburg the Younger";
    let mut ward = state(snapshot_event(vec![named("P001", name, "1")], Vec::new()));
    let heart = gateway_model::journal::Heart::Stopped;
    let stopped = JournalEvent::Heartbeat { patient: "P001".parse().unwrap(), heart };
    ward.apply_event(WardEvent::Happened(stopped), START);
    for steps in ["", "\n"] {
        keys(&mut ward, steps);
        assert_shows(&drawn(&mut ward, (80, 24), START), &["Maximiliana", "HEARTBEAT LOST"]);
    }
    keys(&mut ward, "d");
    assert_shows(&drawn(&mut ward, (80, 24), START), &["Younger? y/N"]);
}

#[test]
fn windows_leave_beds_visible_on_a_large_screen() {
    let mut beds = beds(12);
    beds.messages = (0..60).map(|n| AlertReport { alert: format!("m{n}"), ..report(3, &["P002"]) }).collect();
    for steps in ["l", "l\n", "?", "/", "e", "eFire\n", "n"] {
        beds.screens.clear();
        keys(&mut beds, steps);
        assert_shows(
            &drawn(&mut beds, (120, 40), START),
            &["!!! room 3", "    Name 1 ", "!!! Name 3", "Name 12 "],
        );
    }
}

#[test]
fn skin_temperature_and_reading_age_are_labelled() {
    let mut ward = ward();
    let mut skin = sample(2, START);
    skin.quantities[3].name = "skin temperature".into();
    receive_sample(&mut ward, "P001", skin, START);
    assert_shows(&drawn(&mut ward, (80, 24), START), &["RESP SKIN", "36.8 "]);
    assert_shows(&drawn(&mut ward, (80, 24), after(750)), &[" 12min "]);
    receive_sample(&mut ward, "P002", sample(3, START), START);
    assert_shows(&drawn(&mut ward, (80, 24), START), &["RESP TEMP", "36.8^", "36.8 ", "^ skin"]);
    keys(&mut ward, "\n");
    assert_shows(&drawn(&mut ward, (80, 24), START), &["SKIN °C"]);
}

#[test]
fn discharged_patients_bed_shows_no_action_keys() {
    let mut beds = beds(2);
    keys(&mut beds, "\n");
    beds.apply_event(snapshot_event(vec![patient("P002")], Vec::new()), START);
    let screen = drawn(&mut beds, (80, 24), START);
    assert!(screen.contains("Esc back") && !screen.contains("m message"), "{screen}");
}

#[test]
fn a_stale_skin_temperature_keeps_its_label() {
    let mut skin = sample(1, START);
    skin.quantities[3].name = "skin temperature".into();
    let mut bed = measured(patient("P001"), skin);
    bed.readings.iter_mut().for_each(|reading| reading.current = false);
    let mut ward = state(snapshot_event(vec![bed], Vec::new()));
    ward.trends.take("P001".into(), screen::Span::Hour, Some(trend()), START);
    assert_shows(&drawn(&mut ward, (120, 40), START), &["RESP SKIN", "\n  SKIN  "]);
    keys(&mut ward, "\n");
    assert_shows(&drawn(&mut ward, (120, 40), START), &["SKIN °C", "\n  SKIN  "]);
    // A trend that includes a thermometer's reading is not labelled as skin temperature.
    for (age_ms, label) in [(60_000, "\n  TEMP "), (7_200_000, "\n  SKIN ")] {
        let spot = serde_json::json!([{ "sign": "temperature", "value": 37, "time": "", "age_ms": age_ms, "beyond": false, "simulated": false }]);
        ward.patients[0].monitoring.spot = serde_json::from_value(spot).unwrap();
        assert_shows(&drawn(&mut ward, (120, 40), START), &[label]);
    }
    let mut mixed = trend();
    (mixed.signs[0].name, mixed.signs[0].typed) = ("body temperature".into(), vec![(START.wall.0, 39.6)]);
    ward.trends.take("P001".into(), screen::Span::Hour, Some(mixed), START);
    assert_shows(&drawn(&mut ward, (120, 40), START), &["SKIN °C", "\n  TEMP "]);
}
