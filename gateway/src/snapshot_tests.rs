//! Snapshots of released interfaces, one fact a line, in `tests/released`. Tests check that each line still holds, so additions pass.
//! `VITALWARD_FREEZE=1` adds the current facts for a release; it never removes one.

use std::{collections::BTreeSet, fs, path::Path};

use serde_json::Value;

/// The lines of a snapshot.
pub(crate) fn released(file: &str, current: impl FnOnce() -> Vec<String>) -> BTreeSet<String> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(file);
    let mut lines: BTreeSet<String> = fs::read_to_string(&path).unwrap().lines().map(str::to_owned).collect();
    if std::env::var_os("VITALWARD_FREEZE").is_some() {
        lines.extend(current());
        fs::write(&path, Vec::from_iter(lines.clone()).join("\n") + "\n").unwrap();
    }
    assert!(!lines.is_empty(), "{file} is empty");
    lines
}

/// Asserts that every line of a snapshot is among the current facts.
#[track_caller]
pub(crate) fn assert_kept(file: &str, current: &[String]) {
    let mut gone = released(file, || current.to_vec());
    gone.retain(|line| !current.contains(line));
    assert!(gone.is_empty(), "released in {file}, but gone or changed: {gone:#?}");
}

/// Whether `new` has every field of `old` with the same value, at every depth.
pub(crate) fn has_fields(new: &Value, old: &Value) -> bool {
    match old {
        Value::Object(old) => {
            old.iter().all(|(key, old)| new.get(key).is_some_and(|new| has_fields(new, old)))
        }
        _ => new == old,
    }
}

#[cfg(feature = "cli")]
#[test]
fn released_commands_flags_aliases_and_values_remain() {
    fn describe(path: &str, command: &clap::Command, facts: &mut Vec<String>) {
        let required = command.get_arguments().filter(|arg| arg.is_required_set()).count();
        facts.push(format!(
            "{path} (requires {})",
            required + usize::from(command.is_subcommand_required_set())
        ));
        for arg in command.get_arguments().filter(|arg| arg.get_id() != "help") {
            let longs = arg.get_long().into_iter().chain(arg.get_all_aliases().unwrap_or_default());
            let names = longs
                .map(|long| format!("--{long}"))
                .chain(arg.get_short().map(|short| format!("-{short}")))
                .chain(arg.get_index().map(|index| format!("<{index}>")));
            for name in names {
                if arg.get_action().takes_values() {
                    let values = arg.get_possible_values();
                    let values = values.iter().flat_map(|value| value.get_name_and_aliases());
                    facts.extend(values.chain(["VALUE"]).map(|value| format!("{path} {name}={value}")));
                } else {
                    facts.push(format!("{path} {name}"));
                }
            }
        }
        for verb in command.get_subcommands().filter(|verb| verb.get_name() != "help") {
            for name in verb.get_all_aliases().chain([verb.get_name()]) {
                describe(&format!("{path} {name}"), verb, facts);
            }
        }
    }
    let (mut command, mut facts) = (crate::cli::command(), Vec::new());
    command.build();
    describe("gateway", &command, &mut facts);
    assert_kept("commands.txt", &facts);
}
