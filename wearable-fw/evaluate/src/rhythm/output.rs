//! Formats the per-record details of the rhythm metrics as text and JSON.

use std::io::{self, Write};

use serde_json::{Map, Value, json};

use super::{
    Rhythms,
    bed::Log,
    cases::{Outcome, Source},
};

const COLUMNS: usize = 100;

impl Rhythms {
    /// Lists the records that failed each metric.
    pub(crate) fn write_failing(&self, out: &mut impl Write) -> io::Result<()> {
        for row in self.rows.iter().filter(|row| !row.failing.is_empty()) {
            writeln!(out, "\nRecords that worsen the metric \"{}\"", row.figure.metric.description().title)?;
            write_list(out, row.failing.iter().map(|(record, why)| format!("{record} ({why})")))?;
        }
        Ok(())
    }

    /// Lists each record's findings and alarms.
    pub(crate) fn write_records(&self, out: &mut impl Write) -> io::Result<()> {
        for Outcome { case, log, .. } in &self.outcomes {
            let finger = match case.source {
                Source::FingerOff => ", ECG only",
                Source::DefaultPulse => ", as played",
                _ => "",
            };
            let onset = if case.end > 0.0 { format!(", onset at {} s", case.onset) } else { String::new() };
            writeln!(out, "\n{}{finger}{onset}", case.name)?;
            write_list(out, changes(log).map(|(second, finding)| format!("{second} s {finding}")))?;
            for raised in &log.alarms {
                write!(out, "  alarm {} at {} s", String::from(raised.condition), raised.began_s)?;
                for (step, time) in
                    [("medium", raised.medium_s), ("high", raised.high_s), ("ended", raised.ended_s)]
                {
                    time.map_or(Ok(()), |time| write!(out, ", {step} at {time} s"))?;
                }
                writeln!(out)?;
            }
        }
        Ok(())
    }

    /// Adds the `rhythm` key to the JSON result, if rhythms were evaluated.
    pub(crate) fn add_to(&self, document: &mut Value) {
        let Some(document) = document.as_object_mut().filter(|_| !self.is_empty()) else { return };
        let failing = self.rows.iter().map(|row| {
            let records = row.failing.iter().map(|(record, why)| json!({"record": record, "why": why}));
            (row.figure.metric.description().id.to_owned(), records.collect::<Value>())
        });
        let records = self.outcomes.iter().map(|Outcome { case, log, .. }| {
            let findings =
                changes(log).map(|(second, finding)| json!({"from_s": second, "finding": finding}));
            json!({
                "name": case.name,
                "finger": case.source != Source::FingerOff,
                "onset_s": (case.end > 0.0).then_some(case.onset),
                "seconds": log.findings.len(),
                "findings": findings.collect::<Value>(),
                "alarms": log.alarms,
            })
        });
        let details =
            json!({"failing": failing.collect::<Map<_, _>>(), "records": records.collect::<Value>()});
        document.insert("rhythm".into(), details);
    }
}

/// Returns each change in the device's rhythm finding, with its time in seconds.
fn changes(log: &Log) -> impl Iterator<Item = (u32, String)> {
    let mut last = None;
    (1..).zip(&log.findings).filter(move |(_, finding)| last.replace(*finding) != Some(*finding)).map(
        |(second, finding)| {
            (second, finding.map_or_else(|reason| reason.to_string(), |rhythm| rhythm.to_string()))
        },
    )
}

fn write_list(out: &mut impl Write, items: impl Iterator<Item = String>) -> io::Result<()> {
    let mut line = String::new();
    for part in items.collect::<Vec<_>>().join(", ").split_inclusive(", ") {
        if line.len() + part.len() + 2 > COLUMNS {
            writeln!(out, "  {}", std::mem::take(&mut line).trim_end())?;
        }
        line += part;
    }
    writeln!(out, "  {line}")
}
