//! `cargo campaign --cycles 1000`: the command line of the crash campaign (docs/development/testing.md).
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "this test program prints its results and may panic"
)]

#[path = "system/campaign/mod.rs"]
mod campaign;
#[path = "system/support"]
#[allow(dead_code, reason = "the other helpers are used by the end-to-end tests")]
mod support {
    mod clock;
    mod disk;
    mod program;
    mod ward;

    pub(crate) use self::{
        clock::AdjustableClock,
        disk::Disk,
        program::{Program, ProgramOutput, until},
        ward::{TestHost, Ward},
    };
}

use std::{
    process::ExitCode,
    sync::atomic::{AtomicUsize, Ordering},
};

use clap::{CommandFactory, Parser, value_parser};

use self::campaign::Campaign;

/// Inject process, disk, clock and network faults into real programs, and check for lost data and missed alarms.
///
/// Exits with status 0 if all checks pass.
#[derive(Debug, Parser)]
#[command(bin_name = "cargo campaign")]
struct Args {
    /// Number of cycles, each with one to three faults
    #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u32).range(1..1 << 30))]
    cycles: u32,
    /// Random seed for choosing faults [default: the current time]
    #[arg(long)]
    seed: Option<u64>,
    /// The number of the first cycle
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u32).range(1..1 << 30))]
    first: u32,
    /// Number of wards to run in parallel
    #[arg(long, default_value_t = 8, value_parser = value_parser!(u32).range(1..=100))]
    jobs: u32,
    /// Print the result as one JSON object
    #[arg(long)]
    json: bool,
}

/// Whether any campaign flag was given. `cargo test` also runs this program, with test harness arguments only.
fn has_campaign_flags() -> bool {
    let command = Args::command();
    let mut flags = command.get_arguments().filter_map(clap::Arg::get_long).chain(["help"]);
    flags.any(|flag| std::env::args().any(|word| word.starts_with(&format!("--{flag}"))))
}

fn main() -> ExitCode {
    if !has_campaign_flags() {
        eprintln!(
            "A short crash campaign runs with the end-to-end tests. For the full one: cargo campaign --cycles 1000"
        );
        return ExitCode::SUCCESS;
    }
    let Args { cycles, seed, first, jobs, json } = Args::parse();
    let seed = seed.unwrap_or_else(|| host::Clock::start().now().wall.0);
    eprintln!("seed {seed}, {cycles} cycles, {jobs} wards at once");
    let printed = AtomicUsize::new(0);
    let report = Campaign { seed, cycles: first..first + cycles, jobs }.run(|report, _| {
        let known = printed.swap(report.failures.len(), Ordering::SeqCst);
        report.failures[known..].iter().for_each(|failure| eprintln!("{failure}"));
        eprintln!("{} of {cycles} cycles, {} wards failed", report.cycles, report.failures.len());
    });
    if json {
        println!("{}", serde_json::json!(report));
    } else {
        print!("{report}");
    }
    if report.failures.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
