//! Alarm conditions and the alarm priority (severity) of each.

use std::{fmt, str::FromStr, time::Duration};

use serde::{Deserialize, Serialize};
use strum::IntoEnumIterator;

use super::{
    Arrhythmia,
    limits::{Level, Sign},
};

/// How urgently staff must respond to an alarm.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(feature = "described", derive(utoipa::ToSchema))]
pub enum Priority {
    /// Advisory: the alarm is shown, but does not call staff.
    Low,
    /// Needs a prompt response.
    Medium,
    /// Needs an immediate response.
    High,
}

/// The cause of an alarm. The order of the variants is the display order within a bed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, strum::EnumIter)]
#[serde(try_from = "String", into = "String")]
pub enum Condition {
    /// Asystole: the ECG shows no beat, and no pulse contradicts it.
    NoHeartbeat,
    /// The patient calls for help.
    Help,
    /// One device shows no heartbeat, another one a pulse.
    DevicesDisagree,
    /// The oximeter finds no pulse, and there is no usable ECG.
    NoPulse,
    /// A value is below its limit.
    TooLow(Sign),
    /// A value is above its limit.
    TooHigh(Sign),
    /// Vital signs are expected, but no current values have arrived.
    NoData,
    /// An ECG electrode is off the body.
    ElectrodeOff,
    /// The ECG shows no beat although there is a pulse, which suggests a loose electrode.
    LooseElectrode,
    /// The SpO2 sensor is off the finger.
    FingerOff,
    /// A device is sending, but one of its sensors gives no signal.
    NoSignal,
    /// A sign has had physiologically impossible values for some time.
    Implausible(Sign),
    /// The patient signed out, and receives no emergency alerts until they reconnect by pressing `r`.
    SignedOut,
    /// The patient client disconnected without signing out.
    ComputerLost,
    /// A device has a low battery.
    Battery,
    /// One of the patient's several devices is offline.
    DeviceOff,
    /// Two devices have the same keys.
    DeviceCopied,
    /// A legacy device is repeating data that it sent earlier.
    Replayed,
    /// Samples were lost before they reached the gateway.
    Gap,
    /// A device or computer has a wrong time, or none.
    Clock,
    /// The gateway cannot write to its disk.
    Storage,
    /// The NEWS2 score has reached a threshold that needs a response.
    Score,
    /// A value that staff observed is outside its alarm limits.
    Observed(Sign),
    /// The next set of observations is due.
    ObservationDue,
    /// A patient's message has been unanswered for too long.
    Question,
    /// A vital sign that was measured continuously has no usable value.
    SignLost(Sign),
    /// Staff observed that the patient responds only to voice or pain, or not at all.
    Consciousness,
    /// A device's rhythm analysis has detected an arrhythmia.
    Rhythm(Arrhythmia),
    /// The ECG is too noisy for rhythm analysis, or has been lost.
    CannotAnalyse,
    /// The electrodes are on, but neither a beat nor a pulse is recognised. Noise may hide a cardiac arrest.
    HeartbeatUnconfirmed,
    /// Patients have not confirmed reading an emergency broadcast. The value is their number.
    UnreadEmergency,
    /// A device has raised a high-priority alarm of its own.
    DeviceAlarm,
    /// A device names another patient than the one to whom it is assigned.
    IdentityUnconfirmed,
    /// The patient's weight has risen by more than their plan allows. The value is the gain in kg.
    WeightGain,
    /// A measurement in the patient's plan is overdue.
    MeasurementOverdue,
    /// A device has sent a possible vital sign that the gateway cannot read, and which may be dangerous.
    UnreadableValue,
    /// MQTT monitors' readings are queuing at the broker, which drops them once its queue is full.
    MqttBacklog,
    /// An MQTT subscription was interrupted, so readings of spot-check devices may be missing.
    MqttInterrupted,
}

/// The time windows that merge recurrences of a condition into one alarm.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Recurrence {
    /// A recurrence within this time reopens the previous alarm instead of raising a new one.
    pub(crate) within: Duration,
    /// After a recurrence, the alarm stays open until the condition has been absent for this long.
    pub(crate) settles: Duration,
}

impl Condition {
    /// The condition that sorts first, used as the lower bound of range queries.
    pub(crate) const FIRST: Self = Self::NoHeartbeat;

    /// Every condition, including one for each sign and arrhythmia.
    pub fn all() -> impl Iterator<Item = Self> {
        Self::iter().flat_map(|condition| match condition {
            Self::TooLow(_) => Sign::ALL.map(Self::TooLow).to_vec(),
            Self::TooHigh(_) => Sign::ALL.map(Self::TooHigh).to_vec(),
            Self::Implausible(_) => Sign::ALL.map(Self::Implausible).to_vec(),
            Self::Observed(_) => Sign::ALL.map(Self::Observed).to_vec(),
            Self::SignLost(_) => Sign::ALL.map(Self::SignLost).to_vec(),
            Self::Rhythm(_) => Arrhythmia::iter().map(Self::Rhythm).collect(),
            other => vec![other],
        })
    }

    /// How long the condition must persist before it raises an alarm. The delay filters out brief sensor slips.
    #[must_use]
    pub const fn held(self) -> Duration {
        Duration::from_secs(match self {
            Self::NoPulse => 10,
            Self::DevicesDisagree
            | Self::ElectrodeOff
            | Self::LooseElectrode
            | Self::FingerOff
            | Self::NoSignal => 5,
            Self::ComputerLost | Self::MqttBacklog => 30,
            Self::Clock => 60,
            Self::Score => 300,
            _ => 0,
        })
    }

    /// How long the condition must be absent before its alarm ends. Without this, a brief dip in NEWS2 would end the
    /// alarm, which would then be [`held`](Self::held) back for minutes.
    #[must_use]
    pub const fn lingers(self) -> Duration {
        Duration::from_secs(if matches!(self, Self::Score) { 60 } else { 0 })
    }

    /// How recurrences of the condition join into one alarm; `None` if each raises a separate alarm.
    pub(crate) const fn recurrence(self) -> Option<Recurrence> {
        let (within, settles) = match self {
            Self::NoData
            | Self::ComputerLost
            | Self::DeviceOff
            | Self::Rhythm(Arrhythmia::AtrialFibrillation) => (3_600, 120),
            Self::TooLow(_)
            | Self::TooHigh(_)
            | Self::Score
            | Self::NoPulse
            | Self::DevicesDisagree
            | Self::SignLost(_)
            | Self::Rhythm(_)
            | Self::CannotAnalyse
            | Self::HeartbeatUnconfirmed
            | Self::ElectrodeOff
            | Self::LooseElectrode
            | Self::FingerOff
            | Self::NoSignal
            | Self::MqttBacklog
            | Self::Implausible(_) => (300, 60),
            _ => return None,
        };
        Some(Recurrence { within: Duration::from_secs(within), settles: Duration::from_secs(settles) })
    }

    /// Whether the condition describes the patient's state, measured or observed. All others are technical.
    #[must_use]
    pub const fn is_physiological(self) -> bool {
        self.is_of_body()
            || self.is_observed()
            || matches!(self, Self::HeartbeatUnconfirmed | Self::WeightGain)
    }

    /// Whether the condition is a device's finding about heart rate, rhythm or pulse.
    #[must_use]
    pub const fn is_cardiac(self) -> bool {
        self.is_of_body()
            && !matches!(self, Self::Help | Self::DeviceAlarm)
            && matches!(self.sign(), None | Some(Sign::HeartRate))
    }

    /// Whether the condition is asystole or ventricular fibrillation.
    #[must_use]
    pub const fn is_arrest(self) -> bool {
        matches!(self, Self::NoHeartbeat | Self::Rhythm(Arrhythmia::VentricularFibrillation))
    }

    /// Whether a higher value is worse.
    pub(crate) const fn worsens_upwards(self) -> bool {
        matches!(self, Self::TooHigh(_) | Self::Score | Self::Consciousness | Self::WeightGain)
            || matches!(self, Self::Rhythm(kind) if kind.is_fast())
    }

    /// Whether the condition is based on observations that staff entered.
    #[must_use]
    pub const fn is_observed(self) -> bool {
        matches!(self, Self::Score | Self::Observed(_) | Self::Consciousness)
    }

    /// The alarm's display label, without a value.
    #[must_use]
    pub fn said(self) -> String {
        match self {
            Self::NoHeartbeat => "NO HEARTBEAT".into(),
            Self::Help => "CALLS FOR HELP".into(),
            Self::DevicesDisagree => "no heartbeat on one device, a pulse on another".into(),
            Self::NoPulse => "no pulse found".into(),
            Self::TooLow(sign) => format!("{} too low", sign.label()),
            Self::TooHigh(sign) => format!("{} too high", sign.label()),
            Self::NoData => "no data".into(),
            Self::ElectrodeOff => "ECG lead off".into(),
            Self::LooseElectrode => "check ECG leads: pulse, no beat".into(),
            Self::FingerOff => "SpO2 sensor off".into(),
            Self::NoSignal => "no sensor signal: replace the device".into(),
            Self::Implausible(sign) => format!("{} implausible: check the sensor", sign.label()),
            Self::SignedOut => "signed out: NO emergency alerts".into(),
            Self::ComputerLost => "app offline".into(),
            Self::Battery => "battery low".into(),
            Self::DeviceOff => "device offline".into(),
            Self::DeviceCopied => "another device has the same keys".into(),
            Self::Replayed => "a device repeats old values".into(),
            Self::Gap => "some vitals are missing".into(),
            Self::Clock => "clock is wrong".into(),
            Self::Storage => "cannot write to disk".into(),
            Self::Consciousness => "reduced consciousness".into(),
            Self::Score => "NEWS2".into(),
            Self::Observed(sign) => format!("observed {} outside limits", sign.label()),
            Self::ObservationDue => "observation due".into(),
            Self::SignLost(sign) => format!("{} not measured: check the sensor", sign.label()),
            Self::Question => "question not answered".into(),
            Self::Rhythm(kind) => kind.names().1.into(),
            Self::CannotAnalyse => "cannot analyse ECG: check the electrodes".into(),
            Self::HeartbeatUnconfirmed => "heartbeat unconfirmed (ECG unreadable)".into(),
            Self::UnreadEmergency => "emergency broadcast not read".into(),
            Self::DeviceAlarm => "MONITOR ALARM".into(),
            Self::IdentityUnconfirmed => "identity unconfirmed: the monitor names another patient".into(),
            Self::WeightGain => "weight gain".into(),
            Self::MeasurementOverdue => "planned measurement overdue".into(),
            Self::UnreadableValue => "unreadable vital sign: check the monitor".into(),
            Self::MqttBacklog => {
                "monitor alarms may be late or lost: check patients in person, call a technician".into()
            }
            Self::MqttInterrupted => "spot checks may be missing: check MQTT devices at the bedside".into(),
        }
    }

    /// The vital sign that the condition concerns, if any.
    #[must_use]
    pub const fn sign(self) -> Option<Sign> {
        match self {
            Self::TooLow(sign)
            | Self::TooHigh(sign)
            | Self::Implausible(sign)
            | Self::Observed(sign)
            | Self::SignLost(sign) => Some(sign),
            _ => None,
        }
    }

    /// Whether the condition is a measured problem of the patient or a call for help, rather than a technical fault.
    #[must_use]
    pub const fn is_of_body(self) -> bool {
        matches!(
            self,
            Self::NoHeartbeat
                | Self::Help
                | Self::DevicesDisagree
                | Self::NoPulse
                | Self::TooLow(_)
                | Self::TooHigh(_)
                | Self::Rhythm(_)
                | Self::DeviceAlarm
        )
    }

    /// Whether the patient raises the condition. Such conditions need no device and also apply on standby.
    #[must_use]
    pub const fn is_said_by_patient(self) -> bool {
        matches!(self, Self::Help | Self::Question)
    }

    /// Whether the condition depends on devices, and so ends when the patient's last device is removed.
    pub(crate) const fn depends_on_devices(self) -> bool {
        !self.is_observed()
            && !matches!(self, Self::Help | Self::ObservationDue | Self::Question | Self::MeasurementOverdue)
    }

    /// The worse of two values.
    pub(crate) fn worse(self, a: Option<Level>, b: Option<Level>) -> Option<Level> {
        let (Some(a), Some(b)) = (a, b) else { return b.or(a) };
        Some(if self.worsens_upwards() { a.max(b) } else { a.min(b) })
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::TooLow(sign) => return write!(f, "{}_low", sign.name()),
            Self::TooHigh(sign) => return write!(f, "{}_high", sign.name()),
            Self::Implausible(sign) => return write!(f, "{}_implausible", sign.name()),
            Self::Observed(sign) => return write!(f, "{}_observed", sign.name()),
            Self::SignLost(sign) => return write!(f, "{}_lost", sign.name()),
            Self::NoHeartbeat => "no_heartbeat",
            Self::Help => "help",
            Self::DevicesDisagree => "devices_disagree",
            Self::NoPulse => "no_pulse",
            Self::NoData => "no_data",
            Self::ElectrodeOff => "electrode_off",
            Self::LooseElectrode => "loose_electrode",
            Self::FingerOff => "finger_off",
            Self::NoSignal => "no_signal",
            Self::SignedOut => "signed_out",
            Self::ComputerLost => "computer_lost",
            Self::Battery => "battery",
            Self::DeviceOff => "device_off",
            Self::DeviceCopied => "device_copied",
            Self::Replayed => "replayed",
            Self::Gap => "gap",
            Self::Clock => "clock",
            Self::Storage => "storage",
            Self::Consciousness => "consciousness",
            Self::Score => "news2",
            Self::ObservationDue => "observation_due",
            Self::Question => "question",
            Self::Rhythm(kind) => kind.names().0,
            Self::CannotAnalyse => "cannot_analyse_ecg",
            Self::HeartbeatUnconfirmed => "heartbeat_unconfirmed",
            Self::UnreadEmergency => "unread_emergency",
            Self::DeviceAlarm => "device_alarm",
            Self::IdentityUnconfirmed => "identity_unconfirmed",
            Self::WeightGain => "weight_gain",
            Self::MeasurementOverdue => "measurement_overdue",
            Self::UnreadableValue => "unreadable_value",
            Self::MqttBacklog => "mqtt_backlog",
            Self::MqttInterrupted => "mqtt_interrupted",
        })
    }
}

impl From<Condition> for String {
    fn from(condition: Condition) -> Self {
        condition.to_string()
    }
}

impl TryFrom<String> for Condition {
    type Error = &'static str;
    fn try_from(name: String) -> Result<Self, Self::Error> {
        name.parse()
    }
}

impl FromStr for Condition {
    type Err = &'static str;
    fn from_str(name: &str) -> Result<Self, Self::Err> {
        Self::all().find(|condition| condition.to_string() == name).ok_or("unknown alarm condition")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn condition_names_round_trip() {
        let mut names: Vec<String> = Condition::all().map(String::from).collect();
        assert!(Condition::all().eq(names.iter().map(|name| name.parse().unwrap())));
        names.sort();
        names.dedup();
        assert_eq!(names.len(), Condition::all().count());
        assert_eq!(Condition::all().min(), Some(Condition::FIRST));
    }
}
