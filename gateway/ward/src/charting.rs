//! Stored observations: listing them, rebuilding the charts at start-up, and withdrawing entries made in error.

use std::ops::Range;

use alarms::Latch;
use gateway_model::{
    actor::Actor,
    journal::JournalEvent,
    news2::{Part, Scale},
    observation::BadObservation,
    observation::LATEST_ENTRY,
    person::Person,
    time,
    view::{News2View, ObservedView},
};
use gateway_store::StoreError;
use protocol::{id::PatientId, time::UnixMillis};

use crate::{pairing::PeopleError, services::ObservationService, state::directory::is_child};

/// The most observations that one request returns.
const MAX_LISTED: usize = 20_000;
const PAGE: u32 = 500;

impl ObservationService<'_> {
    /// Loads the latest observations of all admitted patients.
    pub(crate) async fn load_observations(self) -> Result<(), StoreError> {
        let now = self.ward.now();
        let admission = |person: &Person| (person.patient.clone(), person.admitted);
        let here: Vec<_> = self.ward.state().directory.people().values().map(admission).collect();
        let all = self.ward.store.read(move |view| {
            let of = |(patient, admitted)| Ok((view.observed_since(&patient, admitted)?, patient));
            here.into_iter().map(of).collect::<Result<Vec<_>, StoreError>>()
        });
        for (observed, patient) in all.await? {
            self.ward.change_monitor(|monitor, cx| monitor.load_chart(cx, &patient, &observed, now));
        }
        Ok(())
    }

    /// Returns the observations that were entered since a patient's admission, newest first. A late round may belong to
    /// an earlier stay.
    ///
    /// # Errors
    /// [`PeopleError::Store`].
    pub async fn observed(self, patient: &PatientId) -> Result<Vec<ObservedView>, PeopleError> {
        self.observed_in_shift(patient, UnixMillis(u64::MAX)).await
    }

    /// Like [`Self::observed`], with an earlier stay's observations from `shift` on.
    pub(crate) async fn observed_in_shift(
        self,
        patient: &PatientId,
        shift: UnixMillis,
    ) -> Result<Vec<ObservedView>, PeopleError> {
        let (id, admitted) = (patient.clone(), self.admitted(patient));
        let observed = self.ward.store.list(move |view| {
            let own = view.observed_since(&id, admitted)?.into_iter().rev();
            let mut all = own.map(|row| view.observed_view(row)).collect::<Result<Vec<_>, _>>()?;
            let since = UnixMillis(admitted.0.saturating_sub(time::millis(LATEST_ENTRY))).min(shift);
            for row in view.observed_up_to(&id, since, (admitted, 0), PAGE)? {
                let (at, earlier) = (row.1.at, view.observed_view(row)?);
                let is_late = earlier.entered.as_deref().and_then(time::parsed) >= Some(admitted);
                // A round from just before the admission belongs to this stay, and is already listed.
                if (at >= shift || is_late) && all.iter().all(|own| own.number != earlier.number) {
                    all.push(ObservedView { earlier_stay: true, ..earlier });
                }
            }
            Ok(all)
        });
        Ok(observed.await?)
    }

    /// Returns the observations of any stay that were made in a period, newest first.
    ///
    /// # Errors
    /// [`PeopleError::TooMany`], [`PeopleError::Store`].
    pub async fn observed_between(
        self,
        patient: &PatientId,
        period: Range<UnixMillis>,
    ) -> Result<Vec<ObservedView>, PeopleError> {
        let (mut all, mut next) = (Vec::new(), Some((period.end, 0)));
        while let Some(up_to) = next {
            let (id, now) = (patient.clone(), self.ward.now().wall);
            let page = self.ward.store.list(move |view| {
                let rows = view.observed_up_to(&id, period.start, up_to, PAGE)?;
                let next = rows.get(PAGE as usize - 1).map(|(number, last)| (last.at, number - 1));
                let adult = view.person(&id)?.filter(|person| !is_child(person.details.born.as_deref(), now));
                let scale =
                    adult.map(|person| if person.low_oxygen.is_some() { Scale::Two } else { Scale::One });
                let scored = |row| {
                    let one = view.observed_view(row)?;
                    let score = scale.map(|scale| one.observation.signs().unwrap_or_default().score(scale));
                    let points =
                        Part::ALL.into_iter().filter_map(|part| Some((part, score.as_ref()?.points(part)?)));
                    Ok(ObservedView { points: points.collect(), ..one })
                };
                Ok((rows.into_iter().map(scored).collect::<Result<Vec<_>, StoreError>>()?, next))
            });
            let more;
            (more, next) = page.await?;
            all.extend(more);
            if all.len() > MAX_LISTED {
                return Err(PeopleError::TooMany);
            }
        }
        Ok(all)
    }

    /// Merges a patient's stored observations into their chart again.
    pub(crate) async fn reload_chart(self, patient: &PatientId) -> Result<(), StoreError> {
        let (id, since) = (patient.clone(), self.admitted(patient));
        let (all, now) =
            (self.ward.store.list(move |view| view.observed_since(&id, since)).await?, self.ward.now());
        self.ward.change_monitor(|monitor, cx| monitor.load_chart(cx, patient, &all, now));
        self.ward.monitoring().check_patients(std::slice::from_ref(patient));
        Ok(())
    }

    fn admitted(self, patient: &PatientId) -> UnixMillis {
        self.ward.admissions().known(patient).map_or(UnixMillis(0), |person| person.admitted)
    }

    /// Withdraws an observation that was entered in error. It stays in the record, marked as withdrawn, and no longer
    /// affects scores. It may belong to an earlier stay.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`], [`PeopleError::Observation`], [`PeopleError::Store`].
    pub async fn withdraw_observation(
        self,
        patient: &PatientId,
        number: u64,
        by: &Actor,
    ) -> Result<News2View, PeopleError> {
        self.ward.admissions().stored(patient).await?;
        let (id, author, since, now) =
            (patient.clone(), by.clone(), self.admitted(patient), self.ward.now().wall);
        let withdrawn = self.ward.store.write(move |ledger| {
            let Some(wrong) = ledger.observation(&id, number)?.filter(|one| one.withdrawn_by.is_none())
            else {
                return Ok(Err(BadObservation::NoneToWithdraw(id)));
            };
            ledger.withdraw_observed(&id, number, &author.to_string(), now)?;
            let left = ledger.observed_since(&id, since)?;
            let event = JournalEvent::ObservationWithdrawn {
                patient: id,
                number,
                observation: wrong.observation.clone(),
                by: author,
            };
            ledger.note(&event, now)?;
            Ok(Ok((event, wrong, left)))
        });
        let (event, wrong, left) = withdrawn.await??;
        let (now, is_of_this_stay) =
            (self.ward.now(), wrong.at >= since || left.iter().any(|(known, _)| *known == number));
        self.ward.change_monitor(|monitor, cx| {
            if is_of_this_stay && cx.directory.contains(patient) {
                monitor.administer(cx, patient, Latch::Correction, Some(by), now, |monitor| {
                    monitor.forget_observed(cx, &wrong, &left, now);
                });
            }
        });
        self.ward.publish(event);
        self.ward.monitoring().check_patients(std::slice::from_ref(patient));
        Ok(self.ward.read_monitor(|monitor, cx| monitor.news2_view(cx, patient, self.ward.now(), true)))
    }
}
