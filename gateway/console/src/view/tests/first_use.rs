//! Tests of the guidance shown to a first-time user.

use super::*;

fn empty() -> State {
    state(snapshot_event(Vec::new(), Vec::new()))
}

#[test]
fn unknown_key_shows_a_hint() {
    let mut ward = ward();
    keys(&mut ward, "z");
    assert_shows(&drawn(&mut ward, (80, 24), START), &["z does nothing here; ? shows all keys."]);
}

#[test]
fn key_1_lists_patient_apps() {
    let mut beds = beds(2);
    keys(&mut beds, "1");
    assert_shows(&drawn(&mut beds, (80, 24), START), &["2 of 2 on", "P001  on", "P002  on"]);
    let mut empty = empty();
    keys(&mut empty, "1");
    assert_shows(&drawn(&mut empty, (80, 24), START), &["│ There are no patients: press n"]);
}

#[test]
fn messaging_an_empty_ward_shows_a_hint() {
    for key in ["m", "e", "2", "c"] {
        let mut empty = empty();
        keys(&mut empty, key);
        assert!(empty.screens.is_empty(), "{key}");
        assert_shows(&drawn(&mut empty, (80, 24), START), &["There are no patients: press n"]);
    }
}

#[test]
fn notices_do_not_replace_the_introduction() {
    let mut beds = beds(3);
    beds.about = vec!["In a browser: the link".into()];
    beds.show_notice(Tone::Good, "Something else.", START);
    for size in [(80, 24), (120, 40)] {
        assert_shows(&drawn(&mut beds, size, START), &["In a browser: the link", "Something else."]);
    }
}

#[test]
fn patient_count_never_truncates_the_clinic_name() {
    let mut beds = beds(3);
    beds.status.as_mut().unwrap().clinic.name = Some("Clinic of the North".into());
    for width in 70..120 {
        assert_shows(&drawn(&mut beds, (width, 24), START), &[" Clinic of the North "]);
    }
}

#[test]
fn missing_clinic_phone_number_shows_a_warning() {
    let mut beds = beds(3);
    assert!(!drawn(&mut beds, (80, 24), START).contains("no number"));
    beds.status.as_mut().unwrap().clinic.phone = None;
    assert_shows(&drawn(&mut beds, (80, 24), START), &["patients have no number to telephone"]);
}
