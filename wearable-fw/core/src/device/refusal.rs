//! User-facing messages for refusals. A refusal received before login is unauthenticated, so its contents are
//! untrusted.

use alloc::{
    format,
    string::{String, ToString},
};
use core::time::Duration;

use protocol::{
    error::Refusal,
    time::{Readable, UnixMillis},
};

use crate::clock::utc;

/// The peer failed to authenticate as the pinned gateway, or identified itself as a different one.
pub(super) const OTHER_GATEWAY: &str = "This is NOT the gateway that you paired with. Nothing was sent. Retrying. Only if the clinic \
    permanently replaced its gateway, pair again: slide switch to Configuration, then hold the button for 2 s. The samples taken so \
    far are kept.";

const NOT_PAIRED: &str = "the gateway reports that this wearable is not paired (any more); if so, pair again: slide \
    switch to Configuration, then hold the button for 2 s. The samples taken so far are kept.";

/// The pinned gateway revoked the device in an authenticated session.
pub(super) const REVOKED: &str = "the gateway revoked this wearable; hold the button for 2 s to pair it again. The samples \
    taken so far are kept.";

pub(super) const SAME_KEYS: &str = "another device with the same keys is on: switch one of the two off, or pair this one again \
    without a reset, to lock out the other. The samples taken so far are kept.";

pub(super) const CLOSED: &str = "the gateway closed the connection";

pub(super) const GATEWAY_UNREACHABLE: &str = "no gateway answers at its address";

pub(super) const NO_PROXIMITY: &str =
    "out of range: pairing needs a person or the gateway's tag nearby; move closer and try again";

pub(super) const WORKING_SWITCH: &str =
    "this wearable is paired: slide the switch to Configuration first, then hold the button for 2 s";

pub(super) const NO_WINDOW: &str = "no pairing window is open: hold the button for 2 s, then enter the code";

pub(super) const NOTHING_TO_CONFIRM: &str =
    "nothing to confirm: slide the switch to Configuration and hold the button for 10 s first";

pub(super) const NOTHING_TO_RETRY: &str = "there is nothing to retry: hold the button for 2 s to pair";

pub(super) const WINDOW_OVER: &str = "pairing did not complete: the limit is ten minutes and three tries; hold the button for 2 s to start again";

pub(super) const NOT_VALIDATED: &str =
    "the new gateway accepted the pairing, but no login succeeded within ten minutes";

pub(super) const BINDING_NOT_STORED: &str = "the new pairing could not be saved; nothing changed. Try again";

pub(super) const UNSENT_ACKNOWLEDGED: &str =
    "the gateway acknowledged samples that were never sent; no samples were deleted";

pub(super) const UNREADABLE: &str =
    "this firmware cannot read some stored samples; they are reported to the gateway as lost";

pub(super) const OTHER_CODE: &str =
    "another code was entered at the gateway, or an impostor answered; check the code";

pub(super) const CODE_NOT_OPEN: &str =
    "the gateway rejected the code: it is wrong, used or expired; ask for a new one";

pub(super) const NO_WEARABLES_PORT: &str =
    "this address is not a gateway's wearable port (usually 7301); check the address";

/// Returns the message for a superseded primary: a gateway that another machine replaced at `since`.
pub(super) fn superseded_message(since: UnixMillis) -> String {
    format!(
        "this gateway is an old copy: another gateway has been active since {}; ask the clinic to switch \
         the old one off. The samples taken so far are kept.",
        utc(since)
    )
}

/// Returns the user-facing message for a refusal. `wall` is the device's wall-clock time, if known.
pub(super) fn refusal_message(refusal: &Refusal, wall: Option<UnixMillis>) -> String {
    match refusal {
        Refusal::OtherGateway => OTHER_GATEWAY.into(),
        Refusal::NotPaired => NOT_PAIRED.into(),
        Refusal::OldCopy { since } => superseded_message(*since),
        Refusal::Clock { gateway, tolerance_ms, .. } => {
            let allowed = Readable(Duration::from_millis(u64::from(*tolerance_ms)));
            let (own, by) = wall.map_or_else(
                || ("no time".into(), String::new()),
                |wall| (utc(wall).to_string(), format!(" by {}", Readable(wall.abs_diff(*gateway)))),
            );
            format!(
                "the clocks differ{by} (the limit is {allowed}): this wearable has {own}, the gateway has \
                 {}; check the gateway's clock. The samples taken so far are kept.",
                utc(*gateway)
            )
        }
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_refusal_reports_times_difference_and_tolerance() {
        let gateway = UnixMillis(1_800_000_090_000);
        let refusal = |gateway| Refusal::Clock { client: UnixMillis(7), gateway, tolerance_ms: 30_000 };
        let message = refusal_message(&refusal(gateway), Some(UnixMillis(1_800_000_000_000)));
        for part in ["by 90 s", "the limit is 30 s", "2027-01-15 08:00:00 UTC", "2027-01-15 08:01:30 UTC"] {
            assert!(message.contains(part), "{part} in {message}");
        }
        let forged = refusal_message(&refusal(UnixMillis(u64::MAX)), None);
        assert!(forged.contains("an impossible time") && forged.contains("has no time"), "{forged}");
    }
}
