//! Detects nonce reuse in tests by recording every (key, nonce) pair used for encryption on the monitored threads.

use alloc::{collections::BTreeSet, format, string::String, sync::Arc, vec::Vec};
use core::{cell::RefCell, fmt};
use std::{
    sync::{Mutex, PoisonError},
    thread_local,
};

use crypto::{Purpose, Secret, sha256};

#[derive(Debug, Default)]
struct Ledger {
    seen: BTreeSet<([u8; 32], Vec<u8>)>,
    violations: Vec<String>,
}

thread_local! {
    static LEDGER: RefCell<Option<Arc<Mutex<Ledger>>>> = const { RefCell::new(None) };
}

fn with<T>(look: impl FnOnce(&mut Ledger) -> T) -> Option<T> {
    LEDGER.with_borrow(|ledger| {
        ledger.as_ref().map(|ledger| look(&mut ledger.lock().unwrap_or_else(PoisonError::into_inner)))
    })
}

/// Starts recording nonces on this thread, with an empty log.
pub fn watch() {
    LEDGER.set(Some(Arc::default()));
}

/// Returns a function that makes its calling thread share this thread's nonce log.
pub fn share() -> impl Fn() + Send + Sync + 'static {
    let shared = LEDGER.with_borrow(Clone::clone);
    move || LEDGER.set(shared.clone())
}

/// The number of distinct (key, nonce) pairs used since [`watch`].
#[must_use]
pub fn len() -> usize {
    with(|ledger| ledger.seen.len()).unwrap_or_default()
}

/// Returns the nonce reuses detected since the last call.
#[must_use]
pub fn take_violations() -> Vec<String> {
    with(|ledger| core::mem::take(&mut ledger.violations)).unwrap_or_default()
}

/// Records that `key` was used to encrypt with `nonce`.
pub(crate) fn note<P: Purpose>(key: &Secret<P>, nonce: &[u8], by: impl fmt::Display) {
    with(|ledger| {
        if !ledger.seen.insert((sha256("ledger", &[key.expose()]), nonce.to_vec())) {
            ledger.violations.push(format!("{by} used a nonce twice under one key"));
        }
    });
}
