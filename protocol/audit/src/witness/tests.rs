//! Tests of the audit witness against honest, restored and dishonest gateways.

use crypto::{Secret, identity::SigningKey};

use super::*;
use crate::{
    tree::{Frontier, Hash, Subtrees},
    wire::{decode, encode},
};

const ID: GatewayId = GatewayId::from_bytes([7; 16]);
const NOW: UnixMillis = UnixMillis(5);

fn key(seed: u8) -> SigningKey {
    SigningKey::from_secret(&Secret::new([seed; 32]))
}

/// Builds a test row. Rows with an even salt count as being about the patient.
fn row(salt: u16) -> Row {
    let mut salted = [0; 16];
    salted[..2].copy_from_slice(&salt.to_le_bytes());
    Row { doctor: "D001".into(), time: NOW, salt: salted, text: salt.to_string() }
}

#[derive(Default)]
struct Gateway {
    rows: Vec<Row>,
    tree: Vec<Vec<Hash>>,
    life: u64,
    /// The numbers of rows that are missing from the gateway's disk.
    gone: Vec<u64>,
    archived: u64,
}

impl Gateway {
    fn with(rows: u16) -> Self {
        let mut gateway = Self { rows: (1..=rows).map(row).collect(), ..Self::default() };
        gateway.rebuild();
        gateway
    }

    fn rebuild(&mut self) {
        let mut frontier = Frontier::default();
        self.tree = (1..).zip(&self.rows).map(|(n, row)| frontier.push(row.leaf(n))).collect();
    }

    fn answer(&self, request: &Request) -> Reply {
        let reply = match *request {
            Request::Prove { since } => {
                let size = self.tree.len() as u64;
                let root = self.tree.frontier(size).unwrap().root();
                let head = Head::new(ID, UnixMillis(self.life), size, root, NOW).signed(&key(1));
                Reply::Head { since, head, proof: self.tree.consistency(since, size).unwrap() }
            }
            Request::Rows { after, size } => {
                let own = (1..).zip(&self.rows).filter(|(n, row)| *n > after && row.salt[0] % 2 == 0);
                let entry = |(n, row): (u64, &Row)| Entry {
                    n,
                    row: (n > self.archived && !self.gone.contains(&n)).then(|| row.clone()),
                    path: self.tree.inclusion(n, size).unwrap(),
                };
                let entries: Vec<_> = own.take(3).map(entry).collect();
                Reply::Page { after, size, archived: self.archived, has_more: entries.len() == 3, entries }
            }
            Request::Show(_) => unreachable!(),
        };
        decode(&encode(&reply)).unwrap()
    }

    fn round(&self, witness: &mut Witness, is_whole: bool) {
        witness.begin(is_whole);
        while let Some(request) = witness.question() {
            assert_ne!(
                witness.hear(self.answer(&request), &key(1).verifying_key(), NOW),
                ReplyOutcome::Nothing
            );
        }
    }
}

fn audited_gateway() -> (Gateway, Witness) {
    let (gateway, mut witness) = (Gateway::with(10), Witness::new(ID, WitnessState::default()));
    gateway.round(&mut witness, false);
    (gateway, witness)
}

fn numbers(witness: &Witness) -> Vec<u64> {
    witness.memory.rows.iter().map(|(n, _)| *n).collect()
}

fn found(witness: &Witness) -> Vec<(u64, RowChange)> {
    witness.memory.findings.iter().map(|one| (one.n, one.fate)).collect()
}

#[test]
fn growing_and_archived_journal_produces_no_findings() {
    let (_, mut witness) = audited_gateway();
    let gateway = Gateway { archived: 12, ..Gateway::with(15) };
    for is_whole in [false, true, false] {
        gateway.round(&mut witness, is_whole);
        assert_eq!((numbers(&witness), witness.memory.archived), (vec![2, 4, 6, 8, 10, 14], 1));
    }
    assert_eq!((witness.memory.altered(), witness.memory.restored()), (None, None));
}

#[test]
fn altered_rows_are_reported_once_and_originals_retained() {
    let (mut gateway, mut witness) = audited_gateway();
    gateway.rows[3].text = "other".into();
    gateway.gone.push(8);
    gateway.round(&mut witness, true);
    gateway.round(&mut witness, true);
    assert_eq!(found(&witness), [(4, RowChange::Changed), (8, RowChange::Removed)]);
    assert_eq!((&witness.memory.rows[1].1, witness.evidence().count()), (&row(4), 0));
}

#[test]
fn rebuilt_tree_reveals_changed_removed_and_moved_rows() {
    let (mut gateway, mut witness) = audited_gateway();
    let kept = witness.memory.head.clone().unwrap();
    gateway.rows[1].text = "other".into();
    gateway.rows[3] = row(99);
    gateway.rows.swap(5, 6);
    gateway.rebuild();
    gateway.round(&mut witness, false);
    assert_eq!(found(&witness), [(2, RowChange::Changed), (4, RowChange::Removed), (6, RowChange::Moved)]);
    assert_eq!(witness.evidence().collect::<Vec<_>>(), [Request::Show(kept)]);
}

#[test]
fn only_lost_tail_in_new_incarnation_counts_as_restore() {
    for (life, hole, fates) in [
        (0, false, &[(8, RowChange::Changed), (10, RowChange::Removed)][..]),
        (9, false, &[(8, RowChange::Lost), (10, RowChange::Lost)]),
        (9, true, &[(2, RowChange::Removed), (8, RowChange::Lost), (10, RowChange::Lost)]),
    ] {
        let (mut gateway, mut witness) = audited_gateway();
        gateway.rows.truncate(7);
        gateway.rows.push(row(100));
        if hole {
            gateway.rows[1] = row(99);
        }
        gateway.life = life;
        gateway.rebuild();
        gateway.round(&mut witness, false);
        assert_eq!(found(&witness), fates);
        assert_eq!(witness.memory.altered().is_some(), life == 0 || hole);
        assert_eq!(witness.memory.restored().is_some(), life > 0);
    }
}

#[test]
fn interrupted_round_after_inconsistency_rechecks_all_rows() {
    let (mut gateway, mut witness) = audited_gateway();
    gateway.rows[1].text = "other".into();
    gateway.rebuild();
    witness.begin(false);
    let head = gateway.answer(&witness.question().unwrap());
    assert_eq!(witness.hear(head, &key(1).verifying_key(), NOW), ReplyOutcome::Break);
    let mut witness = Witness::new(ID, witness.memory);
    gateway.round(&mut witness, false);
    assert_eq!(found(&witness), [(2, RowChange::Changed)]);
}

#[test]
fn unsolicited_or_wrongly_signed_replies_are_ignored() {
    let (gateway, mut witness) = audited_gateway();
    let before = witness.memory.clone();
    witness.begin(true);
    for (asked, signer) in [
        (Request::Prove { since: 3 }, 1),
        (Request::Prove { since: 10 }, 2),
        (Request::Rows { after: 0, size: 10 }, 1),
    ] {
        assert_eq!(
            witness.hear(gateway.answer(&asked), &key(signer).verifying_key(), NOW),
            ReplyOutcome::Nothing
        );
    }
    assert_eq!(witness.memory, before);
}
