//! `gateway keys`: manages device keys. The gateway's own keys are handled in `own_keys`.

use std::{
    fmt::Display,
    io::ErrorKind,
    path::{Path, PathBuf},
    time::Duration,
};

use clap::{Args, Subcommand};
use gateway_console::table::table;
use gateway_model::{
    exit,
    request::{Operation, Request, operations as op},
    text::pluralise,
    time,
    time::millis,
    view::{KeyImportView, KeyView},
};
use gateway_ward::mqtt_monitors::GRACE;
use hospital::keyfile::{self, Keys};
use host::{
    command_line::parse_duration,
    exit::{Exit, ExitError},
    file,
};
use protocol::{id::WearableName, time::Readable};
use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::{
    CommonArgs,
    ask::{PatientNames, confirm_if_interactive, warn_of_wearers},
    json,
    legacy::LegacyCommand,
    own_keys, print_result,
};

/// Subcommands of `gateway keys`. A device is named HOSPITAL_PATIENT, from its MQTT topic.
#[derive(Debug, Clone, Subcommand)]
pub enum KeysCommand {
    /// List the gateway's keys, clients that still use old ones, and device keys. Shows no secrets.
    List {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// Show only this gateway key or device.
        #[arg(value_name = "NAME")]
        device: Option<String>,
    },
    /// Create keys for new or revoked MQTT monitors. For wearables and patient apps, use gateway provision.
    Provision {
        /// Gateway selection and the destination of the keys.
        #[command(flatten)]
        output: Output,
        /// Device names as HOSPITAL_PATIENT from the MQTT topic, such as hospital_1_patient_1.
        #[arg(required = true, value_name = "DEVICE")]
        devices: Vec<String>,
    },
    /// Rotate keys; clients do not have to pair again.
    #[command(arg = super::added_flags::compromised())]
    Rotate {
        /// Gateway selection and the destination of the keys.
        #[command(flatten)]
        output: Output,
        /// The gateway keys to rotate: login, alert, tls, devices, web, group, samples, recovery, or database (stop the
        /// gateway first). Or a device, such as hospital_1_patient_1.
        #[arg(required = true, value_name = "NAME")]
        devices: Vec<String>,
        /// How long a device's old key is still accepted: 0s to 24h [default: 10m].
        #[arg(long, value_name = "TIME", value_parser = parse_duration)]
        grace: Option<Duration>,
        /// When rotating `database`: a file with its passphrase, PIN or credential [default: prompt].
        #[arg(long, value_name = "FILE")]
        secret_file: Option<PathBuf>,
        /// Rotate a gateway key even if it cannot be backed up now.
        #[arg(long)]
        without_backup: bool,
        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
    /// Revoke the keys of MQTT monitors immediately and permanently. Their patients then raise a "no data" alarm.
    Revoke {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The devices to revoke, such as hospital_1_patient_1.
        #[arg(required = true, value_name = "DEVICE")]
        devices: Vec<String>,
        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
    /// Import new, changed and revoked keys from a file; other devices are unaffected.
    Import {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The key file: device_keys.json, backend_keys.json, or DEVICES_KEYS.txt for legacy Pico devices.
        file: PathBuf,
    },
    /// Export secret device keys as a device_keys.json; the export is journalled.
    Export {
        /// Gateway selection and the destination of the keys.
        #[command(flatten)]
        output: Output,
        /// The devices whose keys to export [default: all].
        #[arg(value_name = "DEVICE")]
        devices: Vec<String>,
    },
    /// Assign an unassigned MQTT monitor to a patient, regardless of its topic. To unassign it, use
    /// `gateway revoke DEVICE`.
    Assign {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The device's name, such as hospital_1_patient_1.
        device: String,
        /// The id of the patient who wears the device, such as P001.
        patient: String,
    },
}

/// Options for commands that output secret keys.
#[derive(Debug, Clone, Args)]
pub struct Output {
    #[command(flatten)]
    common: CommonArgs,
    /// Merge the keys into this file, such as device_keys.json, instead of printing them.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

impl KeysCommand {
    pub(super) async fn execute(self) -> Result<(), ExitError> {
        match self {
            Self::List { common, device: Some(device) } if !own_keys::is_own(&device) => {
                list(&common, op::Keys { device: Some(device) }).await
            }
            Self::List { common, device: name } => list_all(&common, name.as_deref()).await,
            Self::Provision { output, devices } => {
                output.write_keys(&Request::KeysProvision { devices }, "").await
            }
            Self::Rotate { output, devices, grace, secret_file, without_backup, yes }
                if devices.iter().any(|name| own_keys::is_own(name)) =>
            {
                if grace.is_some() || output.out.is_some() {
                    let message = "--grace and --out apply only to device keys: the gateway's own keys are never exported, and old ones stay in use until every client has the new ones";
                    return Err(exit::usage(message));
                }
                own_keys::rotate(&output.common, &devices, secret_file, yes, without_backup).await
            }
            Self::Rotate { output, devices, grace, .. } => {
                if output.common.added.compromised {
                    return Err(exit::usage(
                        "--compromised applies only to the gateway's keys; for a device, use --grace 0s",
                    ));
                }
                let more = match grace.unwrap_or(GRACE) {
                    Duration::ZERO => "; the old key is rejected from now on".into(),
                    grace => format!("; the old key is accepted for {}", Readable(grace)),
                };
                output.write_keys(&Request::KeysRotate { devices, grace_ms: grace.map(millis) }, &more).await
            }
            Self::Revoke { common, devices, yes } => {
                warn_of_wearers(&common, &devices).await;
                confirm_if_interactive(yes, &format!("Stop accepting vitals from {}?", devices.join(", ")))?;
                list(&common, op::KeysRevoke { devices }).await
            }
            Self::Import { common, file } => {
                let keys = file::read_text(&file, keyfile::MAX_FILE)
                    .map_err(|error| exit::in_file(Exit::Usage, &file, error))?;
                if pico::key::parse_file(&keys).is_ok_and(|boxes| !boxes.is_empty()) {
                    return LegacyCommand::Import { common, file }.execute().await;
                }
                common.print(op::KeysImport { keys }, format_import).await
            }
            Self::Export { output, devices } => output.write_keys(&Request::KeysExport { devices }, "").await,
            Self::Assign { common, device, patient } => {
                list(&common, op::KeysAssign { device, patient }).await
            }
        }
    }
}

impl Output {
    async fn write_keys(&self, request: &Request, more: &str) -> Result<(), ExitError> {
        // Check the output file first, so that no key is rotated if it cannot be saved.
        let file = self.out.as_deref().map(|path| keys_in(path).map(|keys| (path, keys))).transpose()?;
        let answer: Value = self.common.ask(request).await?;
        let new = keyfile::parse(&Zeroizing::new(answer.to_string())).map_err(exit::partial)?;
        let Some((path, mut all)) = file else {
            return if self.common.json {
                json(&answer)
            } else {
                print_result(keyfile::write(&new).trim_end())
            };
        };
        all.extend(new.clone());
        file::write_private(path, keyfile::write(&all).as_bytes()).map_err(|error| {
            let why = format!(
                "{error}. The gateway has stored the keys; to retrieve them, run: gateway keys export"
            );
            exit::in_file(Exit::InPart, path, why)
        })?;
        let keys = pluralise(new.len(), "key");
        let text = format!("{keys} written to {}, which only you can read{more}", path.display());
        let devices: Vec<_> = new.keys().collect();
        self.common.output(&json!({ "file": path.to_string_lossy(), "devices": devices }), &text)
    }
}

/// Reads the keys already in the output file, and checks that its directory is writable.
fn keys_in(path: &Path) -> Result<Keys, ExitError> {
    let refuse = |why: &dyn Display| exit::in_file(Exit::Usage, path, why);
    let folder = std::path::absolute(path).map(|path| path.with_file_name(""));
    folder
        .and_then(tempfile::tempfile_in)
        .map_err(|_| refuse(&"its directory is missing or not writable"))?;
    match file::read_text(path, keyfile::MAX_FILE).map(Zeroizing::new) {
        Ok(text) if text.trim().is_empty() => Ok(Keys::new()),
        Ok(text) => keyfile::parse(&text)
            .map_err(|error| refuse(&format_args!("the file was not changed, because {error}"))),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Keys::new()),
        Err(error) => Err(refuse(&error)),
    }
}

/// Lists the gateway keys with this name. Without a name, lists all gateway and device keys.
async fn list_all(common: &CommonArgs, name: Option<&str>) -> Result<(), ExitError> {
    let own = own_keys::fetch(common, name).await?;
    let devices = if name.is_none() { common.call(op::Keys { device: None }).await? } else { Vec::new() };
    if common.json {
        let devices = devices.iter().map(|key| json!(key));
        return json(&devices.chain(own.iter().map(|key| json!(key))).collect::<Vec<_>>());
    }
    let mut text = own_keys::format_keys(&own);
    if !devices.is_empty() {
        text = format!("{text}\n{}", device_table(&devices, &PatientNames::fetch(common).await));
    }
    print_result(text.trim_end())
}

async fn list(
    common: &CommonArgs,
    operation: impl Operation<Response = Vec<KeyView>>,
) -> Result<(), ExitError> {
    let called = PatientNames::fetch(common).await;
    common.print(operation, |all| device_table(all, &called)).await
}

fn device_table(all: &[KeyView], called: &PatientNames) -> String {
    let row = |key: &KeyView| {
        let notes = [
            key.sample_key.then(|| "SAMPLE key".to_owned()),
            (key.uses_old_key && key.revoked_at.is_none()).then(|| "has not used its new key".into()),
            key.grace_until.as_ref().map(|until| format!("old key valid until {}", time::exactly(until))),
        ];
        let dropped = key.dropped.iter().map(|(why, count)| format!("{count} dropped: {}", why.name()));
        [
            key.device.clone(),
            key.kind.clone(),
            key.status.clone(),
            key.patient.as_ref().map_or_else(|| "none".into(), |patient| called.of(patient)),
            key.taken.to_string(),
            notes.into_iter().flatten().chain(dropped).collect::<Vec<_>>().join("; "),
        ]
    };
    match all {
        [] => {
            "no device keys yet; to add some, run: gateway keys import FILE, or gateway keys provision DEVICE"
                .into()
        }
        all => table(["DEVICE", "KIND", "KEY", "PATIENT", "MESSAGES", "NOTES"], all.iter().map(row)),
    }
}

fn format_import(
    KeyImportView { added, rotated, revoked, outdated, unchanged, sample_keys }: &KeyImportView,
) -> String {
    let (added, revoked) = (pluralise(added.len(), "key"), revoked.len());
    let counts =
        format!("{added} added, {} rotated, {revoked} revoked, {unchanged} known already", rotated.len());
    let naming = |what: &str, names: &[WearableName]| {
        let names: Vec<&str> = names.iter().map(WearableName::as_str).collect();
        (!names.is_empty()).then(|| format!("\n{what}: {}", names.join(", ")))
    };
    let more = [
        naming(&format!("the previous key is accepted for {}", Readable(GRACE)), rotated),
        naming("NOT imported, because the gateway has a newer key or has revoked this one", outdated),
        naming("these keys are easy to guess, so rotate them", sample_keys),
    ];
    std::iter::once(counts).chain(more.into_iter().flatten()).collect()
}
