//! Tests of staff members and duties.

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
async fn duty_order_is_patient_staff_then_ward_staff_by_start() {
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
    // The duty order survives a restart.
    let restarted = Ward::new(Arc::clone(&ward.identity), ward.store.clone(), Clock::start());
    restarted.take_over(&Default::default()).await.unwrap();
    for ward in [&ward, &restarted] {
        assert_eq!([Some("P001"), Some("P002"), None].map(|who| on_duty(ward, who)), ["C B A", "B A", "B A"]);
        assert_eq!(ward.state().directory.clinicians(), ["A", "B", "C"]);
    }

    duty(&ward, "B", false, None).await.unwrap();
    assert_eq!(on_duty(&ward, Some("P001")), "C A", "going off duty ends all of a member's duties");
    ward.admissions().discharge(&"P001".parse().unwrap(), &Actor::program("a test")).await.unwrap();
    assert_eq!(on_duty(&ward, Some("P001")), "A", "discharge ends the duties for that patient");
    ward.personnel().remove_member("a", &Actor::program("a test")).await.unwrap();
    assert_eq!((on_duty(&ward, None), ward.personnel().staff().len()), (String::new(), 3));
}

#[tokio::test]
async fn staff_name_is_not_reused_without_confirmation() {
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
