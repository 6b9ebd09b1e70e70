//! Exports a patient record as NDJSON, FHIR's bulk data format: one resource per line, after those it references.

use std::{
    collections::{BTreeMap, BTreeSet, btree_map},
    io::{self, Write},
};

use serde::Deserialize;
use serde_json::Value;

use super::{hours::HourlySeries, in_error, millis, observation, resources};
use crate::{
    json::write_line,
    record::{Entry, Writer, entry_text::EntryFormatter},
};

/// Writes a patient record as FHIR resources.
#[derive(Debug)]
pub struct Resources<W> {
    to: W,
    patient: String,
    /// Device resources by id, so that a device paired twice is written once.
    devices: BTreeMap<String, Value>,
    hours: HourlySeries,
    hours_in_error: HourlySeries,
    observations: EntryFormatter,
}

impl<W> Resources<W> {
    pub fn new(to: W) -> Self {
        let (patient, devices, hours, hours_in_error, observations) = Default::default();
        Self { to, patient, devices, hours, hours_in_error, observations }
    }
}

impl<W: Write> Writer for Resources<W> {
    fn write(&mut self, entry: &Entry) -> io::Result<()> {
        let Self { to, patient, devices, hours, hours_in_error, observations } = self;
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
            Entry::Observation { .. } | Entry::ObservationDetails { .. } => {
                let typed =
                    observations.observed(entry).map(|typed| observation::of_observed(patient, &typed));
                typed.iter().flatten().try_for_each(|(_, one)| line(one))
            }
            Entry::Alarm(episode) => episode.ecg.iter().try_for_each(|ecg| {
                let all = observation::ecg(patient, (ms(&episode.alarm.since), episode.alarm.alarm), ecg);
                let is_wrong = episode.alarm.origin.as_deref() == Some(gateway_model::view::WRONG_PATIENT);
                all.into_iter().try_for_each(|(_, one)| line(&if is_wrong { in_error(one) } else { one }))
            }),
            Entry::Alert { .. } => {
                resources::communication(patient, entry).iter().try_for_each(|(_, one)| line(one))
            }
            Entry::Sample(stored) => hours.push(stored, &mut line),
            Entry::SampleInError(stored) => {
                hours_in_error.push(stored, &mut |one| line(&in_error(one.clone())))
            }
            Entry::LeftOut { what, why, damaged: true } => {
                line(&resources::outcome("incomplete", &format!("left out: {what}: {why}"), None))
            }
            Entry::End {} => {
                hours.end(patient, &mut line)?;
                hours_in_error.end(patient, &mut |one| line(&in_error(one.clone())))
            }
            _ => Ok(()),
        }
    }
}

/// Splits NDJSON into one output per resource type, as the Bulk Data guide requires. A device is written once.
#[derive(Debug)]
pub struct ByType<W, F> {
    /// The outputs by resource type.
    pub outputs: BTreeMap<String, W>,
    open: F,
    line: Vec<u8>,
    devices: BTreeSet<String>,
}

impl<W: Write, F: FnMut() -> io::Result<W>> ByType<W, F> {
    /// `open` creates an output for each type that occurs.
    pub const fn new(open: F) -> Self {
        Self { outputs: BTreeMap::new(), open, line: Vec::new(), devices: BTreeSet::new() }
    }
}

impl<W: Write, F: FnMut() -> io::Result<W>> Write for ByType<W, F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Head {
            resource_type: String,
            #[serde(default)]
            id: String,
        }
        let piece = bytes.split_inclusive(|byte| *byte == b'\n').next().unwrap_or_default();
        self.line.extend(piece);
        if piece.ends_with(b"\n") {
            let line = std::mem::take(&mut self.line);
            let Head { resource_type, id } = serde_json::from_slice(&line)?;
            if resource_type != "Device" || self.devices.insert(id) {
                match self.outputs.entry(resource_type) {
                    btree_map::Entry::Occupied(output) => output.into_mut(),
                    btree_map::Entry::Vacant(place) => place.insert((self.open)()?),
                }
                .write_all(&line)?;
            }
        }
        Ok(piece.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.outputs.values_mut().try_for_each(Write::flush)
    }
}
