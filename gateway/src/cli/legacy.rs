//! `gateway legacy`: old devices.

use std::path::PathBuf;

use clap::Subcommand;
use gateway_console::table::table;
use gateway_model::{
    exit,
    request::operations as op,
    text::several,
    time,
    view::{ImportView, LegacyDeviceView, LegacyList},
};
use host::{
    exit::{Exit, Stop},
    file,
};

use super::{
    Common,
    ask::{Called, agreed},
};

/// What is done with old devices.
#[derive(Debug, Clone, Subcommand)]
pub enum LegacyVerb {
    /// List whose they are, what came from them, and who was refused.
    List(Common),
    /// Take new and changed keys from a file; other devices stay.
    Import {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// A DEVICES_KEYS.txt.
        file: PathBuf,
    },
    /// Give a device to a patient; `gateway revoke NAME` takes it back.
    Assign {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// Its id in the file of keys, such as iot_med_dev_01.
        name: String,
        /// Who wears it, such as P001.
        patient: String,
    },
    /// Forget the key of a device that is nobody's; its samples stay.
    Remove {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// Its id in the file of keys.
        name: String,
        /// Do not ask.
        #[arg(long)]
        yes: bool,
    },
}

impl LegacyVerb {
    pub(super) async fn carry_out(self) -> Result<(), Stop> {
        match self {
            Self::List(common) => {
                let called = Called::ask(&common).await;
                common.print(op::Legacy {}, |all| list(all, &called)).await
            }
            Self::Import { common, file } => {
                let keys = file::read_text(&file, pico::key::MAX_FILE);
                let keys = keys.map_err(|error| exit::in_file(Exit::Usage, &file, error))?;
                common.print(op::LegacyImport { keys }, imported).await
            }
            Self::Assign { common, name, patient } => {
                let called = Called::ask(&common).await;
                let said = |LegacyDeviceView { name, patient, source, .. }: &LegacyDeviceView| {
                    let sends = if source.is_some() {
                        "it sends over an insecure link"
                    } else {
                        "it is not connected now"
                    };
                    let patient = called.of(patient.as_deref().unwrap_or_default());
                    format!("{name} is given to {patient}; {sends}")
                };
                common.print(op::LegacyAssign { name, patient }, said).await
            }
            Self::Remove { common, name, yes } => {
                agreed(yes, &format!("Forget the key of {name}?"))?;
                let said = |name: &String| {
                    format!("the key of {name} is forgotten; the device is refused from now on")
                };
                common.print(op::LegacyRemove { name }, said).await
            }
        }
    }
}

fn list(LegacyList { status, devices }: &LegacyList, called: &Called) -> String {
    let port = status.listen.as_ref().map_or_else(
        || "the port for old devices is off; [legacy] listen in the settings file (--config) opens it".into(),
        |listen| format!("old devices send to {listen}, over an insecure link"),
    );
    let row = |device: &LegacyDeviceView| {
        [
            device.name.clone(),
            device.patient.as_ref().map_or_else(|| "nobody".into(), |patient| called.of(patient)),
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
        format!("nothing is kept of a device that is nobody's; give it to somebody: gateway legacy assign {name} PATIENT")
    }));
    lines.extend(status.refused.iter().map(|refusal| {
        format!("{} refused {}: {}", time::exactly(&refusal.time), refusal.source, refusal.reason)
    }));
    lines.join("\n")
}

fn imported(ImportView { added, changed, unchanged, sample_keys }: &ImportView) -> String {
    let keys = several(added.len(), "key");
    let mut said = format!("{keys} added, {} changed, {unchanged} known already", changed.len());
    if !sample_keys.is_empty() {
        said += &format!(
            "\nsample keys, which everybody knows, are refused without allow_sample_keys = true: {}",
            sample_keys.join(", ")
        );
    }
    if let Some(name) = added.iter().find(|name| !sample_keys.contains(name)) {
        said += &format!("\nnext: gateway legacy assign {name} PATIENT");
    }
    said
}
