//! Prints the latest results of the other benchmarks.
//!
//! ```text
//! cargo bench -p benches --bench table                     prints Markdown
//! cargo bench -p benches --bench table -- --json           prints JSON
//! cargo bench -p benches --bench table -- --write          writes docs/reference/benchmarks.md
//! cargo bench -p benches --bench table -- --check [WORD]   measures the goals that contain WORD; exit status 1 on a miss
//! cargo bench -p benches --bench table -- --accept-instructions
//!                                                          runs `cargo instructions --accept`
//! ```
//! Criterion arguments passed by cargo are ignored.

#![expect(clippy::print_stdout, reason = "this program prints its results")]

use std::process::{Command, ExitCode};

use benches::{
    check::{self, Outcome},
    report,
    table::{self, Table},
};

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let has = |flag: &str| arguments.iter().any(|argument| argument == flag);
    if has("--check") {
        let filter = arguments.iter().skip_while(|argument| *argument != "--check").nth(1);
        let filter = filter.filter(|word| !word.starts_with("--")).map_or("", String::as_str);
        return check_goals(filter, has("--json"));
    }
    if has("--accept-instructions") {
        let run = Command::new(env!("CARGO")).args(["instructions", "--accept"]).status();
        return if run.is_ok_and(|run| run.success()) { ExitCode::SUCCESS } else { ExitCode::FAILURE };
    }
    let table = Table::read(&table::target().join("criterion"));
    if has("--json") {
        println!("{}", table.json());
    } else if has("--write") {
        println!("{}", report::write(&table));
    } else {
        println!("{}", table.markdown());
    }
    ExitCode::SUCCESS
}

fn check_goals(filter: &str, as_json: bool) -> ExitCode {
    let outcomes = check::run(filter, |outcome| {
        if !as_json {
            println!("{outcome}");
        }
    });
    if as_json {
        println!("{}", check::json(&outcomes));
    }
    if filter.is_empty() {
        check::save(&outcomes);
    }
    let met = !outcomes.is_empty() && outcomes.iter().all(Outcome::is_met);
    if met { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
