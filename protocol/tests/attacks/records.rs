//! Attacks on the real record layer and on a simplified model with switchable defences.

use crypto::{AeadKey, Secret, purpose::TrafficKey, sha256};
use vitalward_protocol::{
    endpoint::{SILENCE_LIMIT, client::Event},
    error::Fault,
    message::FromClient,
    opcode::Opcode,
};

use super::{Switch, common::*, stopped_by};

#[derive(Clone, Copy, Default)]
struct Defences {
    /// Each direction has its own key.
    key_per_direction: bool,
    /// The receiver counts records and accepts only the next one, instead of trusting the number in the record.
    counts: bool,
    /// A clean disconnect requires an authenticated record; a dropped connection does not count.
    says_goodbye: bool,
}

const ALL_DEFENCES: [Switch<Defences>; 3] = [
    ("key per direction", |rules| rules.key_per_direction = true),
    ("counts", |rules| rules.counts = true),
    ("says goodbye", |rules| rules.says_goodbye = true),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    Client,
    Gateway,
}

/// One end of a session.
struct End {
    rules: Defences,
    side: Side,
    sent: u8,
    received: u8,
    ended: bool,
}

const GOODBYE: &[u8] = b"goodbye";

impl End {
    const fn new(rules: Defences, side: Side) -> Self {
        Self { rules, side, sent: 0, received: 0, ended: false }
    }

    fn key(&self, sender: Side) -> AeadKey {
        let direction = u8::from(self.rules.key_per_direction && sender == Side::Gateway);
        AeadKey::new(&Secret::<TrafficKey>::new(sha256("direction", &[&[direction]])))
    }

    fn seal(&mut self, text: &[u8]) -> Vec<u8> {
        let number = self.sent;
        self.sent += 1;
        [vec![number], self.key(self.side).seal(&[number; 12], b"", text).unwrap()].concat()
    }

    fn open(&mut self, record: &[u8]) -> Option<Vec<u8>> {
        let peer = if self.side == Side::Client { Side::Gateway } else { Side::Client };
        let number = if self.rules.counts { self.received } else { record[0] };
        let text = self.key(peer).open(&[number; 12], b"", &record[1..]).ok()?;
        self.received += 1;
        self.ended |= text == GOODBYE;
        Some(text)
    }

    fn connection_lost(&mut self) {
        self.ended |= !self.rules.says_goodbye;
    }
}

fn ends(rules: Defences) -> (End, End) {
    (End::new(rules, Side::Client), End::new(rules, Side::Gateway))
}

#[test]
fn model_session_works_with_all_defences() {
    let rules = Defences { key_per_direction: true, counts: true, says_goodbye: true };
    let (mut client, mut gateway) = ends(rules);
    for text in [b"one".as_slice(), b"two", GOODBYE] {
        let record = client.seal(text);
        assert_eq!(gateway.open(&record).as_deref(), Some(text));
        let record = gateway.seal(text);
        assert_eq!(client.open(&record).as_deref(), Some(text));
    }
    assert!(client.ended && gateway.ended);
}

#[test]
fn record_reflection_is_stopped_by_a_key_per_direction() {
    let works = |rules| {
        let (mut client, _) = ends(rules);
        let own = client.seal(b"72 bpm");
        client.open(&own).is_some()
    };
    assert_eq!(stopped_by(&ALL_DEFENCES, Defences::default(), works), ["key per direction"]);
}

#[test]
fn repeated_or_missing_record_is_detected_by_counting() {
    let repeated = |rules| {
        let (mut client, mut gateway) = ends(rules);
        let record = client.seal(b"72 bpm");
        gateway.open(&record).is_some() && gateway.open(&record).is_some()
    };
    let missing = |rules| {
        let (mut client, mut gateway) = ends(rules);
        client.seal(b"30 bpm");
        gateway.open(&client.seal(b"72 bpm")).is_some()
    };
    assert_eq!(stopped_by(&ALL_DEFENCES, Defences::default(), repeated), ["counts"]);
    assert_eq!(stopped_by(&ALL_DEFENCES, Defences::default(), missing), ["counts"]);
}

/// Without an authenticated disconnect, cutting the connection looks deliberate and raises no alarm.
#[test]
fn cut_connection_is_detected_by_authenticated_disconnect() {
    let works = |rules| {
        let (_, mut gateway) = ends(rules);
        gateway.connection_lost();
        gateway.ended
    };
    assert_eq!(stopped_by(&ALL_DEFENCES, Defences::default(), works), ["says goodbye"]);
}

#[test]
fn reflected_repeated_or_missing_record_ends_the_session() {
    for suite in SUITES {
        let kind = suite.kind();
        let mut clinic = Clinic::of(suite, 55);
        let identity = clinic.enrolled(client_of_kind(kind));
        let heartbeat = |clinic: &Clinic, talk: &mut TestClient| {
            talk.endpoint.say(&FromClient::Heartbeat, clinic.now).unwrap();
            talk.endpoint.poll_transmit().unwrap()
        };
        let refused = Fault::PeerRecord(Opcode::Heartbeat);

        // Reflect a record when both directions have the same sequence number, so that only their keys differ.
        let (mut talk, frames) = clinic.recorded(&identity, None);
        let records =
            frames.iter().filter(|(to, frame)| *to == To::Client && opcode_of(frame) != Opcode::HelloReply);
        for _ in records {
            heartbeat(&clinic, &mut talk);
        }
        let own = heartbeat(&clinic, &mut talk);
        talk.endpoint.handle_bytes(&own, clinic.now, &mut clinic.rng);
        assert_eq!(talk.fault(), Some(&refused));
        clinic.gateway.connection_lost(talk.conn);

        let mut talk = clinic.session(&identity, None);
        let record = heartbeat(&clinic, &mut talk);
        assert!(!clinic.send(talk.conn, &record).1);
        assert!(clinic.send(talk.conn, &record).1);
        assert_eq!(clinic.last_refusal(), &refused);

        let mut talk = clinic.session(&identity, None);
        heartbeat(&clinic, &mut talk);
        let second = heartbeat(&clinic, &mut talk);
        let before = clinic.gateway.refusals.len();
        assert!(clinic.send(talk.conn, &second).1);
        assert_eq!(clinic.gateway.refusals[before..], [refused]);
        assert!(!clinic.has_session(&identity.id));
    }
}

#[test]
fn cut_connection_is_not_a_clean_disconnect() {
    for suite in SUITES {
        let kind = suite.kind();
        let mut clinic = Clinic::of(suite, 56);
        let identity = clinic.enrolled(client_of_kind(kind));
        let mut talk = clinic.session(&identity, None);
        clinic.advance_time(SILENCE_LIMIT);
        talk.endpoint.handle_timeout(clinic.now);
        assert_eq!(talk.fault(), Some(&Fault::PeerSilent(SILENCE_LIMIT)));
        assert!(!talk.events.iter().any(|event| matches!(event, Event::Disconnected(_))));
        let now = clinic.now;
        clinic.gateway.handle_timeout(now, &mut clinic.rng.clone());
        assert_eq!(clinic.last_refusal(), &Fault::PeerSilent(SILENCE_LIMIT));
    }
}
