//! A SIMULATED patient whose ECG and pulse wave can be set independently.

use std::f64::consts::TAU;

use wearable_core::dsp::{Monitor, Readings, SampleRates, ecg::Electrodes, spo2::Calibration};

/// The simulated ECG rhythm. Rates are per minute and amplitudes are in millivolts.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Heart {
    Sinus(f64),
    Ventricular(f64),
    /// Ventricular beats of alternating polarity.
    Bidirectional(f64),
    Irregular,
    Fibrillation(f64),
    Flutter,
    PWaves(f64),
    /// Wide deflections of 0.75 mV at this rate, on a slightly rippling baseline.
    Agonal(f64),
    Flat,
    /// A flat line on a baseline that swings by millivolts.
    Drifting,
    /// Muscle noise that masks the entire ECG.
    Noise,
    LeadOff,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Finger {
    /// One pulse for each QRS complex.
    Follows,
    /// The resting pulse, whatever the ECG shows.
    Unchanged,
    Pulseless,
    /// No pulse, only noise at a tenth of the normal pulse amplitude.
    Noisy,
    /// No pulse, and regular movement at 110 /min.
    Shaken,
    /// The light is beyond the range of the converter.
    Clipped,
    Off,
}

pub(crate) const RESTING: f64 = 72.0;

#[derive(Clone)]
pub(crate) struct Patient {
    pub(crate) monitor: Monitor,
    hz: u16,
    random: u64,
    /// Size and polarity of the QRS complex.
    pub(crate) gain: f64,
    /// Size of the pulse, relative to a perfusion index of 2 %.
    pub(crate) perfusion: f64,
    /// Whether a pacemaker adds spikes without capturing the heart.
    pub(crate) is_paced: bool,
    /// The size of the recharge tail after each spike, in millivolts.
    pub(crate) tail: f64,
    /// The size of a movement artefact at 1 Hz, in millivolts.
    pub(crate) sway: f64,
    /// A jump of the baseline in millivolts, which decays as an amplifier recovers.
    pub(crate) offset: f64,
    time: f64,
    /// The last two beats: seconds since each, and its polarity if it was ventricular.
    beats: [(f64, Option<f64>); 2],
    jitter: f64,
    phase: f64,
}

fn bell(time: f64, middle: f64, width: f64) -> f64 {
    (-((time - middle) / width).powi(2)).exp()
}

impl Patient {
    /// The seed chooses the ECG's sample rate, polarity and size.
    pub(crate) fn new(seed: u64) -> Self {
        let hz = [100, 250, 375, 500][(seed / 2 % 4) as usize];
        let rates = SampleRates { ecg_hz: hz, ppg_hz: 25, acceleration_hz: 25, ..SampleRates::default() };
        let monitor = Monitor::new(rates, Calibration::V1).unwrap();
        let mut patient = Self {
            monitor,
            hz,
            random: seed,
            gain: 0.0,
            perfusion: 1.0,
            is_paced: false,
            tail: 0.0,
            sway: 0.0,
            offset: 0.0,
            time: 0.0,
            beats: [(9.0, None); 2],
            jitter: 0.0,
            phase: 0.0,
        };
        patient.gain = (1.4 + 0.6 * patient.noise()) * if seed.is_multiple_of(2) { 1.0 } else { -1.0 };
        patient
    }

    /// The readings at the end of each of the next `seconds`.
    pub(crate) fn run(&mut self, seconds: usize, heart: Heart, finger: Finger) -> Vec<Readings> {
        self.monitor.set_electrodes(if matches!(heart, Heart::LeadOff) {
            Electrodes::Off
        } else {
            Electrodes::On
        });
        let second = |_| {
            for _ in 0..25 {
                (0..self.hz / 25).for_each(|_| self.ecg(heart));
                self.light(finger);
            }
            self.monitor.readings()
        };
        (0..seconds).map(second).collect()
    }

    /// Returns uniform random noise in -1..1.
    fn noise(&mut self) -> f64 {
        self.random =
            self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.random >> 40) as f64 / f64::from(1 << 23) - 1.0
    }

    fn ecg(&mut self, heart: Heart) {
        let step = 1.0 / f64::from(self.hz);
        self.time += step;
        self.beats.iter_mut().for_each(|beat| beat.0 += step);
        let interval = match heart {
            Heart::Sinus(rate) | Heart::Ventricular(rate) | Heart::Bidirectional(rate) => 60.0 / rate,
            Heart::Irregular => 0.7 + 0.25 * self.jitter,
            _ => f64::INFINITY,
        };
        if self.beats[0].0 >= interval {
            let since = (self.beats[0].0 - interval).min(step);
            let polarity = match heart {
                Heart::Ventricular(_) => Some(1.0),
                Heart::Bidirectional(_) => Some(-self.beats[0].1.unwrap_or(1.0)),
                _ => None,
            };
            self.beats = [(since, polarity), self.beats[0]];
            self.jitter = self.noise();
        }
        let scale = interval.min(0.85).sqrt();
        let complexes = self.beats.map(|(since, polarity)| {
            let t_wave = bell(since, 0.1 + 0.28 * scale, 0.07 * scale);
            if let Some(polarity) = polarity {
                polarity * (0.5 * t_wave - 1.3 * bell(since, 0.1, 0.045))
            } else {
                bell(since, 0.1, 0.015) + 0.25 * t_wave
            }
        });
        let other = match heart {
            Heart::Fibrillation(size) => {
                self.phase += step * (5.0 + 1.5 * self.jitter);
                if self.phase >= 1.0 {
                    (self.phase, self.jitter) = (self.phase - 1.0, self.noise());
                }
                size * (1.0 - 0.4 * self.jitter) * (TAU * self.phase).sin()
            }
            Heart::Flutter => (TAU * 4.5 * self.time).sin(),
            Heart::PWaves(size) => size * bell(self.time % 0.8, 0.3, 0.03),
            Heart::Agonal(rate) => {
                let since = self.time % (60.0 / rate);
                0.5 * bell(since, 0.2, 0.05)
                    + 0.45 * bell(since, 0.3, 0.13)
                    + 0.02 * (TAU * 3.0 * self.time).sin()
            }
            Heart::Drifting => 2.0 * (TAU * 0.3 * self.time).sin(),
            Heart::Noise => 3.0 * self.noise(),
            _ => 0.0,
        };
        let spike = match self.time % 0.857 {
            _ if !self.is_paced => 0.0,
            since if since < step => 0.012 / step,
            since => -self.tail * (-since / 0.008).exp(),
        };
        let millivolt = self.gain * (complexes[0] + complexes[1]) + other + spike + 0.008 * self.noise();
        self.offset *= 1.0 - step / 1.3;
        let baseline = self.offset + self.sway * (TAU * self.time).sin();
        self.monitor.push_ecg((1000.0 * (millivolt + baseline)) as i32);
    }

    fn light(&mut self, finger: Finger) {
        let wave = |since: f64| bell(since, 0.25, 0.1) + 0.3 * bell(since, 0.45, 0.13);
        let shaking =
            if matches!(finger, Finger::Shaken) { (TAU * self.time * 110.0 / 60.0).sin() } else { 0.0 };
        let blood = match finger {
            Finger::Follows => wave(self.beats[0].0) + wave(self.beats[1].0),
            Finger::Unchanged => wave(self.time % (60.0 / RESTING)),
            Finger::Noisy => 0.05 * self.noise(),
            _ => shaking / 2.0,
        };
        let counts = match finger {
            Finger::Off => 900.0,
            Finger::Clipped => 300_000.0,
            _ => 90_000.0,
        };
        let [red, infrared] = [0.009, 0.02]
            .map(|depth| (counts * (1.0 - depth * self.perfusion * blood) + 3.0 * self.noise()) as i32);
        self.monitor.push_acceleration([(500.0 * shaking) as i32, 0, 1000]);
        self.monitor.push_ppg(red, infrared);
    }
}
