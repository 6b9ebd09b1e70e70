//! Flags that were added to a command after its first release. Adding a field to a public enum variant would break the
//! Rust API, so the variant declares such a flag with `#[command(arg = ..)]`. The parsed value is stored in the
//! variant's `CommonArgs`, which must be its first field.

use std::{path::PathBuf, time::Duration};

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};

use gateway_reports::sheet::SheetFormat;
use protocol::time::UnixMillis;

use super::time_args::{parse_moment, time_of_day};

pub(super) const ERASED: &str = "erased";
const COMPROMISED: &str = "compromised";
pub(super) const REMIND_HIGH: &str = "remind-high";
pub(super) const REMIND_MEDIUM: &str = "remind-medium";

#[derive(Debug, Clone)]
pub(super) struct AddedFlags {
    pub(super) yes: bool,
    pub(super) compromised: bool,
    /// Whether `--until` was given as a time of day, without a date.
    pub(super) is_time_of_day: bool,
    pub(super) remind_high: Option<Duration>,
    pub(super) remind_medium: Option<Duration>,
    pub(super) at: Option<UnixMillis>,
    pub(super) format: Option<SheetFormat>,
    /// Why the patient is discharged.
    pub(super) discharge_reason: Option<String>,
}

pub(super) fn at() -> Arg {
    let help = "When the observations were made, if not now: 2h (ago), 06:00, \"2026-12-20 06:00\"; at most 7 days ago";
    let parse = |text: &str| parse_moment(text).map(|moment| moment.at);
    Arg::new("at").long("at").value_name("T").value_parser(parse).conflicts_with("withdraw").help(help)
}

pub(super) fn format(help: &'static str) -> Arg {
    Arg::new("sheet-format")
        .long("format")
        .value_name("FORMAT")
        .value_parser(clap::value_parser!(SheetFormat))
        .conflicts_with_all(["csv", "json"])
        .help(help)
}

pub(super) fn discharge_reason() -> Arg {
    Arg::new("discharge-reason")
        .long("reason")
        .value_name("TEXT")
        .help("The reason or destination, such as \"home\"")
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
            at: matches.try_get_one("at").ok().flatten().copied(),
            format: matches.try_get_one("sheet-format").ok().flatten().copied(),
            discharge_reason: matches.try_get_one("discharge-reason").ok().flatten().cloned(),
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
