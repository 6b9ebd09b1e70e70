//! Exports and reports: patient records, HL7 FHIR resources, proofs of alert delivery, journal verification and
//! printable pages.

pub mod audit;
pub mod chart;
pub mod ecg;
pub mod fhir;
pub mod handover;
pub mod invitation;
mod json;
pub mod labels;
pub mod proof;
pub mod record;
pub mod search;
pub mod sheet;
pub mod signs;
pub mod waveform;
