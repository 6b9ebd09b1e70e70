//! Decides which agents to start for a command line. The first clinic uses the patient's data directory; each
//! additional clinic has a `doctor-ID` subdirectory with its own keys.

use std::path::PathBuf;

use host::exit::{Exit, ExitError};
use protocol::id::{DoctorId, PatientId};

use crate::{
    agent::AgentConfig,
    cli::DoctorAddress,
    link::LinkSettings,
    store::{StoreLocation, extra_clinics, patients},
};

/// The configuration, storage location and connection settings for one agent.
pub(crate) type AgentSpec = (AgentConfig, StoreLocation, LinkSettings);

/// Returns the settings of every agent to start, given the command-line settings for the first clinic and any further
/// doctors in `more`.
pub(crate) fn plan(
    spec: AgentSpec,
    more: Vec<DoctorAddress>,
    provisions: bool,
) -> Result<Vec<AgentSpec>, ExitError> {
    let (config, place, link) = &spec;
    // A pairing code given without a patient ID may be for a new patient.
    let may_be_new = more.is_empty() && (config.code.is_some() || provisions);
    let Some(folder) = place.folder(config.id.as_ref(), may_be_new) else {
        let unknown = || ExitError::new(Exit::Usage, "with several clinics, give the patient ID with --id");
        return if more.is_empty() { Ok(vec![spec]) } else { Err(unknown()) };
    };
    let kept = extra_clinics::paired_clinics(&folder);
    let Some(doctor) = config.doctor.clone() else {
        let others = kept
            .into_iter()
            .map(|(id, folder)| additional_clinic(config, id, folder, LinkSettings::at(None)));
        let mut starts: Vec<_> = others.collect();
        // The first clinic may have erased its pairing while other clinics remain paired.
        if starts.is_empty() || may_be_new {
            starts.insert(0, spec);
        } else if extra_clinics::is_paired(&folder) {
            // Load the doctor ID now, so that even the first output line identifies its clinic.
            let first = AgentConfig { doctor: extra_clinics::doctor(&folder), ..config.clone() };
            starts.insert(0, (first, place.clone(), link.clone()));
        }
        return Ok(starts);
    };
    let folder_of =
        |id: &DoctorId| kept.iter().find(|(kept, _)| same(kept, id)).map(|(_, folder)| folder.clone());
    if more.is_empty() {
        let Some(own) = folder_of(&doctor) else { return Ok(vec![spec]) };
        let (alone, place, link) = additional_clinic(config, doctor, own, link.clone());
        return Ok(vec![(AgentConfig { code: config.code, ..alone }, place, link)]);
    }
    let mut named = vec![(doctor, link.clone())];
    for DoctorAddress { id, address } in more {
        if named.iter().any(|(other, _)| same(other, &id)) {
            return Err(ExitError::new(
                Exit::Usage,
                format!("--doctor_id {id} is given twice; list each clinic only once"),
            ));
        }
        named.push((id, LinkSettings::at(address)));
    }
    let first = if extra_clinics::is_paired(&folder) {
        extra_clinics::doctor(&folder)
    } else {
        named.iter().map(|(id, _)| id.clone()).find(|id| folder_of(id).is_none())
    };
    let start = |(id, link): (DoctorId, LinkSettings)| {
        if first.as_ref().is_some_and(|first| same(first, &id)) {
            let config = AgentConfig { doctor: Some(id), code: None, ..config.clone() };
            return (config, StoreLocation::Folder(folder.clone()), link);
        }
        let own = folder_of(&id).unwrap_or_else(|| extra_clinics::folder(&folder, &id));
        additional_clinic(config, id, own, link)
    };
    let mut starts: Vec<_> = named.into_iter().map(start).collect();
    // A pairing code applies to one clinic: the first unpaired one, or else the last.
    let needs = |(_, place, _): &AgentSpec| !matches!(place, StoreLocation::Folder(own) if extra_clinics::is_paired(own));
    let at = starts.iter().position(needs).unwrap_or(starts.len() - 1);
    if let Some((paired, ..)) = starts.get_mut(at) {
        paired.code = config.code;
    }
    Ok(starts)
}

/// The paired clinics that this run does not connect to. They are listed for each stored patient if the patient is not
/// yet known, and otherwise under `None`.
pub(crate) struct SkippedClinics(Vec<(Option<PatientId>, Vec<DoctorId>)>);

impl SkippedClinics {
    /// Finds the paired clinics missing from `starts`. `place` and `id` come from the command line.
    pub(crate) fn by(starts: &[AgentSpec], place: &StoreLocation, id: Option<&PatientId>) -> Self {
        let patient_ids: Vec<Option<PatientId>> = match starts.first() {
            Some((_, StoreLocation::Home { home, .. }, _)) if id.is_none() => {
                patients(home).into_iter().filter_map(|(id, _)| id.parse().ok()).map(Some).collect()
            }
            _ => vec![None],
        };
        let left_out = |patient: Option<PatientId>| {
            let first = place.folder(patient.as_ref().or(id), false)?;
            let is_started = |own: &PathBuf| {
                starts.iter().any(|(_, place, _)| {
                    own == if let StoreLocation::Folder(folder) = place { folder } else { &first }
                })
            };
            let all = extra_clinics::doctor(&first)
                .map(|id| (id, first.clone()))
                .into_iter()
                .chain(extra_clinics::paired_clinics(&first));
            Some((patient, all.filter(|(_, own)| !is_started(own)).map(|(id, _)| id).collect()))
        };
        Self(patient_ids.into_iter().filter_map(left_out).collect())
    }

    pub(crate) fn of(&self, patient: &PatientId) -> Option<Vec<DoctorId>> {
        let (_, doctors) =
            self.0.iter().find(|(owner, _)| owner.as_ref().is_none_or(|owner| owner == patient))?;
        (!doctors.is_empty()).then(|| doctors.clone())
    }
}

/// Builds the settings for an additional clinic, which may know the patient by a different ID.
fn additional_clinic(
    config: &AgentConfig,
    doctor: DoctorId,
    folder: PathBuf,
    link: LinkSettings,
) -> AgentSpec {
    (
        AgentConfig { id: None, doctor: Some(doctor), code: None, ..config.clone() },
        StoreLocation::Folder(folder),
        link,
    )
}

fn same(one: &DoctorId, other: &DoctorId) -> bool {
    one.as_str().eq_ignore_ascii_case(other.as_str())
}
