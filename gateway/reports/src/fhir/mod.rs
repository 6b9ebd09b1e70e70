//! What the gateway knows, as resources of FHIR R4: values for `web::fhir`, which serves them, and for an export. It knows neither
//! tables nor sockets.
//!
//! | for | file |
//! |---|---|
//! | ids, and the order of pages | `id` |
//! | Observation | `observation` |
//! | Patient, Device, Communication, AuditEvent, OperationOutcome | `resources` |
//! | what can be searched for, and the CapabilityStatement that says so | `query` |
//! | an export; its samples by the hour | `file`, `hours` |

mod file;
mod hours;
pub mod id;
pub mod observation;
pub mod query;
pub mod resources;

use gateway_model::event::rfc3339;
use protocol::time::UnixMillis;
use serde_json::{Value, json};

pub use self::file::Resources;

/// Systems of codes.
const LOINC: &str = "http://loinc.org";
const MDC: &str = "urn:iso:std:iso:11073:10101";
const OWN: &str = "urn:vitalward:code";
/// The last millisecond that is written as a date: 9999-12-30.
pub const LAST: u64 = 253_402_128_000_000;

fn instant(ms: u64) -> String {
    rfc3339(UnixMillis(ms.min(LAST)))
}

/// Of a time in RFC 3339.
fn millis(time: &str) -> Option<u64> {
    gateway_model::time::parsed(time).map(|time| time.0)
}

/// A code of one of HL7's own systems.
fn hl7(system: &str, code: &str) -> Value {
    json!({ "system": format!("http://terminology.hl7.org/CodeSystem/{system}"), "code": code })
}

/// Without what FHIR forbids: null, whatever is empty, and control characters.
fn tidy(mut resource: Value) -> Value {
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

/// The fields of both objects.
fn joined(mut one: Value, other: Value) -> Value {
    if let (Value::Object(one), Value::Object(other)) = (&mut one, other) {
        one.extend(other);
    }
    one
}

#[cfg(test)]
mod tests;
