//! Entry point of the patient client: parses arguments, sets up logging and runs the command.

use std::{
    io::{self, Write},
    process::ExitCode,
};

use host::{
    command_line::{log_to_stderr, parse_args},
    exit::{Exit, ExitError, strip_os_error_codes},
    plain::OutputMode,
};
use patient::{
    cli::{Args, PatientCommand},
    control, install, program,
};

fn main() -> ExitCode {
    let args: Args = match parse_args() {
        Ok(args) => args,
        Err(exit) => return exit,
    };
    let installed = match &args.verb {
        Some(PatientCommand::Install { id, json }) => Some(install::install(id.as_ref(), *json)),
        Some(PatientCommand::Window { id }) => Some(install::open_window(id.as_ref())),
        Some(PatientCommand::Uninstall { json }) => Some(install::uninstall(*json)),
        Some(PatientCommand::Ctl(_) | PatientCommand::Audit(_)) | None => None,
    };
    if let Some(installed) = installed {
        return installed.map_or_else(
            |stop| report_error(&stop.to_string(), ExitError::exit_of(&stop)),
            |()| Exit::Done.into(),
        );
    }
    log_to_stderr(args.flags.form() == OutputMode::Screen);
    let runtime = match tokio::runtime::Runtime::new() {
        Ok(runtime) => runtime,
        Err(error) => return report_error(&format!("cannot start the async runtime: {error}"), Exit::Failed),
    };
    let ended = match args.verb {
        Some(PatientCommand::Ctl(ctl)) => runtime.block_on(control::run_ctl(ctl)).map(|()| Exit::Done),
        Some(PatientCommand::Audit(audit)) => runtime.block_on(audit.carry_out()),
        _ => runtime.block_on(program::run(args)).map(|()| Exit::Done),
    };
    match ended {
        Ok(exit) => exit.into(),
        Err(stop) => report_error(&stop.to_string(), ExitError::exit_of(&stop)),
    }
}

fn report_error(message: &str, exit: Exit) -> ExitCode {
    // If standard error is closed, the exit status still reports the failure.
    let _unread = writeln!(io::stderr(), "patient: {}", strip_os_error_codes(message)).is_err();
    exit.into()
}
