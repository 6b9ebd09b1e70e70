//! The command line.

use std::{path::PathBuf, time::Duration};

use clap::Parser;
use host::plain::Form;

/// How long it runs where there is no screen, in seconds.
const SECONDS: u64 = 20;

/// What a person typed.
#[derive(Debug, Clone, Parser)]
#[command(
    name = "demo",
    version,
    about = "A ward in one process: a gateway, patients and wearables, all SIMULATED",
    long_about = "A ward in one process, all SIMULATED: a gateway, patients, and wearables that replay recorded signals. \
                  They pair with codes, log in over real TLS on loopback, send vitals, and get encrypted emergencies with \
                  receipts, one patient only after the cable is back.",
    after_help = "In a terminal it shows the ward's screen until q; e sends an emergency. Without a terminal, or with \
                  --seconds, --plain or --json, it prints what happens and a summary, and ends with 0 if everything \
                  happened that was promised, else with 1. Data lies in a temporary folder that is removed at the end.\n\n\
                  Not a medical device."
)]
pub struct Args {
    /// How many patients, each with a wearable
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=300))]
    pub patients: u16,

    /// Print lines for N seconds, 3 to 86400 (without a terminal: 20); from 14 on a patient is absent for a while
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(3..=86_400))]
    pub seconds: Option<u64>,

    /// Print lines instead of showing a screen, as --seconds 20 does
    #[arg(long, conflicts_with = "json")]
    pub plain: bool,

    /// Print one JSON object per line: of each program the lines that it prints when it runs alone
    #[arg(long)]
    pub json: bool,

    /// Take the demo's alarm on your phone; FILE is a gateway's settings file with a Telegram bot. Needs `--features chat`
    #[arg(long, value_name = "FILE")]
    pub phone: Option<PathBuf>,
}

impl Args {
    /// How it is told; `usual`: where nobody asks for anything.
    #[must_use]
    pub fn form(&self, usual: Form) -> Form {
        match usual {
            _ if self.json => Form::Json,
            Form::Screen if self.seconds.is_none() && !self.plain => Form::Screen,
            _ => Form::Plain,
        }
    }

    /// How long it runs without a screen.
    #[must_use]
    pub fn length(&self) -> Duration {
        Duration::from_secs(self.seconds.unwrap_or(SECONDS))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Args, clap::Error> {
        Args::try_parse_from(line.split(' '))
    }

    #[test]
    fn a_screen_is_shown_only_where_there_is_one_and_nobody_wants_lines() {
        let form = |line: &str, usual| parse(line).unwrap().form(usual);
        assert_eq!(form("demo", Form::Screen), Form::Screen);
        for usual in [Form::Plain, Form::Json] {
            assert_eq!(form("demo", usual), Form::Plain);
        }
        for line in ["demo --seconds 5", "demo --plain"] {
            assert_eq!(form(line, Form::Screen), Form::Plain);
        }
        assert_eq!(form("demo --json", Form::Screen), Form::Json);
        assert_eq!(parse("demo --patients 12").unwrap().length(), Duration::from_secs(20));
    }

    #[test]
    fn mistakes_are_refused() {
        for line in
            ["demo --patients 0", "demo --patients 1000", "demo --seconds 1", "demo --seconds x", "demo now"]
        {
            assert!(parse(line).is_err(), "{line}");
        }
    }
}
