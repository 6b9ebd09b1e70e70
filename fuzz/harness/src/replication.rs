//! Fuzzes the messages of replication, repair and reconciliation, and the state files of replicas and backups.

use gateway_replication::fuzzing::{CODECS, Codec};
use serde_json::{Value, json};

use crate::fixture::{NOW, select};

/// Checks that every decoded value round-trips.
pub fn replication(data: &[u8]) {
    let (which, bytes) = select(data);
    let Codec { name, recode, .. } = &CODECS[usize::from(which) % CODECS.len()];
    if let Some(encoded) = recode(bytes) {
        assert_eq!(recode(&encoded).as_ref(), Some(&encoded), "{name}: the value must round-trip");
    }
}

/// Returns a seed for each message and file. Panics if a codec has no example or rejects one.
pub(crate) fn genuine() -> Vec<Vec<u8>> {
    let mut seeds = Vec::new();
    for (selector, Codec { name, from_json, .. }) in (0..=u8::MAX).zip(CODECS) {
        for example in examples(name).as_array().unwrap() {
            let bytes = from_json(example.to_string().as_bytes())
                .unwrap_or_else(|| panic!("{name} rejects {example}"));
            seeds.push([vec![selector], bytes].concat());
        }
    }
    seeds
}

fn examples(codec: &str) -> Value {
    let (now, hash, day) = (NOW.wall, [7_u8; 32], json!({"secs": 86_400, "nanos": 0}));
    let position = json!({"gateway": "00", "journal": [1, hash], "samples": 1});
    let settings = json!({
        "listen": ["127.0.0.1:7300", "[::1]:7301"], "keep": [day, day], "clock_tolerance": day, "code_lifetime": day,
        "require_post_quantum": true, "mdns": false, "profile": "production",
    });
    match codec {
        "frame" => json!([[0, 0, 0, 2, 4, 0]]),
        "handshake" => json!([
            {"Begin": {"version": 1, "doctor": "D001", "by_code": true, "share": hash}},
            {"Share": hash}, {"Proof": hash}, {"No": "Unknown"},
        ]),
        "from primary" => json!([
            {"Hello": {"life": now, "schema": 30, "settings": settings, "has": ["channels"]}},
            "Dismissed", {"File": {"file": 1, "is_whole": true}}, "Compare", {"Pages": [1, 300]}, {"SendFile": 1},
            {"Commit": {"size": 300, "time": now, "is_waited_for": true, "is_tidied": false, "sweeps": true}},
        ]),
        "from replica" => json!([
            {"Welcome": {"past": position, "has": ["metrics"]}}, {"Files": [[1, 4_096]]},
            "Hashes", "Done", "HoldOn", {"Lives": now}, {"Cannot": "the disk is full"}, "File",
        ]),
        "repair report" => json!([{"damaged": 1, "has_failing_channel": true}]),
        "reconciliation request" => reconciliation_requests(),
        "reconciliation response" => {
            json!([
                {"fork": {"position": position, "cursor": 1, "observations": {"number": 1, "time": now}}}, "stored", {"failed": "the disk is full"},
                {"reversed": {"position": position, "rights": [1], "cursor": 1}},
            ])
        }
        "replica request" => json!([{"verb": "take_over"}]),
        "replica state" => json!([{
            "listen": "127.0.0.1:7302", "whole_until": now, "was_waited_for": true, "is_dismissed": false,
            "first_has": ["brokers"],
        }]),
        "inherited settings" => json!([settings]),
        "backup label" => json!([{"doctor": "D001", "gateway": "00", "life": 1, "key_made": 1}]),
        _ => panic!("add examples for the codec {codec}"),
    }
}

fn reconciliation_requests() -> Value {
    let (now, record) = (NOW.wall, central::measure::simulated_batch(0, 1, NOW.wall).samples.remove(0));
    let patient = json!({
        "identity": "P001", "id": "P001", "details": {"name": "SIMULATED"}, "admitted": now, "limits": {},
        "low_oxygen": {"by": "D001", "at": now}, "is_restricted": false,
    });
    let alarm = json!({"condition": "help", "called": now, "priority": "high", "onset": now});
    let sample = json!({"received": now, "switched_on": {"boot": record.sample.boot, "at": now}, "sample": record.sample});
    json!([
        "begin",
        {"summary": {
            "patients": [{"record": patient, "alarms": [alarm], "devices": [[record.device, 1]]}],
            "rights": {"held": [1], "lost": [], "restricted": ["P001"]}, "erased": ["P002"],
        }},
        {"observations": {"cursor": 1, "groups": [[patient, [{"at": now, "by": "D001", "observation": {"pulse": 80}}]]]}},
        {"samples": {"cursor": 1, "groups": [[patient, record.device, [sample]]]}},
        "end",
        "reverse",
    ])
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_codec_has_valid_seeds() {
        for seed in super::genuine() {
            let codec = &super::CODECS[usize::from(seed[0])];
            assert_eq!((codec.recode)(&seed[1..]).as_deref(), Some(&seed[1..]), "{}", codec.name);
        }
    }
}
