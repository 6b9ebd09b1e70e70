//! Tests of the web server's TLS certificates.

use std::fs;

use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use serde_json::json;

use super::*;

fn day(number: u64) -> UnixMillis {
    UnixMillis(certificate::EARLIEST + number * DAY)
}

fn names(more: &[&str]) -> Vec<String> {
    ["127.0.0.1", "localhost", "ward"].iter().chain(more).map(|name| (*name).to_owned()).collect()
}

fn created(now: UnixMillis) -> Tls {
    let doctor = "D001".parse().unwrap();
    Tls::new(&doctor, certificate::issue(None, &doctor, &names(&[]), now).unwrap()).unwrap()
}

/// Connects to `name` and returns whether the certificate changed. A change must be announced and keep the CA.
fn connect(tls: &mut Tls, name: &str, names: &[String], now: UnixMillis) -> bool {
    let before = tls.certificates.clone();
    tls.require(name, names);
    tls.renew(names, now).unwrap();
    let is_changed = tls.certificates.page.der != before.page.der;
    assert_eq!(tls.certificates.authority.der, before.authority.der);
    assert_eq!(std::mem::take(&mut tls.events).len(), usize::from(is_changed));
    assert!(!is_changed || warns(tls, now, "certificate changed"));
    is_changed
}

fn warns(tls: &Tls, now: UnixMillis, text: &str) -> bool {
    tls.warnings(now).iter().any(|warning| warning.contains(text))
}

#[test]
fn new_address_changes_the_certificate_only_when_a_client_uses_it() {
    let (mut tls, more) = (created(day(0)), names(&["172.17.0.1", "100.64.0.7"]));
    assert!(!connect(&mut tls, "ward", &more, day(1)));
    assert!(!connect(&mut tls, "another-machine.local", &more, day(1)));
    assert!(tls.warnings(day(1)).is_empty());
    assert!(connect(&mut tls, "172.17.0.1", &more, day(1)));
    assert!(tls.covers("172.17.0.1") && tls.covers("ward") && !tls.covers("100.64.0.7"));
    assert!(!connect(&mut tls, "ward", &names(&[]), day(2)), "losing an address changes nothing");
    assert!(tls.warnings(day(2)).is_empty());
}

#[test]
fn name_outside_the_ca_is_reported_until_rotation() {
    for name in ["100.64.0.7", "192.0.2.7", "clinic.example"] {
        let (mut tls, more) = (created(day(0)), names(&[name]));
        assert!(!connect(&mut tls, name, &more, day(1)));
        assert!(warns(&tls, day(1), &format!("cannot cover {name}")));
        tls.rotate(&more, day(1)).unwrap();
        assert!(tls.covers(name) && tls.events.len() == 1 && !warns(&tls, day(1), "cannot cover"));
    }
}

#[test]
fn time_renews_the_server_certificate_but_never_the_ca() {
    let unset = UnixMillis(5);
    let mut tls = created(unset);
    for (now, changes) in
        [(day(300), false), (day(370), true), (unset, false), (day(9_000), true), (day(371), true)]
    {
        assert_eq!(connect(&mut tls, "ward", &names(&[]), now), changes, "{now:?}");
    }
    assert!(warns(&tls, day(9_000), "CA expired") && !warns(&tls, day(371), "CA"));
}

#[test]
fn configured_certificate_is_reloaded_and_survives_a_bad_renewal() {
    let folder = tempfile::tempdir().unwrap();
    let [chain, key] = ["ward.crt", "ward.key"].map(|name| folder.path().join(name));
    let settings =
        json!({ "public_url": "https://ward.example", "certificate": chain, "certificate_key": key });
    let settings: HttpsSettings = serde_json::from_value(settings).unwrap();
    let install = |name: &str| {
        let (mut params, pair) =
            (CertificateParams::new([name.to_owned()]).unwrap(), KeyPair::generate().unwrap());
        params.not_after = date_time_ymd(2026, 4, 1);
        fs::write(&chain, params.self_signed(&pair).unwrap().pem()).unwrap();
        fs::write(&key, pair.serialize_pem()).unwrap();
    };
    let mut tls = created(day(0));
    let mut reload = |changes: usize, warning: &str| {
        tls.configure(Served::read(&settings));
        let warnings = tls.warnings(day(1)).concat();
        assert!(warnings.contains(warning) && warnings.is_empty() == warning.is_empty(), "{warnings}");
        assert_eq!((tls.events.len(), tls.covers("ward.example")), (changes, changes > 0));
    };
    reload(0, "ward.crt");
    install("ward.example");
    reload(1, "");
    reload(1, "");
    fs::write(&key, KeyPair::generate().unwrap().serialize_pem()).unwrap();
    reload(1, "belongs to another certificate");
    install("other.example");
    reload(1, "does not cover ward.example");
    install("ward.example");
    reload(2, "");
    assert!(warns(&tls, day(80), "expires at 2026-04-01"));
}

#[tokio::test]
async fn stalled_disk_does_not_block_the_accept_loop() {
    let folder = tempfile::tempdir().unwrap();
    let api = Arc::new(gateway_api::fixtures::api(folder.path()).await);
    let listen = Some(crate::WebListen::At("127.0.0.1:0".parse().unwrap()));
    let mut server =
        crate::WebServer::open(listen, HttpsSettings::default(), Arc::clone(&api)).await.unwrap().unwrap();
    server.refresh().await;
    server.saved.clear();
    let _stalled = gateway_ward::fixtures::hold_disk(&api.ward).await;
    tokio::time::pause();
    tokio::time::timeout(crate::REFRESH_INTERVAL, server.refresh()).await.unwrap();
    assert!(api.web_listener().borrow().warnings.concat().contains("it is not saved"));
}
