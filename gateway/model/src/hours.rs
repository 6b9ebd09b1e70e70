//! Weekly schedules in local time, such as `Mon-Fri 06:00-14:00, Sat 22:00-06:00`.

use std::{fmt, str::FromStr};

use jiff::civil::DateTime;
use thiserror::Error;

const DAYS: [&str; 7] = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];
/// The maximum number of spans in a schedule: three per day.
const MAX_SPANS: usize = 21;
/// The length of a day in minutes.
const DAY: i16 = 24 * 60;

/// A schedule that repeats every week.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hours(Vec<Span>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Span {
    /// The first and last weekday on which the span starts; Monday is 0.
    days: (usize, usize),
    /// The start in minutes since midnight. If `until` is not later, the span ends on the next day.
    from: i16,
    until: i16,
}

/// The text is not a valid weekly schedule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error(
    "write hours like 22:00-06:00, or with days: \"Mon-Fri 06:00-14:00, Sat 08:00-12:00\"; enter \"off\" to clear the schedule"
)]
pub struct ParseHoursError;

impl Hours {
    /// The start of the span that contains this local time, if any.
    pub fn began(&self, now: DateTime) -> Option<DateTime> {
        let minute = i16::from(now.hour()) * 60 + i16::from(now.minute());
        let began = |span: &Span| {
            let (day, minute) = if minute >= span.from {
                (now.date(), minute)
            } else {
                (now.date().yesterday().ok()?, minute + DAY)
            };
            let weekday = usize::try_from(day.weekday().to_monday_zero_offset()).ok()?;
            let is_in = minute < span.end() && span.begins_on(weekday);
            let (hour, minute) = (i8::try_from(span.from / 60).ok()?, i8::try_from(span.from % 60).ok()?);
            is_in.then(|| day.at(hour, minute, 0, 0))
        };
        self.0.iter().filter_map(began).max()
    }

    /// The hours of the week that none of `all` includes, if there are any. `None` also if `all` is empty.
    pub fn uncovered<'a>(all: impl IntoIterator<Item = &'a Self>) -> Option<Self> {
        let mut covered = Vec::new();
        for span in all.into_iter().flat_map(|hours| &hours.0) {
            let midnights =
                (0..7).zip(0_i16..).filter(|(day, _)| span.begins_on(*day)).map(|(_, day)| day * DAY);
            covered.extend(midnights.map(|midnight| (midnight + span.from, midnight + span.end())));
        }
        covered.sort_unstable();
        // The schedule wraps around, so start where the previous week's last shift ends.
        let mut reached = covered.iter().map(|(_, end)| end - 7 * DAY).max()?;
        let mut gaps = Vec::new();
        for (start, end) in covered {
            let is_long = start - reached >= DAY;
            while reached < start {
                let day = usize::try_from(reached.div_euclid(DAY).rem_euclid(7)).ok()?;
                let from = reached.rem_euclid(DAY);
                reached = if is_long { start.min(reached - from + DAY) } else { start };
                gaps.push(Span { days: (day, day), from, until: (reached - 1).rem_euclid(DAY) + 1 });
            }
            reached = reached.max(end);
        }
        gaps.sort_by_key(|gap| (gap.from, gap.until, gap.days));
        gaps.dedup_by(|next, gap| {
            let continues = (next.from, next.until, next.days.0) == (gap.from, gap.until, gap.days.1 + 1);
            gap.days.1 += usize::from(continues);
            continues
        });
        gaps.sort_by_key(|gap| (gap.days.0, gap.from));
        (!gaps.is_empty()).then_some(Self(gaps))
    }
}

impl Span {
    const fn begins_on(&self, weekday: usize) -> bool {
        let (first, last) = self.days;
        (weekday + 7 - first) % 7 <= (last + 7 - first) % 7
    }

    /// The end of the span, in minutes since the midnight before its start.
    const fn end(&self) -> i16 {
        if self.until > self.from { self.until } else { self.until + DAY }
    }
}

impl FromStr for Hours {
    type Err = ParseHoursError;

    fn from_str(typed: &str) -> Result<Self, ParseHoursError> {
        let typed = typed.replace('–', "-").replace(" -", "-").replace("- ", "-");
        let parts: Vec<&str> = typed.split(',').take(MAX_SPANS + 1).collect();
        // A day without times uses those of the next entry, as Monday does in `Mon, Wed 6-14`.
        let with_times = |at: usize| {
            let (days, times) = (parts.get(at)?, parts.get(at..)?.iter().find(|part| span(part).is_some())?);
            // Reject `Mon-Fri, 6-14`, because its second part would mean every day.
            span(&format!("{days} {}", times.split_whitespace().nth(1)?)).filter(|_| !days.trim().is_empty())
        };
        let spans: Option<Vec<Span>> =
            parts.iter().enumerate().map(|(at, part)| span(part).or_else(|| with_times(at))).collect();
        spans.filter(|spans| spans.len() <= MAX_SPANS).map(Self).ok_or(ParseHoursError)
    }
}

fn span(typed: &str) -> Option<Span> {
    let day = |typed: &str| DAYS.iter().position(|day| day.eq_ignore_ascii_case(typed));
    let (days, times) = match typed.split_whitespace().collect::<Vec<_>>()[..] {
        [times] => ((0, 6), times),
        [days, times] => {
            let (first, last) = days.split_once('-').unwrap_or((days, days));
            ((day(first)?, day(last)?), times)
        }
        _ => return None,
    };
    let minutes = |typed: &str| {
        let (hour, minute) = typed.split_once(':').unwrap_or((typed, "0"));
        let (hour, minute) = (i16::from(hour.parse::<u8>().ok()?), i16::from(minute.parse::<u8>().ok()?));
        Some(hour * 60 + minute).filter(|all| minute < 60 && *all <= DAY)
    };
    let (from, until) = times.split_once('-')?;
    Some(Span { days, from: minutes(from).filter(|from| *from < DAY)?, until: minutes(until)? })
}

impl fmt::Display for Hours {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let day = |day: usize| DAYS.get(day).copied().unwrap_or_default();
        let describe = |Span { days, from, until }: &Span| {
            let days = match *days {
                (0, 6) => String::new(),
                (first, last) if first == last => format!("{} ", day(first)),
                (first, last) => format!("{}-{} ", day(first), day(last)),
            };
            format!("{days}{:02}:{:02}-{:02}:{:02}", from / 60, from % 60, until / 60, until % 60)
        };
        f.write_str(&self.0.iter().map(describe).collect::<Vec<_>>().join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overnight_span_belongs_to_its_first_day() {
        let hours: Hours = "sat-mon 22-6,Wed 8:30-24".parse().unwrap();
        assert_eq!(hours.to_string(), "Sat-Mon 22:00-06:00, Wed 08:30-24:00");
        assert_eq!(hours.to_string().parse(), Ok(hours.clone()));
        assert_eq!("Mon,Wed 22:00 – 06:00".parse::<Hours>(), "Mon 22-6, Wed 22-6".parse());
        // 1 June 2026 is a Monday.
        for (now, began) in [
            ("06-01T05:59", Some("05-31T22:00")),
            ("06-01T06:00", None),
            ("06-02T01:00", Some("06-01T22:00")),
            ("06-02T22:00", None),
            ("06-03T23:59", Some("06-03T08:30")),
            ("06-04T00:00", None),
            ("06-06T01:00", None),
        ] {
            let time = |time: &str| format!("2026-{time}").parse::<DateTime>().unwrap();
            assert_eq!(hours.began(time(now)), began.map(time), "{now}");
        }
    }

    #[test]
    fn uncovered_hours_are_the_rest_of_the_week() {
        for (rotas, gaps) in [
            (&["6-14", "6-14"][..], Some("14:00-06:00")),
            (&["6-14", "13-22", "22-6"], None),
            (&["6-18", "Mon-Sat 18-6"], Some("Sun 18:00-06:00")),
            (&["0-23:59"], Some("23:59-24:00")),
            (
                &["Mon-Fri 6-14"],
                Some("Mon 00:00-06:00, Mon-Thu 14:00-06:00, Fri 14:00-24:00, Sat-Sun 00:00-24:00"),
            ),
        ] {
            let rotas: Vec<Hours> = rotas.iter().map(|rota| rota.parse().unwrap()).collect();
            assert_eq!(Hours::uncovered(&rotas).map(|gaps| gaps.to_string()).as_deref(), gaps);
        }
    }

    #[test]
    fn invalid_hours_are_rejected() {
        for bad in [
            "",
            "22",
            "25-6",
            "24-6",
            "6:60-7",
            "Mo 6-7",
            "Mon",
            "6-7,",
            ",Mon 6-7",
            "Mon-Fri, 6-14",
            "-1-2",
            &["6-7"; 22].join(","),
        ] {
            assert_eq!(bad.parse::<Hours>(), Err(ParseHoursError), "{bad}");
        }
    }
}
