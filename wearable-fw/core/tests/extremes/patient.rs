//! A SIMULATED patient whose true values are known, connected to the signal processing.

use std::f64::consts::TAU;

use wearable_core::dsp::{Monitor, Readings, SampleRates, ecg::Electrodes, spo2::Calibration};

const HZ: u16 = 200;

/// The shape of the ECG.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Complex {
    Narrow,
    TallT,
    /// Ventricular: wide, inverted, with a large opposite T wave.
    Wide,
    /// Complete heart block: P waves continue at 78 /min.
    Blocked,
}

/// A condition that interrupts the measurements.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Gap {
    Arrest,
    SensorsOff,
    Shaking,
    /// Large, regular movement, to which detection thresholds can adapt.
    Rocking,
}

#[derive(Clone, Debug)]
pub(crate) struct Patient {
    pub(crate) heart_rate: f64,
    pub(crate) spo2: f64,
    pub(crate) respiration: f64,
    /// The ECG's shape, or `None` if no ECG is connected.
    pub(crate) complex: Option<Complex>,
    pub(crate) has_impedance: bool,
    pub(crate) gap: Option<Gap>,
    /// How strongly movement artefacts affect the PPG.
    pub(crate) coupling: f64,
    /// A repeating pattern of multipliers for successive beat intervals.
    pub(crate) rhythm: Vec<f64>,
    /// Height multipliers of the last two pulse waves, swapped at each beat.
    pub(crate) alternans: [f64; 2],
    monitor: Monitor,
    random: u64,
    size: f64,
    /// Amplitude multiplier for the ECG only.
    pub(crate) gain: f64,
    time: f64,
    /// Seconds since the last two beats.
    beats: [f64; 2],
    breath: f64,
    artefact: f64,
}

fn bell(time: f64, middle: f64, width: f64) -> f64 {
    (-((time - middle) / width).powi(2)).exp()
}

impl Patient {
    /// A healthy patient.
    pub(crate) fn new(seed: u64) -> Self {
        let rates = SampleRates { ecg_hz: HZ, ppg_hz: HZ, acceleration_hz: HZ, impedance_hz: HZ };
        let mut patient = Self {
            heart_rate: 0.0,
            spo2: 97.0,
            respiration: 0.0,
            complex: Some(Complex::Narrow),
            has_impedance: false,
            gap: None,
            coupling: 0.08,
            rhythm: vec![1.0],
            alternans: [1.0; 2],
            monitor: Monitor::new(rates, Calibration::V1).unwrap(),
            random: seed,
            size: 0.0,
            gain: 1.0,
            time: 0.0,
            beats: [9.0; 2],
            breath: 0.0,
            artefact: 0.0,
        };
        patient.heart_rate = patient.between(65.0, 95.0);
        patient.respiration = patient.between(13.0, 19.0);
        patient.size = patient.between(0.8, 1.5);
        patient.beats[0] = patient.between(0.0, 2.0);
        patient
    }

    pub(crate) fn between(&mut self, low: f64, high: f64) -> f64 {
        self.random =
            self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        low + (high - low) * (self.random >> 40) as f64 / f64::from(1 << 24)
    }

    /// The readings at the end of each of the next `seconds`.
    pub(crate) fn run(&mut self, seconds: usize) -> Vec<Readings> {
        let second = |_| {
            (0..HZ).for_each(|_| self.sample());
            self.monitor.readings()
        };
        (0..seconds).map(second).collect()
    }

    fn sample(&mut self) {
        let step = 1.0 / f64::from(HZ);
        self.time += step;
        self.beats = self.beats.map(|since| since + step);
        let chest = (TAU * self.breath).sin();
        let period = 60.0 / self.heart_rate * (1.0 + 0.03 * chest) * self.rhythm.first().unwrap();
        if self.gap != Some(Gap::Arrest) {
            self.breath += step * self.respiration / 60.0;
            if self.beats[0] >= period {
                self.beats = [(self.beats[0] - period).min(step), self.beats[0]];
                self.rhythm.rotate_left(1);
                self.alternans.reverse();
            }
        }
        self.artefact = match self.gap {
            Some(Gap::Shaking) => 0.95 * self.artefact + self.between(-0.3, 0.3),
            Some(Gap::Rocking) => bell(self.time % 2.0, 1.0, 0.04) + (TAU * self.time / 2.0).sin(),
            _ => 0.0,
        };
        let is_off = self.gap == Some(Gap::SensorsOff);
        // Waves shorten at fast rates.
        let scale = (60.0 / self.heart_rate).min(1.0).sqrt();
        if let Some(complex) = self.complex {
            let beat = |since: f64| {
                let t_wave = bell(since, 0.1 + 0.28 * scale, 0.07 * scale);
                match complex {
                    Complex::Narrow | Complex::Blocked => bell(since, 0.1, 0.015) + 0.25 * t_wave,
                    Complex::TallT => bell(since, 0.1, 0.015) + 0.7 * t_wave,
                    Complex::Wide => 0.5 * t_wave - 1.4 * bell(since, 0.1, 0.04),
                }
            };
            let p_wave =
                if complex == Complex::Blocked { 0.15 * bell(self.time % 0.77, 0.3, 0.028) } else { 0.0 };
            let millivolt = self.gain * self.size * (beat(self.beats[0]) + beat(self.beats[1]) + p_wave)
                + 0.05 * chest
                + 8.0 * self.artefact
                + self.between(-0.01, 0.01);
            self.monitor.set_electrodes(if is_off { Electrodes::Off } else { Electrodes::On });
            self.monitor.push_ecg((1000.0 * millivolt) as i32);
        }
        let wave = |since: f64| bell(since / scale, 0.25, 0.11) + 0.35 * bell(since / scale, 0.5, 0.15);
        let pulse = self.alternans[0] * wave(self.beats[0]) + self.alternans[1] * wave(self.beats[1]);
        let blood = 0.02 * self.size * ((1.0 + 0.1 * chest) * pulse + 0.15 * chest);
        let [red, infrared] =
            [(60_000.0, (111.3 - self.spo2) / 33.5), (90_000.0, 1.0)].map(|(counts, ratio): (f64, f64)| {
                let light = if is_off {
                    900.0
                } else {
                    counts * (-ratio * blood - self.coupling * self.artefact).exp()
                };
                (light + self.between(-3.0, 3.0)) as i32
            });
        self.monitor.push_acceleration([(900.0 * self.artefact) as i32, 0, 1000]);
        self.monitor.push_ppg(red, infrared);
        if self.has_impedance && !is_off {
            self.monitor.push_impedance((1000.0 * (chest + 0.1 * pulse + 20.0 * self.artefact)) as i32);
        }
    }
}
