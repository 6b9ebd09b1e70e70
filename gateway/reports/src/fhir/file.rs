//! Exports a patient record as NDJSON, FHIR's bulk data format: one resource per line, after those it references.

use std::{collections::BTreeMap, io, io::Write};

use serde_json::Value;

use super::{hours::HourlySeries, millis, observation, resources};
use crate::{
    json::write_line,
    record::{Entry, Writer},
};

/// Writes a patient record as FHIR resources.
#[derive(Debug)]
pub struct Resources<W> {
    to: W,
    patient: String,
    /// Device resources by id, so that a device paired twice is written once.
    devices: BTreeMap<String, Value>,
    hours: HourlySeries,
}

impl<W> Resources<W> {
    pub fn new(to: W) -> Self {
        Self { to, patient: String::new(), devices: BTreeMap::new(), hours: HourlySeries::default() }
    }
}

impl<W: Write> Writer for Resources<W> {
    fn write(&mut self, entry: &Entry) -> io::Result<()> {
        let Self { to, patient, devices, hours } = self;
        let mut line = |resource: &Value| write_line(to, resource);
        if !matches!(entry, Entry::Device { .. }) {
            std::mem::take(devices).values().try_for_each(&mut line)?;
        }
        let ms = |time: &str| millis(time).unwrap_or_default();
        match entry {
            Entry::Patient(person) => {
                patient.clone_from(&person.id);
                line(&resources::patient(person))
            }
            Entry::Device { device: Some(device), name, until, .. } => {
                // Omit the current status and wearer of a device that this patient no longer uses.
                let is_theirs = until.is_none().then_some(true);
                let wearer = is_theirs.map(|_| patient.as_str());
                devices.insert(device.clone(), resources::device(device, name.as_deref(), is_theirs, wearer));
                Ok(())
            }
            Entry::Observation { number, time, by, observation, news2, withdrawn_by } => {
                let typed = observation::manual_observations(
                    patient,
                    (ms(time), *number),
                    by,
                    observation,
                    *news2,
                    withdrawn_by.is_some(),
                );
                typed.iter().try_for_each(|(_, one)| line(one))
            }
            Entry::Alarm(episode) => episode.ecg.iter().try_for_each(|ecg| {
                let all = observation::ecg(patient, (ms(&episode.alarm.since), episode.alarm.alarm), ecg);
                all.iter().try_for_each(|(_, one)| line(one))
            }),
            Entry::Alert { .. } => {
                resources::communication(patient, entry).iter().try_for_each(|(_, one)| line(one))
            }
            Entry::Sample(stored) => hours.push(stored, &mut line),
            Entry::LeftOut { what, why, damaged: true } => {
                line(&resources::outcome("incomplete", &format!("left out: {what}: {why}"), None))
            }
            Entry::End {} => hours.end(patient, &mut line),
            _ => Ok(()),
        }
    }
}
