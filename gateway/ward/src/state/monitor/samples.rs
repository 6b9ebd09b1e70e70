//! Evaluates samples, and decides how promptly a wearable must send them. Firmware reports values beyond the default
//! limits immediately, but does not know a patient's own limits or observations. Where those matter, the wearable is
//! set to upload continuously.

use std::time::Duration;

use alarms::{Limits, Profile, Range, ReceivedSample, Sign, SignEvaluator, has_body_contact, is_replayed};
use gateway_model::news2::{Scale, Signs};
use protocol::{
    cadence::Cadence,
    id::{DeviceId, PatientId},
    time::{Monotonic, Now, UnixMillis},
    vitals::{KnownQuantity, Sample},
};

use super::{LastSeen, Monitor, help::without_call};
use crate::state::{context::Context, devices::device::Device};

/// If manual observations score at least this many NEWS2 points, the wearable must upload continuously. Firmware
/// uploads early only when its own values score 4, but with these points added, a score of 3 already reaches the alarm
/// threshold of 5.
const HIDDEN_POINTS: u8 = 2;

/// Upload delays up to this are not reported, because the alarm rules themselves wait as long.
const NOTABLE_DELAY_MS: u64 = 5_000;

/// Whether a value can be beyond these limits while it is within the defaults of every profile.
fn is_narrower_than_default(limits: &Limits) -> bool {
    let is_narrower = |(sign, own): (&Sign, &Range)| {
        let defaults = [Profile::Standard, Profile::Minute].map(|profile| {
            Limits { profile, ..Limits::default() }.rule(*sign).map(|rule| rule.range).unwrap_or_default()
        });
        own.low.is_some_and(|own| defaults.iter().filter_map(|range| range.low).all(|low| own > low))
            || own
                .high
                .filter(|high| *sign != Sign::SpO2 || high.to_f64() < 100.0)
                .is_some_and(|own| defaults.iter().filter_map(|range| range.high).all(|high| own < high))
    };
    limits.own.iter().any(is_narrower)
}

/// A sample, with the device that sent it and the patient it belongs to.
#[derive(Clone, Copy)]
pub(crate) struct Incoming<'a> {
    pub(crate) device: DeviceId,
    pub(crate) patient: &'a PatientId,
    pub(crate) sample: &'a Sample,
}

impl Monitor {
    /// Updates a bed's displayed readings with a sample. Returns the estimated measurement time if the sample has no
    /// timestamp.
    pub(crate) fn show(&mut self, cx: Context<'_>, input: Incoming<'_>, now: Now) -> Option<UnixMillis> {
        let Incoming { device, patient, sample } = input;
        let dated = cx.devices.date(device, sample, now);
        self.beds.update(patient, device, &without_call(sample), dated, cx.devices.cadence(device), now);
        dated
    }

    /// Evaluates a sample for alarms. `dated` is its estimated time if the device's clock was unset.
    pub(crate) fn evaluate(
        &mut self,
        cx: Context<'_>,
        input: Incoming<'_>,
        dated: Option<UnixMillis>,
        now: Now,
    ) {
        let Incoming { device, patient, sample } = input;
        let taken = sample.taken.wall.or(dated).map(|taken| taken.min(now.wall));
        if self.was_on_standby(cx, patient, taken.unwrap_or(now.wall), now.wall) {
            return;
        }
        // If the patient is on standby now, treat samples taken before the standby as late data.
        let limit = if self.was_on_standby(cx, patient, now.wall, now.wall) {
            Duration::ZERO
        } else {
            cx.devices.cadence(device).age_limit()
        };
        if !self.monitoring.contains_key(patient) {
            self.change_monitoring(patient);
        }
        if !self.watches.contains_key(patient) {
            let limits = cx.directory.limits(patient);
            self.watches.insert(patient.clone(), SignEvaluator::new(limits));
        }
        // A legacy device cannot detect body contact. If the patient wears nothing else, receiving its data counts as
        // contact.
        let cannot_feel = !cx.devices.wears_any(patient, |device| device.detects_contact);
        let capabilities = cx.devices.capabilities(device);
        let may_send_spots = capabilities.may_send_spots;
        // If the patient also has a contact-detecting device, a legacy sample only starts the timeout, so that it
        // cannot mask that device's absence.
        let is_first = || !self.last.felt.contains_key(patient) && !self.last.resumed.contains_key(patient);
        let is_felt = sample.insecure_origin().is_some() && (cannot_feel && !is_replayed(sample) || is_first())
            // A monitor reports no sensor faults, so the timeout also starts if it has never measured anything.
            || may_send_spots && is_first() && has_body_contact(sample) == Some(false);
        let Self { watches, alarms, last: LastSeen { felt, .. }, monitoring, unsaved, .. } = self;
        let Some((watch, monitoring)) = watches.get_mut(patient).zip(monitoring.get_mut(patient)) else {
            return;
        };
        let heard = ReceivedSample { patient, device, sample, taken, limit };
        let at = alarms.hear(watch, &heard, now);
        let Some(taken) = taken else { return };
        if monitoring.spots.add(device, capabilities, sample, taken, watch, now.wall) {
            unsaved.insert(patient.clone());
            if monitoring.spots.has_abnormal(watch.limits()) {
                self.unsaved_spots.insert(device);
            }
        }
        let has_weight = || sample.quantities.iter().any(|one| one.code == KnownQuantity::WEIGHT.code);
        let may_be_planned = monitoring.progress.has_plan() || may_send_spots && has_weight();
        if let Some(at) = at.or_else(|| is_felt.then_some(now.mono)) {
            match felt.get_mut(patient) {
                Some(felt) => *felt = at.max(*felt),
                None => drop(felt.insert(patient.clone(), at)),
            }
        }
        self.score_sample(cx, &heard, taken, now);
        if may_be_planned && !cx.devices.doubted.contains_key(&device) {
            self.follow_plan(input, taken, now);
        }
    }

    /// Evaluates, as late data, a sample that is dated before the device's current pairing.
    fn evaluate_former(&mut self, cx: Context<'_>, input: Incoming<'_>, now: Now) {
        let Incoming { device, patient, sample } = input;
        if cx.directory.contains(patient) {
            self.find_help_call(cx, input, UnixMillis(0), now);
        }
        let taken = sample.taken.wall;
        let counts = !self.was_on_standby(cx, patient, taken.unwrap_or(now.wall), now.wall);
        let Some(person) = cx.directory.get(patient).filter(|_| counts) else { return };
        let Self { former, alarms, .. } = self;
        let known = former.remove(&device).filter(|(wearer, _)| wearer == patient);
        let (wearer, mut watch) =
            known.unwrap_or_else(|| (patient.clone(), SignEvaluator::new(person.limits.clone())));
        alarms.hear(
            &mut watch,
            &ReceivedSample { patient, device, sample, taken, limit: Duration::ZERO },
            now,
        );
        former.insert(device, (wearer, watch));
    }

    /// Evaluates a previous wearer's sample, one without a time, or one that a wrong clock dated before the pairing.
    pub(crate) fn evaluate_late(&mut self, cx: Context<'_>, input: Incoming<'_>, is_former: bool, now: Now) {
        if is_former || input.sample.taken.wall.is_some() {
            self.evaluate_former(cx, input, now);
        } else {
            self.evaluate(cx, input, cx.devices.date(input.device, input.sample, now), now);
        }
    }

    pub(crate) fn set_cadence(
        &mut self,
        patient: &PatientId,
        device: DeviceId,
        cadence: Cadence,
        now: Monotonic,
    ) {
        self.beds.set_cadence(patient, device, cadence, now);
        if let Some(watch) = self.watches.get_mut(patient) {
            watch.extend_age_limit(device, cadence.age_limit(), now);
        }
    }

    pub(crate) fn mark_fresh(&mut self, patient: &PatientId) {
        if let Some([_, later]) =
            self.fresh.as_mut().filter(|fresh| fresh.iter().all(|some| !some.contains(patient)))
        {
            later.insert(patient.clone());
        }
    }

    /// Removes and returns up to `most` beds that have received new samples. `wanted` turns this tracking on or off.
    pub(crate) fn fresh_beds(&mut self, wanted: bool, most: usize) -> Vec<PatientId> {
        if !wanted {
            self.fresh = None;
            return Vec::new();
        }
        let [next, later] = self.fresh.get_or_insert_default();
        if next.is_empty() {
            std::mem::swap(next, later);
        }
        std::iter::from_fn(|| next.pop_first()).take(most).collect()
    }

    /// Whether this patient's limits, NEWS2 or alarms require live data from the wearable.
    pub(crate) fn needs_live(&self, cx: Context<'_>, patient: &PatientId, device: DeviceId) -> bool {
        let observed = self
            .charts
            .get(patient)
            .map(|chart| chart.score_at(Signs::default(), Scale::One, UnixMillis(u64::MAX)).points);
        let is_unwell = || {
            self.alarms
                .of(patient)
                .any(|alarm| alarm.condition.is_physiological() && alarm.is_called() && alarm.is_ongoing())
        };
        (observed >= Some(HIDDEN_POINTS)
            || cx.devices.get(&device).is_some_and(Device::may_delay_alarms) && is_unwell()
            || cx.directory.get(patient).is_some_and(|person| is_narrower_than_default(&person.limits)))
            && !cx.devices.only_sends(device)
    }

    /// The longest time for which one of a patient's wearables may hold an abnormal value, in milliseconds.
    pub(crate) fn alarm_delay_ms(&self, cx: Context<'_>, patient: &PatientId) -> Option<u64> {
        let worn = cx.devices.worn_by(patient).iter().filter(|worn| !cx.devices.only_sends(worn.device));
        let devices =
            worn.filter_map(|worn| cx.devices.get(&worn.device)).filter(|device| device.may_delay_alarms());
        let delay = devices
            .filter(|device| device.firmware().is_some())
            .map(|device| device.cadence().age_by_design())
            .max()?;
        delay.as_millis().try_into().ok().filter(|ms| *ms > NOTABLE_DELAY_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_limits_that_firmware_could_miss_are_narrower() {
        for (sign, range, expected) in [
            (Sign::HeartRate, "100..180", true),
            (Sign::HeartRate, "50..119", true),
            (Sign::HeartRate, "50..120", false),
            (Sign::HeartRate, "off", false),
            (Sign::SpO2, "88..92", true),
            (Sign::SpO2, "88..100", false),
            (Sign::SpO2, "85..", false),
            (Sign::Systolic, "90..160", false),
            (Sign::Systolic, "120..160", true),
        ] {
            let limits = Limits { own: [(sign, range.parse().unwrap())].into(), ..Limits::default() };
            assert_eq!(is_narrower_than_default(&limits), expected, "{sign:?} {range}");
        }
    }
}
