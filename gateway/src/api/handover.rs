//! Gathers what the next shift has to know; `web::handover` puts it on paper.

use std::time::Duration;

use protocol::time::UnixMillis;

use crate::{
    store::StoreError,
    ward::{
        Ward,
        alarms::Priority,
        pairing::PeopleError,
        picture::AT_ONCE,
        view::{AlarmView, AlertReport},
    },
    web::handover::{Bed, Style, translated, write},
    when,
};

/// Alarms that are looked through, and alerts.
const PAST: u32 = 200;

/// Points that are drawn.
const POINTS: u64 = 400;

/// The page, of the patients that are seen.
///
/// # Errors
/// The store's; a time that is too long.
pub(super) async fn page(
    ward: &Ward,
    is_seen: impl Fn(&str) -> bool,
    since: UnixMillis,
    german: bool,
    style: Style,
) -> Result<String, PeopleError> {
    let until = ward.now().wall;
    let step = Duration::from_millis((until.0.saturating_sub(since.0) / POINTS).max(1_000));
    let alerts = ward.alerts(PAST).await.unwrap_or_default();
    let mut beds = Vec::new();
    let paired = ward.paired().await?;
    let mut all = ward.all_beds(&paired);
    all.retain(|patient| is_seen(patient.as_str()));
    for patient in all.chunks(AT_ONCE).flat_map(|some| ward.beds_of(&paired, some, false)) {
        let Ok(id) = patient.id.parse() else { continue };
        // What cannot be read of one must not keep back what is to be said of the others.
        let trend = ward.trend(&id, since, until, step).await.map(|trend| translated(trend, german));
        let person = ward.known(&id);
        let admitted = person.as_ref().map_or(since, |person| person.admitted);
        let score = ward.news2(Some(&id)).unwrap_or_default().into_iter().next();
        let observed =
            score.into_iter().flat_map(|score| score.parts).filter(|part| part.by.is_some()).collect();
        let lasted = |alarm: &AlarmView| {
            alarm.ended.as_deref().is_none_or(|ended| when::parsed(ended).is_some_and(|ended| ended >= since))
        };
        let past = ward.past_alarms(Some(id), PAST).await?;
        let mut alarms = Vec::new();
        for alarm in past.into_iter().filter(|alarm| alarm.priority > Priority::Low && lasted(alarm)) {
            alarms.extend(ward.alarm(alarm.alarm).await.ok());
        }
        let unread = unread(&alerts, &patient.id);
        let notes = person.and_then(|person| person.details.notes);
        beds.push(Bed { patient, notes, observed, since: since.max(admitted), trend, alarms, unread });
    }
    let mut left = ward.people(true).await?;
    left.retain(|person| {
        person.discharged.as_deref().and_then(when::parsed) >= Some(since) && is_seen(&person.id)
    });
    left.sort_by(|a, b| a.discharged.cmp(&b.discharged));
    let clinic = ward.clinic().name.unwrap_or_else(|| ward.identity().doctor.to_string());
    let written =
        tokio::task::spawn_blocking(move || write(beds, &left, &clinic, since..until, german, style));
    Ok(written.await.map_err(|_| StoreError::Closed)?)
}

/// What was sent to a patient and nobody has read there.
fn unread(alerts: &[AlertReport], patient: &str) -> Vec<String> {
    let is_open = |alert: &&AlertReport| {
        alert.cancelled_by.is_none() && alert.unread.iter().any(|missing| missing.patient == patient)
    };
    alerts.iter().filter(is_open).map(|alert| alert.text.clone()).collect()
}
