//! FHIR search. The request names its patient, so permissions and patient access are checked before this code runs.

use std::{collections::BTreeSet, time::Duration};

use gateway_model::{actor::Actor, arguments::Kind, errors::usage, journal::ViewedData, view::FhirPage};
use gateway_reports::{
    fhir::{id::ResourceKey, query::Query},
    search,
};
use gateway_store::StoreError;
use gateway_ward::pairing::PeopleError;
use host::exit::ExitError;
use protocol::id::PatientId;
use serde_json::Value;

use crate::Api;

/// How long a search continues past empty pages. Only sample files that are not indexed yet take that long.
const LONGEST_SEARCH: Duration = Duration::from_secs(8);

/// Runs a FHIR search. Only `patient` selects whose resources are read; `parameters` cannot override it.
pub(crate) async fn search(
    api: &Api,
    kind: Kind,
    patient: Option<String>,
    parameters: &[(String, String)],
    by: &Actor,
) -> Result<FhirPage, ExitError> {
    let mut query = Query::read(kind, parameters).map_err(usage)?;
    let is_page = |page: &str| match kind {
        Kind::Observation | Kind::Communication => ResourceKey::read(page).is_some(),
        Kind::AuditEvent => page.parse::<u64>().is_ok(),
        Kind::Patient | Kind::Device => true,
    };
    if !query.page.as_deref().is_none_or(is_page) {
        return Err(usage("_page is not valid for this search; follow the next link unchanged"));
    }
    let mut patient = api.resolve_optional_patient(patient).await?;
    // Audit events stay searchable after a patient is erased.
    if let Some(id) = patient.clone().filter(|_| kind != Kind::AuditEvent) {
        let unknown = PeopleError::NoPatient(id.clone());
        let known =
            api.ward.store().list(move |view| view.refuse_if_erased(&id).and_then(|()| view.person(&id)));
        match known.await.map_err(failed)? {
            None if query.identifier.is_some() => patient = None,
            known => drop(known.ok_or(unknown)?),
        }
    }
    if query.span.is_empty() || query.updated.is_empty() || query.count == 0 {
        return Ok(FhirPage::default());
    }
    // A client that wants the latest value reads one page, so that page must not be empty while a match exists.
    let (began, mut damaged) = (api.ward.now().mono, BTreeSet::new());
    loop {
        let page = page(api, kind, patient.clone(), &query, by).await?;
        damaged.extend(page.damaged_files.iter().copied());
        if !page.resources.is_empty()
            || page.next.is_none()
            || page.next == query.page
            || api.ward.now().mono.since(began) > LONGEST_SEARCH
        {
            return Ok(FhirPage { damaged_files: damaged.into_iter().collect(), ..page });
        }
        query.page = page.next;
    }
}

fn failed(error: StoreError) -> ExitError {
    PeopleError::from(error).into()
}

async fn page(
    api: &Api,
    kind: Kind,
    patient: Option<PatientId>,
    query: &Query,
    by: &Actor,
) -> Result<FhirPage, ExitError> {
    let (store, asked, doctor, gateway) =
        (api.ward.store(), query.clone(), api.doctor().to_string(), api.gateway().to_string());
    let found = match (kind, patient) {
        (Kind::Patient | Kind::Device, patient) => {
            let listed = store.list(move |view| match kind {
                Kind::Patient => search::patients(view, patient.as_ref(), &asked, &gateway),
                _ => search::devices(view, patient.as_ref(), &asked),
            });
            listed.await.map(|listed| listed.seen(query, |patient_id| api.may_export(by, patient_id)))
        }
        (Kind::AuditEvent, patient) => {
            api.ward.await_journal().await;
            store.list(move |view| search::audit_events(view, patient.as_ref(), &asked, &doctor)).await
        }
        (Kind::Observation, Some(patient)) => {
            let found =
                store.list(move |view| view.intact(|view| search::observations(view, &patient, &asked)));
            found
                .await
                .map(|(page, skipped)| FhirPage { damaged_files: skipped.into_keys().collect(), ..page })
        }
        (Kind::Communication, Some(patient)) => {
            store.list(move |view| search::communications(view, &patient, &asked)).await
        }
        (_, None) => {
            return Err(usage(format!("this search requires a patient, for example {kind:?}?patient=P001")));
        }
    };
    let found = found.map_err(failed)?;
    // Each `Patient` resource includes a name and birth date, so journal a read for each.
    for one in found.resources.iter().filter(|_| kind == Kind::Patient) {
        let id = one.pointer("/identifier/0/value").and_then(Value::as_str);
        api.check_and_audit_read(id.unwrap_or_default(), ViewedData::Details, by);
    }
    Ok(found)
}
