//! Polls the sensor drivers, feeds [`crate::dsp`] and produces one set of measurements per second.
//!
//! A failed sensor's readings become unavailable until it has been restarted. The caller supplies the buses,
//! [`polls`](Sensors::poll) at least every 100 ms and collects a [`Second`] every second. `quantities` converts that to
//! the wire format.

mod chip;
#[cfg(feature = "link")]
mod quantities;

use embedded_hal::{i2c::I2c, spi::SpiDevice};
use wearable_drivers::{
    Fault, Max30003, Max30102, Mpu6050, Tmp10x, max30003,
    max30102::{self, Light},
    mpu6050::{self, milli_g},
    tmp10x,
};

use self::chip::{Chip, FifoBatch};
#[cfg(feature = "link")]
pub use self::quantities::quantities;
use crate::dsp::{
    Monitor, Readings, Reason, SampleRates, Stream, UnsupportedRate, ecg::Electrodes, spo2::Calibration,
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::SensorError as Trouble;

/// Maximum time between polls, in milliseconds. The ECG's FIFO fills in 125 ms.
pub const POLL_MS: u32 = 100;
/// The number of reads needed to drain the motion sensor's full FIFO.
const MOTION_FIFO_READS: usize = 6;

/// Settings for all of a device's sensors.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Config {
    /// Settings for the optical pulse sensor.
    pub light: max30102::Config,
    /// Settings for the accelerometer.
    pub motion: mpu6050::Config,
    /// The motion sensor's address.
    pub motion_address: MotionAddress,
    /// Settings for the body thermometer.
    pub temperature: tmp10x::Config,
    /// Settings for the ECG front end, at up to 256 samples per second.
    pub ecg: max30003::Config,
}

/// How the motion sensor's pin AD0 is wired.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MotionAddress {
    /// AD0 is tied to ground.
    #[default]
    Low = mpu6050::ADDRESS as isize,
    /// AD0 is tied to the supply.
    High = mpu6050::ADDRESS_AD0_HIGH as isize,
}

/// The reason why a sensor delivers no samples.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
pub enum SensorError {
    /// The sensor has not been polled yet, or its first measurement is not ready.
    #[error("sensor starting")]
    Starting,
    /// The sensor cannot be read.
    #[error(transparent)]
    Fault(#[from] Fault),
    /// The sensor responds but delivers no samples.
    #[error(
        "the sensor responds but sends no samples; check its clock and power supply. It restarts automatically"
    )]
    Silent,
}

/// The status of each sensor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Health {
    /// Status of the MAX30102 optical sensor.
    pub light: Result<(), SensorError>,
    /// Status of the MPU-6050 accelerometer.
    pub motion: Result<(), SensorError>,
    /// Status of the `TMP10x` thermometer.
    pub temperature: Result<(), SensorError>,
    /// Status of the MAX30003 ECG front end.
    pub ecg: Result<(), SensorError>,
    /// The number of FIFO overflows across all sensors.
    pub overflows: u32,
}

/// A temperature in steps of 0.01 C.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Celsius(i16);

impl Celsius {
    /// Creates a temperature from hundredths of a degree: 3712 is 37.12 C.
    #[must_use]
    pub const fn from_hundredths(hundredths: i16) -> Self {
        Self(hundredths)
    }

    /// Hundredths of a degree: 3712 is 37.12 C.
    #[must_use]
    pub const fn hundredths(self) -> i16 {
        self.0
    }

    /// Converts from the drivers' unit of 1/16 degree, rounding to the nearest hundredth.
    #[must_use]
    pub fn from_sixteenths(sixteenths: i16) -> Self {
        let hundredths = (i32::from(sixteenths) * 25 + 2).div_euclid(4);
        Self(i16::try_from(hundredths).unwrap_or(if sixteenths < 0 { i16::MIN } else { i16::MAX }))
    }
}

/// All measurements available at the end of one second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Second {
    /// The vital signs from signal processing.
    pub readings: Readings,
    /// Body temperature.
    pub body: Result<Celsius, Reason>,
    /// Temperature of the processor.
    pub mcu: Result<Celsius, Reason>,
    /// Temperature of the motion sensor.
    pub imu: Result<Celsius, Reason>,
    /// The newest acceleration, x, y, z in mg.
    pub acceleration: Result<[i16; 3], Reason>,
    /// The latest infrared sample, in 18-bit counts.
    pub raw_pulse: Result<u32, Reason>,
}

/// The waveform samples read in one poll, oldest first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Waves<'a> {
    /// ECG samples in microvolts.
    pub ecg: &'a [i32],
    /// Red PPG samples, in 18-bit counts.
    pub red: &'a [i32],
    /// Infrared PPG samples, in 18-bit counts, paired with `red`.
    pub infrared: &'a [i32],
    /// Whether ECG samples were lost after this batch.
    pub ecg_gap: bool,
    /// Whether PPG samples were lost after this batch.
    pub light_gap: bool,
}

/// All sensors of a device and the signal processing behind them.
#[derive(Clone, Debug)]
pub struct Sensors {
    config: Config,
    monitor: Monitor,
    light: Chip,
    motion: Chip,
    temperature: Chip,
    ecg: Chip,
    /// Set at the start of each second, so that the next poll reads the temperatures and restarts failed sensors.
    fresh: bool,
    newest: LatestValues,
    microvolts: [i32; max30003::DEPTH],
    red: [i32; max30102::DEPTH],
    infrared: [i32; max30102::DEPTH],
}

/// The latest raw sensor values in the current second.
#[derive(Clone, Copy, Debug, Default)]
struct LatestValues {
    body: Option<Celsius>,
    imu: Option<Celsius>,
    acceleration: Option<[i16; 3]>,
    infrared: Option<u32>,
}

impl Sensors {
    /// Creates the sensor set. The chips are started by the first poll.
    ///
    /// # Errors
    /// [`UnsupportedRate`] if signal processing does not support a configured sample rate.
    pub fn new(config: Config, calibration: Calibration) -> Result<Self, UnsupportedRate> {
        let rates = SampleRates {
            ecg_hz: config.ecg.rate.hz(),
            ppg_hz: config.light.rate.hz(),
            acceleration_hz: config.motion.hz(),
            ..SampleRates::default()
        };
        Ok(Self {
            config,
            monitor: Monitor::new(rates, calibration)?,
            light: Chip::new(),
            motion: Chip::new(),
            temperature: Chip::new(),
            ecg: Chip::new(),
            fresh: true,
            newest: LatestValues::default(),
            microvolts: [0; max30003::DEPTH],
            red: [0; max30102::DEPTH],
            infrared: [0; max30102::DEPTH],
        })
    }

    /// Reads all buffered sensor samples. Once a second, it also reads the temperatures and restarts failed sensors.
    /// Blocks only for bus transfers: about 10 ms of I2C at 400 kHz.
    pub fn poll(&mut self, i2c: &mut impl I2c, spi: &mut impl SpiDevice) -> Waves<'_> {
        if core::mem::take(&mut self.fresh) {
            self.read_temperatures(i2c);
            self.start(i2c, spi);
        }
        let light = self.read_motion_and_light(i2c);
        let ecg = self.read_ecg(spi);
        Waves {
            ecg: self.microvolts.split_at(ecg.count).0,
            red: self.red.split_at(light.count).0,
            infrared: self.infrared.split_at(light.count).0,
            ecg_gap: ecg.gap,
            light_gap: light.gap,
        }
    }

    /// Ends the current second and returns its measurements. `mcu` is the processor's temperature, if the board
    /// measures it.
    pub fn second(&mut self, mcu: Option<Celsius>) -> Second {
        self.fresh = true;
        for (chip, stream) in [
            (&mut self.light, Stream::Ppg),
            (&mut self.motion, Stream::Acceleration),
            (&mut self.ecg, Stream::Ecg),
        ] {
            if chip.end_second() {
                self.monitor.interrupt(stream);
            }
        }
        let LatestValues { body, imu, acceleration, infrared } = core::mem::take(&mut self.newest);
        Second {
            readings: self.monitor.readings(),
            body: body.ok_or_else(|| self.temperature.reason()),
            mcu: mcu.ok_or(Reason::NoSignal),
            imu: imu.ok_or_else(|| self.motion.reason()),
            acceleration: acceleration.ok_or_else(|| self.motion.reason()),
            raw_pulse: infrared.ok_or_else(|| self.light.reason()),
        }
    }

    /// Returns the current status of each sensor.
    #[must_use]
    pub const fn health(&self) -> Health {
        Health {
            light: self.light.state(),
            motion: self.motion.state(),
            temperature: self.temperature.state(),
            ecg: self.ecg.state(),
            overflows: self.light.overflows() + self.motion.overflows() + self.ecg.overflows(),
        }
    }

    fn start(&mut self, i2c: &mut impl I2c, spi: &mut impl SpiDevice) {
        let Config { light, motion, temperature, ecg, .. } = self.config;
        self.light.start(|| Max30102::new(&mut *i2c).start(&light));
        let address = self.config.motion_address;
        self.motion.start(|| Mpu6050::new(&mut *i2c, address as u8).start(&motion));
        self.temperature.start(|| Tmp10x::new(i2c, temperature).start());
        self.ecg.start(|| Max30003::new(spi, ecg).start());
    }

    fn read_temperatures(&mut self, i2c: &mut impl I2c) {
        let Config { motion_address, temperature, .. } = self.config;
        let body = self.temperature.read(|| Tmp10x::new(&mut *i2c, temperature).temperature());
        self.newest.body = body.map(Celsius::from_sixteenths);
        let imu = self.motion.query(|| Mpu6050::new(i2c, motion_address as u8).temperature());
        self.newest.imu = imu.map(Celsius);
    }

    /// Reads acceleration and PPG samples, interleaving them so that each movement is processed before the PPG sample
    /// it disturbs.
    fn read_motion_and_light(&mut self, i2c: &mut impl I2c) -> FifoBatch {
        let mut lights = [Light::default(); max30102::DEPTH];
        let light = self.light.drain(|| Max30102::new(&mut *i2c).drain(&mut lights));
        let mut counts = [mpu6050::Counts::default(); mpu6050::SAMPLES_PER_READ];
        let mut motion = self.read_motion(i2c, &mut counts);
        let mut moves = counts.into_iter().take(motion.count);
        let places = self.red.iter_mut().zip(&mut self.infrared);
        for (at, (sample, place)) in lights.into_iter().zip(places).take(light.count).enumerate() {
            let until = |light_at: usize| light_at * motion.count / light.count;
            for counts in moves.by_ref().take(until(at + 1) - until(at)) {
                push_acceleration(&mut self.monitor, &mut self.newest, counts);
            }
            let [red, infrared] = [sample.red, sample.infrared].map(u32::cast_signed);
            (*place.0, *place.1) = (red, infrared);
            self.monitor.push_ppg(red, infrared);
            self.newest.infrared = Some(sample.infrared);
        }
        moves.for_each(|counts| push_acceleration(&mut self.monitor, &mut self.newest, counts));
        for _ in 1..MOTION_FIFO_READS {
            if motion.count < mpu6050::SAMPLES_PER_READ {
                break;
            }
            motion = self.read_motion(i2c, &mut counts);
            let more = counts.into_iter().take(motion.count);
            more.for_each(|counts| push_acceleration(&mut self.monitor, &mut self.newest, counts));
        }
        if light.gap {
            self.monitor.interrupt(Stream::Ppg);
        }
        light
    }

    fn read_motion(
        &mut self,
        i2c: &mut impl I2c,
        into: &mut [mpu6050::Counts; mpu6050::SAMPLES_PER_READ],
    ) -> FifoBatch {
        let address = self.config.motion_address;
        let taken = self.motion.drain(|| Mpu6050::new(i2c, address as u8).drain(into));
        if taken.gap {
            self.monitor.interrupt(Stream::Acceleration);
        }
        taken
    }

    fn read_ecg(&mut self, spi: &mut impl SpiDevice) -> FifoBatch {
        let config = self.config.ecg;
        let mut leads_off = false;
        let taken = self.ecg.drain(|| {
            let ecg = Max30003::new(spi, config).drain(&mut self.microvolts)?;
            leads_off = ecg.leads_off;
            Ok(ecg.drained)
        });
        self.monitor.set_electrodes(if leads_off { Electrodes::Off } else { Electrodes::On });
        for microvolt in self.microvolts.iter().take(taken.count).copied() {
            // The ADC clips far below the input limit of `dsp`, so map clipped samples to that limit.
            let is_railed = microvolt.abs() >= config.gain.reach();
            self.monitor.push_ecg(if is_railed { microvolt.signum() * i32::MAX } else { microvolt });
        }
        if taken.gap {
            self.monitor.interrupt(Stream::Ecg);
        }
        taken
    }
}

fn push_acceleration(monitor: &mut Monitor, newest: &mut LatestValues, counts: mpu6050::Counts) {
    let acceleration = counts.map(milli_g);
    monitor.push_acceleration(acceleration.map(i32::from));
    newest.acceleration = Some(acceleration);
}

#[cfg(test)]
mod tests;
