//! The requests as an OpenAPI document, made of their types: what can be asked is described, and nothing else is.

use axum::Json;
use gateway_model::request::Request;
use serde_json::{Map, Value, json};
use utoipa::{PartialSchema, ToSchema};

use crate::request::PAIR;

/// How an answer can be refused, and when.
const REFUSALS: [(&str, &str); 10] = [
    ("400", "it is not asked as it must be"),
    ("401", "nobody is signed in, or who is must show it again"),
    ("403", "who is signed in may not do it, or nobody may in a browser"),
    ("404", "there is no such patient, device or person"),
    ("409", "it cannot be done now; the answer says why"),
    ("413", "it is too long"),
    ("415", "it is no JSON"),
    ("422", "it has not the form that is described"),
    ("429", "too many wrong PINs or pairing codes"),
    ("503", "the gateway's disk does not take it"),
];

pub(crate) async fn document() -> Json<Value> {
    Json(openapi())
}

fn openapi() -> Value {
    let requests = serde_json::to_value(Request::schema()).unwrap_or_default();
    let mut parts = Vec::new();
    Request::schemas(&mut parts);
    let parts: Map<String, Value> = parts
        .into_iter()
        .filter_map(|(name, schema)| Some((name, serde_json::to_value(schema).ok()?)))
        .collect();
    let paths = requests.get("oneOf").and_then(Value::as_array).into_iter().flatten().filter_map(path);
    let paths =
        paths.chain([(PAIR.to_owned(), pair()), ("/predict".to_owned(), crate::predict::described())]);
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Vitalward gateway",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "What the pages ask. It needs the cookie of somebody who is signed in, or a token. Each answer is that of the verb with --json.",
            "license": { "name": "MIT OR Apache-2.0" },
        },
        "paths": paths.collect::<Map<String, Value>>(),
        "components": {
            "schemas": parts,
            "securitySchemes": {
                "session": { "type": "apiKey", "in": "cookie", "name": "__Host-vitalward-GATEWAY" },
                "token": { "type": "http", "scheme": "bearer" },
                "scorer": { "type": "http", "scheme": "bearer", "bearerFormat": "JWT" },
            },
        },
        "security": [{ "session": [] }, { "token": [] }],
    })
}

/// A request's address, and what is sent there: its fields, without the verb.
fn path(request: &Value) -> Option<(String, Value)> {
    let mut body = request.clone();
    let fields = body.as_object_mut()?;
    let verb = fields.get_mut("properties")?.as_object_mut()?.remove("verb")?;
    let verb = verb.pointer("/enum/0")?.as_str()?.to_owned();
    if let Some(required) = fields.get_mut("required").and_then(Value::as_array_mut) {
        required.retain(|field| field != "verb");
    }
    let said = plain(fields.remove("description")?.as_str()?);
    fields.insert("additionalProperties".into(), false.into());
    let refusal = |(status, said): &(&str, &str)| ((*status).to_owned(), json!({ "description": said }));
    let mut responses: Map<String, Value> = REFUSALS.iter().map(refusal).collect();
    responses.insert("200".into(), json!({ "description": said, "content": { "application/json": {} } }));
    let post = json!({
        "operationId": verb,
        "summary": said,
        "requestBody": { "required": true, "content": { "application/json": { "schema": body } } },
        "responses": responses,
    });
    Some((format!("/api/{verb}"), json!({ "post": post })))
}

/// The one request whose answers have a form of their own.
fn pair() -> Value {
    let text = json!({ "type": "string" });
    let object = |properties: Value| {
        let required: Vec<_> = properties.as_object().into_iter().flat_map(Map::keys).collect();
        json!({ "type": "object", "required": required, "properties": properties })
    };
    let texts = |names: &[&str]| object(names.iter().map(|name| (*name, text.clone())).collect());
    let content = |schema: Value| json!({ "application/json": { "schema": schema } });
    let configuration = texts(&[
        "serverUrl",
        "caCertificate",
        "clientCertificate",
        "deviceId",
        "bedId",
        "timestamp",
        "signature",
    ]);
    let done = content(object(json!({ "success": { "const": true }, "configuration": configuration })));
    let refused = content(object(json!({ "success": { "const": false }, "code": text, "error": text })));
    let refusal = |(status, said): &(&str, &str)| {
        ((*status).to_owned(), json!({ "description": said, "content": refused }))
    };
    let mut responses: Map<String, Value> = REFUSALS.iter().map(refusal).collect();
    responses.insert(
        "200".into(),
        json!({ "description": "the device has logged in with this", "content": done }),
    );
    json!({ "post": {
        "operationId": "provisioning_pair",
        "summary": "Provisions the device whose QR code says this: as provision_start said, else for a new bed.",
        "requestBody": { "required": true, "content": content(texts(&["deviceId", "pairingCode", "pairingToken"])) },
        "responses": responses,
    } })
}

/// A comment without its links.
fn plain(comment: &str) -> String {
    let mut said = String::new();
    let mut rest = comment;
    while let Some((before, link)) = rest.split_once("](") {
        said += before;
        rest = link.split_once(')').map_or("", |(_, after)| after);
    }
    (said + rest).replace(['[', '`'], "")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One line for each field's type, each allowed value and each list of required fields.
    fn describe(path: &str, value: &Value, facts: &mut Vec<String>) {
        let Some(object) = value.as_object() else { return };
        if object.contains_key("properties") {
            facts.push(format!(
                "{path} requires {}",
                object.get("required").unwrap_or(&Value::Array(Vec::new()))
            ));
        }
        for (key, inner) in object {
            let each = inner.as_array().map_or_else(|| std::slice::from_ref(inner), Vec::as_slice);
            match key.as_str() {
                "type" | "enum" | "const" | "$ref" => {
                    facts.extend(each.iter().map(|it| format!("{path} {key} {it}")));
                }
                "paths" | "properties" | "responses" | "schemas" | "securitySchemes" => {
                    for (name, member) in inner.as_object().unwrap() {
                        describe(format!("{path} {name}").trim_start(), member, facts);
                    }
                }
                "get" | "post" | "items" => describe(&format!("{path} {key}"), inner, facts),
                _ => each.iter().for_each(|it| describe(path, it, facts)),
            }
        }
    }

    #[test]
    fn released_routes_and_request_fields_remain() {
        let mut facts = Vec::new();
        describe("", &openapi(), &mut facts);
        gateway_model::released::assert_kept("openapi.txt", &facts);
    }

    #[test]
    fn every_request_is_described_by_its_own_type() {
        let document = openapi();
        let paths = document["paths"].as_object().unwrap();
        assert!(paths.len() > 50, "{}", paths.len());
        let take = &paths["/api/take_alarm"]["post"];
        assert_eq!(take["summary"], "AlarmView: somebody says \"I take it\".");
        let body = &take["requestBody"]["content"]["application/json"]["schema"];
        assert_eq!(body["required"], json!(["alarm"]));
        assert_eq!(body["properties"]["alarm"]["type"], "integer");
    }
}
