//! Events published to subscribers: stdout, consoles and waiting commands. They comprise each [`JournalEvent`] as well
//! as live samples and waveforms.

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

/// An event published to subscribers. It serialises to one line of JSON.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum WardEvent {
    /// The gateway is accepting connections.
    Listening {
        /// Address of the patients' port.
        patients: String,
        /// Address of the wearables' port.
        wearables: String,
        /// The doctor's id.
        doctor: String,
        /// The unique id of this gateway installation.
        gateway: String,
        /// The data directory.
        data_dir: String,
        /// The local URL of the web interface.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        web: Option<String>,
        /// Address of the port for legacy devices, if enabled.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        legacy: Option<String>,
        /// Address of the port for `/metrics` and `/health`, if there is one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        metrics: Option<String>,
    },
    /// A batch of a patient's samples was stored.
    Vitals {
        /// The patient's id.
        patient: String,
        /// The device that took the samples.
        device: String,
        /// The newest sample of the batch.
        sample: SampleView,
        /// The number of samples in the batch.
        count: usize,
    },
    /// Samples of a requested live waveform. They are not stored.
    Waveform {
        /// The device that sent the waveform.
        device: String,
        /// The signal's name.
        signal: String,
        /// The device's boot id.
        boot: String,
        /// The index of the first sample, counted since the device booted.
        first: u64,
        /// When the first sample was taken, in RFC 3339; absent if the device's clock was not set.
        time: Option<String>,
        /// Samples per second.
        rate_hz: f64,
        /// The factor that converts a raw sample to `unit`.
        scale: f64,
        /// UCUM unit.
        unit: String,
        /// Whether the waveform is simulated.
        simulated: bool,
        /// `insecure link` or `insecure link, replayed`; absent if the link was secure.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        origin: Option<String>,
        /// The raw samples; empty if the device does not provide this signal.
        samples: Vec<i32>,
    },
    /// A snapshot of the ward, for screens.
    Picture(Latest<WardSnapshot>),
    /// Some beds of the next snapshot. A large ward's snapshot is sent in parts, so that it does not delay alarms.
    Beds(Latest<Beds>),
    /// The open alarms, sent to screens as soon as one changes.
    Alarms(AlarmList),
    /// Events were dropped because the subscriber read too slowly. Screens may also miss receipts while another screen lags.
    LinesLost {
        /// The number of dropped events.
        count: u64,
    },
    /// An event that is also recorded in the journal.
    #[serde(untagged)]
    Happened(JournalEvent),
}

/// A snapshot of the ward's current state.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct WardSnapshot {
    /// The gateway's status.
    pub status: Status,
    /// The beds, without their last samples. In transit, this omits the beds already sent in earlier parts.
    pub patients: Vec<PatientView>,
    /// The number of beds sent in earlier parts.
    #[serde(default)]
    pub before: usize,
    /// All wearables.
    pub wearables: Vec<WearableView>,
    /// All open alarms.
    #[serde(default)]
    pub calls: AlarmList,
}

/// One part of a ward snapshot.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Beds {
    /// The number of beds sent in earlier parts.
    pub before: usize,
    /// The beds in this part, without their last samples.
    pub patients: Vec<PatientView>,
}

/// A snapshot, or part of one, queued for a screen. A newer snapshot discards one that a slow screen has not read.
#[derive(Debug, Clone)]
pub enum Latest<T> {
    /// The gateway's weak reference, which expires when there is a newer snapshot.
    Passing(Weak<T>),
    /// The receiving screen's own copy.
    Taken(Arc<T>),
}

impl<T: Clone> Latest<T> {
    pub fn passing(picture: &Arc<T>) -> Self {
        Self::Passing(Arc::downgrade(picture))
    }

    /// The snapshot, unless it has been superseded.
    #[must_use]
    pub fn get(&self) -> Option<Arc<T>> {
        match self {
            Self::Passing(picture) => picture.upgrade(),
            Self::Taken(picture) => Some(Arc::clone(picture)),
        }
    }

    /// Takes ownership of the snapshot, unless it has been superseded.
    #[must_use]
    pub fn take(self) -> Option<T> {
        let picture = self.get();
        drop(self);
        picture.map(Arc::unwrap_or_clone)
    }
}

impl<T: Clone + Serialize> Serialize for Latest<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.get()
            .ok_or_else(|| S::Error::custom("a newer snapshot has superseded this one"))?
            .serialize(serializer)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Latest<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        T::deserialize(deserializer).map(|picture| Self::Taken(Arc::new(picture)))
    }
}

/// Reassembles a snapshot from its parts. An incomplete snapshot is dropped, so that no patient appears to have left.
#[derive(Debug, Default)]
pub struct SnapshotAssembler(Vec<PatientView>);

impl SnapshotAssembler {
    /// Buffers snapshot parts and returns the snapshot once it is complete. Other events pass through.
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
                    // A screen that has lost beds may have lost an alarm list too.
                    return Some(WardEvent::Alarms(picture.calls));
                }
                picture.patients.splice(..0, beds);
                Some(WardEvent::Picture(Latest::Taken(Arc::new(picture))))
            }
            other => Some(other),
        }
    }
}

impl WardEvent {
    /// Parses an event from a line of JSON.
    ///
    /// # Errors
    /// If the line is not an event that this version knows.
    pub fn of_line(line: &str) -> serde_json::Result<Self> {
        /// The prefix of a snapshot line. Snapshots are large, so they bypass tagged deserialisation, which would copy
        /// them.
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
    fn from(event: JournalEvent) -> Self {
        Self::Happened(event)
    }
}

/// A stored sample as scripts and screens see it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct SampleView {
    /// When the sample was taken, in RFC 3339; absent if the device's clock was not set.
    pub time: Option<String>,
    /// The gateway's estimate of when the sample was taken, if the device's clock was not set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_by_gateway: Option<String>,
    /// When the gateway stored the sample, in RFC 3339.
    pub received: String,
    /// The device that took the sample.
    pub device: String,
    /// The sample's sequence number on the device.
    pub seq: u64,
    /// Whether the sample is simulated.
    pub simulated: bool,
    /// `insecure link` or `insecure link, replayed`; absent if the link was secure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// Each quantity that the device measures, with its value or the reason why it has none.
    pub quantities: Vec<QuantityView>,
    /// In the sample stream, the quantities of a sample that was taken from the wrong patient. `quantities` is then empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub entered_in_error: Vec<QuantityView>,
    /// The sample's increasing position in the store, for paging. Present only when stored samples are read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cursor: Option<u64>,
}

impl SampleView {
    /// The sample's origin for exports: an insecure link, how the patient reported it, or an arterial line.
    pub fn exported_origin(&self) -> Option<String> {
        self.origin.clone().or_else(|| {
            let methods = || self.quantities.iter().filter_map(|one| Some(&one.measured()?.method));
            Method::ALL
                .iter()
                .filter(|known| known.is_from_patient() || **known == Method::ARTERIAL_LINE)
                .map(ToString::to_string)
                .find(|known| methods().any(|method| method == known))
        })
    }

    /// Creates the view of a sample. `dated` is the gateway's estimate of its time, if the device supplied none.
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
            entered_in_error: Vec::new(),
            cursor: None,
        }
    }

    /// When the sample was taken, according to the device or else the gateway's estimate.
    #[must_use]
    pub fn taken(&self) -> Option<&str> {
        self.time.as_deref().or(self.time_by_gateway.as_deref())
    }

    /// When the sample was taken, or else received, in milliseconds since 1970.
    #[must_use]
    pub fn taken_ms(&self) -> Option<u64> {
        let taken = self.taken().unwrap_or(&self.received);
        // `rfc3339` writes an out-of-range time as a number of milliseconds.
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
    /// The quantity's code: `MDC n` or `LOINC n`.
    pub code: String,
    /// The quantity's name, or its code if the gateway does not know the name.
    pub name: String,
    /// UCUM unit.
    pub unit: String,
    /// The value, or the reason why there is none.
    #[serde(flatten)]
    #[schema(value_type = QuantityFields)]
    pub reading: ReadingView,
}

/// A quantity's fields in flat form. This parses faster than an untagged enum; screens read thousands a second.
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
                value: fields
                    .value
                    .ok_or("a quantity must have a value, or a reason why the value is missing")?,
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

/// The label shown when the ECG detects no beat.
pub const NO_BEAT: &str = "NO BEAT";

/// The result of measuring a quantity.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum ReadingView {
    /// A value was measured.
    Measured(MeasurementView),
    /// There is no value.
    NoReading {
        /// Why there is no value, such as `finger off`.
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
    /// False if the value is physiologically implausible. Screens then mark it as doubtful.
    pub plausible: bool,
    /// Signal quality from 0 to 100; absent if not assessed.
    pub quality: Option<u8>,
    /// The measurement method, such as `ECG beats`.
    pub method: String,
    /// The version of the calibration applied; 0 if none is needed.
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

    /// The measured value, if there is one.
    #[must_use]
    pub const fn measured(&self) -> Option<&MeasurementView> {
        match &self.reading {
            ReadingView::Measured(measured) => Some(measured),
            ReadingView::NoReading { .. } => None,
        }
    }

    /// The name of a coded value, such as a rhythm.
    pub(crate) fn label(&self) -> Option<&str> {
        self.measured()?.label.as_deref()
    }

    pub fn is_rhythm(&self, rhythm: Rhythm) -> bool {
        self.label().is_some_and(|label| label == rhythm.to_string())
    }

    /// Whether the value arrived over an insecure link.
    #[must_use]
    pub fn is_insecure(&self) -> bool {
        self.measured()
            .is_some_and(|measured| measured.method.starts_with(&Method::INSECURE_LINK.to_string()))
    }

    /// The device's reason for a missing value, as the protocol names it.
    #[must_use]
    pub fn reason(&self) -> Option<&str> {
        match &self.reading {
            ReadingView::Measured(_) => None,
            ReadingView::NoReading { reason } => Some(reason),
        }
    }

    /// The reason for a missing value, worded for staff.
    #[must_use]
    pub fn why_not(&self) -> Option<&str> {
        /// Clinical wording for the protocol's technical reasons. Must match the web interface.
        const CLINICAL_WORDING: [(Reason, &str); 5] = [
            (Reason::NO_BEAT, NO_BEAT),
            (Reason::LEAD_OFF, "lead off"),
            (Reason::LOW_PERFUSION, "weak or no pulse"),
            (Reason::MOTION, "moving"),
            (Reason::SATURATED, "sensor saturated"),
        ];
        let reason = self.reason()?;
        if self.name == KnownQuantity::RHYTHM.name && reason == Reason::LOW_PERFUSION.to_string() {
            return Some("heartbeat unconfirmed");
        }
        Some(
            CLINICAL_WORDING
                .iter()
                .find(|(known, _)| known.to_string() == reason)
                .map_or(reason, |(_, text)| text),
        )
    }

    /// Formats the quantity for display: `SpO2 97.6 %` or `SpO2 -- finger off`.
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
        // Legacy devices send thousandths of a degree, which exceeds their thermometers' accuracy.
        if self.unit == "Cel" && self.is_insecure() {
            return format!("{name} {:.1} °C{doubt}", measured.value);
        }
        let unit = match readable(&self.unit) {
            // The UCUM unit `1` means dimensionless.
            "1" => String::new(),
            unit => format!(" {unit}"),
        };
        format!("{name} {}{unit}{doubt}", measured.text)
    }
}

/// Converts a UCUM unit to its usual display form.
pub fn readable(unit: &str) -> &str {
    match unit {
        "Cel" => "°C",
        "mm[Hg]" => "mmHg",
        "10*3/uL" => "10^9/L",
        unit => unit,
    }
}

/// The factor that converts a value in `unit` to millivolts.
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
