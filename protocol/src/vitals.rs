//! The wire format of vitals. A batch contains samples, and a sample contains quantities, each with a code, unit and
//! reading. Unknown quantity codes are preserved. Clinical interpretation is left to the ward.

use alloc::{string::String, vec::Vec};
use core::fmt;

use crypto::sha256;
use serde::{Deserialize, Serialize};

use crate::{
    codec,
    error::Fault,
    id::{BootId, Seq},
    opcode::Opcode,
    reading::{Measurement, Method, Reason},
    time::UnixMillis,
};

/// The maximum number of samples in a batch.
pub const MAX_SAMPLES: usize = 64;
/// The maximum number of quantities in a sample.
pub const MAX_QUANTITIES: usize = 32;
/// The maximum length of a unit or LOINC code, in bytes.
pub const MAX_TEXT: usize = 24;

/// The standard code that identifies a measured quantity.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Code {
    /// ISO/IEEE 11073-10101, context-free code (partition x 65536 + term).
    Mdc(u32),
    /// A LOINC observation code, or a [local](Code::local) one.
    Loinc(String),
}

impl Code {
    /// A sender's own code. It is marked with a prefix that no LOINC code has, and shortened to fit.
    #[must_use]
    pub fn local(name: &str) -> Self {
        Self::Loinc("x-".chars().chain(name.chars().filter(char::is_ascii_graphic)).take(MAX_TEXT).collect())
    }

    /// The name of a [local](Self::local) code.
    #[must_use]
    pub fn local_name(&self) -> Option<&str> {
        match self {
            Self::Mdc(_) => None,
            Self::Loinc(code) => code.strip_prefix("x-"),
        }
    }
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Mdc(code) => write!(f, "MDC {code}"),
            Self::Loinc(code) => match self.local_name() {
                Some(name) => write!(f, "local {name}"),
                None => write!(f, "LOINC {code}"),
            },
        }
    }
}

/// A decimal number: `mantissa` x 10^`exponent`. No rounding happens between a sensor and the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Decimal {
    /// The significant digits, as a signed integer.
    pub mantissa: i32,
    /// The power of ten, from -9 to 9.
    pub exponent: i8,
}

impl Decimal {
    /// Converts to the nearest floating-point number, for display and comparison.
    #[must_use]
    pub fn to_f64(self) -> f64 {
        let power = (0..self.exponent.unsigned_abs()).fold(1.0, |power, _| power * 10.0);
        let mantissa = f64::from(self.mantissa);
        if self.exponent < 0 { mantissa / power } else { mantissa * power }
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digits = usize::from(self.exponent.min(0).unsigned_abs());
        write!(f, "{:.digits$}", self.to_f64())
    }
}

/// A measured quantity, such as heart rate, with its unit and reading.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Quantity {
    /// The code that identifies the quantity.
    pub code: Code,
    /// The UCUM unit, such as `/min`, `%` or `Cel`.
    pub unit: String,
    /// The measured value, or the reason why there is none.
    pub reading: Result<Measurement, Reason>,
}

/// The code of a built-in quantity, in a form usable in constants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KnownCode {
    /// An ISO/IEEE 11073 code, like [`Code::Mdc`].
    Mdc(u32),
    /// A LOINC code, like [`Code::Loinc`].
    Loinc(&'static str),
}

impl From<KnownCode> for Code {
    fn from(code: KnownCode) -> Self {
        match code {
            KnownCode::Mdc(code) => Self::Mdc(code),
            KnownCode::Loinc(code) => Self::Loinc(code.into()),
        }
    }
}

impl PartialEq<KnownCode> for Code {
    fn eq(&self, known: &KnownCode) -> bool {
        match (self, known) {
            (Self::Mdc(code), KnownCode::Mdc(known)) => code == known,
            (Self::Loinc(code), KnownCode::Loinc(known)) => code == known,
            _ => false,
        }
    }
}

/// The definition of a built-in quantity.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct KnownQuantity {
    /// The code that identifies the quantity.
    pub code: KnownCode,
    /// The quantity's display name.
    pub name: &'static str,
    /// UCUM unit.
    pub unit: &'static str,
    /// Physiologically possible values, including those of a dying patient. A value outside them is flagged.
    pub plausible: Option<(f64, f64)>,
}

macro_rules! known {
    ($($(#[$doc:meta])* $constant:ident = $system:ident $code:expr, $name:literal, $unit:literal, $plausible:expr;)+) => {
        impl KnownQuantity {
            $($(#[$doc])* pub const $constant: Self =
                Self { code: KnownCode::$system($code), name: $name, unit: $unit, plausible: $plausible };)+

            /// All built-in quantities.
            pub const ALL: &[Self] = &[$(Self::$constant),+];
        }
    };
}

/// The first code in the private range of MDC partition 2 (ISO/IEEE 11073-10101, from 0xF000), used for quantities that
/// have no standard term.
const MDC_PRIVATE: u32 = (2 << 16) + 0xf000;

known! {
    /// Heart rate from the ECG (MDC_ECG_HEART_RATE).
    HEART_RATE = Mdc 147_842, "heart rate", "/min", Some((1.0, 400.0));
    /// Pulse rate from the oximeter (MDC_PULS_OXIM_PULS_RATE).
    PULSE_RATE = Mdc 149_530, "pulse rate", "/min", Some((1.0, 400.0));
    /// Oxygen saturation from the oximeter (MDC_PULS_OXIM_SAT_O2).
    SPO2 = Mdc 150_456, "SpO2", "%", Some((1.0, 100.0));
    /// Perfusion index: the AC to DC ratio of the oximeter's infrared signal (`MDC_BLD_PERF_INDEX`).
    PERFUSION_INDEX = Mdc 150_488, "perfusion index", "%", None;
    /// Respiration rate (MDC_TTHOR_RESP_RATE).
    RESPIRATION = Mdc 151_562, "respiration", "/min", Some((0.0, 200.0));
    /// Standard deviation of the intervals between normal beats (LOINC: R-R interval.standard deviation).
    SDNN = Loinc "80404-7", "SDNN", "ms", None;
    /// Root mean square of the differences of successive intervals between normal beats.
    RMSSD = Mdc MDC_PRIVATE + 7, "RMSSD", "ms", None;
    /// Body temperature (MDC_TEMP_BODY).
    BODY_TEMPERATURE = Mdc 150_364, "body temperature", "Cel", Some((10.0, 47.0));
    /// Skin temperature under the sensor (`MDC_TEMP_SKIN`). Older wearables report it as body temperature.
    SKIN_TEMPERATURE = Mdc 150_388, "skin temperature", "Cel", Some((25.0, 45.0));
    /// Whether the wearer moves: 0 still, 1 moving.
    MOTION = Mdc MDC_PRIVATE + 8, "motion", "{0:still,1:moving}", Some((0.0, 1.0));
    /// ECG signal quality, 0 to 100.
    ECG_QUALITY = Mdc MDC_PRIVATE + 9, "ECG quality", "%", Some((0.0, 100.0));
    /// Optical pulse (PPG) signal quality, 0 to 100.
    PPG_QUALITY = Mdc MDC_PRIVATE + 10, "PPG quality", "%", Some((0.0, 100.0));
    /// Temperature of the device's processor.
    MCU_TEMPERATURE = Mdc MDC_PRIVATE + 1, "MCU temperature", "Cel", None;
    /// Temperature of the motion sensor.
    IMU_TEMPERATURE = Mdc MDC_PRIVATE + 2, "IMU temperature", "Cel", None;
    /// Acceleration along x, gravity included.
    ACCELERATION_X = Mdc MDC_PRIVATE + 3, "acceleration x", "[g]", None;
    /// Acceleration along y, gravity included.
    ACCELERATION_Y = Mdc MDC_PRIVATE + 4, "acceleration y", "[g]", None;
    /// Acceleration along z, gravity included.
    ACCELERATION_Z = Mdc MDC_PRIVATE + 5, "acceleration z", "[g]", None;
    /// The pulse sensor's latest raw infrared reading, as an 18-bit count. Older wearables send a voltage, in `V`.
    RAW_PULSE = Mdc MDC_PRIVATE + 6, "raw pulse", "1", None;
    /// The wearer called for help on the device. Present only in the sample triggered by the call.
    CALL_FOR_HELP = Mdc MDC_PRIVATE + 11, "call for help", "1", None;
    /// Systolic blood pressure (`MDC_PRESS_BLD_NONINV_SYS`).
    SYSTOLIC = Mdc 150_021, "systolic pressure", "mm[Hg]", None;
    /// Diastolic blood pressure (`MDC_PRESS_BLD_NONINV_DIA`).
    DIASTOLIC = Mdc 150_022, "diastolic pressure", "mm[Hg]", None;
    /// Mean arterial pressure (`MDC_PRESS_BLD_NONINV_MEAN`).
    MEAN_PRESSURE = Mdc 150_023, "mean pressure", "mm[Hg]", None;
    /// End-tidal carbon dioxide (`MDC_CONC_AWAY_CO2_ET`).
    ETCO2 = Mdc 151_708, "EtCO2", "mm[Hg]", None;
    /// Fraction of inspired oxygen.
    FIO2 = Loinc "3150-0", "FiO2", "%", Some((15.0, 100.0));
    /// White blood cell count.
    WHITE_CELLS = Loinc "6690-2", "white cells", "10*3/uL", None;
    /// Lactate in serum or plasma.
    LACTATE = Loinc "2524-7", "lactate", "mmol/L", None;
    /// Blood glucose.
    GLUCOSE = Loinc "2339-0", "glucose", "mg/dL", None;
    /// How unusual a sample's combination of values is, from 0 to 1. The gateway calculates this score, and it triggers
    /// no alarms.
    ANOMALY_SCORE = Mdc MDC_PRIVATE + 12, "anomaly score", "1", Some((0.0, 1.0));
    /// The finding of the device's rhythm analysis, as the number of a [`Rhythm`](crate::rhythm::Rhythm).
    RHYTHM = Mdc MDC_PRIVATE + 13, "rhythm", "1", None;
    /// The rate of the beats that make up a bradycardia or tachycardia; only in samples with such a finding.
    RHYTHM_RATE = Mdc MDC_PRIVATE + 14, "rhythm rate", "/min", None;
    /// Body weight (`MDC_MASS_BODY_ACTUAL`).
    WEIGHT = Mdc 188_736, "weight", "kg", Some((0.2, 650.0));
}

impl KnownQuantity {
    /// Looks up the built-in quantity with this code.
    #[must_use]
    pub fn of(code: &Code) -> Option<&'static Self> {
        Self::ALL.iter().find(|known| *code == known.code)
    }

    /// Creates a quantity of this kind with the given reading.
    #[must_use]
    pub fn reading(&self, reading: Result<Measurement, Reason>) -> Quantity {
        Quantity { code: self.code.into(), unit: self.unit.into(), reading }
    }

    /// Creates a directly measured quantity with the value `mantissa` x 10^`exponent`.
    #[must_use]
    pub fn measured(&self, mantissa: i32, exponent: i8) -> Quantity {
        let value = Decimal { mantissa, exponent };
        self.reading(Ok(Measurement { value, quality: None, method: Method::DIRECT, calibration: 0 }))
    }
}

impl Quantity {
    /// Whether the value is physiologically possible. Unknown quantities and missing values count as plausible.
    #[must_use]
    pub fn is_plausible(&self) -> bool {
        let range = KnownQuantity::of(&self.code).and_then(|known| known.plausible);
        self.reading.ok().zip(range).is_none_or(|(Measurement { value, method, .. }, (low, high))| {
            let value = value.to_f64();
            // Accept extreme rates and SpO2 from monitors and legacy devices, whose formats can signal cardiac or
            // respiratory arrest only through the number.
            (low..=high).contains(&value)
                || matches!(method, Method::MONITOR | Method::INSECURE_LINK)
                    && value >= 0.0
                    && (self.unit == "/min" || self.code == KnownQuantity::SPO2.code && value <= high)
        })
    }
}

/// When a sample was taken. A device that does not know the time omits `wall` instead of guessing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SampleTime {
    /// Milliseconds since the device's reset.
    pub since_boot_ms: u64,
    /// The wall-clock time, if an authenticated gateway has provided it since the last reset.
    pub wall: Option<UnixMillis>,
}

/// The quantities that a wearable measured at one time.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Sample {
    /// The sample's sequence number.
    pub seq: Seq,
    /// The device boot during which the sample was taken.
    pub boot: BootId,
    /// When the sample was taken.
    pub taken: SampleTime,
    /// Whether the sample was generated or played from a recording instead of measured.
    pub simulated: bool,
    /// One entry for each quantity that the device measures, with a value or the reason why it has none.
    pub quantities: Vec<Quantity>,
}

impl Sample {
    /// Returns the method that marks this sample as received over an insecure link, if any.
    #[must_use]
    pub fn insecure_origin(&self) -> Option<Method> {
        self.methods().find(|method| method.is_insecure())
    }

    /// Returns the method that marks this sample as reported by the patient, if any.
    #[must_use]
    pub fn patient_origin(&self) -> Option<Method> {
        self.methods().find(|method| method.is_from_patient())
    }

    fn methods(&self) -> impl Iterator<Item = Method> {
        self.quantities.iter().filter_map(|quantity| Some(quantity.reading.ok()?.method))
    }
}

/// A batch of samples. It cannot be deserialised directly, so received data must pass through [`UnverifiedBatch`]:
/// ```compile_fail,E0277
/// fn read_from_wire<T: serde::de::DeserializeOwned>() {}
/// read_from_wire::<vitalward_protocol::vitals::VitalsBatch>();
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct VitalsBatch {
    /// The hash of the device's previous batch, or zeros for its first. Batches thus form an auditable hash chain.
    pub previous: [u8; 32],
    /// The samples, in ascending order of sequence number.
    pub samples: Vec<Sample>,
}

impl VitalsBatch {
    /// The batch's hash, which the next batch includes as `previous`.
    #[must_use]
    pub fn hash(&self) -> [u8; 32] {
        sha256("batch", &[&self.encode()])
    }

    /// Encodes the batch as the body of VITALS.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        codec::encode(self)
    }

    /// The sequence number of the batch's last sample.
    #[must_use]
    pub fn last(&self) -> Option<Seq> {
        self.samples.last().map(|sample| sample.seq)
    }
}

/// A received batch whose limits have not been checked yet.
#[derive(Debug)]
pub struct UnverifiedBatch(WireBatch);

#[derive(Debug, Deserialize)]
struct WireBatch {
    previous: [u8; 32],
    samples: Vec<Sample>,
}

impl UnverifiedBatch {
    pub(crate) const fn new(previous: [u8; 32], samples: Vec<Sample>) -> Self {
        Self(WireBatch { previous, samples })
    }

    /// Wraps one sample for validation. A device uses this before storing a sample, because the gateway would never
    /// accept an invalid one.
    #[must_use]
    pub fn of(sample: Sample) -> Self {
        Self(WireBatch { previous: [0; 32], samples: [sample].into() })
    }

    /// Decodes the body of a VITALS frame.
    ///
    /// # Errors
    /// [`Fault::Mistake`] if the body is malformed.
    pub fn decode(body: &[u8]) -> Result<Self, Fault> {
        codec::read(Opcode::Vitals, body).map(Self)
    }

    /// Checks the batch against the protocol's limits.
    ///
    /// # Errors
    /// [`Fault::PeerLimit`] naming the limit.
    pub fn verify(self) -> Result<VitalsBatch, Fault> {
        let Self(WireBatch { previous, samples }) = self;
        let limit = |kept: bool, name| if kept { Ok(()) } else { Err(Fault::PeerLimit(name)) };
        limit(!samples.is_empty() && samples.len() <= MAX_SAMPLES, "1 to 64 samples in a batch")?;
        let growing = samples.iter().zip(samples.iter().skip(1)).all(|(a, b)| a.seq < b.seq);
        limit(growing, "sample numbers grow")?;
        for sample in &samples {
            limit(sample.quantities.len() <= MAX_QUANTITIES, "at most 32 quantities in a sample")?;
            for (at, quantity) in sample.quantities.iter().enumerate() {
                let is_new = sample.quantities.iter().take(at).all(|other| other.code != quantity.code);
                limit(is_new, "each quantity once in a sample")?;
                let code_fits = !matches!(&quantity.code, Code::Loinc(code) if !is_short_text(code));
                limit(
                    code_fits && is_short_text(&quantity.unit),
                    "codes and units have 1 to 24 printable characters",
                )?;
                if let Ok(measured) = &quantity.reading {
                    limit(measured.value.exponent.unsigned_abs() <= 9, "decimal exponents are -9 to 9")?;
                    limit(measured.quality.is_none_or(|quality| quality <= 100), "quality is 0 to 100")?;
                }
            }
        }
        Ok(VitalsBatch { previous, samples })
    }
}

/// Whether a unit or code has an allowed length and only visible ASCII characters.
pub(crate) fn is_short_text(text: &str) -> bool {
    (1..=MAX_TEXT).contains(&text.len()) && text.chars().all(|c| c.is_ascii_graphic())
}

#[cfg(test)]
mod tests {
    use alloc::{string::ToString, vec};

    use super::*;

    fn sample(seq: u64) -> Sample {
        Sample {
            seq: Seq(seq),
            boot: BootId(1),
            taken: SampleTime { since_boot_ms: 1_000, wall: None },
            simulated: true,
            quantities: vec![
                KnownQuantity::HEART_RATE.measured(72, 0),
                KnownQuantity::SPO2.measured(975, -1),
            ],
        }
    }

    fn nameless(term: u32) -> Quantity {
        Quantity { code: Code::Mdc(term), ..KnownQuantity::SPO2.measured(1, 0) }
    }

    fn of_quality(quality: u8) -> Measurement {
        let value = Decimal { mantissa: 975, exponent: -1 };
        Measurement { value, quality: Some(quality), method: Method::RATIO_OF_RATIOS, calibration: 3 }
    }

    fn received(samples: Vec<Sample>) -> Result<VitalsBatch, Fault> {
        let body = VitalsBatch { previous: [0; 32], samples }.encode();
        UnverifiedBatch::decode(&body)?.verify()
    }

    #[test]
    fn valid_batch_round_trips() {
        let samples = vec![sample(7), sample(8)];
        assert_eq!(received(samples.clone()).unwrap().samples, samples);
    }

    #[test]
    fn batch_limits_are_enforced() {
        let bad_unit = |unit: &str| {
            let mut one = sample(1);
            one.quantities[0].unit = unit.into();
            vec![one]
        };
        let refused = [
            vec![],
            (0..65).map(sample).collect(),
            vec![sample(8), sample(8)],
            vec![sample(8), sample(7)],
            vec![Sample { quantities: (0..33).map(nameless).collect(), ..sample(1) }],
            vec![Sample { quantities: vec![nameless(1), nameless(2), nameless(1)], ..sample(1) }],
            vec![Sample { quantities: vec![KnownQuantity::SPO2.measured(1, 10)], ..sample(1) }],
            vec![Sample { quantities: vec![KnownQuantity::SPO2.reading(Ok(of_quality(101)))], ..sample(1) }],
            bad_unit(""),
            bad_unit("a b"),
            bad_unit(&"x".repeat(25)),
        ];
        for samples in refused {
            assert!(matches!(received(samples), Err(Fault::PeerLimit(_))));
        }
        let kept = Sample { quantities: (0..32).map(nameless).collect(), ..sample(1) };
        assert!(received(vec![kept]).is_ok());
    }

    #[test]
    fn quality_method_and_missing_reason_round_trip() {
        let quantities = vec![
            KnownQuantity::SPO2.reading(Ok(of_quality(100))),
            KnownQuantity::HEART_RATE.reading(Err(Reason::NO_BEAT)),
            KnownQuantity::BODY_TEMPERATURE.measured(3683, -2),
        ];
        let batch = received(vec![Sample { quantities: quantities.clone(), ..sample(1) }]).unwrap();
        assert_eq!(batch.samples[0].quantities, quantities);
    }

    #[test]
    fn unknown_codes_round_trip() {
        let value = Decimal { mantissa: 11, exponent: -1 };
        let measured = Measurement { value, quality: Some(0), method: Method(255), calibration: u16::MAX };
        let potassium =
            |reading| Quantity { code: Code::Loinc("2823-3".into()), unit: "mmol/L".into(), reading };
        for unknown in [potassium(Ok(measured)), potassium(Err(Reason(255)))] {
            assert!(unknown.is_plausible());
            let batch = received(vec![Sample { quantities: vec![unknown.clone()], ..sample(1) }]).unwrap();
            assert_eq!(batch.samples[0].quantities, [unknown]);
        }
    }

    #[test]
    fn known_quantities_are_found_by_their_code() {
        for known in KnownQuantity::ALL {
            assert_eq!(KnownQuantity::of(&known.code.into()), Some(known));
        }
        assert_eq!(KnownQuantity::of(&Code::Mdc(80_404)), None);
    }

    #[test]
    fn decimal_display_preserves_precision() {
        assert_eq!(Decimal { mantissa: 370, exponent: -1 }.to_string(), "37.0");
        assert_eq!(Decimal { mantissa: -105, exponent: -2 }.to_string(), "-1.05");
        assert_eq!(Decimal { mantissa: 72, exponent: 0 }.to_string(), "72");
    }

    #[test]
    fn impossible_values_are_flagged_as_implausible() {
        assert!(KnownQuantity::SPO2.measured(84, 0).is_plausible());
        assert!(!KnownQuantity::SPO2.measured(101, 0).is_plausible());
        assert!(!KnownQuantity::HEART_RATE.measured(0, 0).is_plausible());
        assert!(KnownQuantity::HEART_RATE.reading(Err(Reason::NO_BEAT)).is_plausible());
    }
}
