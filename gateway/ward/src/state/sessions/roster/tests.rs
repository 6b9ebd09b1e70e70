//! Tests of the session roster.

use protocol::{
    alert::{Audience, Draft, Priority},
    id::AlertId,
};
use rand_chacha::{ChaCha20Rng, rand_core::SeedableRng};

use super::*;

const NOW: Monotonic = Monotonic(0);

struct Inbox {
    queue: mpsc::Receiver<Box<Outbound>>,
    end: Arc<SetOnce<CloseReason>>,
    session: SessionId,
}

impl Inbox {
    fn drain(&mut self) -> Vec<&'static str> {
        std::iter::from_fn(|| self.queue.try_recv().ok())
            .map(|outbound| match *outbound {
                Outbound::GroupKey(_) => "key",
                Outbound::Broadcast(_) => "broadcast",
                Outbound::Probe(_) => "probe",
                Outbound::Direct(_) => "direct",
                Outbound::Instruction(_) => "instruction",
                Outbound::Names(_) => "names",
                Outbound::OwnVitals(_) => "vitals",
                Outbound::HelpState(_) => "help",
                Outbound::News => "news",
                Outbound::Keys(_) => "keys",
                Outbound::Home(_) => "home",
            })
            .collect()
    }
}

fn roster() -> (Roster, ChaCha20Rng) {
    let mut rng = ChaCha20Rng::seed_from_u64(7);
    (Roster::new(GatewayId::from_bytes([1; 16]), 1, NOW, &mut rng), rng)
}

fn client(n: u8) -> ClientId {
    ClientId::Patient(format!("P{n}").parse().unwrap())
}

fn handle(
    session: SessionId,
    queue: mpsc::Sender<Box<Outbound>>,
    end: Arc<SetOnce<CloseReason>>,
) -> SessionHandle {
    SessionHandle {
        patient: "P001".parse().unwrap(),
        session,
        since: UnixMillis(0),
        order: (UnixMillis(0), NOW),
        source: String::new(),
        post_quantum: true,
        takes_probes: true,
        asked: None,
        trusts: None,
        has_next_keys: false,
        queue,
        end,
    }
}

fn enter(roster: &mut Roster, rng: &mut ChaCha20Rng, n: u8, session: u8, depth: usize) -> Inbox {
    let (queue, inbox) = mpsc::channel(depth);
    let ended = Arc::new(SetOnce::new());
    let end = Arc::clone(&ended);
    let session = SessionId::from_bytes([session; 16]);
    let handle = handle(session, queue, end);
    roster.enter(client(n), handle, Secret::generate(rng), NOW, rng).unwrap();
    Inbox { queue: inbox, end: ended, session }
}

fn alert() -> Alert {
    let draft = Draft {
        id: AlertId::from_bytes([2; 16]),
        sequence: 1,
        created: UnixMillis(0),
        expires: UnixMillis(1),
        priority: Priority::High,
        audience: Audience::Ward,
        cancels: None,
        text: "x".into(),
    };
    draft.sign(&crypto::identity::SigningKey::from_secret(&Secret::new([3; 32]))).unwrap()
}

#[test]
fn the_new_key_is_queued_before_the_broadcast_that_needs_it() {
    let (mut roster, mut rng) = roster();
    let mut first = enter(&mut roster, &mut rng, 1, 1, OUTBOUND_CAPACITY);
    let second = enter(&mut roster, &mut rng, 2, 2, OUTBOUND_CAPACITY);
    assert_eq!(first.drain(), ["key"]);
    assert!(roster.leave(&client(2), second.session, true, NOW));
    let sent = roster.broadcast(&alert(), NOW, &mut rng).unwrap();
    assert_eq!(sent.members.len(), 1);
    assert_eq!(first.drain(), ["key", "broadcast"]);
}

#[test]
fn lost_link_retains_membership_for_the_grace_period() {
    let (mut roster, mut rng) = roster();
    let inbox = enter(&mut roster, &mut rng, 1, 1, OUTBOUND_CAPACITY);
    let before = roster.epoch().generation;
    roster.leave(&client(1), inbox.session, false, NOW);
    roster.tick(NOW + GRACE.saturating_sub(Duration::from_millis(1)), &mut rng);
    assert_eq!(roster.epoch().generation, before);
    roster.tick(NOW + GRACE, &mut rng);
    assert_eq!(roster.epoch().generation, before + 1);
}

#[test]
fn successive_lost_links_cause_one_rekey() {
    let (mut roster, mut rng) = roster();
    let mut stays = enter(&mut roster, &mut rng, 99, 99, OUTBOUND_CAPACITY);
    let second = |n: u8| NOW + Duration::from_secs(n.into());
    for n in 1..=20 {
        let inbox = enter(&mut roster, &mut rng, n, n, OUTBOUND_CAPACITY);
        roster.leave(&client(n), inbox.session, false, second(n));
    }
    stays.drain();
    (21..=90).for_each(|n| roster.tick(second(n), &mut rng));
    assert_eq!((stays.drain(), roster.group.members().count()), (vec!["key"], 1));
}

#[test]
fn stalled_client_is_dropped_without_blocking_broadcast() {
    let (mut roster, mut rng) = roster();
    let stuck = enter(&mut roster, &mut rng, 1, 1, 1);
    let mut reader = enter(&mut roster, &mut rng, 2, 2, OUTBOUND_CAPACITY);
    let sent = roster.broadcast(&alert(), NOW, &mut rng).unwrap();
    assert_eq!(sent.members, ["P2".parse().unwrap()].into());
    assert_eq!(stuck.end.get().copied(), Some(CloseReason::NotReading));
    assert_eq!(reader.drain(), ["key", "broadcast"]);
}

#[test]
fn a_newer_session_of_the_same_client_displaces_the_older() {
    let (mut roster, mut rng) = roster();
    let older = enter(&mut roster, &mut rng, 1, 1, OUTBOUND_CAPACITY);
    let _newer = enter(&mut roster, &mut rng, 1, 2, OUTBOUND_CAPACITY);
    assert_eq!(older.end.get().copied(), Some(CloseReason::Farewell(DisconnectReason::Displaced)));
    assert!(
        !roster.leave(&client(1), older.session, false, NOW),
        "ending the old session leaves the new one open"
    );
    assert_eq!(roster.sessions().count(), 1);
}

#[test]
fn abandoned_login_does_not_displace_a_newer_session() {
    let (mut roster, mut rng) = roster();
    let inbox = enter(&mut roster, &mut rng, 1, 1, OUTBOUND_CAPACITY);
    let present = roster.sessions.get_mut(&client(1)).unwrap();
    present.order = (UnixMillis(0), NOW + Duration::from_secs(10));
    let (queue, _late) = mpsc::channel(OUTBOUND_CAPACITY);
    let given_up = handle(SessionId::from_bytes([2; 16]), queue, Arc::default());
    let entered = roster.enter(client(1), given_up, Secret::generate(&mut rng), NOW, &mut rng);
    assert_eq!(entered, Err(Fault::DeniedOvertaken));
    assert_eq!(inbox.end.get().copied(), None);
    assert_eq!(roster.session(&client(1)).unwrap().session, inbox.session);
}

#[test]
fn replaced_computer_cannot_derive_the_next_group_key() {
    let (mut roster, mut rng) = roster();
    let old = enter(&mut roster, &mut rng, 1, 1, OUTBOUND_CAPACITY);
    let before = roster.epoch().generation;
    roster.expel(&client(1), DisconnectReason::Revoked);
    let _new = enter(&mut roster, &mut rng, 1, 2, OUTBOUND_CAPACITY);
    assert_eq!(
        roster.epoch().generation,
        before + 1,
        "the key is newly generated, not ratcheted from the old one"
    );
    assert_eq!(old.end.get().copied(), Some(CloseReason::Farewell(DisconnectReason::Revoked)));
}

#[test]
fn probes_reach_only_targets_and_fill_half_a_queue() {
    let (mut roster, mut rng) = roster();
    let mut asked = enter(&mut roster, &mut rng, 1, 1, OUTBOUND_CAPACITY);
    let mut other = enter(&mut roster, &mut rng, 2, 2, OUTBOUND_CAPACITY);
    let all = BTreeSet::from(["P1".parse().unwrap()]);
    for _ in 0..OUTBOUND_CAPACITY {
        roster.probe(&alert(), &all, NOW, &mut rng).unwrap();
    }
    assert_eq!(
        asked.drain().iter().filter(|outbound| **outbound == "probe").count(),
        OUTBOUND_CAPACITY / 2 - 1
    );
    assert_eq!((other.drain(), asked.end.get().copied()), (vec!["key"], None));
}

#[test]
fn expelled_member_misses_the_next_broadcast() {
    let (mut roster, mut rng) = roster();
    let mut inbox = enter(&mut roster, &mut rng, 1, 1, OUTBOUND_CAPACITY);
    inbox.drain();
    roster.expel(&client(1), DisconnectReason::Revoked);
    let sent = roster.broadcast(&alert(), NOW, &mut rng).unwrap();
    assert!(sent.members.is_empty());
    assert_eq!(inbox.drain(), Vec::<&str>::new());
}
