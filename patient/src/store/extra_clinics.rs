//! Locates the directories of a patient's additional clinics, inside the first clinic's directory. Locking is left to
//! the agents.

use std::{
    fs,
    path::{Path, PathBuf},
};

use host::datadir;
use protocol::id::{DoctorId, PatientId};
use provision::seal;

use super::{IDENTITY, IdentityFile, PROGRAM, StoreLocation, known, resolve_directory};

const DOCTOR: &str = "doctor";

impl StoreLocation {
    /// Returns the selected patient's data directory, if it can be determined before pairing.
    pub(crate) fn folder(&self, id: Option<&PatientId>, may_be_new: bool) -> Option<PathBuf> {
        match (self, id) {
            (Self::Folder(folder), _) => Some(folder.clone()),
            (Self::Home { home, .. }, Some(id)) => resolve_directory(home, id).ok(),
            (Self::Home { home, .. }, None) => match &*known(home) {
                [only] if !may_be_new => Some(home.join(format!("{PROGRAM}-{only}"))),
                _ => None,
            },
        }
    }
}

pub(crate) fn folder(first: &Path, doctor: &DoctorId) -> PathBuf {
    first.join(format!("{DOCTOR}-{doctor}"))
}

/// Lists the additional clinics that are paired, with their directories.
pub(crate) fn paired_clinics(first: &Path) -> Vec<(DoctorId, PathBuf)> {
    let doctors = datadir::existing(first, DOCTOR).into_iter().filter_map(|id| id.parse::<DoctorId>().ok());
    doctors.map(|id| (id.clone(), folder(first, &id))).filter(|(_, folder)| is_paired(folder)).collect()
}

pub(crate) fn is_paired(folder: &Path) -> bool {
    folder.join(IDENTITY).exists()
}

/// Returns the doctor ID of the gateway that a data directory is paired with.
pub(crate) fn doctor(folder: &Path) -> Option<DoctorId> {
    let bytes = seal::open(fs::read(folder.join(IDENTITY)).ok()?).ok()?;
    Some(serde_json::from_slice::<IdentityFile>(&bytes).ok()?.restore().ok()?.gateway.doctor)
}
