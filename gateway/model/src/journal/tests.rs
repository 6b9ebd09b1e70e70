//! What happened, as it is kept and said: each kind survives its way to the disk, and has a sentence.

use alarms::Standing;
use protocol::id::KeyId;

use super::*;
use crate::{
    actor::Role,
    event::WardEvent,
    observation::Observation,
    view::{EntryView, Row},
};

/// One of each.
fn all() -> Vec<Happening> {
    let by = By::program("a test");
    let device = DeviceId::from_bytes([7; 16]);
    let patient: PatientId = "P001".parse().unwrap();
    let client = Client { id: ClientId::Wearable(device), patient: patient.clone() };
    let alert = AlertId::from_bytes([1; 16]);
    let pairing = |step| Happening::Pairing { step, kind: ClientKind::Wearable, patient: patient.clone() };
    let staff = |step| Happening::Staff { step, who: "Nurse A".into(), by: by.clone() };
    let alarm = |step| Happening::Alarm {
        alarm: 7,
        patient: Some(patient.clone()),
        condition: Condition::NoHeartbeat,
        priority: Priority::High,
        step,
    };
    let update = UpdateView {
        state: "refused".into(),
        version: 2,
        received: 0,
        length: 9,
        refusal: Some("is damaged".into()),
        failed: true,
    };
    vec![
        Happening::Started {
            version: "1".into(),
            is_new: true,
            left_unrecorded: Some(Unrecorded::default()),
        },
        Happening::Session {
            client: client.clone(),
            session: SessionId::from_bytes([2; 16]),
            resumed: true,
            post_quantum: false,
            source: "10.0.0.1:2".into(),
        },
        Happening::Patient {
            step: Stay::Standby { until: "2026-12-21T10:00:00Z".into() },
            patient: patient.clone(),
            by: by.clone(),
        },
        Happening::Heartbeat { patient: patient.clone(), heart: Heart::Stopped },
        alarm(alarms::Step::Began {}),
        alarm(alarms::Step::Call { standing: Standing::Asked { who: "Nurse A".into() } }),
        alarm(alarms::Step::Call { standing: Standing::Unanswered {} }),
        alarm(alarms::Step::Passed { by: "Nurse A".into(), left: false }),
        Happening::Silenced { seconds: 120, by: by.clone() },
        Happening::Limits { patient: patient.clone(), limits: Limits::default(), by: by.clone() },
        Happening::Observed {
            patient: patient.clone(),
            observation: Observation { systolic: Some(120.0), oxygen: Some(false), ..Observation::default() },
            news2: Some(3),
            by: by.clone(),
        },
        Happening::ObservationWithdrawn {
            patient: patient.clone(),
            number: 1,
            observation: Observation { systolic: Some(120.0), ..Observation::default() },
            by: by.clone(),
        },
        Happening::OxygenScale { patient: patient.clone(), scale: 2, by: by.clone() },
        Happening::AlarmReminders { reminders: alarms::Reminders::default(), by: by.clone() },
        Happening::Unmonitored { patient: patient.clone(), sign: alarms::Sign::SpO2, by: by.clone() },
        Happening::AlarmTimes { times: Times::default(), by: by.clone() },
        staff(StaffStep::Added { role: Role::Nurse }),
        staff(StaffStep::PinChanged {}),
        staff(StaffStep::Locked {}),
        staff(StaffStep::Removed {}),
        staff(StaffStep::TokenMade { role: Role::Nurse, expires: "2026-12-21T10:00:00Z".into() }),
        staff(StaffStep::TokenRevoked {}),
        Happening::Duty { who: "Nurse A".into(), on: true, patient: None, by: by.clone() },
        Happening::Duty { who: "Nurse A".into(), on: false, patient: Some(patient.clone()), by: by.clone() },
        Happening::ClinicNamed { by: by.clone() },
        Happening::Pages { on_network: true, by: by.clone() },
        Happening::Disconnected { client, reason: "gone".into(), on_purpose: true },
        Happening::Refused {
            source: "x".into(),
            client: Some(ClientId::Patient(patient.clone())),
            reason: "y".into(),
        },
        Happening::MoreRefused { count: 3 },
        pairing(Step::Offered { by: Some(by.clone()), network: Some("Ward 7".into()) }),
        pairing(Step::Cancelled { by: by.clone() }),
        pairing(Step::Enrolled { client: None, key: Some(KeyId::from_bytes([3; 16])), source: "x".into() }),
        pairing(Step::Revoked { client: Some(ClientId::Wearable(device)), by: None, lost: true }),
        Happening::SessionsEnded { by: by.clone() },
        Happening::Gap { patient: patient.clone(), device, first: 1, last: 2, between: None },
        Happening::NobodysSamples { patient: patient.clone(), device, count: 1 },
        Happening::UnwornSamples { device, count: 1 },
        Happening::LateSamples { patient: patient.clone(), device, count: 1 },
        Happening::Renumbered { patient: patient.clone(), device, count: 1 },
        Happening::BrokenChain { patient: patient.clone(), device },
        Happening::Overdue { device },
        Happening::Settings { device, sample_ms: 1_000, upload_ms: 1_000, by: Some(by.clone()) },
        Happening::ClockSet { device, set_to: "2026-01-01T00:00:00.000Z".into(), by: by.clone() },
        Happening::WaveformAsked {
            again: false,
            patient: Some(patient.clone()),
            device,
            signal: "ecg".into(),
            seconds: 10,
            by: by.clone(),
        },
        Happening::FirmwarePublished {
            image: 1,
            hardware: "board".parse().unwrap(),
            version: 2,
            verified: true,
            only: Vec::new(),
            by: by.clone(),
        },
        Happening::FirmwareWithdrawn { image: 1, by: by.clone() },
        Happening::Firmware { device, update },
        Happening::Backup { step: BackupStep::SetUp { folder: "/media/stick".into(), by: by.clone() } },
        Happening::Backup { step: BackupStep::Fails { reason: "x".into() } },
        Happening::Backup { step: BackupStep::Works {} },
        Happening::Backup { step: BackupStep::Damaged { found: "x".into() } },
        Happening::Backup { step: BackupStep::KeyShown { by: by.clone() } },
        Happening::Backup { step: BackupStep::KeyMade { by: by.clone() } },
        Happening::Drill { drill: alert, recipients: 12, reached: 11, by: by.clone() },
        Happening::Alert {
            alert,
            text: "Fire".into(),
            epoch: None,
            recipients: 2,
            sent: Some(1),
            cancels: Some(alert),
            recorded: false,
            kind: None,
            by: Some(by.clone()),
        },
        Happening::Receipt { alert, patient, stage: Stage::Decrypted, after_ms: 4 },
        Happening::Storage { health: StoreHealth::Failing, damaged: Some("samples".into()) },
        Happening::Replaced { since: "2026-01-01T00:00:00.000Z".into() },
        Happening::Second { step: SecondStep::Added { address: "192.0.2.2:7302".into(), by: by.clone() } },
        Happening::Second { step: SecondStep::Behind { reason: "x".into() } },
        Happening::Second { step: SecondStep::InStep {} },
        Happening::Second { step: SecondStep::Removed { by: by.clone() } },
        Happening::Restored { reaches: None, second: true },
        Happening::TookOver { by: By::program("a test") },
        Happening::Channel { channel: "mail".into(), step: ChannelStep::Down { trouble: "no".into() } },
        Happening::Hours { who: "Ann".into(), kind: HoursKind::Rota, hours: None, by: By::program("a test") },
        Happening::Central { connected: false, trouble: Some("cut off".into()) },
        Happening::Mqtt {
            broker: "mqtt://a:1".into(),
            topics: "ward".into(),
            connected: true,
            trouble: None,
        },
        Happening::KeyRotated {},
        Happening::KeyProtected { protection: "passphrase".into(), interrupted: false },
        Happening::OwnKeysRotated { keys: vec![crate::arguments::KeyName::Login], by: By::program("a test") },
        Happening::Provisioning(Provisioning::new(
            ProvisioningStep::ProvisioningModeEntered,
            Some(By::program("a test")),
        )),
        Happening::CertificateRenewed { client: "P001".parse().unwrap(), expires: "then".into(), by: None },
        Happening::FactoryReset {
            client: "P001".parse().unwrap(),
            patient: None,
            unsent: 3,
            by: By::program("a test"),
        },
        Happening::ManifestImported {
            serial: "SN-1".into(),
            client: "P001".parse().unwrap(),
            verified: true,
            by: By::program("a test"),
        },
        Happening::Key {
            step: KeyStep::Rotated { grace_s: 600 },
            device: "h_p".parse().unwrap(),
            by: By::program("a test"),
        },
        Happening::Dropped {
            reason: hospital::Refusal::AuthFailed,
            count: 3,
            devices: vec!["h_p".parse().unwrap()],
        },
        Happening::Legacy {
            step: LegacyStep::Assigned { patient: "P001".parse().unwrap(), by: By::program("a test") },
            name: "box".parse().unwrap(),
        },
        Happening::Read { patient: None, what: Shown::Ward, by: By::program("a test") },
        Happening::Audit { step: AuditStep::Archived { first: 1, last: 9, by: By::program("a test") } },
        Happening::NotKept { count: 4 },
        Happening::Stopping { by: None },
        Happening::Stopping { by: Some(By::program("a test")) },
        Happening::Audited {
            what: "logged in".into(),
            subject: "P001".into(),
            source: String::new(),
            detail: String::new(),
        },
    ]
}

#[test]
fn released_journal_rows_decode_and_keep_every_field() {
    let encode = |happening: &Happening| serde_json::to_string(happening).unwrap();
    for row in crate::released::released("journal.jsonl", || all().iter().map(encode).collect()) {
        let decoded = serde_json::from_str(&row).unwrap_or_else(|error| panic!("{error}: {row}"));
        let [new, old] = [&encode(&decoded), &row].map(|text| serde_json::from_str(text).unwrap());
        assert!(crate::released::has_fields(&new, &old), "{row} became {new}");
    }
}

#[test]
fn every_happening_comes_back_from_the_journal_from_a_stream_and_from_an_event_line() {
    for happening in all() {
        let entry = EntryView { n: 9, time: "then".into(), happening: happening.clone() };
        let line = serde_json::to_string(&entry).unwrap();
        let read: EntryView = serde_json::from_str(&line).unwrap_or_else(|error| panic!("{error}: {line}"));
        assert_eq!((read.n, &*read.time, &read.happening), (9, "then", &happening), "{line}");
        assert!(matches!(serde_json::from_str(&line), Ok(Row::Happened(row)) if row.happening == happening));
        let event = serde_json::to_string(&WardEvent::from(happening.clone())).unwrap();
        assert!(
            matches!(WardEvent::of_line(&event), Ok(WardEvent::Happened(read)) if read == happening),
            "{event}"
        );
        assert!(!happening.sentence(ToString::to_string).1.is_empty());
    }
}

#[test]
fn nurses_read_of_an_alert_what_kind_it_was_and_who_sent_it() {
    let mut alert = all().into_iter().find(|one| matches!(one, Happening::Alert { .. })).unwrap();
    if let Happening::Alert { cancels, kind, by, .. } = &mut alert {
        (*cancels, *kind, *by) = (None, Some(crate::view::AlertKind::Emergency), Some(By::program("Ann")));
    }
    assert_eq!(alert.for_nurses(ToString::to_string).unwrap(), "emergency to 2 patients, by Ann: \"Fire\"");
}

#[test]
fn nurses_are_told_of_care_and_not_of_machines() {
    let talk = [ConsultationStep::Written { message: 1 }, ConsultationStep::Delivered { last: 1 }]
        .map(|step| Happening::Consultation { patient: "P001".parse().unwrap(), step, by: None });
    let told: Vec<String> =
        all().iter().chain(&talk).filter_map(|one| one.for_nurses(|_| "W001".into())).collect();
    let told = told.join("\n");
    assert!(told.contains("ALARM: NO HEARTBEAT") && told.contains("P001 wrote to the clinic"), "{told}");
    for word in ["logged in", "session", "up to", "key", "backup", "firmware", "MQTT", "version"] {
        assert!(!told.contains(word), "{word} in {told}");
    }
}

/// The store's searches find a patient's rows by that field.
#[test]
fn declared_patient_is_the_stored_patient_field() {
    for event in all() {
        let stored = serde_json::to_value(&event).unwrap();
        assert_eq!(event.patient().map(PatientId::as_str), stored["patient"].as_str(), "{stored}");
    }
}

#[test]
fn changes_to_who_is_called_are_backed_up_at_once() {
    let by = || By::program("a test");
    let channel = |step| Happening::Channel { channel: "ntfy".into(), step };
    for event in [
        channel(ChannelStep::Removed { by: by() }),
        channel(ChannelStep::Added { names: false, by: by() }),
        Happening::Hours { who: "A".into(), kind: HoursKind::Rota, hours: None, by: by() },
        Happening::AlarmTimes { times: Times::default(), by: by() },
    ] {
        assert!(event.needs_backup_now(), "{event:?}");
    }
    assert!(!channel(ChannelStep::Works {}).needs_backup_now());
}
