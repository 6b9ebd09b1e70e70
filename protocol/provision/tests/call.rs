//! Provisioning tests: a scripted gateway connects over loopback to a device with a manual clock.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "test helpers may panic")]

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use crypto::identity::SigningKey;
use host::{Clock, clock::TimeSource, entropy::system_rng};
use protocol::{
    credential::GatewayIdentity,
    id::{ClientId, DeviceId, GatewayId, KeyId},
    time::UnixMillis,
};
use ratatui::{buffer::Buffer, layout::Rect, widgets::Widget};
use serde_json::Value;
use tokio::{net::TcpStream, sync::mpsc, task::JoinSet};
use vitalward_provision::{
    certificate::{Authority, requested_key, signing_request},
    configuration::Configuration,
    device::{Action, ActiveConfiguration, Flags, Provisioner, Push},
    failure::Failure,
    message::Identity,
    qr::Qr,
    state::State,
    station::{AuthenticatedDevice, Configured, PairingDetails, call},
    token::{BadScan, Claims, Scan},
};

const ID: ClientId = ClientId::Wearable(DeviceId::from_bytes([7; 16]));
/// The tests' start time, in March 2030.
const NOW: UnixMillis = UnixMillis(1_900_000_000_000);

#[derive(Debug, Default)]
struct ManualClock(AtomicU64);

impl TimeSource for ManualClock {
    fn age(&self) -> Duration {
        Duration::from_secs(self.0.load(Ordering::SeqCst))
    }

    fn wall(&self) -> UnixMillis {
        NOW + self.age()
    }
}

struct Device {
    own: Provisioner,
    pushes: mpsc::Receiver<Push>,
    time: &'static ManualClock,
}

impl Device {
    fn new(standing: Option<ActiveConfiguration>) -> Self {
        let time = &*Box::leak(Box::<ManualClock>::default());
        let identity = Identity { id: Some(ID), serial: "SN-1".parse().unwrap(), firmware: "1.2.3".into() };
        let flags = Flags { provision_listen: "127.0.0.1:0".parse().ok(), ..Flags::default() };
        let (own, pushes) =
            Provisioner::new(identity, "D001".parse().ok(), standing, flags, Clock::start_by(time));
        Self { own, pushes, time }
    }

    async fn showing() -> Self {
        let device = Self::new(None);
        device.own.act(Action::Start).await.unwrap();
        device
    }

    fn at(&self, second: u64) -> &Self {
        self.time.0.store(second, Ordering::SeqCst);
        self
    }

    fn scan(&self) -> PairingDetails {
        let scan = Scan::parse(&self.own.view().qr_code_data.unwrap()).unwrap();
        PairingDetails { code: scan.code(), claims: Some(scan.claims().clone()), is_fresh: true }
    }

    /// Waits for the current exchange to finish and returns the device's state.
    async fn settled(&self) -> State {
        let mut view = self.own.view();
        while view.provisioning_state.is_under_way() {
            view = self.own.changed(&view).await;
        }
        view.provisioning_state
    }

    /// Checks whether the device accepts these pairing details. Success consumes no attempt.
    async fn accepts(&self, shown: &PairingDetails) -> Result<(), Failure> {
        dial(shown).await?.refuse().await;
        self.settled().await;
        Ok(())
    }
}

async fn dial(shown: &PairingDetails) -> Result<AuthenticatedDevice, Failure> {
    Box::pin(call(shown.claims.as_ref().unwrap().address, shown)).await
}

fn key() -> SigningKey {
    SigningKey::generate(&mut system_rng())
}

/// The defect to inject into a pushed configuration.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Flaw {
    None,
    Doctor,
    Signer,
    Id,
    Url,
    Time,
    Authority,
    Key,
    Expired,
}

async fn push(shown: &PairingDetails, flaw: Flaw) -> Result<Configured, Failure> {
    let applicant = dial(shown).await?;
    let doctor = if flaw == Flaw::Doctor { "D002" } else { "D001" };
    let gateway = GatewayIdentity::generate(doctor.parse().unwrap(), [0; 32], &mut system_rng());
    let [authority, other] = [(); 2].map(|()| Authority::new(gateway.gateway, &key()).unwrap());
    let certified = if flaw == Flaw::Key { key().verifying_key() } else { applicant.key.clone() };
    let issued = if flaw == Flaw::Expired { UnixMillis(1_800_000_000_000) } else { NOW };
    let certificate =
        authority.issue(&ID, applicant.enrolment.login().key_id(), &certified, issued, &mut system_rng());
    let configuration = Configuration {
        server_url: if flaw == Flaw::Url { "tcp://\x1b[2J:1" } else { "tcp://127.0.0.1:7301" }.into(),
        ca_certificate: if flaw == Flaw::Authority { other } else { authority }.root().der().to_vec(),
        client_certificate: certificate.unwrap().der,
        device_id: if flaw == Flaw::Id { ClientId::Wearable(DeviceId::from_bytes([8; 16])) } else { ID },
        bed_id: "ICU-3B".into(),
        timestamp: if flaw == Flaw::Time { applicant.latest } else { NOW },
    };
    let grant = applicant.enrolment.grant(ID, &gateway, None, &mut system_rng()).unwrap();
    let signer = if flaw == Flaw::Signer { key() } else { gateway.alerts };
    applicant.configure(&grant, configuration.sign(&signer)).await
}

#[tokio::test]
async fn code_works_only_between_start_and_cancel() {
    let device = Device::new(None);
    assert_eq!(device.own.view().pairing_code, None);
    assert!(device.own.act(Action::Regenerate).await.is_err());
    device.own.act(Action::Start).await.unwrap();
    let first = device.scan();
    device.own.act(Action::Regenerate).await.unwrap();
    let second = device.scan();
    assert!(device.accepts(&first).await.is_err() && device.accepts(&second).await.is_ok());
    assert_eq!(device.own.act(Action::Cancel).await.unwrap().provisioning_state, State::NotProvisioned);
    assert!(device.accepts(&second).await.is_err());
}

#[tokio::test]
async fn token_signs_every_qr_code_field() {
    let text = Device::showing().await.own.view().qr_code_data.unwrap();
    let fields: serde_json::Map<String, Value> = serde_json::from_str(&text).unwrap();
    let mut names: Vec<_> = fields.keys().collect();
    names.sort();
    assert_eq!(
        names,
        [
            "deviceId",
            "deviceSerial",
            "expiresAt",
            "firmwareVersion",
            "ipAddress",
            "pairingCode",
            "pairingToken"
        ]
    );
    assert_eq!(fields["expiresAt"], "2030-03-17T17:56:40Z");
    for name in names {
        let (mut altered, was) = (fields.clone(), fields[name].as_str().unwrap());
        altered[name] = format!("{}{}", if was.starts_with('A') { 'B' } else { 'A' }, &was[1..]).into();
        assert_eq!(Scan::parse(&Value::from(altered).to_string()), Err(BadScan::Forged), "{name}");
    }
    assert_eq!(Scan::parse("VITALWARD:1:SN-1:00"), Err(BadScan::Other));
}

#[tokio::test]
async fn code_expires_after_ten_minutes() {
    let device = Device::showing().await;
    assert!(device.at(75).own.view().sentences()[0].ends_with("8:45 remaining"));
    let last = device.at(599).scan();
    assert_eq!(device.accepts(&last).await, Ok(()));
    assert!(device.at(600).accepts(&last).await.is_err());
    let view = device.own.view();
    assert_eq!((view.pairing_code, view.error_message), (None, Some(Failure::CodeExpired.to_string())));
    assert_eq!(device.own.act(Action::Regenerate).await.unwrap().expiration_time, 600);
}

#[tokio::test]
async fn qr_code_rotates_every_30_s_with_15_s_grace() {
    let device = Device::showing().await;
    let first = device.scan();
    assert_eq!(device.at(29).scan().claims, first.claims);
    let second = device.at(30).scan();
    assert!(second.claims != first.claims && second.code == first.code);
    assert_eq!(device.at(44).accepts(&first).await, Ok(()));
    assert_eq!(device.at(45).accepts(&first).await, Err(Failure::CodeExpired));
    assert_eq!(device.accepts(&second).await, Ok(()));
}

#[tokio::test]
async fn three_wrong_guesses_invalidate_the_code() {
    let device = Device::showing().await;
    let right = device.scan();
    let wrong =
        PairingDetails { code: format!("{}-222-222", right.code.selector).parse().unwrap(), ..right.clone() };
    for state in [State::ReadyToPair, State::ReadyToPair, State::Error] {
        assert_eq!(device.accepts(&wrong).await, Err(Failure::CodeInvalid));
        assert_eq!(device.settled().await, state);
    }
    assert_eq!(device.own.view().error_message, Some(Failure::CodeInvalid.to_string()));
    assert!(device.accepts(&right).await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn only_one_of_fifty_concurrent_gateways_succeeds() {
    let mut device = Device::showing().await;
    let _silent = TcpStream::connect(device.scan().claims.unwrap().address).await.unwrap();
    let stations = vec![device.scan(); 50].into_iter().map(async |shown| {
        Box::pin(push(&shown, Flaw::None)).await.map(|configured| tokio::spawn(configured.apply())).is_ok()
    });
    let stations: JoinSet<bool> = stations.collect();
    device.own.passed(&device.pushes.recv().await.unwrap().configuration);
    assert_eq!(stations.join_all().await.iter().filter(|won| **won).count(), 1);
    assert!(device.pushes.is_empty());
    assert_eq!(device.own.view().server_url.unwrap(), "tcp://127.0.0.1:7301");
}

#[tokio::test]
async fn key_that_differs_from_scanned_key_is_rejected() {
    // A man in the middle knows the code and copies the real device's identity, but has a different key.
    let middle = Device::showing().await;
    let own = middle.scan();
    let real = Claims { key: key().verifying_key().to_bytes(), ..own.claims.clone().unwrap() };
    assert_eq!(
        middle.accepts(&PairingDetails { claims: Some(real), ..own.clone() }).await,
        Err(Failure::CodeInvalid)
    );
    assert_eq!(middle.accepts(&own).await, Ok(()));
}

#[tokio::test]
async fn invalid_configuration_is_rejected_and_old_one_kept() {
    let flaws = [Flaw::Doctor, Flaw::Signer, Flaw::Id, Flaw::Url, Flaw::Time]
        .map(|flaw| (flaw, Failure::Configuration));
    let of_certificates =
        [Flaw::Authority, Flaw::Key, Flaw::Expired].map(|flaw| (flaw, Failure::Certificate));
    for (flaw, failure) in flaws.into_iter().chain(of_certificates) {
        let device = Device::new(Some(ActiveConfiguration {
            server_url: "tcp://old:1".into(),
            expires: None,
            timestamp: UnixMillis(9),
        }));
        device.own.act(Action::Start).await.unwrap();
        for state in [State::Reprovisioning, State::Reprovisioning, State::Error] {
            assert_eq!(Box::pin(push(&device.scan(), flaw)).await.unwrap_err(), failure, "{flaw:?}");
            assert_eq!(device.settled().await, state);
        }
        let view = device.own.view();
        assert_eq!(
            (view.error_message.unwrap(), view.server_url.unwrap()),
            (failure.to_string(), "tcp://old:1".into())
        );
        assert!(device.pushes.is_empty());
    }
}

#[tokio::test]
async fn gateway_can_retry_after_disconnecting_before_apply() {
    let mut device = Device::showing().await;
    let shown = device.scan();
    drop(dial(&shown).await.unwrap());
    assert_eq!(device.settled().await, State::ReadyToPair);
    drop(Box::pin(push(&shown, Flaw::None)).await.unwrap());
    assert_eq!((device.settled().await, device.pushes.len()), (State::ReadyToPair, 0));
    tokio::spawn(Box::pin(push(&shown, Flaw::None)).await.unwrap().apply());
    assert_eq!(device.pushes.recv().await.unwrap().configuration.bed_id, "ICU-3B");
    assert!(device.own.view().buttons().is_empty() && device.own.act(Action::Cancel).await.is_err());
}

#[test]
fn tampered_signing_request_is_rejected() {
    let key = key();
    let request = signing_request(&key).unwrap();
    assert_eq!(requested_key(&request), Ok(key.verifying_key()));
    let at = request.windows(32).position(|bytes| bytes == key.verifying_key().to_bytes()).unwrap();
    let swapped = [&request[..at], &self::key().verifying_key().to_bytes(), &request[at + 32..]].concat();
    assert_eq!(requested_key(&swapped), Err(Failure::Certificate));
}

#[tokio::test]
async fn screen_shows_whole_qr_code_or_required_size() {
    let view = Device::showing().await.own.view();
    let rows: Vec<String> = Qr::for_screen(view.qr_code_data.as_ref().unwrap()).unwrap().rows().collect();
    for (width, height, fits) in [(80, 44, true), (120, 40, true), (80, 24, false), (60, 60, false)] {
        let mut buffer = Buffer::empty(Rect::new(0, 0, width, height));
        view.render(buffer.area, &mut buffer);
        let screen: String = buffer.content.iter().map(|cell| cell.symbol()).collect();
        assert!(screen.contains(view.pairing_code.as_ref().unwrap()));
        assert_eq!(rows.iter().all(|row| screen.contains(row)), fits, "{width} x {height}");
        assert_eq!((screen.contains('█'), screen.contains("needs")), (fits, !fits));
    }
}

#[test]
fn no_certificate_is_issued_when_clock_reads_1970() {
    let authority = Authority::new(GatewayId::from_bytes([1; 16]), &key()).unwrap();
    let issued = authority.issue(
        &ID,
        KeyId::from_bytes([1; 16]),
        &key().verifying_key(),
        UnixMillis(9),
        &mut system_rng(),
    );
    assert_eq!(issued, Err(Failure::Certificate));
}
