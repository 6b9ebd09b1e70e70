//! API handlers for patient records, admission, discharge and stored vitals.

use std::time::Duration;

use gateway_model::{
    actor::Actor,
    discharge,
    errors::{ErrorCode, usage},
    event::SampleView,
    journal::ViewedData,
    messages::{Language, Message},
    request::{Handle, operations as op},
    view,
};
use gateway_reports::handover::Style;
use gateway_ward::handover;
use protocol::time::UnixMillis;

use super::Reply;
use crate::{Api, access::reads_notes};

impl Handle<op::Patients> for Api {
    async fn handle(&self, _: op::Patients, by: &Actor) -> Reply<Vec<view::PatientView>> {
        Ok(self.filter_visible(by, self.ward.overview().patients().await?, |bed| Some(&bed.id)))
    }
}

impl Handle<op::People> for Api {
    async fn handle(&self, op::People { all }: op::People, by: &Actor) -> Reply<Vec<view::PersonView>> {
        Ok(self.visible_people(by, self.ward.admissions().people(all).await?))
    }
}

impl Handle<op::Person> for Api {
    async fn handle(&self, op::Person { patient }: op::Person, by: &Actor) -> Reply<view::PersonView> {
        let person = self.ward.admissions().refresh(&self.resolve_patient(&patient).await?).await?;
        Ok(if reads_notes(by) { person } else { person.without_clinical_details() })
    }
}

impl Handle<op::Admit> for Api {
    async fn handle(&self, op::Admit { patient, person }: op::Admit, by: &Actor) -> Reply<view::PersonView> {
        let patient = self.resolve_optional_patient(patient).await?;
        Ok(self.ward.admissions().admit_person(patient, person, by).await?)
    }
}

impl Handle<op::EditPatient> for Api {
    async fn handle(&self, op: op::EditPatient, by: &Actor) -> Reply<view::PersonView> {
        let patient = self.resolve_patient(&op.patient).await?;
        Ok(self.ward.admissions().edit_person(&patient, op.person, by).await?)
    }
}

impl Handle<op::Standby> for Api {
    async fn handle(&self, op: op::Standby, by: &Actor) -> Reply<view::PersonView> {
        let patient = self.resolve_patient(&op.patient).await?;
        Ok(self.ward.admissions().standby(&patient, op.until_ms.map(UnixMillis), by).await?)
    }
}

impl Handle<op::PreviewDischarge> for Api {
    async fn handle(&self, op: op::PreviewDischarge, _: &Actor) -> Reply<Vec<Message>> {
        let (patient, overview) = (self.resolve_patient(&op.patient).await?, self.ward.overview());
        let paired = overview.paired().await?;
        let alerts = self.ward.broadcasts().valid_alerts().await?;
        let bed = overview.beds_of(&paired, std::slice::from_ref(&patient), false).pop();
        let wearables = overview.wearables_of(&paired);
        Ok(discharge::consequences(patient.as_str(), bed.as_ref(), &wearables, &alerts, self.ward.now().wall))
    }
}

impl Handle<op::Discharge> for Api {
    async fn handle(&self, op::Discharge { patient }: op::Discharge, by: &Actor) -> Reply<view::PersonView> {
        let patient = self.resolve_patient(&patient).await?;
        // An unanswered call for help would remain after the discharge, without the patient's name or telephone
        // number.
        if self.ward.monitoring().has_unanswered_call(&patient) {
            let message =
                format!("not discharged: {patient} has an unanswered call for help; accept it first");
            return Err(ErrorCode::AlarmOpen.error(message));
        }
        Ok(self.ward.admissions().discharge(&patient, by).await?)
    }
}

impl Handle<op::Trend> for Api {
    async fn handle(&self, op: op::Trend, _: &Actor) -> Reply<view::TrendView> {
        let patient = self.resolve_patient(&op.patient).await?;
        let (since, until) = (UnixMillis(op.since_ms), UnixMillis(op.until_ms));
        let step = Duration::from_millis(op.step_ms);
        Ok(self.ward.records().trend(&patient, since, until, step).await?)
    }
}

impl Handle<op::Vitals> for Api {
    async fn handle(&self, op: op::Vitals, _: &Actor) -> Reply<Vec<SampleView>> {
        let op::Vitals { patient, last, before, since_ms, until_ms } = op;
        let patient = self.resolve_patient(&patient).await?;
        if since_ms.is_none() && until_ms.is_none() {
            return Ok(self.ward.records().vitals(&patient, before, last).await?);
        }
        let since = UnixMillis(since_ms.unwrap_or_default());
        let until = (UnixMillis(until_ms.unwrap_or(u64::MAX)), before.unwrap_or_default());
        Ok(self.ward.records().vitals_between(&patient, since, until, last).await?)
    }
}

impl Handle<op::IntactVitals> for Api {
    async fn handle(&self, op: op::IntactVitals, _: &Actor) -> Reply<view::IntactVitals> {
        let op::IntactVitals { patient, last, before, since_ms, until_ms } = op;
        let patient = self.resolve_patient(&patient).await?;
        let period = since_ms
            .or(until_ms)
            .map(|_| (UnixMillis(since_ms.unwrap_or(0)), UnixMillis(until_ms.unwrap_or(u64::MAX))));
        Ok(self.ward.records().intact_vitals(&patient, period, before, last).await?)
    }
}

impl Handle<op::News2> for Api {
    async fn handle(&self, op::News2 { patient }: op::News2, by: &Actor) -> Reply<Vec<view::News2View>> {
        let patient = self.resolve_optional_patient(patient).await?;
        let mut scores = self.ward.observations().news2(patient.as_ref())?;
        if let (Some(patient), [score]) = (&patient, &mut scores[..]) {
            score.observed = self.ward.observations().observed(patient).await?;
        }
        Ok(self.filter_visible(by, scores, |score| Some(&score.patient)))
    }
}

impl Handle<op::Observe> for Api {
    async fn handle(&self, op: op::Observe, by: &Actor) -> Reply<view::News2View> {
        let patient = self.resolve_patient(&op.patient).await?;
        Ok(self.ward.observations().observe(&patient, op.observation, by).await?)
    }
}

impl Handle<op::WithdrawObservation> for Api {
    async fn handle(&self, op: op::WithdrawObservation, by: &Actor) -> Reply<view::News2View> {
        let patient = self.resolve_patient(&op.patient).await?;
        Ok(self.ward.observations().withdraw_observation(&patient, op.number, by).await?)
    }
}

impl Handle<op::OxygenScale> for Api {
    async fn handle(&self, op: op::OxygenScale, by: &Actor) -> Reply<view::News2View> {
        let op::OxygenScale { patient, scale } = op;
        let patient = self.resolve_patient(&patient).await?;
        if !matches!(scale, 1 | 2) {
            return Err(usage("the NEWS2 oxygen scale must be 1 or 2"));
        }
        Ok(self.ward.observations().order_scale(&patient, scale == 2, by).await?)
    }
}

impl Handle<op::Handover> for Api {
    async fn handle(&self, op::Handover { since_ms, german }: op::Handover, by: &Actor) -> Reply<String> {
        let sees = |patient: &str| self.check_and_audit_read(patient, ViewedData::Handover, by);
        let language = Language::german_if(german);
        Ok(handover::page(&self.ward, sees, reads_notes(by), UnixMillis(since_ms), language, Style::Within)
            .await?)
    }
}
