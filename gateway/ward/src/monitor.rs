//! Watching over patients. What devices tell and what is missing becomes [`alarms`]; they are told at once, kept as soon as
//! the disk takes them, and answered by people (`answering`). What is judged here is judged whatever the disk does.

mod administration;
mod missing;
mod monitoring;
mod observed;
mod related;
mod spot;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::MutexGuard,
    time::Duration,
};

use alarms::{
    Alarm, Alarms, Change, Condition, Finding, Heard, Moment, Priority, Reminders, Step, Times, Watch,
    is_replayed,
};
use gateway_model::{journal::Happening, person::Person, storage::StoreHealth};
use gateway_store::{StoreError, alarms::Episode};
use protocol::{
    id::{ClientId, DeviceId, PatientId},
    time::{Monotonic, Now, UnixMillis},
    vitals::Sample,
};

use self::monitoring::Monitoring;
use crate::{
    State, Ward,
    ecg::Recordings,
    help::Answered,
    snapshot::{AT_ONCE, Paired},
};

/// From here on a device says that it must be charged, and from there on that it was.
pub const BATTERY_LOW: (u8, u8) = (20, 23);
/// So long after it was given to a patient, a device without a login that never sent is missed.
const EXPECTED: Duration = Duration::from_secs(300);
/// A round yields about this often at most, so that a busy runtime cannot stretch it far.
const SLICES: usize = 20;
/// Closed alarms that are loaded at a start, so that a returning condition continues its episode.
const RECENT: u32 = 1_000;
/// A patient's alarms that are searched at a start for one that covers their last spot reading.
const RECENT_OF_PATIENT: u32 = 50;

/// A paired wearable, as the disk said last.
#[derive(Debug, Clone)]
pub(crate) struct Worn {
    pub(crate) device: DeviceId,
    pub(crate) name: Option<String>,
    /// Whether it has ever been in session, or should have been.
    was_here: bool,
}

impl Worn {
    pub(crate) fn called(&self) -> String {
        self.name.clone().unwrap_or_else(|| self.device.to_string().chars().take(8).collect())
    }
}

/// What the ward knows for its alarms.
#[derive(Debug, Default)]
pub(crate) struct Watching {
    /// Whether this is a backup that is only looked at.
    is_shown: bool,
    pub(crate) alarms: Alarms,
    pub(crate) times: Times,
    pub(crate) reminders: Reminders,
    pub(crate) monitoring: BTreeMap<PatientId, Monitoring>,
    /// Patients whose monitoring state has changed since it was stored.
    unsaved: BTreeSet<PatientId>,
    /// Discharged patients who still have an alarm, which needs their name and room.
    pub(crate) departed: BTreeMap<PatientId, Person>,
    /// Vital signs against limits, of those whose devices have sent something since the start.
    pub(crate) watches: BTreeMap<PatientId, Watch>,
    /// The same for the backlog that a reassigned device still holds of an earlier wearer.
    former: BTreeMap<DeviceId, (PatientId, Watch)>,
    pub(crate) worn: BTreeMap<PatientId, Vec<Worn>>,
    /// Whether the disk has said who wore what at the start.
    knows_worn: bool,
    /// When somebody last got a device or lost one, with all that it had sent. Nobody was missed before that, unless an alarm says so.
    changed: BTreeMap<PatientId, Monotonic>,
    /// Patients whose computers were lost without a goodbye.
    pub(crate) cut_off: BTreeSet<PatientId>,
    /// Signals that are coming for alarms.
    pub(crate) recordings: Recordings,
    /// When a device last felt a body.
    felt: BTreeMap<PatientId, Monotonic>,
    /// Until when somebody was on standby.
    rested: BTreeMap<PatientId, Monotonic>,
    /// When somebody called for help last.
    pub(crate) called: BTreeMap<PatientId, Moment>,
    /// What somebody was last answered who called for help.
    pub(crate) answered: BTreeMap<PatientId, Answered>,
    /// When samples of somebody were found to be lost.
    pub(crate) gaps: BTreeMap<PatientId, Monotonic>,
}

impl State {
    pub(crate) fn worn_by(&self, patient: &PatientId) -> &[Worn] {
        self.watching.worn.get(patient).map_or(&[], Vec::as_slice)
    }

    /// Whether a device of this name is paired, connected or not.
    pub(crate) fn is_paired(&self, client: &ClientId) -> bool {
        match client {
            ClientId::Patient(patient) => self.paired.contains(patient),
            ClientId::Wearable(id) => self.watching.worn.values().flatten().any(|worn| worn.device == *id),
        }
    }

    /// Judges what a device measured; `dated`: when, if the device had no time.
    pub(crate) fn judge(
        &mut self,
        device: DeviceId,
        patient: &PatientId,
        sample: &Sample,
        dated: Option<UnixMillis>,
        now: Now,
    ) {
        let taken = sample.taken.wall.or(dated).map(|taken| taken.min(now.wall));
        if self.was_on_standby(patient, taken.unwrap_or(now.wall), now.wall) {
            return;
        }
        // During a standby, samples from before it are late data.
        let limit = if self.was_on_standby(patient, now.wall, now.wall) {
            Duration::ZERO
        } else {
            self.device(device, now.mono).cadence().age_limit()
        };
        if !self.watching.monitoring.contains_key(patient) {
            self.watching.change_monitoring(patient);
        }
        if !self.watching.watches.contains_key(patient) {
            let limits = self.people.get(patient).map(|person| person.limits.clone()).unwrap_or_default();
            self.watching.watches.insert(patient.clone(), Watch::new(limits));
        }
        // An old device cannot feel a body: where nothing else is worn, that it sends is all that can be known.
        let cannot_feel =
            self.worn_by(patient).iter().all(|worn| !self.capabilities(worn.device).detects_contact);
        let may_send_spots = self.capabilities(device).may_send_spots;
        // Else it only starts the time within which another device has to: it must not hide that one is missing.
        let is_felt = sample.insecure_origin().is_some()
            && (cannot_feel && !is_replayed(sample) || !self.watching.felt.contains_key(patient));
        let Watching { watches, alarms, felt, monitoring, unsaved, .. } = &mut self.watching;
        let Some((watch, monitoring)) = watches.get_mut(patient).zip(monitoring.get_mut(patient)) else {
            return;
        };
        let heard = Heard { patient, device, sample, taken, limit };
        let at = alarms.hear(watch, &heard, now);
        let Some(taken) = taken else { return };
        if monitoring.spots.add(device, may_send_spots, sample, taken, watch) {
            unsaved.insert(patient.clone());
            if let Some(device) = self.devices.get_mut(&device) {
                device.has_unsaved_spot |= monitoring.spots.has_abnormal(watch.limits());
            }
        }
        if let Some(at) = at.or_else(|| is_felt.then_some(now.mono)) {
            match felt.get_mut(patient) {
                Some(felt) => *felt = at.max(*felt),
                None => drop(felt.insert(patient.clone(), at)),
            }
        }
        self.score_sample(&heard, taken, now);
    }

    /// Evaluates, as late data, a sample of a patient who no longer wears the device.
    pub(crate) fn judge_former(&mut self, device: DeviceId, patient: &PatientId, sample: &Sample, now: Now) {
        if self.people.contains_key(patient) {
            self.hear_calls(device, patient, UnixMillis(0), std::slice::from_ref(sample), now);
        }
        let taken = sample.taken.wall;
        let counts = !self.was_on_standby(patient, taken.unwrap_or(now.wall), now.wall);
        let Some(person) = self.people.get(patient).filter(|_| counts) else { return };
        let Watching { former, alarms, .. } = &mut self.watching;
        let known = former.remove(&device).filter(|(wearer, _)| wearer == patient);
        let (wearer, mut watch) =
            known.unwrap_or_else(|| (patient.clone(), Watch::new(person.limits.clone())));
        alarms.hear(&mut watch, &Heard { patient, device, sample, taken, limit: Duration::ZERO }, now);
        former.insert(device, (wearer, watch));
    }

    /// Somebody answers for fewer patients than before, or for none.
    pub(crate) fn release(&mut self, name: &str, now: Now) {
        let mut alarms = std::mem::take(&mut self.watching.alarms);
        alarms.release(name, |patient| self.on_duty(patient).iter().any(|known| known == name), now);
        self.watching.alarms = alarms;
    }

    /// Whether devices cannot reach this gateway: what it does not hear from them means nothing.
    pub(crate) fn is_off(&self) -> bool {
        self.watching.is_shown || self.lives.replaced_since().is_some()
    }

    /// Somebody works here from now on: what strangers to the staff had taken goes to those who do.
    pub(crate) fn release_strangers(&mut self, now: Now) {
        let all = self.clinicians();
        let owners = self.watching.alarms.iter().filter_map(|alarm| alarm.call.owner().map(str::to_owned));
        let strangers: BTreeSet<String> = owners.filter(|owner| !all.contains(owner)).collect();
        strangers.iter().for_each(|stranger| self.watching.alarms.release(stranger, |_| false, now));
    }

    /// A device is a patient's from now on, and nobody else's.
    pub(crate) fn put_on(&mut self, patient: &PatientId, device: DeviceId, name: Option<String>, now: Now) {
        let wears_it = |(other, worn): &(&PatientId, &Vec<Worn>)| {
            worn.iter().any(|worn| worn.device == device) && *other != patient
        };
        let others: Vec<PatientId> =
            self.watching.worn.iter().filter(wears_it).map(|(other, _)| other.clone()).collect();
        others.iter().for_each(|other| self.take_off(other, device, None, now));
        self.watching.changed.insert(patient.clone(), now.mono);
        let worn = self.watching.worn.entry(patient.clone()).or_default();
        if !worn.iter().any(|worn| worn.device == device) {
            worn.push(Worn { device, name, was_here: false });
        }
    }

    /// Escalates, then publishes and queues the changes of alarms. `only` limits escalation to one patient, so that a sample's
    /// alarm does not wait for all the others.
    pub(crate) fn settle(&mut self, only: Option<&PatientId>, now: Now) {
        let mut alarms = std::mem::take(&mut self.watching.alarms);
        if alarms.iter().any(Alarm::is_called) {
            let (all, ward, own) = (self.clinicians(), self.on_duty(None), self.duties_of_patients());
            let on_duty = |patient: Option<&PatientId>| {
                let own = patient.and_then(|patient| own.get(patient));
                own.unwrap_or(&ward).as_slice()
            };
            alarms.escalate(only, on_duty, &all, &self.watching.times, now);
        }
        let changes = alarms.take_changes();
        self.watching.alarms = alarms;
        let mut happened = Vec::new();
        for Change { alarm, step } in changes {
            self.record_ecg(&alarm, step.as_ref(), now);
            if alarm.condition == Condition::Help {
                self.answer_call(&alarm, step.as_ref(), now);
            }
            let ended = matches!(step, Some(Step::Ended {} | Step::Dismissed {})).then_some(now.wall);
            happened.extend(step.map(|step| Happening::Alarm {
                alarm: alarm.number,
                patient: alarm.patient.clone(),
                condition: alarm.condition,
                priority: alarm.priority,
                step,
            }));
            self.journal.keep(Episode { alarm, ended });
        }
        // Published under the lock, so that "accepted" cannot overtake "called". Publishing never blocks.
        for happening in happened {
            self.journal.note(now.wall, happening.clone());
            self.events.publish(happening);
        }
        if self.journal.has_alarms() {
            self.events.wake_writer();
        }
    }
}

impl Ward {
    /// Changes something about alarms, and tells what came of it.
    pub(crate) fn with_alarms<T>(&self, change: impl FnOnce(&mut State, Now) -> T) -> T {
        let now = self.now();
        let mut state = self.state();
        let done = change(&mut state, now);
        state.settle(None, now);
        done
    }

    /// Looks at every patient, and at the gateway itself.
    pub fn watch_over(&self) {
        let patients: Vec<PatientId> = self.state().people.keys().cloned().collect();
        patients.chunks(AT_ONCE).for_each(|some| self.look_after(some));
        self.check_ward();
    }

    /// The same in slices, so that arriving samples do not wait for the whole round.
    pub(crate) async fn watch_over_in_slices(&self) {
        let patients: Vec<PatientId> = self.state().people.keys().cloned().collect();
        for (index, slice) in patients.chunks(AT_ONCE.max(patients.len() / SLICES)).enumerate() {
            if index > 0 {
                tokio::task::yield_now().await;
            }
            slice.chunks(AT_ONCE).for_each(|some| self.look_after(some));
        }
        self.check_ward();
    }

    /// Runs reminders and expiry, and checks the gateway's own storage and clock.
    fn check_ward(&self) {
        let is_stuck = *self.store.health().borrow() != StoreHealth::Ok;
        self.with_alarms(|state, now| {
            if state.is_off() {
                return;
            }
            // Whose discharge or standby a crash cut off from its alarms.
            let is_stranded = |alarm: &&Alarm| {
                let Some(patient) = alarm.patient.as_ref().filter(|_| alarm.gone.is_none()) else {
                    return false;
                };
                match (state.people.get(patient), alarm.condition) {
                    (None, _) => true,
                    (_, condition) if condition.is_observed() || condition == Condition::ObservationDue => {
                        !state.observations_count(patient, now.wall)
                    }
                    (Some(person), condition) => {
                        person.on_standby(now.wall).is_some() && !condition.is_said_by_patient()
                    }
                }
            };
            let left: BTreeSet<PatientId> = state
                .watching
                .alarms
                .iter()
                .filter(is_stranded)
                .filter_map(|alarm| alarm.patient.clone())
                .collect();
            left.iter().for_each(|patient| state.unwatch(patient, None, now));
            state.end_calls(now);
            let Watching { alarms, reminders, departed, former, .. } = &mut state.watching;
            former.retain(|_, (patient, _)| state.people.contains_key(patient));
            former.values_mut().for_each(|(patient, watch)| alarms.advance(patient, watch, now));
            alarms.remind(reminders, now);
            alarms.expire(now);
            departed.retain(|patient, _| alarms.concern(patient));
            state.collect_ecgs(now);
            let low = |is_so: bool| is_so.then(|| Finding::of(Priority::Low));
            let is_wrong = state.clocks.own_error(now).is_some();
            state.watching.alarms.find(None, Condition::Storage, low(is_stuck), now);
            state.watching.alarms.find(None, Condition::Clock, low(is_wrong), now);
        });
    }

    /// This is a backup that is only looked at.
    pub fn only_show(&self) {
        self.state().watching.is_shown = true;
    }

    /// Looks at some patients. A copy that is not the gateway watches over nobody.
    pub(crate) fn look_after(&self, patients: &[PatientId]) {
        let now = self.now();
        let mut state = self.state();
        if state.is_off() {
            return;
        }
        for patient in patients {
            if state.people.contains_key(patient) {
                state.look_at(patient, now);
            }
        }
        self.tell_alarms(state);
    }

    /// Lets go of the ward, and tells what is new of alarms, if anything is.
    pub(crate) fn tell_alarms(&self, mut state: MutexGuard<'_, State>) {
        if state.watching.alarms.has_news() {
            state.settle(None, self.now());
        }
    }

    /// Takes note of who wears what. Of somebody who wears nothing any more, nobody can say how they are.
    pub(crate) fn learn_worn(&self, paired: &Paired) {
        self.with_alarms(|state, now| {
            let before = std::mem::take(&mut state.watching.worn);
            let knew = std::mem::replace(&mut state.watching.knows_worn, true);
            for client in
                paired.clients.iter().filter(|client| !state.unwritten.is_revoked(&client.id, client.key_id))
            {
                let ClientId::Wearable(device) = client.id else { continue };
                // The disk may tell of a new device before its first login is through.
                if knew
                    && !before.get(&client.patient).into_iter().flatten().any(|worn| worn.device == device)
                {
                    state.watching.changed.insert(client.patient.clone(), now.mono);
                }
                let worn = Worn {
                    device,
                    name: client.name.as_ref().map(ToString::to_string),
                    was_here: client.last_seen.is_some()
                        || client.only_sends() && now.wall.since(client.paired_at) > EXPECTED,
                };
                state.watching.worn.entry(client.patient.clone()).or_default().push(worn);
            }
            for (patient, Worn { device, .. }) in
                before.iter().flat_map(|(patient, worn)| worn.iter().map(move |worn| (patient, worn)))
            {
                if !state.worn_by(patient).iter().any(|worn| worn.device == *device) {
                    state.take_off(patient, *device, None, now);
                }
            }
        });
    }

    /// Reads what stood when the gateway ended.
    pub(crate) async fn learn_alarms(&self) -> Result<(), StoreError> {
        let read = self.store.read(|view| Ok((view.active_alarms()?, view.alarm_times()?)));
        let ((alarms, last), times) = read.await?;
        let patients: BTreeSet<PatientId> = alarms.iter().filter_map(|alarm| alarm.patient.clone()).collect();
        let read = self.store.read(move |view| {
            let people: Vec<_> =
                patients.iter().map(|patient| view.person(patient)).collect::<Result<_, _>>()?;
            let monitoring: BTreeMap<PatientId, Monitoring> = view.monitoring()?;
            // Damage in the history must not keep the gateway from starting.
            let past = |patient, limit| view.past_alarms(patient, limit).unwrap_or_default();
            let with_spots = monitoring.iter().filter(|(_, known)| !known.spots.is_empty());
            let of_spots: Vec<_> =
                with_spots.flat_map(|(patient, _)| past(Some(patient), RECENT_OF_PATIENT)).collect();
            let recent = past(None, RECENT);
            Ok((people, view.alarm_reminders()?, monitoring, recent, of_spots))
        });
        let (people, reminders, monitoring, recent, of_spots) = read.await?;
        let now = self.now();
        let mut state = self.state();
        (state.watching.times, state.watching.reminders, state.watching.monitoring) =
            (times, reminders, monitoring);
        let departed = people.into_iter().flatten().filter(|person| person.discharged.is_some());
        state.watching.departed = departed.map(|person| (person.patient.clone(), person)).collect();
        let open = alarms.iter().map(|alarm| Episode { alarm: alarm.clone(), ended: None });
        let stored: Vec<Episode> = open.chain(of_spots).collect();
        let mut resumed = Alarms::resumed(alarms, last, now);
        for episode in recent.into_iter().rev().filter(|episode| episode.ended.is_some()) {
            // A patient's program repeats its call until it learns that staff accepted it.
            if episode.alarm.condition == Condition::Help {
                state
                    .watching
                    .answered
                    .extend(episode.alarm.patient.clone().zip(Answered::of(&episode.alarm, now)));
            }
            resumed.remember(episode.alarm, now);
        }
        for alarm in resumed.iter().filter(|alarm| alarm.is_ongoing()) {
            let Some(patient) = &alarm.patient else { continue };
            // Until devices are back, what stood still does.
            if alarm.condition.is_of_body() {
                state.watching.felt.insert(patient.clone(), now.mono);
            }
            match alarm.condition {
                Condition::Help => {
                    state.watching.called.insert(patient.clone(), alarm.began);
                    let taken = Answered::of(alarm, now);
                    state.watching.answered.extend(taken.map(|taken| (patient.clone(), taken)));
                }
                Condition::SignedOut => drop(state.away.insert(patient.clone())),
                Condition::ComputerLost => drop(state.watching.cut_off.insert(patient.clone())),
                Condition::Score => state.resume_score(patient, alarm.value),
                condition if condition.is_of_body() => {
                    let limits =
                        state.people.get(patient).map(|person| person.limits.clone()).unwrap_or_default();
                    let Watching { watches, monitoring, .. } = &mut state.watching;
                    let watch = watches.entry(patient.clone()).or_insert_with(|| Watch::new(limits));
                    watch.restore(alarm, now.mono);
                    if monitoring.get(patient).is_some_and(|known| known.coverage.expects_analysis()) {
                        watch.confirm_asystole();
                    }
                }
                _ => {}
            }
        }
        state.watching.alarms = resumed;
        if !state.is_off() {
            state.resume_spots(&stored, now);
        }
        Ok(())
    }
}
