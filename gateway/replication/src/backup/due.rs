//! When the backup is brought up to date, and when it is checked.

use std::time::Duration;

use jiff::{Timestamp, civil, tz::TimeZone};
use protocol::{
    id::GatewayId,
    time::{Monotonic, Now, UnixMillis},
};

use super::{State, Trouble};

/// How soon after a pairing or an alert: what comes together is copied together.
const SOON: Duration = Duration::from_millis(500);
/// How often samples are copied, and whatever else there is.
const OFTEN: Duration = Duration::from_secs(300);
/// How often a folder that is not there is looked for.
const AGAIN: Duration = Duration::from_secs(10);
/// Checks begin between this hour, local time, and two hours later, each gateway at its own time.
const NIGHT: i8 = 2;

/// What is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Due {
    Copy,
    Check,
}

impl State {
    pub(super) fn due(&self, now: Now, gateway: GatewayId, answered: u64) -> Option<Due> {
        self.record.folder.as_ref()?;
        let since = |then: Option<Monotonic>| then.map_or(Duration::MAX, |then| now.mono.since(then));
        let pause = if matches!(self.trouble, Some(Trouble::NotThere(_))) { AGAIN } else { OFTEN };
        let is_changed =
            self.trouble.is_none() && self.changed.is_some_and(|changed| now.mono.since(changed) >= SOON);
        if self.asked > answered || is_changed || since(self.tried) >= pause {
            return Some(Due::Copy);
        }
        let night = last_night(now.wall, &TimeZone::system(), gateway);
        let is_night = night.is_some_and(|night| self.record.checked.is_none_or(|checked| checked < night));
        (self.trouble.is_none() && (is_night || self.check.is_some())).then_some(Due::Check)
    }
}

/// When the last check was due.
pub(super) fn last_night(now: UnixMillis, zone: &TimeZone, gateway: GatewayId) -> Option<UnixMillis> {
    let now = Timestamp::from_millisecond(i64::try_from(now.0).ok()?).ok()?.to_zoned(zone.clone());
    let minute = gateway.as_bytes().last().map_or(0, |byte| i8::try_from(byte % 120).unwrap_or_default());
    let time = civil::time(NIGHT + minute / 60, minute % 60, 0, 0);
    let on = |date: civil::Date| date.to_datetime(time).to_zoned(zone.clone()).ok();
    let today = on(now.date())?;
    let last = if today <= now { today } else { on(now.date().yesterday().ok()?)? };
    u64::try_from(last.timestamp().as_millisecond()).ok().map(UnixMillis)
}
