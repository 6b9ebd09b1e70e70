//! Tests of the FHIR endpoint: paging, tokens and errors.

use std::collections::BTreeSet;

use gateway_model::observation::Observation;
use gateway_store::observations::ObservationRecord;
use protocol::{
    id::{BootId, ClientId, DeviceId, Seq},
    time::UnixMillis,
    vitals::{KnownQuantity, Sample, SampleTime, VitalsBatch},
};

use super::*;

const NOON: u64 = 1_797_854_400_000;

/// A simulated FHIR client with its bearer token.
struct FhirClient(Arc<Api>, String);

impl FhirClient {
    async fn new(api: &Arc<Api>, role: &str) -> Self {
        let made =
            execute_as_owner(api, json!({ "verb": "create_token", "role": role, "valid_ms": 3_600_000 }))
                .await;
        Self(Arc::clone(api), format!("Bearer {}", made["token"].as_str().unwrap()))
    }

    async fn send(
        &self,
        method: Method,
        path: &str,
        header: [&str; 2],
        body: &str,
    ) -> (u16, HeaderMap, Value) {
        let ends = ConnectionInfo {
            source: "127.0.0.1".parse().unwrap(),
            local: HERE.parse().unwrap(),
            is_known: Arc::default(),
        };
        let request = Request::builder().method(method).uri(format!("/fhir/{path}")).extension(ends);
        let request =
            request.header(header[0], header[1]).header(HOST, HERE).header("authorization", &self.1);
        let request = request.body(Body::from(body.to_owned())).unwrap();
        let (parts, body) = routes(Arc::clone(&self.0)).oneshot(request).await.unwrap().into_parts();
        let response: Value =
            serde_json::from_slice(&to_bytes(body, usize::MAX).await.unwrap()).unwrap_or_default();
        assert_eq!(
            response["resourceType"] == "OperationOutcome",
            parts.status.as_u16() >= 400,
            "{path}: {response}"
        );
        (parts.status.as_u16(), parts.headers, response)
    }

    async fn get(&self, path: &str) -> (u16, Value) {
        let (status, _, body) = self.send(Method::GET, path, ["accept", "application/fhir+json"], "").await;
        (status, body)
    }

    /// Collects the resources of all pages, calling `meanwhile` after each page.
    async fn all(&self, path: &str, mut meanwhile: impl AsyncFnMut()) -> Vec<Value> {
        let (mut all, mut next) = (Vec::new(), Some(path.to_owned()));
        while let Some(path) = next {
            let (status, bundle) = self.get(&path).await;
            assert_eq!(status, 200, "{bundle}");
            all.extend(
                bundle["entry"].as_array().into_iter().flatten().map(|entry| entry["resource"].clone()),
            );
            next = bundle["link"][1]["url"]
                .as_str()
                .map(|url| url.replace(&format!("https://{HERE}/fhir/"), ""));
            meanwhile().await;
        }
        let ids: BTreeSet<_> = all.iter().map(|one| one["id"].as_str()).collect();
        assert_eq!(ids.len(), all.len(), "{path}");
        all
    }
}

async fn worn(api: &Api) -> DeviceId {
    let ClientId::Wearable(device) = gateway_ward::fixtures::admitted(&api.ward, "ABC-DEF-GH2").await.client
    else {
        panic!()
    };
    device
}

/// Stores two samples per second from noon, each with heart rate and SpO2, and every thousandth with a temperature.
async fn send(api: &Api, device: DeviceId, numbers: std::ops::Range<u64>) {
    let sample = |seq| {
        let mut quantities =
            vec![KnownQuantity::HEART_RATE.measured(72, 0), KnownQuantity::SPO2.measured(97, 0)];
        quantities.extend((seq % 1_000 == 1).then(|| KnownQuantity::BODY_TEMPERATURE.measured(366, -1)));
        let taken = SampleTime { since_boot_ms: seq, wall: Some(UnixMillis(NOON + seq / 2 * 1_000)) };
        Sample { seq: Seq(seq), boot: BootId(1), taken, simulated: true, quantities }
    };
    let samples: Vec<_> = numbers.map(sample).collect();
    let written = api.ward.store().write(move |ledger| {
        samples.chunks(50).try_for_each(|some| {
            let batch = VitalsBatch { previous: [0; 32], samples: some.to_vec() };
            ledger.append_vitals(device, &batch, None, UnixMillis(NOON)).map(drop)
        })
    });
    written.await.unwrap();
}

#[tokio::test]
async fn paging_is_stable_while_samples_arrive_and_are_archived() {
    let folder = tempfile::tempdir().unwrap();
    let api = ward(folder.path()).await;
    let (device, nurse) = (worn(&api).await, FhirClient::new(&api, "nurse").await);
    send(&api, device, 1..21).await;
    for second in [3, 3, 7] {
        let observation = Observation { temperature: Some(37.0), ..Observation::default() };
        let (patient, at) = ("P001".parse().unwrap(), UnixMillis(NOON + second * 1_000));
        let observed =
            ObservationRecord { patient, at, by: "Ann".into(), observation, score: None, withdrawn_by: None };
        api.ward.store().write(move |ledger| ledger.keep_observed(&observed)).await.unwrap();
    }
    let whole = nurse.all("Observation?patient=P001", async || {}).await;
    assert_eq!(whole.len(), 20 * 2 + 1 + 3 * 2);
    for count in [1, 2, 5] {
        assert_eq!(nurse.all(&format!("Observation?patient=P001&_count={count}"), async || {}).await, whole);
    }
    let mut next = 21;
    let meanwhile = async || {
        send(&api, device, next..next + 2).await;
        next += 2;
        while next % 3 == 0 && api.ward.store().keep_up(UnixMillis(NOON), true).await.unwrap() {}
    };
    assert_eq!(nurse.all("Observation?subject=Patient/P001&_count=7", meanwhile).await, whole);
    for one in &whole {
        assert_eq!(nurse.get(&format!("Observation/{}", one["id"].as_str().unwrap())).await.1, *one);
    }
    send(&api, device, next..4_000).await;
    for (search, count) in [
        ("code=http://loinc.org%7C8310-5", 4 + 3),
        ("code=8310-5&device:missing=true", 3),
        ("code=NEWS2", 3),
        ("code=8867-4,2708-6&date=2026-12-21T12:00:03Z&_count=3", 4),
        ("category=vital-signs&date=gt2026-12-21T13:00:03%2B01:00&date=lt2026-12-21T12:00:06Z&_count=3", 8),
        ("code=urn:other%7C8867-4", 0),
        ("patient=P002", 0),
    ] {
        assert_eq!(
            nurse.all(&format!("Observation?patient=P001&{search}"), async || {}).await.len(),
            count,
            "{search}"
        );
    }
}

#[tokio::test]
async fn audit_events_need_permission_and_erased_patients_return_410() {
    let folder = tempfile::tempdir().unwrap();
    let api = ward(folder.path()).await;
    for _ in 0..4 {
        execute_as_owner(&api, json!({ "verb": "admit", "person": { "name": "B" } })).await;
    }
    for (role, patient, journal) in
        [("nurse", 200, 403), ("doctor", 200, 403), ("technician", 200, 403), ("scorer", 401, 401)]
    {
        let program = FhirClient::new(&api, role).await;
        assert_eq!(
            [program.get("Patient/P001").await.0, program.get("AuditEvent/1").await.0],
            [patient, journal],
            "{role}"
        );
    }
    let program = FhirClient::new(&api, "administrator").await;
    assert_eq!(program.all("Patient?_count=2", async || {}).await.len(), 5);
    execute_as_owner(&api, json!({ "verb": "discharge", "patient": "P002" })).await;
    assert_eq!(program.get("Patient/P002").await.1["active"], false);
    execute_as_owner(&api, json!({ "verb": "erase", "patient": "P002", "confirmed": true })).await;
    for path in
        ["Patient/P002", "Observation?patient=P002", "Observation/P002.s1-1-0", "Communication?patient=P002"]
    {
        assert_eq!(program.get(path).await.0, 410, "{path}");
    }
    let rows = program.all("AuditEvent?_count=3", async || {}).await;
    assert_eq!(rows[0]["id"], rows.len().to_string());
    let read = program.all("AuditEvent?patient=P004&type=read&_count=1", async || {}).await;
    assert_eq!(read.len(), 1, "listing a patient is audited as a read");
    let erased = program.all("AuditEvent?patient=P002&type=patient_erased&date=ge2020", async || {}).await;
    assert_eq!((erased.len(), &erased[0]["agent"][0]["who"]["display"]), (1, &json!("a test")));
}

#[tokio::test]
async fn fhir_returns_standard_statuses_and_honours_etags() {
    let folder = tempfile::tempdir().unwrap();
    let api = ward(folder.path()).await;
    let (nurse, stranger) =
        (FhirClient::new(&api, "nurse").await, FhirClient(Arc::clone(&api), "Bearer x".into()));
    assert_eq!([stranger.get("metadata").await.0, stranger.get("Patient").await.0], [200, 401]);
    let (_, lenient) = nurse.get("Device?colour=red&_count=5").await;
    assert_eq!(lenient["link"][0]["url"], format!("https://{HERE}/fhir/Device?_count=5"));
    let any = ["accept", "*/*"];
    for (method, path, header, status) in [
        (Method::GET, "Patient?name=A", any, 400),
        (Method::GET, "Device?colour=red", ["prefer", "handling=strict"], 400),
        (Method::GET, "Patient", ["accept", "application/fhir+xml"], 406),
        (Method::GET, "Patient", ["host", "elsewhere.example"], 421),
        (Method::PUT, "Patient/P001", any, 405),
        (Method::GET, "", any, 404),
        (Method::GET, "Encounter", any, 404),
        (Method::GET, "Patient/P009", any, 404),
        (Method::GET, "Patient/P001/_history/1", any, 404),
        (Method::GET, "Observation/nothing", any, 404),
        (Method::GET, "Observation/P001.s3w5e11264sgsf-3w5e11264sgsf-3w5e11264sgsf", any, 404),
        (Method::GET, "Observation", any, 400),
        (Method::GET, "Observation?patient=P009", any, 200),
        (Method::GET, "Observation?patient=P001&code:text=1", any, 400),
        (Method::GET, "Observation?patient=P001&_page=x", any, 400),
        (Method::GET, "Observation?patient=P001&_count=-1", any, 400),
        (Method::GET, "Communication?patient=P001&sent=ge9999", any, 200),
    ] {
        assert_eq!(nurse.send(method, path, header, "").await.0, status, "{path}");
    }
    let (_, _, posted) = nurse.send(Method::POST, "Patient/_search", any, "identifier=P001").await;
    assert_eq!(posted["entry"][0]["resource"]["id"], "P001");
    let (_, headers, _) = nurse.send(Method::GET, "Patient/P001", any, "").await;
    let again =
        || nurse.send(Method::GET, "Patient/P001", ["if-none-match", headers["etag"].to_str().unwrap()], "");
    assert_eq!(again().await.0, 304);
    execute_as_owner(&api, json!({ "verb": "edit_patient", "patient": "P001", "person": { "name": "C" } }))
        .await;
    assert_eq!(again().await.0, 200);
}

#[tokio::test]
async fn device_resource_hides_an_inaccessible_patient() {
    let folder = tempfile::tempdir().unwrap();
    let api = ward(folder.path()).await;
    let (path, nurse) = (format!("Device/{}", worn(&api).await), FhirClient::new(&api, "nurse").await);
    assert_eq!(nurse.get(&path).await.1["patient"]["reference"], "Patient/P001");
    execute_as_owner(&api, json!({ "verb": "grant_access", "name": "doctor", "patient": "P001" })).await;
    let (status, device) = nurse.get(&path).await;
    assert!(status == 200 && device["patient"].is_null(), "{device}");
    assert_eq!(nurse.get("Observation/P001.s1-1-0").await.0, 403);
}
