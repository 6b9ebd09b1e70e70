//! Tests that `Debug` output, errors and panic messages never contain a secret's bytes.
#![cfg(all(feature = "ascon", feature = "elgamal", feature = "ml-kem", feature = "pake"))]
#![expect(clippy::unwrap_used, reason = "a panic on bad test data fails the test")]

#[path = "common/fixed.rs"]
mod fixed;

use std::{
    error::Error,
    fmt::Debug,
    panic::{AssertUnwindSafe, catch_unwind},
};

use fixed::Fixed;
use vitalward_crypto::{
    AeadKey, Prk, Purpose, Secret, elgamal, exchange, identity, ml_kem, pake::Pake, purpose::*, verify_mac,
};

/// The test secret. Any three consecutive bytes of it in the output count as a leak, whether as text, hexadecimal or a
/// list of numbers.
const BYTES: [u8; 64] = *b"q7#vz!m2@k9$xw4%jf8^hb3&gd6*yc1(zu5)pn0_rt2+ls7=oe4-ai9~qx3;jv8?";

#[test]
fn debug_output_redacts_secrets() {
    assert_redacted(&secret::<TrafficKey>());
    assert_redacted(&secret::<MacKey>());
    assert_redacted(&secret::<GroupKey>());
    assert_redacted(&secret::<WrapKey>());
    assert_redacted(&secret::<ResumeKey>());
    assert_redacted(&secret::<ConfirmKey>());
    assert_redacted(&secret::<SharedSecret>());
    assert_redacted(&secret::<PakeKey>());
    assert_redacted(&secret::<ElGamalKey>());
    assert_redacted(&secret::<Ed25519Key>());
    assert_redacted(&secret::<DatabaseKey>());
    assert_redacted(&secret::<RecoveryKey>());
    assert_redacted(&Prk::from_secret(&secret::<GroupKey>()));
    assert_redacted(&AeadKey::new(&secret::<TrafficKey>()));
    assert_redacted(&AeadKey::ascon(&Secret::<TrafficKey, 16>::new(*BYTES.first_chunk().unwrap())));
    assert_redacted(&ml_kem::Ephemeral::generate(&mut Fixed(&BYTES)));
    assert_redacted(&identity::SigningKey::from_secret(&secret()));
    assert_redacted(&exchange::Ephemeral::generate(&mut Fixed(&BYTES)));
    assert_redacted(&Pake::start_a(&mut Fixed(&BYTES), &BYTES, b"a", b"b").0);
    assert_redacted(&elgamal::SigningKey::from_secret(&secret()).unwrap());
    assert_redacted(&elgamal::kem::Ephemeral::generate(&mut Fixed(&BYTES)));
}

#[test]
fn errors_do_not_reveal_rejected_input() {
    let key = AeadKey::new(&secret::<TrafficKey>());
    let signing = identity::SigningKey::from_secret(&secret());
    let signature = identity::Signature::from_bytes(&BYTES).unwrap();
    let agree = |share: &[u8]| exchange::Ephemeral::generate(&mut Fixed(&BYTES)).agree(share);
    let errors: [Box<dyn Error>; 12] = [
        Box::new(key.open(&[0; 12], b"", &BYTES).unwrap_err()),
        Box::new(key.seal_in_place(&[0; 12], b"", &mut BYTES.to_vec(), BYTES.len() + 1).unwrap_err()),
        Box::new(verify_mac(&secret::<MacKey>(), "", &[], &BYTES[..32]).unwrap_err()),
        Box::new(signing.verifying_key().verify("", &[], &signature).unwrap_err()),
        Box::new(identity::VerifyingKey::from_bytes(&BYTES).unwrap_err()),
        Box::new(agree(&BYTES).unwrap_err()),
        Box::new(ml_kem::Ephemeral::generate(&mut Fixed(&BYTES)).decapsulate(&BYTES).unwrap_err()),
        Box::new(ml_kem::encapsulate(&BYTES, &mut Fixed(&BYTES)).unwrap_err()),
        Box::new(elgamal::SigningKey::from_secret(&Secret::new([0xff; 32])).unwrap_err()),
        Box::new(elgamal::VerifyingKey::from_bytes(&BYTES).unwrap_err()),
        Box::new(elgamal::kem::Ephemeral::generate(&mut Fixed(&BYTES)).agree(&BYTES).unwrap_err()),
        Box::new(Pake::start_a(&mut Fixed(&BYTES), &BYTES, b"a", b"b").0.finish(&BYTES).unwrap_err()),
    ];
    for error in errors {
        assert_redacted(&error);
        assert!(!leaks(&error.to_string()), "{error}");
        assert!(
            error.source().is_none(),
            "{error:?} reveals its cause, which could give an attacker an oracle"
        );
    }
}

#[test]
fn panic_messages_redact_secrets() {
    let zero = Secret::<MacKey>::new([0; 32]);
    let signing = || elgamal::SigningKey::from_secret(&secret());
    for panic in [
        panic_message(|| assert_eq!(secret::<MacKey>(), zero)),
        panic_message(|| panic!("{:?}", secret::<TrafficKey>())),
        panic_message(|| signing().unwrap_err()),
        panic_message(|| exchange::Ephemeral::generate(&mut Fixed(&BYTES)).agree(&[9; 32]).unwrap_err()),
    ] {
        assert!(panic.contains("..)"), "{panic}");
        assert!(!leaks(&panic), "{panic}");
    }
    assert!(
        leaks(&panic_message(|| assert_eq!(BYTES, [0; 64]))),
        "leaks in panic messages must be detectable"
    );
}

#[test]
fn leak_detector_finds_bytes_in_every_format() {
    assert!(leaks(&format!("{BYTES:?}")) && leaks(&format!("{BYTES:#?}")));
    assert!(leaks(&format!("{BYTES:x?}")) && leaks(&format!("{BYTES:02X?}")));
    assert!(leaks(&hex::encode(BYTES)) && leaks(&hex::encode_upper(&BYTES[20..24])));
    assert!(leaks(&String::from_utf8_lossy(&BYTES)));
    assert!(!leaks("Secret<GroupKey>(..)"));
}

fn assert_redacted(value: &impl Debug) {
    for text in [format!("{value:?}"), format!("{value:#?}"), format!("{value:x?}")] {
        assert!(!leaks(&text), "{text}");
    }
}

fn panic_message<T>(work: impl FnOnce() -> T) -> String {
    *catch_unwind(AssertUnwindSafe(work)).map(drop).unwrap_err().downcast().unwrap()
}

fn leaks(text: &str) -> bool {
    let text: String = text.to_lowercase().split_whitespace().collect();
    BYTES.windows(3).any(|bytes| {
        let list = |print: fn(&u8) -> String| bytes.iter().map(print).collect::<Vec<_>>().join(",");
        let plain = String::from_utf8_lossy(bytes).into_owned();
        [
            plain,
            hex::encode(bytes),
            list(u8::to_string),
            list(|b| format!("{b:x}")),
            list(|b| format!("{b:02x}")),
        ]
        .iter()
        .any(|print| text.contains(print))
    })
}

fn secret<P: Purpose>() -> Secret<P> {
    Secret::new(*BYTES.first_chunk().unwrap())
}
