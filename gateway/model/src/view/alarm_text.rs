//! The English text of an alarm. Translated screens build theirs from the fields of [`AlarmCourse`].

use std::cmp::Ordering;

use alarms::{Alarm, Condition, Latch, Level, Priority, Sign, State};

use super::{
    alarms::{Advice, AlarmCourse},
    patients::NoVitalsReason,
    per_minute,
};
use crate::news2::{Consciousness, Risk, Total};

fn format_level(value: Option<Level>, alarm: &Alarm) -> String {
    match value {
        None => "--".into(),
        Some(value) if alarm.condition.sign() == Some(Sign::Temperature) => value.to_string(),
        Some(value) => value.said(alarm.limit),
    }
}

/// The current level of consciousness, or the worst one once the condition has ended.
pub(super) fn acvpu(alarm: &Alarm) -> String {
    let value = if alarm.gone.is_some() { alarm.worst } else { alarm.value };
    let level = Consciousness::ALL.iter().find(|(level, ..)| Some(Level::of(level.number().into())) == value);
    format!("ACVPU {}", level.map_or('?', |(_, letter, _)| *letter))
}

pub(super) fn what(alarm: &Alarm, device: Option<&str>, without: Option<NoVitalsReason>) -> String {
    let is_over = alarm.state() == State::Latched && alarm.latch.is_none();
    let value = format_level(alarm.worst.filter(|_| is_over).or(alarm.value), alarm);
    let limit = alarm.limit.map_or_else(String::new, |limit| limit.to_string());
    let prefix = device.map_or_else(String::new, |device| format!("{device}: "));
    match alarm.condition {
        Condition::DevicesDisagree if device.is_some() => {
            format!("no heartbeat on {}, a pulse on another device", device.unwrap_or_default())
        }
        Condition::TooLow(sign) => format!("{} {value} < {limit}", alarm.label(sign, is_over)),
        Condition::TooHigh(sign) => format!("{} {value} > {limit}", alarm.label(sign, is_over)),
        Condition::Observed(sign) => {
            let worst = alarm.worst.filter(|_| !is_over && alarm.worst != alarm.value);
            let worst = worst.map(|worst| format!(", worst value {worst}")).unwrap_or_default();
            format!("observed {} {value}: outside limits{worst}", sign.label())
        }
        Condition::NoData => match without {
            Some(reason @ (NoVitalsReason::Disk | NoVitalsReason::ClockChanged)) => reason.sentence(None),
            _ if alarm.recurrences > 0 => "unstable connection, no data".into(),
            _ => "no data".into(),
        },
        Condition::DeviceAlarm => format!("{}: {}", alarm.condition.said(), alarm.relayed_names()),
        Condition::Consciousness => format!("{} ({})", alarm.condition.said(), acvpu(alarm)),
        Condition::WeightGain => format!("weight gain {} kg", alarm.value.map_or(0.0, Level::to_f64)),
        Condition::Battery => format!("{prefix}battery {value} %"),
        Condition::UnreadEmergency => format!("emergency broadcast not read by {value}: telephone them"),
        Condition::Score => format!("NEWS2 {}", format_level(alarm.worst, alarm)),
        Condition::DeviceOff if device.is_some() => format!("device {} offline", device.unwrap_or_default()),
        Condition::Rhythm(_) => alarm.condition.said() + &per_minute(alarm.value.map(Level::to_f64)),
        condition => prefix + &condition.said(),
    }
}

/// The alarm's text with advice added, if any applies.
pub(super) fn advice(alarm: &Alarm, what: &str) -> Option<String> {
    let value = format_level(alarm.value, alarm);
    let over = match alarm.condition {
        _ if alarm.latch == Some(Latch::WrongPatient) => return None,
        _ if alarm.latch.is_some() => {
            return (alarm.state() == State::Latched || alarm.gone.is_none())
                .then(|| Advice::Check.add_to(what));
        }
        Condition::Score if alarm.state() != State::Latched => return Some(score(alarm, &value)),
        // The end of an arrhythmia does not imply recovery: fibrillation can end in asystole.
        Condition::Rhythm(_) if !alarm.is_ongoing() => return Some(Advice::Ended.add_to(what)),
        _ if alarm.gone.is_none() && !alarm.is_ongoing() => return Some(Advice::Settling.add_to(what)),
        _ if alarm.state() != State::Latched => return None,
        Condition::TooLow(sign) | Condition::TooHigh(sign) => {
            let count = if alarm.is_late { AlarmCourse::new(alarm).suffix() } else { String::new() };
            format!("{} was {}{count}", alarm.label(sign, true), format_level(alarm.worst, alarm))
        }
        _ if alarm.is_late => what.into(),
        Condition::NoHeartbeat => "heartbeat returned".into(),
        Condition::Help => "call for help cancelled".into(),
        _ => format!("{what}, ended"),
    };
    Some(if alarm.is_late { Advice::late(alarm).add_to(&over) } else { over + ": check soon" })
}

/// The text of a NEWS2 alarm. The score and advice update immediately, but the priority rises only once the score is
/// sustained or observed, and never falls. The text explains any difference.
fn score(alarm: &Alarm, value: &str) -> String {
    let worst = format_level(alarm.worst, alarm);
    if let Some((_, now)) = alarm.better {
        return format!("NEWS2 {}, was {worst}: clears if stable for 1 min", format_level(Some(now), alarm));
    }
    let risk = Total::of_alarm(alarm.value).risk();
    let marked = match alarm.priority {
        Priority::Low => Risk::LowMedium,
        Priority::Medium => Risk::Medium,
        Priority::High => Risk::High,
    };
    match risk.cmp(&marked) {
        Ordering::Less if alarm.worst > alarm.value => {
            format!("NEWS2 {value}, was {worst}: {}", risk.short())
        }
        Ordering::Less | Ordering::Equal => format!("NEWS2 {value}: {}", risk.short()),
        Ordering::Greater => format!("NEWS2 {value}, rising: {}", risk.short()),
    }
}
