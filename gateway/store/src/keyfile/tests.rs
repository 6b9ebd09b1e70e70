//! Tests of plaintext and sealed database keys, and of interrupted key changes.

use std::path::PathBuf;

use super::*;
use crate::Store;

#[test]
fn key_is_not_regenerated_for_an_existing_database() {
    let parent = tempfile::tempdir().unwrap();
    let data_dir = DataDir::open(&parent.path().join("gateway-D001")).unwrap();
    let first = obtain(&data_dir).unwrap().key;
    assert_eq!(obtain(&data_dir).unwrap().key, first);
    fs::write(data_dir.path().join(DATABASE), b"").unwrap();
    fs::remove_file(data_dir.path().join(FILE)).unwrap();
    assert!(obtain(&data_dir).unwrap_err().to_string().contains("put that file back"));
}

/// Creates a data directory with a key and an encrypted database.
fn gateway(parent: &tempfile::TempDir) -> (DataDir, PathBuf) {
    let data_dir = DataDir::open(&parent.path().join("gateway-D001")).unwrap();
    let key = obtain(&data_dir).unwrap().key;
    let path = data_dir.path().join(DATABASE);
    drop(Store::open(&path, &key, &"D001".parse().unwrap()).unwrap());
    (data_dir, path)
}

#[test]
fn rotation_leaves_only_a_new_working_key() {
    let parent = tempfile::tempdir().unwrap();
    let (data_dir, path) = gateway(&parent);
    let old = obtain(&data_dir).unwrap().key;
    rotate(&data_dir, None, || Ok(None)).unwrap();
    let new = obtain(&data_dir).unwrap().key;
    assert_ne!(new, old);
    assert!(crate::key_opens(&path, &new).unwrap() && !crate::key_opens(&path, &old).unwrap());
    assert!(!data_dir.path().join(NEXT).exists());
    Store::open(&path, &new, &"D001".parse().unwrap()).unwrap();
}

#[test]
fn interrupted_rotation_is_completed_or_rolled_back() {
    let parent = tempfile::tempdir().unwrap();
    let (data_dir, path) = gateway(&parent);
    let (old, next) = (obtain(&data_dir).unwrap().key, Secret::generate(&mut system_rng()));
    // Interrupted before the database was re-encrypted.
    Protection::File.save(&data_dir, NEXT, &next).unwrap();
    assert_eq!(obtain(&data_dir).unwrap().key, old);
    assert!(!data_dir.path().join(NEXT).exists());
    // Interrupted after re-encryption, before the key file was replaced.
    Protection::File.save(&data_dir, NEXT, &next).unwrap();
    crate::rekey(&path, &old, &next).unwrap();
    assert_eq!(obtain(&data_dir).unwrap().key, next);
    assert_eq!(parse(&data_dir.read(FILE).unwrap().unwrap()).unwrap(), next);
    // If neither key opens the database, neither is deleted.
    let stranger = Secret::generate(&mut system_rng());
    Protection::File.save(&data_dir, FILE, &stranger).unwrap();
    Protection::File.save(&data_dir, NEXT, &stranger).unwrap();
    assert!(obtain(&data_dir).unwrap_err().to_string().contains("restore the key"));
    assert!(data_dir.path().join(NEXT).exists());
}

#[test]
fn malformed_key_is_rejected() {
    for bad in ["", "00", &"0".repeat(63), &"g".repeat(64), &"0".repeat(66)] {
        assert!(parse(bad.as_bytes()).is_err(), "{bad}");
    }
}

#[test]
fn passphrase_protection_leaves_no_usable_plaintext_key() {
    let parent = tempfile::tempdir().unwrap();
    let (data_dir, path) = gateway(&parent);
    let old = obtain(&data_dir).unwrap().key;
    let passphrase =
        Protection::Sealed(SealMethod::Passphrase, Password::typed("five words drawn by chance"));
    let new = rotate(&data_dir, None, || Ok(Some(passphrase))).unwrap().key;
    assert!(crate::key_opens(&path, &new).unwrap() && !crate::key_opens(&path, &old).unwrap());
    for file in fs::read_dir(data_dir.path()).unwrap() {
        let bytes = fs::read(file.unwrap().path()).unwrap();
        for secret in [new.expose(), hex::encode(new.expose()).as_bytes(), b"five words"] {
            assert!(!bytes.windows(secret.len()).any(|part| part == secret));
        }
    }
    assert_eq!(unlock(&data_dir, Some(&Password::typed(" five words drawn by chance\n"))).unwrap().key, new);
    let other = unlock(&data_dir, Some(&Password::typed("five words drawn by choice"))).unwrap_err();
    assert_eq!(other.code(), Some(WRONG_SECRET));
}

#[test]
fn damaged_sealed_key_is_reported_and_not_replaced() {
    let parent = tempfile::tempdir().unwrap();
    let (data_dir, _) = gateway(&parent);
    let sealed = |format: u8, salt: &str| {
        format!(
            r#"{{"format":{format},"guard":"passphrase","is_inherited":false,"salt":"{salt}","key":"00"}}"#
        )
    };
    for text in [String::new(), "{}".into(), sealed(2, &"0".repeat(32)), sealed(1, "no"), sealed(1, "00")] {
        data_dir.write(SEALED, text.as_bytes()).unwrap();
        let error = unlock(&data_dir, Some(&Password::typed("anything"))).unwrap_err().to_string();
        assert!(error.contains("is damaged") && error.contains("gateway restore"), "{text}: {error}");
        assert_eq!(data_dir.read(SEALED).unwrap().unwrap(), text.as_bytes());
    }
}

#[test]
fn secret_must_be_one_line_and_is_redacted() {
    let read = Password::read(&b"\xef\xbb\xbftwo words\r\n"[..]).unwrap();
    assert_eq!((read.expose(), format!("{read:?}").as_str()), ("two words", "Password(..)"));
    for bad in ["", " \n", "two\nlines", &"x".repeat(5_000)] {
        assert!(Password::read(bad.as_bytes()).is_err(), "{bad}");
    }
}

#[test]
fn wrong_credential_falls_back_to_key_file() {
    let parent = tempfile::tempdir().unwrap();
    let (data_dir, _) = gateway(&parent);
    let key = obtain(&data_dir).unwrap().key;
    data_dir.write(BY_CREDENTIAL, b"").unwrap();
    assert_eq!(unlock(&data_dir, Some(&Password::typed(&"7".repeat(64)))).unwrap().key, key);
    assert!(!takes_secret(data_dir.path()));
}
