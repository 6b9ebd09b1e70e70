//! Flags that were added to a command after its first release. Adding a field to a public enum variant would break the
//! Rust API, so the variant declares such a flag with `#[command(arg = ..)]`. The parsed value is stored in the
//! variant's `CommonArgs`, which must be its first field.

use std::{path::PathBuf, time::Duration};

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};

use super::time_args::time_of_day;

pub(super) const ERASED: &str = "erased";
const COMPROMISED: &str = "compromised";
pub(super) const REMIND_HIGH: &str = "remind-high";
pub(super) const REMIND_MEDIUM: &str = "remind-medium";

#[derive(Debug, Clone, Copy)]
pub(super) struct AddedFlags {
    pub(super) yes: bool,
    pub(super) compromised: bool,
    /// Whether `--until` was given as a time of day, without a date.
    pub(super) is_time_of_day: bool,
    pub(super) remind_high: Option<Duration>,
    pub(super) remind_medium: Option<Duration>,
}

pub(super) fn yes(help: &'static str) -> Arg {
    Arg::new("yes").long("yes").action(ArgAction::SetTrue).help(help)
}

pub(super) fn compromised() -> Arg {
    let help =
        "Replace a stolen gateway key at once, even if the backup or replica cannot receive the new one";
    Arg::new(COMPROMISED).long(COMPROMISED).action(ArgAction::SetTrue).help(help)
}

/// `restore` has no `CommonArgs`, so `CliCommand::run` reads this flag.
pub(super) fn erased() -> Arg {
    let help = "Erase these patients from the restored data: a file with one id per line";
    Arg::new(ERASED)
        .long(ERASED)
        .value_name("FILE")
        .value_parser(clap::value_parser!(PathBuf))
        .conflicts_with("only_look")
        .help(help)
}

pub(super) fn duration(name: &'static str, help: &'static str) -> Arg {
    Arg::new(name).long(name).value_name("TIME").value_parser(host::command_line::parse_duration).help(help)
}

impl FromArgMatches for AddedFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let until =
            matches.try_get_raw("until").ok().flatten().and_then(|mut values| values.next()?.to_str());
        let duration = |name| matches.try_get_one::<Duration>(name).ok().flatten().copied();
        Ok(Self {
            yes: matches.try_get_one::<bool>("yes").ok().flatten() == Some(&true),
            compromised: matches.try_get_one::<bool>(COMPROMISED).ok().flatten() == Some(&true),
            is_time_of_day: until.map(str::trim).and_then(time_of_day).is_some(),
            remind_high: duration(REMIND_HIGH),
            remind_medium: duration(REMIND_MEDIUM),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for AddedFlags {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}
