//! What people observe of a patient and no device measures, and the score that comes of both (`news2`, `chart`). What was observed counts until it
//! is due again by the score. A sign that is missing never makes the shown score lower: it counts as it was known last.

use alarms::{Condition, Level, Moment, Priority, Sign};
use gateway_model::{
    actor::By,
    event::rfc3339,
    journal::Happening,
    news2::{ADULT, Consciousness, Part, Risk, Scale, Signs, Total},
    observation::{BadObservation, Observation},
    person::{Order, Person},
    view::{News2View, PartView},
};
use gateway_store::{StoreError, observations::Observed};
use jiff::{Timestamp, civil::Date, tz::TimeZone};
use protocol::{
    id::PatientId,
    time::{Now, UnixMillis},
    vitals::{KnownQuantity, Quantity},
};

use crate::{
    State, Ward,
    chart::{Assessed, Chart},
    pairing::PeopleError,
    people::StayError,
};

/// From this share of oxygen on, in percent, it is more than the 21 of air.
const ENRICHED: f64 = 21.5;

impl State {
    /// What devices measure now. Their thermometers feel the skin, whatever they call it.
    pub(crate) fn measured(&self, patient: &PatientId, now: Now) -> Signs {
        let is_monitored =
            self.people.get(patient).is_none_or(|person| person.on_standby(now.wall).is_none());
        let current =
            |known| Some(self.beds.current(patient, known, now.mono).filter(|_| is_monitored)?.quantity);
        scored_signs(current, self.cuff_pressure(patient, now.wall))
    }

    pub(crate) fn assess(&self, patient: &PatientId, now: Now) -> Assessed {
        let empty = Chart::default();
        let chart = self.charts.get(patient).unwrap_or(&empty);
        chart.assess(&self.measured(patient, now), self.scale(patient), now.mono)
    }

    pub(crate) fn scale(&self, patient: &PatientId) -> Scale {
        self.people.get(patient).map(scale).unwrap_or_default()
    }

    /// Whether there is a score: somebody has observed something, and the patient is no child.
    pub(crate) fn is_scored(&self, patient: &PatientId, now: Now) -> bool {
        self.charts.contains_key(patient) && !self.is_child(patient, now)
    }

    pub(crate) fn is_child(&self, patient: &PatientId, now: Now) -> bool {
        self.people.get(patient).is_some_and(|person| is_child(person.details.born.as_deref(), now.wall))
    }

    /// An alarm stood when the gateway ended: the score was so high.
    pub(crate) fn resume_score(&mut self, patient: &PatientId, value: Option<Level>) {
        self.charts.entry(patient.clone()).or_default().floor = Total::of_alarm(value);
    }

    /// The score of a patient of whom something was observed, for screens.
    pub(crate) fn score_view(&self, patient: &PatientId, now: Now) -> Option<News2View> {
        self.is_scored(patient, now).then(|| self.news2_view(patient, now, false))
    }

    pub(crate) fn news2_view(&self, patient: &PatientId, now: Now, is_whole: bool) -> News2View {
        let person = self.people.get(patient);
        let Assessed { signs, score, shown, due, next } = self.assess(patient, now);
        let (chart, measured) = (self.charts.get(patient), self.measured(patient, now));
        let measured =
            chart.map_or(measured, |chart| chart.counted(&measured, self.scale(patient), now.mono));
        let total = score.total();
        let shown_risk = if total.is_some() { shown.risk() } else { shown.risk().max(Risk::Incomplete) };
        let part = |part: Part| {
            let value = signs.get(part);
            let known = chart.and_then(|chart| chart.known.get(&part));
            let observed = known.filter(|_| value.is_some() && measured.get(part).is_none());
            PartView {
                part,
                value: value.map(|value| said(part, value)),
                points: score.points(part),
                by: observed.and_then(|known| known.by.clone()),
                time: observed.map(|known| rfc3339(known.at.wall)),
            }
        };
        let view = News2View {
            patient: patient.to_string(),
            name: person.and_then(|person| person.details.name.clone()),
            total: total.map(|total| total.points),
            shown: shown.points,
            risk: total.map_or(Risk::Incomplete, Total::risk),
            shown_risk,
            response: shown_risk.response().into(),
            missing: score.missing().collect(),
            due,
            trend: chart.and_then(|chart| chart.trend(total?.points, now.wall)),
            next: next.map(rfc3339),
            scale: person.map(scale).unwrap_or_default().number(),
            ordered_by: person.and_then(|person| Some(person.low_oxygen.as_ref()?.by.clone())),
            parts: Part::ALL.map(part).into_iter().filter(|part| is_whole || part.points > Some(0)).collect(),
            observed: Vec::new(),
            child: false,
        };
        if self.is_child(patient, now) { view.without_score() } else { view }
    }
}

/// The signs that NEWS2 takes from measured quantities and from a cuff's systolic pressure.
pub(crate) fn scored_signs<'a>(
    quantity: impl Fn(KnownQuantity) -> Option<&'a Quantity>,
    cuff: Option<Level>,
) -> Signs {
    let value = |known| {
        let quantity = quantity(known)?;
        let is_possible = quantity.is_plausible() || Sign::measured(quantity).is_some();
        Some(quantity.reading.ok().filter(|_| is_possible)?.value.to_f64())
    };
    // Only a person can say "air": a device does not know of a tube in the nose.
    let has_oxygen = value(KnownQuantity::FIO2).is_some_and(|percent| percent >= ENRICHED);
    let mut signs = Signs::default().with(Part::Oxygen, has_oxygen.then_some(1));
    for (part, known) in [
        (Part::Respiration, KnownQuantity::RESPIRATION),
        (Part::SpO2, KnownQuantity::SPO2),
        (Part::Systolic, KnownQuantity::SYSTOLIC),
        (Part::Pulse, KnownQuantity::PULSE_RATE),
        (Part::Pulse, KnownQuantity::HEART_RATE),
    ] {
        let cuff = cuff.filter(|_| part == Part::Systolic);
        if let Some(value) = cuff.map(Level::to_f64).or_else(|| value(known)) {
            // What would be a slip of the finger is, from a monitor, as bad as it can be.
            let (least, most) = part.range();
            signs.set(part, value.clamp(least.into(), most.into())).ok();
        }
    }
    signs
}

/// How urgent a score is; absent: it is no alarm.
pub(crate) fn priority(score: Total) -> Option<Priority> {
    match score.risk() {
        Risk::Low | Risk::Incomplete => None,
        Risk::LowMedium => Some(Priority::Low),
        Risk::Medium => Some(Priority::Medium),
        Risk::High => Some(Priority::High),
    }
}

const fn scale(person: &Person) -> Scale {
    if person.low_oxygen.is_some() { Scale::Two } else { Scale::One }
}

/// A value with its unit.
fn said(part: Part, value: i16) -> String {
    match part {
        Part::Respiration | Part::Pulse => format!("{value} /min"),
        Part::SpO2 => format!("{value} %"),
        Part::Oxygen => if value == 0 { "air" } else { "oxygen" }.into(),
        Part::Systolic => format!("{value} mmHg"),
        Part::Consciousness => {
            let known = usize::try_from(value).ok().and_then(|at| Consciousness::ALL.get(at));
            known.map_or_else(String::new, |(_, letter, word)| format!("{letter}, {word}"))
        }
        Part::Temperature => format!("{:.1} °C", f64::from(value) / 10.0),
    }
}

/// Whether somebody is too young for the score; whose birthday is not known is taken for an adult.
pub fn is_child(born: Option<&str>, now: UnixMillis) -> bool {
    let born = born.and_then(|born| born.parse::<Date>().ok());
    let today = i64::try_from(now.0).ok().and_then(|now| Timestamp::from_millisecond(now).ok());
    let today = today.map(|now| now.to_zoned(TimeZone::system()).date());
    born.zip(today).is_some_and(|(born, today)| {
        let birthday = (born.month(), born.day());
        let years = today.year() - born.year() - i16::from((today.month(), today.day()) < birthday);
        years < ADULT
    })
}

impl Ward {
    /// The score of a patient, or of all of whom something was observed.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`], [`PeopleError::Observation`].
    pub fn news2(&self, patient: Option<&PatientId>) -> Result<Vec<News2View>, PeopleError> {
        let now = self.now();
        let state = self.state();
        let Some(patient) = patient else {
            return Ok(state.charts.keys().filter_map(|patient| state.score_view(patient, now)).collect());
        };
        if !state.people.contains_key(patient) {
            return Err(PeopleError::NoPatient(patient.clone()));
        }
        // A child's observations are listed once there are some.
        if state.is_child(patient, now) && !state.charts.contains_key(patient) {
            return Err(BadObservation::Child(patient.clone()).into());
        }
        Ok(vec![state.news2_view(patient, now, true)])
    }

    /// Somebody has observed something. It counts when it is on the disk.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`], [`PeopleError::Observation`], [`PeopleError::Store`].
    pub async fn observe(
        &self,
        patient: &PatientId,
        observation: Observation,
        by: &By,
    ) -> Result<News2View, PeopleError> {
        observation.signs()?;
        self.known(patient).ok_or_else(|| PeopleError::NoPatient(patient.clone()))?;
        let (now, who) = (self.now(), by.to_string());
        let chart = |state: &State| {
            let mut chart = state.charts.get(patient).cloned().unwrap_or_default();
            chart.observe(&observation, Moment::of(now), &who);
            chart.see(&state.measured(patient, now), state.scale(patient), now);
            chart
        };
        let score = {
            let state = self.state();
            let measured = state.measured(patient, now);
            chart(&state)
                .assess(&measured, state.scale(patient), now.mono)
                .score
                .total()
                .filter(|_| !state.is_child(patient, now))
        };
        let observed = Observed {
            patient: patient.clone(),
            at: now.wall,
            by: who.clone(),
            observation: observation.clone(),
            score,
            withdrawn_by: None,
        };
        let happening = Happening::Observed {
            patient: patient.clone(),
            observation: observation.clone(),
            news2: score.map(|score| score.points),
            by: by.clone(),
        };
        let noted = happening.clone();
        let kept = self.store.write(move |ledger| {
            ledger.keep_observed(&observed)?;
            ledger.note(&noted, now.wall)
        });
        kept.await?;
        {
            let mut state = self.state();
            // Somebody may have discharged the patient meanwhile.
            if state.people.contains_key(patient) {
                let chart = chart(&state);
                state.charts.insert(patient.clone(), chart);
                state.watching.alarms.expect(patient, Condition::Score, now);
                for (sign, _) in observation.limited() {
                    state.replace_reading(patient, sign, now);
                }
            }
        }
        self.publish(happening);
        self.look_after(std::slice::from_ref(patient));
        Ok(self.state().news2_view(patient, self.now(), true))
    }

    /// By which scale a patient's oxygen is judged from now on: a clinician's order.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`], [`PeopleError::Store`].
    pub async fn order_scale(
        &self,
        patient: &PatientId,
        is_low: bool,
        by: &By,
    ) -> Result<News2View, PeopleError> {
        let (id, now) = (patient.clone(), self.now().wall);
        let order = is_low.then(|| Order { by: by.to_string(), at: now });
        let happening =
            Happening::OxygenScale { patient: id.clone(), scale: if is_low { 2 } else { 1 }, by: by.clone() };
        let noted = happening.clone();
        let changed = self.store.write(move |ledger| {
            let mut person = ledger.person(&id)?.ok_or(StoreError::UnknownClient)?;
            if person.discharged.is_some() {
                return Ok(Err(StayError::Gone { id }));
            }
            person.low_oxygen = order;
            ledger.keep_person(&person)?;
            ledger.note(&noted, now)?;
            Ok(Ok(()))
        });
        changed.await.map_err(|error| PeopleError::of_patient(error, patient))??;
        self.refresh_by(patient, Some(by)).await?;
        self.publish(happening);
        Ok(self.state().news2_view(patient, self.now(), true))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: UnixMillis = UnixMillis(1_797_840_000_000);

    #[test]
    fn what_cannot_be_true_is_refused_with_what_can() {
        let refused = |observation: Observation| observation.signs().unwrap_err().to_string();
        assert!(refused(Observation::default()).contains("--bp 120/80"));
        assert_eq!(
            refused(Observation { systolic: Some(80.0), diastolic: Some(120.0), ..Observation::default() }),
            "the blood pressure is typed with the higher number first, such as 120/80"
        );
        assert_eq!(
            refused(Observation { temperature: Some(98.6), ..Observation::default() }),
            "temperature is 20 to 45, not 98.6"
        );
    }

    #[test]
    fn a_child_has_no_score() {
        let mut person = Person::new("P001".parse().unwrap(), NOW);
        for (born, is_one) in [(None, false), (Some("1950-02-01"), false), (Some("2012-01-01"), true)] {
            person.details.born = born.map(str::to_owned);
            assert_eq!(is_child(person.details.born.as_deref(), NOW), is_one, "{born:?}");
        }
    }
}
