//! Parses time arguments: relative durations, local times and dates.

use gateway_model::{exit, time};
use host::{command_line::parse_duration, exit::ExitError, plain::local_datetime};
use jiff::{
    Timestamp, ZonedDateTime,
    civil::{Date, DateTime, Time},
    fmt::strtime,
};
use protocol::time::UnixMillis;

use super::now;

/// A parsed time argument.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Moment {
    /// The parsed timestamp. For a time of day, its most recent occurrence.
    pub at: UnixMillis,
    /// The next occurrence of a time of day, or of a time that daylight saving repeats.
    pub next: Option<UnixMillis>,
    /// The value as the end of a range: the next midnight for a date, the second occurrence of a repeated time,
    /// otherwise `at`.
    pub end: UnixMillis,
}

impl Moment {
    /// Resolves this time as the end of a range that starts at `since`: `--since 22:00 --until 6:00` spans a night, and
    /// `--until 2026-12-31` includes that day.
    pub(super) fn after(self, since: Option<Self>) -> UnixMillis {
        self.next.filter(|_| since.is_some_and(|since| self.at <= since.at)).unwrap_or(self.end)
    }
}

/// Parses `8h` (ago), `14:00` (most recent), `2026-12-20`, `2026-12-20 14:00`, or an RFC 3339 timestamp as `--json`
/// prints it.
pub(super) fn parse_moment(text: &str) -> Result<Moment, String> {
    let now = local_datetime(now()).ok_or("this machine's clock is not set")?;
    moment(text.trim(), &now).ok_or_else(|| {
        format!(
            "{text:?} is not a valid time; use 8h (ago), 14:00, yesterday, 2026-12-20 or \"2026-12-20 14:00\""
        )
    })
}

/// Parses a future time: `2h` (from now), `16:00` (next occurrence), or a date and time.
pub(super) fn parse_end(text: &str) -> Result<UnixMillis, String> {
    if let Ok(from_now) = parse_duration(&text.replace(' ', "")) {
        return Ok(now() + from_now);
    }
    let typed = parse_moment(text).map_err(|_| {
        format!("{text:?} is not a valid time; use 2h (from now), 16:00 or \"2026-12-22 08:00\"")
    })?;
    Ok(typed.next.unwrap_or(typed.at))
}

fn moment(text: &str, now: &ZonedDateTime) -> Option<Moment> {
    let here = |time: DateTime| time::occurrences(time, now.time_zone());
    let millis = |time: Timestamp| u64::try_from(time.as_millisecond()).ok().map(UnixMillis);
    let present = millis(now.timestamp())?;
    if let Some(time) = time_of_day(text) {
        let days = [now.date(), now.date().yesterday().ok()?].into_iter();
        let [at, end] = days.filter_map(|day| here(day.to_datetime(time))).find(|[at, _]| *at <= present)?;
        return Some(Moment { at, next: time::next(time, now), end });
    }
    if let Some(day) = if text == "yesterday" { now.date().yesterday().ok() } else { date(text) } {
        let begin = |day: Date| here(day.into()).map(|[first, _]| first);
        return Some(Moment { at: begin(day)?, next: None, end: begin(day.tomorrow().ok()?)? });
    }
    let found = if let Ok(ago) = parse_duration(&text.replace(' ', "")) {
        now.timestamp().checked_sub(ago).ok()?
    } else if let Ok(exact) = text.parse::<Timestamp>() {
        exact
    } else {
        let (day, time) = text.split_once([' ', 'T'])?;
        let [at, end] = here(date(day)?.to_datetime(time_of_day(time.trim())?))?;
        return Some(Moment { at, next: (at..end).contains(&present).then_some(end), end });
    };
    millis(found).map(|at| Moment { at, next: None, end: at })
}

pub(super) fn time_of_day(text: &str) -> Option<Time> {
    let padded = if text.as_bytes().get(1) == Some(&b':') { format!("0{text}") } else { text.to_owned() };
    padded.parse().ok().filter(|_| padded.contains(':') && padded.len() <= "14:00:00.000".len())
}

fn date(text: &str) -> Option<Date> {
    let is_iso = text.len() == "2026-12-20".len();
    let iso = text.parse().ok().filter(|_| is_iso);
    iso.or_else(|| strtime::parse("%d.%m.%Y", text).ok()?.to_date().ok())
}

/// `--since` and `--until` in Unix milliseconds. An empty range is an error.
pub(super) fn time_range(
    since: Option<Moment>,
    until: Option<Moment>,
) -> Result<(Option<u64>, Option<u64>), ExitError> {
    match (since.map(|since| since.at.0), until.map(|until| until.after(since).0)) {
        (Some(since), Some(until)) if until <= since => {
            Err(exit::usage("--until must be later than --since"))
        }
        range => Ok(range),
    }
}

#[cfg(test)]
mod tests {
    use jiff::tz::TimeZone;

    use super::*;

    fn now() -> ZonedDateTime {
        let now: Timestamp = "2026-12-21T09:30:00Z".parse().unwrap();
        now.to_zoned_datetime(TimeZone::get("Europe/Berlin").unwrap())
    }

    fn at(time: &str) -> UnixMillis {
        UnixMillis(time.parse::<Timestamp>().unwrap().as_millisecond().try_into().unwrap())
    }

    #[test]
    fn common_time_formats_are_parsed() {
        for (typed, means) in [
            ("8h", "2026-12-21T01:30:00Z"),
            ("8 h", "2026-12-21T01:30:00Z"),
            ("2d", "2026-12-19T09:30:00Z"),
            ("10:00", "2026-12-21T09:00:00Z"),
            ("6:53", "2026-12-21T05:53:00Z"),
            ("14:00", "2026-12-20T13:00:00Z"),
            ("yesterday", "2026-12-19T23:00:00Z"),
            ("2026-12-20", "2026-12-19T23:00:00Z"),
            ("20.12.2026", "2026-12-19T23:00:00Z"),
            ("20.12.2026 14:00", "2026-12-20T13:00:00Z"),
            ("2026-12-20 14:00", "2026-12-20T13:00:00Z"),
            ("2026-12-20T14:00:30", "2026-12-20T13:00:30Z"),
            ("2026-12-20T14:00:30.500Z", "2026-12-20T14:00:30.500Z"),
        ] {
            assert_eq!(moment(typed, &now()).map(|moment| moment.at), Some(at(means)), "{typed}");
        }
        for bad in ["", "8", "tomorrow", "25:00", "2026-13-01", "-8h", "12.2026"] {
            assert_eq!(moment(bad, &now()), None, "{bad}");
        }
    }

    #[test]
    fn end_date_is_inclusive() {
        let typed = |text| moment(text, &now()).unwrap();
        for (until, means) in [
            ("2026-12-31", "2026-12-31T23:00:00Z"),
            ("31.12.2026", "2026-12-31T23:00:00Z"),
            ("yesterday", "2026-12-20T23:00:00Z"),
            // Daylight saving ends on this day, so it has 25 hours.
            ("2026-10-25", "2026-10-25T23:00:00Z"),
            ("2026-12-31 0:00", "2026-12-30T23:00:00Z"),
        ] {
            assert_eq!(typed(until).after(None), at(means), "{until}");
            assert_eq!(typed(until).after(Some(typed(until))), at(means), "{until}");
        }
    }

    #[test]
    fn until_time_of_day_resolves_after_since() {
        let typed = |text| moment(text, &now()).unwrap();
        let between = |since, until| typed(until).after(Some(typed(since)));
        assert_eq!(between("10:00", "10:35"), at("2026-12-21T09:35:00Z"), "in five minutes");
        assert_eq!(between("22:00", "6:00"), at("2026-12-21T05:00:00Z"));
        assert_eq!(between("2026-12-20", "6:00"), at("2026-12-21T05:00:00Z"));
        assert_eq!(typed("6:00").after(None), at("2026-12-21T05:00:00Z"));
    }

    #[test]
    fn daylight_saving_never_lengthens_a_standby() {
        for (now, typed, end) in [
            ("2026-10-25T00:10:00Z", "2:30", "2026-10-25T00:30:00Z"),
            ("2026-10-25T00:50:00Z", "2:30", "2026-10-25T01:30:00Z"),
            ("2026-10-25T01:10:00Z", "2:30", "2026-10-25T01:30:00Z"),
            ("2026-10-25T00:10:00Z", "2026-10-25 2:30", "2026-10-25T00:30:00Z"),
            ("2026-10-25T01:10:00Z", "2026-10-25 2:30", "2026-10-25T01:30:00Z"),
            ("2026-03-29T00:45:00Z", "2:30", "2026-03-29T01:00:00Z"),
            ("2026-03-29T21:00:00Z", "2:30", "2026-03-30T00:30:00Z"),
        ] {
            let now = now.parse::<Timestamp>().unwrap().in_tz("Europe/Berlin").unwrap();
            let found = moment(typed, &now).unwrap();
            assert_eq!(found.next.unwrap_or(found.at), at(end), "{typed} at {now}");
        }
    }
}
