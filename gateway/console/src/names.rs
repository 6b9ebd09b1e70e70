//! Patients' display names. Duplicate names get the id and room appended, and control characters are removed.

use std::{
    collections::{BTreeMap, HashMap},
    mem,
};

use gateway_model::{text, text::name_or_id, view::PatientView};
use host::text::sanitise_line;

/// Patients' names, by id.
#[derive(Debug, Default)]
pub(crate) struct Names {
    here: HashMap<String, String>,
    /// Names of discharged patients, which the event log still needs.
    former: HashMap<String, String>,
}

impl Names {
    pub(crate) fn of(patients: &[PatientView]) -> Self {
        let mut namesakes: BTreeMap<String, usize> = BTreeMap::new();
        for patient in patients {
            *namesakes.entry(name_or_id(patient).to_lowercase()).or_default() += 1;
        }
        let describe = |patient: &PatientView| {
            let name = name_or_id(patient);
            let is_alone = namesakes.get(&name.to_lowercase()).is_none_or(|count| *count < 2);
            match room(patient) {
                _ if is_alone => name,
                Some(room) => format!("{name} ({}, {room})", patient.id),
                None => format!("{name} ({})", patient.id),
            }
        };
        let here = patients.iter().map(|patient| (patient.id.clone(), describe(patient))).collect();
        Self { here, former: HashMap::new() }
    }

    /// Updates the names from the current list of patients.
    pub(crate) fn update(&mut self, patients: &[PatientView]) {
        let before = mem::replace(&mut self.here, Self::of(patients).here);
        for (id, name) in before.into_iter().filter(|(id, _)| !self.here.contains_key(id)) {
            // Append the id, since a patient with the same name may be admitted later.
            let name = if name.contains(&id) { name } else { format!("{name} ({id})") };
            self.former.insert(id, name);
        }
    }

    /// Removes the name of a patient whose record was erased.
    pub(crate) fn forget(&mut self, id: &str) {
        self.former.remove(id);
    }

    /// Whether the patient is currently admitted.
    pub(crate) fn is_here(&self, id: &str) -> bool {
        self.here.contains_key(id)
    }

    /// A patient's display name, or the id if the patient is unknown.
    pub(crate) fn get<'a>(&'a self, id: &'a str) -> &'a str {
        self.find(id).unwrap_or(id)
    }

    fn find(&self, id: &str) -> Option<&str> {
        self.here.get(id).or_else(|| self.former.get(id)).map(String::as_str)
    }

    /// Replaces the patient ids in a sentence with the names that `name` returns.
    pub(crate) fn in_sentence(&self, sentence: &str, name: impl Fn(&str) -> String) -> String {
        text::named(sentence, |id| self.find(id).map(|_| name(id)))
    }

    /// Replaces patient ids with names, except in a trailing command, which must stay valid to type.
    pub(crate) fn in_prose(&self, text: &str) -> String {
        let (prose, command) = gateway_model::errors::split_command(text);
        self.in_sentence(prose, |id| self.get(id).into()) + command
    }
}

/// A patient's room label: `room 12`, or the unchanged text for a name such as `Intensive care`.
pub(crate) fn room(patient: &PatientView) -> Option<String> {
    room_label(patient.room.as_deref()?)
}

pub(crate) fn room_label(room: &str) -> Option<String> {
    let room = sanitise_line(room).trim().to_owned();
    let is_number = room.starts_with(|c: char| c.is_ascii_digit()) || !room.contains(' ');
    let text = if is_number { format!("room {room}") } else { room.clone() };
    (!room.is_empty()).then_some(text)
}

#[cfg(test)]
mod tests {
    use gateway_model::fixtures::named;

    use super::*;

    #[test]
    fn duplicate_names_get_id_and_room() {
        let names = Names::of(&[
            named("P001", "Anna Berg", ""),
            named("P002", " anna berg", "12"),
            named("P003", "Ben\u{1b}[31m\u{202e} Carr", ""),
            named("P004", "", ""),
        ]);
        assert_eq!(
            ["P001", "P002", "P003", "P004", "P9"].map(|id| names.get(id)),
            ["Anna Berg (P001)", "anna berg (P002, room 12)", "Ben [31m Carr", "P004", "P9"]
        );
    }

    #[test]
    fn ids_become_names_except_in_quotes_and_commands() {
        let names = Names::of(&[named("P001", "Anna Berg", "")]);
        assert_eq!(
            names.in_sentence("P001's device, of P001. Not P0011: \"P001, come\"", |id| names.get(id).into()),
            "Anna Berg's device, of Anna Berg. Not P0011: \"P001, come\""
        );
        assert_eq!(
            names.in_prose("P001 has called; to see it: gateway alarms P001"),
            "Anna Berg has called; to see it: gateway alarms P001"
        );
    }
}
