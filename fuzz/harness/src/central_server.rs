//! Fuzzes the central server's journal events, pages, web credentials and configuration. `region` covers its messages.

use central::fuzzing;
use serde_json::{Value, json};

use crate::fixture::{GATEWAY, NOW, select};

/// Checks that stored events suit PostgreSQL, pages escape a gateway's text, forged credentials are rejected, and the
/// web interface is exposed only behind a proxy.
pub fn central(data: &[u8]) {
    let (which, bytes) = select(data);
    let text = String::from_utf8_lossy(bytes);
    match which % 4 {
        0 => {
            let Some((stored, erased)) = fuzzing::journal_event(&text) else { return };
            assert!(!stored.replace(r"\\", "").contains(r"\u0000"), "PostgreSQL cannot store NUL");
            let event: Value = serde_json::from_str(&stored).unwrap();
            assert!(event["event"].is_string());
            assert_eq!(
                erased.as_deref(),
                event["patient"].as_str().filter(|_| event["event"] == "patient_erased")
            );
        }
        1 => {
            let Ok(snapshot) = serde_json::from_slice(bytes) else { return };
            assert!(!fuzzing::render(snapshot).contains("<script"));
        }
        2 => {
            // The token depends on the input, so the input cannot contain it.
            let token = hex::encode(crypto::sha256("fuzz token", &[bytes]));
            assert!(!fuzzing::request(bytes, &token).0);
        }
        _ => {
            if fuzzing::configuration(&text).is_some_and(|address| !address.is_loopback()) {
                let table: toml::Table = toml::from_str(&text).unwrap();
                assert_eq!(table["web_behind_proxy"].as_bool(), Some(true));
            }
        }
    }
}

/// Returns well-formed seeds for each decoder.
pub(crate) fn genuine() -> Vec<Vec<u8>> {
    let text = "<script>";
    let snapshot = json!({
        "gateway": GATEWAY.gateway, "life": 1, "is_replaced": true, "clock": NOW.wall, "title": text, "trouble": text,
        "behind": {"samples": 1, "journal": 1}, "patients": 2, "open_alarms": 2,
        "beds": [{"patient": text, "signs": ["70", text, null, null], "age_ms": 1, "notes": ["SIMULATED", text]}],
        "alarms": [{"patient": text, "priority": "high", "text": text, "owner": text, "with": text, "for_ms": 1}],
    });
    let snapshot = snapshot.to_string();
    let seeds = [
        (0, r#"{"event":"patient_erased","patient":"P001"}"#),
        (0, r#"{"event":"alarm","patient":null,"a\u0000":["\u0000",1.5]}"#),
        (1, snapshot.as_str()),
        (2, "Bearer vwc_00"),
        (2, "other=1; vitalward-central=99999999999.00"),
        (2, "other=1&token=%30+"),
        (2, "192.0.2.1, 2001:db8::1"),
        (3, "nats = ['tls://a']\npostgres = 'host=a,b port=1,2 user=central'\nkeep = '7d'"),
        (
            3,
            "nats = []\npostgres = 'postgres://central@a/central'\nweb = '0.0.0.0:1'\nweb_behind_proxy = true",
        ),
    ];
    seeds.map(|(selector, text)| [&[selector], text.as_bytes()].concat()).into()
}
