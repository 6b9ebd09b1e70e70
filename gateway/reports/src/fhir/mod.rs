//! Converts gateway data to FHIR R4 resources, for `web::fhir` and for exports. It accesses neither the database nor
//! the network.
//!
//! | topic | module |
//! |---|---|
//! | ids and paging order | `id` |
//! | Observation | `observation` |
//! | Patient, Device, Communication, AuditEvent, OperationOutcome | `resources` |
//! | search parameters and the CapabilityStatement | `query` |
//! | exports, with samples grouped by hour | `file`, `hours` |

mod file;
mod hours;
pub mod id;
pub mod observation;
pub mod query;
pub mod resources;

use gateway_model::event::rfc3339;
use protocol::time::UnixMillis;
use serde_json::{Value, json};

pub use self::file::{ByType, Resources};

/// URIs of the coding systems used in resources.
const LOINC: &str = "http://loinc.org";
const MDC: &str = "urn:iso:std:iso:11073:10101";
const VITALWARD_CODES: &str = "urn:vitalward:code";
/// The latest Unix time, in milliseconds, that is formatted as a date: 9999-12-30.
pub const MAX_TIME_MS: u64 = 253_402_128_000_000;

fn instant(ms: u64) -> String {
    rfc3339(UnixMillis(ms.min(MAX_TIME_MS)))
}

/// Parses an RFC 3339 time into Unix milliseconds.
fn millis(time: &str) -> Option<u64> {
    gateway_model::time::parsed(time).map(|time| time.0)
}

/// Builds a Coding from one of HL7's own code systems.
fn hl7(system: &str, code: &str) -> Value {
    json!({ "system": format!("http://terminology.hl7.org/CodeSystem/{system}"), "code": code })
}

/// Removes what FHIR forbids from a resource: nulls, empty values and control characters.
fn sanitise(mut resource: Value) -> Value {
    fn is_kept(value: &mut Value) -> bool {
        match value {
            Value::Null => false,
            Value::String(text) => {
                let is_odd = |letter: char| letter.is_control() && letter != '\n' || letter == '\u{feff}';
                if text.contains(is_odd) {
                    *text = text.replace(is_odd, " ");
                }
                !text.trim().is_empty()
            }
            Value::Array(all) => {
                all.retain_mut(is_kept);
                !all.is_empty()
            }
            Value::Object(all) => {
                all.retain(|_, value| is_kept(value));
                !all.is_empty()
            }
            Value::Bool(_) | Value::Number(_) => true,
        }
    }
    is_kept(&mut resource);
    resource
}

/// Sets when a resource was last stored or changed, in Unix milliseconds.
pub(crate) fn stamp(resource: &mut Value, updated: u64) {
    let meta = resource.as_object_mut().map(|resource| resource.entry("meta").or_insert_with(|| json!({})));
    meta.and_then(Value::as_object_mut)
        .map(|meta| meta.insert("lastUpdated".into(), instant(updated).into()));
}

/// Marks an Observation as entered in error.
pub(crate) fn in_error(observation: Value) -> Value {
    joined(observation, json!({ "status": "entered-in-error" }))
}

/// Merges the fields of two JSON objects.
fn joined(mut one: Value, other: Value) -> Value {
    if let (Value::Object(one), Value::Object(other)) = (&mut one, other) {
        one.extend(other);
    }
    one
}

#[cfg(test)]
mod tests;
