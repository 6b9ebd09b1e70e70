//! `gateway patient` and `gateway clinic`: admissions, patient details, and the clinic's name and telephone number.

use std::collections::BTreeMap;

use alarms::Sign;
use clap::{Args, Subcommand};
use gateway_console::table::table;
use gateway_model::{
    discharge, exit,
    messages::Language,
    person::Details,
    record::{Field, Fields},
    request::{Request, operations as op},
    text::variant_name,
    time,
    view::{ClinicView, PersonView},
};
use gateway_ward::is_child;
use host::exit::ExitError;
use protocol::time::UnixMillis;

use super::{
    CommonArgs,
    ask::{last_alerts, open_alarms, people, require_confirmation, warn},
    line, now,
    print::{name_and_id, or_dash, or_empty},
    record, standby,
    time_args::parse_end,
};

/// Subcommands of `gateway patient`.
#[derive(Debug, Subcommand)]
pub enum PatientCommand {
    /// Admit a patient. They need no computer: a wearable is enough.
    Add {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The patient's name.
        #[arg(value_name = "NAME")]
        called: String,
        /// The patient id [default: the next free one]. Use a discharged patient's id to readmit them.
        #[arg(long, value_name = "ID")]
        patient: Option<String>,
        /// The patient's other details.
        #[command(flatten)]
        known: DetailArgs,
    },
    /// Change a patient's details; an empty value ("") clears a field.
    Edit {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The patient id, such as P001.
        patient: String,
        /// The patient's name.
        #[arg(long)]
        name: Option<String>,
        /// The patient's other details.
        #[command(flatten)]
        known: DetailArgs,
    },
    /// Move a patient to another room or bed.
    Move {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The patient id, such as P001.
        patient: String,
        /// The new room or bed.
        #[arg(value_name = "ROOM", required_unless_present = "to")]
        room: Option<String>,
        /// The new room or bed, as an alternative to the positional argument.
        #[arg(long = "room", value_name = "ROOM", conflicts_with = "room")]
        to: Option<String>,
    },
    /// Pause a patient's monitoring alarms until a given time, for example during an examination.
    #[command(arg = super::added_flags::yes("Skip confirmation, even if alarms are open or the end time is many hours away"))]
    Standby {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The patient id, such as P001.
        patient: String,
        /// When standby ends: 2h (from now), 16:00, "2026-12-22 08:00"; at most 7 days.
        #[arg(long, value_name = "T", value_parser = parse_end, required_unless_present = "end")]
        until: Option<UnixMillis>,
        /// End standby now.
        #[arg(long, conflicts_with = "until")]
        end: bool,
    },
    /// Discharge a patient. Frees the bed and revokes their patient app and wearables; their record is retained.
    #[command(arg = super::added_flags::discharge_reason())]
    Discharge {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The patient id, such as P001.
        patient: String,
        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
    /// Show a patient's details, stays, notes and corrections.
    Show {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The patient id, such as P001.
        patient: String,
    },
    /// List all current and former patients.
    List {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Mark a vital sign as no longer monitored: its absence raises no alarm until a device measures it again.
    Unmonitor {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The patient id, such as P001.
        patient: String,
        /// The vital sign: hr, spo2, resp, temp, sys, dia, map or etco2.
        #[arg(value_parser = parse_sign)]
        sign: Sign,
    },
    /// Find current and former patients.
    Find {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// A name, id, date of birth or hospital number.
        text: String,
    },
    /// Add a clinical note, with your name and the time.
    Note {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The patient id, such as P001.
        patient: String,
        /// The note.
        text: String,
    },
    /// Link two records of the same person. Each then shows the other's allergies.
    Link {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The patient id, such as P001.
        patient: String,
        /// The id of the other record.
        other: String,
    },
    /// Remove the link between two records.
    Unlink {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The patient id, such as P001.
        patient: String,
        /// The id of the other record.
        other: String,
    },
    /// Withdraw a note, or undo `revoke --wrong-patient`. The entry stays in the record.
    Withdraw {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The patient id, such as P001.
        patient: String,
        /// The entry's number, as listed by `gateway patient show`.
        number: u64,
    },
}

fn parse_sign(text: &str) -> Result<Sign, &'static str> {
    let is_named =
        |sign: &Sign| [sign.label(), sign.name()].iter().any(|name| name.eq_ignore_ascii_case(text));
    Sign::ALL.into_iter().find(is_named).ok_or("use hr, spo2, resp, temp, sys, dia, map or etco2")
}

/// Flags for a patient's details other than the name.
#[derive(Debug, Args)]
pub struct DetailArgs {
    /// The patient's room or bed.
    #[arg(long)]
    room: Option<String>,
    /// The patient's telephone number.
    #[arg(long)]
    phone: Option<String>,
    /// The patient's date of birth.
    #[arg(long, value_name = "1950-02-01")]
    born: Option<String>,
    /// General notes, which are kept between stays. For progress notes, use `gateway patient note`.
    #[arg(long)]
    notes: Option<String>,
    /// The family name, for systems that need it separately.
    #[arg(long, value_name = "NAME")]
    family_name: Option<String>,
    /// The hospital number (medical record number).
    #[arg(long, alias = "mrn", value_name = "NUMBER")]
    hospital_number: Option<String>,
    /// The organisation that issued the hospital number: a name or a URI.
    #[arg(long)]
    issuer: Option<String>,
    /// The patient's allergies, or "none known".
    #[arg(long)]
    allergies: Option<String>,
    /// The resuscitation status for this stay.
    #[arg(long, value_name = "for-cpr|dnacpr|not-recorded")]
    resuscitation: Option<String>,
}

impl DetailArgs {
    /// Splits the flags into the released details and the other fields.
    fn into_details(self, name: Option<String>) -> (Details, Fields) {
        let Self { room, phone, born, notes, family_name, hospital_number, issuer, allergies, resuscitation } =
            self;
        let more = [
            (Field::FamilyName, family_name),
            (Field::HospitalNumber, hospital_number),
            (Field::Issuer, issuer),
            (Field::Allergies, allergies),
            (Field::Resuscitation, resuscitation),
        ];
        (
            Details { name, room, phone, born, notes },
            more.into_iter().filter_map(|(field, value)| Some((field, value?))).collect(),
        )
    }
}

fn all_fields((details, more): &(Details, Fields)) -> Fields {
    details.clone().into_fields().into_iter().chain(more.clone()).collect()
}

pub(super) async fn patient(command: PatientCommand) -> Result<(), ExitError> {
    let (common, request) = match command {
        PatientCommand::Add { common, called, patient, known } => {
            let (mut typed, mut patient) = (known.into_details(Some(called)), patient);
            if patient.is_none()
                && let Some(returning) = record::returning_patient(&common, &all_fields(&typed)).await?
            {
                (patient, typed.0.name) = (Some(returning.id), returning.name.or(typed.0.name));
            }
            let fields = all_fields(&typed);
            // Use the released operations where they suffice, because the running gateway may be older.
            (
                common,
                if typed.1.is_empty() {
                    Request::Admit { patient, person: typed.0 }
                } else {
                    Request::AdmitPatient { patient, fields }
                },
            )
        }
        PatientCommand::Edit { common, patient, name, known } => {
            let typed = known.into_details(name);
            let changes = all_fields(&typed);
            if changes.is_empty() {
                return Err(exit::usage("specify what to change, for example --room 12"));
            }
            let expected = Fields::new();
            (
                common,
                if typed.1.is_empty() {
                    Request::EditPatient { patient, person: typed.0 }
                } else {
                    Request::EditRecord { patient, changes, expected }
                },
            )
        }
        PatientCommand::Find { common, text } => {
            let render = |found: &Vec<PersonView>| match &found[..] {
                [] => "no patient was found".into(),
                found => found.iter().map(PersonView::identify).collect::<Vec<_>>().join("\n"),
            };
            return common.print(op::FindPatients { text }, render).await;
        }
        PatientCommand::Note { common, patient, text } => {
            return common.print(op::AddNote { patient, text }, record::describe_entry).await;
        }
        PatientCommand::Link { common, patient, other } => {
            return common.print(op::LinkPatients { patient, other }, record::describe_entry).await;
        }
        PatientCommand::Unlink { common, patient, other } => {
            return record::unlink(&common, patient, &other).await;
        }
        PatientCommand::Withdraw { common, patient, number } => {
            return common.print(op::WithdrawEntry { patient, number }, record::describe_entry).await;
        }
        PatientCommand::Move { common, patient, room, to } => {
            let person = Details { room: room.or(to), ..Details::default() };
            (common, Request::EditPatient { patient, person })
        }
        PatientCommand::Standby { common, patient, until, .. } => {
            let request = standby::request(&common, patient, until).await?;
            (common, request)
        }
        PatientCommand::Unmonitor { common, patient, sign } => {
            if let Ok(person) = common.call(op::Person { patient: patient.clone() }).await {
                open_alarms(&common, &person.id).await.iter().for_each(|warning| warn(warning));
            }
            if let Some(risk) = Language::English.get(&format!("unmonitor.risk.{}", variant_name(sign))) {
                warn(risk);
            }
            let text = |signs: &Vec<Sign>| {
                let labels: Vec<&str> = signs.iter().map(|sign| sign.label()).collect();
                format!("not monitored until a device measures it again: {}", labels.join(", "))
            };
            return common.print(op::Unmonitor { patient, sign }, text).await;
        }
        PatientCommand::Discharge { common, patient, yes } => {
            let person = common.call(op::Person { patient: patient.clone() }).await;
            if let Ok(person) = &person {
                open_alarms(&common, &person.id).await.iter().for_each(|warning| warn(warning));
            }
            let has_left = person.as_ref().is_ok_and(|person| person.discharged.is_some());
            if !yes {
                require_confirmation(false, &consequences(&common, &person?).await?)?;
            }
            if let Some(reason) = common.added.discharge_reason.as_ref().filter(|_| !has_left) {
                let changes = [(Field::DischargeReason, reason.clone())].into();
                common
                    .call(op::EditRecord { patient: patient.clone(), changes, expected: Fields::new() })
                    .await?;
            }
            (common, Request::Discharge { patient })
        }
        PatientCommand::Show { common, patient } => return record::show(&common, patient).await,
        PatientCommand::List { common } => return common.print_visible(op::People { all: true }, list).await,
    };
    let is_new = matches!(request, Request::Admit { .. } | Request::AdmitPatient { .. });
    let person = common.print_response(&request, format_status).await?;
    let sets_age = is_new
        || matches!(&request, Request::EditPatient { person, .. } if person.born.is_some())
        || matches!(&request, Request::EditRecord { changes, .. } if changes.contains_key(&Field::Born));
    if sets_age && is_child(person.born.as_deref(), now()) {
        warn(&format!(
            "this patient is a child, and the default alarm limits are for adults. Set their own: gateway limits {} --hr LOW..HIGH --resp LOW..HIGH --map LOW..HIGH",
            person.id
        ));
    }
    if is_new && !common.json {
        // Warn about a duplicate name, because a patient admitted twice would appear as two beds.
        for other in people(&common).await.unwrap_or_default() {
            if other.id != person.id && other.name == person.name {
                line(&format!(
                    "NOTE: another patient has the same name: {}{}",
                    patient_label(&other),
                    in_room(&other)
                ))?;
            }
        }
    }
    Ok(())
}

/// Builds the confirmation prompt that lists the consequences of a discharge.
async fn consequences(common: &CommonArgs, person: &PersonView) -> Result<String, ExitError> {
    let wearables = common.call(op::Wearables {}).await?;
    let beds = common.call(op::Patients {}).await?;
    let (bed, now) = (beds.iter().find(|bed| bed.id == person.id), now());
    let all = discharge::consequences(&person.id, bed, &wearables, &last_alerts(common).await, now);
    let mut lines: Vec<_> = all.iter().map(|message| message.in_english(now)).collect();
    let effects = lines.split_off(all.iter().take_while(|message| message.code != "discharge.hint").count());
    lines.push(format!("Discharge {}? {}", patient_label(person), effects.join(" ")));
    Ok(lines.join("\n"))
}

/// Formats a patient as `Patient C (P003)`.
pub(super) fn patient_label(person: &PersonView) -> String {
    name_and_id(&person.name, &person.id)
}

fn in_room(person: &PersonView) -> String {
    or_empty(person.room.as_ref(), |room| format!(", room {room}"))
}

/// Summarises a patient's current status, with pairing hints if nothing is paired.
fn format_status(person: &PersonView) -> String {
    let state = match (&person.discharged, &person.standby_until) {
        (Some(when), _) => {
            format!(", discharged {}; any app or wearable of theirs is revoked", time::exactly(when))
        }
        (None, Some(until)) => {
            let left = time::parsed(until).map(|end| time::remaining(end, now()));
            format!(", on standby until {} (for {})", time::exactly(until), left.unwrap_or_default())
        }
        (None, None) => String::new(),
    };
    let mut text = format!("{}{}{state}", patient_label(person), in_room(person));
    if person.discharged.is_none() && !person.has_computer && person.wearables.is_empty() {
        let id = &person.id;
        text += &format!(
            "\nto pair a wearable: gateway pair --wearable {id}\nto pair a patient app: gateway pair {id}\nif either shows a QR code: gateway provision enter CODE --patient {id}"
        );
    }
    text
}

fn list(people: &[PersonView]) -> String {
    if people.is_empty() {
        return "no patients yet; admit one with: gateway patient add \"NAME\" --room 12".into();
    }
    let (mut known, mut twins) = (BTreeMap::<String, &str>::new(), Vec::<&str>::new());
    for person in people {
        let id = person.id.to_ascii_uppercase();
        if let Some(twin) = known.insert(id, &person.id) {
            twins.extend([twin, &person.id]);
        }
    }
    let rows = people.iter().map(|person| {
        let state = match (&person.discharged, &person.standby_until) {
            (Some(when), _) => format!("discharged {}", time::exactly(when)),
            (None, Some(until)) => format!("standby until {}", time::exactly(until)),
            (None, None) => "here".into(),
        };
        let devices = person.has_computer.then(|| "app".to_owned());
        let devices: Vec<String> = devices.into_iter().chain(person.wearables.iter().cloned()).collect();
        let devices = if devices.is_empty() { "-".into() } else { devices.join(", ") };
        [person.id.clone(), or_dash(&person.name), or_dash(&person.room), state, devices]
    });
    let mut text = table(["ID", "NAME", "ROOM", "STATE", "DEVICES"], rows);
    if !twins.is_empty() {
        text += &format!("\nthese ids differ only in capitals, so type them exactly: {}", twins.join(", "));
    }
    text
}

pub(super) async fn clinic(
    common: &CommonArgs,
    name: Option<String>,
    phone: Option<String>,
) -> Result<(), ExitError> {
    let render = |clinic: &ClinicView| {
        match clinic {
        ClinicView { name: None, phone: None } => {
            "the clinic's details are not entered yet; patients see them on their screens. To enter them: gateway clinic --name \"NAME\" --phone NUMBER"
                .into()
        }
        ClinicView { name, phone } => {
            let [name, phone] = [name, phone].map(|text| text.as_deref().unwrap_or("not entered yet"));
            format!("name: {name}\ntelephone: {phone}")
        }
    }
    };
    common.print(op::Clinic { name, phone }, render).await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn person(id: &str) -> PersonView {
        PersonView { id: id.into(), admitted: "2026-12-21T10:00:00Z".into(), ..PersonView::default() }
    }

    #[test]
    fn list_warns_about_ids_that_differ_only_in_case() {
        let people = ["P001", "P002", "p001"].map(person);
        assert!(list(&people).ends_with("type them exactly: P001, p001"), "{}", list(&people));
        assert!(!list(&people[..2]).contains("capitals"));
    }
}
