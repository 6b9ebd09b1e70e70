//! A client that is generated from `/openapi.json` works without patches.

use std::fs;

use serde_json::json;

use crate::{
    predict::python,
    support::{
        Ward,
        https::{Https, WEB, token},
    },
};

#[test]
fn generated_client_signs_in_observes_and_alerts() {
    let ward = Ward::open_with(&WEB);
    let _patient = ward.pair("P001", &[]);
    let wearable = ward.pair_wearable("W1", "P001", &[]);
    wearable.wait(&json!({"event": "acknowledged"}));
    let (_, document) = Https::to(&ward).curl("/openapi.json", &token(&ward, "doctor", "1h"), &[]);
    fs::write(ward.spot.path().join("openapi.json"), document).unwrap();
    let (doctor, web) =
        (ward.cli_json(&["staff", "add", "Doctor A", "--role", "doctor"]), ward.cli_json(&["web"]));
    let arguments =
        [&web["url"], &doctor["name"], &doctor["pin"], &web["link"]].map(|text| text.as_str().unwrap());
    let script = include_str!("support/openapi_client.py");
    let Some(result) = python(&ward.spot, "openapi_python_client, jsonschema", script, &arguments) else {
        return;
    };
    assert_eq!(result, json!({"role": "doctor", "observed": "P001", "reached": 1}));
    ward.wait_for_journal(&json!({"event": "observed", "by": {"person": "Doctor A"}}));
}
