//! The `gateway` binary: parses the command line, then runs a gateway or sends a command to a running one.

mod systemd;

use std::{io::stdout, os::fd::AsFd, pin::pin, process::ExitCode, time::Duration};

use anyhow::Context;
use gateway::{
    app::Gateway,
    background,
    background::Log,
    cli,
    cli::{Appliance, Cli, CliCommand, RunArgs},
    config::Config,
    replication::ReplicaRunner,
};
use gateway_console::client::Target;
use gateway_model::event::WardEvent;
use host::{
    Clock,
    command_line::{log_to_stderr, parse_args_from},
    events::EventLines,
    exit::{Exit, ExitError},
    plain::OutputMode,
    signals::Signals,
};
use rustix::fs::{fstat, stat};
use tokio::sync::broadcast::{
    Receiver, Sender,
    error::{RecvError, TryRecvError},
};

/// The C library's allocator takes a fifth of the CPU time under load (decision 67).
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let words = cli::normalise_arguments(std::env::args_os());
    if let Some(hint) = cli::hint_for_unknown_command(&words) {
        return exit_code(Err(ExitError::new(Exit::Usage, hint).into()));
    }
    let cli: Cli = match parse_args_from(cli::command(), words.clone()) {
        Ok(cli) => cli,
        Err(exit) => return exit,
    };
    let form = cli.form();
    log_to_stderr(form == OutputMode::Screen);
    let runtime = match tokio::runtime::Runtime::new().context("cannot start the runtime") {
        Ok(runtime) => runtime,
        Err(error) => return exit_code(Err(error)),
    };
    exit_code(runtime.block_on(async move {
        let exit = match cli.verb {
            Some(CliCommand::Console { common, .. }) => attach(&common.target_of_screen()?, form).await?,
            Some(command) => command.run(&words).await?,
            None if form != OutputMode::Json => cli::open(form, &cli.run).await?,
            None => return run(cli.run).await,
        };
        Ok(exit.into())
    }))
}

async fn attach(target: &Target, form: OutputMode) -> anyhow::Result<Exit> {
    if form == OutputMode::Json {
        let message = "the console needs a terminal; without one, add --plain or use: gateway status, gateway patients --json";
        return Err(ExitError::new(Exit::Usage, message).into());
    }
    Ok(cli::show(form, target, None).await?)
}

/// Runs a headless gateway in this process: for scripts, services, and the background process that the console starts.
async fn run(args: RunArgs) -> anyhow::Result<ExitCode> {
    systemd::extend_watchdog(systemd::START_TIMEOUT);
    let start = args.start()?;
    let mut config = start.config()?;
    config.secret = cli::startup_secret(&config, args.background)?;
    host::signals::ignore_hangup()?;
    if args.background {
        background::detach_terminal().context("cannot detach from the terminal")?;
    }
    let lines = EventLines::to_stdout();
    let mut log = None;
    if gateway_model::settings::is_replica_dir(&config.data_dir)
        && let Some(following) =
            ReplicaRunner::start_with(&config, start.extra_config()?, Clock::start()).await?
    {
        log = args.background.then(|| background::report_ready(&config.data_dir)).transpose()?;
        let mut signals = Signals::listen(false)?;
        if !systemd::with_watchdog(following.run(&lines)).await? {
            let was_signalled = tokio::time::timeout(Duration::ZERO, signals.next()).await.is_ok();
            return Ok(if was_signalled { ExitCode::SUCCESS } else { systemd::stop_status() });
        }
        systemd::extend_watchdog(systemd::START_TIMEOUT);
        // Rebuild the configuration after the failover, to include the settings replicated from the primary.
        config = Config { secret: config.secret, ..start.config()? };
    }
    let mut gateway = Gateway::start_with(&config, start.extra_config()?, Clock::start()).await?;
    config.secret = None;
    let facts = gateway.facts();
    start.with_portal_at(gateway.portal()).keep(gateway.data_dir(), facts.patients, facts.wearables);
    let mut events = gateway.events();
    let nothing = Sender::new(1);
    if is_discarded(stdout()) {
        // Skip events when standard output is discarded, as in a service: formatting them would be a third of the cost
        // per sample.
        events = nothing.subscribe();
    }
    let appliance = Appliance::start(&config, &lines);
    if args.background && log.is_none() {
        log = Some(background::report_ready(&config.data_dir)?);
    }
    let ended = serve(&gateway, &lines, &mut events, log.as_ref()).await;
    systemd::extend_watchdog(systemd::STOP_TIMEOUT);
    if let Some(appliance) = appliance {
        appliance.stop().await;
    }
    gateway.stop().await;
    // Print the events that the shutdown produced.
    loop {
        match events.try_recv() {
            Ok(event) => lines.emit(&event),
            Err(TryRecvError::Lagged(count)) => lines.emit(&WardEvent::LinesLost { count }),
            Err(TryRecvError::Empty | TryRecvError::Closed) => break,
        }
    }
    ended
}

/// Whether `output` is `/dev/null`. Compares device numbers, because a service may have a private `/dev`.
fn is_discarded(output: impl AsFd) -> bool {
    let both = fstat(output).ok().zip(stat("/dev/null").ok());
    both.is_some_and(|(output, null)| output.st_rdev == null.st_rdev && output.st_rdev != 0)
}

async fn serve(
    gateway: &Gateway,
    lines: &EventLines,
    events: &mut Receiver<WardEvent>,
    log: Option<&Log>,
) -> anyhow::Result<ExitCode> {
    // Install signal handlers first: a script may send a signal as soon as it reads the listening event.
    let mut signals = Signals::listen(false)?;
    lines.emit(&gateway.listening());
    let mut stopped = pin!(gateway.asked_to_stop());
    let mut watchdog = pin!(async {
        loop {
            systemd::feed_watchdog();
            gateway.ward().liveness().next_pass().await;
        }
    });
    let mut shortening = tokio::time::interval(background::LOG_INTERVAL);
    loop {
        tokio::select! {
            event = events.recv() => match event {
                Ok(event) => lines.emit(&event),
                Err(RecvError::Lagged(count)) => lines.emit(&WardEvent::LinesLost { count }),
                Err(RecvError::Closed) => return Ok(ExitCode::SUCCESS),
            },
            () = signals.next() => return Ok(ExitCode::SUCCESS),
            () = &mut stopped => return Ok(systemd::stop_status()),
            () = &mut watchdog => {}
            _ = shortening.tick() => {
                // A failure to truncate the log is no reason to stop the gateway.
                log.map(Log::shorten);
            }
            failure = gateway.failed() => return Err(failure.into()),
        }
    }
}

fn exit_code(result: anyhow::Result<ExitCode>) -> ExitCode {
    match result {
        Ok(code) => code,
        Err(error) => host::exit::failed("gateway", error.as_ref()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_dev_null_counts_as_discarded_output() {
        assert!(is_discarded(std::fs::File::create("/dev/null").unwrap()));
        assert!(!is_discarded(tempfile::tempfile().unwrap()));
        assert!(!is_discarded(std::io::pipe().unwrap().1));
    }
}
