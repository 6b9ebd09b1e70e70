//! Detects clock skew and clock drift by comparing clients' clocks with the gateway's. If several clients agree on a
//! different time, the gateway's clock is considered wrong.

use std::{collections::BTreeMap, time::Duration};

use protocol::{
    error::{Fault, Refusal},
    handshake::Established,
    id::ClientId,
    opcode::Opcode,
    time::{Monotonic, Now},
};

/// Clocks that differ by no more than this are considered to agree.
const MAX_CLOCK_SKEW: Duration = Duration::from_secs(30);
/// Maximum time for clients to receive the new time after the gateway's clock is changed.
const CLOCK_PROPAGATION_TIME: Duration = Duration::from_secs(15);
/// How long a client's clock report stays valid, which equals the maximum session lifetime.
const CLOCK_REPORT_LIFETIME: Duration = Duration::from_secs(24 * 3_600);

/// A client's most recent clock report.
#[derive(Debug)]
struct ClockReport {
    at: Now,
    /// Milliseconds by which the client's clock was ahead of the gateway's.
    ahead: i64,
    /// The clock offset for which the client was already refused. Clients that do not support warnings are refused
    /// once, so that the patient sees the reason.
    refused: Option<i64>,
}

impl ClockReport {
    /// The client's current clock offset in milliseconds, allowing for changes to the gateway's clock since the report.
    fn ahead(&self, now: Now) -> i64 {
        let went = now.mono.since(self.at.mono);
        self.ahead.saturating_sub(ahead(now.wall.0, (self.at.wall + went).0))
    }
}

/// The clock offsets of authenticated clients.
#[derive(Debug, Default)]
pub(crate) struct Clocks {
    /// The gateway's time at the last check.
    own: Option<Now>,
    /// When a jump in the gateway's clock was last detected.
    set: Option<Monotonic>,
    reports: BTreeMap<ClientId, ClockReport>,
}

fn is_wrong(ahead: i64) -> bool {
    u128::from(ahead.unsigned_abs()) > MAX_CLOCK_SKEW.as_millis()
}

/// Milliseconds by which `a` is later than `b`.
fn ahead(a: u64, b: u64) -> i64 {
    i64::try_from(i128::from(a) - i128::from(b)).unwrap_or(if a > b { i64::MAX } else { i64::MIN })
}

impl Clocks {
    /// Records a client's clock at its login. Returns the notice for a client whose clock is wrong.
    pub(crate) fn check(
        &mut self,
        established: &Established,
        tolerance: Duration,
        now: Now,
    ) -> Result<Option<Refusal>, Fault> {
        let Some(gateway) = established.heard_at else { return Ok(None) };
        let client = &established.client;
        self.record_offset(client, ahead(established.peer_time.0, gateway.0), now);
        // Compare all clients' clocks only if this client's appears wrong.
        let wrong = established.check_clock(tolerance).filter(|_| self.own_error(now).is_none());
        let Some(report) = self.reports.get_mut(client) else { return Ok(None) };
        let Some(fault) = wrong else { return Ok(None) };
        let is_reported =
            report.refused.is_some_and(|refused| !is_wrong(report.ahead.saturating_sub(refused)));
        if is_reported || established.session.peer().takes(Opcode::Notice) {
            return Ok(fault.refusal());
        }
        report.refused = Some(report.ahead);
        Err(fault)
    }

    /// Detects jumps in the gateway's clock and expires old client reports. Called several times a second.
    pub(crate) fn watch(&mut self, now: Now) {
        self.reports.retain(|_, report| now.mono.since(report.at.mono) < CLOCK_REPORT_LIFETIME);
        if let Some(before) = self.own.replace(now) {
            let expected = before.wall + now.mono.since(before.mono);
            if expected.abs_diff(now.wall) > Duration::from_secs(1) {
                self.set = Some(now.mono);
            }
        }
    }

    /// Whether the gateway's clock changed so recently that clients may still use the old time.
    pub(crate) fn was_just_set(&self, now: Now) -> bool {
        self.set.is_some_and(|set| now.mono.since(set) < CLOCK_PROPAGATION_TIME)
    }

    fn record_offset(&mut self, client: &ClientId, ahead: i64, now: Now) {
        let refused = self.reports.get(client).and_then(|report| report.refused);
        self.reports.insert(client.clone(), ClockReport { at: now, ahead, refused });
    }

    /// By how many milliseconds a client's clock is ahead, if it is wrong.
    pub(crate) fn of(&self, client: &ClientId, now: Now) -> Option<i64> {
        self.reports.get(client).map(|report| report.ahead(now)).filter(|ahead| is_wrong(*ahead))
    }

    /// Milliseconds by which the gateway's clock is ahead, if a majority of patient computers (at least two) agree that
    /// it is wrong. Wearables are ignored because they get their time from the gateway.
    pub(crate) fn own_error(&self, now: Now) -> Option<i64> {
        let witnesses = self.reports.iter().filter(|(client, _)| matches!(client, ClientId::Patient(_)));
        let mut all: Vec<i64> = witnesses.map(|(_, report)| report.ahead(now)).collect();
        all.sort_unstable();
        let median = *all.get(all.len() / 2)?;
        let agree = all.iter().filter(|ahead| !is_wrong(ahead.saturating_sub(median))).count();
        let is_odd = is_wrong(median) && agree >= 2 && agree * 2 > all.len();
        is_odd.then_some(median.saturating_neg())
    }
}

#[cfg(test)]
mod tests {
    use gateway_model::text::format_clock_offset;
    use protocol::time::{Monotonic, UnixMillis};

    use super::*;

    const HOUR: i64 = 3_600_000;

    fn at(mono: u64, wall: u64) -> Now {
        Now { wall: UnixMillis(1_800_000_000_000 + wall), mono: Monotonic(mono) }
    }

    fn clocks_with_offsets(ahead: &[i64]) -> Clocks {
        let mut clocks = Clocks::default();
        for (n, ahead) in ahead.iter().enumerate() {
            clocks.record_offset(&ClientId::Patient(format!("P{n}").parse().unwrap()), *ahead, at(0, 0));
        }
        clocks
    }

    #[test]
    fn gateway_clock_is_wrong_only_if_most_clients_agree() {
        for (ahead, expected) in [
            (&[][..], None),
            (&[3 * HOUR][..], None),
            (&[3 * HOUR, 3 * HOUR + 900][..], Some(-3 * HOUR - 900)),
            (&[3 * HOUR, -3 * HOUR][..], None),
            (&[0, 3 * HOUR, 3 * HOUR][..], Some(-3 * HOUR)),
            (&[0, 0, 3 * HOUR, 3 * HOUR][..], None),
            (&[-20_000, -20_000, -20_000][..], None),
        ] {
            assert_eq!(clocks_with_offsets(ahead).own_error(at(0, 0)), expected, "{ahead:?}");
        }
    }

    #[test]
    fn wearable_clocks_do_not_count_against_the_gateway() {
        let mut clocks = clocks_with_offsets(&[HOUR]);
        for n in 0..3 {
            clocks.record_offset(
                &ClientId::Wearable(protocol::id::DeviceId::from_bytes([n; 16])),
                0,
                at(0, 0),
            );
        }
        assert_eq!(clocks.own_error(at(60_000, 3_660_000)), None);
    }

    #[test]
    fn gateway_clock_error_is_detected_without_a_login() {
        let clocks = clocks_with_offsets(&[0, 100, -100]);
        assert_eq!(clocks.own_error(at(60_000, 60_000)), None);
        assert_eq!(clocks.own_error(at(60_000, 3_660_000)), Some(HOUR));
        assert_eq!(clocks.own_error(at(120_000, 120_000)), None, "the clock was corrected");
    }

    #[test]
    fn clock_jump_is_distinguished_from_elapsed_time() {
        let mut clocks = Clocks::default();
        for (mono, wall, was_set) in [
            (0, 0, false),
            (250, 260, false),
            (8 * 3_600_000, 8 * 3_600_000, false),
            (8 * 3_600_000 + 250, 9 * 3_600_000, true),
            (8 * 3_600_000 + 14_000, 9 * 3_600_000 + 13_750, true),
            (8 * 3_600_000 + 16_000, 9 * 3_600_000 + 15_750, false),
        ] {
            clocks.watch(at(mono, wall));
            assert_eq!(clocks.was_just_set(at(mono, wall)), was_set, "{mono}");
        }
    }

    #[test]
    fn clock_reports_expire_after_a_day_without_logins() {
        let (mut clocks, day) = (clocks_with_offsets(&[HOUR, HOUR]), 24 * 3_600_000);
        for (now, expected) in [(at(day - 1, day - 1), Some(-HOUR)), (at(day, day), None)] {
            clocks.watch(now);
            assert_eq!(clocks.own_error(now), expected);
        }
    }

    #[test]
    fn clock_offset_text_shows_size_and_direction() {
        let actual = [25 * HOUR, -90_000, 1_500 - 3 * HOUR].map(format_clock_offset);
        assert_eq!(actual, ["25 h ahead", "90 s behind", "3 h behind"]);
    }
}
