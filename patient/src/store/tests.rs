//! Tests of the data directory: round trips, retention, invalid files and redaction of secrets.

use std::{os::unix::fs::PermissionsExt, time::Duration};

use crypto::{Secret, identity};
use host::entropy::system_rng;
use protocol::{
    alert::{Alert, Audience, Draft, Priority, Stage},
    credential::{ClientKind, LoginKey, Suite},
    id::{ClientId, GatewayId},
};

use super::*;

pub(crate) const NOW: UnixMillis = UnixMillis(1_800_000_000_000);

pub(crate) fn gateway_key() -> identity::SigningKey {
    identity::SigningKey::from_secret(&Secret::new([5; 32]))
}

pub(crate) fn alert(created: UnixMillis, number: u8, text: &str) -> Alert {
    let draft = Draft {
        id: AlertId::new(created, [number; 10]),
        sequence: u64::from(number),
        created,
        expires: created + Duration::from_secs(3_600),
        priority: Priority::High,
        audience: Audience::Ward,
        cancels: None,
        text: text.to_owned(),
    };
    draft.sign(&gateway_key()).unwrap()
}

pub(crate) fn stored_alert(created: UnixMillis, number: u8) -> StoredAlert {
    StoredAlert { alert: alert(created, number, "Fire"), seen: created, stage: Stage::Decrypted, read: None }
}

pub(crate) fn binding(patient: &str, doctor: &str) -> Binding {
    let mut rng = system_rng();
    let patient: PatientId = patient.parse().unwrap();
    let identity = ClientIdentity {
        id: ClientId::Patient(patient.clone()),
        login: LoginKey::generate(ClientKind::Patient, &mut rng).unwrap(),
        receipts: Some(identity::SigningKey::generate(&mut rng)),
    };
    let gateway = PinnedGateway {
        gateway: GatewayId::from_random([7; 16]),
        doctor: doctor.parse().unwrap(),
        login: LoginKey::generate(ClientKind::Patient, &mut rng).unwrap().verifying_key(),
        alerts: gateway_key().verifying_key(),
        tls_spki: [9; 32],
    };
    Binding {
        patient,
        identity: Arc::new(identity),
        gateway,
        former: Vec::new(),
        life: SignedIncarnation::default(),
        paired: NOW,
        certified: None,
    }
}

fn folder() -> (tempfile::TempDir, PathBuf) {
    let parent = tempfile::tempdir().unwrap();
    let path = parent.path().join("patient-P001");
    (parent, path)
}

fn ticket() -> Ticket {
    Ticket { token: [3; 16], suite: Suite::Patient, key: Secret::new([4; 32]) }
}

#[test]
fn binding_round_trips() {
    let (_parent, path) = folder();
    let binding = binding("P001", "D001");
    Store::open(&path).unwrap().keep_binding(&binding).unwrap();
    let store = Store::open(&path).unwrap();
    let found = store.binding().unwrap().unwrap();
    assert_eq!((found.patient, found.gateway, found.paired), (binding.patient, binding.gateway, NOW));
    assert_eq!(found.identity.login.to_secret(), binding.identity.login.to_secret());
    let receipts = |identity: &ClientIdentity| identity.receipts.as_ref().map(|key| key.to_secret());
    assert_eq!(receipts(&found.identity), receipts(&binding.identity));
    let mode = fs::metadata(path.join(IDENTITY)).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
}

#[test]
fn incarnation_is_stored_until_next_pairing() {
    let (_parent, path) = folder();
    let store = Store::open(&path).unwrap();
    let paired = binding("P001", "D001");
    store.keep_binding(&paired).unwrap();
    store.keep_ticket(&ticket(), NOW + ALERT_RETENTION).unwrap();
    let life = SignedIncarnation::sign(NOW, &gateway_key());
    store.update_binding(&Binding { life: life.clone(), ..paired.clone() }).unwrap();
    assert_eq!(store.binding().unwrap().unwrap().life, life);
    assert!(path.join(TICKET).exists());
    store.keep_binding(&paired).unwrap();
    assert_eq!(store.binding().unwrap().unwrap().life, SignedIncarnation::default());
}

#[test]
fn ticket_is_single_use_and_expires() {
    let (_parent, path) = folder();
    let store = Store::open(&path).unwrap();
    let expires = NOW + Duration::from_secs(60);
    store.keep_ticket(&ticket(), expires).unwrap();
    let taken = store.take_ticket(NOW).unwrap();
    assert_eq!((taken.token, taken.key), ([3; 16], Secret::new([4; 32])));
    assert!(!path.join(TICKET).exists(), "the ticket is deleted before it is used");
    assert!(store.take_ticket(NOW).is_none());
    store.keep_ticket(&ticket(), expires).unwrap();
    assert!(store.take_ticket(expires).is_none());
    assert!(!path.join(TICKET).exists());
}

#[test]
fn ticket_from_incompatible_client_is_ignored() {
    let (_parent, path) = folder();
    let store = Store::open(&path).unwrap();
    for (ours, another) in [("1516", "15"), ("psk", "key")] {
        store.keep_ticket(&ticket(), NOW + ALERT_RETENTION).unwrap();
        let kept = fs::read_to_string(path.join(TICKET)).unwrap();
        assert!(kept.contains(ours), "{kept}");
        fs::write(path.join(TICKET), kept.replace(ours, another)).unwrap();
        assert!(store.take_ticket(NOW).is_none(), "{another}");
    }
}

#[test]
fn new_binding_deletes_old_ticket() {
    let (_parent, path) = folder();
    let store = Store::open(&path).unwrap();
    store.keep_ticket(&ticket(), NOW + ALERT_RETENTION).unwrap();
    store.keep_binding(&binding("P001", "D001")).unwrap();
    assert!(store.take_ticket(NOW).is_none());
}

#[test]
fn interrupted_write_preserves_old_file() {
    let (_parent, path) = folder();
    let first = binding("P001", "D001");
    let store = Store::open(&path).unwrap();
    store.keep_binding(&first).unwrap();
    drop(store);
    fs::write(path.join("identity.json.new"), b"{\"version\":1,\"pati").unwrap();
    let store = Store::open(&path).unwrap();
    assert_eq!(store.binding().unwrap().unwrap().gateway, first.gateway);
    assert!(!path.join("identity.json.new").exists());
}

#[test]
fn alerts_are_retained_for_thirty_days() {
    let (_parent, path) = folder();
    let store = Store::open(&path).unwrap();
    let mut newer = stored_alert(NOW, 2);
    store.keep_alert(&newer).unwrap();
    store.keep_alert(&stored_alert(UnixMillis(NOW.0 - 1_000), 1)).unwrap();
    newer.stage = Stage::Acknowledged;
    store.keep_alert(&newer).unwrap();
    let key = [gateway_key().verifying_key()];
    let found = store.alerts(&key, NOW).unwrap();
    let stages: Vec<_> = found.iter().map(|kept| kept.stage).collect();
    assert_eq!(stages, [Stage::Decrypted, Stage::Acknowledged]);
    assert_eq!(found[1].alert, newer.alert);
    assert_eq!(
        store.alerts(&key, NOW + ALERT_RETENTION).unwrap().len(),
        1,
        "the older alert is past retention"
    );
    assert_eq!(store.alerts(&key, NOW).unwrap().len(), 1, "the older alert was deleted from disk");
    let other = identity::SigningKey::from_secret(&Secret::new([6; 32])).verifying_key();
    assert!(store.alerts(&[other], NOW).unwrap().is_empty(), "alerts signed by another gateway are skipped");
}

#[test]
fn unsupported_or_damaged_files_are_reported() {
    let (_parent, path) = folder();
    let store = Store::open(&path).unwrap();
    store.folder.write(IDENTITY, b"{\"version\":2}").unwrap();
    assert!(matches!(store.binding(), Err(StoreError::Version { found: 2, .. })));
    store.folder.write(IDENTITY, b"{\"version\":1}").unwrap();
    let error = store.binding().unwrap_err().to_string();
    assert!(error.contains("identity.json is damaged"), "{error}");
}

#[test]
fn debug_output_hides_secrets() {
    let binding = binding("P001", "D001");
    let debug_text = format!("{binding:?} {:?}", IdentityFile::of(&binding));
    let identity = &binding.identity;
    let receipts = identity.receipts.as_ref().unwrap().to_secret();
    for secret in [identity.login.to_secret().expose().as_slice(), receipts.expose().as_slice()] {
        assert!(!debug_text.contains(&hex::encode(secret)));
        assert!(!debug_text.contains(&format!("{secret:?}")));
    }
}

#[test]
fn sole_identity_is_found_and_unknown_id_is_rejected() {
    let parent = tempfile::tempdir().unwrap();
    let place = |create| StoreLocation::Home { home: parent.path().to_owned(), create };
    let id = |text: &str| text.parse::<PatientId>().unwrap();
    assert!(place(false).find(None, false).unwrap().is_none());
    place(false).open(&id("P001")).unwrap().keep_binding(&binding("P001", "D001")).unwrap();
    assert!(place(false).find(None, false).unwrap().is_some());
    assert!(place(false).find(Some(&id("P001")), false).unwrap().is_some());
    assert!(
        place(false).find(None, true).unwrap().is_none(),
        "when pairing, the gateway determines the patient"
    );
    let error = place(false).find(Some(&id("P010")), false).unwrap_err().to_string();
    assert!(error.contains("P010") && error.contains("P001") && error.contains("--create"), "{error}");
    assert!(place(true).find(Some(&id("P010")), false).unwrap().is_none());
    assert!(
        place(false).find(Some(&id("P010")), true).unwrap().is_none(),
        "a new ID is allowed when pairing"
    );
    place(true).open(&id("P002")).unwrap().keep_binding(&binding("P002", "D001")).unwrap();
    assert!(matches!(place(false).find(None, false), Err(StoreError::WhichOne(_))));
}

#[test]
fn names_are_stored_privately_until_next_pairing() {
    let (_parent, path) = folder();
    let store = Store::open(&path).unwrap();
    assert_eq!(store.names(), Names::default());
    let names = Names { clinic: "Clinic West".into(), phone: "030 1234".into(), patient: "Name C".into() };
    store.keep_names(&names).unwrap();
    assert_eq!(store.names(), names);
    assert_eq!(fs::metadata(path.join(NAMES)).unwrap().permissions().mode() & 0o777, 0o600);
    fs::write(path.join(NAMES), b"{\"version\":1,\"clinic\":7}").unwrap();
    assert_eq!(store.names(), Names::default(), "a damaged file yields empty names");
    store.keep_names(&names).unwrap();
    store.keep_binding(&binding("P001", "D001")).unwrap();
    assert_eq!(store.names(), Names::default());
}

#[test]
fn id_lookup_ignores_case_but_prefers_exact_match() {
    let parent = tempfile::tempdir().unwrap();
    let place = StoreLocation::Home { home: parent.path().to_owned(), create: false };
    let id = |text: &str| text.parse::<PatientId>().unwrap();
    let found =
        |text: &str| place.find(Some(&id(text)), false).unwrap().unwrap().binding().unwrap().unwrap().patient;
    let make = |text: &str| place.open(&id(text)).unwrap().keep_binding(&binding(text, "D001")).unwrap();
    make("Pa1");
    assert_eq!(found("pA1"), id("Pa1"));
    make("PA1");
    assert_eq!((found("Pa1"), found("PA1")), (id("Pa1"), id("PA1")));
    assert!(matches!(place.find(Some(&id("pa1")), false), Err(StoreError::WhichOne(_))));
    assert!(
        place.find(Some(&id("pa1")), true).unwrap().is_none(),
        "the pairing code may be for a third patient"
    );
}

/// Covers world-readable files and directories in place of files, as left by a copy or by running as another user.
#[test]
fn bad_alert_file_does_not_prevent_start() {
    let (_parent, path) = folder();
    let store = Store::open(&path).unwrap();
    let file =
        |created, number| path.join(format!("alert-{}.json", stored_alert(created, number).alert.id()));
    for number in 1..=3 {
        store.keep_alert(&stored_alert(NOW, number)).unwrap();
    }
    fs::set_permissions(file(NOW, 1), fs::Permissions::from_mode(0o644)).unwrap();
    fs::write(file(NOW, 2), b"{").unwrap();
    // A folder can be neither read nor deleted as a file.
    for stays in [file(NOW, 4), file(UnixMillis(0), 5), path.join("alert-x.json.new")] {
        fs::create_dir(stays).unwrap();
    }
    drop(store);
    let store = Store::open(&path).unwrap();
    let found = store.alerts(&[gateway_key().verifying_key()], NOW).unwrap();
    assert_eq!(found.iter().map(|kept| kept.alert.sequence()).collect::<Vec<_>>(), [3]);
    store.keep_alert(&stored_alert(NOW, 1)).unwrap();
    assert_eq!(
        store.alerts(&[gateway_key().verifying_key()], NOW).unwrap().len(),
        2,
        "a redelivered alert replaces its bad file"
    );

    store.keep_binding(&binding("P001", "D001")).unwrap();
    fs::set_permissions(path.join(IDENTITY), fs::Permissions::from_mode(0o644)).unwrap();
    assert!(store.binding().is_err(), "keys that others may have read are not used");
}

/// Alert files must be compatible in both directions with release a6d06a1 and earlier.
#[test]
fn stored_read_time_is_compatible_with_released_clients() {
    #[derive(Deserialize, Serialize)]
    struct Released {
        version: u32,
        alert: String,
        seen: u64,
        acknowledged: bool,
    }
    let (_parent, path) = folder();
    let store = Store::open(&path).unwrap();
    let read = StoredAlert { stage: Stage::Acknowledged, read: Some(NOW), ..stored_alert(NOW, 1) };
    store.keep_alert(&read).unwrap();
    let found = || store.alerts(&[gateway_key().verifying_key()], NOW).unwrap().remove(0);
    assert_eq!(found().read, Some(NOW));
    let name = format!("alert-{}.json", read.alert.id());
    let released: Released = serde_json::from_slice(&fs::read(path.join(&name)).unwrap()).unwrap();
    assert!(released.version == VERSION && released.acknowledged);
    store.folder.write(&name, &serde_json::to_vec(&released).unwrap()).unwrap();
    assert_eq!((found().stage, found().read), (Stage::Acknowledged, None));
}
