//! Key handling for assigning and unassigning legacy devices, which have no pairing code and are picked from a list.

use crossterm::event::{KeyCode, KeyEvent};
use gateway_model::text::Tone;
use protocol::time::Now;

use super::{KeyOutcome, PAGE, hint, moved, show};
use crate::{
    screen::{Confirmation, LegacyDevice, Purpose, Screen},
    state::State,
};

/// Opens the legacy device list, unassigned devices first. The list is not refreshed, so a new device cannot shift the
/// selection.
pub(super) fn open(state: &mut State, now: Now) {
    let waiting =
        state.unassigned_devices().iter().map(|name| LegacyDevice { name: name.clone(), patient: None });
    let worn = state.wearables.iter().filter(|wearable| wearable.origin.is_some());
    let worn = worn.filter_map(|worn| {
        Some(LegacyDevice { name: worn.name.clone()?, patient: Some(worn.patient.clone()) })
    });
    let mut devices: Vec<LegacyDevice> = waiting.chain(worn).collect();
    devices.sort_by_cached_key(|device| (device.patient.is_some(), device.name.clone()));
    if devices.is_empty() {
        state.show_notice(
            Tone::Plain,
            "No legacy device is sending data. To pair another device, press n.",
            now,
        );
    } else {
        state.open_screen(Screen::OldDevices { devices, chosen: 0 });
    }
}

/// Handles a key in the legacy device list.
pub(super) fn choose(
    state: &mut State,
    devices: Vec<LegacyDevice>,
    chosen: usize,
    key: KeyEvent,
    now: Now,
) -> KeyOutcome {
    let next = match devices.get(chosen).filter(|_| key.code == KeyCode::Enter).cloned() {
        None => None,
        Some(_) if state.patients.is_empty() => {
            return hint(state, "There are no patients: press n to admit one.", now);
        }
        Some(LegacyDevice { name: device, patient: Some(patient) }) => {
            Some(Screen::ask(Confirmation::TakeOff { device, patient }))
        }
        // Preselect no patient, so that a stray Enter cannot assign the device to the wrong one.
        Some(LegacyDevice { name: device, patient: None }) => {
            Some(Screen::pick(Purpose::Give { device }, None))
        }
    };
    let chosen = moved(Some(chosen), devices.len(), key.code, PAGE).unwrap_or(chosen);
    state.screens.push(Screen::OldDevices { devices, chosen });
    show(state, next)
}
