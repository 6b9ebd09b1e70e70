//! Closes the database when its owner is dropped, even if other threads still hold a handle.

use std::ops::Deref;

use tokio::runtime::Builder;

use crate::{Store, worker};

/// A store that closes when this is dropped, and blocks until done. Otherwise a detached thread with the last handle
/// could still be closing it at process exit, when SQLCipher frees its global state.
#[derive(Debug)]
pub struct OwnedStore(pub Store);

impl Deref for OwnedStore {
    type Target = Store;

    fn deref(&self) -> &Store {
        &self.0
    }
}

impl Drop for OwnedStore {
    fn drop(&mut self) {
        // The caller may be in a runtime, where another one cannot block.
        let store = self.0.clone();
        let closer = worker::spawn("store-closer", move || {
            if let Ok(runtime) = Builder::new_current_thread().build() {
                runtime.block_on(store.close());
            }
        });
        if !closer.is_ok_and(|thread| thread.join().is_ok()) {
            tracing::error!("cannot close the database; it will be recovered at the next start");
        }
    }
}
