//! FHIR search parameters. One table drives both query parsing and the `CapabilityStatement`.

use std::ops::Range;

use gateway_model::{arguments::Kind, view::FhirPage};
use jiff::{Span, Timestamp, civil::DateTime, tz::TimeZone};
use protocol::id::PatientId;
use serde_json::{Value, json};

use super::{id, id::ResourceKey, observation::NON_SAMPLE_CODES, resources::PATIENTS};

/// Default and maximum number of resources per page.
const COUNT: usize = 100;
const MAX_COUNT: usize = 1_000;
/// Maximum number of search parameters, and maximum bytes per parameter.
const PARAMETERS: usize = 32;
const MAX_PARAMETER_BYTES: usize = 1_000;

/// A parsed FHIR search.
#[derive(Debug, Clone)]
pub struct Query {
    /// The gateway's id of the patient to search for.
    pub patient: Option<String>,
    pub id: Option<String>,
    /// The time range to search, in Unix milliseconds. Empty if nothing can match.
    pub span: Range<u64>,
    /// Token filters: each named field must match at least one of its tokens.
    tokens: Vec<(String, Vec<String>)>,
    /// The `device:missing` filter: true selects resources without a device, false those with one.
    no_device: Option<bool>,
    pub count: usize,
    /// Paging cursor: where the previous page ended.
    pub page: Option<String>,
    /// The search parameters that were applied. `ignored` names the unknown ones.
    pub used: Vec<(String, String)>,
    pub ignored: Vec<String>,
}

impl Query {
    /// Parses the parameters of a FHIR search.
    ///
    /// # Errors
    /// A message for the client if a parameter is invalid.
    pub fn read(kind: Kind, parameters: &[(String, String)]) -> Result<Self, String> {
        if parameters.len() > PARAMETERS
            || parameters.iter().any(|(a, b)| a.len() + b.len() > MAX_PARAMETER_BYTES)
        {
            return Err(format!(
                "a search may have at most {PARAMETERS} parameters of {MAX_PARAMETER_BYTES} bytes each"
            ));
        }
        let mut query = Self {
            patient: None,
            id: None,
            span: 0..u64::MAX,
            tokens: Vec::new(),
            no_device: None,
            count: COUNT,
            page: None,
            used: Vec::new(),
            ignored: Vec::new(),
        };
        for (name, value) in parameters.iter().filter(|(_, value)| !value.is_empty()) {
            if query.apply_parameter(kind, name, value)? {
                query.used.push((name.clone(), value.clone()));
            } else {
                query.ignored.push(name.clone());
            }
        }
        Ok(query)
    }

    /// Applies one search parameter, and returns whether it is supported.
    fn apply_parameter(&mut self, kind: Kind, name: &str, value: &str) -> Result<bool, String> {
        let of_kind = |name| kind.parameters().iter().find(|(known, _)| *known == name).map(|(_, is)| *is);
        let one = || if value.contains(',') { Err(format!("{name} takes one value")) } else { Ok(value) };
        match (name, of_kind(name)) {
            ("_format", _) => {}
            ("_count", _) => {
                let count: usize =
                    value.parse().map_err(|_| format!("_count must be a number up to {MAX_COUNT}"))?;
                self.count = count.min(MAX_COUNT);
            }
            ("_page", _) => self.page = Some(value.into()),
            ("_sort", _) => return Ok(value.strip_prefix('-').and_then(of_kind) == Some("date")),
            ("_id", _) => {
                let id = one()?;
                if self.id.replace(id.into()).is_some_and(|other| other != id) {
                    self.span = 0..0;
                }
                match kind {
                    Kind::Patient => self.restrict_to(id::patient(id)),
                    Kind::Observation | Kind::Communication => {
                        self.restrict_to(ResourceKey::of_id(id).map(|(patient, _)| patient));
                    }
                    Kind::Device | Kind::AuditEvent => {}
                }
            }
            ("device:missing", _) if kind == Kind::Observation => {
                self.no_device = Some(value.parse().map_err(|_| "device:missing must be true or false")?);
            }
            ("identifier", Some(_)) => {
                let (system, id) = one()?.split_once('|').unwrap_or((PATIENTS, value));
                self.restrict_to(id.parse().ok().filter(|_| system == PATIENTS));
            }
            (_, Some("reference")) => self.refer(one()?),
            ("subject:Patient" | "patient:Patient", _) if of_kind("subject").is_some() => self.refer(one()?),
            (_, Some("token")) => self.tokens.push((name.into(), value.split(',').map(Into::into).collect())),
            (_, Some(_)) => {
                let span = span(value).ok_or_else(|| {
                    format!("{name} must be one date, such as ge2026-12-20 or lt2026-12-20T14:00:00Z; the supported prefixes are eq, ge, gt, le, lt, sa and eb")
                })?;
                self.span = self.span.start.max(span.start)..self.span.end.min(span.end);
            }
            // Ignoring modifiers or chains would return more than was requested, which FHIR forbids.
            _ if name
                .split_once([':', '.'])
                .is_some_and(|(bare, _)| bare == "_id" || of_kind(bare).is_some()) =>
            {
                return Err(format!("{name}: modifiers and chains are not supported; leave it out"));
            }
            // Ignoring a name filter would return all patients, and the client might pick the wrong one.
            _ if kind == Kind::Patient && !name.starts_with('_') => {
                return Err(format!("patients cannot be searched by {name}; search by identifier or _id"));
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn refer(&mut self, reference: &str) {
        let id = reference.rsplit_once("Patient/").map_or(reference, |(_, id)| id);
        // Accept the gateway's own patient id as well as the FHIR id.
        self.restrict_to(id::patient(id).or_else(|| id.parse().ok()));
    }

    /// Restricts the search to one patient. An invalid id, or two different patients, matches nothing.
    fn restrict_to(&mut self, patient: Option<PatientId>) {
        let patient = patient.map(|id| id.to_string());
        if patient.is_none() || self.patient.is_some() && self.patient != patient {
            self.span = 0..0;
        }
        self.patient = self.patient.take().or(patient);
    }

    /// Whether a resource matches all token filters.
    pub fn has_codes(&self, resource: &Value) -> bool {
        self.tokens.iter().all(|(field, tokens)| {
            resource.get(field).is_some_and(|coded| tokens.iter().any(|token| has(coded, token)))
        })
    }

    pub fn matches(&self, resource: &Value) -> bool {
        self.has_codes(resource)
            && self.no_device.is_none_or(|wanted| resource.get("device").is_none() == wanted)
            && self.id.as_deref().is_none_or(|id| resource.get("id").is_some_and(|its| its == id))
    }

    /// Whether the search filters by code or another token.
    pub const fn is_narrow(&self) -> bool {
        !self.tokens.is_empty()
    }

    /// Whether device samples can match this search.
    pub fn wants_samples(&self) -> bool {
        let is_other =
            |token: &String| token.rsplit('|').next().is_some_and(|code| NON_SAMPLE_CODES.contains(&code));
        self.no_device != Some(true) && !self.tokens.iter().any(|(_, tokens)| tokens.iter().all(is_other))
    }
}

/// Whether any coding in `coded` matches a token of the form `code`, `system|code` or `system|`.
fn has(coded: &Value, token: &str) -> bool {
    if let Some(all) = coded.get("coding").unwrap_or(coded).as_array() {
        return all.iter().any(|one| has(one, token));
    }
    let is = |field, wanted: &str| coded.get(field).is_some_and(|its| its == wanted);
    match token.split_once('|') {
        Some((system, code)) => is("system", system) && (code.is_empty() || is("code", code)),
        None => is("code", token),
    }
}

/// Parses a FHIR date parameter into a time range. A date covers its whole year, month, day, minute or second, and
/// defaults to the gateway's time zone.
fn span(value: &str) -> Option<Range<u64>> {
    let has_prefix = value.starts_with(|letter: char| letter.is_ascii_lowercase());
    let (prefix, date) = if has_prefix { value.split_at_checked(2)? } else { ("eq", value) };
    // URL decoding turns an unescaped `+` in the zone offset into a space.
    let date = date.replace(' ', "+");
    let zone = date.get(10..).and_then(|time| time.find(['Z', '+', '-'])).map(|at| at + 10);
    let (rest, length) = match zone.unwrap_or(date.len()) {
        4 => ("-01-01", Span::new().years(1)),
        7 => ("-01", Span::new().months(1)),
        10 => ("", Span::new().days(1)),
        16 => ("", Span::new().minutes(1)),
        19 => ("", Span::new().seconds(1)),
        21 => ("", Span::new().milliseconds(100)),
        22 => ("", Span::new().milliseconds(10)),
        23.. => ("", Span::new().milliseconds(1)),
        _ => return None,
    };
    let first = match zone {
        Some(_) => date.parse::<Timestamp>().ok()?.to_zoned(TimeZone::UTC),
        None => (date + rest).parse::<DateTime>().ok()?.to_zoned(TimeZone::system()).ok()?,
    };
    let ms = |time: &jiff::Zoned| u64::try_from(time.timestamp().as_millisecond()).unwrap_or_default();
    let (start, end) = (ms(&first), first.checked_add(length).map_or(u64::MAX, |end| ms(&end)));
    Some(match prefix {
        "eq" => start..end,
        "ge" => start..u64::MAX,
        "gt" | "sa" => end..u64::MAX,
        "le" => 0..end,
        "lt" | "eb" => 0..start,
        _ => return None,
    })
}

/// Builds the `CapabilityStatement` for the gateway at `base`. It contains no ward data.
pub fn capabilities(base: &str) -> Value {
    let resources = Kind::ALL.map(|kind| {
        let parameters = [("_id", "token")].iter().chain(kind.parameters());
        json!({
            "type": kind,
            "interaction": [{ "code": "read" }, { "code": "search-type" }],
            "versioning": "no-version",
            "conditionalRead": "not-match",
            "searchParam": parameters.map(|(name, is)| json!({ "name": name, "type": is })).collect::<Vec<_>>(),
        })
    });
    let security = "Send a token as Authorization: Bearer. To create one: gateway token create --role nurse --expires 30d";
    json!({
        "resourceType": "CapabilityStatement",
        "status": "active",
        "date": "2026-12-25",
        "kind": "instance",
        "software": { "name": "Vitalward" },
        "implementation": { "description": "A doctor's gateway, read-only. Not a medical device.", "url": base },
        "fhirVersion": "4.0.1",
        "format": ["json", "application/fhir+json"],
        "rest": [{ "mode": "server", "security": { "description": security }, "resource": resources }],
    })
}

impl Query {
    /// Returns the first page of matching resources. Each item of `all` carries the `_page` cursor that continues after
    /// it; `end` is the cursor to use once `all` is exhausted.
    pub fn paginate(&self, all: impl Iterator<Item = (String, Value)>, end: Option<String>) -> FhirPage {
        let mut page: Vec<_> = all.filter(|(_, one)| self.matches(one)).take(self.count + 1).collect();
        let has_more = page.len() > self.count;
        page.truncate(self.count);
        let next = if has_more { page.last().map(|(after, _)| after.clone()) } else { end };
        let resources = page.into_iter().map(|(_, one)| one).collect();
        FhirPage { resources, next: next.filter(|_| self.id.is_none()), damaged_files: Vec::new() }
    }
}
