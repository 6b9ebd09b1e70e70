//! Tests of sign-outs and revoked credentials.

use std::{
    net::{IpAddr, Ipv4Addr},
    pin::pin,
    sync::Arc,
};

use gateway_model::actor::Actor;
use gateway_ward::fixtures::{Clinic, hold_disk};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::*;
use crate::{Session, SignInCredentials, fixtures::api_of};

const HERE: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// Starts an API that has only the stored sign-in records, as after a restart.
async fn start(clinic: &Clinic) -> Api {
    clinic.ward.write_journal().await.unwrap();
    let api = api_of(Arc::clone(&clinic.ward), tempfile::tempdir().unwrap().path()).await;
    clinic.ward.load_sign_outs().await.unwrap();
    api.load_sign_in_records().await.unwrap();
    api
}

async fn execute(api: &Api, request: Value) -> Value {
    api.carry_out(serde_json::from_value(request).unwrap(), &Actor::program("a test")).await.unwrap()
}

/// A ward with the nurse Ann, and a token that is valid for a day.
async fn clinic() -> (Clinic, Api, String) {
    let clinic = Clinic::new().await;
    let api = start(&clinic).await;
    execute(&api, json!({ "verb": "add_staff", "name": "Ann", "role": "nurse", "pin": "4071" })).await;
    let created =
        execute(&api, json!({ "verb": "create_token", "role": "nurse", "valid_ms": 86_400_000 })).await;
    (clinic, api, created["token"].as_str().unwrap().to_owned())
}

async fn sign_in(api: &Api, pin: &str) -> Result<Session, String> {
    let credentials = SignInCredentials::Pin { name: "Ann".into(), pin: pin.into() };
    api.open_session(&credentials, HERE).await.map_err(|error| error.code().unwrap().to_owned())
}

/// Whether a future completes within two seconds of simulated time.
async fn completes(future: impl Future) -> bool {
    tokio::time::pause();
    let completed = timeout(Duration::from_secs(2), future).await.is_ok();
    tokio::time::resume();
    completed
}

#[tokio::test]
async fn lockout_survives_restarts_until_it_expires_or_the_pin_is_reset() {
    let (clinic, ..) = clinic().await;
    for is_reset in [false, true] {
        for expected in ["wrong_pin", "wrong_pin", "wrong_pin", "wrong_pin", "locked"] {
            assert_eq!(sign_in(&start(&clinic).await, "0000").await.unwrap_err(), expected);
        }
        clinic.wait(899).await;
        let api = start(&clinic).await;
        assert_eq!(sign_in(&api, "4071").await.unwrap_err(), "locked");
        if is_reset {
            execute(&api, json!({ "verb": "change_pin", "name": "Ann", "pin": "4071" })).await;
        } else {
            clinic.wait(1).await;
        }
        sign_in(&start(&clinic).await, "4071").await.unwrap();
    }
}

#[tokio::test]
async fn sign_in_and_sign_out_work_while_writes_fail_and_are_stored_later() {
    let (clinic, api, _) = clinic().await;
    let run = async |sql: &'static str| {
        clinic.ward.store().write(move |ledger| ledger.execute(sql, [])).await.unwrap()
    };
    run("CREATE TRIGGER fails BEFORE INSERT ON sign_in_records BEGIN SELECT RAISE(ABORT, 'full'); END").await;
    let stalled = hold_disk(&clinic.ward).await;
    sign_in(&api, "0000").await.unwrap_err();
    let (ended, other) = (sign_in(&api, "4071").await.unwrap(), sign_in(&api, "4071").await.unwrap());
    api.end_session(&ended, HERE).await;
    assert!(completes(api.session_ended(&ended, HERE)).await && api.renew_session(&ended).is_none());
    drop(stalled);
    clinic.ward.write_journal().await.unwrap_err();
    run("DROP TRIGGER fails").await;
    let api = start(&clinic).await;
    assert!(api.session_actor(&ended, HERE).is_none() && api.session_actor(&other, HERE).is_some());
}

#[tokio::test]
async fn streams_end_within_two_seconds_of_their_credentials() {
    for (has_token, change) in [
        (false, Some(json!({ "verb": "change_pin", "name": "Ann" }))),
        (false, Some(json!({ "verb": "remove_staff", "name": "Ann" }))),
        (true, Some(json!({ "verb": "revoke_token", "number": 1 }))),
        (true, None),
    ] {
        let (clinic, api, token) = clinic().await;
        let credentials =
            if has_token { json!({ "token": token }) } else { json!({ "name": "Ann", "pin": "4071" }) };
        let session =
            api.open_session(&serde_json::from_value(credentials.clone()).unwrap(), HERE).await.unwrap();
        let mut browser = pin!(api.session_ended(&session, HERE));
        let mut socket = pin!(api.login_revoked(serde_json::from_value(credentials).unwrap()));
        assert!(!completes(&mut browser).await && !completes(&mut socket).await);
        match change.clone() {
            Some(change) => drop(execute(&api, change).await),
            None => clinic.wait(86_400).await,
        }
        assert!(completes(browser).await && completes(socket).await, "{change:?}");
        assert!(!completes(api.login_revoked(None)).await);
    }
}
