//! The anomaly scoring endpoint `POST /predict` and its tokens.

use std::{fs, io::Write};

use hospital::{INPUTS, score};
use serde_json::{Value, json};

use crate::support::{
    TestHost, Ward,
    hospital::{Device, Hospital, vitals},
    https::{Https, WEB, token},
};

const SECRET: &str = "7Qm2xK9vLp4Rz8Tn1Wc6Yb3Hd5Fg0JsA";

/// Runs a Python script and returns the JSON that it prints, or `None` if a package is missing.
pub(crate) fn python(spot: &TestHost, modules: &str, script: &str, arguments: &[&str]) -> Option<Value> {
    let python = prerequisites::python(modules)?;
    let ran =
        spot.command(&python, &["-c", script]).args(arguments).current_dir(spot.path()).output().unwrap();
    let err = String::from_utf8_lossy(&ran.stderr);
    assert!(ran.status.success(), "{err}");
    Some(serde_json::from_slice(&ran.stdout).unwrap())
}

/// Writes a configuration file that accepts HS256 tokens from a legacy service, and returns its path.
fn hs256_config(spot: &TestHost, secret: &str) -> String {
    let settings = spot.path().join("gateway.toml");
    fs::write(spot.path().join("peer"), format!("{secret}\n")).unwrap();
    fs::write(
        &settings,
        "web = '127.0.0.1:0'\nprofile = 'production'\n[score]\nhs256_secret_file = 'peer'\n",
    )
    .unwrap();
    settings.to_str().unwrap().to_owned()
}

#[track_caller]
fn assert_unauthorised(https: &Https<'_>, token: &str, why: &str) {
    // Send an incomplete body, to prove that the token is rejected before the body is read.
    let (status, body) = https.curl("/predict", token, &["--http1.1", "-H", "content-length: 99", "-d", "{"]);
    assert!(status == 401 && body.contains(why) && body.contains("NEWS2"), "{why}: {status} {body}");
}

#[test]
fn stored_score_matches_the_predict_endpoint() {
    let device = Device::new(1);
    let Some(hospital) = Hospital::open(&[&device], "", &WEB) else { return };
    let (https, token) = (Https::to(&hospital.ward), token(&hospital.ward, "scorer", "1h"));
    for (heart_rate, expected) in [(72, 0.0..0.1), (180, 0.5..1.0)] {
        let reading = vitals(heart_rate);
        hospital.publish_and_expect_stored("patient_1", device.sealed(&reading));
        let stored = hospital.ward.cli_json(&["vitals", "patient_1", "--last", "1"]);
        let mut quantities = stored[0]["quantities"].as_array().unwrap().iter();
        let stored = quantities.find(|quantity| quantity["name"] == "anomaly score").unwrap();
        let (_, body) = https.post("/predict", &token, &reading.write());
        let score = body["normalized_score"].as_f64().unwrap();
        assert_eq!(stored["text"], format!("{score:.2}"));
        assert!(expected.contains(&score) && body["inference_time_ms"].is_number(), "{body}");
        assert_eq!(body["original_score"].as_f64().unwrap() > 1.0, score > 0.5);
        assert!(body["notice"].as_str().unwrap().contains("neither NEWS2 nor an alarm"));
    }
}

#[test]
fn incomplete_reading_gets_no_score_and_lists_missing_inputs() {
    let ward = Ward::open_with(&WEB);
    let (https, token) = (Https::to(&ward), token(&ward, "scorer", "1h"));
    let mut reading = vitals(72).write();
    reading.as_object_mut().unwrap().remove("spo2");
    (reading["etco2"], reading["lactate"]) = (Value::Null, "NaN".into());
    let (status, body) = https.post("/predict", &token, &reading);
    let actual = ["status", "missing", "original_score", "normalized_score"].map(|field| &body[field]);
    assert_eq!((status, json!(actual)), (200, json!(["no score", ["spo2", "etco2", "lactate"], null, null])));
    for wrong in [json!([72]), json!({"note": "x".repeat(17_000)})] {
        assert_eq!(https.post("/predict", &token, &wrong).0, 400);
    }
    let document: Value = serde_json::from_str(&https.curl("/openapi.json", "", &[]).1).unwrap();
    let described = &document["paths"]["/predict"]["post"]["responses"]["200"]["content"]["application/json"];
    assert!(
        described["schema"]["properties"].as_object().unwrap().keys().eq(body.as_object().unwrap().keys())
    );
}

#[test]
fn scorer_token_allows_only_scoring_until_revoked() {
    let mut ward = Ward::open_with(&WEB);
    let good = token(&ward, "scorer", "1h");
    ward.crash_and_restart();
    ward.wait_for_journal(&json!({"event": "staff", "who": "token 1", "role": "scorer"}));
    let https = Https::to(&ward);
    assert_eq!(https.post("/predict", &good, &vitals(72).write()).1["status"], "scored");
    assert_eq!(https.post("/api/patients", &good, &json!({})).0, 401);
    assert_eq!(https.post("/enter", "", &json!({"token": good})).0, 401);
    assert_unauthorised(&https, "", "Bearer TOKEN is missing");
    assert_unauthorised(&https, &token(&ward, "scorer", "1ms"), "expired");
    assert_unauthorised(&https, &token(&ward, "doctor", "1h"), "not a JWT");
    assert_unauthorised(&https, &token(&Ward::open_with(&WEB), "scorer", "1h"), "not a JWT");
    ward.cli_json(&["token", "revoke", "1"]);
    assert_unauthorised(&https, &good, "was revoked");
    ward.cli(&["token", "create", "--role", "scorer", "--expires", "367d"]).assert_exit(64, &["at most"]);
    ward.cli(&["staff", "add", "A", "--role", "scorer"]).assert_exit(64, &["the role must be"]);
    ward.cli(&["staff", "add", "A", "--role", "auditor"]).assert_exit(64, &["gateway audit export"]);
}

#[test]
fn http2_client_receives_401_despite_stream_reset() {
    let ward = Ward::open_with(&WEB);
    let https = Https::to(&ward);
    for path in ["/predict", "/api/keys"].repeat(8) {
        assert_eq!(https.curl(path, "", &["--http2", "-d", "{}"]).0, 401, "{path}");
    }
}

#[test]
fn only_valid_hs256_tokens_are_accepted_when_configured() {
    const SCRIPT: &str = "
import json, sys, time, jwt
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
ours, secret = sys.argv[1:]
claims, now = jwt.decode(ours, options={'verify_signature': False}), int(time.time())
assert jwt.get_unverified_header(ours)['alg'] == 'EdDSA'
assert (claims['aud'], claims['exp'] - claims['iat']) == ('vitalward/predict', 3600)
def old(key=secret, alg='HS256', **other):
    said = {'service': 'backend', 'iat': now, 'exp': now + 86400, **other}
    return jwt.encode({name: value for name, value in said.items() if value}, key, alg)
print(json.dumps({'good': old(), 'bad': {
    'not a JWT': [jwt.encode(claims, None, 'none'), jwt.encode(claims, Ed25519PrivateKey.generate(), 'EdDSA'),
               old(None, 'none'), old(secret[::-1]), old(alg='HS512'), ours.rsplit('.', 1)[0] + '.'],
    'expired': [old(exp=now - 1)],
    'another audience': [old(aud='billing')],
    'must name its service': [old(service=None), old(exp=None), old(iat=now + 3600), old(nbf=now + 3600), old(exp=2 * now)],
}}))";
    let spot = TestHost::new();
    let ward = Ward::open_with(&["--config", &hs256_config(&spot, SECRET)]);
    let (https, ours) = (Https::to(&ward), token(&ward, "scorer", "1h"));
    let Some(made) = python(&spot, "jwt, cryptography", SCRIPT, &[&ours, SECRET]) else { return };
    let theirs = made["good"].as_str().unwrap();
    for good in [theirs, &ours] {
        assert_eq!(https.post("/predict", good, &vitals(72).write()).1["status"], "scored");
    }
    for (why, tokens) in made["bad"].as_object().unwrap() {
        for bad in tokens.as_array().unwrap() {
            assert_unauthorised(&https, bad.as_str().unwrap(), why);
        }
    }
    assert_unauthorised(&Https::to(&Ward::open_with(&WEB)), theirs, "hs256_secret_file");
}

#[test]
fn weak_hs256_secrets_are_refused() {
    let spot = TestHost::new();
    for (secret, profile, why) in [
        ("dev-secret-change-in-production-and-longer", "production", "line 4: hs256_secret_file"),
        (&SECRET[1..], "production", "line 4: hs256_secret_file"),
        ("", "development", "it is empty"),
    ] {
        let ports = ["--listen", "127.0.0.1:0", "--wearable-listen", "127.0.0.1:0"];
        let start =
            ["--id", "D001", "--headless", "--profile", profile, "--config", &hs256_config(&spot, secret)];
        let output = spot.run("gateway", &[&start[..], &ports].concat());
        output.assert_exit(78, &[why]);
    }
}

#[test]
fn scikit_learn_ranks_readings_like_the_gateway() {
    const SCRIPT: &str = "
import json, numpy
from scipy.stats import spearmanr
from sklearn.ensemble import IsolationForest
known = numpy.loadtxt('training.csv', delimiter=',', skiprows=1, usecols=range(11))
new, ours = json.load(open('new.json'))
theirs = 1 - IsolationForest(n_estimators=200, contamination=0.2, random_state=42).fit(known).decision_function(new)
print(json.dumps([spearmanr(ours, theirs)[0], abs(theirs - ours).mean()]))";
    let ward = Ward::open_with(&WEB);
    let (_, set) = Https::to(&ward).curl("/predict/training.csv", &token(&ward, "scorer", "1h"), &[]);
    assert!(set.starts_with(INPUTS[0].0) && set.matches("SIMULATED").count() == 4_096);
    let new = score::simulated(7);
    let ours: Vec<f64> = new.iter().map(|row| score::of(&row.map(Some)).unwrap().original).collect();
    fs::write(ward.spot.path().join("training.csv"), set).unwrap();
    fs::write(ward.spot.path().join("new.json"), json!([new, ours]).to_string()).unwrap();
    let Some(output) = python(&ward.spot, "sklearn", SCRIPT, &[]) else { return };
    let [rank, apart]: [f64; 2] = serde_json::from_value(output).unwrap();
    let message = format!("rank correlation with scikit-learn {rank:.3}, mean difference {apart:.3}");
    writeln!(std::io::stderr(), "{message}").unwrap();
    assert!(rank >= 0.95 && apart < 0.01, "{message}");
}
