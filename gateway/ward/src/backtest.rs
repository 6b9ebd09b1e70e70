//! What other limits would have changed: what is stored is heard once more, by the limits as they are and by others, through the judge of
//! every sample that comes ([`Alarms::hear`]). It changes nothing, and holds up nobody: the store is asked for an hour at a time.

use std::{collections::BTreeMap, time::Duration};

use alarms::{
    Alarms, Change, Condition, Heard, Limits, OUT_OF_SIGHT, Profile, Range, Sign, Step, Watch, is_judged,
};
use gateway_model::{
    backtest::{Rehearsed, Spell},
    person::Person,
    view::RehearsalView,
};
use gateway_store::{Store, StoreError, history::Came};
use protocol::{
    cadence::Cadence,
    id::{DeviceId, PatientId},
    time::{Monotonic, Now, UnixMillis},
};
use tokio::{
    sync::Semaphore,
    task::{JoinSet, spawn_blocking},
};

use crate::{answering::AlarmError, pairing::PeopleError, services::MonitoringService};

/// Longest time that is rehearsed: 31 days, and the hour that a large ward may take.
const LONGEST: Duration = Duration::from_secs(31 * 86_400 + 3_600);
/// Patients that are heard at once, whoever asks: all processors of a small machine, which lets what comes now go between.
const AT_ONCE: usize = 2;

static PLACES: Semaphore = Semaphore::const_new(AT_ONCE);

/// Whose samples are heard, and by which limits.
#[derive(Debug, Clone)]
pub struct Bed {
    /// Whose.
    pub patient: PatientId,
    /// As they are, and as they might be.
    pub limits: [Limits; 2],
}

/// A patient's signs by some limits.
struct Course {
    watch: Watch,
    alarms: Alarms,
    felt: Option<Monotonic>,
    spells: Vec<Spell>,
}

impl Course {
    fn new(limits: Limits) -> Self {
        Self { watch: Watch::new(limits), alarms: Alarms::default(), felt: None, spells: Vec::new() }
    }

    /// Hears a sample when it came; for how long a body was felt since the one before.
    fn hear(&mut self, heard: &Heard<'_>, now: Now) -> Duration {
        // The ward looks once a second; only what stands can have changed.
        if self.alarms.iter().next().is_some() {
            let lost = self.felt.map(|felt| felt + OUT_OF_SIGHT + Duration::from_secs(1));
            if let Some(lost) = lost.filter(|lost| *lost < now.mono) {
                self.judge_again(heard.patient, Now { wall: UnixMillis(lost.0), mono: lost });
            }
            self.judge_again(heard.patient, now);
        }
        let felt = self.alarms.hear(&mut self.watch, heard, now);
        self.settle(now);
        let Some(felt) = felt else { return Duration::ZERO };
        let since = self.felt.map_or(Duration::ZERO, |before| felt.since(before));
        self.felt = self.felt.max(Some(felt));
        if since <= heard.limit { since } else { Duration::ZERO }
    }

    fn judge_again(&mut self, patient: &PatientId, now: Now) {
        self.alarms.judge_again(patient, Some(&self.watch), self.felt, now);
        self.settle(now);
    }

    /// Somebody takes each alarm at once, so that it ends with its cause.
    fn settle(&mut self, now: Now) {
        if !self.alarms.has_news() {
            return;
        }
        self.alarms.expire(now);
        let open = self.alarms.iter().filter(|alarm| alarm.call.owner().is_none());
        for number in open.map(|alarm| alarm.number).collect::<Vec<_>>() {
            self.alarms.take(number, "", now).ok();
        }
        for Change { alarm, step } in self.alarms.take_changes() {
            // A reopened alarm continues its spell.
            if step == Some(Step::Began {}) && alarm.recurrences > 0 {
                self.spells
                    .retain(|spell| (spell.condition, spell.began) != (alarm.condition, alarm.began.wall));
            }
            if step == Some(Step::Ended {}) && is_by_limits(alarm.condition) {
                self.spells.push(Spell::of(&alarm, Some(now.wall)));
            }
        }
    }

    fn end(mut self) -> Vec<Spell> {
        let standing = self.alarms.iter().filter(|alarm| is_by_limits(alarm.condition));
        self.spells.extend(standing.map(|alarm| Spell::of(alarm, None)));
        self.spells
    }
}

/// Whether limits decide it. Hearts that stop and patients whom nobody monitors are alarms by any.
const fn is_by_limits(condition: Condition) -> bool {
    matches!(condition, Condition::TooLow(_) | Condition::TooHigh(_))
}

/// How often a device sent, as its samples came.
#[derive(Debug, Clone, Copy, Default)]
struct Pace {
    last: Option<UnixMillis>,
    /// Between the last three times. After an outage one of them is long.
    gaps: [Duration; 2],
}

impl Pace {
    /// How old values may grow, where a device does not send once a second.
    fn limit(&mut self, received: UnixMillis) -> Duration {
        let gap = self.last.replace(received).map_or(Duration::ZERO, |last| received.since(last));
        if !gap.is_zero() {
            self.gaps = [gap, self.gaps[0]];
        }
        let [newer, older] = self.gaps;
        let seconds = u32::try_from(newer.min(older).as_secs()).unwrap_or(u32::MAX);
        let upload_ms = seconds.saturating_mul(1_000);
        Cadence { upload_ms, ..Cadence::UNTOLD }.age_limit()
    }
}

/// Both, through the same samples.
struct Both {
    bed: Bed,
    paces: BTreeMap<DeviceId, Pace>,
    courses: [Course; 2],
    measured: Duration,
    now: Monotonic,
}

impl Both {
    fn hear(&mut self, came: &Came<'_>) {
        let Self { bed, paces, courses: [now, then], measured, .. } = self;
        // Nobody sets the clock back in a rehearsal.
        self.now = self.now.max(Monotonic(came.received.0));
        let time = Now { wall: UnixMillis(self.now.0), mono: self.now };
        let Came { device, sample, taken, received, .. } = *came;
        let limit = paces.entry(device).or_default().limit(received);
        let heard = Heard { patient: &bed.patient, device, sample, taken, limit };
        *measured += now.hear(&heard, time);
        then.hear(&heard, time);
    }
}

/// Hears what is stored of a patient since a time.
///
/// # Errors
/// Those of `ReadTx::came_after` and `Stretch::read`.
pub async fn rehearse(store: &Store, bed: Bed, since: UnixMillis) -> Result<Rehearsed, StoreError> {
    let _place = PLACES.acquire().await;
    let patient = bed.patient.clone();
    let courses = bed.limits.clone().map(Course::new);
    let mut both = Both { bed, paces: BTreeMap::new(), courses, measured: Duration::ZERO, now: Monotonic(0) };
    let whose = patient.clone();
    let mut after = Some(store.list(move |view| view.came_after(&whose, since)).await?);
    while let Some(cursor) = after {
        let whose = patient.clone();
        let stretch = store.list(move |view| view.stretch(&whose, cursor)).await?;
        after = stretch.until;
        let heard =
            spawn_blocking(move || stretch.read(since, is_judged, |came| both.hear(came)).map(|()| both));
        both = heard.await.map_err(|_| StoreError::Panicked)??;
    }
    let Both { courses, measured, .. } = both;
    Ok(Rehearsed { measured, spells: courses.map(Course::end) })
}

impl MonitoringService<'_> {
    /// What a change of limits would have done to the alarms of these patients, or of all, each with their own limits.
    ///
    /// # Errors
    /// [`AlarmError::Senseless`], [`AlarmError::People`].
    pub async fn rehearse(
        self,
        patients: Vec<PatientId>,
        since: UnixMillis,
        profile: Option<Profile>,
        own: &BTreeMap<Sign, Option<Range>>,
    ) -> Result<Vec<RehearsalView>, AlarmError> {
        for (sign, range) in own {
            range.map_or(Ok(()), |range| range.check(*sign))?;
        }
        let now = self.ward.now();
        if now.wall.since(since) > LONGEST {
            return Err(PeopleError::Rehearsal.into());
        }
        let mut heard = JoinSet::new();
        let beds: Vec<Person> = if patients.is_empty() {
            self.ward.state().directory.people().values().cloned().collect()
        } else {
            let directory = &self.ward.state().directory;
            let person = |patient| directory.get(&patient).cloned().ok_or(PeopleError::NoPatient(patient));
            patients.into_iter().map(person).collect::<Result<_, _>>()?
        };
        for (place, person) in beds.into_iter().enumerate() {
            let limits = [person.limits.clone(), person.limits.clone().changed(profile, own)];
            let bed = Bed { patient: person.patient.clone(), limits };
            let store = self.ward.store.clone();
            heard.spawn(async move { (place, person, rehearse(&store, bed, since).await) });
        }
        let mut views = BTreeMap::new();
        while let Some(done) = heard.join_next().await {
            let (place, person, rehearsed) = done.map_err(|_| PeopleError::from(StoreError::Panicked))?;
            let limits = person.limits.clone().changed(profile, own);
            let rehearsed = rehearsed.map_err(PeopleError::from)?;
            views.insert(place, RehearsalView::new(&person, &limits, &rehearsed, (since, now.wall)));
        }
        Ok(views.into_values().collect())
    }
}
