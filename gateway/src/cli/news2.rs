//! `gateway observe` and `gateway news2`: record observations and show NEWS2 scores.

use std::{collections::BTreeSet, path::Path};

use alarms::{Condition, Priority};
use gateway_console::{observed::ObservationArgs, table::table};
use gateway_model::{
    exit,
    news2::{Part, Risk},
    request::{Request, operations as op},
    time,
    view::{AlarmView, News2View, PartView},
};
use host::exit::ExitError;

use super::{
    CommonArgs,
    alarms::priority,
    ask::{alarms_of, all_alarms},
    line,
    news2_table::score_file,
    print::{name_and_id, or_dash, or_empty, with_label},
};

pub(super) async fn observe(
    common: &CommonArgs,
    patient: String,
    typed: &ObservationArgs,
    withdraw: Option<u64>,
) -> Result<(), ExitError> {
    let request = match withdraw {
        Some(number) => Request::WithdrawObservation { patient, number },
        None => typed.request(patient, common.added.at.map(|at| at.0)),
    };
    let score = common.print_response(&request, format_score).await?;
    if let Some(at) = common.added.at.filter(|_| !common.json) {
        line(&format!(
            "recorded for {}; it replaces no later value",
            time::exactly(&gateway_model::event::rfc3339(at))
        ))?;
    }
    print_urgent_alarms(common, &score.patient).await
}

/// Prints a patient's urgent alarms: one extreme vital sign can be an emergency even if the NEWS2 risk is low.
async fn print_urgent_alarms(common: &CommonArgs, patient: &str) -> Result<(), ExitError> {
    if !common.json {
        let mut alarms = alarms_of(common, patient).await;
        alarms.retain(|alarm| alarm.priority > Priority::Low);
        if alarms.iter().any(|alarm| alarm.priority == Priority::High) {
            line("RESPOND NOW: a high-priority alarm overrides the advice for this score.")?;
        }
        for alarm in alarms {
            line(&format!("ALARM {}, {} priority: {}", alarm.alarm, priority(alarm.priority), alarm.text))?;
        }
    }
    Ok(())
}

pub(super) async fn news2(
    common: &CommonArgs,
    what: Option<String>,
    scale: Option<u8>,
) -> Result<(), ExitError> {
    match (what, scale) {
        (Some(path), None) if is_table(&path) => score_file(&path, common.json),
        (Some(patient), Some(scale)) => {
            let score = common.print_response(&Request::OxygenScale { patient, scale }, format_score).await?;
            print_urgent_alarms(common, &score.patient).await?;
            if scale == 2 { super::alarms::offer_scale_2_limits(common, score.patient).await } else { Ok(()) }
        }
        (None, Some(_)) => {
            Err(exit::usage("--scale requires a patient, for example: gateway news2 P001 --scale 2"))
        }
        (patient @ Some(_), None) => {
            let scores = common.call(op::News2 { patient }).await?;
            let Some(score) = scores.first() else { return Ok(()) };
            common.output(score, format_score(score).trim_end())?;
            print_urgent_alarms(common, &score.patient).await
        }
        (None, None) => {
            common.print_visible(op::News2 { patient: None }, format_scores).await?;
            if common.json { Ok(()) } else { print_urgent_patients(common).await }
        }
    }
}

async fn print_urgent_patients(common: &CommonArgs) -> Result<(), ExitError> {
    let alarms = all_alarms(common).await;
    let list = |heading: &str, applies: fn(&AlarmView) -> bool| {
        let patients: BTreeSet<_> = alarms
            .iter()
            .filter(|alarm| applies(alarm))
            .filter_map(|alarm| alarm.patient.as_deref())
            .collect();
        if patients.is_empty() {
            Ok(())
        } else {
            line(&format!("{heading} {}", Vec::from_iter(patients).join(", ")))
        }
    };
    list("IDENTITY UNCONFIRMED: another patient's values may be in the score of", |alarm| {
        alarm.condition == Condition::IdentityUnconfirmed
    })?;
    list("UNREADABLE VITAL SIGN: the score may be too low for", |alarm| {
        alarm.condition == Condition::UnreadableValue
    })?;
    list("RESPOND NOW, whatever the score: high-priority alarms for", |alarm| {
        alarm.priority == Priority::High
    })
}

/// Whether the argument names a file or standard input, rather than a patient.
fn is_table(what: &str) -> bool {
    let lower = what.to_lowercase();
    what == "-"
        || what.contains('/')
        || [".csv", ".tsv", ".txt"].iter().any(|end| lower.ends_with(end))
        || what.contains('.') && Path::new(what).is_file()
}

pub(super) fn parts(parts: &[Part]) -> String {
    parts.iter().map(|part| part.said()).collect::<Vec<_>>().join(", ")
}

/// The `gateway observe` flag for a NEWS2 parameter. It has a placeholder, not an example value, so that pasting it
/// cannot record false normal observations.
const fn flag(part: Part) -> &'static str {
    match part {
        Part::Respiration => "--resp NUMBER",
        Part::SpO2 => "--spo2 NUMBER",
        Part::Oxygen => "--oxygen YES-OR-NO",
        Part::Systolic => "--bp SYS/DIA",
        Part::Pulse => "--hr NUMBER",
        Part::Consciousness => "--acvpu LETTER",
        Part::Temperature => "--temp NUMBER",
    }
}

/// Number of recent observations printed as text. `--json` is not limited to these.
const MAX_OBSERVATIONS: usize = 5;

/// Formats a patient's NEWS2 score with its parameters and recent observations.
fn format_score(score: &News2View) -> String {
    let id = &score.patient;
    let who = name_and_id(&score.name, id);
    if score.child {
        return format!("{who}: {}{}", score.response, observations(score));
    }
    let trend = or_empty(score.trend, |trend| format!(" {}", trend.arrow()));
    let stands = match (score.total, score.shown) {
        (Some(total), _) => format!("{total}{trend}"),
        (None, 0) => "INCOMPLETE".into(),
        (None, shown) => format!("INCOMPLETE, at least {shown}"),
    };
    let risk = match score.shown_risk {
        Risk::Incomplete => "next step: ".into(),
        risk => format!("{} risk: ", risk.to_string().replace('_', " to ")),
    };
    let mut text = format!("NEWS2 of {who}: {stands}\n{}\n\n", with_label(&risk, &score.response));
    let rows = score.parts.iter().map(|PartView { part, value, points, by, time }| {
        let from = match (value, by, time) {
            (None, ..) => "MISSING".into(),
            (_, Some(by), Some(time)) => format!("{by}, {}", time::exactly(time)),
            _ => "device".into(),
        };
        [part.said().into(), value.clone().unwrap_or_else(|| "--".into()), or_dash(points), from]
    });
    text += &table(["", "VALUE", "POINTS", "FROM"], rows);
    if let Some(by) = &score.ordered_by {
        text += &format!("\nSpO2 is scored on scale 2 (88 to 92 %), by order of {by}");
    }
    if score.missing.is_empty() {
        let next = score.next.as_deref().map(time::exactly);
        text += &or_empty(next, |next| format!("\nnext observations due by {next}"));
    } else {
        let flags: Vec<&str> = score.missing.iter().map(|part| flag(*part)).collect();
        text += &format!("\nto complete the score: gateway observe {id} {}", flags.join(" "));
    }
    text + &observations(score)
}

/// Formats recent observations as a table. The score column is omitted for a child.
fn observations(score: &News2View) -> String {
    let before = score.observed.iter().take(MAX_OBSERVATIONS).map(|observed| {
        let (total, what) = match (&observed.withdrawn_by, observed.describe()) {
            (Some(name), what) => ("--".into(), format!("WITHDRAWN by {name}: {what}")),
            (None, what) => (observed.total.map_or_else(|| "?".into(), |total| total.to_string()), what),
        };
        let what = if observed.earlier_stay { format!("EARLIER STAY: {what}") } else { what }
            + &or_empty(observed.entered.as_deref(), |time| format!(" (entered {})", time::exactly(time)));
        [observed.number.to_string(), time::exactly(&observed.time), total, what, observed.by.clone()]
    });
    let head = ["NO.", "OBSERVED", "SCORE", "", "BY"];
    let table = match before.len() {
        0 => return String::new(),
        _ if score.child => table(without_score(head), before.map(without_score)),
        _ => table(head, before),
    };
    format!("\n\n{table}\nto withdraw a wrong entry: gateway observe {} --withdraw NUMBER", score.patient)
}

fn without_score<T>([number, time, _, what, by]: [T; 5]) -> [T; 4] {
    [number, time, what, by]
}

fn format_scores(scores: &[News2View]) -> String {
    if scores.is_empty() {
        return "no observations yet; to record some: gateway observe P001 --bp 120/80 --acvpu A --oxygen no --temp 36.8"
            .into();
    }
    let mut scores: Vec<&News2View> = scores.iter().collect();
    scores.sort_by_key(|score| std::cmp::Reverse((score.shown_risk, score.shown)));
    let rows = scores.into_iter().map(|score| {
        let name = or_empty(score.name.as_ref(), |name| format!("{name} "));
        let next = score.next.as_deref().filter(|_| score.due.is_empty()).map(time::exactly);
        [
            format!("{name}({})", score.patient),
            score.short(),
            next.unwrap_or_else(|| "DUE".into()),
            parts(&score.missing),
            score.response.clone(),
        ]
    });
    table(["PATIENT", "NEWS2", "OBSERVE AGAIN", "MISSING", "CALLS FOR"], rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patient_ids_are_distinguished_from_file_names() {
        for (what, is_one) in [
            ("P001", false),
            ("p.7", false),
            ("night.csv", true),
            ("./P001", true),
            ("-", true),
            ("A.TSV", true),
        ] {
            assert_eq!(is_table(what), is_one, "{what}");
        }
    }
}
