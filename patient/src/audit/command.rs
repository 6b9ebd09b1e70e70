//! `patient audit`: gets a report for each clinic from the running client, or logs in briefly if no client is running.

use std::{
    io::{self, Write},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use host::{
    Clock,
    command_line::parse_address,
    control::ControlClient,
    datadir,
    exit::{Exit, ExitError, written},
    plain,
};
use protocol::{
    endpoint::client::Event,
    error::{Fault, Refusal},
    id::{DoctorId, PatientId},
    message::{DisconnectReason, FromClient},
    opcode::Opcode,
};
use tokio::sync::{mpsc, oneshot};

use super::{
    Report, Verdict,
    auditor::{AuditorCommand, AuditorHandle},
    formatting,
};
use crate::{
    agent::{AgentError, login::Login},
    control::{self, Request},
    conversation::worker::Output,
    link::{self, LinkSettings},
    store::{Binding, Store, StoreError, StoreLocation, extra_clinics, patients},
};

/// Timeout for a complete audit. It exceeds the audit task's timeout for a single proof.
const AUDIT_TIMEOUT: Duration = Duration::from_secs(300);

/// Arguments of `patient audit`.
#[derive(Debug, Clone, clap::Args)]
#[command(
    after_help = "Exit status: 0 the access log is verified; 1 it was changed or can no longer be verified; \
        3 entries were lost in a restore from backup; 69 the clinic was not reached."
)]
pub struct Audit {
    /// Patient ID, if several patients use this computer
    #[arg(long, value_name = "ID")]
    id: Option<PatientId>,
    /// Check only this doctor's clinic
    #[arg(long = "doctor_id", alias = "doctor-id", value_name = "ID")]
    doctor: Option<DoctorId>,
    /// Data directory, if the app is started with --data-dir
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Gateway address, used if the app is not running [default: the last address used]
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_address)]
    gateway: Option<String>,
    /// Print JSON, one line per clinic
    #[arg(long)]
    json: bool,
}

impl Audit {
    /// Prints each clinic's audit report and returns the most severe exit status.
    ///
    /// # Errors
    /// [`ExitError`] if this computer is not paired or cannot read its stored data.
    pub async fn carry_out(self) -> Result<Exit, ExitError> {
        let mut exits = Vec::new();
        for folder in self.folders()? {
            let report = match ControlClient::connect(control::PROGRAM, &folder).await {
                Ok(mut caller) => caller.request_within(AUDIT_TIMEOUT, &Request::Audit).await?,
                Err(_) => Box::pin(audit_standalone(&folder, self.gateway.clone())).await?,
            };
            written(if self.json {
                writeln!(io::stdout(), "{}", formatting::json(&report))
            } else {
                let gap = (!exits.is_empty()).then(String::new);
                gap.iter()
                    .chain(&formatting::printed(&report))
                    .try_for_each(|line| writeln!(io::stdout(), "{}", plain::printable(line)))
            })?;
            exits.push(match report.verdict {
                Verdict::Altered | Verdict::Unproved => Exit::Failed,
                _ if report.unchecked.is_some() => Exit::Unavailable,
                Verdict::Restored => Exit::InPart,
                Verdict::Proved => Exit::Done,
            });
        }
        let worst =
            [Exit::Failed, Exit::Unavailable, Exit::InPart].into_iter().find(|exit| exits.contains(exit));
        Ok(worst.unwrap_or(Exit::Done))
    }

    fn folders(&self) -> Result<Vec<PathBuf>, ExitError> {
        let place = match &self.data_dir {
            Some(folder) => StoreLocation::Folder(folder.clone()),
            None => StoreLocation::Home { home: datadir::home()?, create: false },
        };
        let first = place.folder(self.id.as_ref(), false);
        if let (None, StoreLocation::Home { home, .. }) = (&first, &place)
            && let several @ [_, _, ..] = &*patients(home)
        {
            let ids = several.iter().map(|(id, _)| id.clone()).collect();
            return Err(ExitError::new(Exit::Usage, StoreError::WhichOne(ids).to_string()));
        }
        let mut all: Vec<PathBuf> =
            first.iter().filter(|first| extra_clinics::is_paired(first)).cloned().collect();
        all.extend(
            first.iter().flat_map(|first| extra_clinics::paired_clinics(first)).map(|(_, folder)| folder),
        );
        if let Some(wanted) = &self.doctor {
            all.retain(|folder| {
                extra_clinics::doctor(folder)
                    .is_some_and(|id| id.as_str().eq_ignore_ascii_case(wanted.as_str()))
            });
        }
        if all.is_empty() {
            let message = "this computer is not paired with a matching clinic; check --id, --doctor_id and \
                --data-dir, or run patient to pair it";
            return Err(ExitError::new(Exit::Configuration, message));
        }
        Ok(all)
    }
}

async fn audit_standalone(folder: &Path, gateway: Option<String>) -> Result<Report, ExitError> {
    let unusable = |error: StoreError| {
        let error = AgentError::from(error);
        ExitError::new(error.exit(), error.to_string())
    };
    let store = Arc::new(Store::open(folder).map_err(unusable)?);
    let binding = store.binding().map_err(unusable)?;
    let binding =
        binding.ok_or_else(|| ExitError::new(Exit::Configuration, "this computer is not paired any more"))?;
    let settings = LinkSettings::at(gateway.or_else(|| store.address()).or_else(|| binding.address()));
    let (output, mut receiver) = mpsc::channel(16);
    let mut line = AuditorHandle::open(Arc::clone(&store), binding.clone(), Clock::start(), output);
    let session = tokio::time::timeout(
        AUDIT_TIMEOUT,
        Box::pin(session(&settings, &store, &binding, &mut line, &mut receiver)),
    );
    let why = match session.await {
        Ok(Ok(report)) => return Ok(report),
        Ok(Err(why)) => why,
        Err(_) => "your clinic's computer took too long to finish the check".to_owned(),
    };
    drop(receiver);
    let (to, report) = oneshot::channel();
    line.lost();
    line.try_send(AuditorCommand::Report(to));
    let report = report.await.map_err(|_| ExitError::new(Exit::Failed, format!("{why}; try again")))?;
    Ok(Report { unchecked: Some(why), ..report })
}

/// Runs a session only for the audit. It sends no alert receipts, so the gateway resends those alerts when the app next
/// starts.
async fn session(
    settings: &LinkSettings,
    store: &Store,
    binding: &Binding,
    line: &mut AuditorHandle,
    receiver: &mut mpsc::Receiver<Output>,
) -> Result<Report, String> {
    let connection = link::dial_as(settings, binding).await.map_err(|error| error.to_string())?;
    let login = Login::begin(binding, connection, Clock::start());
    let mut link = login.map_err(|error| error.to_string())?.link;
    let (to, mut report) = oneshot::channel();
    let (mut to, mut has_alert) = (Some(to), false);
    loop {
        let event = tokio::select! {
            event = link.next_event() => event.map_err(|error| format!("the connection was lost ({error})"))?,
            Some(output) = receiver.recv() => {
                if let Output::Audit(body) = output {
                    link.say(&FromClient::Audit(&body)).map_err(|fault| fault.to_string())?;
                }
                continue;
            }
            report = &mut report => {
                Box::pin(link.close(DisconnectReason::Shutdown)).await.ok();
                return report.map_err(|_| "this computer is busy".to_owned());
            }
        };
        let is_heartbeat = matches!(event, Event::GatewayTime(_)) && link.is_established();
        let takes = link.takes(Opcode::Audit);
        line.follow(takes, is_heartbeat);
        if let Some(to) = to.take_if(|_| takes || is_heartbeat) {
            line.try_send(AuditorCommand::Report(to));
        }
        match event {
            Event::Audit(body) => {
                line.try_send(AuditorCommand::Heard(body, binding.gateway.alerts.clone()));
            }
            // Store the gateway's incarnation. Otherwise a superseded gateway would later appear to have rewritten its
            // journal.
            Event::Life(life) => drop(store.update_binding(&Binding { life, ..binding.clone() })),
            Event::Alert { .. } if !std::mem::replace(&mut has_alert, true) => {
                writeln!(
                    io::stderr(),
                    "patient: a message from your clinic is waiting; run patient to read it"
                )
                .ok();
            }
            Event::Disconnected(farewell) => return Err(format!("the connection ended ({farewell})")),
            Event::Closed(Fault::Refused(Refusal::NotPaired)) => {
                let message = "your clinic does not know this computer any more, for example because you were \
                    discharged; ask the clinic for newer entries";
                return Err(message.to_owned());
            }
            Event::Closed(fault) => return Err(format!("the login failed ({fault})")),
            _ => {}
        }
    }
}
