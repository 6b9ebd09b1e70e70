//! The table of devices for batch provisioning.

use std::{collections::BTreeMap, net::SocketAddr};

use protocol::{id::PatientId, pairing::code::PairingCode};
use provision::{state::State, token::Scan};
use serde::{Deserialize, Serialize};

use crate::{
    table::{self, Column, UserTable},
    text::pluralise,
    view::DeviceView,
};

/// The error for a row with an empty patient cell.
const NOBODYS: &str = "the patient column is empty";
/// The advice against provisioning a device that has no patient.
pub const SPARE: &str = "Provision a spare device only when a patient needs it";

/// A table of devices as it was understood.
#[derive(Debug, Serialize, Deserialize, utoipa::ToSchema)]
pub struct BatchPlan {
    pub rows: Vec<BatchRow>,
    /// How the file was read, and what to confirm before provisioning.
    pub notices: Vec<String>,
}

/// The arguments of `provision_enter` for one line.
#[derive(Debug, Serialize, Deserialize, utoipa::ToSchema)]
pub struct BatchRow {
    pub line: usize,
    pub patient: String,
    pub code: String,
    pub serial: Option<String>,
    pub address: Option<String>,
    /// The device's id, if it is already provisioned for this patient.
    pub done: Option<String>,
}

impl BatchPlan {
    /// # Errors
    /// The errors of all invalid rows.
    pub fn read(bytes: &[u8], devices: &[DeviceView]) -> Result<Self, String> {
        let mut notices = Vec::new();
        let rows = rows(bytes, |notice| notices.push(notice.clone()))?;
        notices.extend(duplicate_prompt(&rows, devices));
        let planned = |row: Row| BatchRow {
            line: row.line,
            patient: row.patient.to_string(),
            code: row.entry(),
            address: row.address.map(|address| address.to_string()),
            done: row.done(devices).map(|device| device.id.clone()),
            serial: row.serial,
        };
        Ok(Self { rows: rows.into_iter().map(planned).collect(), notices })
    }
}

/// One device to provision.
#[derive(Debug, PartialEq, Eq)]
pub struct Row {
    pub line: usize,
    pub patient: PatientId,
    pub code: PairingCode,
    /// The full text of the device's QR code, if it was scanned.
    pub scanned: Option<String>,
    pub serial: Option<String>,
    pub address: Option<SocketAddr>,
}

impl Row {
    /// The text to enter for this device.
    pub fn entry(&self) -> String {
        self.scanned.clone().unwrap_or_else(|| self.code.to_string())
    }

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
    pub fn done<'a>(&self, devices: &'a [DeviceView]) -> Option<&'a DeviceView> {
        self.matching_devices(devices)
            .find(|device| equals_ignoring_case(device.patient.as_deref(), self.patient.as_str()))
    }

    /// A hint for a failed row whose device seems to be assigned to another patient.
    pub fn reassignment_hint(&self, devices: &[DeviceView]) -> String {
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
pub fn duplicate_prompt(rows: &[Row], devices: &[DeviceView]) -> Option<String> {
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

/// Parses all rows, and passes on the notices about how the file was read.
///
/// # Errors
/// The errors of all invalid rows.
pub fn rows(bytes: &[u8], notify: impl FnMut(&String)) -> Result<Vec<Row>, String> {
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
    table.notices.iter().for_each(notify);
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

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(text: &str) -> Result<Vec<Row>, String> {
        super::rows(text.as_bytes(), |_| ())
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
        assert_eq!(super::rows(western, |_| ()).unwrap(), clean);
        assert!(super::rows(b"PK\x03\x04\x14\0", |_| ()).unwrap_err().contains("save it as CSV"));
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
