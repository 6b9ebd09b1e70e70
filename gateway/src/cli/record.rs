//! The `gateway patient` commands that concern the whole record: returning patients, notes, links and history.

use gateway_console::table::table;
use gateway_model::{
    record::{Field, Fields, RecordItem},
    request::operations as op,
    time,
    view::{PersonView, RecordEntryView, RecordView},
};
use host::exit::{Exit, ExitError};

use super::{
    CommonArgs,
    ask::{can_ask, prompt, warn},
    patient::patient_label,
    print::{or_dash, or_empty},
};

/// Offers the records that may be this person's, and returns the one that the user confirms. A script gets a warning
/// and a new record, which can be linked later.
pub(super) async fn returning_patient(
    common: &CommonArgs,
    fields: &Fields,
) -> Result<Option<PersonView>, ExitError> {
    let similar = common.call(op::SimilarPatients { fields: fields.clone() }).await.unwrap_or_else(|stop| {
        // The admission itself reports the other errors, and an older gateway cannot search.
        if ExitError::exit_of(&stop) == Exit::Failed {
            warn(&format!(
                "former patients were not searched, so check for an earlier record and its allergies: {stop}"
            ));
        }
        Vec::new()
    });
    for known in similar
        .iter()
        .filter(|known| known.discharged.is_some() || known.name.as_ref() != fields.get(&Field::Name))
    {
        let (id, who) = (&known.id, host::plain::printable(&known.identify()));
        if !can_ask() || common.json || known.discharged.is_none() {
            warn(&format!(
                "this may be {who}. If it is the same person, link the records: gateway patient link NEW-ID {id}"
            ));
        } else if ["y", "yes"]
            .contains(&&*prompt(&format!("Is this {who}? Readmit that record? y/N "))?.to_lowercase())
        {
            return Ok(Some(known.clone()));
        }
    }
    Ok(None)
}

pub(super) fn describe_entry(
    RecordEntryView { number, patient, content, withdrawn_by, .. }: &RecordEntryView,
) -> String {
    match withdrawn_by {
        Some(_) => format!("entry {number} of {patient} is withdrawn: {content}"),
        None => format!(
            "entry {number} of {patient}: {content}\nto undo it: gateway patient withdraw {patient} {number}"
        ),
    }
}

pub(super) async fn unlink(common: &CommonArgs, patient: String, other: &str) -> Result<(), ExitError> {
    let mut before = None;
    loop {
        let record = common.call(op::Record { patient: patient.clone(), before }).await?;
        let is_link = |entry: &&RecordEntryView| {
            entry.withdrawn.is_none()
                && matches!(&entry.content, RecordItem::Link { other: id } if id.eq_ignore_ascii_case(other))
        };
        if let Some(link) = record.entries.iter().find(is_link) {
            return common.print(op::WithdrawEntry { patient, number: link.number }, describe_entry).await;
        }
        before = Some(record.before.ok_or_else(|| {
            gateway_model::exit::failed(format!("{patient} has no direct link to {other}"))
        })?);
    }
}

pub(super) async fn show(common: &CommonArgs, patient: String) -> Result<(), ExitError> {
    let record = match common.call(op::Record { patient: patient.clone(), before: None }).await {
        Ok(record) => record,
        // An older gateway has only the details.
        Err(error) => {
            let person = common.call(op::Person { patient }).await.map_err(|_| error)?;
            RecordView {
                person,
                stays: Vec::new(),
                assignments: Vec::new(),
                entries: Vec::new(),
                before: None,
            }
        }
    };
    let RecordView { person, stays, entries, before, .. } = &record;
    let computer = if person.has_computer { "yes" } else { "none: messages do not reach this patient" };
    let devices =
        if person.wearables.is_empty() { "none: nothing is measured" } else { &person.wearables.join(", ") };
    let facts = &person.facts;
    let lines = [
        ("room", person.room.clone()),
        ("phone", person.phone.clone()),
        ("born", person.born.clone()),
        ("admitted", Some(time::exactly(&person.admitted))),
        ("standby until", person.standby_until.as_deref().map(time::exactly)),
        ("discharged", person.discharged.as_deref().map(time::exactly)),
        ("app", Some(computer.into())),
        ("devices", Some(devices.into())),
        ("notes", person.notes.clone()),
        ("hospital no.", facts.full_number()),
        (
            "allergies",
            facts.resuscitation.map(|_| facts.all_allergies().unwrap_or_else(|| "not recorded".into())),
        ),
        ("resuscitation", facts.resuscitation.map(|status| status.to_string())),
        ("same person", Some(facts.linked.join(", ")).filter(|ids| !ids.is_empty())),
    ];
    let known = lines
        .into_iter()
        .filter_map(|(what, text)| Some(format!("\n{what:<13} {}", text?.replace('\n', "\n              "))));
    let mut text = patient_label(person) + &known.collect::<String>();
    if stays.len() > 1 || facts.discharge_reason.is_some() {
        let rows = stays.iter().map(|stay| {
            let discharged = or_dash(&stay.discharged.as_deref().map(time::exactly));
            [
                stay.number.to_string(),
                time::exactly(&stay.admitted),
                discharged,
                or_dash(&stay.room),
                or_dash(&stay.discharge_reason),
            ]
        });
        text +=
            &format!("\n\n{}", table(["STAY", "ADMITTED", "DISCHARGED", "ROOM", "REASON"], rows).trim_end());
    }
    if !entries.is_empty() {
        let rows =
            entries.iter().map(|RecordEntryView { number, time, by, content, withdrawn_by, .. }| {
                let withdrawn = or_empty(withdrawn_by.as_ref(), |name| format!("WITHDRAWN by {name}: "));
                [
                    number.to_string(),
                    time::exactly(time),
                    by.clone(),
                    format!("{withdrawn}{content}").replace('\n', " "),
                ]
            });
        text += &format!("\n\n{}", table(["NO.", "ENTERED", "BY", ""], rows).trim_end());
    }
    text += &or_empty(*before, |_| {
        format!("\nolder entries are not shown; gateway export {} has all", person.id)
    });
    common.output(&record, &text)
}
