//! Fuzzes every message codec, including those of encrypted payloads.

use protocol::testkit::wire::CODECS;

use crate::{fixture::select, region};

/// Checks that decoded messages round-trip, and are rejected with one byte added or removed.
pub fn messages(data: &[u8]) {
    let (which, bytes) = select(data);
    if which == region::SELECTOR {
        return region::messages(bytes);
    }
    replication_messages(bytes);
    let (name, recode) = CODECS[usize::from(which) % CODECS.len()];
    let Some(encoded) = recode(bytes) else { return };
    assert!(encoded.len() <= bytes.len(), "{name}: re-encoding made the message longer");
    assert_eq!(recode(&encoded).as_ref(), Some(&encoded), "{name}: the message must round-trip");
    assert_eq!(recode(&[&encoded[..], &[0]].concat()), None, "{name}: accepted a trailing byte");
    if let Some((_, short)) = encoded.split_last() {
        assert_eq!(recode(short), None, "{name}: accepted a truncated message");
    }
}

/// Checks that replication messages round-trip. That protocol allows trailing bytes, so they are not tested.
fn replication_messages(bytes: &[u8]) {
    for (kind, encoded) in gateway_replication::recoded(bytes).into_iter().enumerate() {
        let Some(encoded) = encoded else { continue };
        assert!(encoded.len() <= bytes.len(), "{kind}: re-encoding made the message longer");
        assert_eq!(
            gateway_replication::recoded(&encoded)[kind].as_ref(),
            Some(&encoded),
            "{kind}: the message must round-trip"
        );
    }
}
