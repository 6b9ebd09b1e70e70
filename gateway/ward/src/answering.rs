//! What people are told of alarms, and what they answer: "I take it", "somebody else, please", "no sound", "other limits".

use std::{collections::BTreeMap, time::Duration};

use alarms::{
    Alarm, Condition, Limits, NotTaken, Profile, Range, Reminders, Senseless, Sign, Standing,
    State as AlarmState, Step, Times,
};
use gateway_model::{
    actor::By,
    event::rfc3339,
    journal::Happening,
    view::{AlarmList, AlarmView, EpisodeView, StepView},
};
use gateway_store::{Ledger, StoreError, View, alarms::Episode, staff::key};
use protocol::{id::PatientId, reading::Method, time::Now};
use thiserror::Error;
use tokio::time::timeout;

use crate::{
    State, Ward, ecg,
    monitor::{Watching, Worn},
    pairing::PeopleError,
    unwritten::DISK_LIMIT,
};

/// Why an alarm was not answered, or limits were not changed.
#[derive(Debug, Error)]
pub enum AlarmError {
    /// It is over, or somebody else has it.
    #[error(transparent)]
    NotTaken(#[from] NotTaken),
    /// Where people work who have names, an alarm is taken by one of them.
    #[error("say who takes it: --as NAME; gateway staff lists who works here")]
    Nameless,
    /// Who is not asked shows that it is they.
    #[error("{0} is not asked now, and so needs the PIN to take it: --as {0:?}")]
    NotAsked(String),
    /// Times that make no sense.
    #[error(
        "the next person is asked first, then all, then it is said that nobody answers; each within an hour, and a question waits at most 7 days"
    )]
    Times,
    /// Limits that make no sense.
    #[error(transparent)]
    Senseless(#[from] Senseless),
    /// There is no such patient, or the store failed.
    #[error(transparent)]
    People(#[from] PeopleError),
    /// Reminder times out of range.
    #[error(
        "set the reminder for high priority between 1s and 1h, and for medium priority between that and 4h"
    )]
    Reminders,
}

impl AlarmError {
    /// The cause in a word, for programs.
    #[must_use]
    pub const fn code(&self) -> &'static str {
        match self {
            Self::NotTaken(NotTaken::Over(_)) => "over",
            Self::NotTaken(NotTaken::Taken { .. }) => "taken",
            Self::Nameless => "nameless",
            Self::NotAsked(_) => "pin_needed",
            Self::Times | Self::Reminders | Self::Senseless(_) => "usage",
            Self::People(error) => error.code(),
        }
    }
}

/// All that the store has of an alarm.
pub(crate) struct Whole {
    episode: Episode,
    is_mistake: bool,
    ecg: Option<Vec<u8>>,
}

impl Whole {
    pub(crate) fn read(view: &View<'_>, episode: Episode) -> Result<Self, StoreError> {
        Ok(Self {
            is_mistake: view.follows_mistake(&episode.alarm)?,
            ecg: view.ecg(episode.alarm.number)?,
            episode,
        })
    }
}

impl State {
    /// One that may be over, for who looks back. `is_mistake`: it got its urgency from an observation that was withdrawn.
    pub(crate) fn episode_view(
        &self,
        Episode { alarm, ended }: &Episode,
        is_mistake: bool,
        now: Now,
    ) -> AlarmView {
        let live = self.watching.alarms.iter().find(|live| live.number == alarm.number);
        let alarm = live.filter(|_| ended.is_none()).unwrap_or(alarm);
        let mut view = ended.map_or_else(
            || self.alarm_view(alarm, now),
            |ended| {
                let person = alarm.patient.as_ref().and_then(|patient| self.people.get(patient));
                let view = AlarmView::new(alarm, person, None, ended.since(alarm.began.wall), None, None);
                AlarmView {
                    state: AlarmState::Off,
                    // Nothing is to be done about it any more.
                    text: view.plain_text().to_owned(),
                    what: None,
                    ended: Some(rfc3339(ended)),
                    origin: self.origin_of(alarm),
                    ..view
                }
            },
        );
        // A heart stood still until it beat again, not until somebody had seen the alarm.
        if let Some(gone) = alarm.gone {
            view.for_ms = gone.wall.0.saturating_sub(alarm.began.wall.0);
        }
        let was_off = alarm.history.iter().any(|(_, step)| matches!(step, Step::Resumed {}));
        if was_off && alarm.condition.is_of_body() && alarm.gone.is_some() {
            view.origin.get_or_insert_with(|| "perhaps shorter: the gateway was off meanwhile".into());
        }
        if is_mistake {
            view.origin = Some("after a mistaken observation".into());
        }
        view
    }

    /// The insecure link over which the value came that an alarm rests on, or a doubt about that value.
    fn origin_of(&self, alarm: &Alarm) -> Option<String> {
        let is_of_value = alarm.condition.sign().is_some();
        let is_insecure = alarm.device.is_some_and(|device| self.capabilities(device).has_insecure_link);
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
        let is_doubtful = !self.capabilities(alarm.device?).validates_values
            && !(least..=most).contains(&alarm.value?.to_f64());
        is_doubtful.then(|| "extreme value: check the patient, then the sensor".into())
    }

    /// An alarm for people.
    pub(crate) fn alarm_view(&self, alarm: &Alarm, now: Now) -> AlarmView {
        let patient = alarm.patient.as_ref();
        let person = patient
            .and_then(|patient| self.people.get(patient).or_else(|| self.watching.departed.get(patient)));
        let worn = patient.map_or(&[][..], |patient| self.worn_by(patient));
        let device = worn.iter().find(|known| worn.len() > 1 && Some(known.device) == alarm.device);
        let name = device.map(Worn::called);
        let without = patient.and_then(|patient| self.without(patient, now));
        let watch =
            patient.and_then(|patient| self.watching.watches.get(patient)).filter(|_| alarm.gone.is_none());
        let stopped = watch.and_then(|watch| watch.asystole(now.mono));
        let lasts =
            match (alarm.condition, stopped, patient.and_then(|patient| self.beds.newest(patient, now.mono)))
            {
                // Samples that come late say since when.
                (Condition::NoHeartbeat, Some(stopped), _) => stopped,
                // A device that feels no body still sends.
                (Condition::NoData, _, Some(newest)) if alarm.is_ongoing() => {
                    newest.age(now.mono).max(alarm.onset().elapsed(now.mono))
                }
                _ => alarm.began.elapsed(now.mono),
            };
        let with = if self.makes_call(alarm) || alarm.call.owner().is_some() {
            let (on_duty, all) = (self.on_duty(patient), self.clinicians());
            Some(alarm.call.standing(&on_duty, &all, &self.watching.times, now.mono))
        } else {
            None
        };
        let mut view = AlarmView::new(alarm, person, with, lasts, name.as_deref(), without);
        // Else it stands beside a heart rate, and one of the two seems wrong. A device that has fallen silent since reassures nobody.
        if alarm.condition == Condition::NoHeartbeat
            && watch.is_some_and(|watch| watch.is_recovering(now.mono))
        {
            let text = format!("{} (beats again, not sure yet)", view.text);
            view.what = Some(std::mem::replace(&mut view.text, text));
        }
        // Else a heart that has stopped since reads as one that is a little fast.
        if let Condition::TooLow(sign) | Condition::TooHigh(sign) = alarm.condition
            && alarm.is_ongoing()
            && !sign.is_pressure()
            && !watch.is_some_and(|watch| watch.is_measured(sign, now.mono))
        {
            let text = format!("{} (last value, none now)", view.text);
            view.what = Some(std::mem::replace(&mut view.text, text));
        }
        if let Condition::Rhythm(kind) = alarm.condition
            && alarm.is_ongoing()
            && !watch.is_some_and(|watch| watch.is_tracked(kind, now.mono))
        {
            let text = format!("{} (earlier finding)", view.text);
            view.what = Some(std::mem::replace(&mut view.text, text));
        }
        AlarmView { origin: self.origin_of(alarm), ..view }
    }
}

impl Ward {
    /// All alarms that there are, the most urgent first; among equals a stopped heart, then the oldest.
    #[must_use]
    pub fn alarms(&self) -> Vec<AlarmView> {
        let now = self.now();
        let state = self.state();
        let mut alarms: Vec<&Alarm> = state.watching.alarms.iter().collect();
        alarms.sort_by_cached_key(|alarm| {
            let can_wait = !alarm.condition.is_arrest();
            (
                std::cmp::Reverse(alarm.urgency()),
                !alarm.is_ongoing(),
                can_wait,
                // Asystole stays open during fibrillation, but not the reverse.
                alarm.condition == Condition::NoHeartbeat,
                !state.makes_call(alarm),
                alarm.call.reminded().is_some(),
                !alarm.condition.is_physiological(),
                alarm.number,
            )
        });
        alarms.into_iter().map(|alarm| state.alarm_view(alarm, now)).collect()
    }

    /// The same for screens, with what they do and show besides.
    pub fn alarm_list(&self) -> AlarmList {
        let (alarms, now) = (self.alarms(), self.now().mono);
        let staff = self.staff().into_iter().map(|member| (member.name, member.role)).collect();
        let state = self.state();
        let silent = state.watching.alarms.silent_for(now);
        AlarmList {
            alarms,
            sound: state.watching.alarms.loudest().filter(|_| silent.is_none() && !state.is_off()),
            silent_ms: silent.map(|silent| u64::try_from(silent.as_millis()).unwrap_or(u64::MAX)),
            on_duty: state.on_duty(None),
            staff,
        }
    }

    /// Up to `limit` alarms that there are or ever were, the newest first; of one patient, if one is said.
    ///
    /// # Errors
    /// The store's.
    pub async fn past_alarms(
        &self,
        patient: Option<PatientId>,
        limit: u32,
    ) -> Result<Vec<AlarmView>, StoreError> {
        self.written_soon().await;
        let past = self.store.list(move |view| {
            let past = view.past_alarms(patient.as_ref(), limit)?.into_iter();
            past.map(|episode| Ok((view.follows_mistake(&episode.alarm)?, episode)))
                .collect::<Result<Vec<_>, _>>()
        });
        let past = past.await?;
        let now = self.now();
        let state = self.state();
        Ok(past.iter().map(|(is_mistake, episode)| state.episode_view(episode, *is_mistake, now)).collect())
    }

    /// All that there is to tell of an alarm.
    ///
    /// # Errors
    /// [`AlarmError::NotTaken`] if there never was one with this number; [`AlarmError::People`].
    pub async fn alarm(&self, number: u64) -> Result<EpisodeView, AlarmError> {
        self.written_soon().await;
        let read = self
            .store
            .list(move |view| view.alarm(number)?.map(|episode| Whole::read(view, episode)).transpose());
        let whole = read.await.map_err(PeopleError::from)?.ok_or(NotTaken::Over(number))?;
        Ok(self.whole_alarm(whole))
    }

    pub(crate) fn whole_alarm(&self, Whole { episode, is_mistake, ecg }: Whole) -> EpisodeView {
        let alarm = self.state().episode_view(&episode, is_mistake, self.now());
        let history =
            episode.alarm.history.into_iter().map(|(at, step)| StepView { time: rfc3339(at), step });
        EpisodeView {
            alarm,
            history: history.collect(),
            ecg: ecg.and_then(|ecg| ecg::read(&ecg, episode.alarm.began.wall)),
        }
    }

    /// Who answers: a member of the staff who has shown that it is they, or who is asked at this moment.
    fn answers(&self, number: u64, by: &By, name: Option<&str>) -> Result<String, AlarmError> {
        let now = self.now().mono;
        let state = self.state();
        let all = state.clinicians();
        let own = by.to_string();
        // A token is nobody who could come.
        if all.contains(&own) || all.is_empty() && name.is_none() {
            return Ok(own);
        }
        let typed = name.ok_or(AlarmError::Nameless)?;
        let member = all.iter().find(|known| key(known) == key(typed));
        let alarm = state.watching.alarms.iter().find(|alarm| alarm.number == number);
        let alarm = alarm.ok_or(NotTaken::Over(number))?;
        if let Some(owner) = alarm.call.owner().filter(|owner| key(owner) != key(typed)) {
            return Err(NotTaken::Taken { by: owner.to_owned() }.into());
        }
        let on_duty = state.on_duty(alarm.patient.as_ref());
        let is_asked = |name: &String| match alarm.call.standing(&on_duty, &all, &state.watching.times, now) {
            Standing::Asked { who } => who == *name,
            Standing::Taken { by } => by == *name,
            // A slip in the list must not give it to somebody who is at home.
            Standing::Everybody {} | Standing::Unanswered {} => on_duty.is_empty() || on_duty.contains(name),
        };
        member.filter(|name| is_asked(name)).cloned().ok_or_else(|| AlarmError::NotAsked(typed.to_owned()))
    }

    /// Somebody says "I take it". It counts at once, and is on the disk as soon as that is possible.
    ///
    /// # Errors
    /// [`AlarmError`].
    pub async fn take_alarm(
        &self,
        number: u64,
        by: &By,
        name: Option<&str>,
    ) -> Result<AlarmView, AlarmError> {
        let name = self.answers(number, by, name)?;
        let view = self.with_alarms(|state, now| state.accept(number, &name, now))?;
        self.written_soon().await;
        Ok(view)
    }

    /// Somebody passes an alarm on, or gives it back.
    ///
    /// # Errors
    /// [`AlarmError`].
    pub async fn pass_alarm(
        &self,
        number: u64,
        by: &By,
        name: Option<&str>,
    ) -> Result<AlarmView, AlarmError> {
        let name = self.answers(number, by, name)?;
        self.with_alarms(|state, now| state.pass(number, &name, now))?;
        self.written_soon().await;
        let now = self.now();
        let state = self.state();
        let alarm = state.watching.alarms.iter().find(|alarm| alarm.number == number);
        Ok(alarm.map(|alarm| state.alarm_view(alarm, now)).ok_or(NotTaken::Over(number))?)
    }

    pub async fn written_soon(&self) {
        // What the disk does not take in time, it takes later.
        timeout(DISK_LIMIT, self.journal_is_written()).await.ok();
    }

    /// No sound for a while; for how long.
    pub fn silence(&self, time: Duration, by: &By) -> Duration {
        let time = self.with_alarms(|state, now| state.watching.alarms.silence(time, now.mono));
        let seconds = time.as_secs();
        self.happened(Happening::Silenced { seconds, by: by.clone() });
        time
    }

    /// Changes the limits of a patient: those of signs that are named, or all by a profile.
    ///
    /// # Errors
    /// [`AlarmError::Senseless`], [`AlarmError::People`].
    pub async fn limit(
        &self,
        patient: &PatientId,
        profile: Option<Profile>,
        own: BTreeMap<Sign, Option<Range>>,
        by: &By,
    ) -> Result<Limits, AlarmError> {
        for (sign, range) in &own {
            range.map_or(Ok(()), |range| range.check(*sign))?;
        }
        if profile.is_none() && own.is_empty() {
            return Ok(self.limits_of(patient).await?);
        }
        Ok(self.change_limits(patient, profile, own, by).await?)
    }

    /// When the owner of an accepted alarm is reminded.
    #[must_use]
    pub fn alarm_reminders(&self) -> Reminders {
        self.state().watching.reminders
    }

    /// Changes the reminder times.
    ///
    /// # Errors
    /// [`AlarmError::Reminders`], [`AlarmError::People`].
    pub async fn set_alarm_reminders(&self, reminders: Reminders, by: &By) -> Result<Reminders, AlarmError> {
        if !reminders.are_valid() {
            return Err(AlarmError::Reminders);
        }
        let event = Happening::AlarmReminders { reminders, by: by.clone() };
        self.save_setting(
            event,
            move |ledger| ledger.save_alarm_reminders(&reminders),
            |watching| watching.reminders = reminders,
        )
        .await?;
        Ok(reminders)
    }

    /// After which times alarms go on.
    #[must_use]
    pub fn alarm_times(&self) -> Times {
        self.state().watching.times
    }

    /// Changes them.
    ///
    /// # Errors
    /// [`AlarmError::Times`], [`AlarmError::People`].
    pub async fn set_alarm_times(&self, times: Times, by: &By) -> Result<Times, AlarmError> {
        if !times.are_in_order() {
            return Err(AlarmError::Times);
        }
        let event = Happening::AlarmTimes { times, by: by.clone() };
        self.save_setting(
            event,
            move |ledger| ledger.keep_alarm_times(&times),
            |watching| watching.times = times,
        )
        .await?;
        Ok(times)
    }

    /// Stores a setting with its journal entry, and then applies it.
    async fn save_setting(
        &self,
        event: Happening,
        save: impl FnOnce(&Ledger<'_>) -> Result<(), StoreError> + Send + 'static,
        apply: impl FnOnce(&mut Watching) + Send,
    ) -> Result<(), PeopleError> {
        let (now, recorded) = (self.now().wall, event.clone());
        self.store.write(move |ledger| save(ledger).and_then(|()| ledger.note(&recorded, now))).await?;
        self.with_alarms(|state, _| apply(&mut state.watching));
        self.publish(event);
        Ok(())
    }
}
