//! Updates the wearable's Wi-Fi radio ([`provision::hotspot`]) after pairing and factory reset. Only the provisioning
//! connection test waits for the radio.

use std::path::{Path, PathBuf};

use host::Clock;
use protocol::pairing::network::NetworkCredentials;
use provision::hotspot::{Hotspot, HotspotDir, View};
use wearable_core::device::Event;

pub(crate) struct Radio {
    pub(crate) hotspot: Hotspot,
    folder: HotspotDir,
    granted: Option<NetworkCredentials>,
    /// The Wi-Fi credentials from the last successful pairing.
    bound: Option<NetworkCredentials>,
}

impl Radio {
    /// Starts the radio. `granted` is the Wi-Fi network received through pairing.
    pub(crate) fn start(
        data_dir: &Path,
        program: Option<PathBuf>,
        granted: Option<&NetworkCredentials>,
        on_change: impl Fn(&View) + Send + Sync + 'static,
    ) -> Self {
        let hotspot = Hotspot::start(data_dir, program, granted.cloned(), Clock::start(), on_change);
        Self {
            hotspot,
            folder: HotspotDir::within(data_dir),
            granted: granted.cloned(),
            bound: granted.cloned(),
        }
    }

    /// Presses the Wi-Fi setup button without interrupting sampling. The outcome is reported as an event.
    pub(crate) fn press(&self) -> Result<(), String> {
        self.folder.label().map(|_| drop(self.hotspot.press())).map_err(|why| why.to_string())
    }

    pub(crate) fn set_granted(&mut self, granted: Option<&NetworkCredentials>) {
        if self.granted.as_ref() != granted {
            self.granted = granted.cloned();
            self.hotspot.grant(granted.cloned());
        }
    }

    pub(crate) fn handle_event(&mut self, event: &Event, granted: Option<&NetworkCredentials>) {
        self.set_granted(granted);
        // Keep the user-entered network if pairing supplied the same credentials as before, because the pairing
        // succeeded over that network.
        let is_another =
            matches!(event, Event::Bound { .. }) && granted.is_some() && self.bound != self.granted;
        if is_another || *event == Event::ResetDone {
            self.bound = granted.cloned();
            // Delete the file now, in case power is cut right after the reset. The radio task retries and reports any
            // failure.
            self.folder.forget().ok();
            self.hotspot.forget();
        }
    }
}
