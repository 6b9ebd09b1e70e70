//! Converts one second's measurements to protocol quantities, with their units, methods and reasons for missing values.

use alloc::{vec, vec::Vec};

use protocol::{
    reading::{Measurement, Method, Reason},
    rhythm::Rhythm,
    vitals::{Decimal, KnownQuantity, Quantity},
};

use super::{Celsius, Second};
use crate::dsp::{self, motion::Motion};

/// Converts one second's measurements to quantities, most important first. Each has a value or the reason why it is
/// missing. The rhythm comes last, preceded by its rate if it has one.
#[must_use]
pub fn quantities(second: &Second) -> Vec<Quantity> {
    use KnownQuantity as Known;
    let readings = &second.readings;
    let acceleration = |known: Known, axis: usize| {
        direct(known, second.acceleration.map(|axes| axes.get(axis).copied().unwrap_or(0).into()), -3)
    };
    let finding = readings.rhythm.map(finding);
    let mut all = vec![
        measured(Known::HEART_RATE, readings.heart_rate, -1, |rate| rate.tenths()),
        measured(Known::PULSE_RATE, readings.pulse_rate, -1, |rate| rate.tenths()),
        measured(Known::SPO2, readings.spo2, -1, |saturation| saturation.tenths()),
        measured(Known::RESPIRATION, readings.respiration, -1, |rate| rate.tenths()),
        celsius(Known::SKIN_TEMPERATURE, second.body),
        measured(Known::PERFUSION_INDEX, readings.perfusion, -2, |index| index.hundredths()),
        motion(readings.motion, second.acceleration),
        measured(Known::SDNN, readings.variability, -1, |variability| variability.sdnn),
        measured(Known::RMSSD, readings.variability, -1, |variability| variability.rmssd),
        signal(Known::ECG_QUALITY, readings.ecg_quality, readings.heart_rate),
        signal(Known::PPG_QUALITY, readings.ppg_quality, readings.pulse_rate),
        celsius(Known::MCU_TEMPERATURE, second.mcu),
        celsius(Known::IMU_TEMPERATURE, second.imu),
        acceleration(Known::ACCELERATION_X, 0),
        acceleration(Known::ACCELERATION_Y, 1),
        acceleration(Known::ACCELERATION_Z, 2),
        direct(Known::RAW_PULSE, second.raw_pulse.map(u32::cast_signed), 0),
        direct(Known::RHYTHM, finding.map(|(rhythm, _)| rhythm.0.into()), 0),
    ];
    if let Ok((_, Some(rate))) = finding {
        // Grow the vector by one element only, because the default doubling would waste a board's small heap.
        all.reserve_exact(1);
        all.insert(all.len() - 1, direct(Known::RHYTHM_RATE, Ok(rate.tenths().into()), -1));
    }
    all
}

const fn finding(rhythm: dsp::Rhythm) -> (Rhythm, Option<dsp::Rate>) {
    match rhythm {
        dsp::Rhythm::NoFinding => (Rhythm::NO_FINDING, None),
        dsp::Rhythm::AtrialFibrillation => (Rhythm::ATRIAL_FIBRILLATION, None),
        dsp::Rhythm::Tachycardia(rate) => (Rhythm::TACHYCARDIA, Some(rate)),
        dsp::Rhythm::Bradycardia(rate) => (Rhythm::BRADYCARDIA, Some(rate)),
        dsp::Rhythm::Pause => (Rhythm::PAUSE, None),
        dsp::Rhythm::PulseLost => (Rhythm::PULSE_LOST, None),
        dsp::Rhythm::VentricularTachycardia(rate) => (Rhythm::VENTRICULAR_TACHYCARDIA, Some(rate)),
        dsp::Rhythm::Pulseless => (Rhythm::PULSELESS, None),
        dsp::Rhythm::SustainedVt(rate) => (Rhythm::SUSTAINED_VT, Some(rate)),
        dsp::Rhythm::Asystole => (Rhythm::ASYSTOLE, None),
        dsp::Rhythm::VentricularFibrillation => (Rhythm::VENTRICULAR_FIBRILLATION, None),
    }
}

fn celsius(known: KnownQuantity, reading: Result<Celsius, dsp::Reason>) -> Quantity {
    direct(known, reading.map(|celsius| celsius.hundredths().into()), -2)
}

/// Builds a quantity from a direct sensor reading.
fn direct(known: KnownQuantity, reading: Result<i32, dsp::Reason>, exponent: i8) -> Quantity {
    match reading {
        Ok(mantissa) => known.measured(mantissa, exponent),
        Err(why) => known.reading(Err(reason(why))),
    }
}

fn measured<T: Copy>(
    known: KnownQuantity,
    reading: dsp::Reading<T>,
    exponent: i8,
    mantissa: impl Fn(T) -> u16,
) -> Quantity {
    known.reading(match reading {
        Ok(measured) => Ok(Measurement {
            value: Decimal { mantissa: mantissa(measured.value).into(), exponent },
            quality: Some(measured.quality.percent()),
            method: method(measured.method),
            calibration: measured.calibration,
        }),
        Err(why) => Err(reason(why)),
    })
}

/// Builds a quantity without a quality score, as used for motion and signal quality.
fn unassessed(known: KnownQuantity, mantissa: i32, method: Method) -> Quantity {
    let value = Decimal { mantissa, exponent: 0 };
    known.reading(Ok(Measurement { value, quality: None, method, calibration: 0 }))
}

/// Builds the motion quantity. An unknown state reports the accelerometer's error, or else that it is settling.
fn motion(state: Motion, acceleration: Result<[i16; 3], dsp::Reason>) -> Quantity {
    let moving = match state {
        Motion::Unknown => {
            return KnownQuantity::MOTION.reading(Err(acceleration.err().map_or(Reason::SETTLING, reason)));
        }
        Motion::Still => 0,
        Motion::Moving => 1,
    };
    unassessed(KnownQuantity::MOTION, moving, Method::ACCELERATION)
}

/// Builds a signal quality quantity. If it is missing, it reuses the rate's reason, except that `NoBeat` becomes
/// settling because it is a clinical finding.
fn signal<T: Copy>(known: KnownQuantity, quality: Option<dsp::Quality>, rate: dsp::Reading<T>) -> Quantity {
    match quality {
        Some(quality) => unassessed(known, quality.percent().into(), Method::SIGNAL_INDEX),
        None => known.reading(Err(match rate {
            Ok(_) | Err(dsp::Reason::NoBeat) => Reason::SETTLING,
            Err(why) => reason(why),
        })),
    }
}

const fn method(method: dsp::Method) -> Method {
    match method {
        dsp::Method::EcgBeats => Method::ECG_BEATS,
        dsp::Method::PulsePeriod => Method::PULSE_PERIOD,
        dsp::Method::PulseSpectrum => Method::PULSE_SPECTRUM,
        dsp::Method::RatioOfRatios => Method::RATIO_OF_RATIOS,
        dsp::Method::PulseAmplitude => Method::PULSE_AMPLITUDE,
        dsp::Method::PulseModulation => Method::PULSE_MODULATION,
        dsp::Method::Impedance => Method::IMPEDANCE,
    }
}

const fn reason(reason: dsp::Reason) -> Reason {
    match reason {
        dsp::Reason::Settling => Reason::SETTLING,
        dsp::Reason::LowQuality => Reason::LOW_QUALITY,
        dsp::Reason::Motion => Reason::MOTION,
        dsp::Reason::Saturated => Reason::SATURATED,
        dsp::Reason::FingerOff => Reason::FINGER_OFF,
        dsp::Reason::LeadOff => Reason::LEAD_OFF,
        dsp::Reason::LowPerfusion => Reason::LOW_PERFUSION,
        dsp::Reason::NoBeat => Reason::NO_BEAT,
        dsp::Reason::NoSignal => Reason::NO_SIGNAL,
    }
}
