//! Tests the patient access matrix for every role, through every interface.

use base64::{Engine, engine::general_purpose::STANDARD};
use futures_util::StreamExt;
use gateway_model::{control, event::WardEvent};
use host::control::ControlHandler;
use protocol::help::Help;
use tokio::net::UnixStream;

use super::*;

/// Expected access by role: `b` bed, `f` FHIR, `c` conversation, `g` may grant access. The columns are patients P001 to
/// P005.
const MATRIX: &str = "
                   ward given emergency alarm other
    doctor         bfcg bfcg  bfc       b     -
    nurse          bfc  bfc   bfc       b     -
    technician     bf   bf    -         -     -
    administrator  bfg  bfg   g         g     g
    token          bf   bf    -         b     -";
const ALL: [usize; 5] = [1, 2, 3, 4, 5];

/// Builds the ward for the access matrix, and a doctor's token. Patient `n` is named `NAMEn`, and has the message
/// `WORDSn` with the attachment `FILEn`.
async fn divided_ward(folder: &Path) -> (Arc<Api>, String) {
    let api = Arc::new(api(folder).await);
    let roles = Role::OF_STAFF.map(|role| [role.to_string(), role.to_string()]);
    for [name, role] in roles.iter().chain([&["other".to_owned(), "doctor".to_owned()]]) {
        execute_as_owner(&api, json!({ "verb": "add_staff", "name": name, "role": role, "pin": "4071" }))
            .await;
    }
    execute_as_owner(&api, json!({ "verb": "duty", "name": "nurse", "on": true })).await;
    let token =
        execute_as_owner(&api, json!({ "verb": "create_token", "role": "doctor", "valid_ms": 3_600_000 }))
            .await;
    for n in ALL {
        let (patient, data) = (format!("P00{n}"), STANDARD.encode(format!("FILE{n}")));
        let person = json!({ "name": format!("NAME{n}"), "notes": format!("NAME{n}") });
        execute_as_owner(&api, json!({ "verb": "admit", "person": person })).await;
        execute_as_owner(
            &api,
            json!({ "verb": "observe", "patient": patient, "observation": { "temperature": 37 } }),
        )
        .await;
        execute_as_owner(&api, json!({ "verb": "attach", "patient": patient, "id": MESSAGE, "size": 5, "offset": 0, "data": data })).await;
        let text = format!("WORDS{n}");
        execute_as_owner(&api, json!({ "verb": "message", "patient": patient, "id": MESSAGE, "text": text, "attachment": "a.txt" })).await;
        if n > 1 {
            execute_as_owner(&api, json!({ "verb": "grant_access", "name": "other", "patient": patient }))
                .await;
            // The nurse sees P004 because she is on duty, and the doctor because of the alarm.
            execute_as_owner(&api, json!({ "verb": "duty_access", "patient": patient, "allowed": n == 4 }))
                .await;
        }
    }
    for name in ["doctor", "nurse", "technician", "administrator", "Token 1"] {
        execute_as_owner(&api, json!({ "verb": "grant_access", "name": name, "patient": "P002" })).await;
    }
    for name in ["doctor", "nurse"] {
        let reason = json!({ "verb": "emergency_access", "patient": "P003", "reason": "found on the floor" });
        at_socket(&api, &json!({ "name": name, "pin": "4071" }), reason).await.unwrap();
    }
    // Give P005 a past, resolved alarm.
    api.ward.monitoring().handle_help(&"P005".parse().unwrap(), Help { is_needed: true, ms_ago: 0 });
    execute_as_owner(&api, json!({ "verb": "take_alarm", "alarm": 1, "name": "nurse" })).await;
    execute_as_owner(&api, json!({ "verb": "discharge", "patient": "P005" })).await;
    execute_as_owner(&api, json!({ "verb": "admit", "patient": "P005", "person": { "name": "NAME5" } }))
        .await;
    api.ward.monitoring().handle_help(&"P004".parse().unwrap(), Help { is_needed: true, ms_ago: 0 });
    api.ward.write_journal().await.unwrap();
    (api, token["token"].as_str().unwrap().into())
}

fn asked(login: &Value, mut request: Value) -> (control::ControlRequest, tokio::net::unix::UCred) {
    request["login"] = login.clone();
    (serde_json::from_value(request).unwrap(), UnixStream::pair().unwrap().0.peer_cred().unwrap())
}

async fn at_socket(api: &Api, login: &Value, request: Value) -> Result<Value, host::exit::ExitError> {
    let (asked, caller) = asked(login, request);
    ControlHandler::carry_out(api, asked, &caller).await
}

/// The first ward snapshot that a console with this login receives, as JSON.
async fn watched(api: &Api, login: &Value) -> String {
    let (asked, caller) = asked(login, json!({ "verb": "watch", "picture": true }));
    let (mut filter, mut events) = (api.may_watch(&asked, &caller).await.unwrap(), api.subscribe(&asked));
    loop {
        if let Some(Ok(picture)) = filter(events.recv().await.unwrap())
            .filter(|event| matches!(event, WardEvent::Picture(_)))
            .map(|event| serde_json::to_string(&event))
        {
            return picture;
        }
    }
}

impl Browser {
    /// Fetches a body, or a stream up to its first snapshot; `None` if access is denied.
    async fn text(&self, path: &str) -> Option<String> {
        let ends = ConnectionInfo {
            source: "127.0.0.1".parse().unwrap(),
            local: HERE.parse().unwrap(),
            is_known: Arc::default(),
        };
        let request = Request::get(path).extension(ends).header(HOST, HERE).header(COOKIE, &self.cookie);
        let response = self.routes.clone().oneshot(request.body(Body::empty()).unwrap()).await.unwrap();
        if [StatusCode::FORBIDDEN, StatusCode::UNAUTHORIZED].contains(&response.status()) {
            return None;
        }
        assert_eq!(response.status(), StatusCode::OK, "{path}");
        let (mut parts, mut text) = (response.into_body().into_data_stream(), String::new());
        while !text.contains("\"event\":\"picture\"")
            && let Some(part) = parts.next().await
        {
            text += &String::from_utf8_lossy(&part.unwrap());
        }
        Some(text)
    }
}

#[tokio::test]
async fn receipt_proof_requires_access_to_all_patients() {
    let folder = tempfile::tempdir().unwrap();
    let (api, _) = divided_ward(folder.path()).await;
    let proof = json!({ "verb": "proof", "alert": "0190" });
    let refusal = at_socket(&api, &json!({ "name": "nurse", "pin": "4071" }), proof).await.unwrap_err();
    assert_eq!(refusal.code(), Some("no_access"));
}

#[tokio::test]
async fn every_interface_enforces_the_access_matrix() {
    let folder = tempfile::tempdir().unwrap();
    let (api, token) = divided_ward(folder.path()).await;
    let pictures = tokio::spawn({
        let api = Arc::clone(&api);
        async move { api.publish_snapshots().await }
    });
    for line in MATRIX.lines().skip(2) {
        let line: Vec<&str> = line.split_whitespace().collect();
        let who = line[0];
        let login =
            if who == "token" { json!({ "token": token }) } else { json!({ "name": who, "pin": "4071" }) };
        let mut browser = Browser::new(&api);
        assert_eq!(browser.post("/enter", &login).await.0, StatusCode::OK);
        let mut lists = vec![watched(&api, &login).await];
        for path in ["/live", "/handover?hours=1"] {
            lists.push(browser.text(path).await.unwrap());
        }
        for operation in ["people", "news2", "access"] {
            lists.push(browser.post(&format!("/api/{operation}"), &json!({})).await.1.to_string());
            lists.push(at_socket(&api, &login, json!({ "verb": operation })).await.unwrap().to_string());
        }
        let as_fhir = browser.text("/fhir/Patient").await.unwrap();
        for (n, may) in ALL.into_iter().zip(&line[1..]) {
            let (patient, case) = (format!("P00{n}"), format!("{who} and P00{n}"));
            let [bed, fhir, conversation, give] = ['b', 'f', 'c', 'g'].map(|letter| may.contains(letter));
            for list in &lists {
                assert_eq!(list.contains(&format!("NAME{n}")), bed, "{case}: {list}");
                assert!(!list.contains("WORDS"), "{list}");
            }
            assert_eq!(lists[1].contains(&format!("{patient}\",\"")), bed, "{case}: past events");
            for path in ["/chart.svg?width=300&height=300&", "/vitals.csv?"] {
                assert_eq!(
                    browser.text(&format!("{path}patient={patient}&since=0&until=9000")).await.is_some(),
                    bed,
                    "{case}"
                );
            }
            assert_eq!(as_fhir.contains(&format!("NAME{n}")), fhir, "{case}");
            for path in ["Patient/", "Observation?patient=", "Communication?subject=", "Device?patient="] {
                assert_eq!(
                    browser.text(&format!("/fhir/{path}{patient}")).await.is_some(),
                    fhir,
                    "{case}: {path}"
                );
            }
            if !bed && !["technician", "administrator"].contains(&who) {
                assert_eq!(browser.text(&format!("/invitation?patient={patient}")).await, None, "{case}");
            }
            let record = browser.text(&format!("/record?patient={patient}")).await;
            assert!(
                record.as_ref().is_none_or(|text| bed && text.contains("WORDS") == conversation),
                "{case}: {record:?}"
            );
            assert_eq!(record.is_some(), fhir && !["technician", "token"].contains(&who), "{case}");
            let file = browser.text(&format!("/attachment?patient={patient}&message=1")).await;
            assert_eq!(file, conversation.then(|| format!("FILE{n}")), "{case}");
            let listed = at_socket(&api, &login, json!({ "verb": "conversations" })).await;
            assert_eq!(
                listed.is_ok_and(|listed| listed.to_string().contains(&patient)),
                conversation,
                "{case}"
            );
            let operations = [
                ("person", bed),
                ("vitals", bed),
                ("limits", bed),
                ("trend", bed),
                ("messages", conversation),
                ("attachment", conversation),
                ("message", conversation),
                ("attach", conversation),
                ("withdraw", conversation),
                ("needs_no_answer", conversation),
                ("grant_access", give),
                ("revoke_access", give),
            ];
            for (operation, is_allowed) in operations {
                let mut fields = fields(operation);
                // Case and whitespace in the id must not affect the access check.
                fields["patient"] = format!(" {} ", patient.to_lowercase()).into();
                if operation == "withdraw" {
                    // A doctor would withdraw message 1, which the other roles must still be able to read.
                    fields["message"] = 99.into();
                }
                let (status, body) = browser.post(&format!("/api/{operation}"), &fields).await;
                assert_eq!(
                    ![StatusCode::FORBIDDEN, StatusCode::UNAUTHORIZED].contains(&status),
                    is_allowed,
                    "{case}, {operation}: {body}"
                );
                if ["person", "messages", "grant_access"].contains(&operation) {
                    fields["verb"] = operation.into();
                    let refusal = at_socket(&api, &login, fields).await.err();
                    let is_refused =
                        refusal.is_some_and(|stop| matches!(stop.code(), Some("no_access" | "not_allowed")));
                    assert_eq!(!is_refused, is_allowed, "{case}, {operation} at the socket");
                }
            }
        }
    }
    pictures.abort();
}

#[tokio::test]
async fn no_operation_reads_or_changes_an_inaccessible_patient() {
    let folder = tempfile::tempdir().unwrap();
    let (api, _) = divided_ward(folder.path()).await;
    let offer =
        json!({ "verb": "pair", "kind": "patient", "patient": "P005", "replace": false, "code": null });
    let code = execute_as_owner(&api, offer).await["code"].as_str().unwrap().to_owned();
    let before = execute_as_owner(&api, json!({ "verb": "person", "patient": "P005" })).await;
    for role in Role::OF_STAFF {
        let mut browser = Browser::new(&api);
        browser.post("/enter", &json!({ "name": role.to_string(), "pin": "4071" })).await;
        // Skip `open_access` for administrators, who may grant access to any patient.
        for operation in operation_names()
            .into_iter()
            .filter(|operation| operation != "open_access" || role != Role::Administrator)
        {
            let mut named = fields(&operation);
            named["patient"] = "P005".into();
            if operation == "revoke_access" {
                named["name"] = "nurse".into();
            }
            let more = [
                json!({ "all": true }),
                json!({ "past": 9 }),
                json!({ "alarm": 1 }),
                json!({ "patients": ["P005"], "since_ms": api.now().wall.0 }),
            ];
            let with_since = |mut fields: Value| {
                fields
                    .get_mut("since_ms")
                    .into_iter()
                    .for_each(|since| *since = (api.now().wall.0 - 9_000).into());
                fields
            };
            for fields in [with_since(fields(&operation)), named]
                .into_iter()
                .chain(more)
                .filter(|fields| fields["patient"] != "P001")
            {
                let body = browser.post(&format!("/api/{operation}"), &fields).await.1.to_string();
                assert!(
                    !role.is_clinical() || !body.contains(&code),
                    "{role} {operation}: a leaked pairing code allows impersonating the patient"
                );
                assert!(
                    !body.contains("NAME5") && !body.contains("WORDS"),
                    "{role} {operation} {fields}: {body}"
                );
            }
        }
    }
    api.ward.write_journal().await.unwrap();
    let journal = execute_as_owner(&api, json!({ "verb": "journal", "last": 9_999 })).await;
    for role in Role::OF_STAFF {
        let is_refusal = |row: &Value| {
            row["step"] == "refused" && row["patient"] == "P005" && row["by"]["person"] == role.to_string()
        };
        assert!(journal.as_array().unwrap().iter().any(is_refusal), "{role}");
    }
    let mut after = execute_as_owner(&api, json!({ "verb": "person", "patient": "P005" })).await;
    assert_eq!(
        after["wearables"].take(),
        json!(["h_p"]),
        "a technician may assign a device by patient id alone"
    );
    after["wearables"] = json!([]);
    assert_eq!(after, before);
}

#[tokio::test]
async fn documents_are_served_as_sandboxed_downloads() {
    let folder = tempfile::tempdir().unwrap();
    let mut browser = Browser::new(&divided_ward(folder.path()).await.0);
    browser.post("/enter", &json!({ "name": "nurse", "pin": "4071" })).await;
    let (_, headers, _) = browser.send(Method::GET, "/attachment?patient=P001&message=1", "", HERE, "").await;
    let said = [
        "content-type",
        "content-disposition",
        "x-content-type-options",
        "cache-control",
        "content-security-policy",
    ];
    assert_eq!(
        said.map(|name| headers[name].to_str().unwrap()),
        ["text/plain; charset=utf-8", "attachment; filename*=UTF-8''a.txt", "nosniff", "no-store", "sandbox"]
    );
}

#[tokio::test]
async fn large_ward_stream_omits_inaccessible_beds_and_samples() {
    let folder = tempfile::tempdir().unwrap();
    let (api, _) = divided_ward(folder.path()).await;
    for _ in 0..60 {
        execute_as_owner(&api, json!({ "verb": "admit", "person": { "name": "A" } })).await;
    }
    execute_as_owner(&api, json!({ "verb": "grant_access", "name": "other", "patient": "P030" })).await;
    let (asked, caller) =
        asked(&json!({ "name": "doctor", "pin": "4071" }), json!({ "verb": "watch", "picture": true }));
    let (mut filter, mut events) = (api.may_watch(&asked, &caller).await.unwrap(), api.subscribe(&asked));
    let mut parts = gateway_model::event::SnapshotAssembler::default();
    let whole = async {
        loop {
            if let Some(WardEvent::Picture(picture)) =
                filter(events.recv().await.unwrap()).and_then(|event| parts.join(event))
            {
                break picture.take().unwrap();
            }
        }
    };
    tokio::select! {
        picture = whole => assert_eq!(picture.patients.len(), 63),
        () = api.publish_snapshots() => unreachable!(),
    }
    let sample =
        json!({ "time": null, "received": "", "device": "", "seq": 1, "simulated": true, "quantities": [] });
    let mut is_delivered = |patient: &str| {
        let vitals =
            json!({ "event": "vitals", "patient": patient, "device": "", "sample": sample, "count": 1 });
        filter(serde_json::from_value(vitals).unwrap()).is_some()
    };
    assert_eq!(["P002", "P030"].map(&mut is_delivered), [true, false]);
}

#[tokio::test]
async fn waveforms_require_access_to_the_patient() {
    let folder = tempfile::tempdir().unwrap();
    let (api, _) = divided_ward(folder.path()).await;
    let session = gateway_ward::fixtures::admitted(&api.ward, "ABC-DEF-GH2").await;
    let (device, login) = (session.client.to_string(), json!({ "name": "nurse", "pin": "4071" }));
    let (asked, caller) = asked(&login, json!({ "verb": "watch", "signals_of": device }));
    let mut filter = api.may_watch(&asked, &caller).await.unwrap();
    let signal = json!({
        "event": "waveform", "device": device, "signal": "ecg", "boot": "1", "first": 0, "time": null,
        "rate_hz": 1, "scale": 1, "unit": "mV", "simulated": true, "samples": [],
    });
    for is_theirs in [true, false] {
        let ask = json!({ "verb": "waveform", "name": device, "signal": "ecg", "seconds": 1 });
        assert_eq!(at_socket(&api, &login, ask).await.is_ok(), is_theirs);
        assert_eq!(filter(serde_json::from_value(signal.clone()).unwrap()).is_some(), is_theirs);
        execute_as_owner(&api, json!({ "verb": "grant_access", "name": "other", "patient": "P001" })).await;
        execute_as_owner(&api, json!({ "verb": "duty", "name": "nurse", "on": false })).await;
    }
}

#[tokio::test]
async fn handover_lists_scores_once_and_only_accessible_discharges() {
    let folder = tempfile::tempdir().unwrap();
    let (api, _) = divided_ward(folder.path()).await;
    execute_as_owner(
        &api,
        json!({ "verb": "observe", "patient": "P001", "observation": { "systolic": 85 } }),
    )
    .await;
    execute_as_owner(&api, json!({ "verb": "message", "patient": "P001", "text": "Stop the tablets", "id": "07070707-0707-4707-8707-070707070707" })).await;
    for patient in ["P002", "P005"] {
        execute_as_owner(&api, json!({ "verb": "discharge", "patient": patient })).await;
    }
    let mut browser = Browser::new(&api);
    browser.post("/enter", &json!({ "name": "nurse", "pin": "4071" })).await;
    let page = browser.text("/handover?hours=1").await.unwrap();
    assert!(page.contains("The patient has not read the clinic") && !page.contains("tablets"), "{page}");
    let (here, left) = page.split_once("Discharged during this time").unwrap();
    let here = here.split_once("<section>").unwrap().1;
    assert_eq!(here.matches("NEWS2 3").count() + here.matches("NEWS2 at least 3").count(), 1, "{here}");
    assert!(left.contains("NAME2") && !left.contains("NAME1") && !page.contains("NAME5"), "{left}");
}

#[tokio::test]
async fn receipts_name_only_accessible_patients() {
    let folder = tempfile::tempdir().unwrap();
    let (api, _) = divided_ward(folder.path()).await;
    let mut report = gateway_model::fixtures::report(2, &[]);
    report.read = vec!["P002".into(), "P005".into()];
    let (_, caller) = asked(&Value::Null, json!({ "verb": "status" }));
    let nurse = control::Login::Pin { name: "nurse".into(), pin: "4071".into() };
    let nurse = api.who(&caller, Some(&nurse)).await.unwrap();
    assert_eq!(api.filter_report(&nurse, report).read, ["P002"]);
}
