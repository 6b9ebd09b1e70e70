//! Tests of the HTTPS routes and their authorisation.

mod access;
mod fhir;

use std::{path::Path, sync::LazyLock};

use axum::{
    body::{Body, to_bytes},
    extract::Request,
    http::{
        HeaderMap, Method, StatusCode, Version,
        header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE, COOKIE, HOST, ORIGIN, SET_COOKIE},
    },
};
use gateway_api::fixtures::api;
use gateway_model::{
    actor::{Actor, Role},
    permission::DutyRelation,
    request::{Description, Request as Asked, describe},
};
use gateway_ward::identity::new_identity;
use provision::failure::Failure;
use serde_json::{Value, json};

use super::*;

const HERE: &str = "127.0.0.1:8443";
const MESSAGE: &str = "00000000-0000-4000-8000-000000000001";

/// A simulated browser that stores its session cookie.
struct Browser {
    routes: Router,
    cookie: String,
}

impl Browser {
    fn new(api: &Arc<Api>) -> Self {
        Self { routes: routes(Arc::clone(api)), cookie: String::new() }
    }

    async fn send(
        &mut self,
        method: Method,
        path: &str,
        body: &str,
        host: &str,
        origin: &str,
    ) -> (StatusCode, HeaderMap, Value) {
        let ends = ConnectionInfo {
            source: "127.0.0.1".parse().unwrap(),
            local: HERE.parse().unwrap(),
            is_known: Arc::default(),
        };
        let request = Request::builder().method(method).uri(path).extension(ends);
        let request =
            request.header(HOST, host).header(ORIGIN, origin).header(CONTENT_TYPE, "application/json");
        let request = request.header(COOKIE, &self.cookie).body(Body::from(body.to_owned())).unwrap();
        let response = self.routes.clone().oneshot(request).await.unwrap();
        let (parts, body) = response.into_parts();
        if let Some(kept) = parts.headers.get(SET_COOKIE) {
            self.cookie = kept.to_str().unwrap().split(';').next().unwrap().to_owned();
        }
        if parts.headers.get(CONTENT_TYPE).is_some_and(|kind| kind == "text/event-stream") {
            return (parts.status, parts.headers, Value::Null);
        }
        let body = to_bytes(body, usize::MAX).await.unwrap();
        (parts.status, parts.headers, serde_json::from_slice(&body).unwrap_or_default())
    }

    async fn get(&mut self, path: &str) -> StatusCode {
        self.send(Method::GET, path, "", HERE, "").await.0
    }

    async fn post(&mut self, path: &str, body: &Value) -> (StatusCode, Value) {
        let sent = self.send(Method::POST, path, &body.to_string(), HERE, &format!("https://{HERE}")).await;
        (sent.0, sent.2)
    }
}

async fn execute_as_owner(api: &Api, request: Value) -> Value {
    let request: Asked = serde_json::from_value(request).unwrap();
    api.carry_out(request, &Actor::program("a test")).await.unwrap()
}

/// A ward with one patient and one staff member per role, all with PIN 4071. The nurse and doctor are on duty.
async fn ward(folder: &Path) -> Arc<Api> {
    let api = Arc::new(api(folder).await);
    execute_as_owner(&api, json!({ "verb": "admit", "person": { "name": "A" } })).await;
    for role in Role::OF_STAFF {
        let name = role.to_string();
        execute_as_owner(&api, json!({ "verb": "add_staff", "name": name, "role": name, "pin": "4071" }))
            .await;
        if role.is_clinical() {
            execute_as_owner(&api, json!({ "verb": "duty", "name": name, "on": true })).await;
        }
    }
    api
}

static OPERATIONS: LazyLock<Vec<Description>> = LazyLock::new(describe);

fn operation_names() -> Vec<String> {
    OPERATIONS.iter().map(|operation| operation.verb.clone()).collect()
}

fn fields(verb: &str) -> Value {
    OPERATIONS.iter().find(|operation| operation.verb == verb).unwrap().example.clone()
}

#[tokio::test]
async fn every_route_enforces_the_permission_table() {
    let folder = tempfile::tempdir().unwrap();
    let api = ward(folder.path()).await;
    let mut stranger = Browser::new(&api);
    for path in [
        "/me",
        "/live",
        "/chart.svg?patient=P001&since=0&until=9&width=300&height=300",
        "/vitals.csv?patient=P001&since=0&until=9",
    ] {
        assert_eq!(stranger.get(path).await, StatusCode::UNAUTHORIZED, "{path}");
    }
    for path in ["/", "/bed/P001", "/trust", "/authority.crt", "/files/main.js", "/files/de.json"] {
        let (status, headers, _) = stranger.send(Method::GET, path, "", HERE, "").await;
        assert_eq!(status, StatusCode::OK, "{path}");
        assert!(
            headers[CONTENT_SECURITY_POLICY].to_str().unwrap().starts_with("default-src 'self';"),
            "{path}"
        );
    }
    for path in ["/files/../mod.rs", "/health", "/metrics", "/bedroom"] {
        assert_eq!(stranger.get(path).await, StatusCode::NOT_FOUND, "{path}");
    }
    for role in Role::OF_STAFF {
        let mut browser = Browser::new(&api);
        let (name, pin) = (role.to_string(), "4071");
        let entered = browser.post("/enter", &json!({ "name": name, "pin": pin })).await;
        assert_eq!(entered.1["role"], name, "{entered:?}");
        for operation in operation_names() {
            let fields = fields(&operation);
            let (unsigned, _) = stranger.post(&format!("/api/{operation}"), &fields).await;
            assert_eq!(unsigned, StatusCode::UNAUTHORIZED, "{operation}");
            let (status, body) = browser.post(&format!("/api/{operation}"), &fields).await;
            let mut request = fields.clone();
            request["verb"] = operation.clone().into();
            let request: Asked = serde_json::from_value(request).unwrap();
            assert_eq!(
                status == StatusCode::FORBIDDEN,
                !(request.is_for_browsers() && role.may(request.permission(), DutyRelation::Own)),
                "{role} {operation}: {status} {body}"
            );
            // Other errors are expected, because the test store has no gateway identity.
            let is_answered =
                ![StatusCode::UNAUTHORIZED, StatusCode::INTERNAL_SERVER_ERROR].contains(&status);
            assert!(is_answered, "{role} {operation}: {status} {body}");
        }
    }
}

#[tokio::test]
async fn foreign_hosts_and_origins_are_rejected() {
    let folder = tempfile::tempdir().unwrap();
    let mut browser = Browser::new(&ward(folder.path()).await);
    let mut ask =
        async |method, host: &str, origin: &str| browser.send(method, "/enter", "{}", host, origin).await.0;
    assert_eq!(ask(Method::GET, "rebound.example:8443", "").await, StatusCode::MISDIRECTED_REQUEST);
    assert_eq!(
        ask(Method::POST, "rebound.example:8443", "https://rebound.example:8443").await,
        StatusCode::MISDIRECTED_REQUEST
    );
    assert_eq!(ask(Method::POST, HERE, "https://elsewhere.example").await, StatusCode::FORBIDDEN);
    assert_eq!(ask(Method::POST, HERE, "http://127.0.0.1:8443").await, StatusCode::FORBIDDEN);
    assert_eq!(
        ask(Method::POST, HERE, "https://127.0.0.1:8443").await,
        StatusCode::BAD_REQUEST,
        "a same-origin request reaches the handler"
    );
}

#[tokio::test]
async fn http2_request_is_read_before_any_response() {
    let folder = tempfile::tempdir().unwrap();
    let mut browser = Browser::new(&ward(folder.path()).await);
    browser.post("/enter", &json!({ "name": "nurse", "pin": "4071" })).await;
    for (method, path, host, status) in [
        ("POST", "/leave", HERE, 204),
        ("POST", "/api/keys", HERE, 401),
        ("PUT", "/me", HERE, 405),
        ("POST", "/enter", "other.example", 421),
    ] {
        let (source, local) = ("127.0.0.1".parse().unwrap(), HERE.parse().unwrap());
        let request = Request::builder().version(Version::HTTP_2).method(method).uri(path);
        let request = request.extension(ConnectionInfo { source, local, is_known: Arc::default() });
        let (read, mut was_read) = tokio::sync::oneshot::channel();
        let body = futures_util::stream::once(async { read.send(()).map(|()| "{}").or(Err("too late")) });
        let request =
            request.header(HOST, host).header(COOKIE, &browser.cookie).body(Body::from_stream(body));
        let response = browser.routes.clone().oneshot(request.unwrap()).await.unwrap();
        assert_eq!((response.status().as_u16(), was_read.try_recv()), (status, Ok(())), "{method} {path}");
    }
}

#[tokio::test]
async fn oversized_bodies_and_signed_out_cookies_are_rejected() {
    let folder = tempfile::tempdir().unwrap();
    let api = ward(folder.path()).await;
    let mut browser = Browser::new(&api);
    browser.post("/enter", &json!({ "name": "nurse", "pin": "4071" })).await;
    let long = json!({ "text": "x".repeat(MAX_BODY_BYTES) });
    assert_eq!(browser.post("/api/alert", &long).await.0, StatusCode::PAYLOAD_TOO_LARGE);
    // The declared length alone is enough, so the gateway need not receive the body.
    let (source, local) = ("127.0.0.1".parse().unwrap(), HERE.parse().unwrap());
    let declared = Request::post("/api/alert")
        .extension(ConnectionInfo { source, local, is_known: Arc::default() })
        .header(HOST, HERE)
        .header(ORIGIN, format!("https://{HERE}"))
        .header("content-length", MAX_BODY_BYTES + 1);
    let response = browser.routes.clone().oneshot(declared.body(Body::empty()).unwrap()).await.unwrap();
    assert_eq!(response.status(), StatusCode::PAYLOAD_TOO_LARGE);
    let kept = browser.cookie.clone();
    assert_eq!(browser.post("/leave", &json!({})).await.0, StatusCode::NO_CONTENT);
    browser.cookie = kept;
    assert_eq!(
        browser.get("/me").await,
        StatusCode::UNAUTHORIZED,
        "a copied cookie is invalid after sign-out"
    );
}

#[tokio::test]
async fn network_setting_persists_and_bind_failure_is_not_fatal() {
    let folder = tempfile::tempdir().unwrap();
    let api = Arc::new(api(folder.path()).await);
    let doctor = "D001".parse().unwrap();
    let store = api.ward.store();
    let identity = new_identity(&doctor).unwrap();
    store.write(move |ledger| ledger.save_identity(&identity)).await.unwrap();
    let open = async |address: &str| {
        let listen = Some(address.parse().unwrap());
        WebServer::open(listen, HttpsSettings::default(), Arc::clone(&api)).await.unwrap().unwrap()
    };
    let is_here = || api.web_listener().borrow().listen.unwrap().ip().is_loopback();
    let mut pages = open("127.0.0.1:0").await;
    assert!(is_here());
    pages.refresh().await;
    let first = api.web_certificates().await.unwrap().unwrap().page.der;
    for on_network in [true, false] {
        api.web_listener().send_modify(|served| served.wants_network = on_network);
        pages.refresh().await;
        assert_eq!(pages.saved, first, "the first certificate already covers the network addresses");
        assert_eq!(is_here(), !on_network);
    }
    drop(pages);
    store.write(|ledger| ledger.let_network_in(true)).await.unwrap();
    drop(open("127.0.0.1:0").await);
    assert!(!is_here());
    store.write(|ledger| ledger.let_network_in(false)).await.unwrap();
    drop(open("0.0.0.0:0").await);
    assert!(is_here(), "the stored setting overrides the listen address");
    // The address is in TEST-NET-1, so binding it fails on every machine.
    store.write(|ledger| ledger.let_network_in(true)).await.unwrap();
    let mut pages = open("192.0.2.1:8443").await;
    for _ in 0..2 {
        assert!(
            is_here() && api.web_listener().borrow().trouble.as_ref().unwrap().contains("192.0.2.1:8443")
        );
        pages.rebind().await;
    }
}

#[test]
fn catalogue_has_the_six_provisioning_errors() {
    use Failure::{Certificate, CodeExpired, CodeInvalid, Configuration, ConnectionTest, Network};

    for failure in [CodeExpired, CodeInvalid, Configuration, ConnectionTest, Certificate, Network] {
        let known =
            gateway_model::messages::Language::English.get(&format!("provision.refused.{}", failure.code()));
        assert_eq!(known.unwrap(), failure.to_string());
    }
}
