//! The `central` program: parses the command line, then runs or inspects a central server.

use std::{
    fmt::Display,
    io::{Write, stdout},
    path::PathBuf,
    process::ExitCode,
    time::Duration,
};

use central::{
    Central,
    access_log::AccessLog,
    demo, measure,
    settings::Settings,
    status::Status,
    tokens::{self, TokenList},
};
use clap::{Parser, Subcommand, value_parser};
use host::{
    Clock,
    command_line::{log_to_stderr, parse_args, parse_duration},
    entropy::system_rng,
    events::EventLines,
    exit::{Exit, written},
    signals::Signals,
};
use serde::Serialize;

/// A region's central server: stores its gateways' records in PostgreSQL, each exactly once, and shows all clinics.
/// Without a command, it runs the server and prints one JSON line per event.
#[derive(Debug, Parser)]
#[command(name = "central", version)]
struct Cli {
    /// Path of the configuration file.
    #[arg(long, global = true, value_name = "FILE", default_value = "central.toml")]
    config: PathBuf,
    #[command(subcommand)]
    verb: Option<CentralCommand>,
}

#[derive(Debug, Subcommand)]
enum CentralCommand {
    /// Run a demo region with SIMULATED clinics on this machine, in a temporary directory.
    Demo,
    /// Show each clinic's last contact, backlog and alarms.
    Status {
        /// Print one JSON object.
        #[arg(long)]
        json: bool,
    },
    /// Manage individual tokens for the web interface.
    #[command(subcommand)]
    Token(TokenCommand),
    /// Show who signed in to the web interface and which clinics they viewed.
    AccessLog {
        /// How far back to look, such as 2h or 30d.
        #[arg(long, value_name = "DURATION", default_value = "1d", value_parser = parse_duration)]
        since: Duration,
        /// Show only the entries for this token name.
        #[arg(long)]
        name: Option<String>,
        /// Print one JSON object.
        #[arg(long)]
        json: bool,
    },
    /// Measure rows per second and bytes per row on this machine, in a temporary directory.
    Measure {
        /// Number of simulated gateways, each with 20 beds.
        #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u16).range(1..=2_000))]
        gateways: u16,
        /// Seconds of samples that each gateway sends.
        #[arg(long, default_value_t = 50, value_parser = value_parser!(u64).range(1..=3_600))]
        seconds: u64,
        /// Print one JSON object.
        #[arg(long)]
        json: bool,
    },
}

#[derive(Debug, Subcommand)]
enum TokenCommand {
    /// Create a token and print it. It cannot be shown again.
    Add {
        /// The person or screen that will use the token.
        name: String,
    },
    /// Revoke a token and end its sessions.
    Revoke {
        /// The token's name.
        name: String,
    },
    /// List the tokens, including revoked ones.
    List {
        /// Print one JSON object.
        #[arg(long)]
        json: bool,
    },
}

fn main() -> ExitCode {
    let cli: Cli = match parse_args() {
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
        Some(CentralCommand::Demo) => Box::pin(demo::run(clock)).await,
        Some(CentralCommand::Status { json }) => {
            print(&Box::pin(Status::read(&Settings::read(&config)?)).await?, json)
        }
        Some(CentralCommand::Token(command)) => Box::pin(token(command, &Settings::read(&config)?)).await,
        Some(CentralCommand::AccessLog { since, name, json }) => {
            print(&Box::pin(AccessLog::read(&Settings::read(&config)?, since, name.as_deref())).await?, json)
        }
        Some(CentralCommand::Measure { gateways, seconds, json }) => {
            let mut signals = Signals::listen(true)?;
            tokio::select! {
                () = signals.next() => Err(anyhow::anyhow!("interrupted; nothing was measured")),
                figures = Box::pin(measure::run(gateways.into(), seconds, clock)) => print(&figures?, json),
            }
        }
        None => {
            host::signals::ignore_hangup()?;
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

async fn token(command: TokenCommand, settings: &Settings) -> anyhow::Result<()> {
    match command {
        TokenCommand::Add { name } => {
            let token = tokens::add(settings, &name, &mut system_rng()).await?;
            print(&format!("{}\n", *token), false)
        }
        TokenCommand::Revoke { name } => {
            tokens::revoke(settings, &name).await?;
            print(&format!("Revoked the token of {name}.\n"), false)
        }
        TokenCommand::List { json } => print(&TokenList::read(settings).await?, json),
    }
}

fn print(what: &(impl Serialize + Display), json: bool) -> anyhow::Result<()> {
    let text = if json { serde_json::to_string(what)? + "\n" } else { what.to_string() };
    Ok(written(stdout().write_all(text.as_bytes()))?)
}
