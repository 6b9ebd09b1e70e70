//! What somebody meets who tries keys without having read anything.

use super::*;

fn empty() -> State {
    state(picture(Vec::new(), Vec::new()))
}

#[test]
fn an_unknown_key_says_that_it_does_nothing_here() {
    let mut ward = ward();
    keys(&mut ward, "z");
    assert_shows(&drawn(&mut ward, (80, 24), START), &["z does nothing here; ? shows all keys."]);
}

#[test]
fn key_1_lists_the_ids_or_says_that_there_is_no_patient() {
    let mut beds = beds(2);
    keys(&mut beds, "1");
    assert_shows(&drawn(&mut beds, (80, 24), START), &["2 of 2 on", "P001  on", "P002  on"]);
    let mut empty = empty();
    keys(&mut empty, "1");
    assert_shows(&drawn(&mut empty, (80, 24), START), &["│ There is no patient here: press n"]);
}

#[test]
fn a_message_without_a_patient_says_so() {
    for key in ["m", "e", "2", "c"] {
        let mut empty = empty();
        keys(&mut empty, key);
        assert!(empty.screens.is_empty(), "{key}");
        assert_shows(&drawn(&mut empty, (80, 24), START), &["There is no patient here: press n"]);
    }
}

#[test]
fn what_a_newcomer_is_told_stays_when_something_else_is_said() {
    let mut beds = beds(3);
    beds.about = vec!["In a browser: the link".into()];
    beds.say(Tone::Good, "Something else.", START);
    for size in [(80, 24), (120, 40)] {
        assert_shows(&drawn(&mut beds, size, START), &["In a browser: the link", "Something else."]);
    }
}

#[test]
fn the_clinics_name_is_not_cut_for_the_number_of_patients() {
    let mut beds = beds(3);
    beds.status.as_mut().unwrap().clinic.name = Some("Clinic of the North".into());
    for width in 70..120 {
        assert_shows(&drawn(&mut beds, (width, 24), START), &[" Clinic of the North "]);
    }
}

#[test]
fn the_ward_is_told_while_patients_have_no_number_to_telephone() {
    let mut beds = beds(3);
    assert!(!drawn(&mut beds, (80, 24), START).contains("no number"));
    beds.status.as_mut().unwrap().clinic.phone = None;
    assert_shows(&drawn(&mut beds, (80, 24), START), &["patients have no number to telephone"]);
}
