//! The ECG of an alarm: when a body is in danger, its device is asked for half a minute of it, so that whoever comes later sees what was
//! seen. A value; it knows no session and no disk.

use std::time::Duration;

use protocol::{
    id::{ClientId, DeviceId},
    message::Instruction,
    time::{Monotonic, Now},
    waveform::{Signal, Waveform, WaveformRequest},
};

use super::{
    State,
    alarms::{Alarm, Step},
    event::rfc3339,
    roster::Outbound,
    view::EcgView,
};
use crate::api::By;

/// For so long, in seconds.
pub(super) const SECONDS: u16 = 30;
/// What is on its way may still come.
const SLACK: Duration = Duration::from_secs(5);
/// Recordings at once: each is some kilobytes.
const MOST: usize = 1_000;

#[derive(Debug)]
struct Recording {
    alarm: u64,
    device: DeviceId,
    until: Monotonic,
    batches: Vec<Waveform>,
}

/// The signals that are coming for alarms.
#[derive(Debug, Default)]
pub(super) struct Recordings(Vec<Recording>);

impl Recordings {
    pub(super) fn begin(&mut self, alarm: u64, device: DeviceId, now: Monotonic) {
        if self.0.len() < MOST {
            let until = now + Duration::from_secs(SECONDS.into());
            self.0.push(Recording { alarm, device, until, batches: Vec::new() });
        }
    }

    pub(super) fn hear(&mut self, device: DeviceId, batch: &Waveform, now: Monotonic) {
        let wanted =
            |recording: &&mut Recording| recording.device == device && now <= recording.until + SLACK;
        for recording in self.0.iter_mut().filter(wanted).filter(|_| batch.signal == Signal::ECG) {
            recording.batches.push(batch.clone());
        }
    }

    /// Those that are over, as they are kept.
    pub(super) fn take_done(&mut self, now: Monotonic) -> Vec<(u64, Vec<u8>)> {
        let done = self.0.extract_if(.., |recording| now > recording.until + SLACK);
        let kept = done.filter(|recording| recording.batches.iter().any(|batch| !batch.samples.is_empty()));
        kept.filter_map(|recording| Some((recording.alarm, postcard::to_allocvec(&recording.batches).ok()?)))
            .collect()
    }
}

impl State {
    /// Starts the recording of an alarm, if this step calls for one.
    pub(super) fn record_ecg(&mut self, alarm: &Alarm, step: Option<&Step>, now: Now) {
        // The present ECG does not show an episode that is over.
        let is_live = alarm.is_ongoing()
            && (step == Some(&Step::Began {})
                || step == Some(&Step::Again {}) && alarm.recurrences == 0 && alarm.is_late);
        if is_live && alarm.condition.is_of_body() && alarm.is_called() {
            self.ask_ecg(alarm, now);
        }
    }

    /// Hands finished recordings to the store.
    pub(super) fn collect_ecgs(&mut self, now: Now) {
        for (alarm, ecg) in self.watching.recordings.take_done(now.mono) {
            self.unnoted.keep_ecg(alarm, ecg);
        }
    }

    /// Asks the device of somebody in danger for what can be seen of the heart.
    fn ask_ecg(&mut self, alarm: &Alarm, now: Now) {
        let worn = alarm
            .patient
            .as_ref()
            .map_or(&[][..], |patient| self.worn_by(patient))
            .iter()
            .map(|worn| worn.device);
        let here = |device: &DeviceId| {
            !self.only_sends(*device) && self.roster.session(&ClientId::Wearable(*device)).is_some()
        };
        let Some(device) = alarm.device.into_iter().chain(worn).find(here) else { return };
        let request = WaveformRequest { signal: Signal::ECG, seconds: SECONDS };
        let by = By::program(&format!("alarm {}", alarm.number));
        let request = self.device(device, now.mono).waveforms.ask(request, &by, now.mono);
        let ask = Outbound::Instruction(Instruction::Waveform(request));
        if self.roster.send(&ClientId::Wearable(device), ask) {
            self.watching.recordings.begin(alarm.number, device, now.mono);
        }
    }
}

/// A signal as it was kept.
pub(super) fn read(kept: &[u8]) -> Option<EcgView> {
    let mut batches: Vec<Waveform> = postcard::from_bytes(kept).ok()?;
    batches.sort_by_key(|batch| batch.first);
    let Waveform { boot, rate_millihertz, scale, ref unit, simulated, taken, first, .. } =
        *batches.first()?;
    let most = u64::from(rate_millihertz) * u64::from(SECONDS) * 2 / 1_000;
    let mut samples = Vec::new();
    // After a reset of the device the numbers begin anew.
    for batch in batches.iter().filter(|batch| batch.boot == boot && batch.first - first < most) {
        let at = usize::try_from(batch.first - first).ok()?;
        samples.resize(samples.len().max(at), None);
        samples.truncate(at);
        samples.extend(batch.samples.unpack().into_iter().map(Some));
    }
    Some(EcgView {
        time: taken.wall.map(rfc3339),
        rate_hz: f64::from(rate_millihertz) / 1_000.0,
        scale: scale.to_f64(),
        unit: unit.clone(),
        simulated,
        samples,
    })
}

#[cfg(test)]
mod tests {
    use protocol::{
        id::BootId,
        vitals::{Decimal, SampleTime},
        waveform::Packed,
    };

    use super::*;

    const DEVICE: DeviceId = DeviceId::from_bytes([1; 16]);

    fn batch(first: u64, samples: &[i32]) -> Waveform {
        Waveform {
            signal: Signal::ECG,
            boot: BootId(1),
            first,
            taken: SampleTime { since_boot_ms: 0, wall: None },
            rate_millihertz: 100_000,
            scale: Decimal { mantissa: 5, exponent: -3 },
            unit: "mV".into(),
            simulated: true,
            samples: Packed::pack(samples).0,
        }
    }

    #[test]
    fn half_a_minute_is_kept_with_its_gaps_and_nothing_after_it() {
        let mut recordings = Recordings::default();
        recordings.begin(7, DEVICE, Monotonic(0));
        recordings.hear(DEVICE, &batch(105, &[4, 5]), Monotonic(2_000));
        recordings.hear(DEVICE, &batch(100, &[1, 2, 3]), Monotonic(3_000));
        recordings.hear(DeviceId::from_bytes([2; 16]), &batch(103, &[9]), Monotonic(3_000));
        recordings.hear(DEVICE, &batch(107, &[6]), Monotonic(36_000));
        assert!(recordings.take_done(Monotonic(35_000)).is_empty());
        let done = recordings.take_done(Monotonic(35_001));
        assert_eq!(done[0].0, 7);
        let ecg = read(&done[0].1).unwrap();
        assert_eq!(ecg.samples, [Some(1), Some(2), Some(3), None, None, Some(4), Some(5)]);
        assert_eq!((ecg.rate_hz, ecg.scale, ecg.simulated), (100.0, 0.005, true));
    }
}
