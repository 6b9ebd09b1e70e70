//! Presents one patient in the ward overview. The gateway determines values and alarms; this module only ages them
//! between updates, so that they expire even if updates stop.

pub mod hospital;
mod monitoring;

use std::time::Duration;

use alarms::{Arrhythmia, Condition, Latch, Priority, State};
use host::text::sanitise_line;
use protocol::{
    reading::Reason,
    rhythm::Rhythm,
    time::{Readable, UnixMillis},
    vitals::KnownQuantity,
};

use crate::{
    event::{NO_BEAT, QuantityView},
    text, time, view,
    view::{AlarmView, NoVitalsReason, PatientView, VF},
};

/// The warning for a bed that has only a legacy device.
pub const ONLY_TEMPERATURE: &str = "only temperature is monitored, not ECG, SpO2 or respiration";

/// How urgently a bed needs attention, most urgent first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rank {
    /// A high-priority alarm has not been accepted.
    High,
    /// A medium-priority alarm has not been accepted.
    Medium,
    /// The bed's urgent alarms have all been accepted.
    Taken,
    /// The bed has only low-priority alarms or missing data.
    Low,
    Fine,
}

/// One of the four vital signs shown for every bed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sign {
    Heart,
    Oxygen,
    Respiration,
    Temperature,
}

impl Sign {
    pub const ALL: [Self; 4] = [Self::Heart, Self::Oxygen, Self::Respiration, Self::Temperature];

    pub const fn label(self) -> &'static str {
        match self {
            Self::Heart => "HR",
            Self::Oxygen => "SpO2",
            Self::Respiration => "RESP",
            Self::Temperature => "TEMP",
        }
    }

    pub const fn unit(self) -> &'static str {
        match self {
            Self::Heart | Self::Respiration => "/min",
            Self::Oxygen => "%",
            Self::Temperature => "°C",
        }
    }

    pub const fn quantity(self) -> &'static str {
        match self {
            Self::Heart => KnownQuantity::HEART_RATE.name,
            Self::Oxygen => KnownQuantity::SPO2.name,
            Self::Respiration => KnownQuantity::RESPIRATION.name,
            Self::Temperature => KnownQuantity::BODY_TEMPERATURE.name,
        }
    }

    /// The names of the quantities shown as this sign. Temperature includes the skin temperature that wearables
    /// measure.
    fn quantities(self) -> impl Iterator<Item = &'static str> {
        let skin = (self == Self::Temperature).then_some(KnownQuantity::SKIN_TEMPERATURE.name);
        [self.quantity()].into_iter().chain(skin)
    }

    /// The corresponding sign in the alarm rules.
    const fn alarm_sign(self) -> alarms::Sign {
        match self {
            Self::Heart => alarms::Sign::HeartRate,
            Self::Oxygen => alarms::Sign::SpO2,
            Self::Respiration => alarms::Sign::Respiration,
            Self::Temperature => alarms::Sign::Temperature,
        }
    }

    /// Formats a value: temperature with one decimal, other signs as whole numbers.
    pub fn said(self, value: f64) -> String {
        if self == Self::Temperature { format!("{value:.1}") } else { format!("{value:.0}") }
    }
}

/// A vital-sign value prepared for display.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DisplayValue {
    /// The formatted value; `None` if there is no current value.
    pub value: Option<String>,
    /// Whether the pulse rate is shown in place of a missing heart rate.
    pub is_pulse: bool,
    /// Whether skin temperature is shown in place of body temperature.
    pub is_skin: bool,
    pub is_plausible: bool,
    /// Whether the value arrived over an insecure link.
    pub is_insecure: bool,
    /// Whether the value is outside its limits, even if no alarm has been raised yet.
    pub is_beyond: bool,
    /// Why the device has no value.
    pub why_not: Option<String>,
    /// The name of the quantity that supplies the value.
    pub source: Option<String>,
}

impl DisplayValue {
    /// Selects the value to display for a sign. `of` looks up a quantity by name.
    pub fn of<'a>(sign: Sign, of: impl Fn(&str) -> Option<&'a QuantityView>) -> Self {
        let found = sign.quantities().filter_map(&of).min_by_key(|found| found.measured().is_none());
        let pulse = of(KnownQuantity::PULSE_RATE.name).filter(|_| sign == Sign::Heart);
        let is_vf = sign == Sign::Heart
            && found.and_then(QuantityView::measured).is_none()
            && of(KnownQuantity::RHYTHM.name)
                .is_some_and(|rhythm| rhythm.is_rhythm(Rhythm::VENTRICULAR_FIBRILLATION));
        let pulse = pulse.filter(|pulse| !is_vf && stands_in(pulse, found));
        let shown = pulse.or(found);
        let measured = shown.and_then(QuantityView::measured);
        let source =
            if is_vf { Some(KnownQuantity::RHYTHM.name) } else { shown.map(|shown| shown.name.as_str()) };
        Self {
            value: measured.map(|measured| sign.said(measured.value)),
            is_pulse: pulse.is_some(),
            is_skin: shown.is_some_and(|shown| shown.name == KnownQuantity::SKIN_TEMPERATURE.name),
            is_plausible: measured.is_none_or(|measured| measured.plausible),
            is_insecure: shown.is_some_and(QuantityView::is_insecure),
            is_beyond: false,
            source: source.map(str::to_owned),
            why_not: if is_vf { Some(VF) } else { shown.and_then(QuantityView::why_not) }.map(str::to_owned),
        }
    }

    /// The text shown in place of a missing value.
    pub fn placeholder(&self) -> &'static str {
        if self.why_not.as_deref() == Some(VF) { VF } else { "--" }
    }

    /// A skin temperature among body temperatures, such as `36.9^`; `None` if another marker or none applies.
    pub fn marked_as_skin(&self) -> Option<String> {
        let applies = self.is_skin && self.is_plausible && !self.is_beyond && !self.is_insecure;
        self.value.as_ref().filter(|_| applies).map(|value| format!("{value}^"))
    }

    /// The value with its marker: `72`, `96*` (pulse), `36.6~` (insecure link), `86!` (outside limits), `500?`
    /// (implausible) or `--` (missing).
    pub fn short(&self) -> String {
        let mark = match (self.is_plausible, self.is_pulse) {
            (false, _) => "?",
            _ if self.is_insecure => "~",
            _ if self.is_beyond => "!",
            (true, true) => "*",
            (true, false) => " ",
        };
        self.value
            .as_ref()
            .map_or_else(|| format!("{} ", self.placeholder()), |value| format!("{value}{mark}"))
    }
}

/// An alarm or status label of a bed, with its duration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BedLabel {
    pub text: String,
    lasts: Option<Duration>,
    /// The name of the person who accepted the alarm.
    pub owner: Option<String>,
    /// A note on the alarm's origin; see [`AlarmView::whence`].
    pub whence: String,
    /// The alarm's priority, if it is high enough to call staff.
    pub calls: Option<Priority>,
    /// The shortest unambiguous form of the label, such as `SpO2 low`.
    pub terse: String,
    /// A note on how the alarm ends if no measurement can end it; otherwise empty.
    pub ends: &'static str,
}

impl BedLabel {
    pub fn new(text: &str, lasts: Option<Duration>) -> Self {
        let text = sanitise_line(text);
        Self { terse: text.clone(), text, lasts, owner: None, whence: String::new(), calls: None, ends: "" }
    }

    /// Creates the label for an alarm. `later` is the time since the gateway sent the alarm's view.
    pub fn of(alarm: &AlarmView, later: Duration) -> Self {
        let text = match alarm.course.latch.zip(time::parsed(&alarm.since)) {
            None | Some((Latch::Undated, _)) => alarm.text.clone(),
            // A narrow row cuts off the text's end.
            Some((Latch::Correction, _)) => format!("withdrawn: {}", alarm.text),
            Some((Latch::WrongPatient, _)) => format!("WRONG PATIENT: {}", alarm.text),
            Some((_, began)) => format!(
                "at {} {}",
                time::moment(began, began + Duration::from_millis(alarm.for_ms)),
                alarm.text
            ),
        };
        let terse = match alarm.condition {
            _ if alarm.state == State::Latched => sanitise_line(&text),
            // The row's columns may not show this value, and `@` marks it as a spot reading.
            Condition::TooLow(sign) | Condition::TooHigh(sign)
                if let (Some(Latch::SingleReading), Some(value)) = (alarm.course.latch, alarm.value) =>
            {
                format!("{} {value}@", sign.label())
            }
            Condition::TooLow(sign) => format!("{} low", sign.label()),
            Condition::TooHigh(sign) => format!("{} high", sign.label()),
            Condition::Rhythm(Arrhythmia::VentricularFibrillation) if alarm.is_ongoing() => VF.into(),
            Condition::Rhythm(Arrhythmia::VentricularTachycardia) if alarm.is_ongoing() => "VT".into(),
            // The worst value comes first, because a narrow row cuts off the end.
            Condition::Observed(sign) => match (alarm.earlier_worst(), alarm.value.unwrap_or_default()) {
                (Some(worst), value) => format!("{} {worst}@ then {value}", sign.label()),
                (None, value) => format!("{} {value}@", sign.label()),
            },
            Condition::Score => format!("NEWS2 {}", alarm.value.unwrap_or_default()),
            Condition::Consciousness | Condition::DeviceAlarm => {
                alarm.course.figures.as_deref().map_or_else(|| alarm.condition.said(), sanitise_line)
            }
            Condition::Help => "HELP".into(),
            condition => condition.said(),
        };
        let terse = if alarm.course.settling { format!("ended: {terse}") } else { terse };
        let is_answered = alarm.condition == Condition::Help && alarm.state == State::Ack;
        Self {
            owner: alarm.owner.clone(),
            whence: alarm.whence(),
            calls: Some(alarm.priority).filter(|priority| *priority > Priority::Low),
            terse,
            ends: if is_answered { ", ends 15 min after accepting" } else { "" },
            ..Self::new(&text, alarm.lasts(later))
        }
    }

    /// Creates an alarm's label for responding staff, which includes the duration of any ongoing medium or high alarm.
    pub fn of_call(alarm: &AlarmView, later: Duration) -> Self {
        let matters =
            alarm.priority >= Priority::Medium && alarm.is_ongoing() && alarm.course.latch.is_none();
        let lasts = matters.then(|| Duration::from_millis(alarm.for_ms) + later);
        let word = Self::of(alarm, later);
        Self { lasts: word.lasts.or(lasts), ..word }
    }

    /// The full label: `NO HEARTBEAT for 7 min (accepted by Ann)`.
    pub fn whole(&self) -> String {
        self.with(" for") + &self.whence + &self.taken() + self.ends
    }

    /// The full labels of a bed, to be joined into one line. Alarms before an accepted one say `not accepted`, because
    /// its owner could be read as theirs.
    pub fn in_line(labels: &[Self]) -> impl Iterator<Item = String> {
        let last_accepted = labels.iter().rposition(|label| label.owner.is_some()).unwrap_or(0);
        labels.iter().enumerate().map(move |(at, label)| {
            label.whole() + if at < last_accepted && label.owner.is_none() { " (not accepted)" } else { "" }
        })
    }

    /// A shorter label: `NO HEARTBEAT 7 min (accepted by Ann)`.
    pub fn short(&self) -> String {
        self.with("") + &self.taken()
    }

    /// The label without its duration: `NO HEARTBEAT (accepted by Ann)`.
    pub fn brief(&self) -> String {
        self.text.clone() + &self.taken()
    }

    /// The label for the narrowest layouts: `NO HEARTBEAT (Ben Ahlers)`.
    pub fn least(&self) -> String {
        self.text.clone()
            + &self
                .owner
                .as_deref()
                .map_or_else(String::new, |name| format!(" ({})", text::short_owner(name)))
    }

    /// The text and duration, joined by `between`: `NO HEARTBEAT for 7 min`.
    pub fn with(&self, between: &str) -> String {
        let lasts = self.lasts.map(|lasts| match lasts.as_secs() {
            // Show whole seconds, because tenths would flicker.
            seconds @ 0..10 => format!("{between} {seconds} s"),
            _ => format!("{between} {}", Readable(lasts)),
        });
        self.text.clone() + &lasts.unwrap_or_default()
    }

    fn taken(&self) -> String {
        self.owner.as_ref().map_or_else(String::new, |name| format!(" ({})", text::owner(name)))
    }
}

/// A patient's row in the ward overview. Display values are computed on demand, because only a few beds are drawn.
#[derive(Debug)]
pub struct Bed<'a> {
    pub patient: &'a PatientView,
    /// The time since the gateway sent this patient's view.
    pub later: Duration,
}

impl<'a> Bed<'a> {
    pub const fn new(patient: &'a PatientView, later: Duration) -> Self {
        Self { patient, later }
    }

    fn ongoing_alarms(&self) -> impl Iterator<Item = &'a AlarmView> {
        self.patient.needs.iter().filter(|need| need.is_ongoing())
    }

    /// The readings that are recent enough to show as current.
    pub fn current(&self) -> impl Iterator<Item = &'a view::Reading> {
        let later = self.later;
        self.patient.readings.iter().filter(move |reading| {
            let limit = reading.limit_ms.filter(|_| reading.current).map(Duration::from_millis);
            limit.is_some_and(|limit| Duration::from_millis(reading.age_ms) + later <= limit)
        })
    }

    /// The age of the oldest value shown, or of the last sample if no value is current.
    pub fn age(&self) -> Option<Duration> {
        let oldest = self.current().map(|reading| reading.age_ms).max();
        oldest.or(self.patient.vitals_age_ms).map(|ms| Duration::from_millis(ms) + self.later)
    }

    /// Whether the values were current in the gateway's last update, but have expired since.
    fn has_fallen_silent(&self) -> bool {
        self.patient.without.is_none() && self.current().next().is_none()
    }

    pub fn rank(&self) -> Rank {
        let needs = &self.patient.needs;
        let untaken = needs.iter().filter(|need| need.owner.is_none()).map(|need| need.priority).max();
        match untaken {
            Some(Priority::High) => Rank::High,
            Some(Priority::Medium) => Rank::Medium,
            _ if needs.iter().any(|need| need.owner.is_some()) => Rank::Taken,
            _ if self.priority().is_some() => Rank::Low,
            _ => Rank::Fine,
        }
    }

    /// The bed's highest alarm priority, including accepted alarms.
    pub fn priority(&self) -> Option<Priority> {
        let PatientView { needs, without, .. } = self.patient;
        let is_missing = || *without == Some(NoVitalsReason::Lost) || self.has_fallen_silent();
        needs.iter().map(|need| need.priority).max().or_else(|| is_missing().then_some(Priority::Low))
    }

    /// The priority of a sign's ongoing alarm, whether accepted or not.
    pub fn alarm_of(&self, sign: Sign) -> Option<Priority> {
        let arrest = self.ongoing_alarms().find(|need| sign == Sign::Heart && need.condition.is_arrest());
        self.limit_alarm(|found| found == sign.alarm_sign()).max(arrest.map(|need| need.priority))
    }

    /// The highest priority among the ongoing limit alarms of some signs.
    pub(crate) fn limit_alarm(&self, is_meant: impl Fn(alarms::Sign) -> bool) -> Option<Priority> {
        self.ongoing_alarms().filter(|need| need.course.latch.is_none() && matches!(need.condition, Condition::TooLow(sign) | Condition::TooHigh(sign) if is_meant(sign))).map(|need| need.priority).max()
    }

    /// The bed's alarm labels, most urgent first, or the reason why it has no values.
    pub fn words(&self, now: UnixMillis) -> Vec<BedLabel> {
        let PatientView { needs, without, standby_until, vitals_age_ms, .. } = self.patient;
        let lasts = |ms: Option<u64>| ms.map(|ms| Duration::from_millis(ms) + self.later);
        let mut words: Vec<BedLabel> = needs.iter().map(|need| BedLabel::of(need, self.later)).collect();
        if let Some(until) = standby_until {
            // Start the label with the alarm's condition, because a leading time would be misread as the start of the
            // standby.
            for (word, need) in
                words.iter_mut().zip(needs).filter(|(_, need)| need.course.latch == Some(Latch::Standby))
            {
                (word.text, word.terse) = (
                    sanitise_line(&need.text),
                    sanitise_line(need.course.figures.as_ref().unwrap_or(&need.text)),
                );
            }
            words.push(BedLabel::new(&format!("on standby until {}", time::shortly(until, now)), None));
        } else if words.is_empty() {
            let last = lasts(*vitals_age_ms);
            words.extend(self.has_fallen_silent().then(|| BedLabel::new("no data", last)));
            words.extend(without.map(|without| BedLabel::new(&without.sentence(last), None)));
        }
        // An unanswered question is listed after alarms, but before informational labels.
        let at = if self.priority().is_some() { words.len() } else { 0 };
        words.splice(at..at, self.question(now));
        words
    }

    /// The label for a patient's unanswered question, unless an alarm already reports it.
    fn question(&self, now: UnixMillis) -> Option<BedLabel> {
        let PatientView { needs, question_since, .. } = self.patient;
        let is_alarm = needs.iter().any(|need| need.condition == Condition::Question);
        let since = question_since.as_deref().filter(|_| !is_alarm)?;
        Some(BedLabel::new("awaiting reply", time::parsed(since).map(|since| now.since(since))))
    }

    /// Labels that explain why values are missing, where the reason is known.
    pub fn gaps(&self) -> Vec<BedLabel> {
        if self.has_only_temperature() {
            return vec![BedLabel::new("only TEMP", None)];
        }
        let why = |sign: Sign| self.number(sign).why_not.map(|why| format!("{}: {why}", sign.label()));
        Sign::ALL.into_iter().filter_map(why).map(|why| BedLabel::new(&why, None)).collect()
    }

    pub fn is_simulated(&self) -> bool {
        self.patient.readings.iter().any(|reading| reading.simulated)
    }

    /// The insecure-link warning of the current values, if any. `insecure link, replayed` takes precedence.
    pub fn origin(&self) -> Option<&'a str> {
        self.current().filter_map(|reading| reading.origin.as_deref()).max()
    }

    /// Whether all readings come from legacy devices, whose only vital sign is temperature.
    pub fn has_only_temperature(&self) -> bool {
        let readings = &self.patient.readings;
        !readings.is_empty()
            && readings.iter().all(|reading| reading.origin.is_some())
            && !self.has_mqtt_monitor()
    }

    /// The UUID of the device that supplies the heart rate or pulse, which is the one being worn.
    pub fn device(&self) -> Option<&'a str> {
        let is_heart = |reading: &&view::Reading| {
            let name = &reading.quantity.name;
            *name == KnownQuantity::HEART_RATE.name || *name == KnownQuantity::PULSE_RATE.name
        };
        self.patient.readings.iter().find(is_heart).map(|reading| reading.device.as_str())
    }

    /// The current quantity with this name, if any.
    pub(crate) fn quantity(&self, name: &str) -> Option<&'a QuantityView> {
        self.current().map(|reading| &reading.quantity).find(|found| found.name == name)
    }

    pub fn number(&self, sign: Sign) -> DisplayValue {
        let number = DisplayValue::of(sign, |name| self.quantity(name));
        if number.value.is_some() || number.why_not.is_some() {
            let is_beyond = number.value.is_some() && self.patient.beyond.contains(&sign.alarm_sign());
            return DisplayValue { is_beyond, ..number };
        }
        // This sign has no current value, although other signs may. Show how old its last reading is.
        let is_it = |name: &str| sign.quantities().any(|known| known == name);
        let old = self.patient.readings.iter().find(|reading| is_it(&reading.quantity.name));
        let is_skin =
            sign == Sign::Temperature && old.is_some() && !self.has(KnownQuantity::BODY_TEMPERATURE);
        let old = old.map(|old| Duration::from_millis(old.age_ms) + self.later);
        DisplayValue { is_skin, why_not: old.map(|age| format!("none for {}", Readable(age))), ..number }
    }
}

/// Sets `tile` on the readings that [`Bed::number`] selects, so that the browser shows the same values as the console.
pub fn resolve_tiles(patient: &mut PatientView) {
    for sign in Sign::ALL {
        let number = Bed::new(patient, Duration::ZERO).number(sign);
        let marks = [(number.is_pulse && number.value.is_some(), "*"), (number.is_beyond, "!")]
            .map(|(is_set, mark)| if is_set { mark } else { "" });
        let mark = if number.is_plausible { marks.concat() } else { "?".into() };
        let text = number.value.clone().unwrap_or_else(|| number.placeholder().into());
        let source = patient
            .readings
            .iter_mut()
            .find(|reading| reading.current && number.source.as_ref() == Some(&reading.quantity.name));
        if let Some(reading) = source {
            reading.tile = Some(view::Tile { sign: sign.alarm_sign(), text, mark });
        }
    }
}

/// Warnings about a patient's high and medium alarms, shown before a change that stops monitoring. `later` is the time
/// since the gateway sent `alarms`.
pub fn alarm_warnings(alarms: &[AlarmView], later: Duration) -> Vec<String> {
    let urgent = || alarms.iter().filter(|alarm| alarm.priority > Priority::Low);
    let latch = urgent()
        .any(|alarm| alarm.owner.is_none())
        .then(|| "Unanswered clinical alarms stay latched until they are accepted.".into());
    urgent()
        .map(|alarm| format!("ACTIVE ALARM: {}", BedLabel::of(alarm, later).whole()))
        .chain(latch)
        .collect()
}

/// Whether to show the pulse in place of an unknown heart rate. "No beat" is a known result, and is never replaced.
fn stands_in(pulse: &QuantityView, heart: Option<&QuantityView>) -> bool {
    let Some(heart) = heart else { return true };
    match heart.why_not() {
        None | Some(NO_BEAT) => false,
        Some(why) => pulse.measured().is_some() || *why == Reason::NO_SIGNAL.to_string(),
    }
}

/// A segment of a natural sort key, in which `2` comes before `10`.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SortSegment {
    /// A number without leading zeros: its length, then its digits.
    Digits(usize, String),
    Letters(String),
}

pub fn natural_sort_key(text: &str) -> Vec<SortSegment> {
    let characters: Vec<char> = text.to_lowercase().chars().collect();
    let runs = characters.chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
    let piece = |run: &[char]| {
        let text: String = run.iter().collect();
        if !text.starts_with(|c: char| c.is_ascii_digit()) {
            return SortSegment::Letters(text);
        }
        let digits = text.trim_start_matches('0');
        SortSegment::Digits(digits.len(), digits.to_owned())
    };
    runs.map(piece).collect()
}

/// Sorts beds by room, name and id. Alarms never change a bed's position.
pub fn sort_beds(patients: &mut [PatientView]) {
    patients.sort_by_cached_key(|patient| {
        let room = patient.room.as_deref().map(sanitise_line).filter(|room| !room.is_empty());
        (
            room.is_none(),
            room.map(|room| natural_sort_key(&room)),
            natural_sort_key(&text::name_or_id(patient)),
            natural_sort_key(&patient.id),
        )
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistaken_alarm_says_so_first() {
        for (latch, text) in [(Latch::Correction, "withdrawn: U"), (Latch::WrongPatient, "WRONG PATIENT: U")]
        {
            let mut alarm = crate::fixtures::alarm_fixture(Condition::Consciousness, "U");
            alarm.course.latch = Some(latch);
            assert_eq!(BedLabel::of(&alarm, Duration::ZERO).text, text);
        }
    }

    #[test]
    fn abbreviated_alarm_says_that_its_condition_is_absent() {
        let mut alarm = crate::fixtures::alarm_fixture(Condition::TooLow(alarms::Sign::SpO2), "SpO2 86 < 90");
        for (settling, terse) in [(false, "SpO2 low"), (true, "ended: SpO2 low")] {
            alarm.course.settling = settling;
            assert_eq!(BedLabel::of(&alarm, Duration::ZERO).terse, terse);
        }
    }

    #[test]
    fn skin_temperature_replaces_a_missing_body_temperature() {
        let patient = crate::fixtures::analysed(&[
            KnownQuantity::BODY_TEMPERATURE.reading(Err(Reason::NO_SIGNAL)),
            KnownQuantity::SKIN_TEMPERATURE.measured(36, 0),
        ]);
        let number = Bed::new(&patient, Duration::ZERO).number(Sign::Temperature);
        assert_eq!((number.value.as_deref(), number.is_skin), (Some("36.0"), true));
        assert_eq!(number.marked_as_skin().as_deref(), Some("36.0^"));
        assert_eq!(DisplayValue { is_insecure: true, ..number }.marked_as_skin(), None);
    }

    #[test]
    fn pulse_replaces_an_unknown_heart_rate_but_not_an_arrest() {
        for (reason, rhythm, expected) in [
            (Reason::LEAD_OFF, None, "pulse rate: 72*"),
            (Reason::NO_BEAT, None, "heart rate: --"),
            (Reason::MOTION, Some(Rhythm::VENTRICULAR_FIBRILLATION), "rhythm: VF"),
        ] {
            let mut quantities = vec![
                KnownQuantity::HEART_RATE.reading(Err(reason)),
                KnownQuantity::PULSE_RATE.measured(72, 0),
            ];
            quantities.extend(rhythm.map(Rhythm::quantity));
            let mut patient = crate::fixtures::analysed(&quantities);
            resolve_tiles(&mut patient);
            let shown = patient.readings.iter().filter_map(|reading| {
                reading
                    .tile
                    .as_ref()
                    .map(|tile| format!("{}: {}{}", reading.quantity.name, tile.text, tile.mark))
            });
            assert_eq!(shown.collect::<Vec<_>>(), [expected]);
        }
    }
}
