//! `gateway provision batch`: provisions devices by bulk import from a CSV file, and writes a label sheet. Devices that
//! are already provisioned are skipped, so running the command again resumes it.

use std::{collections::BTreeMap, fs, net::SocketAddr, path::Path, time::Duration};

use gateway_console::client::Client;
use gateway_model::{
    arguments::Assignment,
    exit,
    request::Request,
    table::{self, Column, UserTable},
    text::pluralise,
    view::{DeviceView, JobView, PersonView, WearableView},
};
use host::{
    exit::{Exit, ExitError},
    file,
};
use maud::{DOCTYPE, PreEscaped, html};
use protocol::{id::PatientId, pairing::code::PairingCode};
use provision::{qr::Qr, state::State, token::Scan};
use serde::Serialize;

use super::{
    CommonArgs,
    ask::{people, require_confirmation},
    json, line,
    provision::{Network, SPARE, warn_if_additional_wearable},
};

/// Maximum size of the CSV file, in bytes.
const MAX_CSV_BYTES: usize = 4 << 20;
/// How long to wait for a device's first sample, which shows whether its label must say SIMULATED.
const FIRST_SAMPLE_TIMEOUT: Duration = Duration::from_secs(5);
/// The error for a row with an empty patient cell.
const NOBODYS: &str = "the patient column is empty";
/// The label sheet's title. Only a file that contains it may be overwritten.
const TITLE: &str = "Vitalward device labels";
/// CSS for A4 sheets of 21 labels, three per row, each 63.5 x 38.1 mm.
const STYLE: &str = "@page{size:A4;margin:15.1mm 7.2mm}body{margin:0;font:10pt sans-serif;display:grid;\
    grid-template-columns:repeat(3,63.5mm);column-gap:2.5mm;color:#000;background:#fff}\
    div{height:38.1mm;display:flex;align-items:center;overflow:hidden;break-inside:avoid;overflow-wrap:anywhere}\
    svg{width:25mm;flex:none}p{margin:0 2mm 0 0}b,small{display:block}b{font-size:12pt}small{font-size:6.5pt;margin-top:1mm}\
    @media screen{body{margin:5mm}div{outline:1px dashed #bbb}}";

#[derive(Debug, PartialEq)]
struct Row {
    line: usize,
    patient: PatientId,
    code: PairingCode,
    /// The full text of the device's QR code, if it was scanned.
    scanned: Option<String>,
    serial: Option<String>,
    address: Option<SocketAddr>,
}

impl Row {
    /// Provisioned devices that match this row's serial number or code, for any patient.
    fn matching_devices<'a>(&self, devices: &'a [DeviceView]) -> impl Iterator<Item = &'a DeviceView> {
        devices.iter().filter(|device| device.state == State::Provisioned).filter(|device| {
            match &self.serial {
                Some(serial) => equals_ignoring_case(device.serial.as_deref(), serial),
                None => equals_ignoring_case(device.code_group.as_deref(), &self.code.selector.to_string()),
            }
        })
    }

    /// The device that this CSV row describes, if it is already provisioned.
    fn done<'a>(&self, devices: &'a [DeviceView]) -> Option<&'a DeviceView> {
        self.matching_devices(devices)
            .find(|device| equals_ignoring_case(device.patient.as_deref(), self.patient.as_str()))
    }

    /// A hint for a failed row whose device seems to be assigned to another patient.
    fn reassignment_hint(&self, devices: &[DeviceView]) -> String {
        let describe = |DeviceView { name, patient, .. }: &DeviceView| {
            let (has, wanted) = (patient.as_deref().unwrap_or_default(), &self.patient);
            format!(
                " (If this is {name}, it is assigned to {has}. To move it: gateway provision reprovision {name} --patient {wanted})"
            )
        };
        self.matching_devices(devices).next().map(describe).unwrap_or_default()
    }
}

fn equals_ignoring_case(known: Option<&str>, wanted: &str) -> bool {
    known.is_some_and(|known| known.eq_ignore_ascii_case(wanted))
}

/// Returns a confirmation prompt if a patient appears in several rows, because a typo would record one person's vitals
/// under another.
fn duplicate_prompt(rows: &[Row], devices: &[DeviceView]) -> Option<String> {
    let mut of = BTreeMap::<String, Vec<&Row>>::new();
    rows.iter().for_each(|row| of.entry(row.patient.as_str().to_uppercase()).or_default().push(row));
    of.retain(|_, rows| rows.len() > 1 && rows.iter().any(|row| row.done(devices).is_none()));
    let lines = |rows: &[&Row]| rows.iter().map(|row| row.line.to_string()).collect::<Vec<_>>().join(", ");
    let text_lines: Vec<String> =
        of.iter().map(|(patient, rows)| format!("{patient} appears in lines {}", lines(rows))).collect();
    (!text_lines.is_empty()).then(|| {
        format!("{}. All devices of a patient must be worn by that person. Continue?", text_lines.join("; "))
    })
}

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
    let rows = rows(&saved).map_err(|why| refused(table, &why))?;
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
            code: row.scanned.clone().unwrap_or_else(|| row.code.to_string()),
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
    Ok(sheet(devices, &simulated, &people(common).await.unwrap_or_default()))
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

/// Parses all rows, or returns the errors of all invalid ones.
fn rows(bytes: &[u8]) -> Result<Vec<Row>, String> {
    const COLUMNS: [Column; 4] = [
        Column::required("patient", "patientid id"),
        Column::required("code", "pairingcode qr qrcode"),
        Column::optional("serial", "serialnumber serialno sn"),
        Column::optional("address", "ipaddress"),
    ];
    let table = UserTable::read(bytes, &COLUMNS).map_err(|error| match error {
        host::table::TableError::Columns(why) => {
            format!("{why}; the first line must name the columns patient and code")
        }
        other => other.to_string(),
    })?;
    table.notices.iter().for_each(|notice| super::ask::warn(notice));
    let (mut rows, mut wrong, mut spares) = (Vec::<Row>::new(), Vec::new(), Vec::new());
    for cells @ table::Row { line, .. } in table.rows() {
        match row(&cells) {
            Ok(row) => match rows.iter().find(|earlier| earlier.code == row.code) {
                Some(twin) => wrong.push(format!("line {line} repeats the code of line {}", twin.line)),
                None => rows.push(row),
            },
            Err(_) if cells.get("patient").is_none() => spares.push(line),
            Err(why) => wrong.push(format!("line {line}: {why}")),
        }
    }
    if let Some((first, more)) = spares.split_first() {
        let more = match more.len() {
            0 => String::new(),
            count => format!(", as in {}", pluralise(count, "later line")),
        };
        wrong.push(format!("line {first}: {NOBODYS}{more}. {SPARE}: remove the lines of spare devices"));
    }
    if !wrong.is_empty() {
        return Err(wrong.join("\n"));
    }
    if rows.is_empty() { Err("the file lists no devices below its header".into()) } else { Ok(rows) }
}

fn row(cells: &table::Row<'_>) -> Result<Row, Box<dyn std::error::Error>> {
    let (line, cell) = (cells.line, |wanted: &str| cells.get(wanted));
    let patient = cell("patient").ok_or(NOBODYS)?.parse()?;
    let (code, serial) = (cell("code").ok_or("the code column is empty")?, cell("serial").map(str::to_owned));
    // A barcode scanner enters the QR code's whole JSON payload into the cell.
    if code.starts_with('{') {
        if !code.ends_with('}') {
            return Err("the QR code's text is truncated: scan it again. If it ends at one of its commas, put ; between the columns, or save the table from a spreadsheet".into());
        }
        let scan = Scan::parse(code)?;
        let serial = serial.or_else(|| Some(scan.claims().identity.serial.to_string()));
        let scanned = Some(code.to_owned());
        return Ok(Row { line, patient, code: scan.code(), scanned, serial, address: None });
    }
    let address = cell("address")
        .map(str::parse)
        .transpose()
        .map_err(|_| "the address must be an IP address and port, such as 192.0.2.7:40123")?;
    let code = code.parse().map_err(|error| format!("invalid code: {error}"))?;
    Ok(Row { line, patient, code, scanned: None, serial, address })
}

/// Renders labels that match devices to beds. A label has no patient name and no secret: its QR code is the device's
/// id.
fn sheet(devices: &[&DeviceView], simulated: &[String], people: &[PersonView]) -> String {
    let room = |device: &DeviceView| {
        people.iter().find(|person| Some(&person.id) == device.patient.as_ref())?.room.as_ref()
    };
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head { meta charset="utf-8"; title { (TITLE) } style { (PreEscaped(STYLE)) } }
            body {
                @for device in devices {
                    div {
                        @if let Some(qr) = Qr::for_paper(&device.id) {
                            svg viewBox={ "0 0 " (qr.side()) " " (qr.side()) } shape-rendering="crispEdges" { path d=(qr.svg_path()) {} }
                        }
                        p {
                            b { (device.serial.as_deref().unwrap_or(&device.name)) }
                            (device.patient.as_deref().unwrap_or_default())
                            @if let Some(room) = room(device) { ", room " (room) }
                            @if simulated.contains(&device.id) { b { "SIMULATED" } }
                            small { (device.id) }
                        }
                    }
                }
            }
        }
    };
    page.into_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(text: &str) -> Result<Vec<Row>, String> {
        super::rows(text.as_bytes())
    }

    #[test]
    fn bed_with_a_hash_sign_is_a_row() {
        assert_eq!(rows("bed,patient,code\n11,P001,ABC-DEF-GH2\n#12,P002,JKM-NPQ-RS3\n").unwrap().len(), 2);
    }

    #[test]
    fn duplicate_patient_requires_confirmation() {
        let asked = |last: &str| {
            duplicate_prompt(
                &rows(&format!("patient,code\nP011,ABC-DEF-GH2\n{last},JKM-NPQ-RS3\n")).unwrap(),
                &[],
            )
        };
        assert_eq!(asked("P012"), None);
        assert!(asked("p011").unwrap().starts_with("P011 appears in lines 2, 3."));
    }

    #[test]
    fn qr_text_split_at_commas_suggests_semicolons() {
        let why = rows("patient,code\nP001,{\"deviceId\":\"a\",\"pairingCode\":\"b\"}\n").unwrap_err();
        assert!(why.contains("put ; between the columns"), "{why}");
    }

    #[test]
    fn csv_dialects_and_encodings_parse_alike() {
        let clean = rows("patient,code,serial\nP001,ABC-DEF-GH2,W1\nP002,ABC-DEF-GH3,\n").unwrap();
        assert_eq!((clean.len(), clean[0].serial.as_deref(), &clean[1].serial), (2, Some("W1"), &None));
        for saved in [
            "\u{feff}Serial;Note;CODE;Patient\r\nW1;\"a; b\";abc def gh2;P001\r\n;;\"ABCDEFGH3\"; P002 \r\n;;;\r\n",
            "patient\tcode\tserial\nP001\tABC-DEF-GH2\tW1\nP002\tABC-DEF-GH3",
        ] {
            assert_eq!(rows(saved).unwrap(), clean, "{saved}");
        }
        let western =
            b"patient;code;serial;Pfleger\r\nP001;ABC-DEF-GH2;W1;\xe4\r\nP002;ABC-DEF-GH3;;\xdf\r\n";
        assert_eq!(super::rows(western).unwrap(), clean);
        assert!(super::rows(b"PK\x03\x04\x14\0").unwrap_err().contains("save it as CSV"));
    }

    #[test]
    fn invalid_row_rejects_the_file_and_names_its_line() {
        for (text, expected) in [
            (
                "patient,code\nP001,ABC-DEF-GH2\nP002,ABC-DEF-GH\n",
                "line 3: invalid code: 1 character is missing",
            ),
            (
                "patient,code\nP001,\nP002,\n",
                "line 2: the code column is empty\nline 3: the code column is empty",
            ),
            ("patient,code\nP001,ABC-DEF-GH2\nP002,abcdefgh2\n", "line 3 repeats the code of line 2"),
            ("patient,code\n,ABC-DEF-GH2\n", "line 2: the patient column is empty"),
            (
                "patient,code,serial\n,,W1\n,,W2\n,,W3\n",
                "line 2: the patient column is empty, as in 2 later lines. Provision a spare",
            ),
            ("P001,ABC-DEF-GH2\n", "must name the columns patient and code"),
            ("patient,code\n", "no device"),
        ] {
            assert!(rows(text).unwrap_err().contains(expected), "{:?}", rows(text));
        }
    }
}
