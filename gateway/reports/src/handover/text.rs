//! Builds the handover's text from the web interface's English or German translations.

use std::fmt::Display;

use alarms::{Condition, Latch, State};
use gateway_model::{
    bed::Sign,
    messages::Language,
    news2::Consciousness,
    observation::Observation,
    text::{duration, variant_name},
    time,
    view::{
        AlarmCourse, AlarmView, LimitsView, News2View, ObservedView, PersonView, RhythmView, RuleView,
        per_minute,
    },
};
use protocol::time::UnixMillis;

/// Formats handover text in the reader's language.
#[derive(Clone, Copy)]
pub(super) struct Translator {
    pub(super) language: Language,
}

impl Translator {
    pub(super) fn t(self, key: &str) -> &str {
        self.language.get(key).unwrap_or(key)
    }

    /// Translates a message and fills in its placeholder.
    pub(super) fn fill(self, key: &str, placeholder: &str, value: impl Display) -> String {
        self.t(key).replace(placeholder, &value.to_string())
    }

    /// Translates a message whose `{time}` is the given RFC 3339 timestamp.
    pub(super) fn with_time(self, key: &str, time: &str, now: UnixMillis) -> String {
        self.fill(key, "{time}", self.moment(time, now))
    }

    pub(super) fn moment(self, time: &str, now: UnixMillis) -> String {
        time::parsed(time).map_or_else(String::new, |time| time::moment_in(time, now, self.language))
    }

    /// Identifies a patient: `Patient A, room 12 (P001, born 1950-02-01)`.
    pub(super) fn patient_label(self, PersonView { id, name, room, born, facts, .. }: &PersonView) -> String {
        let room = room.as_ref().map(|room| format!(", {}", self.fill("room", "{room}", room)));
        let born = born.as_ref().map(|born| self.fill("born", "{date}", born));
        let identifiers: Vec<String> =
            [Some(id.clone()), born, facts.full_number()].into_iter().flatten().collect();
        format!("{}{} ({})", name.as_ref().unwrap_or(id), room.unwrap_or_default(), identifiers.join(", "))
    }

    /// The resuscitation status and the allergies, if the reader may see them.
    pub(super) fn clinical_facts(self, PersonView { facts, .. }: &PersonView) -> Option<[String; 2]> {
        let allergies = facts.all_allergies().unwrap_or_else(|| self.t("not_recorded").into());
        Some([self.named("resuscitation", facts.resuscitation?), allergies])
    }

    /// Formats the latest vital signs, if any:
    /// `HR 72 /min · SpO2 -- · RESP 14 /min · TEMP 36.8 °C (skin) · measured 14:03:22`. It gives the time, because an
    /// age would be wrong when the page is read.
    pub(super) fn numbers(self, bed: &gateway_model::bed::Bed<'_>, now: UnixMillis) -> Option<String> {
        let taken = UnixMillis(now.0.saturating_sub(u64::try_from(bed.age()?.as_millis()).ok()?));
        let taken = self.fill("measured.at", "{time}", time::moment_in(taken, now, self.language));
        let describe = |sign: Sign| {
            let number = bed.number(sign);
            let Some(value) = &number.value else {
                return format!("{} {}", sign.label(), number.placeholder());
            };
            let label = if number.is_pulse { self.t("part_of_score.pulse") } else { sign.label() };
            let doubt = if number.is_plausible { "" } else { "?" };
            let skin = if number.is_skin { format!(" ({})", self.t("skin")) } else { String::new() };
            format!("{label} {value}{doubt} {}{skin}", sign.unit())
        };
        let site = if bed.has_line() { " (ART)" } else { "" };
        let pressure =
            bed.pressure().value.map(|both| format!("{}{site} {both} mmHg", self.t("observe.pressure")));
        Some(
            Sign::ALL
                .map(describe)
                .into_iter()
                .chain(pressure)
                .chain([taken])
                .collect::<Vec<_>>()
                .join(" · "),
        )
    }

    /// Describes the heart rhythm, earlier spot readings with their times, and the vital signs that are not
    /// monitored.
    pub(super) fn monitoring(self, bed: &gateway_model::bed::Bed<'_>, now: UnixMillis) -> Vec<String> {
        let monitoring = &bed.patient.monitoring;
        let cuff = monitoring.spot.iter().find(|spot| spot.sign.is_pressure() && spot.by.is_none());
        let cuff = cuff
            .filter(|_| bed.pressure().value.is_none() || bed.has_line())
            .zip(bed.spot_pressure())
            .map(|(spot, (value, _))| {
                let site = if bed.has_line() { " (NIBP)" } else { "" };
                format!(
                    "{}{site} {value} mmHg ({})",
                    self.t("observe.pressure"),
                    self.moment(&spot.time, now)
                )
            });
        let reported =
            monitoring.spot.iter().filter(|spot| spot.origin.is_some() && !spot.sign.is_pressure());
        let reported = reported
            .map(|spot| format!("{} {} ({})", spot.sign.label(), spot.value, self.moment(&spot.time, now)));
        let weight = monitoring
            .weight
            .as_ref()
            .map(|last| format!("{} kg ({})", last.kg, self.moment(&last.time, now)));
        let stopped =
            monitoring.not_monitored.iter().map(|sign| self.fill("mark.unmonitored", "{sign}", sign.label()));
        bed.rhythm()
            .map(|rhythm| self.rhythm(&rhythm))
            .into_iter()
            .chain(cuff)
            .chain(reported)
            .chain(weight)
            .chain(stopped)
            .collect()
    }

    fn rhythm(self, rhythm: &RhythmView) -> String {
        let key = format!("finding.{}", rhythm.finding.as_deref().unwrap_or_default());
        let finding = self.t(&key).trim_start_matches("finding.");
        self.named("rhythm", rhythm.status).replace("{finding}", finding) + &per_minute(rhythm.rate)
    }

    /// Formats a manual observation: `blood pressure 95/60, A: alert, on oxygen, 38.4 °C`.
    pub(super) fn observation(self, ObservedView { observation, oxygen_flow, .. }: &ObservedView) -> String {
        let flow = oxygen_flow.map_or_else(String::new, |flow| format!(" {flow} L/min"));
        let Observation { respiration, spo2, oxygen, systolic, diastolic, pulse, consciousness, temperature } =
            observation;
        let number = |sign: &str, value: &Option<f64>| {
            value.map(|value| self.t(&format!("observed.{sign}")).replace("{value}", &value.to_string()))
        };
        let lower = diastolic.map_or_else(String::new, |lower| format!("/{lower}"));
        let awake = Consciousness::ALL.iter().find(|(known, ..)| Some(*known) == *consciousness);
        let parts = [
            systolic.map(|upper| self.fill("observed.pressure", "{value}", format!("{upper}{lower}"))),
            awake.map(|(_, letter, _)| self.t(&format!("awake.{letter}")).to_owned()),
            oxygen.map(|given| self.t(if given { "given.oxygen" } else { "given.air" }).to_owned() + &flow),
            number("respiration", respiration),
            number("spo2", spo2),
            number("pulse", pulse),
            number("temperature", temperature),
        ];
        parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
    }

    /// Describes a NEWS2 score, its risk level, missing parameters and when observations are next due.
    pub(super) fn score(self, score: &News2View, now: UnixMillis) -> String {
        let points = match score.total {
            Some(_) => format!("NEWS2: {}", score.short().trim_end()),
            None => self.fill("score.partial", "{points}", score.shown),
        };
        let risk = format!("risk.{}", score.shown_risk);
        let lacks = |key: &str, is_due: bool| {
            let parts = score.missing.iter().filter(|part| score.due.contains(part) == is_due);
            let names = parts.map(|part| self.named("part_of_score", part)).collect::<Vec<_>>().join(", ");
            (!names.is_empty()).then(|| self.fill(key, "{parts}", names))
        };
        let next = score.next.as_ref().map(|next| self.with_time("observe.again", next, now) + ".");
        let pieces = [
            Some(if risk == "risk.incomplete" {
                format!("{points}.")
            } else {
                format!("{points}, {}.", self.t(&risk))
            }),
            lacks("score.due", true),
            lacks("score.missing", false),
            next,
        ];
        pieces.into_iter().flatten().collect::<Vec<_>>().join(" ")
    }

    /// Explains why a patient has not read an alert: `computer off since 14:03:22`.
    pub(super) fn unread_reason(self, reason: &str, since: Option<&str>, now: UnixMillis) -> String {
        let key = format!("unread.{reason}");
        let reason = self.language.get(&key).unwrap_or(reason);
        let since = since.map(|since| format!(" {}", self.with_time("since_then", since, now)));
        format!("{reason}{}", since.unwrap_or_default())
    }

    /// Describes the worst value or heart rhythm during an alarm.
    pub(super) fn worst(self, alarm: &AlarmView) -> String {
        if alarm.condition == Condition::NoHeartbeat && alarm.course.latched_by.is_none() {
            return format!(" ({})", self.t("finding.asystole"));
        }
        let worst = alarm.worst.filter(|_| {
            matches!(alarm.condition, Condition::TooLow(_) | Condition::TooHigh(_) | Condition::Rhythm(_))
        });
        worst.map_or_else(String::new, |worst| format!(", {}", self.fill("worst", "{value}", worst)))
    }

    pub(super) fn lasted(self, alarm: &AlarmView) -> String {
        let time = duration(alarm.for_ms);
        if matches!(alarm.state, State::Latched | State::Off) {
            time
        } else {
            self.fill("lasts", "{time}", time)
        }
    }

    pub(super) fn origin(self, origin: &str) -> String {
        let text = self.language.get(&format!("origin.{origin}")).unwrap_or(origin);
        text.replace("identity unconfirmed, monitor", self.t("origin.unconfirmed"))
    }

    pub(super) fn alarm(self, alarm: &AlarmView) -> String {
        let origin = alarm.origin.as_ref().map(|origin| format!(" ({})", self.origin(origin)));
        let worst = alarm.earlier_worst().map(|worst| format!(", {}", self.fill("worst", "{value}", worst)));

        self.condition(alarm)
            + &worst.unwrap_or_default()
            + &self.course(&alarm.course)
            + &origin.unwrap_or_default()
    }

    fn condition(self, alarm: &AlarmView) -> String {
        let key = match alarm.condition {
            Condition::Implausible(_) => "alarm.implausible".into(),
            Condition::Observed(_) => "alarm.observed".into(),
            Condition::SignLost(_) => "alarm.lost".into(),
            Condition::NoData if alarm.course.count.is_some() => "alarm.unstable".into(),
            other => format!("alarm.{other}"),
        };
        if self.language.get(&key).is_none() {
            // Numbers and limits are the same in all languages.
            return alarm.course.figures.as_deref().unwrap_or_else(|| alarm.plain_text()).into();
        }
        self.t(&key)
            .replace("{sign}", alarm.condition.sign().map_or("", alarms::Sign::label))
            .replace("{number}", &alarm.value.unwrap_or_default().to_string())
            .replace("{names}", alarm.course.figures.as_deref().unwrap_or_default())
            .replace("{rate}", &per_minute(alarm.value))
    }

    /// Formats an alarm's duration, recurrences and latch reason as a suffix, such as ` for 25 s, reported late` or
    /// ` (3 times)`.
    fn course(self, course: &AlarmCourse) -> String {
        let lasted = course.lasted_ms.map(duration);
        let parts = [
            lasted.map(|time| format!(" {}", self.fill("course.lasted", "{time}", time))),
            course.count.map(|count| format!(" ({})", self.fill("course.count", "{count}", count))),
            course.latch.map(|latch| format!(", {}", self.named("latch", latch))),
            course.latched_by.as_ref().map(|name| format!(" {}", self.fill("course.by", "{name}", name))),
        ];
        parts.into_iter().flatten().collect()
    }

    /// Describes an open alarm, including any advice or note of uncertainty.
    pub(super) fn open_alarm(self, need: &AlarmView, now: UnixMillis) -> String {
        let text = self.alarm(need);
        let mut text = need
            .course
            .advice
            .map(|advice| self.named("alarm", advice).replace("{text}", &text))
            .unwrap_or(text);
        if need.course.latch.is_some_and(|latch| latch != Latch::Undated) {
            text = format!("{} {text}", self.with_time("course.at", &need.since, now));
        }
        if need.course.reminder { format!("{}: {text}", self.t("alarm.reminder")) } else { text }
    }

    /// Describes each customised alarm limit: `SpO₂ % below 82 (urgent below 77)`.
    pub(super) fn limits(self, limits: &LimitsView) -> Vec<String> {
        let beyond = |range: alarms::Range| {
            let low = range.low.map(|low| self.fill("limits.below", "{low}", low));
            let high = range.high.map(|high| self.fill("limits.above", "{high}", high));
            let both = low.into_iter().chain(high).collect::<Vec<_>>().join(", ");
            if both.is_empty() { self.t("no_alarm").to_owned() } else { both }
        };
        let describe = |(sign, rule): (&alarms::Sign, &RuleView)| {
            let far = rule.far.map(|far| format!(" ({} {})", self.t("limits.urgent"), beyond(far)));
            format!("{} {}{}", self.named("limit", sign), beyond(rule.range), far.unwrap_or_default())
        };
        let profile = (limits.profile == alarms::Profile::Minute).then(|| self.t("limits.minute").to_owned());
        limits.limits.iter().filter(|(_, rule)| rule.own).map(describe).chain(profile).collect()
    }

    /// Translates an enum value, using its JSON name in the translation key.
    pub(super) fn named(self, kind: &str, value: impl serde::Serialize) -> String {
        self.t(&format!("{kind}.{}", variant_name(value))).to_owned()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use gateway_model::{
        fixtures,
        view::{PatientView, Reading},
    };

    use super::*;

    #[test]
    fn origin_that_names_a_monitor_shows_no_message_key() {
        let origin = "identity unconfirmed, monitor A-1";
        assert_eq!(Translator { language: Language::English }.origin(origin), origin);
    }

    #[test]
    fn vitals_show_their_time_and_omit_stale_values() {
        let reading = |name, text, current| Reading {
            tile: None,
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
            Translator { language: Language::German }
                .numbers(&gateway_model::bed::Bed::new(&patient, Duration::ZERO), UnixMillis(15_000))
                .unwrap(),
            format!(
                "HR 72 /min · SpO2 -- · RESP -- · TEMP 36.8 °C (Haut) · gemessen {}",
                time::clock(UnixMillis(1_000))
            )
        );
    }

    #[test]
    fn every_condition_and_rhythm_is_translated() {
        let translator = Translator { language: Language::German };
        for condition in Condition::all() {
            let is_numeric =
                matches!(condition, Condition::TooLow(_) | Condition::TooHigh(_) | Condition::Score);
            assert_eq!(
                translator.alarm(&fixtures::alarm_fixture(condition, "English")) == "English",
                is_numeric,
                "{condition}"
            );
        }
        for rhythm in protocol::rhythm::Rhythm::ALL {
            let view = RhythmView::of(&[rhythm.quantity()]);
            assert!(!translator.rhythm(&view).contains(&rhythm.to_string()), "{rhythm}");
            assert_eq!(Translator { language: Language::English }.rhythm(&view), view.to_string());
        }
    }

    #[test]
    fn observed_alarm_names_an_earlier_worst_value() {
        let mut alarm = fixtures::alarm_fixture(Condition::Observed(alarms::Sign::HeartRate), "");
        let texts = [190.0, 125.0].map(|worst| {
            (alarm.value, alarm.worst) = (Some(125.0), Some(worst));
            Translator { language: Language::English }.alarm(&alarm)
        });
        assert!(texts[0].ends_with(", worst value 190") && !texts[1].contains("worst"), "{texts:?}");
    }

    #[test]
    fn alarm_course_is_translated() {
        for (condition, course, text) in [
            ("heart_rate_low", r#"{"count": 3, "settling": true}"#, "HR 28 < 50 (3-mal), vorerst behoben"),
            ("heart_rate_low", r#"{"reminder": true}"#, "Erinnerung: HR 28 < 50"),
            (
                "no_pulse",
                r#"{"latch": "standby", "latched_by": "A"}"#,
                "auf Standby gesetzt von A: nach dem Patienten sehen",
            ),
            (
                "ventricular_fibrillation",
                r#"{"settling": true}"#,
                "KAMMERFLIMMERN beendet: nach dem Patienten sehen",
            ),
        ] {
            let mut alarm = AlarmView {
                course: serde_json::from_str(course).unwrap(),
                ..fixtures::alarm_fixture(condition.parse().unwrap(), "English")
            };
            alarm.course.figures = Some("HR 28 < 50".into());
            alarm.course.advice = gateway_model::view::Advice::of(&alarm);
            let german = Translator { language: Language::German }.open_alarm(&alarm, UnixMillis(0));
            assert!(german.ends_with(text), "{german}");
        }
    }
}
