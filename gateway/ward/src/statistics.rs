//! The ward in numbers and ids, for metrics: there is no room here for what is known of a person, and nothing waits for the disk.

use std::ops::Bound;

use alarms::{Condition, Priority};
use gateway_model::{
    storage::StoreHealth,
    view::{CentralStatus, MqttStatus, RhythmView, Without},
};
use protocol::{
    id::{DeviceId, PatientId},
    time::Now,
    vitals::KnownQuantity,
};

use crate::{State, Ward, beds, beds::Reading, snapshot::AT_ONCE};

/// The gateway as a whole.
#[derive(Debug)]
pub struct Census {
    pub brokers: Vec<MqttStatus>,
    pub central: Option<CentralStatus>,
    pub storage: StoreHealth,
    pub store_bytes: u64,
    pub days_left: Option<u64>,
    pub samples_stored: u64,
    pub unanswered: usize,
    pub is_replaced: bool,
    /// `None`: there is no second machine.
    pub second_is_in_step: Option<bool>,
}

#[derive(Debug)]
pub struct CountedBed {
    pub patient: PatientId,
    pub devices: Vec<DeviceId>,
    pub is_simulated: bool,
    pub without: Option<Without>,
    /// What its devices have told of; empty for a bed without vitals.
    pub values: Vec<Value>,
    pub rhythm: Option<RhythmView>,
    /// Those whose cause lasts.
    pub alarms: Vec<(Condition, Priority)>,
}

#[derive(Debug)]
pub struct Value {
    pub of: &'static KnownQuantity,
    /// `None`: it is stale, or there is a reason in its place.
    pub current: Option<f64>,
    pub is_plausible: bool,
    pub is_simulated: bool,
}

impl Ward {
    pub fn census(&self) -> Census {
        let (storage, _) = self.storage();
        let state = self.state();
        Census {
            brokers: state.health.brokers(),
            central: state.health.central(),
            storage,
            store_bytes: state.health.storage().bytes,
            days_left: state.health.storage().days_left,
            samples_stored: state.health.samples_stored(),
            unanswered: state.watching.alarms.iter().filter(|alarm| alarm.is_unanswered()).count(),
            is_replaced: state.lives.replaced_since().is_some(),
            second_is_in_step: self
                .second_view()
                .map(|second| second.state == gateway_model::view::SecondState::InStep),
        }
    }

    /// All beds. The lock is held for [`AT_ONCE`] of them, and is free while the caller works on those.
    pub fn counted_beds(&self) -> impl Iterator<Item = CountedBed> {
        let mut after = Bound::<PatientId>::Unbounded;
        let parts = std::iter::from_fn(move || {
            let (state, now) = (self.state(), self.now());
            let patients = state.people.range((after.clone(), Bound::Unbounded)).take(AT_ONCE);
            let beds: Vec<_> = patients.map(|(patient, _)| state.counted(patient, now)).collect();
            after = Bound::Excluded(beds.last()?.patient.clone());
            Some(beds)
        });
        parts.flatten()
    }
}

impl State {
    fn counted(&self, patient: &PatientId, now: Now) -> CountedBed {
        // On standby a device may lie on a table: what the ward does not judge, no rule shall.
        let standby = self.people.get(patient).and_then(|person| person.on_standby(now.wall));
        let without = standby.map(|_| Without::Standby).or_else(|| self.without(patient, now));
        let readings = if without.is_none() { self.beds.readings(patient, now.mono) } else { Vec::new() };
        let value = |Reading { from, quantity }: &Reading<'_>| {
            let measured = quantity.reading.ok().filter(|_| from.is_current(now.mono));
            Some(Value {
                of: KnownQuantity::of(&quantity.code)?,
                current: measured.map(|measured| measured.value.to_f64()),
                is_plausible: quantity.is_plausible(),
                is_simulated: from.sample.simulated,
            })
        };
        let alarms = self.watching.alarms.of(patient).filter(|alarm| alarm.gone.is_none());
        CountedBed {
            patient: patient.clone(),
            devices: self.worn_by(patient).iter().map(|worn| worn.device).collect(),
            is_simulated: self.beds.newest(patient, now.mono).is_some_and(|newest| newest.sample.simulated)
                && readings.iter().all(|reading| reading.from.sample.simulated),
            without,
            rhythm: (!readings.is_empty()).then(|| beds::rhythm(&readings, now.mono)),
            values: readings.iter().filter_map(value).collect(),
            alarms: alarms.map(|alarm| (alarm.condition, alarm.priority)).collect(),
        }
    }
}
