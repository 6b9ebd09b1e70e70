//! Formats times for display in the local time zone, with the date only if it is not today. The gateway sends RFC 3339
//! in UTC.

use std::time::Duration;

use host::plain::local_datetime;
use jiff::{
    Timestamp, ZonedDateTime,
    civil::{DateTime, Time},
    tz::{AmbiguousOffset, TimeZone},
};
use protocol::time::UnixMillis;

use crate::messages::Language;

/// Parses an RFC 3339 timestamp.
pub fn parsed(text: &str) -> Option<UnixMillis> {
    let timestamp: Timestamp = text.parse().ok()?;
    u64::try_from(timestamp.as_millisecond()).ok().map(UnixMillis)
}

/// Formats the local time of day, such as `14:03:22`.
pub fn clock(time: UnixMillis) -> String {
    local_datetime(time).map_or_else(|| "--:--:--".into(), |local| local.strftime("%H:%M:%S").to_string())
}

/// Formats a timestamp as `14:03` if it is today or within the last 12 hours, `14:03 on 20 Nov` if it is later, and
/// `20 Nov` if it is earlier.
pub fn shortly(text: &str, now: UnixMillis) -> String {
    let is_recent =
        parsed(text).is_some_and(|then| then <= now && now.since(then) <= Duration::from_hours(12));
    match (parsed(text).and_then(local_datetime), local_datetime(now)) {
        (Some(then), Some(today)) if is_recent || then.date() == today.date() => {
            then.strftime("%H:%M").to_string()
        }
        (Some(then), Some(today)) if then > today => then.strftime("%H:%M on %-d %b").to_string(),
        (Some(then), _) => then.strftime("%-d %b").to_string(),
        _ => text.to_owned(),
    }
}

/// Formats a time as `14:03:22` if it is today, otherwise as `20 Nov 14:03`.
pub fn moment(time: UnixMillis, now: UnixMillis) -> String {
    moment_in(time, now, Language::English)
}

/// The `strftime` format for a date: `20 Nov` in English, `20.11.` in German.
pub const fn day(language: Language) -> &'static str {
    match language {
        Language::English => "%-d %b",
        Language::German => "%-d.%-m.",
    }
}

/// Formats a time like [`moment`], in the given language.
pub fn moment_in(time: UnixMillis, now: UnixMillis, language: Language) -> String {
    match (local_datetime(time), local_datetime(now)) {
        (Some(then), Some(today)) if then.date() != today.date() => {
            then.strftime(&format!("{} %H:%M", day(language))).to_string()
        }
        _ => clock(time),
    }
}

/// Formats an RFC 3339 timestamp like [`moment`]. Other text is returned unchanged.
pub fn moment_of(text: &str, now: UnixMillis) -> String {
    parsed(text).map_or_else(|| text.to_owned(), |time| moment(time, now))
}

/// Formats a future time with the time remaining: `14:30 (2 h)`, `tomorrow 14:30 (24 h)`, `24 Dec 14:30 (72 h)`.
pub fn ahead(time: UnixMillis, now: UnixMillis) -> String {
    let text = match (local_datetime(time), local_datetime(now)) {
        (Some(then), Some(today)) => {
            let is_tomorrow = today.tomorrow().is_ok_and(|tomorrow| tomorrow.date() == then.date());
            let day = match () {
                () if then.date() == today.date() => "",
                () if is_tomorrow => "tomorrow ",
                () => "%-d %b ",
            };
            then.strftime(&format!("{day}%H:%M")).to_string()
        }
        _ => clock(time),
    };
    format!("{text} ({})", remaining(time, now))
}

/// Formats the time remaining until `time`: `45 min`, `24 h`.
pub fn remaining(time: UnixMillis, now: UnixMillis) -> String {
    // Round to the nearest unit, so that 23 h 59 min reads as 24 h.
    match (time.since(now).as_secs() + 30) / 60 {
        minutes @ 0..120 => format!("{minutes} min"),
        minutes => format!("{} h", (minutes + 30) / 60),
    }
}

/// Formats a timestamp in full for tables, such as `2026-12-21 14:03:22`.
pub fn exactly(text: &str) -> String {
    let local = parsed(text).and_then(local_datetime);
    local.map_or_else(|| text.to_owned(), |local| local.strftime("%Y-%m-%d %H:%M:%S").to_string())
}

/// Replaces the RFC 3339 timestamps in a message with short local times.
pub fn localised(sentence: &str, now: UnixMillis) -> String {
    with_times(sentence, |time| parsed(time).map(|time| moment(time, now)))
}

/// Replaces the RFC 3339 timestamps in a message with full local dates and times, for text that is read later.
pub fn dated(sentence: &str) -> String {
    with_times(sentence, |time| parsed(time).map(|_| exactly(time)))
}

fn with_times(sentence: &str, format_time: impl Fn(&str) -> Option<String>) -> String {
    let word = |word: &str| {
        let bare = word.trim_end_matches([',', ')', '.', ';']);
        let tail = word.strip_prefix(bare).unwrap_or_default();
        format_time(bare).map_or_else(|| word.to_owned(), |time| time + tail)
    };
    sentence.split(' ').map(word).collect::<Vec<_>>().join(" ")
}

/// The first and last moment at which the clock shows a time. They differ in the hour that daylight saving repeats; a skipped time
/// means the moment of the change.
pub fn occurrences(time: DateTime, zone: &TimeZone) -> Option<[UnixMillis; 2]> {
    let found = zone.to_ambiguous_timestamp(time);
    let both = match found.offset() {
        AmbiguousOffset::Gap { .. } => [zone.following(found.earlier().ok()?).next()?.timestamp(); 2],
        _ => [found.earlier().ok()?, found.later().ok()?],
    };
    let [first, last] = both.map(|at| u64::try_from(at.as_millisecond()).ok().map(UnixMillis));
    Some([first?, last?])
}

/// The next moment at which the clock shows a time of day.
pub fn next(time: Time, now: &ZonedDateTime) -> Option<UnixMillis> {
    let after = UnixMillis(now.timestamp().as_millisecond().try_into().ok()?);
    let days = [now.date(), now.date().tomorrow().ok()?].into_iter();
    days.filter_map(|day| occurrences(day.to_datetime(time), now.time_zone()))
        .flatten()
        .find(|at| *at > after)
}

/// Parses an end time: `14:30` (its next occurrence), `2 h` or `30 min`. A bare number is rejected as ambiguous.
pub fn until(text: &str, now: UnixMillis) -> Option<UnixMillis> {
    let text = text.trim().to_lowercase();
    if let Some((hour, minute)) = text.split_once(':') {
        return next(Time::new(hour.parse().ok()?, minute.parse().ok()?, 0, 0).ok()?, &local_datetime(now)?);
    }
    let (count, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
    let minutes = match unit.trim() {
        "h" | "hour" | "hours" => 60,
        "m" | "min" | "minutes" => 1,
        _ => return None,
    };
    // A standby lasts at most a week.
    let count =
        count.parse::<u64>().ok()?.checked_mul(minutes).filter(|count| (1..=7 * 24 * 60).contains(count))?;
    Some(UnixMillis(now.0 + count * 60_000))
}

/// Converts a duration to whole milliseconds, saturating on overflow.
pub fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_in_sentences_become_local_and_short() {
        let now = parsed("2026-11-21T12:00:00Z").unwrap();
        let text = localised("not connected since 2026-11-21T11:59:01.123Z, alas", now);
        assert_eq!(text, format!("not connected since {}, alas", clock(UnixMillis(now.0 - 58_877))));
        assert_eq!(localised("connected, no receipt yet", now), "connected, no receipt yet");
        let earlier = moment_of("2026-11-01T12:00:00Z", now);
        assert!(earlier.starts_with("1 Nov "), "{earlier}");
        assert_eq!(moment_of("unknown", now), "unknown");
        assert!(shortly("2026-11-22T12:00:00Z", now).contains(':'), "a deadline keeps its time of day");
        for then in (0..24).map(|hour| now + Duration::from_hours(hour)) {
            let text = shortly(&crate::event::rfc3339(then), then + Duration::from_hours(1));
            assert!(text.contains(':'), "a recent event keeps its time of day past midnight: {text}");
        }
    }

    #[test]
    fn until_parses_a_time_of_day_or_a_duration() {
        let now = parsed("2026-11-21T12:00:00Z").unwrap();
        let after = |minutes: u64| Some(UnixMillis(now.0 + minutes * 60_000));
        assert_eq!(
            [until("2 h", now), until(" 2h", now), until("30min", now)],
            [after(120), after(120), after(30)]
        );
        let clock = local_datetime(UnixMillis(now.0 + 90 * 60_000)).unwrap().strftime("%H:%M").to_string();
        assert_eq!(until(&clock, now), after(90));
        let clock = local_datetime(now).unwrap().strftime("%H:%M").to_string();
        assert_eq!(until(&clock, now), after(24 * 60), "tomorrow");
        assert_eq!(["", "soon", "14", "25:00", "8 days", "999 h"].map(|text| until(text, now)), [None; 6]);
        let clock = local_datetime(UnixMillis(now.0 - 60_000)).unwrap().strftime("%H:%M").to_string();
        assert_eq!(ahead(until(&clock, now).unwrap(), now), format!("tomorrow {clock} (24 h)"));
        assert!(ahead(after(45).unwrap(), now).ends_with(" (45 min)"));
    }
}
