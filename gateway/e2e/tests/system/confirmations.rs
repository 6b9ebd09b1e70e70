//! Without a terminal, commands that normally prompt for confirmation must print a warning and choose the safe option.

use jiff::{Timestamp, ToSpan, ZonedDateTime, tz::TimeZone};
use serde_json::json;

use crate::support::Ward;

/// A ward with one patient, and the local time.
fn ward() -> (Ward, ZonedDateTime) {
    let ward = Ward::open();
    let now: Timestamp =
        ward.cli_json(&["patient", "add", "Patient A"])["admitted"].as_str().unwrap().parse().unwrap();
    (ward, now.to_zoned_datetime(TimeZone::system()))
}

#[test]
fn risky_limits_are_set_with_a_warning() {
    let (ward, _) = ward();
    ward.cli(&["news2", "P001", "--scale", "2"]).assert_exit(0, &["--spo2 88..92"]);
    ward.cli(&["limits", "P001", "--spo2", "58.."]).assert_exit(0, &["SpO2 58..", "dangerous"]);
    assert_eq!(ward.cli_json(&["limits", "P001"])["limits"]["sp_o2"]["range"], "58..");
    assert_eq!(ward.cli(&["limits", "P001", "--hr", "45..130"]).err, "");
}

#[test]
fn a_time_of_day_that_has_just_passed_starts_no_standby() {
    let (ward, now) = ward();
    let [passed, distant] = [-2, 8].map(|hours| (&now + hours.hours()).strftime("%H:%M").to_string());
    let standby = |flags: &[&str]| ward.cli(&[&["patient", "standby", "P001", "--until"], flags].concat());
    let skipped = standby(&[&passed, "--json"]);
    skipped.assert_exit(0, &["standby NOT set"]);
    assert!(skipped.json()["standby_until"].is_null());
    assert!(standby(&[&passed, "--yes"]).text().contains("on standby"));
    standby(&[&distant]).assert_exit(0, &["many hours away"]);
    assert!(standby(&["24h"]).text().contains("(for 24 h)"));
}

#[test]
fn standby_revocation_and_discharge_name_an_unanswered_alarm() {
    let (ward, _) = ward();
    let _wearables = ["W1", "W2", "W3"].map(|name| ward.pair_wearable(name, "P001", &[]));
    ward.cli_json(&["observe", "P001", "--bp", "60/30"]);
    ward.gateway().wait(&json!({"event": "alarm", "priority": "high"}));
    for command in [
        "patient unmonitor p001 etco2",
        "cert revoke W2",
        "provision reset W3",
        "patient standby p001 --until 2h",
        "revoke W1",
        "patient discharge P001 --yes",
    ] {
        ward.cli(&command.split(' ').collect::<Vec<_>>())
            .assert_exit(0, &["ACTIVE ALARM", "clinical alarms stay latched"]);
    }
    ward.cli_json(&["patient", "add", "Patient B"]);
    ward.cli_json(&["observe", "P002", "--bp", "60/30"]);
    let beds = ward.cli(&["patients"]).text();
    assert!(beds.trim_end().ends_with("discharged patients (see gateway alarms): P001"), "{beds}");
}

#[test]
fn child_is_admitted_with_a_warning_and_gets_no_news2() {
    let (ward, now) = ward();
    let born = format!("{}-01-01", now.year() - 3);
    ward.cli(&["patient", "add", "Patient B", "--born", &born]).assert_exit(0, &["limits are for adults"]);
    ward.cli_json(&["observe", "P002", "--temp", "40.5"]);
    let text = ward.cli(&["news2", "P002"]).text();
    assert!(text.contains("40.5") && !text.contains("SCORE") && !text.contains("INCOMPLETE"), "{text}");
}

#[test]
fn reminders_and_unmonitored_signs_need_no_confirmation() {
    let (ward, _) = ward();
    let times = ward.cli_json(&["alarm", "times", "--remind-high", "2m", "--no-data", "1m"]);
    assert_eq!(
        ["remind_high_ms", "remind_medium_ms", "unwatched_ms"].map(|key| times[key].clone()),
        [120_000, 1_800_000, 60_000]
    );
    assert_eq!(ward.cli_json(&["patient", "unmonitor", "P001", "spo2"]), json!(["sp_o2"]));
    for (sign, risk) in [("spo2", "cardiac arrest is NOT detected"), ("hr", "ventricular fibrillation")] {
        ward.cli(&["patient", "unmonitor", "P001", sign]).assert_exit(0, &[risk]);
    }
}

#[test]
fn alarm_lists_name_the_patient_and_report_truncation() {
    let (ward, _) = ward();
    let observed = ward.cli(&["observe", "P001", "--hr", "0", "--resp", "0"]).text();
    assert!(
        observed.contains("HIGH priority: observed HR 0") && observed.contains("RESPOND NOW"),
        "{observed}"
    );
    assert!(ward.cli(&["news2", "P001"]).text().contains("RESPOND NOW"));
    assert!(ward.cli(&["news2"]).text().contains("high-priority alarms for P001"));
    assert!(ward.cli(&["patients"]).text().contains("ALARM P001 Patient A: "));
    let count = ward.cli_json(&["alarms", "--past", "99"]).as_array().unwrap().len();
    for last in [count - 1, count] {
        let command = ["alarms", "--past", &last.to_string()];
        let text = ward.cli(&command).text();
        assert_eq!(
            (text.matches("(P001)").count(), text.contains("older alarms")),
            (last, last < count),
            "{text}"
        );
        assert_eq!(ward.cli_json(&command).as_array().unwrap().len(), last);
    }
}
