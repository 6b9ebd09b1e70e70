//! Previews alarm limits by replaying stored samples against the current and the proposed limits, with the same rules
//! as live monitoring ([`Alarms::hear`]). It changes nothing, and reads one hour at a time so that other queries are
//! not blocked.

use std::{collections::BTreeMap, time::Duration};

use alarms::{
    Alarms, Change, Condition, Limits, Profile, Range, ReceivedSample, Sign, SignEvaluator, Step,
    UNMEASURED_AFTER, is_evaluated,
};
use gateway_model::{
    backtest::{BacktestAlarm, BacktestResult},
    person::Person,
    view::BacktestView,
};
use gateway_store::{Store, StoreError, history::ArrivedSample};
use protocol::{
    cadence::Cadence,
    id::{DeviceId, PatientId},
    time::{Monotonic, Now, UnixMillis},
};
use tokio::{
    sync::Semaphore,
    task::{JoinSet, spawn_blocking},
};

use crate::{alarm_responses::AlarmError, pairing::PeopleError, services::MonitoringService};

/// Longest period that can be backtested: 31 days, plus the hour that a run on a large ward may take.
const MAX_BACKTEST_PERIOD: Duration = Duration::from_secs(31 * 86_400 + 3_600);
/// Maximum number of patients backtested concurrently, across all requests. Two can use all of a small machine's
/// processors while still letting live samples through.
const MAX_CONCURRENT_BACKTESTS: usize = 2;

static BACKTEST_PERMITS: Semaphore = Semaphore::const_new(MAX_CONCURRENT_BACKTESTS);

/// The patient and the alarm limits to backtest.
#[derive(Debug, Clone)]
pub struct BacktestInput {
    /// The patient whose samples are replayed.
    pub patient: PatientId,
    /// The current limits, then the proposed limits.
    pub limits: [Limits; 2],
}

/// The alarm state of one patient's replay under one set of limits.
struct AlarmReplay {
    watch: SignEvaluator,
    alarms: Alarms,
    felt: Option<Monotonic>,
    spells: Vec<BacktestAlarm>,
}

impl AlarmReplay {
    fn new(limits: Limits) -> Self {
        Self { watch: SignEvaluator::new(limits), alarms: Alarms::default(), felt: None, spells: Vec::new() }
    }

    /// Evaluates a sample as of its arrival time. Returns how long the patient was monitored since the previous sample.
    fn replay_sample(&mut self, heard: &ReceivedSample<'_>, now: Now) -> Duration {
        // Emulate the ward's once-a-second check, which can only affect alarms that are already open.
        if self.alarms.iter().next().is_some() {
            let lost = self.felt.map(|felt| felt + UNMEASURED_AFTER + Duration::from_secs(1));
            if let Some(lost) = lost.filter(|lost| *lost < now.mono) {
                self.reevaluate(heard.patient, Now { wall: UnixMillis(lost.0), mono: lost });
            }
            self.reevaluate(heard.patient, now);
        }
        let felt = self.alarms.hear(&mut self.watch, heard, now);
        self.settle(now);
        let Some(felt) = felt else { return Duration::ZERO };
        let since = self.felt.map_or(Duration::ZERO, |before| felt.since(before));
        self.felt = self.felt.max(Some(felt));
        if since <= heard.limit { since } else { Duration::ZERO }
    }

    fn reevaluate(&mut self, patient: &PatientId, now: Now) {
        self.alarms.judge_again(patient, Some(&self.watch), self.felt, now);
        self.settle(now);
    }

    /// Accepts each alarm immediately, so that it ends when its condition does, and collects the ended episodes.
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
            // A reopened alarm continues its earlier episode.
            if step == Some(Step::Began {}) && alarm.recurrences > 0 {
                self.spells
                    .retain(|spell| (spell.condition, spell.began) != (alarm.condition, alarm.began.wall));
            }
            if step == Some(Step::Ended {}) && depends_on_limits(alarm.condition) {
                self.spells.push(BacktestAlarm::of(&alarm, Some(now.wall)));
            }
        }
    }

    fn end(mut self) -> Vec<BacktestAlarm> {
        let standing = self.alarms.iter().filter(|alarm| depends_on_limits(alarm.condition));
        self.spells.extend(standing.map(|alarm| BacktestAlarm::of(alarm, None)));
        self.spells
    }
}

/// Whether a condition depends on alarm limits. Asystole and loss of monitoring, for example, do not.
const fn depends_on_limits(condition: Condition) -> bool {
    matches!(condition, Condition::TooLow(_) | Condition::TooHigh(_))
}

/// Estimates a device's upload interval from the arrival times of its samples.
#[derive(Debug, Clone, Copy, Default)]
struct UploadRate {
    last: Option<UnixMillis>,
    /// The last two intervals between uploads. The shorter one is used, because an outage lengthens the other.
    gaps: [Duration; 2],
}

impl UploadRate {
    /// Records an arrival time, and returns the age at which values become stale at the estimated upload interval.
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

/// Replays the same samples under the current and the proposed limits.
struct LimitComparison {
    bed: BacktestInput,
    paces: BTreeMap<DeviceId, UploadRate>,
    courses: [AlarmReplay; 2],
    measured: Duration,
    now: Monotonic,
}

impl LimitComparison {
    fn replay_sample(&mut self, came: &ArrivedSample<'_>) {
        let Self { bed, paces, courses: [now, then], measured, .. } = self;
        // Replay time never goes backwards, even if the wall clock did.
        self.now = self.now.max(Monotonic(came.received.0));
        let time = Now { wall: UnixMillis(self.now.0), mono: self.now };
        let ArrivedSample { device, sample, taken, received, .. } = *came;
        let limit = paces.entry(device).or_default().limit(received);
        let heard = ReceivedSample { patient: &bed.patient, device, sample, taken, limit };
        *measured += now.replay_sample(&heard, time);
        then.replay_sample(&heard, time);
    }
}

/// Replays a patient's stored samples from `since` onwards under both sets of limits.
///
/// # Errors
/// Returns errors from `ReadTx::came_after` and `Stretch::read`.
pub async fn rehearse(
    store: &Store,
    bed: BacktestInput,
    since: UnixMillis,
) -> Result<BacktestResult, StoreError> {
    let _place = BACKTEST_PERMITS.acquire().await;
    let patient = bed.patient.clone();
    let courses = bed.limits.clone().map(AlarmReplay::new);
    let mut both =
        LimitComparison { bed, paces: BTreeMap::new(), courses, measured: Duration::ZERO, now: Monotonic(0) };
    let patient_id = patient.clone();
    let mut after = Some(store.list(move |view| view.came_after(&patient_id, since)).await?);
    while let Some(cursor) = after {
        let patient_id = patient.clone();
        let stretch = store.list(move |view| view.stretch(&patient_id, cursor)).await?;
        after = stretch.until;
        let heard = spawn_blocking(move || {
            stretch.read(since, is_evaluated, |came| both.replay_sample(came)).map(|()| both)
        });
        both = heard.await.map_err(|_| StoreError::Panicked)??;
    }
    let LimitComparison { courses, measured, .. } = both;
    Ok(BacktestResult { measured, spells: courses.map(AlarmReplay::end) })
}

impl MonitoringService<'_> {
    /// Reports how a change of limits would have affected past alarms. The change is applied to each patient's own
    /// limits. An empty `patients` selects all patients.
    ///
    /// # Errors
    /// [`AlarmError::Senseless`], [`AlarmError::People`].
    pub async fn rehearse(
        self,
        patients: Vec<PatientId>,
        since: UnixMillis,
        profile: Option<Profile>,
        own: &BTreeMap<Sign, Option<Range>>,
    ) -> Result<Vec<BacktestView>, AlarmError> {
        for (sign, range) in own {
            range.map_or(Ok(()), |range| range.check(*sign))?;
        }
        let now = self.ward.now();
        if now.wall.since(since) > MAX_BACKTEST_PERIOD {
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
            let bed = BacktestInput { patient: person.patient.clone(), limits };
            let store = self.ward.store.clone();
            heard.spawn(async move { (place, person, rehearse(&store, bed, since).await) });
        }
        let mut views = BTreeMap::new();
        while let Some(done) = heard.join_next().await {
            let (place, person, rehearsed) = done.map_err(|_| PeopleError::from(StoreError::Panicked))?;
            let limits = person.limits.clone().changed(profile, own);
            let rehearsed = rehearsed.map_err(PeopleError::from)?;
            views.insert(place, BacktestView::new(&person, &limits, &rehearsed, (since, now.wall)));
        }
        Ok(views.into_values().collect())
    }
}
