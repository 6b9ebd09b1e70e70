//! `gateway observe` and `gateway news2`: record observations and show NEWS2 scores. Scoring a CSV file needs no
//! gateway.

use std::{
    borrow::Cow,
    io::{self, IsTerminal, Write},
    path::Path,
};

use alarms::Priority;
use gateway_console::{
    observed::{ObservationArgs, OnOxygen, decimal},
    table::table,
};
use gateway_model::{
    exit,
    news2::{Consciousness, Part, Risk, Scale, Score, Signs},
    request::{Request, operations as op},
    time,
    view::{News2View, PartView},
};
use host::{
    exit::{ExitError, written},
    file, plain,
    table::{Table, TableError, row},
};
use serde::Serialize;

use super::{
    CommonArgs,
    alarms::priority,
    ask::alarms_of,
    json, line, notice,
    print::{name_and_id, or_dash, or_empty, with_label},
};

/// Maximum size of a CSV file, in bytes.
const MAX_FILE: usize = 64 << 20;
/// The input columns, in the order of [`Part::ALL`].
const INPUT_COLUMNS: [&str; 7] = ["rr", "spo2", "on_o2", "sbp", "pulse", "acvpu", "temp_c"];
const SCALE: &str = "scale";
/// The output columns: the points for each parameter, then the total and the risk.
const OUTPUT_COLUMNS: [&str; 9] =
    ["s_rr", "s_spo2", "s_o2", "s_sbp", "s_pulse", "s_acvpu", "s_temp", "total", "risk"];
/// Cell contents that mean a missing value.
const MISSING_MARKERS: [&str; 7] = ["", "-", "--", "?", "na", "n/a", "null"];
/// Maximum number of row errors in one message.
const MAX_ERRORS: usize = 5;

pub(super) async fn observe(
    common: &CommonArgs,
    patient: String,
    typed: &ObservationArgs,
    withdraw: Option<u64>,
) -> Result<(), ExitError> {
    let request = match withdraw {
        Some(number) => Request::WithdrawObservation { patient, number },
        None => Request::Observe { patient, observation: typed.observation() },
    };
    let score = common.print_response(&request, format_score).await?;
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
        (None, None) => common.print_visible(op::News2 { patient: None }, format_scores).await,
    }
}

/// Whether the argument names a file or standard input, rather than a patient.
fn is_table(what: &str) -> bool {
    let lower = what.to_lowercase();
    what == "-"
        || what.contains('/')
        || [".csv", ".tsv", ".txt"].iter().any(|end| lower.ends_with(end))
        || what.contains('.') && Path::new(what).is_file()
}

fn parts(parts: &[Part]) -> String {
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
        let (total, what) = match (&observed.withdrawn_by, &observed.observation) {
            (Some(name), what) => ("--".into(), format!("WITHDRAWN by {name}: {what}")),
            (None, what) => {
                (observed.total.map_or_else(|| "?".into(), |total| total.to_string()), what.to_string())
            }
        };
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

/// The NEWS2 result for one CSV row.
#[derive(Serialize)]
struct Scored {
    line: usize,
    points: [Option<u8>; 7],
    total: Option<u8>,
    /// The risk level, or `incomplete` if a parameter is missing.
    risk: String,
    missing: Vec<Part>,
}

impl Scored {
    fn new(line: usize, score: &Score) -> Self {
        let total = score.total();
        Self {
            line,
            points: Part::ALL.map(|part| score.points(part)),
            total: total.map(|total| total.points),
            risk: total.map_or_else(|| "incomplete".into(), |total| total.risk().to_string()),
            missing: score.missing().collect(),
        }
    }

    fn cells(&self) -> impl Iterator<Item = String> {
        let number = |points: &Option<u8>| or_empty(*points, |points| points.to_string());
        self.points.iter().chain([&self.total]).map(number).chain([self.risk.clone()])
    }
}

fn is_missing(text: &str) -> bool {
    MISSING_MARKERS.iter().any(|nothing| text.eq_ignore_ascii_case(nothing))
}

/// Parses one CSV cell into `signs`.
fn cell(part: Part, text: &str, signs: &mut Signs) -> Result<(), String> {
    if is_missing(text) {
        return Ok(());
    }
    let value = match part {
        Part::Consciousness => {
            text.parse::<Consciousness>().map(|awake| awake.number()).map_err(|e| e.to_string())?
        }
        Part::Oxygen => text.parse::<OnOxygen>().map(|OnOxygen(given)| given.into())?,
        _ => {
            let number = decimal(text).ok_or_else(|| format!("{text:?} is not a number"))?;
            return signs.set(part, number).map_err(|error| error.to_string());
        }
    };
    *signs = signs.with(part, Some(value));
    Ok(())
}

/// Prints a CSV file with NEWS2 columns added. Prints nothing if any row is invalid.
fn score_file(path: &str, as_json: bool) -> Result<(), ExitError> {
    let failed = |why: String| exit::failed(format!("{path}: {why}"));
    let bytes = if path == "-" {
        file::read_from(io::stdin(), MAX_FILE)
    } else {
        file::read(Path::new(path), MAX_FILE)
    };
    let text = bytes.and_then(|bytes| file::text(&bytes)).map_err(|error| failed(error.to_string()))?;
    let (table, scored) = scored(&text).map_err(|error| failed(error.to_string()))?;
    if as_json {
        return json(&scored);
    }
    let is_shown = io::stdout().is_terminal();
    let mut out = io::BufWriter::new(io::stdout().lock());
    let put = table.iter().try_for_each(|line| {
        // Neutralise control characters for a terminal; redirected output stays unchanged.
        let line = if is_shown { plain::printable(line).into() } else { Cow::from(line) };
        out.write_all(line.as_bytes())
    });
    written(put.and_then(|()| out.flush()))?;
    let incomplete: Vec<&Scored> = scored.iter().filter(|row| row.total.is_none()).collect();
    if let Some(first) = incomplete.first() {
        let (count, all, missing) = (incomplete.len(), scored.len(), parts(&first.missing));
        notice(format!("{count} of {all} rows are incomplete; line {} has no {missing}", first.line));
    }
    Ok(())
}

fn scored(text: &str) -> Result<(Vec<String>, Vec<Scored>), TableError> {
    let parsed = Table::parse(text)?;
    let (head, places) = parsed.head(&INPUT_COLUMNS)?;
    let (_, names) = parsed.rows().get(head).ok_or(TableError::NoColumn(INPUT_COLUMNS[0]))?;
    let scale = names.iter().position(|name| name.eq_ignore_ascii_case(SCALE));
    // Replace the score columns of an already scored file, but keep any unrelated `risk` column.
    let last = |wanted: &&str| {
        let is_it = |at: &usize| names.get(*at).is_some_and(|name| name.eq_ignore_ascii_case(wanted));
        (0..names.len()).rfind(is_it)
    };
    let old: Option<Vec<usize>> = OUTPUT_COLUMNS.iter().map(last).collect();
    let old = old.unwrap_or_default();
    // Some programs end each line with a separator.
    let is_named = |at: &usize| names.get(*at).is_some_and(|name| !name.is_empty());
    let count = (0..names.len()).rev().find(is_named).map_or(0, |last| last + 1);
    let kept = |cells: &host::table::StringRecord| -> Vec<String> {
        let cells = (0..count).filter(|at| !old.contains(at)).map(|at| cells.get(at).unwrap_or_default());
        cells.map(str::to_owned).collect()
    };
    let mut lines = vec![row(kept(names).into_iter().chain(OUTPUT_COLUMNS.map(str::to_owned)))];
    let (mut scored, mut faults) = (Vec::new(), Vec::new());
    for (line, cells) in parsed.rows().iter().skip(head + 1) {
        let text = |place: usize| cells.get(place).unwrap_or_default();
        let (mut signs, mut wrong) = (Signs::default(), Vec::new());
        if cells.iter().skip(names.len()).any(|cell| !cell.is_empty()) {
            wrong.push("the row has more cells than the header; check for an unquoted decimal comma".into());
        }
        for (part, place) in Part::ALL.into_iter().zip(&places) {
            wrong.extend(cell(part, text(*place), &mut signs).err());
        }
        let scale = match scale.map(text).and_then(decimal) {
            Some(2.0) => Scale::Two,
            Some(1.0) => Scale::One,
            None if scale.is_none_or(|place| is_missing(text(place))) => Scale::One,
            _ => {
                wrong.push("the scale must be 1, or 2 if a clinician ordered it".into());
                Scale::One
            }
        };
        faults.extend(wrong.into_iter().map(|what| (*line, what)));
        let score = Scored::new(*line, &signs.score(scale));
        lines.push(row(kept(cells).into_iter().chain(score.cells())));
        scored.push(score);
    }
    let Some((line, first)) = faults.first().cloned() else { return Ok((lines, scored)) };
    let more =
        faults.iter().skip(1).take(MAX_ERRORS - 1).map(|(line, what)| format!("; line {line}: {what}"));
    let more = more.collect::<String>();
    let rest = faults.len().saturating_sub(MAX_ERRORS);
    let rest = if rest > 0 { format!("; and {rest} more") } else { String::new() };
    Err(TableError::Line { line, what: first + &more + &rest })
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEAD: &str = "rr,spo2,scale,on_o2,sbp,pulse,acvpu,temp_c";

    fn table(text: &str) -> Vec<String> {
        scored(text).unwrap().0.iter().map(|line| line.trim_end().to_owned()).collect()
    }

    #[test]
    fn all_csv_dialects_are_scored() {
        let wanted = [
            format!("{HEAD},{}", OUTPUT_COLUMNS.join(",")),
            "16,91.5,1,0,120,75,A,37.5,0,2,0,0,0,0,0,2,low".into(),
        ];
        assert_eq!(table(&format!("{HEAD}\n16,91.5,1,0,120,75,A,37.5\n")), wanted);
        assert_eq!(
            table(&format!("{};\n16;91,5;1;0;120;75;A;37,5;\n;;;;;;;;\n", HEAD.replace(',', ";")))[1],
            "16,91.5,1,0,120,75,A,37.5,0,2,0,0,0,0,0,2,low"
        );
        assert_eq!(table(&wanted.join("\n")), wanted, "scoring a scored file changes nothing");
        let shuffled = "name,temp_c,acvpu,pulse,sbp,on_o2,spo2,rr\n=1+1,37,alert,75,120,no,97,25\n";
        assert_eq!(table(shuffled)[1], "'=1+1,37,alert,75,120,no,97,25,3,0,0,0,0,0,0,3,low_medium");
        let own = format!("{HEAD},risk,remark\n16,97,NA,0,120,75,A,37,falls,a; b\n");
        assert_eq!(table(&own)[1], "16,97,NA,0,120,75,A,37,falls,a; b,0,0,0,0,0,0,0,0,low");
        assert_eq!(table(&table(&own).join("\n")), table(&own));
    }

    #[test]
    fn missing_value_scores_incomplete_not_low() {
        for (cells, points) in [
            ("16,97,1,0,,75,A,37.0", "0,0,0,,0,0,0"),
            ("16,97,1,0,n/a,75,A", "0,0,0,,0,0,"),
            ("16,95,2,,120,75,A,37.0", "0,,,0,0,0,0"),
        ] {
            let scored = table(&format!("{HEAD}\n{cells}\n"))[1].clone();
            assert!(scored.ends_with(&format!("{points},,incomplete")), "{scored}");
        }
    }

    #[test]
    fn invalid_rows_are_reported_with_line_and_cause() {
        let refused = |text: &str| scored(text).err().unwrap().to_string();
        assert_eq!(refused("rr,spo2\n1,2\n"), "has no column \"on_o2\"");
        let row = "16,97,1,0,120,75,A,98.6\n";
        assert_eq!(refused(&format!("{HEAD}\n{row}")), "line 2: temperature must be 20 to 45, not 98.6");
        let several = refused(&format!("{HEAD}\n{}", row.repeat(7)));
        assert!(several.contains("line 6:") && several.ends_with("; and 2 more"), "{several}");
        for (cells, why) in [
            ("x,97,1,0,120,75,A,37", "not a number"),
            ("16,97,3,0,120,75,A,37", "scale"),
            ("16,97,1,0,120,75,Z,37", "type A"),
            ("16,97,1,0,120,75,A,39,1", "decimal comma"),
            ("16,0.97,1,0,120,75,A,39", "SpO2 must be 20 to 100"),
        ] {
            assert!(refused(&format!("{HEAD}\n{cells}\n")).contains(why), "{cells}");
        }
    }

    /// Uses independently scored data: every threshold of the NEWS2 chart, and hours of recordings of real patients
    /// with falling SpO2.
    #[test]
    fn scores_match_the_reference_tables() {
        let recordings = std::env::var("VITALWARD_RECORDINGS")
            .unwrap_or_else(|_| concat!(env!("CARGO_MANIFEST_DIR"), "/../../shared/recordings").into());
        let folder = Path::new(&recordings).join("news2");
        let Ok(vectors) = std::fs::read_to_string(folder.join("news2_vectors.csv")) else {
            println!("SKIP: no reference tables in {}; set VITALWARD_RECORDINGS", folder.display());
            return;
        };
        assert_eq!(scored(&vectors).unwrap().0.concat(), vectors);
        for entry in std::fs::read_dir(&folder).unwrap().map(Result::unwrap) {
            let text = std::fs::read_to_string(entry.path()).unwrap();
            if !text.starts_with("t_s,") {
                continue;
            }
            let known = Table::parse(&text).unwrap();
            let known = known.columns(["news2", "risk"]).unwrap();
            let (_, scored) = scored(&text).unwrap();
            assert!(known.len() == scored.len() && known.len() > 900);
            for ((line, [total, risk]), scored) in known.into_iter().zip(scored) {
                let found = (scored.total.map(|total| total.to_string()), &*scored.risk);
                assert_eq!(found, (Some(total.to_owned()), risk), "{} line {line}", entry.path().display());
            }
        }
    }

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
