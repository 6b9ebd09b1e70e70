//! The handover's sentences, made of the pages' words in English or German.

use std::{collections::BTreeMap, sync::LazyLock, time::Duration};

use protocol::time::{Readable, UnixMillis};

use crate::{
    console::{self, bed::Sign},
    ward::{
        alarms::{self, Condition, State},
        news2::Consciousness,
        observing::Observation,
        view::{AlarmView, LimitsView, News2View, RuleView},
    },
    web::page::Files,
    when,
};

/// What the pages say, by key: in English and in German.
static WORDS: LazyLock<BTreeMap<String, [String; 2]>> = LazyLock::new(|| {
    let words = Files::get("words.json").map(|file| file.data).unwrap_or_default();
    serde_json::from_slice(&words).unwrap_or_default()
});

/// Says things in somebody's language.
#[derive(Clone, Copy)]
pub(super) struct Says {
    pub(super) german: bool,
}

impl Says {
    pub(super) fn t<'a>(self, key: &'a str) -> &'a str
    where
        'static: 'a,
    {
        WORDS.get(key).map_or(key, |[english, german]| if self.german { german } else { english })
    }

    pub(super) fn moment(self, time: &str, now: UnixMillis) -> String {
        when::parsed(time).map_or_else(String::new, |time| when::moment_in(time, now, self.german))
    }

    /// `Anna Berg, room 12`.
    pub(super) fn who(self, id: &str, name: Option<&str>, room: Option<&str>) -> String {
        let room = room.map(|room| format!(", {}", self.t("room").replace("{room}", room)));
        format!("{}{}", name.unwrap_or(id), room.unwrap_or_default())
    }

    /// `HR 72 /min · SpO2 -- · RESP 14 /min · TEMP 36.8 °C (skin) · measured 14:03:22`; nothing if nothing ever was. An age
    /// would be wrong by the time that the page is read.
    pub(super) fn numbers(self, bed: &console::bed::Bed<'_>, now: UnixMillis) -> Option<String> {
        let taken = UnixMillis(now.0.saturating_sub(u64::try_from(bed.age()?.as_millis()).ok()?));
        let taken = self.t("measured.at").replace("{time}", &when::moment_in(taken, now, self.german));
        let said = |sign: Sign| {
            let number = bed.number(sign);
            let Some(value) = number.value else { return format!("{} --", sign.label()) };
            let label = if number.is_pulse { self.t("part_of_score.pulse") } else { sign.label() };
            let doubt = if number.is_plausible { "" } else { "?" };
            let skin = if number.is_skin { format!(" ({})", self.t("skin")) } else { String::new() };
            format!("{label} {value}{doubt} {}{skin}", sign.unit())
        };
        let pressure = bed.pressure().value.map(|both| format!("{} {both} mmHg", self.t("observe.pressure")));
        Some(Sign::ALL.map(said).into_iter().chain(pressure).chain([taken]).collect::<Vec<_>>().join(" · "))
    }

    /// `blood pressure 95/60, A: alert, on oxygen, 38.4 °C`.
    pub(super) fn observation(self, observation: &Observation) -> String {
        let Observation { respiration, spo2, oxygen, systolic, diastolic, pulse, consciousness, temperature } =
            observation;
        let number = |sign: &str, value: &Option<f64>| {
            value.map(|value| self.t(&format!("observed.{sign}")).replace("{value}", &value.to_string()))
        };
        let lower = diastolic.map_or_else(String::new, |lower| format!("/{lower}"));
        let awake = Consciousness::ALL.iter().find(|(known, ..)| Some(*known) == *consciousness);
        let said = [
            systolic.map(|upper| self.t("observed.pressure").replace("{value}", &format!("{upper}{lower}"))),
            awake.map(|(_, letter, _)| self.t(&format!("awake.{letter}")).to_owned()),
            oxygen.map(|given| self.t(if given { "given.oxygen" } else { "given.air" }).to_owned()),
            number("respiration", respiration),
            number("spo2", spo2),
            number("pulse", pulse),
            number("temperature", temperature),
        ];
        said.into_iter().flatten().collect::<Vec<_>>().join(", ")
    }

    /// The score, what it calls for, and what it lacks.
    pub(super) fn score(self, score: &News2View, now: UnixMillis) -> String {
        let points = match score.total {
            Some(_) => format!("NEWS2: {}", score.short().trim_end()),
            None => self.t("score.partial").replace("{points}", &score.shown.to_string()),
        };
        let risk = format!("risk.{}", score.shown_risk);
        let lacks = |key: &str, is_due: bool| {
            let parts = score.missing.iter().filter(|part| score.due.contains(part) == is_due);
            let names = parts.map(|part| self.named("part_of_score", part)).collect::<Vec<_>>().join(", ");
            (!names.is_empty()).then(|| self.t(key).replace("{parts}", &names))
        };
        let next = score
            .next
            .as_ref()
            .map(|next| self.t("observe.again").replace("{time}", &self.moment(next, now)) + ".");
        let said = [
            Some(format!("{points}, {}.", self.t(&risk))),
            lacks("score.due", true),
            lacks("score.missing", false),
            next,
        ];
        said.into_iter().flatten().collect::<Vec<_>>().join(" ")
    }

    /// Why somebody has not read an alert: `computer off since 14:03:22`.
    pub(super) fn why(self, reason: &str, now: UnixMillis) -> String {
        let (said, since) =
            reason.split_once(" since ").map_or((reason, None), |(said, since)| (said, Some(since)));
        let key = format!("unread.{said}");
        let said = if WORDS.contains_key(&key) { self.t(&key) } else { said };
        let since = since
            .map(|since| format!(" {}", self.t("since_then").replace("{time}", &self.moment(since, now))));
        format!("{said}{}", since.unwrap_or_default())
    }

    pub(super) fn worst(self, alarm: &AlarmView) -> String {
        let worst =
            alarm.worst.filter(|_| matches!(alarm.condition, Condition::TooLow(_) | Condition::TooHigh(_)));
        worst.map_or_else(String::new, |worst| {
            format!(", {}", self.t("worst").replace("{value}", &worst.to_string()))
        })
    }

    pub(super) fn lasted(self, alarm: &AlarmView) -> String {
        let time = Readable(Duration::from_millis(alarm.for_ms)).to_string();
        if matches!(alarm.state, State::Latched | State::Off) {
            time
        } else {
            self.t("lasts").replace("{time}", &time)
        }
    }

    pub(super) fn origin(self, origin: &str) -> String {
        self.t(&format!("origin.{origin}")).to_owned()
    }

    pub(super) fn alarm(self, alarm: &AlarmView) -> String {
        let origin = alarm.origin.as_ref().map(|origin| format!(" ({})", self.origin(origin)));
        self.condition(alarm) + &origin.unwrap_or_default()
    }

    pub(super) fn condition(self, alarm: &AlarmView) -> String {
        // Numbers and limits are the same in all languages.
        let key = match alarm.condition {
            Condition::Implausible(_) => "alarm.implausible".into(),
            Condition::Observed(_) => "alarm.observed".into(),
            other => format!("alarm.{other}"),
        };
        if !WORDS.contains_key(&key) {
            return alarm.plain_text().to_owned();
        }
        let said = self.t(&key).replace("{sign}", alarm.condition.sign().map_or("", alarms::Sign::label));
        said.replace("{number}", &alarm.value.unwrap_or_default().to_string()) + &alarm.course.suffix()
    }

    /// What needs somebody now, and how sure that is.
    pub(super) fn need(self, need: &AlarmView) -> String {
        let text = self.alarm(need);
        match need.condition {
            _ if need.course.latch.is_some() || need.course.reminder || need.course.settling => {
                console::bed::Word::of(need, Duration::ZERO).text + &need.whence()
            }
            _ if need.state == State::Latched => format!("{text} ({})", self.t("over")),
            _ if need.what.is_none() => text,
            Condition::NoHeartbeat => self.t("alarm.beats").replace("{text}", &text),
            _ => self.t("alarm.unmeasured").replace("{text}", &text),
        }
    }

    /// `SpO₂ % below 82 (urgent below 77)`, of each sign whose limits somebody has changed.
    pub(super) fn limits(self, limits: &LimitsView) -> Vec<String> {
        let beyond = |range: alarms::Range| {
            let low = range.low.map(|low| self.t("limits.below").replace("{low}", &low.to_string()));
            let high = range.high.map(|high| self.t("limits.above").replace("{high}", &high.to_string()));
            let both = low.into_iter().chain(high).collect::<Vec<_>>().join(", ");
            if both.is_empty() { self.t("no_alarm").to_owned() } else { both }
        };
        let said = |(sign, rule): (&alarms::Sign, &RuleView)| {
            let far = rule.far.map(|far| format!(" ({} {})", self.t("limits.urgent"), beyond(far)));
            format!("{} {}{}", self.named("limit", sign), beyond(rule.range), far.unwrap_or_default())
        };
        let profile = (limits.profile == alarms::Profile::Minute).then(|| self.t("limits.minute").to_owned());
        limits.limits.iter().filter(|(_, rule)| rule.own).map(said).chain(profile).collect()
    }

    /// What the pages call a value, by its name in JSON.
    pub(super) fn named(self, kind: &str, value: impl serde::Serialize) -> String {
        let name = serde_json::to_value(value).unwrap_or_default();
        self.t(&format!("{kind}.{}", name.as_str().unwrap_or_default())).to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        console::fixtures,
        ward::view::{PatientView, Reading},
    };

    #[test]
    fn numbers_stand_with_their_time_and_those_that_are_too_old_do_not() {
        let reading = |name, text, current| Reading {
            device: String::new(),
            seq: 1,
            quantity: fixtures::quantity(name, text, ""),
            age_ms: 14_000,
            current,
            limit_ms: Some(20_000),
            simulated: true,
            origin: None,
        };
        let readings = vec![
            reading("heart rate", "72", true),
            reading("SpO2", "97", false),
            reading("skin temperature", "36.8", true),
        ];
        let patient = PatientView { readings, ..fixtures::patient("P001") };
        assert_eq!(
            Says { german: true }
                .numbers(&console::bed::Bed::new(&patient, Duration::ZERO), UnixMillis(15_000))
                .unwrap(),
            format!(
                "HR 72 /min · SpO2 -- · RESP -- · TEMP 36.8 °C (Haut) · gemessen {}",
                when::clock(UnixMillis(1_000))
            )
        );
    }
}
