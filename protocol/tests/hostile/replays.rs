//! Tests of replayed tokens and records.

use std::sync::Arc;

use vitalward_protocol::{
    client_error::ClientProtocolError, credential::ClientIdentity, error::Fault, handshake::resume::Ticket,
    opcode::Opcode,
};

use crate::common::*;

#[test]
fn replayed_token_is_rejected_but_full_login_is_allowed() {
    for suite in SUITES {
        let kind = suite.kind();
        let mut clinic = Clinic::of(suite, 18);
        let identity = clinic.enrolled(client_of_kind(kind));
        let ticket = clinic.session(&identity, None).ticket();
        let (talk, frames) = clinic.recorded(&identity, Some(ticket));
        assert!(talk.is_resumed());
        let resume = frames[0].1.clone();
        let conn = clinic.open(kind);
        let (answers, closed) = clinic.send(conn, &resume);
        assert_eq!(clinic.last_refusal(), &Fault::DeniedToken);
        assert_eq!(opcode_of(&answers[0]), Opcode::Error);
        assert!(!closed);
        // Only one RESUME is allowed per connection, to limit token guessing.
        let (_, closed) = clinic.send(conn, &resume);
        assert!(closed && matches!(clinic.last_refusal(), Fault::PeerOutOfOrder { .. }));
        // A client with an unusable token falls back to a full login on the same connection.
        let spent = Ticket { token: [9; 16], suite, key: crypto::Secret::new([9; 32]) };
        let talk = clinic.session(&identity, Some(spent));
        assert!(talk.endpoint.is_established() && !talk.is_resumed());
    }
}

#[test]
fn forged_resumption_does_not_consume_the_token() {
    let mut clinic = Clinic::new(19);
    let identity = clinic.enrolled(wearable(1));
    let ticket = clinic.session(&identity, None).ticket();
    let forged = Ticket { token: ticket.token, suite: ticket.suite, key: crypto::Secret::new([0; 32]) };
    assert!(!clinic.session(&clinic_impostor(&identity), Some(forged)).is_resumed());
    assert_eq!(clinic.gateway.refusals[0], Fault::Mistake(ClientProtocolError::ResumeMac));
    assert!(clinic.session(&identity, Some(ticket)).is_resumed());
}

/// Creates an identity with the victim's ID but different keys, like an attacker who stole only the token.
fn clinic_impostor(identity: &Arc<ClientIdentity>) -> Arc<ClientIdentity> {
    Clinic::new(99).identity(identity.id.clone())
}

#[test]
fn replayed_record_is_rejected_but_resent_samples_are_accepted() {
    let mut clinic = Clinic::new(21);
    let id = wearable(1);
    let identity = clinic.enrolled(id.clone());
    let mut talk = clinic.session(&identity, None);
    let record = talk.vitals(1..=3, clinic.now);
    clinic.send(talk.conn, &record);
    let (_, closed) = clinic.send(talk.conn, &record);
    assert!(closed);
    assert_eq!(clinic.last_refusal(), &Fault::PeerRecord(Opcode::Vitals));
    assert!(!clinic.has_session(&id));
    // The device missed the acknowledgement and resends the samples in a new session.
    let mut talk = clinic.session(&identity, None);
    let record = talk.vitals(1..=3, clinic.now);
    let (answers, _) = clinic.send(talk.conn, &record);
    assert_eq!(answers.iter().map(|f| opcode_of(f)).collect::<Vec<_>>(), [Opcode::VitalsAck]);
    assert_eq!(clinic.gateway.batches.len(), 2);
}
