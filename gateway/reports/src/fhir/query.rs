//! FHIR search parameters. One table drives both query parsing and the `CapabilityStatement`.

use std::ops::Range;

use gateway_model::{arguments::Kind, view::FhirPage};
use jiff::{Span, Timestamp, civil::DateTime, tz::TimeZone};
use protocol::id::PatientId;
use serde_json::{Value, json};

use super::{id, id::ResourceKey, millis, observation::NON_SAMPLE_CODES, resources::PATIENTS};

/// Default and maximum number of resources per page.
const COUNT: usize = 100;
const MAX_COUNT: usize = 1_000;
/// Maximum number of search parameters, and maximum bytes per parameter.
const PARAMETERS: usize = 32;
const MAX_PARAMETER_BYTES: usize = 1_000;

/// FHIR's filters for these resource types that the gateway lacks, or offers only for another type. Ignoring one would
/// return more than was requested.
const OTHER_FILTERS: &str = "_content _filter _has _lastUpdated _list _profile _query _security _since _source _tag _text _type action \
    address agent altid based-on category code combo component data-absent-reason date derived-from device encounter entity focus \
    has-member identifier instantiates location manufacturer medium method model organization outcome part-of performer policy \
    received recipient sender sent site source specimen status subject subtype type udi url value";

/// A token filter: a resource must match one of the tokens, or none if the filter is negated.
#[derive(Debug, Clone)]
struct Filter {
    name: String,
    tokens: Vec<String>,
    is_negated: bool,
}

impl Filter {
    /// Whether the filter concerns an Observation's codes, which do not depend on its sample.
    fn is_of_codes(&self) -> bool {
        self.name == "category" || self.name.ends_with("code")
    }

    fn matches(&self, resource: &Value) -> bool {
        let own = match self.name.as_str() {
            "_tag" => resource.pointer("/meta/tag"),
            "combo-code" => resource.get("code"),
            name => resource.get(name),
        };
        let components =
            resource.get("component").and_then(Value::as_array).filter(|_| self.name.ends_with("-code"));
        let mut values =
            own.into_iter().chain(components.into_iter().flatten().filter_map(|part| part.get("code")));
        values.any(|value| self.tokens.iter().any(|token| has(value, token))) != self.is_negated
    }
}

/// A parsed FHIR search.
#[derive(Debug, Clone)]
pub struct Query {
    /// The gateway's id of the patient to search for.
    pub patient: Option<String>,
    pub id: Option<String>,
    /// The time range to search, in Unix milliseconds. Empty if nothing can match.
    pub span: Range<u64>,
    /// The range of `_lastUpdated`, in Unix milliseconds.
    pub updated: Range<u64>,
    /// The value of an `identifier` that may be a hospital number.
    pub identifier: Option<String>,
    filters: Vec<Filter>,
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
            updated: 0..u64::MAX,
            identifier: None,
            filters: Vec::new(),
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
        // Without a system, an identifier may be a patient's id, for which access is checked first.
        let is_bare = query
            .filters
            .iter()
            .any(|filter| filter.name == "identifier" && !filter.tokens.concat().contains('|'));
        if query.patient.is_none() && is_bare {
            query.patient = query.identifier.clone().filter(|id| id.parse::<PatientId>().is_ok());
        }
        Ok(query)
    }

    /// Applies one search parameter, and returns whether it is supported.
    fn apply_parameter(&mut self, kind: Kind, name: &str, value: &str) -> Result<bool, String> {
        let of_kind = |name| kind.parameters().iter().find(|(known, _)| *known == name).map(|(_, is)| *is);
        let one = || if value.contains(',') { Err(format!("{name} takes one value")) } else { Ok(value) };
        match (name, of_kind(name)) {
            ("_format", _) => {}
            ("_summary" | "_totalMethod", _) if value == "count" => {
                return Err("matches are not counted; page through them instead".into());
            }
            ("_count", _) => {
                let count: usize =
                    value.parse().map_err(|_| format!("_count must be a number up to {MAX_COUNT}"))?;
                self.count = count.min(MAX_COUNT);
            }
            ("_page", _) => self.page = Some(value.into()),
            ("_sort", _) => {
                let date = kind.parameters().iter().find(|(_, is)| *is == "date").map(|(name, _)| *name);
                let order = date
                    .filter(|date| !date.starts_with('_'))
                    .map_or_else(|| "_id".into(), |date| format!("-{date}"));
                if value != order {
                    return Err(format!("_sort={value} is not supported; the only order is _sort={order}"));
                }
            }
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
                let (system, id) = one()?.split_once('|').unwrap_or(("", value));
                if system == PATIENTS {
                    self.restrict_to(id.parse().ok());
                } else {
                    self.identifier = Some(id.to_owned()).filter(|id| !id.is_empty());
                    self.filter(name, value, false);
                }
            }
            (_, Some("reference")) => self.refer(one()?),
            ("subject:Patient" | "patient:Patient", _) if of_kind("subject").is_some() => self.refer(one()?),
            (_, Some("token")) => self.filter(name, value, false),
            _ if name.strip_suffix(":not").and_then(of_kind) == Some("token") => {
                self.filter(name.trim_end_matches(":not"), value, true);
            }
            (_, Some(_)) => {
                let span = span(value).ok_or_else(|| {
                    format!("{name} must be one date, such as ge2026-12-20 or lt2026-12-20T14:00:00Z; the supported prefixes are eq, ge, gt, le, lt, sa and eb")
                })?;
                let range = if name == "_lastUpdated" { &mut self.updated } else { &mut self.span };
                *range = range.start.max(span.start)..range.end.min(span.end);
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
            _ if OTHER_FILTERS.split(' ').any(|known| {
                name.strip_prefix(known)
                    .is_some_and(|rest| rest.is_empty() || rest.starts_with(['-', ':', '.']))
            }) =>
            {
                return Err(format!(
                    "{kind:?} cannot be filtered by {name}; /fhir/metadata lists the supported parameters"
                ));
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn filter(&mut self, name: &str, tokens: &str, is_negated: bool) {
        self.filters.push(Filter {
            name: name.into(),
            tokens: tokens.split(',').map(Into::into).collect(),
            is_negated,
        });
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

    /// Whether a resource's codes and category match.
    pub fn has_codes(&self, resource: &Value) -> bool {
        self.filters.iter().filter(|filter| filter.is_of_codes()).all(|filter| filter.matches(resource))
    }

    /// Whether a resource matches the other token filters, such as its status and tags.
    pub(crate) fn has_state(&self, resource: &Value) -> bool {
        self.filters.iter().filter(|filter| !filter.is_of_codes()).all(|filter| filter.matches(resource))
    }

    pub fn matches(&self, resource: &Value) -> bool {
        let updated = || resource.pointer("/meta/lastUpdated").and_then(Value::as_str).and_then(millis);
        self.filters.iter().all(|filter| filter.matches(resource))
            && (!self.is_incremental() || updated().is_some_and(|time| self.updated.contains(&time)))
            && self.no_device.is_none_or(|wanted| resource.get("device").is_none() == wanted)
            && self.id.as_deref().is_none_or(|id| resource.get("id").is_some_and(|its| its == id))
    }

    /// Whether the search filters by a token or by the time of the last update.
    pub const fn is_narrow(&self) -> bool {
        !self.filters.is_empty() || self.is_incremental()
    }

    const fn is_incremental(&self) -> bool {
        self.updated.start > 0 || self.updated.end < u64::MAX
    }

    /// Whether device samples can match this search.
    pub fn wants_samples(&self) -> bool {
        let is_other =
            |token: &String| token.rsplit('|').next().is_some_and(|code| NON_SAMPLE_CODES.contains(&code));
        self.no_device != Some(true)
            && !self.filters.iter().any(|it| !it.is_negated && it.tokens.iter().all(is_other))
    }
}

/// Whether a code, flag, coding or identifier matches a token of the form `code`, `system|code`, `|code` or `system|`.
fn has(coded: &Value, token: &str) -> bool {
    let (system, code) = token.split_once('|').map_or((None, token), |(system, code)| (Some(system), code));
    match coded.get("coding").unwrap_or(coded) {
        Value::Array(all) => all.iter().any(|one| has(one, token)),
        Value::String(own) => own == code,
        Value::Bool(own) => own.to_string() == code,
        one => {
            let text = |field| one.get(field).and_then(Value::as_str).unwrap_or_default();
            let is_code = code.is_empty() && system.is_some()
                || !code.is_empty() && (text("code") == code || text("value").eq_ignore_ascii_case(code));
            is_code && system.is_none_or(|system| text("system") == system)
        }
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
        Some(_) => date.parse::<Timestamp>().ok()?.to_zoned_datetime(TimeZone::UTC),
        None => (date + rest).parse::<DateTime>().ok()?.to_zoned_datetime(TimeZone::system()).ok()?,
    };
    let ms =
        |time: &jiff::ZonedDateTime| u64::try_from(time.timestamp().as_millisecond()).unwrap_or_default();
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
