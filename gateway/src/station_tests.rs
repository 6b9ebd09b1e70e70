//! Provisioning tests against a full gateway with a controllable clock and in-memory devices.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use crypto::identity::SigningKey;
use gateway_ingest::station::{MAX_WRONG_CODES, MINUTE, Station, Target};
use gateway_model::{actor::Actor, view::ProvisioningAction};
use gateway_ward::{Ward, provisioning::ProvisioningPlan};
use host::{
    Clock,
    clock::{SystemTimeSource, TimeSource},
    entropy::system_rng,
};
use protocol::{
    id::{ClientId, KeyId},
    time::UnixMillis,
};
use provision::{
    certificate::{Authority, Status},
    configuration::Configuration,
    device::{Action, Provisioner, Push},
    failure::Failure,
    manifest::Manifest,
    state::State,
    token::Scan,
};
use rustls::CertificateError;
use tempfile::TempDir;
use tokio::{net::TcpListener, sync::mpsc, task::JoinSet};

use crate::{
    app::Gateway,
    config::Config,
    simulated_device::{log_in, mock_config, wearable},
};

const DAY: u64 = 86_400;

/// The system clock plus an adjustable offset in seconds.
#[derive(Debug, Default)]
struct OffsetClock(AtomicU64);

impl TimeSource for OffsetClock {
    fn age(&self) -> Duration {
        SystemTimeSource.age() + Duration::from_secs(self.0.load(Ordering::SeqCst))
    }

    fn wall(&self) -> UnixMillis {
        SystemTimeSource.wall() + Duration::from_secs(self.0.load(Ordering::SeqCst))
    }
}

struct Harness {
    gateway: Gateway,
    station: Arc<Station>,
    ahead: &'static OffsetClock,
    config: Config,
    folder: TempDir,
}

type Device = (Provisioner, mpsc::Receiver<Push>);

fn test_actor() -> Actor {
    Actor::program("a test")
}

async fn scanned((device, _): &Device) -> Target {
    // Ignore the error if the device already shows a code.
    device.act(Action::Start).await.ok();
    let mut view = device.view();
    while view.qr_code_data.is_none() {
        view = device.changed(&view).await;
    }
    Scan::parse(&view.qr_code_data.unwrap()).unwrap().into()
}

impl Harness {
    async fn new() -> Self {
        let folder = TempDir::new().unwrap();
        let wearable_listen = prerequisites::own_address();
        let config = Config { code_lifetime: 5 * MINUTE, wearable_listen, ..mock_config(&folder).unwrap() };
        Self::start(config, folder, Box::leak(Box::default())).await
    }

    async fn start(mut config: Config, folder: TempDir, ahead: &'static OffsetClock) -> Self {
        let gateway = Gateway::start(&config, Clock::start_by(ahead)).await.unwrap();
        config.wearable_listen = gateway.facts().wearables;
        let station = Station::new(Arc::clone(gateway.ward()), gateway.facts().clone());
        Self { gateway, station, ahead, config, folder }
    }

    async fn restarted(self) -> Self {
        self.gateway.stop().await;
        Self::start(self.config, self.folder, self.ahead).await
    }

    fn ward(&self) -> &Ward {
        self.gateway.ward()
    }

    fn advance_clock(&self, seconds: u64) {
        self.ahead.0.fetch_add(seconds, Ordering::SeqCst);
    }

    fn device(&self, serial: &str) -> Device {
        wearable(serial, Clock::start_by(self.ahead)).unwrap()
    }

    /// Simulates a device that receives its configuration and passes the connection test.
    async fn pass_connection_test(&self, (device, pushes): &mut Device) -> Configuration {
        let push = pushes.recv().await.unwrap();
        let configuration = push.configuration.clone();
        log_in(push, Clock::start_by(self.ahead)).await.unwrap();
        device.passed(&configuration);
        configuration
    }

    async fn provision(&self, device: &mut Device, plan: Option<ProvisioningPlan>) -> Configuration {
        let (target, by) = (scanned(device).await, test_actor());
        let station = async { self.station.provision(target, plan, &by).await.unwrap() };
        let (view, configuration) = tokio::join!(station, Box::pin(self.pass_connection_test(device)));
        assert_eq!((view.state, view.actions), (State::Provisioned, vec![ProvisioningAction::Start]));
        configuration
    }

    async fn refusal(&self, target: Target, plan: Option<ProvisioningPlan>) -> &'static str {
        self.station.provision(target, plan, &test_actor()).await.unwrap_err().kind().as_str()
    }

    /// Runs a query directly on the encrypted database, as an auditor would.
    fn audit(&self, sql: &str) -> Vec<String> {
        let key = gateway_store::keyfile::obtain(self.gateway.data_dir()).unwrap().key;
        let db =
            rusqlite::Connection::open(self.config.data_dir.join(gateway_model::settings::DATABASE)).unwrap();
        db.execute_batch(&format!("PRAGMA key = \"x'{}'\"", hex::encode(key.expose()))).unwrap();
        db.prepare(sql).unwrap().query_map([], |row| row.get(0)).unwrap().map(Result::unwrap).collect()
    }
}

fn new_bed() -> Option<ProvisioningPlan> {
    Some(ProvisioningPlan::default())
}

#[tokio::test(flavor = "multi_thread")]
async fn audit_views_list_all_nine_events_without_the_code() {
    let bench = Harness::new().await;
    let mut device = bench.device("W1");
    let code = scanned(&device).await.shown.code.to_string();
    bench.provision(&mut device, new_bed()).await;
    bench.station.reprovision("W1", ProvisioningPlan::default(), true, &test_actor()).await.unwrap();
    bench.station.cancel(&test_actor()).await.unwrap();
    let nine = "provisioning_mode_entered 1,pairing_code_generated 1,pairing_code_validated 1,configuration_received 1,\
                configuration_applied 1,connection_tested 1,provisioning_completed 1,reprovisioning_started 1,provisioning_failed 0";
    for view in ["provisioning_events", "security_audit_log"] {
        let columns = bench.audit(&format!("SELECT name FROM pragma_table_info('{view}')")).join(" ");
        assert_eq!(
            columns,
            "id timestamp event_type device_id pairing_code success error_message configuration_hash"
        );
        let rows = bench.audit(&format!(
            "SELECT event_type || ' ' || success FROM {view} WHERE event_type != 'pairing_enrolled'"
        ));
        assert_eq!(rows.join(","), nine);
    }
    let hashes =
        bench.audit("SELECT DISTINCT pairing_code FROM provisioning_events WHERE pairing_code IS NOT NULL");
    assert_eq!(hashes.concat().len(), 64);
    let kept = bench
        .audit("SELECT happening FROM journal UNION ALL SELECT coalesce(password, '') FROM offers")
        .concat();
    assert!(!kept.replace('-', "").contains(&code[4..].replace('-', "")));
}

#[tokio::test(flavor = "multi_thread")]
async fn code_requires_a_start_and_expires_by_gateway_lifetime() {
    let bench = Harness::new().await;
    let device = bench.device("W1");
    assert_eq!(bench.station.view(&test_actor()).actions, [ProvisioningAction::Start]);
    assert_eq!(bench.refusal(scanned(&device).await, None).await, "not_started");
    let started = bench.station.start(ProvisioningPlan::default(), &test_actor()).await.unwrap();
    assert_eq!(
        started.actions,
        [ProvisioningAction::Scan, ProvisioningAction::Enter, ProvisioningAction::Cancel]
    );
    bench.advance_clock(300);
    assert_eq!(bench.refusal(scanned(&device).await, None).await, "not_started");
    assert_eq!(
        bench.refusal(scanned(&device).await, new_bed()).await,
        "pairing_code_expired",
        "the gateway's lifetime applies, although the device allows 5 more minutes"
    );
    assert_eq!(bench.station.retry(&test_actor()).await.unwrap_err().kind().as_str(), "not_now");
    assert_eq!(
        bench.ward().admissions().people(true).await.unwrap().len(),
        0,
        "a failed attempt admits no patient"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_use_of_one_code_succeeds_once() {
    let bench = Harness::new().await;
    let mut device = bench.device("W1");
    let target = scanned(&device).await;
    let all: JoinSet<_> = (0..50)
        .map(|n| {
            let (station, target) = (Arc::clone(&bench.station), target.clone());
            async move {
                station
                    .provision(target, new_bed(), &Actor::program(&format!("t{n}")))
                    .await
                    .err()
                    .map(|error| error.kind().as_str())
            }
        })
        .collect();
    bench.pass_connection_test(&mut device).await;
    assert_eq!(all.join_all().await.into_iter().flatten().collect::<Vec<_>>(), ["invalid_pairing_code"; 49]);
    assert_eq!(bench.ward().provisioning().devices().await.unwrap().len(), 1);
    for _ in 0..MAX_WRONG_CODES {
        assert_eq!(bench.refusal(target.clone(), new_bed()).await, "invalid_pairing_code");
    }
    assert_eq!(bench.refusal(target, new_bed()).await, "locked");
    bench.advance_clock(60);
    let second = bench.provision(&mut bench.device("W2"), new_bed()).await;
    assert_eq!(second.bed_id, "P002", "an occupied bed is never reused");
}

#[tokio::test(flavor = "multi_thread")]
async fn broken_connection_gets_three_attempts_then_manual_retry() {
    let bench = Harness::new().await;
    let mut device = bench.device("W1");
    let (target, line) = (scanned(&device).await, TcpListener::bind("127.0.0.1:0").await.unwrap());
    let (real, address) = (target.address.unwrap(), line.local_addr().ok());
    tokio::spawn(async move {
        for _ in 0..3 {
            drop(line.accept().await);
        }
        let (mut from, _) = line.accept().await.unwrap();
        tokio::io::copy_bidirectional(&mut from, &mut tokio::net::TcpStream::connect(real).await.unwrap())
            .await
    });
    assert_eq!(bench.refusal(Target { address, ..target }, new_bed()).await, "network_error");
    let (view, by) = (bench.station.view(&test_actor()), test_actor());
    assert_eq!(
        (view.state, view.attempts, view.error),
        (State::Error, 3, Some(Failure::Network.to_string()))
    );
    assert_eq!(
        view.actions,
        [ProvisioningAction::Start, ProvisioningAction::Retry, ProvisioningAction::Cancel]
    );
    bench.advance_clock(120);
    let retried = async { bench.station.retry(&by).await.unwrap() };
    assert_eq!(tokio::join!(retried, bench.pass_connection_test(&mut device)).0.attempts, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn provisioning_completes_across_a_gateway_restart() {
    let bench = Harness::new().await;
    let mut device = bench.device("W1");
    let (station, target) = (Arc::clone(&bench.station), scanned(&device).await);
    let selector = target.shown.code.selector;
    tokio::spawn(async move { station.provision(target, new_bed(), &test_actor()).await });
    let push = device.1.recv().await.unwrap();
    assert_eq!(bench.station.view(&test_actor()).actions, []);
    assert!(
        bench.ward().sessions().spend_guess(selector).await.is_err(),
        "a provisioning code cannot be used for pairing"
    );
    let bench = bench.restarted().await;
    bench.ward().provisioning().verify_certificate(&push.configuration.client_certificate).unwrap();
    log_in(push, Clock::start()).await.unwrap();
    assert_eq!(
        bench.audit("SELECT event_type FROM provisioning_events").last().unwrap(),
        "provisioning_completed"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn cancel_invalidates_a_configuration_that_failed_its_test() {
    let bench = Harness::new().await;
    let mut device = bench.device("W1");
    let target = scanned(&device).await;
    let fails =
        async { device.1.recv().await.inspect(|_| device.0.failed(Failure::ConnectionTest)).unwrap() };
    let (refusal, push) = tokio::join!(bench.refusal(target, new_bed()), fails);
    assert_eq!(refusal, "connection_test_failed");
    assert_eq!(
        bench.audit("SELECT event_type FROM provisioning_events WHERE NOT success"),
        ["connection_tested", "provisioning_failed"]
    );
    bench.station.cancel(&test_actor()).await.unwrap();
    assert!(log_in(push, Clock::start()).await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn reprovisioning_checks_the_device_and_revokes_its_certificate() {
    let bench = Harness::new().await;
    let (mut device, other) = (bench.device("W1"), bench.device("W2"));
    bench.advance_clock(DAY);
    let old = bench.provision(&mut device, new_bed()).await;
    // Set the clock back, as if it had been a day ahead.
    bench.ahead.0.store(0, Ordering::SeqCst);
    assert_eq!(bench.refusal(scanned(&device).await, new_bed()).await, "already_paired");
    assert_eq!(
        bench
            .station
            .reprovision("w1", ProvisioningPlan::default(), false, &test_actor())
            .await
            .unwrap_err()
            .kind()
            .as_str(),
        "unconfirmed"
    );
    assert_eq!(
        bench
            .station
            .reprovision("w1", ProvisioningPlan::default(), true, &test_actor())
            .await
            .unwrap()
            .state,
        State::Reprovisioning
    );
    assert_eq!(bench.refusal(scanned(&other).await, None).await, "other_device");
    bench.ward().provisioning().verify_certificate(&old.client_certificate).unwrap();
    let named_again = ProvisioningPlan { patient: "P001".parse().ok(), ..ProvisioningPlan::default() };
    let new = bench.provision(&mut device, Some(named_again)).await;
    assert!(new.bed_id == old.bed_id && new.timestamp > old.timestamp);
    assert_eq!(
        bench.ward().provisioning().verify_certificate(&old.client_certificate),
        Err(CertificateError::Revoked.into())
    );
    bench.ward().provisioning().reset_device("W1", true, &test_actor()).await.unwrap();
    assert_eq!(
        bench.ward().provisioning().verify_certificate(&new.client_certificate),
        Err(CertificateError::Revoked.into())
    );
    assert_eq!(
        bench.restarted().await.ward().provisioning().verify_certificate(&new.client_certificate),
        Err(CertificateError::Revoked.into())
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn certificate_has_30_day_warning_and_90_day_grace() {
    let mut bench = Harness::new().await;
    let own = bench.provision(&mut bench.device("W1"), new_bed()).await.certificate().unwrap();
    for (day, status) in [
        (334, Status::Valid),
        (335, Status::Expiring),
        (366, Status::Grace),
        (454, Status::Grace),
        (456, Status::Expired),
    ] {
        bench.ahead.0.store(day * DAY, Ordering::SeqCst);
        bench = bench.restarted().await;
        assert_eq!(bench.ward().provisioning().certificates().await.unwrap()[0].status, status);
        let is_let_in =
            bench.ward().provisioning().require_certificate(&own.client, own.login, None).await.is_ok();
        assert_eq!(
            [is_let_in, bench.ward().provisioning().verify_certificate(&own.der).is_ok()],
            [status != Status::Expired; 2],
            "day {day}"
        );
        let mut client = gateway_console::client::Client::connect(&bench.config.data_dir).await.unwrap();
        let reported: gateway_model::view::Status =
            client.ask(&gateway_model::request::Request::Status {}).await.unwrap();
        assert_eq!(
            reported.worries.concat().contains("gateway cert list"),
            status != Status::Valid,
            "day {day}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn foreign_and_self_signed_certificates_are_rejected() {
    let bench = Harness::new().await;
    let key = SigningKey::generate(&mut system_rng());
    // A foreign CA that uses the same name as this gateway's.
    let other = Authority::new(bench.ward().identity().gateway, &key).unwrap();
    let (client, now) = ("P001".parse().unwrap(), bench.ward().now().wall);
    let foreign = other
        .issue(&client, KeyId::from_bytes([1; 16]), &key.verifying_key(), now, &mut system_rng())
        .unwrap();
    assert_eq!(
        bench.ward().provisioning().verify_certificate(&foreign.der),
        Err(CertificateError::BadSignature.into())
    );
    let self_signed = rcgen::generate_simple_self_signed(["P001".to_owned()]).unwrap().cert;
    assert_eq!(
        bench.ward().provisioning().verify_certificate(self_signed.der()),
        Err(CertificateError::UnknownIssuer.into())
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn serial_number_must_match_the_manifest_and_csv_row() {
    let bench = Harness::new().await;
    let (mut made, impostor) = (bench.device("SN-1"), bench.device("sn-1"));
    let Some(ClientId::Wearable(device)) = scanned(&made).await.shown.claims.unwrap().identity.id else {
        panic!()
    };
    let manifest = Manifest {
        serial: "SN-1".parse().unwrap(),
        device,
        hardware: "x".parse().unwrap(),
        made: UnixMillis(0),
        simulated: true,
    };
    let wrong = Manifest { device: protocol::id::DeviceId::from_bytes([1; 16]), ..manifest.clone() };
    bench.ward().provisioning().import_manifest(wrong, false, &test_actor()).await.unwrap();
    assert!(
        bench.ward().provisioning().import_manifest(manifest.clone(), false, &test_actor()).await.is_err()
    );
    bench.ward().provisioning().import_manifest(manifest, true, &test_actor()).await.unwrap();
    let states = async || {
        bench
            .ward()
            .provisioning()
            .devices()
            .await
            .unwrap()
            .iter()
            .map(|device| device.state)
            .collect::<Vec<_>>()
    };
    assert_eq!(states().await, [State::NotProvisioned]);
    assert_eq!(bench.refusal(scanned(&impostor).await, new_bed()).await, "other_device");
    assert_eq!(
        bench.refusal(Target { serial: Some("SN-2".into()), ..scanned(&made).await }, new_bed()).await,
        "other_device"
    );
    bench.provision(&mut made, new_bed()).await;
    assert_eq!(states().await, [State::Provisioned]);
}

#[tokio::test(flavor = "multi_thread")]
async fn pending_assignment_is_not_reused_for_another_device() {
    let bench = Harness::new().await;
    let plan_for = |id: &str| ProvisioningPlan { patient: id.parse().ok(), ..ProvisioningPlan::default() };
    let (first, next) = (bench.device("W1"), bench.device("W2"));
    assert_eq!(bench.refusal(scanned(&first).await, Some(plan_for("P001"))).await, "unknown");
    assert_eq!(
        bench.refusal(scanned(&next).await, None).await,
        "not_started",
        "the next device does not inherit the assignment"
    );
    assert_eq!(
        bench.refusal(scanned(&first).await, new_bed()).await,
        "not_started",
        "the device was meant for P001"
    );
    bench.station.start(plan_for("P001"), &test_actor()).await.unwrap();
    assert_eq!(bench.refusal(scanned(&first).await, None).await, "unknown");
    assert_eq!(
        bench.station.start(plan_for("P002"), &test_actor()).await.unwrap_err().kind().as_str(),
        "not_now",
        "a second window cannot replace the pending assignment"
    );
    bench.advance_clock(300);
    assert_eq!(
        bench.refusal(scanned(&next).await, new_bed()).await,
        "not_started",
        "the next device does not go to a new bed either"
    );
    bench.station.cancel(&test_actor()).await.unwrap();
    bench.provision(&mut bench.device("W3"), new_bed()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn late_device_is_accepted_only_until_the_next_job_starts() {
    let bench = Harness::new().await;
    let failed = async |serial| {
        let mut device = bench.device(serial);
        let target = scanned(&device).await;
        let fails =
            async { device.1.recv().await.inspect(|_| device.0.failed(Failure::ConnectionTest)).unwrap() };
        tokio::join!(bench.refusal(target, new_bed()), fails).1
    };
    let (first, second) = (failed("W1").await, failed("W2").await);
    assert!(log_in(first, Clock::start()).await.is_err());
    log_in(second, Clock::start()).await.unwrap();
    assert_eq!(bench.station.cancel(&test_actor()).await.unwrap().state, State::Provisioned);
}
