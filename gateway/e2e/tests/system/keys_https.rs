//! Key management over HTTPS with bearer tokens, for each role.

use serde_json::json;

use crate::support::{
    Ward,
    hospital::{Device, key_file},
    https::{Https, WEB, token},
};

#[test]
fn only_technicians_and_administrators_can_manage_keys() {
    let ward = Ward::open_with(&WEB);
    let https = Https::to(&ward);
    for (n, role) in ["technician", "administrator", "doctor", "nurse"].into_iter().enumerate() {
        let (token, may) = (token(&ward, role, "1h"), n < 2);
        let (made, brought) = (Device::new(n), Device::new(10 + n));
        let ask = |operation: &str, fields| {
            let (status, body) = https.post(&format!("/api/keys_{operation}"), &token, fields);
            assert_eq!(status, if may { 200 } else { 403 }, "{role} {operation}: {body}");
            body
        };
        let (named, file) = (json!({"devices": [made.name()]}), json!({"keys": key_file(&[&brought])}));
        let [first, second, exported] = ["provision", "rotate", "export"]
            .map(|operation| ask(operation, &named)[made.name()]["key"].clone());
        let revoked = ask("revoke", &named);
        ask("import", &file);
        let (status, listed) = https.post("/api/keys", &token, &json!({}));
        assert_eq!((status, listed.as_array().unwrap().len()), (200, if n == 0 { 2 } else { 4 }));
        assert!(!listed.to_string().contains(&hex::encode(brought.key.expose())));
        if may {
            assert!(first != second && second == exported && revoked[0]["status"] == "revoked");
            ward.wait_for_journal(&json!({"event": "key", "step": "revoked", "device": made.name()}));
        }
    }
}

#[test]
fn token_can_change_only_keys_and_only_as_a_bearer() {
    let ward = Ward::open_with(&WEB);
    let (https, token) = (Https::to(&ward), token(&ward, "administrator", "1h"));
    let (_, body) = https.post("/api/add_staff", &token, &json!({"name": "A", "role": "nurse"}));
    assert_eq!(body["code"], "show_again");
    assert_eq!(https.post("/api/keys", &token, &json!({})).0, 200);
    assert_eq!(
        https.post("/api/keys", "", &json!({})).0,
        401,
        "a bearer request must not create a session cookie"
    );
    assert_eq!(https.post("/enter", "", &json!({"token": token})).0, 200);
    assert_eq!(https.post("/api/keys_export", "", &json!({"devices": []})).1["code"], "show_again");
    ward.cli_json(&["token", "revoke", "1"]);
    assert_eq!(https.post("/api/keys", &token, &json!({})).0, 401);
}
