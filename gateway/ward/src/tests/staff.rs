//! Who works here and who is on duty.

use gateway_model::{actor::Role, pin::Hash};

use super::*;
use crate::staff::StaffError;

async fn add(ward: &Ward, name: &str, role: Role, again: bool) -> Result<(), StaffError> {
    let pin = Hash("a hash".into());
    ward.personnel().add_member(name, role, pin, again, &Actor::program("a test")).await.map(drop)
}

async fn duty(ward: &Ward, name: &str, on: bool, patient: Option<&str>) -> Result<(), StaffError> {
    let patient = patient.map(|patient| patient.parse().unwrap());
    ward.personnel().set_duty(name, on, patient, &Actor::program("a test")).await.map(drop)
}

async fn admitted(ward: &Ward, name: &str) {
    let details = gateway_model::person::Details { name: Some(name.into()), ..Default::default() };
    ward.admissions().admit_person(None, details, &Actor::program("a test")).await.unwrap();
}

#[tokio::test]
async fn those_for_one_patient_are_asked_first_and_then_those_for_the_ward_in_the_order_they_came() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    for (name, role) in [("C", Role::Nurse), ("B", Role::Doctor), ("A", Role::Nurse), ("T", Role::Technician)]
    {
        add(&ward, name, role, false).await.unwrap();
    }
    admitted(&ward, "Patient A").await;
    admitted(&ward, "Patient B").await;
    for (name, patient) in [("B", None), ("a", None), ("C", Some("P001")), ("B", Some("P001"))] {
        duty(&ward, name, true, patient).await.unwrap();
    }
    assert!(matches!(duty(&ward, "T", true, None).await, Err(StaffError::NotClinical { .. })));
    assert!(matches!(duty(&ward, "A", true, Some("P009")).await, Err(StaffError::People(_))));
    let on_duty = |ward: &Ward, patient: Option<&str>| {
        let patient = patient.map(|patient| patient.parse().unwrap());
        ward.state().directory.on_duty(patient.as_ref()).join(" ")
    };
    // The next start knows it, too.
    let restarted = Ward::new(Arc::clone(&ward.identity), ward.store.clone(), Clock::start());
    restarted.take_over(&Default::default()).await.unwrap();
    for ward in [&ward, &restarted] {
        assert_eq!([Some("P001"), Some("P002"), None].map(|who| on_duty(ward, who)), ["C B A", "B A", "B A"]);
        assert_eq!(ward.state().directory.clinicians(), ["A", "B", "C"]);
    }

    duty(&ward, "B", false, None).await.unwrap();
    assert_eq!(on_duty(&ward, Some("P001")), "C A", "who goes home answers for nobody");
    ward.admissions().discharge(&"P001".parse().unwrap(), &Actor::program("a test")).await.unwrap();
    assert_eq!(on_duty(&ward, Some("P001")), "A", "whoever comes under this id again is not C's");
    ward.personnel().remove_member("a", &Actor::program("a test")).await.unwrap();
    assert_eq!((on_duty(&ward, None), ward.personnel().staff().len()), (String::new(), 3));
}

#[tokio::test]
async fn a_name_that_was_somebodys_is_not_silently_somebody_elses() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    add(&ward, " Ömer\tK ", Role::Nurse, false).await.unwrap();
    assert!(
        matches!(add(&ward, "ömer k", Role::Nurse, true).await, Err(StaffError::Here(name)) if name == "Ömer K")
    );
    ward.personnel().remove_member("ÖMER K", &Actor::program("a test")).await.unwrap();
    assert!(matches!(duty(&ward, "Ömer K", true, None).await, Err(StaffError::Unknown(_))));
    assert!(matches!(add(&ward, "ömer k", Role::Nurse, false).await, Err(StaffError::Former(_))));
    add(&ward, "Ömer K", Role::Doctor, true).await.unwrap();
    for name in ["root", "uid 1000", "Token 3"] {
        assert!(matches!(add(&ward, name, Role::Nurse, false).await, Err(StaffError::Taken(_))), "{name}");
    }
    assert!(matches!(add(&ward, " ", Role::Nurse, false).await, Err(StaffError::Nameless)));
}
