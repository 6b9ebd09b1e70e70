//! Observations that are kept: their list, the chart that they give after a start, and withdrawing one that was a mistake.

use std::collections::BTreeMap;

use alarms::{Condition, Latch, Moment};
use gateway_model::{
    actor::By,
    event::rfc3339,
    journal::Happening,
    news2::{Part, Risk, Total},
    observation::BadObservation,
    view::{News2View, ObservedView},
};
use gateway_store::{StoreError, observations::Observed};
use protocol::{
    id::PatientId,
    time::{Now, UnixMillis},
};

use crate::{
    State, Ward,
    chart::{Chart, Known},
    observing::priority,
    pairing::PeopleError,
};

impl State {
    /// The chart that these give, the oldest first; absent: none of them counts.
    fn chart_of(&self, patient: &PatientId, observed: &[(u64, Observed)], now: Now) -> Option<Chart> {
        let worn = self.worn_by(patient);
        let has_monitor = worn.iter().any(|worn| self.capabilities(worn.device).reports_pressure);
        let is_measured = worn.iter().any(|worn| self.capabilities(worn.device).detects_contact);
        let (mut made, mut outdone) = (None::<Chart>, BTreeMap::new());
        for (_, Observed { at, by, observation, score, withdrawn_by, .. }) in observed {
            let (Ok(signs), None) = (observation.signs(), withdrawn_by) else { continue };
            // Devices may have measured these since, and nobody knows what.
            let is_old = |part: Part| match part {
                Part::Respiration | Part::SpO2 | Part::Pulse => true,
                Part::Systolic => has_monitor,
                Part::Oxygen => has_monitor && observation.oxygen == Some(false),
                Part::Consciousness | Part::Temperature => false,
            };
            let (scored, chart) = (signs.score(self.scale(patient)), made.get_or_insert_default());
            chart.observe(observation, Moment::ago(now, now.wall.since(*at)), by);
            chart.hurry(score.unwrap_or_else(|| scored.at_least()));
            if let Some(score) = score {
                chart.note(*score, *at);
            }
            for part in Part::ALL.into_iter().filter(|part| signs.get(*part).is_some()) {
                let is_good = scored.points(part).is_none_or(|points| points == 0);
                outdone.insert(part, (is_measured && is_old(part)).then_some(is_good));
            }
        }
        // That they were good counts no more; that they were bad does, until that is due.
        made.as_mut()?.known.retain(|part, known| {
            outdone.get(part).copied().flatten().is_none_or(|is_good| !is_good && !known.is_due(now.mono))
        });
        made
    }

    /// Takes an observation out of a patient's chart. `all` has it as withdrawn.
    fn forget_observed(&mut self, wrong: &Observed, all: &[(u64, Observed)], now: Now) {
        let Observed { patient, at, observation, .. } = wrong;
        let without = self.chart_of(patient, all, now);
        let Some(chart) = self.charts.get_mut(patient) else { return };
        // Somebody may have observed since `all` was read.
        let is_new = |known: &Known| known.by.is_some() && known.at.wall > *at;
        let was_only = without.is_none() && !chart.known.values().any(is_new);
        chart.withdraw(&observation.signs().unwrap_or_default(), *at, without.unwrap_or_default());
        // After a start it may be all that still tells of the mistake.
        if self
            .watching
            .alarms
            .get(Some(patient), Condition::Score)
            .is_some_and(|alarm| alarm.was_raised_at(*at))
        {
            chart.floor = Total::default();
        }
        let rightly = priority(self.assess(patient, now).shown);
        self.watching.alarms.correct(patient, Condition::Score, *at, rightly, now);
        // As if nobody had observed anything, unless devices alone call for somebody.
        if was_only && rightly.is_none() {
            self.charts.remove(patient);
        }
    }
}

impl Ward {
    /// Reads what was observed last of those who are here.
    pub(crate) async fn learn_observed(&self) -> Result<(), StoreError> {
        let now = self.now();
        let here: Vec<(PatientId, UnixMillis)> =
            self.state().people.values().map(|person| (person.patient.clone(), person.admitted)).collect();
        let all = self.store.read(move |view| {
            let of = |(patient, admitted)| Ok((view.observed_since(&patient, admitted)?, patient));
            here.into_iter().map(of).collect::<Result<Vec<_>, StoreError>>()
        });
        let all = all.await?;
        let mut state = self.state();
        for (observed, patient) in all {
            if let Some(chart) = state.chart_of(&patient, &observed, now) {
                state.charts.insert(patient, chart);
            }
        }
        Ok(())
    }

    /// What was observed of a patient since they are here, the newest first.
    ///
    /// # Errors
    /// [`PeopleError::Store`].
    pub async fn observed(&self, patient: &PatientId) -> Result<Vec<ObservedView>, PeopleError> {
        let (id, since) = (patient.clone(), self.admitted(patient));
        let observed = self.store.list(move |view| view.observed_since(&id, since)).await?;
        let view = |(number, Observed { at, by, observation, score, withdrawn_by, .. })| ObservedView {
            number,
            time: rfc3339(at),
            by,
            observation,
            total: score.map(|total| total.points),
            risk: score.map_or(Risk::Incomplete, Total::risk),
            withdrawn_by,
        };
        Ok(observed.into_iter().rev().map(view).collect())
    }

    fn admitted(&self, patient: &PatientId) -> UnixMillis {
        self.known(patient).map_or(UnixMillis(0), |person| person.admitted)
    }

    /// An observation was entered by mistake. It stays in the record, marked, and counts no more.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`], [`PeopleError::Observation`], [`PeopleError::Store`].
    pub async fn withdraw_observation(
        &self,
        patient: &PatientId,
        number: u64,
        by: &By,
    ) -> Result<News2View, PeopleError> {
        self.news2(Some(patient))?;
        let (id, author, since, now) = (patient.clone(), by.clone(), self.admitted(patient), self.now().wall);
        let withdrawn = self.store.write(move |ledger| {
            let is_it = |(n, one): &(u64, Observed)| *n == number && one.withdrawn_by.is_none();
            let Some((_, wrong)) = ledger.observed_since(&id, since)?.into_iter().find(is_it) else {
                return Ok(Err(BadObservation::NoneToWithdraw(id)));
            };
            ledger.withdraw_observed(&id, number, &author.to_string(), now)?;
            let left = ledger.observed_since(&id, since)?;
            let happening = Happening::ObservationWithdrawn {
                patient: id,
                number,
                observation: wrong.observation.clone(),
                by: author,
            };
            ledger.note(&happening, now)?;
            Ok(Ok((happening, wrong, left)))
        });
        let (happening, wrong, left) = withdrawn.await??;
        let now = self.now();
        self.state().administer(patient, Latch::Correction, Some(by), now, |state| {
            state.forget_observed(&wrong, &left, now);
        });
        self.publish(happening);
        self.look_after(std::slice::from_ref(patient));
        Ok(self.state().news2_view(patient, self.now(), true))
    }
}
