//! Spot readings (spot checks): cuff pressures (NIBP), values that a device sends only occasionally, and manual
//! observations. They stay on display together with their age.

use std::{collections::BTreeMap, ops::RangeInclusive, time::Duration};

use alarms::{
    Condition, Finding, Level, Limits, Priority, Side, Sign, SignEvaluator, UNMEASURED_AFTER, is_arterial,
};
use gateway_model::{
    event::{QuantityView, rfc3339},
    news2::{Part, Scale},
    view::{Reading, SpotView},
};
use gateway_store::alarms::Episode;
use protocol::{
    id::{DeviceId, PatientId},
    reading::Method,
    time::{Now, UnixMillis},
    vitals::{KnownQuantity, Quantity, Sample},
};
use serde::{Deserialize, Serialize};

use super::{Monitor, score::scored_signs};
use crate::state::{context::Context, devices::capabilities::Capabilities};

/// How long a spot reading counts towards NEWS2 and is checked against changed limits. After that it is only the last
/// known value.
pub(super) const SCORED_FOR: Duration = Duration::from_secs(4 * 3_600);
/// How far a device's clock may be ahead of the gateway's.
const CLOCK_TOLERANCE: Duration = Duration::from_mins(5);

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Spot {
    pub(super) device: DeviceId,
    seq: u64,
    pub(super) taken: UnixMillis,
    simulated: bool,
    pub(super) quantity: Quantity,
    /// Whether its source sends only [single readings](super::single).
    #[serde(default)]
    pub(super) is_single: bool,
    /// Whether a newer arterial pressure scores more, so that losing the line must not bring this one back into NEWS2.
    #[serde(default)]
    pub(super) is_outscored: bool,
}

/// The limit that a reading is beyond, and the priority of its alarm.
type Breach = (Side, Priority);

pub(super) const fn limit_condition(sign: Sign, side: Side) -> Condition {
    match side {
        Side::Low => Condition::TooLow(sign),
        Side::High => Condition::TooHigh(sign),
    }
}

/// How the patient reported a value, if they did.
pub(super) fn patient_origin(quantity: &Quantity) -> Option<String> {
    Some(quantity.reading.ok()?.method)
        .filter(|method| method.is_from_patient())
        .map(|method| method.to_string())
}

/// A quantity's NEWS2 points, if it is a systolic pressure.
fn systolic_points(quantity: &Quantity) -> Option<u8> {
    scored_signs(|known| (quantity.code == known.code).then_some(quantity), None)
        .score(Scale::One)
        .points(Part::Systolic)
}

impl Spot {
    pub(super) fn new(device: DeviceId, sample: &Sample, taken: UnixMillis, quantity: &Quantity) -> Self {
        Self {
            device,
            seq: sample.seq.0,
            taken,
            simulated: sample.simulated,
            quantity: quantity.clone(),
            is_single: false,
            is_outscored: false,
        }
    }

    /// Whether it was dated before the gateway's clock was set back. Any new reading then replaces it.
    fn is_misdated(&self, now: UnixMillis) -> bool {
        self.taken.since(now) > CLOCK_TOLERANCE
    }

    pub(super) fn breach(&self, limits: &Limits) -> Option<Breach> {
        let (sign, value) = Sign::measured(&self.quantity)?;
        let rule = limits.rule(sign)?;
        let side = if value < rule.passed_by(value)? { Side::Low } else { Side::High };
        let is_cool_skin = side == Side::Low && self.quantity.code == KnownQuantity::SKIN_TEMPERATURE.code;
        (!is_cool_skin).then_some((side, rule.priority(value)?))
    }
}

/// The spot readings of one patient's devices.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Spots {
    newest: BTreeMap<Sign, Spot>,
    /// Each device that has sent a vital sign, and whether it has sent only spot readings.
    devices: Vec<(DeviceId, bool)>,
}

impl Spots {
    /// Records a sample that `watch` has evaluated. Returns whether anything changed.
    pub(super) fn add(
        &mut self,
        device: DeviceId,
        Capabilities { may_send_spots, .. }: Capabilities,
        sample: &Sample,
        taken: UnixMillis,
        watch: &SignEvaluator,
        now: UnixMillis,
    ) -> bool {
        // Fast path: a wearable's only spot readings are blood pressures, which their unit identifies.
        let has_pressure =
            || sample.quantities.iter().any(|quantity| quantity.unit == KnownQuantity::SYSTOLIC.unit);
        if !may_send_spots
            && self.newest.is_empty()
            && self.devices.contains(&(device, false))
            && !has_pressure()
        {
            return false;
        }
        // A device for spot checks has no ECG beside its oximeter.
        let has = |known: KnownQuantity| sample.quantities.iter().any(|one| one.code == known.code);
        let is_monitor = has(KnownQuantity::HEART_RATE) && has(KnownQuantity::PULSE_RATE);
        let (mut has_changed, mut only_spots) = (false, is_monitor.then_some(false));
        for quantity in &sample.quantities {
            let Some((sign, _)) = Sign::measured(quantity) else {
                // A sensor that reports why it has no value measures continuously.
                if quantity.reading.is_err() && alarms::is_evaluated(&quantity.code) {
                    only_spots = Some(false);
                }
                continue;
            };
            let is_occasional = may_send_spots && !matches!(sign, Sign::Respiration | Sign::EndTidalCo2);
            // A cuff also reports the pulse, which counts as a spot reading whenever its pressure does.
            let is_cuff = || {
                sample.quantities.iter().filter_map(Sign::measured).any(|(sign, _)| sign.is_pressure())
                    && self.is_spot_device(device)
            };
            let series = || if sign == Sign::HeartRate && is_cuff() { Sign::Systolic } else { sign };
            let is_line = is_arterial(quantity);
            let is_spot =
                (sign.is_pressure() || is_occasional) && !is_line && !watch.streams(device, series());
            only_spots = Some(is_spot && only_spots != Some(false));
            // A worn sensor measures the skin, so it cannot rule out a fever that a thermometer has shown.
            let is_skin = sign == Sign::Temperature && !is_spot;
            let stays = |known: &Spot| {
                (known.taken, known.seq) >= (taken, sample.seq.0) && !known.is_misdated(now)
                    || is_skin && known.is_single
                    || is_line && self.has_abnormal_cuff(watch.limits(), taken)
            };
            if self.newest.get(&sign).is_some_and(stays) {
                if let Some(cuff) = self.newest.get_mut(&sign).filter(|cuff| is_line && cuff.taken <= taken) {
                    let is_outscored = systolic_points(quantity) > systolic_points(&cuff.quantity);
                    has_changed |= std::mem::replace(&mut cuff.is_outscored, is_outscored) != is_outscored;
                }
                continue;
            }
            has_changed |= self.newest.remove(&sign).is_some() || is_spot;
            if is_spot {
                self.newest.insert(sign, Spot::new(device, sample, taken, quantity));
            }
        }
        match (self.devices.iter_mut().find(|(known, _)| *known == device), only_spots) {
            (None, Some(only_spots)) => self.devices.push((device, only_spots)),
            (Some((_, was_spot @ true)), Some(false)) => *was_spot = false,
            _ => return has_changed,
        }
        true
    }

    /// Whether a cuff pressure that alarms or scores is so recent that an arterial line does not replace it.
    fn has_abnormal_cuff(&self, limits: &Limits, now: UnixMillis) -> bool {
        self.newest.iter().any(|(sign, spot)| {
            sign.is_pressure()
                && now.abs_diff(spot.taken) <= UNMEASURED_AFTER
                && (spot.breach(limits).is_some() || systolic_points(&spot.quantity) > Some(0))
        })
    }

    pub(super) fn add_single(&mut self, sign: Sign, spot: Spot, now: UnixMillis) {
        if self.newest.get(&sign).is_none_or(|known| known.taken <= spot.taken || known.is_misdated(now)) {
            self.newest.insert(sign, Spot { is_single: true, ..spot });
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.newest.is_empty()
    }

    pub(super) fn has_abnormal(&self, limits: &Limits) -> bool {
        self.newest.values().any(|spot| spot.breach(limits).is_some())
    }

    pub(super) fn is_spot_device(&self, device: DeviceId) -> bool {
        self.devices.contains(&(device, true))
    }

    /// Treats these devices as spot devices until they send a series again.
    pub(super) fn mark_as_spot(&mut self, applies: impl Fn(&DeviceId) -> bool) {
        self.devices.iter_mut().for_each(|(device, is_spot)| *is_spot |= applies(device));
    }

    pub(super) fn disown_singles(&mut self, device: DeviceId, period: &RangeInclusive<UnixMillis>) {
        self.newest
            .retain(|_, spot| !(spot.is_single && spot.device == device && period.contains(&spot.taken)));
    }

    /// Forgets a device. Single readings stay, because their source remains the patient's.
    pub(super) fn remove(&mut self, device: DeviceId) {
        self.newest.retain(|_, spot| spot.device != device || spot.is_single);
        self.devices.retain(|(known, _)| *known != device);
    }
}

impl Monitor {
    pub(super) fn spots(&self, patient: &PatientId) -> impl Iterator<Item = (&Sign, &Spot)> {
        self.monitoring.get(patient).into_iter().flat_map(|known| &known.spots.newest)
    }

    pub(crate) fn expect_continuous(&mut self, patient: &PatientId, device: DeviceId) {
        if !self.is_continuous(patient, device) {
            let devices = &mut self.change_monitoring(patient).spots.devices;
            devices.retain(|(known, _)| *known != device);
            devices.push((device, false));
        }
    }

    pub(crate) fn is_continuous(&self, patient: &PatientId, device: DeviceId) -> bool {
        self.monitoring.get(patient).is_some_and(|known| known.spots.devices.contains(&(device, false)))
    }

    /// A device's recent spot reading and its value, unless staff have typed a newer one.
    pub(super) fn recent_spot(
        &self,
        patient: &PatientId,
        sign: Sign,
        now: UnixMillis,
    ) -> Option<(&Spot, Level)> {
        let spot = self.monitoring.get(patient)?.spots.newest.get(&sign)?;
        let typed = self.charts.get(patient).and_then(|chart| chart.found.get(&sign));
        let counts =
            now.since(spot.taken) <= SCORED_FOR && typed.is_none_or(|typed| typed.at.wall <= spot.taken);
        Sign::measured(&spot.quantity).filter(|_| counts).map(|(_, value)| (spot, value))
    }

    pub(crate) fn cuff_pressure(&self, patient: &PatientId, now: UnixMillis) -> Option<Level> {
        self.recent_spot(patient, Sign::Systolic, now)
            .filter(|(spot, _)| !spot.is_outscored)
            .map(|(_, value)| value)
    }

    /// Raises an alarm for each recent, abnormal spot reading that `is_new`. The next reading may be hours away.
    fn raise_spots(
        &mut self,
        cx: Context<'_>,
        patient: &PatientId,
        now: Now,
        is_new: impl Fn(Sign, &Spot, Breach) -> bool,
    ) {
        let Some(person) = cx.directory.monitored(patient, now.wall) else {
            return;
        };
        for sign in Sign::ALL {
            let Some((spot, value)) = self.recent_spot(patient, sign, now.wall) else { continue };
            let breach = spot.breach(&person.limits).filter(|breach| is_new(sign, spot, *breach));
            let Some((side, priority)) = breach else { continue };
            if spot.is_single {
                self.raise_single(patient, &spot.clone(), &person.limits, now);
                continue;
            }
            let found = Finding { value: Some(value), device: Some(spot.device), ..Finding::of(priority) };
            let watch = self
                .watches
                .entry(patient.clone())
                .or_insert_with(|| SignEvaluator::new(person.limits.clone()));
            watch.resume(sign, side, found, now.mono);
            self.alarms.tell_sign(patient, watch, sign, now);
        }
    }

    /// Raises alarms for spot readings that are worse under the patient's new limits than under `before`. During a
    /// standby this is deferred.
    pub(super) fn reevaluate_spots(
        &mut self,
        cx: Context<'_>,
        patient: &PatientId,
        before: &Limits,
        now: Now,
    ) {
        if cx.directory.is_on_standby(patient, now.wall) {
            self.change_monitoring(patient).rated_by.get_or_insert_with(|| before.clone());
        }
        self.raise_spots(cx, patient, now, |_, spot, (side, priority)| {
            spot.breach(before).is_none_or(|known| known.0 != side || known.1 < priority)
        });
    }

    /// After a restart, raises alarms for abnormal spot readings that no `stored` alarm covers because the restart
    /// interrupted their alarm delay.
    pub(super) fn resume_spots(&mut self, cx: Context<'_>, stored: &[Episode], now: Now) {
        for patient in self.monitoring.keys().cloned().collect::<Vec<_>>() {
            self.raise_spots(cx, &patient, now, |sign, spot, (side, priority)| {
                let condition = limit_condition(sign, side);
                !stored.iter().any(|Episode { alarm, ended }| {
                    (alarm.patient.as_ref(), alarm.condition) == (Some(&patient), condition)
                        && alarm.priority >= priority
                        && alarm.gone.map(|gone| gone.wall).or(*ended).is_none_or(|end| end >= spot.taken)
                })
            });
        }
    }

    /// Adds the spot readings that arrived out of order or before a restart.
    pub(crate) fn add_spot_readings(&self, patient: &PatientId, readings: &mut Vec<Reading>, now: Now) {
        for (_, spot) in self.spots(patient).filter(|(_, spot)| !spot.is_single) {
            let (quantity, age_ms) =
                (QuantityView::new(&spot.quantity), now.wall.0.saturating_sub(spot.taken.0));
            let is_same = |reading: &Reading| reading.quantity.name == quantity.name;
            if readings.iter().any(|reading| is_same(reading) && (reading.current || reading.seq == spot.seq))
            {
                continue;
            }
            readings.retain(|reading| !is_same(reading));
            let method = spot.quantity.reading.map_or(Method::DIRECT, |measured| measured.method);
            readings.push(Reading {
                tile: None,
                device: spot.device.to_string(),
                seq: spot.seq,
                quantity,
                age_ms,
                current: false,
                limit_ms: Some(0),
                simulated: spot.simulated,
                origin: method.is_insecure().then(|| method.to_string()),
            });
        }
    }

    /// The newest spot reading of each sign, measured or typed.
    pub(crate) fn spot_views(&self, cx: Context<'_>, patient: &PatientId, now: Now) -> Vec<SpotView> {
        let view = |sign, value: Level, taken: UnixMillis, by, simulated| {
            let rule = cx.directory.get(patient).and_then(|person| person.limits.rule(sign));
            let priority = rule.and_then(|rule| rule.priority(value));
            SpotView {
                sign,
                value: value.to_f64(),
                time: rfc3339(taken),
                age_ms: now.wall.0.saturating_sub(taken.0),
                by,
                origin: None,
                beyond: priority.is_some(),
                priority,
                simulated,
            }
        };
        let measured = self.spots(patient).filter_map(|(sign, spot)| {
            let view = view(*sign, Sign::measured(&spot.quantity)?.1, spot.taken, None, spot.simulated);
            Some(SpotView { origin: patient_origin(&spot.quantity), ..view })
        });
        let typed = self.charts.get(patient).into_iter().flat_map(|chart| &chart.found);
        let typed =
            typed.map(|(sign, known)| view(*sign, known.level(), known.at.wall, known.by.clone(), false));
        let mut all: Vec<SpotView> = measured.chain(typed).collect();
        // A blood pressure is replaced as a whole.
        let pressure = all.iter().filter(|spot| spot.sign.is_pressure()).map(|spot| spot.age_ms).min();
        all.retain(|spot| !spot.sign.is_pressure() || Some(spot.age_ms) == pressure);
        all.sort_by_key(|spot| (spot.sign, spot.age_ms));
        all.dedup_by_key(|spot| spot.sign);
        // A normal value from before an ongoing limit alarm must not take the place of a lost sensor's.
        for alarm in self.alarms.of(patient).filter(|alarm| alarm.is_ongoing()) {
            let (Condition::TooLow(sign) | Condition::TooHigh(sign)) = alarm.condition else { continue };
            let is_same =
                |spot: &SpotView| spot.sign == sign || spot.sign.is_pressure() && sign.is_pressure();
            if !all.iter().any(|spot| is_same(spot) && spot.beyond) {
                all.retain(|spot| {
                    !is_same(spot) || spot.age_ms <= now.wall.0.saturating_sub(alarm.onset().wall.0)
                });
            }
        }
        all
    }
}
