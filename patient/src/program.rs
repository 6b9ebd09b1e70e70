//! Runs the patient app: reads the pairing code, selects the interface, handles signals and starts the agents.

use std::io::{self, IsTerminal, Write};

use host::{
    LocalBoxed,
    command_line::GivenCode,
    datadir,
    exit::{Exit, ExitError},
    plain::{self, OutputMode},
    signals::Signals,
};
use protocol::id::PatientId;

use crate::{
    cli::Args,
    clinics::Clinics,
    console::{self, UiMode},
    headless,
    plan::{SkippedClinics, plan},
    store,
};

/// Runs the app until the user quits, a signal arrives or the agent stops.
///
/// # Errors
/// [`ExitError`] with the exit status and a message for the user.
pub fn run(mut args: Args) -> LocalBoxed<'static, Result<(), ExitError>> {
    Box::pin(async move {
        let on_page = args.web;
        // The browser interface works without a terminal.
        let form = if on_page { OutputMode::Plain } else { args.flags.form() };
        if form != OutputMode::Json
            && plain::is_terminal()
            && args.id.is_none()
            && args.flags.data_dir.is_none()
        {
            args.id = choose_patient(args.pair.is_some() || args.invite.is_some())?;
        }
        let code = match args.pair {
            None => None,
            Some(given) => {
                if given == GivenCode::FromStdin && io::stdin().is_terminal() {
                    // Ignore a failure to print the prompt, because the code can still be entered.
                    let _unseen = write!(io::stderr(), "Pairing code: ").is_err();
                }
                Some(given.read(&mut io::stdin().lock())?)
            }
        };
        let flags = args.provisioning;
        let more = args.doctor.iter().skip(1).cloned().collect();
        let spec = args.into_parts(code, form != OutputMode::Json)?;
        let (id, place) = (spec.0.id.clone(), spec.1.clone());
        let starts = plan(spec, more, flags.provision)?;
        let left_out = SkippedClinics::by(&starts, &place, id.as_ref());
        let signals = Signals::listen(form != OutputMode::Json && plain::is_terminal())
            .map_err(|error| failed(&error))?;
        let views = starts.iter().map(|(config, _, link)| console::InitialState::of(config, link)).collect();
        let clinics = Clinics::start(starts, flags, left_out);
        let shape = match form {
            OutputMode::Json => return Box::pin(headless::run(clinics, signals)).await,
            _ if on_page => UiMode::Web,
            OutputMode::Plain => UiMode::Plain,
            OutputMode::Screen => UiMode::Screen,
        };
        Box::pin(console::run(shape, views, clinics, signals)).await
    })
}

/// Prompts the user to choose a patient if several use this computer.
fn choose_patient(is_new: bool) -> Result<Option<PatientId>, ExitError> {
    let kept = datadir::home().map(|home| store::patients(&home)).unwrap_or_default();
    if is_new || kept.len() < 2 {
        return Ok(None);
    }
    let to_failure = |error: io::Error| failed(&error);
    plain::print("Whose messages?").map_err(to_failure)?;
    for (number, (id, name)) in kept.iter().enumerate() {
        let name = name.as_ref().map_or_else(String::new, |name| format!("{name}  "));
        plain::print(&format!("  {}  {name}{id}", number + 1)).map_err(to_failure)?;
    }
    loop {
        plain::print("Type the number next to your name, then press Enter:").map_err(to_failure)?;
        let mut typed = String::new();
        if io::stdin().read_line(&mut typed).map_err(to_failure)? == 0 {
            return Err(ExitError::new(Exit::Usage, "no patient was chosen; choose one with --id"));
        }
        let typed = typed.trim();
        let chosen = typed.parse::<usize>().ok().and_then(|number| kept.get(number.checked_sub(1)?));
        let chosen = chosen.or_else(|| kept.iter().find(|(id, _)| id.eq_ignore_ascii_case(typed)));
        if let Some((id, _)) = chosen {
            return Ok(id.parse().ok());
        }
    }
}

fn failed(error: &dyn std::error::Error) -> ExitError {
    ExitError::new(Exit::Failed, error.to_string())
}

/// Whether the program shows its full-screen interface.
#[deprecated(note = "use `args.flags.form()`")]
#[must_use]
pub fn has_screen(args: &Args) -> bool {
    !args.web && args.flags.form() == OutputMode::Screen
}
