//! `gateway hl7`: checks HL7 messages, and manages the bedside monitors that send them.

use std::path::{Path, PathBuf};

use clap::Subcommand;
use gateway_console::table::wide_table;
use gateway_model::{exit, request::operations as op, text::duration, view::Hl7MonitorView};
use hl7::{Bed, CodeMap, Mapping, Message, Mode, mllp};
use host::{
    exit::{Exit, ExitError},
    file,
};
use jiff::{Timestamp, tz::TimeZone};
use serde_json::{Value, json};

use super::{CommonArgs, ask::PatientNames, line, print::or_dash};

const MAX_FILE: usize = 16 << 20;

/// Subcommands of `gateway hl7`.
#[derive(Debug, Clone, Subcommand)]
#[non_exhaustive]
pub enum Hl7Command {
    /// Show what the gateway understands of the messages in a file. Needs no running gateway.
    Check {
        /// A file with one or more HL7 v2 messages, with or without MLLP frames.
        file: PathBuf,
        /// Read one of the sender's own observation ids as an MDC code, such as NIBP_S=150021. If the sender omits
        /// the unit, add it: NIBP_S=150021,mmHg.
        #[arg(long, value_name = "ID=MDC", value_parser = parse_code)]
        code: Vec<(String, Mapping)>,
        /// Print the result as JSON.
        #[arg(long)]
        json: bool,
    },
    /// List the monitors with their patients, clocks and unread observations.
    List(CommonArgs),
    /// Assign a monitor to a patient. To unassign it, use `gateway revoke NAME`.
    Assign {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The monitor's name in `gateway hl7 list`.
        name: String,
        /// The patient's id, such as P001.
        patient: String,
    },
    /// Decide whose the values are that a patient's monitor sent with another patient id.
    Decide {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The monitor's name in `gateway hl7 list`.
        name: String,
        /// The patient to whom the monitor is assigned.
        patient: String,
        /// The id that the monitor sent.
        other_id: String,
        /// `same` adds the values to the patient's record. `different` deletes them.
        #[arg(value_parser = ["same", "different"])]
        person: String,
    },
}

fn parse_code(text: &str) -> Result<(String, Mapping), &'static str> {
    let (id, code) = text.rsplit_once('=').ok_or("write the id and its MDC code, such as NIBP_S=150021")?;
    Ok((id.to_owned(), code.parse()?))
}

impl Hl7Command {
    pub(super) async fn execute(self) -> Result<(), ExitError> {
        match self {
            Self::Check { file, code, json } => check(&file, &code.into_iter().collect(), json),
            Self::List(common) => {
                let names = PatientNames::fetch(&common).await;
                common.print(op::Hl7Monitors {}, |all| list(all, &names)).await
            }
            Self::Assign { common, name, patient } => {
                let text =
                    format!("{name} is assigned to {}.", PatientNames::fetch(&common).await.of(&patient));
                common.print(op::Hl7Assign { name, patient }, |()| text.clone()).await
            }
            Self::Decide { common, name, patient, other_id: id, person } => {
                let same = person == "same";
                let text =
                    if same { "The values are in the patient's record." } else { "The values are deleted." };
                common.print(op::Hl7Decide { name, patient, id, same }, |()| text.into()).await
            }
        }
    }
}

fn list(all: &[Hl7MonitorView], names: &PatientNames) -> String {
    if all.is_empty() {
        return "No HL7 monitor has sent values. The configuration file's [hl7] section opens their port."
            .into();
    }
    let rows = all.iter().map(|one| {
        let clock = one.clock_behind_ms.filter(|ms| ms.abs() >= 10_000);
        let clock = clock
            .map(|ms| format!("{} {}", duration(ms.unsigned_abs()), if ms > 0 { "behind" } else { "ahead" }));
        let marks = [(one.simulated, "SIMULATED"), (one.insecure, "insecure link")];
        let marks = marks.into_iter().filter(|(is_so, _)| *is_so).map(|(_, mark)| mark.to_owned());
        [
            one.name.clone(),
            one.patient.as_ref().map_or_else(|| "UNASSIGNED".into(), |patient| names.of(patient)),
            or_dash(&one.patient_ids.first()),
            or_dash(&one.heard_ms.map(|ms| format!("{} ago", duration(ms)))),
            or_dash(&clock),
            one.vitals.iter().take(2).cloned().chain(marks).collect::<Vec<_>>().join(", "),
        ]
    });
    let notes = all.iter().flat_map(|one| {
        let (name, patient) = (&one.name, or_dash(&one.patient));
        let unconfirmed = one.unconfirmed.iter().map(move |held| {
            format!("IDENTITY UNCONFIRMED for id {:?}. Check the bed, then: gateway hl7 decide {name} {patient} ID same|different", held.id)
        });
        let refused = one.refused.iter().map(|why| format!("refused {why}"));
        let unknown = (!one.unknown_codes.is_empty()).then(|| format!("stored without alarms: {}", one.unknown_codes.join(", ")));
        unconfirmed.chain(refused).chain(unknown).map(move |note| format!("{name}: {note}"))
    });
    let table = wide_table(["MONITOR", "PATIENT", "SENDS ID", "LAST DATA", "CLOCK", "VALUES"], rows);
    [table.trim_end().to_owned()].into_iter().chain(notes).collect::<Vec<_>>().join("\n")
}

fn check(path: &Path, codes: &CodeMap, as_json: bool) -> Result<(), ExitError> {
    let bytes = file::read(path, MAX_FILE).map_err(|error| exit::in_file(Exit::Usage, path, error))?;
    // An editor may have saved the file as UTF-16.
    let is_utf_16 = bytes.iter().take(4).any(|byte| *byte == 0);
    let bytes = file::text(&bytes).ok().filter(|_| is_utf_16).map_or(bytes, String::into_bytes);
    let decode = |bytes: &Vec<u8>| Message::decode(bytes, &TimeZone::system(), codes);
    let messages: Vec<_> = mllp::messages_of_file(&bytes).iter().map(decode).collect();
    if messages.is_empty() {
        return Err(exit::in_file(
            Exit::Usage,
            path,
            "no line begins with MSH, so this is not an HL7 v2 message",
        ));
    }
    let all: Vec<Value> = messages.iter().map(describe).collect();
    if as_json {
        line(&Value::from(all).to_string())
    } else {
        line(&all.iter().map(text).collect::<Vec<_>>().join("\n\n"))
    }
}

fn describe(Message { header, beds }: &Message) -> Value {
    json!({
        "type": header.kind.join("^"),
        "sender": header.sender[0],
        "control_id": header.control_id,
        "rejected": beds.as_ref().err().map(ToString::to_string),
        "beds": beds.iter().flatten().map(describe_bed).collect::<Vec<_>>(),
    })
}

fn describe_bed(bed: &Bed) -> Value {
    let observations = |is_known: bool| {
        let all = bed.observations.iter().filter(|one| one.known.is_some() == is_known).map(|one| {
            json!({
                "name": one.known.map_or(one.label.as_str(), |known| known.name),
                "value": one.value.map(protocol::vitals::Decimal::to_f64),
                "unit": one.unit,
                "mode": match one.mode {
                    Mode::Cuff => "cuff",
                    Mode::Spot => "spot",
                    Mode::Arterial => "arterial line",
                    Mode::Continuous => "continuous",
                },
                "time": one.time.and_then(|time| Timestamp::from_millisecond(time.unix_ms).ok()).map(|time| time.to_string()),
                "code": one.code.to_string(),
            })
        });
        all.collect::<Vec<_>>()
    };
    let refused = bed.refused.iter().map(|one| json!({"name": one.label, "reason": one.reason}));
    let alarms = bed.alarms.iter().map(|one| {
        json!({"name": one.name, "active": one.is_active, "priority": one.priority, "technical": one.is_technical, "raised": one.is_urgent()})
    });
    let unmapped = bed.possible_vital_signs().map(|one| &one.label);
    json!({
        "location": bed.location,
        "equipment": bed.equipment,
        "patient_ids": bed.patient_ids,
        "simulated": bed.simulated,
        "values": observations(true),
        "unknown": observations(false),
        "may_be_vital_signs": unmapped.collect::<Vec<_>>(),
        "refused": refused.collect::<Vec<_>>(),
        "alarms": alarms.collect::<Vec<_>>(),
    })
}

/// Renders a message's description for people.
fn text(message: &Value) -> String {
    let items = |of: &Value, key: &str| of.get(key).and_then(Value::as_array).cloned().unwrap_or_default();
    let word = |of: &Value, key: &str| match of.get(key) {
        Some(Value::String(text)) if !text.is_empty() => host::plain::printable(text),
        Some(Value::Number(number)) => number.as_f64().unwrap_or_default().to_string(),
        Some(Value::Array(all)) if !all.is_empty() => {
            all.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(", ")
        }
        _ => "-".into(),
    };
    let is = |of: &Value, key: &str| of.get(key) == Some(&Value::Bool(true));
    let mut lines = vec![format!(
        "{} from {}, control id {}",
        word(message, "type"),
        word(message, "sender"),
        word(message, "control_id")
    )];
    match (word(message, "rejected").as_str(), items(message, "beds").len()) {
        ("-", 0) => lines.push("No vital signs or alarms. Waveforms are acknowledged but not stored.".into()),
        ("-", _) => {}
        (why, _) => lines.push(format!("REJECTED: {why}")),
    }
    for bed in items(message, "beds") {
        let simulated = if is(&bed, "simulated") { ", SIMULATED" } else { "" };
        lines.push(format!(
            "Bed {}, patient id {}{simulated}",
            word(&bed, "location"),
            word(&bed, "patient_ids")
        ));
        for (key, head) in [("values", "VITAL SIGN"), ("unknown", "STORED WITHOUT ALARMS")] {
            let rows = items(&bed, key)
                .into_iter()
                .map(|one| ["name", "value", "unit", "mode", "time", "code"].map(|key| word(&one, key)));
            if rows.len() > 0 {
                lines.push(
                    wide_table([head, "VALUE", "UNIT", "MODE", "TIME", "CODE"], rows).trim_end().into(),
                );
            }
        }
        if !items(&bed, "may_be_vital_signs").is_empty() {
            let names = host::plain::printable(&word(&bed, "may_be_vital_signs"));
            lines.push(format!(
                "MAY BE VITAL SIGNS: {names}. Map each id with --code ID=MDC, or use --code ID=other."
            ));
        }
        lines.extend(
            items(&bed, "refused")
                .iter()
                .map(|one| format!("REFUSED {}: {}", word(one, "name"), word(one, "reason"))),
        );
        lines.extend(items(&bed, "alarms").iter().map(|one| {
            let effect = if is(one, "raised") {
                "raises an alarm"
            } else if is(one, "active") {
                "raises no alarm"
            } else {
                "has ended"
            };
            format!("Monitor alarm {} ({} priority) {effect}", word(one, "name"), word(one, "priority"))
        }));
    }
    lines.join("\n")
}
