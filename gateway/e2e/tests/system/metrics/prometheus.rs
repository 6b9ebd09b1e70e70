//! Checks the files in `deploy/` with promtool and a real Prometheus server.

use std::{fs, time::Duration};

use hospital::Vitals;
use serde_json::Value;

use super::{Page, address, get, later, open, port::TOKEN};
use crate::support::{
    Program, TestHost,
    hospital::{Device, vitals},
    program::WAIT_TIMEOUT,
};

const DEPLOY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy");
const POLL: Duration = Duration::from_millis(100);

fn is_installed() -> bool {
    ["prometheus", "promtool"]
        .iter()
        .all(|name| prerequisites::program(name, "apt install prometheus").is_some())
}

fn shipped(file: &str) -> String {
    fs::read_to_string(format!("{DEPLOY}/{file}")).unwrap()
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

struct Prometheus {
    _process: Program,
    address: String,
}

impl Prometheus {
    /// Starts Prometheus with the shipped configuration, changed to use shorter intervals and the token.
    fn start(spot: &TestHost, gateway: &str) -> Self {
        let settings = shipped("prometheus/prometheus.yml")
            .replace("127.0.0.1:8000", gateway)
            // The scrape interval is also the scrape timeout, so it cannot be much shorter.
            .replace("scrape_interval: 5s", "scrape_interval: 2s")
            .replace(": 5s", ": 500ms")
            .replace("# authorization", "authorization");
        fs::write(spot.path().join("prometheus.yml"), settings).unwrap();
        fs::write(spot.path().join("alert.rules.yml"), shipped("prometheus/alert.rules.yml")).unwrap();
        let line = "exec prometheus --config.file=prometheus.yml --storage.tsdb.path=data --web.listen-address=127.0.0.1:0 --log.format=json 2>&1";
        let mut command = spot.command("sh", &["-c", line]);
        command.current_dir(spot.path());
        let process = Program::start(command, None);
        let wait_for_log = |start| {
            process.wait_for(start, |line| line["msg"].as_str().is_some_and(|text| text.starts_with(start)))
        };
        let address = wait_for_log("Listening on")["address"].as_str().unwrap().into();
        wait_for_log("Server is ready");
        Self { _process: process, address }
    }

    fn api(&self, path: &str) -> Value {
        let (status, body) = get(&self.address, &format!("/api/v1/{path}"));
        assert_eq!(status, 200, "{body}");
        serde_json::from_str::<Value>(&body).unwrap()["data"].take()
    }

    /// Polls Prometheus until the query returns a value other than NaN.
    #[track_caller]
    #[expect(
        clippy::disallowed_methods,
        reason = "Prometheus does not signal a scrape, so it must be polled"
    )]
    fn wait_for_result(&self, query: &str) {
        let escaped = query.bytes().map(|byte| format!("%{byte:02x}")).collect::<Vec<_>>().concat();
        for _ in 0..WAIT_TIMEOUT.as_millis() / POLL.as_millis() {
            if list(&self.api(&format!("query?query={escaped}"))["result"])
                .any(|one| one["value"][1] != "NaN")
            {
                return;
            }
            std::thread::sleep(POLL);
        }
        panic!("{query} finds nothing; {}", self.api("targets"));
    }
}

/// Returns the queries of the dashboard's panels and variables, with every variable set to "All".
fn dashboard_queries() -> Vec<String> {
    let dashboard: Value = serde_json::from_str(&shipped("grafana/vitalward.json")).unwrap();
    let variables = || list(&dashboard["templating"]["list"]).filter(|variable| variable["type"] == "query");
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let choices = variables().map(|variable| {
        let query = text(&variable["query"]);
        let (series, label) =
            query.strip_prefix("label_values(").unwrap().trim_end_matches(')').rsplit_once(", ").unwrap();
        format!("{series} and {{{label}!=\"\"}}")
    });
    let panels = list(&dashboard["panels"])
        .flat_map(|panel| list(&panel["targets"]))
        .map(|target| text(&target["expr"]));
    let fill = |query: String, variable: &Value| {
        query.replace(&format!("${}", text(&variable["name"])), &text(&variable["allValue"]))
    };
    panels
        .chain(choices)
        .map(|query| variables().fold(query.replace("$__rate_interval", "5m"), fill))
        .collect()
}

#[test]
fn promtool_accepts_configuration_and_rule_tests() {
    if !is_installed() {
        return;
    }
    for [command, what, file] in [
        ["check", "config", "prometheus.yml"],
        ["check", "rules", "alert.rules.yml"],
        ["test", "rules", "alert.rules.test.yml"],
    ] {
        TestHost::new()
            .run("promtool", &[command, what, &format!("{DEPLOY}/prometheus/{file}")])
            .assert_exit(0, &[]);
    }
    let tests = shipped("prometheus/alert.rules.test.yml");
    for name in
        shipped("prometheus/alert.rules.yml").lines().filter_map(|line| line.trim().strip_prefix("- alert: "))
    {
        assert!(tests.contains(&format!("alertname: {name}\n")), "{name} has no test");
    }
}

#[test]
fn promtool_flags_only_the_established_hospital_metric_names() {
    let device = Device::new(1);
    let Some((hospital, _clock)) = is_installed().then(|| open(&[&device], "")).flatten() else { return };
    hospital.publish_and_expect_dropped("auth_failed", Device::new(1).sealed(&vitals(1)));
    hospital.publish_and_expect_stored("patient_1", device.sealed(&vitals(25)));
    let check = hospital.ward.spot.command("promtool", &["check", "metrics"]);
    let output = Program::start(check, Some(&Page::of(&hospital.ward).0)).end();
    let units = ["decryption", "end_to_end", "mqtt_receive", "processing"]
        .map(|name| format!("{name}_latency_ms metric names should not contain abbreviated units\n"));
    assert_eq!(
        output.err,
        units.concat()
            + "wbc_count non-histogram and non-summary metrics should not have \"_count\" suffix\n"
    );
}

#[test]
fn every_rule_triggers_and_every_dashboard_query_has_data() {
    let (spot, devices) = (TestHost::new(), [1, 2, 3].map(Device::new));
    let token = spot.path().join("metrics-token.txt");
    fs::write(&token, TOKEN).unwrap();
    let opened =
        is_installed().then(|| open(&devices.each_ref(), &format!("token_file = '{}'", token.display())));
    let Some((mut hospital, clock)) = opened.flatten() else { return };
    let prometheus = Prometheus::start(&spot, &address(&hospital.ward));
    for device in &devices {
        hospital.publish_and_expect_stored(device.bed.patient.as_str(), device.sealed(&vitals(70)));
    }
    prometheus.wait_for_result("count(heart_rate_bpm == 70) == 3");
    prometheus.wait_for_result(r#"absent(ALERTS{cause!="no_backup"})"#);

    // Patient 1 has low values, patient 2 has high values and no oximeter, and patient 3 stops sending.
    clock.set(0, 300);
    let (mut low, mut high) = (later(300, Vitals { simulated: true, ..vitals(25) }), later(300, vitals(130)));
    low.values[1..6].copy_from_slice(&[85.0, 80.0, 50.0, 8.0, 25.0].map(Some));
    high.values[1..6].copy_from_slice(&[None, Some(150.0), Some(100.0), Some(30.0), Some(50.0)]);
    hospital.publish_and_expect_stored("patient_1", devices[0].sealed(&low));
    hospital.publish_and_expect_stored("patient_2", devices[1].sealed(&high));
    hospital.publish_and_expect_dropped("auth_failed", Device::new(1).sealed(&vitals(1)));
    hospital.broker.kill();
    prometheus
        .wait_for_result(r#"heart_rate_bpm == 25 and on () absent(heart_rate_bpm{patient="patient_3"})"#);
    prometheus.wait_for_result(
        r#"ALERTS{alertname="AnomalousHeartRate",patient="patient_1",simulated="SIMULATED"}"#,
    );
    prometheus.wait_for_result(r#"count(ALERTS{alertname=~"Anomalous.*"}) == 8"#);

    let queries = dashboard_queries();
    assert!(queries.len() > 30, "{queries:?}");
    for query in &queries {
        // Check each side of an `or` too, because a fallback to 0 would hide a misspelt metric.
        query.split(" or ").chain([query.as_str()]).for_each(|part| prometheus.wait_for_result(part));
    }
    let groups = prometheus.api("rules");
    let mut rules: Vec<_> =
        list(&groups["groups"]).flat_map(|group| list(&group["rules"])).map(|rule| &rule["name"]).collect();
    assert_eq!(rules.pop().unwrap(), "GatewayDown");
    assert_eq!(rules.pop().unwrap(), "SecondMachineBehind", "needs a replica, so only promtool tests it");
    for name in ["NotificationChannelDown", "AlarmUnanswered", "BackupOld"] {
        assert_eq!(rules.pop().unwrap(), name, "does not arise in this ward, so only promtool tests it");
    }
    rules.iter().for_each(|name| prometheus.wait_for_result(&format!("ALERTS{{alertname={name}}}")));
    hospital.ward.take_gateway().kill();
    prometheus.wait_for_result(r#"ALERTS{alertname="GatewayDown"} and on () absent(heart_rate_bpm)"#);
}
