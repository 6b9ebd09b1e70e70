//! Searches the alarm history and the event log. The filter comes before any limit, so that unimportant entries cannot
//! displace important ones.

use std::collections::BTreeMap;

use gateway_model::{
    arguments::Filter,
    event::SampleView,
    journal::JournalEvent,
    view::{AlarmView, EntryView, EpisodeView},
};
use gateway_store::{StoreError, alarms::Episode, vitals::StoredSample};
use protocol::{id::PatientId, time::UnixMillis};

use crate::{
    alarm_responses::AlarmRecord,
    pairing::{AT_ONCE, PeopleError},
    services::RecordService,
};

/// Number of alarms per query. Other queries can run between pages.
pub(crate) const PAGE: u32 = 500;
/// Maximum number of journal rows searched for recent events, because a screen is waiting for the result.
const MAX_SEARCHED_ROWS: u32 = 20_000;

impl RecordService<'_> {
    /// Returns a patient's alarms that notified staff and were open at any time from `since` onwards, newest first and
    /// without ECG strips. Includes alarms that are not stored yet.
    pub(crate) async fn called_since(
        self,
        patient: &PatientId,
        since: UnixMillis,
    ) -> Result<Vec<EpisodeView>, StoreError> {
        // Read pending alarms before the store; in the other order, one committed in between would be missed.
        let pending: Vec<_> = {
            let state = self.ward.state();
            let theirs = state.journal.alarms().filter(|one| one.alarm.patient.as_ref() == Some(patient));
            theirs.map(|one| (one.alarm.number, Episode::clone(one))).collect()
        };
        let (mut found, mut after) = (BTreeMap::new(), 0);
        loop {
            let (patient, span) = (patient.clone(), since..UnixMillis(i64::MAX.unsigned_abs()));
            let page = self.ward.store.list(move |view| view.alarms_of(&patient, &span, after)).await?;
            let Some((last, _)) = page.last() else { break };
            after = *last;
            found.extend(page.into_iter().filter_map(|(number, episode)| Some((number, episode?))));
        }
        found.extend(pending);
        found.retain(|_, one| one.alarm.is_called() && one.ended.is_none_or(|ended| ended >= since));
        let mut called = Vec::new();
        for episode in found.into_values().rev() {
            let whole = self.ward.store.list(move |view| AlarmRecord::read(view, episode)).await?;
            called.push(EpisodeView { ecg: None, ..self.ward.monitoring().alarm_record_view(whole) });
        }
        Ok(called)
    }

    /// The last `limit` alarms of the gateway and of the patients that the caller may see, newest first.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn visible_alarms(
        self,
        limit: u32,
        is_visible: impl Fn(&PatientId) -> bool,
    ) -> Result<Vec<AlarmView>, StoreError> {
        self.ward.await_journal().await;
        let (mut found, mut before, limit) = (Vec::new(), u64::MAX, limit as usize);
        while found.len() < limit {
            let mut page = self.ward.store.list(move |view| view.alarms_before(before, PAGE)).await?;
            let Some(last) = page.last() else { break };
            before = last.alarm.number;
            page.retain(|one| one.alarm.patient.as_ref().is_none_or(&is_visible));
            page.truncate(limit - found.len());
            found.extend(self.ward.monitoring().episode_views(|_| Ok(page)).await?);
        }
        Ok(found)
    }

    /// The last `limit` journal events that pass a filter, newest first.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn recent_events(
        self,
        limit: u32,
        is_wanted: impl Fn(&JournalEvent) -> bool,
    ) -> Result<Vec<EntryView>, StoreError> {
        let (mut found, mut before, limit) = (Vec::new(), u64::MAX, limit as usize);
        for _ in 0..MAX_SEARCHED_ROWS / PAGE {
            let (page, next) =
                self.ward.store.list(move |view| view.search(&Filter::default(), before, PAGE)).await?;
            let wanted = page.into_iter().filter(|entry| is_wanted(&entry.happening));
            found.extend(wanted.take(limit - found.len()).map(EntryView::new));
            let Some(next) = next.filter(|_| found.len() < limit) else { break };
            before = next;
        }
        Ok(found)
    }

    /// Returns a patient's `last` samples stored before the cursor `before` (`None` for the latest), newest first. Use
    /// the cursor to page through a long history.
    ///
    /// # Errors
    /// [`PeopleError::TooMany`], [`PeopleError::NoSuchClient`], [`PeopleError::Store`].
    pub async fn vitals(
        self,
        patient: &PatientId,
        before: Option<u64>,
        last: u32,
    ) -> Result<Vec<SampleView>, PeopleError> {
        if last > AT_ONCE {
            return Err(PeopleError::TooMany);
        }
        let id = patient.clone();
        let read = self.ward.store.list(move |view| {
            let known = view.is_patient(&id)?;
            Ok((known, view.vitals_before(&id, before.unwrap_or(u64::MAX), last)?))
        });
        let (known, samples) = read.await?;
        if !known && samples.is_empty() && before.is_none() {
            return Err(PeopleError::NoPatient(patient.clone()));
        }
        Ok(samples.iter().map(stored_view).collect())
    }

    /// Returns a patient's samples measured from `since` up to `until` (a time and a cursor), most recently measured
    /// first.
    ///
    /// # Errors
    /// Fails for the same reasons as [`Self::vitals`].
    pub async fn vitals_between(
        self,
        patient: &PatientId,
        since: UnixMillis,
        until: (UnixMillis, u64),
        last: u32,
    ) -> Result<Vec<SampleView>, PeopleError> {
        if last > AT_ONCE {
            return Err(PeopleError::TooMany);
        }
        let id = patient.clone();
        let read = self
            .ward
            .store
            .list(move |view| Ok((view.is_patient(&id)?, view.vitals_between(&id, since, until, last)?)));
        let (known, samples) = read.await?;
        if !known && samples.is_empty() {
            return Err(PeopleError::NoPatient(patient.clone()));
        }
        Ok(samples.iter().map(stored_view).collect())
    }
}

pub(crate) fn stored_view(stored: &StoredSample) -> SampleView {
    let view = SampleView::new(&stored.device.to_string(), stored.received, &stored.sample, stored.dated);
    SampleView { cursor: Some(stored.cursor), ..view }
}
