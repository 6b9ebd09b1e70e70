//! Views of a patient's record: identity, stays and entries.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::PersonView;
use crate::record::{RecordItem, Resuscitation};

/// The facts that record entries add to a patient's details. Each is absent in JSON unless it is known.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct FactsView {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub family_name: Option<String>,
    /// The hospital number (medical record number).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hospital_number: Option<String>,
    /// The organisation that issued the hospital number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allergies: Option<String>,
    /// The status confirmed for this stay; absent if the caller may not read clinical details.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resuscitation: Option<Resuscitation>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub discharge_reason: Option<String>,
    /// The ids of the same person's other records.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub linked: Vec<String>,
    /// The allergies in those records.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub linked_allergies: Vec<String>,
    /// When a field or link last changed, in RFC 3339.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub updated: Option<String>,
    /// The UUID of the gateway, within which the patient's id is unique.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gateway: Option<String>,
}

impl FactsView {
    /// The allergies in this record and all linked ones.
    pub fn all_allergies(&self) -> Option<String> {
        let all: Vec<&str> =
            self.allergies.iter().chain(&self.linked_allergies).map(String::as_str).collect();
        (!all.is_empty()).then(|| all.join("; "))
    }

    /// The hospital number with its issuer.
    pub fn full_number(&self) -> Option<String> {
        let number = self.hospital_number.as_ref()?;
        Some(self.issuer.as_ref().map_or_else(|| number.clone(), |issuer| format!("{number} ({issuer})")))
    }
}

impl PersonView {
    /// Describes the patient with the identifiers that distinguish namesakes.
    pub fn identify(&self) -> String {
        let name = self.name.as_ref().map_or_else(|| self.id.clone(), |name| format!("{name} ({})", self.id));
        let born =
            self.born.as_ref().map_or_else(|| "no date of birth".into(), |born| format!("born {born}"));
        let number = self.facts.full_number().map(|number| format!(", hospital number {number}"));
        let state =
            self.discharged.as_deref().map(|when| format!("discharged {}", crate::time::exactly(when)));
        format!(
            "{name}, {born}{}, {}",
            number.unwrap_or_default(),
            state.as_deref().unwrap_or("admitted now")
        )
    }

    /// Removes what only clinical staff and administrators may read.
    pub fn without_clinical_details(self) -> Self {
        let facts = FactsView {
            allergies: None,
            resuscitation: None,
            discharge_reason: None,
            linked_allergies: Vec::new(),
            ..self.facts
        };
        Self { notes: None, facts, ..self }
    }
}

/// One stay, from admission to discharge.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StayView {
    /// The stay's number, from 1.
    pub number: usize,
    /// The times of admission and discharge, in RFC 3339.
    pub admitted: String,
    pub discharged: Option<String>,
    /// The last room or bed.
    pub room: Option<String>,
    pub resuscitation: Resuscitation,
    pub discharge_reason: Option<String>,
    /// The period to export for this stay, in milliseconds since 1970. A null bound is open.
    pub since_ms: Option<u64>,
    pub until_ms: Option<u64>,
}

/// An entry in a patient's record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RecordEntryView {
    /// The entry's number, used to withdraw it.
    pub number: u64,
    pub patient: String,
    /// When the entry was made, in RFC 3339.
    pub time: String,
    pub by: String,
    pub content: RecordItem,
    /// The staff member who withdrew the entry. A withdrawn entry does not count.
    pub withdrawn_by: Option<String>,
    pub withdrawn: Option<String>,
}

/// A period in which a device was assigned to a patient.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AssignmentView {
    /// The device's UUID.
    pub device: String,
    pub name: Option<String>,
    /// The period, in milliseconds since 1970. It has no end while the device is assigned.
    pub since_ms: u64,
    pub until_ms: Option<u64>,
}

/// A patient with their stays and a page of their record's entries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RecordView {
    #[serde(flatten)]
    pub person: PersonView,
    /// The stays, oldest first.
    pub stays: Vec<StayView>,
    /// The patient's device assignments, oldest first.
    pub assignments: Vec<AssignmentView>,
    /// The entries, newest first.
    pub entries: Vec<RecordEntryView>,
    /// The value to pass as `before` for older entries, if there may be any.
    pub before: Option<u64>,
}

/// The preview or result of an import.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
#[expect(missing_debug_implementations, reason = "this type contains PINs")]
pub struct TableImportView {
    /// Whether the rows were imported. None is while any row has an error.
    pub applied: bool,
    pub rows: Vec<ImportRowView>,
    /// The lines and columns that were skipped, and how the file was read.
    pub notices: Vec<String>,
}

/// One row of an imported table.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[expect(missing_debug_implementations, reason = "this type contains PINs")]
pub struct ImportRowView {
    pub line: usize,
    pub outcome: ImportOutcome,
    /// The row as it was understood, or why it is skipped or invalid.
    pub text: String,
    /// The id of the admitted patient.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub patient: Option<String>,
    /// A new staff member's PIN, which is returned only once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pin: Option<String>,
}

/// What an import does with a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ImportOutcome {
    Import,
    Skip,
    Error,
}

/// The `origin` of an alarm whose readings were marked as entered in error.
pub const WRONG_PATIENT: &str = "entered in error: wrong patient";
