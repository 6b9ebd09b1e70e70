//! Tests that tampering with a receipts file is detected and the affected patients are named.

use crypto::{Secret, identity::SigningKey};
use proptest::prelude::*;
use protocol::{
    alert::{Alert, Audience, Draft, Priority, Receipt, Stage},
    id::AlertId,
    time::UnixMillis,
};

use super::*;

const NOW: UnixMillis = UnixMillis(1_790_000_000_000);
const PATIENTS: [&str; 5] = ["P001", "P002", "P003", "P004", "P005"];

fn key(n: u8) -> SigningKey {
    SigningKey::from_secret(&Secret::new([n; 32]))
}

fn alert(id: u8) -> Alert {
    let draft = Draft {
        id: AlertId::from_bytes([id; 16]),
        sequence: 1,
        created: NOW,
        expires: UnixMillis(NOW.0 + 1),
        priority: Priority::High,
        audience: Audience::Ward,
        cancels: None,
        text: "Leave by \"gateway_key\":\"west\nstairs\u{b5}".into(),
    };
    draft.sign(&key(1)).unwrap()
}

/// Builds a receipts file in which two patients read the alert, two only received it and one has no client.
fn file_of(id: u8, exported: UnixMillis) -> String {
    let (alert, gateway) = (alert(id), key(1).verifying_key());
    let entry = |(n, patient): (u8, &&str)| {
        let patient = patient.parse().unwrap();
        let receipt = |stage, own: SigningKey| KeyedReceipt {
            gateway: None,
            receipt: Receipt::sign(&alert, stage, NOW, &patient, &gateway, &own),
            key: own.verifying_key(),
            enrolled: UnixMillis(0),
        };
        let mut receipts = vec![receipt(Stage::Decrypted, key(10 + n))];
        if n < 2 {
            // The patient's computer, and so its key, was replaced between the two receipts.
            receipts.push(receipt(Stage::Acknowledged, key(20 + n)));
        }
        receipts.truncate(if n < 4 { 2 } else { 0 });
        Entry { missing: (n > 1).then(|| "on the screen, no answer".into()), patient, receipts }
    };
    write(&alert, &(0..).zip(&PATIENTS).map(entry).collect::<Vec<_>>(), exported, &key(1))
}

fn file() -> String {
    file_of(7, NOW)
}

/// Returns the patients affected by tampering, or `None` if the file is genuine.
fn concerned(file: &str) -> Option<Vec<String>> {
    match verify(file, None) {
        Ok(Verdict { wrong, .. }) if wrong.is_empty() => None,
        Ok(Verdict { wrong, .. }) => Some(wrong.into_iter().filter_map(|wrong| wrong.patient).collect()),
        Err(NotProved::Head(lacks)) => Some(lacks),
        Err(_) => Some(Vec::new()),
    }
}

#[test]
fn fingerprint_alone_verifies_who_read_the_alert() {
    let fingerprint = Fingerprint::of(&key(1).verifying_key());
    let Verdict { text, recipients, decrypted, acknowledged, missing, wrong, .. } =
        verify(&file(), Some(fingerprint)).unwrap();
    assert_eq!((recipients, decrypted, acknowledged), (5, 4, 2));
    assert_eq!(text, alert(7).text());
    assert!(missing.iter().map(|missing| &*missing.patient).eq(["P003", "P004", "P005"]));
    assert_eq!(wrong, []);
    let other = Fingerprint::of(&key(2).verifying_key());
    assert!(matches!(verify(&file(), Some(other)), Err(NotProved::OtherGateway { .. })));
}

#[test]
fn fingerprint_parsing_ignores_case_and_separators() {
    let fingerprint = Fingerprint::of(&key(1).verifying_key());
    let shown = fingerprint.to_string();
    for typed in
        [shown.to_uppercase(), shown.replace('-', ""), shown.replace('-', " "), shown.replace('-', ":")]
    {
        assert_eq!(typed.parse(), Ok(fingerprint), "{typed}");
    }
    assert!("".parse::<Fingerprint>().is_err() && shown[1..].parse::<Fingerprint>().is_err());
}

#[test]
fn verification_ignores_encoding_and_line_endings() {
    for saved in [
        format!("\u{feff}{}", file()).into_bytes(),
        file().replace('\n', "\r\n").into_bytes(),
        format!("\n{}\n \n\n", file()).into_bytes(),
        file().trim_end().as_bytes().to_vec(),
        format!("\u{feff}{}", file()).encode_utf16().flat_map(u16::to_le_bytes).collect(),
    ] {
        assert_eq!(concerned(&host::file::text(&saved).unwrap()), None);
    }
}

#[test]
fn removed_duplicated_moved_or_foreign_line_is_reported() {
    let file = file();
    let lines: Vec<&str> = file.lines().collect();
    let joined = |lines: &[&str]| lines.join("\n");
    for at in 1..lines.len() {
        let own = Some(vec![PATIENTS[at - 1].to_owned()]);
        let mut without = lines.clone();
        without.remove(at);
        assert_eq!(concerned(&joined(&without)), own, "taken out");
        let mut doubled = lines.clone();
        doubled.insert(at, lines[at]);
        assert_eq!(concerned(&joined(&doubled)), own, "doubled");
        for other in at + 1..lines.len() {
            let mut swapped = lines.clone();
            swapped.swap(at, other);
            let both = [PATIENTS[at - 1], PATIENTS[other - 1]].map(str::to_owned);
            let mut named = concerned(&joined(&swapped)).unwrap();
            named.sort();
            assert_eq!(named, both, "swapped");
        }
        // Substitute the patient's line from another alert, and from a later export of this alert.
        for foreign in [file_of(8, NOW), file_of(7, UnixMillis(NOW.0 + 1))] {
            let foreign: Vec<&str> = foreign.lines().collect();
            let mut mixed = lines.clone();
            mixed[at] = foreign[at];
            assert!(concerned(&joined(&mixed)).unwrap().contains(&PATIENTS[at - 1].to_owned()));
        }
    }
    assert_eq!(concerned(&joined(&lines[1..])), Some(Vec::new()), "without its first line");
    let added = [&lines[..], &["{\"content\":{}}"]].concat();
    assert_eq!(concerned(&joined(&added)), Some(Vec::new()), "an unsigned line was added");
}

#[test]
fn recipient_removed_from_header_is_reported() {
    let changed = file().replacen("\"P003\"", "\"P093\"", 1);
    assert_eq!(concerned(&changed), Some(vec!["P003".into()]));
    let torn = file().replacen("\"P004\"", "\"P004", 1);
    assert_eq!(concerned(&torn), Some(vec!["P004".into()]));
}

proptest! {
    #[test]
    fn any_changed_byte_is_detected_and_names_its_patient(at: prop::sample::Index, other: u8) {
        let mut bytes = file().into_bytes();
        // Skip the final newline, which belongs to no recipient.
        let at = at.index(bytes.len() - 1);
        prop_assume!(bytes[at] != other);
        let line = bytes[..at].iter().filter(|byte| **byte == b'\n').count();
        let ends = bytes[at] == b'\n';
        bytes[at] = other;
        let Ok(text) = host::file::text(&bytes) else { return Ok(()) };
        // A carriage return is also a valid line ending.
        prop_assume!(!(ends && other == b'\r'));
        let concerned = concerned(&text);
        prop_assert!(concerned.is_some(), "byte {at} as {other}");
        if line > 0 {
            prop_assert!(concerned.unwrap().contains(&PATIENTS[line - 1].to_owned()), "byte {at} as {other}");
        }
    }

    #[test]
    fn arbitrary_input_is_rejected_without_panic(text: String, line: String) {
        prop_assert!(verify(&text, None).is_err());
        let first = file().lines().next().unwrap().to_owned();
        let changed = [&*first, &*line].join("\n");
        prop_assert!(concerned(&changed).is_some());
    }
}
