//! Plays a record through the firmware, sample by sample in time order, and collects its output.
//!
//! The output comes unfiltered from the firmware's [`Monitor`]. Timestamps refer to the recording: the current time
//! minus the delay that the firmware reports. Readings end with the record, but the last ECG value is held for three
//! more seconds to flush pending beats.

use wearable_core::dsp::{
    Measurement, Monitor, Reading, Readings, Reason, SampleRates, UnsupportedRate, ecg::Beat as Found,
    spo2::Calibration,
};

use super::{
    record::Record,
    score::{DESATURATION, MAX_AGE, Series},
    signals::{Channel, Signals},
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{Playback as Played, TimedReadings as Moment};

/// How long the last ECG value is held after the record ends. It exceeds the beat detector's delay.
const FLUSH_SECONDS: f64 = 3.0;

/// A beat that the device reported.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Beat {
    /// Time of the beat's R peak in seconds.
    pub time: f64,
    /// Whether the firmware considers the beat reliable.
    pub trusted: bool,
}

impl Beat {
    fn at(now: f64, Found { samples_ago, trusted }: Found, rate_hz: f64) -> Self {
        Self { time: now - f64::from(samples_ago) / rate_hz, trusted }
    }
}

/// The firmware's readings at one point in time.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct TimedReadings {
    /// Seconds of signal played so far.
    pub now: f64,
    /// All of the firmware's current readings.
    pub readings: Readings,
}

/// The firmware's output for a whole record.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Playback {
    /// Duration of the record in seconds.
    pub seconds: f64,
    pub beats: Vec<Beat>,
    /// The readings after each second and at the end of the record.
    pub moments: Vec<TimedReadings>,
}

/// A vital sign that is scored as a time series.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Quantity {
    /// Heart rate from the ECG, in beats per minute.
    HeartRate,
    /// Pulse rate from the PPG, in beats per minute.
    PulseRate,
    /// Oxygen saturation in percent.
    Spo2,
    /// Respiratory rate in breaths per minute.
    Respiration,
}

/// A numeric reading with its time and quality.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Value {
    /// The time that the reading describes, in seconds into the record.
    pub time: f64,
    pub value: f64,
    /// Signal quality from 0 to 100.
    pub quality: u8,
}

impl Quantity {
    pub const ALL: [Self; 4] = [Self::HeartRate, Self::PulseRate, Self::Spo2, Self::Respiration];

    /// Returns this quantity's reading at `moment`.
    ///
    /// # Errors
    /// The firmware's reason for having no reading.
    pub fn of(self, moment: &TimedReadings) -> Result<Value, Reason> {
        fn value<T>(now: f64, reading: Reading<T>, tenths: impl Fn(T) -> u16) -> Result<Value, Reason> {
            let Measurement { value, quality, delay_ms, .. } = reading?;
            let time = now - f64::from(delay_ms) / 1000.0;
            Ok(Value { time, value: f64::from(tenths(value)) / 10.0, quality: quality.percent() })
        }
        let TimedReadings { now, readings } = *moment;
        match self {
            Self::HeartRate => value(now, readings.heart_rate, |rate| rate.tenths()),
            Self::PulseRate => value(now, readings.pulse_rate, |rate| rate.tenths()),
            Self::Spo2 => value(now, readings.spo2, |spo2| spo2.tenths()),
            Self::Respiration => value(now, readings.respiration, |rate| rate.tenths()),
        }
    }
}

impl Playback {
    /// Returns all readings of a quantity in time order.
    #[must_use]
    pub fn values(&self, quantity: Quantity) -> Vec<Value> {
        let mut values: Vec<Value> =
            self.moments.iter().filter_map(|moment| quantity.of(moment).ok()).collect();
        values.sort_by(|a, b| a.time.total_cmp(&b.time));
        values
    }

    /// Returns a quantity's readings as a time series for scoring.
    #[must_use]
    pub fn series(&self, quantity: Quantity) -> Series {
        let points = self.values(quantity).into_iter().map(|value| (value.time, value.value));
        Series::new(points.collect()).unwrap_or_default()
    }

    /// Returns the times of all detected beats, or only of those that the firmware trusts.
    #[must_use]
    pub fn beat_times(&self, only_trusted: bool) -> Vec<f64> {
        self.beats.iter().filter(|beat| beat.trusted || !only_trusted).map(|beat| beat.time).collect()
    }

    /// Returns the times at which a low-saturation alarm would start (`true`) and end (`false`) with the default
    /// limits. It starts after the minimum episode duration below the limit, and ends at the limit plus hysteresis. The
    /// times include the firmware's delay, since staff would experience it too.
    #[must_use]
    pub fn desaturation_alarms(&self) -> Vec<(f64, bool)> {
        // Skip seconds without a reading, so that they do not end an active alarm.
        let known = self
            .moments
            .iter()
            .filter_map(|moment| Some((moment.now, Quantity::Spo2.of(moment).ok()?.value)));
        desaturation_alarms(known)
    }
}

fn desaturation_alarms(values: impl Iterator<Item = (f64, f64)>) -> Vec<(f64, bool)> {
    let (mut alarms, mut low_since, mut raised) = (Vec::new(), None, false);
    let mut last = f64::NEG_INFINITY;
    for (now, value) in values {
        if now - std::mem::replace(&mut last, now) > MAX_AGE {
            low_since = None;
        }
        if raised && value >= DESATURATION.clear {
            alarms.push((now, false));
            (raised, low_since) = (false, None);
        } else if !raised && value < DESATURATION.below {
            // Subtract one because each value covers a whole second.
            if now - *low_since.get_or_insert(now) >= DESATURATION.hold - 1.0 {
                alarms.push((now, true));
                raised = true;
            }
        } else if !raised {
            low_since = None;
        }
    }
    alarms
}

/// A playback position in one signal channel.
struct Stream<'record, T> {
    channel: Option<&'record Channel<T>>,
    next: usize,
}

impl<'record, T: Copy> Stream<'record, T> {
    const fn of(channel: Option<&'record Channel<T>>) -> Self {
        Self { channel, next: 0 }
    }

    /// Returns the time of the next sample, or infinity at the end of the channel.
    fn due(&self) -> f64 {
        match self.channel {
            Some(channel) if self.next < channel.samples.len() => self.next as f64 / channel.rate_hz,
            _ => f64::INFINITY,
        }
    }

    fn rate_hz(&self) -> f64 {
        self.channel.map_or(1.0, |channel| channel.rate_hz)
    }

    fn take(&mut self) -> Option<T> {
        let sample = self.channel?.samples.get(self.next).copied();
        self.next += 1;
        sample
    }
}

/// Rounds the channels' sample rates to the integers that the firmware requires.
fn rates(signals: &Signals) -> SampleRates {
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "saturates")]
    fn whole<T>(channel: Option<&Channel<T>>, otherwise: u16) -> u16 {
        channel.map_or(otherwise, |channel| channel.rate_hz.round() as u16)
    }
    let usual = SampleRates::default();
    SampleRates {
        ecg_hz: whole(signals.ecg.as_ref(), usual.ecg_hz),
        ppg_hz: whole(signals.light.as_ref(), usual.ppg_hz),
        acceleration_hz: whole(signals.acceleration.as_ref(), usual.acceleration_hz),
        impedance_hz: whole(signals.impedance.as_ref(), usual.impedance_hz),
    }
}

/// Plays a whole record through the firmware.
///
/// # Errors
/// [`UnsupportedRate`] if the firmware does not support a channel's sample rate.
pub fn play(record: &Record) -> Result<Playback, UnsupportedRate> {
    let signals = &record.signals;
    let mut monitor = Monitor::new(rates(signals), Calibration::V1)?;
    let mut ecg = Stream::of(signals.ecg.as_ref());
    let mut light = Stream::of(signals.light.as_ref());
    let mut acceleration = Stream::of(signals.acceleration.as_ref());
    let mut impedance = Stream::of(signals.impedance.as_ref());
    let seconds = signals.seconds();
    let (mut beats, mut moments) = (Vec::new(), Vec::new());
    for second in 1_u32.. {
        let now = f64::from(second).min(seconds);
        loop {
            let dues = [ecg.due(), light.due(), acceleration.due(), impedance.due()];
            let due = dues.into_iter().fold(now, f64::min);
            if due >= now {
                break;
            }
            if due == ecg.due() {
                let found = ecg.take().and_then(|microvolt| monitor.push_ecg(microvolt));
                beats.extend(found.map(|found| Beat::at(due, found, ecg.rate_hz())));
            } else if due == acceleration.due() {
                acceleration.take().into_iter().for_each(|milli_g| monitor.push_acceleration(milli_g));
            } else if due == light.due() {
                light.take().into_iter().for_each(|[red, infrared]| monitor.push_ppg(red, infrared));
            } else {
                impedance.take().into_iter().for_each(|sample| monitor.push_impedance(sample));
            }
        }
        moments.push(TimedReadings { now, readings: monitor.readings() });
        if now >= seconds {
            break;
        }
    }
    if let Some(channel) = &signals.ecg {
        beats.extend(flush_pending_beats(&mut monitor, channel).filter(|beat| beat.time <= seconds));
    }
    beats.sort_by(|a, b| a.time.total_cmp(&b.time));
    Ok(Playback { seconds, beats, moments })
}

/// Flushes the beats still pending at the end of a record by holding its last ECG value.
fn flush_pending_beats(monitor: &mut Monitor, ecg: &Channel<i32>) -> impl Iterator<Item = Beat> {
    let (seconds, last) = (ecg.seconds(), ecg.samples.last().copied().unwrap_or(0));
    let times = (0_u32..).map(move |sample| seconds + f64::from(sample) / ecg.rate_hz);
    let afterwards = times.take_while(move |time| *time < seconds + FLUSH_SECONDS);
    afterwards.filter_map(move |now| Some(Beat::at(now, monitor.push_ecg(last)?, ecg.rate_hz)))
}

#[cfg(test)]
mod tests {
    use super::super::{record::Collection, truth::Truth};
    use super::*;

    fn record(signals: Signals) -> Record {
        Record { name: "x/y".into(), collection: Collection::Shipped, signals, truth: Truth::default() }
    }

    /// Generates an ECG with one QRS complex (1 mV, 80 ms) per second, the last one `before_end` seconds before the
    /// end.
    fn ecg(rate_hz: f64, seconds: u32, before_end: f64) -> Channel<i32> {
        let times =
            (0_u32..).map(|sample| f64::from(sample) / rate_hz).take_while(|time| *time < seconds.into());
        let qrs = times.map(|time| {
            let since = (time + before_end + 0.04) % 1.0 / 0.08;
            if since < 1.0 { 1000.0 * (since * std::f64::consts::PI).sin() } else { 0.0 }
        });
        #[expect(clippy::cast_possible_truncation, reason = "values are at most 1000")]
        Channel::new(rate_hz, qrs.map(|microvolt| microvolt as i32).collect::<Vec<_>>())
    }

    #[test]
    fn beat_times_are_accurate_up_to_the_last_beat() {
        for rate_hz in [125.0, 250.0, 360.0] {
            let signals = Signals { ecg: Some(ecg(rate_hz, 30, 0.4)), ..Signals::default() };
            let played = play(&record(signals)).unwrap();
            let last = played.beats.last().unwrap().time;
            assert!((last - 29.6).abs() < 0.05, "{rate_hz}: {last}");
            assert!(
                played.beats.iter().all(|beat| (beat.time % 1.0 - 0.6).abs() < 0.05),
                "{:?}",
                played.beats
            );
        }
    }

    #[test]
    fn readings_are_taken_each_second_and_at_the_end() {
        let seconds = |played: &Playback| played.moments.iter().map(|moment| moment.now).collect::<Vec<_>>();
        let part = Channel::new(100.0, std::iter::repeat_n([60_000, 90_000], 250));
        let played = play(&record(Signals { light: Some(part), ..Signals::default() })).unwrap();
        assert_eq!((seconds(&played), played.seconds), (vec![1.0, 2.0, 2.5], 2.5));
        let whole = Channel::new(64.0, std::iter::repeat_n([0; 3], 128));
        let played = play(&record(Signals { acceleration: Some(whole), ..Signals::default() })).unwrap();
        assert_eq!(seconds(&played), [1.0, 2.0]);
    }

    #[test]
    fn unsupported_sample_rates_are_rejected() {
        let slow = Channel::new(10.0, std::iter::repeat_n(0, 100));
        assert!(play(&record(Signals { ecg: Some(slow), ..Signals::default() })).is_err());
        let wild = Channel::new(1e12, std::iter::repeat_n(0, 100));
        assert!(play(&record(Signals { impedance: Some(wild), ..Signals::default() })).is_err());
    }

    #[test]
    fn desaturation_alarm_applies_delay_and_hysteresis() {
        assert_eq!(alarms([(0..30, 89.9), (30..40, 91.9), (40..50, 92.0)]), [(9.0, true), (40.0, false)]);
        assert_eq!(alarms([(0..9, 80.0), (9..10, 90.0), (10..19, 80.0)]), []);
        // A gap in the readings does not count towards the alarm delay.
        assert_eq!(alarms([(0..5, 80.0), (60..69, 80.0)]), []);
    }

    fn alarms<const PARTS: usize>(parts: [(std::ops::Range<u32>, f64); PARTS]) -> Vec<(f64, bool)> {
        let values =
            parts.into_iter().flat_map(|(seconds, value)| seconds.map(move |s| (f64::from(s), value)));
        desaturation_alarms(values)
    }
}
