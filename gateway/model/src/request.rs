//! Requests to a running gateway. The table in [`operations`](mod@operations) generates [`Request`], a struct per operation,
//! dispatch, and the input for OpenAPI and the access tests.

macro_rules! operations {
    ($(
        #[doc = $doc:tt] $(#[serde $serde:tt])?
        $name:ident { $($(#[$($attribute:tt)*])* $field:ident: $type:ty),* $(,)? } -> $response:ty {
            permission: $permission:expr, scope: $scope:expr, audit: $audit:expr, exposure: $exposure:expr,
            $(wait_ms: $wait:expr,)? example: $example:tt,
        }
    )*) => {
        /// An operation with its arguments, as it is sent.
        #[derive(Clone, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
        #[serde(tag = "verb", rename_all = "snake_case", deny_unknown_fields)]
        pub enum Request {
            $(#[doc = $doc] $(#[serde $serde])? $name { $($(#[$($attribute)*])* $field: $type),* },)*
        }

        /// The schema of each operation's response, in the order of [`Request`].
        #[derive(utoipa::ToSchema)]
        #[expect(missing_debug_implementations, reason = "responses can contain secrets, which must not be logged")]
        pub enum Responses {
            $($name($response),)*
        }

        $(
            #[doc = $doc]
            #[allow(missing_debug_implementations, reason = "arguments can contain secrets, which must not be logged")]
            pub struct $name { $(pub $field: $type),* }

            impl From<$name> for Request {
                fn from($name { $($field),* }: $name) -> Self {
                    Self::$name { $($field),* }
                }
            }

            impl super::Operation for $name {
                type Response = $response;
            }
        )*

        impl Request {
            /// Example arguments of each operation as JSON, in the order of the variants.
            pub(super) const EXAMPLES: &[&str] = &[$(stringify!($example)),*];

            /// This request's required permission, patient scope, audit logging and exposure.
            #[allow(unused_variables, reason = "an operation's declaration need not use every argument")]
            pub fn policy(&self) -> Policy<'_> {
                match self {
                    $(Self::$name { $($field),* } => Policy {
                        permission: $permission,
                        scope: $scope,
                        audit: $audit,
                        exposure: $exposure,
                        wait_ms: 0 $(+ $wait)?,
                    },)*
                }
            }

            /// Runs the operation's handler. The caller must have enforced the [`Policy`].
            pub fn dispatch<'a, H>(self, handlers: &'a H, by: &'a $crate::actor::Actor) -> super::Running<'a>
            where
                $(H: super::Handle<$name>,)*
            {
                match self {
                    $(Self::$name { $($field),* } => super::run(handlers, $name { $($field),* }, by),)*
                }
            }
        }
    };
}

pub mod operations;
mod policy;

use std::fmt;

use host::{Boxed, exit::ExitError};
use serde::Serialize;
use serde_json::{Value, json};
use utoipa::PartialSchema;

pub use self::{
    operations::Request,
    policy::{Audit, Exposure, OVERVIEW_MS, Policy, Scope},
};
use crate::{actor::Actor, exit};

/// The arguments of one operation.
pub trait Operation: Into<Request> {
    type Response: Serialize + serde::de::DeserializeOwned;
}

/// Executes one operation for an authorised caller.
#[diagnostic::on_unimplemented(
    message = "`{O}` has no handler",
    note = "add a handler for this operation in gateway/api/src/handlers"
)]
pub trait Handle<O: Operation> {
    fn handle(&self, operation: O, by: &Actor)
    -> impl Future<Output = Result<O::Response, ExitError>> + Send;
}

type Running<'a> = Boxed<'a, Result<Value, ExitError>>;

fn run<'a, O: Operation + 'a>(handler: &'a impl Handle<O>, operation: O, by: &'a Actor) -> Running<'a> {
    let response = handler.handle(operation, by);
    Box::pin(async { serde_json::to_value(response.await?).map_err(exit::failed) })
}

/// An operation's declaration as data.
#[derive(Debug)]
pub struct Description {
    pub verb: String,
    /// The JSON schema of the request.
    pub request: Value,
    /// The JSON schema of the response.
    pub response: Value,
    /// Example arguments, without the operation's name.
    pub example: Value,
    pub exposure: Exposure,
}

/// The schemas of all requests and of all responses. Without optimisation, the derived functions need more than a
/// thread's default stack, so they run on a thread of their own.
fn variant_schemas() -> [Vec<Value>; 2] {
    let derive = || {
        [Request::schema(), operations::Responses::schema()]
            .map(|schema| json!(schema).get("oneOf").and_then(Value::as_array).cloned().unwrap_or_default())
    };
    let thread = std::thread::Builder::new().stack_size(32 << 20).spawn(derive);
    thread.ok().and_then(|thread| thread.join().ok()).unwrap_or_default()
}

/// Describes every operation.
pub fn describe() -> Vec<Description> {
    let [requests, responses] = variant_schemas();
    let all = requests.into_iter().zip(responses).zip(Request::EXAMPLES);
    all.filter_map(|((request, response), example)| {
        let operation = request.pointer("/properties/verb/enum/0")?.as_str()?.to_owned();
        let response = response.get("properties")?.as_object()?.values().next()?.clone();
        let example: Value = serde_json::from_str(example).ok()?;
        let mut tagged = example.clone();
        tagged.as_object_mut()?.insert("verb".into(), operation.clone().into());
        let exposure = serde_json::from_value::<Request>(tagged).ok()?.policy().exposure;
        Some(Description { verb: operation, request, response, example, exposure })
    })
    .collect()
}

// Implemented manually to keep pairing codes and passphrases out of logs.
impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Request(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairing_removes_access_only_if_it_replaces_an_app() {
        for replace in [false, true] {
            let pair = json!({ "verb": "pair", "kind": "patient", "patient": "P001", "replace": replace });
            assert_eq!(serde_json::from_value::<Request>(pair).unwrap().removes_access(), replace);
        }
    }

    #[test]
    fn every_operation_has_a_valid_example() {
        let described = describe();
        for (index, example) in Request::EXAMPLES.iter().enumerate() {
            let example: Value = serde_json::from_str(example).unwrap();
            assert_eq!(described.get(index).map(|operation| &operation.example), Some(&example));
        }
    }

    #[test]
    fn operation_naming_a_patient_has_that_scope() {
        for Description { verb, request, mut example, .. } in describe() {
            if request["properties"].get("patient").is_some() {
                (example["verb"], example["patient"]) = (json!(verb), json!("P007"));
                assert_eq!(
                    serde_json::from_value::<Request>(example).unwrap().patient(),
                    Some("P007"),
                    "{verb}"
                );
            }
        }
    }

    #[test]
    fn debug_shows_no_pairing_code() {
        let code = "ABC-DEF-GH2";
        let request = Request::CancelOffer { code: code.into() };
        assert!(!format!("{request:?}").contains("DEF"));
    }
}
