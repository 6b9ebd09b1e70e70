//! What an alarm can tell of, and how urgent that is.

use std::{fmt, str::FromStr, time::Duration};

use serde::{Deserialize, Serialize};
use strum::IntoEnumIterator;

use super::{
    Arrhythmia,
    limits::{Level, Sign},
};

/// How soon somebody must come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(feature = "described", derive(utoipa::ToSchema))]
pub enum Priority {
    /// Somebody should know.
    Low,
    /// Soon.
    Medium,
    /// At once.
    High,
}

/// What an alarm tells of, in the order in which it stands where several are said of a bed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, strum::EnumIter)]
#[serde(try_from = "String", into = "String")]
pub enum Condition {
    /// The heart does not beat: the ECG shows none, and no pulse speaks against it.
    NoHeartbeat,
    /// The patient calls for help.
    Help,
    /// One device shows no heartbeat, another one a pulse.
    DevicesDisagree,
    /// The oximeter finds no pulse, and the ECG does not tell.
    NoPulse,
    /// A value is below its limit.
    TooLow(Sign),
    /// A value is above its limit.
    TooHigh(Sign),
    /// There should be vitals, and none are current.
    NoData,
    /// An ECG electrode is off the body.
    ElectrodeOff,
    /// The ECG shows no beat where there is a pulse.
    LooseElectrode,
    /// The finger sensor is off.
    FingerOff,
    /// A device sends, and one of its sensors tells it nothing.
    NoSignal,
    /// Values that cannot be true, for long.
    Implausible(Sign),
    /// No emergency reaches the patient until somebody at their computer presses r.
    SignedOut,
    /// The patient's computer was lost without a goodbye.
    ComputerLost,
    /// A device must be charged.
    Battery,
    /// One of several devices is off.
    DeviceOff,
    /// Two devices have the same keys.
    DeviceCopied,
    /// An old device sends what it has sent before.
    Replayed,
    /// Samples were lost before they came here.
    Gap,
    /// A device or computer has a wrong time, or none.
    Clock,
    /// The gateway's disk takes nothing.
    Storage,
    /// The seven signs together call for somebody.
    Score,
    /// Somebody has observed a value that is beyond its limit.
    Observed(Sign),
    /// What people observe themselves must be observed again.
    ObservationDue,
    /// The patient has written, and nobody has answered for long.
    Question,
    /// A vital sign that was measured continuously has no usable value.
    SignLost(Sign),
    /// Staff observed that the patient responds only to voice or pain, or not at all.
    Consciousness,
    /// A device's rhythm analysis has found this.
    Rhythm(Arrhythmia),
    /// The ECG is too noisy for rhythm analysis, or has been lost.
    CannotAnalyse,
    /// The electrodes are on, but neither a beat nor a pulse is recognised. Noise may hide a cardiac arrest.
    HeartbeatUnconfirmed,
}

/// How the returns of a condition are joined into one alarm.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Recurrence {
    /// A return within this time continues the alarm.
    pub(crate) within: Duration,
    /// After a return, the alarm stays open until the condition has been absent for this long.
    pub(crate) settles: Duration,
}

impl Condition {
    /// Before all others.
    pub(crate) const FIRST: Self = Self::NoHeartbeat;

    /// All that there are.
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

    /// For how long it must be so before it is an alarm: sensors slip for a moment.
    #[must_use]
    pub const fn held(self) -> Duration {
        Duration::from_secs(match self {
            Self::NoPulse => 10,
            Self::DevicesDisagree
            | Self::ElectrodeOff
            | Self::LooseElectrode
            | Self::FingerOff
            | Self::NoSignal => 5,
            Self::ComputerLost => 30,
            Self::Clock => 60,
            Self::Score => 300,
            _ => 0,
        })
    }

    /// For how long it must not be so before its alarm is over. A score that dips for seconds would otherwise call nobody for
    /// the minutes for which it is [`held`](Self::held).
    #[must_use]
    pub const fn lingers(self) -> Duration {
        Duration::from_secs(if matches!(self, Self::Score) { 60 } else { 0 })
    }

    /// `None`: every occurrence is an alarm of its own.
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
            | Self::Implausible(_) => (300, 60),
            _ => return None,
        };
        Some(Recurrence { within: Duration::from_secs(within), settles: Duration::from_secs(settles) })
    }

    /// Whether it describes the patient's state, measured or observed. All others are technical.
    #[must_use]
    pub const fn is_physiological(self) -> bool {
        self.is_of_body() || self.is_observed() || matches!(self, Self::HeartbeatUnconfirmed)
    }

    /// Whether a device raised it about the heart's rate, rhythm or pulse.
    #[must_use]
    pub const fn is_cardiac(self) -> bool {
        self.is_of_body() && !self.is_said_by_patient() && matches!(self.sign(), None | Some(Sign::HeartRate))
    }

    /// Whether it is asystole or ventricular fibrillation.
    #[must_use]
    pub const fn is_arrest(self) -> bool {
        matches!(self, Self::NoHeartbeat | Self::Rhythm(Arrhythmia::VentricularFibrillation))
    }

    /// Whether a higher value is worse.
    pub(crate) const fn worsens_upwards(self) -> bool {
        matches!(self, Self::TooHigh(_) | Self::Score) || matches!(self, Self::Rhythm(kind) if kind.is_fast())
    }

    /// Whether it rests on observations that staff typed.
    #[must_use]
    pub const fn is_observed(self) -> bool {
        matches!(self, Self::Score | Self::Observed(_) | Self::Consciousness)
    }

    /// What people call it, without a value.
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
            Self::ElectrodeOff => "ECG electrode off".into(),
            Self::LooseElectrode => "check electrodes: pulse, no beat".into(),
            Self::FingerOff => "finger sensor off".into(),
            Self::NoSignal => "a sensor gives no signal: change the device".into(),
            Self::Implausible(sign) => format!("{} cannot be true: check the sensor", sign.label()),
            Self::SignedOut => "signed out: gets NO emergencies".into(),
            Self::ComputerLost => "computer off".into(),
            Self::Battery => "battery low".into(),
            Self::DeviceOff => "a device is off".into(),
            Self::DeviceCopied => "another device has the same keys".into(),
            Self::Replayed => "a device repeats old values".into(),
            Self::Gap => "some vitals are missing".into(),
            Self::Clock => "a clock is wrong".into(),
            Self::Storage => "the disk takes nothing".into(),
            Self::Consciousness => "reduced consciousness".into(),
            Self::Score => "NEWS2".into(),
            Self::Observed(sign) => format!("observed {} beyond its limit", sign.label()),
            Self::ObservationDue => "observation due".into(),
            Self::SignLost(sign) => format!("{} not measured: check the sensor", sign.label()),
            Self::Question => "question not answered".into(),
            Self::Rhythm(kind) => kind.names().1.into(),
            Self::CannotAnalyse => "cannot analyse ECG: check the electrodes".into(),
            Self::HeartbeatUnconfirmed => "heartbeat unconfirmed (ECG unreadable)".into(),
        }
    }

    /// The vital sign whose values it tells of.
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

    /// Whether it tells of the body, and not of a machine.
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
        )
    }

    /// Whether the patient says it: then it has nothing to do with devices, and counts on standby, too.
    #[must_use]
    pub const fn is_said_by_patient(self) -> bool {
        matches!(self, Self::Help | Self::Question)
    }

    /// Whether it is over when a patient has no device any more.
    pub(crate) const fn is_said_by_devices(self) -> bool {
        !self.is_observed() && !matches!(self, Self::Help | Self::ObservationDue | Self::Question)
    }

    /// The worse of two values.
    pub(crate) fn worse(self, a: Option<Level>, b: Option<Level>) -> Option<Level> {
        // It may be beyond either end.
        let (Some(a), Some(b), false) = (a, b, matches!(self, Self::Observed(_))) else { return b.or(a) };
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
        Self::all().find(|condition| condition.to_string() == name).ok_or("there is no such condition")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_condition_is_read_back_by_its_name() {
        let mut names: Vec<String> = Condition::all().map(String::from).collect();
        assert!(Condition::all().eq(names.iter().map(|name| name.parse().unwrap())));
        names.sort();
        names.dedup();
        assert_eq!(names.len(), Condition::all().count());
        assert_eq!(Condition::all().min(), Some(Condition::FIRST));
    }
}
