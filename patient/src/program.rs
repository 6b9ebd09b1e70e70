//! The program around the agent: where the code comes from, screen or lines, signals, exit code.

use std::{
    io::{self, IsTerminal, Write},
    time::Duration,
};

use host::{
    BoxedHere,
    command_line::GivenCode,
    datadir,
    events::EventLines,
    exit::{Exit, Stop},
    plain::{self, Form, Lines},
    signals::Signals,
};
use protocol::id::PatientId;
use provision::device::Provisioner;
use tokio::task::JoinHandle;

use crate::{
    agent::{Agent, AgentCommand, AgentError, AgentEvent, AgentHandle},
    cli::Args,
    console::{self, Shape},
    report, store,
};

/// Longest wait for a goodbye once the program was told to end.
const GOODBYE: Duration = Duration::from_secs(2);

/// A running agent's task.
pub(crate) type Task = JoinHandle<Result<(), AgentError>>;

/// Runs until the person, a signal or the agent ends it.
///
/// # Errors
/// [`Stop`] with the exit code and a sentence for the person.
pub fn run(mut args: Args) -> BoxedHere<'static, Result<(), Stop>> {
    Box::pin(async move {
        let on_page = args.web;
        // A page needs no terminal.
        let form = if on_page { Form::Plain } else { args.flags.form() };
        if form != Form::Json && plain::is_terminal() && args.id.is_none() && args.flags.data_dir.is_none() {
            args.id = whose(args.pair.is_some() || args.invite.is_some())?;
        }
        let code = match args.pair {
            None => None,
            Some(given) => {
                if given == GivenCode::FromStdin && io::stdin().is_terminal() {
                    // Where the question cannot be shown it can still be answered.
                    let _unseen = write!(io::stderr(), "Pairing code: ").is_err();
                }
                Some(given.read(&mut io::stdin().lock())?)
            }
        };
        let flags = args.provisioning;
        let (config, place, link) = args.into_parts(code, form != Form::Json)?;
        let signals =
            Signals::listen(form != Form::Json && plain::is_terminal()).map_err(|error| failed(&error))?;
        let view = console::Opening::of(&config, &link);
        let (handle, task, provisioner) = Agent::start_with(config, place, link, Some(flags));
        let shape = match form {
            Form::Json => return Box::pin(headless(handle, task, &provisioner, signals)).await,
            _ if on_page => Shape::Web,
            Form::Plain => Shape::Plain,
            Form::Screen => Shape::Screen,
        };
        Box::pin(console::run(shape, view, handle, task, &provisioner, signals)).await
    })
}

/// Whose messages somebody wants to see, where several patients use this computer.
fn whose(is_new: bool) -> Result<Option<PatientId>, Stop> {
    let kept = datadir::home().map(|home| store::patients(&home)).unwrap_or_default();
    if is_new || kept.len() < 2 {
        return Ok(None);
    }
    let said = |error: io::Error| failed(&error);
    plain::print("Whose messages?").map_err(said)?;
    for (number, (id, name)) in kept.iter().enumerate() {
        let name = name.as_ref().map_or_else(String::new, |name| format!("{name}  "));
        plain::print(&format!("  {}  {name}{id}", number + 1)).map_err(said)?;
    }
    loop {
        plain::print("Type the number, then Enter:").map_err(said)?;
        let mut typed = String::new();
        if io::stdin().read_line(&mut typed).map_err(said)? == 0 {
            return Err(Stop::new(Exit::Usage, "nobody was chosen; --id says who"));
        }
        let typed = typed.trim();
        let chosen = typed.parse::<usize>().ok().and_then(|number| kept.get(number.checked_sub(1)?));
        let chosen = chosen.or_else(|| kept.iter().find(|(id, _)| id.eq_ignore_ascii_case(typed)));
        if let Some((id, _)) = chosen {
            return Ok(id.parse().ok());
        }
    }
}

async fn headless(
    mut handle: AgentHandle,
    task: Task,
    provisioner: &Provisioner,
    mut signals: Signals,
) -> Result<(), Stop> {
    let lines = EventLines::to_stdout();
    // A terminal may belong to another program meanwhile.
    let mut typed = (!io::stdin().is_terminal()).then(Lines::typed);
    let mut told = report::Provisioning::default();
    loop {
        let view = provisioner.view();
        if let Some(line) = told.line(&view) {
            lines.emit(&line);
        }
        let event = tokio::select! {
            event = handle.events.recv() => event,
            _ = provisioner.changed(&view) => continue,
            Some(line) = next_line(&mut typed) => {
                let wanted = match &*line.to_ascii_lowercase() {
                    "help" => true,
                    "over" => false,
                    // Whatever else a script has on its standard input is not for this program.
                    _ => continue,
                };
                // An agent that has ended says why.
                handle.commands.send(AgentCommand::Help(wanted)).await.ok();
                continue;
            }
            () = signals.next() => return end(handle, task, |event| emit(&lines, event)).await,
        };
        let Some(event) = event else { return outcome(task).await };
        emit(&lines, &event);
        if let AgentEvent::Disconnected { stays_out: true, .. } = event {
            // Nobody is here who could ask to return.
            return end(handle, task, |event| emit(&lines, event)).await;
        }
    }
}

async fn next_line(typed: &mut Option<Lines>) -> Option<String> {
    match typed {
        Some(typed) => typed.next().await,
        None => std::future::pending().await,
    }
}

fn emit(lines: &EventLines, event: &AgentEvent) {
    if let Some(line) = report::line(event) {
        lines.emit(&line);
    }
}

/// Tells the agent to end and waits for its goodbye, at most two seconds.
pub(crate) async fn end(
    mut handle: AgentHandle,
    task: Task,
    mut see: impl FnMut(&AgentEvent),
) -> Result<(), Stop> {
    let abort = task.abort_handle();
    let goodbye = async {
        // A full queue of commands means that the agent is busy; it ends when the last sender is gone.
        let _asked = handle.commands.try_send(AgentCommand::Stop).is_ok();
        drop(handle.commands);
        while let Some(event) = handle.events.recv().await {
            see(&event);
        }
        outcome(task).await
    };
    tokio::time::timeout(GOODBYE, goodbye).await.unwrap_or_else(|_| {
        abort.abort();
        Ok(())
    })
}

/// How the agent ended.
pub(crate) async fn outcome(task: Task) -> Result<(), Stop> {
    match task.await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(error)) => Err(Stop::new(error.exit(), error.to_string())),
        Err(error) => Err(failed(&error)),
    }
}

fn failed(error: &dyn std::error::Error) -> Stop {
    Stop::new(Exit::Failed, error.to_string())
}
