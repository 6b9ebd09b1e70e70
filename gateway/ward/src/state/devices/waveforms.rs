//! Tracks a wearable's waveform requests: who is viewing, until when, and how much data has arrived. One viewer
//! stopping does not stop the stream for the others.

use std::{collections::BTreeMap, time::Duration};

use gateway_model::actor::Actor;
use protocol::{
    error::Fault,
    opcode::Opcode,
    time::Monotonic,
    waveform::{Signal, Waveform, WaveformRequest},
};

/// How long a waveform may continue after its request expires, and how far it may run ahead of real time.
const SLACK: Duration = Duration::from_secs(5);
/// Divisor for the clock tolerance: a sensor's clock may run up to one tenth fast.
const CLOCK_DRIFT_DIVISOR: u32 = 10;
/// Minimum duration counted per batch, so that a flood of tiny batches is also limited. A full batch at the highest
/// sample rate is longer than this.
const MIN_BATCH_DURATION: Duration = Duration::from_millis(50);

#[derive(Debug)]
struct WaveformSubscription {
    /// The waveform's viewers, each with the time at which their request expires.
    viewers: Vec<(Actor, Monotonic)>,
    since: Monotonic,
    until: Monotonic,
    /// The duration of waveform data received since the last request.
    taken: Duration,
}

/// The waveforms requested from one wearable in its current session.
#[derive(Debug, Default)]
pub(crate) struct Waveforms(BTreeMap<Signal, WaveformSubscription>);

impl Waveforms {
    /// Starts or stops (zero seconds) a viewer's waveform, and returns the combined request to send to the device.
    /// Batches in transit are still accepted. A stop from a viewer with no request cancels the same person's requests
    /// from other interfaces.
    pub(crate) fn update_request(
        &mut self,
        WaveformRequest { signal, seconds }: WaveformRequest,
        by: &Actor,
        now: Monotonic,
    ) -> WaveformRequest {
        let none =
            WaveformSubscription { viewers: Vec::new(), since: now, until: now, taken: Duration::ZERO };
        let asked = self.0.entry(signal).or_insert(none);
        let has_asked = asked.viewers.iter().any(|(viewer, _)| viewer == by);
        let is_same = |viewer: &Actor| viewer == by || (!has_asked && viewer.is_same_person(by));
        asked.viewers.retain(|(viewer, until)| {
            *until > now && !(if seconds == 0 { is_same(viewer) } else { viewer == by })
        });
        if seconds > 0 {
            asked.viewers.push((by.clone(), now + Duration::from_secs(seconds.into())));
        }
        let until = asked.viewers.iter().map(|(_, until)| *until).max().unwrap_or(now);
        (asked.since, asked.until, asked.taken) = (now, until, Duration::ZERO);
        let seconds = u16::try_from(until.since(now).as_millis().div_ceil(1_000)).unwrap_or(u16::MAX);
        WaveformRequest { signal, seconds }
    }

    /// Whether this user is already viewing the waveform.
    pub(crate) fn are_watched_by(&self, signal: Signal, by: &Actor, now: Monotonic) -> bool {
        let viewers = self.0.get(&signal).into_iter().flat_map(|asked| &asked.viewers);
        viewers.into_iter().any(|(viewer, until)| viewer == by && *until > now)
    }

    /// Checks a waveform batch against the active requests and the rate limit.
    ///
    /// # Errors
    /// [`Fault::PeerOutOfOrder`] if the waveform was not requested; [`Fault::PeerLimit`] if it arrives faster than its
    /// sample rate.
    pub(crate) fn accept_batch(&mut self, waveform: &Waveform, now: Monotonic) -> Result<(), Fault> {
        const UNASKED: Fault = Fault::PeerOutOfOrder {
            opcode: Opcode::Waveform,
            state: "in session, where this signal was not requested",
        };
        let asked = self.0.get_mut(&waveform.signal).filter(|asked| now <= asked.until + SLACK);
        let asked = asked.ok_or(UNASKED)?;
        let samples = u64::from(u32::try_from(waveform.samples.len()).unwrap_or(u32::MAX));
        let length = samples * 1_000_000_000 / u64::from(waveform.rate_millihertz.max(1));
        let taken = asked.taken + Duration::from_micros(length).max(MIN_BATCH_DURATION);
        let elapsed = now.since(asked.since);
        if taken > elapsed + elapsed / CLOCK_DRIFT_DIVISOR + SLACK {
            return Err(Fault::PeerLimit("waveform data arrives faster than its sample rate"));
        }
        asked.taken = taken;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use protocol::{
        id::BootId,
        vitals::{Decimal, SampleTime},
        waveform::Packed,
    };

    use super::*;

    fn batch(signal: Signal, samples: usize) -> Waveform {
        Waveform {
            signal,
            boot: BootId(1),
            first: 0,
            taken: SampleTime { since_boot_ms: 0, wall: None },
            rate_millihertz: 100_000,
            scale: Decimal { mantissa: 1, exponent: 0 },
            unit: "mV".into(),
            simulated: true,
            samples: Packed::pack(&vec![0; samples]).0,
        }
    }

    fn asked(seconds: u16) -> Waveforms {
        let mut waveforms = Waveforms::default();
        waveforms.update_request(
            WaveformRequest { signal: Signal::ECG, seconds },
            &Actor::program("a"),
            Monotonic(0),
        );
        waveforms
    }

    #[test]
    fn waveform_is_accepted_only_while_requested() {
        let mut waveforms = asked(10);
        assert!(waveforms.accept_batch(&batch(Signal::ECG, 100), Monotonic(1_000)).is_ok());
        assert!(
            waveforms.accept_batch(&batch(Signal::ECG, 100), Monotonic(15_000)).is_ok(),
            "a batch in transit is accepted"
        );
        assert!(waveforms.accept_batch(&batch(Signal::ECG, 100), Monotonic(15_001)).is_err());
        assert!(waveforms.accept_batch(&batch(Signal::PPG_RED, 100), Monotonic(1_000)).is_err());
        waveforms.update_request(
            WaveformRequest { signal: Signal::ECG, seconds: 0 },
            &Actor::program("a"),
            Monotonic(20_000),
        );
        assert!(
            waveforms.accept_batch(&batch(Signal::ECG, 100), Monotonic(21_000)).is_ok(),
            "a batch in transit is accepted"
        );
        assert!(waveforms.accept_batch(&batch(Signal::ECG, 100), Monotonic(25_001)).is_err());
    }

    #[test]
    fn one_viewer_stopping_does_not_stop_the_others() {
        let mut waveforms = Waveforms::default();
        let mut ask = |who, seconds, now| {
            let request = WaveformRequest { signal: Signal::ECG, seconds };
            waveforms.update_request(request, &Actor::program(who), Monotonic(now)).seconds
        };
        assert_eq!(ask("a nurse", 60, 0), 60);
        assert_eq!(ask("a doctor", 10, 1_000), 59, "the device streams until the last request expires");
        assert_eq!(ask("a doctor", 0, 2_000), 58);
        assert_eq!(ask("a nurse", 0, 3_000), 0);
    }

    #[test]
    fn waveform_faster_than_its_sample_rate_is_rejected() {
        let mut waveforms = asked(600);
        let taken = |waveforms: &mut Waveforms, samples, now| {
            (0..1_000)
                .filter(|_| waveforms.accept_batch(&batch(Signal::ECG, samples), Monotonic(now)).is_ok())
                .count()
        };
        assert_eq!(taken(&mut waveforms, 100, 0), 5);
        assert_eq!(taken(&mut waveforms, 100, 60_000), 66);
        let mut waveforms = asked(600);
        assert_eq!(taken(&mut waveforms, 1, 0), 100, "small batches do not bypass the limit");
        assert_eq!(taken(&mut waveforms, 0, 1_000), 22);
    }
}
