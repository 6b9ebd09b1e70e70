//! Fuzzes exported audit files and the bodies of AUDIT messages.

use std::io::Cursor;

use audit::{
    Head, Row,
    tree::Frontier,
    wire::{self, Entry, Reply, Request},
    witness::{Witness, WitnessState},
};
use gateway::audit::{file, file::Export};
use gateway_model::view::AuditSlot;
use protocol::{consult::Private, time::UnixMillis};

use crate::fixture::{GATEWAY, NOW};

fn row(n: u64) -> Row {
    Row { doctor: "D001".into(), time: NOW.wall, salt: [7; 16], text: format!("{{\"count\":{n}}}") }
}

/// Returns the signed Merkle tree head of a two-row journal.
fn head() -> Head {
    let mut tree = Frontier::default();
    (1..=2).for_each(|n| drop(tree.push(row(n).leaf(n))));
    Head::new(GATEWAY.gateway, UnixMillis(0), 2, tree.root(), NOW.wall).signed(&GATEWAY.alerts)
}

/// Checks that an export that verifies under the gateway's key contains only the signed rows.
pub(crate) fn export(bytes: &[u8]) {
    let open = || Export::open(Cursor::new(bytes));
    let Ok(verdict) = open().and_then(Export::verify) else { return };
    let mut export = open().unwrap();
    if verdict.findings.is_empty() && export.head == head() {
        while let Some((n, was)) = export.next_row().unwrap() {
            assert_eq!((was.leaf, was.mark), (row(n).leaf(n), row(n).mark()));
        }
    }
}

/// Checks that no reply makes a patient client store a journal row that the gateway has not signed.
pub(crate) fn bodies(bytes: &[u8]) {
    let body = Private(bytes.to_vec());
    if let Ok(request) = wire::decode::<Request>(&body) {
        assert_eq!(wire::decode(&wire::encode(&request)).ok(), Some(request));
    }
    let Ok(reply) = wire::decode::<Reply>(&body) else { return };
    let (mut witness, key) =
        (Witness::new(GATEWAY.gateway, WitnessState::default()), GATEWAY.alerts.verifying_key());
    witness.begin(true);
    witness.hear(Reply::Head { since: 0, head: head(), proof: Vec::new() }, &key, NOW.wall);
    witness.hear(reply.clone(), &key, NOW.wall);
    witness.begin(true);
    witness.hear(reply, &key, NOW.wall);
    assert!(witness.memory().rows.iter().all(|(n, kept)| *kept == row(*n)));
}

/// Returns valid inputs as fuzzing seeds, each prefixed with its selector byte.
pub(crate) fn genuine() -> Vec<Vec<u8>> {
    let mut text = vec![10];
    file::begin(&mut text, 0, Vec::new()).unwrap();
    for n in 1..=2 {
        file::row(
            &mut text,
            AuditSlot { n, hashes: row(n).leaf(n).to_vec(), row: Some(row(n)), ..AuditSlot::default() },
        )
        .unwrap();
    }
    file::end(&mut text, head(), GATEWAY.alerts.verifying_key().to_bytes()).unwrap();
    let entries = vec![Entry { n: 2, row: Some(row(2)), path: row(1).leaf(1).to_vec() }];
    let bodies = [
        wire::encode(&Request::Show(head())),
        wire::encode(&Reply::Head { since: 2, head: head(), proof: Vec::new() }),
        wire::encode(&Reply::Page { after: 0, size: 2, archived: 0, entries, has_more: false }),
    ];
    bodies.iter().map(|body| [&[11], &body.0[..]].concat()).chain([text]).collect()
}
