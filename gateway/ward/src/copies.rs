//! Two devices with the same keys: somebody has copied a wearable's memory. Each would throw the other out, without end. So the one
//! that is in session stays as soon as that is noticed, and the other is told to come back later.
//!
//! A single device whose link broke logs in anew as well, while its old session still looks open from here. But that one says
//! nothing any more, and gives way.

use std::time::Duration;

use protocol::{
    endpoint::HEARTBEAT_INTERVAL,
    error::Fault,
    id::{ClientId, SessionId},
    time::Monotonic,
};

use crate::Ward;

/// A device in session has said something after so long. A login that waits for it is still answered in time.
const SIGN_OF_LIFE: Duration = HEARTBEAT_INTERVAL.saturating_add(Duration::from_secs(1));
/// How long a contested session and a copy are remembered. Longer than any device waits between two logins.
const MEMORY: Duration = Duration::from_secs(600);

/// What people are told when a copy is refused.
const REFUSED: &str = "a second device with the same keys is on (a copy of this wearable's memory): pair the one that is worn again, without a reset, which shuts the other out";

/// Signs that a wearable's keys are on two devices.
#[derive(Debug, Default)]
pub(crate) struct Copies {
    /// When the device in session last said something.
    heard: Option<Monotonic>,
    /// When somebody last logged in with its keys while it was in session.
    contested: Option<Monotonic>,
    /// When such a login was last refused.
    refused: Option<Monotonic>,
}

impl Copies {
    pub(crate) const fn hear(&mut self, now: Monotonic) {
        self.heard = Some(now);
    }

    /// Somebody logs in with the keys of the device in session: how long that one has to give a sign of life. The first time
    /// none: mostly it is the same device.
    fn contest(&mut self, now: Monotonic) -> Duration {
        let before = self.contested.replace(now).filter(|before| now.since(*before) < MEMORY);
        let heard = self.heard.filter(|_| before.is_some());
        heard.map_or(Duration::ZERO, |heard| (heard + SIGN_OF_LIFE).since(now))
    }

    /// Whether the device in session has spoken since another connected with its keys.
    fn are_two(&mut self, connected: Monotonic, now: Monotonic) -> bool {
        let are_two = self.heard > Some(connected);
        if are_two {
            self.refuse(now);
        }
        are_two
    }

    pub(crate) const fn refuse(&mut self, now: Monotonic) {
        self.refused = Some(now);
    }

    /// Whether there was a copy lately.
    pub(crate) fn are_known(&self, now: Monotonic) -> bool {
        self.refused.is_some_and(|refused| now.since(refused) < MEMORY)
    }
}

impl Ward {
    /// A client in session has said something.
    pub fn hear(&self, client: &ClientId, session: SessionId, bytes: usize) {
        let now = self.now().mono;
        let mut state = self.state();
        if let Some(link) = state.links.get_mut(client) {
            link.bytes += bytes as u64;
        }
        if let ClientId::Wearable(device) = client
            && state.roster.session(client).is_some_and(|present| present.session == session)
        {
            state.device(*device, now).copies.hear(now);
        }
    }

    /// Somebody who connected then has proved to have a client's keys, and not to be the device that is in session with them: a
    /// token of that session would do so.
    ///
    /// # Errors
    /// [`Fault::DeniedBusy`] if there are two.
    pub async fn refuse_copy(&self, client: &ClientId, connected: Monotonic) -> Result<(), Fault> {
        let ClientId::Wearable(device) = client else { return Ok(()) };
        let (queue, limit) = {
            let now = self.now().mono;
            let mut state = self.state();
            let Some(queue) = state.roster.session(client).map(|present| present.queue.clone()) else {
                return Ok(());
            };
            (queue, state.device(*device, now).copies.contest(now))
        };
        if limit.is_zero() || tokio::time::timeout(limit, queue.closed()).await.is_ok() {
            return Ok(());
        }
        let now = self.now().mono;
        let are_two = self.state().device(*device, now).copies.are_two(connected, now);
        if are_two { Err(Fault::DeniedBusy) } else { Ok(()) }
    }

    /// Why a client was refused, for people.
    pub fn reason(&self, client: Option<&ClientId>, fault: &Fault) -> String {
        let now = self.now().mono;
        let is_copy = matches!(client, Some(ClientId::Wearable(device)) if *fault == Fault::DeniedBusy
            && self.state().devices.get(device).is_some_and(|device| device.copies.are_known(now)));
        match (fault, self.replaced_since()) {
            _ if is_copy => REFUSED.into(),
            (Fault::DeniedBusy | Fault::DeniedToken, Some(since)) => {
                Fault::DeniedOldCopy { since }.to_string()
            }
            _ => fault.to_string(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(seconds: u64) -> Monotonic {
        Monotonic(seconds * 1_000)
    }

    #[test]
    fn a_device_that_goes_on_speaking_while_its_keys_log_in_again_has_a_copy() {
        let mut copies = Copies::default();
        copies.hear(at(100));
        assert_eq!(copies.contest(at(101)), Duration::ZERO, "the first comes in at once");
        copies.hear(at(102));
        assert_eq!(copies.contest(at(103)).as_secs(), 5);
        copies.hear(at(107));
        assert!(copies.are_two(at(103), at(108)) && copies.are_known(at(109)));
        assert!(!copies.are_known(at(709)));
    }

    #[test]
    fn a_device_whose_link_breaks_often_is_no_copy_of_itself() {
        let mut copies = Copies::default();
        for minute in 0..100 {
            let breaks = at(minute * 60 + 9);
            copies.hear(breaks);
            let back = breaks + Duration::from_secs(3);
            assert!(copies.contest(back) < SIGN_OF_LIFE);
            assert!(!copies.are_two(back, back + SIGN_OF_LIFE));
        }
        let long_gone = at(100 * 60);
        assert_eq!(
            copies.contest(long_gone),
            Duration::ZERO,
            "a silence that is long enough already is not waited for"
        );
        assert!(!copies.are_known(long_gone));
    }
}
