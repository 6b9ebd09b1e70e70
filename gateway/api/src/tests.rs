//! Tests that call the API directly, without a socket.

use gateway_model::person::Details;
use protocol::{incarnation::SignedIncarnation, time::UnixMillis};

use super::*;
use crate::fixtures::api;

#[tokio::test]
async fn errors_have_machine_readable_codes() {
    let folder = tempfile::tempdir().unwrap();
    let api = api(folder.path()).await;
    for (request, code) in [
        (Request::Revoke { kind: "patient".into(), name: "P009".into(), lost: false }, "unknown"),
        (Request::Revoke { kind: "nurse".into(), name: "P009".into(), lost: false }, "usage"),
        (Request::WithdrawFirmware { image: 7 }, "unknown"),
    ] {
        let stop = api.carry_out(request, &Actor::program("a test")).await.unwrap_err();
        assert_eq!(stop.code(), Some(code), "{stop}");
    }
}

#[tokio::test]
async fn superseded_primary_rejects_changes_and_alerts() {
    let folder = tempfile::tempdir().unwrap();
    let api = api(folder.path()).await;
    let code = async |request| {
        let done = api.carry_out(request, &Actor::program("a test")).await;
        done.err().and_then(|stop| stop.code().map(str::to_owned))
    };
    assert_eq!(code(Request::TakeOver {}).await.as_deref(), Some("not_replaced"));
    let later = SignedIncarnation::sign(UnixMillis(9), &api.ward.identity().alerts);
    api.ward.failover().hear_life(&later).await.unwrap();
    let fire = || Request::Alert {
        text: "Fire".into(),
        to: None,
        wait_ms: 0,
        expires_ms: 1,
        cancels: None,
        message: false,
    };
    assert_eq!(code(fire()).await.as_deref(), Some("old_copy"));
    let enter = Request::Admit { patient: None, person: Details::default() };
    let leave = Request::Discharge { patient: "P001".into() };
    for changes in [Request::DisconnectAll {}, enter, leave] {
        assert_eq!(code(changes).await.as_deref(), Some("old_copy"));
    }
    for seen in [
        Request::Offers { patient: None },
        Request::Patients {},
        Request::People { all: true },
        Request::Status {},
    ] {
        assert_eq!(code(seen).await, None);
    }
}
