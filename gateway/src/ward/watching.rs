//! Watching over patients. What devices tell and what is missing becomes [`alarms`]; they are told at once, kept as soon as
//! the disk takes them, and answered by people (`answering`). What is judged here is judged whatever the disk does.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::MutexGuard,
    time::Duration,
};

use protocol::{
    cadence::Cadence,
    id::{ClientId, DeviceId, PatientId},
    message::Instruction,
    reading::Reason,
    time::{Monotonic, Now, UnixMillis},
    vitals::{KnownQuantity, Sample},
    waveform::{Signal, WaveformRequest},
};

use super::{
    State, Ward,
    alarms::{
        Alarm, Alarms, Change, Condition, Finding, Heard, Level, Moment, Priority, Side, Step, Times, Watch,
        is_replayed,
    },
    beds,
    ecg::{self, Recordings},
    heart::{self, Stopped},
    help::Answered,
    picture::{AT_ONCE, Paired},
    roster::Outbound,
    view::Without,
};
use crate::{
    api::By,
    happening::Happening,
    store::{StoreError, StoreHealth, alarms::Episode},
};

/// From here on a device says that it must be charged, and from there on that it was.
pub(crate) const BATTERY_LOW: (u8, u8) = (20, 23);
/// So much later than its samples are due, a device that is out of reach is missed.
const MISSED: Duration = Duration::from_secs(3);
/// So long after it was given to a patient, a device without a login that never sent is missed.
const EXPECTED: Duration = Duration::from_secs(300);
/// For so long it is said that samples were lost.
const GAP: Duration = Duration::from_secs(600);

/// A paired wearable, as the disk said last.
#[derive(Debug, Clone)]
pub(super) struct Worn {
    pub(super) device: DeviceId,
    pub(super) name: Option<String>,
    /// Whether it has ever been in session, or should have been.
    was_here: bool,
}

impl Worn {
    pub(super) fn called(&self) -> String {
        self.name.clone().unwrap_or_else(|| self.device.to_string().chars().take(8).collect())
    }
}

/// What the ward knows for its alarms.
#[derive(Debug, Default)]
pub(super) struct Watching {
    /// Whether this is a backup that is only looked at.
    is_shown: bool,
    pub(super) alarms: Alarms,
    pub(super) times: Times,
    /// Vital signs against limits, of those whose devices have sent something since the start.
    pub(super) watches: BTreeMap<PatientId, Watch>,
    /// Whose heart does not beat.
    pub(super) stopped: BTreeMap<PatientId, Stopped>,
    worn: BTreeMap<PatientId, Vec<Worn>>,
    /// Whether the disk has said who wore what at the start.
    knows_worn: bool,
    /// When somebody last got a device or lost one, with all that it had sent. Nobody was missed before that, unless an alarm says so.
    changed: BTreeMap<PatientId, Monotonic>,
    /// Patients whose computers were lost without a goodbye.
    pub(super) cut_off: BTreeSet<PatientId>,
    /// Signals that are coming for alarms.
    pub(super) recordings: Recordings,
    /// When a device last felt a body.
    felt: BTreeMap<PatientId, Monotonic>,
    /// Until when somebody was on standby.
    rested: BTreeMap<PatientId, Monotonic>,
    /// When somebody called for help last.
    pub(super) called: BTreeMap<PatientId, Moment>,
    /// What somebody was last answered who called for help.
    pub(super) answered: BTreeMap<PatientId, Answered>,
    /// When samples of somebody were found to be lost.
    pub(super) gaps: BTreeMap<PatientId, Monotonic>,
}

impl State {
    pub(super) fn worn_by(&self, patient: &PatientId) -> &[Worn] {
        self.watching.worn.get(patient).map_or(&[], Vec::as_slice)
    }

    /// Whether a device of this name is paired, connected or not.
    pub(super) fn is_paired(&self, client: &ClientId) -> bool {
        match client {
            ClientId::Patient(patient) => self.paired.contains(patient),
            ClientId::Wearable(id) => self.watching.worn.values().flatten().any(|worn| worn.device == *id),
        }
    }

    /// Judges what a device measured; `dated`: when, if the device had no time.
    pub(super) fn judge(
        &mut self,
        device: DeviceId,
        patient: &PatientId,
        sample: &Sample,
        dated: Option<UnixMillis>,
        now: Now,
    ) {
        let person = self.people.get(patient);
        // On standby a device may lie on a table.
        if person.is_some_and(|person| person.on_standby(now.wall).is_some()) {
            return;
        }
        let limit = self.device(device, now.mono).cadence().age_limit();
        if !self.watching.watches.contains_key(patient) {
            let limits = self.people.get(patient).map(|person| person.limits.clone()).unwrap_or_default();
            self.watching.watches.insert(patient.clone(), Watch::new(limits));
        }
        // An old device cannot feel a body: where nothing else is worn, that it sends is all that can be known.
        let cannot_feel = self.worn_by(patient).iter().all(|worn| self.legacy.has(worn.device));
        // Else it only starts the time within which another device has to: it must not hide that one is missing.
        let is_felt = sample.insecure_origin().is_some()
            && (cannot_feel && !is_replayed(sample) || !self.watching.felt.contains_key(patient));
        let Watching { watches, alarms, felt, .. } = &mut self.watching;
        let heard = Heard { patient, device, sample, taken: sample.taken.wall.or(dated), limit };
        let at = watches.get_mut(patient).and_then(|watch| alarms.hear(watch, &heard, now));
        if let Some(at) = at.or_else(|| is_felt.then_some(now.mono)) {
            match felt.get_mut(patient) {
                Some(felt) => *felt = at.max(*felt),
                None => drop(felt.insert(patient.clone(), at)),
            }
        }
        if heart::are_about_heart(self, patient, std::slice::from_ref(sample)) {
            if heart::hear_heart(self, patient, sample, now) {
                self.watching.alarms.find(Some(patient), Condition::NoHeartbeat, None, now);
            }
            self.judge_heart(patient, now);
        }
    }

    /// Whether a heart has stood still for long enough.
    fn judge_heart(&mut self, patient: &PatientId, now: Now) {
        let stopped = self.watching.stopped.get(patient).filter(|stopped| stopped.is_sure(now.mono));
        if let Some(since) = stopped.map(|stopped| stopped.lasts(now.mono)) {
            let found = Finding { since: Some(since), ..Finding::of(Priority::High) };
            self.watching.alarms.find(Some(patient), Condition::NoHeartbeat, Some(found), now);
        }
    }

    /// Why there are no current vitals of a patient; absent: there are.
    pub(super) fn without(&self, patient: &PatientId, time: Now) -> Option<Without> {
        let now = time.mono;
        let newest = self.beds.newest(patient, now);
        if newest.is_some_and(|newest| newest.is_current(now)) {
            return None;
        }
        let worn = self.worn_by(patient);
        let session = |worn: &Worn| self.roster.session(&ClientId::Wearable(worn.device)).is_some();
        let is_overdue = |worn: &Worn| {
            session(worn) && self.devices.get(&worn.device).is_some_and(|device| device.is_overdue(now))
        };
        let standby = self.people.get(patient).and_then(|person| person.on_standby(time.wall));
        Some(if worn.is_empty() {
            Without::NoWearable
        } else if standby.is_some() {
            Without::Standby
        } else if newest.is_none()
            && !worn.iter().any(is_overdue)
            && (now < super::picture::COMING_BACK
                || worn.iter().any(|worn| !worn.was_here || session(worn))
                || self.first_is_late(patient, now) <= MISSED)
        {
            Without::Waiting
        } else if worn.iter().any(|worn| self.waits_for_disk(&ClientId::Wearable(worn.device), now)) {
            Without::Disk
        } else if self.clocks.was_just_set(time) && newest.is_some() {
            Without::ClockChanged
        } else {
            Without::Lost
        })
    }

    /// By how much the first sample is late of the devices that a patient has now.
    fn first_is_late(&self, patient: &PatientId, now: Monotonic) -> Duration {
        let due = |worn: &Worn| {
            let known = self.devices.get(&worn.device).filter(|_| !self.only_sends(worn.device));
            known.map_or(Cadence::UNTOLD, super::device::Device::cadence).age_by_design()
        };
        let since = self.watching.changed.get(patient).copied().unwrap_or(Monotonic(0));
        now.since(since).saturating_sub(self.worn_by(patient).iter().map(due).min().unwrap_or_default())
    }

    /// For how long nobody has been monitoring a patient, if that is so.
    fn unwatched(&self, patient: &PatientId, time: Now) -> Option<Duration> {
        let now = time.mono;
        let newest = self.beds.newest(patient, now);
        let due = newest.map(beds::Newest::due).unwrap_or_default();
        let late = newest.map(|newest| newest.age(now).saturating_sub(due));
        let without = self.without(patient, time);
        let lost = match without {
            None => {
                // Numbers are still shown, but a device that is out of reach sends no new ones.
                let is_there = |worn: &Worn| self.roster.session(&ClientId::Wearable(worn.device)).is_some();
                let is_gone = late > Some(MISSED) && !self.worn_by(patient).iter().any(is_there);
                // A device that feels no body monitors nobody.
                let felt = self.watching.felt.get(patient).map(|felt| now.since(*felt).saturating_sub(due));
                let is_bare =
                    |felt: &Duration| *felt >= Duration::from_millis(self.watching.times.unwatched_ms);
                late.filter(|_| is_gone).or_else(|| felt.filter(is_bare))
            }
            Some(Without::Lost | Without::Disk) => {
                let late = late.unwrap_or_else(|| self.first_is_late(patient, now));
                Some(self.watching.changed.get(patient).map_or(late, |at| late.min(now.since(*at))))
            }
            Some(_) => None,
        };
        // Whoever comes back from an examination was not forgotten there.
        let rested = self.watching.rested.get(patient).map(|until| now.since(*until));
        lost.map(|lost| rested.map_or(lost, |rested| rested.min(lost)))
    }

    /// Looks at all that is not in a patient's values: what is missing, loose, empty or wrong. What nobody can tell stays as it was.
    fn look_at(&mut self, patient: &PatientId, time: Now) {
        let now = time.mono;
        self.look_at_question(patient, time);
        let known = self.people.get(patient);
        if known.is_some_and(|person| person.on_standby(time.wall).is_some()) {
            self.watching.rested.insert(patient.clone(), now);
            return;
        }
        let without = self.without(patient, time);
        let alarms = &self.watching.alarms;
        let stands = |condition| alarms.get(Some(patient), condition);
        let low = |is_so: bool| is_so.then(|| Finding::of(Priority::Low));
        let of_device = |device: DeviceId| Finding { device: Some(device), ..Finding::of(Priority::Low) };
        let mut found: Vec<(Condition, Option<Finding>)> = Vec::with_capacity(12);

        if !matches!(without, Some(Without::Waiting | Without::ClockChanged)) {
            let unwatched = self.unwatched(patient, time).map(|time| {
                let before = stands(Condition::NoData).filter(|alarm| alarm.gone.is_none());
                let time = before.map_or(time, |alarm| time.max(alarm.began.elapsed(now)));
                let is_long = time >= Duration::from_millis(self.watching.times.unwatched_ms);
                let priority = if is_long { Priority::High } else { Priority::Low };
                Finding { since: Some(time), ..Finding::of(priority) }
            });
            found.push((Condition::NoData, unwatched));
        }

        let current = |known: KnownQuantity| {
            let reading = self.beds.current(patient, known, now)?;
            Some((reading.quantity.reading.err(), reading.from.device))
        };
        let (ecg, oxygen) = (current(KnownQuantity::HEART_RATE), current(KnownQuantity::SPO2));
        let sensor = |said: Option<(Option<Reason>, DeviceId)>, wanted: Reason| {
            said.filter(|(reason, _)| *reason == Some(wanted)).map(|(_, device)| of_device(device))
        };
        let has_stopped = self.watching.stopped.contains_key(patient);
        let heart = self.beds.heart(patient, now);
        let silent = heart.silent.filter(|_| !has_stopped);
        let loose = sensor(ecg, Reason::NO_BEAT).filter(|_| !has_stopped && silent.is_none());
        // Without an ECG that sees something there is no other witness: this matters more than its electrode.
        let no_pulse = sensor(oxygen, Reason::LOW_PERFUSION).filter(|_| !heart.beats && !heart.has_no_beat);
        let medium = |found: Finding| Finding { priority: Priority::Medium, ..found };
        // What was so when a device was last heard is neither over nor sure.
        if oxygen.is_some() || no_pulse.is_some() {
            found.push((Condition::NoPulse, no_pulse.map(medium)));
        }
        if without.is_none() {
            found.push((Condition::DevicesDisagree, silent.map(of_device).map(medium)));
        }
        found.extend([
            (Condition::LooseElectrode, loose),
            (Condition::ElectrodeOff, sensor(ecg, Reason::LEAD_OFF)),
            (Condition::FingerOff, sensor(oxygen, Reason::FINGER_OFF)),
        ]);

        let computer = ClientId::Patient(patient.clone());
        let is_out = self.paired.contains(patient) && self.roster.session(&computer).is_none();
        let signed_out = is_out && (self.away.contains(patient) || self.ended.contains(patient));
        let is_lost = is_out && !signed_out && self.watching.cut_off.contains(patient);
        let has_gap = self.watching.gaps.get(patient).is_some_and(|at| now.since(*at) < GAP);
        found.extend([
            (Condition::SignedOut, low(signed_out)),
            (Condition::ComputerLost, low(is_lost)),
            (Condition::Gap, low(has_gap)),
        ]);

        let worn = self.worn_by(patient);
        let device = |worn: &Worn| self.devices.get(&worn.device);
        let battery = worn.iter().filter_map(|worn| {
            let told = device(worn)?.battery().filter(|battery| battery.charging != Some(true))?;
            Some((told.percent, worn.device))
        });
        let limit = if stands(Condition::Battery).is_some() { BATTERY_LOW.1 } else { BATTERY_LOW.0 };
        let battery = battery.min().filter(|(percent, _)| *percent <= limit);
        let battery = battery
            .map(|(percent, device)| Finding { value: Some(Level::of(percent.into())), ..of_device(device) });
        let first = |is_so: &dyn Fn(&Worn) -> bool| {
            worn.iter().find(|worn| is_so(worn)).map(|worn| of_device(worn.device))
        };
        // Of the only one, the missing data tell.
        let off =
            first(&|worn| worn.was_here && self.roster.session(&ClientId::Wearable(worn.device)).is_none());
        let no_time = first(&|worn| device(worn).is_some_and(|device| device.uptime.has_no_time()));
        let is_wrong = self.clocks.of(&computer, time).is_some();
        // After a start nobody knows that it was charged until the device has told.
        let is_untold = |worn: &Worn| {
            stands(Condition::Battery).is_some_and(|alarm| alarm.device == Some(worn.device))
                && device(worn).and_then(super::device::Device::firmware).is_none()
        };
        if !worn.iter().any(is_untold) {
            found.push((Condition::Battery, battery));
        }
        found.extend([
            (Condition::DeviceOff, off.filter(|_| worn.len() > 1 && without.is_none())),
            (
                Condition::DeviceCopied,
                first(&|worn| device(worn).is_some_and(|device| device.copies.are_known(now))),
            ),
            (Condition::Replayed, first(&|worn| self.legacy.was_just_replayed(worn.device, now))),
            (Condition::Clock, no_time.or_else(|| low(is_wrong))),
        ]);
        self.look_at_score(patient, time, &mut found);
        self.judge_heart(patient, time);
        // Of most there is nothing to tell.
        if found.iter().all(|(_, found)| found.is_none()) && !self.watching.alarms.concern(patient) {
            return;
        }
        for (condition, found) in found {
            self.watching.alarms.find(Some(patient), condition, found, time);
        }
        let Watching { alarms, watches, felt, .. } = &mut self.watching;
        alarms.judge_again(patient, watches.get(patient), felt.get(patient).copied(), time);
    }

    /// Somebody answers for fewer patients than before, or for none.
    pub(super) fn release(&mut self, name: &str, now: Now) {
        let mut alarms = std::mem::take(&mut self.watching.alarms);
        alarms.release(name, |patient| self.on_duty(patient).iter().any(|known| known == name), now);
        self.watching.alarms = alarms;
    }

    /// A device is not a patient's any more.
    pub(super) fn take_off(&mut self, patient: &PatientId, device: DeviceId, now: Now) {
        if let Some(worn) = self.watching.worn.get_mut(patient) {
            worn.retain(|worn| worn.device != device);
        }
        if let Some(watch) = self.watching.watches.get_mut(patient) {
            watch.forget(device);
        }
        self.watching.changed.insert(patient.clone(), now.mono);
        if self.worn_by(patient).is_empty() {
            self.watching.changed.remove(patient);
            self.forget(patient);
            self.watching.alarms.leave(patient, now);
        }
    }

    /// Whether devices cannot reach this gateway: what it does not hear from them means nothing.
    pub(super) fn is_off(&self) -> bool {
        self.watching.is_shown || self.lives.replaced_since().is_some()
    }

    /// Somebody works here from now on: what strangers to the staff had taken goes to those who do.
    pub(super) fn release_strangers(&mut self, now: Now) {
        let all = self.clinicians();
        let owners = self.watching.alarms.iter().filter_map(|alarm| alarm.call.owner().map(str::to_owned));
        let strangers: BTreeSet<String> = owners.filter(|owner| !all.contains(owner)).collect();
        strangers.iter().for_each(|stranger| self.watching.alarms.release(stranger, |_| false, now));
    }

    /// A device is a patient's from now on, and nobody else's.
    pub(super) fn put_on(&mut self, patient: &PatientId, device: DeviceId, name: Option<String>, now: Now) {
        let wears_it = |(other, worn): &(&PatientId, &Vec<Worn>)| {
            worn.iter().any(|worn| worn.device == device) && *other != patient
        };
        let others: Vec<PatientId> =
            self.watching.worn.iter().filter(wears_it).map(|(other, _)| other.clone()).collect();
        others.iter().for_each(|other| self.take_off(other, device, now));
        self.watching.changed.insert(patient.clone(), now.mono);
        let worn = self.watching.worn.entry(patient.clone()).or_default();
        if !worn.iter().any(|worn| worn.device == device) {
            worn.push(Worn { device, name, was_here: false });
        }
    }

    /// What devices said of a patient counts no more.
    fn forget(&mut self, patient: &PatientId) {
        let Watching { stopped, watches, felt, gaps, .. } = &mut self.watching;
        stopped.remove(patient);
        watches.remove(patient);
        felt.remove(patient);
        gaps.remove(patient);
    }

    /// Nobody needs to watch over a patient any more, for a while or because they have left: a person said so.
    pub(super) fn unwatch(&mut self, patient: &PatientId, now: Now) {
        self.forget(patient);
        self.watching.alarms.dismiss(patient, now);
        if !self.people.contains_key(patient) {
            self.watching.alarms.find(Some(patient), Condition::Help, None, now);
            self.watching.alarms.find(Some(patient), Condition::Question, None, now);
        }
    }

    /// Lets alarms go on to whom they go now, and takes down what has changed, for the disk and for whoever watches.
    fn settle(&mut self, now: Now) -> Vec<Happening> {
        let mut alarms = std::mem::take(&mut self.watching.alarms);
        if alarms.iter().any(Alarm::is_called) {
            let (all, ward, own) = (self.clinicians(), self.on_duty(None), self.duties_of_patients());
            let on_duty = |patient: Option<&PatientId>| {
                let own = patient.and_then(|patient| own.get(patient));
                own.unwrap_or(&ward).as_slice()
            };
            alarms.tick(on_duty, &all, &self.watching.times, now);
        }
        let changes = alarms.take_changes();
        self.watching.alarms = alarms;
        let mut happened = Vec::new();
        for Change { alarm, step } in changes {
            if step == Some(Step::Began {}) && alarm.condition.is_of_body() && alarm.is_called() {
                self.ask_ecg(&alarm, now);
            }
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
            self.unnoted.keep(Episode { alarm, ended });
        }
        happened.iter().for_each(|happening| self.unnoted.note(now.wall, happening.clone()));
        happened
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
        let request = WaveformRequest { signal: Signal::ECG, seconds: ecg::SECONDS };
        let by = By::program(&format!("alarm {}", alarm.number));
        let request = self.device(device, now.mono).waveforms.ask(request, &by, now.mono);
        let ask = Outbound::Instruction(Instruction::Waveform(request));
        if self.roster.send(&ClientId::Wearable(device), ask) {
            self.watching.recordings.begin(alarm.number, device, now.mono);
        }
    }
}

impl Ward {
    /// Changes something about alarms, and tells what came of it.
    pub(super) fn with_alarms<T>(&self, change: impl FnOnce(&mut State, Now) -> T) -> T {
        let now = self.now();
        let (done, happened, has_news) = {
            let mut state = self.state();
            let done = change(&mut state, now);
            let happened = state.settle(now);
            (done, happened, state.unnoted.has_alarms())
        };
        // People first, then the disk.
        happened.into_iter().for_each(|happening| self.publish(happening));
        if has_news {
            self.wake_journal();
        }
        done
    }

    /// Looks at every patient, and at the gateway itself.
    pub(crate) fn watch_over(&self) {
        let is_stuck = *self.store.health().borrow() != StoreHealth::Ok;
        let patients: Vec<PatientId> = self.state().people.keys().cloned().collect();
        patients.chunks(AT_ONCE).for_each(|some| self.look_after(some));
        self.with_alarms(|state, now| {
            if state.is_off() {
                return;
            }
            // Whose discharge or standby a crash cut off from its alarms.
            let is_watched = |patient: &PatientId| {
                state.people.get(patient).is_some_and(|person| person.on_standby(now.wall).is_none())
            };
            let of_patients = state.watching.alarms.iter().filter_map(|alarm| alarm.patient.clone());
            let left: BTreeSet<PatientId> = of_patients.filter(|patient| !is_watched(patient)).collect();
            left.iter().for_each(|patient| state.unwatch(patient, now));
            state.end_calls(now);
            for (alarm, ecg) in state.watching.recordings.take_done(now.mono) {
                state.unnoted.keep_ecg(alarm, ecg);
            }
            let low = |is_so: bool| is_so.then(|| Finding::of(Priority::Low));
            let is_wrong = state.clocks.own_error(now).is_some();
            state.watching.alarms.find(None, Condition::Storage, low(is_stuck), now);
            state.watching.alarms.find(None, Condition::Clock, low(is_wrong), now);
        });
    }

    /// This is a backup that is only looked at.
    pub(crate) fn only_show(&self) {
        self.state().watching.is_shown = true;
    }

    /// Looks at some patients. A copy that is not the gateway watches over nobody.
    pub(super) fn look_after(&self, patients: &[PatientId]) {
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
    pub(super) fn tell_alarms(&self, state: MutexGuard<'_, State>) {
        let has_news = state.watching.alarms.has_news();
        drop(state);
        if has_news {
            self.with_alarms(|_, _| ());
        }
    }

    /// Takes note of who wears what. Of somebody who wears nothing any more, nobody can say how they are.
    pub(super) fn learn_worn(&self, paired: &Paired) {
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
                    state.take_off(patient, *device, now);
                }
            }
        });
    }

    /// Reads what stood when the gateway ended.
    pub(super) async fn learn_alarms(&self) -> Result<(), StoreError> {
        let read = self.store.read(|view| Ok((view.active_alarms()?, view.alarm_times()?)));
        let ((alarms, last), times) = read.await?;
        let now = self.now();
        let mut state = self.state();
        state.watching.times = times;
        let resumed = Alarms::resumed(alarms, last, now);
        for alarm in resumed.iter().filter(|alarm| alarm.gone.is_none()) {
            let Some(patient) = &alarm.patient else { continue };
            // Until devices are back, what stood still does.
            if alarm.condition.is_of_body() {
                state.watching.felt.insert(patient.clone(), now.mono);
            }
            let (sign, side) = match alarm.condition {
                Condition::NoHeartbeat => {
                    state.watching.stopped.insert(patient.clone(), Stopped::noticed(alarm.began));
                    continue;
                }
                Condition::Help => {
                    state.watching.called.insert(patient.clone(), alarm.began);
                    let taken = Answered::of(alarm, now);
                    state.watching.answered.extend(taken.map(|taken| (patient.clone(), taken)));
                    continue;
                }
                Condition::SignedOut => {
                    state.away.insert(patient.clone());
                    continue;
                }
                Condition::ComputerLost => {
                    state.watching.cut_off.insert(patient.clone());
                    continue;
                }
                Condition::Score => {
                    state.resume_score(patient, alarm.value);
                    continue;
                }
                Condition::TooLow(sign) => (sign, Side::Low),
                Condition::TooHigh(sign) => (sign, Side::High),
                _ => continue,
            };
            let limits = state.people.get(patient).map(|person| person.limits.clone()).unwrap_or_default();
            let Alarm { priority, value, limit, device, .. } = *alarm;
            let found = Finding { priority, value, limit, device, since: None };
            let watch = state.watching.watches.entry(patient.clone()).or_insert_with(|| Watch::new(limits));
            watch.resume(sign, side, found, now.mono);
        }
        state.watching.alarms = resumed;
        Ok(())
    }
}
