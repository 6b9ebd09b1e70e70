//! Factory reset, ordered so that it can resume after a power cut at any point.

use alloc::string::ToString;

use protocol::time::Monotonic;
use rand_core::CryptoRng;

use super::{BootError, Device, Event, binding::Configuration};
use crate::{
    flash::Flash,
    mode::{Input, Switch},
    proximity::Proximity,
};

impl<F: Flash, P: Proximity, R: CryptoRng> Device<F, P, R> {
    /// Erases keys, bindings, samples and ECG strips, but preserves the device ID and sequence numbering. An
    /// interrupted reset resumes at the next boot.
    pub(super) fn reset(&mut self, now: Monotonic) {
        self.close_session(now);
        self.window = None;
        self.ticket = None;
        self.calls = false;
        self.configuration = Configuration { erasing: true, ..Configuration::default() };
        self.transition(Input::Reset(Switch::Configuration));
        self.erase();
    }

    /// Erases the flash for a factory reset and returns whether it succeeded. After a failure, it must be repeated
    /// before anything new is stored.
    pub(super) fn erase(&mut self) -> bool {
        let erased = self.commit().map_err(BootError::from).and_then(|()| {
            self.uplink.erase(&mut self.flash)?;
            self.strips.erase(&mut self.flash)?;
            Ok(self.store.erase(&mut self.flash)?)
        });
        match &erased {
            Ok(()) => {
                self.configuration = Configuration::default();
                self.events.emit(Event::ResetDone);
            }
            Err(error) => self.events.emit(Event::Storage(error.to_string())),
        }
        erased.is_ok()
    }
}
