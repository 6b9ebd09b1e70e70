//! A bed's rhythm and spot readings, and the ways in which its monitoring differs from the defaults.

use std::time::Duration;

use alarms::{Condition, LimitRisk, Sign};
use protocol::{time::Readable, vitals::KnownQuantity};

use super::Bed;
use crate::{
    text::prefixed,
    view::{OwnLimit, RhythmStatus, RhythmView, SpotView},
};

/// The pressure in mmHg against which two abnormal ones are compared.
const NORMAL_SYSTOLIC: f64 = 120.0;

impl Bed<'_> {
    /// The bed's heart rhythm. It becomes stale when its reading does, even if the gateway sends no updates.
    pub fn rhythm(&self) -> Option<RhythmView> {
        let rhythm = self.patient.rhythm.as_ref()?;
        let holds =
            rhythm.status == RhythmStatus::NoAnalysis || self.quantity(KnownQuantity::RHYTHM.name).is_some();
        Some(if holds { rhythm.clone() } else { RhythmView::unknown(RhythmStatus::Stale) })
    }

    /// The rhythm for an overview, unless an alarm already names it.
    pub fn rhythm_note(&self) -> Option<String> {
        let rhythm = self.rhythm().filter(RhythmView::is_notable)?;
        let is_named = self.ongoing_alarms().any(|need| {
            matches!(
                (need.condition, rhythm.status),
                (Condition::Rhythm(_), RhythmStatus::Analysed)
                    | (Condition::CannotAnalyse, RhythmStatus::CannotAnalyse)
            )
        });
        (!is_named).then(|| rhythm.to_string())
    }

    /// The bed's notes: warnings of reduced monitoring, then spot readings, then other prescribed limits.
    pub fn notes(&self) -> Vec<String> {
        let ordinary = self.patient.monitoring.own_limits.iter().filter(|own| own.risk.is_none());
        let ordinary = ordinary.map(|own| format!("{} limits {}", own.sign.label(), own.range));
        self.cautions().chain(self.spots()).chain(ordinary).collect()
    }

    /// A one-character marker that fits any layout: `#` for a warning of reduced monitoring, `=` for other prescribed
    /// limits.
    pub fn limits_mark(&self) -> &'static str {
        match self.cautions().next() {
            Some(_) => "#",
            None if self.patient.monitoring.own_limits.is_empty() => " ",
            None => "=",
        }
    }

    fn cautions(&self) -> impl Iterator<Item = String> {
        let monitoring = &self.patient.monitoring;
        let off = self.patient.no_alarm.iter().map(|sign| format!("{} ALARM OFF", sign.label()));
        let is_risky = |own: &&OwnLimit| own.risk.is_some_and(|risk| risk != LimitRisk::Off);
        let risky = monitoring.own_limits.iter().filter(is_risky);
        off.chain(risky.map(|own| format!("{} RISKY limits {}", own.sign.label(), own.range)))
            .chain(monitoring.adult_limits.then(|| "child with ADULT limits".into()))
            .chain(monitoring.alarm_delay_ms.map(|ms| format!("ALARMS up to {} s LATE", ms / 1_000)))
            .chain(monitoring.not_monitored.iter().map(|sign| format!("{} NOT MONITORED", sign.label())))
    }

    /// The BP column: the current pressure, or else the last spot reading, marked `@` unless it is beyond its limit.
    /// An abnormal cuff pressure takes the place of an arterial one that is normal, or nearer to normal.
    pub fn pressure_cell(&self) -> String {
        let current = self.pressure();
        let deviation = |systolic: f64| (systolic.max(1.0) / NORMAL_SYSTOLIC).ln().abs();
        let live = self
            .quantity(KnownQuantity::SYSTOLIC.name)
            .and_then(|one| Some(deviation(one.measured()?.value)));
        let cuff = self.patient.monitoring.spot.iter().find(|spot| spot.sign == Sign::Systolic);
        let is_cuff_worse = !current.is_beyond || cuff.map(|spot| deviation(spot.value)) > live;
        let shows_spot = current.value.is_none() || self.has_abnormal_cuff() && is_cuff_worse;
        match self.spot_pressure().filter(|_| shows_spot) {
            Some((value, is_beyond)) => value + if is_beyond { "!" } else { "@" },
            None => current.short(),
        }
    }

    /// A vital sign's column: its current value, or else its last spot reading, marked as in the BP column.
    pub fn cell(&self, sign: super::Sign) -> String {
        let (current, spots) = (self.number(sign), &self.patient.monitoring.spot);
        let spot = spots.iter().find(|spot| {
            spot.sign == sign.alarm_sign() && current.value.is_none() && current.why_not.is_none()
        });
        spot.map_or_else(
            || current.short(),
            |spot| format!("{}{}", spot.value, if spot.beyond { '!' } else { '@' }),
        )
    }

    /// The last spot blood pressure, such as `60/30`, and whether it is outside its limits.
    pub fn spot_pressure(&self) -> Option<(String, bool)> {
        let all = &self.patient.monitoring.spot;
        let find = |sign| all.iter().find(|spot| spot.sign == sign).map(|spot| spot.value.round());
        let lower = find(Sign::Diastolic).map(|lower| format!("/{lower}")).unwrap_or_default();
        let is_beyond = all.iter().any(|spot| spot.sign.is_pressure() && spot.beyond);
        Some((format!("{}{lower}", find(Sign::Systolic)?), is_beyond))
    }

    /// The spot readings as text, such as `BP 60/30! (5 min ago)`. Readings outside their limits come first.
    pub fn spots(&self) -> impl Iterator<Item = String> {
        let all = &self.patient.monitoring.spot;
        let note = |value: String, is_beyond, age_ms, origin: Option<&String>| {
            let (age, mark) =
                (Readable(Duration::from_millis(age_ms) + self.later), if is_beyond { "!" } else { "" });
            (is_beyond, format!("{value}{mark} ({age} ago{})", prefixed(", ", origin)))
        };
        let describe = |spot: &SpotView| {
            let (value, is_beyond) = match (spot.sign, self.spot_pressure()) {
                (Sign::Systolic, Some((value, is_beyond))) => (format!("BP {value}"), is_beyond),
                (sign, Some(_)) if sign.is_pressure() => return None,
                (sign, _) => (format!("{} {}", sign.label(), spot.value), spot.beyond),
            };
            Some(note(value, is_beyond, spot.age_ms, spot.origin.as_ref()))
        };
        let weight = self.patient.monitoring.weight.as_ref();
        let weight = weight
            .map(|last| note(format!("{} kg", last.kg), last.beyond, last.age_ms, last.origin.as_ref()));
        let mut spots: Vec<_> = all.iter().filter_map(describe).chain(weight).collect();
        spots.sort_by_key(|(is_beyond, _)| !is_beyond);
        spots.into_iter().map(|(_, text)| text)
    }
}
