//! Snapshot test that the access rules of requests from earlier releases are unchanged. Each line of the snapshot has
//! an example request, a tab, and that request's rules.

use gateway_model::{
    actor::{Actor, Role},
    permission::DutyRelation,
    released::released,
    request::Request,
};
use protocol::time::UnixMillis;
use serde_json::{Map, Value, json};
use utoipa::ToSchema;

fn properties(example: &str) -> String {
    let request: Request = serde_json::from_str(example).unwrap_or_else(|error| panic!("{error}: {example}"));
    let mut words = Vec::new();
    for role in Role::OF_STAFF.into_iter().chain([Role::Scorer, Role::Stranger]) {
        if role.may(request.permission(), DutyRelation::Other) {
            words.push(role.to_string());
        } else if role.may(request.permission(), DutyRelation::Own) {
            words.push(format!("{role}(own)"));
        }
    }
    let flags = [
        ("browser", request.is_for_browsers()),
        ("idle-screen", request.is_allowed_when_idle()),
        ("user-activity", request.is_user_activity()),
        ("patient-scope", request.patient().is_some()),
        ("provisioning", request.is_provisioning()),
        ("stale-warning", request.may_be_stale()),
        ("not-on-old-copy", request.permission().needs_current_primary()),
    ];
    words.extend(flags.iter().filter(|(_, is_set)| *is_set).map(|(name, _)| (*name).to_owned()));
    let read = request.audited_read(&Actor::program("a test"), UnixMillis(1));
    words.extend(read.map(|(shown, _)| format!("read-audit={}", json!(shown))));
    words.join(" ")
}

/// Generates example values for a JSON schema. For an object: one with only the required fields, then one for each
/// example value of each field.
fn examples(schema: &Value, named: &Value) -> Vec<Value> {
    if let Some(reference) = schema["$ref"].as_str() {
        return examples(&named[reference.rsplit('/').next().unwrap()], named);
    }
    if let Some(choices) = schema["oneOf"].as_array() {
        return choices.iter().flat_map(|choice| examples(choice, named)).collect();
    }
    if let Some(values) = schema["enum"].as_array() {
        return values.clone();
    }
    let first = |schema: &Value| examples(schema, named).remove(0);
    match schema["type"].as_str().or_else(|| schema["type"][0].as_str()) {
        Some("string") => vec![json!("x")],
        Some("integer" | "number") => vec![json!(1)],
        Some("boolean") => vec![json!(false), json!(true)],
        Some("array") => vec![schema["prefixItems"].as_array().into_iter().flatten().map(first).collect()],
        Some("object") => {
            let required = schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str);
            let minimal: Value = required.map(|name| (name, first(&schema["properties"][name]))).collect();
            let mut all = vec![minimal.clone()];
            for (name, field) in schema["properties"].as_object().into_iter().flat_map(Map::iter) {
                for value in examples(field, named) {
                    let mut varied = minimal.clone();
                    varied[name] = value;
                    all.push(varied);
                }
            }
            all
        }
        _ => vec![Value::Null],
    }
}

/// Builds the current snapshot lines: for each request type, one example per distinct set of access rules.
fn current() -> Vec<String> {
    let mut named = Vec::new();
    Request::schemas(&mut named);
    let named: Value = named.into_iter().map(|(name, schema)| (name, json!(schema))).collect();
    let mut lines = Vec::new();
    for request in gateway_model::request::describe().iter().map(|operation| &operation.request) {
        let mut seen = Vec::new();
        let examples = examples(request, &named).into_iter().map(|example| example.to_string());
        for example in examples.filter(|example| serde_json::from_str::<Request>(example).is_ok()) {
            let properties = properties(&example);
            if !seen.contains(&properties) {
                lines.push(format!("{example}\t{properties}"));
                seen.push(properties);
            }
        }
        assert!(!seen.is_empty(), "no valid example for {request}");
    }
    lines
}

#[test]
fn released_requests_keep_their_access_properties() {
    for line in released("access.tsv", current) {
        let (example, expected) = line.split_once('\t').unwrap();
        assert_eq!(properties(example), expected, "{example}");
    }
}
