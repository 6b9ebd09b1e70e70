//! Tests of readings and health reports when sensors are missing, fail or recover.

use embedded_hal::{i2c, spi};
use std::vec::Vec;

use super::*;

/// A mock I2C bus with an optional TMP105, as on the emulated board. Absent chips do not acknowledge.
#[derive(Default)]
struct Bus {
    thermometer: Option<Thermometer>,
    sleeper: Option<StalledMotionSensor>,
    held: bool,
}

/// A mock MPU-6050 that responds but takes no samples, as after a brownout.
#[derive(Default)]
struct StalledMotionSensor {
    register: u8,
    starts: u32,
}

impl StalledMotionSensor {
    fn answer(&mut self, operation: &mut i2c::Operation<'_>) {
        match operation {
            i2c::Operation::Write([register, values @ ..]) => {
                self.register = *register;
                self.starts += u32::from(*register == 0x6b && !values.is_empty());
            }
            i2c::Operation::Read(bytes) => bytes.fill(if self.register == 0x75 { 0x68 } else { 0 }),
            i2c::Operation::Write([]) => panic!("no register"),
        }
    }
}

struct Thermometer {
    pointer: u8,
    settings: u8,
    word: u16,
}

impl Thermometer {
    const fn at(sixteenths: u16) -> Self {
        Self { pointer: 0, settings: 0, word: sixteenths << 4 }
    }
}

impl i2c::ErrorType for Bus {
    type Error = i2c::ErrorKind;
}

impl I2c for Bus {
    fn transaction(
        &mut self,
        address: u8,
        operations: &mut [i2c::Operation<'_>],
    ) -> Result<(), i2c::ErrorKind> {
        if self.held {
            return Err(i2c::ErrorKind::Bus);
        }
        if let Some(sleeper) = self.sleeper.as_mut().filter(|_| address == 0x68) {
            operations.iter_mut().for_each(|operation| sleeper.answer(operation));
            return Ok(());
        }
        let nack = i2c::ErrorKind::NoAcknowledge(i2c::NoAcknowledgeSource::Address);
        let chip = self.thermometer.as_mut().filter(|_| address == 0x49).ok_or(nack)?;
        assert_eq!(operations.len(), 1, "a repeated start, which the emulated controller does not have");
        match &mut operations[0] {
            i2c::Operation::Write([pointer, settings @ ..]) => {
                chip.pointer = *pointer;
                chip.settings = settings.first().copied().unwrap_or(chip.settings);
            }
            i2c::Operation::Read(bytes) if chip.pointer == 0 => {
                bytes.copy_from_slice(&chip.word.to_be_bytes());
            }
            i2c::Operation::Read(bytes) => bytes.fill(chip.settings),
            i2c::Operation::Write([]) => panic!("no pointer"),
        }
        Ok(())
    }
}

/// A mock SPI bus with no chip attached.
struct FloatingSpi;

impl spi::ErrorType for FloatingSpi {
    type Error = spi::ErrorKind;
}

impl SpiDevice for FloatingSpi {
    fn transaction(&mut self, operations: &mut [spi::Operation<'_, u8>]) -> Result<(), spi::ErrorKind> {
        for operation in operations {
            if let spi::Operation::Read(bytes) = operation {
                bytes.fill(0xff);
            }
        }
        Ok(())
    }
}

fn sensors() -> Sensors {
    Sensors::new(Config::default(), Calibration::V1).unwrap()
}

fn seconds(sensors: &mut Sensors, bus: &mut Bus, count: usize) -> Vec<Second> {
    let mut second = || {
        for _ in 0..10 {
            assert_eq!(
                sensors.poll(bus, &mut FloatingSpi),
                Waves { ecg_gap: true, light_gap: true, ..Waves::default() }
            );
        }
        sensors.second(None)
    };
    (0..count).map(|_| second()).collect()
}

#[test]
fn missing_sensors_report_no_signal() {
    let mut sensors = sensors();
    let second = seconds(&mut sensors, &mut Bus::default(), 5)[4];
    let Readings { heart_rate, variability, pulse_rate, spo2, perfusion, respiration, .. } = second.readings;
    let none = Err(Reason::NoSignal);
    assert_eq!(heart_rate.map(|_| ()), none);
    assert_eq!(variability.map(|_| ()), none);
    assert_eq!(pulse_rate.map(|_| ()), none);
    assert_eq!(spo2.map(|_| ()), none);
    assert_eq!(perfusion.map(|_| ()), none);
    assert_eq!(respiration.map(|_| ()), none);
    assert_eq!(
        (second.body, second.mcu, second.imu),
        (Err(Reason::NoSignal), Err(Reason::NoSignal), Err(Reason::NoSignal))
    );
    assert_eq!((second.acceleration, second.raw_pulse), (Err(Reason::NoSignal), Err(Reason::NoSignal)));
    let absent = Err(SensorError::Fault(Fault::Absent));
    let expected = Health { light: absent, motion: absent, temperature: absent, ecg: absent, overflows: 0 };
    assert_eq!(sensors.health(), expected);
}

#[test]
fn thermometer_is_read_each_second_and_recovers() {
    let mut sensors = sensors();
    let mut bus = Bus { thermometer: Some(Thermometer::at(38 * 16 + 8)), ..Bus::default() };
    let warm = Ok(Celsius::from_hundredths(3850));
    let body = |seconds: Vec<Second>| seconds.into_iter().map(|second| second.body).collect::<Vec<_>>();
    assert_eq!(body(seconds(&mut sensors, &mut bus, 3)), [Err(Reason::Settling), warm, warm]);
    assert_eq!(sensors.health().temperature, Ok(()));
    bus.held = true;
    assert_eq!(body(seconds(&mut sensors, &mut bus, 2)), [Err(Reason::NoSignal); 2]);
    let held = Err(SensorError::Fault(Fault::I2c(i2c::ErrorKind::Bus)));
    assert_eq!(sensors.health().temperature, held);
    bus.held = false;
    assert_eq!(body(seconds(&mut sensors, &mut bus, 2)), [Err(Reason::Settling), warm]);
    bus.thermometer = None;
    assert_eq!(body(seconds(&mut sensors, &mut bus, 1)), [Err(Reason::NoSignal)]);
}

#[test]
fn sensor_without_samples_is_restarted() {
    let mut chip = Chip::new();
    let mut starts = 0;
    for _ in 0..9 {
        chip.start(|| {
            starts += 1;
            Ok(())
        });
        chip.drain(|| Ok(wearable_drivers::Drained::default()));
        chip.end_second();
    }
    assert_eq!((starts, chip.state()), (3, Err(SensorError::Silent)));
}

#[test]
fn motion_sensor_reporting_only_temperature_is_restarted() {
    let mut sensors = sensors();
    let mut bus = Bus { sleeper: Some(StalledMotionSensor::default()), ..Bus::default() };
    let last = seconds(&mut sensors, &mut bus, 9)[8];
    assert_eq!(bus.sleeper.unwrap().starts, 3);
    assert_eq!(sensors.health().motion, Err(SensorError::Silent));
    assert_eq!(last.acceleration, Err(Reason::NoSignal));
}

#[test]
fn sixteenths_round_to_nearest_hundredth() {
    let table = [(0, 0), (1, 6), (2, 13), (3, 19), (-1, -6), (-2, -12), (592, 3700), (-880, -5500)];
    for (sixteenths, hundredths) in table {
        assert_eq!(Celsius::from_sixteenths(sixteenths).hundredths(), hundredths, "{sixteenths}");
    }
}

#[test]
fn unsupported_sample_rate_is_rejected() {
    let ecg = max30003::Config { rate: max30003::SampleRate::Sps512, ..max30003::Config::default() };
    let refused = Sensors::new(Config { ecg, ..Config::default() }, Calibration::V1);
    assert_eq!(refused.unwrap_err().hz, 512);
}

#[cfg(feature = "link")]
mod wire_format {
    use protocol::{
        reading::{Method as Means, Reason as Why},
        vitals::{KnownQuantity, Quantity},
    };

    use super::*;
    use crate::dsp::{Measurement, Method, Quality, motion::Motion};

    fn find_quantity(quantities: &[Quantity], known: KnownQuantity) -> Quantity {
        let found = quantities.iter().find(|quantity| quantity.code == known.code).unwrap();
        assert_eq!(found.unit, known.unit);
        found.clone()
    }

    fn absent() -> Second {
        sensors().second(None)
    }

    #[test]
    fn missing_quantities_carry_a_reason() {
        let all = quantities(&absent());
        assert_eq!(all.len(), 18);
        assert!(all.iter().all(|quantity| quantity.reading == Err(Why::NO_SIGNAL)), "{all:?}");
    }

    #[test]
    fn quantities_use_correct_units() {
        let celsius = |hundredths| Ok(Celsius::from_hundredths(hundredths));
        let measured = |value, method, calibration| {
            Ok(Measurement { value, quality: Quality::clamped(80), method, calibration, delay_ms: 4000 })
        };
        let mut second = Second {
            body: celsius(3712),
            mcu: celsius(4001),
            imu: celsius(-5),
            acceleration: Ok([-20, 7, 1003]),
            raw_pulse: Ok(90_000),
            ..absent()
        };
        let rate = crate::dsp::Rate::clamped(723, 0..=3000);
        second.readings.heart_rate = measured(rate, Method::EcgBeats, 0);
        second.readings.motion = Motion::Still;
        second.readings.pulse_rate = Err(Reason::FingerOff);
        let all = quantities(&second);
        let value = |known| find_quantity(&all, known).reading.unwrap().value.to_f64();
        assert_eq!(value(KnownQuantity::SKIN_TEMPERATURE), 37.12);
        assert_eq!(value(KnownQuantity::MCU_TEMPERATURE), 40.01);
        assert_eq!(value(KnownQuantity::IMU_TEMPERATURE), -0.05);
        assert_eq!(value(KnownQuantity::ACCELERATION_X), -0.02);
        assert_eq!(value(KnownQuantity::ACCELERATION_Y), 0.007);
        assert_eq!(value(KnownQuantity::ACCELERATION_Z), 1.003);
        assert_eq!(value(KnownQuantity::RAW_PULSE), 90_000.0);
        assert_eq!(value(KnownQuantity::MOTION), 0.0);
        assert_eq!(value(KnownQuantity::HEART_RATE), 72.3);
        let heart = find_quantity(&all, KnownQuantity::HEART_RATE).reading.unwrap();
        assert_eq!((heart.method, heart.quality, heart.calibration), (Means::ECG_BEATS, Some(80), 0));
        let body = find_quantity(&all, KnownQuantity::SKIN_TEMPERATURE).reading.unwrap();
        assert_eq!((body.quality, body.method), (None, Means::DIRECT));
        let quality = |known| find_quantity(&all, known).reading;
        assert_eq!(quality(KnownQuantity::ECG_QUALITY), Err(Why::SETTLING));
        assert_eq!(quality(KnownQuantity::PPG_QUALITY), Err(Why::FINGER_OFF));
    }

    #[test]
    fn the_rhythm_comes_last_after_its_rate() {
        let mut second = absent();
        second.readings.rhythm =
            Ok(crate::dsp::Rhythm::SustainedVt(crate::dsp::Rate::clamped(1725, 0..=3000)));
        let expected = [
            KnownQuantity::RHYTHM_RATE.measured(1725, -1),
            protocol::rhythm::Rhythm::SUSTAINED_VT.quantity(),
        ];
        assert!(quantities(&second).ends_with(&expected));
    }

    #[test]
    fn unknown_motion_reports_settling_or_no_signal() {
        let settling = Second { acceleration: Ok([0, 0, 1000]), ..absent() };
        let motion = |second: &Second| find_quantity(&quantities(second), KnownQuantity::MOTION).reading;
        assert_eq!([motion(&settling), motion(&absent())], [Err(Why::SETTLING), Err(Why::NO_SIGNAL)]);
    }
}
