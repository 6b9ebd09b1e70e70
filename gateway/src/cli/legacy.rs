//! `gateway legacy`: manages legacy devices.

use std::path::PathBuf;

use clap::Subcommand;
use gateway_console::table::table;
use gateway_model::{
    exit,
    request::operations as op,
    text::pluralise,
    time,
    view::{ImportView, LegacyDeviceView, LegacyList},
};
use host::{
    exit::{Exit, ExitError},
    file,
};

use super::{
    CommonArgs,
    ask::{PatientNames, require_confirmation},
};

/// Subcommands of `gateway legacy`.
#[derive(Debug, Clone, Subcommand)]
pub enum LegacyCommand {
    /// List legacy devices with their patients, record counts and refused connections.
    List(CommonArgs),
    /// Import new and changed keys from a file; other devices are unaffected.
    Import {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The key file, in the format of DEVICES_KEYS.txt.
        file: PathBuf,
    },
    /// Assign a legacy device to a patient. To unassign it, use `gateway revoke NAME`.
    Assign {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The device's id in the key file, such as iot_med_dev_01.
        name: String,
        /// The id of the patient who wears the device, such as P001.
        patient: String,
    },
    /// Delete the key of an unassigned device; its samples are retained.
    Remove {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The device's id in the key file.
        name: String,
        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
}

impl LegacyCommand {
    pub(super) async fn execute(self) -> Result<(), ExitError> {
        match self {
            Self::List(common) => {
                let called = PatientNames::fetch(&common).await;
                common.print(op::Legacy {}, |all| list(all, &called)).await
            }
            Self::Import { common, file } => {
                let keys = file::read_text(&file, pico::key::MAX_FILE);
                let keys = keys.map_err(|error| exit::in_file(Exit::Usage, &file, error))?;
                common.print(op::LegacyImport { keys }, format_import).await
            }
            Self::Assign { common, name, patient } => {
                let called = PatientNames::fetch(&common).await;
                let render = |LegacyDeviceView { name, patient, source, .. }: &LegacyDeviceView| {
                    let sends = if source.is_some() {
                        "the device sends over an insecure link"
                    } else {
                        "the device is not connected now"
                    };
                    let patient = called.of(patient.as_deref().unwrap_or_default());
                    format!("{name} is assigned to {patient}; {sends}")
                };
                common.print(op::LegacyAssign { name, patient }, render).await
            }
            Self::Remove { common, name, yes } => {
                require_confirmation(yes, &format!("Delete the key of {name}?"))?;
                let render = |name: &String| {
                    format!("the key of {name} is deleted; the device is refused from now on")
                };
                common.print(op::LegacyRemove { name }, render).await
            }
        }
    }
}

fn list(LegacyList { status, devices }: &LegacyList, called: &PatientNames) -> String {
    let port = status.listen.as_ref().map_or_else(
        || "the port for legacy devices is off; to open it, set [legacy] listen in the configuration file (--config)".into(),
        |listen| format!("legacy devices send to {listen}, over an insecure link"),
    );
    let row = |device: &LegacyDeviceView| {
        [
            device.name.clone(),
            device.patient.as_ref().map_or_else(|| "none".into(), |patient| called.of(patient)),
            device.source.clone().unwrap_or_else(|| "no".into()),
            device.records.to_string(),
            device.replayed.to_string(),
            device.refused.to_string(),
            if device.sample_key { "SAMPLE" } else { "own" }.into(),
        ]
    };
    let known = if devices.is_empty() {
        "no keys yet; add some with: gateway legacy import DEVICES_KEYS.txt".into()
    } else {
        let head = ["DEVICE", "PATIENT", "CONNECTED", "RECORDS", "REPLAYED", "UNREADABLE", "KEY"];
        table(head, devices.iter().map(row))
    };
    let mut lines = vec![port, known.trim_end().to_owned()];
    lines.extend(devices.iter().filter_map(|device| {
        Some(format!("{}: last refused record: {}", device.name, device.last_refusal.as_ref()?))
    }));
    lines.extend(status.waiting.first().map(|name| {
        format!("data from an unassigned device is discarded; assign it to a patient: gateway legacy assign {name} PATIENT")
    }));
    lines.extend(status.refused.iter().map(|refusal| {
        format!("{} refused {}: {}", time::exactly(&refusal.time), refusal.source, refusal.reason)
    }));
    lines.join("\n")
}

fn format_import(ImportView { added, changed, unchanged, sample_keys }: &ImportView) -> String {
    let keys = pluralise(added.len(), "key");
    let mut text = format!("{keys} added, {} changed, {unchanged} known already", changed.len());
    if !sample_keys.is_empty() {
        text += &format!(
            "\nsample keys are public, and are refused without allow_sample_keys = true: {}",
            sample_keys.join(", ")
        );
    }
    if let Some(name) = added.iter().find(|name| !sample_keys.contains(name)) {
        text += &format!("\nnext: gateway legacy assign {name} PATIENT");
    }
    text
}
