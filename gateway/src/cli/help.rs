//! `gateway --help`: the verbs by what they are for, each group with an example; and which gateway is meant, typed before the verb.

use std::{any::TypeId, ffi::OsString, time::Duration};

use clap::{Arg, Command, CommandFactory};
use host::{plain, text::wrap};
use protocol::{id::PatientId, time::UnixMillis};

use super::{Cli, moment::Moment};

/// A heading, its verbs, and what one types.
const GROUPS: [(&str, &[&str], &str); 11] = [
    ("The ward", &["console", "web", "patients", "vitals", "handover"], "gateway vitals P001 --since 8h"),
    ("Alarms", &["alarms", "alarm", "silence", "limits", "observe", "news2"], "gateway alarm accept 7"),
    (
        "Writing to patients",
        &["alert", "message", "messages", "alerts", "drill", "clinic"],
        "gateway alert \"Leave by the west stairs\"",
    ),
    (
        "Patients and their records",
        &["patient", "export", "hold", "erase"],
        "gateway patient add \"NAME\" --room 12",
    ),
    (
        "Staff",
        &["staff", "duty", "rota", "channel", "quiet", "access"],
        "gateway staff add \"NAME\" --role nurse",
    ),
    (
        "Connecting computers and devices",
        &["pair", "invite", "provision", "legacy", "broker", "revoke", "refusals", "disconnect-all"],
        "gateway pair P001",
    ),
    (
        "Looking after devices",
        &["wearables", "settings", "waveform", "firmware", "set-clock", "cert", "check-device"],
        "gateway wearables --wide",
    ),
    (
        "The gateway itself",
        &["status", "install", "uninstall", "stop", "hotspot", "label", "compact"],
        "gateway status",
    ),
    (
        "Its copies",
        &["backup", "recovery-key", "restore", "second", "take-over"],
        "gateway backup /media/stick",
    ),
    ("Keys", &["keys", "database-key", "rotate-database-key", "selftest"], "gateway keys list"),
    (
        "Auditors and other systems",
        &["journal", "audit", "follow", "token"],
        "gateway audit list --patient P001",
    ),
];
/// Verbs that are lists already.
const LISTS: [&str; 6] = ["patients", "wearables", "devices", "alarms", "alerts", "refusals"];
/// Words that are no verbs, and what to type: the verb that is spelt most alike does something else, such as `erase`.
const NO_VERBS: [(&str, &str); 2] = [
    (
        "replace",
        "for a wearable: gateway revoke W001 (--lost if it is), then: gateway pair --wearable P001 (docs/wearables.md); for a computer: gateway pair P001 --replace",
    ),
    (
        "labels",
        "for devices: gateway provision label W001 --out FILE.html; for the gateway itself: gateway label",
    ),
];
/// Columns before what a verb does.
const VERB: usize = 23;

/// The command line with its help.
#[must_use]
pub fn command() -> Command {
    let command = alike(Cli::command());
    // Wider lines are harder to read.
    let groups = grouped(&command, plain::width().unwrap_or(80).min(100));
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n{groups}\n`gateway VERB --help` says more of each.\n\nTo run a gateway:\n{{options}}"
    );
    // Also whoever tries `gateway start` reads this.
    let usage = "gateway [OPTIONS]    starts the gateway\n       gateway <COMMAND>    asks the one that runs";
    command.help_template(template).override_usage(usage)
}

/// A kind of value has one name in the help of all verbs, and is refused in one way.
fn alike(command: Command) -> Command {
    let named = |flag: Arg| {
        let kind = flag.get_value_parser().type_id();
        let name = match flag.get_id().as_str() {
            _ if kind == TypeId::of::<PatientId>() => return flag.value_parser(patient),
            _ if kind == TypeId::of::<Duration>() => "TIME",
            _ if kind == TypeId::of::<Moment>() || kind == TypeId::of::<UnixMillis>() => "WHEN",
            "data_dir" => "DIR",
            "config" => "FILE",
            "last" | "count" | "seconds" => "N",
            _ => return flag,
        };
        flag.value_name(name)
    };
    command.mut_args(named).mut_subcommands(alike)
}

/// Patients are admitted by name, so people type that.
fn patient(typed: &str) -> Result<PatientId, String> {
    typed.parse().map_err(|error| format!("{error}; `gateway patient list` has the id of each name"))
}

fn grouped(command: &Command, width: usize) -> String {
    let mut text = String::new();
    for (heading, names, example) in GROUPS {
        text += &format!("\n{heading}, for example: {example}\n");
        for verb in names.iter().filter_map(|name| command.find_subcommand(name)) {
            let about = verb.get_about().map(ToString::to_string).unwrap_or_default();
            let does = about.split_once(". ").map_or(&*about, |(first, _)| first);
            let does = wrap(does.trim_end_matches('.'), width.saturating_sub(VERB).max(20));
            text +=
                &format!("  {:<2$}{}\n", verb.get_name(), does.join(&format!("\n{:VERB$}", "")), VERB - 2);
        }
    }
    text
}

/// `gateway --id D001 status` is `gateway status --id D001`; and as others have a `list`, `gateway alarms list` is `gateway alarms`.
#[must_use]
pub fn arranged(words: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
    let mut words: Vec<OsString> = words.into_iter().collect();
    let mut at = 1;
    while let Some(word) = words.get(at).and_then(|word| word.to_str()) {
        at += match word {
            "--id" | "--data-dir" | "--as" => 2,
            "--json" => 1,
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
    if matches!(&*words, [_, verb, word, ..] if word == "list" && LISTS.iter().any(|list| verb == *list)) {
        words.remove(2);
    }
    words
}

/// What to type instead, if these [`arranged`] words begin with one that people take for a verb.
#[must_use]
pub fn instead(words: &[OsString]) -> Option<String> {
    let typed = words.get(1)?;
    let (word, tip) = NO_VERBS.iter().find(|(word, _)| typed == *word)?;
    Some(format!("there is no verb {word}; {tip}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_wants_to_replace_is_not_told_to_erase() {
        let said = instead(&["gateway", "replace", "W001"].map(OsString::from)).unwrap();
        assert!(said.contains("gateway revoke") && !said.contains("erase"), "{said}");
        assert!(NO_VERBS.iter().all(|(word, _)| Cli::command().find_subcommand(word).is_none()));
    }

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
    fn a_kind_of_value_has_one_name() {
        let mut command = command();
        command.clone().debug_assert();
        for (verb, flag) in [
            ("settings", "--sample <TIME>"),
            ("drill", "--wait <TIME>"),
            ("vitals", "--since <WHEN>"),
            ("journal", "--last <N>"),
            ("status", "--data-dir <DIR>"),
        ] {
            let said = command.find_subcommand_mut(verb).unwrap().render_help().to_string();
            assert!(said.contains(flag), "{said}");
        }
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
            ("gateway --json status", "gateway status --json"),
            ("gateway --json wearables list", "gateway wearables --json"),
            ("gateway alert list", "gateway alert list"),
            ("gateway status --id D001", "gateway status --id D001"),
        ] {
            assert_eq!(arranged(typed), means);
        }
    }
}
