//! `gateway vitals`: fetches and prints a patient's samples page by page, so memory use is constant in both the CLI and
//! the gateway.

use std::{
    collections::BTreeSet,
    io::{self, BufWriter, IsTerminal, Write},
    path::PathBuf,
};

use gateway_model::{
    arguments::PAGE,
    errors::ErrorCode,
    event::SampleView,
    exit,
    request::{Request, operations as op},
    time,
    view::{IntactVitals, WearableView, incomplete_notice},
};
use gateway_reports::{
    record::{Timeline, samples::csv},
    sheet::SheetFormat,
};
use host::{
    exit::{ExitError, written},
    plain,
};
use protocol::id::PatientId;

use super::{
    CommonArgs, print, progress,
    time_args::{Moment, time_range},
    wearables::cadence_of,
};

/// Number of pages between progress updates.
const PARTS_PER_REPORT: u32 = 20;

/// A sample that arrives this long after its upload was due is late, and may have arrived after newer ones.
const LATE_MS: u64 = 30_000;
const LATE_ONES: &str = "These are the most recently received samples, but some were delayed, so newer ones may exist. To list by time: gateway vitals";

/// The output format of `gateway vitals`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum VitalsFormat {
    Short,
    All,
    Csv,
    Json,
}

/// The patient, range and format of the samples to print.
pub(super) struct VitalsQuery {
    pub(super) patient: PatientId,
    pub(super) last: Option<u32>,
    pub(super) since: Option<Moment>,
    pub(super) until: Option<Moment>,
    pub(super) form: VitalsFormat,
}

/// The directory for a workbook's rows, or an error if the workbook would be printed on a terminal.
pub(super) fn scratch(format: SheetFormat) -> Result<PathBuf, ExitError> {
    if format == SheetFormat::Xlsx && io::stdout().is_terminal() {
        return Err(exit::usage("redirect the workbook to a file, for example: > vitals.xlsx"));
    }
    Ok(std::env::temp_dir())
}

pub(super) async fn vitals(common: &CommonArgs, asked: &VitalsQuery) -> Result<(), ExitError> {
    let has_time = asked.since.is_some() || asked.until.is_some();
    let last = asked.last.unwrap_or(if has_time { u32::MAX } else { 10 });
    let (since_ms, mut until_ms) = time_range(asked.since, asked.until)?;
    let mut gateway = common.connect().await?;
    let mut table = None;
    if let Some(format) = common.added.format {
        let patient = asked.patient.to_string();
        let mut typed =
            common.call(op::Observations { patient: patient.clone(), since_ms, until_ms }).await?;
        typed.truncate(last as usize);
        let new = Timeline::new(BufWriter::new(io::stdout()), format, &patient, Some(&scratch(format)?));
        table = Some(new.map_err(exit::failed)?.newest_first(typed));
    }
    let mut out = BufWriter::new(io::stdout());
    // Show progress only if the output is redirected; on a terminal, the scrolling samples already indicate progress.
    let is_unseen = !io::stdout().is_terminal();
    let (mut printed, mut before, mut number_width, mut shows_skin) = (0, None, None, None);
    let is_judged =
        !has_time && table.is_none() && matches!(asked.form, VitalsFormat::Short | VitalsFormat::All);
    let worn: Vec<WearableView> =
        if is_judged { gateway.ask(&Request::Wearables {}).await? } else { Vec::new() };
    let upload_ms =
        |device: &str| worn.iter().find(|one| one.id == device).map_or(0, |one| cadence_of(one).upload_ms);
    let (mut has_late, mut damaged) = (false, BTreeSet::new());
    for part in 1.. {
        let wanted = PAGE.min(last - printed);
        let patient = asked.patient.to_string();
        let request = Request::Vitals { patient: patient.clone(), last: wanted, before, since_ms, until_ms };
        let samples: Vec<SampleView> = match gateway.ask(&request).await {
            // An older gateway lacks the second operation, so its original error is reported.
            Err(error) if error.code() == Some(ErrorCode::Storage.as_str()) => {
                let intact = op::IntactVitals { patient, last: wanted, before, since_ms, until_ms };
                let intact: IntactVitals = gateway.ask(&intact.into()).await.map_err(|_| error)?;
                damaged.extend(intact.damaged_files);
                intact.samples
            }
            samples => samples?,
        };
        let is_first = printed == 0;
        let put = match asked.form {
            _ if let Some(table) = &mut table => {
                samples.iter().try_for_each(|sample| table.add_sample(sample))
            }
            VitalsFormat::Json => write_json(&mut out, &samples, is_first),
            VitalsFormat::Csv => out.write_all(csv(&samples, is_first).as_bytes()),
            _ if wanted > 0 && is_first && samples.is_empty() && damaged.is_empty() => {
                let typed =
                    common.call(op::Observations { patient: asked.patient.to_string(), since_ms, until_ms });
                if typed.await.is_ok_and(|typed| !typed.is_empty()) {
                    super::ask::warn("staff have entered observations; to list them, add --format csv-utf8");
                }
                writeln!(out, "{}", if has_time { "no vitals in that time range" } else { "no vitals yet" })
            }
            VitalsFormat::Short => {
                out.write_all(plain::printable(&print::vitals(&samples, &mut shows_skin)).as_bytes())
            }
            VitalsFormat::All => out
                .write_all(plain::printable(&print::every_quantity(&samples, &mut number_width)).as_bytes()),
        };
        printed += u32::try_from(samples.len()).unwrap_or(wanted);
        before = samples.last().and_then(|sample| sample.cursor);
        until_ms = samples.last().filter(|_| has_time).and_then(SampleView::taken_ms).or(until_ms);
        let is_last = printed >= last || samples.len() < wanted as usize;
        if before.is_none() && !is_last {
            let message = "the running gateway is older than this program and cannot return more samples; restart it, then try again";
            return Err(exit::failed(message));
        }
        has_late |= is_judged && samples.iter().any(|sample| came_late(sample, upload_ms(&sample.device)));
        let ended = put.and_then(|()| match asked.form {
            _ if is_last && let Some(table) = &mut table => table.finish(),
            VitalsFormat::Json if is_last => writeln!(out, "]"),
            _ if is_last && has_late => {
                writeln!(out, "{LATE_ONES} {} --since 1h", asked.patient)
            }
            _ => Ok(()),
        });
        match ended.and_then(|()| if is_last { out.flush() } else { Ok(()) }) {
            // `written` ignores a closed pipe, as when the output goes to `head`.
            Err(error) => return written(Err(error)),
            Ok(()) if is_last => break,
            Ok(()) => {}
        }
        if is_unseen && part % PARTS_PER_REPORT == 0 {
            progress(&format!("{printed} samples"));
        }
    }
    incomplete_notice(damaged).map_or(Ok(()), |notice| Err(exit::partial(notice)))
}

fn came_late(sample: &SampleView, upload_ms: u32) -> bool {
    let times = time::parsed(&sample.received).zip(sample.taken_ms());
    times.is_some_and(|(received, taken)| received.0.saturating_sub(taken) > u64::from(upload_ms) + LATE_MS)
}

/// Writes one page of a JSON array of samples. The caller writes the closing bracket.
fn write_json(out: &mut impl Write, samples: &[SampleView], is_first: bool) -> io::Result<()> {
    if is_first {
        write!(out, "[")?;
    }
    for (index, sample) in samples.iter().enumerate() {
        if index > 0 || !is_first {
            write!(out, ",")?;
        }
        serde_json::to_writer(&mut *out, sample)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use gateway_model::{event::rfc3339, fixtures::legacy_sample};
    use protocol::time::UnixMillis;

    use super::*;

    #[test]
    fn sample_is_late_relative_to_its_upload_interval() {
        let sample = legacy_sample(false);
        let received = rfc3339(UnixMillis(sample.taken_ms().unwrap() + 60_000));
        assert!(!came_late(&sample, 0));
        let sample = SampleView { received, ..sample };
        assert!(came_late(&sample, 1_000) && !came_late(&sample, 60_000));
    }
}
