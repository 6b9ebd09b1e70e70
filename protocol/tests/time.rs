//! Tests that the gateway sends its time to clients regularly.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "test helpers may panic"
)]

mod common;

use std::time::Duration;

use common::*;
use vitalward_protocol::{endpoint::client::Event, time::UnixMillis};

#[test]
fn gateway_sends_time_every_5_s_despite_traffic_and_clock_jumps() {
    let mut clinic = Clinic::new(1);
    let identity = clinic.enrolled(wearable(1));
    let mut talk = clinic.session(&identity, None);
    let hour = 3_600_000;
    let mut reported = Vec::new();
    for second in 1..=18 {
        clinic.advance_time(Duration::from_secs(1));
        match second {
            7 => clinic.now.wall = UnixMillis(clinic.now.wall.0 - 90_000),
            9 => clinic.now.wall = UnixMillis(clinic.now.wall.0 + hour),
            _ => {}
        }
        let sample = talk.vitals(second..=second, clinic.now);
        clinic.gateway.handle_bytes(talk.conn, &sample, clinic.now, &mut clinic.rng);
        clinic.gateway.handle_timeout(clinic.now, &mut clinic.rng);
        for frame in clinic.answers(talk.conn).0 {
            talk.endpoint.handle_bytes(&frame, clinic.now, &mut clinic.rng);
        }
        talk.take_events();
        let times = talk
            .events
            .drain(..)
            .filter(|event| matches!(event, Event::GatewayTime(time) if *time == clinic.now.wall));
        reported.extend(times.map(|_| second));
    }
    assert_eq!(reported, [5, 10, 15]);
}
