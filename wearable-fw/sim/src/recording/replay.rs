//! Produces a simulated patient's sensor [`Signals`] from a recorded ECG and PPG, one second at a time. The output is
//! deterministic.
//!
//! SpO2 needs two wavelengths and the bundled PPG has one, so the second is synthesised. The recorded waveform w
//! becomes the infrared absorbance and R x w the red one, where R comes from the patient's SpO2 through the inverse of
//! the firmware's calibration. Pulse timing and artefacts are therefore real. The SpO2 result shows only that
//! processing recovers the input, not that the calibration is clinically valid.
//!
//! The bundled ECG and PPG come from different people and are not synchronised. `baseline` describes their default
//! excerpts and the added breathing.

use std::sync::{Arc, OnceLock};

use wearable_core::dsp::{UnsupportedRate, ecg::Electrodes, spo2::Calibration};

use super::{
    baseline::{self, Breathing},
    fault::Fault,
    file::{Kind, Recording},
    physiology::{ACCELERATION_HZ, Contact, Motion, Physiology, Random, Temperatures},
    player::Player,
    synthetic::Heart,
};
use crate::act::Body;

/// Baseline light transmitted through a finger, in 18-bit ADC counts (typical of a MAX30102).
const RED_COUNTS: i64 = 60_000;
const INFRARED_COUNTS: i64 = 90_000;
/// Infrared absorbance in Q20 per 512 units of recorded amplitude: 3 %, so that the recorded pulses (150..850
/// units) have a perfusion index of 0.9..5 %, ordinary for a finger.
const ABSORBANCE_Q20: i64 = 31_457;
const AMPLITUDE: i64 = 512;
/// The saturated ECG amplifier's output when a lead is off, in microvolts.
const RAIL: i32 = 2_400_000;

/// Options that select the simulated patient and the excerpt to play.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplayOptions {
    /// Random seed for the start position, baseline SpO2 and temperatures, and noise.
    pub seed: u64,
    /// Start offset in seconds, modulo the recording's length. With `None`, bundled recordings start at a position
    /// chosen by the seed, and others at 0.
    pub start: Option<u32>,
    /// Seconds to loop from `start`, or `None` for the whole recording. If both are `None`, bundled recordings play a
    /// clean excerpt with synthetic breathing.
    pub length: Option<u32>,
}

/// Why a replay cannot be created.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    /// A recording is invalid.
    #[error("invalid recording")]
    Recording(#[from] Fault),
    /// An ECG was supplied instead of a PPG, or vice versa.
    #[error("the recording {title:?} has the wrong signal type; expected {expected:?}")]
    WrongKind {
        /// The recording's title.
        title: String,
        /// The required signal type.
        expected: Kind,
    },
    /// The signal processing does not support this sample rate.
    #[error("unsupported sample rate")]
    Rate(#[from] UnsupportedRate),
}

/// An ECG and a PPG recording, which many simulated patients can share.
#[derive(Clone, Debug)]
pub struct Recordings {
    /// One ECG lead.
    pub ecg: Arc<Recording>,
    /// One pulse wave.
    pub ppg: Arc<Recording>,
}

impl Recordings {
    /// Returns the bundled recordings, which are loaded once per process.
    ///
    /// # Errors
    /// Fails only if the bundled files are corrupt.
    pub fn shipped() -> Result<Self, ReplayError> {
        static SHIPPED: OnceLock<Recordings> = OnceLock::new();
        if let Some(shipped) = SHIPPED.get() {
            return Ok(shipped.clone());
        }
        let (ecg, ppg) = (Recording::shipped_ecg()?, Recording::shipped_ppg()?);
        Ok(SHIPPED.get_or_init(|| Self { ecg: Arc::new(ecg), ppg: Arc::new(ppg) }).clone())
    }

    /// Replaces the ECG or the PPG with `own`, depending on its type.
    #[must_use]
    pub fn with(mut self, own: Recording) -> Self {
        match own.kind() {
            Kind::Ecg => self.ecg = Arc::new(own),
            Kind::Ppg => self.ppg = Arc::new(own),
        }
        self
    }
}

/// One second of raw sensor input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signals {
    /// Seconds since the replay began, starting at 0.
    pub second: u32,
    /// ECG samples in microvolts, at the recording's rate.
    pub ecg: Vec<i32>,
    /// Whether all electrodes are in contact.
    pub electrodes: Electrodes,
    /// Red and infrared counts of 18 bits, at the PPG recording's rate.
    pub light: Vec<[i32; 2]>,
    /// Synthetic acceleration in mg at 100 Hz. Each movement precedes the PPG sample that it disturbs.
    pub acceleration: Vec<Motion>,
    /// The synthetic body and device temperatures.
    pub temperatures: Temperatures,
    /// The true SpO2 encoded in the PPG, in units of 0.1 %.
    pub true_spo2: i32,
}

/// A simulated patient's signal source, which loops its recordings indefinitely.
#[derive(Clone, Debug)]
pub struct Replay {
    ecg: Player,
    ppg: Player,
    second: u32,
    course: Physiology,
    breathing: Option<Breathing>,
    /// The pulse wave's mean, used as the flat signal when there is no pulse.
    mean_amplitude: i32,
    seed: u64,
    /// A synthetic rhythm that replaces both recordings, if set.
    synthetic: Option<Heart>,
}

impl Replay {
    /// Creates a replay from an ECG and a PPG recording.
    ///
    /// # Errors
    /// [`ReplayError`] for swapped recordings.
    pub fn new(recordings: &Recordings, options: &ReplayOptions) -> Result<Self, ReplayError> {
        let Recordings { ecg, ppg } = recordings;
        for (recording, expected) in [(ecg, Kind::Ecg), (ppg, Kind::Ppg)] {
            if recording.kind() != expected {
                return Err(ReplayError::WrongKind { title: recording.title().to_owned(), expected });
            }
        }
        let mut random = Random::new(options.seed);
        let shipped = Recordings::shipped()?;
        let is_free = options.start.is_none() && options.length.is_none();
        let calm_ecg = (is_free && Arc::ptr_eq(ecg, &shipped.ecg)).then_some(baseline::ECG);
        let calm_ppg = (is_free && Arc::ptr_eq(ppg, &shipped.ppg)).then_some(baseline::PPG);
        let breathing = calm_ppg.is_some().then_some(Breathing::of(options.seed));
        let lacks_pulse = !Arc::ptr_eq(ecg, &shipped.ecg) && Arc::ptr_eq(ppg, &shipped.ppg);
        let [ecg, ppg] = [(ecg, shipped.ecg, calm_ecg), (ppg, shipped.ppg, calm_ppg)].map(
            |(recording, shipped, stretch)| {
                let (recording, chosen) = (Arc::clone(recording), random.up_to(i32::MAX).cast_unsigned());
                let chosen = if Arc::ptr_eq(&recording, &shipped) { chosen } else { 0 };
                match stretch {
                    Some(samples) => Player::within(recording, samples, chosen),
                    None => Player::new(recording, options.start.unwrap_or(chosen), options.length),
                }
            },
        );
        let (mean_amplitude, seed) = (recordings.ppg.mean(), options.seed);
        // For a user-supplied ECG, synthesise a matching pulse. The bundled pulse wave would keep beating through a
        // cardiac arrest.
        let ppg = lacks_pulse.then(|| ecg.following_pulse()).flatten().unwrap_or(ppg);
        Ok(Self {
            ecg,
            ppg,
            second: 0,
            course: Physiology::new(random),
            breathing,
            mean_amplitude,
            seed,
            synthetic: None,
        })
    }

    /// Applies a change to the patient at the start of the next second.
    pub fn act(&mut self, body: Body) {
        match body {
            Body::Rhythm(rhythm) => self.synthetic = Some(Heart::new(rhythm, self.seed)),
            Body::Heart(_) => self.synthetic = None,
            _ => {}
        }
        self.course.act(body, self.second);
    }

    /// Returns the patient's heartbeat, movement and sensor contact.
    #[must_use]
    pub const fn contact(&self) -> Contact {
        self.course.contact()
    }

    /// Returns the index of the next second to be played.
    #[must_use]
    pub const fn second(&self) -> u32 {
        self.second
    }

    pub fn next_second(&mut self) -> Signals {
        let pace = self.course.heart_rate(self.second);
        let mut contact = self.course.contact();
        contact.leads &= !self.ecg.is_in_gap();
        contact.finger &= !self.ppg.is_in_gap();
        let mut ecg = self.ecg.second(pace);
        let mut amplitudes = self.ppg.second(pace);
        if let Some(heart) = &mut self.synthetic {
            heart.second(&mut ecg, &mut amplitudes);
        }
        if let Some(breathing) = self.breathing {
            breathing.shape(self.second, &mut amplitudes);
        }
        if !contact.beats {
            ecg.fill_with(|| self.course.amplifier_noise());
        }
        if !contact.beats || self.synthetic.as_ref().is_some_and(|heart| !heart.pumps()) {
            amplitudes.fill(self.mean_amplitude);
        }
        let electrodes = if contact.leads { Electrodes::On } else { Electrodes::Off };
        if electrodes == Electrodes::Off {
            ecg.fill(RAIL);
        }
        let true_spo2 = self.course.spo2(self.second);
        let mut light = Vec::with_capacity(amplitudes.len());
        let mut acceleration = Vec::with_capacity(ACCELERATION_HZ.into());
        // Generate each acceleration sample before the PPG sample that it disturbs.
        let until = |light: usize| light * usize::from(ACCELERATION_HZ) / amplitudes.len();
        for (at, amplitude) in amplitudes.iter().copied().enumerate() {
            acceleration.extend((until(at)..until(at + 1)).map(|_| self.course.motion(self.second)));
            light.push(if contact.finger {
                finger_counts(absorbance(amplitude), true_spo2, self.course.artefact())
            } else {
                [self.course.ambient(), self.course.ambient()]
            });
        }
        let temperatures = self.course.temperatures(self.second);
        let signals =
            Signals { second: self.second, ecg, electrodes, light, acceleration, temperatures, true_spo2 };
        self.second = self.second.saturating_add(1);
        signals
    }
}

/// Converts a recorded pulse amplitude to infrared absorbance in Q20 fixed point.
const fn absorbance(amplitude: i32) -> i64 {
    amplitude as i64 * ABSORBANCE_Q20 / AMPLITUDE
}

impl Recording {
    /// Returns each PPG sample's infrared absorbance in Q20 fixed point.
    pub fn absorbances(&self) -> impl Iterator<Item = i64> {
        self.values().map(absorbance)
    }
}

/// Computes red and infrared ADC counts from a pulse's infrared absorbance (Q20), the SpO2 (0.1 %) and a separate
/// motion artefact per channel.
pub fn finger_counts(infrared: i64, true_spo2: i32, artefact: [i32; 2]) -> [i32; 2] {
    let ratio = Calibration::V1.ratio(u16::try_from(true_spo2).unwrap_or(0));
    let red = infrared * i64::from(ratio) / 1000;
    let [red_artefact, infrared_artefact] = artefact.map(i64::from);
    sensor_counts([red + red_artefact, infrared + infrared_artefact])
}

/// Converts red and infrared absorbances (Q20 fixed point) to ADC counts.
pub fn sensor_counts([red, infrared]: [i64; 2]) -> [i32; 2] {
    [transmitted(RED_COUNTS, red), transmitted(INFRARED_COUNTS, infrared)]
}

/// Computes `counts` x exp(-absorbance) with a third-order Taylor series. The error is below 10^-5 for absorbances up
/// to 12 %.
fn transmitted(counts: i64, absorbance: i64) -> i32 {
    const ONE: i64 = 1 << 20;
    let a = absorbance.clamp(-ONE / 4, ONE / 4);
    let fraction = ONE - a + a * a / ONE / 2 - a * a / ONE * a / ONE / 6;
    i32::try_from((counts * fraction) >> 20).unwrap_or(i32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn patient(seed: u64, start: Option<u32>) -> Replay {
        let options = ReplayOptions { seed, start, ..ReplayOptions::default() };
        Replay::new(&Recordings::shipped().unwrap(), &options).unwrap()
    }

    fn seconds(mut replay: Replay, seconds: usize) -> Vec<Signals> {
        std::iter::repeat_with(|| replay.next_second()).take(seconds).collect()
    }

    #[test]
    fn seed_determines_the_signals() {
        let shaken = |seed| {
            let mut replay = patient(seed, None);
            replay.act(Body::Shake(true));
            seconds(replay, 90)
        };
        let [first, again, other] = [7, 7, 8].map(shaken);
        assert_eq!(first, again);
        assert_ne!(first[0].ecg, other[0].ecg);
        assert_ne!(first[0].temperatures.body, other[0].temperatures.body);
    }

    #[test]
    fn recording_loops_at_its_end() {
        let steps = seconds(patient(0, Some(290)), 30);
        assert_eq!(steps[10].ecg, seconds(patient(0, Some(0)), 1)[0].ecg);
        let options = ReplayOptions { start: Some(100), length: Some(2), ..ReplayOptions::default() };
        let part = seconds(Replay::new(&Recordings::shipped().unwrap(), &options).unwrap(), 4);
        assert_eq!((&part[0].ecg, &part[1].light), (&part[2].ecg, &part[3].light));
    }

    #[test]
    fn user_recording_plays_in_full_and_unmodified() {
        let shipped = Recordings::shipped().unwrap();
        let own = shipped.with(Recording::shipped_ecg().unwrap()).with(Recording::shipped_ppg().unwrap());
        let played = seconds(Replay::new(&own, &ReplayOptions::default()).unwrap(), 684);
        let recorded = seconds(patient(0, Some(0)), 684);
        assert!(played.iter().any(|second| second.ecg == recorded[210].ecg));
        assert!(played.iter().any(|second| second.light == recorded[600].light));
    }

    #[test]
    fn asystole_gives_flat_ecg_and_no_pulse() {
        let mut replay = patient(3, None);
        replay.act(Body::Heart(false));
        let stopped = replay.next_second();
        assert_eq!(stopped.electrodes, Electrodes::On);
        assert!(stopped.ecg.iter().all(|microvolt| microvolt.abs() <= 4));
        assert!(stopped.light.windows(2).all(|pair| pair[0] == pair[1]));
        replay.act(Body::Leads(false));
        replay.act(Body::Heart(true));
        let off = replay.next_second();
        assert_eq!((off.electrodes, off.ecg[0]), (Electrodes::Off, RAIL));
    }

    #[test]
    fn uncovered_sensor_reads_ambient_light() {
        let mut replay = patient(4, None);
        replay.act(Body::Finger(false));
        assert!(replay.next_second().light.iter().flatten().all(|counts| *counts < 2_000));
    }

    #[test]
    fn swapped_recordings_are_refused() {
        let Recordings { ecg, ppg } = Recordings::shipped().unwrap();
        let refused = Replay::new(&Recordings { ecg: ppg, ppg: ecg }, &ReplayOptions::default());
        assert!(matches!(refused, Err(ReplayError::WrongKind { expected: Kind::Ecg, .. })));
    }
}
