//! Entry point of the patient client: parses arguments, sets up logging and runs the command.

use std::{
    io::{self, Write},
    process::ExitCode,
};

use host::{
    command_line::{log_to_stderr, typed},
    exit::{Exit, Stop, without_numbers},
    plain::Form,
};
use patient::{
    cli::{Args, Verb},
    control, install, program,
};

fn main() -> ExitCode {
    let args: Args = match typed() {
        Ok(args) => args,
        Err(exit) => return exit,
    };
    let installed = match &args.verb {
        Some(Verb::Install { id, json }) => Some(install::install(id.as_ref(), *json)),
        Some(Verb::Window { id }) => Some(install::open_window(id.as_ref())),
        Some(Verb::Uninstall { json }) => Some(install::uninstall(*json)),
        Some(Verb::Ctl(_) | Verb::Audit(_)) | None => None,
    };
    if let Some(installed) = installed {
        return installed
            .map_or_else(|stop| complain(&stop.to_string(), Stop::exit_of(&stop)), |()| Exit::Done.into());
    }
    log_to_stderr(args.flags.form() == Form::Screen);
    let runtime = match tokio::runtime::Runtime::new() {
        Ok(runtime) => runtime,
        Err(error) => return complain(&format!("cannot start the async runtime: {error}"), Exit::Failed),
    };
    let ended = match args.verb {
        Some(Verb::Ctl(ctl)) => runtime.block_on(control::ask(ctl)).map(|()| Exit::Done),
        Some(Verb::Audit(audit)) => runtime.block_on(audit.carry_out()),
        _ => runtime.block_on(program::run(args)).map(|()| Exit::Done),
    };
    match ended {
        Ok(exit) => exit.into(),
        Err(stop) => complain(&stop.to_string(), Stop::exit_of(&stop)),
    }
}

fn complain(message: &str, exit: Exit) -> ExitCode {
    // If standard error is closed, the exit status still reports the failure.
    let _unread = writeln!(io::stderr(), "patient: {}", without_numbers(message)).is_err();
    exit.into()
}
