//! Load test: 10 000 patient clients against the real gateway, a minimal TLS server, mosquitto and nats-server, each in
//! its own process.
//!
//! ```text
//! cargo bench -p benches --bench load                  prints the table; about four minutes
//! cargo bench -p benches --bench load -- --check       lists missed goals and regressions; status 1 on a regression
//! cargo bench -p benches --bench load -- --slope 60    the gateway's memory growth over an hour
//! cargo bench -p benches --bench load -- --mixed 60    patients, wearables, backups and a screen together, for an hour
//! cargo bench -p benches --bench load -- --test        smoke test
//! ```

#![expect(clippy::print_stdout, reason = "this program prints its results")]

use std::{path::PathBuf, process::ExitCode, time::Duration};

use benches::{
    load::{self, Part, Size, bare},
    markdown::aligned,
};
use clap::Parser;

#[derive(Debug, Parser)]
struct Options {
    /// Number of connected patients [default: 10000; with --slope 200]
    #[arg(long, value_parser = clap::value_parser!(u16).range(2..=11_000))]
    patients: Option<u16>,
    /// Number of wearables sending samples [default: 1000; with --mixed 2000]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=11_000))]
    wearables: Option<u16>,
    /// Number of broadcast and sample rounds; the median is reported
    #[arg(long, default_value_t = 7, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
    /// Run only this part of the load test
    #[arg(long)]
    only: Option<Part>,
    /// Test this gateway executable instead of building one
    #[arg(long, value_name = "FILE")]
    gateway: Option<PathBuf>,
    /// Measure only the gateway's memory growth for this long, at ten samples per second per patient
    #[arg(long, value_name = "MINUTES", conflicts_with_all = ["only", "json"], value_parser = clap::value_parser!(u32).range(1..))]
    slope: Option<u32>,
    /// Run the mixed load for this long, and then time alarms during broadcasts
    #[arg(long, value_name = "MINUTES", conflicts_with_all = ["only", "json", "slope"], value_parser = clap::value_parser!(u32).range(1..))]
    mixed: Option<u32>,
    /// List the missed goals, and exit with status 1 if a result exceeds both its goal and its regression limit
    #[arg(long)]
    check: bool,
    /// Print the results as JSON
    #[arg(long)]
    json: bool,
    /// Run a smoke test of a few seconds
    #[arg(long)]
    test: bool,
    /// Run as the minimal baseline server, using this directory
    #[arg(long, hide = true)]
    bare: Option<PathBuf>,
    /// Ignored; cargo passes this flag to every benchmark
    #[arg(long, hide = true)]
    bench: bool,
    /// Ignored; cargo passes criterion's name filter to every benchmark
    #[arg(hide = true)]
    filter: Option<String>,
}

fn main() -> ExitCode {
    let options = Options::parse();
    if let Some(folder) = options.bare {
        bare::serve(&folder);
        return ExitCode::SUCCESS;
    }
    let gateway = options.gateway.unwrap_or_else(load::gateway);
    let patients = |usual| usize::from(options.patients.unwrap_or(usual));
    let holds = if let Some(minutes) = options.slope {
        load::slope(&gateway, patients(200), Duration::from_secs(60) * minutes, |line| println!("{line}"))
    } else {
        let size = if options.test {
            load::slope(&gateway, 2, Duration::from_secs(1), |_| ());
            let size = Size { patients: 20, wearables: 10, samples: 2, rounds: 1 };
            load::mixed(&gateway, size, Duration::from_secs(2), |_| ());
            size
        } else {
            let usual = if options.mixed.is_some() { 2_000 } else { 1_000 };
            let (wearables, rounds) = (options.wearables.unwrap_or(usual).into(), options.rounds.into());
            Size { patients: patients(10_000), wearables, samples: 20, rounds }
        };
        let measured = match options.mixed {
            Some(minutes) => {
                load::mixed(&gateway, size, Duration::from_secs(60) * minutes, |line| println!("{line}"))
            }
            None => load::measure(&gateway, size, options.only),
        };
        if options.test && !options.json {
            println!("Smoke test: the load is too small for meaningful results.\n");
        }
        println!(
            "{}",
            if options.json { measured.json().to_string() } else { aligned(&measured.markdown()) }
        );
        if options.check && !options.json {
            println!("{}\nGoals without a row above were not measured in this run.", measured.verdict());
        }
        measured.holds()
    };
    if holds || !options.check { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
