//! Command-line parsing and logging set-up shared by all programs.

use std::{
    ffi::OsString,
    fs,
    io::{self, BufRead, IsTerminal, Write},
    path::{Path, PathBuf},
    process::ExitCode,
    str::FromStr,
    time::Duration,
};

use clap::{Args, Command, Parser};
use clap_complete::Shell;
use protocol::pairing::code::PairingCode;
use tracing_subscriber::{
    filter::{LevelFilter, Targets},
    fmt,
    prelude::*,
};

use crate::{
    exit::{Exit, ExitError},
    file,
    plain::OutputMode,
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{parse_args as typed, parse_args_from as typed_as};

/// Parses the process's arguments.
///
/// # Errors
/// Returns the exit status after printing a usage error or the requested help.
pub fn parse_args<A: Parser>() -> Result<A, ExitCode> {
    parse_args_from(A::command(), std::env::args_os())
}

/// Parses the given arguments with a customised command definition.
///
/// # Errors
/// Returns the exit status after printing a usage error or the requested help.
pub fn parse_args_from<A: Parser>(
    mut command: Command,
    words: impl IntoIterator<Item = OsString>,
) -> Result<A, ExitCode> {
    if let Some(folder) = manuals_wanted() {
        return Err(match write_manuals(command, &folder) {
            Ok(()) => Exit::Done.into(),
            Err(error) => {
                writeln!(io::stderr(), "{}: {error}", folder.display()).ok();
                Exit::Failed.into()
            }
        });
    }
    let matches = command.try_get_matches_from_mut(words);
    let parsed =
        matches.and_then(|matches| A::from_arg_matches(&matches).map_err(|error| error.format(&mut command)));
    parsed.map_err(|error| {
        // If printing fails, there is nowhere left to report it.
        error.print().ok();
        if error.use_stderr() { Exit::Usage } else { Exit::Done }.into()
    })
}

/// Returns the directory from `--manuals DIR`, which packagers use to generate manual pages and shell completions.
fn manuals_wanted() -> Option<PathBuf> {
    let mut words = std::env::args_os().skip(1);
    words.next().filter(|word| word == "--manuals")?;
    words.next().map(PathBuf::from)
}

fn write_manuals(mut command: Command, folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    let name = command.get_name().to_owned();
    for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
        clap_complete::generate_to(shell, &mut command, &name, folder)?;
    }
    clap_mangen::generate_to(command, folder)
}

/// Flags shared by the patient client and the wearable. Each program customises their help text with `mut_arg`.
#[derive(Debug, Clone, Args)]
pub struct ClientFlags {
    /// Directory in which to store data
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,

    /// Create a new identity even if others are stored here
    #[arg(long)]
    pub create: bool,

    /// Print one JSON object per line instead of a screen (the default without a terminal)
    #[arg(long)]
    pub headless: bool,

    /// Use plain text and typed commands, for screen readers and basic terminals
    #[arg(long, conflicts_with = "headless")]
    pub plain: bool,
}

impl ClientFlags {
    /// Returns the output mode: full-screen, plain text or JSON.
    #[must_use]
    pub fn form(&self) -> OutputMode {
        OutputMode::of(self.plain, self.headless)
    }
}

/// The value of `--pair`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GivenCode {
    /// A pairing code given on the command line.
    Code(PairingCode),
    /// `-`: read the code from standard input, which keeps it out of the process list.
    FromStdin,
}

impl FromStr for GivenCode {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "-" {
            return Ok(Self::FromStdin);
        }
        text.parse().map(Self::Code).map_err(|error| format!("{error}"))
    }
}

impl GivenCode {
    /// Returns the pairing code, reading it from `stdin` if requested.
    ///
    /// # Errors
    /// [`ExitError`] with [`Exit::Usage`] if the line is not a valid code.
    pub fn read(self, stdin: &mut impl BufRead) -> Result<PairingCode, ExitError> {
        match self {
            Self::Code(code) => Ok(code),
            Self::FromStdin => read_code(stdin),
        }
    }
}

/// Reads a pairing code from one line of `input`.
///
/// # Errors
/// [`ExitError`] with [`Exit::Usage`] if the line is not a valid code.
pub fn read_code(input: &mut impl BufRead) -> Result<PairingCode, ExitError> {
    let line = file::read_line(input).map_err(|error| ExitError::new(Exit::Usage, error.to_string()))?;
    line.trim().parse().map_err(|error| ExitError::new(Exit::Usage, format!("{error}")))
}

/// Validates the syntax of a `HOST:PORT` address without resolving the host.
///
/// # Errors
/// Returns a message showing the expected format.
pub fn parse_address(text: &str) -> Result<String, String> {
    let wrong =
        || format!("{text:?} is not a valid HOST:PORT (for example 192.0.2.7:7300 or [2001:db8::7]:7300)");
    let (host, port) = text.rsplit_once(':').ok_or_else(wrong)?;
    let bracketed = host.starts_with('[') && host.ends_with(']');
    if host.is_empty() || (host.contains(':') && !bracketed) || port.parse::<u16>().is_err() {
        return Err(wrong());
    }
    Ok(text.to_owned())
}

/// Parses a duration such as `500ms`, `30s`, `10m`, `24h` or `7d`.
///
/// # Errors
/// Returns a message explaining why the text is invalid.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let millis_per_unit = match unit {
        "ms" => 1,
        "s" => 1_000,
        "m" => 60_000,
        "h" => 3_600_000,
        "d" => 86_400_000,
        _ => return Err(format!("{text:?} is not a duration; write 500ms, 30s, 10m, 24h or 7d")),
    };
    let number: u64 = number.parse().map_err(|_| format!("{text:?} does not start with a valid number"))?;
    number
        .checked_mul(millis_per_unit)
        .map(Duration::from_millis)
        .ok_or_else(|| format!("{text:?} is too long"))
}

/// Starts logging to standard error, unless log lines would corrupt a full-screen interface on the same terminal.
pub fn log_to_stderr(has_screen: bool) {
    if !(has_screen && io::stderr().is_terminal()) {
        start_log(LevelFilter::WARN);
    }
}

/// Starts logging to standard error, filtered by `VITALWARD_LOG` (such as `debug` or `gateway=debug,warn`) or else at
/// the log level `usual`.
pub fn start_log(usual: LevelFilter) {
    let asked = std::env::var("VITALWARD_LOG").ok().and_then(|asked| asked.parse::<Targets>().ok());
    let lines = fmt::layer().with_writer(io::stderr).with_ansi(io::stderr().is_terminal());
    // Log the `hospital` target at INFO by default, because integrators need it when setting up MQTT monitors.
    let filter = asked
        .map(|asked| with_moved_targets(&asked))
        .unwrap_or_else(|| Targets::new().with_default(usual).with_target("hospital", LevelFilter::INFO));
    tracing_subscriber::registry().with(lines.with_filter(filter)).init();
}

/// Extends a log filter so that `gateway::` module names from earlier releases still match after moving to other
/// crates.
fn with_moved_targets(asked: &Targets) -> Targets {
    let moved = asked.iter().filter_map(|(target, level)| {
        let mut path = target.strip_prefix("gateway::")?.split("::");
        let place = match path.next()? {
            "net" => "ingest".into(),
            "second" => "replication".into(),
            "bridge" => "integrations".into(),
            "control" => "api::socket".into(),
            "backup" => "replication::backup".into(),
            module @ ("metrics" | "broker") => format!("integrations::{module}"),
            module @ ("keyfile" | "unrecorded") => format!("store::{module}"),
            module => module.into(),
        };
        Some((path.fold(format!("gateway_{place}"), |target, module| target + "::" + module), level))
    });
    asked.clone().with_targets(moved)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_log_filters_select_the_moved_modules() {
        let filter =
            with_moved_targets(&"gateway::net::login=debug,gateway::ward=debug,warn".parse().unwrap());
        let targets = ["gateway_ingest::login", "gateway_ward::vitals", "gateway_ingest::tls"];
        assert_eq!(
            targets.map(|target| filter.would_enable(target, &tracing::Level::DEBUG)),
            [true, true, false]
        );
    }

    #[test]
    fn pairing_code_is_read_from_first_line() {
        let code = GivenCode::FromStdin.read(&mut &b" abc-def-gh2 \nmore"[..]).unwrap();
        assert_eq!(code, "ABC-DEF-GH2".parse().unwrap());
        assert_eq!(ExitError::exit_of(&read_code(&mut &b""[..]).unwrap_err()), Exit::Usage);
        assert!("ABC-DEF".parse::<GivenCode>().is_err());
    }

    #[test]
    fn durations_parse_with_units() {
        assert_eq!(parse_duration("500ms"), Ok(Duration::from_millis(500)));
        assert_eq!(parse_duration("24h"), Ok(Duration::from_secs(86_400)));
        for bad in ["", "30", "s", "-1s", "1.5h", "99999999999999999999s", "9999999999999999999h"] {
            assert!(parse_duration(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn addresses_require_host_and_port() {
        for good in ["127.0.0.1:7300", "gateway.clinic:1", "[::1]:7300"] {
            assert_eq!(parse_address(good).unwrap(), good);
        }
        for bad in ["", "localhost", ":7300", "::1:7300", "host:70000", "host:"] {
            assert!(parse_address(bad).is_err(), "{bad}");
        }
    }
}
