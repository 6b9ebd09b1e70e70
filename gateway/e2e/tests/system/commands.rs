//! The command-line behaviour that scripts depend on: JSON fields, exit statuses and messages.

use std::{collections::BTreeSet, process::Command};

use protocol::vitals::KnownQuantity;
use serde_json::{Value, json};

use crate::{
    storage::skipped,
    support::{Program, TestHost, Ward, program::path_of},
};

/// Checks that an object has these fields and no others.
#[track_caller]
fn has_exactly(object: &Value, fields: &str) {
    let found: BTreeSet<&str> = object.as_object().unwrap().keys().map(String::as_str).collect();
    assert_eq!(found, fields.split_whitespace().collect(), "{object:#}");
}

#[track_caller]
fn is_time(value: &Value) {
    let text = value.as_str().unwrap_or_else(|| panic!("{value} is not a time"));
    assert!(text.ends_with('Z') && text.as_bytes().get(10) == Some(&b'T'), "{text} is not an RFC 3339 time");
}

#[test]
fn vitals_and_broadcast_receipts_have_the_expected_fields() {
    let ward = Ward::open();
    let patient = ward.pair("P001", &["--acknowledge"]);
    let wearable = ward.pair_wearable("W1", "P001", &["--speed", "20"]);
    wearable.wait_for("20 samples acknowledged", |line| {
        line["event"] == "acknowledged" && line["seq"].as_u64() >= Some(20)
    });
    let event = ward.gateway().wait(&json!({"event": "vitals", "patient": "P001"}));
    assert_eq!(event["sample"]["simulated"], true);

    let (exit, report) = ward.alert(&["Leave by the east door"]);
    assert_eq!(exit, 0, "{report}");
    has_exactly(
        &report,
        "alert epoch recipients decrypted acknowledged missing p50_ms p99_ms last_ms
         text created expires cancels cancelled_by recorded kind read unread no_computer",
    );
    let counts = [&report["recipients"], &report["decrypted"], &report["missing"]];
    assert_eq!(counts, [&json!(1), &json!(1), &json!([])]);
    assert!(report["epoch"].is_string() && report["p50_ms"].is_u64() && report["p99_ms"].is_u64());
    let alert = &report["alert"];
    let seen = patient.wait(&json!({"event": "alert", "alert": alert, "text": "Leave by the east door"}));
    assert_eq!((&seen["epoch"], &seen["late"]), (&report["epoch"], &json!(false)));
    for stage in ["decrypted", "acknowledged"] {
        patient.wait(&json!({"event": "receipt", "alert": alert, "stage": stage}));
        ward.gateway().wait(&json!({"event": "receipt", "alert": alert, "patient": "P001", "stage": stage}));
    }
    let alerts = ward.cli_json(&["alerts"]);
    assert_eq!((&alerts[0]["alert"], &alerts[0]["acknowledged"]), (alert, &json!(1)));

    let vitals = ward.cli_json(&["vitals", "--patient", "P001", "--last", "5"]);
    let vitals = vitals.as_array().unwrap();
    let numbers: Vec<u64> = vitals.iter().map(|sample| sample["seq"].as_u64().unwrap()).collect();
    assert!(numbers.len() == 5 && numbers.is_sorted_by(|a, b| a > b), "newest first: {numbers:?}");
    for sample in vitals {
        has_exactly(sample, "time received device seq simulated quantities cursor");
        is_time(&sample["time"]);
        is_time(&sample["received"]);
        assert_eq!(sample["simulated"], json!(true));
        for quantity in sample["quantities"].as_array().unwrap() {
            if quantity["reason"].is_null() {
                let label = if quantity["name"] == "rhythm" { " label" } else { "" };
                has_exactly(
                    quantity,
                    &format!("code name unit value text plausible quality method calibration{label}"),
                );
                assert!(quantity["value"].is_number() && quantity["method"].is_string());
            } else {
                has_exactly(quantity, "code name unit reason");
            }
        }
    }
    let names: Vec<&str> = vitals[0]["quantities"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|quantity| quantity["name"].as_str())
        .collect();
    // The wearable measures skin rather than body temperature, and no call for help was made.
    let not_measured = [KnownQuantity::BODY_TEMPERATURE, KnownQuantity::CALL_FOR_HELP];
    for known in KnownQuantity::ALL
        .iter()
        .take_while(|known| **known != KnownQuantity::SYSTOLIC)
        .filter(|known| !not_measured.contains(known))
    {
        assert!(names.contains(&known.name), "{} is not in {names:?}", known.name);
    }

    let patients = ward.cli_json(&["patients"]);
    let row = &patients[0];
    for field in ["id", "connected", "since", "session", "epoch", "last_vitals"] {
        assert!(!row[field].is_null(), "{field} in {row:#}");
    }
    assert_eq!((&row["id"], &row["connected"], &row["away"]), (&json!("P001"), &json!(true), &json!(false)));
    is_time(&row["since"]);
    assert_eq!(row["session"], patient.all(&json!({"event": "session"}))[0]["session"]);
    let wearables = ward.cli_json(&["wearables"]);
    let found = [&wearables[0]["name"], &wearables[0]["patient"], &wearables[0]["connected"]];
    assert_eq!(found, [&json!("W1"), &json!("P001"), &json!(true)]);
    assert_eq!([&wearables[0]["suite"], &wearables[0]["post_quantum"]], [&json!(4), &json!(true)]);

    let status = ward.cli_json(&["status"]);
    let wanted = json!({
        "doctor": "D001", "patients_listen": ward.patients, "wearables_listen": ward.wearables,
        "patients_connected": 1, "patients_paired": 1, "wearables_connected": 1, "wearables_paired": 1,
        "storage": "ok", "refused": 0,
    });
    assert!(crate::support::json_includes(&status, &wanted), "{status:#}");
    assert!(status["samples_stored"].as_u64() >= Some(20) && !status["key_protection"].is_null());
    assert_eq!(ward.cli_json(&["refusals"]), json!([]));

    // The text output shows the same data.
    let output = ward.cli(&["alerts"]).text();
    assert!(output.contains("1 of 1 have read it"), "{output}");
    let output = ward.cli(&["patients"]).text();
    assert!(output.contains("P001") && output.contains("SIMULATED"), "{output}");
}

#[test]
fn exit_status_reflects_delivery_and_usage_errors() {
    let ward = Ward::open();
    let (exit, report) = ward.alert(&["Nobody hears this"]);
    assert_eq!((exit, &report["recipients"], &report["missing"]), (3, &json!(0), &json!([])));

    let present = ward.pair("P001", &[]);
    let absent = ward.pair("P002", &[]);
    absent.signal("TERM");
    absent.end().assert_exit(0, &[]);
    ward.gateway().wait(&json!({"event": "disconnected", "client": "P002"}));
    let (exit, report) = ward.alert(&["Fire"]);
    assert_eq!((exit, &report["recipients"], &report["decrypted"]), (3, &json!(2), &json!(1)));
    assert_eq!(report["missing"][0]["patient"], "P002");
    let reason = report["missing"][0]["reason"].as_str().unwrap();
    assert!(reason.starts_with("not connected since 20"), "{reason}");
    present.wait(&json!({"event": "alert", "text": "Fire"}));

    let output = ward.cli(&["alert", "Only you", "--to", "P001", "--yes"]);
    assert_eq!(output.code, Some(0));
    assert!(output.text().contains("delivered to 1"), "{output:?}");
    ward.cli(&["alert", "x", "--to", "P001,P009", "--yes"]).assert_exit(1, &["unknown patients: P009"]);
    ward.cli(&["alert", "", "--yes"]).assert_exit(64, &["the alert text must be 1 to"]);
    ward.cli(&["alert", &"x".repeat(5_000), "--yes"]).assert_exit(64, &["the alert text must be 1 to"]);
    for wrong in [&["alert"][..], &["pair"], &["vitals"], &["alert", "x", "--wait", "soon"], &["dance"]] {
        assert_eq!(ward.cli(wrong).code, Some(64), "{wrong:?}");
    }
    ward.cli(&["vitals", "--patient", "P009"]).assert_exit(1, &["there is no patient P009"]);
    ward.cli(&["pair", "--wearable", "--patient", "P009"])
        .assert_exit(1, &["there is no patient P009", "gateway patient add"]);
}

#[test]
fn unwritable_output_is_an_error() {
    let ward = Ward::open();
    let patient = ward.pair("P001", &[]);
    let folder = ward.folder();
    let folder = folder.to_str().unwrap();
    let commands: [&[&str]; 4] = [
        &["status", "--data-dir", folder],
        &["vitals", "--patient", "P001", "--data-dir", folder],
        &["alert", "Fire", "--yes", "--data-dir", folder],
        &["selftest"],
    ];
    let onto = |file: &str, arguments: &[&str]| {
        let line = ["-c", &format!("exec \"$0\" \"$@\" >{file}"), &path_of("gateway").display().to_string()]
            .map(str::to_owned);
        let line: Vec<&str> = line.iter().map(String::as_str).chain(arguments.iter().copied()).collect();
        ward.spot.run("sh", &line)
    };
    for (arguments, exit) in commands.into_iter().zip([3, 1, 3, 1]) {
        onto("/dev/full", arguments)
            .assert_exit(exit, &["the output could not be written: No space left on device"]);
        assert_eq!(onto("/dev/null", arguments).code, Some(0), "{arguments:?}");
    }
    // The alert is sent even if its report cannot be written, and the error states that.
    patient.wait(&json!({"event": "alert", "text": "Fire"}));
    onto("/dev/full", commands[2]).assert_exit(3, &["the command succeeded, but"]);
}

#[test]
fn selftest_checks_every_primitive_without_a_gateway() {
    let spot = TestHost::new();
    // The self-test needs about 7 s of CPU, which it shares with the programs of seven other tests.
    let selftest =
        |arguments: &[&str]| spot.start("gateway", arguments).end_within(std::time::Duration::from_mins(4));
    let output = selftest(&["selftest", "--json"]);
    output.assert_exit(0, &[]);
    let report = output.json();
    has_exactly(report, "passed run skipped ms suites operations");
    assert_eq!(report["passed"], true);
    let suites = report["suites"].as_array().unwrap();
    let (mut run, mut skipped, mut names) = (0, 0, BTreeSet::new());
    for suite in suites {
        has_exactly(suite, "name origin used_for sizes run skipped ms failure");
        assert!(suite["run"].as_u64() > Some(0) && suite["failure"].is_null(), "{suite:#}");
        run += suite["run"].as_u64().unwrap();
        skipped += suite["skipped"].as_object().unwrap().values().filter_map(Value::as_u64).sum::<u64>();
        names.insert(suite["name"].as_str().unwrap());
    }
    assert_eq!((report["run"].as_u64(), report["skipped"].as_u64()), (Some(run), Some(skipped)));
    assert!(run > 2000, "{run} vectors");
    for primitive in ["AES-256-GCM", "Ascon-AEAD128", "Ed25519", "X25519", "ElGamal signatures", "SPAKE2"] {
        assert!(names.contains(primitive), "{primitive} is not in {names:?}");
    }
    for operation in report["operations"].as_array().unwrap() {
        has_exactly(operation, "name bytes us");
        assert!(operation["us"].as_f64() > Some(0.0), "{operation}");
    }
    assert!(report["operations"].as_array().is_some_and(|operations| operations.len() > 10));
    assert_eq!(std::fs::read_dir(spot.path()).unwrap().count(), 0, "the self-test must create no files");

    // The text output has one line per suite, followed by the totals.
    let text = selftest(&["selftest"]);
    let lines: Vec<&str> = text.lines.iter().filter_map(Value::as_str).collect();
    let total = lines.iter().position(|line| line.starts_with("total")).unwrap();
    assert_eq!((text.code, total), (Some(0), suites.len() + 1), "{text:?}");
    let sums: Vec<&str> = lines[total].split_whitespace().skip(1).take(2).collect();
    assert_eq!(sums, [run.to_string(), skipped.to_string()]);
}

#[test]
fn commands_without_a_gateway_explain_how_to_start_one() {
    let spot = TestHost::new();
    let commands: [&[&str]; 9] = [
        &["status"],
        &["patients"],
        &["wearables"],
        &["alerts"],
        &["refusals"],
        &["disconnect-all"],
        &["pair", "--patient", "P001"],
        &["alert", "Fire", "--yes"],
        &["vitals", "--patient", "P001"],
    ];
    for arguments in commands {
        spot.run("gateway", arguments)
            .assert_exit(69, &["no gateway is running here; start one with: gateway, or"]);
    }
    spot.run("gateway", &["status", "--id", "D007"])
        .assert_exit(69, &["no gateway is running for D007; start one with: gateway --id D007"]);
    // A stale control socket left by a crash gives the same error.
    let mut ward = Ward::open();
    ward.take_gateway().kill();
    ward.cli(&["status"]).assert_exit(69, &["no gateway is running here"]);
}

#[test]
fn commands_time_out_on_a_frozen_gateway() {
    let ward = Ward::open();
    ward.gateway().signal("STOP");
    let status = ward.spot.start("gateway", &["status"]);
    let alert = ward.spot.start("gateway", &["alert", "Does anybody hear this?", "--yes", "--wait", "1s"]);
    status.end().assert_exit(69, &["does not answer", "restart it"]);
    alert.end().assert_exit(69, &["does not answer", "may have been sent", "gateway alerts"]);
    ward.gateway().signal("CONT");
    ward.cli_json(&["status"]);
}

#[test]
fn ctl_times_out_on_a_frozen_wearable() {
    let spot = TestHost::new();
    let wearable =
        spot.start("wearable", &["--name", "W1", "--headless", "--show-code", "--gateway", "127.0.0.1:1"]);
    wearable.wait(&json!({"event": "code"}));
    let ctl = |words: &[&str]| spot.start("wearable", &[&["ctl", "--name", "W1"], words].concat());
    ctl(&["finger", "off"]).end().assert_exit(0, &[]);
    wearable.signal("STOP");
    let asked = [&["status"][..], &["finger", "on"], &["stop"]].map(ctl);
    asked
        .into_iter()
        .for_each(|ctl| ctl.end().assert_exit(69, &["the wearable is running but does not answer"]));
    wearable.signal("CONT");
    wearable.end().assert_exit(0, &[]);
}

#[test]
fn alert_interrupted_by_a_crash_warns_it_may_have_been_sent() {
    let mut ward = Ward::open();
    let patient = ward.pair("P001", &[]);
    patient.signal("STOP");
    let alert = ward.spot.start("gateway", &["alert", "Sent and not confirmed", "--yes", "--wait", "1m"]);
    ward.gateway().wait(&json!({"event": "alert"}));
    ward.wait_for_journal(&json!({"event": "alert"}));
    ward.take_gateway().kill();
    alert.end().assert_exit(69, &["lost the connection", "may have been sent", "gateway alerts"]);
    patient.signal("CONT");
    ward.start();
    assert_eq!(ward.cli_json(&["alerts"])[0]["text"], "Sent and not confirmed");
}

#[test]
fn commands_need_an_id_only_with_several_gateways() {
    let first = Ward::open();
    assert_eq!(first.cli_json(&["status"])["doctor"], "D001");
    let port = ["--headless", "--listen", "127.0.0.1:0", "--wearable-listen", "127.0.0.1:0"];
    let typo = [&["--id", "D0O1"][..], &port].concat();
    first
        .spot
        .run("gateway", &typo)
        .assert_exit(64, &["no data directory exists for D0O1; available: D001", "--create"]);
    assert!(!first.spot.path().join("gateway-D0O1").exists(), "a mistyped id must not create a gateway");
    let second: Program = first.spot.start("gateway", &[&["--id", "D002", "--create"][..], &port].concat());
    second.wait(&json!({"event": "listening", "doctor": "D002"}));
    first.cli(&["status"]).assert_exit(64, &["several gateways are running; add --id: D001, D002"]);
    assert_eq!(first.cli_json(&["status", "--id", "D002"])["doctor"], "D002");
}

#[test]
fn commands_find_the_right_gateway_in_any_data_directory() {
    // Use a private network namespace, so that commands cannot discover other tests' gateways.
    let ways: [(&[&str], &[&str]); 2] =
        [(&["-n"], &["-n"]), (&["-rn"], &["-U", "-n", "--preserve-credentials"])];
    let works =
        |way: &[&str]| Command::new("unshare").args(way).arg("true").status().is_ok_and(|s| s.success());
    let Some((alone, join)) = ways.into_iter().find(|(way, _)| works(way)) else {
        return skipped();
    };
    let spot = TestHost::new();
    let at = |name: &str| spot.path().join(name).to_str().unwrap().to_owned();
    let (home, gateway) = (format!("HOME={}", at("home")), path_of("gateway"));
    let typed = ["env", "-u", "VITALWARD_HOME", "-u", "XDG_DATA_HOME", &home, gateway.to_str().unwrap()];
    let (service, copy, unused) =
        (at("srv/gateway-D001"), at("copy"), at("home/.local/share/vitalward/gateway-D001"));
    let run = |folder| {
        let any = ["--headless", "--listen", "0.0.0.0:0", "--wearable-listen", "0.0.0.0:0"];
        [&typed[..], &["--id", "D001", "--data-dir", folder], &any].concat()
    };
    let first = spot.start("unshare", &[alone, &run(&service)].concat());
    first.wait(&json!({"event": "listening"}));
    let process = first.id().to_string();
    let there = [&["-t", &process][..], join].concat();
    let run_command = |words: &[&str]| spot.run("nsenter", &[&there[..], &typed, words].concat());
    for words in [&["status", "--json"][..], &["status", "--json", "--id", "D001"]] {
        assert_eq!(run_command(words).json()["data_dir"], *service);
    }
    run_command(&["patient", "add", "A"]).assert_exit(0, &["using the running gateway of D001"]);
    let instead = format!("to use a running one, add --data-dir: {service}");
    run_command(&["status", "--id", "D002"]).assert_exit(69, &["no gateway is running for D002", &instead]);
    run_command(&["status", "--data-dir", &copy]).assert_exit(69, &["no gateway is running with"]);

    let second = spot.start("nsenter", &[&there[..], &run(&copy)].concat());
    second.wait(&json!({"event": "listening"}));
    for words in [&["status"][..], &["status", "--id", "D001"]] {
        let output = run_command(words);
        output.assert_exit(64, &["several gateways are running; add --data-dir: ", &service, &copy]);
    }
    assert_eq!(run_command(&["status", "--json", "--data-dir", &copy]).json()["data_dir"], *copy);
    second.kill();
    assert_eq!(
        run_command(&["status", "--json"]).json()["data_dir"],
        *service,
        "a dead gateway must be ignored"
    );

    // If the id's default data directory exists, `--id` selects that gateway, even when it is stopped.
    std::fs::create_dir_all(unused).unwrap();
    run_command(&["status", "--id", "D001"]).assert_exit(69, &["no gateway is running for D001", &instead]);
}

#[test]
fn flags_override_the_configuration_file() {
    let spot = TestHost::new();
    let file = spot.path().join("settings.toml");
    std::fs::write(&file, "listen = \"127.0.0.1:1\"\nwearable_listen = \"127.0.0.1:0\"\n").unwrap();
    let file = file.to_str().unwrap();
    let line = ["--id", "D001", "--headless", "--config", file];
    let gateway = spot.start("gateway", &[&line[..], &["--listen", "127.0.0.1:0"]].concat());
    let listening = gateway.wait(&json!({"event": "listening"}));
    assert_ne!(listening["patients"], "127.0.0.1:1");
    assert!(!listening["wearables"].as_str().unwrap().ends_with(":7301"), "{listening}");
    std::fs::write(file, "lisen = \"127.0.0.1:0\"").unwrap();
    spot.run("gateway", &line).assert_exit(78, &["settings.toml", "lisen"]);
}
