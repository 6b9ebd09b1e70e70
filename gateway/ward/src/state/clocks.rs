//! What its clients say the time is. Each clock may be wrong; when several agree on another time than this gateway's, it is this
//! gateway's that is.

use std::{collections::BTreeMap, time::Duration};

use protocol::{
    error::{Fault, Refusal},
    handshake::Established,
    id::ClientId,
    opcode::Opcode,
    time::{Monotonic, Now},
};

/// Clocks that differ by less agree.
const AGREEMENT: Duration = Duration::from_secs(30);
/// Clients have the new time within so long after this gateway's clock was set.
const TOLD: Duration = Duration::from_secs(15);
/// What a client said counts so long: the life of a session.
const MEMORY: Duration = Duration::from_secs(24 * 3_600);

/// A client's clock, when it was told last.
#[derive(Debug)]
struct Said {
    at: Now,
    /// Milliseconds by which it was ahead of this gateway's.
    ahead: i64,
    /// The difference for which a client that takes no notice was refused once, so that its person reads why.
    refused: Option<i64>,
}

impl Said {
    /// By how much it is ahead now, also when this gateway's clock was set since.
    fn ahead(&self, now: Now) -> i64 {
        let went = now.mono.since(self.at.mono);
        self.ahead.saturating_sub(ahead(now.wall.0, (self.at.wall + went).0))
    }
}

/// The clocks of clients that proved who they are.
#[derive(Debug, Default)]
pub(crate) struct Clocks {
    /// This gateway's clock, when it was looked at last.
    own: Option<Now>,
    /// When it was found to have been set.
    set: Option<Monotonic>,
    said: BTreeMap<ClientId, Said>,
}

fn is_wrong(ahead: i64) -> bool {
    u128::from(ahead.unsigned_abs()) > AGREEMENT.as_millis()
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
        self.hear(client, ahead(established.peer_time.0, gateway.0), now);
        // All other clocks are looked at only for one that is wrong.
        let wrong = established.check_clock(tolerance).filter(|_| self.own_error(now).is_none());
        let Some(said) = self.said.get_mut(client) else { return Ok(None) };
        let Some(fault) = wrong else { return Ok(None) };
        let is_told = said.refused.is_some_and(|refused| !is_wrong(said.ahead.saturating_sub(refused)));
        if is_told || established.session.peer().takes(Opcode::Notice) {
            return Ok(fault.refusal());
        }
        said.refused = Some(said.ahead);
        Err(fault)
    }

    /// Looks whether this gateway's clock was set, and forgets what is old; several times a second.
    pub(crate) fn watch(&mut self, now: Now) {
        self.said.retain(|_, said| now.mono.since(said.at.mono) < MEMORY);
        if let Some(before) = self.own.replace(now) {
            let expected = before.wall + now.mono.since(before.mono);
            if expected.abs_diff(now.wall) > Duration::from_secs(1) {
                self.set = Some(now.mono);
            }
        }
    }

    /// Whether clients may still go by the time from before it was set.
    pub(crate) fn was_just_set(&self, now: Now) -> bool {
        self.set.is_some_and(|set| now.mono.since(set) < TOLD)
    }

    fn hear(&mut self, client: &ClientId, ahead: i64, now: Now) {
        let refused = self.said.get(client).and_then(|said| said.refused);
        self.said.insert(client.clone(), Said { at: now, ahead, refused });
    }

    /// By how many milliseconds a client's clock is ahead, if it is wrong.
    pub(crate) fn of(&self, client: &ClientId, now: Now) -> Option<i64> {
        self.said.get(client).map(|said| said.ahead(now)).filter(|ahead| is_wrong(*ahead))
    }

    /// Milliseconds by which this gateway's own clock is ahead, when it is the odd one out: at least two patients' computers agree
    /// that it is wrong, and they are more than half of all. Wearables repeat what this gateway told them before.
    pub(crate) fn own_error(&self, now: Now) -> Option<i64> {
        let witnesses = self.said.iter().filter(|(client, _)| matches!(client, ClientId::Patient(_)));
        let mut all: Vec<i64> = witnesses.map(|(_, said)| said.ahead(now)).collect();
        all.sort_unstable();
        let median = *all.get(all.len() / 2)?;
        let agree = all.iter().filter(|ahead| !is_wrong(ahead.saturating_sub(median))).count();
        let is_odd = is_wrong(median) && agree >= 2 && agree * 2 > all.len();
        is_odd.then_some(median.saturating_neg())
    }
}

#[cfg(test)]
mod tests {
    use gateway_model::text::how_far;
    use protocol::time::{Monotonic, UnixMillis};

    use super::*;

    const HOUR: i64 = 3_600_000;

    fn at(mono: u64, wall: u64) -> Now {
        Now { wall: UnixMillis(1_800_000_000_000 + wall), mono: Monotonic(mono) }
    }

    fn heard(ahead: &[i64]) -> Clocks {
        let mut clocks = Clocks::default();
        for (n, ahead) in ahead.iter().enumerate() {
            clocks.hear(&ClientId::Patient(format!("P{n}").parse().unwrap()), *ahead, at(0, 0));
        }
        clocks
    }

    #[test]
    fn a_gateway_is_the_odd_one_out_only_when_several_clients_agree() {
        for (ahead, expected) in [
            (&[][..], None),
            (&[3 * HOUR][..], None),
            (&[3 * HOUR, 3 * HOUR + 900][..], Some(-3 * HOUR - 900)),
            (&[3 * HOUR, -3 * HOUR][..], None),
            (&[0, 3 * HOUR, 3 * HOUR][..], Some(-3 * HOUR)),
            (&[0, 0, 3 * HOUR, 3 * HOUR][..], None),
            (&[-20_000, -20_000, -20_000][..], None),
        ] {
            assert_eq!(heard(ahead).own_error(at(0, 0)), expected, "{ahead:?}");
        }
    }

    #[test]
    fn wearables_that_had_their_time_from_a_wrong_clock_do_not_doubt_the_right_one() {
        let mut clocks = heard(&[HOUR]);
        for n in 0..3 {
            clocks.hear(&ClientId::Wearable(protocol::id::DeviceId::from_bytes([n; 16])), 0, at(0, 0));
        }
        assert_eq!(clocks.own_error(at(60_000, 3_660_000)), None);
    }

    #[test]
    fn a_clock_that_is_set_while_the_gateway_runs_is_noticed_without_a_login() {
        let clocks = heard(&[0, 100, -100]);
        assert_eq!(clocks.own_error(at(60_000, 60_000)), None);
        assert_eq!(clocks.own_error(at(60_000, 3_660_000)), Some(HOUR));
        assert_eq!(clocks.own_error(at(120_000, 120_000)), None, "put right");
    }

    #[test]
    fn a_clock_that_is_set_is_noticed_and_one_that_goes_is_not() {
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
    fn what_a_client_said_is_forgotten_after_a_day_also_if_nobody_logs_in() {
        let (mut clocks, day) = (heard(&[HOUR, HOUR]), 24 * 3_600_000);
        for (now, expected) in [(at(day - 1, day - 1), Some(-HOUR)), (at(day, day), None)] {
            clocks.watch(now);
            assert_eq!(clocks.own_error(now), expected);
        }
    }

    #[test]
    fn people_read_how_far_and_which_way() {
        let said = [25 * HOUR, -90_000, 1_500 - 3 * HOUR].map(how_far);
        assert_eq!(said, ["25 h ahead", "90 s behind", "3 h behind"]);
    }
}
