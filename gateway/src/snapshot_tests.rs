//! Snapshot tests that the command line stays backward compatible with earlier releases.

use gateway_model::released::assert_kept;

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
        for subcommand in command.get_subcommands().filter(|subcommand| subcommand.get_name() != "help") {
            for name in subcommand.get_all_aliases().chain([subcommand.get_name()]) {
                describe(&format!("{path} {name}"), subcommand, facts);
            }
        }
    }
    let (mut command, mut facts) = (crate::cli::command(), Vec::new());
    command.build();
    describe("gateway", &command, &mut facts);
    assert_kept("commands.txt", &facts);
}
