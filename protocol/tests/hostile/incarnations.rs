//! Tests that clients accept only the newest incarnation among gateways with the same keys.

use vitalward_protocol::{
    endpoint::client::Event, error::Fault, incarnation::SignedIncarnation, opcode::Opcode, time::UnixMillis,
};

use super::common::*;

const BEGAN: UnixMillis = UnixMillis(1_789_999_000_000);

fn signed_incarnation(clinic: &Clinic, began: UnixMillis) -> SignedIncarnation {
    SignedIncarnation::sign(began, &clinic.gateway.identity.alerts)
}

/// The incarnations that the client endpoint reported for storage.
fn stored_incarnations(talk: &TestClient) -> Vec<&SignedIncarnation> {
    let lives = talk.events.iter().filter_map(|event| match event {
        Event::Life(life) => Some(life),
        _ => None,
    });
    lives.collect()
}

#[test]
fn client_rejects_and_notifies_a_superseded_gateway() {
    for (seed, client) in (70..).zip([patient("P001"), wearable(1)]) {
        let mut clinic = Clinic::new(seed);
        let identity = clinic.enrolled(client);
        let session = clinic.session(&identity, None);
        assert!(
            stored_incarnations(&session).is_empty(),
            "a gateway that was never restored has no incarnation"
        );

        let [first, second] =
            [BEGAN, UnixMillis(BEGAN.0 + 1)].map(|began| signed_incarnation(&clinic, began));
        clinic.gateway.life = second.clone();
        assert_eq!(stored_incarnations(&clinic.session(&identity, None)), [&second]);

        clinic.known_life = second.clone();
        let mut same = clinic.session(&identity, None);
        assert!(same.endpoint.is_established() && stored_incarnations(&same).is_empty());
        clinic.gateway.life = first.clone();
        let mut resumed = Some(same.ticket());
        for copy in [first, SignedIncarnation::default()] {
            clinic.gateway.life = copy;
            clinic.gateway.later_lives.clear();
            let mut talk = clinic.session(&identity, resumed.take());
            assert_eq!(talk.fault(), Some(&Fault::DeniedOldCopy { since: UnixMillis(BEGAN.0 + 1) }));
            assert_eq!(
                clinic.gateway.later_lives,
                std::slice::from_ref(&second),
                "the gateway must receive the newer incarnation"
            );
            let key = clinic.gateway.identity.alerts.verifying_key();
            assert_eq!(clinic.gateway.later_lives[0].verify(&key), Ok(UnixMillis(BEGAN.0 + 1)));
            assert!(talk.closed_by_gateway, "the client must disconnect cleanly");
        }
    }
}

#[test]
fn superseded_release_without_incarnations_is_rejected() {
    let mut clinic = Clinic::new(72);
    let identity = clinic.enrolled(patient("P001"));
    clinic.known_life = signed_incarnation(&clinic, BEGAN);
    clinic.gateway.is_of_before_lives = true;
    let mut talk = clinic.session(&identity, None);
    assert_eq!(talk.fault(), Some(&Fault::DeniedOldCopy { since: BEGAN }));
    assert!(
        !talk.events.iter().any(|event| matches!(event, Event::GroupKey(_))),
        "no group key may be accepted"
    );
}

#[test]
fn forged_incarnation_is_rejected() {
    let mut clinic = Clinic::new(73);
    let identity = clinic.enrolled(wearable(1));
    let forged = SignedIncarnation::sign(BEGAN, &crypto::identity::SigningKey::generate(&mut clinic.rng));
    let key = clinic.gateway.identity.alerts.verifying_key();
    assert_eq!(forged.verify(&key), Err(Fault::DeniedProof("signature of LIFE")));
    clinic.gateway.life = forged;
    let mut talk = clinic.session(&identity, None);
    assert_eq!(
        talk.fault(),
        Some(&Fault::DeniedProof("signature of LIFE")),
        "the client must reject an unverifiable incarnation"
    );
    assert!(stored_incarnations(&talk).is_empty());

    clinic.gateway.life = SignedIncarnation::default();
    let mut talk = clinic.session(&identity, None);
    talk.endpoint.say_bytes(Opcode::Life, &[0], clinic.now).unwrap();
    clinic.run(&mut talk, pass_through);
    assert_eq!(clinic.gateway.later_lives[0].verify(&key), Err(Fault::DeniedProof("signature of LIFE")));
    talk.endpoint.say_bytes(Opcode::Life, &[0; 75], clinic.now).unwrap();
    clinic.run(&mut talk, pass_through);
    assert_eq!(clinic.last_refusal(), &Fault::PeerMalformed(Opcode::Life));
}
