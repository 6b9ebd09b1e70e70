//! Tests that test broadcasts are accepted only in PROBE frames, and real alerts never are.

use vitalward_protocol::{
    alert::{Alert, Audience, Draft},
    endpoint::client::Event,
    error::Fault,
    frame::HEADER_LEN,
    message::FromGateway,
    opcode::Opcode,
};

use super::common::*;

#[allow(clippy::unwrap_used, reason = "test helpers may panic")]
fn alert(clinic: &Clinic, audience: Audience) -> Alert {
    Draft { audience, ..draft("probe") }.sign(&clinic.gateway.identity.alerts).unwrap()
}

#[test]
fn probe_and_alert_frames_are_not_interchangeable() {
    let mut clinic = Clinic::new(62);
    let identity = clinic.enrolled(patient("P001"));
    let mut talk = clinic.session(&identity, None);
    for (audience, opcode) in [
        (Audience::Drill, Opcode::EncMsg),
        (Audience::Ward, Opcode::Probe),
        (Audience::Selected, Opcode::Probe),
    ] {
        let alert = alert(&clinic, audience);
        let frame = clinic.gateway.seal_as(opcode, &alert, clinic.now, &mut clinic.rng);
        talk.endpoint.handle_bytes(&frame, clinic.now, &mut clinic.rng);
        let event = talk.endpoint.poll_event();
        match opcode {
            Opcode::Probe => assert!(event.is_none(), "an invalid probe must produce no event: {event:?}"),
            _ => assert!(matches!(event, Some(Event::AlertRefused(Fault::PeerLimit(_)))), "{event:?}"),
        }
    }
    // A probe with any altered byte is ignored, and the genuine probe still decrypts afterwards.
    let probe = alert(&clinic, Audience::Drill);
    let frame = clinic.gateway.seal(&probe, clinic.now, &mut clinic.rng);
    for at in HEADER_LEN..frame.len() {
        let mut altered = frame.clone();
        altered[at] ^= 1 << (at % 8);
        talk.endpoint.handle_bytes(&altered, clinic.now, &mut clinic.rng);
        assert!(talk.endpoint.poll_event().is_none(), "byte {at}");
    }
    talk.endpoint.handle_bytes(&frame, clinic.now, &mut clinic.rng);
    assert!(matches!(talk.endpoint.poll_event(), Some(Event::Probe(got)) if got == probe));
}

#[test]
fn test_broadcast_is_rejected_as_a_direct_message() {
    let mut clinic = Clinic::new(63);
    let identity = clinic.enrolled(patient("P001"));
    let mut talk = clinic.session(&identity, None);
    let probe = alert(&clinic, Audience::Drill);
    clinic.gateway.tell(&identity.id, &FromGateway::DirectMsg(&probe), clinic.now);
    clinic.run(&mut talk, pass_through);
    assert!(talk.alerts().is_empty());
    assert!(matches!(talk.fault(), Some(Fault::PeerLimit(_))));
}
