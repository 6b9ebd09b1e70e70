//! Alarm notifications through a mock Telegram server: accepting and escalating, restarts and delivery failures.

use std::{fs, sync::Arc};

use serde_json::{Value, json};

use crate::{
    stall::disk,
    support::{
        Program, TestHost, Ward,
        telegram::{self, TOKEN, Telegram},
        validators,
    },
};

const ANN: i64 = 11;
const BOB: i64 = 22;

/// Starts the mock Telegram server and returns it with the path of a matching configuration file.
fn bot(spot: &TestHost) -> (Arc<Telegram>, String) {
    let (phones, settings) = (Telegram::start(telegram::handle_request), spot.path().join("ward.toml"));
    fs::write(spot.path().join("token"), format!("{TOKEN}\n")).unwrap();
    fs::write(&settings, format!("[telegram]\ntoken_file = 'token'\napi = '{}'", phones.url)).unwrap();
    (phones, settings.display().to_string())
}

/// Starts a ward with one patient, and Ann and Bob on duty and signed in to Telegram. Creating the returned file
/// simulates a full disk.
fn ward() -> (Ward, Arc<Telegram>, std::path::PathBuf) {
    let spot = TestHost::new();
    let ((phones, settings), (words, switch)) = (bot(&spot), disk(&spot));
    let ward = Ward::launched(spot, &["env", &words[0], &words[1]], &["--config", &settings]);
    ward.cli_json(&["patient", "add", "Jörg Müßig", "--room", "12"]);
    for (nurse, chat) in [("Ann", ANN), ("Bob", BOB)] {
        ward.cli_json(&["staff", "add", nurse, "--role", "nurse"]);
        ward.cli_json(&["duty", nurse, "on"]);
        let added = ward.cli_json(&["channel", "add", nurse, "telegram"]);
        let start = format!("/start {}", added["code"].as_str().unwrap());
        phones.send_text("message", -chat, &start);
        phones.send_text(
            "message",
            chat,
            if chat == ANN { &start } else { start.trim_start_matches("/start ") },
        );
        phones.wait_for_message(chat, &format!("signed in as {nurse}"));
        phones.send_text("message", chat + 1, &start);
        phones.wait_for_message(chat + 1, "wrong, already used or expired");
    }
    (ward, phones, switch.with_extension("full"))
}

/// Pairs a patient client and calls for help from it.
fn call_for_help(ward: &Ward) -> Program {
    let code = ward.code(&["--patient", "P001"]);
    let line = ward.patient_line("P001", &["--pair", &code, "--create"]);
    let mut patient = Program::interactive(ward.spot.command("patient", &line));
    crate::support::ward::wait_for_group_key(&patient);
    patient.type_line("help");
    patient
}

fn step(step: &str, who: &str) -> Value {
    json!({"event": "alarm", "step": step, "who": who, "channel": "telegram"})
}

/// Asserts that no API limit was exceeded and no token or patient name leaked. Prints all messages with `--nocapture`.
#[expect(clippy::print_stdout, reason = "prints the messages for review")]
fn assert_no_leaks_or_violations(mut ward: Ward, phones: &Telegram) {
    let output = ward.take_gateway().kill();
    assert!(!format!("{output:?}").contains("token_of_a_story"), "{output:?}");
    let (broken, messages) = phones.with(|state| (state.broken.clone(), state.messages.clone()));
    assert_eq!(broken, [""; 0]);
    for message in messages {
        println!("--- {}\n{}", message.chat, message.text);
        assert!(!message.text.contains("Müßig") && message.chat > 0);
    }
}

/// Type-checks the traffic against third-party Bot API types. Returns the errors, or `None` if the tools are missing.
fn type_check(spot: &TestHost, traffic: &[(String, Value)]) -> Option<String> {
    let (tools, file) = (validators()?, spot.path().join("traffic.ts"));
    let lines = traffic.iter().map(|(kind, value)| format!("({value}) satisfies {kind};"));
    let head = format!("import type {{ Opts, Update }} from '{tools}/node_modules/@grammyjs/types/mod';");
    fs::write(&file, Vec::from_iter([head].into_iter().chain(lines)).join("\n")).unwrap();
    let flags = ["--noEmit", "--strict", "--skipLibCheck", "--lib", "es2020", file.to_str().unwrap()];
    let output = spot.run(&format!("{tools}/node_modules/.bin/tsc"), &flags);
    assert_eq!(output.code == Some(0), output.text().trim().is_empty(), "{output:?}");
    Some(output.text().trim().to_owned())
}

#[test]
fn demo_alarm_can_be_accepted_in_telegram() {
    let spot = TestHost::new();
    let (phones, settings) = bot(&spot);
    let flags = ["--json", "--patients", "1", "--seconds", "3", "--phone", &settings];
    let demo = spot.start("demo", &flags);
    let code = demo.wait(&json!({"event": "chat_invited"}))["code"].clone();
    phones.send_text("message", BOB, &format!("/start {}", code.as_str().unwrap()));
    let alarm =
        phones.wait_for_message(BOB, "!!! room 1, P.1. (P001): NO HEARTBEAT (SIMULATED)\nPlease respond");
    let taken = json!({"from": "gateway", "event": "alarm", "with": "taken", "by": "Nurse B"});
    assert!(demo.all(&taken).is_empty());
    assert_eq!(phones.press_button(BOB, BOB, &alarm.buttons[0]), "Accepted by you.");
    demo.wait(&taken);
    demo.end().assert_exit(0, &[]);
}

#[test]
fn alarm_reaches_phone_in_5_s_and_is_accepted_on_a_full_disk() {
    let (ward, phones, full) = ward();
    let mut screen = Program::interactive(ward.spot.command("gateway", &["console", "--plain"]));
    let stops = ward.spot.path().join("stops.toml");
    let scenario =
        "format = 'vitalward-scenario 1'\ntitle = 'Stop'\n[[timeline]]\nat = 1\ndo = 'heart stop'\n";
    fs::write(&stops, scenario).unwrap();
    let _wearable = ward.pair_wearable("W1", "P001", &["--scenario", stops.to_str().unwrap()]);
    fs::write(&full, "").unwrap();
    let first =
        phones.wait_for_message(ANN, "!!! room 12, J.M. (P001): NO HEARTBEAT (SIMULATED)\nPlease respond");
    assert!(first.rang);
    assert_eq!(phones.press_button(ANN, ANN, &first.buttons[1]), "Escalated. Asking Bob.");
    let second = phones.wait_for_message(BOB, "NO HEARTBEAT");
    // These presses must fail: a colleague's button, a group chat, an unknown user and forged button data.
    assert!(phones.press_button(ANN, ANN, &second.buttons[0]).starts_with("Nothing was done"));
    assert!(phones.press_button(-5, BOB, &second.buttons[0]).contains("not signed in"));
    assert!(phones.press_button(99, 99, &second.buttons[0]).contains("not signed in"));
    assert!(phones.press_button(BOB, BOB, "take:1").starts_with("Nothing was done"));
    assert_eq!([(); 2].map(|()| phones.press_button(BOB, BOB, &second.buttons[0])), ["Accepted by you."; 2]);
    assert_eq!(phones.press_button(ANN, ANN, &first.buttons[0]), "Accepted by Bob.");
    let edited = phones.wait_for_message(ANN, "Accepted by Bob: room 12, J.M. (P001): NO HEARTBEAT");
    assert_eq!((edited.id, edited.buttons.len()), (first.id, 0));
    fs::remove_file(full).unwrap();
    let alarm = &ward.cli_json(&["alarms"])[0];
    assert_eq!(alarm["owner"], "Bob");
    screen.type_line("");
    screen.wait_for("the alarm's owner", |line| {
        line.as_str().is_some_and(|line| line.contains("accepted by Bob"))
    });
    ward.wait_for_journal(&step("told", "Bob"));
    let shown = ward.cli_json(&["alarm", "show", &alarm["alarm"].to_string()]);
    let began: jiff::Timestamp = shown["history"][0]["time"].as_str().unwrap().parse().unwrap();
    let took = first.at.abs_diff(began.as_millisecond().unsigned_abs());
    println!(
        "on the phone after {took} ms\n{}",
        ward.cli(&["alarm", "show", &alarm["alarm"].to_string()]).text()
    );
    assert!(took < 5_000);

    for (command, part) in [("/status", "1 of 1 devices"), ("/bed 12", " old)"), ("/log", "accepted by Bob")]
    {
        phones.send_text("message", BOB, command);
        phones.wait_for_message(BOB, part);
    }
    ward.wait_for_journal(
        &json!({"event": "read", "what": "vitals", "patient": "P001", "by": {"person": "Bob"}}),
    );
    phones.send_text("message", ANN, "/help");
    phones.wait("help", |state| {
        (state.messages.iter().filter(|one| one.text.contains("signed in as Ann")).count() == 2).then_some(())
    });
    phones.send_text("edited_message", ANN, "/status");
    phones.wait_for_message(ANN, "Edited messages are ignored");
    ward.cli_json(&["patient", "add", "Other Person", "--room", "13"]);
    ward.pair_wearable("W2", "P002", &[]).kill();
    ward.cli_json(&["access", "grant", "Bob", "P002"]);
    ward.cli_json(&["access", "duty", "P002", "off"]);
    phones.send_text("message", ANN, "/bed 13");
    phones.wait_for_message(ANN, "no such bed, or you do not have access");

    let traffic = phones.with(|state| state.traffic.clone());
    assert_eq!(type_check(&ward.spot, &traffic).unwrap_or_default(), "");
    let misspelt =
        ("Opts<never>['sendMessage']".into(), json!({"chat_id": 1, "text": "", "protected": true}));
    assert!(type_check(&ward.spot, &[misspelt]).is_none_or(|output| output.contains("'\"protected\"'")));
    assert_no_leaks_or_violations(ward, &phones);
}

#[test]
fn restart_renews_buttons_silently_and_removed_staff_lose_them() {
    let (mut ward, phones, _) = ward();
    phones.with(|state| state.retry_after = Some(2));
    let mut patient = call_for_help(&ward);
    let before = phones.wait_for_message(ANN, "CALLS FOR HELP");
    ward.wait_for_journal(&step("told", "Ann"));
    // Wait for an unrelated write to commit, which ensures that the Telegram chat's state is stored before the crash.
    ward.cli_json(&["clinic", "--name", "West"]);
    ward.crash_and_restart();
    assert!(phones.press_button(ANN, ANN, &before.buttons[0]).contains("this button has expired"));
    let renewed = |state: &mut telegram::State| {
        Some(state.messages[before.id - 1].buttons.clone()).filter(|now| *now != before.buttons)
    };
    let buttons = phones.wait("new buttons", renewed);
    ward.cli_json(&["staff", "remove", "Ann", "--yes"]);
    ward.cli_json(&["staff", "add", "Ann", "--role", "nurse", "--again"]);
    assert!(phones.press_button(ANN, ANN, &buttons[0]).contains("not signed in"));
    let bobs = phones.wait_for_message(BOB, "CALLS FOR HELP");
    assert_eq!(phones.press_button(BOB, BOB, &bobs.buttons[0]), "Accepted by you.");
    patient.wait(&json!({"event": "help", "state": "coming", "by": "Bob"}));
    patient.type_line("over");
    assert!(phones.wait_for_message(BOB, "Resolved: ").buttons.is_empty());
    assert_eq!(phones.press_button(BOB, BOB, &bobs.buttons[1]), "This alarm is closed.");
    assert_eq!(phones.with(|state| state.messages.iter().filter(|one| one.rang).count()), 2);
    assert_no_leaks_or_violations(ward, &phones);
}

#[test]
fn failed_notification_is_reported_while_the_alarm_escalates() {
    let (ward, phones, _) = ward();
    ward.cli_json(&["alarm", "times", "--next", "3s"]);
    phones.with(|state| state.blocked.push(ANN));
    let _patient = call_for_help(&ward);
    assert!(ward.gateway().wait(&step("not_told", "Ann"))["why"].as_str().unwrap().contains("blocked"));
    phones.press_button(BOB, BOB, &phones.wait_for_message(BOB, "CALLS FOR HELP").buttons[0]);
    for arguments in [&["status"][..], &["channel", "list"], &["channel", "test", "Ann"]] {
        let output = ward.cli(arguments).text();
        println!("{output}");
        assert!(output.contains("Ann's telegram") && output.contains("unblock"), "{output}");
    }
    phones.with(|state| state.blocked.clear());
    assert!(!phones.wait_for_message(ANN, "You missed 1 alarm on this channel").rang);
    assert_eq!(ward.cli_json(&["channel", "test", "ann"])[0]["confirmed"], true);
    for (code, advice) in [(401, "the token is wrong"), (409, "a bot of its own")] {
        phones.with(|state| state.fails = Some(code));
        let output = ward.cli(&["channel", "test", "telegram"]);
        assert!(
            output.code == Some(1) && output.text().contains(advice) && output.text().contains("[secret]"),
            "{output:?}"
        );
    }
    ward.gateway().wait(&json!({"event": "channel", "channel": "telegram", "step": "down"}));
    phones.with(|state| state.fails = None);

    // A flood from unknown chats must neither fill the journal nor block staff commands.
    (1_000..1_200).for_each(|chat| phones.send_text("message", chat, "/start AAAA-AAAA-AAAA"));
    phones.send_text("message", BOB, "/status");
    phones.wait_for_message(BOB, "Accepted by you");
    phones.wait_for_message(BOB, "devices connected");
    let refused = json!({"event": "refused"});
    (0..10).for_each(|_| drop(ward.gateway().wait(&refused)));
    assert_eq!(ward.gateway().all(&refused).len(), 10);
    assert_no_leaks_or_violations(ward, &phones);
}

#[test]
fn stored_bot_works_after_a_restore() {
    let mut ward = Ward::open();
    let (phones, stick) = (Telegram::start(telegram::handle_request), ward.spot.path().join("stick"));
    let values = json!({"token": TOKEN, "api": phones.url});
    ward.request(&json!({"verb": "configure_service", "kind": "telegram", "values": values}));
    ward.cli_json(&["staff", "add", "Ann", "--role", "nurse"]);
    fs::create_dir(&stick).unwrap();
    ward.cli_json(&["backup", stick.to_str().unwrap()]);
    let words = ward.cli_json(&["recovery-key"])["words"].as_str().unwrap().to_owned();
    ward.take_gateway().kill();
    fs::remove_dir_all(ward.folder()).unwrap();
    crate::restore::start_restore(&ward, &words, &[]).end().assert_exit(0, &[]);
    ward.start();

    let added = ward.cli_json(&["channel", "add", "Ann", "telegram"]);
    phones.send_text("message", ANN, &format!("/start {}", added["code"].as_str().unwrap()));
    phones.wait_for_message(ANN, "signed in as Ann");
}
