//! Instruction counts under callgrind, which the noise of a machine does not change. A count more than 5 % over its budget in
//! `budgets.toml` fails the run; `--accept` makes the counts the budgets.

#![expect(clippy::unwrap_used, reason = "a bench that cannot set itself up has nothing to measure")]
#![expect(clippy::print_stdout, reason = "the counts are its result")]

mod operations;

use std::{
    env,
    process::{Command, ExitCode},
};

use instructions::budget::{self, Counts, TOLERANCE_PERCENT};

use crate::operations::OPERATIONS;

/// Forbids AWS-LC what a Haswell has not (AVX-512, ADX, SHA, VAES, VPCLMULQDQ): that is the processor that valgrind 3.19
/// shows on any x86-64 with AVX2, and a later valgrind may show a newer one.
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
        println!("More than {TOLERANCE_PERCENT} % over. If that is worth it: cargo instructions --accept");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

/// Runs this program for one operation, and counts inside `operations::counted`.
fn count(name: &str) -> u64 {
    let run = Command::new("valgrind")
        .args(["--tool=callgrind", "--callgrind-out-file=/dev/null", "--toggle-collect=*operations::counted"])
        .arg(env::current_exe().unwrap())
        .arg(name)
        .env("OPENSSL_ia32cap", HASWELL)
        .output()
        .unwrap_or_else(|error| panic!("valgrind does not run ({error}): apt-get install valgrind"));
    let said = String::from_utf8_lossy(&run.stderr);
    let count = said.lines().find_map(|line| line.split_once("Collected : ")?.1.trim().parse().ok());
    let count = count.filter(|count| run.status.success() && *count > 0);
    count.unwrap_or_else(|| panic!("{name} was not counted:\n{said}"))
}
