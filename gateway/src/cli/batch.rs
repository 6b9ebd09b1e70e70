//! `gateway provision batch`: the devices of a table one after the other, and a sheet of labels for them. What is done the gateway
//! knows, so the same command goes on where it stopped.

use std::{collections::BTreeMap, fs, net::SocketAddr, path::Path, time::Duration};

use gateway_console::client::Client;
use gateway_model::{
    arguments::Assignment,
    exit,
    request::Request,
    text::several,
    view::{DeviceView, JobView, PersonView, WearableView},
};
use host::{
    exit::{Exit, Stop},
    file,
    table::{StringRecord, Table},
};
use maud::{DOCTYPE, PreEscaped, html};
use protocol::{id::PatientId, pairing::code::PairingCode};
use provision::{qr::Qr, state::State, token::Scan};
use serde::Serialize;

use super::{
    Common,
    ask::{agreed, people},
    json, line,
    provision::{Network, SPARE, warn_if_second},
};

/// Longest table, in bytes.
const LONGEST: usize = 4 << 20;
/// How long labels wait for a device's first sample.
const FIRST_SAMPLE: Duration = Duration::from_secs(5);
/// What is wrong with a row whose patient is left empty.
const NOBODYS: &str = "it names no patient";
/// By this a sheet is known that may be written over.
const TITLE: &str = "Vitalward device labels";
/// Three labels of 63.5 x 38.1 mm in a row, 21 on a page of A4.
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
    /// The whole text of its QR code.
    scanned: Option<String>,
    serial: Option<String>,
    address: Option<SocketAddr>,
}

impl Row {
    /// Provisioned devices that may be this row's, whoever has them.
    fn alike<'a>(&self, devices: &'a [DeviceView]) -> impl Iterator<Item = &'a DeviceView> {
        devices.iter().filter(|device| device.state == State::Provisioned).filter(|device| {
            match &self.serial {
                Some(serial) => is(device.serial.as_deref(), serial),
                None => is(device.code_group.as_deref(), &self.code.selector.to_string()),
            }
        })
    }

    /// The device of this row, if it is provisioned.
    fn done<'a>(&self, devices: &'a [DeviceView]) -> Option<&'a DeviceView> {
        self.alike(devices).find(|device| is(device.patient.as_deref(), self.patient.as_str()))
    }

    /// For a row that failed: who has its device, if somebody seems to.
    fn elsewhere(&self, devices: &[DeviceView]) -> String {
        let said = |DeviceView { name, patient, .. }: &DeviceView| {
            let (has, wanted) = (patient.as_deref().unwrap_or_default(), &self.patient);
            format!(
                " (If it is {name}: {has} has that. To move it: gateway provision reprovision {name} --patient {wanted})"
            )
        };
        self.alike(devices).next().map(said).unwrap_or_default()
    }
}

fn is(known: Option<&str>, wanted: &str) -> bool {
    known.is_some_and(|known| known.eq_ignore_ascii_case(wanted))
}

/// What to ask if a patient stands in several rows: by a slip of the finger, somebody's vitals would count for another.
fn doubled(rows: &[Row], devices: &[DeviceView]) -> Option<String> {
    let mut of = BTreeMap::<String, Vec<&Row>>::new();
    rows.iter().for_each(|row| of.entry(row.patient.as_str().to_uppercase()).or_default().push(row));
    of.retain(|_, rows| rows.len() > 1 && rows.iter().any(|row| row.done(devices).is_none()));
    let lines = |rows: &[&Row]| rows.iter().map(|row| row.line.to_string()).collect::<Vec<_>>().join(", ");
    let said: Vec<String> =
        of.iter().map(|(patient, rows)| format!("{patient} is in the lines {}", lines(rows))).collect();
    (!said.is_empty())
        .then(|| format!("{}. Devices of one patient must be on the same body. Go on?", said.join("; ")))
}

/// What became of a row.
#[derive(Serialize)]
struct Outcome {
    line: usize,
    patient: String,
    device: Option<String>,
    /// `provisioned`, `already` or `failed`.
    outcome: &'static str,
    error: Option<String>,
}

pub(super) async fn batch(
    common: &Common,
    table: &Path,
    labels: Option<&Path>,
    network: Network,
    yes: bool,
) -> Result<(), Stop> {
    let saved = file::read(table, LONGEST).map_err(|error| refused(table, &error.to_string()))?;
    let rows = text(&saved).and_then(|text| rows(&text)).map_err(|why| refused(table, &why))?;
    labels.map(refuse_other_file).transpose()?;
    let network = network.read(common)?;
    let mut client = common.connect().await?;
    let before: Vec<DeviceView> = client.ask(&Request::Devices {}).await?;
    if let Some(question) = doubled(&rows, &before) {
        agreed(yes, &question)?;
    }
    // No later row would fare better.
    let is_fatal =
        |stop: &Stop| matches!(stop.code(), None | Some("not_allowed" | "locked" | "old_copy" | "storage"));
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
                    warn_if_second(&view, &people(common).await.unwrap_or_default());
                    ("provisioned", view.device, None)
                }
                Err(stop) if is_fatal(&stop) => {
                    let line = row.line;
                    let message =
                        format!("stopped at line {line}: {stop}. The same command goes on from there");
                    return Err(exit::reworded(&stop, message));
                }
                Err(stop) => {
                    ("failed", row.serial.clone(), Some(format!("{stop}{}", row.elsewhere(&before))))
                }
            },
        };
        failed += usize::from(error.is_some());
        if common.json {
            json(&Outcome { line: row.line, patient, device, outcome, error })?;
            continue;
        }
        let device = device.as_deref().unwrap_or("the device");
        let said = match (error, outcome) {
            // The table may be at fault as well as the device.
            (Some(error), _) => format!("line {} FAILED: {error}", row.line),
            (None, "already") => format!("{device} was provisioned before"),
            (None, _) => format!("{device} is provisioned"),
        };
        line(&format!("[{}/{}] {patient}: {said}", number + 1, rows.len()))?;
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
        let message = format!("{summary}. Mend the other lines and run the same command again");
        return Err(Stop::new(exit, message));
    }
    if !common.json {
        line(&summary)?;
    }
    Ok(())
}

/// Writes a sheet with the labels of these devices, however they were connected.
pub(super) async fn label(common: &Common, names: &[String], out: &Path) -> Result<(), Stop> {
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

fn refused(path: &Path, why: &str) -> Stop {
    exit::usage(format!("{}: {why}. Nothing was done", path.display()))
}

fn refuse_other_file(path: &Path) -> Result<(), Stop> {
    if path.exists() && !file::read_text(path, 64 * LONGEST).is_ok_and(|text| text.contains(TITLE)) {
        return Err(refused(path, "is there already, and is no sheet of labels; choose another name"));
    }
    Ok(())
}

async fn sheet_of(common: &Common, client: &mut Client, devices: &[&DeviceView]) -> Result<String, Stop> {
    let simulated = simulated(client, devices).await?;
    Ok(sheet(devices, &simulated, &people(common).await.unwrap_or_default()))
}

/// The ids of the wearables that are programs. Only their samples say so, and the first of the last device is still on its way.
/// It asks again and again: whoever waits for events stands in the journal as having read the ward, and gets none of others' patients.
async fn simulated(client: &mut Client, devices: &[&DeviceView]) -> Result<Vec<String>, Stop> {
    let end = tokio::time::Instant::now() + FIRST_SAMPLE;
    loop {
        let mut all: Vec<WearableView> = client.ask(&Request::Wearables {}).await?;
        all.retain(|wearable| devices.iter().any(|device| device.id == wearable.id));
        let is_awaited = |wearable: &WearableView| wearable.connected && wearable.data_age_ms.is_none();
        if !all.iter().any(is_awaited) || tokio::time::Instant::now() >= end {
            return Ok(all.into_iter().filter(|one| one.simulated).map(|one| one.id).collect());
        }
        tokio::time::sleep(FIRST_SAMPLE / 20).await;
    }
}

/// Excel's plain CSV is in the code page of its country. What is read of it here is ASCII, so other cells may be garbled.
fn text(saved: &[u8]) -> Result<String, String> {
    // .xlsx and .ods; .xls.
    if saved.starts_with(b"PK\x03\x04") || saved.starts_with(b"\xd0\xcf\x11\xe0") {
        return Err("is a spreadsheet's own file; save it there as CSV".into());
    }
    file::text(saved)
        .or_else(|_| file::text(String::from_utf8_lossy(saved).as_bytes()))
        .map_err(|error| error.to_string())
}

/// All rows, or what is wrong with each that cannot be read.
fn rows(text: &str) -> Result<Vec<Row>, String> {
    let table = Table::parse(text).map_err(|error| error.to_string())?;
    let (head, _) = table
        .head(&["patient", "code"])
        .map_err(|error| format!("{error}; the first line names the columns patient and code"))?;
    let mut lines = table.rows().iter().skip(head);
    let names = lines.next().map(|(_, names)| names.clone()).unwrap_or_default();
    let (mut rows, mut wrong, mut spares) = (Vec::<Row>::new(), Vec::new(), Vec::new());
    for (line, cells) in lines {
        match row(*line, &names, cells) {
            Ok(row) => match rows.iter().find(|earlier| earlier.code == row.code) {
                Some(twin) => wrong.push(format!("line {line} has the code of line {}", twin.line)),
                None => rows.push(row),
            },
            Err(_) if cell(&names, cells, "patient").is_none() => spares.push(line),
            Err(why) => wrong.push(format!("line {line}: {why}")),
        }
    }
    if let Some((first, more)) = spares.split_first() {
        let more = match more.len() {
            0 => String::new(),
            count => format!(", like {}", several(count, "later line")),
        };
        wrong.push(format!("line {first}: {NOBODYS}{more}. {SPARE}: take the lines of spares out"));
    }
    if !wrong.is_empty() {
        return Err(wrong.join("\n"));
    }
    if rows.is_empty() { Err("there is no device below the names of the columns".into()) } else { Ok(rows) }
}

fn cell<'a>(names: &StringRecord, cells: &'a StringRecord, wanted: &str) -> Option<&'a str> {
    let (_, cell) = names.iter().zip(cells).find(|(name, _)| name.eq_ignore_ascii_case(wanted))?;
    Some(cell.trim()).filter(|cell| !cell.is_empty())
}

fn row(line: usize, names: &StringRecord, cells: &StringRecord) -> Result<Row, Box<dyn std::error::Error>> {
    let cell = |wanted: &str| cell(names, cells, wanted);
    let patient = cell("patient").ok_or(NOBODYS)?.parse()?;
    let (code, serial) = (cell("code").ok_or("it has no code")?, cell("serial").map(str::to_owned));
    // A scanner types the whole QR code into the cell.
    if code.starts_with('{') {
        if !code.ends_with('}') {
            return Err("the QR code's text is cut: scan it again. If it ends at one of its commas, put ; between the columns, or save the table from a spreadsheet".into());
        }
        let scan = Scan::parse(code)?;
        let serial = serial.or_else(|| Some(scan.claims().identity.serial.to_string()));
        let scanned = Some(code.to_owned());
        return Ok(Row { line, patient, code: scan.code(), scanned, serial, address: None });
    }
    let address =
        cell("address").map(str::parse).transpose().map_err(|_| "an address looks like 192.0.2.7:40123")?;
    let code = code.parse().map_err(|error| format!("its code: {error}"))?;
    Ok(Row { line, patient, code, scanned: None, serial, address })
}

/// A label says which device goes to which bed. It names no person and opens nothing: its QR code is the device's id.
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

    #[test]
    fn a_patient_in_two_rows_is_asked_about_before_any_device_is_given() {
        let asked = |last: &str| {
            doubled(&rows(&format!("patient,code\nP011,ABC-DEF-GH2\n{last},JKM-NPQ-RS3\n")).unwrap(), &[])
        };
        assert_eq!(asked("P012"), None);
        assert!(asked("p011").unwrap().starts_with("P011 is in the lines 2, 3."));
    }

    #[test]
    fn a_scanned_text_between_commas_is_not_blamed_on_the_scan() {
        let why = rows("patient,code\nP001,{\"deviceId\":\"a\",\"pairingCode\":\"b\"}\n").unwrap_err();
        assert!(why.contains("put ; between the columns"), "{why}");
    }

    #[test]
    fn a_table_reads_the_same_however_it_was_saved() {
        let clean = rows("patient,code,serial\nP001,ABC-DEF-GH2,W1\nP002,ABC-DEF-GH3,\n").unwrap();
        assert_eq!((clean.len(), clean[0].serial.as_deref(), &clean[1].serial), (2, Some("W1"), &None));
        for saved in [
            "\u{feff}Serial;Note;CODE;Patient\r\nW1;\"a; b\";abc def gh2;P001\r\n;;\"ABCDEFGH3\"; P002 \r\n;;;\r\n",
            "patient\tcode\tserial\nP001\tABC-DEF-GH2\tW1\nP002\tABC-DEF-GH3",
        ] {
            assert_eq!(rows(&text(saved.as_bytes()).unwrap()).unwrap(), clean, "{saved}");
        }
        let western =
            b"patient;code;serial;Pfleger\r\nP001;ABC-DEF-GH2;W1;\xe4\r\nP002;ABC-DEF-GH3;;\xdf\r\n";
        assert_eq!(rows(&text(western).unwrap()).unwrap(), clean);
        assert!(text(b"PK\x03\x04\x14\0").unwrap_err().contains("save it there as CSV"));
    }

    #[test]
    fn a_table_with_a_mistake_is_refused_whole_and_the_line_is_named() {
        for (text, said) in [
            ("patient,code\nP001,ABC-DEF-GH2\nP002,ABC-DEF-GH\n", "line 3: its code: 1 character is missing"),
            ("patient,code\nP001,\nP002,\n", "line 2: it has no code\nline 3: it has no code"),
            ("patient,code\nP001,ABC-DEF-GH2\nP002,abcdefgh2\n", "line 3 has the code of line 2"),
            ("patient,code\n,ABC-DEF-GH2\n", "line 2: it names no patient"),
            (
                "patient,code,serial\n,,W1\n,,W2\n,,W3\n",
                "line 2: it names no patient, like 2 later lines. A spare",
            ),
            ("P001,ABC-DEF-GH2\n", "names the columns patient and code"),
            ("patient,code\n", "no device"),
        ] {
            assert!(rows(text).unwrap_err().contains(said), "{:?}", rows(text));
        }
    }
}
