//! Builds the FHIR resources `Patient`, `Device`, `Communication`, `AuditEvent` and `OperationOutcome`.

use std::net::{IpAddr, SocketAddr};

use gateway_model::view::{FactsView, PersonView};
use protocol::id::AlertId;
use serde_json::{Value, json};

use super::{hl7, id, id::ResourceKey, instant, millis, sanitise};
use crate::record::Entry;

/// The FHIR identifier system for the gateway's own patient ids.
pub(super) const PATIENTS: &str = "urn:vitalward:patient";
const URI: &str = "urn:ietf:rfc:3986";

/// The identifier system of one gateway's patient ids. Unlike [`PATIENTS`], it is unique across gateways.
fn gateway_system(gateway: &str) -> String {
    format!("urn:uuid:{gateway}")
}

/// A hospital number. An issuer that is a URI is its system; any other is named as the assigner.
fn hospital_number(FactsView { hospital_number, issuer, .. }: &FactsView) -> Option<Value> {
    let is_uri = |issuer: &&String| {
        ["urn:", "http://", "https://"].iter().any(|start| issuer.starts_with(start)) && !issuer.contains(' ')
    };
    Some(json!({
        "type": { "coding": [hl7("v2-0203", "MR")] },
        "system": issuer.as_ref().filter(is_uri),
        "value": hospital_number.as_ref()?,
        "assigner": { "display": issuer },
    }))
}

pub fn patient(person: &PersonView) -> Value {
    let PersonView { facts, .. } = person;
    let unique = facts
        .gateway
        .as_deref()
        .map(|gateway| json!({ "system": gateway_system(gateway), "value": person.id }));
    let links = facts.linked.iter().map(|other| json!({ "other": id::reference(other), "type": "seealso" }));
    let times = [Some(&person.admitted), person.discharged.as_ref(), facts.updated.as_ref()];
    let updated = times.into_iter().flatten().filter_map(|time| millis(time)).max();
    sanitise(json!({
        "resourceType": "Patient",
        "id": id::of_patient(&person.id),
        "meta": { "lastUpdated": updated.map(instant) },
        "identifier": [{ "system": PATIENTS, "value": person.id }, unique, hospital_number(facts)],
        "active": person.discharged.is_none(),
        "name": [{ "text": person.name, "family": facts.family_name }],
        "telecom": [person.phone.as_ref().map(|phone| json!({ "system": "phone", "value": phone }))],
        "birthDate": person.born,
        "link": links.collect::<Vec<_>>(),
    }))
}

/// Builds a FHIR Device. `is_paired` is `None` if the pairing status is unknown.
pub fn device(uuid: &str, name: Option<&str>, is_paired: Option<bool>, wearer: Option<&str>) -> Value {
    sanitise(json!({
        "resourceType": "Device",
        "id": uuid,
        "identifier": [{ "system": URI, "value": format!("urn:uuid:{uuid}") }],
        "status": is_paired.map(|is| if is { "active" } else { "inactive" }),
        "deviceName": [name.map(|name| json!({ "name": name, "type": "user-friendly-name" }))],
        "patient": wearer.map(id::reference),
    }))
}

/// Converts an [`Entry::Alert`] into a Communication to this patient. It is `completed` once the patient client has
/// signed a receipt.
pub fn communication(patient: &str, entry: &Entry) -> Option<(ResourceKey, Value)> {
    let Entry::Alert { alert, time, emergency, text, cancels, delivered, read, .. } = entry else {
        return None;
    };
    // The random suffix of the id distinguishes alerts created in the same millisecond.
    let place = |alert: &str| {
        let number = u64::from_str_radix(alert.get(alert.len().checked_sub(8)?..)?, 16).ok()?;
        Some(ResourceKey {
            time: alert.parse::<AlertId>().ok()?.made().0,
            source: id::ALERT,
            number,
            part: 0,
        })
    };
    let identifier = |alert| json!({ "system": URI, "value": format!("urn:uuid:{alert}") });
    let updated = [Some(time), delivered.as_ref(), read.as_ref()]
        .into_iter()
        .flatten()
        .filter_map(|time| millis(time))
        .max();
    let read = read.as_ref().map(|read| json!({ "url": "urn:vitalward:read", "valueDateTime": read }));
    let cancels = cancels
        .as_ref()
        .map(|alert| json!({ "url": "urn:vitalward:cancels", "valueIdentifier": identifier(alert) }));
    let place = place(alert)?;
    let communication = json!({
        "resourceType": "Communication",
        "id": place.id(patient),
        "meta": { "lastUpdated": updated.map(instant) },
        "extension": [read, cancels],
        "identifier": [identifier(alert)],
        "status": if delivered.is_some() { "completed" } else { "in-progress" },
        "category": [{ "coding": [hl7("communication-category", if *emergency { "alert" } else { "notification" })] }],
        "priority": if *emergency { "stat" } else { "routine" },
        "subject": id::reference(patient),
        "recipient": [id::reference(patient)],
        "sent": time,
        "received": delivered,
        "payload": [{ "contentString": text }],
    });
    Some((place, sanitise(communication)))
}

/// Converts a journal row into an `AuditEvent`. Fields are looked up by name, so that new event types need no change
/// here.
pub fn audit_event(row: &gateway_model::journal::Entry, doctor: &str) -> Value {
    let value = serde_json::to_value(&row.happening).unwrap_or_default();
    let text = |pointer| value.pointer(pointer).and_then(Value::as_str);
    let (event, step) = (text("/event").unwrap_or("unknown"), text("/step"));
    let gateway = json!({ "display": format!("Vitalward gateway {doctor}") });
    // DICOM code for the role "Application".
    let application =
        json!({ "coding": [{ "system": "http://dicom.nema.org/resources/ontology/DCM", "code": "110150" }] });
    let person = text("/by/person").or_else(|| text("/by")).or_else(|| text("/standing/by"));
    // An automatic actor, such as the rota, is not reported as a person.
    let (itself, person) = if text("/by/via") == Some("program") { (person, None) } else { (None, person) };
    let (browser, process) = (text("/by/via/browser"), value.pointer("/by/via/process"));
    let program = match (browser, process, itself.or_else(|| text("/client"))) {
        _ if value.pointer("/by/via/chat").is_some() => json!({ "display": "a chat in Telegram" }),
        (Some(_), ..) => json!({ "display": "a browser or program over HTTPS" }),
        (_, Some(process), _) => json!({ "display": format!("process {process} at the control socket") }),
        (.., Some(client)) if person.is_none() => json!({ "display": client }),
        _ => gateway.clone(),
    };
    let address = browser.or_else(|| text("/source")).filter(|address| !address.is_empty());
    let is_ip = |address: &str| address.parse::<IpAddr>().is_ok() || address.parse::<SocketAddr>().is_ok();
    let person = person.map(|person| {
        json!({ "who": { "display": person }, "role": [{ "text": text("/by/role") }], "requestor": true })
    });
    let program = json!({
        "type": application,
        "who": program,
        "requestor": person.is_none(),
        "network": address.map(|address| json!({ "address": address, "type": is_ip(address).then_some("2") })),
    });
    let action = match (event, step) {
        ("read" | "record_exported", _) | (_, Some("read" | "file_opened")) => "R",
        ("patient_erased" | "pruned", _) => "D",
        _ => "E",
    };
    let is_refusal = matches!(event, "refused" | "more_refused")
        || step.is_some_and(|step| ["refused", "locked", "failed"].contains(&step));
    sanitise(json!({
        "resourceType": "AuditEvent",
        "id": row.n.to_string(),
        "meta": { "lastUpdated": instant(row.time.0) },
        "type": { "system": "urn:vitalward:event", "code": event },
        "subtype": [step.map(|step| json!({ "system": "urn:vitalward:step", "code": step }))],
        "action": action,
        "recorded": instant(row.time.0),
        "outcome": is_refusal.then_some("4"),
        "outcomeDesc": row.happening.sentence(ToString::to_string).1,
        "agent": [person, program],
        "source": { "observer": gateway },
        "entity": [{ "what": text("/patient").map(id::reference) }],
    }))
}

/// Builds an `OperationOutcome`. `issue` is a FHIR issue type, and `code` is the gateway's error code.
pub fn outcome(issue: &str, message: &str, code: Option<&str>) -> Value {
    let coding = code.map(|code| json!({ "system": "urn:vitalward:refusal", "code": code }));
    let issue =
        json!({ "severity": "error", "code": issue, "details": { "coding": [coding], "text": message } });
    sanitise(json!({ "resourceType": "OperationOutcome", "issue": [issue] }))
}

/// Builds the warning that a search Bundle lacks some matches.
pub fn incomplete(message: &str) -> Value {
    warning("incomplete", message)
}

/// Builds a warning for a search Bundle. `issue` is a FHIR issue type.
pub fn warning(issue: &str, message: &str) -> Value {
    let issue = json!({ "severity": "warning", "code": issue, "details": { "text": message } });
    json!({ "resourceType": "OperationOutcome", "issue": [issue] })
}
