//! Readings that patients take themselves and send from their app, and the plans that ask for them.

use std::collections::BTreeMap;

use gateway_model::{actor::Actor, errors::usage, journal::JournalEvent, view::PlanView};
use gateway_store::{StoreError, WriteTx};
use host::{exit::ExitError, lock};
use protocol::{
    error::Fault,
    home::{self, Kind, Upload},
    id::PatientId,
};

use crate::{inputs::Report, pairing::PeopleError, services::HomeService};

/// The name of every patient's source of home readings.
pub const SOURCE_NAME: &str = "patient-app";

impl HomeService<'_> {
    pub(crate) async fn load(self) -> Result<(), StoreError> {
        let stored = self.ward.store.read(|view| view.home_uploads()).await?;
        self.ward.state().uploads.load(stored);
        Ok(())
    }

    /// Shows and evaluates an app's new readings without waiting for the disk, and sends it the status. Call
    /// [`Self::store`] next.
    ///
    /// # Errors
    /// If a reading has an impossible value. The others are still accepted.
    pub fn receive(self, patient: &PatientId, Upload(readings): &Upload) -> Result<(), Fault> {
        let (now, mut outcome) = (self.ward.now(), Ok(()));
        for reading in readings {
            let Some(quantities) = reading.quantities() else {
                outcome = Err(Fault::PeerLimit("a home reading has only possible values"));
                continue;
            };
            let is_worst = self
                .ward
                .read_monitor(|monitor, cx| monitor.is_worst_reading(cx, patient, &reading.values, now.wall));
            let taken = reading.taken(now.wall, is_worst);
            let report = Report { taken, simulated: false, quantities };
            let is_new = self.ward.state().uploads.add(patient, reading.id, &report);
            if is_new {
                self.ward.inputs().submit_single(home::source(patient), patient, report);
            }
        }
        self.ward.state().send_home_status(patient, now);
        outcome
    }

    /// Commits a patient's received readings, and confirms them to the app. After a failed write they keep waiting.
    pub async fn store(self, patient: &PatientId) {
        let next = || self.ward.state().uploads.begin_write(patient);
        while let Some((reports, ids)) = next() {
            let row = (patient.clone(), ids.clone());
            let save_ids = move |ledger: &WriteTx<'_>| ledger.save_home_uploads(&row.0, &row.1);
            let source = (home::source(patient), SOURCE_NAME);
            let stored = Box::pin(self.ward.inputs().store_singles(source, patient, reports, save_ids)).await;
            let mut state = self.ward.state();
            state.uploads.end_write(patient, stored.is_ok().then_some(ids));
            if matches!(stored, Err(Fault::DeniedUnknown)) && !state.directory.contains(patient) {
                state.uploads.forget(patient);
                return tracing::warn!(%patient, "home readings were not stored, because the patient has left");
            }
            if let Err(error) = stored {
                return tracing::warn!(%patient, %error, "cannot store home readings; will retry");
            }
            state.send_home_status(patient, self.ward.now());
        }
    }

    /// Repeats the failed writes, in case their apps have been closed or their patients discharged.
    pub(crate) async fn retry(self) {
        let patients = {
            let state = &mut *self.ward.state();
            state.uploads.pending(|patient| state.directory.contains(patient))
        };
        for patient in patients {
            self.store(&patient).await;
        }
    }

    /// Applies [changes](gateway_model::plan::Plan::changed) to a patient's plan once they are stored, and returns it.
    ///
    /// # Errors
    /// If the patient is not admitted, an entry is invalid, or the write fails.
    pub async fn change_plan(
        self,
        patient: &PatientId,
        schedule: &BTreeMap<Kind, String>,
        weight_gain: Option<&str>,
        by: &Actor,
    ) -> Result<PlanView, ExitError> {
        let view =
            || self.ward.read_monitor(|monitor, cx| monitor.plan_view(cx, patient, self.ward.now().wall));
        self.ward.admissions().known(patient).ok_or_else(|| PeopleError::NoPatient(patient.clone()))?;
        let before = view();
        let plan = before.plan.clone().changed(schedule, weight_gain).map_err(usage)?;
        if plan == before.plan {
            return Ok(before);
        }
        let event =
            JournalEvent::MeasurementPlan { patient: patient.clone(), plan: plan.clone(), by: by.clone() };
        let (state, id, new, at) =
            (std::sync::Arc::clone(&self.ward.state), patient.clone(), plan.clone(), self.ward.now().wall);
        let stored = self.ward.record(&event, at, move |ledger| {
            let monitoring = lock(&state).monitor.with_plan(&id, new, at);
            ledger.save_monitoring(&id, Some(&monitoring))
        });
        stored.await?;
        self.ward.with_monitor(|monitor, cx, now| monitor.set_plan(cx, patient, plan, now));
        self.ward.state().send_home_status(patient, self.ward.now());
        self.ward.publish(event);
        Ok(view())
    }
}
