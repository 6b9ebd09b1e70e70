//! Simulated sensor chips, which expose signals through the registers and FIFOs that the firmware's drivers read.
//!
//! This module provides the buses, fault injection and resampling. The chips are the drivers'
//! [`models`](wearable_drivers::models). [`SensorRig`] feeds [`Signals`] to the chips, and the firmware's [`Sensors`] read
//! them as on a real board. The output is deterministic.
//!
//! The ECG is resampled to 256 Hz and the PPG to 100 Hz by linear interpolation, which adds a delay of one input
//! sample.

mod bus;
mod resample;
#[cfg(test)]
mod tests;

use wearable_core::{
    dsp::{UnsupportedRate, ecg::Electrodes, spo2::Calibration},
    sensing::{Config, Health, Second, Sensors, Waves},
};

use self::{
    bus::{SimI2cBus, SimSpiDevice},
    resample::Resampler,
};
use crate::{act::Sensor, recording::Signals};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::SensorRig as Bench;

/// Sensor polls per second.
const POLLS: usize = 10;

/// Injected sensor faults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Faults {
    /// The optical sensor does not respond.
    pub optical: bool,
    /// The motion sensor does not respond.
    pub motion: bool,
    /// The thermometer does not respond.
    pub temperature: bool,
    /// The ECG front end does not respond.
    pub ecg: bool,
    /// The firmware polls only once per second, so the PPG and ECG FIFOs overflow.
    pub late: bool,
    /// An I2C line is held low, so the optical, motion and temperature sensors cannot be read.
    pub stuck: bool,
}

impl Faults {
    /// Returns the sensors that are not responding.
    pub fn mute(self) -> impl Iterator<Item = Sensor> {
        let Self { optical, motion, temperature, ecg, .. } = self;
        let all = Sensor::ALL.into_iter().zip([optical, motion, temperature, ecg]);
        all.filter_map(|(sensor, is_mute)| is_mute.then_some(sensor))
    }

    /// Makes a sensor stop or resume responding.
    pub const fn nack(&mut self, sensor: Sensor, on: bool) {
        *match sensor {
            Sensor::Optical => &mut self.optical,
            Sensor::Motion => &mut self.motion,
            Sensor::Temperature => &mut self.temperature,
            Sensor::Ecg => &mut self.ecg,
        } = on;
    }
}

/// One second of sensor data as read by the firmware.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sensed {
    /// The firmware's measurements for this second.
    pub second: Second,
    /// The status of each sensor.
    pub health: Health,
    /// ECG samples in microvolts, at 256 Hz.
    pub ecg: Vec<i32>,
    /// Red PPG samples in ADC counts, at 100 Hz.
    pub red: Vec<i32>,
    /// Infrared PPG samples in ADC counts, at 100 Hz.
    pub infrared: Vec<i32>,
}

/// The simulated sensor chips and buses, with the firmware that reads them.
#[derive(Clone, Debug)]
pub struct SensorRig {
    /// The faults to inject from the next second on.
    pub faults: Faults,
    /// Boxed to keep its 10 KB out of the futures that own the simulation.
    sensors: Box<Sensors>,
    wires: SimI2cBus,
    line: SimSpiDevice,
    ecg: Resampler<1>,
    light: Resampler<2>,
    motion: Resampler<3>,
}

impl SensorRig {
    /// Creates freshly powered sensors for input signals at these sample rates.
    ///
    /// # Errors
    /// [`UnsupportedRate`], which does not occur with the default sensor configuration.
    pub fn new(ecg_hz: u16, ppg_hz: u16, acceleration_hz: u16) -> Result<Self, UnsupportedRate> {
        let mut bench = Self {
            faults: Faults::default(),
            sensors: Box::new(Sensors::new(Config::default(), Calibration::V1)?),
            wires: SimI2cBus::default(),
            line: SimSpiDevice::default(),
            ecg: Resampler::new(ecg_hz),
            light: Resampler::new(ppg_hz),
            motion: Resampler::new(acceleration_hz),
        };
        bench.poll();
        Ok(bench)
    }

    /// Feeds one second of signals through the chips and returns what the firmware read.
    pub fn next_second(&mut self, signals: &Signals) -> Sensed {
        (self.wires.faults, self.line.is_open) = (self.faults, self.faults.ecg);
        let temperatures = signals.temperatures;
        self.wires.thermometer.feel(temperatures.body.hundredths());
        self.wires.motion.warm(temperatures.imu.hundredths());
        self.line.chip.set_leads_off(signals.electrodes == Electrodes::Off);
        self.ecg.load(signals.ecg.iter().map(|microvolt| [*microvolt]));
        self.light.load(signals.light.iter().copied());
        self.motion
            .load(signals.acceleration.iter().map(|motion| [motion.x, motion.y, motion.z].map(i32::from)));
        let (mut ecg, mut red, mut infrared) = (Vec::new(), Vec::new(), Vec::new());
        for step in 0..POLLS {
            self.feed_chips(step);
            if self.faults.late && step + 1 < POLLS {
                continue;
            }
            let waves = self.poll();
            ecg.extend_from_slice(waves.ecg);
            red.extend_from_slice(waves.red);
            infrared.extend_from_slice(waves.infrared);
        }
        let second = self.sensors.second(Some(temperatures.mcu));
        Sensed { second, health: self.sensors.health(), ecg, red, infrared }
    }

    /// Feeds a tenth of a second of samples to the chips.
    fn feed_chips(&mut self, step: usize) {
        for [microvolt] in self.ecg.part(self.line.chip.hz(), step, POLLS) {
            self.line.chip.convert(microvolt);
        }
        for counts in self.light.part(self.wires.light.hz(), step, POLLS) {
            self.wires.light.convert(counts);
        }
        for milli_g in self.motion.part(self.wires.motion.hz(), step, POLLS) {
            self.wires.motion.convert(milli_g);
        }
    }

    fn poll(&mut self) -> Waves<'_> {
        self.sensors.poll(&mut self.wires, &mut self.line)
    }
}
