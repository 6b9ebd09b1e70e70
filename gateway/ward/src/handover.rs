//! Collects the data for the shift handover report.

use std::{collections::BTreeMap, time::Duration};

use gateway_model::{
    messages::Language,
    news2::Part,
    time,
    view::{AlertKind, AlertReport, ObservedView, PersonView},
};
use gateway_reports::handover::{Bed, DischargedPatient, Shift, Style, translated, write};
use gateway_store::{StoreError, entries::RecordEntry, observations::RECENT_LIMIT};
use protocol::time::UnixMillis;

use crate::{Ward, pairing::PeopleError, snapshot::BEDS_PER_LOCK};

/// Number of points in each trend chart.
const POINTS: u64 = 400;
/// The most clinical notes read per patient.
const NOTES: u32 = 500;

/// Renders the handover report for the patients that the caller may see. Notes, allergies and resuscitation status
/// appear only if `is_clinical`.
///
/// # Errors
/// Fails if the store fails or the period is too long.
pub async fn page(
    ward: &Ward,
    is_seen: impl Fn(&str) -> bool,
    is_clinical: bool,
    since: UnixMillis,
    language: Language,
    style: Style,
) -> Result<String, PeopleError> {
    let until = ward.now().wall;
    let step = Duration::from_millis((until.0.saturating_sub(since.0) / POINTS).max(1_000));
    let alerts = ward.broadcasts().valid_alerts().await;
    let unreadable = alerts.as_ref().err().map(ToString::to_string);
    let alerts = alerts.unwrap_or_default();
    let mut beds = Vec::new();
    let paired = ward.overview().paired().await?;
    let mut all = ward.overview().all_beds(&paired);
    let admitted = all.len();
    all.retain(|patient| is_seen(patient.as_str()));
    let hidden = admitted - all.len();
    let redacted = |person: PersonView| if is_clinical { person } else { person.without_clinical_details() };
    let people = ward
        .admissions()
        .people(false)
        .await?
        .into_iter()
        .map(|person| (person.id.clone(), redacted(person)));
    let mut people: BTreeMap<_, _> = people.collect();
    for patient in all.chunks(BEDS_PER_LOCK).flat_map(|some| ward.overview().beds_of(&paired, some, false)) {
        let Ok(id) = patient.id.parse() else { continue };
        // A read error for one patient must not prevent the report for the others.
        let trend =
            ward.records().trend(&id, since, until, step).await.map(|trend| translated(trend, language));
        let person = ward.admissions().known(&id);
        let admitted = person.as_ref().map_or(since, |person| person.admitted);
        let observed = ward.observations().observed_in_shift(&id, since).await;
        let oldest = observed.as_ref().ok().and_then(|all| all.get(RECENT_LIMIT as usize - 1));
        let is_observed_cut = oldest.is_some_and(|oldest| time::parsed(&oldest.time) >= Some(since));
        let observed = observed.map(|all| relevant_observations(all, since));
        let limits = person.as_ref().map(|person| ward.monitoring().limits_view(&person.limits));
        let alarms = ward.records().called_since(&id, since).await?;
        let mut unread = unread(&alerts, &patient.id, until);
        unread.extend(unreadable.clone());
        let notes = ward.store.list(move |view| view.entries_about(&id, "note", NOTES)).await;
        unread.extend(notes.as_ref().err().map(ToString::to_string));
        let notes = notes
            .iter()
            .flatten()
            .filter(|note| is_clinical && note.withdrawn.is_none() && note.time >= since);
        beds.push(Bed {
            person: people
                .remove(&patient.id)
                .unwrap_or_else(|| PersonView { id: patient.id.clone(), ..PersonView::default() }),
            has_scale_2: person.is_some_and(|person| person.low_oxygen.is_some()),
            patient,
            notes: notes.map(RecordEntry::view).collect(),
            limits,
            observed: observed.map_err(|error| error.to_string()),
            is_observed_cut,
            since: since.max(admitted),
            trend: trend.map_err(|error| error.to_string()),
            alarms,
            unread,
        });
    }
    let mut people = ward.admissions().all_people().await?;
    people.retain(|person| person.discharged >= Some(since) && is_seen(person.patient.as_str()));
    people.sort_by_key(|person| person.discharged);
    let mut left = Vec::new();
    for person in ward.admissions().stored_views(people).await? {
        let Ok(id) = person.id.parse() else { continue };
        let last = ward.records().vitals(&id, None, 1).await.unwrap_or_default();
        let is_simulated = last.iter().any(|sample| sample.simulated);
        left.push(DischargedPatient {
            person,
            is_simulated,
            alarms: ward.records().called_since(&id, since).await?,
        });
    }
    // Include cancellations: a patient who has not read one may still be acting on the emergency alert.
    let is_emergency = |alert: &&AlertReport| {
        let earlier = alerts.iter().find(|earlier| alert.cancels.as_ref() == Some(&earlier.alert));
        earlier.unwrap_or(alert).kind == AlertKind::Emergency
    };
    let emergencies: Vec<AlertReport> = alerts.iter().filter(is_emergency).cloned().collect();
    let clinic = ward.admissions().clinic().name.unwrap_or_else(|| ward.identity().doctor.to_string());
    let downtime = ward.store.list(move |view| view.downtime_since(since)).await;
    let shift = Shift { period: since..until, downtime: downtime.map_err(|error| error.to_string()), hidden };
    let written = tokio::task::spawn_blocking(move || {
        write(beds, &left, &emergencies, &clinic, shift, language, style)
    });
    Ok(written.await.map_err(|_| StoreError::Closed)?)
}

/// Filters observations (newest first) for the handover. Retains those made from `since` onwards, and the latest
/// observation of each vital sign, however old.
fn relevant_observations(mut observed: Vec<ObservedView>, since: UnixMillis) -> Vec<ObservedView> {
    let mut unavailable = Part::ALL.to_vec();
    observed.retain(|one| {
        let (signs, before) = (one.observation.signs().unwrap_or_default(), unavailable.len());
        unavailable.retain(|part| one.withdrawn_by.is_some() || signs.get(*part).is_none());
        unavailable.len() < before || time::parsed(&one.time) >= Some(since)
    });
    observed
}

/// Returns the texts of the alerts that a patient has yet to read.
fn unread(alerts: &[AlertReport], patient: &str, now: UnixMillis) -> Vec<String> {
    let is_open = |alert: &&AlertReport| alert.awaited(now).any(|(id, _)| id == patient);
    alerts.iter().filter(is_open).map(|alert| alert.text.clone()).collect()
}
