//! Alarm lists and staff responses. Staff accept (acknowledge), escalate and silence (mute, snooze) alarms, and change
//! their limits (thresholds).

use std::{collections::BTreeMap, time::Duration};

use alarms::{
    AcceptError, EscalationStage, EscalationTimes, LimitOutOfRange, Limits, Profile, Range, Reminders, Sign,
};
use gateway_model::{
    actor::Actor,
    errors::ErrorCode,
    event::rfc3339,
    journal::JournalEvent,
    time::millis,
    view::{AlarmList, AlarmView, EpisodeView, StepView},
};
use gateway_reports::ecg;
use gateway_store::{ReadTx, StoreError, alarms::Episode, staff::key};
use protocol::id::PatientId;
use thiserror::Error;

use crate::{pairing::PeopleError, services::MonitoringService};

/// An error from responding to an alarm or changing alarm settings.
#[derive(Debug, Error)]
pub enum AlarmError {
    /// The alarm has ended, or another staff member has accepted it.
    #[error(transparent)]
    NotTaken(#[from] AcceptError),
    /// The ward has registered clinical staff, so the response must name one of them.
    #[error("name the staff member who is responding with --as NAME; gateway staff lists the staff")]
    Nameless,
    /// The alarm is not currently calling this staff member, so they must enter their PIN.
    #[error(
        "this alarm is not currently calling {0}, so a PIN is required to respond; to enter it, use --as {0:?}"
    )]
    NotAsked(String),
    /// The escalation times are out of order or out of range.
    #[error(
        "escalation times must be in order (next person, all staff, unanswered) and at most 1 hour each; a patient's question may wait at most 7 days"
    )]
    Times,
    /// The alarm limits are invalid.
    #[error(transparent)]
    Senseless(#[from] LimitOutOfRange),
    /// There is no such patient, or the store failed.
    #[error(transparent)]
    People(#[from] PeopleError),
    /// Reminder times out of range.
    #[error(
        "the alarm reminder time must be between 1s and 1h for high priority, and between the high-priority time and 4h for medium priority"
    )]
    Reminders,
}

impl AlarmError {
    /// The machine-readable error code.
    #[must_use]
    pub const fn code(&self) -> &'static str {
        self.kind().as_str()
    }

    pub(crate) const fn kind(&self) -> ErrorCode {
        match self {
            Self::NotTaken(AcceptError::Over(_)) => ErrorCode::Over,
            Self::NotTaken(AcceptError::Taken { .. }) => ErrorCode::Taken,
            Self::Nameless => ErrorCode::Nameless,
            Self::NotAsked(_) => ErrorCode::PinNeeded,
            Self::Times | Self::Reminders | Self::Senseless(_) => ErrorCode::Usage,
            Self::People(error) => error.kind(),
        }
    }
}

/// A stored alarm with its ECG strip, and whether it came from an observation entered in error.
pub(crate) struct AlarmRecord {
    episode: Episode,
    mistake: Option<&'static str>,
    ecg: Option<Vec<u8>>,
}

impl AlarmRecord {
    pub(crate) fn read(view: &ReadTx<'_>, episode: Episode) -> Result<Self, StoreError> {
        Ok(Self {
            mistake: mistake_behind(view, &episode.alarm)?,
            ecg: view.ecg(episode.alarm.number)?,
            episode,
        })
    }
}

/// The wrong data that an alarm came from, if any.
fn mistake_behind(view: &ReadTx<'_>, alarm: &alarms::Alarm) -> Result<Option<&'static str>, StoreError> {
    if view.is_of_wrong_patient(alarm)? {
        return Ok(Some(gateway_model::view::WRONG_PATIENT));
    }
    if let Some(patient) = alarm.patient.as_ref().filter(|_| alarm.is_of_single_reading())
        && view.exclusions(patient)?.touch(alarm)
    {
        return Ok(Some("includes another person's readings"));
    }
    Ok(view.follows_mistake(alarm)?.then_some("after a mistaken observation"))
}

impl MonitoringService<'_> {
    /// Returns all open alarms, highest priority first. Within a priority, asystole comes first, then the oldest.
    #[must_use]
    pub fn alarms(self) -> Vec<AlarmView> {
        self.ward.read_monitor(|monitor, cx| monitor.alarm_views(cx, self.ward.now()))
    }

    /// Returns the open alarms together with the sound, silence and staff details that alarm screens need.
    pub fn alarm_list(self) -> AlarmList {
        let (alarms, now) = (self.alarms(), self.ward.now().mono);
        let staff =
            self.ward.personnel().staff().into_iter().map(|member| (member.name, member.role)).collect();
        let state = self.ward.state();
        let silent = state.monitor.alarms().silent_for(now);
        AlarmList {
            alarms,
            sound: state
                .monitor
                .alarms()
                .loudest()
                .filter(|_| silent.is_none() && !state.sessions.is_inactive()),
            silent_ms: silent.map(millis),
            on_duty: state.directory.on_duty(None),
            staff,
        }
    }

    /// Returns up to `limit` open and past alarms, newest first, optionally for one patient.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn past_alarms(
        self,
        patient: Option<PatientId>,
        limit: u32,
    ) -> Result<Vec<AlarmView>, StoreError> {
        self.ward.await_journal().await;
        self.episode_views(move |view| view.past_alarms(patient.as_ref(), limit)).await
    }

    /// The views of the stored alarms that `select` returns.
    pub(crate) async fn episode_views(
        self,
        select: impl FnOnce(&ReadTx<'_>) -> Result<Vec<Episode>, StoreError> + Send + 'static,
    ) -> Result<Vec<AlarmView>, StoreError> {
        let read = self.ward.store.list(move |view| {
            select(view)?.into_iter().map(|one| Ok((mistake_behind(view, &one.alarm)?, one))).collect()
        });
        let episodes: Vec<(Option<&str>, Episode)> = read.await?;
        let (now, state) = (self.ward.now(), self.ward.state());
        let view = |(mistake, one)| state.monitor.episode_view(state.context(), &one, mistake, now);
        Ok(episodes.into_iter().map(view).collect())
    }

    /// Returns an alarm with its history and ECG strip.
    ///
    /// # Errors
    /// [`AlarmError::NotTaken`] if no alarm has this number; [`AlarmError::People`].
    pub async fn alarm(self, number: u64) -> Result<EpisodeView, AlarmError> {
        self.ward.await_journal().await;
        let read =
            move |view: &ReadTx<'_>| view.alarm(number)?.map(|one| AlarmRecord::read(view, one)).transpose();
        let whole = self.ward.store.list(read).await.map_err(PeopleError::from)?;
        Ok(self.alarm_record_view(whole.ok_or(AcceptError::Over(number))?))
    }

    pub(crate) fn alarm_record_view(self, record: AlarmRecord) -> EpisodeView {
        let AlarmRecord { mut episode, mistake, ecg } = record;
        let alarm = self.ward.read_monitor(|monitor, cx| {
            // A restart is stored only with the alarm's next change.
            if let Some(live) = monitor.alarm(episode.alarm.number).filter(|_| episode.ended.is_none()) {
                episode.alarm.history.clone_from(&live.history);
            }
            monitor.episode_view(cx, &episode, mistake, self.ward.now())
        });
        let history =
            episode.alarm.history.into_iter().map(|(at, step)| StepView { time: rfc3339(at), step });
        EpisodeView {
            alarm,
            history: history.collect(),
            ecg: ecg.and_then(|ecg| ecg::read(&ecg, episode.alarm.began.wall)),
        }
    }

    /// Returns the name under which a response to an alarm is recorded: that of the signed-in clinician, or `name` if
    /// the alarm is currently calling that person.
    fn responder_name(self, number: u64, by: &Actor, name: Option<&str>) -> Result<String, AlarmError> {
        let now = self.ward.now().mono;
        let state = self.ward.state();
        let all = state.directory.clinicians();
        let own = by.to_string();
        // An API token cannot attend a patient, so it responds in its own name only if the ward has no clinical staff.
        if all.contains(&own) || all.is_empty() && name.is_none() {
            return Ok(own);
        }
        let typed = name.ok_or(AlarmError::Nameless)?;
        let member = all.iter().find(|known| key(known) == key(typed));
        let alarm = state.monitor.alarm(number).ok_or(AcceptError::Over(number))?;
        if let Some(owner) = alarm.call.owner().filter(|owner| key(owner) != key(typed)) {
            return Err(AcceptError::Taken { by: owner.to_owned() }.into());
        }
        let on_duty = state.directory.on_duty(alarm.patient.as_ref());
        let standing = alarm.call.standing(&on_duty, &all, &state.monitor.times(), now);
        let is_asked = |name: &String| match &standing {
            EscalationStage::Asked { who } | EscalationStage::Taken { by: who } => who == name,
            // Picking the wrong name from a list must not assign the alarm to a person who is off duty.
            EscalationStage::Everybody {} | EscalationStage::Unanswered {} => {
                on_duty.is_empty() || on_duty.contains(name)
            }
        };
        member.filter(|name| is_asked(name)).cloned().ok_or_else(|| AlarmError::NotAsked(typed.to_owned()))
    }

    /// Accepts an alarm. The acceptance takes effect immediately and is stored as soon as possible.
    ///
    /// # Errors
    /// See [`AlarmError`] for the possible causes.
    pub async fn take_alarm(
        self,
        number: u64,
        by: &Actor,
        name: Option<&str>,
    ) -> Result<AlarmView, AlarmError> {
        let name = self.responder_name(number, by, name)?;
        let view = self.ward.with_monitor(|monitor, cx, now| monitor.accept(cx, number, &name, now))?;
        self.ward.await_journal().await;
        Ok(view)
    }

    /// Escalates an alarm to the next person, or releases an alarm that the caller had accepted.
    ///
    /// # Errors
    /// See [`AlarmError`] for the possible causes.
    pub async fn pass_alarm(
        self,
        number: u64,
        by: &Actor,
        name: Option<&str>,
    ) -> Result<AlarmView, AlarmError> {
        let name = self.responder_name(number, by, name)?;
        self.ward.with_alarms(|state, now| state.monitor.pass(number, &name, now))?;
        self.ward.await_journal().await;
        let now = self.ward.now();
        let state = self.ward.state();
        let alarm = state.monitor.alarm(number).ok_or(AcceptError::Over(number))?;
        Ok(state.monitor.alarm_view(state.context(), alarm, now))
    }

    /// Silences alarm sounds temporarily and returns the duration that was applied.
    pub fn silence(self, time: Duration, by: &Actor) -> Duration {
        let time = self.ward.with_alarms(|state, now| state.monitor.silence(time, now.mono));
        self.ward.log_event(JournalEvent::Silenced { seconds: time.as_secs(), by: by.clone() });
        time
    }

    /// Changes a patient's alarm limits, for individual vital signs or by applying a profile.
    ///
    /// # Errors
    /// [`AlarmError::Senseless`], [`AlarmError::People`].
    pub async fn limit(
        self,
        patient: &PatientId,
        profile: Option<Profile>,
        own: BTreeMap<Sign, Option<Range>>,
        by: &Actor,
    ) -> Result<Limits, AlarmError> {
        for (sign, range) in &own {
            range.map_or(Ok(()), |range| range.check(*sign))?;
        }
        if profile.is_none() && own.is_empty() {
            return Ok(self.ward.admissions().stored(patient).await?.limits);
        }
        Ok(self.ward.admissions().change_limits(patient, profile, own, by).await?)
    }

    /// Returns how long after accepting an alarm its owner is reminded.
    #[must_use]
    pub fn alarm_reminders(self) -> Reminders {
        self.ward.state().monitor.reminders()
    }

    /// Changes the reminder times.
    ///
    /// # Errors
    /// [`AlarmError::Reminders`], [`AlarmError::People`].
    pub async fn set_alarm_reminders(
        self,
        reminders: Reminders,
        by: &Actor,
    ) -> Result<Reminders, AlarmError> {
        if !reminders.are_valid() {
            return Err(AlarmError::Reminders);
        }
        let (event, now) = (JournalEvent::AlarmReminders { reminders, by: by.clone() }, self.ward.now().wall);
        let saved = self.ward.record(&event, now, move |ledger| ledger.save_alarm_reminders(&reminders));
        saved.await.map_err(PeopleError::from)?;
        self.ward.with_alarms(|state, _| state.monitor.set_reminders(reminders));
        self.ward.publish(event);
        Ok(reminders)
    }

    /// Returns the alarm escalation times.
    #[must_use]
    pub fn alarm_times(self) -> EscalationTimes {
        self.ward.state().monitor.times()
    }

    /// Changes the alarm escalation times.
    ///
    /// # Errors
    /// [`AlarmError::Times`], [`AlarmError::People`].
    pub async fn set_alarm_times(
        self,
        times: EscalationTimes,
        by: &Actor,
    ) -> Result<EscalationTimes, AlarmError> {
        if !times.are_in_order() {
            return Err(AlarmError::Times);
        }
        let (event, now) = (JournalEvent::AlarmTimes { times, by: by.clone() }, self.ward.now().wall);
        let saved = self.ward.record(&event, now, move |ledger| ledger.keep_alarm_times(&times));
        saved.await.map_err(PeopleError::from)?;
        self.ward.with_alarms(|state, _| state.monitor.set_times(times));
        self.ward.publish(event);
        Ok(times)
    }
}
