//! Attacks (5) to (11) and key substitution, run against both the laboratory protocol and Vitalward.

use std::sync::Arc;

use crypto::{elgamal::params, identity::SigningKey};
use num_bigint::BigUint;
use rand_chacha::{ChaCha20Rng, rand_core::SeedableRng};
use vitalward_protocol::{
    alert::Audience,
    credential::{ClientIdentity, ClientKind, LoginKey, LoginVerifyingKey},
    endpoint::client::Event,
    error::{Fault, Refusal},
    frame,
    opcode::Opcode,
};

use super::{
    common::*,
    lab::{
        ALL_DEFENCES, Defences, Disconnect, Gateway, Key, Patient, PublicKey, Stream, end_tag, exponent,
        group, message, number, possession_of, read_broadcast, seal_broadcast,
    },
    stopped_by,
};

/// Models an implementation that pins each patient's public key y but accepts any p and g from the peer.
fn pinned() -> Defences {
    Defences { pins_keys: true, ..Defences::default() }
}

fn rng() -> ChaCha20Rng {
    ChaCha20Rng::seed_from_u64(99)
}

#[test]
fn lab_protocol_works_with_each_defence() {
    let mut rules = Defences::default();
    for (_, switch) in [("none", (|_| ()) as fn(&mut Defences))].into_iter().chain(ALL_DEFENCES) {
        let mut one = Defences::default();
        switch(&mut one);
        switch(&mut rules);
        for rules in [one, rules] {
            let mut lab = Gateway::new(rules);
            let mut patient = lab.patient("P001", 11);
            let recorded = lab.log_in(1, &mut patient);
            let sealed = lab.broadcast("evacuate");
            let shown = read_broadcast(rules, lab.group_key, &lab.alert_key(), &sealed);
            assert_eq!(shown.as_deref(), Some("evacuate"));
            lab.end(1, &Disconnect { name: "P001", tag: end_tag(&recorded.session) });
            assert!(lab.sessions.is_empty());
        }
    }
}

/// The attacker re-randomises the encrypted secret of a recorded login and submits it as her own. The gateway decrypts
/// it and re-encrypts it for her. All other inputs of the session key were sent in cleartext.
#[test]
fn attack_5_decryption_oracle_breaks_lab_protocol() {
    let works = |rules| {
        let (mut lab, mut rng) = (Gateway::new(rules), rng());
        let mut victim = lab.patient("P001", 11);
        let recorded = lab.log_in(1, &mut victim);

        let mut thief = lab.patient("P002", 12);
        let greeting = lab.greet(2);
        let mut opening = thief.open(&greeting).opening;
        let PublicKey { p, g, y } = &lab.key.public;
        let ((a, b), t) = (&recorded.opening.secret, exponent(&mut rng));
        opening.secret = (a * g.modpow(&t, p) % p, b * y.modpow(&t, p) % p);
        opening.signature = thief.key.sign(opening.signed(rules, &greeting.challenge), &mut rng);
        let Some(Ok(echo)) = lab.open(2, &opening).map(|answer| answer.secret) else { return false };
        let secret = thief.key.decrypt(&echo);
        recorded.opening.session(&recorded.answer, &secret, None) == recorded.session
    };
    assert_eq!(
        stopped_by(&ALL_DEFENCES, Defences::default(), works),
        ["confirms", "fresh shares", "proves secret"]
    );
}

/// Vitalward's gateway cannot act as a decryption oracle. It combines a replayed key share with a new one, so only the
/// original share's owner can decrypt the reply.
#[test]
fn attack_5_replayed_key_share_reveals_nothing() {
    let mut clinic = Clinic::new(17);
    let (victim, thief) = (clinic.enrolled(patient("P001")), clinic.enrolled(patient("P002")));
    // The victim's login never completed, so its HELLO is not in the replay cache.
    let hello = clinic.connect(&victim, None).endpoint.poll_transmit().unwrap();
    let mut replies = Vec::new();
    for _ in 0..2 {
        let conn = clinic.open(ClientKind::Patient);
        let (answers, _) = clinic.send(conn, &hello);
        replies.push(answers[0].clone());
        let mut stolen = answers[0].clone();
        stolen[4] = Opcode::KeyVerification as u8;
        clinic.send(conn, &stolen);
        assert_eq!(
            clinic.last_refusal(),
            &Fault::DeniedProof("KEY_VERIFICATION does not open"),
            "the gateway must reject its own reflected reply"
        );
    }
    let fresh = replies[0].iter().zip(&replies[1]).filter(|(a, b)| a != b).count();
    assert!(fresh > 800, "nonce, share and sealed part are new each time");

    let mut talk = clinic.connect(&thief, None);
    clinic.run(&mut talk, |to, mut frame| {
        if to == To::Gateway && opcode_of(&frame) == Opcode::Hello {
            let share = share_at(ClientKind::Patient);
            frame[share.clone()].copy_from_slice(&hello[share]);
        }
        frame
    });
    assert_eq!(
        talk.fault(),
        Some(&Fault::DeniedGateway),
        "the attacker cannot decrypt a reply to the victim's share"
    );
    assert!(clinic.gateway.in_session().is_empty());
}

/// The laboratory gateway trusts any key sent with a patient's name, so the impostor sends her own.
#[test]
fn attack_6_impostor_is_stopped_by_pinned_keys() {
    let works = |rules| {
        let mut lab = Gateway::new(rules);
        let mut victim = lab.patient("P001", 11);
        lab.log_in(1, &mut victim);
        let mut impostor = Patient::new(&lab, "P001", 12);
        let greeting = lab.greet(2);
        let waiting = impostor.open(&greeting);
        let Some(answer) = lab.open(2, &waiting.opening) else { return false };
        let session = impostor.finish(&waiting, &greeting, &answer).unwrap();
        lab.sessions[&2] == ("P001", session)
    };
    assert_eq!(stopped_by(&ALL_DEFENCES, Defences::default(), works), ["pins keys"]);
}

/// The patient's name is not signed, so an attacker can replace it in transit.
#[test]
fn attack_6_renamed_login_is_stopped_by_identity_binding() {
    let works = |rules| {
        let mut lab = Gateway::new(rules);
        lab.patient("P002", 12);
        let mut victim = lab.patient("P001", 11);
        let greeting = lab.greet(1);
        let mut opening = victim.open(&greeting).opening;
        opening.name = "P002";
        lab.open(1, &opening).is_some() && lab.sessions[&1].0 == "P002"
    };
    assert_eq!(
        stopped_by(&ALL_DEFENCES, Defences::default(), works),
        ["proves secret", "pins keys", "signs names"]
    );
}

#[test]
fn attack_6_enrolled_patient_cannot_impersonate_another() {
    let mut clinic = Clinic::new(4);
    let victim = clinic.enrolled(patient("P001"));
    let victims = clinic.session(&victim, None);
    let attacker = clinic.enrolled(patient("P002"));
    // Claim the victim's ID, first with the attacker's enrolled key and then with an unknown key.
    let secret = *attacker.login.to_secret().expose();
    let login = LoginKey::from_secret(ClientKind::Patient, secret).unwrap();
    let renamed = Arc::new(ClientIdentity { id: patient("P001"), login, receipts: None });
    for impostor in [renamed, clinic.identity(patient("P001"))] {
        let mut talk = clinic.session(&impostor, None);
        assert_eq!(talk.refusal(), Some(&Refusal::NotPaired));
        assert_eq!(clinic.last_refusal(), &Fault::DeniedKey);
        assert!(victims.endpoint.is_established() && clinic.has_session(&patient("P001")));
        assert!(!clinic.has_session(&patient("P002")));
    }
}

/// The laboratory gateway accepts a replayed login while its timestamp is within the clock tolerance.
#[test]
fn attack_7_login_replay_is_stopped_by_nonces() {
    for connection in [1, 2] {
        let works = |rules| {
            let mut lab = Gateway::new(rules);
            let mut victim = lab.patient("P001", 11);
            let recorded = lab.log_in(1, &mut victim);
            lab.greet(2);
            lab.open(connection, &recorded.opening).is_some()
        };
        assert_eq!(stopped_by(&ALL_DEFENCES, Defences::default(), works), ["challenges", "remembers"]);
    }
}

#[test]
fn attack_7_replayed_hello_is_rejected() {
    for suite in SUITES {
        let kind = suite.kind();
        let mut clinic = Clinic::of(suite, 15);
        let identity = clinic.enrolled(client_of_kind(kind));
        let (_, frames) = clinic.recorded(&identity, None);
        let conn = clinic.open(kind);
        let (answers, closed) = clinic.send(conn, &frames[0].1);
        assert_eq!(opcode_of(&answers[0]), Opcode::Error);
        assert!(closed);
        assert_eq!(clinic.last_refusal(), &Fault::DeniedReplay);
    }
}

#[test]
fn attack_7_replayed_proof_is_rejected_in_every_state() {
    for suite in SUITES {
        let kind = suite.kind();
        let mut clinic = Clinic::of(suite, 16);
        let identity = clinic.enrolled(client_of_kind(kind));
        let (talk, frames) = clinic.recorded(&identity, None);
        let proof = &frames.iter().find(|(_, f)| opcode_of(f) == Opcode::KeyVerification).unwrap().1;
        // Replay the proof in the same session.
        let (_, closed) = clinic.send(talk.conn, proof);
        assert!(closed);
        assert_eq!(clinic.last_refusal(), &Fault::PeerRecord(Opcode::KeyVerification));
        // Replay the proof during another login.
        let conn = clinic.open(kind);
        let hello = clinic.connect(&identity, None).endpoint.poll_transmit().unwrap();
        clinic.send(conn, &hello);
        clinic.send(conn, proof);
        assert_eq!(clinic.last_refusal(), &Fault::DeniedProof("KEY_VERIFICATION does not open"));
        // Replay the proof on a new connection, without a HELLO.
        let conn = clinic.open(kind);
        clinic.send(conn, proof);
        assert!(matches!(clinic.last_refusal(), Fault::PeerOutOfOrder { .. }));
        assert!(clinic.gateway.in_session().is_empty());
    }
}

#[test]
fn attack_8_member_forgery_is_stopped_by_signatures() {
    let works = |rules| {
        let mut lab = Gateway::new(rules);
        let mut member = lab.patient("P001", 11);
        lab.log_in(1, &mut member);
        let text = "take off your sensors";
        let own = SigningKey::generate(&mut rng()).sign("alert", &[text.as_bytes()]);
        let forged = seal_broadcast(lab.group_key, text, own.to_bytes());
        read_broadcast(rules, lab.group_key, &lab.alert_key(), &forged).is_some()
    };
    assert_eq!(stopped_by(&ALL_DEFENCES, Defences::default(), works), ["signs broadcasts"]);
}

#[test]
fn attack_8_constant_group_key_exposes_all_broadcasts() {
    let after = |rules| {
        let mut lab = Gateway::new(rules);
        let mut leaver = lab.patient("P001", 11);
        let recorded = lab.log_in(1, &mut leaver);
        let kept = lab.group_key;
        lab.end(1, &Disconnect { name: "P001", tag: end_tag(&recorded.session) });
        read_broadcast(rules, kept, &lab.alert_key(), &lab.broadcast("evacuate")).is_some()
    };
    let before = |rules| {
        let mut lab = Gateway::new(rules);
        let recorded = lab.broadcast("evacuate");
        let mut newcomer = lab.patient("P001", 11);
        lab.log_in(1, &mut newcomer);
        read_broadcast(rules, lab.group_key, &lab.alert_key(), &recorded).is_some()
    };
    assert_eq!(stopped_by(&ALL_DEFENCES, Defences::default(), after), ["changes group key"]);
    assert_eq!(stopped_by(&ALL_DEFENCES, Defences::default(), before), ["changes group key"]);
}

#[test]
fn attack_8_member_cannot_forge_a_broadcast() {
    let mut clinic = Clinic::new(37);
    let identity = clinic.enrolled(patient("P001"));
    let mut talk = clinic.session(&identity, None);
    let (now, mut rng) = (clinic.now, clinic.rng.clone());
    let own_key = SigningKey::generate(&mut rng);
    let forged = draft("take off your sensors").sign(&own_key).unwrap();
    let frame = clinic.gateway.seal(&forged, now, &mut rng);
    talk.endpoint.handle_bytes(&frame, now, &mut rng);
    assert!(matches!(talk.endpoint.poll_event(), Some(Event::AlertRefused(Fault::DeniedProof(_)))));

    // Re-encrypt a genuine private alert for the whole group.
    clinic.direct(&identity.id, "your result is bad");
    clinic.run(&mut talk, pass_through);
    let private = (*talk.alerts().last().unwrap()).clone();
    assert_eq!(private.audience(), Audience::Selected);
    let frame = clinic.gateway.seal(&private, now, &mut rng);
    let shown = talk.alerts().len();
    talk.endpoint.handle_bytes(&frame, now, &mut rng);
    assert_eq!(talk.alerts().len(), shown);
    assert!(matches!(talk.events.last(), Some(Event::AlertRefused(Fault::PeerLimit(_)))));
    assert!(talk.endpoint.is_established(), "the session must continue");
}

#[test]
fn attack_8_broadcasts_decrypt_only_during_membership() {
    let mut clinic = Clinic::new(47);
    let (stays, other) = (clinic.enrolled(patient("P001")), clinic.enrolled(patient("P002")));
    let mut member = clinic.session(&stays, None);
    let opens = |clinic: &mut Clinic, talk: &mut TestClient, frame: &[u8]| {
        let before = talk.alerts().len();
        talk.endpoint.handle_bytes(frame, clinic.now, &mut clinic.rng);
        talk.alerts().len() > before
    };
    let before = clinic.broadcast("evacuate");
    clinic.run(&mut member, pass_through);
    let mut newcomer = clinic.session(&other, None);
    assert!(!opens(&mut clinic, &mut newcomer, &before));
    let during = clinic.broadcast("evacuate");
    clinic.run(&mut member, pass_through);
    assert!(opens(&mut clinic, &mut newcomer, &during));

    // The revoked client ignores the disconnect and keeps listening with its old group key.
    clinic.gateway.revoke(&other.id, clinic.now);
    let after = clinic.broadcast("evacuate");
    assert!(!opens(&mut clinic, &mut newcomer, &after));
    clinic.run(&mut member, pass_through);
    assert_eq!(member.alerts().len(), 3, "the remaining member receives every alert");
}

/// The laboratory gateway accepts a DISCONNECT for any session from any sender.
#[test]
fn attack_9_forged_disconnect_is_stopped_by_authentication() {
    let ends_by = |connection| {
        move |rules| {
            let mut lab = Gateway::new(rules);
            let mut victim = lab.patient("P001", 11);
            lab.log_in(1, &mut victim);
            lab.end(connection, &Disconnect { name: "P001", tag: [0; 32] });
            lab.sessions.is_empty()
        }
    };
    assert_eq!(
        stopped_by(&ALL_DEFENCES, Defences::default(), ends_by(2)),
        ["authenticates end", "ends its own"]
    );
    assert_eq!(
        stopped_by(&ALL_DEFENCES, Defences::default(), ends_by(1)),
        ["authenticates end"],
        "injected in transit"
    );
}

#[test]
fn attack_9_forged_disconnect_or_error_is_rejected() {
    for suite in SUITES {
        let kind = suite.kind();
        for opcode in [Opcode::Disconnect, Opcode::Error] {
            for body in [&[0][..], &[1; 17], &[]] {
                let mut clinic = Clinic::of(suite, 39);
                let identity = clinic.enrolled(client_of_kind(kind));
                let mut talk = clinic.session(&identity, None);
                let forged = frame::encode(opcode, body);
                // Sent on another connection, the forged frame leaves the victim's session intact.
                let elsewhere = clinic.open(kind);
                assert!(clinic.send(elsewhere, &forged).1);
                assert!(clinic.has_session(&identity.id));
                // Injected into the session, the forged frame counts as corruption, not as a deliberate disconnect.
                talk.endpoint.handle_bytes(&forged, clinic.now, &mut clinic.rng);
                assert_eq!(talk.fault(), Some(&Fault::PeerRecord(opcode)));
                clinic.send(talk.conn, &forged);
                assert_eq!(clinic.last_refusal(), &Fault::PeerRecord(opcode));
                assert!(!talk.events.iter().any(|event| matches!(event, Event::Disconnected(_))));
            }
        }
    }
}

/// TCP does not preserve message boundaries, so one read may return two messages or part of one.
#[test]
fn attack_10_message_loss_is_stopped_by_length_framing() {
    let (first, second) = (message(40, b"evacuate"), message(40, b"all clear"));
    let loses = |reads: Vec<Vec<u8>>| {
        let sent = vec![first.clone(), second.clone()];
        move |rules| {
            let mut stream = Stream::new(rules);
            reads.iter().flat_map(|read| stream.read(read)).collect::<Vec<_>>() != sent
        }
    };
    let together = [first.clone(), second.clone()].concat();
    let (cut, rest) = together.split_at(5);
    assert!(
        !loses(vec![first.clone(), second.clone()])(Defences::default()),
        "one message per read loses nothing"
    );
    assert_eq!(stopped_by(&ALL_DEFENCES, Defences::default(), loses(vec![together.clone()])), ["frames"]);
    assert_eq!(
        stopped_by(&ALL_DEFENCES, Defences::default(), loses(vec![cut.to_vec(), rest.to_vec()])),
        ["frames"]
    );
}

#[test]
fn attack_10_ten_broadcasts_in_one_read_are_delivered() {
    let mut clinic = Clinic::new(33);
    let identity = clinic.enrolled(patient("P001"));
    let mut talk = clinic.session(&identity, None);
    for n in 0..10 {
        clinic.broadcast(&format!("alert {n}"));
    }
    let all = clinic.answers(talk.conn).0.concat();
    talk.endpoint.handle_bytes(&all, clinic.now, &mut clinic.rng);
    assert_eq!(talk.alerts().len(), 10);
}

/// The public key y is pinned, but the peer supplies p and g. Choosing g = 1, or p = y - 1 so that y = 1 (mod p), lets
/// an attacker forge any signature.
#[test]
fn attack_11_degenerate_parameters_allow_forgery() {
    let forged = |rules, alter: fn(&mut PublicKey), sign: fn(&PublicKey, BigUint) -> (BigUint, BigUint)| {
        let mut lab = Gateway::new(rules);
        let victim = lab.patient("P001", 11);
        let greeting = lab.greet(1);
        let mut opening = Patient::new(&lab, "P001", 12).open(&greeting).opening;
        opening.key = victim.key.public;
        alter(&mut opening.key);
        opening.signature = sign(&opening.key, number(opening.signed(rules, &greeting.challenge)));
        lab.open(1, &opening).is_some()
    };
    let one = |rules| {
        let neutral = |key: &mut PublicKey| key.g = BigUint::from(1u32);
        // Choose r = y^2 and solve y^(r mod q) r^s = 1 for s.
        forged(rules, neutral, |key, _| {
            let (q, r) = (group().1, &key.y * &key.y % &key.p);
            let s = (&q - &r % &q) * BigUint::from(2u32).modinv(&q).unwrap() % &q;
            (r, s)
        })
    };
    let modulus = |rules| {
        let chosen = |key: &mut PublicKey| (key.p, key.g) = (&key.y - 1u32, BigUint::from(2u32));
        forged(rules, chosen, |key, h| (key.g.clone(), h))
    };
    assert_eq!(stopped_by(&ALL_DEFENCES, pinned(), one), ["fixes group", "validates group"]);
    assert_eq!(stopped_by(&ALL_DEFENCES, pinned(), modulus), ["fixes group", "validates group"]);
}

/// Choosing the generator g = y makes the private key 1. This passes every parameter check, so only fixed parameters
/// prevent it.
#[test]
fn attack_11_chosen_generator_allows_impersonation() {
    let trapdoor = |public: &PublicKey| Key {
        x: BigUint::from(1u32),
        public: PublicKey { g: public.y.clone(), ..public.clone() },
    };
    let patient_forged = |rules| {
        let mut lab = Gateway::new(rules);
        let victim = lab.patient("P001", 11);
        let mut impostor = Patient { key: trapdoor(&victim.key.public), ..Patient::new(&lab, "P001", 12) };
        let greeting = lab.greet(1);
        let waiting = impostor.open(&greeting);
        let Some(answer) = lab.open(1, &waiting.opening) else { return false };
        impostor.finish(&waiting, &greeting, &answer) == Some(lab.sessions[&1].1)
    };
    let gateway_forged = |rules| {
        let lab = Gateway::new(rules);
        let mut impostor = Gateway::new(rules);
        impostor.key = trapdoor(&lab.key.public);
        let mut victim = Patient::new(&lab, "P001", 11);
        impostor.enrol("P001", &victim.key.public, Some(&victim.key.sign(possession_of("P001"), &mut rng())));
        let greeting = impostor.greet(1);
        let waiting = victim.open(&greeting);
        let Some(answer) = impostor.open(1, &waiting.opening) else { return false };
        victim.finish(&waiting, &greeting, &answer) == Some(impostor.sessions[&1].1)
    };
    assert_eq!(stopped_by(&ALL_DEFENCES, pinned(), patient_forged), ["fixes group"]);
    assert_eq!(stopped_by(&ALL_DEFENCES, pinned(), gateway_forged), ["fixes group"]);
}

/// Vitalward's messages have no field for the group parameters p and g. Parameters sent in an extension are ignored,
/// and keys from other groups are rejected.
#[test]
fn attack_11_peer_cannot_choose_the_group() {
    let mut clinic = Clinic::new(48);
    let identity = clinic.enrolled(patient("P001"));
    let hello = clinic.connect(&identity, None).endpoint.poll_transmit().unwrap();
    // Add an unknown extension that proposes p = 23 and g = 5.
    let chosen = [without_extensions(&hello[frame::HEADER_LEN..]), &[1, 9, 2, 23, 5]].concat();
    let conn = clinic.open(ClientKind::Patient);
    let (answers, _) = clinic.send(conn, &frame::encode(Opcode::Hello, &chosen));
    let share = &answers[0][frame::HEADER_LEN + 35..][..384];
    assert!(BigUint::from_bytes_be(share).bits() > 3_000);

    for y in [params::FFDHE3072, params::P] {
        let bytes = hex::decode(y).unwrap();
        assert!(LoginVerifyingKey::from_bytes(ClientKind::Patient, &bytes).is_err());
    }
    let mut two = vec![0; 384];
    two[383] = 2; // 2 generates the ffdhe3072 subgroup but is outside the signature subgroup.
    assert!(LoginVerifyingKey::from_bytes(ClientKind::Patient, &two).is_err());
}

/// The attacker enrols the victim's public key under her own name, then puts that name in the victim's login in
/// transit.
#[test]
fn copied_public_key_is_stopped_by_identity_binding() {
    let works = |rules| {
        let mut lab = Gateway::new(rules);
        let mut victim = lab.patient("P001", 11);
        let thief = lab.patient("P002", 12);
        let own_signature = thief.key.sign(possession_of("P002"), &mut rng());
        if !lab.enrol("P002", &victim.key.public, Some(&own_signature)) {
            return false;
        }
        let greeting = lab.greet(1);
        let mut opening = victim.open(&greeting).opening;
        opening.name = "P002";
        lab.open(1, &opening).is_some() && lab.sessions[&1].0 == "P002"
    };
    assert_eq!(
        stopped_by(&ALL_DEFENCES, pinned(), works),
        ["proves secret", "signs names", "proves possession"]
    );
}

/// The attacker chooses a generator for her own key so that the victim's signature also verifies under it. She knows
/// the private key, so proof of possession does not stop her.
#[test]
fn chosen_generator_substitution_is_stopped_by_fixed_group() {
    let works = |rules| {
        let (mut lab, mut rng) = (Gateway::new(rules), rng());
        let mut victim = lab.patient("P001", 11);
        let greeting = lab.greet(1);
        let mut opening = victim.open(&greeting).opening;
        opening.name = "P002";

        let ((p, q, _), x) = (group(), exponent(&mut rng));
        let h = BigUint::from_bytes_be(&opening.signed(rules, &greeting.challenge)) % &q;
        let (r, s) = &opening.signature;
        let g = r.modpow(&(s * (h + &q - &x * r % &q).modinv(&q).unwrap() % &q), &p);
        let key = Key::of(x, p, g);
        assert!(lab.enrol("P002", &key.public, Some(&key.sign(possession_of("P002"), &mut rng))));
        opening.key = key.public;
        lab.open(1, &opening).is_some() && lab.sessions[&1].0 == "P002"
    };
    assert_eq!(stopped_by(&ALL_DEFENCES, pinned(), works), ["proves secret", "signs names", "fixes group"]);
}

/// A login proof is encrypted with its connection's keys, so an attacker's proof fails on the victim's connection.
#[test]
fn proof_from_another_connection_cannot_hijack_a_login() {
    for suite in SUITES {
        let kind = suite.kind();
        let mut clinic = Clinic::of(suite, 49);
        let thief = clinic.enrolled(match kind {
            ClientKind::Patient => patient("P002"),
            ClientKind::Wearable => wearable(2),
        });
        let victim = clinic.enrolled(client_of_kind(kind));
        let proof_of = |clinic: &mut Clinic, identity: &Arc<ClientIdentity>| {
            let mut talk = clinic.connect(identity, None);
            let mut proof = Vec::new();
            clinic.run(&mut talk, |_, frame| {
                let is_proof = opcode_of(&frame) == Opcode::KeyVerification;
                if is_proof {
                    proof = frame;
                    Vec::new()
                } else {
                    frame
                }
            });
            (talk.conn, proof)
        };
        let (victims, _) = proof_of(&mut clinic, &victim);
        let (_, own) = proof_of(&mut clinic, &thief);
        clinic.send(victims, &own);
        assert_eq!(clinic.last_refusal(), &Fault::DeniedProof("KEY_VERIFICATION does not open"));
        assert!(clinic.gateway.in_session().is_empty());
    }
}

/// The public key y = 1 has the known private key x = 0, so any attacker can prove possession of it.
#[test]
fn neutral_key_is_stopped_by_key_validation() {
    let works = |rules| {
        let (mut lab, (p, _, g)) = (Gateway::new(rules), group());
        let neutral = Key::of(BigUint::ZERO, p, g);
        let possession = neutral.sign(possession_of("P001"), &mut rng());
        let mut forger = Patient { key: neutral, ..Patient::new(&lab, "P001", 12) };
        if !lab.enrol("P001", &forger.key.public, Some(&possession)) {
            return false;
        }
        lab.log_in(1, &mut forger).session == lab.sessions[&1].1
    };
    assert_eq!(stopped_by(&ALL_DEFENCES, pinned(), works), ["checks keys"]);

    let mut one = vec![0; 384];
    one[383] = 1;
    assert_eq!(LoginVerifyingKey::from_bytes(ClientKind::Patient, &one).unwrap_err(), Fault::DeniedKey);
    let point = [&[1][..], &[0; 31]].concat();
    assert_eq!(LoginVerifyingKey::from_bytes(ClientKind::Wearable, &point).unwrap_err(), Fault::DeniedKey);
}
