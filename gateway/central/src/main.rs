//! The program `central`: parses the command line, runs a centre or looks at one, and ends with an exit code.

use std::{
    fmt::Display,
    io::{Write, stdout},
    path::PathBuf,
    process::ExitCode,
};

use central::{Central, demo, measure, settings::Settings, status::Status};
use clap::{Parser, Subcommand, value_parser};
use host::{
    Clock,
    command_line::{log_to_stderr, typed},
    events::EventLines,
    exit::{Exit, written},
    signals::Signals,
};
use serde::Serialize;

/// The centre of a region: writes what its gateways send into PostgreSQL, each record once, and shows all clinics. Without a verb it
/// runs, and prints a line of JSON for each event.
#[derive(Debug, Parser)]
#[command(name = "central", version)]
struct Cli {
    /// The settings.
    #[arg(long, global = true, value_name = "FILE", default_value = "central.toml")]
    config: PathBuf,
    #[command(subcommand)]
    verb: Option<Verb>,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Show a whole region on this machine, with SIMULATED clinics, in a temporary folder.
    Demo,
    /// When each clinic was last heard, how far behind it is, and its alarms.
    Status {
        /// Print one JSON object.
        #[arg(long)]
        json: bool,
    },
    /// Measure rows per second and bytes per row on this machine, in a temporary folder.
    Measure {
        /// How many gateways of 20 beds send.
        #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u16).range(1..=2_000))]
        gateways: u16,
        /// How many seconds of samples each sends.
        #[arg(long, default_value_t = 50, value_parser = value_parser!(u64).range(1..=3_600))]
        seconds: u64,
        /// Print one JSON object.
        #[arg(long)]
        json: bool,
    },
}

fn main() -> ExitCode {
    let cli: Cli = match typed() {
        Ok(cli) => cli,
        Err(exit) => return exit,
    };
    log_to_stderr(false);
    let runtime = tokio::runtime::Runtime::new().map_err(anyhow::Error::from);
    match runtime.and_then(|runtime| runtime.block_on(Box::pin(run(cli)))) {
        Ok(()) => Exit::Done.into(),
        Err(error) => host::exit::failed("central", error.as_ref()),
    }
}

async fn run(Cli { config, verb }: Cli) -> anyhow::Result<()> {
    let clock = Clock::start();
    match verb {
        Some(Verb::Demo) => Box::pin(demo::run(clock)).await,
        Some(Verb::Status { json }) => print(&Box::pin(Status::read(&Settings::read(&config)?)).await?, json),
        Some(Verb::Measure { gateways, seconds, json }) => {
            let mut signals = Signals::listen(true)?;
            tokio::select! {
                () = signals.next() => Err(anyhow::anyhow!("cut off; nothing was measured")),
                figures = Box::pin(measure::run(gateways.into(), seconds, clock)) => print(&figures?, json),
            }
        }
        None => {
            let mut signals = Signals::listen(false)?;
            let mut central =
                Central::start(Settings::read(&config)?, EventLines::to_stdout(), clock).await?;
            tokio::select! {
                () = signals.next() => Ok(()),
                error = central.failed() => Err(error),
            }
        }
    }
}

fn print(what: &(impl Serialize + Display), json: bool) -> anyhow::Result<()> {
    let text = if json { serde_json::to_string(what)? + "\n" } else { what.to_string() };
    Ok(written(stdout().write_all(text.as_bytes()))?)
}
