//! The gateway's performance goals under load.

use std::hint::black_box;

use crypto::identity::SigningKey;
use host::entropy::system_rng;

use super::{Figures, median, ms, rows::Row, ward::GatewayResults};
use crate::{cpu_time, reference};

/// The cost of the gateway's unavoidable cryptographic operations, measured in this run.
#[derive(Debug, Clone, Copy)]
pub(super) struct CryptoCosts {
    /// Time of one exponentiation with a 256-bit exponent and a 3072-bit modulus.
    pub(super) exponentiation_ms: f64,
    /// Time to verify one Ed25519 signature.
    pub(super) verification_us: f64,
}

impl CryptoCosts {
    pub(super) fn measure() -> Self {
        let (mut power, key) = (reference::exponentiation_256(), SigningKey::generate(&mut system_rng()));
        let (public, signature) = (key.verifying_key(), key.sign("receipt", &[&[1; 100]]));
        Self {
            exponentiation_ms: time_ms(|| power.run()),
            verification_us: 1e3
                * time_ms(|| black_box(&public).verify("receipt", &[&[1; 100]], &signature).unwrap()),
        }
    }
}

fn time_ms(mut work: impl FnMut()) -> f64 {
    let once = |_| {
        let begin = cpu_time::now();
        work();
        ms(cpu_time::now() - begin)
    };
    median((0..300).map(once).collect())
}

/// Builds the result rows for patient clients. `peers` holds the results of the baseline server, mosquitto and
/// nats-server. docs/reference/load.md explains the missed goals and the lower bounds.
pub(super) fn patient_rows(
    ours: &GatewayResults,
    peers: &[Option<Figures>; 3],
    units: CryptoCosts,
    count: usize,
) -> Vec<Row> {
    let all = |figure: fn(&Figures) -> f64| peers.each_ref().map(|peer| peer.as_ref().map(figure));
    let common = |what, unit, figure: fn(&Figures) -> f64| {
        Row::new(what, figure(&ours.common), unit).with_peers(all(figure))
    };
    let bare = peers[0].as_ref().unwrap();
    let only = |bare| [Some(bare), None, None];
    // The reference for receipts is the bare broadcast and one verification per patient.
    let verified_us = bare.broadcast_us + units.verification_us;
    let verified_ms = bare.last_ms + units.verification_us * super::number(count) / 1e3;
    vec![
        common("broadcast, CPU per patient", "us", |of| of.broadcast_us)
            .goal_ratio(1.3)
            .and_ahead_of_brokers()
            .regression_limit(3.5 * bare.broadcast_us, "3.5 x bare"),
        common("broadcast, time to last delivery", "ms", |of| of.last_ms)
            .goal_ratio(1.3)
            .and_ahead_of_brokers()
            .regression_limit(6.0 * bare.last_ms, "6 x bare"),
        Row::new("broadcast with receipts stored and reported, CPU per patient", ours.receipt_us, "us")
            .with_peers(only(verified_us))
            .goal_ratio(1.5)
            .regression_limit(5.0 * verified_us, "5 x bare"),
        Row::new("time until all receipts are reported", ours.reported_ms, "ms")
            .with_peers(only(verified_ms))
            .goal_ratio(1.5)
            .regression_limit(6.0 * verified_ms, "6 x bare"),
        common("full login, CPU", "ms", |of| of.login_ms)
            .goal(bare.login_ms + 3.5 * units.exponentiation_ms, "bare and 3.5 exponentiations")
            .regression_limit(bare.login_ms + 6.0 * units.exponentiation_ms, "bare and 6 exponentiations"),
        Row::new("resumed login, CPU", ours.resumed_ms, "ms")
            .with_peers(only(bare.login_ms))
            .goal_ratio(2.0)
            .regression_limit(6.0 * bare.login_ms, "6 x bare"),
        common("memory per idle patient", "KiB", |of| of.idle_kib).goal(15.6, "").regression_limit(16.0, ""),
        Row::new("CPU per idle patient per second", ours.idle_us, "us"),
        Row::new("broadcast while half reconnect: p99 for connected clients", ours.disturbed.p99_ms, "ms")
            .with_peers(only(bare.last_ms))
            .goal_ratio(3.0)
            .regression_limit(1e3, ""),
        Row::new(
            "the same broadcast: longest delay after a client reconnects",
            ours.disturbed.after_login_ms,
            "ms",
        )
        .goal(1e3, ""),
        Row::new("all clients resume at once, with tickets", ours.all_back_s, "s").goal(60.0, ""),
        Row::new("resumptions that fell back to a full login", super::number(ours.back_by_full_login), ""),
        Row::new("all clients connect by full login", ours.all_in_s, "s").goal(60.0, ""),
        Row::new("sessions lost during the run", super::number(ours.lost), "").goal(0.0, ""),
    ]
}

/// Builds the result rows for samples from each server's CPU microseconds per sample and samples per second.
pub(super) fn sample_rows([ours, heard, bare]: [[f64; 2]; 3]) -> Vec<Row> {
    vec![
        Row::new("sample stored, CPU", ours[0], "us")
            .with_peers([Some(bare[0]), None, None])
            .goal_ratio(1.5)
            .regression_limit(5.0 * bare[0], "5 x bare"),
        Row::new("sample stored with an event subscriber, CPU", heard[0], "us").with_peers([
            Some(bare[0]),
            None,
            None,
        ]),
        Row::new("samples stored per second", ours[1], "").with_peers([Some(bare[1]), None, None]),
    ]
}
