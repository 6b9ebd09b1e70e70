//! What whoever watches the ward is told: event lines, consoles, verbs that wait. What happened comes from the journal's
//! [`JournalEvent`]; samples and signals go by.

use std::sync::{Arc, Weak};

use jiff::Timestamp;
use protocol::{
    reading::{Measurement, Method, Reason},
    rhythm::Rhythm,
    time::UnixMillis,
    vitals::{KnownQuantity, Quantity, Sample},
};
use serde::{Deserialize, Deserializer, Serialize, Serializer, ser::Error as _};

use crate::{
    journal::JournalEvent,
    view::{AlarmList, PatientView, Status, WearableView},
};

/// What a watcher is told. Serialised, it is one event line.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum WardEvent {
    /// The gateway takes connections.
    Listening {
        /// Address of the patients' port.
        patients: String,
        /// Address of the wearables' port.
        wearables: String,
        /// The doctor.
        doctor: String,
        /// The installation.
        gateway: String,
        /// The data folder.
        data_dir: String,
        /// Where browsers of this machine find the ward.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        web: Option<String>,
        /// Address of the old devices' port, if there is one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        legacy: Option<String>,
        /// Address of the port for `/metrics` and `/health`, if there is one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        metrics: Option<String>,
    },
    /// Samples of a patient are stored.
    Vitals {
        /// Whose.
        patient: String,
        /// Which device took them.
        device: String,
        /// The newest of them.
        sample: SampleView,
        /// How many there were.
        count: usize,
    },
    /// Samples of a signal that somebody asked for; not stored.
    Waveform {
        /// Which device.
        device: String,
        /// The signal's name.
        signal: String,
        /// The device's run.
        boot: String,
        /// Number of the first sample in that run.
        first: u64,
        /// When the first was taken, RFC 3339; absent if the device had no time.
        time: Option<String>,
        /// Samples per second.
        rate_hz: f64,
        /// What 1 of a sample is worth, in `unit`.
        scale: f64,
        /// UCUM unit.
        unit: String,
        /// Whether it was simulated.
        simulated: bool,
        /// `insecure link` or `insecure link, replayed`; absent: the link protected it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        origin: Option<String>,
        /// The samples; none: the device has no such signal.
        samples: Vec<i32>,
    },
    /// How everything stands now, for screens.
    Picture(Latest<Picture>),
    /// Beds of the picture that follows: that of a large ward comes in parts, so that an alarm need not wait for all of it.
    Beds(Latest<Beds>),
    /// Which alarms there are now, for screens: at once when one changes.
    Alarms(AlarmList),
    /// So many events came faster than this watcher read, and are not told.
    LinesLost {
        /// How many.
        count: u64,
    },
    /// What the journal keeps, too.
    #[serde(untagged)]
    Happened(JournalEvent),
}

/// How everything stands now.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Picture {
    /// The gateway as a whole.
    pub status: Status,
    /// All beds, without their last samples; on the way, those that were not in parts before it.
    pub patients: Vec<PatientView>,
    /// How many were.
    #[serde(default)]
    pub before: usize,
    /// All wearables.
    pub wearables: Vec<WearableView>,
    /// All alarms.
    #[serde(default)]
    pub calls: AlarmList,
}

/// A part of a picture.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Beds {
    /// How many beds came before these.
    pub before: usize,
    /// Some more, without their last samples.
    pub patients: Vec<PatientView>,
}

/// A picture on its way to a screen, or a part of it. One that a slow screen has not taken is over as soon as there is a newer one.
#[derive(Debug, Clone)]
pub enum Latest<T> {
    /// Of the gateway that made it.
    Passing(Weak<T>),
    /// Of the screen that got it.
    Taken(Arc<T>),
}

impl<T: Clone> Latest<T> {
    pub fn passing(picture: &Arc<T>) -> Self {
        Self::Passing(Arc::downgrade(picture))
    }

    /// The picture, unless it is over.
    #[must_use]
    pub fn get(&self) -> Option<Arc<T>> {
        match self {
            Self::Passing(picture) => picture.upgrade(),
            Self::Taken(picture) => Some(Arc::clone(picture)),
        }
    }

    /// The same for whoever keeps it.
    #[must_use]
    pub fn take(self) -> Option<T> {
        let picture = self.get();
        drop(self);
        picture.map(Arc::unwrap_or_clone)
    }
}

impl<T: Clone + Serialize> Serialize for Latest<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.get().ok_or_else(|| S::Error::custom("there is a newer picture"))?.serialize(serializer)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Latest<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        T::deserialize(deserializer).map(|picture| Self::Taken(Arc::new(picture)))
    }
}

/// The beds that came of the next picture. One of which a part is missing is none: nobody may seem to have left.
#[derive(Debug, Default)]
pub struct Parts(Vec<PatientView>);

impl Parts {
    /// Gives an event on, a picture whole; keeps a part.
    pub fn join(&mut self, event: WardEvent) -> Option<WardEvent> {
        let Self(beds) = self;
        match event {
            WardEvent::Beds(part) => {
                let Beds { before, patients } = part.take()?;
                if before == 0 {
                    beds.clear();
                }
                if before == beds.len() {
                    beds.extend(patients);
                }
                None
            }
            WardEvent::Picture(picture) => {
                let mut picture = picture.take()?;
                let beds = std::mem::take(beds);
                if std::mem::take(&mut picture.before) != beds.len() {
                    return None;
                }
                picture.patients.splice(..0, beds);
                Some(WardEvent::Picture(Latest::Taken(Arc::new(picture))))
            }
            other => Some(other),
        }
    }
}

impl WardEvent {
    /// The event of a line.
    ///
    /// # Errors
    /// If it is none that this version knows.
    pub fn of_line(line: &str) -> serde_json::Result<Self> {
        /// How a picture and its parts begin: they are long, and the general way through the tag would copy them first.
        const PICTURE: &str = r#"{"event":"picture","#;
        const BEDS: &str = r#"{"event":"beds","#;
        if line.starts_with(PICTURE) {
            return serde_json::from_str(line).map(Self::Picture);
        }
        if line.starts_with(BEDS) {
            return serde_json::from_str(line).map(Self::Beds);
        }
        serde_json::from_str(line)
    }
}

impl From<JournalEvent> for WardEvent {
    fn from(happening: JournalEvent) -> Self {
        Self::Happened(happening)
    }
}

/// A stored sample as scripts and screens see it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct SampleView {
    /// When it was taken, RFC 3339; absent if the device had no time.
    pub time: Option<String>,
    /// When it was taken as the gateway reckons, if the device had no time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_by_gateway: Option<String>,
    /// When the gateway stored it, RFC 3339.
    pub received: String,
    /// The device.
    pub device: String,
    /// Its number.
    pub seq: u64,
    /// Whether it was simulated.
    pub simulated: bool,
    /// `insecure link` or `insecure link, replayed`; absent: the link protected it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// What the device measures, and what became of each.
    pub quantities: Vec<QuantityView>,
    /// Its place among all that is stored, which only grows; where samples are read back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cursor: Option<u64>,
}

impl SampleView {
    /// The view of a sample; `dated`: when it was taken as the gateway reckons, if the device had no time.
    #[must_use]
    pub fn new(device: &str, received: UnixMillis, sample: &Sample, dated: Option<UnixMillis>) -> Self {
        Self {
            time: sample.taken.wall.map(rfc3339),
            time_by_gateway: dated.map(rfc3339),
            received: rfc3339(received),
            device: device.to_owned(),
            seq: sample.seq.0,
            simulated: sample.simulated,
            origin: sample.insecure_origin().map(|origin| origin.to_string()),
            quantities: sample.quantities.iter().map(QuantityView::new).collect(),
            cursor: None,
        }
    }

    /// When it was taken, as far as anybody knows.
    #[must_use]
    pub fn taken(&self) -> Option<&str> {
        self.time.as_deref().or(self.time_by_gateway.as_deref())
    }

    /// When it was taken, as far as that is known, in milliseconds since 1970.
    #[must_use]
    pub fn taken_ms(&self) -> Option<u64> {
        let taken = self.taken().unwrap_or(&self.received);
        // What no calendar has, as `rfc3339` says it.
        if let Some(wild) = taken.strip_suffix(" ms") {
            return wild.parse().ok();
        }
        crate::time::parsed(taken).map(|time| time.0)
    }
}

/// One quantity as scripts and screens see it: with a value, or with the reason why there is none.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(try_from = "QuantityFields")]
pub struct QuantityView {
    /// `MDC n` or `LOINC n`.
    pub code: String,
    /// Its name, or its code if it has none here.
    pub name: String,
    /// UCUM unit.
    pub unit: String,
    /// What became of it.
    #[serde(flatten)]
    #[schema(value_type = QuantityFields)]
    pub reading: ReadingView,
}

/// The same as it is read: at once, not by trying one form after the other. Screens read thousands a second.
#[derive(Deserialize, utoipa::ToSchema)]
struct QuantityFields {
    code: String,
    name: String,
    unit: String,
    reason: Option<String>,
    value: Option<f64>,
    text: Option<String>,
    label: Option<String>,
    plausible: Option<bool>,
    quality: Option<u8>,
    method: Option<String>,
    calibration: Option<u16>,
}

impl TryFrom<QuantityFields> for QuantityView {
    type Error = &'static str;

    fn try_from(fields: QuantityFields) -> Result<Self, Self::Error> {
        let QuantityFields { code, name, unit, reason, quality, .. } = fields;
        let reading = match reason {
            Some(reason) => ReadingView::NoReading { reason },
            None => ReadingView::Measured(MeasurementView {
                value: fields.value.ok_or("a quantity has a value or a reason")?,
                text: fields.text.unwrap_or_default(),
                label: fields.label,
                plausible: fields.plausible.unwrap_or(true),
                quality,
                method: fields.method.unwrap_or_default(),
                calibration: fields.calibration.unwrap_or_default(),
            }),
        };
        Ok(Self { code, name, unit, reading })
    }
}

/// No beat, as people must hear it.
pub const NO_BEAT: &str = "NO BEAT";

/// What became of a quantity.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum ReadingView {
    /// It was measured.
    Measured(MeasurementView),
    /// There is no value.
    NoReading {
        /// Why, such as `finger off`.
        reason: String,
    },
}

/// A value as scripts and screens see it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct MeasurementView {
    /// The value in the quantity's unit.
    pub value: f64,
    /// The value as it was sent, with all its digits.
    pub text: String,
    /// The name that a coded value stands for, such as `atrial fibrillation`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// False if it cannot be true; then it is shown as such and not believed.
    pub plausible: bool,
    /// How far it can be trusted, 0 to 100; absent: not assessed.
    pub quality: Option<u8>,
    /// How it was obtained, such as `ECG beats`.
    pub method: String,
    /// Version of the calibration behind it; 0 where none is needed.
    pub calibration: u16,
}

impl QuantityView {
    pub fn new(quantity: &Quantity) -> Self {
        let code = quantity.code.to_string();
        let rhythm = Rhythm::of(std::slice::from_ref(quantity)).transpose();
        Self {
            name: KnownQuantity::of(&quantity.code).map_or_else(|| code.clone(), |known| known.name.into()),
            code,
            unit: quantity.unit.clone(),
            reading: match rhythm.and(quantity.reading) {
                Ok(Measurement { value, quality, method, calibration }) => {
                    ReadingView::Measured(MeasurementView {
                        value: value.to_f64(),
                        text: value.to_string(),
                        label: rhythm.ok().flatten().map(|rhythm| rhythm.to_string()),
                        plausible: quantity.is_plausible(),
                        quality,
                        method: method.to_string(),
                        calibration,
                    })
                }
                Err(reason) => ReadingView::NoReading { reason: reason.to_string() },
            },
        }
    }

    /// Its value, if it has one.
    #[must_use]
    pub const fn measured(&self) -> Option<&MeasurementView> {
        match &self.reading {
            ReadingView::Measured(measured) => Some(measured),
            ReadingView::NoReading { .. } => None,
        }
    }

    /// The name of its value, if that is a code.
    pub(crate) fn label(&self) -> Option<&str> {
        self.measured()?.label.as_deref()
    }

    pub fn is_rhythm(&self, rhythm: Rhythm) -> bool {
        self.label().is_some_and(|label| label == rhythm.to_string())
    }

    /// Whether its value came over an insecure link.
    #[must_use]
    pub fn is_insecure(&self) -> bool {
        self.measured()
            .is_some_and(|measured| measured.method.starts_with(&Method::INSECURE_LINK.to_string()))
    }

    /// Why it has no value, as the device said it.
    #[must_use]
    pub fn reason(&self) -> Option<&str> {
        match &self.reading {
            ReadingView::Measured(_) => None,
            ReadingView::NoReading { reason } => Some(reason),
        }
    }

    /// Why it has no value, for people.
    #[must_use]
    pub fn why_not(&self) -> Option<&str> {
        /// Where the protocol's word is not a nurse's; the pages say the same.
        const PLAINLY: [(Reason, &str); 5] = [
            (Reason::NO_BEAT, NO_BEAT),
            (Reason::LEAD_OFF, "electrode off"),
            (Reason::LOW_PERFUSION, "weak pulse"),
            (Reason::MOTION, "moving"),
            (Reason::SATURATED, "sensor at its end"),
        ];
        let reason = self.reason()?;
        if self.name == KnownQuantity::RHYTHM.name && reason == Reason::LOW_PERFUSION.to_string() {
            return Some("heartbeat unconfirmed");
        }
        Some(PLAINLY.iter().find(|(known, _)| known.to_string() == reason).map_or(reason, |(_, said)| said))
    }

    /// `SpO2 97.6 %` or `SpO2 -- finger off`.
    #[must_use]
    pub fn said(&self) -> String {
        let Self { name, .. } = self;
        let Some(measured) = self.measured() else {
            return format!("{name} -- {}", self.why_not().unwrap_or_default());
        };
        if let Some(label) = &measured.label {
            return format!("{name}: {label}");
        }
        let doubt = if measured.plausible { "" } else { " (implausible)" };
        if *name == KnownQuantity::MOTION.name && measured.plausible {
            return format!("{name} {}", if measured.value < 0.5 { "still" } else { "moving" });
        }
        // Old devices send thousandths of a degree, which no thermometer of theirs knows.
        if self.unit == "Cel" && self.is_insecure() {
            return format!("{name} {:.1} °C{doubt}", measured.value);
        }
        let unit = match readable(&self.unit) {
            // A mere number.
            "1" => String::new(),
            unit => format!(" {unit}"),
        };
        format!("{name} {}{unit}{doubt}", measured.text)
    }
}

/// A UCUM unit as people write it.
pub fn readable(unit: &str) -> &str {
    match unit {
        "Cel" => "°C",
        "mm[Hg]" => "mmHg",
        "10*3/uL" => "10^9/L",
        unit => unit,
    }
}

/// How many millivolts 1 of a signal in this unit is.
pub fn millivolts(unit: &str) -> f64 {
    match unit {
        "V" => 1_000.0,
        "uV" => 0.001,
        "nV" => 0.000_001,
        _ => 1.0,
    }
}

/// A time as RFC 3339 in UTC, with milliseconds.
#[must_use]
pub fn rfc3339(time: UnixMillis) -> String {
    let millis = i64::try_from(time.0).unwrap_or(i64::MAX);
    Timestamp::from_millisecond(millis).map_or_else(|_| format!("{} ms", time.0), |t| format!("{t:.3}"))
}
