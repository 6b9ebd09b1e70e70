//! Running `gateway` in a terminal: opens the console, first starting the gateway if needed. Closing the terminal does
//! not stop the gateway.

use std::{
    io::{self, Write},
    path::Path,
    time::Duration,
};

use gateway_console::{
    Closed,
    client::{Client, NOT_YOURS, Target},
};
use gateway_model::{exit, request::Request, settings::is_replica_dir, view::Status};
use gateway_store::keyfile::Password;
use host::{
    datadir,
    exit::{Exit, ExitError},
    plain::OutputMode,
    service::Service,
};
use tokio::time::{sleep, timeout};

use super::{
    ask::{confirm_if_interactive, prompt},
    run::{RunArgs, Settings, StartPlan},
    service::service_of,
    unlock,
};
use crate::background;

/// Timeout for a gateway to start or stop, which includes checking its database or closing all sessions.
pub(super) const START_STOP_TIMEOUT: Duration = Duration::from_secs(60);
/// Polling interval while waiting for a gateway to start or stop.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The hint for a new gateway. It mentions restoring, because a user who lost a disk might assume from the empty ward
/// that all data is gone.
const NEW: &str = "Write down its recovery key: gateway recovery-key. To restore a lost gateway: gateway stop, then gateway restore DIR";

/// Opens the console, first starting the gateway if it is not running.
///
/// # Errors
/// An [`ExitError`] if the gateway cannot start or the terminal is unusable.
pub async fn open(form: OutputMode, args: &RunArgs) -> Result<Exit, ExitError> {
    let args = match select_gateway(args).await? {
        SelectedGateway::Running(target) => return show(form, &target, None).await,
        SelectedGateway::Kept(args) => args,
    };
    let start = args.start()?;
    let target = start.target();
    let is_new = !start.data_dir.exists();
    match check_running(&target, &start).await {
        Ok(()) if start.is_changed => restart(&target, &start).await?,
        Ok(()) => return show(form, &target, None).await,
        Err(stop) if stop.code() == Some(NOT_YOURS) => return Err(stop),
        Err(_) => start_gateway(&start, None, false).await?,
    }
    if is_replica_dir(&start.data_dir) {
        return show(form, &target, None).await;
    }
    let status: Status = target.connect().await?.ask(&Request::Status {}).await?;
    let waits = status.backup.as_ref().is_some_and(|backup| backup.recovery_key_waits);
    let welcome = match (waits, is_new) {
        (true, true) => Some(format!("A new, empty gateway of {}. {NEW}", start.id)),
        (true, false) => {
            Some("The recovery key is not written down yet; to show it, run: gateway recovery-key".into())
        }
        (false, _) => None,
    };
    show(form, &target, welcome).await
}

/// Checks that the gateway is running. Waits if it is still starting or stopping.
async fn check_running(target: &Target, start: &StartPlan) -> Result<(), ExitError> {
    let settled = async {
        loop {
            match target.connect().await {
                Err(stop) if stop.code() != Some(NOT_YOURS) && datadir::is_in_use(&start.data_dir) => {
                    sleep(POLL_INTERVAL).await;
                }
                reached => return reached.map(drop),
            }
        }
    };
    let late = |_| {
        let folder = start.data_dir.display();
        let message =
            format!("{folder} is in use, but no gateway answers there; see gateway.log in that directory");
        exit::unavailable(message).coded(NOT_YOURS)
    };
    timeout(START_STOP_TIMEOUT, settled).await.map_err(late)?
}

/// Runs the console of a running gateway until the user closes it.
///
/// # Errors
/// An [`ExitError`] if the gateway does not respond or the terminal is unusable.
pub async fn show(form: OutputMode, target: &Target, welcome: Option<String>) -> Result<Exit, ExitError> {
    // A replica has no ward to display, so print its replication status instead.
    if let Ok(mut client) = target.connect().await
        && let Some(view) = super::replica::local_replica(&mut client).await
    {
        return super::replica::show(false, &view);
    }
    let closed = gateway_console::run(form, target, welcome).await?;
    let message = match closed {
        Closed::View => {
            "The console is closed; the gateway keeps running while you are logged in. To reopen the console: gateway. To run as a service: gateway install"
        }
        Closed::Gateway => "The gateway is stopped: no patients are monitored. To start it again: gateway",
    };
    // A closed standard output is not an error here.
    writeln!(io::stdout(), "{message}").ok();
    Ok(Exit::Done)
}

/// The gateway that the user means, inferred when the flags do not name one.
enum SelectedGateway {
    /// A running gateway whose data directory is not in the default location.
    Running(Target),
    /// A gateway with a known data directory, or a new one.
    Kept(RunArgs),
}

async fn select_gateway(args: &RunArgs) -> Result<SelectedGateway, ExitError> {
    let kept = datadir::home().map(|home| datadir::existing(&home, "gateway")).unwrap_or_default();
    let is_here = match &args.id {
        _ if args.data_dir.is_some() || args.create => true,
        Some(id) => kept.iter().any(|kept| kept == id.as_str()),
        None => !kept.is_empty(),
    };
    if is_here {
        return Ok(SelectedGateway::Kept(args.clone()));
    }
    // Look for a system service first, to avoid creating a second, empty gateway beside it.
    let target = Target { id: args.id.clone(), data_dir: None };
    match target.connect().await {
        Ok(_) if has_settings(args) => {
            let message = "nothing was started or changed: a gateway is running with another data directory, see `gateway status`. \
                        To apply these flags to it, add --data-dir DIR (for a service, pass them to `gateway install`). For a new gateway, add --create --id ID";
            Err(exit::usage(message))
        }
        Ok(_) => Ok(SelectedGateway::Running(target)),
        Err(stop) if stop.code() == Some(NOT_YOURS) || ExitError::exit_of(&stop) == Exit::Usage => Err(stop),
        Err(_) if !system_services(args).is_empty() => {
            let services = system_services(args).join(" ");
            Err(exit::unavailable(format!(
                "this machine's gateway is a service that is not running; to start it: sudo systemctl start {services}. To create another gateway: --create"
            )))
        }
        Err(_) if args.id.is_some() => Ok(SelectedGateway::Kept(args.clone())),
        Err(_) => {
            let mut question = "No gateway was found. To restore a lost one, press Ctrl-C and type: gateway restore DIR\n\
                                To create one, enter a short name for it";
            let id = loop {
                let answer = prompt(&format!("{question} [D001]: "))?;
                let name = if answer.is_empty() { "D001" } else { &answer };
                if let Ok(id) = name.parse() {
                    break id;
                }
                question = "Use letters and digits only; you can set the clinic's full name later";
            };
            Ok(SelectedGateway::Kept(RunArgs { id: Some(id), ..args.clone() }))
        }
    }
}

/// Whether any setting was given on the command line, for a gateway that has no saved settings here.
fn has_settings(args: &RunArgs) -> bool {
    let id = args.id.clone().or_else(|| "D001".parse().ok());
    RunArgs { id, create: true, ..args.clone() }.start().is_ok_and(|start| start.is_changed)
}

/// The system-wide gateway services that match the arguments.
fn system_services(args: &RunArgs) -> Vec<String> {
    if datadir::is_home_chosen() {
        return Vec::new();
    }
    let mut services = Service::of_machine("vitalward-gateway");
    services.retain(|name| args.id.as_ref().is_none_or(|id| is_unit_of(name, id.as_str())));
    services
}

/// Whether a systemd unit is this gateway's: `-ID` from `gateway install`, or `@ID` from the package.
fn is_unit_of(unit: &str, id: &str) -> bool {
    ['-', '@'].iter().any(|separator| unit == format!("vitalward-gateway{separator}{id}.service"))
}

/// Starts the gateway through its service if one is installed, and otherwise as a background process.
pub(super) async fn start_gateway(
    start: &StartPlan,
    secret: Option<Password>,
    is_quiet: bool,
) -> Result<(), ExitError> {
    // Validate the configuration first, so that errors appear on the terminal instead of in a log.
    let config = start.config()?;
    if !is_quiet {
        writeln!(io::stdout(), "Starting the {} of {} ..", start.role(), start.id).ok();
    }
    match service_of(start) {
        None if secret.is_some() => background::start(start, secret).await,
        None => {
            background::start(start, unlock::obtain_secret(&config.data_dir, config.secret_file.as_deref())?)
                .await
        }
        Some(service) if start.is_changed => Err(service_settings_error(&service)),
        Some(service) => {
            service.start()?;
            wait_for(start, &service).await
        }
    }
}

fn service_settings_error(service: &Service) -> ExitError {
    let message = format!(
        "this gateway is the service {}; to change its settings, pass these flags to: gateway install",
        service.name
    );
    exit::usage(message)
}

async fn restart(target: &Target, start: &StartPlan) -> Result<(), ExitError> {
    if let Some(service) = service_of(start) {
        return Err(service_settings_error(&service));
    }
    let config = start.config()?;
    let question = format!(
        "The gateway of {} runs with other settings. Restart it with the new settings? Monitoring pauses for a few seconds; no data is lost.",
        start.id
    );
    confirm_if_interactive(false, &question)?;
    let last = Settings::last(&start.data_dir)?.unwrap_or_default();
    let secret = unlock::verified_secret(&config)?;
    stop_gateway(target.connect().await?).await?;
    let Err(stop) = start_gateway(start, secret.clone(), false).await else { return Ok(()) };
    // The new settings failed, so restart with the previous ones rather than leave the gateway down.
    start_gateway(&StartPlan { settings: last, ..start.clone() }, secret, false).await?;
    Err(exit::reworded(&stop, format!("{stop}. The gateway was restarted with its previous settings")))
}

/// Stops a gateway and waits until it releases its data directory.
pub(super) async fn stop_gateway(mut client: Client) -> Result<(), ExitError> {
    let data_dir = match super::replica::local_replica(&mut client).await {
        Some(second) => second.data_dir.unwrap_or_default(),
        None => client.ask::<Status>(&Request::Status {}).await?.data_dir,
    };
    // The gateway may exit before it responds.
    match client.ask::<()>(&Request::Stop {}).await {
        Err(stop) if ExitError::exit_of(&stop) != Exit::Unavailable => return Err(stop),
        _ => {}
    }
    let ended = async {
        while datadir::is_in_use(Path::new(&data_dir)) {
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(START_STOP_TIMEOUT, ended).await.map_err(|_| {
        exit::unavailable("the gateway was asked to stop but is still running; see gateway status")
    })?;
    if let Some(reason) = gateway_replication::backup::shutdown::failure(Path::new(&data_dir)) {
        super::notice(format!(
            "WARNING: the backup was NOT UPDATED, so a restore would lose recent data: {reason}"
        ));
    }
    Ok(())
}

/// Waits until a gateway started as a service responds.
pub(super) async fn wait_for(start: &StartPlan, service: &Service) -> Result<(), ExitError> {
    timeout(START_STOP_TIMEOUT, start.target().connect_again(POLL_INTERVAL)).await.map(drop).map_err(|_| {
        let message = format!(
            "the service was started, but the gateway does not respond; see its log: {}",
            service.log()
        );
        exit::unavailable(message)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_matches_only_its_whole_id() {
        for unit in ["vitalward-gateway-D0011.service", "vitalward-gateway@D0011.service"] {
            assert!(is_unit_of(unit, "D0011"), "{unit}");
            for other in ["D001", "0011", "D00111", "ward", "service"] {
                assert!(!is_unit_of(unit, other), "{unit} {other}");
            }
        }
        assert!(is_unit_of("vitalward-gateway-east-D001.service", "east-D001"));
        assert!(!is_unit_of("vitalward-gateway-east-D001.service", "D001"));
    }

    #[test]
    fn settings_are_detected_without_a_local_data_directory() {
        let mut args = RunArgs { id: "not-kept".parse().ok(), ..RunArgs::default() };
        assert!(!has_settings(&args));
        args.settings.lan = Some(true);
        assert!(has_settings(&args));
    }
}
