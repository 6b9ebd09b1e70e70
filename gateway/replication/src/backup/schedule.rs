//! Schedules backup updates and the nightly integrity check.

use std::time::Duration;

use jiff::{Timestamp, civil, tz::TimeZone};
use protocol::{
    id::GatewayId,
    time::{Monotonic, Now, UnixMillis},
};

use super::{BackupFailure, State};

/// Delay before backing up an urgent change, such as a pairing or alert, so that a burst of changes needs one run.
const CHANGE_DELAY: Duration = Duration::from_millis(500);
/// Interval between routine backup runs.
const BACKUP_INTERVAL: Duration = Duration::from_secs(300);
/// Retry interval while the backup directory is missing.
const MISSING_RETRY: Duration = Duration::from_secs(10);
/// Local hour at which the two-hour window for nightly backup checks opens. Each gateway uses its own minute.
const CHECK_HOUR: i8 = 2;

/// The backup task to run next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Due {
    Copy,
    Check,
}

impl State {
    pub(super) fn due(&self, now: Now, gateway: GatewayId, answered: u64) -> Option<Due> {
        self.record.folder.as_ref()?;
        let since = |then: Option<Monotonic>| then.map_or(Duration::MAX, |then| now.mono.since(then));
        let pause = if matches!(self.trouble, Some(BackupFailure::NotThere(_))) {
            MISSING_RETRY
        } else {
            BACKUP_INTERVAL
        };
        let is_changed = self.trouble.is_none()
            && self.changed.is_some_and(|changed| now.mono.since(changed) >= CHANGE_DELAY);
        if self.asked > answered || is_changed || since(self.tried) >= pause {
            return Some(Due::Copy);
        }
        let night = last_check_due(now.wall, &TimeZone::system(), gateway);
        let is_night = night.is_some_and(|night| self.record.checked.is_none_or(|checked| checked < night));
        (self.trouble.is_none() && (is_night || self.check.is_some())).then_some(Due::Check)
    }
}

/// Returns the most recent time at which this gateway's nightly backup check was due.
pub(super) fn last_check_due(now: UnixMillis, zone: &TimeZone, gateway: GatewayId) -> Option<UnixMillis> {
    let now = Timestamp::from_millisecond(i64::try_from(now.0).ok()?).ok()?.to_zoned_datetime(zone.clone());
    let minute = gateway.as_bytes().last().map_or(0, |byte| i8::try_from(byte % 120).unwrap_or_default());
    let time = civil::time(CHECK_HOUR + minute / 60, minute % 60, 0, 0);
    let on = |date: civil::Date| date.to_datetime(time).to_zoned_datetime(zone.clone()).ok();
    let today = on(now.date())?;
    let last = if today <= now { today } else { on(now.date().yesterday().ok()?)? };
    u64::try_from(last.timestamp().as_millisecond()).ok().map(UnixMillis)
}
