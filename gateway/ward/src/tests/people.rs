//! Patients as people: entered, moved, away for a while, discharged.

use gateway_model::{
    person::Details,
    view,
    view::{AlertKind, PatientView, PersonView},
};
use protocol::alert::Alert;

use super::*;
use crate::fixtures::{admitted, by, hold_disk, offer, restarted, started};

pub(super) async fn enter(ward: &Ward, name: &str) -> PersonView {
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
async fn a_patient_is_found_in_any_case_and_ids_that_differ_by_capitals_alone_stay_apart() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    assert_eq!([enter(&ward, "A").await.id, enter(&ward, "B").await.id], ["P001", "P002"]);
    let found = async |typed: &str| ward.admissions().named(typed).await.map(|id| id.to_string());
    assert_eq!(found(" p001 ").await.unwrap(), "P001");
    assert_eq!(found("p009").await.unwrap(), "p009", "a new one stays as it is");
    // An earlier version let both in.
    let twin = Person::new("p002".parse().unwrap(), ward.now().wall);
    ward.store.write(move |ledger| ledger.keep_person(&twin)).await.unwrap();
    let ward = restarted(&ward).await;
    let found = async |typed: &str| ward.admissions().named(typed).await.map(|id| id.to_string());
    assert_eq!([found("P002").await.unwrap(), found("p002").await.unwrap()], ["P002", "p002"]);
    enter(&ward, "C").await;
    let upper = Person::new("Px".parse().unwrap(), ward.now().wall);
    let lower = Person::new("pX".parse().unwrap(), ward.now().wall);
    for twin in [upper, lower] {
        ward.store.write(move |ledger| ledger.keep_person(&twin)).await.unwrap();
    }
    assert!(found("PX").await.unwrap_err().to_string().contains("Px or pX"));
}

#[tokio::test]
async fn an_id_never_becomes_somebody_else_s() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    let first = enter(&ward, "Patient A").await;
    let id = ward.admissions().named(&first.id).await.unwrap();
    let again = async |name: &str| {
        let details = Details { name: Some(name.into()), ..Details::default() };
        ward.admissions().admit_person(Some(id.clone()), details, &by()).await
    };
    assert_eq!(again("Patient A").await.unwrap_err().code(), "id_taken", "is here");
    ward.admissions().discharge(&id, &by()).await.unwrap();
    assert!(again("Patient B").await.unwrap_err().to_string().contains("was Patient A"));
    assert_eq!(enter(&ward, "Patient B").await.id, "P002");
    assert_eq!(again("patient a").await.unwrap().discharged, None, "comes back");
}

#[tokio::test]
async fn what_is_told_of_patients_names_ids_alone() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    let mut events = ward.subscribe();
    let person = enter(&ward, "Secret").await;
    let id = ward.admissions().named(&person.id).await.unwrap();
    let details =
        || Details { name: Some("Secret Too".into()), room: Some("Secret 12".into()), ..Details::default() };
    ward.admissions().edit_person(&id, details(), &by()).await.unwrap();
    ward.admissions().name_clinic(Some("Secret Clinic".into()), None, &by()).await.unwrap();
    ward.admissions().standby(&id, Some(ward.now().wall + Duration::from_secs(60)), &by()).await.unwrap();
    ward.admissions().discharge(&id, &by()).await.unwrap();
    let told: Vec<String> = std::iter::from_fn(|| events.try_recv().ok())
        .map(|event| serde_json::to_string(&event).unwrap())
        .collect();
    let noted = noted(&ward, |_| true).await;
    assert!(told.len() >= 5 && noted.len() >= 5, "{told:?} {noted:?}");
    assert!(!told.iter().chain(&noted).any(|said| said.contains("Secret")), "{told:?} {noted:?}");
}

#[tokio::test]
async fn who_has_no_computer_is_named_and_gets_what_still_matters_with_the_first_one() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    enter(&ward, "A").await;
    let report = alert(&ward, "Fire", None).await;
    assert_eq!(
        (report.recipients, report.missing.len(), &report.no_computer[..]),
        (0, 0, &["P001".into()][..])
    );
    assert_eq!(alert(&ward, "You", Some("P001")).await.no_computer, ["P001"]);
    // Who is admitted later is meant by what was for all, not by what was for somebody else.
    enter(&ward, "B").await;
    let now = ward.now().wall;
    let due = ward.store.read(move |view| view.undelivered(&"P002".parse().unwrap(), now)).await.unwrap();
    assert_eq!(due.iter().map(|alert| alert.text()).collect::<Vec<_>>(), ["Fire"]);
}

#[tokio::test]
async fn a_discharge_frees_the_bed_and_shuts_the_wearable_out() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    let person = enter(&ward, "A").await;
    let session = admitted(&ward, "ABC-DEF-GH2").await;
    let beds = || async { beds(&ward).await.len() };
    assert_eq!((person.id.as_str(), beds().await), ("P001", 1));
    let id = ward.admissions().named("p001").await.unwrap();
    ward.admissions().discharge(&id, &by()).await.unwrap();
    assert!(session.end.initialized());
    assert_eq!(beds().await, 0);
    assert_eq!(ward.admissions().discharge(&id, &by()).await.unwrap_err().code(), "discharged");
    assert!(ward.admissions().people(true).await.unwrap()[0].discharged.is_some(), "but known still");
}

#[tokio::test]
async fn an_emergency_can_be_called_off_though_somebody_was_discharged_since() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    enter(&ward, "A").await;
    enter(&ward, "B").await;
    let fire = alert(&ward, "Fire", None).await.alert.parse().unwrap();
    ward.admissions().discharge(&id("P002"), &by()).await.unwrap();
    let request = AlertRequest { cancels: Some(fire), ..request("All clear", None) };
    let off = ward.broadcasts().raise_alert(request).await.unwrap();
    assert_eq!(ward.broadcasts().report(off).await.unwrap().no_computer, ["P001"]);
    // Whoever gets a first computer now has not seen what is called off.
    pair_computer(&ward, "P001").await;
    let now = ward.now().wall;
    assert!(ward.store.read(move |view| view.undelivered(&id("P001"), now)).await.unwrap().is_empty());
    // With a clock that fell back nobody can tell, and one call-off too many does no harm.
    let yesterday = UnixMillis(now.0 - 86_400_000);
    let due = ward.store.read(move |view| view.undelivered(&id("P001"), yesterday)).await.unwrap();
    assert_eq!(due.iter().map(Alert::id).collect::<Vec<_>>(), [off]);
}

/// As far as a computer's first login.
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
async fn who_is_admitted_while_an_emergency_waits_for_the_disk_gets_it() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    enter(&ward, "A").await;
    let held = hold_disk(&ward).await;
    let fire = async {
        let fire = ward.broadcasts().raise_alert(request("Fire", None)).await.unwrap();
        drop(held);
        fire
    };
    // Asked for first, so it is done first when the disk goes on.
    let (comes, fire) = tokio::join!(enter(&ward, "B"), fire);
    assert_eq!(comes.id, "P002");
    ward.broadcasts().write_pending().await;
    assert_eq!(ward.broadcasts().report(fire).await.unwrap().no_computer, ["P001", "P002"]);
}

#[tokio::test]
async fn an_exact_id_never_means_somebody_whose_id_has_other_capitals() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    enter(&ward, "A").await;
    let now = ward.now().wall;
    let twin = Person { discharged: Some(now), ..Person::new(id("p001"), now) };
    ward.store.write(move |ledger| ledger.keep_person(&twin)).await.unwrap();
    assert_eq!(ward.admissions().named("p001").await.unwrap(), id("p001"));
}

#[tokio::test]
async fn a_code_for_somebody_who_left_is_refused_until_they_are_admitted_again() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    enter(&ward, "Patient A").await;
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
async fn whoever_comes_back_by_pairing_has_their_name_on_screens() {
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
async fn an_edit_beside_a_discharge_leaves_no_ghost() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    enter(&ward, "A").await;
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
