//! `gateway --help`: the verbs by what they are for, each group with an example; and which gateway is meant, typed before the verb.

use std::ffi::OsString;

use clap::{Command, CommandFactory};
use host::{plain, text::wrap};

use super::Cli;

/// A heading, its verbs, and what one types. What stands in no group comes last.
const GROUPS: [(&str, &[&str], &str); 6] = [
    (
        "Every day",
        &["console", "web", "patients", "vitals", "alert", "message", "messages", "alerts", "drill"],
        "gateway alert \"Leave by the west stairs\"",
    ),
    (
        "Watching over patients",
        &["alarms", "alarm", "silence", "limits", "observe", "news2", "handover"],
        "gateway alarm accept 7",
    ),
    (
        "Patients",
        &["patient", "clinic", "export", "erase", "hold", "disconnect-all"],
        "gateway patient add \"NAME\" --room 12",
    ),
    (
        "Staff",
        &["staff", "duty", "rota", "channel", "quiet", "access", "token"],
        "gateway staff add \"NAME\" --role nurse",
    ),
    (
        "Computers and devices",
        &[
            "provision",
            "cert",
            "pair",
            "invite",
            "revoke",
            "wearables",
            "keys",
            "broker",
            "legacy",
            "settings",
            "set-clock",
            "waveform",
            "firmware",
            "check-device",
        ],
        "gateway pair P001",
    ),
    (
        UPKEEP,
        &["status", "install", "uninstall", "stop", "backup", "restore", "recovery-key", "journal", "audit"],
        "gateway backup /media/stick",
    ),
];
const UPKEEP: &str = "Upkeep";
/// Columns before what a verb does.
const VERB: usize = 23;

/// The command line with its help.
#[must_use]
pub fn command() -> Command {
    let command = Cli::command();
    // Wider lines are harder to read.
    let groups = grouped(&command, plain::width().unwrap_or(80).min(100));
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n{groups}\n`gateway VERB --help` says more of each.\n\nTo run a gateway:\n{{options}}"
    );
    command.help_template(template)
}

fn grouped(command: &Command, width: usize) -> String {
    let verbs = || command.get_subcommands().filter(|verb| verb.get_name() != "help");
    let is_grouped = |name: &str| GROUPS.iter().any(|(_, names, _)| names.contains(&name));
    let mut text = String::new();
    for (heading, names, example) in GROUPS {
        text += &format!("\n{heading}, for example: {example}\n");
        let others = verbs().filter(|verb| heading == UPKEEP && !is_grouped(verb.get_name()));
        for verb in names.iter().filter_map(|name| command.find_subcommand(name)).chain(others) {
            let about = verb.get_about().map(ToString::to_string).unwrap_or_default();
            let does = about.split_once(". ").map_or(&*about, |(first, _)| first);
            let does = wrap(does.trim_end_matches('.'), width.saturating_sub(VERB).max(20));
            text +=
                &format!("  {:<2$}{}\n", verb.get_name(), does.join(&format!("\n{:VERB$}", "")), VERB - 2);
        }
    }
    text
}

/// `gateway --id D001 status` is `gateway status --id D001`.
#[must_use]
pub fn arranged(words: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
    let mut words: Vec<OsString> = words.into_iter().collect();
    let mut at = 1;
    while let Some(word) = words.get(at).and_then(|word| word.to_str()) {
        at += match word {
            "--id" | "--data-dir" | "--as" => 2,
            _ if word.starts_with("--id=") || word.starts_with("--data-dir=") => 1,
            _ => break,
        };
    }
    let is_verb = words.get(at).is_some_and(|word| !word.to_string_lossy().starts_with('-'));
    if at > 1 && is_verb {
        let which: Vec<OsString> = words.drain(1..at).collect();
        // Behind `--` everything is text.
        let end = words.iter().position(|word| word == "--").unwrap_or(words.len());
        words.splice(end..end, which);
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_verb_has_its_place_in_the_help_and_the_lines_fit() {
        let said = grouped(&Cli::command(), 80);
        for verb in Cli::command().get_subcommands() {
            assert!(said.contains(&format!("\n  {} ", verb.get_name())), "{} in\n{said}", verb.get_name());
        }
        for (_, names, _) in GROUPS {
            assert!(names.iter().all(|name| Cli::command().find_subcommand(name).is_some()), "{names:?}");
        }
        assert!(said.lines().all(|line| line.chars().count() <= 80), "{said}");
    }

    #[test]
    fn which_gateway_is_meant_may_stand_before_the_verb() {
        let arranged = |line: &str| {
            let words = arranged(line.split(' ').map(OsString::from));
            words.iter().map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ")
        };
        for (typed, means) in [
            ("gateway --id D001 status --json", "gateway status --json --id D001"),
            ("gateway --data-dir=/x --id D001 patient list", "gateway patient list --data-dir=/x --id D001"),
            ("gateway --as NAME status", "gateway status --as NAME"),
            ("gateway --id D001 alert -- -x", "gateway alert --id D001 -- -x"),
            ("gateway --id D001 --headless", "gateway --id D001 --headless"),
            ("gateway --id", "gateway --id"),
            ("gateway status --id D001", "gateway status --id D001"),
        ] {
            assert_eq!(arranged(typed), means);
        }
    }
}
