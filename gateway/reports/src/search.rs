//! A page of a FHIR search. Each reads a bounded number of rows, so a page may be short or empty though more follow; the next one
//! begins below a place, which what comes meanwhile does not move.

use std::{cmp::Reverse, collections::BTreeMap};

use gateway_model::{
    arguments::Filter,
    event::rfc3339,
    person::Person,
    view::{AlertKind, FhirPage, PersonView},
};
use gateway_store::{ReadTx, StoreError, clients::Standing, record::Sent};
use protocol::{
    alert::Audience,
    id::{ClientId, PatientId},
    time::UnixMillis,
};
use serde_json::Value;

use crate::{
    ecg,
    fhir::{LAST, id, id::Place, observation, query::Query, resources},
    record::Entry,
};

/// Rows that are looked at for a page: of samples and the journal, of alerts, and of ECGs, which are some 30 kB each.
const ROWS: u32 = 3_600;
const ALERTS: u32 = 500;
const ECGS: u32 = 20;

/// Resources of several sources below a place, on their way into one page.
struct Merged<'a> {
    query: &'a Query,
    since: UnixMillis,
    below: Place,
    /// Below this, a source has rows that were not read.
    known: Option<Place>,
    all: Vec<(Place, Value)>,
}

impl<'a> Merged<'a> {
    fn new(query: &'a Query) -> Self {
        let (mut since, mut below) = (query.span.start, Place::at(query.span.end));
        below = query.page.as_deref().and_then(Place::read).map_or(below, |page| page.min(below));
        if let Some((_, place)) = query.id.as_deref().and_then(Place::of_id) {
            (since, below) =
                (since.max(place.time), below.min(Place { part: place.part.saturating_add(1), ..place }));
        }
        Self { query, since: UnixMillis(since.min(LAST)), below, known: None, all: Vec::new() }
    }

    /// The last row of a source that can have something below.
    fn up_to(&self, source: char) -> (UnixMillis, u64) {
        let Place { time, number, .. } = self.below;
        match source.cmp(&self.below.source) {
            std::cmp::Ordering::Less => (UnixMillis(time), u64::MAX),
            std::cmp::Ordering::Equal => (UnixMillis(time), number),
            std::cmp::Ordering::Greater => (UnixMillis(time.saturating_sub(1)), u64::MAX),
        }
    }

    /// Takes rows, each with its time and number, until there is enough for a page. With `limit` of them, there may be more.
    fn take<T>(
        &mut self,
        source: char,
        limit: u32,
        rows: impl IntoIterator<Item = ((u64, u64), T)>,
        mut made: impl FnMut(T) -> Result<Vec<(Place, Value)>, StoreError>,
    ) -> Result<(), StoreError> {
        let before = self.all.len();
        for (count, ((time, number), row)) in (1..).zip(rows) {
            let is_wanted = |(place, one): &(Place, Value)| *place < self.below && self.query.fits(one);
            let wanted: Vec<_> = made(row)?.into_iter().filter(is_wanted).collect();
            self.all.extend(wanted);
            if count == limit || self.all.len() - before > self.query.count {
                self.known = self.known.max(Some(Place { time, source, number, part: 0 }));
                break;
            }
        }
        Ok(())
    }

    fn page(mut self) -> FhirPage {
        self.all.retain(|(place, _)| Some(*place) >= self.known);
        self.all.sort_unstable_by_key(|(place, _)| Reverse(*place));
        let all = self.all.into_iter().map(|(place, one)| (place.to_string(), one));
        self.query.paginate(all, self.known.map(|place| place.to_string()))
    }
}

/// Rows for a page, if each gives a resource: with the one at which the last page ended, and one that says whether more follow.
fn enough(query: &Query) -> u32 {
    u32::try_from(query.count + 2).unwrap_or(ROWS)
}

/// # Errors
/// If the store fails.
pub fn observations(view: &ReadTx<'_>, patient: &PatientId, query: &Query) -> Result<FhirPage, StoreError> {
    let (mut merged, whose) = (Merged::new(query), patient.as_str());
    let only = query.id.as_deref().and_then(Place::of_id).map(|(_, place)| place.source);
    let (is_asked, since) = (|source| only.is_none_or(|only| only == source), merged.since);
    if is_asked(id::SAMPLE) && query.wants_samples() {
        let (time, cursor) = merged.up_to(id::SAMPLE);
        let limit = if query.is_narrow() { ROWS } else { enough(query) };
        let samples = view.vitals_between(patient, since, (time, cursor.saturating_add(1)), limit)?;
        let mut wanted = BTreeMap::new();
        let rows = samples.iter().map(|stored| ((stored.taken().0, stored.cursor), stored));
        merged.take(id::SAMPLE, limit, rows, |stored| {
            Ok(observation::of_sample(stored, |sign| {
                *wanted.entry(sign.clone()).or_insert_with(|| query.has_codes(&sign.head(false)))
            }))
        })?;
    }
    if is_asked(id::TYPED) {
        let rows = view.observed_up_to(patient, since, merged.up_to(id::TYPED), enough(query))?;
        let rows = rows.into_iter().map(|(n, one)| ((one.at.0, n), (n, one)));
        merged.take(id::TYPED, enough(query), rows, |(n, one)| {
            let score = one.score.map(|score| score.points);
            Ok(observation::typed(
                whose,
                (one.at.0, n),
                &one.by,
                &one.observation,
                score,
                one.withdrawn_by.is_some(),
            ))
        })?;
    }
    if is_asked(id::ECG) && query.has_codes(&observation::ecg_head()) {
        let rows = view.ecgs_up_to(patient, since, merged.up_to(id::ECG), ECGS)?;
        merged.take(id::ECG, ECGS, rows.into_iter().map(|row| (row, row)), |row| {
            let kept = view.ecg(row.1)?.and_then(|kept| ecg::read(&kept, UnixMillis(row.0)));
            Ok(kept.iter().flat_map(|kept| observation::ecg(whose, row, kept)).collect())
        })?;
    }
    Ok(merged.page())
}

/// # Errors
/// If the store fails.
pub fn communications(view: &ReadTx<'_>, patient: &PatientId, query: &Query) -> Result<FhirPage, StoreError> {
    let mut merged = Merged::new(query);
    let ids = view.alerts_up_to(merged.since, merged.up_to(id::ALERT).0.min(UnixMillis(LAST)), ALERTS)?;
    // Of the last millisecond there may be more: the next page has all of it.
    let last = ids.get(ALERTS as usize - 1).map(|id| id.made().0);
    merged.known = last.map(|time| Place::at(time + 1));
    let sent = view.sent_to(patient, &ids)?.into_iter();
    let all = sent.filter_map(|sent| resources::communication(patient.as_str(), &alert_entry(&sent)));
    merged.all = all.filter(|(place, _)| *place < merged.below).collect();
    Ok(merged.page())
}

/// Rows of the journal, the last that was written first.
///
/// # Errors
/// If the store fails.
pub fn audit_events(
    view: &ReadTx<'_>,
    patient: Option<&PatientId>,
    query: &Query,
    doctor: &str,
) -> Result<FhirPage, StoreError> {
    let number = |text: &Option<String>| text.as_deref().and_then(|text| text.parse::<u64>().ok());
    let last = number(&query.id).or_else(|| number(&query.page)).unwrap_or(u64::MAX);
    let filter = Filter {
        patient: patient.map(ToString::to_string),
        since_ms: Some(query.span.start),
        until_ms: Some(query.span.end),
        ..Filter::default()
    };
    let limit = if query.is_narrow() { ROWS } else { enough(query) };
    let (rows, before) =
        view.search(&filter, last.saturating_add(1), query.id.as_ref().map_or(limit, |_| 1))?;
    let end = before.map(|before| before.saturating_sub(1).to_string());
    let all =
        rows.iter().map(|row| (row.n.saturating_sub(1).to_string(), resources::audit_event(row, doctor)));
    Ok(query.paginate(all, end))
}

/// One patient, or a page of all by their ids, each with the id that says who may see them.
///
/// # Errors
/// If the store fails.
pub fn patients(view: &ReadTx<'_>, patient: Option<&PatientId>, query: &Query) -> Result<Listed, StoreError> {
    let people = match patient {
        Some(patient) => Vec::from_iter(view.person(patient)?),
        None => view.people_after(query.page.as_deref().unwrap_or_default(), enough(query))?,
    };
    let end = people.get(enough(query) as usize - 1).map(|last| last.patient.to_string());
    let listed = |person: &Person| {
        let resource = resources::patient(&PersonView::new(person, (false, Vec::new()), UnixMillis(0)));
        (person.patient.to_string(), Some(person.patient.clone()), resource)
    };
    Ok(Listed { all: people.iter().map(listed).collect(), end })
}

/// Wearables that are or were paired, by their ids. One that is revoked is nobody's.
///
/// # Errors
/// If the store fails.
pub fn devices(view: &ReadTx<'_>, patient: Option<&PatientId>, query: &Query) -> Result<Listed, StoreError> {
    let paired = view.clients()?.into_iter().filter(|client| client.standing != Standing::Pending);
    let all = paired.filter(|client| matches!(client.id, ClientId::Wearable(_))).filter_map(|client| {
        let (uuid, name) = (client.id.to_string(), client.name.map(|name| name.to_string()));
        let wearer = (client.standing == Standing::Active).then_some(client.patient);
        let is_next = query.page.as_ref().is_none_or(|page| uuid > *page);
        (is_next && (patient.is_none() || patient == wearer.as_ref())).then(|| {
            let whose = wearer.as_ref().map(PatientId::as_str);
            let resource = resources::device(&uuid, name.as_deref(), Some(whose.is_some()), whose);
            (uuid, wearer, resource)
        })
    });
    Ok(Listed { all: all.collect(), end: None })
}

/// Resources of several patients, before it is known whom somebody may see.
#[expect(missing_debug_implementations, reason = "its content must not reach a log")]
pub struct Listed {
    /// The `_page` after it, whose it is, and what.
    all: Vec<(String, Option<PatientId>, Value)>,
    end: Option<String>,
}

impl Listed {
    /// Whom they do not see is left out; a device stays, and does not say who wears it.
    pub fn seen(self, query: &Query, sees: impl Fn(&PatientId) -> bool) -> FhirPage {
        let all = self.all.into_iter().filter_map(|(after, whose, mut one)| {
            let is_shown =
                whose.is_none_or(|whose| sees(&whose)) || one.as_object_mut()?.remove("patient").is_some();
            is_shown.then_some((after, one))
        });
        query.paginate(all, self.end)
    }
}

pub fn alert_entry((alert, delivered, read): &Sent) -> Entry {
    Entry::Alert {
        alert: alert.id().to_string(),
        time: rfc3339(alert.created()),
        emergency: AlertKind::of(alert.priority()) == AlertKind::Emergency,
        to_all: alert.audience() == Audience::Ward,
        text: alert.text().to_owned(),
        cancels: alert.cancels().map(|id| id.to_string()),
        delivered: delivered.map(rfc3339),
        read: read.map(rfc3339),
    }
}
