//! `gateway import`: previews a table of patients, staff or shifts, and imports it after confirmation.

use std::path::PathBuf;

use base64::{Engine, engine::general_purpose::STANDARD};
use clap::Args;
use gateway_console::table::table;
use gateway_model::{
    arguments::ImportKind,
    exit,
    request::operations as op,
    text::pluralise,
    view::{ImportOutcome, ImportRowView, TableImportView},
};
use host::{exit::ExitError, file};

use super::{CommonArgs, ask::require_confirmation, line};

/// Arguments of `gateway import`.
#[derive(Debug, Args)]
pub struct ImportArgs {
    #[command(flatten)]
    common: CommonArgs,
    /// What the table lists.
    kind: ImportKind,
    /// The CSV file.
    file: PathBuf,
    /// Show the preview only.
    #[arg(long, alias = "dry-run", conflicts_with = "yes")]
    preview: bool,
    /// Import without asking.
    #[arg(long)]
    yes: bool,
}

impl ImportArgs {
    pub(super) async fn execute(self) -> Result<(), ExitError> {
        let Self { common, kind, file, preview, yes } = self;
        let bytes = file::read(&file, 1 << 20)
            .map_err(|error| exit::failed(format!("{}: {error}", file.display())))?;
        let import = |apply| common.call(op::Import { kind, data: STANDARD.encode(&bytes), apply });
        let count =
            |view: &TableImportView, outcome| view.rows.iter().filter(|row| row.outcome == outcome).count();
        let mut view = import(yes).await?;
        if !yes
            && !preview
            && count(&view, ImportOutcome::Error) == 0
            && count(&view, ImportOutcome::Import) > 0
        {
            if !common.json {
                line(&describe(&view))?;
            }
            require_confirmation(
                false,
                &format!("Import {}?", pluralise(count(&view, ImportOutcome::Import), "row")),
            )?;
            view = import(true).await?;
        }
        common.output(&view, &describe(&view))?;
        match count(&view, ImportOutcome::Error) {
            0 => Ok(()),
            errors if view.applied => {
                Err(exit::partial(format!("{} failed; the others were imported", pluralise(errors, "row"))))
            }
            errors => {
                Err(exit::failed(format!("nothing was imported; correct {} first", pluralise(errors, "row"))))
            }
        }
    }
}

fn describe(view: &TableImportView) -> String {
    let rows = view.rows.iter().map(|ImportRowView { line, outcome, text, patient, pin }| {
        let outcome = match (outcome, patient, pin) {
            (ImportOutcome::Error, ..) => "ERROR".into(),
            (ImportOutcome::Skip, ..) => "skip".into(),
            (_, Some(patient), _) => format!("admitted as {patient}"),
            (.., Some(pin)) => format!("added, PIN {pin}"),
            _ => if view.applied { "imported" } else { "import" }.into(),
        };
        [line.to_string(), outcome, text.replace('\n', " ")]
    });
    let notices = view.notices.iter().map(|notice| format!("NOTE: {notice}"));
    [table(["LINE", "RESULT", ""], rows).trim_end().to_owned()]
        .into_iter()
        .chain(notices)
        .collect::<Vec<_>>()
        .join("\n")
}
