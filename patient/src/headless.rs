//! `--headless` mode: writes events as JSON lines and reads a script's commands from standard input.

use std::{
    io::{self, IsTerminal},
    path::PathBuf,
};

use futures_util::future::select_all;
use host::{events::EventLines, exit::ExitError, plain::Lines, signals::Signals};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    agent::{AgentCommand, AgentEvent},
    clinics::Clinics,
    conversation::{ConversationAction, Draft, Source},
    report,
};

/// A JSON command read from standard input.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ScriptCommand {
    doctor: Option<String>,
    say: Option<String>,
    attach: Option<PathBuf>,
    withdraw: Option<String>,
    #[serde(default)]
    read: bool,
}

pub(crate) async fn run(mut clinics: Clinics, mut signals: Signals) -> Result<(), ExitError> {
    let lines = EventLines::to_stdout();
    // Do not read from a terminal, because another program may be using it in the foreground.
    let mut typed = (!io::stdin().is_terminal()).then(Lines::typed);
    let provisioners: Vec<_> = clinics.iter().map(|clinic| clinic.provisioner.clone()).collect();
    let mut reporters: Vec<_> = provisioners.iter().map(|_| report::Provisioning::default()).collect();
    let tell = |doctor: Option<&str>, event: &AgentEvent| {
        report::lines(event).into_iter().for_each(|line| emit(&lines, doctor, line));
    };
    while clinics.any_runs() {
        let views: Vec<_> = provisioners.iter().map(|provisioner| provisioner.view()).collect();
        for ((reporter, view), clinic) in reporters.iter_mut().zip(&views).zip(clinics.iter()) {
            if let Some(line) = reporter.line(view) {
                emit(&lines, clinic.doctor.as_deref(), line);
            }
        }
        let changes = provisioners.iter().zip(&views).map(|(one, view)| Box::pin(one.changed(view)));
        let (at, event) = tokio::select! {
            next = clinics.next() => next,
            _ = select_all(changes) => continue,
            Some(line) = next_line(&mut typed) => {
                if let Err(reason) = execute_line(&clinics, &line) {
                    emit(&lines, None, json!({"event": "message_refused", "reason": reason}));
                }
                continue;
            }
            () = signals.next() => break,
        };
        let Some(event) = event else { continue };
        tell(clinics.doctor(at), &event);
        if let AgentEvent::Disconnected { stays_out: true, .. } = event {
            // Stop the agent, because no user is present to request a reconnection.
            clinics.enqueue(at, AgentCommand::Stop);
        }
    }
    clinics.end(tell).await
}

fn execute_line(clinics: &Clinics, line: &str) -> Result<(), String> {
    let (targets, command) = match &*line.to_ascii_lowercase() {
        word @ ("help" | "over") => (0..clinics.iter().len(), AgentCommand::Help(word == "help")),
        _ if line.starts_with('{') => {
            let (doctor, wish) = parse_command(line)?;
            let at = clinics.index_of(doctor.as_deref())?;
            (at..at + 1, AgentCommand::Talk(wish))
        }
        // Ignore unrecognised lines: a script's standard input may carry data meant for other programs.
        _ => return Ok(()),
    };
    let missed = targets.filter(|at| !clinics.enqueue(*at, command.clone())).count();
    if missed == 0 { Ok(()) } else { Err("This computer is busy; try again in a moment.".to_owned()) }
}

fn parse_command(line: &str) -> Result<(Option<String>, ConversationAction), &'static str> {
    const FORMS: &str =
        r#"Invalid command. Use {"say":"TEXT","attach":"PATH"}, {"withdraw":"ID"} or {"read":true}."#;
    // Discard the parser's error, because it may quote private message text.
    let ScriptCommand { doctor, say, attach, withdraw, read } =
        serde_json::from_str(line).map_err(|_| FORMS)?;
    let wish = match (say.is_some() || attach.is_some(), withdraw, read) {
        (true, None, false) => {
            ConversationAction::Say(Draft { text: say.unwrap_or_default(), file: attach.map(Source::Path) })
        }
        (false, Some(id), false) => {
            ConversationAction::Withdraw(id.parse().map_err(|_| "The message ID is not valid.")?)
        }
        (false, None, true) => ConversationAction::ReadAll,
        _ => return Err(FORMS),
    };
    Ok((doctor, wish))
}

async fn next_line(typed: &mut Option<Lines>) -> Option<String> {
    match typed {
        Some(typed) => typed.next().await,
        None => std::future::pending().await,
    }
}

fn emit(lines: &EventLines, doctor: Option<&str>, mut line: Value) {
    if let Some(fields) = line.as_object_mut() {
        fields.entry("doctor").or_insert_with(|| doctor.into());
    }
    lines.emit(&line);
}
