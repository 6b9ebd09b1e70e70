//! Beds and alarms as screens, patients and metrics see them.

use std::collections::{BTreeMap, BTreeSet};

use alarms::{Alarm, Condition, Priority, Sign, State as AlarmState, Step};
use gateway_model::{
    event::{QuantityView, rfc3339},
    time::millis,
    view::{Advice, AlarmView, NoVitalsReason, PatientView, Reading, RhythmView},
};
use gateway_store::{alarms::Episode, clients::EnrolledClient};
use protocol::{
    credential::ClientKind,
    id::{DeviceId, PatientId},
    patient_info::OwnVitals,
    reading::Method,
    time::{Monotonic, Now},
    vitals::KnownQuantity,
};

use super::{Monitor, beds::LatestSample};
use crate::state::{context::Context, devices::AssignedDevice, monitor::beds, sessions::Absence};

/// The vital signs shown to patients on their own screen.
const SIGNS: [KnownQuantity; 5] = [
    KnownQuantity::HEART_RATE,
    KnownQuantity::PULSE_RATE,
    KnownQuantity::SPO2,
    KnownQuantity::BODY_TEMPERATURE,
    KnownQuantity::SKIN_TEMPERATURE,
];

#[derive(Debug)]
pub struct BedMetrics {
    pub patient: PatientId,
    pub devices: Vec<DeviceId>,
    pub is_simulated: bool,
    pub without: Option<NoVitalsReason>,
    /// The values reported by the bed's devices. Empty if the bed has no current vital signs.
    pub values: Vec<Value>,
    pub rhythm: Option<RhythmView>,
    /// The alarms whose condition is still present.
    pub alarms: Vec<(Condition, Priority)>,
}

#[derive(Debug)]
pub struct Value {
    pub of: &'static KnownQuantity,
    /// The current value, or `None` if it is stale or the device could not measure it.
    pub current: Option<f64>,
    pub is_plausible: bool,
    pub is_simulated: bool,
}
impl Monitor {
    pub(crate) fn bed(
        &self,
        cx: Context<'_>,
        patient: &PatientId,
        clients: &[&EnrolledClient],
        with_samples: bool,
        time: Now,
    ) -> PatientView {
        let now = time.mono;
        let person = cx.directory.get(patient);
        let computer = clients.iter().find(|client| client.id.kind() == ClientKind::Patient);
        let session = computer.and_then(|computer| cx.sessions.get(&computer.id));
        let newest = self.beds.newest(patient, now);
        let clock_was_set = cx.clocks.was_just_set(time);
        let waits_for_disk = clients.iter().any(|client| cx.waits_for_disk(&client.id, now));
        let away = cx.sessions.absence(patient) == Some(Absence::SignedOut);
        let standby = person.and_then(|person| person.on_standby(time.wall));
        let readings = self.beds.readings(patient, now);
        // Do not highlight values during standby, when the device may not be worn.
        let watched = person.filter(|_| standby.is_none());
        let beyond = watched.map(|person| beds::beyond(&readings, &person.limits, now)).unwrap_or_default();
        let rhythm = beds::rhythm(&readings, now);
        let mut readings: Vec<Reading> = readings.iter().map(|reading| reading_view(reading, now)).collect();
        self.add_spot_readings(patient, &mut readings, time);
        let mut needs: Vec<_> =
            self.alarms.of(patient).map(|alarm| self.alarm_view(cx, alarm, time)).collect();
        needs.sort_by_key(AlarmView::place_at_bed);
        PatientView {
            id: patient.to_string(),
            name: person.and_then(|person| person.details.name.clone()),
            room: person.and_then(|person| person.details.room.clone()),
            needs,
            no_alarm: person.iter().flat_map(|person| person.limits.off()).collect(),
            beyond,
            standby_until: standby.map(rfc3339),
            connected: session.is_some(),
            since: session.map(|s| s.since).or_else(|| computer.and_then(|c| c.last_seen)).map(rfc3339),
            session: session.map(|s| s.session.to_string()),
            source: session.map(|s| s.source.clone()),
            epoch: session.map(|_| cx.sessions.roster().epoch().to_string()),
            has_computer: computer.is_some(),
            without: self.no_vitals_reason(cx, patient, time),
            rhythm: (!readings.is_empty()).then_some(rhythm),
            readings,
            last_vitals: newest.filter(|_| with_samples).map(LatestSample::view),
            vitals_age_ms: newest.map(|newest| millis(newest.age(now))),
            vitals_current: newest.is_some_and(|newest| newest.is_current(now)),
            post_quantum: session.map(|s| s.post_quantum),
            away,
            clock_ahead_ms: computer.and_then(|computer| cx.clocks.of(&computer.id, time)),
            clock_was_set,
            waits_for_disk,
            news2: self.score_view(cx, patient, time).map(Box::new),
            question_since: cx.messaging.waits_since(patient).map(rfc3339),
            last_unread: cx.messaging.last_unread(patient).map(rfc3339),
            phone_app: cx.phone_view(patient, time.wall),
            monitoring: person.map(|person| self.monitoring_view(cx, person, time)).unwrap_or_default(),
        }
    }

    /// Returns the open alarms, highest priority first. Within a priority, cardiac arrest comes first, then a possible
    /// one, then the oldest. Alarms of the same condition swap places so that a markedly worse value comes first.
    pub(crate) fn alarm_views(&self, cx: Context<'_>, now: Now) -> Vec<AlarmView> {
        let rank = |alarm: &Alarm| {
            // No staff member has seen what a backlog reveals, so it precedes technical alarms, but not live findings.
            let is_late = alarm.is_late && !alarm.is_ongoing() && alarm.condition.is_physiological();
            let can_wait = !alarm.reports_arrest();
            (
                std::cmp::Reverse(alarm.urgency()),
                !alarm.is_ongoing() && !is_late,
                can_wait || is_late,
                // Sort fibrillation before asystole: an asystole alarm stays open during fibrillation, but not the
                // reverse.
                alarm.condition == Condition::NoHeartbeat && !is_late,
                !self.makes_call(alarm),
                alarm.call.reminded().is_some(),
                !alarm.condition.is_physiological(),
                is_late,
                can_wait,
                !alarm.suggests_arrest(),
            )
        };
        let mut alarms: Vec<_> = self.alarms.iter().map(|alarm| (rank(alarm), alarm)).collect();
        alarms.sort_by_key(|(rank, alarm)| (*rank, alarm.number));
        let mut worst_last = BTreeMap::<_, Vec<&Alarm>>::new();
        for (rank, alarm) in alarms.iter().rev() {
            worst_last.entry((*rank, alarm.condition)).or_default().push(alarm);
        }
        worst_last.values_mut().for_each(|same| same.sort_by_key(|alarm| alarm.severity()));
        let alarms =
            alarms.iter().filter_map(|(rank, alarm)| worst_last.get_mut(&(*rank, alarm.condition))?.pop());
        alarms.map(|alarm| self.alarm_view(cx, alarm, now)).collect()
    }

    /// Builds the history view of an open or ended alarm. `mistake` names the wrong data that it came from, if any.
    pub(crate) fn episode_view(
        &self,
        cx: Context<'_>,
        Episode { alarm, ended }: &Episode,
        mistake: Option<&str>,
        now: Now,
    ) -> AlarmView {
        let live = self.alarm(alarm.number);
        let alarm = live.filter(|_| ended.is_none()).unwrap_or(alarm);
        let mut view = ended.map_or_else(
            || self.alarm_view(cx, alarm, now),
            |ended| {
                let person = alarm.patient.as_ref().and_then(|patient| cx.directory.get(patient));
                let mut view = AlarmView::new(alarm, person, None, ended.since(alarm.began.wall), None, None);
                (view.course.advice, view.course.missing_sign) = (None, None);
                AlarmView {
                    state: AlarmState::Off,
                    priority: alarm.priority,
                    // Omit the advice, because an ended alarm needs no action.
                    text: view.plain_text().to_owned(),
                    what: None,
                    ended: Some(rfc3339(ended)),
                    origin: self.origin_of(cx, alarm),
                    ..view
                }
            },
        );
        // Report how long the condition lasted, not how long the alarm waited to be accepted.
        if let Some(gone) = alarm.gone {
            view.for_ms = gone.wall.0.saturating_sub(alarm.began.wall.0);
        }
        let was_off = alarm.history.iter().any(|(_, step)| matches!(step, Step::Resumed {}));
        if was_off && alarm.condition.is_of_body() && alarm.gone.is_some() {
            view.origin
                .get_or_insert_with(|| "perhaps shorter: the duration includes gateway downtime".into());
        }
        if let Some(mistake) = mistake {
            view.origin = Some(mistake.into());
        }
        view
    }

    /// Returns a caveat about the value behind an alarm: that it may be another person's, came over an insecure link,
    /// or is implausibly extreme.
    fn origin_of(&self, cx: Context<'_>, alarm: &Alarm) -> Option<String> {
        if let Some(caveat) = alarm.caveat() {
            return Some(caveat.into());
        }
        let is_of_value = alarm.condition.sign().is_some();
        let is_insecure =
            alarm.device.is_some_and(|device| cx.devices.capabilities(device).has_insecure_link);
        if is_of_value && is_insecure {
            return Some(Method::INSECURE_LINK.to_string());
        }
        let (least, most) = match alarm.condition.sign()? {
            Sign::HeartRate => (30.0, 250.0),
            Sign::SpO2 => (50.0, 100.0),
            Sign::Respiration => (5.0, 60.0),
            Sign::Temperature => (25.0, 45.0),
            _ => return None,
        };
        let is_doubtful = !alarm.is_of_single_reading()
            && !cx.devices.capabilities(alarm.device?).validates_values
            && !(least..=most).contains(&alarm.value?.to_f64());
        is_doubtful.then(|| "extreme value: check the patient, then the sensor".into())
    }

    /// Builds the view of an open alarm for display.
    pub(crate) fn alarm_view(&self, cx: Context<'_>, alarm: &Alarm, now: Now) -> AlarmView {
        let patient = alarm.patient.as_ref();
        let person =
            patient.and_then(|patient| cx.directory.get(patient).or_else(|| self.departed.get(patient)));
        let worn = patient.map_or(&[][..], |patient| cx.devices.worn_by(patient));
        let device = worn.iter().find(|known| worn.len() > 1 && Some(known.device) == alarm.device);
        let name = device.map(AssignedDevice::display_name);
        let without = patient.and_then(|patient| self.no_vitals_reason(cx, patient, now));
        let watch = patient.and_then(|patient| self.watches.get(patient)).filter(|_| alarm.gone.is_none());
        let stopped = watch.and_then(|watch| watch.asystole(now.mono));
        let lasts =
            match (alarm.condition, stopped, patient.and_then(|patient| self.beds.newest(patient, now.mono)))
            {
                // Use the onset from the samples, which may have arrived late.
                (Condition::NoHeartbeat, Some(stopped), _) => stopped,
                // A device without body contact still sends fresh samples, so consider the alarm's onset too.
                (Condition::NoData, _, Some(newest)) if alarm.is_ongoing() => {
                    newest.age(now.mono).max(alarm.onset().elapsed(now.mono))
                }
                _ => alarm.began.elapsed(now.mono),
            };
        let with = if self.makes_call(alarm) || alarm.call.owner().is_some() {
            let (on_duty, all) = (cx.directory.on_duty(patient), cx.directory.clinicians());
            Some(alarm.call.standing(&on_duty, &all, &self.times, now.mono))
        } else {
            None
        };
        let mut view = AlarmView::new(alarm, person, with, lasts, name.as_deref(), without);
        // Note that beats have resumed, or the asystole alarm would contradict the displayed heart rate. This does not
        // apply if the device has since gone silent.
        if alarm.condition == Condition::NoHeartbeat
            && watch.is_some_and(|watch| watch.is_recovering(now.mono))
        {
            view.qualify(Advice::Beats);
        }
        // Note that the sign is no longer measured, or a heart that has since stopped could still appear merely fast.
        let is_series =
            |sign| watch.zip(alarm.device).is_some_and(|(watch, device)| watch.streams(device, sign));
        if let Condition::TooLow(sign) | Condition::TooHigh(sign) = alarm.condition
            && alarm.is_ongoing()
            && (!sign.is_pressure() || alarm.is_arterial() || is_series(sign))
            && !alarm.is_of_single_reading()
            && !watch.is_some_and(|watch| watch.measures(alarm, sign, now.mono))
        {
            view.qualify(Advice::Unmeasured);
        }
        if let Condition::Rhythm(kind) = alarm.condition
            && alarm.is_ongoing()
            && !watch.is_some_and(|watch| watch.is_present(kind, now.mono))
        {
            // Without a current ECG, "earlier finding" would suggest that the rhythm has ended.
            let is_analysed = watch.is_some_and(|watch| watch.is_analysed(now.mono));
            view.qualify(if is_analysed { Advice::Earlier } else { Advice::Unmeasured });
        }
        AlarmView { origin: self.origin_of(cx, alarm), ..view }
    }

    /// Returns the vital signs for a patient's own screen, or `None` if no sample has arrived since start-up.
    pub(crate) fn own_vitals(&self, cx: Context<'_>, patient: &PatientId, now: Now) -> Option<OwnVitals> {
        let newest = self.beds.newest(patient, now.mono)?;
        let readings = self.beds.readings(patient, now.mono);
        let current = readings.iter().filter(|reading| {
            reading.from.is_current(now.mono) && SIGNS.iter().any(|sign| reading.quantity.code == sign.code)
        });
        let battery = |newest: &LatestSample| cx.devices.get(&newest.device)?.view(now.mono)?.battery;
        Some(OwnVitals {
            age_ms: Some(millis(newest.age(now.mono))),
            battery: battery(newest),
            simulated: newest.sample.simulated,
            quantities: current.map(|reading| reading.quantity.clone()).collect(),
        })
    }

    pub(crate) fn bed_metrics(&self, cx: Context<'_>, patient: &PatientId, now: Now) -> BedMetrics {
        // Export no values during standby, when the device may not be worn, so that external alerting rules do not
        // fire.
        let standby = cx.directory.get(patient).and_then(|person| person.on_standby(now.wall));
        let without =
            standby.map(|_| NoVitalsReason::Standby).or_else(|| self.no_vitals_reason(cx, patient, now));
        let readings = if without.is_none() { self.beds.readings(patient, now.mono) } else { Vec::new() };
        let value = |beds::Reading { from, quantity }: &beds::Reading<'_>| {
            let measured = quantity.reading.ok().filter(|_| from.is_current(now.mono));
            Some(Value {
                of: KnownQuantity::of(&quantity.code)?,
                current: measured.map(|measured| measured.value.to_f64()),
                is_plausible: quantity.is_plausible(),
                is_simulated: from.sample.simulated,
            })
        };
        let alarms = self.alarms.of(patient).filter(|alarm| alarm.gone.is_none());
        BedMetrics {
            patient: patient.clone(),
            devices: cx.devices.worn_by(patient).iter().map(|worn| worn.device).collect(),
            is_simulated: self.beds.newest(patient, now.mono).is_some_and(|newest| newest.sample.simulated)
                && readings.iter().all(|reading| reading.from.sample.simulated),
            without,
            rhythm: (!readings.is_empty()).then(|| beds::rhythm(&readings, now.mono)),
            values: readings.iter().filter_map(value).collect(),
            alarms: Vec::from_iter(
                alarms.map(|alarm| (alarm.condition, alarm.priority)).collect::<BTreeSet<_>>(),
            ),
        }
    }
}

fn reading_view(beds::Reading { from, quantity }: &beds::Reading<'_>, now: Monotonic) -> Reading {
    Reading {
        tile: None,
        device: from.device.to_string(),
        seq: from.sample.seq.0,
        quantity: QuantityView::new(quantity),
        age_ms: millis(from.age(now)),
        current: from.is_current(now),
        limit_ms: from.limit().map(millis),
        simulated: from.sample.simulated,
        origin: from.sample.insecure_origin().map(|origin| origin.to_string()),
    }
}
