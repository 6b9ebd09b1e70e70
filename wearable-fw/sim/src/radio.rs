//! The device's radio: [`provision::hotspot`], kept in step with pairings and the factory reset. Only a connection test waits for it.

use std::path::{Path, PathBuf};

use host::Clock;
use protocol::pairing::network::NetworkCredentials;
use provision::hotspot::{Folder, Hotspot, View};
use wearable_core::device::Event;

pub(crate) struct Radio {
    pub(crate) hotspot: Hotspot,
    folder: Folder,
    granted: Option<NetworkCredentials>,
    /// That of the last binding which worked.
    bound: Option<NetworkCredentials>,
}

impl Radio {
    /// `granted`, here and below: the network that the device's pairing brought.
    pub(crate) fn start(
        data_dir: &Path,
        program: Option<PathBuf>,
        granted: Option<&NetworkCredentials>,
        tell: impl Fn(&View) + Send + Sync + 'static,
    ) -> Self {
        let hotspot = Hotspot::start(data_dir, program, granted.cloned(), Clock::start(), tell);
        Self { hotspot, folder: Folder::within(data_dir), granted: granted.cloned(), bound: granted.cloned() }
    }

    /// The setup button. The device measures on; what comes of it is an event.
    pub(crate) fn press(&self) -> Result<(), String> {
        self.folder.label().map(|_| drop(self.hotspot.press())).map_err(|why| why.to_string())
    }

    pub(crate) fn follow(&mut self, granted: Option<&NetworkCredentials>) {
        if self.granted.as_ref() != granted {
            self.granted = granted.cloned();
            self.hotspot.grant(granted.cloned());
        }
    }

    pub(crate) fn hear(&mut self, event: &Event, granted: Option<&NetworkCredentials>) {
        self.follow(granted);
        // With the same network as before, a binding has worked over the one that was typed since.
        let is_another =
            matches!(event, Event::Bound { .. }) && granted.is_some() && self.bound != self.granted;
        if is_another || *event == Event::ResetDone {
            self.bound = granted.cloned();
            // At once, for the power may go when the reset is told. The radio tries again, and says what fails.
            self.folder.forget().ok();
            self.hotspot.forget();
        }
    }
}
