//! Times writing and verifying an alert's proof of delivery to 10 000 patients, against the signature checks alone.
//!
//! ```text
//! cargo bench -p benches --bench proof              a few seconds
//! cargo bench -p benches --bench proof -- --test    smoke test
//! ```

#![expect(clippy::print_stdout, reason = "this program prints its results")]
#![expect(clippy::unwrap_used, reason = "a benchmark may panic if its setup fails")]
#![expect(clippy::disallowed_methods, reason = "a user waits for the proof, so wall time is measured")]

use std::time::Instant;

use crypto::{
    Secret,
    identity::{Signature, SigningKey},
};
use gateway_reports::proof::{Entry, KeyedReceipt, verify, write};
use protocol::{
    alert::{Alert, Audience, Draft, Priority, Receipt, Stage},
    id::{AlertId, PatientId},
    time::UnixMillis,
};

const NOW: UnixMillis = UnixMillis(1_790_000_000_000);

fn key(n: usize) -> SigningKey {
    let mut seed = [1; 32];
    seed.iter_mut().zip(n.to_be_bytes()).for_each(|(byte, n)| *byte = n);
    SigningKey::from_secret(&Secret::new(seed))
}

fn alert(gateway: &SigningKey) -> Alert {
    let draft = Draft {
        id: AlertId::new(NOW, [1; 10]),
        sequence: 1,
        created: NOW,
        expires: NOW,
        priority: Priority::High,
        audience: Audience::Ward,
        cancels: None,
        text: "Leave by the west stairs".into(),
    };
    draft.sign(gateway).unwrap()
}

fn main() {
    let patients = if std::env::args().any(|argument| argument == "--test") { 10 } else { 10_000 };
    let gateway = key(0);
    let alert = alert(&gateway);
    let entry = |n: usize| {
        let (patient, own): (PatientId, _) = (format!("P{n:05}").parse().unwrap(), key(n));
        let receipt =
            Receipt::sign(&alert, Stage::Acknowledged, NOW, &patient, &gateway.verifying_key(), &own);
        let receipts = vec![KeyedReceipt { receipt, key: own.verifying_key(), enrolled: NOW, gateway: None }];
        Entry { patient, receipts, missing: None }
    };
    let entries: Vec<Entry> = (1..=patients).map(entry).collect();
    let begin = Instant::now();
    let file = write(&alert, &entries, NOW, &gateway);
    let written = begin.elapsed();

    let signed: Vec<(SigningKey, Signature)> =
        (1..=patients).map(|n| (key(n), key(n).sign("receipt", &[&[7; 90]]))).collect();
    // Each line of a proof has two signatures to verify: the gateway's and the patient's.
    let begin = Instant::now();
    for (key, signature) in signed.iter().chain(&signed) {
        key.verifying_key().verify("receipt", &[&[7; 90]], signature).unwrap();
    }
    let bare = begin.elapsed();
    let begin = Instant::now();
    let verdict = verify(&file, None).unwrap();
    let proved = begin.elapsed();
    assert!(verdict.wrong.is_empty() && verdict.acknowledged == patients);
    println!(
        "{patients} patients, {} bytes: proof written in {written:.2?}, verified in {proved:.2?}; the {} signature checks alone take {bare:.2?} on one core (ratio {:.2})",
        file.len(),
        2 * patients,
        proved.as_secs_f64() / bare.as_secs_f64(),
    );
}
