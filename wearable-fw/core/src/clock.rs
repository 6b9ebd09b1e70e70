//! Time synchronisation without a real-time clock (RTC). The device counts milliseconds since boot and gets wall-clock
//! time from an authenticated gateway. Until then, its samples have no wall-clock time.

use core::{fmt, time::Duration};

use protocol::{
    time::{ClockFlag, Monotonic, Now, UnixMillis},
    vitals::SampleTime,
};
use thiserror::Error;

/// The earliest time accepted from a gateway (2025-01-01T00:00:00Z). An earlier time predates this firmware, so the
/// gateway's clock must be wrong.
pub const BUILD_FLOOR: UnixMillis = UnixMillis(1_735_689_600_000);

/// The stored time floor (earliest accepted time) advances in steps of this size and lags by the same amount. This
/// limits flash erases to one a day and allows a gateway's clock to be set back by a day.
const FLOOR_STEP_MS: u64 = 24 * 3_600_000;

/// The minimum step by which the stored time floor (earliest accepted time) advances.
pub const FLOOR_STEP: Duration = Duration::from_millis(FLOOR_STEP_MS);

/// Tolerance for network delay. A gateway time that lags the device clock by less than this is ignored, so that sample
/// timestamps do not go backwards.
const DELAY_TOLERANCE_MS: u64 = 2_000;

/// The gateway's time was rejected because it is before the earliest time that the device accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error(
    "the gateway's time {} is before the minimum {}, so the device clock is unset; check the gateway's clock. \
     If it was ahead and has been corrected, pair this device again.",
    utc(*.said), utc(*.floor)
)]
pub struct BeforeFloor {
    /// The time that the gateway reported.
    pub said: UnixMillis,
    /// The earliest time that the device accepts.
    pub floor: UnixMillis,
}

/// Tracks time since boot and, once synchronised, wall-clock time.
#[derive(Debug, Clone, Copy)]
pub struct DeviceClock {
    booted: Monotonic,
    floor: UnixMillis,
    /// Wall-clock time at boot, if known.
    started: Option<UnixMillis>,
    /// Whether a login was refused because of this clock's time.
    doubted: bool,
}

impl DeviceClock {
    /// Starts the clock. `floor` is the earliest time to accept, as last returned by [`Self::floor_to_keep`].
    #[must_use]
    pub fn start(floor: UnixMillis, now: Monotonic) -> Self {
        Self { booted: now, floor: floor.max(BUILD_FLOOR), started: None, doubted: false }
    }

    /// Milliseconds since boot.
    #[must_use]
    pub const fn since_boot_ms(&self, now: Monotonic) -> u64 {
        now.0.saturating_sub(self.booted.0)
    }

    /// Synchronises the clock with an authenticated time just received from the gateway.
    ///
    /// # Errors
    /// [`BeforeFloor`] if the time is too early. Either this time or a previous one was wrong, so the wall-clock time
    /// is cleared.
    pub fn learn(&mut self, gateway_time: UnixMillis, now: Monotonic) -> Result<(), BeforeFloor> {
        if gateway_time < self.floor {
            self.started = None;
            return Err(BeforeFloor { said: gateway_time, floor: self.floor });
        }
        let started = gateway_time.0.saturating_sub(self.since_boot_ms(now));
        if self.doubted || self.started.is_none_or(|own| own.0.wrapping_sub(started) >= DELAY_TOLERANCE_MS) {
            self.started = Some(UnixMillis(started));
        }
        self.doubted = false;
        Ok(())
    }

    /// Clears the wall-clock time and the earliest accepted time. Used after pairing, when times from a previous
    /// gateway no longer apply.
    pub const fn forget(&mut self) {
        self.floor = BUILD_FLOOR;
        self.started = None;
    }

    /// Marks the clock as unsynchronised after an unauthenticated peer rejected its time, without changing it. The next
    /// login then claims no time, so that the pinned gateway can accept it and set the clock.
    pub const fn doubt(&mut self) {
        self.doubted = true;
    }

    /// Wall-clock time now, once it is known.
    #[must_use]
    pub fn wall(&self, now: Monotonic) -> Option<UnixMillis> {
        self.sample_time(self.since_boot_ms(now)).wall
    }

    /// Returns the timestamp for a sample taken at `since_boot_ms`. It includes wall-clock time only if that is known.
    #[must_use]
    pub fn sample_time(&self, since_boot_ms: u64) -> SampleTime {
        let wall = self.started.map(|started| UnixMillis(started.0.saturating_add(since_boot_ms)));
        SampleTime { since_boot_ms, wall }
    }

    /// Returns the flag that indicates to a gateway whether this device's clock is synchronised.
    #[must_use]
    pub const fn flag(&self) -> ClockFlag {
        if self.started.is_some() && !self.doubted { ClockFlag::Synced } else { ClockFlag::None }
    }

    /// Returns the current time for the protocol. The wall-clock part is zero until the clock is set.
    #[must_use]
    pub fn now(&self, now: Monotonic) -> Now {
        Now { wall: self.wall(now).unwrap_or(UnixMillis(0)), mono: now }
    }

    /// Returns a new time floor (earliest accepted time) if the stored one is due for an update.
    #[must_use]
    pub fn floor_to_keep(&self, now: Monotonic) -> Option<UnixMillis> {
        let floor = UnixMillis(self.wall(now)?.0.saturating_sub(FLOOR_STEP_MS));
        (floor.since(self.floor) >= FLOOR_STEP).then_some(floor)
    }

    /// Raises the time floor after it has been stored in flash.
    pub fn keep_floor(&mut self, floor: UnixMillis) {
        self.floor = self.floor.max(floor);
    }
}

/// Formats a timestamp in UTC, because the device has no time zone.
#[must_use]
pub const fn utc(time: UnixMillis) -> Utc {
    Utc(time)
}

/// A timestamp that displays in UTC; see [`utc`].
#[derive(Debug, Clone, Copy)]
pub struct Utc(UnixMillis);

impl fmt::Display for Utc {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        /// 10000-01-01T00:00:00Z.
        const END: u64 = 253_402_300_800;
        let seconds = self.0.0 / 1_000;
        if seconds >= END {
            return f.write_str("an impossible time");
        }
        #[expect(
            clippy::cast_possible_truncation,
            reason = "days and seconds fit in a u32, which avoids the code size of 64-bit division"
        )]
        let (days, seconds) = ((seconds / 86_400) as u32, (seconds % 86_400) as u32);
        // Count years from March, so that a leap day is the last day of its year. 1970-01-01 is day 719468.
        let days = days + 719_468;
        let (era, day_of_era) = (days / 146_097, days % 146_097);
        let year_of_era =
            (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
        let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
        let march_month = (5 * day_of_year + 2) / 153;
        let day = day_of_year - (153 * march_month + 2) / 5 + 1;
        let month = if march_month < 10 { march_month + 3 } else { march_month - 9 };
        let year = era * 400 + year_of_era + u32::from(month <= 2);
        let (hour, minute, second) = (seconds / 3_600, seconds / 60 % 60, seconds % 60);
        write!(f, "{year:04}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02} UTC")
    }
}

#[cfg(test)]
mod tests {
    use std::string::ToString;

    use super::*;

    const GATEWAY_TIME: UnixMillis = UnixMillis(1_800_000_000_000);

    #[test]
    fn wall_time_is_unknown_until_synchronised() {
        let mut clock = DeviceClock::start(UnixMillis(0), Monotonic(7_000));
        assert_eq!((clock.flag(), clock.now(Monotonic(7_001)).wall), (ClockFlag::None, UnixMillis(0)));
        assert_eq!(clock.wall(Monotonic(9_000)), None);
        assert!(clock.learn(UnixMillis(1_000), Monotonic(9_000)).is_err(), "a time in 1970 is rejected");
        assert_eq!(clock.flag(), ClockFlag::None);
        clock.learn(GATEWAY_TIME, Monotonic(9_000)).unwrap();
        assert_eq!(clock.flag(), ClockFlag::Synced);
        assert_eq!(clock.wall(Monotonic(9_500)), Some(UnixMillis(GATEWAY_TIME.0 + 500)));
        assert_eq!(clock.since_boot_ms(Monotonic(9_500)), 2_500);
    }

    #[test]
    fn time_before_stored_floor_is_rejected() {
        let mut clock = DeviceClock::start(UnixMillis(0), Monotonic(0));
        clock.learn(GATEWAY_TIME, Monotonic(0)).unwrap();
        let floor = clock.floor_to_keep(Monotonic(1)).unwrap();
        clock.keep_floor(floor);
        assert_eq!(clock.floor_to_keep(Monotonic(60_000)), None, "the floor is not rewritten at every login");
        let mut next = DeviceClock::start(floor, Monotonic(0));
        let gateway_time = UnixMillis(floor.0 - 1_000);
        let refused = next.learn(gateway_time, Monotonic(5)).unwrap_err();
        assert_eq!(refused, BeforeFloor { said: gateway_time, floor });
        assert!(refused.to_string().contains("2027-01-14 07:59:59 UTC"), "{refused}");
        assert_eq!(next.wall(Monotonic(6)), None);
    }

    #[test]
    fn large_backward_correction_clears_wall_time() {
        let mut clock = DeviceClock::start(UnixMillis(0), Monotonic(0));
        clock.learn(GATEWAY_TIME, Monotonic(0)).unwrap();
        clock.keep_floor(clock.floor_to_keep(Monotonic(1)).unwrap());
        let corrected = UnixMillis(GATEWAY_TIME.0 - 2 * FLOOR_STEP_MS);
        clock.learn(corrected, Monotonic(5)).unwrap_err();
        assert_eq!((clock.flag(), clock.wall(Monotonic(6))), (ClockFlag::None, None));
        assert_eq!(clock.sample_time(6).wall, None, "samples must not use the wrong time");
        clock.forget();
        clock.learn(corrected, Monotonic(7)).unwrap();
        assert_eq!(clock.wall(Monotonic(7)), Some(corrected));
    }

    #[test]
    fn clock_follows_gateway_set_back_by_under_a_day() {
        let mut clock = DeviceClock::start(UnixMillis(0), Monotonic(0));
        clock.learn(GATEWAY_TIME, Monotonic(0)).unwrap();
        clock.keep_floor(clock.floor_to_keep(Monotonic(0)).unwrap());
        for gateway_time in
            [GATEWAY_TIME.0 - 90_000, GATEWAY_TIME.0 + 3_600_000, GATEWAY_TIME.0 - 23 * 3_600_000]
        {
            clock.learn(UnixMillis(gateway_time), Monotonic(5)).unwrap();
            assert_eq!(clock.wall(Monotonic(7)), Some(UnixMillis(gateway_time + 2)));
        }
    }

    #[test]
    fn slow_login_reply_does_not_set_clock_back() {
        let mut clock = DeviceClock::start(UnixMillis(0), Monotonic(0));
        clock.learn(GATEWAY_TIME, Monotonic(0)).unwrap();
        clock.learn(UnixMillis(GATEWAY_TIME.0 + 60_000), Monotonic(61_500)).unwrap();
        assert_eq!(clock.wall(Monotonic(61_500)), Some(UnixMillis(GATEWAY_TIME.0 + 61_500)));
        clock.learn(UnixMillis(GATEWAY_TIME.0 + 70_005), Monotonic(70_000)).unwrap();
        assert_eq!(
            clock.wall(Monotonic(70_000)),
            Some(UnixMillis(GATEWAY_TIME.0 + 70_005)),
            "a faster reply is more accurate"
        );
    }

    #[test]
    fn rejected_clock_is_flagged_unsynced_but_unchanged() {
        let mut clock = DeviceClock::start(UnixMillis(0), Monotonic(0));
        clock.learn(GATEWAY_TIME, Monotonic(0)).unwrap();
        clock.doubt();
        assert_eq!((clock.flag(), clock.wall(Monotonic(0))), (ClockFlag::None, Some(GATEWAY_TIME)));
        clock.learn(GATEWAY_TIME, Monotonic(0)).unwrap();
        assert_eq!(clock.flag(), ClockFlag::Synced);
    }

    #[test]
    fn utc_formats_timestamps() {
        let cases = [
            (0, "1970-01-01 00:00:00 UTC"),
            (951_782_400_000, "2000-02-29 00:00:00 UTC"),
            (1_735_689_599_999, "2024-12-31 23:59:59 UTC"),
            (4_107_542_400_000, "2100-03-01 00:00:00 UTC"),
            (253_402_300_799_999, "9999-12-31 23:59:59 UTC"),
            (253_402_300_800_000, "an impossible time"),
            (u64::MAX, "an impossible time"),
        ];
        for (millis, text) in cases {
            assert_eq!(utc(UnixMillis(millis)).to_string(), text);
        }
    }
}
