//! From what devices measure to alarms about vital signs. There is this one way alone, for what comes now and for what is rehearsed.

use std::time::Duration;

use protocol::{
    id::{DeviceId, PatientId},
    time::{Monotonic, Now, UnixMillis},
    vitals::{Code, Sample},
};

use super::{Alarms, Condition, Side, Sign, Watch, feels_body};

/// A sign that no device has measured for so long is out of sight: any measures at least every 5 minutes.
pub const OUT_OF_SIGHT: Duration = Duration::from_secs(660);

/// What came from a patient's device.
#[derive(Debug, Clone, Copy)]
pub struct Heard<'a> {
    /// Whose.
    pub patient: &'a PatientId,
    /// The device.
    pub device: DeviceId,
    /// What it measured.
    pub sample: &'a Sample,
    /// When, as far as that is known.
    pub taken: Option<UnixMillis>,
    /// How old it may grow and still be what is so now.
    pub limit: Duration,
}

impl Heard<'_> {
    /// When it was taken, by a clock that nobody sets. What waited for long on a device says nothing of now.
    fn at(&self, now: Now) -> Option<Monotonic> {
        let age = now.wall.since(self.taken?.min(now.wall));
        let millis = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
        (age <= self.limit).then(|| Monotonic(now.mono.0.saturating_sub(millis)))
    }
}

/// Whether a quantity is looked at.
#[must_use]
pub fn is_judged(code: &Code) -> bool {
    Sign::of(code).is_some()
}

impl Alarms {
    /// Judges what a device measured. When it felt a body, if it did.
    pub fn hear(&mut self, watch: &mut Watch, heard: &Heard<'_>, now: Now) -> Option<Monotonic> {
        let at = heard.at(now)?;
        for sign in watch.hear(heard.device, heard.sample, at, heard.limit) {
            self.tell_sign(heard.patient, watch, sign, now);
        }
        (feels_body(heard.sample) == Some(true)).then_some(at)
    }

    /// Takes in what is to be said of a sign.
    pub fn tell_sign(&mut self, patient: &PatientId, watch: &Watch, sign: Sign, now: Now) {
        for (condition, found) in [
            (Condition::TooLow(sign), watch.beyond(sign, Side::Low, now.mono)),
            (Condition::TooHigh(sign), watch.beyond(sign, Side::High, now.mono)),
            (Condition::Implausible(sign), watch.implausible(sign)),
        ] {
            self.find(Some(patient), condition, found, now);
        }
    }

    /// What stands is judged again, because a device may have been taken off. Values that none measures any more are neither good nor
    /// bad. `felt`: when a device last felt a body.
    pub fn judge_again(
        &mut self,
        patient: &PatientId,
        watch: Option<&Watch>,
        felt: Option<Monotonic>,
        now: Now,
    ) {
        let standing: Vec<Condition> =
            self.of(patient).filter(|alarm| alarm.gone.is_none()).map(|alarm| alarm.condition).collect();
        let is_out_of_sight = felt.is_none_or(|felt| now.mono.since(felt) > OUT_OF_SIGHT);
        for condition in standing {
            match (condition, watch) {
                (
                    Condition::TooLow(sign) | Condition::TooHigh(sign) | Condition::Implausible(sign),
                    Some(watch),
                ) if watch.is_measured(sign, now.mono) => self.tell_sign(patient, watch, sign, now),
                _ if is_out_of_sight && condition.is_of_body() && !condition.is_said_by_patient() => {
                    self.lose_sight(Some(patient), condition, now);
                }
                _ => {}
            }
        }
    }
}
