//! Access control and configuration checks of the metrics port.

use std::{fs, io::Read, net::TcpListener, time::Duration};

use super::{SETTINGS, address, connect, get, http_request};
use crate::support::{TestHost, Ward};

pub(super) const TOKEN: &str = "9f3c71e0b5d8246a07ce";

/// Writes the configuration and token files, and returns the configuration file's path.
pub(super) fn write(spot: &TestHost, settings: &str, token: &str) -> String {
    let file = spot.path().join("gateway.toml");
    fs::write(&file, settings).unwrap();
    fs::write(spot.path().join("token"), format!("{token}\n")).unwrap();
    file.display().to_string()
}

pub(super) fn open(settings: &str, options: &[&str]) -> Ward {
    let spot = TestHost::new();
    let file = write(&spot, settings, TOKEN);
    Ward::launched(spot, &[], &[&["--config", &file], options].concat())
}

#[test]
fn port_is_opt_in_and_serves_only_get_for_localhost() {
    assert!(Ward::open().cli_json(&["status"]).get("metrics").is_none());
    let ward = open(SETTINGS, &[]);
    let address = address(&ward);
    assert!(ward.cli(&["status"]).text().contains(&format!("http://{address}/metrics")));
    let long = format!("Host: localhost\r\nCookie: {}", "x".repeat(40_000));
    for (request, headers, status) in [
        ("GET /metrics", "Host: localhost:8000", 200),
        ("GET /health?x", "Host: [::1]:8000", 200),
        ("GET /metrics", "Host: localhost.rebound.example:8000", 421),
        ("GET /metrics", "Accept: */*", 421),
        ("POST /metrics", "Host: localhost", 405),
        ("GET /", "Host: localhost", 404),
        ("GET /metrics", &long, 431),
    ] {
        assert_eq!(http_request(&address, request, headers).0, status, "{request} {headers:.40}");
    }
}

#[test]
fn idle_connections_are_closed_and_block_no_scrape() {
    let ward = open(SETTINGS, &[]);
    let address = address(&ward);
    let silent: Vec<_> = (0..100).map(|_| connect(&address)).collect();
    assert_eq!(get(&address, "/metrics").0, 200);
    for (n, mut stream) in silent.into_iter().enumerate() {
        // Older connections are evicted early; only the newest remain until the 5 s timeout.
        if n < 80 {
            stream.set_read_timeout(Some(Duration::from_secs(3))).unwrap();
        }
        stream.read_to_end(&mut Vec::new()).unwrap();
    }
}

#[test]
fn configured_token_is_required_on_every_path() {
    let ward = open(&format!("{SETTINGS}token_file = 'token'"), &["--profile", "production"]);
    let address = address(&ward);
    for path in ["/metrics", "/health"] {
        let with = |token| {
            http_request(
                &address,
                &format!("GET {path}"),
                &format!("Host: ward.example\r\nAuthorization: Bearer {token}"),
            )
            .0
        };
        assert_eq!([get(&address, path).0, with(""), with(&TOKEN[1..]), with(TOKEN)], [401, 401, 401, 200]);
    }
}

#[test]
fn unsafe_or_unusable_metrics_settings_are_refused() {
    let (spot, taken) = (TestHost::new(), TcpListener::bind("127.0.0.1:0").unwrap());
    let run = |profile, listen: &str, more: &str, token| {
        let file = write(&spot, &format!("[metrics]\nlisten = '{listen}'\n{more}"), token);
        let line = "--id D001 --headless --listen 127.0.0.1:0 --wearable-listen 127.0.0.1:0 --profile";
        spot.run("gateway", &Vec::from_iter(line.split(' ').chain([profile, "--config", &file])))
    };
    run("development", "0.0.0.0:0", "", "").assert_exit(78, &["or set token_file"]);
    run("development", "127.0.0.1:0", "token_file = 'token'", "short")
        .assert_exit(78, &["16 ASCII characters"]);
    run("development", "127.0.0.1:0", "token_file = 'none'", "").assert_exit(78, &["none: ", "openssl rand"]);
    run("development", &taken.local_addr().unwrap().to_string(), "", "")
        .assert_exit(69, &["set [metrics] listen to another address"]);
    run("production", "0.0.0.0:0", "token_file = 'token'", "change-me-before-use")
        .assert_exit(78, &["line 2: listen", "line 3: token_file"]);
}
