//! `gateway news2 FILE`: scores each row of a table. It needs no gateway.

use std::{
    borrow::Cow,
    io::{self, IsTerminal, Write},
    path::Path,
};

use gateway_console::observed::{OnOxygen, decimal};
use gateway_model::{
    exit,
    news2::{Consciousness, Part, Scale, Score, Signs},
    table::{Column, Row, UserTable},
};
use host::{
    exit::{ExitError, written},
    file, plain,
    table::{StringRecord, TableError, row},
};
use serde::Serialize;

use super::{json, news2::parts, notice, print::or_empty};

/// Maximum size of a CSV file, in bytes.
const MAX_FILE: usize = 64 << 20;
/// The input columns in the order of [`Part::ALL`], with their other headings and their units.
const INPUTS: [(&str, &str, &[&str]); 7] = [
    (
        "rr",
        "resp resprate resps respiration respirationrate respirations respiratoryrate breaths af",
        &["/min", "breaths/min", "per min", "1/min", "bpm", "rpm"],
    ),
    ("spo2", "sats sat o2sat o2sats sao2 saturation oxygensaturation", &["%"]),
    ("on_o2", "o2 oxygen onoxygen airoroxygen supplementaloxygen o2flow oxygenflow sauerstoff", &[]),
    (
        "sbp",
        "bp systolic systolicbp sys sysbp bpsys bloodpressure systolicbloodpressure systolicpressure nibp",
        &["mmHg", "mm Hg", "mm[Hg"],
    ),
    ("pulse", "hr heartrate pulserate puls", &["/min", "beats/min", "per min", "1/min", "bpm"]),
    ("acvpu", "avpu consciousness levelofconsciousness loc", &[]),
    ("temp_c", "temp temperature temperatur bodytemperature", &["°C", "℃", "c", "cel", "deg c", "degc"]),
];
const SCALE: Column =
    Column::optional("scale", "spo2scale o2scale oxygenscale satsscale newsscale news2scale");
/// The output columns: the points for each parameter, then the total and the risk.
const OUTPUT_COLUMNS: [&str; 9] =
    ["s_rr", "s_spo2", "s_o2", "s_sbp", "s_pulse", "s_acvpu", "s_temp", "total", "risk"];
/// Cell contents that mean a missing value.
const MISSING_MARKERS: [&str; 7] = ["", "-", "--", "?", "na", "n/a", "null"];
/// Maximum number of row errors in one message.
const MAX_ERRORS: usize = 5;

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

/// The headings, the scored rows and the notices.
type ScoredTable = (Vec<String>, Vec<Scored>, Vec<String>);

fn is_missing(text: &str) -> bool {
    MISSING_MARKERS.iter().any(|nothing| text.eq_ignore_ascii_case(nothing))
}

/// Parses one cell into `signs`. A number may be followed by one of its `units`.
fn cell(part: Part, text: &str, units: &[&str], signs: &mut Signs) -> Result<(), String> {
    let value = match part {
        Part::Consciousness => {
            text.parse::<Consciousness>().map(|awake| awake.number()).map_err(|error| error.to_string())?
        }
        Part::Oxygen => text.parse::<OnOxygen>().map(|oxygen| oxygen.is_given.into())?,
        _ => {
            let lower = text.to_lowercase();
            let bare = units
                .iter()
                .filter_map(|unit| lower.strip_suffix(&unit.to_lowercase()))
                .min_by_key(|bare| bare.len())
                .unwrap_or(&lower);
            let mut numbers = bare
                .splitn(if part == Part::Systolic { 2 } else { 1 }, '/')
                .map(|number| decimal(number.trim()));
            let number = numbers
                .next()
                .flatten()
                .filter(|first| numbers.all(|lower| lower.is_some_and(|lower| lower < *first)));
            let number = number.ok_or_else(|| format!("{text:?} is not a number"))?;
            return signs.set(part, number).map_err(|error| error.to_string());
        }
    };
    *signs = signs.with(part, Some(value));
    Ok(())
}

/// Prints a CSV file with NEWS2 columns added. Prints nothing if any row is invalid.
pub(super) fn score_file(path: &str, as_json: bool) -> Result<(), ExitError> {
    let failed = |why: String| exit::failed(format!("{path}: {why}"));
    let bytes = if path == "-" {
        file::read_from(io::stdin(), MAX_FILE)
    } else {
        file::read(Path::new(path), MAX_FILE)
    };
    let bytes = bytes.map_err(|error| failed(error.to_string()))?;
    let (table, scored, notices) = scored(&bytes).map_err(|error| failed(error.to_string()))?;
    notices.iter().for_each(|text| notice(plain::printable(text)));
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

/// Scores one row, or lists its invalid cells.
fn score_row(row: &Row<'_>) -> Result<Score, Vec<String>> {
    let (mut signs, mut wrong) = (Signs::default(), Vec::from_iter(row.check_width().err()));
    let value = |column| row.get(column).filter(|text| !is_missing(text));
    for (part, (column, _, units)) in Part::ALL.into_iter().zip(INPUTS) {
        let read = value(column).map_or(Ok(()), |text| cell(part, text, units, &mut signs));
        wrong.extend(read.err().map(|why| format!("{why} (column {column})")));
    }
    let scale =
        match value("scale").map(|text| decimal(text.to_lowercase().trim_start_matches("scale").trim())) {
            Some(Some(2.0)) => Scale::Two,
            Some(Some(1.0)) | None => Scale::One,
            Some(_) => {
                wrong.push("the scale must be 1, or 2 if a clinician ordered it".into());
                Scale::One
            }
        };
    if wrong.is_empty() { Ok(signs.score(scale)) } else { Err(wrong) }
}

/// Returns the output's lines, each row's score, and the notices for the user.
fn scored(bytes: &[u8]) -> Result<ScoredTable, TableError> {
    let columns: Vec<Column> =
        INPUTS.iter().map(|(name, aliases, _)| Column::required(name, aliases)).chain([SCALE]).collect();
    let table = UserTable::read(bytes, &columns)?;
    for (column, _, units) in INPUTS.iter().filter(|(.., units)| !units.is_empty()) {
        if let Some(unit) =
            table.unit(column).filter(|unit| !units.iter().any(|known| known.eq_ignore_ascii_case(unit)))
        {
            return Err(TableError::Columns(format!(
                "has the column {column} in {unit}; convert it to {}",
                units.first().unwrap_or(&"")
            )));
        }
    }
    let mut notices = table.notices.clone();
    let near_misses =
        table.unused().filter(|heading| !table.has("scale") && heading.to_lowercase().contains("scale"));
    notices.extend(near_misses.map(|heading| {
        format!("the column {heading:?} is not used; if it is the SpO2 scale, name it \"scale\"")
    }));
    // Replace earlier results. A `risk` column without a total is the user's own.
    let names = &table.header;
    let last = |wanted: &str| {
        (0..names.len()).rfind(|at| names.get(*at).is_some_and(|name| name.eq_ignore_ascii_case(wanted)))
    };
    let old: Vec<usize> = OUTPUT_COLUMNS
        .into_iter()
        .filter(|name| *name != "risk" || last("total").is_some())
        .filter_map(last)
        .collect();
    // Some programs end each line with a separator.
    let count = (0..names.len())
        .rfind(|at| names.get(*at).is_some_and(|name| !name.is_empty()))
        .map_or(0, |last| last + 1);
    let kept = |cells: &StringRecord| -> Vec<String> {
        (0..count)
            .filter(|at| !old.contains(at))
            .map(|at| cells.get(at).unwrap_or_default().to_owned())
            .collect()
    };
    let mut lines = vec![row(kept(names).into_iter().chain(OUTPUT_COLUMNS.map(str::to_owned)))];
    let (mut scored, mut faults) = (Vec::new(), Vec::new());
    for one in table.rows() {
        match score_row(&one).map(|score| Scored::new(one.line, &score)) {
            Ok(score) => {
                lines.push(row(kept(one.cells).into_iter().chain(score.cells())));
                scored.push(score);
            }
            Err(wrong) => faults.extend(wrong.into_iter().map(|what| (one.line, what))),
        }
    }
    let Some((line, first)) = faults.first().cloned() else { return Ok((lines, scored, notices)) };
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
        scored(text.as_bytes()).unwrap().0.iter().map(|line| line.trim_end().to_owned()).collect()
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
        let refused = |text: &str| scored(text.as_bytes()).err().unwrap().to_string();
        assert_eq!(
            refused("rr,spo2\n1,2\n"),
            "has no column \"on_o2\", \"sbp\", \"pulse\", \"acvpu\", \"temp_c\"; its headings are: rr, spo2"
        );
        let row = "16,97,1,0,120,75,A,98.6\n";
        assert_eq!(
            refused(&format!("{HEAD}\n{row}")),
            "line 2: temperature must be 20 to 45, not 98.6 (column temp_c)"
        );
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
        let Some(folder) = prerequisites::recordings("news2") else { return };
        let vectors = std::fs::read_to_string(folder.join("news2_vectors.csv")).unwrap();
        assert_eq!(scored(vectors.as_bytes()).unwrap().0.concat(), vectors);
        for entry in std::fs::read_dir(&folder).unwrap().map(Result::unwrap) {
            let text = std::fs::read_to_string(entry.path()).unwrap();
            if !text.starts_with("t_s,") {
                continue;
            }
            let known = host::table::Table::parse(&text).unwrap();
            let known = known.columns(["news2", "risk"]).unwrap();
            let (_, scored, _) = scored(text.as_bytes()).unwrap();
            assert!(known.len() == scored.len() && known.len() > 900);
            for ((line, [total, risk]), scored) in known.into_iter().zip(scored) {
                let found = (scored.total.map(|total| total.to_string()), &*scored.risk);
                assert_eq!(found, (Some(total.to_owned()), risk), "{} line {line}", entry.path().display());
            }
        }
    }

    #[test]
    fn ward_tables_are_scored_on_every_row_and_column() {
        let last = |text: &str| table(text).pop().unwrap();
        let ward = "Bed,Resp rate,SpO2 (%),On O2,Systolic BP,HR,AVPU,Temp\n11,18,97%,RA,122/80,72 bpm,Alert,36.8 °C\n";
        assert!(last(ward).ends_with(",0,low"));
        assert!(last(&format!("{ward}#12,26,89,2 L/min,88,135,C,39.2\n")).ends_with(",19,high"));
        let again =
            table("#,rr,spo2,on_o2,sbp,pulse,acvpu,temp_c,spo2_scale,total\n1,18,98,yes,122,72,A,36.8,2,0\n");
        assert_eq!((again[0].matches("total").count(), again[1].ends_with(",5,medium")), (1, true));
        let fahrenheit = scored(ward.replace("Temp", "Temp (°F)").as_bytes()).err().unwrap().to_string();
        assert_eq!(fahrenheit, "has the column temp_c in °F; convert it to °C");
    }
}
