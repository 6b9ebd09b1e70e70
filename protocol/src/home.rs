//! Home readings: the values that a patient confirms in their app, and the gateway's reply with what is stored, what is
//! due and which values are dangerous.

use alloc::{collections::BTreeMap, vec::Vec};
use core::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use crate::{
    codec,
    consult::Private,
    error::Fault,
    id::{DeviceId, PatientId},
    opcode::Opcode,
    reading::{Measurement, Method},
    time::UnixMillis,
    vitals::{Decimal, KnownQuantity, Quantity},
};

/// The most readings that may wait for the gateway's confirmation.
pub const MAX_READINGS: usize = 100;

/// The device id under which a patient's home readings are stored. It stays the same when their phone is replaced.
#[must_use]
pub fn source(patient: &PatientId) -> DeviceId {
    let hash = crypto::sha256("home readings", &[patient.as_str().as_bytes()]);
    DeviceId::from_random(hash.first_chunk().copied().unwrap_or_default())
}

/// A measurement that a plan can ask for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// Blood pressure.
    Pressure,
    /// Pulse or heart rate.
    Pulse,
    /// Oxygen saturation.
    Spo2,
    /// Body temperature.
    Temperature,
    /// Body weight.
    Weight,
}

impl Kind {
    /// All kinds, in display order.
    pub const ALL: [Self; 5] = [Self::Pressure, Self::Pulse, Self::Spo2, Self::Temperature, Self::Weight];

    /// The value that every such measurement has.
    #[must_use]
    pub const fn field(self) -> Field {
        match self {
            Self::Pressure => Field::Systolic,
            Self::Pulse => Field::Pulse,
            Self::Spo2 => Field::Spo2,
            Self::Temperature => Field::Temperature,
            Self::Weight => Field::Weight,
        }
    }

    /// The name for staff.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Pressure => "blood pressure",
            other => other.field().quantity().name,
        }
    }
}

/// One number of a reading.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Field {
    /// Systolic pressure in mmHg.
    Systolic,
    /// Diastolic pressure in mmHg.
    Diastolic,
    /// Mean arterial pressure in mmHg.
    Mean,
    /// Pulse per minute.
    Pulse,
    /// Oxygen saturation in percent.
    Spo2,
    /// Body temperature in °C.
    Temperature,
    /// Body weight in kg.
    Weight,
}

impl Field {
    /// The quantity as which the value is stored.
    #[must_use]
    pub const fn quantity(self) -> KnownQuantity {
        match self {
            Self::Systolic => KnownQuantity::SYSTOLIC,
            Self::Diastolic => KnownQuantity::DIASTOLIC,
            Self::Mean => KnownQuantity::MEAN_PRESSURE,
            Self::Pulse => KnownQuantity::PULSE_RATE,
            Self::Spo2 => KnownQuantity::SPO2,
            Self::Temperature => KnownQuantity::BODY_TEMPERATURE,
            Self::Weight => KnownQuantity::WEIGHT,
        }
    }

    /// The accepted values, in hundredths. They include those of a dying patient.
    #[must_use]
    pub const fn range(self) -> RangeInclusive<u16> {
        match self {
            Self::Systolic => 3_000..=35_000,
            Self::Diastolic | Self::Mean | Self::Pulse => 1_000..=35_000,
            Self::Spo2 => 2_000..=10_000,
            Self::Temperature => 2_000..=4_700,
            Self::Weight => 100..=50_000,
        }
    }
}

/// The numbers of one reading, in hundredths of their units.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Values(pub BTreeMap<Field, u16>);

impl Values {
    /// The first value that is impossible, alone or beside the systolic pressure.
    #[must_use]
    pub fn impossible(&self) -> Option<Field> {
        let is_impossible = |(field, value): &(&Field, &u16)| {
            let is_lower = matches!(field, Field::Diastolic | Field::Mean);
            !field.range().contains(value) || is_lower && self.0.get(&Field::Systolic) <= Some(value)
        };
        self.0.iter().find(is_impossible).map(|(field, _)| *field)
    }

    /// The values, and the estimated mean pressure if none was measured, because the default limits use it.
    fn with_mean(&self) -> impl Iterator<Item = (Field, u16)> {
        let get = |field| self.0.get(&field).map(|value| value / 100);
        let both = get(Field::Systolic).zip(get(Field::Diastolic)).filter(|_| get(Field::Mean).is_none());
        let mean = both.map(|(upper, lower)| [upper, lower, lower, 1].into_iter().sum::<u16>() / 3);
        let given = self.0.iter().map(|(field, value)| (*field, *value));
        given.chain(mean.map(|mean| (Field::Mean, mean.saturating_mul(100))))
    }
}

/// A reading that the patient has confirmed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HomeReading {
    /// A random number, by which the gateway recognises a resent reading.
    pub id: u32,
    /// The time since the measurement, so that a constant error of the phone's clock does not matter.
    pub age_ms: u64,
    /// A second estimate, in case the phone's clock has changed since. `None` if the app has never had the gateway's time.
    pub dated: Option<Dated>,
    /// Whether the patient typed the values. Otherwise a device sent them.
    pub is_typed: bool,
    /// The measured values.
    pub values: Values,
}

/// An older estimate is probably from before the gateway's own clock was corrected.
const OLDEST_ESTIMATE_MS: u64 = 7 * 86_400_000;

/// A reading's time on the gateway's clock, calculated from the app's last contact before the patient confirmed it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dated {
    /// The earliest possible time.
    pub earliest: UnixMillis,
    /// The time if the phone's clock did not change between the contact and the reading.
    pub estimate: UnixMillis,
}

impl HomeReading {
    /// When the reading was taken. If the phone's clock has changed, one of its two times is right. If both are
    /// possible, an abnormal reading gets the later and a normal one the earlier, so that the doubt hides no danger.
    #[must_use]
    pub fn taken(&self, now: UnixMillis, is_abnormal: bool) -> UnixMillis {
        let by_age = UnixMillis(now.0.saturating_sub(self.age_ms));
        let possible = self.dated.and_then(|Dated { earliest, estimate }| {
            let estimate = Some(estimate).filter(|time| now.0.saturating_sub(time.0) <= OLDEST_ESTIMATE_MS);
            let times = estimate.into_iter().chain([by_age]).filter(|time| (earliest..=now).contains(time));
            if is_abnormal { times.max() } else { times.min() }
        });
        possible.unwrap_or(by_age)
    }

    /// The quantities to store, or `None` if there are none or one is impossible.
    #[must_use]
    pub fn quantities(&self) -> Option<Vec<Quantity>> {
        let Self { values, is_typed, .. } = self;
        let own = if *is_typed { Method::TYPED_BY_PATIENT } else { Method::HOME_DEVICE };
        let quantity = |(field, hundredths): (Field, u16)| {
            let (mantissa, exponent) = match hundredths {
                whole if whole % 100 == 0 => (whole / 100, 0),
                tenths if tenths % 10 == 0 => (tenths / 10, -1),
                _ => (hundredths, -2),
            };
            let method = if values.0.contains_key(&field) { own } else { Method::CALCULATED };
            let value = Decimal { mantissa: mantissa.into(), exponent };
            field.quantity().reading(Ok(Measurement { value, quality: None, method, calibration: 0 }))
        };
        (!values.0.is_empty() && values.impossible().is_none())
            .then(|| values.with_mean().map(quantity).collect())
    }
}

/// Body of HOME from the patient: all readings that the gateway has not confirmed. An empty list asks for the status.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Upload(pub Vec<HomeReading>);

impl Upload {
    /// Encodes the message's body.
    #[must_use]
    pub fn encode(&self) -> Private {
        Private(codec::encode(self))
    }

    /// Decodes the message's body.
    ///
    /// # Errors
    /// If it is malformed, or has more than [`MAX_READINGS`] readings.
    pub fn decode(body: &Private) -> Result<Self, Fault> {
        let upload: Self = codec::decode(&body.0).map_err(|_| Fault::PeerMalformed(Opcode::Home))?;
        if upload.0.len() > MAX_READINGS {
            Err(Fault::PeerLimit("at most 100 home readings"))
        } else {
            Ok(upload)
        }
    }
}

/// The next planned measurement of one kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Due {
    /// The time from which a reading counts.
    pub opens: UnixMillis,
    /// The time after which it is overdue.
    pub by: UnixMillis,
}

/// The lowest and highest value in tenths, where there is such a limit.
pub type Bounds = [Option<i32>; 2];

/// How a reading compares with the patient's alarm limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// It raises an alarm.
    Abnormal,
    /// It raises a high-priority alarm.
    Dangerous,
}

/// Body of HOME from the gateway.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HomeStatus {
    /// The ids of the latest readings that are committed.
    pub stored: Vec<u32>,
    /// The measurement plan's next times.
    pub due: BTreeMap<Kind, Due>,
    /// The bounds beyond which a value is abnormal, and dangerous. With them, the app can warn while it is offline.
    pub limits: BTreeMap<Field, [Bounds; 2]>,
    /// When the patient was admitted. A loaned device's earlier records are another person's.
    pub admitted: Option<UnixMillis>,
}

impl HomeStatus {
    /// Encodes the message's body.
    #[must_use]
    pub fn encode(&self) -> Private {
        Private(codec::encode(self))
    }

    /// Decodes the message's body, or returns `None` if it is malformed.
    #[must_use]
    pub fn decode(body: &Private) -> Option<Self> {
        codec::decode(&body.0).ok()
    }

    /// The severity of the worst value, or `None` if all are within their limits.
    #[must_use]
    pub fn severity(&self, values: &Values) -> Option<Severity> {
        let severity = |(field, hundredths): (Field, u16)| {
            let value = i32::from(hundredths.saturating_add(5) / 10);
            let is_beyond = |[low, high]: &Bounds| {
                low.is_some_and(|low| value < low) || high.is_some_and(|high| value > high)
            };
            let grades = self.limits.get(&field)?.iter().zip([Severity::Abnormal, Severity::Dangerous]);
            grades.filter(|(bounds, _)| is_beyond(bounds)).map(|(_, grade)| grade).max()
        };
        values.with_mean().filter_map(severity).max()
    }
}
