//! Old devices have no code to type: one is chosen from a list, and given to a patient or taken back.

use crossterm::event::{KeyCode, KeyEvent};
use gateway_model::text::Tone;
use protocol::time::Now;

use super::{Act, PAGE, hint, moved, show};
use crate::{
    screen::{LegacyDevice, Purpose, Question, Screen},
    state::State,
};

/// Opens the list, those first that are nobody's. It stays as it is: one that is switched on must not shift what a key is about.
pub(super) fn open(state: &mut State, now: Now) {
    let waiting = state.nobodys().iter().map(|name| LegacyDevice { name: name.clone(), patient: None });
    let worn = state.wearables.iter().filter(|wearable| wearable.origin.is_some());
    let worn = worn.filter_map(|worn| {
        Some(LegacyDevice { name: worn.name.clone()?, patient: Some(worn.patient.clone()) })
    });
    let mut devices: Vec<LegacyDevice> = waiting.chain(worn).collect();
    devices.sort_by_cached_key(|device| (device.patient.is_some(), device.name.clone()));
    if devices.is_empty() {
        state.say(Tone::Plain, "No old device sends here. For any other device press n.", now);
    } else {
        state.over(Screen::OldDevices { devices, chosen: 0 });
    }
}

/// A key in the list.
pub(super) fn choose(
    state: &mut State,
    devices: Vec<LegacyDevice>,
    chosen: usize,
    key: KeyEvent,
    now: Now,
) -> Act {
    let next = match devices.get(chosen).filter(|_| key.code == KeyCode::Enter).cloned() {
        None => None,
        Some(_) if state.patients.is_empty() => {
            return hint(state, "There is no patient here: press n to admit one.", now);
        }
        Some(LegacyDevice { name: device, patient: Some(patient) }) => {
            Some(Screen::ask(Question::TakeOff { device, patient }))
        }
        // Nobody is chosen: one Enter too many must not put a stranger's fever on a bed.
        Some(LegacyDevice { name: device, patient: None }) => {
            Some(Screen::pick(Purpose::Give { device }, None))
        }
    };
    let chosen = moved(Some(chosen), devices.len(), key.code, PAGE).unwrap_or(chosen);
    state.screens.push(Screen::OldDevices { devices, chosen });
    show(state, next)
}
