//! `gateway erase`: previews the erasure, asks for the patient id as confirmation, and reports which data remains
//! where.

use std::io::{self, IsTerminal, Write};

use clap::Args;
use gateway_model::{
    request::Request,
    text::pluralise,
    time,
    view::{BackupView, ErasureView, ReplicaState, ReplicaView},
};
use host::{
    exit::{Exit, ExitError},
    text::sanitise_line,
};
use protocol::id::PatientId;

use super::{CommonArgs, json, line, notice, print::with_label};

/// Arguments of `gateway erase`.
#[derive(Debug, Args)]
pub struct EraseArgs {
    #[command(flatten)]
    common: CommonArgs,
    /// The id of the patient whose record to erase.
    patient: PatientId,
    /// Erase without prompting for the patient id as confirmation.
    #[arg(long)]
    yes: bool,
}

impl EraseArgs {
    pub(super) async fn execute(self) -> Result<Exit, ExitError> {
        let mut gateway = self.common.connect().await?;
        let request = |confirmed| Request::Erase { patient: self.patient.to_string(), confirmed };
        let before: ErasureView = gateway.ask(&request(false)).await?;
        if before.erased.is_none() && !self.yes {
            confirm(&before)?;
        }
        if !self.common.json && before.erased.is_none() {
            notice("erasing, and waiting for the backup if there is one ...");
        }
        let after: ErasureView = gateway.ask(&request(true)).await?;
        // Ignore errors: an older gateway does not support replicas.
        let second: Option<ReplicaView> = gateway.ask(&Request::Second {}).await.unwrap_or_default();
        let lagging = second.filter(|second| second.state != ReplicaState::InStep);
        if self.common.json {
            let mut value = serde_json::json!(after);
            if let Some(value) = value.as_object_mut().filter(|_| lagging.is_some()) {
                value.insert("second_is_behind".into(), true.into());
            }
            json(&value)?;
        } else {
            let backup = gateway.ask(&Request::Backup { copy: 0, wait_ms: 0 }).await.unwrap_or_default();
            line(&format_erasure(&after, &backup))?;
            if lagging.is_some() {
                line(
                    "second      STILL HAS the record, unless it has synced since; the replica erases it at its next sync",
                )?;
            }
        }
        Ok(if after.wiped && !after.in_backup && lagging.is_none() { Exit::Done } else { Exit::InPart })
    }
}

/// Confirms the erasure by asking for the patient id, which a script may also supply on standard input.
fn confirm(ErasureView { patient, name, amounts, .. }: &ErasureView) -> Result<(), ExitError> {
    let goes = [
        pluralise(amounts.samples, "sample"),
        pluralise(amounts.observations, "observation"),
        pluralise(amounts.alarms, "alarm"),
        pluralise(amounts.messages, "message"),
        pluralise(amounts.files, "file"),
    ];
    let goes = with_label("erases  ", &format!("name and details, limits, {}", goes.join(", ")));
    let stays = with_label(
        "keeps   ",
        &format!(
            "the journal's record of stays, logins and access to {patient}, without name or values; alerts that other patients also received"
        ),
    );
    let who =
        name.as_ref().map_or_else(|| patient.clone(), |name| format!("{} ({patient})", sanitise_line(name)));
    let question = format!(
        "This erases {who} PERMANENTLY, in the backup too. It cannot be undone.\n\
         {goes}\n{stays}\n\
         To keep a copy first: gateway export {patient} --out FILE.html\n\
         Type {patient} to erase: "
    );
    let mut answer = String::new();
    write!(io::stderr(), "{question}").and_then(|()| io::stdin().read_line(&mut answer)).ok();
    if answer.trim().eq_ignore_ascii_case(patient) {
        return Ok(());
    }
    if answer.is_empty() {
        writeln!(io::stderr()).ok();
    }
    let exit = if answer.is_empty() && !io::stdin().is_terminal() { Exit::Usage } else { Exit::Failed };
    let message = format!("nothing was erased: {patient} was not typed. In a script, use --yes");
    Err(ExitError::new(exit, message).coded("unconfirmed"))
}

fn format_erasure(
    ErasureView { patient, erased, wiped, in_backup, .. }: &ErasureView,
    backup: &BackupView,
) -> String {
    let time = erased.as_deref().map(time::exactly).unwrap_or_default();
    let here = if *wiped {
        "health data in the journal is redacted; the patient's id remains there, and on past pairings and receipts"
    } else {
        "LEFTOVERS of the record are not wiped yet; the gateway retries every minute. Run this command again to check"
    };
    let there = match (&backup.folder, in_backup) {
        (None, _) => "no backup is set up".into(),
        (Some(folder), false) => format!("erased in {folder}, too"),
        (Some(_), true) => {
            let why = backup.trouble.as_deref().unwrap_or("a copy is in progress");
            format!("STILL HAS THE RECORD, until its next copy: {why}")
        }
    };
    format!(
        "{patient} was erased {time}; the id is never reused\n\
         here        {here}\n\
         backup      {there}\n\
         elsewhere   other copies of the backup, exports, other systems and the patient's own devices are not erased"
    )
}
