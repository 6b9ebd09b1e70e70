//! Tests of patient admission, editing, standby and discharge.

use gateway_model::{
    person::Details,
    view,
    view::{AlertKind, PatientView, PersonView},
};
use protocol::alert::Alert;

use super::*;
use crate::fixtures::{admitted, by, hold_disk, offer, restarted, started};

pub(super) async fn admit_patient(ward: &Ward, name: &str) -> PersonView {
    let details = Details { name: Some(name.into()), ..Details::default() };
    ward.admissions().admit_person(None, details, &by()).await.unwrap()
}

pub(super) async fn beds(ward: &Ward) -> Vec<PatientView> {
    let paired = ward.overview().paired().await.unwrap();
    ward.overview().beds_of(&paired, &ward.overview().all_beds(&paired), false)
}

pub(super) fn id(text: &str) -> PatientId {
    text.parse().unwrap()
}

async fn alert(ward: &Ward, text: &str, to: Option<&str>) -> view::AlertReport {
    let id = ward.broadcasts().raise_alert(request(text, to)).await.unwrap();
    ward.broadcasts().report(id).await.unwrap()
}

fn request(text: &str, to: Option<&str>) -> AlertRequest {
    AlertRequest {
        text: text.into(),
        kind: AlertKind::Emergency,
        to: to.map(|patient| [id(patient)].into()),
        expires_in: Duration::from_secs(60),
        cancels: None,
        by: by(),
    }
}

#[tokio::test]
async fn id_lookup_ignores_case_unless_ambiguous() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    assert_eq!([admit_patient(&ward, "A").await.id, admit_patient(&ward, "B").await.id], ["P001", "P002"]);
    let found = async |typed: &str| ward.admissions().named(typed).await.map(|id| id.to_string());
    assert_eq!(found(" p001 ").await.unwrap(), "P001");
    assert_eq!(found("p009").await.unwrap(), "p009", "an unknown id is returned unchanged");
    // An earlier version allowed ids that differ only in case.
    let twin = Person::new("p002".parse().unwrap(), ward.now().wall);
    ward.store.write(move |ledger| ledger.keep_person(&twin)).await.unwrap();
    let ward = restarted(&ward).await;
    let found = async |typed: &str| ward.admissions().named(typed).await.map(|id| id.to_string());
    assert_eq!([found("P002").await.unwrap(), found("p002").await.unwrap()], ["P002", "p002"]);
    admit_patient(&ward, "C").await;
    let upper = Person::new("Px".parse().unwrap(), ward.now().wall);
    let lower = Person::new("pX".parse().unwrap(), ward.now().wall);
    for twin in [upper, lower] {
        ward.store.write(move |ledger| ledger.keep_person(&twin)).await.unwrap();
    }
    assert!(found("PX").await.unwrap_err().to_string().contains("Px or pX"));
}

#[tokio::test]
async fn patient_id_is_never_reused() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    let first = admit_patient(&ward, "Patient A").await;
    let id = ward.admissions().named(&first.id).await.unwrap();
    let again = async |name: &str| {
        let details = Details { name: Some(name.into()), ..Details::default() };
        ward.admissions().admit_person(Some(id.clone()), details, &by()).await
    };
    assert_eq!(again("Patient A").await.unwrap_err().code(), "id_taken", "the patient is already admitted");
    ward.admissions().discharge(&id, &by()).await.unwrap();
    assert!(again("Patient B").await.unwrap_err().to_string().contains("belonged to Patient A"));
    assert_eq!(admit_patient(&ward, "Patient B").await.id, "P002");
    assert_eq!(again("patient a").await.unwrap().discharged, None, "the same patient can be readmitted");
}

#[tokio::test]
async fn patient_events_contain_no_personal_details() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    let mut events = ward.subscribe();
    let person = admit_patient(&ward, "Secret").await;
    let id = ward.admissions().named(&person.id).await.unwrap();
    let details =
        || Details { name: Some("Secret Too".into()), room: Some("Secret 12".into()), ..Details::default() };
    ward.admissions().edit_person(&id, details(), &by()).await.unwrap();
    ward.admissions().name_clinic(Some("Secret Clinic".into()), None, &by()).await.unwrap();
    ward.admissions().standby(&id, Some(ward.now().wall + Duration::from_secs(60)), &by()).await.unwrap();
    ward.admissions().discharge(&id, &by()).await.unwrap();
    let journal_events: Vec<String> = std::iter::from_fn(|| events.try_recv().ok())
        .map(|event| serde_json::to_string(&event).unwrap())
        .collect();
    let noted = journal_messages(&ward, |_| true).await;
    assert!(journal_events.len() >= 5 && noted.len() >= 5, "{journal_events:?} {noted:?}");
    assert!(
        !journal_events.iter().chain(&noted).any(|text| text.contains("Secret")),
        "{journal_events:?} {noted:?}"
    );
}

#[tokio::test]
async fn alerts_wait_for_patients_without_a_computer() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    admit_patient(&ward, "A").await;
    let report = alert(&ward, "Fire", None).await;
    assert_eq!(
        (report.recipients, report.missing.len(), &report.no_computer[..]),
        (0, 0, &["P001".into()][..])
    );
    assert_eq!(alert(&ward, "You", Some("P001")).await.no_computer, ["P001"]);
    // A patient admitted later receives ward-wide alerts, but not those addressed to another patient.
    admit_patient(&ward, "B").await;
    let now = ward.now().wall;
    let due = ward.store.read(move |view| view.undelivered(&"P002".parse().unwrap(), now)).await.unwrap();
    assert_eq!(due.iter().map(|alert| alert.text()).collect::<Vec<_>>(), ["Fire"]);
}

#[tokio::test]
async fn discharge_frees_the_bed_and_disconnects_the_wearable() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    let person = admit_patient(&ward, "A").await;
    let session = admitted(&ward, "ABC-DEF-GH2").await;
    let beds = || async { beds(&ward).await.len() };
    assert_eq!((person.id.as_str(), beds().await), ("P001", 1));
    let id = ward.admissions().named("p001").await.unwrap();
    ward.admissions().discharge(&id, &by()).await.unwrap();
    assert!(session.end.initialized());
    assert_eq!(beds().await, 0);
    assert_eq!(ward.admissions().discharge(&id, &by()).await.unwrap_err().code(), "discharged");
    assert!(ward.admissions().people(true).await.unwrap()[0].discharged.is_some(), "the record is retained");
}

#[tokio::test]
async fn emergency_can_be_cancelled_after_a_discharge() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    admit_patient(&ward, "A").await;
    admit_patient(&ward, "B").await;
    let fire = alert(&ward, "Fire", None).await.alert.parse().unwrap();
    ward.admissions().discharge(&id("P002"), &by()).await.unwrap();
    let request = AlertRequest { cancels: Some(fire), ..request("All clear", None) };
    let off = ward.broadcasts().raise_alert(request).await.unwrap();
    assert_eq!(ward.broadcasts().report(off).await.unwrap().no_computer, ["P001"]);
    // A newly paired computer never showed the alert, so it needs no cancellation.
    pair_computer(&ward, "P001").await;
    let now = ward.now().wall;
    assert!(ward.store.read(move |view| view.undelivered(&id("P001"), now)).await.unwrap().is_empty());
    // If the clock was set back, the order is uncertain, so the cancellation is sent; an extra one is harmless.
    let yesterday = UnixMillis(now.0 - 86_400_000);
    let due = ward.store.read(move |view| view.undelivered(&id("P001"), yesterday)).await.unwrap();
    assert_eq!(due.iter().map(Alert::id).collect::<Vec<_>>(), [off]);
}

#[tokio::test]
async fn cancellation_stays_valid_as_long_as_the_cancelled_alert() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    admit_patient(&ward, "A").await;
    let week = AlertRequest { expires_in: Duration::from_hours(7 * 24), ..request("Stop the tablets", None) };
    let first = ward.broadcasts().raise_alert(week).await.unwrap();
    let cancellation = AlertRequest { cancels: Some(first), ..request("Sent in error", None) };
    let second = ward.broadcasts().raise_alert(cancellation).await.unwrap();
    let stored = ward.store.read(move |view| Ok([view.alert(first)?, view.alert(second)?])).await.unwrap();
    let [first, second] = stored.map(|alert| alert.unwrap().expires());
    assert_eq!(second, first);
}

/// Stores a confirmed pairing for a patient's computer, as its first login would.
pub(super) async fn pair_computer(ward: &Ward, patient: &str) {
    let login = LoginKey::generate(ClientKind::Patient, &mut system_rng()).unwrap();
    let client = ClientId::Patient(id(patient));
    let pinned = PinnedClient { id: client.clone(), login: login.verifying_key(), receipts: None };
    let now = ward.now().wall;
    let patient = id(patient);
    let offer = Offer {
        kind: ClientKind::Patient,
        patient,
        created: now,
        expires: now + OFFER_LIFETIME,
        ..offer("ABC-DEF-GH2")
    };
    let paired = ward.store.write(move |ledger| {
        ledger.create_offer(&offer)?;
        ledger.enrol_pending(&pinned, None, offer.code.selector, now)?;
        ledger.confirm_enrolment(&client, pinned.login.key_id(), now)
    });
    paired.await.unwrap();
}

#[tokio::test]
async fn patient_admitted_during_a_disk_stall_gets_the_emergency() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    admit_patient(&ward, "A").await;
    let held = hold_disk(&ward).await;
    let fire = async {
        let fire = ward.broadcasts().raise_alert(request("Fire", None)).await.unwrap();
        drop(held);
        fire
    };
    // The admission is queued first, so it commits before the alert when the disk resumes.
    let (comes, fire) = tokio::join!(admit_patient(&ward, "B"), fire);
    assert_eq!(comes.id, "P002");
    ward.broadcasts().write_pending().await;
    assert_eq!(ward.broadcasts().report(fire).await.unwrap().no_computer, ["P001", "P002"]);
}

#[tokio::test]
async fn exact_id_wins_over_a_case_insensitive_match() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    admit_patient(&ward, "A").await;
    let now = ward.now().wall;
    let twin = Person { discharged: Some(now), ..Person::new(id("p001"), now) };
    ward.store.write(move |ledger| ledger.keep_person(&twin)).await.unwrap();
    assert_eq!(ward.admissions().named("p001").await.unwrap(), id("p001"));
}

#[tokio::test]
async fn pairing_code_is_refused_until_readmission() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    admit_patient(&ward, "Patient A").await;
    ward.admissions().discharge(&id("P001"), &by()).await.unwrap();
    let invite = || Invitation {
        kind: ClientKind::Wearable,
        patient: id("P001"),
        replaces: false,
        code: None,
        network: None,
        lifetime: OFFER_LIFETIME,
        by: by(),
    };
    assert_eq!(ward.pairing().invite(invite()).await.unwrap_err().code(), "discharged");
    let details = Details { name: Some("Patient A".into()), ..Details::default() };
    ward.admissions().admit_person(Some(id("P001")), details, &by()).await.unwrap();
    ward.pairing().invite(invite()).await.unwrap();
}

#[tokio::test]
async fn patient_readmitted_by_pairing_retains_their_name() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    let gone = Details { name: Some("Patient A".into()), ..Details::default() };
    let now = ward.now().wall;
    let gone = Person { details: gone, discharged: Some(now), ..Person::new(id("P001"), now) };
    ward.store.write(move |ledger| ledger.keep_person(&gone)).await.unwrap();
    let _session = admitted(&ward, "ABC-DEF-GH2").await;
    assert_eq!(beds(&ward).await[0].name.as_deref(), Some("Patient A"));
}

#[tokio::test]
async fn concurrent_edit_does_not_undo_a_discharge() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    admit_patient(&ward, "A").await;
    let edit = || Details { room: Some("2".into()), ..Details::default() };
    let (patient, by) = (id("P001"), by());
    let (gone, edited) = tokio::join!(
        ward.admissions().discharge(&patient, &by),
        ward.admissions().edit_person(&patient, edit(), &by)
    );
    assert!(gone.is_ok() && edited.is_ok());
    assert!(beds(&ward).await.is_empty());
    let (name, phone) = tokio::join!(
        ward.admissions().name_clinic(Some("Clinic".into()), None, &by),
        ward.admissions().name_clinic(None, Some("030".into()), &by)
    );
    assert!(name.is_ok() && phone.is_ok());
    assert_eq!(
        (ward.admissions().clinic().name.as_deref(), ward.admissions().clinic().phone.as_deref()),
        (Some("Clinic"), Some("030"))
    );
}
