//! `gateway provision batch`: provisions devices by bulk import from a CSV file, and writes a label sheet. Devices that
//! are already provisioned are skipped, so running the command again resumes it.

use std::{fs, path::Path, time::Duration};

use gateway_console::client::Client;
use gateway_model::{
    arguments::Assignment,
    device_table::{duplicate_prompt, rows},
    exit,
    request::Request,
    view::{DeviceView, JobView, WearableView},
};
use gateway_reports::{
    handover::Style,
    labels::{TITLE, sheet},
};
use host::{
    exit::{Exit, ExitError},
    file,
};
use provision::state::State;
use serde::Serialize;

use super::{
    CommonArgs,
    ask::{people, require_confirmation, warn},
    json, line,
    provision::{Network, warn_if_additional_wearable},
};

/// Maximum size of the CSV file, in bytes.
const MAX_CSV_BYTES: usize = 4 << 20;
/// How long to wait for a device's first sample, which shows whether its label must say SIMULATED.
const FIRST_SAMPLE_TIMEOUT: Duration = Duration::from_secs(5);

/// The result of provisioning one row.
#[derive(Serialize)]
struct Outcome {
    line: usize,
    patient: String,
    device: Option<String>,
    /// The row's status: `provisioned`, `already` or `failed`.
    outcome: &'static str,
    error: Option<String>,
}

pub(super) async fn batch(
    common: &CommonArgs,
    table: &Path,
    labels: Option<&Path>,
    network: Network,
    yes: bool,
) -> Result<(), ExitError> {
    let saved = file::read(table, MAX_CSV_BYTES).map_err(|error| refused(table, &error.to_string()))?;
    let rows = rows(&saved, |notice| warn(notice)).map_err(|why| refused(table, &why))?;
    labels.map(refuse_other_file).transpose()?;
    let network = network.read(common)?;
    let mut client = common.connect().await?;
    let before: Vec<DeviceView> = client.ask(&Request::Devices {}).await?;
    if let Some(question) = duplicate_prompt(&rows, &before) {
        require_confirmation(yes, &question)?;
    }
    // These errors would affect every later row too, so they stop the batch.
    let is_fatal = |stop: &ExitError| {
        matches!(stop.code(), None | Some("not_allowed" | "locked" | "old_copy" | "storage"))
    };
    let mut failed = 0;
    for (number, row) in rows.iter().enumerate() {
        let patient = row.patient.to_string();
        let request = Request::ProvisionEnter {
            code: row.entry(),
            address: row.address.map(|address| address.to_string()),
            serial: row.serial.clone(),
            start: Some(Assignment { patient: Some(patient.clone()), network: network.clone() }),
        };
        let (outcome, device, error) = match row.done(&before) {
            Some(device) => ("already", device.serial.clone(), None),
            None => match client.ask::<JobView>(&request).await {
                Ok(view) => {
                    warn_if_additional_wearable(&view, &people(common).await.unwrap_or_default());
                    ("provisioned", view.device, None)
                }
                Err(stop) if is_fatal(&stop) => {
                    let line = row.line;
                    let message =
                        format!("stopped at line {line}: {stop}. Run the same command again to resume");
                    return Err(exit::reworded(&stop, message));
                }
                Err(stop) => {
                    ("failed", row.serial.clone(), Some(format!("{stop}{}", row.reassignment_hint(&before))))
                }
            },
        };
        failed += usize::from(error.is_some());
        if common.json {
            json(&Outcome { line: row.line, patient, device, outcome, error })?;
            continue;
        }
        let device = device.as_deref().unwrap_or("the device");
        let rendered = match (error, outcome) {
            // Name the line, because the fault may be in the CSV file rather than the device.
            (Some(error), _) => format!("line {} FAILED: {error}", row.line),
            (None, "already") => format!("{device} was provisioned before"),
            (None, _) => format!("{device} is provisioned"),
        };
        line(&format!("[{}/{}] {patient}: {rendered}", number + 1, rows.len()))?;
    }
    let mut summary = format!("{} of {} provisioned", rows.len() - failed, rows.len());
    if let Some(path) = labels {
        let devices: Vec<DeviceView> = client.ask(&Request::Devices {}).await?;
        let done: Vec<&DeviceView> = rows.iter().filter_map(|row| row.done(&devices)).collect();
        let sheet = sheet_of(common, &mut client, &done).await?;
        let not_written =
            |error| exit::partial(format!("{summary}, but {} cannot be written: {error}", path.display()));
        fs::write(path, sheet).map_err(not_written)?;
        summary += &format!("; their labels are in {}", path.display());
    }
    if failed > 0 {
        let exit = if failed == rows.len() { Exit::Failed } else { Exit::InPart };
        let message = format!("{summary}. Fix the failed lines and run the same command again");
        return Err(ExitError::new(exit, message));
    }
    if !common.json {
        line(&summary)?;
    }
    Ok(())
}

/// Writes a label sheet for the named devices, whether paired or provisioned.
pub(super) async fn label(common: &CommonArgs, names: &[String], out: &Path) -> Result<(), ExitError> {
    refuse_other_file(out)?;
    let mut client = common.connect().await?;
    let all: Vec<DeviceView> = client.ask(&Request::Devices {}).await?;
    let named = |name: &String| {
        let is_it = |device: &&DeviceView| {
            device.state != State::NotProvisioned
                && [&device.name, &device.id].iter().any(|known| known.eq_ignore_ascii_case(name))
        };
        let unknown = || format!("no device called {name} is paired; `gateway provision list` lists them");
        all.iter().find(is_it).ok_or_else(|| exit::failed(unknown()))
    };
    let devices: Vec<&DeviceView> = names.iter().map(named).collect::<Result<_, _>>()?;
    let file = out.display().to_string();
    fs::write(out, sheet_of(common, &mut client, &devices).await?)
        .map_err(|error| exit::failed(format!("{file} cannot be written: {error}")))?;
    let text = format!("{file}: open it in a browser, and print it");
    common.output(&serde_json::json!({ "file": file }), &text)
}

fn refused(path: &Path, why: &str) -> ExitError {
    exit::usage(format!("{}: {why}. Nothing was done", path.display()))
}

fn refuse_other_file(path: &Path) -> Result<(), ExitError> {
    if path.exists() && !file::read_text(path, 64 * MAX_CSV_BYTES).is_ok_and(|text| text.contains(TITLE)) {
        return Err(refused(path, "already exists and is not a label sheet; choose another name"));
    }
    Ok(())
}

async fn sheet_of(
    common: &CommonArgs,
    client: &mut Client,
    devices: &[&DeviceView],
) -> Result<String, ExitError> {
    let simulated = simulated(client, devices).await?;
    Ok(sheet(devices, &simulated, &people(common).await.unwrap_or_default(), Style::Within))
}

/// Returns the ids of the simulated wearables. Only a sample reveals that, so this waits for each device's first one.
/// It polls, because an event subscription is journalled as a read of the ward and omits other care teams' patients.
async fn simulated(client: &mut Client, devices: &[&DeviceView]) -> Result<Vec<String>, ExitError> {
    let end = tokio::time::Instant::now() + FIRST_SAMPLE_TIMEOUT;
    loop {
        let mut all: Vec<WearableView> = client.ask(&Request::Wearables {}).await?;
        all.retain(|wearable| devices.iter().any(|device| device.id == wearable.id));
        let is_awaited = |wearable: &WearableView| wearable.connected && wearable.data_age_ms.is_none();
        if !all.iter().any(is_awaited) || tokio::time::Instant::now() >= end {
            return Ok(all.into_iter().filter(|one| one.simulated).map(|one| one.id).collect());
        }
        tokio::time::sleep(FIRST_SAMPLE_TIMEOUT / 20).await;
    }
}
