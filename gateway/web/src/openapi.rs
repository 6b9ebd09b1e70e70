//! The OpenAPI (Swagger) document, derived from the table of operations.

use std::sync::Arc;

use axum::{Json, extract::State};
use gateway_api::Api;
use gateway_model::request::{Description, Exposure, Request, describe, operations::Responses};
use serde_json::{Map, Value, json};
use utoipa::ToSchema;

use crate::request::{PAIR, cookie_name};

/// The HTTP error statuses in the OpenAPI document. Errors from the gateway have a JSON body; those from the HTTP layer
/// have plain text.
const ERRORS: [(&str, &str, bool); 10] = [
    ("400", "Invalid arguments", true),
    ("401", "Not signed in, or the session must be confirmed with `login`", true),
    ("403", "The caller lacks permission, or the operation is not available over HTTPS", true),
    ("404", "No such patient, device or staff member", true),
    ("409", "Not possible in the current state", true),
    ("413", "The body is too large", false),
    ("415", "The body is not JSON", false),
    ("422", "The body is not a JSON object", false),
    ("429", "Too many wrong PINs or pairing codes", true),
    ("503", "The gateway cannot write to its disk", true),
];

pub(crate) async fn document(State(api): State<Arc<Api>>) -> Json<Value> {
    Json(openapi(&cookie_name(&api)))
}

fn openapi(cookie: &str) -> Value {
    let mut derived = Vec::new();
    Responses::schemas(&mut derived);
    Request::schemas(&mut derived);
    let mut parts: Map<String, Value> =
        derived.into_iter().map(|(name, schema)| (name, json!(schema))).collect();
    // Move the sample row into a named schema, because client generators reject an inline `allOf` inside a union.
    if let Some(row) = parts.get_mut("Row").and_then(|row| row.pointer_mut("/oneOf/1")) {
        let sample = std::mem::replace(row, reference("SampleRow"));
        parts.insert("SampleRow".into(), sample);
    }
    let logins = [("PinLogin", &["name", "pin"][..]), ("TokenLogin", &["token"]), ("LinkLogin", &["link"])];
    parts.extend(logins.map(|(name, fields)| (name.to_owned(), texts(fields))));
    parts.insert("Login".into(), json!({ "oneOf": logins.map(|(name, _)| reference(name)) }));
    parts.insert("Error".into(), json!({ "type": "object", "required": ["code", "error"], "properties": texts(&["code", "error", "summary"]).get("properties") }));
    let routes = [("/enter", sign_in()), (PAIR, pair()), ("/predict", crate::predict::described())];
    let paths =
        describe().into_iter().filter_map(path).chain(routes.map(|(path, item)| (path.to_owned(), item)));
    let mut document = json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Vitalward gateway",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "Sign in with POST /enter and send its cookie, or send a token. A token only reads and manages keys; add `login` to a request to act as a staff member.",
            "license": { "name": "MIT OR Apache-2.0" },
        },
        "paths": paths.collect::<Map<String, Value>>(),
        "components": {
            "schemas": parts,
            "securitySchemes": {
                "session": { "type": "apiKey", "in": "cookie", "name": cookie },
                "token": { "type": "http", "scheme": "bearer" },
                "scorer": { "type": "http", "scheme": "bearer", "bearerFormat": "JWT" },
            },
        },
        "security": [{ "session": [] }, { "token": [] }],
    });
    bound_tuples(&mut document);
    document
}

/// Replaces `"items": false` in tuple schemas, which client generators reject, with `minItems` and `maxItems`.
fn bound_tuples(schema: &mut Value) {
    match schema {
        Value::Object(fields) => {
            if let Some(length) = fields.get("prefixItems").and_then(Value::as_array).map(Vec::len) {
                fields.remove("items");
                fields.extend(["minItems", "maxItems"].map(|bound| (bound.to_owned(), json!(length))));
            }
            fields.values_mut().for_each(bound_tuples);
        }
        Value::Array(items) => items.iter_mut().for_each(bound_tuples),
        _ => {}
    }
}

fn reference(name: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{name}") })
}

/// Builds an object schema in which all the given properties are required.
fn object(properties: &Value) -> Value {
    let required: Vec<_> = properties.as_object().into_iter().flat_map(Map::keys).collect();
    json!({ "type": "object", "required": required, "properties": properties })
}

fn texts(names: &[&str]) -> Value {
    object(&names.iter().map(|name| (*name, json!({ "type": "string" }))).collect())
}

/// Describes a POST operation in OpenAPI. `error` replaces the default schema of its error responses.
fn post(
    id: &str,
    summary: &str,
    body: &Value,
    response: &Value,
    error: Option<&Value>,
) -> Map<String, Value> {
    let content = |schema: &Value| json!({ "application/json": { "schema": schema } });
    let usual = reference("Error");
    let errors =
        ERRORS.map(|(status, description, is_json)| match error.or_else(|| is_json.then_some(&usual)) {
            Some(schema) => (status, json!({ "description": description, "content": content(schema) })),
            None => (status, json!({ "description": description })),
        });
    let success = ("200", json!({ "description": "Success", "content": content(response) }));
    Map::from_iter([
        ("operationId".into(), id.into()),
        ("summary".into(), summary.into()),
        ("requestBody".into(), json!({ "required": true, "content": content(body) })),
        ("responses".into(), errors.into_iter().chain([success]).collect()),
    ])
}

/// Builds an operation's route. The operation name is in the path, so the body omits the `verb` field.
fn path(Description { verb, mut request, response, exposure, .. }: Description) -> Option<(String, Value)> {
    let schema = request.as_object_mut()?;
    let properties = schema.get_mut("properties")?.as_object_mut()?;
    properties.remove("verb");
    properties.insert("login".into(), reference("Login"));
    schema.get_mut("required")?.as_array_mut()?.retain(|field| field != "verb");
    schema.insert("additionalProperties".into(), false.into());
    let summary = schema.remove("description")?;
    let mut post = post(&verb, summary.as_str()?, &request, &response, None);
    let only = match exposure {
        Exposure::Local => Some("Owner only: use the control socket. HTTPS returns 403."),
        Exposure::Owner => {
            Some("Owner only: use the control socket or the owner's sign-in link. Others get 403.")
        }
        _ => None,
    };
    if let Some(only) = only {
        post.insert("x-owner-only".into(), true.into());
        post.insert("description".into(), only.into());
    }
    Some((format!("/api/{verb}"), json!({ "post": post })))
}

fn sign_in() -> Value {
    let text = json!({ "type": "string" });
    let user = object(
        &json!({ "name": text, "role": reference("Role"), "may": { "type": "array", "items": text } }),
    );
    let mut post = post("enter", "Signs in and sets the session cookie.", &reference("Login"), &user, None);
    post.insert("security".into(), json!([]));
    json!({ "post": post })
}

/// Describes the device pairing route, the only operation with its own response format.
fn pair() -> Value {
    let text = json!({ "type": "string" });
    let configuration = texts(&[
        "serverUrl",
        "caCertificate",
        "clientCertificate",
        "deviceId",
        "bedId",
        "timestamp",
        "signature",
    ]);
    json!({ "post": post(
        "provisioning_pair",
        "Provisions a device from its QR code. Creates a bed unless provision_start was called.",
        &texts(&["deviceId", "pairingCode", "pairingToken"]),
        &object(&json!({ "success": { "const": true }, "configuration": configuration })),
        Some(&object(&json!({ "success": { "const": false }, "code": text, "error": text }))),
    ) })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Flattens a schema into one line per field type, allowed value and list of required fields.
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
        describe("", &openapi("session"), &mut facts);
        gateway_model::released::assert_kept("openapi.txt", &facts);
    }

    #[test]
    fn schema_names_are_unique() {
        let (mut all, mut known) = (Vec::new(), Map::new());
        Responses::schemas(&mut all);
        Request::schemas(&mut all);
        for (name, schema) in all {
            assert_eq!(*known.entry(&name).or_insert_with(|| json!(schema)), json!(schema), "{name}");
        }
    }

    #[test]
    fn every_request_is_described_by_its_own_type() {
        let document = openapi("session");
        let paths = document["paths"].as_object().unwrap();
        assert!(paths.len() > 50, "{}", paths.len());
        let take = &paths["/api/take_alarm"]["post"];
        assert_eq!(take["summary"], "Accepts (acknowledges) an alarm.");
        assert_eq!(take["responses"]["200"]["content"]["application/json"]["schema"], reference("AlarmView"));
        assert!(take["x-owner-only"].is_null() && paths["/api/stop"]["post"]["x-owner-only"] == true);
        let body = &take["requestBody"]["content"]["application/json"]["schema"];
        assert_eq!(body["required"], json!(["alarm"]));
        assert_eq!(body["properties"]["alarm"]["type"], "integer");
    }
}
