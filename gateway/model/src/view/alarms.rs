//! Views of alarms and alarm limits.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use alarms::{
    Alarm, Arrhythmia, Condition, EscalationStage, Latch, Level, LimitRisk, Limits, Priority, Profile, Range,
    Sign, State, Step,
};
use protocol::time::Readable;
use serde::{Deserialize, Serialize};

use super::{
    alarm_text::{acvpu, advice, what},
    patients::NoVitalsReason,
};
use crate::{
    actor::Role,
    event::rfc3339,
    messages::Language,
    news2::{Risk, Total},
    person::{Details, Person},
    text::{duration, prefixed},
    time,
};

/// An alarm, as shown to staff and scripts.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct AlarmView {
    /// The alarm number, used to accept or escalate it.
    pub alarm: u64,
    /// The patient's id; null for an alarm about the gateway itself.
    pub patient: Option<String>,
    /// The patient's name.
    #[serde(default)]
    pub name: Option<String>,
    /// Room or bed.
    #[serde(default)]
    pub room: Option<String>,
    /// The patient's telephone number, for a call for help, or if the alarm needs a response and the patient has no
    /// room.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phone: Option<String>,
    /// The alarm's condition, such as `no_heartbeat` or `heart_rate_high`.
    #[schema(value_type = String)]
    pub condition: Condition,
    /// How urgently staff must respond.
    pub priority: Priority,
    /// The alarm's state: `on`, `latched` (ended but not accepted), `ack` (accepted and ongoing) or `off`.
    #[schema(value_type = String)]
    pub state: State,
    /// When the condition began, in RFC 3339.
    pub since: String,
    /// How long the condition has lasted, in milliseconds. For a past alarm, its total duration.
    pub for_ms: u64,
    /// The staff member who accepted the alarm.
    pub owner: Option<String>,
    /// The escalation stage; null if the alarm needs no response.
    #[serde(default)]
    #[schema(value_type = Option<Object>)]
    pub call: Option<EscalationStage>,
    /// The alarm's display text without its duration, such as `HR 132 > 120`.
    pub text: String,
    /// The finding alone, such as `HR 35 < 50`. Present if `text` also contains advice or a qualification.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub what: Option<String>,
    /// A caveat about the alarm: it is based on a legacy device (`insecure link`) or on an observation that was later
    /// withdrawn, or its condition may have ended while the gateway was down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// The display label of the alarm's vital sign, such as `HR`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sign: Option<String>,
    /// The latest value of the alarm's sign or score.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<f64>,
    /// The clinical risk band, for a NEWS2 alarm.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub risk: Option<Risk>,
    /// The worst value during the alarm.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub worst: Option<f64>,
    /// Whether NEWS2 has fallen again, so that the alarm will resolve if the improvement lasts.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub better: bool,
    /// When the alarm ended, in RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended: Option<String>,
    /// Further details, such as recurrences and latching.
    #[serde(flatten)]
    pub course: AlarmCourse,
}

/// How an alarm has developed. Each field is absent in JSON unless it applies.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(default)]
#[non_exhaustive]
pub struct AlarmCourse {
    /// How often the alarm's condition has occurred, if more than once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<u32>,
    /// The condition is currently absent, but the alarm is kept open in case it returns.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub settling: bool,
    /// The alarm was accepted, but is calling again because its condition persists.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub reminder: bool,
    /// Why the alarm was latched or ended without an observed recovery.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub latch: Option<Latch>,
    /// Who made the administrative change that latched the alarm.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latched_by: Option<String>,
    /// How long a single late episode lasted, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lasted_ms: Option<u64>,
    /// The value against its limit, the score, the ACVPU level, or the names of a monitor's own alarms: `HR 28 < 50`. It is the same in all languages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub figures: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advice: Option<Advice>,
    /// The sign that is not being measured. The operation `unmonitor` stops monitoring it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missing_sign: Option<Sign>,
}

/// The advice or caveat shown with an open alarm. Its message is `alarm.NAME` in the catalogue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Advice {
    Check,
    Ended,
    Withdrawn,
    Latched,
    Settling,
    Beats,
    Earlier,
    Unmeasured,
    Late,
    PartlyLate,
}

impl Advice {
    pub fn of(alarm: &AlarmView) -> Option<Self> {
        match (alarm.condition, alarm.state) {
            _ if alarm.course.latch == Some(Latch::WrongPatient) => None,
            _ if alarm.course.latch.is_some() => Some(Self::Check),
            (Condition::Rhythm(_), _) if !alarm.is_ongoing() => Some(Self::Ended),
            (Condition::Help, State::Latched) => Some(Self::Withdrawn),
            (_, State::Latched) => Some(Self::Latched),
            (Condition::Score, _) => None,
            _ => alarm.course.settling.then_some(Self::Settling),
        }
    }

    /// The advice for a latched alarm that includes late readings.
    pub(super) const fn late(alarm: &Alarm) -> Self {
        if alarm.recurrences > 0 { Self::PartlyLate } else { Self::Late }
    }

    /// Adds this advice to an alarm's English text.
    pub(super) fn add_to(self, text: &str) -> String {
        let code = format!("alarm.{}", serde_json::json!(self).as_str().unwrap_or_default());
        Language::English.get(&code).unwrap_or("{text}").replace("{text}", text)
    }
}

impl AlarmCourse {
    pub(super) fn new(alarm: &Alarm) -> Self {
        let is_late_episode =
            matches!(alarm.latch, Some(Latch::Late | Latch::Undated)) && alarm.recurrences == 0;
        let has_figures =
            matches!(alarm.condition, Condition::TooLow(_) | Condition::TooHigh(_) | Condition::Score);
        let lasted = alarm.gone.map(|gone| gone.wall.0.saturating_sub(alarm.began.wall.0));
        Self {
            count: (alarm.recurrences > 0).then(|| alarm.recurrences.saturating_add(1)),
            settling: alarm.gone.is_none() && !alarm.is_ongoing(),
            reminder: alarm.gone.is_none() && alarm.call.reminded().is_some(),
            latch: alarm.latch,
            latched_by: alarm.interrupted_by().map(str::to_owned),
            lasted_ms: lasted.filter(|lasted| is_late_episode && *lasted >= 1_000),
            figures: match alarm.condition {
                Condition::DeviceAlarm => Some(alarm.relayed_names()),
                Condition::Consciousness => Some(acvpu(alarm)),
                _ => has_figures.then(|| what(alarm, None, None)),
            },
            advice: None,
            missing_sign: match alarm.condition {
                _ if alarm.gone.is_some() => None,
                Condition::SignLost(sign) => Some(sign),
                other => (other == Condition::CannotAnalyse).then_some(Sign::HeartRate),
            },
        }
    }

    /// The suffix for the alarm's text, such as ` for 25 s, reported late` or ` (3 times)`; may be empty.
    pub fn suffix(&self) -> String {
        let parts = [
            self.lasted_ms.map(|lasted| format!(" for {}", duration(lasted))),
            self.count.map(|count| format!(" ({count} times)")),
            self.latch.map(|latch| format!(", {latch}")),
            self.latched_by.as_ref().map(|by| format!(" by {by}")),
        ];
        parts.into_iter().flatten().collect()
    }
}

/// An alarm with its history and ECG.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct EpisodeView {
    /// The alarm's current or final state.
    #[serde(flatten)]
    pub alarm: AlarmView,
    /// The alarm's history, oldest first.
    pub history: Vec<StepView>,
    /// The ECG strip that was requested when the alarm began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ecg: Option<EcgView>,
}

impl EpisodeView {
    /// The staff who accepted the alarm, in order, and the time until it was first accepted.
    pub fn accepted_by(&self) -> Option<(Vec<&str>, Duration)> {
        let taken = self.history.iter().filter_map(|step| match &step.step {
            Step::Call { standing: EscalationStage::Taken { by } } => Some((by.as_str(), &step.time)),
            _ => None,
        });
        let mut taken = taken.peekable();
        let after = time::parsed(taken.peek()?.1)?.since(time::parsed(&self.history.first()?.time)?);
        let mut names: Vec<&str> = taken.map(|(name, _)| name).collect();
        names.dedup();
        Some((names, after))
    }
}

/// An entry in an alarm's history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct StepView {
    /// When the step occurred, in RFC 3339.
    pub time: String,
    /// The kind of step and its details.
    #[serde(flatten)]
    #[schema(value_type = std::collections::BTreeMap<String, serde_json::Value>)]
    pub step: Step,
}

/// An ECG strip recorded for an alarm.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct EcgView {
    /// When the first sample was taken, in RFC 3339; null if the device's clock was not set.
    pub time: Option<String>,
    /// Samples per second.
    pub rate_hz: f64,
    /// The factor that converts a raw sample to `unit`.
    pub scale: f64,
    /// UCUM unit.
    pub unit: String,
    /// Whether the ECG is simulated.
    pub simulated: bool,
    /// The raw samples; null for those lost in transit.
    pub samples: Vec<Option<i32>>,
    /// Seconds from the first sample to the beginning of the alarm; absent without a dated strip from the device.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub onset_s: Option<f64>,
    /// The recordings of later episodes of the same alarm.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(no_recursion)]
    pub later: Vec<Self>,
}

/// A patient's alarm limits.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct LimitsView {
    /// The profile that supplies the default limits.
    pub profile: Profile,
    /// The alarm rule for each vital sign that has one.
    #[schema(value_type = BTreeMap<String, RuleView>)]
    pub limits: BTreeMap<Sign, RuleView>,
}

/// The alarm limits and delays for one vital sign.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct RuleView {
    /// The values that raise no alarm, such as `50..120`.
    #[schema(value_type = String)]
    pub range: Range,
    /// Whether the limits were set specifically for this patient.
    pub own: bool,
    /// How long a value must be outside the limits to raise an alarm, in milliseconds.
    pub held_ms: u64,
    /// The alarm delay for a value that is outside the limits by no more than the hysteresis margin, in milliseconds.
    #[serde(default)]
    pub held_barely_ms: u64,
    /// The range outside which an alarm has high priority; null if it never does.
    #[schema(value_type = Option<String>)]
    pub far: Option<Range>,
    /// The delay of a high-priority alarm, in milliseconds.
    pub held_far_ms: u64,
    /// Why these limits need a confirmation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub risk: Option<LimitRisk>,
}

impl RuleView {
    fn new(limits: &Limits, sign: Sign) -> Option<Self> {
        let (own, risk) = (limits.own.contains_key(&sign), limits.risk(sign));
        // An empty range switches the alarm off.
        if let Some(&range) = limits.own.get(&sign).filter(|range| **range == Range::default()) {
            return Some(Self { range, own, held_ms: 0, held_barely_ms: 0, far: None, held_far_ms: 0, risk });
        }
        let rule = limits.rule(sign)?;
        Some(Self {
            range: rule.range,
            own,
            held_ms: time::millis(rule.held),
            held_barely_ms: time::millis(rule.held_barely),
            far: Some(rule.far()).filter(|far| *far != Range::default()),
            held_far_ms: time::millis(rule.held_far),
            risk,
        })
    }
}

impl LimitsView {
    pub fn new(limits: &Limits) -> Self {
        let rules = Sign::ALL.into_iter().filter_map(|sign| Some((sign, RuleView::new(limits, sign)?)));
        Self { profile: limits.profile, limits: rules.collect() }
    }
}

/// All alarms at this moment, for screens.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct AlarmList {
    /// The open alarms, most urgent first. Within a priority, cardiac arrest comes first, then the oldest.
    pub alarms: Vec<AlarmView>,
    /// The priority of the alarm sound to play; null for no sound.
    pub sound: Option<Priority>,
    /// The time for which alarms remain silenced, in milliseconds.
    pub silent_ms: Option<u64>,
    /// Who is on duty for the ward.
    pub on_duty: Vec<String>,
    /// The role of each staff member, by name.
    #[serde(default)]
    pub staff: BTreeMap<String, Role>,
}

impl AlarmView {
    /// Creates an alarm's view. `device` names the reporting device if the patient wears several; `without` is the
    /// reason for missing vital signs.
    pub fn new(
        alarm: &Alarm,
        person: Option<&Person>,
        call: Option<EscalationStage>,
        lasts: Duration,
        device: Option<&str>,
        without: Option<NoVitalsReason>,
    ) -> Self {
        let details = person.map(|person| &person.details);
        let course = AlarmCourse::new(alarm);
        let what = what(alarm, device, without) + &course.suffix();
        let (text, what) = match advice(alarm, &what) {
            advice if course.reminder => {
                (format!("reminder: {}", advice.as_ref().unwrap_or(&what)), Some(what))
            }
            Some(advice) => (advice, Some(what)),
            None => (what, None),
        };
        let is_far = |details: &&Details| {
            alarm.condition == Condition::Help || alarm.is_of_single_reading() || details.room.is_none()
        };
        let phone =
            details.filter(|_| call.is_some()).filter(is_far).and_then(|details| details.phone.clone());
        let number = |value: Level| (alarm.condition != Condition::Consciousness).then(|| value.to_f64());
        let mut view = Self {
            phone,
            alarm: alarm.number,
            patient: alarm.patient.as_ref().map(ToString::to_string),
            name: details.and_then(|details| details.name.clone()),
            room: details.and_then(|details| details.room.clone()),
            condition: alarm.condition,
            priority: alarm.urgency(),
            state: alarm.state(),
            since: rfc3339(alarm.began.wall),
            for_ms: time::millis(lasts),
            owner: alarm.call.owner().map(str::to_owned),
            call,
            text,
            what,
            origin: None,
            sign: alarm.condition.sign().map(|sign| sign.label().to_owned()),
            value: alarm.better.map(|(_, now)| now).or(alarm.value).and_then(number),
            risk: (alarm.condition == Condition::Score).then(|| Total::of_alarm(alarm.value).risk()),
            worst: alarm.worst.and_then(number),
            better: alarm.better.is_some(),
            ended: None,
            course,
        };
        view.course.advice = match Advice::of(&view) {
            Some(Advice::Latched) if alarm.is_late => Some(Advice::late(alarm)),
            advice => advice,
        };
        view
    }

    /// Adds a caveat to the alarm's text.
    pub fn qualify(&mut self, doubt: Advice) {
        let text = doubt.add_to(&self.text);
        self.what = Some(std::mem::replace(&mut self.text, text));
        self.course.advice.get_or_insert(doubt);
    }

    /// The alarm's text with its duration and origin. `later` is the time since the gateway sent this view.
    #[must_use]
    pub fn sentence(&self, later: Duration) -> String {
        let text = match self.lasts(later) {
            Some(lasts) => format!("{} for {}", self.text, Readable(lasts)),
            None => self.text.clone(),
        };
        text + &self.whence()
    }

    /// Sort key within a bed: cardiac arrests and unaccepted medium or high alarms come first, by priority.
    pub fn place_at_bed(&self) -> impl Ord + use<> {
        let waits = self.owner.is_none() && self.priority > Priority::Low;
        let is_arrest = self.condition.is_arrest();
        let is_diagnosis = matches!(self.condition, Condition::Rhythm(_) | Condition::DeviceAlarm);
        let urgency = (waits || is_arrest, self.priority, self.is_ongoing(), is_arrest, is_diagnosis);
        (Reverse(urgency), self.condition)
    }

    /// The worst manually recorded value, if a milder one has followed it.
    #[must_use]
    pub fn earlier_worst(&self) -> Option<f64> {
        self.worst.filter(|_| matches!(self.condition, Condition::Observed(_)) && self.worst != self.value)
    }

    /// Whether the alarm's condition is present now.
    pub fn is_ongoing(&self) -> bool {
        self.state != State::Latched && !self.course.settling
    }

    /// The suffix ` (asystole)` for a no-heartbeat alarm, otherwise empty. That alarm stays open when asystole turns
    /// into fibrillation, which is treated differently, so the suffix is omitted while the patient has VF among the
    /// `open` alarms.
    pub fn term(&self, open: &[Self]) -> &'static str {
        let is_vf = |other: &Self| {
            other.patient == self.patient
                && other.is_ongoing()
                && other.condition == Condition::Rhythm(Arrhythmia::VentricularFibrillation)
        };
        if self.condition == Condition::NoHeartbeat && self.what.is_none() && !open.iter().any(is_vf) {
            " (asystole)"
        } else {
            ""
        }
    }

    /// The alarm's text without advice, for records that are read later.
    pub fn plain_text(&self) -> &str {
        self.what.as_deref().unwrap_or(&self.text)
    }

    /// The alarm's origin as a suffix, such as ` (insecure link)`; may be empty.
    #[must_use]
    pub fn whence(&self) -> String {
        self.origin.as_ref().map_or_else(String::new, |origin| format!(" ({origin})"))
    }

    /// The patient's telephone number as a suffix, such as `, telephone 030 1234`; may be empty.
    #[must_use]
    pub fn telephone(&self) -> String {
        prefixed(", telephone ", self.phone.as_ref())
    }

    /// How long the condition has lasted, if that is clinically relevant. For a low battery, for example, it is not.
    #[must_use]
    pub fn lasts(&self, later: Duration) -> Option<Duration> {
        let matters = self.is_ongoing()
            && self.course.latch.is_none()
            && matches!(
                self.condition,
                Condition::NoHeartbeat
                    | Condition::Help
                    | Condition::Rhythm(_)
                    | Condition::NoData
                    | Condition::DevicesDisagree
            );
        matters.then(|| Duration::from_millis(self.for_ms) + later)
    }

    /// The escalation stage as text, such as `asking Ann` or `accepted by Ann`.
    #[must_use]
    pub fn with(&self) -> Option<String> {
        Some(match self.call.as_ref()? {
            EscalationStage::Taken { by } => format!("accepted by {by}"),
            EscalationStage::Asked { who } => format!("asking {who}"),
            EscalationStage::Everybody {} => "asking all staff".into(),
            EscalationStage::Unanswered {} => "UNANSWERED".into(),
        })
    }
}
