//! Counts instructions with callgrind, so that machine load does not affect the result. The run fails if a count
//! exceeds its budget in `budgets.toml` by more than 5 %. `--accept` saves the counts as the new budgets.

#![expect(clippy::unwrap_used, reason = "a benchmark may panic if its setup fails")]
#![expect(clippy::print_stdout, reason = "this program prints its results")]

mod operations;

use std::{
    env,
    process::{Command, ExitCode},
};

use instructions::budget::{self, Counts, TOLERANCE_PERCENT};

use crate::operations::OPERATIONS;

/// Stops AWS-LC from using CPU features that Haswell lacks (AVX-512, ADX, SHA, VAES, VPCLMULQDQ). Valgrind 3.19
/// emulates a Haswell on any x86-64 with AVX2; the mask keeps counts stable if a later version emulates a newer CPU.
const HASWELL: &str = "~0x0:~0x600f02b0000";

fn main() -> ExitCode {
    let argument = env::args().nth(1);
    if let Some((_, operation)) = OPERATIONS.iter().find(|(name, _)| argument.as_deref() == Some(name)) {
        operation();
        return ExitCode::SUCCESS;
    }
    let (budgets, mut counts, mut are_within) = (budget::committed(), Counts::new(), true);
    for (name, _) in OPERATIONS {
        let (count, budget) = (count(name), budgets.get(*name).copied().unwrap_or(0));
        let is_within = budget::allows(budget, count);
        println!("{name:20} {count:>9} of {budget:>9}{}", if is_within { "" } else { "  OVER" });
        are_within &= is_within;
        counts.insert((*name).into(), count);
    }
    if argument.as_deref() == Some("--accept") {
        budget::accept(&counts);
    } else if !are_within {
        println!(
            "An instruction count is more than {TOLERANCE_PERCENT} % over budget. If that is justified, run: cargo instructions --accept"
        );
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

/// Runs one operation under callgrind and returns the number of instructions executed inside `operations::counted`.
fn count(name: &str) -> u64 {
    let run = Command::new("valgrind")
        .args([
            "--tool=callgrind",
            "--callgrind-out-file=/dev/null",
            "--toggle-collect=*operations::counted*",
        ])
        .arg(env::current_exe().unwrap())
        .arg(name)
        .env("OPENSSL_ia32cap", HASWELL)
        .output()
        .unwrap_or_else(|error| {
            panic!("cannot run valgrind ({error}); install it: apt-get install valgrind")
        });
    let stderr = String::from_utf8_lossy(&run.stderr);
    let count = stderr.lines().find_map(|line| line.split_once("Collected : ")?.1.trim().parse().ok());
    let count = count.filter(|count| run.status.success() && *count > 0);
    count.unwrap_or_else(|| panic!("cannot count the instructions of {name}:\n{stderr}"))
}
