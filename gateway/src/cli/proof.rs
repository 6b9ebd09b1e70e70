//! Commands that export and verify an alert's proof of delivery, and send test broadcasts.

use std::{
    io::{self, Write},
    path::{Path, PathBuf},
    time::Duration,
};

use clap::Subcommand;
use gateway_model::{
    exit,
    request::operations as op,
    text::shell_word,
    time,
    time::millis,
    view::{AlertKind, DrillView, Missing},
};
use gateway_reports::proof::{Discrepancy, Fingerprint, MAX_FILE, Received, Verdict, verify};
use host::{
    exit::{Exit, ExitError, written},
    file,
};

use super::{CommonArgs, ask::PatientNames, line, now, print};

/// Subcommands of `gateway alerts`.
#[derive(Debug, Subcommand)]
pub enum AlertsCommand {
    /// Export the signed proof of delivery of an emergency, announcement or test broadcast.
    Export {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The alert's id or a prefix of it, as shown by `gateway alerts` or `gateway drill`.
        alert: String,
        /// Write the proof to this new file instead of standard output.
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
    /// Verify a proof of delivery; needs no running gateway. Exits with status 1 if the file was altered.
    Verify {
        /// The proof file from `gateway alerts export`.
        file: PathBuf,
        /// The expected fingerprint of the gateway's signing key, as shown by `gateway keys list alert`.
        #[arg(long, value_name = "FINGERPRINT")]
        gateway_key: Option<Fingerprint>,
        /// Print the result as JSON.
        #[arg(long)]
        json: bool,
    },
}

pub(super) async fn alerts(command: AlertsCommand) -> Result<Exit, ExitError> {
    match command {
        AlertsCommand::Export { common, alert, out } => {
            let proof = common.call(op::Proof { alert }).await?;
            match out {
                Some(out) => save_proof(&common, &proof, &out)?,
                None => written(io::stdout().write_all(proof.as_bytes()))?,
            }
            Ok(Exit::Done)
        }
        AlertsCommand::Verify { file, gateway_key, json } => verify_proof_file(&file, gateway_key, json),
    }
}

/// Saves a proof of delivery. Never overwrites a file, which might be another proof.
fn save_proof(common: &CommonArgs, proof: &str, out: &Path) -> Result<(), ExitError> {
    let name = out.display().to_string();
    if out.exists() {
        return Err(exit::failed(format!("{name} already exists; choose another name")));
    }
    file::write_private(out, proof.as_bytes())
        .map_err(|error| exit::failed(format!("{name} cannot be written: {error}")))?;
    let text = format!(
        "The receipts are in {name}. To check them anywhere: gateway alerts verify {}",
        shell_word(out)
    );
    common.output(&serde_json::json!({ "file": name }), &text)
}

fn verify_proof_file(path: &Path, key: Option<Fingerprint>, json: bool) -> Result<Exit, ExitError> {
    let text = file::read_text(path, MAX_FILE);
    let text = text.map_err(|error| exit::in_file(Exit::Failed, path, error))?;
    let verdict = verify(&text, key).map_err(exit::failed)?;
    if json {
        super::json(&verdict)?;
    } else {
        line(format_verdict(&verdict, key.is_some()).trim_end())?;
    }
    if verdict.wrong.is_empty() {
        return Ok(Exit::Done);
    }
    let wrong = verdict.wrong.iter().map(|Discrepancy { patient, reason }| match patient {
        Some(patient) => format!("{patient}: {reason}"),
        None => reason.clone(),
    });
    let wrong = wrong.collect::<Vec<_>>().join("; ");
    Err(exit::failed(format!("NOT PROVED, the file is not as the gateway wrote it. {wrong}")))
}

/// Maximum number of receipts printed individually.
const MAX_RECEIPTS: usize = 50;

fn format_verdict(verdict: &Verdict, key_is_known: bool) -> String {
    let Verdict { alert, text, created, recipients, decrypted, acknowledged, gateway_key, .. } = verdict;
    let now = now();
    let mut message = String::new();
    if !verdict.wrong.is_empty() {
        message += "NOT PROVED: the file is not as the gateway wrote it\n";
    }
    let kind = match verdict.kind {
        _ if verdict.drill => "drill",
        AlertKind::Emergency => "EMERGENCY",
        AlertKind::Message => "announcement",
    };
    message += &print::heading(created, kind, alert, text);
    message += &if verdict.drill {
        format!("  {decrypted} of {recipients} were reached\n")
    } else {
        format!("  {acknowledged} of {recipients} have read it; delivered to {decrypted}\n")
    };
    for Received { patient, stage, time } in verdict.received.iter().take(MAX_RECEIPTS) {
        let how = if verdict.drill || stage != "acknowledged" { "reached" } else { "read" };
        message += &format!("  {how}: {patient}  {}\n", time::exactly(time));
    }
    if let Some(more) = verdict.received.len().checked_sub(MAX_RECEIPTS + 1) {
        message += &format!("  and {} more: --json\n", more + 1);
    }
    if !verdict.received.is_empty() {
        message += "  (these are the receipts' arrival times: a receipt arrives later than the alert was read if the patient app was offline, or resent its receipt after a restore)\n";
    }
    let label = if verdict.drill { "not reached" } else { "not read" };
    for Missing { patient, reason, .. } in &verdict.missing {
        message += &format!("  {label}: {patient}  {}\n", time::localised(reason, now));
    }
    if verdict.wrong.is_empty() {
        let proved =
            if key_is_known { "PROVED by signatures" } else { "PROVED if the key below is your gateway's" };
        message += &format!("  {proved}, as of {}\n", time::exactly(&verdict.exported));
    }
    message += &format!("  gateway's key {gateway_key}\n");
    if !key_is_known {
        message += "  Compare this key with those that `gateway keys list alert` shows on the gateway: a forged file has a different key\n";
    }
    message
}

pub(super) async fn drill(common: &CommonArgs, wait: Duration) -> Result<Exit, ExitError> {
    let view = common.call(op::Drill { wait_ms: millis(wait) }).await?;
    if common.json {
        super::json(&view)?;
    } else {
        line(format_drill(&view, &PatientNames::fetch(common).await).trim_end())?;
    }
    let all = view.recipients > 0 && view.missing.is_empty();
    Ok(if all { Exit::Done } else { Exit::InPart })
}

fn format_drill(view: &DrillView, called: &PatientNames) -> String {
    let DrillView { drill, time, recipients, reached, .. } = view;
    let mut text = format!("{}  drill  {drill}\n", time::exactly(time));
    let latency = print::latency(view.p50_ms, view.last_ms);
    text += &format!("  an emergency would reach {reached} of {recipients} now{latency}\n");
    let now = now();
    for Missing { patient, reason, .. } in &view.missing {
        text += &format!("  NOT REACHED: {}  {}\n", called.of(patient), time::localised(reason, now));
    }
    if !view.recorded {
        text += "  NOT RECORDED: the gateway cannot write to its disk, so there is no proof of this test broadcast\n";
    }
    text
}
